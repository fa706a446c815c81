//! INSERT, upsert, UPDATE and DELETE. One row's values are parameters, for the fast path. Many rows are one JSON parameter.

use super::{Builder, Object, Output, Page, Plan, ROOT, Source, json, list};
use crate::error::{Code, at_most};
use crate::relations::Relation;
use crate::request::{Method, Resolution};
use crate::syntax::{Condition, Query, QueryString, Test};
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::catalog::ValueType;
use orrery_types::names::quoted;
use serde_json::value::RawValue;

/// Rows that mix values and defaults need a VALUES list, whose text grows with each cell.
const MIXED_VALUE_COUNT_MAX: usize = 50_000;

/// The objects of a body, and the columns to take from them.
struct Rows<'a> {
    objects: Vec<&'a RawValue>,
    columns: Vec<String>,
    has_gaps: bool,
}

impl<'a> Builder<'a> {
    pub(super) fn write(&mut self, root: &Source<'a>, parsed: QueryString<'_>) -> Result<Plan> {
        let (QueryString { mut query, columns, on_conflict, .. }, request) = (parsed, self.request);
        let (table, mut page) = (&root.relation.sql, Page::default());
        if request.method == Method::Post {
            page = Page { offset: query.offset, limit: query.limit };
        } else if query.limit.is_some()
            || query.offset > 0
            || request.range != (0, None)
            || query.embeds().any(|it| it.is_inner)
        {
            // They would shorten the response, but not the change.
            return Err(Error::unsupported("limit, offset, Range or !inner with PATCH, PUT or DELETE"));
        }
        let rows = || Rows::parse(&request.body, columns, &root.relation);
        let change = match request.method {
            Method::Post => self.insert(root, &rows()?, on_conflict)?,
            Method::Put => self.put(root, &rows()?, &query)?,
            Method::Patch => self.update(root, &rows()?, &query)?,
            _ => format!("DELETE FROM {table} {ROOT}{}", self.where_clause(root, Vec::new(), &query)?),
        };
        // The filters have chosen the rows, which need not pass them afterwards.
        if request.method != Method::Post {
            query.conditions.clear();
        }
        let sql = if request.prefer.representation { self.returning(root, &change, &query)? } else { change };
        Ok(Plan { statement: self.finish(sql), count: None, output: Output { page, ..Output::default() } })
    }

    fn returning(&mut self, root: &Source<'a>, change: &str, query: &Query) -> Result<String> {
        // `max-affected` is checked against the rows that come back.
        if self.is_aggregated(root, query) {
            return Err(
                Error::unsupported("an aggregate over written rows").with_hint("Send `Prefer: count=exact`.")
            );
        }
        let select = self.select(root, &format!("changed {ROOT}"), Vec::new(), query, Page::default())?.sql;
        let used = root.relation.columns.iter().filter(|it| self.used_columns.contains(it.0));
        Ok(format!(
            "WITH changed AS ({change} RETURNING {}) {select}",
            list(used.map(|it| format!("{ROOT}.{}", quoted(it.0))))
        ))
    }

    fn insert(
        &mut self,
        root: &Source<'a>,
        rows: &Rows<'_>,
        on_conflict: Option<Vec<String>>,
    ) -> Result<String> {
        let (table, prefer) = (&root.relation.sql, &self.request.prefer);
        let values = match rows.has_gaps && prefer.defaults
            || rows.objects.len() == 1 && !rows.columns.is_empty()
        {
            true => self.values(&root.relation, rows)?,
            false => format!("SELECT {} FROM {}", names(&rows.columns), self.records(&root.relation, rows)),
        };
        let key = on_conflict.unwrap_or_else(|| root.relation.primary_key());
        let conflict = prefer.resolution.map_or(Ok(String::new()), |it| conflict_clause(it, &key, rows))?;
        let columns =
            if rows.columns.is_empty() { String::new() } else { format!("({})", names(&rows.columns)) };
        Ok(format!("INSERT INTO {table} AS {ROOT} {columns} {values}{conflict}"))
    }

    fn values(&mut self, relation: &Relation<'_>, rows: &Rows<'_>) -> Result<String> {
        at_most(
            rows.objects.len() * rows.columns.len(),
            MIXED_VALUE_COUNT_MAX,
            "values if some are defaults",
        )?;
        let mut tuples = Vec::new();
        for object in &rows.objects {
            let object: Object<'_> = json(object.get())?;
            let cells = rows.columns.iter().map(|name| self.cell(relation, name, &object));
            tuples.push(format!("({})", list(cells)));
        }
        Ok(format!("VALUES {}", list(tuples)))
    }

    /// The value that an object gives a column.
    fn cell(&mut self, relation: &Relation<'_>, name: &str, object: &Object<'_>) -> String {
        let Some(value) = object.get(name) else {
            return if self.request.prefer.defaults { "DEFAULT" } else { "NULL" }.to_owned();
        };
        let ty = type_of(relation, name);
        self.scalar(value, ty.plain()).unwrap_or_else(|| self.structure(value.get(), ty))
    }

