//! The workload `raft`: the consensus alone, on disks and state machines that are models. It is quick, so
//! it reaches the corners of the protocol that whole databases ([`crate::cluster`]) seldom do.
//!
//! Trouble lasts a while; then the network heals, all but perhaps a minority come back, and the group must serve again.

mod judge;
mod trouble;

use crate::network::{Agenda, Network, Weather};
use crate::report::{SeedOutcome, SeedReport};
use crate::seed::{SeedOptions, caught};
use crate::trace::Trace;
use judge::Judge;
use orrery_base::SimHooks;
use orrery_base::codec::Stored;
use orrery_base::rng::Rng;
use orrery_base::time::Micros;
use orrery_raft::{
    Body, Config, Entry, EntryId, Membership, Message, Node, NodeId, Payload, Receipt, Recovered, Refusal,
    Snapshot, Write,
};
use std::collections::VecDeque;
use std::sync::Arc;

const TICK_MICROS: Micros = 20_000;
const TROUBLE_MICROS: Micros = 15_000_000;
/// For messages that are late, and then many elections.
const HEALING_MICROS: Micros = 12_000_000;

/// What an entry carries; 0 is nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Value(u64);

impl Stored for Value {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        u64::take(input).map(Value)
    }
}

impl Payload for Value {
    fn byte_count(&self) -> u64 {
        8
    }
}

/// That of place n has the id n + 1.
struct Machine {
    /// `None` while it is down.
    node: Option<Node<Value>>,
    /// Counts its starts: what was due to an earlier one is void.
    life: u64,
    disk: Recovered<Value>,
    writes: VecDeque<Write<Value>>,
    applies: VecDeque<Vec<Entry<Value>>>,
    tick_micros: Micros,
    /// The longest that a write takes.
    write_micros_max: Micros,
}

enum Event {
    Arrival(Message<Value>),
    Trouble,
    Client,
    /// Of a machine in one of its lives.
    Own(usize, u64, Own),
}

enum Own {
    Tick,
    Write,
    /// The node hears of a write; not always in order.
    Written(Vec<Message<Value>>, Receipt),
    Apply,
    /// A snapshot was shipped there, or not.
    Shipped(NodeId, bool),
}

struct Run {
    config: Config,
    hooks: Arc<SimHooks>,
    machines: Vec<Machine>,
    network: Network,
    agenda: Agenda<Event>,
    judge: Judge,
    /// How often each kind of trouble comes, and the longest time between two.
    habits: trouble::Habits,
    now: Micros,
    rng: Rng,
    trace: Trace,
}

/// Runs one seed.
pub(crate) fn run_seed(seed: u64, options: &SeedOptions) -> SeedReport {
    let mut run = Run::new(seed, options);
    let outcome = caught(|| run.run().err().unwrap_or(SeedOutcome::Pass));
    let (trace_hash, reached) = (run.trace.hash(), run.hooks.probes());
    SeedReport { seed, trace_hash, reached, outcome, trace: run.trace.into_lines(), options: options.clone() }
}

impl Run {
    fn new(seed: u64, options: &SeedOptions) -> Run {
        let mut rng = Rng::fork(seed, "raft");
        let config = Config {
            heartbeat_ticks: *rng.pick(&[1, 2]),
            message_bytes_max: *rng.pick(&[1, 100, 1 << 20]),
            window_count_max: *rng.pick(&[1, 3, 256]),
            applying_bytes_max: *rng.pick(&[1, 100, 1 << 20]),
            reads_by_lease: rng.chance(1, 4),
            ..Config::default()
        };
        let voter_count = *rng.pick(&[1, 2, 3, 3, 3, 4, 5, 5]);
        let first =
            Snapshot { last: EntryId { term: 1, index: 1 }, membership: Membership::of(1..=voter_count) };
        let machines = (1..=voter_count + rng.below(3)).map(|id| Machine {
            node: None,
            life: 0,
            disk: Recovered {
                snapshot: if id <= voter_count { first.clone() } else { Snapshot::default() },
                ..Recovered::default()
            },
            writes: VecDeque::new(),
            applies: VecDeque::new(),
            tick_micros: TICK_MICROS * rng.range(85..116) / 100,
            write_micros_max: *rng.pick(&[200, 5_000, 60_000]),
        });
        Run {
            config,
            hooks: SimHooks::simulated(seed, 0, options.bug),
            machines: machines.collect(),
            network: Network::new(seed, Weather::draw(&mut rng)),
            agenda: Agenda::default(),
            judge: Judge::new(first),
            habits: trouble::Habits::draw(&mut rng),
            now: 0,
            rng,
            trace: Trace::new(options.keep_trace),
        }
    }

    fn run(&mut self) -> Result<(), SeedOutcome> {
        (0..self.machines.len()).for_each(|place| self.start(place));
        self.agenda.add(0, Event::Trouble);
        self.agenda.add(0, Event::Client);
        self.run_until(TROUBLE_MICROS)?;
        self.heal();
        let before = self.judge.last_index();
        // Once nothing more is proposed, every member that is up applies all there is.
        while self.now < TROUBLE_MICROS + HEALING_MICROS {
            self.run_until(self.now + 500_000)?;
            if self.judge.last_value_index() <= before {
                self.propose();
            } else if self.laggard().is_none() {
                return Ok(());
            }
        }
        Err(SeedOutcome::Stuck(match self.laggard() {
            Some(id) if self.judge.last_value_index() > before => format!("node {id} never catches up"),
            _ => "the group commits nothing after the trouble has ended".to_owned(),
        }))
    }

    fn laggard(&self) -> Option<NodeId> {
        let members = self
            .machines
            .iter()
            .flat_map(|it| &it.node)
            .filter(|it| self.judge.membership().contains(it.id()));
        members.into_iter().find(|it| it.applied().last.index < self.judge.last_index()).map(Node::id)
    }

