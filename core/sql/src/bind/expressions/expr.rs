//! Expressions: names to columns, calls to functions, types to types.

use crate::bind::binder::{Binder, number};
use crate::bind::definitions::functions::check_function_schema;
use crate::bind::expressions::coerce::{category, common_type, common_type_of, type_name};
use crate::bind::expressions::composite::all_null;
use crate::bind::expressions::logical_types::{Typed, common_domain};
use crate::bind::expressions::resolve::no_function;
use crate::bind::expressions::rewritten::rewritten_aggregate;
use crate::bind::expressions::row::parts;
use crate::bind::expressions::subquery::compared_type;
use crate::bind::queries::scope::{Scope, no_column, no_from_entry};
use crate::bind::stored::implied::as_mark;
use crate::bind::stored::record::FIRST_NODE;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{self, CastContext, extremes};
use orrery_expr::shared_value::SharedValue;
use orrery_parse::ast::{self, ExprKind, FunctionCall, Name};
use orrery_types::catalog::{Ref, ValueType};
use orrery_types::datum::Datum;
use orrery_types::{Element, Reg, SqlType};
use std::rc::Rc;

/// A bound expression and where it begins.
pub(crate) type Located = (Expr, u32);

/// Where an expression begins: what PostgreSQL points at when the whole of it is wrong.
pub(crate) fn location(expr: &ast::Expr) -> u32 {
    let inner = match &expr.kind {
        ExprKind::Binary { left: input, .. }
        | ExprKind::IsNull { input, .. }
        | ExprKind::IsTruth { input, .. }
        | ExprKind::IsDistinct { left: input, .. }
        | ExprKind::Between { input, .. }
        | ExprKind::InList { input, .. }
        | ExprKind::InSubquery { input, .. }
        | ExprKind::Quantified { input, .. }
        | ExprKind::QuantifiedArray { input, .. }
        | ExprKind::Subscript { input, .. }
        | ExprKind::Field { input, .. }
        | ExprKind::AllFields(input)
        | ExprKind::Direct(input)
        | ExprKind::Like { input, .. }
        | ExprKind::NamedCast { input, .. }
        | ExprKind::Cast { input, .. } => location(input),
        ExprKind::And(parts) | ExprKind::Or(parts) => parts.first().map_or(expr.at, location),
        _ => expr.at,
    };
    inner.min(expr.at)
}

/// Binds expressions whose column names refer to one scope.
pub(crate) struct ExprBinder<'b, 'a> {
    pub(crate) binder: &'b mut Binder<'a>,
    pub(crate) scope: &'b Rc<Scope>,
}

impl<'a> Binder<'a> {
    pub(crate) fn in_scope<'b>(&'b mut self, scope: &'b Rc<Scope>) -> ExprBinder<'b, 'a> {
        ExprBinder { binder: self, scope }
    }

    /// See [`ExprBinder::expr`].
    pub(crate) fn expr(&mut self, scope: &Rc<Scope>, expr: &ast::Expr) -> Result<Expr> {
        self.in_scope(scope).expr(expr)
    }

    /// See [`ExprBinder::condition`].
    pub(crate) fn condition(&mut self, scope: &Rc<Scope>, expr: &ast::Expr, clause: &str) -> Result<Expr> {
        self.in_scope(scope).condition(expr, clause)
    }
}

impl ExprBinder<'_, '_> {
    /// Binds an expression over the columns of `scope`.
    pub(crate) fn expr(&mut self, expr: &ast::Expr) -> Result<Expr> {
        self.typed(expr).map(|typed| typed.expr)
    }

    /// The same, with its domain.
    pub(crate) fn typed(&mut self, expr: &ast::Expr) -> Result<Typed> {
        self.binder.enter_level(expr.at)?;
        let bound = if expr.at >= FIRST_NODE { self.recorded(expr) } else { self.node(expr) };
        self.binder.leave_level();
        if let Ok(Typed { expr: bound, .. }) = &bound
            && !matches!(bound, Expr::Literal { .. } | Expr::Column { .. } | Expr::Param { .. })
        {
            self.binder.shared.limits.check_copies(bound, 1, expr.at)?;
        }
        bound
    }

    fn recorded(&mut self, expr: &ast::Expr) -> Result<Typed> {
        let bound = self.node(expr)?;
        self.binder.record_type(expr.at, || bound.expr.ty());
        Ok(bound)
    }

