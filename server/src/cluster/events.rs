//! What a node tells its operator: each change of a group's state, and troubles that last.

use super::{ClusterNode, Group};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_store::sharded::ShardProblem;
use orrery_store::{ClusterStatus, Member, MemberStatus};
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The same complaint is logged once in so long.
const LOG_MICROS: Micros = 60_000_000;
/// A complaint is in the status for so long after it was last made.
const SHOWN_MICROS: Micros = 3_000_000;
const COMPLAINT_COUNT_MAX: usize = 256;

/// For each: when it was logged, and when it was last made.
#[derive(Default)]
pub(super) struct Complaints(Mutex<BTreeMap<String, (Micros, Micros)>>);

impl ClusterNode {
    /// Logs what may happen ten times a second for hours, and shows it in the status while it does.
    pub(crate) fn complain(&self, what: &str) {
        let (now, mut complaints) = (self.platform.now(), lock(&self.complaints.0));
        complaints.retain(|_, at| at.0.abs_diff(now) < LOG_MICROS);
        if let Some(at) = complaints.get_mut(what) {
            at.1 = now;
        } else if complaints.len() < COMPLAINT_COUNT_MAX {
            complaints.insert(what.to_owned(), (now, now));
            tracing::warn!("{what}");
        }
    }

    /// Takes complaints out of the status before they expire.
    pub(super) fn withdraw_complaints(&self, prefix: &str) {
        lock(&self.complaints.0).iter_mut().filter(|it| it.0.starts_with(prefix)).for_each(|it| it.1.1 = 0);
    }

    /// What needs attention now.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let now = self.platform.now();
        let is_current = |it: &(&String, &(Micros, Micros))| it.1.1.abs_diff(now) < SHOWN_MICROS;
        let mut warnings =
            Vec::from_iter(lock(&self.complaints.0).iter().filter(is_current).map(|it| it.0.clone()));
        warnings.extend(self.member().and_then(|it| self.weak_quorum(&it.status())));
        warnings.extend(
            self.missing_copies()
                .iter()
                .map(|(node, name)| format!("node {node} has not joined database \"{name}\" yet")),
        );
        for group in self.groups() {
            let problems = match group.database() {
                Ok(database) => {
                    database.engine.store().shard_problems().iter().map(ToString::to_string).collect()
                }
                Err(error) => vec![error.message().to_owned()],
            };
            warnings.extend(problems.iter().map(|it| format!("database \"{}\": {it}", group.name)));
        }
        warnings
    }

    /// The nodes that are up and are not full members of some database's group, with that database's name.
    pub(crate) fn missing_copies(&self) -> Vec<(orrery_store::NodeNumber, String)> {
        let names = self.server().and_then(|it| it.databases.names()).unwrap_or_default();
        let (groups, nodes) =
            (self.groups(), self.member().map(|it| it.status().members).unwrap_or_default());
        let mut missing = Vec::new();
        for name in names {
            let members = groups
                .iter()
                .find(|it| it.name == name)
                .and_then(|it| it.member())
                .map(|it| it.status().members)
                .unwrap_or_default();
            // A replaced node is there twice until its successor votes.
            let has_joined = |number| matches!(Vec::from_iter(members.iter().filter(|it| it.number == number))[..], [it] if it.is_voter || it.placement.is_non_voting);
            let known =
                nodes.iter().filter(|it| it.is_heard && (it.number == self.number || !members.is_empty()));
            missing.extend(known.filter(|it| !has_joined(it.number)).map(|it| (it.number, name.clone())));
        }
        missing
    }

    /// Why one failure would lose commits or stop the cluster, although the configuration suggests otherwise.
    fn weak_quorum(&self, status: &ClusterStatus) -> Option<String> {
        let zones = Vec::from_iter(
            status.members.iter().filter(|it| it.is_voter).map(|it| it.placement.zone.as_ref()),
        );
        if zones.len() == 1 && self.peers.len() > status.members.len() {
            return Some(
                "only one node votes: commits are acknowledged without a copy until others have joined"
                    .to_owned(),
            );
        }
        let count = |zone| zones.iter().filter(|it| **it == Some(zone)).count();
        let zone = zones
            .iter()
            .flatten()
            .find(|it| (zones.len().div_ceil(2)..zones.len()).contains(&count(**it)))?;
        Some(format!("the cluster would not survive the loss of zone {zone}"))
    }

    pub(super) fn log_changes(&self, group: &Group, member: &Member, now: ClusterStatus) {
        let database = &group.name;
        member.take_events().iter().for_each(|event| tracing::info!(database, "{event}"));
        let problems = group.database().map(|open| open.engine.store().shard_problems()).unwrap_or_default();
        let known = std::mem::replace(&mut *lock(&group.logged_shard_problems), problems.clone());
        // Catching up is part of every start.
        for problem in problems
            .iter()
            .filter(|problem| **problem != ShardProblem::CatchingUp && !known.contains(problem))
        {
            tracing::warn!(database, "{problem}");
        }
        let mut logged = lock(&group.logged);
        let before = logged.replace(now);
        let Some(now) = &*logged else { return };
        if before.as_ref().is_none_or(|it| (it.role, it.leader) != (now.role, now.leader)) {
            tracing::info!(database, term = now.term, "{}", role_line(now));
        }
        let Some(before) = before else { return };
        match (before.is_stuck, now.is_stuck) {
            (false, true) if now.is_stalled => {
                tracing::warn!(database, "the disk is stalled: a write does not end. A leader hands over")
            }
            (false, true) => {
                tracing::warn!(database, "the disk refuses writes: it may be full. A leader hands over")
            }
            (true, false) => tracing::info!(database, "the disk takes writes again"),
            _ => {}
        }
        if let pages @ 1.. = now.repaired_page_count.saturating_sub(before.repaired_page_count) {
            tracing::warn!(database, pages, "damaged pages were replaced: look after the disk");
        }
        if group.id() == 0 {
            if !before.members.is_empty() {
                log_members(&before, now);
            }
            if let Some(warning) = self
                .weak_quorum(now)
                .filter(|it| before.role != now.role || self.weak_quorum(&before).as_ref() != Some(it))
            {
                tracing::warn!("{warning}");
            }
        }
    }
}

