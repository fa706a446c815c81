//! The seam between a database's own store, the *metadata group*, and its shards. The package `orrery-shard` implements the traits.
//!
//! A transaction passes reads, row locks and writes of sharded trees on ([`routing`]). Its snapshot, table locks and SERIALIZABLE conflicts
//! stay here. A store without sharded trees pays one load of a flag for each operation.

mod archive;
mod copy;
mod layout;
pub(crate) mod lease;
mod parts;
mod restore;
mod routing;

pub use archive::{ShardExport, ShardRow, ShardSample};
pub use layout::{FORMER_LAYOUT, LayoutStep, ShardLayout};
pub use lease::{Lease, MetadataLock};
pub use orrery_cipher::KeyChange;
pub use restore::PendingRestore;
pub use routing::MetadataCommit;

mod health;

pub use health::ShardProblem;

use crate::{CheckFinding, LockInfo, Store, Txn};
use orrery_base::codec::Bytes;
use orrery_base::kv::{KeyRange, Lookup, Period, ReadMode, RowLock, RowRef, Scan, Versions, Wait};
use orrery_base::sharding::{
    Position, Pushdown, PushdownOutput, Scheme, ShardAction, ShardDecision, ShardStatus, ShardedTree, Span,
};
use orrery_base::system_trees::SystemTree;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Error, PagePtr, Result, SqlState, Timestamp, TreeId, TxnId};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};

/// The shard map and the latest decisions.
pub const SHARD_MAP: TreeId = SystemTree::ShardMap.id();
/// The outcomes of transactions.
pub const SHARD_DECISIONS: TreeId = SystemTree::ShardDecisions.id();
/// A [`ShardedTree`] by the id of its tree.
pub const SHARDED_TREES: TreeId = SystemTree::ShardedTrees.id();
/// A copy with ordinary tables has none of these.
pub const SHARD_TREES: [TreeId; 3] = [SHARD_MAP, SHARD_DECISIONS, SHARDED_TREES];
/// In [`SHARD_MAP`]: the map itself.
pub const MAP_KEY: &[u8] = &[0];
/// In [`SHARD_MAP`]: the number of the last erasure that is complete in all shards.
pub const ERASED_KEY: &[u8] = &[3];
/// In [`SHARD_MAP`]: the part of the map that release 0.1.0 lacks.
pub const MAP_EXTENSION_KEY: &[u8] = &[4];
/// In [`SHARD_MAP`]: the sequence whose position was last set.
pub const SETVAL_KEY: &[u8] = &[5];

