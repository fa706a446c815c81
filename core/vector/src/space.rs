//! The distances of pgvector's operators, between stored values.

use crate::dispatch::simd;
use crate::kernels::{Element, count_bits, sum};

/// How a vector is stored. All numbers are little-endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    F32,
    F16,
    /// The dimensions as a `u32`, then a `u32` index and an `f32` for each element that is not zero, by index.
    Sparse,
    /// Eight elements in a byte, the first in its highest bit.
    Bits,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    L2,
    /// Negated, so that the nearest is the least.
    InnerProduct,
    Cosine,
    L1,
    Hamming,
    Jaccard,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    pub encoding: Encoding,
    pub metric: Metric,
}

impl Space {
    /// Both have the same dimensions. NaN for the cosine distance of a zero vector.
    pub fn distance(self, a: &[u8], b: &[u8]) -> f64 {
        match self.encoding {
            Encoding::F32 => dense(self.metric, a.as_chunks::<4>().0, b.as_chunks().0),
            Encoding::F16 => dense(self.metric, a.as_chunks::<2>().0, b.as_chunks().0),
            Encoding::Sparse => sparse(self.metric, a, b),
            Encoding::Bits => bits(self.metric, a, b),
        }
    }
}

fn dense<T: Element>(metric: Metric, a: &[T], b: &[T]) -> f64 {
    simd(
        #[inline(always)]
        || match metric {
            Metric::L2 => f64::from(sum(a, b, |a, b| (a - b) * (a - b))).sqrt(),
            Metric::InnerProduct => -f64::from(sum(a, b, |a, b| a * b)),
            Metric::Cosine => {
                cosine(sum(a, b, |a, b| a * b), sum(a, a, |a, b| a * b), sum(b, b, |a, b| a * b))
            }
            Metric::L1 | Metric::Hamming | Metric::Jaccard => f64::from(sum(a, b, |a, b| (a - b).abs())),
        },
    )
}

fn cosine(product: f32, a_squared: f32, b_squared: f32) -> f64 {
    let similarity = f64::from(product) / (f64::from(a_squared) * f64::from(b_squared)).sqrt();
    // The sign of a computed NaN differs between processors.
    if similarity.is_nan() { f64::NAN } else { 1.0 - similarity.clamp(-1.0, 1.0) }
}

fn sparse_elements(vector: &[u8]) -> impl Iterator<Item = (u32, f32)> {
    let pairs = vector.get(4..).unwrap_or_default().as_chunks::<4>().0.as_chunks::<2>().0;
    pairs.iter().map(|[index, value]| (u32::from_le_bytes(*index), value.value()))
}

fn sparse(metric: Metric, a: &[u8], b: &[u8]) -> f64 {
    let product = |a, b| sparse_sum(a, b, |a, b| a * b);
    let squared = |vector| sparse_elements(vector).map(|it| it.1 * it.1).sum();
    match metric {
        Metric::L2 => f64::from(sparse_sum(a, b, |a, b| (a - b) * (a - b))).sqrt(),
        Metric::InnerProduct => -f64::from(product(a, b)),
        Metric::Cosine => cosine(product(a, b), squared(a), squared(b)),
        Metric::L1 | Metric::Hamming | Metric::Jaccard => f64::from(sparse_sum(a, b, |a, b| (a - b).abs())),
    }
}

fn sparse_sum(a: &[u8], b: &[u8], term: impl Fn(f32, f32) -> f32) -> f32 {
    let (mut others, mut sum) = (sparse_elements(b).peekable(), 0.0);
    for (index, value) in sparse_elements(a) {
        while let Some((_, other)) = others.next_if(|it| it.0 < index) {
            sum += term(0.0, other);
        }
        sum += term(value, others.next_if(|it| it.0 == index).map_or(0.0, |it| it.1));
    }
    others.fold(sum, |sum, (_, other)| sum + term(0.0, other))
}

fn bits(metric: Metric, a: &[u8], b: &[u8]) -> f64 {
    simd(
        #[inline(always)]
        || match metric {
            Metric::Jaccard => match count_bits(a, b, |a, b| a & b) {
                0 => 1.0,
                shared => 1.0 - f64::from(shared) / f64::from(count_bits(a, b, |a, b| a | b)),
            },
            _ => count_bits(a, b, |a, b| a ^ b).into(),
        },
    )
}
