//! Reads the journal that a process has left, and replays it.

use super::Journal;
use super::format::{BatchId, JournaledWrite, SECTOR_BYTES, decode_batch};
use crate::host::{JOURNAL, Volume};
use orrery_base::codec::Stored;
use orrery_base::disk::{DiskError, DiskOp, DiskReply, FileId};
use orrery_base::hash::hash64;
use orrery_base::{AlignedBuf, Cx, Error, Result, injected_bug, probe};
use std::collections::BTreeSet;
use std::sync::Arc;

/// How many zeros are written at once.
const WIPE_BYTES: u64 = 256 << 10;

/// What the files of a journal hold.
pub struct JournalContents {
    /// The writes in the order in which they must be replayed.
    pub writes: Vec<JournaledWrite>,
    /// A batch is unreadable although a later one was written, so acknowledged writes are missing.
    pub is_damaged: bool,
    /// The files that are not all zeros, the older generation first.
    files: Vec<Generation>,
}

/// One file of the journal.
struct Generation {
    file: FileId,
    dirty_bytes: u64,
    /// The first and the last of its batches that follow each other from its start.
    batches: Option<(BatchId, BatchId)>,
    writes: Vec<JournaledWrite>,
    is_damaged: bool,
}

impl Generation {
    fn parse(file: FileId, bytes: &[u8]) -> Generation {
        let dirty_bytes = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let mut batches = None::<(BatchId, BatchId)>;
        let mut writes = Vec::new();
        let mut offset = 0;
        while let Some(batch) = bytes.get(offset..).and_then(decode_batch)
            && batches.is_none_or(|(_, last)| batch.id == BatchId { number: last.number + 1, ..last })
        {
            batches = Some((batches.map_or(batch.id, |(first, _)| first), batch.id));
            writes.extend(batch.writes);
            offset += batch.stored_bytes;
        }
        // A wipe zeroes the first sector first, and a crash may have kept it from the rest.
        let is_wiped = bytes.iter().take(SECTOR_BYTES).all(|byte| *byte == 0);
        // One batch is written at a time, so a torn one is the last.
        let is_later_batch = |start: usize| {
            let id = decode_batch(&bytes[start..]).map(|batch| batch.id);
            id.is_some_and(|id| batches.is_none_or(|(first, _)| first.generation == id.generation))
        };
        let is_damaged = !is_wiped && (offset..dirty_bytes).step_by(SECTOR_BYTES).any(is_later_batch);
        Generation { file, dirty_bytes: dirty_bytes as u64, batches, writes, is_damaged }
    }
}

impl JournalContents {
    /// Reads the journal's volume. Errors: the disk's.
    pub async fn read(cx: &Cx) -> Result<JournalContents> {
        let DiskReply::Files(listed) = cx.disk(DiskOp::List).await? else {
            return Err(Error::internal("the driver answered another question"));
        };
        let mut files = Vec::new();
        for (file, len) in listed.into_iter().filter(|(file, _)| matches!(file, FileId::Log(_))) {
            files.push(Generation::parse(file, &cx.read(file, 0, len as usize).await?));
        }
        files.retain(|file| file.dirty_bytes > 0);
        files.sort_by_key(|file| file.batches.map(|(first, _)| first.generation));
        let mut is_damaged = false;
        let mut writes = Vec::new();
        let mut previous = None::<BatchId>;
        for file in &mut files {
            if let Some((first, last)) = file.batches {
                is_damaged |=
                    previous.replace(last).is_some_and(|previous| previous.number + 1 != first.number);
            }
            // What follows a gap cannot be replayed.
            if !is_damaged {
                writes.append(&mut file.writes);
            }
            is_damaged |= file.is_damaged;
        }
        Ok(JournalContents { writes, is_damaged, files })
    }
}

