//! Runs the query of a cursor or a FOR loop as far as its rows are asked for, so that it locks no other rows and calls no function for them.
//!
//! - DEM1: it reads the snapshot of the statement that opened it, and none of the transaction's later writes or schema changes.
//! - DEM2: it runs to its end before a procedure ends the transaction, and before the transaction alters a table whose rows it locks or a
//!   sequence that it uses.

use crate::state::open_query::{OpenQuery, PausedQuery, Remaining};
use crate::state::prepared::Ready;
use crate::statement::result::Execution;
use crate::statement::run::Running;
use crate::statement::spool;
use orrery_base::kv::Isolation;
use orrery_base::{BoxFuture, Error, Result, SqlState};
use orrery_exec::{Batch, Query};
use orrery_plan::logical::RowMark;
use orrery_plan::{Op, Plan, Statement};
use orrery_sql::ddl::Ddl;
use orrery_types::datum::Datum;
use std::sync::{Arc, Weak};

impl Running<'_> {
    pub(super) fn can_pause(&self, plan: &Plan) -> bool {
        let prefers_restart = self
            .scope
            .calls
            .catalog
            .as_ref()
            .is_none_or(|catalog| self.state.settings.on_changed_row.restarts(catalog));
        // Only a restart finds a row that has left its partition, unless the store tracks that. Shards do not.
        let may_lose_row = |mark: &RowMark| {
            let mut members = mark.members.iter().flat_map(|(_, tables)| tables.values());
            members.any(|table| prefers_restart || self.session.db.store.sharded_tree(table.tree).is_some())
        };
        // A statement cannot restart once it has given a row.
        let restarts = plan.gather(&|node| match &node.op {
            Op::LockRows { is_simple, row_recheck, marks, .. } => {
                Some(row_recheck.is_none() || prefers_restart && !is_simple || marks.iter().any(may_lose_row))
            }
            _ => None,
        });
        let may_restart = self.scope.isolation == Isolation::ReadCommitted && restarts.contains(&true);
        // Maintained views are read in snapshots of their own.
        let keeps_snapshot =
            !self.scope.is_time_travel && !plan.tables.iter().any(|table| table.is_maintained());
        keeps_snapshot && !may_restart
    }

    /// Leaves the running statement's query in `into`, before its first row.
    pub(super) fn pause(
        &mut self,
        plan: &Arc<Plan>,
        ready: &Ready,
        params: &[Datum],
        into: &Arc<OpenQuery>,
    ) -> Result<()> {
        // The statement's statistics end with it, so the query must not hold them.
        let run = self.state.run.take();
        let context = self.context(&ready.catalog, &plan.param_types, params);
        self.state.run = run;
        let context = context?;
        into.put(Remaining::Paused(Box::new(PausedQuery {
            query: Query::open(plan.clone(), context.clone()),
            context,
            statement: self.scope.txn.pause_statement(),
            locked_tables: if plan.locks_rows() { plan.tables.clone() } else { Vec::new() },
            sequences: plan
                .sequences
                .iter()
                .filter_map(|id| ready.catalog.sequences.get(id).cloned())
                .collect(),
            bound: self.scope.calls.bound.clone(),
            catalog: self.scope.calls.catalog.clone(),
            withheld: self.scope.calls.withheld.clone(),
        })));
        let known = &mut self.state.cursors.queries;
        known.retain(|query| query.strong_count() > 0);
        known.push(Arc::downgrade(into));
        Ok(())
    }

    /// Returns the first rows of a FOR loop's query, perhaps none, and leaves the rest in `into`.
    pub(super) async fn open_for_loop(
        &mut self,
        plan: &Arc<Plan>,
        ready: &Ready,
        params: &[Datum],
        into: &Arc<OpenQuery>,
    ) -> Result<Execution> {
        let statement = Statement::Query(plan.clone());
        // A few rows that leave no trace are quicker to compute at once.
        if !plan.locks_rows()
            && !plan.has_effects
            && let Some((row_count, rows)) = self.run_by_rows(&statement, ready, params).await?
        {
            return self.finished_by_rows(&statement, row_count, rows).await;
        }
        self.pause(plan, ready, params, into)?;
        self.finished(&statement, 0, Vec::new()).await
    }

    /// The next rows, or `None` at the end. Errors: the query's, and 55000 after one of those.
    pub(super) async fn pull(&mut self, open: &OpenQuery) -> Result<Option<Batch>> {
        let mut remaining = open.take();
        let batch = match &mut remaining {
            Remaining::Unusable => return Err(unusable()),
            Remaining::Paused(paused) => self.resume(paused).await?,
            Remaining::Spooled { rows, next_row } if *next_row < rows.row_count() => {
                let batch = rows.rows(self.cx, *next_row, u64::MAX).await?;
                *next_row += batch.row_count as u64;
                Some(batch)
            }
            Remaining::Spooled { .. } | Remaining::Nothing => None,
        };
        open.put(if batch.is_some() { remaining } else { Remaining::Nothing });
        Ok(batch)
    }

    async fn resume(&mut self, paused: &mut PausedQuery) -> Result<Option<Batch>> {
        self.check_unchanged(paused)?;
        let _fetching = paused.statement.resume();
        let calls = &mut self.scope.calls;
        let own_bound = std::mem::replace(&mut calls.bound, paused.bound.clone());
        let own_catalog = std::mem::replace(&mut calls.catalog, paused.catalog.clone());
        let own_withheld = std::mem::replace(&mut calls.withheld, paused.withheld.clone());
        let batch = self.serve_calls(&paused.context, paused.query.next(self.cx)).await;
        self.scope.calls.bound = own_bound;
        self.scope.calls.catalog = own_catalog;
        self.scope.calls.withheld = own_withheld;
        // A position would be one in the text of another statement.
        batch.map_err(|error| error.moved_to(None))
    }

    /// Row locks and sequences are beyond the snapshot, so they must still be where and what the plan takes them to be. Errors: 55006.
    fn check_unchanged(&self, paused: &PausedQuery) -> Result<()> {
        let Some(catalog) = &self.scope.own.catalog else { return Ok(()) };
        let changed_table = paused.locked_tables.iter().find(|table| {
            catalog.table_by_id(table.id.0).is_none_or(|current| {
                current.tree != table.tree || current.columns.len() != table.columns.len()
            })
        });
        let changed_sequence = paused.sequences.iter().find(|sequence| {
            catalog.sequences.get(&sequence.id).is_none_or(|current| current.value_id != sequence.value_id)
        });
        let Some(name) = changed_table.map(|table| &table.name).or_else(|| changed_sequence?.name.as_ref())
        else {
            return Ok(());
        };
        let message = format!("relation \"{name}\" was changed while an open query uses it");
        Err(Error::new(SqlState::OBJECT_IN_USE, message))
    }

    /// DEM2. Errors: those of the queries.
    pub(super) fn finish_open_queries<'f>(
        &'f mut self,
        only_for: Option<&'f Ddl>,
    ) -> BoxFuture<'f, Result<()>> {
        let is_concerned = move |paused: &PausedQuery| {
            only_for.is_none_or(|ddl| {
                ddl.locks().iter().any(|(id, _)| {
                    paused.locked_tables.iter().any(|table| table.id == *id)
                        || paused.sequences.iter().any(|sequence| sequence.id == id.0)
                })
            })
        };
        Box::pin(async move {
            let all = Vec::from_iter(self.state.cursors.queries.iter().filter_map(Weak::upgrade));
            for open in all {
                if open.is_paused_and(is_concerned) {
                    let mut rest = spool::writer(self.state, &self.session.db);
                    let outcome = async {
                        while let Some(batch) = self.pull(&open).await? {
                            rest.push(self.cx, batch).await?;
                        }
                        rest.finish(self.cx).await
                    };
                    // After an error the rows that were read are lost, so no fetch may go on behind them.
                    let rows = outcome.await.inspect_err(|_| open.put(Remaining::Unusable))?;
                    open.put(Remaining::Spooled { rows: Box::new(rows), next_row: 0 });
                }
            }
            Ok(())
        })
    }
}

pub(super) fn unusable() -> Error {
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the cursor cannot be run")
        .with_detail("Its query has failed, or is running.")
}