    fn node(&mut self, expr: &ast::Expr) -> Result<Typed> {
        let at = expr.at;
        let bound = match &expr.kind {
            ExprKind::Null => Ok(Expr::Literal { value: Datum::Null, ty: SqlType::Unknown }),
            ExprKind::Bool(value) => Ok(Expr::bool(*value)),
            ExprKind::Number(digits) => number(digits, at),
            ExprKind::String(value) => {
                Ok(Expr::Literal { value: Datum::Text(value.as_str().into()), ty: SqlType::Unknown })
            }
            ExprKind::BitString(text) => {
                let ty = SqlType::TextBacked(orrery_types::text_backed::TextBacked::Bit(None));
                let value = orrery_types::text::parse(text, ty).map_err(|error| error.at(at))?;
                Ok(Expr::Literal { value, ty })
            }
            ExprKind::Param(number) => self.binder.param(*number, at),
            ExprKind::Default => {
                Err(Error::new(SqlState::SYNTAX_ERROR, "DEFAULT is not allowed in this context").at(at))
            }
            ExprKind::Column { table: None, name } if self.names_output(name) => {
                return self.named_output(name, at);
            }
            ExprKind::Column { table, name } => self.name_ref(table.as_ref(), name),
            ExprKind::Unary { op, lookup, input } => {
                let arg = (self.expr(input)?, location(input));
                self.binder.written_operator(op, lookup, vec![arg], at)
            }
            ExprKind::Binary { .. } => return self.operator_chain(expr),
            ExprKind::And(parts) => self.logic(parts, "AND", true),
            ExprKind::Or(parts) => self.logic(parts, "OR", false),
            ExprKind::Not(input) => {
                let inner = self.expr(input)?;
                let inner = self.binder.coerce_bool(inner, "NOT", location(input))?;
                Ok(negate(inner))
            }
            ExprKind::IsNull { input, negated } => match parts(input) {
                Some(parts) => self.row_null(parts, *negated),
                None if *negated => self.not_null_test(input),
                None => self.null_test(input),
            },
            ExprKind::IsTruth { input, value, negated } => self.truth_test(input, *value, *negated),
            ExprKind::IsDistinct { left, right, negated } => {
                if let (Some(left), Some(right)) = (parts(left), parts(right)) {
                    return self.row_distinct((left, right), *negated, at).map(Typed::from);
                }
                let (left, right) = self.alike("IS DISTINCT FROM", left, right, at)?;
                Ok(negate_if(self.binder.not_distinct(left, right, at)?, !*negated))
            }
            ExprKind::Between { input, low, high, negated, symmetric } => {
                self.between(input, (low, high), *negated, *symmetric, at)
            }
            ExprKind::InList { input, list, negated } => match parts(input) {
                Some(parts) => self.row_in_list(parts, list, *negated, at),
                None => self.in_list(input, list, *negated, at),
            },
            ExprKind::InSubquery { input, query, negated } => {
                self.bound_once(expr, |it| it.in_subquery(input, query, *negated, at))
            }
            ExprKind::Quantified { input, op, all, query } => {
                self.bound_once(expr, |it| it.quantified(input, (op, *all), query, at))
            }
            ExprKind::QuantifiedArray { input, op, lookup, all, array } => {
                self.quantified_array(input, (op, *all), lookup, array, at)
            }
            ExprKind::Array(items) => return self.array_constructor(items, None, at),
            ExprKind::ArrayQuery(query) => return self.typed_array_query(expr, query),
            ExprKind::Subscript { input, subscripts } => return self.subscript(input, subscripts, at),
            ExprKind::Row(parts) => self.row_value(parts, at),
            ExprKind::Field { input, name } => self.field(input, name),
            ExprKind::AllFields(input) => self.row_of_star(input),
            ExprKind::Coerced { input, .. } => return self.typed(input),
            ExprKind::Direct(input) => self.direct_argument(input),
            ExprKind::Like { input, pattern, escape, negated, fold_case } => {
                self.like((input, pattern, escape.as_deref()), *negated, *fold_case, at)
            }
            ExprKind::Case { operand, branches, otherwise } => {
                let scope = self.scope;
                return self.binder.without_series("CASE", at, |binder| {
                    binder.in_scope(scope).case(operand.as_deref(), branches, otherwise.as_deref())
                });
            }
            ExprKind::Cast { input, ty } => self.cast(input, *ty, at),
            ExprKind::NamedCast { input, named } => return self.named_cast(input, named, at),
            ExprKind::Regclass(text) => self.binder.reg_constant(text, Reg::Class, at),
            ExprKind::Function(function) => return self.function_call(function, at),
            ExprKind::Coalesce(args) => return self.coalesce(args, at),
            ExprKind::NullIf(a, b) => self.null_if(a, b, at),
            ExprKind::Extreme { greatest, args } => return self.extreme(*greatest, args, at),
            ExprKind::Exists(query) => self.bound_once(expr, |it| it.exists(query, at)),
            ExprKind::Subquery(query) => self.bound_once(expr, |it| it.scalar_subquery(query, None, at)),
            ExprKind::SubqueryPart { query, part, width } => {
                self.scalar_subquery(query, Some((*part, *width)), at)
            }
            ExprKind::CurrentOf { .. } => Err(Error::unsupported("WHERE CURRENT OF in this place").at(at)),
        }?;
        Ok(if is_reference(&expr.kind) { self.binder.reference(bound) } else { bound.into() })
    }

