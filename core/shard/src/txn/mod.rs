//! The coordinator of a transaction. It runs on any node, buffers the writes, and remembers the locks.

mod commit;
mod scan;
mod statements;

pub(crate) use statements::SqlTxn;

use crate::host::HOME;
use crate::key::{Grant, Item, Key, Owner, TxnId};
use crate::message::{LockRequest, ReadTime, Reply, Request, wrong_reply};
use crate::router::Router;
use orrery_base::codec::Bytes;
use orrery_base::kv::RowLock;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// What a write or a lock takes in memory beside its bytes, here and in its shard.
const OVERHEAD_BYTES: usize = 256;

/// The starts of a node's open transactions, by their numbers.
pub(crate) type OpenTransactions = Mutex<BTreeMap<u64, Timestamp>>;

/// See the module. Writes and locks carry a *mark*, to which they can be rolled back. Dropping it rolls back.
pub struct Coordinator {
    router: Arc<Router>,
    open: Arc<OpenTransactions>,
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

/// Withdraws a request for a lock unless it was granted.
struct Asking<'a>(&'a Coordinator, Option<(Key, Grant)>);

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        self.0.release(self.1.take().into_iter().collect());
    }
}

impl Coordinator {
    pub(crate) fn begin(
        router: Arc<Router>,
        open: Arc<OpenTransactions>,
        number: u64,
        start: Timestamp,
    ) -> Arc<Coordinator> {
        lock(&open).insert(number, start);
        let id = TxnId { start, owner: Owner { process: router.process, number } };
        Arc::new(Coordinator {
            router,
            open,
            id,
            state: Mutex::new(State { seen: start, ..State::default() }),
        })
    }

    /// Its first snapshot.
    pub fn start(&self) -> Timestamp {
        self.id.start
    }

    /// The committed value at a snapshot, or the newest, with the time of its commit. Errors: 57P03, 57014, 72000.
    pub async fn read(
        &self,
        cx: &Cx,
        key: &Key,
        snapshot: Timestamp,
        is_current: bool,
    ) -> Result<(Option<Bytes>, Timestamp)> {
        let request = Request::Get { key: key.clone(), at: ReadTime { snapshot, is_current } };
        let Reply::Value { value, time, .. } = self.router.ask_at(cx, &key.position(), request).await? else {
            return Err(wrong_reply());
        };
        self.record_seen(time.max(snapshot));
        Ok((value, time))
    }

    /// Takes a row lock, and reads the newest committed value. `None` if it may not wait and would have to. Errors: 40P01, 53200, those of a read.
    pub async fn lock(
        &self,
        cx: &Cx,
        key: &Key,
        (mode, waits): (RowLock, bool),
        (snapshot, mark): (Timestamp, u32),
    ) -> Result<Option<(Option<Bytes>, Timestamp)>> {
        let request = {
            let mut state = lock(&self.state);
            self.check_memory(&state)?;
            state.request_count += 1;
            state.request_count
        };
        let mut asking = Asking(self, Some((key.clone(), Grant { request, mode, token: 0 })));
        let asked = Request::Lock {
            lock: LockRequest { txn: self.id, key: key.clone(), request, mode, waits, snapshot },
        };
        let Reply::Value { value, time, token } = self.router.ask_at(cx, &key.position(), asked).await?
        else {
            return Ok(None);
        };
        asking.1 = None;
        self.record_seen(time.max(snapshot));
        let mut state = lock(&self.state);
        state.keys.entry(key.clone()).or_default().grants.push(Grant { request, mode, token });
        state.locked.push((mark, key.clone()));
        state.bytes += held_bytes(key, None);
        Ok(Some((value, time)))
    }

    /// Errors: 53200.
    pub fn write(&self, key: Key, value: Option<&[u8]>, mark: u32) -> Result<()> {
        let (mut state, value) = (lock(&self.state), value.map(|it| Bytes(it.into())));
        self.check_memory(&state)?;
        state.bytes += held_bytes(&key, value.as_ref());
        state.keys.entry(key.clone()).or_default().writes.push((mark, value));
        state.written.push((mark, key));
        Ok(())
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
        *lock(&self.state) = State::default();
        lock(&self.open).remove(&self.id.owner.number);
    }

    /// In the background. If that fails, the shard finds out when the transaction has ended.
    fn release(&self, locks: Vec<(Key, Grant)>) {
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
