//! Aggregates that keep all rows of a group, NULLs too, and make one value of them: `array_agg`, `json_agg` and the like.

use super::super::{GroupedAccumulator, RunningGroups, RunningStep as Step};
use super::damaged;
use crate::functions::arrays;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray};
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::allocation;
use orrery_types::columns::{ColumnBuilder, datum_at};
use orrery_types::datum::Datum;
use orrery_types::value_bytes::{read_datum, write_datum};

/// Makes the value of a group from its rows, of which there is at least one.
pub(super) type Finish = fn(&[SqlType], SqlType, Rows<'_>) -> Result<Datum>;

/// The rows of a group, read as they are asked for: their values.
pub(super) struct Rows<'a> {
    types: &'a [SqlType],
    bytes: &'a [u8],
    /// With ORDER BY: the values of each row, in that order.
    ordered: Option<std::vec::IntoIter<&'a [u8]>>,
}

/// The key of the first row, and its values with all after them.
fn first_row(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}

fn read_row(types: &[SqlType], bytes: &mut &[u8]) -> Option<Vec<Datum>> {
    types.iter().map(|ty| read_datum(bytes, ty.base())).collect()
}

impl<'a> Rows<'a> {
    fn of(types: &'a [SqlType], bytes: &'a [u8], is_ordered: bool) -> Option<Rows<'a>> {
        if !is_ordered {
            return Some(Rows { types, bytes, ordered: None });
        }
        let (mut rows, mut rest) = (Vec::new(), bytes);
        while !rest.is_empty() {
            let (key, values) = first_row(rest)?;
            rest = values;
            read_row(types, &mut rest)?;
            rows.push((key, values));
        }
        rows.sort_by(|a, b| a.0.cmp(b.0));
        let values: Vec<&[u8]> = rows.into_iter().map(|row| row.1).collect();
        Some(Rows { types, bytes: &[], ordered: Some(values.into_iter()) })
    }
}

impl Iterator for Rows<'_> {
    type Item = Result<Vec<Datum>>;

    fn next(&mut self) -> Option<Result<Vec<Datum>>> {
        if let Some(ordered) = &mut self.ordered {
            let mut values = ordered.next()?;
            return Some(read_row(self.types, &mut values).ok_or_else(damaged));
        }
        if self.bytes.is_empty() {
            return None;
        }
        let Some((_, mut rest)) = first_row(self.bytes) else { return Some(Err(damaged())) };
        let row = read_row(self.types, &mut rest).ok_or_else(damaged);
        // What is damaged is read no further.
        self.bytes = if row.is_ok() { rest } else { &[] };
        Some(row)
    }
}

pub(super) struct Gathered {
    /// Of the function's own arguments.
    types: Vec<SqlType>,
    result: SqlType,
    finish: Finish,
    /// After the arguments stands the key of ORDER BY.
    is_ordered: bool,
    /// The rows of each group: for each the key's length and bytes, then the values.
    groups: Vec<Vec<u8>>,
    bytes: usize,
}

pub(super) fn gathered(
    args: &[SqlType],
    own: usize,
    result: SqlType,
    finish: Finish,
) -> Box<dyn GroupedAccumulator> {
    let types = args[..own].to_vec();
    Box::new(Gathered { types, result, finish, is_ordered: args.len() > own, groups: Vec::new(), bytes: 0 })
}

impl Gathered {
    fn add(&mut self, args: &[ArrayRef], row: usize, group: usize) -> Result<()> {
        let into = &mut self.groups[group];
        let before = into.len();
        let key = args.get(self.types.len()).map_or(&[][..], |keys| keys.as_binary::<i32>().value(row));
        into.extend_from_slice(&(key.len() as u32).to_le_bytes());
        into.extend_from_slice(key);
        for (column, ty) in args.iter().zip(&self.types) {
            write_datum(into, &datum_at(column, *ty, row)?);
        }
        self.bytes += into.len() - before;
        Ok(())
    }

