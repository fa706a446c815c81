//! What a session behind PostgreSQL's protocol has beyond an embedded one: statements that were described to the client and keep to that,
//! transaction blocks that no BEGIN opened, settings from the start-up message.

use crate::observe::describe::StatementDescription;
use crate::session::mailbox::Mailbox;
use crate::session::path::shown_error;
use crate::session::settings::Settings;
use crate::session::transaction::Explicit;
use crate::session::{Session, State, control, identity};
use crate::statement::auto_parameters::{ForText, Places};
use crate::statement::params::Params;
use crate::statement::plans::Prepared;
use crate::statement::result::Execution;
use crate::statement::{answer, bind, run};
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec::MemoryQuota;
use orrery_exec::spool::SpoolWriter;
use orrery_parse::ast::{DatabaseCommand, Statement};
use orrery_plan::Field;
use orrery_sql::bind::Signature;
use orrery_sql::system::{type_of_oid, type_oid};
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// A statement with what its client was told of it.
pub struct Described {
    /// `None`: the text had no statement.
    pub prepared: Option<Arc<Prepared>>,
    /// There may be more parameters than the text names.
    pub description: StatementDescription,
    /// The numbers of the parameters' types.
    pub parameter_oids: Vec<u32>,
    /// Where users' types in its parameters and columns are found.
    pub catalog: Arc<Catalog>,
    pub signature: Option<Arc<Signature>>,
    pub(crate) prepared_at: Micros,
    /// PREPARE made it, not a message of the protocol.
    pub(crate) is_from_sql: bool,
}

impl Described {
    pub(crate) fn new(
        prepared: Option<Arc<Prepared>>,
        description: StatementDescription,
        catalog: Arc<Catalog>,
        prepared_at: Micros,
    ) -> Self {
        let parameter_oids = description.parameters.iter().map(|&ty| type_oid(ty) as u32).collect();
        let signature = prepared.as_ref().and_then(|it| it.signature(description.fields.as_deref()?));
        Described {
            prepared,
            description,
            parameter_oids,
            catalog,
            signature,
            prepared_at,
            is_from_sql: false,
        }
    }

    /// The message of the error that tells a client to prepare a statement anew.
    pub const STALE: &str = "cached plan must not change result type";

    /// Errors: 0A000 when rows of these columns are not what the client was told.
    pub fn check_fields(&self, fields: &[Field]) -> Result<()> {
        match self.description.fields.as_deref() == Some(fields) {
            true => Ok(()),
            false => Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, Described::STALE)),
        }
    }
}

impl State {
    /// Errors: 42P05.
    pub(crate) fn name_statement(&mut self, name: &str, statement: Arc<Described>) -> Result<()> {
        if self.prepared.contains_key(name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(Error::new(SqlState::DUPLICATE_PREPARED_STATEMENT, message));
        }
        Arc::make_mut(&mut self.prepared).insert(name.to_owned(), statement);
        Ok(())
    }

    /// The statement that EXECUTE names. Errors: 26000.
    pub(crate) fn executed(&self, name: &str) -> Result<Arc<Prepared>> {
        let prepared = self.prepared.get(name).and_then(|it| it.prepared.clone());
        // PREPARE takes nothing else, but the protocol does, and EXECUTE must not come back to itself.
        prepared.filter(|it| it.command().is_some()).ok_or_else(|| control::no_such_statement(name))
    }
}

impl Session {
    /// Makes it a client's: results keep users' types, and RESET goes back to these settings. Errors: those of SET.
    pub fn serve(&self, settings: &[(String, String)], quota: Option<Arc<MemoryQuota>>) -> Result<()> {
        let mut state = self.slot.take()?;
        Arc::make_mut(&mut state.settings).is_served = true;
        for (name, value) in settings {
            control::set_text(&mut state, &name.to_ascii_lowercase(), Some(value), false)?;
        }
        Arc::make_mut(&mut state.settings).keep_as_defaults(settings);
        state.facts.end(None, &state.settings.application_name);
        state.quota = quota;
        Ok(())
    }

