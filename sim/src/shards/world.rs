//! Machines with many disks, in one virtual time. [`crate::simulator`] has one disk and looks at every task in each step, which is too slow for
//! thousands of tasks. Here a task enters a queue when it is woken.

use super::process::{Output, Packet, Process, Running};
use crate::disk::{Disk, DiskFaults};
use crate::network::{Agenda, Network, Weather};
use crate::simulator::START_MICROS;
use crate::trace::Trace;
use orrery_base::codec::Stored;
use orrery_base::disk::DiskOp;
use orrery_base::rng::Rng;
use orrery_base::task::{IoCompletion, Task, lock};
use orrery_base::time::Micros;
use orrery_base::{Cx, Duty, SimHooks};
use orrery_shard::{METADATA, NodeConfig, Policy, Volume};
use orrery_store::{Cluster, Member, NodeOptions, StoreOptions};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Wake, Waker};

/// The usual [`Setup::metadata_node_count`].
pub(crate) const METADATA_NODE_COUNT: usize = 3;

pub(crate) struct Setup {
    pub node_count: usize,
    /// The first nodes have the metadata group. The others hold only shards.
    pub metadata_node_count: usize,
    pub has_sql: bool,
    pub store: StoreOptions,
    pub policy: Policy,
    pub disk_micros_max: Micros,
}

#[derive(Default)]
pub(crate) struct Machine {
    process: Option<Arc<Process>>,
    pub running: Option<Running>,
    pub disks: BTreeMap<Volume, Disk>,
    /// With the disk's mark at their submission.
    requests: BTreeMap<u64, (Volume, DiskOp, IoCompletion, u64)>,
    pub clock_error: i64,
    /// Its timers stand still until then, so it does not notice that another node leads.
    pub skips_ticks_until: Micros,
    /// Until then its replicas of shards hear nothing from the others.
    pub deaf_until: Micros,
    /// To other nodes and from them.
    pub message_count: u64,
    pub sync_count: u64,
}

enum Event {
    Arrival(usize, Vec<u8>),
    Completion(usize, u64),
    Timer(u64),
    Tick(usize),
}

struct Actor {
    place: usize,
    volume: Volume,
    task: Task<()>,
    alarm: Arc<Alarm>,
    timer: Option<Micros>,
}

struct Alarm {
    actor: u64,
    has_rung: AtomicBool,
    ready: Arc<Mutex<Vec<u64>>>,
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        if !self.has_rung.swap(true, Ordering::Relaxed) {
            lock(&self.ready).push(self.actor);
        }
    }
}

pub(crate) struct World {
    pub setup: Setup,
    pub hooks: Arc<SimHooks>,
    pub machines: Vec<Machine>,
    pub network: Network,
    pub now: Micros,
    /// Until then the nodes take one of them for release 0.1.0.
    pub upgraded_at: Micros,
    pub rng: Rng,
    pub trace: Trace,
    agenda: Agenda<Event>,
    actors: BTreeMap<u64, Actor>,
    ready: Arc<Mutex<Vec<u64>>>,
    last_id: u64,
}

impl World {
    pub fn new(seed: u64, setup: Setup, hooks: Arc<SimHooks>, keeps_trace: bool) -> World {
        let machines = (0..setup.node_count).map(|_| Machine::default()).collect();
        let (network, rng, trace) =
            (Network::new(seed, Weather::FAIR), Rng::fork(seed, "world"), Trace::new(keeps_trace));
        let (now, agenda, actors, ready, last_id) = Default::default();
        let mut world = World {
            setup,
            hooks,
            machines,
            network,
            now,
            upgraded_at: 0,
            rng,
            trace,
            agenda,
            actors,
            ready,
            last_id,
        };
        for place in 0..world.machines.len() {
            world.start(place);
            world.agenda.add(world.rng.below(Member::TICK_MICROS), Event::Tick(place));
        }
        world
    }

