//! A compact copy of vectors, for graphs and for the centroids of an inverted file.
//!
//! Dense vectors of many dimensions have scalar quantisation: a point is a scale, a term that depends on it alone, and a signed byte for
//! each element of its difference from a common centre. Others are kept as they are.

use crate::byte_kernels::byte_product;
use crate::kernels::{Element, difference, dot, from_bytes, round_to_byte, to_bytes};
use crate::{Best, Estimate, Matrix, Metric, Rank, Space};
use orrery_base::codec::Stored;

/// With fewer, neighbours are too close for eight bits.
const QUANTIZED_DIMENSIONS_MIN: usize = 64;
const CENTRE_SAMPLE_COUNT: usize = 64;
const HEAD_BYTES: usize = 8;

#[derive(Clone)]
pub struct Points {
    space: Space,
    /// Empty if they are not quantised.
    centre: Vec<f32>,
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl Points {
    /// None yet, for vectors like these, which have `dimensions` without any padding.
    pub fn like(space: Space, sample: &[&[u8]], dimensions: usize) -> Self {
        let first = sample
            .first()
            .filter(|it| space.is_euclidean() && it.len().min(dimensions) >= QUANTIZED_DIMENSIONS_MIN);
        let rows = sample.iter().step_by(sample.len() / CENTRE_SAMPLE_COUNT + 1).map(|it| space.floats(it));
        let centre = first.map_or(Vec::new(), |it| Matrix::of(space.floats(it).len(), rows).medians());
        Points { space, centre, bytes: Vec::new(), ends: Vec::new() }
    }

    pub(crate) fn emptied(&self) -> Self {
        Points { space: self.space, centre: self.centre.clone(), bytes: Vec::new(), ends: Vec::new() }
    }

    pub fn count(&self) -> usize {
        self.ends.len()
    }

    pub fn memory_bytes(&self) -> usize {
        self.bytes.len() + 8 * self.ends.len() + 4 * self.centre.len()
    }

    pub fn encode(&self, vector: &[u8]) -> Vec<u8> {
        if self.centre.is_empty() {
            return vector.to_vec();
        }
        let residual = difference(&self.space.floats(vector), &self.centre);
        let scale = f32::from_bits(residual.iter().map(|it| it.abs().to_bits()).max().unwrap_or(0))
            .max(1e-30)
            / 127.0;
        let term = match self.space.metric {
            Metric::InnerProduct => -dot(&self.centre, &residual) - dot(&self.centre, &self.centre) / 2.0,
            _ => dot(&residual, &residual),
        };
        let mut point = to_bytes(&[scale, term]);
        point.extend(residual.iter().map(|it| round_to_byte(it / scale)));
        point.resize(HEAD_BYTES + self.centre.len(), 0);
        point
    }

    /// Adds what [`Points::encode`] gave.
    pub fn push(&mut self, point: &[u8]) {
        self.bytes.extend_from_slice(point);
        self.ends.push(self.bytes.len());
    }

    #[inline]
    pub fn get(&self, number: usize) -> &[u8] {
        match self.centre.len() {
            0 => &self.bytes[number.checked_sub(1).map_or(0, |it| self.ends[it])..self.ends[number]],
            dimensions => &self.bytes[number * (HEAD_BYTES + dimensions)..][..HEAD_BYTES + dimensions],
        }
    }

    /// The approximate [`Space::score`] of two points.
    pub(crate) fn score(&self, a: &[u8], b: &[u8]) -> f32 {
        if self.centre.is_empty() {
            return self.space.score(self.space.distance(a, b));
        }
        let ((a_scale, a_term, a), (b_scale, b_term, b)) = (parts(a), parts(b));
        let weight = if self.space.metric == Metric::InnerProduct { 1.0 } else { 2.0 };
        a_term + b_term - weight * a_scale * b_scale * byte_product(a, b) as f32
    }

    pub(crate) fn estimate(&self, a: &[u8], b: &[u8]) -> Estimate {
        let score = self.score(a, b);
        if self.centre.is_empty() {
            return Estimate { score, deviation: 0.0 };
        }
        // Rounding has a variance of 1/12, and the product counts twice.
        let ((a_scale, _, a), (b_scale, _, b)) = (parts(a), parts(b));
        Estimate {
            score,
            deviation: a_scale
                * b_scale
                * ((byte_product(a, a) as f32 + byte_product(b, b) as f32) / 3.0).sqrt(),
        }
    }

    /// The numbers of the `count` nearest, in order, by a scan of all.
    pub fn nearest(&self, vector: &[u8], count: usize) -> Vec<usize> {
        let (point, mut best) = (self.encode(vector), Best::new(count));
        (0..self.count()).for_each(|it| best.offer(Rank::of(self.score(&point, self.get(it))), || it));
        best.into_sorted().into_iter().map(|it| it.1).collect()
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        (self.centre.len(), self.ends.clone()).put(out);
        out.extend(to_bytes(&self.centre));
        out.extend_from_slice(&self.bytes);
    }

    pub(crate) fn take(space: Space, input: &mut &[u8]) -> Option<Self> {
        let (dimensions, ends): (usize, Vec<usize>) = Stored::take(input)?;
        let centre = from_bytes(input.split_off(..dimensions.checked_mul(4)?)?);
        let bytes = input.split_off(..ends.last().copied().unwrap_or(0))?.to_vec();
        let is_sound = ends.is_sorted()
            && (dimensions == 0 || ends.len().checked_mul(HEAD_BYTES + dimensions) == Some(bytes.len()));
        is_sound.then_some(Points { space, centre, bytes, ends })
    }
}

#[inline]
fn parts(point: &[u8]) -> (f32, f32, &[u8]) {
    let (head, elements) = point.split_at(HEAD_BYTES);
    let head = head.as_chunks::<4>().0;
    (head[0].value(), head[1].value(), elements)
}
