//! Brings a live query to the newest snapshot.
//!
//! A refresh takes the plan and the baseline out of the state and puts them back with the new result, in one step. So after an error or a
//! dropped task the next one starts from the tables.

use super::LiveUpdate;
use super::incremental::{self, Weights};
use super::result_list::{Edits, Entry, ResultList};
use crate::state::catalog_cache;
use crate::state::changes::baselines::{Baseline, BaselineSlot, KeyWatches};
use crate::state::changes::{follow_sizes, is_of_values};
use crate::state::database::DatabaseState;
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::statement::bind;
use crate::statement::run::{RESTART_COUNT_MAX, Running};
use orrery_base::kv::Transaction;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState, Timestamp, TreeId};
use orrery_exec::incremental::{Evaluator, Groups, read_row, row_bytes};
use orrery_plan::incremental::IncrementalQuery;
use orrery_plan::nodes::{inputs, own_exprs};
use orrery_plan::{Field, Plan, PlanNode, Statement};
use orrery_store::{TreeWatch, Txn};
use orrery_types::SqlType;
use orrery_types::catalog::trees::{ROLES, STATE};
use orrery_types::catalog::{Catalog, Table};
use std::sync::{Arc, Mutex};

pub(super) struct LiveState {
    pub(super) prepared: Arc<Prepared>,
    params: Params,
    /// The watch of its tables, and the snapshot of the client's result.
    pub(super) seen: Mutex<Option<(Arc<TreeWatch>, Timestamp)>>,
    result: Mutex<Option<(Vec<SqlType>, ResultList)>>,
    plan: Mutex<Option<LivePlan>>,
    baseline: Arc<BaselineSlot>,
}

struct LivePlan {
    catalog: Arc<Catalog>,
    /// The trees that `watch` has, each with its table's version.
    versions: Vec<(TreeId, u32)>,
    watch: Arc<TreeWatch>,
    query: Option<IncrementalQuery>,
    groups: Groups,
}

enum Outcome {
    Whole(Vec<Entry>),
    Change(Weights),
}

impl LiveState {
    pub(super) fn new(db: &DatabaseState, prepared: Arc<Prepared>, params: Params) -> LiveState {
        let (seen, result, plan) = Default::default();
        LiveState { prepared, params, seen, result, plan, baseline: db.changes.baselines.new_slot() }
    }

    /// `None`: the result is the same.
    pub(super) async fn refresh(&self, running: &mut Running<'_>) -> Result<Option<LiveUpdate>> {
        let (db, cx, txn) = (&running.session.db, running.cx, running.scope.txn.clone());
        let mut baseline = lock(&self.baseline).take();
        let (ready, mut live, keys) = self.prepare(running, &mut baseline).await?;
        let (plan, bytes_max) = (self.plan_of(&ready)?, db.store.memory_bytes() / 2);
        let (context, mut outcome) =
            (running.context(&ready.catalog, &plan.param_types, self.params.values())?, None);
        if ready.is_exact {
            self.params.check_exact(&context, &plan.param_types)?;
        }
        if let Some(query) = &live.query {
            let evaluator = Evaluator { cx, context: &context, query, bytes_max: bytes_max / 4 };
            follow_sizes(query, &*txn);
            if let Some(baseline) = baseline {
                let held = lock(&self.result).as_ref().map_or(0, |it| it.1.byte_count)
                    + incremental::held_bytes(&live.groups);
                let change = change_since(&baseline, &txn, evaluator, &mut live.groups).await?;
                outcome = change
                    .filter(|it| incremental::added_bytes(it).saturating_add(held) <= bytes_max)
                    .map(Outcome::Change);
            }
            if outcome.is_none() {
                keys.iter().for_each(|it| drop(it.1.take_until(txn.snapshot_timestamp())));
                outcome = Box::pin(incremental::all(evaluator, &mut live.groups, bytes_max))
                    .await?
                    .map(Outcome::Whole);
            }
        } else {
            let (types, mut entries) = (Vec::from_iter(plan.root.fields.iter().map(|it| it.ty)), Vec::new());
            for batch in Box::pin(running.change_rows(&Statement::Query(plan.clone()), &context)).await?.1 {
                entries.extend(
                    orrery_exec::rows_of(&batch.columns, &types, batch.row_count)?
                        .iter()
                        .map(|it| Entry::new(&[], &row_bytes(it))),
                );
            }
            outcome = (entries.iter().map(Entry::byte_count).sum::<usize>() <= bytes_max)
                .then_some(Outcome::Whole(entries));
        }
        let outcome = outcome.ok_or_else(|| {
            Error::new(
                SqlState::OUT_OF_MEMORY,
                "the result of a live query takes more than half of the database's memory",
            )
        })?;
        let snapshot = live.query.as_ref().map(|_| txn.scratch()).transpose()?;
        let update = self.deliver(&plan.root.fields, outcome)?;
        *lock(&self.baseline) = snapshot.map(|snapshot| Baseline {
            snapshot,
            keys,
            watch: live.watch.clone(),
            is_lagging: false,
        });
        *lock(&self.seen) = Some((live.watch.clone(), txn.snapshot_timestamp()));
        *lock(&self.plan) = Some(live);
        Ok(update)
    }

