//! The wire format of Protocol Buffers. Fields are read in place by their numbers with the codecs of `prost`. Its generated messages
//! would copy a batch on its way in, and allocate for repeated fields before any limit is checked.

use crate::malformed;
use orrery_base::Result;
use orrery_types::text::from_utf8;
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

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
        let mut message = self.key(field, WireType::LengthDelimited).varint(value.as_ref().len() as u64);
        message.0.extend_from_slice(value.as_ref());
        message
    }

    /// An integer, a boolean or an enum.
    pub fn integer(self, field: u64, value: i64) -> Message {
        self.key(field, WireType::Varint).varint(value as u64)
    }

    pub fn double(self, field: u64, value: f64) -> Message {
        let mut message = self.key(field, WireType::SixtyFourBit);
        message.0.extend(value.to_le_bytes());
        message
    }

    /// Wraps it in an `Any`, as the message of Flight SQL that has this name.
    pub fn packed_as(self, name: &str) -> Message {
        Message::new().bytes(1, format!("type.googleapis.com/{FLIGHT_SQL}{name}")).bytes(2, self)
    }

    fn key(mut self, field: u64, kind: WireType) -> Message {
        encode_key(field as u32, kind, &mut self.0);
        self
    }

    fn varint(mut self, value: u64) -> Message {
        encode_varint(value, &mut self.0);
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
        self.all(field).flat_map(|mut bytes| std::iter::from_fn(move || decode_varint(&mut bytes).ok()))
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
    let (field, kind) = decode_key(rest).ok()?;
    let length = match kind {
        WireType::Varint => {
            let mut after = *rest;
            decode_varint(&mut after).ok()?;
            rest.len() - after.len()
        }
        WireType::SixtyFourBit => 8,
        WireType::LengthDelimited => decode_varint(rest).ok()?.try_into().ok()?,
        WireType::ThirtyTwoBit => 4,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((field.into(), rest.split_off(..length)?))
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
