//! pgvector's functions and operators.

use super::{Availability, Extension, Member};
use crate::functions::aggregates::vectors::Mean;
use crate::functions::arithmetic::{float_overflow, float_underflow};
use crate::functions::compare::{Comparison, compare_as};
use crate::functions::extras::array_type;
use crate::functions::kernel::{Row, datums};
use crate::functions::vector_casts::from_vector;
use crate::functions::{Scalar, TypedCall, TypedEval, Value, typed_entry};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType::{self, Bool, Bytea, Float4, Float8, Int4, Numeric};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::CatalogFormat;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::vector::{VectorKind, encode_sparse, invalid, sparse_entries};
use orrery_vector::{Encoding, Metric, Space};

pub(super) static EXTENSION: Extension = Extension {
    availability: Availability::Created(CatalogFormat::V4),
    members: &[
        Member::Vector(VectorKind::Full),
        Member::Vector(VectorKind::Half),
        Member::Vector(VectorKind::Sparse),
    ],
    scalars: &ENTRIES,
    ..Extension::new("vector", "0.8.1", "pgvector's types, distances and nearest-neighbor indexes")
};

pub const FULL: SqlType = VectorKind::Full.ty();
pub const HALF: SqlType = VectorKind::Half.ty();
pub const SPARSE: SqlType = VectorKind::Sparse.ty();
const BIT: SqlType = SqlType::TextBacked(TextBacked::Bit(None));
const REALS: SqlType = array_type(Float4);
const DOUBLES: SqlType = array_type(Float8);
const INTEGERS: SqlType = array_type(Int4);
const NUMERICS: SqlType = array_type(Numeric);

pub const fn encoding(kind: VectorKind) -> Encoding {
    match kind {
        VectorKind::Full => Encoding::F32,
        VectorKind::Half => Encoding::F16,
        VectorKind::Sparse => Encoding::Sparse,
    }
}

/// A bit string's text as bytes, the first bit highest.
pub fn packed_bits(bits: &str) -> Vec<u8> {
    let byte = |bits: &[u8]| bits.iter().fold(0, |byte, bit| byte << 1 | bit & 1) << (8 - bits.len());
    bits.as_bytes().chunks(8).map(byte).collect()
}

/// Computes each row. `f` gets the kind of the first vector among the arguments and the result.
fn each(call: &TypedCall<'_>, f: impl Fn(VectorKind, &Row<'_>) -> Result<Datum>) -> Result<Value> {
    let found = call.types.iter().chain([&call.result]).find_map(|it| it.vector());
    let kind = found.map_or(VectorKind::Full, |it| it.0);
    datums(call.args, call.row_count, call.result, |row| f(kind, row))
}

fn distance(call: &TypedCall<'_>, metric: Metric, finish: fn(f64) -> f64) -> Result<Value> {
    each(call, |kind, row| {
        let (a, b) = (row.bytes(0)?, row.bytes(1)?);
        kind.check_same_dimensions(a, b)?;
        Ok(finish(Space { encoding: encoding(kind), metric }.distance(a, b)).into())
    })
}

fn bit_distance(call: &TypedCall<'_>, metric: Metric) -> Result<Value> {
    datums(call.args, call.row_count, Float8, |row| {
        let (a, b) = (row.text(0)?, row.text(1)?);
        if a.len() != b.len() {
            return Err(invalid(format!("different bit lengths {} and {}", a.len(), b.len())));
        }
        Ok(Space { encoding: Encoding::Bits, metric }.distance(&packed_bits(a), &packed_bits(b)).into())
    })
}

const L2: TypedEval = |call| distance(call, Metric::L2, |it| it);
// The sum under the root was an f32, so rounding gives it back.
const L2_SQUARED: TypedEval = |call| distance(call, Metric::L2, |it| f64::from((it * it) as f32));
const L1: TypedEval = |call| distance(call, Metric::L1, |it| it);
const COSINE: TypedEval = |call| distance(call, Metric::Cosine, |it| it);
const PRODUCT: TypedEval = |call| distance(call, Metric::InnerProduct, |it| 0.0 - it);
const NEGATIVE_PRODUCT: TypedEval = |call| distance(call, Metric::InnerProduct, |it| it);
const SPHERICAL: TypedEval =
    |call| distance(call, Metric::InnerProduct, |it| libm::acos(-it.clamp(-1.0, 1.0)) / std::f64::consts::PI);

fn elementwise(kind: VectorKind, a: &[u8], b: &[u8], f: impl Fn(f32, f32) -> Result<f32>) -> Result<Vec<u8>> {
    kind.check_same_dimensions(a, b)?;
    let mut elements = kind.elements(a);
    for (a, b) in elements.iter_mut().zip(kind.elements(b)) {
        *a = kind.rounded(f(*a, b)?);
        if a.is_infinite() {
            return Err(float_overflow());
        }
    }
    kind.encode(&elements)
}

