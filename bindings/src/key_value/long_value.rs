//! Values of the key-value interface as streams.

use super::Place;
use crate::database::Shared;
use orrery_base::{Error, Result, SqlState};
use orrery_store::Txn;
use orrery_store::kv::long::{LongReader, LongWriter};
use std::io;
use std::sync::Arc;

/// A value being written: see [`KeyValue::writer`](crate::KeyValue::writer). After an error nothing more can be written.
pub struct ValueWriter {
    shared: Arc<Shared>,
    /// `None` after an error.
    writer: Option<Place<(LongWriter, Arc<Txn>)>>,
}

impl ValueWriter {
    pub(super) fn new(shared: Arc<Shared>, writer: Place<(LongWriter, Arc<Txn>)>) -> ValueWriter {
        ValueWriter { shared, writer: Some(writer) }
    }

    fn writer(&mut self) -> Result<Place<(LongWriter, Arc<Txn>)>> {
        self.writer.take().ok_or_else(|| {
            Error::new(SqlState::IN_FAILED_SQL_TRANSACTION, "writing the value has failed before")
        })
    }

    /// Sets the key to what was written, durably as any commit; answers how long it is.
    pub fn finish(mut self) -> Result<u64> {
        match self.writer()? {
            Place::Here((writer, txn)) => self.shared.run(move |cx| async move {
                let byte_count = writer.finish(&cx).await?;
                txn.commit(&cx).await?;
                Ok(byte_count)
            }),
            #[cfg(unix)]
            Place::InOwner(open) => open.finish_value(),
        }
    }

    pub(super) fn append(&mut self, bytes: Vec<u8>) -> Result<()> {
        self.writer = Some(match self.writer()? {
            Place::Here((mut writer, txn)) => self.shared.run(move |cx| async move {
                writer.write(&cx, &bytes).await?;
                Ok(Place::Here((writer, txn)))
            })?,
            #[cfg(unix)]
            Place::InOwner(open) => open.write_value(bytes).map(|()| Place::InOwner(open))?,
        });
        Ok(())
    }
}

impl io::Write for ValueWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.append(bytes.to_vec()).map(|()| bytes.len()).map_err(io::Error::other)
    }

    /// Nothing: see [`ValueWriter::finish`].
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A value being read: see [`KeyValue::reader_of`](crate::KeyValue::reader_of).
pub struct ValueReader {
    shared: Arc<Shared>,
    /// `None` after the end, or an error.
    reader: Option<Place<LongReader>>,
    part: io::Cursor<Vec<u8>>,
}

impl ValueReader {
    pub(super) fn new(shared: Arc<Shared>, reader: Place<LongReader>) -> ValueReader {
        ValueReader { shared, reader: Some(reader), part: io::Cursor::default() }
    }

    pub(super) fn next_part(&mut self) -> Result<Option<Vec<u8>>> {
        let (part, reader) = match self.reader.take() {
            None => return Ok(None),
            Some(Place::Here(mut reader)) => self
                .shared
                .run(move |cx| async move { Ok((reader.next(&cx).await?, Place::Here(reader))) })?,
            #[cfg(unix)]
            Some(Place::InOwner(open)) => (open.read_value()?, Place::InOwner(open)),
        };
        self.reader = part.is_some().then_some(reader);
        Ok(part)
    }
}

impl io::Read for ValueReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.part.read(into)?;
            if count > 0 || into.is_empty() {
                return Ok(count);
            }
            let Some(part) = self.next_part().map_err(io::Error::other)? else { return Ok(0) };
            self.part = io::Cursor::new(part);
        }
    }
}
