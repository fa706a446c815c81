//! The types that the columns of CREATE TABLE AS get: a length or a precision stays where a column, or a cast that was written, has it.
//! What is computed is a type without one, whatever bounds the engine knows for its values.

use crate::bind::binder::Binder;
use orrery_expr::Expr;
use orrery_expr::functions::extremes::{GREATEST, LEAST};
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_types::SqlType;
use orrery_types::catalog::Column;

impl Binder<'_> {
    /// The type of an output column.
    pub(crate) fn declared_type(&self, query: &Query, output: usize) -> SqlType {
        self.declared_column(&query.root, query.output[output])
    }

    /// Gives a new column the precision that only a table's column has, such as that of `timestamp(3)`, if the output shows one unchanged.
    pub(crate) fn keep_precision(&self, query: &Query, output: usize, new: &mut Column) {
        let shown = self.shown_column(&query.root, query.output[output]);
        if let Some(shown) = shown.filter(|shown| shown.ty == new.ty && shown.domain.is_none()) {
            new.modifier = shown.modifier;
            new.declared.has_full_precision = shown.declared.has_full_precision;
        }
    }

    /// Whether a column shows a table's column that was declared with a precision of time.
    pub(super) fn has_precision(&self, root: &Logical, id: ColumnId) -> bool {
        self.shown_column(root, id)
            .is_some_and(|shown| shown.modifier.is_some() || shown.declared.has_full_precision)
    }

    fn table_column(&self, id: ColumnId) -> Option<&Column> {
        let (occurrence, ordinal) = self.shared.statement.columns[id].origin?;
        self.shared.statement.tables[occurrence].columns.get(ordinal)
    }

    /// The table's column whose values and precision a column has. Both sides of a USING must have the same precision.
    fn shown_column(&self, root: &Logical, id: ColumnId) -> Option<&Column> {
        let shown = self.unmerged_column(root, id)?;
        let agrees =
            |other| self.unmerged_column(root, other).is_some_and(|other| is_same_precision(shown, other));
        let mut merged = self.shared.literals.merged_with.iter();
        merged.all(|(kept, other)| *kept != id || agrees(*other)).then_some(shown)
    }

    /// The same, whatever USING has merged the column with. All inputs of a set operation must have the same precision.
    fn unmerged_column(&self, root: &Logical, id: ColumnId) -> Option<&Column> {
        if self.shared.literals.without_precision.contains(&id) {
            return None;
        }
        if let Some(column) = self.table_column(id) {
            return Some(column);
        }
        match definition(root, id)? {
            Definition::Expr(input, Expr::Column { id, .. }) => self.shown_column(input, *id),
            Definition::Arms(arms) => {
                let mut shown = arms.iter().map(|(arm, id)| self.shown_column(arm, *id));
                let first = shown.next()??;
                shown.all(|other| other.is_some_and(|other| is_same_precision(first, other))).then_some(first)
            }
            Definition::Expr(..) | Definition::Rows(_) => None,
        }
    }

    fn declared_column(&self, root: &Logical, id: ColumnId) -> SqlType {
        if let Some((_, ty)) = self.shared.literals.casts.iter().find(|it| it.0 == id) {
            return *ty;
        }
        let column = &self.shared.statement.columns[id];
        match definition(root, id) {
            _ if column.origin.is_some()
                || column.ty.is_vector()
                || column.ty == column.ty.base_of_value() =>
            {
                column.ty
            }
            Some(Definition::Expr(input, expr)) => self.declared(input, expr),
            Some(Definition::Arms(arms)) => {
                common(column.ty, arms.iter().map(|(arm, id)| self.declared_column(arm, *id)))
            }
            Some(Definition::Rows(exprs)) => {
                common(column.ty, exprs.iter().map(|expr| self.declared(root, expr)))
            }
            None => column.ty.base_of_value(),
        }
    }

    /// The type of an expression over the columns of `input`.
    pub(crate) fn declared(&self, input: &Logical, expr: &Expr) -> SqlType {
        let ty = expr.ty();
        match expr {
            Expr::Column { id, .. } => self.declared_column(input, *id),
            Expr::Cast { explicit: true, .. } => ty,
            _ if is_null(expr) => ty.base_of_value(),
            // `0.5` is no numeric(2,1).
            Expr::Literal { .. } if !matches!(ty, SqlType::Decimal { .. }) => ty,
            Expr::Case { branches, otherwise, .. } => match &branches[..] {
                [(condition, value)] if is_null(value) && is_equality_of(condition, otherwise) => {
                    self.declared(input, otherwise) // NULLIF
                }
                _ => {
                    let values = branches.iter().map(|it| &it.1).chain([&**otherwise]);
                    common(ty, values.map(|it| self.declared(input, it)))
                }
            },
            Expr::Coalesce { args, .. } => {
                common(ty, args.iter().filter(|it| !is_null(it)).map(|it| self.declared(input, it)))
            }
            Expr::Call { function, args, .. }
                if [&GREATEST, &LEAST].into_iter().any(|it| std::ptr::eq(it, *function)) =>
            {
                common(ty, args.iter().map(|it| self.declared(input, it)))
            }
            Expr::Subquery { index, .. } if ty != SqlType::Bool => {
                self.shared.statement.subqueries.get(*index).map_or(ty, |query| self.declared_type(query, 0))
            }
            _ => ty.base_of_value(),
        }
    }
}

fn is_same_precision(one: &Column, other: &Column) -> bool {
    one.modifier == other.modifier && one.declared.has_full_precision == other.declared.has_full_precision
}

fn is_null(expr: &Expr) -> bool {
    matches!(expr, Expr::Literal { value, .. } if value.is_null())
}

fn is_equality_of(condition: &Expr, operand: &Expr) -> bool {
    let Expr::Call { function, args, .. } = condition else { return false };
    function.is_equality() && args[0].any(&mut |it| it.same(operand))
}

/// The type of several values: with a length or a precision only if all have it.
fn common(ty: SqlType, mut types: impl Iterator<Item = SqlType>) -> SqlType {
    let first = types.next().unwrap_or(ty);
    if types.all(|ty| ty == first) { first } else { ty.base_of_value() }
}

pub(crate) enum Definition<'q> {
    /// An expression over the columns of an input.
    Expr(&'q Logical, &'q Expr),
    /// The columns of a set operation's inputs.
    Arms(Vec<(&'q Logical, ColumnId)>),
    /// The values of VALUES.
    Rows(Vec<&'q Expr>),
}

/// Where a column is made.
pub(crate) fn definition(root: &Logical, id: ColumnId) -> Option<Definition<'_>> {
    match root {
        Logical::Extend { input, exprs } => {
            if let Some((_, expr)) = exprs.iter().find(|it| it.0 == id) {
                return Some(Definition::Expr(input, expr));
            }
        }
        Logical::Append { inputs, columns, .. } => {
            let place = columns.iter().position(|it| *it == id)?;
            return Some(Definition::Arms(inputs.iter().map(|(arm, output)| (arm, output[place])).collect()));
        }
        Logical::Values { columns, rows } => {
            let place = columns.iter().position(|it| *it == id)?;
            return Some(Definition::Rows(rows.iter().map(|row| &row[place]).collect()));
        }
        Logical::Aggregate { input, groups, .. } => {
            if let Some((_, expr)) = groups.iter().find(|it| it.0 == id) {
                return Some(Definition::Expr(input, expr));
            }
        }
        _ => {}
    }
    root.inputs().into_iter().find_map(|input| definition(input, id))
}
