//! Decodes the replication stream: version 1 of `pgoutput`, with values as text.

use super::client::{Reader, malformed};
use super::source::Lsn;
use super::sql::identifier;
use orrerydb::Result;
use std::time::{Duration, SystemTime};

/// From 1970 to 2000, where the protocol's clock begins.
const EPOCH: Duration = Duration::from_secs(946_684_800);

pub enum Event<'a> {
    Keepalive {
        sent: Lsn,
        wants_reply: bool,
    },
    Begin {
        commit: Lsn,
    },
    Commit {
        end: Lsn,
        time: SystemTime,
    },
    /// The quoted name, type and type modifier of each column.
    Relation(u32, Vec<(String, u32, i32)>),
    Insert(u32, Tuple<'a>),
    /// The old row comes only if its key has changed, or the replica identity is FULL.
    Update(u32, Option<Tuple<'a>>, Tuple<'a>),
    Delete(u32, Tuple<'a>),
    Truncate(Vec<u32>),
    /// The name of a type or of an origin.
    Other,
}

pub type Tuple<'a> = Vec<Cell<'a>>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Cell<'a> {
    Value(Option<&'a str>),
    /// A TOAST value that an update has left alone.
    Unchanged,
}

pub fn decode(data: &[u8]) -> Result<Event<'_>> {
    let input = &mut Reader(data);
    match (input.u8()?, input.u64()?, input.u64()?) {
        (b'k', sent, _) => return Ok(Event::Keepalive { sent: Lsn(sent), wants_reply: input.u8()? != 0 }),
        (b'w', ..) => input.u64()?,
        _ => return Err(malformed()),
    };
    Ok(match input.u8()? {
        b'B' => Event::Begin { commit: Lsn(input.u64()?) },
        b'C' => {
            let (_flags, _commit, end, micros) = (input.u8()?, input.u64()?, input.u64()?, input.u64()?);
            Event::Commit {
                end: Lsn(end),
                time: SystemTime::UNIX_EPOCH + EPOCH + Duration::from_micros(micros),
            }
        }
        b'R' => {
            let (oid, _schema, _name, _identity) = (input.u32()?, input.text()?, input.text()?, input.u8()?);
            let columns = (0..input.u16()?).map(|_| {
                let _flags = input.u8()?;
                Ok((identifier(input.text()?), input.u32()?, input.u32()? as i32))
            });
            Event::Relation(oid, columns.collect::<Result<_>>()?)
        }
        b'I' => Event::Insert(input.u32()?, tuple(input)?),
        b'U' => Event::Update(
            input.u32()?,
            (!input.0.starts_with(b"N")).then(|| tuple(input)).transpose()?,
            tuple(input)?,
        ),
        b'D' => Event::Delete(input.u32()?, tuple(input)?),
        b'T' => {
            let (count, _options) = (input.u32()?, input.u8()?);
            Event::Truncate((0..count).map(|_| input.u32()).collect::<Result<_>>()?)
        }
        b'Y' | b'O' => Event::Other,
        _ => return Err(malformed()),
    })
}

/// The message that confirms a position.
pub fn status(position: Lsn, wants_reply: bool) -> Vec<u8> {
    let now = (SystemTime::UNIX_EPOCH + EPOCH).elapsed().unwrap_or_default().as_micros() as u64;
    let fields = [position.0, position.0, position.0, now].map(u64::to_be_bytes);
    [b"r", fields.as_flattened(), &[wants_reply.into()]].concat()
}

fn tuple<'a>(input: &mut Reader<'a>) -> Result<Tuple<'a>> {
    let (_kind, count) = (input.u8()?, input.u16()?);
    let cell = |_| match input.u8()? {
        b'n' => Ok(Cell::Value(None)),
        b'u' => Ok(Cell::Unchanged),
        b't' => input.value().map(Cell::Value),
        _ => Err(malformed()),
    };
    (0..count).map(cell).collect()
}
