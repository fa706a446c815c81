//! The statement side of self-tuning: its commands, and the retry of a statement that needs an automatic index's
//! name. The work is done through [`crate::state::tuning_hooks::TuningHooks`].

use crate::state::params::Params;
use crate::state::prepared::Prepared;
use crate::state::session::INTERNAL_SESSION_ID;
use crate::state::session::{SessionHandle, SessionState};
use crate::state::tuning_hooks::{CommandOutput, TableIndex};
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::run::Running;
use crate::statement::{bind, privileges};
use orrery_base::kv::{Savepoint, Transaction};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec::Batch;
use orrery_parse::ast::TuningCommand;
use orrery_plan::Field;
use orrery_sql::candidates::is_hidden;
use orrery_sql::ddl::Ddl;
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::columns::array_of;
use std::sync::Arc;

/// Runs a tuning command. Errors: 25001 in a transaction block, except for REPLAY DECISION; 42704, 55000.
pub(crate) async fn run(
    session: &SessionHandle,
    cx: &Cx,
    state: &SessionState,
    command: TuningCommand,
) -> Result<Execution> {
    if state.explicit.is_some() && !matches!(command, TuningCommand::Replay(_)) {
        let message = format!("{} cannot run inside a transaction block", command.tag());
        return Err(Error::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    let tag = Tag::command(command.tag());
    match session.db.tuning.run_command(&session.db, cx, command).await? {
        CommandOutput::Done { notice } => Ok(Execution::Done(Tag { notice, ..tag })),
        CommandOutput::Rows(rows) => {
            let fields = replay_fields();
            let column = |(at, field): (usize, &Field)| array_of(rows.iter().map(|row| &row[at]), field.ty);
            let columns = fields.iter().enumerate().map(column).collect::<Result<_>>()?;
            let batch = Batch { columns, row_count: rows.len() };
            let link = Link::detached(session, state.settings.format);
            Ok(Execution::Rows(Rows::of_batches(vec![batch], fields, tag, link)))
        }
    }
}

/// Why an automatic index is dropped for a statement.
const NAME_NEEDED: &str = "a statement needed its name";

/// Drops the automatic index whose name a definition needs, and runs that again. Errors: `error` if there is none; those of the locks and of
/// the statement.
pub(crate) async fn retry_with_freed_name(
    running: &mut Running<'_>,
    error: Error,
    start: Savepoint,
    prepared: &Arc<Prepared>,
    params: Params,
) -> Result<Execution> {
    if error.code() != SqlState::DUPLICATE_TABLE
        || running.session.id == INTERNAL_SESSION_ID
        || running.scope.read_only
    {
        return Err(error);
    }
    let db = &running.session.db;
    let base = bind::catalog(db, running.cx, running.scope).await?;
    let catalog = privileges::current(db, running.cx, running.scope, &base).await?;
    let indexes = holders_of_name(&catalog, &error);
    if indexes.is_empty() {
        return Err(error);
    }
    running.scope.txn.undo_writes_to(start);
    let names = indexes.iter().map(|(table, index)| ((*table).clone(), index.name.clone())).collect();
    running.change_schema(&Ddl::DropIndex(names), &catalog).await?;
    let execution = Box::pin(running.prepared(prepared, params)).await?;
    db.tuning.record_dropped_indexes(&catalog, &indexes, NAME_NEEDED, running.cx.now());
    Ok(execution)
}

/// The hidden index whose name 42P07 is about. Only the owner of its table may displace it, since that locks the table.
fn holders_of_name<'a>(catalog: &'a Catalog, error: &Error) -> Vec<TableIndex<'a>> {
    let all = catalog.tables.values().flat_map(|table| table.indexes.iter().map(move |index| (table, index)));
    all.filter(|(table, index)| {
        is_hidden(catalog, index)
            && matches!(error.typed_cause(), Some(orrery_base::Cause::NameTaken { name }) if *name == index.name)
            && catalog.access.owns(catalog.viewer.current, table.id.0)
    })
    .collect()
}

/// The columns of REPLAY DECISION.
pub(crate) fn replay_fields() -> Vec<Field> {
    let columns = [
        ("alternative", SqlType::Text),
        ("score", SqlType::Int8),
        ("wins", SqlType::Bool),
        ("won_then", SqlType::Bool),
    ];
    columns.map(|(name, ty)| Field { name: name.to_owned(), ty }).into()
}
