//! SET: the columns that an UPDATE or an ON CONFLICT gives new values, whole or in parts.

use crate::bind::expressions::expr::location;
use crate::bind::queries::scope::Scope;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::table_column;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, ExprKind};
use orrery_plan::logical::ColumnId;
use orrery_types::catalog::Table;
use std::rc::Rc;

impl DmlBinder<'_, '_> {
    /// The columns that SET names with their new values. Errors: 42703, 42601, 428C9, 42804.
    pub(crate) fn assignments(
        &mut self,
        table: &Table,
        seen: &Rc<Scope>,
        ids: &[ColumnId],
        assignments: &[ast::Assignment],
    ) -> Result<Vec<(usize, Expr)>> {
        let mut bound: Vec<(usize, Expr)> = Vec::with_capacity(assignments.len());
        // Columns whose parts are assigned to: one after the other, each to what the one before left.
        let mut in_parts: Vec<usize> = Vec::new();
        for ast::Assignment { column, part, value } in assignments {
            let ordinal = table_column(table, column)?;
            let definition = &table.columns[ordinal];
            let known = bound.iter().position(|known| known.0 == ordinal);
            let is_part = !part.is_empty();
            if known.is_some() && !(is_part && in_parts.contains(&ordinal)) {
                let message = format!("multiple assignments to same column \"{}\"", column.text);
                return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(column.at));
            }
            let value = if matches!(value.kind, ExprKind::Default) && !is_part {
                self.binder.default_value(definition)?
            } else {
                if definition.generated.is_some() || definition.identity.is_some_and(|it| it.always) {
                    let message = format!("column \"{}\" can only be updated to DEFAULT", definition.name);
                    return Err(Error::new(SqlState::GENERATED_ALWAYS, message).at(column.at));
                }
                let at = location(value);
                let value = if is_part {
                    in_parts.push(ordinal);
                    let before = match known {
                        Some(known) => bound.remove(known).1,
                        None => Expr::Column { id: ids[ordinal], ty: definition.ty },
                    };
                    let value = self.part_value(seen, value)?;
                    self.with_part(seen, column, before, part, value)?
                } else {
                    self.binder.expr(seen, value)?
                };
                self.binder.coerce_assignment(value, &definition.name, definition.assigned(), at)?
            };
            bound.push((ordinal, value));
        }
        Ok(bound)
    }
}
