//! Partitions, peers and frames of a block of rows.

use super::super::Batch;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::eval;
use orrery_expr::functions::EvalContext;
use orrery_expr::functions::aggregates::FrameRanges;
use orrery_expr::{Expr, Frame, FrameBound, FrameExclude, FrameMode};
use orrery_plan::SortKey;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::cmp::Ordering;

/// Whole partitions, one after the other.
pub struct Block {
    pub row_count: usize,
    /// For each row its partition's first row and the row after its last.
    partitions: Vec<(usize, usize)>,
    /// For each row the number of its group of peers.
    peers: Vec<usize>,
    /// Where each group of peers begins, and the end.
    peer_starts: Vec<usize>,
}

impl Block {
    /// Of partitions that begin at `starts`; `same` tells whether rows are peers.
    pub fn new(row_count: usize, starts: Vec<usize>, same: impl Fn(usize, usize) -> bool) -> Block {
        let mut partitions = Vec::with_capacity(row_count);
        let mut peers = Vec::with_capacity(row_count);
        let mut peer_starts = Vec::new();
        for (number, &start) in starts.iter().enumerate() {
            let end = starts.get(number + 1).copied().unwrap_or(row_count);
            for row in start..end {
                partitions.push((start, end));
                if row == start || !same(row - 1, row) {
                    peer_starts.push(row);
                }
                peers.push(peer_starts.len() - 1);
            }
        }
        peer_starts.push(row_count);
        Block { row_count, partitions, peers, peer_starts }
    }

    /// The first row of a row's partition.
    pub fn start(&self, row: usize) -> usize {
        self.partitions[row].0
    }

    /// The row after the last of a row's partition.
    pub fn end(&self, row: usize) -> usize {
        self.partitions[row].1
    }

    /// The number of a row's group of peers.
    pub fn peer(&self, row: usize) -> usize {
        self.peers[row]
    }

    /// The first of a row's peers.
    pub fn peer_start(&self, row: usize) -> usize {
        self.peer_starts[self.peers[row]]
    }

    /// The row after the last of a row's peers.
    pub fn peer_end(&self, row: usize) -> usize {
        self.peer_starts[self.peers[row] + 1]
    }

    /// A row's rank.
    pub fn rank(&self, row: usize) -> usize {
        self.peer_start(row) - self.start(row) + 1
    }
}

/// The frames of all rows of a block.
pub struct Frames {
    /// For each row the first row of its frame and the row after the last.
    pub bounds: Vec<(usize, usize)>,
    /// Which of those rows are left out.
    pub exclude: FrameExclude,
}

/// A bound with what it counts known.
enum Known {
    Unbounded,
    Current,
    Count { back: bool, count: usize },
    Distance { values: Vec<Datum>, limits: Vec<Datum> },
}

impl Frames {
    /// Errors: 22013 for bounds that are NULL or negative.
    pub fn of(
        frame: &Frame,
        order: &[SortKey],
        batch: &Batch,
        block: &Block,
        context: &EvalContext<'_>,
    ) -> Result<Frames> {
        let start = known(&frame.start, "starting", batch, context)?;
        let end = known(&frame.end, "ending", batch, context)?;
        let descending = order.first().is_some_and(|key| key.descending);
        let mut bounds = Vec::with_capacity(block.row_count);
        let mut last = (0, 0);
        for row in 0..block.row_count {
            let (last_low, last_high) = last;
            let low = low(&start, frame.mode, descending, block, (row, last_low));
            let high = high(&end, frame.mode, descending, block, (row, last_high));
            bounds.push((low, high.max(low)));
            last = (low, high);
        }
        Ok(Frames { bounds, exclude: frame.exclude })
    }

    /// The rows of a row's frame.
    pub fn rows(&self, block: &Block, row: usize) -> impl DoubleEndedIterator<Item = usize> + use<> {
        let [before, own, after] = self.ranges(block, row);
        before.chain(own).chain(after)
    }

