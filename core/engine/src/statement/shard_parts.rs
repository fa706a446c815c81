//! Runs a query over one sharded table in *parts*, one for each shard, all at one time. Together they have the query's rows.
//!
//! A part is a query with AS OF SYSTEM TIME whose scans are confined to one shard's positions. That is right only if each row of the
//! result comes from one row of the table, and nothing else reads a sharded table.

use crate::state::params::Params;
use crate::state::placement::RoutineUse;
use crate::state::prepared::Prepared;
use crate::statement::run::Running;
use crate::statement::{bind, placement};
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_plan::{Op, PlanNode, Statement};
use orrery_store::sharded::MappedShard;
use orrery_types::catalog::{Entries, Table};
use std::sync::Arc;

/// How a query can be read in parts.
pub struct ShardParts {
    /// For [`Prepared::part_as_of`].
    pub micros: Micros,
    /// For each part, the node that most likely leads its shard.
    pub nodes: Vec<u16>,
}

impl Running<'_> {
    /// Returns `None` if the query must be read whole.
    pub(crate) async fn divide_by_shards(&mut self, prepared: &Prepared) -> Result<Option<ShardParts>> {
        let store = &self.session.db.store;
        // The parts would not see the writes of an open transaction.
        let is_divisible =
            self.state.explicit.is_none() && prepared.is_query() && prepared.parsed.as_of.is_none();
        // Other sessions read the parts, and the query must mean the same there.
        let is_plain_session = self.state.temporary.is_none() && self.state.settings.are_defaults();
        if !(is_divisible && is_plain_session && store.has_sharded_trees() && store.keeps_history()) {
            return Ok(None);
        }
        store.shards()?.catch_up(self.cx).await?;
        let micros = store.published().micros();
        let past = prepared.as_of(micros)?;
        let mut scope = self.scope_as_of(past.parsed.as_of.as_ref().expect("it was just given one")).await?;
        // The query may be one that only the present can answer, or it fails again when it runs whole.
        let Ok(parts) = Running { scope: &mut scope, ..self.reborrow() }.parts(&past).await else {
            return Ok(None);
        };
        // The hold begins now, since the first part may be read much later.
        scope.txn.confine_to_part(Default::default(), self.cx.now())?;
        Ok(Some(ShardParts { micros, nodes: parts.iter().map(|part| part.preferred).collect() }))
    }

    /// Prepares the scope of a query with AS OF for one of its parts. Errors: 0A000, 22023, 55000, those of binding.
    pub(crate) async fn confine_to_part(&mut self, prepared: &Prepared, number: usize) -> Result<()> {
        if !self.state.settings.are_defaults() {
            let message = "a part of a query cannot be read in a session that has changed its settings";
            return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        // All parts, and all attempts at one, have the same `now()`.
        self.scope.start = prepared.as_of_micros().expect("a part is read at a time");
        let part = self.parts(prepared).await?.into_iter().nth(number);
        let part =
            part.ok_or_else(|| Error::new(SqlState::INVALID_PARAMETER_VALUE, "the query has no such part"))?;
        self.scope.txn.confine_to_part(part.span, self.cx.now())
    }

    async fn parts(&mut self, prepared: &Prepared) -> Result<Vec<MappedShard>> {
        let db = &self.session.db;
        // A scan in key order would stand for a sort, and the parts have no order among them.
        if prepared.has_order_by() {
            return Err(indivisible());
        }
        self.avoid_sharded_indexes().await?;
        let ready =
            bind::prepare_one_run(db, self.cx, self.scope, prepared, &Params::Cast(Vec::new())).await?;
        let calls_routines =
            placement::of(&ready).is_none_or(|placement| placement.routines != RoutineUse::None);
        let tree = match ready.statement() {
            Some(Statement::Query(plan))
                if plan.subqueries.is_empty() && !plan.has_effects && !calls_routines =>
            {
                only_table(&plan.root).and_then(|table| db.store.sharded_tree(table.tree))
            }
            _ => None,
        };
        let tree = tree.ok_or_else(indivisible)?;
        let parts = self.scope.txn.parts_of(self.cx, &tree).await?;
        assert!(!parts.is_empty(), "the first shard is older than all sharded trees");
        Ok(parts)
    }

    /// An index may have other boundaries than its table.
    async fn avoid_sharded_indexes(&mut self) -> Result<()> {
        let db = &self.session.db;
        let mut catalog = bind::catalog(db, self.cx, self.scope).await?;
        for table in
            catalog.clone().tables.values().filter(|table| db.store.sharded_tree(table.tree).is_some())
        {
            let mut table = Table::clone(table);
            table.indexes.iter_mut().for_each(|index| index.entries = Entries::AfterSnapshot);
            Arc::make_mut(&mut catalog).insert_table(table);
        }
        self.scope.own.catalog = Some(catalog);
        Ok(())
    }
}

/// The table of a plan that only filters and projects the rows of one scan.
fn only_table(node: &PlanNode) -> Option<&Table> {
    match &node.op {
        Op::TableScan { table, bounds, .. } if bounds.nearest.is_none() => Some(table),
        Op::Filter { input, .. } | Op::Project { input, .. } | Op::Fetch { input, .. } => only_table(input),
        _ => None,
    }
}

fn indivisible() -> Error {
    Error::unsupported("reading this query shard by shard")
}
