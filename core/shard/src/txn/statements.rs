//! A [`Coordinator`] as a part of a transaction of the home, which SQL uses. Point reads there cannot wait, so they name what is missing, and
//! find it in a cache when they ask again.

use super::Coordinator;
use super::commit::send_items;
use crate::host::HOME;
use crate::key::{Item, Key};
use crate::message::{HomeRequest, Reply, Request, wrong_reply};
use crate::wait::{Monitor, join_all, unless};
use orrery_base::codec::Bytes;
use orrery_base::kv::{KeyRange, Lookup, ReadMode, RowLock, Scan, Wait};
use orrery_base::sharding::{Scheme, ShardedTree};
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, PagePtr, Result, Timestamp};
use orrery_store::sharded::{HomeCommit, ShardedTxn, StatementView, TreeAccess};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

const CACHE_BYTES_MAX: usize = 16 << 20;
/// Reads that were named and never loaded are forgotten beyond this number.
const MISSING_COUNT_MAX: usize = 256;
/// Requests for locks that are under way at once.
const LOCK_WINDOW: usize = 128;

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
        if self.txn.router.home.as_ref().is_some_and(|it| it.published() < found.1)
            && self.txn.publish(cx, found.1).await.is_err()
        {
            self.txn.router.catch_up(cx).await?;
        }
        let mut cache = lock(&self.cache);
        cache.bytes += super::held_bytes(&key, found.0.as_ref());
        cache.values.insert((key, validity), found);
        Ok(())
    }

    async fn fetch(&self, cx: &Cx, key: Key, validity: Validity, snapshot: Timestamp) -> Result<()> {
        let found = self.txn.read(cx, &key, snapshot, matches!(validity, Validity::Current { .. })).await?;
        self.keep(cx, key, validity, found).await
    }

    async fn lock_key(&self, cx: &Cx, key: Key, how: (RowLock, bool), view: StatementView) -> Result<bool> {
        let locking = self.txn.lock(cx, &key, how, (view.snapshot, view.mark));
        let found = match view.lock_timeout.filter(|_| how.1) {
            Some(micros) => unless(self.txn.router.sleep(cx, micros), locking).await.transpose()?.flatten(),
            None => locking.await?,
        };
        let Some(found) = found else { return Ok(false) };
        self.keep(cx, key, Validity::Current { statement: view.statement_start, lock_count: None }, found)
            .await
            .map(|()| true)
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
        let (cache, name) = (&mut *lock(&self.cache), (key, validity));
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
            join_all(keys.into_iter().map(|key| self.fetch(cx, key, validity, snapshot)).collect())
                .await
                .into_iter()
                .collect()
        })
    }

    fn scan(
        &self,
        TreeAccess { tree, view }: &TreeAccess,
        range: KeyRange,
        mode: ReadMode,
        reverse: bool,
    ) -> Box<dyn Scan> {
        // A schema change reads the newest rows under a table lock. This time keeps earlier holders from committing later (TIME3).
        let published = || self.txn.router.home.as_ref().map_or(view.snapshot, |it| it.published());
        let at = if mode == ReadMode::Snapshot {
            (view.snapshot, Some(view.statement_start))
        } else {
            (published(), None)
        };
        self.txn.scan(tree, range, reverse, at)
    }

    fn write(&self, access: &TreeAccess, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.txn.write(Key::new(&access.tree, key), value, access.view.mark)
    }

    fn has_deleted(&self, access: &TreeAccess, key: &[u8]) -> bool {
        lock(&self.txn.state).keys.get(&Key::new(&access.tree, key)).and_then(|it| it.write_before(u32::MAX))
            == Some(&None)
    }

    fn has_lock(&self, access: &TreeAccess, key: &[u8], mode: RowLock) -> bool {
        lock(&self.txn.state)
            .keys
            .get(&Key::new(&access.tree, key))
            .is_some_and(|it| it.grants.iter().any(|it| it.mode >= mode))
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
            keys.retain(|it| !self.has_lock(&access, it, mode));
            let mut has_all = true;
            for keys in keys.chunks(LOCK_WINDOW) {
                let locks = Vec::from_iter(keys.iter().map(|it| {
                    self.lock_key(cx, Key::new(&access.tree, it), (mode, wait == Wait::Block), access.view)
                }));
                for is_held in join_all(locks).await {
                    has_all &= is_held?;
                }
            }
            Ok(has_all)
        })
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
            send_items(router, cx, items, &|items| Request::Import { txn, items, time }).await.map(drop)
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
            // The next snapshot here must have it. If this node no longer leads, that snapshot waits for the new leader.
            if let Some(&time) = committed
                .as_ref()
                .ok()
                .filter(|time| txn.router.home.as_ref().is_some_and(|it| it.published() < **time))
            {
                drop(txn.publish(&cx, time).await);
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
