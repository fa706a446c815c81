//! The life of one replica: its store is opened, runs until it halts or is told to stop, and is opened again after a failure of the disk.
//!
//! An idle group sends no heartbeats. Its leader's node names it in one message for all such groups, and its followers do not tick while that comes.

use crate::host::{TICKS_PER_SECOND, Volume};
use crate::leader::Leader;
use crate::map::Shard;
use crate::message::Body;
use crate::router::Router;
use crate::wait::{Monitor, unless};
use orrery_base::time::Micros;
use orrery_base::{Cx, Duty, Error, probe};
use orrery_store::{Cluster, ClusterStatus, Envelope, Member, NodeNumber, NodeOptions, Store, StoreOptions};
use std::sync::Arc;

/// A leader without work for so long becomes quiet.
const IDLE_TICKS: u64 = 2 * TICKS_PER_SECOND;
/// Between two heartbeats for quiet groups.
pub(super) const QUIET_TICKS: u64 = 4;
const REOPEN_MICROS: Micros = 500_000;

pub(super) struct LocalReplica {
    router: Arc<Router>,
    pub shard: u64,
    pub volume: Volume,
    state: Monitor<State>,
}

#[derive(Default)]
struct State {
    member: Option<Member>,
    leader: Option<Arc<Leader>>,
    halted: Option<Error>,
    is_stopping: bool,
    has_stopped: bool,
    is_broken: bool,
    /// On the leader.
    idle_ticks: u64,
    /// On a follower: how many ticks it may still skip.
    rest_ticks: u64,
}

impl LocalReplica {
    pub fn start(
        router: &Arc<Router>,
        shard: &Shard,
        (volume, options): (Volume, StoreOptions),
        founds: bool,
    ) -> Arc<LocalReplica> {
        let replica = Arc::new(LocalReplica {
            router: router.clone(),
            shard: shard.id,
            volume,
            state: Monitor::default(),
        });
        let (this, peers) = (replica.clone(), shard.nodes());
        router.spawn(volume, |cx| async move {
            this.keep_open(&cx, &options, peers, founds).await;
            this.state.notify(|it| it.has_stopped = true);
        });
        replica
    }

    pub fn stop(&self) {
        self.state.notify(|it| it.is_stopping = true);
    }

    pub fn has_stopped(&self) -> bool {
        self.state.with(|it| it.has_stopped)
    }

    pub fn is_broken(&self) -> bool {
        self.state.with(|it| it.is_broken)
    }

    pub fn member(&self) -> Option<Member> {
        self.state.with(|it| it.member.clone())
    }

    pub fn leader(&self) -> Option<Arc<Leader>> {
        self.state.with(|it| it.leader.clone())
    }

    pub fn wake(&self) {
        self.state.with(|it| (it.idle_ticks, it.rest_ticks) = (0, 0));
    }

    pub fn deliver(&self, envelope: Envelope) {
        if envelope.kind() != "heartbeat" {
            self.wake();
        }
        if let Some(member) = self.member() {
            member.deliver(envelope);
        }
    }

    /// The leader's node says that the group is quiet.
    pub fn rest(&self, leader: NodeNumber, (term, index): (u64, u64)) {
        if self
            .member()
            .map(|it| it.status())
            .is_some_and(|it| (it.leader, it.term, it.applied_index) == (Some(leader), term, index))
        {
            self.state.with(|it| it.rest_ticks = QUIET_TICKS + 2);
        }
    }

    /// Returns the group's status if it is quiet and this node leads it.
    pub fn tick(&self, now: Micros) -> Option<ClusterStatus> {
        if self.state.with(|it| it.rest_ticks.checked_sub(1).map(|left| it.rest_ticks = left)).is_some() {
            return None;
        }
        let member = self.member()?;
        let status = member.status();
        let has_all = || {
            status
                .members
                .iter()
                .all(|it| it.is_voter && it.is_fit && it.progress.is_some_and(|it| it.0 == status.last_index))
        };
        let is_idle = self.leader().is_some_and(|it| !it.tick(self.volume, &status))
            && !status.is_repairing
            && has_all();
        let is_quiet = self.state.with(|state| {
            state.is_broken |= status.role == "removed";
            state.idle_ticks = if is_idle { state.idle_ticks + 1 } else { 0 };
            state.idle_ticks > IDLE_TICKS
        });
        match is_quiet {
            true => probe!(self.router.hooks, "shards: a group is quiet"),
            false => member.tick(now),
        }
        is_quiet.then_some(status)
    }

