//! PostgreSQL's binary formats of values (its `typsend` and `typreceive` functions), for the protocol and for COPY. Numbers are
//! big-endian; days and timestamps count from 2000-01-01; texts are in the client's encoding. Nothing here is ever stored.

mod geometry;
mod receive;
mod send;
mod text_search;
mod vectors;

use orrery_base::{Error, Result, SqlState};
pub use receive::{receive, receive_text, receiving_bytes};
pub use send::{send, send_field};

/// 2000-01-01 in days since 1970.
const EPOCH_DAYS: i32 = 10_957;
const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * orrery_types::civil::DAY;

/// The sign field of a `numeric`.
mod sign {
    pub(super) const POSITIVE: u16 = 0;
    pub(super) const NEGATIVE: u16 = 0x4000;
    pub(super) const NAN: u16 = 0xC000;
    pub(super) const INFINITY: u16 = 0xD000;
    pub(super) const MINUS_INFINITY: u16 = 0xF000;
}

/// The flags of a range; of the pairs, the lower bound's first.
mod range_flag {
    pub(super) const EMPTY: u8 = 1;
    pub(super) const INCLUSIVE: [u8; 2] = [2, 4];
    pub(super) const UNBOUNDED: [u8; 2] = [8, 16];
}

/// The families of addresses.
const IPV4: u8 = 2;
const IPV6: u8 = 3;
/// The first byte of a `jsonb`, a `jsonpath` and the types of `ltree`.
const JSON_VERSION: u8 = 1;

/// Bytes that are taken from the front. Each method answers 08P01 where too few are left.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        let too_few = || Error::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message");
        self.0.split_off(..count).ok_or_else(too_few)
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(self.bytes(N)?.try_into().expect("N bytes were taken"))
    }

    pub fn u8(&mut self) -> Result<u8> {
        self.array().map(u8::from_be_bytes)
    }

    pub fn u16(&mut self) -> Result<u16> {
        self.array().map(u16::from_be_bytes)
    }

    pub fn u32(&mut self) -> Result<u32> {
        self.array().map(u32::from_be_bytes)
    }

    pub fn i32(&mut self) -> Result<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub fn i64(&mut self) -> Result<i64> {
        self.array().map(i64::from_be_bytes)
    }

    fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_be_bytes)
    }

    fn f64(&mut self) -> Result<f64> {
        self.array().map(f64::from_be_bytes)
    }

    /// A length and so many bytes; `None` for NULL.
    pub fn field(&mut self) -> Result<Option<&'a [u8]>> {
        match self.i32()? {
            -1 => Ok(None),
            length => self.bytes(usize::try_from(length).unwrap_or(usize::MAX)).map(Some),
        }
    }

    /// The bytes before the next zero, which is taken too.
    pub fn string(&mut self) -> Result<&'a [u8]> {
        let length = self.0.iter().position(|&byte| byte == 0).unwrap_or(self.0.len());
        Ok(&self.bytes(length + 1)?[..length])
    }

    /// All that is left.
    pub fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::type_of_oid;
    use orrery_types::catalog::Catalog;
    use orrery_types::encodings::Charset;
    use orrery_types::text;

    /// Lines of a type's number, a value's text, and the bytes that PostgreSQL 15 sends for it.
    const GOLDEN: &str = include_str!("golden.tsv");

    #[test]
    fn values_have_the_bytes_that_postgresql_gives_them() {
        let catalog = Catalog::default();
        for line in GOLDEN.lines() {
            let [oid, shown, hex] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
            let ty = type_of_oid(&catalog, oid.parse().unwrap()).unwrap();
            let value = text::parse(shown, ty).unwrap();
            let mut bytes = Vec::new();
            send(&mut bytes, &value, ty, Charset::Utf8, None).unwrap();
            assert_eq!(bytes.iter().map(|it| format!("{it:02x}")).collect::<String>(), hex, "{line}");
            let back = receive(&bytes, ty, Charset::Utf8, &catalog).unwrap();
            assert!(back.identical(&value), "{line}: {back:?}");
        }
    }

    #[test]
    fn what_is_received_of_damaged_bytes_can_be_read_as_text() {
        let catalog = Catalog::default();
        for line in GOLDEN.lines() {
            let [oid, shown, _] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
            let ty = type_of_oid(&catalog, oid.parse().unwrap()).unwrap();
            let mut bytes = Vec::new();
            send(&mut bytes, &text::parse(shown, ty).unwrap(), ty, Charset::Utf8, None).unwrap();
            for (at, byte) in (0..bytes.len()).flat_map(|at| [0, 0x7f, 0xff].map(|byte| (at, byte))) {
                let mut damaged = bytes.clone();
                damaged[at] = byte;
                for given in [&damaged[..], &bytes[..at]] {
                    let Ok(value) = receive(given, ty, Charset::Utf8, &catalog) else { continue };
                    let shown = text::format(&value, ty, Default::default());
                    assert!(text::parse(&shown, ty).is_ok(), "{line}: {given:02x?} gave {shown}");
                }
            }
        }
    }
}
