//! Ranges and multiranges. An operator takes any mixture of ranges, multiranges and values of one kind: all are lists of ranges here.

use super::text;
use crate::functions::arrays::{array_of, text_of};
use crate::functions::sets::{SetFunction, set};
use crate::functions::{ResultType, Scalar, TypedCall, Value, typed_entry};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType::{self, Bool, Unknown};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrery_types::text_backed::ranges::{self, Bound, Range};
use orrery_types::text_backed::{Span, TextBacked};

/// What a function of ranges gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gives {
    /// A truth value.
    Truth,
    /// A value such as the bounds.
    Element,
    /// A range, or a multirange where an argument is one.
    Same,
    /// A range.
    Range,
    /// A multirange.
    Multirange,
}

/// Which ranges a value of this type covers.
fn covered(value: &Datum, ty: SqlType) -> Result<Vec<Range>> {
    let plain = FormatSettings::default();
    match ty {
        SqlType::TextBacked(TextBacked::Range(span)) => Ok(vec![ranges::stored(text_of(value)?, span)?]),
        SqlType::TextBacked(TextBacked::Multirange(span)) => ranges::parse_many(text_of(value)?, span, plain),
        _ => Ok(vec![ranges::single(value.clone())]),
    }
}

/// The same of an argument in a row.
fn covered_at(call: &TypedCall<'_>, arg: usize, row: usize) -> Result<Vec<Range>> {
    match call.types[arg] {
        SqlType::TextBacked(TextBacked::Range(span)) => {
            Ok(vec![ranges::stored(call.text_at(arg, row), span)?])
        }
        ty => covered(&call.datum_at(arg, row)?, ty),
    }
}

fn tested(call: &TypedCall<'_>, test: fn(&[Range], &[Range]) -> bool) -> Result<Value> {
    call.test_pairs(|arg, row| covered_at(call, arg, row), |left, right| test(left, right))
}

/// The last of `a` and the first of `b`, if both have some.
fn ends<'r>(a: &'r [Range], b: &'r [Range]) -> Option<(&'r Range, &'r Range)> {
    Some((a.iter().rfind(|it| it.is_some())?, b.iter().find(|it| it.is_some())?))
}

fn before(a: &[Range], b: &[Range]) -> bool {
    ends(a, b).is_some_and(|(a, b)| ranges::before(a, b))
}

/// The first that does not end before `other`. Those of a multirange are in order and apart.
fn first_reaching<'r>(all: &'r [Range], other: &Range) -> Option<&'r Range> {
    all.get(all.partition_point(|range| ranges::before(range, other)))
}

fn overlap(left: &[Range], right: &[Range]) -> bool {
    if left.len() < right.len() {
        return overlap(right, left);
    }
    right.iter().any(|other| first_reaching(left, other).is_some_and(|range| ranges::overlap(range, other)))
}

fn contains(a: &[Range], b: &[Range]) -> bool {
    b.iter().all(|inner| {
        inner.is_none() || first_reaching(a, inner).is_some_and(|outer| ranges::contains(outer, inner))
    })
}

fn adjacent(a: &[Range], b: &[Range]) -> bool {
    let meets = |a, b| ends(a, b).is_some_and(|(a, b)| ranges::meets(a, b));
    meets(a, b) || meets(b, a)
}

fn reaches_no_further(a: &[Range], b: &[Range]) -> bool {
    let last = |it: &[Range]| it.iter().rfind(|it| it.is_some()).cloned();
    matches!((last(a), last(b)), (Some(a), Some(b)) if ranges::ends_within(&a, &b))
}

fn begins_no_earlier(a: &[Range], b: &[Range]) -> bool {
    let first = |it: &[Range]| it.iter().find(|it| it.is_some()).cloned();
    matches!((first(a), first(b)), (Some(a), Some(b)) if ranges::begins_within(&a, &b))
}

fn union(a: &[Range], b: &[Range]) -> Vec<Range> {
    ranges::joined(a.iter().chain(b).cloned().collect())
}

fn intersection(a: &[Range], b: &[Range]) -> Vec<Range> {
    ranges::joined(a.iter().flat_map(|a| b.iter().map(|b| ranges::intersection(a, b))).collect())
}

fn difference(a: &[Range], b: &[Range]) -> Vec<Range> {
    let without = |left: Vec<Range>, b: &Range| left.iter().flat_map(|a| ranges::difference(a, b)).collect();
    ranges::joined(b.iter().fold(a.to_vec(), without))
}

/// Ranges as a value of the result's type. Errors: 22000 where several would have to be one range.
fn result(all: &[Range], ty: SqlType, what: &str) -> Result<Datum> {
    match (ty, all) {
        (SqlType::TextBacked(TextBacked::Multirange(_)), all) => Ok(text(ranges::text_of_many(all, None))),
        (_, []) => Ok(text("empty")),
        (_, [one]) => Ok(text(ranges::text(one, None))),
        _ => {
            let message = format!("result of range {what} would not be contiguous");
            Err(Error::new(SqlState::DATA_EXCEPTION, message))
        }
    }
}

