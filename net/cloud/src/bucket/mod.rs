//! A folder of a bucket in S3, Google Cloud Storage or Azure Blob Storage, through `object_store`.
//!
//! A write is atomic, and durable when it returns. One that fails or is dropped may still take effect.

mod services;
mod transport;

pub(crate) use services::Environment;
pub use services::Service;

use crate::{misconfigured, root_cause};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    GetOptions, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, PutPayload, UpdateVersion,
};
use orrery_base::{Error, Result, SqlState};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Deletions in flight.
const DELETE_COUNT_MAX: usize = 8;

/// Identifies the content of an object: its ETag, or its generation in Google Cloud Storage.
pub type Version = String;

/// Clones share their connections and credentials. All requests fail with 58030.
#[derive(Clone)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    service: Service,
    name: String,
    /// Empty, or ends with a slash.
    prefix: String,
}

impl Bucket {
    /// Opens `SCHEME://BUCKET/PREFIX`, without a request. A request that may succeed later is repeated for the time of `retry_timeout`.
    /// Errors: F0000.
    pub fn open(url: &str, retry_timeout: Duration) -> Result<Bucket> {
        Bucket::open_in(&Environment::of_process(), url, retry_timeout)
    }

    pub(crate) fn open_in(environment: &Environment, url: &str, retry_timeout: Duration) -> Result<Bucket> {
        let malformed =
            || misconfigured("a location in a bucket is named s3://BUCKET/PREFIX, or so with gs:// or az://");
        let service = Service::of(url).ok_or_else(malformed)?;
        let (_, path) = url.split_once("://").ok_or_else(malformed)?;
        let (name, folder) = path.split_once('/').unwrap_or((path, ""));
        let prefix: String =
            folder.split('/').filter(|part| !part.is_empty()).flat_map(|part| [part, "/"]).collect();
        if !services::is_word(name) || name.starts_with('.') || Path::parse(&prefix).is_err() {
            return Err(malformed());
        }
        Ok(Bucket {
            store: service.connect(name, environment, retry_timeout)?,
            service,
            name: name.to_owned(),
            prefix,
        })
    }

    pub async fn get(&self, key: &str) -> Result<Option<(Vec<u8>, Version)>> {
        let Some(found) = self.if_found(self.store.get(&self.path(key)?).await)? else { return Ok(None) };
        let version = self.version(found.meta.e_tag.clone(), found.meta.version.clone())?;
        Ok(Some((found.bytes().await.map_err(|error| self.failed(&error))?.into(), version)))
    }

    /// Reads a range that is not empty.
    pub async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Option<Vec<u8>>> {
        Ok(self.if_found(self.store.get_range(&self.path(key)?, range).await)?.map(Vec::from))
    }

    pub async fn put(&self, key: &str, bytes: Vec<u8>) -> Result<()> {
        self.store.put(&self.path(key)?, bytes.into()).await.map(drop).map_err(|error| self.failed(&error))
    }

    /// Writes only if the object has the expected version, or is absent for `None`. Returns the new version if so.
    pub async fn swap(
        &self,
        key: &str,
        expected: Option<Version>,
        bytes: Vec<u8>,
    ) -> Result<Option<Version>> {
        use object_store::Error::{AlreadyExists, NotFound, Precondition};
        let mode = expected.map_or(PutMode::Create, |version| {
            PutMode::Update(UpdateVersion { e_tag: Some(version.clone()), version: Some(version) })
        });
        match self.store.put_opts(&self.path(key)?, PutPayload::from(bytes), mode.into()).await {
            Ok(stored) => self.version(stored.e_tag, stored.version).map(Some),
            Err(AlreadyExists { .. } | NotFound { .. } | Precondition { .. }) => Ok(None),
            Err(error) => Err(self.failed(&error)),
        }
    }

    /// Returns the names of the folders in a folder.
    pub async fn folders(&self, folder: &str) -> Result<Vec<String>> {
        let listing = self.if_found(self.store.list_with_delimiter(Some(&self.path(folder)?)).await)?;
        let paths = listing.into_iter().flat_map(|listing| listing.common_prefixes);
        Ok(paths.filter_map(|path| path.filename().map(str::to_owned)).collect())
    }

