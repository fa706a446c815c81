//! A node as its driver sees it. The driver carries messages both ways, calls [`Member::tick`] at a steady pace, and polls the chores.

use super::group::{NodeNumber, number_of};
use super::note::{Envelope, Note};
use super::open::unfit;
use super::record::Record;
use super::{Replica, State, Topic};
use crate::store::Store;
use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, TreeId, probe};
use orrery_raft::{Body, Flow, Message, NodeId, Refusal, Role};
use std::sync::Arc;

/// Who keeps something in memory that follows from the rows.
pub trait Observer: Send + Sync {
    /// A commit of another node changes these trees: `install` must be called once, and makes it visible.
    fn install(&self, trees: &[TreeId], install: &mut dyn FnMut());

    /// Transactions are about to write on this node, after others may have on another.
    fn begin_leading(&self);
}

/// See the module. Cheap to clone.
#[derive(Clone)]
pub struct Member(pub(super) Arc<Store>);

/// What a node knows of its cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterStatus {
    pub number: NodeNumber,
    /// 0 while it waits to be admitted.
    pub cluster: u64,
    /// `leader`, `follower`, `candidate`, `learner`, `joining`, `removed` or `halted`.
    pub role: &'static str,
    pub term: u64,
    pub leader: Option<NodeNumber>,
    /// How often it has come to know a new leader since it was opened.
    pub leader_change_count: u64,
    /// Indexes in its own log.
    pub last_index: u64,
    pub durable_index: u64,
    pub commit_index: u64,
    pub applied_index: u64,
    /// The last commit that it has applied.
    pub published: Timestamp,
    /// Its disk refuses.
    pub is_stuck: bool,
    /// It has met damage, and looks for it or mends it.
    pub is_repairing: bool,
    /// Damaged pages that it has replaced since it was opened.
    pub repaired_page_count: u64,
    /// A change of the members is under way.
    pub is_changing: bool,
    pub members: Vec<MemberStatus>,
}

/// A member, as a node knows it.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberStatus {
    pub number: NodeNumber,
    pub address: String,
    pub is_voter: bool,
    /// On the leader: up to where its log is known to be the leader's, and how it is fed: `probe`, `replicate` or `snapshot`.
    pub progress: Option<(u64, &'static str)>,
}

/// Ticks that a transfer or a removal may take.
const COMMAND_TICKS: u64 = 100;

impl Store {
    /// `None` unless it was opened as a node.
    pub fn member(self: &Arc<Self>) -> Option<Member> {
        self.replica.get().map(|_| Member(self.clone()))
    }

    /// The node takes no part any more. Who waits for it hears why.
    pub(crate) fn halt(&self, replica: &Replica, why: Error) {
        replica.with(|state| {
            state.halted.get_or_insert(why);
            state.abdicate(0);
            state.wake_all();
        });
        self.release_orphans(replica);
    }
}

impl Member {
    /// The pace that timeouts are made for: a follower campaigns after 10 to 20 ticks.
    pub const TICK_MICROS: u64 = 50_000;

    /// The tasks that do a node's work, with their names: each is to be polled beside the others. They end when the node halts, with the
    /// reason: 57P03 when the store was closed; XX001 when its files cannot be trusted any more; 58030.
    pub fn background_tasks(&self) -> Vec<(&'static str, Task<Error>)> {
        let background_task = |name| {
            let member = self.clone();
            (name, Task::new(self.0.hooks.clone(), move |cx| async move { member.work(&cx, name).await }))
        };
        ["write", "apply", "load", "ship", "receive", "mend", "lend"].map(background_task).into()
    }

    /// There is one, from before the chores begin.
    pub fn set_observer(&self, observer: Arc<dyn Observer>) {
        assert!(self.replica().observer.set(observer).is_ok(), "a node has one observer");
    }

