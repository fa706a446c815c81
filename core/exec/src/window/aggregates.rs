//! Aggregates as window functions.

use super::frames::{Block, Frames};
use crate::memory::Reservation;
use arrow_array::{ArrayRef, BooleanArray, UInt32Array};
use orrery_base::{Cx, Result};
use orrery_expr::eval::sizes::{is_variable, longest};
use orrery_expr::functions::aggregates::{FramedRows, SegmentTree};
use orrery_expr::functions::{Aggregate, GroupedAccumulator, RunningGroups};
use orrery_expr::{Expr, FrameExclude, WindowCall};
use orrery_types::columns::ColumnBuilder;
use orrery_types::{SqlType, kernels};

/// Pairs of row and frame folded in at once, and the bytes of their arguments.
const PAIR_COUNT: usize = 65_536;
const PAIR_BYTES_MAX: usize = 8 << 20;
/// Frames finished at once where each result may be long, as that of `string_agg`.
const LONG_RESULT_COUNT: usize = 64;
/// Frames of up to so many rows on average are folded row by row, which rounds floats as PostgreSQL does.
const SHORT_FRAME_ROW_COUNT: usize = 32;
/// Frames that are taken from a segment tree at once.
const TREE_FRAME_COUNT: usize = 1024;

/// What an aggregate is computed over.
pub(super) struct Input<'a> {
    pub(super) args: &'a [ArrayRef],
    pub(super) selected: Option<&'a BooleanArray>,
    pub(super) frames: &'a Frames,
    pub(super) block: &'a Block,
    pub(super) reservation: &'a mut Reservation,
    /// What the reservation holds without the aggregate's states and results.
    pub(super) held_bytes: usize,
}

impl Input<'_> {
    /// Errors: 53200.
    fn hold(&mut self, byte_count: usize) -> Result<()> {
        self.reservation.hold(self.held_bytes + byte_count).map(drop)
    }
}

/// An aggregate over frames. Frames that follow one another and are the same are computed once; frames that only grow are
/// continued, not begun anew; long ones that slide come from a segment tree. Returns the frames' values, and for each row which is its own.
pub(super) async fn aggregated(
    cx: &Cx,
    function: &'static Aggregate,
    call: &WindowCall,
    input: Input<'_>,
) -> Result<(ArrayRef, UInt32Array)> {
    let (frames, block) = (input.frames, input.block);
    let types: Vec<SqlType> = call.args.iter().map(Expr::ty).collect();
    let shared = frames.exclude == FrameExclude::Nothing;
    // The rows whose frames are computed, and for each row which of them is its own.
    let mut owners: Vec<usize> = Vec::new();
    let mut frame_of: Vec<u32> = Vec::with_capacity(block.row_count);
    for row in 0..block.row_count {
        let same = shared && row > 0 && frames.bounds[row] == frames.bounds[row - 1];
        if !same {
            owners.push(row);
        }
        frame_of.push(owners.len() as u32 - 1);
    }
    let grows = |pair: &[usize]| {
        let (before, now) = (frames.bounds[pair[0]], frames.bounds[pair[1]]);
        block.start(pair[0]) != block.start(pair[1]) || before.0 == now.0 && before.1 <= now.1
    };
    let pairs: usize = owners.iter().map(|row| frames.bounds[*row].1 - frames.bounds[*row].0).sum();
    let values = if shared && pairs > 2 * block.row_count && owners.windows(2).all(grows) {
        let growing = Growing {
            states: (function.accumulator)(&types),
            input,
            frame_count_max: if !is_variable(call.ty) || call.ty.is_numeric() {
                PAIR_COUNT
            } else {
                LONG_RESULT_COUNT
            },
            rows: Vec::new(),
            groups: Vec::new(),
            begins: Vec::new(),
            values: ColumnBuilder::new(call.ty, owners.len()),
        };
        growing.run(cx, &owners).await?
    } else if function.has_small_state()
        && pairs > (SHORT_FRAME_ROW_COUNT * owners.len()).max(2 * block.row_count)
    {
        by_segment_tree(cx, (function.accumulator)(&types), input, &owners, call.ty).await?
    } else {
        each_frame(cx, (function.accumulator)(&types), input, &owners).await?
    };
    Ok((values, UInt32Array::from(frame_of)))
}

