//! Finds the decimal type of Parquet that holds all values of a `numeric` column exactly.

use arrow_array::{ArrayRef, Decimal128Array};
use arrow_schema::{DECIMAL128_MAX_PRECISION, DataType};
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric;
use std::sync::Arc;

const QUOTIENT_SCALES: std::ops::RangeInclusive<usize> = 12..=20;

/// The most digits that the values have had so far.
#[derive(Default)]
pub(crate) struct Digits {
    before_point: usize,
    after_point: usize,
    /// The same without the zeros at the end.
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
            self.after_point = self.after_point.max(fraction.len());
            self.significant_after_point =
                self.significant_after_point.max(fraction.trim_end_matches('0').len());
        }
        Ok(())
    }

    /// `None` if no decimal of 128 bits holds all values. Other readers refuse or round a wider one.
    pub(crate) fn decimal_type(&self) -> Option<DataType> {
        let room = usize::from(DECIMAL128_MAX_PRECISION).checked_sub(self.before_point)?;
        // Some readers round a set of files to the scale of the first. That of a quotient varies, and `coalesce(sum(x), 0)` may show none.
        let is_accidental =
            QUOTIENT_SCALES.contains(&self.after_point) || self.before_point + self.after_point == 0;
        let scale = if is_accidental { *QUOTIENT_SCALES.end() } else { self.after_point };
        (!self.has_non_finite && self.significant_after_point <= room)
            .then(|| DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale.min(room) as i8))
    }
}

/// An observed column as the type that [`Digits::decimal_type`] has given, which has this scale.
pub(crate) fn decimal_column(column: &ArrayRef, ty: &DataType, scale: i8) -> Result<ArrayRef> {
    let coefficient = |number: Numeric| {
        let digits = number.with_scale(scale.unsigned_abs().into()).to_string().replace('.', "");
        digits.parse::<i128>().map_err(|_| Error::internal("a number is wider than its survey"))
    };
    let coefficients = numbers(column)?.into_iter().map(|number| number.map(coefficient).transpose());
    Ok(Arc::new(coefficients.collect::<Result<Decimal128Array>>()?.with_data_type(ty.clone())))
}

fn numbers(column: &ArrayRef) -> Result<Vec<Option<Numeric>>> {
    let number = |value| if let Datum::Numeric(number) = value { Some(number) } else { None };
    (0..column.len()).map(|row| datum_at(&**column, SqlType::Numeric, row).map(number)).collect()
}
