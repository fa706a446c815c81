//! Why a command has no ordinary reply. Clients match the texts of errors, so they are part of the protocol.

use crate::Bytes;
use crate::reply::Reply;
use orrery_base::{Error, SqlState};
use std::borrow::Cow;

pub(crate) enum Fault {
    /// The command has changed nothing, and its transaction goes on (REDIS3).
    Refused(Cow<'static, str>),
    /// The transaction must roll back.
    Engine(Error),
    Blocked(Block),
}

/// What a blocking command waits for.
pub(crate) struct Block {
    pub(crate) keys: Vec<Bytes>,
    /// 0: for ever.
    pub(crate) timeout_ms: u64,
    /// The arguments of later attempts, if they differ.
    pub(crate) retry: Option<Vec<Bytes>>,
}

pub(crate) type Step<T = ()> = Result<T, Fault>;
pub(crate) type Answer = Step<Reply>;

pub(crate) const SYNTAX: Fault = refused("ERR syntax error");
pub(crate) const NOT_INTEGER: Fault = refused("ERR value is not an integer or out of range");
pub(crate) const NOT_FLOAT: Fault = refused("ERR value is not a valid float");
pub(crate) const OUT_OF_RANGE: Fault = refused("ERR value is out of range");
pub(crate) const OVERFLOW: Fault = refused("ERR increment or decrement would overflow");
pub(crate) const NO_KEY: Fault = refused("ERR no such key");
pub(crate) const WRONG_TYPE: Fault =
    refused("WRONGTYPE Operation against a key holding the wrong kind of value");

pub(crate) const fn refused(text: &'static str) -> Fault {
    Fault::Refused(Cow::Borrowed(text))
}

pub(crate) fn formatted(text: String) -> Fault {
    Fault::Refused(text.into())
}

pub(crate) fn ensure(condition: bool, fault: Fault) -> Step {
    if condition { Ok(()) } else { Err(fault) }
}

pub(crate) fn wrong_arity(name: &str) -> Fault {
    formatted(format!("ERR wrong number of arguments for '{name}' command"))
}

pub(crate) fn unsupported(name: &str, part: &str) -> Fault {
    formatted(format!("ERR unknown or unsupported subcommand or option '{part}' of '{name}'"))
}

/// The start of a client's word, for a message.
pub(crate) fn shown(word: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&word[..word.len().min(128)])
}

pub(crate) fn exceeded(message: &str) -> Error {
    Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        Fault::Engine(error)
    }
}

impl From<Fault> for Reply {
    fn from(fault: Fault) -> Reply {
        let error = match fault {
            Fault::Refused(text) => return Reply::Error(text),
            Fault::Blocked(_) => return Reply::NullArray,
            Fault::Engine(error) => error,
        };
        let prefix = match error.code() {
            SqlState::INSUFFICIENT_PRIVILEGE => "NOPERM",
            SqlState::INVALID_PASSWORD => "WRONGPASS",
            SqlState::READ_ONLY_SQL_TRANSACTION => "READONLY",
            SqlState::OUT_OF_MEMORY => "OOM",
            SqlState::SERIALIZATION_FAILURE | SqlState::CANNOT_CONNECT_NOW => "TRYAGAIN",
            _ => "ERR",
        };
        Reply::Error(format!("{prefix} {} ({})", error.message(), error.code()).into())
    }
}
