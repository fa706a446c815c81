//! A [`Coordinator`] as a part of a transaction of the metadata group, which SQL uses.

use super::cache::{Cache, Read, Validity};
use super::scan::ScanOptions;
use super::versions::ShardVersions;
use super::{Committed, Coordinator, LockOptions, LockView, State, Turn, send};
use crate::host::METADATA;
use crate::key::{Item, Key};
use crate::message::{Import, NewTree, ReadTime, ScanOutput};
use crate::router::Router;
use crate::wait::unless;
use orrery_base::codec::Bytes;
use orrery_base::kv::{KeyRange, Lookup, Period, ReadMode, RowLock, Scan, Versions, Wait};
use orrery_base::sharding::{Pushdown, Scheme, ShardedTree, Span};
use orrery_base::task::{Task, lock};
use orrery_base::{BoxFuture, Cx, PageNo, PagePtr, Result, Timestamp};
use orrery_store::sharded::{
    MetadataCommit, MetadataLock, MovedTxn, RowToLock, ShardedTxn, StatementView, TreeAccess,
};
use std::sync::{Arc, Mutex};
use std::task::Poll;

/// So many requests for locks are under way at once.
const LOCK_WINDOW: usize = 4096;

pub(crate) struct SqlTxn {
    txn: Arc<Coordinator>,
    cache: Mutex<Cache>,
}

/// A commit runs within its session's task. If that is dropped, the commit goes on as a task of its own.
struct UnfinishedCommit {
    router: Arc<Router>,
    task: Option<Task<Result<Timestamp>>>,
}

impl Drop for UnfinishedCommit {
    fn drop(&mut self) {
        if let Some(task) = self.task.take() {
            // Nobody is left to hear the outcome.
            self.router.spawn(METADATA, |cx| async move { drop(cx.run(task).await) });
        }
    }
}

impl SqlTxn {
    pub fn new(txn: Arc<Coordinator>) -> SqlTxn {
        SqlTxn { txn, cache: Mutex::default() }
    }

    /// A statement that meets a newer version starts again, and its next snapshot must have that version.
    async fn keep(&self, cx: &Cx, read: Read, found: Committed) -> Result<()> {
        self.txn.reach(cx, found.time).await?;
        lock(&self.cache).insert(read, found);
        Ok(())
    }

    /// A read of the newest version must have the commits of all who held one of the transaction's locks, in a
    /// shard or in the metadata group. Its time also keeps those who have lost such a lock from committing (TIME3,
    /// SHARD7).
    fn current_time(&self) -> Timestamp {
        self.latest_seen().max(self.txn.published())
    }

    fn read_time(&self, validity: Validity) -> ReadTime {
        match validity {
            Validity::Snapshot { time, .. } => ReadTime::at(time),
            Validity::Locked { .. } | Validity::Unlocked { .. } => ReadTime::current(self.current_time()),
        }
    }

    /// Puts values into the cache. Either all are of one snapshot, or all are the newest. Returns the keys that were left out,
    /// because the values before them are large.
    async fn fetch(&self, cx: &Cx, reads: Vec<Read>) -> Result<Vec<Key>> {
        let Some(&Read { validity, .. }) = reads.first() else { return Ok(Vec::new()) };
        let mark_limit = match validity {
            Validity::Snapshot { statement, .. } => statement.unwrap_or(0),
            Validity::Locked { .. } | Validity::Unlocked { .. } => u32::MAX,
        };
        let own = lock(&self.txn.state).own_writes(self.txn.id, mark_limit)?;
        let keys = Vec::from_iter(reads.iter().map(|read| read.key.clone()));
        let values = self.txn.read_all(cx, &keys, self.read_time(validity), own).await?;
        let mut left_out = Vec::new();
        for (read, found) in reads.into_iter().zip(values) {
            match found {
                Some(found) => self.keep(cx, read, found).await?,
                None => left_out.push(read.key),
            }
        }
        Ok(left_out)
    }

