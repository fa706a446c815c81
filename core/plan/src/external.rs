//! The seam for files as tables. The core knows no format and opens nothing (L1): a host that has files gives the engine an
//! [`ExternalFiles`], whose calls may block. A simulation and WebAssembly give none.
//!
//! Invariant FILE1: only the binding of a statement that a session runs or describes has [`FileAccess::Open`], and only for a superuser
//! outside a sandbox. A plan that reads files is never reused, so each run checks that anew, and sees the files as they are.
//!
//! Invariant FILE2: a [`Condition`] only lets a reader skip rows. The plan still filters what it gets.

use crate::Field;
use orrery_base::{Error, Governor, Result};
use orrery_expr::Expr;
pub use orrery_expr::functions::compare::Comparison;
use orrery_types::columns::Batch;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use std::fmt;
use std::sync::Arc;

/// The host's readers and writers.
pub trait ExternalFiles: Send + Sync {
    /// Finds the files and their columns. Errors: 58P01, 58030; 22P04 for a damaged file; 22023 for an option; 0A000.
    fn open(&self, request: &FileRequest, governor: &Governor) -> Result<Arc<dyn FileTable>>;

    /// Starts a Parquet file of these columns. Errors: 22023 for an option; 0A000.
    fn parquet_encoder(&self, fields: &[Field], options: &[FileOption]) -> Result<Box<dyn FileEncoder>>;

    /// Opens what a URL names, for `COPY FROM`. Errors: 42501, 58P01, 58030; 0A000.
    fn read_url(&self, url: &str, governor: &Arc<Governor>) -> Result<Box<dyn FileBytes>>;

    /// Begins to write what a URL names, for `COPY TO`. Errors: 42501; 0A000.
    fn write_url(&self, url: &str, governor: &Arc<Governor>) -> Result<Box<dyn FileSink>>;
}

/// A remote file that is read from its start.
pub trait FileBytes: Send {
    /// There are none at the end. Errors: 58030.
    fn next_bytes(&mut self, count_max: usize) -> Result<Vec<u8>>;
}

/// A remote file that is being written. If it is dropped unfinished, the earlier file stays. Errors: 58030.
pub trait FileSink: Send {
    fn write(&mut self, bytes: &[u8]) -> Result<()>;

    fn finish(self: Box<Self>) -> Result<()>;
}

/// Sends a notice to the session that reads files.
pub type Reporter = Box<dyn Fn(String) + Send + Sync>;

/// Files that were found, as one table, or a data frame in the host's memory. It keeps no file open.
pub trait FileTable: fmt::Debug + Send + Sync {
    /// A type may have a modifier, which is applied to the values.
    fn fields(&self) -> &[Field];

    fn row_estimate(&self) -> f64;

    /// Labels and texts for EXPLAIN: how many files there are, and what was assumed of them.
    fn properties(&self) -> Vec<(&'static str, String)>;

    /// Whether a [`Condition`] on this column can save any reading.
    fn prunes_by(&self, column: usize) -> bool;

    /// Whether `path` names one of its files, however it is spelled.
    fn has_file(&self, path: &str) -> bool;

    /// Reports what was assumed of the files so far, and later what a scan assumes. Only the first call counts.
    fn report_to(&self, _reporter: Reporter) {}

    /// Runs of its rows, in order, that different threads may scan. There are none if it cannot be divided.
    fn parts(&self) -> Vec<Arc<dyn FileTable>> {
        Vec::new()
    }

    /// Reads these columns. `condition` refers to them by their places in `columns`.
    fn scan(
        self: Arc<Self>,
        columns: &[usize],
        condition: Condition,
        settings: FormatSettings,
        governor: Arc<Governor>,
    ) -> Box<dyn FileRows>;
}

/// A scan under way.
pub trait FileRows: Send {
    /// Does a bounded amount of work, so a batch may have no rows. Errors name the file and the place in it.
    fn next_batch(&mut self) -> Result<Option<Batch>>;
}

/// Turns rows into the bytes of a file, which the engine writes.
pub trait FileEncoder: Send {
    /// Whether the file's types depend on the values. All rows must then pass [`FileEncoder::survey`] before the first is encoded.
    fn needs_survey(&self) -> bool;

    fn survey(&mut self, batch: &Batch) -> Result<()>;

    /// What the user should know of the finished file.
    fn notices(&self) -> Vec<String>;

