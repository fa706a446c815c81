//! Splits and merges.
//!
//! The source copies the rows of a span to the target while it serves. It copies what has changed, freezes, copies
//! the rest, and gives the span up in one log entry. Only then does the controller let the target serve it
//! (SHARD5).

use super::rows::{AllRows, Descriptor, IncomingCopy};
use super::write::{Changes, RowId};
use super::{Leader, State};
use crate::key::BATCH_BYTES;
use crate::map::{Shard, Transfer};
use crate::message::{Activate, Attempt, GiveAway, Receive, ShardResult, Stop, StoredRow};
use crate::router::Backoff;
use crate::wait::unless;
use orrery_base::codec::Bytes;
use orrery_base::kv::{self, ReadMode};
use orrery_base::{Cx, SqlState, Timestamp, TreeId, injected_bug, probe};
use std::collections::BTreeSet;

/// The source freezes when a round has copied so few rows.
const FREEZE_ROW_COUNT: usize = 256;
/// It freezes after so many rounds if writers are faster than the copy.
const ROUND_COUNT_MAX: usize = 16;
/// A target that fails must not keep the source frozen.
const FROZEN_MICROS_MAX: u64 = 2_000_000;

/// The source's side of one attempt.
struct Sender<'a> {
    leader: &'a Leader,
    cx: &'a Cx,
    target: &'a Shard,
    attempt: Attempt,
    batch_count: u64,
    /// See [`Leader::is_broken`].
    is_broken: bool,
}

impl Drop for Sender<'_> {
    fn drop(&mut self) {
        self.leader.state.notify(|state| state.changes = None);
    }
}

impl Sender<'_> {
    async fn send(&mut self, rows: Vec<StoredRow>) -> ShardResult<()> {
        self.leader.descriptor()?;
        // The first batch makes the target forget earlier attempts, so it is sent even without rows.
        if !rows.is_empty() || self.batch_count == 0 {
            let request = Receive { attempt: self.attempt, batch: self.batch_count, rows };
            let is_taken = self.leader.router.ask_shard(self.cx, self.target, request).await?;
            // The lost source of a broken transfer may have completed it, with newer rows than these.
            if !is_taken && !self.is_broken {
                return Err(Stop::Retry);
            }
            self.batch_count += 1;
        }
        Ok(())
    }

    /// Returns how many rows had changed.
    async fn send_changes(&mut self) -> ShardResult<usize> {
        let take =
            |state: &mut State| state.changes.as_mut().map(|changes| std::mem::take(&mut changes.rows));
        let changed = self.leader.state.with(take).unwrap_or_default();
        let count = changed.len();
        let txn = self.leader.begin()?;
        let mut rows = Vec::new();
        let mut bytes = 0;
        for RowId { tree: TreeId(tree), key } in changed {
            if injected_bug!(self.cx.hooks(), ShardSkipsCatchUp) {
                break;
            }
            probe!(self.cx.hooks(), "shards: a row changes during its copy");
            let value = kv::value_of(self.cx, &*txn, TreeId(tree), &key, ReadMode::Snapshot).await?;
            bytes += key.len() + value.as_ref().map_or(0, Vec::len);
            rows.push(StoredRow { tree, key, value: value.map(Bytes::from) });
            if bytes >= BATCH_BYTES {
                self.send(std::mem::take(&mut rows)).await?;
                bytes = 0;
            }
        }
        self.send(rows).await.map(|()| count)
    }
}

impl Leader {
    pub(super) async fn give_away(
        &self,
        cx: &Cx,
        GiveAway { transfer, target }: GiveAway,
    ) -> ShardResult<Timestamp> {
        // Nobody serves the span until this is answered, so it must not wait for the deletion of the old rows.
        while self.descriptor()?.transfer < transfer.id {
            self.until(|state| Ok(state.staged.is_empty().then_some(()))).await?;
            let _maintenance = self.maintenance.enter().await;
            if self.descriptor()?.transfer < transfer.id
                && self.try_copy_and_give(cx, &transfer, &target).await?
            {
                break;
            }
        }
        Ok(self.state.with(|state| state.descriptor.horizon))
    }

    /// Whether the source or the target of a transfer replaces a lost shard. It then goes on with what is left.
    fn is_broken(&self, transfer: &Transfer) -> bool {
        self.router.map().extension.broken_transfer == Some(transfer.id)
    }

