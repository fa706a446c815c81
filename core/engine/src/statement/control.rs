//! Utility statements: transaction control, SET, PREPARE and EXECUTE, DISCARD, CHECKPOINT, ANALYZE and
//! VACUUM.

use crate::state::described::{Described, no_such_statement};
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::session::{SessionHandle, SessionState, StateGuard};
use crate::state::settings::{Settings, values};
use crate::state::transaction::{self, Marks};
use crate::state::{identity, snapshots};
use crate::statement::result::{Execution, Tag};
use crate::statement::run::{self, Running};
use crate::statement::{copy, cursors, describe, on_commit, privileges, show, tuning_commands};
use orrery_base::kv::Transaction;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec as exec;
use orrery_parse::ast::{self, SetValue, TransactionModes};
use orrery_parse::shift;
use orrery_sql::bind::{BindSettings, Bound, Control, TableAs};
use orrery_sql::{analyze, ddl};
use orrery_types::SqlType;
use orrery_types::catalog::access::DATABASE;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use std::sync::{Arc, LazyLock};

/// The empty catalog under which statements that name no object are bound. It is always the same pointer, so
/// they are bound only once.
pub(crate) fn no_catalog() -> &'static Arc<Catalog> {
    static EMPTY: LazyLock<Arc<Catalog>> = LazyLock::new(Arc::default);
    &EMPTY
}

/// Runs a statement that needs neither the catalog nor a transaction. Returns `None` for any other statement that
/// the session's sandbox allows.
pub(crate) async fn immediate(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut StateGuard,
    prepared: &Arc<Prepared>,
) -> Option<Result<Execution>> {
    if let Err(error) = state.settings.sandbox.check_statement(&prepared.parsed.statement) {
        return Some(Err(error));
    }
    if !prepared.is_control() {
        return None;
    }
    if !prepared.ends_failed_block() && state.explicit.as_ref().is_some_and(|explicit| explicit.failed) {
        return Some(Err(run::failed_transaction()));
    }
    // None of these names anything in the catalog.
    let bound = match prepared.bind(no_catalog(), BindSettings::default(), &Arc::default()) {
        Ok(planned) => planned.bound,
        Err(error) => return Some(Err(error)),
    };
    let Bound::Control(control) = &*bound else {
        return Some(Err(Error::internal("a control statement was bound as another kind")));
    };
    Some(run_immediate(session, cx, state, control).await)
}

/// Runs SAVEPOINT. Errors: 25P01.
pub(crate) fn savepoint(state: &mut StateGuard, name: &str) -> Result<()> {
    let settings = state.settings.clone();
    let marks = Marks { cursors: state.cursors.count(), channels: state.channels.mark() };
    block(state, "SAVEPOINT")?.savepoint(name.to_owned(), &settings, marks);
    Ok(())
}

/// Runs ROLLBACK TO. Errors: 25P01, 3B001.
pub(crate) fn roll_back_to(state: &mut StateGuard, name: &str) -> Result<()> {
    let (settings, marks) = block(state, "ROLLBACK TO SAVEPOINT")?.rollback_to(name)?;
    state.settings = Arc::new(settings);
    state.cursors.rolled_back_to(marks.cursors);
    state.channels.roll_back_to(marks.channels);
    Ok(())
}

