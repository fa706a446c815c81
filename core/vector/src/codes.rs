//! Codes of one bit a dimension for the residuals of an inverted file: RaBitQ (Gao and Long, 2024), or product quantisation.
//!
//! A code stands for a direction `s` near the residual `r`. For any `v`, `<v, s> |r|² / <s, r>` estimates `<v, r>` without bias, and its
//! variance follows from the angle between `s` and `r`. A code ends in three floats: the estimate's offset, factor and deviation.

use crate::byte_kernels::{COLUMN_COUNT_MAX, Column, Tables, table_sums};
use crate::kernels::{Element, count_bits, difference, dot, l2_squared, normalize, round_to_byte};
use crate::{Centroids, Estimate, Matrix};
use orrery_base::prefetch::prefetch_bytes;
use orrery_base::simd::simd;

const FACTOR_BYTES: usize = 12;
/// A query has five bits a dimension. This step, in standard deviations, has the least error for a normal distribution.
const QUERY_STEP: f32 = 0.188;
const QUERY_LEVEL_MAX: f32 = 31.0;
const BLOCK_COUNT: usize = size_of::<Column>();

/// Of product quantisation: 256 words for each eight dimensions.
pub struct Codebook(Vec<Centroids>);

impl Codebook {
    pub const WORD_DIMENSIONS: usize = 8;
    pub const WORD_COUNT: usize = 256;

    /// All words of the first eight dimensions, then those of the next.
    pub fn new(words: &[f32]) -> Self {
        let (parts, _) = words.as_chunks::<{ Self::WORD_COUNT * Self::WORD_DIMENSIONS }>();
        Codebook(
            parts
                .iter()
                .map(|it| Centroids::new(Matrix { dimensions: Self::WORD_DIMENSIONS, values: it.to_vec() }))
                .collect(),
        )
    }
}

/// Works on rotated vectors.
pub struct Quantizer {
    /// Scores are negated dot products; otherwise squared distances.
    pub is_inner_product: bool,
    /// `None` for RaBitQ, whose code is the residual's signs.
    pub codebook: Option<Codebook>,
}

impl Quantizer {
    pub fn code_bytes(dimensions: usize) -> usize {
        dimensions / 8 + FACTOR_BYTES
    }

    pub fn encode(&self, vector: &[f32], centroid: &[f32], code: &mut Vec<u8>) {
        let residual = difference(vector, centroid);
        let direction = self.encode_direction(&residual, code);
        let (square, weight) = (dot(&residual, &residual), if self.is_inner_product { 1.0 } else { 2.0 });
        let factor = Some(square / dot(&direction, &residual)).filter(|it| it.is_finite()).unwrap_or(0.0);
        let variance =
            (factor * factor * dot(&direction, &direction) - square).abs() / (vector.len() - 1) as f32;
        let offset = match self.codebook {
            _ if self.is_inner_product => 0.0,
            // Its tables are of the query itself, not of the query's residual.
            Some(_) => square + weight * factor * dot(&direction, centroid),
            None => square,
        };
        code.extend(
            [offset, weight * factor, weight * variance.sqrt()].iter().flat_map(|it| it.to_le_bytes()),
        );
    }

    fn encode_direction(&self, residual: &[f32], code: &mut Vec<u8>) -> Vec<f32> {
        let mut direction = residual.to_vec();
        let Some(Codebook(parts)) = &self.codebook else {
            let signs =
                |eight: &[f32; 8]| (0..8).fold(0, |byte, bit| byte | u8::from(eight[bit] > 0.0) << bit);
            code.extend(residual.as_chunks().0.iter().map(signs));
            direction.iter_mut().for_each(|it| *it = if *it > 0.0 { 1.0 } else { -1.0 });
            return direction;
        };
        normalize(&mut direction);
        let (pieces, _) = direction.as_chunks_mut::<{ Codebook::WORD_DIMENSIONS }>();
        for (part, words) in pieces.iter_mut().zip(parts) {
            let word = words.assign(part, None)[0];
            code.push(word as u8);
            part.copy_from_slice(words.matrix().row(word));
        }
        direction
    }

