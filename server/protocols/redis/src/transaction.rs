//! Runs the commands of one or more clients as one transaction.

use crate::args::Args;
use crate::commands::{Access, Command};
use crate::counts::Counts;
use crate::fault::{Answer, Block, Fault};
use crate::hub::{Effects, Hub, Job};
use crate::keyspace::Txn;
use crate::reply::Reply;
use crate::sql::{Backend, Snapshots, Sql};
use crate::{Bytes, DbKey};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Host, TraceEvent};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::task::Poll;

#[derive(Clone)]
pub(crate) struct Call {
    pub(crate) command: &'static Command,
    pub(crate) db: i64,
    pub(crate) args: Vec<Bytes>,
}

/// Watched keys, with the fingerprints of those that existed.
pub(crate) type Watched = BTreeMap<DbKey, Option<i64>>;

/// What a client wants to be run.
pub(crate) struct Work {
    pub(crate) calls: Vec<Call>,
    /// Set for EXEC.
    pub(crate) watched: Option<Watched>,
}

impl Work {
    pub(crate) fn access(&self) -> Access {
        let least = match &self.watched {
            Some(watched) if !watched.is_empty() => Access::Write,
            _ => Access::Read,
        };
        self.calls.iter().map(|it| it.command.access).fold(least, Access::max)
    }
}

pub(crate) enum Outcome {
    /// One for each call.
    Replies(Vec<Reply>),
    WatchedKeyChanged,
    Blocked(Block),
    Failed(Failure),
}

#[derive(Clone)]
pub(crate) enum Failure {
    RolledBack(Error),
    /// It may have committed (REDIS5).
    Unknown(Error),
}

pub(crate) struct Committed {
    /// One for each job.
    pub(crate) outcomes: Vec<Outcome>,
    pub(crate) effects: Effects,
    /// See REDIS4. A read outside the queue then has no valid outcome.
    pub(crate) needs_queue: bool,
}

impl<H: Host> Backend<H> {
    pub(crate) async fn transact(
        &mut self,
        hub: &Hub,
        rng: &mut Rng,
        jobs: &[Job],
        is_queued: bool,
    ) -> Result<Committed, Failure> {
        let access = jobs.iter().map(|it| it.work.access()).max().unwrap_or(Access::Read);
        // If this is dropped, the counts are gone with it.
        let mut counts = is_queued.then(|| std::mem::take(&mut *lock(&hub.counts)));
        let done = async {
            self.begin(access, counts.as_mut()).await?;
            let now_ms = self.now_ms();
            // Reads need no transaction block, which costs more than they do, unless a commit falls between their statements.
            if access < Access::Write {
                self.snapshots = Snapshots::None;
                let done = Txn::new(self, hub, rng, counts.as_mut(), now_ms).run_jobs(jobs).await;
                if std::mem::take(&mut self.snapshots) != Snapshots::Several {
                    return done;
                }
                self.served.session.begin_implicit_block(self.served.host.now());
            }
            Txn::new(self, hub, rng, counts.as_mut(), now_ms).run_jobs(jobs).await
        };
        let done = done.await;
        let done = self.end(done).await;
        if let Some(mut counts) = counts {
            counts.end(done.is_ok().then(|| self.served.session.last_commit().unwrap_or_default()));
            *lock(&hub.counts) = counts;
        }
        done
    }

    pub(crate) async fn install(&mut self) -> Result<(), Failure> {
        let done = async {
            self.begin(Access::Write, None).await?;
            self.create_tables().await
        };
        let done = done.await;
        self.end(done).await
    }

    /// On a cluster, admission also waits until this node has all that was acknowledged.
    async fn begin(&mut self, access: Access, counts: Option<&mut Counts>) -> Result<()> {
        self.served.admit("").await?;
        if access >= Access::Leader && self.served.session.is_on_follower() {
            return Err(Error::new(
                SqlState::READ_ONLY_SQL_TRANSACTION,
                "this node is a read only replica: connect to the leader",
            ));
        }
        if let Some(counts) = counts {
            let catalog = self.served.host.run(self.served.session.catalog()).await?;
            counts.begin(&self.served.session, &catalog, self.served.host.now());
        }
        if access >= Access::Write {
            self.run("BEGIN ISOLATION LEVEL SERIALIZABLE", Vec::new()).await?;
        }
        Ok(())
    }

    async fn end<T>(&mut self, done: Result<T>) -> Result<T, Failure> {
        let mut done = self.served.session.mailbox().end().map_or(done, Err).map_err(Failure::RolledBack);
        if self.served.session.transaction_status().is_some()
            && let Err(error) = self.run(if done.is_ok() { "COMMIT" } else { "ROLLBACK" }, Vec::new()).await
        {
            // Constraints, read-only nodes, conflicts and lack of resources refuse a commit before it is logged.
            let code = error.code().to_string();
            let is_refused = ["23", "25", "40001", "53"].iter().any(|it| code.starts_with(it));
            done = Err(if is_refused && done.is_ok() {
                Failure::RolledBack(error)
            } else {
                Failure::Unknown(error)
            });
        }
        if let Err(Failure::RolledBack(error) | Failure::Unknown(error)) = &done {
            self.served.host.trace(TraceEvent::Failed(error));
        }
        // Triggers may raise notices, which the protocol cannot carry.
        self.served.session.take_notices();
        self.served.finish_request();
        done
    }
}

impl Txn<'_> {
    async fn run_jobs(mut self, jobs: &[Job]) -> Result<Committed> {
        let mut outcomes = Vec::with_capacity(jobs.len());
        for job in jobs {
            match self.run_job(job).await {
                Err(_) if self.lacks_counts() => {
                    return Ok(Committed { outcomes, effects: self.effects, needs_queue: true });
                }
                outcome => outcomes.push(outcome?),
            }
        }
        self.write_back().await?;
        Ok(Committed { outcomes, effects: self.effects, needs_queue: self.needs_queue })
    }

    async fn run_job(&mut self, job: &Job) -> Result<Outcome> {
        let Work { calls, watched } = &*job.work;
        (self.is_retry, self.is_writing) = (job.wait.is_some(), false);
        self.may_upsert = job.credentials.is_some();
        for (id, fingerprint) in watched.as_ref().unwrap_or(&Watched::new()) {
            self.db = id.0;
            if job.client.has_stale_watch.load(Ordering::SeqCst)
                || self.effects.changed.contains(id)
                || self.find(&id.1).await?.map(|it| it.fingerprint()) != *fingerprint
            {
                return Ok(Outcome::WatchedKeyChanged);
            }
        }
        let mut replies = Vec::with_capacity(calls.len());
        for call in calls {
            let reply = match self.run_call(call).await {
                Err(Fault::Engine(error)) => return Err(error),
                Err(Fault::Blocked(block)) if watched.is_none() => return Ok(Outcome::Blocked(block)),
                answer => answer.unwrap_or_else(Reply::from),
            };
            self.charge(reply.byte_count())?;
            replies.push(reply);
        }
        Ok(Outcome::Replies(replies))
    }

    pub(crate) async fn run_call(&mut self, Call { command, db, args }: &Call) -> Answer {
        (self.db, self.is_writing) = (*db, command.access >= Access::Write);
        self.count_step().await;
        // The connection runs its own commands after the commit.
        let Some(handler) = command.handler else { return Ok(Reply::Null) };
        handler(self, Args { name: command.name, rest: args }).await
    }
}

pub(crate) async fn yield_now() {
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
