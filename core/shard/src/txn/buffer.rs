//! The writes and locks that a coordinator has in memory.

use crate::key::{Grant, Item, Key, MarkedGrant, MarkedWrite, StagedItem, value_bytes};
use orrery_base::codec::Bytes;
use orrery_base::kv::RowLock;
use orrery_base::stored;
use std::collections::BTreeMap;
use std::ops::Range;

/// What a write or a lock takes in memory beside its bytes, here and in its shard.
const OVERHEAD_BYTES: usize = 256;

#[derive(Default)]
pub(super) struct Buffer {
    keys: BTreeMap<Key, Held>,
    /// One entry for each write, and one for each lock, in the order of their marks.
    written: Vec<MarkedKey>,
    locked: Vec<MarkedKey>,
    bytes: usize,
}

stored!(Buffer { keys, written, locked, bytes });

struct MarkedKey {
    mark: u32,
    key: Key,
}

stored!(MarkedKey { mark, key });

/// The oldest write and the oldest lock come first.
#[derive(Default)]
pub(super) struct Held {
    writes: Vec<MarkedWrite>,
    locks: Vec<MarkedGrant>,
}

stored!(Held { writes, locks });

pub(super) struct KeyLock {
    pub key: Key,
    pub grant: Grant,
}

impl Held {
    /// The last write below a mark. `Some(None)` deletes the row.
    pub fn write_before(&self, mark: u32) -> Option<&Option<Bytes>> {
        self.writes.iter().rfind(|write| write.mark < mark).map(|write| &write.value)
    }

    pub fn strongest_lock(&self) -> Option<RowLock> {
        self.locks.iter().map(|lock| lock.grant.mode).max()
    }
}

impl Buffer {
    pub fn byte_count(&self) -> usize {
        self.bytes
    }

    pub fn get(&self, key: &Key) -> Option<&Held> {
        self.keys.get(key)
    }

    pub fn range(&self, keys: Range<Key>) -> impl DoubleEndedIterator<Item = (&Key, &Held)> {
        self.keys.range(keys)
    }

    pub fn has_writes(&self) -> bool {
        !self.written.is_empty()
    }

    pub fn has_locks(&self) -> bool {
        !self.locked.is_empty()
    }

    pub fn has_write_of(&self, key: &Key) -> bool {
        self.get(key).is_some_and(|held| !held.writes.is_empty())
    }

    /// The key that was written first, or else the one that was locked first.
    pub fn first_key(&self) -> Option<&Key> {
        self.written.first().or(self.locked.first()).map(|first| &first.key)
    }

    pub fn first_write_mark(&self) -> Option<u32> {
        self.written.first().map(|first| first.mark)
    }

    pub fn last_write_mark(&self) -> Option<u32> {
        self.written.last().map(|last| last.mark)
    }

    pub fn last_lock_mark(&self) -> Option<u32> {
        self.locked.last().map(|last| last.mark)
    }

    pub fn add_lock(&mut self, KeyLock { key, grant }: KeyLock, mark: u32) {
        self.bytes += held_bytes(&key, &None);
        self.keys.entry(key.clone()).or_default().locks.push(MarkedGrant { mark, grant });
        self.locked.push(MarkedKey { mark, key });
    }

    pub fn add_write(&mut self, key: Key, value: Option<Bytes>, mark: u32) {
        self.bytes += held_bytes(&key, &value);
        self.keys.entry(key.clone()).or_default().writes.push(MarkedWrite { mark, value });
        self.written.push(MarkedKey { mark, key });
    }

    pub fn undo_writes_from(&mut self, mark: u32) {
        while let Some(MarkedKey { key, .. }) = self.written.pop_if(|last| last.mark >= mark) {
            let write = self.held(&key).writes.pop().expect("each entry has its write");
            self.forget(&key, &write.value);
        }
    }

    pub fn take_locks_from(&mut self, mark: u32) -> Vec<KeyLock> {
        let mut taken = Vec::new();
        while let Some(MarkedKey { key, .. }) = self.locked.pop_if(|last| last.mark >= mark) {
            let MarkedGrant { grant, .. } = self.held(&key).locks.pop().expect("each entry has its lock");
            self.forget(&key, &None);
            taken.push(KeyLock { key, grant });
        }
        taken
    }

    /// Each key with its last write and all its locks.
    pub fn into_items(self) -> Vec<Item> {
        let item = |(ordinal, (key, Held { mut writes, locks })): (u64, (Key, Held))| Item {
            ordinal,
            key,
            write: writes.pop().map(|write| write.value),
            grants: locks.into_iter().map(|lock| lock.grant).collect(),
        };
        (0..).zip(self.keys).map(item).collect()
    }

    /// Takes all out, except the latest locks up to a size whose keys are not written yet. A statement has taken
    /// those ahead, and would have to ask for each again.
    pub fn take_for_staging(&mut self, first_ordinal: u64, kept_bytes_max: usize) -> Vec<StagedItem> {
        let Buffer { mut keys, locked, .. } = std::mem::take(self);
        let mut kept = Vec::new();
        for marked in locked.into_iter().rev() {
            let bytes = held_bytes(&marked.key, &None);
            if self.bytes + bytes > kept_bytes_max {
                break;
            }
            if let Some(held) = keys.get_mut(&marked.key).filter(|held| held.writes.is_empty()) {
                self.bytes += bytes;
                kept.push((held.locks.pop().expect("each entry has its lock"), marked.key));
            }
        }
        self.bytes = 0;
        for (MarkedGrant { mark, grant }, key) in kept.into_iter().rev() {
            self.add_lock(KeyLock { key, grant }, mark);
        }
        keys.retain(|_, held| !held.writes.is_empty() || !held.locks.is_empty());
        let item = |(ordinal, (key, Held { writes, locks }))| StagedItem { ordinal, key, writes, locks };
        (first_ordinal..).zip(keys).map(item).collect()
    }

    fn held(&mut self, key: &Key) -> &mut Held {
        self.keys.get_mut(key).expect("each entry has its key")
    }

    /// Follows the removal of a write or a lock of the key.
    fn forget(&mut self, key: &Key, value: &Option<Bytes>) {
        self.bytes -= held_bytes(key, value);
        if self.get(key).is_some_and(|held| held.writes.is_empty() && held.locks.is_empty()) {
            self.keys.remove(key);
        }
    }
}

pub(super) fn held_bytes(key: &Key, value: &Option<Bytes>) -> usize {
    OVERHEAD_BYTES + key.bytes.len() + value_bytes(value)
}
