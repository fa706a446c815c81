//! Ranges and multiranges: `[1,10)`, `{[1,3),[5,7)}`. Those of whole numbers and dates have one form: they begin with a value that is
//! in them and end before one that is not.

mod normal_form;

pub use normal_form::stored;

use super::Span;
use crate::blanks::{TrimBlanks, is_blank};
use crate::datum::Datum;
use crate::encode::push_key;
use crate::text::{self, FormatSettings};
use orrery_base::{Error, Result, SqlState};
use std::cmp::Ordering;

/// A range; `None` is the empty one.
pub type Range = Option<(Bound, Bound)>;

/// Where a range begins or ends.
#[derive(Clone, Debug, PartialEq)]
pub struct Bound {
    /// `None`: it does not.
    pub value: Option<Datum>,
    /// Whether the value is in the range.
    pub inclusive: bool,
}

fn malformed(text: &str, detail: &str) -> Error {
    Error::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("malformed range literal: \"{text}\""))
        .with_detail(detail.to_owned())
}

/// The range of two bounds. Errors: 22000 when it would end before it begins; 22003, 22008.
pub fn range(lower: Bound, upper: Bound, span: Span) -> Result<Range> {
    let (mut lower, mut upper) = (lower, upper);
    lower.inclusive &= lower.value.is_some();
    upper.inclusive &= upper.value.is_some();
    if let (Some(a), Some(b)) = (&lower.value, &upper.value) {
        match a.order(b) {
            Ordering::Greater => {
                let message = "range lower bound must be less than or equal to range upper bound";
                return Err(Error::new(SqlState::DATA_EXCEPTION, message));
            }
            Ordering::Equal if !(lower.inclusive && upper.inclusive) => return Ok(None),
            _ => {}
        }
    }
    if matches!(span, Span::Int4 | Span::Int8 | Span::Date) {
        for (bound, wanted) in [(&mut lower, true), (&mut upper, false)] {
            if let Some(value) = &bound.value
                && bound.inclusive != wanted
                && let Some(next) = following(value)?
            {
                (bound.value, bound.inclusive) = (Some(next), wanted);
            }
        }
        if lower.value.is_some() && lower.value == upper.value {
            return Ok(None);
        }
    }
    Ok(Some((lower, upper)))
}

/// The next value; `None` of infinity.
fn following(value: &Datum) -> Result<Option<Datum>> {
    let out = |what: &str| Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("{what} out of range"));
    Ok(Some(match value {
        Datum::Int4(value) => Datum::Int4(value.checked_add(1).ok_or_else(|| out("integer"))?),
        Datum::Int8(value) => Datum::Int8(value.checked_add(1).ok_or_else(|| out("bigint"))?),
        Datum::Date(i32::MIN | i32::MAX) => return Ok(None),
        Datum::Date(value) => Datum::Date(value + 1),
        _ => return Ok(None),
    }))
}

/// Reads a text. Errors: 22P02, and those of the bounds.
pub fn parse(text: &str, span: Span, settings: FormatSettings) -> Result<Range> {
    let mut rest = text.trim_blanks_start();
    let range = read(text, &mut rest, span, settings)?;
    match rest.trim_blanks_start().is_empty() {
        true => Ok(range),
        false => Err(malformed(text, "Junk after right parenthesis or bracket.")),
    }
}

fn read(text: &str, rest: &mut &str, span: Span, settings: FormatSettings) -> Result<Range> {
    if rest.get(..5).is_some_and(|word| word.eq_ignore_ascii_case("empty")) {
        *rest = &rest[5..];
        return Ok(None);
    }
    let lower_inclusive = match rest.chars().next() {
        Some('[') => true,
        Some('(') => false,
        _ => return Err(malformed(text, "Missing left parenthesis or bracket.")),
    };
    *rest = &rest[1..];
    let lower = bound(text, rest)?;
    if !rest.starts_with(',') {
        return Err(malformed(text, "Missing comma after lower bound."));
    }
    *rest = &rest[1..];
    let upper = bound(text, rest)?;
    let upper_inclusive = match rest.chars().next() {
        Some(']') => true,
        Some(')') => false,
        Some(',') => return Err(malformed(text, "Too many commas.")),
        _ => return Err(malformed(text, "Unexpected end of input.")),
    };
    *rest = &rest[1..];
    let value =
        |text: Option<String>| text.map(|it| text::parse_with(&it, span.element(), settings)).transpose();
    range(
        Bound { value: value(lower)?, inclusive: lower_inclusive },
        Bound { value: value(upper)?, inclusive: upper_inclusive },
        span,
    )
}

