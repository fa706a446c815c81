//! The staged writes of large transactions.
//!
//! A transaction that outgrows its coordinator's memory *stages* its writes and locks in the shards while it runs.
//! A shard keeps them in trees of their own, one for each of the user's trees, so a rollback only drops those.
//! Nobody else sees the writes before the commit, and the locks are found by whoever asks for one of the keys.
//!
//! Preparing changes one record. After the decision, readers put the staged writes over the rows ([`overlay`])
//! while the leader applies them, and writers of the same keys wait.

mod overlay;
mod protocol;

pub(super) use overlay::{Overlay, VisibleWrite};

use super::rows::{DESCRIPTOR, STAGED_TREES, STAGED_TXN_PREFIX};
use crate::key::{Primary, Rollback, Route, TxnId};
use crate::message::{OwnWrites, ShardResult, StagedShare, Stop, decoded};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{self, KeyRange, ReadMode, RowLock};
use orrery_base::sharding::Span;
use orrery_base::{Cx, Result, SqlState, Timestamp, TreeId, stored};
use orrery_store::Txn;
use std::collections::{BTreeMap, BTreeSet};

/// The record of a transaction with staged writes in a shard.
#[derive(Clone)]
pub(super) struct StagedTxn {
    pub txn: TxnId,
    /// By the number of a user's tree: the tree that has the staged rows for it.
    pub trees: BTreeMap<u32, u32>,
    /// See [`crate::message::StagedPrepare::item_count`].
    item_count: u64,
    /// The rollbacks of writes. This is empty until the prepare.
    rollbacks: Vec<Rollback>,
    /// The rollbacks of locks that the shard has heard of.
    unlocks: Vec<Rollback>,
    pub phase: Phase,
}

stored!(StagedTxn { txn, trees, item_count, rollbacks, unlocks, phase });

#[derive(Clone)]
pub(super) enum Phase {
    Open {},
    /// `time` is the least commit time.
    Prepared {
        primary: Primary,
        time: Timestamp,
    },
    /// The rows up to `applied` are versions of the user's trees already.
    Committed {
        time: Timestamp,
        applied: Option<AppliedRow>,
    },
}

stored!(enum Phase { 1 = Open {}, 2 = Prepared { primary, time }, 3 = Committed { time, applied } });

#[derive(Clone)]
pub(super) struct AppliedRow {
    /// The number of the user's tree.
    tree: u32,
    key: Bytes,
}

stored!(AppliedRow { tree, key });

/// All that a transaction has staged of one key.
pub(super) struct StagedRow {
    pub route: Route,
    ordinal: u64,
    /// The last flush that had the key.
    flush: u32,
    locks: Vec<StagedLock>,
    /// The oldest write comes first.
    writes: Vec<StagedWrite>,
}

stored!(StagedRow { route, ordinal, flush, locks, writes });

struct StagedLock {
    flush: u32,
    mark: u32,
    mode: RowLock,
}

stored!(StagedLock { flush, mark, mode });

struct StagedWrite {
    flush: u32,
    mark: u32,
    value: Option<Bytes>,
}

stored!(StagedWrite { flush, mark, value });

impl StagedRow {
    /// The last write, below a mark if there is one, that no rollback has undone. `Some(None)` deletes the row.
    fn into_write(self, rollbacks: &[Rollback], mark_limit: Option<u32>) -> Option<Option<Bytes>> {
        let counts = |write: &StagedWrite| {
            let undoes = |rollback: &Rollback| rollback.undoes(write.mark, write.flush);
            mark_limit.is_none_or(|limit| write.mark < limit) && !rollbacks.iter().any(undoes)
        };
        self.writes.into_iter().rfind(counts).map(|write| write.value)
    }
}

impl StagedTxn {
    fn new(txn: TxnId) -> StagedTxn {
        StagedTxn {
            txn,
            trees: BTreeMap::new(),
            item_count: 0,
            rollbacks: Vec::new(),
            unlocks: Vec::new(),
            phase: Phase::Open {},
        }
    }

    fn key(&self) -> Vec<u8> {
        [STAGED_TXN_PREFIX, &self.txn.to_bytes()].concat()
    }

    fn tree_for(&self, user_tree: u32) -> Option<TreeId> {
        self.trees.get(&user_tree).copied().map(TreeId)
    }

    /// The strongest lock on a row that the transaction has not rolled back.
    fn lock_of(&self, row: &StagedRow) -> Option<RowLock> {
        let counts =
            |lock: &&StagedLock| !self.unlocks.iter().any(|unlock| unlock.undoes(lock.mark, lock.flush));
        row.locks.iter().filter(counts).map(|lock| lock.mode).max()
    }

    /// What a prepared transaction writes to a row if it commits.
    pub fn write_of(&self, row: StagedRow) -> Option<Option<Bytes>> {
        row.into_write(&self.rollbacks, None)
    }

    /// The least time at which the writes can count, unless the transaction is open.
    fn least_commit_time(&self) -> Option<Timestamp> {
        match self.phase {
            Phase::Open {} => None,
            Phase::Prepared { time, .. } | Phase::Committed { time, .. } => Some(time),
        }
    }
}

