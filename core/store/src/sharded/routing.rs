//! Passes a transaction's operations on sharded trees to its [`ShardedTxn`].

use super::{
    ERASED_KEY, RowToLock, SHARD_DECISIONS, SHARD_MAP, SHARDED_TREES, ShardedTxn, StatementView, TreeAccess,
};
use crate::Txn;
use crate::commit::Access;
use crate::scrub::erasure::erased_since;
use crate::txn::api::{check_key_len, check_value_len};
use orrery_base::codec::Stored;
use orrery_base::kv::{self, KeyRange, Lookup, Period, ReadMode, RowLock, Scan, Transaction, Versions, Wait};
use orrery_base::sharding::{Pushdown, Scheme, ShardAction, ShardedTree, Sharding, WantedLock};
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState, Timestamp, TreeId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The metadata group's part of a transaction that commits in shards too. Dropping it releases its locks.
pub struct MetadataCommit(pub(crate) Arc<Txn>);

impl MetadataCommit {
    /// Whether the metadata group must log the decision: it has writes, or it judges the transaction's conflicts.
    pub fn must_decide(&self) -> bool {
        self.0.has_metadata_writes() || self.0.is_serializable()
    }

    /// See [`Txn::uses_leases`].
    pub fn uses_leases(&self) -> bool {
        self.0.uses_leases()
    }

    /// The latest commit time that its table locks protect (TIME3). Errors: 40001.
    pub fn deadline(&self) -> Result<Timestamp> {
        self.0.store.replicator().commit_deadline(self.0.id)
    }

    /// Commits later than `after`, with a row in [`SHARD_DECISIONS`] that holds the time. Errors: 40001 if the row exists; those of a commit.
    pub async fn decide(&self, cx: &Cx, decision: &[u8], after: Timestamp) -> Result<Timestamp> {
        if self.uses_leases() {
            return Err(super::lease::needs_leader());
        }
        // The transaction itself takes no more operations.
        let guard = self.0.store.begin(Default::default())?;
        guard.lock(cx, SHARD_DECISIONS, decision, RowLock::Update, Wait::Block).await?;
        if kv::value_of(cx, &*guard, SHARD_DECISIONS, decision, ReadMode::Current).await?.is_some() {
            return Err(Error::new(
                SqlState::SERIALIZATION_FAILURE,
                "a shard has aborted the transaction, because its node did not answer",
            ));
        }
        self.0.commit_here(cx, Some((decision, after))).await
    }
}

impl Drop for MetadataCommit {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// A sharded tree, with its id in this store.
pub(crate) struct RoutedTree {
    pub id: TreeId,
    pub tree: Arc<ShardedTree>,
}

/// While it exists, the views show that a transaction waits for a row, and deadlock detection knows that its session's advisory locks do too.
pub(crate) struct ShardLockWait<'a> {
    txn: &'a Txn,
}

impl Drop for ShardLockWait<'_> {
    fn drop(&mut self) {
        lock(&self.txn.store.sharding.waiting).remove(&self.txn.id);
    }
}

