//! Where a statement over sharded tables runs: in their shards, on the session's node, or on the cluster's leader.

use crate::state::database::DatabaseState;
use crate::state::placement::{Placement, RoutineUse};
use crate::state::prepared::Planned;
use crate::statement::bind;
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::EvalContext;
use orrery_expr::routine::Callee;
use orrery_plan::{PlanNode, Relations, Statement, WriteEffects};
use orrery_types::catalog::{Index, Table, Volatility};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const NOT_SHARDED: &str = "a table or an index is not sharded";

/// Returns `None` for what is neither a query nor a change of rows.
pub(crate) fn of(planned: &Planned) -> Option<&Placement> {
    let statement = planned.statement()?;
    Some(planned.placement.get_or_init(|| find(planned, statement)))
}

/// Why a statement cannot run in a transaction that writes on a follower.
pub(crate) fn reason_for_leader(db: &DatabaseState, planned: &Planned) -> Option<&'static str> {
    let Some(placement) = of(planned) else { return Some("it is no change of rows") };
    let needs_upgrade = placement.defers_checks || placement.routines == RoutineUse::RunsStatements;
    if placement.trees_to_be_sharded.iter().any(|tree| db.store.sharded_tree(*tree).is_none()) {
        Some(NOT_SHARDED)
    } else if placement.reason_for_leader.is_some() {
        placement.reason_for_leader
    } else if placement.has_needed_leader.load(Ordering::Relaxed) {
        Some("one of its routines has needed the leader")
    } else if needs_upgrade && placement.writes && !db.store.has_upgraded_shards() {
        Some("a node runs an earlier release")
    } else if db.audit.policy.may_be_on() {
        Some("the database has an audit policy")
    } else {
        None
    }
}

/// For a statement of a routine in such a transaction. Errors: [`Error::needs_leader`].
pub(super) fn check_nested(db: &DatabaseState, planned: &Planned) -> Result<()> {
    reason_for_leader(db, planned).map_or(Ok(()), |reason| Err(Error::needs_leader(reason)))
}

pub(crate) fn reads_sharded_table(db: &DatabaseState, placement: &Placement) -> bool {
    placement.read_trees.iter().any(|tree| db.store.sharded_tree(*tree).is_some())
}

fn find(planned: &Planned, statement: &Statement) -> Placement {
    let relations = bind::relations_of(&planned.bound);
    let changed = changed_tables(planned, statement, &relations);
    let to_be_sharded = || changed.iter().copied().chain(referring_tables(&relations));
    let trees_of = |table: &'_ Arc<Table>| {
        Vec::from_iter(table.indexes.iter().map(|index| index.tree).chain([table.tree]))
    };
    let effects = || {
        changed.iter().flat_map(|table| {
            let around = relations.iter().map(|relations| Some(&***relations)).chain([None]);
            around.map(move |relations| WriteEffects::of(table, relations))
        })
    };
    let triggers = || relations.iter().flat_map(|relations| relations.all_triggers());
    let defers_checks = effects().any(|effects| defers_checks(&effects));
    let related = relations.iter().flat_map(|relations| relations.tables.values());
    let has_partitions = related
        .map(|related| &related.table)
        .chain(changed.iter().copied())
        .any(|table| table.is_partitioned() || table.inheritance.bound.is_some());
    let reason_for_leader = if to_be_sharded().any(|table| table.is_hypertable()) {
        Some(NOT_SHARDED)
    } else if effects().any(|effects| effects.is_captured) {
        Some("it adds to the change log")
    } else if triggers().any(|trigger| matches!(trigger.kind.constraint, Some((_, true)))) {
        Some("a trigger is deferred")
    } else if defers_checks && has_partitions {
        Some("a constraint of a partitioned table is deferred")
    } else if statement.any_expr(needs_leader) {
        Some("it calls a function that needs the leader")
    } else {
        None
    };
    let in_expressions = if statement.any_expr(|expr| use_in(expr) == RoutineUse::RunsStatements) {
        RoutineUse::RunsStatements
    } else if statement.any_expr(|expr| use_in(expr) == RoutineUse::Computes) {
        RoutineUse::Computes
    } else {
        RoutineUse::None
    };
    let (_, read) = bind::tables_of(&planned.bound);
    Placement {
        reason_for_leader,
        writes: !changed.is_empty(),
        trees_to_be_sharded: to_be_sharded()
            .filter(|table| !table.is_partitioned())
            .flat_map(trees_of)
            .collect(),
        read_trees: read.iter().map(|table| table.tree).collect(),
        table_locks: bind::table_locks(&planned.bound),
        routines: triggers().map(|trigger| use_of(&trigger.callee)).fold(in_expressions, RoutineUse::max),
        may_guard_number: statement.any_expr(asks_for_transaction_number)
            && statement.any_expr(asks_for_recovery),
        defers_checks,
        has_needed_leader: AtomicBool::new(false),
    }
}

