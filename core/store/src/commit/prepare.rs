//! A commit up to its point of no return: sealing, encoding, chunks, validation, sequencing.

use super::queue::{Commit, Item, Landed, LogState, NOBODY, Sequencer};
use super::schema::WrittenUnder;
use super::slot::CommitSlot;
use crate::full_disk::Growth;
use crate::lock::held::HeldLocks;
use crate::log::format::{CommitHeader, EncodedFrame, Operation};
use crate::mem::Footprint;
use crate::mem::merge::MergedRun;
use crate::mem::sealed::SealedWrites;
use crate::mem::view::Layer;
use crate::observe::CheckpointReason;
use crate::pages::{RunCursor, RunEntry};
use crate::replica::{Proposer, Replica};
use crate::store::Store;
use orrery_base::hash::checksum_chain;
use orrery_base::limits::CHUNK_BYTES_MAX;
use orrery_base::task::lock;
use orrery_base::{AlignedBuf, BoxFuture, Cx, Result, Timestamp, TxnId, buggify, injected_bug, probe};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Bytes of operations that a commit frame carries itself; more are written ahead as chunks.
const INLINE_BYTES_MAX: usize = 256 << 10;
/// Bytes of operations in one item of chunk frames.
const CHUNK_ITEM_BYTES: usize = CHUNK_BYTES_MAX;

/// Bytes of log that a commit which makes room on a full disk may take of the reserve.
pub(crate) const EMERGENCY_BYTES_MAX: u64 = 16 << 10;

/// What the sequencer needs of a commit.
pub(crate) struct Prepared {
    pub txn: TxnId,
    pub writes: Arc<SealedWrites>,
    pub frame: EncodedFrame,
    pub is_adopted: bool,
    pub needs_sync: bool,
    pub is_serializable: bool,
    pub schema: WrittenUnder,
}

/// The outcome of [`Store::try_sequence`].
enum Sequenced {
    /// Past the point of no return.
    Done,
    /// The log needs room for this many bytes first.
    NeedsSpace(u64),
}

/// Where an item goes once it has its place in the order of commits.
enum Destination<'a> {
    /// Into the next batch of the local log.
    Local,
    /// To a cluster's group, whose entries reach the local log as those of any follower do.
    Group(Proposer<'a>),
}

impl Destination<'_> {
    /// Makes sure of room in the log (I6); else gives the bytes by which it must grow first.
    #[inline]
    fn reserve(&mut self, log: &mut Option<LogState>, bytes: u64, is_emergency: bool) -> Option<u64> {
        let log = log.as_mut()?;
        match self {
            Destination::Local => {
                (log.is_superblock_clean || !log.space.plan(bytes, is_emergency)).then_some(bytes)
            }
            Destination::Group(proposer) => proposer.missing_room(log, bytes, is_emergency),
        }
    }

    #[inline]
    fn push(self, sequencer: &mut Sequencer, item: Item) {
        match self {
            Destination::Local => sequencer.pending.push_back(item),
            Destination::Group(proposer) => proposer.push(item),
        }
    }
}

/// All operations of sealed writes, in order.
fn operations(writes: &SealedWrites) -> impl Iterator<Item = Operation<'_>> {
    let dropped = writes.dropped().iter().map(|&tree| Operation::DropTree { tree });
    let changed = writes.trees().iter().flat_map(|(&tree, sealed)| {
        (0..sealed.len()).map(move |index| match sealed.pair(index) {
            (key, Some(value)) => Operation::Put { tree, key, value },
            (key, None) => Operation::Delete { tree, key },
        })
    });
    dropped.chain(changed)
}

fn operation_len(operation: &Operation<'_>) -> usize {
    match operation {
        Operation::Put { key, value, .. } => Operation::encoded_len(key.len(), value.len()),
        Operation::Delete { key, .. } => Operation::encoded_len(key.len(), 0),
        Operation::DropTree { .. } => Operation::encoded_len(0, 0),
    }
}

/// Whether a commit only takes away, and little of the reserve: deletes, or a tree that is dropped (what TRUNCATE and
/// DROP TABLE write beside that is small).
fn makes_room(writes: &SealedWrites, log_bytes: u64) -> bool {
    let is_delete = |operation: Operation<'_>| !matches!(operation, Operation::Put { .. });
    log_bytes <= EMERGENCY_BYTES_MAX && (!writes.dropped().is_empty() || operations(writes).all(is_delete))
}

