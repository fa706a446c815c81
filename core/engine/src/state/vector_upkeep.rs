//! Maintains vector indexes: in the background when writers or searches ask for it, and for VACUUM.
//!
//! A step may take long, so it locks the table only for its commit. Nobody but another step waits for it.

use super::catalog_cache::newest;
use super::database::DatabaseState;
use super::session::INTERNAL_SESSION_ID;
use crate::state::jobs::Job;
use orrery_base::kv::{Isolation, ReadMode, RowLock, TableLock, Transaction, Wait};
use orrery_base::time::Micros;
use orrery_base::{Cx, Governor, Result, SqlState, TreeId};
use orrery_exec::methods::vector::{Builder, Maintenance, VectorSettings};
use orrery_exec::methods::{BuildSource, IndexAccess};
use orrery_store::{Durability, TxnOptions};
use orrery_types::catalog::{Catalog, Index, Table};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::Poll;

/// From a request to the step: if searches are slowed down, and if not. Larger batches cost less for each row.
const URGENT_DELAY_MICROS: Micros = 5_000;
const DELAY_MICROS: Micros = 2_000_000;
/// After a failure it pauses for so many times as long as the step took.
const BACKOFF_FACTOR: u64 = 8;
/// Searches pass over the tombstones of merged entries until the next checkpoint.
const TOMBSTONE_COUNT_MAX: usize = 2048;

/// Who asks for a step.
#[derive(Clone, Copy)]
struct Request {
    tree: TreeId,
    session: u64,
    settings: VectorSettings,
    is_vacuum: bool,
}

#[derive(Default)]
pub(crate) struct MaintainVectors {
    pause: Micros,
    tombstone_count: usize,
}

impl Job for MaintainVectors {
    const NAME: &'static str = "vector index maintenance";

    async fn due(&mut self, db: &Arc<DatabaseState>, cx: &Cx) {
        wait_until_due(db, cx, std::mem::take(&mut self.pause)).await
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        let mut outcome = Ok(());
        for (tree, is_searched) in db.vectors.take_due() {
            let request = Request {
                tree,
                session: INTERNAL_SESSION_ID,
                settings: VectorSettings::default(),
                is_vacuum: false,
            };
            let begun = cx.now();
            let done = match step(db, cx, request).await {
                Ok(done) => done,
                Err(error) => {
                    self.pause =
                        DELAY_MICROS.max(BACKOFF_FACTOR.saturating_mul(cx.now().saturating_sub(begun)));
                    outcome = Err(error);
                    continue;
                }
            };
            if done.has_more {
                db.vectors.request_maintenance(tree, true);
            }
            self.tombstone_count += done.merged_count;
            if is_searched && self.tombstone_count >= TOMBSTONE_COUNT_MAX {
                self.tombstone_count = 0;
                outcome = outcome.and(db.store.checkpoint(cx).await.map(drop));
            }
        }
        outcome
    }
}

async fn wait_until_due(db: &DatabaseState, cx: &Cx, pause: Micros) {
    let mut due = Micros::MAX;
    std::future::poll_fn(|context| {
        let Some(is_urgent) = db.vectors.poll_due(context.waker()) else { return Poll::Pending };
        due = due.min(cx.now().saturating_add(pause.max(if is_urgent {
            URGENT_DELAY_MICROS
        } else {
            DELAY_MICROS
        })));
        cx.wake_no_later_than(due);
        if cx.now() >= due { Poll::Ready(()) } else { Poll::Pending }
    })
    .await
}

/// After a checkpoint: finds what a long transaction or an earlier process left pending, and frees the memory of dropped indexes.
pub(crate) async fn request_all(db: &DatabaseState, cx: &Cx) {
    let Ok(catalog) = newest(db, cx).await else { return };
    let trees: BTreeSet<TreeId> = all_indexes(&catalog).map(|it| it.1.tree).collect();
    db.vectors.retain(|tree| trees.contains(&tree));
    trees.into_iter().for_each(|tree| db.vectors.request_maintenance(tree, false));
}

/// Merges the pending entries of a table's vector indexes, and of its partitions'.
pub(crate) async fn vacuum(
    db: &DatabaseState,
    cx: &Cx,
    table: &Table,
    session: u64,
    settings: VectorSettings,
) -> Result<()> {
    let parts = if table.is_partitioned() { newest(db, cx).await?.descendants(table) } else { Vec::new() };
    let indexes = table.indexes.iter().chain(parts.iter().flat_map(|it| &it.indexes));
    for tree in Vec::from_iter(indexes.filter(|it| it.kind.is_vector()).map(|it| it.tree)) {
        while step(db, cx, Request { tree, session, settings, is_vacuum: true }).await?.has_more {}
    }
    Ok(())
}

pub(crate) fn all_indexes(catalog: &Catalog) -> impl Iterator<Item = (&Table, &Index)> {
    let tables = catalog.tables.values().filter(|it| !it.is_partitioned());
    tables.flat_map(|table| table.vector_indexes().map(move |place| (&**table, &table.indexes[place])))
}

async fn step(
    db: &DatabaseState,
    cx: &Cx,
    Request { tree, session, settings, is_vacuum }: Request,
) -> Result<Maintenance> {
    if !db.is_writable() {
        return Ok(Maintenance::default());
    }
    let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })?;
    txn.set_background();
    // A step that is lost is done again.
    txn.set_durability(Durability::None);
    if !txn.lock(cx, tree, &[], RowLock::Update, if is_vacuum { Wait::Block } else { Wait::Skip }).await? {
        return Ok(Maintenance::default());
    }
    let catalog = newest(db, cx).await?;
    let Some((table, index)) = all_indexes(&catalog).find(|it| it.1.tree == tree) else {
        return Ok(Maintenance::default());
    };
    // The snapshot must have the last step.
    txn.begin_statement()?;
    let (computed, governor) = (&orrery_sql::ddl::virtual_columns(&catalog, table)?, &Governor::default());
    let memory_bytes = db.vectors.build_bytes(settings);
    let source = BuildSource {
        txn: &*txn,
        mode: ReadMode::Snapshot,
        computed,
        governor,
        runtime: &db.vectors,
        memory_bytes,
        session,
    };
    let done =
        Builder::open(IndexAccess { cx, txn: &*txn, table, index }, source).await?.maintain(is_vacuum).await;
    let is_locked = txn.try_lock_table(table.id, TableLock::AccessShare)?;
    let now = newest(db, cx).await?;
    let is_same = all_indexes(&now)
        .any(|it| (it.0.tree, it.0.schema_version, it.1.tree) == (table.tree, table.schema_version, tree));
    if !is_locked || !is_same {
        db.vectors.request_maintenance(tree, false);
        return Ok(Maintenance::default());
    }
    let done = done?;
    match txn.commit(cx).await {
        Err(error) if error.code() == SqlState::SERIALIZATION_FAILURE => Ok(Maintenance::default()),
        outcome => outcome.map(|_| done),
    }
}
