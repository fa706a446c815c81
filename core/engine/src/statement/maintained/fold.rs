//! Brings a view up to a transaction's snapshot: by the changes since its position, or else from its tables.

use super::storage::{Storage, StoredGroup};
use crate::state::changes::reader::{Change, ChangeReader};
use crate::state::changes::{follow_sizes, is_of_values};
use crate::state::database::DatabaseState;
use orrery_base::kv::Transaction;
use orrery_base::{Result, SqlState, TreeId, buggify, probe};
use orrery_exec::ExecContext;
use orrery_exec::incremental::{Deltas, Evaluator, Groups};
use orrery_plan::incremental::IncrementalQuery;
use orrery_store::{Lsn, Txn};
use orrery_types::catalog::Table;
use orrery_types::changes::{ChangeKind, Relation};
use std::collections::BTreeMap;

/// Groups whose minimum or maximum went are held in memory.
const STALE_GROUP_BYTES: usize = 512;

pub(super) struct Fold<'a> {
    evaluator: Evaluator<'a>,
    /// The transaction of the evaluator, with its own changes.
    reader: &'a Txn,
    storage: Storage<'a>,
    deltas: Deltas,
    /// Groups to compute again once all changes are in.
    stale: Groups,
    /// It changes only the buckets of dropped chunks, which a rebuild cannot compute.
    is_before_rebuild: bool,
}

type Tables<'a> = BTreeMap<TreeId, &'a Table>;

impl<'a> Fold<'a> {
    pub(super) fn new(
        db: &DatabaseState,
        context: &'a ExecContext,
        query: &'a IncrementalQuery,
        reader: &'a Txn,
        storage: Storage<'a>,
    ) -> Self {
        let bytes_max =
            if buggify!(db.hooks, "views: little memory") { 2000 } else { db.store.memory_bytes() / 8 };
        Fold {
            evaluator: Evaluator { cx: storage.cx, context, query, bytes_max },
            reader,
            storage,
            deltas: Deltas::default(),
            stale: Groups::new(),
            is_before_rebuild: false,
        }
    }

