//! What a session, a statement and a transaction gather for their entries.

use super::event::{Actor, Commit, Event, Kind, SUCCESS, Subject};
use super::policy::Policy;
use super::queue::Repeats;
use crate::state::activity::SessionActivity;
use crate::state::database::DatabaseState;
use crate::state::identity::Identity;
use crate::state::prepared::Prepared;
use orrery_base::kv::Transaction;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, SqlState, Timestamp};
use orrery_store::Txn;
use orrery_types::names::ROLE_NAME;
use std::sync::{Arc, Mutex, Weak};

const TEXT_BYTES_MAX: usize = 4 << 10;

#[derive(Default)]
pub(crate) struct SessionAudit {
    actor: Option<Arc<Actor>>,
    pub(crate) token_holder: String,
    /// That of the running statement.
    pub(crate) trail: Weak<Trail>,
    /// Set by the fast path for the commit of an audited autocommit write.
    pub(crate) author: Option<Arc<Actor>>,
}

impl SessionAudit {
    pub(crate) fn actor(&mut self, identity: &Identity, activity: &SessionActivity) -> Arc<Actor> {
        let login = identity.login.as_ref().map_or(ROLE_NAME, |it| &it.name);
        let role =
            identity.assumed.role.as_deref().or(identity.assumed.authorization.as_deref()).unwrap_or(login);
        self.actor.take_if(|it| it.role != role);
        let new = || {
            let address = activity.connection.get().map(|it| it.address.as_ref().map_or("local", |it| &it.0));
            Actor {
                session: activity.id,
                role: role.into(),
                login: login.into(),
                address: address.unwrap_or("").into(),
                token_holder: self.token_holder.clone(),
            }
            .into()
        };
        self.actor.get_or_insert_with(new).clone()
    }
}

/// What the policy says of a plan of the fast path.
#[derive(Default)]
pub(crate) struct PlanAudit {
    pub(crate) policy_version: u64,
    /// `None` if its runs are not recorded.
    pub(crate) subject: Option<Arc<Subject>>,
    pub(crate) repeats: Option<Arc<Repeats>>,
    /// The queue was full after its last run.
    pub(crate) must_wait: bool,
}

/// What a statement is known to do.
pub(crate) struct Access {
    pub(crate) kind: Kind,
    pub(crate) tables: Vec<String>,
    /// The policy asks for an entry.
    pub(crate) is_audited: bool,
    pub(crate) txn: u64,
    pub(crate) detail: String,
}

impl Access {
    pub(crate) fn new(policy: &Policy, kind: Kind) -> Self {
        Access { kind, tables: Vec::new(), is_audited: policy.covers(kind), txn: 0, detail: String::new() }
    }

    pub(crate) fn into_event(
        self,
        actor: Arc<Actor>,
        prepared: &Prepared,
        outcome: Option<SqlState>,
        time: Micros,
    ) -> Event {
        let Access { kind, mut tables, txn, mut detail, .. } = self;
        if !detail.is_empty() && !actor.token_holder.is_empty() {
            detail += "; ";
        }
        detail += &actor.token_holder;
        tables.sort_unstable();
        tables.dedup();
        let redact = || orrery_parse::normal_text(prepared.counted_text(), TEXT_BYTES_MAX).into();
        let statement = prepared.audited_text.get_or_init(redact).clone();
        Event {
            txn,
            ..Event::new(
                Subject { kind, actor, statement, tables, detail, outcome: outcome.map(|it| it.0) }.into(),
                time,
            )
        }
    }
}

/// A client's statement in a database that audits something. If it is dropped before its end, it is recorded as cancelled.
pub(crate) struct Trail {
    pub(crate) db: Arc<DatabaseState>,
    pub(crate) policy: Arc<Policy>,
    pub(crate) actor: Arc<Actor>,
    pub(crate) prepared: Arc<Prepared>,
    pub(crate) begun: Micros,
    /// `None` after its end.
    pub(crate) access: Mutex<Option<Access>>,
}

impl Trail {
    /// Records the statement if it is audited or was denied, and then returns its kind. Error messages quote values, so only the code
    /// is kept.
    pub(crate) fn end(&self, outcome: Result<Option<u64>, &Error>) -> Option<Kind> {
        self.end_as(outcome.err().map_or(SUCCESS, Error::code), outcome.ok().flatten())
    }

    /// Ends it without an entry.
    pub(crate) fn withdraw(&self) {
        lock(&self.access).take();
    }

    fn end_as(&self, code: SqlState, rows: Option<u64>) -> Option<Kind> {
        let access = lock(&self.access)
            .take()
            .filter(|it| it.is_audited || code == SqlState::INSUFFICIENT_PRIVILEGE)?;
        let kind = access.kind;
        self.db.audit.record(Event {
            rows,
            ..access.into_event(self.actor.clone(), &self.prepared, Some(code), self.begun)
        });
        Some(kind)
    }
}

impl Drop for Trail {
    fn drop(&mut self) {
        self.end_as(SqlState::QUERY_CANCELED, None);
    }
}

/// The entry of a commit, made while the transaction still has its locks.
pub(crate) struct PendingCommit {
    author: Arc<Actor>,
    txn: u64,
    snapshot: Timestamp,
    tables: Vec<u32>,
    has_ddl: bool,
}

impl PendingCommit {
    pub(crate) fn new(author: Arc<Actor>, txn: &Txn, has_ddl: bool) -> Self {
        let mut tables = Vec::from_iter(txn.locked_tables().into_iter().map(|it| it.0));
        tables.sort_unstable();
        tables.dedup();
        PendingCommit { author, txn: txn.id().0, snapshot: txn.snapshot_timestamp(), tables, has_ddl }
    }

    pub(crate) fn record(self, db: &DatabaseState, at: Timestamp) {
        // A transaction without changes ends at its snapshot, which is another's commit.
        if at > self.snapshot {
            let commit = Some(Commit { timestamp: at.0, tables: self.tables, has_ddl: self.has_ddl });
            db.audit.record(Event {
                txn: self.txn,
                commit,
                ..Event::new(Subject::new(Kind::Commit, self.author).into(), at.micros())
            });
        }
    }
}