    pub fn estimator(&self, query: Vec<f32>) -> Estimator {
        let (pieces, _) = query.as_chunks::<{ Codebook::WORD_DIMENSIONS }>();
        let parts = self.codebook.iter().flat_map(|it| &it.0).zip(pieces);
        let table = |(words, part): (&Centroids, &[f32; Codebook::WORD_DIMENSIONS])| {
            std::array::from_fn(|word| words.matrix().row(word).iter().zip(part).map(|(a, b)| a * b).sum())
        };
        Estimator {
            is_inner_product: self.is_inner_product,
            tables: parts.map(table).collect(),
            level_tables: vec![Tables::default(); query.len() / 8],
            query,
        }
    }
}

/// The codes of a list, transposed in blocks of 32.
pub struct Codes {
    count: usize,
    /// Of one code, without its floats.
    byte_count: usize,
    columns: Vec<Column>,
    /// For each block: offsets, factors, deviations, and how many bits are set.
    floats: Vec<[[f32; BLOCK_COUNT]; 4]>,
}

impl Codes {
    /// Each has [`Quantizer::code_bytes`].
    pub fn new(dimensions: usize, codes: &[&[u8]]) -> Self {
        let (byte_count, block_count) = (dimensions / 8, codes.len().div_ceil(BLOCK_COUNT));
        let (mut columns, mut floats) =
            (vec![Column::default(); block_count * byte_count], vec![[[0.0; BLOCK_COUNT]; 4]; block_count]);
        for (number, code) in codes.iter().enumerate() {
            let (block, lane, (bits, rest)) =
                (number / BLOCK_COUNT, number % BLOCK_COUNT, code.split_at(byte_count));
            columns[block * byte_count..]
                .iter_mut()
                .zip(bits)
                .for_each(|(column, byte)| column[lane] = *byte);
            floats[block]
                .iter_mut()
                .zip(rest.as_chunks::<4>().0)
                .for_each(|(lanes, float)| lanes[lane] = float.value());
            floats[block][3][lane] = count_bits(bits, bits, |it, _| it) as f32;
        }
        Codes { count: codes.len(), byte_count, columns, floats }
    }

    /// Appends a code as it was given.
    pub fn write(&self, number: usize, out: &mut Vec<u8>) {
        let (block, lane) = (number / BLOCK_COUNT, number % BLOCK_COUNT);
        out.extend(self.columns[block * self.byte_count..][..self.byte_count].iter().map(|it| it[lane]));
        out.extend(self.floats[block][..3].iter().flat_map(|it| it[lane].to_le_bytes()));
    }

    pub fn memory_bytes(&self) -> usize {
        size_of_val(&self.columns[..]) + size_of_val(&self.floats[..])
    }
}

/// Estimates one query's distances from codes.
pub struct Estimator {
    is_inner_product: bool,
    query: Vec<f32>,
    /// Of product quantisation: the query's product with each word.
    tables: Vec<[f32; Codebook::WORD_COUNT]>,
    /// Of RaBitQ: for each four dimensions, the sums of the levels of the query's residual.
    level_tables: Vec<Tables>,
}

