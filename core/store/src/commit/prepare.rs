//! A commit up to its point of no return: encoding the write set as WAL frames, writing the chunks of a large
//! one, validating it, and assigning its timestamp.

use super::commit_log::{Appender, CommitLog};
use super::queue::{Commit, Item, NO_TXN, Sequencer, WrittenBatch};
use super::schema::WrittenUnder;
use super::slot::CommitSlot;
use crate::full_disk::Growth;
use crate::lock::held::HeldLocks;
use crate::log::format::{CommitHeader, EncodedFrame, Operation};
use crate::mem::Footprint;
use crate::mem::merge::MergedRun;
use crate::mem::sealed::SealedWrites;
use crate::mem::view::Layer;
use crate::pages::{LoneTree, RunCursor, RunEntry};
use crate::store::Store;
use orrery_base::hash::checksum_chain;
use orrery_base::limits::CHUNK_BYTES_MAX;
use orrery_base::task::lock;
use orrery_base::{
    AlignedBuf, BoxFuture, Cx, Error, Result, SqlState, Timestamp, TxnId, buggify, injected_bug, probe,
};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The maximum size of the operations in a commit frame. A larger write set is written ahead as chunks.
const INLINE_BYTES_MAX: usize = 256 << 10;
/// The size of the operations in one queue item of chunk frames.
const CHUNK_ITEM_BYTES: usize = CHUNK_BYTES_MAX;

/// How much of the log's reserve one commit may use if it frees space on a full disk.
pub(crate) const EMERGENCY_BYTES_MAX: u64 = 16 << 10;

/// A commit that is ready to be sequenced.
pub(crate) struct Prepared {
    pub txn: TxnId,
    pub writes: Arc<SealedWrites>,
    pub change_entry: Option<Box<SealedWrites>>,
    pub frame: EncodedFrame,
    pub is_adopted: bool,
    pub needs_sync: bool,
    /// The SERIALIZABLE transaction that commits with it.
    pub member: Option<TxnId>,
    pub schema: WrittenUnder,
    /// The timestamp that its verdict names.
    pub timestamp: Option<Timestamp>,
}

/// The outcome of [`Store::try_sequence`].
enum Sequenced {
    /// Past the point of no return.
    Done,
    /// The log must first get this much free space.
    NeedsSpace(u64),
}

/// Returns the operations of a sealed write set in log order: dropped trees, deleted ranges, then rows by tree and key.
pub(crate) fn operations(writes: &SealedWrites) -> impl Iterator<Item = Operation<'_>> {
    let dropped = writes.dropped().iter().map(|&tree| Operation::DropTree { tree });
    let ranges = writes.deleted_ranges().iter().map(|it| Operation::DeleteRange {
        tree: it.tree,
        start: &it.start,
        end: &it.end,
    });
    let changed = writes.trees().iter().flat_map(|(&tree, sealed)| {
        (0..sealed.len()).map(move |index| match sealed.pair(index) {
            (key, Some(value)) => Operation::Put { tree, key, value },
            (key, None) => Operation::Delete { tree, key },
        })
    });
    dropped.chain(ranges).chain(changed)
}

fn operation_len(operation: &Operation<'_>) -> usize {
    match operation {
        Operation::Put { key, value, .. } => Operation::encoded_len(key.len(), value.len()),
        Operation::PutBlock { packed, .. } => Operation::encoded_len(0, packed.len()),
        Operation::Delete { key, .. } => Operation::encoded_len(key.len(), 0),
        Operation::DropTree { .. } => Operation::encoded_len(0, 0),
        Operation::DeleteRange { start, end, .. } => Operation::encoded_len(start.len(), end.len()),
    }
}

/// Whether a commit may use the log's reserve: it is small, and it only deletes rows or it drops a tree.
/// (TRUNCATE and DROP TABLE also write a few catalog rows, and the change log records deletions.)
fn frees_space(writes: &SealedWrites, log_bytes: u64) -> bool {
    let is_delete = |operation: Operation<'_>| !matches!(operation, Operation::Put { tree, .. } if !crate::CHANGE_TREES.contains(&tree));
    log_bytes <= EMERGENCY_BYTES_MAX && (!writes.dropped().is_empty() || operations(writes).all(is_delete))
}

