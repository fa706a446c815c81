//! What a node needs from its driver, and its settings. A tick lasts [`orrery_store::Member::TICK_MICROS`].

use crate::message::Message;
use orrery_base::stored;
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_store::{NodeNumber, StoreOptions};

/// The files of one replica. No number is used twice.
pub type Volume = u64;

/// The number of the metadata group, as a volume and as a shard.
pub const METADATA: u64 = 0;

/// The volume of the log that the node's replicas share.
pub const JOURNAL: Volume = u64::MAX;

pub(crate) const TICKS_PER_SECOND: u64 = 1_000_000 / orrery_store::Member::TICK_MICROS;

/// A change of a shard's leader takes this much longer.
pub(crate) const READ_LEASE_MICROS: Micros = 20_000;

/// No method may call the node, except that `send` may deliver a message to the node itself.
pub trait Host: Send + Sync {
    /// Makes a volume ready for tasks, unless it is. A new one is empty. Returns the options for its store.
    fn open(&self, volume: Volume) -> orrery_base::Result<StoreOptions>;

    /// Polls a task to its end. Its disk requests go to the volume.
    fn spawn(&self, volume: Volume, task: Task<()>);

    fn send(&self, to: NodeNumber, message: Message);

    /// The volumes that exist, without that of the metadata group.
    fn volumes(&self) -> Vec<Volume>;

    /// Removes a volume in which no store is open.
    fn remove(&self, volume: Volume);

    /// Returns `None` if the size of the disk is not known.
    fn disk_space(&self) -> Option<DiskSpace>;

    /// Writes a line to the operator's log.
    fn warn(&self, line: &str);
}

/// The disk that has a node's volumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    pub free_bytes: u64,
    pub total_bytes: u64,
}

stored!(DiskSpace { free_bytes, total_bytes });

#[derive(Clone, Debug)]
pub struct NodeConfig {
    pub number: NodeNumber,
    pub zone: Option<String>,
    /// Where the metadata leader is looked for while this node knows none.
    pub metadata_nodes: Vec<NodeNumber>,
    /// The seed must be another at each start.
    pub seed: u64,
    pub takes_replicas: bool,
    /// See [`orrery_store::NodeOptions::election_ticks`].
    pub election_ticks: Option<u32>,
    /// The memory for one transaction's writes and locks. A larger transaction stages them in its shards.
    pub txn_bytes_max: usize,
    pub policy: Policy,
}

/// How shards are placed and kept. It should be the same on all nodes.
#[derive(Clone, Debug)]
pub struct Policy {
    /// The number of replicas of each shard, until a user sets another.
    pub replica_count: usize,
    pub split_bytes: u64,
    pub split_operations_per_second: u64,
    /// The replicas of a node that is silent for so long move to others.
    pub dead_ticks: u64,
    /// The pause between two decisions of the balancer.
    pub pause_ticks: u64,
    /// The deadline for moving an empty replica. A larger one gets more time.
    pub move_ticks: u64,
    /// How long the balancer leaves a shard where a user has put it.
    pub hold_micros: Micros,
    /// How long a shard that was split or merged is left as it is.
    pub settle_micros: Micros,
    /// How long replaced versions are kept, at least.
    pub retention_micros: Micros,
    /// The pause between two rounds of garbage collection.
    pub collect_ticks: u64,
    /// The length of a read lease that is not logged (SHARD8). It must be the same on all nodes.
    pub read_lease_micros: Micros,
    /// The size of each of the journal's two files.
    pub journal_bytes: u64,
}

impl Default for Policy {
    fn default() -> Policy {
        Policy {
            replica_count: 3,
            split_bytes: 1 << 30,
            split_operations_per_second: 10_000,
            dead_ticks: 300 * TICKS_PER_SECOND,
            pause_ticks: TICKS_PER_SECOND,
            move_ticks: 60 * TICKS_PER_SECOND,
            hold_micros: 3_600_000_000,
            settle_micros: 60_000_000,
            retention_micros: 600_000_000,
            collect_ticks: 60 * TICKS_PER_SECOND,
            read_lease_micros: READ_LEASE_MICROS,
            journal_bytes: 2 << 20,
        }
    }
}
