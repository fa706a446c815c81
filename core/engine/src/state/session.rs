//! The state of one session. Between statements it rests in a slot, and a statement takes it out, so a
//! session runs one statement at a time.

use crate::state::activity::SessionActivity;
use crate::state::advisory_locks::Advisory;
use crate::state::catalog_view::{CatalogView, Viewpoint};
use crate::state::cursors::Cursors;
use crate::state::database::DatabaseState;
use crate::state::described::Described;
use crate::state::identity::Login;
use crate::state::mailbox::Mailbox;
use crate::state::notifications::Channels;
use crate::state::prepared::Prepared;
use crate::state::session_plans::SessionPlans;
use crate::state::settings::Settings;
use crate::state::statement_log::StatementRun;
use crate::state::temp_files::TempFiles;
use crate::state::temporary::TemporarySpace;
use crate::state::transaction::TransactionBlock;
use orrery_base::task::{Cancel, Task, lock};
use orrery_base::{Cx, Error, Result, SqlState, Timestamp};
use orrery_exec::MemoryQuota;
use orrery_expr::functions::SessionSequences;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, Weak};

/// The id of the engine's internal sessions. Users' sessions begin at 1.
pub(crate) const INTERNAL_SESSION_ID: u64 = 0;
const RECENT_VIEW_COUNT_MAX: usize = 4;

/// A reference to a session and its database. The public `Session` wraps one.
#[derive(Clone)]
pub(crate) struct SessionHandle {
    pub(crate) db: Arc<DatabaseState>,
    pub(crate) slot: StateSlot,
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) id: u64,
    /// Set if its server exports traces.
    pub(crate) timeline: Option<Arc<orrery_store::Timeline>>,
    /// Set if its commits differ from the database's.
    pub(crate) durability: Option<orrery_store::Durability>,
    /// Set in the simulation of an application.
    pub(crate) commit_pause: Option<CommitPause>,
}

/// See [`crate::Session::pause_before_commits`].
pub type CommitPause = Arc<dyn Fn() -> orrery_base::BoxFuture<'static, ()> + Send + Sync>;

impl SessionHandle {
    pub(crate) fn new(db: Arc<DatabaseState>, id: u64) -> Self {
        // Each session has its own generator, so its random numbers do not depend on other sessions.
        let seed = orrery_base::hash::hash64(db.seed, &id.to_le_bytes());
        let mut state = Box::<SessionState>::default();
        state.random = orrery_expr::functions::Randomness::new(seed);
        state.activity = Arc::new(SessionActivity { id, ..SessionActivity::default() });
        db.sessions.add(&state.activity);
        state.channels = Arc::new(Channels::new(db.listeners.clone(), state.activity.clone()));
        let mailbox = state.activity.mailbox.clone();
        let slot = StateSlot(Arc::new(Mutex::new(Some(state))));
        SessionHandle { db, slot, mailbox, id, timeline: None, durability: None, commit_pause: None }
    }

    /// Gives a transaction what the session asks of its commits.
    pub(crate) fn configure(&self, txn: &orrery_store::Txn) {
        txn.set_timeline(self.timeline.as_ref());
        if let Some(durability) = self.durability {
            txn.set_durability(durability);
        }
    }

    /// What to await before this transaction commits, if anything.
    pub(crate) fn pause_before(
        &self,
        txn: &orrery_store::Txn,
    ) -> Option<orrery_base::BoxFuture<'static, ()>> {
        self.commit_pause.as_ref().filter(|_| txn.has_written()).map(|pause| pause())
    }

    /// The session's catalog view; the default view while a statement runs.
    pub(crate) fn view(&self) -> Arc<CatalogView> {
        match self.slot.borrow() {
            Some(mut state) => state.view(&self.db).clone(),
            None => self.db.views.at(Viewpoint::default()),
        }
    }

    pub(crate) fn cancel(&self) -> &Cancel {
        &self.mailbox.cancel
    }

    /// Creates the task of the next statement, and clears any earlier cancellation.
    pub(crate) fn task<F>(&self, body: impl FnOnce(SessionHandle, Cx) -> F) -> Task<F::Output>
    where
        F: Future + Send + 'static,
    {
        self.cancel().reset();
        Task::with_cancel(self.db.hooks.clone(), self.cancel().clone(), |cx| body(self.clone(), cx))
    }
}

