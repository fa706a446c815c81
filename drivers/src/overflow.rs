//! Where the temporary files of a database in memory go once they are large. Spilling into memory would defeat `work_mem`.
//!
//! They share one file in the system's temporary folder, which only this user can read and which is unlinked as soon as it is open.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;

/// A temporary file is a list of extents of this size.
const EXTENT_BYTES: usize = 64 << 10;

/// See the module.
#[derive(Default)]
pub(crate) struct Overflow {
    file: Option<File>,
    temps: BTreeMap<u64, Temp>,
    extent_count: u64,
    free: Vec<u64>,
}

#[derive(Default)]
struct Temp {
    len: usize,
    extents: Vec<u64>,
}

impl Overflow {
    /// Whether there is a file to overflow into. The first call makes it.
    pub(crate) fn is_usable(&mut self) -> bool {
        if self.file.is_none() {
            self.file = system::create().ok();
        }
        self.file.is_some()
    }

    /// The length of a temporary file, if it is here.
    pub(crate) fn len(&self, number: u64) -> Option<usize> {
        self.temps.get(&number).map(|temp| temp.len)
    }

    /// Appends to a temporary file, which is made if it is new. Errors: the system's; the file is then as it was.
    pub(crate) fn append(&mut self, number: u64, data: &[u8]) -> io::Result<()> {
        let file = self.file.as_ref().ok_or(io::ErrorKind::NotFound)?;
        let temp = self.temps.entry(number).or_default();
        while temp.extents.len() * EXTENT_BYTES < temp.len + data.len() {
            let extent = self.free.pop().unwrap_or(self.extent_count);
            self.extent_count = self.extent_count.max(extent + 1);
            temp.extents.push(extent);
        }
        for (at, part) in temp.parts(temp.len, data.len()) {
            system::write(file, &data[part], at)?;
        }
        temp.len += data.len();
        Ok(())
    }

    /// Fills `into` with the bytes from `offset` on, all of which there are.
    pub(crate) fn read(&self, number: u64, offset: usize, into: &mut [u8]) -> io::Result<()> {
        let (file, temp) = self.file.as_ref().zip(self.temps.get(&number)).ok_or(io::ErrorKind::NotFound)?;
        temp.parts(offset, into.len()).try_for_each(|(at, part)| system::read(file, &mut into[part], at))
    }

    /// Removes a temporary file. With the last one, the shared file goes too.
    pub(crate) fn remove(&mut self, number: u64) {
        self.free.extend(self.temps.remove(&number).into_iter().flat_map(|temp| temp.extents));
        if self.temps.is_empty() {
            *self = Overflow::default();
        }
    }
}

impl Temp {
    /// Cuts `len` bytes from `offset` on at the ends of extents: where each part is in the shared file, and in those bytes.
    fn parts(&self, offset: usize, len: usize) -> impl Iterator<Item = (u64, std::ops::Range<usize>)> {
        let mut done = 0;
        std::iter::from_fn(move || {
            (done < len).then(|| {
                let (extent, within) = ((offset + done) / EXTENT_BYTES, (offset + done) % EXTENT_BYTES);
                let part = done..len.min(done + EXTENT_BYTES - within);
                done = part.end;
                (self.extents[extent] * EXTENT_BYTES as u64 + within as u64, part)
            })
        })
    }
}

#[cfg(not(target_family = "wasm"))]
mod system {
    use crate::os::FileExt;
    use std::fs::File;
    use std::io;

    pub(super) fn create() -> io::Result<File> {
        crate::os::temporary_file()
    }

    pub(super) fn write(file: &File, data: &[u8], at: u64) -> io::Result<()> {
        file.write_all_at(data, at)
    }

    pub(super) fn read(file: &File, into: &mut [u8], at: u64) -> io::Result<()> {
        file.read_exact_at(into, at)
    }
}

/// Without positioned I/O, temporary files stay in memory.
#[cfg(target_family = "wasm")]
mod system {
    use std::fs::File;
    use std::io;

    pub(super) fn create() -> io::Result<File> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn write(_: &File, _: &[u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn read(_: &File, _: &mut [u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
