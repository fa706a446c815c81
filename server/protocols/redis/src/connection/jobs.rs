//! Gets a connection's commands run: on a snapshot or through the queue, with retries and blocking.

use super::{Connection, UNCOUNTED_BYTES, check_alive, check_idle, has_rung};
use crate::Bytes;
use crate::commands::{Access, Command, expiry};
use crate::fault::Fault;
use crate::hub::{Job, Turn};
use crate::reply::Reply;
use crate::transaction::{Call, Committed, Failure, Outcome, Work};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Host;
use orrery_gateway::Gateway;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;

/// How often a transaction is tried that conflicts with those of SQL clients.
const ATTEMPT_COUNT: usize = 16;
/// The longest time between two sweeps. SQL or another leader may have set expiries.
const SWEEP_MS_MAX: i64 = 10_000;

impl<G: Gateway> Connection<'_, G> {
    pub(super) async fn run_pending(&mut self) -> Result<()> {
        let mut calls = std::mem::take(&mut self.state.pending);
        if calls.len() > 1 {
            let mut work = Arc::new(Work { calls, watched: None });
            if let Outcome::Replies(replies) = self.attempt(&mut work, true).await? {
                replies.into_iter().for_each(|it| self.reply(it));
                return Ok(());
            }
            calls = work.calls.clone();
        }
        for call in calls {
            let reply = self.run_call(call).await?;
            self.reply(reply);
            self.send_if_full().await?;
        }
        Ok(())
    }

    pub(super) async fn run_internal(&mut self, command: &'static Command, args: &[Bytes]) -> Result<Reply> {
        Box::pin(self.run_call(Call { command, db: self.state.db, args: args.to_vec() })).await
    }

    async fn run_call(&mut self, call: Call) -> Result<Reply> {
        Ok(match self.run(Arc::new(Work { calls: vec![call], watched: None })).await? {
            Reply::Array(mut replies) => replies.swap_remove(0),
            error => error,
        })
    }

    /// Runs it atomically, and replies as EXEC does. Errors: why the connection must end.
    pub(super) async fn run(&mut self, mut work: Arc<Work>) -> Result<Reply> {
        let mut attempt_count = 0;
        loop {
            attempt_count += 1;
            let mut error = match self.attempt(&mut work, attempt_count == 1).await? {
                Outcome::Replies(replies) => return Ok(Reply::Array(replies)),
                Outcome::Failed(Failure::RolledBack(error) | Failure::Unknown(error)) => error,
                Outcome::WatchedKeyChanged | Outcome::Blocked(_) => return Ok(Reply::NullArray),
            };
            // The first failure may be another client's.
            let mut may_retry = attempt_count == 1;
            if matches!(error.code(), SqlState::UNDEFINED_TABLE | SqlState::UNDEFINED_SCHEMA) {
                // If it fails, another connection may have created them.
                may_retry = attempt_count <= 3;
                match Box::pin(self.backend().install()).await {
                    Err(Failure::Unknown(error)) => return Err(error),
                    Err(Failure::RolledBack(cause)) => error = cause,
                    Ok(()) => {}
                }
            }
            may_retry |=
                matches!(error.code(), SqlState::SERIALIZATION_FAILURE | SqlState::DEADLOCK_DETECTED);
            if !may_retry || attempt_count == ATTEMPT_COUNT {
                return Ok(Fault::from(error).into());
            }
        }
    }

    async fn attempt(&mut self, work: &mut Arc<Work>, may_share: bool) -> Result<Outcome> {
        self.backend().served.session.mailbox().end().map_or(Ok(()), Err)?;
        let credentials = may_share.then_some(self.state.credentials);
        let job = Job { client: self.client.clone(), work: work.clone(), credentials, wait: None };
        let mut outcome = None;
        if work.access() < Access::Write && !self.hub.is_unblocking.load(Ordering::SeqCst) {
            match self.transact(std::slice::from_ref(&job), false).await {
                Ok(Committed { needs_queue: true, .. }) => {}
                Ok(mut committed) => {
                    self.hub.announce(&committed.effects);
                    outcome = committed.outcomes.pop();
                }
                Err(failure) => outcome = Some(Outcome::Failed(failure)),
            }
        }
        let outcome = match outcome {
            Some(outcome) => outcome,
            None => self.through_queue(job, work).await?,
        };
        if let Outcome::Failed(Failure::Unknown(error)) = outcome { Err(error) } else { Ok(outcome) }
    }

    /// A session that is told to end gets some time to learn the outcome of its commit.
    async fn transact(&mut self, jobs: &[Job], is_queued: bool) -> Result<Committed, Failure> {
        let backend = self.backend.as_mut().expect("commands run only after a login");
        let mut given_up = pin!(backend.served.given_up());
        let mut running = pin!(backend.transact(self.hub, &mut self.rng, jobs, is_queued));
        poll_fn(|context| {
            if let done @ Poll::Ready(_) = running.as_mut().poll(context) {
                return done;
            }
            given_up.as_mut().poll(context).map(|error| Err(Failure::Unknown(error)))
        })
        .await
    }

    /// `work` follows the job's changes, so that a retry of XREAD does not read `$` anew.
    async fn through_queue(&mut self, job: Job, work: &mut Arc<Work>) -> Result<Outcome> {
        let (hub, mut timer, mut is_late) = (self.hub, None, false);
        hub.submit(job);
        loop {
            let turn = poll_fn(|context| -> Poll<Result<_, Error>> {
                check_alive(&self.client, context)?;
                let timeout_ms = match hub.turn(&self.client) {
                    Turn::Waiting => return Poll::Pending,
                    Turn::Parked { timeout_ms, work: parked } => {
                        *work = parked;
                        timeout_ms
                    }
                    turn => return Poll::Ready(Ok(turn)),
                };
                if timer.is_none() && timeout_ms > 0 {
                    timer = Some(self.backend().served.host.sleep(timeout_ms.saturating_mul(1000)));
                }
                is_late |= has_rung(&mut timer, context);
                if is_late && hub.unblock(&self.client, Reply::NullArray) {
                    return Poll::Ready(Ok(hub.turn(&self.client)));
                }
                check_idle(&self.client, context)?;
                // Reading on shows whether the client is still there.
                while self.state.decoder.byte_count() < UNCOUNTED_BYTES {
                    std::task::ready!(pin!(self.gateway.receive(self.state.decoder.buffer())).poll(context))?;
                }
                Poll::Pending
            });
            match turn.await? {
                Turn::Done(outcome) => return Ok(outcome),
                Turn::Lead(mut batch) => {
                    let done = self.transact(&batch.jobs, true).await;
                    batch.finish(done);
                    // Even if the session must end, the client is told of its commit.
                    if let Some(outcome) = orrery_base::task::lock(&self.client.inbox).outcome.take() {
                        return Ok(outcome);
                    }
                }
                Turn::Parked { .. } | Turn::Waiting => {}
            }
        }
    }

    /// Deletes expired keys. A client's session does it, so that the tables' triggers never run with the server's privileges.
    pub(super) async fn sweep_if_due(&mut self) -> Result<()> {
        let Some(backend) = &self.backend else { return Ok(()) };
        let (now_ms, due) = (backend.now_ms(), &self.hub.sweep_at_ms);
        let claim = |at_ms| (at_ms <= now_ms).then_some(now_ms + SWEEP_MS_MAX);
        if now_ms < self.state.sweeps_from_ms
            || due.try_update(Ordering::Relaxed, Ordering::Relaxed, claim).is_err()
            || backend.served.session.is_on_follower()
        {
            return Ok(());
        }
        let calls = vec![Call { command: &expiry::SWEEP, db: 0, args: Vec::new() }];
        let mut work = Arc::new(Work { calls, watched: None });
        if let Outcome::Failed(Failure::RolledBack(error)) = Box::pin(self.attempt(&mut work, false)).await?
            && !matches!(error.code(), SqlState::UNDEFINED_TABLE | SqlState::UNDEFINED_SCHEMA)
        {
            self.state.sweeps_from_ms = now_ms + SWEEP_MS_MAX;
            due.fetch_min(now_ms, Ordering::Relaxed);
        }
        Ok(())
    }
}
