//! Window functions: OVER, the WINDOW clause, frames.

use crate::bind::binder::Binder;
use crate::bind::expressions::coerce::{Category, category, common_type_of};
use crate::bind::expressions::expr::{ExprBinder, location};
use crate::bind::expressions::logical_types::{Arguments, Typed, aggregated_domain, common_domain};
use crate::bind::expressions::resolve::no_function;
use crate::bind::queries::group::Grouping;
use crate::bind::routines::aggregates::GATHER;
use crate::bind::state::Level;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::{self, CastContext};
use orrery_expr::{Expr, Frame, FrameBound, FrameExclude, FrameMode, WindowCall, WindowFunction};
use orrery_parse::ast::{self, FrameClause, FrameEdge, FunctionCall, Name, OrderItem, Over, WindowSpec};
use orrery_plan::logical::{ColumnId, Logical, LogicalKey};
use orrery_types::SqlType;
use orrery_types::catalog::Function;
use orrery_types::civil::infinite_interval;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// A window and what is computed over it.
pub(crate) struct Bound {
    partition: Vec<Expr>,
    /// Expression, DESC, NULLS FIRST.
    order: Vec<(Expr, bool, bool)>,
    pub(crate) calls: Vec<(ColumnId, WindowCall)>,
}

impl Bound {
    pub(crate) fn exprs_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let calls = self.calls.iter_mut().flat_map(|it| it.1.exprs_mut());
        self.partition.iter_mut().chain(self.order.iter_mut().map(|it| &mut it.0)).chain(calls)
    }
}

