//! Many values of a column at once.

use crate::column::{Column, codes, mapping};
use orrery_base::simd::simd;
use std::ops::Range;

/// Strings up to this long are copied by one move of so many bytes.
const SHORT_BYTES: usize = 32;

/// Which rows of a block.
#[derive(Clone, Debug)]
pub enum Rows<'a> {
    Range(Range<usize>),
    /// A selection vector: ascending row numbers.
    Selected(&'a [u16]),
}

impl Rows<'_> {
    pub fn len(&self) -> usize {
        match self {
            Rows::Range(range) => range.len(),
            Rows::Selected(rows) => rows.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline(always)]
    pub fn get(&self, index: usize) -> usize {
        match self {
            Rows::Range(range) => range.start + index,
            Rows::Selected(rows) => rows[index].into(),
        }
    }
}

/// What integers are decoded to. A value that does not fit is cut.
pub trait Integer: Copy + Default + sealed::Decode {}

mod sealed {
    pub trait Decode: Sized {
        fn decode(
            column: &super::Column<'_>,
            rows: &super::Rows<'_>,
            linear: (i64, u64),
            into: &mut Vec<Self>,
        );
        fn of(value: i64) -> Self;
        fn code(self) -> u64;
    }
}

/// The loops are compiled here, once for each type, whatever the caller's optimisation.
macro_rules! integers {
    ($($ty:ty),*) => {$(
        impl Integer for $ty {}

        impl sealed::Decode for $ty {
            fn decode(column: &Column<'_>, rows: &Rows<'_>, linear: (i64, u64), into: &mut Vec<$ty>) {
                column.decode_linear(rows, linear, into);
            }

            #[inline(always)]
            fn of(value: i64) -> $ty {
                value as $ty
            }

            #[inline(always)]
            fn code(self) -> u64 {
                self as u64
            }
        }
    )*};
}

integers!(i16, i32, i64, i128);

