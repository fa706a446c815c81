//! In half of the seeds of the workloads `columns` and `erasure`, tables keep changing their tiers. Beside those workloads' own
//! checks, no object may be missing when it is read, and after a recovery and a checkpoint none may be left over.

use super::{Run, Slot, Stop};
use crate::knobs::Workload;
use crate::workload::kv;
use crate::workload::tuning::{Shared, note, query};
use orrery_base::SqlState;
use orrery_base::rng::Rng;
use orrery_base::task::{Task, lock};
use orrery_engine::Database;

const PAUSE_MICROS_MAX: u64 = 200_000;

impl Run {
    fn tiered_tables(&self) -> &'static [&'static str] {
        match self.knobs.workload {
            _ if self.seed.is_multiple_of(2) => &[],
            Workload::Columns => &["by_column"],
            Workload::Erasure => &["people", "visits"],
            _ => &[],
        }
    }

    pub(super) fn start_tier_changes(&mut self, shared: &Shared) {
        let (tables, shared) = (self.tiered_tables(), shared.clone());
        if tables.is_empty() {
            return;
        }
        let mut rng = Rng::fork(self.seed, &format!("tiers-{}", self.epoch));
        let task = Task::new(self.hooks.clone(), |cx| async move {
            let session = shared.db.session();
            loop {
                kv::pause(&cx, rng.range(1..PAUSE_MICROS_MAX)).await;
                let tier =
                    rng.pick(&["memory", "cached", "uncached", "object", "object", "object", "object"]);
                let change = format!("ALTER TABLE {} SET (tier = {tier})", rng.pick(tables));
                let statement = if rng.chance(1, 3) { &change } else { "CHECKPOINT" };
                if let Err(error) = query(&cx, &session, statement).await {
                    note(
                        &shared,
                        "a change of tiers",
                        &error,
                        &[SqlState::DEADLOCK_DETECTED, SqlState::SERIALIZATION_FAILURE],
                    );
                }
            }
        });
        self.sim.spawn("tiers", task);
    }

    pub(super) fn judge_objects(&mut self, db: &Database) -> Result<(), Stop> {
        if self.tiered_tables().is_empty() {
            return Ok(());
        }
        let slot = Slot::default();
        let (into, checkpoint) = (slot.clone(), db.checkpoint());
        let task = Task::new(self.hooks.clone(), |cx| async move {
            let outcome = cx.run(checkpoint).await;
            *lock(&into) = Some(outcome);
        });
        let actor = self.sim.spawn("object check", task);
        self.finish(actor, "the check of objects")?;
        let outcome = lock(&slot).take().expect("the task has ended");
        outcome.map_err(|error| Stop::Wrong(format!("objects: {error:?}")))?;
        let (objects, version) = (lock(&self.objects.0), db.store().pages().current());
        if let Some(key) = &objects.missed {
            return Err(Stop::Wrong(format!("{key} was needed after it was removed")));
        }
        // Each has one part, and beside them is the owner's name.
        let tree_count = version.trees().filter(|it| version.is_remote(*it)).count();
        match objects.contents.len() == tree_count + tree_count.min(1) {
            true => Ok(()),
            false => Err(Stop::Wrong(format!(
                "{tree_count} trees are remote, but the objects are {:?}",
                objects.contents.keys()
            ))),
        }
    }
}