    /// Takes a batch, or for `None` the end, and returns the bytes that are ready.
    fn encode(&mut self, batch: Option<&Batch>) -> Result<Vec<u8>>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileFormat {
    Arrow,
    Csv,
    /// No file, but a data frame. Its name stands for the path.
    Frame,
    Json,
    Parquet,
}

/// What a statement asks for.
#[derive(Clone, Debug, PartialEq)]
pub struct FileRequest {
    pub format: FileFormat,
    /// Names or glob patterns.
    pub paths: Vec<String>,
    /// The columns to read the files as, instead of those that would be detected.
    pub columns: Option<Vec<Field>>,
    /// Other types for some of the detected columns.
    pub types: Vec<Field>,
    /// Exactly the columns to give, by name. A view keeps in this way the columns that it was made with.
    pub schema: Option<Vec<Field>>,
    pub options: Vec<FileOption>,
}

/// An option that only the reader or the writer understands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileOption {
    pub name: String,
    /// One text, or those of a list.
    pub values: Vec<String>,
}

/// What all wanted rows satisfy (FILE2).
#[derive(Clone, Debug)]
pub enum Condition {
    /// The value is of the column's type, or of one that the type widens to.
    Compare(usize, Comparison, Datum),
    IsNull(usize),
    IsNotNull(usize),
    All(Vec<Condition>),
    Any(Vec<Condition>),
}

/// A [`FileTable`] in a plan.
#[derive(Clone, Debug)]
pub struct FileScan {
    pub request: Arc<FileRequest>,
    pub table: Arc<dyn FileTable>,
    /// The part of the filter above that the reader gets, over the columns that the scan gives.
    pub pushed: Option<Expr>,
}

/// Whether binding may open files (FILE1).
#[derive(Clone, Copy, Default)]
pub enum FileAccess {
    #[default]
    Absent,
    /// With the message that says why.
    Denied(&'static str),
    Open(&'static dyn ExternalFiles),
}

impl FileAccess {
    /// Errors: 0A000, 42501.
    pub fn files(self) -> Result<&'static dyn ExternalFiles> {
        match self {
            FileAccess::Absent => Err(Error::unsupported("a file as a table on a host without files")),
            FileAccess::Denied(why) => Err(Error::denied(why)),
            FileAccess::Open(files) => Ok(files),
        }
    }
}

/// No plan that is reused depends on it (FILE1), so it does not tell plans apart.
impl PartialEq for FileAccess {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl fmt::Debug for FileAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FileAccess")
    }
}

impl FileRequest {
    /// With all detected, and no options.
    pub fn new(format: FileFormat, paths: Vec<String>) -> Self {
        FileRequest { format, paths, columns: None, types: Vec::new(), schema: None, options: Vec::new() }
    }
}

impl FileFormat {
    pub fn name(self) -> &'static str {
        match self {
            FileFormat::Arrow => "Arrow",
            FileFormat::Csv => "CSV",
            FileFormat::Frame => "Frame",
            FileFormat::Json => "JSON",
            FileFormat::Parquet => "Parquet",
        }
    }
}

pub fn is_url(path: &str) -> bool {
    path.split_once("://").is_some_and(|(scheme, _)| scheme.bytes().all(|byte| byte.is_ascii_alphanumeric()))
}

pub fn has_parquet_name(path: &str) -> bool {
    orrery_types::names::without_query(path).to_ascii_lowercase().ends_with(".parquet")
}

/// Whether a file that starts with `head` is Parquet, whole or not.
pub fn starts_as_parquet(head: &[u8]) -> bool {
    // A text may start with the same letters. But Thrift follows them here, whose first field has the header
    // 0x15 and whose structs end in a NUL. A writer that was interrupted may have left the magic alone.
    // `PARE` marks an encrypted footer.
    let after_magic = head.strip_prefix(b"PAR1").or_else(|| head.strip_prefix(b"PARE"));
    after_magic.is_some_and(|thrift| matches!(thrift, [] | [0x15, ..]) || thrift.contains(&0))
}

impl Condition {
    pub const TRUE: Condition = Condition::All(Vec::new());
}

impl fmt::Display for FileScan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FileRequest { format, paths, .. } = &*self.request;
        let more = if paths.len() > 1 { ", ..." } else { "" };
        write!(f, "{} Scan on '{}'{more}", format.name(), paths.first().map_or("", String::as_str))
    }
}
