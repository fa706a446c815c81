//! Changing one row by its key: whatever could stand in the way is looked at first, then the row and its index entries are
//! written.

use super::{Action, Operand, PointContext, PointOutcome, PointPlan, PointScratch, constant};
use crate::entries::{delete_entry, put_entry};
use orrery_base::kv::{Isolation, Lookup, ReadMode, RowLock, Transaction, Wait};
use orrery_base::{Cx, Result, TreeId, injected_bug};
use orrery_expr::eval::single::OneRow;
use orrery_types::catalog::Entries;
use orrery_types::codec::{PhysicalType, RowView, RowWriter};
use orrery_types::datum::Datum;
use orrery_types::encode;

/// An index entry.
#[derive(Debug, Default)]
pub(super) struct Entry {
    key: Vec<u8>,
    is_unique: bool,
}

/// Locks a key and sees that no row has it, neither now nor in the transaction's sight; otherwise says what to do.
fn obstacle(at: &PointContext<'_>, tree: TreeId, key: &[u8]) -> Result<Option<PointOutcome>> {
    if !at.txn.try_lock(tree, key, RowLock::Update)? {
        return Ok(Some(PointOutcome::Fallback));
    }
    let is_injected = injected_bug!(at.hooks, SnapshotReadUniqueCheck);
    let newest = if is_injected { ReadMode::Snapshot } else { ReadMode::Current };
    // A row that the snapshot still has and that was deleted since: the general path says 40001.
    let seen = (at.txn.isolation() != Isolation::ReadCommitted).then_some(ReadMode::Snapshot);
    for mode in [Some(newest), seen].into_iter().flatten() {
        match at.txn.get(tree, key, mode, &mut |_| {})? {
            Lookup::Missing(page) => return Ok(Some(PointOutcome::Missing(page))),
            Lookup::Found { .. } => return Ok(Some(PointOutcome::Fallback)),
            Lookup::Absent { .. } => {}
        }
    }
    Ok(None)
}

/// Several writes of which none stays when one is refused.
fn all_or_none(txn: &dyn Transaction, write: impl FnOnce() -> Result<()>) -> Result<PointOutcome> {
    let start = txn.savepoint();
    write().inspect_err(|_| txn.undo_writes_to(start))?;
    Ok(PointOutcome::Done(1))
}

impl PointPlan {
    /// Takes the lock that a run with this `scratch` found [`PointOutcome::Locked`]. Errors: 40P01, 55P03, 57014.
    pub async fn wait_for_row(&self, cx: &Cx, txn: &dyn Transaction, scratch: &PointScratch) -> Result<()> {
        txn.lock(cx, self.table.tree, &scratch.key, self.lock(), Wait::Block).await.map(drop)
    }

    pub(super) fn insert(
        &self,
        at: &PointContext<'_>,
        values: &[Operand],
        scratch: &mut PointScratch,
    ) -> Result<PointOutcome> {
        let PointScratch { key, new, entries: [entries, _], .. } = scratch;
        // The general path gives the transaction a chance to spill its writes.
        if at.txn.needs_spill_or_escalation() || !self.new_row(at, values, new)? || !self.is_accepted(at, new)
        {
            return Ok(PointOutcome::Fallback);
        }
        let has_key = !self.table.primary_key.is_empty();
        if has_key && let Some(obstacle) = obstacle(at, self.table.tree, key)? {
            return Ok(obstacle);
        }
        if !self.entries(new, key, entries)? {
            return Ok(PointOutcome::Fallback);
        }
        for (tree, entry) in self.trees().zip(&*entries).filter(|it| it.1.is_unique) {
            if let Some(obstacle) = obstacle(at, tree, &entry.key)? {
                return Ok(obstacle);
            }
        }
        // Last, so that a run that is given up leaves no gap among the ids. Entries that may repeat end in the id.
        if !has_key {
            let Some(id) = (at.next_row_id)(&self.table) else { return Ok(PointOutcome::Fallback) };
            encode::row_id_key(id, key);
            self.entries(new, key, entries)?;
        }
        if self.indexes.is_empty() {
            at.txn.put(self.table.tree, key, new)?;
            return Ok(PointOutcome::Done(1));
        }
        all_or_none(at.txn, || {
            at.txn.put(self.table.tree, key, new)?;
            self.trees().zip(&*entries).try_for_each(|(tree, entry)| put_entry(at.txn, tree, &entry.key, key))
        })
    }

