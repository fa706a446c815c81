//! Our columns as other programs know them. What has the right layout already goes out without a copy.

use crate::vectors;
use arrow_array::cast::AsArray;
use arrow_array::types::{Date32Type, Decimal128Type, TimestampMicrosecondType};
use arrow_array::{ArrayRef, IntervalMonthDayNanoArray, StringArray};
use arrow_buffer::IntervalMonthDayNano;
use arrow_schema::{DataType, Field, IntervalUnit, TimeUnit};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::{Datum, Interval};
use orrery_types::numeric::DECIMAL_NAN;
use orrery_types::vector::{VectorKind, exposed};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The key of a field's metadata that names its SQL type, where Arrow has none for it.
pub const TYPE_KEY: &str = "orrery.type";

/// The field that [`column_out`] fills.
pub fn field_out(name: &str, ty: SqlType, type_name: impl FnOnce() -> String) -> Field {
    let field = Field::new(name, type_of(ty), true);
    match ty {
        SqlType::Numeric
        | SqlType::Array(_)
        | SqlType::Vector(..)
        | SqlType::Json
        | SqlType::Jsonb
        | SqlType::TextBacked(_) => field.with_metadata(metadata(TYPE_KEY, &type_name())),
        SqlType::Uuid => field.with_metadata(metadata("ARROW:extension:name", "arrow.uuid")),
        _ => field,
    }
}

/// Other programs would take `infinity` for a day. Errors: 22008.
pub fn refuse_infinity(column: &ArrayRef, name: &str, ty: SqlType) -> Result<()> {
    let is_infinite = match ty.base() {
        SqlType::Date => {
            let days = column.as_primitive_opt::<Date32Type>();
            days.is_some_and(|days| days.iter().flatten().any(|day| matches!(day, i32::MIN | i32::MAX)))
        }
        SqlType::Timestamp | SqlType::Timestamptz => {
            let times = column.as_primitive_opt::<TimestampMicrosecondType>();
            times.is_some_and(|times| times.iter().flatten().any(|time| matches!(time, i64::MIN | i64::MAX)))
        }
        _ => false,
    };
    if is_infinite {
        let message = format!("column \"{name}\" holds infinity, which Arrow's times cannot");
        let hint = "Cast it to text, or leave it out with isfinite().";
        return Err(Error::new(SqlState::DATETIME_FIELD_OVERFLOW, message).with_hint(hint));
    }
    Ok(())
}

fn metadata(key: &str, value: &str) -> BTreeMap<String, String> {
    BTreeMap::from([(key.to_owned(), value.to_owned())])
}

fn type_of(ty: SqlType) -> DataType {
    match ty {
        SqlType::Numeric | SqlType::Unknown | SqlType::Array(_) | SqlType::Vector(VectorKind::Sparse, _) => {
            DataType::Utf8
        }
        SqlType::Vector(_, dimensions) => vectors::data_type(dimensions),
        SqlType::Interval => DataType::Interval(IntervalUnit::MonthDayNano),
        SqlType::Timestamptz => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        other => other.arrow(),
    }
}

/// Errors: 22003 for NaN in a decimal; 22015 for an interval beyond Arrow's.
pub fn column_out(column: &ArrayRef, ty: SqlType) -> Result<ArrayRef> {
    let values = || (0..column.len()).map(|row| datum_at(&**column, ty, row));
    Ok(match ty {
        SqlType::Numeric | SqlType::Unknown | SqlType::Array(_) | SqlType::Vector(VectorKind::Sparse, _) => {
            let text = |value: Datum| match exposed(value, ty) {
                Datum::Null => None,
                Datum::Text(text) => Some(text.to_string()),
                Datum::Numeric(number) => Some(number.to_string()),
                Datum::Array(array) => {
                    let mut text = String::new();
                    array.format_into(&mut text, Default::default());
                    Some(text)
                }
                other => Some(format!("{other:?}")),
            };
            Arc::new(values().map(|value| value.map(text)).collect::<Result<StringArray>>()?)
        }
        SqlType::Vector(kind, dimensions) => vectors::lists(column, kind, dimensions)?,
        SqlType::Interval => {
            let interval = |value: Datum| match value {
                Datum::Interval(interval) => month_day_nano(interval).map(Some),
                _ => Ok(None),
            };
            let intervals = values().map(|value| value.and_then(interval));
            Arc::new(intervals.collect::<Result<IntervalMonthDayNanoArray>>()?)
        }
        SqlType::Timestamptz if matches!(column.data_type(), DataType::Timestamp(..)) => {
            Arc::new(column.as_primitive::<TimestampMicrosecondType>().clone().with_timezone("UTC"))
        }
        SqlType::Decimal { .. } if holds_nan(column) => {
            let message =
                "a numeric column holds NaN, which Arrow's decimals cannot: cast it to double precision";
            return Err(Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message));
        }
        _ if column.data_type() == &ty.arrow() => column.clone(),
        _ => array_of(&values().collect::<Result<Vec<_>>>()?, ty)?,
    })
}

fn holds_nan(column: &ArrayRef) -> bool {
    let decimals = column.as_primitive_opt::<Decimal128Type>();
    decimals.is_some_and(|decimals| decimals.values().contains(&DECIMAL_NAN))
}

fn month_day_nano(interval: Interval) -> Result<IntervalMonthDayNano> {
    if !interval.is_finite() {
        return Err(Error::new(
            SqlState::INTERVAL_FIELD_OVERFLOW,
            "Arrow has no infinite intervals: cast them to text",
        ));
    }
    let nanos = interval.micros.checked_mul(1000).ok_or_else(|| {
        let message = "an interval of more than 292 years of time does not fit Arrow's nanoseconds";
        Error::new(SqlState::INTERVAL_FIELD_OVERFLOW, message)
    })?;
    Ok(IntervalMonthDayNano::new(interval.months, interval.days, nanos))
}
