//! `information_schema`.

use super::access::is_shown;
use super::definitions::{Constraint, constraints, domain_checks, view_text};
use super::{CatalogView, INT4, NAME, TEXT, int4, opt_text, relations, text, types, yes_no};
use crate::bind::print::{self, Style};
use orrery_types::SqlType;
use orrery_types::catalog::access::{PUBLIC_SCHEMA, PostgresVersion};
use orrery_types::catalog::{
    Action, Catalog, CheckOption, Column, ForeignKey, Sequence, Table, is_temporary,
};
use orrery_types::datum::Datum;
use orrery_types::names;
use orrery_types::text_backed::TextBacked;
use std::sync::Arc;

const INFO: &str = "information_schema";

pub(super) const VIEWS: &[CatalogView] = &[
    CatalogView {
        schema: INFO,
        name: "schemata",
        columns: &[("catalog_name", NAME), ("schema_name", NAME), ("schema_owner", NAME)],
        rows: schemata,
    },
    CatalogView {
        schema: INFO,
        name: "tables",
        columns: &[
            ("table_catalog", NAME),
            ("table_schema", NAME),
            ("table_name", NAME),
            ("table_type", TEXT),
            ("is_insertable_into", TEXT),
            ("is_typed", TEXT),
            ("commit_action", TEXT),
        ],
        rows: tables,
    },
    CatalogView {
        schema: INFO,
        name: "views",
        columns: &[
            ("table_catalog", NAME),
            ("table_schema", NAME),
            ("table_name", NAME),
            ("view_definition", TEXT),
            ("check_option", TEXT),
            ("is_updatable", TEXT),
            ("is_insertable_into", TEXT),
        ],
        rows: views,
    },
    CatalogView {
        schema: INFO,
        name: "columns",
        columns: &[
            ("table_catalog", NAME),
            ("table_schema", NAME),
            ("table_name", NAME),
            ("column_name", NAME),
            ("ordinal_position", INT4),
            ("column_default", TEXT),
            ("is_nullable", TEXT),
            ("data_type", TEXT),
            ("character_maximum_length", INT4),
            ("character_octet_length", INT4),
            ("numeric_precision", INT4),
            ("numeric_precision_radix", INT4),
            ("numeric_scale", INT4),
            ("datetime_precision", INT4),
            ("collation_name", NAME),
            ("domain_catalog", NAME),
            ("domain_schema", NAME),
            ("domain_name", NAME),
            ("udt_schema", NAME),
            ("udt_name", NAME),
            ("is_identity", TEXT),
            ("identity_generation", TEXT),
            ("identity_start", TEXT),
            ("identity_increment", TEXT),
            ("identity_maximum", TEXT),
            ("identity_minimum", TEXT),
            ("identity_cycle", TEXT),
            ("is_generated", TEXT),
            ("generation_expression", TEXT),
            ("is_updatable", TEXT),
        ],
        rows: columns,
    },
    CatalogView {
        schema: INFO,
        name: "sequences",
        columns: &[
            ("sequence_catalog", NAME),
            ("sequence_schema", NAME),
            ("sequence_name", NAME),
            ("data_type", TEXT),
            ("numeric_precision", INT4),
            ("numeric_precision_radix", INT4),
            ("numeric_scale", INT4),
            ("start_value", TEXT),
            ("minimum_value", TEXT),
            ("maximum_value", TEXT),
            ("increment", TEXT),
            ("cycle_option", TEXT),
        ],
        rows: sequences,
    },
    CatalogView {
        schema: INFO,
        name: "table_constraints",
        columns: &[
            ("constraint_catalog", NAME),
            ("constraint_schema", NAME),
            ("constraint_name", NAME),
            ("table_catalog", NAME),
            ("table_schema", NAME),
            ("table_name", NAME),
            ("constraint_type", TEXT),
            ("is_deferrable", TEXT),
            ("initially_deferred", TEXT),
            ("enforced", TEXT),
        ],
        rows: table_constraints,
    },
    CatalogView {
        schema: INFO,
        name: "check_constraints",
        columns: &[
            ("constraint_catalog", NAME),
            ("constraint_schema", NAME),
            ("constraint_name", NAME),
            ("check_clause", TEXT),
        ],
        rows: check_constraints,
    },
    CatalogView {
        schema: INFO,
        name: "key_column_usage",
        columns: &[
            ("constraint_catalog", NAME),
            ("constraint_schema", NAME),
            ("constraint_name", NAME),
            ("table_catalog", NAME),
            ("table_schema", NAME),
            ("table_name", NAME),
            ("column_name", NAME),
            ("ordinal_position", INT4),
            ("position_in_unique_constraint", INT4),
        ],
        rows: key_columns,
    },
    CatalogView {
        schema: INFO,
        name: "referential_constraints",
        columns: &[
            ("constraint_catalog", NAME),
            ("constraint_schema", NAME),
            ("constraint_name", NAME),
            ("unique_constraint_catalog", NAME),
            ("unique_constraint_schema", NAME),
            ("unique_constraint_name", NAME),
            ("match_option", TEXT),
            ("update_rule", TEXT),
            ("delete_rule", TEXT),
        ],
        rows: references,
    },
    CatalogView {
        schema: INFO,
        name: "constraint_column_usage",
        columns: &[
            ("table_catalog", NAME),
            ("table_schema", NAME),
            ("table_name", NAME),
            ("column_name", NAME),
            ("constraint_catalog", NAME),
            ("constraint_schema", NAME),
            ("constraint_name", NAME),
        ],
        rows: constraint_columns,
    },
];

