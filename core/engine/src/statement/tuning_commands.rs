//! The statement side of self-tuning: its commands, and the retry of a write that an automatic index made
//! fail. The work is done through [`crate::state::tuning_hooks::TuningHooks`].

use crate::state::database::DatabaseState;
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::session::{SessionHandle, SessionState};
use crate::state::tuning_hooks::{CommandOutput, TableIndex};
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::run::Running;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec::Batch;
use orrery_parse::ast::TuningCommand;
use orrery_plan::Field;
use orrery_sql::ddl::Ddl;
use orrery_types::SqlType;
use orrery_types::catalog::full_name;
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

/// Drops the automatic indexes that made a statement fail, in the statement's own transaction, and runs it
/// again. Errors: those of the locks and of the statement.
pub(crate) async fn retry_without(
    running: &mut Running<'_>,
    indexes: Vec<TableIndex<'_>>,
    prepared: &Arc<Prepared>,
    ready: &Ready,
    params: Params,
) -> Result<Execution> {
    let names = indexes.iter().map(|(table, index)| ((*table).clone(), index.name.clone())).collect();
    running.ddl(&Ddl::DropIndex(names), ready).await?;
    let dropped_at = running.cx.now();
    let execution = Box::pin(running.prepared(prepared, params)).await?;
    running.session.db.tuning.record_dropped_indexes(&ready.catalog, &indexes, dropped_at);
    Ok(execution)
}

/// Names the automatic indexes that may have caused an error of COPY FROM STDIN, which cannot be retried
/// because its input is gone.
pub(crate) fn with_index_hint(db: &DatabaseState, error: Error, ready: &Ready) -> Error {
    let indexes = db.tuning.blocking_indexes(&error, &ready.bound);
    if indexes.is_empty() {
        return error;
    }
    let drop = |(_, index): &TableIndex<'_>| format!("DROP INDEX {}", full_name(&ready.catalog, &index.name));
    let drops: Vec<String> = indexes.iter().map(drop).collect();
    error.with_hint(format!("An index that self-tuning made may be the cause: {}", drops.join("; ")))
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
