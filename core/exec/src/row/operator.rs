//! The operators. Each pushes its rows to a sink, and keeps its state on the stack.

use std::collections::{BTreeMap, BTreeSet};

use orrery_plan::JoinKind;
use orrery_types::columns::datum_at;

use super::aggregate::Aggregate;
use super::cell::Cell;
use super::expr::{Assignment, RowExpr};
use super::frame::{Frame, Sink, Slot, Step, Stop};
use super::scan::Scan;
use super::write::Write;

pub(super) enum RowOp {
    Values(Vec<Vec<Assignment>>),
    Scan(Box<Scan>),
    /// The rows of [`Frame::working`]: for each register, which of their columns it gets.
    Working(Vec<(usize, Slot)>),
    Filter(Box<RowOp>, RowExpr),
    Project(Box<RowOp>, Vec<Assignment>),
    Join(Box<Join>),
    Aggregate(Box<Aggregate>),
    Sort(Box<Sort>),
    /// With LIMIT and OFFSET.
    Limit(Box<RowOp>, Box<[Option<RowExpr>; 2]>),
    Distinct(Box<RowOp>, Vec<Slot>),
    /// The inputs write to the same registers.
    Append(Vec<RowOp>),
    Write(Box<RowOp>, Box<Write>),
}

pub(super) struct Join {
    pub(super) left: RowOp,
    pub(super) right: RowOp,
    pub(super) right_slots: Vec<Slot>,
    /// The keys of both sides, if the right one is read once and kept. Otherwise it runs for each left row.
    pub(super) keys: Option<[Vec<Slot>; 2]>,
    pub(super) kind: JoinKind,
    pub(super) on: Option<RowExpr>,
}

pub(super) struct Sort {
    pub(super) input: RowOp,
    pub(super) slots: Vec<Slot>,
    /// With DESC and NULLS FIRST.
    pub(super) keys: Vec<(Slot, bool, bool)>,
    /// The keys by which the input is sorted, and the number of rows that are wanted.
    pub(super) presorted: Option<(Vec<Slot>, u64)>,
}

impl RowOp {
    /// Returns `false` if the sink stopped it.
    #[inline]
    pub(super) fn run<'a>(&self, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        match self {
            RowOp::Values(rows) => each(rows, |row| frame.assign(row).and_then(|()| sink(frame))),
            RowOp::Scan(scan) => scan.run(frame, sink),
            RowOp::Working(columns) => working(columns, frame, sink),
            RowOp::Filter(input, predicate) => input.run(frame, &mut |frame| {
                if predicate.eval(frame)? == Cell::TRUE { sink(frame) } else { Ok(true) }
            }),
            RowOp::Project(input, assignments) => {
                input.run(frame, &mut |frame| frame.assign(assignments).and_then(|()| sink(frame)))
            }
            RowOp::Join(join) => join.run(frame, sink),
            RowOp::Aggregate(aggregate) => aggregate.run(frame, sink),
            RowOp::Sort(sort) => sort.run(frame, sink),
            RowOp::Limit(input, counts) => limit(input, counts, frame, sink),
            RowOp::Distinct(input, slots) => distinct(input, slots, frame, sink),
            RowOp::Append(inputs) => each(inputs, |input| input.run(frame, sink)),
            RowOp::Write(input, write) => write.run(input, frame, sink),
        }
    }
}

/// Calls `f` until it returns `false`, and returns whether it never did.
#[inline]
pub(super) fn each<T>(items: impl IntoIterator<Item = T>, mut f: impl FnMut(T) -> Step<bool>) -> Step<bool> {
    for item in items {
        if !f(item)? {
            return Ok(false);
        }
    }
    Ok(true)
}

#[inline(never)]
fn working<'a>(columns: &[(usize, Slot)], frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
    each(frame.working, |batch| {
        each(0..batch.row_count, |row| {
            frame.spend(1)?;
            for (column, slot) in columns {
                let cell = frame.store(&datum_at(&*batch.columns[*column], slot.ty, row)?, slot.ty)?;
                frame.set(*slot, cell);
            }
            sink(frame)
        })
    })
}

