//! Why a text cannot be read, and how SQL says it.

use orrery_base::{Error, SqlState};
use std::{fmt, io};

/// See the module.
#[derive(Debug)]
pub enum ReadError {
    /// What the file has is wrong.
    Data(Error),
    /// With what was being read.
    Io(String, io::Error),
    /// An option is wrong, or one must decide.
    Usage(String),
}

pub type Result<T> = std::result::Result<T, ReadError>;

/// The options of `orrery import` that messages name, and what SQL has for them. A longer one comes before its prefix.
const SQL_OPTIONS: &[(&str, &str)] = &[
    ("--delimiter ';' or --delimiter ,", "delim = ';' or delim = ','"),
    ("--delimiter", "delim"),
    ("--quote none", "quote = ''"),
    ("--quote ", "quote = "),
    ("--escape ", "escape = "),
    ("--encoding", "encoding"),
    ("--skip 0", "skip = 0"),
    ("--skip", "skip"),
    ("--header", "header = true"),
    ("--comment", "comment"),
    ("--pad", "null_padding"),
    ("--decimal-comma", "decimal_separator = ','"),
    ("--date-order says dmy, mdy or ymd", "dateformat says the order"),
    ("--date-order", "dateformat"),
    ("--type", "types"),
    ("--null", "nullstr"),
    ("--format csv", "read_csv"),
];

impl ReadError {
    pub fn io(what: impl Into<String>) -> impl FnOnce(io::Error) -> ReadError {
        let what = what.into();
        move |error| ReadError::Io(what, error)
    }
}

impl From<Error> for ReadError {
    fn from(error: Error) -> Self {
        ReadError::Data(error)
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Data(error) => match error.hint().map(in_sql) {
                Some(hint) => {
                    error.reworded(|it| it.replace("with --encoding", "with encoding")).with_hint(hint)
                }
                None => error,
            },
            ReadError::Io(what, error) => io_error(&what, &error),
            ReadError::Usage(message) => Error::new(SqlState::INVALID_PARAMETER_VALUE, in_sql(&message)),
        }
    }
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReadError::Data(error) => write!(f, "{} ({})", error.message(), error.code()),
            ReadError::Io(what, error) => write!(f, "{what}: {error}"),
            ReadError::Usage(message) => f.write_str(message),
        }
    }
}

/// 58P01 or 58030 for what the system says; 22P04 for what a decompressor says.
pub fn io_error(what: &str, error: &io::Error) -> Error {
    let code = match error.raw_os_error() {
        Some(_) if error.kind() == io::ErrorKind::NotFound => SqlState::UNDEFINED_FILE,
        Some(_) => SqlState::IO_ERROR,
        None => SqlState::BAD_COPY_FILE_FORMAT,
    };
    Error::new(code, format!("{what}: {error}"))
}

/// The same error, with the place in a file before its message.
pub fn in_place(error: &Error, place: &str) -> Error {
    let placed = Error::new(error.code(), format!("{place}{}", error.message()));
    let placed = error.detail().into_iter().fold(placed, Error::with_detail);
    error.hint().into_iter().fold(placed, Error::with_hint)
}

/// Advice with the options of SQL.
pub(crate) fn in_sql(advice: &str) -> String {
    SQL_OPTIONS.iter().fold(advice.to_owned(), |text, (option, own)| text.replace(option, own))
}
