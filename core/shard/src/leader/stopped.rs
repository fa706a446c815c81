//! Reads the newest rows out of replicas whose cluster is lost. Each has what its log had, so they need not be of one time.

use super::rows::{
    self, AllRows, DESCRIPTOR, DESCRIPTOR_KEY, Descriptor, INTENTS, Intent, VERDICTS, VerdictRow, Version,
};
use crate::key::Verdict;
use crate::message::decoded;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{self, KeyRange, ReadMode};
use orrery_base::sharding::Span;
use orrery_base::{Cx, Result, Timestamp, TreeId};
use orrery_store::sharded::SHARD_VERDICTS;
use orrery_store::{Store, Txn};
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
    txn: Vec<u8>,
    /// That of the version which it would replace.
    replaced: Timestamp,
}

pub struct StoppedReplica {
    store: Arc<Store>,
    txn: Arc<Txn>,
    descriptor: Descriptor,
    /// Where no other replica is newer.
    spans: Vec<Span>,
    unread: AllRows,
}

impl StoppedReplica {
    pub async fn new(cx: &Cx, store: Arc<Store>) -> Result<StoppedReplica> {
        let txn = store.begin(Default::default())?;
        let descriptor =
            rows::read(cx, &txn, DESCRIPTOR, DESCRIPTOR_KEY, ReadMode::Snapshot).await?.unwrap_or_default();
        Ok(StoppedReplica { unread: AllRows::of(&txn), store, txn, descriptor, spans: Vec::new() })
    }

    /// Gives each position to the newest replica that has it. Returns whether all have one.
    pub fn divide(all: &mut [&mut StoppedReplica]) -> bool {
        let spans = all.iter().map(|it| it.descriptor.span.clone()).chain([Span::all()]);
        let boundaries = Vec::from_iter(BTreeSet::from_iter(spans.flat_map(|it| [it.start, it.end])));
        boundaries.windows(2).all(|pair| {
            let span = Span { start: pair[0].clone(), end: pair[1].clone() };
            let holders = all.iter_mut().filter(|it| it.descriptor.span.covers(&span));
            holders
                .max_by_key(|it| (it.descriptor.transfer, it.store.published()))
                .map(|it| it.spans.push(span))
                .is_some()
        })
    }

    /// `None` at the end.
    pub async fn next_rows(&mut self, cx: &Cx) -> Result<Option<Vec<SalvagedRow>>> {
        let Some(rows) =
            self.unread.next(cx, &self.txn, |at| self.spans.iter().any(|it| it.contains(at))).await?
        else {
            return Ok(None);
        };
        let rows = rows.into_iter().filter(|it| TreeId(it.tree) >= TreeId::FIRST_USER);
        rows.map(|it| {
            Ok(Some(SalvagedRow {
                tree: it.tree,
                key: it.key,
                value: decoded::<Version>(&it.value.unwrap_or_default().0)?.value,
            }))
        })
        .collect()
    }

    pub async fn prepared_rows(&self, cx: &Cx) -> Result<Vec<PreparedRow>> {
        let mut prepared = Vec::new();
        for (_, value) in kv::rows_of(cx, &*self.txn, INTENTS, KeyRange::all(), ReadMode::Snapshot).await? {
            let Intent { item, txn, .. } = decoded(&value)?;
            let Some(value) =
                item.write.filter(|_| self.spans.iter().any(|it| it.contains(&item.key.position())))
            else {
                continue;
            };
            let row = SalvagedRow { tree: item.key.tree, key: item.key.bytes, value };
            let version: Option<Version> =
                rows::read(cx, &self.txn, TreeId(row.tree), &row.key.0, ReadMode::Snapshot).await?;
            prepared.push(PreparedRow {
                row,
                txn: txn.to_bytes(),
                replaced: version.map_or(Timestamp::ZERO, |it| it.time),
            });
        }
        Ok(prepared)
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }
}

impl PreparedRow {
    /// Whether the store, a replica or the home, has a verdict by which this is the row's newest version.
    pub async fn is_committed_in(&self, cx: &Cx, store: &Arc<Store>) -> Result<bool> {
        let txn = store.begin(Default::default())?;
        let in_shard: Option<VerdictRow> =
            rows::read(cx, &txn, VERDICTS, &self.txn, ReadMode::Snapshot).await?;
        let in_home = kv::value_of(cx, &*txn, SHARD_VERDICTS, &self.txn, ReadMode::Snapshot).await?;
        let verdict: Verdict =
            in_shard.and_then(|it| it.verdict).or(in_home.and_then(|it| Timestamp::from_bytes(&it)));
        Ok(verdict > Some(self.replaced))
    }
}
