//! The aggregate calls of one operator: evaluates their arguments, and folds them into the states of numbered groups.

use super::types_of;
use crate::Batch;
use crate::dictionary::plain;
use crate::distinct::Deduplicator;
use crate::keys::{SortForm, encode_sort};
use crate::partition::take;
use crate::query::{Place, batch_bytes};
use arrow_array::cast::AsArray;
use arrow_array::types::Int32Type;
use arrow_array::{ArrayRef, BinaryArray, BooleanArray, Int32Array};
use orrery_base::{Cx, Result};
use orrery_expr::functions::{EvalContext, GroupedAccumulator};
use orrery_expr::{AggregateCall, ArgumentOrder, Expr, Stage, eval};
use orrery_types::SqlType;
use std::sync::Arc;

/// All aggregates with their states.
pub(super) struct Folds {
    folds: Vec<Fold>,
    /// Its output is the states, for a later step to combine.
    pub gives_states: bool,
    place: Place,
}

/// One aggregate: its call, its states, and for DISTINCT the arguments seen.
struct Fold {
    call: AggregateCall,
    states: Box<dyn GroupedAccumulator>,
    seen: Option<Deduplicator>,
}

/// The types of what DISTINCT tells apart: the group's number, then the arguments.
fn distinct_types(call: &AggregateCall) -> Vec<SqlType> {
    [SqlType::Int4].into_iter().chain(call.args.iter().map(Expr::ty)).collect()
}

/// The types that the accumulator takes: those of the function's arguments, and for ORDER BY the key's.
pub fn accumulated_types(call: &AggregateCall) -> Vec<SqlType> {
    if let Stage::Final(types) = &call.stage {
        return types.clone();
    }
    let mut types = types_of(&call.args);
    types.truncate(call.function.args.len());
    if !call.order_by.is_empty() {
        types.push(SqlType::Bytea);
    }
    types
}

impl Folds {
    pub fn new(aggregates: Vec<AggregateCall>, place: &Place) -> Self {
        let fold = |call: AggregateCall| Fold {
            states: (call.function.accumulator)(&accumulated_types(&call)),
            seen: call.distinct.then(|| Deduplicator::new(&distinct_types(&call), 0, place)),
            call,
        };
        let gives_states = aggregates.iter().any(|it| it.stage == Stage::Partial);
        Folds { folds: aggregates.into_iter().map(fold).collect(), gives_states, place: place.clone() }
    }

    pub fn calls(&self) -> Vec<AggregateCall> {
        self.folds.iter().map(|it| it.call.clone()).collect()
    }

    /// Folds a batch in, row i into group `groups[i]`.
    pub async fn update(&mut self, cx: &Cx, batch: &Batch, groups: &[u32], group_count: usize) -> Result<()> {
        for fold in &mut self.folds {
            cx.charge(8 * batch.row_count).await?;
            fold.update(cx, &self.place, batch, groups, group_count).await?;
        }
        Ok(())
    }

    /// The results of all groups. Starts anew.
    pub async fn finish(&mut self, cx: &Cx, group_count: usize) -> Result<Vec<ArrayRef>> {
        let mut columns = Vec::with_capacity(self.folds.len());
        for fold in &mut self.folds {
            fold.drain_strangers(cx, &self.place, group_count).await?;
            cx.charge(16 * group_count).await?;
            columns.push(match self.gives_states {
                true => fold.states.states(group_count)?,
                false => fold.states.finish(group_count)?,
            });
        }
        Ok(columns)
    }

    pub fn memory_bytes(&self) -> usize {
        self.folds.iter().map(|fold| fold.states.memory_bytes()).sum()
    }
}

impl Fold {
    async fn update(
        &mut self,
        cx: &Cx,
        place: &Place,
        batch: &Batch,
        groups: &[u32],
        group_count: usize,
    ) -> Result<()> {
        let call = &self.call;
        if let Some(summed) = self.summed(place, batch)? {
            return self.states.update(&[summed], groups, None, group_count);
        }
        let (args, selected) = arguments(cx, &place.shared, &call.args, call.filter.as_ref(), batch).await?;
        let Some(seen) = &mut self.seen else {
            return self.accumulate(args, groups, selected.as_ref(), group_count);
        };
        let numbers = Int32Array::from_iter_values(groups.iter().map(|&group| group as i32));
        let mut columns: Vec<ArrayRef> = vec![Arc::new(numbers)];
        columns.extend(args);
        let mut rows = Batch { columns, row_count: batch.row_count };
        if let Some(selected) = &selected {
            rows = crate::filter::select(&rows, selected)?;
        }
        let fresh = seen.offer(cx, &rows).await?;
        let columns = rows.columns.iter().map(|it| plain(it, Some(&fresh))).collect::<Result<_>>()?;
        self.update_distinct(&Batch { columns, row_count: fresh.len() }, group_count)
    }

