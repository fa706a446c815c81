//! DuckDB's `median`: the middle value, or the mean of the two in the middle.

use super::extremes::datum;
use super::ordered::between;
use super::{Aggregate, GroupedAccumulator, State, boxed, entry, take};
use crate::functions::MEDIAN_AGGREGATE;
use crate::functions::kernel::Arg;
use orrery_base::Result;
use orrery_types::SqlType::{self, Date, Float8, Interval, Timestamp, Timestamptz};
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric;
use orrery_types::value_bytes::{read_datum, write_datum};

pub(super) static ENTRIES: [Aggregate; 6] = [
    entry(MEDIAN_AGGREGATE, &[Float8], Float8, accumulator),
    entry(MEDIAN_AGGREGATE, &[SqlType::Numeric], SqlType::Numeric, accumulator),
    entry(MEDIAN_AGGREGATE, &[Interval], Interval, accumulator),
    entry(MEDIAN_AGGREGATE, &[Timestamp], Timestamp, accumulator),
    entry(MEDIAN_AGGREGATE, &[Timestamptz], Timestamptz, accumulator),
    entry(MEDIAN_AGGREGATE, &[Date], Timestamp, |_| boxed::<Median>(Date, Timestamp)),
];

fn accumulator(args: &[SqlType]) -> Box<dyn GroupedAccumulator> {
    boxed::<Median>(args[0].base(), args[0].base())
}

#[derive(Clone, Default)]
struct Median {
    values: Vec<Datum>,
}

impl State for Median {
    /// The type of the values.
    type Config = SqlType;

    fn add(&mut self, ty: &SqlType, args: &[Arg<'_>], row: usize) -> Result<()> {
        self.values.push(datum(&args[0], row, *ty)?);
        Ok(())
    }

    fn write(&self, into: &mut Vec<u8>) {
        into.extend_from_slice(&(self.values.len() as u64).to_le_bytes());
        self.values.iter().for_each(|value| write_datum(into, value));
    }

    fn merge(&mut self, ty: &SqlType, bytes: &mut &[u8]) -> Option<Result<()>> {
        for _ in 0..u64::from_le_bytes(take(bytes)?) {
            self.values.push(read_datum(bytes, *ty)?);
        }
        Some(Ok(()))
    }

    fn finish(&self, _: &SqlType) -> Result<Datum> {
        let count = self.values.len();
        if count == 0 {
            return Ok(Datum::Null);
        }
        let mut values = Vec::from_iter(&self.values);
        let (below, high, _) = values.select_nth_unstable_by(count / 2, |left, right| left.order(right));
        let low = below.iter().filter(|_| count.is_multiple_of(2)).max_by(|left, right| left.order(right));
        mean(&with_time(low.unwrap_or(high))?, &with_time(high)?)
    }

    fn extra_bytes(&self) -> usize {
        size_of::<Datum>() * self.values.capacity()
    }
}

/// The mean of two dates may be a noon.
fn with_time(value: &Datum) -> Result<Datum> {
    match value {
        Datum::Date(_) => crate::functions::cast::cast_datum(value, Timestamp, false, Default::default()),
        other => Ok(other.clone()),
    }
}

fn mean(low: &Datum, high: &Datum) -> Result<Datum> {
    // The extremes stand for the infinities.
    let mean_time = |low: i64, high: i64| match (low, high) {
        (i64::MIN, _) => low,
        (_, i64::MAX) => high,
        _ => low.midpoint(high),
    };
    Ok(match (low, high) {
        _ if low.order(high).is_eq() => low.clone(),
        (Datum::Float8(low), Datum::Float8(high)) => Datum::Float8(low.midpoint(*high)),
        (Datum::Timestamp(low), Datum::Timestamp(high)) => Datum::Timestamp(mean_time(*low, *high)),
        (Datum::Timestamptz(low), Datum::Timestamptz(high)) => Datum::Timestamptz(mean_time(*low, *high)),
        (Datum::Numeric(low), Datum::Numeric(high)) => {
            let sum = low.add(high)?;
            let half = sum.mul(&Numeric::from_parts(5, 1))?.without_trailing_zeros();
            Datum::Numeric(half.with_scale(half.scale().max(sum.scale()).into()))
        }
        _ => between(low, high, 0.5)?,
    })
}
