//! Log archiving and point-in-time recovery (PITR). The driver stores the bytes.
//!
//! A *generation* of the archive is a *base* (all rows at one timestamp) followed by the tail of the commit log,
//! cut into blocks. The store retains a limited amount of log for the archive. An archive that lags further than
//! that starts a new generation.

use crate::commit::commit_log::{Tail, TailPosition};
use crate::log::blocks::for_each_row;
use crate::log::format::{
    BATCH_HEADER_BYTES, ChunkHeader, CommitHeader, FrameKind, Operation, first_operation, frames,
};
use crate::options::{Durability, TxnOptions};
use crate::range_tombstone::DeletedRange;
use crate::replica::AllRows;
use crate::sharded::{FORMER_LAYOUT, ShardExport, ShardRow, ShardSample};
use crate::store::Store;
use crate::txn::Txn;
use orrery_base::codec::Bytes;
use orrery_base::hash::hash64;
use orrery_base::kv::Transaction;
use orrery_base::limits::CHUNK_BYTES_MAX;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, Timestamp, TreeId, TxnId, stored};
use std::collections::BTreeMap;
use std::sync::Arc;

/// One block of a generation.
#[derive(Clone, Debug)]
pub enum Block {
    /// Rows of the base, encoded as log operations. A block may end in the middle of an operation.
    Rows { bytes: Bytes },
    /// Ends the base. Records of the log follow from `index + 1`. The base already contains their commits up to
    /// `timestamp`.
    Base { cluster: u64, index: u64, timestamp: u64 },
    /// Raft entries, each with its term. With this block the archive has every commit up to `timestamp`.
    Entries { cluster: u64, first_index: u64, entries: Vec<(u64, Bytes)>, timestamp: u64 },
    /// Whole batches of a local log.
    Batches { first_index: u64, batches: Vec<Bytes> },
    /// Rows of shards: of the base, or changes since. After a failure, changes come again from an earlier time.
    ShardRows { rows: Vec<ShardRow> },
    /// The archive has all changes of shards up to this time.
    ShardsThrough { time: Timestamp },
}
stored!(enum Block {
    1 = Rows { bytes },
    2 = Base { cluster, index, timestamp },
    3 = Entries { cluster, first_index, entries, timestamp },
    4 = Batches { first_index, batches },
    5 = ShardRows { rows },
    6 = ShardsThrough { time },
});

/// Reads the base of a generation, block by block.
pub struct Base {
    rows: AllRows,
    shards: Option<Box<dyn ShardExport>>,
    last: Option<Block>,
    /// The generation continues with the log after this position.
    pub position: TailPosition,
}

impl Base {
    pub fn timestamp(&self) -> Timestamp {
        self.rows.timestamp()
    }

    /// Returns the next block, or `None` after the last one. Errors: XX001, disk errors.
    pub async fn next(&mut self, cx: &Cx) -> Result<Option<Block>> {
        if let Some(shards) = &mut self.shards
            && let Some(rows) = shards.next(cx).await?
        {
            return Ok(Some(Block::ShardRows { rows }));
        }
        let bytes = self.rows.next_bytes(cx, CHUNK_BYTES_MAX).await?;
        Ok(bytes.map(|bytes| Block::Rows { bytes }).or_else(|| self.last.take()))
    }
}

impl Store {
    /// Identifies the commit log. The nodes of a group share it, and a restored database has a new one.
    pub fn log_id(&self) -> u64 {
        self.commit_log().id(self)
    }

    /// Begins a generation. The base may hold commits that are not durable yet, so the generation counts only
    /// once it has the log up to a later [`Store::durable_through`]. Errors: 57P03 when the store is closed.
    pub fn archive_base(self: &Arc<Self>) -> Result<Base> {
        let _installing = lock(&self.install);
        let (rows, position) = (AllRows::of(self)?, self.commit_log().start_tail(self));
        let last =
            Block::Base { cluster: position.log, index: position.index, timestamp: rows.timestamp().0 };
        let shards =
            self.is_sharded().then(|| self.shards()).transpose()?.map(|it| it.export(None, rows.timestamp()));
        Ok(Base { rows, shards, last: Some(last), position })
    }

    /// Returns an index up to which [`Store::tail`] can read, and which covers every commit that was acknowledged
    /// before the call. Errors: 58030; 57P03 on a node without a leader.
    pub async fn durable_through(&self, cx: &Cx) -> Result<u64> {
        self.commit_log().durable_through(self, cx).await
    }

    /// Reads the next durable records of the commit log. Errors: disk errors, also when a checkpoint removes a
    /// segment meanwhile; the call can be repeated.
    pub async fn tail(&self, cx: &Cx, after: TailPosition) -> Result<Tail> {
        if after.log != self.log_id() {
            return Ok(Tail::Gone);
        }
        self.commit_log().tail(self, cx, after).await
    }

