//! `random`, `setseed`, `gen_random_uuid`: drawn from the session's generator, which the database's seed determines (law L2).
//! `setseed` gives the same numbers again, but not those of PostgreSQL. As there, it has no say in UUIDs, salts and random bytes.

use super::{EvalContext, Scalar, TypedCall, Value, recent_volatile, volatile};
use arrow_array::types::{Float64Type, Int64Type};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::columns::{self, ColumnBuilder};
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric;
use std::sync::{Arc, Mutex};

/// A session's generator.
#[derive(Clone, Debug)]
pub struct Randomness(Arc<Mutex<Streams>>);

#[derive(Debug)]
struct Streams {
    own: Rng,
    /// What `setseed` has put in its place, for `random` and samples.
    chosen: Option<Rng>,
    /// The time in the session's last UUID of version 7, in nanoseconds.
    uuid_nanos: i128,
}

impl Default for Randomness {
    fn default() -> Self {
        Randomness::new(0)
    }
}

impl Randomness {
    /// The stream of a seed.
    pub fn new(seed: u64) -> Self {
        Randomness(Arc::new(Mutex::new(Streams { own: Rng::new(seed), chosen: None, uuid_nanos: 0 })))
    }

    pub(super) fn draw(&self) -> u64 {
        lock(&self.0).own.next_u64()
    }

    pub(super) fn fill(&self, bytes: &mut [u8]) {
        lock(&self.0).own.fill(bytes);
    }

    /// A number that `setseed` can make come again.
    pub(super) fn draw_repeatable(&self) -> u64 {
        self.repeatable(Rng::next_u64)
    }

    /// Draws from the stream that `setseed` decides.
    pub(super) fn repeatable<T>(&self, draw: impl FnOnce(&mut Rng) -> T) -> T {
        let Streams { own, chosen, .. } = &mut *lock(&self.0);
        draw(chosen.as_mut().unwrap_or(own))
    }

    /// `now`, unless that is less than `step` after the last answer.
    pub(super) fn ascending_nanos(&self, now: i128, step: i128) -> i128 {
        let mut streams = lock(&self.0);
        streams.uuid_nanos = now.max(streams.uuid_nanos + step);
        streams.uuid_nanos
    }

    /// A repeatable number from 0 up to, but without, 1.
    fn fraction(&self) -> f64 {
        // 53 bits: all that a double holds below 1.
        (self.draw_repeatable() >> 11) as f64 / (1u64 << 53) as f64
    }
}

pub(super) fn generator<'a>(context: &'a EvalContext<'_>) -> Result<&'a Randomness> {
    context.random.ok_or_else(|| Error::internal("a random number was drawn outside of a statement"))
}

fn random(context: &EvalContext<'_>, _: &[Value], row_count: usize) -> Result<Value> {
    let generator = generator(context)?;
    Ok(Value::Array(columns::primitive::<Float64Type>(
        (0..row_count).map(|_| generator.fraction()).collect(),
        None,
    )))
}

/// `random(min, max)`, with both bounds included.
fn between(call: &TypedCall<'_>) -> Result<Value> {
    let generator = generator(call.context)?;
    let invalid = |message: &str| Error::new(SqlState::INVALID_PARAMETER_VALUE, message);
    let integer = |min: i64, max: i64| {
        let offset = generator.repeatable(|rng| match max.abs_diff(min).checked_add(1) {
            Some(count) => rng.below(count),
            None => rng.next_u64(),
        });
        min.wrapping_add_unsigned(offset)
    };
    call.volatile_rows(&|values| match values {
        [min, max] if min.order(max).is_gt() => {
            Err(invalid("lower bound must be less than or equal to upper bound"))
        }
        [Datum::Int4(min), Datum::Int4(max)] => Ok(Datum::Int4(integer((*min).into(), (*max).into()) as i32)),
        [Datum::Int8(min), Datum::Int8(max)] => Ok(Datum::Int8(integer(*min, *max))),
        [Datum::Numeric(min), Datum::Numeric(max)] if min.is_finite() && max.is_finite() => {
            let width = max.sub(min)?.to_string();
            call.context.governor.spend(64 * width.len())?;
            let offset: Numeric = generator.repeatable(|rng| digits_up_to(&width, rng)).parse()?;
            min.add(&offset).map(Datum::Numeric)
        }
        _ => Err(invalid("bounds cannot be NaN or infinity")),
    })
}

