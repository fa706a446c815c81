//! `first(value, key)` and `last(value, key)`: the value of the row with the least or the greatest key. The value may be NULL. Rows without
//! a key do not count, and of rows with equal keys the first to arrive wins.

use crate::functions::kernel::Arg;
use crate::functions::{Aggregate, GroupedAccumulator, ResultType, RunningGroups, RunningStep, Value};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray};
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::catalog::hypertable::time_of;
use orrery_types::columns::{ColumnBuilder, datum_at};
use orrery_types::datum::Datum;
use orrery_types::value_bytes::{read_datum, write_datum};
use std::cmp::Ordering;

pub static FIRST: Aggregate = entry("first", |types| Bookends::boxed(types, Ordering::Less));
pub static LAST: Aggregate = entry("last", |types| Bookends::boxed(types, Ordering::Greater));

const fn entry(name: &'static str, accumulator: fn(&[SqlType]) -> Box<dyn GroupedAccumulator>) -> Aggregate {
    Aggregate { name, args: &[SqlType::Unknown; 2], result: ResultType::From(|types| types[0]), accumulator }
}

/// The best row of each group so far.
struct Bookends {
    /// Of the value and of the key.
    types: [SqlType; 2],
    /// How a better key compares with a worse one.
    wanted: Ordering,
    best: Vec<Option<[Datum; 2]>>,
    extra_bytes: usize,
    /// For each group, the best row of the batch at hand, or [`NO_ROW`].
    candidates: Vec<u32>,
}

const NO_ROW: u32 = u32::MAX;

fn bytes_of(row: Option<&[Datum; 2]>) -> usize {
    row.into_iter().flatten().map(crate::eval::sizes::datum_bytes).sum()
}

impl Bookends {
    fn boxed(types: &[SqlType], wanted: Ordering) -> Box<dyn GroupedAccumulator> {
        Box::new(Bookends {
            types: [types[0], types[1]],
            wanted,
            best: Vec::new(),
            extra_bytes: 0,
            candidates: Vec::new(),
        })
    }

    fn grow(&mut self, group_count: usize) {
        self.best.resize(group_count.max(self.best.len()), None);
    }

    /// The value is read only if the key wins.
    fn offer(&mut self, group: usize, key: Datum, value: &dyn Fn() -> Result<Datum>) -> Result<()> {
        let wins = match (&self.best[group], &key, self.types[1]) {
            (_, Datum::Null, _) => false,
            (None, ..) => true,
            (Some([_, Datum::Text(best)]), Datum::Text(key), SqlType::TextBacked(own)) => {
                own.key(key).cmp(&own.key(best)) == self.wanted
            }
            (Some([_, best]), key, _) => match time_of(key).zip(time_of(best)) {
                Some((key, best)) => key.cmp(&best) == self.wanted,
                None => key.order(best) == self.wanted,
            },
        };
        if wins {
            let worse = self.best[group].replace([value()?, key]);
            self.extra_bytes =
                self.extra_bytes + bytes_of(self.best[group].as_ref()) - bytes_of(worse.as_ref());
        }
        Ok(())
    }

    fn offer_row(&mut self, group: usize, args: &[ArrayRef], row: usize) -> Result<()> {
        let [value, key] = self.types;
        self.offer(group, datum_at(&*args[1], key, row)?, &|| datum_at(&*args[0], value, row))
    }

    fn value(&self, group: usize) -> &Datum {
        self.best[group].as_ref().map_or(&Datum::Null, |it| &it[0])
    }
}

impl GroupedAccumulator for Bookends {
    fn update(
        &mut self,
        args: &[ArrayRef],
        groups: &[u32],
        selected: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.grow(group_count);
        let is_selected = |row: &usize| selected.is_none_or(|it| it.value(*row) && it.is_valid(*row));
        let (mut rows, keys) = ((0..groups.len()).filter(is_selected), Value::Array(args[1].clone()));
        let (Ok(Arg::I64(times, _)), 0) = (Arg::new(&keys), args[1].null_count()) else {
            return rows.try_for_each(|row| self.offer_row(groups[row] as usize, args, row));
        };
        // In the order of time every row beats the one before, so the batch's winners are found before any value is read.
        self.candidates.resize(self.best.len(), NO_ROW);
        for row in rows {
            let candidate = &mut self.candidates[groups[row] as usize];
            if *candidate == NO_ROW || times[row].cmp(&times[*candidate as usize]) == self.wanted {
                *candidate = row as u32;
            }
        }
        for &group in groups {
            match std::mem::replace(&mut self.candidates[group as usize], NO_ROW) {
                NO_ROW => {}
                row => self.offer_row(group as usize, args, row as usize)?,
            }
        }
        Ok(())
    }

    fn states(&mut self, group_count: usize) -> Result<ArrayRef> {
        self.grow(group_count);
        let (mut states, mut bytes) = (ColumnBuilder::new(SqlType::Bytea, group_count), Vec::new());
        for row in self.best.drain(..) {
            bytes.clear();
            row.iter().flatten().for_each(|it| write_datum(&mut bytes, it));
            states.push_bytes(&bytes)?;
        }
        self.extra_bytes = 0;
        states.finish()
    }

    fn merge(&mut self, states: &ArrayRef, groups: &[u32], group_count: usize) -> Result<()> {
        self.grow(group_count);
        for (mut bytes, &group) in states.as_binary::<i32>().iter().map(Option::unwrap_or_default).zip(groups)
        {
            if bytes.is_empty() {
                continue;
            }
            let [Some(value), Some(key)] = self.types.map(|ty| read_datum(&mut bytes, ty)) else {
                return Err(Error::internal("a spilled aggregate state is damaged"));
            };
            self.offer(group as usize, key, &|| Ok(value.clone()))?;
        }
        Ok(())
    }

    fn run_on(&mut self, rows: &RunningGroups<'_>, into: &mut ColumnBuilder) -> Result<()> {
        self.grow(1);
        rows.each(|step| match step {
            RunningStep::Begin => {
                (self.best[0], self.extra_bytes) = (None, 0);
                Ok(())
            }
            RunningStep::Add(row) => self.offer_row(0, rows.args, row),
            RunningStep::End => into.push(self.value(0)),
        })
    }

    fn finish(&mut self, group_count: usize) -> Result<ArrayRef> {
        self.grow(group_count);
        let mut values = ColumnBuilder::new(self.types[0], group_count);
        (0..self.best.len()).try_for_each(|group| values.push(self.value(group)))?;
        self.best.clear();
        self.extra_bytes = 0;
        values.finish()
    }

    fn memory_bytes(&self) -> usize {
        self.best.capacity() * size_of::<Option<[Datum; 2]>>()
            + self.candidates.capacity() * 4
            + self.extra_bytes
    }
}
