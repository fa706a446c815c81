//! Values of any length, streamed in parts so that memory use does not grow with the value.
//!
//! A value of up to one part is stored in its tree unchanged. A longer one is in a second tree in parts (key: the value's key, then
//! the part's number as u32 big-endian); the first tree has a *stub* in its place. So the log, checkpoints, snapshots, the
//! history and recovery see rows as always, and a transaction that outgrows its memory puts parts down as it does any rows.
//! The parts of a value that is replaced or removed go in the same transaction.
//!
//! - LONG1: a value that begins as a stub does is put down in parts, whatever its length: so what begins so is a stub.
//!
//! | a stub's bytes | |
//! |---|---|
//! | 0–15 | [`STUB_MARK`] |
//! | 16–23 | bytes of the value, u64 little-endian |
//! | 24–27 | bytes of each part but the last, u32 little-endian |
//! | 28–… | the key |

use super::Map;
use crate::txn::Txn;
use orrery_base::kv::{Savepoint, Transaction};
use orrery_base::limits::VALUE_BYTES_MAX;
use orrery_base::{Cx, Error, Result, SqlState, TreeId, probe};
use std::sync::Arc;

/// What a stub begins with: drawn once, so that no value begins so by chance.
const STUB_MARK: [u8; 16] =
    [0xf3, 0x1d, 0x9a, 0x62, 0xc7, 0x05, 0xbe, 0x48, 0x91, 0x7c, 0xe0, 0x2b, 0xd6, 0x3f, 0xa4, 0x58];
const STUB_HEAD_BYTES: usize = 28;

/// What stands in a long value's place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stub {
    byte_count: u64,
    part_bytes: u32,
    key: Vec<u8>,
}

impl Stub {
    /// Whether a value is a stub (LONG1).
    #[inline]
    pub fn is_one(value: &[u8]) -> bool {
        value.starts_with(&STUB_MARK)
    }

    fn encode(&self) -> Vec<u8> {
        assert!(self.part_bytes > 0, "a reader refuses a stub with empty parts");
        [&STUB_MARK[..], &self.byte_count.to_le_bytes(), &self.part_bytes.to_le_bytes(), &self.key].concat()
    }

    /// Reads one. Errors: XX001.
    pub fn decode(value: &[u8]) -> Result<Stub> {
        let head = value.split_at_checked(STUB_HEAD_BYTES).filter(|_| Stub::is_one(value));
        let number = |bytes: &[u8]| bytes.iter().rev().fold(0, |all, byte| all << 8 | u64::from(*byte));
        let stub = head.map(|(head, key)| Stub {
            byte_count: number(&head[16..24]),
            part_bytes: number(&head[24..28]) as u32,
            key: key.to_vec(),
        });
        let stub = stub.filter(|it| it.part_bytes > 0 && it.byte_count <= VALUE_BYTES_MAX as u64);
        stub.ok_or_else(|| Error::corrupt("what stands for a long value is damaged"))
    }

    fn part_count(&self) -> u32 {
        self.byte_count.div_ceil(u64::from(self.part_bytes)) as u32
    }
}

fn part_key(key: &[u8], number: u32) -> Vec<u8> {
    [key, &number.to_be_bytes()].concat()
}

/// Keys of bytes and values of any length.
#[derive(Clone, Copy, Debug)]
pub struct LongMap {
    /// Where the values are, or their stubs.
    pub values: TreeId,
    /// Where parts are.
    pub parts: TreeId,
    /// Bytes of a part.
    pub part_bytes: usize,
}

impl LongMap {
    fn map(&self) -> Map<Vec<u8>, Vec<u8>> {
        Map::new(self.values)
    }

    /// Locks a row; the stub of its newest version, if that is one. Errors: as [`Map::put`].
    async fn lock(&self, cx: &Cx, txn: &Txn, key: &[u8]) -> Result<(bool, Option<Stub>)> {
        let mut stub = None;
        let existed = self
            .map()
            .lock_newest(cx, txn, key, &mut |value| {
                stub = Stub::is_one(value).then(|| Stub::decode(value));
            })
            .await?;
        Ok((existed, stub.transpose()?))
    }

