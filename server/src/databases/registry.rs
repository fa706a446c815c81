//! What a cluster with several databases keeps in its first one: which the others are, and the roles of all.
//!
//! A cluster with one database has no such records, so earlier releases can be its members.

use crate::cluster::ClusterNode;
use crate::platform::Platform;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState, stored};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

/// A node that misses more drops than this puts those files aside instead of removing them.
const DROPPED_COUNT_MAX: usize = 1000;

/// The databases beside the first.
#[derive(Clone, Default)]
pub(super) struct Registry {
    /// Their names, by the ids of their groups.
    pub names: BTreeMap<u64, String>,
    /// The one whose CREATE DATABASE has not finished.
    pub pending: Option<u64>,
    /// A file is removed only if its group is here.
    pub dropped: VecDeque<u64>,
}
stored!(Registry { names, pending, dropped });

impl Registry {
    pub fn ready(&self) -> impl Iterator<Item = (u64, &String)> {
        self.names.iter().map(|it| (*it.0, it.1)).filter(|it| Some(it.0) != self.pending)
    }

    pub fn remove(&mut self, id: u64) {
        self.names.remove(&id);
        self.pending.take_if(|it| *it == id);
        self.dropped.push_front(id);
        self.dropped.truncate(DROPPED_COUNT_MAX);
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Record {
    Registry = 1,
    Roles = 2,
    /// Changes with every write, so that a reader need not compare the others.
    Stamp = 3,
}

/// Reads and writes the records.
pub(crate) struct Records {
    pub(crate) node: Arc<ClusterNode>,
    platform: Arc<dyn Platform>,
    /// The first group's term in which this node has read them as its leader. It writes only in that term.
    pub(super) writer_term: Mutex<Option<u64>>,
}

impl Records {
    pub(super) fn new(node: Arc<ClusterNode>, platform: Arc<dyn Platform>) -> Arc<Records> {
        Arc::new(Records { node, platform, writer_term: Mutex::default() })
    }

    pub(crate) fn is_writer(&self) -> bool {
        let term = *lock(&self.writer_term);
        term.is_some_and(|term| {
            self.node.member().and_then(|it| it.leader()) == Some((self.node.number, term))
        })
    }

    pub(crate) async fn read(&self, record: Record) -> Result<Option<Vec<u8>>> {
        let first = self.node.first.database()?;
        first.runner().run(first.engine.server_record(key(record, first.group()))).await
    }

    /// Errors: 40001, and those of a commit.
    pub(crate) async fn write(&self, record: Record, bytes: Vec<u8>) -> Result<()> {
        let first = self.node.first.database()?;
        if !self.is_writer() {
            return Err(not_leading());
        }
        let records = [(record, bytes), (Record::Stamp, self.platform.random::<8>().into())];
        first
            .runner()
            .run(first.engine.write_server_records(records.map(|it| (key(it.0, first.group()), it.1)).into()))
            .await
    }
}

/// It has the cluster's id, so that a restored file does not bring the records of its former cluster into a new one.
pub(crate) fn key(record: Record, cluster: Option<u64>) -> Vec<u8> {
    [&b"cluster"[..], &cluster.unwrap_or(0).to_be_bytes(), &[record as u8]].concat()
}

/// 40001
pub(super) fn not_leading() -> Error {
    Error::new(
        SqlState::SERIALIZATION_FAILURE,
        "roles and databases cannot be changed until one node leads all databases",
    )
    .with_hint("Nothing was changed. Run it again.")
}