/// Operations on their way into chunk frames.
struct Chunks<'s> {
    store: &'s Arc<Store>,
    /// What the pages will take.
    unfolded: Footprint,
    buffer: Vec<u8>,
    header: CommitHeader,
}

impl<'s> Chunks<'s> {
    fn new(store: &'s Arc<Store>, txn: TxnId, unfolded: Footprint) -> Self {
        let header = CommitHeader::of(txn);
        Chunks { store, unfolded, buffer: Vec::with_capacity(CHUNK_ITEM_BYTES + (64 << 10)), header }
    }

    fn push(&mut self, operation: &Operation<'_>) {
        self.header.operations_length += operation.append(&mut self.buffer) as u64;
        self.header.operation_count += 1;
    }

    fn is_full(&self) -> bool {
        self.buffer.len() >= CHUNK_ITEM_BYTES
    }

    /// Writes what was pushed, as far as it fills items. Errors: as [`Store::encode`].
    async fn flush_full(&mut self, cx: &Cx) -> Result<()> {
        self.flush(cx, self.buffer.len() / CHUNK_ITEM_BYTES * CHUNK_ITEM_BYTES).await
    }

    /// Writes the first `bytes` of what was pushed.
    async fn flush(&mut self, cx: &Cx, bytes: usize) -> Result<()> {
        // Chunks are cut anywhere, also within an operation.
        for part in self.buffer[..bytes].chunks(CHUNK_ITEM_BYTES) {
            let header = &mut self.header;
            header.operations_checksum = checksum_chain(header.operations_checksum, part);
            let frame = EncodedFrame::chunks(header.txn, header.chunk_count, part, CHUNK_BYTES_MAX);
            header.chunk_count += part.len().div_ceil(CHUNK_BYTES_MAX) as u32;
            cx.charge(part.len()).await?;
            self.store.write_chunk_item(cx, header.txn, frame, self.unfolded).await?;
        }
        self.buffer.drain(..bytes);
        Ok(())
    }

    /// Writes the rest. Gives the commit's frame. Errors: as [`Store::encode`].
    async fn finish(mut self, cx: &Cx) -> Result<EncodedFrame> {
        self.flush(cx, self.buffer.len()).await?;
        Ok(EncodedFrame::commit(&self.header, 0, |_| {}))
    }
}

impl Store {
    /// The commit frame of `writes`, empty where there is no log; a large write set is written ahead as chunks. Suspends for
    /// the latter.
    pub(crate) async fn encode(
        self: &Arc<Self>,
        cx: &Cx,
        txn: TxnId,
        writes: &Arc<SealedWrites>,
    ) -> Result<EncodedFrame> {
        if self.options.in_memory {
            return Ok(EncodedFrame { bytes: AlignedBuf::default(), is_commit: true });
        }
        if !writes.pieces().0.is_empty() {
            return self.encode_pieces(cx, txn, writes).await;
        }
        let (mut length, mut operation_count) = (0, 0);
        for operation in operations(writes) {
            length += operation_len(&operation);
            operation_count += 1;
            if length > INLINE_BYTES_MAX {
                return self.encode_in_chunks(cx, txn, writes).await;
            }
        }
        let header =
            CommitHeader { operations_length: length as u64, operation_count, ..CommitHeader::of(txn) };
        if buggify!(self.hooks, "commit: a small one in chunks") {
            return self.encode_in_chunks(cx, txn, writes).await;
        }
        Ok(EncodedFrame::commit(&header, length, |into| {
            let mut at = 0;
            for operation in operations(writes) {
                at += operation.encode(&mut into[at..]);
            }
            assert_eq!(at, length, "operations are as long as was reckoned");
        }))
    }