    /// Time passes.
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
            state.look_after_members(&replica.options);
            state.ask_again_if_due();
            state.propose_aborts();
            state.hand_over_if_stuck();
            state.wake_all();
        });
    }

    /// A message has come. One for another cluster, or for an earlier life of this node, is dropped.
    pub fn deliver(&self, envelope: Envelope) {
        let Envelope { cluster, from, to, term, note } = envelope;
        let mut close_time = None;
        let stepped = self.change(|state| {
            if state.cluster == 0 && to == state.node.id() {
                state.cluster = cluster;
            }
            match note {
                Note::Join { address } if cluster == 0 || cluster == state.cluster => {
                    state.admit(from, address)
                }
                _ if (cluster, to) != (state.cluster, state.node.id()) => {}
                Note::Raft { body } => return state.step(Message { from, to, term, body }),
                Note::CloseTime { at } => close_time = Some(Timestamp(at)),
                Note::Piece { shipment, number, piece } => {
                    state.record_piece(from, term, shipment, number, piece)
                }
                Note::PiecesTaken { shipment, count } => state.record_pieces_taken(shipment, count),
                Note::Borrow { request } => state.record_request(from, request),
                Note::Lend { loan, number, lent } => state.record_lent(loan, number, lent),
                Note::Join { .. } => {}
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

    /// Waits for messages to send. Errors: why the node has halted.
    pub async fn outgoing(&self) -> Result<Vec<Envelope>> {
        self.replica()
            .until(Topic::Send, |it| Some(std::mem::take(&mut it.outgoing)).filter(|it| !it.is_empty()))
            .await
    }

    /// Messages to a node were lost.
    pub fn report_unreachable(&self, number: NodeNumber) {
        self.change(|state| {
            state.removal_of(number).iter().for_each(|it| state.node.report_unreachable(it.1))
        });
    }

    /// Waits until this node has applied all that its cluster had committed when this was called: a transaction that begins afterwards
    /// sees it. Errors: 57P03 when that takes 100 ticks; 57014.
    pub async fn catch_up(&self, cx: &Cx) -> Result<()> {
        self.replica().catch_up(cx).await
    }

    /// Whether transactions that begin now may write.
    pub fn is_leading(&self) -> bool {
        self.replica().is_leading()
    }

    /// Waits until [`Member::is_leading`] is not `now`. Errors: why the node has halted.
    pub async fn leadership_changed(&self, now: bool) -> Result<()> {
        self.replica().until(Topic::Clients, |state| (state.reign.is_some() != now).then_some(())).await
    }

    /// Has a voter lead; without a number, another than this one. Errors: 55000, 57P03 when it does not come about.
    pub async fn transfer(&self, to: Option<NodeNumber>) -> Result<()> {
        let (replica, own) = (self.replica(), self.replica().options.number);
        let attempt = |state: &mut State| {
            let leader = state.node.leader().map(number_of);
            if leader.is_some_and(|it| to.map_or(it != own, |to| it == to)) {
                return Ok(true);
            }
            let voter =
                |number| state.node.membership().voters.iter().copied().find(|id| number_of(*id) == number);
            let successor = to.map_or_else(|| state.best_successor(), voter);
            let named = to.map_or("there is no other voter".to_owned(), |it| {
                format!("node {it} is no voter of the cluster")
            });
            let _ = state.node.transfer_leadership(successor.ok_or_else(|| unfit(named))?);
            Ok(false)
        };
        replica.insist("the leadership could not be handed over", attempt).await
    }

    /// Takes a node out of the cluster. Errors: 55000 on a node that does not lead, for the last voter and for who is no member; 57P03.
    pub async fn remove(&self, number: NodeNumber) -> Result<()> {
        let mut is_first_look = true;
        let attempt = |state: &mut State| {
            let (removal, is_first) = (state.removal_of(number), std::mem::take(&mut is_first_look));
            let is_last = state.node.membership().voters.iter().all(|id| number_of(*id) == number);
            match () {
                () if is_first && removal.is_empty() => {
                    Err(unfit(format!("node {number} is no member of the cluster")))
                }
                () if is_first && state.reign.is_none() => {
                    Err(unfit("only the leader removes nodes".to_owned()))
                }
                () if is_last => Err(unfit(format!("node {number} is the last voter of the cluster"))),
                () if removal.is_empty() => Ok(true),
                () => {
                    state.propose_change(removal, &Default::default());
                    Ok(false)
                }
            }
        };
        self.replica()
            .insist(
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
            leader_change_count: state.leaders.1,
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

    /// The terms of the last entries of its log, as far as that reaches back.
    pub fn last_terms(&self, count: u64) -> Vec<u64> {
        let node = &lock(&self.replica().state).node;
        node.entries_after(node.last_entry().index.saturating_sub(count)).map(|it| it.id.term).collect()
    }

    pub(super) fn replica(&self) -> &Replica {
        self.0.replica.get().expect("a member has one")
    }

    /// `None` when the node has halted.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> Option<T> {
        let answer = self.replica().with(|state| state.halted.is_none().then(|| change(state)));
        self.0.release_orphans(self.replica());
        answer
    }

    async fn work(&self, cx: &Cx, background_task: &str) -> Error {
        let (store, replica) = (&self.0, self.replica());
        let ended = match background_task {
            "write" => store.write_entries(cx, replica).await,
            "apply" => store.apply_entries(cx, replica).await,
            "load" => store.send_from_log(cx, replica).await,
            "ship" => store.ship_snapshots(cx, replica).await,
            "mend" => store.repair_pages(cx, replica).await,
            "lend" => store.lend_rows(cx, replica).await,
            _ => store.receive_snapshots(cx, replica).await,
        };
        store.halt(replica, ended.err().unwrap_or_else(|| Error::internal("a chore of the node has ended")));
        lock(&replica.state).halted.clone().expect("it has just halted")
    }
}

impl Replica {
    /// Tries once a tick, until `attempt` says that it is done.
    async fn insist(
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
        // Snapshots come as pieces, and only the leader's own transactions propose.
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
