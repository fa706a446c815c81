//! What a server's session has beyond an embedded one: described and named statements, implicit transaction
//! blocks, and the settings of the start-up message.

use crate::session::Session;
use crate::state::auto_parameters::{ForText, Places};
use crate::state::described::{Described, no_such_statement};
use crate::state::identity;
use crate::state::mailbox::Mailbox;
use crate::state::params::Params;
use crate::state::prepared::{CACHED_TEXT_BYTES_MAX, Prepared};
use crate::state::settings::Settings;
use crate::state::temp_files::TempFileQuota;
use crate::statement::errors::shown_error;
use crate::statement::result::{Execution, Rows};
use crate::statement::{control, cursors, privileges, run, spool};
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_exec::MemoryQuota;
use orrery_exec::spool::SpoolWriter;
use orrery_parse::ast::{DatabaseCommand, Statement};
use orrery_plan::Field;
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::task::Poll;

/// No identifier is empty, so SQL cannot name this savepoint.
const STATEMENT_SAVEPOINT: &str = "";

impl Session {
    /// Turns this into the session of a server's client: results keep user-defined types, and RESET returns
    /// to `settings`. Errors: those of SET.
    pub fn serve(&self, settings: &[(String, String)], quota: Option<Arc<MemoryQuota>>) -> Result<()> {
        let mut state = self.handle.slot.take()?;
        Arc::make_mut(&mut state.settings).is_served = true;
        for (name, value) in settings {
            control::set_text(&mut state, &name.to_ascii_lowercase(), Some(value), false)?;
        }
        Arc::make_mut(&mut state.settings).keep_as_defaults(settings);
        state.activity.end(None, &state.settings.application_name);
        state.quota = quota;
        Ok(())
    }

    /// Sets `system_user`, once a client has proved by `method` that it is `role`.
    pub fn set_system_user(&self, method: &str, role: &str) -> Result<()> {
        let mut state = self.handle.slot.take()?;
        Arc::make_mut(&mut state.settings).system_user = format!("{method}:{role}");
        Ok(())
    }

    /// Replaces the settings given to [`Session::serve`], after a reload. Those that the session has changed keep their values.
    pub fn replace_defaults(&self, settings: &[(String, String)]) {
        self.handle.slot.with(|state| Arc::make_mut(&mut state.settings).replace_defaults(settings));
    }

    /// Counts the session's temporary files against a quota.
    pub fn limit_temp_files(&self, quota: Arc<dyn TempFileQuota>) {
        self.handle.slot.with(|state| drop(state.temp_files.quota.set(quota)));
    }

    /// Records the phases of its statements there.
    pub fn set_timeline(&mut self, timeline: Arc<orrery_store::Timeline>) {
        self.handle.timeline = Some(timeline);
    }

    /// Whether it holds an advisory lock.
    pub fn holds_advisory_locks(&self) -> bool {
        self.handle.slot.with(|state| state.advisory.known()).flatten().is_some_and(|it| it.holds_any())
    }

    /// Shows a statement as waiting for admission while the task lives. The task ends, with 57014, when the statement is cancelled or
    /// its `statement_timeout` has passed.
    pub fn queue(&self, text: &[u8]) -> Task<Error> {
        let state =
            self.handle.slot.with(|state| (state.activity.clone(), state.settings.statement_timeout_ms));
        let (activity, timeout_ms) = state.unwrap_or_default();
        // A text that is cut short could show part of a password.
        let shown = if text.len() <= CACHED_TEXT_BYTES_MAX {
            String::from_utf8_lossy(text).into_owned()
        } else {
            String::new()
        };
        self.handle.task(move |_, cx| async move {
            let _queued = activity.queue(shown, cx.now());
            cx.set_deadline(
                (timeout_ms > 0).then(|| cx.now().saturating_add(timeout_ms.saturating_mul(1000))),
            );
            std::future::poll_fn(|context| {
                cx.wake_on_cancel(context.waker());
                cx.check_cancel().err().map_or(Poll::Pending, Poll::Ready)
            })
            .await
        })
    }

