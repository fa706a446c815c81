//! `xmin`. Rows do not keep the transaction that wrote them, so it is a hash of the row's values. That serves optimistic locking, but it
//! has no order, and [`super::xmin_order`] refuses the uses that need one.

use crate::bind::expressions::expr::{ExprBinder, Located};
use crate::bind::queries::scope::{SourceColumn, StoredTable};
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::row_identity::{AGE_OF_VERSION, ROW_VERSION};
use orrery_parse::ast::Name;
use orrery_types::{Reg, SqlType};

impl ExprBinder<'_, '_> {
    /// Errors: 42501 unless the whole table may be read; 0A000 in a table's own definition.
    pub(super) fn row_version(&mut self, stored: &StoredTable, name: &Name) -> Result<Expr> {
        let catalog = self.binder.catalog;
        let scope = self.scope;
        let is_of_table = self.binder.is_in_definition() || !self.binder.reading.inlining.allows_subqueries();
        let Some(table) = catalog.table_by_id(stored.id).filter(|_| !is_of_table) else {
            return Err(Error::unsupported("xmin in this place").at(name.at));
        };
        self.binder.access().require_read(stored.id)?;
        self.binder.shared.keys.reads_xmin = true;
        let mut args = vec![Expr::bool(stored.nullable.is_some())];
        for column in scope.columns.iter().filter(|column| column.table.as_ref() == Some(&stored.name)) {
            // Generated columns follow from the others.
            if !matches!(column.source.column, SourceColumn::Attribute { place, .. } if table.columns[place as usize].generated.is_some())
            {
                self.binder.read_column(column.id)?;
                args.push(self.binder.column_expr(column.id));
            }
        }
        Ok(Expr::Call { function: &ROW_VERSION, args, ty: SqlType::Reg(Reg::Oid), position: name.at })
    }
}

/// `age(xmin)`. `None`: the argument is something else.
pub(crate) fn age_of_xmin((argument, at): &Located) -> Option<Expr> {
    is_xmin(argument).then(|| Expr::Call {
        function: &AGE_OF_VERSION,
        args: vec![argument.clone()],
        ty: SqlType::Int4,
        position: *at,
    })
}

fn is_xmin(mut expr: &Expr) -> bool {
    while let Expr::Cast { input, .. } = expr {
        expr = input;
    }
    matches!(expr, Expr::Call { function, .. } if std::ptr::eq(*function, &ROW_VERSION))
}