/// A shard's records, in its leader's memory.
#[derive(Default)]
pub(super) struct StagedTxns {
    records: BTreeMap<TxnId, StagedTxn>,
    /// The open transactions whose prepare has begun. Other writers of their keys wait already.
    preparing: BTreeSet<TxnId>,
    epoch: u64,
}

impl StagedTxns {
    pub async fn load(cx: &Cx, txn: &Txn) -> Result<StagedTxns> {
        let mut staged = StagedTxns::default();
        for (_, value) in
            kv::rows_of(cx, txn, DESCRIPTOR, KeyRange::prefix(STAGED_TXN_PREFIX), ReadMode::Snapshot).await?
        {
            staged.insert(decoded(&value)?);
        }
        Ok(staged)
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub fn has(&self, txn: TxnId) -> bool {
        self.records.contains_key(&txn)
    }

    pub fn get(&self, txn: TxnId) -> Option<&StagedTxn> {
        self.records.get(&txn)
    }

    /// The records of earlier transactions come first.
    pub fn records(&self) -> impl Iterator<Item = &StagedTxn> {
        self.records.values()
    }

    /// Changes whenever a transaction begins to prepare.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    pub fn has_tree(&self, user_tree: u32) -> bool {
        self.records().any(|record| record.trees.contains_key(&user_tree))
    }

    /// Whether a write to the tree may still commit at or before a time.
    pub fn has_undecided(&self, user_tree: u32, through: Timestamp) -> bool {
        let is_undecided =
            |record: &StagedTxn| matches!(record.phase, Phase::Prepared { time, .. } if time <= through);
        self.records().any(|record| is_undecided(record) && record.trees.contains_key(&user_tree))
    }

    /// Whether the undo log may still get a write at or before a time.
    pub fn has_unapplied(&self, through: Timestamp) -> bool {
        self.records().filter_map(StagedTxn::least_commit_time).any(|time| time <= through)
    }

    /// The start of the earliest transaction that is prepared or committed.
    pub fn oldest_prepared(&self) -> Option<Timestamp> {
        self.records().find(|record| record.least_commit_time().is_some()).map(|record| record.txn.start)
    }

    /// The writes to a tree that were committed at or before a time.
    pub fn committed_overlays(&self, user_tree: u32, through: Timestamp) -> Vec<Overlay> {
        let overlay = |record: &StagedTxn| match record.phase {
            Phase::Committed { time, .. } if time <= through => {
                Some(Overlay::committed(record.tree_for(user_tree)?, record.rollbacks.clone(), time))
            }
            _ => None,
        };
        self.records().filter_map(overlay).collect()
    }

    /// A reader's own writes to a tree. Errors: 40001 if a shard has dropped some that may be in the span.
    pub fn own_overlay(
        &self,
        shard: u64,
        span: &Span,
        user_tree: u32,
        own: &OwnWrites,
    ) -> ShardResult<Option<Overlay>> {
        let record = self.get(own.txn);
        let is_lost = |(id, share): (&u64, &StagedShare)| match *id == shard {
            true => record.map_or(0, |record| record.item_count) < share.item_count,
            // The other shard has given these positions away, so it no longer has their writes (SHARD9).
            false => share.spans.iter().any(|former| former.intersection(span).is_some()),
        };
        if own.shards.iter().any(is_lost) {
            return Err(staged_writes_lost());
        }
        Ok(record.and_then(|record| record.tree_for(user_tree)).map(|tree| Overlay::own(tree, own)))
    }

    /// The other transactions that must end before `txn` may prepare a write of one of their keys.
    fn rivals_of(&self, txn: TxnId) -> Vec<StagedTxn> {
        let is_rival = |record: &&StagedTxn| {
            record.txn != txn
                && (record.least_commit_time().is_some() || self.preparing.contains(&record.txn))
        };
        self.records().filter(is_rival).cloned().collect()
    }

    /// Gives an id to a new tree. `unique` never repeats within a process.
    fn new_tree(&self, unique: u64) -> Option<u32> {
        let number = STAGED_TREES.start + (unique % STAGED_TREES.len() as u64) as u32;
        self.records().all(|record| !record.trees.values().any(|used| *used == number)).then_some(number)
    }

    fn insert(&mut self, record: StagedTxn) {
        self.records.insert(record.txn, record);
    }

    fn remove(&mut self, txn: TxnId) {
        self.records.remove(&txn);
        self.preparing.remove(&txn);
    }

    pub fn verify(&self) {
        let mut trees = BTreeSet::new();
        for tree in self.records().flat_map(|record| record.trees.values()) {
            assert!(STAGED_TREES.contains(tree) && trees.insert(tree), "staged rows have trees of their own");
        }
        assert!(self.preparing.iter().all(|txn| self.has(*txn)), "a transaction that prepares has a record");
    }
}

fn staged_writes_lost() -> Stop {
    Stop::fail(
        SqlState::SERIALIZATION_FAILURE,
        "a shard has aborted the transaction, because its node did not answer",
    )
}
