//! Row locks as a sorted array. Sixteen neighbouring keys share an entry (see [`LockId::of_row`]), so rows that are locked in key order
//! take a byte each.

use super::private::HeldRow;
use super::{LockId, Modes, ROW_CONFLICTS};
use orrery_base::{BoxFuture, Cx, Result};

/// So many of the last entries are tried for a row's block. A row and its unique keys are locked in turn.
const RECENT_ENTRY_COUNT: usize = 4;

/// Some rows of one block, locked in one mode by one statement. Entries sort by their fields in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LockEntry {
    pub block: u64,
    pub mode: u8,
    /// The write sequence number at that time, for ROLLBACK TO.
    pub sequence: u32,
    /// A bit for each row.
    pub rows: u16,
}

impl LockEntry {
    pub(super) fn of_row(hash: u64, mode: u8, sequence: u32) -> LockEntry {
        let place = hash & 15;
        LockEntry { block: (hash ^ (place << 57)) & !15, mode, sequence, rows: 1 << place }
    }

    pub fn locks(self) -> impl Iterator<Item = (LockId, u8)> {
        let places = (0..16).filter(move |place| self.rows >> place & 1 == 1);
        places.map(move |place: u64| (LockId::Row((self.block | place) ^ (place << 57)), self.mode))
    }

    pub(super) fn conflicts(self) -> Modes {
        ROW_CONFLICTS[usize::from(self.mode)]
    }

    /// Whether one of these sorted entries that is older than `sequence_end` excludes it.
    pub(super) fn is_excluded_by(self, entries: &[LockEntry], sequence_end: u32) -> bool {
        let first = entries.partition_point(|held| held.block < self.block);
        let mut of_block = entries[first..].iter().take_while(|held| held.block == self.block);
        of_block.any(|held| {
            held.rows & self.rows != 0
                && self.conflicts() >> held.mode & 1 == 1
                && held.sequence < sequence_end
        })
    }
}

/// Entries on the disk, in buckets by their blocks.
pub trait StoredLocks: Send + Sync {
    /// `None` if it certainly has no entry of the block.
    fn bucket_of(&self, block: u64) -> Option<u64>;
    fn bucket_count(&self) -> u64;
    /// The memory that it takes.
    fn byte_count(&self) -> usize;
    /// Errors: XX001, the disk's.
    fn read<'a>(&'a self, cx: &'a Cx, bucket: u64) -> BoxFuture<'a, Result<Vec<LockEntry>>>;
}

/// The entries for rows in the order in which they were locked. They are not sorted yet.
pub(super) fn entries_of(rows: &[HeldRow]) -> Vec<LockEntry> {
    let mut entries: Vec<LockEntry> = Vec::new();
    for row in rows {
        let new = LockEntry::of_row(row.hash, row.mode, row.sequence);
        let mut recent = entries.iter_mut().rev().take(RECENT_ENTRY_COUNT);
        match recent.find(|entry| LockEntry { rows: new.rows, ..**entry } == new) {
            Some(entry) => entry.rows |= new.rows,
            None => entries.push(new),
        }
    }
    entries
}

/// Sorts them, and keeps only the first time that a row was locked in a mode, since that is the last to be rolled back.
pub(super) fn normalize(entries: &mut Vec<LockEntry>) {
    // The stable sort merges the sorted runs that it finds in linear time.
    entries.sort();
    let mut earlier_rows = 0;
    entries.dedup_by(|entry, kept| {
        if (entry.block, entry.mode) != (kept.block, kept.mode) {
            earlier_rows = 0;
            return false;
        }
        earlier_rows |= kept.rows;
        entry.rows &= !earlier_rows;
        if entry.sequence == kept.sequence {
            kept.rows |= std::mem::take(&mut entry.rows);
        }
        entry.rows == 0
    });
}