    /// Reports that the archive needs only the log after this position.
    pub fn retain_log_after(&self, position: TailPosition) {
        if position.log == self.log_id() {
            self.commit_log().retain_after(position.index);
        }
    }

    /// Stops retaining a plain store's log for an archive, so that closing leaves a single file.
    pub fn release_log(&self) {
        self.local_log.release();
    }

    /// Hashes all rows that a base would hold, and returns the snapshot's timestamp too. Errors: XX001, disk errors.
    pub async fn hash_rows(self: &Arc<Self>, cx: &Cx) -> Result<(u64, Timestamp)> {
        let (mut rows, mut hash) = (AllRows::of(self)?.with_shards(cx, ShardSample::All).await?, 0);
        while let Some(bytes) = rows.next_bytes(cx, CHUNK_BYTES_MAX).await? {
            hash = hash64(hash, &bytes.0);
        }
        Ok((hash, rows.timestamp()))
    }

    /// Like [`Store::hash_rows`], with one hash for each tree, and for a restore that takes only these rows of shards.
    pub async fn hash_trees(
        self: &Arc<Self>,
        cx: &Cx,
        sample: ShardSample,
    ) -> Result<(BTreeMap<TreeId, u64>, Timestamp)> {
        let mut rows = AllRows::of(self)?.with_shards(cx, sample).await?;
        // A restore adds this record of how the tables were sharded, so only the copy has it.
        rows.ranges.retain(|(tree, _)| *tree != FORMER_LAYOUT);
        let mut hashes = BTreeMap::new();
        while let Some(row) = rows.next_if(cx, |_| true).await? {
            let hash = hashes.entry(row.tree).or_default();
            *hash = hash64(hash64(*hash, &row.key), &row.value);
        }
        Ok((hashes, rows.timestamp()))
    }
}

/// Point-in-time recovery: replays the blocks of one generation into an empty store that is not a node.
pub struct Restorer {
    store: Arc<Store>,
    until: Timestamp,
    /// The open transactions: one for the base, and one for each large commit whose chunks are being read.
    open: BTreeMap<TxnId, Partial>,
    /// The index of the last record that was replayed.
    pub index: Option<u64>,
    term: u64,
    /// The timestamp of the last commit that was restored.
    pub restored: Timestamp,
    /// Whether every commit of the log up to the requested timestamp is restored.
    pub is_complete: bool,
    /// The same for the commits in shards.
    pub are_shards_complete: bool,
    last_in_shards: Timestamp,
    pub sample: ShardSample,
}

struct Partial {
    txn: Arc<Txn>,
    /// The number of the next chunk. `None`: the transaction began before the base, which contains its
    /// commit.
    next_no: Option<u32>,
    /// The start of an operation that continues in the next block or chunk.
    rest: Vec<u8>,
}

impl Restorer {
    /// Commits after `until` are left out.
    pub fn new(store: Arc<Store>, until: Timestamp) -> Restorer {
        Restorer {
            store,
            until,
            open: BTreeMap::new(),
            index: None,
            term: 0,
            restored: Timestamp::ZERO,
            is_complete: false,
            are_shards_complete: false,
            last_in_shards: Timestamp::ZERO,
            sample: ShardSample::All,
        }
    }

    /// Errors: XX001 where entries are missing or malformed; those of writing.
    pub async fn add(&mut self, cx: &Cx, block: Block) -> Result<()> {
        match block {
            Block::Rows { bytes } => {
                let mut partial = self.take(TxnId(0), false)?;
                partial.add(cx, &bytes.0).await?;
                // One transaction for each block is enough, because nobody reads the store until the restore
                // has ended.
                std::mem::replace(&mut partial.txn, self.begin()?).commit(cx).await?;
                self.open.insert(TxnId(0), partial);
            }
            Block::Base { index, timestamp, .. } => {
                self.open.clear();
                (self.index, self.restored) = (Some(index), Timestamp(timestamp));
                self.is_complete = self.restored >= self.until;
                self.are_shards_complete = self.is_complete;
            }
            Block::ShardRows { mut rows } => {
                rows.retain(|it| {
                    (it.time <= self.until || self.index.is_none()) && !self.are_shards_complete
                });
                self.last_in_shards = rows.iter().map(|it| it.time).fold(self.last_in_shards, Timestamp::max);
                rows.retain(|row| self.sample.has(&row.key));
                self.store.stage(cx, &rows).await?;
            }
            Block::ShardsThrough { time } => self.are_shards_complete |= time >= self.until,
            Block::Entries { first_index, entries, timestamp, .. } => {
                let last = self.index_before(first_index)?;
                for (index, (term, bytes)) in (first_index..).zip(entries).filter(|it| it.0 > last) {
                    if std::mem::replace(&mut self.term, term) < term {
                        self.open.clear();
                    }
                    if let Some((&kind, payload)) = bytes.0.split_first() {
                        self.add_frame(cx, FrameKind::from_byte(kind), payload).await?;
                    }
                    self.index = Some(index);
                }
                self.is_complete |= Timestamp(timestamp) >= self.until;
            }
            Block::Batches { first_index, batches } => {
                let last = self.index_before(first_index)?;
                for (index, batch) in (first_index..).zip(batches).filter(|it| it.0 > last) {
                    if batch.0.len() < BATCH_HEADER_BYTES {
                        return Err(Error::corrupt(format!("batch {index} of the archive is too short")));
                    }
                    for frame in frames(&batch.0) {
                        let frame = frame?;
                        self.add_frame(cx, Some(frame.kind), frame.payload).await?;
                    }
                    self.index = Some(index);
                }
            }
        }
        if self.store.wants_checkpoint() {
            self.store.checkpoint(cx).await?;
        }
        Ok(())
    }

