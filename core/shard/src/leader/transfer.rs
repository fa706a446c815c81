//! Splits and merges. The source copies the rows of a span to the target while it serves, copies what has changed, freezes, copies the rest, and
//! gives the span up in one log entry. Only then does the controller let the target serve it (SHARD5).

use super::Leader;
use super::rows::{AllRows, Descriptor};
use super::write::Changes;
use crate::key::BATCH_BYTES;
use crate::map::{Shard, Transfer};
use crate::message::{Attempt, Reply, Request, Served, Stop, StoredRow};
use crate::wait::unless;
use orrery_base::codec::Bytes;
use orrery_base::kv::{self, ReadMode};
use orrery_base::{Cx, Timestamp, injected_bug, probe};

/// The source freezes when a round has copied so few rows,
const FREEZE_ROW_COUNT: usize = 256;
/// or after so many rounds, if writers are faster than the copy.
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
}

impl Drop for Sender<'_> {
    fn drop(&mut self) {
        self.leader.state.with(|it| it.changes = None);
    }
}

impl Sender<'_> {
    async fn send(&mut self, rows: Vec<StoredRow>) -> Served<()> {
        self.leader.descriptor()?;
        // The first batch makes the target forget earlier attempts.
        if !rows.is_empty() || self.batch_count == 0 {
            let request = Request::Receive { attempt: self.attempt, batch: self.batch_count, rows };
            let Reply::Done {} = self.leader.router.ask_shard(self.cx, self.target, request).await? else {
                return Err(Stop::Retry);
            };
            self.batch_count += 1;
        }
        Ok(())
    }

    /// Returns how many rows had changed.
    async fn send_changes(&mut self) -> Served<usize> {
        let keys = self
            .leader
            .state
            .with(|it| it.changes.as_mut().map(|it| std::mem::take(&mut it.keys)))
            .unwrap_or_default();
        let (txn, count, mut rows, mut bytes) = (self.leader.begin()?, keys.len(), Vec::new(), 0);
        for (tree, key) in keys.into_iter().filter(|_| !injected_bug!(self.cx.hooks(), ShardSkipsCatchUp)) {
            probe!(self.cx.hooks(), "shards: a row changes during its copy");
            let value = kv::value_of(self.cx, &*txn, tree, &key, ReadMode::Snapshot).await?;
            bytes += key.len() + value.as_ref().map_or(0, Vec::len);
            rows.push(StoredRow {
                tree: tree.0,
                key: Bytes(key.into()),
                value: value.map(|it| Bytes(it.into())),
            });
            if bytes >= BATCH_BYTES {
                self.send(std::mem::take(&mut rows)).await?;
                bytes = 0;
            }
        }
        self.send(rows).await.map(|()| count)
    }
}

impl Leader {
    /// Answers with the horizon of the span.
    pub(super) async fn transfer(&self, cx: &Cx, transfer: &Transfer, target: &Shard) -> Served {
        // Nobody serves the span until this is answered, so it must not wait for the deletion of the old rows.
        if self.descriptor()?.transfer < transfer.id {
            let _maintenance = self.maintenance.enter().await;
            if self.descriptor()?.transfer < transfer.id {
                self.give_away(cx, transfer, target).await?;
            }
        }
        Ok(Reply::Time { time: self.state.with(|it| it.descriptor.horizon) })
    }

    async fn give_away(&self, cx: &Cx, Transfer { id, span, .. }: &Transfer, target: &Shard) -> Served<()> {
        let descriptor = self.descriptor()?;
        // A leader of an old term may not know of the transfer before.
        if !descriptor.span.covers(span) || descriptor.span.end != span.end {
            return Err(Stop::Retry);
        }
        let attempt = Attempt { transfer: *id, term: self.term, number: self.router.unique_number() };
        let mut sender = Sender { leader: self, cx, target, attempt, batch_count: 0 };
        self.state.with(|it| it.changes = Some(Changes { span: span.clone(), keys: Default::default() }));
        let snapshot = self.begin()?;
        let mut rows = AllRows::of(&snapshot);
        while let Some(rows) = rows.next(cx, &snapshot, |it| span.contains(it)).await? {
            sender.send(rows).await?;
        }
        drop(snapshot);
        for _ in 0..ROUND_COUNT_MAX {
            if sender.send_changes().await? <= FREEZE_ROW_COUNT {
                break;
            }
        }
        let mut frozen = self.freeze(cx).await?;
        unless(self.router.sleep(cx, FROZEN_MICROS_MAX), sender.send_changes())
            .await
            .ok_or(Stop::Retry)??;
        let descriptor = Descriptor {
            span: descriptor.span.without(span),
            transfer: *id,
            has_foreign_rows: true,
            ..descriptor
        };
        frozen.0.commit_descriptor(cx, frozen.0.batch()?, descriptor).await
    }

    pub(super) async fn receive(
        &self,
        cx: &Cx,
        attempt: Attempt,
        number: u64,
        rows: Vec<StoredRow>,
    ) -> Served {
        let _maintenance = self.maintenance.enter().await;
        let mut descriptor = self.descriptor()?;
        match descriptor.incoming {
            _ if attempt.transfer <= descriptor.transfer => return Ok(Reply::Refused {}),
            Some((current, _)) if current > attempt => return Ok(Reply::Refused {}),
            Some((current, count)) if current == attempt && number < count => return Ok(Reply::Done {}),
            Some((current, count)) if current == attempt && number == count => {}
            _ if number > 0 => return Err(Stop::Retry),
            _ if descriptor.has_foreign_rows => {
                probe!(cx.hooks(), "shards: a copy begins among old rows");
                self.delete_foreign_rows(cx).await?;
            }
            _ => {}
        }
        (descriptor.incoming, descriptor.has_foreign_rows) = (Some((attempt, number + 1)), true);
        let mut permit = self.permit(None).await?;
        let batch = permit.batch()?;
        rows.iter().try_for_each(|it| batch.copy(it))?;
        permit.commit_descriptor(cx, batch, descriptor).await.map(|()| Reply::Done {})
    }

    pub(super) async fn activate(&self, cx: &Cx, transfer: &Transfer, horizon: Timestamp) -> Served {
        let _maintenance = self.maintenance.enter().await;
        let old = self.descriptor()?;
        if old.transfer < transfer.id {
            if transfer.source.is_some() && old.incoming.is_none_or(|it| it.0.transfer != transfer.id) {
                return Err(Stop::Retry);
            }
            let (span, horizon) = (old.span.with(&transfer.span), old.horizon.max(horizon));
            let descriptor =
                Descriptor { span, transfer: transfer.id, horizon, incoming: None, has_foreign_rows: false };
            let mut frozen = self.freeze(cx).await?;
            frozen.0.commit_descriptor(cx, frozen.0.batch()?, descriptor).await?;
        }
        Ok(Reply::Done {})
    }

    /// The caller holds the maintenance lock.
    pub(super) async fn delete_foreign_rows(&self, cx: &Cx) -> Served<()> {
        let (span, snapshot) = (self.descriptor()?.span, self.begin()?);
        let mut rows = AllRows::of(&snapshot);
        while let Some(rows) = rows.next(cx, &snapshot, |it| !span.contains(it)).await? {
            let mut permit = self.permit(None).await?;
            let batch = permit.batch()?;
            rows.into_iter().try_for_each(|it| batch.copy(&StoredRow { value: None, ..it }))?;
            permit.commit(cx, batch, |_| {}).await?;
        }
        Ok(())
    }
}
