//! The queue of writes (REDIS1), and the commands that are blocked.
//!
//! A client has at most one job, which is queued, running, parked or woken. While it has one, it calls [`Hub::turn`] whenever it is woken
//! and never waits to send, so a slow client cannot stall the queue.

use super::{Client, Effects, Hub, Registry};
use crate::DbKey;
use crate::fault::Block;
use crate::reply::Reply;
use crate::transaction::{Call, Committed, Failure, Outcome, Work};
use orrery_base::task::lock;
use orrery_base::{Error, SqlState};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A batch takes no more jobs once it has so many commands.
const BATCH_CALL_COUNT: usize = 2048;

/// A digest of a role and its password or token. A token has claims of its own, so the role alone does not say what a client may do.
pub(crate) type Credentials = [u8; 32];

pub(crate) struct Job {
    pub(crate) client: Arc<Client>,
    pub(crate) work: Arc<Work>,
    /// `None`: it shares its transaction with no other.
    pub(crate) credentials: Option<Credentials>,
    /// Set once it has blocked.
    pub(crate) wait: Option<Wait>,
}

pub(crate) struct Wait {
    /// Clients are served in the order in which they blocked.
    number: u64,
    keys: Vec<DbKey>,
    timeout_ms: u64,
}

#[derive(Default)]
pub(super) struct Queue {
    is_running: bool,
    queued: VecDeque<Job>,
    /// Blocked jobs whose keys have changed. They go first.
    woken: VecDeque<Job>,
    /// By client.
    parked: BTreeMap<i64, Job>,
    waiters: Registry<DbKey>,
    wait_count: u64,
}

pub(crate) enum Turn<'a> {
    Done(Outcome),
    /// The client must run these jobs, of which its own is the first.
    Lead(Batch<'a>),
    Parked {
        timeout_ms: u64,
        work: Arc<Work>,
    },
    Waiting,
}

pub(crate) struct Batch<'a> {
    hub: &'a Hub,
    pub(crate) jobs: Vec<Job>,
}

impl Hub {
    pub(crate) fn submit(&self, job: Job) {
        lock(&self.queue).queued.push_back(job);
    }

    pub(crate) fn turn(&self, client: &Client) -> Turn<'_> {
        if let Some(outcome) = lock(&client.inbox).outcome.take() {
            return Turn::Done(outcome);
        }
        let mut queue = lock(&self.queue);
        if let Some(Job { wait: Some(wait), work, .. }) = queue.parked.get(&client.id) {
            return Turn::Parked { timeout_ms: wait.timeout_ms, work: work.clone() };
        }
        if queue.is_running || queue.line().front().is_none_or(|it| it.client.id != client.id) {
            return Turn::Waiting;
        }
        Turn::Lead(Batch { hub: self, jobs: queue.take_batch() })
    }

    /// Ends a client's wait with this reply. Returns false if it is not parked.
    pub(crate) fn unblock(&self, client: &Client, reply: Reply) -> bool {
        let job = lock(&self.queue).unpark(client.id);
        job.inspect(|_| client.signal(|it| it.outcome = Some(Outcome::Replies(vec![reply])))).is_some()
    }

    pub(crate) fn blocked_count(&self) -> usize {
        lock(&self.queue).parked.len()
    }

    pub(crate) fn leave(&self, client: &Client) {
        let mut queue = lock(&self.queue);
        lock(&self.clients).remove(&client.id);
        queue.unpark(client.id);
        queue.queued.retain(|it| it.client.id != client.id);
        queue.woken.retain(|it| it.client.id != client.id);
        queue.call_next();
    }
}

impl Queue {
    fn line(&mut self) -> &mut VecDeque<Job> {
        if self.woken.is_empty() { &mut self.queued } else { &mut self.woken }
    }

    fn call_next(&mut self) {
        self.line().front().inspect(|it| it.client.signal(|_| ()));
    }

