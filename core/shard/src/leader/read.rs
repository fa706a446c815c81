//! Reads of one key, and row locks.

use super::locks::EntryState;
use super::rows::{self, Version};
use super::{Leader, State, end_of_read_lease};
use crate::key::{Grant, Item, Key, TxnId};
use crate::message::{Found, LockRequest, ReadTime, Reply, Served, Stop};
use orrery_base::kv::{KeyRange, ReadMode};
use orrery_base::sharding::Span;
use orrery_base::{Cx, SqlState, TreeId, injected_bug, probe};
use orrery_store::Txn;
use std::ops::Bound;
use std::sync::Arc;

impl Leader {
    pub(super) async fn get(&self, cx: &Cx, key: &Key, at: ReadTime) -> Served {
        self.confirm(cx, at).await?;
        self.read_key(cx, key, at, None).await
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
            Some(token) => {
                self.read_key(cx, &key, ReadTime { snapshot, is_current: true }, Some(token)).await
            }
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

    async fn read_key(&self, cx: &Cx, key: &Key, at: ReadTime, token: Option<u64>) -> Served {
        let only = || Bound::Included(key.bytes.0.to_vec());
        let range = KeyRange { start: only(), end: only() };
        let txn = self.snapshot(cx, &Span::point(key.position()), (key.tree, &range), at).await?;
        self.state.with(|it| it.meter.record(key.route, &key.bytes.0));
        let newest = rows::read(cx, &txn, TreeId(key.tree), &key.bytes.0, ReadMode::Snapshot).await?;
        let (time, value) = Version::at(cx, &txn, newest, at.limit())
            .await?
            .map(|it| (it.time, it.value))
            .unwrap_or_default();
        Ok(Reply::Value {
            found: Found { value, time, grant: token.map(|token| (token, self.state.with(|it| it.clock))) },
        })
    }

    /// Keeps later commits after the snapshot (SHARD2), and makes sure that no other leader has any that the read must see.
    pub(super) async fn confirm(&self, cx: &Cx, at: ReadTime) -> Served<()> {
        let (clock, confirmed) = self.state.with(|state| {
            if !injected_bug!(cx.hooks(), ShardCommitsBelowRead) {
                state.clock = state.clock.max(at.snapshot);
            }
            (state.clock, state.confirmed)
        });
        if at.snapshot > confirmed && !injected_bug!(cx.hooks(), ShardReadsUnconfirmed) {
            let ended = self.state.until(|it| it.has_ended.then_some(()));
            crate::wait::unless(ended, self.member.read_index(cx)).await.ok_or(Stop::Retry)??;
            if self.member.leading_term() != Some(self.term) {
                return Err(Stop::Retry);
            }
            self.state.with(|it| it.confirmed = it.confirmed.max(end_of_read_lease(&self.router, clock)));
        }
        Ok(())
    }

    /// A snapshot of the store with every commit that the read may see (SHARD3).
    pub(super) async fn snapshot(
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
