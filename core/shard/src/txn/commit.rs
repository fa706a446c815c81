//! Two-phase commit, as the coordinator drives it. The coordinator logs nothing: a shard that misses the outcome
//! asks the primary participant.

use super::staging::Staging;
use super::{Coordinator, State, send};
use crate::key::{BATCH_BYTES, Decision, Item, Keyed, Primary};
use crate::message::{Commit, Prepare, Resolve, wrong_reply};
use crate::router::Backoff;
use orrery_base::codec::Stored;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, buggify, injected_bug, probe};
use orrery_store::sharded::MetadataCommit;

/// How often a commit may reach the primary participant after its deadline.
const LATE_COUNT_MAX: usize = 8;

/// One commit under way.
struct TwoPhaseCommit<'a> {
    txn: &'a Coordinator,
    cx: &'a Cx,
    metadata: Option<&'a MetadataCommit>,
    primary: Primary,
    unprepared: Vec<Item>,
    /// The items that may be prepared, without their values.
    prepared: Vec<Item>,
    /// A transaction that has staged writes has no items.
    staging: Option<Staging>,
    /// SHARD2
    min_commit_time: Timestamp,
    /// The primary participant was asked to commit, with this deadline at the latest.
    deadline: Option<Timestamp>,
}

impl Coordinator {
    /// Returns the commit time. Errors: 08007 if the outcome is unknown. After any other, such as 40001 or 57P03,
    /// nothing was committed.
    pub async fn commit(&self, cx: &Cx) -> Result<Timestamp> {
        self.commit_with(cx, None).await
    }

    pub(super) async fn commit_with(&self, cx: &Cx, metadata: Option<&MetadataCommit>) -> Result<Timestamp> {
        self.give_back_unclaimed(0);
        if lock(&self.state).staging.is_some() {
            Box::pin(self.stage(cx, 0)).await?;
        }
        let State { buffer, staging, seen, .. } = std::mem::take(&mut *lock(&self.state));
        let primary = match staging.as_ref().map(|staging| &staging.first_key).or(buffer.first_key()) {
            _ if metadata.is_some_and(MetadataCommit::must_decide) => Primary::Metadata {},
            Some(key) => Primary::Shard { position: key.position() },
            None => return Ok(seen),
        };
        let mut commit = TwoPhaseCommit {
            txn: self,
            cx,
            metadata,
            primary,
            unprepared: buffer.into_items(),
            prepared: Vec::new(),
            staging,
            min_commit_time: seen,
            deadline: None,
        };
        let outcome = match commit.decide().await {
            Err(error) => Box::pin(commit.find_outcome(error)).await?,
            committed => committed,
        };
        commit.resolve(Decision::of(outcome.as_ref().ok().copied())).await;
        outcome
    }

    /// The time of new snapshots on this node.
    pub(super) fn published(&self) -> Timestamp {
        self.router.metadata.as_ref().map_or(Timestamp::ZERO, |metadata| metadata.published())
    }

    /// Waits until new snapshots, here and on the metadata leader, have reached a time of a shard.
    pub(super) async fn reach(&self, cx: &Cx, time: Timestamp) -> Result<()> {
        if self.published() < time { self.refresh(cx, time).await } else { Ok(()) }
    }

    /// Does what [`Coordinator::reach`] does, and in any case takes a new time from the metadata leader.
    pub(super) async fn refresh(&self, cx: &Cx, time: Timestamp) -> Result<()> {
        let is_leading = self.router.metadata_member().is_some_and(|member| member.is_leading());
        if !is_leading || self.publish(cx, time).await.is_err() {
            self.router.follow_leader(cx).await?;
        }
        if self.published() < time { self.router.catch_up(cx).await.map(drop) } else { Ok(()) }
    }

    /// On the metadata leader, returns a time from `min_time` on that new snapshots have reached.
    async fn publish(&self, cx: &Cx, min_time: Timestamp) -> Result<Timestamp> {
        let member = self.router.metadata_member().ok_or_else(wrong_reply)?;
        let mut backoff = Backoff::for_metadata();
        loop {
            match member.close_time(cx, min_time).await {
                // The leader hands over, and goes on leading if that fails.
                Err(_) if member.is_leading() => backoff.pause(&self.router, cx).await?,
                closed => return closed.map(|closed| closed.time),
            }
        }
    }
}

