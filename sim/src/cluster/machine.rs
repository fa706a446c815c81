//! One machine of a simulated cluster: its process, and a supervisor that does what the server and systemd do. A node whose disk has
//! failed is started again; one whose files cannot be repaired begins anew without them.

use super::archive::{self, Archive};
use super::clients::Ledger;
use super::{Cluster, Event, Setup};
use crate::disk::{Disk, DiskFaults};
use crate::simulator::Simulator;
use crate::trace::Trace;
use orrery_base::hash::hash64;
use orrery_base::rng::Rng;
use orrery_base::task::{Task, lock};
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Duty, Error, SqlState};
use orrery_engine::Database;
use orrery_store::{Envelope, Member, NodeOptions, Store, StoreOptions};
use std::sync::{Arc, Mutex};

const RESTART_MICROS: Micros = 200_000;

pub(super) struct Machine {
    pub sim: Simulator,
    /// Counts the ends of its process: what was due to an earlier one is void.
    pub life: u64,
    pub tick_micros: Micros,
    pub outgoing: Arc<Mutex<Vec<Envelope>>>,
    /// Its files may be damaged, so XX001 is a legal answer.
    pub is_injured: bool,
    /// See [`Cluster::look_at`].
    pub kept_index: u64,
    /// On another disk, which never fails.
    pub archive: Option<Arc<Mutex<Archive>>>,
    /// It is to found the cluster, and has not yet.
    pub is_first: bool,
    /// Its history may differ from the others', so it may halt. It then stays down.
    pub may_diverge: bool,
    process: Process,
    news: Arc<Mutex<Option<News>>>,
}

/// What a node's tasks tell the supervisor: the store is open, or the node has halted.
type News = Result<Opened, Error>;

/// What a node's process opens. It is a function so that the page, which opens stores only, is built without SQL.
#[derive(Clone, Copy, Debug)]
pub struct Opener(pub(super) fn(&Cx, StoreOptions) -> BoxFuture<'_, Result<Opened, Error>>);

impl Opener {
    /// The store alone.
    pub const STORE: Opener = Opener(|cx, options| {
        Box::pin(async { Ok(Opened { store: Store::open(cx, options).await?, engine: None }) })
    });

    /// The whole engine.
    pub const SQL: Opener = Opener(super::sql::open);
}

#[derive(Clone)]
pub(super) struct Opened {
    pub store: Arc<Store>,
    pub engine: Option<Arc<dyn Engine>>,
}

/// What runs on top of a node's store.
pub(super) trait Engine: Send + Sync {
    fn database(&self) -> Database;

    /// In place of the store's.
    fn housekeeping(&self) -> Task<Result<(), Error>>;

    /// One client, who notes in the ledger what is wrong.
    fn serve<'a>(&'a self, cx: &'a Cx, rng: Rng, ledger: &'a Mutex<Ledger>) -> BoxFuture<'a, ()>;

    /// Holds a node that has all commits against what clients were told.
    fn check<'a>(&'a self, cx: &'a Cx, ledger: &'a Mutex<Ledger>) -> BoxFuture<'a, Result<(), Error>>;
}

enum Process {
    Down,
    Opening,
    Running(Opened),
}

impl Machine {
    pub fn new(seed: u64, place: usize, setup: &Setup, keeps_trace: bool) -> Machine {
        let seed = hash64(seed, &[place as u8]);
        Machine {
            sim: Simulator::new(
                seed,
                Disk::new(seed, setup.faults.clone()),
                setup.pace.clone(),
                Trace::new(keeps_trace),
            ),
            life: 0,
            tick_micros: Member::TICK_MICROS * Rng::fork(seed, "ticks").range(90..111) / 100,
            outgoing: Arc::default(),
            is_injured: false,
            kept_index: 0,
            archive: (setup.archiving_node == Some(place)).then(Arc::default),
            is_first: place == 0,
            may_diverge: false,
            process: Process::Down,
            news: Arc::default(),
        }
    }

    pub fn opened(&self) -> Option<&Opened> {
        if let Process::Running(opened) = &self.process { Some(opened) } else { None }
    }

    pub fn store(&self) -> Option<&Arc<Store>> {
        self.opened().map(|it| &it.store)
    }

    pub fn member(&self) -> Option<Member> {
        self.store()?.member()
    }
}

impl Cluster {
    /// Starts a node's process, if it is down.
    pub fn start(&mut self, place: usize) {
        let (count, seed, machine) =
            (self.machines.len() as u16, self.rng.next_u64(), &mut self.machines[place]);
        if !matches!(machine.process, Process::Down) {
            return;
        }
        let number = place as u16 + 1;
        let node = NodeOptions {
            number,
            address: format!("node{number}"),
            peers: (1..=count).collect(),
            is_first: machine.is_first,
            group: None,
            election_ticks: None,
            is_archived: machine.archive.is_some(),
        };
        let options =
            StoreOptions { seed, cluster: orrery_store::Cluster::Node(node), ..self.setup.store.clone() };
        let (news, Opener(open)) = (machine.news.clone(), self.setup.opener);
        machine.process = Process::Opening;
        self.spawn(place, "open", move |cx| async move {
            let opened = open(&cx, options).await;
            *lock(&news) = Some(opened);
        });
        self.note(format_args!("node {number} starts"));
    }

