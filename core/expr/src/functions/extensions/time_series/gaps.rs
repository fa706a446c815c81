//! What `time_bucket_gapfill`, `locf` and `interpolate` are made of. `core/sql/src/bind/queries/gapfill.rs` puts the parts together.

use super::buckets::Buckets;
use crate::functions::sets::{SetCall, SetFunction};
use crate::functions::{Scalar, TypedCall, Value, typed_entry};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::catalog::hypertable::{time_as, time_of};
use orrery_types::datum::Datum;

/// The empty buckets beside a row are in memory together.
const GAP_BUCKET_COUNT_MAX: usize = 4_000_000;

const fn marker(name: &'static str) -> Scalar {
    typed_entry(name, &[], SqlType::Unknown, false, |call| Ok(call.args[0].clone()))
}

/// `(bucket, start, finish)`. This and the next two mark what a query asks for. Where no gaps are filled they give their first argument.
pub static FILLED_BUCKET: Scalar = marker("time_bucket_gapfill");
/// `(value, prev, treat_null_as_missing)`
pub static LOCF: Scalar = marker("locf");
/// `(value, prev, next)`
pub static INTERPOLATE: Scalar = marker("interpolate");

/// `(is_start, time, step, …)`: the latest start or the earliest finish, as a `bigint`. A step of 1 means the time after the given one.
pub static FILL_BOUND: Scalar = typed_entry("fill_bound", &[], SqlType::Int8, false, fill_bound);

/// `(width, zone, start, finish, is_first, is_real, bucket, next bucket)`: the bucket of a row and the empty ones after it; for the first
/// row of a series, those before it too.
pub static FILLED_TIMES: SetFunction = SetFunction {
    signature: typed_entry("fill_gaps", &[], SqlType::Unknown, false, |_| {
        Err(Error::internal("a set as one value"))
    }),
    label: None,
    rows: filled_times,
};

/// `(time, time before, value before, time after, value after, prev, next)`. The last two are rows of a time and a value, which stand in where
/// there is no value before or after.
pub static INTERPOLATED: Scalar = typed_entry("interpolate", &[], SqlType::Unknown, false, interpolated);

fn invalid(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message.into())
}

fn is_null(what: &str) -> Error {
    invalid(format!("invalid time_bucket_gapfill argument: {what} cannot be NULL"))
}

fn fill_bound(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(false, |values| {
        let is_start = values[0] == Datum::Bool(true);
        let mut best = if is_start { i64::MIN } else { i64::MAX };
        for pair in values[1..].chunks(2) {
            let Some((time, step)) = time_of(&pair[0]).zip(time_of(&pair[1])) else {
                return Err(is_null(if is_start { "start" } else { "finish" }));
            };
            let time = time.saturating_add(step);
            best = if is_start { best.max(time) } else { best.min(time) };
        }
        Ok(Datum::Int8(best))
    })
}

fn filled_times(values: &[Datum], call: &SetCall<'_>) -> Result<Vec<Datum>> {
    let [width, zone, Datum::Int8(start), Datum::Int8(finish), is_first, is_real, own, next] = values else {
        return Err(Error::internal("gaps without their bounds"));
    };
    let (ty, own) = (call.types[6], time_of(own));
    match () {
        () if width.is_null() => return Err(is_null("bucket_width")),
        () if zone.is_null() && call.types[1] == SqlType::Text => return Err(is_null("timezone")),
        () if own.is_none() && !is_real.is_null() => return Err(is_null("ts")),
        () => {}
    }
    let buckets = Buckets::new(ty, width, &Datum::Null, zone)?;
    let (first, mut times) = (buckets.start_of(*start)?, Vec::new());
    let fill = |times: &mut Vec<Datum>, mut time: Option<i64>, end: Option<i64>| {
        let end = end.map_or(*finish, |it| it.min(*finish));
        while let Some(empty) = time.filter(|it| *it < end) {
            if times.len() > GAP_BUCKET_COUNT_MAX {
                let message = format!(
                    "time_bucket_gapfill would fill more than {GAP_BUCKET_COUNT_MAX} buckets beside one row"
                );
                return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
                    .with_hint("Use wider buckets, or a shorter range."));
            }
            times.push(time_as(empty, ty));
            call.governor.spend(size_of::<Datum>())?;
            call.governor.check_held(times.len() * size_of::<Datum>())?;
            time = buckets.next(empty);
        }
        Ok::<_, Error>(())
    };
    if *is_first == Datum::Bool(true) {
        fill(&mut times, Some(first), own)?;
    }
    if let Some(own) = own {
        times.push(time_as(own, ty));
        fill(&mut times, if own < first { Some(first) } else { buckets.next(own) }, time_of(next))?;
    }
    Ok(times)
}

fn interpolated(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(false, |values| {
        let before = sample(call, &values[1..3], &values[5], values[2].is_null())?;
        let after = sample(call, &values[3..5], &values[6], values[3].is_null())?;
        let (Some(x), Some((x0, y0)), Some((x1, y1))) = (time_of(&values[0]), before, after) else {
            return Ok(Datum::Null);
        };
        let (to_end, from_start) = (i128::from(x1) - i128::from(x), i128::from(x) - i128::from(x0));
        let float = |y0: f64, y1: f64| match y0 == y1 {
            true => y0,
            false => (y0 * to_end as f64 + y1 * from_start as f64) / (to_end + from_start) as f64,
        };
        match (y0, y1) {
            _ if x0 == x1 => Err(Error::new(SqlState::DIVISION_BY_ZERO, "division by zero")),
            (Datum::Float4(y0), Datum::Float4(y1)) => {
                Ok(Datum::Float4(float((*y0).into(), (*y1).into()) as f32))
            }
            (Datum::Float8(y0), Datum::Float8(y1)) => Ok(Datum::Float8(float(*y0, *y1))),
            (y0, y1) => {
                let part = |y: &Datum, weight: i128| i128::from(time_of(y)?).checked_mul(weight);
                let sum = part(y0, to_end).zip(part(y1, from_start)).and_then(|(a, b)| a.checked_add(b));
                let value = sum.and_then(|it| i64::try_from(rounded_quotient(it, to_end + from_start)).ok());
                let fits = |it: &i64| (call.result.integer_min()..=call.result.integer_max()).contains(it);
                let too_large =
                    || Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "interpolated value out of range");
                Ok(time_as(value.filter(fits).ok_or_else(too_large)?, call.result))
            }
        }
    })
}

/// A time and a value, from the query's own rows or from the row that the user looks up. Errors: 22023 if that has other types.
fn sample<'a>(
    call: &TypedCall<'_>,
    own: &'a [Datum],
    given: &'a Datum,
    looks_up: bool,
) -> Result<Option<(i64, &'a Datum)>> {
    let (time, value) = match given {
        Datum::Record(row) if looks_up => match &row.fields[..] {
            [time, value] if (time.ty.base(), value.ty.base()) == (call.types[0], call.result) => {
                (&time.value, &value.value)
            }
            [_, _] => {
                return Err(invalid(
                    "the record of interpolate must have the types of the bucket and of the value",
                ));
            }
            _ => return Err(invalid("interpolate RECORD arguments must have 2 elements")),
        },
        _ => (&own[0], &own[1]),
    };
    Ok(time_of(time).filter(|_| !value.is_null()).map(|time| (time, value)))
}

/// Halves round away from zero, as `numeric` does.
fn rounded_quotient(dividend: i128, divisor: i128) -> i128 {
    let is_half_or_more = (dividend % divisor).abs() * 2 >= divisor.abs();
    dividend / divisor + if is_half_or_more { dividend.signum() * divisor.signum() } else { 0 }
}
