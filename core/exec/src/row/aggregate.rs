//! Groups and aggregates. The arguments are collected, and go through the batch executor's accumulators at once.

use std::collections::BTreeMap;

use orrery_base::Result;
use orrery_expr::functions;
use orrery_types::columns::datum_at;

use super::cell::Cell;
use super::expr::{KERNEL_WORK, RowExpr};
use super::frame::{Frame, Sink, Slot, Step};
use super::operator::{RowOp, each};

pub(super) struct Aggregate {
    pub(super) input: RowOp,
    /// The group's values in the input, and in the output.
    pub(super) keys: Vec<Slot>,
    pub(super) groups: Vec<Slot>,
    pub(super) calls: Vec<Call>,
    /// The rows of a group come together.
    pub(super) sorted: bool,
}

pub(super) struct Call {
    pub(super) function: &'static functions::Aggregate,
    pub(super) args: Vec<RowExpr>,
    pub(super) filter: Option<RowExpr>,
    pub(super) result: Slot,
}

/// The groups that were not given yet.
#[derive(Default)]
struct Groups {
    numbers: BTreeMap<Vec<u8>, u32>,
    values: Vec<Cell>,
    /// For each row that a call takes: the call's position, and the row's group.
    rows: Vec<(usize, u32)>,
    /// The arguments of those rows, with the call's position.
    args: Vec<(usize, Cell)>,
}

impl Aggregate {
    #[inline(never)]
    pub(super) fn run<'a>(&self, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        let mut groups = Groups::default();
        let wants_more = self.input.run(frame, &mut |frame| {
            if self.keys.is_empty() {
                return self.collect(0, &mut groups, frame).map(|()| true);
            }
            frame.group_key(&self.keys)?;
            let mut group = groups.numbers.get(&frame.scratch.key).copied();
            if group.is_none() {
                let key = frame.scratch.key.clone();
                if self.sorted && !self.give(&std::mem::take(&mut groups), frame, sink)? {
                    return Ok(false);
                }
                let number = *group.insert(groups.numbers.len() as u32);
                groups.numbers.insert(key, number);
                frame.save(&self.keys, &mut groups.values)?;
            }
            self.collect(group.unwrap_or(0), &mut groups, frame).map(|()| true)
        })?;
        Ok(wants_more && self.give(&groups, frame, sink)?)
    }

    fn collect(&self, group: u32, groups: &mut Groups, frame: &mut Frame<'_>) -> Step {
        for (position, call) in self.calls.iter().enumerate() {
            if !frame.passes(&call.filter)? {
                continue;
            }
            if !call.function.is_count() {
                for arg in &call.args {
                    let cell = arg.eval(frame)?;
                    if let Cell::Bytes(span) = cell {
                        frame.spend_bytes(span.len())?;
                    }
                    groups.args.push((position, cell));
                }
            } else if let Some(arg) = call.args.first()
                && arg.eval(frame)? == Cell::Null
            {
                continue;
            }
            groups.rows.push((position, group));
        }
        frame.spend(self.calls.len())
    }

    fn give<'a>(&self, groups: &Groups, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        let count = if self.keys.is_empty() { 1 } else { groups.numbers.len() };
        if count == 0 {
            return Ok(true);
        }
        let mut results = vec![Cell::Word(0); count * self.calls.len()];
        for (position, (call, results)) in self.calls.iter().zip(results.chunks_mut(count)).enumerate() {
            call.finish(position, groups, results, frame)?;
        }
        each(0..count, |group| {
            frame.restore(&self.groups, &groups.values, group);
            self.calls
                .iter()
                .zip(results.chunks(count))
                .for_each(|(call, results)| frame.set(call.result, results[group]));
            sink(frame)
        })
    }
}

impl Call {
    /// `results` has a zero for each group.
    fn finish(&self, position: usize, groups: &Groups, results: &mut [Cell], frame: &mut Frame<'_>) -> Step {
        let rows = groups.rows.iter().filter(|it| it.0 == position).map(|it| it.1);
        if self.function.is_count() {
            for group in rows {
                if let Cell::Word(count) = &mut results[group as usize] {
                    *count += 1;
                }
            }
            return Ok(());
        }
        let types: Vec<_> = self.args.iter().map(|it| it.ty).collect();
        let values = || groups.args.iter().filter(|it| it.0 == position).map(|(_, cell)| *cell);
        let rows = Vec::from_iter(rows);
        let column = |(arg, ty): (usize, &_)| {
            frame.scratch.arena.column(values().skip(arg).step_by(types.len()), *ty, rows.len())
        };
        let columns = types.iter().enumerate().map(column);
        let mut accumulator = (self.function.accumulator)(&types);
        accumulator.update(&columns.collect::<Result<Vec<_>>>()?, &rows, None, results.len())?;
        let array = accumulator.finish(results.len())?;
        for (group, result) in results.iter_mut().enumerate() {
            *result =
                frame.scratch.arena.store(&datum_at(&*array, self.result.ty, group)?, self.result.ty)?;
        }
        frame.spend(KERNEL_WORK)
    }
}
