//! Reads and row locks.

use super::locks::EntryState;
use super::rows::{self, UNDO, Undo, Version};
use super::{Leader, State};
use crate::key::{BATCH_BYTES, Grant, Item, Key, TxnId};
use crate::message::{LockRequest, ReadTime, Reply, ScanRequest, Served, Stop, decoded};
use orrery_base::codec::Bytes;
use orrery_base::kv::{Flow, KeyRange, ReadMode, RowRef, RowSink, SINK_ROW_COUNT_MAX, Transaction};
use orrery_base::sharding::Span;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, TreeId, injected_bug, probe};
use orrery_store::Txn;
use std::ops::Bound;
use std::sync::Arc;

impl Leader {
    pub(super) async fn get(&self, cx: &Cx, key: &Key, at: ReadTime) -> Served {
        self.confirm(cx, at).await?;
        self.read_key(cx, key, at, 0).await
    }

    pub(super) async fn scan(
        &self,
        cx: &Cx,
        ScanRequest { tree, span, range, reverse, at, row_count_max }: ScanRequest,
    ) -> Served {
        self.confirm(cx, at).await?;
        let txn = self.snapshot(cx, &span, (tree, &range), at).await?;
        let mut page = Page { rows: Vec::new(), row_count_max, bytes: 0 };
        let (mut scan, mut has_more) = (txn.scan(TreeId(tree), range, ReadMode::Snapshot, reverse)?, true);
        while has_more && !page.is_full() {
            has_more = scan.next_batch(cx, &mut page).await?;
        }
        if let Some((key, version)) = page.rows.first() {
            self.state.with(|it| it.meter.record(version.route, &key.0));
        }
        let resume = page.rows.last().filter(|_| has_more).map(|it| it.0.clone());
        let (mut rows, mut newest) = (Vec::new(), Timestamp::ZERO);
        for (key, version) in
            page.rows.into_iter().filter(|(key, it)| span.contains(&it.route.position(&key.0)))
        {
            let (time, value) = visible(cx, &txn, Some(version), at).await?;
            newest = newest.max(time);
            rows.extend(value.map(|value| (key, value)));
        }
        Ok(Reply::Rows { rows, resume, newest })
    }

    /// Answers with the newest version. If this node no longer leads, the commit fails (SHARD4).
    pub(super) async fn lock(
        &self,
        cx: &Cx,
        LockRequest { txn, key, request, mode, waits, snapshot }: LockRequest,
    ) -> Served {
        let grant = Grant { request, mode, token: self.router.unique_number() };
        self.confirm(cx, ReadTime { snapshot, is_current: false }).await?;
        let enqueue = |state: &mut State| {
            state.check_holds(&key.position())?;
            Ok((!state.is_frozen).then(|| state.locks.enqueue(txn, &key, grant)))
        };
        self.until(enqueue).await?;
        let outcome = |state: &mut State| {
            let entry = state.locks.entry(txn, &key, request).ok_or(Stop::Retry)?;
            match entry.state {
                // It may not be among the parked locks.
                _ if state.is_frozen => Ok(None),
                EntryState::Granted => Ok(Some(Some(entry.grant.token))),
                EntryState::Victim => Err(Stop::fail(SqlState::DEADLOCK_DETECTED, "deadlock detected")),
                // The commit of a prepared holder may have been acknowledged already.
                EntryState::Waiting => {
                    Ok((!waits && state.locks.waits_for_open(txn, &key, request)).then_some(None))
                }
            }
        };
        match self.until(outcome).await? {
            Some(token) => self.read_key(cx, &key, ReadTime { snapshot, is_current: true }, token).await,
            None => Ok(Reply::Refused {}),
        }
    }

    pub(super) async fn unlock(&self, txn: TxnId, items: &[Item]) -> Served {
        let _permit = self.permit(None).await?;
        self.state.with(|state| {
            for item in items {
                item.grants.iter().for_each(|it| state.locks.release(txn, &item.key, Some(it.request)));
            }
            state.check_items(items).map(|()| Reply::Done {})
        })
    }

