//! What gRPC adds to HTTP/2: the paths of methods, the framing of messages, and status codes.

use crate::{advisor, malformed, reflection};
use orrery_base::{Error, Result, SqlState};

pub(crate) const MESSAGE_BYTES_MAX: usize = 64 << 20;
const HEADER_BYTES: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Handshake,
    GetFlightInfo,
    GetSchema,
    DoGet,
    DoPut,
    DoAction,
    ListActions,
    Reflection,
    /// The advisor's method at this place.
    Advisor(usize),
}

impl Method {
    /// Errors: 0A000.
    pub fn of_path(path: &str) -> Result<Method> {
        const FLIGHT: &str = "arrow.flight.protocol.FlightService";
        let unknown = || Error::unsupported(format!("the method {path}"));
        Ok(match path.trim_start_matches('/').split_once('/').ok_or_else(unknown)? {
            (FLIGHT, "Handshake") => Method::Handshake,
            (FLIGHT, "GetFlightInfo") => Method::GetFlightInfo,
            (FLIGHT, "GetSchema") => Method::GetSchema,
            (FLIGHT, "DoGet") => Method::DoGet,
            (FLIGHT, "DoPut") => Method::DoPut,
            (FLIGHT, "DoAction") => Method::DoAction,
            (FLIGHT, "ListActions") => Method::ListActions,
            (service, "ServerReflectionInfo") if reflection::SERVICES.contains(&service) => {
                Method::Reflection
            }
            (advisor::SERVICE, name) => {
                Method::Advisor(advisor::LISTS.iter().position(|it| it.method == name).ok_or_else(unknown)?)
            }
            _ => return Err(unknown()),
        })
    }
}

/// Cuts a request's body into messages (FLIGHT3).
pub struct Deframer {
    input: Vec<u8>,
    /// How much of the input was handed out.
    taken: usize,
    /// The method takes any number of messages, not exactly one.
    is_stream: bool,
    has_had_message: bool,
}

impl Deframer {
    pub fn new(method: Method) -> Self {
        let is_stream = matches!(method, Method::Handshake | Method::DoPut | Method::Reflection);
        Deframer { input: Vec::new(), taken: 0, is_stream, has_had_message: false }
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.input.drain(..std::mem::take(&mut self.taken));
        self.input.extend_from_slice(bytes);
    }

    /// The next message, if all of it has arrived. Errors: 0A000, 08P01, 54000.
    pub fn message(&mut self) -> Result<Option<Vec<u8>>> {
        let Some((&[compression, length @ ..], rest)) =
            self.input[self.taken..].split_first_chunk::<HEADER_BYTES>()
        else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(length) as usize;
        if compression != 0 {
            return Err(Error::unsupported("a compressed message"));
        }
        if length > MESSAGE_BYTES_MAX {
            return Err(too_large("a message"));
        }
        let Some(message) = rest.get(..length) else { return Ok(None) };
        if std::mem::replace(&mut self.has_had_message, true) && !self.is_stream {
            return Err(malformed("the method takes one message"));
        }
        self.taken += HEADER_BYTES + length;
        Ok(Some(message.to_vec()))
    }

    /// Call it at the end of the body. Errors: 08P01.
    pub fn finish(self) -> Result<()> {
        let is_whole = self.taken == self.input.len() && (self.is_stream || self.has_had_message);
        if is_whole { Ok(()) } else { Err(malformed("the request ends before its message does")) }
    }
}

/// A message as it stands in a body.
pub fn frame(message: &[u8]) -> Vec<u8> {
    [&[0], &(message.len() as u32).to_be_bytes()[..], message].concat()
}

/// 54000
pub(crate) fn too_large(what: &str) -> Error {
    Error::new(
        SqlState::PROGRAM_LIMIT_EXCEEDED,
        format!("{what} has more than {} MiB", MESSAGE_BYTES_MAX >> 20),
    )
    .with_hint("Send smaller batches.")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Cancelled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Aborted = 10,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    Unauthenticated = 16,
}

impl Status {
    pub fn of(code: SqlState) -> Status {
        match &code.0 {
            b"57014" => Status::Cancelled,
            b"26000" | b"34000" | b"3D000" | b"3F000" | b"42P01" => Status::NotFound,
            b"23505" | b"42710" | b"42P04" | b"42P06" | b"42P07" => Status::AlreadyExists,
            b"42501" => Status::PermissionDenied,
            b"08P01" | [b'2', b'1'..=b'3', ..] | [b'4', b'2', ..] => Status::InvalidArgument,
            b"08006" | [b'5', b'7', ..] => Status::Unavailable,
            [b'0', b'A', ..] => Status::Unimplemented,
            [b'2' | b'5', b'5', ..] => Status::FailedPrecondition,
            [b'2', b'8', ..] => Status::Unauthenticated,
            [b'4', b'0', ..] => Status::Aborted,
            [b'5', b'3' | b'4', ..] => Status::ResourceExhausted,
            [b'X', ..] => Status::Internal,
            _ => Status::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_whole_however_the_body_is_cut() {
        let body = [frame(b"one"), frame(b""), frame(b"three")].concat();
        for size in 1..=body.len() {
            let (mut deframer, mut messages) = (Deframer::new(Method::DoPut), Vec::new());
            for piece in body.chunks(size) {
                deframer.push(piece);
                messages.extend(std::iter::from_fn(|| deframer.message().unwrap()));
            }
            assert_eq!(messages, [&b"one"[..], b"", b"three"]);
            deframer.push(&[0, 0xff, 0, 0, 0]);
            assert_eq!(deframer.message().unwrap_err().code(), SqlState::PROGRAM_LIMIT_EXCEEDED);
            assert!(deframer.finish().is_err());
        }
    }
}
