//! Aggregate states that can take rows back. The result never depends on the order of the changes, so sums of floats are exact.

use orrery_base::codec::{Bytes, Stored};
use orrery_base::{Error, Result, SqlState, stored};
use orrery_plan::incremental::{Aggregate, AggregateKind};
use orrery_types::datum::{Datum, Interval};
use orrery_types::numeric::Numeric;
use orrery_types::value_bytes::{read_datum, write_datum};
use orrery_types::{SqlType, encode};
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// In [`Sum::counts`], beside the scales.
const NAN: i32 = -1;
const INFINITY: i32 = -2;
const NEGATIVE_INFINITY: i32 = -3;

/// The state of one aggregate in one group, or a change of it.
#[derive(Clone, Default)]
pub(super) struct Accumulator {
    count: i64,
    sum: Option<Sum>,
    /// The best value that was added, and the best that was removed.
    added: Option<Extreme>,
    removed: Option<Extreme>,
}

stored!(Accumulator { count, sum, added; removed });

#[derive(Clone, Default)]
struct Sum {
    /// One number, or the months, days and microseconds of intervals.
    exact: Vec<Exact>,
    /// The bits of floats that do not overlap, from small to large (Shewchuk's summation).
    partials: Vec<u64>,
    /// How many values have each scale, or are not finite.
    counts: BTreeMap<i32, i64>,
}

stored!(Sum { exact, partials, counts });

#[derive(Clone)]
struct Exact(Numeric);

impl Stored for Exact {
    fn put(&self, out: &mut Vec<u8>) {
        Bytes(self.0.to_wide().into()).put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        Numeric::from_wide(&Bytes::take(input)?.0).map(Exact)
    }
}

#[derive(Clone)]
struct Extreme {
    /// A key under which the best value sorts first, and from `value_at` on the value.
    bytes: Bytes,
    value_at: usize,
    count: i64,
}

stored!(Extreme { bytes, value_at, count });

impl Accumulator {
    pub(super) fn add(
        &mut self,
        of: &Aggregate,
        (row, types): (&[Datum], &[SqlType]),
        weight: i64,
        scratch: &mut Vec<u8>,
    ) -> Result<()> {
        let [value, key] = of.args;
        if row[key].is_null() {
            return Ok(());
        }
        self.count += weight;
        match of.kind {
            AggregateKind::Count => {}
            AggregateKind::Sum | AggregateKind::Avg => {
                self.sum.get_or_insert_default().add(&row[value], weight)?
            }
            AggregateKind::Min | AggregateKind::Max => {
                scratch.clear();
                encode::push_key(scratch, &row[key], types[key], of.kind == AggregateKind::Max)?;
                let value_at = scratch.len();
                write_datum(scratch, &row[value]);
                offer(
                    if weight > 0 { &mut self.added } else { &mut self.removed },
                    scratch,
                    value_at,
                    weight.abs(),
                );
            }
        }
        Ok(())
    }

    /// Applies a change. Returns `false` if that removed the best value, so that only the group's rows can tell the next.
    pub(super) fn merge(&mut self, change: &Accumulator) -> Result<bool> {
        self.count += change.count;
        if self.count == 0 {
            *self = Accumulator::default();
            return Ok(true);
        }
        if let Some(other) = &change.sum {
            self.sum.get_or_insert_default().merge(other)?;
        }
        change.added.iter().for_each(|it| offer(&mut self.added, &it.bytes.0, it.value_at, it.count));
        let (Some(best), Some(removed)) = (&mut self.added, &change.removed) else { return Ok(true) };
        if removed.bytes == best.bytes {
            best.count -= removed.count;
        }
        Ok(best.count > 0 && removed.bytes.0 >= best.bytes.0)
    }

    /// The enum `ty` gets a label at `place`, which moves those from there on. Errors: XX001.
    pub(super) fn shift_ranks(&mut self, of: &Aggregate, ty: SqlType, place: i32) -> Result<()> {
        let [value_is_rank, key_is_rank] = of.ranked.map(|ranked| ranked == Some(ty));
        let Some(best) = self.added.as_mut().filter(|_| key_is_rank) else { return Ok(()) };
        let descending = of.kind == AggregateKind::Max;
        let (key, value) = best.bytes.0.split_at_checked(best.value_at).ok_or_else(super::damaged)?;
        let rank = orrery_types::key::KeyReader::new(key).i32(descending)?.ok_or_else(super::damaged)?;
        let shifted = Datum::Int4(rank + i32::from(rank >= place));
        let mut bytes = Vec::new();
        encode::push_key(&mut bytes, &shifted, SqlType::Int4, descending)?;
        best.value_at = bytes.len();
        if value_is_rank {
            write_datum(&mut bytes, &shifted)
        } else {
            bytes.extend_from_slice(value)
        }
        best.bytes = Bytes(bytes.into());
        Ok(())
    }

    /// Errors: 22003, 22008.
    pub(super) fn value(&self, of: &Aggregate) -> Result<Datum> {
        match (&self.sum, &self.added) {
            _ if of.kind == AggregateKind::Count => Ok(Datum::Int8(self.count)),
            (Some(sum), _) => sum.value(of.ty, (of.kind == AggregateKind::Avg).then_some(self.count)),
            (_, Some(best)) => best
                .bytes
                .0
                .get(best.value_at..)
                .and_then(|mut it| read_datum(&mut it, of.ty))
                .ok_or_else(super::damaged),
            _ => Ok(Datum::Null),
        }
    }
}

