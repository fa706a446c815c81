//! The memtable: the MVCC versions of committed rows by tree and key, newest first, until a checkpoint merges
//! them into the trees.
//!
//! One writer at a time (whoever installs), many readers. A filter in front makes a miss cheap without the lock. A
//! version goes soon after no snapshot can read it any more. Frozen, it gets no more writes.
//!
//! Two workloads must not make it slow: a row that is updated all the time has a long chain of versions, which is walked
//! only each time it doubled; a queue's table is a long run of deleted rows, which scans pass over by its [`Gaps`].

use super::filter::Filter;
use super::gaps::Gaps;
use super::index_key::{Headed, IndexKey, Wanted, as_dyn, wanted_bounds};
use super::sealed::{SealedTree, SealedWrites};
use super::write_set::bounds_inverted;
use super::{Footprint, KeyBounds, Version, key_hash};
use orrery_base::prefetch::{CACHE_LINE_BYTES, prefetch_bytes};
use orrery_base::{SimHooks, Timestamp, TreeId, injected_bug};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// How many entries ahead of a scan memory is asked for, and how much of each value.
const AHEAD_COUNT: usize = 8;
const AHEAD_BYTES: usize = 256;
/// Bytes counted for a version beside its key and value: nodes, boxes, chain.
const VERSION_BYTES: usize = 80;
/// Replaced versions up to which a chain is walked with each new one.
const SHORT_CHAIN_COUNT: u32 = 8;
/// Keys that the first filter has space for.
const FIRST_KEY_COUNT: usize = 1024;

struct Stored {
    timestamp: Timestamp,
    value: Option<Box<[u8]>>,
    older: Option<Box<Replaced>>,
}

/// A version that a newer one replaced.
struct Replaced {
    version: Stored,
    /// How many versions the chain has from here on.
    count: u32,
    /// The count from which on the chain is walked again for versions that nobody can read.
    walk_from: u32,
}

#[derive(Default)]
struct TreeTable {
    entries: BTreeMap<IndexKey, Stored>,
    /// When the tree was dropped, oldest first.
    dropped: Vec<Timestamp>,
    gaps: Gaps,
}

impl Stored {
    fn as_version(&self) -> Version<'_> {
        Version { timestamp: self.timestamp, value: self.value.as_deref(), has_older: self.older.is_some() }
    }

    /// The newest version at or before `at`.
    fn visible(&self, at: Timestamp) -> Option<&Stored> {
        let mut stored = self;
        while stored.timestamp > at {
            stored = stored.older()?;
        }
        Some(stored)
    }

    #[inline]
    fn older(&self) -> Option<&Stored> {
        self.older.as_ref().map(|replaced| &replaced.version)
    }

    fn byte_count(&self) -> usize {
        VERSION_BYTES + self.value.as_ref().map_or(0, |value| value.len())
    }

    /// Puts a newer version in front. Gives the bytes of versions that went, because no snapshot is older than
    /// `oldest_snapshot`.
    fn replace(&mut self, newer: Stored, oldest_snapshot: Timestamp) -> usize {
        debug_assert!(newer.timestamp > self.timestamp, "a version chain is ordered by commit timestamp");
        let version = std::mem::replace(self, newer);
        let (count, walk_from) = version.older.as_ref().map_or((0, 0), |it| (it.count, it.walk_from));
        self.older = Some(Box::new(Replaced { version, count: count + 1, walk_from }));
        // Versions that somebody may read stay, however many: looking for others each time would take ever longer.
        let is_due = count < SHORT_CHAIN_COUNT || count + 1 >= walk_from;
        if is_due && oldest_snapshot > Timestamp::ZERO { self.prune(oldest_snapshot) } else { 0 }
    }

    /// Cuts the chain after the newest version at or before `oldest_snapshot`. Gives the bytes freed.
    fn prune(&mut self, oldest_snapshot: Timestamp) -> usize {
        let (mut kept, mut last) = (0, &mut *self);
        while last.timestamp > oldest_snapshot && last.older.is_some() {
            kept += 1;
            last = &mut last.older.as_mut().expect("just seen").version;
        }
        let mut freed = 0;
        let mut cut = last.older.take();
        while let Some(mut replaced) = cut {
            freed += replaced.version.byte_count();
            cut = replaced.version.older.take();
        }
        if let Some(first) = &mut self.older {
            (first.count, first.walk_from) = (kept, 2 * kept);
        }
        freed
    }
}

