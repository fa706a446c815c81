//! The values that a transaction's statements have read from shards.
//!
//! A point read of SQL cannot wait. It names what is missing, has that loaded, and finds it here when it asks again.

use super::Committed;
use super::buffer::held_bytes;
use crate::key::Key;
use orrery_base::Timestamp;
use std::collections::BTreeMap;

/// The cache has two generations of about this size.
const GENERATION_BYTES: usize = 8 << 20;
/// Reads that were named and never loaded are forgotten beyond this number.
const MISSING_COUNT_MAX: usize = 256;

/// For whom a value is the right one. A statement is named by its first mark.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Validity {
    /// Once writes are staged, the value also depends on the statement.
    Snapshot { time: Timestamp, statement: Option<u32> },
    /// The newest version of a key that the transaction has locked.
    Locked { statement: u32 },
    /// The newest version of another key. The next lock ends it, since that may have waited for a writer of the key.
    Unlocked { statement: u32, request_count: u64 },
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Read {
    pub key: Key,
    pub validity: Validity,
}

#[derive(Default)]
pub(super) struct Cache {
    young: BTreeMap<Read, Committed>,
    young_bytes: usize,
    /// A value of `young` hides one of these.
    old: BTreeMap<Read, Committed>,
    /// By the number that the reader was given.
    missing: BTreeMap<u64, Read>,
    missing_count: u64,
    /// The keys that are read next.
    pub ahead: Vec<Key>,
}

impl Cache {
    pub fn get(&self, read: &Read) -> Option<&Committed> {
        self.young.get(read).or_else(|| self.old.get(read))
    }

    pub fn insert(&mut self, read: Read, found: Committed) {
        self.young_bytes += held_bytes(&read.key, &found.value);
        self.young.insert(read, found);
    }

    pub fn remove(&mut self, read: &Read) {
        self.young.remove(read);
        self.old.remove(read);
    }

    pub fn retain(&mut self, is_kept: impl Fn(&Key) -> bool) {
        self.young.retain(|read, _| is_kept(&read.key));
        self.old.retain(|read, _| is_kept(&read.key));
        self.young_bytes = self.young.iter().map(|(read, found)| held_bytes(&read.key, &found.value)).sum();
    }

    /// Makes room before a load. A value must stay until its reader has asked again, so no insert does this.
    /// The latest values stay too, since a statement has fetched them ahead of their use.
    pub fn trim(&mut self) {
        if self.young_bytes > GENERATION_BYTES {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
    }

    /// Returns the number by which the read is loaded.
    pub fn name_missing(&mut self, read: Read) -> u64 {
        if self.missing.len() >= MISSING_COUNT_MAX {
            self.missing.pop_first();
        }
        self.missing_count += 1;
        self.missing.insert(self.missing_count, read);
        self.missing_count
    }

    pub fn take_missing(&mut self, number: u64) -> Option<Read> {
        self.missing.remove(&number)
    }
}
