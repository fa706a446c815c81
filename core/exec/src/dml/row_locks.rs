//! How strongly a change locks its row. A foreign key's check holds `KeyShare` on the row that it refers to, so only a change that takes
//! a key away asks for `Update`. These are PostgreSQL's rules (documentation, 13.3.2).
//!
//! - DML5: a row is locked with `Update` before it is deleted, moves, or gets another value in a key. The lock that a statement takes first
//!   may be weaker, since triggers, generated columns and a newer version decide on the value later.

use super::target::{Newest, Target};
use super::unique::mode;
use crate::Batch;
use orrery_base::kv::RowLock;
use orrery_base::{Cx, Result, TreeId};
use orrery_expr::Expr;
use orrery_types::catalog::{Index, Table};
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;

/// Whether a foreign key could refer to the index's columns.
pub(crate) fn is_key(table: &Table, index: &Index) -> bool {
    index.unique
        && index.predicate.is_none()
        && index.columns.iter().all(|column| !table.columns[column.ordinal].hidden)
}

/// The columns of the primary key and of the other keys. One may come twice.
fn key_columns(table: &Table) -> impl Iterator<Item = usize> {
    let of_indexes =
        table.indexes.iter().filter(|index| is_key(table, index)).flat_map(|index| &index.columns);
    table.primary_key.iter().copied().chain(of_indexes.map(|column| column.ordinal))
}

fn key_assignments<'a>(
    table: &'a Table,
    assignments: &'a [(usize, Expr)],
) -> impl Iterator<Item = &'a (usize, Expr)> {
    assignments.iter().filter(|(ordinal, _)| key_columns(table).any(|column| column == *ordinal))
}

/// ON CONFLICT DO UPDATE locks its row before it can compute anything, so it goes by the columns that it names, and takes
/// all generated ones to change.
pub(crate) fn upsert_lock(table: &Table, assignments: &[(usize, Expr)]) -> RowLock {
    let has_generated_key = key_columns(table).any(|ordinal| table.columns[ordinal].generated.is_some());
    if has_generated_key || key_assignments(table, assignments).next().is_some() {
        RowLock::Update
    } else {
        RowLock::NoKeyUpdate
    }
}

impl Target<'_> {
    /// The lock that an UPDATE will need for a batch of its source. To ask for it at once spares an upgrade, which would deadlock with a
    /// transaction that refers to a row and then updates it.
    pub(super) async fn expected_lock(
        &self,
        cx: &Cx,
        runtime: &crate::Shared,
        assignments: &[(usize, Expr)],
        batch: &Batch,
    ) -> Result<RowLock> {
        for (ordinal, expr) in key_assignments(self.table, assignments) {
            // Such a value must be computed only once.
            if expr.is_volatile()
                || expr.any(&mut |node| matches!(node, Expr::Subquery { .. } | Expr::Callee(_)))
            {
                continue;
            }
            let values = runtime.array(cx, expr, &batch.columns, batch.row_count).await?;
            let ty = self.types[*ordinal];
            for row in 0..batch.row_count {
                if !datum_at(&*values, ty, row)?.identical(&datum_at(&*batch.columns[*ordinal], ty, row)?) {
                    return Ok(RowLock::Update);
                }
            }
        }
        Ok(RowLock::NoKeyUpdate)
    }

    /// Upholds DML5 for a row that is about to be replaced.
    pub(super) async fn lock_if_key_changes(
        &self,
        cx: &Cx,
        key: &[u8],
        old: &[Datum],
        new: &[Datum],
    ) -> Result<()> {
        if key_columns(self.table).all(|ordinal| old[ordinal].identical(&new[ordinal])) {
            return Ok(());
        }
        self.lock(cx, self.table.tree, key, RowLock::Update).await
    }

    /// Locks a unique key that a row is to get, so that it stays vacant or stays taken (DML3). For a taken key `KeyShare` is enough, which
    /// does not wait for those who only refer to it.
    pub(super) async fn lock_to_claim(&self, cx: &Cx, tree: TreeId, key: &[u8]) -> Result<()> {
        let txn = &self.context.txn;
        if txn.try_lock(tree, key, RowLock::Update)? {
            return Ok(());
        }
        // A shard grants no lock at once, so there each new row would pay a round trip for the look.
        let is_local = txn.sharding().is_none_or(|sharding| sharding.sharded_tree(tree).is_none());
        if is_local && self.is_taken(cx, tree, key).await? {
            let unlocked = txn.savepoint();
            self.lock(cx, tree, key, RowLock::KeyShare).await?;
            if self.is_taken(cx, tree, key).await? {
                return Ok(());
            }
            // Two who have waited for one deletion would deadlock over the upgrade.
            txn.rollback_to(unlocked);
        }
        self.lock(cx, tree, key, RowLock::Update).await
    }

    async fn is_taken(&self, cx: &Cx, tree: TreeId, key: &[u8]) -> Result<bool> {
        Ok(matches!(self.newest(cx, tree, key, mode(cx)).await?, Newest::Row(..)))
    }
}
