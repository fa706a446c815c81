//! The controller's background tasks: one carries transfers through, and one ends moves and runs the balancer. All they need is in the map,
//! so the next controller goes on where they stop.

use super::Controller;
use super::actions::Edit;
use super::balance::{Balancer, Proposal};
use super::registry::{LIVE_TICKS, Registry};
use crate::host::{HOME, TICKS_PER_SECOND};
use crate::map::{Shard, ShardMap, Transfer};
use crate::message::{Reply, Request, Served, Stop};
use orrery_base::sharding::{ShardAction, Span};
use orrery_base::{Cx, Timestamp, probe};
use orrery_store::{Member, NodeNumber};
use std::sync::Arc;

/// A new shard that lacks a member after so long is given up.
const FOUNDING_TICKS_MAX: u64 = 20 * TICKS_PER_SECOND;

impl Controller {
    pub fn start(self: &Arc<Self>) {
        let this = self.clone();
        self.router.spawn(HOME, |cx| async move {
            while this.goes_on(&cx, this.advance_transfer(&cx).await).await {}
        });
        let this = self.clone();
        self.router
            .spawn(HOME, |cx| async move { while this.goes_on(&cx, this.balance(&cx).await).await {} });
        let this = self.clone();
        self.router.spawn(HOME, |cx| async move { this.expire_leases(&cx).await });
        let (this, mut collector) = (self.clone(), super::collect::Collector::default());
        self.router.spawn(HOME, |cx| async move {
            while this.goes_on(&cx, collector.run_round(&this, &cx).await).await {}
        });
    }

    async fn goes_on(&self, cx: &Cx, outcome: Served<()>) -> bool {
        if let Err(Stop::Fail(error)) = &outcome {
            self.router.host.warn(&format!("the shards cannot be changed: {}", error.message()));
        }
        self.check_leading().is_ok()
            && (outcome.is_ok() || self.router.sleep(cx, Member::TICK_MICROS).await.is_ok())
    }

    async fn advance_transfer(&self, cx: &Cx) -> Served<()> {
        if self.state.with(|it| it.map.is_none()) {
            let map = self.read_map(cx).await?;
            self.state.notify(|it| it.map = Some(Arc::new(map)));
        }
        let map = self
            .until(|map, _| {
                (map.transfer.is_some() || map.version > 0 && map.shards.is_empty()).then(|| map.clone())
            })
            .await?;
        match (&map.transfer, map.founder.zip(map.new_shard.as_ref())) {
            (None, _) => {
                self.until_informed().await?;
                self.edit(cx, false, |it| it.add_shard(None, Span::all()).map(|()| None)).await.map(drop)
            }
            (_, Some((founder, shard))) => self.await_founding(cx, founder, shard).await,
            (Some(transfer), None) => self.run_transfer(cx, &map, transfer).await,
        }
    }

    async fn await_founding(&self, cx: &Cx, founder: u64, shard: &Shard) -> Served<()> {
        let last_tick = self.router.ticks() + FOUNDING_TICKS_MAX;
        let outcome = |_: &Arc<ShardMap>, registry: &Registry| {
            let has_restarted =
                registry.report_of(founder as NodeNumber).is_some_and(|it| it.process != founder);
            let lacks_node = registry.ticks > LIVE_TICKS
                && shard.nodes().iter().any(|it| registry.report_of(*it).is_none());
            let is_ready = registry.has_its_members(shard);
            (is_ready || has_restarted || lacks_node || self.router.ticks() > last_tick).then_some(is_ready)
        };
        let is_ready = self.until(outcome).await?;
        let record = |edit: &mut Edit<'_>| {
            edit.map.founder = None;
            if !is_ready {
                probe!(cx.hooks(), "shards: a new shard is given up");
                (edit.map.transfer, edit.map.new_shard) = (None, None);
            }
            Ok(None)
        };
        self.edit(cx, false, record).await.map(drop)
    }

    async fn run_transfer(&self, cx: &Cx, map: &ShardMap, transfer: &Transfer) -> Served<()> {
        let (target, mut horizon) =
            (map.shard(transfer.target).expect("a transfer has its shards"), Timestamp::ZERO);
        if let Some(source) = transfer.source.and_then(|it| map.shard(it)) {
            let request = Request::Transfer { transfer: transfer.clone(), target: target.clone() };
            let Reply::Time { time } = self.router.ask_shard(cx, source, request).await? else {
                return Err(Stop::Retry);
            };
            horizon = time;
            match map.new_shard {
                Some(_) => probe!(cx.hooks(), "shards: a split"),
                None => probe!(cx.hooks(), "shards: a merge"),
            }
        }
        self.router.ask_shard(cx, target, Request::Activate { transfer: transfer.clone(), horizon }).await?;
        let finish = |edit: &mut Edit<'_>| {
            edit.map.finish_transfer();
            Ok(None)
        };
        self.edit(cx, false, finish).await.map(drop)
    }

    async fn balance(&self, cx: &Cx) -> Served<()> {
        let policy = &self.router.config.policy;
        self.router.sleep(cx, policy.pause_ticks * Member::TICK_MICROS).await?;
        self.until_informed().await?;
        self.end_moves(cx).await?;
        let propose = |map: &Arc<ShardMap>, registry: &Registry| {
            Some((map.clone(), Balancer { map, registry, policy, now: cx.now() }.propose()))
        };
        let (map, Some((proposal, reason))) = self.until(propose).await? else { return Ok(()) };
        let action = match proposal {
            Proposal::Act(action) => action,
            Proposal::Split { shard, by_load } => {
                // Whatever comes of it, other proposals get their turn.
                let settle = |edit: &mut Edit<'_>| {
                    edit.map
                        .shards
                        .iter_mut()
                        .filter(|it| it.id == shard)
                        .for_each(|it| it.settled_at = cx.now() + policy.settle_micros);
                    Ok(None)
                };
                self.edit(cx, false, settle).await?;
                let found = self
                    .router
                    .ask_shard(cx, map.shard(shard).ok_or(Stop::Retry)?, Request::FindSplit { by_load })
                    .await?;
                let Reply::Split { at: Some(at) } = found else { return Ok(()) };
                probe!(cx.hooks(), "shards: the balancer splits");
                ShardAction::Split { at }
            }
        };
        self.act(cx, &action, &reason, false).await.map(drop)
    }

    /// Takes the replicas out of the map that have left their groups. Their nodes then remove the files.
    async fn end_moves(&self, cx: &Cx) -> Served<()> {
        let find = |map: &Arc<ShardMap>, registry: &Registry| {
            let knows_map = |it: &Shard| {
                registry
                    .leader_of(it)
                    .and_then(|it| registry.report_of(it.0))
                    .is_some_and(|it| it.map_version == map.version)
            };
            let moving = map.shards.iter().filter(|it| it.replicas.iter().any(|it| it.is_leaving));
            Some(Vec::from_iter(moving.filter(|it| knows_map(it) && registry.has_its_members(it)).cloned()))
        };
        let moved = self.until(find).await?;
        let end = |edit: &mut Edit<'_>| {
            for shard in edit.map.shards.iter_mut().filter(|it| moved.contains(it)) {
                probe!(cx.hooks(), "shards: a replica has moved");
                shard.replicas.retain(|it| !it.is_leaving);
            }
            Ok(None)
        };
        self.edit(cx, false, end).await.map(drop)
    }
}
