//! The steps of UPDATE and DELETE: locking rows, computing their new values, and replacing them.

use super::insert::put_new_row;
use super::latest::Latest;
use super::target::Target;
use super::{changed_concurrently, columns_of};
use crate::Batch;
use crate::recheck::{Rechecker, RowVersions};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BinaryArray};
use orrery_base::kv::{Isolation, RowLock, Wait};
use orrery_base::{Cx, Error, Result, injected_bug};
use orrery_expr::Expr;
use orrery_types::datum::Datum;
use orrery_types::encode;

/// The rows of a batch that are to be changed, as their newest versions are.
#[derive(Clone, Default)]
pub(super) struct RowsToChange {
    pub(super) keys: Vec<Vec<u8>>,
    pub(super) rows: Vec<Vec<Datum>>,
}

impl RowsToChange {
    pub(super) fn one(key: Vec<u8>, row: Vec<Datum>) -> Self {
        RowsToChange { keys: vec![key], rows: vec![row] }
    }
}

/// Rows of the source that are locked and still qualify.
pub(super) struct LockedRows {
    pub(super) found: RowsToChange,
    /// What the source gives for them. Under MERGE, a row that has changed may be for another action now, or match no row.
    pub(super) source: Batch,
    pub(super) is_rechecked: bool,
}

/// Locks the rows of a batch and looks at them again (DML2). Each row that has changed is a run of its own. `None`: the statement must
/// start again on a fresh snapshot.
pub(super) async fn lock_rows(
    cx: &Cx,
    target: &Target<'_>,
    mut rechecker: Option<&mut Rechecker>,
    batch: &Batch,
    key_column: usize,
    decoded: Vec<Vec<Datum>>,
    lock: RowLock,
) -> Result<Option<Vec<LockedRows>>> {
    let keys: &BinaryArray = batch.columns[key_column].as_binary();
    let key_of = |row, key: &mut Vec<u8>| {
        key.extend_from_slice(keys.value(row));
        Ok(())
    };
    target.lock_ahead(cx, keys.len(), lock, key_of).await?;
    let run_before = |end: usize, found: RowsToChange| {
        let count = found.keys.len();
        (count > 0).then(|| LockedRows {
            source: batch.slice(end - count, count),
            found,
            is_rechecked: false,
        })
    };
    let mut decoded = decoded.into_iter();
    let mut runs = Vec::new();
    let mut unchanged = RowsToChange::default();
    for at in 0..keys.len() {
        cx.charge(256).await?;
        let seen_key = keys.value(at);
        let seen = decoded.next();
        let latest = match target.lock_latest(cx, seen_key, lock, Wait::Block).await? {
            Latest::Changed { bytes, .. } if injected_bug!(cx.hooks(), SkipRecheckAfterLock) => {
                Latest::Unchanged(bytes)
            }
            latest => latest,
        };
        if let Latest::Unchanged(bytes) = &latest {
            unchanged.keys.push(seen_key.to_vec());
            unchanged.rows.push(seen.map_or_else(|| target.decode(bytes), Ok)?);
            continue;
        }
        runs.extend(run_before(at, std::mem::take(&mut unchanged)));
        let is_read_committed = target.context.txn.isolation() == Isolation::ReadCommitted;
        let versions = match latest {
            Latest::Skipped | Latest::Unchanged(_) => {
                target.check_touched(cx, seen_key).await?;
                continue;
            }
            Latest::Deleted | Latest::Missing if target.was_deleted_by_call(target.table.tree, seen_key) => {
                return Err(super::target::changed_by_call());
            }
            Latest::Missing if is_read_committed => return Ok(None),
            Latest::Missing => return Err(changed_concurrently("delete")),
            Latest::Changed { .. } if !is_read_committed => return Err(changed_concurrently("update")),
            Latest::Changed { key, bytes } => {
                Some(Box::pin(RowVersions::read(cx, target, seen_key, key, &bytes)).await?)
            }
            Latest::Deleted => None,
        };
        let Some(rechecker) = rechecker.as_deref_mut() else { return Ok(None) };
        if let Some(source) = rechecker.run(cx, &batch.slice(at, 1), std::slice::from_ref(&versions)).await? {
            let found = versions.map(|row| RowsToChange::one(row.key, row.newest)).unwrap_or_default();
            runs.push(LockedRows { found, source, is_rechecked: true });
        }
    }
    runs.extend(run_before(keys.len(), unchanged));
    Ok(Some(runs))
}

