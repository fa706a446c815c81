//! An error that binding found, raised only if the expression is evaluated.

use super::arrays::text_of;
use super::{Scalar, Volatility, typed_entry};
use crate::Expr;
use orrery_base::{Error, SqlState};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// The errors that say that something does not exist, or not yet.
const CODES: [SqlState; 5] = [
    SqlState::UNDEFINED_TABLE,
    SqlState::UNDEFINED_COLUMN,
    SqlState::UNDEFINED_FUNCTION,
    SqlState::UNDEFINED_OBJECT,
    SqlState::UNDEFINED_SCHEMA,
];

const RAISE_ENTRY: Scalar =
    typed_entry("raise", &[SqlType::Text, SqlType::Text], SqlType::Unknown, true, |call| {
        call.rows(true, |values| {
            let (code, message) = (text_of(&values[0])?, text_of(&values[1])?);
            let code = CODES.into_iter().find(|it| it.as_str() == code);
            Err(Error::new(code.unwrap_or(SqlState::INTERNAL_ERROR), message))
        })
    });

static RAISE: Scalar = RAISE_ENTRY;

/// The same for a function that no index may use.
static RAISE_STABLE: Scalar = Scalar { volatility: Volatility::Stable, ..RAISE_ENTRY };

/// Whether the error is about a missing object.
pub fn can_defer(error: &Error) -> bool {
    CODES.contains(&error.code())
}

/// An expression of this type that raises the error, in place of a function of this volatility.
pub fn expression(error: &Error, ty: SqlType, volatility: Volatility) -> Expr {
    let text = |text: &str| Expr::Literal { value: Datum::Text(text.into()), ty: SqlType::Text };
    let function = if volatility == Volatility::Immutable { &RAISE } else { &RAISE_STABLE };
    Expr::Call { function, args: vec![text(error.code().as_str()), text(error.message())], ty, position: 0 }
}
