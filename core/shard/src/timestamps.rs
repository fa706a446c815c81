//! A node's requests for timestamps.
//!
//! The node has one request at the oracle at a time. All who need a timestamp meanwhile wait for the next
//! request, which is sent after they came. So no timestamp is older than its use, and the oracle's work grows
//! with the number of nodes, not with that of transactions.

use crate::host::METADATA;
use crate::message::{CloseTime, CloseUnconfirmedTime, wrong_reply};
use crate::router::{Backoff, Router};
use crate::wait::Monitor;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, Timestamp, injected_bug};
use orrery_store::ClosedTime;
use std::sync::{Arc, Mutex};

/// How sure a timestamp must be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Assurance {
    /// The oracle may have lost its leadership without knowing it. A transaction's commit finds that out.
    #[default]
    Unconfirmed,
    /// The oracle has heard from a majority since the request came.
    Confirmed,
}

#[derive(Default)]
pub(crate) struct TimeRequests {
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    /// The request that is at the oracle. A task looks after the queue while there is one.
    sent: Option<Arc<Round>>,
    /// The request that is sent next, with the most that any of its waiters needs.
    next: Option<(Arc<Round>, Assurance)>,
}

/// Holds the outcome of one request once it has one. `Ok(None)` means that no leader has answered.
type Round = Monitor<Option<Result<Option<ClosedTime>>>>;

impl TimeRequests {
    /// Lets the waiters look whether they were cancelled.
    pub fn wake_all(&self) {
        let queue = lock(&self.queue);
        let next = queue.next.iter().map(|(round, _)| round);
        queue.sent.iter().chain(next).for_each(|round| round.notify(|_| {}));
    }

    /// Makes the next request the one that is sent, if anybody waits for it.
    fn advance(queue: &mut Queue) -> Option<(Arc<Round>, Assurance)> {
        let next = queue.next.take();
        queue.sent = next.as_ref().map(|(round, _)| round.clone());
        next
    }
}

impl Router {
    /// Returns a time after every commit that was acknowledged, and every snapshot that was taken, before the
    /// call. Errors: 57P03, 57014.
    pub async fn closed_time(self: &Arc<Self>, cx: &Cx) -> Result<ClosedTime> {
        self.fetch_time(cx, Assurance::Confirmed).await
    }

    /// Takes a [`Router::closed_time`], and has this node's replica of the metadata group publish it.
    pub async fn catch_up(self: &Arc<Self>, cx: &Cx) -> Result<Timestamp> {
        let closed = self.closed_time(cx).await?;
        if let Some(member) = self.metadata_member() {
            member.follow_time(cx, closed).await?;
        }
        Ok(closed.time)
    }

    /// Does what [`Router::catch_up`] does without a round of heartbeats. A transaction that is under way then
    /// has what one on the leader itself has.
    pub async fn follow_leader(self: &Arc<Self>, cx: &Cx) -> Result<()> {
        let closed = self.fetch_time(cx, Assurance::Unconfirmed).await?;
        self.metadata_member().ok_or_else(wrong_reply)?.follow_time(cx, closed).await
    }

    async fn fetch_time(self: &Arc<Self>, cx: &Cx, assurance: Assurance) -> Result<ClosedTime> {
        let mut backoff = Backoff::for_metadata();
        loop {
            let round = self.join_next_round(assurance);
            let outcome =
                round.until(|outcome| outcome.clone().or_else(|| self.check_running(cx).err().map(Err)));
            match outcome.await? {
                Some(closed) => return Ok(closed),
                None => backoff.pause(self, cx).await?,
            }
        }
    }

    fn join_next_round(self: &Arc<Self>, assurance: Assurance) -> Arc<Round> {
        let mut queue = lock(&self.time_requests.queue);
        if let Some(sent) = queue.sent.as_ref().filter(|_| injected_bug!(self.hooks, ShardReusesTimestamp)) {
            return sent.clone();
        }
        let (round, needed) = queue.next.get_or_insert_default();
        *needed = assurance.max(*needed);
        let round = round.clone();
        if queue.sent.is_none() {
            // The round counts as sent, so that no second task starts. Others may join it until the task runs.
            queue.sent = Some(round.clone());
            drop(queue);
            let router = self.clone();
            self.spawn(METADATA, |cx| async move { router.send_rounds(&cx).await });
        }
        round
    }

    /// Sends one request after the other, until nobody waits.
    async fn send_rounds(&self, cx: &Cx) {
        let process = self.process;
        loop {
            cx.gather().await;
            let Some((round, assurance)) = TimeRequests::advance(&mut lock(&self.time_requests.queue)) else {
                return;
            };
            let granted = match assurance {
                Assurance::Confirmed => {
                    self.try_metadata(cx, CloseTime { process, after: Timestamp::ZERO }).await
                }
                Assurance::Unconfirmed => self.try_metadata(cx, CloseUnconfirmedTime { process }).await,
            };
            let closed = granted.map(|granted| granted.map(|granted| granted.closed));
            round.notify(|outcome| *outcome = Some(closed));
        }
    }
}