    /// Binds the statement in a snapshot that is newer than the watches of its tables. It drops a baseline that no longer fits.
    async fn prepare(
        &self,
        running: &mut Running<'_>,
        baseline: &mut Option<Baseline>,
    ) -> Result<(Ready, LivePlan, KeyWatches)> {
        let (db, cx) = (&running.session.db, running.cx);
        self.params.check_texts()?;
        let mut keys = baseline.as_ref().map(|it| it.keys.clone()).unwrap_or_default();
        let mut known = lock(&self.plan).take().filter(|it| it.query.is_none() || baseline.is_some());
        for _ in 0..RESTART_COUNT_MAX {
            known.take_if(|plan| plan.watch.has_expired());
            catalog_cache::newest(db, cx).await?;
            running.scope.txn.restart_snapshot()?;
            running.scope.own = Default::default();
            let ready = bind::prepare_to_run(db, cx, running.scope, &self.prepared, &self.params).await?;
            let (plan, catalog) = (self.plan_of(&ready)?, ready.catalog.clone());
            if let Some(live) = known.take_if(|it| Arc::ptr_eq(&it.catalog, &catalog)) {
                return Ok((ready, live, keys));
            }
            let tables = watched_tables(&catalog, plan);
            let versions = Vec::from_iter(tables.iter().map(|it| (it.tree, it.schema_version)));
            let query = orrery_sql::maintain::of_query(
                &self.prepared.parsed,
                &catalog,
                &ready.given_types,
                ready.settings,
            )
            .ok();
            let meaning = |query: &Option<IncrementalQuery>| query.as_ref().map(|it| it.fingerprint);
            if let Some(live) = known.take().filter(|it| {
                it.versions == versions
                    && meaning(&it.query) == meaning(&query)
                    && have_same_rules(&it.catalog, &catalog)
            }) {
                return Ok((ready, LivePlan { catalog, query, ..live }, keys));
            }
            let watch = db.store.watch_trees(versions.iter().map(|it| it.0).chain([STATE, ROLES]));
            keys = tables
                .into_iter()
                .filter(|_| query.is_some())
                .map(|it| (it.clone(), db.store.watch_keys(it.tree)))
                .collect();
            (*baseline, known) =
                (None, Some(LivePlan { catalog, versions, watch, query, groups: Groups::new() }));
        }
        Err(Error::new(
            SqlState::SERIALIZATION_FAILURE,
            "the schema kept changing while the live query was planned",
        ))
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

    fn deliver(&self, fields: &[Field], outcome: Outcome) -> Result<Option<LiveUpdate>> {
        let (mut result, types) = (lock(&self.result), Vec::from_iter(fields.iter().map(|it| it.ty)));
        let (is_first, is_incremental) = (result.is_none(), matches!(outcome, Outcome::Change(_)));
        let (known_types, list) = result.get_or_insert_with(|| (types.clone(), ResultList::default()));
        if *known_types != types {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "the columns of the live query have changed",
            )
            .with_hint("Start it again."));
        }
        let Edits { removed, added } = match outcome {
            Outcome::Whole(entries) => list.replace(entries),
            Outcome::Change(weights) => list.change(&weights)?,
        };
        // A row's sort key may change without moving it.
        if !is_first
            && removed.iter().map(|it| (it.0, it.1.row())).eq(added.iter().map(|it| (it.0, it.1.row())))
        {
            return Ok(None);
        }
        let decode = |all: Vec<(usize, Entry)>| {
            all.into_iter().map(|it| Ok((it.0, read_row(it.1.row(), &types)?))).collect::<Result<_>>()
        };
        Ok(Some(LiveUpdate {
            fields: fields.to_vec(),
            is_first,
            removed: decode(removed)?,
            added: decode(added)?,
            is_incremental,
        }))
    }
}

/// `None`: the query must be computed from its tables.
async fn change_since(
    baseline: &Baseline,
    txn: &Txn,
    evaluator: Evaluator<'_>,
    groups: &mut Groups,
) -> Result<Option<Weights>> {
    let change = match baseline.changes_until(txn, evaluator).await {
        Ok(Some(deltas)) => incremental::change(evaluator, groups, &deltas).await,
        other => other.map(|_| None),
    };
    change.or_else(|error| {
        if is_of_values(&error) || error.code() == SqlState::SNAPSHOT_TOO_OLD { Ok(None) } else { Err(error) }
    })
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

/// Whether a text over the same tables means the same in both. New statistics, which come often, change nothing.
fn have_same_rules(a: &Catalog, b: &Catalog) -> bool {
    a.views.iter().eq(b.views.iter())
        && a.functions.iter().eq(b.functions.iter())
        && a.types.iter().eq(b.types.iter())
        && a.schemas.iter().eq(b.schemas.iter())
        && a.access.roles.iter().eq(b.access.roles.iter())
        && a.access.objects.iter().eq(b.access.objects.iter())
        && (&a.viewer, &a.path) == (&b.viewer, &b.path)
}
