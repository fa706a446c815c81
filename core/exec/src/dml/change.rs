//! The steps of UPDATE and DELETE: locking rows, computing their new values, and replacing them.

use super::insert::put_new_row;
use super::target::{Newest, Target};
use super::{changed_concurrently, columns_of, rows_of};
use crate::Batch;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BinaryArray};
use orrery_base::kv::{Isolation, ReadMode, RowLock};
use orrery_base::{Cx, Error, Result, injected_bug};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_expr::functions::EvalContext;
use orrery_plan::Recheck;
use orrery_types::datum::Datum;
use orrery_types::encode;

/// The rows of a batch that are to be changed, as their newest versions are.
#[derive(Clone)]
pub(super) struct RowsToChange {
    pub(super) keys: Vec<Vec<u8>>,
    pub(super) rows: Vec<Vec<Datum>>,
}

impl RowsToChange {
    pub(super) fn one(key: Vec<u8>, row: Vec<Datum>) -> Self {
        RowsToChange { keys: vec![key], rows: vec![row] }
    }
}

/// Locks the rows of a batch and looks at them again (DML2): those that still qualify, in their newest version. `None`: the
/// statement must start again on a fresh snapshot.
pub(super) async fn lock_rows(
    cx: &Cx,
    target: &Target<'_>,
    recheck: Option<&Recheck>,
    batch: &Batch,
    lock: RowLock,
    context: &EvalContext<'_>,
) -> Result<Option<RowsToChange>> {
    let column_count = target.types.len();
    let keys: &BinaryArray = batch.columns[column_count].as_binary();
    let rows = rows_of(&batch.columns[..column_count], &target.types, batch.row_count)?;
    lock_keys(cx, target, recheck, keys, rows.into_iter().map(Some), lock, context).await
}

/// [`lock_rows`], of these keys. A row that is `None` is read where it is.
pub(super) async fn lock_keys(
    cx: &Cx,
    target: &Target<'_>,
    recheck: Option<&Recheck>,
    keys: &BinaryArray,
    rows: impl Iterator<Item = Option<Vec<Datum>>>,
    lock: RowLock,
    context: &EvalContext<'_>,
) -> Result<Option<RowsToChange>> {
    let mut found =
        RowsToChange { keys: Vec::with_capacity(keys.len()), rows: Vec::with_capacity(keys.len()) };
    let tree = target.table.tree;
    let key_of = |row, key: &mut Vec<u8>| {
        key.extend_from_slice(keys.value(row));
        Ok(())
    };
    target.lock_ahead(cx, keys.len(), lock, key_of).await?;
    for (at, row) in rows.enumerate() {
        cx.charge(256).await?;
        let key = keys.value(at);
        target.lock(cx, tree, key, lock).await?;
        if target.is_touched(key) {
            continue;
        }
        if injected_bug!(cx.hooks(), SkipRecheckAfterLock)
            && let Some(row) = row
        {
            found.keys.push(key.to_vec());
            found.rows.push(row);
            continue;
        }
        let newest = match target.newest(cx, tree, key, ReadMode::Current).await? {
            Newest::Row(bytes, false) => {
                found.keys.push(key.to_vec());
                found.rows.push(row.map_or_else(|| target.decode(&bytes), Ok)?);
                continue;
            }
            Newest::Row(bytes, true) => Some(bytes),
            Newest::Gone if target.was_deleted_by_call(tree, key) => {
                return Err(super::target::changed_by_call());
            }
            Newest::Gone => None,
        };
        if target.context.txn.isolation() != Isolation::ReadCommitted {
            return Err(changed_concurrently(if newest.is_some() { "update" } else { "delete" }));
        }
        // A row that is gone may have moved to another key, where only a fresh snapshot finds it.
        let (Some(Recheck(predicate)), Some(bytes)) = (recheck, newest) else { return Ok(None) };
        let row = target.decode(&bytes)?;
        let still_qualifies = match predicate {
            None => true,
            Some(predicate) if predicate.has_correlated() => return Ok(None),
            Some(predicate) => {
                let columns = columns_of(std::slice::from_ref(&row), &target.types)?;
                eval::filter_mask(predicate, &columns, 1, context)?.value(0)
            }
        };
        if still_qualifies {
            found.keys.push(key.to_vec());
            found.rows.push(row);
        }
    }
    Ok(Some(found))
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
    target.put_row(key, new_row, scratch)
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
    let entries = target.stored_entries(row, key)?;
    target.delete_entries(cx, &entries, key).await?;
    target.delete_key(key)?;
    target.vacate(target.table.tree, key);
    entries.iter().filter(|it| it.is_unique).for_each(|entry| target.vacate(entry.tree, &entry.key));
    put_new_row(cx, target, new_key, new_row, false, None, scratch).await.map(drop)
}
