//! NOT NULL as a constraint with a name, which it is from PostgreSQL 18 on.

use super::ddl::free_name;
use crate::ddl::NewTable;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{Constraint, Name};
use orrery_types::catalog::access::PostgresVersion;
use orrery_types::catalog::{Catalog, Column, Table};
use orrery_types::names;
use std::collections::BTreeSet;

/// The constraints of a table, each as its column's ordinal and its stored name.
pub(crate) fn constraints(table: &Table) -> impl Iterator<Item = (usize, String)> {
    let columns = || table.visible().filter(|(_, column)| column.refuses_nulls());
    // Long names are cut, so two columns may ask for the same one.
    let mut taken =
        BTreeSet::from_iter(columns().filter_map(|(_, column)| column.declared.not_null.name.clone()));
    columns().map(move |(ordinal, column)| {
        if let Some(name) = &column.declared.not_null.name {
            return (ordinal, format!("{}{name}", names::prefix_of(&table.name)));
        }
        let is_taken = |name: &str| {
            taken.contains(names::last(name)) || table.constraint_named(names::last(name)).is_some()
        };
        let name = free_name(&table.name, &[&column.name], "not_null", is_taken);
        taken.insert(names::last(&name).to_owned());
        (ordinal, name)
    })
}

/// The column whose constraint has this name, unless a constraint of another kind has it.
pub(crate) fn named(table: &Table, name: &str) -> Option<usize> {
    let own = names::last(name);
    constraints(table)
        .find(|(_, known)| names::last(known) == own && table.constraint_named(own).is_none())
        .map(|(ordinal, _)| ordinal)
}

/// The stored name of a column's constraint.
pub(crate) fn name_of(table: &Table, ordinal: usize) -> Option<String> {
    constraints(table).find(|(own, _)| *own == ordinal).map(|(_, name)| name)
}

/// From how many parents a column of this table inherits the constraint.
pub(crate) fn parent_count(catalog: &Catalog, table: &Table, column: &Column) -> usize {
    let parents = table.inheritance.parents.iter().filter_map(|id| catalog.table_by_id(*id));
    parents
        .filter(|parent| {
            parent.column(&column.name).is_some_and(|ordinal| parent.columns[ordinal].passes_on_not_null())
        })
        .count()
}

/// Whether a column has the constraint by itself, and not only from parents.
pub(crate) fn is_local(catalog: &Catalog, table: &Table, column: &Column) -> bool {
    column.refuses_nulls()
        && (column.declared.not_null.is_redeclared || parent_count(catalog, table, column) == 0)
}

/// The table with the names of its constraints stated, so that they outlast a renaming or a copy where a session can see them.
pub(crate) fn with_names(catalog: &Catalog, table: &Table) -> Table {
    let mut new = table.clone();
    if are_named(catalog) {
        for (ordinal, name) in constraints(table) {
            new.columns[ordinal].declared.not_null.name = Some(names::last(&name).to_owned());
        }
    }
    new
}

/// Whether the session sees these constraints.
pub(super) fn are_named(catalog: &Catalog) -> bool {
    catalog.viewer.postgres_version >= PostgresVersion::V18
}

/// Errors: 42710 if another column has a constraint of this name.
pub(super) fn check_name(table: &NewTable, column: &Name, given: &str) -> Result<()> {
    let is_taken = |other: &Column| {
        other.name != column.text && other.declared.not_null.name.as_deref() == Some(names::last(given))
    };
    if !table.has_constraint(given) && !table.columns.iter().any(is_taken) {
        return Ok(());
    }
    let message = format!(
        "constraint \"{}\" for relation \"{}\" already exists",
        names::last(given),
        names::last(&table.name)
    );
    Err(Error::new(SqlState::DUPLICATE_OBJECT, message).at(column.at))
}

/// Gives a column the constraint that a key or SET NOT NULL implies. Errors: 55000 if the one that it has says less.
pub(super) fn imply(column: &mut Column) -> Result<()> {
    if column.declared.not_null.no_inherit || column.declared.not_null.unchecked {
        return Err(conflict(column, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE));
    }
    column.not_null = true;
    Ok(())
}

/// Adds `NOT NULL column`. The caller checks the rows.
pub(super) fn add(table: &mut NewTable, constraint: &Constraint, name: &Name) -> Result<()> {
    let is_new_table = table.id == crate::bind::ITSELF;
    let Some(ordinal) = table.columns.iter().position(|column| !column.hidden && column.name == name.text)
    else {
        let message =
            format!("column \"{}\" of relation \"{}\" does not exist", name.text, names::last(&table.name));
        return Err(Error::new(SqlState::UNDEFINED_COLUMN, message).at(name.at));
    };
    let given = constraint.name.as_ref().map(|given| names::last(&given.text).to_owned());
    if let Some(given) = &constraint.name {
        check_name(table, name, &given.text)?;
    }
    let column = &mut table.columns[ordinal];
    let declared = &column.declared.not_null;
    if column.refuses_nulls()
        && (declared.no_inherit != constraint.no_inherit || declared.unchecked && !constraint.not_valid)
    {
        return Err(conflict(
            column,
            if is_new_table { SqlState::SYNTAX_ERROR } else { SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE },
        ));
    }
    // A column has one such constraint at most, so a second one is merged into the first.
    if is_new_table || !column.refuses_nulls() {
        column.declared.not_null.is_redeclared = column.not_null && !table.inheritance.parents.is_empty();
        column.not_null = is_new_table || !constraint.not_valid;
        let declared = &mut column.declared.not_null;
        declared.name = given.or(declared.name.take());
        declared.no_inherit = constraint.no_inherit;
        declared.unchecked = !column.not_null;
    }
    Ok(())
}

fn conflict(column: &Column, state: SqlState) -> Error {
    Error::new(
        state,
        format!("the not-null constraint on column \"{}\" differs in NO INHERIT or NOT VALID", column.name),
    )
}