    /// The argument of a sum or an average as coefficients, where its type would make it a wide `numeric`.
    fn summed(&self, place: &Place, batch: &Batch) -> Result<Option<ArrayRef>> {
        let call = &self.call;
        match &call.args[..] {
            [arg @ Expr::Call { .. }]
                if matches!(call.function.name, "sum" | "avg") && !call.distinct && call.filter.is_none() =>
            {
                eval::as_coefficients(arg, &batch.columns, batch.row_count, &place.eval())
            }
            _ => Ok(None),
        }
    }

    /// Folds rows of group number and arguments in that were never seen before.
    fn update_distinct(&mut self, rows: &Batch, group_count: usize) -> Result<()> {
        let numbers = rows.columns[0].as_primitive::<Int32Type>();
        let groups: Vec<u32> = numbers.values().iter().map(|&number| number as u32).collect();
        self.accumulate(rows.columns[1..].to_vec(), &groups, None, group_count)
    }

    /// Hands the function its arguments, and for ORDER BY the key after them.
    fn accumulate(
        &mut self,
        mut args: Vec<ArrayRef>,
        groups: &[u32],
        selected: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        if let Stage::Final(_) = self.call.stage {
            return self.states.merge(&args[0], groups, group_count);
        }
        let order_by = &self.call.order_by;
        if !order_by.is_empty() {
            let columns: Vec<ArrayRef> = order_by.iter().map(|key| args[key.arg].clone()).collect();
            let form = |key: &ArgumentOrder| SortForm {
                ty: self.call.args[key.arg].ty(),
                descending: key.descending,
                nulls_first: key.nulls_first,
            };
            let forms: Vec<SortForm> = order_by.iter().map(form).collect();
            let keys = encode_sort(&columns, &forms, groups.len())?;
            args.truncate(self.call.function.args.len());
            args.push(Arc::new(BinaryArray::from_iter_values((0..groups.len()).map(|row| keys.row(row)))));
        }
        self.states.update(&args, groups, selected, group_count)
    }

    /// Folds in what DISTINCT had no memory to tell apart when it came.
    async fn drain_strangers(&mut self, cx: &Cx, place: &Place, group_count: usize) -> Result<()> {
        let Some(seen) = &mut self.seen else { return Ok(()) };
        let mut waiting: Vec<_> = seen.finish(cx).await?.into_iter().map(|file| (file, 1)).collect();
        let types = distinct_types(&self.call);
        while let Some((mut file, level)) = waiting.pop() {
            let mut seen = Deduplicator::new(&types, level, place);
            while let Some(rows) = file.next(cx).await? {
                cx.charge(batch_bytes(&rows)).await?;
                let fresh = seen.offer(cx, &rows).await?;
                self.update_distinct(&take(&rows, &fresh)?, group_count)?;
            }
            waiting.extend(seen.finish(cx).await?.into_iter().map(|file| (file, level + 1)));
        }
        Ok(())
    }
}

/// The arguments of an aggregate, and for FILTER the rows selected: those that are not must not raise.
pub async fn arguments(
    cx: &Cx,
    shared: &crate::Shared,
    args: &[Expr],
    filter: Option<&Expr>,
    batch: &Batch,
) -> Result<(Vec<ArrayRef>, Option<BooleanArray>)> {
    if !args.iter().chain(filter).any(|it| it.effect_count() > 0 || crate::stepwise::needs_steps(it)) {
        return shared.evaluate(cx, |context| pure_arguments(args, filter, batch, context)).await;
    }
    let selected =
        shared.mask(cx, filter.unwrap_or(&Expr::bool(true)), &batch.columns, batch.row_count).await?;
    let is_selected = Expr::Column { id: batch.columns.len(), ty: SqlType::Bool };
    let if_selected = |arg: &Expr| {
        let null = Expr::Literal { value: orrery_types::datum::Datum::Null, ty: arg.ty() };
        Expr::Case {
            branches: vec![(is_selected.clone(), arg.clone())],
            otherwise: Box::new(null),
            ty: arg.ty(),
        }
    };
    let (args, mut batch) = (Vec::from_iter(args.iter().map(if_selected)), batch.clone());
    batch.columns.push(std::sync::Arc::new(selected.clone()));
    Ok((Box::pin(crate::project::computed(cx, shared, &args, &batch)).await?, filter.map(|_| selected)))
}

pub fn pure_arguments(
    args: &[Expr],
    filter: Option<&Expr>,
    batch: &Batch,
    context: &EvalContext<'_>,
) -> Result<(Vec<ArrayRef>, Option<BooleanArray>)> {
    let all = |arg: &Expr| eval::evaluate_array(arg, &batch.columns, batch.row_count, context);
    let Some(filter) = filter else { return Ok((args.iter().map(all).collect::<Result<_>>()?, None)) };
    let selected = eval::filter_mask(filter, &batch.columns, batch.row_count, context)?;
    let some = |arg: &Expr| eval::evaluate_where(arg, &batch.columns, &selected, context);
    let args = if args.iter().any(eval::may_raise) {
        args.iter().map(some).collect::<Result<_>>()?
    } else {
        args.iter().map(all).collect::<Result<_>>()?
    };
    Ok((args, Some(selected)))
}
