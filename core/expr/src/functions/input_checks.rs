//! Reads a text as a value without failing: for `pg_input_is_valid`, `pg_input_error_info`, and ON ERROR of SQL/JSON.

use super::arrays::{int4_of, special, text_of};
use super::{Scalar, Volatility, records};
use crate::eval::sizes::ITEM_BYTES;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::datum::Datum;
use orrery_types::parsing_size::parsing_bytes;
use orrery_types::text::FormatSettings;
use orrery_types::{SqlType, json};

/// The columns of `pg_input_error_info`.
pub const ERROR_FIELDS: [&str; 4] = ["message", "detail", "hint", "sql_error_code"];

/// One field of the error that reading gives, or NULL. It takes the arguments of [`records::READ`], then a place in [`ERROR_FIELDS`].
pub static INPUT_ERROR: Scalar = special("input error", |call| {
    call.rows(true, |values| {
        match read(text_of(&values[0])?, &values[1], call.settings(), call.context.governor) {
            Ok(_) => Ok(Datum::Null),
            Err(error) if is_bad_input(&error) => Ok(error_field(&error, int4_of(&values[2])? as usize)),
            Err(error) => Err(error),
        }
    })
})
.changing(Volatility::Stable);

/// `place` is one of [`ERROR_FIELDS`].
pub fn error_field(error: &Error, place: usize) -> Datum {
    let code = error.code();
    [Some(error.message()), error.detail(), error.hint(), Some(code.as_str())][place].into()
}

/// Whether the value is to blame, and not a limit or a cancellation. Paths and text queries report syntax errors.
pub(super) fn is_bad_input(error: &Error) -> bool {
    error.code().is_of_data() || error.code() == SqlState::SYNTAX_ERROR
}

/// As [`records::READ`], within the statement's memory.
pub(super) fn read(
    text: &str,
    target: &Datum,
    settings: FormatSettings,
    governor: &Governor,
) -> Result<Datum> {
    let ty = records::type_of(target);
    governor.check_growing(parsing_bytes(text.as_bytes(), ty))?;
    if matches!(ty, SqlType::Jsonb | SqlType::Array(_) | SqlType::Record(_)) {
        governor.check_growing(json::quoted_node_count(text.as_bytes()).saturating_mul(ITEM_BYTES))?;
    }
    records::read(&text.into(), target, settings)
}
