//! One seed: epochs of sessions at work, each ended by a crash (or a clean close), a recovery, and the checkers.
//!
//! The run of an epoch: open (recovering what the last one left; that may crash too), compare what is there with the
//! history, check the history, walk the structure; then sessions, a checkpointer and faults until the crash.

mod archive;
mod end;
mod erasure;
mod tiers;
mod trouble;
mod tuning;

pub use trouble::Trouble;
pub(crate) use trouble::turn_off;

use crate::check;
use crate::disk::Disk;
use crate::history::{History, Key, State, ValueId};
use crate::injure::Injury;
use crate::knobs::{Knobs, Workload};
use crate::report::{SeedOutcome, SeedReport};
use crate::simulator::{ActorId, Simulator, Step};
use crate::trace::Trace;
use crate::workload::kv::{self, Log, Shared};
use crate::workload::{Everything, interval, rows, schema, sql, tables};
use orrery_base::kv::{Isolation, KeyRange, ReadMode, Transaction};
use orrery_base::rng::Rng;
use orrery_base::sim_hooks::InjectedBug;
use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Error, Result, SimHooks, Timestamp};
use orrery_cipher::KeyChange;
use orrery_engine::{Database, DatabaseOptions};
use orrery_store::{Durability, Store, StoreOptions, TxnOptions};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// How to run a seed.
#[derive(Clone, Debug, Default)]
pub struct SeedOptions {
    /// Keep the lines of the trace.
    pub keep_trace: bool,
    /// The injected bug; builds without debug assertions ignore it.
    pub bug: Option<InjectedBug>,
    /// Enter here, whatever the seed says.
    pub workload: Option<Workload>,
    /// Run no more operations than this: shrinking.
    pub op_count_max: Option<u64>,
    /// Turn one source of trouble off: shrinking.
    pub without: Vec<Trouble>,
    /// After a recovery, take one row for another: the checkers must say so.
    pub canary: bool,
}

/// Runs one seed from beginning to end.
pub fn run_seed(seed: u64, options: &SeedOptions) -> SeedReport {
    match options.workload {
        Some(Workload::Raft) => return crate::raft::run_seed(seed, options),
        Some(Workload::Shards) => return crate::shards::run_seed(seed, options),
        Some(Workload::Everything) => return crate::everything::run_seed(seed, options),
        Some(Workload::Cluster) => return crate::cluster::run_seed(seed, options),
        _ => {}
    }
    let mut run = Run::new(seed, options);
    let outcome = caught(|| match run.run() {
        Ok(()) => SeedOutcome::Pass,
        Err(Stop::Refused) => {
            run.count("sim: damage refused", 1);
            SeedOutcome::Pass
        }
        Err(Stop::Wrong(what)) => SeedOutcome::Wrong(what),
        Err(Stop::Stuck(what)) => SeedOutcome::Stuck(what),
    });
    let hooks = Arc::downgrade(&run.hooks);
    let mut report = run.report(outcome);
    // Every store holds the hooks, so a reference that outlives the run belongs to a cycle.
    if hooks.strong_count() > 0 {
        report.reached.insert("sim: runs that leaked a store", 1);
    }
    report
}

/// What a process that is killed after so many steps of a seed leaves, and how to open it. `None` for workloads of several machines.
pub fn disk_after(seed: u64, options: &SeedOptions, step_count: u64) -> Option<(Disk, StoreOptions)> {
    if matches!(
        options.workload,
        Some(Workload::Raft | Workload::Cluster | Workload::Shards | Workload::Everything)
    ) {
        return None;
    }
    let mut run = Run::new(seed, options);
    // The watchdog ends the run there, so its outcome means nothing.
    run.sim.step_count_max = step_count;
    drop(catch_unwind(AssertUnwindSafe(|| run.run())));
    run.sim.kill();
    run.knobs.store.object_store = Some(run.objects.clone());
    Some((run.sim.disk.clone(), run.knobs.store.clone()))
}

