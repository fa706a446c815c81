//! The object storage of the server's databases (`docs/operating/tiers.md`): a bucket, or the directory that embedded databases use too.
//!
//! A dropped database that has objects is renamed to `dropped-FOLDER`, and removed after them. So neither a crash nor an outage leaks them.

use super::failed;
use crate::config::invalid;
use orrery_base::task::Task;
use orrery_base::{BoxFuture, Error, Result, SimHooks};
use orrery_cloud::{Bucket, Service};
use orrery_drivers::{Driver, FileDriver, FileOptions, MemoryDriver, served};
use orrery_store::pages::{ObjectFolder, ObjectStore, read_object_folder, remove_object_folder};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;

const DROPPED_PREFIX: &str = "dropped-";
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// How long a request is repeated, while a statement or a checkpoint waits for it.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct ObjectStorage {
    bucket: Option<Bucket>,
    runtime: Handle,
}

impl ObjectStorage {
    /// Errors: F0000.
    pub fn new(location: Option<&str>) -> Result<ObjectStorage> {
        let bucket = location.map(|url| match Service::of(url) {
            Some(_) => Bucket::open(url, RETRY_TIMEOUT).map_err(|error| invalid(format!("object_store: {}", error.message()))),
            None => Err(invalid(format!(
                "object_store is s3://BUCKET/PREFIX, or so with gs:// or az://. For a directory, make {} in the data directory a link to it",
                served::OBJECTS_DIRECTORY
            ))),
        });
        Ok(ObjectStorage { bucket: bucket.transpose()?, runtime: Handle::current() })
    }

    pub fn of(&self, data_file: &Path) -> Option<Arc<dyn ObjectStore>> {
        let runtime = self.runtime.clone();
        Some(match self.bucket.clone() {
            Some(bucket) => {
                let identity = served::lasting_identity(data_file).ok()?;
                Arc::new(Spawning { inner: Arc::new(InBucket { bucket, identity }), runtime, blocks: false })
            }
            None => Arc::new(Spawning {
                inner: orrerydb::object_directory_beside(data_file)?,
                runtime,
                blocks: true,
            }),
        })
    }

    /// Takes the file of a dropped database away, if it has objects.
    pub fn drop_database(&self, file: &Path) -> std::io::Result<()> {
        let Some(folder) = folder_of(file) else { return Ok(()) };
        let dropped = file.with_file_name(format!("{DROPPED_PREFIX}{}", folder.name));
        std::fs::rename(file, &dropped)?;
        // The database must not come back after a crash without its objects.
        file.parent().map_or(Ok(()), orrery_drivers::files::sync_dir)?;
        self.finish_drop(dropped, folder);
        Ok(())
    }

    /// Goes on with the drops that the last process left unfinished.
    pub fn resume_drops(&self, directory: &Path) {
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            if let Some(named) = entry.file_name().to_str().and_then(|it| it.strip_prefix(DROPPED_PREFIX))
                && let Some(folder) = folder_of(&entry.path()).filter(|it| it.name == named)
            {
                self.finish_drop(entry.path(), folder);
            }
        }
    }

    fn finish_drop(&self, file: PathBuf, folder: ObjectFolder) {
        let Some(store) = self.of(&file) else {
            return tracing::warn!(file = %file.display(), "a dropped database has objects, but no object storage is configured");
        };
        let attempt =
            move || {
                let task = Task::new(SimHooks::quiet(), |cx| async move {
                    remove_object_folder(&cx, &*store, folder).await
                });
                MemoryDriver::default().run(task)?;
                std::fs::remove_file(&file).map_err(failed(format!("remove {}", file.display())))
            };
        self.runtime.spawn(async move {
            while let Ok(Err(error)) = tokio::task::spawn_blocking(attempt.clone()).await {
                tracing::warn!(%error, "the objects of a dropped database are not removed yet");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        });
    }
}

/// `None` also for a file that is absent or damaged, which must not keep it from being dropped.
fn folder_of(file: &Path) -> Option<ObjectFolder> {
    let disk =
        FileDriver::open(file, &FileOptions { create: false, subtask_thread_count: 0, read_only: true })
            .ok()?;
    disk.run(Task::new(disk.hooks(), |cx| async move { read_object_folder(&cx).await })).ok()?
}

/// Runs each request in a task of the runtime, since the threads of parallel scans have none.
#[derive(Debug)]
struct Spawning {
    inner: Arc<dyn ObjectStore>,
    runtime: Handle,
    /// Whether a request keeps its thread.
    blocks: bool,
}

impl Spawning {
    fn spawn<T: Send + 'static>(
        &self,
        key: &str,
        request: impl for<'a> FnOnce(&'a dyn ObjectStore, &'a str) -> BoxFuture<'a, Result<T>> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        let (inner, key) = (self.inner.clone(), key.to_owned());
        let request = async move { request(&*inner, &key).await };
        let task = match self.blocks {
            true => self.runtime.spawn_blocking(|| Handle::current().block_on(request)),
            false => self.runtime.spawn(request),
        };
        Box::pin(async { task.await.map_err(|error| Error::internal(error.to_string()))? })
    }
}

impl ObjectStore for Spawning {
    fn identity(&self) -> &str {
        self.inner.identity()
    }

    fn get<'a>(&'a self, key: &'a str, range: Range<u64>) -> BoxFuture<'a, Result<Option<Vec<u8>>>> {
        self.spawn(key, |store, key| store.get(key, range))
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        self.spawn(key, |store, key| store.put(key, bytes))
    }

    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        self.spawn(folder, |store, folder| store.folders(folder))
    }

    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        self.spawn(folder, |store, folder| store.remove_folder(folder))
    }
}

struct InBucket {
    bucket: Bucket,
    identity: String,
}

/// It leaves out the credentials.
impl std::fmt::Debug for InBucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InBucket")
    }
}

impl ObjectStore for InBucket {
    fn identity(&self) -> &str {
        &self.identity
    }

    fn get<'a>(&'a self, key: &'a str, range: Range<u64>) -> BoxFuture<'a, Result<Option<Vec<u8>>>> {
        Box::pin(self.bucket.get_range(key, range))
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.bucket.put(key, bytes))
    }

    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(self.bucket.folders(folder))
    }

    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.bucket.remove_folder(folder))
    }
}
