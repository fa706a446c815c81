//! The controller's background tasks. One carries transfers through, and one ends moves and runs the balancer. All
//! that they need is in the map, so the next controller goes on where they stop.

use super::actions::Edit;
use super::balance::{Proposal, Step};
use super::collect::Collector;
use super::registry::{LIVE_TICKS, Registry};
use super::{Author, Controller};
use crate::host::{METADATA, TICKS_PER_SECOND};
use crate::key::Process;
use crate::map::{Shard, ShardMap, Transfer};
use crate::message::{Activate, FindSplit, GiveAway, ShardResult, Stop};
use crate::timestamps::Assurance;
use orrery_base::sharding::{ShardAction, Span};
use orrery_base::{Cx, Timestamp, probe};
use orrery_store::{Member, NodeNumber};
use std::sync::Arc;

/// A new shard that lacks a member after so long is given up.
const FOUNDING_TICKS_MAX: u64 = 20 * TICKS_PER_SECOND;

impl Controller {
    pub fn start(self: &Arc<Self>) {
        for assurance in [Assurance::Unconfirmed, Assurance::Confirmed] {
            self.spawn(move |this, cx| async move { this.answer_time_calls(&cx, assurance).await });
        }
        self.spawn(
            |this, cx| async move { while this.goes_on(&cx, this.advance_transfer(&cx).await).await {} },
        );
        self.spawn(|this, cx| async move { while this.goes_on(&cx, this.balance(&cx).await).await {} });
        self.spawn(|this, cx| async move { this.expire_leases(&cx).await });
        self.spawn(|this, cx| async move {
            let mut collector = Collector::default();
            while this.goes_on(&cx, collector.run_round(&this, &cx).await).await {}
        });
    }

