//! Reads the fields of a protocol message.

use orrerydb::{Error, Result, SqlState};

pub struct Reader<'a>(pub &'a [u8]);

pub fn malformed() -> Error {
    Error::new(SqlState::PROTOCOL_VIOLATION, "the server sent an unexpected message")
}

impl<'a> Reader<'a> {
    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (first, rest) = self.0.split_first_chunk().ok_or_else(malformed)?;
        self.0 = rest;
        Ok(*first)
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

    pub fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_be_bytes)
    }

    /// A text that ends with NUL.
    pub fn text(&mut self) -> Result<&'a str> {
        let text = self.take(self.0.iter().position(|it| *it == 0).ok_or_else(malformed)?)?;
        self.u8().map(|_| text)
    }

    /// A text after its length, or NULL.
    pub fn value(&mut self) -> Result<Option<&'a str>> {
        Some(self.u32()?).filter(|it| *it != u32::MAX).map(|it| self.take(it as usize)).transpose()
    }

    fn take(&mut self, length: usize) -> Result<&'a str> {
        self.0.split_off(..length).and_then(|it| str::from_utf8(it).ok()).ok_or_else(malformed)
    }
}
