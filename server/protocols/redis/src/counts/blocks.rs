//! A sorted set's order cut into blocks, with their sizes in a Fenwick tree.

use crate::Bytes;
use std::cmp::Ordering;

/// A place in the order of a sorted set.
#[derive(Clone)]
pub(crate) struct Point {
    pub score: f64,
    /// As the index has it.
    pub member: Bytes,
}

pub(crate) struct Blocks {
    /// Where each block starts. The first starts before all members.
    starts: Vec<Point>,
    sizes: Vec<i64>,
    /// Element `i` is the sum of the sizes from `i & (i + 1)` through `i`.
    sums: Vec<i64>,
}

impl Point {
    pub fn first() -> Point {
        Point { score: f64::NEG_INFINITY, member: Bytes::default() }
    }

    /// As in SQL, the two zeros are equal. No score is NaN unless SQL has stored one, which sorts last.
    fn order(&self, other: &Point) -> Ordering {
        let by_score = self
            .score
            .partial_cmp(&other.score)
            .unwrap_or_else(|| self.score.is_nan().cmp(&other.score.is_nan()));
        by_score.then_with(|| self.member.cmp(&other.member))
    }
}

impl Blocks {
    /// One block with all members.
    pub fn whole(size: i64) -> Blocks {
        Blocks { starts: vec![Point::first()], sizes: vec![size], sums: vec![size] }
    }

    pub fn len(&self) -> usize {
        self.starts.len()
    }

    pub fn start(&self, block: usize) -> &Point {
        &self.starts[block]
    }

    pub fn size(&self, block: usize) -> i64 {
        self.sizes[block]
    }

    pub fn block_of(&self, point: &Point) -> usize {
        self.starts.partition_point(|start| start.order(point).is_le()) - 1
    }

    /// The block with the member of this rank, or the last block.
    pub fn block_of_rank(&self, rank: i64) -> usize {
        let mut block = 0;
        let mut left = rank;
        for step in (0..=self.len().ilog2()).rev().map(|bit| 1 << bit) {
            if let Some(&sum) = self.sums.get(block + step - 1).filter(|sum| **sum <= left) {
                left -= sum;
                block += step;
            }
        }
        block.min(self.len() - 1)
    }

    /// The number of members in the blocks before this one.
    pub fn count_before(&self, block: usize) -> i64 {
        let ends = std::iter::successors(Some(block), |end| Some(end & end.checked_sub(1)?));
        ends.take_while(|end| *end > 0).map(|end| self.sums[end - 1]).sum()
    }

    /// Counts a member that was added, with 1, or removed, with -1.
    pub fn adjust(&mut self, point: &Point, change: i64) {
        let mut place = self.block_of(point);
        self.sizes[place] += change;
        while let Some(sum) = self.sums.get_mut(place) {
            *sum += change;
            place |= place + 1;
        }
    }

    /// Cuts a block at members that are `step` apart, and drops the blocks that have become empty.
    pub fn split(&mut self, block: usize, cuts: Vec<Point>, step: i64) {
        let last_size = self.sizes[block] - step * cuts.len() as i64;
        self.sizes.splice(block..=block, std::iter::repeat_n(step, cuts.len()).chain([last_size]));
        self.starts.splice(block + 1..block + 1, cuts);
        let blocks =
            std::mem::take(&mut self.starts).into_iter().zip(std::mem::take(&mut self.sizes)).enumerate();
        (self.starts, self.sizes) =
            blocks.filter(|(place, (_, size))| *place == 0 || *size > 0).map(|(_, kept)| kept).unzip();
        self.sums.clone_from(&self.sizes);
        for place in 0..self.len() {
            let sum = self.sums[place];
            self.sums.get_mut(place | (place + 1)).into_iter().for_each(|parent| *parent += sum);
        }
    }
}
