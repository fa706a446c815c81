//! Answers the nodes' requests for timestamps.
//!
//! One task takes all requests that are waiting, and closes one time for them. Another does the same after a
//! round of heartbeats, for the requests that need it. Each round begins after its requests came.

use super::Controller;
use crate::key::Process;
use crate::message::{Answer, CloseTime, Granted, MetadataRequest, Reply, ShardResult, Stop};
use crate::timestamps::Assurance;
use crate::wait::Monitor;
use orrery_base::{Cx, Timestamp};
use orrery_store::ClosedTime;

/// A request that waits for the next round.
pub(crate) struct TimeCall {
    pub wanted: WantedTime,
    pub answer: Box<dyn FnOnce(ShardResult<Reply>) + Send>,
}

pub(crate) struct WantedTime {
    process: Process,
    assurance: Assurance,
}

impl TimeCall {
    /// Returns `None` for a request that needs a task of its own.
    pub fn wanted_by(request: &MetadataRequest) -> Option<WantedTime> {
        match request {
            MetadataRequest::CloseTime { request } if request.after == Timestamp::ZERO => {
                Some(WantedTime { process: request.process, assurance: Assurance::Confirmed })
            }
            MetadataRequest::CloseUnconfirmedTime { request } => {
                Some(WantedTime { process: request.process, assurance: Assurance::Unconfirmed })
            }
            _ => None,
        }
    }
}

#[derive(Default)]
pub(super) struct TimeCalls {
    /// By [`Assurance`].
    queues: [Monitor<Queue>; 2],
}

#[derive(Default)]
struct Queue {
    calls: Vec<TimeCall>,
    /// The task has ended, so nobody would answer.
    is_closed: bool,
}

impl TimeCalls {
    /// Lets the tasks look whether their term is over.
    pub fn wake(&self) {
        self.queues.iter().for_each(|queue| queue.notify(|_| {}));
    }
}

impl Controller {
    pub fn queue_time_call(&self, call: TimeCall) {
        let unqueued =
            self.time_calls.queues[call.wanted.assurance as usize].notify(|queue| match queue.is_closed {
                true => Some(call),
                false => {
                    queue.calls.push(call);
                    None
                }
            });
        if let Some(call) = unqueued {
            (call.answer)(Err(Stop::Retry));
        }
    }

    /// Runs until the term ends.
    pub(super) async fn answer_time_calls(&self, cx: &Cx, assurance: Assurance) {
        let take_calls = |queue: &mut Queue| {
            queue.is_closed = self.check_leading().is_err();
            (queue.is_closed || !queue.calls.is_empty())
                .then(|| (std::mem::take(&mut queue.calls), queue.is_closed))
        };
        let queue = &self.time_calls.queues[assurance as usize];
        loop {
            queue
                .until(|queue| (!queue.calls.is_empty() || self.check_leading().is_err()).then_some(()))
                .await;
            cx.gather().await;
            let (calls, is_closed) = queue.until(take_calls).await;
            let closed = match assurance {
                _ if is_closed => Err(Stop::Retry),
                Assurance::Confirmed => self.close_time(cx).await,
                Assurance::Unconfirmed => {
                    self.member.close_time(cx, Timestamp::ZERO).await.map_err(Stop::from)
                }
            };
            for TimeCall { wanted, answer } in calls {
                answer(
                    closed
                        .clone()
                        .and_then(|closed| self.grant(wanted.process, closed))
                        .map(Answer::into_reply),
                );
            }
            if is_closed {
                return;
            }
        }
    }

    pub(super) async fn close_time_after(
        &self,
        cx: &Cx,
        CloseTime { process, after }: CloseTime,
    ) -> ShardResult<Granted> {
        let mut closed = self.close_time(cx).await?;
        if closed.time <= after {
            closed = self.member.close_time(cx, after).await?;
        }
        self.grant(process, closed)
    }

    /// Closes a time after all that any leader had closed or committed before the call.
    pub(super) async fn close_time(&self, cx: &Cx) -> ShardResult<ClosedTime> {
        // Without a map, the next leader would log no fence.
        if !self.metadata.is_sharded() {
            return Err(Stop::Retry);
        }
        self.confirm(cx).await?;
        Ok(self.member.close_time(cx, Timestamp::ZERO).await?)
    }
}