    /// The same as ranges: the rows before those that are left out, the row itself if it stays among them, and the rows after them.
    pub fn ranges(&self, block: &Block, row: usize) -> FrameRanges {
        let (low, high) = self.bounds[row];
        let within = |first: usize, end: usize| first.clamp(low, high)..end.clamp(low, high);
        let left_out = match self.exclude {
            FrameExclude::Nothing => high..high,
            FrameExclude::CurrentRow => within(row, row + 1),
            FrameExclude::Group | FrameExclude::Ties => within(block.peer_start(row), block.peer_end(row)),
        };
        let own = if self.exclude == FrameExclude::Ties { within(row, row + 1) } else { 0..0 };
        [low..left_out.start, own, left_out.end..high]
    }
}

fn known(bound: &FrameBound, which: &str, batch: &Batch, context: &EvalContext<'_>) -> Result<Known> {
    let refuse = |what: &str| {
        let message = format!("frame {which} offset must not be {what}");
        Err(Error::new(
            if what == "null" {
                SqlState::NULL_VALUE_NOT_ALLOWED
            } else {
                SqlState::INVALID_PRECEDING_OR_FOLLOWING_SIZE
            },
            message,
        ))
    };
    match bound {
        FrameBound::Unbounded => Ok(Known::Unbounded),
        FrameBound::Current => Ok(Known::Current),
        FrameBound::Count { back, count } => match eval::constant(count, context)? {
            Datum::Int8(count) if count >= 0 => {
                Ok(Known::Count { back: *back, count: usize::try_from(count).unwrap_or(usize::MAX) })
            }
            Datum::Null => refuse("null"),
            _ => refuse("negative"),
        },
        FrameBound::Distance { distance, value, limit } => {
            let far = eval::constant(distance, context)?;
            if far.is_null() {
                return refuse("null");
            }
            if is_negative(&far) {
                return Err(Error::new(
                    SqlState::INVALID_PRECEDING_OR_FOLLOWING_SIZE,
                    "invalid preceding or following size in window function",
                ));
            }
            let all = |expr: &Expr| -> Result<Vec<Datum>> {
                let array = eval::evaluate_array(expr, &batch.columns, batch.row_count, context)?;
                (0..batch.row_count).map(|row| datum_at(&*array, expr.ty(), row)).collect()
            };
            Ok(Known::Distance { values: all(value)?, limits: all(limit)? })
        }
    }
}

fn is_negative(value: &Datum) -> bool {
    match value {
        Datum::Int2(value) => *value < 0,
        Datum::Int4(value) => *value < 0,
        Datum::Int8(value) => *value < 0,
        Datum::Float4(value) => *value < 0.0 || value.is_nan(),
        Datum::Float8(value) => *value < 0.0 || value.is_nan(),
        Datum::Numeric(value) => *value < orrery_types::numeric::Numeric::from_i64(0) || value.is_nan(),
        Datum::Interval(value) => {
            let days = i128::from(value.months) * 30 + i128::from(value.days);
            days * 86_400_000_000 + i128::from(value.micros) < 0
        }
        _ => false,
    }
}

fn is_nan(value: &Datum) -> bool {
    match value {
        Datum::Float8(value) => value.is_nan(),
        Datum::Numeric(value) => value.is_nan(),
        _ => false,
    }
}

/// The first row of a frame. A search for it starts at `near`.
fn low(
    bound: &Known,
    mode: FrameMode,
    descending: bool,
    block: &Block,
    (row, near): (usize, usize),
) -> usize {
    let (start, end) = (block.start(row), block.end(row));
    match bound {
        Known::Unbounded => start,
        Known::Current if mode == FrameMode::Rows => row,
        Known::Current => block.peer_start(row),
        Known::Count { back, count } if mode == FrameMode::Rows => {
            if *back {
                row.saturating_sub(*count).max(start)
            } else {
                row.saturating_add(*count).min(end)
            }
        }
        Known::Count { back, count } => match group(block, row, *back, *count) {
            Some(group) => block.peer_starts[group],
            None if *back => start,
            None => end,
        },
        Known::Distance { values, limits } => distance(values, limits, descending, block, row).map_or_else(
            || block.peer_start(row),
            |(range, before)| partition_point(range, near, |other| before(other, false)),
        ),
    }
}