    /// Begins to write a value. Until [`LongWriter::finish`] the transaction writes nothing else.
    pub async fn write(&self, cx: &Cx, txn: &Arc<Txn>, key: &[u8]) -> Result<LongWriter> {
        assert_ne!(self.values, self.parts, "parts have a tree of their own");
        assert!(self.part_bytes > 0, "a value can be cut into parts");
        let (_, old) = self.lock(cx, txn, key).await?;
        Ok(LongWriter {
            map: *self,
            undo: Some(txn.savepoint()),
            txn: txn.clone(),
            key: key.to_vec(),
            old_part_count: old.map_or(0, |stub| stub.part_count()),
            buffer: Vec::new(),
            part_count: 0,
            byte_count: 0,
        })
    }

    /// Sets a value that is in memory.
    pub async fn put(&self, cx: &Cx, txn: &Arc<Txn>, key: &[u8], value: &[u8]) -> Result<()> {
        let mut writer = self.write(cx, txn, key).await?;
        writer.write(cx, value).await?;
        writer.finish(cx).await.map(drop)
    }

    /// Removes a key; whether it was there.
    pub async fn delete(&self, cx: &Cx, txn: &Arc<Txn>, key: &[u8]) -> Result<bool> {
        let (existed, old) = self.lock(cx, txn, key).await?;
        if existed {
            txn.delete(self.values, key)?;
            self.drop_parts(cx, txn, key, 0..old.map_or(0, |stub| stub.part_count())).await?;
            txn.begin_own_statement()?;
        }
        Ok(existed)
    }

    async fn drop_parts(&self, cx: &Cx, txn: &Txn, key: &[u8], parts: std::ops::Range<u32>) -> Result<()> {
        for number in parts {
            if txn.needs_spill() {
                txn.spill_writes(cx).await?;
            }
            txn.delete(self.parts, &part_key(key, number))?;
        }
        Ok(())
    }

    /// Begins to read a value, in the snapshot that the transaction has until the value's end; `None`: there is no such key.
    pub async fn read(&self, cx: &Cx, txn: &Arc<Txn>, key: &[u8]) -> Result<Option<LongReader>> {
        let value = self.map().get(cx, txn, &key.to_vec()).await?;
        value.map(|value| self.reader(txn, value)).transpose()
    }

    /// Reads what a row of the first tree stands for.
    pub fn reader(&self, txn: &Arc<Txn>, value: Vec<u8>) -> Result<LongReader> {
        let (stub, whole) = match Stub::is_one(&value) {
            true => (Some(Stub::decode(&value)?), None),
            false => (None, Some(value)),
        };
        Ok(LongReader { parts: self.parts, txn: txn.clone(), stub, whole, next: 0 })
    }

    /// A value in memory.
    pub async fn get(&self, cx: &Cx, txn: &Arc<Txn>, key: &[u8]) -> Result<Option<Vec<u8>>> {
        match self.read(cx, txn, key).await? {
            Some(reader) => reader.all(cx).await.map(Some),
            None => Ok(None),
        }
    }
}

/// A value being written. Dropped before [`LongWriter::finish`], it leaves the old one.
pub struct LongWriter {
    map: LongMap,
    txn: Arc<Txn>,
    key: Vec<u8>,
    old_part_count: u32,
    /// The savepoint before its first write; `None`: it is finished.
    undo: Option<Savepoint>,
    /// The part that is not whole yet, or whole and perhaps the last.
    buffer: Vec<u8>,
    part_count: u32,
    byte_count: u64,
}

