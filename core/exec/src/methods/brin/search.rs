//! Finds the parts of a table in which rows may match: the zones whose summaries allow it, and in each other zone the stretch from the
//! first to the last pending row that does.

use super::summary::KeySummary;
use super::zone::{ZONE, row_range, split_value};
use crate::methods::pending::PENDING;
use crate::methods::skip_scan::Next;
use crate::methods::{Found, IndexAccess, RowKey, Search, Wanted};
use orrery_base::Result;
use orrery_base::kv::KeyRange;
use orrery_expr::gin::TermRanges;
use orrery_types::key::KeyWriter;
use std::ops::Bound;

pub(super) async fn run(at: IndexAccess<'_>, searches: &[Search], byte_count_max: usize) -> Result<Found> {
    let conditions = Vec::from_iter(searches.iter().filter_map(Condition::of));
    let mut pending = Vec::new();
    let mut byte_count = 0;
    at.skip_scan(KeyRange::prefix(&[PENDING]), &mut |key, summary| {
        if may_match(&conditions, summary)? {
            let row = RowKey::new(&key[1..]);
            byte_count += row.memory_bytes();
            pending.push(row);
        }
        Ok(if byte_count > byte_count_max { Next::Stop } else { Next::Entry })
    })
    .await?;
    if byte_count > byte_count_max {
        return Ok(Found::Unknown);
    }
    let mut found = RangeBuilder { pending: &pending, run_start: None, ranges: Vec::new() };
    at.skip_scan(KeyRange::prefix(&[ZONE]), &mut |key, value| {
        let (_, summary) = split_value(value)?;
        found.advance(Some(&key[1..]), may_match(&conditions, summary)?);
        Ok(Next::Entry)
    })
    .await?;
    found.advance(None, false);
    Ok(Found::Ranges(found.ranges))
}

/// The values that the key in this place may have.
struct Condition {
    place: usize,
    terms: TermRanges,
    takes_null: bool,
}

impl Condition {
    fn of(search: &Search) -> Option<Condition> {
        let Wanted::Ranges(ranges) = &search.wanted else { return None };
        let mut null = Vec::new();
        KeyWriter::new(&mut null).null(false);
        let takes_null = ranges.iter().any(|range| range.contains(&null));
        Some(Condition { place: search.place, terms: TermRanges::new(ranges.clone()), takes_null })
    }

    fn allows(&self, key: &KeySummary<'_>) -> bool {
        self.takes_null && key.has_null
            || key.ends.is_some_and(|(least, greatest)| self.terms.overlaps(least, greatest))
    }
}

fn may_match(conditions: &[Condition], summary: &[u8]) -> Result<bool> {
    let mut rest = summary;
    let mut place = 0;
    while !rest.is_empty() {
        let key = KeySummary::read(&mut rest)?;
        if conditions.iter().any(|condition| condition.place == place && !condition.allows(&key)) {
            return Ok(false);
        }
        place += 1;
    }
    Ok(!summary.is_empty())
}

struct RangeBuilder<'a> {
    /// The matching pending rows from the current zone on.
    pending: &'a [RowKey],
    /// Where the run of matching zones starts that the current one belongs to.
    run_start: Option<Vec<u8>>,
    ranges: Vec<KeyRange>,
}

impl RangeBuilder<'_> {
    /// Moves on to the zone with this start, or with `None` past the last one.
    fn advance(&mut self, start: Option<&[u8]>, is_match: bool) {
        let passed_count =
            self.pending.partition_point(|row| start.is_none_or(|start| *row < RowKey::new(start)));
        let (passed, later) = self.pending.split_at(passed_count);
        self.pending = later;
        if self.run_start.is_none() {
            self.ranges.extend(passed.first().zip(passed.last()).map(|(first, last)| KeyRange {
                start: Bound::Included(first.to_vec()),
                end: Bound::Included(last.to_vec()),
            }));
            self.run_start = start.filter(|_| is_match).map(<[u8]>::to_vec);
        } else if !is_match {
            self.ranges.extend(self.run_start.take().map(|run_start| row_range(&run_start, start)));
        }
    }
}
