//! Where a seed's database runs: on one machine, or on a cluster.

use crate::disk::Disk;
use crate::knobs::Knobs;
use crate::shards::world::{METADATA_NODE_COUNT, Setup, World};
use crate::simulator::{Simulator, Step};
use crate::trace::Trace;
use orrery_base::rng::Rng;
use orrery_base::task::{Task, lock};
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Result, SimHooks};
use orrery_engine::{BackupChunk, Database, DatabaseOptions, MonitorHost};
use orrery_shard::Policy;
use orrery_store::StoreOptions;
use std::sync::{Arc, Mutex};

pub(super) type Body = Box<dyn FnOnce(Cx) -> BoxFuture<'static, ()>>;

pub(super) trait Site {
    /// The database that takes writes, once there is one.
    fn database(&self) -> Option<Database>;

    /// Runs a task beside that database.
    fn spawn(&mut self, name: &str, body: Body);

    /// Errors: what has gone wrong meanwhile.
    fn advance(&mut self, micros: Micros) -> Result<(), String>;

    /// Ends at least the process of [`Site::database`], and starts it again.
    fn crash(&mut self, rng: &mut Rng);

    fn disks(&self) -> Vec<&Disk>;

    /// Grows with work that an idle database must not do.
    fn work_count(&self) -> u64;

    /// That of each running node.
    fn all_databases(&self) -> Vec<Database> {
        Vec::from_iter(self.database())
    }

    fn trace(&mut self) -> &mut Trace;
}

pub(super) struct Machine {
    simulator: Simulator,
    hooks: Arc<SimHooks>,
    options: StoreOptions,
    opened: Arc<Mutex<Option<Result<Database>>>>,
}

impl Machine {
    /// Makes a database from a backup, or an empty one.
    pub fn new(
        seed: u64,
        knobs: &Knobs,
        hooks: Arc<SimHooks>,
        trace: Trace,
        backup: Option<Vec<BackupChunk>>,
    ) -> Machine {
        let simulator =
            Simulator::new(seed, Disk::new(seed, knobs.faults.clone()), knobs.pace.clone(), trace);
        let mut machine = Machine {
            simulator,
            hooks,
            options: StoreOptions { seed, ..knobs.store.clone() },
            opened: Arc::default(),
        };
        machine.start(backup);
        machine
    }

    pub fn set_clock(&mut self, now: Micros) {
        self.simulator.set_clock(now);
    }

    fn start(&mut self, backup: Option<Vec<BackupChunk>>) {
        self.opened = Arc::default();
        let opened = self.opened.clone();
        let store = self.options.clone();
        let process = |cx: Cx| async move {
            let open = || {
                cx.run(Database::open(
                    cx.hooks().clone(),
                    DatabaseOptions { store: store.clone(), name: None },
                ))
            };
            let serving = async {
                if let Some(chunks) = backup {
                    let copy = open().await?;
                    for chunk in chunks {
                        cx.run(copy.take_in(chunk)).await?;
                    }
                    cx.run(copy.begin_timeline(store.seed)).await?;
                    cx.run(copy.close()).await?;
                }
                let db = open().await?;
                give_timers(&db);
                *lock(&opened) = Some(Ok(db.clone()));
                cx.run(db.housekeeping()).await
            };
            if let Err(error) = serving.await {
                *lock(&opened) = Some(Err(error));
            }
        };
        self.simulator.spawn("process", Task::new(self.hooks.clone(), process));
    }
}

impl Site for Machine {
    fn database(&self) -> Option<Database> {
        lock(&self.opened).clone()?.ok()
    }

    fn spawn(&mut self, name: &str, body: Body) {
        self.simulator.spawn(name, Task::new(self.hooks.clone(), body));
    }

    fn advance(&mut self, micros: Micros) -> Result<(), String> {
        let end = self.simulator.elapsed() + micros;
        while self.simulator.next_due().is_some_and(|due| due < end) {
            if self.simulator.step() == Step::Stuck {
                return Err(format!("these never rest: {}", self.simulator.waiting_names().join(", ")));
            }
        }
        self.simulator.wait_until(end);
        match &*lock(&self.opened) {
            Some(Err(error)) => Err(format!("the database stops: {error:?}")),
            _ => Ok(()),
        }
    }

    fn crash(&mut self, rng: &mut Rng) {
        if rng.chance(1, 3) {
            self.simulator.kill()
        } else {
            self.simulator.crash()
        }
        self.start(None);
    }

    fn disks(&self) -> Vec<&Disk> {
        vec![&self.simulator.disk]
    }

    /// Polls of tasks, and requests to the disk.
    fn work_count(&self) -> u64 {
        self.simulator.step_count()
    }

    fn trace(&mut self) -> &mut Trace {
        &mut self.simulator.trace
    }
}

/// Three nodes on a sound network.
pub(super) fn cluster(seed: u64, knobs: &Knobs, hooks: Arc<SimHooks>, keeps_trace: bool) -> World {
    let store = StoreOptions {
        pool_budget_bytes: knobs.store.pool_budget_bytes,
        memtable_budget_bytes: knobs.store.memtable_budget_bytes,
        encryption: knobs.store.encryption.clone(),
        object_store: knobs.store.object_store.clone(),
        history_micros: knobs.store.history_micros,
        ..crate::cluster::Setup::default().store
    };
    let policy =
        Policy { pause_ticks: 4, hold_micros: 1_000_000, settle_micros: 2_000_000, ..Policy::default() };
    let setup = Setup {
        node_count: METADATA_NODE_COUNT,
        metadata_node_count: METADATA_NODE_COUNT,
        has_sql: true,
        store,
        policy,
        disk_micros_max: 100,
    };
    World::new(seed, setup, hooks, keeps_trace)
}

impl Site for World {
    fn database(&self) -> Option<Database> {
        self.machines[self.leader()?].running.as_ref()?.engine.clone()
    }

    fn spawn(&mut self, _: &str, body: Body) {
        World::spawn(self, self.leader().expect("there is a database"), |cx, _| body(cx));
    }

    fn advance(&mut self, micros: Micros) -> Result<(), String> {
        self.machines
            .iter()
            .filter_map(|machine| machine.running.as_ref()?.engine.as_ref())
            .for_each(give_timers);
        World::advance(self, micros)
    }

    fn crash(&mut self, rng: &mut Rng) {
        let places = self
            .leader()
            .filter(|_| rng.chance(1, 2))
            .map_or(0..METADATA_NODE_COUNT, |leader| leader..leader + 1);
        places.clone().for_each(|place| self.stop(place, rng.chance(2, 3)));
        places.for_each(|place| self.start(place));
    }

    fn disks(&self) -> Vec<&Disk> {
        self.machines.iter().flat_map(|machine| machine.disks.values()).collect()
    }

    fn all_databases(&self) -> Vec<Database> {
        self.machines.iter().filter_map(|machine| machine.running.as_ref()?.engine.clone()).collect()
    }

    /// Nodes exchange heartbeats even when idle, so only syncs count.
    fn work_count(&self) -> u64 {
        self.machines.iter().map(|machine| machine.sync_count).sum()
    }

    fn trace(&mut self) -> &mut Trace {
        &mut self.trace
    }
}

/// Lets the background jobs wake by themselves, as on a server. Only the first call counts.
fn give_timers(db: &Database) {
    db.set_monitor_host(MonitorHost { resources: Box::new(Default::default), has_timer: true });
}
