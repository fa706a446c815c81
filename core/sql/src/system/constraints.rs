//! Constraints, defaults, and what depends on what.

use super::definitions::{Constraint, DomainCheck, constraints, domain_checks};
use super::{
    BOOL, CatalogView, INT2, INT4, NAME, OID, TEXT, array_of, int2, int4, numbers, oid, oids, relations, text,
};
use orrery_types::SqlType;
use orrery_types::catalog::{Action, Catalog};
use orrery_types::catalog::{UserTypeKind, ValueType};
use orrery_types::datum::Datum;
use orrery_types::names;

const SMALLINTS: SqlType = array_of(SqlType::Int2);
const PG: &str = "pg_catalog";

pub(super) const VIEWS: &[CatalogView] = &[
    CatalogView {
        schema: PG,
        name: "pg_constraint",
        columns: &[
            ("oid", OID),
            ("conname", NAME),
            ("connamespace", OID),
            ("contype", TEXT),
            ("condeferrable", BOOL),
            ("condeferred", BOOL),
            ("convalidated", BOOL),
            ("conrelid", OID),
            ("contypid", OID),
            ("conindid", OID),
            ("conparentid", OID),
            ("confrelid", OID),
            ("confupdtype", TEXT),
            ("confdeltype", TEXT),
            ("confmatchtype", TEXT),
            ("conislocal", BOOL),
            ("coninhcount", INT4),
            ("connoinherit", BOOL),
            ("conkey", SMALLINTS),
            ("confkey", SMALLINTS),
            ("conbin", TEXT),
        ],
        rows: constraint_rows,
    },
    CatalogView {
        schema: PG,
        name: "pg_attrdef",
        columns: &[("oid", OID), ("adrelid", OID), ("adnum", INT2), ("adbin", TEXT)],
        rows: defaults,
    },
    CatalogView {
        schema: PG,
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
        rows: dependencies,
    },
];

fn letter(action: Action) -> &'static str {
    match action {
        Action::NoAction => "a",
        Action::Restrict => "r",
        Action::Cascade => "c",
        Action::SetNull => "n",
        Action::SetDefault => "d",
    }
}

fn constraint_rows(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in catalog.tables.values().filter(|it| relations::is_seen(catalog, &it.name)) {
        for Constraint { number, name, kind, index, columns, definition, timing, key } in
            constraints(catalog, table)
        {
            let is_inherited = |parent: &std::sync::Arc<orrery_types::catalog::Table>| {
                let like = |it: &orrery_types::catalog::Check| {
                    !it.no_inherit && names::last(&it.name) == names::last(&name)
                };
                kind == "c" && parent.checks.iter().any(like)
                    || kind != "c" && table.inheritance.bound.is_some() && has_like(parent, table, &name)
            };
            let parents = table.inheritance.parents.iter().filter_map(|id| catalog.table_by_id(*id));
            let parent_count = parents.filter(|it| is_inherited(it)).count();
            let check_is_local =
                table.checks.iter().find(|it| kind == "c" && it.name == name).is_none_or(|it| !it.inherited);
            let is_local = check_is_local && (kind == "c" || parent_count == 0);
            let is_valid = !definition.ends_with(" NOT VALID");
            let check = (kind == "c").then_some(definition);
            rows.push(vec![
                oid(number),
                text(names::last(&name)),
                oid(oids::schema(catalog, &table.name)),
                text(kind),
                Datum::Bool(timing.0),
                Datum::Bool(timing.1),
                Datum::Bool(is_valid),
                oid(oids::of(table.id.0)),
                oid(0),
                oid(index),
                oid(0),
                oid(key.map_or(0, |it| oids::of(it.target))),
                text(key.map_or(" ", |it| letter(it.on_update))),
                text(key.map_or(" ", |it| letter(it.on_delete))),
                text(key.map_or(" ", |it| if it.match_full { "f" } else { "s" })),
                Datum::Bool(is_local),
                int4(parent_count as i64),
                Datum::Bool(kind != "c" || table.checks.iter().any(|it| it.name == name && it.no_inherit)),
                numbers(columns.iter().map(|it| table.column_number(*it))),
                key.and_then(|it| Some((it, catalog.table_by_id(it.target)?)))
                    .map_or(Datum::Null, |(key, target)| {
                        numbers(key.target_columns.iter().map(|it| target.column_number(*it)))
                    }),
                super::opt_text(check),
            ]);
        }
    }
    rows.extend(domain_checks(catalog).into_iter().map(|it| domain_row(catalog, it)));
    rows
}

