//! Filters over codes. Each clears bytes of a *mask*, which has 1 for each row from `first` on that is still kept.

use crate::column::{Column, codes};
use crate::decode::widen;
use orrery_base::simd::simd;
use std::ops::RangeInclusive;

impl Column<'_> {
    /// The least and the greatest integer, if the directory alone tells them.
    pub fn zone_map(&self) -> Option<RangeInclusive<i64>> {
        (self.mapping() == crate::column::mapping::LINEAR)
            .then(|| self.integer_of(0)..=self.integer_of(self.code_max()))
    }

    /// The codes of the integers in this range (BLOCK3); `None` if the zone map says that there is none.
    pub fn codes_between(&self, integers: RangeInclusive<i128>) -> Option<RangeInclusive<u64>> {
        // The last code of `0..=code_max` for which `holds` is true, given that it is for 0.
        let last_with = |holds: &dyn Fn(i128) -> bool| {
            let (mut low, mut high) = (0, self.code_max());
            while low < high {
                let middle = high - (high - low) / 2;
                (low, high) =
                    if holds(self.integer_of(middle).into()) { (middle, high) } else { (low, middle - 1) };
            }
            low
        };
        let (&least, &greatest) = (integers.start(), integers.end());
        let [min, max] = [0, self.code_max()].map(|it| i128::from(self.integer_of(it)));
        if greatest < min || least > max {
            return None;
        }
        let start = if least <= min { 0 } else { last_with(&|it| it < least).saturating_add(1) };
        let end = if greatest >= max { self.code_max() } else { last_with(&|it| it <= greatest) };
        (start <= end).then_some(start..=end)
    }

    /// Keeps the rows whose code is in the range.
    pub fn keep_between(&self, range: RangeInclusive<u64>, first: usize, mask: &mut [u8]) {
        let (least, span) = (*range.start(), range.end() - range.start());
        macro_rules! plain {
            ($ty:ty) => {{
                let codes = &self.block[self.codes_at()..].as_chunks().0[first..first + mask.len()];
                let (least, span) = (least as $ty, span as $ty);
                simd(
                    #[inline(always)]
                    || {
                        for (kept, code) in mask.iter_mut().zip(codes) {
                            *kept &= u8::from(<$ty>::from_le_bytes(*code).wrapping_sub(least) <= span);
                        }
                    },
                )
            }};
        }
        match (self.codes(), self.code_width()) {
            (codes::PLAIN, 1) => plain!(u8),
            (codes::PLAIN, 2) => plain!(u16),
            (codes::PLAIN, 4) => plain!(u32),
            _ => self.keep_where(first, mask, |code| range.contains(&code)),
        }
    }

    /// Keeps the rows whose code has 1 in `passes`.
    pub fn keep_listed(&self, passes: &[u8], first: usize, mask: &mut [u8]) {
        fn plain<const N: usize>(codes: &[u8], passes: &[u8], mask: &mut [u8]) {
            for (kept, code) in mask.iter_mut().zip(codes.as_chunks::<N>().0) {
                *kept &= passes.get(widen(code) as usize).copied().unwrap_or(0);
            }
        }
        let stored = |width: usize| &self.block[self.codes_at() + first * width..];
        match (self.codes(), self.code_width()) {
            (codes::PLAIN, 1) => plain::<1>(stored(1), passes, mask),
            (codes::PLAIN, 2) => plain::<2>(stored(2), passes, mask),
            _ => self.keep_where(first, mask, |code| {
                usize::try_from(code).is_ok_and(|it| passes.get(it) == Some(&1))
            }),
        }
    }

    /// Keeps the rows that are NULL, or those that are not.
    pub fn keep_nulls(&self, are_kept: bool, first: usize, mask: &mut [u8]) {
        let Some(bits) = self.validity() else {
            return if are_kept {
                mask.fill(0)
            };
        };
        let flip = if are_kept { 0xff } else { 0 };
        let (eights, rest) = mask.as_chunks_mut::<8>();
        // Rows may begin in the middle of a byte. The byte after the last is the block's padding at worst.
        let byte = |index: usize| (crate::u16_at(bits, first / 8 + index) >> (first % 8)) as u8 ^ flip;
        for (index, eight) in eights.iter_mut().enumerate() {
            *eight = (u64::from_le_bytes(*eight) & spread(byte(index))).to_le_bytes();
        }
        rest.iter_mut().enumerate().for_each(|(bit, kept)| *kept &= byte(eights.len()) >> bit & 1);
    }

    fn keep_where(&self, first: usize, mask: &mut [u8], passes: impl Fn(u64) -> bool) {
        if self.codes() != codes::RUNS {
            return mask
                .iter_mut()
                .zip(first..)
                .for_each(|(kept, row)| *kept &= u8::from(passes(self.code(row))));
        }
        let (mut run, mut done) = (self.run_of(first), 0);
        while done < mask.len() {
            let end = (self.run_end(run) - first).min(mask.len());
            if !passes(self.stored_code(run)) {
                mask[done..end].fill(0);
            }
            (run, done) = (run + 1, end);
        }
    }
}

/// Each bit as a byte of 0 or 1, the lowest first.
#[inline]
fn spread(bits: u8) -> u64 {
    let alone = u64::from(bits).wrapping_mul(0x0101_0101_0101_0101) & 0x8040_2010_0804_0201;
    (alone + 0x7f7f_7f7f_7f7f_7f7f) >> 7 & 0x0101_0101_0101_0101
}

/// How many rows a mask keeps.
pub fn count_kept(mask: &[u8]) -> usize {
    let (eights, rest) = mask.as_chunks::<8>();
    // The bytes of up to 31 words add up without a carry, and so do the eight sums.
    let sum = |words: &[[u8; 8]]| words.iter().map(|it| u64::from_le_bytes(*it)).sum::<u64>();
    let whole = eights.chunks(31).map(|it| (sum(it).wrapping_mul(0x0101_0101_0101_0101) >> 56) as usize);
    whole.sum::<usize>() + rest.iter().map(|it| usize::from(*it)).sum::<usize>()
}

/// For each byte, the numbers of its set bits.
static SET_BITS: [[u16; 8]; 256] = {
    let mut table = [[0; 8]; 256];
    let mut at = 0;
    while at < 256 * 8 {
        let (byte, bit) = (at / 8, at % 8);
        if byte >> bit & 1 == 1 {
            table[byte][(byte & ((1 << bit) - 1) as usize).count_ones() as usize] = bit as u16;
        }
        at += 1;
    }
    table
};

/// Makes `rows` the selection vector of a mask.
pub fn kept_rows(mask: &[u8], first: usize, rows: &mut Vec<u16>) {
    let (eights, rest) = mask.as_chunks::<8>();
    rows.resize(mask.len(), 0);
    let (mut count, mut row) = (0, first as u16);
    for eight in eights {
        let word = u64::from_le_bytes(*eight);
        let bits = word.wrapping_mul(0x0102_0408_1020_4080) >> 56;
        rows[count..count + 8].copy_from_slice(&SET_BITS[bits as usize].map(|it| it + row));
        count += (word.wrapping_mul(0x0101_0101_0101_0101) >> 56) as usize;
        row += 8;
    }
    rows.truncate(count);
    rows.extend((row..).zip(rest).filter(|it| *it.1 == 1).map(|it| it.0));
}
