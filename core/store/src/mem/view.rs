//! MVCC views and the registry of live snapshots.
//!
//! A [`View`] is immutable: layers from newest to oldest, starting with the active memtable, over a version
//! of the trees. A snapshot is a timestamp and a view. For I2, registering a snapshot, reading the published
//! timestamp and loading the view are one step under one short lock, and a commit is published only after its
//! writes are in the view's layers.

use super::memtable::Memtable;
use super::sealed::SealedWrites;
use super::spill::flushed::FlushedRun;
use super::spill::{SpilledPiece, Undone};
use super::{Footprint, KeyBounds, Version};
use crate::pages::TreeVersion;
use crate::range_tombstone::{DeletedRange, RangeTombstone};
use orrery_base::task::lock;
use orrery_base::{Timestamp, TreeId};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

/// Newer than the trees, older than the layers above it.
pub enum Layer {
    /// Commits installed one by one.
    Memtable(Memtable),
    /// One commit that is large or has range tombstones, adopted whole.
    Run {
        /// Its writes.
        writes: Arc<SealedWrites>,
        /// When it was committed.
        timestamp: Timestamp,
    },
    /// Many commits that have left memory, and wait for a checkpoint.
    Flushed(Box<FlushedRun>),
    /// A piece of a commit that was too large for memory. It is read through [`Layer::piece`].
    Spilled {
        /// The whole commit.
        writes: Arc<SealedWrites>,
        /// Which of its pieces.
        index: usize,
        /// When it was committed.
        timestamp: Timestamp,
    },
}

impl Layer {
    /// The piece that the layer is, with the writes in it that do not count, and when it was committed.
    #[inline]
    pub fn piece(&self) -> Option<(&Arc<SpilledPiece>, &Undone, Timestamp)> {
        match self {
            Layer::Spilled { writes, index, timestamp } => {
                let (pieces, undone) = writes.pieces();
                Some((&pieces[*index], undone, *timestamp))
            }
            Layer::Memtable(_) | Layer::Run { .. } | Layer::Flushed(_) => None,
        }
    }

    #[inline]
    pub fn flushed(&self) -> Option<&FlushedRun> {
        if let Layer::Flushed(run) = self { Some(run) } else { None }
    }

    /// Its pages, unless it is in memory.
    #[inline]
    pub fn on_disk(&self) -> Option<&Arc<SpilledPiece>> {
        self.piece().map(|(piece, ..)| piece).or_else(|| self.flushed().map(|run| &run.piece))
    }

    /// A flushed run has neither dropped trees nor range tombstones.
    pub fn can_be_flushed(&self) -> bool {
        match self {
            Layer::Memtable(table) => !table.has_drops(),
            Layer::Run { writes, .. } => {
                writes.dropped().is_empty()
                    && writes.deleted_ranges().is_empty()
                    && writes.pieces().0.is_empty()
            }
            Layer::Spilled { .. } | Layer::Flushed(_) => false,
        }
    }

    /// The layers of a large commit, newest first: what it has in memory, then its pieces.
    pub fn of_commit(writes: &Arc<SealedWrites>, timestamp: Timestamp) -> Vec<Arc<Layer>> {
        let piece = |index| Arc::new(Layer::Spilled { writes: writes.clone(), index, timestamp });
        let pieces = (0..writes.pieces().0.len()).rev().map(piece);
        let run = (pieces.len() == 0 || !writes.trees().is_empty())
            .then(|| Arc::new(Layer::Run { writes: writes.clone(), timestamp }));
        run.into_iter().chain(pieces).collect()
    }