    /// After the last block, makes ordinary tables of sharded ones. Returns the timestamp of the last commit.
    pub async fn finish(mut self, cx: &Cx) -> Result<Timestamp> {
        self.open.clear();
        self.store.unstage(cx).await.map(|()| self.restored.max(self.last_in_shards))
    }

    /// Returns the index of the last record so far. Errors: XX001 unless `first_index` connects to it.
    fn index_before(&self, first_index: u64) -> Result<u64> {
        let last = self.index.filter(|it| it + 1 >= first_index);
        last.ok_or_else(|| Error::corrupt(format!("the archive lacks what comes before entry {first_index}")))
    }

    async fn add_frame(&mut self, cx: &Cx, kind: Option<FrameKind>, payload: &[u8]) -> Result<()> {
        match kind {
            _ if self.is_complete => {}
            Some(FrameKind::Chunk) => {
                let (header, part) = ChunkHeader::decode(payload)?;
                let mut partial = self.take(header.txn, header.chunk_no == 0)?;
                partial.next_no = partial.next_no.filter(|it| *it == header.chunk_no).map(|it| it + 1);
                if partial.next_no.is_some() {
                    partial.add(cx, part).await?;
                }
                self.open.insert(header.txn, partial);
            }
            Some(FrameKind::Commit) => {
                let (header, inline) = CommitHeader::decode(payload)?;
                let mut partial = self.take(header.txn, header.chunk_count == 0)?;
                self.is_complete = header.timestamp > self.until;
                if header.timestamp > self.restored && !self.is_complete {
                    partial.add(cx, inline).await?;
                    if partial.next_no != Some(header.chunk_count) || !partial.rest.is_empty() {
                        return Err(Error::corrupt("a chunk of a commit is missing from the archive"));
                    }
                    partial.txn.commit(cx).await?;
                    self.restored = header.timestamp;
                }
            }
            Some(FrameKind::Abort) => {
                _ = payload.try_into().map(|txn| self.open.remove(&TxnId(u64::from_le_bytes(txn))))
            }
            _ => {}
        }
        Ok(())
    }

    /// A transaction's first frame discards the chunks under its id, which is used again after a crash.
    fn take(&mut self, txn: TxnId, is_first: bool) -> Result<Partial> {
        self.open
            .remove(&txn)
            .filter(|_| !is_first)
            .map_or_else(|| Ok(Partial { txn: self.begin()?, next_no: Some(0), rest: Vec::new() }), Ok)
    }

    fn begin(&self) -> Result<Arc<Txn>> {
        self.store.begin(TxnOptions::default()).inspect(|txn| txn.set_durability(Durability::None))
    }
}

impl Partial {
    async fn add(&mut self, cx: &Cx, bytes: &[u8]) -> Result<()> {
        self.rest.extend_from_slice(bytes);
        let mut left = &self.rest[..];
        while let Some((operation, after)) = first_operation(left) {
            match operation {
                Operation::Put { tree, key, value } => self.txn.put(tree, key, value)?,
                Operation::PutBlock { tree, packed } => {
                    for_each_row(packed, |key, value| self.txn.put(tree, key, value))?
                }
                Operation::Delete { tree, key } => self.txn.delete(tree, key)?,
                Operation::DropTree { tree } => self.txn.drop_tree(tree)?,
                Operation::DeleteRange { tree, start, end } => {
                    self.txn.delete_range(DeletedRange::new(tree, start, end))?
                }
            }
            left = after;
        }
        let done = self.rest.len() - left.len();
        self.rest.drain(..done);
        if self.txn.needs_spill() { self.txn.spill_writes(cx).await } else { Ok(()) }
    }
}
