//! Binds and runs a schema change again after another one has redefined what it uses (DDL4).

use crate::state::params::Params;
use crate::state::prepared::Prepared;
use crate::statement::bind;
use crate::statement::result::Execution;
use crate::statement::run::Running;
use orrery_base::Result;
use orrery_base::kv::{Savepoint, Transaction};
use std::sync::Arc;

/// Each try keeps its locks, so few are needed.
const TRY_COUNT_MAX: usize = 8;

/// `start` is the transaction before the statement's first try.
pub(super) async fn run(
    running: &mut Running<'_>,
    prepared: &Arc<Prepared>,
    params: &Params,
    start: Savepoint,
) -> Result<Execution> {
    let mut try_count = 1;
    loop {
        running.scope.txn.undo_writes_to(start);
        let ready =
            bind::prepare_to_run(&running.session.db, running.cx, running.scope, prepared, params).await?;
        match running.ready(prepared, &ready, params).await {
            Err(error) if try_count < TRY_COUNT_MAX && running.is_passing_conflict(&error) => try_count += 1,
            outcome => return outcome,
        }
    }
}
