//! Two-phase commit, as the coordinator drives it. The coordinator logs nothing: a shard that misses the outcome asks the anchor.

use super::Coordinator;
use crate::key::{Anchor, BATCH_BYTES, Item, take_batch};
use crate::message::{Reply, Request};
use crate::router::{Backoff, Router};
use crate::wait::join_all;
use orrery_base::codec::Stored;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, buggify, injected_bug, probe};
use orrery_store::sharded::HomeCommit;
use std::collections::BTreeMap;

/// How often a commit may reach its anchor after its deadline.
const LATE_COUNT_MAX: usize = 8;

/// Sends each item to its shard until that has taken it. Returns the latest time among the replies.
pub(super) async fn send_items(
    router: &Router,
    cx: &Cx,
    mut items: Vec<Item>,
    request: &(dyn Fn(Vec<Item>) -> Request + Sync),
) -> Result<Timestamp> {
    let (mut latest, mut backoff) = (Timestamp::ZERO, Backoff::default());
    loop {
        let (map, mut by_shard, count) = (router.map(), BTreeMap::<usize, Vec<Item>>::new(), items.len());
        items.drain(..).for_each(|it| by_shard.entry(map.place_of(&it.key.position())).or_default().push(it));
        for sent in
            join_all(by_shard.into_values().map(|it| send_to_one(router, cx, it, request)).collect()).await
        {
            let (time, unsent) = sent?;
            latest = latest.max(time);
            items.extend(unsent);
        }
        if items.is_empty() {
            return Ok(latest);
        } else if items.len() < count {
            backoff = Backoff::default();
        }
        backoff.pause(router, cx).await?;
    }
}

/// Stops at the first batch that must be routed again, and returns the items from there on.
async fn send_to_one(
    router: &Router,
    cx: &Cx,
    items: Vec<Item>,
    request: &(dyn Fn(Vec<Item>) -> Request + Sync),
) -> Result<(Timestamp, Vec<Item>)> {
    let (mut items, mut latest) = (items.into_iter(), Timestamp::ZERO);
    while let batch = take_batch(&mut items, Item::byte_count)
        && let Some(first) = batch.first()
    {
        let request = request(batch.clone());
        let is_skipped =
            matches!(request, Request::Prepare { .. }) && injected_bug!(cx.hooks(), ShardCommitsHalf);
        match router.try_at(cx, &first.key.position(), request).await? {
            Some(Reply::Time { time }) => latest = latest.max(time),
            None if !is_skipped => return Ok((latest, batch.into_iter().chain(items).collect())),
            _ => {}
        }
    }
    Ok((latest, Vec::new()))
}

/// One commit under way.
struct Commit<'a> {
    txn: &'a Coordinator,
    cx: &'a Cx,
    home: Option<&'a HomeCommit>,
    anchor: Anchor,
    unprepared: Vec<Item>,
    /// The items that may be prepared, without their values.
    prepared: Vec<Item>,
    /// SHARD2
    least: Timestamp,
    /// The anchor was asked to commit, with this deadline at the latest.
    deadline: Option<Timestamp>,
}

impl Coordinator {
    /// Returns the commit time. Errors: 08007 if the outcome is unknown. After any other, such as 40001 or 57P03, nothing was committed.
    pub async fn commit(&self, cx: &Cx) -> Result<Timestamp> {
        self.commit_with(cx, None).await
    }

    pub(super) async fn commit_with(&self, cx: &Cx, home: Option<&HomeCommit>) -> Result<Timestamp> {
        let mut state = std::mem::take(&mut *lock(&self.state));
        let items = state.take_items();
        let anchor = match state.written.first().or(state.locked.first()) {
            _ if home.is_some_and(HomeCommit::must_decide) => None,
            Some((_, key)) => Some(key.position()),
            None => return Ok(state.seen),
        };
        let mut commit = Commit {
            txn: self,
            cx,
            home,
            anchor,
            unprepared: items,
            prepared: Vec::new(),
            least: state.seen,
            deadline: None,
        };
        let outcome = match commit.decide().await {
            Err(error) => commit.find_outcome(error).await?,
            committed => committed,
        };
        let (txn, verdict) = (self.id, outcome.as_ref().ok().copied());
        commit.prepared.extend(commit.unprepared.iter().filter(|_| verdict.is_none()).map(bare));
        self.send_later(commit.prepared, move |items| Request::Resolve { txn, verdict, items });
        outcome
    }

    /// The time of new snapshots on this node.
    pub(super) fn published(&self) -> Timestamp {
        self.router.home.as_ref().map_or(Timestamp::ZERO, |it| it.published())
    }

    /// Waits until those, and the ones on the home's leader, have reached a time of a shard.
    pub(super) async fn reach(&self, cx: &Cx, time: Timestamp) -> Result<()> {
        if self.published() < time { self.refresh(cx, time).await } else { Ok(()) }
    }

    /// The same, and in any case takes a new time from the leader.
    pub(super) async fn refresh(&self, cx: &Cx, time: Timestamp) -> Result<()> {
        if self.publish(cx, time).await.is_err() {
            self.router.follow_leader(cx).await?;
        }
        if self.published() < time { self.router.catch_up(cx).await.map(drop) } else { Ok(()) }
    }

