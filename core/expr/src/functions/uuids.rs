//! UUIDs of version 7, and the fields of UUIDs (RFC 9562).

use super::extras::plain;
use super::randoms::{generator, uuids};
use super::{Scalar, TypedCall, Value, recent_volatile, volatile};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType::{Int2, Interval, Timestamptz, Uuid};
use orrery_types::civil;
use orrery_types::datum::Datum;
use std::sync::atomic::Ordering;

const MILLISECOND_NANOS: i128 = 1_000_000;
/// Twelve bits hold the fraction of a millisecond (method 3 of the RFC).
const FRACTION_COUNT: i128 = 1 << 12;
/// From 1582-10-15, where the time of version 1 begins, to 1970.
const GREGORIAN_MICROS: i64 = 12_219_292_800_000_000;

/// `uuidv7([shift])`. Those of one session ascend, even while its clock stands still.
fn version_7(call: &TypedCall<'_>) -> Result<Value> {
    let context = call.context;
    let generator = generator(context)?;
    let now =
        context.running.map_or(context.statement_start, |running| running.clock.load(Ordering::Relaxed));
    call.volatile_rows(&|values| {
        let mut nanos =
            generator.ascending_nanos(i128::from(now) * 1000, MILLISECOND_NANOS / FRACTION_COUNT + 1);
        if let [Datum::Interval(shift)] = values {
            let shifted = civil::add_interval_in((nanos / 1000) as i64, *shift, context.zone())?;
            nanos = i128::from(shifted) * 1000 + nanos % 1000;
        }
        let millis = nanos.div_euclid(MILLISECOND_NANOS);
        if !(0..1 << 48).contains(&millis) {
            return Err(Error::new(
                SqlState::DATETIME_FIELD_OVERFLOW,
                "timestamp out of range for UUID version 7",
            ));
        }
        let fraction = nanos % MILLISECOND_NANOS * FRACTION_COUNT / MILLISECOND_NANOS;
        let time_and_version = ((millis << 16) | 0x7000 | fraction) as u128;
        let variant_and_random = (1_u64 << 63) | (generator.draw() >> 2);
        Ok(Datum::Uuid(((time_and_version << 64) | u128::from(variant_and_random)).to_be_bytes()))
    })
}

/// The version and the first 64 bits. `None`: the UUID is not of the RFC's variant.
fn fields(uuid: &Datum) -> Option<(i16, u64)> {
    let Datum::Uuid(bytes) = uuid else { return None };
    (bytes[8] >> 6 == 0b10).then(|| (i16::from(bytes[6] >> 4), (u128::from_be_bytes(*bytes) >> 64) as u64))
}

fn timestamp(values: &[Datum]) -> Result<Datum> {
    Ok(match fields(&values[0]) {
        Some((1, bits)) => {
            // It counts tenths of microseconds, and has the low part first.
            let ticks = ((bits & 0xfff) << 48) | ((bits & 0xffff_0000) << 16) | (bits >> 32);
            Datum::Timestamptz((ticks / 10) as i64 - GREGORIAN_MICROS)
        }
        Some((7, bits)) => Datum::Timestamptz((bits >> 16) as i64 * 1000),
        _ => Datum::Null,
    })
}

fn version(values: &[Datum]) -> Result<Datum> {
    Ok(fields(&values[0]).map(|(version, _)| version).into())
}

pub(super) static ENTRIES: &[Scalar] = &[
    volatile("uuidv4", &[], Uuid, uuids).recent(),
    recent_volatile("uuidv7", &[], Uuid, version_7),
    recent_volatile("uuidv7", &[Interval], Uuid, version_7),
    plain!("uuid_extract_timestamp", [Uuid] => Timestamptz, timestamp).recent(),
    plain!("uuid_extract_version", [Uuid] => Int2, version).recent(),
];