async fn run_immediate(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut StateGuard,
    control: &Control,
) -> Result<Execution> {
    privileges::authorize(session, cx, state, control).await?;
    let tag = match control {
        Control::Begin(modes) => begin(cx, state, modes)?,
        Control::Commit { chain } => {
            let next = chained(state, *chain, "COMMIT")?;
            let tag = commit(session, cx, state).await?;
            chain_on(state, cx, next)?;
            tag
        }
        Control::Rollback { chain } => {
            let next = chained(state, *chain, "ROLLBACK")?;
            let tag = rollback(state);
            chain_on(state, cx, next)?;
            tag
        }
        Control::PrepareTransaction(name) => {
            Box::pin(super::two_phase::prepare(session, cx, state, name)).await?
        }
        Control::FinishPrepared { name, commits } => {
            Box::pin(super::two_phase::finish(session, cx, state, name, *commits)).await?
        }
        Control::Fetch(fetch) => return Box::pin(cursors::fetch(session, cx, state, fetch)).await,
        Control::Close(name) => cursors::close(state, name.as_deref())?,
        Control::Savepoint(name) => {
            savepoint(state, name)?;
            Tag::command("SAVEPOINT")
        }
        Control::Release(name) => {
            block(state, "RELEASE SAVEPOINT")?.release(name)?;
            Tag::command("RELEASE")
        }
        Control::RollbackTo(name) => {
            roll_back_to(state, name)?;
            Tag::command("ROLLBACK")
        }
        Control::SetTransaction { modes, session: true } => {
            change_settings(state, false, |settings| {
                settings.isolation = modes.isolation.unwrap_or(settings.isolation);
                settings.set_read_only(modes.read_only.unwrap_or(settings.read_only));
                settings.deferrable = modes.deferrable.unwrap_or(settings.deferrable);
                Ok(())
            })?;
            Tag::command("SET")
        }
        Control::SetTransaction { modes, session: false } => set_transaction(state, modes)?,
        Control::Set { name, value: SetValue::Values(values), .. } if name == ast::TRANSACTION_SNAPSHOT => {
            snapshots::import(&session.db, state.explicit.as_mut(), &values.concat())?;
            Tag::command("SET")
        }
        Control::Set { name, value, local } => set(state, name, value, *local)?,
        Control::Reset(name) => {
            change_settings(state, false, |settings| match name {
                Some(name) => settings.set(name, None),
                None => settings.reset_all(),
            })?;
            Tag::command("RESET")
        }
        Control::Show(Some(name)) if identity::DERIVED.contains(&name.as_str()) => {
            return show::show_derived(session, cx, state, name).await;
        }
        Control::Show(Some(name)) => return show::show(session, state, name),
        Control::Show(None) => return Box::pin(show::show_all(session, cx, state)).await,
        Control::AlterShards(action) => show::alter_shards(session, cx, state, action).await?,
        Control::AlterSystem { name, value } => show::alter_system(session, cx, state, name, value).await?,
        Control::Tuning(command) => {
            return Box::pin(tuning_commands::run(session, cx, state, *command)).await;
        }
        Control::Deallocate(name) => deallocate(state, name.as_deref())?,
        Control::Discard(what) => discard(state, *what)?,
        Control::Channel(ast::ChannelCommand::Listen(_))
            if !state.settings.is_served || state.settings.is_attached =>
        {
            return Err(Error::unsupported("LISTEN without a server"));
        }
        Control::Channel(command) => {
            if !matches!(command, ast::ChannelCommand::Unlisten(_)) {
                session.db.require_leader("use a notification channel")?;
            }
            state.channels.push(command.clone(), state.quota.as_deref())?;
            Tag::command(command.tag())
        }
        Control::Checkpoint => checkpoint(session, cx).await?,
        _ => return Err(Error::internal("a statement that needs a transaction was run without one")),
    };
    Ok(Execution::Done(tag))
}

async fn checkpoint(session: &SessionHandle, cx: &Cx) -> Result<Tag> {
    crate::state::layouts::refresh(&session.db, cx).await;
    // A follower cannot, and the background task tries again.
    Box::pin(super::maintained::fold_all(&session.db, cx, None)).await;
    session.db.best_effort(
        cx,
        "change log trim",
        Box::pin(crate::state::changes::trim::trim(&session.db, cx)).await,
    );
    session.db.store.checkpoint(cx).await?;
    session.db.tuning.refresh_statistics(&session.db, cx).await;
    let notice = Box::pin(crate::state::tiers::run_round(&session.db, cx, true)).await?;
    Ok(Tag { notice, ..Tag::command("CHECKPOINT") })
}

fn begin(cx: &Cx, state: &mut StateGuard, modes: &TransactionModes) -> Result<Tag> {
    check_access_mode(state, modes)?;
    let mut tag = Tag::command("BEGIN");
    if state.explicit.as_mut().is_some_and(|explicit| std::mem::take(&mut explicit.is_implicit)) {
        set_transaction(state, modes)?;
    } else if state.explicit.is_some() {
        set_transaction(state, modes)?;
        tag.notice = Some("there is already a transaction in progress".to_owned());
    } else {
        run::begin(state, cx, modes.isolation, modes.read_only);
        if let Some(explicit) = &mut state.explicit {
            explicit.deferrable = modes.deferrable.unwrap_or(explicit.deferrable);
        }
    }
    Ok(tag)
}

