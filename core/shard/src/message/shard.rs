//! The requests to the leader of a shard.

use super::{Collected, ExportPage, Found, Request, ScanPage, SplitPoint, StagedPrepare};
use crate::key::{Decision, Item, Key, Keyed, Primary, Rollback, StagedItem, TxnId, value_bytes};
use crate::map::{Shard, Transfer};
use orrery_base::codec::Bytes;
use orrery_base::kv::{KeyRange, RowLock};
use orrery_base::sharding::{Position, Pushdown, ShardedTree, Span};
use orrery_base::{Timestamp, stored};
use std::collections::{BTreeMap, BTreeSet};

requests! {
    /// Release 0.1.0 lacks the requests from 18 on.
    enum ShardRequest {
        1 = Get -> Found,
        2 = Scan -> ScanPage,
        3 = Lock -> Option<Found>,
        4 = Unlock -> (),
        5 = Prepare -> Timestamp,
        6 = Commit -> Option<Decision>,
        7 = Abort -> Decision,
        8 = Resolve -> (),
        9 = Import -> Timestamp,
        10 = GiveAway -> Timestamp,
        11 = Receive -> bool,
        12 = Activate -> (),
        13 = FindSplit -> SplitPoint,
        14 = Collect -> Option<Collected>,
        15 = Many -> Vec<Option<Found>>,
        16 = Export -> ExportPage,
        17 = Scrub -> bool,
        18 = WithOwnWrites -> super::Reply,
        19 = Stage -> Span,
        20 = PrepareStaged -> StagedPrepare,
        21 = Probe -> (),
        22 = UnlockStaged -> (),
    }
}

/// A request with at most so many keys and bytes of rows is small.
const SMALL_KEY_COUNT_MAX: usize = 16;
pub(super) const SMALL_BYTES_MAX: usize = 2 << 10;

impl ShardRequest {
    /// Whether this is a step of a short transaction, which should not queue behind entries and snapshots.
    pub fn is_small(&self) -> bool {
        let key_count = match self {
            ShardRequest::Get { .. } | ShardRequest::Lock { .. } | ShardRequest::Abort { .. } => 1,
            ShardRequest::Many { request } => request.requests.len(),
            ShardRequest::Unlock { request: Unlock { items, .. } }
            | ShardRequest::Prepare { request: Prepare { items, .. } }
            | ShardRequest::Commit { request: Commit { items, .. } }
            | ShardRequest::Resolve { request: Resolve { items, .. } } => items.len(),
            _ => return false,
        };
        key_count <= SMALL_KEY_COUNT_MAX && self.byte_count() <= SMALL_BYTES_MAX
    }

    /// The size of the rows that the request carries.
    pub fn byte_count(&self) -> usize {
        match self {
            ShardRequest::Prepare { request: Prepare { items, .. } }
            | ShardRequest::Commit { request: Commit { items, .. } }
            | ShardRequest::Import { request: Import { items, .. } } => {
                items.iter().map(Item::byte_count).sum()
            }
            ShardRequest::Stage { request } => request.items.iter().map(StagedItem::byte_count).sum(),
            ShardRequest::Receive { request } => {
                request.rows.iter().map(|row| row.key.len() + value_bytes(&row.value)).sum()
            }
            _ => 0,
        }
    }
}

/// Which versions a read gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadTime {
    pub snapshot: Timestamp,
    /// The read gives the newest versions that the leader has. They are at least those of the snapshot.
    pub is_current: bool,
}

stored!(ReadTime { snapshot, is_current });

impl ReadTime {
    pub fn at(snapshot: Timestamp) -> ReadTime {
        ReadTime { snapshot, is_current: false }
    }

    pub fn current(snapshot: Timestamp) -> ReadTime {
        ReadTime { snapshot, is_current: true }
    }