    /// What a group comes to.
    fn value(&self, group: &[u8]) -> Result<Datum> {
        if group.is_empty() {
            return Ok(Datum::Null);
        }
        let rows = Rows::of(&self.types, group, self.is_ordered).ok_or_else(damaged)?;
        (self.finish)(&self.types, self.result, rows)
    }

    fn grow(&mut self, group_count: usize) {
        self.groups.resize_with(group_count.max(self.groups.len()), Vec::new);
    }
}

impl GroupedAccumulator for Gathered {
    fn update(
        &mut self,
        args: &[ArrayRef],
        groups: &[u32],
        selected: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.grow(group_count);
        for (row, &group) in groups.iter().enumerate() {
            if selected.is_some_and(|selected| selected.is_null(row) || !selected.value(row)) {
                continue;
            }
            self.add(args, row, group as usize)?;
        }
        Ok(())
    }

    fn states(&mut self, group_count: usize) -> Result<ArrayRef> {
        self.grow(group_count);
        let mut builder = ColumnBuilder::new(SqlType::Bytea, group_count);
        for group in self.groups.drain(..) {
            builder.push_bytes(&group)?;
        }
        self.bytes = 0;
        builder.finish()
    }

    fn merge(&mut self, states: &ArrayRef, groups: &[u32], group_count: usize) -> Result<()> {
        self.grow(group_count);
        let states = states.as_binary::<i32>();
        for (row, &group) in groups.iter().enumerate() {
            self.groups[group as usize].extend_from_slice(states.value(row));
            self.bytes += states.value(row).len();
        }
        Ok(())
    }

    fn run_on(&mut self, rows: &RunningGroups<'_>, into: &mut ColumnBuilder) -> Result<()> {
        self.grow(1);
        rows.each(|step| {
            match step {
                Step::Begin => self.groups[0].clear(),
                Step::Add(row) => self.add(rows.args, row, 0)?,
                Step::End => into.push(&self.value(&self.groups[0])?)?,
            }
            Ok(())
        })?;
        self.bytes = self.groups[0].len();
        Ok(())
    }

    fn finish(&mut self, group_count: usize) -> Result<ArrayRef> {
        self.grow(group_count);
        let mut builder = ColumnBuilder::new(self.result, group_count);
        for group in std::mem::take(&mut self.groups) {
            builder.push(&self.value(&group)?)?;
        }
        self.bytes = 0;
        builder.finish()
    }

    fn memory_bytes(&self) -> usize {
        self.bytes + self.groups.capacity() * size_of::<Vec<u8>>()
    }
}

/// `array_agg`: arrays become one of a dimension more.
pub(super) fn array(types: &[SqlType], result: SqlType, rows: Rows<'_>) -> Result<Datum> {
    let element = result.element().unwrap_or(SqlType::Text);
    let nested = matches!(types[0], SqlType::Array(_));
    let mut items = Vec::new();
    for row in rows {
        if items.len() == items.capacity() {
            items.try_reserve(1).map_err(|_| allocation::out_of_memory())?;
        }
        items.extend(row?.pop());
    }
    if nested {
        let message = if items.iter().any(Datum::is_null) {
            Some("cannot accumulate null arrays")
        } else if items.iter().any(|item| matches!(item, Datum::Array(array) if array.dimensions.is_empty()))
        {
            Some("cannot accumulate empty arrays")
        } else {
            None
        };
        if let Some(message) = message {
            let code = match message {
                "cannot accumulate null arrays" => orrery_base::SqlState::NULL_VALUE_NOT_ALLOWED,
                _ => orrery_base::SqlState::ARRAY_SUBSCRIPT_ERROR,
            };
            return Err(orrery_base::Error::new(code, message));
        }
    }
    Ok(Datum::Array(arrays::build(element, items, nested)?.into()))
}

/// `any_value` with ORDER BY.
pub(super) fn first_value(_: &[SqlType], _: SqlType, rows: Rows<'_>) -> Result<Datum> {
    for row in rows {
        if let Some(value) = row?.pop().filter(|value| !value.is_null()) {
            return Ok(value);
        }
    }
    Ok(Datum::Null)
}