fn check_access_mode(state: &StateGuard, modes: &TransactionModes) -> Result<()> {
    match modes.read_only {
        Some(false) => state.settings.check_may_write("set transaction read-write mode"),
        _ => Ok(()),
    }
}

pub(super) async fn commit(session: &SessionHandle, cx: &Cx, state: &mut StateGuard) -> Result<Tag> {
    let mut checked = check_deferred(session, cx, state).await;
    state.cursors.close_unheld();
    if checked.is_ok() {
        let open = state.explicit.as_ref().filter(|block| !block.failed).and_then(|block| block.txn.as_ref());
        if let Some(pause) = open.and_then(|txn| session.pause_before(txn)) {
            pause.await;
        }
        checked = on_commit::apply_in_block(session, cx, state).await;
    }
    let Some(mut explicit) = state.explicit.take() else {
        let mut tag = Tag::command("COMMIT");
        tag.notice = Some("there is no transaction in progress".to_owned());
        return Ok(tag);
    };
    let rolled_back = explicit.settings_after(false);
    let committed = explicit.settings_after(true);
    if explicit.failed {
        restore(state, rolled_back);
        state.cursors.rolled_back();
        state.channels.roll_back_to(0);
        if let Some(txn) = explicit.txn {
            txn.rollback();
        }
        return Ok(Tag::command("ROLLBACK"));
    }
    let outcome = match explicit.txn {
        Some(txn) if checked.is_err() => {
            txn.rollback();
            checked.map(|()| None)
        }
        Some(txn) => {
            session.configure(&txn);
            transaction::commit(&session.db, cx, &txn, &explicit.own).await.map(Some)
        }
        None => Ok(None),
    };
    if let Ok(Some(at)) = outcome {
        state.last_commit = Some(at);
    }
    if outcome.is_ok() {
        state.cursors.committed();
        state.channels.commit();
    } else {
        state.cursors.rolled_back();
        state.channels.roll_back_to(0);
    }
    restore(state, if outcome.is_ok() { committed } else { rolled_back });
    outcome.map(|_| Tag::command("COMMIT"))
}

impl Running<'_> {
    /// Fires the deferred triggers whose time has come, and then makes such checks.
    async fn settle_deferred(
        &mut self,
        context: &orrery_exec::ExecContext,
        deferred: &orrery_exec::Deferred,
        is_end: bool,
        may_return: bool,
    ) -> Result<()> {
        self.serve_calls(context, deferred.fire_triggers(self.cx, context, is_end)).await?;
        let catalog = super::bind::catalog(&self.session.db, self.cx, self.scope).await?;
        self.serve_calls(context, deferred.check(self.cx, context, &catalog, is_end, may_return)).await
    }
}

/// Checks the deferred constraints before a commit. Errors: 23503.
pub(super) async fn check_deferred(session: &SessionHandle, cx: &Cx, state: &mut StateGuard) -> Result<()> {
    let waiting = state.explicit.as_ref().filter(|it| !it.failed && !it.deferred.is_empty());
    let Some(deferred) = waiting.map(|explicit| explicit.deferred.clone()) else { return Ok(()) };
    let mut scope = run::scope(session, cx, state)?;
    scope.txn.begin_statement()?;
    let mut running = Running { session, cx, state, scope: &mut scope, deadline: None, is_implicit: false };
    let context = running.context(&Arc::default(), &[], &[])?;
    let checked = running
        .settle_deferred(&context, &deferred, true, false)
        .await
        .map_err(|error| privileges::redacted(&scope.own, error));
    if let Some(block) = &mut state.explicit {
        block.own = scope.own;
    }
    checked
}