    fn spawn<F: Future<Output = ()> + Send + 'static>(
        self: &Arc<Self>,
        body: impl FnOnce(Arc<Self>, Cx) -> F,
    ) {
        self.router.spawn(METADATA, |cx| body(self.clone(), cx));
    }

    /// Logs a failure and pauses after it. Returns `false` when the term is over.
    async fn goes_on(&self, cx: &Cx, outcome: ShardResult<()>) -> bool {
        if let Err(Stop::Fail(error)) = &outcome {
            self.router.host.warn(&format!("the shards cannot be changed: {}", error.message()));
        }
        self.check_leading().is_ok()
            && (outcome.is_ok() || self.router.sleep(cx, Member::TICK_MICROS).await.is_ok())
    }

    async fn advance_transfer(&self, cx: &Cx) -> ShardResult<()> {
        if self.state.with(|state| state.map.is_none()) {
            let map = self.read_map(cx).await?;
            self.state.notify(|state| state.map = Some(Arc::new(map)));
        }
        // A map may have a setting before it has a tree.
        let has_work = |map: &ShardMap| map.transfer.is_some() || map.tree_count > 0 && map.shards.is_empty();
        let map = self.until(|map, _| has_work(map).then(|| map.clone())).await?;
        match (&map.transfer, map.founder.zip(map.new_shard.as_ref())) {
            (None, _) => {
                self.until_informed().await?;
                let add_first = |edit: &mut Edit<'_>| edit.add_shard(None, Span::all()).map(|()| None);
                self.edit(cx, Author::Balancer, add_first).await.map(drop)
            }
            (_, Some((founder, shard))) => self.await_founding(cx, founder, shard).await,
            (Some(transfer), None) => self.run_transfer(cx, &map, transfer).await,
        }
    }

    async fn await_founding(&self, cx: &Cx, founder: Process, shard: &Shard) -> ShardResult<()> {
        let last_tick = self.router.ticks() + FOUNDING_TICKS_MAX;
        let outcome = |_: &Arc<ShardMap>, registry: &Registry| {
            let has_restarted =
                registry.report_of(founder as NodeNumber).is_some_and(|report| report.process != founder);
            let lacks_node = registry.ticks > LIVE_TICKS
                && shard.nodes().iter().any(|node| registry.report_of(*node).is_none());
            let is_ready = registry.has_its_members(shard);
            (is_ready || has_restarted || lacks_node || self.router.ticks() > last_tick).then_some(is_ready)
        };
        let is_ready = self.until(outcome).await?;
        let record = |map: &mut ShardMap| {
            map.founder = None;
            if !is_ready {
                probe!(cx.hooks(), "shards: a new shard is given up");
                map.transfer = None;
                map.new_shard = None;
                map.extension.broken_transfer = None;
            }
        };
        self.update(cx, record).await.map(drop)
    }

    async fn run_transfer(&self, cx: &Cx, map: &ShardMap, transfer: &Transfer) -> ShardResult<()> {
        let target = map.shard(transfer.target).expect("a transfer has its shards");
        let mut horizon = Timestamp::ZERO;
        if let Some(source) = transfer.source.and_then(|id| map.shard(id)) {
            let request = GiveAway { transfer: transfer.clone(), target: target.clone() };
            horizon = self.router.ask_shard(cx, source, request).await?;
            match map.new_shard {
                Some(_) => probe!(cx.hooks(), "shards: a split"),
                None => probe!(cx.hooks(), "shards: a merge"),
            }
        }
        self.router.ask_shard(cx, target, Activate { transfer: transfer.clone(), horizon }).await?;
        let finish = |map: &mut ShardMap| {
            // If one of the shards was replaced meanwhile, its replacement must be asked too.
            if map.transfer.as_ref() == Some(transfer) {
                map.finish_transfer();
            }
        };
        self.update(cx, finish).await.map(drop)
    }

    async fn balance(&self, cx: &Cx) -> ShardResult<()> {
        self.router.sleep(cx, self.router.config.policy.pause_ticks * Member::TICK_MICROS).await?;
        self.until_informed().await?;
        self.end_recoveries(cx).await?;
        self.end_moves(cx).await?;
        let propose =
            |map: &Arc<ShardMap>, registry: &Registry| Some(self.placement(cx, map, registry).propose());
        let Some(Proposal { step, reason }) = self.until(propose).await? else { return Ok(()) };
        let action = match step {
            Step::Act(action) => action,
            Step::CallOff { shard, node } => {
                probe!(cx.hooks(), "shards: a move is called off");
                self.router.host.warn(&format!("a move of shard {shard} is called off: {reason}"));
                self.state.with(|state| state.registry.record_failed_move(node));
                ShardAction::Remove { shard, node }
            }
            Step::Split { shard, by_load } => match self.find_split(cx, shard, by_load).await? {
                Some(action) => action,
                None => return Ok(()),
            },
        };
        self.router.check_members_know(&action).map_err(Stop::Fail)?;
        self.act(cx, &action, &reason, Author::Balancer).await.map(drop)
    }

    async fn find_split(&self, cx: &Cx, id: u64, by_load: bool) -> ShardResult<Option<ShardAction>> {
        // Whatever comes of it, other proposals get their turn.
        let settled_at = cx.now() + self.router.config.policy.settle_micros;
        let settle = |map: &mut ShardMap| {
            map.shards
                .iter_mut()
                .filter(|shard| shard.id == id)
                .for_each(|shard| shard.settled_at = settled_at)
        };
        let map = self.update(cx, settle).await?;
        let found =
            self.router.ask_shard(cx, map.shard(id).ok_or(Stop::Retry)?, FindSplit { by_load }).await?;
        let Some(at) = found.at else { return Ok(None) };
        probe!(cx.hooks(), "shards: the balancer splits");
        Ok(Some(ShardAction::Split { at }))
    }

    /// Takes the replicas out of the map that have left their groups. Their nodes then remove the files.
    async fn end_moves(&self, cx: &Cx) -> ShardResult<()> {
        let find = |map: &Arc<ShardMap>, registry: &Registry| {
            let leader_knows_map = |shard: &Shard| {
                let report = registry.leader_of(shard).and_then(|(leader, _)| registry.report_of(leader));
                report.is_some_and(|report| report.map_version == map.version)
            };
            let has_moved = |shard: &&Shard| {
                shard.has_leaving_replica() && leader_knows_map(shard) && registry.has_its_members(shard)
            };
            Some(Vec::from_iter(map.shards.iter().filter(has_moved).cloned()))
        };
        let moved = self.until(find).await?;
        let end = |map: &mut ShardMap| {
            for shard in map.shards.iter_mut().filter(|shard| moved.contains(shard)) {
                probe!(cx.hooks(), "shards: a replica has moved");
                shard.replicas.retain(|replica| !replica.is_leaving);
            }
        };
        self.update(cx, end).await.map(drop)
    }
}
