//! The bytes of a local or a remote file. A request takes far longer than a read of a disk, so remote bytes come in windows.

use crate::urls::{Opened, RangeReader};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_plan::external::FileBytes;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// A window begins with this size, and grows while the reading goes straight on.
const WINDOW_BYTES_MIN: u64 = 64 << 10;
const WINDOW_BYTES_MAX: u64 = 8 << 20;
/// What the windows of all announced ranges may hold, unless each would get less than 1 MiB.
const ANNOUNCED_BYTES_MAX: u64 = 64 << 20;

/// An open file.
pub enum Input {
    Local(File),
    Remote(RemoteCursor),
}

/// A position in a remote file. Clones share the windows.
#[derive(Clone)]
pub struct RemoteCursor {
    file: Arc<Mutex<RemoteFile>>,
    byte_count: u64,
    position: u64,
}

/// Keeps the error of a failed request. The readers of formats would report it as damage, or try again for each column.
#[derive(Clone, Default)]
pub(crate) struct Outage(Arc<Mutex<Option<Error>>>);

struct RemoteFile {
    reader: Box<dyn RangeReader>,
    outage: Outage,
    /// The ranges that are about to be read side by side, in order.
    announced: Vec<(Range<u64>, Window)>,
    /// For all other reads.
    other: Window,
}

#[derive(Default)]
struct Window {
    start: u64,
    bytes: Vec<u8>,
}

impl Input {
    pub(crate) fn remote(opened: Opened, outage: &Outage) -> Input {
        let reader = match opened {
            Opened::Copy(file) => return Input::Local(file),
            Opened::Ranges(reader) => reader,
        };
        let byte_count = reader.byte_count();
        let file =
            RemoteFile { reader, outage: outage.clone(), announced: Vec::new(), other: Window::default() };
        Input::Remote(RemoteCursor { file: Arc::new(Mutex::new(file)), byte_count, position: 0 })
    }

    pub fn byte_count(&self) -> io::Result<u64> {
        match self {
            Input::Local(file) => Ok(file.metadata()?.len()),
            Input::Remote(cursor) => Ok(cursor.byte_count),
        }
    }

    /// Another handle. Its position may be shared with this one's, so each must seek before it reads.
    pub fn try_clone(&self) -> io::Result<Input> {
        match self {
            Input::Local(file) => file.try_clone().map(Input::Local),
            Input::Remote(cursor) => Ok(Input::Remote(cursor.clone())),
        }
    }

    /// Says which ranges will be read next, each from its start to its end. No more than these are then fetched.
    pub fn announce(&self, mut ranges: Vec<Range<u64>>) {
        let Input::Remote(cursor) = self else { return };
        ranges.sort_by_key(|range| range.start);
        let mut merged: Vec<Range<u64>> = Vec::new();
        for range in ranges {
            // Neighbours that fit into one window take one request.
            match merged.last_mut() {
                Some(last)
                    if range.start <= last.end
                        && range.end.saturating_sub(last.start) <= WINDOW_BYTES_MAX / 8 =>
                {
                    last.end = last.end.max(range.end);
                }
                _ => merged.push(range),
            }
        }
        lock(&cursor.file).announced = merged.into_iter().map(|range| (range, Window::default())).collect();
    }
}

impl Read for Input {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let cursor = match self {
            Input::Local(file) => return file.read(into),
            Input::Remote(cursor) if cursor.position >= cursor.byte_count || into.is_empty() => return Ok(0),
            Input::Remote(cursor) => cursor,
        };
        let mut file = lock(&cursor.file);
        let mut bytes =
            file.bytes_at(cursor.position).map_err(|error| io::Error::other(error.message().to_owned()))?;
        let count = bytes.read(into)?;
        cursor.position += count as u64;
        Ok(count)
    }
}

impl Seek for Input {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let cursor = match self {
            Input::Local(file) => return file.seek(to),
            Input::Remote(cursor) => cursor,
        };
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(offset) => cursor.byte_count.checked_add_signed(offset),
            SeekFrom::Current(offset) => cursor.position.checked_add_signed(offset),
        };
        cursor.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(cursor.position)
    }
}

impl FileBytes for Input {
    fn next_bytes(&mut self, count_max: usize) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let outcome = self.take(count_max as u64).read_to_end(&mut bytes);
        outcome.map(|_| bytes).map_err(|error| Error::new(SqlState::IO_ERROR, error.to_string()))
    }
}

