//! A [`Coordinator`] as a part of a transaction of the home, which SQL uses. Point reads there cannot wait, so they name what is missing, and
//! find it in a cache when they ask again.

use super::Coordinator;
use super::commit::send_items;
use super::versions::ShardVersions;
use crate::host::HOME;
use crate::key::{Item, Key};
use crate::message::{HomeRequest, ReadTime, Reply, Request, ScanOutput, wrong_reply};
use crate::wait::{Monitor, unless};
use orrery_base::codec::Bytes;
use orrery_base::kv::{KeyRange, Lookup, Period, ReadMode, RowLock, Scan, Versions, Wait};
use orrery_base::sharding::{Pushdown, Scheme, ShardedTree};
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, PagePtr, Result, Timestamp};
use orrery_store::sharded::{HomeCommit, HomeLock, MovedTxn, ShardedTxn, StatementView, TreeAccess};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

const CACHE_BYTES_MAX: usize = 16 << 20;
/// Reads that were named and never loaded are forgotten beyond this number.
const MISSING_COUNT_MAX: usize = 256;
/// Requests for locks that are under way at once.
const LOCK_WINDOW: usize = 512;

pub(crate) struct SqlTxn {
    txn: Arc<Coordinator>,
    cache: Mutex<Cache>,
}

/// For whom a cached value is the right one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Validity {
    Snapshot(Timestamp),
    /// The newest version, for the rest of this statement. Unless the key is locked, that ends with the next lock, which may have waited
    /// for a writer of this key.
    Current {
        statement: u32,
        lock_count: Option<u64>,
    },
}

#[derive(Default)]
struct Cache {
    values: BTreeMap<(Key, Validity), (Option<Bytes>, Timestamp)>,
    bytes: usize,
    missing: BTreeMap<u64, (Key, Validity, Timestamp)>,
    missing_count: u64,
    /// The keys that are read next.
    ahead: Vec<Key>,
}

impl SqlTxn {
    pub fn new(txn: Arc<Coordinator>) -> SqlTxn {
        SqlTxn { txn, cache: Mutex::default() }
    }

    fn trim_cache(&self) {
        let mut cache = lock(&self.cache);
        if cache.bytes > CACHE_BYTES_MAX {
            (cache.values, cache.bytes) = Default::default();
        }
    }

    /// A statement that meets a newer version starts again, and its next snapshot must have that version.
    async fn keep(
        &self,
        cx: &Cx,
        key: Key,
        validity: Validity,
        found: (Option<Bytes>, Timestamp),
    ) -> Result<()> {
        self.txn.reach(cx, found.1).await?;
        let mut cache = lock(&self.cache);
        cache.bytes += super::held_bytes(&key, found.0.as_ref());
        cache.values.insert((key, validity), found);
        Ok(())
    }

    /// A read of the newest version must have the commits of all who held one of the transaction's locks, in a shard or in the home. Its time
    /// also keeps those who have lost such a lock from committing (TIME3, SHARD7).
    fn current_time(&self) -> Timestamp {
        self.latest_seen().max(self.txn.published())
    }

    fn read_time(&self, validity: Validity, snapshot: Timestamp) -> ReadTime {
        let is_current = matches!(validity, Validity::Current { .. });
        ReadTime { snapshot: if is_current { self.current_time() } else { snapshot }, is_current }
    }

    async fn fetch(&self, cx: &Cx, keys: Vec<Key>, validity: Validity, snapshot: Timestamp) -> Result<()> {
        let at = self.read_time(validity, snapshot);
        for (found, key) in self.txn.read_all(cx, &keys, at).await?.into_iter().zip(keys) {
            self.keep(cx, key, validity, found).await?;
        }
        Ok(())
    }

    /// Returns whether it got all.
    async fn lock_keys(
        &self,
        cx: &Cx,
        keys: &[Key],
        how: (RowLock, bool),
        view: StatementView,
    ) -> Result<bool> {
        let locking = self.txn.lock_all(cx, keys, how, (view.snapshot, view.mark));
        let all = match view.lock_timeout.filter(|_| how.1) {
            Some(micros) => {
                unless(self.txn.router.sleep(cx, micros), locking).await.unwrap_or(Ok(vec![None]))?
            }
            None => locking.await?,
        };
        for (key, found) in keys.iter().zip(all) {
            let Some(found) = found else { return Ok(false) };
            self.keep(
                cx,
                key.clone(),
                Validity::Current { statement: view.statement_start, lock_count: None },
                found,
            )
            .await?;
        }
        Ok(true)
    }
}

