//! Checks that SQL's types hold a file's values as they are, and rewrites the few layouts that the conversion does not know.

use arrow_array::cast::AsArray;
use arrow_array::types as arrow;
use arrow_array::{Array, ArrayRef, Int64Array, StringArray};
use arrow_schema::{DataType, IntervalUnit, TimeUnit};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::civil::{self, DAY};
use orrery_types::columns::array_of;
use orrery_types::datum::{Datum, Interval};
use std::sync::Arc;

/// The column, ready to be converted to `ty`. Errors: 22008, 22003, 22021.
pub(crate) fn checked(column: &ArrayRef, ty: SqlType, truncates_nanoseconds: bool) -> Result<ArrayRef> {
    let column = rewritten(column, ty)?;
    check(&*column, truncates_nanoseconds).map(|()| column)
}

fn rewritten(column: &ArrayRef, ty: SqlType) -> Result<ArrayRef> {
    let interval =
        |months, days, millis: i64| Datum::Interval(Interval { months, days, micros: millis * 1000 });
    let intervals = |values: Vec<Option<Datum>>| {
        array_of(
            &values.into_iter().map(|it| it.unwrap_or(Datum::Null)).collect::<Vec<_>>(),
            SqlType::Interval,
        )
    };
    Ok(match column.data_type() {
        // DuckDB's -infinity is one above ours.
        DataType::Date32 => {
            let days = column.as_primitive::<arrow::Date32Type>();
            Arc::new(days.unary::<_, arrow::Date32Type>(|it| if it == -i32::MAX { i32::MIN } else { it }))
        }
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            let times = column.as_primitive::<arrow::TimestampMicrosecondType>();
            Arc::new(times.unary::<_, arrow::TimestampMicrosecondType>(|it| {
                if it == -i64::MAX { i64::MIN } else { it }
            }))
        }
        DataType::Decimal256(_, scale) => {
            let values = column.as_primitive::<arrow::Decimal256Type>().iter();
            Arc::new(
                values.map(|it| it.map(|it| format!("{it}e{}", -i32::from(*scale)))).collect::<StringArray>(),
            )
        }
        DataType::Interval(IntervalUnit::YearMonth) => intervals(
            column
                .as_primitive::<arrow::IntervalYearMonthType>()
                .iter()
                .map(|it| Some(interval(it?, 0, 0)))
                .collect(),
        )?,
        DataType::Interval(IntervalUnit::DayTime) => {
            let values = column.as_primitive::<arrow::IntervalDayTimeType>().iter();
            intervals(values.map(|it| it.map(|it| interval(0, it.days, it.milliseconds.into()))).collect())?
        }
        // Parquet's months, days and milliseconds.
        DataType::FixedSizeBinary(12) if ty == SqlType::Interval => {
            let read = |bytes: &[u8]| {
                let part =
                    |at: usize| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]);
                let signed = |at| i32::try_from(part(at)).map_err(|_| civil::interval_out_of_range());
                Ok(interval(signed(0)?, signed(4)?, part(8).into()))
            };
            intervals(
                column
                    .as_fixed_size_binary()
                    .iter()
                    .map(|it| it.map(read).transpose())
                    .collect::<Result<_>>()?,
            )?
        }
        _ => column.clone(),
    })
}

