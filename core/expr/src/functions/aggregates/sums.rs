//! `count`, and sums and averages of integers, numerics and intervals. All are exact until the end.

use super::{GroupedRows, State, integer, take, wrong_argument};
use crate::functions::kernel::Arg;
use crate::functions::numeric::out_of_range;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use orrery_base::Result;
use orrery_base::simd::simd;
use orrery_types::columns;
use orrery_types::datum::{Datum, Interval};
use orrery_types::numeric::{DECIMAL_NAN, Numeric};
use orrery_types::{SqlType, civil};

// ---- count

#[derive(Clone, Default)]
pub(super) struct Count(i64);

impl State for Count {
    type Config = ();
    #[inline]
    fn add(&mut self, (): &(), _: &[Arg<'_>], _: usize) -> Result<()> {
        self.0 += 1;
        Ok(())
    }
    fn write(&self, into: &mut Vec<u8>) {
        into.extend_from_slice(&self.0.to_le_bytes());
    }
    fn merge(&mut self, (): &(), bytes: &mut &[u8]) -> Option<Result<()>> {
        self.0 += i64::from_le_bytes(take(bytes)?);
        Some(Ok(()))
    }
    fn finish(&self, (): &()) -> Result<Datum> {
        Ok(Datum::Int8(self.0))
    }
    fn add_all(&mut self, (): &(), args: &[ArrayRef]) -> Option<Result<()>> {
        let array = args.first()?;
        if array.data_type() != &DataType::Null {
            self.0 += (array.len() - array.null_count()) as i64;
        }
        Some(Ok(()))
    }
    fn add_grouped(states: &mut [Self], (): &(), _: &[Arg<'_>], rows: GroupedRows<'_>) -> usize {
        rows.each(states, rows.groups, |state, _| {
            state.0 += 1;
            true
        })
    }
}

// ---- sum and avg of integers

#[derive(Clone, Copy, PartialEq)]
pub(super) enum SumKind {
    Bigint,
    Numeric,
    Average,
}

#[derive(Clone, Default)]
pub(super) struct IntegerSum {
    count: i64,
    sum: i128,
}

/// Sums all values without a branch per row, then takes away those under NULLs.
fn sum_all<T: Copy + Into<i64>>(values: &[T], array: &ArrayRef) -> i128 {
    let sum_run = |run: &[T]| {
        // The halves of 2^16 values add up in 64 bits, several at once.
        let (high, low) = simd(
            #[inline(always)]
            || {
                let (mut high, mut low) = (0_i64, 0_i64);
                for value in run {
                    let value: i64 = (*value).into();
                    let halves =
                        if size_of::<T>() < 8 { (0, value) } else { (value >> 32, value & 0xffff_ffff) };
                    (high, low) = (high + halves.0, low + halves.1);
                }
                (high, low)
            },
        );
        (i128::from(high) << 32) + i128::from(low)
    };
    let nulls = array.nulls().map(|it| !it.inner());
    let hidden = nulls.iter().flat_map(|it| it.set_indices()).map(|row| i128::from(values[row].into()));
    values.chunks(1 << 16).map(sum_run).sum::<i128>() - hidden.sum::<i128>()
}

impl State for IntegerSum {
    type Config = SumKind;
    #[inline]
    fn add(&mut self, _: &SumKind, args: &[Arg<'_>], row: usize) -> Result<()> {
        self.count += 1;
        self.sum += i128::from(integer(&args[0], row)?);
        Ok(())
    }
    fn add_all(&mut self, _: &SumKind, args: &[ArrayRef]) -> Option<Result<()>> {
        use arrow_array::types::{Int16Type, Int32Type, Int64Type};
        let array = &args[0];
        self.sum += match array.data_type() {
            DataType::Int16 => sum_all(array.as_primitive::<Int16Type>().values(), array),
            DataType::Int32 => sum_all(array.as_primitive::<Int32Type>().values(), array),
            DataType::Int64 => sum_all(array.as_primitive::<Int64Type>().values(), array),
            _ => return None,
        };
        self.count += (array.len() - array.null_count()) as i64;
        Some(Ok(()))
    }
    fn add_grouped(states: &mut [Self], _: &SumKind, args: &[Arg<'_>], rows: GroupedRows<'_>) -> usize {
        fn add<T: Copy + Into<i128>>(
            states: &mut [IntegerSum],
            values: &[T],
            rows: GroupedRows<'_>,
        ) -> usize {
            let Some(totals) = rows.totals(states.len(), values) else {
                return rows.each(states, values, |state, value| {
                    (state.count, state.sum) = (state.count + 1, state.sum + (*value).into());
                    true
                });
            };
            for (state, (count, sum)) in states.iter_mut().zip(totals) {
                (state.count, state.sum) = (state.count + count, state.sum + sum);
            }
            values.len()
        }
        match args[0] {
            Arg::I16(values, _) => add(states, values, rows),
            Arg::I32(values, _) => add(states, values, rows),
            Arg::I64(values, _) => add(states, values, rows),
            _ => 0,
        }
    }
    fn write(&self, into: &mut Vec<u8>) {
        into.extend_from_slice(&self.count.to_le_bytes());
        into.extend_from_slice(&self.sum.to_le_bytes());
    }
    fn merge(&mut self, _: &SumKind, bytes: &mut &[u8]) -> Option<Result<()>> {
        self.count += i64::from_le_bytes(take(bytes)?);
        self.sum += i128::from_le_bytes(take(bytes)?);
        Some(Ok(()))
    }
    fn finish(&self, kind: &SumKind) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        let sum = || Numeric::from_parts(self.sum, 0);
        match kind {
            SumKind::Bigint => {
                i64::try_from(self.sum).map(Datum::Int8).map_err(|_| out_of_range(SqlType::Int8))
            }
            SumKind::Numeric => Ok(Datum::Numeric(sum())),
            SumKind::Average => sum().div(&Numeric::from_i64(self.count)).map(Datum::Numeric),
        }
    }
}

// ---- sum and avg of numeric

#[derive(Clone, Default)]
pub(super) struct NumericSum {
    count: i64,
    small: i128,
    scale: u16,
    rest: Option<Box<Numeric>>,
}

impl NumericSum {
    fn total(&self) -> Result<Numeric> {
        let small = Numeric::from_parts(self.small, self.scale);
        self.rest.as_ref().map_or(Ok(small.clone()), |rest| rest.add(&small))
    }

    fn add_numeric(&mut self, value: &Numeric) -> Result<()> {
        let sum = match &self.rest {
            Some(rest) => rest.add(value)?,
            None => value.clone(),
        };
        self.rest = Some(Box::new(sum));
        Ok(())
    }
}

impl State for NumericSum {
    type Config = SumKind;
    #[inline]
    fn add(&mut self, _: &SumKind, args: &[Arg<'_>], row: usize) -> Result<()> {
        self.count += 1;
        match &args[0] {
            Arg::Decimal(values, ..) if values[row] == DECIMAL_NAN => self.add_numeric(&Numeric::NaN),
            Arg::Decimal(values, scale, _) => {
                self.scale = *scale;
                match self.small.checked_add(values[row]) {
                    Some(sum) => self.small = sum,
                    None => {
                        let full =
                            Numeric::from_parts(std::mem::replace(&mut self.small, values[row]), *scale);
                        self.add_numeric(&full)?;
                    }
                }
                Ok(())
            }
            arg => self.add_numeric(&arg.numeric(row)?),
        }
    }
    fn add_grouped(states: &mut [Self], _: &SumKind, args: &[Arg<'_>], rows: GroupedRows<'_>) -> usize {
        let Arg::Decimal(values, scale, _) = args[0] else { return 0 };
        if let Some(totals) = rows.totals(states.len(), values)
            && states.iter().zip(&totals).all(|(state, total)| state.small.checked_add(total.1).is_some())
        {
            for (state, (count, sum)) in states.iter_mut().zip(totals).filter(|it| it.1.0 > 0) {
                (state.count, state.small, state.scale) = (state.count + count, state.small + sum, scale);
            }
            return values.len();
        }
        rows.each(states, values, |state, value| {
            let sum = state.small.checked_add(*value).filter(|_| *value != DECIMAL_NAN);
            sum.map(|sum| (state.count, state.small, state.scale) = (state.count + 1, sum, scale)).is_some()
        })
    }
    fn write(&self, into: &mut Vec<u8>) {
        into.extend_from_slice(&self.count.to_le_bytes());
        into.extend_from_slice(&self.small.to_le_bytes());
        into.extend_from_slice(&self.scale.to_le_bytes());
        let wide = self.rest.as_ref().map(|rest| rest.to_wide()).unwrap_or_default();
        into.extend_from_slice(&(wide.len() as u32).to_le_bytes());
        into.extend_from_slice(&wide);
    }
    fn merge(&mut self, _: &SumKind, bytes: &mut &[u8]) -> Option<Result<()>> {
        let count = i64::from_le_bytes(take(bytes)?);
        let small = i128::from_le_bytes(take(bytes)?);
        let scale = u16::from_le_bytes(take(bytes)?);
        let length = u32::from_le_bytes(take(bytes)?) as usize;
        let (wide, rest) = bytes.split_at_checked(length)?;
        *bytes = rest;
        if count == 0 {
            return Some(Ok(()));
        }
        let is_alike = wide.is_empty() && (self.count == 0 || self.scale == scale);
        self.count += count;
        if is_alike && let Some(sum) = self.small.checked_add(small) {
            (self.small, self.scale) = (sum, scale);
            return Some(Ok(()));
        }
        let other = if wide.is_empty() { None } else { Some(Numeric::from_wide(wide)?) };
        Some((|| {
            if let Some(other) = other {
                self.add_numeric(&other)?;
            }
            self.add_numeric(&Numeric::from_parts(small, scale))
        })())
    }
    fn finish(&self, kind: &SumKind) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        let total = self.total()?;
        let result =
            if *kind == SumKind::Average { total.div(&Numeric::from_i64(self.count))? } else { total };
        Ok(Datum::Numeric(result))
    }
    fn extra_bytes(&self) -> usize {
        if self.rest.is_some() { size_of::<Numeric>() } else { 0 }
    }
}

// ---- sum and avg of intervals

#[derive(Clone, Default)]
pub(super) struct IntervalSum {
    count: i64,
    months: i128,
    days: i128,
    micros: i128,
    /// The sum of the infinite values; zero while there is none.
    infinite: Interval,
}

impl IntervalSum {
    fn add_infinite(&mut self, value: Interval) -> Result<()> {
        self.infinite = civil::add_intervals(self.infinite, value)?;
        Ok(())
    }
}

impl State for IntervalSum {
    type Config = SumKind;
    fn add(&mut self, _: &SumKind, args: &[Arg<'_>], row: usize) -> Result<()> {
        let Arg::Fixed16(array, _) = &args[0] else { return Err(wrong_argument()) };
        let value = columns::interval_from(array.value(row));
        self.count += 1;
        if !value.is_finite() {
            return self.add_infinite(value);
        }
        self.months += i128::from(value.months);
        self.days += i128::from(value.days);
        self.micros += i128::from(value.micros);
        Ok(())
    }
    fn write(&self, into: &mut Vec<u8>) {
        into.extend_from_slice(&self.count.to_le_bytes());
        for part in [self.months, self.days, self.micros] {
            into.extend_from_slice(&part.to_le_bytes());
        }
        // States travel between shards, so that of finite values keeps the form that older releases read.
        if !self.infinite.is_finite() {
            into.extend_from_slice(&columns::interval_bytes(self.infinite));
        }
    }
    fn merge(&mut self, _: &SumKind, bytes: &mut &[u8]) -> Option<Result<()>> {
        self.count += i64::from_le_bytes(take(bytes)?);
        for part in [&mut self.months, &mut self.days, &mut self.micros] {
            *part += i128::from_le_bytes(take(bytes)?);
        }
        Some(
            take::<16>(bytes).map_or(Ok(()), |infinite| self.add_infinite(columns::interval_from(&infinite))),
        )
    }
    fn finish(&self, kind: &SumKind) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        if !self.infinite.is_finite() {
            return Ok(Datum::Interval(self.infinite));
        }
        let sum = civil::finite_interval(self.months, self.days, self.micros)?;
        Ok(Datum::Interval(match kind {
            SumKind::Average => crate::functions::dates::interval_over(sum, self.count as f64)?,
            _ => sum,
        }))
    }
}