    /// Removes the objects in a folder.
    pub async fn remove_folder(&self, folder: &str) -> Result<()> {
        let listing = self.if_found(self.store.list_with_delimiter(Some(&self.path(folder)?)).await)?;
        let objects = listing.map(|listing| listing.objects).unwrap_or_default();
        let remove = |object: ObjectMeta| async move {
            self.if_found(self.store.delete(&object.location).await).map(drop)
        };
        futures_util::stream::iter(objects).map(Ok).try_for_each_concurrent(DELETE_COUNT_MAX, remove).await
    }

    /// The keys that `is_wanted` picks in a folder, or if `is_recursive` among all below it, up to `count_max` of them.
    pub(crate) async fn keys(
        &self,
        folder: &str,
        is_recursive: bool,
        is_wanted: impl Fn(&str) -> bool,
        count_max: usize,
    ) -> Result<Vec<String>> {
        let folder = self.path(folder)?;
        let mut listing = if is_recursive {
            self.store.list(Some(&folder))
        } else {
            let level = self.if_found(self.store.list_with_delimiter(Some(&folder)).await)?;
            futures_util::stream::iter(level.map(|level| level.objects).unwrap_or_default()).map(Ok).boxed()
        };
        let mut keys = Vec::new();
        while keys.len() < count_max
            && let Some(object) = self.if_found(listing.try_next().await)?.flatten()
        {
            let key = object.location.as_ref().strip_prefix(&self.prefix);
            keys.extend(key.filter(|key| is_wanted(key)).map(str::to_owned));
        }
        Ok(keys)
    }

    pub(crate) async fn describe(&self, key: &str) -> Result<Option<ObjectMeta>> {
        self.if_found(self.store.head(&self.path(key)?).await)
    }

    /// Reads a range of an object as it was described. Returns `None` if it has been replaced or removed since.
    pub(crate) async fn get_unchanged(
        &self,
        object: &ObjectMeta,
        range: Range<u64>,
    ) -> Result<Option<Bytes>> {
        let options =
            GetOptions { if_match: object.e_tag.clone(), range: Some(range.into()), ..GetOptions::default() };
        let outcome = self.store.get_opts(&object.location, options).await;
        if matches!(outcome, Err(object_store::Error::Precondition { .. })) {
            return Ok(None);
        }
        let is_same = |meta: &ObjectMeta| meta.size == object.size && meta.e_tag == object.e_tag;
        let Some(found) = self.if_found(outcome)?.filter(|found| is_same(&found.meta)) else {
            return Ok(None);
        };
        found.bytes().await.map(Some).map_err(|error| self.failed(&error))
    }

    pub(crate) async fn begin_upload(&self, key: &str) -> Result<Box<dyn MultipartUpload>> {
        self.store.put_multipart(&self.path(key)?).await.map_err(|error| self.failed(&error))
    }

    pub(crate) fn failed(&self, error: &object_store::Error) -> Error {
        let cause = root_cause(error);
        let why = cause.strip_prefix("Server returned non-2xx status code: ").unwrap_or(&cause);
        let why = why.trim_end_matches([':', ' ']);
        Error::new(SqlState::IO_ERROR, format!("a request to bucket \"{}\" failed: {why}", self.name))
    }

    /// Errors: 22023.
    pub(crate) fn path(&self, key: &str) -> Result<Path> {
        // `parse` takes the name as it is, while `from` would percent-encode it.
        Path::parse(format!("{}{key}", self.prefix)).map_err(|_| {
            Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("\"{key}\" is not the name of an object"))
        })
    }

    fn if_found<T>(&self, outcome: object_store::Result<T>) -> Result<Option<T>> {
        match outcome {
            Ok(value) => Ok(Some(value)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(self.failed(&error)),
        }
    }

    fn version(&self, e_tag: Option<String>, generation: Option<String>) -> Result<Version> {
        let version = if self.service == Service::Google { generation } else { e_tag };
        version.ok_or_else(|| {
            Error::new(
                SqlState::IO_ERROR,
                format!("bucket \"{}\" answered without an ETag or a generation", self.name),
            )
        })
    }
}