/// A uniform number from zero to `limit` with the same scale, by rejection sampling. At least every other attempt succeeds.
fn digits_up_to(limit: &str, rng: &mut Rng) -> String {
    let first_significant = limit.find(|digit| !matches!(digit, '0' | '.')).unwrap_or(limit.len());
    loop {
        let draw = |(place, byte): (usize, u8)| match byte {
            b'.' => '.',
            _ if place <= first_significant => char::from(b'0' + rng.below(u64::from(byte - b'0') + 1) as u8),
            _ => char::from(b'0' + rng.below(10) as u8),
        };
        let drawn: String = limit.bytes().enumerate().map(draw).collect();
        if drawn.as_str() <= limit {
            return drawn;
        }
    }
}

/// `random_normal([mean [, stddev]])`, by the Box-Muller transform.
fn normal(call: &TypedCall<'_>) -> Result<Value> {
    let generator = generator(call.context)?;
    call.volatile_rows(&|values| {
        let argument = |index: usize, default: f64| {
            if let Some(Datum::Float8(given)) = values.get(index) { *given } else { default }
        };
        let radius = libm::sqrt(-2.0 * libm::log(1.0 - generator.fraction()));
        let standard = radius * libm::sin(std::f64::consts::TAU * generator.fraction());
        Ok(Datum::Float8(argument(0, 0.0) + argument(1, 1.0) * standard))
    })
}

pub(super) fn uuids(context: &EvalContext<'_>, _: &[Value], row_count: usize) -> Result<Value> {
    let generator = generator(context)?;
    let mut builder = ColumnBuilder::new(SqlType::Uuid, row_count);
    for _ in 0..row_count {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&generator.draw().to_be_bytes());
        bytes[8..].copy_from_slice(&generator.draw().to_be_bytes());
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        builder.push(&Datum::Uuid(bytes))?;
    }
    Ok(Value::Array(builder.finish()?))
}

fn marks(context: &EvalContext<'_>, _: &[Value], row_count: usize) -> Result<Value> {
    let generator = generator(context)?;
    let marks = context.subplan_cache.marks(row_count, || generator.draw());
    Ok(Value::Array(columns::primitive::<Int64Type>(marks, None)))
}

/// Answers an empty text, as PostgreSQL shows its `void`.
fn setseed(context: &EvalContext<'_>, args: &[Value], row_count: usize) -> Result<Value> {
    let generator = generator(context)?;
    let mut builder = ColumnBuilder::new(SqlType::Text, row_count);
    let rows = if matches!(args[0], Value::Constant(_)) { 1 } else { row_count };
    for row in 0..rows {
        match columns::datum_at(args[0].array(), SqlType::Float8, row)? {
            Datum::Float8(seed) if !(-1.0..=1.0).contains(&seed) => {
                let message = format!("setseed parameter {seed} is out of allowed range [-1,1]");
                return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
            Datum::Float8(seed) => lock(&generator.0).chosen = Some(Rng::new((seed + 0.0).to_bits())),
            _ => {}
        }
    }
    for _ in 0..row_count {
        builder.push_bytes(b"")?;
    }
    Ok(Value::Array(builder.finish()?))
}

/// A number that no two rows have alike; no statement can call it.
pub static EACH_ROW: Scalar = volatile("each_row", &[], SqlType::Int8, marks);

pub(super) static ENTRIES: &[Scalar] = &[
    volatile("random", &[], SqlType::Float8, random),
    volatile("gen_random_uuid", &[], SqlType::Uuid, uuids),
    volatile("setseed", &[SqlType::Float8], SqlType::Text, setseed),
    recent_volatile("random", &[SqlType::Int4; 2], SqlType::Int4, between),
    recent_volatile("random", &[SqlType::Int8; 2], SqlType::Int8, between),
    recent_volatile("random", &[SqlType::Numeric; 2], SqlType::Numeric, between),
    recent_volatile("random_normal", &[], SqlType::Float8, normal),
    recent_volatile("random_normal", &[SqlType::Float8], SqlType::Float8, normal),
    recent_volatile("random_normal", &[SqlType::Float8; 2], SqlType::Float8, normal),
];