    /// On the home's leader, returns a time from `least` on that new snapshots have reached.
    pub(super) async fn publish(&self, cx: &Cx, least: Timestamp) -> Result<Timestamp> {
        let (home, mut backoff) =
            (self.router.home_member().ok_or_else(crate::message::wrong_reply)?, Backoff::default());
        loop {
            match home.close_time(cx, least).await {
                // It hands over, and goes on leading if that fails.
                Err(_) if home.is_leading() => backoff.pause(&self.router, cx).await?,
                closed => return closed.map(|it| it.time),
            }
        }
    }
}

impl Commit<'_> {
    async fn decide(&mut self) -> Result<Timestamp> {
        let (router, cx, txn) = (&self.txn.router, self.cx, self.txn.id);
        let (mut backoff, mut late_count) = (Backoff::default(), 0);
        while late_count < LATE_COUNT_MAX {
            self.prepare_others().await?;
            let deadline = self.next_deadline(late_count > 0).await?;
            self.deadline = self.deadline.max(Some(deadline));
            let Some(anchor) = &self.anchor else {
                probe!(cx.hooks(), "shards: the home decides");
                return self.home.expect("it is the anchor").decide(cx, &txn.to_bytes(), self.least).await;
            };
            let request = Request::Commit {
                txn,
                anchor: anchor.clone(),
                items: self.unprepared.clone(),
                least: self.least,
                deadline,
            };
            match router.try_at(cx, anchor, request).await? {
                Some(Reply::Verdict { verdict: Some(time) }) => return Ok(time),
                Some(Reply::Verdict { verdict: None }) => break,
                Some(_) => late_count += 1,
                None => backoff.pause(router, cx).await?,
            }
        }
        Err(Error::new(
            SqlState::SERIALIZATION_FAILURE,
            "could not commit, because this node did not reach a shard in time",
        ))
    }

    /// The latest time that its locks in the home protect. It also raises the least time, since time travel must not find the commit at the
    /// time of an old snapshot.
    async fn next_deadline(&mut self, was_late: bool) -> Result<Timestamp> {
        let (Some(home), txn, cx) = (self.home, self.txn, self.cx) else { return Ok(Timestamp::MAX) };
        if home.uses_leases() {
            self.least = self.least.max(txn.published());
            return txn
                .all
                .leases
                .deadline(cx, txn.number, self.deadline.filter(|_| was_late).unwrap_or(self.least))
                .await;
        }
        self.least = txn.publish(cx, self.least).await?;
        home.deadline()
    }

    /// Prepares the items that do not go to the anchor with the verdict.
    async fn prepare_others(&mut self) -> Result<()> {
        let (router, txn, hooks) = (&self.txn.router, self.txn.id, self.cx.hooks());
        let (map, anchor) = (router.map(), self.anchor.clone());
        let place = anchor.as_ref().map(|it| map.place_of(it));
        let mut free_bytes = if buggify!(hooks, "shards: the anchor prepares too") { 0 } else { BATCH_BYTES };
        let is_other = |item: &mut Item| {
            let is_with_anchor =
                place == Some(map.place_of(&item.key.position())) && item.byte_count() <= free_bytes;
            free_bytes -= if is_with_anchor { item.byte_count() } else { 0 };
            !is_with_anchor
        };
        let others = Vec::from_iter(self.unprepared.extract_if(.., is_other));
        self.prepared.extend(others.iter().map(bare));
        let time = send_items(router, self.cx, others, &|items| Request::Prepare {
            txn,
            anchor: anchor.clone(),
            items,
        })
        .await?;
        if !injected_bug!(hooks, ShardCommitsBelowPrepare) {
            self.least = self.least.max(time);
        }
        Ok(())
    }

    /// After a failure, an earlier request to commit may have succeeded, or may still (SHARD1). Errors: 08007.
    async fn find_outcome(&self, error: Error) -> Result<Result<Timestamp>> {
        let is_in_doubt = error.code() == SqlState::TRANSACTION_RESOLUTION_UNKNOWN;
        let may_commit =
            (self.anchor.is_some() || is_in_doubt) && !injected_bug!(self.cx.hooks(), ShardReportsFailure);
        let Some(deadline) = self.deadline.filter(|_| may_commit) else { return Ok(Err(error)) };
        match self.txn.router.abort(self.cx, self.txn.id, &self.anchor).await {
            Ok(None) if is_in_doubt => Ok(Err(Error::new(
                SqlState::SERIALIZATION_FAILURE,
                "could not commit, because the cluster's leader has changed",
            ))),
            Ok(verdict) => Ok(verdict.ok_or(error)),
            Err(cause) => {
                if self.home.is_some_and(HomeCommit::uses_leases) {
                    self.txn.all.leases.record_unknown_commit(deadline);
                } else if self.home.is_some() {
                    // Its table locks are about to go. Whoever gets them must see the commit, or prevent it (TIME3).
                    drop(self.txn.publish(self.cx, deadline).await);
                }
                Err(Error::new(
                    SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
                    format!("the outcome of the transaction is unknown: {}", cause.message()),
                ))
            }
        }
    }
}

fn bare(item: &Item) -> Item {
    Item { ordinal: item.ordinal, key: item.key.clone(), write: None, grants: Vec::new() }
}
