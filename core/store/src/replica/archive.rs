//! Log archiving and point-in-time recovery (PITR) for a cluster node. The driver stores the bytes.
//!
//! A *generation* of the archive is a *base* (all rows at one timestamp) followed by every entry that the
//! node applies, cut into blocks. The node retains its log for the archive as it would for a follower. An
//! archive that lags further than that starts a new generation.

use super::Member;
use super::group::Applied;
use super::record::{Record, load, payload_of};
use super::rows::AllRows;
use crate::log::format::{ChunkHeader, CommitHeader, FrameKind, Operation, first_operation};
use crate::options::{Durability, TxnOptions};
use crate::store::Store;
use crate::txn::Txn;
use orrery_base::codec::Bytes;
use orrery_base::kv::Transaction;
use orrery_base::limits::CHUNK_BYTES_MAX;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, Timestamp, TxnId, stored};
use orrery_raft::{Entry, Payload};
use std::collections::BTreeMap;
use std::sync::Arc;

/// One block of a generation.
#[derive(Clone, Debug)]
pub enum Block {
    /// Rows of the base, encoded as log operations. A block may end in the middle of an operation.
    Rows { bytes: Bytes },
    /// Ends the base. Entries follow from `index + 1`. The base already contains their commits up to
    /// `timestamp`.
    Base { cluster: u64, index: u64, timestamp: u64 },
    /// Entries, each with its term. With this block the archive has every commit up to `timestamp`.
    Entries { cluster: u64, first_index: u64, entries: Vec<(u64, Bytes)>, timestamp: u64 },
}
stored!(enum Block {
    1 = Rows { bytes },
    2 = Base { cluster, index, timestamp },
    3 = Entries { cluster, first_index, entries, timestamp },
});

impl Block {
    /// The maximum size of an encoded block.
    pub const BYTES_MAX: usize = 4 * CHUNK_BYTES_MAX;

    /// Returns the cluster's id and the last index that the generation covers with this block.
    pub fn end(&self) -> Option<(u64, u64)> {
        match self {
            Block::Rows { .. } => None,
            Block::Base { cluster, index, .. } => Some((*cluster, *index)),
            Block::Entries { cluster, first_index, entries, .. } => {
                Some((*cluster, (first_index + entries.len() as u64).saturating_sub(1)))
            }
        }
    }
}

/// The next thing that a node has for its archive.
pub enum ForArchive {
    /// Nothing new.
    None,
    /// The driver makes the block durable, and then passes the mark to [`Member::record_archived`].
    Block(Block, ArchiveMark),
    /// The requested entries were compacted, so a new generation must begin.
    Gone,
}

/// The position up to which the archive no longer needs the log.
pub struct ArchiveMark(Option<Applied>);

/// Reads the base of a generation, block by block.
pub struct Base {
    rows: AllRows,
    last: Option<Block>,
    /// The node's applied index when the base was taken.
    pub applied_index: u64,
}

impl Base {
    pub fn timestamp(&self) -> Timestamp {
        self.rows.timestamp()
    }

    /// Returns the next block, or `None` after the last one. Errors: XX001, disk errors.
    pub async fn next(&mut self, cx: &Cx) -> Result<Option<Block>> {
        let bytes = self.rows.next_bytes(cx, CHUNK_BYTES_MAX).await?;
        Ok(bytes.map(|bytes| Block::Rows { bytes }).or_else(|| self.last.take()))
    }
}

impl Member {
    /// Begins a generation. Errors: 57P03 when the store is closed.
    pub fn archive_base(&self) -> Result<Base> {
        let _installing = lock(&self.0.install);
        let rows = AllRows::of(&self.0)?;
        let mut state = lock(&self.replica().state);
        let (resumable, timestamp) = (state.machine.resumable().clone(), rows.timestamp().0);
        let last = Some(Block::Base { cluster: state.cluster, index: resumable.index(), timestamp });
        state.machine.archived.get_or_insert(resumable);
        Ok(Base { rows, last, applied_index: state.machine.applied.index() })
    }

