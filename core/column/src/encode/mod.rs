//! Makes a block of rows. Each column gets the smallest of its encodings, unless a simpler one is nearly as small.

mod integers;
mod strings;

use crate::block::{Block, FIRST_FIELD, HEADER_BYTES, KEYS, ROW_COUNT_MAX, TIMESTAMPS};
use crate::column::{ENTRY_BYTES, Entry, FLOAT_BITS, PADDING_BYTES, POWERS_OF_TEN};
use crate::format::{Field, ROW_BYTES_MAX, ROW_HEAD_BYTES, RowFormat, null_bit};
use crate::keys::{self, NOT_PACKED};
use integers::Search;

/// A row on its way into a block.
#[derive(Clone, Copy, Debug)]
pub struct Row<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    pub timestamp: u64,
}

/// The block of these rows, whose keys ascend. The format [accepts](RowFormat::accepts) each of them.
pub fn encode(format: &RowFormat, rows: &[Row<'_>]) -> Vec<u8> {
    assert!((1..=ROW_COUNT_MAX).contains(&rows.len()), "a block has from one row to its limit");
    debug_assert!(rows.iter().all(|it| format.accepts(rows[0].value, it.value)), "BLOCK1");
    let mut out = vec![0; HEADER_BYTES + (FIRST_FIELD + format.fields.len()) * ENTRY_BYTES];
    for (at, number) in [(0, rows.len()), (2, format.fields.len()), (8, format.variable_at)] {
        put_u16(&mut out, at, number);
    }
    out[4..8].copy_from_slice(&rows[0].value[..ROW_HEAD_BYTES]);
    write_keys(rows, &mut out);
    let mut numbers = Vec::from_iter(rows.iter().map(|it| it.timestamp as i64));
    let entry = integers::write(&mut numbers, Search::No, &mut out);
    put_entry(&mut out, TIMESTAMPS, entry.bytes(Field::Int64, 0));
    let mut any_null = vec![0; null_bit(format.fields.len()).0 + 1];
    for row in rows {
        any_null.iter_mut().zip(row.value).for_each(|(any, bits)| *any |= bits);
    }
    for (index, &(field, place)) in format.fields.iter().enumerate() {
        let (byte, mask) = null_bit(index);
        let nulls = (any_null[byte] & mask != 0)
            .then(|| Vec::from_iter(rows.iter().map(|it| it.value[byte] & mask != 0)));
        let source = Source { format, rows, index, nulls: nulls.as_deref() };
        let mut entry = source.write(&mut numbers, &mut out);
        if let Some(nulls) = &nulls {
            entry.valid_at = out.len() as u32;
            out.extend(
                nulls.chunks(8).map(|it| it.iter().rev().fold(0, |bits, null| bits << 1 | u8::from(!null))),
            );
        }
        put_entry(&mut out, FIRST_FIELD + index, entry.bytes(field, place));
    }
    out.extend([0; PADDING_BYTES]);
    assert_eq!(Block::verify(&out), Ok(()), "a reader accepts the block");
    out
}

fn put_u16(out: &mut [u8], at: usize, number: usize) {
    out[at..at + 2].copy_from_slice(&u16::try_from(number).expect("a count of a block").to_le_bytes());
}

fn put_entry(out: &mut [u8], index: usize, entry: [u8; ENTRY_BYTES]) {
    out[HEADER_BYTES + index * ENTRY_BYTES..][..ENTRY_BYTES].copy_from_slice(&entry);
}

fn write_keys(rows: &[Row<'_>], out: &mut Vec<u8>) {
    let (first, last) = (rows[0].key, rows[rows.len() - 1].key);
    assert!(rows.iter().all(|it| it.key.len() <= ROW_BYTES_MAX), "a reader refuses longer keys");
    let offsets = keys::varying_offsets(rows);
    let shared = || first.iter().zip(last).take_while(|(a, b)| a == b).count();
    let template = if offsets.is_some() { first } else { &first[..shared()] };
    put_u16(out, 10, template.len());
    out.extend_from_slice(template);
    let entry = match offsets {
        Some(offsets) => {
            out[12] = offsets.len() as u8;
            offsets.iter().enumerate().for_each(|(index, at)| put_u16(out, 16 + 2 * index, *at));
            let mut packed =
                Vec::from_iter(rows.iter().map(|it| keys::pack(it.key, offsets.iter().copied())));
            integers::write(&mut packed, Search::Yes, out).bytes(Field::Int64, 0)
        }
        None => {
            out[12] = NOT_PACKED;
            let suffixes = Vec::from_iter(rows.iter().map(|it| &it.key[template.len()..]));
            strings::write_plain(&suffixes, out).bytes(Field::Bytes, 0)
        }
    };
    put_entry(out, KEYS, entry);
}

/// One field of the rows.
struct Source<'a> {
    format: &'a RowFormat,
    rows: &'a [Row<'a>],
    index: usize,
    nulls: Option<&'a [bool]>,
}

