//! Groups and aggregates: by a hash table, or streaming over sorted input.
//!
//! Beyond the budget the hash table is frozen: rows of groups it knows are still folded in, all others wait in
//! partitions as they came. Each partition is then the same problem again. So no group is ever in two places, and a
//! group's rows are folded in the order they came.
//!
//! Groups are numbered in the order of their first rows.

mod direct;

use super::Batch;
use super::distinct::Deduplicator;
use super::filter::select;
use super::hash_table::HashTable;
use super::keys::{KeyLayout, SortForm, encode_sort};
use super::memory::Reservation;
use super::partition::{LEVEL_MAX, Partitions, Source, take};
use super::query::{BoxOperator, Operator, Place, batch_bytes};
use super::spill::SpillReader;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef, BinaryArray, BooleanArray, Int64Array, UInt32Array};
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::eval;
use orrery_expr::functions::{EvalContext, GroupedAccumulator};
use orrery_expr::{AggregateCall, ArgumentOrder, Expr, Stage};
use orrery_types::SqlType;
use orrery_types::kernels;
use std::sync::Arc;

/// The operator for these groups and aggregates.
pub fn open(
    input: BoxOperator,
    groups: Vec<Expr>,
    aggregates: Vec<AggregateCall>,
    sorted: bool,
    place: Place,
) -> BoxOperator {
    let folds = Folds::new(aggregates, &place);
    if sorted && !groups.is_empty() {
        return Box::new(SortedAggregate::new(input, groups, folds, place));
    }
    Box::new(HashAggregate::new(input, groups, folds, place))
}

fn types_of(exprs: &[Expr]) -> Vec<SqlType> {
    exprs.iter().map(Expr::ty).collect()
}

/// All aggregates with their states.
struct Folds {
    folds: Vec<Fold>,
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
    [SqlType::Int8].into_iter().chain(call.args.iter().map(Expr::ty)).collect()
}

