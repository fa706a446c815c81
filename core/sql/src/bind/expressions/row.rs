//! Row constructors: compared part by part.

use crate::bind::expressions::expr::{ExprBinder, location, negate, negate_if};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, ExprKind};
use std::borrow::Cow;

/// The parts of a row constructor.
pub(crate) fn parts(expr: &ast::Expr) -> Option<&[ast::Expr]> {
    match &expr.kind {
        ExprKind::Row(parts) => Some(parts),
        _ => None,
    }
}

pub(crate) fn is_star(expr: &ast::Expr) -> bool {
    matches!(expr.kind, ExprKind::AllFields(_))
}

impl ExprBinder<'_, '_> {
    /// A list with each `row.*` replaced by the row's fields.
    pub(crate) fn expand_stars<'p>(&mut self, parts: &'p [ast::Expr]) -> Result<Cow<'p, [ast::Expr]>> {
        if !parts.iter().any(is_star) {
            return Ok(parts.into());
        }
        let mut expanded = Vec::new();
        for part in parts {
            let ExprKind::AllFields(input) = &part.kind else {
                expanded.push(part.clone());
                continue;
            };
            // A table comes before a column of the same name.
            let table = match &input.kind {
                ExprKind::Column { table: None, name } if self.scope.has_table(&name.text) => Some(name),
                _ => None,
            };
            let field = |(text, _)| {
                let name = ast::Name { text, at: 0 };
                let kind = match table {
                    Some(_) => ExprKind::Column { table: table.cloned(), name },
                    None => ExprKind::Field { input: input.clone(), name },
                };
                ast::Expr { kind, at: 0 }
            };
            expanded.extend(self.all_fields(input)?.into_iter().map(field));
        }
        Ok(expanded.into())
    }

    /// `(a, b) op (c, d)`.
    pub(crate) fn row_comparison(
        &mut self,

        op: &str,
        left: &[ast::Expr],
        right: &[ast::Expr],
        at: u32,
    ) -> Result<Expr> {
        let (left, right) = (&*self.expand_stars(left)?, &*self.expand_stars(right)?);
        same_width(left, right, at)?;
        if !matches!(op, "=" | "<>") {
            self.binder.shared.limits.check_height(2 * left.len(), at)?;
        }
        compared(op, at, &mut |op| self.pairwise(op, left, right, at))
    }

    fn pairwise(&mut self, op: &str, left: &[ast::Expr], right: &[ast::Expr], at: u32) -> Result<Vec<Expr>> {
        let mut all = Vec::with_capacity(left.len());
        for (a, b) in left.iter().zip(right) {
            let (at_a, at_b) = (location(a), location(b));
            let (a, b) = (self.expr(a)?, self.expr(b)?);
            if !matches!(op, "=" | "<>") && (a.is_volatile() || b.is_volatile()) {
                return Err(Error::unsupported("row comparison of a volatile expression").at(at));
            }
            all.push(self.binder.operator(op, vec![(a, at_a), (b, at_b)], at)?);
        }
        Ok(all)
    }

    /// `(a, b) IS [NOT] DISTINCT FROM (c, d)`; `negated`: NOT.
    pub(crate) fn row_distinct(
        &mut self,

        (left, right): (&[ast::Expr], &[ast::Expr]),
        negated: bool,
        at: u32,
    ) -> Result<Expr> {
        let (left, right) = (&*self.expand_stars(left)?, &*self.expand_stars(right)?);
        same_width(left, right, at)?;
        let mut same = Vec::with_capacity(left.len());
        for (a, b) in left.iter().zip(right) {
            let kind =
                ExprKind::IsDistinct { left: Box::new(a.clone()), right: Box::new(b.clone()), negated: true };
            same.push(self.expr(&ast::Expr { kind, at })?);
        }
        Ok(negate_if(Expr::And(same), !negated))
    }

    /// `(a, b) IS [NOT] NULL`: all parts are, or none is.
    pub(crate) fn row_null(&mut self, parts: &[ast::Expr], negated: bool) -> Result<Expr> {
        let mut tests = Vec::with_capacity(parts.len());
        for part in parts {
            let kind = ExprKind::IsNull { input: Box::new(part.clone()), negated };
            tests.push(self.expr(&ast::Expr { kind, at: part.at })?);
        }
        Ok(Expr::And(tests))
    }

    /// `(a, b) [NOT] IN ((c, d), …)`.
    pub(crate) fn row_in_list(
        &mut self,

        input: &[ast::Expr],
        list: &[ast::Expr],
        negated: bool,
        at: u32,
    ) -> Result<Expr> {
        let mut tests = Vec::with_capacity(list.len());
        for item in list {
            let Some(item) = parts(item) else {
                return Err(Error::unsupported("row beside what is no row constructor").at(item.at));
            };
            tests.push(self.row_comparison("=", input, item, at)?);
        }
        let any = if tests.len() == 1 { tests.pop().expect("there is one") } else { Expr::Or(tests) };
        Ok(if negated { negate(any) } else { any })
    }
}

/// Compares two rows. `pairwise` applies an operator to each pair of their parts.
pub(super) fn compared(
    op: &str,
    at: u32,
    pairwise: &mut dyn FnMut(&str) -> Result<Vec<Expr>>,
) -> Result<Expr> {
    match op {
        "=" => Ok(Expr::And(pairwise("=")?)),
        "<>" => Ok(Expr::Or(pairwise("<>")?)),
        "<" | "<=" | ">" | ">=" => {
            let strict = &op[..1];
            // The first parts that differ decide; the last ones as the operator says.
            let mut last = pairwise(op)?.pop();
            let smaller = pairwise(strict)?;
            let equal = pairwise("=")?;
            for (smaller, equal) in smaller.into_iter().zip(equal).rev().skip(1) {
                // A NULL decides, too: what could raise an error after it is not computed.
                let equal = match last.as_ref().is_some_and(orrery_expr::eval::may_raise) {
                    true => Expr::IsNotDistinct(Box::new(equal), Box::new(Expr::bool(true))),
                    false => equal,
                };
                let rest = last.take().into_iter();
                last = Some(Expr::Or(vec![smaller, Expr::And(std::iter::once(equal).chain(rest).collect())]));
            }
            last.ok_or_else(|| Error::internal("a row without parts"))
        }
        _ => Err(Error::unsupported(format!("row {op} row")).at(at)),
    }
}

fn same_width(left: &[ast::Expr], right: &[ast::Expr], at: u32) -> Result<()> {
    if left.len() == right.len() {
        return Ok(());
    }
    let message = "unequal number of entries in row expressions";
    Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at))
}
