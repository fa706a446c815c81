//! The archive of a plain store. After each recovery it must continue without a gap, unless the disk was full or
//! damaged, and its restore must have the store's rows.

use super::{Run, Slot, Stop};
use crate::archive::{catch_up, restored};
use crate::workload::kv::{self, Shared};
use orrery_base::Timestamp;
use orrery_base::rng::Rng;
use orrery_base::task::{Task, lock};
use orrery_store::Store;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Run {
    pub(super) fn start_archiver(&mut self, shared: &Arc<Shared>) {
        let mut rng = Rng::fork(self.seed, &format!("archiver-{}", self.epoch));
        // In some epochs the archive is out of reach.
        if !self.knobs.store.is_archived || rng.chance(1, 4) {
            return;
        }
        let (shared, archive) = (shared.clone(), self.archive.clone());
        let pause_max = self.knobs.checkpoint_pause_micros_max;
        let task = Task::new(self.hooks.clone(), move |cx| async move {
            while !shared.stop_checkpoints.load(Ordering::Relaxed) {
                // What fails is tried again, and the next recovery checks the result.
                drop(catch_up(&cx, &shared.store, &archive).await);
                kv::pause(&cx, rng.range(1..pause_max)).await;
            }
        });
        self.sim.spawn("archiver", task);
    }

    pub(super) fn judge_archive(&mut self, store: &Arc<Store>) -> Result<(), Stop> {
        if !self.knobs.store.is_archived || self.injured || store.is_poisoned() {
            return Ok(());
        }
        let slot: Slot<(u64, Timestamp)> = Arc::default();
        let (into, store, archive) = (slot.clone(), store.clone(), self.archive.clone());
        let task = Task::new(self.hooks.clone(), |cx| async move {
            let caught_up = catch_up(&cx, &store, &archive).await;
            let hashed = caught_up.and(store.hash_rows(&cx).await);
            *lock(&into) = Some(hashed);
        });
        self.set_faults(false);
        let id = self.sim.spawn("archive check", task);
        self.finish(id, "the archive")?;
        self.set_faults(true);
        let hashed = lock(&slot).take().expect("the task has ended");
        let (hash, _) =
            hashed.map_err(|error| Stop::Wrong(format!("the archive cannot catch up: {error:?}")))?;
        self.count("sim: archives restored", 1);
        let archive = lock(&self.archive);
        // A buggify point makes such checkpoints too, and they give up the log as if the disk were full.
        let full_count =
            self.sim.disk.counts.full_count + self.hooks.probe_count("checkpoint: in parts on a full disk");
        if archive.gap_count > full_count {
            return Err(Stop::Wrong("the log does not continue from the archive's end".into()));
        }
        let found =
            restored(&archive.blocks, Timestamp::MAX, |cx, store| async move { store.hash_rows(&cx).await });
        match found.map_err(Stop::Wrong)?.0 == hash {
            true => Ok(()),
            false => Err(Stop::Wrong("the archive gives other rows than the store has".into())),
        }
    }
}
