//! A shard on the node that leads it. A [`Leader`] is loaded from the store, and ends with its term, with a change of its span, or with a write
//! whose outcome it does not know. So its memory always agrees with the log.
//!
//! Locks are in memory only. A planned end parks them in the store for the next leader, so only a failover fails transactions.

mod collect;
mod commit;
mod direct;
mod export;
mod load_meter;
mod locks;
mod read;
mod rows;
mod scan;
pub mod stopped;
mod transfer;
mod upkeep;
mod write;

use crate::host::READ_LEASE_MICROS;
use crate::key::{BATCH_BYTES, Item, TxnId};
use crate::message::{HomeRequest, Reply, Request, Served, ShardReport, Stop, WaitEdge, decoded};
use crate::router::Router;
use crate::wait::Monitor;
use load_meter::LoadMeter;
use locks::LockTable;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, Transaction};
use orrery_base::{Cx, SqlState, Timestamp, TreeId, injected_bug, probe};
use orrery_store::{AsyncMutex, Member, Store, Txn, TxnOptions};
use rows::{DESCRIPTOR, DESCRIPTOR_KEY, Descriptor, INTENTS, Intent, PARKED_LOCKS, ParkedLock};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) struct Leader {
    router: Arc<Router>,
    shard: u64,
    store: Arc<Store>,
    member: Member,
    pub term: u64,
    state: Monitor<State>,
    /// Held by whatever changes the descriptor or the members.
    maintenance: AsyncMutex,
}

#[derive(Default)]
struct State {
    descriptor: Descriptor,
    locks: LockTable,
    /// The latest time of a read, a prepare or a commit (SHARD2).
    clock: Timestamp,
    /// No other leader commits at or before this time (SHARD8).
    confirmed: Timestamp,
    /// Nothing more is locked or written, because it is about to end.
    is_frozen: bool,
    has_ended: bool,
    writer_count: usize,
    /// The transactions for which a write is under way.
    busy: BTreeSet<TxnId>,
    /// Those of them that import rows, with the time of their undo records.
    imports: BTreeMap<TxnId, Timestamp>,
    /// During the copy of a transfer.
    changes: Option<write::Changes>,
    meter: LoadMeter,
    upkeep: upkeep::Running,
}

impl State {
    fn check_running(&self) -> Served<()> {
        if self.has_ended { Err(Stop::Retry) } else { Ok(()) }
    }

    /// SHARD5
    fn check_holds(&self, position: &[u8]) -> Served<()> {
        self.check_running()?;
        if self.descriptor.span.contains(position) { Ok(()) } else { Err(Stop::Moved) }
    }

    fn check_items(&self, items: &[Item]) -> Served<()> {
        items.iter().try_for_each(|it| self.check_holds(&it.key.position()))
    }

    fn check_horizon(&self, time: Timestamp) -> Served<()> {
        match time < self.descriptor.horizon {
            true => Err(Stop::fail(
                SqlState::SNAPSHOT_TOO_OLD,
                "snapshot too old: a shard no longer has its versions",
            )),
            false => Ok(()),
        }
    }
}

impl Leader {
    /// No write of an earlier leader on this node may be under way. `last_term` is that leader's.
    pub async fn load(
        cx: &Cx,
        router: Arc<Router>,
        shard: u64,
        store: Arc<Store>,
        last_term: u64,
    ) -> Served<Arc<Leader>> {
        let member = store.member().ok_or(Stop::Retry)?;
        let term = member.leading_term().ok_or(Stop::Retry)?;
        let mut state = State::default();
        if !injected_bug!(cx.hooks(), ShardForgetsClock) {
            state.clock = router.closed_time(cx).await?.time;
            if term != last_term && !injected_bug!(cx.hooks(), ShardIgnoresReadLease) {
                state.clock = outlast_read_lease(cx, &router, state.clock).await?;
            }
        }
        let mut leader = Leader {
            router,
            shard,
            store,
            member,
            term,
            state: Monitor::default(),
            maintenance: AsyncMutex::default(),
        };
        let txn = leader.begin()?;
        state.descriptor =
            rows::read(cx, &txn, DESCRIPTOR, DESCRIPTOR_KEY, ReadMode::Snapshot).await?.unwrap_or_default();
        for (_, value) in kv::rows_of(cx, &*txn, INTENTS, KeyRange::all(), ReadMode::Snapshot).await? {
            let intent: Intent = decoded(&value)?;
            if state.descriptor.span.contains(&intent.item.key.position()) {
                probe!(cx.hooks(), "shards: a leader finds a prepared transaction");
                state.locks.add_intent(intent);
            }
        }
        for (key, value) in kv::rows_of(cx, &*txn, PARKED_LOCKS, KeyRange::all(), ReadMode::Snapshot).await? {
            let parked: ParkedLock = decoded(&value)?;
            if state.descriptor.span.contains(&parked.key.position()) {
                probe!(cx.hooks(), "shards: a leader takes over a lock");
                state.locks.enqueue(parked.txn, &parked.key, parked.grant);
                txn.delete(PARKED_LOCKS, &key)?;
            }
        }
        txn.commit(cx).await?;
        leader.state = Monitor::new(state);
        Ok(Arc::new(leader))
    }

