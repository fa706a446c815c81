//! Rounds of garbage collection. Each finds the oldest snapshot of the nodes that answer, and tells the shards what they
//! may delete.
//!
//! After an erasure, rounds come quickly and retain nothing, until all from before it is deleted. Then the
//! shards wipe their files.

use super::{Controller, FLOOR_KEY};
use crate::host::TICKS_PER_SECOND;
use crate::map::ShardMap;
use crate::message::{Call, Collect, Garbage, Scrub, ShardResult, Stop};
use orrery_base::codec::Stored;
use orrery_base::kv::{self, KeyRange, ReadMode, Transaction};
use orrery_base::task::join_all;
use orrery_base::{Cx, Timestamp, TreeId, probe};
use orrery_store::Member;
use orrery_store::sharded::{ERASED_KEY, SHARD_DECISIONS, SHARD_MAP};
use std::collections::BTreeSet;
use std::ops::Bound;

#[derive(Default)]
pub(super) struct Collector {
    garbage: Garbage,
    census: Census,
    /// The census takes its next step when the horizon has passed this time.
    census_time: Timestamp,
    erasure: Option<PendingErasure>,
}

/// The time between two looks for an erasure, and between the rounds for it.
const ERASURE_TICKS: u64 = TICKS_PER_SECOND / 2;

struct PendingErasure {
    number: u64,
    /// A time after the erasure's commit.
    time: Timestamp,
    /// A census that began after it has ended.
    has_census: bool,
    is_collected: bool,
}

/// The steps to finding the trees that were dropped, or whose creation was rolled back.
#[derive(Default)]
enum Census {
    #[default]
    None,
    /// It waits for the transactions that have made the trees below this number.
    Counted { below: u32 },
    /// It waits for the snapshots that have more of them than these.
    Listed { below: u32, live: BTreeSet<u32> },
}

impl Collector {
    pub async fn run_round(&mut self, controller: &Controller, cx: &Cx) -> ShardResult<()> {
        let router = &controller.router;
        self.until_due(controller, cx).await?;
        controller.until_informed().await?;
        let map = controller.until(|map, _| Some(map.clone())).await?;
        if let Some(PendingErasure { number, is_collected: true, .. }) = self.erasure
            && scrub(controller, cx, &map, number).await?
        {
            self.erasure = None;
        }
        let horizon = self.find_horizon(controller, cx).await?;
        self.garbage.horizon = horizon;
        if horizon > self.census_time {
            self.advance_census(controller, cx, map.tree_count).await?;
        }
        let mut oldest = horizon;
        // The shards collect one after the other, so that this takes little from the users.
        for shard in &map.shards {
            let request = Collect { span: shard.span.clone(), garbage: self.garbage.clone() };
            oldest = match router.ask_shard(cx, shard, request).await {
                Ok(Some(collected)) => oldest.min(collected.oldest_start),
                // A shard that has not answered may have any intent, so all decisions stay.
                Ok(None) | Err(_) => Timestamp::ZERO,
            };
        }
        // A decision has the position of a row, so an erasure waits for its deletion too.
        let deleted_before = std::mem::replace(&mut self.garbage.decisions_before, oldest).min(oldest);
        if let Some(erasure) = &mut self.erasure {
            erasure.is_collected |= erasure.has_census && deleted_before > erasure.time;
        }
        delete_decisions(controller, cx, oldest).await
    }

    async fn find_horizon(&self, controller: &Controller, cx: &Cx) -> ShardResult<Timestamp> {
        let router = &controller.router;
        let is_hurried = self.erasure.as_ref().is_some_and(|erasure| !erasure.is_collected);
        let retention = if is_hurried { 0 } else { router.config.policy.retention_micros };
        let mut nodes =
            controller.until(|_, registry| Some(BTreeSet::from_iter(registry.live_nodes()))).await?;
        // Only this node's transactions make trees and have their decisions in the metadata group.
        nodes.insert(router.config.number);
        let now = controller.close_time(cx).await?.time;
        let mut horizon = Timestamp::from_micros(now.micros().saturating_sub(retention));
        let calls =
            Vec::from_iter(nodes.into_iter().map(|node| router.call::<Timestamp>(cx, node, Call::Oldest {})));
        for oldest in join_all(calls).await {
            horizon = horizon.min(oldest?.ok_or(Stop::Retry)?);
        }
        Ok(horizon)
    }