/// The text of a bound, without its quotes; `None` where there is none.
fn bound(text: &str, rest: &mut &str) -> Result<Option<String>> {
    if rest.starts_with([',', ')', ']']) {
        return Ok(None);
    }
    let (mut out, mut is_quoted) = (String::new(), false);
    let mut chars = rest.char_indices().peekable();
    loop {
        match chars.next() {
            None => return Err(malformed(text, "Unexpected end of input.")),
            Some((_, '\\')) => match chars.next() {
                Some((_, c)) => out.push(c),
                None => return Err(malformed(text, "Unexpected end of input.")),
            },
            Some((_, '"')) if is_quoted && chars.peek().is_some_and(|it| it.1 == '"') => {
                chars.next();
                out.push('"');
            }
            Some((_, '"')) => is_quoted = !is_quoted,
            Some((at, ',' | ')' | ']' | '(' | '[')) if !is_quoted => {
                *rest = &rest[at..];
                return Ok(Some(out));
            }
            Some((_, c)) => out.push(c),
        }
    }
}

/// Its text: in normal form, or (`settings`) as users read it.
pub fn text(range: &Range, settings: Option<FormatSettings>) -> String {
    let Some((lower, upper)) = range else { return "empty".to_owned() };
    let mut out = String::with_capacity(64);
    out.push(if lower.inclusive { '[' } else { '(' });
    for (bound, end) in [(lower, ","), (upper, if upper.inclusive { "]" } else { ")" })] {
        if let Some(value) = &bound.value {
            let start = out.len();
            text::format_into(&mut out, value, value.natural_type(), settings.unwrap_or_default());
            quote_bound(&mut out, start);
        }
        out.push_str(end);
    }
    out
}

/// Quotes the end of `out` from `start` on, if it would not be read back otherwise.
fn quote_bound(out: &mut String, start: usize) {
    let bound = &out[start..];
    if bound.contains(['"', '\\']) {
        let escaped = bound.replace('\\', "\\\\").replace('"', "\"\"");
        out.replace_range(start.., &escaped);
    } else if !bound.is_empty()
        && !bound.contains(|sign| matches!(sign, '(' | ')' | '[' | ']' | ',') || is_blank(sign))
    {
        return;
    }
    out.insert(start, '"');
    out.push('"');
}

/// Bytes in PostgreSQL's order: the empty range first, then by where they begin, then by where they end.
pub fn key(range: &Range) -> Vec<u8> {
    let Some((lower, upper)) = range else { return vec![0] };
    let mut key = Vec::with_capacity(32);
    key.push(1);
    let mut push = |bound: &Bound, infinite: u8, exclusive: u8| match &bound.value {
        None => key.push(infinite),
        Some(value) => {
            key.push(1);
            // A value without a modifier fits its type.
            let _ = push_key(&mut key, value, value.natural_type(), false);
            key.push(if bound.inclusive { 1 } else { exclusive });
        }
    };
    push(lower, 0, 2);
    push(upper, 2, 0);
    key
}

// ---- Multiranges.

/// Reads a text. Errors: 22P02, and those of ranges.
pub fn parse_many(text: &str, span: Span, settings: FormatSettings) -> Result<Vec<Range>> {
    let malformed = |detail: &str| {
        Error::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("malformed multirange literal: \"{text}\""))
            .with_detail(detail.to_owned())
    };
    let mut rest = text.trim_blanks();
    rest = rest.strip_prefix('{').ok_or_else(|| malformed("Missing left brace."))?.trim_blanks_start();
    let mut all = Vec::new();
    while !rest.starts_with('}') {
        if !all.is_empty() {
            rest = rest
                .strip_prefix(',')
                .ok_or_else(|| malformed("Expected comma or end of multirange."))?
                .trim_blanks_start();
        }
        if !rest.starts_with(['[', '(']) && !rest.to_ascii_lowercase().starts_with("empty") {
            return Err(malformed("Expected range start."));
        }
        all.push(read(text, &mut rest, span, settings)?);
        rest = rest.trim_blanks_start();
    }
    match rest[1..].trim_blanks().is_empty() {
        true => Ok(joined(all)),
        false => Err(malformed("Junk after closing right brace.")),
    }
}

/// The text of a multirange.
pub fn text_of_many(ranges: &[Range], settings: Option<FormatSettings>) -> String {
    let all: Vec<String> = ranges.iter().map(|it| text(it, settings)).collect();
    format!("{{{}}}", all.join(","))
}

/// Bytes in PostgreSQL's order: range by range.
pub fn key_of_many(ranges: &[Range]) -> Vec<u8> {
    ranges.iter().flat_map(key).collect()
}

/// Ranges in order, those that meet or overlap as one, without empty ones.
pub fn joined(mut ranges: Vec<Range>) -> Vec<Range> {
    ranges.retain(Option::is_some);
    ranges.sort_by_key(key);
    let mut all: Vec<Range> = Vec::with_capacity(ranges.len());
    for range in ranges {
        match all.last_mut() {
            Some(last) if overlap(last, &range) || adjacent(last, &range) => *last = spanning(last, &range),
            _ => all.push(range),
        }
    }
    all
}