/// Puts windows in the order in which PostgreSQL computes them, so that rows come as they do there where no ORDER BY says how: those
/// that begin alike after one another, the longer one first. What is sorted by last in the statement comes first; `known` is what
/// it groups by.
fn in_order(windows: &mut Vec<Bound>, mut known: Vec<Expr>) {
    if windows.len() < 2 {
        return;
    }
    let mut number = |expr: &Expr| match known.iter().position(|it| it.same(expr)) {
        Some(place) => place,
        None => {
            known.push(expr.clone());
            known.len() - 1
        }
    };
    // What it is sorted by: numbers of expressions, DESC, and where NULLs go.
    type Keys = Vec<(usize, bool, bool)>;
    let mut sorted: Vec<(Keys, Bound)> = Vec::with_capacity(windows.len());
    for window in std::mem::take(windows) {
        let order = window.order.iter().map(|(expr, descending, first)| (number(expr), *descending, *first));
        let order: Keys = order.collect();
        let mut keys: Keys = Vec::with_capacity(window.partition.len() + order.len());
        for expr in &window.partition {
            let place = number(expr);
            keys.push(order.iter().find(|key| key.0 == place).copied().unwrap_or((place, false, false)));
        }
        for key in order {
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        sorted.push((keys, window));
    }
    sorted.sort_by(|(a, _), (b, _)| {
        let differing = a.iter().zip(b).find(|(a, b)| a != b);
        differing.map_or_else(|| b.len().cmp(&a.len()), |(a, b)| b.cmp(a))
    });
    windows.extend(sorted.into_iter().map(|it| it.1));
}

struct TypedCall {
    call: WindowCall,
    /// See [`Binder::as_ordered`].
    back: Option<SqlType>,
    domain: Option<u32>,
}

/// A window with its base's parts taken over.
#[derive(Clone, Default)]
struct Resolved {
    partition_by: Vec<ast::Expr>,
    order_by: Vec<OrderItem>,
    frame: Option<FrameClause>,
}

/// Whether a function is one of windows only.
pub(crate) fn is_window_function(name: &str) -> bool {
    window_function(name).is_some()
}

fn window_function(name: &str) -> Option<WindowFunction> {
    Some(match name {
        "row_number" => WindowFunction::RowNumber,
        "rank" => WindowFunction::Rank,
        "dense_rank" => WindowFunction::DenseRank,
        "percent_rank" => WindowFunction::PercentRank,
        "cume_dist" => WindowFunction::CumeDist,
        "ntile" => WindowFunction::Ntile,
        "lag" => WindowFunction::Lag,
        "lead" => WindowFunction::Lead,
        "first_value" => WindowFunction::FirstValue,
        "last_value" => WindowFunction::LastValue,
        "nth_value" => WindowFunction::NthValue,
        _ => return None,
    })
}

fn refuse(message: impl Into<String>, at: u32) -> Error {
    Error::new(SqlState::WINDOWING_ERROR, message.into()).at(at)
}

impl ExprBinder<'_, '_> {
    /// A call with OVER. With `users`, the result is the gathered arguments of that aggregate.
    pub(crate) fn window_call(
        &mut self,
        function: &FunctionCall,
        users: Option<&Arc<Function>>,
        over: &Over,
        at: u32,
    ) -> Result<Typed> {
        let is_aggregate = users.is_some() || !functions::aggregates(&function.name.text).is_empty();
        let own = window_function(&function.name.text).filter(|_| users.is_none());
        if !is_aggregate && own.is_none() {
            let name = &function.name.text;
            if functions::scalars(name).is_empty() {
                if functions::unbuilt::is_known(name) {
                    return Err(Error::function_not_built(format!("function {name}")).at(at));
                }
                return Err(no_function(name, &[], at));
            }
            let message =
                format!("OVER specified, but {name} is not a window function nor an aggregate function");
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        self.known_window_call(function, users, over, at)
    }

    /// The same, of a name that is known to be a window function's or an aggregate's.
    pub(super) fn known_window_call(
        &mut self,
        function: &FunctionCall,
        users: Option<&Arc<Function>>,
        over: &Over,
        at: u32,
    ) -> Result<Typed> {
        let own = window_function(&function.name.text).filter(|_| users.is_none());
        self.binder.level.window_allowed(at)?;
        let spec = self.binder.level.resolve_window(over)?;
        self.binder.level.in_window = true;
        let bound = self.window_parts(function, users, own, spec, at);
        self.binder.level.in_window = false;
        let (partition, order, TypedCall { call, back, domain }) = bound?;
        let ty = call.ty;
        let same = |window: &&Bound| {
            window.partition.len() == partition.len()
                && window.order.len() == order.len()
                && window.partition.iter().zip(&partition).all(|(a, b)| a.same(b))
                && window.order.iter().zip(&order).all(|(a, b)| a.0.same(&b.0) && a.1 == b.1 && a.2 == b.2)
        };
        let place = self.binder.level.windows.iter().position(|window| same(&window));
        // A call that is written twice is computed once: ORDER BY and DISTINCT ON find it in the SELECT list.
        let known =
            place.and_then(|place| self.binder.level.windows[place].calls.iter().find(|it| it.1.same(&call)));
        if let Some((id, _)) = known {
            let known = Expr::Column { id: *id, ty };
            return Ok(Typed { expr: self.binder.ordered_back(known, back, at)?, domain });
        }
        let id = self.binder.column(ty);
        self.binder.inherit_collation(id, call.args.first());
        self.binder.inherit_fields(id, &call.args);
        match place {
            Some(place) => self.binder.level.windows[place].calls.push((id, call)),
            None => self.binder.level.windows.push(Bound { partition, order, calls: vec![(id, call)] }),
        }
        Ok(Typed { expr: self.binder.ordered_back(Expr::Column { id, ty }, back, at)?, domain })
    }

    /// The keys and the call.
    #[expect(clippy::type_complexity, reason = "taken apart at once")]
    fn window_parts(
        &mut self,

        function: &FunctionCall,
        users: Option<&Arc<Function>>,
        own: Option<WindowFunction>,
        spec: Resolved,
        at: u32,
    ) -> Result<(Vec<Expr>, Vec<(Expr, bool, bool)>, TypedCall)> {
        self.binder.shared.parameters.record_window();
        // Arguments first, as PostgreSQL: they may give parameters their types.
        let frame = self.frame(None, &[], at)?;
        let mut typed = match own {
            Some(own) => self.own_call(function, own, frame, at)?,
            None => self.aggregate_over(function, users, frame, at)?,
        };
        let mut partition: Vec<Expr> = Vec::with_capacity(spec.partition_by.len());
        for expr in &spec.partition_by {
            let bound = self.window_key(expr)?;
            if !partition.iter().any(|known| known.same(&bound)) {
                partition.push(bound);
            }
        }
        let mut order = Vec::with_capacity(spec.order_by.len());
        for item in &spec.order_by {
            let bound = self.window_key(&item.expr)?;
            let bound = self.binder.sorted_value(bound, item);
            order.push((bound, item.descending, item.nulls_first.unwrap_or(item.descending)));
        }
        typed.call.frame = self.frame(spec.frame.as_ref(), &order, at)?;
        Ok((partition, order, typed))
    }

    /// An expression of PARTITION BY or ORDER BY.
    fn window_key(&mut self, expr: &ast::Expr) -> Result<Expr> {
        let bound = self.expr(expr)?;
        // On the last try a parameter alone is left for a later use to type: any constant divides and orders rows alike.
        if self.binder.shared.parameters.uses.skips_window_keys
            && self.binder.shared.parameters.untyped(&bound).is_some()
        {
            return Ok(Expr::bool(true));
        }
        self.binder.known(bound, location(expr))
    }

    fn aggregate_over(
        &mut self,

        function: &FunctionCall,
        users: Option<&Arc<Function>>,
        frame: Frame,
        at: u32,
    ) -> Result<TypedCall> {
        let FunctionCall { name, args, star, distinct, order_by, filter, within, .. } = function;
        let computed = if users.is_some() { GATHER } else { &name.text };
        if !within.is_empty() || functions::is_ordered_set(computed) {
            let message = format!("OVER is not supported for ordered-set aggregate {}", name.text);
            return Err(Error::unsupported(message).at(at));
        }
        if *distinct {
            return Err(Error::unsupported("DISTINCT is not implemented for window functions").at(at));
        }
        if !order_by.is_empty() {
            return Err(
                Error::unsupported("aggregate ORDER BY is not implemented for window functions").at(at)
            );
        }
        if *star != args.is_empty() {
            let message = format!("{}(*) must be used to call a parameterless aggregate function", name.text);
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        let Arguments { values: mut bound, domains } = self.arguments(args)?;
        let filter = filter
            .as_ref()
            .map(|it| self.binder.in_clause("FILTER", |binder| binder.condition(self.scope, it, "FILTER")));
        let filter = filter.transpose()?;
        if let Some(users) = users {
            bound = self.binder.gathered_row(function, users, bound)?;
        }
        let back = self.binder.as_ordered(computed, &mut bound)?;
        let (aggregate, args, ty) = self.binder.aggregate(computed, bound, at)?;
        let function = WindowFunction::Aggregate(aggregate);
        let domain = aggregated_domain(self.binder.catalog, ty, &domains);
        Ok(TypedCall { call: WindowCall { function, args, filter, frame, ty, position: at }, back, domain })
    }

    /// A function of windows only: its arguments and type.
    fn own_call(
        &mut self,

        function: &FunctionCall,
        own: WindowFunction,
        frame: Frame,
        at: u32,
    ) -> Result<TypedCall> {
        let FunctionCall { name, args, star, distinct, order_by, filter, within, .. } = function;
        if filter.is_some() {
            let message = "FILTER is not implemented for non-aggregate window functions";
            return Err(Error::unsupported(message).at(at));
        }
        if let Some(item) = within.first() {
            return Err(Error::unsupported("WITHIN GROUP with OVER").at(location(&item.expr)));
        }
        if *star || *distinct || !order_by.is_empty() {
            let what = if *star {
                "(*)"
            } else if *distinct {
                "DISTINCT"
            } else {
                "ORDER BY"
            };
            let message = format!("{what} specified, but {} is not an aggregate function", name.text);
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        let Arguments { values: bound, domains } = self.arguments(args)?;
        let types: Vec<SqlType> = bound.iter().map(|(arg, _)| arg.ty().base()).collect();
        let counts = match own {
            WindowFunction::Ntile | WindowFunction::FirstValue | WindowFunction::LastValue => 1..=1,
            WindowFunction::NthValue => 2..=2,
            WindowFunction::Lag | WindowFunction::Lead => 1..=3,
            _ => 0..=0,
        };
        if !counts.contains(&bound.len()) {
            return Err(no_function(&name.text, &types, at));
        }
        let is_count = |place: usize| {
            place == 0 && matches!(own, WindowFunction::Ntile)
                || place == 1
                    && matches!(own, WindowFunction::Lag | WindowFunction::Lead | WindowFunction::NthValue)
        };
        // The value and the default of lag and lead are of one type.
        let mut values = Vec::new();
        for (place, (arg, at_arg)) in bound.iter().enumerate() {
            if !is_count(place) {
                values.push((arg.clone(), *at_arg));
            }
        }
        let value_type = if values.is_empty() {
            SqlType::Int4
        } else {
            common_type_of(self.binder.catalog, &name.text, &values)
                .map_err(|_| no_function(&name.text, &types, at))?
        };
        let mut cast = Vec::with_capacity(bound.len());
        for (place, (arg, at_arg)) in bound.into_iter().enumerate() {
            let ty = if is_count(place) { SqlType::Int4 } else { value_type };
            let arg = self.binder.coerce(arg, ty, CastContext::Implicit, at_arg);
            cast.push(arg.map_err(|_| no_function(&name.text, &types, at))?);
        }
        let ty = match own {
            WindowFunction::PercentRank | WindowFunction::CumeDist => SqlType::Float8,
            WindowFunction::RowNumber | WindowFunction::Rank | WindowFunction::DenseRank => SqlType::Int8,
            WindowFunction::Ntile => SqlType::Int4,
            _ => value_type,
        };
        // A literal default takes the value's type, but nothing checks it against a domain, so it counts as the base type.
        let domain =
            common_domain((0..domains.len()).filter(|&place| !is_count(place)).map(|place| domains[place]));
        let call = WindowCall { function: own, args: cast, filter: None, frame, ty, position: at };
        Ok(TypedCall { call, back: None, domain })
    }

    fn frame(
        &mut self,

        clause: Option<&FrameClause>,
        order: &[(Expr, bool, bool)],
        at: u32,
    ) -> Result<Frame> {
        let Some(FrameClause { mode, start, end, exclude, at: at_frame }) = clause else {
            return Ok(Frame {
                mode: FrameMode::Range,
                start: FrameBound::Unbounded,
                end: FrameBound::Current,
                exclude: FrameExclude::Nothing,
            });
        };
        let has_offset = |edge: &FrameEdge| matches!(edge, FrameEdge::Preceding(_) | FrameEdge::Following(_));
        if *mode == FrameMode::Range && (has_offset(start) || has_offset(end)) && order.len() != 1 {
            let message = "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column";
            return Err(refuse(message, *at_frame));
        }
        if *mode == FrameMode::Groups && order.is_empty() {
            return Err(refuse("GROUPS mode requires an ORDER BY clause", at));
        }
        let start = self.edge(start, *mode, order)?;
        let end = self.edge(end, *mode, order)?;
        Ok(Frame { mode: *mode, start, end, exclude: *exclude })
    }

    fn edge(
        &mut self,

        edge: &FrameEdge,
        mode: FrameMode,
        order: &[(Expr, bool, bool)],
    ) -> Result<FrameBound> {
        let (expr, back) = match edge {
            FrameEdge::UnboundedPreceding | FrameEdge::UnboundedFollowing => {
                return Ok(FrameBound::Unbounded);
            }
            FrameEdge::CurrentRow => return Ok(FrameBound::Current),
            FrameEdge::Preceding(expr) => (expr, true),
            FrameEdge::Following(expr) => (expr, false),
        };
        let word = match mode {
            FrameMode::Rows => "ROWS",
            FrameMode::Range => "RANGE",
            FrameMode::Groups => "GROUPS",
        };
        let at = location(expr);
        let before = self.binder.level.references.len();
        let bound = self.expr(expr)?;
        if bound.has_columns() {
            let at = self.binder.level.references.get(before).map_or(at, |it| it.1.at);
            let message = format!("argument of {word} must not contain variables");
            return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(at));
        }
        let is_call = (bound.calls_engine() || bound.is_volatile())
            && !self.binder.shared.parameters.sees_outside(&bound);
        let bound = if is_call { self.binder.computed_once(bound) } else { bound };
        if mode != FrameMode::Range {
            let ty = bound.ty();
            let count =
                self.binder.coerce(bound, SqlType::Int8, CastContext::Assignment, at).map_err(|_| {
                    let message =
                        format!("argument of {word} must be type bigint, not type {}", ty.base_name());
                    Error::new(SqlState::DATATYPE_MISMATCH, message).at(at)
                })?;
            return Ok(FrameBound::Count { back, count: Box::new(count) });
        }
        let (value, descending, _) = order[0].clone();
        self.binder.distance(value, bound, back != descending, at)
    }
}

impl Level {
    fn window_allowed(&self, at: u32) -> Result<()> {
        if self.in_aggregate {
            let message = "aggregate function calls cannot contain window function calls";
            return Err(Error::new(SqlState::GROUPING_ERROR, message).at(at));
        }
        if self.in_window {
            return Err(refuse("window function calls cannot be nested", at));
        }
        match self.forbidden.or(self.no_windows) {
            Some(clause) => Err(refuse(format!("window functions are not allowed in {clause}"), at)),
            None => Ok(()),
        }
    }

    fn resolve_window(&self, over: &Over) -> Result<Resolved> {
        let (spec, position) = match over {
            Over::Name(name) => {
                let position = self.definition(name, self.definitions.len())?;
                return self.resolve_spec(&self.definitions[position].1, position);
            }
            Over::Spec(spec) => (spec, self.definitions.len()),
        };
        self.resolve_spec(spec, position)
    }

    /// The place of a window in the WINDOW clause, before `end`.
    fn definition(&self, name: &Name, end: usize) -> Result<usize> {
        let found = self.definitions[..end].iter().position(|known| known.0.text == name.text);
        found.ok_or_else(|| {
            let message = format!("window \"{}\" does not exist", name.text);
            Error::new(SqlState::UNDEFINED_OBJECT, message).at(name.at)
        })
    }

    fn resolve_spec(&self, spec: &WindowSpec, position: usize) -> Result<Resolved> {
        let WindowSpec { base, partition_by, order_by, frame, at: _ } = spec;
        let mut resolved = Resolved::default();
        if let Some(name) = base {
            let base = self.definition(name, position)?;
            resolved = self.resolve_spec(&self.definitions[base].1, base)?;
            if !partition_by.is_empty() {
                let message = format!("cannot override PARTITION BY clause of window \"{}\"", name.text);
                return Err(refuse(message, name.at));
            }
            if !order_by.is_empty() && !resolved.order_by.is_empty() {
                let message = format!("cannot override ORDER BY clause of window \"{}\"", name.text);
                return Err(refuse(message, name.at));
            }
            if resolved.frame.is_some() {
                let message = format!("cannot copy window \"{}\" because it has a frame clause", name.text);
                return Err(refuse(message, name.at));
            }
        }
        if !partition_by.is_empty() {
            resolved.partition_by.clone_from(partition_by);
        }
        if !order_by.is_empty() {
            resolved.order_by.clone_from(order_by);
        }
        resolved.frame.clone_from(frame);
        Ok(resolved)
    }

    /// Keeps the WINDOW clause. Errors: 42P20 for a name given twice.
    pub(crate) fn define_windows(&mut self, windows: &[(Name, WindowSpec)]) -> Result<()> {
        for (index, (name, _)) in windows.iter().enumerate() {
            if windows[..index].iter().any(|known| known.0.text == name.text) {
                return Err(refuse(format!("window \"{}\" is already defined", name.text), name.at));
            }
        }
        self.definitions = windows.to_vec();
        Ok(())
    }
}

impl Binder<'_> {
    /// RANGE: the order's value, and what it is compared with.
    fn distance(&mut self, value: Expr, distance: Expr, subtract: bool, at: u32) -> Result<FrameBound> {
        let own = value.ty();
        // In a type in which neither the sum nor the difference is out of range.
        let (ty, far) = match own.base() {
            SqlType::Int2 | SqlType::Int4 | SqlType::Int8 | SqlType::Numeric => {
                (SqlType::Numeric, SqlType::Numeric)
            }
            SqlType::Float4 | SqlType::Float8 => (SqlType::Float8, SqlType::Float8),
            SqlType::Date | SqlType::Timestamp => (SqlType::Timestamp, SqlType::Interval),
            SqlType::Timestamptz => (SqlType::Timestamptz, SqlType::Interval),
            SqlType::Interval | SqlType::Time => (SqlType::Interval, SqlType::Interval),
            _ => {
                let message = format!(
                    "RANGE with offset PRECEDING/FOLLOWING is not supported for column type {}",
                    own.base_name()
                );
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(at));
            }
        };
        let given = distance.ty();
        let fits = given == SqlType::Unknown
            || category(given) == category(far) && (far != SqlType::Interval || given == far)
            || category(far) == Category::Numeric && given.is_numeric();
        if !fits {
            let message = format!(
                "RANGE with offset PRECEDING/FOLLOWING is not supported for column type {} and offset type {}",
                own.base_name(),
                given.base_name()
            );
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(at));
        }
        let value = self.coerce(value, ty, CastContext::Explicit, at)?;
        let mut distance = self.coerce(distance, far, CastContext::Explicit, at)?;
        if own.base() == SqlType::Time {
            // Days and months do not move a time of day.
            let unit = Expr::Literal { value: Datum::Text("day".into()), ty: SqlType::Text };
            let name = Name { text: String::from("date_trunc"), at };
            let days = self.plain_call(&name, vec![(unit, at), (distance.clone(), at)], at)?;
            let within_day = self.operator("-", vec![(distance.clone(), at), (days, at)], at)?;
            let list =
                [true, false].map(|is_positive| Datum::Interval(infinite_interval(is_positive))).into();
            let branches = vec![(Expr::InList { input: Box::new(distance.clone()), list }, distance)];
            distance = Expr::Case { branches, otherwise: Box::new(within_day), ty: far };
        }
        let op = if subtract { "-" } else { "+" };
        let mut limit = self.operator(op, vec![(value.clone(), at), (distance.clone(), at)], at)?;
        if far == SqlType::Interval
            && !matches!(&distance, Expr::Literal { value: Datum::Interval(length), .. } if length.is_finite())
        {
            // Opposite infinities have no sum. A limit of NULL says that all rows are in range.
            let equals =
                |input: &Expr, value| Expr::InList { input: Box::new(input.clone()), list: vec![value] };
            let opposite = orrery_types::text::parse(if subtract { "infinity" } else { "-infinity" }, ty)?;
            let cancels = Expr::And(vec![
                equals(&distance, Datum::Interval(infinite_interval(true))),
                equals(&value, opposite),
            ]);
            limit = Expr::Case {
                branches: vec![(cancels, crate::bind::null(ty))],
                otherwise: Box::new(limit),
                ty,
            };
        }
        Ok(FrameBound::Distance {
            distance: Box::new(distance),
            value: Box::new(value),
            limit: Box::new(limit),
        })
    }

    /// Puts the windows of the level above `root`; in a grouped query in terms of its groups.
    pub(crate) fn place_windows(
        &mut self,
        mut root: Logical,
        mut grouping: Option<&mut Grouping>,
    ) -> Result<(Logical, Vec<Bound>)> {
        let mut windows = std::mem::take(&mut self.level.windows);
        crate::bind::limits::Limits::check_window_count(windows.len())?;
        for window in &mut windows {
            if let Some(grouping) = &mut grouping {
                for expr in window.exprs_mut() {
                    *expr = grouping.rewrite(self, std::mem::replace(expr, Expr::bool(true)))?;
                }
            }
        }
        let groups = grouping.iter().flat_map(|it| &it.groups);
        let groups = groups.map(|(id, expr)| Expr::Column { id: *id, ty: expr.ty() }).collect();
        in_order(&mut windows, groups);
        if grouping.is_some() {
            // Their input is not complete before the groups are.
            return Ok((root, windows));
        }
        root = self.stack_windows(root, windows);
        Ok((root, Vec::new()))
    }

    /// The windows as nodes, one above the other.
    pub(crate) fn stack_windows(&mut self, mut root: Logical, windows: Vec<Bound>) -> Logical {
        for Bound { partition, order, calls } in windows {
            let mut exprs: Vec<(ColumnId, Expr)> = Vec::new();
            let mut place = |binder: &mut Binder<'_>, expr: Expr| match expr {
                Expr::Column { id, .. } => id,
                expr => {
                    let id = binder.column_of(&expr);
                    exprs.push((id, expr));
                    id
                }
            };
            let partition = partition.into_iter().map(|expr| place(self, expr)).collect();
            let mut keys: Vec<LogicalKey> = Vec::with_capacity(order.len());
            for (expr, descending, nulls_first) in order {
                let column = place(self, expr);
                keys.push(LogicalKey { column, descending, nulls_first });
            }
            if !exprs.is_empty() {
                root = Logical::Extend { input: Box::new(root), exprs };
            }
            root = Logical::Window { input: Box::new(root), partition, order: keys, calls, row_limit: None };
        }
        root
    }
}
