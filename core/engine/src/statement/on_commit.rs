//! ON COMMIT DROP and ON COMMIT DELETE ROWS of temporary tables.

use crate::state::session::{SessionHandle, StateGuard};
use crate::statement::bind;
use crate::statement::run::{self, Running};
use orrery_base::kv::{Flow, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::long_values::ColumnSet;
use orrery_base::{Cx, Result, TreeId};
use orrery_parse::ast::OnCommit;
use orrery_sql::ddl::Ddl;
use orrery_types::catalog::{Catalog, Table};
use std::sync::Arc;

/// Registers a new table that has an ON COMMIT action. An entry whose table is rolled back is harmless,
/// because table ids are never reused.
pub(crate) fn register(running: &mut Running<'_>, ddl: &Ddl, catalog: &Catalog) {
    let Ddl::CreateTable(new) = ddl else { return };
    if let (OnCommit::DeleteRows | OnCommit::Drop, Some(table)) = (new.on_commit, catalog.table(&new.name)) {
        running.state.on_commit.push((table.id, new.on_commit));
    }
}

/// Performs the ON COMMIT actions as the last step of the transaction.
pub(crate) async fn apply(running: &mut Running<'_>) -> Result<()> {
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

/// Performs the ON COMMIT actions of the open block, before its COMMIT.
pub(crate) async fn apply_in_block(session: &SessionHandle, cx: &Cx, state: &mut StateGuard) -> Result<()> {
    let is_at_work = state.explicit.as_ref().is_some_and(|it| !it.failed && it.txn.is_some());
    if !is_at_work || state.on_commit.is_empty() {
        return Ok(());
    }
    let mut scope = run::scope(session, cx, state)?;
    let mut running = Running { session, cx, state, scope: &mut scope, deadline: None, is_implicit: false };
    apply(&mut running).await?;
    if let Some(explicit) = &mut state.explicit {
        explicit.own = scope.own;
    }
    Ok(())
}

/// A sink that records whether the scan found a row.
#[derive(Default)]
struct HasRows(bool);

impl RowSink for HasRows {
    fn wanted_columns(&self) -> ColumnSet {
        ColumnSet::NONE
    }

    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.0 |= !rows.is_empty();
        Ok(Flow::Full)
    }
}

async fn has_rows(running: &Running<'_>, table: &Arc<Table>) -> Result<bool> {
    let tree: TreeId = table.tree;
    let mut scan = running.scope.txn.scan(tree, KeyRange::all(), ReadMode::Current, false)?;
    let mut found = HasRows::default();
    while !found.0 && scan.next_batch(running.cx, &mut found).await? {}
    Ok(found.0)
}
