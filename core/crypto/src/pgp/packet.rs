//! The frames of OpenPGP (RFC 4880, 4.2): written in the new format with their whole length, read in both formats and in parts.

use super::corrupt;
use orrery_base::Result;

/// A key that is encrypted to a public one.
pub(super) const PUBLIC_KEY: u8 = 1;
/// How a password gives the key.
pub(super) const PASSWORD: u8 = 3;
pub(super) const COMPRESSED: u8 = 8;
pub(super) const ENCRYPTED: u8 = 9;
/// Means nothing.
pub(super) const MARKER: u8 = 10;
pub(super) const LITERAL: u8 = 11;
/// Encrypted together with a digest.
pub(super) const PROTECTED: u8 = 18;

/// A packet whose body is these parts.
pub(super) fn of(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut packet = vec![0xc0 | tag];
    match parts.iter().map(|part| part.len()).sum() {
        len @ ..192 => packet.push(len as u8),
        len @ ..8384 => packet.extend((len as u16 - 192 + (192 << 8)).to_be_bytes()),
        len => packet.extend([255].into_iter().chain((len as u32).to_be_bytes())),
    }
    parts.iter().for_each(|part| packet.extend_from_slice(part));
    packet
}

/// Bytes that are still to be read. Errors: 39000 where they end too soon.
pub(super) struct Packets<'a>(pub(super) &'a [u8]);

impl<'a> Packets<'a> {
    /// The next tag and its body.
    pub(super) fn next(&mut self) -> Result<Option<(u8, Vec<u8>)>> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let head = self.byte()?;
        match head >> 6 {
            0b11 => Ok(Some((head & 0x3f, self.body_in_parts()?))),
            0b10 => {
                let len = if head & 3 == 3 { self.0.len() } else { self.number(1 << (head & 3))? };
                Ok(Some((head >> 2 & 0x0f, self.take(len)?.to_vec())))
            }
            _ => Err(corrupt()),
        }
    }

    /// The one packet that they are.
    pub(super) fn only(mut self) -> Result<(u8, Vec<u8>)> {
        self.next()?.filter(|_| self.0.is_empty()).ok_or_else(corrupt)
    }

    pub(super) fn byte(&mut self) -> Result<u8> {
        Ok(self.take(1)?[0])
    }

    pub(super) fn take(&mut self, len: usize) -> Result<&'a [u8]> {
        self.0.split_off(..len).ok_or_else(corrupt)
    }

    fn body_in_parts(&mut self) -> Result<Vec<u8>> {
        let mut body = Vec::new();
        loop {
            let (len, is_last) = match self.number(1)? {
                first @ ..192 => (first, true),
                first @ ..224 => (((first - 192) << 8) + self.number(1)? + 192, true),
                255 => (self.number(4)?, true),
                first => (1 << (first & 0x1f), false),
            };
            body.extend_from_slice(self.take(len)?);
            if is_last {
                return Ok(body);
            }
        }
    }

    fn number(&mut self, len: usize) -> Result<usize> {
        Ok(self.take(len)?.iter().fold(0, |number, &byte| number << 8 | usize::from(byte)))
    }
}
