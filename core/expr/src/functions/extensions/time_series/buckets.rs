//! `time_bucket`.

use crate::functions::dates::zone_of;
use crate::functions::kernel::Shape;
use crate::functions::{Scalar, TypedCall, Value, Volatility, typed_entry};
use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMicrosecondType;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::catalog::hypertable::{finite_times, time_as, time_of};
use orrery_types::civil::{self, Civil, DAY, Zone};
use orrery_types::columns::datum_at;
use orrery_types::datum::{Datum, Interval};
use std::sync::Arc;

/// `(width, time [, origin])`. Of integers, the origin is called the offset.
pub static BUCKET: Scalar = typed_entry("time_bucket", &[], SqlType::Unknown, true, bucket);
/// `(width, time, offset)`. Days of an offset are those of the session's time zone.
pub static SHIFTED_BUCKET: Scalar =
    typed_entry("time_bucket", &[], SqlType::Unknown, true, shifted).changing(Volatility::Stable);
/// `(width, time, zone [, origin])`. The origin may be NULL.
pub static BUCKET_IN_ZONE: Scalar = typed_entry("time_bucket", &[], SqlType::Unknown, false, in_zone);
/// The same with an offset, which may be NULL too.
pub static SHIFTED_BUCKET_IN_ZONE: Scalar =
    typed_entry("time_bucket", &[], SqlType::Unknown, false, in_zone).changing(Volatility::Stable);

/// 2000-01-03, a Monday, so that weeks begin on Mondays. Months count from its January.
const DEFAULT_ORIGIN: i64 = 10_959 * DAY;

#[derive(Clone, Copy)]
enum Width {
    /// In microseconds, or in the unit of integer time.
    Fixed(i64),
    Months(i32),
}

/// A division of time into buckets. Times are in the unit of their type, as in [`time_of`].
pub(super) struct Buckets {
    ty: SqlType,
    width: Width,
    /// The width as it was given, if it is an interval.
    step: Option<Interval>,
    /// In microseconds, or in the unit of integer time.
    origin: i64,
    /// The buckets are those of this zone's clocks.
    zone: Option<Zone>,
}

fn out_of_range() -> Error {
    Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "timestamp out of range")
}

fn refused(message: &str) -> Error {
    Error::new(SqlState::FEATURE_NOT_SUPPORTED, message.to_owned())
}

/// The microseconds of an interval without months. Errors: 0A000 if dates would not move by whole days.
fn fixed_length(interval: Interval, ty: SqlType) -> Result<i64> {
    let micros = i64::try_from(civil::interval_key(interval)).map_err(|_| civil::interval_out_of_range())?;
    match ty {
        _ if interval.months != 0 => {
            Err(refused("interval defined in terms of month, year, century etc. not supported"))
        }
        SqlType::Date if micros < DAY => Err(refused("interval must not have sub-day precision")),
        SqlType::Date if micros % DAY != 0 => Err(refused("interval must be a multiple of a day")),
        _ => Ok(micros),
    }
}

fn floor(time: i128, width: i64, origin: i128) -> i128 {
    time - (time - origin).rem_euclid(width.into())
}

