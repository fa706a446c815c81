//! The client side of an attached process: it encodes calls and decodes the server's messages.

use super::codec::{Decoder, encode, malformed};
use super::{ANSWER, CALL, Call, Codec, OPTION, VERSION, frame};
use crate::startup::{CANCEL_REQUEST, VERSION_3_2};
use orrery_base::{Error, Result, SqlState, limits};
use orrery_sql::binary::Reader;
use orrery_types::names::ROLE_NAME;

/// The first packet. `file`: the identity of the database's file.
pub fn startup(database: &str, file: &str) -> Vec<u8> {
    let parameters = format!("user\0{ROLE_NAME}\0database\0{database}\0{OPTION}\0{VERSION} {file}\0\0");
    packet(VERSION_3_2, parameters.as_bytes())
}

/// `is_cancelled`: an interrupt for it has come already. Errors: 54000.
pub fn request(call: &Call, is_cancelled: bool) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    frame(&mut bytes, CALL, limits::VALUE_BYTES_MAX, |into| encode(into, (is_cancelled, call)))?;
    Ok(bytes)
}

/// The response to a call.
pub struct Answer<T> {
    /// Whether a transaction block is open now, and whether it has failed.
    pub block: Option<bool>,
    pub outcome: Result<T>,
}

/// What the server has sent. Its methods answer `None` until enough has come; an error of theirs ends the
/// connection.
#[derive(Default)]
pub struct Inbox {
    pub(super) bytes: Vec<u8>,
    cancel_request: Vec<u8>,
}

impl Inbox {
    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Reads the login response. When it is complete, returns the packet that cancels a statement from
    /// another connection. Errors: the server's refusal; 08P01 from a server that does not support attaching.
    pub fn welcome(&mut self) -> Result<Option<Vec<u8>>> {
        while let Some(message) = self.message() {
            match (message[0], &message[HEAD_BYTES..]) {
                (b'R', [0, 0, 0, 0]) | (b'S', _) => {}
                (b'K', key) => self.cancel_request = packet(CANCEL_REQUEST, key),
                (b'Z', _) => return Ok(Some(std::mem::take(&mut self.cancel_request))),
                (b'E', fields) => return Err(fatal(Reader(fields))?),
                _ => return Err(malformed()),
            }
        }
        Ok(None)
    }

    /// The answer to a call, of the type that the call names.
    pub fn answer<T: Codec>(&mut self) -> Result<Option<Answer<T>>> {
        let Some(message) = self.message() else { return Ok(None) };
        let body = &message[HEAD_BYTES..];
        match message[0] {
            ANSWER => {
                let mut decoder = Decoder::new(body);
                let (block, error): (Option<bool>, Option<Error>) = Codec::unpack(decoder.next()?)?;
                Ok(Some(Answer { block, outcome: error.map_or_else(|| T::unpack(decoder.last()?), Err) }))
            }
            b'E' => Err(fatal(Reader(body))?),
            _ => Err(malformed()),
        }
    }

    pub(super) fn message(&mut self) -> Option<Vec<u8>> {
        let [_, length @ ..] = *self.bytes.first_chunk::<HEAD_BYTES>()?;
        let end = (u32::from_be_bytes(length) as usize).saturating_add(1).max(HEAD_BYTES);
        let rest = (end <= self.bytes.len()).then(|| self.bytes.split_off(end))?;
        Some(std::mem::replace(&mut self.bytes, rest))
    }
}

/// A message's type and length.
pub(super) const HEAD_BYTES: usize = 5;

pub(super) fn packet(code: u32, body: &[u8]) -> Vec<u8> {
    [&(8 + body.len() as u32).to_be_bytes(), &code.to_be_bytes(), body].concat()
}

/// What an ErrorResponse says. Its code comes before its message, and that before the rest.
fn fatal(mut reader: Reader<'_>) -> Result<Error> {
    let (mut code, mut error) = (SqlState::PROTOCOL_VIOLATION, malformed());
    while let [kind, bytes @ ..] = reader.string()? {
        let text = String::from_utf8_lossy(bytes);
        match kind {
            b'C' => code = SqlState(Reader(bytes).array()?),
            b'M' => error = Error::new(code, text),
            b'D' => error = error.with_detail(text),
            b'H' => error = error.with_hint(text),
            _ => {}
        }
    }
    Ok(error)
}
