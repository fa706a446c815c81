//! Rebuilds a write set from WAL operations, for recovery and for a replica that applies another node's
//! commit.

use super::blocks::for_each_row;
use super::format::{CommitHeader, Operation, first_operation, operations};
use crate::commit::queue::Commit;
use crate::mem::spill::SpilledPiece;
use crate::mem::write_set::WriteSet;
use crate::pages::is_history;
use crate::range_tombstone::DeletedRange;
use crate::recovery::ADOPT_BYTES_MIN;
use crate::store::Store;
use orrery_base::hash::checksum_chain;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, probe};
use std::sync::Arc;

/// A write set of any size.
#[derive(Default)]
pub(crate) struct Rebuilt {
    writes: WriteSet,
    /// The disk is full: what came later stays in memory.
    stays: bool,
}

impl Rebuilt {
    /// Of a commit frame, with the chunks that came before it. Errors: XX001 where they do not add up.
    pub fn of_commit(header: &CommitHeader, inline: &[u8], chunks: Option<Chunks>) -> Result<Rebuilt> {
        match chunks {
            _ if header.chunk_count == 0 => Rebuilt::of_inline(header, inline),
            Some(chunks) if chunks.next_no == Some(header.chunk_count) => match chunks.is_sealed_by(header) {
                true => Ok(chunks.rebuilt),
                false => Err(Error::corrupt("the chunks of a commit do not match its seal")),
            },
            _ => Err(Error::corrupt("a chunk of a commit is missing from the log")),
        }
    }

    /// Errors: XX001 for what no commit writes.
    pub fn add(&mut self, operation: Operation<'_>) -> Result<()> {
        let (Operation::Put { tree, .. }
        | Operation::PutBlock { tree, .. }
        | Operation::Delete { tree, .. }
        | Operation::DropTree { tree }
        | Operation::DeleteRange { tree, .. }) = operation;
        if is_history(tree) {
            return Err(Error::corrupt(format!(
                "the log has a change of {tree}, which only checkpoints write"
            )));
        }
        match operation {
            Operation::Put { tree, key, value } => {
                self.writes.write(tree, key, Some(value), 0);
            }
            Operation::PutBlock { tree, packed } => {
                for_each_row(packed, |key, value| self.add(Operation::Put { tree, key, value }))?;
            }
            Operation::Delete { tree, key } => {
                self.writes.write(tree, key, None, 0);
            }
            Operation::DropTree { tree } => self.writes.drop_tree(tree, 0),
            Operation::DeleteRange { tree, start, end } => {
                self.writes.delete_range(DeletedRange::new(tree, start, end), 0)
            }
        }
        Ok(())
    }

    /// Whether it should leave memory, and can.
    pub fn is_large(&self, store: &Store) -> bool {
        self.writes.byte_count() >= store.spill_bytes_min() && !store.options.read_only && !self.stays
    }

    /// Writes what it has in memory to free pages. Errors: disk errors, but for a full one.
    pub async fn spill(&mut self, store: &Store, cx: &Cx) -> Result<()> {
        let Some(frozen) = self.writes.freeze() else { return Ok(()) };
        assert!(!store.options.read_only, "a read-only store spills nothing");
        probe!(store.hooks, "recovery: a replayed commit leaves memory");
        let filter_bytes_max = store.piece_filter_bytes_max(self.writes.piece_bytes());
        let previous = self.writes.pieces().0.last().cloned();
        match SpilledPiece::write(&store.pages, cx, &frozen, previous, filter_bytes_max).await {
            Ok(piece) => self.writes.settle(&frozen, piece),
            // A full disk must not keep a database from being opened (I6).
            Err(error) if error.code() == SqlState::DISK_FULL => {
                drop(frozen);
                self.writes.thaw();
                self.stays = true;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Errors: 53100 once it could not leave memory.
    pub fn check_space(&self) -> Result<()> {
        if self.stays { Err(Error::new(SqlState::DISK_FULL, "the disk is full")) } else { Ok(()) }
    }

    /// Seals the writes as a commit that holds no locks, and that no client waits for.
    pub fn into_commit(self, timestamp: Timestamp) -> Commit {
        let is_adopted = self.writes.has_spilled() || self.writes.byte_count() >= ADOPT_BYTES_MIN;
        Commit {
            timestamp,
            writes: Arc::new(self.writes.seal(is_adopted)),
            change_entry: None,
            locks: Default::default(),
            is_adopted,
        }
    }

    fn of_inline(header: &CommitHeader, bytes: &[u8]) -> Result<Rebuilt> {
        if bytes.len() as u64 != header.operations_length {
            return Err(Error::corrupt("a commit of the log has another length than it says"));
        }
        let (mut rebuilt, mut count) = (Rebuilt::default(), 0);
        for operation in operations(bytes) {
            rebuilt.add(operation?)?;
            count += 1;
        }
        if count != header.operation_count {
            return Err(Error::corrupt(
                "a commit of the log holds another number of operations than it says",
            ));
        }
        Ok(rebuilt)
    }
}

/// The chunks of one transaction so far.
#[derive(Default)]
pub(crate) struct Chunks {
    /// `None` where replay began after its first ones, which is so only for a commit that the trees hold already.
    next_no: Option<u32>,
    /// The beginning of an operation that is not whole yet.
    rest: Vec<u8>,
    pub rebuilt: Rebuilt,
    /// Of everything so far, as the seal has them.
    checksum: u32,
    length: u64,
    operation_count: u64,
}

impl Chunks {
    /// Errors: XX001 for what no commit writes.
    pub fn add(&mut self, chunk_no: u32, part: &[u8]) -> Result<()> {
        if chunk_no == 0 {
            *self = Chunks { next_no: Some(0), ..Chunks::default() };
        }
        self.next_no = self.next_no.filter(|it| *it == chunk_no).and_then(|it| it.checked_add(1));
        if self.next_no.is_none() {
            return Ok(());
        }
        self.checksum = checksum_chain(self.checksum, part);
        self.length += part.len() as u64;
        self.rest.extend_from_slice(part);
        let mut bytes = &self.rest[..];
        while let Some((operation, after)) = first_operation(bytes) {
            self.rebuilt.add(operation)?;
            self.operation_count += 1;
            bytes = after;
        }
        let done = self.rest.len() - bytes.len();
        self.rest.drain(..done);
        Ok(())
    }

    fn is_sealed_by(&self, header: &CommitHeader) -> bool {
        self.rest.is_empty()
            && self.checksum == header.operations_checksum
            && self.length == header.operations_length
            && self.operation_count == header.operation_count
    }
}
