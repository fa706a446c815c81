//! Integers as codes: frame of reference with a common step, sequences, dictionaries, and run-length encoding.

use crate::column::{Entry, codes, mapping};

/// Values of a dictionary of integers, at most: its codes take one byte.
const DICTIONARY_COUNT_MAX: usize = 256;
/// Runs are used where they take no more than this part of the space: finding a row in them is a binary search.
const RUNS_SHARE: usize = 3;

/// Whether the values ascend and will be searched, which needs a linear mapping and a code for each row.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Search {
    Yes,
    No,
}

/// Appends a column of integers. `values` are overwritten.
pub(super) fn write(values: &mut [i64], search: Search, out: &mut Vec<u8>) -> Entry {
    let (base, max) = values.iter().fold((i64::MAX, i64::MIN), |(min, max), it| (min.min(*it), max.max(*it)));
    let step = if base == max { 1 } else { common_step(values, base) };
    let code_max = max.abs_diff(base) / step;
    let linear = Entry { mapping: mapping::LINEAR, base, step, code_max, ..Entry::default() };
    let is_next = |pair: &[i64]| pair[0] < pair[1];
    if code_max > 0 && code_max == values.len() as u64 - 1 && values.windows(2).all(is_next) {
        return Entry { codes: codes::ROW_NUMBER, ..linear };
    }
    let saved_bytes = width_of(code_max).saturating_sub(1) * values.len();
    if search == Search::No
        && let Some(dictionary) = to_dictionary(values, (saved_bytes / 16).min(DICTIONARY_COUNT_MAX))
    {
        let table_at = out.len() as u32;
        dictionary.iter().for_each(|it| out.extend(it.to_le_bytes()));
        let code_max = dictionary.len() as u64 - 1;
        return write_codes(
            values,
            Entry { mapping: mapping::INTEGERS, table_at, code_max, ..Entry::default() },
            out,
        );
    }
    match step {
        1 => values.iter_mut().for_each(|it| *it = it.wrapping_sub(base)),
        _ => values.iter_mut().for_each(|it| *it = (it.abs_diff(base) / step) as i64),
    }
    write_codes(values, linear, out)
}

/// Appends the codes of a column whose mapping is in `entry`.
pub(super) fn write_codes(all: &[i64], entry: Entry, out: &mut Vec<u8>) -> Entry {
    let width = width_of(entry.code_max);
    // Loops over codes of one cache line are the fastest.
    if width > 0 {
        out.resize(out.len().next_multiple_of(if all.len() < 256 { width } else { 64 }), 0);
    }
    let entry = Entry { codes: codes::PLAIN, code_width: width as u8, codes_at: out.len() as u32, ..entry };
    let run_count = 1 + all.iter().zip(&all[1..]).filter(|(a, b)| a != b).count();
    if RUNS_SHARE * run_count * (width + 2) > all.len() * width {
        append(all, width, out);
        return entry;
    }
    let ends =
        Vec::from_iter((1..=all.len()).filter(|it| all.get(*it) != all.get(it - 1)).map(|it| it as i64));
    append(&Vec::from_iter(ends.iter().map(|end| all[*end as usize - 1])), width, out);
    append(&ends, 2, out);
    Entry { codes: codes::RUNS, run_count: run_count as u16, ..entry }
}

/// Appends the low `width` bytes of each number.
pub(super) fn append(numbers: &[i64], width: usize, out: &mut Vec<u8>) {
    fn fill<const N: usize>(numbers: &[i64], into: &mut [u8]) {
        for (into, number) in into.as_chunks_mut::<N>().0.iter_mut().zip(numbers) {
            into.copy_from_slice(&number.to_le_bytes()[..N]);
        }
    }
    let start = out.len();
    out.resize(start + numbers.len() * width, 0);
    match width {
        0 => {}
        1 => fill::<1>(numbers, &mut out[start..]),
        2 => fill::<2>(numbers, &mut out[start..]),
        4 => fill::<4>(numbers, &mut out[start..]),
        _ => fill::<8>(numbers, &mut out[start..]),
    }
}

pub(super) fn width_of(code_max: u64) -> usize {
    match code_max {
        0 => 0,
        _ => (code_max.ilog2() as usize / 8 + 1).next_power_of_two(),
    }
}

/// The greatest common divisor of the distances from `base`: a second for timestamps, a hundred for whole prices.
fn common_step(values: &[i64], base: i64) -> u64 {
    let mut step = 0;
    for value in values {
        let mut rest = value.abs_diff(base);
        while step != 0 && rest % step != 0 {
            (rest, step) = (step, rest % step);
        }
        step = if step == 0 { rest } else { step };
        if step == 1 {
            break;
        }
    }
    step
}

/// Replaces the values by their places among the sorted distinct ones, and returns those, if they are at most `count_max`.
fn to_dictionary(values: &mut [i64], count_max: usize) -> Option<Vec<i64>> {
    const SLOT_COUNT: usize = 4 * DICTIONARY_COUNT_MAX;
    if count_max == 0 {
        return None;
    }
    let mut slots = [None; SLOT_COUNT];
    let (mut distinct, mut numbers) = (Vec::new(), Vec::with_capacity(values.len()));
    for &value in &*values {
        let mut at =
            ((value as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - SLOT_COUNT.ilog2())) as usize;
        while slots[at].is_some_and(|number: u8| distinct[usize::from(number)] != value) {
            at = (at + 1) % SLOT_COUNT;
        }
        if slots[at].is_none() {
            if distinct.len() == count_max {
                return None;
            }
            slots[at] = Some(distinct.len() as u8);
            distinct.push(value);
        }
        numbers.extend(slots[at]);
    }
    let mut sorted = distinct.clone();
    sorted.sort_unstable();
    let codes = Vec::from_iter(distinct.iter().map(|value| sorted.partition_point(|it| it < value) as i64));
    values.iter_mut().zip(numbers).for_each(|(value, number)| *value = codes[usize::from(number)]);
    Some(sorted)
}
