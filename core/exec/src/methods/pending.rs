//! The pending list of GIN, GiST and BRIN. A writer adds entries for its own rows, under the lock on the row's key in the index's tree.
//! A merge takes a few in each transaction. It waits for no lock, and skips the rows that are being written.

use super::IndexAccess;
use orrery_base::Result;
use orrery_base::kv::{self, KeyRange, ReadMode, RowLock, Wait, prefix_end};
use std::ops::Bound;

/// The first byte of a pending entry's key.
pub(super) const PENDING: u8 = 2;
/// Writers of these entries' rows wait until the step commits.
const STEP_ENTRY_COUNT: usize = 4096;

/// Whether at least so many entries are pending.
pub async fn has_pending(at: IndexAccess<'_>, count: usize) -> Result<bool> {
    let mut pending = at.read(KeyRange::prefix(&[PENDING]), ReadMode::Snapshot)?;
    for _ in 0..count {
        if pending.next().await?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}

pub async fn pending_bytes(at: IndexAccess<'_>) -> Result<usize> {
    let (mut pending, mut bytes) = (at.read(KeyRange::prefix(&[PENDING]), ReadMode::Snapshot)?, 0);
    while let Some((key, value)) = pending.next().await? {
        bytes += key.len() + value.len();
    }
    Ok(bytes)
}

/// Returns `false` if another transaction is merging.
pub(super) async fn lock_for_merge(at: IndexAccess<'_>) -> Result<bool> {
    at.txn.lock(at.cx, at.tree(), &[], RowLock::Update, Wait::Skip).await
}

/// The entries that one transaction merges.
pub(super) struct Step {
    /// Keys and values, in order. Their rows are locked.
    pub(super) entries: Vec<(Vec<u8>, Vec<u8>)>,
    last_key: Option<Vec<u8>>,
}

/// Locks the next entries after a key. `row_of` finds the row key in an entry's key.
pub(super) async fn take_step(
    at: IndexAccess<'_>,
    after: Option<Vec<u8>>,
    row_of: fn(&[u8]) -> Result<&[u8]>,
) -> Result<Step> {
    let range =
        KeyRange { start: Bound::Excluded(after.unwrap_or(vec![PENDING])), end: prefix_end(&[PENDING]) };
    let mut pending = at.read(range, ReadMode::Current)?;
    let mut keys = Vec::new();
    while keys.len() < STEP_ENTRY_COUNT
        && let Some((key, _)) = pending.next().await?
    {
        keys.push(key);
    }
    let mut step = Step { entries: Vec::new(), last_key: keys.get(STEP_ENTRY_COUNT - 1).cloned() };
    for key in keys {
        at.cx.charge(128).await?;
        // It may have changed before it was locked.
        if at.txn.lock(at.cx, at.tree(), row_of(&key)?, RowLock::Update, Wait::Skip).await?
            && let Some(value) = kv::value_of(at.cx, at.txn, at.tree(), &key, ReadMode::Current).await?
        {
            step.entries.push((key.clone(), value));
        }
        if at.txn.has_many_locks() {
            step.last_key = Some(key);
            break;
        }
    }
    Ok(step)
}

impl Step {
    /// Deletes the entries. Returns the key after which the next step begins, or `None` at the end of the list.
    pub(super) async fn finish(&self, at: IndexAccess<'_>) -> Result<Option<Vec<u8>>> {
        for (key, _) in &self.entries {
            at.txn.delete(at.tree(), key)?;
            at.spill().await?;
        }
        Ok(self.last_key.clone())
    }
}