/// The types that the accumulator takes: those of the function's arguments, and for ORDER BY the key's.
fn accumulated_types(call: &AggregateCall) -> Vec<SqlType> {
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
    fn new(aggregates: Vec<AggregateCall>, place: &Place) -> Self {
        let fold = |call: AggregateCall| Fold {
            states: (call.function.accumulator)(&accumulated_types(&call)),
            seen: call.distinct.then(|| Deduplicator::new(&distinct_types(&call), 0, place)),
            call,
        };
        Folds { folds: aggregates.into_iter().map(fold).collect(), place: place.clone() }
    }

    /// Folds a batch in, row i into group `groups[i]`.
    async fn update(&mut self, cx: &Cx, batch: &Batch, groups: &[u32], group_count: usize) -> Result<()> {
        for fold in &mut self.folds {
            cx.charge(8 * batch.row_count).await?;
            fold.update(cx, &self.place, batch, groups, group_count).await?;
        }
        Ok(())
    }

    /// The results of all groups. Starts anew.
    async fn finish(&mut self, cx: &Cx, group_count: usize) -> Result<Vec<ArrayRef>> {
        let mut columns = Vec::with_capacity(self.folds.len());
        for fold in &mut self.folds {
            fold.drain_strangers(cx, &self.place, group_count).await?;
            cx.charge(16 * group_count).await?;
            columns.push(match fold.call.stage {
                Stage::Partial => fold.states.states(group_count)?,
                Stage::Whole | Stage::Final(_) => fold.states.finish(group_count)?,
            });
        }
        Ok(columns)
    }

    fn memory_bytes(&self) -> usize {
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
        let numbers = Int64Array::from_iter_values(groups.iter().map(|&group| i64::from(group)));
        let mut columns: Vec<ArrayRef> = vec![Arc::new(numbers)];
        columns.extend(args);
        let mut rows = Batch { columns, row_count: batch.row_count };
        if let Some(selected) = &selected {
            rows = select(&rows, selected)?;
        }
        let fresh = seen.offer(cx, &rows).await?;
        self.update_distinct(&take(&rows, &fresh)?, group_count)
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
        let numbers = rows.columns[0].as_primitive::<Int64Type>();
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

/// Gives a large result piece by piece.
#[derive(Default)]
struct Output {
    batch: Option<Batch>,
    at: usize,
}

impl Output {
    fn next(&mut self) -> Option<Batch> {
        let batch = self.batch.as_ref()?;
        let fitting = BATCH_BYTES / (batch_bytes(batch) / batch.row_count.max(1) + 1);
        let row_count = (batch.row_count - self.at).min(fitting.clamp(1, BATCH_ROW_COUNT));
        if row_count == 0 {
            *self = Output::default();
            return None;
        }
        let columns = batch.columns.iter().map(|column| column.slice(self.at, row_count)).collect();
        self.at += row_count;
        Some(Batch { columns, row_count })
    }
}

/// Aggregation by a hash table.
struct HashAggregate {
    source: Source,
    groups: Vec<Expr>,
    known: Groups,
    direct: direct::DirectGroups,
    folds: Folds,
    /// The number 0 for each row of a batch, where there are no groups.
    only_group: Vec<u32>,
    /// There when the table is frozen.
    strangers: Option<Partitions>,
    level: u32,
    waiting: Vec<(SpillReader, u32)>,
    reservation: Reservation,
    output: Output,
    is_ended: bool,
    place: Place,
}

/// The groups so far.
struct Groups {
    layout: KeyLayout,
    table: HashTable,
    /// Their values, in parts: by group column.
    values: Vec<Vec<ArrayRef>>,
    values_bytes: usize,
}

impl Groups {
    fn new(exprs: &[Expr]) -> Groups {
        let layout = KeyLayout::new(&types_of(exprs));
        Groups {
            table: HashTable::new(&layout),
            layout,
            values: vec![Vec::new(); exprs.len()],
            values_bytes: 0,
        }
    }

    /// The numbers of the groups of all rows, or of these. New groups are added.
    fn numbers(&mut self, columns: &[ArrayRef], rows: Option<UInt32Array>) -> Result<Vec<u32>> {
        let columns =
            columns.iter().map(|it| direct::plain(it, rows.as_ref())).collect::<Result<Vec<_>>>()?;
        let (row_count, mut next) = (columns[0].len(), self.table.len() as u32);
        let numbers = self.table.insert_all(&self.layout.encode(&columns, row_count)?)?;
        if self.table.len() as u32 > next {
            let is_new = |row: &u32| {
                let is_new = numbers[*row as usize] == next;
                next += u32::from(is_new);
                is_new
            };
            let fresh =
                UInt32Array::from_iter_values((0..row_count as u32).filter(is_new).collect::<Vec<_>>());
            let part = take(&Batch { columns, row_count }, &fresh)?;
            self.values_bytes += batch_bytes(&part);
            self.values.iter_mut().zip(part.columns).for_each(|(parts, column)| parts.push(column));
        }
        Ok(numbers)
    }
}

impl HashAggregate {
    fn new(input: BoxOperator, groups: Vec<Expr>, folds: Folds, place: Place) -> Self {
        HashAggregate {
            source: Source::Operator(input),
            known: Groups::new(&groups),
            direct: Default::default(),
            groups,
            folds,
            only_group: Vec::new(),
            strangers: None,
            level: 0,
            waiting: Vec::new(),
            reservation: place.reserve(),
            output: Output::default(),
            is_ended: false,
            place,
        }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        loop {
            if let Some(batch) = self.output.next() {
                cx.charge(batch_bytes(&batch)).await?;
                return Ok(Some(batch));
            }
            if self.is_ended {
                return Ok(None);
            }
            while let Some(batch) = self.source.next(cx).await? {
                cx.charge(16 * batch.row_count).await?;
                if self.groups.is_empty() {
                    if self.only_group.len() < batch.row_count {
                        self.only_group.resize(batch.row_count, 0);
                    }
                    self.folds.update(cx, &batch, &self.only_group[..batch.row_count], 1).await?;
                    self.reservation.hold(self.folds.memory_bytes())?;
                } else {
                    self.consume(cx, batch).await?;
                }
            }
            self.finish(cx).await?;
        }
    }

    async fn consume(&mut self, cx: &Cx, batch: Batch) -> Result<()> {
        if self.strangers.is_some() {
            return self.consume_frozen(cx, batch).await;
        }
        let columns = evaluate_all(cx, &self.groups, &batch, &self.place).await?;
        let numbers =
            match self.direct.numbers(&columns, |rows| self.known.numbers(&columns, Some(rows.into())))? {
                Some(numbers) => numbers,
                None => self.known.numbers(&columns, None)?,
            };
        self.folds.update(cx, &batch, &numbers, self.known.table.len()).await?;
        if self.reservation.hold(self.held_bytes())? && self.level < LEVEL_MAX {
            self.strangers = Some(Partitions::new(&self.place, self.level));
        }
        Ok(())
    }

    /// Folds in the rows of known groups, and puts the others away.
    async fn consume_frozen(&mut self, cx: &Cx, mut batch: Batch) -> Result<()> {
        batch.columns = batch.columns.iter().map(|it| direct::plain(it, None)).collect::<Result<_>>()?;
        let columns = evaluate_all(cx, &self.groups, &batch, &self.place).await?;
        let keys = &self.known.layout.encode(&columns, batch.row_count)?;
        let found: Vec<Option<u32>> =
            (0..batch.row_count).map(|row| self.known.table.find(keys, row)).collect();
        let known = BooleanArray::from_iter(found.iter().map(|number| Some(number.is_some())));
        if let Some(strangers) = &mut self.strangers {
            strangers.write(cx, &batch, &keys.hashes, |row| found[row].is_none()).await?;
        }
        let numbers: Vec<u32> = found.iter().flatten().copied().collect();
        if !numbers.is_empty() {
            self.folds.update(cx, &select(&batch, &known)?, &numbers, self.known.table.len()).await?;
            self.reservation.hold(self.held_bytes())?;
        }
        Ok(())
    }

    fn held_bytes(&self) -> usize {
        self.known.table.memory_bytes()
            + self.known.values_bytes
            + self.direct.memory_bytes()
            + self.folds.memory_bytes()
    }

    /// Makes the output of the groups in the table, and turns to the next partition.
    async fn finish(&mut self, cx: &Cx) -> Result<()> {
        let group_count = if self.groups.is_empty() { 1 } else { self.known.table.len() };
        let mut columns = Vec::with_capacity(self.groups.len() + self.folds.folds.len());
        if group_count > 0 {
            for parts in &mut self.known.values {
                columns.push(concat(&std::mem::take(parts))?);
            }
            columns.extend(self.folds.finish(cx, group_count).await?);
            self.output = Output { batch: Some(Batch { columns, row_count: group_count }), at: 0 };
        }
        (self.known, self.direct) = (Groups::new(&self.groups), Default::default());
        self.reservation.set(self.output.batch.as_ref().map_or(0, batch_bytes));
        if let Some(strangers) = self.strangers.take() {
            let level = self.level + 1;
            let files = strangers.finish(cx).await?.into_iter().flatten();
            self.waiting.extend(files.map(|file| (file, level)));
        }
        match self.waiting.pop() {
            Some((file, level)) => (self.source, self.level) = (Source::File(file), level),
            None => (self.source, self.is_ended) = (Source::Empty, true),
        }
        Ok(())
    }
}

fn concat(parts: &[ArrayRef]) -> Result<ArrayRef> {
    if let [one] = parts {
        return Ok(one.clone());
    }
    let parts: Vec<&dyn Array> = parts.iter().map(|part| &**part).collect();
    kernels::concat(&parts)
}

async fn evaluate_all(cx: &Cx, exprs: &[Expr], batch: &Batch, place: &Place) -> Result<Vec<ArrayRef>> {
    crate::project::computed(cx, &place.shared, exprs, batch).await
}

/// The arguments of an aggregate, and for FILTER the rows selected: those that are not must not raise.
pub(super) async fn arguments(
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

fn pure_arguments(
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

impl Operator for HashAggregate {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}

/// Aggregation of input that comes sorted by the groups. The last group of a batch stays open until another begins.
struct SortedAggregate {
    input: BoxOperator,
    groups: Vec<Expr>,
    layout: KeyLayout,
    folds: Folds,
    /// The open group: its values, and its key.
    open: Option<(Batch, super::keys::Keys)>,
    is_ended: bool,
    reservation: Reservation,
    place: Place,
}

impl SortedAggregate {
    fn new(input: BoxOperator, groups: Vec<Expr>, folds: Folds, place: Place) -> Self {
        let layout = KeyLayout::new(&types_of(&groups));
        let reservation = place.reserve();
        SortedAggregate { input, groups, layout, folds, open: None, is_ended: false, reservation, place }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        while !self.is_ended {
            let Some(batch) = self.input.next(cx).await? else {
                self.is_ended = true;
                let Some((values, _)) = self.open.take() else { return Ok(None) };
                return self.close(cx, values).await.map(Some);
            };
            cx.charge(16 * batch.row_count).await?;
            if batch.row_count == 0 {
                continue;
            }
            let done = self.consume(cx, &batch).await?;
            self.reservation.hold(self.folds.memory_bytes())?;
            if done.is_some() {
                return Ok(done);
            }
        }
        Ok(None)
    }

    /// Folds a batch in; gives the groups that ended in it.
    async fn consume(&mut self, cx: &Cx, batch: &Batch) -> Result<Option<Batch>> {
        let columns = evaluate_all(cx, &self.groups, batch, &self.place).await?;
        let keys = self.layout.encode(&columns, batch.row_count)?;
        let values = Batch { columns, row_count: batch.row_count };
        // Where groups begin that are not the open one.
        let mut starts = Vec::new();
        for row in 0..batch.row_count {
            let continues = match (row, &self.open) {
                (0, None) => false,
                (0, Some((_, open))) => keys.store.equal(0, &open.store, 0),
                _ => keys.store.equal(row, &keys.store, row - 1),
            };
            if !continues {
                starts.push(row as u32);
            }
        }
        let Some(&last) = starts.last() else {
            self.folds.update(cx, batch, &vec![0; batch.row_count], 1).await?;
            return Ok(None);
        };
        let last = last as usize;
        let held = self.open.is_some();
        // Rows of the groups that end here: the open one has number 0, if there is one.
        let mut done = None;
        if held || last > 0 {
            let mut numbers = Vec::with_capacity(last);
            let mut number = if held { 0 } else { u32::MAX };
            let mut begins = starts.iter().peekable();
            for row in 0..last as u32 {
                if begins.next_if_eq(&&row).is_some() {
                    number = number.wrapping_add(1);
                }
                numbers.push(number);
            }
            let ended = starts.len() - 1;
            let group_count = ended + usize::from(held);
            if last > 0 {
                self.folds.update(cx, &batch.slice(0, last), &numbers, group_count).await?;
            }
            let firsts = UInt32Array::from(starts[..ended].to_vec());
            let mut ended = take(&values, &firsts)?;
            if let Some((open, _)) = self.open.take() {
                let joined = open.columns.into_iter().zip(ended.columns).map(|(a, b)| concat(&[a, b]));
                ended = Batch { columns: joined.collect::<Result<_>>()?, row_count: group_count };
            }
            done = Some(self.close(cx, ended).await?);
        }
        let first = values.slice(last, 1);
        let key = self.layout.encode(&first.columns, 1)?;
        self.open = Some((first, key));
        let rest = batch.row_count - last;
        self.folds.update(cx, &batch.slice(last, rest), &vec![0; rest], 1).await?;
        Ok(done)
    }

    /// The output of groups that have ended.
    async fn close(&mut self, cx: &Cx, values: Batch) -> Result<Batch> {
        let Batch { mut columns, row_count } = values;
        columns.extend(self.folds.finish(cx, row_count).await?);
        Ok(Batch { columns, row_count })
    }
}

impl Operator for SortedAggregate {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
