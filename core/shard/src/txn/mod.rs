//! The coordinator of a transaction. It runs on any node, buffers the writes, and remembers the locks.

mod buffer;
mod cache;
mod commit;
mod leases;
mod moved;
mod scan;
mod send;
mod staging;
mod statements;
mod unclaimed;
mod versions;

pub(crate) use leases::leases_lost;
pub(crate) use moved::MovedState;
pub use scan::ScanOptions;
pub(crate) use statements::SqlTxn;

use crate::key::{Grant, Item, Key, Owner, TxnId};
use crate::leader::Leader;
use crate::message::{Found, Get, Lock, OwnWrites, ReadTime, Request, Unlock, wrong_reply};
use crate::router::{PointRequest, Router};
use buffer::{Buffer, KeyLock};
use orrery_base::codec::Bytes;
use orrery_base::kv::RowLock;
use orrery_base::sharding::Span;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, buggify};
use staging::Staging;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use unclaimed::Unclaimed;

/// Writes are staged between two batches of rows, and one batch of a table with many indexes may take this much.
const BATCH_HEADROOM_BYTES: usize = 64 << 20;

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
        (self.local_leaders)(map.shards.get(map.shard_index_of(key))?.id)
            .filter(|_| !buggify!(self.router.hooks, "shards: a request to this node is a message"))
    }

    fn forget(&self, number: u64) {
        lock(&self.open).remove(&number);
        self.leases.release(number);
    }
}

/// A value or its absence, with the time of its commit.
#[derive(Clone, Debug, Default)]
pub struct Committed {
    pub value: Option<Bytes>,
    pub time: Timestamp,
    /// It is a staged write of the reader itself, and has no time yet.
    pub is_own: bool,
}

impl From<Found> for Committed {
    fn from(Found { value, time, is_own, .. }: Found) -> Committed {
        Committed { value, time, is_own }
    }
}

/// How row locks are asked for.
#[derive(Clone, Copy, Debug)]
pub struct LockOptions {
    pub mode: RowLock,
    /// A request that may not wait is refused if it would have to.
    pub waits: bool,
    pub snapshot: Timestamp,
    pub mark: u32,
}

/// Whether a statement needs a lock now.
#[derive(Clone, Copy)]
enum Turn {
    Now,
    /// See [`unclaimed`].
    Later,
}

/// What the requests for several locks have in common.
struct LockView {
    turn: Turn,
    waits: bool,
    snapshot: Timestamp,
    mark: u32,
    own: Option<OwnWrites>,
}

/// See the module. Writes and locks carry a *mark*, to which they can be rolled back. Dropping it rolls back.
pub struct Coordinator {
    router: Arc<Router>,
    all: Arc<Transactions>,
    /// The transaction's number on this node. It is not that of its id if it has moved here.
    number: u64,
    id: TxnId,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    buffer: Buffer,
    unclaimed: Unclaimed,
    /// This is set from the first flush on.
    staging: Option<Staging>,
    request_count: u64,
    /// The latest time that the transaction has read at.
    seen: Timestamp,
    /// See [`orrery_store::sharded::ShardedTxn::confine_scans`].
    scanned_span: Option<Span>,
    has_ended: bool,
}

impl State {
    fn strongest_lock(&self, key: &Key) -> Option<RowLock> {
        self.buffer.get(key).and_then(|held| held.strongest_lock()).max(self.unclaimed.strongest_lock(key))
    }

    fn add_lock(&mut self, granted: KeyLock, mark: u32, turn: Turn) {
        match turn {
            Turn::Now => self.buffer.add_lock(granted, mark),
            Turn::Later => self.unclaimed.add(granted, mark),
        }
    }

    /// Returns whether the transaction has a lock, which it may have taken ahead.
    fn claim(&mut self, key: &Key, mode: RowLock, mark: u32) -> bool {
        if self.buffer.get(key).and_then(|held| held.strongest_lock()) >= Some(mode) {
            return true;
        }
        let claimed = self.unclaimed.claim(key, mode);
        claimed
            .iter()
            .for_each(|grant| self.buffer.add_lock(KeyLock { key: key.clone(), grant: *grant }, mark));
        !claimed.is_empty()
    }
}