    /// Returns the next applied entries after `index`. Errors: disk errors.
    pub async fn applied_after(&self, cx: &Cx, index: u64) -> Result<ForArchive> {
        let (entries, cluster, reached) = {
            let _installing = lock(&self.0.install);
            let state = lock(&self.replica().state);
            let (last, mut bytes) = (state.machine.applied.index(), 0);
            if last <= index {
                return Ok(ForArchive::None);
            }
            let fits = |it: &&Entry<Record>| {
                let before = bytes;
                bytes += it.payload.byte_count();
                it.id.index <= last && before < CHUNK_BYTES_MAX as u64
            };
            let entries: Vec<Entry<Record>> =
                state.node.entries_after(index).take_while(fits).cloned().collect();
            let is_all = entries.last().is_some_and(|it| it.id.index == last);
            (
                entries,
                state.cluster,
                is_all.then(|| (state.machine.resumable().clone(), self.0.views.published())),
            )
        };
        if entries.first().is_none_or(|it| it.id.index != index + 1) {
            return Ok(ForArchive::Gone);
        }
        let bytes = match load(cx, entries.iter().map(|it| &it.payload)).await {
            Err(error) if error.duty() == orrery_base::Duty::Corrupt => return Ok(ForArchive::Gone),
            loaded => loaded?,
        };
        let (entries, (mark, published)) =
            (entries.iter().map(|it| it.id.term).zip(bytes).collect(), reached.unzip());
        let block = Block::Entries {
            cluster,
            first_index: index + 1,
            entries,
            timestamp: published.map_or(0, |it| it.0),
        };
        Ok(ForArchive::Block(block, ArchiveMark(mark)))
    }

    /// Reports that a block is durable in the archive, so the log before its mark may be freed.
    pub fn record_archived(&self, mark: ArchiveMark) {
        let machine = &mut lock(&self.replica().state).machine;
        // If no position was held, a checkpoint may have passed the mark already. Hold the current position
        // instead.
        let held = machine
            .archived
            .as_ref()
            .map(|held| mark.0.filter(|it| it.index() > held.index()).unwrap_or_else(|| held.clone()));
        machine.archived = Some(held.unwrap_or_else(|| machine.resumable().clone()));
    }
}

/// Point-in-time recovery: replays the blocks of one generation into an empty store that is not a node.
pub struct Restorer {
    store: Arc<Store>,
    until: Timestamp,
    /// The open transactions: one for the base, and one for each large commit whose chunks are being read.
    open: BTreeMap<TxnId, Partial>,
    /// The index of the last entry that was replayed.
    index: Option<u64>,
    term: u64,
    /// The timestamp of the last commit that was restored.
    pub restored: Timestamp,
    /// Whether every commit up to the requested timestamp is restored.
    pub is_complete: bool,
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
        }
    }

    /// Errors: XX001 where entries are missing or malformed; those of writing.
    pub async fn add(&mut self, cx: &Cx, block: Block) -> Result<()> {
        match block {
            Block::Rows { bytes } => {
                let mut partial = self.take(TxnId(0))?;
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
            }
            Block::Entries { first_index, entries, timestamp, .. } => {
                let last = self.index.filter(|it| it + 1 >= first_index);
                let last = last.ok_or_else(|| {
                    Error::corrupt(format!("the archive lacks what comes before entry {first_index}"))
                })?;
                for (index, (term, bytes)) in (first_index..).zip(entries).filter(|it| it.0 > last) {
                    if std::mem::replace(&mut self.term, term) < term {
                        self.open.clear();
                    }
                    self.add_entry(cx, &bytes).await?;
                    self.index = Some(index);
                }
                self.is_complete |= Timestamp(timestamp) >= self.until;
            }
        }
        Ok(())
    }

    async fn add_entry(&mut self, cx: &Cx, bytes: &Bytes) -> Result<()> {
        let payload = payload_of(bytes);
        match bytes.0.first().copied().and_then(FrameKind::from_byte) {
            _ if self.is_complete => {}
            Some(FrameKind::Chunk) => {
                let (header, part) = ChunkHeader::decode(payload)?;
                let mut partial = self.take(header.txn)?;
                partial.next_no = partial.next_no.filter(|it| *it == header.chunk_no).map(|it| it + 1);
                if partial.next_no.is_some() {
                    partial.add(cx, part).await?;
                }
                self.open.insert(header.txn, partial);
            }
            Some(FrameKind::Commit) => {
                let (header, inline) = CommitHeader::decode(payload)?;
                let mut partial = self.take(header.txn)?;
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

    fn take(&mut self, txn: TxnId) -> Result<Partial> {
        self.open
            .remove(&txn)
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
                Operation::Delete { tree, key } => self.txn.delete(tree, key)?,
                Operation::DropTree { tree } => self.txn.drop_tree(tree)?,
            }
            left = after;
        }
        let done = self.rest.len() - left.len();
        self.rest.drain(..done);
        if self.txn.needs_spill_or_escalation() { self.txn.spill_writes(cx).await } else { Ok(()) }
    }
}
