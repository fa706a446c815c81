//! The coordinator of a transaction. It runs on any node, buffers the writes, and remembers the locks.

mod commit;
mod leases;
mod moved;
mod scan;
mod statements;
mod versions;

pub(crate) use leases::leases_lost;
pub(crate) use moved::MovedState;
pub(crate) use statements::SqlTxn;

use crate::host::HOME;
use crate::key::{Grant, Item, Key, Owner, TxnId};
use crate::leader::Leader;
use crate::message::{Found, LockRequest, ReadTime, Reply, Request, wrong_reply};
use crate::router::Router;
use orrery_base::codec::Bytes;
use orrery_base::kv::RowLock;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, buggify};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// What a write or a lock takes in memory beside its bytes, here and in its shard.
const OVERHEAD_BYTES: usize = 256;

/// A value or its absence, with the time of its commit.
type Committed = (Option<Bytes>, Timestamp);

/// Finds the leader of a shard, if it is on this node.
type LocalLeaders = Box<dyn Fn(u64) -> Option<Arc<Leader>> + Send + Sync>;

/// What the transactions of a node share.
pub(crate) struct Transactions {
    router: Arc<Router>,
    local_leaders: LocalLeaders,
    /// By their numbers on this node.
    pub open: Mutex<BTreeMap<u64, TxnId>>,
    pub leases: leases::Leases,
}

impl Transactions {
    pub fn new(router: &Arc<Router>, local_leaders: LocalLeaders) -> Arc<Transactions> {
        Arc::new(Transactions {
            router: router.clone(),
            local_leaders,
            open: Mutex::default(),
            leases: leases::Leases::new(router.clone()),
        })
    }

    fn local_leader(&self, key: &Key) -> Option<Arc<Leader>> {
        let map = self.router.map();
        (self.local_leaders)(map.shards.get(map.place_of(&key.position()))?.id)
            .filter(|_| !buggify!(self.router.hooks, "shards: a request to this node is a message"))
    }

    fn forget(&self, number: u64) {
        lock(&self.open).remove(&number);
        self.leases.release(number);
    }
}

/// See the module. Writes and locks carry a *mark*, to which they can be rolled back. Dropping it rolls back.
pub struct Coordinator {
    router: Arc<Router>,
    all: Arc<Transactions>,
    /// On this node. It is not that of its id if it has moved here.
    number: u64,
    id: TxnId,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    keys: BTreeMap<Key, Held>,
    /// The keys of all writes, and of all locks, in the order of their marks.
    written: Vec<(u32, Key)>,
    locked: Vec<(u32, Key)>,
    request_count: u64,
    bytes: usize,
    /// The latest time that it has read at.
    seen: Timestamp,
    has_ended: bool,
}

#[derive(Default)]
struct Held {
    writes: Vec<(u32, Option<Bytes>)>,
    grants: Vec<Grant>,
}

impl Held {
    fn write_before(&self, mark: u32) -> Option<&Option<Bytes>> {
        self.writes.iter().rev().find(|it| it.0 < mark).map(|it| &it.1)
    }
}

/// Withdraws the requests for locks that were not granted.
struct Asking<'a>(&'a Coordinator, Vec<(Key, Grant)>);

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        self.0.release(std::mem::take(&mut self.1));
    }
}

impl Coordinator {
    pub(crate) fn begin(all: &Arc<Transactions>, number: u64, start: Timestamp) -> Arc<Coordinator> {
        let id = TxnId { start, owner: Owner { process: all.router.process, number } };
        Coordinator::with_state(all, number, id, State { seen: start, ..State::default() })
    }

    fn with_state(all: &Arc<Transactions>, number: u64, id: TxnId, state: State) -> Arc<Coordinator> {
        lock(&all.open).insert(number, id);
        Arc::new(Coordinator {
            router: all.router.clone(),
            all: all.clone(),
            number,
            id,
            state: Mutex::new(state),
        })
    }

    /// Its first snapshot.
    pub fn start(&self) -> Timestamp {
        self.id.start
    }

