//! Brings a live query to the newest snapshot: runs it, and compares the result with the one before.

use super::LiveUpdate;
use crate::state::catalog_cache;
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::statement::bind;
use crate::statement::run::Running;
use orrery_base::kv::Transaction;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState, Timestamp, TreeId};
use orrery_plan::nodes::{inputs, own_exprs};
use orrery_plan::{Field, Plan, PlanNode, Statement};
use orrery_store::TreeWatch;
use orrery_types::catalog::trees::STATE;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use orrery_types::value_bytes::write_datum;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

type Row = Vec<Datum>;

pub(super) struct LiveState {
    pub(super) prepared: Arc<Prepared>,
    params: Params,
    /// The watch of its tables, and the snapshot of the client's result.
    pub(super) seen: Mutex<Option<(Arc<TreeWatch>, Timestamp)>>,
    watched: Mutex<Vec<TreeId>>,
    result: Mutex<Option<(Vec<Field>, Vec<Row>)>>,
}

impl LiveState {
    pub(super) fn new(prepared: Arc<Prepared>, params: Params) -> LiveState {
        let (seen, watched, result) = Default::default();
        LiveState { prepared, params, seen, watched, result }
    }

    /// `None`: the result is the same.
    pub(super) async fn refresh(&self, running: &mut Running<'_>) -> Result<Option<LiveUpdate>> {
        let (db, cx) = (&running.session.db, running.cx);
        self.params.check_texts()?;
        catalog_cache::newest(db, cx).await?;
        // After a wait for a table's lock it takes a new snapshot, or a TRUNCATE would fail it.
        running.scope.is_locking = true;
        let ready = bind::prepare_to_run(db, cx, running.scope, &self.prepared, &self.params).await?;
        running.scope.is_locking = false;
        let (plan, snapshot) = (self.plan_of(&ready)?, running.scope.txn.snapshot_timestamp());
        let context = running.context(&ready.catalog, &plan.param_types, self.params.values())?;
        if ready.is_exact {
            self.params.check_exact(&context, &plan.param_types)?;
        }
        let (types, mut rows) = (Vec::from_iter(plan.root.fields.iter().map(|it| it.ty)), Vec::new());
        for batch in Box::pin(running.change_rows(&Statement::Query(plan.clone()), &context)).await?.1 {
            context.governor.hold(batch.row_count * (size_of::<Row>() + types.len() * size_of::<Datum>()))?;
            for row in 0..batch.row_count {
                let values = batch
                    .columns
                    .iter()
                    .zip(&types)
                    .map(|(it, ty)| orrery_types::columns::datum_at(&**it, *ty, row));
                rows.push(values.collect::<Result<Row>>()?);
            }
        }
        let update = self.deliver(&plan.root.fields, rows)?;
        let trees =
            Vec::from_iter(watched_tables(&ready.catalog, plan).iter().map(|it| it.tree).chain([STATE]));
        let (mut seen, mut watched) = (lock(&self.seen), lock(&self.watched));
        // A new watch counts any commit since the snapshot as a write, so it misses none.
        let watch = seen
            .take()
            .filter(|_| *watched == trees)
            .map_or_else(|| db.store.watch_trees(trees.clone()), |it| it.0);
        (*seen, *watched) = (Some((watch, snapshot)), trees);
        Ok(update)
    }

    fn plan_of<'r>(&self, ready: &'r Ready) -> Result<&'r Arc<Plan>> {
        let parsed = &self.prepared.parsed;
        match (ready.statement(), &*parsed.statement) {
            (Some(Statement::Query(plan)), orrery_parse::ast::Statement::Query(_))
                if parsed.as_of.is_none() && !plan.uses_shared_state =>
            {
                Ok(plan)
            }
            _ => Err(Error::unsupported(
                "a live query that is no SELECT, or that has side effects, AS OF or a materialized WITH query,",
            )),
        }
    }

    fn deliver(&self, fields: &[Field], rows: Vec<Row>) -> Result<Option<LiveUpdate>> {
        let mut result = lock(&self.result);
        let is_first = result.is_none();
        let (known, old) = result.get_or_insert_with(|| (fields.to_vec(), Vec::new()));
        if !known.iter().map(|it| (&it.name, it.ty)).eq(fields.iter().map(|it| (&it.name, it.ty))) {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "the columns of the live query have changed",
            )
            .with_hint("Start it again."));
        }
        let (kept_old, kept_new) = kept_rows(old, &rows);
        let others = |rows: &[Row], kept: Vec<bool>| {
            Vec::from_iter((0..rows.len()).filter(|it| !kept[*it]).map(|it| (it, rows[it].clone())))
        };
        let (removed, added) = (others(old, kept_old), others(&rows, kept_new));
        *old = rows;
        let has_changed = is_first || !removed.is_empty() || !added.is_empty();
        Ok(has_changed.then(|| LiveUpdate {
            fields: fields.to_vec(),
            is_first,
            removed,
            added,
            is_incremental: false,
        }))
    }
}

/// Pairs equal rows in their order, and marks the longest increasing subsequence of those pairs in both lists.
fn kept_rows(old: &[Row], new: &[Row]) -> (Vec<bool>, Vec<bool>) {
    let key = |row: &Row| {
        let mut bytes = Vec::new();
        row.iter().for_each(|it| write_datum(&mut bytes, it));
        bytes
    };
    let mut places = BTreeMap::<Vec<u8>, Vec<usize>>::new();
    old.iter().enumerate().rev().for_each(|(index, row)| places.entry(key(row)).or_default().push(index));
    let (mut tails, mut previous) = (Vec::<(usize, usize)>::new(), vec![None; new.len()]);
    for (to, row) in new.iter().enumerate() {
        let Some(from) = places.get_mut(&key(row)).and_then(Vec::pop) else { continue };
        let length = tails.partition_point(|it| it.0 < from);
        previous[to] = tails[..length].last().copied();
        match tails.get_mut(length) {
            Some(tail) => *tail = (from, to),
            None => tails.push((from, to)),
        }
    }
    let mut kept = (vec![false; old.len()], vec![false; new.len()]);
    for (from, to) in std::iter::successors(tails.pop(), |it| previous[it.1]) {
        (kept.0[from], kept.1[to]) = (true, true);
    }
    kept
}

/// A routine may read any table.
fn watched_tables<'a>(catalog: &'a Catalog, plan: &'a Plan) -> Vec<&'a Arc<Table>> {
    fn calls_routine(node: &PlanNode) -> bool {
        let mut calls = false;
        own_exprs(node, &mut |expr| calls |= expr.any(&mut |it| it.calls_engine()));
        calls || inputs(node).into_iter().any(calls_routine)
    }
    match plan.subqueries.iter().chain([&plan.root]).any(calls_routine) {
        true => catalog.tables.values().collect(),
        false => plan.tables.iter().collect(),
    }
}
