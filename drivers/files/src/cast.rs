//! One type for a column that files have as several, and values as another type than their file's.

use arrow_array::ArrayRef;
use orrery_base::Result;
use orrery_expr::functions::cast::cast_datum;
use orrery_expr::functions::cast_context;
use orrery_types::columns::{ColumnBuilder, datum_at, nulls_of};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use orrery_types::{CastContext, SqlType};

/// A type that holds every value of both.
pub(crate) fn common_type(a: SqlType, b: SqlType) -> Option<SqlType> {
    use SqlType::{Date, Decimal, Float4, Float8, Int2, Int4, Int8, Numeric, Timestamp, Unknown};
    let is_number = |ty| matches!(ty, Int2 | Int4 | Int8 | Float4 | Float8 | Numeric | Decimal { .. });
    Some(match (a.min(b), a.max(b)) {
        (a, b) if a == b => a,
        (Unknown, other) | (Int2 | Int4, other @ (Int4 | Int8)) => other,
        (Int2 | Int4 | Float4, Float4 | Float8) => Float8,
        (Date, Timestamp) => Timestamp,
        (a, b) if is_number(a) && is_number(b) => Numeric,
        _ => return None,
    })
}

/// What does not widen goes through its text, as in COPY: so 1.5 is no integer, where a cast would round it.
pub fn cast_column(
    column: ArrayRef,
    from: SqlType,
    to: SqlType,
    settings: FormatSettings,
) -> Result<ArrayRef> {
    if from == to {
        return Ok(column);
    }
    if from == SqlType::Unknown {
        return nulls_of(to.layout(), column.len());
    }
    // The cast of a float to `numeric` keeps only 15 digits.
    let is_float = matches!(from, SqlType::Float4 | SqlType::Float8);
    let widens = common_type(from, to) == Some(to)
        && !(is_float && to == SqlType::Numeric)
        && cast_context(from, to) == Some(CastContext::Implicit);
    let mut builder = ColumnBuilder::new(to.layout(), column.len());
    for row in 0..column.len() {
        let value = match datum_at(&*column, from, row)? {
            Datum::Null => Datum::Null,
            value if widens => cast_datum(&value, to, false, settings)?,
            Datum::Numeric(number) if matches!(to, SqlType::Int2 | SqlType::Int4 | SqlType::Int8) => {
                text::parse(&number.without_trailing_zeros().to_string(), to)?
            }
            value => text::parse_with(&text::format(&value, from, settings.lossless()), to, settings)?,
        };
        builder.push(&value)?;
    }
    builder.finish()
}
