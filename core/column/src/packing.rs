//! Bit-packing of a block for the disk. In memory codes fill whole bytes, so scans and point reads pay nothing for it.
//!
//! A packed block is the block's length (u32) and its bytes in *sections*. Each has its unpacked length (u32), the bits of a number (u8),
//! and how many of them are kept (u8). If all are, the bytes follow as they are. Otherwise the numbers are cut into as many *stripes*
//! as a number has bits, and stored in as many as are kept: the n-th numbers of the stripes, one after the other, make a string of
//! bits, which the n-th numbers of the stored stripes hold. So a whole stripe is shifted by the same amount, which vectorises.
//!
//! In [`crate::chunks`] a section may keep 0 bits. Then a length (u32) follows, and an LZ4 block of so many bytes.

use crate::block::{Block, FIRST_FIELD};
use crate::column::codes;
use crate::u32_at;
use orrery_base::simd::simd;
use std::ops::Range;

/// No block is longer, so a damaged length allocates no more.
const BLOCK_BYTES_MAX: usize = 1 << 20;
const SECTION_HEADER_BYTES: usize = 6;
const WORD_BYTES: usize = 8;
/// Strings are compressed if that saves this part of them. Less would not pay for decompressing them.
const SAVED_SHARE_MIN: usize = 4;
/// A sample of this size says whether compressing more is worth a try.
const SAMPLE_BYTES: usize = 16 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strings {
    Verbatim,
    Compressed,
}

#[derive(Clone, Copy)]
struct Section {
    len: usize,
    number_bits: usize,
    kept_bits: usize,
}

/// The packed form of a block that [`crate::encode`] has made.
pub fn pack(block: Block<'_>) -> Vec<u8> {
    let bytes = block.bytes();
    assert!(bytes.len() <= BLOCK_BYTES_MAX, "a reader refuses a longer block");
    let mut out = Vec::with_capacity(bytes.len());
    out.extend((bytes.len() as u32).to_le_bytes());
    pack_entries(block, 0..FIRST_FIELD + block.field_count(), 0..bytes.len(), Strings::Verbatim, &mut out);
    out
}

/// Appends the sections for a part of a block, in which the data of these entries lies.
pub(crate) fn pack_entries(
    block: Block<'_>,
    entries: Range<usize>,
    part: Range<usize>,
    strings: Strings,
    out: &mut Vec<u8>,
) {
    let bytes = block.bytes();
    let mut done = part.start;
    for (at, section) in arrays(block, entries, strings) {
        Section::verbatim(at - done).pack(&bytes[done..at], out);
        done = at + section.len;
        section.pack(&bytes[at..done], out);
    }
    if done < part.end {
        Section::verbatim(part.end - done).pack(&bytes[done..part.end], out);
    }
}

/// `None` if it saves too little.
fn compressed(bytes: &[u8]) -> Option<Vec<u8>> {
    if bytes.len() > 2 * SAMPLE_BYTES {
        compressed(&bytes[..SAMPLE_BYTES])?;
    }
    Some(lz4_flex::block::compress(bytes))
        .filter(|short| short.len() + bytes.len() / SAVED_SHARE_MIN < bytes.len())
}

/// The length of the block; `None` if it is impossible.
pub fn unpacked_len(packed: &[u8]) -> Option<usize> {
    Some(u32_at(packed.get(..4)?, 0)).filter(|it| *it <= BLOCK_BYTES_MAX)
}

/// Fills `into`, which has [`unpacked_len`] bytes. `None` if the sections do not add up. The block is still to be verified.
pub fn unpack(packed: &[u8], into: &mut [u8]) -> Option<()> {
    unpack_sections(packed.get(4..)?, into)
}

pub(crate) fn unpack_sections(mut rest: &[u8], mut into: &mut [u8]) -> Option<()> {
    while let Some(header) = rest.split_off(..SECTION_HEADER_BYTES) {
        let section =
            Section { len: u32_at(header, 0), number_bits: header[4].into(), kept_bits: header[5].into() };
        let part = into.split_off_mut(..section.len)?;
        if section.kept_bits == section.number_bits {
            part.copy_from_slice(rest.split_off(..section.len)?);
        } else if section.is_compressed() {
            let stored_len = u32_at(rest.split_off(..4)?, 0);
            lz4_flex::block::decompress_into(rest.split_off(..stored_len)?, part)
                .ok()
                .filter(|len| *len == section.len)?;
        } else if section.has_stripes() {
            section.unpack(rest.split_off(..section.stripe_bytes() * section.kept_bits)?, part);
        } else {
            return None;
        }
    }
    (rest.is_empty() && into.is_empty()).then_some(())
}

