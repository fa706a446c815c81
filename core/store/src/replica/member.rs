//! The interface between a cluster node and its driver. The driver carries messages in both directions, calls
//! [`Member::tick`] at a steady rate, and polls the node's background tasks.

use super::group::{NodeNumber, number_of};
use super::message::{Envelope, PeerMessage};
use super::open::invalid_state;
use super::record::Record;
use super::{Replica, State, Topic};
use crate::store::Store;
use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, TreeId, probe};
use orrery_raft::{Body, Flow, Message, NodeId, Refusal, Role};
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

/// What a node knows of its cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterStatus {
    pub number: NodeNumber,
    /// The cluster's id; 0 while the node waits to be admitted.
    pub cluster: u64,
    /// `leader`, `follower`, `candidate`, `learner`, `joining`, `removed` or `halted`.
    pub role: &'static str,
    pub term: u64,
    pub leader: Option<NodeNumber>,
    /// The number of new leaders that the node has seen since it was opened.
    pub leader_change_count: u64,
    /// The last index of the node's own log.
    pub last_index: u64,
    pub durable_index: u64,
    pub commit_index: u64,
    pub applied_index: u64,
    /// The timestamp of the last commit that the node has applied.
    pub published: Timestamp,
    /// The node cannot write to its disk at present.
    pub is_stuck: bool,
    /// The node has found damage and is locating or repairing it.
    pub is_repairing: bool,
    /// The number of damaged pages that the node has replaced since it was opened.
    pub repaired_page_count: u64,
    /// A membership change is in progress.
    pub is_changing: bool,
    pub members: Vec<MemberStatus>,
}

/// A member, as a node knows it.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberStatus {
    pub number: NodeNumber,
    pub address: String,
    pub is_voter: bool,
    /// Known only on the leader: the member's match index, and its replication mode (`probe`, `replicate` or
    /// `snapshot`).
    pub progress: Option<(u64, &'static str)>,
}

/// The timeout of a leadership transfer or a removal, in ticks.
const COMMAND_TICKS: u64 = 100;

impl Store {
    /// Returns `None` unless the store was opened as a cluster node.
    pub fn member(self: &Arc<Self>) -> Option<Member> {
        self.replica.get().map(|_| Member(self.clone()))
    }

    /// Stops the node for good. Every task that waits for it gets `why`.
    pub(crate) fn halt(&self, replica: &Replica, why: Error) {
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

    /// Sets the node's only observer. Call this before the background tasks start.
    pub fn set_observer(&self, observer: Arc<dyn Observer>) {
        assert!(self.replica().observer.set(observer).is_ok(), "a node has one observer");
    }

    /// Advances the node's clock by one tick.
    pub fn tick(&self) {
        let replica = self.replica();
        if let Some(error) =
            lock(&self.0.sequencer).poisoned.clone().filter(|_| lock(&replica.state).halted.is_none())
        {
            return self.0.halt(replica, error);
        }
        self.change(|state| {
            state.ticks += 1;
            state.node.tick();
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
            state.transfer_if_stuck();
            state.wake_all();
        });
    }

    /// Handles a message from a peer. A message for another cluster, or for an earlier id of this node, is
    /// dropped.
    pub fn deliver(&self, envelope: Envelope) {
        let Envelope { cluster, from, to, term, message } = envelope;
        let mut close_time = None;
        let stepped = self.change(|state| {
            if state.cluster == 0 && to == state.node.id() {
                state.cluster = cluster;
            }
            match message {
                PeerMessage::Join { address } if cluster == 0 || cluster == state.cluster => {
                    state.admit(from, address)
                }
                _ if (cluster, to) != (state.cluster, state.node.id()) => {}
                PeerMessage::Raft { body } => return state.step(Message { from, to, term, body }),
                PeerMessage::CloseTime { at } => close_time = Some(Timestamp(at)),
                PeerMessage::SnapshotChunk { transfer, number, chunk } => {
                    state.record_chunk(from, term, transfer, number, chunk)
                }
                PeerMessage::SnapshotAck { transfer, count } => state.record_snapshot_ack(transfer, count),
                PeerMessage::RepairRequest { request } => state.record_request(from, request),
                PeerMessage::RepairResponse { fetch, number, response } => {
                    state.record_response(fetch, number, response)
                }
                PeerMessage::Join { .. } => {}
            }
            Ok(())
        });
        close_time.inspect(|at| self.0.commit_nothing_at(self.replica(), *at));
        if stepped == Some(Err(Refusal::LostEntries)) {
            probe!(self.0.hooks, "replica: a node learns that it has lost entries");
            self.0.halt(
                self.replica(),
                Error::corrupt("the log has lost entries that this node had acknowledged"),
            );
        }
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
        self.replica().catch_up(cx).await
    }

    /// Whether transactions that begin now may write.
    pub fn is_leading(&self) -> bool {
        self.replica().is_leading()
    }

    /// Waits until [`Member::is_leading`] differs from `now`. Errors: the reason why the node has halted.
    pub async fn leadership_changed(&self, now: bool) -> Result<()> {
        self.replica().until(Topic::Clients, |state| (state.leader_term.is_some() != now).then_some(())).await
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
            let _ = state.node.transfer_leadership(transferee.ok_or_else(|| invalid_state(named))?);
            Ok(false)
        };
        replica.retry_each_tick("the leadership could not be handed over", attempt).await
    }

