//! Sessions: one user's conversation. One statement at a time; between statements the state rests in a slot.

pub(crate) mod advisory;
pub(crate) mod all_settings;
pub(crate) mod attached;
pub(crate) mod channels;
pub(crate) mod control;
pub(crate) mod cursors;
pub(crate) mod identity;
pub(crate) mod login;
pub(crate) mod mailbox;
pub(crate) mod on_commit;
pub(crate) mod path;
pub(crate) mod schema;
pub(crate) mod sequences;
pub(crate) mod served;
pub(crate) mod settings;
pub(crate) mod show;
pub(crate) mod temporary;
pub(crate) mod transaction;
pub(crate) mod view;

use crate::database::Inner;
use crate::observe::describe::{self, TableDescription};
use crate::observe::statements::StatementRun;
use crate::observe::system_views::SessionFacts;
use crate::session::channels::Channels;
use crate::session::mailbox::Mailbox;
use crate::session::served::Described;
use crate::session::settings::Settings;
use crate::session::transaction::Explicit;
use crate::session::view::{CatalogView, Viewpoint};
use crate::statement::copy::{CopyIn, CopyOut};
use crate::statement::params::Params;
use crate::statement::plans::Prepared;
use crate::statement::point::PointCache;
use crate::statement::result::Execution;
use crate::statement::run;
use crate::tools::export::{self, SchemaScript};
use orrery_base::kv::Transaction;
use orrery_base::task::{Cancel, Task, lock};
use orrery_base::{Cx, Error, Result, SqlState, Timestamp};
use orrery_exec::{Batch, MemoryQuota};
use orrery_expr::functions::SessionSequences;
use orrery_types::SqlType;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

/// A session. Its methods give tasks that borrow nothing; running two at once is an error (55006), not a race.
#[derive(Clone)]
pub struct Session {
    pub(crate) db: Arc<Inner>,
    pub(crate) slot: StateSlot,
    mailbox: Arc<Mailbox>,
    id: u64,
}

/// What a session remembers between statements.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) settings: Arc<Settings>,
    /// `None`: it is of whoever opened the database.
    pub(crate) login: Option<identity::Login>,
    /// What others may know of it.
    pub(crate) facts: Arc<SessionFacts>,
    /// The statement that runs.
    pub(crate) run: Option<Arc<StatementRun>>,
    pub(crate) explicit: Option<Explicit>,
    pub(crate) prepared: Arc<BTreeMap<String, Arc<Described>>>,
    pub(crate) channels: Arc<Channels>,
    /// What its statements share with the others of its user.
    pub(crate) quota: Option<Arc<MemoryQuota>>,
    pub(crate) points: PointCache,
    pub(crate) cursors: crate::session::cursors::Cursors,
    /// Where its temporary tables are, once it made one.
    pub(crate) temporary: Option<Arc<crate::session::temporary::TemporarySpace>>,
    /// Its temporary tables that a commit empties or drops.
    pub(crate) on_commit: Vec<(orrery_base::TreeId, orrery_parse::ast::OnCommit)>,
    /// How it saw the catalog last: see [`State::view`].
    pub(crate) view: Arc<CatalogView>,
    /// What `currval` and `lastval` tell.
    pub(crate) sequences: Arc<SessionSequences>,
    /// The advisory locks it holds.
    pub(crate) advisory: crate::session::advisory::Advisory,
    /// What `random()` draws from.
    pub(crate) random: orrery_expr::functions::Randomness,
    /// See [`orrery_expr::functions::Running`].
    pub(crate) numbered_txn: Arc<AtomicU64>,
    /// See [`Session::last_snapshot`]; of the newest statement outside a transaction block.
    pub(crate) last_snapshot: Option<Timestamp>,
    /// See [`Session::last_commit`].
    pub(crate) last_commit: Option<Timestamp>,
}

impl State {
    /// `work_mem`, as far as its user may have it.
    pub(crate) fn work_memory_bytes(&self) -> usize {
        let wanted = self.settings.work_memory_bytes;
        self.quota.as_ref().map_or(wanted, |quota| quota.budget_bytes(wanted))
    }

    /// How it sees the catalog.
    pub(crate) fn view(&mut self, db: &Inner) -> &Arc<CatalogView> {
        let (path, temporary) = (self.settings.path.as_ref(), self.temporary.as_ref().map(|it| it.prefix()));
        if let Some(login) = self.login.as_mut().filter(|it| it.id.is_none()) {
            login.id = db.schema.current_with_epoch().and_then(|it| login.role(&it.1.access));
            lock(&self.facts.doing).login = Some(login.clone());
        }
        let from = &self.view.from;
        let has_names =
            from.path.as_ref() == path && from.temporary.as_ref() == temporary && from.database == db.name;
        if !has_names || from.identity.login != self.login || from.identity.assumed != self.settings.assumed {
            let (database, path, temporary) = (db.name.clone(), path.cloned(), temporary.cloned());
            self.view = db.views.at(Viewpoint { database, identity: self.identity(), path, temporary });
        }
        &self.view
    }
}