    /// Fetches the newest versions of keys whose locks took no request, and so have brought no rows.
    async fn fetch_locked(&self, cx: &Cx, keys: Vec<(Key, RowLock)>, statement: u32) -> Result<()> {
        let validity = Validity::Locked { statement };
        let mut reads = Vec::from_iter(keys.into_iter().map(|(key, _)| Read { key, validity }));
        let has_staged = {
            let state = lock(&self.txn.state);
            let cache = lock(&self.cache);
            reads.retain(|read| !state.buffer.has_write_of(&read.key) && cache.get(read).is_none());
            state.staging.is_some()
        };
        // Until writes are staged, a leader on this node is read without a request.
        reads.retain(|read| has_staged || self.txn.all.local_leader(&read.key).is_none());
        self.fetch(cx, reads).await.map(drop)
    }

    /// Takes a lock that the transaction has, or that a leader on this node grants at once.
    fn try_lock_key(&self, key: &Key, mode: RowLock, view: StatementView, turn: Turn) -> bool {
        let has_lock = match turn {
            Turn::Now => lock(&self.txn.state).claim(key, mode, view.mark),
            Turn::Later => lock(&self.txn.state).strongest_lock(key) >= Some(mode),
        };
        if has_lock {
            return true;
        }
        let options = LockOptions { mode, waits: false, snapshot: view.snapshot, mark: view.mark };
        let is_held = self.txn.try_lock(key, options, turn);
        if is_held {
            // What was read under an earlier lock of this statement may have changed since that was released.
            let validity = Validity::Locked { statement: view.statement_start };
            lock(&self.cache).remove(&Read { key: key.clone(), validity });
        }
        is_held
    }

    /// Returns whether all locks were granted.
    async fn lock_keys(
        &self,
        cx: &Cx,
        keys: &[(Key, RowLock)],
        waits: bool,
        view: StatementView,
        turn: Turn,
    ) -> Result<bool> {
        lock(&self.cache).trim();
        let own = lock(&self.txn.state).own_writes(self.txn.id, u32::MAX)?;
        let has_staged = own.is_some();
        let locking = self.txn.lock_all(
            cx,
            keys,
            LockView { turn, waits, snapshot: view.snapshot, mark: view.mark, own },
        );
        let answers = match view.lock_timeout.filter(|_| waits) {
            Some(micros) => {
                unless(self.txn.router.sleep(cx, micros), locking).await.unwrap_or(Ok(vec![None]))?
            }
            None => locking.await?,
        };
        let has_all = answers.iter().all(Option::is_some);
        let statement = view.statement_start;
        for ((key, _), found) in keys.iter().zip(answers) {
            let Some(found) = found else { continue };
            if found.time <= view.snapshot && !found.is_own {
                // The newest version is also that of the snapshot, and the lock has confirmed that time (SHARD2).
                let validity =
                    Validity::Snapshot { time: view.snapshot, statement: has_staged.then_some(statement) };
                lock(&self.cache).insert(Read { key: key.clone(), validity }, found.clone());
            }
            self.keep(cx, Read { key: key.clone(), validity: Validity::Locked { statement } }, found).await?;
        }
        Ok(has_all)
    }
}