impl Txn {
    pub(crate) fn wait_in_shard(&self) -> ShardLockWait<'_> {
        let session = self.session.get().map(|session| session.owner());
        lock(&self.store.sharding.waiting).insert(self.id, session);
        ShardLockWait { txn: self }
    }

    /// Errors: 55000 outside a cluster, 25000, 72000 (ERASE1).
    #[cold]
    pub(crate) fn route(&self, RoutedTree { id, tree }: RoutedTree) -> Result<(&dyn ShardedTxn, TreeAccess)> {
        let view = StatementView {
            snapshot: self.snapshot_timestamp(),
            statement_start: self.statement_start.load(Ordering::Relaxed),
            mark: self.mark.load(Ordering::Relaxed),
            lock_timeout: self.lock_timeout(),
        };
        self.refuse_erased_in_shards(view.snapshot, id)?;
        Ok((self.sharded_part()?, TreeAccess { tree, view }))
    }

    pub(super) fn lock_timeout(&self) -> Option<u64> {
        Some(self.lock_timeout_micros.load(Ordering::Relaxed)).filter(|it| *it > 0)
    }

    /// Whether a new snapshot might lack the commit of a transaction that had one of its row locks before.
    #[inline]
    pub fn lags_behind_shards(&self) -> bool {
        self.sharded.get().is_some_and(|it| it.latest_seen() > self.store.published())
    }

    /// Ends [`Txn::lags_behind_shards`]. Errors: 57P03, 57014.
    pub async fn catch_up_with_shards(&self, cx: &Cx) -> Result<()> {
        self.sharded_part()?.publish_seen(cx).await
    }

    /// A period from time zero asks for all that the shards still have. An erasure ends their history.
    pub(crate) fn sharded_versions(
        &self,
        tree: RoutedTree,
        range: KeyRange,
        period: Period,
    ) -> Result<Box<dyn Versions>> {
        let (erased, is_exact) = (self.store.scrub.erased.newest(), period.from > Timestamp::ZERO);
        if is_exact && period.from < erased {
            return Err(erased_since());
        }
        self.route(tree).map(|(part, access)| {
            part.versions(&access, range, Period { from: period.from.max(erased), ..period }, is_exact)
        })
    }

    /// The number of the last erasure that is complete in the shards, if there are any.
    pub async fn erased_in_shards(&self, cx: &Cx) -> Result<u64> {
        if !self.store.is_sharded() {
            return Ok(u64::MAX);
        }
        Ok(kv::value_of(cx, self, SHARD_MAP, ERASED_KEY, ReadMode::Snapshot)
            .await?
            .and_then(|it| u64::from_bytes(&it))
            .unwrap_or(0))
    }

    pub(crate) fn sharded_part(&self) -> Result<&dyn ShardedTxn> {
        self.check_open()?;
        if let Some(part) = self.sharded.get() {
            return Ok(&**part);
        }
        let shards = self.store.shards()?;
        Ok(&**self.sharded.get_or_init(|| shards.begin(self)))
    }

    #[cold]
    pub(crate) fn read_sharded(
        &self,
        tree: RoutedTree,
        key: &[u8],
        mode: ReadMode,
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Lookup> {
        self.route(tree).map(|(part, access)| part.get(&access, key, mode, found))
    }

    #[cold]
    pub(crate) fn write_sharded(&self, tree: RoutedTree, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        if self.has_erased() {
            self.mark_erased_in_shards(tree.id);
        }
        let (part, access) = self.route(tree)?;
        self.has_writes.store(true, Ordering::Release);
        part.write(&access, key, value)
    }

    /// Rows and bytes, if the tree is sharded.
    pub fn sharded_size(&self, tree: TreeId) -> Option<(u64, u64)> {
        let tree = self.store.sharded_tree(tree)?;
        Some(self.store.shards().ok()?.tree_size(&tree))
    }

    /// Reads which trees are sharded, and makes them readable. Errors: XX001.
    pub async fn sharded_trees(&self, cx: &Cx, mode: ReadMode) -> Result<BTreeMap<TreeId, Arc<ShardedTree>>> {
        let mut found = BTreeMap::new();
        if !self.store.is_sharded() {
            return Ok(found);
        }
        for (key, value) in kv::rows_of(cx, self, SHARDED_TREES, KeyRange::all(), mode).await? {
            let (id, tree) = super::archive::decode_sharded_tree(key, &value)?;
            found.insert(id, Arc::new(tree));
        }
        lock(&self.store.sharding.trees).extend(found.clone());
        self.store.sharding.has_trees.fetch_or(!found.is_empty(), Ordering::Release);
        Ok(found)
    }

    /// Releases what [`Sharding::lock_ahead`] has taken, unless the statement has asked for it since.
    pub fn give_back_unclaimed_locks(&self) {
        if let Some(part) = self.sharded.get() {
            part.give_back_unclaimed(0);
        }
    }
}

impl Sharding for Txn {
    fn sharded_tree(&self, tree: TreeId) -> Option<Arc<ShardedTree>> {
        self.store.sharded_tree(tree)
    }

