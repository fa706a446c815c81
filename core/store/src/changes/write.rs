//! Collects a transaction's records, and gives its commit a place in the change log.

use super::{ENTRIES, EntryHeader, Lsn, PARTS, PartPrefix, damaged, part_key};
use crate::mem::sealed::SealedWrites;
use crate::mem::write_set::WriteSet;
use crate::{AsyncMutex, Txn};
use orrery_base::codec::Stored;
use orrery_base::kv::Transaction;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, buggify, injected_bug};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Records beyond these become parts, which spill with the write set.
const ENTRY_BYTES_MAX: usize = 8 << 10;
/// Records of one mark share a part until it has this size.
const PART_BYTES: usize = 60 << 10;
/// What a commit counts beside its records: about the space of an empty entry.
const COMMIT_BYTES: u64 = 48;

#[derive(Default)]
pub(crate) struct ChangeBuffer {
    records: Vec<u8>,
    /// Of the parts too.
    byte_count: u64,
    /// Each mark under which records were added, with `byte_count` before the first.
    marks: Vec<(u32, u64)>,
    pub(super) parts: Option<PartPrefix>,
    last_part: u64,
    /// Records of the current mark that are in no part yet.
    unwritten: Vec<u8>,
    /// What `records` was before each rewrite, with the mark of that.
    replaced: Vec<(u32, Vec<u8>)>,
}

impl ChangeBuffer {
    fn next_part_key(&mut self) -> Vec<u8> {
        self.last_part += 1;
        part_key(self.parts.as_ref().expect("unwritten records have a prefix"), self.last_part)
    }

    fn bytes_before(&self, mark: u32) -> u64 {
        self.marks.get(self.marks.partition_point(|it| it.0 < mark)).map_or(self.byte_count, |it| it.1)
    }

    pub(super) fn records_before(&self, mark: u32) -> &[u8] {
        &self.records[..self.bytes_before(mark).min(self.records.len() as u64) as usize]
    }
}

/// Hands out positions in the order of the sequencer (CHANGES1).
#[derive(Default)]
pub(crate) struct ChangeOrder {
    /// Held from taking a position until the commit is sequenced, so not while it is synced.
    pub turn: AsyncMutex,
    last: AtomicU64,
    /// No stored entry is beyond `last`.
    is_known: AtomicBool,
}

impl ChangeOrder {
    /// Entries that come as ordinary writes are another node's, or are being restored.
    pub fn notice(&self, writes: &SealedWrites) {
        if self.is_known.load(Ordering::Relaxed) && writes.may_write(ENTRIES) {
            self.is_known.store(false, Ordering::SeqCst);
        }
    }
}

impl Txn {
    /// See [`Transaction::log_change`].
    pub(crate) fn append_change(&self, write: &mut dyn FnMut(&mut Vec<u8>)) -> Result<()> {
        self.check_writable()?;
        let (buffer, mark) =
            (&mut *lock(self.changes.get_or_init(Box::default)), self.mark.load(Ordering::Relaxed));
        let earlier = buffer.unwritten.len();
        let into = if buffer.parts.is_some() { &mut buffer.unwritten } else { &mut buffer.records };
        let start = into.len();
        write(into);
        let length = (into.len() - start) as u64;
        if buffer.parts.is_none()
            && (buffer.records.len() > ENTRY_BYTES_MAX
                || buggify!(self.store.hooks, "changes: parts for few records"))
        {
            (buffer.parts, buffer.unwritten) = (Some(self.part_prefix()), buffer.records.split_off(start));
        }
        if buffer.unwritten.len() >= PART_BYTES
            || !buffer.unwritten.is_empty() && buggify!(self.store.hooks, "changes: small parts")
        {
            let outcome = self.put(PARTS, &buffer.next_part_key(), &buffer.unwritten);
            buffer.unwritten.truncate(if outcome.is_ok() { 0 } else { earlier });
            outcome?;
        }
        if buffer.marks.last().is_none_or(|it| it.0 != mark) {
            buffer.marks.push((mark, buffer.byte_count));
        }
        buffer.byte_count += length;
        self.has_writes.store(true, Ordering::Release);
        Ok(())
    }

