//! `sum`, `avg`, variances and standard deviations of floats, as PostgreSQL computes them: the same digits for rows in the same
//! order.

use super::{GroupedRows, State, float, take};
use crate::functions::arithmetic::float_overflow;
use crate::functions::kernel::Arg;
use orrery_base::Result;
use orrery_types::datum::Datum;

// ---- sum

/// Whether sums are rounded to single precision as they grow.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Precision {
    Single,
    Double,
}

impl Precision {
    /// Errors: 22003 where finite numbers become infinite.
    fn sum(self, a: f64, b: f64) -> Result<f64> {
        let sum = match self {
            Precision::Single => f64::from(a as f32 + b as f32),
            Precision::Double => a + b,
        };
        if sum.is_infinite() && a.is_finite() && b.is_finite() { Err(float_overflow()) } else { Ok(sum) }
    }
}

#[derive(Clone, Default)]
pub(super) struct FloatSum(Option<f64>);

impl FloatSum {
    fn put(&mut self, precision: Precision, value: f64) -> Result<()> {
        self.0 = Some(match self.0 {
            None => value,
            Some(sum) => precision.sum(sum, value)?,
        });
        Ok(())
    }
}

impl State for FloatSum {
    type Config = Precision;
    #[inline]
    fn add(&mut self, precision: &Precision, args: &[Arg<'_>], row: usize) -> Result<()> {
        self.put(*precision, float(&args[0], row)?)
    }
    fn add_grouped(states: &mut [Self], _: &Precision, args: &[Arg<'_>], rows: GroupedRows<'_>) -> usize {
        let Arg::F64(values, _) = args[0] else { return 0 };
        rows.each(states, values, |state, value| {
            let sum = state.0.map_or(*value, |sum| sum + value);
            sum.is_finite().then(|| state.0 = Some(sum)).is_some()
        })
    }
    fn write(&self, into: &mut Vec<u8>) {
        into.push(u8::from(self.0.is_some()));
        into.extend_from_slice(&self.0.unwrap_or(0.0).to_le_bytes());
    }
    fn merge(&mut self, precision: &Precision, bytes: &mut &[u8]) -> Option<Result<()>> {
        let has_any = take::<1>(bytes)?[0] == 1;
        let sum = f64::from_le_bytes(take(bytes)?);
        Some(if has_any { self.put(*precision, sum) } else { Ok(()) })
    }
    fn finish(&self, precision: &Precision) -> Result<Datum> {
        Ok(match (self.0, precision) {
            (None, _) => Datum::Null,
            (Some(sum), Precision::Single) => Datum::Float4(sum as f32),
            (Some(sum), Precision::Double) => Datum::Float8(sum),
        })
    }
}

// ---- avg, variance, stddev

/// What is asked of the sums.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum SpreadKind {
    Average,
    Variance { root: bool, population: bool },
}

/// Youngs and Cramer's sums: of the values, and of the squares of their distances from the mean.
#[derive(Clone, Default)]
pub(super) struct FloatSpread {
    count: f64,
    sum: f64,
    squares: f64,
}

impl State for FloatSpread {
    type Config = SpreadKind;
    #[inline]
    fn add(&mut self, _: &SpreadKind, args: &[Arg<'_>], row: usize) -> Result<()> {
        let value = float(&args[0], row)?;
        let before = (self.count, self.sum);
        self.count += 1.0;
        self.sum += value;
        if before.0 == 0.0 {
            self.squares = if value.is_finite() { 0.0 } else { f64::NAN };
            return Ok(());
        }
        let distance = value * self.count - self.sum;
        self.squares += distance * distance / (self.count * before.0);
        if self.sum.is_infinite() || self.squares.is_infinite() {
            if !before.1.is_infinite() && !value.is_infinite() {
                return Err(float_overflow());
            }
            self.squares = f64::NAN;
        }
        Ok(())
    }
    fn add_grouped(states: &mut [Self], kind: &SpreadKind, args: &[Arg<'_>], rows: GroupedRows<'_>) -> usize {
        let (Arg::F64(values, _), SpreadKind::Average) = (&args[0], kind) else { return 0 };
        // An average needs the squares only to fail where PostgreSQL's does, and these are far from overflowing.
        rows.each(states, values, |state, value| {
            let is_small = state.sum.abs() + value.abs() < 1e100;
            is_small.then(|| (state.count, state.sum) = (state.count + 1.0, state.sum + value)).is_some()
        })
    }
    fn write(&self, into: &mut Vec<u8>) {
        for value in [self.count, self.sum, self.squares] {
            into.extend_from_slice(&value.to_le_bytes());
        }
    }
    fn merge(&mut self, _: &SpreadKind, bytes: &mut &[u8]) -> Option<Result<()>> {
        let mut next = || take::<8>(bytes).map(f64::from_le_bytes);
        let other = FloatSpread { count: next()?, sum: next()?, squares: next()? };
        if self.count == 0.0 {
            *self = other;
        } else if other.count > 0.0 {
            let count = self.count + other.count;
            let distance = self.sum / self.count - other.sum / other.count;
            let sum = match Precision::Double.sum(self.sum, other.sum) {
                Ok(sum) => sum,
                Err(error) => return Some(Err(error)),
            };
            let squares =
                self.squares + other.squares + self.count * other.count * distance * distance / count;
            if squares.is_infinite() && !self.squares.is_infinite() && !other.squares.is_infinite() {
                return Some(Err(float_overflow()));
            }
            *self = FloatSpread { count, sum, squares };
        }
        Some(Ok(()))
    }
    fn finish(&self, kind: &SpreadKind) -> Result<Datum> {
        let divisor = match kind {
            SpreadKind::Variance { population: false, .. } => self.count - 1.0,
            _ => self.count,
        };
        Ok(match kind {
            _ if divisor <= 0.0 => Datum::Null,
            SpreadKind::Average => Datum::Float8(self.sum / divisor),
            SpreadKind::Variance { root: false, .. } => Datum::Float8(self.squares / divisor),
            SpreadKind::Variance { root: true, .. } => Datum::Float8((self.squares / divisor).sqrt()),
        })
    }
}