    /// The filters apply to the body, so one with another key writes no row, and the encoder refuses that.
    fn put(&mut self, root: &Source<'a>, rows: &Rows<'_>, query: &Query) -> Result<String> {
        let (table, key) = (&root.relation.sql, root.relation.primary_key());
        let is_fixed = |name: &String| {
            query.conditions.iter().any(|it| match it {
                Condition::Test(field, Test::Compare { operator: "=", quantifier: "", .. }) => {
                    field.name == *name && field.path.is_empty()
                }
                _ => false,
            })
        };
        if key.is_empty() || query.conditions.len() != key.len() || !key.iter().all(is_fixed) {
            return Err(Code::PutFilters
                .error("PUT takes an eq filter for each column of the primary key, and no other"));
        }
        if rows.objects.len() != 1 || !key.iter().all(|it| rows.columns.contains(it)) {
            return Err(Code::PutKey.error("the body must be one object with the primary key"));
        }
        let (columns, records) = (names(&rows.columns), self.records(&root.relation, rows));
        let (filter, conflict) =
            (self.where_clause(root, Vec::new(), query)?, conflict_clause(Resolution::Merge, &key, rows)?);
        Ok(format!(
            "INSERT INTO {table} AS {ROOT} ({columns}) SELECT {columns} FROM {records}{filter}{conflict}"
        ))
    }

    fn update(&mut self, root: &Source<'a>, rows: &Rows<'_>, query: &Query) -> Result<String> {
        let ([object], [_, ..]) = (&rows.objects[..], &rows.columns[..]) else {
            return Err(Code::Body.error("the body of PATCH must be one object with at least one column"));
        };
        let (table, object): (_, Object<'_>) = (&root.relation.sql, json(object.get())?);
        let assignments = list(
            rows.columns
                .iter()
                .map(|it| format!("{} = {}", quoted(it), self.cell(&root.relation, it, &object))),
        );
        Ok(format!("UPDATE {table} {ROOT} SET {assignments}{}", self.where_clause(root, Vec::new(), query)?))
    }

    /// Not by the table's row type, which would check the domains of the columns that are left out.
    fn records(&mut self, relation: &Relation<'_>, rows: &Rows<'_>) -> String {
        let (function, body) = match rows.objects[..] {
            [one] => ("json_to_record", one.get()),
            _ => ("json_to_recordset", self.request.body.as_str()),
        };
        let columns = list(
            rows.columns.iter().map(|it| format!("{} {}", quoted(it), self.type_sql(type_of(relation, it)))),
        );
        format!(
            "{function}({}::json) AS {ROOT}({})",
            self.param(body),
            if columns.is_empty() { "unused json" } else { &columns }
        )
    }
}

impl<'a> Rows<'a> {
    fn parse(body: &'a str, mut columns: Option<Vec<String>>, relation: &Relation<'_>) -> Result<Rows<'a>> {
        let objects: Vec<&RawValue> =
            if body.trim_ascii_start().starts_with('[') { json(body)? } else { vec![json(body)?] };
        let (are_listed, mut has_gaps) = (columns.is_some(), false);
        for object in &objects {
            let object: Object<'_> = json(object.get())?;
            let columns = columns.get_or_insert_with(|| object.keys().cloned().collect());
            if !are_listed && !object.keys().eq(columns.iter()) {
                return Err(Code::Body
                    .error("all objects must have the same keys")
                    .with_hint("List the keys in `columns`."));
            }
            has_gaps = has_gaps || !columns.iter().all(|it| object.contains_key(it));
        }
        let columns = columns.unwrap_or_default();
        match columns.iter().find(|it| relation.column(it).is_none()) {
            Some(unknown) => {
                Err(Code::NoColumn.error(format!("'{}' has no column '{unknown}'", relation.name)))
            }
            None => Ok(Rows { objects, columns, has_gaps }),
        }
    }
}

fn conflict_clause(resolution: Resolution, key: &[String], rows: &Rows<'_>) -> Result<String> {
    if key.is_empty() {
        return Err(Code::Syntax.error("an upsert needs a primary key, or `on_conflict`"));
    }
    let action = match resolution == Resolution::Ignore || rows.columns.is_empty() {
        true => "NOTHING".to_owned(),
        false => format!(
            "UPDATE SET {}",
            list(rows.columns.iter().map(|it| format!("{0} = excluded.{0}", quoted(it))))
        ),
    };
    Ok(format!(" ON CONFLICT ({}) DO {action}", names(key)))
}

fn names(columns: &[String]) -> String {
    list(columns.iter().map(|it| quoted(it)))
}

fn type_of(relation: &Relation<'_>, column: &str) -> ValueType {
    ValueType::Plain(relation.column(column).map_or(SqlType::Text, |it| it.1))
}
