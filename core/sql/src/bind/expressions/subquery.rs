//! Subqueries of expressions: EXISTS, IN, ANY, ALL, and those that stand for a value. What they see of the rows outside
//! comes to them as parameters (see [`Binder::inside`]).

use crate::bind::binder::Binder;
use crate::bind::expressions::coerce::{common_type, type_name};
use crate::bind::expressions::expr::{ExprBinder, location, negate, negate_if};
use crate::bind::expressions::row;
use crate::bind::queries::from::is_volatile;
use crate::bind::state::Level;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::{self, CastContext};
use orrery_expr::{Expr, SubqueryUse};
use orrery_parse::ast::{self, ExprKind};
use orrery_plan::logical::Query;
use orrery_types::SqlType;
use std::sync::Arc;

impl ExprBinder<'_, '_> {
    /// A subquery of an expression, and what it sees of the rows outside.
    pub(crate) fn inner_query(&mut self, query: &ast::Query) -> Result<(Query, Vec<(usize, Expr)>)> {
        // The body of a function may be a query; it has a level of its own.
        if self.binder.level.forbidden == Some("DEFAULT expressions") {
            let message = "cannot use subquery in DEFAULT expression";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let level = std::mem::take(self.binder.level);
        let (level, result) = self.binder.inside(self.scope.clone(), level, |binder| binder.query(query));
        *self.binder.level = level;
        let (bound, captures) = result?;
        let mut args = Vec::with_capacity(captures.len());
        if !captures.is_empty() && is_volatile(&bound.root) {
            args.push(self.binder.each_row_anew()?);
        }
        for (index, value, name) in captures {
            if let Expr::Column { id, .. } = value
                && !self.binder.level.in_aggregate
                && !self.binder.level.references.iter().any(|it| it.0 == id)
            {
                self.binder.level.references.push((id, name));
            }
            args.push((index, value));
        }
        Ok((bound, args))
    }

    /// A subquery that is written twice where expressions are matched with each other is bound once, so that both are the same.
    pub(crate) fn bound_once(
        &mut self,
        expr: &ast::Expr,
        bind: impl FnOnce(&mut Self) -> Result<Expr>,
    ) -> Result<Expr> {
        let level = &self.binder.level;
        let Some(written) = level.written_subqueries.as_ref().filter(|_| !level.in_aggregate) else {
            return bind(self);
        };
        let form = form_of(expr);
        if let Some((_, first, known)) = written.iter().find(|it| it.0 == form) {
            self.binder.record(expr.at, |recorder| recorder.repeat(expr.at, first));
            return Ok(known.clone());
        }
        let counts = |level: &Level| (level.aggregates.len(), level.windows.len(), level.series.len());
        let (first, before) = (self.binder.shared.statement.subqueries.len(), counts(level));
        let bound = bind(self)?;
        // One that adds a call to its level is checked anew for each clause.
        let is_repeatable = !bound.is_volatile()
            && before == counts(self.binder.level)
            && !self.binder.shared.statement.subqueries[first..].iter().any(|it| is_volatile(&it.root));
        if is_repeatable && let Some(written) = &mut self.binder.level.written_subqueries {
            written.push((form, expr.clone(), bound.clone()));
        }
        Ok(bound)
    }

    pub(crate) fn exists(&mut self, query: &ast::Query, at: u32) -> Result<Expr> {
        let (mut query, args) = self.inner_query(query)?;
        // Nobody asks for the values, so none is computed, and none can fail.
        query.output.clear();
        query.fields.clear();
        let index = self.binder.subquery(query);
        Ok(Expr::Subquery { index, kind: SubqueryUse::Exists, args, ty: SqlType::Bool, position: at })
    }

    /// The value of a subquery; with `part`, of one of so many columns.
    pub(crate) fn scalar_subquery(
        &mut self,

        query: &ast::Query,
        part: Option<(usize, usize)>,
        at: u32,
    ) -> Result<Expr> {
        let (mut query, args) = self.inner_query(query)?;
        if let Some((part, width)) = part {
            if query.fields.len() != width {
                let message = "number of columns does not match number of values";
                return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
            }
            if is_volatile(&query.root) {
                return Err(Error::unsupported("volatile subquery assigned to several columns").at(at));
            }
            query.output = vec![query.output[part]];
            query.fields = vec![query.fields[part].clone()];
        }
        let [field] = query.fields.as_slice() else {
            let message = "subquery must return only one column";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        };
        let ty = field.ty;
        let index = self.binder.subquery(query);
        Ok(Expr::Subquery { index, kind: SubqueryUse::Scalar, args, ty, position: at })
    }

    pub(crate) fn in_subquery(
        &mut self,

        input: &ast::Expr,
        query: &ast::Query,
        negated: bool,
        at: u32,
    ) -> Result<Expr> {
        if matches!(input.kind, ExprKind::Row(_)) {
            let any = self.quantified(input, ("=", false), query, at)?;
            return Ok(negate_if(any, negated));
        }
        let at_input = location(input);
        let bound = self.expr(input)?;
        // Boxes and circles are equal by their areas, and some rows by a user's operator, which a hash table would miss.
        if matches!(bound.ty(), SqlType::TextBacked(kind) if !kind.has_order())
            || self.binder.has_own_operator("=", bound.ty())
        {
            return Ok(negate_if(self.quantified(input, ("=", false), query, at)?, negated));
        }
        let at_query = query.at;
        let (mut query, args) = self.inner_query(query)?;
        let [field] = query.fields.as_slice() else {
            let message = "subquery has too many columns";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        };
        // A literal is not cut to the column's length.
        let of = if bound.ty() == SqlType::Unknown { field.ty.base_of_value() } else { field.ty };
        let types = [(bound.ty(), at_input), (of, at_query)];
        let ty = common_type(self.binder.catalog, "IN", &types).map_err(|_| {
            let (left, right) =
                (type_name(self.binder.catalog, bound.ty()), type_name(self.binder.catalog, field.ty));
            let message = format!("operator does not exist: {left} = {right}");
            Error::new(SqlState::UNDEFINED_FUNCTION, message).at(at)
        })?;
        let ty = compared_type(bound.ty(), field.ty).unwrap_or(ty);
        let bound = self.binder.coerce(bound, ty, CastContext::Implicit, at_input)?;
        self.binder.cast_output(&mut query, &[ty], CastContext::Implicit, at_query)?;
        let bound = self.binder.membership_keys(bound, &mut query)?;
        let index = self.binder.subquery(query);
        let kind = SubqueryUse::In(Box::new(bound));
        Ok(negate_if(Expr::Subquery { index, kind, args, ty: SqlType::Bool, position: at }, negated))
    }

    /// `input op ANY (query)`; `input op ALL (query)` is that no row fails the comparison.
    pub(crate) fn quantified(
        &mut self,

        input: &ast::Expr,
        (op, all): (&str, bool),
        query: &ast::Query,
        at: u32,
    ) -> Result<Expr> {
        let parts: &[ast::Expr] = match &input.kind {
            ExprKind::Row(parts) => parts,
            _ => std::slice::from_ref(input),
        };
        let mut inputs = Vec::with_capacity(parts.len());
        for part in parts {
            let at_part = location(part);
            inputs.push((self.expr(part)?, at_part));
        }
        let at_query = query.at;
        // The test of each element of an array can call a function, but that of a subquery's rows cannot.
        if let [(only, at_only)] = inputs.as_slice()
            && self.binder.own_operator_needs_call(op, only.ty(), at)?
        {
            let rows = (self.array_query(query, at)?, at_query);
            let lookup = ast::OperatorLookup::OfOperands;
            return self.quantified_elements((only.clone(), *at_only), (op, all), &lookup, rows, at);
        }
        let (query, args) = self.inner_query(query)?;
        if query.fields.len() != inputs.len() {
            let few = query.fields.len() < inputs.len();
            let message = if few { "subquery has too few columns" } else { "subquery has too many columns" };
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        for ((bound, at_part), field) in inputs.iter_mut().zip(&query.fields) {
            // Beside a column a literal is of its type, but not cut to its length.
            if bound.ty() == SqlType::Unknown {
                let ty = field.ty.base_of_value();
                *bound = self.binder.coerce(bound.clone(), ty, CastContext::Implicit, *at_part)?;
            }
        }
        let width = inputs.len();
        // The comparison is bound over columns that have the operands' collations, and then reads them by position.
        let mut operands = Vec::from_iter(inputs.iter().map(|(bound, _)| self.binder.column_of(bound)));
        operands.extend(&query.output);
        let sides = inputs.iter().zip(&query.fields).enumerate().map(|(place, ((bound, at_part), field))| {
            let left = (Expr::Column { id: operands[place], ty: bound.ty() }, *at_part);
            vec![left, (Expr::Column { id: operands[width + place], ty: field.ty }, at_query)]
        });
        if !matches!(op, "=" | "<>") {
            self.binder.shared.limits.check_height(2 * width, at)?;
        }
        let mut pairwise = |op: &str| -> Result<Vec<Expr>> {
            sides.clone().map(|it| self.binder.operator(op, it, at)).collect()
        };
        let test = match width {
            1 => pairwise(op)?.pop().expect("there is one"),
            _ => row::compared(op, at, &mut pairwise)?,
        };
        let test = self.binder.coerce_bool(test, op, at)?;
        let by_position = |id: usize| {
            let place = operands.iter().position(|operand| *operand == id)?;
            Some(Expr::Column { id: place, ty: self.binder.shared.statement.columns[id].ty })
        };
        let test = Arc::new(negate_if(test.replace_columns(&by_position), all));
        let index = self.binder.subquery(query);
        let kind = SubqueryUse::Any { inputs: inputs.into_iter().map(|it| it.0).collect(), test };
        let any = Expr::Subquery { index, kind, args, ty: SqlType::Bool, position: at };
        Ok(if all { negate(any) } else { any })
    }
}

impl Binder<'_> {
    /// A parameter more of a subquery, which no two rows have alike: it runs for each row, not for each distinct tuple.
    pub(crate) fn each_row_anew(&mut self) -> Result<(usize, Expr)> {
        let (function, ty) = (&functions::EACH_ROW, SqlType::Int8);
        let id = self.column(ty);
        Ok((
            self.shared.parameters.parameter_for(id),
            Expr::Call { function, args: Vec::new(), ty, position: 0 },
        ))
    }
}

/// An expression as the scope sees it that gave the columns: parameters for them become the columns.
pub(crate) fn resolved(mut expr: Expr, captures: &[(usize, Expr, ast::Name)]) -> Expr {
    fn walk(expr: &mut Expr, captures: &[(usize, Expr, ast::Name)]) {
        if let Expr::Param { index, .. } = expr {
            if let Some((_, value, _)) = captures.iter().find(|it| it.0 == *index) {
                *expr = value.clone();
            }
            return;
        }
        expr.children_mut(|child| walk(child, captures));
    }
    walk(&mut expr, captures);
    expr
}

/// The type in which `=` compares two, where that need not be the one that UNION would give them.
pub(crate) fn compared_type(a: SqlType, b: SqlType) -> Option<SqlType> {
    let in_order = |a: SqlType, b: SqlType| match (a, b) {
        (SqlType::Char(_), SqlType::Char(_)) | (SqlType::Float4, SqlType::Float4) => None,
        (SqlType::Char(_), SqlType::Varchar(_)) => Some(SqlType::Char(None)),
        (SqlType::Char(_), _) if b.base() == SqlType::Text => Some(SqlType::Text),
        (SqlType::Float4, _) if b.is_numeric() => Some(SqlType::Float8),
        _ => None,
    };
    in_order(a, b).or_else(|| in_order(b, a))
}

/// A tree as a text without its positions.
fn form_of(expr: &ast::Expr) -> String {
    let all = format!("{expr:?}");
    let mut form = String::with_capacity(all.len());
    let (mut is_quoted, mut is_escaped) = (false, false);
    for letter in all.chars() {
        is_quoted ^= letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        if is_quoted || !letter.is_ascii_digit() || !form.ends_with(" at: ") {
            form.push(letter);
        }
    }
    form
}
