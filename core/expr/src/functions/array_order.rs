//! `array_sort`, `array_reverse`, `array_shuffle` and `array_sample`. They rearrange the first dimension, and keep its slices whole.

use super::arrays::{array_of, int4_of, special};
use super::randoms::generator;
use super::{ResultType, Scalar, TypedCall, TypedEval, Value, Volatility::Volatile};
use crate::eval::sizes::datum_bytes;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType::{self, Bool, Int4};
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use std::cmp::Ordering;

/// `array_sort` where the catalog decides the order. An array of the elements' sort keys stands before the usual arguments.
pub static SORT_BY_KEYS: Scalar = special("array_sort", |call| {
    call.rows(true, |values| sorted(&values[0], &values[1..], call.context.governor))
});

fn length(array: &ArrayValue) -> usize {
    array.dimensions.first().map_or(0, |dimension| dimension.length as usize)
}

fn slice(array: &ArrayValue, place: usize) -> &[Datum] {
    let width = array.items.len() / length(array);
    &array.items[place * width..][..width]
}

/// The slices at these places, from the same lower bound on.
fn picked(array: &ArrayValue, places: &[usize]) -> ArrayValue {
    if places.is_empty() {
        return ArrayValue::of(array.element, Vec::new());
    }
    let mut dimensions = array.dimensions.clone();
    dimensions[0].length = places.len() as u32;
    let items = places.iter().flat_map(|&place| slice(array, place)).cloned().collect();
    ArrayValue { element: array.element, dimensions, items }
}

fn sorted(keys: &Datum, args: &[Datum], governor: &Governor) -> Result<Datum> {
    let array = array_of(&args[0])?;
    governor.spend(datum_bytes(keys).saturating_mul(length(array).max(1).ilog2() as usize))?;
    let keys = array_of(keys)?;
    if keys.element == SqlType::Json && length(array) > 1 {
        return Err(Error::new(
            SqlState::UNDEFINED_FUNCTION,
            "could not identify a comparison function for type json",
        ));
    }
    let descending = args.get(1) == Some(&Datum::Bool(true));
    let nulls_first = args.get(2).map_or(descending, |flag| *flag == Datum::Bool(true));
    let compare = |(left, right): (&Datum, &Datum)| {
        // A NULL inside a slice is just its greatest value.
        let has_null = keys.dimensions.len() == 1 && (left.is_null() || right.is_null());
        let is_reversed = if has_null { nulls_first } else { descending };
        let order = left.order_as(right, keys.element);
        if is_reversed { order.reverse() } else { order }
    };
    let mut places = Vec::from_iter(0..length(array));
    places.sort_by(|&left, &right| {
        slice(keys, left)
            .iter()
            .zip(slice(keys, right))
            .map(compare)
            .find(|order| order.is_ne())
            .unwrap_or(Ordering::Equal)
    });
    Ok(Datum::Array(picked(array, &places).into()))
}

fn sort(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| sorted(&values[0], values, call.context.governor))
}

fn reverse(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| {
        let array = array_of(&values[0])?;
        Ok(Datum::Array(picked(array, &Vec::from_iter((0..length(array)).rev())).into()))
    })
}

/// `array_shuffle`, and with a count `array_sample`.
fn shuffle(call: &TypedCall<'_>) -> Result<Value> {
    let generator = generator(call.context)?;
    call.volatile_rows(&|values| {
        let array = array_of(&values[0])?;
        let mut places = Vec::from_iter(0..length(array));
        generator.repeatable(|rng| rng.shuffle(&mut places));
        let Some(count) = values.get(1) else { return Ok(Datum::Array(picked(array, &places).into())) };
        let Some(chosen) = usize::try_from(int4_of(count)?).ok().and_then(|count| places.get(..count)) else {
            let message = format!("sample size must be between 0 and {}", places.len());
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        };
        let mut sample = picked(array, chosen);
        if let Some(first) = sample.dimensions.first_mut() {
            first.lower = 1;
        }
        Ok(Datum::Array(sample.into()))
    })
}

const fn entry(name: &'static str, args: &'static [SqlType], typed: TypedEval) -> Scalar {
    Scalar::of_types(name, args, ResultType::From(|types| types[0]), typed).recent()
}

pub(super) static ENTRIES: &[Scalar] = &[
    entry("array_sort", &[SqlType::ANY_ARRAY], sort),
    entry("array_sort", &[SqlType::ANY_ARRAY, Bool], sort),
    entry("array_sort", &[SqlType::ANY_ARRAY, Bool, Bool], sort),
    entry("array_reverse", &[SqlType::ANY_ARRAY], reverse),
    entry("array_shuffle", &[SqlType::ANY_ARRAY], shuffle).changing(Volatile),
    entry("array_sample", &[SqlType::ANY_ARRAY, Int4], shuffle).changing(Volatile),
];
