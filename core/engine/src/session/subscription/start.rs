//! The start of a change stream: its table, its checks, and the snapshot of its rows.

use super::StreamOptions;
use super::position::Position;
use super::stream::{ChangeStream, NOT_CAPTURED, TRIMMED};
use crate::state::catalog_cache;
use crate::state::changes::make_durable;
use crate::state::changes::timelines::Timelines;
use crate::state::params::Params;
use crate::state::prepared::Prepared;
use crate::state::session::{SessionHandle, StateGuard};
use crate::state::transaction::Scope;
use crate::statement::result::{Execution, Rows, Tag};
use crate::statement::run::{self, Running};
use crate::statement::{audit, bind, privileges, spool};
use orrery_base::kv::{Isolation, Transaction};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_sql::bind::change_stream;
use orrery_types::catalog::options::Parameter;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::names;
use std::sync::Arc;

/// A read-only transaction of the session on the newest snapshot, which is durable.
pub(super) struct Reading<'a> {
    session: &'a SessionHandle,
    pub(super) cx: &'a Cx,
    state: StateGuard,
    pub(super) scope: Scope,
    pub(super) catalog: Arc<Catalog>,
}

impl<'a> Reading<'a> {
    pub(super) async fn begin(session: &'a SessionHandle, cx: &'a Cx) -> Result<Reading<'a>> {
        // REPEATABLE READ uses the cached catalog, but does not renew it.
        catalog_cache::newest(&session.db, cx).await?;
        let mut state = session.slot.take()?;
        cx.set_deadline(state.deadline(|| cx.now()));
        let mut scope = run::scope_at(session, cx, &mut state, Some(Isolation::RepeatableRead))?;
        scope.read_only = true;
        scope.txn.begin_statement()?;
        make_durable(&session.db, cx).await?;
        let base = bind::catalog(&session.db, cx, &mut scope).await?;
        let catalog = privileges::current(&session.db, cx, &scope, &base).await?;
        state.identity().viewer(&catalog.access)?;
        scope.calls.catalog = Some(base);
        Ok(Reading { session, cx, state, scope, catalog })
    }

    pub(super) fn running(&mut self) -> Running<'_> {
        let Reading { session, cx, state, scope, .. } = self;
        Running { session, cx, state, scope, deadline: cx.deadline(), is_implicit: true }
    }

    /// Errors: 42P01.
    pub(super) fn table(&self, id: u32) -> Result<Arc<Table>> {
        let dropped = || Error::new(SqlState::UNDEFINED_TABLE, "the table of this change stream was dropped");
        self.catalog.table_by_id(id).cloned().ok_or_else(dropped)
    }

    /// Spools the table's rows, so that a slow consumer holds no lock.
    pub(super) async fn snapshot(&mut self, table: &Table) -> Result<Rows> {
        let Execution::Rows(mut rows) = self.select(table, true).await? else {
            return Err(Error::internal("a query gave no rows"));
        };
        if rows.is_reading() {
            rows.read_into(self.cx, spool::writer(&self.state, &self.session.db)).await?;
        }
        Ok(rows)
    }

    /// Checks and audits a SELECT of all that the role may read of the table, and perhaps runs it.
    async fn select(&mut self, table: &Table, runs: bool) -> Result<Execution> {
        let columns = change_stream::readable_columns(&self.catalog, table);
        let columns = Vec::from_iter(columns.iter().map(|it| quoted(&table.columns[*it].name))).join(", ");
        let only = if table.is_partitioned() { "" } else { "ONLY " };
        let query =
            self.prepare(&format!("SELECT {columns} FROM {only}{} AS change_stream", self.name_of(table)))?;
        let trail = audit::begin(self.session, self.cx, &mut self.state, &query).await?;
        self.scope.features.audit_trail.clone_from(&trail);
        let outcome = if runs {
            Box::pin(self.running().prepared(&query, Params::One(Vec::new()))).await
        } else {
            let bound = bind::bind_unlocked(&self.session.db, self.cx, &mut self.scope, &query).await;
            bound.map(|_| Execution::Done(Tag::command("SELECT")))
        };
        if let Some(trail) = trail {
            audit::end(&trail, &outcome);
        }
        outcome.map_err(|error| error.moved_to(None))
    }

    /// 55000
    pub(super) fn keeps_no_changes(&self, table: &Table) -> Error {
        let message = format!("table \"{}\" does not keep its changes", table.name);
        Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint(format!("Its owner can run: {}", self.enabling_statement(table)))
    }

    fn has_retention(&self, table: &Table) -> bool {
        self.catalog.partition_line(table).iter().any(|it| it.declared.options.has(Parameter::Changes))
    }

    fn enabling_statement(&self, table: &Table) -> String {
        format!("ALTER TABLE {} SET (changes = '1d')", self.name_of(table))
    }

    fn name_of(&self, table: &Table) -> String {
        format!("{}.{}", quoted(self.catalog.schema_name(&table.name)), quoted(names::last(&table.name)))
    }

    fn prepare(&self, text: &str) -> Result<Arc<Prepared>> {
        self.scope.view.plans.get(text, None)
    }
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Also returns where it starts, unless that is a snapshot.
pub(super) async fn stream(
    session: &SessionHandle,
    cx: &Cx,
    options: &StreamOptions,
) -> Result<(ChangeStream, Option<String>)> {
    let from = options.from.as_deref().map(Position::parse).transpose()?;
    let id = enable(session, cx, options).await?;
    let hold = session.db.changes.hold();
    let mut reading = Reading::begin(session, cx).await?;
    let table = reading.table(id)?;
    reading.select(&table, false).await?;
    let timelines = Timelines::read(cx, &reading.scope.txn).await?;
    let from = from.map(|from| from.on(&timelines)).transpose()?;
    let commit = reading.scope.txn.change_position(cx).await?;
    let end = Position { table: id, commit, step: 0, timeline: timelines.current() };
    if let Some(from) = from {
        if from.table != id {
            return Err(from.too_old("it belongs to another table, or to a dropped one of this name"));
        } else if from > end {
            return Err(Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("position {from} is beyond the end of the changes, {end}"),
            )
            .with_hint("It may be from another database, or from before a restore."));
        } else if !table.declared.is_captured {
            return Err(from.too_old(NOT_CAPTURED));
        } else if from.commit < reading.scope.txn.change_floor(cx).await? {
            return Err(from.too_old(TRIMMED));
        }
    }
    if !reading.has_retention(&table) {
        return Err(reading.keeps_no_changes(&table));
    }
    let start = from.or((!options.snapshot).then_some(end));
    Ok((ChangeStream::new(&session.db, hold, from.unwrap_or(end), options), start.map(|it| it.to_string())))
}

/// Makes the table keep its changes, if it does not and the session can do so. Returns its id.
async fn enable(session: &SessionHandle, cx: &Cx, options: &StreamOptions) -> Result<u32> {
    let reading = Reading::begin(session, cx).await?;
    let table = change_stream::table(&reading.catalog, &options.table)?;
    let settings = &reading.state.settings;
    let may_write =
        !(settings.read_only || settings.sandbox.is_read_only() || session.db.store.is_following());
    if reading.has_retention(&table)
        || options.from.is_some()
        || !may_write
        || reading.catalog.require_owner(table.id.0).is_err()
    {
        return Ok(table.id.0);
    }
    let text = reading.enabling_statement(&table);
    if options.may_hold_locks {
        let message = format!(
            "the first subscription to table \"{}\" cannot start inside a transaction block",
            table.name
        );
        return Err(Error::new(SqlState::ACTIVE_SQL_TRANSACTION, message)
            .with_hint(format!("Commit first, so that it can run: {text}")));
    }
    let statement = reading.prepare(&text)?;
    drop(reading);
    Box::pin(run::statement(session, cx, &statement, Params::One(Vec::new()))).await.map(|_| table.id.0)
}
