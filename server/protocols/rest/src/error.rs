//! PostgREST's own error codes, and the statuses of errors. `PGRST116` travels as the SQLSTATE `PG116`, so that it rolls a transaction back
//! and crosses a cluster as any other error does.

use orrery_base::{Error, SqlState};
use serde_json::{Value, json};

#[derive(Clone, Copy)]
pub(crate) enum Code {
    Syntax = 100,
    FunctionMethod = 101,
    Body = 102,
    Range = 103,
    PutFilters = 105,
    Schema = 106,
    MediaType = 107,
    NotEmbedded = 108,
    PutKey = 115,
    NotOneRow = 116,
    Method = 117,
    OrderByMany = 118,
    Preference = 122,
    MaxAffected = 124,
    NoRelationship = 200,
    AmbiguousRelationship = 201,
    NoFunction = 202,
    AmbiguousFunction = 203,
    NoColumn = 204,
    NoTable = 205,
}

impl Code {
    pub(crate) fn error(self, message: impl Into<String>) -> Error {
        let digit = |unit: u8| b'0' + self as u8 / unit % 10;
        Error::new(SqlState([b'P', b'G', digit(100), digit(10), digit(1)]), message)
    }
}

/// Errors: 54000.
pub(crate) fn at_most(count: usize, limit: usize, what: &str) -> Result<(), Error> {
    if count > limit {
        return Err(Error::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("a request may have {limit} {what}"),
        ));
    }
    Ok(())
}

/// The body of an error's response.
pub fn error_json(error: &Error) -> Value {
    let code = match error.code().as_str() {
        "28P01" => "PGRST301".to_owned(),
        code => code.strip_prefix("PG").map_or_else(|| code.to_owned(), |number| format!("PGRST{number}")),
    };
    json!({ "code": code, "message": error.message(), "details": error.detail(), "hint": error.hint() })
}

/// `None`: the status that the server's other routes give this error.
pub fn error_status(error: &Error, is_anonymous: bool) -> Option<u16> {
    Some(match error.code().as_str() {
        "PG201" | "PG203" => 300,
        "23502" | "23514" | "23P01" => 400,
        "42501" if is_anonymous => 401,
        "PG202" | "PG205" | "42883" | "42P01" => 404,
        "PG101" | "PG105" | "PG117" | "25006" => 405,
        "PG106" | "PG107" | "PG116" => 406,
        "PG103" => 416,
        // A routine chooses its status.
        code => code.strip_prefix("PT")?.parse().ok().filter(|it| (300..600).contains(it))?,
    })
}
