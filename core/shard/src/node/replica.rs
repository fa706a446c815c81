//! The life of one replica. Its store is opened, runs until it halts or is told to stop, and is opened again after
//! a failure of the disk.
//!
//! An idle group sends no heartbeats. Its leader's node names it in one message for all such groups, and its
//! followers do not tick while that comes.

use crate::host::{TICKS_PER_SECOND, Volume};
use crate::leader::Leader;
use crate::map::Shard;
use crate::message::{Body, LogEnd};
use crate::router::Router;
use crate::wait::{Monitor, unless};
use orrery_base::time::Micros;
use orrery_base::{Cause, Cx, Duty, Error, Result, SqlState, probe};
use orrery_store::{
    Cluster, ClusterStatus, Envelope, Member, MemberStatus, NodeNumber, NodeOptions, Store, StoreOptions,
};
use std::sync::Arc;

/// A leader without work for so long becomes quiet.
const IDLE_TICKS: u64 = 2 * TICKS_PER_SECOND;
/// The time between two heartbeats for quiet groups.
pub(super) const QUIET_TICKS: u64 = 4;
const REOPEN_MICROS: Micros = 500_000;

pub(super) struct LocalReplica {
    router: Arc<Router>,
    pub shard: u64,
    pub volume: Volume,
    state: Monitor<State>,
}

/// Whether a replica is the first of its group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Founding {
    No,
    /// It founds a new shard. It tries once, since a second group must not get the same id.
    Empty,
    /// It is the only replica of a shard that replaces a lost one, and keeps what its files have.
    WithOwnRows,
}

#[derive(Default)]
struct State {
    member: Option<Member>,
    leader: Option<Arc<Leader>>,
    halted: Option<Error>,
    is_stopping: bool,
    has_stopped: bool,
    is_broken: bool,
    /// Why the last attempt to open or to run the store has failed, until one succeeds.
    failure: Option<Error>,
    /// On the leader: for how long the group has had no work.
    idle_ticks: u64,
    /// On a follower: how many ticks it may still skip.
    rest_ticks: u64,
}

impl LocalReplica {
    pub fn start(
        router: &Arc<Router>,
        shard: &Shard,
        volume: Volume,
        options: StoreOptions,
        founding: Founding,
    ) -> Arc<LocalReplica> {
        let replica = Arc::new(LocalReplica {
            router: router.clone(),
            shard: shard.id,
            volume,
            state: Monitor::default(),
        });
        let this = replica.clone();
        let peers = shard.nodes();
        router.spawn(volume, |cx| async move {
            this.keep_open(&cx, &options, peers, founding).await;
            this.state.notify(|state| state.has_stopped = true);
        });
        replica
    }

    pub fn stop(&self) {
        self.state.notify(|state| state.is_stopping = true);
    }

    fn is_stopping(&self) -> bool {
        self.state.with(|state| state.is_stopping)
    }

    pub fn has_stopped(&self) -> bool {
        self.state.with(|state| state.has_stopped)
    }

    pub fn is_broken(&self) -> bool {
        self.state.with(|state| state.is_broken)
    }

    /// Whether the disk refuses the replica's writes.
    pub fn is_stuck(&self) -> bool {
        let is_full_disk = |failure: &Error| failure.code() == SqlState::DISK_FULL;
        self.state.with(|state| state.failure.as_ref().is_some_and(is_full_disk))
            || self.member().is_some_and(|member| member.status().is_stuck)
    }

    pub fn member(&self) -> Option<Member> {
        self.state.with(|state| state.member.clone())
    }