impl Buckets {
    /// `origin` and `zone` may be NULL. Errors: 22023, 0A000.
    pub(super) fn new(ty: SqlType, width: &Datum, origin: &Datum, zone: &Datum) -> Result<Buckets> {
        let step = if let Datum::Interval(it) = width { Some(*it) } else { None };
        let width = match step {
            Some(Interval { months, days: 0, micros: 0 }) if months != 0 => Width::Months(months),
            Some(it) if it.months != 0 => {
                return Err(refused("month intervals cannot have day or time component"));
            }
            Some(it) => Width::Fixed(fixed_length(it, ty)?),
            None => Width::Fixed(time_of(width).unwrap_or(0)),
        };
        if matches!(width, Width::Fixed(..=0) | Width::Months(..=0)) {
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "period must be greater than 0"));
        }
        let zone = if let Datum::Text(name) = zone { Some(zone_of(name)?) } else { None };
        let origin = match (time_of(origin), zone) {
            (None, _) => step.map_or(0, |_| DEFAULT_ORIGIN),
            (Some(origin), Some(zone)) => zone.to_local(origin)?,
            (Some(days), None) if ty == SqlType::Date => civil::timestamp_from(days, 0)?,
            (Some(origin), None) => origin,
        };
        Ok(Buckets { ty, width, step, origin, zone })
    }

    fn has(&self, time: i64) -> bool {
        finite_times(self.ty).is_some_and(|it| it.contains(&time))
    }

    /// The start of the bucket that has `time`. An infinity is its own bucket.
    pub(super) fn start_of(&self, time: i64) -> Result<i64> {
        if !self.has(time) {
            return Ok(time);
        }
        let Some((zone, step)) = self.zone.zip(self.step) else { return self.local_start(time) };
        let local = self.local_start(zone.to_local(time)?)?;
        let mut start = zone.to_utc(local)?;
        // Where clocks were set back, a local time names the later of two moments. Only a bucket that fits between them begins at both.
        let earlier = local.saturating_sub(i64::from(zone.offset_at(start.saturating_sub(DAY))) * 1_000_000);
        let begins_twice = matches!(self.width, Width::Fixed(width) if width <= start - earlier);
        if earlier < start && zone.to_local(earlier)? == local && (start > time || !begins_twice) {
            start = earlier;
        }
        // A local time that was skipped names a moment after the change.
        while start > time {
            start = civil::add_interval(start, civil::negate(step)?)?;
        }
        Ok(start)
    }

    fn local_start(&self, time: i64) -> Result<i64> {
        let unit = i128::from(if self.ty == SqlType::Date { DAY } else { 1 });
        let time = i128::from(time) * unit;
        let start = match self.width {
            Width::Fixed(width) => floor(time, width, self.origin.into()),
            Width::Months(width) => {
                let month = |micros: i128| {
                    let civil = civil::civil_from_days(micros.div_euclid(DAY.into()) as i64);
                    i128::from(civil.year * 12 + i64::from(civil.month) - 1)
                };
                let first = floor(month(time), width.into(), month(self.origin.into())) as i64;
                let first =
                    Civil { year: first.div_euclid(12), month: first.rem_euclid(12) as u32 + 1, day: 1 };
                i128::from(civil::days_from_civil(first)) * i128::from(DAY)
            }
        };
        i64::try_from(start / unit).ok().filter(|it| self.has(*it)).ok_or_else(out_of_range)
    }

    /// The start of the bucket after the one that starts at `start`. `None`: the type has no such time.
    pub(super) fn next(&self, start: i64) -> Option<i64> {
        let mut later = start;
        loop {
            later = match (self.width, self.step) {
                (Width::Months(months), _) if self.ty == SqlType::Date => {
                    civil::add_months(later, months).ok()?
                }
                (Width::Fixed(width), _) if self.ty == SqlType::Date => later + width / DAY,
                (_, Some(step)) => {
                    civil::add_interval_in(later, step, self.zone.unwrap_or(Zone::Fixed(0))).ok()?
                }
                (Width::Fixed(width), None) => later.checked_add(width)?,
                (Width::Months(_), None) => return None,
            };
            // A bucket is longer than its width where clocks were set back.
            let next = self.start_of(later).ok().filter(|it| self.has(*it))?;
            if next > start {
                return Some(next);
            }
        }
    }
}

fn bucket(call: &TypedCall<'_>) -> Result<Value> {
    if let Some(column) = fixed_buckets(call)? {
        return Ok(column);
    }
    each_row(call, true, (Some(2), None), None)
}

fn shifted(call: &TypedCall<'_>) -> Result<Value> {
    each_row(call, true, (None, None), Some(2))
}

