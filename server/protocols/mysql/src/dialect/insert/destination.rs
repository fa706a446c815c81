//! The steps that put translated rows into a table.

use crate::dialect::from::numbers;
use crate::dialect::relation::{self, column_list};
use crate::dialect::update::{Target, counted};
use crate::dialect::value::{Class, Value, quoted};
use crate::dialect::{Case, Step, refusal};
use orrery_base::Result;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The values of a row, in the order of the statement's columns. `None` is the column's default.
pub(super) type Row = Vec<Option<Value>>;

/// What all rows of a statement share.
pub(super) struct Destination {
    pub(super) target: Target,
    /// The ordinals of the columns that get values.
    pub(super) columns: Vec<usize>,
    /// The ordinal of the AUTO_INCREMENT column.
    pub(super) counter: Option<usize>,
    /// `NO_AUTO_VALUE_ON_ZERO`
    pub(super) keeps_zero_ids: bool,
    pub(super) conflict: Conflict,
    /// The assignments of an upsert have a subquery, which must see the rows before its own.
    pub(super) reads_tables: bool,
}

/// What becomes of a row whose key is taken.
pub(super) enum Conflict {
    Fail,
    Ignore,
    Replace,
    Update(Upsert),
}

pub(super) struct Upsert {
    /// The SET clause.
    pub(super) assignments: String,
    /// That of a row in the count.
    pub(super) weight: String,
    /// `id = LAST_INSERT_ID(id)` asks for the id of the row that was found.
    pub(super) tells_id: bool,
    pub(super) moves_counter: bool,
}

