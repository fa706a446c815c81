//! A shard on the node that leads it.
//!
//! A [`Leader`] is loaded from the store. It ends with its term, with a change of its span, or with a write whose
//! outcome it does not know. So its memory always agrees with the log.
//!
//! Row locks are in memory only. A planned end parks them in the store for the next leader, so only a failover
//! fails transactions.

mod collect;
mod commit;
mod dead_ranges;
mod direct;
mod export;
mod join;
mod load;
mod load_meter;
mod locks;
mod read;
mod read_lease;
mod rows;
mod scan;
mod staged;
pub mod stopped;
mod transfer;
mod upkeep;
mod write;

use crate::key::{BATCH_BYTES, Key, Keyed, TxnId};
use crate::message::{
    Answer, Found, Many, OwnWrites, Reply, ShardReport, ShardRequest, ShardResult, Stop, TreeSize, WaitEdge,
    WithOwnWrites,
};
use crate::router::Router;
use crate::wait::Monitor;
use dead_ranges::DeadRanges;
use load_meter::LoadMeter;
use locks::LockTable;
use orrery_base::kv::{Isolation, Transaction};
use orrery_base::{Cx, SqlState, Timestamp, TreeId};
use orrery_store::{AsyncMutex, Member, Store, Txn, TxnOptions};
use read_lease::ReadLease;
use rows::Descriptor;
use staged::StagedTxns;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) struct Leader {
    router: Arc<Router>,
    shard: u64,
    store: Arc<Store>,
    member: Member,
    pub term: u64,
    state: Monitor<State>,
    /// Repeats [`State::has_ended`] for those who wait for nothing else, so that commits do not wake them.
    has_ended: Monitor<bool>,
    /// Held by whatever changes the descriptor or the members.
    maintenance: AsyncMutex,
}

#[derive(Default)]
struct State {
    descriptor: Descriptor,
    locks: LockTable,
    staged: StagedTxns,
    /// The latest time of a read, a prepare or a commit (SHARD2).
    clock: Timestamp,
    read_lease: ReadLease,
    /// Nothing more is locked or written, because the leader is about to end.
    is_frozen: bool,
    has_ended: bool,
    writer_count: usize,
    /// The transactions for which a write is under way.
    busy: BTreeSet<TxnId>,
    /// Those of them that import rows, with the time of their undo records.
    imports: BTreeMap<TxnId, Timestamp>,
    /// This is set during the copy of a transfer.
    changes: Option<write::Changes>,
    dead_ranges: DeadRanges,
    meter: LoadMeter,
    upkeep: upkeep::Running,
}

impl State {
    fn check_running(&self) -> ShardResult<()> {
        if self.has_ended { Err(Stop::Retry) } else { Ok(()) }
    }

    /// SHARD5
    fn check_holds(&self, key: &Key) -> ShardResult<()> {
        self.check_running()?;
        if key.is_in(&self.descriptor.span) { Ok(()) } else { Err(Stop::Moved) }
    }

    fn check_items(&self, items: &[impl Keyed]) -> ShardResult<()> {
        items.iter().try_for_each(|item| self.check_holds(item.key()))
    }

    fn check_horizon(&self, time: Timestamp) -> ShardResult<()> {
        match time < self.descriptor.horizon {
            true => Err(Stop::fail(
                SqlState::SNAPSHOT_TOO_OLD,
                "snapshot too old: a shard no longer has its versions",
            )),
            false => Ok(()),
        }
    }

    /// Keeps later prepares and commits after a time.
    fn advance_clock(&mut self, time: Timestamp) {
        self.clock = self.clock.max(time);
    }
}

impl Leader {
    pub async fn serve(&self, cx: &Cx, request: ShardRequest) -> ShardResult<Reply> {
        /// Boxes the future, since those of the rare requests are large.
        macro_rules! answer {
            ($future:expr) => {
                Box::pin($future).await?.into_reply()
            };
        }
        let (own, request) = match request {
            ShardRequest::WithOwnWrites { request: WithOwnWrites { own, read } } => (Some(own), *read),
            request => (None, request),
        };
        let own = own.as_ref();
        Ok(match request {
            ShardRequest::Get { request } => answer!(self.get(cx, request, own)),
            ShardRequest::Lock { request } => answer!(self.lock(cx, request, own)),
            ShardRequest::Many { request } => answer!(self.serve_many(cx, request, own)),
            ShardRequest::Scan { request } => answer!(self.scan(cx, request, own)),
            ShardRequest::Unlock { request } => answer!(self.unlock(request)),
            ShardRequest::Prepare { request } => answer!(self.prepare(cx, request)),
            ShardRequest::Commit { request } => answer!(self.commit(cx, request)),
            ShardRequest::Abort { request } => answer!(self.abort(cx, request)),
            ShardRequest::Resolve { request } => answer!(self.resolve(cx, request)),
            ShardRequest::Stage { request } => answer!(self.stage(cx, request)),
            ShardRequest::UnlockStaged { request } => answer!(self.unlock_staged(cx, request)),
            ShardRequest::PrepareStaged { request } => answer!(self.prepare_staged(cx, request)),
            ShardRequest::Import { request } => answer!(self.import(cx, request)),
            ShardRequest::Export { request } => answer!(self.export(cx, request)),
            ShardRequest::GiveAway { request } => answer!(self.give_away(cx, request)),
            ShardRequest::Receive { request } => answer!(self.receive(cx, request)),
            ShardRequest::Activate { request } => answer!(self.activate(cx, request)),
            ShardRequest::FindSplit { request } => answer!(self.find_split(cx, request)),
            ShardRequest::Collect { request } => answer!(self.collect(cx, request)),
            ShardRequest::Scrub { request } => answer!(self.scrub(cx, request)),
            ShardRequest::Probe { .. } => answer!(self.hear_from_majority(cx)),
            ShardRequest::WithOwnWrites { .. } => return Err(malformed_request()),
        })
    }