fn domain_row(catalog: &Catalog, check: DomainCheck<'_>) -> Vec<Datum> {
    vec![
        oid(check.number),
        text(check.name),
        oid(oids::schema(catalog, &check.domain.name)),
        text("c"),
        Datum::Bool(false),
        Datum::Bool(false),
        Datum::Bool(true),
        oid(0),
        oid(oids::of(check.domain.id)),
        oid(0),
        oid(0),
        oid(0),
        text(" "),
        text(" "),
        text(" "),
        Datum::Bool(true),
        int4(0),
        Datum::Bool(false),
        Datum::Null,
        Datum::Null,
        text(check.definition),
    ]
}

/// Whether a partition has a key or a foreign key for its table's sake.
fn has_like(parent: &orrery_types::catalog::Table, table: &orrery_types::catalog::Table, name: &str) -> bool {
    let is_index = |of: &orrery_types::catalog::Index| {
        of.is_constraint && table.index_like(parent, of).is_some_and(|at| table.indexes[at].name == name)
    };
    parent.primary_key_name.is_some() && table.primary_key_name.as_deref() == Some(name)
        || parent.indexes.iter().any(is_index)
        || parent.foreign_keys.iter().any(|key| names::last(&key.name) == names::last(name))
}

fn defaults(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in catalog.tables.values().filter(|it| relations::is_seen(catalog, &it.name)) {
        for (ordinal, column) in table.visible() {
            let default = column.default.as_deref().map(|it| catalog.shown_default(it));
            if let Some(shown) = column.generated.clone().or(default) {
                let number = oids::default(table, ordinal);
                rows.push(vec![
                    oid(number),
                    oid(oids::of(table.id.0)),
                    int2(table.column_number(ordinal)),
                    text(shown),
                ]);
            }
        }
    }
    rows
}

