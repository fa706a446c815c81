//! What a program can tell the session that it has embedded: its data frames, its thread and its durability.

use super::Session;
use super::database::Database;
use crate::state::session::CommitPause;
use orrery_base::Result;
use orrery_plan::external::{FileFormat, FileRequest, FileScan, FileTable};
use orrery_store::Durability;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Session {
    /// Lets this session's queries read `table` under an unqualified name, which hides any relation of that name. `None` removes it.
    /// No rollback undoes either. Errors: 55006 while a statement runs.
    pub fn set_frame(&self, name: &str, table: Option<Arc<dyn FileTable>>) -> Result<()> {
        let mut state = self.handle.slot.take()?;
        state.mark_succeeded();
        let request = Arc::new(FileRequest::new(FileFormat::Frame, vec![name.to_owned()]));
        state.frames.set(name, table.map(|table| Arc::new(FileScan { request, table, pushed: None }) as _));
        Ok(())
    }

    /// Makes the session's commits at least so durable, whatever the database's option says. Call it before the first statement.
    pub fn set_durability(&mut self, durability: Durability) {
        self.handle.slot.with(|state| Arc::make_mut(&mut state.settings).durability = Some(durability));
        self.handle.durability = Some(match (durability, self.handle.db.store.durability()) {
            (Durability::Interval { ms: asked }, Durability::Interval { ms }) if ms <= asked => durability,
            // The store has no timer that would sync soon enough.
            (Durability::Interval { .. }, _) => Durability::Full,
            (Durability::Full | Durability::None, _) => durability,
        });
    }

    /// Makes each transaction that has written await `pause` before it commits. It keeps its locks meanwhile, so a simulation can run
    /// other sessions between an autocommit statement and its commit. Call it before the session is cloned.
    pub fn pause_before_commits(&mut self, pause: CommitPause) {
        self.handle.commit_pause = Some(pause);
    }

    /// What [`Session::set_durability`] has made of its argument.
    pub fn commit_durability(&self) -> Option<Durability> {
        self.handle.durability
    }

    /// Says which thread runs the session's statements from now on, by a number that no other thread of any process has.
    pub fn set_thread(&self, thread: u64) {
        self.handle.slot.with(|state| state.activity.thread.store(thread, Ordering::Relaxed));
    }
}

impl Database {
    /// Whether a session of `thread` waits, directly or through others, for a lock of another session that this thread has used last.
    pub fn waits_for_itself(&self, thread: u64) -> bool {
        let waits = self.0.store.lock_waits();
        if waits.is_empty() {
            return false;
        }
        let sessions = self
            .0
            .sessions
            .list()
            .into_iter()
            .filter(|session| session.thread.load(Ordering::Relaxed) == thread);
        let own = BTreeSet::from_iter(sessions.flat_map(|session| {
            [&session.txn, &session.advisory].map(|id| orrery_base::TxnId(id.load(Ordering::Relaxed)))
        }));
        let mut awaited = BTreeSet::new();
        let mut waiters = Vec::from_iter(own.iter().copied());
        while let Some(next) = waiters.pop() {
            let holders = waits.iter().filter(|(waiter, _)| *waiter == next).map(|(_, holder)| *holder);
            waiters.extend(holders.filter(|holder| awaited.insert(*holder)));
        }
        !awaited.is_disjoint(&own)
    }
}