    /// Ends the current part. That must precede a new mark, so that savepoints and statements treat the records as they do the rows.
    #[inline]
    pub(crate) fn flush_changes(&self) {
        let Some(mut buffer) = self.changes.get().map(|it| lock(it)) else { return };
        if !buffer.unwritten.is_empty() {
            let (key, mark) = (buffer.next_part_key(), self.mark.load(Ordering::Relaxed));
            lock(&self.writes).write(PARTS, &key, Some(&buffer.unwritten), mark);
            buffer.unwritten.clear();
        }
    }

    /// Transaction numbers alone repeat on other nodes and after a restore.
    fn part_prefix(&self) -> PartPrefix {
        (u128::from(self.store.published().0) << 64 | u128::from(self.id.0)).to_be_bytes()
    }

    #[inline]
    pub fn has_logged_changes(&self) -> bool {
        self.changes.get().is_some_and(|it| lock(it).byte_count > 0)
    }

    pub(crate) fn undo_changes_from(&self, mark: u32) {
        let Some(buffer) =
            self.changes.get().filter(|_| !injected_bug!(self.store.hooks, ChangeLogKeepsUndone))
        else {
            return;
        };
        let buffer = &mut *lock(buffer);
        buffer.unwritten.clear();
        while let Some((_, records)) = buffer.replaced.pop_if(|it| it.0 >= mark) {
            buffer.records = records;
        }
        buffer.records.truncate(buffer.records_before(mark).len());
        buffer.byte_count = buffer.bytes_before(mark);
        buffer.marks.truncate(buffer.marks.partition_point(|it| it.0 < mark));
    }

    pub(super) fn rewrite_own_entry(
        &self,
        rewrite: &mut impl FnMut(&[u8]) -> Result<Option<Vec<u8>>>,
    ) -> Result<()> {
        let Some(mut buffer) = self.changes.get().map(|it| lock(it)) else { return Ok(()) };
        if let Some(new) = rewrite(&buffer.records)? {
            assert_eq!(new.len(), buffer.records.len(), "marks stay at the ends of records");
            let old = std::mem::replace(&mut buffer.records, new);
            buffer.replaced.push((self.mark.load(Ordering::Relaxed), old));
        }
        Ok(())
    }

    /// Leaves all its records in the write set, for two-phase commit.
    pub(crate) fn move_changes_to_parts(&self) -> Result<()> {
        self.flush_changes();
        let Some(buffer) =
            self.changes.get().map(|it| std::mem::take(&mut *lock(it))).filter(|it| !it.records.is_empty())
        else {
            return Ok(());
        };
        self.put(PARTS, &part_key(&buffer.parts.unwrap_or_else(|| self.part_prefix()), 0), &buffer.records)
    }

    /// Takes over a part of a prepared transaction.
    pub(crate) fn adopt_change_part(&self, key: &[u8], records: &[u8]) -> Result<()> {
        let buffer = &mut *lock(self.changes.get_or_init(Box::default));
        buffer.parts = Some(*key.first_chunk().ok_or_else(damaged)?);
        buffer.byte_count += records.len() as u64;
        self.put(PARTS, key, records)
    }

    /// Adds the commit's entry. The caller holds the turn until the commit is sequenced.
    pub(crate) async fn take_change_position(&self, cx: &Cx, entry: &mut WriteSet) -> Result<()> {
        let order = &self.store.change_order;
        if !order.is_known.load(Ordering::SeqCst) {
            let reader = self.store.begin_reading()?;
            order.last.fetch_max(Box::pin(reader.change_position(cx)).await?.0, Ordering::SeqCst);
            let _installing = lock(&self.store.install);
            order.is_known.store(self.store.published() == reader.snapshot_timestamp(), Ordering::SeqCst);
        }
        let buffer = lock(self.changes.get().expect("it has logged changes"));
        let length = buffer.byte_count + COMMIT_BYTES;
        let end = Lsn(order.last.fetch_add(length, Ordering::SeqCst) + length);
        let mut value = Vec::with_capacity(buffer.records.len() + COMMIT_BYTES as usize);
        EntryHeader { length, txn: self.id.0, time: cx.now(), parts: buffer.parts }.put(&mut value);
        value.extend_from_slice(&buffer.records);
        entry.write(ENTRIES, &end.to_key(), Some(&value), 0);
        Ok(())
    }
}