    /// `is_superuser` and `session_authorization` with their values. Errors: 22023, 42501 when the settings ask for a role that the
    /// session may not be.
    pub fn authorization(&self) -> Task<Result<[(&'static str, String); 2]>> {
        self.task(|session, cx| async move {
            let mut state = session.slot.take()?;
            state.ended_well();
            let catalog = identity::newest(&session, &cx, &mut state).await?;
            state.identity().viewer(&catalog.access)?;
            Ok(["is_superuser", "session_authorization"]
                .map(|name| (name, identity::shown(&catalog, &state.settings, name))))
        })
    }

    /// Where notifications and requests to end arrive.
    pub fn mailbox(&self) -> &Arc<Mailbox> {
        &self.mailbox
    }

    /// The settings in force: the same pointer as long as none changes. `None` while a statement runs.
    pub fn settings(&self) -> Option<Arc<Settings>> {
        self.slot.with(|state| state.settings.clone())
    }

    /// An empty spool within its budget. Errors: 55006 while a statement runs.
    pub(crate) fn spool(&self) -> Result<SpoolWriter> {
        let mut state = self.slot.take()?;
        state.ended_well();
        Ok(state.spool(&self.db))
    }

    /// The statements of a text that is run once, each with the characters before it. Errors: as [`Session::parse`].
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
        let view = self.view();
        let cached = |prepared: Arc<Prepared>| {
            let offset = prepared.parsed.offset_chars;
            let prepared = view.plans.adopt(&prepared.parsed);
            (ForText { prepared, params: Vec::new(), places: Places::default() }, offset)
        };
        Ok(self.parse(text)?.into_iter().map(cached).collect())
    }

    /// Parses and binds a text of at most one statement, whose parameters have the types of these numbers (0: what their places ask
    /// for). Errors: as [`Session::describe_statement`]; 42704.
    pub fn declare(&self, text: &str, oids: Vec<u32>) -> Result<Task<Result<Described>>> {
        let prepared = (!orrery_parse::is_blank(text)).then(|| self.prepare(text)).transpose()?;
        Ok(self.declare_prepared(prepared, oids))
    }

    /// The same for a statement that is parsed.
    pub fn declare_prepared(
        &self,
        prepared: Option<Arc<Prepared>>,
        oids: Vec<u32>,
    ) -> Task<Result<Described>> {
        let offset = prepared.as_ref().map_or(0, |it| it.offset_chars());
        self.task(move |session, cx| async move {
            let described = declared(&session, &cx, prepared, &oids).await;
            described.map_err(|error| orrery_parse::shift(shown_error(error), offset))
        })
    }

    /// As [`Session::execute`] without its short way, for values of the described types. Errors: 0A000 before anything is done, when
    /// its columns are no longer those that were described.
    pub fn execute_described(
        &self,
        statement: &Arc<Described>,
        params: Vec<Datum>,
    ) -> Task<Result<Execution>> {
        let statement = statement.clone();
        self.task(move |session, cx| async move {
            let prepared = statement.prepared.clone().ok_or_else(|| Error::internal("nothing to execute"))?;
            run::statement(&session, &cx, &prepared, Params::Described(params, statement)).await
        })
    }

    /// Keeps a statement under a name, as PREPARE does. Errors: 42P05.
    pub fn name_statement(&self, name: &str, statement: Arc<Described>) -> Result<()> {
        let mut state = self.slot.take()?;
        state.ended_well();
        state.name_statement(name, statement)
    }

    /// Errors: 26000.
    pub fn named_statement(&self, name: &str) -> Result<Arc<Described>> {
        let found = self.slot.with(|state| state.prepared.get(name).cloned()).flatten();
        found.ok_or_else(|| control::no_such_statement(name))
    }

    /// Forgets a named statement, if there is one.
    pub fn forget_statement(&self, name: &str) {
        self.slot.with(|state| Arc::make_mut(&mut state.prepared).remove(name));
    }

