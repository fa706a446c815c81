//! Types of [`orrery_types::text_backed`] in expressions: their comparisons, and the functions and operators of ranges, which take ranges of any kind
//! and so are no entries of the catalogue by type.

use crate::bind::binder::Binder;
use crate::bind::expressions::expr::{ExprBinder, Located};
use crate::bind::expressions::resolve::no_function;
use crate::bind::names::NameResolver;
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::{CastContext, Scalar, extras};
use orrery_parse::ast::{FunctionCall, Name, Subscript};
use orrery_types::SqlType;
use orrery_types::catalog::UserTypeKind;
use orrery_types::datum::Datum;
use orrery_types::text_backed::{Span, TextBacked};

const LSN: SqlType = SqlType::TextBacked(TextBacked::PgLsn);

/// What a subscript of a point or a box gives.
pub(crate) fn shape_part(ty: SqlType) -> Option<SqlType> {
    match own(ty)? {
        TextBacked::Point => Some(SqlType::Float8),
        TextBacked::Box => Some(SqlType::TextBacked(TextBacked::Point)),
        _ => None,
    }
}

fn own(ty: SqlType) -> Option<TextBacked> {
    match ty {
        SqlType::TextBacked(own) => Some(own),
        _ => None,
    }
}

pub(super) fn span(ty: SqlType) -> Option<Span> {
    match own(ty)? {
        TextBacked::Range(span) | TextBacked::Multirange(span) => Some(span),
        _ => None,
    }
}

impl Binder<'_> {
    /// A function or an operator of these types. `None`: it is in the catalogue, or there is none.
    pub(crate) fn own_type_call(&mut self, name: &str, args: &[Located], at: u32) -> Result<Option<Expr>> {
        if let Some(call) = self.extension_call(name, args, at)? {
            return Ok(Some(call));
        }
        if let Some(made) = self.range_of(name, args, at)? {
            return Ok(Some(made));
        }
        // The last argument stands for the type after AS.
        if let ("xmlserialize", [_, _, (target, _)]) = (name, args)
            && let Some(text) = self.function(name, args[..2].to_vec(), at)?
        {
            return self.coerce(text, target.ty(), CastContext::Assignment, at).map(Some);
        }
        if !args.iter().any(|it| own(it.0.ty()).is_some()) {
            return Ok(None);
        }
        // The system's functions and views give positions in the log as texts.
        if let [(a, _), (b, _)] = args
            && matches!((a.ty(), b.ty()), (LSN, SqlType::Text) | (SqlType::Text, LSN))
            && (name == "-" || extras::comparison(name).is_some())
        {
            let as_position =
                |(arg, at): Located| Ok((self.coerce(arg, LSN, CastContext::Explicit, at)?, at));
            let positions = args.iter().cloned().map(as_position).collect::<Result<_>>()?;
            return self.operator(name, positions, at).map(Some);
        }
        if let (Some(function), [(a, at_a), (b, at_b)]) = (extras::comparison(name), args) {
            let common = match (own(a.ty()), own(b.ty())) {
                (Some(a), Some(b)) => extras::common(a, b),
                (Some(own), None) if b.ty() == SqlType::Unknown => Some(own.base()),
                (None, Some(own)) if a.ty() == SqlType::Unknown => Some(own.base()),
                _ => None,
            };
            let Some(ty) = common.filter(|kind| kind.has_order()).map(SqlType::TextBacked) else {
                return Ok(None);
            };
            let a = self.coerce(a.clone(), ty, CastContext::Implicit, *at_a)?;
            let b = self.coerce(b.clone(), ty, CastContext::Implicit, *at_b)?;
            return self.own_result(function, vec![a, b], SqlType::Bool, at).map(Some);
        }
        let Some(span) = args.iter().find_map(|it| span(it.0.ty())) else { return Ok(None) };
        let Some((gives, function)) = extras::ranges::found(name, args.len()) else { return Ok(None) };
        let mut cast = Vec::with_capacity(args.len());
        // A literal is what the function's name says, or what stands on the other side.
        let other = args.iter().map(|it| it.0.ty()).find(|ty| self::span(*ty).is_some());
        for (place, (arg, at)) in args.iter().cloned().enumerate() {
            cast.push(match arg.ty() {
                SqlType::Unknown => {
                    let named = extras::ranges::named_type(name, place, span);
                    let ty = named.or(other).unwrap_or(SqlType::TextBacked(TextBacked::Range(span)));
                    self.coerce(arg, ty, CastContext::Implicit, at)?
                }
                SqlType::TextBacked(TextBacked::Range(other) | TextBacked::Multirange(other))
                    if other == span =>
                {
                    arg
                }
                ty if ty.base() == span.element() => {
                    self.coerce(arg, span.element(), CastContext::Implicit, at)?
                }
                _ => return Ok(None),
            });
        }
        let is_many = cast.iter().any(|it| matches!(it.ty(), SqlType::TextBacked(TextBacked::Multirange(_))));
        let ty = extras::ranges::result_type(gives, span, is_many);
        self.own_result(function, cast, ty, at).map(Some)
    }

    /// IS NOT DISTINCT FROM of two values of one type. Errors: 42883 for a type such as `point`, which has no `=`.
    pub(super) fn not_distinct(&mut self, mut left: Expr, mut right: Expr, at: u32) -> Result<Expr> {
        if !own(left.ty()).is_some_and(|kind| kind.needs_format_12() && !kind.has_order())
            && !self.has_own_operator("=", left.ty())
        {
            return Ok(Expr::IsNotDistinct(Box::new(left), Box::new(right)));
        }
        // Boxes and circles are equal if their areas are, which only their operator knows.
        let shared_left = self.share(&mut left);
        let shared_right = self.share(&mut right);
        let equal = self.operator("=", vec![(left.clone(), 0), (right.clone(), 0)], at)?;
        let both_null = Expr::And(vec![Expr::IsNull(Box::new(left)), Expr::IsNull(Box::new(right))]);
        let test = Expr::Coalesce { args: vec![equal, both_null], ty: SqlType::Bool };
        Ok(shared_left.within(shared_right.within(test)))
    }

    /// `int4range(…)`, `int4multirange(…)` and the like.
    fn range_of(&mut self, name: &str, args: &[Located], at: u32) -> Result<Option<Expr>> {
        let (function, element, ty) = match self.names().range_named(name) {
            Some(ty @ TextBacked::Range(span)) if matches!(args.len(), 2 | 3) => {
                (&extras::ranges::RANGE, span.element(), ty)
            }
            Some(ty @ TextBacked::Multirange(span)) if args.iter().all(|it| own(it.0.ty()) != Some(ty)) => {
                (&extras::ranges::MULTIRANGE, SqlType::TextBacked(TextBacked::Range(span)), ty)
            }
            _ => return Ok(None),
        };
        let mut cast = Vec::with_capacity(3);
        for (place, (arg, at)) in args.iter().cloned().enumerate() {
            let target =
                if place == 2 && matches!(ty, TextBacked::Range(_)) { SqlType::Text } else { element };
            cast.push(self.coerce(arg, target, CastContext::Implicit, at)?);
        }
        if matches!(ty, TextBacked::Range(_)) && cast.len() == 2 {
            cast.push(Expr::Literal { value: Datum::Text("[)".into()), ty: SqlType::Text });
        }
        if cast.is_empty() {
            let value = Datum::Text("{}".into());
            return Ok(Some(Expr::Literal { value, ty: SqlType::TextBacked(ty) }));
        }
        self.own_result(function, cast, SqlType::TextBacked(ty), at).map(Some)
    }

    fn own_result(
        &mut self,
        function: &'static Scalar,
        args: Vec<Expr>,
        ty: SqlType,
        at: u32,
    ) -> Result<Expr> {
        self.fold(Expr::Call { function, args, ty, position: at })
    }
}

