//! The messages between processes that share a file: its *owner*, which has it open, and a *guest*.
//!
//! A guest sends the [`Call`](super::Call)s that a server takes, and [`Request`]s. Before it answers either, the owner may send
//! [`Callback`]s, each of which the guest answers in turn, and then the session's [`State`] if that has changed.

use super::client::{HEAD_BYTES, Inbox, packet};
use super::codec::{Codec, Decoder, encode, malformed};
use super::{CALL, Received, Values, frame};
use crate::CancelKey;
use crate::output::{Authentication, Output, Severity};
use crate::startup::CANCEL_REQUEST;
use bincode::{Decode, Encode};
use orrery_base::{Error, Result};
use orrery_engine::Field;
use std::time::Duration;

/// It grows with each change of these messages. Both ends must have the same, beside [`super::VERSION`].
pub const VERSION: u32 = 1;

/// The `process` of a request to cancel that cancels nothing. An owner that knows its secret answers with one byte.
pub const PING: u32 = 0;

const REQUEST: u8 = b'G';
const INTERJECTION: u8 = b'J';

/// A key and its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// What a guest asks beyond the calls. It returns nothing unless it says so.
#[derive(Clone, Encode, Decode)]
pub enum Request {
    /// The first message of a session. `portable` is the state that it had under the owner before.
    Begin {
        durability: Durability,
        portable: Vec<u8>,
    },
    SetThread {
        thread: u64,
    },
    CreateFunction {
        signature: String,
        number: u64,
    },
    /// `None` removes the frame.
    SetFrame {
        name: String,
        frame: Option<FrameOutline>,
    },
    KeyValue(KeyValueRequest),
    /// Returns the counts of a `CheckSummary`, and the places and messages of the findings.
    Check {
        only_damage: bool,
    },
    /// Returns a `u64`.
    StateHash,
    SetDefaultLayout {
        layout: String,
    },
}

#[derive(Clone, Copy, Encode, Decode)]
pub enum Durability {
    Full,
    Interval { ms: u32 },
    None,
}

/// A data frame whose rows stay in the guest.
#[derive(Clone, Encode, Decode)]
pub struct FrameOutline {
    pub number: u64,
    pub fields: Vec<<Field as Codec>::Form>,
    pub row_count: usize,
    pub chunk_count: usize,
}

/// The key-value interface. A session has at most one transaction, snapshot or long value open.
#[derive(Clone, Encode, Decode)]
pub enum KeyValueRequest {
    /// Returns an `Option<Vec<u8>>`, from the snapshot if one is open.
    Get {
        key: Vec<u8>,
    },
    /// Returns a `bool`.
    Exists {
        key: Vec<u8>,
    },
    /// Returns a `bool`.
    Delete {
        key: Vec<u8>,
    },
    /// Adds to the open transaction, or to a new one.
    Set {
        pairs: Vec<Pair>,
        commits: bool,
    },
    /// Returns a `Vec<Pair>`.
    List {
        prefix: Vec<u8>,
        limit: usize,
    },
    /// Returns a time, which here is a `Duration` since 1970.
    HistorySince,
    /// Returns each pair with the times from which and until which it held.
    Versions {
        prefix: Vec<u8>,
        from: Duration,
        to: Duration,
    },
    OpenSnapshot,
    /// Returns the first pairs of a range in the snapshot, and none only if it is empty.
    Scan {
        start: std::ops::Bound<Vec<u8>>,
        end: std::ops::Bound<Vec<u8>>,
    },
    /// Returns whether there is such a value.
    OpenValue {
        key: Vec<u8>,
    },
    /// Returns an `Option<Vec<u8>>`.
    ReadValue,
    CreateValue {
        key: Vec<u8>,
    },
    WriteValue {
        bytes: Vec<u8>,
    },
    /// Commits, and returns the value's length.
    FinishValue,
}

