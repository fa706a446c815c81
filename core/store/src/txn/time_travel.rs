//! Time travel: a transaction whose snapshot is at a timestamp that the caller chose ([`Store::begin_at`]). A
//! lookup searches the layers, the tree and the history's runs, and takes the newest version at or before the
//! snapshot (HIST1).
//!
//! Scans merge all sources row by row, which is simple and not fast. Scans of current data use
//! [`super::scan`].

use super::Txn;
use super::read::KeyReader;
use super::sources::{PageSources, Wanted, history_key};
use crate::mem::merge::{Patches, Sources};
use crate::mem::view::{View, range_tombstones};
use crate::pages::{LongValue, Reader, TreeGet, version_at};
use crate::range_tombstone::deletions;
use crate::store::Store;
use orrery_base::kv::{Flow, KeyRange, Lookup, RowRef, RowSink, SINK_ROW_COUNT_MAX, Scan};
use orrery_base::prefetch::Ahead;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Error, PagePtr, Result, SqlState, Timestamp, TreeId, probe};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;

impl Store {
    /// Begins a read-only transaction that sees what was committed up to `at`. Errors: 22023 for a future
    /// timestamp, 72000 for one before [`Store::history_since`], 57P03 when the store is closed. Suspends
    /// until no commit can get a timestamp up to `at` any more (I2).
    pub fn begin_at<'a>(self: &'a Arc<Self>, cx: &'a Cx, at: Timestamp) -> BoxFuture<'a, Result<Arc<Txn>>> {
        Box::pin(async move {
            // The clock of commits may be ahead of the wall.
            if at.micros() > cx.now() && at > self.views.published() {
                return Err(Error::new(
                    SqlState::INVALID_PARAMETER_VALUE,
                    "a time of the future cannot be read",
                ));
            }
            if !self.keeps_history() {
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, "this database keeps no history"));
            }
            self.close_time(cx, at).await?;
            self.scrubber().purge_erased_history(cx).await?;
            let txn = Txn::begin_time_travel(self.clone(), at);
            let since = txn.reading().as_ref().map_or(Timestamp::ZERO, |it| self.history_since_in(&it.view));
            match at >= since {
                true => Ok(txn),
                false => Err(too_old().with_detail(format!(
                    "the history begins {} microseconds later",
                    since.micros().saturating_sub(at.micros())
                ))),
            }
        })
    }

    /// Returns the earliest timestamp that time travel can read.
    pub fn history_since(&self) -> Timestamp {
        self.history_since_in(&self.views.current().0)
    }

    pub(super) fn history_since_in(&self, view: &View) -> Timestamp {
        let kept = view.tree.history().since.unwrap_or(view.tree.state().commit_timestamp);
        kept.max(Timestamp(self.history_from.load(std::sync::atomic::Ordering::SeqCst)))
    }
}

pub(super) fn too_old() -> Error {
    Error::new(SqlState::SNAPSHOT_TOO_OLD, "snapshot too old: the history does not reach back to it")
}

/// From when on versions of a tree count at `at`: after its last drop. Errors: 72000 when it was dropped later.
pub(super) fn dropped_before(view: &View, tree: TreeId, at: Timestamp) -> Result<Timestamp> {
    if view.tree.history().tree_since.get(&tree).is_some_and(|since| *since > at) {
        return Err(too_old().with_detail("the table keeps a shorter history"));
    }
    match view.tree.history().dropped_at.get(&tree) {
        Some(dropped) if *dropped > at => Err(too_old().with_detail("the table or index was dropped since")),
        Some(dropped) => Ok(*dropped),
        None => Ok(Timestamp::ZERO),
    }
}

/// Lookups that wait for a page, at most; more are of tasks that were cancelled.
const LOOKUPS_MAX: usize = 64;

/// The lookups of a time-travel transaction that wait for a page.
#[derive(Default)]
pub(crate) struct HistoryLookups {
    begun: BTreeMap<(TreeId, Vec<u8>), HistoryLookup>,
    /// The long values read for them, which may not fit into the pool.
    pub(crate) long: Vec<LongValue>,
}

impl HistoryLookups {
    /// A lookup waits for a page.
    pub(crate) fn wait(&mut self, name: (TreeId, Vec<u8>), lookup: HistoryLookup) {
        if self.begun.len() >= LOOKUPS_MAX {
            // Whoever began them may never come back; who does begins again.
            self.begun.clear();
        }
        // How far it came with the tree and the runs stays, whatever piece in front of them it waits for.
        self.begun.entry(name).or_insert(lookup);
    }

