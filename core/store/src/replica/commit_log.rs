//! A Raft group as a store's commit log. Its tail is the entries that this node has applied, which are the same
//! on every node, so any of them can continue an archive.

use super::Replica;
use super::record::{Record, load};
use crate::archive::Block;
use crate::commit::commit_log::{Appender, CommitLog, Tail, TailPosition};
use crate::commit::queue::LogState;
use crate::commit::slot::CommitSlot;
use crate::store::Store;
use orrery_base::limits::CHUNK_BYTES_MAX;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Duty, Result, TxnId};
use orrery_raft::{Entry, EntryId, Payload};
use std::sync::Arc;
use std::task::Waker;

impl CommitLog for Replica {
    fn append(&self, txn: TxnId, append: &mut dyn FnMut(&mut dyn Appender)) -> Result<()> {
        self.propose(txn, append)
    }

    fn drive(&self, _: &Store, _: &Cx, _: &Arc<CommitSlot>, _: &Waker) {}

    fn forget_chunks(&self, _: &Store, txn: TxnId) {
        self.abort_chunks(txn);
    }

    fn id(&self, _: &Store) -> u64 {
        lock(&self.state).cluster
    }

    fn durable_through<'a>(&'a self, store: &'a Store, cx: &'a Cx) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            self.catch_up(cx).await?;
            let _installing = lock(&store.install);
            Ok(lock(&self.state).machine.applied.index())
        })
    }

    fn start_tail(&self, _: &Store) -> TailPosition {
        let mut state = lock(&self.state);
        state.machine.retain_after(0);
        position_after(state.cluster, state.machine.resumable().snapshot.last)
    }

    fn tail<'a>(&'a self, store: &'a Store, cx: &'a Cx, after: TailPosition) -> BoxFuture<'a, Result<Tail>> {
        Box::pin(async move {
            let Some(entries) = self.applied_after(after) else { return Ok(Tail::Gone) };
            let Some(last) = entries.last() else { return Ok(Tail::End) };
            let bytes = match load(cx, store.cipher(), entries.iter().map(|it| &it.payload)).await {
                Err(error) if error.duty() == Duty::Corrupt => return Ok(Tail::Gone),
                loaded => loaded?,
            };
            let end = position_after(after.log, last.id);
            let entries = entries.iter().map(|it| it.id.term).zip(bytes).collect();
            Ok(Tail::Block(
                Block::Entries { cluster: after.log, first_index: after.index + 1, entries, timestamp: 0 },
                end,
            ))
        })
    }

    fn retain_after(&self, index: u64) {
        lock(&self.state).machine.retain_after(index);
    }

    fn retained_before(&self, _: &Store) -> u64 {
        self.checkpointed_batch()
    }

    fn recyclable_before(&self, _: &Store, log: &LogState, batch_no: u64, is_disk_full: bool) -> u64 {
        self.free_before(batch_no, log.space.used_bytes(), is_disk_full)
    }
}

impl Replica {
    /// Returns about a chunk of applied entries, or `None` if the log does not continue from the position.
    fn applied_after(&self, after: TailPosition) -> Option<Vec<Entry<Record>>> {
        let state = lock(&self.state);
        let (last, mut bytes) = (state.machine.applied.snapshot.last, 0);
        if last.index <= after.index {
            return (last.index < after.index || last.term == after.check).then(Vec::new);
        }
        let previous = state.node.entries_after(after.index.saturating_sub(1)).next();
        if previous.is_some_and(|it| it.id.index == after.index && it.id.term != after.check) {
            return None;
        }
        let fits = |it: &&Entry<Record>| {
            let before = bytes;
            bytes += it.payload.byte_count();
            it.id.index <= last.index && before < CHUNK_BYTES_MAX as u64
        };
        let entries = Vec::from_iter(state.node.entries_after(after.index).take_while(fits).cloned());
        (entries.first()?.id.index == after.index + 1).then_some(entries)
    }
}

fn position_after(log: u64, entry: EntryId) -> TailPosition {
    TailPosition { log, index: entry.index, check: entry.term, place: [0; 3] }
}