fn is_version_18(catalog: &Catalog) -> bool {
    catalog.viewer.postgres_version >= PostgresVersion::V18
}

fn seen(catalog: &Catalog) -> impl Iterator<Item = &Arc<Table>> {
    let is_table = |table: &Table| !catalog.materialized.contains_key(&table.id.0);
    catalog.tables.values().filter(move |it| relations::is_seen(catalog, &it.name) && is_table(it))
}

/// The three parts of a name.
fn full(catalog: &Catalog, stored: &str) -> Vec<Datum> {
    vec![text(catalog.database_name()), text(catalog.schema_name(stored)), text(names::last(stored))]
}

fn schemata(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let system = ["information_schema", "pg_catalog", "public"];
    let system = system.into_iter().filter(|it| *it != "public" || !catalog.lacks_public);
    let all = system.chain(catalog.schemas.values().map(String::as_str));
    let id = |name| catalog.schema(name).or((name == "public").then_some(PUBLIC_SCHEMA));
    let owner = |name| id(name).map_or(names::ROLE_NAME, |id| catalog.access.owner_name(id));
    all.map(|name| vec![text(catalog.database_name()), text(name), text(owner(name))]).collect()
}

fn tables(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |name: &str, kind: &str, insertable: bool| {
        let mut row = full(catalog, name);
        row.extend([text(kind), yes_no(insertable), yes_no(false), Datum::Null]);
        row
    };
    let kind = |name: &str, kind| if is_temporary(name) { "LOCAL TEMPORARY" } else { kind };
    let tables = seen(catalog)
        .filter(|it| is_shown(catalog, it.id.0, None))
        .map(|it| row(&it.name, kind(&it.name, "BASE TABLE"), true));
    let views = relations::seen_views(catalog)
        .filter(|it| is_shown(catalog, it.id, None))
        .map(|it| row(&it.name, kind(&it.name, "VIEW"), false));
    tables.chain(views).collect()
}

fn views(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |view: &Arc<orrery_types::catalog::View>| {
        let mut row = full(catalog, &view.name);
        let check = match view.check_option {
            None => "NONE",
            Some(CheckOption::Local) => "LOCAL",
            Some(CheckOption::Cascaded) => "CASCADED",
        };
        let is_written = crate::bind::is_updatable(catalog, view);
        row.extend([
            text(view_text(catalog, view, Style::Catalog)),
            text(check),
            yes_no(is_written),
            yes_no(is_written),
        ]);
        row
    };
    relations::seen_views(catalog).map(row).collect()
}

fn columns(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in seen(catalog) {
        for (ordinal, column) in table.visible().filter(|it| is_shown(catalog, table.id.0, Some(it.0))) {
            rows.push(column_row(catalog, &table.name, table.column_number(ordinal), column, true));
        }
    }
    for view in relations::seen_views(catalog) {
        for (ordinal, column) in crate::bind::view_columns(catalog, view)
            .iter()
            .enumerate()
            .filter(|it| is_shown(catalog, view.id, Some(it.0)))
        {
            rows.push(column_row(catalog, &view.name, ordinal + 1, column, false));
        }
    }
    rows
}

