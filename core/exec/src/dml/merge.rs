//! MERGE: of each batch of the join, the rows of each clause are deleted, changed or inserted by the code of DELETE, UPDATE and
//! INSERT. A row that changed since the snapshot begins the statement again on a fresh one (READ COMMITTED).
//!
//! Invariant MRG1: no row is changed twice by one statement (21000).

use super::tables::{Changed, Tables};
use super::writer::RowWriter;
use crate::partition::take;
use crate::{Batch, Shared};
use arrow_array::cast::AsArray;
use arrow_array::types::Int32Type;
use arrow_array::{BinaryArray, UInt32Array};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_plan::MergeAction;
use std::collections::BTreeSet;

/// The places and keys of the rows that were changed (MRG1).
pub(super) type Touched = BTreeSet<(usize, Vec<u8>)>;

/// Applies the actions to a batch. `None`: the statement must start again.
pub(super) async fn apply(
    cx: &Cx,
    tables: &mut Tables<'_>,
    writer: &mut RowWriter<'_>,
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
        let mut chosen = part_of(batch, key_column + 1, at + 1)?;
        if chosen.row_count == 0 {
            continue;
        }
        if let MergeAction::Insert(row) = &actions[at] {
            let rows = inserted_rows(cx, row, &chosen, key_column, writer.runtime).await?;
            changed.add(tables.insert(cx, writer, &rows).await?);
            continue;
        }
        chosen.columns.remove(key_column + 1);
        for rows in tables.runs(chosen)? {
            // Before it is looked for: what this statement took away would seem to have gone meanwhile.
            let keys: &BinaryArray = rows.batch.columns[key_column].as_binary();
            if keys.iter().flatten().any(|key| {
                tables.target(rows.place).is_touched(key) || !touched.insert((rows.place, key.to_vec()))
            }) {
                return Err(changed_twice());
            }
            let assignments = if let MergeAction::Update(it) = &tables.change(rows.place).actions[at] {
                Some(&it[..])
            } else {
                None
            };
            let Some(more) = tables.update_or_delete(cx, writer, &rows, assignments).await? else {
                return Ok(None);
            };
            changed.add(more);
        }
    }
    Ok(Some(changed))
}

/// The rows that MERGE inserts, with the columns of the named table.
async fn inserted_rows(
    cx: &Cx,
    row: &[Expr],
    chosen: &Batch,
    width: usize,
    runtime: &Shared,
) -> Result<Batch> {
    let row_count = chosen.row_count;
    let mut columns = chosen.columns[..width].to_vec();
    columns.extend_from_slice(&chosen.columns[width + 2..]);
    Ok(Batch {
        columns: crate::project::computed(cx, runtime, row, &Batch { columns, row_count }).await?,
        row_count,
    })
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
