//! The transactional, ordered key-value store: copy-on-write B+ trees in one data file, a write-ahead log
//! (WAL) with group commit, and a memtable between them.
//!
//! Transactions use multi-version concurrency control (MVCC). They run at READ COMMITTED, under snapshot
//! isolation, or under serializable snapshot isolation (SSI), with row and table locks. Replaced row versions
//! are kept for time travel.
//!
//! - [`Store`] opens, recovers, checkpoints and closes a database. [`Txn`] implements
//!   [`orrery_base::kv::Transaction`].
//! - [`kv`] is a small typed key-value interface on top of them.
//! - [`Member`] is a store as a node of a Raft cluster (*preview*), and [`Restorer`] does point-in-time
//!   recovery from an archive.
//!
//! The store knows no SQL types, names or collations: trees are numbers, and keys and values are bytes.

mod archive;
mod budgets;
mod changes;
mod checkpoint;
mod checkpoint_metadata;
mod cipher;
mod commit;
mod flush;
mod full_disk;
pub mod kv;
mod lock;
mod log;
mod long_values;
mod mem;
mod merge_debt;
mod observe;
mod options;
mod pacing;
pub mod pages;
mod quota;
mod range_tombstone;
mod recovery;
mod replica;
mod salvage;
mod scrub;
pub mod sharded;
mod store;
mod sync;
mod tiering;
mod txn;

pub use archive::{Base, Block, Restorer};
pub use budgets::Parameter;
pub use changes::{CHANGE_TREES, ChangeBlock, ChangeCursor, LoggedCommit, Lsn, read_rows};
pub use checkpoint_metadata::CheckpointMetadata;
pub use cipher::Encryption;
pub use commit::async_mutex::AsyncMutex;
pub use commit::commit_log::{Tail, TailPosition};
pub use commit::tree_watch::TreeWatch;
pub use lock::list::{LockInfo, LockMode};
pub use lock::session::SessionLocks;
pub use observe::{CheckpointReason, CheckpointRecord, CheckpointTotals, MemoryBudget};
pub use options::{Durability, StoreOptions, StoreStats, TxnOptions};
pub use pages::{CheckFinding, CheckSummary, CheckpointReport, FileSalvage, TreeShape};
pub use range_tombstone::{DeletedRange, RangeTombstone};
pub use replica::{
    ADDRESS_BYTES_MAX, ClosedTime, Cluster, ClusterStatus, Envelope, MEMBER_COUNT_MAX, Member,
    MemberProgress, MemberStatus, NodeNumber, NodeOptions, Observer, Placement,
};
pub use salvage::{LogSalvage, SalvagedChange, salvage_log};
pub use scrub::erasure::{DeleteLog, ERASURES_TREE, ErasedRows, Erasure};
pub use scrub::{ScrubState, Scrubber};
pub use store::Store;
pub use tiering::{TierMover, TierProblems};
pub use txn::Txn;
pub use txn::nested::{PausedStatement, SuspendedStatement};
pub use txn::observer::KeyObserver;
pub use txn::timeline::{Phase, PhaseInterval, PhaseTimer, Timeline};
pub use txn::two_phase::{PREPARED_TREE, PreparedTxn};

/// The message of the error 54000 that a write gets whose key is beyond the limit.
pub const KEY_TOO_LONG: &str = "key is too long";
pub use commit::watch::KeyWatch;