    fn load_sharded_trees<'a>(
        &'a self,
        cx: &'a Cx,
        mode: ReadMode,
        trees: Vec<TreeId>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let sharded = self.sharded_trees(cx, mode).await?;
            // Another leader may have given out the id of a tree whose creation was rolled back here.
            let mut known = lock(&self.store.sharding.trees);
            trees.iter().filter(|it| !sharded.contains_key(it)).for_each(|it| drop(known.remove(it)));
            Ok(())
        })
    }

    fn shard_tree<'a>(&'a self, cx: &'a Cx, tree: TreeId, scheme: Scheme) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            // An online index build has committed its entries in other transactions.
            self.begin_statement()?;
            let copy = self.copy_tree(cx, self, tree, scheme).await?;
            self.drop_tree(tree)?;
            self.adopt_copy(tree, copy)
        })
    }

    fn load_rows<'a>(
        &'a self,
        cx: &'a Cx,
        tree: TreeId,
        rows: Vec<(Vec<u8>, Vec<u8>)>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.check_writable()?;
            let tree = self.store.sharded_tree(tree).expect("only a sharded tree is loaded");
            for (key, value) in &rows {
                check_key_len(key.len()).and(check_value_len(value.len()))?;
            }
            let rows = rows.into_iter().map(|(key, value)| (key, Some(value))).collect();
            self.sharded_part()?.import(cx, &tree, rows, self.snapshot_timestamp()).await
        })
    }

    fn copy_and_lock<'a>(
        &'a self,
        cx: &'a Cx,
        table: TreeId,
        trees: Vec<(TreeId, Scheme)>,
    ) -> BoxFuture<'a, Result<Vec<(TreeId, ShardedTree)>>> {
        Box::pin(self.copy_online(cx, table, trees))
    }

    fn adopt_copy(&self, tree: TreeId, copy: ShardedTree) -> Result<()> {
        self.put(SHARDED_TREES, &tree.0.to_be_bytes(), &copy.to_bytes())?;
        lock(&self.store.sharding.trees).insert(tree, Arc::new(copy));
        self.store.sharding.has_trees.store(true, Ordering::Release);
        Ok(())
    }

    fn scan_with(
        &self,
        tree: TreeId,
        range: KeyRange,
        reverse: bool,
        pushdown: &Pushdown,
    ) -> Result<Box<dyn Scan>> {
        let Some(sharded) = self.store.routed_tree(tree) else {
            return self.scan(tree, range, ReadMode::Snapshot, reverse);
        };
        self.record_read(ReadMode::Snapshot, Access::Range(tree, &range))?;
        let mut joined = None;
        if let Some(inner) = pushdown.joined {
            let inner = self.store.routed_tree(inner).expect("only a sharded tree is joined in the shards");
            // Nobody hears which of its rows the shards look up.
            self.record_read(ReadMode::Snapshot, Access::Range(inner.id, &KeyRange::all()))?;
            let (_, access) = self.route(inner)?;
            joined = Some(access.tree);
        }
        let (part, access) = self.route(sharded)?;
        Ok(part.scan_with(&access, range, reverse, pushdown, joined.as_deref()))
    }

    fn lock_ahead<'a>(&'a self, cx: &'a Cx, wanted: Vec<WantedLock>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let mut rows = Vec::new();
            let mut view = None;
            for WantedLock { tree, key, mode } in wanted {
                let Some(tree) = self.store.routed_tree(tree) else { continue };
                let (_, access) = self.route(tree)?;
                rows.push(RowToLock { tree: access.tree, key, mode });
                view = Some(access.view);
            }
            let Some(view) = view else { return Ok(true) };
            self.sharded_part()?.lock_ahead(cx, view, rows).await
        })
    }

    fn is_locked_ahead(&self, WantedLock { tree, key, mode }: &WantedLock) -> Result<bool> {
        let Some(tree) = self.store.routed_tree(*tree) else { return Ok(false) };
        self.route(tree).map(|(part, access)| part.has_lock(&access, key, *mode))
    }

    fn give_back_unclaimed(&self) {
        if let Some(part) = self.sharded.get() {
            part.give_back_unclaimed(self.statement_start.load(Ordering::Relaxed));
        }
    }

    fn change_shards<'a>(&'a self, cx: &'a Cx, action: ShardAction) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.store.shards()?.change(cx, action).await })
    }
}
