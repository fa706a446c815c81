//! The interface between a cluster node and its driver. The driver carries messages in both directions, calls
//! [`Member::tick`] at a steady rate, and polls the node's background tasks.

use super::Replicator;
use super::group::{NodeNumber, number_of};
use super::message::{Envelope, PeerMessage};
use super::open::invalid_state;
use super::record::Record;
use super::{Replica, State, Topic};
use crate::store::Store;
use orrery_base::injected_bug;
use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, TreeId, probe};
use orrery_raft::{Body, Message, NodeId, Refusal, Role};
use std::sync::Arc;

/// Hooks for a layer that caches something derived from the rows, such as the catalog.
pub trait Observer: Send + Sync {
    /// Called when a commit of another node changes these trees. The observer must call `install` exactly
    /// once, which makes the commit visible.
    fn install(&self, trees: &[TreeId], install: &mut dyn FnMut());

    /// Called before transactions start to write on this node, after they may have written on another.
    fn begin_leading(&self);
}

/// A handle on a store that is a cluster node. Cheap to clone.
#[derive(Clone)]
pub struct Member(pub(super) Arc<Store>);

/// The timeout of a leadership transfer or a removal, in ticks.
const COMMAND_TICKS: u64 = 100;
/// More than a no-op takes in the log.
const PROBE_BYTES: u64 = 1024;

impl Store {
    /// Returns `None` unless the store was opened as a cluster node.
    pub fn member(self: &Arc<Self>) -> Option<Member> {
        self.replica.get().map(|_| Member(self.clone()))
    }
}

impl Replicator<'_> {
    /// Stops the node for good. Every task that waits for it gets `why`.
    pub(crate) fn halt(self, replica: &Replica, why: Error) {
        replica.with(|state| {
            state.halted.get_or_insert(why);
            state.step_down(0);
            state.wake_all();
        });
        self.fail_in_doubt(replica);
    }
}

impl Member {
    /// The tick interval that all timeouts assume. A follower campaigns after 10 to 20 ticks.
    pub const TICK_MICROS: u64 = 50_000;

    /// Returns the node's background tasks with their names. The driver polls them concurrently. They end
    /// when the node halts, and return the reason: 57P03 if the store was closed, XX001 if its files cannot
    /// be trusted, or 58030.
    pub fn background_tasks(&self) -> Vec<(&'static str, Task<Error>)> {
        let background_task = |name| {
            let member = self.clone();
            (name, Task::new(self.0.hooks.clone(), move |cx| async move { member.work(&cx, name).await }))
        };
        ["write", "apply", "load", "snapshot", "receive", "repair", "serve repairs"]
            .map(background_task)
            .into()
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.0
    }

    /// Sets the node's only observer. Call this before the background tasks start.
    pub fn set_observer(&self, observer: Arc<dyn Observer>) {
        assert!(self.replica().observer.set(observer).is_ok(), "a node has one observer");
    }

    /// Advances the node's timers by one tick. `now` is its wall clock.
    pub fn tick(&self, now: orrery_base::time::Micros) {
        let replica = self.replica();
        if let Some(error) =
            lock(&self.0.sequencer).poisoned.clone().filter(|_| lock(&replica.state).halted.is_none())
        {
            return self.0.replicator().halt(replica, error);
        }
        let store = &self.0;
        let has_space =
            lock(&store.sequencer).log.as_ref().is_some_and(|it| it.space.has_space(PROBE_BYTES, false));
        let is_busy = store.views.has_readers() || store.growing.is_taken() || store.checkpointing.is_taken();
        let erased_through = store.pages.erased_through();
        self.change(|state| {
            state.ticks += 1;
            state.health.erased_through = erased_through;
            state.sending.nudged.clear();
            state.node.tick();
            state.health.published = self.0.views.published();
            state.tick_health(now);
            let members = state.node.membership();
            if state.node.role() == Role::Follower
                && members.voters.iter().eq([&state.node.id()])
                && !members.is_joint()
            {
                state.node.campaign();
            }
            state.reconcile_members(&replica.options);
            state.ask_again_if_due();
            state.propose_aborts();
            // A transfer that failed may have kept it from proposing its fence.
            store.replicator().has_taken_over(state);
            // On a disk that has been full, probes must not use up the log's reserve for deletions (I6).
            let may_probe = has_space || state.full_disk_transfer_at.is_none() || store.growing.is_taken();
            state.probe_disk(is_busy && may_probe);
            if !injected_bug!(self.0.hooks, ReplicaLeadsWhileStalled) {
                state.transfer_if_stuck();
            }
            state.wake_all();
        });
    }