    async fn serve_many(
        &self,
        cx: &Cx,
        many: Many,
        own: Option<&OwnWrites>,
    ) -> ShardResult<Vec<Option<Found>>> {
        let mut answers = Vec::new();
        let mut bytes = 0;
        for request in many.requests {
            let served = match request {
                _ if bytes >= BATCH_BYTES => break,
                ShardRequest::Get { request } => self.get(cx, request, own).await.map(Some),
                ShardRequest::Lock { request } => self.lock(cx, request, own).await,
                _ => Err(malformed_request()),
            };
            let answer = match served {
                // The caller asks for the rest again, and then gets the error.
                Err(_) if !answers.is_empty() => break,
                served => served?,
            };
            bytes += answer.as_ref().map_or(0, Found::byte_count);
            answers.push(answer);
        }
        Ok(answers)
    }

    pub fn end(&self) {
        self.state.notify(|state| state.has_ended = true);
        self.has_ended.notify(|has_ended| *has_ended = true);
    }

    pub async fn ended(&self) {
        self.has_ended.until(|has_ended| has_ended.then_some(())).await;
    }

    /// After the end, waits until the last write is over.
    pub async fn drained(&self) {
        self.state.until(|state| (state.writer_count == 0).then_some(())).await;
    }

    pub fn waits(&self) -> Vec<WaitEdge> {
        self.state.with(|state| state.locks.waits())
    }

    pub fn list_locks(&self, key_count_max: usize) -> Vec<locks::RowLockRequest> {
        self.state.with(|state| state.locks.list(key_count_max))
    }

    pub fn break_wait(&self, edge: WaitEdge) {
        self.state.notify(|state| state.locks.break_wait(edge));
    }

    /// SHARD9
    pub fn has_staged_writes(&self) -> bool {
        self.state.with(|state| !state.staged.is_empty())
    }

    pub fn report(&self) -> Option<ShardReport> {
        let txn = self.begin().ok()?;
        let unmerged = self.store.unmerged_bytes();
        let size_of = |tree: TreeId| TreeSize {
            row_count: txn.estimated_row_count(tree),
            bytes: txn.estimated_byte_count(tree) + unmerged.get(&tree).unwrap_or(&0),
        };
        let trees = rows::user_trees(&txn).map(|number| (number, size_of(TreeId(number)))).collect();
        let status = self.member.status();
        let members = status.members.iter();
        let voters =
            members.map(|member| (member.is_voter && !status.is_changing).then_some(member.number)).collect();
        Some(self.state.with(|state| ShardReport {
            term: self.term,
            span: state.descriptor.span.clone(),
            voters,
            trees,
            has_foreign_rows: state.descriptor.has_foreign_rows,
            operations_per_second: state.meter.rate(),
        }))
    }

    /// Panics unless the leader's memory is consistent.
    pub fn verify(&self) {
        self.state.with(|state| {
            state.locks.verify();
            state.staged.verify();
            state.dead_ranges.verify();
            assert!(state.busy.len() <= state.writer_count, "each busy transaction has a permit");
            assert!(state.imports.keys().all(|txn| state.busy.contains(txn)), "an import has a permit");
            for intent in state.locks.intents().filter(|_| !state.has_ended) {
                assert!(intent.item.key.is_in(&state.descriptor.span), "an intent is in the span (SHARD5)");
            }
        });
    }

    /// Begins a transaction of the store that can commit only in this leader's term.
    fn begin(&self) -> ShardResult<Arc<Txn>> {
        let txn = self.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })?;
        if self.member.leading_term() == Some(self.term) { Ok(txn) } else { Err(Stop::Retry) }
    }

    fn descriptor(&self) -> ShardResult<Descriptor> {
        self.state.with(|state| state.check_running().map(|()| state.descriptor.clone()))
    }

    /// Waits until `take` gives a value or fails, or the leader ends.
    async fn until<T>(&self, mut take: impl FnMut(&mut State) -> ShardResult<Option<T>>) -> ShardResult<T> {
        self.state.until(|state| state.check_running().and_then(|()| take(state)).transpose()).await
    }
}

fn malformed_request() -> Stop {
    Stop::fail(SqlState::INTERNAL_ERROR, "a request to a shard contains one that it cannot contain")
}
