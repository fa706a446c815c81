//! The frontend messages after start-up, parsed in place. Strings are still in the client's encoding.

use crate::violation;
use orrery_base::{Error, Result, SqlState, limits};
use orrery_sql::binary::Reader;

/// Bytes of a message that carries no statement and no data.
pub const SMALL_BYTES_MAX: usize = 10_000;

pub enum Message<'a> {
    Query(&'a [u8]),
    Parse {
        name: &'a [u8],
        text: &'a [u8],
        oids: Vec<u32>,
    },
    Bind(Bind<'a>),
    Describe(Target, &'a [u8]),
    Execute {
        portal: &'a [u8],
        row_count_max: Option<u64>,
    },
    Close(Target, &'a [u8]),
    Flush,
    Sync,
    CopyData(&'a [u8]),
    CopyDone,
    CopyFail(&'a [u8]),
    /// Its body, which `FunctionCall::decode` reads.
    FunctionCall(&'a [u8]),
    Terminate,
}

pub struct Bind<'a> {
    pub portal: &'a [u8],
    pub statement: &'a [u8],
    pub formats: Formats,
    pub values: Vec<Option<&'a [u8]>>,
    pub result_formats: Formats,
}

pub(crate) struct FunctionCall<'a> {
    pub(crate) oid: u32,
    pub(crate) formats: Formats,
    pub(crate) values: Vec<Option<&'a [u8]>>,
    pub(crate) result_format: Formats,
}

#[derive(Clone, Copy)]
pub enum Target {
    Statement,
    Portal,
}

/// Which values are text (0) and which binary (1).
#[derive(Clone)]
pub enum Formats {
    All(u16),
    Each(Vec<u16>),
}

/// How long a message of a type may be; `None`: there is no such type.
pub fn bytes_max(tag: u8) -> Option<usize> {
    match tag {
        // Twice the limit, so that the parser can report a statement that is too long.
        b'Q' | b'P' => Some(2 * limits::STATEMENT_BYTES_MAX),
        b'B' | b'd' | b'F' => Some(limits::VALUE_BYTES_MAX),
        b'D' | b'E' | b'C' | b'H' | b'S' | b'c' | b'f' | b'X' => Some(SMALL_BYTES_MAX),
        _ => None,
    }
}

impl<'a> Message<'a> {
    /// Errors: 08P01.
    pub fn decode(tag: u8, body: &'a [u8]) -> Result<Self> {
        let reader = &mut Reader(body);
        let message = match tag {
            b'Q' => Message::Query(reader.string()?),
            b'P' => Message::Parse {
                name: reader.string()?,
                text: reader.string()?,
                oids: list(reader, Reader::u32)?,
            },
            b'B' => Message::Bind(Bind {
                portal: reader.string()?,
                statement: reader.string()?,
                formats: Formats::decode(reader)?,
                values: list(reader, Reader::field)?,
                result_formats: Formats::decode(reader)?,
            }),
            b'D' => Message::Describe(target(reader)?, reader.string()?),
            b'E' => Message::Execute {
                portal: reader.string()?,
                row_count_max: u64::try_from(reader.i32()?).ok().filter(|&count| count > 0),
            },
            b'C' => Message::Close(target(reader)?, reader.string()?),
            b'H' => Message::Flush,
            b'S' => Message::Sync,
            b'd' => Message::CopyData(reader.rest()),
            b'c' => Message::CopyDone,
            b'f' => Message::CopyFail(reader.string()?),
            b'F' => Message::FunctionCall(reader.rest()),
            b'X' => Message::Terminate,
            _ => return Err(violation(format!("invalid frontend message type {tag}"))),
        };
        if reader.0.is_empty() { Ok(message) } else { Err(violation("invalid message format")) }
    }
}

impl<'a> FunctionCall<'a> {
    /// Errors: 08P01.
    pub(crate) fn decode(body: &'a [u8]) -> Result<Self> {
        let reader = &mut Reader(body);
        let call = FunctionCall {
            oid: reader.u32()?,
            formats: Formats::decode(reader)?,
            values: list(reader, Reader::field)?,
            result_format: Formats::All(reader.u16()?),
        };
        if reader.rest().is_empty() { Ok(call) } else { Err(violation("invalid message format")) }
    }
}

impl Formats {
    pub const TEXT: Formats = Formats::All(0);

    fn decode(reader: &mut Reader<'_>) -> Result<Formats> {
        Ok(match reader.u16()? {
            0 => Formats::TEXT,
            1 => Formats::All(reader.u16()?),
            count => Formats::Each((0..count).map(|_| reader.u16()).collect::<Result<_>>()?),
        })
    }

    /// Errors: 08P01 unless the formats fit `count` values; 22023 for an unknown format code.
    pub(crate) fn check(&self, count: usize, of_what: &str) -> Result<()> {
        let codes = match self {
            Formats::All(code) => std::slice::from_ref(code),
            Formats::Each(codes) if codes.len() == count => codes,
            Formats::Each(codes) => {
                return Err(violation(format!(
                    "bind message has {} formats but {count} {of_what}",
                    codes.len()
                )));
            }
        };
        match codes.iter().find(|&&code| code > 1) {
            Some(code) => {
                Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("unsupported format code: {code}")))
            }
            None => Ok(()),
        }
    }

    pub fn is_binary(&self, index: usize) -> bool {
        match self {
            Formats::All(code) => *code == 1,
            Formats::Each(codes) => codes.get(index) == Some(&1),
        }
    }
}

fn list<'a, T>(reader: &mut Reader<'a>, item: fn(&mut Reader<'a>) -> Result<T>) -> Result<Vec<T>> {
    (0..reader.u16()?).map(|_| item(reader)).collect()
}

fn target(reader: &mut Reader<'_>) -> Result<Target> {
    match reader.u8()? {
        b'S' => Ok(Target::Statement),
        b'P' => Ok(Target::Portal),
        other => Err(violation(format!("invalid message subtype {other}"))),
    }
}