fn column_row(
    catalog: &Catalog,
    relation: &str,
    position: usize,
    column: &Column,
    is_updatable: bool,
) -> Vec<Datum> {
    let ty = column.assigned();
    let limit = match ty {
        SqlType::Varchar(limit) => limit.map(i64::from),
        SqlType::Char(limit) => limit.map(i64::from),
        _ => None,
    };
    let bit_count = match ty {
        SqlType::TextBacked(TextBacked::Bit(count) | TextBacked::Varbit(count)) => count.map(i64::from),
        _ => None,
    };
    let octets = limit.map(|it| it * 4);
    let octets = if ty == SqlType::Text || ty == SqlType::Varchar(None) { Some(1 << 30) } else { octets };
    let (precision, radix, scale) = match ty.layout() {
        SqlType::Int2 => (Some(16), Some(2), Some(0)),
        SqlType::Int4 => (Some(32), Some(2), Some(0)),
        SqlType::Int8 => (Some(64), Some(2), Some(0)),
        SqlType::Float4 => (Some(24), Some(2), None),
        SqlType::Float8 => (Some(53), Some(2), None),
        SqlType::Decimal { precision, scale } => {
            (Some(i64::from(precision)), Some(10), Some(i64::from(scale)))
        }
        SqlType::Numeric => match types::modifier(ty) {
            -1 => (None, Some(10), None),
            modifier => {
                (Some((modifier - 4) >> 16), Some(10), Some((((modifier - 4) & 0x7ff) ^ 1024) - 1024))
            }
        },
        _ => (None, None, None),
    };
    let datetime_precision = match ty.layout() {
        SqlType::Date => Some(0),
        SqlType::TextBacked(TextBacked::Timetz(digits)) => Some(digits.map_or(6, i64::from)),
        SqlType::Time | SqlType::Timestamp | SqlType::Timestamptz | SqlType::Interval => {
            // An interval has its fields above the digits.
            let digits = types::modifier(ty) & 0xffff;
            Some(if digits == 0xffff { 6 } else { digits })
        }
        _ => None,
    };
    let number = |value: Option<i64>| value.map_or(Datum::Null, int4);
    let (data_type, mut udt_schema, mut udt_name) = type_words(catalog, ty.layout());
    let mut refuses_null = is_version_18(catalog) && column.refuses_nulls();
    if let Some(domain) = column.domain.and_then(|id| catalog.types.get(&id)) {
        if catalog.is_array_of_domain(ty, domain.id) {
            udt_schema = catalog.schema_name(&domain.name).to_owned();
            udt_name = format!("_{}", names::last(&domain.name));
        } else {
            refuses_null |=
                matches!(&domain.kind, orrery_types::catalog::UserTypeKind::Domain(own) if own.not_null);
        }
    }
    let shown = |it| print::expression(catalog, it, Style::Catalog);
    let default = column.default.as_ref().map(shown);
    let identity = column.identity;
    let generated = column.generated.as_ref().map(shown);
    let sequence = identity.and_then(|it| catalog.sequences.get(&it.sequence));
    let of_sequence = |of: fn(&Sequence) -> i64| opt_text(sequence.map(|it| of(it).to_string()));
    let mut row = full(catalog, relation);
    row.extend([
        text(&column.name),
        int4(position as i64),
        opt_text(default),
        yes_no(!column.not_null && !refuses_null),
        text(data_type),
        number(limit.or(bit_count)),
        number(octets),
        number(precision),
        number(radix),
        number(scale),
        number(datetime_precision),
        opt_text(column.declared.collation.as_ref()),
    ]);
    let domain =
        column.domain.filter(|id| !catalog.is_array_of_domain(ty, *id)).and_then(|id| catalog.types.get(&id));
    row.extend(domain.map_or_else(|| vec![Datum::Null; 3], |it| full(catalog, &it.name)));
    row.extend([
        text(udt_schema),
        text(udt_name),
        yes_no(identity.is_some()),
        opt_text(identity.map(|it| if it.always { "ALWAYS" } else { "BY DEFAULT" })),
        of_sequence(|it| it.start),
        of_sequence(|it| it.increment),
        of_sequence(|it| it.max),
        of_sequence(|it| it.min),
        yes_no(sequence.is_some_and(|it| it.cycle)),
        text(if generated.is_some() { "ALWAYS" } else { "NEVER" }),
        opt_text(generated),
        yes_no(is_updatable),
    ]);
    row
}

