//! Joining: a process that finds its database file in a server's hands calls the methods of a session there. PostgreSQL's messages cannot
//! give it the answers of an embedded database (parameters typed by their values, results that outlive their transaction, columns of
//! parameters), so they carry calls of our own.
//!
//! The start-up packet has the option [`OPTION`]. After ReadyForQuery each FunctionCall holds a [`Call`], and is answered by one
//! FunctionCallResponse. Cancelling, and the error that ends a connection, are PostgreSQL's.
//!
//! - J1: both sides are of one version, so the encoding may change with any release.
//! - J2: values travel in the engine's own form and are not checked as a stranger's would be: only the server's system user may join.

pub mod client;
mod codec;
mod values;

pub use codec::Codec;
pub use values::Columns;

use codec::{record, variants};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Field, Prepared, Tag};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;

/// Its value is [`VERSION`], a blank, and the identity of the file that the client means.
pub const OPTION: &str = "_pq_.orrery_join";
/// See J1. The number behind the slash counts changes between releases.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), "/1");

pub(crate) const CALL: u8 = b'F';
pub(crate) const ANSWER: u8 = b'V';

variants! {
    /// What a client asks for; each names its answer. What is under way has a handle, until its end, its first error, or `Close`.
    pub enum Call {
        /// [`Executed`]
        0 => Execute { statement: Source, params: Vec<Datum> },
        /// `Tag`
        1 => ExecuteMany { statement: Source, params: Columns },
        /// `StatementDescription`
        2 => DescribeStatement { statement: Source },
        /// `Vec<TableDescription>`
        3 => DescribeTables,
        /// `SchemaScript`
        4 => SchemaScript,
        /// A handle.
        5 => CopyIn { statement: Source },
        /// A handle and the `Tag` so far.
        6 => CopyOut { statement: Source },
        /// A handle.
        7 => Backup,
        /// Of rows `(Option<Columns>, Tag)`, of COPY TO `(Option<Vec<u8>>, Tag)`, of a backup `Option<Piece>`; COPY FROM ends with its `Tag`.
        8 => Next { handle: u64 },
        /// Bytes for COPY FROM.
        9 => Write { handle: u64, bytes: Vec<u8> },
        10 => Close { handles: Vec<u64> },
        /// A text did not parse.
        11 => FailTransaction,
    }
}

impl Call {
    /// Whether it begins a statement: that waits for its turn, and forgets an earlier request to cancel.
    pub fn begins_statement(&self) -> bool {
        !matches!(
            self,
            Call::Backup
                | Call::Next { .. }
                | Call::Write { .. }
                | Call::Close { .. }
                | Call::FailTransaction
        )
    }
}

variants! {
    /// What a statement gave.
    pub enum Executed {
        0 => Done { tag: Tag },
        /// The row of a key, or none: the whole result.
        1 => Row { fields: Vec<Field>, format: FormatSettings, values: Option<Vec<Datum>> },
        2 => Rows { fields: Vec<Field>, format: FormatSettings, tag: Tag, handle: u64 },
    }
}

/// What the server makes the same statement of.
pub struct Source {
    pub(crate) text: String,
    /// Characters before it in the text that the client parsed, from whose start the positions of its errors count.
    pub(crate) offset_chars: u32,
    /// See [`Prepared::as_of`].
    pub(crate) moment: Option<u64>,
}

record!(Source { text, offset_chars, moment });

impl Source {
    pub fn of(prepared: &Prepared) -> Source {
        Source {
            text: prepared.text().to_owned(),
            offset_chars: prepared.offset_chars(),
            moment: prepared.moment(),
        }
    }
}

/// Appends a message. Errors: 54000; nothing is appended then.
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