    /// `is_superuser` and `session_authorization` with their values. Errors: 22023, 42501 when the settings
    /// ask for a role that the session may not be.
    pub fn authorization(&self) -> Task<Result<[(&'static str, String); 2]>> {
        self.handle.task(|session, cx| async move {
            let mut state = session.slot.take()?;
            state.mark_succeeded();
            let catalog = privileges::newest_catalog(&session, &cx, &mut state).await?;
            state.identity().viewer(&catalog.access)?;
            Ok(["is_superuser", "session_authorization"]
                .map(|name| (name, identity::shown(&catalog, &state.settings, name))))
        })
    }

    /// Where notifications and requests to end arrive.
    pub fn mailbox(&self) -> &Arc<Mailbox> {
        &self.handle.mailbox
    }

    /// The current settings, or `None` while a statement runs. The pointer stays the same until a setting
    /// changes.
    pub fn settings(&self) -> Option<Arc<Settings>> {
        self.handle.slot.with(|state| state.settings.clone())
    }

    /// Runs the query of `rows` to its end, so that the transaction can run other statements. The remaining
    /// rows spill to a temporary file if they are large. An error of the query is raised after the rows that
    /// precede it. Errors: 53100, the disk's; 55006 while a statement of their session runs.
    pub fn set_aside(&self, rows: Rows) -> Task<Result<Rows>> {
        rows.set_aside(self.new_spool())
    }

    /// Tells when a tree was last written, by any session.
    pub fn watch_tree(&self, tree: orrery_base::TreeId) -> Arc<orrery_store::TreeWatch> {
        self.handle.db.store.watch_trees([tree])
    }

    /// Creates an empty spool within the session's memory budget. Errors: 55006 while a statement runs.
    pub(super) fn new_spool(&self) -> Result<SpoolWriter> {
        let mut state = self.handle.slot.take()?;
        state.mark_succeeded();
        Ok(spool::writer(&state, &self.handle.db))
    }

    /// Parses a script that runs once. Each statement comes with its offset in characters. Errors: as
    /// [`Session::parse`].
    pub fn prepare_script(&self, text: &str) -> Result<Vec<(ForText, u32)>> {
        let bare = text.trim_ascii_start();
        let indent = (text.len() - bare.len()) as u32;
        let bare = bare.trim_ascii_end().trim_end_matches(';');
        if bare.starts_with(|it: char| it.is_ascii_alphabetic())
            && !bare.contains(';')
            && let Ok(statement) = self.prepare_text(bare)
        {
            return Ok(vec![(statement, indent)]);
        }
        let view = self.handle.view();
        let cached = |prepared: Arc<Prepared>| {
            let offset = prepared.parsed.offset_chars;
            let prepared = view.plans.adopt(&prepared.parsed);
            // The positions in its errors already count its leading comments.
            let offset = offset - prepared.offset_chars();
            (ForText { prepared, params: Vec::new(), places: Places::default() }, offset)
        };
        Ok(self.parse(text)?.into_iter().map(cached).collect())
    }

    /// Like [`Session::prepare`]; `None` for a text without a statement.
    pub fn prepare_unless_blank(&self, text: &str) -> Result<Option<Arc<Prepared>>> {
        (!orrery_parse::is_blank(text)).then(|| self.prepare(text)).transpose()
    }

    /// Binds at most one statement. `oids` are the declared parameter types; 0 lets the binder infer one.
    /// Errors: as [`Session::describe_statement`]; 42704.
    pub fn declare(&self, prepared: Option<Arc<Prepared>>, oids: Vec<u32>) -> Task<Result<Described>> {
        let offset = prepared.as_ref().map_or(0, |it| it.offset_chars());
        self.handle.task(move |session, cx| async move {
            let described =
                crate::statement::describe::declared(&session, &cx, prepared.clone(), &oids).await;
            if let (Err(error), Some(prepared)) = (&described, &prepared) {
                crate::statement::audit::record_outside(&session, prepared, Some(error), cx.now());
            }
            described.map_err(|error| orrery_parse::shift(shown_error(error), offset))
        })
    }

    /// Like [`Session::execute`], without the fast path, for values of the described types. Errors: 0A000,
    /// before any effect, if the result columns differ from the described ones.
    pub(super) fn execute_described(
        &self,
        statement: &Arc<Described>,
        params: Vec<Datum>,
    ) -> Task<Result<Execution>> {
        let statement = statement.clone();
        self.handle.task(move |session, cx| async move {
            let prepared = statement.prepared.clone().ok_or_else(|| Error::internal("nothing to execute"))?;
            run::statement(&session, &cx, &prepared, Params::Described(params, statement)).await
        })
    }

    /// Keeps a statement under a name, as PREPARE does. Errors: 42P05.
    pub fn name_statement(&self, name: &str, statement: Arc<Described>) -> Result<()> {
        let mut state = self.handle.slot.take()?;
        state.mark_succeeded();
        state.name_statement(name, statement)
    }

    /// Counts the memory of a portal against the user's limit, while the answer lives. Errors: 53200.
    pub fn keep(&self, bytes: usize) -> Result<Option<crate::state::limits::Kept>> {
        self.handle.slot.with(|state| state.keep(bytes)).unwrap_or(Ok(None))
    }

    /// The most memory that its user may take, if there is a limit.
    pub fn memory_limit_bytes(&self) -> Option<usize> {
        self.handle.slot.with(|state| state.user_limit_bytes()).flatten()
    }

    /// Errors: 26000.
    pub fn named_statement(&self, name: &str) -> Result<Arc<Described>> {
        let found = self.handle.slot.with(|state| state.prepared.get(name).cloned()).flatten();
        found.ok_or_else(|| no_such_statement(name))
    }

    /// Forgets a named statement, if there is one.
    pub fn forget_statement(&self, name: &str) {
        self.handle.slot.with(|state| Arc::make_mut(&mut state.prepared).remove(name));
    }

    /// The columns of a cursor that DECLARE made.
    pub fn cursor_fields(&self, name: &str) -> Option<Vec<Field>> {
        self.handle.slot.with(|state| state.cursors.fields(name).ok()).flatten()
    }

    /// Closes a cursor that DECLARE made, if it exists.
    pub fn close_cursor(&self, name: &str) {
        self.handle.slot.with(|state| cursors::close(state, Some(name)).is_ok());
    }

    /// Opens an implicit transaction block for statements that were sent together, unless a block is open.
    /// COMMIT or ROLLBACK ends it, and BEGIN makes it explicit.
    pub fn begin_implicit_block(&self, now: Micros) {
        self.handle.slot.with(|state| _ = state.implicit_block(now));
    }

    /// Whether an implicit transaction block is open.
    pub fn is_in_implicit_block(&self) -> bool {
        self.handle.slot.with(|state| state.explicit.as_ref().is_some_and(|it| it.is_implicit)) == Some(true)
    }

    /// COMMIT, which rolls back a block that has failed.
    pub fn commit(&self) -> Result<Task<Result<Execution>>> {
        Ok(self.execute(&self.prepare("COMMIT")?, Vec::new()))
    }

    /// Returns the command if the statement creates, drops or renames a database, which the server runs.
    /// Errors: 25001, 25006, 25P02.
    pub fn database_command<'a>(&self, prepared: &'a Prepared) -> Result<Option<&'a DatabaseCommand>> {
        let Statement::Database(command) = &*prepared.parsed.statement else { return Ok(None) };
        self.check_usable_for(prepared)?;
        if self.transaction_status().is_some() {
            let message = format!("{} cannot run inside a transaction block", command.tag());
            return Err(Error::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
        }
        if self.settings().is_some_and(|settings| settings.read_only) {
            let message = format!("cannot execute {} in a read-only transaction", command.tag());
            return Err(Error::new(SqlState::READ_ONLY_SQL_TRANSACTION, message));
        }
        Ok(Some(command))
    }

