//! INSERT, UPDATE and DELETE: rows are read in the statement's snapshot, locked, looked at again in their
//! newest version, checked, and written into the transaction's private write set.
//!
//! Invariants:
//! - DML1: a statement never sees its own writes (they carry its statement number), so writing while reading is gathering
//!   (L5): nothing shared changes before commit.
//! - DML2: after *every* lock grant, waited for or not, the newest version is compared with the snapshot.
//! - DML3: a key of a unique index is locked before it is added and before it is removed, so a uniqueness check made under the
//!   lock holds until the end of the transaction.
//! - DML4: constraints are checked on the newest versions (`Current` reads), never on the snapshot.

mod actions;
mod ahead;
mod change;
mod check;
mod chunks;
mod conflict;
mod deferred;
mod foreign;
mod inexact_keys;
mod insert;
mod latest;
mod merge;
mod moved_checks;
mod partitioned;
mod parts;
mod past_cascade;
mod range_delete;
mod referrers;
mod row_locks;
mod tables;
mod target;
mod triggers;
mod unique;
mod verify;
mod writer;

pub(super) use check::shown_key;
pub use foreign::referrer_tree;
pub(super) use foreign::{Event, KeyPath, key_tree, prefix_tree};
pub(super) use latest::Latest;
pub(super) use row_locks::{is_key, upsert_lock};
pub(super) use target::{Newest, Target};

pub use check::violated_domain;
pub use deferred::{ConstraintModes, Deferred};
pub use foreign::{check_foreign_key, has_referring_row};
pub use moved_checks::MovedCheck;
pub use parts::Parts;
pub use past_cascade::{last_orphan_ends, past_referrers};
pub use triggers::fire_truncate_triggers;
pub use unique::repeated;
pub use verify::{ConstraintCheck, Violation};

use self::triggers::Occasion;
use super::{Batch, DmlOutcome, ExecContext};
use crate::Query;
use crate::recheck::Rechecker;
use arrow_array::ArrayRef;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState};
use orrery_plan::Statement;
use orrery_plan::{Delete, Insert, Returning, Update};
use orrery_types::SqlType;
use orrery_types::catalog::triggers::Timing;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use tables::{Changed, TableChange, Tables};
use writer::RowWriter;

/// Runs INSERT, UPDATE, DELETE or MERGE. Errors: 23502, 23505, 23514, what the source raises; 21000 for a row that would be changed twice;
/// 40001 above READ COMMITTED for a row that changed since the snapshot.
pub fn change<'a>(
    cx: &'a Cx,
    context: &'a ExecContext,
    statement: &'a Statement,
) -> BoxFuture<'a, Result<DmlOutcome>> {
    Box::pin(run(cx, context, statement))
}

