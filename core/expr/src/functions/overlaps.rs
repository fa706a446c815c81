//! `(start, end) OVERLAPS (start, end)`: the ends may stand in any order, and one of two may be missing. The binder puts the sum in the
//! place of a length.

use super::{Scalar, TypedCall, Value, typed_entry};
use orrery_base::{Error, Result};
use orrery_types::SqlType::{self, Time, Timestamp, Timestamptz};
use orrery_types::datum::Datum;

/// The earlier end and the later one, of those that are known.
fn ordered(one: Option<i64>, other: Option<i64>) -> Option<(i64, Option<i64>)> {
    match (one, other) {
        (Some(one), Some(other)) => Some((one.min(other), Some(one.max(other)))),
        (one, other) => one.or(other).map(|known| (known, None)),
    }
}

/// `None`: unknown.
fn overlap(one: (i64, Option<i64>), other: (i64, Option<i64>)) -> Option<bool> {
    if one.0 == other.0 {
        return one.1.and(other.1).map(|_| true);
    }
    // The one that begins earlier must end after the other's beginning.
    let (first, second) = if one.0 < other.0 { (one, other) } else { (other, one) };
    match first.1? > second.0 {
        true => Some(true),
        false => second.1.map(|_| false),
    }
}

fn overlaps(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(false, |values| {
        let mut endpoints = [None; 4];
        for (endpoint, value) in endpoints.iter_mut().zip(values) {
            *endpoint = match value {
                Datum::Null => None,
                Datum::Time(micros) | Datum::Timestamp(micros) | Datum::Timestamptz(micros) => Some(*micros),
                _ => return Err(Error::internal("OVERLAPS of what are no timestamps")),
            };
        }
        let [a, b, c, d] = endpoints;
        let known = ordered(a, b).zip(ordered(c, d)).and_then(|(one, other)| overlap(one, other));
        Ok(known.map_or(Datum::Null, Datum::Bool))
    })
}

pub(super) static ENTRIES: &[Scalar] = &[
    typed_entry("overlaps", &[Timestamptz; 4], SqlType::Bool, false, overlaps),
    typed_entry("overlaps", &[Timestamp; 4], SqlType::Bool, false, overlaps),
    typed_entry("overlaps", &[Time; 4], SqlType::Bool, false, overlaps),
];