impl Drop for State {
    fn drop(&mut self) {
        // The transaction's own go with it.
        self.explicit = None;
        self.advisory.end();
        self.channels.end();
        self.points.hand_over();
    }
}

/// Where the state rests; empty while a statement runs.
#[derive(Clone)]
pub(crate) struct StateSlot(Arc<Mutex<Option<Box<State>>>>);

/// The state in a statement's hands. Goes back to its slot when dropped; if the statement did not say that it ended well,
/// an explicit transaction has failed.
pub(crate) struct StateGuard {
    state: Option<Box<State>>,
    slot: StateSlot,
    ended_well: bool,
}

impl StateSlot {
    /// Errors: 55006 while another statement of the session runs.
    pub(crate) fn take(&self) -> Result<StateGuard> {
        let state = lock(&self.0).take();
        let state = state.ok_or_else(|| {
            Error::new(SqlState::OBJECT_IN_USE, "another statement of this session is still running")
        })?;
        Ok(StateGuard { state: Some(state), slot: self.clone(), ended_well: false })
    }

    /// Takes the state for a moment in which nothing suspends. `None` while a statement runs.
    pub(crate) fn borrow(&self) -> Option<StateLoan<'_>> {
        let state = lock(&self.0).take();
        state.map(|state| StateLoan { state: Some(state), slot: self })
    }

    /// A look at the state in its slot. `None` while a statement runs.
    pub(crate) fn with<T>(&self, look: impl FnOnce(&mut State) -> T) -> Option<T> {
        lock(&self.0).as_deref_mut().map(look)
    }

    /// A result of an explicit transaction met an error while it was read.
    pub(crate) fn fail_transaction(&self) {
        if let Some(explicit) = lock(&self.0).as_mut().and_then(|state| state.explicit.as_mut()) {
            explicit.fail();
        }
    }
}

/// The state, out of its slot for a moment. It goes back when this is dropped.
pub(crate) struct StateLoan<'a> {
    state: Option<Box<State>>,
    slot: &'a StateSlot,
}

impl std::ops::Deref for StateLoan<'_> {
    type Target = State;
    fn deref(&self) -> &State {
        self.state.as_ref().expect("a loan holds the state until it is dropped")
    }
}

impl std::ops::DerefMut for StateLoan<'_> {
    fn deref_mut(&mut self) -> &mut State {
        self.state.as_mut().expect("a loan holds the state until it is dropped")
    }
}

impl Drop for StateLoan<'_> {
    fn drop(&mut self) {
        *lock(&self.slot.0) = self.state.take();
    }
}

impl StateGuard {
    /// The statement did what it was asked to.
    pub(crate) fn ended_well(&mut self) {
        self.ended_well = true;
    }

    /// The slot the state came from.
    pub(crate) fn slot(&self) -> &StateSlot {
        &self.slot
    }
}

impl std::ops::Deref for StateGuard {
    type Target = State;
    fn deref(&self) -> &State {
        self.state.as_ref().expect("a guard holds the state until it is dropped")
    }
}

impl std::ops::DerefMut for StateGuard {
    fn deref_mut(&mut self) -> &mut State {
        self.state.as_mut().expect("a guard holds the state until it is dropped")
    }
}

impl Drop for StateGuard {
    fn drop(&mut self) {
        if !self.ended_well
            && let Some(explicit) = &mut self.explicit
        {
            explicit.fail();
        }
        *lock(&self.slot.0) = self.state.take();
    }
}

impl Session {
    pub(crate) fn new(db: Arc<Inner>, id: u64) -> Self {
        // Each session draws its own numbers, whatever the others do.
        let seed = orrery_base::hash::hash64(db.seed, &id.to_le_bytes());
        let mut state = Box::<State>::default();
        state.random = orrery_expr::functions::Randomness::new(seed);
        state.facts = Arc::new(SessionFacts { id, ..SessionFacts::default() });
        db.sessions.add(&state.facts);
        state.channels = Arc::new(Channels::new(db.listeners.clone(), state.facts.clone()));
        let mailbox = state.facts.mailbox.clone();
        let slot = StateSlot(Arc::new(Mutex::new(Some(state))));
        Session { db, slot, mailbox, id }
    }

