//! Whether nodes, shards and backups are in order. An error says what is not, for a condition's message.

use crate::observed::Observed;
use crate::resource::NodeNumber;

pub const NO_LEADER: &str = "no node answers as the leader";
/// Under load a follower always lacks a few entries.
const LAG_ENTRIES_MAX: u64 = 1000;

pub fn check_node(seen: &Observed, node: NodeNumber, min_ready_seconds: i64) -> Result<(), String> {
    let leader = seen.leader().ok_or(NO_LEADER)?;
    let require = |holds: bool, fault| if holds { Ok(()) } else { Err(format!("node {node} {fault}")) };
    let ready_seconds = seen.pods.get(&node).filter(|it| !it.is_terminating).and_then(|it| it.ready_seconds);
    require(ready_seconds.is_some(), "is not ready")?;
    // A pod's readiness is seconds old, and minutes if its host is lost.
    require(seen.reports.contains_key(&node), "does not answer")?;
    require(leader.has_member(node), "is not a member")?;
    // After the loss of its disk a node is listed twice, until the new copy votes.
    for member in leader.members.iter().filter(|it| it.node == node) {
        require(member.is_heard, "is not heard by the leader")?;
        require(member.is_voter && member.lag_entries.unwrap_or(0) <= LAG_ENTRIES_MAX, "is catching up")?;
    }
    require(leader.databases.iter().all(|it| it.voters.contains(&node)), "has not joined all databases")?;
    require(ready_seconds >= Some(min_ready_seconds), "has been ready for less than minReadySeconds")
}

pub fn check_shards_led(seen: &Observed) -> Result<(), String> {
    match seen.shards.as_ref()?.iter().find(|it| it.leader.is_none()) {
        Some(it) => Err(format!("shard {} of database {} has no leader", it.shard, it.database)),
        None => Ok(()),
    }
}

pub fn check_shards_settled(seen: &Observed) -> Result<(), String> {
    check_shards_led(seen)?;
    match seen.shards.as_ref()?.iter().find(|it| it.is_changing) {
        Some(it) => Err(format!("shard {} of database {} is changing", it.shard, it.database)),
        None => Ok(()),
    }
}

/// Returns a time since which every database has had a base backup.
pub fn check_backup(seen: &Observed) -> Result<&str, String> {
    let mut archives = seen.reports.values().filter_map(|it| it.archive.as_ref());
    if let Some(alert) = archives.clone().flat_map(|it| &it.alerts).next() {
        return Err(alert.message.clone());
    }
    let writer = archives.find(|it| it.state == "writing").ok_or("no node writes the archive")?;
    let mut bases = Vec::new();
    for database in &seen.leader().ok_or(NO_LEADER)?.databases {
        let archived = writer.databases.iter().find(|it| it.name == database.name);
        bases.push(
            &*archived.ok_or_else(|| format!("database {} has no base backup yet", database.name))?.base,
        );
    }
    Ok(bases.into_iter().min().unwrap_or_default())
}
