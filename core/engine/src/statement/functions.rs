//! Calls of SQL functions and procedures that are not inlined: their statements run in order, in the caller's
//! transaction.

use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::statement::result::{Execution, Tag};
use crate::statement::run::{self, Running};
use crate::statement::{bind, privileges};
use orrery_base::{Error, Result, SqlState};
use orrery_exec as exec;
use orrery_sql::bind::{Bound, Control, Run};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// How deep such functions may call each other.
const DEPTH_MAX: usize = 32;

/// Runs a call. `params` belong to the calling statement, and `depth` counts the enclosing calls. Errors:
/// those of the body, without positions, since those refer to another text; 54001.
pub(crate) async fn run(
    running: &mut Running<'_>,
    run: &Run,
    ready: &Ready,
    params: &[Datum],
    depth: usize,
) -> Result<Execution> {
    if depth >= DEPTH_MAX {
        let message = format!("functions call each other more than {DEPTH_MAX} deep");
        return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message));
    }
    let context = running.context(&ready.catalog, &run.param_types, params)?;
    let args = run.args.iter().map(|arg| exec::constant_in(&context, arg)).collect::<Result<Vec<_>>>()?;
    let types: Vec<SqlType> = run.args.iter().map(|arg| arg.ty()).collect();
    let statements = match &run.if_null {
        Some(other) if args.iter().any(Datum::is_null) => std::slice::from_ref(other),
        _ => run.statements.as_slice(),
    };
    let mut result = Execution::Done(Tag::command("CALL"));
    for (place, statement) in statements.iter().enumerate() {
        let prepared = Prepared::new(statement.clone(), types.clone());
        let is_result = run.gives_rows && place + 1 == statements.len();
        let inside = privileges::view_inside(&running.session.db, &running.scope.view, run);
        let outside = std::mem::replace(&mut running.scope.view, inside);
        let given = one(running, &prepared, &args, is_result, depth).await;
        running.scope.view = outside;
        let given = given.map_err(unplaced)?;
        if is_result {
            result = given;
        }
    }
    Ok(result)
}

/// Removes the error's position, which refers to the function's body.
fn unplaced(error: Error) -> Error {
    error.moved_to(None)
}

async fn one(
    running: &mut Running<'_>,
    prepared: &Prepared,
    args: &[Datum],
    is_result: bool,
    depth: usize,
) -> Result<Execution> {
    let ready =
        bind::prepare_to_run(&running.session.db, running.cx, running.scope, prepared, &Params::NONE).await?;
    // Only the call as a whole commits.
    let is_implicit = running.is_implicit && is_result && depth == 0;
    let mut inside = Running { is_implicit, ..running.reborrow() };
    match &*ready.bound {
        Bound::Dml(statement) => {
            let context = inside.context(&ready.catalog, run::param_types(statement), args)?;
            inside.run_whole(statement, &context).await
        }
        Bound::Ddl(ddl) => inside.ddl(ddl, &ready).await,
        Bound::Control(Control::Run(call)) => Box::pin(run(&mut inside, call, &ready, args, depth + 1)).await,
        Bound::Control(_) => Err(Error::unsupported("a statement of this kind in a function")),
    }
}