async fn by_segment_tree(
    cx: &Cx,
    states: Box<dyn GroupedAccumulator>,
    mut input: Input<'_>,
    owners: &[usize],
    ty: SqlType,
) -> Result<ArrayRef> {
    let Input { args, selected, frames, block, .. } = input;
    let mut tree = SegmentTree::new(args, selected, block.row_count);
    let mut values = ColumnBuilder::new(ty, owners.len());
    // Each result may be a copy of the longest argument.
    let row_bytes: usize = args.iter().map(|arg| longest(arg).len()).sum();
    for owners in owners.chunks((PAIR_BYTES_MAX / row_bytes.max(1)).clamp(1, TREE_FRAME_COUNT)) {
        cx.charge((256 + row_bytes) * owners.len()).await?;
        let frames = Vec::from_iter(owners.iter().map(|owner| frames.ranges(block, *owner)));
        states.over_frames(FramedRows { tree: &mut tree, args, frames: &frames }, &mut values)?;
        input.hold(tree.memory_bytes() + values.byte_count())?;
    }
    values.finish()
}

async fn each_frame(
    cx: &Cx,
    mut states: Box<dyn GroupedAccumulator>,
    mut input: Input<'_>,
    owners: &[usize],
) -> Result<ArrayRef> {
    let Input { args, selected, frames, block, .. } = input;
    let (mut rows, mut groups): (Vec<u32>, Vec<u32>) = (Vec::new(), Vec::new());
    // Each pair is a copy of its row's arguments.
    let row_bytes: usize = args.iter().map(|it| longest(it).len()).sum();
    let pair_count = PAIR_COUNT.min(PAIR_BYTES_MAX / row_bytes.max(1));
    for (group, owner) in owners.iter().enumerate() {
        for row in frames.rows(block, *owner) {
            rows.push(row as u32);
            groups.push(group as u32);
            if rows.len() >= pair_count {
                cx.charge(16 * rows.len()).await?;
                fold(&mut *states, args, selected, &rows, &groups, owners.len())?;
                input.hold(states.memory_bytes())?;
                (rows, groups) = (Vec::new(), Vec::new());
            }
        }
    }
    fold(&mut *states, args, selected, &rows, &groups, owners.len())?;
    states.finish(owners.len())
}

/// The rows of these numbers: their arguments, and which are selected.
fn taken(
    args: &[ArrayRef],
    selected: Option<&BooleanArray>,
    rows: &[u32],
) -> Result<(Vec<ArrayRef>, Option<BooleanArray>)> {
    let places = UInt32Array::from(rows.to_vec());
    let args = args.iter().map(|arg| kernels::take(arg, &places)).collect::<Result<_>>()?;
    let is_selected = |selected: &BooleanArray| {
        BooleanArray::from_iter(rows.iter().map(|row| Some(selected.value(*row as usize))))
    };
    Ok((args, selected.map(is_selected)))
}

/// Folds pairs of row and group in.
fn fold(
    states: &mut dyn GroupedAccumulator,
    args: &[ArrayRef],
    selected: Option<&BooleanArray>,
    rows: &[u32],
    groups: &[u32],
    group_count: usize,
) -> Result<()> {
    let (args, selected) = taken(args, selected, rows)?;
    states.update(&args, groups, selected.as_ref(), group_count)
}

/// Frames of which each holds the one before: each row is folded in once.
struct Growing<'a> {
    states: Box<dyn GroupedAccumulator>,
    input: Input<'a>,
    frame_count_max: usize,
    /// The rows that were not folded in yet, with their frames, and which of these begin anew.
    rows: Vec<u32>,
    groups: Vec<u32>,
    begins: Vec<bool>,
    values: ColumnBuilder,
}

impl Growing<'_> {
    async fn run(mut self, cx: &Cx, owners: &[usize]) -> Result<ArrayRef> {
        let (frames, block) = (self.input.frames, self.input.block);
        let mut reached = None;
        for owner in owners {
            let (low, high) = frames.bounds[*owner];
            let known = reached.filter(|(start, _)| *start == block.start(*owner));
            self.begins.push(known.is_none());
            let from = known.map_or(low, |(_, end)| end);
            for row in from..high {
                if self.rows.len() >= PAIR_COUNT {
                    self.fold(cx, false).await?;
                    self.begins.push(false);
                }
                self.rows.push(row as u32);
                self.groups.push(self.begins.len() as u32 - 1);
            }
            if self.rows.len() + self.begins.len() >= PAIR_COUNT || self.begins.len() >= self.frame_count_max
            {
                self.fold(cx, true).await?;
            }
            reached = Some((block.start(*owner), high.max(from)));
        }
        self.fold(cx, true).await?;
        self.values.finish()
    }

    async fn fold(&mut self, cx: &Cx, is_whole: bool) -> Result<()> {
        cx.charge(16 * self.rows.len() + 64 * self.begins.len()).await?;
        let (args, selected) = taken(self.input.args, self.input.selected, &self.rows)?;
        let (groups, begins) = (&self.groups, &self.begins);
        let rows = RunningGroups { args: &args, groups, selected: selected.as_ref(), begins, is_whole };
        self.states.run_on(&rows, &mut self.values)?;
        self.rows.clear();
        self.groups.clear();
        self.begins.clear();
        self.input.hold(self.values.byte_count())
    }
}