impl LongWriter {
    /// Goes on with the value. Errors: 54000 beyond 1 GiB, and those of writing.
    pub async fn write(&mut self, cx: &Cx, mut bytes: &[u8]) -> Result<()> {
        self.byte_count += bytes.len() as u64;
        if self.byte_count > VALUE_BYTES_MAX as u64 {
            let detail = format!("the limit is {VALUE_BYTES_MAX} bytes");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "value is too long").with_detail(detail));
        }
        while !bytes.is_empty() {
            if self.buffer.len() == self.map.part_bytes {
                self.put_part(cx).await?;
            }
            let space = self.map.part_bytes - self.buffer.len();
            let (now, later) = bytes.split_at(space.min(bytes.len()));
            self.buffer.extend_from_slice(now);
            bytes = later;
        }
        Ok(())
    }

    async fn put_part(&mut self, cx: &Cx) -> Result<()> {
        assert!(
            (1..=self.map.part_bytes).contains(&self.buffer.len()),
            "a part is neither empty nor too long"
        );
        if self.txn.needs_spill() {
            self.txn.spill_writes(cx).await?;
        }
        self.txn.put(self.map.parts, &part_key(&self.key, self.part_count), &self.buffer)?;
        self.part_count += 1;
        cx.charge(self.buffer.len()).await?;
        self.buffer.clear();
        Ok(())
    }

    /// Ends the value; answers how long it is.
    pub async fn finish(mut self, cx: &Cx) -> Result<u64> {
        if self.part_count > 0 || Stub::is_one(&self.buffer) {
            self.put_part(cx).await?;
            probe!(cx.hooks(), "store: a value in parts");
            let part_bytes = self.map.part_bytes as u32;
            let stub = Stub { byte_count: self.byte_count, part_bytes, key: self.key.clone() };
            self.txn.put(self.map.values, &self.key, &stub.encode())?;
        } else {
            if self.txn.needs_spill() {
                self.txn.spill_writes(cx).await?;
            }
            self.txn.put(self.map.values, &self.key, &self.buffer)?;
        }
        self.map.drop_parts(cx, &self.txn, &self.key, self.part_count..self.old_part_count).await?;
        self.undo = None;
        self.txn.begin_own_statement()?;
        Ok(self.byte_count)
    }
}

impl Drop for LongWriter {
    fn drop(&mut self) {
        if let Some(savepoint) = self.undo {
            self.txn.undo_writes_to(savepoint);
        }
    }
}

/// A value being read.
pub struct LongReader {
    parts: TreeId,
    txn: Arc<Txn>,
    stub: Option<Stub>,
    /// A value that is no stub, until it was given.
    whole: Option<Vec<u8>>,
    next: u32,
}

impl LongReader {
    /// The next bytes; `None`: that was all. Errors: XX001, disk errors.
    pub async fn next(&mut self, cx: &Cx) -> Result<Option<Vec<u8>>> {
        let Some(stub) = self.stub.as_ref().filter(|stub| self.next < stub.part_count()) else {
            return Ok(self.whole.take());
        };
        let before = u64::from(self.next) * u64::from(stub.part_bytes);
        let expected = (stub.byte_count - before).min(u64::from(stub.part_bytes));
        let parts: Map<Vec<u8>, Vec<u8>> = Map::new(self.parts);
        let part = parts.get(cx, &self.txn, &part_key(&stub.key, self.next)).await?;
        let part = part.filter(|part| part.len() as u64 == expected);
        self.next += 1;
        part.map(Some).ok_or_else(|| Error::corrupt("a part of a long value is missing"))
    }

    /// All that is left, in memory.
    pub async fn all(mut self, cx: &Cx) -> Result<Vec<u8>> {
        let mut all = self.next(cx).await?.unwrap_or_default();
        while let Some(part) = self.next(cx).await? {
            all.extend_from_slice(&part);
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes() {
        let stub = Stub { byte_count: 0x0102_0304, part_bytes: 1 << 18, key: b"key".to_vec() };
        let bytes = stub.encode();
        let hex = bytes.iter().fold(String::new(), |hex, byte| hex + &format!("{byte:02x}"));
        assert_eq!(hex, "f31d9a62c705be48917ce02bd63fa4580403020100000000000004006b6579");
        assert_eq!(Stub::decode(&bytes).map_err(|error| error.to_string()), Ok(stub));
        assert!(Stub::decode(&bytes[..20]).is_err());
    }
}
