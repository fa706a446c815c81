//! SELECT … FOR UPDATE and the like: locks each row as it is asked for and gives it as it is then.
//!
//! A batch is one row, so that a LIMIT above leaves all others unlocked. A row that another transaction changed after the
//! snapshot is read again and judged again (READ COMMITTED), or is 40001 (above). One that was deleted is left out.
//!
//! FOR KEY SHARE asks for no more than the row's keys: a change that left them alone is none to it, at any level, and the row is given as the
//! snapshot has it.
//!
//! FOR UPDATE locks the row's unique keys, too: a reference to one of them waits, as if the row were about to go.

use super::Batch;
use super::dml::{Latest, Newest, Target, changed_concurrently};
use super::query::{BoxOperator, Operator, Place};
use crate::recheck::{Rechecker, RowVersions};
use crate::scans_ahead::is_sharded;
use arrow_array::cast::AsArray;
use orrery_base::kv::{Isolation, ReadMode, RowLock, Wait};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_plan::logical::RowMark;
use orrery_types::catalog::{Index, Table};
use orrery_types::encode;

/// See the module.
pub struct LockRows {
    input: BoxOperator,
    marks: Vec<RowMark>,
    /// How many columns it gives.
    width: usize,
    rechecker: Option<Rechecker>,
    place: Place,
    /// The batch being locked, and its next row.
    batch: Option<(Batch, usize)>,
    /// No LIMIT and no cursor stops early, so the shards may be asked for the locks of a whole batch.
    is_read_whole: bool,
}

impl LockRows {
    /// Over `input`.
    pub(crate) fn new(
        input: BoxOperator,
        marks: Vec<RowMark>,
        width: usize,
        rechecker: Option<Rechecker>,
        place: Place,
    ) -> Self {
        LockRows { input, marks, width, rechecker, place, batch: None, is_read_whole: false }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        loop {
            let (batch, row) = match self.batch.take() {
                Some((batch, row)) if row < batch.row_count => (batch, row),
                _ => match self.input.next(cx).await? {
                    Some(batch) if self.is_read_whole => {
                        self.lock_ahead(cx, &batch).await?;
                        (batch, 0)
                    }
                    Some(batch) => (batch, 0),
                    None => return Ok(None),
                },
            };
            if batch.row_count == 0 {
                continue;
            }
            let columns = batch.columns.iter().map(|column| column.slice(row, 1)).collect();
            self.batch = Some((batch, row + 1));
            cx.charge(256).await?;
            self.place.shared.context.spill_writes(cx).await?;
            if let Some(mut locked) = self.row(cx, Batch { columns, row_count: 1 }).await? {
                locked.columns.truncate(self.width);
                return Ok(Some(locked));
            }
        }
    }

    async fn lock_ahead(&mut self, cx: &Cx, batch: &Batch) -> Result<()> {
        // Locks that are given back would make others with SKIP LOCKED miss rows.
        let ([RowMark { table, members: None, lock, wait: Wait::Block, .. }], Some(keys)) =
            (&self.marks[..], batch.columns.last())
        else {
            return Ok(());
        };
        let context = &self.place.shared.context;
        if is_sharded(&*context.txn, table.tree) {
            let keys = keys.as_binary::<i32>().iter().flatten().map(<[u8]>::to_vec).collect();
            Box::pin(Target::new(context, table).lock_rows_ahead(cx, keys, *lock)).await?;
        }
        Ok(())
    }

