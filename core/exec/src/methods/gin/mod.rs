//! GIN, the inverted index: for each term, the keys of the rows that have it (docs/internals/format.md). GiST and SP-GiST are the same
//! with other operator classes.
//!
//! Posting lists are packed in blocks, which writers never touch. A writer adds a pending entry for each term that its row gains or loses,
//! so writers of different rows share no key. [`merge_pending`] moves pending entries into blocks.
//!
//! - GIN1: a pending entry overrides the blocks. It is written without reading them, so it is right whatever was merged meanwhile.
//! - GIN2: a row's pending entries change only under the lock on its key in the index's tree.
//! - GIN3: a term's blocks cover ranges of rows that do not overlap.

mod block;
mod load;
mod merge;
mod scan;
mod search;

pub use merge::merge_pending;

use super::pending::PENDING;
use super::{Entry, Found, IndexAccess, IndexMethod, Loader, RowKey, Search, Tally, check_column_count};
use crate::Shared;
use orrery_base::hash::hash64;
use orrery_base::kv::{KeyRange, ReadMode};
use orrery_base::{BoxFuture, Error, Result, injected_bug};
use orrery_expr::gin::{OperatorClass, TERM_BYTES_MAX};
use orrery_types::catalog::{Index, Table};
use orrery_types::datum::Datum;
use std::ops::Bound;

/// The first byte of a block's key.
const BLOCK: u8 = 1;
/// The values of pending entries.
const PRESENT: &[u8] = &[];
const ABSENT: &[u8] = &[0];

pub(super) struct Gin;

impl IndexMethod for Gin {
    fn validate(&self, table: &Table, index: &Index) -> Result<()> {
        check_column_count(index)?;
        (0..index.key_column_count()).try_for_each(|place| OperatorClass::of(table, index, place).map(drop))
    }

    /// The row's stored terms, in order.
    fn entry(&self, table: &Table, index: &Index, row: &[Datum], _: &[u8]) -> Result<Entry> {
        let mut all = Vec::new();
        push_terms(table, index, row, &mut all)?;
        let mut terms: Vec<&[u8]> = terms_of(&all).collect();
        terms.sort_unstable();
        terms.dedup();
        Ok(Entry { bytes: terms.concat(), is_unique: false })
    }

    fn replace(&self, at: IndexAccess<'_>, old: &[u8], new: &[u8], row_key: &[u8]) -> Result<()> {
        let skips_old =
            !old.is_empty() && !new.is_empty() && injected_bug!(at.cx.hooks(), GinKeepsOldPostings);
        for (own, other, value) in
            [(old, new, ABSENT), (new, old, PRESENT)].into_iter().skip(skips_old.into())
        {
            let mut others = terms_of(other).peekable();
            for term in terms_of(own) {
                while others.next_if(|it| *it < term).is_some() {}
                if others.peek() != Some(&term) {
                    at.txn.put(at.tree(), &[&[PENDING], term, row_key].concat(), value)?;
                }
            }
        }
        Ok(())
    }

    fn loader(&self, memory_bytes: usize) -> Option<Box<dyn Loader>> {
        Some(Box::new(load::BlockLoader::new(memory_bytes)))
    }

    fn search<'a>(
        &self,
        at: IndexAccess<'a>,
        shared: &'a Shared,
        searches: &'a [Search],
    ) -> BoxFuture<'a, Result<Found>> {
        Box::pin(search::run(at, shared, searches))
    }

    fn expect(&self, entry: &[u8], row_key: &[u8], tally: &mut Tally) -> Option<(Vec<u8>, Vec<u8>)> {
        terms_of(entry).for_each(|term| count(tally, term, row_key));
        None
    }

    fn tally<'a>(&self, at: IndexAccess<'a>) -> BoxFuture<'a, Result<Tally>> {
        Box::pin(async move {
            let (mut entries, mut tally) = (at.read(KeyRange::all(), ReadMode::Snapshot)?, Tally::default());
            let mut covered = Vec::new();
            while let Some((key, value)) = entries.next().await? {
                let (term, first) = split_key(&key)?;
                if key[0] == PENDING {
                    if value == PRESENT {
                        count(&mut tally, term, first);
                    }
                    continue;
                }
                let mut rows = block::rows(first, &value)?;
                let last = rows.last().filter(|_| covered < key && rows.is_sorted()).ok_or_else(damaged)?;
                covered = key_of(BLOCK, term, last);
                let range = KeyRange {
                    start: Bound::Included(key_of(PENDING, term, &rows[0])),
                    end: Bound::Included(key_of(PENDING, term, last)),
                };
                let mut pending = at.read(range, ReadMode::Snapshot)?;
                while let Some((key, _)) = pending.next().await? {
                    if let Ok(place) = rows.binary_search(&RowKey::new(split_key(&key)?.1)) {
                        rows.remove(place);
                    }
                }
                rows.iter().for_each(|row| count(&mut tally, term, &row.to_vec()));
            }
            Ok(tally)
        })
    }
}

fn count(tally: &mut Tally, term: &[u8], row_key: &[u8]) {
    tally.count += 1;
    tally.checksum = tally.checksum.wrapping_add(hash64(hash64(0, term), row_key));
}

/// Appends a row's terms in their stored form.
fn push_terms(table: &Table, index: &Index, row: &[Datum], into: &mut Vec<u8>) -> Result<()> {
    let (keys, predicate) = index.columns.split_at(index.key_column_count());
    if predicate.iter().any(|it| row[it.ordinal].is_null()) {
        return Ok(());
    }
    keys.iter().enumerate().try_for_each(|(place, key)| {
        OperatorClass::of(table, index, place)?
            .terms(&row[key.ordinal], &mut |term| push_term(place, term, into))
    })
}

/// The stored form keeps the order of terms. Its only zero byte is its last.
fn push_term(place: usize, term: &[u8], into: &mut Vec<u8>) {
    into.push(place as u8 + 1);
    for &byte in term.iter().take(TERM_BYTES_MAX) {
        if byte < 2 { into.extend([1, byte + 1]) } else { into.push(byte) }
    }
    into.push(0);
}

/// The inverse of [`push_term`].
fn read_term(stored: &[u8], term: &mut Vec<u8>) {
    term.clear();
    let mut bytes = stored.iter().copied().skip(1);
    while let Some(byte @ 1..) = bytes.next() {
        term.push(if byte == 1 { u8::from(bytes.next() == Some(2)) } else { byte });
    }
}

fn terms_of(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split_inclusive(|it| *it == 0)
}

fn key_of(kind: u8, term: &[u8], row: &RowKey) -> Vec<u8> {
    let mut key = [&[kind], term].concat();
    row.write(&mut key);
    key
}

/// The stored term and the row key.
fn split_key(key: &[u8]) -> Result<(&[u8], &[u8])> {
    let end = key.iter().position(|it| *it == 0).ok_or_else(damaged)?;
    Ok(key[1..].split_at(end))
}

fn damaged() -> Error {
    Error::corrupt("a posting list cannot be read")
}
