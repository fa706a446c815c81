//! The on-disk sources of a time-travel scan: a tree as of the last checkpoint, and the history runs with the
//! versions that checkpoints replaced (HIST1). The scan merges them row by row.

use crate::mem::view::View;
use crate::pages::{
    CursorStep, HISTORY_KEY_PREFIX_BYTES, LeafValue, LongValue, PageStore, Pin, TreeCursor, version_at,
    versions,
};
use crate::store::Store;
use orrery_base::kv::{KeyRange, prefix_end};
use orrery_base::{Cx, PagePtr, Result, Timestamp, TreeId};
use std::collections::VecDeque;
use std::ops::Bound;

/// A version of a row.
pub(super) struct HistoryRow {
    pub key: Vec<u8>,
    pub timestamp: Timestamp,
    /// `None`: deleted.
    pub value: Option<Vec<u8>>,
}

/// Which versions are wanted.
#[derive(Clone, Copy)]
pub(super) struct Wanted {
    /// Up to this,
    pub at: Timestamp,
    /// after the tree's last drop,
    pub after: Timestamp,
    /// all of them, not only the newest of each source.
    pub all: bool,
}

struct Source {
    cursor: TreeCursor,
    is_run: bool,
    rows: VecDeque<HistoryRow>,
    is_done: bool,
}

/// The key of a tree's row in a run.
pub(super) fn history_key(tree: TreeId, key: &[u8]) -> Vec<u8> {
    [&tree.0.to_be_bytes()[..], key].concat()
}

/// The rows of a run for a range of a tree.
fn run_range(tree: TreeId, range: &KeyRange) -> KeyRange {
    let prefix = tree.0.to_be_bytes();
    let bound = |bound: &Bound<Vec<u8>>| bound.as_ref().map(|key| history_key(tree, key));
    let start = match &range.start {
        Bound::Unbounded => Bound::Included(prefix.to_vec()),
        start => bound(start),
    };
    let end = match &range.end {
        Bound::Unbounded => prefix_end(&prefix),
        end => bound(end),
    };
    KeyRange { start, end }
}

/// See the file's head.
pub(super) struct PageSources {
    sources: Vec<Source>,
    wanted: Wanted,
    /// The long value read last.
    long: Option<LongValue>,
}

impl PageSources {
    /// None.
    pub fn none(wanted: Wanted) -> Self {
        PageSources { sources: Vec::new(), wanted, long: None }
    }

    /// A range of a tree, and what runs have for it that replaced something later than `since`.
    pub fn new(
        pages: &PageStore,
        view: &View,
        (tree, range, reverse): (TreeId, &KeyRange, bool),
        since: Timestamp,
        wanted: Wanted,
    ) -> Self {
        let source = |from: TreeId, range: KeyRange, is_run: bool| {
            let cursor = pages.cursor(view.tree.clone(), from, range, reverse);
            Source { cursor, is_run, rows: VecDeque::new(), is_done: false }
        };
        let runs = view.tree.history().runs.iter().filter(|run| run.to > since);
        let runs = runs.map(|run| source(run.tree, run_range(tree, range), true));
        let sources = std::iter::once(source(tree, range.clone(), false)).chain(runs).collect();
        PageSources { sources, wanted, long: None }
    }

    /// Whether a source must be read on before any row can be taken.
    pub fn needs_io(&self) -> bool {
        self.sources.iter().any(|it| it.rows.is_empty() && !it.is_done)
    }

    /// Reads on until each source has a row or is done. Errors: XX001, disk errors, 57014.
    pub async fn load(&mut self, store: &Store, cx: &Cx) -> Result<()> {
        let reader = store.take_reader();
        let mut byte_count = 0;
        while self.needs_io() {
            let missing = self.fill(&store.pages, &reader.pin(), &mut byte_count)?;
            if let Some(page) = missing {
                self.long = store.pages.load_unless_long(cx, page).await?.or(self.long.take());
            }
            cx.charge(std::mem::take(&mut byte_count)).await?;
        }
        store.give_reader(reader);
        Ok(())
    }

    /// Reads the next leaf of a source that has no row left. Answers a page that is missing.
    fn fill(&mut self, pages: &PageStore, pin: &Pin<'_>, byte_count: &mut usize) -> Result<Option<PagePtr>> {
        let starved = self.sources.iter_mut().find(|it| it.rows.is_empty() && !it.is_done);
        let Some(Source { cursor, is_run, rows, is_done }) = starved else { return Ok(None) };
        let leaf = match cursor.next(pages, pin)? {
            CursorStep::Missing(page) => return Ok(Some(page)),
            CursorStep::End => {
                *is_done = true;
                return Ok(None);
            }
            CursorStep::Leaf(leaf) => leaf,
        };
        for row in 0..leaf.len() {
            let key = [leaf.prefix(), leaf.suffix(row)].concat();
            if !*is_run && leaf.timestamp(row) > self.wanted.at {
                continue;
            }
            let value = match leaf.value(row) {
                LeafValue::Inline(value) => value,
                LeafValue::Overflow(page, len) => {
                    let kept = self.long.as_ref().and_then(|long| long.of(&page));
                    let value = match kept {
                        Some(value) => Some(value),
                        None => pages.overflow(pin, page, len)?,
                    };
                    match value {
                        Some(value) => value,
                        None => {
                            // The rows before it are taken; the scan comes back for this one.
                            cursor.seek_from(&key);
                            return Ok(Some(page));
                        }
                    }
                }
            };
            *byte_count += key.len() + value.len();
            match *is_run {
                false => rows.push_back(HistoryRow {
                    key,
                    timestamp: leaf.timestamp(row),
                    value: Some(value.to_vec()),
                }),
                true => take_versions(self.wanted, &key[HISTORY_KEY_PREFIX_BYTES..], value, rows)?,
            }
        }
        Ok(None)
    }

    /// The keys that come next in each source.
    pub fn heads(&self) -> impl Iterator<Item = &[u8]> {
        self.sources.iter().filter_map(|it| it.rows.front()).map(|row| &row.key[..])
    }

    /// Takes what the sources have of a key, the newest of each first.
    pub fn take(&mut self, key: &[u8], each: &mut dyn FnMut(HistoryRow)) {
        debug_assert!(!self.needs_io(), "every source has shown its next key");
        for source in &mut self.sources {
            while source.rows.front().is_some_and(|row| row.key == key) {
                source.rows.pop_front().into_iter().for_each(&mut *each);
            }
        }
    }
}

/// Takes what is wanted of a run's row.
fn take_versions(wanted: Wanted, key: &[u8], row: &[u8], rows: &mut VecDeque<HistoryRow>) -> Result<()> {
    let mut take = |(timestamp, value): (Timestamp, Option<&[u8]>)| {
        if timestamp > wanted.after && timestamp <= wanted.at {
            rows.push_back(HistoryRow { key: key.to_vec(), timestamp, value: value.map(<[u8]>::to_vec) });
        }
    };
    match wanted.all {
        true => versions(row).try_for_each(|version| version.map(&mut take)),
        false => version_at(row, wanted.at).map(|found| found.into_iter().for_each(take)),
    }
}
