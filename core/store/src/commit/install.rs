//! The last step of a commit: written batches go into the memtable in log order, their newest timestamp is
//! published to MVCC readers, and then their locks are released and their clients woken (I2).
//!
//! All of this happens under the install lock, as does every other change to the layers of a view.

use super::queue::{Commit, Item, WrittenBatch};
use crate::mem::memtable::Memtable;
use crate::mem::sealed::SealedWrites;
use crate::mem::view::{Layer, View};
use crate::store::Store;
use orrery_base::task::lock;
use orrery_base::{Timestamp, probe};
use std::sync::Arc;
use std::task::Waker;

/// With this many layers over the trees, a large commit is copied into the memtable instead of becoming
/// another layer.
const LAYER_COUNT_MAX: usize = 8;

impl Store {
    /// Installs every batch that has been written.
    pub(crate) fn install_written(&self) {
        let mut wakers = Vec::new();
        {
            let _installing = lock(&self.install);
            let mut next = lock(&self.sequencer).written.pop_front();
            while let Some(written) = next {
                next = self.install_one(written, &mut wakers);
            }
        }
        let any = !wakers.is_empty();
        wakers.into_iter().for_each(Waker::wake);
        if any || self.options.in_memory {
            self.nudge_housekeeping();
        }
    }

    /// Installs one batch, and returns the next one.
    fn install_one(&self, written: WrittenBatch, wakers: &mut Vec<Waker>) -> Option<WrittenBatch> {
        let newest = self.install_and_publish(written.items.iter().filter_map(|item| item.commit.as_ref()));
        let next = {
            let mut sequencer = lock(&self.sequencer);
            assert!(
                written.end.batch_no >= sequencer.installed.batch_no,
                "batches are installed in log order"
            );
            assert!(newest <= Some(sequencer.last_timestamp), "only a sequenced commit is published");
            sequencer.installed = written.end;
            if !sequencer.unsealed.is_empty() {
                for item in written.items.iter().filter(|it| it.commit.is_some()) {
                    sequencer.unsealed.remove(&item.txn);
                }
            }
            sequencer.written.pop_front()
        };
        wakers.extend(written.items.into_iter().filter_map(|item| self.complete(item)));
        next
    }

    /// Releases the locks of a published item, and returns the waker of its client.
    #[inline]
    pub(crate) fn complete(&self, mut item: Item) -> Option<Waker> {
        let timestamp = item.commit.as_ref().map_or(Timestamp::ZERO, |it| it.timestamp);
        if let Some(commit) = &mut item.commit {
            if let Some(transition) = &mut commit.locks.transition {
                transition.is_committed = true;
            }
            if let Some(moves) = commit.locks.moves.take() {
                self.moves.publish(*moves, timestamp, self.views.oldest_snapshot());
            }
            commit.locks.release_all(&self.locks, item.txn);
            self.counters.commits.add(1);
        }
        if item.slot.is_abandoned() {
            probe!(self.hooks, "commit: completed after its task was dropped");
        }
        item.slot.settle(Ok(timestamp))
    }

    /// Makes durable commits visible, and returns the newest timestamp. Every commit comes this way: from group
    /// commit, from Raft, from a snapshot and from recovery. The caller holds the install lock.
    pub(crate) fn install_and_publish<'a>(
        &self,
        commits: impl IntoIterator<Item = &'a Commit>,
    ) -> Option<Timestamp> {
        let (mut newest, mut wakers) = (None, Vec::new());
        for commit in commits {
            assert!(newest < Some(commit.timestamp), "commits are installed in timestamp order (I2)");
            self.install_commit(commit);
            self.tree_watches.record(commit, &mut wakers);
            self.sharding.last_commit.store(commit.timestamp.0, std::sync::atomic::Ordering::Release);
            newest = Some(commit.timestamp);
        }
        newest.inspect(|timestamp| self.views.publish(*timestamp));
        wakers.into_iter().for_each(Waker::wake);
        newest
    }

    fn install_commit(&self, commit: &Commit) {
        let (view, _) = self.views.current();
        debug_assert!(
            commit.timestamp > self.views.published(),
            "no snapshot sees a commit before it is installed (I2)"
        );
        self.watches.record(&commit.writes, commit.timestamp);
        self.scrubber().notice_erasure(commit);
        self.change_order.notice(&commit.writes);
        if let Some(entry) = &commit.change_entry {
            view.active().install(entry, commit.timestamp, self.oldest_readable(), &self.hooks);
        }
        let has_pieces = !commit.writes.pieces().0.is_empty();
        let has_ranges = !commit.writes.deleted_ranges().is_empty();
        if has_pieces || has_ranges || (commit.is_adopted && view.unflushed_layer_count() < LAYER_COUNT_MAX) {
            self.adopt(commit.writes.clone(), commit.timestamp);
        } else {
            let oldest = self.oldest_readable();
            view.active().install(&commit.writes, commit.timestamp, oldest, &self.hooks);
        }
    }

    /// Makes a large commit a layer of its own, between the current active memtable and a new one. The caller
    /// holds the install lock.
    fn adopt(&self, writes: Arc<SealedWrites>, timestamp: Timestamp) {
        probe!(self.hooks, "memtable: large commit adopted as a run");
        let budget = self.memtable_budget();
        self.views.replace(|view| {
            let mut layers = vec![new_memtable(timestamp, budget)];
            layers.extend(Layer::of_commit(&writes, timestamp));
            layers.extend(view.layers.iter().filter(|layer| !is_empty(layer)).cloned());
            View { layers, tree: view.tree.clone() }
        });
    }

    /// Freezes the active memtable by putting a new one in front of it, and returns all frozen layers. The
    /// caller holds the install lock.
    pub(crate) fn freeze(&self) -> Vec<Arc<Layer>> {
        let (budget, published) = (self.memtable_budget(), self.views.published());
        let view = self.views.replace(|view| {
            if is_empty(&view.layers[0]) {
                return view.clone();
            }
            let mut layers = vec![new_memtable(published, budget)];
            layers.extend(view.layers.iter().cloned());
            View { layers, tree: view.tree.clone() }
        });
        debug_assert!(view.active().is_empty(), "no commit is installed while the memtable is frozen");
        view.layers[1..].to_vec()
    }
}

fn new_memtable(base: Timestamp, budget: u64) -> Arc<Layer> {
    Arc::new(Layer::Memtable(Memtable::in_front_of(base, budget)))
}

fn is_empty(layer: &Layer) -> bool {
    matches!(layer, Layer::Memtable(table) if table.is_empty())
}