    /// Its number, unique while the database is open.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// What texts of values depend on now; the defaults while a statement runs.
    pub fn format(&self) -> orrery_types::text::FormatSettings {
        self.slot.borrow().map_or_else(Default::default, |state| state.settings.format)
    }

    /// The handle that cancels whatever statement is running (57014).
    pub fn cancel_handle(&self) -> Cancel {
        self.cancel().clone()
    }

    /// Whether a transaction block is open, and whether it has failed: `None`, `Some(false)`, `Some(true)`.
    pub fn transaction_status(&self) -> Option<bool> {
        let state = lock(&self.slot.0);
        state.as_ref().and_then(|state| state.explicit.as_ref()).map(|explicit| explicit.failed)
    }

    /// Where the newest statement read: its snapshot.
    pub fn last_snapshot(&self) -> Option<Timestamp> {
        let state = lock(&self.slot.0);
        let state = state.as_ref()?;
        let open = state.explicit.as_ref().and_then(|explicit| explicit.txn.as_ref());
        open.map(|txn| txn.snapshot_timestamp()).or(state.last_snapshot)
    }

    /// When the session's newest commit happened.
    pub fn last_commit(&self) -> Option<Timestamp> {
        lock(&self.slot.0).as_ref().and_then(|state| state.last_commit)
    }

    /// Parses a text of any number of statements. Errors: 42601, 0A000, 54001, with positions in the whole text; they fail an
    /// open transaction block.
    pub fn parse(&self, text: &str) -> Result<Vec<Arc<Prepared>>> {
        attached::Parser::parse(text).inspect_err(|_| self.slot.fail_transaction())
    }

    /// Parses a text of one statement, or finds it in the plan cache. Names and types are checked at execution. Errors: as
    /// [`Session::parse`].
    pub fn prepare(&self, text: &str) -> Result<Arc<Prepared>> {
        self.view().plans.get(text).inspect_err(|_| self.slot.fail_transaction())
    }

    /// Runs INSERT, UPDATE or DELETE once for each row of `params`, columns of these types, as one statement: all of it or
    /// nothing. The tag counts the rows of all. Errors: as [`Session::execute`]; 42601 for another statement or one that gives
    /// rows.
    pub fn execute_many(
        &self,
        prepared: &Arc<Prepared>,
        types: Vec<SqlType>,
        params: Batch,
    ) -> Task<Result<Execution>> {
        let prepared = prepared.clone();
        self.task(move |session, cx| async move {
            run::statement(&session, &cx, &prepared, Params::Many(types, params)).await
        })
    }

    /// Starts `COPY table FROM STDIN`. Errors: 42601 when the statement is not one.
    pub fn copy_in(&self, prepared: &Arc<Prepared>) -> Task<Result<CopyIn>> {
        let prepared = prepared.clone();
        self.task(move |session, cx| async move { CopyIn::begin(&session, &cx, &prepared).await })
    }

    /// Starts `COPY … TO STDOUT`. Errors: those of the query; 42601 when the statement is not one.
    pub fn copy_out(&self, prepared: &Arc<Prepared>) -> Task<Result<CopyOut>> {
        let prepared = prepared.clone();
        self.task(move |session, cx| async move {
            if !prepared.is_copy_out() {
                return Err(crate::statement::copy::is_none("COPY … TO STDOUT"));
            }
            CopyOut::of(run::statement(&session, &cx, &prepared, Params::TakesCopy).await?)
        })
    }

    /// Describes the tables as the session sees them now, by name. Errors: 25P02 in a failed transaction block.
    pub fn describe(&self) -> Task<Result<Vec<TableDescription>>> {
        self.task(move |session, cx| async move { describe::tables(&session, &cx).await })
    }

    /// The statements that make the schema anew, as the session sees it now, and how the rows travel. Errors: 25P02 in a failed
    /// transaction block.
    pub fn schema_script(&self) -> Task<Result<SchemaScript>> {
        self.task(move |session, cx| async move { export::script(&session, &cx).await })
    }

    /// How it sees the catalog; as one that has set nothing while a statement runs.
    pub(crate) fn view(&self) -> Arc<CatalogView> {
        match self.slot.borrow() {
            Some(mut state) => state.view(&self.db).clone(),
            None => self.db.views.at(Viewpoint::default()),
        }
    }

    pub(crate) fn cancel(&self) -> &Cancel {
        &self.mailbox.cancel
    }

    /// A task for its next statement.
    pub(crate) fn task<F>(&self, body: impl FnOnce(Session, Cx) -> F) -> Task<F::Output>
    where
        F: Future + Send + 'static,
    {
        self.cancel().reset();
        Task::with_cancel(self.db.hooks.clone(), self.cancel_handle(), |cx| body(self.clone(), cx))
    }
}
