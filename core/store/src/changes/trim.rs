//! Removes old commits from the change log, and rewrites records for an erasure. The lock on the floor's key keeps the two apart.

use super::read::{entries_after, read_rows};
use super::{ENTRIES, EntryHeader, FLOOR_KEY, Lsn, PARTS};
use crate::Txn;
use orrery_base::codec::Stored;
use orrery_base::kv::{KeyRange, RowLock, Transaction, Wait};
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, TreeId, probe};
use std::ops::Bound;

/// Less is not worth a range tombstone, which starts a checkpoint.
const RANGE_BYTES_MIN: u64 = 4 << 20;

impl Txn {
    /// `Share` keeps the floor where it is, for storing a position. Trimming and rewriting need `Update`. A READ COMMITTED transaction
    /// then has a new snapshot. Errors: those of a lock.
    pub async fn lock_change_floor(&self, cx: &Cx, mode: RowLock, wait: Wait) -> Result<bool> {
        let is_locked = self.lock(cx, ENTRIES, FLOOR_KEY, mode, wait).await?;
        self.begin_statement().map(|()| is_locked)
    }

    /// Removes the oldest commits while `is_unneeded` holds of their end and time, `count_max` at most. Returns how many.
    pub async fn trim_changes(
        &self,
        cx: &Cx,
        count_max: usize,
        is_unneeded: impl Fn(Lsn, Micros) -> bool,
    ) -> Result<usize> {
        let old_floor = self.change_floor(cx).await?;
        let (mut unread, mut floor, mut count) = (entries_after(old_floor), old_floor, 0);
        'entries: while let rows = read_rows(cx, self, ENTRIES, &mut unread).await?
            && !rows.is_empty()
        {
            for (key, value) in rows {
                let (header, end) = (EntryHeader::split(&value)?.0, Lsn::from_key(&key)?);
                if count == count_max || !is_unneeded(end, header.time) {
                    break 'entries;
                }
                if let Some(prefix) = header.parts {
                    self.delete_all(cx, PARTS, KeyRange::prefix(&prefix), header.length).await?;
                }
                (floor, count) = (end, count + 1);
            }
        }
        if count > 0 {
            probe!(self.store.hooks, "changes: the log is trimmed");
            let entries =
                KeyRange { end: Bound::Included(floor.to_key().to_vec()), ..entries_after(old_floor) };
            self.delete_all(cx, ENTRIES, entries, floor.0 - old_floor.0).await?;
            self.put(ENTRIES, FLOOR_KEY, &floor.to_key())?;
        }
        Ok(count)
    }

    /// No other transaction writes in the range.
    async fn delete_all(&self, cx: &Cx, tree: TreeId, mut range: KeyRange, byte_count: u64) -> Result<()> {
        if byte_count >= RANGE_BYTES_MIN && self.try_delete_ranges(tree, &[(tree, range.clone())])? {
            return Ok(());
        }
        while let rows = read_rows(cx, self, tree, &mut range).await?
            && !rows.is_empty()
        {
            rows.iter().try_for_each(|it| self.delete(tree, &it.0))?;
            self.spill_writes(cx).await?;
        }
        Ok(())
    }

    /// Replaces each run of records, its own too, for which `rewrite` returns another of the same length.
    pub async fn rewrite_changes(
        &self,
        cx: &Cx,
        mut rewrite: impl FnMut(&[u8]) -> Result<Option<Vec<u8>>>,
    ) -> Result<()> {
        self.rewrite_own_entry(&mut rewrite)?;
        for (tree, mut unread) in [(ENTRIES, entries_after(Lsn::FIRST)), (PARTS, KeyRange::all())] {
            while let rows = read_rows(cx, self, tree, &mut unread).await?
                && !rows.is_empty()
            {
                for (key, value) in rows {
                    let (header, records) = if tree == ENTRIES {
                        EntryHeader::split(&value).map(|it| (it.0.to_bytes(), it.1))?
                    } else {
                        (Vec::new(), &value[..])
                    };
                    if let Some(records) = rewrite(records)? {
                        self.put(tree, &key, &[header, records].concat())?;
                    }
                }
                self.spill_writes(cx).await?;
            }
        }
        Ok(())
    }
}