/// The arrays of codes and of string offsets whose high bits are unused, and the strings to compress, with their places, in order.
fn arrays(block: Block<'_>, entries: Range<usize>, strings: Strings) -> Vec<(usize, Section)> {
    let mut all = Vec::new();
    for column in entries.map(|entry| block.entry(entry)) {
        if column.has_strings() && column.offset_width() > 0 {
            let count = column.code_max() as usize + 1;
            all.push((
                column.table_at(),
                Section::of(count, column.offset_width(), column.offset(count) as u64),
            ));
        }
        if column.has_strings() && strings == Strings::Compressed {
            let bytes = column.string_bytes();
            all.push((bytes.start, Section { kept_bits: 0, ..Section::verbatim(bytes.len()) }));
        }
        if column.codes() == codes::PLAIN && column.code_width() > 0 {
            all.push((
                column.codes_at(),
                Section::of(block.row_count(), column.code_width(), column.code_max()),
            ));
        }
    }
    all.retain(|(_, section)| section.has_stripes() || section.is_compressed());
    all
}

impl Section {
    fn verbatim(len: usize) -> Section {
        Section { len, number_bits: 8, kept_bits: 8 }
    }

    /// For as many of these numbers as make stripes of whole words.
    fn of(count: usize, width: usize, greatest: u64) -> Section {
        Section {
            len: count / 64 * 64 * width,
            number_bits: 8 * width,
            kept_bits: greatest.max(1).ilog2() as usize + 1,
        }
    }

    fn is_compressed(&self) -> bool {
        self.kept_bits == 0
    }

    fn has_stripes(&self) -> bool {
        matches!(self.number_bits, 8 | 16 | 32 | 64)
            && (1..self.number_bits).contains(&self.kept_bits)
            && self.len > 0
            && self.len.is_multiple_of(self.number_bits * WORD_BYTES)
    }

    fn stripe_bytes(&self) -> usize {
        self.len / self.number_bits
    }

    /// A word with the low `count` bits of each of its numbers set.
    fn mask(&self, count: usize) -> u64 {
        u64::MAX / (u64::MAX >> (64 - self.number_bits)) * ((1 << count) - 1)
    }

    /// Where a stripe is stored: the offset of a stored stripe, the first bit there, and how many fit. The others begin the next one.
    fn place(&self, stripe: usize) -> (usize, usize, usize) {
        let bit = stripe * self.kept_bits;
        let shift = bit % self.number_bits;
        (bit / self.number_bits * self.stripe_bytes(), shift, self.kept_bits.min(self.number_bits - shift))
    }

    fn pack(&self, bytes: &[u8], out: &mut Vec<u8>) {
        let short = self.is_compressed().then(|| compressed(bytes)).flatten();
        if self.is_compressed() && short.is_none() {
            return Section::verbatim(self.len).pack(bytes, out);
        }
        out.extend((self.len as u32).to_le_bytes());
        out.extend([self.number_bits as u8, self.kept_bits as u8]);
        if let Some(short) = short {
            out.extend((short.len() as u32).to_le_bytes());
            return out.extend(short);
        }
        if self.kept_bits == self.number_bits {
            return out.extend_from_slice(bytes);
        }
        let start = out.len();
        out.resize(start + self.stripe_bytes() * self.kept_bits, 0);
        for (index, stripe) in bytes.chunks(self.stripe_bytes()).enumerate() {
            let (at, shift, count) = self.place(index);
            let (low, high) = (self.mask(count), self.mask(self.kept_bits - count));
            combine(&mut out[start + at..], stripe, move |old, word| old | (word & low) << shift);
            if high != 0 {
                combine(&mut out[start + at + stripe.len()..], stripe, move |_, word| word >> count & high);
            }
        }
    }

    fn unpack(&self, stored: &[u8], into: &mut [u8]) {
        for (index, stripe) in into.chunks_mut(self.stripe_bytes()).enumerate() {
            let (at, shift, count) = self.place(index);
            let (low, high) = (self.mask(count), self.mask(self.kept_bits - count));
            combine(stripe, &stored[at..], move |_, word| word >> shift & low);
            if high != 0 {
                combine(stripe, &stored[at + self.stripe_bytes()..], move |old, word| {
                    old | (word & high) << count
                });
            }
        }
    }
}

/// Replaces each word of `into` by a function of it and that of `from`, up to the end of the shorter.
#[inline]
fn combine(into: &mut [u8], from: &[u8], function: impl Fn(u64, u64) -> u64) {
    simd(
        #[inline(always)]
        move || {
            for (into, from) in into.as_chunks_mut().0.iter_mut().zip(from.as_chunks().0) {
                *into = function(u64::from_le_bytes(*into), u64::from_le_bytes(*from)).to_le_bytes();
            }
        },
    );
}
