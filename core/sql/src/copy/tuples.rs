//! COPY's binary format, cut into rows: a signature, flags and an extension; for each row the count of its fields, then each after its
//! length; at the end a count of -1.

use super::bad_file;
use crate::binary::Reader;
use orrery_base::{Error, Result};

/// The signature, no flags, no extension.
pub(super) const HEADER: &[u8; 19] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
const SIGNATURE_BYTES: usize = 11;
/// In the place of a row's count.
pub(super) const TRAILER: u16 = u16::MAX;

/// Bytes that came and are not taken yet.
#[derive(Default)]
pub(super) struct Tuples {
    bytes: Vec<u8>,
    taken: usize,
    has_begun: bool,
    has_ended: bool,
}

impl Tuples {
    /// The bytes that no row has taken yet.
    pub(super) fn unread_bytes(&self) -> usize {
        self.bytes.len() - self.taken
    }

    /// Takes the next bytes, cut anywhere.
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.bytes.drain(..std::mem::take(&mut self.taken));
        self.bytes.extend_from_slice(bytes);
    }

    /// The fields of the next row, once it is whole. Errors: 22P04.
    pub(super) fn next_row(&mut self, field_count: usize) -> Result<Option<Vec<Option<&[u8]>>>> {
        if !self.has_begun && !self.take_header()? || self.has_ended {
            return Ok(None);
        }
        let mut reader = Reader(&self.bytes[self.taken..]);
        let Ok(count) = reader.u16() else { return Ok(None) };
        if count == TRAILER {
            (self.has_ended, self.taken) = (true, self.taken + 2);
            return Ok(None);
        }
        if usize::from(count) != field_count {
            return Err(bad_file(format!("row field count is {count}, expected {field_count}")));
        }
        let Ok(fields) = (0..count).map(|_| reader.field()).collect() else { return Ok(None) };
        self.taken = self.bytes.len() - reader.0.len();
        Ok(Some(fields))
    }

    /// Errors: 22P04 when something is left over.
    pub(super) fn end(&self) -> Result<()> {
        match (self.has_begun, self.taken == self.bytes.len()) {
            (false, _) => Err(no_signature()),
            (true, true) => Ok(()),
            (true, false) if self.has_ended => Err(bad_file("received copy data after EOF marker")),
            (true, false) => Err(bad_file("unexpected EOF in COPY data")),
        }
    }

    fn take_header(&mut self) -> Result<bool> {
        if self.bytes.len() < HEADER.len() {
            return Ok(false);
        }
        let mut reader = Reader(&self.bytes);
        if reader.bytes(SIGNATURE_BYTES)? != &HEADER[..SIGNATURE_BYTES] {
            return Err(no_signature());
        }
        if reader.u32()? >> 16 != 0 {
            return Err(bad_file("unrecognized critical flags in COPY file header"));
        }
        if reader.field().is_ok() {
            (self.has_begun, self.taken) = (true, self.bytes.len() - reader.0.len());
        }
        Ok(self.has_begun)
    }
}

fn no_signature() -> Error {
    bad_file("COPY file signature not recognized")
}