/// What a session remembers between statements.
#[derive(Default)]
pub(crate) struct SessionState {
    pub(crate) host_functions: super::host_functions::Registered,
    pub(crate) frames: orrery_types::catalog::access::Frames,
    /// See [`crate::Session::on_routine`].
    pub(crate) on_routine: Option<Box<dyn Fn() -> Result<()> + Send + Sync>>,

    pub(crate) settings: Arc<Settings>,
    /// `None` for an embedded session, which acts as the built-in superuser.
    pub(crate) login: Option<Login>,
    /// The part that other sessions read, for `pg_stat_activity` and `pg_locks`.
    pub(crate) activity: Arc<SessionActivity>,
    /// The statistics of the running statement.
    pub(crate) run: Option<Arc<StatementRun>>,
    pub(crate) features: super::feature_state::FeatureState,
    pub(crate) explicit: Option<TransactionBlock>,
    pub(crate) prepared: Arc<BTreeMap<String, Arc<Described>>>,
    pub(crate) channels: Arc<Channels>,
    /// The memory quota that all sessions of its user share.
    pub(crate) quota: Option<Arc<MemoryQuota>>,
    /// See [`SessionState::keep`].
    pub(crate) kept: Arc<orrery_base::gauge::Gauge>,
    pub(crate) temp_files: Arc<TempFiles>,
    pub(crate) plans: SessionPlans,
    pub(crate) cursors: Cursors,
    /// The namespace of its temporary tables, once it has created one.
    pub(crate) temporary: Option<Arc<TemporarySpace>>,
    /// Its temporary tables that a commit empties or drops.
    pub(crate) on_commit: Vec<(orrery_base::TreeId, orrery_parse::ast::OnCommit)>,
    /// Its latest catalog view: see [`SessionState::view`].
    pub(crate) view: Arc<CatalogView>,
    /// The values of `currval` and `lastval`.
    pub(crate) sequences: Arc<SessionSequences>,
    /// The sequence values that wait for the next attempt of its statement.
    pub(crate) held_values: Arc<super::sequences::HeldValues>,
    /// The statement whose last attempt on the fast path has stopped early, and may have left held values.
    pub(crate) unfinished: Option<Weak<Prepared>>,
    /// The advisory locks it holds.
    pub(crate) advisory: Advisory,
    /// The generator of `random()`.
    pub(crate) random: orrery_expr::functions::Randomness,
    /// See [`orrery_expr::functions::Running`].
    pub(crate) numbered_txn: Arc<AtomicU64>,
    pub(crate) row_numbers: Arc<orrery_expr::functions::row_identity::RowNumbers>,
    pub(crate) regexes: Arc<orrery_expr::functions::RecentRegexes>,
    pub(crate) routines: super::calls::IdleRoutines,
    /// The calls of routines so far that may have written.
    pub(crate) writing_call_count: u64,
    /// The owner of the running SECURITY DEFINER function.
    pub(crate) definer: Option<orrery_types::catalog::access::RoleId>,
    /// See [`SessionState::run_as`].
    pub(super) is_restricted: bool,
    /// Views that it had before. Calls of functions with their own role or path go back and forth between them.
    recent_views: Vec<Arc<CatalogView>>,
    /// The snapshot of the latest statement outside a transaction block.
    pub(crate) last_snapshot: Option<Timestamp>,
    /// The timestamp of the latest commit.
    pub(crate) last_commit: Option<Timestamp>,
    /// The running statement can start again on the cluster's leader: see [`crate::Session::begin_tentative`].
    pub(crate) is_tentative: bool,
}

