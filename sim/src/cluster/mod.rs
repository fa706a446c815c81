//! The workload `cluster`: whole stores as the nodes of a cluster, each on a [`Simulator`](crate::simulator::Simulator) of its own with its disk
//! and its clock, and a [`Network`] between them. Clients write and read throughout ([`clients`], [`sql`]); [`judge`] says what must hold.
//!
//! [`Cluster`] can be driven by hand, as the page that shows it does. [`script`] drives it from a seed.

mod accidents;
mod archive;
mod clients;
mod judge;
mod machine;
mod script;
mod sql;
#[cfg(test)]
mod tests;

pub use machine::Opener;
pub(crate) use script::run_seed;

use crate::disk::DiskFaults;
use crate::network::{Agenda, Network, Weather};
use crate::simulator::Pace;
use crate::trace::Trace;
use clients::Ledger;
use machine::Machine;
use orrery_base::SimHooks;
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_store::{ClusterStatus, Envelope, Member, StoreOptions};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// What a cluster is made of.
#[derive(Clone, Debug)]
pub struct Setup {
    pub node_count: usize,
    pub store: StoreOptions,
    pub pace: Pace,
    pub faults: DiskFaults,
    pub weather: Weather,
    /// The longest pause between two transactions; 0: there are no clients.
    pub client_micros_max: Micros,
    /// Transactions in a thousand that are written ahead in chunks.
    pub large_per_mille: u64,
    /// The place of a node that keeps an archive.
    pub archiving_node: Option<usize>,
    pub opener: Opener,
}

impl Default for Setup {
    /// Three small nodes to which nothing happens by itself.
    fn default() -> Setup {
        let store = StoreOptions {
            pool_budget_bytes: 1 << 20,
            memtable_budget_bytes: 64 << 10,
            memory_bytes: 64 << 20,
            log_segment_first_bytes: 32 << 10,
            log_segment_max_bytes: 64 << 10,
            log_budget_bytes: 256 << 10,
            ..StoreOptions::default()
        };
        let (pace, faults, weather) = (Pace::default(), DiskFaults::default(), Weather::FAIR);
        Setup {
            node_count: 3,
            store,
            pace,
            faults,
            weather,
            client_micros_max: 100_000,
            large_per_mille: 0,
            archiving_node: None,
            opener: Opener::STORE,
        }
    }
}

/// A message on its way.
#[derive(Clone)]
pub struct Packet {
    /// Places of machines: a node's number less one.
    pub from: usize,
    pub to: usize,
    pub sent: Micros,
    /// See [`Envelope::kind`].
    pub kind: &'static str,
    bytes: Arc<[u8]>,
}

enum Event {
    Arrival(Packet),
    /// Of a machine in one of its lives.
    Tick(usize, u64),
    /// Its supervisor starts a process that has ended by itself.
    Restart(usize, u64),
    Client,
}

/// See the module.
pub struct Cluster {
    setup: Setup,
    hooks: Arc<SimHooks>,
    machines: Vec<Machine>,
    pub network: Network,
    agenda: Agenda<Event>,
    ledger: Arc<Mutex<Ledger>>,
    /// Of each cluster and term.
    leaders: BTreeMap<(u64, u64), usize>,
    /// No client starts by itself.
    is_healing: bool,
    now: Micros,
    rng: Rng,
    trace: Trace,
}

impl Cluster {
    /// The first node founds it, and the others ask to join.
    pub fn new(seed: u64, setup: Setup, hooks: Arc<SimHooks>, keeps_trace: bool) -> Cluster {
        let mut cluster = Cluster {
            machines: (0..setup.node_count)
                .map(|place| Machine::new(seed, place, &setup, keeps_trace))
                .collect(),
            network: Network::new(seed, setup.weather.clone()),
            agenda: Agenda::default(),
            ledger: Arc::default(),
            leaders: BTreeMap::new(),
            is_healing: false,
            now: 0,
            rng: Rng::fork(seed, "cluster"),
            trace: Trace::new(keeps_trace),
            setup,
            hooks,
        };
        (0..cluster.machines.len()).for_each(|place| cluster.start(place));
        cluster.agenda.add(0, Event::Client);
        cluster
    }

    /// Microseconds since it began.
    pub fn now(&self) -> Micros {
        self.now
    }

    /// What each node says of itself; `None` while it is down or being opened.
    pub fn statuses(&self) -> Vec<Option<ClusterStatus>> {
        self.machines.iter().map(|it| it.member().map(|member| member.status())).collect()
    }

    /// See [`Member::last_terms`].
    pub fn last_terms(&self, place: usize, count: u64) -> Vec<u64> {
        self.machines[place].member().map_or(Vec::new(), |it| it.last_terms(count))
    }

    /// The messages on their way, with when each arrives.
    pub fn packets(&self) -> impl Iterator<Item = (Micros, &Packet)> {
        self.agenda.iter().filter_map(|(at, event)| {
            if let Event::Arrival(packet) = event { Some((at, packet)) } else { None }
        })
    }

    /// Commits that were acknowledged, and those of which the client does not know.
    pub fn commit_counts(&self) -> (usize, usize) {
        lock(&self.ledger).commit_counts()
    }

