//! Strings as a table: of each row's string, or a sorted dictionary of the distinct ones.

use super::integers;
use crate::column::{Entry, codes, mapping};
use orrery_base::hash::hash64;

/// A column whose first so many values are nearly all different gets no dictionary.
const SAMPLE_COUNT: usize = 1024;

/// Appends a column. `filled` are the `values` with a neighbour's in place of each NULL. `codes` is space to work in.
pub(super) fn write(values: &[&[u8]], filled: &[&[u8]], codes: &mut Vec<i64>, out: &mut Vec<u8>) -> Entry {
    // Where all have one length they need no offsets, which is worth the bytes of a few NULLs.
    let plain = if table_bytes(filled) < table_bytes(values) { filled } else { values };
    let Some(distinct) = number_distinct(filled, codes) else { return write_plain(plain, out) };
    let code_max = distinct.len() as u64 - 1;
    if table_bytes(&distinct) + integers::width_of(code_max) * values.len()
        > table_bytes(plain) + values.len() / 2
    {
        return write_plain(plain, out);
    }
    let mut order = Vec::from_iter(0..distinct.len());
    order.sort_unstable_by_key(|it| distinct[*it]);
    let mut ranks = vec![0; distinct.len()];
    order.iter().enumerate().for_each(|(rank, number)| ranks[*number] = rank as i64);
    codes.iter_mut().for_each(|it| *it = ranks[*it as usize]);
    let table = write_plain(&Vec::from_iter(order.iter().map(|it| distinct[*it])), out);
    integers::write_codes(codes, table, out)
}

/// Appends a table that has these strings, each for the row of its number.
pub(super) fn write_plain(strings: &[&[u8]], out: &mut Vec<u8>) -> Entry {
    let (table_at, offset_width) = (out.len() as u32, offset_width(strings));
    let mut end = 0;
    let ends = strings.iter().map(|it| {
        end += it.len() as i64;
        end
    });
    integers::append(&Vec::from_iter([0].into_iter().chain(ends)), offset_width, out);
    let base = out.len() as i64;
    out.reserve(end as usize);
    strings.iter().for_each(|it| out.extend_from_slice(it));
    Entry {
        codes: codes::ROW_NUMBER,
        mapping: mapping::STRINGS,
        offset_width: offset_width as u8,
        table_at,
        base,
        step: if offset_width == 0 { strings[0].len() as u64 } else { 0 },
        code_max: strings.len() as u64 - 1,
        ..Entry::default()
    }
}

fn byte_count(strings: &[&[u8]]) -> usize {
    strings.iter().map(|it| it.len()).sum()
}

fn offset_width(strings: &[&[u8]]) -> usize {
    match strings.iter().all(|it| it.len() == strings[0].len()) {
        true => 0,
        false if byte_count(strings) <= u16::MAX.into() => 2,
        false => 4,
    }
}

fn table_bytes(strings: &[&[u8]]) -> usize {
    byte_count(strings) + offset_width(strings) * (strings.len() + 1)
}

/// The distinct values in the order of their first rows, and each row's number among them; `None` if hardly any repeats.
fn number_distinct<'a>(values: &[&'a [u8]], numbers: &mut Vec<i64>) -> Option<Vec<&'a [u8]>> {
    let mut slots = vec![u16::MAX; (2 * values.len()).next_power_of_two()];
    let (mask, mut distinct) = (slots.len() - 1, Vec::<&[u8]>::new());
    numbers.clear();
    for (row, &value) in values.iter().enumerate() {
        let mut at = hash64(0, value) as usize & mask;
        while distinct.get(usize::from(slots[at])).is_some_and(|it| *it != value) {
            at = (at + 1) & mask;
        }
        if slots[at] == u16::MAX {
            slots[at] = distinct.len() as u16;
            distinct.push(value);
        }
        numbers.push(slots[at].into());
        if row == SAMPLE_COUNT && 20 * distinct.len() > 19 * SAMPLE_COUNT {
            return None;
        }
    }
    Some(distinct)
}
