//! What a round finds out, from Kubernetes and from the nodes.

use crate::resource::NodeNumber;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

#[derive(Clone, Debug)]
pub struct Observed {
    pub pods: BTreeMap<NodeNumber, Pod>,
    pub claims: BTreeSet<NodeNumber>,
    /// Of the nodes that answer.
    pub reports: BTreeMap<NodeNumber, Report>,
    /// Of all databases; or why they cannot be read.
    pub shards: Result<Vec<Shard>, String>,
}

#[derive(Clone, Debug, Default)]
pub struct Pod {
    pub uid: Option<String>,
    pub ip: Option<IpAddr>,
    pub is_running: bool,
    pub is_terminating: bool,
    pub is_outdated: bool,
    /// `None` unless it is ready.
    pub ready_seconds: Option<i64>,
}

/// What `orrery cluster status --json` prints.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Report {
    pub node: NodeNumber,
    pub role: String,
    pub term: u64,
    pub members: Vec<Member>,
    pub databases: Vec<Database>,
    pub archive: Option<Archive>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Member {
    pub node: NodeNumber,
    pub is_voter: bool,
    pub is_heard: bool,
    pub lag_entries: Option<u64>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Database {
    pub name: String,
    pub voters: Vec<NodeNumber>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Archive {
    pub state: String,
    pub alerts: Vec<ArchiveAlert>,
    pub databases: Vec<ArchivedDatabase>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct ArchiveAlert {
    pub message: String,
}

#[derive(Clone, Debug, Deserialize)]
pub struct ArchivedDatabase {
    pub name: String,
    pub base: String,
}

/// A row of `orrery.shards`.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Shard {
    pub database: String,
    pub shard: u64,
    pub replicas: Vec<NodeNumber>,
    pub leader: Option<NodeNumber>,
    pub is_changing: bool,
}

/// A node's mean number of active statements, for each hour from the current one. It is empty in the node's first day.
pub type Forecast = Vec<f64>;

impl Observed {
    /// A leader that was cut off may not know of its successor yet.
    pub fn leader(&self) -> Option<&Report> {
        self.reports.values().filter(|it| it.role == "leader").max_by_key(|it| it.term)
    }
}

impl Report {
    pub fn has_member(&self, node: NodeNumber) -> bool {
        self.members.iter().any(|it| it.node == node)
    }
}