    /// The place of a node that takes writes; of the latest term, if several believe so.
    pub fn leader(&self) -> Option<usize> {
        let leading = self
            .machines
            .iter()
            .enumerate()
            .filter_map(|(place, it)| Some((place, it.member().filter(Member::is_leading)?)));
        leading.max_by_key(|it| it.1.status().term).map(|it| it.0)
    }

    /// Lets time pass. Errors: what a checker has found.
    pub fn advance(&mut self, micros: Micros) -> Result<(), String> {
        let end = self.now + micros;
        while let Some(due) = self.next_due().filter(|it| it.0 <= end) {
            self.perform(due)?;
        }
        self.now = self.now.max(end);
        lock(&self.ledger).failure.clone().map_or(Ok(()), Err)
    }

    /// When the next thing happens, and on which machine unless it is an event between them.
    pub fn next_due(&self) -> Option<(Micros, Option<usize>)> {
        let machines = self
            .machines
            .iter()
            .enumerate()
            .filter_map(|(place, it)| Some((it.sim.next_due()?, Some(place))));
        machines.chain(self.agenda.next_time().map(|at| (at, None))).min()
    }

    /// Lets that happen. Errors: what a checker has found.
    pub fn step_once(&mut self) -> Result<(), String> {
        self.next_due().map_or(Ok(()), |due| self.perform(due))
    }

    /// Lets time pass as if all machines were paused.
    pub fn skip_to(&mut self, now: Micros) {
        self.now = self.now.max(now);
    }

    fn perform(&mut self, (at, place): (Micros, Option<usize>)) -> Result<(), String> {
        self.skip_to(at);
        match place {
            Some(place) => self.step(place),
            None => self.happen(),
        }
    }

    fn happen(&mut self) -> Result<(), String> {
        match self.agenda.pop().map(|it| it.1) {
            Some(Event::Arrival(Packet { to, bytes, .. })) => {
                let envelope = Envelope::decode(&bytes).ok_or("a message cannot be decoded")?;
                let brief = std::fmt::from_fn(|f| write!(f, "{:.400}", format!("{envelope:?}")));
                self.trace.event_of(&bytes, self.now, "network", format_args!("{brief}"));
                if let Some(member) = self.awake(to) {
                    member.deliver(envelope);
                    member.verify();
                }
            }
            Some(Event::Tick(place, life)) if self.machines[place].life == life => {
                self.agenda.add(self.now + self.machines[place].tick_micros, Event::Tick(place, life));
                if let Some(member) = self.awake(place) {
                    member.tick(self.machines[place].sim.now());
                    member.verify();
                    self.look_at(place, &member.status())?;
                }
            }
            Some(Event::Restart(place, life)) if self.machines[place].life == life => self.start(place),
            Some(Event::Client) if self.setup.client_micros_max > 0 => {
                if !self.is_healing {
                    self.start_client();
                }
                self.agenda.add(self.now + self.rng.below(self.setup.client_micros_max), Event::Client);
            }
            _ => {}
        }
        Ok(())
    }

    /// The node there, if it runs, with its machine's time brought up to now.
    fn awake(&mut self, place: usize) -> Option<Member> {
        self.machines[place].sim.wait_until(self.now);
        self.machines[place].member()
    }

    fn step(&mut self, place: usize) -> Result<(), String> {
        let machine = &mut self.machines[place];
        machine.sim.wait_until(self.now);
        machine.sim.step();
        if machine.sim.step_count() > machine.sim.step_count_max {
            return Err(format!("node {} is in a livelock", place + 1));
        }
        machine.member().inspect(Member::verify);
        self.trace.absorb(&mut machine.sim.trace, place + 1);
        let sent = std::mem::take(&mut *lock(&machine.outgoing));
        for envelope in sent {
            let (mut bytes, to) = (Vec::new(), usize::from(envelope.recipient()) - 1);
            envelope.encode(&mut bytes);
            if bytes.len() > Envelope::BYTES_MAX {
                return Err(format!("a message has {} bytes", bytes.len()));
            }
            let wait =
                if envelope.is_bulk() { self.network.queue(self.now, (place, to), bytes.len()) } else { 0 };
            let packet =
                Packet { from: place, to, sent: self.now, kind: envelope.kind(), bytes: bytes.into() };
            self.network
                .send(self.now, place, to)
                .into_iter()
                .for_each(|at| self.agenda.add(at + wait, Event::Arrival(packet.clone())));
        }
        self.supervise(place)
    }

    /// A term has one leader; and what a node has called durable and committed, it still has after any crash.
    fn look_at(&mut self, place: usize, status: &ClusterStatus) -> Result<(), String> {
        if status.role == "leader"
            && *self.leaders.entry((status.cluster, status.term)).or_insert(place) != place
        {
            return Err(format!("term {} has two leaders", status.term));
        }
        let kept = &mut self.machines[place].kept_index;
        if status.last_index < *kept {
            return Err(format!(
                "the log of node {} ends at {}, and it had {kept} durably",
                place + 1,
                status.last_index
            ));
        }
        *kept = status.durable_index.min(status.commit_index).max(*kept);
        Ok(())
    }

    fn note(&mut self, what: std::fmt::Arguments<'_>) {
        self.trace.event(0, self.now, "cluster", what);
    }
}