    /// Whether the database is a cluster node other than the leader.
    pub fn is_on_follower(&self) -> bool {
        self.handle.db.store.is_following()
    }

    /// What `in_hot_standby` says.
    pub fn is_standby(&self) -> bool {
        self.handle.db.is_standby()
    }

    /// Fails the open transaction block, for an error that arose outside a statement.
    pub fn fail_transaction(&self) {
        self.handle.slot.fail_transaction();
    }

    /// In a usable transaction block, moves a hidden savepoint here, for clients that expect an error to undo only its statement.
    /// The statements up to the next mark have one `statement_timestamp()`. Errors: 55006 while a statement runs.
    pub fn mark_statement(&self) -> Result<()> {
        let mut state = self.handle.slot.take()?;
        state.mark_succeeded();
        let Some(block) = state.explicit.as_mut().filter(|it| !it.failed) else { return Ok(()) };
        block.forget_savepoint(STATEMENT_SAVEPOINT);
        block.marked_start = Some(std::sync::OnceLock::new());
        control::savepoint(&mut state, STATEMENT_SAVEPOINT)
    }

    /// Removes the savepoint of [`Session::mark_statement`], and returns whether there was one.
    pub fn unmark_statement(&self) -> bool {
        self.handle.slot.with(|state| {
            state.explicit.as_mut().is_some_and(|block| {
                block.marked_start = None;
                block.forget_savepoint(STATEMENT_SAVEPOINT)
            })
        }) == Some(true)
    }

    /// Rolls back to [`Session::mark_statement`], which makes a failed block usable again. Errors: 25P01, 3B001 without that mark.
    pub fn undo_statement(&self) -> Result<()> {
        let mut state = self.handle.slot.take()?;
        state.mark_succeeded();
        control::roll_back_to(&mut state, STATEMENT_SAVEPOINT)
    }

    /// Errors: 25P02 in a failed block, unless the statement may end it.
    pub fn check_usable_for(&self, prepared: &Prepared) -> Result<()> {
        run::check_usable_for(&self.handle, prepared)
    }
}