impl SessionState {
    /// Begins an attempt at a statement, and returns whether it continues an unfinished one. A caller may abandon a
    /// statement between two attempts, and no other statement may get its held values.
    #[inline]
    pub(crate) fn resume(&mut self, prepared: &Arc<Prepared>) -> bool {
        let Some(unfinished) = self.unfinished.take() else { return false };
        let is_same = std::ptr::eq(unfinished.as_ptr(), Arc::as_ptr(prepared));
        if !is_same {
            self.held_values.detach();
        }
        is_same
    }

    /// The open block, or else a new one that no BEGIN has opened.
    pub(crate) fn implicit_block(&mut self, now: u64) -> &mut TransactionBlock {
        self.explicit.get_or_insert_with(|| {
            self.channels.roll_back_to(0);
            let mut block = TransactionBlock::new(self.settings.isolation, self.settings.read_only, now);
            block.is_implicit = true;
            block
        })
    }

    /// Rolls back the open block, and returns whether there was one.
    pub(crate) fn roll_back_block(&mut self) -> bool {
        let Some(mut block) = self.explicit.take() else { return false };
        if let Some(settings) = block.settings_after(false) {
            self.settings = settings;
        }
        self.cursors.rolled_back();
        self.channels.roll_back_to(0);
        if let Some(txn) = block.txn {
            txn.rollback();
        }
        true
    }

    /// See [`TransactionBlock::is_of_statement`].
    pub(crate) fn has_statement_block(&self) -> bool {
        self.explicit.as_ref().is_some_and(|it| it.is_of_statement)
    }

    /// `work_mem`, capped by the user's quota.
    pub(crate) fn work_memory_bytes(&self) -> usize {
        let wanted = self.settings.work_memory_bytes;
        self.quota.as_ref().map_or(wanted, |quota| quota.budget_bytes(wanted))
    }

    /// Returns the session's catalog view, and replaces it first if the role, `search_path` or temporary
    /// namespace changed.
    pub(crate) fn view(&mut self, db: &DatabaseState) -> &Arc<CatalogView> {
        let (path, temporary) = (self.settings.path.as_ref(), self.temporary.as_ref().map(|it| it.prefix()));
        if let Some(login) = self.login.as_mut().filter(|it| it.id.is_none()) {
            login.id = db.schema.current_with_epoch().and_then(|it| login.role(&it.1.access));
            lock(&self.activity.latest).login = Some(login.clone());
        }
        let from = &self.view.from;
        let sees_automatic_indexes = !db.tuning.switches(self.settings.tuning).hides_indexes();
        let has_names = from.path.as_ref() == path
            && from.temporary.as_ref() == temporary
            && from.database == db.name
            && from.host_functions == self.host_functions.signatures
            && from.frames == self.frames
            && from.sees_automatic_indexes == sees_automatic_indexes;
        if !has_names
            || from.identity.definer != self.definer
            || from.identity.login != self.login
            || from.identity.assumed != self.settings.assumed
        {
            let (database, path, temporary) = (db.name.clone(), path.cloned(), temporary.cloned());
            let from = Viewpoint {
                database,
                identity: self.identity(),
                path,
                temporary,
                sees_automatic_indexes,
                host_functions: self.host_functions.signatures.clone(),
                frames: self.frames.clone(),
            };
            let known = self
                .recent_views
                .iter()
                .position(|it| it.from == from)
                .map(|it| self.recent_views.remove(it));
            let before = std::mem::replace(&mut self.view, known.unwrap_or_else(|| db.views.at(from)));
            if before.from.temporary.is_some() {
                self.recent_views.truncate(RECENT_VIEW_COUNT_MAX - 1);
                self.recent_views.insert(0, before);
            }
        }
        &self.view
    }
}

impl Drop for SessionState {
    fn drop(&mut self) {
        // Dropping the transaction releases its transaction-level advisory locks.
        self.explicit = None;
        self.advisory.end();
        self.channels.end();
        *lock(&self.activity.slots) = Default::default();
        self.plans.flush_counts();
    }
}

/// Holds the session's state between statements. It is empty while a statement runs.
#[derive(Clone)]
pub(crate) struct StateSlot(Arc<Mutex<Option<Box<SessionState>>>>);