    fn run_until(&mut self, end: Micros) -> Result<(), SeedOutcome> {
        while self.agenda.next_time().is_some_and(|at| at <= end) {
            let Some((at, event)) = self.agenda.pop() else { break };
            self.now = at;
            let touched = match &event {
                Event::Arrival(message) => message.to as usize - 1..message.to as usize,
                Event::Own(place, ..) => *place..place + 1,
                Event::Trouble | Event::Client => 0..self.machines.len(),
            };
            self.happen(event).map_err(SeedOutcome::Wrong)?;
            (0..self.machines.len())
                .try_for_each(|place| self.take_ready(place))
                .map_err(SeedOutcome::Wrong)?;
            self.machines[touched].iter().flat_map(|it| &it.node).for_each(Node::verify);
        }
        self.now = end;
        Ok(())
    }

    fn happen(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Arrival(message) => {
                let place = message.to as usize - 1;
                self.trace.event_of(&message.to_bytes(), self.now, "network", format_args!("{message:?}"));
                if let Some(Err(refusal @ (Refusal::LostEntries | Refusal::Malformed))) =
                    self.machines[place].node.as_mut().map(|it| it.step(message))
                {
                    return Err(format!("node {} answers {refusal:?}", place + 1));
                }
            }
            Event::Trouble | Event::Client if self.now >= TROUBLE_MICROS => {}
            Event::Trouble => self.make_trouble(),
            Event::Client => self.ask(),
            Event::Own(place, life, own) if self.machines[place].life == life => {
                return self.work(place, own);
            }
            Event::Own(..) => {}
        }
        Ok(())
    }

    fn work(&mut self, place: usize, own: Own) -> Result<(), String> {
        let Machine { node: Some(node), disk, writes, applies, tick_micros, .. } = &mut self.machines[place]
        else {
            return Ok(());
        };
        match own {
            Own::Tick => {
                node.tick();
                let after = *tick_micros;
                self.later(place, after, Own::Tick);
            }
            Own::Write => {
                let count = if self.rng.chance(1, 4) { 1 } else { writes.len() };
                let done: Vec<Write<Value>> = writes.drain(..count).collect();
                done.iter().try_for_each(|write| self.judge.store(disk, write))?;
                if !writes.is_empty() {
                    self.begin_write(place);
                }
                for write in done {
                    let after = if self.rng.chance(1, 16) { self.rng.below(30_000) } else { 0 };
                    self.later(place, after, Own::Written(write.answers, write.receipt));
                }
            }
            Own::Written(answers, receipt) => node.record_written(answers, receipt),
            Own::Apply => {
                let entries = applies.pop_front().expect("entries were due");
                entries.iter().try_for_each(|entry| self.judge.apply(node, disk, entry))?;
                node.record_applied(&entries);
            }
            Own::Shipped(to, has_arrived) => node.report_snapshot(to, has_arrived),
        }
        Ok(())
    }

    fn take_ready(&mut self, place: usize) -> Result<(), String> {
        if !self.machines[place].node.as_ref().is_some_and(Node::has_ready) {
            return Ok(());
        }
        self.judge.look_at(place, &self.machines)?;
        let machine = &mut self.machines[place];
        let Some(ready) = machine.node.as_mut().map(Node::ready) else { return Ok(()) };
        ready.reads.iter().try_for_each(|read| self.judge.read(read))?;
        let begins_write = ready.write.is_some() && machine.writes.is_empty();
        machine.writes.extend(ready.write);
        if !ready.committed.is_empty() {
            machine.applies.push_back(ready.committed);
            let longest = if self.now < TROUBLE_MICROS { machine.write_micros_max } else { 200 };
            let after = self.rng.below(longest);
            self.later(place, after, Own::Apply);
        }
        if begins_write {
            self.begin_write(place);
        }
        for message in ready.messages {
            let arrivals = self.network.send(self.now, place, message.to as usize - 1);
            if let Body::Snapshot { .. } = message.body {
                let after = arrivals.first().map_or(50_000, |at| 2 * (at - self.now));
                self.later(place, after, Own::Shipped(message.to, !arrivals.is_empty()));
            }
            arrivals.into_iter().for_each(|at| self.agenda.add(at, Event::Arrival(message.clone())));
        }
        Ok(())
    }

    fn begin_write(&mut self, place: usize) {
        let stalls = self.now < TROUBLE_MICROS && self.rng.chance(self.habits.stall_per_mille, 1000);
        let longest = if self.now < TROUBLE_MICROS { self.machines[place].write_micros_max } else { 1_000 };
        let after = self.rng.below(if stalls { 1_500_000 } else { longest });
        self.later(place, after, Own::Write);
    }

    fn later(&mut self, place: usize, after: Micros, own: Own) {
        self.agenda.add(self.now + after, Event::Own(place, self.machines[place].life, own));
    }

    fn start(&mut self, place: usize) {
        let (machine, rng) = (&mut self.machines[place], Rng::new(self.rng.next_u64()));
        if machine.node.is_none() {
            let id = place as u64 + 1;
            machine.node =
                Some(Node::new(id, self.config.clone(), machine.disk.clone(), self.hooks.clone(), rng));
            self.later(place, 0, Own::Tick);
            self.note(format_args!("node {id} starts"));
        }
    }

    fn crash(&mut self, place: usize) {
        let machine = &mut self.machines[place];
        (machine.node, machine.life) = (None, machine.life + 1);
        machine.writes.clear();
        machine.applies.clear();
        self.note(format_args!("node {} crashes", place + 1));
    }

    fn note(&mut self, what: std::fmt::Arguments<'_>) {
        self.trace.event(0, self.now, "raft", what);
    }
}
