//! The machines of a simulated database: one node, or a cluster of three whose leader serves all connections.
//!
//! Their disks are the simulator's, which have no streams, so no statement reaches a real file.

use orrery_base::task::{Task, lock};
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SimHooks, SqlState};
use orrery_engine::{Database, DatabaseOptions};
use orrery_sim::cluster::{Cluster, Opener, Setup};
use orrery_sim::disk::{Disk, DiskFaults};
use orrery_sim::simulator::{Pace, START_MICROS, Simulator};
use orrery_sim::trace::Trace;
use orrery_store::StoreOptions;
use std::sync::{Arc, Mutex};

const NODE_COUNT: usize = 3;
const DISK_BYTES: u64 = 256 << 20;
const MEMORY_BYTES: u64 = 256 << 20;
/// Longer than any disk request or message takes: if nothing is due so soon, statements wait for locks or timers.
const QUIET_MICROS: Micros = 2000;
/// The steps that one action may take on each node. An ordinary statement takes a few; a long one takes one for each slice of its work.
const STEP_COUNT_MAX: u64 = 4000;
const PACE: Pace = Pace { disk_micros_max: 100, slow_per_mille: 0, poll_micros_max: 0, subtask_per_mille: 0 };

/// Where a task leaves its result.
pub(crate) type Slot<T> = Arc<Mutex<Option<T>>>;

pub(crate) struct Host {
    machines: Machines,
    store: StoreOptions,
    database: Option<Database>,
    step_count: u64,
    statement_count: u64,
}

enum Machines {
    One(Box<Simulator>),
    Three { cluster: Box<Cluster>, leader: usize },
}

impl Host {
    /// An empty database, which is down until [`Host::start`].
    pub fn new(seed: u64, is_cluster: bool) -> Host {
        let store = StoreOptions {
            seed,
            memory_bytes: MEMORY_BYTES,
            pool_budget_bytes: 4 << 20,
            log_segment_first_bytes: 32 << 10,
            log_segment_max_bytes: 4 << 20,
            ..StoreOptions::default()
        };
        if !is_cluster {
            return Host::on_disk(Disk::new(seed, sound_disk()), store);
        }
        let setup = Setup {
            node_count: NODE_COUNT,
            store: store.clone(),
            pace: PACE,
            faults: sound_disk(),
            client_micros_max: 0,
            opener: Opener::SQL,
            ..Setup::default()
        };
        let cluster = Box::new(Cluster::new(seed, setup, SimHooks::quiet(), false));
        Host {
            machines: Machines::Three { cluster, leader: 0 },
            store,
            database: None,
            step_count: 0,
            statement_count: 1,
        }
    }

    /// Closes the database, and returns each machine's disk.
    pub fn into_disks(mut self) -> Result<Vec<Disk>> {
        self.begin_action();
        if self.database().is_none() {
            self.start()?;
        }
        let database = self.database.take().expect("it was started");
        // A clean close gives back the values that sequences have reserved. After it, or a checkpoint, no log is replayed.
        let task = if self.cluster().is_some() { database.checkpoint() } else { database.close() };
        let ended = self.spawn(|cx| async move { cx.run(task).await });
        self.run_until(|_| lock(&ended).is_some())?;
        lock(&ended).take().expect("it was waited for")?;
        let mut disks = Vec::new();
        self.each_machine(|sim| {
            sim.kill();
            disks.push(sim.disk.clone());
        });
        Ok(disks)
    }

    /// Gives the machines of a new host what [`Host::into_disks`] has returned.
    pub fn insert_disks(&mut self, disks: &[Disk]) {
        let mut disks = disks.iter();
        self.each_machine(|sim| sim.disk = disks.next().expect("a disk for each machine").clone());
    }

    /// One node with the files of this disk.
    pub fn on_disk(mut disk: Disk, store: StoreOptions) -> Host {
        disk.faults = sound_disk();
        let sim = Box::new(Simulator::new(store.seed, disk, PACE, Trace::new(false)));
        Host { machines: Machines::One(sim), store, database: None, step_count: 0, statement_count: 1 }
    }

    /// Recovers whatever is down, and waits until the database serves.
    pub fn start(&mut self) -> Result<()> {
        if let Machines::Three { .. } = self.machines {
            return self.elect();
        }
        // A real process draws a new seed too. With the old one, `gen_random_uuid()` would repeat itself.
        self.store.seed = orrery_base::hash::hash64(self.store.seed, b"start");
        let options = DatabaseOptions { store: self.store.clone(), name: None };
        let opened =
            self.spawn(|cx| async move { cx.run(Database::open(cx.hooks().clone(), options)).await });
        self.run_until(|_| lock(&opened).is_some())?;
        let database = lock(&opened).take().expect("it was waited for")?;
        let housekeeping = database.housekeeping();
        self.spawn(|cx| async move { cx.run(housekeeping).await });
        self.database = Some(database);
        Ok(())
    }

