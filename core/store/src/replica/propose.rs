//! The leader's end of a commit: its frames become entries, and their owner waits until those are applied here.

use super::record::Record;
use super::{Replica, State};
use crate::commit::queue::{Item, LogState};
use crate::log::format::{EncodedFrame, FrameKind, frames};
use crate::store::Store;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState, TxnId, probe};
use std::collections::BTreeSet;

/// Transactions whose chunks are in the log. Each must end there too, or every node would keep its log from the first chunk on.
#[derive(Default)]
pub(super) struct Chunking {
    open: BTreeSet<TxnId>,
    /// Given up while nothing could be proposed.
    aborted: Vec<TxnId>,
}

/// Under the sequencer's lock and the replica's: a transaction that may propose now.
pub(crate) struct Proposer<'a>(&'a mut State);

impl Replica {
    /// Calls `propose` if a transaction may commit. Errors: 40001 where it may not (G4), why the node has halted, those of `propose`.
    pub fn propose<T>(&self, txn: TxnId, propose: impl FnOnce(Proposer<'_>) -> Result<T>) -> Result<T> {
        self.with(|state| {
            state.halted.clone().map_or(Ok(()), Err)?;
            if !self.lets_write(txn) || !state.node.takes_proposals() {
                return Err(deposed());
            }
            propose(Proposer(state))
        })
    }

    /// A transaction has ended, with a commit or without.
    pub fn forget_chunks(&self, txn: TxnId) {
        self.with(|state| {
            if state.chunking.open.remove(&txn) {
                state.chunking.aborted.push(txn);
                state.propose_aborts();
            }
        });
    }
}

impl Proposer<'_> {
    /// What the local log must have room for, if it has not: these bytes and all before them. So a full disk fails the statement (I6).
    pub fn missing_room(&self, log: &LogState, bytes: u64, is_emergency: bool) -> Option<u64> {
        let bytes = bytes + self.0.log.unplanned_bytes;
        let is_admitted = is_emergency || log.space.admitted() >= bytes;
        (!is_admitted || !log.space.has_room(bytes, is_emergency)).then_some(bytes)
    }

    /// The point of no return.
    pub fn push(self, mut item: Item) {
        let state = self.0;
        state.propose_frames(&item.frame);
        item.frame.bytes = Default::default();
        match item.commit {
            Some(_) => state.chunking.open.remove(&item.txn),
            None => state.chunking.open.insert(item.txn),
        };
        state.proposed.push_back((state.node.last_entry(), item));
    }
}

impl Store {
    /// A leader whose disk is full cannot lead well: another may have room.
    pub(crate) fn give_way_on_full_disk(&self, error: &Error) {
        if let Some(replica) = self.replica.get().filter(|_| error.code() == SqlState::DISK_FULL) {
            replica.with(State::give_way);
        }
    }
}

impl State {
    /// Seldom: where all disks are full, statements that delete must find a leader that stays.
    fn give_way(&mut self) {
        const GIVING_WAY_TICKS: u64 = 1200;
        if self.reign.is_some() && self.gave_way.is_none_or(|at| self.ticks >= at + GIVING_WAY_TICKS) {
            self.gave_way = Some(self.ticks);
            let _ = self.best_successor().map(|id| self.node.transfer_leadership(id));
        }
    }

    pub(super) fn propose_frames(&mut self, encoded: &EncodedFrame) {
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

impl Store {
    /// Answers those who wait for entries whose fate this node will not learn in time. Under no lock.
    pub(super) fn release_orphans(&self, replica: &Replica) {
        let orphans = std::mem::take(&mut lock(&replica.state).orphans);
        let (commits, chunks): (Vec<Item>, Vec<Item>) =
            orphans.into_iter().partition(|it| it.commit.is_some());
        if !commits.is_empty() {
            probe!(self.hooks, "replica: a commit's outcome is unknown");
            let message = "the outcome of the transaction is unknown: this node has ceased to lead while it was being committed";
            self.refuse(commits, &Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message));
        }
        if !chunks.is_empty() {
            self.refuse(chunks, &deposed());
        }
    }
}

/// 40001
pub(crate) fn deposed() -> Error {
    Error::new(SqlState::SERIALIZATION_FAILURE, "could not commit, because the cluster's leader has changed")
        .with_hint("Nothing of the transaction was committed. Run it again on the leader.")
}
