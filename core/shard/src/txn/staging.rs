//! The coordinator's side of a large transaction, which moves its writes and locks into the shards while it runs.
//! `leader::staged` describes the shards' side.

use super::{Coordinator, State, send};
use crate::host::METADATA;
use crate::key::{Decision, Key, Primary, Rollback, TxnId};
use crate::message::{
    OwnWrites, PrepareStaged, Request, Resolve, ShardRequest, Stage, StagedShare, UnlockStaged,
};
use crate::router::Router;
use orrery_base::task::{join_all, lock};
use orrery_base::{Cx, Error, Result, Timestamp, buggify, stored};
use std::collections::BTreeMap;

/// A transaction flushes when it has this part of the memory that it may take, since a statement looks only
/// between its rows.
const FLUSH_SHARE: usize = 4;
/// A larger flush would save no more time.
const FLUSH_BYTES_MAX: usize = 16 << 20;

#[derive(Clone)]
pub(super) struct Staging {
    /// The key whose shard logs the decision.
    pub first_key: Key,
    pub flush_count: u32,
    item_count: u64,
    shards: BTreeMap<u64, StagedShare>,
    rollbacks: Vec<Rollback>,
    /// No staged write that counts has an earlier mark.
    first_write_mark: Option<u32>,
    /// None has a later mark than this.
    last_write_mark: Option<u32>,
    /// No staged lock that counts has a later mark.
    last_lock_mark: Option<u32>,
    /// A flush has begun and not succeeded, so the shards may lack writes.
    is_incomplete: bool,
}

stored!(Staging {
    first_key,
    flush_count,
    item_count,
    shards,
    rollbacks,
    first_write_mark,
    last_write_mark,
    last_lock_mark,
    is_incomplete
});

impl Staging {
    /// Returns whether a staged write may have been undone.
    pub fn undo_writes_from(&mut self, mark: u32) -> bool {
        if self.last_write_mark < Some(mark) {
            return false;
        }
        self.first_write_mark = self.first_write_mark.filter(|first| *first < mark);
        self.last_write_mark = self.first_write_mark.map(|_| mark - 1);
        self.rollbacks.retain(|rollback| rollback.from_mark < mark);
        self.rollbacks.push(Rollback { from_mark: mark, through_flush: self.flush_count });
        true
    }

    pub fn may_have_writes(&self) -> bool {
        self.last_write_mark.is_some() || self.is_incomplete
    }

    fn check_complete(&self) -> Result<()> {
        if self.is_incomplete { Err(staged_writes_lost()) } else { Ok(()) }
    }

    /// Prepares in all shards, and returns the least commit time. Errors: 40001, 57P03.
    pub async fn prepare(
        &self,
        router: &Router,
        cx: &Cx,
        txn: TxnId,
        primary: &Primary,
    ) -> Result<Timestamp> {
        self.check_complete()?;
        let request = PrepareStaged { txn, primary: primary.clone(), rollbacks: self.rollbacks.clone() };
        let prepared = self.ask_shards(router, cx, request).await?;
        // A shard that took the transaction for abandoned has dropped the earlier flushes (SHARD4).
        if prepared.iter().map(|shard| shard.item_count).sum::<u64>() != self.item_count {
            return Err(staged_writes_lost());
        }
        Ok(prepared.iter().map(|shard| shard.min_commit_time).max().unwrap_or_default())
    }

    /// Has the shards apply or discard the writes. One that misses this finds the transaction abandoned.
    pub async fn resolve(&self, router: &Router, cx: &Cx, txn: TxnId, decision: Decision) {
        let outcome = self.ask_shards(router, cx, Resolve { txn, decision, items: Vec::new() }).await;
        router.record_job(cx, "end of a large transaction", outcome);
    }

    async fn ask_shards<R>(&self, router: &Router, cx: &Cx, request: R) -> Result<Vec<R::Answer>>
    where
        R: Request<Encoded = ShardRequest>,
    {
        // A transaction that has moved here may know a later map.
        if self.shards.keys().last().is_some_and(|last| *last > router.map().last_id) {
            router.fetch_map(cx).await?;
        }
        let map = router.map();
        let mut calls = Vec::new();
        for id in self.shards.keys() {
            calls.push(router.ask_shard(cx, map.shard(*id).ok_or_else(staged_writes_lost)?, request.clone()));
        }
        join_all(calls).await.into_iter().collect()
    }
}

