//! Rounds of garbage collection. Each finds the oldest snapshot of the nodes that answer, and tells the shards what they may delete.
//!
//! After an erasure, rounds come quickly and retain nothing, until all from before it is deleted. Then the shards wipe their files.

use super::{Controller, FLOOR_KEY};
use crate::host::TICKS_PER_SECOND;
use crate::map::ShardMap;
use crate::message::{Call, Garbage, Reply, Request, Served, Stop};
use crate::wait::join_all;
use orrery_base::codec::Stored;
use orrery_base::kv::{KeyRange, ReadMode, Transaction};
use orrery_base::{Cx, Timestamp, TreeId, probe};
use orrery_store::Member;
use orrery_store::sharded::{ERASED_KEY, SHARD_MAP, SHARD_VERDICTS};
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

/// Between two looks for an erasure, and between the rounds for it.
const ERASURE_TICKS: u64 = TICKS_PER_SECOND / 2;

struct PendingErasure {
    number: u64,
    /// After its commit.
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
    Counted(u32),
    /// It waits for the snapshots that have more of them than these.
    Listed(u32, BTreeSet<u32>),
}

impl Collector {
    pub async fn run_round(&mut self, controller: &Controller, cx: &Cx) -> Served<()> {
        let (router, policy) = (&controller.router, &controller.router.config.policy);
        self.until_due(controller, cx).await?;
        controller.until_informed().await?;
        let (map, nodes) = controller
            .until(|map, registry| Some((map.clone(), Vec::from_iter(registry.live().map(|it| it.0)))))
            .await?;
        if let Some(PendingErasure { number, is_collected: true, .. }) = self.erasure
            && scrub(controller, cx, &map, number).await?
        {
            self.erasure = None;
        }
        let retention = if self.is_hurried() { 0 } else { policy.retention_micros };
        let now = controller.close_time(cx).await?.time;
        let mut horizon = Timestamp::from_micros(now.micros().saturating_sub(retention));
        // Only this node's transactions make trees and have their verdicts in the home, so it must answer.
        let nodes = BTreeSet::from_iter(nodes.into_iter().chain([router.config.number]));
        for reply in
            join_all(nodes.into_iter().map(|it| router.call(cx, it, Call::Oldest {})).collect()).await
        {
            let Some(Reply::Time { time }) = reply? else { return Err(Stop::Retry) };
            horizon = horizon.min(time);
        }
        self.garbage.horizon = horizon;
        if horizon > self.census_time {
            self.advance_census(controller, cx, map.tree_count).await?;
        }
        let mut oldest = horizon;
        // One after the other, so that it takes little from the users.
        for shard in &map.shards {
            let request = Request::Collect { span: shard.span.clone(), garbage: self.garbage.clone() };
            oldest = if let Ok(Reply::Time { time }) = router.ask_shard(cx, shard, request).await {
                oldest.min(time)
            } else {
                Timestamp::ZERO
            };
        }
        // A verdict has the position of a row.
        let deleted_before = std::mem::replace(&mut self.garbage.verdicts_before, oldest).min(oldest);
        self.erasure.iter_mut().for_each(|it| it.is_collected |= it.has_census && deleted_before > it.time);
        delete_verdicts(controller, cx, oldest).await
    }

    fn is_hurried(&self) -> bool {
        self.erasure.as_ref().is_some_and(|it| !it.is_collected)
    }

    async fn until_due(&mut self, controller: &Controller, cx: &Cx) -> Served<()> {
        for _ in 0..controller.router.config.policy.collect_ticks.div_ceil(ERASURE_TICKS) {
            controller.router.sleep(cx, ERASURE_TICKS * Member::TICK_MICROS).await?;
            let txn = controller.begin()?;
            // One at a time, so that a stream of erasures does not keep the first from ending.
            if self.erasure.is_none()
                && let Some(last) = txn.erasures(cx, txn.erased_in_shards(cx).await?).await?.last()
            {
                let erasure = PendingErasure {
                    number: last.number,
                    time: txn.snapshot_timestamp(),
                    has_census: false,
                    is_collected: false,
                };
                (self.erasure, self.census) = (Some(erasure), Census::None);
            }
            if self.erasure.is_some() {
                break;
            }
        }
        Ok(())
    }

    async fn advance_census(&mut self, controller: &Controller, cx: &Cx, tree_count: u32) -> Served<()> {
        let next = match std::mem::take(&mut self.census) {
            Census::None => Census::Counted(TreeId::FIRST_USER.0 + tree_count),
            Census::Counted(below) => {
                let trees = controller.begin()?.sharded_trees(cx, ReadMode::Snapshot).await?;
                Census::Listed(below, trees.values().map(|it| it.number).collect())
            }
            Census::Listed(below, live) => {
                (self.garbage.trees_below, self.garbage.live_trees) = (below, live);
                self.erasure.iter_mut().for_each(|it| it.has_census = true);
                return Ok(());
            }
        };
        (self.census_time, self.census) = (controller.close_time(cx).await?.time, next);
        Ok(())
    }
}

/// Returns whether all shards are wiped, and records that.
async fn scrub(controller: &Controller, cx: &Cx, map: &ShardMap, erasure: u64) -> Served<bool> {
    let mut is_done = map.transfer.is_none();
    for shard in &map.shards {
        is_done &= matches!(
            controller
                .router
                .ask_shard(cx, shard, Request::Scrub { span: shard.span.clone(), erasure })
                .await,
            Ok(Reply::Done {})
        );
    }
    if is_done {
        probe!(cx.hooks(), "shards: an erasure is complete");
        let txn = controller.begin()?;
        txn.put(SHARD_MAP, ERASED_KEY, &erasure.to_bytes())?;
        txn.commit(cx).await?;
    }
    Ok(is_done)
}

async fn delete_verdicts(controller: &Controller, cx: &Cx, before: Timestamp) -> Served<()> {
    let mut unread = KeyRange { start: Bound::Unbounded, end: Bound::Excluded(before.to_bytes()) };
    loop {
        let txn = controller.begin()?;
        let rows = orrery_store::read_rows(cx, &txn, SHARD_VERDICTS, &mut unread).await?;
        if rows.is_empty() {
            return Ok(());
        }
        probe!(cx.hooks(), "shards: verdicts are deleted");
        rows.iter().try_for_each(|it| txn.delete(SHARD_VERDICTS, &it.0))?;
        let floor = orrery_base::kv::value_of(cx, &*txn, SHARD_MAP, FLOOR_KEY, ReadMode::Current).await?;
        txn.put(SHARD_MAP, FLOOR_KEY, &floor.unwrap_or_default().max(before.to_bytes()))?;
        txn.commit(cx).await?;
    }
}