impl ShardedTxn for SqlTxn {
    fn get(
        &self,
        TreeAccess { tree, view }: &TreeAccess,
        key: &[u8],
        mode: ReadMode,
        found: &mut dyn FnMut(&[u8]),
    ) -> Lookup {
        let mut answer = |value: &Option<Bytes>, newer| {
            value
                .as_ref()
                .inspect(|it| found(&it.0))
                .map_or(Lookup::Absent { newer }, |_| Lookup::Found { newer })
        };
        let (key, state) = (Key::new(tree, key), lock(&self.txn.state));
        let held = state.keys.get(&key);
        let lock_count = held.is_none_or(|it| it.grants.is_empty()).then_some(state.request_count);
        let (own_limit, validity) = match mode {
            ReadMode::Snapshot => (view.statement_start, Validity::Snapshot(view.snapshot)),
            ReadMode::Current => {
                (u32::MAX, Validity::Current { statement: view.statement_start, lock_count })
            }
        };
        if let Some(own) = held.and_then(|it| it.write_before(own_limit)) {
            return answer(own, false);
        }
        drop(state);
        let (name, at) = ((key, validity), self.read_time(validity, view.snapshot));
        if let Some((value, time)) =
            self.txn.try_read(&name.0, at).filter(|it| it.1 <= view.snapshot || it.1 <= self.txn.published())
        {
            return answer(&value, time > view.snapshot);
        }
        let cache = &mut *lock(&self.cache);
        if let Some((value, time)) = cache.values.get(&name) {
            return answer(value, *time > view.snapshot);
        }
        if cache.missing.len() >= MISSING_COUNT_MAX {
            cache.missing.pop_first();
        }
        cache.missing_count += 1;
        cache.missing.insert(cache.missing_count, (name.0, validity, view.snapshot));
        Lookup::Missing(PagePtr::of_remote_read(cache.missing_count))
    }

    fn prefetch(&self, access: &TreeAccess, keys: &[&[u8]]) {
        lock(&self.cache).ahead = keys.iter().map(|it| Key::new(&access.tree, it)).collect();
    }

