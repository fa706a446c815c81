//! An archive of a node's log, and the way back from it to the rows of any moment. The driver keeps the bytes.
//!
//! A *generation* is the rows of one moment, its *base*, and then every entry that the node applies, in blocks. The node keeps its log
//! for the archive as far as it would for a follower; an archive that has fallen behind that begins a new generation.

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

/// A part of a generation.
#[derive(Clone, Debug)]
pub enum Block {
    /// Rows of the base, as operations of the log; cut anywhere.
    Rows { bytes: Bytes },
    /// The base is whole. Entries follow from behind `index`; commits among them up to `timestamp` are in it already.
    Base { cluster: u64, index: u64, timestamp: u64 },
    /// With the term of each. Up to `timestamp` no commit is missing any more.
    Entries { cluster: u64, first_index: u64, entries: Vec<(u64, Bytes)>, timestamp: u64 },
}
stored!(enum Block {
    1 = Rows { bytes },
    2 = Base { cluster, index, timestamp },
    3 = Entries { cluster, first_index, entries, timestamp },
});

impl Block {
    /// No block is longer, as bytes.
    pub const BYTES_MAX: usize = 4 * CHUNK_BYTES_MAX;

    /// The cluster, and the last of its entries that the generation has with this block.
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

/// What a node has for its archive.
pub enum ForArchive {
    /// Nothing new.
    None,
    /// To be made durable, and then named to [`Member::record_archived`].
    Block(Block, ArchiveMark),
    /// The log does not reach back so far.
    Gone,
}

/// Up to where an archive needs no log.
pub struct ArchiveMark(Option<Applied>);

/// The rows of one moment, on their way into blocks.
pub struct Base {
    rows: AllRows,
    last: Option<Block>,
    /// The node had applied this entry then.
    pub applied_index: u64,
}

impl Base {
    pub fn timestamp(&self) -> Timestamp {
        self.rows.timestamp()
    }

    /// `None` behind the last. Errors: XX001, the disk's.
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

    /// The next entries behind `index` that are applied. Errors: the disk's.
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

    /// The log before that may go.
    pub fn record_archived(&self, mark: ArchiveMark) {
        let machine = &mut lock(&self.replica().state).machine;
        // Where none was held, a checkpoint may have passed it since; the next one can be held from what is applied now.
        let held = machine
            .archived
            .as_ref()
            .map(|held| mark.0.filter(|it| it.index() > held.index()).unwrap_or_else(|| held.clone()));
        machine.archived = Some(held.unwrap_or_else(|| machine.resumable().clone()));
    }
}

/// Takes the blocks of one generation into an empty, plain store.
pub struct Restorer {
    store: Arc<Store>,
    until: Timestamp,
    /// Of the base, and of large commits.
    open: BTreeMap<TxnId, Partial>,
    /// The last entry, and its term.
    index: Option<u64>,
    term: u64,
    /// The last commit that was taken in.
    pub restored: Timestamp,
    /// No commit up to the time that was asked for is missing.
    pub is_complete: bool,
}

struct Partial {
    txn: Arc<Txn>,
    /// `None`: it began before the base, which has its commit.
    next_no: Option<u32>,
    /// The beginning of an operation that is not whole yet.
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
                // A transaction for each block: nobody sees the store before its end.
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
        while let Some((operation, behind)) = first_operation(left) {
            match operation {
                Operation::Put { tree, key, value } => self.txn.put(tree, key, value)?,
                Operation::Delete { tree, key } => self.txn.delete(tree, key)?,
                Operation::DropTree { tree } => self.txn.drop_tree(tree)?,
            }
            left = behind;
        }
        let done = self.rest.len() - left.len();
        self.rest.drain(..done);
        if self.txn.needs_spill_or_escalation() { self.txn.spill_writes(cx).await } else { Ok(()) }
    }
}