impl NameResolver<'_> {
    /// The range or multirange type whose constructor a call names. A built-in function comes before a user's type.
    pub(crate) fn range_named(&self, name: &str) -> Option<TextBacked> {
        let users = || match self.catalog.user_type(&self.stored(name))?.kind {
            UserTypeKind::Backed(own) if !super::overloads::is_built_in(name) => Some(own),
            _ => None,
        };
        TextBacked::named(name)
            .or_else(|| (!self.catalog.types.is_empty()).then(users)?)
            .filter(|it| span(SqlType::TextBacked(*it)).is_some())
    }
}

impl ExprBinder<'_, '_> {
    /// `shape[subscript]`, or the shape after that is assigned `part`. Errors: 0A000.
    pub(crate) fn shape_subscript(
        &mut self,
        shape: Expr,
        subscripts: &[Subscript],
        part: Option<Expr>,
        at: u32,
    ) -> Result<Expr> {
        if !matches!(subscripts, [Subscript { slice: false, .. }]) {
            return Err(Error::unsupported("a slice or several subscripts of a point or a box").at(at));
        }
        let (bounds, _) = self.subscript_bounds(subscripts, at)?;
        let unchanged = part.is_some().then(|| shape.clone());
        let args = [shape].into_iter().chain(bounds).chain(part).map(|arg| (arg, 0)).collect();
        let overloads = Vec::from_iter(extras::geometry::SUBSCRIPTS.iter().copied().flatten());
        let (function, args, ty) = self.binder.resolved("subscript", &overloads, args, at)?;
        let value = self.binder.own_result(function, args, ty, at)?;
        Ok(match unchanged {
            // A shape cannot hold a NULL, so assigning one changes nothing.
            Some(shape) => Expr::Coalesce { args: vec![value, shape], ty },
            None => value,
        })
    }

    /// Calls about ranges that are no plain ones: the aggregates of them, and a multirange of an array. `None`: it is another call.
    pub(crate) fn ranges_call(&mut self, call: &FunctionCall, at: u32) -> Result<Option<Expr>> {
        let name = call.name.text.as_str();
        let is_aggregate = matches!(name, "range_agg" | "range_intersect_agg");
        if call.over.is_some() || !is_aggregate && !call.variadic {
            return Ok(None);
        }
        let (function, value) = match (name, self.binder.names().range_named(name), call.args.as_slice()) {
            ("range_agg" | "range_intersect_agg", ..) => {
                let text = "array_agg".to_owned();
                let gathered = FunctionCall { name: Name { text, at: call.name.at }, ..call.clone() };
                let is_common = name == "range_intersect_agg";
                let function = if is_common { &extras::ranges::COMMON_OF } else { &extras::ranges::ALL_OF };
                (function, self.aggregate_call(&gathered, None, at)?.expr)
            }
            (_, Some(TextBacked::Multirange(_)), [array]) => (&extras::ranges::OF_ARRAY, self.expr(array)?),
            _ => return Ok(None),
        };
        let element = value.ty().element().unwrap_or(value.ty());
        let Some(span) = span(element) else { return Err(no_function(name, &[element.base()], at)) };
        let ty = if name == "range_intersect_agg" {
            element
        } else {
            SqlType::TextBacked(TextBacked::Multirange(span))
        };
        self.binder.own_result(function, vec![value], ty, at).map(Some)
    }
}
