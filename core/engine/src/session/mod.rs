//! The third layer: the public [`Session`] and [`database::Database`], and the statement [`runner`] that
//! every protocol uses. The methods here create tasks and leave the work to the statement layer.

pub(crate) mod attached;
pub(crate) mod audit;
mod change_upkeep;
pub(crate) mod database;
pub(crate) mod describe;
mod embedded;
pub(crate) mod handover;
pub(crate) mod live;
pub(crate) mod login;
pub(crate) mod mirror;
pub(crate) mod portals;
pub(crate) mod received_rows;
pub(crate) mod replication;
mod resharding;
mod retention_policies;
pub(crate) mod routing;
pub(crate) mod runner;
pub(crate) mod served;
pub mod subscription;
mod tenants;
mod tentative;

use crate::session::describe::TableDescription;
use crate::state::auto_parameters::{ForText, Places};
use crate::state::database::DatabaseState;
use crate::state::described::StatementDescription;
use crate::state::params::Params;
use crate::state::prepared::Prepared;
use crate::state::session::SessionHandle;
use crate::statement::copy::{CopyIn, CopyOut};
use crate::statement::errors::shown_error;
use crate::statement::result::Execution;
use crate::statement::run;
use orrery_base::kv::Transaction;
use orrery_base::task::{Cancel, Task};
use orrery_base::{Result, Timestamp};
use orrery_exec::Batch;
use orrery_plan::optimize::Methods;
use orrery_types::SqlType;
use std::sync::Arc;

/// A session, which runs one statement at a time. Its methods return tasks that borrow nothing. Running two
/// of them at once is an error (55006), not a data race.
#[derive(Clone)]
pub struct Session {
    pub(crate) handle: SessionHandle,
}

impl Session {
    /// The notices that routines have raised since the last call, oldest first.
    pub fn take_notices(&self) -> Vec<orrery_types::notice::Notice> {
        self.handle.mailbox.notices.take()
    }

    /// Lets this session's statements call `callback`. Errors: those of [`orrery_sql::bind::host_function`]; 55006 while a statement runs.
    pub fn create_function(
        &self,
        signature: &str,
        callback: crate::state::host_functions::HostCallback,
    ) -> Result<()> {
        let function = orrery_sql::bind::host_function(signature)?;
        let mut state = self.handle.slot.take()?;
        state.host_functions.insert(function, callback);
        state.mark_succeeded();
        Ok(())
    }

    pub(crate) fn new(db: Arc<DatabaseState>, id: u64) -> Self {
        Session { handle: SessionHandle::new(db, id) }
    }

    /// Its number, unique while the database is open.
    pub fn id(&self) -> u64 {
        self.handle.id
    }

    /// The settings that decide how values are formatted as text; the defaults while a statement runs.
    pub fn format(&self) -> orrery_types::text::FormatSettings {
        self.handle.slot.borrow().map_or_else(Default::default, |state| state.settings.format)
    }

    /// The handle that cancels whatever statement is running (57014).
    pub fn cancel_handle(&self) -> Cancel {
        self.handle.cancel().clone()
    }

    /// Whether a transaction block is open, and whether it has failed: `None`, `Some(false)`, `Some(true)`.
    pub fn transaction_status(&self) -> Option<bool> {
        self.handle.slot.with(|state| state.explicit.as_ref().map(|explicit| explicit.failed))?
    }

    /// The snapshot timestamp of the latest statement.
    pub fn last_snapshot(&self) -> Option<Timestamp> {
        self.handle.slot.with(|state| {
            let open = state.explicit.as_ref().and_then(|explicit| explicit.txn.as_ref());
            open.map(|txn| txn.snapshot_timestamp()).or(state.last_snapshot)
        })?
    }

    /// The timestamp of the session's latest commit.
    pub fn last_commit(&self) -> Option<Timestamp> {
        self.handle.slot.with(|state| state.last_commit)?
    }

    /// Parses a text of any number of statements. Errors: 42601, 0A000, 54001, with positions in the whole
    /// text; they fail an open transaction block.
    pub fn parse(&self, text: &str) -> Result<Vec<Arc<Prepared>>> {
        let governor = self.handle.governor_for_parsing(text);
        self.off_thread(text.len(), || attached::Parser::parse_under(text, governor.as_ref()))
            .inspect_err(|_| self.handle.slot.fail_transaction())
    }

