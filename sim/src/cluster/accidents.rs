//! An operator's accidents, and faults that the cluster must overcome while they last.
//!
//! Each begins with a whole cluster of three and has a checker of its own, because it promises something else than
//! Raft does: an old copy loses commits, but must not leave two nodes with different rows.

use super::Cluster;
use super::clients::Errand;
use crate::report::SeedOutcome;
use orrery_base::time::Micros;

const SECOND: Micros = 1_000_000;
const DAY: Micros = 86_400 * SECOND;
/// Far more than an election and a commit take on the slowest disks.
const TIMEOUT: Micros = 20 * SECOND;

/// Takes the places of the leader and of its followers.
pub(super) type Accident = fn(&mut Cluster, [usize; 3]) -> Result<(), String>;

pub(super) const ACCIDENTS: [Accident; 6] = [
    Cluster::restore_old_copy,
    Cluster::set_clock_far_ahead,
    Cluster::stall_leaders_disk,
    Cluster::remove_wrong_node,
    Cluster::initialise_twice,
    Cluster::clone_to_another_node,
];

impl Cluster {
    pub(super) fn have_accident(&mut self) -> Result<(), SeedOutcome> {
        let is_sound = self.machines.len() == 3 && self.machines.iter().all(|it| !it.is_injured);
        let accident = *self.rng.pick(&ACCIDENTS);
        if is_sound { self.have(accident).map_err(SeedOutcome::Wrong) } else { Ok(()) }
    }

    pub(super) fn have(&mut self, accident: Accident) -> Result<(), String> {
        self.is_healing = true;
        self.hooks.probe("cluster: an accident");
        let leader = self.commit_beside(None)?;
        accident(self, [0, 1, 2].map(|it| (leader + it) % 3))
    }

    /// Gets a commit through on another node than `absent`, and returns that node.
    fn commit_beside(&mut self, absent: Option<usize>) -> Result<usize, String> {
        let (end, count) = (self.now + TIMEOUT, self.commit_counts().0);
        while self.now < end {
            let leads = |it: &usize| {
                Some(*it) != absent && self.machines[*it].member().is_some_and(|it| it.is_leading())
            };
            match (0..3).find(leads) {
                Some(leader) if self.machines[leader].sim.has_task("client") => {}
                Some(leader) if self.commit_counts().0 > count => return Ok(leader),
                Some(leader) => self.send_client(leader, Errand::Write { is_large: false }),
                None => {}
            }
            self.advance(50_000)?;
        }
        Err(format!("the cluster takes no commit: {:?}", self.statuses()))
    }

    fn wait_for(&mut self, what: &str, holds: impl Fn(&Cluster) -> bool) -> Result<(), String> {
        let end = self.now + 3 * TIMEOUT;
        while !holds(self) {
            if self.now > end {
                return Err(format!("waited in vain until {what}: {:?}", self.statuses()));
            }
            self.advance(100_000)?;
        }
        Ok(())
    }

    /// The copy and a node that was away elect a leader that lacks commits of the third node, in a term that it has had.
    fn restore_old_copy(&mut self, [witness, restored, away]: [usize; 3]) -> Result<(), String> {
        (0..3).for_each(|place| self.crash(place));
        let copy = self.machines[restored].sim.disk.clone();
        [witness, restored].into_iter().for_each(|place| self.start(place));
        for _ in 0..3 {
            self.commit_beside(None)?;
        }
        // So that its log says that the commits are committed.
        self.wait_for("the commits are applied", Cluster::is_at_rest)?;
        self.commit_beside(None)?;
        self.wait_for("the commits are applied", Cluster::is_at_rest)?;
        [witness, restored].into_iter().for_each(|place| self.kill(place));
        self.advance(SECOND)?;
        (self.machines[restored].sim.disk, self.machines[restored].kept_index) = (copy, 0);
        self.leaders.clear();
        [restored, away].into_iter().for_each(|place| self.start(place));
        for _ in 0..self.rng.range(1..8) {
            self.commit_beside(None)?;
        }
        self.machines.iter_mut().for_each(|it| (it.may_diverge, it.kept_index) = (true, 0));
        self.start(witness);
        let has_halted = |it: &Cluster| (0..3).any(|place| !it.is_up(place));
        self.advance(2 * SECOND)?;
        self.wait_for("a node halts, or all agree", |it| has_halted(it) || it.is_whole() && it.is_at_rest())?;
        self.advance(SECOND)?;
        if has_halted(self) {
            self.hooks.probe("cluster: a node that has diverged halts");
            return Ok(());
        }
        self.same_contents().map(drop)
    }

    fn set_clock_far_ahead(&mut self, places: [usize; 3]) -> Result<(), String> {
        self.advance(SECOND)?;
        let place = *self.rng.pick(&places);
        let now = self.machines[place].sim.now();
        self.machines[place].sim.set_clock(now + 10 * DAY);
        if self.setup.store.history_micros > 0 {
            self.send_client(place, Errand::TimeTravel);
            self.advance(SECOND)?;
        }
        self.commit_beside(None)?;
        match self.statuses().iter().flatten().find(|it| it.published.micros() > now + 5 * DAY) {
            Some(it) => Err(format!(
                "the clock of node {} has moved the cluster's time to {}",
                place + 1,
                it.published
            )),
            None => Ok(()),
        }
    }

    fn stall_leaders_disk(&mut self, [leader, ..]: [usize; 3]) -> Result<(), String> {
        self.machines[leader].sim.stalled_until = self.now + DAY;
        self.send_client(leader, Errand::Write { is_large: false });
        self.commit_beside(Some(leader)).map(drop)
    }

    fn remove_wrong_node(&mut self, [leader, live, dead]: [usize; 3]) -> Result<(), String> {
        self.kill(dead);
        let pause = self.rng.below(SECOND);
        self.advance(pause)?;
        let member = self.machines[leader].member().ok_or("the leader has ended")?;
        self.spawn(leader, "remove", move |_| async move { drop(member.remove(live as u16 + 1).await) });
        self.wait_for("the command ends", |it| !it.machines[leader].sim.has_task("remove"))?;
        self.commit_beside(None).map(drop)
    }

    /// A server asks its peers first, but they may be out of reach.
    fn initialise_twice(&mut self, places: [usize; 3]) -> Result<(), String> {
        let place = *self.rng.pick(&places);
        self.replace_disk(place);
        (self.machines[place].is_first, self.machines[place].archive) = (true, None);
        self.start(place);
        self.wait_for("it leads", |it| it.machines[place].member().is_some_and(|it| it.is_leading()))?;
        let leader = self.commit_beside(Some(place))?;
        self.advance(SECOND)?;
        // A request to join that was long on its way may add a learner, which must never answer.
        let count = |it: orrery_store::Member| {
            it.status().members.iter().filter(|it| it.is_voter || it.is_heard).count()
        };
        match [place, leader].map(|it| self.machines[it].member().map(count)) {
            [Some(1), Some(3)] => Ok(()),
            counts => Err(format!("two clusters have mixed, and have {counts:?} members")),
        }
    }

    fn clone_to_another_node(&mut self, [_, original, other]: [usize; 3]) -> Result<(), String> {
        [original, other].into_iter().for_each(|place| self.kill(place));
        self.machines[other].sim.disk = self.machines[original].sim.disk.clone();
        [original, other].into_iter().for_each(|place| self.start(place));
        match self.wait_for("the clone is opened", |it| it.machines[other].member().is_some()) {
            Err(why) if why.contains("the file is that of node") => self.commit_beside(None).map(drop),
            outcome => Err(format!("a clone runs under another number: {outcome:?}")),
        }
    }
}