impl State {
    /// What a read needs to see the staged writes below a mark. Errors: 40001 if some are lost.
    pub(super) fn own_writes(&self, txn: TxnId, mark_limit: u32) -> Result<Option<OwnWrites>> {
        let Some(staging) = &self.staging else { return Ok(None) };
        staging.check_complete()?;
        Ok(Some(OwnWrites {
            txn,
            shards: staging.shards.clone(),
            rollbacks: staging.rollbacks.clone(),
            mark_limit,
        }))
    }

    pub(super) fn flush_count(&self) -> u32 {
        self.staging.as_ref().map_or(0, |staging| staging.flush_count)
    }
}

impl Coordinator {
    fn flush_bytes(&self) -> usize {
        FLUSH_BYTES_MAX.min(self.router.config.txn_bytes_max / FLUSH_SHARE)
    }

    /// Whether the writes and locks should leave memory.
    pub fn needs_flush(&self) -> bool {
        let bytes = lock(&self.state).buffer.byte_count();
        let is_due = bytes >= self.flush_bytes()
            || bytes > 0 && buggify!(self.router.hooks, "shards: a small transaction is staged");
        is_due && self.router.members_are_upgraded()
    }

    /// Stages the writes and locks in their shards. After an error, the transaction can only roll back.
    /// Errors: 40001, 57P03, 57014, 54000, 72000.
    pub async fn flush(&self, cx: &Cx) -> Result<()> {
        self.stage(cx, self.flush_bytes() / 2).await
    }

    pub(super) async fn stage(&self, cx: &Cx, kept_bytes_max: usize) -> Result<()> {
        let (flush, items) = {
            let State { buffer, staging, .. } = &mut *lock(&self.state);
            let Some(first_key) = buffer.first_key() else { return Ok(()) };
            let staging = staging.get_or_insert_with(|| Staging {
                first_key: first_key.clone(),
                flush_count: 0,
                item_count: 0,
                shards: BTreeMap::new(),
                rollbacks: Vec::new(),
                first_write_mark: None,
                last_write_mark: None,
                last_lock_mark: None,
                is_incomplete: false,
            });
            staging.check_complete()?;
            staging.first_write_mark = staging.first_write_mark.or(buffer.first_write_mark());
            staging.last_write_mark = staging.last_write_mark.max(buffer.last_write_mark());
            staging.last_lock_mark = staging.last_lock_mark.max(buffer.last_lock_mark());
            let items = buffer.take_for_staging(staging.item_count, kept_bytes_max);
            staging.item_count += items.len() as u64;
            staging.flush_count += 1;
            staging.is_incomplete = true;
            (staging.flush_count, items)
        };
        let txn = self.id;
        let answers = send::all(&self.router, cx, items, |items| Stage { txn, flush, items }).await?;
        if let Some(staging) = &mut lock(&self.state).staging {
            for send::Answered { shard, item_count, answer: span } in answers {
                let share = staging.shards.entry(shard).or_default();
                share.item_count += item_count as u64;
                if !share.spans.contains(&span) {
                    share.spans.push(span);
                }
            }
            staging.is_incomplete = false;
        }
        Ok(())
    }

    /// Has the shards release the staged locks from a mark on. Where that fails, they last until the transaction ends.
    pub(super) fn unlock_staged_later(&self, mark: u32) {
        let staging = {
            let mut state = lock(&self.state);
            let Some(staging) = state.staging.as_mut().filter(|staging| staging.last_lock_mark >= Some(mark))
            else {
                return;
            };
            staging.last_lock_mark = mark.checked_sub(1);
            staging.clone()
        };
        let rollback = Rollback { from_mark: mark, through_flush: staging.flush_count };
        let request = UnlockStaged { txn: self.id, rollback };
        let router = self.router.clone();
        self.router.spawn(METADATA, |cx| async move {
            let outcome = staging.ask_shards(&router, &cx, request).await;
            router.record_job(&cx, "release of a large transaction's locks", outcome);
        });
    }

    pub(super) fn discard_staged_later(&self, staging: &Staging) {
        let staging = staging.clone();
        let router = self.router.clone();
        let txn = self.id;
        self.router
            .spawn(METADATA, |cx| async move { staging.resolve(&router, &cx, txn, Decision::ABORT).await });
    }
}

fn staged_writes_lost() -> Error {
    Error::transaction_lost("the shards do not have all changes of this large transaction")
        .with_hint("Roll it back, and run it again.")
}
