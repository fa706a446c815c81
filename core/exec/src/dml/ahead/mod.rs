//! Asks the shards at once for the locks that a statement is about to take one by one. A shard answers a lock with
//! the row, so the reads that follow need no round trip either. None of this changes a result.

use super::foreign::{Event, Referential, converted, place_of_key, related};
use super::target::Target;
use crate::ExecContext;
use orrery_base::kv::RowLock;
use orrery_base::sharding::{Sharding, WantedLock};
use orrery_base::{Cx, Result, TreeId};
use orrery_types::catalog::KeyComparison;
use orrery_types::datum::Datum;
use std::collections::BTreeSet;

/// Fewer locks are not worth a request of their own.
const LOCK_COUNT_MIN: usize = 3;
/// The parents of so many queued checks are locked at once.
pub(super) const EVENT_WINDOW: usize = 2048;

fn sharding_of(context: &ExecContext, tree: TreeId) -> Option<&dyn Sharding> {
    context.txn.sharding().filter(|sharding| sharding.sharded_tree(tree).is_some())
}

/// If a lock is not free, none is taken, and the statement waits for it in its own order.
async fn lock_all(cx: &Cx, context: &ExecContext, wanted: BTreeSet<WantedLock>) -> Result<()> {
    match context.txn.sharding() {
        Some(sharding) if wanted.len() >= LOCK_COUNT_MIN => {
            sharding.lock_ahead(cx, Vec::from_iter(wanted)).await.map(drop)
        }
        _ => Ok(()),
    }
}

impl Target<'_> {
    /// Locks rows by their keys.
    pub(super) async fn lock_ahead(
        &self,
        cx: &Cx,
        row_count: usize,
        mode: RowLock,
        key_of: impl Fn(usize, &mut Vec<u8>) -> Result<()>,
    ) -> Result<()> {
        let tree = self.table.tree;
        if row_count < LOCK_COUNT_MIN || sharding_of(self.context, tree).is_none() {
            return Ok(());
        }
        let mut wanted = BTreeSet::new();
        for row in 0..row_count {
            let mut key = Vec::new();
            key_of(row, &mut key)?;
            wanted.insert(WantedLock { tree, key, mode });
        }
        Box::pin(lock_all(cx, self.context, wanted)).await
    }

    /// Whether [`Target::lock_entries_ahead`] may have work.
    pub(super) fn has_sharded_unique_index(&self) -> bool {
        self.table.indexes.iter().any(|index| index.unique && sharding_of(self.context, index.tree).is_some())
    }

    /// Locks the unique index entries that rows lose or get. Each change is an old row and a new one.
    pub(super) async fn lock_entries_ahead(
        &self,
        cx: &Cx,
        changes: Vec<[Option<&[Datum]>; 2]>,
    ) -> Result<()> {
        let mut wanted = BTreeSet::new();
        for change in changes {
            let [old, new] = change.map(|row| row.map_or_else(BTreeSet::new, |row| self.unique_entries(row)));
            wanted.append(&mut (&old ^ &new));
        }
        lock_all(cx, self.context, wanted).await
    }

    fn unique_entries(&self, row: &[Datum]) -> BTreeSet<WantedLock> {
        // A unique entry does not contain its row's key. A row that has no valid entries fails when its turn comes.
        let entries = self.stored_entries(row, &[]).into_iter().flatten().filter(|entry| entry.is_unique);
        entries.map(|entry| WantedLock { tree: entry.tree, key: entry.key, mode: RowLock::Update }).collect()
    }
}

impl Referential<'_> {
    /// Locks the parents that the next checks in the queue look for.
    pub(super) async fn lock_parents_ahead(&self, cx: &Cx, context: &ExecContext) -> Result<()> {
        let mut wanted = BTreeSet::new();
        for event in self.queue.iter().take(EVENT_WINDOW) {
            let Event::Refers { table, key, values, .. } = event else { continue };
            let child = &related(self.relations, *table)?.table;
            let key = &child.foreign_keys[*key];
            let parent = &related(self.relations, key.target)?.table;
            let constraint = event.constraint(self.relations)?;
            let is_checked_now = !self.is_skipped(context, event)?
                && context.deferred.as_ref().is_none_or(|deferred| !deferred.is_deferred(&constraint));
            if is_checked_now
                && key.comparison == KeyComparison::Exact
                && !values.iter().any(Datum::is_null)
                && sharding_of(context, parent.tree).is_some()
                && let Some(values) = converted(values, child, &key.columns, parent, &key.target_columns)
            {
                let (tree, key) = place_of_key(parent, &key.target_columns, &values)?;
                wanted.insert(WantedLock { tree, key, mode: RowLock::KeyShare });
            }
        }
        lock_all(cx, context, wanted).await
    }

    /// Whether [`Referential::lock_parents_ahead`] may have work.
    pub(super) fn has_many_sharded_checks(&self, context: &ExecContext) -> bool {
        let mut tables = self.relations.tables.values();
        self.queue.len() >= LOCK_COUNT_MIN
            && tables.any(|related| sharding_of(context, related.table.tree).is_some())
    }
}
