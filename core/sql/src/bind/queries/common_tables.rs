//! The uses of a WITH query. It is put in place of each use, where that cannot be noticed. A volatile one that is used twice runs
//! once: as a part of the statement if it stands in the statement's own WITH, and otherwise as a subquery. One that depends
//! on an outer row is gathered into an array for each such row.

use super::from::{is_volatile, rename_fields};
use super::set_returning::SetPart;
use crate::bind::binder::Binder;
use crate::bind::state::{Cte, Level};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::{AggregateCall, Expr, Stage};
use orrery_parse::ast::{self, CommonTable, Name};
use orrery_plan::JoinKind;
use orrery_plan::logical::{ColumnId, FIRST_SUBQUERY_ROWS, Logical, Query};
use std::rc::Rc;
use std::sync::Arc;

/// Identifies a WITH query over several attempts to bind a statement, each of which parses the views anew.
#[derive(Clone, PartialEq)]
pub(crate) struct CteName {
    view: Option<u32>,
    name: String,
    at: u32,
}

/// The rows of a WITH query that runs once.
#[derive(Clone)]
pub(crate) struct SharedRows {
    source: RowSource,
    fields: Vec<orrery_plan::Field>,
    types: Vec<orrery_types::LogicalType>,
}

#[derive(Clone, Copy)]
enum RowSource {
    Subquery(usize),
    /// A column of the scope at this depth has them as an array.
    Gathered {
        depth: usize,
        column: ColumnId,
    },
}