fn check(column: &dyn Array, truncates: bool) -> Result<()> {
    let require = |holds: bool, error: fn() -> Error| if holds { Ok(()) } else { Err(error()) };
    let has_no_zero = |texts: &mut dyn Iterator<Item = Option<&str>>| {
        require(!texts.flatten().any(|it| it.contains('\0')), zero_byte)
    };
    match column.data_type() {
        DataType::List(_) => check(column.as_list::<i32>().values(), truncates),
        DataType::LargeList(_) => check(column.as_list::<i64>().values(), truncates),
        DataType::FixedSizeList(..) => check(column.as_fixed_size_list().values(), truncates),
        DataType::Map(..) => check(column.as_map().entries(), truncates),
        DataType::Struct(_) => column.as_struct().columns().iter().try_for_each(|it| check(it, truncates)),
        DataType::Dictionary(..) => check(column.as_any_dictionary().values(), truncates),
        DataType::Utf8 if !column.as_string::<i32>().value_data().contains(&0) => Ok(()),
        DataType::Utf8 => has_no_zero(&mut column.as_string::<i32>().iter()),
        DataType::LargeUtf8 => has_no_zero(&mut column.as_string::<i64>().iter()),
        DataType::Utf8View => has_no_zero(&mut column.as_string_view().iter()),
        DataType::Decimal128(precision, _) => {
            let values = column.as_primitive::<arrow::Decimal128Type>();
            require(values.validate_decimal_precision(*precision).is_ok(), too_many_digits)
        }
        DataType::Date32 => {
            let is_day = |it: i32| matches!(it, i32::MIN | i32::MAX) || civil::is_date(it.into());
            require(
                column.as_primitive::<arrow::Date32Type>().iter().flatten().all(is_day),
                civil::date_out_of_range,
            )
        }
        DataType::Date64 => {
            let is_day = |it: i64| civil::is_date(it.div_euclid(DAY / 1000));
            require(counts(column).iter().flatten().all(is_day), civil::date_out_of_range)
        }
        DataType::Timestamp(unit, _) => {
            let is_infinite = |it: i128| {
                *unit == TimeUnit::Microsecond && [i64::MIN, i64::MAX].map(i128::from).contains(&it)
            };
            check_counts(counts(column).iter(), *unit, truncates, |it| {
                civil::is_timestamp(it) || is_infinite(it)
            })
        }
        DataType::Time32(unit) => {
            let data = column.to_data();
            let values = data.buffer::<i32>(0);
            let counts = (0..column.len()).map(|row| column.is_valid(row).then(|| values[row].into()));
            check_counts(counts, *unit, truncates, |it| (0..=i128::from(DAY)).contains(&it))
        }
        DataType::Time64(unit) => {
            check_counts(counts(column).iter(), *unit, truncates, |it| (0..=i128::from(DAY)).contains(&it))
        }
        DataType::Duration(unit) => check_counts(counts(column).iter(), *unit, truncates, |_| true),
        DataType::Interval(IntervalUnit::MonthDayNano) => {
            let values = column.as_primitive::<arrow::IntervalMonthDayNanoType>().iter();
            check_counts(values.map(|it| Some(it?.nanoseconds)), TimeUnit::Nanosecond, truncates, |_| true)
        }
        _ => Ok(()),
    }
}

/// Any column of 64-bit numbers.
fn counts(column: &dyn Array) -> Int64Array {
    let data = column.to_data();
    Int64Array::new(
        arrow_buffer::ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len()),
        column.nulls().cloned(),
    )
}

fn check_counts(
    counts: impl Iterator<Item = Option<i64>>,
    unit: TimeUnit,
    truncates: bool,
    is_in_range: impl Fn(i128) -> bool,
) -> Result<()> {
    for count in counts.flatten() {
        let micros = match unit {
            TimeUnit::Second => i128::from(count) * 1_000_000,
            TimeUnit::Millisecond => i128::from(count) * 1000,
            TimeUnit::Microsecond => count.into(),
            TimeUnit::Nanosecond if truncates || count % 1000 == 0 => count.div_euclid(1000).into(),
            TimeUnit::Nanosecond => {
                let hint =
                    "truncate_nanoseconds = true, or --truncate-nanoseconds of orrery import, cuts them off.";
                return Err(Error::new(
                    SqlState::DATETIME_FIELD_OVERFLOW,
                    "a value has nanoseconds, and times keep only microseconds",
                )
                .with_hint(hint));
            }
        };
        if !is_in_range(micros) {
            return Err(Error::new(SqlState::DATETIME_FIELD_OVERFLOW, "a time is out of range"));
        }
    }
    Ok(())
}

fn zero_byte() -> Error {
    Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, "a text has a zero byte")
}

fn too_many_digits() -> Error {
    Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "a decimal has more digits than its type")
}