async fn run(cx: &Cx, context: &ExecContext, statement: &Statement) -> Result<DmlOutcome> {
    let (named, source) =
        TableChange::of(statement).ok_or_else(|| Error::internal("a statement that changes no table"))?;
    let by_row = named.has_ordered_effects(statement.relations());
    let mut source = Query::open(source.clone(), context.clone()).with_effects_above(by_row);
    let runtime = source.start(cx).await?;
    let mut changed = Changed::default();
    if let Statement::Delete(delete) = statement {
        changed.row_count = Box::pin(range_delete::run(cx, &runtime, delete, &mut source)).await?;
    }
    source.pace_for(named.computed());
    let mut source = crate::filter::OneByOne::new(Box::new(source), by_row);
    let mut writer = RowWriter::new(&runtime, statement.relations());
    let mut tables = Tables::new(context, named, statement.members().map(|it| &**it));
    let mut touched = merge::Touched::new();
    let mut rechecker = match statement {
        Statement::Update(Update { row_recheck, recheck, .. })
        | Statement::Delete(Delete { row_recheck, recheck, .. }) => {
            Rechecker::new(row_recheck.as_ref(), recheck.is_some(), &runtime)
        }
        Statement::Merge(merge) => Rechecker::new(merge.row_recheck.as_ref(), false, &runtime),
        Statement::Insert(_) | Statement::Query(_) | Statement::With(_) => None,
    };
    let operations = if writer.has_triggers() { named.operations(statement) } else { Vec::new() };
    for (operation, assigned) in &operations {
        writer.begin_operation(cx, named.table.id.0, Occasion::of_statement(*operation, assigned)).await?;
    }
    let instead = operations
        .first()
        .and_then(|it| Some((writer.row_triggers(named.table, Timing::InsteadOf, it.0)?, it.0)));
    while let Some(batch) = source.next(cx).await? {
        match statement {
            Statement::Merge(_) if let Some((triggers, _)) = instead => {
                changed.add(Box::pin(merge::apply_to_view(cx, &tables, &mut writer, triggers, &batch)).await?)
            }
            _ if let Some((triggers, operation)) = instead => changed.add(
                Box::pin(triggers::run_instead(cx, &mut writer, triggers, (named, operation), &batch))
                    .await?,
            ),
            Statement::Insert(_) => {
                changed.add(tables.insert(cx, &mut writer, &batch, &[]).await?);
                // The queue of a large load stays short.
                if statement.members().is_none()
                    && !context.has_nested_writes()
                    && !writer.has_triggers()
                    && writer.referential.as_ref().is_some_and(|it| it.is_apart(named.table))
                {
                    writer.settle(cx).await?;
                }
            }
            Statement::Merge(_) => {
                match merge::apply(
                    cx,
                    &mut tables,
                    &mut writer,
                    rechecker.as_mut(),
                    named.actions,
                    &batch,
                    &mut touched,
                )
                .await?
                {
                    Some(more) => changed.add(more),
                    None => return Ok(DmlOutcome::Restart),
                }
            }
            _ => {
                for rows in tables.runs(batch)? {
                    let assignments = matches!(statement, Statement::Update(_))
                        .then(|| tables.change(rows.place).assignments);
                    let Some(runs) = tables.lock(cx, &writer, rechecker.as_mut(), &rows, assignments).await?
                    else {
                        return Ok(DmlOutcome::Restart);
                    };
                    for locked in runs {
                        changed.add(
                            tables.update_or_delete(cx, &mut writer, rows.place, locked, assignments).await?,
                        );
                    }
                }
            }
        }
    }
    for (operation, assigned) in operations.iter().rev() {
        writer.end_operation(cx, Occasion::of_statement(*operation, assigned)).await?;
    }
    writer.settle(cx).await?;
    Ok(DmlOutcome::Done { row_count: changed.row_count, returning: changed.returning })
}

/// Runs INSERT once for each row of parameters, as one statement ([`crate::cast_param_columns`] makes them); `None`
/// when only a loop over the rows can do it. Errors: as [`change()`].
pub fn insert_many<'a>(
    cx: &'a Cx,
    context: &'a ExecContext,
    statement: &'a Insert,
    params: &'a Batch,
) -> BoxFuture<'a, Result<Option<u64>>> {
    Box::pin(insert::run_many(cx, context, statement, params))
}

/// The rows of some columns, as values.
pub fn rows_of(columns: &[ArrayRef], types: &[SqlType], row_count: usize) -> Result<Vec<Vec<Datum>>> {
    let row =
        |row: usize| columns.iter().zip(types).map(|(column, &ty)| datum_at(&**column, ty, row)).collect();
    (0..row_count).map(row).collect()
}

/// The columns of some rows.
pub(crate) fn columns_of(rows: &[Vec<Datum>], types: &[SqlType]) -> Result<Vec<ArrayRef>> {
    let column = |(at, &ty): (usize, &SqlType)| array_of(rows.iter().map(|row| &row[at]), ty);
    types.iter().enumerate().map(column).collect()
}

/// RETURNING over rows of the table, and over what stands beside each of them.
async fn returned(
    cx: &Cx,
    returning: Option<&Returning>,
    rows: &[Vec<Datum>],
    types: &[SqlType],
    beside: &[ArrayRef],
    runtime: &crate::Shared,
) -> Result<Option<Batch>> {
    let Some(returning) = returning.filter(|_| !rows.is_empty()) else { return Ok(None) };
    let mut columns = columns_of(rows, types)?;
    columns.extend(beside.iter().cloned());
    let row_count = rows.len();
    let batch = Batch {
        columns: crate::project::computed(cx, runtime, &returning.exprs, &Batch { columns, row_count })
            .await?,
        row_count,
    };
    runtime.context.governor.hold(crate::query::batch_bytes(&batch))?;
    Ok(Some(batch))
}

pub(super) fn changed_concurrently(what: &str) -> Error {
    let message = format!("could not serialize access due to concurrent {what}");
    Error::new(SqlState::SERIALIZATION_FAILURE, message)
}
