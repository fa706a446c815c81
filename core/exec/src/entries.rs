//! Writes and reads B-tree entries of any length. An empty key stands for the entry that a row does not have in a sparse index.
//!
//! A key above the store's limit is stored as its first [`PREFIX_BYTES`] and its SHA-256, with the rest in the value (docs/internals/format.md). Stored
//! order is therefore key order, except within a group of entries that share such a prefix. [`EntryScan`] sorts each group.

use orrery_base::kv::{Flow, KeyRange, ReadMode, RowRef, RowSink, Scan, Transaction, prefix_end};
use orrery_base::limits::KEY_BYTES_MAX;
use orrery_base::{BoxFuture, Cx, Error, Result, TreeId};
use orrery_types::catalog::{Index, Table};
use orrery_types::codec::PhysicalType;
use orrery_types::encode::physical_type;
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

pub(crate) const PREFIX_BYTES: usize = KEY_BYTES_MAX - 32;
/// The first byte of a long entry's value. No row key begins with it.
const LONG: u8 = 0;
/// A larger group is sorted in several passes.
const SORT_BYTES_MAX: usize = 8 << 20;

fn stored_key(key: &[u8]) -> Cow<'_, [u8]> {
    if key.len() <= KEY_BYTES_MAX {
        return key.into();
    }
    [&key[..PREFIX_BYTES], &Sha256::digest(key)[..]].concat().into()
}

/// The key and the value of an entry in the store.
pub(crate) fn stored_entry<'a>(key: &'a [u8], row_key: &'a [u8]) -> (Cow<'a, [u8]>, Cow<'a, [u8]>) {
    if key.len() <= KEY_BYTES_MAX {
        return (key.into(), row_key.into());
    }
    let length = (row_key.len() as u16).to_le_bytes();
    (stored_key(key), [&[LONG][..], &length, row_key, &key[PREFIX_BYTES..]].concat().into())
}

/// The row's key in the value of an entry. Errors: XX001.
pub(crate) fn row_key_of(value: &[u8]) -> Result<&[u8]> {
    match value {
        [LONG, low, high, rest @ ..] => {
            rest.get(..u16::from_le_bytes([*low, *high]).into()).ok_or_else(damaged)
        }
        row_key => Ok(row_key),
    }
}

pub(crate) fn put_entry(txn: &dyn Transaction, tree: TreeId, key: &[u8], row_key: &[u8]) -> Result<()> {
    let (key, value) = stored_entry(key, row_key);
    if key.is_empty() { Ok(()) } else { txn.put(tree, &key, &value) }
}

pub(crate) fn delete_entry(txn: &dyn Transaction, tree: TreeId, key: &[u8]) -> Result<()> {
    if key.is_empty() { Ok(()) } else { txn.delete(tree, &stored_key(key)) }
}

/// Whether this tree of a table must be read through an [`EntryScan`].
pub(crate) fn may_have_long_keys(table: &Table, tree: TreeId) -> bool {
    let is_variable = |ordinal: usize| physical_type(table.columns[ordinal].ty) == PhysicalType::Bytes;
    let may_be_long = |index: &Index| {
        let count = index.columns.len() + table.primary_key.len();
        let mut ordinals = index.columns.iter().map(|it| it.ordinal).chain(table.primary_key.iter().copied());
        count > PREFIX_BYTES / 32 || ordinals.any(is_variable)
    };
    table.indexes.iter().any(|it| it.tree == tree && !it.unique && may_be_long(it))
}

/// The prefix of the group in which a bound lies.
fn group_of(bound: &Bound<Vec<u8>>) -> Option<&[u8]> {
    match bound {
        Bound::Included(key) | Bound::Excluded(key) if key.len() > PREFIX_BYTES => Some(&key[..PREFIX_BYTES]),
        _ => None,
    }
}

/// Whether the stored keys in a range may differ from the whole keys in it.
pub(crate) fn splits_a_group(range: &KeyRange) -> bool {
    group_of(&range.start).or(group_of(&range.end)).is_some()
}

/// Scans an index as if the store had no limit on keys.
pub(crate) struct EntryScan {
    txn: Arc<dyn Transaction>,
    tree: TreeId,
    mode: ReadMode,
    stored: Option<Box<dyn Scan>>,
    /// The prefix of the group that is being read.
    group: Option<Vec<u8>>,
    sorter: Sorter,
}

impl EntryScan {
    pub(crate) fn open(
        txn: &Arc<dyn Transaction>,
        tree: TreeId,
        range: KeyRange,
        mode: ReadMode,
        reverse: bool,
    ) -> Box<dyn Scan> {
        let sorter = Sorter { range, reverse, entries: BTreeMap::new(), byte_count: 0, cutoff: None };
        Box::new(EntryScan { txn: txn.clone(), tree, mode, stored: None, group: None, sorter })
    }

    /// Takes the scan of the stored entries, or opens it.
    fn take_stored(&mut self) -> Result<Box<dyn Scan>> {
        if let Some(stored) = self.stored.take() {
            return Ok(stored);
        }
        let KeyRange { start, end } = &self.sorter.range;
        let start = group_of(start).map_or_else(|| start.clone(), |prefix| Bound::Included(prefix.to_vec()));
        let end = group_of(end).map_or_else(|| end.clone(), prefix_end);
        self.txn.scan(self.tree, KeyRange { start, end }, self.mode, self.sorter.reverse)
    }