    fn coalesce(&mut self, args: &[ast::Expr], at: u32) -> Result<Typed> {
        let scope = self.scope;
        let bind = |binder: &mut Binder<'_>| binder.in_scope(scope).one_type("COALESCE", args);
        let (mut args, ty, domain) = self.binder.without_series("COALESCE", at, bind)?;
        Ok(Typed { expr: if args.len() == 1 { args.remove(0) } else { Expr::Coalesce { args, ty } }, domain })
    }

    fn cast(&mut self, input: &ast::Expr, ty: SqlType, at: u32) -> Result<Expr> {
        let at_input = location(input);
        let ty = if ty == SqlType::Array(Element::OID) && !self.binder.has_catalog_types() {
            ty.base()
        } else {
            ty
        };
        let mut inner = match (&input.kind, ty.layout()) {
            // The elements are cast, not the array.
            (ExprKind::Array(items), SqlType::Array(_)) => {
                self.array_constructor(items, ty.element(), at_input)?.expr
            }
            _ => self.expr(input)?,
        };
        let at = if inner.ty() == SqlType::Unknown { at_input } else { at };
        if matches!(ty, SqlType::Reg(Reg::Oid) | SqlType::Int4 | SqlType::Int8) {
            inner = self.binder.type_as_number(input, inner)?;
        }
        if let (Some(index), SqlType::Varchar(_)) = (self.binder.shared.parameters.untyped(&inner), ty) {
            self.binder.shared.parameters.types[index] = SqlType::Varchar(None);
        }
        let inner = self.binder.with_users_cast(inner, ty, CastContext::Explicit, at_input)?;
        self.binder.coerce(inner, ty, CastContext::Explicit, at)
    }

    /// `a + b + c`: a tree that leans to the left, bound in a loop, since it may be higher than the stack allows calls.
    fn operator_chain(&mut self, mut first: &ast::Expr) -> Result<Typed> {
        let mut links = Vec::new();
        let Typed { expr: mut value, mut domain } = loop {
            let ExprKind::Binary { op, lookup, left, right } = &first.kind else { break self.typed(first)? };
            if let (Some(left), Some(right)) = (parts(left), parts(right)) {
                break self.row_comparison(op, left, right, first.at)?.into();
            }
            links.push((op, lookup, right, first.at));
            first = left;
        };
        let mut begin = location(first);
        for (place, (op, lookup, right, at)) in links.into_iter().rev().enumerate() {
            let Typed { expr: mut other, domain: other_domain } = self.typed(right)?;

            if place == 0 && matches!(other.ty(), SqlType::Reg(Reg::Type | Reg::Oid)) {
                value = self.binder.type_as_number(first, value)?;
            } else if matches!(value.ty(), SqlType::Reg(Reg::Type | Reg::Oid)) {
                other = self.binder.type_as_number(right, other)?;
            }
            let sides = vec![(value, begin), (other, location(right))];
            // A position in the log is a text, so only the function that gives it tells what the difference is.
            value = match &first.kind {
                ExprKind::Function(call)
                    if place == 0
                        && op == "-"
                        && call.name.text.starts_with("pg_")
                        && call.name.text.ends_with("_lsn") =>
                {
                    self.binder.written_call("pg_wal_lsn_diff", sides, at)?
                }
                _ => self.binder.written_operator(op, lookup, sides, at)?,
            };
            domain = domain.filter(|&id| {
                op == "||"
                    && other_domain == Some(id)
                    && self.binder.catalog.is_array_of_domain(value.ty(), id)
            });
            // In a numbered tree an operator stands before its operands.
            begin = begin.min(at);
            self.binder.record_type(at, || value.ty());
        }
        Ok(Typed { expr: value, domain })
    }

    fn null_test(&mut self, input: &ast::Expr) -> Result<Expr> {
        let inner = match self.expr(input)? {
            // It says nothing about the type of a parameter.
            inner @ Expr::Param { .. } => inner,
            inner => self.binder.known(inner, location(input))?,
        };
        Ok(match inner {
            Expr::Literal { value, .. } if !matches!(value, Datum::Record(_)) => Expr::bool(value.is_null()),
            inner if matches!(inner.ty(), SqlType::Record(_)) => all_null(inner, true)?,
            inner => Expr::IsNull(Box::new(inner)),
        })
    }

