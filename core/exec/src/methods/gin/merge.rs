//! Moves pending entries into blocks, a few in each transaction. It waits for no lock, and skips the rows that are being written (GIN2).

use super::block::{self, BlockWriter};
use super::{BLOCK, PENDING, PRESENT, key_of, split_key};
use crate::methods::{IndexAccess, RowKey};
use orrery_base::Result;
use orrery_base::kv::Wait;
use orrery_base::kv::{self, KeyRange, ReadMode, RowLock};
use std::ops::Bound;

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

/// Does one step, after the key that the last one returned. Returns `None` at the end, or if another transaction is merging.
///
/// The caller holds a ROW SHARE lock on the table.
pub async fn merge_pending(at: IndexAccess<'_>, after: Option<Vec<u8>>) -> Result<Option<Vec<u8>>> {
    if !at.txn.lock(at.cx, at.tree(), &[], RowLock::Update, Wait::Skip).await? {
        return Ok(None);
    }
    let range = KeyRange { start: Bound::Excluded(after.unwrap_or(vec![PENDING])), end: Bound::Unbounded };
    let (mut pending, mut keys) = (at.read(range, ReadMode::Current)?, Vec::new());
    while keys.len() < STEP_ENTRY_COUNT
        && let Some((key, _)) = pending.next().await?
    {
        keys.push(key);
    }
    let (mut changes, mut last) = (Vec::new(), keys.get(STEP_ENTRY_COUNT - 1));
    for key in &keys {
        let (term, row) = split_key(key)?;
        at.cx.charge(128).await?;
        // It may have changed before it was locked.
        if at.txn.lock(at.cx, at.tree(), row, RowLock::Update, Wait::Skip).await?
            && let Some(value) = kv::value_of(at.cx, at.txn, at.tree(), key, ReadMode::Current).await?
        {
            changes.push(Change { key, term, row: RowKey::new(row), is_present: value == PRESENT });
        }
        if at.txn.has_many_locks() {
            last = Some(key);
            break;
        }
    }
    let mut rest = &changes[..];
    while !rest.is_empty() {
        rest = &rest[..rewrite_block(at, rest).await?];
        at.spill().await?;
    }
    for change in &changes {
        at.txn.delete(at.tree(), change.key)?;
        at.spill().await?;
    }
    Ok(last.cloned())
}

struct Change<'a> {
    key: &'a [u8],
    term: &'a [u8],
    row: RowKey,
    is_present: bool,
}

/// Applies the last changes, which belong in one block, and returns how many are left.
async fn rewrite_block(at: IndexAccess<'_>, changes: &[Change<'_>]) -> Result<usize> {
    let Some(Change { term, row, .. }) = changes.last() else { return Ok(0) };
    let range = KeyRange {
        start: Bound::Included([&[BLOCK], *term].concat()),
        end: Bound::Included(key_of(BLOCK, term, row)),
    };
    let mut rows = Vec::new();
    if let Some((key, value)) = at.first(range, true).await? {
        rows = block::rows(split_key(&key)?.1, &value)?;
        at.txn.delete(at.tree(), &key)?;
    }
    let left = changes.partition_point(|it| it.term != *term || Some(&it.row) < rows.first());
    rows.retain(|row| changes[left..].binary_search_by(|it| it.row.cmp(row)).is_err());
    rows.extend(changes[left..].iter().filter(|it| it.is_present).map(|it| it.row.clone()));
    rows.sort();
    let mut writer = BlockWriter::default();
    rows.iter().try_for_each(|row| writer.push(at, term, row))?;
    writer.flush(at, term).map(|()| left)
}