pub(in crate::functions) fn add(kind: VectorKind, a: &[u8], b: &[u8]) -> Result<Vec<u8>> {
    elementwise(kind, a, b, |a, b| Ok(a + b))
}

fn plus(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| add(kind, row.bytes(0)?, row.bytes(1)?).map(Datum::from))
}

fn minus(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| elementwise(kind, row.bytes(0)?, row.bytes(1)?, |a, b| Ok(a - b)).map(Datum::from))
}

fn times(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| {
        let product = |a: f32, b: f32| {
            if kind.rounded(a * b) == 0.0 && a != 0.0 && b != 0.0 {
                Err(float_underflow())
            } else {
                Ok(a * b)
            }
        };
        elementwise(kind, row.bytes(0)?, row.bytes(1)?, product).map(Datum::from)
    })
}

fn concatenate(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| {
        let value = [row.bytes(0)?, row.bytes(1)?].concat();
        kind.check_dimensions(kind.dimensions(&value) as i64).map(|()| value.into())
    })
}

fn dimensions(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| Ok(Datum::Int4(kind.dimensions(row.bytes(0)?) as i32)))
}

fn length(elements: &[f32]) -> f64 {
    elements.iter().fold(0.0, |sum: f64, it| sum + f64::from(*it) * f64::from(*it)).sqrt()
}

fn norm(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| Ok(length(&kind.elements(row.bytes(0)?)).into()))
}

fn normalize(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| {
        let value = row.bytes(0)?;
        let elements = kind.elements(value);
        let length = length(&elements);
        let scaled =
            elements.into_iter().map(|it| if length > 0.0 { (f64::from(it) / length) as f32 } else { 0.0 });
        Ok(Datum::from(match kind {
            VectorKind::Sparse => encode_sparse(
                kind.dimensions(value) as i64,
                sparse_entries(value).map(|it| it.0).zip(scaled),
            )?,
            _ => kind.encode(&Vec::from_iter(scaled))?,
        }))
    })
}

fn quantize(call: &TypedCall<'_>) -> Result<Value> {
    let bit = |element: f32| if element > 0.0 { '1' } else { '0' };
    each(call, |kind, row| Ok(String::from_iter(kind.elements(row.bytes(0)?).into_iter().map(bit)).into()))
}

/// Like `substring`, it leaves out the positions that the vector lacks.
fn subvector(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| {
        let (elements, start) = (kind.elements(row.bytes(0)?), i64::from(row.i32(1)?) - 1);
        let within = |place: i64| place.clamp(0, elements.len() as i64) as usize;
        let range = within(start)..within(start + i64::from(row.i32(2)?));
        kind.encode(elements.get(range).unwrap_or_default()).map(Datum::from)
    })
}

fn compare(call: &TypedCall<'_>, op: Comparison) -> Result<Value> {
    compare_as(op, call.args, call.row_count, call.types[0])
}

fn order(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| Ok(Datum::Int4(kind.key(row.bytes(0)?).cmp(&kind.key(row.bytes(1)?)) as i32)))
}

fn send(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| {
        let mut out = Vec::new();
        kind.send(row.bytes(0)?, &mut out);
        Ok(out.into())
    })
}

/// A cast as a function of the value, the type modifier, and whether it is explicit.
fn cast(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| {
        let modifier = u32::try_from(row.i32(1)?).ok().and_then(std::num::NonZeroU32::new);
        let to = call.result.vector().map_or(call.result, |it| SqlType::Vector(it.0, modifier));
        match call.types[0] {
            SqlType::Array(_) => kind.fit(&kind.encode_array(&row.array(0)?)?, modifier),
            _ => from_vector(row.bytes(0)?, kind, to, true),
        }
    })
}

fn state(array: &ArrayValue, kind: VectorKind, step: &str) -> Result<Mean> {
    let numbers =
        array.items.iter().map(|it| if let Datum::Float8(number) = it { Some(*number) } else { None });
    match (numbers.collect::<Option<Vec<_>>>().as_deref(), array.dimensions.len()) {
        (Some([count, sums @ ..]), 1) => Ok(Mean { count: *count, sums: sums.to_vec() }),
        // pgvector raises XX000, which here would mean a bug.
        _ => Err(Error::new(
            SqlState::INVALID_PARAMETER_VALUE,
            format!("{}_{step}: expected state array", kind.name()),
        )),
    }
}

fn merged(mut state: Mean, other: Mean) -> Result<Datum> {
    VectorKind::Full.check_dimensions(state.sums.len().max(1) as i64)?;
    state.include(other)?;
    VectorKind::Full.check_dimensions(state.sums.len().max(1) as i64)?;
    let items = [state.count].into_iter().chain(state.sums).map(Datum::Float8).collect();
    Ok(Datum::Array(ArrayValue::of(Float8, items).into()))
}

fn accumulate(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| merged(state(&row.array(0)?, kind, "accum")?, Mean::of(kind, row.bytes(1)?)))
}

fn combine(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| {
        merged(state(&row.array(0)?, kind, "combine")?, state(&row.array(1)?, kind, "combine")?)
    })
}