    /// Handles a message from a peer. A message for another cluster, or for an earlier id of this node, is
    /// dropped.
    pub fn deliver(&self, envelope: Envelope) {
        let Envelope { cluster, from, to, term, message } = envelope;
        let mut close_time = None;
        let handled = self.change(|state| {
            if state.cluster == 0 && to == state.node.id() {
                state.cluster = cluster;
            }
            match message {
                PeerMessage::Join { address } if cluster == 0 || cluster == state.cluster => {
                    // A request that names the whole id was forwarded already.
                    if to != state.node.id() {
                        state.forward_join(from, address.clone());
                    }
                    state.admit(from, address);
                }
                _ if (cluster, to) != (state.cluster, state.node.id()) => {}
                PeerMessage::CloseTime { at } => close_time = Some((at, state.health.clock)),
                message => return self.handle(state, from, term, message),
            }
            Ok(())
        });
        if let Some((at, now)) = close_time
            && !self.0.replicator().commit_nothing_at(self.replica(), Timestamp(at), now)
        {
            self.change(|state| state.send(from, 0, PeerMessage::TimeRefused { at }));
        }
        if let Some(Err(error)) = handled {
            self.0.replicator().halt(self.replica(), error);
        }
    }

    /// Errors: why the node must halt.
    fn handle(&self, state: &mut State, from: NodeId, term: u64, message: PeerMessage) -> Result<()> {
        state.record_heard(from);
        if matches!(message, PeerMessage::Raft { body: Body::PreVote { .. } } | PeerMessage::Report { .. }) {
            state.tell_if_removed(from);
        }
        match message {
            PeerMessage::Raft { body } => {
                if let Body::Append { previous, .. } = &body
                    && state.node.leader() == Some(from)
                    && term == state.term()
                    && !injected_bug!(self.0.hooks, ReplicaIgnoresLogHash)
                {
                    state.compare_committed_entry(*previous)?;
                }
                if state.step(Message { from, to: state.node.id(), term, body }) == Err(Refusal::LostEntries)
                {
                    probe!(self.0.hooks, "replica: a node learns that it has lost entries");
                    return Err(Error::corrupt("the log has lost entries that this node had acknowledged"));
                }
            }
            PeerMessage::SnapshotChunk { transfer, number, chunk } => {
                state.record_chunk(from, term, transfer, number, chunk)
            }
            PeerMessage::SnapshotAck { transfer, count } => state.record_snapshot_ack(transfer, count),
            PeerMessage::RepairRequest { request } => state.record_request(from, request),
            PeerMessage::RepairResponse { fetch, number, response } => {
                state.record_response(fetch, number, response)
            }
            PeerMessage::Report { report } => state.answer_report(from, term, report),
            PeerMessage::Roster { .. } if injected_bug!(self.0.hooks, ReplicaIgnoresLogHash) => {}
            PeerMessage::Roster { roster } => state.record_roster(from, term, roster)?,
            PeerMessage::Removed { index } => {
                state.health.is_removed |= state.has_voted && index > state.machine.applied.index()
            }
            PeerMessage::TimeRefused { at } => state.record_refused_time(at),
            PeerMessage::Join { .. } | PeerMessage::CloseTime { .. } => {}
        }
        Ok(())
    }

    /// Lets followers learn of a commit with the next entries or the next heartbeat, which saves two messages each.
    pub fn announce_commits_lazily(&self) {
        self.change(|state| state.sending.is_lazy = true);
    }

