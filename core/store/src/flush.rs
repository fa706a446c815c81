//! Puts a checkpoint off while it would rewrite many leaves for few changes, as random keys make it do. A full memtable is then
//! *flushed* to a sorted run on the disk ([`crate::mem::spill::flushed`]), and one checkpoint merges many such runs.
//!
//! - FLUSH1: no superblock reaches a flushed run and none is synced. The log stays until the checkpoint, and recovery replays it.
//! - FLUSH2: a run has every version of the layers that it replaces, so no snapshot and no history can tell the difference.
//! - FLUSH3: no run replaces a layer that a checkpoint has claimed.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, Weak};

use orrery_base::task::lock;
use orrery_base::{Cx, Result, SqlState, buggify, probe};

use crate::mem::spill::flushed::FlushedRun;
use crate::mem::view::{Layer, View};
use crate::replica::Replica;
use crate::{AsyncMutex, CheckpointReason, CheckpointReport, Store};

/// A read by key asks the filter of each run, and a scan reads each.
const RUN_COUNT_MAX: usize = 24;
/// A checkpoint is put off while it would write more than this for each byte that it merges.
const AMPLIFICATION_MAX: u64 = 2;
/// A smaller one is never put off.
const CHECKPOINT_BYTES_MIN: u64 = 8 << 20;
/// Beside flushed runs the log may grow to so many times its default budget.
pub(crate) const LOG_FACTOR: u64 = 3;
/// After scans have paid more than the runs saved, so many checkpoints pass without any.
const PAUSE_COUNT: u64 = 8;

#[derive(Default)]
pub(crate) struct Flushing {
    /// What recent checkpoints wrote, of those that rewrote much.
    expected_bytes: AtomicU64,
    paused_count: AtomicU64,
    has_merged_runs: AtomicBool,
    turn: AsyncMutex,
    /// The layers of the last checkpoint that began. It is changed and read under the install lock.
    claimed: Mutex<Vec<Weak<Layer>>>,
}

impl Flushing {
    pub(crate) fn claim(&self, layers: &[Arc<Layer>]) {
        *lock(&self.claimed) = layers.iter().map(Arc::downgrade).collect();
    }

    fn is_claimed(&self, layer: &Arc<Layer>) -> bool {
        lock(&self.claimed).iter().any(|claimed| claimed.as_ptr() == Arc::as_ptr(layer))
    }

    pub(crate) fn record_checkpoint(
        &self,
        reason: CheckpointReason,
        layers: &[Arc<Layer>],
        report: &CheckpointReport,
    ) {
        let merged_bytes: u64 = layers.iter().map(|layer| layer.footprint().bytes).sum();
        let rewritten_bytes =
            if report.bytes_written >= AMPLIFICATION_MAX * merged_bytes { report.bytes_written } else { 0 };
        self.expected_bytes.store(rewritten_bytes.max(self.expected_bytes.load(Relaxed) / 4 * 3), Relaxed);
        let paused_count = if reason == CheckpointReason::Scans {
            PAUSE_COUNT
        } else {
            self.paused_count.load(Relaxed).saturating_sub(1)
        };
        self.paused_count.store(paused_count, Relaxed);
        self.has_merged_runs.store(layers.iter().any(|layer| layer.flushed().is_some()), Relaxed);
    }

    /// Whether the last checkpoint did. Their log is kept until the next one.
    pub(crate) fn has_merged_runs(&self) -> bool {
        self.has_merged_runs.load(Relaxed)
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Flusher<'a> {
    store: &'a Store,
}

impl Store {
    pub(crate) fn flusher(&self) -> Flusher<'_> {
        Flusher { store: self }
    }
}

