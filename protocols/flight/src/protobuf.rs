//! The wire format of Protocol Buffers. Fields are read in place by their numbers, so a batch is not copied on its way in, and the build needs
//! no code generator.

use crate::malformed;
use orrery_base::Result;
use orrery_types::text::from_utf8;

const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const DELIMITED: u64 = 2;
const FIXED_32: u64 = 5;
const FLIGHT_SQL: &str = "arrow.flight.protocol.sql.";

/// A message that is being written.
#[derive(Default)]
#[must_use]
pub struct Message(pub Vec<u8>);

impl Message {
    pub fn new() -> Message {
        Message::default()
    }

    /// A string, bytes or a message.
    pub fn bytes(self, field: u64, value: impl AsRef<[u8]>) -> Message {
        let mut message = self.varint(field << 3 | DELIMITED).varint(value.as_ref().len() as u64);
        message.0.extend_from_slice(value.as_ref());
        message
    }

    /// An integer, a boolean or an enum.
    pub fn integer(self, field: u64, value: i64) -> Message {
        self.varint(field << 3 | VARINT).varint(value as u64)
    }

    pub fn double(self, field: u64, value: f64) -> Message {
        let mut message = self.varint(field << 3 | FIXED_64);
        message.0.extend(value.to_le_bytes());
        message
    }

    /// Wraps it in an `Any`, as the message of Flight SQL that has this name.
    pub fn packed_as(self, name: &str) -> Message {
        Message::new().bytes(1, format!("type.googleapis.com/{FLIGHT_SQL}{name}")).bytes(2, self)
    }

    fn varint(mut self, mut value: u64) -> Message {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
        self
    }
}

impl AsRef<[u8]> for Message {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// A well-formed message. An absent field reads as its default.
#[derive(Clone, Copy)]
pub(crate) struct Fields<'a>(pub(crate) &'a [u8]);

impl<'a> Fields<'a> {
    /// Errors: 08P01.
    pub(crate) fn new(bytes: &'a [u8]) -> Result<Self> {
        let mut rest = bytes;
        while !rest.is_empty() {
            next_field(&mut rest)
                .ok_or_else(|| malformed("a message is not in the format of Protocol Buffers"))?;
        }
        Ok(Fields(bytes))
    }

    /// Each occurrence of a field.
    pub(crate) fn all(mut self, field: u64) -> impl Iterator<Item = &'a [u8]> {
        std::iter::from_fn(move || next_field(&mut self.0)).filter(move |it| it.0 == field).map(|it| it.1)
    }

    pub(crate) fn bytes(self, field: u64) -> &'a [u8] {
        self.all(field).last().unwrap_or_default()
    }

    /// Errors: 22021.
    pub(crate) fn text(self, field: u64) -> Result<&'a str> {
        from_utf8(self.bytes(field))
    }

    pub(crate) fn optional_text(self, field: u64) -> Result<Option<&'a str>> {
        self.all(field).last().map(from_utf8).transpose()
    }

    /// Packed or not.
    pub(crate) fn integers(self, field: u64) -> impl Iterator<Item = u64> {
        self.all(field).flat_map(|mut bytes| std::iter::from_fn(move || varint(&mut bytes)))
    }

    pub(crate) fn integer(self, field: u64) -> u64 {
        self.integers(field).last().unwrap_or(0)
    }

    pub(crate) fn message(self, field: u64) -> Result<Fields<'a>> {
        Fields::new(self.bytes(field))
    }

    /// The name and the fields of the Flight SQL message in an `Any`.
    pub(crate) fn unpack(self, field: u64) -> Result<(&'a str, Fields<'a>)> {
        let any = self.message(field)?;
        let name = any.text(1)?.rsplit('/').next().and_then(|it| it.strip_prefix(FLIGHT_SQL));
        Ok((name.ok_or_else(|| malformed("the request holds no command of Flight SQL"))?, any.message(2)?))
    }
}

fn next_field<'a>(rest: &mut &'a [u8]) -> Option<(u64, &'a [u8])> {
    let key = varint(rest)?;
    let length = match key & 7 {
        VARINT => varint_length(rest)?,
        FIXED_64 => 8,
        DELIMITED => varint(rest)?.try_into().ok()?,
        FIXED_32 => 4,
        _ => return None,
    };
    Some((key >> 3, rest.split_off(..length)?))
}

fn varint(rest: &mut &[u8]) -> Option<u64> {
    let length = varint_length(rest)?;
    Some(rest.split_off(..length)?.iter().rfold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f)))
}

fn varint_length(bytes: &[u8]) -> Option<usize> {
    bytes.iter().take(10).position(|it| *it < 0x80).map(|at| at + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_round_trip_and_a_cut_message_is_refused() {
        let message =
            Message::new().integer(1, 300).double(2, 0.5).integer(1, -1).bytes(1, [3, 4]).bytes(1000, "é").0;
        assert!(message.starts_with(&[0x08, 0xac, 0x02, 0x11]));
        let fields = Fields::new(&message).unwrap();
        assert_eq!(fields.integers(1).collect::<Vec<_>>(), [300, u64::MAX, 3, 4]);
        assert_eq!((fields.text(1000), fields.optional_text(9)), (Ok("é"), Ok(None)));
        assert!(Fields::new(&message[..message.len() - 1]).is_err());
    }
}