    /// Writes the operations of a commit that is not in memory, pieces and all, as chunk frames.
    fn encode_pieces<'a>(
        self: &'a Arc<Self>,
        cx: &'a Cx,
        txn: TxnId,
        writes: &'a Arc<SealedWrites>,
    ) -> BoxFuture<'a, Result<EncodedFrame>> {
        Box::pin(async move {
            probe!(self.hooks, "log: commit of a spilled write set");
            let mut chunks = Chunks::new(self, txn, writes.footprint());
            writes.dropped().iter().for_each(|&tree| chunks.push(&Operation::DropTree { tree }));
            let mut run = MergedRun::new(Layer::of_commit(writes, Timestamp::ZERO));
            loop {
                if run.is_hungry() {
                    run.feed(&self.pages, cx).await?;
                }
                let Some(RunEntry { tree, key, value, .. }) = run.entry() else { break };
                chunks.push(&match value {
                    Some(value) => Operation::Put { tree, key, value },
                    None => Operation::Delete { tree, key },
                });
                run.advance();
                if chunks.is_full() {
                    chunks.flush_full(cx).await?;
                }
            }
            chunks.finish(cx).await
        })
    }

    /// Writes all operations as chunk frames.
    fn encode_in_chunks<'a>(
        self: &'a Arc<Self>,
        cx: &'a Cx,
        txn: TxnId,
        writes: &'a SealedWrites,
    ) -> BoxFuture<'a, Result<EncodedFrame>> {
        Box::pin(async move {
            probe!(self.hooks, "log: commit in chunks");
            let mut chunks = Chunks::new(self, txn, writes.footprint());
            for operation in operations(writes) {
                chunks.push(&operation);
                if chunks.is_full() {
                    chunks.flush_full(cx).await?;
                }
            }
            chunks.finish(cx).await
        })
    }

    async fn write_chunk_item(
        self: &Arc<Self>,
        cx: &Cx,
        txn: TxnId,
        frame: EncodedFrame,
        unfolded: Footprint,
    ) -> Result<()> {
        let slot = CommitSlot::new();
        // Large writes follow at once: filling the segment first would only write everything twice.
        let growth = Growth { bytes: frame.log_bytes(), is_bulk: true, unfolded, makes_room: false };
        let item = Item { txn, frame, commit: None, slot: slot.clone(), needs_sync: false };
        self.queue_item(cx, item, growth, self.replica.get()).await?;
        self.wait_for_commit(cx, slot).await.map(drop)
    }

    /// Queues frames of a node's group for the local log. Errors: 53100, 58030, the disk's.
    pub(crate) async fn queue_frames(
        self: &Arc<Self>,
        cx: &Cx,
        frame: EncodedFrame,
        needs_sync: bool,
        makes_room: bool,
    ) -> Result<Arc<CommitSlot>> {
        let (slot, bytes) = (CommitSlot::new(), frame.log_bytes());
        let growth = Growth { makes_room, is_bulk: bytes >= CHUNK_ITEM_BYTES as u64, ..Growth::of(bytes) };
        let item = Item { txn: NOBODY, frame, commit: None, slot: slot.clone(), needs_sync };
        self.queue_item(cx, item, growth, None).await.map(|()| slot)
    }

    /// An item that is no commit goes to a group, or to the local log, once that has room.
    async fn queue_item(
        self: &Arc<Self>,
        cx: &Cx,
        item: Item,
        growth: Growth,
        group: Option<&Replica>,
    ) -> Result<()> {
        let (txn, mut item, mut is_emergency) = (item.txn, Some(item), false);
        loop {
            let missing = self.with_destination(txn, group, |sequencer, mut destination| {
                let missing = destination.reserve(&mut sequencer.log, growth.bytes, is_emergency);
                if let Some(item) = item.take_if(|_| missing.is_none()) {
                    destination.push(sequencer, item);
                }
                Ok(missing)
            })?;
            let Some(bytes) = missing else { return Ok(()) };
            is_emergency = self.grow_log(cx, Growth { bytes, ..growth }).await?;
        }
    }

    /// Under the sequencer's lock. Errors: 58030 when the store is poisoned, 57P03 when it is closed, 40001 when the node does not lead any more, those of `then`.
    #[inline]
    fn with_destination<T>(
        &self,
        txn: TxnId,
        group: Option<&Replica>,
        then: impl FnOnce(&mut Sequencer, Destination<'_>) -> Result<T>,
    ) -> Result<T> {
        let mut sequencer = lock(&self.sequencer);
        sequencer.check_poison()?;
        self.refuse_if_closed()?;
        match group {
            Some(replica) => {
                replica.propose(txn, |proposer| then(&mut sequencer, Destination::Group(proposer)))
            }
            None => then(&mut sequencer, Destination::Local),
        }
    }

    /// Sequences a prepared commit. `hand_over` is called at the point of no return, under the lock, and gives the row locks.
    pub(crate) async fn sequence(
        self: &Arc<Self>,
        cx: &Cx,
        prepared: Prepared,
        hand_over: impl FnOnce() -> HeldLocks,
    ) -> Result<Arc<CommitSlot>> {
        let (slot, txn) = (CommitSlot::new(), prepared.txn);
        let (mut prepared, mut hand_over) = (Some(prepared), Some(hand_over));
        let mut is_emergency = false;
        loop {
            let sequenced = self.with_destination(txn, self.replica.get(), |sequencer, destination| {
                self.try_sequence(
                    cx,
                    (sequencer, destination),
                    &mut prepared,
                    &mut hand_over,
                    &slot,
                    is_emergency,
                )
            });
            match sequenced? {
                Sequenced::Done => break,
                Sequenced::NeedsSpace(bytes) => {
                    let makes_room = prepared.as_ref().is_some_and(|it| makes_room(&it.writes, bytes));
                    is_emergency = self.grow_log(cx, Growth { makes_room, ..Growth::of(bytes) }).await?;
                }
            }
        }
        if self.options.in_memory {
            self.install_landed();
        }
        Ok(slot)
    }

    fn try_sequence(
        &self,
        cx: &Cx,
        (sequencer, mut destination): (&mut Sequencer, Destination<'_>),
        prepared: &mut Option<Prepared>,
        hand_over: &mut Option<impl FnOnce() -> HeldLocks>,
        slot: &Arc<CommitSlot>,
        is_emergency: bool,
    ) -> Result<Sequenced> {
        if let Some(prepared) = &prepared {
            sequencer.definitions.check(&prepared.schema, prepared.writes.trees().keys().copied())?;
        }
        let bytes = prepared.as_ref().map_or(0, |it| it.frame.log_bytes());
        let timestamp = sequencer.last_timestamp.tick(cx.now());
        // What is planned cannot be given back (I6), so everything that may refuse the commit comes before.
        let mut missing = None;
        let mut plan = || {
            missing = destination.reserve(&mut sequencer.log, bytes, is_emergency);
            missing.is_none()
        };
        let is_planned = match prepared.as_ref().filter(|it| it.is_serializable) {
            Some(prepared) => self.conflicts.commit_if(prepared.txn, Some(timestamp), plan)?,
            None => plan(),
        };
        if !is_planned {
            return Ok(Sequenced::NeedsSpace(missing.unwrap_or(bytes)));
        }
        let Prepared { txn, writes, mut frame, is_adopted, needs_sync, schema, .. } =
            prepared.take().expect("a commit is sequenced once");
        self.schema_version.store(sequencer.definitions.change(&schema), Ordering::Release);
        assert!(timestamp > sequencer.last_timestamp, "each commit has a timestamp of its own");
        sequencer.last_timestamp = timestamp;
        let hand_over = hand_over.take().expect("a commit is sequenced once");
        let commit = Some(Commit { timestamp, writes, locks: hand_over(), is_adopted });
        if sequencer.log.is_some() {
            frame.stamp(timestamp, cx.now());
            destination.push(sequencer, Item { txn, frame, commit, slot: slot.clone(), needs_sync });
        } else {
            let items = vec![Item { txn, frame, commit, slot: slot.clone(), needs_sync }];
            let end = sequencer.installed;
            sequencer.landed.push_back(Landed { items, end });
        }
        Ok(Sequenced::Done)
    }

    /// Waits while the memtable is far over its budget (I7): a checkpoint must catch up first. Errors: what it gives.
    pub(crate) async fn make_room(self: &Arc<Self>, cx: &Cx) -> Result<()> {
        lock(&self.sequencer).check_poison()?;
        let is_over = |store: &Store| store.views.current().0.byte_count() > 4 * store.memtable_budget();
        while is_over(self) && !injected_bug!(self.hooks, WritersNeverWait) {
            probe!(self.hooks, "commit: waits for a checkpoint to make room");
            self.checkpoint_for(cx, CheckpointReason::Room).await?;
        }
        Ok(())
    }
}
