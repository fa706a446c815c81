//! The commit log: where sequenced commits become durable, and from where an archive reads them back.
//!
//! A plain store uses its own write-ahead log ([`super::local_log`]), a cluster node the log of its Raft group
//! (`replica/commit_log.rs`). Both hand durable commits to [`Store::install_and_publish`], in log order.
//!
//! A log is a sequence of *records* that are numbered without gaps: batches in the local log, entries in Raft's.

use super::queue::{Item, LogState, Sequencer};
use super::slot::CommitSlot;
use crate::archive::Block;
use crate::store::Store;
use orrery_base::{BoxFuture, Cx, Result, TxnId};
use std::sync::Arc;
use std::task::Waker;

pub(crate) trait CommitLog: Send + Sync {
    /// Calls `append` once, if the transaction may add to the log. The caller holds the sequencer's lock.
    /// Errors: 40001 on a node that no longer leads, or the reason why it has halted.
    fn append(&self, txn: TxnId, append: &mut dyn FnMut(&mut dyn Appender)) -> Result<()>;

    /// Lets the task that waits on `slot` do the log's work, unless background tasks do it.
    fn drive(&self, store: &Store, cx: &Cx, slot: &Arc<CommitSlot>, waker: &Waker);

    /// Reports that a transaction has ended. Chunks that it left without a commit are dead.
    fn forget_chunks(&self, store: &Store, txn: TxnId);

    /// Identifies this log among all others. It is the same on all nodes of a group.
    fn id(&self, store: &Store) -> u64;

    /// Waits until [`CommitLog::tail`] can read every commit that was acknowledged before the call, and returns
    /// the index of a record at or after the last of them. Errors: 58030; 57P03 on a node without a leader.
    fn durable_through<'a>(&'a self, store: &'a Store, cx: &'a Cx) -> BoxFuture<'a, Result<u64>>;

    /// Returns a position after which the log has all of each commit that is not published yet, and retains the
    /// log from there. The caller holds the install lock.
    fn start_tail(&self, store: &Store) -> TailPosition;

    /// Reads the next durable records. Errors: disk errors.
    fn tail<'a>(&'a self, store: &'a Store, cx: &'a Cx, after: TailPosition) -> BoxFuture<'a, Result<Tail>>;

    /// Retains the records after `index` for the tail's reader, and no earlier ones.
    fn retain_after(&self, index: u64);

    /// Returns the batch of the local log before which a further checkpoint frees nothing, because readers need it.
    fn retained_before(&self, store: &Store) -> u64;

    /// Returns the batch before which the local log may be recycled, given that recovery needs none before
    /// `batch_no`. A reader that lags too far, or fills the disk, loses its records.
    fn recyclable_before(&self, store: &Store, log: &LogState, batch_no: u64, is_disk_full: bool) -> u64;
}

/// The right to append to a [`CommitLog`].
pub(crate) trait Appender {
    /// Returns the time for a commit's timestamp, given this machine's clock.
    fn checked_time(&self, now: u64) -> u64 {
        now
    }

    /// Reserves log space (I6). If there is not enough, returns the number of bytes that the log must grow for.
    fn reserve(&mut self, log: &mut LogState, bytes: u64, is_emergency: bool) -> Option<u64>;

    /// Appends an item whose space is reserved. This is a commit's point of no return.
    fn push(&mut self, sequencer: &mut Sequencer, item: Item);
}

/// The place after a record of a commit log. It stays valid over restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TailPosition {
    /// See [`Store::log_id`].
    pub log: u64,
    /// The record's number.
    pub index: u64,
    /// The batch's chained checksum, or the entry's term. It tells the record from one of a diverged copy.
    pub check: u64,
    /// In a local log, where the batch ends: the segment, its salt, and the offset.
    pub place: [u64; 3],
}

/// What a commit log has after a position.
pub enum Tail {
    /// Nothing yet.
    End,
    /// Records, and the position after them.
    Block(Block, TailPosition),
    /// The log does not continue from there: the records were recycled, or the position is of another history.
    Gone,
}

impl Store {
    #[inline]
    pub(crate) fn commit_log(&self) -> &dyn CommitLog {
        match self.replica.get() {
            Some(replica) => replica,
            None => &self.local_log,
        }
    }
}
