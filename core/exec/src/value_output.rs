//! Writes values for the details of errors.

use crate::ExecContext;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};

pub(crate) trait ValueOutput {
    fn text(&self, value: &Datum, ty: SqlType) -> String;
}

/// A `regclass` shows its number, as it does in the key of an index in PostgreSQL.
impl ValueOutput for FormatSettings {
    fn text(&self, value: &Datum, ty: SqlType) -> String {
        if value.is_null() { "null".to_owned() } else { text::format(value, ty, *self) }
    }
}

impl ValueOutput for ExecContext {
    fn text(&self, value: &Datum, ty: SqlType) -> String {
        let named = (!value.is_null()).then(|| self.environment.text_with_names(value, ty, self.format));
        named.flatten().unwrap_or_else(|| self.format.text(value, ty))
    }
}
