//! `sum` and `avg` of vectors.

use super::{Aggregate, State, boxed, entry, take, wrong_argument};
use crate::functions::extensions::vectors::{FULL, HALF, add};
use crate::functions::{arithmetic::float_overflow, kernel::Arg};
use orrery_base::Result;
use orrery_types::datum::Datum;
use orrery_types::vector::{VectorKind, expect_dimensions};

pub(super) static ENTRIES: [Aggregate; 4] = [
    entry("sum", &[FULL], FULL, |_| boxed::<Sum>(VectorKind::Full, FULL)),
    entry("sum", &[HALF], HALF, |_| boxed::<Sum>(VectorKind::Half, HALF)),
    entry("avg", &[FULL], FULL, |_| boxed::<Mean>(VectorKind::Full, FULL)),
    entry("avg", &[HALF], HALF, |_| boxed::<Mean>(VectorKind::Half, HALF)),
];

/// Rounded after each row, as in pgvector. Empty before the first.
#[derive(Clone, Default)]
struct Sum(Vec<u8>);

impl Sum {
    fn include(&mut self, kind: VectorKind, value: &[u8]) -> Result<()> {
        if !value.is_empty() {
            self.0 = if self.0.is_empty() { value.to_vec() } else { add(kind, &self.0, value)? };
        }
        Ok(())
    }
}

impl State for Sum {
    type Config = VectorKind;
    fn add(&mut self, kind: &VectorKind, args: &[Arg<'_>], row: usize) -> Result<()> {
        let Arg::Bytes(values, _) = &args[0] else { return Err(wrong_argument()) };
        self.include(*kind, values.value(row))
    }
    fn write(&self, into: &mut Vec<u8>) {
        into.extend_from_slice(&self.0);
    }
    fn merge(&mut self, kind: &VectorKind, bytes: &mut &[u8]) -> Option<Result<()>> {
        Some(self.include(*kind, std::mem::take(bytes)))
    }
    fn finish(&self, _: &VectorKind) -> Result<Datum> {
        Ok((!self.0.is_empty()).then_some(&self.0[..]).into())
    }
    fn extra_bytes(&self) -> usize {
        self.0.len()
    }
}

/// The state of `avg`, which `vector_accum` shows as an array.
#[derive(Clone, Default)]
pub(in crate::functions) struct Mean {
    pub count: f64,
    pub sums: Vec<f64>,
}

impl Mean {
    pub fn of(kind: VectorKind, value: &[u8]) -> Mean {
        Mean { count: 1.0, sums: kind.elements(value).into_iter().map(f64::from).collect() }
    }

    pub fn include(&mut self, other: Mean) -> Result<()> {
        self.count += other.count;
        if self.sums.is_empty() {
            self.sums = other.sums;
        } else if !other.sums.is_empty() {
            expect_dimensions(self.sums.len(), other.sums.len())?;
            self.sums.iter_mut().zip(other.sums).for_each(|(sum, it)| *sum += it);
        }
        if self.sums.iter().any(|it| it.is_infinite()) { Err(float_overflow()) } else { Ok(()) }
    }

    pub fn value(&self, kind: VectorKind) -> Result<Datum> {
        if self.count == 0.0 {
            return Ok(Datum::Null);
        }
        kind.encode(&Vec::from_iter(self.sums.iter().map(|it| (it / self.count) as f32))).map(Datum::from)
    }
}

impl State for Mean {
    type Config = VectorKind;
    fn add(&mut self, kind: &VectorKind, args: &[Arg<'_>], row: usize) -> Result<()> {
        let Arg::Bytes(values, _) = &args[0] else { return Err(wrong_argument()) };
        self.include(Mean::of(*kind, values.value(row)))
    }
    fn write(&self, into: &mut Vec<u8>) {
        into.extend([&self.count].into_iter().chain(&self.sums).flat_map(|it| it.to_le_bytes()));
    }
    fn merge(&mut self, _: &VectorKind, bytes: &mut &[u8]) -> Option<Result<()>> {
        let mut numbers = std::iter::from_fn(|| take(bytes).map(f64::from_le_bytes));
        Some(self.include(Mean { count: numbers.next()?, sums: numbers.collect() }))
    }
    fn finish(&self, kind: &VectorKind) -> Result<Datum> {
        self.value(*kind)
    }
    fn extra_bytes(&self) -> usize {
        size_of_val(&self.sums[..])
    }
}