impl Flusher<'_> {
    /// Frees the memtables' memory if that is cheaper than a checkpoint, and says whether it did.
    /// Errors: the disk's.
    pub(crate) async fn flush_if_cheaper(self, cx: &Cx) -> Result<bool> {
        let store = self.store;
        let _turn = store.flushing.turn.enter().await;
        let view = store.views.current().0;
        let expected_bytes = store.flushing.expected_bytes.load(Relaxed);
        let is_cheaper = expected_bytes
            >= CHECKPOINT_BYTES_MIN.max(AMPLIFICATION_MAX * view.footprint().bytes)
            && store.flushing.paused_count.load(Relaxed) == 0;
        let filter_bytes: u64 = view.flushed_runs().map(FlushedRun::byte_count).sum();
        let has_room = view.flushed_runs().count() < RUN_COUNT_MAX
            && filter_bytes < store.memtable_budget() / 2
            && !store.is_log_full(true);
        drop(view);
        if !has_room || !is_cheaper && !buggify!(store.hooks, "checkpoint: a flush in its place") {
            return Ok(false);
        }
        // Anything that cannot be flushed calls for a checkpoint anyway.
        self.flush(cx, true).await
    }

    /// A checkpoint that merges many runs takes longer than the memtables last, so a writer flushes them meanwhile. Errors: the disk's.
    pub(crate) async fn flush_beside_checkpoint(self, cx: &Cx) -> Result<()> {
        let Some(_turn) = self.store.flushing.turn.try_enter() else { return Ok(()) };
        let view = self.store.views.current().0;
        let is_due = (1..2 * RUN_COUNT_MAX).contains(&view.flushed_runs().count())
            && view.active().byte_count() >= self.store.memtable_budget() / 4 * 3;
        drop(view);
        if is_due && self.flush(cx, false).await? {
            probe!(self.store.hooks, "memtable: flushed beside a checkpoint");
        }
        Ok(())
    }

    pub(crate) fn is_replay_over_budget(self) -> bool {
        self.store.views.current().0.active().byte_count() > 2 * self.store.memtable_budget()
    }

    /// Keeps the replay of a long log within the memtables' budget.
    pub(crate) async fn flush_replayed(self, cx: &Cx) -> Result<()> {
        self.flush(cx, false).await.map(drop)
    }

    /// Flushes the newest layers that are in memory and only put and delete keys. With `is_all`, only if there are no others.
    async fn flush(self, cx: &Cx, is_all: bool) -> Result<bool> {
        let store = self.store;
        let is_allowed =
            !store.is_poisoned() && !store.replica.get().is_some_and(Replica::has_unlogged_layers);
        if !is_allowed || store.options.in_memory || store.options.read_only {
            return Ok(false);
        }
        let (layers, older, newest) = {
            let _installing = lock(&store.install);
            let mut layers = store.freeze();
            let count = layers
                .iter()
                .take_while(|layer| layer.can_be_flushed() && !store.flushing.is_claimed(layer))
                .count();
            let older = layers.split_off(count);
            (layers, older, store.views.published())
        };
        if layers.is_empty() || is_all && older.iter().any(|layer| layer.flushed().is_none()) {
            return Ok(false);
        }
        drop(older);
        store.gauges.memtables.saw(store.views.current().0.byte_count());
        let written = async {
            store.reserve_for_spill(cx, FlushedRun::footprint_of(&layers)).await?;
            FlushedRun::write(&store.pages, cx, &layers, newest).await
        };
        let run = match written.await {
            // A checkpoint needs neither the space, nor a value for all versions of a key.
            Err(error) if matches!(error.code(), SqlState::DISK_FULL | SqlState::PROGRAM_LIMIT_EXCEEDED) => {
                return Ok(false);
            }
            written => Arc::new(Layer::Flushed(Box::new(written?))),
        };
        probe!(store.hooks, "memtable: flushed to a sorted run");
        let _installing = lock(&store.install);
        let first = store.views.current().0.layers.iter().position(|layer| Arc::ptr_eq(layer, &layers[0]));
        let Some(first) = first.filter(|_| !store.flushing.is_claimed(&layers[0])) else { return Ok(false) };
        store.views.replace(|view| {
            let mut view = view.clone();
            view.layers.splice(first..first + layers.len(), [run]);
            view
        });
        Ok(true)
    }

    /// Whether scans have read as much of flushed runs as the checkpoint would write.
    pub(crate) fn is_merge_due(self, view: &View) -> bool {
        let read_bytes = view.flushed_runs().map(FlushedRun::scanned_unit_count).sum::<u64>()
            * self.store.pages.page_unit_bytes() as u64;
        read_bytes >= CHECKPOINT_BYTES_MIN.max(self.store.flushing.expected_bytes.load(Relaxed))
    }
}
