//! Finds the decimal type of Parquet that holds all values of a `numeric` column exactly.
//!
//! A decimal has one scale, where each `numeric` has its own. The field's metadata lists those that occur, for reading them back.

use arrow_array::{ArrayRef, Decimal128Array};
use arrow_schema::{DECIMAL128_MAX_PRECISION, DataType, Field};
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric;
use std::collections::BTreeSet;
use std::sync::Arc;

const SCALES_KEY: &str = "orrery.scales";
const QUOTIENT_SCALES: std::ops::RangeInclusive<usize> = 12..=20;

/// The most digits that the values have had so far.
#[derive(Default)]
pub(crate) struct Digits {
    before_point: usize,
    scales: BTreeSet<usize>,
    /// Without the zeros at the end.
    significant_after_point: usize,
    has_non_finite: bool,
}

impl Digits {
    pub(crate) fn observe(&mut self, column: &ArrayRef) -> Result<()> {
        for number in numbers(column)?.into_iter().flatten() {
            let text = number.to_string();
            let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
            self.has_non_finite |= !number.is_finite();
            self.before_point = self.before_point.max(whole.trim_start_matches(['-', '0']).len());
            self.scales.insert(fraction.len());
            self.significant_after_point =
                self.significant_after_point.max(fraction.trim_end_matches('0').len());
        }
        Ok(())
    }

    /// `None` if no decimal of 128 bits holds all values. Other readers refuse or round a wider one.
    pub(crate) fn decimal_type(&self) -> Option<DataType> {
        let room = usize::from(DECIMAL128_MAX_PRECISION).checked_sub(self.before_point)?;
        let after_point = self.scales.last().copied().unwrap_or(0);
        // Some readers round a set of files to the scale of the first. That of a quotient varies, and `coalesce(sum(x), 0)` may show none.
        let is_accidental = QUOTIENT_SCALES.contains(&after_point) || self.before_point + after_point == 0;
        let scale = if is_accidental { *QUOTIENT_SCALES.end() } else { after_point };
        (!self.has_non_finite && self.significant_after_point <= room)
            .then(|| DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale.min(room) as i8))
    }

    /// Turns a field of strings into one of decimals, if those hold all values.
    pub(crate) fn decimal_field(&self, mut field: Field) -> Field {
        let Some(ty) = self.decimal_type() else { return field };
        let scales = Vec::from_iter(self.scales.iter().map(usize::to_string));
        field.metadata_mut().insert(SCALES_KEY.to_owned(), scales.join(" "));
        field.with_data_type(ty)
    }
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

/// An observed column as the type that [`Digits::decimal_type`] has given, which has this scale.
pub(crate) fn decimal_column(column: &ArrayRef, ty: &DataType, scale: i8) -> Result<ArrayRef> {
    let coefficient = |number: Numeric| {
        // Beside a large value, the scale may have no room for this one's zeros at the end.
        let scaled = number.without_trailing_zeros().with_scale(scale.unsigned_abs().into());
        assert_eq!(scaled.scale(), u16::from(scale.unsigned_abs()), "the survey has seen every value");
        let digits = scaled.to_string().replace('.', "");
        digits.parse::<i128>().map_err(|_| Error::internal("a number is wider than its survey"))
    };
    let coefficients = numbers(column)?.into_iter().map(|number| number.map(coefficient).transpose());
    Ok(Arc::new(coefficients.collect::<Result<Decimal128Array>>()?.with_data_type(ty.clone())))
}

fn numbers(column: &ArrayRef) -> Result<Vec<Option<Numeric>>> {
    let number = |value| if let Datum::Numeric(number) = value { Some(number) } else { None };
    (0..column.len()).map(|row| datum_at(&**column, SqlType::Numeric, row).map(number)).collect()
}
