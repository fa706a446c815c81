//! Measures a shard's load, and finds the position that halves its load or its size.

use super::Leader;
use super::rows::{AllRows, Version};
use crate::host::TICKS_PER_SECOND;
use crate::key::Route;
use crate::message::{Reply, Served, decoded};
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
    /// `count` at the end of each of the last seconds.
    totals: VecDeque<u64>,
    /// Of recent operations, the oldest first.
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
    pub(super) async fn find_split(&self, cx: &Cx, by_load: bool) -> Served {
        let samples = match by_load {
            true => Vec::from(self.state.with(|it| it.meter.samples.clone())),
            false => self.sample_rows(cx).await?,
        };
        // Load that moves along the keys, as that of appends or of a scan, would all go to one side.
        let (earlier, later) = samples.split_at(samples.len() / 2);
        let halves_load =
            |at: &Position| [earlier, later].iter().all(|it| 4 * smaller_side(it, at) >= it.len().max(1));
        let best = samples.iter().max_by_key(|it| smaller_side(&samples, it));
        Ok(Reply::Split {
            at: best
                .filter(|it| if by_load { halves_load(it) } else { smaller_side(&samples, it) > 0 })
                .cloned(),
        })
    }

    /// Positions at equal distances in bytes; none if it is not too large after all.
    async fn sample_rows(&self, cx: &Cx) -> Served<Vec<Position>> {
        // In memory, a row counts as often as it was written.
        self.store.checkpoint(cx).await?;
        if self.report().is_none_or(|it| it.bytes() <= self.router.config.policy.split_bytes) {
            return Ok(Vec::new());
        }
        let (span, snapshot) = (self.descriptor()?.span, self.begin()?);
        let (mut rows, mut samples, mut stride, mut bytes) = (AllRows::of(&snapshot), Vec::new(), 1, 0);
        while let Some(rows) = rows.next(cx, &snapshot, |it| span.contains(it)).await? {
            for (key, value) in rows
                .into_iter()
                .filter(|it| TreeId(it.tree) >= TreeId::FIRST_USER)
                .filter_map(|it| Some((it.key, it.value?)))
            {
                bytes += key.0.len() + value.0.len();
                while bytes >= (samples.len() + 1) * stride {
                    samples.push(decoded::<Version>(&value.0)?.route.boundary(&key.0));
                    if samples.len() == 2 * SAMPLE_COUNT {
                        (samples, stride) = (samples.into_iter().skip(1).step_by(2).collect(), 2 * stride);
                    }
                }
            }
        }
        Ok(samples)
    }
}

fn smaller_side(samples: &[Position], at: &Position) -> usize {
    let below = samples.iter().filter(|it| *it < at).count();
    below.min(samples.len() - below)
}