impl Outage {
    /// The error of the failed request in place of what a reader has made of it, or of the rows that it has taken for all.
    pub(crate) fn overrule<T>(&self, outcome: Result<T>) -> Result<T> {
        lock(&self.0).clone().map_or(outcome, Err)
    }
}

impl RemoteFile {
    /// At least one byte from a position that is within the file.
    fn bytes_at(&mut self, position: u64) -> Result<&[u8]> {
        let byte_count = self.reader.byte_count();
        let share = (ANNOUNCED_BYTES_MAX / self.announced.len().max(1) as u64)
            .clamp(WINDOW_BYTES_MAX / 8, WINDOW_BYTES_MAX);
        let place = self.announced.partition_point(|(range, _)| range.end <= position);
        let (window, wanted) =
            match self.announced.get_mut(place).filter(|(range, _)| range.start <= position) {
                Some((range, window)) if !self.other.holds(position) => {
                    let start = if range.end - range.start <= share { range.start } else { position };
                    (window, start..range.end.min(start + share))
                }
                _ => {
                    let goes_on = position == self.other.end();
                    let size = if goes_on { self.other.bytes.len() as u64 * 4 } else { 0 }
                        .clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX);
                    // A footer is read backwards from the file's end.
                    let start = if goes_on {
                        position
                    } else {
                        position.min(byte_count.saturating_sub(WINDOW_BYTES_MIN))
                    };
                    (&mut self.other, start..start + size)
                }
            };
        if !window.holds(position) {
            let wanted = wanted.start..wanted.end.min(byte_count);
            self.outage.overrule(Ok(()))?;
            let bytes = self.reader.read(wanted.clone()).and_then(|bytes| {
                match bytes.len() as u64 == wanted.end - wanted.start {
                    true => Ok(bytes),
                    false => Err(Error::new(
                        SqlState::IO_ERROR,
                        "a remote file has sent fewer bytes than were asked for",
                    )),
                }
            });
            let bytes = bytes.inspect_err(|error| *lock(&self.outage.0) = Some(error.clone()))?;
            *window = Window { start: wanted.start, bytes };
        }
        Ok(&window.bytes[(position - window.start) as usize..])
    }
}

impl Window {
    fn end(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }

    fn holds(&self, position: u64) -> bool {
        (self.start..self.end()).contains(&position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Recorded(Arc<Mutex<Vec<Range<u64>>>>);

    impl RangeReader for Recorded {
        fn byte_count(&self) -> u64 {
            20 << 20
        }

        fn read(&self, range: Range<u64>) -> Result<Vec<u8>> {
            lock(&self.0).push(range.clone());
            Ok(range.map(|position| (position % 251) as u8).collect())
        }
    }

    /// Reads the ranges in turns of 1,000 bytes, and returns what was fetched.
    fn fetched(ranges: &[Range<u64>], announces: bool) -> Vec<Range<u64>> {
        let requests = Arc::default();
        let mut input =
            Input::remote(Opened::Ranges(Box::new(Recorded(Arc::clone(&requests)))), &Outage::default());
        if announces {
            input.announce(ranges.to_vec());
        }
        let mut left = ranges.to_vec();
        while left.iter().any(|range| !range.is_empty()) {
            for range in left.iter_mut().filter(|range| !range.is_empty()) {
                let mut bytes = vec![0; (range.end - range.start).min(1000) as usize];
                input.seek(SeekFrom::Start(range.start)).unwrap();
                input.read_exact(&mut bytes).unwrap();
                assert_eq!(bytes.last(), Some(&(((range.start + bytes.len() as u64 - 1) % 251) as u8)));
                range.start += bytes.len() as u64;
            }
        }
        lock(&requests).clone()
    }

    #[test]
    fn announced_ranges_are_fetched_once_and_no_more() {
        let ranges = [100..5_000, 5_000..9_000, 1_000_000..3_000_000];
        assert_eq!(fetched(&ranges, true), [100..9_000, 1_000_000..3_000_000]);
    }

    #[test]
    fn windows_grow_while_the_reading_goes_on() {
        let requests = fetched(std::slice::from_ref(&(0..20 << 20)), false);
        assert_eq!(requests.len(), 6);
        assert_eq!(requests.iter().map(|range| range.end - range.start).sum::<u64>(), 20 << 20);
    }
}