    /// Keeps what a lookup has found while its row waits for a long value, whose pages may displace those of the runs.
    pub(crate) fn keep_answer(&mut self, tree: TreeId, key: &[u8], value: &[u8]) {
        let newest = Some((Timestamp::MAX, Some(value.to_vec())));
        self.wait((tree, key.to_vec()), HistoryLookup { source_count: usize::MAX, newest });
    }

    /// A lookup has its answer, from whatever source.
    pub(crate) fn done(&mut self, tree: TreeId, key: &[u8]) {
        if !self.begun.is_empty() {
            self.begun.remove(&(tree, key.to_vec()));
        }
        if self.begun.is_empty() {
            self.long.clear();
        }
    }
}

/// A lookup on its way through the tree and the runs.
#[derive(Default)]
pub(crate) struct HistoryLookup {
    /// How many sources were asked: the tree, then the runs.
    source_count: usize,
    /// The newest version found; its value is `None` when it was deleted.
    newest: Option<(Timestamp, Option<Vec<u8>>)>,
}

impl KeyReader<'_> {
    /// What the tree and the runs know of a key, where the layers know nothing.
    pub(crate) fn read_history(
        &self,
        lookups: &Mutex<HistoryLookups>,
        view: &View,
        at: Timestamp,
        tree: TreeId,
        key: &[u8],
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Lookup> {
        let name = (tree, key.to_vec());
        let begun = lock(lookups).begun.remove(&name);
        let mut lookup = begun.unwrap_or_default();
        if let Some(page) = self.look_up_history(lookups, view, at, (tree, key), &mut lookup)? {
            lock(lookups).wait(name, lookup);
            return Ok(Lookup::Missing(page));
        }
        Ok(match lookup.newest {
            Some((_, Some(value))) => {
                found(&value);
                Lookup::Found { newer: false }
            }
            _ => Lookup::Absent { newer: false },
        })
    }

    /// Goes on with a lookup. Answers a page that is missing: with it in the pool, the next call gets further, even when
    /// the pool cannot hold the pages of all runs together.
    fn look_up_history(
        &self,
        lookups: &Mutex<HistoryLookups>,
        view: &View,
        at: Timestamp,
        (tree, key): (TreeId, &[u8]),
        lookup: &mut HistoryLookup,
    ) -> Result<Option<PagePtr>> {
        let dropped = dropped_before(view, tree, at)?;
        let pin = self.reader.pin();
        let pages = &self.store.pages;
        let lookups = lock(lookups);
        if lookup.source_count == 0 {
            match pages.get_with(&view.tree, &pin, (tree, key), &lookups.long)? {
                TreeGet::Found { value, timestamp } if timestamp <= at => {
                    lookup.newest = Some((timestamp, Some(value.to_vec())));
                    return Ok(None);
                }
                TreeGet::Missing(page) => return Ok(Some(page)),
                TreeGet::Found { .. } | TreeGet::Absent => lookup.source_count = 1,
            }
        }
        let run_key = history_key(tree, key);
        let runs = view.tree.history().runs.iter().filter(|run| run.to > at);
        for run in runs.skip(lookup.source_count - 1) {
            match pages.get_with(&view.tree, &pin, (run.tree, &run_key), &lookups.long)? {
                TreeGet::Found { value, .. } => {
                    let version = version_at(value, at)?.filter(|(timestamp, _)| *timestamp > dropped);
                    let version = version.map(|(timestamp, value)| (timestamp, value.map(<[u8]>::to_vec)));
                    lookup.newest = lookup.newest.take().max_by_time(version);
                    probe!(self.store.hooks, "history: a replaced version read");
                }
                TreeGet::Absent => {}
                TreeGet::Missing(page) => return Ok(Some(page)),
            }
            lookup.source_count += 1;
        }
        Ok(None)
    }
}

impl Txn {
    /// Starts a time-travel scan.
    pub(crate) fn scan_history(
        &self,
        tree: TreeId,
        range: KeyRange,
        reverse: bool,
    ) -> Result<TimeTravelScan> {
        self.check_open()?;
        let reading = self.reading();
        let reading = reading.as_ref().ok_or_else(super::not_open)?;
        let (at, view) = (reading.timestamp, reading.view.clone());
        debug_assert!(self.is_time_travel, "this scan ignores the transaction's own writes");
        self.refuse_erased(&view, at, tree)?;
        let (depth, sees_tree) = view.depth(tree, at);
        let sources = match sees_tree {
            true => {
                let wanted = Wanted { at, after: dropped_before(&view, tree, at)?, all: false };
                PageSources::new(&self.store.pages, &view, (tree, &range, reverse), at, wanted)
            }
            false => PageSources::none(Wanted { at, after: at, all: false }),
        };
        let tombstones = range_tombstones(&view.layers[..depth], tree, at);
        self.store.views.hold(at);
        Ok(TimeTravelScan {
            reader: Some(self.store.take_reader()),
            store: self.store.clone(),
            at,
            depth,
            view,
            reverse,
            patches: Patches::new(tree, range, reverse, at).under(tombstones),
            sources,
            out: Vec::new(),
            is_done: false,
        })
    }
}

