//! The functions behind SQL/JSON. No statement calls them by name: the binder passes the clauses as constant arguments.

mod constructors;
mod conversion;
mod query;
mod table;

pub use constructors::{ARRAY, IS_JSON, OBJECT, PARSE_UNIQUE, SCALAR};
pub use query::{MISFIT, OUTCOME, Options, Outcome, VALUE};
pub use table::{CELL_OUTCOME, CELL_VALUE, ROWS};

use super::arrays::special;
use super::{Scalar, TypedEval, Volatility};
use orrery_base::{Error, SqlState};

/// A function that is immutable only for some types and paths.
pub struct Variants {
    immutable: Scalar,
    stable: Scalar,
}

impl Variants {
    const fn new(name: &'static str, immutable: TypedEval, stable: TypedEval) -> Variants {
        Variants {
            immutable: special(name, immutable),
            stable: special(name, stable).changing(Volatility::Stable),
        }
    }

    pub fn pick(&self, is_immutable: bool) -> &Scalar {
        if is_immutable { &self.immutable } else { &self.stable }
    }
}

pub(super) fn duplicate_key(key: &str) -> Error {
    Error::new(
        SqlState::DUPLICATE_JSON_OBJECT_KEY_VALUE,
        format!("duplicate JSON object key value: \"{key}\""),
    )
}

fn bad_plan() -> Error {
    Error::internal("an SQL/JSON function was planned with other arguments")
}