/// What the SQL engine does for other nodes. Only the engine reads the bytes.
pub trait SqlService: Send + Sync {
    /// `joined` has the rows under the keys of [`SqlService::join_keys`], if the program has a join. Returns `None` if the program
    /// fails, or is of another release.
    fn run_pushdown(
        &self,
        program: &[u8],
        rows: &[RowRef<'_>],
        joined: &[Option<Bytes>],
    ) -> Option<PushdownOutput>;

    /// For each row, the key that the program's join looks up, if it looks up any. It fails as the program does.
    fn join_keys(&self, program: &[u8], rows: &[RowRef<'_>]) -> Option<Vec<Option<Vec<u8>>>>;

    /// Answers [`Shards::ask_other_nodes`].
    fn answer_node(&self, request: &[u8]) -> Bytes;

    /// On the leader, takes values of a sequence.
    fn next_values<'a>(&'a self, cx: &'a Cx, request: Bytes) -> BoxFuture<'a, Result<Bytes>>;

    /// The open transactions of this node's sessions, each with the process id that its client knows.
    fn sessions(&self) -> Vec<(TxnId, u32)>;
}

/// One session waits for a lock of another. Process ids are unique in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowWait {
    pub waiter_pid: u32,
    pub holder_pid: u32,
}

/// A lock that this node's lock table does not have.
pub struct RemoteLock {
    pub info: LockInfo,
    /// The process id of the session that holds or wants it.
    pub pid: Option<u32>,
}

/// What a stored shard map says about the layout.
pub struct MapLayout {
    /// In order.
    pub shards: Vec<MappedShard>,
}

pub struct MappedShard {
    pub span: Span,
    /// A user has split at its start.
    pub is_pinned: bool,
    /// The node that should lead it.
    pub preferred: u16,
}

impl MapLayout {
    pub fn pinned_boundaries(self) -> Vec<Position> {
        self.shards.into_iter().filter(|shard| shard.is_pinned).map(|shard| shard.span.start).collect()
    }
}

/// See [`Shards::resume`].
pub struct ResumedTxn {
    pub part: Arc<dyn ShardedTxn>,
    pub lease: Lease,
    /// No write or lock of the part has a later mark.
    pub mark: u32,
}

/// A row of a sharded tree, and how it is to be locked.
pub struct RowToLock {
    pub tree: Arc<ShardedTree>,
    pub key: Vec<u8>,
    pub mode: RowLock,
}

/// A transaction on its way from a follower to the leader.
pub struct MovedTxn {
    pub state: Bytes,
    /// The transaction keeps its locks while the follower has this.
    pub guard: Box<dyn Send + Sync>,
}

/// The shards of a database, as one node reaches them.
pub trait Shards: Send + Sync {
    fn begin(&self, txn: &Txn) -> Arc<dyn ShardedTxn>;

    /// See [`Store::resume_moved`].
    fn resume(&self, txn: &Txn, state: &[u8]) -> Result<ResumedTxn>;

    /// Whether no member of the cluster runs release 0.1.0.
    fn members_are_upgraded(&self) -> bool;

    /// Calls the leader's [`SqlService::next_values`].
    fn next_values<'a>(&'a self, cx: &'a Cx, request: Bytes) -> BoxFuture<'a, Result<Bytes>>;

    /// All rows at a published time, or their changes after an earlier one. The versions of a row come in their order.
    fn export(&self, after: Option<Timestamp>, through: Timestamp) -> Box<dyn ShardExport>;

    /// [`crate::Scrubber::change_keys`] for this node's replicas, and then for the metadata group. Errors: also 55006 while a replica is not open.
    fn change_keys<'a>(&'a self, cx: &'a Cx, change: &'a KeyChange) -> BoxFuture<'a, Result<()>>;

    /// Whether a replica on this node still has data under an old key.
    fn is_rotating(&self) -> bool;

    /// About how many rows and bytes a tree has.
    fn tree_size(&self, tree: &ShardedTree) -> (u64, u64);

    /// See [`orrery_base::sharding::Sharding::change_shards`].
    fn change<'a>(&'a self, cx: &'a Cx, action: ShardAction) -> BoxFuture<'a, Result<()>>;

    fn status<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<(Vec<ShardStatus>, Vec<ShardDecision>)>>;

    /// Asks all nodes which sessions wait for which. Errors: 57014.
    fn row_waits<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<RowWait>>>;

    /// Asks all nodes for the locks in their shards and leases, and the others for those in their lock tables. Errors: 57014.
    fn remote_locks<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<RemoteLock>>>;

    /// Calls [`SqlService::answer_node`] on all other nodes. Returns the answers of those that give one, by node. Errors: 57014.
    fn ask_other_nodes<'a>(&'a self, cx: &'a Cx, request: Bytes) -> BoxFuture<'a, Result<Vec<(u16, Bytes)>>>;

    /// Has each node check the pages of its replicas. A node that does not answer is a finding. Errors: 55000, 57014.
    fn check_replicas<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<CheckFinding>>>;

    /// Errors: XX001.
    fn decode_map(&self, map: &[u8]) -> Result<MapLayout>;

    /// The number of replicas that a user has set, by the row under [`MAP_EXTENSION_KEY`]. Errors: XX001.
    fn decode_replica_count(&self, extension: &[u8]) -> Result<Option<usize>>;

    /// Each shard's id and the nodes of its replicas, by this node's copy of the map.
    fn replicas(&self) -> Vec<(u64, Vec<u16>)>;

    /// The replicas of leaderless shards that have not voted for a while although their nodes answer, as after the
    /// loss of a disk. Each is a shard's id with a node. Only the metadata leader knows them.
    fn replicas_without_vote(&self) -> Vec<(u64, u16)>;

    /// The open replicas of this node, each with its shard's id.
    fn local_replicas(&self) -> Vec<(u64, crate::ClusterStatus)>;

    /// See [`ShardProblem::CatchingUp`]. Later moves do not count, since they add a replica before they remove one.
    fn has_caught_up(&self) -> bool;

    /// Waits until a new snapshot has every commit that was acknowledged before the call. Errors: 57P03, 57014.
    fn catch_up<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>>;
}

/// Where a transaction stands.
#[derive(Clone, Copy, Debug)]
pub struct StatementView {
    pub snapshot: Timestamp,
    /// A snapshot read sees own writes with a lower mark.
    pub statement_start: u32,
    /// That of new writes and locks.
    pub mark: u32,
    pub lock_timeout: Option<Micros>,
}

/// A sharded tree, as a statement uses it.
pub struct TreeAccess {
    pub tree: Arc<ShardedTree>,
    pub view: StatementView,
}

/// What a transaction does in the shards. The methods are those of [`orrery_base::kv::Transaction`].
pub trait ShardedTxn: Send + Sync {
    fn get(&self, access: &TreeAccess, key: &[u8], mode: ReadMode, found: &mut dyn FnMut(&[u8])) -> Lookup;
    fn prefetch(&self, access: &TreeAccess, keys: &[&[u8]]);
    fn load<'a>(&'a self, cx: &'a Cx, missing: PagePtr) -> BoxFuture<'a, Result<()>>;
    fn scan(&self, access: &TreeAccess, range: KeyRange, mode: ReadMode, reverse: bool) -> Box<dyn Scan>;