fn average(call: &TypedCall<'_>) -> Result<Value> {
    each(call, |kind, row| state(&row.array(0)?, kind, "avg")?.value(kind))
}

/// A table with the rows `[names] (arguments) => result, implementation;`.
macro_rules! table {
    ($([$($name:expr),*] $args:tt => $result:expr, $eval:expr;)*) => {
        &[$($(typed_entry($name, table!(@args $args), $result, true, $eval),)*)*]
    };
    (@args ($($arg:expr),*)) => { &[$($arg),*] };
}

macro_rules! of_any {
    ($ty:expr, $name:literal) => {
        table! {
            ["<->", "l2_distance"] ($ty, $ty) => Float8, L2;
            ["<=>", "cosine_distance"] ($ty, $ty) => Float8, COSINE;
            ["<+>", "l1_distance"] ($ty, $ty) => Float8, L1;
            ["<#>", concat!($name, "_negative_inner_product")] ($ty, $ty) => Float8, NEGATIVE_PRODUCT;
            ["inner_product"] ($ty, $ty) => Float8, PRODUCT;
            [concat!($name, "_l2_squared_distance")] ($ty, $ty) => Float8, L2_SQUARED;
            ["l2_normalize"] ($ty) => $ty, normalize;
            ["=", concat!($name, "_eq")] ($ty, $ty) => Bool, |call| compare(call, Comparison::Equal);
            ["<>", concat!($name, "_ne")] ($ty, $ty) => Bool, |call| compare(call, Comparison::NotEqual);
            ["<", concat!($name, "_lt")] ($ty, $ty) => Bool, |call| compare(call, Comparison::Less);
            ["<=", concat!($name, "_le")] ($ty, $ty) => Bool, |call| compare(call, Comparison::LessEqual);
            [">", concat!($name, "_gt")] ($ty, $ty) => Bool, |call| compare(call, Comparison::Greater);
            [">=", concat!($name, "_ge")] ($ty, $ty) => Bool, |call| compare(call, Comparison::GreaterEqual);
            [concat!($name, "_cmp")] ($ty, $ty) => Int4, order;
            [concat!($name, "_send")] ($ty) => Bytea, send;
            [$name] ($ty, Int4, Bool) => $ty, cast;
            [concat!("array_to_", $name)] (INTEGERS, Int4, Bool) => $ty, cast;
            [concat!("array_to_", $name)] (REALS, Int4, Bool) => $ty, cast;
            [concat!("array_to_", $name)] (DOUBLES, Int4, Bool) => $ty, cast;
            [concat!("array_to_", $name)] (NUMERICS, Int4, Bool) => $ty, cast;
        }
    };
}

macro_rules! of_dense {
    ($ty:expr, $name:literal) => {
        table! {
            ["+", concat!($name, "_add")] ($ty, $ty) => $ty, plus;
            ["-", concat!($name, "_sub")] ($ty, $ty) => $ty, minus;
            ["*", concat!($name, "_mul")] ($ty, $ty) => $ty, times;
            ["||", concat!($name, "_concat")] ($ty, $ty) => $ty, concatenate;
            ["vector_dims"] ($ty) => Int4, dimensions;
            ["binary_quantize"] ($ty) => BIT, quantize;
            ["subvector"] ($ty, Int4, Int4) => $ty, subvector;
            [concat!($name, "_spherical_distance")] ($ty, $ty) => Float8, SPHERICAL;
            [concat!($name, "_accum")] (DOUBLES, $ty) => DOUBLES, accumulate;
            [concat!($name, "_combine")] (DOUBLES, DOUBLES) => DOUBLES, combine;
            [concat!($name, "_avg")] (DOUBLES) => $ty, average;
            [concat!($name, "_to_float4")] ($ty, Int4, Bool) => REALS, cast;
            [concat!($name, "_to_sparsevec")] ($ty, Int4, Bool) => SPARSE, cast;
            [concat!("sparsevec_to_", $name)] (SPARSE, Int4, Bool) => $ty, cast;
        }
    };
}

static ENTRIES: [&[Scalar]; 6] = [
    of_any!(FULL, "vector"),
    of_any!(HALF, "halfvec"),
    of_any!(SPARSE, "sparsevec"),
    of_dense!(FULL, "vector"),
    of_dense!(HALF, "halfvec"),
    table! {
        ["vector_norm"] (FULL) => Float8, norm;
        ["l2_norm"] (HALF) => Float8, norm;
        ["l2_norm"] (SPARSE) => Float8, norm;
        ["vector_to_halfvec"] (FULL, Int4, Bool) => HALF, cast;
        ["halfvec_to_vector"] (HALF, Int4, Bool) => FULL, cast;
        ["<~>", "hamming_distance"] (BIT, BIT) => Float8, |call| bit_distance(call, Metric::Hamming);
        ["<%>", "jaccard_distance"] (BIT, BIT) => Float8, |call| bit_distance(call, Metric::Jaccard);
    },
];