/// Runs SET CONSTRAINTS. Errors: 23503 if a deferred check that becomes immediate fails.
async fn set_constraints(
    running: &mut Running<'_>,
    constraints: Option<&[(u32, String)]>,
    deferred: bool,
    ready: &Ready,
) -> Result<Execution> {
    let mut tag = Tag::command("SET CONSTRAINTS");
    let Some(explicit) = &running.state.explicit else {
        tag.notice = Some("SET CONSTRAINTS can only be used in transaction blocks".to_owned());
        return Ok(Execution::Done(tag));
    };
    let (waiting, may_return) = (explicit.deferred.clone(), explicit.has_savepoints());
    waiting.set(constraints, deferred);
    if !deferred {
        let context = running.context(&ready.catalog, &[], &[])?;
        running.settle_deferred(&context, &waiting, false, may_return).await?;
    }
    Ok(Execution::Done(tag))
}

/// Returns the modes of the transaction that AND CHAIN starts. Errors: 25P01 outside of a block.
fn chained(state: &mut StateGuard, chain: bool, command: &str) -> Result<Option<TransactionModes>> {
    if !chain {
        return Ok(None);
    }
    let explicit = block(state, &format!("{command} AND CHAIN"))?;
    Ok(Some(TransactionModes {
        isolation: Some(explicit.level),
        read_only: Some(explicit.read_only),
        deferrable: Some(explicit.deferrable),
    }))
}

fn chain_on(state: &mut StateGuard, cx: &Cx, next: Option<TransactionModes>) -> Result<()> {
    next.map_or(Ok(()), |modes| begin(cx, state, &modes).map(drop))
}

pub(super) fn restore(state: &mut StateGuard, settings: Option<Arc<Settings>>) {
    if let Some(settings) = settings {
        state.settings = settings;
    }
}

pub(super) fn rollback(state: &mut StateGuard) -> Tag {
    let mut tag = Tag::command("ROLLBACK");
    if !state.roll_back_block() {
        tag.notice = Some("there is no transaction in progress".to_owned());
    }
    tag
}

fn block<'a>(state: &'a mut StateGuard, command: &str) -> Result<&'a mut transaction::TransactionBlock> {
    state.explicit.as_mut().filter(|explicit| !explicit.is_implicit).ok_or_else(|| {
        let message = format!("{command} can only be used in transaction blocks");
        Error::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, message)
    })
}

fn set_transaction(state: &mut StateGuard, modes: &TransactionModes) -> Result<Tag> {
    check_access_mode(state, modes)?;
    let mut tag = Tag::command("SET");
    let Some(explicit) = state.explicit.as_mut() else {
        tag.notice = Some("SET TRANSACTION can only be used in transaction blocks".to_owned());
        return Ok(tag);
    };
    let begun = explicit.txn.is_some();
    let refuse = |what: &str| {
        Err(Error::new(
            SqlState::ACTIVE_SQL_TRANSACTION,
            format!("SET TRANSACTION {what} must be called before any query"),
        ))
    };
    if let Some(level) = modes.isolation {
        if begun && level != explicit.level {
            return refuse("ISOLATION LEVEL");
        }
        explicit.level = level;
    }
    if let Some(read_only) = modes.read_only {
        if begun && !read_only && explicit.read_only {
            return refuse("READ WRITE");
        }
        explicit.read_only = read_only;
    }
    if let Some(deferrable) = modes.deferrable {
        if begun && deferrable != explicit.deferrable {
            return refuse("[NOT] DEFERRABLE");
        }
        explicit.deferrable = deferrable;
    }
    Ok(tag)
}

fn set(state: &mut StateGuard, name: &str, value: &SetValue, local: bool) -> Result<Tag> {
    let text = match value {
        SetValue::Default => None,
        SetValue::Values(values) if name == "search_path" => {
            let names: Vec<String> = values.iter().map(|it| values::quoted_identifier(it)).collect();
            Some(names.join(", "))
        }
        SetValue::Values(values) => Some(values.join(", ")),
    };
    set_text(state, name, text.as_deref(), local)
}

