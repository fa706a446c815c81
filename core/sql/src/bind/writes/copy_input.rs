//! The options of COPY FROM that concern single rows: DEFAULT, ON_ERROR, REJECT_LIMIT and LOG_VERBOSITY.

use crate::bind::CopyFormat;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::Name;

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyRowOptions {
    /// What stands for a column's default, unquoted.
    pub default: Option<String>,
    /// ON_ERROR ignore: a row is skipped if a value is not of its column's type.
    pub skips_bad_rows: bool,
    pub reject_limit: Option<u64>,
    pub verbosity: CopyVerbosity,
}

/// Which notices tell of skipped rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CopyVerbosity {
    Silent,
    #[default]
    Count,
    EachRow,
}

impl CopyRowOptions {
    /// Takes one option, of COPY TO if `to`. Errors: 22023, 0A000.
    pub(super) fn set(&mut self, name: &Name, value: &str, to: bool) -> Result<()> {
        let invalid =
            |message: String| Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).at(name.at));
        match (name.text.as_str(), value.to_ascii_lowercase().as_str()) {
            ("default", _) if to => return Err(Error::unsupported("DEFAULT in COPY TO").at(name.at)),
            ("default", _) => self.default = Some(value.to_owned()),
            ("on_error", _) if to => return invalid("COPY ON_ERROR cannot be used with COPY TO".to_owned()),
            ("on_error", action @ ("stop" | "ignore")) => self.skips_bad_rows = action == "ignore",
            ("log_verbosity", "silent") => self.verbosity = CopyVerbosity::Silent,
            ("log_verbosity", "default") => self.verbosity = CopyVerbosity::Count,
            ("log_verbosity", "verbose") => self.verbosity = CopyVerbosity::EachRow,
            ("reject_limit", _) => match value.parse() {
                Ok(0) | Err(_) => {
                    return invalid(format!("REJECT_LIMIT ({value}) must be greater than zero"));
                }
                Ok(limit) => self.reject_limit = Some(limit),
            },
            (option, _) => {
                return invalid(format!("COPY {} \"{value}\" not recognized", option.to_ascii_uppercase()));
            }
        }
        Ok(())
    }

    /// Errors: 42601, 22023 or 0A000 for options that do not go together.
    pub(super) fn check(&self, format: &CopyFormat) -> Result<()> {
        let marker_has =
            |byte: u8| self.default.as_ref().is_some_and(|marker| marker.as_bytes().contains(&byte));
        let (code, message) = if format.binary && (self.default.is_some() || self.skips_bad_rows) {
            (SqlState::SYNTAX_ERROR, "cannot specify DEFAULT or ON_ERROR ignore in BINARY mode")
        } else if self.reject_limit.is_some() && !self.skips_bad_rows {
            (SqlState::INVALID_PARAMETER_VALUE, "COPY REJECT_LIMIT requires ON_ERROR to be set to IGNORE")
        } else if marker_has(b'\n') || marker_has(b'\r') {
            (
                SqlState::INVALID_PARAMETER_VALUE,
                "COPY default representation cannot use newline or carriage return",
            )
        } else if marker_has(format.delimiter) || format.csv && marker_has(format.quote) {
            (
                SqlState::FEATURE_NOT_SUPPORTED,
                "the delimiter and the quote must not appear in the DEFAULT specification",
            )
        } else if self.default.as_ref() == Some(&format.null) {
            (
                SqlState::FEATURE_NOT_SUPPORTED,
                "NULL specification and DEFAULT specification cannot be the same",
            )
        } else {
            return Ok(());
        };
        Err(Error::new(code, message))
    }
}