    fn elect(&mut self) -> Result<()> {
        // A failed leader returns only after another has taken over.
        self.run_until(|host| host.cluster().is_some_and(|it| it.leader().is_some()))?;
        if let Machines::Three { cluster, .. } = &mut self.machines {
            (0..NODE_COUNT).for_each(|place| cluster.start(place));
        }
        self.run_until(|host| host.cluster().is_some_and(|it| it.is_whole() && it.leader().is_some()))?;
        if let Machines::Three { cluster, leader } = &mut self.machines {
            *leader = cluster.leader().expect("it was waited for");
            self.database = cluster
                .database(*leader)
                .inspect(|it| it.set_members_format(orrery_types::catalog::CatalogFormat::NEWEST));
        }
        Ok(())
    }

    /// `None` while it is down, and once the node that served has lost its leadership.
    pub fn database(&self) -> Option<&Database> {
        match &self.machines {
            Machines::Three { cluster, leader } if cluster.leader() != Some(*leader) => None,
            _ => self.database.as_ref(),
        }
    }

    /// Cuts the power of the node that serves, or of all.
    pub fn crash(&mut self, takes_all: bool) {
        self.database = None;
        match &mut self.machines {
            Machines::One(sim) => sim.crash(),
            Machines::Three { cluster, .. } if takes_all => (0..NODE_COUNT).for_each(|place| {
                cluster.crash(place);
                cluster.start(place);
            }),
            Machines::Three { cluster, leader } => cluster.crash(*leader),
        }
        // A crash sets a machine's clock. No test has asked for that fault, and the clients' clock would not follow.
        self.each_machine(|sim| sim.set_clock(START_MICROS + sim.elapsed()));
    }

    /// Leaves the node that serves no room, not even to overwrite, or gives the room back.
    pub fn set_disk_full(&mut self, is_full: bool) {
        let full = DiskFaults { capacity_bytes: 0, copies_on_write: true, ..sound_disk() };
        self.serving().disk.faults = if is_full { full } else { sound_disk() };
    }

    /// Starts a task on the node that serves.
    pub fn spawn<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &mut self,
        body: impl FnOnce(Cx) -> F,
    ) -> Slot<T> {
        let slot = Slot::default();
        let into = slot.clone();
        let task = Task::new(SimHooks::quiet(), |cx| {
            let work = body(cx);
            async move {
                let result = work.await;
                *lock(&into) = Some(result);
            }
        });
        self.serving().spawn("client", task);
        slot
    }

    /// Microseconds since the run began.
    pub fn elapsed(&self) -> Micros {
        match &self.machines {
            Machines::One(sim) => sim.elapsed(),
            Machines::Three { cluster, .. } => cluster.now(),
        }
    }

    /// Moves all clocks forward at once, so that an hour costs no more than a second.
    pub fn skip_to(&mut self, elapsed: Micros) {
        match &mut self.machines {
            Machines::One(sim) => sim.wait_until(elapsed),
            Machines::Three { cluster, .. } => cluster.skip_to(elapsed),
        }
    }

    /// Renews the budget of steps.
    pub fn begin_action(&mut self) {
        self.step_count = 0;
        self.statement_count = 1;
    }

    /// Gives this action the budget of so many statements.
    pub fn allow_statements(&mut self, count: usize) {
        self.statement_count = count.max(1) as u64;
    }

    /// Runs until only waiting is left, or for so many steps.
    pub fn settle(&mut self, step_count_max: u64) -> Result<()> {
        let end = self.step_count.saturating_add(step_count_max);
        self.run_until(|host| {
            host.step_count >= end || host.next_due().is_none_or(|at| at > host.elapsed() + QUIET_MICROS)
        })
    }

    /// Errors: 54000 when the budget is used up; XX000 for what the cluster's own checkers find.
    fn run_until(&mut self, is_done: impl Fn(&Host) -> bool) -> Result<()> {
        while !is_done(self) {
            self.step_count += 1;
            let node_count = self.cluster().map_or(1, |_| NODE_COUNT as u64);
            if self.step_count > STEP_COUNT_MAX * node_count * self.statement_count {
                let message = "a statement does too much work for a simulation";
                return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
            }
            match &mut self.machines {
                Machines::One(sim) => _ = sim.step(),
                Machines::Three { cluster, .. } => cluster.step_once().map_err(Error::internal)?,
            }
        }
        Ok(())
    }

    fn next_due(&self) -> Option<Micros> {
        match &self.machines {
            Machines::One(sim) => sim.next_due(),
            Machines::Three { cluster, .. } => cluster.next_due().map(|it| it.0),
        }
    }

    fn cluster(&self) -> Option<&Cluster> {
        if let Machines::Three { cluster, .. } = &self.machines { Some(cluster) } else { None }
    }

    fn serving(&mut self) -> &mut Simulator {
        match &mut self.machines {
            Machines::One(sim) => sim,
            Machines::Three { cluster, leader } => cluster.machine(*leader),
        }
    }

    fn each_machine(&mut self, mut visit: impl FnMut(&mut Simulator)) {
        match &mut self.machines {
            Machines::One(sim) => visit(sim),
            Machines::Three { cluster, .. } => {
                (0..NODE_COUNT).for_each(|place| visit(cluster.machine(place)))
            }
        }
    }
}

fn sound_disk() -> DiskFaults {
    DiskFaults { capacity_bytes: DISK_BYTES, ..DiskFaults::default() }
}
