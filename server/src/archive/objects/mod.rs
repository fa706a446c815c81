//! Where an archive is stored: named objects in a [`directory`] or a [`bucket`].

mod bucket;
mod directory;
mod encrypted;
mod persistent;

pub(super) use directory::{make_folder, write as write_file};
pub(super) use encrypted::Encrypted;
pub(super) use persistent::Persistent;

use crate::config::invalid;
use orrery_base::codec::Stored;
use orrery_base::hash::{checksum, checksum_chain};
use orrery_base::{BoxFuture, Error, Result};
use orrery_cloud::{Bucket, Service};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Identifies the content of an object.
pub(super) type Version = String;
pub(super) type Object = (Vec<u8>, Version);

/// A write is atomic, and durable when it returns. One that fails or is dropped may still take effect.
pub(super) trait Objects: Send + Sync {
    fn get<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<Option<Object>>>;

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>>;

    /// Writes only if the object has the expected version, or is absent for `None`. Returns the new version if so.
    fn swap<'a>(
        &'a self,
        key: &'a str,
        expected: Option<Version>,
        bytes: Vec<u8>,
    ) -> BoxFuture<'a, Result<Option<Version>>>;

    /// Returns the names of the folders in a folder.
    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>>;

    /// Removes a folder with its objects.
    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>>;
}

pub(super) fn is_bucket(location: &Path) -> bool {
    Service::of(&location.to_string_lossy()).is_some()
}

/// A bucket repeats a request for the time of `retry_timeout`. Errors: F0000.
pub(super) fn open(location: &Path, retry_timeout: Duration) -> Result<Arc<dyn Objects>> {
    let text = location.to_string_lossy();
    match text.split_once("://") {
        Some(_) if is_bucket(location) => Ok(Arc::new(Bucket::open(&text, retry_timeout)?)),
        Some((scheme, _)) => Err(invalid(format!(
            "an archive is a directory, or a bucket under s3://, gs:// or az://, not {scheme}://"
        ))),
        None => Ok(Arc::new(directory::Directory(location.to_owned()))),
    }
}

impl dyn Objects + '_ {
    /// Stores a value with a CRC-32 that also covers its name, and returns the object's size.
    pub async fn put_value(&self, key: &str, value: impl Stored) -> Result<u64> {
        let mut bytes = value.to_bytes();
        drop(value);
        bytes.extend(checksum_of(key, &bytes));
        let len = bytes.len() as u64;
        self.put(key, bytes).await.map(|()| len)
    }

    /// Errors: XX001 if the object is missing or damaged; the storage's.
    pub async fn get_value<T: Stored>(&self, key: &str) -> Result<T> {
        let corrupt = |state| Error::corrupt(format!("{key} of the archive is {state}"));
        let (bytes, _) = self.get(key).await?.ok_or_else(|| corrupt("missing"))?;
        let checked = bytes.split_last_chunk().filter(|(body, sum)| checksum_of(key, body) == **sum);
        checked.and_then(|(body, _)| T::from_bytes(body)).ok_or_else(|| corrupt("damaged"))
    }
}

fn checksum_of(key: &str, bytes: &[u8]) -> [u8; 4] {
    checksum_chain(checksum(key.as_bytes()), bytes).to_le_bytes()
}