    async fn until_due(&mut self, controller: &Controller, cx: &Cx) -> ShardResult<()> {
        for _ in 0..controller.router.config.policy.collect_ticks.div_ceil(ERASURE_TICKS) {
            controller.router.sleep(cx, ERASURE_TICKS * Member::TICK_MICROS).await?;
            let txn = controller.begin()?;
            // Erasures are taken one at a time, so that a stream of erasures does not keep the first from ending.
            if self.erasure.is_none()
                && let Some(last) = txn.erasures(cx, txn.erased_in_shards(cx).await?).await?.last()
            {
                let erasure = PendingErasure {
                    number: last.number,
                    time: txn.snapshot_timestamp(),
                    has_census: false,
                    is_collected: false,
                };
                self.erasure = Some(erasure);
                self.census = Census::None;
            }
            if self.erasure.is_some() {
                break;
            }
        }
        Ok(())
    }

    async fn advance_census(&mut self, controller: &Controller, cx: &Cx, tree_count: u32) -> ShardResult<()> {
        let TreeId(first_number) = TreeId::FIRST_USER;
        let next = match std::mem::take(&mut self.census) {
            Census::None => Census::Counted { below: first_number + tree_count },
            Census::Counted { below } => {
                let trees = controller.begin()?.sharded_trees(cx, ReadMode::Snapshot).await?;
                Census::Listed { below, live: trees.values().map(|tree| tree.number).collect() }
            }
            Census::Listed { below, live } => {
                self.garbage.trees_below = below;
                self.garbage.live_trees = live;
                self.erasure.iter_mut().for_each(|erasure| erasure.has_census = true);
                return Ok(());
            }
        };
        self.census_time = controller.close_time(cx).await?.time;
        self.census = next;
        Ok(())
    }
}

/// Returns whether all shards are wiped, and records that.
async fn scrub(controller: &Controller, cx: &Cx, map: &ShardMap, erasure: u64) -> ShardResult<bool> {
    let mut is_done = map.transfer.is_none();
    for shard in &map.shards {
        // A shard that does not answer is asked again in the next round.
        let request = Scrub { span: shard.span.clone(), erasure };
        is_done &= matches!(controller.router.ask_shard(cx, shard, request).await, Ok(true));
    }
    if is_done {
        probe!(cx.hooks(), "shards: an erasure is complete");
        let txn = controller.begin()?;
        txn.put(SHARD_MAP, ERASED_KEY, &erasure.to_bytes())?;
        txn.commit(cx).await?;
    }
    Ok(is_done)
}

async fn delete_decisions(controller: &Controller, cx: &Cx, before: Timestamp) -> ShardResult<()> {
    let mut unread = KeyRange { start: Bound::Unbounded, end: Bound::Excluded(before.to_bytes()) };
    loop {
        let txn = controller.begin()?;
        let rows = orrery_store::read_rows(cx, &txn, SHARD_DECISIONS, &mut unread).await?;
        if rows.is_empty() {
            return Ok(());
        }
        probe!(cx.hooks(), "shards: commit decisions are deleted");
        rows.iter().try_for_each(|(key, _)| txn.delete(SHARD_DECISIONS, key))?;
        let floor = kv::value_of(cx, &*txn, SHARD_MAP, FLOOR_KEY, ReadMode::Current).await?;
        txn.put(SHARD_MAP, FLOOR_KEY, &floor.unwrap_or_default().max(before.to_bytes()))?;
        txn.commit(cx).await?;
    }
}
