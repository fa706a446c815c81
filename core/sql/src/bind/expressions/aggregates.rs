//! Calls of aggregates: their arguments, the query they belong to, the order they want.

use crate::bind::binder::Binder;
use crate::bind::expressions::expr::{ExprBinder, Located, location};
use crate::bind::expressions::logical_types::{Arguments, Typed, aggregated_domain};
use crate::bind::expressions::resolve::no_function;
use crate::bind::routines::aggregates::GATHER;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::{ArgumentOrder, Expr, functions};
use orrery_parse::ast::{self, FunctionCall, Name};
use orrery_types::SqlType;
use orrery_types::catalog::Function;
use std::sync::Arc;

impl ExprBinder<'_, '_> {
    /// With `users`, the result is the gathered arguments of that aggregate.
    pub(crate) fn aggregate_call(
        &mut self,
        function: &FunctionCall,
        users: Option<&Arc<Function>>,
        at: u32,
    ) -> Result<Typed> {
        let FunctionCall { name, args, star, distinct, order_by, filter, within, .. } = function;
        if self.binder.level.in_aggregate {
            let message = "aggregate function calls cannot be nested";
            return Err(Error::new(SqlState::GROUPING_ERROR, message).at(at));
        }
        let computed = if users.is_some() { GATHER } else { &name.text };
        let is_ordered_set = functions::is_ordered_set(computed);
        if is_ordered_set && within.is_empty() {
            let message = format!("WITHIN GROUP is required for ordered-set aggregate {}", name.text);
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        if !is_ordered_set && !within.is_empty() {
            return Err(no_function(&name.text, &[], at));
        }
        if is_ordered_set && (*distinct || !order_by.is_empty() || within.len() > 1) {
            return Err(Error::unsupported("DISTINCT, ORDER BY or several keys with WITHIN GROUP").at(at));
        }
        if *star != args.is_empty() && !is_ordered_set {
            let message = format!("{}(*) must be used to call a parameterless aggregate function", name.text);
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        let captured: Vec<usize> = self.binder.outer.iter().map(|outer| outer.captures.len()).collect();
        self.binder.level.in_aggregate = true;
        let parts = self.aggregate_parts(args, filter.as_ref(), is_ordered_set);
        let items = if is_ordered_set { within } else { order_by };
        let keys = self.aggregate_keys(items);
        self.binder.level.in_aggregate = false;
        let (Arguments { values: mut bound, domains }, filter) = parts?;
        let mut keys = keys?;
        let mut within_order = None;
        if is_ordered_set {
            let (value, at_value, descending, nulls_first) = keys.remove(0);
            within_order = Some(ArgumentOrder { arg: bound.len(), descending, nulls_first });
            bound.push((value, at_value));
        }
        let exprs = bound.iter().map(|it| &it.0).chain(&filter).chain(keys.iter().map(|it| &it.0));
        let depth = self.binder.aggregate_depth(exprs);
        let clause =
            depth.map_or(self.binder.level.forbidden, |depth| self.binder.outer[depth].level.forbidden);
        if let Some(clause) = clause {
            let message = format!("aggregate functions are not allowed in {clause}");
            return Err(Error::new(SqlState::GROUPING_ERROR, message).at(at));
        }
        let back = if is_ordered_set || users.is_some() {
            None
        } else {
            self.binder.as_ordered(&name.text, &mut bound)?
        };
        let written: Vec<Expr> = bound.iter().filter(|_| *distinct).map(|it| it.0.clone()).collect();
        if let Some(users) = users {
            bound = self.binder.gathered_row(function, users, bound)?;
        }
        // Bytes are joined as their hexadecimal digits, which have the same order.
        let joins_bytes = computed == "string_agg" && bound.iter().any(|(arg, _)| arg.ty() == SqlType::Bytea);
        if joins_bytes {
            bound = bound
                .into_iter()
                .map(|(arg, at)| Ok((self.binder.hex_call("encode", arg, at)?, at)))
                .collect::<Result<_>>()?;
        }
        let (aggregate, mut args, ty) = self.binder.aggregate(computed, bound, at)?;
        let mut order_by = match within_order {
            Some(order) => vec![order],
            None => argument_order(computed, &mut args, keys, &written)?,
        };
        self.binder.rank_arguments(&mut args, &mut order_by, items)?;
        let call = orrery_expr::AggregateCall {
            function: aggregate,
            args,
            order_by,
            distinct: *distinct,
            filter,
            ty,
            position: at,
            stage: orrery_expr::Stage::Whole,
        };
        let value = match depth {
            Some(depth) => self.binder.outer_aggregate(depth, call, &captured)?,
            None => self.binder.own_aggregate(call),
        };
        let expr = if joins_bytes {
            self.binder.hex_call("decode", value, at)?
        } else {
            self.binder.ordered_back(value, back, at)?
        };
        Ok(Typed { domain: aggregated_domain(self.binder.catalog, expr.ty(), &domains), expr })
    }

    /// An argument that has one value for the whole group: a column, filled when the groups are known.
    pub(crate) fn direct_argument(&mut self, arg: &ast::Expr) -> Result<Expr> {
        let outside = std::mem::replace(&mut self.binder.level.in_direct, true);
        let bound = self.expr(arg);
        self.binder.level.in_direct = outside;
        let bound = bound?;
        if !bound.has_columns() {
            return Ok(bound);
        }
        let ty = bound.ty();
        if let Some((id, _)) = self.binder.level.directs.iter().find(|it| it.1.same(&bound)) {
            return Ok(Expr::Column { id: *id, ty });
        }
        let id = self.binder.column(ty);
        self.binder.level.directs.push((id, bound));
        Ok(Expr::Column { id, ty })
    }

    /// `GROUPING(…)`: a column whose value is found when the groups are known.
    pub(crate) fn grouping_call(&mut self, args: &[ast::Expr], at: u32) -> Result<Expr> {
        if let Some(clause) = self.binder.level.forbidden {
            let message = format!("grouping operations are not allowed in {clause}");
            return Err(Error::new(SqlState::GROUPING_ERROR, message).at(at));
        }
        if self.binder.level.in_aggregate {
            let message = "aggregate function calls cannot be nested";
            return Err(Error::new(SqlState::GROUPING_ERROR, message).at(at));
        }
        if args.is_empty() || args.len() > 31 {
            let message = "GROUPING must have fewer than 32 arguments";
            return Err(Error::new(SqlState::TOO_MANY_ARGUMENTS, message).at(at));
        }
        let bound = args.iter().map(|arg| self.expr(arg)).collect::<Result<Vec<_>>>()?;
        let id = self.binder.column(SqlType::Int4);
        self.binder.level.groupings.push((id, bound, at));
        Ok(Expr::Column { id, ty: SqlType::Int4 })
    }

    /// The keys of ORDER BY inside an aggregate's parentheses, and where each stands. Numbers are no columns here.
    fn aggregate_keys(&mut self, order_by: &[ast::OrderItem]) -> Result<Vec<(Expr, u32, bool, bool)>> {
        let mut keys = Vec::with_capacity(order_by.len());
        for ast::OrderItem { expr, descending, nulls_first, by_bytes: _ } in order_by {
            let at = location(expr);
            let bound = self.expr(expr)?;
            let bound = self.binder.known(bound, at)?;
            keys.push((bound, at, *descending, nulls_first.unwrap_or(*descending)));
        }
        Ok(keys)
    }

    fn aggregate_parts(
        &mut self,

        args: &[ast::Expr],
        filter: Option<&ast::Expr>,
        are_direct: bool,
    ) -> Result<(Arguments, Option<Expr>)> {
        let bound = if are_direct {
            let values = args.iter().map(|arg| Ok((self.direct_argument(arg)?, location(arg))));
            values.collect::<Result<Vec<Located>>>()?.into()
        } else {
            self.arguments(args)?
        };
        let filter = match filter {
            Some(filter) => Some(self.condition(filter, "FILTER")?),
            None => None,
        };
        Ok((bound, filter))
    }
}

impl Binder<'_> {
    /// Makes an aggregate sort by ranks and collation keys, which become further arguments. `items` is its ORDER BY, if it has one.
    fn rank_arguments(
        &self,
        args: &mut Vec<Expr>,
        order: &mut [ArgumentOrder],
        items: &[ast::OrderItem],
    ) -> Result<()> {
        for (place, key) in order.iter_mut().enumerate() {
            if items.get(place).is_some_and(|item| item.by_bytes) {
                continue;
            }
            let ranked = self.ranked(args[key.arg].clone())?;
            if !ranked.same(&args[key.arg]) {
                args.push(ranked);
                key.arg = args.len() - 1;
            }
        }
        Ok(())
    }

    /// An aggregate of the current query. One that is written twice is computed once.
    fn own_aggregate(&mut self, call: orrery_expr::AggregateCall) -> Expr {
        if let Some((id, _)) = self.level.aggregates.iter().find(|(_, known)| known.same(&call)) {
            return self.column_expr(*id);
        }
        let id = self.column(call.ty);
        self.inherit_type(id, call.args.first());
        self.level.aggregates.push((id, call));
        self.column_expr(id)
    }

    fn hex_call(&mut self, function: &str, value: Expr, at: u32) -> Result<Expr> {
        let args = vec![(value, at), (crate::bind::system::text("hex"), 0)];
        self.plain_call(&Name { text: function.to_owned(), at }, args, at)
    }

    /// An aggregate of nothing but columns outside is computed by the query outside. `captured`: how many columns each scope
    /// out there had given before.
    fn outer_aggregate(
        &mut self,
        depth: usize,
        mut call: orrery_expr::AggregateCall,
        captured: &[usize],
    ) -> Result<Expr> {
        let (ty, at) = (call.ty, call.position);
        let own = self.outer[depth].captures.clone();
        for expr in call.exprs_mut() {
            *expr =
                crate::bind::expressions::subquery::resolved(std::mem::replace(expr, Expr::bool(true)), &own);
        }
        // Its arguments are not seen from inside any more, only its value.
        for (outer, count) in self.outer.iter_mut().zip(captured) {
            outer.captures.truncate(*count);
        }
        if call.exprs().any(|expr| self.shared.parameters.sees_outside(expr)) {
            return Err(Error::unsupported("aggregate of columns of two outer queries").at(at));
        }
        let level = &mut self.outer[depth].level;
        if level.in_aggregate {
            let message = "aggregate function calls cannot be nested";
            return Err(Error::new(SqlState::GROUPING_ERROR, message).at(at));
        }
        let known = level.aggregates.iter().find(|(_, known)| known.same(&call)).map(|it| it.0);
        let id = match known {
            Some(id) => id,
            None => {
                let id = self.column(ty);
                self.inherit_type(id, call.args.first());
                self.outer[depth].level.aggregates.push((id, call));
                id
            }
        };
        Ok(self.capture(depth, id, ty, &Name { text: String::from("?"), at }))
    }
}

/// The order in which `string_agg` joins; no other aggregate minds one. With DISTINCT and no order of its own it goes by the
/// arguments. Keys that are no arguments are put after those. `distinct`: with DISTINCT, the arguments as they were before their casts. Errors: 42P10.
fn argument_order(
    name: &str,
    args: &mut Vec<Expr>,
    mut keys: Vec<(Expr, u32, bool, bool)>,
    distinct: &[Expr],
) -> Result<Vec<ArgumentOrder>> {
    let own = args.len();
    if keys.is_empty() && name.starts_with("json") {
        // The arguments have become JSON, which has another order.
        let typed = distinct.iter().filter(|it| it.ty() != SqlType::Unknown);
        keys.extend(typed.map(|it| (it.clone(), 0, false, false)));
    }
    let mut order = Vec::with_capacity(keys.len());
    for (key, at, descending, nulls_first) in keys {
        let arg = match args.iter().position(|arg| arg.same(&key)) {
            Some(arg) => arg,
            None if !distinct.is_empty() && !distinct.iter().any(|arg| arg.same(&key)) => {
                let message =
                    "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list";
                return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(at));
            }
            None => {
                args.push(key);
                args.len() - 1
            }
        };
        order.push(ArgumentOrder { arg, descending, nulls_first });
    }
    if !functions::takes_order(name) {
        args.truncate(own);
        return Ok(Vec::new());
    }
    if !distinct.is_empty() && order.is_empty() {
        order = (0..own).map(|arg| ArgumentOrder { arg, descending: false, nulls_first: false }).collect();
    }
    Ok(order)
}
