//! The timestamp oracle of a sharded database: the leader of its metadata group closes times, at which shards are then read and written. No
//! guarantee depends on a clock.
//!
//! - TIME1: a closed time is the first timestamp of a microsecond after all earlier times. So a shard may use the rest of any
//!   microsecond that it has seen, and every later snapshot has those commits.
//! - TIME2: a leader closes no time more than [`RESERVE_MICROS`] after the last commit in the log. The next leader logs an empty commit, the
//!   *fence*, beyond that before it serves.
//! - TIME3: a transaction that holds locks of one leader commits before the next one's fence, or not at all.

use super::Replicator;
use super::record::Record;
use super::{Member, Replica, State, Topic, not_leader};
use crate::log::format::{CommitHeader, EncodedFrame, frames};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, Timestamp, TxnId, injected_bug, stored};
use orrery_raft::Role;
use std::sync::atomic::Ordering;

pub(super) const RESERVE_MICROS: Micros = 500_000;

/// No commit after the entry `index` of the metadata log has a timestamp up to `time`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClosedTime {
    pub time: Timestamp,
    index: u64,
}

stored!(ClosedTime { time, index });

impl Member {
    /// Closes and publishes the present, and at least `least`. It does not check that another leader has not been elected.
    /// Errors: 40001 if this node does not lead.
    pub async fn close_time(&self, cx: &Cx, least: Timestamp) -> Result<ClosedTime> {
        let (store, replica) = (&self.0, self.replica());
        let turn = store.change_order.turn.enter().await;
        let (closed, term) =
            store.replicator().reserve_time(replica, cx.now(), least).ok_or_else(not_leader)?;
        drop(turn);
        let is_applied = |state: &mut State| match state.leader_term == Some(term) {
            true => (state.machine.applied.index() >= closed.index).then_some(Ok(())),
            false => Some(Err(not_leader())),
        };
        replica.until(Topic::Clients, is_applied).await??;
        store.replicator().publish_time(closed.time);
        Ok(closed)
    }

    /// Publishes a time that the leader has closed. Errors: as [`Member::catch_up`].
    pub async fn follow_time(&self, cx: &Cx, closed: ClosedTime) -> Result<()> {
        self.replica().wait_with_timeout(cx, |it| it.machine.applied.index() >= closed.index).await?;
        self.0.replicator().publish_time(closed.time);
        Ok(())
    }

    /// [`Member::follow_time`], unless that would wait.
    pub fn offer_time(&self, closed: ClosedTime) {
        if lock(&self.replica().state).machine.applied.index() >= closed.index {
            self.0.replicator().publish_time(closed.time);
        }
    }

    pub fn published_time(&self) -> ClosedTime {
        ClosedTime { time: self.0.published(), index: lock(&self.replica().state).node.hard_state().commit }
    }

    /// A time before the fence of the next leader, if this node leads after the call (TIME3).
    pub fn commit_deadline(&self) -> Timestamp {
        self.0.replicator().reserve_end()
    }

    /// The term in which this node leads, if it does.
    pub fn leading_term(&self) -> Option<u64> {
        lock(&self.replica().state).leader_term
    }
}

impl Replicator<'_> {
    fn reserve_time(self, replica: &Replica, now: Micros, least: Timestamp) -> Option<(ClosedTime, u64)> {
        let mut sequencer = lock(&self.store.sequencer);
        replica.with(|state| {
            let term = state.leader_term.filter(|_| state.node.takes_proposals())?;
            let last = sequencer.last_timestamp.max(least);
            let time =
                Timestamp::from_micros(last.tick(state.checked_time(now)).micros().max(last.micros() + 1));
            // The other half of the reserve is the time that a commit has to reach its shard.
            if time.micros() > self.last_commit().max(state.closed).micros() + RESERVE_MICROS / 2 {
                state.propose_empty_commit(time);
                state.closed = time;
            }
            sequencer.last_timestamp = time;
            Some((ClosedTime { time, index: state.node.last_entry().index }, term))
        })
    }

    fn publish_time(self, time: Timestamp) {
        let installing = lock(&self.store.install);
        if time > self.store.views.published() {
            let wakers = self.store.tree_watches.record_sharded(time);
            let mut sequencer = lock(&self.store.sequencer);
            sequencer.last_timestamp = sequencer.last_timestamp.max(time);
            self.store.views.publish(time);
            drop((sequencer, installing));
            wakers.into_iter().for_each(std::task::Waker::wake);
        }
    }

    fn last_commit(self) -> Timestamp {
        Timestamp(self.store.sharding.last_commit.load(Ordering::Acquire))
    }

    fn reserve_end(self) -> Timestamp {
        Timestamp::from_micros(self.last_commit().micros() + RESERVE_MICROS)
    }

    /// TIME3
    pub(crate) fn commit_deadline(self, txn: TxnId) -> Result<Timestamp> {
        let deadline = self.reserve_end();
        self.store.replica.get().filter(|it| it.lets_write(txn)).map(|_| deadline).ok_or_else(not_leader)
    }

    /// Whether this node is elected and has applied all that it must before it serves. It proposes the fence when that is due (TIME2).
    pub(super) fn has_taken_over(self, state: &mut State) -> bool {
        let (term, applied) = (state.term(), state.machine.applied.snapshot.last);
        if state.node.role() != Role::Leader || applied.term != term || state.leader_term == Some(term) {
            return false;
        }
        if !self.store.is_sharded() || injected_bug!(self.store.hooks, ShardOracleSkipsFence) {
            return true;
        }
        if state.fence.term != term && state.node.takes_proposals() {
            state.propose_empty_commit(Timestamp::from_micros(
                self.store.views.published().micros() + RESERVE_MICROS + 1,
            ));
            state.fence = state.node.last_entry();
        }
        state.fence.term == term && state.fence.index <= applied.index
    }
}

impl State {
    pub(super) fn propose_empty_commit(&mut self, timestamp: Timestamp) {
        let header =
            CommitHeader { timestamp, wall_micros: timestamp.micros(), ..CommitHeader::of(TxnId(0)) };
        for frame in frames(&EncodedFrame::commit(&header, 0, |_| {}).bytes) {
            let frame = frame.expect("it was just encoded");
            self.node.propose(None, Record::new(frame.kind, frame.payload)).expect("it takes proposals");
        }
    }
}