    /// kill -9: the system keeps what was written.
    pub fn kill(&mut self, place: usize) {
        self.end_process(place, Simulator::kill);
    }

    /// The power goes.
    pub fn crash(&mut self, place: usize) {
        self.end_process(place, Simulator::crash);
    }

    /// The machine is down, and has a new, empty disk.
    pub fn replace_disk(&mut self, place: usize) {
        self.crash(place);
        let machine = &mut self.machines[place];
        let faults = DiskFaults { capacity_bytes: u64::MAX, ..machine.sim.disk.faults.clone() };
        (machine.sim.disk, machine.is_injured, machine.kept_index) =
            (Disk::new(self.rng.next_u64(), faults), false, 0);
        self.hooks.probe("cluster: a node begins anew");
    }

    /// Whether a node's process runs, or is starting.
    pub fn is_up(&self, place: usize) -> bool {
        !matches!(self.machines[place].process, Process::Down)
    }

    /// The engine of a node that runs one.
    pub fn database(&self, place: usize) -> Option<Database> {
        Some(self.machines[place].opened()?.engine.as_ref()?.database())
    }

    /// A node's tasks, disk and clock, with its time brought up to now.
    pub fn machine(&mut self, place: usize) -> &mut Simulator {
        let sim = &mut self.machines[place].sim;
        sim.wait_until(self.now);
        sim
    }

    pub(super) fn spawn<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        place: usize,
        name: &str,
        body: impl FnOnce(Cx) -> F,
    ) {
        let task = Task::new(self.hooks.clone(), body);
        self.machine(place).spawn(name, task);
    }

    /// Errors: the node has ended for no reason that its disk has given.
    pub(super) fn supervise(&mut self, place: usize) -> Result<(), String> {
        let machine = &self.machines[place];
        let Some(news) = lock(&machine.news).take() else { return Ok(()) };
        let error = match news {
            Ok(opened) => return self.run(place, opened),
            Err(error) => error,
        };
        let counts = &machine.sim.disk.counts;
        let has_failed = counts.error_count + counts.sync_error_count + counts.full_count > 0;
        match error.code() {
            _ if error.duty() == Duty::Corrupt && machine.may_diverge => {
                self.kill(place);
                return Ok(());
            }
            _ if error.duty() == Duty::Corrupt && machine.is_injured => self.replace_disk(place),
            SqlState::IO_ERROR | SqlState::DISK_FULL | SqlState::TRANSACTION_RESOLUTION_UNKNOWN
                if has_failed =>
            {
                self.kill(place)
            }
            _ => return Err(format!("node {} halts: {error:?}", place + 1)),
        }
        self.note(format_args!("node {} halted: {error}", place + 1));
        self.agenda.add(self.now + RESTART_MICROS, Event::Restart(place, self.machines[place].life));
        Ok(())
    }

    fn run(&mut self, place: usize, opened: Opened) -> Result<(), String> {
        let (machine, member) =
            (&mut self.machines[place], opened.store.member().ok_or("the store is no node")?);
        (machine.process, machine.is_first) = (Process::Running(opened.clone()), false);
        let (news, outgoing, life) = (machine.news.clone(), machine.outgoing.clone(), machine.life);
        for (name, background_task) in member.background_tasks() {
            let news = news.clone();
            self.spawn(place, name, |cx| async move {
                let error = cx.run(background_task).await;
                *lock(&news) = Some(Err(error));
            });
        }
        if let Some(archive) = self.machines[place].archive.clone() {
            let store = opened.store.clone();
            self.spawn(place, "archive", |cx| archive::keep(cx, store, archive));
        }
        let (Opened { store, engine }, sender) = (opened, member.clone());
        self.spawn(place, "housekeeping", |cx| async move {
            match engine {
                Some(engine) => drop(cx.run(engine.housekeeping()).await),
                None => drop(store.housekeeping(&cx).await),
            }
        });
        self.spawn(place, "send", |_| async move {
            while let Ok(envelopes) = sender.outgoing().await {
                lock(&outgoing).extend(envelopes);
            }
        });
        self.agenda.add(self.now, Event::Tick(place, life));
        self.look_at(place, &member.status())
    }

    fn end_process(&mut self, place: usize, end: fn(&mut Simulator)) {
        let machine = &mut self.machines[place];
        end(&mut machine.sim);
        (machine.process, machine.life) = (Process::Down, machine.life + 1);
        lock(&machine.outgoing).clear();
        lock(&machine.news).take();
        self.hooks.probe("sim: crashes");
        self.note(format_args!("node {} ends", place + 1));
    }
}
