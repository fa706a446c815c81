//! UPDATE … FROM and DELETE … USING: rows of the table beside rows of others.

use crate::bind::queries::scope::Scope;
use crate::bind::queries::select::ranking;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::TableScope;
use orrery_base::Result;
use orrery_expr::{Expr, WindowFunction};
use orrery_parse::ast;
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_plan::{Field, JoinKind};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::rc::Rc;

/// What stands in UPDATE's FROM or DELETE's USING.
pub(crate) struct FromClause {
    pub(crate) root: Logical,
    /// The columns of the table that changes, then these.
    pub(crate) scope: Rc<Scope>,
    pub(crate) has_outer_join: bool,
}

impl DmlBinder<'_, '_> {
    /// The items of UPDATE's FROM or DELETE's USING, and what the statement's clauses see with them.
    pub(crate) fn joined_tables(
        &mut self,
        scope: &TableScope,
        items: &[ast::TableExpr],
    ) -> Result<Option<FromClause>> {
        let Some(first) = items.first() else { return Ok(None) };
        let (root, own) = self.binder.bind_from_list(items)?;
        let joined = (*scope.scope).clone().join((*own).clone(), first.at())?;
        Ok(Some(FromClause {
            root,
            scope: Rc::new(joined),
            has_outer_join: items.iter().any(has_outer_join),
        }))
    }

    /// The rows of the table that some row beside it goes with, each once, with one such row. The column counts those rows.
    pub(crate) fn once_each(
        &mut self,
        target: Logical,
        other: Logical,
        on: Vec<Expr>,
        key: Option<Vec<ColumnId>>,
    ) -> Result<(Logical, Option<ColumnId>)> {
        let (left, right) = (Box::new(target), Box::new(other));
        let root = Logical::Join { left, right, kind: JoinKind::Inner, on };
        // A view's triggers fire for each match.
        let Some(key) = key else { return Ok((root, None)) };
        let number = self.binder.column(SqlType::Int8);
        let count = self.binder.column(SqlType::Int8);
        let count_rows = orrery_expr::functions::aggregates("count")
            .iter()
            .find(|function| function.args.is_empty())
            .expect("count(*) is built in");
        let calls = vec![
            (number, ranking(WindowFunction::RowNumber)),
            (count, ranking(WindowFunction::Aggregate(count_rows))),
        ];
        let (input, order) = (Box::new(root), Vec::new());
        let root = Logical::Window { input, partition: key, order, calls, row_limit: None };
        let one = Expr::Literal { value: Datum::Int8(1), ty: SqlType::Int8 };
        let is_first = self.binder.operator("=", vec![(self.binder.column_expr(number), 0), (one, 0)], 0)?;
        Ok((Logical::Filter { input: Box::new(root), predicates: vec![is_first] }, Some(count)))
    }

    /// Computes the new values after the row, and says where they stand.
    pub(crate) fn append_new_values(
        &mut self,
        root: Logical,
        assignments: Vec<(usize, Expr)>,
        output: &mut Vec<ColumnId>,
    ) -> (Logical, Vec<(usize, Expr)>) {
        let mut exprs = Vec::with_capacity(assignments.len());
        let mut placed = Vec::with_capacity(assignments.len());
        for (ordinal, value) in assignments {
            let (id, ty) = (self.binder.column_of(&value), value.ty());
            // The row's key is no column of the values' input.
            placed.push((ordinal, Expr::Column { id: output.len() - 1, ty }));
            output.push(id);
            exprs.push((id, value));
        }
        if exprs.is_empty() {
            return (root, placed);
        }
        (Logical::Extend { input: Box::new(root), exprs }, placed)
    }

    /// Makes an expression read by position: the table's row, then the columns of `output` from `first_extra` on. It adds those that
    /// are missing there.
    pub(super) fn place(
        &self,
        expr: &mut Expr,
        scope: &TableScope,
        output: &mut Vec<ColumnId>,
        first_extra: usize,
    ) {
        let expanded = scope.expanded(std::mem::replace(expr, Expr::bool(true)));
        expanded.each_column(&mut |id| {
            if !scope.ids.contains(&id) && !output[first_extra..].contains(&id) {
                output.push(id);
            }
        });
        *expr = expanded.replace_columns(&|id| {
            let position = scope.ids.iter().chain(&output[first_extra..]).position(|known| *known == id)?;
            Some(Expr::Column { id: position, ty: self.binder.shared.statement.columns[id].ty })
        });
    }

    /// The source of a change. `fields` are those of its first columns, and the others have no names.
    pub(super) fn source_query(&self, root: Logical, output: Vec<ColumnId>, mut fields: Vec<Field>) -> Query {
        let unnamed = &output[fields.len()..];
        fields.extend(
            unnamed
                .iter()
                .map(|id| Field { name: String::new(), ty: self.binder.shared.statement.columns[*id].ty }),
        );
        Query { root, output, fields }
    }
}

pub(super) fn has_outer_join(item: &ast::TableExpr) -> bool {
    match item {
        ast::TableExpr::Join { left, right, kind, .. } => {
            !matches!(kind, ast::JoinKind::Inner | ast::JoinKind::Cross)
                || has_outer_join(left)
                || has_outer_join(right)
        }
        ast::TableExpr::Aliased { inner, .. } => has_outer_join(inner),
        _ => false,
    }
}