impl Column<'_> {
    /// Appends the rows' codes. Those of a dictionary fit any type.
    pub fn codes_into<T: Integer>(&self, rows: &Rows<'_>, into: &mut Vec<T>) {
        T::decode(self, rows, (0, 1), into);
    }

    /// Appends the rows' integers, unless the column has strings.
    pub fn integers_into<T: Integer>(&self, rows: &Rows<'_>, into: &mut Vec<T>) {
        if self.mapping() == mapping::LINEAR {
            return T::decode(self, rows, (self.base(), self.step()), into);
        }
        let start = into.len();
        self.codes_into(rows, into);
        let table = self.block[self.table_at()..].as_chunks::<8>().0;
        let (table, last) = (&table[..=self.code_max() as usize], self.code_max());
        into[start..]
            .iter_mut()
            .for_each(|it| *it = T::of(i64::from_le_bytes(table[it.code().min(last) as usize])));
    }

    /// Appends the values of a column of [`crate::Field::Float64`].
    pub fn floats_into(&self, rows: &Rows<'_>, into: &mut Vec<f64>) {
        let mut integers = Vec::<i64>::with_capacity(rows.len());
        self.integers_into(rows, &mut integers);
        match self.power_of_ten() {
            None => into.extend(integers.iter().map(|it| f64::from_bits(*it as u64))),
            Some(1.0) => into.extend(integers.iter().map(|it| *it as f64)),
            Some(power) => into.extend(integers.iter().map(|it| *it as f64 / power)),
        }
    }

    /// Appends the values of a column of [`crate::Field::Float32`].
    pub fn floats32_into(&self, rows: &Rows<'_>, into: &mut Vec<f32>) {
        let mut integers = Vec::<i64>::with_capacity(rows.len());
        self.integers_into(rows, &mut integers);
        into.extend(integers.iter().map(|it| self.float32_of(*it)));
    }

    /// Appends the rows' strings to `bytes`, and where each ends there to `ends`.
    pub fn strings_into(&self, rows: &Rows<'_>, ends: &mut Vec<i32>, bytes: &mut Vec<u8>) {
        if let (codes::ROW_NUMBER, Rows::Range(range)) = (self.codes(), rows) {
            return self.table_into(range.clone(), ends, bytes);
        }
        let mut codes = Vec::<i16>::with_capacity(rows.len());
        self.codes_into(rows, &mut codes);
        let last = self.code_max() as usize;
        let span = |code: &i16| {
            let code = usize::from(*code as u16).min(last);
            (self.offset(code), self.offset(code + 1))
        };
        let (table, mut end) = (&self.block[self.base() as usize..], bytes.len());
        let spans = Vec::from_iter(codes.iter().map(span));
        let total: usize = spans.iter().map(|(from, to)| to - from).sum();
        bytes.resize(end + total + SHORT_BYTES, 0);
        ends.extend(spans.iter().map(|&(from, to)| {
            // Not two arms of one branch: the compiler would make them one call of `memcpy`.
            let short = table
                .get(from..from + SHORT_BYTES)
                .inspect(|it| bytes[end..end + SHORT_BYTES].copy_from_slice(it));
            if short.is_none() || to - from > SHORT_BYTES {
                bytes[end..end + to - from].copy_from_slice(&table[from..to]);
            }
            end += to - from;
            end as i32
        }));
        bytes.truncate(end);
    }

    /// The same for the strings of these codes.
    pub fn table_into(&self, codes: Range<usize>, ends: &mut Vec<i32>, bytes: &mut Vec<u8>) {
        let (first, last) = (self.offset(codes.start), self.offset(codes.end));
        let shift = bytes.len().wrapping_sub(first);
        ends.extend(codes.map(|code| self.offset(code + 1).wrapping_add(shift) as i32));
        bytes.extend_from_slice(&self.block[self.base() as usize..][first..last]);
    }

    #[inline(always)]
    fn decode_linear<T: Integer>(&self, rows: &Rows<'_>, (base, step): (i64, u64), into: &mut Vec<T>) {
        let value = move |code: u64| T::of(base.wrapping_add(code.wrapping_mul(step) as i64));
        let stored = &self.block[if self.codes() == codes::PLAIN { self.codes_at() } else { 0 }..];
        match (self.codes(), self.code_width()) {
            (codes::ROW_NUMBER, _) => match rows {
                Rows::Range(range) => into.extend(range.clone().map(|row| value(row as u64))),
                Rows::Selected(rows) => into.extend(rows.iter().map(|row| value((*row).into()))),
            },
            (codes::RUNS, _) => self.decode_runs(rows, value, into),
            (_, 0) => into.resize(into.len() + rows.len(), value(0)),
            (_, 1) => decode_plain::<1, T>(stored, rows, (base, step), into),
            (_, 2) => decode_plain::<2, T>(stored, rows, (base, step), into),
            (_, 4) => decode_plain::<4, T>(stored, rows, (base, step), into),
            _ => decode_plain::<8, T>(stored, rows, (base, step), into),
        }
    }

    fn decode_runs<T: Copy>(&self, rows: &Rows<'_>, value: impl Fn(u64) -> T, into: &mut Vec<T>) {
        let (mut done, mut run) = (0, if rows.is_empty() { 0 } else { self.run_of(rows.get(0)) });
        while done < rows.len() {
            let end = self.run_end(run);
            let count = match rows {
                Rows::Range(range) => end.min(range.end) - (range.start + done),
                Rows::Selected(rows) => rows[done..].iter().take_while(|it| usize::from(**it) < end).count(),
            };
            into.extend(std::iter::repeat_n(value(self.stored_code(run)), count));
            (done, run) = (done + count, run + 1);
        }
    }
}

#[inline(always)]
pub(crate) fn widen<const N: usize>(code: &[u8; N]) -> u64 {
    let mut bytes = [0; 8];
    bytes[..N].copy_from_slice(code);
    u64::from_le_bytes(bytes)
}

fn decode_plain<const N: usize, T: Integer>(
    stored: &[u8],
    rows: &Rows<'_>,
    (base, step): (i64, u64),
    into: &mut Vec<T>,
) {
    let codes = stored.as_chunks::<N>().0;
    let value = move |code: &[u8; N]| T::of(base.wrapping_add(widen(code).wrapping_mul(step) as i64));
    match rows {
        Rows::Selected(rows) => into.extend(rows.iter().map(|row| value(&codes[usize::from(*row)]))),
        Rows::Range(range) if step > 1 => into.extend(codes[range.clone()].iter().map(value)),
        Rows::Range(range) => {
            let start = into.len();
            into.resize(start + range.len(), T::default());
            let (into, codes) = (&mut into[start..], &codes[range.clone()]);
            simd(
                #[inline(always)]
                || {
                    for (into, code) in into.iter_mut().zip(codes) {
                        *into = T::of(base.wrapping_add(widen(code) as i64));
                    }
                },
            );
        }
    }
}