    /// Tells the leader not to hand the leadership to this node any more.
    pub fn announce_stop(&self) {
        self.change(|state| {
            state.health.is_stopping = true;
            state.send_report();
        });
    }

    /// Like [`Member::announce_stop`], but only for a minute, since a removal may fail.
    pub fn announce_removal(&self) {
        self.change(|state| state.health.leaving_at = Some(state.ticks));
    }

    /// Waits for messages to send. Errors: the reason why the node has halted.
    pub async fn outgoing(&self) -> Result<Vec<Envelope>> {
        self.replica()
            .until(Topic::Send, |it| Some(std::mem::take(&mut it.outgoing)).filter(|it| !it.is_empty()))
            .await
    }

    /// Reports that messages to a node were lost.
    pub fn report_unreachable(&self, number: NodeNumber) {
        self.change(|state| {
            state.removal_of(number).iter().for_each(|it| state.node.report_unreachable(it.1))
        });
    }

    /// Waits until this node has applied everything that the cluster had committed at the time of the call,
    /// so a transaction that begins afterwards reads linearizably (§6.4). Errors: 57P03 after 100 ticks;
    /// 57014.
    pub async fn catch_up(&self, cx: &Cx) -> Result<()> {
        let shards = || self.0.is_sharded().then(|| self.0.shards().ok()).flatten();
        if shards().is_none() {
            self.read_index(cx).await?;
        }
        let Some(shards) = shards() else { return Ok(()) };
        shards.catch_up(cx).await
    }

    /// [`Member::catch_up`] with this group alone, without its shards.
    pub async fn read_index(&self, cx: &Cx) -> Result<()> {
        self.replica().catch_up(cx).await
    }

    /// Whether transactions that begin now may write.
    pub fn is_leading(&self) -> bool {
        self.replica().is_leading()
    }

    /// Waits until [`Member::is_leading`] differs from `now`. Errors: the reason why the node has halted.
    pub async fn leadership_changed(&self, now: bool) -> Result<()> {
        self.replica()
            .until(Topic::Leadership, |state| (state.leader_term.is_some() != now).then_some(()))
            .await
    }

    /// Transfers leadership to a voter (§3.10); without a number, to any other voter. Errors: 55000, 57P03 on
    /// a timeout.
    pub async fn transfer(&self, to: Option<NodeNumber>) -> Result<()> {
        let (replica, own) = (self.replica(), self.replica().options.number);
        let attempt = |state: &mut State| {
            let leader = state.node.leader().map(number_of);
            if leader.is_some_and(|it| to.map_or(it != own, |to| it == to)) {
                return Ok(true);
            }
            let voter =
                |number| state.node.membership().voters.iter().copied().find(|id| number_of(*id) == number);
            let transferee = to.map_or_else(|| state.best_transferee(), voter);
            let named = to.map_or("there is no other voter".to_owned(), |it| {
                format!("node {it} is no voter of the cluster")
            });
            // The caller asks again until another node leads or its time is over.
            let _ = state.node.transfer_leadership(transferee.ok_or_else(|| invalid_state(named))?);
            Ok(false)
        };
        replica.retry_each_tick("the leadership could not be handed over", attempt).await
    }

