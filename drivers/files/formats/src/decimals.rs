//! A `numeric` column as a decimal of Parquet.
//!
//! A decimal has one scale, where each `numeric` has its own. The field's metadata lists those that occur, for reading them back.

use arrow_array::ArrayRef;
use arrow_schema::{DECIMAL128_MAX_PRECISION, DataType, Field};
use orrery_arrow::{Digits, numbers};
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::columns::array_of;
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric;
use std::collections::BTreeSet;

const SCALES_KEY: &str = "orrery.scales";
const QUOTIENT_SCALES: std::ops::RangeInclusive<usize> = 12..=20;

/// `None` if no decimal of 128 bits holds all values. Other readers refuse or round a wider one.
pub(crate) fn decimal_type(digits: &Digits) -> Option<DataType> {
    let after_point = digits.largest_scale();
    // Some readers round a set of files to the scale of the first. That of a quotient varies, and `coalesce(sum(x), 0)` may show none.
    let is_accidental = QUOTIENT_SCALES.contains(&after_point) || digits.before_point + after_point == 0;
    let wanted = if is_accidental { *QUOTIENT_SCALES.end() } else { after_point };
    Some(DataType::Decimal128(
        DECIMAL128_MAX_PRECISION,
        digits.scale_within(DECIMAL128_MAX_PRECISION, wanted)?,
    ))
}

/// Turns a field of strings into one of decimals, if those hold all values.
pub(crate) fn decimal_field(digits: &Digits, mut field: Field) -> Field {
    let Some(ty) = decimal_type(digits) else { return field };
    let scales = Vec::from_iter(digits.scales.iter().map(usize::to_string));
    field.metadata_mut().insert(SCALES_KEY.to_owned(), scales.join(" "));
    field.with_data_type(ty)
}

/// The scales that the values of a column had before they were written as decimals.
pub(crate) struct Scales {
    written: BTreeSet<u8>,
}

impl Scales {
    pub(crate) fn of(field: &Field) -> Option<Scales> {
        let listed = field
            .metadata()
            .get(SCALES_KEY)
            .filter(|_| matches!(field.data_type(), DataType::Decimal128(..)))?;
        Some(Scales { written: listed.split(' ').filter_map(|scale| scale.parse().ok()).collect() })
    }

    /// Gives each `numeric` the least of them that holds it. Nothing is rounded, even if another program has changed the values.
    pub(crate) fn restore(&self, column: &ArrayRef) -> Result<ArrayRef> {
        let restored = |number: Numeric| {
            let shortest = number.without_trailing_zeros();
            let scale = self.written.iter().find(|scale| u16::from(**scale) >= shortest.scale());
            Datum::Numeric(scale.map_or(number, |scale| shortest.with_scale((*scale).into())))
        };
        let values = numbers(column)?.into_iter().map(|number| number.map_or(Datum::Null, restored));
        array_of(&Vec::from_iter(values), SqlType::Numeric)
    }
}
