//! `TABLESAMPLE`: whether a row is one of the sample is said by a hash of its key, so it is a predicate like others: it may be
//! asked in any order, and a row is chosen or not whatever other rows there are.

use super::running::{function, running};
use super::{EvalContext, Scalar, Value, Volatility, randoms, typed_entry};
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
            let seed = hash64(seed.to_bits(), &[table.to_le_bytes(), place.to_le_bytes()].concat());
            // 53 bits: all that a double holds below 1.
            let drawn = (hash64(seed, key) >> 11) as f64 / (1u64 << 53) as f64;
            Ok(Datum::Bool(drawn * 100.0 < share))
        })
    },
);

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