    pub async fn serve(&self, cx: &Cx, request: Request) -> Served {
        // The rare requests have large futures.
        match request {
            Request::Get { key, at } => self.get(cx, &key, at).await,
            Request::Scan { scan } => Box::pin(self.scan(cx, scan)).await,
            Request::Many { requests } => Box::pin(self.serve_many(cx, requests)).await,
            Request::Export { export } => Box::pin(self.export(cx, export)).await,
            Request::Scrub { span, erasure } => Box::pin(self.scrub(cx, &span, erasure)).await,
            Request::Lock { lock } => self.lock(cx, lock).await,
            Request::Unlock { txn, items } => self.unlock(txn, &items).await,
            Request::Prepare { txn, anchor, items } => Box::pin(self.prepare(cx, txn, anchor, items)).await,
            Request::Commit { txn, anchor, items, least, deadline } => {
                Box::pin(self.commit(cx, txn, anchor, items, least..=deadline)).await
            }
            Request::Abort { txn, anchor } => Box::pin(self.abort(cx, txn, anchor)).await,
            Request::Resolve { txn, verdict, items } => {
                Box::pin(self.resolve(cx, txn, verdict)).await?;
                self.state.with(|it| it.check_items(&items)).map(|()| Reply::Done {})
            }
            Request::Import { txn, items, time } => Box::pin(self.import(cx, txn, items, time)).await,
            Request::Transfer { transfer, target } => Box::pin(self.transfer(cx, &transfer, &target)).await,
            Request::Receive { attempt, batch, rows } => {
                Box::pin(self.receive(cx, attempt, batch, rows)).await
            }
            Request::Activate { transfer, horizon } => Box::pin(self.activate(cx, &transfer, horizon)).await,
            Request::FindSplit { by_load } => Box::pin(self.find_split(cx, by_load)).await,
            Request::Collect { span, garbage } => Box::pin(self.collect(cx, &span, &garbage)).await,
        }
    }

    async fn serve_many(&self, cx: &Cx, requests: Vec<Request>) -> Served {
        let (mut replies, mut bytes) = (Vec::new(), 0);
        for request in requests {
            let served = match request {
                _ if bytes >= BATCH_BYTES => break,
                Request::Get { key, at } => self.get(cx, &key, at).await,
                Request::Lock { lock } => self.lock(cx, lock).await,
                _ => Err(Stop::fail(SqlState::INTERNAL_ERROR, "only reads and locks come in batches")),
            };
            let reply = match served {
                Err(_) if !replies.is_empty() => break,
                served => served?,
            };
            bytes += reply.byte_count();
            replies.push(reply);
        }
        Ok(Reply::Many { replies })
    }

    pub fn end(&self) {
        self.state.notify(|it| it.has_ended = true);
    }

    /// Waits until it has ended and its last write is over.
    pub async fn ended(&self) {
        self.state.until(|it| (it.has_ended && it.writer_count == 0).then_some(())).await;
    }

    pub fn waits(&self) -> Vec<WaitEdge> {
        self.state.with(|it| if it.locks.may_have_waits() { it.locks.waits() } else { Vec::new() })
    }

    pub fn break_wait(&self, edge: WaitEdge) {
        self.state.notify(|it| it.locks.break_wait(edge));
    }

    pub fn report(&self) -> Option<ShardReport> {
        let (txn, status) = (self.begin().ok()?, self.member.status());
        let unmerged = self.store.unmerged_bytes();
        let bytes = |tree| txn.estimated_byte_count(tree) + unmerged.get(&tree).unwrap_or(&0);
        let trees = txn.trees().into_iter().filter(|it| *it >= TreeId::FIRST_USER);
        let trees = trees.map(|it| (it.0, (txn.estimated_row_count(it), bytes(it)))).collect();
        let voters = status
            .members
            .iter()
            .map(|it| (it.is_voter && !status.is_changing).then_some(it.number))
            .collect();
        let (Descriptor { span, has_foreign_rows, .. }, operations_per_second) =
            self.state.with(|it| (it.descriptor.clone(), it.meter.rate()));
        Some(ShardReport { term: self.term, span, voters, trees, has_foreign_rows, operations_per_second })
    }

    /// A transaction of the store that can commit only in this leader's term.
    fn begin(&self) -> Served<Arc<Txn>> {
        let txn = self.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })?;
        if self.member.leading_term() == Some(self.term) { Ok(txn) } else { Err(Stop::Retry) }
    }

    fn descriptor(&self) -> Served<Descriptor> {
        self.state.with(|it| it.check_running().map(|()| it.descriptor.clone()))
    }

    /// Waits until `take` gives a value or fails, or the leader ends.
    async fn until<T>(&self, mut take: impl FnMut(&mut State) -> Served<Option<T>>) -> Served<T> {
        self.state.until(|state| state.check_running().and_then(|()| take(state)).transpose()).await
    }
}

/// Closes a time after the read leases that began up to `now` (SHARD8).
async fn outlast_read_lease(cx: &Cx, router: &Router, now: Timestamp) -> Served<Timestamp> {
    // Without the wait, each election would move commit times further ahead of the clocks.
    router.sleep(cx, READ_LEASE_MICROS).await?;
    let request = HomeRequest::Time { process: router.process, least: end_of_read_lease(router, now) };
    if let Reply::Closed { closed, .. } = router.ask_home(cx, request).await? {
        Ok(closed.time)
    } else {
        Err(Stop::Retry)
    }
}

fn end_of_read_lease(router: &Router, start: Timestamp) -> Timestamp {
    Timestamp::from_micros(start.micros() + router.config.policy.read_lease_micros)
}