/// Runs SET with the value as one string; `None` means DEFAULT.
pub(crate) fn set_text(state: &mut StateGuard, name: &str, text: Option<&str>, local: bool) -> Result<Tag> {
    let mut tag = Tag::command("SET");
    if local && state.explicit.is_none() {
        tag.notice = Some("SET LOCAL can only be used in transaction blocks".to_owned());
        return Ok(tag);
    }
    if name == "transaction_isolation"
        && let Some(level) = text
    {
        // This setting is an alias of SET TRANSACTION ISOLATION LEVEL.
        let isolation = Some(values::isolation(name, level)?);
        return set_transaction(state, &TransactionModes { isolation, ..TransactionModes::default() });
    }
    if let ("transaction_read_only" | "transaction_deferrable", Some(value)) = (name, text) {
        let value = Some(values::boolean(name, value)?);
        let modes = match name {
            "transaction_read_only" => TransactionModes { read_only: value, ..TransactionModes::default() },
            _ => TransactionModes { deferrable: value, ..TransactionModes::default() },
        };
        return set_transaction(state, &modes);
    }
    change_settings(state, local, |settings| settings.set(name, text))?;
    Ok(tag)
}

/// Changes settings so that the end of an open transaction can undo it.
fn change_settings(
    state: &mut StateGuard,
    local: bool,
    change: impl Fn(&mut Settings) -> Result<()>,
) -> Result<()> {
    let mut changed = Settings::clone(&state.settings);
    change(&mut changed)?;
    state.check_setting_bytes(|| changed.custom_bytes())?;
    let SessionState { settings, explicit, .. } = &mut **state;
    if let Some(explicit) = explicit {
        explicit.before_set(settings, local);
        if let (false, Some(session)) = (local, explicit.session_settings()) {
            change(session)?;
        }
    }
    *settings = Arc::new(changed);
    Ok(())
}

fn deallocate(state: &mut StateGuard, name: Option<&str>) -> Result<Tag> {
    match name {
        None => {
            state.prepared = Arc::default();
            Ok(Tag::command("DEALLOCATE ALL"))
        }
        Some(name) => match Arc::make_mut(&mut state.prepared).remove(name) {
            Some(_) => Ok(Tag::command("DEALLOCATE")),
            None => Err(no_such_statement(name)),
        },
    }
}