    /// IS NOT NULL: of a row value, that no field is.
    fn not_null_test(&mut self, input: &ast::Expr) -> Result<Expr> {
        let test = self.null_test(input)?;
        match test {
            Expr::Call { ref args, .. } if matches!(args[0].ty(), SqlType::Record(_)) => {
                all_null(args[0].clone(), false)
            }
            test => Ok(negate(test)),
        }
    }

    /// `IS [NOT] TRUE`, `FALSE` or (`None`) `UNKNOWN`.
    fn truth_test(&mut self, input: &ast::Expr, value: Option<bool>, negated: bool) -> Result<Expr> {
        let clause = match value {
            Some(true) => "IS TRUE",
            Some(false) => "IS FALSE",
            None => "IS UNKNOWN",
        };
        let inner = self.expr(input)?;
        let inner = Box::new(self.binder.coerce_bool(inner, clause, location(input))?);
        let test = match value {
            Some(value) => Expr::IsNotDistinct(inner, Box::new(Expr::bool(value))),
            None => Expr::IsNull(inner),
        };
        Ok(negate_if(test, negated))
    }

    fn like(
        &mut self,

        (input, pattern, escape): (&ast::Expr, &ast::Expr, Option<&ast::Expr>),
        negated: bool,
        fold_case: bool,
        at: u32,
    ) -> Result<Expr> {
        let input = (self.expr(input)?, location(input));
        let mut pattern = (self.expr(pattern)?, location(pattern));
        if let Some(escape) = escape {
            let escape = (self.expr(escape)?, location(escape));
            let escaped = self.binder.function("like_escape", vec![pattern, escape], at)?;
            pattern = (escaped.ok_or_else(|| Error::unsupported("ESCAPE").at(at))?, at);
        }
        let op = match (negated, fold_case) {
            (false, false) => "~~",
            (true, false) => "!~~",
            (false, true) => "~~*",
            (true, true) => "!~~*",
        };
        self.binder.operator(op, vec![input, pattern], at)
    }

    /// A condition of a clause.
    pub(crate) fn condition(&mut self, expr: &ast::Expr, clause: &str) -> Result<Expr> {
        let mut bound = self.expr(expr)?;
        let filters_rows = clause == "POLICY"
            || matches!(clause, "WHERE" | "JOIN/ON")
                && (!self.binder.reading.is_stored || !self.binder.views.is_empty());
        if filters_rows && !self.binder.reading.defines && self.binder.shared.with.uses.calls_routine.get() {
            self.binder.hoist_stable_calls(&mut bound);
        }
        self.binder.coerce_bool(bound, clause, location(expr))
    }

    fn name_ref(&mut self, table: Option<&Name>, name: &Name) -> Result<Expr> {
        match self.binder.variable(table, &name.text) {
            Some(variable) => self.binder.variable_or_column(variable, name, |binder| {
                binder.in_scope(self.scope).column_ref(table, name)
            }),
            None => self.column_ref(table, name).or_else(|error| self.system_user_or(error, table, name)),
        }
    }

    fn column_ref(&mut self, table: Option<&Name>, name: &Name) -> Result<Expr> {
        let scope = self.scope;
        let table = table.map(|it| self.binder.qualifier(scope, it)).transpose()?;
        let table = table.as_deref();
        if let Some(column) = scope.find(table, name)? {
            self.binder.read_named(column, name.at)?;
            let (id, ty) = (column.id, column.ty);
            let is_grouped = !self.binder.level.in_aggregate || self.binder.level.in_direct;
            if is_grouped && !self.binder.level.references.iter().any(|it| it.0 == id) {
                let text = match &column.table {
                    Some(table) => format!("{table}.{}", column.name),
                    None => column.name.to_string(),
                };
                let at = table.map_or(name.at, |table| table.at);
                self.binder.level.references.push((id, Name { text, at }));
            }
            return Ok(Expr::Column { id, ty });
        }
        if let Some(value) = self.system_column(table, name)? {
            return Ok(value);
        }
        if let Some(table) = table
            && scope.has_table(&table.text)
        {
            return match self.row_function(table, name)? {
                Some(value) => Ok(value),
                None => Err(no_column(Some(table), name)),
            };
        }
        for depth in (0..self.binder.outer.len()).rev() {
            if !self.binder.sees_scope(depth) {
                continue;
            }
            let outer = self.binder.outer[depth].scope.clone();
            if let Some(column) = outer.find(table, name)? {
                self.binder.read_named(column, name.at)?;
                let text = match &column.table {
                    Some(table) => format!("{table}.{}", column.name),
                    None => column.name.to_string(),
                };
                let at = table.map_or(name.at, |table| table.at);
                return Ok(self.binder.capture(depth, column.id, column.ty, &Name { text, at }));
            }
            if let Some(value) = self.binder.in_scope(&outer).system_column(table, name)? {
                return match value {
                    Expr::Column { id, ty } => Ok(self.binder.capture(depth, id, ty, name)),
                    mut value => {
                        // `xmin` is a call over the row's columns.
                        value.children_mut(|part| {
                            if let Expr::Column { id, ty } = *part {
                                *part = self.binder.capture(depth, id, ty, name);
                            }
                        });
                        Ok(value)
                    }
                };
            }
            // The nearest table of that name is meant, whatever is further outside.
            if table.is_some_and(|table| outer.has_table(&table.text)) {
                return Err(no_column(table, name));
            }
        }
        if let Some(parameter) = self.binder.named_parameter(table, name)? {
            return Ok(parameter);
        }
        if let Some(table) = table {
            return self.binder.parameter_field(table, name)?.ok_or_else(|| no_from_entry(table));
        }
        if table.is_none()
            && let Some(row) = self.whole_row(name)?
        {
            return Ok(row);
        }
        Err(no_column(table, name))
    }