/// Whether the seed keeps an archive of its plain store.
pub fn is_archived(seed: u64) -> bool {
    seed % 5 == 3
}

/// Whether the seed's writers fill the memtable many times over between two checkpoints that the workload asks for.
pub fn floods_memtable(seed: u64) -> bool {
    seed % 200 == 199
}

/// What a run came to, a panic too.
pub(crate) fn caught(run: impl FnOnce() -> SeedOutcome) -> SeedOutcome {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| SeedOutcome::Panic(panic_text(panic.as_ref())))
}

/// Why a seed ends before its time.
enum Stop {
    /// The database refuses damaged files, as it should.
    Refused,
    Wrong(String),
    Stuck(String),
}

struct Run {
    seed: u64,
    knobs: Knobs,
    options: SeedOptions,
    sim: Simulator,
    hooks: Arc<SimHooks>,
    rng: Rng,
    next_txn: u64,
    epoch: u64,
    log: Log,
    archive: Arc<Mutex<crate::archive::Archive>>,
    objects: Arc<crate::objects::Objects>,
    counts: BTreeMap<&'static str, u64>,
    injured: bool,
    /// XX001 is a legal answer.
    damaged: bool,
}

/// What one recovery found.
struct Recovered {
    store: Arc<Store>,
    db: Option<Database>,
    state: State,
    previous: Vec<(Key, ValueId, Option<ValueId>)>,
    snapshot: Timestamp,
}

type Slot<T> = Arc<Mutex<Option<Result<T>>>>;

impl Run {
    fn new(seed: u64, options: &SeedOptions) -> Run {
        let mut knobs = Knobs::draw(seed);
        turn_off(&mut knobs, &options.without);
        knobs.workload = options.workload.unwrap_or(knobs.workload);
        if matches!(
            knobs.workload,
            Workload::Tuning
                | Workload::Bookings
                | Workload::Vectors
                | Workload::Columns
                | Workload::Changes
                | Workload::Erasure
                | Workload::Forecasts
        ) {
            knobs.enlarge_for_tuning();
        } else {
            knobs.store.is_archived = is_archived(seed);
            if floods_memtable(seed) {
                knobs.flood_memtable();
            }
        }
        if let Some(max) = options.op_count_max {
            knobs.op_count = knobs.op_count.min(max);
            knobs.epoch_count_min = 1;
        }
        let disk = Disk::new(seed, knobs.faults.clone());
        let mut sim = Simulator::new(seed, disk, knobs.pace.clone(), Trace::new(options.keep_trace));
        sim.event("sim", format_args!("{knobs:?}"));
        Run {
            seed,
            hooks: SimHooks::simulated(seed, knobs.buggify_per_mille, options.bug),
            options: options.clone(),
            sim,
            rng: Rng::fork(seed, "run"),
            next_txn: 1,
            epoch: 0,
            log: Log::default(),
            archive: Arc::default(),
            objects: Arc::new(crate::objects::Objects::new(seed)),
            counts: BTreeMap::new(),
            injured: false,
            damaged: false,
            knobs,
        }
    }

    fn run(&mut self) -> Result<(), Stop> {
        if matches!(
            self.knobs.workload,
            Workload::Tuning
                | Workload::Bookings
                | Workload::Vectors
                | Workload::Columns
                | Workload::Changes
                | Workload::Erasure
                | Workload::Forecasts
        ) {
            return self.run_tuning();
        }
        loop {
            let mut recovered = self.recover()?;
            self.judge(&mut recovered)?;
            self.judge_archive(&recovered.store)?;
            let relaxed = self.knobs.store.durability != Durability::Full;
            // Relaxed, the newest acknowledged commits may be gone.
            let before = if relaxed { Timestamp::ZERO } else { self.log.history.newest_acked };
            let newest_acked = before.max(recovered.snapshot);
            self.log.history = History::starting(recovered.state, newest_acked, relaxed);
            self.log.history.began_at = recovered.snapshot;
            self.log.history.unique_count = tables::unique_count(&self.knobs.mix);
            self.count("sim: recoveries checked", u64::from(self.epoch > 0));
            if self.log.op_count >= self.knobs.op_count && self.epoch >= self.knobs.epoch_count_min {
                return Ok(());
            }
            self.epoch += 1;
            self.work(recovered.store, recovered.db)?;
        }
    }