/// The tables whose rows a statement may change or lock, with those that the actions of foreign keys reach.
fn changed_tables<'a>(
    planned: &'a Planned,
    statement: &Statement,
    relations: &[&'a Arc<Relations>],
) -> Vec<&'a Arc<Table>> {
    let (mut changed, read) = bind::own_tables_of(&planned.bound);
    for related in
        relations.iter().flat_map(|relations| relations.tables.values()).filter(|related| related.is_changed)
    {
        changed.push(&related.table);
        changed.extend(&related.parts);
        changed.extend(related.root.iter().flat_map(|root| root.all_tables()));
    }
    let locked = Vec::from_iter(statement.parts().into_iter().flat_map(|part| part.source().locked_tables()));
    changed.extend(read.into_iter().filter(|table| locked.contains(&table.id)));
    changed
}

/// A lock on a row in a shard does not bring a follower the newest rows of unsharded tables that refer to it.
fn referring_tables<'a>(relations: &[&'a Arc<Relations>]) -> Vec<&'a Arc<Table>> {
    let related = || relations.iter().flat_map(|relations| relations.tables.values());
    let referrers =
        BTreeSet::from_iter(related().flat_map(|related| &related.referrers).map(|referrer| referrer.table));
    let referring = related().filter(|related| referrers.contains(&related.table.id.0));
    referring.flat_map(|related| related.parts.iter().chain([&related.table])).collect()
}

fn defers_checks(effects: &WriteEffects<'_>) -> bool {
    // Each new effect must be judged here. Triggers and the change log are judged apart, and rules with the other expressions.
    let WriteEffects { indexes, references, referrers, is_captured: _, triggers: _, has_row_rules: _ } =
        effects;
    let mut keys = references.iter().chain(referrers.iter().map(|referrer| &referrer.key));
    let is_deferred = |&Index { timing: (_, is_initially_deferred), .. }: &Index| is_initially_deferred;
    keys.any(|key| key.deferred) || indexes.iter().any(is_deferred)
}

fn use_in(expr: &Expr) -> RoutineUse {
    if let Expr::Callee(callee) = expr { use_of(callee) } else { RoutineUse::None }
}

fn use_of(callee: &Callee) -> RoutineUse {
    match callee.routine.function.volatility {
        _ if callee.suspends => RoutineUse::RunsStatements,
        Volatility::Immutable => RoutineUse::None,
        Volatility::Stable | Volatility::Volatile => RoutineUse::Computes,
    }
}

fn needs_leader(expr: &Expr) -> bool {
    match expr {
        Expr::Call { function, .. } if function.name == "nextval" => false,
        Expr::Call { function, .. } if function.name == "set_config" => true,
        _ => expr.uses_shared_state() || asks_for_transaction_number(expr),
    }
}

/// Each node numbers its transactions by itself.
pub(crate) fn asks_for_transaction_number(expr: &Expr) -> bool {
    matches!(expr, Expr::Call { function, .. } if function.name.starts_with("txid_") || function.name.starts_with("pg_current_xact_id"))
}

fn asks_for_recovery(expr: &Expr) -> bool {
    matches!(expr, Expr::Call { function, .. } if function.name == "pg_is_in_recovery")
}

/// The last lines of EXPLAIN.
pub(super) fn explain(db: &DatabaseState, planned: &Planned, context: &EvalContext<'_>) -> Vec<String> {
    let name_if_sharded =
        |table: &Table| db.store.sharded_tree(table.tree).map(|_| planned.catalog.shown_name(&table.name));
    let (written, read) = bind::tables_of(&planned.bound);
    let names =
        Vec::from_iter(BTreeSet::from_iter(written.iter().chain(&read).filter_map(|it| name_if_sharded(it))));
    let Some(statement) = planned.statement().filter(|_| !names.is_empty()) else { return Vec::new() };
    let mut lines = vec![format!("Shards: rows of {} are in shards", names.join(", "))];
    let pushed = |node: &PlanNode| {
        let (table, what) =
            orrery_exec::pushdown::describe(node, &|tree| db.store.sharded_tree(tree), context)?;
        Some(format!("  In the shards of {}: {what}", name_if_sharded(table)?))
    };
    lines.extend(statement.parts().into_iter().flat_map(|it| it.source().gather(&pushed)).rev());
    lines.push(
        match reason_for_leader(db, planned)
            .filter(|_| !written.is_empty() || statement.source().locks_rows())
        {
            Some(reason) => format!("  The rest: on the cluster's leader, because {reason}"),
            None => "  The rest: on the transaction's node".to_owned(),
        },
    );
    lines
}