    /// Returns `false` if a transaction has staged writes (SHARD9).
    async fn try_copy_and_give(&self, cx: &Cx, transfer: &Transfer, target: &Shard) -> ShardResult<bool> {
        let Transfer { id, span, .. } = transfer;
        let descriptor = self.descriptor()?;
        // A leader of an old term may not know of the transfer before.
        if !descriptor.span.covers(span) || descriptor.span.end != span.end {
            return Err(Stop::Retry);
        }
        let is_broken = self.is_broken(transfer);
        // A shard that replaces a lost one counts its terms anew, and has a greater id.
        let term = self.term + if is_broken { self.shard << 32 } else { 0 };
        let attempt = Attempt { transfer: *id, term, number: self.router.unique_number() };
        let mut sender = Sender { leader: self, cx, target, attempt, batch_count: 0, is_broken };
        let has_begun = self.state.with(|state| {
            state.changes =
                state.staged.is_empty().then(|| Changes { span: span.clone(), rows: BTreeSet::new() });
            state.changes.is_some()
        });
        if !has_begun {
            return Ok(false);
        }
        let snapshot = self.begin()?;
        let mut rows = AllRows::of(&snapshot);
        while let Some(rows) = rows.next(cx, &snapshot, |position| span.contains(position)).await? {
            sender.send(rows).await?;
        }
        drop(snapshot);
        for _ in 0..ROUND_COUNT_MAX {
            if sender.send_changes().await? <= FREEZE_ROW_COUNT {
                break;
            }
        }
        let mut frozen = self.freeze(cx).await?;
        let finish = async {
            sender.send_changes().await?;
            self.confirm_transfer(cx, transfer).await
        };
        unless(self.router.sleep(cx, FROZEN_MICROS_MAX), finish).await.ok_or(Stop::Retry)??;
        let span = descriptor.span.without(span);
        let descriptor = Descriptor { span, transfer: *id, has_foreign_rows: true, ..descriptor };
        frozen.commit_descriptor(cx, descriptor).await.map(|()| true)
    }

    /// A lost target may come back after its replacement was made, and take the copy. The source must keep its span then (SHARD10).
    async fn confirm_transfer(&self, cx: &Cx, transfer: &Transfer) -> ShardResult<()> {
        let mut backoff = Backoff::for_metadata();
        while !self.router.fetch_map(cx).await? {
            backoff.pause(&self.router, cx).await?;
        }
        if self.router.map().transfer.as_ref() == Some(transfer)
            || injected_bug!(cx.hooks(), ShardGivesToReplaced)
        {
            return Ok(());
        }
        probe!(cx.hooks(), "shards: a copy has gone to a shard that was replaced");
        Err(Stop::fail(SqlState::CANNOT_CONNECT_NOW, "a shard of the transfer was replaced"))
    }

    /// Answers whether the rows were taken.
    pub(super) async fn receive(
        &self,
        cx: &Cx,
        Receive { attempt, batch: number, rows }: Receive,
    ) -> ShardResult<bool> {
        let _maintenance = self.maintenance.enter().await;
        let mut descriptor = self.descriptor()?;
        match descriptor.incoming {
            _ if attempt.transfer <= descriptor.transfer => return Ok(false),
            Some(copy) if copy.attempt > attempt => return Ok(false),
            Some(copy) if copy.attempt == attempt && number < copy.batch_count => return Ok(true),
            Some(copy) if copy.attempt == attempt && number == copy.batch_count => {}
            _ if number > 0 => return Err(Stop::Retry),
            _ if descriptor.has_foreign_rows => {
                probe!(cx.hooks(), "shards: a copy begins among old rows");
                self.delete_foreign_rows(cx).await?;
            }
            _ => {}
        }
        descriptor.incoming = Some(IncomingCopy { attempt, batch_count: number + 1 });
        descriptor.has_foreign_rows = true;
        let mut permit = self.permit(None).await?;
        let batch = permit.batch()?;
        rows.iter().try_for_each(|row| batch.copy(row))?;
        permit.commit_descriptor(cx, batch, descriptor).await.map(|()| true)
    }

    pub(super) async fn activate(
        &self,
        cx: &Cx,
        Activate { transfer, horizon }: Activate,
    ) -> ShardResult<()> {
        let _maintenance = self.maintenance.enter().await;
        let old = self.descriptor()?;
        if old.transfer >= transfer.id {
            return Ok(());
        }
        let has_copy = old.incoming.is_some_and(|copy| copy.attempt.transfer == transfer.id);
        if transfer.source.is_some() && !has_copy {
            if !self.is_broken(&transfer) {
                return Err(Stop::Retry);
            }
            // What the shard has of these positions is from an earlier time.
            self.delete_foreign_rows(cx).await?;
        }
        let descriptor = Descriptor {
            span: old.span.with(&transfer.span),
            transfer: transfer.id,
            horizon: old.horizon.max(horizon),
            incoming: None,
            has_foreign_rows: false,
        };
        self.freeze(cx).await?.commit_descriptor(cx, descriptor).await
    }

    /// The caller holds the maintenance lock.
    pub(super) async fn delete_foreign_rows(&self, cx: &Cx) -> ShardResult<()> {
        let span = self.descriptor()?.span;
        let snapshot = self.begin()?;
        let mut rows = AllRows::of(&snapshot);
        while let Some(rows) = rows.next(cx, &snapshot, |position| !span.contains(position)).await? {
            let mut permit = self.permit(None).await?;
            let batch = permit.batch()?;
            rows.into_iter().try_for_each(|row| batch.copy(&StoredRow { value: None, ..row }))?;
            permit.commit(cx, batch, |_| {}).await?;
        }
        Ok(())
    }
}
