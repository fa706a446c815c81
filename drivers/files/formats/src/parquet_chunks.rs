//! An [`Input`] as the Parquet library reads files.

use bytes::Bytes;
use orrery_files::Input;
use parquet::errors::{ParquetError, Result};
use parquet::file::reader::{ChunkReader, Length};
use std::io::{BufReader, Read, Seek, SeekFrom};

pub(crate) struct Chunks(pub Input);

impl Chunks {
    fn at(&self, start: u64) -> Result<Input> {
        let mut input = self.0.try_clone()?;
        input.seek(SeekFrom::Start(start))?;
        Ok(input)
    }
}

impl Length for Chunks {
    fn len(&self) -> u64 {
        self.0.byte_count().unwrap_or(0)
    }
}

impl ChunkReader for Chunks {
    type T = BufReader<Input>;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        Ok(BufReader::new(self.at(start)?))
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        // A damaged length must not decide how much memory is taken.
        let mut bytes = Vec::with_capacity(length.min(self.len().saturating_sub(start) as usize));
        let count = self.at(start)?.take(length as u64).read_to_end(&mut bytes)?;
        if count != length {
            return Err(ParquetError::EOF(format!("Expected to read {length} bytes, read only {count}")));
        }
        Ok(bytes.into())
    }
}
