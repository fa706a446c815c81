//! What is done to the group of the workload `raft`, and asked of it.

use super::{Event, Run, Value};
use crate::network::Weather;
use orrery_base::rng::Rng;
use orrery_base::time::Micros;
use orrery_raft::{Action, Change, Node, Role, Transition};

#[derive(Clone, Copy, Debug)]
enum Kind {
    Crash,
    Restart,
    /// A crash of one or of all, and a start at once.
    Bounce,
    Cut,
    Repair,
    Transfer,
    /// The leader is cut off just after it began to hand over.
    TransferAndCut,
    Change,
    Compact,
    Campaign,
}

/// What a run has much of: each lacks some kinds of trouble altogether, so that the others go far.
pub(super) struct Habits {
    kinds: Vec<Kind>,
    trouble_micros_max: Micros,
    client_micros_max: Micros,
    /// Writes that take longer than an election.
    pub stall_per_mille: u64,
}

impl Habits {
    pub fn draw(rng: &mut Rng) -> Habits {
        use Kind::*;
        let mut kinds = vec![Restart, Restart, Repair];
        for kind in [Crash, Bounce, Cut, Transfer, TransferAndCut, Change, Compact, Campaign] {
            kinds.extend(std::iter::repeat_n(kind, *rng.pick(&[0, 1, 1, 3])));
        }
        Habits {
            kinds,
            trouble_micros_max: *rng.pick(&[100_000, 400_000, 1_500_000]),
            client_micros_max: *rng.pick(&[20_000, 100_000, 1_000_000]),
            stall_per_mille: *rng.pick(&[0, 3, 30]),
        }
    }
}

impl Run {
    pub(super) fn make_trouble(&mut self) {
        let (kind, count) = (*self.rng.pick(&self.habits.kinds), self.machines.len());
        let anybody = self.rng.below(count as u64) as usize;
        let leader = self.some_leader().unwrap_or(anybody);
        let victim = if self.rng.chance(1, 2) { leader } else { anybody };
        self.note(format_args!(
            "{kind:?}: leader {}, victim {}, other {}",
            leader + 1,
            victim + 1,
            anybody + 1
        ));
        match kind {
            Kind::Crash => self.crash(victim),
            Kind::Restart => {
                (0..count).filter(|it| it % 2 == anybody % 2).for_each(|place| self.start(place))
            }
            Kind::Bounce => {
                for place in if self.rng.chance(1, 4) { 0..count } else { victim..victim + 1 } {
                    self.crash(place);
                    self.start(place);
                }
            }
            Kind::Cut => self.network.cut_anew(victim, count),
            Kind::Repair => self.network.cuts.clear(),
            Kind::Transfer => self.on(leader, |node| _ = node.transfer_leadership(anybody as u64 + 1)),
            Kind::TransferAndCut => {
                self.on(leader, |node| _ = node.transfer_leadership(anybody as u64 + 1));
                self.network.cuts.extend((0..count).filter(|it| *it != leader).map(|it| (it, leader)));
            }
            Kind::Change => {
                let mut action = || {
                    let action = *self.rng.pick(&[
                        Action::AddVoter,
                        Action::AddVoter,
                        Action::AddLearner,
                        Action::Remove,
                    ]);
                    (action, self.rng.range(1..count as u64 + 1))
                };
                let actions = [action(), action(), action()][anybody % 3..].to_vec();
                let change = Change { transition: Transition::Joint, actions };
                self.on(leader, |node| _ = node.propose(Some(change), Value(0)));
            }
            Kind::Compact => (0..count).filter(|it| *it >= victim).for_each(|place| self.compact(place)),
            // Within a lease only the timeout may begin one.
            Kind::Campaign if self.config.reads_by_lease => {}
            Kind::Campaign => self.on(anybody, Node::campaign),
        }
        self.agenda.add(self.now + self.rng.below(self.habits.trouble_micros_max), Event::Trouble);
    }

    /// A proposal, and a read at every node.
    pub(super) fn ask(&mut self) {
        self.propose();
        for node in self.machines.iter_mut().flat_map(|it| &mut it.node) {
            let _ = node.read_index(self.judge.begin_read());
        }
        self.agenda.add(self.now + self.rng.below(self.habits.client_micros_max), Event::Client);
    }

    pub(super) fn propose(&mut self) {
        let value = Value(self.now + 1);
        if let Some(leader) = self.some_leader() {
            self.on(leader, |node| _ = node.propose(None, value));
        }
    }

    /// The trouble ends. One machine may be gone for good, if every configuration that can still count has a quorum without it.
    pub(super) fn heal(&mut self) {
        self.network.cuts.clear();
        self.network.weather = Weather::FAIR;
        let anybody = self.rng.below(self.machines.len() as u64) as usize;
        let gone = self.some_leader().unwrap_or(anybody);
        (0..self.machines.len()).for_each(|place| self.start(place));
        if self.rng.chance(2, 3) && self.judge.can_do_without(gone as u64 + 1, &self.machines) {
            self.hooks.probe("raft: the group heals without one");
            self.crash(gone);
        }
    }

    /// One of those that believe that they lead.
    fn some_leader(&mut self) -> Option<usize> {
        let leads =
            |place: &usize| self.machines[*place].node.as_ref().is_some_and(|it| it.role() == Role::Leader);
        let leaders: Vec<usize> = (0..self.machines.len()).filter(leads).collect();
        (!leaders.is_empty()).then(|| *self.rng.pick(&leaders))
    }

    fn on(&mut self, place: usize, act: impl FnOnce(&mut Node<Value>)) {
        if let Some(node) = &mut self.machines[place].node {
            act(node);
        }
    }

    /// The state machine is made durable, and the log before it goes.
    fn compact(&mut self, place: usize) {
        let machine = &mut self.machines[place];
        let Some(node) = &mut machine.node else { return };
        let applied = node.applied().clone();
        if machine.disk.entries.iter().any(|it| it.id == applied.last) {
            machine.disk.entries.retain(|it| it.id.index > applied.last.index);
            node.compact(applied.last.index);
            machine.disk.snapshot = applied;
        }
    }
}
