//! Measures a shard's load, and finds the position that halves its load or its size.

use super::Leader;
use super::rows::{self, AllRows, Version};
use crate::host::TICKS_PER_SECOND;
use crate::key::Route;
use crate::message::{FindSplit, ShardResult, SplitPoint, StoredRow, decoded};
use orrery_base::hash::hash64;
use orrery_base::sharding::Position;
use orrery_base::{Cx, TreeId};
use std::collections::VecDeque;

const SAMPLE_COUNT: usize = 128;
/// The load is the mean over so many seconds.
const WINDOW_SECONDS: usize = 10;

#[derive(Default)]
pub(super) struct LoadMeter {
    ticks: u64,
    count: u64,
    /// The count at the end of each of the last seconds.
    totals: VecDeque<u64>,
    /// The positions of some recent operations, the oldest first.
    samples: VecDeque<Position>,
}

impl LoadMeter {
    pub fn record(&mut self, route: Route, key: &[u8]) {
        self.count += 1;
        // A fixed stride could meet the same step of each transaction.
        if hash64(self.count, &[]).is_multiple_of(16) {
            self.samples.push_back(route.boundary(key));
            self.samples.drain(..self.samples.len().saturating_sub(SAMPLE_COUNT));
        }
    }

    pub fn tick(&mut self) {
        if self.ticks.is_multiple_of(TICKS_PER_SECOND) {
            self.totals.push_back(self.count);
            self.totals.drain(..self.totals.len().saturating_sub(WINDOW_SECONDS + 1));
        }
        self.ticks += 1;
    }

    /// Operations a second.
    pub fn rate(&self) -> Option<u64> {
        (self.totals.back()? - self.totals.front()?).checked_div(self.totals.len() as u64 - 1)
    }
}

impl Leader {
    pub(super) async fn find_split(
        &self,
        cx: &Cx,
        FindSplit { by_load }: FindSplit,
    ) -> ShardResult<SplitPoint> {
        let samples = match by_load {
            true => Vec::from(self.state.with(|state| state.meter.samples.clone())),
            false => self.sample_rows(cx).await?,
        };
        // Load that moves along the keys, as that of appends or of a scan, would all go to one side.
        let (earlier, later) = samples.split_at(samples.len() / 2);
        let helps = |at: &&Position| match by_load {
            true => [earlier, later].iter().all(|half| 4 * smaller_side(half, at) >= half.len().max(1)),
            false => smaller_side(&samples, at) > 0,
        };
        let best = samples.iter().max_by_key(|at| smaller_side(&samples, at));
        Ok(SplitPoint { at: best.filter(helps).cloned() })
    }

    /// Returns positions at equal distances in bytes, or none if the shard is not too large after all.
    async fn sample_rows(&self, cx: &Cx) -> ShardResult<Vec<Position>> {
        // In memory, a row counts as often as it was written.
        self.store.checkpoint(cx).await?;
        if self.report().is_none_or(|report| report.bytes() <= self.router.config.policy.split_bytes) {
            return Ok(Vec::new());
        }
        let span = self.descriptor()?.span;
        let snapshot = self.begin()?;
        let mut all_rows = AllRows::of(&snapshot);
        let mut samples = Vec::new();
        let mut stride = 1;
        let mut bytes = 0;
        while let Some(batch) = all_rows.next(cx, &snapshot, |position| span.contains(position)).await? {
            for StoredRow { tree, key, value } in batch {
                let Some(value) = value.filter(|_| rows::is_user_tree(TreeId(tree))) else { continue };
                bytes += key.len() + value.len();
                while bytes >= (samples.len() + 1) * stride {
                    samples.push(decoded::<Version>(&value)?.route.boundary(&key));
                    if samples.len() == 2 * SAMPLE_COUNT {
                        samples = samples.into_iter().skip(1).step_by(2).collect();
                        stride *= 2;
                    }
                }
            }
        }
        Ok(samples)
    }
}

fn smaller_side(samples: &[Position], at: &Position) -> usize {
    let below = samples.iter().filter(|sample| *sample < at).count();
    below.min(samples.len() - below)
}