    /// The time after which versions are not seen.
    pub fn limit(self) -> Timestamp {
        if self.is_current { Timestamp::MAX } else { self.snapshot }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Get {
    pub key: Key,
    pub at: ReadTime,
}

stored!(Get { key, at });

/// Asks for the next page of the rows that are both in a span and in a range of keys.
#[derive(Clone, Debug)]
pub(crate) struct Scan {
    pub tree: u32,
    pub span: Span,
    pub range: KeyRange,
    pub reverse: bool,
    pub at: ReadTime,
    pub row_count_max: usize,
    pub output: ScanOutput,
}

stored!(Scan { tree, span, range, reverse, at, row_count_max, output });

#[derive(Clone, Debug)]
pub(crate) enum ScanOutput {
    Rows {},
    Pushed {
        pushdown: Pushdown,
    },
    /// Each value is a list of [`PastVersion`]. See [`orrery_store::sharded::ShardedTxn::versions`].
    Versions {
        from: Timestamp,
        to: Timestamp,
        is_exact: bool,
    },
    /// The program looks up a row of another tree for each row. Release 0.1.0 lacks this.
    Joined {
        pushdown: Pushdown,
        inner: ShardedTree,
    },
}

stored!(enum ScanOutput {
    1 = Rows {}, 2 = Pushed { pushdown }, 3 = Versions { from, to, is_exact }, 4 = Joined { pushdown, inner },
});

pub(crate) struct PastVersion {
    pub since: Timestamp,
    pub until: Timestamp,
    pub value: Bytes,
}

stored!(PastVersion { since, until, value });

/// Takes a row lock and reads the newest version. It is refused if it may not wait and would have to.
#[derive(Clone, Debug)]
pub(crate) struct Lock {
    pub txn: TxnId,
    pub key: Key,
    /// See [`crate::key::Grant::request`].
    pub request: u64,
    pub mode: RowLock,
    pub waits: bool,
    pub snapshot: Timestamp,
}

stored!(Lock { txn, key, request, mode, waits, snapshot });

/// Several [`Get`] and [`Lock`], which are served in order. The answer is shorter than the list if one of them
/// fails, or if the values are large.
#[derive(Clone, Debug)]
pub(crate) struct Many {
    pub requests: Vec<ShardRequest>,
}

stored!(Many { requests });

#[derive(Clone, Debug)]
pub(crate) struct Unlock {
    pub txn: TxnId,
    pub items: Vec<Item>,
}

stored!(Unlock { txn, items });

/// Logs items as intents. The answer is the least commit time.
#[derive(Clone, Debug)]
pub(crate) struct Prepare {
    pub txn: TxnId,
    pub primary: Primary,
    pub items: Vec<Item>,
}

stored!(Prepare { txn, primary, items });

/// Logs items and the decision to commit at once. It is refused if the deadline has passed.
#[derive(Clone, Debug)]
pub(crate) struct Commit {
    pub txn: TxnId,
    pub primary: Position,
    pub items: Vec<Item>,
    pub min_commit_time: Timestamp,
    pub deadline: Timestamp,
}

stored!(Commit { txn, primary, items, min_commit_time, deadline });

/// Logs the decision to abort, unless there is a decision.
#[derive(Clone, Debug)]
pub(crate) struct Abort {
    pub txn: TxnId,
    pub primary: Position,
}

stored!(Abort { txn, primary });

/// Ends all that the transaction has in the shard. The items only route the request.
#[derive(Clone, Debug)]
pub(crate) struct Resolve {
    pub txn: TxnId,
    pub decision: Decision,
    pub items: Vec<Item>,
}

stored!(Resolve { txn, decision, items });

/// Writes to a tree that only this transaction knows. The answer is the time of the undo records.
#[derive(Clone, Debug)]
pub(crate) struct Import {
    pub txn: TxnId,
    pub items: Vec<Item>,
    pub time: Timestamp,
}

stored!(Import { txn, items, time });

/// Has the source of a transfer copy its span and give it up. The answer is the span's horizon.
#[derive(Clone, Debug)]
pub(crate) struct GiveAway {
    pub transfer: Transfer,
    pub target: Shard,
}

stored!(GiveAway { transfer, target });

/// Gives rows to the target of a transfer. It is refused if a later attempt has begun.
#[derive(Clone, Debug)]
pub(crate) struct Receive {
    pub attempt: Attempt,
    /// The batches of an attempt count from 0.
    pub batch: u64,
    pub rows: Vec<StoredRow>,
}

stored!(Receive { attempt, batch, rows });

/// One try at a transfer. A later one orders after it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Attempt {
    pub transfer: u64,
    /// The term of the source's leader.
    pub term: u64,
    pub number: u64,
}

stored!(Attempt { transfer, term, number });

/// A row of a shard's store, or its deletion.
#[derive(Clone, Debug)]
pub(crate) struct StoredRow {
    pub tree: u32,
    pub key: Bytes,
    pub value: Option<Bytes>,
}

stored!(StoredRow { tree, key, value });

/// Has the target of a transfer serve its span.
#[derive(Clone, Debug)]
pub(crate) struct Activate {
    pub transfer: Transfer,
    pub horizon: Timestamp,
}

stored!(Activate { transfer, horizon });

/// Asks for the position that halves the shard's load or its size.
#[derive(Clone, Debug)]
pub(crate) struct FindSplit {
    pub by_load: bool,
}

stored!(FindSplit { by_load });

/// Deletes garbage. It is refused unless the shard has exactly this span.
#[derive(Clone, Debug)]
pub(crate) struct Collect {
    pub span: Span,
    pub garbage: Garbage,
}

stored!(Collect { span, garbage });

/// What may be deleted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Garbage {
    /// Earlier snapshots and transactions are refused.
    pub horizon: Timestamp,
    /// No transaction that began earlier is prepared anywhere.
    pub decisions_before: Timestamp,
    /// The trees below this number are garbage, except `live_trees`.
    pub trees_below: u32,
    pub live_trees: BTreeSet<u32>,
}