impl State {
    /// For how long the newest version of a key may be used.
    fn validity_of_newest(&self, key: &Key, statement: u32) -> Validity {
        match self.strongest_lock(key) {
            Some(_) => Validity::Locked { statement },
            None => Validity::Unlocked { statement, request_count: self.request_count },
        }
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
        let mut answer = |value: &Option<Bytes>, newer: bool| match value {
            Some(value) => {
                found(value);
                Lookup::Found { newer }
            }
            None => Lookup::Absent { newer },
        };
        let key = Key::new(tree, key);
        let state = lock(&self.txn.state);
        let held = state.buffer.get(&key);
        let statement = view.statement_start;
        let mark_limit = if mode == ReadMode::Snapshot { statement } else { u32::MAX };
        if let Some(own) = held.and_then(|held| held.write_before(mark_limit)) {
            return answer(own, false);
        }
        let has_staged = state.staging.is_some();
        let validity = match mode {
            ReadMode::Snapshot => {
                Validity::Snapshot { time: view.snapshot, statement: has_staged.then_some(statement) }
            }
            ReadMode::Current => state.validity_of_newest(&key, statement),
        };
        drop(state);
        // A version that this node has not published yet takes a load, which waits for that.
        let is_usable = |local: &Committed| local.time <= view.snapshot || local.time <= self.txn.published();
        if !has_staged
            && let Some(local) = self.txn.try_read(&key, self.read_time(validity)).filter(is_usable)
        {
            return answer(&local.value, local.time > view.snapshot);
        }
        let read = Read { key, validity };
        let mut cache = lock(&self.cache);
        match cache.get(&read) {
            Some(cached) => answer(&cached.value, cached.time > view.snapshot),
            None => Lookup::Missing(PagePtr::of_remote_read(cache.name_missing(read))),
        }
    }

    fn prefetch(&self, access: &TreeAccess, keys: &[&[u8]]) {
        lock(&self.cache).ahead = keys.iter().map(|key| Key::new(&access.tree, key)).collect();
    }