    fn take_batch(&mut self) -> Vec<Job> {
        self.is_running = true;
        let (keeps_order, line) = (!self.woken.is_empty(), self.line());
        let (mut jobs, mut call_count) = (Vec::<Job>::with_capacity(line.len()), 0);
        for job in std::mem::take(line) {
            let fits =
                jobs.first().is_none_or(|it| it.credentials.is_some() && it.credentials == job.credentials);
            if fits && call_count < BATCH_CALL_COUNT && (line.is_empty() || !keeps_order) {
                call_count += job.work.calls.len();
                jobs.push(job);
            } else {
                line.push_back(job);
            }
        }
        jobs
    }

    fn park(&mut self, mut job: Job, Block { keys, timeout_ms, retry }: Block) {
        let Call { command, db, .. } = job.work.calls[0];
        if let Some(args) = retry {
            job.work = Arc::new(Work { calls: vec![Call { command, db, args }], watched: None });
        }
        self.wait_count += 1;
        let keys = keys.into_iter().map(|it| (db, it)).collect();
        let wait = job.wait.get_or_insert(Wait { number: self.wait_count, keys, timeout_ms });
        wait.keys.iter().for_each(|it| self.waiters.add(it, &job.client));
        job.client.signal(|_| ());
        self.parked.insert(job.client.id, job);
    }

    fn unpark(&mut self, client: i64) -> Option<Job> {
        let job = self.parked.remove(&client)?;
        job.wait.iter().flat_map(|it| &it.keys).for_each(|it| self.waiters.remove(it, &job.client));
        Some(job)
    }

    fn wake(&mut self, effects: &Effects) {
        let clients: Vec<i64> = match effects.has_flushed {
            true => self.parked.keys().copied().collect(),
            false => effects.changed.iter().flat_map(|it| self.waiters.of(it)).map(|it| it.id).collect(),
        };
        let jobs: Vec<Job> = clients.into_iter().filter_map(|it| self.unpark(it)).collect();
        self.woken.extend(jobs);
        self.woken.make_contiguous().sort_by_key(|it| it.wait.as_ref().map(|it| it.number));
    }
}

impl Batch<'_> {
    /// Hands out the outcomes, and lets the next batch start.
    pub(crate) fn finish(&mut self, done: Result<Committed, Failure>) {
        let hub = self.hub;
        let (outcomes, effects) = match done {
            Ok(Committed { outcomes, effects, .. }) => (outcomes, effects),
            Err(failure) => {
                // Any key may have changed.
                let is_unknown = matches!(failure, Failure::Unknown(_));
                let changed = lock(&hub.watchers).0.keys().filter(|_| is_unknown).cloned().collect();
                let effects = Effects { changed, has_flushed: is_unknown, ..Effects::default() };
                (self.jobs.iter().map(|_| Outcome::Failed(failure.clone())).collect(), effects)
            }
        };
        hub.announce(&effects);
        let (mut queue, mut answered) = (lock(&hub.queue), Vec::with_capacity(outcomes.len()));
        for (job, outcome) in self.jobs.drain(..).zip(outcomes) {
            match outcome {
                Outcome::Blocked(block) if lock(&hub.clients).contains_key(&job.client.id) => {
                    queue.park(job, block)
                }
                outcome => answered.push((job, outcome)),
            }
        }
        queue.wake(&effects);
        hub.is_unblocking.store(!queue.woken.is_empty(), Ordering::SeqCst);
        queue.is_running = false;
        queue.call_next();
        drop(queue);
        answered.into_iter().for_each(|(job, outcome)| job.client.signal(|it| it.outcome = Some(outcome)));
    }
}

impl Drop for Batch<'_> {
    fn drop(&mut self) {
        if !self.jobs.is_empty() {
            let message = "the session that ran the transaction has ended";
            self.finish(Err(Failure::Unknown(Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message))));
        }
    }
}
