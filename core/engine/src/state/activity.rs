//! What each session is doing, in a form that other sessions can read, and the list of a database's sessions.

use crate::state::identity::Login;
use crate::state::mailbox::Mailbox;
use crate::state::prepared::Prepared;
use crate::state::statement_log::StatementRun;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};

/// The part of a session that other sessions may read while it runs.
#[derive(Default)]
pub(crate) struct SessionActivity {
    pub(crate) id: u64,
    /// Its newest transaction; 0: none so far.
    pub(crate) txn: AtomicU64,
    /// The lock owner id of its advisory locks; 0 if it has none.
    pub(crate) advisory: AtomicU64,
    /// When that transaction began.
    pub(crate) since: AtomicU64,
    /// See [`crate::Session::set_thread`]; 0 if nobody has said.
    pub(crate) thread: AtomicU64,
    pub(crate) latest: Mutex<LatestStatement>,
    pub(crate) mailbox: Arc<Mailbox>,
    /// Set for a server's client.
    pub(crate) connection: OnceLock<Connection>,
    /// Set for a job that runs a user's code: what it does.
    pub(crate) job: OnceLock<String>,
    pub(crate) slots: Mutex<super::replication::SessionSlots>,
}

/// How a server's client is connected.
#[derive(Clone, Debug, Default)]
pub struct Connection {
    /// Its IP address and port; `None` on a Unix socket.
    pub address: Option<(String, u16)>,
    /// Those of the server that it has reached.
    pub server_address: Option<(String, u16)>,
    pub started: Micros,
    pub encryption: Option<Encryption>,
    /// It came with `replication=database`.
    pub is_replication: bool,
}

/// What TLS has negotiated, as `pg_stat_ssl` shows it.
#[derive(Clone, Debug)]
pub struct Encryption {
    pub version: &'static str,
    pub cipher: String,
    pub key_bits: i32,
}

/// A session's latest statement. An embedded session does not record those on the fast path.
#[derive(Default)]
pub(crate) struct LatestStatement {
    pub(crate) statement: Option<Arc<Prepared>>,
    pub(crate) begun: Micros,
    /// It is alive while the statement runs or its rows are being read.
    pub(crate) run: Weak<StatementRun>,
    /// The transaction block that it left open, and whether that has failed.
    pub(crate) block: Option<bool>,
    /// When the statement began that opened that block.
    pub(crate) block_begun: Micros,
    pub(crate) application: String,
    /// The role that logged in.
    pub(crate) login: Option<Login>,
    /// The text of a statement that waits for admission, before it is parsed.
    pub(crate) queued: Option<String>,
    /// That statement runs on the cluster's leader instead.
    pub(crate) is_forwarded: bool,
}

impl LatestStatement {
    fn set_block(&mut self, block: Option<bool>) {
        if std::mem::replace(&mut self.block, block).is_none() {
            self.block_begun = self.begun;
        }
    }
}

impl SessionActivity {
    /// Whether no user has opened it.
    pub(crate) fn is_background(&self) -> bool {
        self.id == super::session::INTERNAL_SESSION_ID || self.job.get().is_some()
    }

    /// Records the start of a statement. Returns the one before, so that it is not freed under the lock.
    pub(crate) fn begin(
        &self,
        statement: &Arc<Prepared>,
        run: &Arc<StatementRun>,
        now: Micros,
    ) -> Option<Arc<Prepared>> {
        let mut latest = lock(&self.latest);
        latest.begun = now;
        latest.run = Arc::downgrade(run);
        latest.statement.replace(statement.clone())
    }

    /// Records that a statement waits for admission, until the guard is dropped.
    pub(crate) fn queue(&self, text: String, now: Micros) -> Queued<'_> {
        let mut latest = lock(&self.latest);
        (latest.queued, latest.begun) = (Some(text), now);
        Queued(self)
    }

    /// Records a statement on the fast path, which ends before anybody can see it run.
    pub(crate) fn point(&self, statement: &Arc<Prepared>, block: Option<bool>, now: Micros) {
        let mut latest = lock(&self.latest);
        if !latest.statement.as_ref().is_some_and(|it| Arc::ptr_eq(it, statement)) {
            latest.statement = Some(statement.clone());
        }
        latest.begun = now;
        latest.set_block(block);
    }

    /// Records the end of a statement.
    pub(crate) fn end(&self, block: Option<bool>, application: &str) {
        let mut latest = lock(&self.latest);
        latest.set_block(block);
        if latest.application != application {
            application.clone_into(&mut latest.application);
        }
    }
}

/// See [`SessionActivity::queue`].
pub(crate) struct Queued<'a>(&'a SessionActivity);

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        lock(&self.0.latest).queued = None;
    }
}

/// The open sessions of a database.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<SessionList>);

#[derive(Default)]
struct SessionList {
    all: Vec<Weak<SessionActivity>>,
    /// The length after ended sessions were last removed. They are removed again when it has doubled.
    pruned_len: usize,
}

/// The session that a lock owner id belongs to.
#[derive(Clone, Copy)]
pub(crate) struct LockOwner {
    pub(crate) session: u64,
    /// When its transaction began; `None` for the owner of session-level advisory locks.
    pub(crate) since: Option<Micros>,
}

impl Sessions {
    pub(crate) fn add(&self, activity: &Arc<SessionActivity>) {
        let mut state = lock(&self.0);
        if state.all.len() > 2 * state.pruned_len {
            state.all.retain(|it| it.strong_count() > 0);
            state.pruned_len = state.all.len().max(16);
        }
        state.all.push(Arc::downgrade(activity));
    }

    /// All of them.
    pub(crate) fn list(&self) -> Vec<Arc<SessionActivity>> {
        lock(&self.0).all.iter().filter_map(Weak::upgrade).collect()
    }

    /// Maps each lock owner id to its session.
    pub(crate) fn owners(&self) -> BTreeMap<u64, LockOwner> {
        let mut owners = BTreeMap::new();
        for activity in self.list() {
            let since = activity.since.load(Ordering::Relaxed);
            owners.insert(
                activity.advisory.load(Ordering::Relaxed),
                LockOwner { session: activity.id, since: None },
            );
            owners.insert(
                activity.txn.load(Ordering::Relaxed),
                LockOwner { session: activity.id, since: Some(since) },
            );
        }
        owners.remove(&0);
        owners
    }
}
