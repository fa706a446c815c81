//! The result cache (`docs/guides/result-cache.md`). It also remembers slow calls whose results it does not hold: they tell self-tuning which
//! statements repeat, which to compute ahead of a peak, and which would gain from a maintained view.
//!
//! - CACHE1: a result is used only under the catalog that it was computed under. A session's catalog includes its roles and search path.
//! - CACHE2: it is used only if its tables were last written at or before both its own snapshot and the reader's.
//! - CACHE3: an erasure removes all results, texts and parameters, and nothing from an earlier snapshot comes in afterwards.
//! - CACHE4: the entries stay within the store's budget for them, which the buffer pool gives up as it is used.

pub(crate) mod admission;
mod eligibility;
pub(crate) mod entry;
pub(crate) mod fill;
pub(crate) mod key;

use crate::state::database::DatabaseState;
use entry::{CacheEntry, CachedResult};
use key::CachedQuery;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Timestamp, TreeId};
use orrery_store::{ERASURES_TREE, MemoryBudget, Store, TreeWatch};
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Poll, Waker};

pub(crate) const TTL_MS_DEFAULT: u64 = 300_000;
/// It bounds the time that one sweep holds the lock.
const ENTRY_COUNT_MAX: usize = 8192;
const SWEEP_PAUSE_MICROS: Micros = 1_000_000;

/// The setting `orrery.result_cache`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CacheMode {
    Off,
    Auto,
    Always,
    /// For warm-up: compute and store the result, and refuse a statement that is not eligible.
    Refresh,
}

impl CacheMode {
    pub(crate) const NAMES: &[&str] = &["off", "auto", "always"];
}

pub(crate) struct ResultCache {
    store: Arc<Store>,
    erasures: Arc<TreeWatch>,
    /// One for each tree, so that a commit's work does not grow with the number of results.
    watches: Mutex<BTreeMap<TreeId, Weak<TreeWatch>>>,
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    by_hash: BTreeMap<u64, Vec<CacheEntry>>,
    count: usize,
    bytes: usize,
    peak_bytes: usize,
    /// The latest erasure that has emptied the cache.
    erased_at: Option<Timestamp>,
    next_sweep: Option<Micros>,
    sweeper: Option<Waker>,
}

impl ResultCache {
    pub(crate) fn new(store: &Arc<Store>) -> Self {
        let (watches, entries) = Default::default();
        ResultCache { store: store.clone(), erasures: store.watch_trees([ERASURES_TREE]), watches, entries }
    }

    /// The caller must check it with [`CachedResult::is_valid_at`].
    pub(crate) fn find(&self, query: &Arc<CachedQuery>, params: &[Datum]) -> Option<Arc<CachedResult>> {
        let (hash, _) = query.hash_with(params)?;
        let entries = lock(&self.entries);
        let entry = entries.by_hash.get(&hash)?.iter().find(|it| it.is_for(query, params))?;
        entry.result.clone().filter(|it| it.query.has_catalog_of(query))
    }

    /// Maps each entry, under the lock.
    pub(crate) fn collect<T>(&self, map: impl FnMut(&CacheEntry) -> Option<T>) -> Vec<T> {
        lock(&self.entries).by_hash.values().flatten().filter_map(map).collect()
    }

    /// Frees what has expired or was erased.
    pub(crate) fn sweep(&self, now: Micros) {
        self.change(now, |_| {});
    }

    pub(crate) fn budget(&self) -> MemoryBudget {
        let entries = lock(&self.entries);
        MemoryBudget {
            name: "result cache",
            limit: Some(self.store.result_cache_budget()),
            used: Some(entries.bytes as u64),
            peak: Some(entries.peak_bytes as u64),
            scope: "database",
        }
    }

    /// Upholds CACHE3 and CACHE4 around a change.
    fn change<T>(&self, now: Micros, change: impl FnOnce(&mut Entries) -> T) -> T {
        let entries = &mut *lock(&self.entries);
        let erased_at = self.erasures.written_at();
        if entries.erased_at.replace(erased_at) != Some(erased_at) {
            (entries.by_hash, entries.count, entries.bytes, entries.next_sweep) = Default::default();
        }
        let outcome = change(entries);
        let limit = usize::try_from(self.store.result_cache_budget()).unwrap_or(usize::MAX);
        let is_full = entries.bytes > limit || entries.count > ENTRY_COUNT_MAX;
        if is_full || entries.next_sweep.is_some_and(|it| it <= now) {
            entries.drop_old_results(now);
        }
        if is_full {
            entries.evict(limit - limit / 8, ENTRY_COUNT_MAX - ENTRY_COUNT_MAX / 8);
        }
        entries.peak_bytes = entries.peak_bytes.max(entries.bytes);
        self.store.set_result_cache_bytes(entries.bytes as u64);
        outcome
    }

    fn watch(&self, trees: Vec<TreeId>) -> Vec<Arc<TreeWatch>> {
        let mut known = lock(&self.watches);
        if trees.iter().any(|it| !known.contains_key(it)) {
            known.retain(|_, it| it.strong_count() > 0);
        }
        let watch = |tree| {
            let place = known.entry(tree).or_default();
            let watch = place.upgrade().unwrap_or_else(|| self.store.watch_trees([tree]));
            *place = Arc::downgrade(&watch);
            watch
        };
        trees.into_iter().map(watch).chain([self.erasures.clone()]).collect()
    }
}

impl Entries {
    fn drop_old_results(&mut self, now: Micros) {
        for entry in self.by_hash.values_mut().flatten() {
            if entry.result.as_ref().is_some_and(|it| it.expires <= now || !it.is_current()) {
                self.bytes -= entry.drop_result();
            }
        }
        let expiries = self.by_hash.values().flatten().filter_map(|it| Some(it.result.as_ref()?.expires));
        self.next_sweep = expiries.min().map(|it| it.max(now.saturating_add(SWEEP_PAUSE_MICROS)));
    }

    /// Keeps the entries that have saved the most time lately, and of equal ones the newest.
    fn evict(&mut self, bytes_max: usize, count_max: usize) {
        let mut all = Vec::from_iter(std::mem::take(&mut self.by_hash).into_values().flatten());
        all.sort_by_cached_key(|it| (it.saved_micros(), it.computed_at));
        for mut entry in all {
            if self.bytes > bytes_max || self.count > count_max {
                (self.bytes, self.count) = (self.bytes - entry.byte_count(), self.count - 1);
            } else {
                entry.age();
                self.by_hash.entry(entry.hash).or_default().push(entry);
            }
        }
    }
}

/// Frees memory while no statement does, and sees the erasures that reach a follower. It never returns.
pub(crate) async fn run_in_background(db: &DatabaseState, cx: &Cx) {
    let cache = &db.results;
    std::future::poll_fn(|context| {
        while cache.erasures.poll_after(cache.erasures.written_at(), context.waker()) {}
        cache.sweep(cx.now());
        // Without threads, a timer would make a statement that waits for a lock sleep for ever.
        if db.has_timer() {
            let mut entries = lock(&cache.entries);
            entries.sweeper = Some(context.waker().clone());
            entries.next_sweep.inspect(|it| cx.wake_no_later_than(*it));
        }
        Poll::Pending
    })
    .await
}