/// The session's state while a statement owns it. Dropping the guard returns the state to its slot, and fails
/// an open transaction block unless the statement was marked as succeeded. So a dropped task is a cancelled
/// statement.
pub(crate) struct StateGuard {
    state: Option<Box<SessionState>>,
    slot: StateSlot,
    has_succeeded: bool,
}

impl StateSlot {
    pub(crate) fn downgrade(&self) -> std::sync::Weak<Mutex<Option<Box<SessionState>>>> {
        Arc::downgrade(&self.0)
    }

    /// Errors: 55006 while another statement of the session runs.
    pub(crate) fn take(&self) -> Result<StateGuard> {
        let state = lock(&self.0).take();
        let state = state.ok_or_else(|| {
            Error::new(SqlState::OBJECT_IN_USE, "another statement of this session is still running")
        })?;
        Ok(StateGuard { state: Some(state), slot: self.clone(), has_succeeded: false })
    }

    /// Borrows the state for code that does not suspend. Returns `None` while a statement runs.
    pub(crate) fn borrow(&self) -> Option<BorrowedState<'_>> {
        let state = lock(&self.0).take();
        state.map(|state| BorrowedState { state: Some(state), slot: self })
    }

    /// Calls `look` on the state under the slot's lock. Returns `None` while a statement runs.
    pub(crate) fn with<T>(&self, look: impl FnOnce(&mut SessionState) -> T) -> Option<T> {
        lock(&self.0).as_deref_mut().map(look)
    }

    /// Fails the open transaction block, for an error that arose outside a statement.
    pub(crate) fn fail_transaction(&self) {
        if let Some(explicit) = lock(&self.0).as_mut().and_then(|state| state.explicit.as_mut()) {
            explicit.fail();
        }
    }
}

/// The state, briefly out of its slot. Dropping this returns it.
pub(crate) struct BorrowedState<'a> {
    state: Option<Box<SessionState>>,
    slot: &'a StateSlot,
}

impl std::ops::Deref for BorrowedState<'_> {
    type Target = SessionState;
    fn deref(&self) -> &SessionState {
        self.state.as_ref().expect("a borrow holds the state until it is dropped")
    }
}

impl std::ops::DerefMut for BorrowedState<'_> {
    fn deref_mut(&mut self) -> &mut SessionState {
        self.state.as_mut().expect("a borrow holds the state until it is dropped")
    }
}

impl Drop for BorrowedState<'_> {
    fn drop(&mut self) {
        *lock(&self.slot.0) = self.state.take();
    }
}

impl StateGuard {
    /// Moves the state to a nested call. This guard must not be used until [`StateGuard::take_back`].
    pub(crate) fn hand_over(&mut self) -> StateGuard {
        StateGuard { state: self.state.take(), slot: self.slot.clone(), has_succeeded: false }
    }

    /// Whether it has the state, and has not handed it over.
    pub(crate) fn is_held(&self) -> bool {
        self.state.is_some()
    }

    pub(crate) fn take_back(&mut self, mut other: StateGuard) {
        self.state = other.state.take();
    }

    /// Keeps the transaction block usable when the guard is dropped.
    pub(crate) fn mark_succeeded(&mut self) {
        self.has_succeeded = true;
    }

    /// The slot the state came from.
    pub(crate) fn slot(&self) -> &StateSlot {
        &self.slot
    }
}

impl std::ops::Deref for StateGuard {
    type Target = SessionState;
    fn deref(&self) -> &SessionState {
        self.state.as_ref().expect("a guard holds the state until it is dropped")
    }
}

impl std::ops::DerefMut for StateGuard {
    fn deref_mut(&mut self) -> &mut SessionState {
        self.state.as_mut().expect("a guard holds the state until it is dropped")
    }
}

impl Drop for StateGuard {
    fn drop(&mut self) {
        if self.state.is_none() {
            return;
        }
        self.definer = None;
        self.is_restricted = false;
        self.held_values.detach();
        if self.has_statement_block() {
            self.roll_back_block();
        }
        if !self.has_succeeded
            && let Some(explicit) = &mut self.explicit
        {
            explicit.fail();
        }
        *lock(&self.slot.0) = self.state.take();
    }
}
