//! Size-tiered compaction of a transaction's spilled pieces, so that a read checks only a logarithmic number
//! of them. When enough of the newest pieces are of one tier and overlap, they are merged into one piece of
//! the next tier.
//!
//! - TIER1: the merged piece has of each key what the merged ones have, newest first; of several writes of one statement the last.
//!   So whoever may see writes below a limit, or without those that were undone, sees the same.
//! - TIER2: it takes their place only if they all are there still, side by side: a rollback may have taken some away meanwhile.
//! - TIER3: pieces with disjoint key ranges, as a sorted load makes them, are not merged: their spans spare the reads already.

use super::{Filter, Footprint, MergeInput, Span, SpilledPiece};
use crate::mem::key_hash;
use crate::pages::{LongValue, PageStore, RunCursor, RunEntry, encode_version, versions};
use orrery_base::kv::KeyRange;
use orrery_base::{BoxFuture, Cx, Error, Result, Timestamp, TreeId, probe};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A key's writes in a merged piece take no more than this: keys that are written again and again stay apart.
const VALUE_BYTES_MAX: u64 = 16 << 20;

/// The newest `count` of these pieces (oldest first), if they are to become one.
pub fn to_be_merged(pieces: &[Arc<SpilledPiece>], count: usize) -> Option<Vec<Arc<SpilledPiece>>> {
    let newest = &pieces[pieces.len().checked_sub(count.max(2))?..];
    let tier = newest[0].tier;
    let value_bytes: u64 = newest.iter().map(|it| it.value_bytes_max).sum();
    let fits = newest.iter().all(|it| it.tier == tier) && value_bytes <= VALUE_BYTES_MAX;
    (fits && any_overlap(newest)).then(|| newest.to_vec())
}

/// Puts the merged piece into the place of those that it was made of (TIER2).
pub fn replace(pieces: &mut Vec<Arc<SpilledPiece>>, of: &[Arc<SpilledPiece>], merged: SpilledPiece) {
    let first = pieces.iter().position(|it| Arc::ptr_eq(it, &of[0]));
    let Some(first) = first.filter(|first| first + of.len() <= pieces.len()) else { return };
    let places = first..first + of.len();
    if pieces[places.clone()].iter().zip(of).all(|(one, other)| Arc::ptr_eq(one, other)) {
        pieces.splice(places, [Arc::new(merged)]);
    }
}

fn any_overlap(pieces: &[Arc<SpilledPiece>]) -> bool {
    let meet = |one: &SpilledPiece, other: &SpilledPiece| {
        one.spans.iter().any(|(tree, span)| other.spans.get(tree).is_some_and(|other| overlap(span, other)))
    };
    pieces.iter().enumerate().any(|(at, one)| pieces[at + 1..].iter().any(|other| meet(one, other)))
}

fn overlap(one: &Span, other: &Span) -> bool {
    one.least <= other.greatest && other.least <= one.greatest
}

impl SpilledPiece {
    /// What these pieces will take as one.
    pub fn footprint_of(pieces: &[Arc<SpilledPiece>]) -> Footprint {
        let mut footprint = Footprint::default();
        pieces.iter().for_each(|piece| footprint += piece.footprint);
        footprint
    }

    /// Makes one of pieces, oldest first; with a filter if that takes no more than `filter_bytes_max`. Errors: XX001; as
    /// [`PageStore::spill`].
    pub async fn merge(
        pages: &Arc<PageStore>,
        cx: &Cx,
        pieces: &[Arc<SpilledPiece>],
        filter_bytes_max: usize,
    ) -> Result<SpilledPiece> {
        assert!(pieces.len() >= 2, "a merge reduces the number of pieces");
        debug_assert!(pieces.iter().all(|it| it.tier == pieces[0].tier), "pieces are merged within a tier");
        let filter = Filter::with_capacity(pieces.iter().map(|piece| piece.key_count).sum());
        let filter = (filter.byte_count() <= filter_bytes_max).then_some(filter);
        let spans = spans_of(pieces);
        let mut run = TierRun {
            pieces: pieces.iter().rev().cloned().collect(),
            trees: spans.iter().map(|(tree, span)| (*tree, span.is_plain)).collect(),
            filter,
            ..TierRun::default()
        };
        run.settle();
        // A run that needs pages has no current tree yet.
        run.load(pages, cx).await?;
        let trees = pages.spill(cx, &mut run).await?;
        debug_assert!(pieces.iter().all(|it| it.key_count <= run.key_count), "a merge loses no key (TIER1)");
        probe!(cx.hooks(), "spill: pieces became one");
        Ok(SpilledPiece {
            trees,
            filter: run.filter,
            spans,
            marks: (
                pieces.iter().map(|it| it.marks.0).min().unwrap_or(0),
                pieces.iter().map(|it| it.marks.1).max().unwrap_or(0),
            ),
            footprint: SpilledPiece::footprint_of(pieces),
            tier: pieces.first().map_or(0, |it| it.tier) + 1,
            key_count: run.key_count,
            scanned_unit_count: 0.into(),
            value_bytes_max: run.value_bytes_max,
        })
    }
}