    /// Opens and reads everything, through crashes in between.
    fn recover(&mut self) -> Result<Recovered, Stop> {
        for attempt in 0.. {
            let faulty = self.knobs.faulty_recovery && attempt < 3 && self.rng.chance(1, 2);
            self.set_faults(faulty);
            let crash_in = (attempt < 3 && self.rng.chance(1, 4)).then(|| self.rng.range(1..60));
            let answer = self.try_recover(crash_in)?;
            match answer {
                Some(Ok(recovered)) => {
                    self.set_faults(true);
                    return Ok(recovered);
                }
                Some(Err(error)) if self.damaged && error.code() == orrery_base::SqlState::DATA_CORRUPTED => {
                    return Err(Stop::Refused);
                }
                Some(Err(error)) if faulty && self.legal(true).allows(&error) => {
                    self.count("sim: recovery failed and was repeated", 1);
                }
                Some(Err(error)) => {
                    return Err(Stop::Wrong(format!("the database does not open: {error:?}")));
                }
                None => self.count("sim: crash during recovery", 1),
            }
            self.die();
        }
        unreachable!("the loop has no end")
    }

    /// One attempt; `None` when the power went first.
    fn try_recover(&mut self, crash_in: Option<u64>) -> Result<Option<Result<Recovered>>, Stop> {
        let slot: Slot<Recovered> = Arc::default();
        let (into, options) = (slot.clone(), self.knobs.store.clone());
        let knobs = (self.knobs.workload, self.knobs.mix.clone());
        let task = Task::new(self.hooks.clone(), |cx| async move {
            let answer = recover_task(&cx, options, knobs).await;
            *lock(&into) = Some(answer);
        });
        let actor = self.sim.spawn("recovery", task);
        let mut left = crash_in;
        loop {
            if left == Some(0) {
                return Ok(None);
            }
            left = left.map(|left| left - 1);
            match self.sim.step() {
                Step::Finished(id) if id == actor => break,
                Step::Stuck | Step::Idle => return Err(Stop::Stuck("recovery waits for ever".into())),
                _ => {}
            }
        }
        Ok(lock(&slot).take())
    }

    /// Compares what was recovered with what was recorded.
    fn judge(&mut self, recovered: &mut Recovered) -> Result<(), Stop> {
        if let (true, Some(value)) = (self.options.canary, recovered.state.values_mut().next()) {
            *value = ValueId(u64::MAX);
        }
        if let Some(failure) = self.log.failures.first() {
            return Err(Stop::Wrong(failure.clone()));
        }
        let wrong = |what| Stop::Wrong(what);
        for (key, value, previous) in &recovered.previous {
            self.log.history.record_previous(key.clone(), *value, *previous);
        }
        let happened = check::durability::resolve(&self.log.history, &recovered.state).map_err(wrong)?;
        check::durability::settle(&mut self.log.history, &happened);
        let unanswered = happened.values().filter(|happened| **happened).count();
        self.count("sim: unanswered commits that happened", unanswered as u64);
        self.count("sim: unanswered commits that did not", happened.len() as u64 - unanswered as u64);
        check::epoch(&self.log.history).map_err(wrong)
    }

