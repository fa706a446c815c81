//! Computes the expressions of indexes for stored rows, which do not hold their values.

use std::borrow::Cow;

use orrery_base::{Error, Governor, Result};
use orrery_expr::functions::EvalContext;
use orrery_expr::{Expr, eval};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::columns::{array_of, datum_at, nulls_of};
use orrery_types::datum::Datum;

/// A table's virtual columns with their expressions, which depend on no setting.
#[derive(Clone, Default)]
pub struct VirtualColumns {
    columns: Vec<(usize, Option<Expr>)>,
    types: Vec<SqlType>,
}

impl VirtualColumns {
    /// `generated` has the table's generated columns by ordinal.
    pub fn new(table: &Table, generated: &[(usize, Expr)]) -> Self {
        let ordinals = (0..table.columns.len())
            .filter(|it| table.columns[*it].is_virtual && table.columns[*it].generated.is_some());
        let columns: Vec<_> = ordinals
            .map(|ordinal| (ordinal, generated.iter().find(|it| it.0 == ordinal).map(|it| it.1.clone())))
            .collect();
        VirtualColumns {
            types: if columns.is_empty() { Vec::new() } else { orrery_types::encode::types(table) },
            columns,
        }
    }

    /// The columns that they are computed from.
    pub(crate) fn inputs(&self) -> Vec<usize> {
        let mut ordinals = Vec::new();
        for expr in self.columns.iter().filter_map(|(_, expr)| expr.as_ref()) {
            expr.each_column(&mut |id| ordinals.push(id));
        }
        ordinals
    }

    /// Puts their values into decoded rows. Errors: what the expressions raise.
    pub fn fill(&self, rows: &mut [Vec<Datum>], governor: &Governor) -> Result<()> {
        for (ordinal, expr) in &self.columns {
            let expr =
                expr.as_ref().ok_or_else(|| Error::internal("a virtual column without its expression"))?;
            let (context, mut read) = (EvalContext::constant(0, 0, Default::default(), governor), Vec::new());
            expr.each_column(&mut |id| read.push(id));
            for rows in rows.chunks_mut(expr.rows_at_once().unwrap_or(usize::MAX)) {
                let mut columns = vec![nulls_of(SqlType::Bool, rows.len())?; self.types.len()];
                for &id in &read {
                    columns[id] = array_of(rows.iter().map(|row| &row[id]), self.types[id])?;
                }
                let values = eval::evaluate_array(expr, &columns, rows.len(), &context)?;
                for (at, row) in rows.iter_mut().enumerate() {
                    row[*ordinal] = datum_at(&*values, self.types[*ordinal], at)?;
                }
            }
        }
        Ok(())
    }

    /// [`VirtualColumns::fill`] for one row, outside any statement.
    pub fn complete(&self, mut row: Vec<Datum>) -> Result<Vec<Datum>> {
        self.fill(std::slice::from_mut(&mut row), &Governor::default()).map(|()| row)
    }

    /// [`VirtualColumns::fill`] for one row.
    pub fn filled<'r>(&self, row: &'r [Datum], governor: &Governor) -> Result<Cow<'r, [Datum]>> {
        let mut row = Cow::Borrowed(row);
        if !self.columns.is_empty() {
            self.fill(std::slice::from_mut(row.to_mut()), governor)?;
        }
        Ok(row)
    }
}