/// Withdraws the requests for locks that were not granted.
struct LockRequests<'a> {
    txn: &'a Coordinator,
    ungranted: Vec<KeyLock>,
}

impl Drop for LockRequests<'_> {
    fn drop(&mut self) {
        self.txn.release(std::mem::take(&mut self.ungranted));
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

    /// The transaction's first snapshot.
    pub fn start(&self) -> Timestamp {
        self.id.start
    }

    /// Reads the committed value at a snapshot, or the newest. Errors: 57P03, 57014, 72000.
    pub async fn read(&self, cx: &Cx, key: &Key, snapshot: Timestamp, is_current: bool) -> Result<Committed> {
        let at = ReadTime { snapshot, is_current };
        match self.try_read(key, at) {
            Some(found) => Ok(found),
            None => self
                .read_all(cx, std::slice::from_ref(key), at, None)
                .await?
                .pop()
                .flatten()
                .ok_or_else(wrong_reply),
        }
    }

    /// See [`Leader::try_get`].
    fn try_read(&self, key: &Key, at: ReadTime) -> Option<Committed> {
        let found = self.all.local_leader(key)?.try_get(key, at)?;
        self.record_seen(found.time.max(at.snapshot));
        Some(found.into())
    }

    /// Only the first key is sure to be read (see [`Router::ask_all`]).
    async fn read_all(
        &self,
        cx: &Cx,
        keys: &[Key],
        at: ReadTime,
        own: Option<OwnWrites>,
    ) -> Result<Vec<Option<Committed>>> {
        let request =
            |key: &Key| PointRequest { key: key.clone(), request: Get { key: key.clone(), at }.encode() };
        let mut values = Vec::new();
        for found in self.router.ask_all(cx, own, &Vec::from_iter(keys.iter().map(request))).await? {
            found.iter().for_each(|found| self.record_seen(found.time.max(at.snapshot)));
            values.push(found.map(Committed::from));
        }
        Ok(values)
    }

    /// Takes a row lock, and reads the newest committed value. Returns `None` if the request is refused.
    /// Errors: 40P01, 53200, and those of a read.
    pub async fn lock(&self, cx: &Cx, key: &Key, options: LockOptions) -> Result<Option<Committed>> {
        if self.try_lock(key, options, Turn::Now)
            && let found @ Some(_) = self.try_read(key, ReadTime::current(options.snapshot))
        {
            return Ok(found);
        }
        let LockOptions { mode, waits, snapshot, mark } = options;
        let view = LockView { turn: Turn::Now, waits, snapshot, mark, own: None };
        Ok(self.lock_all(cx, &[(key.clone(), mode)], view).await?.pop().flatten())
    }

    /// See [`Leader::try_lock`].
    fn try_lock(&self, key: &Key, options: LockOptions, turn: Turn) -> bool {
        let attempt = || {
            let leader = self.all.local_leader(key)?;
            let grant = self.new_grant(options.mode).ok()?;
            self.record_seen(leader.try_lock(self.id, key, grant, options.snapshot)?);
            lock(&self.state).add_lock(KeyLock { key: key.clone(), grant }, options.mark, turn);
            Some(())
        };
        attempt().is_some()
    }

    /// Locks each key in the mode beside it.
    async fn lock_all(
        &self,
        cx: &Cx,
        keys: &[(Key, RowLock)],
        LockView { turn, waits, snapshot, mark, own }: LockView,
    ) -> Result<Vec<Option<Committed>>> {
        let new_lock =
            |(key, mode): &(Key, RowLock)| Ok(KeyLock { key: key.clone(), grant: self.new_grant(*mode)? });
        let mut asked =
            LockRequests { txn: self, ungranted: keys.iter().map(new_lock).collect::<Result<_>>()? };
        let request = |KeyLock { key, grant }: &KeyLock| {
            let lock = Lock {
                txn: self.id,
                key: key.clone(),
                request: grant.request,
                mode: grant.mode,
                waits,
                snapshot,
            };
            PointRequest { key: key.clone(), request: lock.encode() }
        };
        let answers =
            self.router.ask_all(cx, own, &Vec::from_iter(asked.ungranted.iter().map(request))).await?;
        let mut values = Vec::new();
        for (mut wanted, answer) in std::mem::take(&mut asked.ungranted).into_iter().zip(answers) {
            let Some(found @ Found { lock: Some(held), .. }) = answer else {
                asked.ungranted.push(wanted);
                values.push(None);
                continue;
            };
            self.record_seen(held.clock.max(found.time).max(snapshot));
            wanted.grant.token = held.token;
            lock(&self.state).add_lock(wanted, mark, turn);
            values.push(Some(found.into()));
        }
        Ok(values)
    }

    fn new_grant(&self, mode: RowLock) -> Result<Grant> {
        let mut state = lock(&self.state);
        self.check_memory(&state)?;
        state.request_count += 1;
        Ok(Grant { request: state.request_count, mode, token: 0 })
    }

    /// Errors: 53200 unless the caller has heeded [`Coordinator::needs_flush`].
    pub fn write(&self, key: Key, value: Option<&[u8]>, mark: u32) -> Result<()> {
        let mut state = lock(&self.state);
        self.check_memory(&state)?;
        state.buffer.add_write(key, value.map(Bytes::from), mark);
        Ok(())
    }

    /// Returns whether staged writes were undone too.
    pub fn undo_writes_from(&self, mark: u32) -> bool {
        let mut state = lock(&self.state);
        state.buffer.undo_writes_from(mark);
        state.staging.as_mut().is_some_and(|staging| staging.undo_writes_from(mark))
    }

    /// Releases the row locks from a mark on, in the background.
    pub fn unlock_from(&self, mark: u32) {
        self.unlock_buffered(mark);
        self.unlock_staged_later(mark);
    }

    fn unlock_buffered(&self, mark: u32) {
        let released = lock(&self.state).buffer.take_locks_from(mark);
        self.release(released);
        self.give_back_unclaimed(mark);
    }

    /// Releases the locks from a mark on that were taken ahead, and not claimed.
    fn give_back_unclaimed(&self, mark: u32) {
        let unclaimed = lock(&self.state).unclaimed.take_from(mark);
        self.release(unclaimed);
    }

    /// Rolls back what was not committed.
    fn end(&self) {
        self.unlock_buffered(0);
        let state = self.take_state();
        if !state.has_ended {
            state.staging.inspect(|staging| self.discard_staged_later(staging));
            self.all.forget(self.number);
        }
    }

    fn take_state(&self) -> State {
        std::mem::replace(&mut *lock(&self.state), State { has_ended: true, ..State::default() })
    }

    /// Releases locks in the background. If that fails, the shard finds out when the transaction has ended.
    fn release(&self, mut locks: Vec<KeyLock>) {
        let txn = self.id;
        locks.retain(|KeyLock { key, grant }| {
            !self.all.local_leader(key).is_some_and(|leader| leader.try_unlock(txn, key, *grant))
        });
        let items =
            locks.into_iter().map(|KeyLock { key, grant }| Item { grants: vec![grant], ..Item::naming(key) });
        send::in_background(&self.router, items.collect(), move |items| Unlock { txn, items });
    }

    fn record_seen(&self, time: Timestamp) {
        let mut state = lock(&self.state);
        state.seen = state.seen.max(time);
    }

    fn check_memory(&self, state: &State) -> Result<()> {
        let headroom_bytes = if self.router.members_are_upgraded() { BATCH_HEADROOM_BYTES } else { 0 };
        if state.buffer.byte_count() <= self.router.config.txn_bytes_max + headroom_bytes {
            return Ok(());
        }
        let hint = match self.router.members_are_upgraded() {
            true => "Write fewer large rows in one statement, or raise the memory.",
            false => "Upgrade all nodes of the cluster, or commit more often.",
        };
        Err(Error::new(
            SqlState::OUT_OF_MEMORY,
            "the transaction's changes of sharded tables do not fit into memory",
        )
        .with_hint(hint))
    }
}

impl Drop for Coordinator {
    fn drop(&mut self) {
        self.end();
    }
}
