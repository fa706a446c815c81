//! Computes an expression for one row of variables. Control flow, comparisons, integer arithmetic and array elements are done here.
//! Anything else, and every case that would raise, goes to the function's one implementation, over a column of one value.

use crate::Host;
use crate::jsonb_lookup::JsonbLookup;
use crate::variables::{Place, Slot};
use orrery_base::Result;
use orrery_expr::functions::compare::Comparison;
use orrery_expr::functions::jsonb_lookup::Lookup;
use orrery_expr::functions::{EvalContext, Operator, array_assign, arrays};
use orrery_expr::routine::{Arguments, Callee};
use orrery_expr::{Expr, eval};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// Longer texts are left to the kernel, which asks the governor.
const SHORT_TEXT_BYTES: usize = 4096;

pub(crate) enum Scalar {
    Literal(Datum),
    Variable(Place),
    /// AND (`false`) or OR (`true`): the value that decides it.
    Connective(bool, Vec<Scalar>),
    Not(Box<Scalar>),
    IsNull(Box<Scalar>),
    Case(Vec<(Scalar, Scalar)>, Box<Scalar>),
    Coalesce(Vec<Scalar>),
    Routine(Arc<Callee>, Vec<Scalar>),
    JsonbLookup(Box<JsonbLookup>, Vec<Scalar>),
    /// An expression whose parameters are these arguments.
    Kernel(Box<Expr>, Vec<Scalar>, Option<Shortcut>),
}

#[derive(Clone, Copy)]
pub(crate) enum Shortcut {
    Integer(fn(i64, i64) -> Option<i64>, SqlType),
    IntegerCast(SqlType),
    Compare(Comparison),
    Concatenate,
    Element,
    Length,
    SetElement,
    Append,
}

impl Scalar {
    /// `places` has the variable for each parameter.
    pub(crate) fn new(expr: &Expr, places: &[Place]) -> Scalar {
        let one = |expr: &Expr| Scalar::new(expr, places);
        let all = |exprs: &[Expr]| exprs.iter().map(one).collect();
        match expr {
            Expr::Literal { value, .. } => Scalar::Literal(value.clone()),
            Expr::Param { index, .. } => Scalar::Variable(places[*index]),
            Expr::And(operands) => Scalar::Connective(false, all(operands)),
            Expr::Or(operands) => Scalar::Connective(true, all(operands)),
            Expr::Not(input) => Scalar::Not(Box::new(one(input))),
            Expr::IsNull(input) => Scalar::IsNull(Box::new(one(input))),
            Expr::Coalesce { args, .. } => Scalar::Coalesce(all(args)),
            Expr::Case { branches, otherwise, .. } => Scalar::Case(
                branches.iter().map(|it| (one(&it.0), one(&it.1))).collect(),
                Box::new(one(otherwise)),
            ),
            _ if let Some((callee, args)) = expr.as_routine_call() => {
                Scalar::Routine(callee.clone(), all(args))
            }
            Expr::Call { function, args, ty, .. } if let Some(lookup) = Lookup::of(function) => {
                Scalar::JsonbLookup(Box::new(JsonbLookup::new(lookup, *ty)), all(args))
            }
            _ if expr.as_shared_value().is_some() => Scalar::Kernel(
                Box::new(expr.clone()),
                places.iter().copied().map(Scalar::Variable).collect(),
                None,
            ),
            _ => {
                let (mut top, mut args) = (expr.clone(), Vec::new());
                top.children_mut(|child| {
                    args.push(one(child));
                    *child = Expr::Param { index: args.len() - 1, ty: child.ty() };
                });
                Scalar::Kernel(Box::new(top), args, Shortcut::of(expr))
            }
        }
    }

    #[inline]
    pub(crate) fn evaluate(&self, slots: &[Slot], host: &dyn Host) -> Result<Datum> {
        match self {
            Scalar::Literal(value) => Ok(value.clone()),
            Scalar::Variable(place) => Ok(place.get(slots).clone()),
            _ => self.compute(slots, host),
        }
    }

