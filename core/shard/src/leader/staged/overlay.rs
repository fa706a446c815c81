//! Staged writes as a read sees them.

use super::StagedRow;
use crate::key::{BATCH_BYTES, Rollback, value_bytes};
use crate::leader::rows;
use crate::message::{Found, OwnWrites, Scan, decoded};
use orrery_base::codec::Bytes;
use orrery_base::kv::{Flow, ReadMode, RowRef, RowSink, SINK_ROW_COUNT_MAX, Transaction};
use orrery_base::{Cx, Result, Timestamp, TreeId, probe};
use orrery_store::Txn;
use std::ops::Bound;

/// One transaction's staged writes to one tree. Each replaces a version of its key that is older.
pub(in crate::leader) struct Overlay {
    tree: TreeId,
    rollbacks: Vec<Rollback>,
    mark_limit: Option<u32>,
    /// The commit time, or [`Timestamp::MAX`] for the reader's own writes.
    time: Timestamp,
}

pub(in crate::leader) struct VisibleWrite {
    pub key: Bytes,
    pub value: Option<Bytes>,
    /// See [`Overlay::time`].
    pub time: Timestamp,
}

impl Overlay {
    pub(super) fn committed(tree: TreeId, rollbacks: Vec<Rollback>, time: Timestamp) -> Overlay {
        Overlay { tree, rollbacks, mark_limit: None, time }
    }

    pub(super) fn own(tree: TreeId, own: &OwnWrites) -> Overlay {
        Overlay {
            tree,
            rollbacks: own.rollbacks.clone(),
            mark_limit: Some(own.mark_limit),
            time: Timestamp::MAX,
        }
    }

    /// Puts the write of a key over what a read has found so far.
    pub async fn cover(&self, cx: &Cx, txn: &Txn, key: &[u8], found: &mut Found) -> Result<()> {
        let row: Option<StagedRow> = rows::read(cx, txn, self.tree, key).await?;
        let Some(value) = row.and_then(|row| row.into_write(&self.rollbacks, self.mark_limit)) else {
            return Ok(());
        };
        if self.time == Timestamp::MAX {
            *found = Found { value, is_own: true, ..Found::default() };
        } else if self.time > found.time && !found.is_own {
            probe!(cx.hooks(), "shards: a read sees a commit that is not applied yet");
            *found = Found { value, time: self.time, ..Found::default() };
        }
        Ok(())
    }

    /// Returns the writes for a page that ends with `last_key`, or with its range. If they are many, the page
    /// ends earlier.
    pub async fn scan(
        &self,
        cx: &Cx,
        txn: &Txn,
        request: &Scan,
        last_key: &mut Option<Bytes>,
    ) -> Result<Vec<VisibleWrite>> {
        let mut range = request.range.clone();
        if let Some(last_key) = last_key {
            *(if request.reverse { &mut range.start } else { &mut range.end }) =
                Bound::Included(last_key.to_vec());
        }
        let mut sink = Gathered {
            overlay: self,
            request,
            writes: Vec::new(),
            visited_count: 0,
            bytes: 0,
            last_key: None,
        };
        let mut scan = txn.scan(self.tree, range, ReadMode::Snapshot, request.reverse)?;
        while scan.next_batch(cx, &mut sink).await? {
            if sink.is_full() {
                *last_key = sink.last_key.take();
                break;
            }
        }
        Ok(sink.writes)
    }
}

struct Gathered<'a> {
    overlay: &'a Overlay,
    request: &'a Scan,
    writes: Vec<VisibleWrite>,
    visited_count: usize,
    bytes: usize,
    last_key: Option<Bytes>,
}

impl Gathered<'_> {
    /// A page may have twice its rows, so that a write for each row does not cut it short.
    fn is_full(&self) -> bool {
        self.visited_count >= 2 * self.request.row_count_max || self.bytes >= BATCH_BYTES
    }
}

impl RowSink for Gathered<'_> {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        let Overlay { rollbacks, mark_limit, time, .. } = self.overlay;
        for row in rows {
            let key = Bytes::from([row.key_prefix, row.key_suffix].concat());
            let staged: StagedRow = decoded(row.value)?;
            if staged.route.is_in(&key, &self.request.span)
                && let Some(value) = staged.into_write(rollbacks, *mark_limit)
            {
                self.bytes += key.len() + value_bytes(&value);
                self.writes.push(VisibleWrite { key: key.clone(), value, time: *time });
            }
            self.visited_count += 1;
            self.last_key = Some(key);
        }
        Ok(if self.is_full() { Flow::Full } else { Flow::More })
    }

    fn wanted_rows(&self) -> usize {
        self.request.row_count_max.min(SINK_ROW_COUNT_MAX)
    }
}