    /// Removes a node from the cluster. Errors: 55000 if this node does not lead, if the node is the last voter or
    /// not a member, or if too few of the other voters answer; 57P03.
    pub async fn remove(&self, number: NodeNumber) -> Result<()> {
        let (mut begun, mut probe, mut is_checked) =
            (None, None, injected_bug!(self.0.hooks, ReplicaRemovesUnchecked));
        let attempt = |state: &mut State| {
            let (removal, is_first) = (state.removal_of(number), begun.is_none());
            let begun = *begun.get_or_insert(state.ticks);
            let is_last = state.node.membership().voters.iter().all(|id| number_of(*id) == number);
            // A node may have died just before the command, and its messages may come late. Only a new entry proves that it runs.
            let probe = *probe.get_or_insert(state.node.last_entry().index + 1);
            if state.leader_term.is_some()
                && state.node.last_entry().index < probe
                && !removal.is_empty()
                && !is_last
            {
                // Without this entry no quorum is confirmed, and the removal is refused.
                let _ = state.node.propose(None, Default::default());
            }
            is_checked |= state.has_quorum_without(number, |id| state.has_acknowledged(id, probe));
            let refusal = match () {
                () if is_first && removal.is_empty() => format!("node {number} is no member of the cluster"),
                () if is_first && state.leader_term.is_none() => "only the leader removes nodes".to_owned(),
                () if is_last => format!("node {number} is the last voter of the cluster"),
                () if removal.is_empty() => return Ok(true),
                () if is_checked => {
                    state.propose_change(removal, &Default::default());
                    return Ok(false);
                }
                () if state.ticks < begun + 3 * state.health.election_ticks => return Ok(false),
                () => {
                    format!("node {number} was not removed: the other voters that answer would be no quorum")
                }
            };
            Err(invalid_state(refusal))
        };
        let unknown = "the removal has not finished, and may still take effect: see the cluster's status";
        self.replica().retry_each_tick(unknown, attempt).await
    }

    /// Returns the terms of the last `count` entries, except those that were compacted.
    pub fn last_terms(&self, count: u64) -> Vec<u64> {
        let node = &lock(&self.replica().state).node;
        node.entries_after(node.last_entry().index.saturating_sub(count)).map(|it| it.id.term).collect()
    }

    /// Checks the invariants of the Raft node, the replica and the store below them: see [`Store::verify`].
    pub fn verify(&self) {
        self.0.verify();
    }

    pub(super) fn replica(&self) -> &Replica {
        self.0.replica.get().expect("a member has one")
    }

    /// Changes the state, and then answers proposals whose outcome has become unknown. Returns `None` if the
    /// node has halted.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> Option<T> {
        let answer = self.replica().with(|state| state.halted.is_none().then(|| change(state)));
        self.0.replicator().fail_in_doubt(self.replica());
        answer
    }

    async fn work(&self, cx: &Cx, background_task: &str) -> Error {
        let (store, replica) = (&self.0, self.replica());
        let ended = match background_task {
            "write" => store.replicator().write_entries(cx, replica).await,
            "apply" => store.replicator().apply_entries(cx, replica).await,
            "load" => store.replicator().send_from_log(cx, replica).await,
            "snapshot" => store.replicator().send_snapshots(cx, replica).await,
            "repair" => store.replicator().repair_pages(cx, replica).await,
            "serve repairs" => store.replicator().serve_repairs(cx, replica).await,
            _ => store.replicator().receive_snapshots(cx, replica).await,
        };
        store.replicator().halt(
            replica,
            ended.err().unwrap_or_else(|| Error::internal("a background task of the node has ended")),
        );
        lock(&replica.state).halted.clone().expect("it has just halted")
    }
}

impl Replica {
    /// Calls `attempt` once in each tick until it returns `true`, and fails with `otherwise` on a timeout.
    async fn retry_each_tick(
        &self,
        otherwise: &str,
        mut attempt: impl FnMut(&mut State) -> Result<bool>,
    ) -> Result<()> {
        let begun = lock(&self.state).ticks;
        for tick in begun..begun + COMMAND_TICKS {
            if self.until(Topic::Clients, |state| (state.ticks >= tick).then(|| attempt(state))).await?? {
                return Ok(());
            }
        }
        Err(Error::new(SqlState::CANNOT_CONNECT_NOW, otherwise))
    }
}

impl State {
    fn step(&mut self, message: Message<orrery_base::codec::Bytes>) -> Result<(), Refusal> {
        // Snapshots arrive in chunks and only the leader's own transactions propose, so no peer sends these
        // two.
        let mut is_sound = !matches!(message.body, Body::Snapshot { .. } | Body::Propose { .. });
        let message = message.map(|bytes| {
            let record = Record::received(bytes);
            is_sound &= record.is_some();
            record.unwrap_or_default()
        });
        if is_sound { self.node.step(message) } else { Err(Refusal::Malformed) }
    }
}
