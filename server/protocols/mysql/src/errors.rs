//! MySQL's error numbers, by which its clients choose an exception or a retry.

use crate::packet::Output;
use orrery_base::{Cause, Error, SqlState};

/// The codes of this crate's own errors, for which PostgreSQL has none.
pub(crate) const EMPTY_QUERY: SqlState = SqlState(*b"42M01");
pub(crate) const UNKNOWN_VARIABLE: SqlState = SqlState(*b"42M02");
pub(crate) const UNKNOWN_THREAD: SqlState = SqlState(*b"42M03");
pub(crate) const TOO_MANY_STATEMENTS: SqlState = SqlState(*b"54M01");

pub(crate) fn violation(message: &str) -> Error {
    Error::new(SqlState::PROTOCOL_VIOLATION, message)
}

pub(crate) fn syntax(message: impl Into<String>) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, message)
}

/// The error number and MySQL's SQLSTATE. An error without a counterpart keeps its own SQLSTATE.
pub(crate) fn number(error: &Error) -> (u16, [u8; 5]) {
    let code = error.code();
    let (number, state) = match code.as_str() {
        "08000" => (1153, b"08S01"),
        "08P01" => (1835, b"08S01"),
        "0A000" => (1235, b"42000"),
        "21000" => (1242, b"21000"),
        "22001" => (1406, b"22001"),
        "22003" => (1264, b"22003"),
        "22007" | "22008" => (1292, b"22007"),
        "22012" => (1365, b"22012"),
        "22021" | "22P02" => (1366, b"HY000"),
        "23502" => (1048, b"23000"),
        "23503" if error.is_caused_by(Cause::StillReferenced) => (1451, b"23000"),
        "23503" => (1452, b"23000"),
        "23505" => (1062, b"23000"),
        "23514" => (3819, b"HY000"),
        "25001" => (1568, b"25001"),
        "25006" => (1290, b"HY000"),
        "25P03" | "57P05" => (4031, b"HY000"),
        "26000" => (1243, b"HY000"),
        "28000" | "28P01" => (1045, b"28000"),
        "3B001" | "42883" => (1305, b"42000"),
        "3D000" | "3F000" => (1049, b"42000"),
        "40001" | "40P01" => (1213, b"40001"),
        "42501" => (1142, b"42000"),
        "42601" => (1064, b"42000"),
        "42701" => (1060, b"42S21"),
        "42702" => (1052, b"23000"),
        "42703" => (1054, b"42S22"),
        "42803" => (1055, b"42000"),
        "42M01" => (1065, b"42000"),
        "42M02" => (1193, b"HY000"),
        "42M03" => (1094, b"HY000"),
        "42P01" => (1146, b"42S02"),
        "42P04" => (1007, b"HY000"),
        "42P07" => (1050, b"42S01"),
        "53100" => (1021, b"HY000"),
        "53200" => (1037, b"HY001"),
        "53300" => (1040, b"08004"),
        "53400" => (1226, b"42000"),
        "54M01" => (1461, b"42000"),
        "55P03" => (1205, b"HY000"),
        "57014" => (1317, b"70100"),
        "57P01" | "57P03" => (1053, b"08S01"),
        "P0001" => (1644, b"45000"),
        _ => (1105, &code.0),
    };
    (number, *state)
}

impl Output {
    pub(crate) fn error(&mut self, error: &Error) {
        let (number, state) = number(error);
        let lines: Vec<&str> =
            [Some(error.message()), error.detail(), error.hint()].into_iter().flatten().collect();
        self.packet(|out| {
            out.extend(
                [&[0xff], &number.to_le_bytes()[..], b"#", &state, lines.join("\n").as_bytes()].concat(),
            )
        });
    }
}