    /// Removes a node from the cluster. Errors: 55000 if this node does not lead, or if the node is the last
    /// voter or not a member; 57P03.
    pub async fn remove(&self, number: NodeNumber) -> Result<()> {
        let mut is_first_look = true;
        let attempt = |state: &mut State| {
            let (removal, is_first) = (state.removal_of(number), std::mem::take(&mut is_first_look));
            let is_last = state.node.membership().voters.iter().all(|id| number_of(*id) == number);
            match () {
                () if is_first && removal.is_empty() => {
                    Err(invalid_state(format!("node {number} is no member of the cluster")))
                }
                () if is_first && state.leader_term.is_none() => {
                    Err(invalid_state("only the leader removes nodes".to_owned()))
                }
                () if is_last => {
                    Err(invalid_state(format!("node {number} is the last voter of the cluster")))
                }
                () if removal.is_empty() => Ok(true),
                () => {
                    state.propose_change(removal, &Default::default());
                    Ok(false)
                }
            }
        };
        self.replica()
            .retry_each_tick(
                "the node could not be removed: the others are no quorum, or the leader has changed",
                attempt,
            )
            .await
    }

    pub fn status(&self) -> ClusterStatus {
        let state = lock(&self.replica().state);
        let (node, members) = (&state.node, state.node.membership());
        let member = |id: NodeId| MemberStatus {
            number: number_of(id),
            address: state.machine.applied.addresses.get(&id).cloned().unwrap_or_default(),
            is_voter: members.is_voter(id),
            progress: node.peers().progress().get(&id).filter(|_| node.role() == Role::Leader).map(|it| {
                match it.flow {
                    Flow::Probe => (it.matched, "probe"),
                    Flow::Replicate => (it.matched, "replicate"),
                    Flow::Snapshot(_) => (it.matched, "snapshot"),
                }
            }),
        };
        let mut listed: Vec<MemberStatus> = members.all().into_iter().map(member).collect();
        listed.sort_by_key(|it| (it.number, !it.is_voter));
        ClusterStatus {
            number: number_of(node.id()),
            cluster: state.cluster,
            role: state.role(),
            term: state.term(),
            leader: node.leader().map(number_of),
            leader_change_count: state.leader_change_count,
            last_index: node.last_entry().index,
            durable_index: node.durable_index(),
            commit_index: node.hard_state().commit,
            applied_index: state.machine.applied.index(),
            published: self.0.views.published(),
            is_stuck: state.log.is_stuck,
            is_repairing: self.0.is_repairing(&state),
            repaired_page_count: state.repairing.page_count,
            is_changing: node.is_changing() || state.log.unwritten_change.is_some(),
            members: listed,
        }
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
        self.0.fail_in_doubt(self.replica());
        answer
    }

    async fn work(&self, cx: &Cx, background_task: &str) -> Error {
        let (store, replica) = (&self.0, self.replica());
        let ended = match background_task {
            "write" => store.write_entries(cx, replica).await,
            "apply" => store.apply_entries(cx, replica).await,
            "load" => store.send_from_log(cx, replica).await,
            "snapshot" => store.send_snapshots(cx, replica).await,
            "repair" => store.repair_pages(cx, replica).await,
            "serve repairs" => store.serve_repairs(cx, replica).await,
            _ => store.receive_snapshots(cx, replica).await,
        };
        store.halt(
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

    fn role(&self) -> &'static str {
        let (members, id) = (self.node.membership(), self.node.id());
        match self.node.role() {
            _ if self.halted.is_some() => "halted",
            Role::Leader => "leader",
            Role::PreCandidate | Role::Candidate => "candidate",
            Role::Follower if members.is_voter(id) => "follower",
            Role::Follower if members.contains(id) => "learner",
            Role::Follower if self.has_voted => "removed",
            Role::Follower => "joining",
        }
    }
}
