//! Finds the decimal type of Arrow that holds all values of a `numeric` column exactly. A decimal has one scale, where each `numeric` has its own.

use arrow_array::{ArrayRef, Decimal128Array, Decimal256Array};
use arrow_buffer::i256;
use arrow_schema::DataType;
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The most digits that the values have had so far.
#[derive(Default)]
pub struct Digits {
    pub before_point: usize,
    pub scales: BTreeSet<usize>,
    /// Without the zeros at the end.
    significant_after_point: usize,
    has_non_finite: bool,
}

impl Digits {
    pub fn observe(&mut self, column: &ArrayRef) -> Result<()> {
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

    pub fn largest_scale(&self) -> usize {
        self.scales.last().copied().unwrap_or(0)
    }

    /// The scale nearest to `wanted` with which a decimal of this precision holds all values, if there is one.
    pub fn scale_within(&self, precision: u8, wanted: usize) -> Option<i8> {
        let room = usize::from(precision).checked_sub(self.before_point)?;
        (!self.has_non_finite && self.significant_after_point <= room).then(|| wanted.min(room) as i8)
    }
}

/// An observed column as a decimal type whose scale [`Digits::scale_within`] has given.
pub fn decimal_column(column: &ArrayRef, ty: &DataType) -> Result<ArrayRef> {
    let (DataType::Decimal128(_, scale) | DataType::Decimal256(_, scale)) = ty else {
        return Err(Error::internal(format!("{ty} is no decimal")));
    };
    let digits = |number: Numeric| {
        // Beside a large value, the scale may have no room for this one's zeros at the end.
        let scaled = number.without_trailing_zeros().with_scale(scale.unsigned_abs().into());
        assert_eq!(scaled.scale(), u16::from(scale.unsigned_abs()), "the survey has seen every value");
        scaled.to_string().replace('.', "")
    };
    let too_wide = || Error::internal("a number is wider than its survey");
    let coefficients = numbers(column)?.into_iter().map(|number| number.map(digits));
    Ok(if matches!(ty, DataType::Decimal128(..)) {
        let narrow = coefficients
            .map(|digits| digits.map(|digits| digits.parse::<i128>().map_err(|_| too_wide())).transpose());
        Arc::new(narrow.collect::<Result<Decimal128Array>>()?.with_data_type(ty.clone()))
    } else {
        let wide = coefficients
            .map(|digits| digits.map(|digits| i256::from_string(&digits).ok_or_else(too_wide)).transpose());
        Arc::new(wide.collect::<Result<Decimal256Array>>()?.with_data_type(ty.clone()))
    })
}

/// The values of a column of `numeric`.
pub fn numbers(column: &ArrayRef) -> Result<Vec<Option<Numeric>>> {
    let number = |value| if let Datum::Numeric(number) = value { Some(number) } else { None };
    (0..column.len()).map(|row| datum_at(&**column, SqlType::Numeric, row).map(number)).collect()
}
