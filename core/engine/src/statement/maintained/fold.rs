//! Brings a view up to a transaction's snapshot: by the changes since its position, or else from its tables.

use super::expired::ExpiredGroups;
use super::storage::{Storage, StoredGroup};
use crate::state::changes::reader::RelationCache;
use crate::state::changes::{follow_sizes, is_of_values};
use crate::state::database::DatabaseState;
use orrery_base::kv::Transaction;
use orrery_base::{Result, SqlState, TreeId, buggify, probe};
use orrery_exec::ExecContext;
use orrery_exec::incremental::{Deltas, Evaluator, Groups};
use orrery_plan::incremental::IncrementalQuery;
use orrery_store::{ChangeCursor, Lsn, Txn};
use orrery_types::catalog::Table;
use orrery_types::changes::{ChangeKind, Record};
use std::collections::BTreeMap;

/// Groups whose minimum or maximum went are held in memory.
const STALE_GROUP_BYTES: usize = 512;
/// What a rebuild costs, as the bytes of the log that take as long to apply: once, for a row of a table, and for a row of the view.
const REBUILD_BYTES: u64 = 1 << 20;
const TABLE_ROW_BYTES: u64 = 100;
const VIEW_ROW_BYTES: u64 = 2000;

pub(super) struct Fold<'a> {
    evaluator: Evaluator<'a>,
    /// The transaction of the evaluator, with its own changes.
    reader: &'a Txn,
    storage: Storage<'a>,
    deltas: Deltas,
    /// Groups to compute again once all changes are in.
    stale: Groups,
    relations: RelationCache,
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
            relations: RelationCache::default(),
        }
    }

    /// Errors: those of the view's query.
    pub(super) async fn run(mut self) -> Result<Storage<'a>> {
        let Evaluator { cx, query, .. } = self.evaluator;
        if self.storage.progress.fingerprint == query.fingerprint && self.try_log().await? {
            return Ok(self.storage);
        }
        probe!(cx.hooks(), "views: built from the tables");
        Box::pin(self.rebuild()).await.map(|()| self.storage)
    }

    /// Applies all changes or none, and says which.
    async fn try_log(&mut self) -> Result<bool> {
        let Some(position) = self.storage.progress.position() else { return Ok(false) };
        let (txn, progress) = (self.storage.txn, self.storage.progress.clone());
        if txn.change_position(self.evaluator.cx).await?.0.saturating_sub(position.0) > self.rebuild_cost() {
            return Ok(false);
        }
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

    fn rebuild_cost(&self) -> u64 {
        let row_count = |table: &Table| self.reader.estimated_row_count(table.tree);
        let of_tables: u64 = self.evaluator.query.tables().iter().map(|it| row_count(it)).sum();
        REBUILD_BYTES + TABLE_ROW_BYTES * of_tables + VIEW_ROW_BYTES * row_count(self.storage.table)
    }

    /// Returns `false` if the changes do not suffice.
    async fn apply_log(&mut self, position: Lsn) -> Result<bool> {
        let (Evaluator { cx, query, bytes_max, .. }, txn) = (self.evaluator, self.storage.txn);
        let tables = Tables::from_iter(query.tables().iter().map(|it| (it.id, &**it)));
        let mut log = ChangeCursor::after(position);
        while let blocks = log.read(cx, txn).await?
            && !blocks.is_empty()
        {
            for block in blocks {
                if !self.add(&tables, txn, &block.records).await? {
                    return Ok(false);
                }
            }
        }
        let Some(own) = self.reader.own_changes(cx, bytes_max).await? else { return Ok(false) };
        if !self.add(&tables, self.reader, &own).await? || !self.apply_deltas().await? {
            return Ok(false);
        }
        let (expired, mut renewed) = (ExpiredGroups::of(cx, self.reader, self.storage.table)?, Vec::new());
        for (key, mut group) in self.evaluator.recompute(std::mem::take(&mut self.stale)).await? {
            probe!(cx.hooks(), "views: a group has lost its minimum or maximum");
            expired.merge_into(&key, &mut group).await?;
            renewed.push(StoredGroup { group, ..self.storage.group(key).await? });
        }
        self.storage.progress.position = log.position().to_key();
        self.write_rows(renewed).await.map(|()| true)
    }

    /// `txn` sees the definitions that the records were written under.
    async fn add(&mut self, tables: &Tables<'_>, txn: &Txn, mut records: &[u8]) -> Result<bool> {
        let (Evaluator { cx, query, .. }, mut values) = (self.evaluator, Vec::new());
        cx.charge(records.len()).await?;
        while let Some(Record { kind, relation, old, new, .. }) = Record::take(&mut records)? {
            let relation = self.relations.get(cx, txn, relation).await?;
            match (kind, tables.get(&relation.table.id)) {
                // Of another table, and not of a partition that has gone since.
                (_, None) if relation.lineage.iter().all(|it| !tables.contains_key(&TreeId(*it))) => {}
                (ChangeKind::Insert | ChangeKind::Update | ChangeKind::Delete, Some(table))
                    if table.tree == relation.table.tree =>
                {
                    for (row, weight) in [(old, -1), (new, 1)].into_iter().filter(|it| !it.0.is_empty()) {
                        relation.decode_columns(row, table, query.read_columns(table.id), &mut values)?;
                        self.deltas.add(table, &values, weight);
                    }
                }
                // In a join, the expired rows may have met other partners than the stored groups have.
                (ChangeKind::DropChunk, _) if self.storage.table.is_continuous() && query.is_linear() => {}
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
            let mut stored = self.storage.group(key).await?;
            if !stored.group.merge(&change)? {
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
        self.storage.clear().await?;
        let (expired, mut unread) =
            (ExpiredGroups::of(cx, self.reader, self.storage.table)?, ExpiredGroups::all());
        while let groups = expired.next(&mut unread).await?
            && !groups.is_empty()
        {
            self.store_groups(groups).await?;
        }
        let (mut core, mut has_more) = (self.evaluator.open_core()?, true);
        while has_more {
            let groups;
            (groups, has_more) = self.evaluator.read_core(&mut core).await?;
            self.store_groups(groups).await?;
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

    async fn store_groups(&mut self, groups: Groups) -> Result<()> {
        for (key, group) in groups {
            let mut stored = self.storage.group(key).await?;
            stored.group.merge(&group)?;
            self.storage.put_group(&stored).await?;
        }
        self.storage.flush()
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