    fn compute(&self, slots: &[Slot], host: &dyn Host) -> Result<Datum> {
        let value = |it: &Scalar| it.evaluate(slots, host);
        let values = |all: &[Scalar]| all.iter().map(value).collect::<Result<Vec<_>>>();
        Ok(match self {
            Scalar::Literal(_) | Scalar::Variable(_) => value(self)?,
            Scalar::Kernel(expr, args, Some(shortcut)) if args.len() <= 2 => {
                let args = [value(&args[0])?, args.get(1).map_or(Ok(Datum::Null), value)?];
                return shortcut.apply(&args).map_or_else(|| kernel(expr, &args, host), Ok);
            }
            Scalar::Kernel(expr, args, _) => kernel(expr, &values(args)?, host)?,
            Scalar::Routine(callee, args) => {
                callee.call_directly(Arguments::Values(values(args)?), &host.context())?
            }
            Scalar::JsonbLookup(lookup, args) => lookup.apply(value(&args[0])?, values(&args[1..])?)?,
            Scalar::Connective(deciding, operands) => {
                let mut undecided = Datum::Bool(!deciding);
                for operand in operands {
                    match value(operand)? {
                        Datum::Bool(it) if it == *deciding => return Ok(Datum::Bool(it)),
                        Datum::Null => undecided = Datum::Null,
                        _ => {}
                    }
                }
                undecided
            }
            Scalar::Not(input) => {
                if let Datum::Bool(it) = value(input)? {
                    Datum::Bool(!it)
                } else {
                    Datum::Null
                }
            }
            Scalar::IsNull(input) => Datum::Bool(value(input)?.is_null()),
            Scalar::Case(branches, otherwise) => {
                for (condition, then) in branches {
                    if value(condition)? == Datum::Bool(true) {
                        return value(then);
                    }
                }
                value(otherwise)?
            }
            Scalar::Coalesce(args) => {
                args.iter().map(value).find(|it| !matches!(it, Ok(Datum::Null))).unwrap_or(Ok(Datum::Null))?
            }
        })
    }

    /// Like [`Scalar::evaluate`], for a value that will be assigned to `target`. `a[i] := x` and `a := a || x` change the array in
    /// place, so that filling it in a loop takes linear time.
    #[inline]
    pub(crate) fn evaluate_into(&self, target: Place, slots: &mut [Slot], host: &dyn Host) -> Result<Datum> {
        let Scalar::Kernel(expr, args, Some(Shortcut::SetElement | Shortcut::Append)) = self else {
            return self.evaluate(slots, host);
        };
        let rest = args[1..].iter().map(|it| it.evaluate(slots, host)).collect::<Result<Vec<_>>>()?;
        if matches!(args[0], Scalar::Variable(place) if place == target)
            && let Datum::Array(array) = &mut slots[target.variable].value
            && let Some(position) = rest.get(1).map_or(Some(array.items.len()), |it| position_in(array, it))
            && matches!(&array.dimensions[..], [only] if only.lower <= 1)
            && position <= array.items.len()
            // Each time that the length has doubled, the kernel checks the size.
            && (position < array.items.len() || !position.is_power_of_two())
            && rest[0].natural_type().base() == array.element.base()
        {
            let own = Arc::make_mut(array);
            own.items.resize(own.items.len().max(position + 1), Datum::Null);
            (own.items[position], own.dimensions[0].length) = (rest[0].clone(), own.items.len() as u32);
            return Ok(Datum::Array(array.clone()));
        }
        kernel(expr, &[vec![args[0].evaluate(slots, host)?], rest].concat(), host)
    }
}

fn kernel(expr: &Expr, params: &[Datum], host: &dyn Host) -> Result<Datum> {
    eval::constant(expr, &EvalContext { params, ..host.context() })
}

