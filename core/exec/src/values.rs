//! Rows of expressions without columns.

use super::Batch;
use super::query::{Operator, Place, reserve_for_lists, reserve_sequences};
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::Expr;
use orrery_expr::functions::asks_sequence;
use orrery_types::SqlType;
use orrery_types::columns::ColumnBuilder;

/// See the module.
pub struct Values {
    rows: Vec<Vec<Expr>>,
    done_count: usize,
    types: Vec<SqlType>,
    place: Place,
}

impl Values {
    /// These rows.
    pub fn new(rows: Vec<Vec<Expr>>, types: Vec<SqlType>, place: Place) -> Self {
        Values { rows, done_count: 0, types, place }
    }

    /// Whether it may use a sequence between the defaults of two rows.
    fn may_draw_values(&self, expr: &Expr) -> bool {
        self.place.shared.needs_single_rows(expr)
            || expr.any(&mut |it| matches!(it, Expr::Call { function, .. } if asks_sequence(function)))
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if self.done_count == 0 && !self.rows.iter().flatten().any(|it| self.may_draw_values(it)) {
            reserve_for_lists(cx, &self.place.shared, &self.rows, 1).await?;
        }
        let rows = &self.rows[self.done_count..];
        let rows = &rows[..rows.len().min(BATCH_ROW_COUNT)];
        if rows.is_empty() {
            return Ok(None);
        }
        let mut builders: Vec<_> = self.types.iter().map(|&ty| ColumnBuilder::new(ty, rows.len())).collect();
        let mut row_count = 0;
        for row in rows {
            if builders.iter().map(ColumnBuilder::byte_count).sum::<usize>() >= BATCH_BYTES {
                break;
            }
            if row_count > 0 && row.iter().any(|it| self.place.shared.needs_single_rows(it)) {
                break;
            }
            row_count += 1;
            cx.charge(32 * row.len()).await?;
            reserve_sequences(cx, &self.place.shared, row, 1).await?;
            for (expr, builder) in row.iter().zip(&mut builders) {
                let value = self.place.shared.value(cx, expr).await?;
                builder.push(&value)?;
            }
        }
        self.done_count += row_count;
        let columns = builders.into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?;
        Ok(Some(Batch { columns, row_count }))
    }
}

impl Operator for Values {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