stored!(Garbage { horizon, decisions_before, trees_below, live_trees });

/// See [`orrery_store::sharded::Shards::export`].
#[derive(Clone, Debug)]
pub(crate) struct Export {
    pub span: Span,
    pub after: Option<Timestamp>,
    pub through: Timestamp,
    pub resume: Option<ExportCursor>,
}

stored!(Export { span, after, through, resume });

/// The row of a shard's store after which an export goes on.
#[derive(Clone, Debug)]
pub(crate) struct ExportCursor {
    pub tree: u32,
    pub key: Bytes,
}

stored!(ExportCursor { tree, key });

/// Wipes what was deleted from the files of all replicas, once for each erasure. The answer is whether that is
/// done.
#[derive(Clone, Debug)]
pub(crate) struct Scrub {
    pub span: Span,
    pub erasure: u64,
}

stored!(Scrub { span, erasure });

/// Moves writes and locks of a running transaction into the shard's store. The answer is the shard's span.
#[derive(Clone, Debug)]
pub(crate) struct Stage {
    pub txn: TxnId,
    /// The transaction's flushes count from 1. Each is acknowledged in full before the next begins.
    pub flush: u32,
    pub items: Vec<StagedItem>,
}

stored!(Stage { txn, flush, items });

/// Releases the staged locks that a transaction has rolled back.
#[derive(Clone, Debug)]
pub(crate) struct UnlockStaged {
    pub txn: TxnId,
    pub rollback: Rollback,
}

stored!(UnlockStaged { txn, rollback });

/// Prepares all that a transaction has staged in the shard.
#[derive(Clone, Debug)]
pub(crate) struct PrepareStaged {
    pub txn: TxnId,
    pub primary: Primary,
    pub rollbacks: Vec<Rollback>,
}

stored!(PrepareStaged { txn, primary, rollbacks });

/// What one shard has acknowledged of a transaction's flushes. A shard that takes the transaction for abandoned
/// drops its writes, and may then get later flushes or give their positions away. Reads find that out by this.
#[derive(Clone, Debug, Default)]
pub(crate) struct StagedShare {
    pub item_count: u64,
    /// The spans that the shard had at the flushes.
    pub spans: Vec<Span>,
}

stored!(StagedShare { item_count, spans });

/// Which of its staged writes a transaction sees in a read.
#[derive(Clone, Debug)]
pub(crate) struct OwnWrites {
    pub txn: TxnId,
    /// The shards that must have staged writes of the transaction.
    pub shards: BTreeMap<u64, StagedShare>,
    pub rollbacks: Vec<Rollback>,
    /// Writes from this mark on are not seen.
    pub mark_limit: u32,
}

stored!(OwnWrites { txn, shards, rollbacks, mark_limit });

/// The form in which [`AsOwner`] travels.
#[derive(Clone, Debug)]
pub(crate) struct WithOwnWrites {
    pub own: OwnWrites,
    pub read: Box<ShardRequest>,
}

stored!(WithOwnWrites { own, read });

/// A read or a lock by a transaction that may have staged writes.
#[derive(Clone, Debug)]
pub(crate) struct AsOwner<R> {
    pub own: Option<OwnWrites>,
    pub read: R,
}

impl<R: Request<Encoded = ShardRequest>> Request for AsOwner<R> {
    type Encoded = ShardRequest;
    type Answer = R::Answer;

    fn encode(self) -> ShardRequest {
        match self.own {
            Some(own) => WithOwnWrites { own, read: Box::new(self.read.encode()) }.encode(),
            None => self.read.encode(),
        }
    }
}

empty_request! {
    /// Is answered once the leader has heard from a majority of its group.
    Probe
}
