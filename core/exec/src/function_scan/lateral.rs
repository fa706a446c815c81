//! A function scan on the inner side of a dependent join, run once for a whole batch of outer rows. Its rows get a last column with
//! the number of their outer row.

use super::rows::{Output, Rows};
use crate::Batch;
use crate::filter::Filter;
use crate::project::Project;
use crate::query::{BoxOperator, Operator, Place, Shared, types};
use crate::small_batches::Pace;
use arrow_array::{ArrayRef, Int32Array};
use orrery_base::limits::BATCH_BYTES;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::Expr;
use orrery_expr::eval::evaluate_array;
use orrery_expr::eval::sizes::datum_bytes;
use orrery_plan::optimize::substituted;
use orrery_plan::{Op, PlanNode, Series};
use orrery_types::SqlType;
use orrery_types::columns::datum_at;
use std::sync::Arc;

/// The plan of such an inner side.
pub(crate) enum Lateral {
    /// Its arguments are over the outer columns.
    Scan {
        series: Series,
        types: Vec<SqlType>,
    },
    Filter {
        input: Box<Lateral>,
        predicate: Expr,
    },
    Project {
        input: Box<Lateral>,
        exprs: Vec<Expr>,
    },
}

impl Lateral {
    /// `None` if the inner side must run for each row by itself. `params` are what it takes from the outer side.
    pub(crate) fn of(inner: &PlanNode, params: &[(usize, Expr)], shared: &Shared) -> Option<Lateral> {
        let is_pure = |expr: &Expr| {
            !expr.is_volatile()
                && !expr.has_correlated()
                && !expr.any(&mut |part| matches!(part, Expr::Subquery { .. } | Expr::Callee(_)))
        };
        let is_outer = |part: &Expr| match part {
            Expr::Param { index, .. } => params.iter().any(|(own, _)| own == index),
            _ => false,
        };
        let is_independent = |expr: &Expr| is_pure(expr) && !expr.any(&mut |part| is_outer(part));
        let below = |input| Lateral::of(input, params, shared).map(Box::new);
        match &inner.op {
            Op::GenerateSeries { series } => {
                let mut series = series.clone();
                for arg in series.calls.iter_mut().flat_map(|call| &mut call.args) {
                    *arg = substituted(arg.clone(), params);
                }
                let takes_batches = series.args().all(is_pure) && pace(series.args(), shared).is_free();
                takes_batches.then(|| Lateral::Scan { series, types: types(inner) })
            }
            Op::Filter { input, predicate } if is_independent(predicate) => {
                Some(Lateral::Filter { input: below(input)?, predicate: predicate.clone() })
            }
            Op::Project { input, exprs } if exprs.iter().all(is_independent) => {
                let outer_row = Expr::Column { id: input.fields.len(), ty: SqlType::Int4 };
                Some(Lateral::Project {
                    input: below(input)?,
                    exprs: exprs.iter().cloned().chain([outer_row]).collect(),
                })
            }
            _ => None,
        }
    }

    /// The arguments of the functions for all outer rows.
    pub(crate) fn args(&self, outer: &Batch, shared: &Shared) -> Result<Vec<ArrayRef>> {
        match self {
            Lateral::Scan { series, .. } => series
                .args()
                .map(|arg| evaluate_array(arg, &outer.columns, outer.row_count, &shared.eval()))
                .collect(),
            Lateral::Filter { input, .. } | Lateral::Project { input, .. } => input.args(outer, shared),
        }
    }

    /// `number` is that of its first node in the metrics. `outer_bytes` is what the join copies of each outer row.
    pub(crate) fn open(
        &self,
        args: Vec<ArrayRef>,
        outer_bytes: Vec<usize>,
        shared: &Arc<Shared>,
        number: usize,
    ) -> BoxOperator {
        let place = Place::new(shared, number);
        place.clone().measured(match self {
            Lateral::Scan { series, types } => Box::new(LateralScan {
                series: series.clone(),
                types: types.clone(),
                outer_bytes,
                args,
                begun_count: 0,
                rows: Rows::default(),
                place,
            }),
            Lateral::Filter { input, predicate } => {
                let input = pace([predicate], shared)
                    .apply(input.open(args, outer_bytes, shared, number + 1), shared);
                Box::new(Filter::new(input, predicate.clone(), place))
            }
            Lateral::Project { input, exprs } => {
                let input =
                    pace(exprs, shared).apply(input.open(args, outer_bytes, shared, number + 1), shared);
                Box::new(Project::new(input, exprs.clone(), place))
            }
        })
    }
}

fn pace<'e>(exprs: impl IntoIterator<Item = &'e Expr>, shared: &Shared) -> Pace {
    let mut pace = Pace::default();
    exprs.into_iter().for_each(|expr| pace.add(expr, shared));
    pace
}

struct LateralScan {
    series: Series,
    types: Vec<SqlType>,
    outer_bytes: Vec<usize>,
    /// The values of each argument for all outer rows.
    args: Vec<ArrayRef>,
    /// For so many outer rows the functions were called.
    begun_count: usize,
    /// Those of the last of them.
    rows: Rows,
    place: Place,
}

impl LateralScan {
    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let shared = &self.place.shared;
        let mut output = Output::new(&self.types);
        let mut outer_rows = Vec::new();
        let mut copied_bytes = 0;
        while !output.is_full() && copied_bytes < BATCH_BYTES {
            if self.rows.has_ended() {
                if self.begun_count == self.outer_bytes.len() {
                    break;
                }
                let value = |(arg, column): (&Expr, &ArrayRef)| datum_at(column, arg.ty(), self.begun_count);
                let values = self.series.args().zip(&self.args).map(value).collect::<Result<Vec<_>>>()?;
                self.rows = Rows::begin(&self.series, &values, &shared.context)?;
                self.begun_count += 1;
                cx.charge(128 + values.iter().map(datum_bytes).sum::<usize>()).await?;
            }
            let row = self.begun_count - 1;
            let row_bytes = self.outer_bytes[row].max(1);
            let row_count_max = output.row_count + (BATCH_BYTES - copied_bytes).div_ceil(row_bytes);
            self.rows.fill(&self.series, &mut output, row_count_max)?;
            copied_bytes += row_bytes * (output.row_count - outer_rows.len());
            outer_rows.resize(output.row_count, row as i32);
        }
        cx.charge(output.byte_count()).await?;
        let Some(mut batch) = output.finish()? else { return Ok(None) };
        batch.columns.push(Arc::new(Int32Array::from(outer_rows)));
        Ok(Some(batch))
    }
}

impl Operator for LateralScan {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