    fn load<'a>(&'a self, cx: &'a Cx, missing: PagePtr) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let PageNo(number) = missing.page_no;
            let (missing, announced) = {
                let mut cache = lock(&self.cache);
                cache.trim();
                let Some(missing) = cache.take_missing(number) else { return Ok(()) };
                let announced = cache.ahead.contains(&missing.key).then(|| std::mem::take(&mut cache.ahead));
                (missing, announced.unwrap_or_default())
            };
            // The keys that were announced with this one are read in the same way.
            let like_missing = |key: Key| {
                let validity = match missing.validity {
                    Validity::Snapshot { .. } => missing.validity,
                    Validity::Locked { statement } | Validity::Unlocked { statement, .. } => {
                        lock(&self.txn.state).validity_of_newest(&key, statement)
                    }
                };
                Read { key, validity }
            };
            let others = announced.into_iter().filter(|key| *key != missing.key).map(like_missing);
            let reads = Vec::from_iter([missing.clone()].into_iter().chain(others));
            let left_out = self.fetch(cx, reads).await?;
            if !left_out.is_empty() {
                lock(&self.cache).ahead = left_out;
            }
            Ok(())
        })
    }

    fn scan(
        &self,
        TreeAccess { tree, view }: &TreeAccess,
        range: KeyRange,
        mode: ReadMode,
        reverse: bool,
    ) -> Box<dyn Scan> {
        let options = match mode {
            ReadMode::Snapshot => ScanOptions::of_statement(view, reverse),
            ReadMode::Current => ScanOptions { snapshot: self.current_time(), mark: None, reverse },
        };
        self.txn.scan(tree, range, options)
    }

    fn scan_with(
        &self,
        access: &TreeAccess,
        range: KeyRange,
        reverse: bool,
        pushdown: &Pushdown,
        joined: Option<&ShardedTree>,
    ) -> Box<dyn Scan> {
        let pushdown = pushdown.clone();
        let output = match joined {
            None => ScanOutput::Pushed { pushdown },
            Some(inner) if self.txn.router.members_are_upgraded() && !self.txn.may_have_written(inner) => {
                ScanOutput::Joined { pushdown, inner: inner.clone() }
            }
            Some(_) => ScanOutput::Rows {},
        };
        self.txn.scan_for(output, &access.tree, range, ScanOptions::of_statement(&access.view, reverse))
    }

    fn confine_scans(&self, span: Span) {
        lock(&self.txn.state).scanned_span = Some(span);
    }

    fn versions(
        &self,
        access: &TreeAccess,
        range: KeyRange,
        Period { from, to }: Period,
        is_exact: bool,
    ) -> Box<dyn Versions> {
        // The transaction's own writes are no versions yet.
        let options = ScanOptions { snapshot: access.view.snapshot, mark: Some(0), reverse: false };
        let scan =
            self.txn.scan_for(ScanOutput::Versions { from, to, is_exact }, &access.tree, range, options);
        Box::new(ShardVersions { scan })
    }

    fn write(&self, access: &TreeAccess, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.txn.write(Key::new(&access.tree, key), value, access.view.mark)
    }

    fn has_deleted(&self, access: &TreeAccess, key: &[u8]) -> bool {
        let key = Key::new(&access.tree, key);
        let state = lock(&self.txn.state);
        if let Some(own) = state.buffer.get(&key).and_then(|held| held.write_before(u32::MAX)) {
            return own.is_none();
        }
        // The caller has just locked the row, so the cache has it.
        let read = Read { key, validity: Validity::Locked { statement: access.view.statement_start } };
        let is_own_deletion = |found: &Committed| found.is_own && found.value.is_none();
        let has_staged = state.staging.is_some();
        drop(state);
        has_staged && lock(&self.cache).get(&read).is_some_and(is_own_deletion)
    }

    fn try_lock(&self, access: &TreeAccess, key: &[u8], mode: RowLock) -> bool {
        self.try_lock_key(&Key::new(&access.tree, key), mode, access.view, Turn::Now)
    }

    fn lock<'a>(
        &'a self,
        cx: &'a Cx,
        view: StatementView,
        row: RowToLock,
        wait: Wait,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let key = Key::new(&row.tree, &row.key);
            if self.try_lock_key(&key, row.mode, view, Turn::Now) {
                return Ok(true);
            }
            let wanted = [(key, row.mode)];
            let waits = wait == Wait::Block;
            // The locks that were taken ahead are given back only if this one really takes a wait.
            if waits && !lock(&self.txn.state).unclaimed.is_empty() {
                if Box::pin(self.lock_keys(cx, &wanted, false, view, Turn::Now)).await? {
                    return Ok(true);
                }
                self.give_back_unclaimed(0);
            }
            self.lock_keys(cx, &wanted, waits, view, Turn::Now).await
        })
    }

    fn lock_ahead<'a>(
        &'a self,
        cx: &'a Cx,
        view: StatementView,
        rows: Vec<RowToLock>,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let stale = {
                let State { unclaimed, request_count, .. } = &mut *lock(&self.txn.state);
                unclaimed.take_stale(*request_count)
            };
            self.txn.release(stale);
            let is_batch = rows.len() > 1;
            let keys = rows.into_iter().map(|row| (Key::new(&row.tree, &row.key), row.mode));
            let (granted, wanted): (Vec<_>, Vec<_>) =
                keys.partition(|(key, mode)| self.try_lock_key(key, *mode, view, Turn::Later));
            for window in wanted.chunks(LOCK_WINDOW) {
                if !self.lock_keys(cx, window, false, view, Turn::Later).await? {
                    return Ok(false);
                }
            }
            if is_batch && !granted.is_empty() {
                Box::pin(self.fetch_locked(cx, granted, view.statement_start)).await?;
            }
            Ok(true)
        })
    }

    fn has_lock(&self, access: &TreeAccess, key: &[u8], mode: RowLock) -> bool {
        lock(&self.txn.state).strongest_lock(&Key::new(&access.tree, key)) >= Some(mode)
    }

    fn give_back_unclaimed(&self, mark: u32) {
        self.txn.give_back_unclaimed(mark);
    }

    fn needs_flush(&self) -> bool {
        self.txn.needs_flush()
    }

    fn flush<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        let state = lock(&self.txn.state);
        // The buffer has hidden these values so far.
        lock(&self.cache).retain(|key| !state.buffer.has_write_of(key));
        Box::pin(self.txn.flush(cx))
    }

    fn latest_seen(&self) -> Timestamp {
        lock(&self.txn.state).seen
    }

    fn publish_seen<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.txn.refresh(cx, self.latest_seen()))
    }

    fn has_leased(&self, lock: MetadataLock) -> bool {
        self.txn.all.leases.has(self.txn.number, lock)
    }

    fn share_lease<'a>(&'a self, cx: &'a Cx, lock: MetadataLock, mark: u32) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.txn.all.leases.share(cx, self.txn.number, lock, mark))
    }

    fn lease<'a>(
        &'a self,
        cx: &'a Cx,
        lock: MetadataLock,
        mark: u32,
        timeout: u64,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.txn.all.leases.lock(cx, self.txn.number, lock, mark, timeout))
    }

    fn move_to_leader<'a>(&'a self, cx: &'a Cx, mark: u32) -> BoxFuture<'a, Result<MovedTxn>> {
        Box::pin(self.txn.move_to_leader(cx, mark))
    }

    fn new_tree<'a>(&'a self, cx: &'a Cx, scheme: Scheme) -> BoxFuture<'a, Result<ShardedTree>> {
        Box::pin(async move {
            Ok(ShardedTree { number: self.txn.router.ask_metadata(cx, NewTree).await?.number, scheme })
        })
    }

    fn import<'a>(
        &'a self,
        cx: &'a Cx,
        tree: &'a ShardedTree,
        rows: Vec<(Vec<u8>, Option<Vec<u8>>)>,
        time: Timestamp,
    ) -> BoxFuture<'a, Result<()>> {
        let router = &self.txn.router;
        // A key that was read as absent may be among the rows.
        lock(&self.cache).retain(|key| key.tree != tree.number);
        let items = Vec::from_iter(rows.into_iter().map(|(key, value)| Item {
            ordinal: router.unique_number(),
            write: Some(value.map(Bytes::from)),
            ..Item::naming(Key::new(tree, &key))
        }));
        Box::pin(async move {
            let answers =
                send::all(router, cx, items, |items| Import { txn: self.txn.id, items, time }).await?;
            // An archive that has the transaction's commit must have these rows.
            self.txn.reach(cx, answers.iter().map(|logged| logged.answer).max().unwrap_or_default()).await
        })
    }

    fn undo_writes_from(&self, mark: u32) {
        if self.txn.undo_writes_from(mark) {
            lock(&self.cache).retain(|_| false);
        }
    }

    fn unlock_from(&self, mark: u32) {
        self.txn.unlock_from(mark);
        self.txn.all.leases.release_from(self.txn.number, mark);
    }

    fn takes_part(&self, has_metadata_writes: bool) -> bool {
        let state = lock(&self.txn.state);
        let has_writes = state.buffer.has_writes()
            || state.staging.as_ref().is_some_and(|staging| staging.may_have_writes());
        has_writes || has_metadata_writes && (state.buffer.has_locks() || state.staging.is_some())
    }

    fn commit<'a>(&self, cx: &'a Cx, metadata: MetadataCommit) -> BoxFuture<'a, Result<Timestamp>> {
        let txn = self.txn.clone();
        let router = txn.router.clone();
        // A task of its own is not cancelled with the statement.
        let task = Task::new(router.hooks.clone(), |cx| async move {
            let time = txn.commit_with(&cx, Some(&metadata)).await?;
            // If this fails, the leader has changed or has ended this node's leases, and has passed the time by that.
            drop(txn.reach(&cx, time).await);
            drop(metadata);
            Ok(time)
        });
        let mut commit = UnfinishedCommit { router, task: Some(task) };
        Box::pin(std::future::poll_fn(move |context| {
            // Naming the whole value moves it into the closure, with its destructor.
            let commit = &mut commit;
            let task = &mut commit.task;
            let outcome =
                std::task::ready!(cx.poll_task(task.as_mut().expect("it has not ended"), context.waker()));
            *task = None;
            Poll::Ready(outcome)
        }))
    }

    fn end(&self) {
        self.txn.end();
    }
}