/// See the file's head.
pub struct TimeTravelScan {
    store: Arc<Store>,
    reader: Option<Reader>,
    at: Timestamp,
    depth: usize,
    view: Arc<View>,
    reverse: bool,
    patches: Patches,
    sources: PageSources,
    /// Rows found, not yet pushed.
    out: Vec<(Vec<u8>, Vec<u8>)>,
    is_done: bool,
}

impl Scan for TimeTravelScan {
    fn next_batch<'a>(&'a mut self, cx: &'a Cx, sink: &'a mut dyn RowSink) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            loop {
                while self.out.len() < SINK_ROW_COUNT_MAX && !self.is_done {
                    self.sources.load(&self.store, cx).await?;
                    if let Some(page) = self.take_rows()? {
                        self.store.pages.load(cx, page).await?;
                    }
                }
                let flow = self.hand_over(sink)?;
                self.out.clear();
                match flow {
                    _ if self.is_done => return Ok(false),
                    Flow::Full => return Ok(true),
                    Flow::More => cx.charge(SINK_ROW_COUNT_MAX).await?,
                }
            }
        })
    }
}

impl TimeTravelScan {
    fn hand_over(&self, sink: &mut dyn RowSink) -> Result<Flow> {
        if self.out.is_empty() {
            return Ok(Flow::More);
        }
        debug_assert!(self.out.len() <= SINK_ROW_COUNT_MAX, "a batch keeps the sink's limit");
        if !sink.wants_keys() {
            let values: Vec<&[u8]> = self.out.iter().map(|(_, value)| value.as_slice()).collect();
            return sink.values(&values, Ahead::default());
        }
        let rows = self.out.iter().map(|(key, value)| RowRef { key_prefix: &[], key_suffix: key, value });
        let rows: Vec<RowRef<'_>> = rows.collect();
        sink.rows(&rows)
    }
}

impl Drop for TimeTravelScan {
    fn drop(&mut self) {
        self.store.views.release(self.at);
        if let Some(reader) = self.reader.take() {
            self.store.give_reader(reader);
        }
    }
}

impl TimeTravelScan {
    /// Takes rows until a source is used up or there are enough. Answers a page that the layers miss.
    fn take_rows(&mut self) -> Result<Option<PagePtr>> {
        let reader = self.reader.as_ref().expect("a scan has its reader");
        let pin = reader.pin();
        while self.out.len() < SINK_ROW_COUNT_MAX && !self.sources.needs_io() {
            let sources = Sources { own: None, layers: &self.view.layers[..self.depth] };
            let missing = self.patches.refill(sources, &self.store.pages, &pin)?;
            if missing.is_some() {
                return Ok(missing);
            }
            let patch = self.patches.peek();
            let keys = self.sources.heads().chain(patch.map(|index| self.patches.key(index)));
            let reverse = self.reverse;
            let order = |a: &&[u8], b: &&[u8]| if reverse { b.cmp(a) } else { a.cmp(b) };
            let Some(key) = keys.min_by(order).map(<[u8]>::to_vec) else {
                self.is_done = true;
                break;
            };
            let mut newest: Option<(Timestamp, Option<Vec<u8>>)> = None;
            if let Some(index) = patch.filter(|index| *self.patches.key(*index) == key) {
                let version = self.patches.version(index);
                newest = Some((version.timestamp, version.value.map(<[u8]>::to_vec)));
                self.patches.advance();
            }
            self.sources.take(&key, &mut |row| {
                newest = newest.take().max_by_time(Some((row.timestamp, row.value)));
            });
            let deleted = deletions(self.patches.tombstones(), &key).next().map(|at| (at, None));
            if let Some((_, Some(value))) = newest.max_by_time(deleted) {
                self.out.push((key, value));
            }
        }
        Ok(None)
    }
}

trait Newest {
    fn max_by_time(self, other: Self) -> Self;
}

impl<T> Newest for Option<(Timestamp, T)> {
    fn max_by_time(self, other: Self) -> Self {
        match (&self, &other) {
            (Some((one, _)), Some((two, _))) if one >= two => self,
            (_, Some(_)) => other,
            (_, None) => self,
        }
    }
}
