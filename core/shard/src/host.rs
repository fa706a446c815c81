//! What a node needs from its driver, and its settings. Ticks are those of [`orrery_store::Member::TICK_MICROS`].

use crate::message::Message;
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_store::{NodeNumber, StoreOptions};

/// The files of one replica. No number is used twice.
pub type Volume = u64;

/// The number of the home, as a volume and as a shard.
pub const HOME: u64 = 0;

pub(crate) const TICKS_PER_SECOND: u64 = 1_000_000 / orrery_store::Member::TICK_MICROS;

/// A change of a shard's leader takes this much longer.
pub(crate) const READ_LEASE_MICROS: Micros = 20_000;

/// No method may call the node, except that `send` may deliver a message to the node itself.
pub trait Host: Send + Sync {
    /// Makes a volume ready for tasks, empty if it is new. Returns the options for its store.
    fn open(&self, volume: Volume) -> orrery_base::Result<StoreOptions>;

    /// Polls a task to its end. Its disk requests go to the volume.
    fn spawn(&self, volume: Volume, task: Task<()>);

    fn send(&self, to: NodeNumber, message: Message);

    /// Those that exist, without the home.
    fn volumes(&self) -> Vec<Volume>;

    /// No store is open there.
    fn remove(&self, volume: Volume);

    /// A line for the operator's log.
    fn warn(&self, line: &str);
}

#[derive(Clone, Debug)]
pub struct NodeConfig {
    pub number: NodeNumber,
    pub zone: Option<String>,
    /// Where the home's leader is looked for while this node knows none.
    pub home_nodes: Vec<NodeNumber>,
    /// Must be another at each start.
    pub seed: u64,
    pub takes_replicas: bool,
    /// See [`orrery_store::NodeOptions::election_ticks`].
    pub election_ticks: Option<u32>,
    /// The memory for one transaction's writes and locks.
    pub txn_bytes_max: usize,
    pub policy: Policy,
}

/// How shards are placed. It should be the same on all nodes.
#[derive(Clone, Debug)]
pub struct Policy {
    pub replica_count: usize,
    pub split_bytes: u64,
    pub split_operations_per_second: u64,
    /// The replicas of a node that is silent for so long move to others.
    pub dead_ticks: u64,
    /// Between two decisions of the balancer.
    pub pause_ticks: u64,
    /// How long the balancer leaves a shard where a user has put it.
    pub hold_micros: Micros,
    /// How long a shard that was split or merged is left as it is.
    pub settle_micros: Micros,
    /// How long replaced versions are kept, at least.
    pub retention_micros: Micros,
    /// Between two rounds of garbage collection.
    pub collect_ticks: u64,
    /// See SHARD8. This one must be the same on all nodes.
    pub read_lease_micros: Micros,
}

impl Default for Policy {
    fn default() -> Policy {
        Policy {
            replica_count: 3,
            split_bytes: 1 << 30,
            split_operations_per_second: 10_000,
            dead_ticks: 300 * TICKS_PER_SECOND,
            pause_ticks: TICKS_PER_SECOND,
            hold_micros: 3_600_000_000,
            settle_micros: 60_000_000,
            retention_micros: 600_000_000,
            collect_ticks: 60 * TICKS_PER_SECOND,
            read_lease_micros: READ_LEASE_MICROS,
        }
    }
}
