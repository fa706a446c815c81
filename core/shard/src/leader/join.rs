//! Looks up the rows that a pushed-down join adds to a page of a scan.

use super::Leader;
use super::read::{ReadScope, Snapshot};
use super::rows::{self, Version};
use crate::key::{BATCH_BYTES, Key, value_bytes};
use crate::message::{ReadTime, ShardResult};
use orrery_base::codec::Bytes;
use orrery_base::kv::KeyRange;
use orrery_base::sharding::{ShardedTree, Span};
use orrery_base::{Cx, Timestamp, TreeId, injected_bug, probe};
use std::collections::BTreeMap;
use std::ops::Bound;

/// A page whose joined rows have more is sent as it is.
const JOINED_BYTES_MAX: usize = 16 * BATCH_BYTES;

pub(super) struct JoinedRows {
    /// One for each key.
    pub values: Vec<Option<Bytes>>,
    /// The latest commit time among them.
    pub newest: Timestamp,
}

impl Leader {
    /// Returns `None` unless all keys are within the scan's span, and the rows are small enough.
    pub(super) async fn joined_rows(
        &self,
        cx: &Cx,
        span: &Span,
        inner: &ShardedTree,
        keys: Vec<Option<Vec<u8>>>,
        at: ReadTime,
    ) -> ShardResult<Option<JoinedRows>> {
        let mut found = BTreeMap::from_iter(keys.iter().flatten().map(|key| (&key[..], None::<Bytes>)));
        let Some((first, last)) = found.keys().next().zip(found.keys().next_back()) else {
            return Ok(Some(JoinedRows { values: vec![None; keys.len()], newest: Timestamp::ZERO }));
        };
        let range = KeyRange { start: Bound::Included(first.to_vec()), end: Bound::Included(last.to_vec()) };
        // The key of a row that others refer to may be a prefix of theirs, and then comes before the span.
        let positions = Vec::from_iter(found.keys().map(|key| Key::new(inner, key).position()));
        let least = positions.iter().fold(&span.start, Ord::min);
        let span = Span { start: least.clone(), end: span.end.clone() };
        let is_here = self.state.with(|state| state.descriptor.span.covers(&span));
        if !is_here || !positions.iter().all(|position| span.contains(position)) {
            return Ok(None);
        }
        let Snapshot { txn, overlays, .. } = match injected_bug!(cx.hooks(), ShardJoinSkipsIntents) {
            true => Snapshot { txn: self.begin()?, overlays: Vec::new(), write_count: None },
            false => {
                self.snapshot(cx, ReadScope { span: &span, tree: inner.number, range: &range }, at, None)
                    .await?
            }
        };
        if !overlays.is_empty() {
            return Ok(None);
        }
        let mut newest = Timestamp::ZERO;
        let mut read_bytes = 0;
        for (key, value) in &mut found {
            cx.charge(256).await?;
            let stored = rows::read(cx, &txn, TreeId(inner.number), key).await?;
            if let Some(version) = Version::at(cx, &txn, stored, at.limit()).await? {
                newest = newest.max(version.time);
                read_bytes += value_bytes(&version.value);
                *value = version.value;
            }
            if read_bytes > JOINED_BYTES_MAX {
                return Ok(None);
            }
        }
        let values = Vec::from_iter(keys.iter().map(|key| found[&key.as_ref()?[..]].clone()));
        // A row counts once for each row that it is joined to.
        let byte_count: usize = values.iter().map(value_bytes).sum();
        probe!(cx.hooks(), "shards: a join runs in a shard");
        Ok((byte_count <= JOINED_BYTES_MAX).then_some(JoinedRows { values, newest }))
    }
}