fn combined(
    call: &TypedCall<'_>,
    what: &str,
    combine: fn(&[Range], &[Range]) -> Vec<Range>,
) -> Result<Value> {
    let [mut left, mut right] = [None, None];
    call.strict_rows(&mut |row, results| {
        let left = call.read_once(0, &mut left, || covered_at(call, 0, row))?;
        let right = call.read_once(1, &mut right, || covered_at(call, 1, row))?;
        results.push(&result(&combine(left, right), call.result, what)?)
    })
}

/// Something about where a value begins or ends: `None` of what is empty.
fn of_bound(call: &TypedCall<'_>, is_upper: bool, f: fn(Option<&Bound>) -> Datum) -> Result<Value> {
    call.strict_rows(&mut |row, results| {
        let all = covered_at(call, 0, row)?;
        let mut all = all.iter().flatten();
        let end = if is_upper {
            all.next_back().map(|(_, upper)| upper)
        } else {
            all.next().map(|(lower, _)| lower)
        };
        results.push(&f(end))
    })
}

fn value(bound: Option<&Bound>) -> Datum {
    bound.and_then(|it| it.value.clone()).unwrap_or(Datum::Null)
}

fn is_inclusive(bound: Option<&Bound>) -> Datum {
    Datum::Bool(bound.is_some_and(|it| it.inclusive))
}

fn is_infinite(bound: Option<&Bound>) -> Datum {
    Datum::Bool(bound.is_some_and(|it| it.value.is_none()))
}

/// The smallest range that covers all arguments.
fn merged(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| {
        let mut whole = None;
        for (value, ty) in values.iter().zip(call.types) {
            whole = covered(value, *ty)?.iter().fold(whole, |whole, it| ranges::spanning(&whole, it));
        }
        Ok(text(ranges::text(&whole, None)))
    })
}

macro_rules! test {
    ($name:literal, $test:expr) => {
        (Gives::Truth, typed_entry($name, &[Unknown, Unknown], Bool, true, |call| tested(call, $test)))
    };
}

macro_rules! combine {
    ($name:literal, $what:literal, $combine:expr) => {
        (
            Gives::Same,
            typed_entry($name, &[Unknown, Unknown], Unknown, true, |call| combined(call, $what, $combine)),
        )
    };
}

macro_rules! bound {
    ($name:literal, $gives:ident, $upper:literal, $f:expr) => {
        (Gives::$gives, typed_entry($name, &[Unknown], Unknown, true, |call| of_bound(call, $upper, $f)))
    };
}

static FUNCTIONS: &[(Gives, Scalar)] = &[
    test!("@>", contains),
    test!("<@", |a, b| contains(b, a)),
    test!("&&", overlap),
    test!("<<", before),
    test!(">>", |a, b| before(b, a)),
    test!("&<", reaches_no_further),
    test!("&>", begins_no_earlier),
    test!("-|-", adjacent),
    combine!("+", "union", union),
    combine!("*", "intersection", intersection),
    combine!("-", "difference", difference),
    bound!("lower", Element, false, value),
    bound!("upper", Element, true, value),
    bound!("isempty", Truth, false, |bound| Datum::Bool(bound.is_none())),
    bound!("lower_inc", Truth, false, is_inclusive),
    bound!("upper_inc", Truth, true, is_inclusive),
    bound!("lower_inf", Truth, false, is_infinite),
    bound!("upper_inf", Truth, true, is_infinite),
    (Gives::Range, typed_entry("range_merge", &[Unknown], Unknown, true, merged)),
    (Gives::Range, typed_entry("range_merge", &[Unknown, Unknown], Unknown, true, merged)),
    (
        Gives::Multirange,
        typed_entry("multirange", &[Unknown], Unknown, true, |call| {
            call.rows(true, |values| {
                let all = ranges::joined(covered(&values[0], call.types[0])?);
                Ok(text(ranges::text_of_many(&all, None)))
            })
        }),
    ),
];

/// The operator that a function such as `range_overlaps_multirange` is under another name.
fn operator_of(name: &str) -> Option<&'static str> {
    let is_kind = |word: &&str| matches!(*word, "range" | "multirange" | "elem");
    if !name.split('_').next().is_some_and(|word| is_kind(&word)) {
        return None;
    }
    let verb: Vec<&str> = name.split('_').filter(|word| !is_kind(word)).collect();
    Some(match verb.as_slice() {
        ["contains"] => "@>",
        ["contained", "by"] => "<@",
        ["overlaps"] => "&&",
        ["before"] => "<<",
        ["after"] => ">>",
        ["overleft"] => "&<",
        ["overright"] => "&>",
        ["adjacent"] => "-|-",
        ["union"] => "+",
        ["intersect"] => "*",
        ["minus"] => "-",
        _ => return None,
    })
}

