//! `time with time zone`.

use super::{plain, text};
use crate::functions::arrays::text_of;
use crate::functions::{Scalar, Volatility, dates, times, typed_entry};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType::{self, Date, Float8, Interval, Numeric, Text, Timestamptz};
use orrery_types::civil::{DAY, SECOND};
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric as Number;
use orrery_types::text_backed::{TextBacked, timetz};

const TIMETZ: SqlType = SqlType::TextBacked(TextBacked::Timetz(None));

fn parts(value: &Datum) -> Result<(i64, i32)> {
    timetz::parts(text_of(value)?).ok_or_else(|| Error::internal("a time with a zone that is none"))
}

fn moved(time: &Datum, by: &Datum, sign: i64) -> Result<Datum> {
    let ((micros, east), Datum::Interval(by)) = (parts(time)?, by) else {
        return Err(Error::internal("a time moves by an interval"));
    };
    Ok(text(timetz::shown((micros + sign * orrery_types::civil::time_part(*by)?).rem_euclid(DAY), east)))
}

fn in_zone(time: &Datum, east: i32) -> Result<Datum> {
    let (micros, own) = parts(time)?;
    let there = micros + i64::from(east - own) * SECOND;
    Ok(text(timetz::shown(there.rem_euclid(DAY), east)))
}

fn field(values: &[Datum]) -> Result<Number> {
    let name = crate::functions::units::unit(text_of(&values[0])?);
    let (micros, east) = parts(&values[1])?;
    Ok(match &*name {
        "timezone" => Number::from_i64(east.into()),
        "timezone_hour" => Number::from_i64((east / 3600).into()),
        "timezone_minute" => Number::from_i64((east / 60 % 60).into()),
        "epoch" => Number::from_parts((micros - i64::from(east) * SECOND).into(), 6),
        _ => times::time_field(&name, micros)?,
    })
}

/// A day and the time of it with its zone: the timestamp.
fn on_day(day: &Datum, time: &Datum) -> Result<Datum> {
    let ((micros, east), Datum::Date(day)) = (parts(time)?, day) else {
        return Err(Error::internal("a day has a time"));
    };
    let start = dates::date_to_timestamp(*day)?;
    Ok(Datum::Timestamptz(match start {
        i64::MAX | i64::MIN => start,
        _ => dates::shift(start + micros, -east)?,
    }))
}

pub(in crate::functions) static ENTRIES: &[Scalar] = &[
    plain!("+", [Date, TIMETZ] => Timestamptz, |values| on_day(&values[0], &values[1])),
    plain!("+", [TIMETZ, Date] => Timestamptz, |values| on_day(&values[1], &values[0])),
    plain!("+", [TIMETZ, Interval] => TIMETZ, |values| moved(&values[0], &values[1], 1)),
    plain!("+", [Interval, TIMETZ] => TIMETZ, |values| moved(&values[1], &values[0], 1)),
    plain!("-", [TIMETZ, Interval] => TIMETZ, |values| moved(&values[0], &values[1], -1)),
    plain!("extract", [Text, TIMETZ] => Numeric, |values| field(values).map(Datum::Numeric)),
    plain!("date_part", [Text, TIMETZ] => Float8, |values| field(values).map(|it| Datum::Float8(it.to_f64()))),
    plain!("timezone", [Interval, TIMETZ] => TIMETZ, |values| match &values[0] {
        Datum::Interval(it) if it.months == 0 && it.days == 0 => in_zone(&values[1], (it.micros / SECOND) as i32),
        _ => {
            let message = "interval time zone must not include months or days";
            Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message))
        }
    }),
    Scalar {
        volatility: Volatility::Stable,
        ..typed_entry("timezone", &[Text, TIMETZ], TIMETZ, true, |call| {
            let now = i64::try_from(call.context.transaction_start).unwrap_or(0);
            call.rows(true, |values| {
                let zone = dates::zone_of(text_of(&values[0])?)?;
                in_zone(&values[1], zone.offset_at(now))
            })
        })
    },
];
