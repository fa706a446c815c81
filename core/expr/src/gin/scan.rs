//! Sets of terms that a skip scan finds: it reads terms in order, and learns from each where the next one of the set can be.

use super::TERM_BYTES_MAX;
use super::extent::Window;
use orrery_base::kv::KeyRange;
use std::ops::Bound;

#[derive(Clone, Debug, PartialEq)]
pub enum TermScan {
    Ranges(TermRanges),
    Window(Window),
}

/// What a scan does at a term.
#[derive(Debug, PartialEq)]
pub enum Verdict {
    Match,
    Miss,
    /// No term matches from here to just before this greater one.
    SkipTo(Vec<u8>),
    /// Neither this term matches nor a greater one.
    End,
}

impl TermScan {
    pub fn judge(&self, term: &[u8]) -> Verdict {
        match self {
            TermScan::Window(window) => window.judge(term),
            TermScan::Ranges(ranges) => match ranges.next_start(term) {
                Some(start) if start <= term => Verdict::Match,
                Some(start) => Verdict::SkipTo(start.to_vec()),
                None => Verdict::End,
            },
        }
    }

    /// A term above which none matches.
    pub fn limit(&self) -> Option<&[u8]> {
        match self {
            TermScan::Ranges(TermRanges { ranges }) => bytes_of(&ranges.last()?.end),
            TermScan::Window(_) => None,
        }
    }
}

/// Ranges of terms, which also hold the terms that were cut to [`TERM_BYTES_MAX`].
#[derive(Clone, Debug, PartialEq)]
pub struct TermRanges {
    ranges: Vec<KeyRange>,
}

impl TermRanges {
    /// The ranges are in order and apart from each other.
    pub fn new(ranges: Vec<KeyRange>) -> Self {
        TermRanges { ranges }
    }

    /// Whether it may have a term from `first` to `last`.
    pub fn overlaps(&self, first: &[u8], last: &[u8]) -> bool {
        self.next_start(first).is_some_and(|start| start <= last)
    }

    /// The start of the first range that does not end before the term.
    fn next_start(&self, term: &[u8]) -> Option<&[u8]> {
        let passed_count = self.ranges.partition_point(|range| match &range.end {
            Bound::Included(end) => end.as_slice() < term,
            Bound::Excluded(end) => end.as_slice() <= term,
            Bound::Unbounded => false,
        });
        let start = bytes_of(&self.ranges.get(passed_count)?.start).unwrap_or_default();
        // Cutting a term only makes it smaller, so the ends need no cut.
        Some(&start[..start.len().min(TERM_BYTES_MAX)])
    }
}

/// The terms from `first` to `last`.
pub(super) fn closed_range(first: Vec<u8>, last: Vec<u8>) -> KeyRange {
    KeyRange { start: Bound::Included(first), end: Bound::Included(last) }
}

fn bytes_of(bound: &Bound<Vec<u8>>) -> Option<&[u8]> {
    match bound {
        Bound::Included(bytes) | Bound::Excluded(bytes) => Some(bytes),
        Bound::Unbounded => None,
    }
}