/// Runs DISCARD, which connection pools send between two users. Errors: 25001 in a transaction block.
fn discard(state: &mut StateGuard, what: ast::Discard) -> Result<Tag> {
    let (is_all, tag) = match what {
        ast::Discard::All => (true, "DISCARD ALL"),
        ast::Discard::Plans => (false, "DISCARD PLANS"),
        ast::Discard::Sequences => (false, "DISCARD SEQUENCES"),
        ast::Discard::Temporary => (false, "DISCARD TEMP"),
    };
    if state.explicit.is_some() && matches!(what, ast::Discard::All | ast::Discard::Temporary) {
        let message = format!("{tag} cannot run inside a transaction block");
        return Err(Error::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    if is_all {
        cursors::close(state, None)?;
        change_settings(state, false, Settings::discard_all)?;
        state.prepared = Arc::default();
        state.channels.end();
        state.advisory.end();
    }
    if is_all || what == ast::Discard::Temporary {
        // The tables are now invisible. The next session that creates a temporary table drops them.
        state.temporary = None;
        state.on_commit.clear();
    }
    if is_all || what == ast::Discard::Sequences {
        state.sequences = Arc::default();
    }
    Ok(Tag::command(tag))
}

/// Runs a utility statement that needs the catalog or a transaction.
pub(crate) async fn in_transaction(
    running: &mut Running<'_>,
    control: &Control,
    ready: &Ready,
    params: &[Datum],
) -> Result<Execution> {
    match control {
        Control::Prepare { name, types, statement } => {
            running.state.refuse_if_restricted("execute PREPARE")?;
            // A parameter has no typmod, so numeric(5,1) means numeric.
            let types = types
                .iter()
                .map(
                    |ty| if matches!(ty.element().unwrap_or(*ty), SqlType::Reg(_)) { *ty } else { ty.base() },
                )
                .collect();
            let prepared =
                Arc::new(Prepared::new(statement.clone(), types).read_under(running.scope.settings.format));
            let (db, settings) = (&running.session.db, running.scope.settings);
            let bind = |it: &Prepared| {
                db.binding(it, &ready.catalog, || it.bind(&ready.catalog, settings, &running.scope.governor))
            };
            let description = describe::description(&prepared, &bind)
                .map_err(|error| shift(error, statement.offset_chars))?;
            let described =
                Described::new(Some(prepared), description, ready.catalog.clone(), running.cx.now());
            running.state.name_statement(name, Arc::new(Described { is_from_sql: true, ..described }))?;
            Ok(Execution::Done(Tag::command("PREPARE")))
        }
        Control::Execute { name, args, into: Some(create) } => {
            Box::pin(execute_into(running, name, args, create, ready)).await
        }
        Control::Execute { name, args, into: None } => execute(running, name, args, ready).await,
        Control::Analyze(tables) => analyze_tables(running, tables, ready).await,
        Control::Vacuum { analyze, full, tables } => vacuum(running, *analyze, *full, tables, ready).await,
        Control::TableAs(create) => table_as(running, create, ready, params).await,
        Control::SetConstraints { constraints, deferred } => {
            set_constraints(running, constraints.as_deref(), *deferred, ready).await
        }
        Control::ApiKey(command) => Box::pin(running.api_key_command(command, &ready.catalog)).await,
        Control::Reindex => Ok(Execution::Done(Tag::command("REINDEX"))),
        // `bind::prepare_to_run` has already taken the locks.
        Control::LockTable { .. } => Ok(Execution::Done(Tag::command("LOCK TABLE"))),
        Control::Copy(copy) => copy::from_file(running, copy, ready).await,
        _ => Err(Error::internal("an immediate statement was run in a transaction")),
    }
}

async fn execute(
    running: &mut Running<'_>,
    name: &str,
    args: &[ast::Expr],
    ready: &Ready,
) -> Result<Execution> {
    let (prepared, params) = prepared_with_arguments(running, name, args, ready).await?;
    // The recursion is one level deep, because a prepared statement is never an EXECUTE.
    Box::pin(running.prepared(&prepared, Params::Cast(params))).await
}

/// CREATE TABLE AS EXECUTE. Errors: 42809.
async fn execute_into(
    running: &mut Running<'_>,
    name: &str,
    args: &[ast::Expr],
    create: &ast::CreateTableAs,
    ready: &Ready,
) -> Result<Execution> {
    let (prepared, params) = prepared_with_arguments(running, name, args, ready).await?;
    let bind = || prepared.bind(&ready.catalog, running.scope.settings, &running.scope.governor);
    let bound = running.session.db.binding(&prepared, &ready.catalog, bind)?.bound;
    let (ast::Statement::Query(query), Bound::Dml(planned), None) =
        (&*prepared.parsed.statement, &*bound, &prepared.parsed.as_of)
    else {
        return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, "prepared statement is not a plain SELECT"));
    };
    let create = ast::CreateTableAs { query: Box::new(query.clone()), executes: None, ..create.clone() };
    let parsed = orrery_parse::Parsed {
        statement: Arc::new(ast::Statement::CreateTableAs(create)),
        ..(*prepared.parsed).clone()
    };
    let whole = Arc::new(Prepared::new(Arc::new(parsed), run::param_types(planned).to_vec()));
    Box::pin(running.prepared(&whole, Params::Cast(params))).await
}

/// Looks up the statement that EXECUTE names and evaluates its arguments.
pub(crate) async fn prepared_with_arguments(
    running: &mut Running<'_>,
    name: &str,
    args: &[ast::Expr],
    ready: &Ready,
) -> Result<(Arc<Prepared>, Vec<Datum>)> {
    let prepared = running.state.executed(name)?;
    let bind = || prepared.bind(&ready.catalog, running.scope.settings, &running.scope.governor);
    let bound = running.session.db.binding(&prepared, &ready.catalog, bind)?.bound;
    let types: &[SqlType] = match &*bound {
        Bound::Dml(statement) => run::param_types(statement),
        _ => &[],
    };
    let exprs = orrery_sql::bind::execute_arguments(args, types, &ready.catalog, running.scope.settings)?;
    let context = running.context(&ready.catalog, &[], &[])?;
    let params =
        running.serve_calls(&context, Box::pin(exec::values_in(running.cx, &context, &exprs))).await?;
    Ok((prepared, params))
}

