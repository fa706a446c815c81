//! ON CONFLICT DO UPDATE.
//!
//! Invariants:
//! - UPS1: the row that is met is locked before the entry that led to it: in the order of UPDATE and DELETE, so that they and we
//!   do not wait in a circle. An entry's key that took a wait is let go again when a row came meanwhile.
//! - UPS2: what is updated is the newest version of the row, whether the statement's snapshot sees it or not (READ COMMITTED);
//!   above that level a version the snapshot does not see is 40001.
//! - UPS3: no row is changed twice by one statement, nor changed after the statement inserted it (21000).

use super::change::RowsToChange;
use super::row_locks::upsert_lock;
use super::tables::TableChange;
use super::target::{Newest, Target};
use super::unique::{Entry, mode};
use super::writer::{RowWriter, Rules};
use super::{changed_concurrently, columns_of};
use crate::Shared;
use orrery_base::kv::{Isolation, ReadMode, RowLock};
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_plan::{Arbiters, ConflictUpdate};
use orrery_types::datum::Datum;
use std::collections::BTreeSet;

/// What became of a row that was to be inserted.
pub(super) enum Outcome {
    /// It went in.
    New(Vec<Datum>),
    /// The row that it met has changed.
    Changed { old: Vec<Datum>, new: Vec<Datum> },
    /// The row that it met did not qualify.
    Left,
}

/// One statement's DO UPDATE.
pub(super) struct Upsert<'a> {
    rules: Rules<'a>,
    arbiters: &'a Arbiters,
    update: &'a ConflictUpdate,
    pub(super) lock: RowLock,
    /// Keys of the rows that the statement inserted or changed (UPS3).
    pub(super) touched: BTreeSet<Vec<u8>>,
}

/// A row that is there already.
struct Met {
    key: Vec<u8>,
    row: Vec<Datum>,
}

impl<'a> Upsert<'a> {
    /// `None` when the statement has no DO UPDATE.
    pub(super) fn of(statement: TableChange<'a>) -> Option<Self> {
        let (arbiters, update) = (statement.skip?, statement.conflict_update?);
        let lock = upsert_lock(statement.table, &update.assignments);
        Some(Upsert { rules: statement.rules, arbiters, update, lock, touched: BTreeSet::new() })
    }

    /// The least lock that each row's own primary key gets, if any.
    pub(super) fn lock_of_each_key(&self) -> Option<RowLock> {
        matches!(self.arbiters, Arbiters::Some { primary: true, indexes } if indexes.is_empty())
            .then_some(self.lock)
    }

    /// Inserts a row whose checks passed, or updates the one that has its key.
    pub(super) async fn put(
        &mut self,
        cx: &Cx,
        target: &Target<'_>,
        (key, row, key_is_new): (&[u8], Vec<Datum>, bool),
        writer: &mut RowWriter<'_>,
        scratch: &mut Vec<u8>,
    ) -> Result<Outcome> {
        let entries = target.entries(&row, key)?;
        let Some(met) = self.meet(cx, target, key, key_is_new, &entries).await? else {
            writer.insert(cx, target, (key, &row), None, scratch).await?;
            self.touched.insert(key.to_vec());

            return Ok(Outcome::New(row));
        };
        if self.touched.contains(&met.key) || target.is_touched(&met.key) {
            let message = "ON CONFLICT DO UPDATE command cannot affect row a second time";
            let hint = "Ensure that no rows proposed for insertion within the same command have duplicate \
                        constrained values.";
            return Err(Error::new(SqlState::CARDINALITY_VIOLATION, message).with_hint(hint));
        }
        let Some(new_row) = self.changed(cx, target, &met.row, &row, writer.runtime).await? else {
            return Ok(Outcome::Left);
        };
        let (mut found, mut new_rows) = (RowsToChange::one(met.key, met.row), vec![new_row]);
        writer.set_assigned(self.update.assignments.iter().map(|it| it.0));
        writer.before_change(cx, target, &mut found, Some(&mut new_rows)).await?;
        new_rows.iter().try_for_each(|row| target.check_chunk(row))?;
        self.touched.extend(writer.update(cx, target, self.rules, &found, &mut new_rows).await?);
        Ok(found
            .rows
            .pop()
            .zip(new_rows.pop())
            .map_or(Outcome::Left, |(old, new)| Outcome::Changed { old, new }))
    }

    /// The met row with the assignments made; `None` when it does not pass the filter.
    async fn changed(
        &self,
        cx: &Cx,
        target: &Target<'_>,
        met: &[Datum],
        row: &[Datum],
        runtime: &Shared,
    ) -> Result<Option<Vec<Datum>>> {
        let mut columns = columns_of(std::slice::from_ref(&met.to_vec()), &target.types)?;
        columns.extend(columns_of(std::slice::from_ref(&row.to_vec()), &target.types)?);
        if let Some(filter) = &self.update.filter {
            let passes = runtime.mask(cx, filter, &columns, 1).await?;
            if !passes.value(0) {
                return Ok(None);
            }
        }
        Ok(super::change::assign(
            cx,
            target,
            &self.update.assignments,
            &[met.to_vec()],
            &columns[met.len()..],
            runtime,
        )
        .await?
        .pop())
    }

    /// The row that has one of the arbiters' keys, locked; `None`: there is none, and the keys are locked.
    async fn meet(
        &self,
        cx: &Cx,
        target: &Target<'_>,
        key: &[u8],
        key_is_new: bool,
        entries: &[Entry],
    ) -> Result<Option<Met>> {
        let mut keys: Vec<(TreeId, &[u8])> = Vec::new();
        if self.arbiters.has_primary() && !key_is_new {
            keys.push((target.table.tree, key));
        }
        let unique = entries.iter().filter(|it| it.is_unique && self.arbiters.has_index(it.tree));
        keys.extend(unique.map(|entry| (entry.tree, entry.key.as_slice())));
        let txn = &target.context.txn;
        loop {
            cx.charge(256).await?;
            if let Some(holder) = self.holder(cx, target, &keys).await? {
                target.lock(cx, target.table.tree, &holder, self.lock).await?;
                if self.holder(cx, target, &keys).await?.as_deref() != Some(&holder) {
                    continue;
                }
                let Newest::Row(bytes, is_newer) =
                    target.newest(cx, target.table.tree, &holder, ReadMode::Current).await?
                else {
                    return Err(Error::corrupt("an index entry leads to no row"));
                };
                if is_newer && txn.isolation() != Isolation::ReadCommitted {
                    return Err(changed_concurrently("update"));
                }
                return Ok(Some(Met { key: holder, row: target.decode(&bytes)? }));
            }
            let before = txn.savepoint();
            for (tree, key) in &keys {
                target.lock(cx, *tree, key, RowLock::Update).await?;
            }
            if self.holder(cx, target, &keys).await?.is_none() {
                return Ok(None);
            }
            txn.rollback_to(before);
        }
    }

    /// The key of the row that has one of the keys, in the newest version.
    async fn holder(
        &self,
        cx: &Cx,
        target: &Target<'_>,
        keys: &[(TreeId, &[u8])],
    ) -> Result<Option<Vec<u8>>> {
        for (tree, key) in keys {
            if let Newest::Row(value, _) = target.newest(cx, *tree, key, mode(cx)).await? {
                return Ok(Some(if *tree == target.table.tree { key.to_vec() } else { value }));
            }
        }
        Ok(None)
    }
}
