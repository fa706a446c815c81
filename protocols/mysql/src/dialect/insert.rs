//! INSERT, with IGNORE or ON DUPLICATE KEY UPDATE, and REPLACE.

use super::from::{Relation, Scope, table_columns};
use super::relation::{self, column_list, last_name};
use super::update::{Target, counted, is_default};
use super::value::{Class, Value, quoted};
use super::{Action, Case, Script, Step, Translator, refusal, refuse_if};
use crate::sql::{Command, Insert, Translated, literal};
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::Table;
use sqlparser::ast::{self, Expr, SetExpr};

/// The values of a row, in the order of the statement's columns. `None` is the column's default.
type Row = Vec<Option<Value>>;

/// What all rows of a statement share.
struct Destination<'a> {
    target: Target<'a>,
    /// The ordinals of the columns that get values.
    columns: Vec<usize>,
    /// The ordinal of the AUTO_INCREMENT column.
    counter: Option<usize>,
    conflict: Conflict,
}

/// What becomes of a row whose key is taken.
enum Conflict {
    Fail,
    Ignore,
    Replace,
    Update(Upsert),
}

struct Upsert {
    /// The SET clause.
    assignments: String,
    /// That of a row in the count.
    weight: String,
    /// `id = LAST_INSERT_ID(id)` asks for the id of the row that was found.
    tells_id: bool,
    moves_counter: bool,
}

impl Destination<'_> {
    fn value<'r>(&self, row: &'r Row, ordinal: usize) -> Option<&'r Value> {
        row[self.columns.iter().position(|column| *column == ordinal)?].as_ref()
    }

    fn given_id<'r>(&self, row: &'r Row) -> Option<&'r Value> {
        self.value(row, self.counter?)
    }

    fn moves_counter(&self) -> bool {
        matches!(&self.conflict, Conflict::Update(upsert) if upsert.moves_counter)
    }

    fn head(&self) -> String {
        format!(
            "INSERT INTO {} AS {} ({})",
            self.target.name,
            self.target.relation.alias,
            column_list(self.target.table, &self.columns)
        )
    }

    fn statement(&self, rows: &[Row]) -> String {
        let mut sql = self.head() + " VALUES ";
        for (index, row) in rows.iter().enumerate() {
            let values = row.iter().map(|value| value.as_ref().map_or("DEFAULT", |value| &value.sql));
            sql.extend([if index == 0 { "(" } else { ", (" }, &Vec::from_iter(values).join(", "), ")"]);
        }
        sql
    }

    /// The SQL of a [`Step::Count`] for an INSERT. `key` is the one on which an upsert updates.
    fn counted(&self, insert: &str, key: Option<&[usize]>, is_generated: bool) -> String {
        let table = self.target.table;
        let id = self
            .counter
            .filter(|_| is_generated)
            .map_or("NULL".to_owned(), |ordinal| quoted(&table.columns[ordinal].name));
        match (&self.conflict, key) {
            (Conflict::Update(upsert), Some(key)) => {
                let own = self
                    .counter
                    .map_or("NULL::bigint".to_owned(), |ordinal| quoted(&table.columns[ordinal].name));
                let (weight, found) = (&upsert.weight, if upsert.tells_id { &own } else { "NULL" });
                counted(
                    &format!(
                        "{insert} ON CONFLICT ({}) DO UPDATE SET {}",
                        column_list(table, key),
                        upsert.assignments
                    ),
                    &format!(
                        "{weight}, CASE WHEN xmax = 0 THEN {id}::bigint ELSE {found} END, CASE WHEN {weight} = 2 THEN {own} END"
                    ),
                )
            }
            (Conflict::Ignore | Conflict::Replace, _) => {
                counted(&format!("{insert} ON CONFLICT DO NOTHING"), &format!("1, {id}, NULL"))
            }
            _ => counted(insert, &format!("1, {id}, NULL")),
        }
    }

    /// For each unique key that the row may share with another: its columns, and the condition for that other row.
    fn collisions(&self, row: &Row) -> Result<Vec<(Vec<usize>, String)>> {
        let (table, mut collisions) = (self.target.table, Vec::new());
        for key in relation::unique_keys(table)? {
            let mut conditions = Vec::new();
            for &ordinal in &key {
                let column = &table.columns[ordinal];
                match self.value(row, ordinal) {
                    Some(value) => {
                        value.check_repeatable()?;
                        // The column's collation must decide, and not one that the value has.
                        let value = if value.class.is_text() && value.constant().is_none() {
                            in_collation_of(value, column)
                        } else {
                            value.sql.clone()
                        };
                        conditions.push(format!("{} = {value}", quoted(&column.name)));
                    }
                    // NULL and a new id collide with nothing.
                    None if Some(ordinal) == self.counter
                        || column.default.is_none() && column.generated.is_none() => {}
                    None => {
                        return Err(refusal("an upsert that leaves a column of a unique key to its default"));
                    }
                }
            }
            if conditions.len() == key.len() {
                collisions.push((key, conditions.join(" AND ")));
            }
        }
        Ok(collisions)
    }

    /// The step of one row of an upsert or a REPLACE.
    fn step_of_row(&self, row: &Row) -> Result<Step> {
        let (insert, is_generated) =
            (self.statement(std::slice::from_ref(row)), self.given_id(row).is_none());
        let (mut collisions, name) = (self.collisions(row)?, &self.target.name);
        if matches!(self.conflict, Conflict::Replace) {
            let deletions = collisions.iter().map(|(_, condition)| {
                counted(&format!("DELETE FROM {name} WHERE {condition}"), "1, NULL, NULL")
            });
            return Ok(Step::Replace {
                deletions: deletions.collect(),
                insert: self.counted(&insert, None, is_generated),
            });
        }
        // MySQL updates the row that the first of the keys finds. The engine takes one key, so the others are probed before.
        let last = collisions.pop();
        let otherwise = self.counted(&insert, last.as_ref().map(|(key, _)| key.as_slice()), is_generated);
        let cases = collisions.iter().map(|(key, condition)| Case {
            probe: format!("SELECT 1 FROM {name} WHERE {condition} FOR UPDATE"),
            sql: self.counted(&insert, Some(key), is_generated),
        });
        Ok(Step::Choose { cases: cases.collect(), otherwise })
    }
}

