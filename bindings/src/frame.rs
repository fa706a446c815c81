//! Whole results for data frames, whose users compute with what [`arrow`](crate::arrow) gives as text.
//!
//! Arrow has no type for every value of these SQL types, so all rows are read before a column gets its type:
//!
//! | SQL | Arrow |
//! |---|---|
//! | `numeric` | Int64 if all are integers that fit; else Float64; Decimal128 where a float would change units or hundredths |
//! | `interval` | Duration(µs); see [`MonthIntervals`] for those with months, which have no fixed length |
//! | arrays | lists, nested by dimension; text if the rows differ in their number of dimensions |

use crate::arrow::{ArrowReader, column_out, refuse_infinity, schema_of};
use crate::types::Field;
use arrow_array::cast::AsArray;
use arrow_array::types::Time64MicrosecondType;
use arrow_array::{
    ArrayRef, Decimal128Array, DurationMicrosecondArray, Float64Array, Int32Array, Int64Array,
    LargeListArray, RecordBatch, RecordBatchOptions, StringArray, StructArray,
};
use arrow_buffer::{NullBuffer, OffsetBuffer};
use arrow_schema::{ArrowError, Field as ArrowField, Schema, SchemaRef};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::columns::{Batch, array_of, datum_at};
use orrery_types::datum::{Datum, Interval};
use orrery_types::numeric::Numeric;
use std::sync::Arc;

/// What a column of intervals becomes when one of them has months.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MonthIntervals {
    /// Arrow's Interval(MonthDayNano).
    Native,
    /// A struct of `months`, `days` and `microseconds`, for libraries without that type.
    Struct,
}

const DAY_MICROS: i64 = 86_400_000_000;
/// Below this a float holds every hundredth.
const FLOAT_EXACT_MAX: f64 = 1e13;
const DECIMAL_DIGIT_COUNT: u8 = 38;

impl ArrowReader {
    /// Reads all rows that are left, with sums and averages as numbers, intervals as durations and arrays as lists. Errors: what the
    /// query meets; 22008 for infinite times and 24:00.
    pub fn into_frame(mut self, months: MonthIntervals) -> Result<(SchemaRef, Vec<RecordBatch>)> {
        let mut batches = Vec::new();
        while let Some(batch) = self.rows.next_batch()? {
            batches.push(batch);
        }
        let mut columns = vec![Vec::new(); batches.len()];
        let mut arrow_fields = Vec::new();
        let plain = schema_of(self.rows.fields());
        for (index, field) in self.rows.fields().iter().enumerate() {
            let (ty, plain) = (field.ty.to_engine(), plain.field(index));
            let typed = match ty {
                SqlType::Numeric | SqlType::Interval | SqlType::Array(_) => {
                    typed(field, &values(&batches, index, ty)?, ty, months)?
                }
                _ => None,
            };
            let mut offset = 0;
            for (batch, columns) in batches.iter().zip(&mut columns) {
                columns.push(match &typed {
                    Some(whole) => whole.slice(offset, batch.row_count),
                    None => check_times(&batch.columns[index], field)
                        .and_then(|()| column_out(&batch.columns[index], ty))?,
                });
                offset += batch.row_count;
            }
            arrow_fields.push(typed.map_or_else(
                || plain.clone(),
                |it| ArrowField::new(&field.name, it.data_type().clone(), true),
            ));
        }
        let schema = Arc::new(Schema::new(arrow_fields));
        let record_batch = |(batch, columns): (&Batch, Vec<ArrayRef>)| {
            let options = RecordBatchOptions::new().with_row_count(Some(batch.row_count));
            RecordBatch::try_new_with_options(schema.clone(), columns, &options).map_err(internal)
        };
        let batches = batches.iter().zip(columns).map(record_batch).collect::<Result<_>>()?;
        Ok((schema, batches))
    }
}

/// Errors: 22008 for infinity, and for 24:00, of which polars would make a null.
fn check_times(column: &ArrayRef, field: &Field) -> Result<()> {
    let times = column.as_primitive_opt::<Time64MicrosecondType>();
    if times.is_some_and(|times| times.iter().any(|time| time == Some(DAY_MICROS))) {
        let message = format!("column \"{}\" holds 24:00:00, which a frame's times cannot", field.name);
        return Err(
            Error::new(SqlState::DATETIME_FIELD_OVERFLOW, message).with_hint("Cast it to interval or text.")
        );
    }
    refuse_infinity((column, field))
}

fn values(batches: &[Batch], index: usize, ty: SqlType) -> Result<Vec<Datum>> {
    batches
        .iter()
        .flat_map(|batch| (0..batch.row_count).map(move |row| datum_at(&*batch.columns[index], ty, row)))
        .collect()
}

/// `None`: the column goes out as it does elsewhere.
fn typed(field: &Field, values: &[Datum], ty: SqlType, months: MonthIntervals) -> Result<Option<ArrayRef>> {
    match (ty, ty.element()) {
        (SqlType::Numeric, _) => Ok(numbers(values)),
        (SqlType::Interval, _) => Ok(intervals(values, months)),
        (_, Some(element)) => lists(field, values, element, months),
        _ => Ok(None),
    }
}