/// Buffers operations and writes them as chunk frames.
pub(crate) struct Chunks<'s> {
    store: &'s Arc<Store>,
    /// The space that the commit will need in the data file.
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

    /// Logs a spilled tree leaf by leaf, its column leaves as they are. Errors: as [`Store::encode`].
    async fn push_leaves(&mut self, cx: &Cx, tree: &LoneTree) -> Result<()> {
        let store = self.store;
        probe!(store.hooks, "log: column leaves in place of rows");
        let skipped = usize::from(injected_bug!(store.hooks, ColumnsAreNotLogged));
        for ptr in tree.leaves(&store.pages, cx).await?.into_iter().skip(skipped) {
            let mut is_block = false;
            let push = |operation: Operation<'_>| {
                is_block = matches!(operation, Operation::PutBlock { .. });
                self.push(&operation);
            };
            store.pages.leaf_operations(cx, &ptr, push).await?;
            // Replay can spill only between chunks, and a few bytes of a block may stand for many rows (I7).
            if is_block || self.is_full() {
                self.flush(cx, self.buffer.len()).await?;
            }
        }
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.buffer.len() >= CHUNK_ITEM_BYTES
    }

    /// Writes as many full items as the buffer holds. Errors: as [`Store::encode`].
    async fn flush_full(&mut self, cx: &Cx) -> Result<()> {
        self.flush(cx, self.buffer.len() / CHUNK_ITEM_BYTES * CHUNK_ITEM_BYTES).await
    }

    /// Writes the first `bytes` of the buffer.
    async fn flush(&mut self, cx: &Cx, bytes: usize) -> Result<()> {
        // A chunk may end in the middle of an operation.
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

    /// Writes the rest of the buffer, and returns the commit frame that seals the chunks. Errors: as
    /// [`Store::encode`].
    async fn finish(mut self, cx: &Cx) -> Result<EncodedFrame> {
        self.flush(cx, self.buffer.len()).await?;
        assert_eq!(
            self.header.chunk_count == 0,
            self.header.operations_length == 0,
            "the seal counts the chunks of its operations"
        );
        Ok(EncodedFrame::commit(&self.header, 0, |_| {}))
    }
}

/// A commit whose frame is still open for its entry in the change log.
pub(crate) enum Encoding<'s> {
    /// There is no log.
    Nothing,
    Inline(CommitHeader),
    Chunks(Box<Chunks<'s>>),
}

impl Encoding<'_> {
    /// Returns the commit frame. It suspends only for the last chunk. Errors: as [`Store::encode`].
    pub async fn finish(
        self,
        cx: &Cx,
        writes: &SealedWrites,
        change_entry: Option<&SealedWrites>,
    ) -> Result<EncodedFrame> {
        let entry = || change_entry.into_iter().flat_map(operations);
        match self {
            Encoding::Nothing => Ok(EncodedFrame { bytes: AlignedBuf::default(), is_commit: true }),
            Encoding::Chunks(mut chunks) => {
                entry().for_each(|it| chunks.push(&it));
                Box::pin(chunks.finish(cx)).await
            }
            Encoding::Inline(mut header) => {
                for entry in entry() {
                    header.operations_length += operation_len(&entry) as u64;
                    header.operation_count += 1;
                }
                let length = header.operations_length as usize;
                Ok(EncodedFrame::commit(&header, length, |into| {
                    let mut at = 0;
                    for operation in operations(writes).chain(entry()) {
                        at += operation.encode(&mut into[at..]);
                    }
                    assert_eq!(at, length, "operations are as long as was reckoned");
                }))
            }
        }
    }
}

