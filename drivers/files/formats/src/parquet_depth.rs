//! Measures how deep a Parquet file's schema is nested, before the library reads it: that recurses without a limit, and a stack overflow
//! aborts the process. The footer is in Thrift's compact protocol, and the schema is a flat list in it, in preorder.

use crate::columns::DEPTH_MAX;
use std::io::{self, BufReader, Read, Seek, SeekFrom};

/// The ids of `FileMetaData.schema` and `SchemaElement.num_children`.
const SCHEMA_FIELD: i64 = 2;
const CHILD_COUNT_FIELD: i64 = 5;

/// What does not end as a Parquet file is left for the library to name.
pub(crate) fn check(file: &mut (impl Read + Seek)) -> io::Result<()> {
    let mut tail = [0; 8];
    let is_read = file.seek(SeekFrom::End(-8)).and_then(|_| file.read_exact(&mut tail)).is_ok();
    let (true, [a, b, c, d, b'P', b'A', b'R', b'1']) = (is_read, tail) else { return Ok(()) };
    let length = u32::from_le_bytes([a, b, c, d]);
    if file.seek(SeekFrom::End(-8 - i64::from(length))).is_err() {
        return Ok(());
    }
    let (mut footer, mut id) = (Thrift(BufReader::new(file.take(length.into()))), 0);
    while let Some(kind) = footer.field(&mut id)? {
        if id == SCHEMA_FIELD {
            return check_schema(&mut footer);
        }
        footer.skip(kind, 0)?;
    }
    Ok(())
}

fn check_schema(footer: &mut Thrift<impl Read>) -> io::Result<()> {
    // For each group around the next element, how many of its children are still to come.
    let mut open: Vec<i64> = Vec::new();
    for _ in 0..footer.list()?.0 {
        let (mut id, mut child_count) = (0, 0);
        while let Some(kind) = footer.field(&mut id)? {
            match id {
                CHILD_COUNT_FIELD => child_count = footer.signed()?,
                _ => footer.skip(kind, 0)?,
            }
        }
        if let Some(left) = open.last_mut() {
            *left -= 1;
        }
        open.push(child_count);
        if open.len() > DEPTH_MAX {
            return Err(too_deep());
        }
        while open.pop_if(|left| *left <= 0).is_some() {}
    }
    Ok(())
}

fn too_deep() -> io::Error {
    io::Error::other(format!("the schema is nested more than {DEPTH_MAX} levels deep"))
}

struct Thrift<R>(R);

impl<R: Read> Thrift<R> {
    fn byte(&mut self) -> io::Result<u8> {
        let mut byte = [0];
        self.0.read_exact(&mut byte).map(|()| byte[0])
    }

    fn unsigned(&mut self) -> io::Result<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(io::Error::other("a number has no end"))
    }

    fn signed(&mut self) -> io::Result<i64> {
        self.unsigned().map(|it| (it >> 1) as i64 ^ -((it & 1) as i64))
    }

    /// The kind of a struct's next field, whose id it puts in place of the last one's; `None` at the end.
    fn field(&mut self, id: &mut i64) -> io::Result<Option<u8>> {
        let byte = self.byte()?;
        if byte & 0xf == 0 {
            return Ok(None);
        }
        *id = if byte >> 4 == 0 { self.signed()? } else { id.wrapping_add(i64::from(byte >> 4)) };
        Ok(Some(byte & 0xf))
    }

    /// The number and the kind of a list's elements.
    fn list(&mut self) -> io::Result<(u64, u8)> {
        let byte = self.byte()?;
        Ok((if byte >> 4 == 0xf { self.unsigned()? } else { u64::from(byte >> 4) }, byte & 0xf))
    }

    fn skip(&mut self, kind: u8, depth: usize) -> io::Result<()> {
        match kind {
            _ if depth > DEPTH_MAX => Err(too_deep()),
            // A boolean field has its value in its kind.
            1 | 2 => Ok(()),
            3 => self.byte().map(drop),
            4..=6 => self.unsigned().map(drop),
            7 => (0..8).try_for_each(|_| self.byte().map(drop)),
            8 => (0..self.unsigned()?).try_for_each(|_| self.byte().map(drop)),
            9 | 10 => {
                let (count, item) = self.list()?;
                (0..count).try_for_each(|_| self.skip(item.max(3), depth + 1))
            }
            12 => {
                while let Some(kind) = self.field(&mut 0)? {
                    self.skip(kind, depth + 1)?;
                }
                Ok(())
            }
            _ => Err(io::Error::other("a field is of no known kind")),
        }
    }
}
