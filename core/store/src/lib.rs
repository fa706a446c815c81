//! The transactional ordered key-value store: one data file of immutable pages under copy-on-write
//! B+ trees, one log, a multi-version memtable between them, snapshots, locks, and the life of a commit.
//!
//! - [`Store`] opens, recovers, checkpoints, closes; [`Txn`] implements [`orrery_base::kv::Transaction`].
//! - [`kv`] is a small typed key-value interface over them.
//! - [`Member`] is a store as a node of a cluster (*preview*).
//!
//! It knows no SQL type, no name and no collation: trees are numbers, keys and values are bytes.

mod checkpoint;
mod checkpoint_metadata;
mod commit;
mod full_disk;
pub mod kv;
mod lock;
mod log;
mod mem;
mod observe;
mod options;
pub mod pages;
mod recovery;
mod replica;
mod salvage;
mod store;
mod sync;
mod txn;

pub use checkpoint_metadata::CheckpointMetadata;
pub use commit::async_mutex::AsyncMutex;
pub use lock::list::{LockInfo, LockMode};
pub use lock::session::SessionLocks;
pub use observe::{CheckpointReason, CheckpointRecord, MemoryBudget};
pub use options::{Durability, StoreOptions, StoreStats, TxnOptions};
pub use pages::{CheckFinding, CheckSummary, CheckpointReport, FileSalvage, TreeShape};
pub use replica::{
    ADDRESS_BYTES_MAX, ArchiveMark, Base, Block, Cluster, ClusterStatus, Envelope, ForArchive,
    MEMBER_COUNT_MAX, Member, MemberStatus, NodeNumber, NodeOptions, Observer, Restorer,
};
pub use salvage::{LogSalvage, SalvagedChange, salvage_log};
pub use store::Store;
pub use txn::Txn;

/// The message of the error 54000 that a write gets whose key is beyond the limit.
pub const KEY_TOO_LONG: &str = "key is too long";