    async fn keep_open(
        self: &Arc<Self>,
        cx: &Cx,
        options: &StoreOptions,
        peers: Vec<NodeNumber>,
        mut founds: bool,
    ) {
        let config = &self.router.config;
        while !self.state.with(|it| it.is_stopping) {
            let node = NodeOptions {
                number: config.number,
                address: config.number.to_string(),
                peers: peers.clone(),
                is_first: std::mem::take(&mut founds),
                group: Some(self.shard),
                election_ticks: config.election_ticks,
                is_archived: false,
            };
            // A shard keeps its own versions.
            let options = StoreOptions {
                seed: self.router.unique_number(),
                cluster: Cluster::Node(node),
                history_micros: 0,
                ..options.clone()
            };
            let failure = match Store::open(cx, options).await {
                Ok(store) => self.run(cx, store).await,
                Err(error) => Some(error),
            };
            let Some(error) = failure else { return };
            self.router.host.warn(&format!(
                "shard {} is closed: {} ({})",
                self.shard,
                error.message(),
                error.code()
            ));
            if error.duty() == Duty::Corrupt {
                return self.state.with(|it| it.is_broken = true);
            } else if self.router.sleep(cx, REOPEN_MICROS).await.is_err() {
                return;
            }
        }
    }

    /// Returns why the store has halted, unless it was told to stop.
    async fn run(self: &Arc<Self>, cx: &Cx, store: Arc<Store>) -> Option<Error> {
        let member = store.member()?;
        self.state.with(|it| (it.member, it.halted) = (Some(member.clone()), None));
        self.spawn_drivers(&store, member);
        let failure =
            self.state.until(|it| (it.is_stopping || it.halted.is_some()).then(|| it.halted.clone())).await;
        // A store that does not close cleanly recovers from its log when it is opened again.
        drop(store.close(cx).await);
        self.state.with(|it| it.member = None);
        // No task of this store may write to the files once they are opened again or removed.
        while Arc::strong_count(&store) > 1 && self.router.sleep(cx, Member::TICK_MICROS).await.is_ok() {}
        failure
    }

    fn spawn_drivers(self: &Arc<Self>, store: &Arc<Store>, member: Member) {
        for (_, task) in member.background_tasks() {
            let this = self.clone();
            self.router.spawn(self.volume, |cx| async move {
                let error = cx.run(task).await;
                this.state.notify(|it| it.halted = Some(error));
            });
        }
        let own = store.clone();
        // It records its failures among the store's jobs, and ends only when that closes.
        self.router.spawn(self.volume, |cx| async move { drop(own.housekeeping(&cx).await) });
        let (this, own, sender) = (self.clone(), store.clone(), member.clone());
        self.router.spawn(self.volume, |cx| async move { this.lead(&cx, &own, &member).await });
        let (router, shard) = (self.router.clone(), self.shard);
        self.router.spawn(self.volume, |_| async move {
            while let Ok(envelopes) = sender.outgoing().await {
                envelopes
                    .into_iter()
                    .for_each(|envelope| router.send(envelope.recipient(), Body::Raft { shard, envelope }));
            }
        });
    }

    async fn lead(&self, cx: &Cx, store: &Arc<Store>, member: &Member) {
        let mut last_term = 0;
        while member.leadership_changed(false).await.is_ok() {
            match Leader::load(cx, self.router.clone(), self.shard, store.clone(), last_term).await {
                Ok(leader) => {
                    last_term = leader.term;
                    self.state.with(|it| it.leader = Some(leader.clone()));
                    unless(member.leadership_changed(true), leader.ended()).await;
                    leader.end();
                    self.state.with(|it| it.leader = None);
                    leader.ended().await;
                }
                Err(_) if self.router.sleep(cx, Member::TICK_MICROS).await.is_ok() => {}
                Err(_) => return,
            }
        }
    }
}
