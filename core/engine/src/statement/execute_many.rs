//! Runs one statement for many rows of parameters (`executemany`, and columnar inserts).
//!
//! - BATCH1: the batch is atomic: the enclosing transaction sees one statement.
//! - BATCH2: each row's run sees the effects of the earlier rows. An INSERT … VALUES reads only keys, in
//!   their latest state, so its whole batch runs at once.

use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::statement::result::{Execution, Tag};
use crate::statement::run::{self, Running};
use crate::statement::{bind, chunks};
use orrery_base::kv::Transaction;
use orrery_base::{Error, Result, SqlState};
use orrery_exec as exec;
use orrery_exec::Batch;
use orrery_plan::Statement;
use orrery_sql::bind::Bound;
use orrery_types::SqlType;
use orrery_types::columns::datum_at;

/// Runs the batch. Errors: 42601 for a statement that returns rows or is not DML.
pub(crate) async fn dml(
    running: &mut Running<'_>,
    (prepared, ready): (&Prepared, &Ready),
    many: &Params,
    given: &[SqlType],
    batch: &Batch,
) -> Result<Execution> {
    let statement = match &*ready.bound {
        Bound::Dml(statement) if !gives_rows(statement) => statement,
        _ => {
            let message = "only INSERT, UPDATE and DELETE without RETURNING run over many rows of parameters";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message));
        }
    };
    let types = run::param_types(statement);
    let context = running.context(&ready.catalog, &[], &[])?;
    let params = exec::cast_param_columns(&context, types, given, batch)?;
    let tag = |row_count| Ok(Execution::Done(Tag::rows(run::command_of(statement), row_count)));
    if let Statement::Insert(insert) = statement
        && insert.relations.as_ref().is_none_or(|it| it.triggers.is_empty())
        && let Some(row_count) =
            running.serve_calls(&context, exec::insert_many(running.cx, &context, insert, &params)).await?
    {
        return tag(row_count);
    }
    let mut row_count = 0;
    for row in 0..params.row_count {
        let mut renewed = None;
        if row > 0 && chunks::uses_hypertables(&ready.catalog, &ready.bound) {
            // The new snapshot may have new chunks (HYP4).
            renewed = Some(
                Box::pin(bind::prepare_to_run(
                    &running.session.db,
                    running.cx,
                    running.scope,
                    prepared,
                    many,
                ))
                .await?,
            );
        } else if row > 0 {
            running.scope.txn.begin_statement()?;
        }
        let ready = renewed.as_ref().unwrap_or(ready);
        let statement = ready.statement().unwrap_or(statement);
        let values = params.columns.iter().zip(types).map(|(column, &ty)| datum_at(&**column, ty, row));
        let values = values.collect::<Result<Vec<_>>>()?;
        row_count += running.change(statement, ready, &values).await?;
    }
    tag(row_count)
}

fn gives_rows(statement: &Statement) -> bool {
    matches!(statement, Statement::Query(_) | Statement::With(_)) || statement.returning().is_some()
}