    /// Sessions at work, until the crash or the close.
    fn work(&mut self, store: Arc<Store>, db: Option<Database>) -> Result<(), Stop> {
        let log = Mutex::new(std::mem::take(&mut self.log));
        let legal = Mutex::new(self.legal(true));
        let shared = Arc::new(Shared {
            store,
            db,
            mix: self.knobs.mix.clone(),
            log,
            legal,
            stop_checkpoints: AtomicBool::new(false),
            advisory: Default::default(),
        });
        let mut crew = Crew::default();
        for session in 0..self.knobs.session_count {
            self.start_transaction(&mut crew, &shared, session);
        }
        self.start_checkpointer(&shared);
        self.start_housekeeping(&shared);
        self.start_archiver(&shared);
        self.start_schema_changes(&shared);
        self.start_interval_watch(&shared);
        let outcome = self.work_until_the_end(&mut crew, &shared);
        self.log = std::mem::take(&mut *lock(&shared.log));
        outcome
    }

    fn work_until_the_end(&mut self, crew: &mut Crew, shared: &Arc<Shared>) -> Result<(), Stop> {
        let mut steps = self.rng.range(self.knobs.epoch_steps_max / 10..self.knobs.epoch_steps_max);
        let drains = self.rng.chance(1, 3);
        let closes = drains && self.epoch > 1 && self.rng.chance(1, 2);
        let injury_at = self.knobs.injury.filter(|_| !self.injured).map(|_| self.rng.below(steps));
        let failed_syncs = self.sim.disk.counts.sync_error_count;
        let memtable_bytes = shared.store.stats().memtable_bytes;
        let mut step = 0;
        while step < steps {
            step += 1;
            if Some(step) == injury_at {
                self.injure(Injury::while_running);
                lock(&shared.legal).damage = self.damaged;
            }
            self.let_space_come_and_go();
            self.maybe_set_clock();
            if step % MEMORY_CHECK_STEPS == 0 {
                let store = (&*shared.store, &self.knobs.store);
                let write_count = lock(&shared.log).history.txns.iter().map(|txn| txn.writes.len()).max();
                let write_set_bytes = write_count.unwrap_or(0) as u64 * self.knobs.mix.row_bytes_max();
                let committers = (self.knobs.session_count, write_set_bytes);
                check::memory::check(store, memtable_bytes, committers).map_err(Stop::Wrong)?;
            }
            if shared.store.is_poisoned() {
                // A little longer: what does a poisoned store answer? Then the power goes.
                self.count("sim: steps with a poisoned store", 1);
                steps = steps.min(step + 200);
            }
            match self.sim.step() {
                Step::Stuck | Step::Idle => return Err(self.stuck()),
                Step::Finished(id) => {
                    if let Some((session, _)) = crew.actors.remove(&id) {
                        self.start_transaction(crew, shared, session);
                    }
                }
                Step::Progress => self.maybe_drop_one(crew, shared),
            }
            shared.store.verify();
            if self.sim.disk.counts.sync_error_count > failed_syncs {
                lock(&shared.legal).sync_failed = true;
            }
        }
        if drains {
            self.drain(crew, shared)?;
            let is_quiet = self.is_disk_sound() && self.knobs.drop_per_mille == 0;
            if is_quiet && Rng::fork(self.seed, &format!("leaks-{}", self.epoch)).chance(1, 2) {
                self.look_for_leaks(shared)?;
            }
        }
        if closes && !shared.store.is_poisoned() {
            self.close(shared)?;
        }
        self.die();
        if self.rng.chance(1, 2) {
            self.injure(Injury::while_down);
        }
        Ok(())
    }

    /// The power goes, or the process alone.
    fn die(&mut self) {
        let mut of_ends = Rng::fork(self.seed, &format!("end-{}", self.sim.crash_count()));
        if of_ends.chance(self.knobs.kill_per_mille, 1000) {
            self.count("sim: killed processes", 1);
            self.sim.kill();
        } else {
            self.sim.crash();
        }
    }

