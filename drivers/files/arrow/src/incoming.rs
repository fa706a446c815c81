//! Other programs' Arrow columns as ours: they go to the executor as they are, without a row or a text between.

use crate::nested;
use arrow_array::cast::AsArray;
use arrow_array::types as arrow;
use arrow_array::{Array, ArrayRef, ArrowPrimitiveType, PrimitiveArray, UInt32Array};
use arrow_schema::{DataType, Field as ArrowField, IntervalUnit, TimeUnit};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::columns::{ColumnBuilder, datum_at, nulls_of};
use orrery_types::datum::{Datum, Interval};
use orrery_types::{civil, kernels};
use std::sync::Arc;

/// The SQL type that takes a field's values.
pub fn sql_type(field: &ArrowField) -> Result<SqlType> {
    let is_uuid = field.metadata().get("ARROW:extension:name").is_some_and(|name| name == "arrow.uuid");
    Ok(match field.data_type() {
        nested if nested::is_nested(nested) => SqlType::Jsonb,
        DataType::Null => SqlType::Unknown,
        DataType::Boolean => SqlType::Bool,
        DataType::Int8 | DataType::UInt8 | DataType::Int16 => SqlType::Int2,
        DataType::UInt16 | DataType::Int32 => SqlType::Int4,
        DataType::UInt32 | DataType::Int64 => SqlType::Int8,
        DataType::UInt64 => SqlType::Decimal { precision: 20, scale: 0 },
        DataType::Float16 | DataType::Float32 => SqlType::Float4,
        DataType::Float64 => SqlType::Float8,
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale)
            if *scale >= 0 && scale.unsigned_abs() <= *precision =>
        {
            SqlType::Decimal { precision: *precision, scale: scale.unsigned_abs() }
        }
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => SqlType::Text,
        DataType::FixedSizeBinary(16) if is_uuid => SqlType::Uuid,
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => {
            SqlType::Bytea
        }
        DataType::Date32 | DataType::Date64 => SqlType::Date,
        DataType::Timestamp(_, None) => SqlType::Timestamp,
        DataType::Timestamp(_, Some(_)) => SqlType::Timestamptz,
        DataType::Time32(_) | DataType::Time64(_) => SqlType::Time,
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            let element = sql_type(item)?;
            // Decimals and what has no type of its own are written as texts, which any array takes.
            match element {
                SqlType::Unknown => SqlType::Text,
                element => element.array().ok_or_else(|| unsupported(field))?,
            }
        }
        DataType::Duration(_) | DataType::Interval(IntervalUnit::MonthDayNano) => SqlType::Interval,
        DataType::Dictionary(_, values) => {
            sql_type(&ArrowField::new(field.name(), (**values).clone(), true))?
        }
        _ => return Err(unsupported(field)),
    })
}

fn unsupported(field: &ArrowField) -> Error {
    Error::unsupported(format!("column \"{}\" of Arrow type {}", field.name(), field.data_type()))
}

/// [`sql_type`] for values that go where `wanted` is taken: a list can be an array or JSON.
pub fn sql_type_for(field: &ArrowField, wanted: SqlType) -> Result<SqlType> {
    let is_list = nested::item_of(field.data_type()).is_some();
    Ok(match (sql_type(field)?, wanted) {
        (_, SqlType::Json | SqlType::Jsonb) if is_list => SqlType::Jsonb,
        (SqlType::Jsonb, SqlType::Array(_)) if is_list && !wanted.holds_vectors() => SqlType::Text,
        (ty, _) => ty,
    })
}

/// The column in the layout of `ty`, which [`sql_type`] or [`sql_type_for`] has given. Errors: 22003, 22008.
pub fn column_in(column: &ArrayRef, ty: SqlType) -> Result<ArrayRef> {
    let column = converted(column, ty)?;
    check_range(&column, ty).map(|()| column)
}

/// Arrow's types hold values that SQL's do not, and a column that has the right layout is stored as it is.
fn check_range(column: &ArrayRef, ty: SqlType) -> Result<()> {
    fn all<T: ArrowPrimitiveType>(column: &ArrayRef, fits: impl Fn(T::Native) -> bool) -> Result<()> {
        if column.as_primitive::<T>().iter().flatten().all(fits) { Ok(()) } else { Err(out_of_range()) }
    }
    // The extremes are the infinities.
    match ty {
        SqlType::Date => all::<arrow::Date32Type>(column, |it| {
            civil::is_date(it.into()) || matches!(it, i32::MIN | i32::MAX)
        }),
        SqlType::Timestamp | SqlType::Timestamptz => all::<arrow::TimestampMicrosecondType>(column, |it| {
            civil::is_timestamp(it.into()) || matches!(it, i64::MIN | i64::MAX)
        }),
        SqlType::Time => all::<arrow::Time64MicrosecondType>(column, |it| (0..=civil::DAY).contains(&it)),
        SqlType::Decimal { precision, .. }
            if !(1..=38).contains(&precision)
                || column
                    .as_primitive::<arrow::Decimal128Type>()
                    .validate_decimal_precision(precision)
                    .is_err() =>
        {
            Err(Error::new(
                SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
                format!("a value is out of range for type {ty}"),
            ))
        }
        _ => Ok(()),
    }
}

