//! What the members know of each other beside the log: who is heard, whose clock is wrong, and who could lead.
//!
//! Each follower sends its leader a [`Report`], and gets a [`Roster`] in reply. Neither affects Raft's safety.

use super::group::{NodeNumber, number_of};
use super::log_hash::LogHash;
use super::message::PeerMessage;
use super::{State, Topic};
use orrery_base::Timestamp;
use orrery_base::time::Micros;
use orrery_base::{Result, stored};
use orrery_raft::{Index, NodeId, Role, Term};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

const REPORT_INTERVAL_TICKS: u64 = 10;
/// An older report is forgotten.
const REPORT_AGE_TICKS_MAX: u64 = 40;
/// A leader's clock is corrected if it is further than this from the clocks of a majority. It exceeds the age
/// of any report.
const CLOCK_ERROR_MICROS_MAX: Micros = 5_000_000;
/// How long a node stays unfit to lead after its disk was full or stalled.
const UNFIT_TICKS: u64 = 1200;
/// Events that wait for the driver. Further ones are dropped.
const EVENT_COUNT_MAX: usize = 64;

#[derive(Clone, Debug)]
pub(super) struct Report {
    applied: Index,
    published: u64,
    clock: Micros,
    is_fit: bool,
    /// The last erasure that is complete on its disk.
    erased_through: u64,
}
stored!(Report { applied, published, clock, is_fit, erased_through });

#[derive(Clone, Debug)]
pub(super) struct Roster {
    /// The index of the report, and the leader's hash there.
    index: Index,
    hash: Option<LogHash>,
    last_index: Index,
    silent: Vec<NodeId>,
    /// The last erasure that is complete on every member.
    erased_everywhere: u64,
}

stored!(Roster { index, hash, last_index, silent, erased_everywhere });

#[derive(Default)]
pub(super) struct Health {
    pub election_ticks: u64,
    /// This node's wall clock at the last tick.
    pub clock: Micros,
    /// Its last commit at that time.
    pub published: Timestamp,
    /// The last erasure that is complete on this node, and on all.
    pub erased_through: u64,
    erased_everywhere: u64,
    /// The tick of each member's last message.
    heard: BTreeMap<NodeId, u64>,
    /// On a leader, each follower's last report, with its tick.
    reports: BTreeMap<NodeId, (u64, Report)>,
    /// On a leader, the times that the clocks of a majority do not contradict.
    plausible_times: Option<RangeInclusive<Micros>>,
    /// On a follower, the members that its leader does not hear.
    silent: Vec<NodeId>,
    /// The last timestamp that the leader refused to close.
    pub refused_time: u64,
    /// The last tick at which the disk was full or stalled.
    pub disk_trouble_at: Option<u64>,
    pub is_stopping: bool,
    /// The tick at which it handed over in order to be removed.
    pub leaving_at: Option<u64>,
    pub has_diverged: bool,
    /// A leader has said that this node is no longer a member.
    pub is_removed: bool,
    pub events: Vec<String>,
}

impl State {
    /// Returns the time for a commit: `now`, unless the clocks of a majority show that it is wrong.
    pub(super) fn checked_time(&self, now: Micros) -> Micros {
        let Some(times) = &self.health.plausible_times else { return now };
        let nearest = now.max(*times.start()).min(*times.end());
        if nearest.abs_diff(now) > CLOCK_ERROR_MICROS_MAX { nearest } else { now }
    }

    /// Queues a line for the operator's log.
    pub(super) fn record_event(&mut self, event: String) {
        if self.health.events.len() < EVENT_COUNT_MAX {
            self.health.events.push(event);
        }
    }

    pub(super) fn record_heard(&mut self, id: NodeId) {
        if self.node.membership().contains(id) {
            self.health.heard.insert(id, self.ticks);
        }
    }

    /// Whether a member answers, as far as this node knows.
    pub(super) fn is_heard(&self, id: NodeId) -> bool {
        let is_recent = |at: &u64| self.ticks <= at + 2 * self.health.election_ticks;
        match self.node.role() {
            _ if id == self.node.id() => true,
            Role::Follower if self.node.hears_leader() => !self.health.silent.contains(&id),
            _ => self.health.heard.get(&id).is_some_and(is_recent),
        }
    }

    /// The last commit that a member has reported as applied.
    pub(super) fn published_by(&self, id: NodeId) -> Option<Timestamp> {
        self.health
            .reports
            .get(&id)
            .map(|it| Timestamp(it.1.published))
            .or((id == self.node.id()).then_some(self.health.published))
    }

    /// Whether a member has acknowledged an entry to this leader.
    pub(super) fn has_acknowledged(&self, id: NodeId, index: Index) -> bool {
        id == self.node.id() || self.node.peers().progress().get(&id).is_some_and(|it| it.matched >= index)
    }