    /// Passes entries on up to the next group.
    async fn pass_short(&mut self, cx: &Cx, sink: &mut dyn RowSink) -> Result<bool> {
        let mut stored = self.take_stored()?;
        let has_more = stored.next_batch(cx, &mut UntilGroup { sink, group: &mut self.group }).await?;
        self.stored = self.group.is_none().then_some(stored);
        Ok(has_more || self.group.is_some())
    }

    /// Sorts the next part of a group, and takes that part out of the range.
    async fn sort(&mut self, cx: &Cx, prefix: Vec<u8>) -> Result<()> {
        let mut scan = self.txn.scan(self.tree, KeyRange::prefix(&prefix), self.mode, false)?;
        self.sorter.byte_count = 0;
        while scan.next_batch(cx, &mut self.sorter).await? {}
        let Sorter { range, reverse, cutoff, .. } = &mut self.sorter;
        *(if *reverse { &mut range.end } else { &mut range.start }) = match cutoff.take() {
            Some(cutoff) => {
                self.group = Some(prefix);
                Bound::Included(cutoff)
            }
            None if *reverse => Bound::Excluded(prefix),
            None if let Bound::Excluded(after) = prefix_end(&prefix) => Bound::Included(after),
            None => return Err(damaged()),
        };
        Ok(())
    }
}

impl Scan for EntryScan {
    fn read_ahead<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let stored = self.take_stored()?;
            self.stored.insert(stored).read_ahead(cx).await
        })
    }

    fn next_batch<'a>(&'a mut self, cx: &'a Cx, sink: &'a mut dyn RowSink) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if self.sorter.entries.is_empty() {
                match self.group.take() {
                    Some(prefix) => self.sort(cx, prefix).await?,
                    None => return self.pass_short(cx, sink).await,
                }
            }
            while let Some((key, value)) = self.sorter.pop(self.sorter.reverse) {
                if sink.rows(&[RowRef { key_prefix: &[], key_suffix: &key, value: &value }])? == Flow::Full {
                    break;
                }
            }
            Ok(true)
        })
    }

    fn restart(&mut self, prefix: &[u8]) -> bool {
        let stored_prefix = &prefix[..prefix.len().min(PREFIX_BYTES)];
        self.stored = self.txn.scan_prefix(self.tree, stored_prefix, self.stored.take()).ok();
        self.sorter.range.set_prefix(prefix);
        self.sorter.entries.clear();
        self.group = None;
        true
    }
}

struct UntilGroup<'a> {
    sink: &'a mut dyn RowSink,
    group: &'a mut Option<Vec<u8>>,
}

impl RowSink for UntilGroup<'_> {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        if self.group.is_none() {
            let Some(at) = rows.iter().position(is_in_group) else { return self.sink.rows(rows) };
            *self.group = Some(
                rows[at].key_prefix.iter().chain(rows[at].key_suffix).take(PREFIX_BYTES).copied().collect(),
            );
            self.sink.rows(&rows[..at])?;
        }
        Ok(Flow::Full)
    }

    fn wanted_rows(&self) -> usize {
        self.sink.wanted_rows()
    }
}

#[inline]
pub(crate) fn is_in_group(entry: &RowRef<'_>) -> bool {
    entry.key_prefix.len() + entry.key_suffix.len() >= PREFIX_BYTES
}

/// Keeps the first entries of a range, by their whole keys.
struct Sorter {
    range: KeyRange,
    reverse: bool,
    entries: BTreeMap<Vec<u8>, Vec<u8>>,
    byte_count: usize,
    /// The first key that did not fit.
    cutoff: Option<Vec<u8>>,
}

impl Sorter {
    fn pop(&mut self, greatest: bool) -> Option<(Vec<u8>, Vec<u8>)> {
        if greatest { self.entries.pop_last() } else { self.entries.pop_first() }
    }
}

impl RowSink for Sorter {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            let (mut key, mut row_key) = ([row.key_prefix, row.key_suffix].concat(), row.value);
            if let [LONG, low, high, rest @ ..] = row.value {
                let tail;
                (row_key, tail) =
                    rest.split_at_checked(u16::from_le_bytes([*low, *high]).into()).ok_or_else(damaged)?;
                key.truncate(PREFIX_BYTES);
                key.extend_from_slice(tail);
            }
            if self.range.contains(&key) && self.cutoff.as_ref().is_none_or(|it| (key < *it) != self.reverse)
            {
                self.byte_count += key.len();
                self.entries.insert(key, row_key.to_vec());
            }
            while self.byte_count > SORT_BYTES_MAX && self.entries.len() > 1 {
                self.cutoff = self.pop(!self.reverse).map(|it| it.0);
                self.byte_count -= self.cutoff.as_ref().map_or(0, Vec::len);
            }
        }
        Ok(Flow::More)
    }
}

fn damaged() -> Error {
    Error::corrupt("a long index entry cannot be read")
}