fn in_collation_of(value: &Value, column: &orrery_types::catalog::Column) -> String {
    match value.class {
        Class::Text(_) => format!(
            "{} COLLATE {}",
            value.sql,
            quoted(column.declared.collation.as_deref().unwrap_or("default"))
        ),
        _ => value.sql.clone(),
    }
}

impl<'a> Translator<'a> {
    pub(super) fn insert(&mut self, insert: &ast::Insert) -> Result<Action> {
        let has_foreign_clause = insert.or.is_some()
            || insert.overwrite
            || insert.returning.is_some()
            || insert.overriding.is_some();
        refuse_if(
            has_foreign_clause || insert.partitioned.is_some() || insert.table_alias.is_some(),
            "this clause of INSERT",
        )?;
        let ast::TableObject::TableName(name) = &insert.table else { return Err(refusal(&insert.table)) };
        self.is_strict = true;
        let target = self.target(name, None)?;
        let table = target.table;
        let assigned = insert.assignments.iter().map(|assignment| match &assignment.target {
            ast::AssignmentTarget::ColumnName(name) => Ok(name),
            ast::AssignmentTarget::Tuple(_) => Err(refusal(assignment)),
        });
        let named = insert
            .columns
            .iter()
            .map(Ok)
            .chain(assigned)
            .map(|name| relation::ordinal(table, last_name(name?)?));
        let mut columns = named.collect::<Result<Vec<_>>>()?;
        if columns.is_empty() {
            columns = table.visible().map(|(ordinal, _)| ordinal).collect();
        }
        let conflict = self.conflict(insert, &target)?;
        let destination = Destination { target, columns, counter: relation::counter(table), conflict };
        let rows = match insert.source.as_deref() {
            None => {
                vec![self.row(&destination, insert.assignments.iter().map(|assignment| &assignment.value))?]
            }
            Some(query) => match &*query.body {
                SetExpr::Values(values) if query.limit_clause.is_none() => values
                    .rows
                    .iter()
                    .map(|row| self.row(&destination, row.content.iter()))
                    .collect::<Result<_>>()?,
                _ => return self.insert_query(&destination, query),
            },
        };
        self.insert_rows(&destination, &rows)
    }