impl Destination {
    fn value<'r>(&self, row: &'r Row, ordinal: usize) -> Option<&'r Value> {
        row[self.columns.iter().position(|column| *column == ordinal)?].as_ref()
    }

    pub(super) fn given_id<'r>(&self, row: &'r Row) -> Option<&'r Value> {
        self.value(row, self.counter?)
    }

    fn moves_counter(&self) -> bool {
        matches!(&self.conflict, Conflict::Update(upsert) if upsert.moves_counter)
    }

    fn head(&self, columns: &[usize]) -> String {
        format!(
            "INSERT INTO {} AS {} ({})",
            self.target.name,
            self.target.relation.alias,
            column_list(&self.target.table, columns)
        )
    }

    pub(super) fn statement(&self, rows: &[Row]) -> String {
        let mut sql = self.head(&self.columns) + " VALUES ";
        for (index, row) in rows.iter().enumerate() {
            let values = row.iter().map(|value| value.as_ref().map_or("DEFAULT", |value| &value.sql));
            sql.extend([if index == 0 { "(" } else { ", (" }, &Vec::from_iter(values).join(", "), ")"]);
        }
        sql
    }

    /// The SQL of a [`Step::Count`] for an INSERT. `key` is the one on which an upsert updates.
    fn counted(&self, insert: &str, key: Option<&[usize]>, is_generated: bool) -> String {
        let table = &self.target.table;
        let own =
            self.counter.map_or("NULL::bigint".to_owned(), |ordinal| quoted(&table.columns[ordinal].name));
        let (id, given) = if is_generated { (own.as_str(), "NULL") } else { ("NULL", own.as_str()) };
        match (&self.conflict, key) {
            (Conflict::Update(upsert), Some(key)) => {
                let weight = &upsert.weight;
                let found = if upsert.tells_id { &own } else { "NULL" };
                counted(
                    &format!(
                        "{insert} ON CONFLICT ({}) DO UPDATE SET {}",
                        column_list(table, key),
                        upsert.assignments
                    ),
                    &format!(
                        "{weight}, CASE WHEN xmax = 0 THEN {id}::bigint ELSE {found} END, \
                         CASE WHEN xmax = 0 THEN {given}::bigint WHEN {weight} = 2 THEN {own} END"
                    ),
                )
            }
            (Conflict::Ignore | Conflict::Replace, _) => {
                counted(&format!("{insert} ON CONFLICT DO NOTHING"), &format!("1, {id}, {given}"))
            }
            _ => counted(insert, &format!("1, {id}, {given}")),
        }
    }

    /// For each unique key that the row may share with another: its columns, and the condition for that other row.
    fn collisions(&self, row: &Row) -> Result<Vec<(Vec<usize>, String)>> {
        let (table, mut collisions) = (&self.target.table, Vec::new());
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

    /// The steps of an upsert. Rows that can only collide on one key, and not with each other, go in one statement.
    fn steps_of_upsert(&self, rows: &[Row]) -> Result<Vec<Step>> {
        let one_by_one = rows.iter().map(|row| self.step_of_row(row)).collect::<Result<Vec<_>>>()?;
        let mut keys = BTreeSet::new();
        for row in rows {
            keys.extend(self.collisions(row)?.into_iter().map(|(key, _)| key));
        }
        if rows.len() == 1 || keys.len() != 1 || self.moves_counter() || self.reads_tables {
            return Ok(one_by_one);
        }
        let key = keys.pop_first().expect("there is one");
        let tuples =
            Vec::from_iter(rows.iter().filter_map(|row| Some(format!("({})", self.key_values(row, &key)?))));
        let obstacle = has_duplicates(&format!("VALUES {}", tuples.join(", ")), key.len());
        let at_once = self.counted(&self.statement(rows), Some(&key), self.given_id(&rows[0]).is_none());
        Ok(vec![unless(&obstacle, vec![Step::Count(at_once)], one_by_one)])
    }

    /// A row's values for a key, as a list. `None` if it leaves one to the default.
    fn key_values(&self, row: &Row, key: &[usize]) -> Option<String> {
        let part = |&ordinal: &usize| {
            Some(in_collation_of(self.value(row, ordinal)?, &self.target.table.columns[ordinal]))
        };
        Some(key.iter().map(part).collect::<Option<Vec<_>>>()?.join(", "))
    }

    /// The value of a given id. `None` if it asks for a new one.
    pub(super) fn id(&self, id: i64) -> Option<Value> {
        (id != 0 || self.keeps_zero_ids).then(|| Value::integer(id))
    }

    /// The steps that insert rows. A given id moves the counter for the rows after it, so rows with and without ids go in turns.
    pub(super) fn steps(self: &Arc<Self>, rows: &[Row]) -> Result<Vec<Step>> {
        let kind = |row: &Row| self.given_id(row).map(|id| id.constant().is_some());
        let mut steps = Vec::new();
        for run in rows.chunk_by(|row, next| kind(row) == kind(next)) {
            let is_generated = self.given_id(&run[0]).is_none();
            if !is_generated && kind(&run[0]) == Some(false) {
                // The id is computed first, since NULL and 0 ask for a new one.
                steps.extend(run.iter().map(|row| self.step_of_computed(row.clone())));
                continue;
            }
            match self.conflict {
                Conflict::Fail | Conflict::Ignore => {
                    steps.push(Step::Count(self.counted(&self.statement(run), None, is_generated)))
                }
                Conflict::Replace => {
                    for row in run {
                        steps.push(self.step_of_row(row)?);
                    }
                }
                Conflict::Update(_) => steps.extend(self.steps_of_upsert(run)?),
            }
            let ids = run.iter().filter_map(|row| self.given_id(row)?.constant_integer());
            if !is_generated || self.moves_counter() {
                let is_certain = matches!(self.conflict, Conflict::Fail | Conflict::Replace);
                steps.extend(self.target.advance_counter(ids.max().filter(|_| is_certain)));
            }
        }
        Ok(steps)
    }

    /// A value that a query has given as a text.
    fn read(&self, text: Option<&str>, ordinal: usize) -> Option<Value> {
        match Some(ordinal) == self.counter {
            true => self.id(text?.parse().expect("the id was cast to an integer")),
            // A constant without a cast takes the type of its column.
            false => Some(text.map_or_else(Value::null, Value::text)),
        }
    }

    /// Computes the values of a row before anything is changed for it.
    pub(super) fn step_of_computed(self: &Arc<Self>, row: Row) -> Step {
        let text =
            |value: &Option<Value>| format!("{}::text", value.as_ref().map_or("NULL", |value| &value.sql));
        let query = format!("SELECT {}", Vec::from_iter(row.iter().map(text)).join(", "));
        let destination = self.clone();
        Step::then(query, move |computed| {
            let places = row.iter().zip(&computed[0]).zip(&destination.columns);
            let values = places.map(|((value, text), &ordinal)| {
                value.as_ref().and_then(|_| destination.read(text.as_deref(), ordinal))
            });
            destination.steps(&[values.collect()])
        })
    }

    /// The step of INSERT … SELECT. It is one statement, unless a row may depend on those before it.
    pub(super) fn step_of_query(self: &Arc<Self>, values: Vec<Value>, from: &str) -> Result<Step> {
        let is_drawn =
            |value: &Value, ordinal: usize| Some(ordinal) == self.counter && value.class == Class::Null;
        let row = Row::from_iter(
            values
                .iter()
                .zip(&self.columns)
                .map(|(value, &ordinal)| (!is_drawn(value, ordinal)).then(|| value.clone())),
        );
        let one_by_one = self.step_of_each_row(&values, from);
        let mut keys = match self.conflict {
            Conflict::Replace => return Ok(one_by_one),
            Conflict::Update(_) => self.collisions(&row)?,
            Conflict::Fail | Conflict::Ignore => Vec::new(),
        };
        if keys.len() > 1 || self.moves_counter() {
            return Ok(one_by_one);
        }
        let key = keys.pop().map(|(key, _)| key);
        let given = self.given_id(&row);
        let mut obstacles = Vec::from_iter(
            given.map(|id| format!("EXISTS (SELECT FROM {from} WHERE coalesce({}, 0) = 0)", id.sql)),
        );
        if let Some(key) = &key {
            let parts = self.key_values(&row, key).expect("the row may collide on the key");
            obstacles.push(has_duplicates(&format!("SELECT {parts} FROM {from}"), key.len()));
        }
        let (ordinals, selected): (Vec<usize>, Vec<Value>) = self
            .columns
            .iter()
            .zip(&row)
            .filter_map(|(ordinal, value)| Some((*ordinal, value.clone()?)))
            .unzip();
        if ordinals.is_empty() {
            return Ok(one_by_one);
        }
        let insert =
            format!("{} SELECT {} FROM {from}", self.head(&ordinals), Value::list(&selected, ", ").sql);
        let mut at_once = vec![Step::Count(self.counted(&insert, key.as_deref(), given.is_none()))];
        if obstacles.is_empty() {
            return Ok(at_once.remove(0));
        }
        at_once.extend(given.and_then(|_| self.target.advance_counter(None)));
        Ok(unless(&obstacles.join(" OR "), at_once, vec![one_by_one]))
    }

    /// Inserts the rows of a query as if they had been written out.
    fn step_of_each_row(self: &Arc<Self>, values: &[Value], from: &str) -> Step {
        let texts = Vec::from_iter(values.iter().map(|value| format!("{}::text", value.sql)));
        let destination = self.clone();
        Step::then(format!("SELECT {} FROM {from}", texts.join(", ")), move |rows| {
            let value =
                |(text, &ordinal): (&Option<String>, &usize)| destination.read(text.as_deref(), ordinal);
            let row = |texts: &Vec<Option<String>>| {
                Row::from_iter(texts.iter().zip(&destination.columns).map(value))
            };
            destination.steps(&Vec::from_iter(rows.iter().map(row)))
        })
    }
}

/// A step that takes the `usual` steps, unless a condition holds.
fn unless(condition: &str, usual: Vec<Step>, otherwise: Vec<Step>) -> Step {
    Step::then(format!("SELECT ({condition})::text"), move |answer| {
        Ok(if answer[0][0].as_deref() == Some("true") { otherwise.clone() } else { usual.clone() })
    })
}

/// The condition that a query gives a row twice.
fn has_duplicates(query: &str, column_count: usize) -> String {
    let names = numbers(column_count);
    format!("EXISTS (SELECT FROM ({query}) AS keys({names}) GROUP BY {names} HAVING count(*) > 1)")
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
