//! `old` and `new`, as RETURNING and rules see them. Their columns are placeholders for values over the statement's own columns.

use crate::bind::binder::Binder;
use crate::bind::null;
use crate::bind::queries::scope::{Scope, ScopeColumn, Source, SourceColumn};
use orrery_base::Result;
use orrery_expr::Expr;
use orrery_parse::ast::Name;
use orrery_plan::logical::ColumnId;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::rc::Rc;

/// A scope, and the values of the placeholders in it.
#[derive(Default)]
pub(super) struct RowAliases {
    pub(super) scope: Scope,
    pub(super) values: BTreeMap<ColumnId, Expr>,
}

impl RowAliases {
    /// Adds a row with columns like these, which only qualified names find. Where `exists` is false, the row and its columns are NULL.
    /// Returns the placeholders of the columns.
    pub(super) fn add(
        &mut self,
        binder: &mut Binder<'_>,
        name: &Name,
        columns: &[ScopeColumn],
        values: Vec<Expr>,
        exists: &Expr,
    ) -> Result<Vec<ColumnId>> {
        assert_eq!(columns.len(), values.len(), "each column of a row has a value");
        let shown: Rc<str> = name.text.as_str().into();
        let mut ids = Vec::with_capacity(columns.len());
        for (column, value) in columns.iter().zip(&values) {
            let id = binder.common_column(&[column.id]);
            let source = Source { range: name.at, ..column.source };
            self.scope.columns.push(ScopeColumn {
                table: Some(shown.clone()),
                id,
                merged: true,
                source,
                ..column.clone()
            });
            self.values.insert(id, null_unless(exists, value.clone()));
            ids.push(id);
        }
        let relation = match columns.first().map(|column| column.source.column) {
            Some(SourceColumn::Attribute { of, .. }) => of,
            _ => 0,
        };
        let row = binder.make_row(
            columns.iter().map(|column| column.name.to_string()).collect(),
            values,
            relation,
            0,
        )?;
        let whole = self.add_value(binder, row, exists);
        self.scope.row_values.push((shown.clone(), whole));
        self.scope.ranges.push((shown.clone(), name.at));
        self.scope.tables.push(shown);
        Ok(ids)
    }

    /// Returns a placeholder for a value that is NULL where `exists` is false.
    pub(super) fn add_value(&mut self, binder: &mut Binder<'_>, value: Expr, exists: &Expr) -> ColumnId {
        let id = binder.column(value.ty());
        self.values.insert(id, null_unless(exists, value));
        id
    }

    /// Puts the values in place of their placeholders.
    pub(super) fn resolve(&self, expr: Expr) -> Expr {
        expr.replace_columns(&|id| self.values.get(&id).cloned())
    }
}

fn null_unless(exists: &Expr, value: Expr) -> Expr {
    let ty = value.ty();
    match exists {
        Expr::Literal { value: Datum::Bool(true), .. } => value,
        Expr::Literal { .. } => null(ty),
        _ => Expr::Case { branches: vec![(exists.clone(), value)], otherwise: Box::new(null(ty)), ty },
    }
}