/// `data_type`, `udt_schema` and `udt_name`.
fn type_words(catalog: &Catalog, ty: SqlType) -> (&'static str, String, String) {
    let users = |id: u32| {
        let stored = catalog.types.get(&id).map(|it| it.name.as_str()).or_else(|| catalog.relation_name(id));
        stored.map_or_else(Default::default, |it| {
            (catalog.schema_name(it).to_owned(), names::last(it).to_owned())
        })
    };
    let own = |ty: SqlType| ("pg_catalog".to_owned(), types::short_name(ty).to_owned());
    match ty {
        SqlType::Array(element) if !ty.is_vector() => {
            let (schema, name) = match element.ty() {
                ty if let Some(id) = catalog.type_id(ty) => users(id),
                ty => own(ty),
            };
            ("ARRAY", schema, format!("_{name}"))
        }
        ty if let Some(id) = catalog.type_id(ty) => {
            let (schema, name) = users(id);
            ("USER-DEFINED", schema, name)
        }
        ty => {
            let (schema, name) = own(ty);
            (if matches!(ty, SqlType::Char(_)) { "character" } else { ty.base_name() }, schema, name)
        }
    }
}

fn sequences(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for sequence in catalog.sequences.values() {
        let Some(name) = sequence.name.as_deref().filter(|it| relations::is_seen(catalog, it)) else {
            continue;
        };
        // Those of identity columns are the columns' own affair.
        let owner =
            sequence.owner.and_then(|(table, ordinal)| catalog.table_by_id(table)?.columns.get(ordinal));
        if owner.and_then(|it| it.identity).is_some_and(|it| it.sequence == sequence.id) {
            continue;
        }
        let bits = match sequence.ty {
            SqlType::Int2 => 16,
            SqlType::Int4 => 32,
            _ => 64,
        };
        let mut row = full(catalog, name);
        row.extend([
            text(sequence.ty.base_name()),
            int4(bits),
            int4(2),
            int4(0),
            text(sequence.start.to_string()),
            text(sequence.min.to_string()),
            text(sequence.max.to_string()),
            text(sequence.increment.to_string()),
            yes_no(sequence.cycle),
        ]);
        rows.push(row);
    }
    rows
}

/// All constraints: of which table, and what.
fn all<'a>(catalog: &'a Catalog) -> impl Iterator<Item = (&'a Arc<Table>, Constraint<'a>)> {
    seen(catalog).flat_map(move |table| {
        constraints(catalog, table).into_iter().filter(|it| it.kind != "x").map(move |it| (table, it))
    })
}

fn named(catalog: &Catalog, table: &Table, constraint: &str) -> Vec<Datum> {
    vec![text(catalog.database_name()), text(catalog.schema_name(&table.name)), text(names::last(constraint))]
}

fn table_constraints(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for (table, constraint) in all(catalog) {
        let mut row = named(catalog, table, &constraint.name);
        row.extend(full(catalog, &table.name));
        row.extend([
            text(match constraint.kind {
                "p" => "PRIMARY KEY",
                "u" => "UNIQUE",
                "f" => "FOREIGN KEY",
                _ => "CHECK",
            }),
            yes_no(constraint.timing.0),
            yes_no(constraint.timing.1),
            yes_no(
                !constraint.check.is_some_and(|check| check.not_enforced)
                    && !constraint.key.is_some_and(|key| key.not_enforced),
            ),
        ]);
        rows.push(row);
    }
    rows.extend(not_nulls(catalog));
    rows
}

fn check_constraints(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let clause = |definition: &str| {
        let own = definition.strip_suffix(" NOT VALID").unwrap_or(definition);
        let own = own.strip_suffix(" NOT ENFORCED").unwrap_or(own);
        let own = own.strip_suffix(" NO INHERIT").unwrap_or(own);
        let own = own.strip_prefix("CHECK ").unwrap_or(own);
        let bare = own.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
        text(bare.filter(|_| is_version_18(catalog)).unwrap_or(own))
    };
    let mut rows = Vec::new();
    for (table, constraint) in all(catalog).filter(|it| it.1.kind == "c") {
        let mut row = named(catalog, table, &constraint.name);
        row.push(clause(&constraint.definition(catalog, Style::Catalog)));
        rows.push(row);
    }
    for (table, constraint) in all(catalog).filter(|(_, constraint)| constraint.kind == "n") {
        let mut row = named(catalog, table, &constraint.name);
        row.push(text(format!("{} IS NOT NULL", table.columns[constraint.columns[0]].name)));
        rows.push(row);
    }
    for table in seen(catalog).filter(|_| !is_version_18(catalog)) {
        for (ordinal, column) in table.visible().filter(|it| it.1.not_null) {
            let mut row = named(catalog, table, &not_null_name(catalog, table, ordinal));
            row.push(text(format!("{} IS NOT NULL", column.name)));
            rows.push(row);
        }
    }
    for check in domain_checks(catalog) {
        let schema = catalog.schema_name(&check.domain.name);
        rows.push(vec![
            text(catalog.database_name()),
            text(schema),
            text(&check.check.name),
            clause(&check.definition(catalog, Style::Catalog)),
        ]);
    }
    rows
}

