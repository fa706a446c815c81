//! Finds the rows of a [`TermScan`]. Most of its terms have one row, so it unpacks their blocks while it reads them.

use super::{BLOCK, PENDING, PRESENT, block, push_term, read_term, split_key};
use crate::methods::skip_scan::Next;
use crate::methods::{IndexAccess, RowKey};
use orrery_base::kv::{KeyRange, prefix_end};
use orrery_base::{Result, injected_bug};
use orrery_expr::gin::{TermScan, Verdict};
use std::ops::Bound;

/// The rows that have such a term for the key in this place, in key order. `None` if they take more than `byte_count_max`.
pub(super) async fn rows(
    at: IndexAccess<'_>,
    place: usize,
    scan: &TermScan,
    byte_count_max: usize,
) -> Result<Option<Vec<RowKey>>> {
    let first = match scan.judge(&[]) {
        Verdict::SkipTo(term) => term,
        Verdict::Match | Verdict::Miss => Vec::new(),
        Verdict::End => return Ok(Some(Vec::new())),
    };
    let mut collector = Collector {
        place,
        scan,
        term: Vec::new(),
        overridden: Vec::new(),
        rows: Vec::new(),
        byte_count: 0,
        byte_count_max,
    };
    let skips_pending = injected_bug!(at.cx.hooks(), GistSkipsPendingEntries);
    for kind in [PENDING, BLOCK].into_iter().skip(skips_pending.into()) {
        let start = key_prefix(kind, place, &first);
        let end = match scan.limit() {
            Some(limit) => prefix_end(&key_prefix(kind, place, limit.max(first.as_slice()))),
            // The first two bytes are the kind and the place.
            None => prefix_end(&start[..2]),
        };
        let range = KeyRange { start: Bound::Included(start), end };
        at.skip_scan(range, &mut |key, value| collector.visit(key, value)).await?;
        if collector.byte_count > byte_count_max {
            return Ok(None);
        }
    }
    collector.rows.sort_unstable();
    collector.rows.dedup();
    Ok(Some(collector.rows))
}

struct Collector<'a> {
    place: usize,
    scan: &'a TermScan,
    /// That of the current entry.
    term: Vec<u8>,
    /// The stored terms and the rows that pending entries take out of the blocks (GIN1), in order.
    overridden: Vec<(Vec<u8>, RowKey)>,
    rows: Vec<RowKey>,
    byte_count: usize,
    byte_count_max: usize,
}

impl Collector<'_> {
    fn visit(&mut self, key: &[u8], value: &[u8]) -> Result<Next> {
        let (stored, first) = split_key(key)?;
        read_term(stored, &mut self.term);
        match self.scan.judge(&self.term) {
            Verdict::Match => {}
            Verdict::Miss => return Ok(Next::Entry),
            Verdict::SkipTo(term) => return Ok(Next::Seek(key_prefix(key[0], self.place, &term))),
            Verdict::End => return Ok(Next::Stop),
        }
        let first = RowKey::new(first);
        if key[0] == BLOCK {
            block::each_row(first, value, |row| {
                if self
                    .overridden
                    .binary_search_by(|(term, other)| (term.as_slice(), other).cmp(&(stored, row)))
                    .is_err()
                {
                    self.add(row.clone());
                }
            })?;
        } else if value == PRESENT {
            self.add(first);
        } else {
            self.byte_count += 2 * first.memory_bytes() + stored.len();
            self.overridden.push((stored.to_vec(), first));
        }
        Ok(if self.byte_count > self.byte_count_max { Next::Stop } else { Next::Entry })
    }

    fn add(&mut self, row: RowKey) {
        self.byte_count += row.memory_bytes();
        self.rows.push(row);
    }
}

/// What the keys of a term's blocks or pending entries begin with.
fn key_prefix(kind: u8, place: usize, term: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(2 * term.len() + 3);
    key.push(kind);
    push_term(place, term, &mut key);
    key
}
