//! How what is sorted is compared: `json` has no equality and no order, and enums go by their labels' places, not by their texts.

use crate::bind::binder::Binder;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_plan::logical::{ColumnId, ColumnInfo, Logical, Query};
use orrery_types::SqlType;

fn has_order(ty: SqlType) -> bool {
    match ty.element().unwrap_or(ty) {
        SqlType::TextBacked(kind) => kind.has_order(),
        other => other != SqlType::Json,
    }
}

fn missing(what: &str, ty: SqlType) -> Error {
    let message = format!("could not identify {what} operator for type {}", ty.base_name());
    Error::new(SqlState::UNDEFINED_FUNCTION, message)
}

fn equal(ty: SqlType) -> Result<()> {
    if has_order(ty) { Ok(()) } else { Err(missing("an equality", ty)) }
}

fn ordered(ty: SqlType) -> Result<()> {
    if has_order(ty) { Ok(()) } else { Err(missing("an ordering", ty)) }
}

/// Looks at all keys of groups, sorts and the like. Errors: 42883.
fn check(columns: &[ColumnInfo], root: &Logical) -> Result<()> {
    let ty = |id: &ColumnId| columns[*id].ty;
    match root {
        Logical::Recursive { columns, distinct: Some(count), .. } => {
            columns[..*count].iter().try_for_each(|id| equal(ty(id)))?;
        }
        Logical::Distinct { columns, .. } => {
            columns.iter().try_for_each(|id| equal(ty(id)))?;
        }
        Logical::Aggregate { groups, aggregates, .. } => {
            groups.iter().try_for_each(|(_, group)| equal(group.ty()))?;
            for (_, call) in aggregates {
                if call.distinct {
                    // What was made JSON for the aggregate is compared as it was written, which follows the arguments.
                    let is_converted =
                        call.function.name.starts_with("json") && call.args.len() > call.function.args.len();
                    let mut compared =
                        call.args.iter().skip(if is_converted { call.function.args.len() } else { 0 });
                    compared.try_for_each(|arg| equal(arg.ty()).map_err(|it| it.at(call.position)))?;
                }
            }
        }
        Logical::Window { partition, order, .. } => {
            partition.iter().try_for_each(|id| equal(ty(id)))?;
            order.iter().try_for_each(|key| ordered(ty(&key.column)))?;
        }
        Logical::Sort { keys, .. } => keys.iter().try_for_each(|key| ordered(ty(&key.column)))?,
        _ => {}
    }
    root.inputs().into_iter().try_for_each(|input| check(columns, input))
}

impl Binder<'_> {
    /// Looks at the keys of a query and of all subqueries, and sorts enums by their labels' places. Errors: 42883.
    pub(crate) fn check_orders(&mut self, query: &mut Query) -> Result<()> {
        let mut subqueries = std::mem::take(&mut self.shared.statement.subqueries);
        for query in subqueries.iter_mut().chain([query]) {
            check(&self.shared.statement.columns, &query.root)?;
            self.order_enums(&mut query.root)?;
            // The fields of a row have collations that the statement need not meet.
            if self.shared.has_collation
                || self
                    .shared
                    .statement
                    .columns
                    .iter()
                    .any(|column| matches!(column.ty, SqlType::Record(1..)))
            {
                self.gather_by_keys(&mut query.root)?;
            }
        }
        self.shared.statement.subqueries = subqueries;
        Ok(())
    }

    /// Sorts by the places of labels wherever a column of an enum is a key.
    fn order_enums(&mut self, root: &mut Logical) -> Result<()> {
        if let Logical::Sort { input, keys: order } | Logical::Window { input, order, .. } = root {
            let mut ranks = Vec::new();
            for key in order {
                let rank = self.ranked(self.column_expr(key.column))?;
                if !matches!(rank, Expr::Column { .. }) {
                    key.column = self.column_of(&rank);
                    ranks.push((key.column, rank));
                }
            }
            if !ranks.is_empty() {
                let below = Box::new(std::mem::replace(&mut **input, Logical::one_row()));
                **input = Logical::Extend { input: below, exprs: ranks };
            }
        }
        // The columns know their collations by now. Without the clause, an index gives the order of `x COLLATE "C"`.
        if let Logical::Extend { exprs, .. } = root
            && self.has_collation()
        {
            exprs
                .iter_mut()
                .for_each(|(_, value)| *value = super::collations::without_collate(value.clone()));
        }
        root.inputs_mut().into_iter().try_for_each(|input| self.order_enums(input))
    }
}

/// Whether it is an enum, or an array of one.
pub(crate) fn is_enum(ty: SqlType) -> bool {
    matches!(ty.element().unwrap_or(ty), SqlType::Enum(_))
}
