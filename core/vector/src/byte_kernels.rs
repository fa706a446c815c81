//! Integer kernels that the compiler does not vectorise well by itself. Calling a function of an instruction set needs `unsafe`.
#![allow(unsafe_code)]

use orrery_base::simd::simd;

/// The same byte of 32 codes.
pub(crate) type Column = [u8; 32];
/// For the low four bits of a byte, and for the high ones. Two entries together fit into a byte.
pub(crate) type Tables = [[u8; 16]; 2];

/// So many bytes add up within 16 bits.
pub(crate) const COLUMN_COUNT_MAX: usize = 256;

/// For each code, the sum of the entries that its bytes select: "fast scan" (André, Kermarrec and Le Scouarnec, 2015).
pub(crate) fn table_sums(columns: &[Column], tables: &[Tables]) -> [u16; 32] {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("avx2") {
        // SAFETY: the processor has the feature.
        return unsafe { avx2::table_sums(columns, tables) };
    }
    portable_table_sums(columns, tables)
}

/// The dot product of signed bytes, none of which is -128.
#[inline]
pub(crate) fn byte_product(a: &[u8], b: &[u8]) -> i32 {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("avx2") {
        // SAFETY: the processor has the feature.
        return unsafe { avx2::byte_product(a, b) };
    }
    simd(
        #[inline(always)]
        || portable_byte_product(a, b),
    )
}

#[inline(always)]
fn portable_byte_product(a: &[u8], b: &[u8]) -> i32 {
    let mut sum = 0_i32;
    for (a, b) in a.iter().zip(b) {
        sum = sum.wrapping_add(i32::from(*a as i8).wrapping_mul((*b as i8).into()));
    }
    sum
}

#[cfg_attr(target_arch = "wasm32", target_feature(enable = "simd128"))]
fn portable_table_sums(columns: &[Column], tables: &[Tables]) -> [u16; 32] {
    let mut sums = [0_u16; 32];
    for (column, [low, high]) in columns.iter().zip(tables) {
        for (sums, bytes) in sums.as_chunks_mut::<16>().0.iter_mut().zip(column.as_chunks::<16>().0) {
            let (low, high) =
                (look_up(*low, bytes.map(|it| it & 15)), look_up(*high, bytes.map(|it| it >> 4)));
            for lane in 0..16 {
                sums[lane] = sums[lane].wrapping_add(low[lane].wrapping_add(high[lane]).into());
            }
        }
    }
    sums
}

#[cfg(target_arch = "aarch64")]
#[inline]
fn look_up(table: [u8; 16], places: [u8; 16]) -> [u8; 16] {
    use std::arch::aarch64::{vld1q_u8, vqtbl1q_u8, vst1q_u8};
    let mut entries = [0; 16];
    // SAFETY: every AArch64 target has NEON, and each pointer is to 16 bytes.
    unsafe {
        vst1q_u8(entries.as_mut_ptr(), vqtbl1q_u8(vld1q_u8(table.as_ptr()), vld1q_u8(places.as_ptr())))
    };
    entries
}

#[cfg(target_arch = "wasm32")]
#[target_feature(enable = "simd128")]
#[inline]
fn look_up(table: [u8; 16], places: [u8; 16]) -> [u8; 16] {
    use std::arch::wasm32::{u8x16_swizzle, v128_load, v128_store};
    let mut entries = [0_u8; 16];
    // SAFETY: each pointer is to 16 bytes, and none needs alignment.
    unsafe {
        v128_store(
            entries.as_mut_ptr().cast(),
            u8x16_swizzle(v128_load(table.as_ptr().cast()), v128_load(places.as_ptr().cast())),
        )
    };
    entries
}

#[cfg(not(any(target_arch = "aarch64", target_arch = "wasm32")))]
fn look_up(table: [u8; 16], places: [u8; 16]) -> [u8; 16] {
    places.map(|it| table[usize::from(it)])
}

#[cfg(target_arch = "x86_64")]
mod avx2 {
    use super::{Column, Tables};
    use bytemuck::cast;
    use std::arch::x86_64::*;

    #[target_feature(enable = "avx2")]
    pub(super) fn table_sums(columns: &[Column], tables: &[Tables]) -> [u16; 32] {
        let (mask, zero) = (_mm256_set1_epi8(15), _mm256_setzero_si256());
        let look_up = |table: [u8; 16], places| {
            _mm256_shuffle_epi8(_mm256_broadcastsi128_si256(cast(table)), _mm256_and_si256(places, mask))
        };
        let (mut first, mut second) = (zero, zero);
        for (column, [low, high]) in columns.iter().zip(tables) {
            let entries = _mm256_add_epi8(
                look_up(*low, cast(*column)),
                look_up(*high, _mm256_srli_epi16(cast(*column), 4)),
            );
            first = _mm256_add_epi16(first, _mm256_unpacklo_epi8(entries, zero));
            second = _mm256_add_epi16(second, _mm256_unpackhi_epi8(entries, zero));
        }
        // Unpacking works within each half of a register.
        cast([_mm256_permute2x128_si256(first, second, 0x20), _mm256_permute2x128_si256(first, second, 0x31)])
    }

    #[target_feature(enable = "avx2")]
    pub(super) fn byte_product(a: &[u8], b: &[u8]) -> i32 {
        let ((a, a_rest), (b, b_rest), mut sums) =
            (a.as_chunks::<32>(), b.as_chunks::<32>(), _mm256_setzero_si256());
        for (a, b) in a.iter().zip(b) {
            // The first factor must be unsigned, so its sign moves to the second.
            let pairs = _mm256_maddubs_epi16(_mm256_abs_epi8(cast(*a)), _mm256_sign_epi8(cast(*b), cast(*a)));
            sums = _mm256_add_epi32(sums, _mm256_madd_epi16(pairs, _mm256_set1_epi16(1)));
        }
        cast::<_, [i32; 8]>(sums)
            .into_iter()
            .fold(super::portable_byte_product(a_rest, b_rest), i32::wrapping_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_instruction_set_gives_the_plain_sums() {
        let mut rng = orrery_base::rng::Rng::new(1);
        let (mut columns, mut tables) = ([[0; 32]; COLUMN_COUNT_MAX], [[[0; 16]; 2]; COLUMN_COUNT_MAX]);
        columns.as_flattened_mut().fill_with(|| (rng.below(255) + 129) as u8);
        tables.as_flattened_mut().as_flattened_mut().fill_with(|| rng.below(125) as u8);
        let entry = |byte: u8, [low, high]: &Tables| {
            u16::from(low[usize::from(byte & 15)] + high[usize::from(byte >> 4)])
        };
        let plain: [u16; 32] = std::array::from_fn(|code| {
            columns.iter().zip(&tables).map(|(it, tables)| entry(it[code], tables)).sum()
        });
        assert_eq!([table_sums(&columns, &tables), portable_table_sums(&columns, &tables)], [plain; 2]);
        let (a, b) = columns.as_flattened()[..2 * 999].split_at(999);
        assert_eq!(byte_product(a, b), portable_byte_product(a, b));
    }
}