fn in_zone(call: &TypedCall<'_>) -> Result<Value> {
    each_row(call, false, (Some(3), Some(2)), Some(4))
}

/// A column of timestamps in buckets of one fixed width. `None`: the call is of another kind.
fn fixed_buckets(call: &TypedCall<'_>) -> Result<Option<Value>> {
    let [Value::Constant(width), Value::Array(times), origin @ ..] = call.args else { return Ok(None) };
    let (Some(times), [] | [Value::Constant(_)]) =
        (times.as_primitive_opt::<TimestampMicrosecondType>(), origin)
    else {
        return Ok(None);
    };
    let shape = Shape::of(call.args, call.row_count);
    if shape.rows == 0 || shape.all_null() {
        return Ok(None);
    }
    let origin = origin.first().map_or(Ok(Datum::Null), |it| datum_at(it.array(), call.result, 0))?;
    let buckets = Buckets::new(call.result, &datum_at(width, SqlType::Interval, 0)?, &origin, &Datum::Null)?;
    let Width::Fixed(width) = buckets.width else { return Ok(None) };
    // Rows mostly come in the order of time, so most are in the bucket of the row before, and need no division.
    let (mut start, mut length) = (0_i64, 0_u64);
    let (phase, ordinary) = (buckets.origin.rem_euclid(width), ordinary_times(width));
    let mut starts = Vec::with_capacity(times.len());
    for (row, &time) in times.values().iter().enumerate() {
        if time.wrapping_sub(start) as u64 >= length {
            (start, length) = match ordinary.contains(&time) {
                true => (time - (time - phase).rem_euclid(width), width as u64),
                false if shape.is_null(row) => (0, 0),
                false => (buckets.start_of(time)?, 0),
            };
        }
        starts.push(start);
    }
    let starts = arrow_array::TimestampMicrosecondArray::new(starts.into(), shape.nulls.clone());
    Ok(Some(Value::Array(Arc::new(starts.with_data_type(call.result.arrow())))))
}

/// The timestamps whose whole bucket is finite.
fn ordinary_times(width: i64) -> std::ops::Range<i64> {
    finite_times(SqlType::Timestamp).map_or(0..0, |it| it.start() + width..it.end() - width)
}

/// The places say which arguments are the origin, the zone and the offset.
fn each_row(
    call: &TypedCall<'_>,
    strict: bool,
    (origin, zone): (Option<usize>, Option<usize>),
    offset: Option<usize>,
) -> Result<Value> {
    let ty = call.result;
    let is_constant =
        call.args.iter().enumerate().all(|(place, it)| place == 1 || matches!(it, Value::Constant(_)));
    let mut known = None;
    call.rows(strict, |values| {
        let at = |place: Option<usize>| place.and_then(|it| values.get(it)).unwrap_or(&Datum::Null);
        let lacks_zone = zone.is_some() && at(zone).is_null();
        let Some(time) = time_of(&values[1]).filter(|_| !values[0].is_null() && !lacks_zone) else {
            return Ok(Datum::Null);
        };
        let buckets = match known.take().filter(|_| is_constant) {
            Some(buckets) => known.insert(buckets),
            None => known.insert(Buckets::new(ty, &values[0], at(origin), at(zone))?),
        };
        let start = match at(offset) {
            Datum::Interval(offset) if ty == SqlType::Date => {
                let days = fixed_length(*offset, ty)? / DAY;
                match buckets.has(time) {
                    true => buckets.local_start(time - days)? + days,
                    false => time,
                }
            }
            Datum::Interval(offset) => {
                let zone = if ty == SqlType::Timestamptz { call.context.zone() } else { Zone::Fixed(0) };
                let start = buckets.start_of(civil::add_interval_in(time, civil::negate(*offset)?, zone)?)?;
                civil::add_interval_in(start, *offset, zone)?
            }
            _ => buckets.start_of(time)?,
        };
        Ok(time_as(start, ty))
    })
}
