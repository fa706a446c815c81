//! The aggregate states of the rows that a continuous aggregate's hypertable has lost to retention (VIEW4). They commit with the drop of the
//! chunks. Folds only read them.

use super::storage::EXPIRED;
use crate::state::changes::reader::ChangeReader;
use crate::state::database::DatabaseState;
use orrery_base::codec::Stored;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, RowLock, TableLock, Transaction, Wait};
use orrery_base::{Cx, Error, Result, SqlState, TreeId, injected_bug, probe};
use orrery_exec::incremental::{Evaluator, Group, Groups, damaged};
use orrery_exec::{ExecContext, Query};
use orrery_plan::incremental::IncrementalQuery;
use orrery_sql::ddl::Ddl;
use orrery_store::{Txn, read_rows};
use orrery_types::SqlType;
use orrery_types::catalog::trees::{TABLES, TYPES};
use orrery_types::catalog::{Catalog, Table, UserType, UserTypeKind, codec};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy)]
pub(super) struct ExpiredGroups<'a> {
    cx: &'a Cx,
    txn: &'a Txn,
    tree: TreeId,
}

/// Adds the rows of the chunks that a statement is about to drop, or forgets all for TRUNCATE. Errors: those of the views' queries; 40001.
pub(crate) async fn before_ddl(
    db: &DatabaseState,
    cx: &Cx,
    txn: &Txn,
    context: &ExecContext,
    catalog: &Catalog,
    ddl: &Ddl,
) -> Result<()> {
    if let Ddl::AlterType(changed) = ddl {
        return follow_new_label(cx, txn, catalog, changed).await;
    }
    let chunks = ddl.expired_chunks(catalog);
    let hypertables: BTreeSet<TreeId> = match ddl {
        Ddl::Truncate { tables, .. } => {
            tables.iter().filter(|it| it.is_hypertable()).map(|it| it.id).collect()
        }
        _ => chunks
            .iter()
            .filter_map(|id| Some(catalog.hypertable_of(catalog.table_by_id(id.0)?)?.id))
            .collect(),
    };
    let views = hypertables.iter().flat_map(|it| catalog.maintained_views_on(it.0));
    let views = BTreeMap::from_iter(views.filter(|it| it.is_continuous()).map(|it| (it.id, it)));
    if views.is_empty() {
        return Ok(());
    }
    for (table, mode) in ddl.locks() {
        txn.lock_table(cx, table, mode, Wait::Block).await?;
    }
    if txn.isolation() != Isolation::ReadCommitted {
        require_unchanged(db, cx, txn, &(&chunks | &hypertables)).await?;
    }
    for view in views.into_values() {
        let groups = ExpiredGroups::of(cx, txn, view)?;
        if !groups.lock(view).await? {
            continue;
        }
        if chunks.is_empty() {
            groups.clear().await?;
        } else {
            let (query, context) =
                (&*orrery_sql::maintain::of_view(catalog, view)?, &super::neutral(context));
            require_same_labels(cx, txn, catalog, query).await?;
            groups
                .add(Evaluator { cx, context, query, bytes_max: db.store.memory_bytes() / 8 }, &chunks)
                .await?;
        }
    }
    Ok(())
}

fn ranked_types(query: &IncrementalQuery) -> impl Iterator<Item = SqlType> {
    query.aggregates.iter().flat_map(|aggregate| aggregate.ranked).flatten()
}

/// The states of `min`, `max`, `first` and `last` hold the places of labels, which a new label in front moves. Errors: 0A000, 40001.
async fn follow_new_label(cx: &Cx, txn: &Txn, catalog: &Catalog, changed: &UserType) -> Result<()> {
    let before = catalog.types.get(&changed.id).map(|ty| &ty.kind);
    let (Some(UserTypeKind::Enum(old)), UserTypeKind::Enum(new)) = (before, &changed.kind) else {
        return Ok(());
    };
    let Some(place) = old.iter().zip(new).position(|(old, new)| old != new) else { return Ok(()) };
    assert_eq!(old[place..], new[place + 1..], "one label is added");
    let ty = SqlType::Enum(changed.id);
    for view in Vec::from_iter(catalog.maintained_views().filter(|view| view.is_continuous())) {
        let query = orrery_sql::maintain::of_view(catalog, view)?;
        let holders = Vec::from_iter(
            ranked_types(&query).filter(|ranked| catalog.enums_in(*ranked).contains(&changed.id)),
        );
        let groups = ExpiredGroups::of(cx, txn, view)?;
        if holders.is_empty() || !groups.lock(view).await? {
            continue;
        }
        require_same_labels(cx, txn, catalog, &query).await?;
        let mut unread = ExpiredGroups::all();
        while let some = groups.next(&mut unread).await?
            && !some.is_empty()
        {
            if holders.iter().any(|holder| *holder != ty) {
                return Err(Error::unsupported(format!(
                    "moving the labels by which continuous aggregate \"{}\" has ordered arrays or rows",
                    view.name
                ))
                .with_hint("Add the label at the end."));
            }
            for (key, mut group) in some {
                group.shift_ranks(&query, ty, place as i32)?;
                txn.put(groups.tree, &stored_key(&key), &group.to_bytes())?;
            }
            txn.spill_writes(cx).await?;
        }
    }
    Ok(())
}