    async fn read_key(&self, cx: &Cx, key: &Key, at: ReadTime, token: u64) -> Served {
        let only = || Bound::Included(key.bytes.0.to_vec());
        let range = KeyRange { start: only(), end: only() };
        let txn = self.snapshot(cx, &Span::point(key.position()), (key.tree, &range), at).await?;
        self.state.with(|it| it.meter.record(key.route, &key.bytes.0));
        let newest = rows::read(cx, &txn, TreeId(key.tree), &key.bytes.0, ReadMode::Snapshot).await?;
        let (time, value) = visible(cx, &txn, newest, at).await?;
        Ok(Reply::Value { value, time, token })
    }

    /// Keeps later commits after the snapshot (SHARD2), and makes sure that no other leader has any that the read must see.
    async fn confirm(&self, cx: &Cx, at: ReadTime) -> Served<()> {
        let (clock, confirmed) = self.state.with(|state| {
            if !injected_bug!(cx.hooks(), ShardCommitsBelowRead) {
                state.clock = state.clock.max(at.snapshot);
            }
            (state.clock, state.confirmed)
        });
        if (at.is_current || at.snapshot > confirmed) && !injected_bug!(cx.hooks(), ShardReadsUnconfirmed) {
            let ended = self.state.until(|it| it.has_ended.then_some(()));
            crate::wait::unless(ended, self.member.read_index(cx)).await.ok_or(Stop::Retry)??;
            if self.member.leading_term() != Some(self.term) {
                return Err(Stop::Retry);
            }
            self.state.with(|it| it.confirmed = it.confirmed.max(clock));
        }
        Ok(())
    }

    /// A snapshot of the store with every commit that the read may see (SHARD3).
    async fn snapshot(
        &self,
        cx: &Cx,
        span: &Span,
        (tree, range): (u32, &KeyRange),
        at: ReadTime,
    ) -> Served<Arc<Txn>> {
        let mut through = (!at.is_current).then_some(at.snapshot);
        self.until(|state| {
            let is_unchecked = match state.descriptor.span.is_empty() {
                true => injected_bug!(cx.hooks(), ShardReadsAfterMerge),
                false => injected_bug!(cx.hooks(), ShardReadsAfterSplit),
            };
            if !state.descriptor.span.covers(span) && !is_unchecked {
                return Err(Stop::Moved);
            }
            state.check_horizon(at.snapshot)?;
            if state.locks.has_write(tree, range, *through.get_or_insert(state.clock))
                && !injected_bug!(cx.hooks(), ShardReadSkipsIntents)
            {
                probe!(cx.hooks(), "shards: a read waits for a prepared write");
                return Ok(None);
            }
            self.begin().map(Some)
        })
        .await
    }
}

/// The time and the value of the version that a read sees.
async fn visible(
    cx: &Cx,
    txn: &Txn,
    mut version: Option<Version>,
    at: ReadTime,
) -> Result<(Timestamp, Option<Bytes>)> {
    while let Some(later) = version.take_if(|it| it.time > at.snapshot && !at.is_current)
        && let Some(previous) = later.previous
    {
        probe!(cx.hooks(), "shards: a read follows the undo log");
        cx.charge(1024).await?;
        let undo: Option<Undo> = rows::read(cx, txn, UNDO, &previous.0, ReadMode::Snapshot).await?;
        version = Some(undo.ok_or_else(|| Error::corrupt("a shard's undo log lacks a version"))?.version);
    }
    Ok(version.map(|it| (it.time, it.value)).unwrap_or_default())
}

/// The newest versions for one answer to a scan.
struct Page {
    rows: Vec<(Bytes, Version)>,
    row_count_max: usize,
    bytes: usize,
}

impl Page {
    fn is_full(&self) -> bool {
        self.rows.len() >= self.row_count_max || self.bytes >= BATCH_BYTES
    }
}

impl RowSink for Page {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            self.bytes += row.key_prefix.len() + row.key_suffix.len() + row.value.len();
            self.rows.push((Bytes([row.key_prefix, row.key_suffix].concat().into()), decoded(row.value)?));
        }
        Ok(if self.is_full() { Flow::Full } else { Flow::More })
    }

    fn wanted_rows(&self) -> usize {
        self.row_count_max.min(SINK_ROW_COUNT_MAX)
    }
}
