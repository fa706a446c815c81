//! Attached processes: a process that finds its database file open in a server calls the methods of a session
//! in that server. PostgreSQL's messages cannot express the behaviour of an embedded database (parameters
//! typed by their values, results that outlive their transaction, columns of parameters), so they carry calls
//! of our own.
//!
//! The start-up packet has the option [`OPTION`]. After ReadyForQuery, each FunctionCall holds a [`Call`] and
//! is answered by one FunctionCallResponse. Cancellation and fatal errors use PostgreSQL's messages.
//!
//! - ATTACH1: both ends have the same [`VERSION`], so the encoding of calls may change in any release. The
//!   start-up packet and the refusal of another version are PostgreSQL's messages and never change, so every
//!   release understands that refusal.
//! - ATTACH2: values travel in the engine's internal form and are not fully validated, so only the server's
//!   system user may attach.

mod calls;
pub mod client;
pub(crate) mod codec;
mod polled;
pub mod sharing;
#[cfg(test)]
mod tests;
mod values;

pub use calls::Calls;
pub use codec::Codec;
pub use polled::Polled;
pub use values::{Columns, Values};

use bincode::{Decode, Encode};
use codec::{Decoder, encode};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Field, Prepared, Tag};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;

/// The start-up option. Its value is [`VERSION`], a space, and the identity of the file that the client
/// wants.
pub const OPTION: &str = "_pq_.orrery_join";

/// The release that last changed the encoding of calls or of values, and after the slash a number that grows with each
/// such change (ATTACH1). A release that changes neither keeps it, so that programs of the one before still attach.
/// Nodes compare it too, before one forwards statements to another ([`crate::served`]).
pub const VERSION: &str = "0.1.0/5";

pub(crate) const CALL: u8 = b'F';
const ANSWER: u8 = b'V';

/// A client's request. An operation that stays open has a handle until its end, its first error or
/// [`Call::Close`].
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum Call {
    /// Returns [`Executed`].
    Execute {
        statement: Source,
        params: Values,
    },
    /// Returns a `Tag`.
    ExecuteMany {
        statement: Source,
        params: Columns,
    },
    /// Returns a `StatementDescription`.
    DescribeStatement {
        statement: Source,
    },
    /// Returns a `Vec<TableDescription>`.
    DescribeTables,
    /// Returns a `SchemaScript`.
    SchemaScript,
    /// Returns a handle.
    CopyIn {
        statement: Source,
    },
    /// Returns a handle and the `Tag` so far.
    CopyOut {
        statement: Source,
    },
    /// Returns a handle.
    Backup,
    /// Returns `(Option<Columns>, Tag)` for rows, `(Option<Vec<u8>>, Tag)` for COPY TO and
    /// `Option<BackupChunk>` for a backup. It finishes a COPY FROM and returns its `Tag`.
    Next {
        handle: u64,
    },
    /// Sends data to a COPY FROM.
    Write {
        handle: u64,
        bytes: Vec<u8>,
    },
    Close {
        handles: Vec<u64>,
    },
    /// Fails the open transaction block, because the client could not parse a statement.
    FailTransaction,
    /// Takes the notices that routines have raised.
    TakeNotices,
    /// Returns an `Option<String>`, as do the next two: see [`orrery_engine::Database::change_keys`].
    AddKey {
        name: String,
        secret: Vec<u8>,
        is_passphrase: bool,
        salt: [u8; 16],
    },
    RemoveKey {
        name: String,
    },
    RotateKey,
    /// Returns the bytes for [`Call::RestoreSettings`].
    SaveSettings,
    RestoreSettings {
        saved: Vec<u8>,
    },
    /// Takes stored `StreamOptions`. Returns the position at which it starts, if any, and a handle that lasts until it is closed.
    Subscribe {
        options: Vec<u8>,
    },
    /// Returns the same.
    LiveQuery {
        statement: Source,
        params: Values,
    },
    /// Returns [`Polled`]. It may wait for less.
    Poll {
        handle: u64,
        wait_micros: u64,
    },
}

impl Call {
    /// Whether it begins a statement, which waits for admission and clears an earlier cancellation.
    pub fn begins_statement(&self) -> bool {
        !matches!(
            self,
            Call::Backup
                | Call::Next { .. }
                | Call::Write { .. }
                | Call::Close { .. }
                | Call::FailTransaction
                | Call::TakeNotices
                | Call::Poll { .. }
        )
    }
}

/// The result of [`Call::Execute`].
#[derive(Clone, Debug, PartialEq)]
pub enum Executed {
    Done {
        tag: Tag,
    },
    /// A complete result of at most one row.
    Row {
        fields: Vec<Field>,
        format: FormatSettings,
        values: Option<Vec<Datum>>,
    },
    /// A result to read with [`Call::Next`].
    Rows {
        fields: Vec<Field>,
        format: FormatSettings,
        tag: Tag,
        handle: u64,
    },
}

/// What the server needs to prepare the same statement as the client.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Source {
    pub(crate) text: String,
    /// The statement's offset in the client's script. Error positions count from the script's start.
    pub(crate) offset_chars: u32,
    /// See [`Prepared::as_of`].
    pub(crate) as_of_micros: Option<u64>,
}

impl Source {
    pub fn of(prepared: &Prepared) -> Source {
        Source {
            text: prepared.text().to_owned(),
            offset_chars: prepared.offset_chars(),
            as_of_micros: prepared.as_of_micros(),
        }
    }
}

/// The body of a FunctionCall.
#[derive(Debug, PartialEq, Decode)]
pub struct Received {
    /// The client was interrupted before it sent the call.
    pub(crate) is_cancelled: bool,
    pub(crate) call: Call,
}

impl Received {
    /// Errors: 08P01.
    pub(crate) fn read(body: &[u8]) -> Result<Received> {
        Decoder::new(body).last()
    }
}

/// Encodes the value that a call returns.
pub fn encoded(value: impl Codec) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(&mut bytes, value.pack());
    bytes
}

/// Appends the response to a call: the state of the transaction block, and an [`encoded`] value or an error.
/// Errors: 54000.
pub fn write_answer(into: &mut Vec<u8>, block: Option<bool>, outcome: Result<Vec<u8>>) -> Result<()> {
    frame(into, ANSWER, u32::MAX as usize, |into| {
        encode(into, (block, outcome.as_ref().err().cloned()).pack());
        into.extend(outcome.unwrap_or_default());
    })
}

/// Appends a message. Errors: 54000, and then nothing is appended.
pub(crate) fn frame(
    into: &mut Vec<u8>,
    tag: u8,
    bytes_max: usize,
    body: impl FnOnce(&mut Vec<u8>),
) -> Result<()> {
    let start = into.len();
    into.extend([tag, 0, 0, 0, 0]);
    body(into);
    let length = into.len() - start - 1;
    if length > bytes_max {
        into.truncate(start);
        let message =
            format!("values of more than {bytes_max} bytes cannot pass to or from the server at once");
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    into[start + 1..start + 5].copy_from_slice(&(length as u32).to_be_bytes());
    Ok(())
}