/// What a statement needs from the guest's process.
#[derive(Encode, Decode)]
pub enum Callback {
    /// Returns [`Values`] with the result.
    Function { number: u64, arguments: Values },
    /// Returns `Columns`.
    FrameChunk { number: u64, chunk: usize, columns: Vec<usize> },
    /// Returns the bytes of the path.
    WorkingDirectory,
    /// Returns a [`StreamReply`].
    Stream(StreamRequest),
}

/// A disk request about a file that COPY names.
#[derive(Encode, Decode)]
pub enum StreamRequest {
    Open { name: String, write: bool },
    Read { stream: u64, offset: u64, len: usize },
    Write { stream: u64, offset: u64, bytes: Vec<u8> },
    Truncate { stream: u64, len: u64 },
    Close { stream: u64 },
}

#[derive(Encode, Decode)]
pub enum StreamReply {
    Opened { stream: u64 },
    Read(Vec<u8>),
    Written(usize),
    Done,
    Failed { is_denied: bool, os_code: Option<i32>, message: String },
}
super::codec::unchanged!(StreamReply, Duration);

/// See [`orrery_engine::Session::portable_changes`].
#[derive(Clone, Default, PartialEq, Encode, Decode)]
pub struct State {
    pub changes: Vec<u8>,
    pub has_transaction_state: bool,
    pub has_session_state: bool,
}

/// A message of the owner's that comes before its answer.
#[derive(Encode, Decode)]
pub enum Interjection {
    Callback(Callback),
    State(State),
    /// The call is about to run a routine, which may write whatever the text of the statement shows.
    RunsRoutine,
}

/// A message of a guest's that the owner answers.
pub enum Question {
    Call(Received),
    Request(Request),
}

impl Request {
    /// Errors: 54000.
    pub fn to_bytes(&self) -> Result<Vec<u8>> {
        framed(REQUEST, self)
    }
}

impl Interjection {
    /// Errors: 54000.
    pub fn to_bytes(&self) -> Result<Vec<u8>> {
        framed(INTERJECTION, self)
    }
}

impl Inbox {
    /// Takes the next message if it is one of these, and has arrived.
    pub fn interjection(&mut self) -> Result<Option<Interjection>> {
        if self.bytes.first() != Some(&INTERJECTION) {
            return Ok(None);
        }
        self.message().map(|message| Decoder::new(&message[HEAD_BYTES..]).last()).transpose()
    }

    /// For the owner: takes the guest's next message, if it has arrived.
    pub fn question(&mut self) -> Result<Option<Question>> {
        let Some(message) = self.message() else { return Ok(None) };
        let body = &message[HEAD_BYTES..];
        match message[0] {
            CALL => Received::read(body).map(Question::Call),
            REQUEST => Decoder::new(body).last().map(Question::Request),
            _ => Err(malformed()),
        }
        .map(Some)
    }
}

/// What [`Inbox::welcome`] reads.
pub fn welcome(key: &CancelKey) -> Vec<u8> {
    let mut output = Output::default();
    output.authentication(Authentication::Ok, &[]);
    output.backend_key(key.process, &key.secret);
    output.ready_for_query(None);
    output.bytes
}

/// The last message of a session that the owner ends.
pub fn farewell(reason: &Error) -> Vec<u8> {
    let mut output = Output::default();
    output.report(Severity::Fatal, reason);
    output.bytes
}

/// A [`PING`] for the owner that has issued `cancel_request`, or without one for any owner.
pub fn ping(cancel_request: &[u8]) -> Vec<u8> {
    // The packet's length, its code and the process come before the secret.
    let secret = cancel_request.get(3 * size_of::<u32>()..).unwrap_or_default();
    packet(CANCEL_REQUEST, &[&PING.to_be_bytes(), secret].concat())
}

fn framed(tag: u8, message: impl Encode) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    frame(&mut bytes, tag, u32::MAX as usize, |into| encode(into, message)).map(|()| bytes)
}
