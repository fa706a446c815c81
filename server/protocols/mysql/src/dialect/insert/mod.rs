//! INSERT, with IGNORE or ON DUPLICATE KEY UPDATE, and REPLACE.

mod destination;

use super::from::{Relation, Scope, table_columns};
use super::relation::{self, last_name};
use super::update::{Target, is_default};
use super::value::Class;
use super::{Action, Script, Translator, refusal, refuse_if};
use crate::sql::{Command, Insert, Translated};
use destination::{Conflict, Destination, Row, Upsert};
use orrery_base::{Error, Result, SqlState};
use sqlparser::ast::{self, Expr, SetExpr};
use std::sync::Arc;

impl Translator<'_> {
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
        let table = &target.table.clone();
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
        let relation_count = self.relation_count;
        let conflict = self.conflict(insert, &target)?;
        let keeps_zero_ids = self.session.keeps_zero_ids();
        let destination = Arc::new(Destination {
            target,
            columns,
            counter: relation::counter(table),
            keeps_zero_ids,
            conflict,
            reads_tables: self.relation_count > relation_count,
        });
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
        if matches!(destination.conflict, Conflict::Fail)
            && rows.iter().all(|row| destination.given_id(row).is_none())
        {
            let insert = Some(Insert::generating(destination.target.name.clone()));
            let translated =
                Translated { sql: destination.statement(&rows), insert, ..Translated::default() };
            return Ok(Action::Common(Box::new(Command::Sql(translated))));
        }
        // A subquery may read the rows before its own, or the one that REPLACE deletes before it inserts.
        let steps = match matches!(destination.conflict, Conflict::Replace | Conflict::Update(_))
            && self.relation_count > relation_count
        {
            true => rows.into_iter().map(|row| destination.step_of_computed(row)).collect(),
            false => destination.steps(&rows)?,
        };
        Ok(Action::Script(Script { steps, ..Script::default() }))
    }

    fn conflict(&mut self, insert: &ast::Insert, target: &Target) -> Result<Conflict> {
        let assignments = match &insert.on {
            None if insert.replace_into => {
                return self
                    .check_cascades(&target.table, |key| Some(key.on_delete))
                    .map(|()| Conflict::Replace);
            }
            None => return Ok(if insert.ignore { Conflict::Ignore } else { Conflict::Fail }),
            Some(ast::OnInsert::DuplicateKeyUpdate(assignments)) => assignments,
            Some(other) => return Err(refusal(other)),
        };
        let mut scope = Scope {
            proposed: table_columns(&target.table, "excluded"),
            ..Scope::of(target.relation.clone())
        };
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
        let (mut assignments, counter) = (assignments.clone(), relation::counter(&target.table));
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
            (assignments.has_changed(&target.table), u8::from(self.session.counts_found_rows));
        let weight = format!("CASE WHEN xmax = 0 THEN 1 WHEN {has_changed} THEN 2 ELSE {unchanged} END");
        Ok(Conflict::Update(Upsert { assignments: assignments.sql, weight, tells_id, moves_counter }))
    }

    fn row<'e>(
        &mut self,
        destination: &Destination,
        exprs: impl ExactSizeIterator<Item = &'e Expr>,
    ) -> Result<Row> {
        let table = &destination.target.table;
        if exprs.len() == 0 {
            return Ok(vec![None; destination.columns.len()]);
        }
        check_count(exprs.len(), destination)?;
        let mut row = Vec::with_capacity(exprs.len());
        for (expr, &ordinal) in exprs.zip(&destination.columns) {
            let value = if is_default(expr) { None } else { Some(self.expression(expr)?) };
            let is_counter = Some(ordinal) == destination.counter;
            row.push(match value {
                Some(value) if is_counter => match value.constant_integer() {
                    Some(id) => destination.id(id),
                    None if value.class == Class::Null => None,
                    None => Some(self.integer(&value)?),
                },
                Some(value) => Some(self.stored(&value, table, &table.columns[ordinal])?),
                None => None,
            });
        }
        Ok(row)
    }

    fn insert_query(&mut self, destination: &Arc<Destination>, query: &ast::Query) -> Result<Action> {
        let table = &destination.target.table;
        let rows = self.query(query)?;
        check_count(rows.columns.len(), destination)?;
        let (from, relation) = self.derived(rows, "");
        let values = relation.columns.iter().zip(&destination.columns);
        let values =
            values.map(|(column, &ordinal)| self.stored(&column.value, table, &table.columns[ordinal]));
        let step = destination.step_of_query(values.collect::<Result<_>>()?, &from)?;
        Ok(Action::Script(Script { steps: vec![step], ..Script::default() }))
    }
}

fn check_count(count: usize, destination: &Destination) -> Result<()> {
    match count == destination.columns.len() {
        true => Ok(()),
        false => Err(Error::new(SqlState::SYNTAX_ERROR, "Column count doesn't match value count")),
    }
}