    fn start_schema_changes(&mut self, shared: &Arc<Shared>) {
        let pause_max = self.knobs.schema_pause_micros_max;
        if shared.db.is_none() || pause_max == 0 {
            return;
        }
        for number in 0..2 {
            let rng = Rng::fork(self.seed, &format!("schema-{}-{number}", self.epoch));
            let shared = shared.clone();
            let task = Task::new(self.hooks.clone(), move |cx| schema::run(cx, shared, rng, pause_max));
            self.sim.spawn("schema", task);
        }
    }

    /// Only where the disk does what it should, in a time that is known.
    fn start_interval_watch(&mut self, shared: &Arc<Shared>) {
        let Durability::Interval { ms } = self.knobs.store.durability else { return };
        if !self.is_disk_sound() || self.knobs.pace.slow_per_mille > 0 {
            return;
        }
        // A checkpoint may be under way, which syncs the log itself; and every task gets its turn by chance.
        let disk_micros = 200 * (self.knobs.pace.disk_micros_max + self.knobs.pace.poll_micros_max);
        let (shared, interval_micros) = (shared.clone(), u64::from(ms) * 1000 + disk_micros);
        let task = Task::new(self.hooks.clone(), move |cx| interval::watch(cx, shared, interval_micros));
        self.sim.spawn("interval", task);
    }

    fn start_housekeeping(&mut self, shared: &Arc<Shared>) {
        let shared = shared.clone();
        let task = Task::new(self.hooks.clone(), |cx| async move {
            if let Err(error) = shared.store.housekeeping(&cx).await {
                kv::record_error(&shared, "housekeeping", &error);
            }
        });
        self.sim.spawn("housekeeping", task);
    }

    fn start_transaction(&mut self, crew: &mut Crew, shared: &Arc<Shared>, session: u64) {
        let (number, shared) = (self.next_txn, shared.clone());
        self.next_txn += 1;
        let rng = Rng::fork(self.seed, &format!("txn-{number}"));
        let hooks = self.hooks.clone();
        let task = match self.knobs.workload == Workload::KeyValue {
            true => Task::new(hooks, |cx| kv::transaction(cx, shared, session, number, rng)),
            false => Task::new(hooks, |cx| sql::transaction(cx, shared, session, number, rng)),
        };
        let id = self.sim.spawn(format!("s{session}.t{number}"), task);
        crew.actors.insert(id, (session, number));
    }

    fn maybe_drop_one(&mut self, crew: &mut Crew, shared: &Arc<Shared>) {
        // A transaction takes some twenty steps.
        if self.knobs.drop_per_mille == 0 || !self.rng.chance(self.knobs.drop_per_mille, 20_000) {
            return;
        }
        let ids: Vec<_> = crew.actors.keys().copied().collect();
        let Some(&id) = (!ids.is_empty()).then(|| self.rng.pick(&ids)) else { return };
        let (session, number) = crew.actors.remove(&id).expect("picked from the crew");
        kv::record_dropped(shared, number);
        self.sim.drop_actor(id);
        self.count("sim: task dropped in the middle", 1);
        self.start_transaction(crew, shared, session);
    }

    fn start_checkpointer(&mut self, shared: &Arc<Shared>) {
        if self.options.without.contains(&Trouble::Checkpoints) {
            return;
        }
        let mut rng = Rng::fork(self.seed, &format!("checkpointer-{}", self.epoch));
        let (shared, pause_max) = (shared.clone(), self.knobs.checkpoint_pause_micros_max);
        let task = Task::new(self.hooks.clone(), move |cx| async move {
            while !shared.stop_checkpoints.load(Ordering::Relaxed) {
                kv::pause(&cx, rng.range(1..pause_max)).await;
                let acked = lock(&shared.log).history.newest_acked;
                match shared.store.checkpoint(&cx).await {
                    Ok(_) => kv::record_durable(&shared, acked),
                    Err(error) => kv::record_error(&shared, "checkpoint", &error),
                }
                // The background task finishes the rotation.
                if shared.store.keyring().is_some_and(|it| !it.has_older_keys())
                    && rng.chance(1, 4)
                    && let Err(error) = shared.store.scrubber().change_keys(&cx, &KeyChange::Rotate).await
                {
                    kv::record_error(&shared, "key rotation", &error);
                }
            }
        });
        self.sim.spawn("checkpointer", task);
    }

