//! Linearizable reads on any node by read index (§6.4), and closed timestamps for time travel: a wait until
//! no more commits can get a timestamp at or before a given one.

use super::Replicator;
use super::message::PeerMessage;
use super::{Replica, State, Topic};
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp};
use orrery_raft::{Index, Read};

/// Ticks after which a request is sent again.
const ASK_AGAIN_TICKS: u64 = 3;
/// How many ticks a reader waits for a leader's answer. That is long enough for several elections.
const TIMEOUT_TICKS: u64 = 100;
/// How far beyond its own clock a leader closes a timestamp. Later commits get later timestamps, so this bounds
/// the harm that a reader's wrong clock can do.
const AHEAD_MICROS_MAX: u64 = 250_000;

/// Batches read-index requests. One is in flight at a time, and its answer serves every reader that arrived
/// before it was sent.
#[derive(Default)]
pub(super) struct ReadRequests {
    /// Drawn at random at each start, so that an answer to a request from before a restart is ignored.
    first_id: u64,
    asked_count: u64,
    /// The tick at which the last request was sent, while it is unanswered.
    asked_at: Option<u64>,
    /// The number of the request that the latest reader needs.
    wanted_count: u64,
    /// The latest answer.
    answered: Answer,
    /// The tick of the last answer.
    pub answered_at: Option<u64>,
}

#[derive(Clone, Copy, Default)]
struct Answer {
    /// Which request it answers, counted from 1.
    number: u64,
    index: Index,
}

impl ReadRequests {
    pub fn new(first_id: u64) -> ReadRequests {
        ReadRequests { first_id, ..ReadRequests::default() }
    }

    /// Panics unless the counters are in order.
    pub fn verify(&self) {
        assert!(self.answered.number <= self.asked_count, "a request was answered before it was sent");
        assert!(
            self.wanted_count <= self.asked_count + 1,
            "a reader waits for a request that will not be sent"
        );
        assert!(
            self.wanted_count <= self.answered.number || self.asked_at.is_some(),
            "a reader waits and no request is in flight"
        );
    }
}

impl State {
    pub(super) fn record_read(&mut self, read: Read) {
        let reads = &mut self.reads;
        let count = read.id.wrapping_sub(reads.first_id);
        if (reads.answered.number + 1..=reads.asked_count).contains(&count) {
            reads.answered = Answer { number: count, index: read.index };
            (reads.asked_at, reads.answered_at) = (None, Some(self.ticks));
            self.ask_again();
            self.wake(Topic::Clients);
        }
    }

    /// Sends a new read-index request if a reader waits for one.
    pub(super) fn ask_again(&mut self) {
        let reads = &mut self.reads;
        if reads.wanted_count > reads.answered.number {
            (reads.asked_count, reads.asked_at) = (reads.asked_count + 1, Some(self.ticks));
            // A refused request is repeated like a lost one.
            let _ = self.node.read_index(reads.first_id.wrapping_add(reads.asked_count));
        }
    }

    pub(super) fn ask_again_if_due(&mut self) {
        if self.reads.asked_at.is_some_and(|at| self.ticks >= at + ASK_AGAIN_TICKS) {
            self.ask_again();
        }
    }
}

impl Replica {
    /// Errors: 57P03 if no leader answers or this node cannot catch up, 57014, and the reason why the node
    /// has halted.
    pub(super) async fn catch_up(&self, cx: &Cx) -> Result<()> {
        let count = self.with(|state| {
            state.reads.wanted_count = state.reads.asked_count + 1;
            let count = state.reads.wanted_count;
            if state.reads.asked_at.is_none() {
                state.ask_again();
            }
            count
        });
        let mut index = None;
        self.wait_with_timeout(cx, |state| {
            index = index.or(Some(state.reads.answered).filter(|it| it.number >= count).map(|it| it.index));
            // A new leader also waits until it has applied its no-op, because only then may its transactions
            // write.
            let is_settled = state.leader_term.is_some() || state.node.role() != orrery_raft::Role::Leader;
            is_settled && index.is_some_and(|index| state.machine.applied.index() >= index)
        })
        .await
    }

    pub(super) async fn wait_with_timeout(
        &self,
        cx: &Cx,
        mut is_done: impl FnMut(&mut State) -> bool,
    ) -> Result<()> {
        let end = self.with(|it| it.ticks + TIMEOUT_TICKS.max(4 * it.health.election_ticks));
        let look = |state: &mut State| match (is_done(state), cx.check_cancel()) {
            (true, _) => Some(Ok(())),
            (_, Err(error)) => Some(Err(error)),
            _ => (state.ticks >= end).then(|| Err(unavailable(state.node.leader().is_some()))),
        };
        self.until(Topic::Clients, look).await?
    }
}

impl Replicator<'_> {
    /// Waits until a commit at or after `at` is applied. That closes `at`, because timestamps increase along
    /// the log under every leader. Errors: as [`Replica::catch_up`].
    pub(crate) async fn close_time_in_group(self, cx: &Cx, replica: &Replica, at: Timestamp) -> Result<()> {
        while self.store.views.published() < at {
            if !self.commit_nothing_at(replica, at, cx.now())
                || lock(&replica.state).health.refused_time == at.0
            {
                lock(&replica.state).health.refused_time = 0;
                let error = Error::new(SqlState::CANNOT_CONNECT_NOW, "that time is in the cluster's future");
                return Err(error.with_hint("This node's clock is ahead of the others'."));
            }
            let mut asked_at = None;
            let is_done = |state: &mut State| {
                let leader = state.node.leader().filter(|it| *it != state.node.id());
                if let Some(leader) =
                    leader.filter(|_| asked_at.is_none_or(|at| state.ticks >= at + ASK_AGAIN_TICKS))
                {
                    asked_at = Some(state.ticks);
                    state.send(leader, 0, PeerMessage::CloseTime { at: at.0 });
                }
                // If this node has become the leader in the meantime, it must propose the commit itself.
                self.store.views.published() >= at
                    || state.health.refused_time == at.0
                    || state.leader_term.is_some() && state.node.takes_proposals() && state.closed < at
            };
            replica.wait_with_timeout(cx, is_done).await?;
        }
        Ok(())
    }

    /// On a leader, proposes an empty commit at or after `at`, unless one is already proposed. Returns `false` if
    /// `at` is in the future.
    pub(super) fn commit_nothing_at(self, replica: &Replica, at: Timestamp, now: u64) -> bool {
        let mut sequencer = lock(&self.store.sequencer);
        replica.with(|state| {
            if state.leader_term.is_none()
                || !state.node.takes_proposals()
                || state.closed >= at
                || at >= Timestamp::LATEST
            {
                return true;
            }
            if at > sequencer.last_timestamp
                && at.micros() > state.checked_time(now).saturating_add(AHEAD_MICROS_MAX)
                && !orrery_base::injected_bug!(self.store.hooks, ReplicaTrustsAnyClock)
            {
                return false;
            }
            let timestamp = sequencer.last_timestamp.next().max(at);
            state.propose_empty_commit(timestamp);
            (sequencer.last_timestamp, state.closed) = (timestamp, timestamp);
            true
        })
    }
}

fn unavailable(has_leader: bool) -> Error {
    let message = if has_leader {
        "this node has not caught up with its cluster"
    } else {
        "this node hears no leader of its cluster"
    };
    Error::new(SqlState::CANNOT_CONNECT_NOW, message)
}
