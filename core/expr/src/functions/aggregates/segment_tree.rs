//! A segment tree of an aggregate's states, for windows whose frames slide. A frame takes a few rows at its ends, and one state for each
//! level of the tree between them.
//!
//! Rows and states are folded in from left to right. A node is computed when a frame first covers it, so rows that are in no frame
//! together are never combined, and cannot overflow.

use super::{State, damaged};
use crate::functions::Value;
use crate::functions::kernel::Arg;
use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_buffer::NullBuffer;
use orrery_base::Result;
use orrery_types::columns::ColumnBuilder;
use std::ops::Range;

/// A node of the lowest level has so many rows.
const LEAF_ROW_COUNT: usize = 8;

/// The rows of a frame: up to three ascending ranges, because EXCLUDE cuts out some.
pub type FrameRanges = [Range<usize>; 3];

/// The states of the nodes, as [`State::write`] leaves them.
pub struct SegmentTree {
    bytes: Vec<u8>,
    /// For each level, where its nodes are in `bytes`. An empty range marks one that was not computed yet.
    levels: Vec<Vec<Range<usize>>>,
    /// The rows that pass the filter and have no NULL argument; `None` if all do.
    counted: Option<NullBuffer>,
}

/// Some frames over the rows of a tree.
pub struct FramedRows<'a> {
    pub tree: &'a mut SegmentTree,
    /// The arguments from which the tree was made.
    pub args: &'a [ArrayRef],
    pub frames: &'a [FrameRanges],
}

impl SegmentTree {
    pub fn new(args: &[ArrayRef], selected: Option<&BooleanArray>, row_count: usize) -> Self {
        let mut counted = selected.map(|selected| NullBuffer::new(selected.values().clone()));
        for nulls in args.iter().map(Array::logical_nulls).chain(selected.map(Array::logical_nulls)) {
            counted = NullBuffer::union(counted.as_ref(), nulls.as_ref());
        }
        let node_counts = std::iter::successors(Some(row_count / LEAF_ROW_COUNT), |count| Some(count / 2));
        let levels = node_counts.take_while(|count| *count > 0).map(|count| vec![0..0; count]).collect();
        SegmentTree { bytes: Vec::new(), levels, counted }
    }

    pub fn memory_bytes(&self) -> usize {
        self.bytes.capacity() + self.levels.iter().map(|level| size_of_val(&level[..])).sum::<usize>()
    }
}

/// See [`crate::functions::GroupedAccumulator::over_frames`].
pub(super) fn over_frames<S: State>(
    config: &S::Config,
    FramedRows { tree, args, frames }: FramedRows<'_>,
    into: &mut ColumnBuilder,
) -> Result<()> {
    let values = Vec::from_iter(args.iter().cloned().map(Value::Array));
    let args = values.iter().map(Arg::new).collect::<Result<Vec<_>>>()?;
    let mut folder = Folder::<S> { tree, config, args: &args };
    for frame in frames {
        let mut state = S::default();
        for rows in frame.iter().filter(|rows| !rows.is_empty()) {
            folder.add_range(&mut state, rows.clone())?;
        }
        into.push(&state.finish(config)?)?;
    }
    Ok(())
}

struct Folder<'a, S: State> {
    tree: &'a mut SegmentTree,
    config: &'a S::Config,
    args: &'a [Arg<'a>],
}

impl<S: State> Folder<'_, S> {
    fn add_range(&mut self, state: &mut S, rows: Range<usize>) -> Result<()> {
        let (mut leaf, end_leaf) = (rows.start.div_ceil(LEAF_ROW_COUNT), rows.end / LEAF_ROW_COUNT);
        if leaf >= end_leaf {
            return self.add_rows(state, rows);
        }
        self.add_rows(state, rows.start..leaf * LEAF_ROW_COUNT)?;
        while leaf < end_leaf {
            // This is the highest node that begins at the leaf and ends within the range.
            let level = leaf.trailing_zeros().min((end_leaf - leaf).ilog2()) as usize;
            self.add_node(state, level, leaf >> level)?;
            leaf += 1 << level;
        }
        self.add_rows(state, end_leaf * LEAF_ROW_COUNT..rows.end)
    }

    fn add_rows(&self, state: &mut S, rows: Range<usize>) -> Result<()> {
        let is_counted =
            |row: &usize| self.tree.counted.as_ref().is_none_or(|counted| counted.is_valid(*row));
        rows.filter(is_counted).try_for_each(|row| state.add(self.config, self.args, row))
    }

    #[inline]
    fn add_node(&mut self, state: &mut S, level: usize, node: usize) -> Result<()> {
        if self.tree.levels[level][node].is_empty() {
            self.compute(level, node)?;
        }
        let mut bytes = &self.tree.bytes[self.tree.levels[level][node].clone()];
        state.merge(self.config, &mut bytes).ok_or_else(damaged)?
    }

    #[cold]
    fn compute(&mut self, level: usize, node: usize) -> Result<()> {
        let mut state = S::default();
        match level.checked_sub(1) {
            None => self.add_rows(&mut state, node * LEAF_ROW_COUNT..(node + 1) * LEAF_ROW_COUNT)?,
            Some(below) => {
                (2 * node..2 * node + 2).try_for_each(|child| self.add_node(&mut state, below, child))?
            }
        }
        let start = self.tree.bytes.len();
        state.write(&mut self.tree.bytes);
        self.tree.levels[level][node] = start..self.tree.bytes.len();
        Ok(())
    }
}