impl Source<'_> {
    /// `numbers` is space to work in.
    fn write(&self, numbers: &mut Vec<i64>, out: &mut Vec<u8>) -> Entry {
        let field = self.format.fields[self.index].0;
        let mut is_wide = matches!(field, Field::Fixed16 | Field::Bytes);
        match field {
            Field::Int8 => self.gather(numbers, |it| i8::from_le_bytes(it).into()),
            Field::Int16 => self.gather(numbers, |it| i16::from_le_bytes(it).into()),
            Field::Int32 | Field::Float32 => self.gather(numbers, |it| i32::from_le_bytes(it).into()),
            Field::Int64 | Field::Float64 => self.gather(numbers, i64::from_le_bytes),
            Field::Int128 => self.gather(numbers, |it| {
                let value = i128::from_le_bytes(it);
                is_wide |= i128::from(value as i64) != value;
                value as i64
            }),
            Field::Fixed16 | Field::Bytes => {}
        }
        if is_wide {
            let values = Vec::from_iter(self.rows.iter().map(|it| self.format.bytes(it.value, self.index)));
            let mut filled = values.clone();
            self.fill_nulls(&mut filled);
            return strings::write(&values, &filled, numbers, out);
        }
        self.fill_nulls(numbers);
        let exponent = match field {
            Field::Float32 => as_decimals(
                numbers,
                |it| f32::from_bits(it as u32).into(),
                |it| ((it as f32).to_bits() as i32).into(),
            ),
            Field::Float64 => as_decimals(numbers, |it| f64::from_bits(it as u64), |it| it.to_bits() as i64),
            _ => 0,
        };
        Entry { exponent, ..integers::write(numbers, Search::No, out) }
    }

    fn gather<const N: usize>(&self, numbers: &mut Vec<i64>, mut read: impl FnMut([u8; N]) -> i64) {
        let at = self.format.fields[self.index].1;
        numbers.clear();
        numbers.extend(self.rows.iter().map(|it| read(it.value[at..at + N].try_into().expect("N bytes"))));
    }

    /// Gives each NULL the value before it, which neither widens the range nor ends a run.
    fn fill_nulls<T: Copy>(&self, values: &mut [T]) {
        let Some(nulls) = self.nulls else { return };
        let mut last = values[nulls.iter().position(|it| !it).unwrap_or(0)];
        for (value, is_null) in values.iter_mut().zip(nulls) {
            last = if *is_null { last } else { *value };
            *value = last;
        }
    }
}

/// Replaces the bits of floats by integers, if all floats are exactly those divided by a power of ten. Returns its exponent.
fn as_decimals(numbers: &mut [i64], float_of: impl Fn(i64) -> f64, bits_of: impl Fn(f64) -> i64) -> u8 {
    let scaled = |bits: i64, power: f64| (float_of(bits) * power + 0.5_f64.copysign(float_of(bits))) as i64;
    let is_exact = |power: &f64| numbers.iter().all(|it| bits_of(scaled(*it, *power) as f64 / power) == *it);
    let Some(exponent) = POWERS_OF_TEN.iter().position(is_exact) else { return FLOAT_BITS };
    numbers.iter_mut().for_each(|it| *it = scaled(*it, POWERS_OF_TEN[exponent]));
    exponent as u8
}
