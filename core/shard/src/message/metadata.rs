//! The requests to the leader of the metadata group.

use super::{Granted, LeaseAnswer, LogEnd, NewTreeNumber, Renewed, Reported, Status};
use crate::host::{DiskSpace, Volume};
use crate::key::{Decision, Owner, Process, TxnId};
use crate::map::ShardMap;
use orrery_base::codec::Bytes;
use orrery_base::sharding::{ShardAction, Span};
use orrery_base::{Timestamp, stored};
use orrery_store::NodeNumber;
use orrery_store::sharded::MetadataLock;
use std::collections::{BTreeMap, BTreeSet};

requests! {
    /// Release 0.1.0 lacks the requests from 12 on.
    enum MetadataRequest {
        1 = CloseTime -> Granted,
        2 = GetMap -> ShardMap,
        3 = AbortInMetadata -> Decision,
        4 = NodeReport -> Reported,
        5 = NewTree -> NewTreeNumber,
        6 = Change -> (),
        7 = GetStatus -> Status,
        8 = TakeLease -> LeaseAnswer,
        9 = RenewLeases -> Granted,
        10 = NextValues -> Bytes,
        11 = CloseUnconfirmedTime -> Granted,
        12 = ReportWithDisk -> Reported,
        13 = RenewLongLeases -> Renewed,
    }
}

/// Asks for a closed time after `after`, from a leader that has confirmed its term since the request came.
#[derive(Clone, Debug)]
pub(crate) struct CloseTime {
    pub process: Process,
    pub after: Timestamp,
}

stored!(CloseTime { process, after });

/// Asks for a closed time from a node that may have ceased to lead.
#[derive(Clone, Debug)]
pub(crate) struct CloseUnconfirmedTime {
    pub process: Process,
}

stored!(CloseUnconfirmedTime { process });

empty_request! {
    /// Asks for the current shard map.
    GetMap
}

empty_request! {
    /// Asks for the number of a new sharded tree.
    NewTree
}

empty_request! {
    /// Asks for the state of all shards, and for the balancer's latest decisions.
    GetStatus
}

/// Logs the decision to abort a transaction whose primary is the metadata group, unless there is a decision.
#[derive(Clone, Debug)]
pub(crate) struct AbortInMetadata {
    pub txn: TxnId,
}

stored!(AbortInMetadata { txn });

#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub action: ShardAction,
}

stored!(Change { action });

/// Takes values of a sequence. Only the SQL engine reads the bytes.
#[derive(Clone, Debug)]
pub(crate) struct NextValues {
    pub wanted: Bytes,
}

stored!(NextValues { wanted });

/// Adds locks to a lease, which it makes if need be.
#[derive(Clone, Debug)]
pub(crate) struct TakeLease {
    pub lease: Owner,
    pub lock: Option<MetadataLock>,
    /// Leases of the same process, whose locks this one takes too.
    pub inherits: Vec<u64>,
    /// The lease is for transactions that can go to the leader instead.
    pub is_shared: bool,
}

stored!(TakeLease { lease, lock, inherits, is_shared });

/// Ends the leases of a process below a number, except the live ones.
#[derive(Clone, Debug)]
pub(crate) struct RenewLeases {
    pub below: Owner,
    pub live: BTreeSet<u64>,
    /// The users of the leases that end commit no later than this time or the present.
    pub last_commit_time: Timestamp,
}

stored!(RenewLeases { below, live, last_commit_time });

/// [`RenewLeases`] by a node that keeps its shared leases until the answer recalls them.
#[derive(Clone, Debug)]
pub(crate) struct RenewLongLeases {
    pub renewal: RenewLeases,
}

stored!(RenewLongLeases { renewal });

/// The leases of a process with this epoch protect commits up to the deadline (SHARD7).
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaseTerm {
    pub epoch: u64,
    pub deadline: Timestamp,
}

stored!(LeaseTerm { epoch, deadline });

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TreeSize {
    pub row_count: u64,
    pub bytes: u64,
}

stored!(TreeSize { row_count, bytes });

/// By the number of the tree.
pub(crate) type TreeSizes = BTreeMap<u32, TreeSize>;

/// What a node tells the controller twice a second.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeReport {
    pub process: Process,
    pub zone: Option<String>,
    pub map_version: u64,
    pub declines_replicas: bool,
    /// The shards that the node leads, by id.
    pub led: BTreeMap<u64, ShardReport>,
    /// The volumes that cannot serve again.
    pub broken: BTreeSet<Volume>,
}

stored!(NodeReport { process, zone, map_version, declines_replicas, led, broken });

#[derive(Clone, Debug)]
pub(crate) struct ReportWithDisk {
    pub report: NodeReport,
    pub disk: DiskReport,
}

stored!(ReportWithDisk { report, disk });

#[derive(Clone, Debug, Default)]
pub(crate) struct DiskReport {
    pub space: Option<DiskSpace>,
    /// The volumes whose disk refuses writes.
    pub stuck: BTreeSet<Volume>,
    /// The replicas that vote, or have voted.
    pub voters: BTreeMap<Volume, LogEnd>,
    /// The shards that the node leads and that have staged writes (SHARD9).
    pub staging: BTreeSet<u64>,
}

stored!(DiskReport { space, stuck, voters, staging });

#[derive(Clone, Debug, Default)]
pub(crate) struct ShardReport {
    pub term: u64,
    pub span: Span,
    /// This is `None` while the members change.
    pub voters: Option<BTreeSet<NodeNumber>>,
    pub trees: TreeSizes,
    /// The sizes include rows that another shard has now.
    pub has_foreign_rows: bool,
    /// This is `None` until the load has been measured.
    pub operations_per_second: Option<u64>,
}

stored!(ShardReport { term, span, voters, trees, has_foreign_rows, operations_per_second });

impl ShardReport {
    pub fn bytes(&self) -> u64 {
        self.trees.values().map(|size| size.bytes).sum()
    }
}