/// `None` for more digits than Arrow's decimals have.
fn numbers(values: &[Datum]) -> Option<ArrayRef> {
    let all =
        || values.iter().map(|value| if let Datum::Numeric(number) = value { Some(number) } else { None });
    let as_integer = |it: &Numeric| (it.is_finite() && it.scale() == 0).then(|| it.to_i64().ok()).flatten();
    let integers: Option<Int64Array> =
        all().map(|it| it.map_or(Some(None), |it| as_integer(it).map(Some))).collect();
    if let Some(integers) = integers.filter(|_| all().any(|it| it.is_some())) {
        return Some(Arc::new(integers));
    }
    let fits_float = |it: &Numeric| {
        let float = it.to_f64();
        !it.is_finite()
            || float.abs() < FLOAT_EXACT_MAX
            || float.to_string().parse::<Numeric>().is_ok_and(|back| back.key_digits() == it.key_digits())
    };
    if all().flatten().all(fits_float) {
        return Some(Arc::new(all().map(|it| it.map(Numeric::to_f64)).collect::<Float64Array>()));
    }
    let scale = all().flatten().map(|it| it.without_trailing_zeros().scale()).max()?;
    let scale = u8::try_from(scale).ok().filter(|&it| it <= DECIMAL_DIGIT_COUNT)?;
    let limit = 10u128.pow(DECIMAL_DIGIT_COUNT.into());
    let as_decimal = |it: &Numeric| {
        it.with_scale(scale.into()).to_decimal128(scale).filter(|it| it.unsigned_abs() < limit)
    };
    let decimals: Decimal128Array =
        all().map(|it| it.map_or(Some(None), |it| as_decimal(it).map(Some))).collect::<Option<_>>()?;
    Some(Arc::new(decimals.with_precision_and_scale(DECIMAL_DIGIT_COUNT, scale as i8).ok()?))
}

fn intervals(values: &[Datum], months: MonthIntervals) -> Option<ArrayRef> {
    let all = || {
        values.iter().map(|value| if let Datum::Interval(interval) = value { Some(*interval) } else { None })
    };
    let micros = |it: Interval| {
        i64::from(it.days).checked_mul(DAY_MICROS)?.checked_add(it.micros).filter(|_| it.months == 0)
    };
    let durations: Option<DurationMicrosecondArray> =
        all().map(|it| it.map_or(Some(None), |it| micros(it).map(Some))).collect();
    if let Some(durations) = durations {
        return Some(Arc::new(durations));
    }
    // The conversion to Arrow's own type refuses an infinity.
    if months == MonthIntervals::Native || all().flatten().any(|interval| !interval.is_finite()) {
        return None;
    }
    let parts: [(&str, ArrayRef); 3] = [
        ("months", Arc::new(all().map(|it| Some(it?.months)).collect::<Int32Array>())),
        ("days", Arc::new(all().map(|it| Some(it?.days)).collect::<Int32Array>())),
        ("microseconds", Arc::new(all().map(|it| Some(it?.micros)).collect::<Int64Array>())),
    ];
    let fields =
        parts.iter().map(|(name, part)| ArrowField::new(*name, part.data_type().clone(), true)).collect();
    Some(Arc::new(StructArray::try_new(fields, parts.map(|it| it.1).into(), Some(nulls(values))).ok()?))
}

fn lists(
    field: &Field,
    values: &[Datum],
    element: SqlType,
    months: MonthIntervals,
) -> Result<Option<ArrayRef>> {
    let arrays =
        || values.iter().map(|value| if let Datum::Array(array) = value { Some(array) } else { None });
    let depth = arrays().flatten().map(|it| it.dimensions.len()).max().unwrap_or(0).max(1);
    let is_ragged = arrays().flatten().any(|it| !it.dimensions.is_empty() && it.dimensions.len() != depth);
    if is_ragged || matches!(element, SqlType::Record(_)) {
        return Ok(None);
    }
    let items: Vec<Datum> = arrays().flatten().flat_map(|it| it.items.iter().cloned()).collect();
    let mut column = match typed(field, &items, element, months)? {
        Some(column) => column,
        // pandas has no lists of Arrow's type for them.
        None if element == SqlType::Uuid => {
            let text = |it: &Datum| {
                (!it.is_null()).then(|| orrery_types::text::format(it, element, Default::default()))
            };
            Arc::new(items.iter().map(text).collect::<StringArray>())
        }
        None => {
            let column = array_of(&items, element)?;
            check_times(
                &column,
                &Field { name: field.name.clone(), ty: crate::SqlType::from_engine(element) },
            )?;
            column_out(&column, element)?
        }
    };
    for level in (0..depth).rev() {
        let mut lengths = Vec::new();
        for array in arrays() {
            match array.filter(|it| !it.dimensions.is_empty()) {
                Some(array) => {
                    let list_count = array.dimensions[..level].iter().map(|it| it.length as usize).product();
                    lengths.extend(std::iter::repeat_n(array.dimensions[level].length as usize, list_count));
                }
                None if level == 0 => lengths.push(0),
                None => {}
            }
        }
        let item = Arc::new(ArrowField::new_list_field(column.data_type().clone(), true));
        let list = LargeListArray::try_new(
            item,
            OffsetBuffer::from_lengths(lengths),
            column,
            (level == 0).then(|| nulls(values)),
        );
        column = Arc::new(list.map_err(internal)?);
    }
    Ok(Some(column))
}

fn nulls(values: &[Datum]) -> NullBuffer {
    values.iter().map(|it| !it.is_null()).collect()
}

fn internal(error: ArrowError) -> Error {
    Error::internal(error.to_string())
}