    /// Whether nothing speaks against a member as the leader. Only a leader knows that of the others.
    pub(super) fn is_fit(&self, id: NodeId) -> bool {
        if id != self.node.id() {
            return self.is_heard(id) && self.health.reports.get(&id).is_none_or(|it| it.1.is_fit);
        }
        let trouble = self.health.disk_trouble_at.max(self.full_disk_transfer_at).max(self.health.leaving_at);
        !self.health.is_stopping && trouble.is_none_or(|at| self.ticks > at + UNFIT_TICKS)
    }

    pub(super) fn tick_health(&mut self, now: Micros) {
        let (ticks, members) = (self.ticks, self.node.membership());
        self.health.clock = now;
        self.health.is_removed &= !self.node.hears_leader();
        self.health.heard.retain(|id, _| members.contains(*id));
        self.health.reports.retain(|_, it| ticks <= it.0 + REPORT_AGE_TICKS_MAX);
        // An earlier release sends no reports, and could not read a superblock that has the hash.
        let has_reported = |id: &NodeId| *id == self.node.id() || self.health.reports.contains_key(id);
        if let Some(term) = self.leader_term.filter(|_| self.machine.applied.hash.origin == 0)
            && members.all().iter().all(has_reported)
        {
            self.machine.applied.hash.origin = term;
        }
        let erased_by = |id: NodeId| match id == self.node.id() {
            true => self.health.erased_through,
            false => self.health.reports.get(&id).map_or(0, |it| it.1.erased_through),
        };
        let erased_by_all =
            members.all().into_iter().map(erased_by).min().filter(|_| self.leader_term.is_some());
        self.health.erased_everywhere = self.health.erased_everywhere.max(erased_by_all.unwrap_or(0));
        self.compare_clocks();
        if ticks.is_multiple_of(REPORT_INTERVAL_TICKS) {
            self.send_report();
        }
    }

    fn compare_clocks(&mut self) {
        let voters = &self.node.membership().voters;
        let reports = voters.iter().filter_map(|id| self.health.reports.get(id));
        let elapsed = |since: u64| (self.ticks - since) * super::Member::TICK_MICROS;
        let mut clocks = Vec::from_iter(reports.map(|it| it.1.clock.saturating_add(elapsed(it.0))));
        clocks.sort_unstable();
        let minority = voters.len() / 2;
        self.health.plausible_times =
            clocks.get(minority).map(|latest| clocks[clocks.len() - 1 - minority]..=*latest);
    }

    pub(super) fn send_report(&mut self) {
        let (own, members) = (self.node.id(), self.node.membership());
        // A learner never campaigns, so this is how it learns that it was removed.
        let recipients = match members.learners.contains(&own) && !self.node.hears_leader() {
            true => Vec::from_iter(members.voters.iter().copied()),
            false => Vec::from_iter(self.node.leader().filter(|it| *it != own && self.ticks > 0)),
        };
        let (applied, published, clock) =
            (self.machine.applied.index(), self.health.published.0, self.health.clock);
        let report = Report {
            applied,
            published,
            clock,
            is_fit: self.is_fit(own),
            erased_through: self.health.erased_through,
        };
        for id in recipients {
            self.send(id, self.term(), PeerMessage::Report { report: report.clone() });
        }
    }

    pub(super) fn answer_report(&mut self, from: NodeId, term: Term, report: Report) {
        if self.node.role() != Role::Leader || term != self.term() || !self.node.membership().contains(from) {
            return;
        }
        let roster = Roster {
            index: report.applied,
            erased_everywhere: self.health.erased_everywhere,
            hash: self.hash_at(report.applied),
            last_index: self.node.last_entry().index,
            silent: self.node.membership().all().into_iter().filter(|id| !self.is_heard(*id)).collect(),
        };
        self.health.reports.insert(from, (self.ticks, report));
        self.compare_clocks();
        self.send(from, term, PeerMessage::Roster { roster });
    }

    /// Errors: XX001 if this node has diverged.
    pub(super) fn record_roster(&mut self, from: NodeId, term: Term, roster: Roster) -> Result<()> {
        if self.node.leader() != Some(from) || term != self.term() {
            return Ok(());
        }
        self.health.silent = roster.silent;
        self.health.erased_everywhere = self.health.erased_everywhere.max(roster.erased_everywhere);
        self.compare_logs(roster.index, roster.hash, roster.last_index)
    }

    pub(super) fn record_refused_time(&mut self, at: u64) {
        self.health.refused_time = at;
        self.wake(Topic::Clients);
    }

    /// Whether the voters that remain without a node include a majority for which `answers` holds.
    pub(super) fn has_quorum_without(&self, number: NodeNumber, answers: impl Fn(NodeId) -> bool) -> bool {
        let rest = || self.node.membership().voters.iter().filter(|id| number_of(**id) != number);
        rest().filter(|id| answers(**id)).count() > rest().count() / 2
    }
}

impl super::Replica {
    /// The last erasure that every member has reported as complete.
    pub fn erased_everywhere(&self) -> u64 {
        orrery_base::task::lock(&self.state).health.erased_everywhere
    }
}
