//! The audit log: which events are recorded ([`policy`]), how they wait in memory ([`queue`]), and how they are stored ([`chain`]).
//!
//! - AUDIT1: entries are written by transactions of the log's own, so no rollback removes one.
//! - AUDIT2: a batch stays in the queue until it is known to be stored, and storing it again has no effect. So neither a dropped task
//!   nor a change of the leader loses or repeats an entry.
//! - AUDIT3: a change of the policy commits together with its entry.
//! - AUDIT4: while the queue is full and cannot be written, audited statements are refused. Events that cannot be refused are counted.

pub(crate) mod chain;
pub(crate) mod event;
pub(crate) mod policy;
pub(crate) mod queue;
pub(crate) mod trail;

use crate::state::database::DatabaseState;
use crate::state::jobs::Job;
use event::{Event, Kind, Subject};
use orrery_base::system_trees::SystemTree;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_store::{Durability, Store};
use policy::{Policy, PolicyCache};
use queue::Queue;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

/// The blocks of entries by their numbers, and the chain's head.
pub(crate) const BLOCKS: TreeId = SystemTree::AuditBlocks.id();
/// One row: the [`Policy`].
pub(crate) const POLICY: TreeId = SystemTree::AuditPolicy.id();
/// The audited commits by their timestamps.
pub(crate) const AUTHORS: TreeId = SystemTree::AuditAuthors.id();

/// How long entries are gathered before they are written.
const FLUSH_DELAY_MICROS: Micros = 200_000;

pub(crate) struct AuditLog {
    pub(crate) policy: PolicyCache,
    pub(crate) queue: Mutex<Queue>,
}

impl AuditLog {
    pub(crate) fn new(store: &Arc<Store>, opened: Micros) -> Self {
        let node = store.member().map_or(0, |it| it.status().number.into());
        let run = orrery_base::hash::hash64(opened, &store.published().0.to_le_bytes());
        AuditLog { policy: PolicyCache::default(), queue: Mutex::new(Queue::new(node, run)) }
    }

    pub(crate) fn record(&self, event: Event) {
        self.wake_after(|queue| queue.push(event, None));
    }

    /// Records what the database itself does, if anything is audited.
    pub(crate) fn record_system(&self, what: &str, now: Micros) {
        if self.policy.last_known().is_some() {
            self.record(Event::new(Arc::new(Subject::of_system(what.to_owned())), now));
        }
    }

    /// The stored policy has changed.
    pub(crate) fn invalidate(&self) {
        self.policy.invalidate();
        self.wake_after(|_| ());
    }

    /// Changes the queue, and wakes the background task if that is idle.
    pub(crate) fn wake_after<T>(&self, change: impl FnOnce(&mut Queue) -> T) -> T {
        let mut queue = lock(&self.queue);
        let (answer, waker) = (change(&mut queue), queue.waker.take());
        drop(queue);
        waker.into_iter().for_each(Waker::wake);
        answer
    }
}

/// The policy in force; `None` if nothing is audited. Errors: those of reading it.
pub(crate) async fn current_policy(db: &DatabaseState, cx: &Cx) -> Result<Option<Arc<Policy>>> {
    // A file that is open only for reading cannot take entries.
    if let Some(version) = db.audit.policy.stale_version() {
        let policy = match db.store.refuse_if_read_only() {
            Ok(()) => Box::pin(Policy::committed(db, cx)).await?,
            Err(_) => Policy::default(),
        };
        db.audit.policy.offer(version, policy);
    }
    Ok(db.audit.policy.last_known())
}

/// Loads the policy. An `open` entry that follows no `close` shows where a crash may have lost entries.
pub(crate) async fn open(db: &DatabaseState, cx: &Cx) {
    db.audit.invalidate();
    // Each statement reports a policy that cannot be read, and a full disk must not keep the database closed.
    db.best_effort(cx, "audit policy", current_policy(db, cx).await);
    db.audit.record_system("open", cx.now());
    if db.store.member().is_none() {
        db.best_effort(cx, "audit log", flush(db, cx).await);
    }
}

/// A cluster node writes nothing here, because the commit could wait for a quorum. Its server delivers the entries before.
pub(crate) async fn close(db: &DatabaseState, cx: &Cx) -> Result<()> {
    if db.store.is_poisoned() || db.store.member().is_some() {
        return Ok(());
    }
    db.audit.record_system("close", cx.now());
    // It may have been closed before.
    flush(db, cx).await.or_else(|it| if it.code() == SqlState::CANNOT_CONNECT_NOW { Ok(()) } else { Err(it) })
}

/// Stores what is queued now. On a follower it does nothing. Errors: those of a commit.
pub(crate) async fn flush(db: &DatabaseState, cx: &Cx) -> Result<()> {
    let end = lock(&db.audit.queue).end();
    while !db.store.is_following() {
        let Some(batch) = lock(&db.audit.queue).batch_before(end) else { break };
        // The sync of the last batch covers those before it.
        let durability = if batch.end() < end { Durability::None } else { db.store.durability() };
        Box::pin(chain::store(db, cx, &batch, durability)).await?;
        lock(&db.audit.queue).acknowledge(batch.start);
    }
    Ok(())
}

/// AUDIT4. Errors: 53000, those of a commit.
pub(crate) async fn make_room(db: &DatabaseState, cx: &Cx, kind: Kind) -> Result<()> {
    // ROLLBACK must always work.
    if kind == Kind::Other || !lock(&db.audit.queue).is_full() {
        return Ok(());
    }
    if db.store.is_following() {
        return Err(Error::new(
            SqlState::INSUFFICIENT_RESOURCES,
            "too many entries of the audit log wait for the cluster's leader",
        ));
    }
    flush(db, cx).await
}

/// Stores the entries that wait.
pub(crate) struct FlushAuditLog;

impl Job for FlushAuditLog {
    const NAME: &'static str = "audit log";
    /// Entries are only in memory meanwhile.
    const BACKOFF_MICROS_MAX: u64 = super::jobs::SECOND_MICROS;

    async fn due(&mut self, db: &Arc<DatabaseState>, _: &Cx) {
        std::future::poll_fn(|context| {
            let mut queue = lock(&db.audit.queue);
            if !queue.is_empty() || db.audit.policy.stale_version().is_some() {
                return Poll::Ready(());
            }
            queue.waker = Some(context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        let policy = current_policy(db, cx).await;
        // A follower's server delivers its entries, so there the job only waits to become the leader.
        let delay = if db.store.is_following() { super::jobs::SECOND_MICROS } else { FLUSH_DELAY_MICROS };
        super::jobs::sleep(cx, delay).await;
        flush(db, cx).await?;
        policy.map(drop)
    }
}