fn role_line(status: &ClusterStatus) -> String {
    match (status.role, status.leader) {
        ("leader", _) => "this node leads".to_owned(),
        ("removed", _) => {
            "this node was removed from the cluster: \"orrery cluster join\" brings it back".to_owned()
        }
        ("halted", _) => "the database is closing".to_owned(),
        ("joining", None) => "this node is joining: it waits for a leader to admit it".to_owned(),
        ("joining", Some(leader)) => {
            format!("this node is joining: it waits for a snapshot from node {leader}")
        }
        (role, Some(leader)) => format!("this node is a {role}, and node {leader} leads"),
        (role, None) => format!("this node is a {role}, and hears no leader"),
    }
}

fn log_members(before: &ClusterStatus, now: &ClusterStatus) {
    for member @ MemberStatus { number: node, address, .. } in &now.members {
        match before.members.iter().find(|it| (it.number, it.is_voter) == (*node, member.is_voter)) {
            None if member.is_voter => {
                tracing::info!(address, "node {node} has caught up, and is promoted to a voter")
            }
            None => tracing::info!(address, "node {node} is admitted as a learner"),
            Some(old) if old.address != *address => tracing::info!(address, "node {node} has a new address"),
            Some(old) if old.is_heard == member.is_heard || before.leader.and(now.leader).is_none() => {}
            Some(_) if member.is_heard => tracing::info!(address, "node {node} is heard"),
            Some(_) => tracing::warn!(address, "node {node} is not heard"),
        }
    }
    for gone in before
        .members
        .iter()
        .filter(|old| now.cluster != 0 && now.members.iter().all(|it| it.number != old.number))
    {
        tracing::info!(address = gone.address, "node {} is removed from the cluster", gone.number);
    }
}
