//! Runs CREATE SCHEMA with definitions inside.

use super::result::Execution;
use super::run::Running;
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use orrery_base::{Error, Result};
use orrery_parse::Parsed;
use orrery_parse::ast::{SchemaStatement, Statement};
use orrery_sql::ddl::{Ddl, SchemaChange};
use std::sync::Arc;

/// The definitions inside the statement, if it is a CREATE SCHEMA.
pub(super) fn of(prepared: &Prepared) -> &[Arc<Statement>] {
    match &*prepared.parsed.statement {
        Statement::Schema(SchemaStatement::Create { elements, .. }) => elements,
        _ => &[],
    }
}

/// Creates the schema, and runs the definitions as its owner, with the schema first in the search path.
pub(super) async fn create(
    running: &mut Running<'_>,
    ddl: &Ddl,
    prepared: &Prepared,
    ready: &Ready,
) -> Result<Execution> {
    let Ddl::Schema(SchemaChange::Create(schema, owner)) = ddl else {
        return Err(Error::internal("definitions without their schema"));
    };
    let before = running.scope.own.clone();
    let created = running.ddl(ddl, ready).await?;

    let mut inside = running.scope.view.from.clone();
    let mut path = inside
        .path
        .as_deref()
        .map_or_else(|| vec!["$user".to_owned(), "public".to_owned()], <[String]>::to_vec);
    path.insert(0, schema.clone());
    inside.path = Some(path.into());
    inside.identity.definer = Some(*owner);
    let outside = std::mem::replace(&mut running.scope.view, running.session.db.views.at(inside));
    let outcome = run_each(running, prepared).await;
    running.scope.view = outside;
    if outcome.is_err() {
        // The caller may undo the writes and try again.
        running.scope.own = before;
    }
    outcome.map(|()| created)
}

async fn run_each(running: &mut Running<'_>, whole: &Prepared) -> Result<()> {
    for statement in of(whole) {
        let parsed = Parsed { statement: statement.clone(), ..(*whole.parsed).clone() };
        let element = Arc::new(Prepared::new(Arc::new(parsed), Vec::new()));
        // The recursion is one level deep, because no element is a CREATE SCHEMA.
        Box::pin(running.prepared(&element, Params::Cast(Vec::new()))).await?;
    }
    Ok(())
}