impl Drop for Stored {
    /// One after the other: a chain may be longer than a stack is deep.
    fn drop(&mut self) {
        let mut next = self.older.take();
        while let Some(mut replaced) = next {
            next = replaced.version.older.take();
        }
    }
}

impl TreeTable {
    /// The last drop that is seen at `at`.
    fn dropped_at(&self, at: Timestamp) -> Option<Timestamp> {
        self.dropped.iter().rev().copied().find(|dropped| *dropped <= at)
    }

    fn is_hidden(&self, version: &Stored, at: Timestamp) -> bool {
        self.dropped_at(at).is_some_and(|dropped| version.timestamp <= dropped)
    }

    /// A row was installed: what was a gap around it ends at its neighbours.
    fn close_gap(&mut self, key: &[u8]) {
        let Some(gap) = self.gaps.take(key) else { return };
        let wanted = Wanted::new(key);
        let neighbour = |from, to| self.entries.range::<dyn Headed, _>((from, to));
        let before = neighbour(Bound::Unbounded, Bound::Excluded(&wanted as &dyn Headed)).next_back();
        let after = neighbour(Bound::Excluded(&wanted as &dyn Headed), Bound::Unbounded).next();
        if let Some((before, _)) = before.filter(|(key, _)| *key.bytes() > *gap.first) {
            self.gaps.add(&gap.first, before.bytes(), gap.since);
        }
        if let Some((after, _)) = after.filter(|(key, _)| *key.bytes() < *gap.last) {
            self.gaps.add(after.bytes(), &gap.last, gap.since);
        }
    }
}

/// See the file's head.
pub struct Memtable {
    trees: RwLock<BTreeMap<TreeId, TreeTable>>,
    /// Of the first keys. Most databases that are opened briefly get no more.
    first_filter: Filter,
    /// Of all, once there are more.
    filter: OnceLock<Filter>,
    key_count_max: usize,
    byte_count: AtomicU64,
    version_count: AtomicU64,
    long_bytes: AtomicU64,
    long_count: AtomicU64,
    has_drops: AtomicBool,
    /// A bit for each tree that has something here, by its number modulo 64: most reads go no further.
    tree_bits: AtomicU64,
    /// The layers below it have no later commit, published or not.
    base: Timestamp,
}

#[inline]
fn tree_bit(tree: TreeId) -> u64 {
    // Each scan asks for its table's long values, and most databases have none.
    if tree.owner().is_some() { 1 << 63 } else { 1 << (tree.0 % 63) }
}

impl Memtable {
    /// An empty one that is to hold about `budget_bytes`.
    pub fn new(budget_bytes: u64) -> Self {
        let key_count_max = (budget_bytes / 128) as usize;
        Memtable {
            trees: RwLock::default(),
            first_filter: Filter::with_capacity(key_count_max.min(FIRST_KEY_COUNT)),
            filter: OnceLock::new(),
            key_count_max,
            byte_count: AtomicU64::new(0),
            version_count: AtomicU64::new(0),
            long_bytes: AtomicU64::new(0),
            long_count: AtomicU64::new(0),
            has_drops: AtomicBool::new(false),
            tree_bits: AtomicU64::new(0),
            base: Timestamp::ZERO,
        }
    }

    /// An empty one in front of layers with commits up to `base`.
    pub fn in_front_of(base: Timestamp, budget_bytes: u64) -> Self {
        Memtable { base, ..Memtable::new(budget_bytes) }
    }

    #[inline]
    fn filter(&self) -> &Filter {
        self.filter.get().unwrap_or(&self.first_filter)
    }

    /// The filter that has space for so many more keys. Under the lock for writing.
    fn filter_for(&self, more: usize) -> &Filter {
        let key_count = self.version_count.load(Ordering::Relaxed) as usize + more;
        match key_count.min(self.key_count_max) > FIRST_KEY_COUNT {
            true => self.filter.get_or_init(|| self.first_filter.grown(self.key_count_max)),
            false => self.filter(),
        }
    }