    /// The columns of a cursor that DECLARE made.
    pub fn cursor_fields(&self, name: &str) -> Option<Vec<Field>> {
        self.slot.with(|state| state.cursors.fields(name).ok()).flatten()
    }

    /// Closes such a cursor, if there is one.
    pub fn close_cursor(&self, name: &str) {
        self.slot.with(|state| crate::session::cursors::close(state, Some(name)).is_ok());
    }

    /// Outside a transaction block, opens one for statements that came together. COMMIT or ROLLBACK ends it, BEGIN makes it the
    /// client's own.
    pub fn begin_implicit_block(&self, now: Micros) {
        self.slot.with(|state| {
            if state.explicit.is_none() {
                state.channels.roll_back_to(0);
                let block = Explicit::new(state.settings.isolation, state.settings.read_only, now);
                state.explicit.insert(block).is_implicit = true;
            }
        });
    }

    /// Whether that block is open.
    pub fn is_in_implicit_block(&self) -> bool {
        self.slot.with(|state| state.explicit.as_ref().is_some_and(|it| it.is_implicit)) == Some(true)
    }

    /// COMMIT, which rolls back a block that has failed.
    pub fn commit(&self) -> Result<Task<Result<Execution>>> {
        Ok(self.execute(&self.prepare("COMMIT")?, Vec::new()))
    }

    /// What a statement asks of the server, if it is CREATE or DROP DATABASE. Errors: 25001, 25006, 25P02.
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

    /// Whether its database is a cluster's node that does not lead.
    pub fn is_on_follower(&self) -> bool {
        self.db.store.is_following()
    }

    /// Fails the open transaction block, for an error that arose outside a statement.
    pub fn fail_transaction(&self) {
        self.slot.fail_transaction();
    }

    /// Errors: 25P02 in a failed block, unless the statement may end it.
    pub fn check_usable_for(&self, prepared: &Prepared) -> Result<()> {
        match self.transaction_status() == Some(true) && !prepared.ends_failed_block() {
            true => Err(run::failed_transaction()),
            false => Ok(()),
        }
    }
}

async fn declared(
    session: &Session,
    cx: &Cx,
    prepared: Option<Arc<Prepared>>,
    oids: &[u32],
) -> Result<Described> {
    if let Some(prepared) = &prepared {
        session.check_usable_for(prepared)?;
    }
    let has_parameters = prepared.as_ref().is_some_and(|it| it.param_count() > 0);
    let mut catalog =
        if has_parameters { bind::look(session, cx).await?.2 } else { control::no_catalog().clone() };
    let mut types = oids.iter().map(|&oid| type_of_oid(&catalog, oid)).collect::<Result<Vec<_>>>()?;
    let prepared = prepared.map(|it| it.with_declared(&types));
    let StatementDescription { parameters: inferred, fields } = match &prepared {
        // As in PostgreSQL, a definition is looked at when it is run.
        Some(it) if has_parameters || !it.wants_tables_alone() => answer::described(session, cx, it).await?,
        _ => StatementDescription { parameters: Vec::new(), fields: None },
    };
    let is_composite = |field: &Field| matches!(field.ty.element().unwrap_or(field.ty), SqlType::Record(1..));
    if !has_parameters && fields.iter().flatten().any(is_composite) {
        catalog = bind::look(session, cx).await?.2;
    }
    types.resize(types.len().max(inferred.len()), SqlType::Unknown);
    let mut parameter_oids = oids.to_vec();
    parameter_oids.resize(types.len(), 0);
    for (index, ty) in types.iter_mut().enumerate().filter(|it| *it.1 == SqlType::Unknown) {
        let known = inferred.get(index).filter(|it| **it != SqlType::Unknown);
        *ty = known.map_or(SqlType::Text, SqlType::base_of_value);
        parameter_oids[index] = type_oid(*ty) as u32;
    }
    let description = StatementDescription { parameters: types, fields };
    Ok(Described { parameter_oids, ..Described::new(prepared, description, catalog, cx.now()) })
}