    fn conflict(&mut self, insert: &ast::Insert, target: &Target<'a>) -> Result<Conflict> {
        let assignments = match &insert.on {
            None if insert.replace_into => {
                return self
                    .check_cascades(target.table, |key| Some(key.on_delete))
                    .map(|()| Conflict::Replace);
            }
            None => return Ok(if insert.ignore { Conflict::Ignore } else { Conflict::Fail }),
            Some(ast::OnInsert::DuplicateKeyUpdate(assignments)) => assignments,
            Some(other) => return Err(refusal(other)),
        };
        let mut scope =
            Scope { proposed: table_columns(target.table, "excluded"), ..Scope::of(target.relation.clone()) };
        if let Some(alias) = &insert.insert_alias {
            refuse_if(
                alias.col_aliases.as_ref().is_some_and(|names| !names.is_empty()),
                "aliases for the columns of the new row",
            )?;
            let name = last_name(&alias.row_alias)?.to_owned();
            scope.relations.push(Relation {
                name,
                alias: "excluded".to_owned(),
                columns: scope.proposed.clone(),
            });
        }
        let (mut assignments, counter) = (assignments.clone(), relation::counter(target.table));
        let mut tells_id = false;
        if let Some(column) = counter.map(|ordinal| &target.table.columns[ordinal].name) {
            let idiom = format!("{column} = last_insert_id({column})");
            let is_idiom = |assignment: &&mut ast::Assignment| {
                assignment.to_string().replace('`', "").eq_ignore_ascii_case(&idiom)
            };
            for assignment in assignments.iter_mut().filter(is_idiom) {
                (assignment.value, tells_id) = (Expr::Identifier(ast::Ident::with_quote('`', column)), true);
            }
        }
        let assignments =
            self.in_scope(scope, |translator| translator.assignments(target, &assignments, true))?;
        let moves_counter =
            !tells_id && counter.is_some_and(|ordinal| assignments.columns.contains(&ordinal));
        // A new row counts once, and a changed one twice.
        let (has_changed, unchanged) =
            (assignments.has_changed(target.table), u8::from(self.session.counts_found_rows));
        let weight = format!("CASE WHEN xmax = 0 THEN 1 WHEN {has_changed} THEN 2 ELSE {unchanged} END");
        Ok(Conflict::Update(Upsert { assignments: assignments.sql, weight, tells_id, moves_counter }))
    }