    fn read(&self) -> RwLockReadGuard<'_, BTreeMap<TreeId, TreeTable>> {
        self.trees.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, BTreeMap<TreeId, TreeTable>> {
        self.trees.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Bytes of memory taken, about.
    pub fn byte_count(&self) -> u64 {
        self.byte_count.load(Ordering::Relaxed)
    }

    /// What it will take in the trees, about.
    pub fn footprint(&self) -> Footprint {
        Footprint {
            bytes: self.byte_count(),
            long_bytes: self.long_bytes.load(Ordering::Relaxed),
            long_count: self.long_count.load(Ordering::Relaxed),
            split_bytes: 0,
        }
    }

    /// Whether nothing was ever installed.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.version_count.load(Ordering::Acquire) == 0
    }

    /// `false`: certainly nothing of this tree was ever installed, no drop either.
    #[inline]
    pub fn may_have(&self, tree: TreeId) -> bool {
        self.tree_bits.load(Ordering::Acquire) & tree_bit(tree) != 0
    }

    /// Installs a commit. No snapshot older than `oldest_snapshot` reads on.
    pub fn install(
        &self,
        writes: &SealedWrites,
        timestamp: Timestamp,
        oldest_snapshot: Timestamp,
        hooks: &SimHooks,
    ) {
        debug_assert!(
            timestamp > self.base,
            "a memtable holds only commits that are newer than the layers below it"
        );
        debug_assert!(writes.pieces().0.is_empty(), "a spilled commit becomes a layer of its own");
        debug_assert!(writes.deleted_ranges().is_empty(), "a memtable has no range tombstones (RANGE2)");
        let mut trees = self.write();
        let written = writes.trees().keys().chain(writes.dropped());
        self.tree_bits.fetch_or(written.fold(0, |bits, &tree| bits | tree_bit(tree)), Ordering::Release);
        let filter = self.filter_for(writes.trees().values().map(SealedTree::len).sum());
        let (mut added, mut freed, mut count) = (0, 0, 0);
        for (&tree, sealed) in writes.trees() {
            #[expect(clippy::unwrap_or_default, reason = "`BTreeMap` makes that one before it looks")]
            let table = trees.entry(tree).or_insert_with(TreeTable::default);
            for index in 0..sealed.len() {
                let (key, value) = sealed.pair(index);
                let (hash, is_stale) = (key_hash(tree, key), injected_bug!(hooks, StaleFilter));
                // A key that is surely new is looked for once, not twice.
                let may_be_known = is_stale || filter.may_contain(hash);
                if !is_stale {
                    filter.insert(hash);
                }
                let stored = Stored { timestamp, value: value.map(Box::from), older: None };
                added += stored.byte_count();
                count += 1;
                let wanted = Wanted::new(key);
                match may_be_known.then(|| table.entries.get_mut::<dyn Headed>(&wanted)).flatten() {
                    Some(newest) => {
                        let oldest =
                            if injected_bug!(hooks, LoseOldestVersion) { timestamp } else { oldest_snapshot };
                        freed += newest.replace(stored, oldest);
                    }
                    None => {
                        added += key.len();
                        let known = table.entries.insert(wanted.to_owned_key(), stored);
                        assert!(known.is_none(), "the filter knows every key");
                    }
                }
                if value.is_some() && !table.gaps.is_empty() {
                    table.close_gap(key);
                }
            }
        }
        for &tree in writes.dropped() {
            debug_assert!(
                !writes.trees().contains_key(&tree),
                "sealing discards the writes to a dropped tree"
            );
            trees.entry(tree).or_default().dropped.push(timestamp);
            self.has_drops.store(true, Ordering::Release);
            count += 1;
        }
        let long = writes.footprint();
        if long.long_count > 0 {
            self.long_bytes.fetch_add(long.long_bytes, Ordering::Relaxed);
            self.long_count.fetch_add(long.long_count, Ordering::Relaxed);
        }
        self.byte_count.fetch_add(added as u64, Ordering::Relaxed);
        self.byte_count.fetch_sub(freed as u64, Ordering::Relaxed);
        self.version_count.fetch_add(count, Ordering::Release);
    }