// ---- Relations.

/// Two lower bounds.
fn lower_order(a: &Bound, b: &Bound) -> Ordering {
    match (&a.value, &b.value) {
        (None, None) => Ordering::Equal,
        (None, _) => Ordering::Less,
        (_, None) => Ordering::Greater,
        (Some(x), Some(y)) => x.order(y).then(b.inclusive.cmp(&a.inclusive)),
    }
}

/// Two upper bounds.
fn upper_order(a: &Bound, b: &Bound) -> Ordering {
    match (&a.value, &b.value) {
        (None, None) => Ordering::Equal,
        (None, _) => Ordering::Greater,
        (_, None) => Ordering::Less,
        (Some(x), Some(y)) => x.order(y).then(a.inclusive.cmp(&b.inclusive)),
    }
}

/// Whether all up to `upper` is before all from `lower` on.
fn ends_before(upper: &Bound, lower: &Bound) -> bool {
    match (&upper.value, &lower.value) {
        (Some(x), Some(y)) => match x.order(y) {
            Ordering::Less => true,
            Ordering::Equal => !(upper.inclusive && lower.inclusive),
            Ordering::Greater => false,
        },
        _ => false,
    }
}

/// `a << b`
pub fn before(a: &Range, b: &Range) -> bool {
    matches!((a, b), (Some(a), Some(b)) if ends_before(&a.1, &b.0))
}

/// `a && b`
pub fn overlap(a: &Range, b: &Range) -> bool {
    a.is_some() && b.is_some() && !before(a, b) && !before(b, a)
}

/// Whether `b` begins where `a` ends, with nothing between them nor in both.
pub fn meets(a: &Range, b: &Range) -> bool {
    match (a, b) {
        (Some((_, Bound { value: Some(x), inclusive })), Some((lower, _))) => {
            let is_there = lower.value.as_ref().is_some_and(|y| x.order(y).is_eq());
            is_there && *inclusive != lower.inclusive
        }
        _ => false,
    }
}

/// `a -|- b`
pub fn adjacent(a: &Range, b: &Range) -> bool {
    meets(a, b) || meets(b, a)
}

/// `a @> b`
pub fn contains(a: &Range, b: &Range) -> bool {
    match (a, b) {
        (_, None) => true,
        (None, _) => false,
        (Some(a), Some(b)) => lower_order(&a.0, &b.0).is_le() && upper_order(&a.1, &b.1).is_ge(),
    }
}

/// `a &< b`: it does not reach further.
pub fn ends_within(a: &Range, b: &Range) -> bool {
    matches!((a, b), (Some(a), Some(b)) if upper_order(&a.1, &b.1).is_le())
}

/// `a &> b`: it does not begin earlier.
pub fn begins_within(a: &Range, b: &Range) -> bool {
    matches!((a, b), (Some(a), Some(b)) if lower_order(&a.0, &b.0).is_ge())
}

/// The range of one value.
pub fn single(value: Datum) -> Range {
    let bound = Bound { value: Some(value), inclusive: true };
    Some((bound.clone(), bound))
}

/// What both cover.
pub fn intersection(a: &Range, b: &Range) -> Range {
    let (Some(x), Some(y)) = (a, b) else { return None };
    if !overlap(a, b) {
        return None;
    }
    let lower = if lower_order(&x.0, &y.0).is_ge() { &x.0 } else { &y.0 };
    let upper = if upper_order(&x.1, &y.1).is_le() { &x.1 } else { &y.1 };
    Some((lower.clone(), upper.clone()))
}

/// The smallest that covers both.
pub fn spanning(a: &Range, b: &Range) -> Range {
    match (a, b) {
        (None, other) | (other, None) => other.clone(),
        (Some(x), Some(y)) => {
            let lower = if lower_order(&x.0, &y.0).is_le() { &x.0 } else { &y.0 };
            let upper = if upper_order(&x.1, &y.1).is_ge() { &x.1 } else { &y.1 };
            Some((lower.clone(), upper.clone()))
        }
    }
}

/// What of `a` is not in `b`: up to two ranges.
pub fn difference(a: &Range, b: &Range) -> Vec<Range> {
    let (Some(x), Some(y)) = (a, b) else { return vec![a.clone()] };
    if !overlap(a, b) {
        return vec![a.clone()];
    }
    let turned = |bound: &Bound| Bound { value: bound.value.clone(), inclusive: !bound.inclusive };
    let mut left = Vec::new();
    if lower_order(&x.0, &y.0).is_lt() {
        left.push(Some((x.0.clone(), turned(&y.0))));
    }
    if upper_order(&x.1, &y.1).is_gt() {
        left.push(Some((turned(&y.1), x.1.clone())));
    }
    left
}