    /// See [`Memtable::get`]. Not for pieces.
    #[inline]
    pub fn get<R>(
        &self,
        tree: TreeId,
        key: &[u8],
        hash: u64,
        at: Timestamp,
        found: impl FnOnce(Version<'_>) -> R,
    ) -> Option<R> {
        match self {
            Layer::Memtable(table) => table.get(tree, key, hash, at, found),
            Layer::Run { writes, timestamp } => {
                if *timestamp > at || !writes.may_contain(hash) {
                    return None;
                }
                writes
                    .get(tree, key)
                    .map(|value| found(Version { timestamp: *timestamp, value, has_older: false }))
            }
            Layer::Spilled { .. } | Layer::Flushed(_) => unreachable!("pieces are read from pages"),
        }
    }

    /// Whether the layer drops the tree, as seen at `at`: what is in older layers and in the trees is gone.
    #[inline]
    pub fn dropped(&self, tree: TreeId, at: Timestamp) -> Option<Timestamp> {
        match self {
            Layer::Memtable(table) => table.dropped(tree, at),
            Layer::Flushed(_) => None,
            Layer::Run { writes, timestamp } | Layer::Spilled { writes, timestamp, .. } => {
                (*timestamp <= at && writes.dropped().binary_search(&tree).is_ok()).then_some(*timestamp)
            }
        }
    }

    /// The ranges of a tree that are deleted beneath this layer as seen at `at`, and when. Of a commit's layers the lowest has them (RANGE1).
    #[inline]
    pub fn deleted_ranges(&self, tree: TreeId, at: Timestamp) -> Option<(&[DeletedRange], Timestamp)> {
        let (writes, timestamp) = match self {
            Layer::Run { writes, timestamp } if writes.pieces().0.is_empty() => (writes, *timestamp),
            Layer::Spilled { writes, index: 0, timestamp } => (writes, *timestamp),
            _ => return None,
        };
        (timestamp <= at).then(|| (writes.deleted_ranges_of(tree), timestamp))
    }

    /// When one of those deleted a key.
    #[inline]
    pub fn range_deleted(&self, tree: TreeId, key: &[u8], at: Timestamp) -> Option<Timestamp> {
        let (ranges, timestamp) = self.deleted_ranges(tree, at)?;
        ranges.iter().any(|it| it.contains(key)).then_some(timestamp)
    }

    /// See [`Memtable::gather`]. Not for pieces.
    pub fn gather(
        &self,
        tree: TreeId,
        bounds: KeyBounds<'_>,
        reverse: bool,
        at: Timestamp,
        each: &mut dyn FnMut(&[u8], Version<'_>) -> bool,
    ) -> bool {
        let (writes, timestamp) = match self {
            Layer::Memtable(table) => return table.gather(tree, bounds, reverse, at, each),
            Layer::Run { writes, timestamp } => (writes, *timestamp),
            Layer::Spilled { .. } | Layer::Flushed(_) => unreachable!("pieces are read from pages"),
        };
        let Some(sealed) = writes.trees().get(&tree).filter(|_| timestamp <= at) else { return true };
        let (low, high) = sealed.span(bounds);
        let mut take = |index: usize| {
            let (key, value) = sealed.pair(index);
            each(key, Version { timestamp, value, has_older: false })
        };
        if reverse { (low..high).rev().all(&mut take) } else { (low..high).all(&mut take) }
    }

    /// See [`Memtable::versions`]. Not for pieces.
    pub fn versions(&self, tree: TreeId, key: &[u8], at: Timestamp, each: &mut dyn FnMut(Version<'_>)) {
        match self {
            Layer::Memtable(table) => table.versions(tree, key, at, each),
            Layer::Run { writes, timestamp } => {
                if let Some(value) = writes.get(tree, key).filter(|_| *timestamp <= at) {
                    each(Version { timestamp: *timestamp, value, has_older: false });
                }
            }
            Layer::Spilled { .. } | Layer::Flushed(_) => unreachable!("pieces are read from pages"),
        }
    }

    /// Bytes of memory taken, about.
    pub fn byte_count(&self) -> u64 {
        match self {
            Layer::Memtable(table) => table.byte_count(),
            Layer::Flushed(run) => run.byte_count(),
            Layer::Run { writes, .. } => writes.byte_count() as u64,
            Layer::Spilled { .. } => self.piece().map_or(0, |(piece, ..)| piece.byte_count() as u64),
        }
    }

    /// What it will take in the trees, about.
    pub fn footprint(&self) -> Footprint {
        match self {
            Layer::Memtable(table) => table.footprint(),
            Layer::Flushed(run) => run.piece.footprint,
            Layer::Run { writes, .. } => writes.footprint(),
            Layer::Spilled { .. } => {
                self.piece().map_or_else(Footprint::default, |(piece, ..)| piece.footprint)
            }
        }
    }

    /// The trees with something in them, sorted.
    pub fn trees(&self) -> Vec<TreeId> {
        match self {
            Layer::Memtable(table) => table.trees(),
            Layer::Flushed(run) => run.piece.version().trees().collect(),
            Layer::Run { writes, .. } => {
                let mut trees: Vec<TreeId> = writes.trees().keys().copied().collect();
                trees.extend_from_slice(writes.dropped());
                trees.extend(writes.deleted_ranges().iter().map(|it| it.tree));
                trees.sort();
                trees.dedup();
                trees
            }
            Layer::Spilled { writes, index, .. } => {
                let in_piece = writes.pieces().0[*index].version().trees();
                let mut trees: Vec<TreeId> = in_piece.chain(writes.dropped().iter().copied()).collect();
                trees.extend(writes.deleted_ranges().iter().map(|it| it.tree));
                trees.sort();
                trees.dedup();
                trees
            }
        }
    }

    /// About how many rows of the tree are new here.
    pub fn entry_count(&self, tree: TreeId) -> u64 {
        match self {
            Layer::Memtable(table) => table.entry_count(tree),
            Layer::Flushed(run) => run.piece.version().row_count(tree),
            Layer::Run { writes, .. } => writes.trees().get(&tree).map_or(0, |it| it.len() as u64),
            Layer::Spilled { .. } => self.piece().map_or(0, |(piece, ..)| piece.version().row_count(tree)),
        }
    }
}

/// The range tombstones that these layers have for a tree at `at`, newest first.
#[inline]
pub fn range_tombstones(layers: &[Arc<Layer>], tree: TreeId, at: Timestamp) -> Vec<RangeTombstone> {
    let mut all = Vec::new();
    for (ranges, timestamp) in layers.iter().filter_map(|it| it.deleted_ranges(tree, at)) {
        all.extend(ranges.iter().map(|it| RangeTombstone { range: it.clone(), timestamp }));
    }
    all
}

/// See the file's head.
#[derive(Clone)]
pub struct View {
    /// Newest first; the first is the active memtable.
    pub layers: Vec<Arc<Layer>>,
    /// The trees below the layers.
    pub tree: Arc<TreeVersion>,
}

impl View {
    /// The memtable that commits are installed in.
    pub fn active(&self) -> &Memtable {
        match &*self.layers[0] {
            Layer::Memtable(table) => table,
            Layer::Run { .. } | Layer::Spilled { .. } | Layer::Flushed(_) => {
                unreachable!("the first layer is the active memtable")
            }
        }
    }

    /// How many layers a reader at `at` sees of this tree, and whether it sees the trees below: a drop hides the rest.
    pub fn depth(&self, tree: TreeId, at: Timestamp) -> (usize, bool) {
        match self.layers.iter().position(|layer| layer.dropped(tree, at).is_some()) {
            Some(index) => (index + 1, false),
            None => (self.layers.len(), true),
        }
    }

    /// What all layers will take in the trees, about.
    pub fn footprint(&self) -> Footprint {
        let mut all = Footprint::default();
        self.layers.iter().for_each(|layer| all += layer.footprint());
        all
    }

    pub fn flushed_runs(&self) -> impl Iterator<Item = &FlushedRun> {
        self.layers.iter().filter_map(|layer| layer.flushed())
    }

    pub fn unflushed_layer_count(&self) -> usize {
        self.layers.len() - self.flushed_runs().count()
    }

    /// Bytes of all layers.
    pub fn byte_count(&self) -> u64 {
        self.layers.iter().map(|layer| layer.byte_count()).sum()
    }
}

/// Timestamps with how many hold each, ascending.
#[derive(Default)]
struct Holders(VecDeque<(Timestamp, u32)>);

impl Holders {
    fn add(&mut self, timestamp: Timestamp) {
        match self.0.back_mut() {
            Some((last, count)) if *last == timestamp => *count += 1,
            Some((last, _)) if *last > timestamp => {
                let at = self.0.partition_point(|&(it, _)| it < timestamp);
                match self.0.get_mut(at) {
                    Some((it, count)) if *it == timestamp => *count += 1,
                    _ => self.0.insert(at, (timestamp, 1)),
                }
            }
            _ => self.0.push_back((timestamp, 1)),
        }
    }

    fn remove(&mut self, timestamp: Timestamp) {
        let at = self.0.partition_point(|&(it, _)| it < timestamp);
        let (it, count) = self.0.get_mut(at).expect("a registered snapshot is known");
        assert_eq!(*it, timestamp, "a registered snapshot is known");
        debug_assert!(*count > 0, "a snapshot is released once");
        *count -= 1;
        while self.0.front().is_some_and(|&(_, count)| count == 0) {
            self.0.pop_front();
        }
        while self.0.back().is_some_and(|&(_, count)| count == 0) {
            self.0.pop_back();
        }
    }

    fn oldest(&self) -> Option<Timestamp> {
        self.0.front().map(|&(timestamp, _)| timestamp)
    }
}

struct State {
    view: Arc<View>,
    published: Timestamp,
    snapshots: Holders,
    records: Vec<Weak<ViewRecord>>,
}

/// The views of a short period, so that a snapshot in it can be taken later.
pub struct ViewRecord {
    /// The beginning of the period. It is registered as a snapshot, which the owner must release.
    pub from: Timestamp,
    until: Timestamp,
    /// Each view that was replaced, with the timestamp that was published then.
    replaced: Mutex<Vec<(Timestamp, Arc<View>)>>,
}

/// The current view, the published timestamp, and who reads at which.
pub struct Views {
    state: Mutex<State>,
    /// Counts publications and view changes, so that a statement can tell without the lock that nothing changed.
    epoch: AtomicU64,
    /// The snapshots that are only kept for later: see [`crate::Txn::set_dormant`].
    pub(crate) dormant_count: AtomicU64,
}

/// The epoch of a snapshot that was taken as of an earlier time. It is never the current one.
const PAST_EPOCH: u64 = u64::MAX;

/// A registered snapshot. It must be given back with [`Views::release`].
pub struct Snapshot {
    /// It sees the commits up to this.
    pub timestamp: Timestamp,
    /// What it reads.
    pub view: Arc<View>,
    /// The epoch in which it was taken.
    pub epoch: u64,
}

impl Views {
    /// Starts with this view, everything up to `published` in it.
    pub fn new(view: View, published: Timestamp) -> Self {
        assert_eq!(view.layers.len(), 1, "a store starts with only its active memtable");
        let state =
            State { view: Arc::new(view), published, snapshots: Holders::default(), records: Vec::new() };
        Views { state: Mutex::new(state), epoch: AtomicU64::new(0), dormant_count: AtomicU64::new(0) }
    }

    /// Takes a snapshot (I2: one step).
    pub fn snapshot(&self) -> Snapshot {
        let mut state = lock(&self.state);
        let timestamp = state.published;
        state.snapshots.add(timestamp);
        Snapshot { timestamp, view: state.view.clone(), epoch: self.epoch.load(Ordering::Relaxed) }
    }

    /// A snapshot at a time of the caller's choice, which must not be above the published timestamp unless no commit can
    /// come up to it.
    pub fn snapshot_at(&self, timestamp: Timestamp) -> Snapshot {
        let mut state = lock(&self.state);
        state.snapshots.add(timestamp);
        Snapshot { timestamp, view: state.view.clone(), epoch: self.epoch.load(Ordering::Relaxed) }
    }

    /// Begins to record the views of the next microseconds.
    pub fn record(&self, micros: u64) -> Arc<ViewRecord> {
        let mut state = lock(&self.state);
        let from = state.published;
        let until = Timestamp::from_micros(from.micros() + micros);
        let record = Arc::new(ViewRecord { from, until, replaced: Mutex::default() });
        state.snapshots.add(from);
        state.records.retain(|record| record.strong_count() > 0);
        state.records.push(Arc::downgrade(&record));
        record
    }

    /// The snapshot that [`Views::snapshot`] would have given at a time, if the record has its view.
    pub fn recorded_snapshot(&self, record: &Arc<ViewRecord>, timestamp: Timestamp) -> Option<Snapshot> {
        let mut state = lock(&self.state);
        let is_recording = state.records.iter().any(|other| other.as_ptr() == Arc::as_ptr(record));
        let current = is_recording.then(|| (state.published, state.view.clone()));
        let replaced = lock(&record.replaced);
        let (_, view) =
            replaced.iter().chain(&current).find(|(last, _)| (record.from..=*last).contains(&timestamp))?;
        state.snapshots.add(timestamp);
        Some(Snapshot { timestamp, view: view.clone(), epoch: PAST_EPOCH })
    }

    /// Registers once more at a timestamp that somebody holds.
    pub fn hold(&self, timestamp: Timestamp) {
        let mut state = lock(&self.state);
        debug_assert!(
            state.snapshots.oldest().is_some_and(|it| it <= timestamp),
            "the versions of this snapshot may be gone"
        );
        state.snapshots.add(timestamp);
    }

    /// Gives a snapshot back.
    pub fn release(&self, timestamp: Timestamp) {
        lock(&self.state).snapshots.remove(timestamp);
    }

    /// Whether a snapshot taken now would differ from one of this epoch.
    #[inline]
    pub fn is_current(&self, epoch: u64) -> bool {
        self.epoch.load(Ordering::Acquire) == epoch
    }

    /// The newest view and the published timestamp, unregistered: for current reads and installs.
    pub fn current(&self) -> (Arc<View>, Timestamp) {
        let state = lock(&self.state);
        (state.view.clone(), state.published)
    }

    /// The published timestamp.
    pub fn published(&self) -> Timestamp {
        lock(&self.state).published
    }

    /// No snapshot, now or later, reads below this.
    pub fn oldest_snapshot(&self) -> Timestamp {
        let state = lock(&self.state);
        state.snapshots.oldest().map_or(state.published, |oldest| oldest.min(state.published))
    }

    /// Publishes commits up to `timestamp`: they are in the view's layers (I2).
    pub fn publish(&self, timestamp: Timestamp) {
        let mut state = lock(&self.state);
        assert!(timestamp >= state.published, "commits are published in order");
        state.published = timestamp;
        self.epoch.fetch_add(1, Ordering::Release);
    }

    /// Replaces the view by what `change` makes of it. Only whoever holds the install lock may change layers.
    pub fn replace(&self, change: impl FnOnce(&View) -> View) -> Arc<View> {
        let mut state = lock(&self.state);
        let new = Arc::new(change(&state.view));
        assert!(
            matches!(new.layers.first().map(|it| &**it), Some(Layer::Memtable(_))),
            "a view starts with the active memtable"
        );
        assert!(
            new.tree.state().commit_timestamp <= state.published,
            "the trees hold only published commits (I2)"
        );
        let old = std::mem::replace(&mut state.view, new);
        let published = state.published;
        state.records.retain(|record| {
            record.upgrade().is_some_and(|record| {
                lock(&record.replaced).push((published, old.clone()));
                published < record.until
            })
        });
        self.epoch.fetch_add(1, Ordering::Release);
        let view = state.view.clone();
        drop(state);
        // The old view may be the last holder of large layers: freed outside the lock.
        drop(old);
        view
    }

    /// Panics unless the current view holds only published commits and the registry of snapshots is in order.
    pub fn verify(&self) {
        let State { view, published, snapshots, .. } = &*lock(&self.state);
        assert!(
            view.tree.state().commit_timestamp <= *published,
            "the trees hold an unpublished commit (I2)"
        );
        let mut newer = *published;
        for layer in &view.layers {
            if let Layer::Run { timestamp, .. } | Layer::Spilled { timestamp, .. } = **layer {
                assert!(timestamp <= newer, "a layer is unpublished, or below an older one (I2)");
                newer = timestamp;
            }
        }
        assert!(snapshots.0.iter().is_sorted_by(|a, b| a.0 < b.0), "the oldest snapshot is not the first");
        assert!(
            snapshots.0.front().is_none_or(|it| it.1 > 0),
            "a released snapshot keeps old versions alive"
        );
    }

    /// Whether a snapshot is alive that may be in a read.
    pub(crate) fn has_readers(&self) -> bool {
        self.snapshot_count() > self.dormant_count.load(Ordering::Relaxed)
    }

    /// How many snapshots are alive.
    pub fn snapshot_count(&self) -> u64 {
        lock(&self.state).snapshots.0.iter().map(|&(_, count)| u64::from(count)).sum()
    }
}