    /// `t.f` as `f(t)`, where a user's function takes the table's row.
    fn row_function(&mut self, table: &Name, name: &Name) -> Result<Option<Expr>> {
        if self.binder.names().users_functions(&name.text).iter().all(|it| it.inputs().len() != 1) {
            return Ok(None);
        }
        let row = ast::Expr { kind: ExprKind::Column { table: None, name: table.clone() }, at: table.at };
        let args = vec![ast::Expr { kind: ExprKind::AllFields(Box::new(row)), at: table.at }];
        Ok(self.users_call(&FunctionCall::plain(name.clone(), args), name.at)?.map(|typed| typed.expr))
    }

    /// Expressions with the places where they stand.
    pub(crate) fn located(&mut self, exprs: &[ast::Expr]) -> Result<Vec<Located>> {
        exprs.iter().map(|expr| Ok((self.expr(expr)?, location(expr)))).collect()
    }

    fn logic(&mut self, parts: &[ast::Expr], word: &str, is_and: bool) -> Result<Expr> {
        let mut bound = Vec::with_capacity(parts.len());
        for part in parts {
            let inner = self.expr(part)?;
            match self.binder.coerce_bool(inner, word, location(part))? {
                // TRUE decides OR, FALSE decides AND; the other changes nothing.
                Expr::Literal { value: Datum::Bool(value), .. } if value == is_and => {}
                Expr::And(inner) if is_and => bound.extend(inner),
                Expr::Or(inner) if !is_and => bound.extend(inner),
                other => bound.push(other),
            }
        }
        if bound
            .iter()
            .any(|part| matches!(part, Expr::Literal { value: Datum::Bool(value), .. } if *value != is_and))
        {
            return Ok(Expr::bool(!is_and));
        }
        Ok(match bound.len() {
            0 => Expr::bool(is_and),
            1 => bound.pop().expect("there is one"),
            _ if is_and => Expr::And(bound),
            _ => Expr::Or(bound),
        })
    }

    /// Two expressions as one type that can be compared.
    fn alike(&mut self, what: &str, left: &ast::Expr, right: &ast::Expr, at: u32) -> Result<(Expr, Expr)> {
        let (at_left, at_right) = (location(left), location(right));
        let left = self.expr(left)?;
        let right = self.expr(right)?;
        if category(left.ty()) != category(right.ty())
            && left.ty() != SqlType::Unknown
            && right.ty() != SqlType::Unknown
        {
            let (left, right) =
                (type_name(self.binder.catalog, left.ty()), type_name(self.binder.catalog, right.ty()));
            let message = format!("operator does not exist: {left} = {right}");
            return Err(Error::new(SqlState::UNDEFINED_FUNCTION, message).at(at));
        }
        let ty = common_type(self.binder.catalog, what, &[(left.ty(), at_left), (right.ty(), at_right)])?;
        let ty = compared_type(left.ty(), right.ty()).unwrap_or(ty);
        let left = self.binder.coerce(left, ty, CastContext::Implicit, at_left)?;
        let right = self.binder.coerce(right, ty, CastContext::Implicit, at_right)?;
        self.binder.equality_keys([left, right]).map(Into::into)
    }

