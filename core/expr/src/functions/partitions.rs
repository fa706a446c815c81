//! Which partition a row belongs to: a function of the partition key, which the binder writes into plans, and PostgreSQL's hashes of values,
//! so that rows are stored in the partitions in which they are stored there.

mod directory;
mod hash;

pub use directory::{Directory, RangeEnd};

use super::{Scalar, TypedCall, Value, Volatility, typed_entry};
use crate::Expr;
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::{Bound, HashVersion, Partitioning, Strategy, range_key};
use orrery_types::datum::Datum;
use orrery_types::encode;

/// `partition(numbers, bounds, key…)`: the number of the partition, or NULL. `numbers` has the strategy, the default partition's number
/// (0: there is none), then the number for each of `bounds`; of hashes the modulus comes first, and there is one for each remainder.
pub static PARTITION: Scalar =
    Scalar { variadic: true, ..typed_entry("partition", &[SqlType::Unknown], SqlType::Int4, false, place) };

/// Most remainders that are told apart.
pub const MODULUS_MAX: u32 = 1 << 20;

fn damaged() -> Error {
    Error::internal("partitions are told apart by numbers and bounds")
}

fn place(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(false, |values| {
        let (Datum::Array(numbers), Datum::Array(bounds)) = (&values[0], &values[1]) else {
            return Err(damaged());
        };
        let found = find(&numbers.items, &bounds.items, &values[2..], &call.types[2..])?;
        Ok(if found == 0 { Datum::Null } else { Datum::Int4(found) })
    })
}

fn number_at(numbers: &[Datum], at: usize) -> Result<i32> {
    match numbers.get(at) {
        Some(Datum::Int4(number)) => Ok(*number),
        _ => Err(damaged()),
    }
}

/// The number of a key's partition, or 0.
fn find(numbers: &[Datum], bounds: &[Datum], key: &[Datum], types: &[SqlType]) -> Result<i32> {
    let number = |at: usize| number_at(numbers, at);
    let at =
        |bytes: &[u8]| bounds.partition_point(|it| matches!(it, Datum::Bytea(bound) if **bound <= *bytes));
    let found = match number(0)? {
        0 => {
            let mut bytes = Vec::new();
            encode::push_key(&mut bytes, &key[0], types[0], false)?;
            match at(&bytes) {
                0 => 0,
                after if matches!(&bounds[after - 1], Datum::Bytea(it) if **it == *bytes) => {
                    number(after + 1)?
                }
                _ => 0,
            }
        }
        1 if key.iter().any(Datum::is_null) => 0,
        1 => match at(&range_key(key, types)?) {
            0 => 0,
            after => number(after + 1)?,
        },
        strategy => {
            let version = if strategy == 2 { HashVersion::First } else { HashVersion::Postgres };
            let modulus = number(2)?;
            number(3 + (hash::of_key(key, types, version)? % modulus as u64) as usize)?
        }
    };
    if found == 0 { number(1) } else { Ok(found) }
}

/// The call that tells partitions apart, over the values of their key.
pub fn call(partitioning: &Partitioning, bounds: &[(u32, &Bound)], key: Vec<Expr>) -> Result<Expr> {
    let mut default = 0;
    let mut known: Vec<(Vec<u8>, i32)> = Vec::new();
    let mut modulus = 1;
    for (id, bound) in bounds {
        let id = *id as i32;
        match bound {
            Bound::Default => default = id,
            Bound::List(values) => {
                for value in values {
                    known.push((partitioning.list_key(value)?, id));
                }
            }
            Bound::Range(from, to) => {
                known.push((partitioning.edge_key(from)?, id));
                // Where no other one begins there is a gap.
                known.push((partitioning.edge_key(to)?, 0));
            }
            Bound::Hash(own, _) => modulus = modulus.max(*own),
        }
    }
    known.sort_by(|a, b| (&a.0, a.1 != 0).cmp(&(&b.0, b.1 != 0)));
    let strategy = match partitioning.strategy {
        Strategy::List => 0,
        Strategy::Range => 1,
        Strategy::Hash if partitioning.hash == HashVersion::First => 2,
        Strategy::Hash => 3,
    };
    let mut numbers = vec![strategy, default];
    if partitioning.strategy == Strategy::Hash {
        numbers.push(modulus as i32);
        let mut by_remainder = vec![0; modulus as usize];
        for (id, bound) in bounds {
            if let Bound::Hash(own_modulus, remainder) = bound {
                let slots = by_remainder.iter_mut().skip(*remainder as usize).step_by(*own_modulus as usize);
                slots.for_each(|slot| *slot = *id as i32);
            }
        }
        numbers.extend(by_remainder);
    }
    numbers.extend(known.iter().map(|it| it.1));
    let numbers = numbers.into_iter().map(Datum::Int4).collect();
    let bounds = known.into_iter().map(|it| Datum::Bytea(it.0.into())).collect();
    let array = |element: SqlType, items| {
        let ty = element.array().ok_or_else(damaged)?;
        Ok::<_, Error>(Expr::Literal { value: Datum::Array(ArrayValue::of(element, items).into()), ty })
    };
    let mut args = vec![array(SqlType::Int4, numbers)?, array(SqlType::Bytea, bounds)?];
    args.extend(key);
    Ok(Expr::Call { function: &PARTITION, args, ty: SqlType::Int4, position: 0 })
}

/// Whether the volatile part of an expression forbids it as a partition key.
pub fn is_immutable(expr: &Expr) -> bool {
    !expr.any(&mut |it| match it {
        Expr::Call { function, .. } => function.volatility != Volatility::Immutable,
        _ => false,
    })
}
