//! The formats that take heavy libraries: Parquet, Arrow IPC, xlsx and zstd.
//!
//! Its tests are `tests/formats`, against DuckDB and pyarrow.

mod columns;
mod damage;
mod decimals;
mod ipc;
mod ipc_messages;
mod parquet_chunks;
mod parquet_depth;
mod parquet_in;
mod parquet_out;
mod parquet_schema;
mod values;
mod xlsx;

use orrery_base::Result;
use orrery_files::Input;
use orrery_files::text::error::io_error;
use orrery_files::{FileFormat, Formats, Source};
use orrery_plan::Field;
use orrery_plan::external::{FileEncoder, FileOption};
use std::fs::File;
use std::io::{BufRead, Read, Write};

/// See the crate.
pub struct Full;

impl Formats for Full {
    fn open(
        &self,
        format: FileFormat,
        file: Input,
        name: &str,
        truncates_nanoseconds: bool,
    ) -> Result<Box<dyn Source>> {
        match format {
            FileFormat::Arrow => ipc::open(file, name, truncates_nanoseconds),
            _ => parquet_in::open(file, name, truncates_nanoseconds),
        }
    }

    fn parquet_encoder(&self, fields: &[Field], options: &[FileOption]) -> Result<Box<dyn FileEncoder>> {
        Ok(Box::new(parquet_out::Encoder::new(fields, options)?))
    }

    fn unzstd(&self, packed: Box<dyn BufRead + Send>) -> Result<Box<dyn Read + Send>> {
        Ok(Box::new(zstd::Decoder::with_buffer(packed).map_err(|error| io_error("zstd", &error))?))
    }

    fn sheet_as_csv(
        &self,
        file: File,
        name: &str,
        sheet: Option<&str>,
        into: &mut dyn Write,
    ) -> Result<Vec<String>> {
        xlsx::sheet_as_csv(file, name, sheet, into)
    }
}
