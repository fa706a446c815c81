//! A node's view of its group, for operators and for the driver.

use super::group::{NodeNumber, number_of};
use super::{Member, Placement, State};
use orrery_base::Timestamp;
use orrery_base::task::lock;
use orrery_raft::{Flow, NodeId, Role};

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
    /// A write to its disk does not end.
    pub is_stalled: bool,
    /// It has halted because its committed entries are not the leader's.
    pub has_diverged: bool,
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
    pub placement: Placement,
    /// It answers the leader; without a leader, this node.
    pub is_heard: bool,
    /// It is heard, is not stopping, and has had no trouble with its disk lately.
    pub is_fit: bool,
    /// The last commit that it has applied, as of up to half a second ago. Only the leader knows that of others.
    pub published: Option<Timestamp>,
    /// Only the leader knows how far a member's log has come.
    pub progress: Option<MemberProgress>,
}

/// How far the leader has replicated its log to a member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MemberProgress {
    /// The member's log is durable, and equal to the leader's, up to this index.
    pub match_index: u64,
    flow: Flow,
}

impl MemberProgress {
    /// The replication mode as operators see it: `probe`, `replicate` or `snapshot`.
    pub fn flow_name(self) -> &'static str {
        match self.flow {
            Flow::Probe => "probe",
            Flow::Replicate => "replicate",
            Flow::Snapshot(_) => "snapshot",
        }
    }
}

impl ClusterStatus {
    /// Whether `member` is a healthy voter that lacks at most `lag_max` committed entries, so that it could
    /// lead at once. Only the leader can tell; elsewhere this is false.
    pub fn can_take_over(&self, member: &MemberStatus, lag_max: u64) -> bool {
        let is_near = |progress: MemberProgress| {
            progress.flow == Flow::Replicate && progress.match_index + lag_max >= self.commit_index
        };
        member.is_voter && member.is_fit && member.progress.is_some_and(is_near)
    }
}

impl Member {
    pub fn status(&self) -> ClusterStatus {
        let state = lock(&self.replica().state);
        let (node, members) = (&state.node, state.node.membership());
        let member = |id: NodeId| MemberStatus {
            number: number_of(id),
            address: state
                .machine
                .applied
                .addresses
                .get(&id)
                .map_or("", |it| Placement::split(it).0)
                .to_owned(),
            placement: state.placement_of(id),
            is_heard: state.is_heard(id),
            is_fit: state.is_fit(id),
            published: state.published_by(id),
            is_voter: members.is_voter(id),
            progress: (node.peers().progress().get(&id))
                .filter(|_| node.role() == Role::Leader)
                .map(|progress| MemberProgress { match_index: progress.matched, flow: progress.flow }),
        };
        let mut listed: Vec<MemberStatus> = members.all().into_iter().map(member).collect();
        listed.sort_by_key(|it| (it.number, !it.is_voter));
        ClusterStatus {
            number: number_of(node.id()),
            cluster: state.cluster,
            role: state.role(),
            term: state.term(),
            leader: node.leader().filter(|_| node.hears_leader()).map(number_of),
            leader_change_count: state.leader_change_count,
            last_index: node.last_entry().index,
            durable_index: node.durable_index(),
            commit_index: node.hard_state().commit,
            applied_index: state.machine.applied.index(),
            published: self.0.views.published(),
            is_stuck: state.log.is_stuck || state.is_stalled(),
            is_stalled: state.is_stalled(),
            has_diverged: state.health.has_diverged,
            is_repairing: self.0.replicator().is_repairing(&state),
            repaired_page_count: state.repairing.page_count,
            is_changing: node.is_changing() || state.log.unwritten_change.is_some(),
            members: listed,
        }
    }

    /// The leader and its term, if this node hears one.
    pub fn leader(&self) -> Option<(NodeNumber, u64)> {
        let state = lock(&self.replica().state);
        state
            .node
            .leader()
            .filter(|_| state.node.hears_leader() && state.halted.is_none())
            .map(|id| (number_of(id), state.term()))
    }

    /// Takes the lines for the operator's log about what [`Member::status`] does not show.
    pub fn take_events(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.replica().state).health.events)
    }
}

impl State {
    fn role(&self) -> &'static str {
        let (members, id) = (self.node.membership(), self.node.id());
        match self.node.role() {
            _ if self.halted.is_some() => "halted",
            Role::Leader => "leader",
            _ if self.health.is_removed => "removed",
            Role::PreCandidate | Role::Candidate => "candidate",
            Role::Follower if members.is_voter(id) => "follower",
            Role::Follower if members.contains(id) => "learner",
            Role::Follower if self.has_voted => "removed",
            Role::Follower => "joining",
        }
    }
}
