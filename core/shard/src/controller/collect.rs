//! Rounds of garbage collection. Each finds the oldest snapshot of the nodes that answer, and tells the shards what they may delete.

use super::{Controller, FLOOR_KEY};
use crate::message::{Call, Garbage, Reply, Request, Served, Stop};
use crate::wait::join_all;
use orrery_base::codec::Stored;
use orrery_base::kv::{KeyRange, ReadMode, Transaction};
use orrery_base::{Cx, Timestamp, TreeId, probe};
use orrery_store::Member;
use orrery_store::sharded::{SHARD_MAP, SHARD_VERDICTS};
use std::collections::BTreeSet;
use std::ops::Bound;

#[derive(Default)]
pub(super) struct Collector {
    garbage: Garbage,
    census: Census,
    /// The census takes its next step when the horizon has passed this time.
    census_time: Timestamp,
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
        router.sleep(cx, policy.collect_ticks * Member::TICK_MICROS).await?;
        controller.until_informed().await?;
        let (map, nodes) = controller
            .until(|map, registry| Some((map.clone(), Vec::from_iter(registry.live().map(|it| it.0)))))
            .await?;
        let now = controller.close_time(cx).await?.time;
        let mut horizon = Timestamp::from_micros(now.micros().saturating_sub(policy.retention_micros));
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
        self.garbage.verdicts_before = oldest;
        delete_verdicts(controller, cx, oldest).await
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
                return Ok(());
            }
        };
        (self.census_time, self.census) = (controller.close_time(cx).await?.time, next);
        Ok(())
    }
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
