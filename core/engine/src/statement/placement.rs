//! Where a statement over sharded tables runs: in their shards, on the session's node, or on the cluster's leader.

use crate::state::database::DatabaseState;
use crate::state::prepared::Planned;
use crate::statement::bind;
use orrery_expr::Expr;
use orrery_expr::functions::EvalContext;
use orrery_plan::PlanNode;
use orrery_plan::WriteEffects;
use orrery_types::catalog::{Index, Table};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Why a statement that writes or locks rows must run on the leader. `None` if a follower can run it at READ COMMITTED.
pub(crate) fn reason_for_leader(db: &DatabaseState, planned: &Planned) -> Option<&'static str> {
    let Some(statement) = planned.statement() else { return Some("it is no change of rows") };
    let (relations, (mut changed, read)) =
        (bind::relations_of(&planned.bound), bind::own_tables_of(&planned.bound));
    let related = || relations.iter().flat_map(|it| it.tables.values());
    for it in related().filter(|it| it.is_changed) {
        changed.extend(
            [&it.table].into_iter().chain(&it.parts).chain(it.root.iter().flat_map(|it| it.all_tables())),
        );
    }
    let locked = Vec::from_iter(statement.parts().into_iter().flat_map(|it| it.source().locked_tables()));
    changed.extend(read.into_iter().filter(|it| locked.contains(&it.id)));
    // A lock on a row in a shard does not bring this node the newest rows of other tables that refer to it.
    let referrers = BTreeSet::from_iter(related().flat_map(|it| &it.referrers).map(|it| it.table));
    let mut searched = related()
        .filter(|it| referrers.contains(&it.table.id.0))
        .flat_map(|it| it.parts.iter().chain([&it.table]));
    let is_sharded = |table: &Table| match table.is_partitioned() {
        true => !table.is_hypertable(),
        false => table
            .indexes
            .iter()
            .map(|it| it.tree)
            .chain([table.tree])
            .all(|it| db.store.sharded_tree(it).is_some()),
    };
    let of_effects = |table: &&Arc<Table>| {
        let around = relations.iter().map(|relations| Some(&***relations)).chain([None]);
        around.map(|relations| WriteEffects::of(table, relations)).find_map(effect_for_leader)
    };
    Some(
        if changed.is_empty()
            || !changed.iter().all(|it| is_sharded(it))
            || !searched.all(|it| is_sharded(it))
        {
            "a table or an index is not sharded"
        } else if relations.iter().any(|it| it.all_triggers().next().is_some()) {
            "it may fire a trigger"
        } else if let Some(reason) = changed.iter().find_map(of_effects) {
            reason
        } else if statement.any_expr(needs_leader) {
            "it calls a function that needs the leader"
        } else if db.audit.policy.may_be_on() {
            "the database has an audit policy"
        } else {
            return None;
        },
    )
}

/// The effect of a write that only the leader can carry out, if there is one.
fn effect_for_leader(effects: WriteEffects<'_>) -> Option<&'static str> {
    // The caller has looked at the triggers of all tables, and it looks at the rules with the statement's other expressions.
    let WriteEffects { indexes, references, referrers, is_captured, triggers: _, has_row_rules: _ } = effects;
    let mut keys = references.iter().chain(referrers.iter().map(|referrer| &referrer.key));
    let is_deferred = |&Index { timing: (_, is_initially_deferred), .. }: &Index| is_initially_deferred;
    if is_captured {
        Some("it adds to the change log")
    } else if keys.any(|key| key.deferred) || indexes.iter().any(is_deferred) {
        Some("a constraint is deferred")
    } else {
        None
    }
}

fn needs_leader(expr: &Expr) -> bool {
    match expr {
        Expr::Call { function, .. } if function.name == "nextval" => false,
        // Each node numbers its transactions by itself.
        Expr::Call { function, .. }
            if function.name.starts_with("txid_") || function.name.starts_with("pg_current_xact_id") =>
        {
            true
        }
        Expr::Call { function, .. } if function.name == "set_config" => true,
        _ => expr.uses_shared_state() || expr.is_volatile_routine(),
    }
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
        let (table, what) = orrery_exec::pushdown::describe(node, context)?;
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
