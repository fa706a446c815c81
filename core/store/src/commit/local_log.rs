//! The commit log of a plain store: its own write-ahead log, written by group commit ([`super::queue`]).
//!
//! The tail reads only synced batches, so an archive never has a commit that a crash takes back. Segments are
//! retained for it beyond what recovery needs, and a store that closes ahead of its archive keeps them.

use super::commit_log::{Appender, CommitLog, Tail, TailPosition};
use super::queue::{Item, LogState, Sequencer};
use super::slot::CommitSlot;
use crate::archive::Block;
use crate::log::read::read_batches;
use crate::pages::LogPosition;
use crate::store::{Store, database_hash};
use orrery_base::codec::Bytes;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Result, TxnId, injected_bug};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Waker;

/// The maximum size of the segments that only the archive needs.
const RETAINED_BYTES_MAX: u64 = 1 << 30;
const NO_READER: u64 = u64::MAX;

pub(crate) struct LocalLog {
    /// The first batch that the tail's reader needs, or [`NO_READER`].
    needed_from: AtomicU64,
}

impl LocalLog {
    /// An archived log retains everything until the archive has said how far it is.
    pub fn new(is_archived: bool) -> Self {
        LocalLog { needed_from: AtomicU64::new(if is_archived { 0 } else { NO_READER }) }
    }

    pub fn needed_from(&self) -> u64 {
        self.needed_from.load(Ordering::SeqCst)
    }

    pub fn release(&self) {
        self.needed_from.store(NO_READER, Ordering::SeqCst);
    }

    /// Returns the size of the segments before `batch_no` that the reader needs.
    pub fn retained_bytes(&self, log: &LogState, batch_no: u64) -> u64 {
        log.space
            .bytes_before(batch_no.min(log.synced_through))
            .saturating_sub(log.space.bytes_before(self.needed_from()))
    }
}

struct GroupCommit;

impl Appender for GroupCommit {
    fn reserve(&mut self, log: &mut LogState, bytes: u64, is_emergency: bool) -> Option<u64> {
        (log.is_superblock_clean || !log.space.plan(bytes, is_emergency)).then_some(bytes)
    }

    fn push(&mut self, sequencer: &mut Sequencer, item: Item) {
        item.verify_new();
        sequencer.pending.push_back(item);
    }
}

impl CommitLog for LocalLog {
    fn append(&self, _: TxnId, append: &mut dyn FnMut(&mut dyn Appender)) -> Result<()> {
        append(&mut GroupCommit);
        Ok(())
    }

    fn drive(&self, store: &Store, cx: &Cx, slot: &Arc<CommitSlot>, waker: &Waker) {
        store.drive(cx, slot, waker);
    }

    fn forget_chunks(&self, store: &Store, txn: TxnId) {
        let mut sequencer = lock(&store.sequencer);
        if !sequencer.unsealed.is_empty() && !sequencer.has_commit_of(txn) {
            sequencer.unsealed.remove(&txn);
        }
    }

    fn id(&self, store: &Store) -> u64 {
        database_hash(&store.pages.superblock_info().database_id)
    }

    fn durable_through<'a>(&'a self, store: &'a Store, cx: &'a Cx) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            let end = {
                // A commit is published before its batch counts as installed, under this lock.
                let _installing = lock(&store.install);
                lock(&store.sequencer).installed.batch_no
            };
            if !injected_bug!(store.hooks, TailReadsUnsynced) {
                store.sync_log(cx, end).await?;
            }
            Ok(end.saturating_sub(1))
        })
    }

    fn start_tail(&self, store: &Store) -> TailPosition {
        let start = lock(&store.sequencer).replay_position();
        self.needed_from.fetch_min(start.batch_no, Ordering::SeqCst);
        tail_position(self.id(store), start)
    }

    fn tail<'a>(&'a self, store: &'a Store, cx: &'a Cx, after: TailPosition) -> BoxFuture<'a, Result<Tail>> {
        Box::pin(async move {
            let Some((end, synced)) =
                lock(&store.sequencer).log.as_ref().map(|it| (it.end, it.synced_through))
            else {
                return Ok(Tail::Gone);
            };
            let ([segment, salt, offset], batch_no) = (after.place, after.index + 1);
            let start = LogPosition { segment, salt, offset, batch_no, chain_checksum: after.check as u32 };
            if batch_no > end.batch_no
                || batch_no == end.batch_no && start.chain_checksum != end.chain_checksum
            {
                return Ok(Tail::Gone);
            }
            let last = match injected_bug!(store.hooks, TailReadsUnsynced) {
                true => lock(&store.sequencer).installed.batch_no - 1,
                false => synced,
            };
            if batch_no > last {
                return Ok(Tail::End);
            }
            let (batches, end) = read_batches(cx, start, store.log_owner(), last).await?;
            if batches.is_empty() {
                return Ok(Tail::Gone);
            }
            let batches = batches.iter().map(|it| Bytes(it.bytes[..].into())).collect();
            Ok(Tail::Block(Block::Batches { first_index: batch_no, batches }, tail_position(after.log, end)))
        })
    }

    fn retain_after(&self, index: u64) {
        self.needed_from.store(index + 1, Ordering::SeqCst);
    }

    fn retained_before(&self, store: &Store) -> u64 {
        if self.needed_from() == NO_READER { 0 } else { lock(&store.generations).older }
    }

    fn recyclable_before(&self, store: &Store, log: &LogState, batch_no: u64, is_disk_full: bool) -> u64 {
        let is_given_up = is_disk_full || self.retained_bytes(log, batch_no) > RETAINED_BYTES_MAX;
        match is_given_up || injected_bug!(store.hooks, TailIsRecycled) {
            true => batch_no,
            false => batch_no.min(self.needed_from()),
        }
    }
}

fn tail_position(log: u64, next: LogPosition) -> TailPosition {
    let place = [next.segment, next.salt, next.offset];
    TailPosition { log, index: next.batch_no.saturating_sub(1), check: next.chain_checksum.into(), place }
}
