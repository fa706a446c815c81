//! MERGE: of each batch of the join, the rows of each clause are deleted, changed or inserted by the code of DELETE, UPDATE and
//! INSERT. Under READ COMMITTED, a row that changed since the snapshot gets the clause that applies to it now.
//!
//! Invariant MRG1: no row is changed twice by one statement (21000).

use super::tables::{Changed, TableChange, Tables};
use super::writer::RowWriter;
use crate::Batch;
use crate::partition::take;
use crate::recheck::Rechecker;
use arrow_array::cast::AsArray;
use arrow_array::types::Int32Type;
use arrow_array::{BinaryArray, UInt32Array};
use orrery_base::kv::RowLock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_plan::MergeAction;
use orrery_plan::triggers::TableTriggers;
use orrery_types::catalog::triggers::Operation;
use std::collections::BTreeSet;

/// The places and keys of the rows that were changed (MRG1).
pub(super) type Touched = BTreeSet<(usize, Vec<u8>)>;

/// Applies the actions to a batch. `None`: the statement must start again.
pub(super) async fn apply(
    cx: &Cx,
    tables: &mut Tables<'_>,
    writer: &mut RowWriter<'_>,
    mut rechecker: Option<&mut Rechecker>,
    actions: &[MergeAction],
    batch: &Batch,
    touched: &mut Touched,
) -> Result<Option<Changed>> {
    let (mut changed, key_column) = (Changed::default(), tables.key_column());
    // Deleted rows free their keys for inserted ones.
    let mut order: Vec<(usize, usize)> =
        actions.iter().enumerate().filter_map(|(at, it)| Some((kind_of(it)?, at))).collect();
    order.sort_unstable();
    for (_, at) in order {
        let chosen = part_of(batch, key_column + 1, at + 1)?;
        if chosen.row_count == 0 {
            continue;
        }
        if let MergeAction::Insert(row) = &actions[at] {
            changed.add(insert(cx, tables, writer, row, &chosen).await?);
            continue;
        }

        for rows in tables.runs(chosen)? {
            // Before it is looked for: what this statement took away would seem to have gone meanwhile.
            let keys: &BinaryArray = rows.batch.columns[key_column].as_binary();
            if keys.iter().flatten().any(|key| {
                tables.target(rows.place).is_touched(key) || !touched.insert((rows.place, key.to_vec()))
            }) {
                return Err(changed_twice());
            }
            let own_actions = tables.change(rows.place).actions;
            let assignments = |at: usize| {
                if let MergeAction::Update(set) = &own_actions[at] { Some(&set[..]) } else { None }
            };
            let Some(runs) =
                tables.lock(cx, writer, rechecker.as_deref_mut(), &rows, assignments(at)).await?
            else {
                return Ok(None);
            };
            for locked in runs {
                let number = locked.source.columns[key_column + 1].as_primitive::<Int32Type>().value(0);
                let Some(at) = (number as usize).checked_sub(1) else { continue };
                if locked.is_rechecked && matches!(actions[at], MergeAction::Delete) {
                    // It may have been locked for an update (DML5).
                    let target = tables.target(rows.place);
                    target.lock(cx, target.table.tree, &locked.found.keys[0], RowLock::Update).await?;
                }
                changed.add(match &actions[at] {
                    MergeAction::Nothing => continue,
                    MergeAction::Insert(row) => insert(cx, tables, writer, row, &locked.source).await?,
                    MergeAction::Update(_) | MergeAction::Delete => {
                        tables.update_or_delete(cx, writer, rows.place, locked, assignments(at)).await?
                    }
                });
            }
        }
    }
    Ok(Some(changed))
}

/// Gives one row of the join to the INSTEAD OF triggers of a view.
pub(super) async fn apply_to_view(
    cx: &Cx,
    tables: &Tables<'_>,
    writer: &mut RowWriter<'_>,
    triggers: &TableTriggers,
    row: &Batch,
) -> Result<Changed> {
    let mut change: TableChange<'_> = tables.change(0);
    // Without the number of its action, the row is laid out as that of an UPDATE.
    let mut source = row.clone();
    let number = source.columns.remove(tables.key_column() + 1).as_primitive::<Int32Type>().value(0);
    let actions = change.actions;
    let operation = match (number as usize).checked_sub(1).map(|place| &actions[place]) {
        None | Some(MergeAction::Nothing) => return Ok(Changed::default()),
        Some(MergeAction::Delete) => {
            // A row that goes need not pass the check options of the views above.
            change.rules = (&[], &[]);
            Operation::Delete
        }
        Some(MergeAction::Update(assignments)) => {
            change.assignments = assignments;
            Operation::Update
        }
        Some(MergeAction::Insert(values)) => {
            let new = crate::project::computed(cx, writer.runtime, values, &tables.inputs(row)).await?;
            source.columns[..new.len()].clone_from_slice(&new);
            Operation::Insert
        }
    };
    super::triggers::run_instead(cx, writer, triggers, (change, operation), &source).await
}

/// Inserts `row` for each row of the source in `chosen`.
async fn insert(
    cx: &Cx,
    tables: &mut Tables<'_>,
    writer: &mut RowWriter<'_>,
    row: &[Expr],
    chosen: &Batch,
) -> Result<Changed> {
    let columns = crate::project::computed(cx, writer.runtime, row, &tables.inputs(chosen)).await?;
    // With RETURNING, rows come one by one.
    let beside = if chosen.row_count == 1 { tables.beside(chosen) } else { &[] };
    tables.insert(cx, writer, &Batch { columns, row_count: chosen.row_count }, beside).await
}

/// 21000
fn changed_twice() -> Error {
    let message = "MERGE command cannot affect row a second time";
    let hint = "Ensure that not more than one source row matches any one target row.";
    Error::new(SqlState::CARDINALITY_VIOLATION, message).with_hint(hint)
}

/// In which order the actions of a batch are taken.
fn kind_of(action: &MergeAction) -> Option<usize> {
    match action {
        MergeAction::Nothing => None,
        MergeAction::Delete => Some(0),
        MergeAction::Update(_) => Some(1),
        MergeAction::Insert(_) => Some(2),
    }
}

/// The rows to which a clause applies: those whose `column` is its number.
fn part_of(batch: &Batch, column: usize, number: usize) -> Result<Batch> {
    let choices = batch.columns[column].as_primitive::<Int32Type>().values();
    let chosen = choices.iter().enumerate().filter(|(_, choice)| **choice as usize == number);
    take(batch, &UInt32Array::from(chosen.map(|(row, _)| row as u32).collect::<Vec<_>>()))
}
