//! The class of ranges and multiranges. The term is the [`Extent`] from the first bound to the last, both included.

use super::extent::{Extent, Space, Window};
use super::{EMPTY, TermQuery, TermScan};
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text_backed::ranges::{self, Range};
use orrery_types::text_backed::{Span, TextBacked};

/// Whether its bounds have a [`coordinate`].
pub(super) fn is_measurable(span: Span) -> bool {
    use SqlType::{Date, Float4, Float8, Int2, Int4, Int8, Numeric, Time, Timestamp, Timestamptz};
    matches!(
        span.element().base(),
        Int2 | Int4 | Int8 | Float4 | Float8 | Numeric | Date | Time | Timestamp | Timestamptz
    )
}

pub(super) fn supports(key: SqlType, operator: &str, value: SqlType) -> bool {
    let SqlType::TextBacked(TextBacked::Range(span) | TextBacked::Multirange(span)) = key else {
        return false;
    };
    match value {
        SqlType::TextBacked(TextBacked::Range(other) | TextBacked::Multirange(other)) => {
            other == span && matches!(operator, "&&" | "@>" | "<@" | "=" | "<<" | ">>" | "&<" | "&>" | "-|-")
        }
        _ => operator == "@>" && value.base() == span.element().base(),
    }
}

pub(super) fn term(value: &Datum, ty: SqlType) -> Result<Vec<u8>> {
    Ok(ends(value, ty)?.map(|(low, high)| interval(low, high).term(Space::Line)).unwrap_or_default())
}

pub(super) fn query(operator: &str, value: &Datum, ty: SqlType) -> Result<TermQuery> {
    let Some((low, high)) = ends(value, ty)? else {
        return Ok(match operator {
            "@>" => TermQuery::Unknown,
            "<@" | "=" => TermQuery::Term(EMPTY.to_vec()),
            _ => TermQuery::any(Vec::new()),
        });
    };
    let up_to = |end| interval(f64::NEG_INFINITY, end);
    let from = |start| interval(start, f64::INFINITY);
    let at = |point| interval(point, point);
    let bounds = |low_corners, high_corners| {
        let window = Window { space: Space::Line, low_corners, high_corners, has_unplaced: operator == "<@" };
        TermQuery::Scan(Box::new(TermScan::Window(window)))
    };
    Ok(match operator {
        "&&" => bounds(up_to(high), from(low)),
        "@>" => bounds(up_to(low), from(high)),
        "<@" => bounds(from(low), up_to(high)),
        "=" => TermQuery::Term(interval(low, high).term(Space::Line)).lossy(),
        "<<" => bounds(Extent::ALL, up_to(low)),
        ">>" => bounds(from(high), Extent::ALL),
        "&<" => bounds(Extent::ALL, up_to(high)),
        "&>" => bounds(from(low), Extent::ALL),
        "-|-" => TermQuery::any(vec![bounds(Extent::ALL, at(low)), bounds(at(high), Extent::ALL)]),
        _ => TermQuery::Unknown,
    })
}

/// What a range, a multirange or a single value covers: ranges in order, none of them empty.
pub fn covered_ranges(value: &Datum, ty: SqlType) -> Result<Vec<Range>> {
    match (value, ty) {
        (Datum::Text(text), SqlType::TextBacked(TextBacked::Range(span))) => {
            Ok(ranges::stored(text, span)?.into_iter().map(Some).collect())
        }
        (Datum::Text(text), SqlType::TextBacked(TextBacked::Multirange(span))) => {
            ranges::parse_many(text, span, Default::default())
        }
        _ => Ok(vec![ranges::single(value.clone())]),
    }
}

fn interval(low: f64, high: f64) -> Extent {
    Extent { low: [low, 0.0], high: [high, 0.0] }
}

/// `None` for an empty value.
fn ends(value: &Datum, ty: SqlType) -> Result<Option<(f64, f64)>> {
    let all = covered_ranges(value, ty)?;
    let (Some(Some((lower, _))), Some(Some((_, upper)))) = (all.first(), all.last()) else { return Ok(None) };
    let low = lower.value.as_ref().map_or(Ok(f64::NEG_INFINITY), coordinate)?;
    let high = upper.value.as_ref().map_or(Ok(f64::INFINITY), coordinate)?;
    Ok(Some((low, high)))
}

/// A number that never falls as the bound rises.
fn coordinate(bound: &Datum) -> Result<f64> {
    let number = match bound {
        Datum::Int2(number) => f64::from(*number),
        Datum::Int4(number) | Datum::Date(number) => f64::from(*number),
        Datum::Int8(number) | Datum::Time(number) | Datum::Timestamp(number) | Datum::Timestamptz(number) => {
            *number as f64
        }
        Datum::Float4(number) => f64::from(*number),
        Datum::Float8(number) => *number,
        Datum::Numeric(number) => number.to_f64(),
        _ => return Err(Error::internal("a range's bound that is no number or time")),
    };
    // SQL orders NaN above all numbers.
    Ok(if number.is_nan() { f64::INFINITY } else { number })
}
