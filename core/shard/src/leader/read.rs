//! Reads of one key, and row locks.

use super::locks::EntryState;
use super::rows::{self, Version};
use super::staged::Overlay;
use super::{Leader, State};
use crate::key::{Grant, Key};
use crate::message::{Found, Get, HeldLock, Lock, OwnWrites, ReadTime, ShardResult, Stop, Unlock};
use orrery_base::kv::KeyRange;
use orrery_base::sharding::Span;
use orrery_base::{Cx, SqlState, TreeId, injected_bug, probe};
use orrery_store::Txn;
use std::ops::Bound;
use std::sync::Arc;

/// The keys that a read is about.
pub(super) struct ReadScope<'a> {
    pub span: &'a Span,
    pub tree: u32,
    pub range: &'a KeyRange,
}

/// All that a read may see (SHARD3).
pub(super) struct Snapshot {
    pub txn: Arc<Txn>,
    /// The staged writes that go over the store's rows.
    pub overlays: Vec<Overlay>,
    /// See [`super::dead_ranges::DeadRanges::write_count`].
    pub write_count: Option<u64>,
}

impl Leader {
    pub(super) async fn get(&self, cx: &Cx, request: Get, own: Option<&OwnWrites>) -> ShardResult<Found> {
        self.confirm(cx, request.at).await?;
        self.read_key(cx, &request.key, request.at, own).await
    }

    /// Answers with the newest version. If this node no longer leads, the commit fails (SHARD4).
    pub(super) async fn lock(
        &self,
        cx: &Cx,
        lock: Lock,
        own: Option<&OwnWrites>,
    ) -> ShardResult<Option<Found>> {
        let Lock { txn, key, request, mode, waits, snapshot } = lock;
        let grant = Grant { request, mode, token: self.router.unique_number() };
        self.confirm(cx, ReadTime::at(snapshot)).await?;
        let enqueue = |state: &mut State| {
            state.check_holds(&key)?;
            if state.is_frozen {
                return Ok(None);
            }
            state.locks.enqueue(txn, &key, grant);
            Ok(Some(state.staged.has_tree(key.tree)))
        };
        // A lock that is staged from now on stays in the queue, because the request is there.
        if self.until(enqueue).await? && !injected_bug!(cx.hooks(), ShardIgnoresStagedLocks) {
            Box::pin(self.restore_staged_locks(cx, &key)).await?;
        }
        let outcome = |state: &mut State| {
            let entry = state.locks.entry(txn, &key, request).ok_or(Stop::Retry)?;
            match entry.state {
                // The request may not be among the parked locks.
                _ if state.is_frozen => Ok(None),
                EntryState::Granted => Ok(Some(Some(entry.grant.token))),
                EntryState::Victim => Err(Stop::fail(SqlState::DEADLOCK_DETECTED, "deadlock detected")),
                // The commit of a prepared holder may have been acknowledged already, so that is waited for.
                EntryState::Waiting if waits || !state.locks.waits_for_unprepared(txn, &key, request) => {
                    Ok(None)
                }
                EntryState::Waiting => Ok(Some(None)),
            }
        };
        let Some(token) = self.until(outcome).await? else { return Ok(None) };
        let found = self.read_key(cx, &key, ReadTime::current(snapshot), own).await?;
        let clock = self.state.with(|state| state.clock);
        Ok(Some(Found { lock: Some(HeldLock { token, clock }), ..found }))
    }

    pub(super) async fn unlock(&self, Unlock { txn, items }: Unlock) -> ShardResult<()> {
        let _permit = self.permit(None).await?;
        self.state.with(|state| {
            for item in &items {
                item.grants.iter().for_each(|grant| state.locks.release(txn, &item.key, Some(grant.request)));
            }
            state.check_items(&items)
        })
    }

    async fn read_key(
        &self,
        cx: &Cx,
        key: &Key,
        at: ReadTime,
        own: Option<&OwnWrites>,
    ) -> ShardResult<Found> {
        let only = Bound::Included(key.bytes.to_vec());
        let range = KeyRange { start: only.clone(), end: only };
        let scope = ReadScope { span: &Span::point(key.position()), tree: key.tree, range: &range };
        let Snapshot { txn, overlays, .. } = self.snapshot(cx, scope, at, own).await?;
        self.state.with(|state| state.meter.record(key.route, &key.bytes));
        let newest = rows::read(cx, &txn, TreeId(key.tree), &key.bytes).await?;
        let version = Version::at(cx, &txn, newest, at.limit()).await?;
        let found = |version: Version| Found { value: version.value, time: version.time, ..Found::default() };
        let mut found = version.map(found).unwrap_or_default();
        for overlay in &overlays {
            overlay.cover(cx, &txn, &key.bytes, &mut found).await?;
        }
        Ok(found)
    }

    /// Waits for the writes that a read must see, and takes a snapshot of the store (SHARD3).
    pub(super) async fn snapshot(
        &self,
        cx: &Cx,
        ReadScope { span, tree, range }: ReadScope<'_>,
        at: ReadTime,
        own: Option<&OwnWrites>,
    ) -> ShardResult<Snapshot> {
        // A read of the newest versions waits for the writes that were prepared when it came.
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
            let through = *through.get_or_insert(state.clock);
            let is_undecided =
                state.locks.has_write(tree, range, through) || state.staged.has_undecided(tree, through);
            if is_undecided && !injected_bug!(cx.hooks(), ShardReadSkipsIntents) {
                probe!(cx.hooks(), "shards: a read waits for a prepared write");
                return Ok(None);
            }
            let mut overlays = state.staged.committed_overlays(tree, at.limit());
            overlays.retain(|_| !injected_bug!(cx.hooks(), ShardReadSkipsStaged));
            if let Some(own) = own {
                overlays.extend(state.staged.own_overlay(self.shard, span, tree, own)?);
            }
            Ok(Some(Snapshot { txn: self.begin()?, overlays, write_count: state.dead_ranges.write_count() }))
        })
        .await
    }
}