fn offer(best: &mut Option<Extreme>, bytes: &[u8], value_at: usize, count: i64) {
    match best.as_mut().map(|it| (bytes.cmp(&it.bytes.0), it)) {
        Some((Ordering::Greater, _)) => {}
        Some((Ordering::Equal, best)) => best.count += count,
        _ => *best = Some(Extreme { bytes: Bytes(bytes.into()), value_at, count }),
    }
}

impl Sum {
    fn add(&mut self, value: &Datum, weight: i64) -> Result<()> {
        let integer = |it: i64| Numeric::from_parts(i128::from(it) * i128::from(weight), 0);
        match value {
            Datum::Int2(it) => self.add_exact(0, &integer((*it).into())),
            Datum::Int4(it) => self.add_exact(0, &integer((*it).into())),
            Datum::Int8(it) => self.add_exact(0, &integer(*it)),
            Datum::Interval(Interval::INFINITY) => self.add_float(f64::INFINITY, weight),
            Datum::Interval(Interval::NEG_INFINITY) => self.add_float(f64::NEG_INFINITY, weight),
            Datum::Interval(it) => [it.months.into(), it.days.into(), it.micros]
                .into_iter()
                .enumerate()
                .try_for_each(|(at, it)| self.add_exact(at, &integer(it))),
            Datum::Numeric(it) if it.is_finite() => {
                self.count(it.scale().into(), weight);
                self.add_exact(0, &it.mul(&Numeric::from_i64(weight))?)
            }
            Datum::Numeric(it) => self.add_float(it.to_f64(), weight),
            Datum::Float4(it) => self.add_float((*it).into(), weight),
            Datum::Float8(it) => self.add_float(*it, weight),
            _ => Err(Error::internal("a sum of what is no number")),
        }
    }

    fn count(&mut self, class: i32, weight: i64) {
        *self.counts.entry(class).or_default() += weight;
    }

    fn add_exact(&mut self, at: usize, value: &Numeric) -> Result<()> {
        self.exact.resize(self.exact.len().max(at + 1), Exact(Numeric::ZERO));
        self.exact[at].0.add(value).map(|sum| self.exact[at].0 = sum)
    }

    fn add_float(&mut self, value: f64, weight: i64) -> Result<()> {
        match value {
            f64::INFINITY => self.count(INFINITY, weight),
            f64::NEG_INFINITY => self.count(NEGATIVE_INFINITY, weight),
            _ if value.is_nan() => self.count(NAN, weight),
            _ => {
                // Only a product with a power of two is exact.
                let mut rest = weight.unsigned_abs();
                while rest > 0 {
                    self.add_partial(value * (weight.signum() << rest.trailing_zeros()) as f64)?;
                    rest &= rest - 1;
                }
            }
        }
        Ok(())
    }

    fn add_partial(&mut self, mut sum: f64) -> Result<()> {
        self.partials.retain_mut(|bits| {
            let partial = f64::from_bits(*bits);
            let (large, small) = if sum.abs() < partial.abs() { (partial, sum) } else { (sum, partial) };
            sum = large + small;
            let error = small - (sum - large);
            *bits = error.to_bits();
            error != 0.0
        });
        self.partials.push(sum.to_bits());
        if sum.is_finite() { Ok(()) } else { Err(overflow()) }
    }

    fn merge(&mut self, other: &Sum) -> Result<()> {
        other.counts.iter().for_each(|(class, count)| self.count(*class, *count));
        self.counts.retain(|_, count| *count != 0);
        other.exact.iter().enumerate().try_for_each(|(at, it)| self.add_exact(at, &it.0))?;
        other.partials.iter().try_for_each(|it| self.add_partial(f64::from_bits(*it)))
    }

    fn value(&self, ty: SqlType, divisor: Option<i64>) -> Result<Datum> {
        let special = [(NAN, f64::NAN), (INFINITY, f64::INFINITY), (NEGATIVE_INFINITY, f64::NEG_INFINITY)];
        let special = special
            .into_iter()
            .filter(|it| self.counts.contains_key(&it.0))
            .map(|it| it.1)
            .reduce(|_, _| f64::NAN);
        let float = special.unwrap_or_else(|| {
            self.partials.iter().fold(0.0, |sum, it| sum + f64::from_bits(*it)) / divisor.unwrap_or(1) as f64
        });
        let exact = |at: usize| self.exact.get(at).map_or(Numeric::ZERO, |it| it.0.clone());
        Ok(match ty {
            SqlType::Float4 if float.is_finite() != (float as f32).is_finite() => return Err(overflow()),
            SqlType::Float4 => Datum::Float4(float as f32),
            SqlType::Float8 => Datum::Float8(float),
            SqlType::Int8 => Datum::Int8(exact(0).to_i64()?),
            SqlType::Interval if special.is_some_and(f64::is_nan) => {
                return Err(orrery_types::civil::interval_out_of_range());
            }
            SqlType::Interval if special.is_some() => {
                Datum::Interval(orrery_types::civil::infinite_interval(float > 0.0))
            }
            SqlType::Interval => {
                let narrow = |at| {
                    i32::try_from(exact(at).to_i64()?)
                        .map_err(|_| orrery_types::civil::interval_out_of_range())
                };
                let sum = Interval { months: narrow(0)?, days: narrow(1)?, micros: exact(2).to_i64()? };
                Datum::Interval(
                    divisor.map_or(Ok(sum), |it| orrery_expr::functions::interval_over(sum, it as f64))?,
                )
            }
            _ if special.is_some() => Datum::Numeric(Numeric::from_f64(float)),
            _ => {
                let sum = exact(0).round(self.counts.keys().next_back().copied().unwrap_or(0));
                Datum::Numeric(divisor.map_or(Ok(sum.clone()), |it| sum.div(&Numeric::from_i64(it)))?)
            }
        })
    }
}

fn overflow() -> Error {
    Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow")
}