    fn stuck(&self) -> Stop {
        Stop::Stuck(format!("these wait for ever: {}", self.sim.waiting_names().join(", ")))
    }

    fn count(&mut self, name: &'static str, times: u64) {
        *self.counts.entry(name).or_default() += times;
    }

    fn report(mut self, outcome: SeedOutcome) -> SeedReport {
        let disk = self.sim.disk.counts.clone();
        let mut reached = std::mem::take(&mut self.counts);
        reached.extend([
            ("sim: crashes", self.sim.crash_count()),
            ("sim: epochs", self.epoch),
            ("sim: operations", self.log.op_count),
            ("sim: steps", self.sim.step_count()),
            ("sim: virtual milliseconds", self.sim.elapsed() / 1000),
            ("sim: transactions", self.next_txn - 1),
            ("disk: failed requests", disk.error_count),
            ("disk: failed syncs", disk.sync_error_count),
            ("disk: full", disk.full_count),
            ("disk: short requests", disk.short_count),
            ("disk: torn writes", disk.torn_count),
            ("disk: lost writes", disk.lost_count),
            ("disk: reordered writes", disk.reordered_count),
            ("disk: damage", disk.damage_count),
        ]);
        reached.extend(self.hooks.probes());
        reached.retain(|_, count| *count > 0);
        self.sim.event("sim", format_args!("{outcome:?}"));
        let trace = std::mem::replace(&mut self.sim.trace, Trace::new(false));
        SeedReport {
            seed: self.seed,
            trace_hash: trace.hash(),
            reached,
            outcome,
            trace: trace.into_lines(),
            options: self.options,
        }
    }
}

/// The sessions' transactions under way.
#[derive(Default)]
struct Crew {
    /// Each with its session and its transaction's number.
    actors: BTreeMap<ActorId, (u64, u64)>,
}

/// Steps between two looks at the memory in use.
const MEMORY_CHECK_STEPS: u64 = 64;

async fn recover_task(
    cx: &Cx,
    options: orrery_store::StoreOptions,
    knobs: (Workload, crate::knobs::Mix),
) -> Result<Recovered> {
    let (workload, mix) = knobs;
    if workload == Workload::Sql {
        let db = cx
            .run(Database::open(cx.hooks().clone(), DatabaseOptions { store: options, ..Default::default() }))
            .await?;
        check_structure(cx, db.store()).await?;
        let tables::Contents { state, previous, snapshot } = tables::read_all(cx, &db, &mix).await?;
        return Ok(Recovered { store: db.store().clone(), db: Some(db), state, previous, snapshot });
    }
    let store = Store::open(cx, options).await?;
    check_structure(cx, &store).await?;
    let txn = store.begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: true })?;
    txn.begin_statement()?;
    let mut state = State::new();
    for tree in rows::trees(&mix) {
        let mut sink = Everything::default();
        let mut scan = txn.scan(tree, KeyRange::all(), ReadMode::Snapshot, false)?;
        while scan.next_batch(cx, &mut sink).await? {}
        drop(scan);
        for (key, bytes) in sink.rows {
            let value = rows::decode(&key, &bytes).map_err(Error::internal)?;
            state.insert(Key(tree, key), value);
        }
    }
    let snapshot = txn.snapshot_timestamp();
    txn.rollback();
    Ok(Recovered { store, db: None, state, previous: vec![], snapshot })
}

async fn check_structure(cx: &Cx, store: &Arc<Store>) -> Result<()> {
    let findings = check::structure::check(cx, store).await?;
    if findings.is_empty() { Ok(()) } else { Err(Error::corrupt(findings.join("; "))) }
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic without words".into())
}
