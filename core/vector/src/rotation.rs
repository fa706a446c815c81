//! A pseudo-random rotation in O(n log n), which spreads a vector's length evenly over its elements. Stored codes depend on it.

use orrery_base::hash::hash64;
use orrery_base::simd::simd;

const ROUND_COUNT: usize = 4;

/// Each round flips signs, takes the Hadamard transform of the first or the last 2^k elements, and mixes the two halves.
pub struct Rotation {
    signs: Vec<f32>,
}

impl Rotation {
    pub fn new(dimensions: usize) -> Self {
        let words = (0..ROUND_COUNT * dimensions.div_ceil(64)).map(|it| hash64(it as u64, b"rotation"));
        Rotation {
            signs: words
                .flat_map(|word| (0..64).map(move |bit| [1.0, -1.0][(word >> bit & 1) as usize]))
                .collect(),
        }
    }

    /// Those of rotated vectors: a multiple of 64.
    pub fn dimensions(&self) -> usize {
        self.signs.len() / ROUND_COUNT
    }

    pub fn apply(&self, mut vector: Vec<f32>) -> Vec<f32> {
        let length = self.dimensions();
        let power = 1 << length.ilog2();
        vector.reserve_exact(length.saturating_sub(vector.len()));
        vector.resize(length, 0.0);
        simd(
            #[inline(always)]
            || {
                for (round, signs) in self.signs.chunks_exact(length).enumerate() {
                    vector
                        .iter_mut()
                        .zip(signs)
                        .for_each(|(it, sign)| *it *= sign * std::f32::consts::FRAC_1_SQRT_2);
                    hadamard(&mut vector[round % 2 * (length - power)..][..power]);
                    butterfly(&mut vector);
                }
            },
        );
        vector
    }
}

#[inline(always)]
fn hadamard(values: &mut [f32]) {
    let factor = 1.0 / (values.len() as f32).sqrt();
    for eight in values.as_chunks_mut::<8>().0 {
        for _ in 0..3 {
            let [a, b, c, d, e, f, g, h] = *eight;
            *eight = [a + b, c + d, e + f, g + h, a - b, c - d, e - f, g - h];
        }
        eight.iter_mut().for_each(|it| *it *= factor);
    }
    for level in 4..=values.len().ilog2() {
        for part in values.chunks_exact_mut(1 << level) {
            butterfly(part);
        }
    }
}

#[inline(always)]
fn butterfly(values: &mut [f32]) {
    let eights = values.as_chunks_mut::<8>().0;
    let (low, high) = eights.split_at_mut(eights.len() / 2);
    for (low, high) in low.iter_mut().zip(high) {
        (*low, *high) =
            (std::array::from_fn(|it| low[it] + high[it]), std::array::from_fn(|it| low[it] - high[it]));
    }
}
