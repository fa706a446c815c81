//! Reads the newest rows out of replicas whose cluster is lost. Each has what its log had, so they need not be of
//! one time.

use super::rows::{
    self, AllRows, DECISIONS, DESCRIPTOR, DESCRIPTOR_KEY, DecisionRow, Descriptor, INTENTS, Intent, Version,
};
use super::staged::{Phase, StagedRow, StagedTxn, StagedTxns};
use crate::key::{Key, TxnId};
use crate::message::{StoredRow, decoded};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{self, KeyRange, ReadMode};
use orrery_base::sharding::Span;
use orrery_base::{Cx, Result, Timestamp, TreeId};
use orrery_store::sharded::SHARD_DECISIONS;
use orrery_store::{Store, Txn, read_rows};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A row of a sharded tree, or its deletion.
pub struct SalvagedRow {
    /// See [`orrery_base::sharding::ShardedTree::number`].
    pub tree: u32,
    pub key: Bytes,
    pub value: Option<Bytes>,
}

/// A write that counts if its transaction has committed.
pub struct PreparedRow {
    pub row: SalvagedRow,
    txn: TxnId,
    /// The commit time, if the replica knows it.
    commit_time: Option<Timestamp>,
    /// The time of the version that the write would replace.
    replaced: Timestamp,
}

pub struct StoppedReplica {
    store: Arc<Store>,
    txn: Arc<Txn>,
    descriptor: Descriptor,
    /// The positions for which no other replica is newer.
    spans: Vec<Span>,
    unread: AllRows,
    unread_intents: KeyRange,
    unread_staged: Vec<StagedTree>,
}

/// The staged rows of a prepared transaction for one of the users' trees.
struct StagedTree {
    record: StagedTxn,
    user_tree: u32,
    unread: KeyRange,
}

impl StoppedReplica {
    pub async fn new(cx: &Cx, store: Arc<Store>) -> Result<StoppedReplica> {
        let txn = store.begin(Default::default())?;
        let descriptor = rows::read(cx, &txn, DESCRIPTOR, DESCRIPTOR_KEY).await?.unwrap_or_default();
        let mut unread_staged = Vec::new();
        let staged = StagedTxns::load(cx, &txn).await?;
        for record in staged.records().filter(|record| !matches!(record.phase, Phase::Open {})) {
            let staged_tree =
                |&user_tree| StagedTree { record: record.clone(), user_tree, unread: KeyRange::all() };
            unread_staged.extend(record.trees.keys().map(staged_tree));
        }
        Ok(StoppedReplica {
            unread: AllRows::of(&txn),
            unread_intents: KeyRange::all(),
            unread_staged,
            store,
            txn,
            descriptor,
            spans: Vec::new(),
        })
    }

    /// Gives each position to the newest replica that has it. Returns whether all positions have one.
    pub fn divide(replicas: &mut [&mut StoppedReplica]) -> bool {
        let spans = replicas.iter().map(|replica| replica.descriptor.span.clone()).chain([Span::all()]);
        let boundaries = Vec::from_iter(BTreeSet::from_iter(spans.flat_map(|span| [span.start, span.end])));
        boundaries.windows(2).all(|pair| {
            let span = Span { start: pair[0].clone(), end: pair[1].clone() };
            let holders = replicas.iter_mut().filter(|replica| replica.descriptor.span.covers(&span));
            let newest =
                holders.max_by_key(|replica| (replica.descriptor.transfer, replica.store.published()));
            newest.map(|replica| replica.spans.push(span)).is_some()
        })
    }

    /// Returns `None` at the end.
    pub async fn next_rows(&mut self, cx: &Cx) -> Result<Option<Vec<SalvagedRow>>> {
        let is_wanted = |position: &[u8]| self.spans.iter().any(|span| span.contains(position));
        let Some(stored) = self.unread.next(cx, &self.txn, is_wanted).await? else { return Ok(None) };
        let mut salvaged = Vec::new();
        for StoredRow { tree, key, value } in stored {
            if let Some(value) = value.filter(|_| rows::is_user_tree(TreeId(tree))) {
                salvaged.push(SalvagedRow { tree, key, value: decoded::<Version>(&value)?.value });
            }
        }
        Ok(Some(salvaged))
    }

    /// Returns `None` at the end.
    pub async fn next_prepared_rows(&mut self, cx: &Cx) -> Result<Option<Vec<PreparedRow>>> {
        let mut prepared = Vec::new();
        let intents = read_rows(cx, &self.txn, INTENTS, &mut self.unread_intents).await?;
        for (_, value) in &intents {
            let Intent { item, txn, .. } = decoded(value)?;
            prepared.extend(self.prepared_row(cx, txn, item.key, item.write).await?);
        }
        if !intents.is_empty() {
            return Ok(Some(prepared));
        }
        let Some(mut staged) = self.unread_staged.pop() else { return Ok(None) };
        let record = &staged.record;
        let rows =
            read_rows(cx, &self.txn, TreeId(record.trees[&staged.user_tree]), &mut staged.unread).await?;
        let commit_time = if let Phase::Committed { time, .. } = record.phase { Some(time) } else { None };
        for (key, value) in &rows {
            let row: StagedRow = decoded(value)?;
            let key = Key { tree: staged.user_tree, bytes: key[..].into(), route: row.route };
            let row = self.prepared_row(cx, record.txn, key, record.write_of(row)).await?;
            prepared.extend(row.map(|row| PreparedRow { commit_time, ..row }));
        }
        if !rows.is_empty() {
            self.unread_staged.push(staged);
        }
        Ok(Some(prepared))
    }

    async fn prepared_row(
        &self,
        cx: &Cx,
        txn: TxnId,
        key: Key,
        write: Option<Option<Bytes>>,
    ) -> Result<Option<PreparedRow>> {
        let Some(value) = write.filter(|_| self.spans.iter().any(|span| key.is_in(span))) else {
            return Ok(None);
        };
        let version: Option<Version> = rows::read(cx, &self.txn, TreeId(key.tree), &key.bytes).await?;
        Ok(Some(PreparedRow {
            row: SalvagedRow { tree: key.tree, key: key.bytes, value },
            txn,
            commit_time: None,
            replaced: version.map_or(Timestamp::ZERO, |version| version.time),
        }))
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }
}

impl PreparedRow {
    /// Whether a replica of a shard or of the metadata group has a decision by which this is the newest version.
    pub async fn is_committed_in(&self, cx: &Cx, store: &Arc<Store>) -> Result<bool> {
        let txn = store.begin(Default::default())?;
        let key = self.txn.to_bytes();
        let in_shard: Option<DecisionRow> = rows::read(cx, &txn, DECISIONS, &key).await?;
        let in_metadata = kv::value_of(cx, &*txn, SHARD_DECISIONS, &key, ReadMode::Snapshot).await?;
        let commit_time = self
            .commit_time
            .or(in_shard.and_then(|row| row.decision.commit_time()))
            .or(in_metadata.and_then(|value| Timestamp::from_bytes(&value)));
        Ok(commit_time > Some(self.replaced))
    }
}
