//! Sums over pairs of vectors. Element `i` goes to lane `i % 16`, and the lanes are added as a balanced tree.

use orrery_base::prefetch::Ahead;
use orrery_base::simd::simd;

pub(crate) const LANE_COUNT: usize = 16;

/// A stored form of a float.
pub(crate) trait Element: Copy + Default {
    fn value(self) -> f32;
}

impl Element for f32 {
    #[inline(always)]
    fn value(self) -> f32 {
        self
    }
}

impl Element for [u8; 4] {
    #[inline(always)]
    fn value(self) -> f32 {
        f32::from_le_bytes(self)
    }
}

/// A finite 16-bit float. Unlike the `half` crate's conversion, this has no branch, so it vectorises.
impl Element for [u8; 2] {
    #[inline(always)]
    fn value(self) -> f32 {
        const SUBNORMAL_UNIT: f32 = 1.0 / (1 << 24) as f32;
        let bits = u32::from(u16::from_le_bytes(self));
        let size = bits & 0x7fff;
        let (subnormal, normal) =
            ((size as i32 as f32 * SUBNORMAL_UNIT).to_bits(), (size << 13).wrapping_add(112 << 23));
        f32::from_bits((bits & 0x8000) << 16 | if size < 0x400 { subnormal } else { normal })
    }
}

/// The sum of `term` over the pairs of elements.
#[inline(always)]
pub(crate) fn sum<A: Element, B: Element>(a: &[A], b: &[B], term: impl Fn(f32, f32) -> f32) -> f32 {
    sum_prefetching(a, b, Ahead::default(), term)
}

/// [`sum`], which asks for a part of `ahead` in each round, so that a scan computes while it waits for memory.
#[inline(always)]
pub(crate) fn sum_prefetching<A: Element, B: Element>(
    a: &[A],
    b: &[B],
    ahead: Ahead,
    term: impl Fn(f32, f32) -> f32,
) -> f32 {
    let ((a, a_rest), (b, b_rest)) = (a.as_chunks::<LANE_COUNT>(), b.as_chunks::<LANE_COUNT>());
    let mut lanes = [0.0; LANE_COUNT];
    for (round, (a, b)) in a.iter().zip(b).enumerate() {
        ahead.ask_at(round * size_of_val(a));
        // All loads come before the first store. Otherwise the loop is vectorised only where the compiler happens to prove that they do not alias.
        let mut terms = [0.0; LANE_COUNT];
        for lane in 0..LANE_COUNT {
            terms[lane] = term(a[lane].value(), b[lane].value());
        }
        for lane in 0..LANE_COUNT {
            lanes[lane] += terms[lane];
        }
    }
    for ((lane, a), b) in lanes.iter_mut().zip(a_rest).zip(b_rest) {
        *lane += term(a.value(), b.value());
    }
    total(&lanes)
}

/// Inlined, it makes the compiler choose narrow registers for the loop before it.
#[inline(never)]
pub(crate) fn total(lanes: &[f32; LANE_COUNT]) -> f32 {
    let four: [f32; 4] =
        std::array::from_fn(|it| (lanes[it] + lanes[it + 8]) + (lanes[it + 4] + lanes[it + 12]));
    (four[0] + four[2]) + (four[1] + four[3])
}

pub fn dot(a: &[f32], b: &[f32]) -> f32 {
    simd(
        #[inline(always)]
        || sum(a, b, |a, b| a * b),
    )
}

pub fn l2_squared(a: &[f32], b: &[f32]) -> f32 {
    simd(
        #[inline(always)]
        || sum(a, b, |a, b| (a - b) * (a - b)),
    )
}

/// Scales to length 1, unless it is too short for that.
pub fn normalize(vector: &mut [f32]) {
    let factor = 1.0 / dot(vector, vector).sqrt();
    if factor.is_finite() {
        vector.iter_mut().for_each(|it| *it *= factor);
    }
}

pub fn difference(a: &[f32], b: &[f32]) -> Vec<f32> {
    a.iter().zip(b).map(|(a, b)| a - b).collect()
}

pub fn to_bytes(floats: &[f32]) -> Vec<u8> {
    floats.iter().flat_map(|it| it.to_le_bytes()).collect()
}

pub fn from_bytes(bytes: &[u8]) -> Vec<f32> {
    bytes.as_chunks::<4>().0.iter().map(|it| it.value()).collect()
}

/// The nearest integer modulo 256, for a float of less than 2^22. Unlike a cast it vectorises.
#[inline(always)]
pub(crate) fn round_to_byte(value: f32) -> u8 {
    (value + 12_582_912.0).to_bits() as u8
}

/// The number of bits that are set in `combine` of the pairs of words.
#[inline(always)]
pub(crate) fn count_bits(a: &[u8], b: &[u8], combine: impl Fn(u64, u64) -> u64) -> u32 {
    let ((a, a_rest), (b, b_rest)) = (a.as_chunks::<8>(), b.as_chunks::<8>());
    let mut count = 0;
    for (a, b) in a.iter().zip(b) {
        count += combine(u64::from_le_bytes(*a), u64::from_le_bytes(*b)).count_ones();
    }
    for (a, b) in a_rest.iter().zip(b_rest) {
        count += combine((*a).into(), (*b).into()).count_ones();
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_finite_half_is_converted_exactly() {
        for half in (0..=u16::MAX).map(half::f16::from_bits).filter(|it| it.is_finite()) {
            assert_eq!(half.to_le_bytes().value().to_bits(), half.to_f32().to_bits());
        }
    }

    #[test]
    fn the_order_of_a_sum_does_not_depend_on_the_instruction_set() {
        let values: Vec<f32> = (1..400).map(|it| 1.0 / it as f32 - 0.01).collect();
        for length in 0..200 {
            let (a, b, mut lanes) = (&values[..length], &values[199..][..length], [0.0; LANE_COUNT]);
            (0..length).for_each(|it| lanes[it % LANE_COUNT] += std::hint::black_box(a[it] * b[it]));
            assert_eq!(dot(a, b).to_bits(), total(&lanes).to_bits());
        }
    }
}
