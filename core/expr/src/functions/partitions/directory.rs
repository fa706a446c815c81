//! The partitions of one table by their bounds, to find those of a key or of a range without looking at the others.

use super::{call, damaged, find, number_at};
use crate::Expr;
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::{Bound, Partitioning, Strategy, range_key};
use orrery_types::datum::Datum;
use orrery_types::encode;
use std::sync::Arc;

/// The arguments of [`super::PARTITION`].
#[derive(Debug)]
pub struct Directory {
    strategy: Strategy,
    numbers: Arc<ArrayValue>,
    bounds: Arc<ArrayValue>,
    pub partition_count: usize,
}

/// How a value limits a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RangeEnd {
    AtLeast,
    AtMost,
    Below,
}

impl Directory {
    pub fn new(partitioning: &Partitioning, partitions: &[(u32, &Bound)]) -> Result<Directory> {
        let Expr::Call { args, .. } = call(partitioning, partitions, Vec::new())? else {
            return Err(damaged());
        };
        let array = |arg: &Expr| match arg {
            Expr::Literal { value: Datum::Array(array), .. } => Ok(array.clone()),
            _ => Err(damaged()),
        };
        Ok(Directory {
            strategy: partitioning.strategy,
            numbers: array(&args[0])?,
            bounds: array(&args[1])?,
            partition_count: partitions.len(),
        })
    }

    /// The id of the partition that a row of this key belongs to.
    pub fn of_key(&self, key: &[Datum], types: &[SqlType]) -> Result<Option<u32>> {
        let id = find(&self.numbers.items, &self.bounds.items, key, types)?;
        Ok((id != 0).then_some(id as u32))
    }

    /// The ids of the partitions that may have a key on this side of a value, which is not NULL. The key has one part. `None` for
    /// partitions by hash.
    pub fn of_range(&self, end: RangeEnd, value: &Datum, ty: SqlType) -> Result<Option<Vec<u32>>> {
        let mut bytes = Vec::new();
        match self.strategy {
            Strategy::Hash => return Ok(None),
            Strategy::List => encode::push_key(&mut bytes, value, ty, false)?,
            Strategy::Range => bytes = range_key(std::slice::from_ref(value), &[ty])?,
        }
        let (numbers, bounds) = (&self.numbers.items, &self.bounds.items);
        let below_count =
            bounds.partition_point(|bound| matches!(bound, Datum::Bytea(bound) if **bound < *bytes));
        let reached_count =
            bounds.partition_point(|bound| matches!(bound, Datum::Bytea(bound) if **bound <= *bytes));
        let places = match (end, self.strategy) {
            // The last range that begins at or below the value may reach beyond it.
            (RangeEnd::AtLeast, Strategy::Range) => reached_count.saturating_sub(1)..bounds.len(),
            (RangeEnd::AtLeast, _) => below_count..bounds.len(),
            (RangeEnd::AtMost, _) => 0..reached_count,
            (RangeEnd::Below, _) => 0..below_count,
        };
        // The default partition's number comes before those of the bounds.
        let ids =
            places.map(|place| place + 2).chain([1]).map(|at| number_at(numbers, at).map(|id| id as u32));
        ids.filter(|id| *id != Ok(0)).collect::<Result<_>>().map(Some)
    }
}