    fn between(
        &mut self,

        input: &ast::Expr,
        (low, high): (&ast::Expr, &ast::Expr),
        negated: bool,
        symmetric: bool,
        at: u32,
    ) -> Result<Expr> {
        let at_input = location(input);
        // Evaluated for each comparison, as PostgreSQL does it, volatile or not.
        let bound = self.expr(input)?;
        let low = (self.expr(low)?, location(low));
        let high = (self.expr(high)?, location(high));
        let within = |binder: &mut Binder<'_>, low: (Expr, u32), high: (Expr, u32)| -> Result<Expr> {
            let above = binder.operator(">=", vec![(bound.clone(), at_input), low], at)?;
            let below = binder.operator("<=", vec![(bound.clone(), at_input), high], at)?;
            Ok(Expr::And(vec![above, below]))
        };
        let test = if symmetric {
            let one = within(self.binder, low.clone(), high.clone())?;
            let other = within(self.binder, high, low)?;
            Expr::Or(vec![one, other])
        } else {
            within(self.binder, low, high)?
        };
        Ok(negate_if(test, negated))
    }

    fn case(
        &mut self,

        operand: Option<&ast::Expr>,
        branches: &[(ast::Expr, ast::Expr)],
        otherwise: Option<&ast::Expr>,
    ) -> Result<Typed> {
        let mut domains = Vec::with_capacity(branches.len() + 1);
        let mut shared = SharedValue::default();
        let operand = match operand {
            Some(operand) => {
                let mut bound = self.expr(operand)?;
                shared = self.binder.share(&mut bound);
                self.binder.shared.limits.check_copies(&bound, branches.len(), operand.at)?;
                Some((self.binder.known(bound, location(operand))?, location(operand)))
            }
            None => None,
        };
        let mut conditions = Vec::with_capacity(branches.len());
        let mut values = Vec::with_capacity(branches.len() + 1);
        for (condition, value) in branches {
            conditions.push(match &operand {
                None => self.condition(condition, "CASE/WHEN")?,
                Some(operand) => {
                    let bound = (self.expr(condition)?, location(condition));
                    self.binder.operator("=", vec![operand.clone(), bound], condition.at)?
                }
            });
            let Typed { expr, domain } = self.typed(value)?;
            values.push((expr, location(value)));
            domains.push(domain);
        }
        let last = otherwise
            .map_or_else(|| Ok(crate::bind::null(SqlType::Unknown).into()), |value| self.typed(value))?;
        values.push((last.expr, otherwise.map_or(0, location)));
        domains.push(last.domain);
        // PostgreSQL looks at ELSE first.
        values.rotate_right(1);
        let ty = common_type_of(self.binder.catalog, "CASE", &values)?;
        values.rotate_left(1);
        let mut cast = Vec::with_capacity(values.len());
        for (value, at) in values {
            cast.push(self.binder.coerce(value, ty, CastContext::Implicit, at)?);
        }
        let otherwise = Box::new(cast.pop().expect("ELSE was pushed last"));
        let case = Expr::Case { branches: conditions.into_iter().zip(cast).collect(), otherwise, ty };
        Ok(Typed { expr: shared.within(case), domain: common_domain(domains) })
    }

    /// Expressions as one type, and its domain.
    fn one_type(&mut self, what: &str, args: &[ast::Expr]) -> Result<(Vec<Expr>, SqlType, Option<u32>)> {
        let mut domains = Vec::with_capacity(args.len());
        let mut bound = Vec::with_capacity(args.len());
        for arg in args {
            let Typed { expr, domain } = self.typed(arg)?;
            domains.push(domain);
            let value = match (expr, &arg.kind) {
                // A precision that was written stays to be seen, for CREATE TABLE AS: any constant has one of its own.
                (value @ Expr::Literal { .. }, &ExprKind::Cast { ty: ty @ SqlType::Decimal { .. }, .. }) => {
                    Expr::Cast { input: Box::new(value), ty, explicit: true, position: arg.at }
                }
                (value, _) => value,
            };
            bound.push((value, location(arg)));
        }
        let ty = common_type_of(self.binder.catalog, what, &bound)?;
        let mut cast = Vec::with_capacity(bound.len());
        for (arg, at) in bound {
            cast.push(self.binder.coerce(arg, ty, CastContext::Implicit, at)?);
        }
        Ok((cast, ty, common_domain(domains)))
    }

    fn null_if(&mut self, a: &ast::Expr, b: &ast::Expr, at: u32) -> Result<Expr> {
        let (at_a, at_b) = (location(a), location(b));
        let first = self.expr(a)?;
        let second = self.expr(b)?;
        let shown = self.binder.shared.parameters.untyped(&first);
        // Beside a known type it is taken for the same.
        let mut first = match (first.ty(), second.ty().base()) {
            (SqlType::Unknown, known) if known != SqlType::Unknown => {
                self.binder.coerce(first, known, CastContext::Implicit, at_a)?
            }
            _ => self.binder.known(first, at_a)?,
        };
        let shared = self.binder.share(&mut first);
        let equal = self.binder.operator("=", vec![(first.clone(), at_a), (second.clone(), at_b)], at)?;
        self.binder.shared.parameters.record_shown(shown);
        let first = self.binder.compared_as(first, second.ty(), at_a)?;
        let ty = first.ty();
        let null = Expr::Literal { value: Datum::Null, ty };
        Ok(shared.within(Expr::Case { branches: vec![(equal, null)], otherwise: Box::new(first), ty }))
    }

    /// GREATEST and LEAST ignore NULLs.
    fn extreme(&mut self, greatest: bool, args: &[ast::Expr], at: u32) -> Result<Typed> {
        let what = if greatest { "GREATEST" } else { "LEAST" };
        let (mut args, ty, domain) = self.one_type(what, args)?;
        let [first, second, ..] = args.as_slice() else { return Ok(Typed { expr: args.remove(0), domain }) };
        // The type must have an order.
        self.binder.built_in_operator("<", vec![(first.clone(), at), (second.clone(), at)], at)?;
        if let Some(args) = self.binder.collation_keys(&args)? {
            let function = if greatest { &extremes::GREATEST } else { &extremes::LEAST };
            let key = Expr::Call { function, ty: args[0].ty(), args, position: at };
            return Ok(Typed { expr: Binder::text_of_key(key), domain });
        }
        let keys = self.binder.ranked_together(args.clone())?;
        let is_rank = |key: &Expr| matches!(key, Expr::Call { function, .. } if std::ptr::eq(*function, &functions::enums::RANK));
        let function = if keys.iter().any(is_rank) {
            // A key computes its value once more.
            if args.iter().any(Expr::is_volatile) {
                return Err(Error::unsupported(format!("{what} of volatile expressions with enums")).at(at));
            }
            args.extend(keys);
            if greatest { &extremes::GREATEST_BY } else { &extremes::LEAST_BY }
        } else if greatest {
            &extremes::GREATEST
        } else {
            &extremes::LEAST
        };
        Ok(Typed { expr: Expr::Call { function, args, ty, position: at }, domain })
    }

    fn function_call(&mut self, function: &FunctionCall, at: u32) -> Result<Typed> {
        if let Some((operator, construct)) = as_mark(self.binder.catalog, function) {
            return self.marked_construct(operator.id, construct);
        }
        if let Some(call) = self.collation_call(function, at)? {
            return Ok(call.into());
        }
        if let Some(call) = self.time_series_call(function, at)? {
            return Ok(call.into());
        }
        match self.users_call(function, at) {
            Ok(Some(call)) => Ok(call),
            Ok(None) => {
                if let Some(Ref::Object(id)) = Ref::of(&function.name.text) {
                    self.binder.catalog.check_not_outdated(id)?;
                }
                self.built_in_call(function, at)
            }
            // A user's `median` comes first, but only for the arguments that it takes.
            Err(error)
                if function.name.text == orrery_parse::MEDIAN
                    && error.code() == SqlState::UNDEFINED_FUNCTION =>
            {
                self.built_in_call(function, at)
            }
            Err(error) => Err(error),
        }
    }

    pub(crate) fn built_in_call(&mut self, function: &FunctionCall, at: u32) -> Result<Typed> {
        let FunctionCall {
            name,
            callee: _,
            args,
            names,
            variadic,
            star,
            distinct,
            order_by,
            filter,
            within,
            over,
            label: _,
            json: _,
        } = function;
        if let Some(bound) = self.sql_json_call(function, at)? {
            return Ok(bound);
        }
        if let Some(name) = names.iter().flatten().next() {
            return Err(Error::unsupported("named argument").at(name.at));
        }
        check_function_schema(self.binder.catalog, name)?;
        // Dumps name the schema that an extension was made in.
        if let Some((_, own)) = orrery_types::names::split_written(&name.text)
            && functions::is_of_extension(own)
        {
            let name = Name { text: own.to_owned(), at: name.at };
            return self.built_in_call(&FunctionCall { name, ..function.clone() }, at);
        }
        if name.text == orrery_parse::MEDIAN {
            let name = Name { text: functions::MEDIAN_AGGREGATE.to_owned(), at: name.at };
            let bound = self.built_in_call(&FunctionCall { name, ..function.clone() }, at);
            return bound.map_err(|error| {
                error.reworded(|message| message.replace(functions::MEDIAN_AGGREGATE, orrery_parse::MEDIAN))
            });
        }
        if let Some(call) = self.ranges_call(function, at)? {
            return Ok(call.into());
        }
        if *variadic {
            let spread = functions::spread_name(&name.text);
            if functions::scalars(&spread).is_empty() || over.is_some() {
                return Err(Error::function_not_built(format!("VARIADIC in a call of {}", name.text)).at(at));
            }
            return self.spread_call(&spread, args, at).map(Typed::from);
        }
        if let Some(over) = over {
            return self.window_call(function, None, over, at);
        }
        if !functions::aggregates(&name.text).is_empty() {
            if let Some(other) = rewritten_aggregate(function, at) {
                return self.expr(&other).map(Typed::from);
            }
            return self.aggregate_call(function, None, at);
        }
        if !within.is_empty() && crate::bind::expressions::window::is_window_function(&name.text) {
            return self.hypothetical(function, at).map(Typed::from);
        }
        if crate::bind::expressions::window::is_window_function(&name.text) {
            let message = format!("window function {} requires an OVER clause", name.text);
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        if name.text == "merge_action" && args.is_empty() {
            return self.merge_action(name).map(Typed::from);
        }
        if name.text == "grouping" {
            return self.grouping_call(args, at).map(Typed::from);
        }
        let is_plain = !*star && !*distinct && order_by.is_empty() && filter.is_none();
        if is_plain && let Some(call) = self.system_call(name, args, at)? {
            return Ok(call.into());
        }
        if let ([arg], true) = (args.as_slice(), is_plain)
            && let Some(field) = self.field_called(name, arg)?
        {
            return Ok(self.binder.reference(field));
        }
        let is_set = crate::bind::queries::set_returning::is_series(&name.text);
        if !is_set && functions::scalars(&name.text).is_empty() && functions::unbuilt::is_known(&name.text) {
            return Err(Error::function_not_built(format!("function {}", name.text)).at(at));
        }
        if !is_plain {
            return Err(no_aggregate(function, is_set, at));
        }
        if is_set {
            return self.series_call(&name.text, args, at);
        }
        self.scalar_call(name, args, at)
    }

    fn scalar_call(&mut self, name: &Name, args: &[ast::Expr], at: u32) -> Result<Typed> {
        let bound = self.arguments(args)?;
        if let ("pg_typeof", [(value, _)], &[Some(domain)]) =
            (&*name.text, &bound.values[..], &bound.domains[..])
        {
            let shown = self.binder.catalog.shown_type(ValueType::Domain(value.ty(), domain));
            return Ok(Expr::Literal { value: shown.into(), ty: SqlType::Text }.into());
        }
        let domain = bound.array_domain(self.binder.catalog, &name.text);
        let call = self.binder.plain_call(name, bound.values, at)?;
        match args.first().filter(|_| name.text.ends_with("_populate_record")) {
            Some(base) => self.binder.of_domain(call, base, at).map(Typed::from),
            None => Ok(Typed { domain: domain.filter(|_| call.ty().element().is_some()), expr: call }),
        }
    }
}