async fn vacuum(
    running: &mut Running<'_>,
    analyze: bool,
    full: bool,
    tables: &[Arc<Table>],
    ready: &Ready,
) -> Result<Execution> {
    if !running.is_implicit {
        let message = "VACUUM cannot run inside a transaction block";
        return Err(Error::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    for table in tables {
        Box::pin(crate::state::vector_upkeep::vacuum(
            &running.session.db,
            running.cx,
            table,
            running.session.id,
            running.state.settings.vectors,
        ))
        .await?;
        for place in table.searchable_indexes() {
            Box::pin(crate::state::gin_upkeep::merge(
                &running.session.db,
                running.cx,
                table,
                &table.indexes[place],
                1,
            ))
            .await?;
        }
    }
    // The file belongs to all tables, so it takes the database's owner.
    if full && ready.catalog.access.owns(ready.catalog.viewer.current, DATABASE) {
        shrink_file(running).await?;
    }
    if analyze {
        analyze_tables(running, tables, ready).await?;
    }
    Ok(Execution::Done(Tag::command("VACUUM")))
}

/// Runs CREATE TABLE AS: creates the table and fills it in the same transaction.
async fn table_as(
    running: &mut Running<'_>,
    create: &TableAs,
    ready: &Ready,
    params: &[Datum],
) -> Result<Execution> {
    let made = running.ddl(&create.table, ready).await?;
    let Some(insert) = &create.insert else {
        return Ok(match made {
            Execution::Done(tag) if tag.command == "CREATE TABLE" => {
                Execution::Done(Tag { command: "CREATE TABLE AS", ..tag })
            }
            other => other,
        });
    };
    let insert = Arc::new(Prepared::new(insert.clone(), ready.given_types.to_vec()));
    let refreshed = match &create.table {
        ddl::Ddl::Truncate { tables, .. } => tables.first(),
        _ => None,
    };
    let as_owner = refreshed.map(|view| running.state.run_as(ready.catalog.access.of(view.id.0).owner));
    // The recursion is one level deep, because the inner statement is an INSERT.
    let filled = Box::pin(running.prepared(&insert, Params::Cast(params.to_vec()))).await;
    if let Some(as_owner) = as_owner {
        as_owner.end(running.state)?;
    }
    match filled? {
        Execution::Done(_) if matches!(create.table, ddl::Ddl::Truncate { .. }) => Ok(made),
        Execution::Done(tag) => Ok(Execution::Done(Tag { command: "SELECT", ..tag })),
        rows @ Execution::Rows(_) => Ok(rows),
    }
}

async fn shrink_file(running: &Running<'_>) -> Result<()> {
    /// One round frees pages, the next moves others there, and the third cuts.
    const IDLE_ROUND_COUNT_MAX: u32 = 3;
    let (mut shortest, mut idle_count) = (u64::MAX, 0);
    while idle_count < IDLE_ROUND_COUNT_MAX {
        // The statement's own snapshot would keep the moved pages.
        running.scope.txn.begin_statement()?;
        running.cx.check_cancel()?;
        let length = running.session.db.store.vacuum(running.cx).await?;
        (shortest, idle_count) = if length < shortest { (length, 0) } else { (shortest, idle_count + 1) };
    }
    Ok(())
}

async fn analyze_tables(
    running: &mut Running<'_>,
    tables: &[Arc<Table>],
    ready: &Ready,
) -> Result<Execution> {
    renew_statistics(running, tables, &ready.catalog).await?;
    Ok(Execution::Done(Tag::command("ANALYZE")))
}

pub(super) async fn renew_statistics(
    running: &mut Running<'_>,
    tables: &[Arc<Table>],
    before: &Arc<Catalog>,
) -> Result<()> {
    let context = running.context(before, &[], &[])?;
    let mut catalog = (**before).clone();
    for table in tables {
        let statistics = analyze::analyze(running.cx, &context, before, table).await?;
        catalog = ddl::set_statistics(
            running.cx,
            &context,
            &catalog,
            table,
            statistics.into(),
            &running.session.db.ddl_host(),
        )
        .await?;
    }
    running.scope.own.catalog = Some(Arc::new(catalog));
    running.scope.own.changed = true;
    Ok(())
}