    /// UPDATE (with new values) or DELETE of a row.
    pub(super) fn change(
        &self,
        at: &PointContext<'_>,
        values: Option<&[Option<Operand>]>,
        scratch: &mut PointScratch,
    ) -> Result<PointOutcome> {
        if at.txn.needs_spill_or_escalation() {
            return Ok(PointOutcome::Fallback);
        }
        let PointScratch { key, old, new, entries: [old_entries, new_entries] } = scratch;
        let (txn, tree) = (at.txn, self.table.tree);
        // What the snapshot does not have is not changed, and not locked.
        old.clear();
        match txn.get(tree, key, ReadMode::Snapshot, &mut |bytes| old.extend_from_slice(bytes))? {
            Lookup::Missing(page) => return Ok(PointOutcome::Missing(page)),
            Lookup::Absent { .. } => return Ok(PointOutcome::Done(0)),
            Lookup::Found { .. } => {}
        }
        if let Some(outcome) = self.left_out(at, old) {
            return Ok(outcome);
        }
        if !txn.try_lock(tree, key, self.lock())? {
            return Ok(PointOutcome::Locked);
        }
        if !injected_bug!(at.hooks, SkipRecheckAfterLock) {
            old.clear();
            match txn.get(tree, key, ReadMode::Current, &mut |bytes| old.extend_from_slice(bytes))? {
                Lookup::Missing(page) => return Ok(PointOutcome::Missing(page)),
                Lookup::Found { newer: false } => {}
                // Under READ COMMITTED the newest version counts, if the rest of the condition still holds for it.
                Lookup::Found { newer: true } if txn.isolation() == Isolation::ReadCommitted => {
                    if let Some(outcome) = self.left_out(at, old) {
                        return Ok(outcome);
                    }
                }
                _ => return Ok(PointOutcome::Fallback),
            }
        }
        if !self.entries(old, key, old_entries)? {
            return Ok(PointOutcome::Fallback);
        }
        let Some(values) = values else { return self.delete(at, key, old_entries) };
        let is_ready = self.changed_row(at, values, old, new)? && self.is_accepted(at, new);
        if !is_ready || !self.entries(new, key, new_entries)? {
            return Ok(PointOutcome::Fallback);
        }
        if self.indexes.is_empty() {
            txn.put(tree, key, new)?;
            return Ok(PointOutcome::Done(1));
        }
        let entries = || self.trees().zip(old_entries.iter().zip(&*new_entries));
        let changed = || entries().filter(|(_, (old, new))| old.key != new.key);
        for (tree, (old, new)) in changed() {
            if old.is_unique && !txn.try_lock(tree, &old.key, RowLock::Update)? {
                return Ok(PointOutcome::Fallback);
            }
            if new.is_unique
                && let Some(obstacle) = obstacle(at, tree, &new.key)?
            {
                return Ok(obstacle);
            }
        }
        all_or_none(txn, || {
            txn.put(tree, key, new)?;
            changed().try_for_each(|(tree, (old, new))| {
                if !injected_bug!(at.hooks, IgnoreIndexOnDelete) {
                    delete_entry(txn, tree, &old.key)?;
                }
                put_entry(txn, tree, &new.key, key)
            })
        })
    }

    fn delete(&self, at: &PointContext<'_>, key: &[u8], entries: &[Entry]) -> Result<PointOutcome> {
        for (tree, entry) in self.trees().zip(entries).filter(|it| it.1.is_unique) {
            if !at.txn.try_lock(tree, &entry.key, RowLock::Update)? {
                return Ok(PointOutcome::Fallback);
            }
        }
        if entries.is_empty() {
            at.txn.delete(self.table.tree, key)?;
            return Ok(PointOutcome::Done(1));
        }
        all_or_none(at.txn, || {
            at.txn.delete(self.table.tree, key)?;
            let mut kept =
                self.trees().zip(entries).filter(|_| !injected_bug!(at.hooks, IgnoreIndexOnDelete));
            kept.try_for_each(|(tree, entry)| delete_entry(at.txn, tree, &entry.key))
        })
    }

    /// What comes of a row that the condition does not let through, or that only the general path can judge.
    fn left_out(&self, at: &PointContext<'_>, row: &[u8]) -> Option<PointOutcome> {
        if self.filter.is_empty() {
            return None;
        }
        let view = RowView::new(&self.layout, row).ok();
        match view.and_then(|view| self.passes(at, view)) {
            None => Some(PointOutcome::Fallback),
            Some(false) => Some(PointOutcome::Done(0)),
            Some(true) => None,
        }
    }

