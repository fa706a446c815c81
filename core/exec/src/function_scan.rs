//! Set-returning functions.

mod lateral;
mod progress;
mod rows;

pub(crate) use lateral::Lateral;

use super::Batch;
use super::query::{Operator, Place};
use crate::CallResult;
use crate::spool::Spool;
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::routine::Arguments;
use orrery_plan::Series;
use orrery_types::SqlType;
use rows::{Output, Rows};

pub struct FunctionScan {
    series: Series,
    types: Vec<SqlType>,
    place: Place,
    /// `None` before the first batch is asked for.
    source: Option<Source>,
}

enum Source {
    BuiltIn(Rows),
    Routine { rows: Box<Spool>, given_count: u64 },
}

impl FunctionScan {
    pub fn new(series: Series, types: Vec<SqlType>, place: Place) -> Self {
        assert_eq!(types.len(), series.calls.len() + usize::from(series.has_ordinality));
        FunctionScan { series, types, place, source: None }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if self.source.is_none() {
            self.source = Some(self.open(cx).await?);
        }
        match &mut self.source {
            Some(Source::BuiltIn(rows)) if !rows.has_ended() => {
                let mut output = Output::new(&self.types);
                rows.fill(&self.series, &mut output, BATCH_ROW_COUNT)?;
                cx.charge(output.byte_count()).await?;
                output.finish()
            }
            Some(Source::Routine { rows, given_count }) if *given_count < rows.row_count() => {
                let batch = rows.rows(cx, *given_count, BATCH_ROW_COUNT as u64).await?;
                *given_count += batch.row_count as u64;
                Ok(Some(batch))
            }
            _ => Ok(None),
        }
    }

    async fn open(&self, cx: &Cx) -> Result<Source> {
        let shared = &self.place.shared;
        if let [call] = &self.series.calls[0].args[..]
            && let Some((callee, args)) =
                call.as_routine_call().filter(|(callee, _)| callee.routine.function.is_set)
        {
            return Ok(
                match shared.context.call(callee, Arguments::Values(shared.values(cx, args).await?)).await? {
                    CallResult::Rows(rows) => Source::Routine { rows, given_count: 0 },
                    CallResult::Value(_) => Source::BuiltIn(Rows::default()),
                },
            );
        }
        let mut args = Vec::new();
        for call in &self.series.calls {
            args.extend(shared.values(cx, &call.args).await.map_err(|error| error.at(call.position))?);
        }
        Rows::begin(&self.series, &args, &shared.context).map(Source::BuiltIn)
    }
}

impl Operator for FunctionScan {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