    /// Starts a node's process, if it is down.
    pub fn start(&mut self, place: usize) {
        let (machine, setup) = (&mut self.machines[place], &self.setup);
        if machine.process.is_some() {
            return;
        }
        let (number, metadata_nodes) =
            (place as u16 + 1, Vec::from_iter(1..=setup.metadata_node_count as u16));
        let is_first = place == 0 && self.now == 0;
        let node = NodeOptions {
            number,
            address: number.to_string(),
            peers: metadata_nodes.clone(),
            is_first,
            ..NodeOptions::default()
        };
        let metadata =
            StoreOptions { seed: self.rng.next_u64(), cluster: Cluster::Node(node), ..setup.store.clone() };
        let config = NodeConfig {
            number,
            zone: None,
            metadata_nodes,
            seed: self.rng.next_u64(),
            takes_replicas: true,
            election_ticks: None,
            txn_bytes_max: 1 << 24,
            policy: setup.policy.clone(),
        };
        let volumes = Mutex::new(machine.disks.keys().copied().filter(|it| *it != METADATA).collect());
        let process = Process {
            hooks: self.hooks.clone(),
            store: setup.store.clone(),
            volumes,
            outputs: Mutex::default(),
        };
        machine.process.insert(Arc::new(process)).boot(
            config,
            (place < setup.metadata_node_count).then_some(metadata),
            setup.has_sql,
        );
    }

    /// Kills a node's process, or cuts its power.
    pub fn stop(&mut self, place: usize, loses_power: bool) {
        self.actors.retain(|_, it| it.place != place);
        let machine = &mut self.machines[place];
        machine.running = None;
        // Its outputs hold it, and dropping them may add more.
        if let Some(process) = machine.process.take() {
            while !take_outputs(&process).is_empty() {}
        }
        let mut requests = Vec::from_iter(std::mem::take(&mut machine.requests).into_values());
        for (volume, disk) in &mut machine.disks {
            let in_flight = requests.extract_if(.., |it| it.0 == *volume).map(|it| it.1).collect();
            if loses_power { disk.crash(in_flight) } else { disk.outlive(in_flight) }
        }
    }

