//! The uses of a WITH query. It is put in place of each use, where that cannot be noticed. A volatile one that is used twice runs
//! once: as a part of the statement if it stands in the statement's own WITH, and otherwise as a subquery. One that depends
//! on an outer row runs once for each such row.

use super::from::{is_volatile, rename_fields};
use crate::bind::binder::Binder;
use crate::bind::state::{Cte, Level};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::{Expr, functions};
use orrery_parse::ast::{self, CommonTable, Name};
use orrery_plan::JoinKind;
use orrery_plan::logical::{ColumnId, FIRST_SUBQUERY_ROWS, Logical, Query};
use orrery_types::SqlType;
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
    working: usize,
    /// Set if it runs once for each outer row.
    run: Option<RunNumber>,
    fields: Vec<orrery_plan::Field>,
    /// The columns of the query itself.
    output: Vec<ColumnId>,
}

/// A column of the scope at this depth that differs for each outer row. A subquery that reads the rows depends on it, so that its
/// answer is not used again for other rows.
#[derive(Clone, Copy)]
struct RunNumber {
    depth: usize,
    column: ColumnId,
}

impl Binder<'_> {
    /// The rows of a WITH query whose name stands at `at`.
    pub(crate) fn cte_query(&mut self, position: usize, at: u32) -> Result<Query> {
        self.shared.limits.governor.spend(self.ctes.len())?;
        let cte = self.ctes[position].clone();
        let Cte { definition, visible, outer_count, rows } = &*cte;
        if let Some(SharedRows { working, run, fields, output }) = rows {
            if let Some(RunNumber { depth, column }) = *run {
                self.capture(depth, column, SqlType::Int8, &definition.name);
            }
            return Ok(self.working_rows(*working, fields.clone(), &self.column_types(output)));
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
            // Only the WITH of a query is shared in that way, and not that of a recursive UNION. Released programs may use one whose volatile part is a subquery or a SQL function.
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
        let output = query.output.clone();
        let fields = query.fields.clone();
        Rc::make_mut(&mut self.ctes[position]).rows = Some(SharedRows {
            working: FIRST_SUBQUERY_ROWS + self.subquery(query),
            run: None,
            fields,
            output,
        });
        Ok(())
    }

    /// Binds the body of a query, below a [`Logical::With`] for each WITH query from `first` on that must run once for an outer row.
    pub(super) fn body_with_shared_rows(&mut self, query: &ast::Query, first: usize) -> Result<Query> {
        let Some(position) =
            (first..self.ctes.len()).find(|&position| self.is_correlated(&self.ctes[position].definition))
        else {
            return self.query_body(query);
        };
        let Query { root: shared, output, fields } =
            self.cte_query(position, self.ctes[position].definition.name.at)?;
        self.shared.with.recursion_count += 1;
        let working = self.shared.with.recursion_count;
        let run = RunNumber { depth: self.outer.len(), column: self.column(SqlType::Int8) };
        Rc::make_mut(&mut self.ctes[position]).rows =
            Some(SharedRows { working, run: Some(run), fields, output: output.clone() });
        // The scope of the run's number has no names, so it hides nothing from the body.
        let (_, bound) = self.inside(Rc::default(), Level::default(), |binder| {
            binder.body_with_shared_rows(query, position + 1)
        });
        let (body, captures) = bound?;
        let columns = Vec::from_iter(body.output.iter().map(|&source| self.common_column(&[source])));
        let number =
            Expr::Call { function: &functions::EACH_ROW, args: Vec::new(), ty: SqlType::Int8, position: 0 };
        let root = Logical::Apply {
            left: Box::new(Logical::Extend {
                input: Box::new(Logical::one_row()),
                exprs: vec![(run.column, number)],
            }),
            right: Box::new(Logical::With {
                shared: Box::new((shared, output)),
                body: Box::new((body.root, body.output)),
                columns: columns.clone(),
                working,
            }),
            kind: JoinKind::Inner,
            on: Vec::new(),
            args: captures.into_iter().map(|(parameter, value, _)| (parameter, value)).collect(),
        };
        Ok(Query { root, output: columns, fields: body.fields })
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