    /// Like [`LocalReplica::member`], but waits for an attempt to open the store. Errors: why that has failed.
    pub async fn member_once_opened(&self) -> Result<Member> {
        let outcome = |state: &mut State| match (&state.member, &state.failure) {
            (Some(member), _) => Some(Ok(member.clone())),
            (None, Some(failure)) => Some(Err(failure.clone())),
            (None, None) => {
                state.has_stopped.then(|| Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "it was closed")))
            }
        };
        self.state.until(outcome).await
    }

    pub fn leader(&self) -> Option<Arc<Leader>> {
        self.state.with(|state| state.leader.clone())
    }

    pub fn wake(&self) {
        self.state.with(|state| {
            state.idle_ticks = 0;
            state.rest_ticks = 0;
        });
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
    pub fn rest(&self, leader: NodeNumber, end: LogEnd) {
        let agrees = |status: ClusterStatus| {
            status.leader == Some(leader) && status.term == end.term && status.applied_index == end.index
        };
        if self.member().is_some_and(|member| agrees(member.status())) {
            self.state.with(|state| state.rest_ticks = QUIET_TICKS + 2);
        }
    }

    /// Returns the group's status if it is quiet and this node leads it.
    pub fn tick(&self, now: Micros) -> Option<ClusterStatus> {
        let rests =
            |state: &mut State| state.rest_ticks.checked_sub(1).map(|left| state.rest_ticks = left).is_some();
        if self.state.with(rests) {
            return None;
        }
        let member = self.member()?;
        let status = member.status();
        // A replica whose move was called off would ask to join again each time that the leader removes it.
        if !status.is_full_member() && self.is_leaving() {
            return None;
        }
        let has_all = |member: &MemberStatus| {
            member.is_voter
                && member.is_fit
                && member.progress.is_some_and(|progress| progress.match_index == status.last_index)
        };
        let is_idle = self.leader().is_some_and(|leader| !leader.tick(self.volume, &status))
            && !status.is_repairing
            && status.members.iter().all(has_all);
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

    fn is_leaving(&self) -> bool {
        let map = self.router.map();
        let own = map.shard(self.shard).and_then(|shard| shard.replica_on(self.router.config.number));
        own.is_some_and(|replica| replica.is_leaving)
    }

    async fn keep_open(
        self: &Arc<Self>,
        cx: &Cx,
        options: &StoreOptions,
        peers: Vec<NodeNumber>,
        mut founding: Founding,
    ) {
        // Such a replica may have forgotten a vote, so it must not return to its group.
        if self.router.journal.has_lost_writes_of(self.volume) && founding != Founding::WithOwnRows {
            return self.state.with(|state| {
                state.is_broken = true;
                state.failure = Some(Error::corrupt("the journal has lost some of its writes"));
            });
        }
        while !self.is_stopping() {
            let opened = self.open(cx, options, &peers, founding).await;
            if founding == Founding::Empty {
                founding = Founding::No;
            }
            let failure = match opened {
                Ok(store) => self.run(cx, store).await,
                Err(error) => Some(error),
            };
            self.router.journal.until_idle(self.volume).await;
            let Some(error) = failure else { return };
            self.router.host.warn(&format!(
                "shard {} is closed: {} ({})",
                self.shard,
                error.message(),
                error.code()
            ));
            // Only this node writes a replica's file, so one that is no database has been overwritten.
            let is_damaged = error.duty() == Duty::Corrupt || error.is_caused_by(Cause::NotADatabase);
            self.state.notify(|state| {
                state.is_broken |= is_damaged;
                state.failure = Some(error);
            });
            if is_damaged || self.router.sleep(cx, REOPEN_MICROS).await.is_err() {
                return;
            }
        }
    }

    async fn open(
        &self,
        cx: &Cx,
        options: &StoreOptions,
        peers: &[NodeNumber],
        founding: Founding,
    ) -> Result<Arc<Store>> {
        let config = &self.router.config;
        // A shard keeps its own versions.
        let options_as = |cluster| StoreOptions {
            seed: self.router.unique_number(),
            cluster,
            history_micros: 0,
            ..options.clone()
        };
        if founding == Founding::WithOwnRows {
            let store = Store::open(cx, options_as(Cluster::None)).await?;
            let is_of_lost_group = store.stored_group().is_some_and(|group| group != self.shard);
            store.close(cx).await?;
            drop(store);
            if is_of_lost_group {
                Store::open(cx, options_as(Cluster::Leave)).await?.close(cx).await?;
            }
        }
        let node = NodeOptions {
            number: config.number,
            address: config.number.to_string(),
            peers: peers.to_vec(),
            is_first: founding != Founding::No,
            group: Some(self.shard),
            election_ticks: config.election_ticks,
            is_archived: false,
        };
        Store::open(cx, options_as(Cluster::Node(node))).await
    }

    /// Returns why the store has halted, unless it was told to stop.
    async fn run(self: &Arc<Self>, cx: &Cx, store: Arc<Store>) -> Option<Error> {
        let member = store.member()?;
        // Nobody reads a shard's followers, so they can learn of a commit with the next entries.
        member.announce_commits_lazily();
        self.state.notify(|state| {
            state.member = Some(member.clone());
            state.halted = None;
            state.failure = None;
        });
        self.spawn_drivers(&store, member);
        let is_over =
            |state: &mut State| (state.is_stopping || state.halted.is_some()).then(|| state.halted.clone());
        let failure = self.state.until(is_over).await;
        // A store that does not close cleanly recovers from its log when it is opened again.
        drop(store.close(cx).await);
        self.state.with(|state| state.member = None);
        // No task of this store may write to the files once they are opened again or removed.
        while Arc::strong_count(&store) > 1 && self.router.sleep(cx, Member::TICK_MICROS).await.is_ok() {}
        failure
    }

    fn spawn_drivers(self: &Arc<Self>, store: &Arc<Store>, member: Member) {
        for (_, task) in member.background_tasks() {
            let this = self.clone();
            self.router.spawn(self.volume, |cx| async move {
                let error = cx.run(task).await;
                this.state.notify(|state| state.halted = Some(error));
            });
        }
        let store = store.clone();
        // Housekeeping records its failures among the store's jobs, and ends only when that closes.
        self.router.spawn(self.volume, |cx| async move { drop(store.housekeeping(&cx).await) });
        let this = self.clone();
        let leading = member.clone();
        self.router.spawn(self.volume, |cx| async move { this.lead(&cx, &leading).await });
        let router = self.router.clone();
        let shard = self.shard;
        self.router.spawn(self.volume, |_| async move {
            while let Ok(envelopes) = member.outgoing().await {
                envelopes
                    .into_iter()
                    .for_each(|envelope| router.send(envelope.recipient(), Body::Raft { shard, envelope }));
            }
        });
    }

    async fn lead(&self, cx: &Cx, member: &Member) {
        let mut last_term = 0;
        while member.leadership_changed(false).await.is_ok() {
            match Leader::load(cx, self.router.clone(), self.shard, member.store().clone(), last_term).await {
                Ok(leader) => {
                    last_term = leader.term;
                    self.state.with(|state| state.leader = Some(leader.clone()));
                    unless(member.leadership_changed(true), leader.ended()).await;
                    leader.end();
                    self.state.with(|state| state.leader = None);
                    leader.drained().await;
                }
                Err(_) if self.router.sleep(cx, Member::TICK_MICROS).await.is_ok() => {}
                Err(_) => return,
            }
        }
    }
}