/// The rows with their assignments made.
pub(super) async fn assign(
    cx: &Cx,
    target: &Target<'_>,
    assignments: &[(usize, Expr)],
    rows: &[Vec<Datum>],
    beside: &[ArrayRef],
    runtime: &crate::Shared,
) -> Result<Vec<Vec<Datum>>> {
    let mut new_rows = rows.to_vec();
    if rows.is_empty() {
        return Ok(new_rows);
    }
    let mut columns = columns_of(rows, &target.types)?;
    columns.extend(beside.iter().cloned());
    let exprs: Vec<Expr> = assignments.iter().map(|it| it.1.clone()).collect();
    let computed =
        crate::project::computed(cx, runtime, &exprs, &Batch { columns, row_count: rows.len() }).await?;
    for ((ordinal, _), values) in assignments.iter().zip(computed) {
        for (at, row) in new_rows.iter_mut().enumerate() {
            row[*ordinal] = orrery_types::columns::datum_at(&*values, target.types[*ordinal], at)?;
        }
    }
    Ok(new_rows)
}

/// Puts a row in place of a locked one, and returns its key. Errors: 23505.
pub(super) async fn put_changed_row(
    cx: &Cx,
    target: &Target<'_>,
    (key, row): (&[u8], &[Datum]),
    new_row: &[Datum],
    scratch: &mut Vec<u8>,
) -> Result<Vec<u8>> {
    target.lock_if_key_changes(cx, key, row, new_row).await?;
    let mut new_key = Vec::with_capacity(key.len());
    if target.table.primary_key.is_empty() {
        new_key.extend_from_slice(key);
    } else {
        encode::primary_key(target.table, new_row, &mut new_key)?;
    }
    if new_key == key {
        replace_row(cx, target, key, row, new_row, scratch).await?;
    } else {
        move_row(cx, target, (key, row), (&new_key, new_row), scratch).await?;
    }
    Ok(new_key)
}

/// The key stays: only the index entries that differ are touched.
async fn replace_row(
    cx: &Cx,
    target: &Target<'_>,
    key: &[u8],
    row: &[Datum],
    new_row: &[Datum],
    scratch: &mut Vec<u8>,
) -> Result<()> {
    let (old, new) = (target.stored_entries(row, key)?, target.entries(new_row, key)?);
    for (old, new) in old.iter().zip(&new) {
        if old.key == new.key {
            continue;
        }
        if let Some(conflict) = target.entry_conflict(cx, new, new_row, Some(key)).await? {
            return Err(conflict.error);
        }
        target.replace_entry(cx, old, &new.key, key).await?;
        if old.is_unique {
            target.vacate(old.tree, &old.key);
        }
    }
    target.update_row(cx, key, new_row, scratch).await
}

/// The key changes: the row goes and comes anew.
async fn move_row(
    cx: &Cx,
    target: &Target<'_>,
    (key, row): (&[u8], &[Datum]),
    (new_key, new_row): (&[u8], &[Datum]),
    scratch: &mut Vec<u8>,
) -> Result<()> {
    if new_key.is_empty() {
        return Err(Error::internal("a row with an empty key"));
    }
    // Long values are carried only by statements that leave the key alone, so this row's values do not match its key.
    if !target.carried.ordinals.is_empty() {
        return Err(Error::corrupt(format!(
            "a row of \"{}\" is stored under another key than its own",
            target.table.name
        )));
    }
    let entries = target.stored_entries(row, key)?;
    target.delete_entries(cx, &entries, key).await?;
    target.delete_key(cx, key).await?;
    target.vacate(target.table.tree, key);
    entries.iter().filter(|it| it.is_unique).for_each(|entry| target.vacate(entry.tree, &entry.key));
    put_new_row(cx, target, new_key, new_row, false, None, scratch).await?;
    target.context.txn.record_move(target.table.tree, key, Some(new_key));
    target.has_moved_rows.store(true, std::sync::atomic::Ordering::Relaxed);
    Ok(())
}