    /// Parses a text of one statement, or finds it in the plan cache. Names and types are checked at
    /// execution. Errors: as [`Session::parse`].
    pub fn prepare(&self, text: &str) -> Result<Arc<Prepared>> {
        let governor = self.handle.governor_for_parsing(text);
        self.off_thread(text.len(), || self.handle.view().plans.get(text, governor.as_ref()))
            .inspect_err(|_| self.handle.slot.fail_transaction())
    }

    /// Does work whose time grows with an input of so many bytes. If they are many, a server first moves its other connections to another
    /// thread.
    pub fn off_thread<T>(&self, byte_count: usize, work: impl FnOnce() -> T) -> T {
        self.handle.db.off_thread_if(byte_count > crate::state::server::SHORT_TEXT_BYTES, work)
    }

    /// Runs an INSERT, UPDATE or DELETE once for each row of `params`, whose columns have `types`. The batch
    /// is one atomic statement, and the tag counts the rows of all runs. Errors: as [`Session::execute`];
    /// 42601 for another statement or one that gives rows.
    pub fn execute_many(
        &self,
        prepared: &Arc<Prepared>,
        types: Vec<SqlType>,
        params: Batch,
    ) -> Task<Result<Execution>> {
        let prepared = prepared.clone();
        self.handle.task(move |session, cx| async move {
            run::statement(&session, &cx, &prepared, Params::Many(types, params)).await
        })
    }

    /// Starts `COPY table FROM STDIN`. Errors: 42601 when the statement is not one.
    pub fn copy_in(&self, prepared: &Arc<Prepared>) -> Task<Result<CopyIn>> {
        let prepared = prepared.clone();
        self.handle.task(move |session, cx| async move { CopyIn::begin(&session, &cx, &prepared).await })
    }

    /// Starts `COPY … TO STDOUT`. Errors: those of the query; 42601 when the statement is not one.
    pub fn copy_out(&self, prepared: &Arc<Prepared>) -> Task<Result<CopyOut>> {
        let prepared = prepared.clone();
        self.handle.task(move |session, cx| async move {
            if !prepared.is_copy_out() {
                return Err(crate::statement::copy::not_a("COPY … TO STDOUT"));
            }
            CopyOut::of(run::statement(&session, &cx, &prepared, Params::TakesCopy).await?)
        })
    }

    /// Describes the tables as the session sees them now, by name. Errors: 25P02 in a failed transaction
    /// block.
    pub fn describe(&self) -> Task<Result<Vec<TableDescription>>> {
        self.handle.task(move |session, cx| async move { describe::tables(&session, &cx).await })
    }

    /// Like [`Session::prepare`], for a text that runs once. A text that differs from an earlier one only in
    /// its literals may reuse that statement.
    pub fn prepare_text(&self, text: &str) -> Result<ForText> {
        let as_it_is = |prepared| ForText { prepared, params: Vec::new(), places: Places::default() };
        let view = self.handle.view();
        if let Some(known) = view.plans.known(text) {
            return Ok(as_it_is(known));
        }
        // A session with its own planner settings may get different plans, so it does not share statements.
        let format = self.handle.slot.borrow().and_then(|state| {
            let settings = state.settings.bind_settings();
            (settings.methods == Methods::default()).then_some(settings.format)
        });
        let shape = format.and_then(|format| Some((orrery_parse::shape(text)?, format)));
        let Some((shape, format)) = shape else { return self.prepare(text).map(as_it_is) };
        if let Some(found) = view.auto_parameters.find(&self.handle.db, &shape, format) {
            return Ok(found);
        }
        let prepared = self.prepare(text)?;
        view.auto_parameters.record(&self.handle.db, &view, shape, &prepared, format);
        Ok(as_it_is(prepared))
    }

    /// Returns a statement's parameter and column types without running it. Errors: those of binding; 25P02
    /// in a failed block, except for statements that end it.
    pub fn describe_statement(&self, prepared: &Arc<Prepared>) -> Task<Result<StatementDescription>> {
        let prepared = prepared.clone();
        self.handle.task(move |session, cx| async move {
            crate::statement::describe::described(&session, &cx, &prepared)
                .await
                .inspect_err(|error| {
                    crate::statement::audit::record_outside(&session, &prepared, Some(error), cx.now())
                })
                .map_err(shown_error)
        })
    }
}
