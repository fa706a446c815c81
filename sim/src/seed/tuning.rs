//! The run of `--workload tuning`: epochs of `workload/tuning.rs` beside the engine's own housekeeping, each ended by a crash. The decisions
//! that a recovery finds go into the trace, so two runs of a seed have one hash only if they decide alike. `--workload bookings` and `vectors` run in the same way.

use super::{Run, Slot, Stop};
use crate::knobs::Workload;
use crate::simulator::Step;
use crate::workload::erasure;
use crate::workload::tuning::{self, Findings, Shared};
use crate::workload::{bookings, changes, columns, forecasts, vectors};
use orrery_base::rng::Rng;
use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Result};
use orrery_engine::{Database, DatabaseOptions};
use orrery_store::Durability;
use std::sync::{Arc, Mutex};

const EPOCH_COUNT: u64 = 3;
/// Statements of users in an epoch, at most.
const OP_COUNT_MAX: u64 = 200;
/// Steps in which an epoch's statements end many times over.
const STEP_COUNT_MAX: u64 = 5_000_000;

/// What is counted of a recovery's decisions: a kind or a state, and its probe.
const PROBES: [(&str, &str); 9] = [
    ("warm up", "tuning: caches warmed up"),
    ("setting", "tuning: a setting tried"),
    ("create index", "tuning: an index built"),
    ("keep index", "tuning: an index judged"),
    ("guard", "tuning: a plan tried again"),
    ("trial", "tuning: a rival plan has won"),
    ("estimates", "tuning: a plan changed by corrections"),
    ("undone", "tuning: a decision undone"),
    ("reverted", "tuning: a decision reverted"),
];

impl Run {
    pub(super) fn run_tuning(&mut self) -> Result<(), Stop> {
        let findings = Arc::new(Mutex::new(Findings::default()));
        lock(&findings).legal = self.legal(true);
        loop {
            self.set_faults(false);
            let (shared, decisions) = self.open_tuned(&findings)?;
            for [kind, state, all] in decisions {
                self.sim.event("tuning", format_args!("{all}"));
                let probes = PROBES.iter().filter(|it| it.0 == kind || it.0 == state);
                probes.for_each(|it| self.count(it.1, u64::from(self.epoch == EPOCH_COUNT)));
            }
            if self.knobs.workload == Workload::Erasure {
                self.judge_erasures(&shared.db)?;
            }
            self.judge_objects(&shared.db)?;
            self.count("sim: recoveries checked", u64::from(self.epoch > 0));
            if self.epoch == EPOCH_COUNT {
                return Ok(());
            }
            self.epoch += 1;
            self.set_faults(true);
            self.work_tuned(&shared)?;
            self.die();
        }
    }

    fn open_tuned(&mut self, findings: &Arc<Mutex<Findings>>) -> Result<(Shared, Vec<[String; 3]>), Stop> {
        let (slot, findings): (Slot<_>, _) = (Arc::default(), findings.clone());
        let (into, is_new, mut store) = (slot.clone(), self.epoch == 0, self.knobs.store.clone());
        if self.knobs.workload != Workload::Changes {
            store.durability = Durability::Full;
        }
        store.object_store = Some(self.objects.clone());
        let (workload, seed) = (self.knobs.workload, self.seed);
        if workload == Workload::Forecasts {
            // Sizes that are given are not tuned.
            (store.pool_budget_bytes, store.memtable_budget_bytes) = (forecasts::POOL_BYTES, 0);
            (store.memory_bytes, store.page_unit_bytes) = (4 * forecasts::POOL_BYTES, forecasts::PAGE_BYTES);
        }
        let open = async move |cx: &Cx| -> Result<_> {
            let options = DatabaseOptions { store, ..Default::default() };
            let shared = Shared { db: cx.run(Database::open(cx.hooks().clone(), options)).await?, findings };
            match (is_new, workload) {
                (true, Workload::Bookings) => bookings::prepare(cx, &shared.db).await?,
                (true, Workload::Vectors) => vectors::prepare(cx, &shared.db).await?,
                (true, Workload::Columns) => columns::prepare(cx, &shared.db).await?,
                (false, Workload::Columns) => columns::inspect(cx, &shared.db).await?,
                (true, Workload::Changes) => changes::prepare(cx, &shared.db, seed).await?,
                (false, Workload::Changes) => changes::inspect(cx, &shared.db, seed).await?,
                (true, Workload::Erasure) => erasure::prepare(cx, &shared.db).await?,
                (true, Workload::Forecasts) => forecasts::prepare(cx, &shared.db).await?,
                (false, Workload::Forecasts) => forecasts::inspect(cx, &shared).await?,
                (true, _) => tuning::prepare(cx, &shared.db).await?,
                (false, Workload::Bookings) => bookings::inspect(cx, &shared).await?,
                (false, _) => {}
            }
            let decisions = tuning::inspect(cx, &shared).await?;
            Ok((shared, decisions))
        };
        let task = Task::new(self.hooks.clone(), |cx| async move {
            let answer = open(&cx).await;
            *lock(&into) = Some(answer);
        });
        let actor = self.sim.spawn("recovery", task);
        self.finish(actor, "recovery")?;
        let answer = lock(&slot).take().expect("the task has ended");
        answer.map_err(|error| Stop::Wrong(format!("after a recovery: {error:?}")))
    }

