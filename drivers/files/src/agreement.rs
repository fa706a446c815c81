//! Makes the scans of a set of files read each column alike, also where no sample has settled how.

use crate::text::convert::{Conversion, DateForm};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// Its clones share what the scans have chosen, by the names of the columns.
#[derive(Clone, Debug, Default)]
pub(crate) struct Agreement {
    columns: Arc<Mutex<BTreeMap<String, Choices>>>,
}

#[derive(Debug, Default)]
struct Choices {
    date_forms: Vec<DateForm>,
    is_point_before_thousands: Option<bool>,
}

impl Agreement {
    /// Errors: 22008 or 22P02 if another file's column of this name was read in another way.
    pub(crate) fn check(&self, path: &str, name: &str, conversion: &Conversion, index: usize) -> Result<()> {
        let conflict = |code: SqlState, how: &str| {
            Error::new(
                code,
                format!("{path}: column {name} would be read with {how}, unlike in another file"),
            )
        };
        let mut columns = lock(&self.columns);
        let known = columns.entry(name.to_ascii_lowercase()).or_default();
        if let Some(form) = conversion.date_form(index).filter(|form| !known.date_forms.contains(form)) {
            if known.date_forms.iter().any(|other| other.usual == form.usual) {
                let error =
                    conflict(SqlState::DATETIME_FIELD_OVERFLOW, &format!("the {} first", form.order.first()));
                return Err(error.with_hint("sample_size = -1 looks at all rows first."));
            }
            known.date_forms.push(form);
        }
        match conversion.is_point_before_thousands(index) {
            Some(own) if own != *known.is_point_before_thousands.get_or_insert(own) => {
                let error = conflict(
                    SqlState::INVALID_TEXT_REPRESENTATION,
                    if own { "a point before thousands" } else { "a decimal point" },
                );
                Err(error.with_hint("Read the column as text, or each file alone."))
            }
            _ => Ok(()),
        }
    }
}