fn converted(column: &ArrayRef, ty: SqlType) -> Result<ArrayRef> {
    if nested::is_nested(column.data_type())
        || ty == SqlType::Jsonb && nested::item_of(column.data_type()).is_some()
    {
        return nested::texts(column, ty);
    }
    if column.data_type() == &ty.arrow() {
        return Ok(column.clone());
    }
    if column.data_type() == &DataType::Null {
        return nulls_of(ty, column.len());
    }
    if let DataType::Timestamp(TimeUnit::Microsecond, Some(_)) = column.data_type() {
        let plain = column.as_primitive::<arrow::TimestampMicrosecondType>().clone();
        return Ok(Arc::new(plain.with_timezone_opt(None::<Arc<str>>)));
    }
    if let Some(dictionary) = column.as_any_dictionary_opt() {
        let values = converted(dictionary.values(), ty)?;
        if values.is_empty() {
            return nulls_of(ty, column.len());
        }
        let rows = dictionary.normalized_keys().into_iter().map(|row| row as u32).collect::<Vec<_>>();
        let rows = UInt32Array::new(rows.into(), dictionary.nulls().cloned());
        return kernels::take(&values, &rows);
    }
    if let Some(texts) = column.as_string_opt::<i64>().filter(|_| ty == SqlType::Text) {
        return narrowed(texts);
    }
    let mut builder = ColumnBuilder::new(ty, column.len());
    if let Some(texts) = column.as_string_view_opt().filter(|_| ty == SqlType::Text) {
        for text in texts {
            match text {
                Some(text) => builder.push_bytes(text.as_bytes())?,
                None => builder.push_null(),
            }
        }
        return builder.finish();
    }
    let value = reader(column)?;
    for row in 0..column.len() {
        if column.is_null(row) { builder.push_null() } else { builder.push(&value(row)?)? }
    }
    builder.finish()
}

/// The same bytes under offsets of 32 bits. Errors: 54000.
fn narrowed(texts: &arrow_array::LargeStringArray) -> Result<ArrayRef> {
    let offsets = texts.value_offsets();
    let start = offsets[0];
    let too_long =
        |_| Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the texts of one batch have more than 2 GiB");
    let length = i32::try_from(offsets[texts.len()] - start).map_err(too_long)?;
    let offsets =
        arrow_buffer::OffsetBuffer::new(offsets.iter().map(|offset| (offset - start) as i32).collect());
    let bytes = texts.values().slice_with_length(start as usize, length as usize);
    let narrow = arrow_array::StringArray::try_new(offsets, bytes, texts.nulls().cloned());
    Ok(Arc::new(
        narrow.map_err(|error| Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, error.to_string()))?,
    ))
}

type ValueAt<'a> = Box<dyn Fn(usize) -> Result<Datum> + 'a>;