    /// Runs a task on a node, if that is up.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(
        &self,
        place: usize,
        body: impl FnOnce(Cx, Running) -> F,
    ) {
        if let Machine { process: Some(process), running: Some(running), .. } = &self.machines[place] {
            process.run(|cx| body(cx, running.clone()));
        }
    }

    /// The place of the metadata leader.
    pub fn leader(&self) -> Option<usize> {
        let term =
            |place: usize| self.machines[place].running.as_ref()?.metadata.as_ref()?.member()?.leading_term();
        (0..self.setup.metadata_node_count).filter_map(|it| Some((term(it)?, it))).max().map(|it| it.1)
    }

    /// Errors: a node has found damage, which nothing here causes.
    pub fn advance(&mut self, micros: Micros) -> Result<(), String> {
        let end = self.now + micros;
        (0..self.machines.len()).try_for_each(|place| self.serve(place))?;
        while self.now < end {
            let (ready_count, next) =
                (lock(&self.ready).len() as u64, self.agenda.next_time().unwrap_or(end));
            let choice_count = ready_count + u64::from(next <= self.now);
            if choice_count == 0 {
                self.now = next.min(end);
                continue;
            }
            let choice = self.rng.below(choice_count);
            let place = if choice < ready_count { self.poll(choice as usize) } else { self.happen() };
            place.map_or(Ok(()), |it| self.serve(it))?;
        }
        Ok(())
    }

    fn clock(&self, place: usize) -> Micros {
        (START_MICROS + self.now).saturating_add_signed(self.machines[place].clock_error)
    }

    /// Returns the machine on which it ran.
    fn poll(&mut self, choice: usize) -> Option<usize> {
        let id = lock(&self.ready).swap_remove(choice);
        // Time passes, so tasks that keep waking each other cannot hold up the end.
        self.now += u64::from(self.rng.chance(1, self.machines.len() as u64));
        let clock = self.clock(self.actors.get(&id)?.place);
        let actor = self.actors.get_mut(&id)?;
        actor.alarm.has_rung.store(false, Ordering::Relaxed);
        let (place, is_over) =
            (actor.place, actor.task.poll(&Waker::from(actor.alarm.clone()), clock).is_ready());
        let timer = actor.task.wake_at().map(|it| self.now + it.saturating_sub(clock));
        if let Some(at) = timer.filter(|at| actor.timer.is_none_or(|set| set <= self.now || *at < set)) {
            actor.timer = timer;
            self.agenda.add(at, Event::Timer(id));
        }
        let machine = &mut self.machines[place];
        for (op, completion) in actor.task.take_requests().into_iter().map(|it| it.split()) {
            let disk = machine
                .disks
                .entry(actor.volume)
                .or_insert_with(|| Disk::new(self.rng.next_u64(), DiskFaults::default()));
            self.last_id += 1;
            machine.sync_count += u64::from(matches!(op, DiskOp::Sync { .. }));
            machine.requests.insert(self.last_id, (actor.volume, op, completion, disk.submission_mark()));
            self.agenda.add(
                self.now + self.rng.below(self.setup.disk_micros_max),
                Event::Completion(place, self.last_id),
            );
        }
        if is_over {
            self.actors.remove(&id);
        }
        Some(place)
    }

    /// Returns the machine on which code has run.
    fn happen(&mut self) -> Option<usize> {
        match self.agenda.pop()?.1 {
            Event::Timer(id) => self.actors.get(&id)?.alarm.clone().wake(),
            Event::Completion(place, id) => {
                let (volume, op, completion, mark) = self.machines[place].requests.remove(&id)?;
                completion.complete(self.machines[place].disks.get_mut(&volume)?.perform(op, mark));
            }
            Event::Tick(place) => {
                self.agenda.add(self.now + Member::TICK_MICROS + place as u64 * 100, Event::Tick(place));
                let machine = &self.machines[place];
                let running = machine.running.as_ref().filter(|_| machine.skips_ticks_until <= self.now)?;
                if let Some(metadata) = running.metadata.as_ref().and_then(|it| it.member()) {
                    metadata.verify();
                    metadata.tick(self.clock(place));
                }
                running.node.set_members_upgraded(self.now >= self.upgraded_at);
                running.node.verify();
                running.node.tick(self.clock(place));
                return Some(place);
            }
            Event::Arrival(place, bytes) => {
                let (running, packet) = (
                    self.machines[place].running.as_ref()?,
                    Packet::from_bytes(&bytes).expect("a message can be decoded"),
                );
                let brief =
                    std::fmt::from_fn(|f| write!(f, "to {}: {:.700}", place + 1, format!("{packet:?}")));
                self.trace.event_of(&bytes, self.now, "network", format_args!("{brief}"));
                match packet {
                    Packet::Metadata { envelope } => running.metadata.as_ref()?.member()?.deliver(envelope),
                    Packet::Shards { message }
                        if message.is_replication() && self.now < self.machines[place].deaf_until => {}
                    Packet::Shards { message } => running.node.deliver(message),
                }
                return Some(place);
            }
        }
        None
    }

    fn serve(&mut self, place: usize) -> Result<(), String> {
        for output in self.machines[place].process.as_deref().map(take_outputs).unwrap_or_default() {
            match output {
                Output::Spawn(volume, task) => {
                    self.last_id += 1;
                    let alarm = Arc::new(Alarm {
                        actor: self.last_id,
                        has_rung: false.into(),
                        ready: self.ready.clone(),
                    });
                    alarm.clone().wake();
                    self.actors.insert(self.last_id, Actor { place, volume, task, alarm, timer: None });
                }
                Output::Send(to, packet) => self.send(place, usize::from(to) - 1, packet.to_bytes()),
                Output::Remove(volume) => drop(self.machines[place].disks.remove(&volume)),
                Output::Opened(running) => self.machines[place].running = Some(running),
                Output::Warn(line) if line.contains("(XX") => {
                    return Err(format!("node {}: {line}", place + 1));
                }
                Output::Warn(line) => self.trace.event(0, self.now, "warning", format_args!("{line}")),
                Output::Halted(error) if error.duty() == Duty::Corrupt => {
                    return Err(format!("node {} halts: {error:?}", place + 1));
                }
                Output::Halted(_) => {
                    self.stop(place, false);
                    break;
                }
            }
        }
        Ok(())
    }

    fn send(&mut self, from: usize, to: usize, bytes: Vec<u8>) {
        if from == to {
            return self.agenda.add(self.now, Event::Arrival(to, bytes));
        }
        [from, to].into_iter().for_each(|it| self.machines[it].message_count += 1);
        self.network
            .send(self.now, from, to)
            .into_iter()
            .for_each(|at| self.agenda.add(at, Event::Arrival(to, bytes.clone())));
    }
}

impl Drop for World {
    fn drop(&mut self) {
        (0..self.machines.len()).for_each(|place| self.stop(place, false));
    }
}

fn take_outputs(process: &Process) -> Vec<Output> {
    std::mem::take(&mut lock(&process.outputs))
}