    /// `joined` is the tree that the program names.
    fn scan_with(
        &self,
        access: &TreeAccess,
        range: KeyRange,
        reverse: bool,
        pushdown: &Pushdown,
        joined: Option<&ShardedTree>,
    ) -> Box<dyn Scan>;

    /// From now on, scans give only the rows whose positions are in the span.
    fn confine_scans(&self, span: Span);

    /// With `is_exact`, a period of which the shards lack a part is 72000.
    fn versions(
        &self,
        access: &TreeAccess,
        range: KeyRange,
        period: Period,
        is_exact: bool,
    ) -> Box<dyn Versions>;
    fn write(&self, access: &TreeAccess, key: &[u8], value: Option<&[u8]>) -> Result<()>;
    fn has_deleted(&self, access: &TreeAccess, key: &[u8]) -> bool;
    fn try_lock(&self, access: &TreeAccess, key: &[u8], mode: RowLock) -> bool;

    fn lock<'a>(
        &'a self,
        cx: &'a Cx,
        view: StatementView,
        row: RowToLock,
        wait: Wait,
    ) -> BoxFuture<'a, Result<bool>>;

    /// See [`orrery_base::sharding::Sharding::lock_ahead`].
    fn lock_ahead<'a>(
        &'a self,
        cx: &'a Cx,
        view: StatementView,
        rows: Vec<RowToLock>,
    ) -> BoxFuture<'a, Result<bool>>;

    /// Whether it has the lock, claimed or not. A lock that it has staged does not count.
    fn has_lock(&self, access: &TreeAccess, key: &[u8], mode: RowLock) -> bool;

    /// Releases the locks that were taken ahead from a mark on, and that the statement has not asked for since.
    fn give_back_unclaimed(&self, mark: u32);

    /// Whether the writes and locks should leave this node's memory.
    fn needs_flush(&self) -> bool;

    /// Moves them into the shards. After an error, the transaction can only roll back.
    fn flush<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>>;

    /// A time after the commits of all that had its row locks before it.
    fn latest_seen(&self) -> Timestamp;

    /// Waits until this node has published that time.
    fn publish_seen<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>>;
    fn has_leased(&self, lock: MetadataLock) -> bool;

    /// See [`Txn::lease_table`]. The lock lasts until a rollback to `mark` or an earlier one.
    fn share_lease<'a>(&'a self, cx: &'a Cx, lock: MetadataLock, mark: u32) -> BoxFuture<'a, Result<bool>>;

    /// Takes a lock in a lease of its own. `false` after the timeout. Errors: 40P01, 40001.
    fn lease<'a>(
        &'a self,
        cx: &'a Cx,
        lock: MetadataLock,
        mark: u32,
        timeout: Micros,
    ) -> BoxFuture<'a, Result<bool>>;

    /// `mark` is that of the transaction's next write.
    fn move_to_leader<'a>(&'a self, cx: &'a Cx, mark: u32) -> BoxFuture<'a, Result<MovedTxn>>;

    fn new_tree<'a>(&'a self, cx: &'a Cx, scheme: Scheme) -> BoxFuture<'a, Result<ShardedTree>>;

    /// Writes to such a tree at once, as of a time that has been published. A later time replaces an earlier one.
    fn import<'a>(
        &'a self,
        cx: &'a Cx,
        tree: &'a ShardedTree,
        rows: Vec<(Vec<u8>, Option<Vec<u8>>)>,
        time: Timestamp,
    ) -> BoxFuture<'a, Result<()>>;
    fn undo_writes_from(&self, mark: u32);
    fn unlock_from(&self, mark: u32);

    /// Whether a commit has anything to do in the shards.
    fn takes_part(&self, has_metadata_writes: bool) -> bool;

    /// Commits both parts, even if the future is dropped.
    fn commit<'a>(&self, cx: &'a Cx, metadata: MetadataCommit) -> BoxFuture<'a, Result<Timestamp>>;
    fn end(&self);
}

