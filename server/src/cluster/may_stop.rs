//! Answers whether a node may stop: each Raft group, of a database or of a shard, must keep a majority of current voters without it.
//! It goes by what each node says of its own replicas now, since a quiet group's leader learns late that a follower has lost its files.

use super::ClusterNode;
use super::admin::{Request, Status, refused};
use super::calls::Purpose;
use orrery_base::{Result, SqlState};
use orrery_store::sharded::{ShardProblem, Shards};
use orrery_store::{ClusterStatus, NodeNumber};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

const ANSWER_TIME: Duration = Duration::from_secs(3);
/// A follower that lacks more entries would stall commits once they need it.
const LAG_ENTRIES_MAX: u64 = 10_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
struct GroupName {
    database: String,
    shard: Option<u64>,
}

/// A node's replica in one group.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ReplicaLine {
    group: GroupName,
    node: NodeNumber,
    term: u64,
    /// It votes, follows a leader or leads, and can write.
    is_healthy: bool,
    is_leader: bool,
    is_changing: bool,
    durable_index: u64,
    voters: BTreeSet<NodeNumber>,
}

impl std::fmt::Display for GroupName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.shard.map_or(Ok(()), |shard| write!(f, "shard {shard} of "))?;
        write!(f, "database \"{}\"", self.database)
    }
}

impl ReplicaLine {
    fn new(database: &str, shard: Option<u64>, status: &ClusterStatus) -> ReplicaLine {
        ReplicaLine {
            group: GroupName { database: database.to_owned(), shard },
            node: status.number,
            term: status.term,
            is_healthy: status.is_full_member()
                && status.leader.is_some()
                && !status.is_stuck
                && !status.is_repairing,
            is_leader: status.leader == Some(status.number),
            is_changing: status.is_changing,
            durable_index: status.durable_index,
            voters: status
                .members
                .iter()
                .filter(|member| member.is_voter)
                .map(|member| member.number)
                .collect(),
        }
    }
}

impl ClusterNode {
    pub(super) fn replica_lines(&self) -> Vec<ReplicaLine> {
        let mut lines = Vec::new();
        for database in self.groups().iter().filter_map(|group| group.database().ok()) {
            let mut home = ReplicaLine::new(&database.name, None, &database.member().status());
            home.is_healthy &= !database.engine.store().shard_problems().contains(&ShardProblem::CatchingUp);
            lines.push(home);
            let shards = database.shard_node().map(|node| node.local_replicas()).unwrap_or_default();
            lines.extend(
                shards.iter().map(|(shard, status)| ReplicaLine::new(&database.name, Some(*shard), status)),
            );
        }
        lines
    }

    /// The groups in which a node should have a replica.
    fn groups_on(&self, node: NodeNumber) -> Vec<GroupName> {
        let mut names = Vec::new();
        for group in self.groups() {
            let shards = group
                .database()
                .ok()
                .and_then(|database| database.shard_node())
                .map(|shards| Shards::replicas(&*shards));
            let on_node = shards
                .into_iter()
                .flatten()
                .filter(|(_, nodes)| nodes.contains(&node))
                .map(|(shard, _)| Some(shard));
            names
                .extend(on_node.chain([None]).map(|shard| GroupName { database: group.name.clone(), shard }));
        }
        names
    }

    /// Errors: 55000 with the first group that needs the node; 57P03.
    pub(super) async fn check_may_stop(&self, node: NodeNumber) -> Result<()> {
        let members = BTreeSet::from_iter(
            self.first.database()?.member().status().members.iter().map(|member| member.number),
        );
        if !members.contains(&node) {
            return Err(refused(format!("node {node} is not known as a member of the cluster")));
        }
        let mut replicas = self.replica_lines();
        for peer in members.into_iter().filter(|peer| *peer != self.number) {
            match self
                .platform
                .within(ANSWER_TIME, self.call::<Status>(peer, Purpose::Command(Request::Replicas)))
                .await
            {
                Some(Ok((status, _))) => replicas.extend(status.replicas),
                Some(Err(error)) if error.code() == SqlState::FEATURE_NOT_SUPPORTED => {
                    return Err(refused(format!(
                        "node {peer} runs a release that does not report its replicas"
                    )));
                }
                // Its replicas count as missing.
                Some(Err(_)) | None => {}
            }
        }
        let groups = BTreeSet::from_iter(replicas.iter().map(|replica| &replica.group));
        let has_voters = |group: &GroupName| {
            replicas.iter().any(|replica| replica.group == *group && !replica.voters.is_empty())
        };
        if let Some(unseen) = self.groups_on(node).into_iter().find(|group| !has_voters(group)) {
            return Err(refused(format!("node {node} may not stop: no replica of {unseen} answers")));
        }
        let objection = groups.into_iter().find_map(|group| {
            let of_group = Vec::from_iter(replicas.iter().filter(|replica| replica.group == *group));
            Some(format!("node {node} may not stop: {group} {}", objection(node, &of_group)?))
        });
        objection.map_or(Ok(()), |why| Err(refused(why)))
    }
}

/// Why the group of these replicas cannot do without a node.
fn objection(node: NodeNumber, replicas: &[&ReplicaLine]) -> Option<String> {
    if !replicas.iter().any(|replica| replica.voters.contains(&node)) {
        return None;
    }
    let Some(leader) = replicas.iter().filter(|replica| replica.is_leader).max_by_key(|replica| replica.term)
    else {
        return Some("has no leader".to_owned());
    };
    if leader.is_changing {
        return Some("is changing its members".to_owned());
    }
    let is_current = |replica: &ReplicaLine| {
        replica.is_healthy
            && replica.term == leader.term
            && leader.voters.contains(&replica.node)
            && replica.durable_index + LAG_ENTRIES_MAX >= leader.durable_index
    };
    let left = replicas.iter().filter(|replica| replica.node != node && is_current(replica)).count();
    (left <= leader.voters.len() / 2)
        .then(|| format!("would have {left} of its {} voters", leader.voters.len()))
}