impl TwoPhaseCommit<'_> {
    async fn decide(&mut self) -> Result<Timestamp> {
        let Coordinator { router, id: txn, .. } = self.txn;
        let cx = self.cx;
        if let Some(staging) = &self.staging {
            let prepared_at = Box::pin(staging.prepare(router, cx, *txn, &self.primary)).await?;
            self.min_commit_time = self.min_commit_time.max(prepared_at);
        }
        let mut backoff = Backoff::default();
        let mut late_count = 0;
        while late_count < LATE_COUNT_MAX {
            self.prepare_secondaries().await?;
            let deadline = self.next_deadline(late_count > 0).await?;
            self.deadline = self.deadline.max(Some(deadline));
            let Primary::Shard { position } = &self.primary else {
                probe!(cx.hooks(), "shards: the metadata group decides");
                let metadata = self.metadata.expect("the metadata group is the primary participant");
                return Box::pin(metadata.decide(cx, &txn.to_bytes(), self.min_commit_time)).await;
            };
            let request = Commit {
                txn: *txn,
                primary: position.clone(),
                items: self.unprepared.clone(),
                min_commit_time: self.min_commit_time,
                deadline,
            };
            match router.try_at(cx, position, request).await? {
                Some(Some(Decision::Commit { time })) => return Ok(time),
                Some(Some(Decision::Abort {})) => break,
                Some(None) => late_count += 1,
                None => backoff.pause(router, cx).await?,
            }
        }
        Err(Error::new(
            SqlState::SERIALIZATION_FAILURE,
            "could not commit, because this node did not reach a shard in time",
        ))
    }

    /// Returns the latest time that the locks in the metadata group protect. It also raises the least commit
    /// time, since time travel must not find the commit at the time of an old snapshot.
    async fn next_deadline(&mut self, was_late: bool) -> Result<Timestamp> {
        let Some(metadata) = self.metadata else { return Ok(Timestamp::MAX) };
        let txn = self.txn;
        if metadata.uses_leases() {
            self.min_commit_time = self.min_commit_time.max(txn.published());
            let after = self.deadline.filter(|_| was_late).unwrap_or(self.min_commit_time);
            return txn.all.leases.deadline(self.cx, txn.number, after).await;
        }
        self.min_commit_time = txn.publish(self.cx, self.min_commit_time).await?;
        metadata.deadline()
    }

    /// Prepares the items that do not go to the primary participant with the decision.
    async fn prepare_secondaries(&mut self) -> Result<()> {
        let Coordinator { router, id: txn, .. } = self.txn;
        let hooks = self.cx.hooks();
        let map = router.map();
        let primary_index = match &self.primary {
            Primary::Shard { position } => Some(map.shard_index(position)),
            Primary::Metadata {} => None,
        };
        let mut free_bytes =
            if buggify!(hooks, "shards: the primary prepares too") { 0 } else { BATCH_BYTES };
        let is_secondary = |item: &mut Item| {
            let fits =
                primary_index == Some(map.shard_index_of(&item.key)) && item.byte_count() <= free_bytes;
            free_bytes -= if fits { item.byte_count() } else { 0 };
            !fits
        };
        let items = Vec::from_iter(self.unprepared.extract_if(.., is_secondary));
        if items.is_empty() {
            return Ok(());
        }
        self.prepared.extend(items.iter().map(|item| Item::naming(item.key.clone())));
        let request = |items| Prepare { txn: *txn, primary: self.primary.clone(), items };
        let prepare_times = Box::pin(send::all(router, self.cx, items, request)).await?;
        for prepared in prepare_times.iter().filter(|_| !injected_bug!(hooks, ShardCommitsBelowPrepare)) {
            self.min_commit_time = self.min_commit_time.max(prepared.answer);
        }
        Ok(())
    }

    /// After a failure, an earlier request to commit may have succeeded, or may still (SHARD1). Errors: 08007.
    async fn find_outcome(&self, error: Error) -> Result<Result<Timestamp>> {
        let is_in_doubt = error.code() == SqlState::TRANSACTION_RESOLUTION_UNKNOWN;
        let may_commit = (self.primary != Primary::Metadata {} || is_in_doubt)
            && !injected_bug!(self.cx.hooks(), ShardReportsFailure);
        let Some(deadline) = self.deadline.filter(|_| may_commit) else { return Ok(Err(error)) };
        let cause = match self.txn.router.abort(self.cx, self.txn.id, &self.primary).await {
            Ok(Decision::Abort {}) if is_in_doubt => {
                let message = "could not commit, because the cluster's leader has changed";
                return Ok(Err(Error::new(SqlState::SERIALIZATION_FAILURE, message)));
            }
            Ok(decision) => return Ok(decision.commit_time().ok_or(error)),
            Err(cause) => cause,
        };
        if self.metadata.is_some_and(MetadataCommit::uses_leases) {
            self.txn.all.leases.record_unknown_commit(deadline);
        } else if self.metadata.is_some() {
            // The table locks are about to go. Whoever gets them must see the commit, or prevent it (TIME3). If
            // this fails, the next leader's fence does that.
            drop(self.txn.publish(self.cx, deadline).await);
        }
        let message = format!("the outcome of the transaction is unknown: {}", cause.message());
        Err(Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message))
    }

    /// Tells the participants of the decision.
    async fn resolve(mut self, decision: Decision) {
        let Coordinator { router, id: txn, .. } = self.txn;
        let txn = *txn;
        match (&self.staging, decision) {
            // The locks last until the writes are applied, so the client should not go on before that.
            (Some(staging), Decision::Commit { .. }) => {
                Box::pin(staging.resolve(router, self.cx, txn, decision)).await
            }
            (Some(staging), Decision::Abort {}) => self.txn.discard_staged_later(staging),
            (None, Decision::Commit { .. }) => {}
            // The primary participant has only the locks.
            (None, Decision::Abort {}) => {
                self.prepared.extend(self.unprepared.into_iter().map(|item| Item::naming(item.key)))
            }
        }
        send::in_background(router, self.prepared, move |items| Resolve { txn, decision, items });
    }
}