    /// The committed value at a snapshot, or the newest, with the time of its commit. Errors: 57P03, 57014, 72000.
    pub async fn read(&self, cx: &Cx, key: &Key, snapshot: Timestamp, is_current: bool) -> Result<Committed> {
        let at = ReadTime { snapshot, is_current };
        match self.try_read(key, at) {
            Some(found) => Ok(found),
            None => self.read_all(cx, std::slice::from_ref(key), at).await?.pop().ok_or_else(wrong_reply),
        }
    }

    /// See [`Leader::try_get`].
    fn try_read(&self, key: &Key, at: ReadTime) -> Option<Committed> {
        self.all.local_leader(key)?.try_get(key, at).inspect(|it| self.record_seen(it.1.max(at.snapshot)))
    }

    async fn read_all(&self, cx: &Cx, keys: &[Key], at: ReadTime) -> Result<Vec<Committed>> {
        let requests =
            Vec::from_iter(keys.iter().map(|it| (it.position(), Request::Get { key: it.clone(), at })));
        let take = |reply| {
            let Reply::Value { found } = reply else { return Err(wrong_reply()) };
            self.record_seen(found.time.max(at.snapshot));
            Ok((found.value, found.time))
        };
        self.router.ask_all(cx, &requests).await?.into_iter().map(take).collect()
    }

    /// Takes a row lock, and reads the newest committed value. `None` if it may not wait and would have to. Errors: 40P01, 53200, those of a read.
    pub async fn lock(
        &self,
        cx: &Cx,
        key: &Key,
        how: (RowLock, bool),
        at: (Timestamp, u32),
    ) -> Result<Option<Committed>> {
        if self.try_lock(key, how.0, at).is_some()
            && let found @ Some(_) = self.try_read(key, ReadTime { snapshot: at.0, is_current: true })
        {
            return Ok(found);
        }
        Ok(self.lock_all(cx, std::slice::from_ref(key), how, at).await?.pop().flatten())
    }

    /// See [`Leader::try_lock`].
    fn try_lock(&self, key: &Key, mode: RowLock, (snapshot, mark): (Timestamp, u32)) -> Option<()> {
        let (leader, grant) = (self.all.local_leader(key)?, self.new_grant(mode).ok()?);
        self.record_seen(leader.try_lock(self.id, key, grant, snapshot)?);
        lock(&self.state).add_lock(key.clone(), grant, mark);
        Some(())
    }

    async fn lock_all(
        &self,
        cx: &Cx,
        keys: &[Key],
        (mode, waits): (RowLock, bool),
        (snapshot, mark): (Timestamp, u32),
    ) -> Result<Vec<Option<Committed>>> {
        let mut asking = Asking(
            self,
            keys.iter().map(|it| Ok((it.clone(), self.new_grant(mode)?))).collect::<Result<_>>()?,
        );
        let requests = Vec::from_iter(asking.1.iter().map(|(key, grant)| {
            let lock =
                LockRequest { txn: self.id, key: key.clone(), request: grant.request, mode, waits, snapshot };
            (key.position(), Request::Lock { lock })
        }));
        let (replies, mut all) = (self.router.ask_all(cx, &requests).await?, Vec::new());
        for ((key, grant), reply) in std::mem::take(&mut asking.1).into_iter().zip(replies) {
            all.push(
                if let Reply::Value { found: Found { value, time, grant: Some((token, clock)) } } = reply {
                    self.record_seen(clock.max(time).max(snapshot));
                    lock(&self.state).add_lock(key, Grant { token, ..grant }, mark);
                    Some((value, time))
                } else {
                    asking.1.push((key, grant));
                    None
                },
            );
        }
        Ok(all)
    }

    fn new_grant(&self, mode: RowLock) -> Result<Grant> {
        let mut state = lock(&self.state);
        self.check_memory(&state)?;
        state.request_count += 1;
        Ok(Grant { request: state.request_count, mode, token: 0 })
    }

    /// Errors: 53200.
    pub fn write(&self, key: Key, value: Option<&[u8]>, mark: u32) -> Result<()> {
        let mut state = lock(&self.state);
        self.check_memory(&state).map(|()| state.add_write(key, value.map(|it| Bytes(it.into())), mark))
    }

