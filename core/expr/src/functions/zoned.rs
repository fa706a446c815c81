//! `date_add`, `date_subtract` and AT LOCAL.

use super::dates::zone_of;
use super::kernel::datums;
use super::{EvalContext, Scalar, TypedCall, Value, Volatility::Stable, scalar, typed_entry};
use orrery_base::{Error, Result};
use orrery_types::SqlType::{self, Timestamp, Timestamptz};
use orrery_types::civil::{self, DAY, SECOND};
use orrery_types::datum::{Datum, Interval};
use orrery_types::text_backed::{TextBacked, timetz};

const TIMETZ: SqlType = SqlType::TextBacked(TextBacked::Timetz(None));

/// Months and days count in the zone of the third argument, or else in the session's.
fn moved(
    context: &EvalContext<'_>,
    args: &[Value],
    rows: usize,
    signed: fn(Interval) -> Result<Interval>,
) -> Result<Value> {
    datums(args, rows, Timestamptz, |row| {
        let zone = if row.arg_count() > 2 { zone_of(row.text(2)?)? } else { context.zone() };
        civil::add_interval_in(row.i64(0)?, signed(row.interval(1)?)?, zone).map(Datum::Timestamptz)
    })
}

fn at_local(call: &TypedCall<'_>) -> Result<Value> {
    let zone = call.context.zone();
    call.rows(true, |values| match &values[0] {
        Datum::Timestamp(micros) => zone.to_utc(*micros).map(Datum::Timestamptz),
        Datum::Timestamptz(micros) => zone.to_local(*micros).map(Datum::Timestamp),
        Datum::Text(time) if let Some((micros, own)) = timetz::parts(time) => {
            let east = zone.offset_at(call.settings().now.unwrap_or_default());
            Ok(timetz::shown((micros + i64::from(east - own) * SECOND).rem_euclid(DAY), east).into())
        }
        _ => Err(Error::internal("AT LOCAL was planned for another type")),
    })
}

pub(super) static ENTRIES: &[Scalar] = &[
    scalar!("date_add", [Timestamptz, Interval] => Timestamptz, |cx, args, rows| moved(cx, args, rows, Ok))
        .changing(Stable)
        .recent(),
    scalar!("date_add", [Timestamptz, Interval, Text] => Timestamptz, |cx, args, rows| {
        moved(cx, args, rows, Ok)
    })
    .recent(),
    scalar!("date_subtract", [Timestamptz, Interval] => Timestamptz, |cx, args, rows| {
        moved(cx, args, rows, civil::negate)
    })
    .changing(Stable)
    .recent(),
    scalar!("date_subtract", [Timestamptz, Interval, Text] => Timestamptz, |cx, args, rows| {
        moved(cx, args, rows, civil::negate)
    })
    .recent(),
    typed_entry("timezone", &[Timestamp], Timestamptz, true, at_local).changing(Stable).recent(),
    typed_entry("timezone", &[Timestamptz], Timestamp, true, at_local).changing(Stable).recent(),
    typed_entry("timezone", &[TIMETZ], TIMETZ, true, at_local).changing(Stable).recent(),
];
