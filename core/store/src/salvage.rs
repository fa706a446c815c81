//! Salvage: recovers what is readable of a damaged database, to be copied into a new one. The trees are read
//! page by page ([`crate::pages::FileSalvage`]). The WAL is read from the oldest position that it connects
//! to, up to its first damage.
//!
//! Applying the log from the *older* generation's position on to rows of the newer one is right too: for each key the last change in the
//! log wins, and what it changes no more is as the newer trees have it.
//!
//! Commits after the first batch that does not verify are lost, and told: to apply later ones without them would make states that
//! never were (I2).

use crate::log::blocks::for_each_row;
use crate::log::format::{BatchHeader, ChunkHeader, CommitHeader, FrameKind, Operation, frames, operations};
use crate::log::read::{LogOwner, ReadBatch, Replay, read_log};
use crate::pages::{FileSalvage, StoreState};
use crate::range_tombstone::DeletedRange;
use crate::store::database_hash;
use orrery_base::hash::checksum_chain;
use orrery_base::{BoxFuture, Cx, Result, SqlState, TreeId, TxnId};
use std::collections::BTreeMap;

/// A change of a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SalvagedChange {
    /// A row is this.
    Put(TreeId, Vec<u8>, Vec<u8>),
    /// A row is gone.
    Delete(TreeId, Vec<u8>),
    /// A whole tree is gone.
    DropTree(TreeId),
    /// The rows that earlier commits left in a range are gone.
    DeleteRange(DeletedRange),
}

/// What the log gave.
#[derive(Debug, Default)]
pub struct LogSalvage {
    /// Whole commits, in order.
    pub commits: Vec<Vec<SalvagedChange>>,
    /// Batches read.
    pub batch_count: u64,
    /// What could not be read.
    pub losses: Vec<String>,
}

#[derive(Default)]
struct Chunks {
    bytes: Vec<u8>,
    next_no: u32,
    checksum: u32,
}

#[derive(Default)]
struct Collect {
    chunks: BTreeMap<TxnId, Chunks>,
    found: LogSalvage,
    /// The batch after those that were read.
    next_batch: u64,
    /// Of each commit that was found: its index in a cluster's log, or 0.
    indexes: Vec<u64>,
}

impl Replay for Collect {
    fn batch(&mut self, batch: ReadBatch) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            for frame in frames(&batch.bytes) {
                let frame = frame?;
                // An entry of a cluster's log replaces those from its index on.
                while frame.index > 0 && self.indexes.pop_if(|it| *it >= frame.index).is_some() {
                    self.found.commits.pop();
                }
                match frame.kind {
                    FrameKind::Chunk => self.chunk(frame.payload)?,
                    FrameKind::Commit => self.commit(frame.payload, &batch.header)?,
                    _ => {}
                }
                self.indexes.resize(self.found.commits.len(), frame.index);
            }
            self.found.batch_count += 1;
            self.next_batch = batch.header.batch_no + 1;
            Ok(())
        })
    }
}

impl Collect {
    fn chunk(&mut self, payload: &[u8]) -> Result<()> {
        let (header, part) = ChunkHeader::decode(payload)?;
        let chunks = self.chunks.entry(header.txn).or_default();
        if header.chunk_no == 0 {
            *chunks = Chunks::default();
        }
        if header.chunk_no == chunks.next_no {
            chunks.next_no += 1;
            chunks.checksum = checksum_chain(chunks.checksum, part);
            chunks.bytes.extend_from_slice(part);
        }
        Ok(())
    }

    fn commit(&mut self, payload: &[u8], batch: &BatchHeader) -> Result<()> {
        let (header, inline) = CommitHeader::decode(payload)?;
        let chunks = self.chunks.remove(&header.txn).unwrap_or_default();
        let is_whole = chunks.next_no == header.chunk_count
            && (header.chunk_count == 0 || chunks.checksum == header.operations_checksum);
        if !is_whole {
            // Its first chunks are before where reading began, which is so only for a commit that the trees hold.
            let message = format!("log batch {}: the chunks of a commit begin before it", batch.batch_no);
            self.found.losses.push(message);
            return Ok(());
        }
        let bytes = if header.chunk_count > 0 { &chunks.bytes[..] } else { inline };
        let mut changes = Vec::new();
        for operation in operations(bytes) {
            match operation? {
                Operation::Put { tree, key, value } => {
                    changes.push(SalvagedChange::Put(tree, key.to_vec(), value.to_vec()))
                }
                Operation::PutBlock { tree, packed } => for_each_row(packed, |key, value| {
                    changes.push(SalvagedChange::Put(tree, key.to_vec(), value.to_vec()));
                    Ok(())
                })?,
                Operation::Delete { tree, key } => changes.push(SalvagedChange::Delete(tree, key.to_vec())),
                Operation::DropTree { tree } => changes.push(SalvagedChange::DropTree(tree)),
                Operation::DeleteRange { tree, start, end } => {
                    changes.push(SalvagedChange::DeleteRange(DeletedRange::new(tree, start, end)))
                }
            }
        }
        self.found.commits.push(changes);
        Ok(())
    }
}

/// Why the log does not connect to this state, if it does not.
async fn connection_fault(cx: &Cx, state: &StoreState, owner: LogOwner<'_>) -> Result<Option<String>> {
    let position = state.log_position;
    match read_log(cx, position, owner, state.clean, position.batch_no, &mut Collect::default()).await {
        Err(error) if error.code() == SqlState::DATA_CORRUPTED => Ok(Some(error.message().to_owned())),
        Err(error) => Err(error),
        Ok(_) => Ok(None),
    }
}

/// Reads the log of a database whose trees were salvaged: from the older generation's position if that reaches the newer one's, else from
/// there. What is before the newer trees' position must not be applied without the rest of it, since it would make their rows older.
/// The log is held in memory: it is bounded. Errors: disk errors, 57014; damage is in the answer.
pub async fn salvage_log(cx: &Cx, file: &FileSalvage) -> Result<LogSalvage> {
    let states = file.states();
    let Some(newest) = states.first() else { return Ok(LogSalvage::default()) };
    let mut losses = Vec::new();
    for (number, state) in states.iter().enumerate().rev() {
        let mut collect = Collect { next_batch: state.log_position.batch_no, ..Collect::default() };
        let owner = LogOwner { database: database_hash(&file.database_id), cipher: file.cipher() };
        let position = state.log_position;
        let read = read_log(cx, position, owner, state.clean, position.batch_no, &mut collect).await;
        let error = match read {
            Ok(_) => None,
            Err(error) if error.code() == SqlState::QUERY_CANCELED => return Err(error),
            Err(error) => Some(error),
        };
        let mut found = collect.found;
        if number == 0 || collect.next_batch >= newest.log_position.batch_no {
            if number > 0 && error.is_none() {
                // The older state needed no log; whether the newer one's is there shows from its own position.
                losses.extend(connection_fault(cx, newest, owner).await?);
            }
            losses.append(&mut found.losses);
            losses.extend(error.iter().map(|error| error.message().to_owned()));
            losses.extend(error.and_then(|error| error.detail().map(str::to_owned)));
            return Ok(LogSalvage { losses, ..found });
        }
        if file.losses.iter().any(|it| it.is_replaced && it.tree.is_some()) {
            let message = "it does not reach from the older state of the file to the newer one: \
                what was read from the older one stays as old";
            losses.push(message.to_owned());
        }
    }
    Ok(LogSalvage { losses, ..LogSalvage::default() })
}
