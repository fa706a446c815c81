//! Reads that must not be behind: a wait until this node has applied all that the cluster had committed, and a wait until nothing
//! more can be committed before a time.

use super::note::Note;
use super::{Replica, State, Topic};
use crate::log::format::{CommitHeader, EncodedFrame};
use crate::store::Store;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, TxnId};
use orrery_raft::{Index, Read};

/// Ticks after which a question is asked again.
const ASK_AGAIN_TICKS: u64 = 3;
/// Ticks that a reader waits for a leader's answer: several elections.
const PATIENCE_TICKS: u64 = 100;

/// Readers share questions: one is under way at a time, and answers all who came before it was asked.
#[derive(Default)]
pub(super) struct Questions {
    /// Drawn at each start, so that no answer to an earlier life is believed.
    first_id: u64,
    asked_count: u64,
    /// The tick of the last one, while it has no answer.
    asked_at: Option<u64>,
    /// So many must have been asked for the last reader's sake.
    wanted_count: u64,
    /// How many were asked up to the latest that has an answer, and that answer.
    answered: (u64, Index),
    /// The tick of the last answer.
    pub answered_at: Option<u64>,
}

impl Questions {
    pub fn new(first_id: u64) -> Questions {
        Questions { first_id, ..Questions::default() }
    }
}

impl State {
    pub(super) fn record_read(&mut self, read: Read) {
        let reads = &mut self.reads;
        let count = read.id.wrapping_sub(reads.first_id);
        if (reads.answered.0 + 1..=reads.asked_count).contains(&count) {
            (reads.answered, reads.asked_at, reads.answered_at) =
                ((count, read.index), None, Some(self.ticks));
            self.ask_again();
            self.wake(Topic::Clients);
        }
    }

    /// Asks, if somebody waits for an answer.
    pub(super) fn ask_again(&mut self) {
        let reads = &mut self.reads;
        if reads.wanted_count > reads.answered.0 {
            (reads.asked_count, reads.asked_at) = (reads.asked_count + 1, Some(self.ticks));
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
    /// Errors: 57P03 when no leader answers or this node cannot follow it, 57014, why the node has halted.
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
        self.wait_patiently(cx, |state| {
            index = index.or(Some(state.reads.answered).filter(|it| it.0 >= count).map(|it| it.1));
            // A leader's transactions may write once it has applied its own first entry.
            let is_settled = state.reign.is_some() || state.node.role() != orrery_raft::Role::Leader;
            is_settled && index.is_some_and(|index| state.machine.applied.index() >= index)
        })
        .await
    }

    async fn wait_patiently(&self, cx: &Cx, mut is_done: impl FnMut(&mut State) -> bool) -> Result<()> {
        let end = lock(&self.state).ticks + PATIENCE_TICKS;
        let look = |state: &mut State| match (is_done(state), cx.check_cancel()) {
            (true, _) => Some(Ok(())),
            (_, Err(error)) => Some(Err(error)),
            _ => (state.ticks >= end).then(|| Err(unavailable(state.node.leader().is_some()))),
        };
        self.until(Topic::Clients, look).await?
    }
}

impl Store {
    /// Waits until a commit at or behind `at` is applied: timestamps grow along the log, whoever leads. Errors: as [`Replica::catch_up`].
    pub(crate) async fn close_time_in_group(&self, cx: &Cx, replica: &Replica, at: Timestamp) -> Result<()> {
        while self.views.published() < at {
            self.commit_nothing_at(replica, at);
            let mut asked_at = None;
            let is_done = |state: &mut State| {
                let leader = state.node.leader().filter(|it| *it != state.node.id());
                if let Some(leader) =
                    leader.filter(|_| asked_at.is_none_or(|at| state.ticks >= at + ASK_AGAIN_TICKS))
                {
                    asked_at = Some(state.ticks);
                    state.send(leader, 0, Note::CloseTime { at: at.0 });
                }
                // It has come to lead meanwhile.
                self.views.published() >= at
                    || state.reign.is_some() && state.node.takes_proposals() && state.closed < at
            };
            replica.wait_patiently(cx, is_done).await?;
        }
        Ok(())
    }

    /// On a leader, proposes a commit without operations, unless one at or behind `at` is on its way.
    pub(super) fn commit_nothing_at(&self, replica: &Replica, at: Timestamp) {
        let mut sequencer = lock(&self.sequencer);
        replica.with(|state| {
            if state.reign.is_none()
                || !state.node.takes_proposals()
                || state.closed >= at
                || at >= Timestamp::LATEST
            {
                return;
            }
            let timestamp = sequencer.last_timestamp.next().max(at);
            let header =
                CommitHeader { timestamp, wall_micros: timestamp.micros(), ..CommitHeader::of(TxnId(0)) };
            state.propose_frames(&EncodedFrame::commit(&header, 0, |_| {}));
            (sequencer.last_timestamp, state.closed) = (timestamp, timestamp);
        });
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