/// What the name of such a function says of an argument.
pub fn named_type(name: &str, place: usize, span: Span) -> Option<SqlType> {
    operator_of(name)?;
    let mut kinds = name.split('_').filter(|word| matches!(*word, "range" | "multirange" | "elem"));
    let first = kinds.clone().next();
    Some(match kinds.nth(place).or(first)? {
        "range" => SqlType::TextBacked(TextBacked::Range(span)),
        "multirange" => SqlType::TextBacked(TextBacked::Multirange(span)),
        _ => span.element(),
    })
}

/// The function of ranges that has this name and takes so many arguments.
pub fn found(name: &str, count: usize) -> Option<(Gives, &'static Scalar)> {
    let name = operator_of(name).unwrap_or(name);
    FUNCTIONS.iter().find(|it| it.1.name == name && it.1.args.len() == count).map(|it| (it.0, &it.1))
}

/// The type that a function gives for arguments of these types.
pub fn result_type(gives: Gives, span: Span, is_many: bool) -> SqlType {
    match gives {
        Gives::Truth => Bool,
        Gives::Element => span.element(),
        Gives::Same if is_many => SqlType::TextBacked(TextBacked::Multirange(span)),
        Gives::Same | Gives::Range => SqlType::TextBacked(TextBacked::Range(span)),
        Gives::Multirange => SqlType::TextBacked(TextBacked::Multirange(span)),
    }
}

/// `int4range(1, 10, '[]')` and the like.
pub static RANGE: Scalar = typed_entry("range", &[Unknown, Unknown, SqlType::Text], Unknown, false, |call| {
    let SqlType::TextBacked(TextBacked::Range(span)) = call.result else {
        return Err(Error::internal("a range of no kind"));
    };
    call.rows(false, |values| {
        let flags = match &values[2] {
            Datum::Null => {
                let message = "range constructor flags argument must not be null";
                return Err(Error::new(SqlState::DATA_EXCEPTION, message));
            }
            flags => text_of(flags)?,
        };
        if !matches!(flags, "[)" | "[]" | "()" | "(]") {
            return Err(Error::new(SqlState::SYNTAX_ERROR, "invalid range bound flags")
                .with_hint("Valid values are \"[]\", \"[)\", \"(]\", and \"()\"."));
        }
        let bound = |value: &Datum, inclusive| Bound {
            value: Some(value.clone()).filter(|it| !it.is_null()),
            inclusive,
        };
        let (lower, upper) =
            (bound(&values[0], flags.starts_with('[')), bound(&values[1], flags.ends_with(']')));
        ranges::range(lower, upper, span).map(|it| text(ranges::text(&it, None)))
    })
});

/// `int4multirange(…)` and the like.
pub static MULTIRANGE: Scalar = Scalar {
    variadic: true,
    ..typed_entry("multirange of", &[Unknown], Unknown, false, |call| {
        call.rows(false, |values| {
            let mut all = Vec::new();
            for (value, ty) in values.iter().zip(call.types) {
                if value.is_null() {
                    let message = "multirange values cannot contain null members";
                    return Err(Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
                }
                all.extend(covered(value, *ty)?);
            }
            Ok(text(ranges::text_of_many(&ranges::joined(all), None)))
        })
    })
};

/// The ranges of an array, each for itself; NULLs are left out, unless they are an error.
fn of_array(value: &Datum, ty: SqlType, are_errors: bool) -> Result<Vec<Vec<Range>>> {
    let array = array_of(value)?;
    let element = ty.element().unwrap_or(array.element);
    if are_errors && array.items.iter().any(Datum::is_null) {
        let message = "multirange values cannot contain null members";
        return Err(Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
    }
    array.items.iter().filter(|it| !it.is_null()).map(|it| covered(it, element)).collect()
}

/// `int4multirange(VARIADIC …)` and the like.
pub static OF_ARRAY: Scalar = typed_entry("multirange of array", &[Unknown], Unknown, true, |call| {
    call.rows(true, |values| {
        let all = of_array(&values[0], call.types[0], true)?.concat();
        Ok(text(ranges::text_of_many(&ranges::joined(all), None)))
    })
});

/// `range_agg`, of what `array_agg` has gathered.
pub static ALL_OF: Scalar = typed_entry("range_agg", &[Unknown], Unknown, true, |call| {
    call.rows(true, |values| {
        let all = of_array(&values[0], call.types[0], false)?;
        let is_none = all.is_empty();
        let text = text(ranges::text_of_many(&ranges::joined(all.concat()), None));
        Ok(if is_none { Datum::Null } else { text })
    })
});

/// `range_intersect_agg`, likewise.
pub static COMMON_OF: Scalar = typed_entry("range_intersect_agg", &[Unknown], Unknown, true, |call| {
    call.rows(true, |values| {
        let common =
            of_array(&values[0], call.types[0], false)?.into_iter().reduce(|a, b| intersection(&a, &b));
        common.map_or(Ok(Datum::Null), |all| result(&ranges::joined(all), call.result, "intersection"))
    })
});

/// `unnest` of any multirange.
pub static UNNEST: SetFunction =
    set("unnest", &[Unknown], ResultType::Fixed(Unknown), true, |values, call| {
        Ok(covered(&values[0], call.types[0])?.iter().map(|it| text(ranges::text(it, None))).collect())
    });
