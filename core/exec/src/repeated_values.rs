//! Evaluates a function of one column once for each distinct value of a batch. Most functions of texts and times work row by row, and
//! cost far more than finding a value in a hash table.

use crate::Shared;
use crate::hash_table::HashTable;
use crate::keys::KeyLayout;
use crate::scan::is_pure;
use arrow_array::{ArrayRef, UInt32Array};
use orrery_base::Result;
use orrery_expr::eval::sizes::{longest, variable_bytes};
use orrery_expr::{Expr, eval};
use orrery_types::{SqlType, kernels};

/// It is done if at most half of the first so many rows are distinct.
const SAMPLE_ROW_COUNT: usize = 256;
/// Longer results are computed for each row, under the limits on their sizes.
const RESULT_BYTES_MAX: usize = 256;

/// The values of `expr`; `None` if it should be evaluated for each row.
pub fn evaluate(
    expr: &Expr,
    columns: &[ArrayRef],
    row_count: usize,
    shared: &Shared,
) -> Result<Option<ArrayRef>> {
    let Some((id, ty)) = (row_count >= SAMPLE_ROW_COUNT).then(|| only_input(expr)).flatten() else {
        return Ok(None);
    };
    let (layout, mut table) = (KeyLayout::new(&[ty]), HashTable::with_capacity(2 * SAMPLE_ROW_COUNT));
    let keys = |start, len| layout.encode(&[columns[id].slice(start, len)], len);
    let mut numbers = table.insert_all(&keys(0, SAMPLE_ROW_COUNT)?)?;
    if table.len() > SAMPLE_ROW_COUNT / 2 {
        return Ok(None);
    }
    numbers.extend(table.insert_all(&keys(SAMPLE_ROW_COUNT, row_count - SAMPLE_ROW_COUNT)?)?);
    let mut distinct = columns.to_vec();
    distinct[id] = kernels::take(&columns[id], &table.first_rows(&numbers, 0).into())?;
    let results = eval::evaluate_array(expr, &distinct, table.len(), &shared.eval())?;
    if longest(&results).len() > RESULT_BYTES_MAX {
        return Ok(None);
    }
    let all = kernels::take(&results, &UInt32Array::from(numbers))?;
    shared.context.governor.count_produced(variable_bytes(&all));
    Ok(Some(all))
}

/// The column that alone decides a costly expression, if values of its type that are equal cannot be told apart.
fn only_input(expr: &Expr) -> Option<(usize, SqlType)> {
    let (mut input, mut is_costly) = (None, false);
    let has_others = expr.any(&mut |it| match it {
        Expr::Column { id, ty } => input.replace((*id, *ty)).is_some_and(|it| it.0 != *id),
        Expr::Subquery { .. } => true,
        Expr::Call { function, .. } => {
            is_costly |= !function.is_vectorised();
            it.as_shared_value().is_some()
        }
        _ => {
            is_costly |= matches!(it, Expr::Cast { input, .. } if matches!(**input, Expr::Column { .. }));
            false
        }
    });
    use SqlType::{Date, Text, Timestamp, Timestamptz, Varchar};
    input.filter(|it| {
        matches!(it.1, Text | Varchar(_) | Date | Timestamp | Timestamptz)
            && is_costly
            && !has_others
            && is_pure(expr)
    })
}