    /// An update that leaves all keys alone lets foreign-key checks go on.
    fn lock(&self) -> RowLock {
        let changes_key = self.indexes.iter().any(|&index| self.table.indexes[index].unique);
        let is_update = matches!(self.action, Action::Update(_));
        if is_update && !changes_key { RowLock::NoKeyUpdate } else { RowLock::Update }
    }

    /// The trees of the indexes whose entries change.
    fn trees(&self) -> impl Iterator<Item = TreeId> {
        self.indexes.iter().map(|&index| self.table.indexes[index].tree)
    }

    /// The entries of a row in these indexes. `false`: the row is from before a column was added, or an index needs REINDEX.
    fn entries(&self, row: &[u8], key: &[u8], into: &mut Vec<Entry>) -> Result<bool> {
        into.resize_with(self.indexes.len(), Entry::default);
        if self.indexes.is_empty() {
            return Ok(true);
        }
        let Ok(view) = RowView::new(&self.layout, row) else { return Ok(false) };
        for (entry, &index) in into.iter_mut().zip(&self.indexes) {
            let index = &self.table.indexes[index];
            if index.entries != Entries::Sound {
                return Ok(false);
            }
            entry.is_unique = encode::entry_key(index, key, &mut entry.key, |column, key| {
                let ty = self.types[column.ordinal];
                let value = encode::decode_column(&view, column.ordinal, ty)?;
                encode::push_key(key, &value, ty, column.descending)?;
                Ok(value.is_null())
            })?;
        }
        Ok(true)
    }

    /// Whether no CHECK constraint is surely or maybe violated.
    fn is_accepted(&self, at: &PointContext<'_>, row: &[u8]) -> bool {
        if self.checks.is_empty() {
            return true;
        }
        let Ok(view) = RowView::new(&self.layout, row) else { return false };
        let row = self.one_row(at, Some(view));
        let passes = |value: Option<Datum>| matches!(value, Some(Datum::Bool(true) | Datum::Null));
        self.checks.iter().all(|check| passes(check.value(&row)))
    }

    /// Writes the row of an INSERT; `false` as [`PointPlan::put_value`].
    fn new_row(&self, at: &PointContext<'_>, values: &[Operand], new: &mut Vec<u8>) -> Result<bool> {
        let row = self.one_row(at, None);
        let mut writer = RowWriter::new(&self.layout, new);
        for (column, operand) in values.iter().enumerate() {
            if !self.put_value(&mut writer, column, operand, &row)? {
                return Ok(false);
            }
        }
        writer.finish();
        Ok(true)
    }

    /// Writes the row of an UPDATE; `false` as [`PointPlan::put_value`], and for a row from before a column was added.
    fn changed_row(
        &self,
        at: &PointContext<'_>,
        values: &[Option<Operand>],
        old: &[u8],
        new: &mut Vec<u8>,
    ) -> Result<bool> {
        let Ok(view) = RowView::new(&self.layout, old) else { return Ok(false) };
        let row = self.one_row(at, Some(view));
        let mut writer = RowWriter::new(&self.layout, new);
        for (column, operand) in values.iter().enumerate() {
            let from = match operand {
                None => column,
                Some(Operand::Column(from)) => *from,
                Some(operand) => {
                    if !self.put_value(&mut writer, column, operand, &row)? {
                        return Ok(false);
                    }
                    continue;
                }
            };
            if view.is_null(from) {
                if self.table.columns[column].not_null {
                    return Ok(false);
                }
                continue;
            }
            match self.layout.place(from) {
                place if place.ty == PhysicalType::Bytes => writer.bytes(column, view.bytes(from)?),
                place => {
                    let width = place.ty.width().unwrap_or(0);
                    writer.fixed(column, &old[place.at..place.at + width]);
                }
            }
        }
        writer.finish();
        Ok(true)
    }

    /// Writes a column of a new row; `false` when its value cannot be had here, or is NULL where none may be.
    fn put_value(
        &self,
        writer: &mut RowWriter<'_>,
        column: usize,
        operand: &Operand,
        row: &OneRow<'_>,
    ) -> Result<bool> {
        let computed;
        let value = match operand {
            Operand::Computed(expr) => match expr.value(row) {
                Some(value) => {
                    computed = value;
                    &computed
                }
                None => return Ok(false),
            },
            operand => constant(operand, row.params)?,
        };
        if value.is_null() && self.table.columns[column].not_null {
            return Ok(false);
        }
        encode::write_column(writer, column, value, self.types[column])?;
        Ok(true)
    }
}