impl Store {
    /// Begins the commit frame of `writes`. A large write set is first written as chunks, and only then does this suspend.
    pub(crate) async fn encode<'a>(
        self: &'a Arc<Self>,
        cx: &'a Cx,
        txn: TxnId,
        writes: &'a Arc<SealedWrites>,
    ) -> Result<Encoding<'a>> {
        if self.options.in_memory {
            return Ok(Encoding::Nothing);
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
        if buggify!(self.hooks, "commit: a small one in chunks") {
            return self.encode_in_chunks(cx, txn, writes).await;
        }
        Ok(Encoding::Inline(CommitHeader {
            operations_length: length as u64,
            operation_count,
            ..CommitHeader::of(txn)
        }))
    }

    /// Writes a commit that has spilled to disk as chunk frames, merging its pieces on the way.
    fn encode_pieces<'a>(
        self: &'a Arc<Self>,
        cx: &'a Cx,
        txn: TxnId,
        writes: &'a Arc<SealedWrites>,
    ) -> BoxFuture<'a, Result<Encoding<'a>>> {
        debug_assert!(writes.trees().is_empty(), "a commit is either in memory or in pieces");
        Box::pin(async move {
            probe!(self.hooks, "log: commit of a spilled write set");
            let mut chunks = Chunks::new(self, txn, writes.footprint());
            operations(writes).for_each(|it| chunks.push(&it));
            let mut run = MergedRun::new(Layer::of_commit(writes, Timestamp::ZERO));
            loop {
                if run.needs_io() {
                    run.load(&self.pages, cx).await?;
                }
                let Some(RunEntry { tree, key, value, .. }) = run.entry() else { break };
                // Another node may run a release that knows no blocks.
                if let Some(lone) =
                    run.lone_tree().filter(|it| it.is_columnar() && self.replica.get().is_none())
                {
                    chunks.push_leaves(cx, lone).await?;
                    run.pass_lone_tree();
                    continue;
                }
                chunks.push(&match value {
                    Some(value) => Operation::Put { tree, key, value },
                    None => Operation::Delete { tree, key },
                });
                run.advance();
                if chunks.is_full() {
                    chunks.flush_full(cx).await?;
                }
            }
            Ok(Encoding::Chunks(Box::new(chunks)))
        })
    }

    /// Writes all operations as chunk frames.
    fn encode_in_chunks<'a>(
        self: &'a Arc<Self>,
        cx: &'a Cx,
        txn: TxnId,
        writes: &'a SealedWrites,
    ) -> BoxFuture<'a, Result<Encoding<'a>>> {
        Box::pin(async move {
            probe!(self.hooks, "log: commit in chunks");
            let mut chunks = Chunks::new(self, txn, writes.footprint());
            for operation in operations(writes) {
                chunks.push(&operation);
                if chunks.is_full() {
                    chunks.flush_full(cx).await?;
                }
            }
            Ok(Encoding::Chunks(Box::new(chunks)))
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
        // More large writes follow at once, so filling a new segment with zeros would write everything twice.
        let growth =
            Growth { bytes: frame.log_bytes(self.cipher()), is_bulk: true, unfolded, frees_space: false };
        let item = Item { txn, frame, commit: None, slot: slot.clone(), needs_sync: false };
        self.queue_item(cx, item, growth, self.commit_log()).await?;
        self.wait_for_commit(cx, slot).await.map(drop)
    }

    /// Queues a node's Raft entries for the local log. Errors: 53100, 58030, disk errors.
    pub(crate) async fn queue_frames(
        self: &Arc<Self>,
        cx: &Cx,
        frame: EncodedFrame,
        needs_sync: bool,
        frees_space: bool,
    ) -> Result<Arc<CommitSlot>> {
        assert!(self.replica.get().is_some(), "only a cluster node logs frames that it has not sequenced");
        let (slot, bytes) = (CommitSlot::new(), frame.log_bytes(self.cipher()));
        let growth = Growth { frees_space, is_bulk: bytes >= CHUNK_ITEM_BYTES as u64, ..Growth::of(bytes) };
        let item = Item { txn: NO_TXN, frame, commit: None, slot: slot.clone(), needs_sync };
        self.queue_item(cx, item, growth, &self.local_log).await.map(|()| slot)
    }

    /// Queues an item that is not a commit, for the group or for the local log, growing the log first if
    /// needed.
    pub(crate) async fn queue_item(
        self: &Arc<Self>,
        cx: &Cx,
        item: Item,
        growth: Growth,
        log: &dyn CommitLog,
    ) -> Result<()> {
        assert!(
            item.commit.is_none(),
            "a commit is queued only by the sequencer, which gives it a timestamp"
        );
        let (txn, mut item, mut is_emergency) = (item.txn, Some(item), false);
        loop {
            let missing = self.with_appender(txn, log, |sequencer, appender| {
                let missing =
                    sequencer.log.as_mut().and_then(|log| appender.reserve(log, growth.bytes, is_emergency));
                if let Some(item) = item.take_if(|_| missing.is_none()) {
                    appender.push(sequencer, item);
                }
                Ok(missing)
            })?;
            let Some(bytes) = missing else { return Ok(()) };
            is_emergency = self.grow_log(cx, Growth { bytes, ..growth }).await?;
        }
    }

    /// Calls `then` under the sequencer's lock. Errors: 58030 if the store is poisoned, 57P03 if it is
    /// closed, 40001 if the node no longer leads, and those of `then`.
    #[inline]
    fn with_appender<T>(
        &self,
        txn: TxnId,
        log: &dyn CommitLog,
        then: impl FnOnce(&mut Sequencer, &mut dyn Appender) -> Result<T>,
    ) -> Result<T> {
        let mut sequencer = lock(&self.sequencer);
        sequencer.check_poison()?;
        self.refuse_if_closed()?;
        let (mut then, mut answer) = (Some(then), None);
        log.append(txn, &mut |appender| answer = then.take().map(|then| then(&mut sequencer, appender)))?;
        answer.expect("the log calls back once")
    }

    /// Sequences a prepared commit. `hand_over` is called under the lock at the point of no return, and
    /// passes on the transaction's locks.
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
            let sequenced = self.with_appender(txn, self.commit_log(), |sequencer, appender| {
                self.try_sequence(
                    cx,
                    (sequencer, appender),
                    &mut prepared,
                    &mut hand_over,
                    &slot,
                    is_emergency,
                )
            });
            match sequenced? {
                Sequenced::Done => break,
                Sequenced::NeedsSpace(bytes) => {
                    let frees_space = prepared.as_ref().is_some_and(|it| frees_space(&it.writes, bytes));
                    is_emergency = self.grow_log(cx, Growth { frees_space, ..Growth::of(bytes) }).await?;
                }
            }
        }
        if self.options.in_memory {
            self.install_written();
        }
        Ok(slot)
    }

    fn try_sequence(
        &self,
        cx: &Cx,
        (sequencer, appender): (&mut Sequencer, &mut dyn Appender),
        prepared: &mut Option<Prepared>,
        hand_over: &mut Option<impl FnOnce() -> HeldLocks>,
        slot: &Arc<CommitSlot>,
        is_emergency: bool,
    ) -> Result<Sequenced> {
        if let Some(prepared) = &prepared {
            let of_ranges = prepared.writes.deleted_ranges().iter().map(|it| it.tree);
            sequencer
                .definitions
                .check(&prepared.schema, prepared.writes.trees().keys().copied().chain(of_ranges))?;
        }
        let bytes = prepared.as_ref().map_or(0, |it| it.frame.log_bytes(self.cipher()));
        let now = appender.checked_time(cx.now());
        let timestamp =
            prepared.as_ref().and_then(|it| it.timestamp).unwrap_or(sequencer.last_timestamp.tick(now));
        if timestamp <= sequencer.last_timestamp {
            return Err(Error::new(
                SqlState::SERIALIZATION_FAILURE,
                "could not commit, because a concurrent reader has closed its time",
            ));
        }
        // Reserved log space cannot be returned (I6), so every check that can refuse the commit comes first.
        let mut missing = None;
        let mut plan = || {
            missing = sequencer.log.as_mut().and_then(|log| appender.reserve(log, bytes, is_emergency));
            missing.is_none()
        };
        let is_planned = match prepared.as_ref().and_then(|it| it.member) {
            Some(member) => self.conflicts.commit_if(member, Some(timestamp), plan)?,
            None => plan(),
        };
        if !is_planned {
            return Ok(Sequenced::NeedsSpace(missing.unwrap_or(bytes)));
        }
        let Prepared { txn, writes, change_entry, mut frame, is_adopted, needs_sync, schema, .. } =
            prepared.take().expect("a commit is sequenced once");
        self.schema_version.store(sequencer.definitions.change(&schema), Ordering::Release);
        debug_assert!(
            is_adopted || writes.pieces().0.is_empty(),
            "a spilled commit becomes a layer of its own"
        );
        sequencer.last_timestamp = timestamp;
        let hand_over = hand_over.take().expect("a commit is sequenced once");
        let commit = Some(Commit { timestamp, writes, change_entry, locks: hand_over(), is_adopted });
        if sequencer.log.is_some() {
            frame.stamp(timestamp, now);
            appender.push(sequencer, Item { txn, frame, commit, slot: slot.clone(), needs_sync });
        } else {
            let items = vec![Item { txn, frame, commit, slot: slot.clone(), needs_sync }];
            let end = sequencer.installed;
            sequencer.written.push_back(WrittenBatch { items, end });
        }
        Ok(Sequenced::Done)
    }
}
