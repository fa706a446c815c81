//! Compiles expressions.

use orrery_expr::functions::effort::Effort;
use orrery_expr::functions::{self, Operator, Scalar, Volatility};
use orrery_expr::{Expr, SubqueryUse};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

use super::{Compiler, Unit};
use crate::row::cell::{Arena, Cell, have_same_form, is_comparable, is_integer, is_string, is_word};
use crate::row::expr::{Node, RowExpr};
use crate::row::frame::Slot;

impl RowExpr {
    pub(super) fn of(slot: Slot) -> RowExpr {
        RowExpr { node: Node::Register(slot.register), ty: slot.ty }
    }

    pub(super) fn into_type(self, ty: SqlType) -> RowExpr {
        RowExpr {
            node: if have_same_form(self.ty, ty) { self.node } else { Node::Convert(Box::new(self)) },
            ty,
        }
    }
}

impl Compiler<'_> {
    /// `row` has the registers of the columns.
    pub(super) fn expr(&mut self, expr: &Expr, row: &[Slot]) -> Option<RowExpr> {
        self.expression_count += 1;
        let ty = expr.ty();
        let compiled = RowExpr { node: self.nested(|it| it.expr_node(expr, row))?, ty };
        let is_costly = match compiled.node {
            Node::Param(_) => !is_word(ty),
            Node::Literal(_)
            | Node::Concatenate(_)
            | Node::Digits(_)
            | Node::Kernel(..)
            | Node::Exists(_)
            | Node::Scalar(..) => true,
            _ => false,
        };
        let is_outer =
            &mut |it: &Expr| matches!(it, Expr::Param { index, .. } if *index >= self.plan.param_types.len());
        Some(match is_costly && !expr.has_columns() && !expr.is_volatile() && !expr.any(is_outer) {
            true => RowExpr { node: Node::Once(self.slot(ty), Box::new(compiled)), ty },
            false => compiled,
        })
    }

    /// The inner `None`: there is no expression.
    pub(super) fn optional(&mut self, expr: &Option<Expr>, row: &[Slot]) -> Option<Option<RowExpr>> {
        expr.as_ref().map_or(Some(None), |it| self.expr(it, row).map(Some))
    }

    fn boxed(&mut self, expr: &Expr, row: &[Slot]) -> Option<Box<RowExpr>> {
        self.expr(expr, row).map(Box::new)
    }

    fn all_as(&mut self, exprs: &[Expr], ty: SqlType, row: &[Slot]) -> Option<Vec<RowExpr>> {
        exprs.iter().map(|it| Some(self.expr(it, row)?.into_type(ty))).collect()
    }

    fn expr_node(&mut self, expr: &Expr, row: &[Slot]) -> Option<Node> {
        let ty = expr.ty();
        Some(match expr {
            Expr::Literal { value, .. } if value.is_null() || is_word(ty) => {
                Node::Cell(Arena::default().store(value, ty).ok()?)
            }
            Expr::Literal { value, .. } => Node::Literal(value.clone()),
            Expr::Param { index, .. } if *index < self.plan.param_types.len() => Node::Param(*index),
            Expr::Param { index, .. } => {
                match (self.outer.iter().rfind(|(own, _)| own == index), self.unit) {
                    (Some((_, slot)), _) => RowExpr::of(*slot).into_type(ty).node,
                    // The batch executor has put the values of its own outer rows after the statement's parameters.
                    (None, Unit::Subplan { .. }) => Node::Param(*index),
                    (None, Unit::Statement) => return None,
                }
            }
            Expr::Column { id, .. } => RowExpr::of(*row.get(*id)?).into_type(ty).node,
            Expr::And(operands) => Node::Connective(Cell::FALSE, self.all_as(operands, ty, row)?),
            Expr::Or(operands) => Node::Connective(Cell::TRUE, self.all_as(operands, ty, row)?),
            Expr::Not(input) => Node::Not(self.boxed(input, row)?),
            Expr::IsNull(input) if !matches!(**input, Expr::Param { ty: SqlType::Unknown, .. }) => {
                Node::IsNull(self.boxed(input, row)?)
            }
            Expr::Callee(_) | Expr::IsNull(_) => return None,
            Expr::Coalesce { args, .. } => Node::Coalesce(self.all_as(args, ty, row)?),
            Expr::Case { branches, otherwise, .. } => {
                let branches = branches
                    .iter()
                    .map(|it| Some((self.expr(&it.0, row)?, self.expr(&it.1, row)?.into_type(ty))));
                Node::Case(
                    branches.collect::<Option<_>>()?,
                    Box::new(self.expr(otherwise, row)?.into_type(ty)),
                )
            }
            Expr::Cast { input, ty, explicit, .. } if keeps_cell(input.ty(), *ty, *explicit) => {
                Node::Fit(self.boxed(input, row)?)
            }
            Expr::Cast { input, ty: SqlType::Text, .. } if is_integer(input.ty()) => {
                Node::Digits(self.boxed(input, row)?)
            }
            Expr::InList { list, .. } if list.len() > super::EXPRESSION_COUNT_MAX => return None,
            Expr::InList { input, list }
                if is_comparable(input.ty()) && !list.is_empty() && !list.iter().any(Datum::is_null) =>
            {
                let mut list = list.clone();
                list.sort_by(Datum::order);
                Node::InList(self.boxed(input, row)?, list)
            }
            Expr::Cast { .. } | Expr::InList { .. } | Expr::IsNotDistinct(..) => self.kernel(expr, row)?,
            Expr::Call { function, args, .. } => self.call(expr, function, args, row)?,
            // The batch executor runs it once for the whole statement.
            Expr::Subquery { args, .. } if args.is_empty() && self.unit != Unit::Statement => return None,
            Expr::Subquery { index, kind, args, .. } => {
                let node = self.plan.subqueries.get(*index)?;
                match kind {
                    SubqueryUse::Exists => {
                        Node::Exists(Box::new(self.correlated(node, args, row, Some(1))?.0))
                    }
                    SubqueryUse::Scalar => {
                        let rows = self.correlated(node, args, row, None)?;
                        let (rows, slots) = self.convert(rows, [ty].into_iter());
                        Node::Scalar(Box::new(rows), *slots.first()?)
                    }
                    SubqueryUse::In(_) | SubqueryUse::Any { .. } => return None,
                }
            }
        })
    }

    fn call(&mut self, expr: &Expr, function: &'static Scalar, args: &[Expr], row: &[Slot]) -> Option<Node> {
        if let [a, b] = args
            && a.ty().base() == b.ty().base()
            && function.args == [a.ty().base(); 2]
        {
            let mut operands = || Some(Box::new([self.expr(a, row)?, self.expr(b, row)?]));
            let on_integers = is_integer(a.ty()) && is_integer(expr.ty());
            match function.operator {
                Some(Operator::Compare(comparison)) if is_comparable(a.ty()) => {
                    return Some(Node::Compare(comparison, operands()?));
                }
                Some(Operator::Add) if on_integers => {
                    return Some(Node::Integer(i64::checked_add, operands()?));
                }
                Some(Operator::Subtract) if on_integers => {
                    return Some(Node::Integer(i64::checked_sub, operands()?));
                }
                Some(Operator::Multiply) if on_integers => {
                    return Some(Node::Integer(i64::checked_mul, operands()?));
                }
                Some(Operator::Divide) if on_integers => {
                    return Some(Node::Integer(i64::checked_div, operands()?));
                }
                Some(Operator::Remainder) if on_integers => {
                    return Some(Node::Integer(i64::checked_rem, operands()?));
                }
                Some(Operator::Concatenate)
                    if function.args == [SqlType::Text; 2] && is_string(a.ty()) && is_string(b.ty()) =>
                {
                    return Some(Node::Concatenate(operands()?));
                }
                _ => {}
            }
        }
        if [functions::nextval(), functions::sequence_function("nextval", 1)?]
            .iter()
            .any(|it| std::ptr::eq(*it, function))
        {
            let Expr::Literal { value: Datum::Int8(id), .. } = args.first().filter(|_| self.is_write)? else {
                return None;
            };
            return Some(Node::NextValue(u32::try_from(*id).ok()?));
        }
        let is_repeatable = function.volatility != Volatility::Volatile || function.draws_uuid();
        let is_quick = matches!(function.effort(), Effort::Little | Effort::Long);
        if is_repeatable && is_quick && !function.needs_statement() { self.kernel(expr, row) } else { None }
    }

    /// The expression's top node, with parameters in place of its operands.
    fn kernel(&mut self, expr: &Expr, row: &[Slot]) -> Option<Node> {
        self.calls_functions = true;
        let mut args = Some(Vec::new());
        expr.children(|child| {
            args = args.take().and_then(|mut all| self.expr(child, row).map(|it| all.push(it)).map(|()| all))
        });
        let (args, mut top, mut index) = (args?, expr.clone(), 0);
        top.children_mut(|child| (*child, index) = (Expr::Param { index, ty: child.ty() }, index + 1));
        Some(Node::Kernel(Box::new(top), args))
    }
}

/// See [`Node::Fit`].
fn keeps_cell(from: SqlType, to: SqlType, explicit: bool) -> bool {
    match to {
        SqlType::Varchar(Some(_)) if explicit => false,
        SqlType::Text | SqlType::Varchar(_) => from.base() == SqlType::Text,
        _ => is_integer(from) && is_integer(to),
    }
}
