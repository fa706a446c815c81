//! The seam for files that URLs name. The calls block.

use orrery_base::{Error, Governor, Result};
use orrery_plan::external::FileSink;
use std::fs::File;
use std::ops::Range;
use std::sync::Arc;

/// The host's clients of buckets and web servers. Errors of all methods: 42501 for a URL that is not allowed; 58P01, 58030; 0A000.
pub trait Urls: Send + Sync {
    /// The URLs that a name or a pattern stands for, in alphabetical order.
    fn expand(&self, url: &str, governor: &Governor) -> Result<Vec<String>>;

    /// The governor can end the wait for each request of the file, now and later.
    fn open(&self, url: &str, governor: &Arc<Governor>) -> Result<Opened>;

    fn create(&self, url: &str, governor: &Arc<Governor>) -> Result<Box<dyn FileSink>>;
}

/// How a remote file is read.
pub enum Opened {
    Ranges(Box<dyn RangeReader>),
    /// It could only be fetched whole.
    Copy(File),
}

/// A remote file as it was when it was opened.
pub trait RangeReader: Send {
    fn byte_count(&self) -> u64;

    /// Reads a range that is within the file and not empty. Errors: 58030, also if the file has changed.
    fn read(&self, range: Range<u64>) -> Result<Vec<u8>>;
}

/// The URLs of a build without the feature `cloud`: none.
pub struct NoUrls;

impl Urls for NoUrls {
    fn expand(&self, url: &str, _: &Governor) -> Result<Vec<String>> {
        Err(refused(url))
    }

    fn open(&self, url: &str, _: &Arc<Governor>) -> Result<Opened> {
        Err(refused(url))
    }

    fn create(&self, url: &str, _: &Arc<Governor>) -> Result<Box<dyn FileSink>> {
        Err(refused(url))
    }
}

fn refused(url: &str) -> Error {
    Error::unsupported(format!("a URL as a file (\"{url}\")"))
        .with_hint("Enable the feature cloud of the crate orrerydb.")
}
