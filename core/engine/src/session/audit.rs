//! What a server does for the audit log: it reports logins, and carries a follower's entries to the leader.

use crate::session::database::Database;
use crate::state::audit::chain;
use crate::state::audit::event::{Actor, Batch, Event, Kind, SUCCESS, Subject};
use orrery_base::codec::Stored;
use orrery_base::task::{Task, lock};
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_types::names::cut;

/// A client that has not logged in chooses the texts of its entry.
const TEXT_BYTES_MAX: usize = 256;

/// An attempt to log in.
pub struct AuditedLogin<'a> {
    pub user: &'a str,
    pub address: &'a str,
    /// The protocol and the method.
    pub detail: &'a str,
    pub refusal: Option<SqlState>,
    pub time: Micros,
}

/// Entries that wait to be stored.
pub struct AuditBatch {
    start: u64,
    pub bytes: Vec<u8>,
}

impl Database {
    /// Records a login or its refusal, if logins are audited.
    pub fn audit_login(&self, login: &AuditedLogin<'_>) {
        if self.0.audit.policy.last_known().is_some_and(|it| it.covers(Kind::Login)) {
            let [user, address, detail] = [login.user, login.address, login.detail]
                .map(|it| cut(it, TEXT_BYTES_MAX).replace('\0', "\u{fffd}"));
            let actor = Actor { session: 0, role: user.clone(), login: user, address, ..Actor::default() };
            let subject = Subject {
                detail,
                outcome: Some(login.refusal.unwrap_or(SUCCESS).0),
                ..Subject::new(Kind::Login, actor.into())
            };
            self.0.audit.record(Event::new(subject.into(), login.time));
        }
    }

    /// Records that a cluster's node is about to close the database.
    pub fn audit_closing(&self, now: Micros) {
        self.0.audit.record_system("close", now);
    }

    /// A mark after the entries that were recorded so far.
    pub fn audit_mark(&self) -> u64 {
        lock(&self.0.audit.queue).end()
    }

    /// The oldest batch that waits, if it begins before the mark. It stays until [`Database::acknowledge_audit_batch`].
    pub fn audit_batch(&self, mark: u64) -> Option<AuditBatch> {
        let batch = lock(&self.0.audit.queue).batch_before(mark)?;
        Some(AuditBatch { start: batch.start, bytes: batch.to_bytes() })
    }

    pub fn acknowledge_audit_batch(&self, batch: &AuditBatch) {
        lock(&self.0.audit.queue).acknowledge(batch.start);
    }

    /// Stores any node's batch, unless it is there already. Errors: 25006 on a follower; 0A000; those of a commit.
    pub fn store_audit_batch(&self, bytes: Vec<u8>) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.hooks().clone(), move |cx| async move {
            db.require_leader("write the audit log")?;
            let batch =
                Batch::from_bytes(&bytes).ok_or_else(|| Error::unsupported("this form of audit entries"))?;
            chain::store(&db, &cx, &batch, db.store.durability()).await
        })
    }
}