    /// Errors: those of the view's query.
    pub(super) async fn run(mut self) -> Result<Storage<'a>> {
        let Evaluator { cx, query, .. } = self.evaluator;
        if self.storage.progress.fingerprint == query.fingerprint && self.try_log().await? {
            return Ok(self.storage);
        }
        if self.storage.horizon.is_some() {
            (self.deltas, self.stale, self.is_before_rebuild) = (Deltas::default(), Groups::new(), true);
            self.try_log().await?;
        }
        probe!(cx.hooks(), "views: built from the tables");
        Box::pin(self.rebuild()).await.map(|()| self.storage)
    }

    /// Applies all changes or none, and says which.
    async fn try_log(&mut self) -> Result<bool> {
        let Some(position) = self.storage.progress.position() else { return Ok(false) };
        let (txn, progress) = (self.storage.txn, self.storage.progress.clone());
        let start = txn.savepoint();
        match Box::pin(self.apply_log(position)).await {
            Ok(true) => Ok(true),
            Err(error) if error.code() != SqlState::SNAPSHOT_TOO_OLD && !is_of_values(&error) => Err(error),
            _ => {
                txn.undo_writes_to(start);
                self.storage.progress = progress;
                Ok(false)
            }
        }
    }

    /// Returns `false` if the changes do not suffice.
    async fn apply_log(&mut self, position: Lsn) -> Result<bool> {
        let (Evaluator { cx, query, bytes_max, .. }, txn) = (self.evaluator, self.storage.txn);
        let (tables, mut log) = (
            Tables::from_iter(query.tables().iter().map(|it| (it.id, &**it))),
            ChangeReader::after(position),
        );
        let is_wanted = |it: &Relation| tables.contains_key(&it.table.id);
        while let batches = log.read(cx, txn, &is_wanted).await?
            && !batches.is_empty()
        {
            if !self.add(&tables, batches.into_iter().flat_map(|it| it.changes).collect()).await? {
                return Ok(false);
            }
        }
        let Some(own) = self.reader.own_changes(cx, bytes_max).await? else { return Ok(false) };
        if !self.add(&tables, log.decode(cx, self.reader, &own, &is_wanted).await?).await?
            || !self.apply_deltas().await?
        {
            return Ok(false);
        }
        let mut renewed = Vec::new();
        for (key, group) in self.evaluator.recompute(std::mem::take(&mut self.stale)).await? {
            probe!(cx.hooks(), "views: a group has lost its minimum or maximum");
            renewed.push(StoredGroup { group, ..self.storage.group(key).await? });
        }
        self.storage.progress.position = log.position().to_key();
        self.write_rows(renewed).await.map(|()| true)
    }

    async fn add(&mut self, tables: &Tables<'_>, changes: Vec<Change>) -> Result<bool> {
        for Change { kind, relation, old, new, .. } in changes {
            let table = tables[&relation.table.id];
            let has_same_types = || {
                relation
                    .table
                    .visible()
                    .all(|(at, it)| table.columns.get(at).is_some_and(|new| new.ty == it.ty))
            };
            match kind {
                ChangeKind::Insert | ChangeKind::Update | ChangeKind::Delete
                    if table.tree == relation.table.tree || self.is_before_rebuild && has_same_types() =>
                {
                    let rows = old.map(|it| (it, -1)).into_iter().chain(new.map(|it| (it, 1)));
                    rows.for_each(|(row, weight)| {
                        self.deltas.add(table, &relation.upgrade(row, table), weight)
                    });
                }
                ChangeKind::DropChunk if self.storage.table.is_continuous() => {}
                _ if self.is_before_rebuild => {}
                _ => return Ok(false),
            }
        }
        Ok(self.deltas.byte_count <= self.evaluator.bytes_max
            || self.evaluator.query.is_linear() && self.apply_deltas().await?)
    }

    async fn apply_deltas(&mut self) -> Result<bool> {
        let (deltas, query) = (std::mem::take(&mut self.deltas), self.evaluator.query);
        if deltas.is_empty() {
            return Ok(true);
        }
        follow_sizes(query, self.reader);
        let Some(changes) = self.evaluator.changes(&deltas).await? else { return Ok(false) };
        probe!(self.evaluator.cx.hooks(), "views: changes are folded in");
        let mut changed = Vec::with_capacity(changes.len());
        for (key, change) in changes {
            if self.is_before_rebuild && !self.storage.outlives_rows(query, &change)? {
                continue;
            }
            let mut stored = self.storage.group(key).await?;
            if !stored.group.merge(&change)? && !self.storage.outlives_rows(query, &change)? {
                self.stale.insert(stored.key.clone(), change);
            }
            changed.push(stored);
        }
        self.write_rows(changed)
            .await
            .map(|()| self.stale.len() * STALE_GROUP_BYTES <= self.evaluator.bytes_max)
    }

    /// Rows are written in a second pass, since an expression may fail on a group that is not complete.
    async fn rebuild(&mut self) -> Result<()> {
        let Evaluator { cx, query, .. } = self.evaluator;
        follow_sizes(query, self.reader);
        self.storage.clear(Some(query)).await?;
        let (last_kept, mut core, mut has_more) =
            (self.storage.progress.last_row_id, self.evaluator.open_core()?, true);
        while has_more {
            let groups;
            (groups, has_more) = self.evaluator.read_core(&mut core).await?;
            for (key, group) in groups {
                let mut stored = self.storage.group(key).await?;
                if stored.row_id > last_kept {
                    stored.group.merge(&group)?;
                    self.storage.put_group(&stored).await?;
                }
            }
            self.storage.flush()?;
        }
        let mut unread = Storage::all_groups();
        while let groups = self.storage.next_groups(&mut unread).await?
            && !groups.is_empty()
        {
            self.write_rows(groups).await?;
        }
        self.storage.progress.position = self.storage.txn.change_position(cx).await?.to_key();
        self.storage.progress.fingerprint = query.fingerprint;
        self.storage.progress.rebuild_count += 1;
        Ok(())
    }

    async fn write_rows(&mut self, groups: Vec<StoredGroup>) -> Result<()> {
        if groups.is_empty() {
            return Ok(());
        }
        let query = self.evaluator.query;
        let rows = self.evaluator.finish(&Vec::from_iter(groups.iter().map(|it| &it.group))).await?;
        for (stored, row) in groups.into_iter().zip(rows) {
            let (row, count) = row
                .as_ref()
                .map_or((&[][..], 0), |it| (&it[..query.fields.len()], stored.group.multiplicity(query)));
            self.storage.put_rows(stored, row, count).await?;
        }
        self.storage.flush()
    }
}
