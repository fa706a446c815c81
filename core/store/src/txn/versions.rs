//! Lists every version of a row that was current at some time in a period, with its interval of validity
//! (HIST1, HIST2). Only commits up to the snapshot count. The transaction's own writes have no timestamp yet
//! and are left out.

use super::Txn;
use super::sources::{HistoryRow, PageSources, Wanted};
use super::time_travel::{dropped_before, too_old};
use crate::mem::merge::{Patches, Sources};
use crate::mem::view::{View, range_tombstones};
use crate::range_tombstone::deletions;
use crate::store::Store;
use orrery_base::kv::{KeyRange, Period, RowVersion, SINK_ROW_COUNT_MAX, Versions};
use orrery_base::{BoxFuture, Cx, Error, PagePtr, Result, Timestamp, TreeId, probe};
use std::sync::Arc;

/// Bytes of versions after which a batch ends.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// The last drop of a tree that a snapshot at `at` sees. Errors: 72000 when it was dropped later.
fn last_drop(view: &View, tree: TreeId, at: Timestamp) -> Result<Timestamp> {
    match view.layers.iter().find_map(|layer| layer.dropped(tree, at)) {
        Some(dropped) => Ok(dropped),
        None => dropped_before(view, tree, at),
    }
}

impl Txn {
    /// See [`orrery_base::kv::Transaction::versions_since`].
    pub(crate) fn known_since(&self, tree: TreeId) -> Result<Timestamp> {
        self.check_open()?;
        if self.store.sharded_tree(tree).is_some() {
            return Ok(Timestamp::ZERO);
        }
        if !self.store.keeps_history() {
            return Err(Error::unsupported("versions of rows in a database that keeps no history"));
        }
        let reading = self.reading();
        let reading = reading.as_ref().ok_or_else(super::not_open)?;
        let dropped = last_drop(&reading.view, tree, reading.timestamp)?;
        let purged = reading.view.tree.history().tree_since.get(&tree).copied().unwrap_or_default();
        Ok(self.store.history_since_in(&reading.view).max(dropped).max(purged))
    }

    /// See [`orrery_base::kv::Transaction::versions`].
    pub(crate) fn scan_versions(&self, tree: TreeId, range: KeyRange, period: Period) -> Result<VersionScan> {
        if period.from < self.known_since(tree)? {
            return Err(too_old());
        }
        let reading = self.reading();
        let reading = reading.as_ref().ok_or_else(super::not_open)?;
        self.store.scrub.erased.refuse_unpurged(&reading.view, tree)?;
        VersionScan::new(self.store.clone(), reading.view.clone(), reading.timestamp, tree, range, period)
    }
}

/// See the file's head.
pub struct VersionScan {
    store: Arc<Store>,
    at: Timestamp,
    period: Period,
    depth: usize,
    view: Arc<View>,
    patches: Patches,
    sources: PageSources,
    out: Vec<RowVersion>,
    out_bytes: usize,
    is_done: bool,
}

impl Versions for VersionScan {
    fn next_batch<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<RowVersion>>> {
        Box::pin(async move {
            while !self.is_done && !self.is_full() {
                self.sources.load(&self.store, cx).await?;
                if let Some(page) = self.take_keys()? {
                    self.store.pages.load(cx, page).await?;
                }
                cx.charge(SINK_ROW_COUNT_MAX).await?;
            }
            self.out_bytes = 0;
            Ok(std::mem::take(&mut self.out))
        })
    }
}

impl Drop for VersionScan {
    fn drop(&mut self) {
        self.store.views.release(self.at);
    }
}

impl VersionScan {
    fn new(
        store: Arc<Store>,
        view: Arc<View>,
        at: Timestamp,
        tree: TreeId,
        range: KeyRange,
        period: Period,
    ) -> Result<VersionScan> {
        let (depth, sees_tree) = view.depth(tree, at);
        let wanted = Wanted { at, after: last_drop(&view, tree, at)?, all: true };
        let sources = match sees_tree {
            true => PageSources::new(&store.pages, &view, (tree, &range, false), period.from, wanted),
            false => PageSources::none(wanted),
        };
        let tombstones = range_tombstones(&view.layers[..depth], tree, at);
        store.views.hold(at);
        Ok(VersionScan {
            store,
            at,
            period,
            depth,
            view,
            patches: Patches::new(tree, range, false, at).with_older_versions().under(tombstones),
            sources,
            out: Vec::new(),
            out_bytes: 0,
            is_done: false,
        })
    }

    /// Another scan in the same snapshot. The history of `tree` must reach as far back as that of this scan's.
    pub(crate) fn beside(&self, tree: TreeId, range: KeyRange, period: Period) -> Result<VersionScan> {
        VersionScan::new(self.store.clone(), self.view.clone(), self.at, tree, range, period)
    }

    pub(crate) fn snapshot(&self) -> Timestamp {
        self.at
    }

    fn is_full(&self) -> bool {
        self.out.len() >= SINK_ROW_COUNT_MAX || self.out_bytes >= BATCH_BYTES_MAX
    }

    /// Takes keys with all their versions until a source is used up or there are enough. Answers a page that the layers miss.
    fn take_keys(&mut self) -> Result<Option<PagePtr>> {
        let reader = self.store.take_reader();
        while !self.is_full() && !self.sources.needs_io() {
            let layers = &self.view.layers[..self.depth];
            let missing =
                self.patches.refill(Sources { own: None, layers }, &self.store.pages, &reader.pin())?;
            if missing.is_some() {
                return Ok(missing);
            }
            let patch = self.patches.peek();
            let keys = self.sources.heads().chain(patch.map(|index| self.patches.key(index)));
            let Some(key) = keys.min().map(<[u8]>::to_vec) else {
                self.is_done = true;
                break;
            };
            let mut versions: Vec<(Timestamp, Option<Vec<u8>>)> = Vec::new();
            if let Some(index) = patch.filter(|index| *self.patches.key(*index) == key) {
                let newest = self.patches.version(index);
                versions.push((newest.timestamp, newest.value.map(<[u8]>::to_vec)));
                if newest.has_older {
                    self.patches.replaced(index, layers, &mut |version| {
                        versions.push((version.timestamp, version.value.map(<[u8]>::to_vec)));
                    });
                }
                self.patches.advance();
            }
            self.sources.take(&key, &mut |row: HistoryRow| versions.push((row.timestamp, row.value)));
            versions.extend(deletions(self.patches.tombstones(), &key).map(|at| (at, None)));
            self.give(&key, versions);
        }
        self.store.give_reader(reader);
        Ok(None)
    }

    /// Gives those versions of a key that were current in the period, oldest first.
    fn give(&mut self, key: &[u8], mut versions: Vec<(Timestamp, Option<Vec<u8>>)>) {
        // A stable sort: what the layers say of a commit comes before what a checkpoint made of it.
        versions.sort_by_key(|version| std::cmp::Reverse(version.0));
        versions.dedup_by_key(|version| version.0);
        let first = self.out.len();
        let mut until = Timestamp::MAX;
        for (since, value) in versions {
            if until <= self.period.from {
                break;
            }
            if let Some(value) = value.filter(|_| since <= self.period.to) {
                self.out_bytes += key.len() + value.len();
                debug_assert!(since <= until, "versions are visited from newest to oldest");
                self.out.push(RowVersion { key: key.to_vec(), value, since, until });
            }
            until = since;
        }
        if self.out.len() > first + 1 {
            probe!(self.store.hooks, "history: a row with several versions");
        }
        self.out[first..].reverse();
    }
}