impl Estimator {
    /// Adds to `found` the codes of a list whose score, less `confidence` deviations, is not above `limit`.
    pub fn scan(
        &mut self,
        centroid: &[f32],
        codes: &Codes,
        (limit, confidence): (f32, f32),
        found: &mut Vec<(usize, Estimate)>,
    ) {
        prefetch_bytes(codes.columns.as_flattened(), 1024);
        let square = if self.is_inner_product {
            dot(&self.query, &self.query)
        } else {
            l2_squared(&self.query, centroid)
        };
        let base = if self.is_inner_product { -dot(&self.query, centroid) } else { square };
        let (length, step) = (square.sqrt(), QUERY_STEP * (square / centroid.len() as f32).sqrt());
        simd(
            #[inline(always)]
            || {
                let level_sum = if self.tables.is_empty() { self.quantize(centroid, step) } else { 0.0 };
                for (block, (columns, floats)) in
                    codes.columns.chunks_exact(codes.byte_count).zip(&codes.floats).enumerate()
                {
                    prefetch_bytes(bytemuck::bytes_of(floats), size_of_val(floats));
                    let [offsets, factors, deviations, bit_counts] = floats;
                    let mut scores = if self.tables.is_empty() {
                        self.products_by_signs(columns, bit_counts, level_sum, step)
                    } else {
                        self.products_by_words(columns)
                    };
                    let mut too_far = 0_u32;
                    for lane in 0..BLOCK_COUNT {
                        scores[lane] = base + offsets[lane] - factors[lane] * scores[lane];
                        too_far |=
                            u32::from(scores[lane] - confidence * length * deviations[lane] > limit) << lane;
                    }
                    while let lane = too_far.trailing_ones() as usize
                        && lane < BLOCK_COUNT.min(codes.count - block * BLOCK_COUNT)
                    {
                        too_far |= 1 << lane;
                        found.push((
                            block * BLOCK_COUNT + lane,
                            Estimate { score: scores[lane], deviation: length * deviations[lane] },
                        ));
                    }
                }
            },
        );
    }

    /// Fills the tables, and returns the sum of all levels.
    #[inline(always)]
    fn quantize(&mut self, centroid: &[f32], step: f32) -> f32 {
        let (factor, weight, mut sum) =
            (1.0 / step.max(1e-30), if self.is_inner_product { 0.0 } else { 1.0 }, 0);
        let parts = self.query.as_chunks::<64>().0.iter().zip(centroid.as_chunks::<64>().0);
        for ((query, centroid), tables) in
            parts.zip(self.level_tables.as_flattened_mut().as_chunks_mut::<16>().0)
        {
            let mut levels = [0; 64];
            for it in 0..64 {
                levels[it] = round_to_byte(
                    ((query[it] - weight * centroid[it]) * factor + QUERY_LEVEL_MAX / 2.0)
                        .clamp(0.0, QUERY_LEVEL_MAX),
                ) & 31;
            }
            for (table, four) in tables.iter_mut().zip(levels.as_chunks::<4>().0) {
                // Each factor has a 1 in the bytes whose place has that dimension's bit.
                let [a, b, c, d] = four.map(u64::from);
                let low = a * 0x0100_0100_0100_0100 + b * 0x0101_0000_0101_0000 + c * 0x0101_0101_0000_0000;
                let high = low + d * 0x0101_0101_0101_0101;
                *table = (u128::from(high) << 64 | u128::from(low)).to_le_bytes();
                sum += high >> 56;
            }
        }
        sum as f32
    }

    /// An element of the query is `step (level - 15.5)`, and one of a direction `2 bit - 1`.
    #[inline(always)]
    fn products_by_signs(
        &self,
        columns: &[Column],
        bit_counts: &[f32; BLOCK_COUNT],
        level_sum: f32,
        step: f32,
    ) -> [f32; BLOCK_COUNT] {
        let mut products = [QUERY_LEVEL_MAX / 2.0 * self.query.len() as f32 - level_sum; BLOCK_COUNT];
        for (columns, tables) in
            columns.chunks(COLUMN_COUNT_MAX).zip(self.level_tables.chunks(COLUMN_COUNT_MAX))
        {
            let sums = table_sums(columns, tables);
            for lane in 0..BLOCK_COUNT {
                products[lane] += 2.0 * f32::from(sums[lane]);
            }
        }
        for lane in 0..BLOCK_COUNT {
            products[lane] = step * (products[lane] - QUERY_LEVEL_MAX * bit_counts[lane]);
        }
        products
    }

    #[inline(always)]
    fn products_by_words(&self, columns: &[Column]) -> [f32; BLOCK_COUNT] {
        let mut products = [0.0; BLOCK_COUNT];
        for (words, table) in columns.iter().zip(&self.tables) {
            for lane in 0..BLOCK_COUNT {
                products[lane] += table[usize::from(words[lane])];
            }
        }
        products
    }
}