    pub fn undo_writes_from(&self, mark: u32) {
        let mut state = lock(&self.state);
        while let Some((_, key)) = state.written.pop_if(|it| it.0 >= mark) {
            let value = state.keys.get_mut(&key).and_then(|it| it.writes.pop()?.1);
            state.forget(&key, value.as_ref());
        }
    }

    pub fn unlock_from(&self, mark: u32) {
        let (mut state, mut released) = (lock(&self.state), Vec::new());
        while let Some((_, key)) = state.locked.pop_if(|it| it.0 >= mark) {
            released
                .extend(state.keys.get_mut(&key).and_then(|it| it.grants.pop()).map(|it| (key.clone(), it)));
            state.forget(&key, None);
        }
        drop(state);
        self.release(released);
    }

    /// Rolls back what was not committed.
    fn end(&self) {
        self.unlock_from(0);
        if !std::mem::replace(&mut *lock(&self.state), State { has_ended: true, ..State::default() })
            .has_ended
        {
            self.all.forget(self.number);
        }
    }

    /// In the background. If that fails, the shard finds out when the transaction has ended.
    fn release(&self, mut locks: Vec<(Key, Grant)>) {
        locks.retain(|(key, grant)| {
            self.all.local_leader(key).and_then(|it| it.try_unlock(self.id, key, *grant)).is_none()
        });
        let items = Vec::from_iter(locks.into_iter().map(|(key, grant)| Item {
            ordinal: 0,
            key,
            write: None,
            grants: vec![grant],
        }));
        let txn = self.id;
        self.send_later(items, move |items| Request::Unlock { txn, items });
    }

    fn send_later(&self, items: Vec<Item>, request: impl Fn(Vec<Item>) -> Request + Send + Sync + 'static) {
        if !items.is_empty() {
            let router = self.router.clone();
            self.router.spawn(HOME, |cx| async move {
                // A shard that misses this ends the transaction itself, once it finds it abandoned.
                drop(commit::send_items(&router, &cx, items, &request).await)
            });
        }
    }

    fn record_seen(&self, time: Timestamp) {
        let mut state = lock(&self.state);
        state.seen = state.seen.max(time);
    }

    fn check_memory(&self, state: &State) -> Result<()> {
        if state.bytes <= self.router.config.txn_bytes_max {
            return Ok(());
        }
        Err(Error::new(
            SqlState::OUT_OF_MEMORY,
            "the transaction's changes of sharded tables do not fit into memory",
        )
        .with_hint("Commit more often, or load the table before it is sharded."))
    }
}

impl Drop for Coordinator {
    fn drop(&mut self) {
        self.end();
    }
}

impl State {
    fn add_lock(&mut self, key: Key, grant: Grant, mark: u32) {
        self.bytes += held_bytes(&key, None);
        self.keys.entry(key.clone()).or_default().grants.push(grant);
        self.locked.push((mark, key));
    }

    fn add_write(&mut self, key: Key, value: Option<Bytes>, mark: u32) {
        self.bytes += held_bytes(&key, value.as_ref());
        self.keys.entry(key.clone()).or_default().writes.push((mark, value));
        self.written.push((mark, key));
    }

    fn take_items(&mut self) -> Vec<Item> {
        let item = |(ordinal, (key, mut held)): (u64, (Key, Held))| Item {
            ordinal,
            key,
            write: held.writes.pop().map(|it| it.1),
            grants: held.grants,
        };
        (0..).zip(std::mem::take(&mut self.keys)).map(item).collect()
    }

    /// After a write or a lock of the key was removed.
    fn forget(&mut self, key: &Key, value: Option<&Bytes>) {
        self.bytes -= held_bytes(key, value);
        if self.keys.get(key).is_some_and(|it| it.writes.is_empty() && it.grants.is_empty()) {
            self.keys.remove(key);
        }
    }
}

fn held_bytes(key: &Key, value: Option<&Bytes>) -> usize {
    OVERHEAD_BYTES + key.bytes.0.len() + value.map_or(0, |it| it.0.len())
}