fn not_null_name(catalog: &Catalog, table: &Table, ordinal: usize) -> String {
    let schema = super::oids::schema(catalog, &table.name);
    format!("{schema}_{}_{}_not_null", super::oids::of(table.id.0), table.column_number(ordinal))
}

/// In version 15, NOT NULL counts as a check under a name of numbers.
fn not_nulls(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in seen(catalog).filter(|_| !is_version_18(catalog)) {
        for (ordinal, _) in table.visible().filter(|it| it.1.not_null) {
            let mut row = named(catalog, table, &not_null_name(catalog, table, ordinal));
            row.extend(full(catalog, &table.name));
            row.extend([text("CHECK"), yes_no(false), yes_no(false), yes_no(true)]);
            rows.push(row);
        }
    }
    rows
}

fn key_columns(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for (table, constraint) in all(catalog).filter(|(_, constraint)| !matches!(constraint.kind, "c" | "n")) {
        for (place, &ordinal) in constraint.columns.iter().enumerate() {
            let mut row = named(catalog, table, &constraint.name);
            row.extend(full(catalog, &table.name));
            let referenced = constraint.key.and_then(|key| referenced_place(catalog, key, place));
            row.extend([
                text(&table.columns[ordinal].name),
                int4(place as i64 + 1),
                referenced.map_or(Datum::Null, |place| int4(place as i64 + 1)),
            ]);
            rows.push(row);
        }
    }
    rows
}

/// The constraint that a foreign key refers to, and its columns.
fn referenced(catalog: &Catalog, key: &ForeignKey) -> Option<(String, Vec<usize>)> {
    let target = catalog.table_by_id(key.target)?;
    let same = |columns: &[usize]| {
        columns.len() == key.target_columns.len() && columns.iter().all(|it| key.target_columns.contains(it))
    };
    let mut keys = constraints(catalog, target).into_iter().filter(|it| matches!(it.kind, "p" | "u"));
    keys.find(|it| same(&it.columns)).map(|it| (it.name, it.columns))
}

fn referenced_place(catalog: &Catalog, key: &ForeignKey, place: usize) -> Option<usize> {
    let (_, columns) = referenced(catalog, key)?;
    columns.iter().position(|it| *it == key.target_columns[place])
}

fn rule(action: Action) -> &'static str {
    match action {
        Action::NoAction => "NO ACTION",
        Action::Restrict => "RESTRICT",
        Action::Cascade => "CASCADE",
        Action::SetNull => "SET NULL",
        Action::SetDefault => "SET DEFAULT",
    }
}

fn references(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for (table, constraint) in all(catalog) {
        let Some(key) = constraint.key else { continue };
        let mut row = named(catalog, table, &constraint.name);
        match (referenced(catalog, key), catalog.table_by_id(key.target)) {
            (Some((name, _)), Some(target)) => row.extend(named(catalog, target, &name)),
            _ => row.extend([Datum::Null, Datum::Null, Datum::Null]),
        }
        row.extend([
            text(if key.match_full { "FULL" } else { "NONE" }),
            text(rule(key.on_update)),
            text(rule(key.on_delete)),
        ]);
        rows.push(row);
    }
    rows
}

fn constraint_columns(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for (table, constraint) in all(catalog) {
        let target = constraint.key.and_then(|key| catalog.table_by_id(key.target));
        let (of, columns) = match (constraint.key, target) {
            (Some(key), Some(target)) => (target, &key.target_columns),
            _ => (table, &constraint.columns),
        };
        for &ordinal in columns {
            let mut row = full(catalog, &of.name);
            row.push(text(&of.columns[ordinal].name));
            row.extend(named(catalog, table, &constraint.name));
            rows.push(row);
        }
    }
    rows
}