impl Binder<'_> {
    /// The first operand of a comparison in the type that PostgreSQL compares it in: its own, where there is an operator for
    /// both types, otherwise the common one.
    fn compared_as(&mut self, first: Expr, second: SqlType, at: u32) -> Result<Expr> {
        let group = |ty: SqlType| match ty.base() {
            SqlType::Int2 | SqlType::Int4 | SqlType::Int8 => 1,
            SqlType::Float4 | SqlType::Float8 => 2,
            SqlType::Numeric => 3,
            _ => 0,
        };
        match (first.ty(), compared_type(first.ty(), second)) {
            // `varchar` has no operators of its own.
            (SqlType::Varchar(_), ty) | (SqlType::Char(_), ty @ Some(SqlType::Text)) => {
                return self.coerce(first, ty.unwrap_or(SqlType::Text), CastContext::Implicit, at);
            }
            _ => {}
        }
        let (own, other) = (group(first.ty()), group(second));
        if own == other || own == 0 || first.ty() == SqlType::Float4 || other == 0 {
            return Ok(first);
        }
        let common = if own == 2 || other == 2 { SqlType::Float8 } else { SqlType::Numeric };
        self.coerce_argument(first, common, at)
    }
}

/// Whether it hands on a value as it is.
fn is_reference(kind: &ExprKind) -> bool {
    matches!(
        kind,
        ExprKind::Column { .. } | ExprKind::Param(_) | ExprKind::Field { .. } | ExprKind::Subquery(_)
    )
}

/// What only aggregates take was said of another function.
fn no_aggregate(function: &FunctionCall, is_set: bool, at: u32) -> Error {
    let name = &function.name.text;
    if functions::scalars(name).is_empty() && !is_set {
        return no_function(name, &[], at);
    }
    let what = match function {
        FunctionCall { star: true, .. } => "(*)",
        FunctionCall { distinct: true, .. } => "DISTINCT",
        FunctionCall { order_by, .. } if !order_by.is_empty() => "ORDER BY",
        _ => "FILTER",
    };
    let message = format!("{what} specified, but {name} is not an aggregate function");
    Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at)
}

pub(crate) fn negate_if(expr: Expr, negated: bool) -> Expr {
    if negated { negate(expr) } else { expr }
}

/// NOT, without piling up.
pub(crate) fn negate(expr: Expr) -> Expr {
    match expr {
        Expr::Not(inner) => *inner,
        Expr::Literal { value: Datum::Bool(value), .. } => Expr::bool(!value),
        other => Expr::Not(Box::new(other)),
    }
}
