//! Refuses an UPDATE or a DELETE of a published table that subscribers could not apply.

use crate::bind::logical::Action;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_plan::{MergeAction, Relations};
use orrery_types::catalog::triggers::Operation;
use orrery_types::catalog::{self, Catalog, Table};
use orrery_types::names;
use std::collections::BTreeSet;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Write<'a> {
    Delete,
    /// With the names of the assigned columns.
    Update(Vec<&'a str>),
}

/// Checks the statement's tables, and those that its foreign keys change. Errors: 55000, 42P10; 0A000 for rules of the latter.
pub(super) fn check(
    catalog: &Catalog,
    action: &Action,
    relations: Option<&Relations>,
    fires_rules: bool,
) -> Result<()> {
    let mut related = relations.into_iter().flat_map(|relations| relations.tables.keys());
    if catalog.publications.is_empty() && related.all(|id| catalog.access.of(*id).rules.is_empty()) {
        return Ok(());
    }
    let (mut open, mut seen) = (own_writes(action), BTreeSet::new());
    while let Some((table, write)) = open.pop() {
        if !seen.insert((table.id, write.clone())) {
            continue;
        }
        check_table(catalog, table, write == Write::Delete)?;
        for referrer in
            relations.and_then(|it| it.tables.get(&table.id.0)).into_iter().flat_map(|it| &it.referrers)
        {
            let (Some(other), key) = (catalog.table_by_id(referrer.table), &referrer.key) else { continue };
            let reaction = match &write {
                Write::Delete => key.on_delete,
                Write::Update(set)
                    if key.target_columns.iter().any(|it| set.contains(&&*table.columns[*it].name)) =>
                {
                    key.on_update
                }
                Write::Update(_) => continue,
            };
            let (operation, write) = match reaction {
                catalog::Action::NoAction | catalog::Action::Restrict => continue,
                catalog::Action::Cascade if write == Write::Delete => (Operation::Delete, Write::Delete),
                _ => (
                    Operation::Update,
                    Write::Update(key.columns.iter().map(|ordinal| &*other.columns[*ordinal].name).collect()),
                ),
            };
            if fires_rules {
                super::writes::rules::refuse_cascade(catalog, other, operation)?;
            }
            open.push((other, write));
        }
    }
    Ok(())
}

fn own_writes(action: &Action) -> Vec<(&Table, Write<'_>)> {
    fn update<'a>(table: &'a Table, set: &[(usize, Expr)]) -> Write<'a> {
        Write::Update(set.iter().map(|it| &*table.columns[it.0].name).collect())
    }
    let (table, members, writes) = match action {
        Action::Query(_) => return Vec::new(),
        Action::Insert(it) => (
            &it.table,
            &it.members,
            it.conflict_update.iter().map(|set| update(&it.table, &set.assignments)).collect(),
        ),
        Action::Update(it) => (&it.table, &it.members, vec![update(&it.table, &it.assignments)]),
        Action::Delete(it) => (&it.table, &it.members, vec![Write::Delete]),
        Action::Merge(it) => {
            let writes = it.actions.iter().filter_map(|action| match action {
                MergeAction::Update(set) => Some(update(&it.table, set)),
                MergeAction::Delete => Some(Write::Delete),
                MergeAction::Nothing | MergeAction::Insert(_) => None,
            });
            (&it.table, &it.members, writes.collect())
        }
    };
    let tables = members.iter().flat_map(|it| &it.tables).map(|it| it.table()).chain([table]);
    tables.flat_map(|table| writes.iter().map(move |it| (&**table, it.clone()))).collect()
}

fn check_table(catalog: &Catalog, table: &Table, is_delete: bool) -> Result<()> {
    if table.is_partitioned() && !table.is_hypertable() {
        return Ok(());
    }
    let (verb, noun) = if is_delete { ("delete from", "deletes") } else { ("update", "updates") };
    let refusal = || format!("cannot {verb} table \"{}\"", names::last(&table.name));
    let uncovered =
        |detail: String| Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, refusal()).with_detail(detail));
    let mut routes = catalog.routes_of(table);
    routes.retain(|it| if is_delete { it.operations.delete } else { it.operations.update });
    for route in &routes {
        let mut others = table.visible().filter(|it| !route.key.contains(&it.0));
        if route.filter.as_ref().is_some_and(|filter| others.any(|it| filter.reads(&it.1.name))) {
            return uncovered(format!(
                "The row filter of publication \"{}\" reads a column outside the replica identity.",
                route.publication
            ));
        }
        if route.has_column_list
            && (route.identity == b'f' || !route.key.iter().all(|it| route.columns.contains(it)))
        {
            return uncovered(format!(
                "The column list of publication \"{}\" does not cover the replica identity.",
                route.publication
            ));
        }
    }
    if routes.iter().any(|it| it.key.is_empty() && it.identity != b'f') {
        let message =
            format!("{} because it does not have a replica identity and publishes {noun}", refusal());
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint("Add a primary key, or set REPLICA IDENTITY with ALTER TABLE."));
    }
    Ok(())
}
