//! JSON_TABLE: a scan of [`ROWS`], with an expression for each column above it.

use super::queries::Answer;
use super::{constant, is_json};
use crate::bind::binder::Binder;
use crate::bind::expressions::composite::row_of;
use crate::bind::expressions::expr::ExprBinder;
use crate::bind::expressions::logical_types::Typed;
use crate::bind::queries::from_functions::Columns;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::sql_json::{CELL_OUTCOME, CELL_VALUE, ROWS};
use orrery_parse::ast::{self, FunctionCall, JsonColumn, JsonFormat, JsonInput, JsonQuery, JsonRows, Name};
use orrery_plan::SeriesCall;
use orrery_plan::logical::{ColumnId, Logical};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::jsonpath::clauses::QueryKind;
use std::collections::BTreeSet;
use std::rc::Rc;

/// PostgreSQL's limit on columns. Here it holds for paths too, so that the plan fits a row value.
const ENTRY_COUNT_MAX: usize = 1664;

/// What the walk over the COLUMNS clauses collects.
struct Table<'t> {
    trees: &'t [ast::Expr],
    /// The column of the scan.
    row: Expr,
    /// See [`ROWS`].
    plan: Vec<Datum>,
    /// Columns and paths share their names.
    names: BTreeSet<&'t str>,
    path_count: usize,
    columns: Columns,
    exprs: Vec<(ColumnId, Expr)>,
}

impl<'t> Table<'t> {
    fn add_name(&mut self, name: &'t Name) -> Result<()> {
        if self.names.insert(&name.text) {
            return Ok(());
        }
        let message = format!("duplicate JSON_TABLE column or path name: {}", name.text);
        Err(Error::new(SqlState::DUPLICATE_ALIAS, message).at(name.at))
    }

    /// The cell of the next column.
    fn next_cell(&self, ty: SqlType, position: u32) -> Answer {
        let args = vec![self.row.clone(), constant(self.columns.len() as i32)];
        Answer {
            value: Expr::Call { function: &CELL_VALUE, args: args.clone(), ty, position },
            outcome: Expr::Call { function: &CELL_OUTCOME, args, ty: SqlType::Int4, position },
        }
    }
}

impl Binder<'_> {
    pub(crate) fn json_table(
        &mut self,
        call: &FunctionCall,
        input: &JsonInput,
        rows: &JsonRows,
        raises_errors: bool,
    ) -> Result<(Logical, Columns)> {
        let row = self.column(SqlType::Bytea);
        let mut table = Table {
            trees: &call.args,
            row: self.column_expr(row),
            plan: Vec::new(),
            names: BTreeSet::new(),
            path_count: 0,
            columns: Vec::new(),
            exprs: Vec::new(),
        };
        let input = self.in_clause("functions in FROM", |binder| {
            let scope = Rc::default();
            let mut binder = binder.in_scope(&scope);
            binder.add_json_rows(&mut table, rows)?;
            binder.json_input(&call.args, input)
        })?;
        let plan = row_of(table.plan.into_iter().map(|entry| (String::new(), entry)).collect());
        let is_unicode = Expr::bool(self.catalog.locale.rules.has_unicode_classes);
        let args = [constant(plan), Expr::bool(raises_errors), is_unicode].into_iter().chain(input).collect();
        let scan = Logical::series(SeriesCall { function: Some(&ROWS), args, position: call.name.at }, row);
        Ok((Logical::Extend { input: Box::new(scan), exprs: table.exprs }, table.columns))
    }
}

impl ExprBinder<'_, '_> {
    fn add_json_rows<'t>(&mut self, table: &mut Table<'t>, rows: &'t JsonRows) -> Result<()> {
        let JsonRows { path, name, columns, nested } = rows;
        let path = &table.trees[*path];
        table.path_count += 1;
        if table.path_count.max(table.columns.len() + columns.len()) > ENTRY_COUNT_MAX {
            let message = format!("JSON_TABLE can have at most {ENTRY_COUNT_MAX} columns and as many paths");
            return Err(Error::new(SqlState::TOO_MANY_COLUMNS, message).at(path.at));
        }
        if let Some(name) = name {
            table.add_name(name)?;
        }
        table.plan.extend([self.constant_path(path)?, Datum::Int4(columns.len() as i32)]);
        for JsonColumn { name, query } in columns {
            table.add_name(name)?;
            let Typed { expr, domain } = match query {
                Some(query) => self.json_column(table, query, name.at)?,
                None => {
                    table.plan.push(Datum::Null);
                    table.next_cell(SqlType::Int4, name.at).value.into()
                }
            };
            let id = self.binder.column_in_domain(&expr, domain);
            table.columns.push((name.text.clone(), id, expr.ty()));
            table.exprs.push((id, expr));
        }
        table.plan.push(Datum::Int4(nested.len() as i32));
        nested.iter().try_for_each(|rows| self.add_json_rows(table, rows))
    }

    fn json_column(&mut self, table: &mut Table<'_>, query: &JsonQuery, at: u32) -> Result<Typed> {
        let declared = query.returning.as_ref().expect("the parser gives each column a type");
        let meant = self.binder.json_output(declared, at)?;
        let holds_json = is_json(meant.ty)
            || matches!(meant.ty.layout(), SqlType::Array(_) | SqlType::Record(_))
            || declared.format != JsonFormat::Unspecified
            || query.wrapper.is_some()
            || query.omits_quotes.is_some();
        let kind = if query.kind == QueryKind::Value && holds_json { QueryKind::Query } else { query.kind };
        let output = self.binder.query_output(query, kind, meant, at)?;
        let path = self.constant_path(&table.trees[query.path])?;
        table.plan.extend([path, output.options.encode(), output.target.clone()]);
        self.with_behaviors(table.trees, query, table.next_cell(output.meant.ty.layout(), at), &output)
    }

    fn constant_path(&mut self, tree: &ast::Expr) -> Result<Datum> {
        match self.json_path(tree)? {
            Expr::Literal { value, .. } => Ok(value),
            _ => Err(Error::internal("a path of JSON_TABLE is no constant")),
        }
    }
}
