//! The leader's side of a commit: its log frames become Raft entries, and the client waits until this node
//! has applied them.

use super::Replicator;
use super::record::Record;
use super::{Proposal, Replica, State};
use crate::commit::commit_log::Appender;
use crate::commit::queue::{Item, LogState, Sequencer};
use crate::log::format::{EncodedFrame, FrameKind, frames};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState, TxnId, probe};
use std::collections::BTreeSet;

/// Tracks the transactions that have chunks in the log. Each must end with a commit or an abort entry, or
/// every node would retain its log from the first chunk on.
#[derive(Default)]
pub(super) struct Chunking {
    open: BTreeSet<TxnId>,
    /// Transactions that ended while the node could not propose their abort entry.
    aborted: Vec<TxnId>,
}

/// The right to propose for one transaction. It exists only under the sequencer's lock and the replica's.
struct Proposer<'a>(&'a mut State);

impl Replica {
    /// Calls `propose` if the transaction may commit. Errors: 40001 if it may not (REPL4), the reason why the
    /// node has halted.
    pub(super) fn propose(&self, txn: TxnId, propose: &mut dyn FnMut(&mut dyn Appender)) -> Result<()> {
        self.with(|state| {
            state.halted.clone().map_or(Ok(()), Err)?;
            if !self.lets_write(txn) || !state.node.takes_proposals() {
                return Err(not_leader());
            }
            assert_eq!(
                state.leader_term,
                Some(state.term()),
                "transactions write only in the term of their leader (REPL4)"
            );
            propose(&mut Proposer(state));
            Ok(())
        })
    }

    /// Reports that a transaction has ended. If it left chunks without a commit, an abort entry is proposed.
    pub(super) fn abort_chunks(&self, txn: TxnId) {
        self.with(|state| {
            if state.chunking.open.remove(&txn) {
                state.chunking.aborted.push(txn);
                state.propose_aborts();
            }
        });
    }
}

impl Appender for Proposer<'_> {
    /// See [`State::checked_time`].
    fn checked_time(&self, now: u64) -> u64 {
        self.0.checked_time(now)
    }

    /// Returns the space that the local log needs for these bytes and all queued ones, if it does not have
    /// that much. So a full disk fails the statement and not the node (I6).
    fn reserve(&mut self, log: &mut LogState, bytes: u64, is_emergency: bool) -> Option<u64> {
        let bytes = bytes + self.0.log.unplanned_bytes;
        let is_admitted = is_emergency || log.space.admitted() >= bytes;
        (!is_admitted || !log.space.has_space(bytes, is_emergency)).then_some(bytes)
    }

    /// Appends the item to the Raft log. This is the commit's point of no return.
    fn push(&mut self, _: &mut Sequencer, mut item: Item) {
        item.verify_new();
        let state = &mut *self.0;
        state.propose_frames(&item.frame);
        item.frame.bytes = Default::default();
        match item.commit {
            Some(_) => state.chunking.open.remove(&item.txn),
            None => state.chunking.open.insert(item.txn),
        };
        let id = state.node.last_entry();
        assert!(
            state.proposed.back().is_none_or(|it| it.id.index < id.index),
            "each proposal adds an entry to the log"
        );
        state.proposed.push_back(Proposal { id, item });
    }
}

impl Replicator<'_> {
    /// Transfers leadership after a disk-full error, because another node may have free space.
    pub(crate) fn transfer_on_full_disk(self, error: &Error) {
        if let Some(replica) = self.store.replica.get().filter(|_| error.code() == SqlState::DISK_FULL) {
            replica.with(State::transfer_for_space);
        }
    }
}

impl State {
    /// Rate-limited, because if all disks are full, statements that delete data need a stable leader.
    fn transfer_for_space(&mut self) {
        const TRANSFER_INTERVAL_TICKS: u64 = 1200;
        if self.leader_term.is_some()
            && self.full_disk_transfer_at.is_none_or(|at| self.ticks >= at + TRANSFER_INTERVAL_TICKS)
        {
            self.full_disk_transfer_at = Some(self.ticks);
            // A refused transfer is tried again after the interval.
            let _ = self.best_transferee().map(|id| self.node.transfer_leadership(id));
        }
    }

    pub(super) fn propose_frames(&mut self, encoded: &EncodedFrame) {
        assert!(
            self.leader_term.is_some(),
            "a leader proposes commits only after it has applied all earlier terms"
        );
        for frame in frames(&encoded.bytes) {
            let frame = frame.expect("it was just encoded");
            self.node.propose(None, Record::new(frame.kind, frame.payload)).expect("it takes proposals");
        }
    }

    pub(super) fn propose_aborts(&mut self) {
        while self.node.takes_proposals()
            && let Some(txn) = self.chunking.aborted.pop()
        {
            let abort = Record::new(FrameKind::Abort, &txn.0.to_le_bytes());
            self.node.propose(None, abort).expect("it takes proposals");
        }
    }
}

impl Replicator<'_> {
    /// Fails the proposals whose outcome is unknown: commits with 08007, chunks with 40001. The caller holds
    /// no lock.
    pub(super) fn fail_in_doubt(self, replica: &Replica) {
        let in_doubt = std::mem::take(&mut lock(&replica.state).in_doubt);
        let (commits, chunks): (Vec<Item>, Vec<Item>) =
            in_doubt.into_iter().partition(|it| it.commit.is_some());
        if !commits.is_empty() {
            probe!(self.store.hooks, "replica: a commit's outcome is unknown");
            let message = "the outcome of the transaction is unknown: this node has ceased to lead while it was being committed";
            self.store.refuse(commits, &Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message));
        }
        if !chunks.is_empty() {
            self.store.refuse(chunks, &not_leader());
        }
    }
}

/// SQLSTATE 40001.
pub(crate) fn not_leader() -> Error {
    Error::new(SqlState::SERIALIZATION_FAILURE, "could not commit, because the cluster's leader has changed")
        .with_hint("Nothing of the transaction was committed. Run it again on the leader.")
}
