//! The searches for referring rows that a DELETE, or an UPDATE of a key, causes. They are no part of its plan, but self-tuning must see
//! them: without an index, each reads a whole table.

use orrery_plan::Statement;
use orrery_plan::optimize::is_large;
use orrery_types::catalog::{Index, Table};
use orrery_types::names;
use std::sync::Arc;

/// In the planner's units: one search through an index, and one row of a search without any.
const SEARCH_COST: f64 = 1.0;
const SCANNED_ROW_COST: f64 = 0.1;

/// The search in a large table for the rows that refer to one key.
pub(crate) struct ReferrerLookup<'a> {
    pub(crate) table: &'a Arc<Table>,
    pub(crate) columns: &'a [usize],
    way: Way<'a>,
}

enum Way<'a> {
    Scan,
    PrimaryKey,
    Index(&'a Index),
}

impl ReferrerLookup<'_> {
    pub(crate) fn is_scan(&self) -> bool {
        matches!(self.way, Way::Scan)
    }

    /// Whether self-tuning has yet to give it an index, or to judge the one that it gave.
    pub(crate) fn is_tunable(&self) -> bool {
        self.is_scan() || matches!(self.way, Way::Index(index) if index.is_automatic())
    }

    pub(crate) fn cost(&self) -> f64 {
        if self.is_scan() { SCANNED_ROW_COST * self.table.assumed_rows() as f64 } else { SEARCH_COST }
    }
}

/// Those of each row that a statement changes, with those of the cascades.
pub(crate) fn of(statement: &Statement) -> Vec<ReferrerLookup<'_>> {
    let assignments = match statement.main() {
        Statement::Delete(_) => None,
        Statement::Update(update) => Some(&update.assignments),
        _ => return Vec::new(),
    };
    let Some((relations, target)) = statement.main().relations().zip(statement.main().target()) else {
        return Vec::new();
    };
    let changed = relations.tables.values().filter(|related| match assignments {
        None => related.is_changed,
        Some(_) => related.table.id == target.id,
    });
    let is_affected = |referred: &[usize]| {
        assignments
            .is_none_or(|assignments| assignments.iter().any(|(ordinal, _)| referred.contains(ordinal)))
    };
    let referrers = changed
        .flat_map(|related| &related.referrers)
        .filter(|referrer| is_affected(&referrer.key.target_columns));
    let lookups = referrers.filter_map(|referrer| {
        let table = &relations.tables.get(&referrer.table)?.table;
        let way = match orrery_exec::referrer_tree(table, &referrer.key.columns) {
            None => Way::Scan,
            Some(tree) => {
                table.indexes.iter().find(|index| index.tree == tree).map_or(Way::PrimaryKey, Way::Index)
            }
        };
        (is_large(table) && !table.is_partitioned()).then_some(ReferrerLookup {
            table,
            columns: &referrer.key.columns,
            way,
        })
    });
    lookups.collect()
}

/// The unqualified names of the secondary indexes that a statement's plan and its lookups read, ascending.
pub(crate) fn indexes_read(statement: &Statement) -> Vec<String> {
    let planned = statement.source().indexes();
    let planned = planned.iter().map(|(table, place)| &table.indexes[*place]);
    let looked_up = of(statement).into_iter().filter_map(|lookup| match lookup.way {
        Way::Index(index) => Some(index),
        Way::Scan | Way::PrimaryKey => None,
    });
    let name = |index: &Index| names::last(&index.name).to_owned();
    let mut indexes = Vec::from_iter(planned.map(name).chain(looked_up.map(name)));
    indexes.sort();
    indexes.dedup();
    indexes
}
