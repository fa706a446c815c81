//! The row locks that a statement has taken ahead of their turn.
//!
//! Such a lock is *unclaimed* until the statement asks for it in its own order, and only then belongs to the transaction. Unclaimed
//! locks are given back before any wait and at the end of the statement. So a transaction never waits while it has a lock that it would
//! not have had without the batch, and statements that lock in one order do not deadlock.

use super::buffer::KeyLock;
use crate::key::{Grant, Key, MarkedGrant};
use orrery_base::kv::RowLock;
use std::collections::BTreeMap;

/// A long statement keeps the locks of so many of its latest requests.
const KEPT_COUNT: u64 = 16 << 10;

#[derive(Default)]
pub(super) struct Unclaimed {
    grants: BTreeMap<Key, Vec<MarkedGrant>>,
    /// No lock has a later mark. This spares a search at each rollback of one row.
    last_mark: u32,
}

impl Unclaimed {
    pub fn is_empty(&self) -> bool {
        self.grants.is_empty()
    }

    pub fn strongest_lock(&self, key: &Key) -> Option<RowLock> {
        self.grants.get(key)?.iter().map(|marked| marked.grant.mode).max()
    }

    pub fn add(&mut self, KeyLock { key, grant }: KeyLock, mark: u32) {
        self.last_mark = self.last_mark.max(mark);
        self.grants.entry(key).or_default().push(MarkedGrant { mark, grant });
    }

    /// Takes out the weakest lock that has at least this mode, with all weaker ones. Without such a lock it takes none.
    pub fn claim(&mut self, key: &Key, mode: RowLock) -> Vec<Grant> {
        let Some(grants) = self.grants.get_mut(key) else { return Vec::new() };
        let enough = grants.iter().map(|marked| marked.grant.mode).filter(|held| *held >= mode).min();
        let claimed = grants.extract_if(.., |marked| Some(marked.grant.mode) <= enough);
        let claimed = Vec::from_iter(claimed.map(|marked| marked.grant));
        if grants.is_empty() {
            self.grants.remove(key);
        }
        claimed
    }

    pub fn take_from(&mut self, mark: u32) -> Vec<KeyLock> {
        if self.last_mark < mark {
            return Vec::new();
        }
        self.last_mark = mark.saturating_sub(1);
        self.take(|marked| marked.mark >= mark)
    }

    /// Takes out the oldest locks if there are many. The statement has passed their rows by.
    pub fn take_stale(&mut self, request_count: u64) -> Vec<KeyLock> {
        match self.grants.len() as u64 > 2 * KEPT_COUNT {
            true => self.take(|marked| marked.grant.request + KEPT_COUNT <= request_count),
            false => Vec::new(),
        }
    }

    fn take(&mut self, is_taken: impl Fn(&MarkedGrant) -> bool) -> Vec<KeyLock> {
        let mut taken = Vec::new();
        self.grants.retain(|key, grants| {
            let of_key = grants.extract_if(.., |marked| is_taken(marked));
            taken.extend(of_key.map(|marked| KeyLock { key: key.clone(), grant: marked.grant }));
            !grants.is_empty()
        });
        taken
    }
}
