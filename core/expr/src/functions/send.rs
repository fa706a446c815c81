//! `int8send` and its like: a value's bytes in PostgreSQL's binary protocol. Schemas build identifiers and hashes from them.

use super::Scalar;
use super::extras::plain;
use orrery_base::{Error, Result};
use orrery_types::SqlType::{
    Bool, Bytea, Date, Float4, Float8, Int2, Int4, Int8, Text, Timestamp, Timestamptz, Uuid,
};
use orrery_types::datum::Datum;

/// From 1970 to 2000, where the protocol's dates and times begin.
const EPOCH_DAYS: i32 = 10_957;
const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * 86_400_000_000;

fn send(values: &[Datum]) -> Result<Datum> {
    let bytes: &[u8] = match &values[0] {
        Datum::Bool(value) => &[u8::from(*value)],
        Datum::Int2(value) => &value.to_be_bytes(),
        Datum::Int4(value) => &value.to_be_bytes(),
        Datum::Int8(value) => &value.to_be_bytes(),
        Datum::Float4(value) => &value.to_be_bytes(),
        Datum::Float8(value) => &value.to_be_bytes(),
        // The extremes stand for the infinities in both forms.
        Datum::Date(days @ (i32::MIN | i32::MAX)) => &days.to_be_bytes(),
        Datum::Date(days) => &(days - EPOCH_DAYS).to_be_bytes(),
        Datum::Timestamp(micros) | Datum::Timestamptz(micros) => match *micros {
            i64::MIN | i64::MAX => &micros.to_be_bytes(),
            finite => &(finite - EPOCH_MICROS).to_be_bytes(),
        },
        Datum::Uuid(bytes) => bytes,
        Datum::Text(text) => text.as_bytes(),
        Datum::Bytea(bytes) => bytes,
        _ => return Err(Error::internal("a value of another type than its send function takes")),
    };
    Ok(Datum::Bytea(bytes.into()))
}

pub(super) static ENTRIES: &[Scalar] = &[
    plain!("boolsend", [Bool] => Bytea, send).recent(),
    plain!("int2send", [Int2] => Bytea, send).recent(),
    plain!("int4send", [Int4] => Bytea, send).recent(),
    plain!("int8send", [Int8] => Bytea, send).recent(),
    plain!("float4send", [Float4] => Bytea, send).recent(),
    plain!("float8send", [Float8] => Bytea, send).recent(),
    plain!("date_send", [Date] => Bytea, send).recent(),
    plain!("timestamp_send", [Timestamp] => Bytea, send).recent(),
    plain!("timestamptz_send", [Timestamptz] => Bytea, send).recent(),
    plain!("uuid_send", [Uuid] => Bytea, send).recent(),
    plain!("textsend", [Text] => Bytea, send).recent(),
    plain!("byteasend", [Bytea] => Bytea, send).recent(),
];