#[inline(never)]
fn limit<'a>(
    input: &RowOp,
    [limit, offset]: &[Option<RowExpr>; 2],
    frame: &mut Frame<'a>,
    sink: Sink<'_, 'a>,
) -> Step<bool> {
    let mut count =
        |expr: &Option<RowExpr>, none: u64| match expr.as_ref().map(|it| it.eval(frame)).transpose()? {
            Some(Cell::Word(count)) => u64::try_from(count).map_err(|_| Stop::Fallback),
            _ => Ok(none),
        };
    let (mut skip, mut give, mut wants_more) = (count(offset, 0)?, count(limit, u64::MAX)?, true);
    if give > 0 {
        input.run(frame, &mut |frame| {
            match skip {
                0 => (give, wants_more) = (give - 1, sink(frame)?),
                _ => skip -= 1,
            }
            Ok(wants_more && give > 0)
        })?;
    }
    Ok(wants_more)
}

#[inline(never)]
fn distinct<'a>(input: &RowOp, slots: &[Slot], frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
    let mut seen = BTreeSet::new();
    input.run(frame, &mut |frame| {
        frame.group_key(slots)?;
        if seen.insert(frame.scratch.key.clone()) { sink(frame) } else { Ok(true) }
    })
}

impl Join {
    #[inline(never)]
    fn run<'a>(&self, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        let Some([left_keys, right_keys]) = &self.keys else {
            return self
                .left
                .run(frame, &mut |frame| self.probe(frame, sink, |frame, pair| self.right.run(frame, pair)));
        };
        let (mut saved, mut row_count) = (Vec::new(), 0);
        let mut by_key: BTreeMap<Vec<u8>, Vec<usize>> = BTreeMap::new();
        self.right.run(frame, &mut |frame| {
            if !frame.group_key(right_keys)? {
                by_key.entry(frame.scratch.key.clone()).or_default().push(row_count);
                frame.save(&self.right_slots, &mut saved)?;
                row_count += 1;
            }
            Ok(true)
        })?;
        self.left.run(frame, &mut |frame| {
            frame.group_key(left_keys)?;
            let rows = by_key.get(&frame.scratch.key).into_iter().flatten();
            self.probe(frame, sink, |frame, pair| {
                each(rows, |row| {
                    frame.restore(&self.right_slots, &saved, *row);
                    pair(frame)
                })
            })
        })
    }

    /// Joins the current left row with the right rows that `candidates` pushes.
    fn probe<'a>(
        &self,
        frame: &mut Frame<'a>,
        sink: Sink<'_, 'a>,
        candidates: impl FnOnce(&mut Frame<'a>, Sink<'_, 'a>) -> Step<bool>,
    ) -> Step<bool> {
        let mut is_matched = false;
        let wants_more = candidates(frame, &mut |frame| {
            frame.spend(1)?;
            if !frame.passes(&self.on)? {
                return Ok(true);
            }
            is_matched = true;
            Ok(self.kind.has_right() && sink(frame)?)
        })?;
        match (self.kind, is_matched) {
            (JoinKind::Left, false) => {
                self.right_slots.iter().for_each(|slot| frame.set(*slot, Cell::Null));
                sink(frame)
            }
            (JoinKind::Semi, true) | (JoinKind::Anti, false) => sink(frame),
            (JoinKind::Semi | JoinKind::Anti, _) => Ok(true),
            _ => Ok(wants_more),
        }
    }
}

impl Sort {
    #[inline(never)]
    fn run<'a>(&self, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        let (mut saved, mut order, mut last_group) = (Vec::new(), Vec::new(), None);
        self.input.run(frame, &mut |frame| {
            if let Some((prefix, _)) = self.presorted.as_ref().filter(|it| order.len() as u64 + 1 >= it.1) {
                frame.group_key(prefix)?;
                if *last_group.get_or_insert_with(|| frame.scratch.key.clone()) != frame.scratch.key {
                    return Ok(false);
                }
            }
            frame.scratch.key.clear();
            for &(slot, descending, nulls_first) in &self.keys {
                let cell = frame.get(slot);
                frame.scratch.key.push(u8::from((cell == Cell::Null) != nulls_first));
                frame.scratch.arena.push_key(&mut frame.scratch.key, cell, slot.ty, descending)?;
            }
            order.push((frame.keep_key(), order.len()));
            frame.save(&self.slots, &mut saved).map(|()| true)
        })?;
        order.sort_by_key(|it| frame.scratch.arena.get(it.0));
        each(order, |(_, row)| {
            frame.restore(&self.slots, &saved, row);
            sink(frame)
        })
    }
}
