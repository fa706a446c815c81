//! ON COMMIT: what becomes of a session's temporary tables when one of its transactions commits.

use crate::session::{Session, StateGuard};
use crate::statement::bind;
use crate::statement::run::{self, Running};
use orrery_base::kv::{Flow, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::{Cx, Result, TreeId};
use orrery_parse::ast::OnCommit;
use orrery_sql::ddl::Ddl;
use orrery_types::catalog::{Catalog, Table};
use std::sync::Arc;

/// Notes a table that was made, if a commit is to do something with it. One that a rollback takes away again does no harm here: its id is
/// nobody else's.
pub(crate) fn note(running: &mut Running<'_>, ddl: &Ddl, catalog: &Catalog) {
    let Ddl::CreateTable(new) = ddl else { return };
    if let (OnCommit::DeleteRows | OnCommit::Drop, Some(table)) = (new.on_commit, catalog.table(&new.name)) {
        running.state.on_commit.push((table.id, new.on_commit));
    }
}

/// Drops and empties the tables, as the last deed of the transaction.
pub(crate) async fn settle(running: &mut Running<'_>) -> Result<()> {
    if running.state.on_commit.is_empty() || running.scope.read_only {
        return Ok(());
    }
    running.scope.txn.begin_statement()?;
    let catalog = bind::catalog(&running.session.db, running.cx, running.scope).await?;
    if !running.scope.own.changed {
        running.state.on_commit.retain(|(id, _)| catalog.table_by_id(id.0).is_some());
    }
    let (mut dropped, mut emptied) = (Vec::new(), Vec::new());
    for (id, what) in running.state.on_commit.clone() {
        let Some(table) = catalog.table_by_id(id.0) else { continue };
        match what {
            OnCommit::Drop => dropped.push(table.clone()),
            OnCommit::DeleteRows if has_rows(running, table).await? => emptied.push(table.clone()),
            _ => {}
        }
    }
    if !emptied.is_empty() {
        let truncate = Ddl::Truncate { tables: emptied, restart_identity: false, refreshes: None };
        running.change_schema(&truncate, &catalog).await?;
    }
    if !dropped.is_empty() {
        running.scope.txn.begin_statement()?;
        let catalog = running.scope.own.catalog.clone().unwrap_or(catalog);
        running.change_schema(&Ddl::DropTable { tables: dropped, cascade: true }, &catalog).await?;
    }
    Ok(())
}

/// The same for the open block, before its COMMIT.
pub(crate) async fn settle_block(session: &Session, cx: &Cx, state: &mut StateGuard) -> Result<()> {
    let is_at_work = state.explicit.as_ref().is_some_and(|it| !it.failed && it.txn.is_some());
    if !is_at_work || state.on_commit.is_empty() {
        return Ok(());
    }
    let mut scope = run::scope(session, cx, state)?;
    let mut running = Running { session, cx, state, scope: &mut scope, deadline: None, is_implicit: false };
    settle(&mut running).await?;
    if let Some(explicit) = &mut state.explicit {
        explicit.own = scope.own;
    }
    Ok(())
}

/// Notes that there was a row.
#[derive(Default)]
struct Any(bool);

impl RowSink for Any {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.0 |= !rows.is_empty();
        Ok(Flow::Full)
    }
}

async fn has_rows(running: &Running<'_>, table: &Arc<Table>) -> Result<bool> {
    let tree: TreeId = table.tree;
    let mut scan = running.scope.txn.scan(tree, KeyRange::all(), ReadMode::Current, false)?;
    let mut found = Any::default();
    while !found.0 && scan.next_batch(running.cx, &mut found).await? {}
    Ok(found.0)
}
