//! GREATEST and LEAST of any number of values of one type. NULLs are left out; of equal values the first stays.

use super::compare::{Comparison, compare_as};
use super::{Scalar, TypedCall, Value, typed_entry};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use orrery_base::Result;
use orrery_types::SqlType::Unknown;
use orrery_types::kernels::interleave;

/// GREATEST
pub static GREATEST: Scalar = typed_entry("greatest", &[Unknown], Unknown, false, |call| {
    extreme(call, Comparison::Greater, call.args.len())
})
.variadic();

/// LEAST
pub static LEAST: Scalar =
    typed_entry("least", &[Unknown], Unknown, false, |call| extreme(call, Comparison::Less, call.args.len()))
        .variadic();

/// GREATEST of values whose order is not their own (enums): the values, then a sort key for each.
pub static GREATEST_BY: Scalar = typed_entry("greatest by", &[Unknown], Unknown, false, |call| {
    extreme(call, Comparison::Greater, call.args.len() / 2)
})
.variadic();

/// LEAST, likewise.
pub static LEAST_BY: Scalar = typed_entry("least by", &[Unknown], Unknown, false, |call| {
    extreme(call, Comparison::Less, call.args.len() / 2)
})
.variadic();

/// Of the first `count` arguments the one whose key `beats` the others; the keys are the last `count`.
fn extreme(call: &TypedCall<'_>, beats: Comparison, count: usize) -> Result<Value> {
    let is_constant = call.args.iter().all(|arg| matches!(arg, Value::Constant(_)));
    let row_count = if is_constant { 1 } else { call.row_count };
    let column = |index: usize| call.args[index].clone().into_array(row_count);
    let first_key = call.args.len() - count;
    let (mut best, mut best_key) = (column(0)?, column(first_key)?);
    for index in 1..count {
        let key = column(first_key + index)?;
        let pair = [Value::Array(key.clone()), Value::Array(best_key.clone())];
        let wins = compare_as(beats, &pair, row_count, call.types[first_key])?.into_array(row_count)?;
        let wins = wins.as_boolean();
        let is_better = |row| best_key.is_null(row) || wins.is_valid(row) && wins.value(row);
        let picks: Vec<_> = (0..row_count).map(|row| (usize::from(is_better(row)), row)).collect();
        let picked = |old: &ArrayRef, new: &ArrayRef| interleave(&[old.as_ref(), new.as_ref()], &picks);
        best_key = picked(&best_key, &key)?;
        best = if first_key == 0 { best_key.clone() } else { picked(&best, &column(index)?)? };
    }
    Ok(if is_constant { Value::Constant(best) } else { Value::Array(best) })
}
