//! One seed of the workload `cluster`: trouble for a while, then none. The cluster must heal, take a commit, and hold the same rows on
//! every node; and the clients' record must be true. Then comes one of the [`super::accidents`].
//!
//! Files are lost or damaged on one machine at a time, and only while the others are whole: more, three nodes cannot survive.

use super::clients::Errand;
use super::judge::{self, Contents};
use super::machine::Opened;
use super::{Cluster, Opener, Setup};
use crate::disk::DiskFaults;
use crate::injure::Injury;
use crate::knobs::Knobs;
use crate::network::Weather;
use crate::report::{SeedOutcome, SeedReport};
use crate::seed::{SeedOptions, caught};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Duty, SimHooks};
use orrery_cipher::KeyChange;
use orrery_store::ScrubState;
use orrery_store::StoreOptions;
use std::sync::{Arc, Mutex};

const TROUBLE_MICROS: Micros = 12_000_000;
const HEALING_MICROS: Micros = 60_000_000;

#[derive(Clone, Copy, Debug)]
enum Trouble {
    Kill,
    Crash,
    /// All lose their power at once.
    Blackout,
    Restart,
    Cut,
    Repair,
    Transfer,
    FillDisk,
    FreeDisks,
    StallDisk,
    Throttle,
    SetClock,
    Checkpoint,
    ReplaceDisk,
    Injure,
}

pub(crate) fn run_seed(seed: u64, options: &SeedOptions) -> SeedReport {
    let (knobs, mut rng) = (Knobs::draw(seed), Rng::fork(seed, "cluster knobs"));
    let setup = Setup {
        node_count: *rng.pick(&[2, 3, 3, 3, 3, 5]),
        store: StoreOptions { history_micros: *rng.pick(&[0, 10_000_000, 10_000_000]), ..knobs.store },
        pace: knobs.pace,
        faults: knobs.faults,
        weather: Weather::draw(&mut rng),
        client_micros_max: *rng.pick(&[30_000, 100_000, 100_000]),
        large_per_mille: *rng.pick(&[0, 0, 0, 20]),
        archiving_node: *rng.pick(&[None, None, Some(0), Some(1)]),
        opener: if rng.chance(1, 4) { Opener::SQL } else { Opener::STORE },
    };
    let hooks = SimHooks::simulated(seed, knobs.buggify_per_mille, options.bug);
    let mut cluster = Cluster::new(seed, setup, hooks, options.keep_trace);
    let outcome = caught(|| cluster.follow_script().err().unwrap_or(SeedOutcome::Pass));
    let mut reached = cluster.hooks.probes();
    reached.insert("cluster: milliseconds", cluster.now / 1000);
    let trace_hash = cluster.trace.hash();
    let trace = std::mem::replace(&mut cluster.trace, crate::trace::Trace::new(false)).into_lines();
    SeedReport { seed, trace_hash, reached, outcome, trace, options: options.clone() }
}

impl Cluster {
    /// Ends all trouble, waits until the cluster is whole, and holds it against the clients' record. Errors: what is wrong.
    pub fn heal_and_judge(&mut self) -> Result<(), SeedOutcome> {
        self.is_healing = true;
        let verdict = self.judge_when_healed();
        self.is_healing = false;
        verdict
    }

    fn judge_when_healed(&mut self) -> Result<(), SeedOutcome> {
        self.network.cuts.clear();
        (self.network.weather, self.network.bytes_per_second) = (Weather::FAIR, None);
        for place in 0..self.machines.len() {
            let disk = &mut self.machines[place].sim.disk;
            disk.faults = DiskFaults { sector_bytes: disk.faults.sector_bytes, ..DiskFaults::default() };
            self.start(place);
        }
        let (end, mut served_after) = (self.now + HEALING_MICROS, None);
        while self.now < end {
            self.advance(250_000).map_err(SeedOutcome::Wrong)?;
            let Some(leader) = self.leader().filter(|_| self.is_whole() && self.is_at_rest()) else {
                continue;
            };
            let count = self.commit_counts().0;
            if served_after.is_none_or(|it| it == count) {
                served_after = Some(count);
                self.send_client(leader, Errand::Write { is_large: false });
            } else if let Some(contents) = self.same_contents().map_err(SeedOutcome::Wrong)? {
                self.judge_archives(&contents).map_err(SeedOutcome::Wrong)?;
                return judge::check(&lock(&self.ledger).calls, &contents.receipts)
                    .map_err(SeedOutcome::Wrong);
            }
        }
        Err(SeedOutcome::Stuck(format!("the cluster does not heal: {:?}", self.statuses())))
    }

    /// Whether every machine is a voter, and nobody else.
    pub fn is_whole(&self) -> bool {
        let is_settled = |it: &orrery_store::ClusterStatus| {
            let has_all = it.members.len() == self.machines.len() && it.members.iter().all(|it| it.is_voter);
            has_all && !it.is_changing && matches!(it.role, "leader" | "follower")
        };
        self.statuses().iter().all(|it| it.as_ref().is_some_and(is_settled))
    }

    pub(super) fn is_at_rest(&self) -> bool {
        let statuses: Vec<_> = self.statuses().into_iter().flatten().collect();
        let last = statuses.iter().map(|it| it.last_index).max();
        statuses.iter().all(|it| Some(it.applied_index) == last && !it.is_repairing)
            && self.machines.iter().all(|it| !it.sim.has_task("client"))
            && self
                .machines
                .iter()
                .filter_map(|it| it.store())
                .all(|store| store.scrubber().scrub_state() == ScrubState::Done)
    }

