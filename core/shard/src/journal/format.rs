//! The journal's files (docs/internals/format.md).
//!
//! A generation fills one file from its start with batches, each padded to whole sectors. The rest of the file
//! is zeros. A batch is a checksum, the generation, its number, the length of its writes, and the writes.

use crate::host::Volume;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::disk::FileId;
use orrery_base::hash::hash64;
use orrery_base::{AlignedBuf, stored};

pub(super) const SECTOR_BYTES: usize = 512;
const HEADER_BYTES: usize = 32;
/// The most that a write takes beside its bytes: five integers of up to ten bytes.
const WRITE_OVERHEAD_BYTES: usize = 50;

/// Generations take turns in two files.
pub(super) fn file_of(generation: u64) -> FileId {
    FileId::Log(generation % 2)
}

/// A write to a log file of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournaledWrite {
    pub volume: Volume,
    /// The number in [`FileId::Log`].
    pub file: u64,
    pub offset: u64,
    len: u64,
    /// The data without the zeros at its end.
    head: Bytes,
}

stored!(JournaledWrite { volume, file, offset, len, head });

impl JournaledWrite {
    pub(super) fn new(volume: Volume, file: u64, offset: u64, data: &[u8]) -> JournaledWrite {
        let head_len = data.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        JournaledWrite { volume, file, offset, len: data.len() as u64, head: Bytes(data[..head_len].into()) }
    }

    pub(super) fn end(&self) -> u64 {
        self.offset + self.len
    }

    /// Appends the data that was written.
    pub fn expand_into(&self, data: &mut AlignedBuf) {
        let end = data.len() + self.len as usize;
        data.extend_from_slice(&self.head);
        data.resize(end);
    }
}

/// The most that a write of this length takes in a file, which it does in a batch of its own.
pub(super) fn stored_bytes_max(len: usize) -> u64 {
    (HEADER_BYTES + WRITE_OVERHEAD_BYTES + len).next_multiple_of(SECTOR_BYTES) as u64
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchId {
    pub generation: u64,
    /// The numbers go on from one generation to the next.
    pub number: u64,
}

/// `writes` are the [`Stored`] bytes of some [`JournaledWrite`].
pub(super) fn encode_batch(id: BatchId, writes: &[u8]) -> AlignedBuf {
    let len = HEADER_BYTES + writes.len();
    let mut batch = AlignedBuf::with_capacity(len.next_multiple_of(SECTOR_BYTES));
    for field in [0, id.generation, id.number, writes.len() as u64] {
        batch.extend_from_slice(&field.to_le_bytes());
    }
    batch.extend_from_slice(writes);
    let checksum = hash64(0, &batch[8..]);
    batch[..8].copy_from_slice(&checksum.to_le_bytes());
    batch.resize(len.next_multiple_of(SECTOR_BYTES));
    batch
}

pub(super) struct DecodedBatch {
    pub id: BatchId,
    pub writes: Vec<JournaledWrite>,
    /// The batch's size with its padding.
    pub stored_bytes: usize,
}

/// Decodes the batch at the start of `bytes`, if a whole one is there.
pub(super) fn decode_batch(bytes: &[u8]) -> Option<DecodedBatch> {
    let (fields, _) = bytes.get(..HEADER_BYTES)?.as_chunks::<8>();
    let [checksum, generation, number, len] = <[_; 4]>::try_from(fields).ok()?.map(u64::from_le_bytes);
    let end = usize::try_from(len).ok()?.checked_add(HEADER_BYTES)?;
    if len == 0 || hash64(0, bytes.get(8..end)?) != checksum {
        return None;
    }
    let mut rest = &bytes[HEADER_BYTES..end];
    let mut writes = Vec::new();
    while !rest.is_empty() {
        writes.push(JournaledWrite::take(&mut rest)?);
    }
    Some(DecodedBatch {
        id: BatchId { generation, number },
        writes,
        stored_bytes: end.next_multiple_of(SECTOR_BYTES),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes() {
        let write = JournaledWrite::new(3, 4, 512, &[7, 8, 0, 0]);
        assert_eq!(write.to_bytes(), [3, 4, 0x80, 4, 4, 2, 7, 8]);
        let id = BatchId { generation: 5, number: 6 };
        let batch = encode_batch(id, &write.to_bytes());
        assert_eq!(batch.len(), SECTOR_BYTES);
        assert_eq!([batch[8], batch[16], batch[24]], [5, 6, 8]);
        let decoded = decode_batch(&batch).unwrap();
        assert_eq!(decoded.id, id);
        let mut data = AlignedBuf::default();
        decoded.writes[0].expand_into(&mut data);
        assert_eq!(data[..], [7, 8, 0, 0]);
    }

    #[test]
    fn a_changed_bit_is_found() {
        let writes = JournaledWrite::new(3, 4, 512, &[7; 100]).to_bytes();
        let batch = encode_batch(BatchId { generation: 5, number: 6 }, &writes);
        for index in 0..HEADER_BYTES + writes.len() {
            let mut damaged = batch.to_vec();
            damaged[index] ^= 0x10;
            assert!(decode_batch(&damaged).is_none(), "byte {index}");
        }
    }
}