    fn work_tuned(&mut self, shared: &Shared) -> Result<(), Stop> {
        let (seed, epoch, count) = (self.seed, self.epoch, self.knobs.session_count);
        let has_days = self.knobs.workload == Workload::Forecasts;
        let rng = |who: &str| Rng::fork(seed, &format!("{who}-{epoch}"));
        for place in 0..if has_days { 1 } else { count } {
            let (name, shared) = (format!("user{place}"), shared.clone());
            let rng = rng(&name);
            let task = match self.knobs.workload {
                Workload::Bookings => Task::new(self.hooks.clone(), |cx| bookings::user(cx, shared, rng)),
                Workload::Vectors => Task::new(self.hooks.clone(), |cx| vectors::user(cx, shared, rng)),
                Workload::Columns => Task::new(self.hooks.clone(), |cx| columns::user(cx, shared, rng)),
                Workload::Changes => {
                    Task::new(self.hooks.clone(), move |cx| changes::user(cx, shared, seed, rng))
                }
                Workload::Erasure => Task::new(self.hooks.clone(), |cx| erasure::user(cx, shared, rng)),
                Workload::Forecasts => Task::new(self.hooks.clone(), |cx| forecasts::user(cx, shared, rng)),
                _ => Task::new(self.hooks.clone(), move |cx| tuning::user(cx, shared, (place, count), rng)),
            };
            self.sim.spawn(name, task);
        }
        if self.knobs.workload == Workload::Changes {
            let (shared, rng) = (shared.clone(), rng("subscriber"));
            self.sim.spawn(
                "subscriber",
                Task::new(self.hooks.clone(), |cx| changes::subscriber(cx, shared, rng)),
            );
        }
        let (own, rng) = (shared.clone(), rng("operator"));
        let task = match self.knobs.workload {
            Workload::Bookings => Task::new(self.hooks.clone(), |cx| bookings::operator(cx, own, rng)),
            Workload::Vectors => Task::new(self.hooks.clone(), |cx| vectors::operator(cx, own, rng)),
            Workload::Columns => Task::new(self.hooks.clone(), |cx| columns::operator(cx, own, rng)),
            Workload::Changes => {
                Task::new(self.hooks.clone(), move |cx| changes::operator(cx, own, seed, rng))
            }
            Workload::Erasure => Task::new(self.hooks.clone(), |cx| erasure::operator(cx, own, rng)),
            Workload::Forecasts => Task::new(self.hooks.clone(), |cx| forecasts::operator(cx, own, rng)),
            _ => Task::new(self.hooks.clone(), |cx| tuning::operator(cx, own, rng)),
        };
        self.sim.spawn("operator", task);
        self.start_tier_changes(shared);
        let background_tasks = shared.db.housekeeping();
        let task = Task::new(self.hooks.clone(), |cx| async move { drop(cx.run(background_tasks).await) });
        self.sim.spawn("housekeeping", task);

        let op_count_max = if has_days { forecasts::STEP_COUNT } else { OP_COUNT_MAX };
        let last = lock(&shared.findings).op_count + self.rng.range(op_count_max / 2..op_count_max);
        for _ in 0..STEP_COUNT_MAX {
            self.maybe_set_clock();
            if matches!(self.sim.step(), Step::Stuck | Step::Idle) {
                break;
            }
            shared.db.store().verify();
            let (mut findings, now) = (lock(&shared.findings), self.sim.now());
            let (earliest, latest) = findings.clock_range.get_or_insert((now, now));
            (*earliest, *latest) = (now.min(*earliest), now.max(*latest));
            self.log.op_count = findings.op_count;
            if let Some(failure) = findings.failures.first() {
                return Err(Stop::Wrong(failure.clone()));
            }
            if findings.op_count >= last || shared.db.store().is_poisoned() {
                return Ok(());
            }
        }
        Err(self.stuck())
    }
}
