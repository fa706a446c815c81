//! Files as tables: the host's side of [`orrery_plan::external`].
//!
//! | module | job |
//! |---|---|
//! | `paths`, `options` | globs and Hive partitions; the named options |
//! | `input`, `urls` | the bytes of a local or a remote file; the seam for the latter |
//! | `table` | the columns of many files as those of one table |
//! | `date_orders`, `notices` | what is decided once for all files; what was assumed |
//! | `scan` | file after file, with what can be skipped ([`pruning`]) |
//! | `csv`, `json` | one file as a [`Source`], over [`text`] |
//!
//! The formats that take heavy libraries come through [`Formats`].

mod agreement;
mod cast;
mod csv;
mod date_orders;
mod input;
mod json;
mod notices;
mod options;
mod paths;
pub mod pruning;
mod scan;
mod table;
pub mod text;
mod text_rows;
mod text_source;
mod urls;

pub use cast::cast_column;
pub use input::Input;
pub use options::{invalid_option, parse_count};
pub use orrery_plan::external::{FileFormat, FileSink, has_parquet_name, starts_as_parquet};
pub use orrery_types::names::without_secrets;
pub use paths::matcher;
pub use text_rows::TextRows;
pub use urls::{NoUrls, Opened, RangeReader, Urls};

use orrery_base::{Error, Governor, Result, SqlState};
use orrery_plan::Field;
use orrery_plan::external::{
    ExternalFiles, FileBytes, FileEncoder, FileOption, FileRequest, FileRows, FileTable,
};
use orrery_types::SqlType;
use orrery_types::text::FormatSettings;
use pruning::Keep;
use std::fs::File;
use std::io::{BufRead, Read, Write};
use std::path::Path;
use std::sync::Arc;

/// The files of this machine, and those that URLs name.
#[derive(Clone, Copy)]
pub struct Files {
    pub formats: &'static dyn Formats,
    pub urls: &'static dyn Urls,
}

/// One open file.
pub trait Source: Send {
    /// With the file's own names. A type is `Unknown` where no value has shown it, or where none was looked for.
    fn columns(&self) -> &[Field];

    /// Errors: 0A000 for a column whose type has no counterpart. A statement that does not read it can use the file.
    fn check_column(&self, _place: usize) -> Result<()> {
        Ok(())
    }

    fn row_estimate(&self) -> f64;

    /// The columns whose numbers were found to have decimal commas, here or in the files before.
    fn comma_columns(&self) -> &[String] {
        &[]
    }

    /// What was assumed of the file, where it is not the usual.
    fn notes(&self) -> Vec<String> {
        Vec::new()
    }

    /// What people should know of the types that its sample has given.
    fn column_notes(&self) -> &[String] {
        &[]
    }

    /// The form of a CSV file.
    fn layout(&self) -> Option<&text::layout::Layout> {
        None
    }

    /// Reads the columns at these places as these types. It may skip the parts that `keep` refuses.
    fn read(
        self: Box<Self>,
        wanted: &[(usize, SqlType)],
        keep: Keep<'_>,
        settings: FormatSettings,
    ) -> Result<Box<dyn FileRows>>;
}

/// What only a build with the feature `formats` has. Each method refuses unless it is overridden.
pub trait Formats: Send + Sync {
    /// Opens a Parquet or Arrow file, which messages call `name`.
    fn open(
        &self,
        format: FileFormat,
        _file: Input,
        _name: &str,
        _truncates_nanoseconds: bool,
    ) -> Result<Box<dyn Source>> {
        Err(lean(format.name()))
    }

    fn parquet_encoder(&self, _fields: &[Field], _options: &[FileOption]) -> Result<Box<dyn FileEncoder>> {
        Err(lean("Parquet"))
    }

    fn unzstd(&self, _packed: Box<dyn BufRead + Send>) -> Result<Box<dyn Read + Send>> {
        Err(lean("zstd"))
    }

    /// Writes a sheet of an xlsx workbook, a line for each row. Returns what people should know.
    fn sheet_as_csv(
        &self,
        _file: File,
        _name: &str,
        _sheet: Option<&str>,
        _into: &mut dyn Write,
    ) -> Result<Vec<String>> {
        Err(lean("xlsx"))
    }
}

/// The formats of a build without the feature `formats`: none.
pub struct Lean;

impl Formats for Lean {}

impl Files {
    /// As [`ExternalFiles::open`], with relative paths that start from `directory`.
    pub fn open_in(
        &self,
        directory: &Path,
        request: &FileRequest,
        governor: &Governor,
    ) -> Result<Arc<dyn FileTable>> {
        Ok(Arc::new(table::FileSet::open(*self, directory, request, governor)?))
    }
}

impl ExternalFiles for Files {
    fn open(&self, request: &FileRequest, governor: &Governor) -> Result<Arc<dyn FileTable>> {
        self.open_in(Path::new(""), request, governor)
    }

    fn parquet_encoder(&self, fields: &[Field], options: &[FileOption]) -> Result<Box<dyn FileEncoder>> {
        self.formats.parquet_encoder(fields, options)
    }

    fn read_url(&self, url: &str, governor: &Arc<Governor>) -> Result<Box<dyn FileBytes>> {
        Ok(Box::new(Input::remote(self.urls.open(url, governor)?, &input::Outage::default())))
    }

    fn write_url(&self, url: &str, governor: &Arc<Governor>) -> Result<Box<dyn FileSink>> {
        self.urls.create(url, governor)
    }
}

fn lean(format: &str) -> Error {
    Error::new(SqlState::FEATURE_NOT_SUPPORTED, format!("this build has no {format} support"))
        .with_hint("Enable the feature formats of the crate orrerydb.")
}