    /// Hands the version of `key` at `at` to `found`, if there is one here.
    #[inline]
    pub fn get<R>(
        &self,
        tree: TreeId,
        key: &[u8],
        hash: u64,
        at: Timestamp,
        found: impl FnOnce(Version<'_>) -> R,
    ) -> Option<R> {
        if !self.filter().may_contain(hash) {
            return None;
        }
        let trees = self.read();
        let table = trees.get(&tree)?;
        let stored = table.entries.get::<dyn Headed>(&Wanted::new(key))?.visible(at)?;
        if table.is_hidden(stored, at) {
            return None;
        }
        Some(found(stored.as_version()))
    }

    /// Hands all versions of `key` up to `at` that a drop does not hide by then to `each`, newest first.
    pub fn versions(&self, tree: TreeId, key: &[u8], at: Timestamp, each: &mut dyn FnMut(Version<'_>)) {
        let trees = self.read();
        let Some(table) = trees.get(&tree) else { return };
        let newest = table.entries.get::<dyn Headed>(&Wanted::new(key));
        let mut next = newest.and_then(|newest| newest.visible(at));
        while let Some(stored) = next.filter(|stored| !table.is_hidden(stored, at)) {
            each(stored.as_version());
            next = stored.older();
        }
    }

    /// The last key, in scan direction, of the gap around `key` as a snapshot at `at` sees it; `None`: there is none after it.
    pub fn gap_end(&self, tree: TreeId, key: &[u8], at: Timestamp, reverse: bool) -> Option<Vec<u8>> {
        self.read().get(&tree)?.gaps.end_of(key, at, reverse).map(<[u8]>::to_vec)
    }

    /// A scan at `at`, of a view with this memtable in front, saw no row from `first` to `last` (GAP1).
    pub fn add_gap(&self, tree: TreeId, first: &[u8], last: &[u8], at: Timestamp) {
        if at < self.base {
            // A commit that is installed and not published: other snapshots see what this one does not.
            return;
        }
        let mut trees = self.write();
        let table = trees.entry(tree).or_default();
        // What was committed since, the scan did not see.
        let wanted = wanted_bounds((Bound::Included(first), Bound::Included(last)));
        let mut entries = table.entries.range::<dyn Headed, _>(as_dyn(&wanted));
        if entries.all(|(_, newest)| newest.timestamp <= at) {
            table.gaps.add(first, last, at);
        }
    }

    pub fn has_drops(&self) -> bool {
        self.has_drops.load(Ordering::Acquire)
    }

    /// When the tree was dropped here, as seen at `at`.
    #[inline]
    pub fn dropped(&self, tree: TreeId, at: Timestamp) -> Option<Timestamp> {
        if !self.has_drops.load(Ordering::Acquire) {
            return None;
        }
        self.read().get(&tree)?.dropped_at(at)
    }

    /// Hands the versions of a range at `at` to `each`, in scan order, until it refuses one. Answers whether all were
    /// taken.
    pub fn gather(
        &self,
        tree: TreeId,
        bounds: KeyBounds<'_>,
        reverse: bool,
        at: Timestamp,
        each: &mut dyn FnMut(&[u8], Version<'_>) -> bool,
    ) -> bool {
        let trees = self.read();
        let Some(table) = trees.get(&tree).filter(|_| !bounds_inverted(bounds)) else { return true };
        let wanted = wanted_bounds(bounds);
        let mut range = table.entries.range::<dyn Headed, _>(as_dyn(&wanted));
        // Keys and values are anywhere in memory: they are asked for some entries before they are read.
        let mut ahead = range.clone();
        let mut ask = move || {
            let entry = if reverse { ahead.next_back() } else { ahead.next() };
            if let Some((key, newest)) = entry {
                prefetch_bytes(key.bytes(), CACHE_LINE_BYTES);
                if let Some(value) = newest.value.as_deref() {
                    prefetch_bytes(value, AHEAD_BYTES);
                }
            }
        };
        (0..AHEAD_COUNT).for_each(|_| ask());
        loop {
            let next = if reverse { range.next_back() } else { range.next() };
            let Some((key, newest)) = next else { return true };
            ask();
            let Some(stored) = newest.visible(at).filter(|stored| !table.is_hidden(stored, at)) else {
                continue;
            };
            if !each(key.bytes(), stored.as_version()) {
                return false;
            }
        }
    }

    /// The trees with something in them, sorted.
    pub fn trees(&self) -> Vec<TreeId> {
        self.read().keys().copied().collect()
    }

    /// About how many rows of the tree are new here. For estimates only.
    pub fn entry_count(&self, tree: TreeId) -> u64 {
        if !self.may_have(tree) {
            return 0;
        }
        self.read().get(&tree).map_or(0, |table| table.entries.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mem::write_set::WriteSet;

    const TREE: TreeId = TreeId(1000);

    fn commit(table: &Memtable, timestamp: u64, oldest: u64, key: &[u8], value: Option<&[u8]>) {
        let mut set = WriteSet::default();
        set.write(TREE, key, value, 0);
        table.install(&set.seal(false), Timestamp(timestamp), Timestamp(oldest), &SimHooks::default());
    }

    fn get(table: &Memtable, at: u64, key: &[u8]) -> Option<Option<Vec<u8>>> {
        table.get(TREE, key, key_hash(TREE, key), Timestamp(at), |version| version.value.map(<[u8]>::to_vec))
    }

    /// A row that is updated all the time: neither the time of an update nor the depth of the stack grows with the versions
    /// that must be kept, and where none must, memory does not.
    #[test]
    fn a_hot_row_stays_cheap() {
        let (kept, lagging, current) = (Memtable::new(0), Memtable::new(0), Memtable::new(0));
        let last = 100_000;
        for at in 1..=last {
            commit(&kept, at, 0, b"k", Some(b"v"));
            commit(&lagging, at, at.saturating_sub(1000), b"k", Some(b"v"));
            commit(&current, at, at - 1, b"k", Some(b"v"));
        }
        assert_eq!(kept.byte_count(), last * (VERSION_BYTES as u64 + 1) + 1);
        assert!(lagging.byte_count() < 2100 * (VERSION_BYTES as u64 + 1));
        assert_eq!(current.byte_count(), 2 * (VERSION_BYTES as u64 + 1) + 1);
        for at in [last, last - 999] {
            assert_eq!(get(&lagging, at, b"k"), Some(Some(b"v".to_vec())));
        }
        assert_eq!(get(&kept, 1, b"k"), Some(Some(b"v".to_vec())));
    }

    /// GAP1: a row that is put into a gap cuts it, and what a scan did not see makes none.
    #[test]
    fn a_gap_ends_where_a_row_is_put() {
        let table = Memtable::new(1 << 20);
        for (at, key) in (1..).zip([b"a", b"c", b"e", b"g"]) {
            commit(&table, at, 0, key, None);
        }
        table.add_gap(TREE, b"a", b"g", Timestamp(3));
        assert_eq!(table.gap_end(TREE, b"a", Timestamp(9), false), None, "the last was deleted later");
        let after = Memtable::in_front_of(Timestamp(5), 1 << 20);
        after.add_gap(TREE, b"a", b"g", Timestamp(4));
        assert_eq!(after.gap_end(TREE, b"a", Timestamp(9), false), None, "a commit below it was not seen");
        table.add_gap(TREE, b"a", b"g", Timestamp(4));
        assert_eq!(table.gap_end(TREE, b"a", Timestamp(4), false), Some(b"g".to_vec()));
        commit(&table, 5, 0, b"d", Some(b"row"));
        assert_eq!(table.gap_end(TREE, b"a", Timestamp(5), false), Some(b"c".to_vec()));
        assert_eq!(table.gap_end(TREE, b"g", Timestamp(5), true), Some(b"e".to_vec()));
        assert_eq!(table.gap_end(TREE, b"d", Timestamp(5), true), None);
        commit(&table, 6, 0, b"c", None);
        assert_eq!(
            table.gap_end(TREE, b"a", Timestamp(6), false),
            Some(b"c".to_vec()),
            "a deletion cuts nothing"
        );
    }

    #[test]
    fn snapshots_read_their_version_and_unreadable_ones_go() {
        let table = Memtable::new(1 << 20);
        commit(&table, 10, 0, b"k", Some(b"a"));
        commit(&table, 20, 10, b"k", Some(b"b"));
        commit(&table, 30, 10, b"k", None);
        assert_eq!(get(&table, 9, b"k"), None);
        assert_eq!(get(&table, 15, b"k"), Some(Some(b"a".to_vec())));
        assert_eq!(get(&table, 25, b"k"), Some(Some(b"b".to_vec())));
        assert_eq!(get(&table, 35, b"k"), Some(None));
        let before = table.byte_count();
        commit(&table, 40, 30, b"k", Some(b"d"));
        assert_eq!(get(&table, 35, b"k"), Some(None));
        assert_eq!(get(&table, 15, b"k"), None);
        assert!(table.byte_count() < before);
    }
}