/// The row after the last of a frame.
fn high(
    bound: &Known,
    mode: FrameMode,
    descending: bool,
    block: &Block,
    (row, near): (usize, usize),
) -> usize {
    let (start, end) = (block.start(row), block.end(row));
    match bound {
        Known::Unbounded => end,
        Known::Current if mode == FrameMode::Rows => row + 1,
        Known::Current => block.peer_end(row),
        Known::Count { back, count } if mode == FrameMode::Rows => {
            if *back {
                (row + 1).saturating_sub(*count).max(start)
            } else {
                row.saturating_add(*count).saturating_add(1).min(end)
            }
        }
        Known::Count { back, count } => match group(block, row, *back, *count) {
            Some(group) => block.peer_starts[group + 1],
            None if *back => start,
            None => end,
        },
        Known::Distance { values, limits } => distance(values, limits, descending, block, row).map_or_else(
            || block.peer_end(row),
            |(range, before)| partition_point(range, near, |other| before(other, true)),
        ),
    }
}

/// The group of peers so many before or after, if the partition has it.
fn group(block: &Block, row: usize, back: bool, count: usize) -> Option<usize> {
    let own = block.peer(row);
    let (first, last) = (block.peer(block.start(row)), block.peer(block.end(row) - 1));
    let group = if back { own.checked_sub(count)? } else { own.checked_add(count)? };
    (first..=last).contains(&group).then_some(group)
}

/// The rows of the partition whose order value is not NULL, and whether one of them is before the limit of `row` (or, when
/// asked so, at it). `None`: the row's own value is NULL.
fn distance<'a>(
    values: &'a [Datum],
    limits: &'a [Datum],
    descending: bool,
    block: &Block,
    row: usize,
) -> Option<(std::ops::Range<usize>, impl Fn(usize, bool) -> bool + use<'a>)> {
    if values[row].is_null() {
        return None;
    }
    let (mut low, mut high) = (block.start(row), block.end(row));
    // NULLs are together at one end.
    while values[low].is_null() {
        low = block.peer_end(low);
    }
    while values[high - 1].is_null() {
        high = block.peer_start(high - 1);
    }
    let limit = &limits[row];
    // Infinitely far before infinity: as PostgreSQL's `in_range`, on the far side of all numbers.
    let is_endless = limit.is_null() || is_nan(limit) && !is_nan(&values[row]);
    let before = move |other: usize, at_too: bool| {
        if is_endless {
            let is_nan = is_nan(&values[other]);
            return if descending { at_too || is_nan } else { at_too && !is_nan };
        }
        let order = values[other].order(limit);
        let order = if descending { order.reverse() } else { order };
        order == Ordering::Less || at_too && order == Ordering::Equal
    };
    Some((low..high, before))
}

/// The first row of the range that does not pass, or its end. It is found soonest if it is at `near`, or shortly after.
fn partition_point(range: std::ops::Range<usize>, near: usize, passes: impl Fn(usize) -> bool) -> usize {
    let (mut low, mut high) = (range.start, range.end);
    // A galloping search narrows the range with strides that double, and a binary search finishes.
    let (mut probe, mut stride) = (near.saturating_sub(1).max(low), 1);
    while probe < high {
        if passes(probe) {
            (low, probe, stride) = (probe + 1, probe + stride, 2 * stride);
        } else {
            high = probe;
        }
    }
    while low < high {
        let middle = low + (high - low) / 2;
        if passes(middle) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}