    fn load<'a>(&'a self, cx: &'a Cx, missing: PagePtr) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.trim_cache();
            let Some((key, validity, snapshot)) = lock(&self.cache).missing.remove(&missing.page_no.0) else {
                return Ok(());
            };
            let ahead = std::mem::take(&mut lock(&self.cache).ahead);
            let keys = if matches!(validity, Validity::Snapshot(_)) && ahead.contains(&key) {
                ahead
            } else {
                vec![key]
            };
            self.fetch(cx, keys, validity, snapshot).await
        })
    }

    fn scan(
        &self,
        TreeAccess { tree, view }: &TreeAccess,
        range: KeyRange,
        mode: ReadMode,
        reverse: bool,
    ) -> Box<dyn Scan> {
        let at = if mode == ReadMode::Snapshot {
            (view.snapshot, Some(view.statement_start))
        } else {
            (self.current_time(), None)
        };
        self.txn.scan(tree, range, reverse, at)
    }

    fn scan_with(
        &self,
        TreeAccess { tree, view }: &TreeAccess,
        range: KeyRange,
        reverse: bool,
        pushdown: &Pushdown,
    ) -> Box<dyn Scan> {
        let output = ScanOutput::Pushed { pushdown: pushdown.clone() };
        self.txn.scan_for(output, tree, range, reverse, (view.snapshot, Some(view.statement_start)))
    }

    fn versions(
        &self,
        access: &TreeAccess,
        range: KeyRange,
        Period { from, to }: Period,
        is_exact: bool,
    ) -> Box<dyn Versions> {
        let output = ScanOutput::Versions { from, to, is_exact };
        Box::new(ShardVersions(self.txn.scan_for(
            output,
            &access.tree,
            range,
            false,
            (access.view.snapshot, Some(0)),
        )))
    }

    fn write(&self, access: &TreeAccess, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.txn.write(Key::new(&access.tree, key), value, access.view.mark)
    }

    fn has_deleted(&self, access: &TreeAccess, key: &[u8]) -> bool {
        lock(&self.txn.state).keys.get(&Key::new(&access.tree, key)).and_then(|it| it.write_before(u32::MAX))
            == Some(&None)
    }

    fn try_lock(&self, TreeAccess { tree, view }: &TreeAccess, key: &[u8], mode: RowLock) -> bool {
        let key = Key::new(tree, key);
        if lock(&self.txn.state).keys.get(&key).is_some_and(|it| it.grants.iter().any(|it| it.mode >= mode)) {
            return true;
        }
        // What was read under an earlier lock of this statement may have changed since that was released.
        let name = (key, Validity::Current { statement: view.statement_start, lock_count: None });
        self.txn
            .try_lock(&name.0, mode, (view.snapshot, view.mark))
            .inspect(|()| drop(lock(&self.cache).values.remove(&name)))
            .is_some()
    }

    fn lock<'a>(
        &'a self,
        cx: &'a Cx,
        access: TreeAccess,
        mut keys: Vec<Vec<u8>>,
        mode: RowLock,
        wait: Wait,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            self.trim_cache();
            keys.retain(|it| !self.try_lock(&access, it, mode));
            for keys in keys.chunks(LOCK_WINDOW) {
                let keys = Vec::from_iter(keys.iter().map(|it| Key::new(&access.tree, it)));
                if !self.lock_keys(cx, &keys, (mode, wait == Wait::Block), access.view).await? {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    fn latest_seen(&self) -> Timestamp {
        lock(&self.txn.state).seen
    }

    fn publish_seen<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.txn.refresh(cx, self.latest_seen()))
    }

    fn has_leased(&self, lock: HomeLock) -> bool {
        self.txn.all.leases.has(self.txn.number, lock)
    }

    fn share_lease<'a>(&'a self, cx: &'a Cx, lock: HomeLock) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.txn.all.leases.share(cx, self.txn.number, lock))
    }

    fn lease<'a>(&'a self, cx: &'a Cx, lock: HomeLock, timeout: u64) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.txn.all.leases.lock(cx, self.txn.number, lock, timeout))
    }

    fn move_to_leader<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<MovedTxn>> {
        Box::pin(self.txn.move_to_leader(cx))
    }

    fn new_tree<'a>(&'a self, cx: &'a Cx, scheme: Scheme) -> BoxFuture<'a, Result<ShardedTree>> {
        Box::pin(async move {
            let reply = self.txn.router.ask_home(cx, HomeRequest::NewTree {}).await?;
            if let Reply::Tree { number } = reply {
                Ok(ShardedTree { number, scheme })
            } else {
                Err(wrong_reply())
            }
        })
    }

    fn import<'a>(
        &'a self,
        cx: &'a Cx,
        tree: &'a ShardedTree,
        rows: Vec<(Vec<u8>, Option<Vec<u8>>)>,
        time: Timestamp,
    ) -> BoxFuture<'a, Result<()>> {
        let (router, txn) = (&self.txn.router, self.txn.id);
        let items = Vec::from_iter(rows.into_iter().map(|(key, value)| Item {
            ordinal: router.unique_number(),
            key: Key::new(tree, &key),
            write: Some(value.map(|it| Bytes(it.into()))),
            grants: Vec::new(),
        }));
        Box::pin(async move {
            let logged_at =
                send_items(router, cx, items, &|items| Request::Import { txn, items, time }).await?;
            // An archive that has the transaction's commit must have these rows.
            self.txn.reach(cx, logged_at).await
        })
    }

    fn undo_writes_from(&self, mark: u32) {
        self.txn.undo_writes_from(mark);
    }

    fn unlock_from(&self, mark: u32) {
        self.txn.unlock_from(mark);
    }

    fn takes_part(&self, home_writes: bool) -> bool {
        let state = lock(&self.txn.state);
        !state.written.is_empty() || home_writes && !state.locked.is_empty()
    }

    fn commit(self: Arc<Self>, home: HomeCommit) -> BoxFuture<'static, Result<Timestamp>> {
        let (outcome, txn) = (Arc::new(Monitor::new(None)), self.txn.clone());
        let awaited = outcome.clone();
        self.txn.router.spawn(HOME, |cx| async move {
            let committed = txn.commit_with(&cx, Some(&home)).await;
            if let Ok(time) = committed {
                // If this fails, the leader has changed or has ended this node's leases, and has passed the time by that.
                drop(txn.reach(&cx, time).await);
            }
            drop(home);
            outcome.notify(|it| *it = Some(committed));
        });
        Box::pin(async move { awaited.until(Option::take).await })
    }

    fn end(&self) {
        self.txn.end();
    }
}