/// What reads a value of a column in another layout than ours.
fn reader(column: &ArrayRef) -> Result<ValueAt<'_>> {
    macro_rules! each {
        ($array:expr, $value:ident => $datum:expr) => {{
            let array = $array;
            Box::new(move |row| {
                let $value = array.value(row);
                Ok($datum)
            })
        }};
    }
    Ok(match column.data_type() {
        DataType::Int8 => each!(column.as_primitive::<arrow::Int8Type>(), it => Datum::Int2(it.into())),
        DataType::Float16 => {
            each!(column.as_primitive::<arrow::Float16Type>(), it => Datum::Float4(it.to_f32()))
        }
        DataType::UInt8 => each!(column.as_primitive::<arrow::UInt8Type>(), it => Datum::Int2(it.into())),
        DataType::UInt16 => each!(column.as_primitive::<arrow::UInt16Type>(), it => Datum::Int4(it.into())),
        DataType::UInt32 => each!(column.as_primitive::<arrow::UInt32Type>(), it => Datum::Int8(it.into())),
        DataType::UInt64 => each!(column.as_primitive::<arrow::UInt64Type>(), it => decimal(it.into(), 0)),
        &DataType::Decimal32(_, scale) => {
            each!(column.as_primitive::<arrow::Decimal32Type>(), it => decimal(it.into(), scale))
        }
        &DataType::Decimal64(_, scale) => {
            each!(column.as_primitive::<arrow::Decimal64Type>(), it => decimal(it.into(), scale))
        }
        DataType::LargeUtf8 => each!(column.as_string::<i64>(), it => Datum::Text(it.into())),
        DataType::Utf8View => each!(column.as_string_view(), it => Datum::Text(it.into())),
        DataType::LargeBinary => each!(column.as_binary::<i64>(), it => Datum::Bytea(it.into())),
        DataType::BinaryView => each!(column.as_binary_view(), it => Datum::Bytea(it.into())),
        DataType::FixedSizeBinary(_) => each!(column.as_fixed_size_binary(), it => Datum::Bytea(it.into())),
        DataType::Date64 => {
            let days = |millis: i64| i32::try_from(millis.div_euclid(86_400_000)).map_err(|_| out_of_range());
            each!(column.as_primitive::<arrow::Date64Type>(), it => Datum::Date(days(it)?))
        }
        DataType::Timestamp(unit, zone) => timestamps(column, *unit, zone.is_some()),
        DataType::Time32(unit) => {
            let scale = if *unit == TimeUnit::Second { 1_000_000 } else { 1000 };
            let counts = column.to_data();
            let counts = PrimitiveArray::<arrow::Int32Type>::new(counts.buffers()[0].clone().into(), None)
                .slice(counts.offset(), counts.len());
            Box::new(move |row| Ok(Datum::Time(i64::from(counts.value(row)) * scale)))
        }
        DataType::Time64(unit) => {
            let count = counts(column, *unit);
            Box::new(move |row| count(row).map(Datum::Time))
        }
        DataType::List(item) => lists(item, column.as_list::<i32>().clone(), |list, row| list.value(row))?,
        DataType::LargeList(item) => {
            lists(item, column.as_list::<i64>().clone(), |list, row| list.value(row))?
        }
        DataType::FixedSizeList(item, _) => {
            lists(item, column.as_fixed_size_list().clone(), |list, row| list.value(row))?
        }
        DataType::Duration(unit) => durations(column, *unit),
        DataType::Interval(IntervalUnit::MonthDayNano) => {
            each!(column.as_primitive::<arrow::IntervalMonthDayNanoType>(), it => Datum::Interval(Interval {
                months: it.months, days: it.days, micros: it.nanoseconds.div_euclid(1000),
            }))
        }
        other => return Err(Error::internal(format!("an Arrow column of {other} was not expected"))),
    })
}

fn decimal(coefficient: i128, scale: i8) -> Datum {
    Datum::Numeric(orrery_types::numeric::Numeric::from_decimal128(coefficient, scale.unsigned_abs().into()))
}

/// Lists as arrays of one dimension; lists of NULLs only as the text of one.
fn lists<'a, L: 'a>(item: &ArrowField, lists: L, at: fn(&L, usize) -> ArrayRef) -> Result<ValueAt<'a>> {
    let element = sql_type(item)?;
    Ok(Box::new(move |row| {
        let items = at(&lists, row);
        if element == SqlType::Unknown {
            let nulls = vec!["NULL"; items.len()];
            return Ok(Datum::Text(format!("{{{}}}", nulls.join(",")).into()));
        }
        let column = column_in(&items, element)?;
        let items = (0..column.len()).map(|at| datum_at(&*column, element, at)).collect::<Result<_>>()?;
        Ok(Datum::Array(Arc::new(ArrayValue::of(element, items))))
    }))
}

fn timestamps(column: &ArrayRef, unit: TimeUnit, has_zone: bool) -> ValueAt<'_> {
    let count = counts(column, unit);
    Box::new(move |row| {
        let micros = count(row)?;
        Ok(if has_zone { Datum::Timestamptz(micros) } else { Datum::Timestamp(micros) })
    })
}

fn durations(column: &ArrayRef, unit: TimeUnit) -> ValueAt<'_> {
    let count = counts(column, unit);
    Box::new(move |row| Ok(Datum::Interval(Interval { months: 0, days: 0, micros: count(row)? })))
}

/// The values of a column of 64-bit counts of `unit`, as microseconds; nanoseconds are rounded down.
fn counts(column: &ArrayRef, unit: TimeUnit) -> impl Fn(usize) -> Result<i64> + '_ {
    let data = column.to_data();
    let counts = PrimitiveArray::<arrow::Int64Type>::new(data.buffers()[0].clone().into(), None)
        .slice(data.offset(), data.len());
    move |row| {
        let count = counts.value(row);
        match unit {
            TimeUnit::Second => count.checked_mul(1_000_000),
            TimeUnit::Millisecond => count.checked_mul(1000),
            TimeUnit::Microsecond => Some(count),
            TimeUnit::Nanosecond => Some(count.div_euclid(1000)),
        }
        .ok_or_else(out_of_range)
    }
}

fn out_of_range() -> Error {
    Error::new(SqlState::DATETIME_FIELD_OVERFLOW, "a date or time of the Arrow stream is out of range")
}