    /// `None` where a damaged node has to be repaired first, or to begin anew.
    pub(super) fn same_contents(&mut self) -> Result<Option<Contents>, String> {
        let mut all = Vec::new();
        for place in 0..self.machines.len() {
            let Some(Opened { store, engine }) = self.machines[place].opened().cloned() else {
                return Ok(None);
            };
            let (slot, life) = (Arc::new(Mutex::new(None)), self.machines[place].life);
            let (into, ledger) = (slot.clone(), self.ledger.clone());
            self.spawn(place, "judge", |cx| async move {
                let mut contents = judge::contents(&cx, &store).await;
                if let Some(engine) = engine.filter(|_| contents.is_ok()) {
                    contents = engine.check(&cx, &ledger).await.and(contents);
                }
                *lock(&into) = Some(contents);
            });
            let end = self.now + 10 * HEALING_MICROS;
            while lock(&slot).is_none() && self.machines[place].life == life {
                if self.now > end {
                    return Err(format!("node {} is never read to its end", place + 1));
                }
                self.advance(10_000)?;
            }
            match lock(&slot).take() {
                Some(Ok(contents)) => all.push(contents),
                Some(Err(error)) if error.duty() != Duty::Corrupt || !self.machines[place].is_injured => {
                    return Err(format!("node {} cannot be read: {error:?}", place + 1));
                }
                Some(Err(_)) | None => return Ok(None),
            }
        }
        match all.iter().position(|it| *it != all[0]) {
            Some(place) => Err(format!("node {} holds other rows than node 1", place + 1)),
            None => Ok(all.pop()),
        }
    }

    fn follow_script(&mut self) -> Result<(), SeedOutcome> {
        use Trouble::*;
        let mut kinds = vec![Restart, Restart, Restart, Repair, Repair, FreeDisks];
        for kind in [
            Kill,
            Crash,
            Blackout,
            Cut,
            Transfer,
            FillDisk,
            StallDisk,
            Throttle,
            SetClock,
            Checkpoint,
            ReplaceDisk,
            Injure,
        ] {
            kinds.extend(std::iter::repeat_n(kind, *self.rng.pick(&[0, 1, 1, 2])));
        }
        let pause_max = *self.rng.pick(&[300_000, 1_000_000, 2_000_000]);
        while self.now < TROUBLE_MICROS {
            let pause = self.rng.below(pause_max);
            self.advance(pause).map_err(SeedOutcome::Wrong)?;
            let kind = *self.rng.pick(&kinds);
            self.make(kind);
        }
        self.heal_and_judge()?;
        self.have_accident()
    }

    fn make(&mut self, trouble: Trouble) {
        let count = self.machines.len();
        let anybody = self.rng.below(count as u64) as usize;
        let victim = self.leader().filter(|_| self.rng.chance(1, 2)).unwrap_or(anybody);
        let can_lose_files = count >= 3 && self.is_whole() && self.machines.iter().all(|it| !it.is_injured);
        self.note(format_args!("{trouble:?}: node {}", victim + 1));
        match trouble {
            Trouble::Kill => self.kill(victim),
            Trouble::Crash => self.crash(victim),
            Trouble::Blackout => (0..count).for_each(|place| {
                self.crash(place);
                self.start(place);
            }),
            Trouble::Restart => (0..count).for_each(|place| self.start(place)),
            Trouble::Cut => self.network.cut_anew(victim, count),
            Trouble::Repair => self.network.cuts.clear(),
            Trouble::Transfer => {
                if let Some(member) = self.machines[victim].member() {
                    self.spawn(victim, "transfer", |_| async move {
                        drop(member.transfer(Some(anybody as u16 + 1)).await)
                    });
                }
            }
            Trouble::FillDisk => {
                let disk = &mut self.machines[victim].sim.disk;
                disk.faults.capacity_bytes = disk.used_bytes() + self.rng.below(100_000);
            }
            Trouble::FreeDisks => {
                self.machines.iter_mut().for_each(|it| it.sim.disk.faults.capacity_bytes = u64::MAX)
            }
            Trouble::StallDisk => {
                self.machines[victim].sim.stalled_until = self.now + self.rng.below(4_000_000)
            }
            Trouble::Throttle => {
                self.network.bytes_per_second = *self.rng.pick(&[None, Some(600_000), Some(5_000_000)])
            }
            Trouble::SetClock => {
                let (sim, step) =
                    (&mut self.machines[victim].sim, *self.rng.pick(&[1_000_000, 3_600_000_000]));
                sim.set_clock(sim.now() + self.rng.below(2 * step) - step);
            }
            Trouble::Checkpoint => {
                if let Some(store) = self.machines[victim].store().cloned() {
                    self.spawn(victim, "checkpoint", |cx| async move {
                        drop(store.checkpoint(&cx).await);
                        if store.keyring().is_some() {
                            drop(store.scrubber().change_keys(&cx, &KeyChange::Rotate).await);
                        }
                    });
                }
            }
            Trouble::ReplaceDisk if can_lose_files => {
                self.replace_disk(victim);
                self.start(victim);
            }
            Trouble::Injure if can_lose_files => self.injure(victim),
            Trouble::ReplaceDisk | Trouble::Injure => {}
        }
    }

    fn injure(&mut self, place: usize) {
        let injury = *self.rng.pick(Injury::ALL);
        if !injury.while_running(&mut self.machines[place].sim.disk, &mut self.rng) {
            self.crash(place);
            injury.while_down(&mut self.machines[place].sim.disk, &mut self.rng);
            self.start(place);
        }
        self.machines[place].is_injured = true;
        lock(&self.ledger).may_rot = true;
    }
}