/// The stored places are those of the newest labels. Errors: 40001 if the statement was bound under others.
async fn require_same_labels(cx: &Cx, txn: &Txn, catalog: &Catalog, query: &IncrementalQuery) -> Result<()> {
    for id in Vec::from_iter(ranked_types(query).flat_map(|ty| catalog.enums_in(ty))) {
        let newest = kv::value_of(cx, txn, TYPES, &id.to_be_bytes(), ReadMode::Current).await?;
        if newest != catalog.types.get(&id).map(|ty| codec::encode_type(ty)) {
            return Err(Error::new(
                SqlState::SERIALIZATION_FAILURE,
                "could not serialize access due to a concurrent schema change",
            ));
        }
    }
    Ok(())
}

/// A snapshot from before the locks may lack rows that go with the chunks. Errors: 40001.
async fn require_unchanged(db: &DatabaseState, cx: &Cx, txn: &Txn, tables: &BTreeSet<TreeId>) -> Result<()> {
    let (newest, mut log) = (db.snapshot()?, ChangeReader::after(txn.change_position(cx).await?));
    loop {
        match log.read(cx, &newest, &|it| tables.contains(&it.table.id)).await {
            Ok(batches) if batches.is_empty() => return Ok(()),
            Ok(batches) if batches.iter().all(|it| it.changes.is_empty()) => {}
            Err(error) if error.code() != SqlState::SNAPSHOT_TOO_OLD => return Err(error),
            _ => {
                let message = "could not serialize access due to a concurrent change of a continuous aggregate's chunks";
                return Err(Error::new(SqlState::SERIALIZATION_FAILURE, message));
            }
        }
    }
}

impl<'a> ExpiredGroups<'a> {
    pub(super) fn of(cx: &'a Cx, txn: &'a Txn, view: &Table) -> Result<Self> {
        Ok(ExpiredGroups { cx, txn, tree: view.group_tree().ok_or_else(damaged)? })
    }

    pub(super) fn all() -> KeyRange {
        KeyRange::prefix(&[EXPIRED])
    }

    /// Takes some off `unread`; none at its end.
    pub(super) async fn next(self, unread: &mut KeyRange) -> Result<Groups> {
        let rows = read_rows(self.cx, self.txn, self.tree, unread).await?;
        rows.iter()
            .map(|(key, value)| Ok((key[1..].to_vec(), Group::from_bytes(value).ok_or_else(damaged)?)))
            .collect()
    }

    /// Adds the expired rows of a group to it.
    pub(super) async fn merge_into(self, key: &[u8], group: &mut Group) -> Result<()> {
        match kv::value_of(self.cx, self.txn, self.tree, &stored_key(key), ReadMode::Snapshot).await? {
            Some(bytes) if !injected_bug!(self.cx.hooks(), ViewForgetsExpired) => {
                group.merge(&Group::from_bytes(&bytes).ok_or_else(damaged)?).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the view still exists. READ COMMITTED then has a new snapshot.
    async fn lock(self, view: &Table) -> Result<bool> {
        let ExpiredGroups { cx, txn, tree } = self;
        txn.lock_table(cx, view.id, TableLock::RowExclusive, Wait::Block).await?;
        txn.lock(cx, tree, &[EXPIRED], RowLock::Update, Wait::Block).await?;
        txn.begin_statement()?;
        Ok(kv::value_of(cx, txn, TABLES, &view.id.0.to_be_bytes(), ReadMode::Current).await?.is_some())
    }

    async fn add(self, evaluator: Evaluator<'_>, chunks: &BTreeSet<TreeId>) -> Result<()> {
        let mut rows = Query::open(evaluator.query.plan_core_of_chunks(chunks)?, evaluator.context.clone());
        loop {
            let (groups, has_more) = evaluator.read_core(&mut rows).await?;
            for (key, mut group) in groups {
                probe!(self.cx.hooks(), "views: rows expire");
                self.merge_into(&key, &mut group).await?;
                self.txn.put(self.tree, &stored_key(&key), &group.to_bytes())?;
                self.txn.spill_writes(self.cx).await?;
            }
            self.txn.begin_own_statement()?;
            if !has_more {
                return Ok(());
            }
        }
    }

    async fn clear(self) -> Result<()> {
        let mut unread = Self::all();
        while let groups = self.next(&mut unread).await?
            && !groups.is_empty()
        {
            groups.keys().try_for_each(|key| self.txn.delete(self.tree, &stored_key(key)))?;
            self.txn.spill_writes(self.cx).await?;
        }
        Ok(())
    }
}

fn stored_key(group: &[u8]) -> Vec<u8> {
    [&[EXPIRED], group].concat()
}