/// Sequences that belong to columns, what views read, what constraints and indexes are of: what programs ask of the dependencies.
fn dependencies(catalog: &Catalog) -> Vec<Vec<Datum>> {
    const CONSTRAINT: i64 = 2606;
    const CLASS: i64 = 1259;
    let mut rows = Vec::new();
    for table in catalog.tables.values().filter(|it| relations::is_seen(catalog, &it.name)) {
        let mut depends =
            |(class, number): (i64, i64), (on_class, on): (i64, i64), column: i64, kind: &str| {
                rows.push(vec![
                    oid(class),
                    oid(number),
                    int4(0),
                    oid(on_class),
                    oid(on),
                    int4(column),
                    text(kind),
                ]);
            };
        for Constraint { number, index, columns, key, .. } in constraints(catalog, table) {
            let own = (CONSTRAINT, number);
            for ordinal in columns {
                depends(own, (CLASS, oids::of(table.id.0)), ordinal as i64 + 1, "a");
            }
            match key {
                Some(key) => {
                    for ordinal in &key.target_columns {
                        depends(own, (CLASS, oids::of(key.target)), *ordinal as i64 + 1, "n");
                    }
                    depends(own, (CLASS, index), 0, "n");
                }
                None if index != 0 => depends((CLASS, index), own, 0, "i"),
                None => {}
            }
        }
        for index in table.indexes.iter().filter(|it| !it.is_constraint) {
            for column in index.columns.iter().filter(|it| !table.columns[it.ordinal].hidden) {
                let on = (CLASS, oids::of(table.id.0));
                depends((CLASS, oids::of(index.tree.0)), on, column.ordinal as i64 + 1, "a");
            }
        }
        for placeholder in super::placeholder_indexes::of(table) {
            for ordinal in placeholder.parts.iter().filter_map(|it| it.0) {
                depends((CLASS, placeholder.number), (CLASS, oids::of(table.id.0)), ordinal as i64 + 1, "a");
            }
        }
    }
    for view in relations::seen_views(catalog).chain(catalog.materialized.values()) {
        let read = view.depends.iter().filter(|id| catalog.relation_name(**id).is_some());
        for (id, kind) in std::iter::once((&view.id, "i")).chain(read.map(|id| (id, "n"))) {
            let (rule, on) = (oid(oids::rule(view.id)), oid(oids::of(*id)));
            rows.push(vec![oid(2618), rule, int4(0), oid(1259), on, int4(0), text(kind)]);
        }
    }
    for sequence in catalog.sequences.values().filter(|it| it.name.is_some()) {
        let Some((table, ordinal)) = sequence.owner else { continue };
        let column = catalog.table_by_id(table).and_then(|it| it.columns.get(ordinal));
        let is_identity =
            column.and_then(|it| it.identity).is_some_and(|identity| identity.sequence == sequence.id);
        rows.push(vec![
            oid(1259),
            oid(oids::of(sequence.id)),
            int4(0),
            oid(1259),
            oid(oids::of(table)),
            int4(catalog.table_by_id(table).map_or(0, |it| it.column_number(ordinal)) as i64),
            text(if is_identity { "i" } else { "a" }),
        ]);
    }
    rows.extend(order_of_creation(catalog));
    rows
}

/// What pg_dump must write first: a type's parts, a table's parents, a default's sequence, the tables in a function's signature.
fn order_of_creation(catalog: &Catalog) -> Vec<Vec<Datum>> {
    const TYPE: i64 = 1247;
    const CLASS: i64 = 1259;
    const FUNCTION: i64 = 1255;
    const DEFAULT: i64 = 2604;
    let mut rows = Vec::new();
    let mut needs = |class, number, on_class, id: u32| {
        rows.push(vec![
            oid(class),
            oid(number),
            int4(0),
            oid(on_class),
            oid(oids::of(id)),
            int4(0),
            text("n"),
        ]);
    };
    let id_of = |ty: SqlType| match ty.element().unwrap_or(ty) {
        SqlType::Enum(id) | SqlType::Record(id) => Some(id),
        _ => None,
    };
    for function in catalog.functions.values() {
        let types = function.parameters.iter().map(|it| it.ty).chain([function.result]);
        let ids = types.filter_map(|it| if let ValueType::Plain(ty) = it { id_of(ty) } else { None });
        for id in ids.filter(|id| catalog.relation_name(*id).is_some()) {
            needs(FUNCTION, oids::of(function.id), CLASS, id);
        }
    }
    for ty in catalog.types.values() {
        let parts = match &ty.kind {
            UserTypeKind::Enum(_) => Vec::new(),
            UserTypeKind::Composite(fields) => fields.iter().filter_map(|it| it.2.or(id_of(it.1))).collect(),
            UserTypeKind::Domain(domain) => Vec::from_iter(domain.parent.or(id_of(domain.base))),
        };
        parts.into_iter().for_each(|id| needs(TYPE, oids::of(ty.id), TYPE, id));
    }
    for table in catalog.tables.values().filter(|it| relations::is_seen(catalog, &it.name)) {
        table.inheritance.parents.iter().for_each(|id| needs(CLASS, oids::of(table.id.0), CLASS, *id));
        for (ordinal, column) in table.visible() {
            let Some(default) = &column.default else { continue };
            for sequence in
                catalog.sequences.values().filter(|it| default.contains(&names::stored_name(it.id)))
            {
                needs(DEFAULT, oids::default(table, ordinal), CLASS, sequence.id);
            }
        }
    }
    rows
}
