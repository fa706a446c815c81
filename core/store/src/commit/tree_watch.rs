//! Tells when trees were last written, and wakes a task at the next commit to them. It sees every commit, on followers too.

use super::queue::Commit;
use crate::store::Store;
use orrery_base::task::lock;
use orrery_base::{Timestamp, TreeId};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::task::Waker;

/// Stands for all sharded trees, which may have been written before any time that is published.
const ANY_SHARDED: TreeId = crate::sharded::SHARD_MAP;

/// Dropping it ends the watch.
pub struct TreeWatch {
    written_at: AtomicU64,
    /// What `written_at` was before.
    written_before: AtomicU64,
    waker: Mutex<Option<Waker>>,
}

#[derive(Default)]
pub(crate) struct TreeWatches {
    is_used: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    by_tree: BTreeMap<TreeId, Vec<Weak<TreeWatch>>>,
    /// After so many more watches, those that were dropped are removed.
    until_sweep: usize,
}

impl Store {
    pub fn watch_trees(&self, trees: impl IntoIterator<Item = TreeId>) -> Arc<TreeWatch> {
        // No commit is between its installation and its publication.
        let _installing = lock(&self.install);
        let watch = Arc::new(TreeWatch {
            written_at: self.published().0.into(),
            written_before: 0.into(),
            waker: Mutex::default(),
        });
        let state = &mut *lock(&self.tree_watches.state);
        if state.until_sweep == 0 {
            state.by_tree.values_mut().for_each(|all| all.retain(|it| it.strong_count() > 0));
            state.by_tree.retain(|_, all| !all.is_empty());
            state.until_sweep = 64 + state.by_tree.values().map(Vec::len).sum::<usize>();
        }
        state.until_sweep -= 1;
        trees
            .into_iter()
            .map(|tree| self.sharded_tree(tree).map_or(tree, |_| ANY_SHARDED))
            .for_each(|tree| state.by_tree.entry(tree).or_default().push(Arc::downgrade(&watch)));
        self.tree_watches.is_used.store(true, Ordering::Relaxed);
        watch
    }

    /// Ends the present watches of a tree as closing the store would, for a change that is no commit of this store.
    pub fn expire_watches(&self, tree: TreeId) {
        let (watches, mut wakers) = (lock(&self.tree_watches.state).by_tree.remove(&tree), Vec::new());
        for watch in watches.iter().flatten().filter_map(Weak::upgrade) {
            watch.record(Timestamp::MAX, &mut wakers);
        }
        wakers.into_iter().for_each(Waker::wake);
    }
}

impl TreeWatch {
    /// No later commit that is published has written or dropped one of the trees. It is [`Timestamp::MAX`] once it has expired or the store is closed.
    #[inline]
    pub fn written_at(&self) -> Timestamp {
        Timestamp(self.written_at.load(Ordering::SeqCst))
    }

    /// Whether the commit at `at` is the only one that has written the trees since [`TreeWatch::written_at`] was `before`.
    pub fn has_only(&self, at: Timestamp, before: Timestamp) -> bool {
        // The stores are in the other order, so a later commit shows in one of the two.
        self.written_at() == at && self.written_before.load(Ordering::SeqCst) == before.0
    }

    /// Whether it reports a write after every snapshot from now on. Whoever waits on it must take a new watch.
    pub fn has_expired(&self) -> bool {
        self.written_at() == Timestamp::MAX
    }

    /// Whether a commit after `snapshot` may have written one of the trees. If not, the next one wakes `waker`, in place of an earlier one.
    pub fn poll_after(&self, snapshot: Timestamp, waker: &Waker) -> bool {
        let mut waiting = lock(&self.waker);
        *waiting = (self.written_at() <= snapshot).then(|| waker.clone());
        waiting.is_none()
    }

    fn record(&self, at: Timestamp, wakers: &mut Vec<Waker>) {
        if at > self.written_at() {
            self.written_before.store(self.written_at().0, Ordering::SeqCst);
        }
        self.written_at.fetch_max(at.0, Ordering::SeqCst);
        wakers.extend(lock(&self.waker).take());
    }
}

impl TreeWatches {
    /// Before the commit is published. The wakers are for after that.
    #[inline]
    pub fn record(&self, commit: &Commit, wakers: &mut Vec<Waker>) {
        if !self.is_used.load(Ordering::Relaxed) {
            return;
        }
        let of_entry = commit.change_entry.iter().flat_map(|it| it.written_trees());
        self.record_trees(
            commit.writes.written_trees().chain(of_entry).chain([ANY_SHARDED]),
            commit.timestamp,
            wakers,
        );
    }

    /// Likewise before a time is published without a commit.
    pub fn record_sharded(&self, at: Timestamp) -> Vec<Waker> {
        let mut wakers = Vec::new();
        self.record_trees([ANY_SHARDED].into_iter(), at, &mut wakers);
        wakers
    }

    fn record_trees(&self, trees: impl Iterator<Item = TreeId>, at: Timestamp, wakers: &mut Vec<Waker>) {
        let by_tree = &mut lock(&self.state).by_tree;
        for tree in trees {
            if let Some(watches) = by_tree.get_mut(&tree) {
                watches.retain(|it| it.upgrade().inspect(|it| it.record(at, wakers)).is_some());
            }
        }
    }

    pub fn close(&self) {
        let mut wakers = Vec::new();
        for watch in lock(&self.state).by_tree.values().flatten().filter_map(Weak::upgrade) {
            watch.record(Timestamp::MAX, &mut wakers);
        }
        wakers.into_iter().for_each(Waker::wake);
    }
}