/// What a store knows of its shards.
#[derive(Default)]
pub(crate) struct ShardState {
    shards: OnceLock<Weak<dyn Shards>>,
    sql: OnceLock<Arc<dyn SqlService>>,
    archived: Mutex<Weak<Timestamp>>,
    pub has_trees: AtomicBool,
    trees: Mutex<BTreeMap<TreeId, Arc<ShardedTree>>>,
    /// The transactions that wait for a lock in a shard, each with the owner of its session's advisory locks.
    waiting: Mutex<BTreeMap<TxnId, Option<TxnId>>>,
    /// The snapshots that clients read in parts, each with the time until which the shards keep it.
    held_snapshots: Mutex<BTreeMap<Timestamp, Micros>>,
    /// [`Store::is_sharded`] has been true.
    pub has_map: AtomicBool,
    /// The timestamp of the last commit that was installed. The published one may be later.
    pub last_commit: AtomicU64,
}

impl Store {
    pub fn set_shards(&self, shards: Weak<dyn Shards>) {
        assert!(self.sharding.shards.set(shards).is_ok(), "a store has one set of shards");
    }

    pub fn set_sql_service(&self, service: Arc<dyn SqlService>) {
        self.sharding.sql.get_or_init(|| service);
    }

    pub fn sql_service(&self) -> Option<&dyn SqlService> {
        self.sharding.sql.get().map(|it| &**it)
    }

    /// Whether a catalog with a sharded tree has been read.
    #[inline]
    pub fn has_sharded_trees(&self) -> bool {
        self.sharding.has_trees.load(Ordering::Acquire)
    }

    /// Whether the database has sharded tables, and no member of its cluster runs release 0.1.0.
    pub fn has_upgraded_shards(&self) -> bool {
        self.has_sharded_trees() && self.members_are_upgraded()
    }