impl Journal {
    /// Makes the writes in the journal durable in their files, and wipes it. Errors: the disk's.
    pub(super) async fn replay(self: &Arc<Self>, cx: &Cx) -> Result<()> {
        let contents = JournalContents::read(cx).await?;
        let volumes =
            BTreeSet::from_iter(self.host.volumes().into_iter().filter(|volume| *volume != JOURNAL));
        let mut damaged = &read_damaged_volumes(cx).await? & &volumes;
        if contents.is_damaged {
            // Nobody knows whose writes are missing. Such a replica may have forgotten a vote or an entry.
            self.host
                .warn("the journal of the shards is damaged, so this node's replicas are replaced (XX001)");
            damaged.clone_from(&volumes);
            write_damaged_volumes(cx, &damaged).await?;
        }
        // The journal may have writes of a replica that has moved away since.
        let mut writes = contents.writes;
        writes.retain(|write| {
            volumes.contains(&write.volume) && !injected_bug!(cx.hooks(), ShardJournalIsNotReplayed)
        });
        for volume in BTreeSet::from_iter(writes.iter().map(|write| write.volume)) {
            probe!(cx.hooks(), "shards: the journal is replayed");
            self.host.open(volume)?;
        }
        self.state.with(|state| writes.into_iter().for_each(|write| state.keep(write)));
        self.settle_all().await?;
        for file in contents.files {
            wipe(cx, file.file, file.dirty_bytes).await?;
        }
        self.state.notify(|state| {
            state.damaged = damaged;
            state.is_open = true;
        });
        Ok(())
    }
}

/// Writes zeros over the start of a file. The first sector is durable before the others change, so that a crash
/// leaves either the whole generation or none of it.
pub(super) async fn wipe(cx: &Cx, file: FileId, len: u64) -> Result<(), DiskError> {
    let first_sector = SECTOR_BYTES as u64;
    let len = len.next_multiple_of(first_sector);
    for part in [0..len.min(first_sector), first_sector..len].into_iter().filter(|part| !part.is_empty()) {
        for offset in part.clone().step_by(WIPE_BYTES as usize) {
            cx.write(file, offset, AlignedBuf::zeroed(WIPE_BYTES.min(part.end - offset) as usize)).await?;
        }
        cx.sync(file).await?;
    }
    Ok(())
}

/// The journal's data file lists the volumes that have lost writes, after a checksum of the list.
async fn read_damaged_volumes(cx: &Cx) -> Result<BTreeSet<Volume>> {
    let len = match cx.disk(DiskOp::Len { file: FileId::Data }).await {
        Ok(DiskReply::Len(len)) => len,
        Err(error) if error.kind != orrery_base::disk::DiskErrorKind::NotFound => return Err(error.into()),
        _ => return Ok(BTreeSet::new()),
    };
    let bytes = cx.read(FileId::Data, 0, len as usize).await?;
    // A list that is torn was written before the wipe, so the damage is still in the journal and is found again.
    let stored = <(u64, BTreeSet<Volume>)>::take(&mut &bytes[..]);
    let is_whole =
        |(checksum, volumes): &(u64, BTreeSet<Volume>)| *checksum == hash64(0, &volumes.to_bytes());
    Ok(stored.filter(is_whole).map(|(_, volumes)| volumes).unwrap_or_default())
}

async fn write_damaged_volumes(cx: &Cx, volumes: &BTreeSet<Volume>) -> Result<(), DiskError> {
    let bytes = (hash64(0, &volumes.to_bytes()), volumes.clone()).to_bytes();
    cx.write(FileId::Data, 0, AlignedBuf::from(&bytes[..])).await?;
    cx.sync(FileId::Data).await
}

#[cfg(test)]
mod tests {
    use super::super::format::encode_batch;
    use super::*;

    /// A file with three batches of one sector, and a sector of zeros.
    fn file() -> Vec<u8> {
        let batch = |number: u64| {
            let write = JournaledWrite::new(1, 0, 512 * number, &[9; 40]);
            encode_batch(BatchId { generation: 8, number }, &write.to_bytes()).to_vec()
        };
        [batch(1), batch(2), batch(3), vec![0; SECTOR_BYTES]].concat()
    }

    /// How many writes are replayed, and whether some are missing.
    fn outcome(change: impl FnOnce(&mut [u8])) -> (usize, bool) {
        let mut bytes = file();
        change(&mut bytes);
        let parsed = Generation::parse(FileId::Log(0), &bytes);
        (parsed.writes.len(), parsed.is_damaged)
    }

    #[test]
    fn a_torn_end_and_an_interrupted_wipe_are_no_damage() {
        assert_eq!(outcome(|_| {}), (3, false));
        assert_eq!(outcome(|bytes| bytes[2 * SECTOR_BYTES + 40] ^= 1), (2, false));
        assert_eq!(outcome(|bytes| bytes[..SECTOR_BYTES].fill(0)), (0, false));
    }

    #[test]
    fn an_unreadable_batch_before_a_whole_one_is_damage() {
        assert_eq!(outcome(|bytes| bytes[SECTOR_BYTES + 40] ^= 1), (1, true));
        assert_eq!(outcome(|bytes| bytes[40] ^= 1), (0, true));
    }
}