    fn row<'e>(
        &mut self,
        destination: &Destination<'_>,
        exprs: impl ExactSizeIterator<Item = &'e Expr>,
    ) -> Result<Row> {
        let table = destination.target.table;
        if exprs.len() == 0 {
            return Ok(vec![None; destination.columns.len()]);
        }
        check_count(exprs.len(), destination)?;
        let mut row = Vec::with_capacity(exprs.len());
        for (expr, &ordinal) in exprs.zip(&destination.columns) {
            let value = if is_default(expr) { None } else { Some(self.expression(expr)?) };
            let is_counter = Some(ordinal) == destination.counter;
            row.push(match value {
                Some(value) if is_counter && (value.class == Class::Null || self.draws_id(&value)) => None,
                Some(value) if is_counter => Some(match value.constant_integer() {
                    Some(id) => Value::integer(id),
                    None => self.id_or_next(&value, table)?,
                }),
                Some(value) => Some(self.stored(&value, table, &table.columns[ordinal])?),
                None => None,
            });
        }
        Ok(row)
    }

    fn draws_id(&self, value: &Value) -> bool {
        value.constant_integer() == Some(0) && !self.session.keeps_zero_ids()
    }

    /// A computed value for the AUTO_INCREMENT column, where NULL and 0 draw an id.
    fn id_or_next(&self, value: &Value, table: &Table) -> Result<Value> {
        let template = if self.session.keeps_zero_ids() {
            "coalesce(#0, nextval(#1))"
        } else {
            "coalesce(nullif(#0, 0), nextval(#1))"
        };
        let sequence = Value::new(self.sequence(table).unwrap_or_default(), Class::Other);
        Value::of(template, Class::Integer, &[&self.integer(value)?, &sequence])
    }

    fn insert_rows(&self, destination: &Destination<'_>, rows: &[Row]) -> Result<Action> {
        let table = destination.target.table;
        if matches!(destination.conflict, Conflict::Fail)
            && rows.iter().all(|row| destination.given_id(row).is_none())
        {
            let insert = Some(Insert::generating(destination.target.name.clone()));
            let translated = Translated { sql: destination.statement(rows), insert, ..Translated::default() };
            return Ok(Action::Common(Box::new(Command::Sql(translated))));
        }
        // A given id moves the counter for the rows after it, so rows with and without ids are inserted in turns.
        let mut steps = Vec::new();
        for run in rows
            .chunk_by(|row, next| destination.given_id(row).is_some() == destination.given_id(next).is_some())
        {
            let is_generated = destination.given_id(&run[0]).is_none();
            match destination.conflict {
                Conflict::Fail | Conflict::Ignore => steps.push(Step::Count(destination.counted(
                    &destination.statement(run),
                    None,
                    is_generated,
                ))),
                Conflict::Replace | Conflict::Update(_) => {
                    for row in run {
                        steps.push(destination.step_of_row(row)?);
                    }
                }
            }
            if !is_generated || destination.moves_counter() {
                let ids: Option<Vec<i64>> =
                    run.iter().map(|row| destination.given_id(row)?.constant_integer()).collect();
                let is_certain = matches!(destination.conflict, Conflict::Fail | Conflict::Replace);
                steps.extend(self.advance_counter(
                    table,
                    ids.and_then(|ids| ids.into_iter().max()).filter(|_| is_certain),
                ));
            }
        }
        let given_id = rows.last().and_then(|row| destination.given_id(row)?.constant_integer()).unwrap_or(0);
        let hides_ids =
            rows.iter().filter_map(|row| destination.given_id(row)).any(|id| id.constant().is_none());
        Ok(Action::Script(Script { steps, given_id, hides_ids, ..Script::default() }))
    }

    fn insert_query(&mut self, destination: &Destination<'_>, query: &ast::Query) -> Result<Action> {
        let table = destination.target.table;
        let rows = self.query(query)?;
        check_count(rows.columns.len(), destination)?;
        let (from, relation) = self.derived(rows, "");
        let values = relation.columns.iter().zip(&destination.columns).map(|(column, &ordinal)| {
            match Some(ordinal) == destination.counter {
                true => self.id_or_next(&column.value, table),
                false => self.stored(&column.value, table, &table.columns[ordinal]),
            }
        });
        let values = values.collect::<Result<Vec<_>>>()?;
        let insert = format!("{} SELECT {} FROM {from}", destination.head(), Value::list(&values, ", ").sql);
        let row = Vec::from_iter(values.into_iter().map(Some));
        let mut keys = match destination.conflict {
            Conflict::Replace => return Err(refusal("REPLACE … SELECT")),
            Conflict::Update(_) => destination.collisions(&row)?,
            Conflict::Fail | Conflict::Ignore => Vec::new(),
        };
        refuse_if(keys.len() > 1, "an upsert from a query into a table with several unique keys")?;
        let key = keys.pop().map(|(key, _)| key);
        let mut given = relation
            .columns
            .iter()
            .zip(&destination.columns)
            .filter(|(_, ordinal)| Some(**ordinal) == destination.counter);
        let is_generated = given.all(|(column, _)| column.value.class == Class::Null);
        let mut steps = vec![Step::Count(destination.counted(&insert, key.as_deref(), is_generated))];
        steps.extend(
            self.advance_counter(table, None).filter(|_| !is_generated || destination.moves_counter()),
        );
        Ok(Action::Script(Script { steps, hides_ids: !is_generated, ..Script::default() }))
    }

    /// The sequence of the AUTO_INCREMENT column, as an expression.
    fn sequence(&self, table: &Table) -> Option<String> {
        Some(sequence(&self.name_of(table), &table.columns[relation::counter(table)?].name))
    }

    /// Makes the next generated id greater than `largest`, or than all in the table.
    pub(super) fn advance_counter(&self, table: &Table, largest: Option<i64>) -> Option<Step> {
        Some(Step::Run(advance_counter(
            &self.name_of(table),
            &table.columns[relation::counter(table)?].name,
            largest,
        )))
    }
}

fn sequence(table: &str, column: &str) -> String {
    format!("pg_get_serial_sequence({}, {})", literal(table), literal(column))
}

/// The statement of [`Translator::advance_counter`], for a table's quoted name.
pub(super) fn advance_counter(table: &str, column: &str, largest: Option<i64>) -> String {
    let largest =
        largest.map_or_else(|| format!("max({}) FROM {table}", quoted(column)), |id| format!("{id}::bigint"));
    let sequence = sequence(table, column);
    format!(
        "SELECT setval({sequence}, id) FROM (SELECT {largest}) AS given(id) WHERE id > coalesce(pg_sequence_last_value({sequence}), 0)"
    )
}

/// The statement that makes `next` the next id, or else the first after those in the table.
pub(super) fn restart_counter(table: &str, column: &str, next: i64) -> String {
    let last = format!("greatest(max({}), {}, 0) FROM {table}", quoted(column), next - 1);
    format!(
        "SELECT setval({}, greatest(id, 1), id > 0) FROM (SELECT {last}) AS given(id)",
        sequence(table, column)
    )
}

fn check_count(count: usize, destination: &Destination<'_>) -> Result<()> {
    match count == destination.columns.len() {
        true => Ok(()),
        false => Err(Error::new(SqlState::SYNTAX_ERROR, "Column count doesn't match value count")),
    }
}