    /// Whether the database belongs to a cluster of which no member runs release 0.1.0.
    pub fn members_are_upgraded(&self) -> bool {
        self.shards().is_ok_and(|shards| shards.members_are_upgraded())
    }

    /// About how many rows all of those have.
    pub fn sharded_row_count(&self) -> u64 {
        let Some(shards) = self.sharding.shards.get().and_then(Weak::upgrade) else { return 0 };
        lock(&self.sharding.trees).values().map(|it| shards.tree_size(it).0).sum()
    }

    /// About how many bytes they have, counted once for all replicas.
    pub fn sharded_bytes(&self, trees: impl Iterator<Item = TreeId>) -> u64 {
        let Some(shards) = self.sharding.shards.get().and_then(Weak::upgrade) else { return 0 };
        let sizes = trees.filter_map(|tree| self.sharded_tree(tree)).map(|tree| shards.tree_size(&tree));
        sizes.map(|(_, bytes)| bytes).sum()
    }

    /// Errors: 55000.
    pub fn shards(&self) -> Result<Arc<dyn Shards>> {
        self.sharding.shards.get().and_then(Weak::upgrade).ok_or_else(|| {
            Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "sharded tables need a running cluster")
                .with_hint("Use a server that was started with --node.")
        })
    }

    /// Whether it has a shard map. That never ends.
    pub fn is_sharded(&self) -> bool {
        self.sharding.has_map.load(Ordering::SeqCst) || {
            let view = self.views.current().0;
            let has_map =
                view.tree.has_rows(SHARD_MAP) || view.layers.iter().any(|it| it.entry_count(SHARD_MAP) > 0);
            self.sharding.has_map.fetch_or(has_map, Ordering::SeqCst);
            has_map
        }
    }

    /// `None` for a tree of this store.
    #[inline]
    pub fn sharded_tree(&self, tree: TreeId) -> Option<Arc<ShardedTree>> {
        if self.has_sharded_trees() { self.look_up_sharded(tree) } else { None }
    }

    #[inline]
    pub(crate) fn routed_tree(&self, id: TreeId) -> Option<routing::RoutedTree> {
        self.sharded_tree(id).map(|tree| routing::RoutedTree { id, tree })
    }

    #[cold]
    fn look_up_sharded(&self, tree: TreeId) -> Option<Arc<ShardedTree>> {
        lock(&self.sharding.trees).get(&tree).cloned()
    }

    /// No transaction, open or future, reads at an earlier time, except by time travel.
    pub fn oldest_snapshot(&self) -> Timestamp {
        self.views.oldest_snapshot()
    }

    /// Pairs of a transaction and one whose lock it waits for.
    pub fn lock_waits(&self) -> Vec<(TxnId, TxnId)> {
        let mut waits = self.locks.waits();
        waits.extend(
            lock(&self.sharding.waiting).iter().filter_map(|(txn, session)| Some(((*session)?, *txn))),
        );
        waits
    }

    /// The transactions that wait for a row lock in a shard.
    pub fn waiting_in_shards(&self) -> Vec<TxnId> {
        lock(&self.sharding.waiting).keys().copied().collect()
    }

    /// The ids of the sharded trees, by their numbers in the shards.
    pub fn sharded_tree_ids(&self) -> BTreeMap<u32, TreeId> {
        lock(&self.sharding.trees).iter().map(|(id, tree)| (tree.number, *id)).collect()
    }

    /// About how many bytes of each tree no checkpoint has written yet.
    pub fn unmerged_bytes(&self) -> BTreeMap<TreeId, u64> {
        let (view, mut counts) = (self.views.current().0, BTreeMap::<TreeId, u64>::new());
        for layer in &view.layers {
            layer.trees().into_iter().for_each(|it| *counts.entry(it).or_default() += layer.entry_count(it));
        }
        let mean = view.byte_count() / counts.values().sum::<u64>().max(1);
        counts.into_iter().map(|(tree, count)| (tree, count * mean)).collect()
    }
}