    /// One row, with the rows of all its tables locked; `None`: it is left out.
    async fn row(&mut self, cx: &Cx, mut row: Batch) -> Result<Option<Batch>> {
        let context = &self.place.shared.context;
        let is_read_committed = context.txn.isolation() == Isolation::ReadCommitted;
        let mut locked = Vec::with_capacity(self.marks.len());
        let mut has_changed = false;
        for mark in &self.marks {
            let mut last_column = || row.columns.pop().expect("the input has the columns of each mark");
            let table = match &mark.members {
                Some((_, members)) => {
                    members.get(&last_column().as_primitive::<arrow_array::types::Int64Type>().value(0))
                }
                None => Some(&mark.table),
            };
            let target = Target::new(
                context,
                table.ok_or_else(|| orrery_base::Error::internal("a row of no partition"))?,
            );
            let seen_key = last_column().as_binary::<i32>().value(0).to_vec();
            let (key, bytes) = match target.lock_latest(cx, &seen_key, mark.lock, mark.wait).await? {
                Latest::Unchanged(bytes) => (seen_key.clone(), bytes),
                Latest::Changed { key, bytes } => {
                    has_changed |= key != seen_key || !keeps_keys(cx, mark, &target, &bytes, &key).await?;
                    (key, bytes)
                }
                // A cursor comes to a row that a later statement of its own transaction has deleted.
                Latest::Missing if context.environment.has_deleted(target.table.tree, &seen_key) => {
                    return Ok(None);
                }
                // A row that left its partition is found again when the statement restarts.
                Latest::Missing if !is_read_committed || mark.members.is_some() => {
                    return Err(changed_concurrently("delete"));
                }
                Latest::Skipped | Latest::Deleted | Latest::Missing => return Ok(None),
            };
            if !lock_keys(cx, mark, &target, &bytes, &key).await? {
                return Ok(None);
            }
            if has_changed && (!is_read_committed || self.rechecker.is_none()) {
                return Err(changed_concurrently("update"));
            }
            locked.push((target, seen_key, key, bytes));
        }
        let Some(rechecker) = self.rechecker.as_mut().filter(|_| has_changed) else { return Ok(Some(row)) };
        let mut versions = Vec::with_capacity(locked.len());
        for (target, seen_key, key, bytes) in locked {
            versions.push(Some(RowVersions::read(cx, &target, &seen_key, key, &bytes).await?));
        }
        rechecker.run(cx, &row, &versions).await
    }
}

/// FOR KEY SHARE: whether the row of the snapshot has the keys that the newest one has.
async fn keeps_keys(cx: &Cx, mark: &RowMark, target: &Target<'_>, newest: &[u8], key: &[u8]) -> Result<bool> {
    let table = target.table;
    if mark.lock != RowLock::KeyShare {
        return Ok(false);
    }
    let Newest::Row(seen, _) = target.newest(cx, table.tree, key, ReadMode::Snapshot).await? else {
        return Ok(false);
    };
    if !table.indexes.iter().any(|index| is_key(table, index)) {
        return Ok(true);
    }
    let keys = |bytes: &[u8]| -> Result<_> {
        let mut entries = encode::unique_entries(table, &target.decode(bytes)?, key)?;
        entries.retain(|(tree, ..)| table.indexes.iter().any(|it| it.tree == *tree && is_key(table, it)));
        Ok(entries)
    };
    Ok(keys(&seen)? == keys(newest)?)
}

/// Whether other tables may refer to rows by its entries.
pub(crate) fn is_key(table: &Table, index: &Index) -> bool {
    index.is_always_unique() && crate::dml::is_key(table, index)
}

/// FOR UPDATE: locks what other tables may refer to the row by; `false`: it is left out.
async fn lock_keys(cx: &Cx, mark: &RowMark, target: &Target<'_>, bytes: &[u8], key: &[u8]) -> Result<bool> {
    let RowMark { lock, wait, .. } = mark;
    let table = target.table;
    if *lock != RowLock::Update || !table.indexes.iter().any(|index| is_key(table, index)) {
        return Ok(true);
    }
    let txn = &target.context.txn;
    for (tree, entry, _) in encode::unique_entries(table, &target.decode(bytes)?, key)? {
        let is_key = table.indexes.iter().any(|index| index.tree == tree && is_key(table, index));
        if is_key && !txn.try_lock(tree, &entry, *lock)? && !txn.lock(cx, tree, &entry, *lock, *wait).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

impl Operator for LockRows {
    fn expect_all_rows(&mut self) {
        self.is_read_whole = true;
    }

    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
