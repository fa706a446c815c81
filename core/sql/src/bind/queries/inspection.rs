//! DESCRIBE and SUMMARIZE, with DuckDB's columns. Each becomes an ordinary query once the columns of its subject are known.

use super::scope::Scope;
use crate::bind::binder::Binder;
use crate::bind::state::Level;
use orrery_base::{Error, Result};
use orrery_parse::ast::{Alias, Inspection, Name, Query, SelectItem, SetExpr, Statement, TableExpr};
use orrery_plan::logical::Logical;
use orrery_types::catalog::ValueType;
use orrery_types::{SqlType, names};

/// A column of the inspected query.
struct Inspected {
    name: String,
    ty: SqlType,
    type_name: String,
}

impl Binder<'_> {
    /// Errors: those of binding `subject`.
    pub(super) fn bind_inspection(
        &mut self,
        inspection: Inspection,
        subject: &Query,
    ) -> Result<(Logical, Scope)> {
        let mut level = Level::default();
        let binder = &mut self.at_level(&mut level);
        let bound = binder.query(subject)?;
        let columns = Vec::from_iter(bound.fields.iter().enumerate().map(|(place, field)| Inspected {
            name: field.name.clone(),
            ty: field.ty,
            type_name: binder.catalog.shown_type(ValueType::Plain(binder.declared_type(&bound, place))),
        }));
        let query = match (inspection, binder.whole_table_of(subject)) {
            (Inspection::Describe, Some(table)) => parsed(&describe_table(table))?,
            (Inspection::Describe, None) => parsed(&describe_columns(&columns))?,
            (Inspection::Summarize, _) => summarize(&columns, subject)?,
        };
        let rows = binder.query(&query).map_err(|error| error.moved_to(Some(subject.at)))?;
        binder.derived(rows, &name("columns"), &[])
    }

    /// The table of `SELECT * FROM table`, which also has keys and defaults to show.
    fn whole_table_of<'q>(&self, query: &'q Query) -> Option<&'q Name> {
        let SetExpr::Select(select) = &query.body else { return None };
        let ([SelectItem::Star { excluded, .. }], [TableExpr::Table { name, alias: None, .. }]) =
            (&select.items[..], &select.from[..])
        else {
            return None;
        };
        (query.with.is_empty() && excluded.is_empty() && self.names().table(name).is_ok()).then_some(name)
    }
}

fn describe_table(table: &Name) -> String {
    let relation = literal(&match names::split_written(&table.text) {
        Some((schema, own)) => format!("{}.{}", names::quoted(schema), names::quoted(own)),
        None => names::quoted(&table.text),
    });
    format!(
        r#"attname::text AS column_name, format_type(atttypid, atttypmod) AS column_type,
        CASE WHEN attnotnull THEN 'NO' ELSE 'YES' END AS "null",
        (SELECT min(CASE contype WHEN 'p' THEN 'PRI' WHEN 'u' THEN 'UNI' END) FROM pg_catalog.pg_constraint
         WHERE conrelid = attrelid AND attnum = ANY (conkey)) AS key,
        (SELECT pg_get_expr(adbin, adrelid) FROM pg_catalog.pg_attrdef WHERE adrelid = attrelid AND adnum = attnum) AS "default",
        CASE WHEN attidentity <> '' THEN 'identity' WHEN attgenerated <> '' THEN 'generated' END AS extra
        FROM pg_catalog.pg_attribute WHERE attrelid = {relation}::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum"#
    )
}

fn describe_columns(columns: &[Inspected]) -> String {
    format!(
        r#"{}, 'YES' AS "null", NULL::text AS key, NULL::text AS "default", NULL::text AS extra"#,
        names_and_types(columns)
    )
}

/// Computes the figures of all columns in one pass.
fn summarize(columns: &[Inspected], subject: &Query) -> Result<Query> {
    use SqlType::{Date, Float4, Float8, Int2, Int4, Int8, Interval, Numeric, Time, Timestamp, Timestamptz};
    let is_number = |ty: SqlType| matches!(ty.base(), Int2 | Int4 | Int8 | Float4 | Float8 | Numeric);
    let is_time = |ty: SqlType| matches!(ty.base(), Date | Time | Timestamp | Timestamptz | Interval);
    let figure = |label: &str, ty: &str, of: &dyn Fn(&str, SqlType) -> Option<String>| {
        let values = columns.iter().enumerate().map(|(place, column)| {
            // Not every type has an order, but every type has a text.
            let cast = if is_number(column.ty) || is_time(column.ty) { "" } else { "::text" };
            of(&format!("c{place}{cast}"), column.ty).unwrap_or_else(|| "NULL".to_owned())
        });
        unnested(label, ty, values)
    };
    let quartile = |label: &str, fraction: &str| {
        figure(label, "text", &|value, ty| {
            let function =
                if is_number(ty) { "percentile_cont" } else { is_time(ty).then_some("percentile_disc")? };
            Some(format!("{function}({fraction}) WITHIN GROUP (ORDER BY {value})"))
        })
    };
    let outputs = [
        names_and_types(columns),
        figure("min", "text", &|value, _| Some(format!("min({value})"))),
        figure("max", "text", &|value, _| Some(format!("max({value})"))),
        figure("approx_unique", "int8", &|value, _| Some(format!("count(DISTINCT {value})"))),
        figure("avg", "text", &|value, ty| is_number(ty).then(|| format!("avg({value}::float8)"))),
        figure("std", "text", &|value, ty| is_number(ty).then(|| format!("stddev({value}::float8)"))),
        quartile("q25", "0.25"),
        quartile("q50", "0.5"),
        quartile("q75", "0.75"),
        "count(*) AS count".to_owned(),
        figure("null_percentage", "numeric(9,2)", &|value, _| {
            Some(format!("100 - 100.0 * count({value}) / nullif(count(*), 0)"))
        }),
    ];
    let mut query = parsed(&outputs.join(", "))?;
    let SetExpr::Select(select) = &mut query.body else { unreachable!("the text is one SELECT") };
    let alias = Alias {
        name: name("subject"),
        columns: (0..columns.len()).map(|place| name(&format!("c{place}"))).collect(),
    };
    select.from.push(TableExpr::Subquery {
        query: Box::new(subject.clone()),
        lateral: false,
        alias: Some(alias),
        at: subject.at,
    });
    Ok(query)
}

fn names_and_types(columns: &[Inspected]) -> String {
    let names = unnested("column_name", "text", columns.iter().map(|column| literal(&column.name)));
    let types = unnested("column_type", "text", columns.iter().map(|column| literal(&column.type_name)));
    format!("{names}, {types}")
}

/// An output column with one row for each value.
fn unnested(label: &str, ty: &str, values: impl Iterator<Item = String>) -> String {
    let values = Vec::from_iter(values.map(|value| format!("({value})::{ty}")));
    format!("unnest(ARRAY[{}]::{ty}[]) AS {label}", values.join(", "))
}

/// The query whose text after SELECT this is.
fn parsed(text: &str) -> Result<Query> {
    match orrery_parse::statements(&format!("SELECT /*+ builtin */ {text}"))?
        .first()
        .map(|parsed| &*parsed.statement)
    {
        Some(Statement::Query(query)) => Ok(query.clone()),
        _ => Err(Error::internal("an inspection is no query")),
    }
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn name(text: &str) -> Name {
    Name { text: text.to_owned(), at: 0 }
}
