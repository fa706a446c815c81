//! `TABLESAMPLE`: whether a row is one of the sample is said by a hash of its key, so it is a predicate like others: it may be
//! asked in any order, and a row is chosen or not whatever other rows there are.

use super::running::{function, running};
use super::{EvalContext, Scalar, Value, Volatility, kernel, randoms, typed_entry};
use orrery_base::hash::hash64;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::columns::array_of;
use orrery_types::datum::Datum;

/// What a sample without REPEATABLE is chosen by: the same for the whole statement.
pub static STATEMENT_SEED: Scalar = function("sample seed", SqlType::Float8, Volatility::Stable, seed);

fn seed(context: &EvalContext<'_>, _: &[Value], _: usize) -> Result<Value> {
    let generator = randoms::generator(context)?;
    let seed = *running(context)?.sample_seed.get_or_init(|| generator.draw_repeatable());
    Ok(Value::Constant(array_of([&Datum::Float8((seed >> 11) as f64)], SqlType::Float8)?))
}

/// Whether a row belongs to the sample: its key, its table's number, the percentage, the seed, the sample's place in the statement.
pub static IS_SAMPLED: Scalar = typed_entry(
    "sampled",
    &[SqlType::Bytea, SqlType::Int8, SqlType::Float8, SqlType::Float8, SqlType::Int8],
    SqlType::Bool,
    false,
    |call| {
        call.rows(false, |values| {
            let [Datum::Bytea(key), Datum::Int8(table), share, seed, Datum::Int8(place)] = values else {
                return Err(Error::internal("a sample of rows without keys"));
            };
            let (share, seed) = (percentage(share)?, repeat_seed(seed)?);
            Ok(Datum::Bool(draw(key, *table, seed, *place) * 100.0 < share))
        })
    },
);

/// `SYSTEM_ROWS` takes the rows of the lowest ranks. The arguments are those of [`IS_SAMPLED`] without the percentage.
pub static RANK: Scalar = typed_entry(
    "sample rank",
    &[SqlType::Bytea, SqlType::Int8, SqlType::Float8, SqlType::Int8],
    SqlType::Float8,
    true,
    |call| {
        kernel::datums(call.args, call.row_count, SqlType::Float8, |row| {
            Ok(Datum::Float8(draw(row.bytes(0)?, row.i64(1)?, row.f64(2)?, row.i64(3)?)))
        })
    },
);

/// Checks the argument of `SYSTEM_ROWS`. Errors: 2202H.
pub static SIZE: Scalar = typed_entry("sample size", &[SqlType::Int8], SqlType::Int8, false, |call| {
    call.rows(false, |values| match values[0] {
        Datum::Int8(count @ 0..) => Ok(Datum::Int8(count)),
        _ => Err(Error::new(
            SqlState::INVALID_TABLESAMPLE_ARGUMENT,
            "sample size must not be negative or null",
        )),
    })
});

/// A row's number between 0 and 1.
fn draw(key: &[u8], table: i64, seed: f64, place: i64) -> f64 {
    let seed = hash64(seed.to_bits(), [table.to_le_bytes(), place.to_le_bytes()].as_flattened());
    // 53 bits: all that a double holds below 1.
    (hash64(seed, key) >> 11) as f64 / (1u64 << 53) as f64
}

/// Errors: 2202H.
pub fn percentage(value: &Datum) -> Result<f64> {
    let message = match value {
        Datum::Float8(share) if (0.0..=100.0).contains(share) => return Ok(*share),
        Datum::Null => "TABLESAMPLE parameter cannot be null",
        _ => "sample percentage must be between 0 and 100",
    };
    Err(Error::new(SqlState::INVALID_TABLESAMPLE_ARGUMENT, message))
}

/// Errors: 2202G.
pub fn repeat_seed(value: &Datum) -> Result<f64> {
    match value {
        Datum::Float8(seed) => Ok(seed + 0.0),
        _ => {
            let message = "TABLESAMPLE REPEATABLE parameter cannot be null";
            Err(Error::new(SqlState::INVALID_TABLESAMPLE_REPEAT, message))
        }
    }
}
