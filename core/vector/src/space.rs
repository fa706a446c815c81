//! The distances of pgvector's operators, between stored values.

use crate::kernels::{Element, count_bits, dot, normalize, sum, sum_prefetching};
use orrery_base::prefetch::Ahead;
use orrery_base::simd::simd;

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
            Encoding::F32 => dense(self.metric, a.as_chunks::<4>().0, b.as_chunks().0, Ahead::default()),
            Encoding::F16 => dense(self.metric, a.as_chunks::<2>().0, b.as_chunks().0, Ahead::default()),
            Encoding::Sparse => sparse(self.metric, a, b),
            Encoding::Bits => bits(self.metric, a, b),
        }
    }

    /// Whether its distance follows from dot products of dense floats.
    pub fn is_euclidean(self) -> bool {
        matches!(self.encoding, Encoding::F32 | Encoding::F16) && self.metric != Metric::L1
    }

    /// False for a vector whose distance to every other is NaN.
    pub fn has_distances(self, vector: &[u8]) -> bool {
        self.metric != Metric::Cosine || !self.distance(vector, vector).is_nan()
    }

    /// A distance in the unit of [`Estimate`], which is the squared distance of [`Space::floats`] where that has the same order.
    pub fn score(self, distance: f64) -> f32 {
        match self.metric {
            Metric::L2 => (distance * distance) as f32,
            Metric::Cosine => (2.0 * distance) as f32,
            _ => distance as f32,
        }
    }

    /// The elements of a dense vector, at length 1 for the cosine distance. Huge ones are cut, so that no sum of squares overflows.
    pub fn floats(self, vector: &[u8]) -> Vec<f32> {
        let mut floats = self.elements(vector);
        floats.iter_mut().for_each(|it| *it = it.clamp(-1e15, 1e15));
        if self.metric == Metric::Cosine {
            normalize(&mut floats);
        }
        floats
    }

    pub(crate) fn elements(self, vector: &[u8]) -> Vec<f32> {
        match self.encoding {
            Encoding::F32 => vector.as_chunks::<4>().0.iter().map(|it| it.value()).collect(),
            Encoding::F16 => vector.as_chunks::<2>().0.iter().map(|it| it.value()).collect(),
            Encoding::Bits => vector
                .iter()
                .flat_map(|byte| (0..8).rev().map(move |bit| f32::from(byte >> bit & 1)))
                .collect(),
            Encoding::Sparse => Vec::new(),
        }
    }
}

/// An approximate [`Space::score`].
#[derive(Clone, Copy, Debug)]
pub struct Estimate {
    pub score: f32,
    /// The standard deviation of its error.
    pub deviation: f32,
}

/// A vector that is compared with many others.
#[derive(Clone)]
pub struct Query {
    space: Space,
    bytes: Vec<u8>,
    /// The elements and the sum of their squares, for the cosine distance.
    floats: Vec<f32>,
    squared: f32,
}

impl Query {
    pub fn new(space: Space, vector: &[u8]) -> Self {
        let floats = if space.metric == Metric::Cosine { space.elements(vector) } else { Vec::new() };
        Query { space, bytes: vector.to_vec(), squared: dot(&floats, &floats), floats }
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// As [`Space::distance`]; `None` for a vector of other dimensions.
    pub fn distance(&self, vector: &[u8]) -> Option<f64> {
        self.distance_prefetching(vector, Ahead::default())
    }

    /// [`Query::distance`] in a scan, whose later vector is in `ahead`.
    pub fn distance_prefetching(&self, vector: &[u8], ahead: Ahead) -> Option<f64> {
        let fits = match self.space.encoding {
            Encoding::Sparse => vector.get(..4) == self.bytes.get(..4),
            _ => vector.len() == self.bytes.len(),
        };
        fits.then(|| match (self.space.metric, self.space.encoding) {
            (Metric::Cosine, Encoding::F32) => self.cosine(vector.as_chunks::<4>().0, ahead),
            (Metric::Cosine, Encoding::F16) => self.cosine(vector.as_chunks::<2>().0, ahead),
            (metric, Encoding::F32) => {
                dense(metric, vector.as_chunks::<4>().0, self.bytes.as_chunks().0, ahead)
            }
            (metric, Encoding::F16) => {
                dense(metric, vector.as_chunks::<2>().0, self.bytes.as_chunks().0, ahead)
            }
            _ => self.space.distance(vector, &self.bytes),
        })
    }

    fn cosine<T: Element>(&self, vector: &[T], ahead: Ahead) -> f64 {
        simd(
            #[inline(always)]
            || {
                cosine(
                    sum_prefetching(vector, &self.floats, ahead, |a, b| a * b),
                    sum(vector, vector, |a, b| a * b),
                    self.squared,
                )
            },
        )
    }
}

fn dense<T: Element>(metric: Metric, a: &[T], b: &[T], ahead: Ahead) -> f64 {
    simd(
        #[inline(always)]
        || match metric {
            Metric::L2 => f64::from(sum_prefetching(a, b, ahead, |a, b| (a - b) * (a - b))).sqrt(),
            Metric::InnerProduct => -f64::from(sum_prefetching(a, b, ahead, |a, b| a * b)),
            Metric::Cosine => {
                cosine(sum(a, b, |a, b| a * b), sum(a, a, |a, b| a * b), sum(b, b, |a, b| a * b))
            }
            Metric::L1 | Metric::Hamming | Metric::Jaccard => {
                f64::from(sum_prefetching(a, b, ahead, |a, b| (a - b).abs()))
            }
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
