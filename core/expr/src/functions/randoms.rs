//! `random`, `setseed`, `gen_random_uuid`: drawn from the session's generator, which the database's seed determines (law L2).
//! `setseed` gives the same numbers again, but not those of PostgreSQL. As there, it has no say in UUIDs, salts and random bytes.

use super::{EvalContext, Scalar, Value, volatile};
use arrow_array::types::{Float64Type, Int64Type};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::columns::{self, ColumnBuilder};
use orrery_types::datum::Datum;
use std::sync::{Arc, Mutex};

/// A session's generator.
#[derive(Clone, Debug)]
pub struct Randomness(Arc<Mutex<Streams>>);

#[derive(Debug)]
struct Streams {
    own: Rng,
    /// What `setseed` has put in its place, for `random` and samples.
    chosen: Option<Rng>,
}

impl Default for Randomness {
    fn default() -> Self {
        Randomness::new(0)
    }
}

impl Randomness {
    /// The stream of a seed.
    pub fn new(seed: u64) -> Self {
        Randomness(Arc::new(Mutex::new(Streams { own: Rng::new(seed), chosen: None })))
    }

    pub(super) fn draw(&self) -> u64 {
        lock(&self.0).own.next_u64()
    }

    pub(super) fn fill(&self, bytes: &mut [u8]) {
        lock(&self.0).own.fill(bytes);
    }

    /// A number that `setseed` can make come again.
    pub(super) fn draw_repeatable(&self) -> u64 {
        let Streams { own, chosen } = &mut *lock(&self.0);
        chosen.as_mut().unwrap_or(own).next_u64()
    }
}

pub(super) fn generator<'a>(context: &'a EvalContext<'_>) -> Result<&'a Randomness> {
    context.random.ok_or_else(|| Error::internal("a random number was drawn outside of a statement"))
}

fn random(context: &EvalContext<'_>, _: &[Value], row_count: usize) -> Result<Value> {
    let generator = generator(context)?;
    // 53 bits: all that a double holds below 1.
    let one = |_| (generator.draw_repeatable() >> 11) as f64 / (1u64 << 53) as f64;
    Ok(Value::Array(columns::primitive::<Float64Type>((0..row_count).map(one).collect(), None)))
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
];
