//! `pg_depend`: the catalog's dependency graph in PostgreSQL's terms. pg_dump orders its script by it.

use super::definitions::{Constraint, constraints};
use super::relations::{is_seen, seen_views};
use super::{CatalogView, INT4, OID, TEXT, int4, oid, oids, placeholder_indexes, text};
use crate::bind::view_error;
use orrery_base::SqlState;
use orrery_expr::functions::extensions::Members;
use orrery_types::catalog::{Catalog, Check, Dependency, Node, Table, View};
use orrery_types::datum::Datum;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) const VIEWS: &[CatalogView] = &[CatalogView {
    schema: "pg_catalog",
    name: "pg_depend",
    columns: &[
        ("classid", OID),
        ("objid", OID),
        ("objsubid", INT4),
        ("refclassid", OID),
        ("refobjid", OID),
        ("refobjsubid", INT4),
        ("deptype", TEXT),
    ],
    rows,
}];

const TYPE: i64 = 1247;
const FUNCTION: i64 = 1255;
const CLASS: i64 = 1259;
const DEFAULT: i64 = 2604;
const CONSTRAINT: i64 = 2606;
const SCHEMA: i64 = 2615;
const RULE: i64 = 2618;
const EXTENSION: i64 = 3079;
const POLICY: i64 = 3256;

/// The system relation that an object is in, its number there, and its column's or 0.
type Address = (i64, i64, i64);