/// Where the keys of all these pieces are. Plain pieces with disjoint ranges stay plain.
fn spans_of(pieces: &[Arc<SpilledPiece>]) -> BTreeMap<TreeId, Span> {
    let mut spans: BTreeMap<TreeId, Vec<&Span>> = BTreeMap::new();
    for (tree, span) in pieces.iter().flat_map(|piece| &piece.spans) {
        spans.entry(*tree).or_default().push(span);
    }
    let united = |mut spans: Vec<&Span>| {
        spans.sort_by(|one, other| one.least.cmp(&other.least));
        let are_disjoint = spans.windows(2).all(|pair| pair[0].greatest < pair[1].least);
        Span {
            least: spans[0].least.clone(),
            greatest: spans.iter().map(|span| &span.greatest).max().cloned().unwrap_or_default(),
            is_plain: are_disjoint && spans.iter().all(|span| span.is_plain),
        }
    };
    BTreeMap::from_iter(spans.into_iter().map(|(tree, spans)| (tree, united(spans))))
}

/// The rows of pieces, merged.
#[derive(Default)]
struct TierRun {
    /// Newest first.
    pieces: Vec<Arc<SpilledPiece>>,
    /// And whether the merged one's rows are plain.
    trees: Vec<(TreeId, bool)>,
    /// Which of the trees.
    tree: usize,
    /// Of this tree, newest first; none before it is begun.
    inputs: Vec<MergeInput>,
    needs_io: bool,
    has_entry: bool,
    key: Vec<u8>,
    value: Vec<u8>,
    long: Option<LongValue>,
    /// Damage: whoever loads the run is told.
    error: Option<Error>,
    filter: Option<Filter>,
    key_count: usize,
    value_bytes_max: u64,
}

impl TierRun {
    /// Goes to the next row, or to where pages are needed.
    fn settle(&mut self) {
        (self.has_entry, self.needs_io) = (false, false);
        while let Some(&(tree, _)) = self.trees.get(self.tree) {
            if self.inputs.is_empty() {
                let with_rows = self.pieces.iter().filter(|piece| piece.spans.contains_key(&tree));
                let inputs =
                    with_rows.map(|piece| MergeInput::new(piece.clone(), tree, KeyRange::all(), false));
                self.inputs = inputs.collect();
            }
            if self.inputs.iter().any(MergeInput::needs_io) {
                self.needs_io = true;
                return;
            }
            let rows = self.inputs.iter().filter(|input| input.len() > 0).map(|input| input.row(0));
            let Some(least) = rows.map(|row| row.0).min() else {
                self.inputs.clear();
                self.tree += 1;
                continue;
            };
            self.key.clear();
            self.key.extend_from_slice(least);
            if let Err(error) = self.gather() {
                (self.error, self.needs_io) = (Some(error), true);
                return;
            }
            if let Some(filter) = &self.filter {
                filter.insert(key_hash(tree, &self.key));
            }
            self.key_count += 1;
            self.value_bytes_max = self.value_bytes_max.max(self.value.len() as u64);
            self.has_entry = true;
            return;
        }
    }

    /// The writes of the key (TIER1).
    fn gather(&mut self) -> Result<()> {
        self.value.clear();
        let mut last = u64::MAX;
        for input in self.inputs.iter().filter(|input| input.len() > 0 && input.row(0).0 == self.key) {
            for version in versions(input.row(0).1) {
                let (number, value) = version?;
                if number.0 < last {
                    last = number.0;
                    encode_version(&mut self.value, number, value);
                }
            }
        }
        Ok(())
    }

    /// Reads the pages that the inputs need.
    async fn read_pages(&mut self, store: &PageStore, cx: &Cx) -> Result<()> {
        let reader = store.reader();
        while self.needs_io {
            if let Some(error) = self.error.take() {
                return Err(error);
            }
            let missing = {
                let pin = reader.pin();
                let mut missing = None;
                for input in &mut self.inputs {
                    while input.needs_io() && missing.is_none() {
                        missing = input.fill(store, &pin, self.long.as_ref())?;
                    }
                    if missing.is_some() {
                        break;
                    }
                }
                missing.map(|page| {
                    let starved = self.inputs.iter().filter(|input| input.needs_io());
                    (page, starved.flat_map(|input| input.upcoming(store, &pin)).collect::<Vec<_>>())
                })
            };
            match missing {
                None => {
                    self.long = None;
                    self.settle();
                }
                Some((page, _)) if page.unit_count > 1 => {
                    self.long = store.load_unless_long(cx, page).await?.or(self.long.take());
                }
                Some((page, mut upcoming)) => {
                    upcoming.push(page);
                    store.load_all(cx, &upcoming).await?;
                }
            }
        }
        Ok(())
    }
}

impl RunCursor for TierRun {
    fn entry(&self) -> Option<RunEntry<'_>> {
        let (tree, is_plain) = *self.trees.get(self.tree).filter(|_| self.has_entry)?;
        let only = versions(&self.value).next().filter(|_| is_plain);
        let (timestamp, value) = match only {
            Some(Ok((number, Some(value)))) => (number, value),
            _ => (Timestamp::ZERO, self.value.as_slice()),
        };
        Some(RunEntry { tree, key: &self.key, timestamp, value: Some(value) })
    }

    fn advance(&mut self) {
        debug_assert!(self.has_entry, "a run is advanced only from an entry");
        let TierRun { inputs, key, .. } = self;
        for input in inputs.iter_mut().filter(|input| input.len() > 0) {
            if input.row(0).0 == key.as_slice() {
                input.pop();
            }
        }
        self.settle();
    }

    fn needs_io(&self) -> bool {
        self.needs_io
    }

    fn load<'a>(&'a mut self, store: &'a PageStore, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.read_pages(store, cx))
    }
}
