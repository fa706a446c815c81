//! Moves pending entries into blocks, a few in each transaction. It waits for no lock, and skips the rows that are being written (GIN2).

use super::block::{self, BlockWriter};
use super::{BLOCK, PRESENT, key_of, split_key};
use crate::methods::{IndexAccess, RowKey, pending};
use orrery_base::Result;
use orrery_base::kv::KeyRange;
use std::ops::Bound;

/// Does one step, after the key that the last one returned. Returns `None` at the end, or if another transaction is merging.
///
/// The caller holds a ROW SHARE lock on the table.
pub async fn merge_pending(at: IndexAccess<'_>, after: Option<Vec<u8>>) -> Result<Option<Vec<u8>>> {
    if !pending::lock_for_merge(at).await? {
        return Ok(None);
    }
    let step = pending::take_step(at, after, |key| split_key(key).map(|(_, row)| row)).await?;
    let mut changes = Vec::with_capacity(step.entries.len());
    for (key, value) in &step.entries {
        let (term, row) = split_key(key)?;
        changes.push(Change { term, row: RowKey::new(row), is_present: value.as_slice() == PRESENT });
    }
    let mut rest = &changes[..];
    while !rest.is_empty() {
        rest = &rest[..rewrite_block(at, rest).await?];
        at.spill().await?;
    }
    step.finish(at).await
}

struct Change<'a> {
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