impl Shortcut {
    fn of(expr: &Expr) -> Option<Shortcut> {
        let is_integer = |ty| matches!(ty, SqlType::Int2 | SqlType::Int4 | SqlType::Int8);
        let (function, args, ty) = match expr {
            Expr::Cast { input, ty, .. } if is_integer(input.ty()) && is_integer(*ty) => {
                return Some(Shortcut::IntegerCast(*ty));
            }
            Expr::Call { function, args, ty, .. } => (*function, args, *ty),
            _ => return None,
        };
        let types: Vec<SqlType> = args.iter().map(|it| it.ty().base()).collect();
        let on_integers = types == [ty; 2] && is_integer(ty);
        Some(match (function.name, &types[..]) {
            ("+", _) if on_integers => Shortcut::Integer(i64::checked_add, ty),
            ("-", _) if on_integers => Shortcut::Integer(i64::checked_sub, ty),
            ("*", _) if on_integers => Shortcut::Integer(i64::checked_mul, ty),
            ("/", _) if on_integers => Shortcut::Integer(i64::checked_div, ty),
            ("%", _) if on_integers => Shortcut::Integer(i64::checked_rem, ty),
            ("||", [SqlType::Text, SqlType::Text]) => Shortcut::Concatenate,
            ("||" | "array_append", [SqlType::Array(_), item]) if item.element().is_none() => {
                Shortcut::Append
            }
            ("array_length" | "array_upper", [SqlType::Array(_), _]) => Shortcut::Length,
            (_, [_, _]) if std::ptr::eq(function, &arrays::ELEMENT) => Shortcut::Element,
            (_, [_, _, _]) if std::ptr::eq(function, &array_assign::SET_ELEMENT) => Shortcut::SetElement,
            (_, &[a, b]) if a == b && function.args == types && (a.is_numeric() || a == SqlType::Text) => {
                match function.operator? {
                    Operator::Compare(comparison) => Shortcut::Compare(comparison),
                    _ => return None,
                }
            }
            _ => return None,
        })
    }

    /// `None`: the kernel decides.
    #[inline]
    fn apply(self, [a, b]: &[Datum; 2]) -> Option<Datum> {
        match (self, a, b) {
            (Shortcut::Integer(operation, ty), ..) => of_integer(operation(integer(a)?, integer(b)?)?, ty),
            (Shortcut::IntegerCast(ty), ..) => of_integer(integer(a)?, ty),
            (Shortcut::Compare(_), Datum::Null, _) | (Shortcut::Compare(_), _, Datum::Null) => {
                Some(Datum::Null)
            }
            (Shortcut::Compare(comparison), ..) => Some(Datum::Bool(comparison.holds(a.order(b)))),
            (Shortcut::Concatenate, Datum::Text(a), Datum::Text(b))
                if a.len() + b.len() <= SHORT_TEXT_BYTES =>
            {
                Some([&**a, &**b].concat().into())
            }
            (Shortcut::Element, Datum::Array(array), _) => array.items.get(position_in(array, b)?).cloned(),
            (Shortcut::Length, Datum::Array(array), Datum::Int4(1)) => {
                array.dimensions.first().filter(|it| it.lower == 1).map(|it| Datum::Int4(it.length as i32))
            }
            _ => None,
        }
    }
}

fn position_in(array: &ArrayValue, subscript: &Datum) -> Option<usize> {
    let [dimension] = &array.dimensions[..] else { return None };
    usize::try_from(integer(subscript)?.checked_sub(dimension.lower.into())?).ok()
}

#[inline]
pub(crate) fn integer(value: &Datum) -> Option<i64> {
    match *value {
        Datum::Int2(value) => Some(value.into()),
        Datum::Int4(value) => Some(value.into()),
        Datum::Int8(value) => Some(value),
        _ => None,
    }
}

#[inline]
fn of_integer(value: i64, ty: SqlType) -> Option<Datum> {
    match ty {
        SqlType::Int2 => value.try_into().ok().map(Datum::Int2),
        SqlType::Int4 => value.try_into().ok().map(Datum::Int4),
        _ => Some(Datum::Int8(value)),
    }
}
