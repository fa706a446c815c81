//! What the database must hold. Each client owns a range of the column `t`, so its rows are known exactly while the others write theirs.

use orrery_base::{Error, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

pub(super) const CLIENT_COUNT: u64 = 3;
/// A row belongs to the owner with the number `t / OWNER_WIDTH`. The owner after the clients has rows that never change.
pub(super) const OWNER_WIDTH: u64 = 20;
/// Of a partition or a chunk.
pub(super) const PARTITION_WIDTH: u64 = 10;
pub(super) const GROUP_COUNT: u64 = 4;
/// Ids have six digits, and are never used twice.
pub(super) const FIRST_ID: u64 = 100_000;

/// A result whose columns are all integers.
pub(super) type Numbers = Vec<Vec<u64>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Item {
    pub time: u64,
    pub group: u64,
    pub amount: u64,
    /// The rows in `notes` that refer to it.
    pub note_count: u64,
}

/// All that one client has written.
#[derive(Clone, Debug, Default)]
pub(super) struct Holdings {
    pub items: BTreeMap<u64, Item>,
    /// The sum of the amounts that went with dropped partitions, for which no trigger fires.
    pub dropped_amount: u64,
    /// Ids of rows that were deleted or dropped, and not erased.
    pub removed: BTreeSet<u64>,
    pub erased: BTreeSet<u64>,
    /// Ids of rows whose key was updated. Under their earlier keys they were other rows.
    pub moved: BTreeSet<u64>,
}

#[derive(Clone, Default)]
pub(super) struct Account {
    pub committed: Holdings,
    /// What holds instead if a commit has happened whose outcome the client does not know.
    pub in_doubt: Option<Holdings>,
}

pub(super) fn times_of(owner: u64) -> Range<u64> {
    owner * OWNER_WIDTH..(owner + 1) * OWNER_WIDTH
}

impl Holdings {
    /// `id, t, grp, amount` of the items that match, by id.
    pub fn rows(&self, matches: impl Fn(u64, &Item) -> bool) -> Numbers {
        self.items
            .iter()
            .filter(|(id, item)| matches(**id, item))
            .map(|(id, item)| vec![*id, item.time, item.group, item.amount])
            .collect()
    }

    /// `grp, count(*), sum(amount)`, by group.
    pub fn totals(&self) -> Numbers {
        let of_group = |group| {
            let amounts = Vec::from_iter(
                self.items.values().filter(|item| item.group == group).map(|item| item.amount),
            );
            (!amounts.is_empty()).then(|| vec![group, amounts.len() as u64, amounts.iter().sum()])
        };
        (0..GROUP_COUNT).filter_map(of_group).collect()
    }

    /// Returns the sum of their amounts.
    pub fn remove(&mut self, matches: impl Fn(u64, &Item) -> bool) -> u64 {
        let mut amount = 0;
        for (id, item) in self.items.extract_if(.., |id, item| matches(*id, item)) {
            self.removed.insert(id);
            amount += item.amount;
        }
        amount
    }
}

/// Errors: XX000, which fails the seed.
pub(super) fn require_equal(what: &str, found: &Numbers, expected: &Numbers) -> Result<()> {
    if found == expected {
        return Ok(());
    }
    let only_in = |rows: &Numbers, others: &Numbers| {
        Vec::from_iter(rows.iter().filter(|row| !others.contains(row)).take(5).cloned())
    };
    Err(Error::internal(format!(
        "{what} gives {} rows for {}: it has {:?} and lacks {:?}",
        found.len(),
        expected.len(),
        only_in(found, expected),
        only_in(expected, found)
    )))
}