impl Binder<'_> {
    /// The rows of a WITH query whose name stands at `at`.
    pub(crate) fn cte_query(&mut self, position: usize, at: u32) -> Result<Query> {
        self.shared.limits.governor.spend(self.ctes.len())?;
        let cte = self.ctes[position].clone();
        let Cte { definition, visible, outer_count, rows } = &*cte;
        if let Some(rows) = rows {
            return match rows.source {
                RowSource::Subquery(subquery) => {
                    Ok(self.working_rows(FIRST_SUBQUERY_ROWS + subquery, rows.fields.clone(), &rows.types))
                }
                RowSource::Gathered { depth, column } => {
                    let array = self.capture(depth, column, self.column_expr(column).ty(), &definition.name);
                    self.unnested(array, rows, at)
                }
            };
        }
        if let Some(query) = self.rows_of_part(definition)? {
            return Ok(query);
        }
        if let Some(query) = self.working_table(position, &Name { at, text: definition.name.text.clone() })? {
            return Ok(query);
        }
        // A recursive query sees its own name, the others only those before.
        let visible = if definition.recursive { position + 1 } else { *visible };
        // Nor does it see the queries between its definition and this use.
        let between = *outer_count..self.outer.len();
        let mut child = Binder {
            ctes: &mut self.ctes[..visible].to_vec(),
            hidden: &[self.hidden, &[between]].concat(),
            level: &mut Level::default(),
            nullable_outside_count: self.nullable_count,
            ..self.child()
        };
        let first_subquery = child.shared.statement.subqueries.len();
        let mut query = match definition.recursive {
            true => child.recursive_query(position, definition)?,
            false => child.query(&definition.query)?,
        };
        let mut subqueries = self.shared.statement.subqueries[first_subquery..].iter();
        if self.shared.with.uses.add(&definition.query) > 1
            && (is_volatile(&query.root) || subqueries.any(|subquery| is_volatile(&subquery.root)))
        {
            self.compute_once_next_time(definition, is_volatile(&query.root))?;
        }
        rename_fields(&mut query, &definition.name, &definition.columns)?;
        Ok(query)
    }

    /// Rows that the executor has at hand under a number.
    pub(crate) fn working_rows(
        &mut self,
        working: usize,
        fields: Vec<orrery_plan::Field>,
        types: &[orrery_types::LogicalType],
    ) -> Query {
        let output = Vec::from_iter(types.iter().map(|ty| self.typed_column(ty.clone())));
        Query { root: Logical::Working { working, columns: output.clone() }, output, fields }
    }

    /// Errors: 0A000, after which the statement is bound again if that can help.
    fn compute_once_next_time(&self, definition: &CommonTable, is_volatile_itself: bool) -> Result<()> {
        let uses = &self.shared.with.uses;
        if self.shared.with.own.iter().any(|own| Arc::ptr_eq(own, &definition.query)) {
            uses.repeat(&definition.query);
            return Err(used_twice(definition));
        }
        if self.is_correlated(definition) {
            // Only the WITH of a query is gathered, and not that of a recursive UNION. Released programs may use one whose volatile part is a subquery or a SQL function.
            return if is_volatile_itself && !uses.functions.calls_any() {
                Err(used_twice(definition))
            } else {
                Ok(())
            };
        }
        let is_news = match self.calls.last() {
            // Each call computes the rows anew.
            Some(frame) => uses.functions.call_from_now_on(frame.function),
            None => {
                let name = self.cte_name(definition);
                let is_news = !uses.computed_once.borrow().contains(&name);
                uses.computed_once.borrow_mut().extend(is_news.then_some(name));
                is_news
            }
        };
        if !is_news && !uses.needs_attempt.get() {
            return Err(used_twice(definition));
        }
        uses.needs_attempt.set(true);
        Ok(())
    }

    /// Makes a subquery of the WITH query that was defined last, if an earlier attempt has found that it must run once.
    /// Errors: 0A000 if it depends on an outer row.
    pub(crate) fn compute_once_if_needed(&mut self, definition: &CommonTable) -> Result<()> {
        let is_needed = self
            .shared
            .with
            .uses
            .computed_once
            .borrow()
            .iter()
            .any(|name| *name == self.cte_name(definition));
        if !is_needed
            || self.is_correlated(definition)
            || !self.calls.is_empty()
            || !self.shared.with.recursions.is_empty()
        {
            return Ok(());
        }
        let position = self.ctes.len() - 1;
        let all_outer = 0..self.outer.len();
        let bound = Binder { hidden: std::slice::from_ref(&all_outer), ..self.child() }
            .cte_query(position, definition.name.at);
        let query = bound.map_err(|error| match error.code() {
            SqlState::UNDEFINED_COLUMN | SqlState::UNDEFINED_TABLE => {
                self.shared.with.uses.correlated.borrow_mut().push(self.cte_name(definition));
                used_twice(definition)
            }
            _ => error,
        })?;
        let types = self.column_types(&query.output);
        let fields = query.fields.clone();
        Rc::make_mut(&mut self.ctes[position]).rows =
            Some(SharedRows { source: RowSource::Subquery(self.subquery(query)), fields, types });
        Ok(())
    }

    /// Binds the body of a query. Each of its WITH queries from `first` on that must run once for an outer row becomes the left side of a
    /// lateral join, whose one row has all its rows.
    pub(super) fn body_with_gathered_rows(&mut self, query: &ast::Query, first: usize) -> Result<Query> {
        let Some(position) =
            (first..self.ctes.len()).find(|&position| self.is_correlated(&self.ctes[position].definition))
        else {
            return self.query_body(query);
        };
        let at = self.ctes[position].definition.name.at;
        let rows = self.cte_query(position, at)?;
        let types = self.column_types(&rows.output);
        let (gathered, column) = self.gathered(rows.root, &rows.output, at)?;
        let source = RowSource::Gathered { depth: self.outer.len(), column };
        Rc::make_mut(&mut self.ctes[position]).rows = Some(SharedRows { source, fields: rows.fields, types });
        // The scope between has no names, so the body reaches the array only through the WITH query.
        let (_, bound) = self.inside(Rc::default(), Level::default(), |binder| {
            binder.body_with_gathered_rows(query, position + 1)
        });
        let (body, captures) = bound?;
        let args = captures.into_iter().map(|(parameter, value, _)| (parameter, value)).collect();
        let root = Logical::Apply {
            left: Box::new(gathered),
            right: Box::new(body.root),
            kind: JoinKind::Inner,
            on: Vec::new(),
            args,
        };
        Ok(Query { root, ..body })
    }

    /// One row, and its column, with an array of all rows of `input`.
    fn gathered(&mut self, input: Logical, columns: &[ColumnId], at: u32) -> Result<(Logical, ColumnId)> {
        let values = columns.iter().map(|&id| self.column_expr(id)).collect();
        let row = self.make_row(vec![String::new(); columns.len()], values, 0, at)?;
        let (function, args, ty) = self.aggregate("array_agg", vec![(row, at)], at)?;
        let call = AggregateCall {
            function,
            args,
            order_by: Vec::new(),
            distinct: false,
            filter: None,
            ty,
            position: at,
            stage: Stage::Whole,
        };
        let column = self.column(ty);
        Ok((
            Logical::Aggregate {
                input: Box::new(input),
                groups: Vec::new(),
                aggregates: vec![(column, call)],
            },
            column,
        ))
    }

    /// The inverse of [`Binder::gathered`].
    fn unnested(&mut self, array: Expr, rows: &SharedRows, at: u32) -> Result<Query> {
        let part = self.set_function("unnest", vec![(array, at)], at)?.pop();
        let SetPart { function, args, ty, .. } =
            part.ok_or_else(|| Error::internal("unnest gives no column"))?;
        let column = self.column(ty);
        let shape = Vec::from_iter(rows.types.iter().map(|field| (String::new(), field.ty)));
        let mut exprs = Vec::new();
        for (place, field) in rows.types.iter().enumerate() {
            exprs.push((
                self.typed_column(field.clone()),
                self.field_at(self.column_expr(column), &shape, place, at)?,
            ));
        }
        let output = exprs.iter().map(|(id, _)| *id).collect();
        let input = Box::new(Logical::Series { function, args, column, position: at });
        Ok(Query { root: Logical::Extend { input, exprs }, output, fields: rows.fields.clone() })
    }

    fn is_correlated(&self, definition: &CommonTable) -> bool {
        self.calls.is_empty()
            && self.shared.with.uses.correlated.borrow().contains(&self.cte_name(definition))
    }

    fn cte_name(&self, definition: &CommonTable) -> CteName {
        CteName {
            view: self.views.last().copied(),
            name: definition.name.text.clone(),
            at: definition.name.at,
        }
    }
}

fn used_twice(definition: &CommonTable) -> Error {
    Error::unsupported("a volatile WITH query used twice").at(definition.name.at)
}
