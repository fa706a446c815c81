//! The end of a commit: landed write sets go into the memtable in log order, then are published once, then their locks
//! are released and their owners woken (I2). One at a time, under the install lock; so is everything that changes the
//! layers of a view.

use super::queue::{Commit, Item, Landed};
use crate::mem::memtable::Memtable;
use crate::mem::sealed::SealedWrites;
use crate::mem::view::{Layer, View};
use crate::store::Store;
use orrery_base::task::lock;
use orrery_base::{Timestamp, probe};
use std::sync::Arc;
use std::task::Waker;

/// Layers over the trees beyond which a large commit is copied into the memtable instead of becoming one more.
const LAYER_COUNT_MAX: usize = 8;

impl Store {
    /// Installs everything that landed.
    pub(crate) fn install_landed(&self) {
        let mut wakers = Vec::new();
        {
            let _installing = lock(&self.install);
            let mut next = lock(&self.sequencer).landed.pop_front();
            while let Some(landed) = next {
                next = self.install_one(landed, &mut wakers);
            }
        }
        let any = !wakers.is_empty();
        wakers.into_iter().for_each(Waker::wake);
        if any || self.options.in_memory {
            self.nudge_housekeeping();
        }
    }

    /// Gives the next one.
    fn install_one(&self, landed: Landed, wakers: &mut Vec<Waker>) -> Option<Landed> {
        let mut newest = None;
        for commit in landed.items.iter().filter_map(|item| item.commit.as_ref()) {
            self.install_commit(commit);
            newest = Some(commit.timestamp);
        }
        if let Some(timestamp) = newest {
            self.views.publish(timestamp);
        }
        let next = {
            let mut sequencer = lock(&self.sequencer);
            assert!(
                landed.end.batch_no >= sequencer.installed.batch_no,
                "batches are installed in log order"
            );
            sequencer.installed = landed.end;
            if !sequencer.unsealed.is_empty() {
                for item in landed.items.iter().filter(|it| it.commit.is_some()) {
                    sequencer.unsealed.remove(&item.txn);
                }
            }
            sequencer.landed.pop_front()
        };
        wakers.extend(landed.items.into_iter().filter_map(|item| self.complete(item)));
        next
    }

    /// An item is published: its locks go, and its owner is to be woken.
    #[inline]
    pub(crate) fn complete(&self, mut item: Item) -> Option<Waker> {
        let timestamp = item.commit.as_ref().map_or(Timestamp::ZERO, |it| it.timestamp);
        if let Some(commit) = &mut item.commit {
            commit.locks.release_all(&self.locks, item.txn);
            self.counters.commits.add(1);
        }
        if item.slot.is_abandoned() {
            probe!(self.hooks, "commit: completed after its task was dropped");
        }
        item.slot.settle(Ok(timestamp))
    }

    pub(crate) fn install_commit(&self, commit: &Commit) {
        let (view, _) = self.views.current();
        let has_pieces = !commit.writes.pieces().0.is_empty();
        if has_pieces || (commit.is_adopted && view.layers.len() < LAYER_COUNT_MAX) {
            self.adopt(commit.writes.clone(), commit.timestamp);
        } else {
            let oldest = self.oldest_readable();
            view.active().install(&commit.writes, commit.timestamp, oldest, &self.hooks);
        }
    }

    /// Makes a large commit a layer of its own, between the active memtable so far and a new one. Under the install
    /// lock (recovery has the store to itself).
    pub(crate) fn adopt(&self, writes: Arc<SealedWrites>, timestamp: Timestamp) {
        probe!(self.hooks, "memtable: large commit adopted as a run");
        let budget = self.memtable_budget();
        self.views.replace(|view| {
            let mut layers = vec![new_memtable(timestamp, budget)];
            layers.extend(Layer::of_commit(&writes, timestamp));
            layers.extend(view.layers.iter().filter(|layer| !is_empty(layer)).cloned());
            View { layers, tree: view.tree.clone() }
        });
    }

    /// Puts a new active memtable in front. Gives the layers behind it. Under the install lock.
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
        view.layers[1..].to_vec()
    }
}

fn new_memtable(base: Timestamp, budget: u64) -> Arc<Layer> {
    Arc::new(Layer::Memtable(Memtable::in_front_of(base, budget)))
}

fn is_empty(layer: &Layer) -> bool {
    matches!(layer, Layer::Memtable(table) if table.is_empty())
}