/// What depends, on what, and `deptype`.
type Row = (Address, Address, &'static str);

fn rows(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut all: BTreeSet<Row> = catalog.dependencies().iter().filter_map(|it| row(catalog, it)).collect();
    for table in catalog.tables.values().filter(|it| is_seen(catalog, &it.name)) {
        add_keys(catalog, table, &mut all);
    }
    for extension in catalog.extensions.values() {
        let members =
            catalog.members_of(extension).into_iter().filter_map(|id| address(catalog, &Node::Object(id)));
        all.extend(members.map(|it| (it, (EXTENSION, oids::of(extension.id), 0), "e")));
    }
    if catalog.extensions.values().next().is_some() {
        for operator in super::operators::of_system(catalog) {
            all.extend(operator.extension.map(|extension| {
                ((super::operators::CLASS, operator.number, 0), (EXTENSION, oids::of(extension.id), 0), "e")
            }));
        }
        for function in super::functions::of_system(catalog) {
            all.extend(function.extension.map(|extension| {
                ((FUNCTION, function.number, 0), (EXTENSION, oids::of(extension.id), 0), "e")
            }));
        }
    }
    for (trigger, of_parent) in super::triggers::inherited(catalog) {
        all.insert(((super::triggers::CLASS, trigger, 0), (super::triggers::CLASS, of_parent, 0), "P"));
    }
    // Who depends on a column is not listed for the whole relation too.
    let on_columns = all.iter().filter(|it| it.1.2 > 0);
    for whole in on_columns.map(|&(from, on, kind)| (from, (on.0, on.1, 0), kind)).collect::<Vec<_>>() {
        all.remove(&whole);
    }
    for view in seen_views(catalog).chain(catalog.materialized.values()) {
        all.insert(((RULE, oids::rule(view.id), 0), (CLASS, oids::of(view.id), 0), "i"));
        for table in grouped_by_key(catalog, view) {
            all.insert(((RULE, oids::rule(view.id), 0), (CONSTRAINT, oids::primary_key(table), 0), "n"));
        }
    }
    let values = |(class, number, column): Address| [oid(class), oid(number), int4(column)];
    all.into_iter()
        .map(|it| values(it.0).into_iter().chain(values(it.1)).chain([text(it.2)]).collect())
        .collect()
}

/// The tables by whose primary keys a view groups while it shows other columns: it does not bind without those keys.
fn grouped_by_key<'c>(catalog: &'c Catalog, view: &'c Arc<View>) -> impl Iterator<Item = &'c Arc<Table>> {
    let tables = view.depends.iter().filter(|_| view.query.code().contains("GROUP BY"));
    tables.filter_map(|id| catalog.table_by_id(*id)).filter(|it| !it.primary_key.is_empty()).filter(|table| {
        let mut without = catalog.clone();
        without
            .tables
            .insert(table.name.clone(), Arc::new(Table { primary_key: Vec::new(), ..Table::clone(table) }));
        view_error(&without, view).is_some_and(|it| it.code() == SqlState::GROUPING_ERROR)
    })
}

fn row(catalog: &Catalog, dependency: &Dependency) -> Option<Row> {
    let id = dependency.dependent.object();
    let is_within = matches!(dependency.dependent, Node::Object(_)) && dependency.on.object() == id;
    if is_within || !is_seen(catalog, catalog.name_by_id(id)?) {
        return None;
    }
    let (mut from, on) = (address(catalog, &dependency.dependent)?, address(catalog, &dependency.on)?);
    // A view reads through its rule.
    if matches!(dependency.dependent, Node::Object(_)) && on.0 != SCHEMA && catalog.view_by_id(id).is_some() {
        from = (RULE, oids::rule(id), 0);
    }
    let is_identity = match dependency.on {
        Node::Column(table, ordinal) if catalog.sequences.contains_key(&id) => {
            catalog.table_by_id(table)?.columns.get(ordinal)?.identity.is_some_and(|it| it.sequence == id)
        }
        _ => false,
    };
    let kind = if dependency.is_automatic { "a" } else { "n" };
    Some((from, on, if is_identity { "i" } else { kind }))
}

/// `None` for what [`add_keys`] lists.
fn address(catalog: &Catalog, node: &Node) -> Option<Address> {
    let id = node.object();
    let place = |checks: &[Check], name: &str| checks.iter().position(|it| it.name == name);
    let (class, number) = match node {
        Node::Object(_) | Node::Column(..) if let Some(ty) = catalog.types.get(&id) => {
            (TYPE, oids::user_type(ty).0)
        }
        Node::Object(_) if let Some(object) = catalog.text_objects.get(&id) => {
            (super::text_search::class(object.kind), oids::of(id))
        }
        Node::Object(_) if catalog.functions.get(&id).is_some_and(|it| it.is_operator()) => {
            (super::operators::CLASS, oids::of(id))
        }
        Node::Object(_) if catalog.functions.get(&id).is_some_and(|entry| entry.cast().is_some()) => {
            (super::casts::CLASS, oids::of(id))
        }
        Node::Object(_) if catalog.functions.contains_key(&id) => (FUNCTION, oids::of(id)),
        Node::Object(_) if catalog.name_by_id(id).is_none() => (SCHEMA, oids::object(id)),
        Node::Object(_) => (CLASS, oids::of(id)),
        Node::Column(_, ordinal) => return Some(column(catalog, id, *ordinal)),
        Node::Default(_, ordinal) => (DEFAULT, oids::default(catalog.table_by_id(id)?, *ordinal)),
        Node::Check(_, name) => match catalog.table_by_id(id) {
            Some(table) => (CONSTRAINT, oids::check(id, place(&table.checks, name)?)),
            None => (CONSTRAINT, oids::check(id, place(&catalog.domains(id).pop()?.checks, name)?)),
        },
        Node::Index(_, name) => {
            let mut indexes = catalog.table_by_id(id)?.indexes.iter();
            (CLASS, oids::of(indexes.find(|it| it.name == *name && !it.is_constraint)?.id()))
        }
        Node::Rule(_, name) => {
            (RULE, oids::of(catalog.access.of(id).rules.iter().find(|rule| rule.name == *name)?.id))
        }
        Node::Trigger(_, name) => (
            super::triggers::CLASS,
            oids::of(catalog.access.of(id).triggers.iter().find(|it| it.name == *name)?.id),
        ),
        Node::Policy(_, name) => {
            (POLICY, oids::of(catalog.access.of(id).policies.iter().find(|it| it.name == *name)?.id))
        }
        Node::ForeignKey(..) | Node::Published(..) => return None,
    };
    Some((class, number, 0))
}

fn column(catalog: &Catalog, of: u32, ordinal: usize) -> Address {
    let number = catalog.table_by_id(of).map_or(ordinal + 1, |table| table.column_number(ordinal));
    (CLASS, oids::of(of), number as i64)
}

/// Keys and their indexes, which are one object here and two in PostgreSQL, and placeholder indexes.
fn add_keys(catalog: &Catalog, table: &Table, all: &mut BTreeSet<Row>) {
    let column = |of, ordinal| column(catalog, of, ordinal);
    for Constraint { number, index, columns, key, .. } in constraints(catalog, table) {
        let (own, of_index) = ((CONSTRAINT, number, 0), (CLASS, index, 0));
        all.extend(
            columns
                .iter()
                .filter(|it| !table.columns[**it].hidden)
                .map(|it| (own, column(table.id.0, *it), "a")),
        );
        if let Some(key) = key {
            all.extend(key.target_columns.iter().map(|it| (own, column(key.target, *it), "n")));
            all.insert((own, of_index, "n"));
        } else if index != 0 {
            all.insert((of_index, own, "i"));
        }
    }
    for placeholder in placeholder_indexes::of(table) {
        let ordinals = placeholder.parts.iter().filter_map(|it| it.0);
        all.extend(ordinals.map(|it| ((CLASS, placeholder.number, 0), column(table.id.0, it), "a")));
    }
}
