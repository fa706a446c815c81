//! An open-addressing hash table from keys to dense numbers, in the order of their first appearance. Join, aggregate and
//! distinct use it.
//!
//! Invariant HSH1: numbers depend on the order of insertion only, never on the hash.

use super::keys::{Keys, Store};
use orrery_base::prefetch::prefetch_line;
use orrery_base::{Error, Result};

/// See the module.
pub struct HashTable {
    /// 0 is free; otherwise 32 bits of the hash above the number + 1. A power of two of them, at most half full.
    slots: Vec<u64>,
    keys: Store,
    hashes: Vec<u64>,
}

const SLOT_COUNT_MIN: usize = 64;
const CACHED_SLOT_COUNT: usize = 32 << 10;
/// In a loop over a batch, the slot of the row so far ahead is prefetched, and the key of the row half as far.
pub const AHEAD: usize = 16;

#[inline]
fn slot_value(hash: u64, number: u32) -> u64 {
    // The low bits chose the slot and the top bits the partition: the tag is from between.
    (hash << 8) & 0xffff_ffff_0000_0000 | u64::from(number + 1)
}

/// How many tables the keys are dealt to where several threads insert them.
pub const SHARE_COUNT: usize = 8;

/// Which of those has a key. These bits choose neither a slot nor a file.
#[inline]
pub fn share_of(hash: u64) -> usize {
    (hash >> 40) as usize % SHARE_COUNT
}

impl Default for HashTable {
    fn default() -> Self {
        HashTable::with_capacity(0)
    }
}

impl HashTable {
    /// An empty table for up to so many keys without growing.
    pub fn with_capacity(count: usize) -> Self {
        let slots = vec![0; (2 * count).next_power_of_two().max(SLOT_COUNT_MIN)];
        HashTable { slots, keys: Store::default(), hashes: Vec::new() }
    }

    /// The number of each key; `u32::MAX` for one that is not there, or has a NULL.
    pub fn find_all(&self, keys: &Keys) -> Vec<u32> {
        let find = |row| {
            self.prefetch(keys, row + AHEAD);
            self.find(keys, row).filter(|_| !keys.is_null(row)).unwrap_or(u32::MAX)
        };
        (0..keys.hashes.len()).map(find).collect()
    }

    /// The number of each key. New ones are added. Errors: XX000 beyond 4 billion keys or 4 GB of them.
    pub fn insert_all(&mut self, keys: &Keys) -> Result<Vec<u32>> {
        let mut numbers = Vec::with_capacity(keys.hashes.len());
        for row in 0..keys.hashes.len() {
            self.prefetch(keys, row + AHEAD);
            numbers.push(match self.find(keys, row) {
                Some(number) => number,
                None => self.add(keys, row)?,
            });
        }
        Ok(numbers)
    }

    /// The same for some of the rows.
    pub fn insert_rows(&mut self, keys: &Keys, rows: &[u32]) -> Result<Vec<u32>> {
        let insert = |(place, row): (usize, &u32)| {
            rows.get(place + AHEAD).inspect(|ahead| self.prefetch_slot(keys.hashes[**ahead as usize]));
            self.find(keys, *row as usize).map_or_else(|| self.add(keys, *row as usize), Ok)
        };
        rows.iter().enumerate().map(insert).collect()
    }

    #[inline(always)]
    pub fn prefetch_slot(&self, hash: u64) {
        prefetch_line(self.slots.as_ptr().wrapping_add(hash as usize & (self.slots.len() - 1)).cast());
    }

    #[inline(always)]
    fn prefetch(&self, keys: &Keys, row: usize) {
        if self.hashes.len() > CACHED_SLOT_COUNT / 4 && row < keys.hashes.len() {
            let slot = |row: usize| keys.hashes[row] as usize & (self.slots.len() - 1);
            self.prefetch_slot(keys.hashes[row]);
            self.keys.prefetch((self.slots[slot(row - AHEAD / 2)] as u32).saturating_sub(1) as usize);
        }
    }

    /// The first row of each key that is new, given the rows' numbers and how many keys it had before them.
    pub fn first_rows(&self, numbers: &[u32], known_count: usize) -> Vec<u32> {
        let mut rows = Vec::with_capacity(self.len() - known_count);
        for (row, number) in (0..).zip(numbers).take_while(|_| known_count < self.len()) {
            if *number as usize == known_count + rows.len() {
                rows.push(row);
            }
        }
        rows
    }

    /// How many keys it has.
    pub fn len(&self) -> usize {
        self.hashes.len()
    }

    /// The number of a key.
    #[inline(always)]
    pub fn find(&self, keys: &Keys, row: usize) -> Option<u32> {
        let hash = keys.hashes[row];
        let mask = self.slots.len() - 1;
        let tag = slot_value(hash, 0) >> 32;
        let mut at = hash as usize & mask;
        loop {
            let slot = self.slots[at];
            if slot == 0 {
                return None;
            }
            if slot >> 32 == tag {
                let number = slot as u32 - 1;
                if self.keys.equal(number as usize, &keys.store, row) {
                    return Some(number);
                }
            }
            at = (at + 1) & mask;
        }
    }

    fn add(&mut self, keys: &Keys, row: usize) -> Result<u32> {
        let number = u32::try_from(self.hashes.len()).ok().filter(|&number| number < u32::MAX);
        let number = number.ok_or_else(|| Error::internal("a hash table of more than 4 billion keys"))?;
        self.keys.push(&keys.store, row)?;
        let hash = keys.hashes[row];
        self.hashes.push(hash);
        // A collision is a mispredicted branch, so a table that fits the cache anyway is kept sparse.
        if self.hashes.len() * if self.slots.len() < CACHED_SLOT_COUNT { 4 } else { 2 } > self.slots.len() {
            self.grow();
        } else {
            self.place(hash, number);
        }
        Ok(number)
    }

    fn place(&mut self, hash: u64, number: u32) {
        let mask = self.slots.len() - 1;
        let mut at = hash as usize & mask;
        while self.slots[at] != 0 {
            at = (at + 1) & mask;
        }
        self.slots[at] = slot_value(hash, number);
    }

    fn grow(&mut self) {
        self.slots = vec![0; self.slots.len() * if self.slots.len() < CACHED_SLOT_COUNT { 2 } else { 4 }];
        for number in 0..self.hashes.len() {
            self.place(self.hashes[number], number as u32);
        }
    }

    /// Bytes of memory.
    pub fn memory_bytes(&self) -> usize {
        8 * self.slots.len() + 8 * self.hashes.capacity() + self.keys.memory_bytes()
    }
}
