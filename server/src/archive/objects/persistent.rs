//! The objects of a job that takes hours, such as a base. It outlasts an outage by repeating the one request that has failed.

use super::{Object, Objects, Version};
use crate::archive::Archive;
use crate::archive::health::Alert;
use orrery_base::{BoxFuture, Result, SqlState};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The job pins a snapshot, so it gives up after an outage of this length.
const OUTAGE_MAX: Duration = Duration::from_secs(15 * 60);
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(16);

pub(in crate::archive) struct Persistent {
    pub archive: Arc<Archive>,
    /// Whose alert shows the outage meanwhile.
    pub database: String,
}

impl Persistent {
    async fn repeat<'a, T>(&self, request: impl Fn() -> BoxFuture<'a, Result<T>>) -> Result<T> {
        let began = Instant::now();
        let mut pause = FIRST_PAUSE;
        loop {
            match request().await {
                Err(error) if error.code() == SqlState::IO_ERROR && began.elapsed() < OUTAGE_MAX => {
                    self.archive.raise(Alert::Storage, &self.database, error.message());
                }
                outcome => return outcome,
            }
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }
}

impl Objects for Persistent {
    fn get<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<Option<Object>>> {
        Box::pin(self.repeat(|| self.archive.objects.get(key)))
    }

    /// Each attempt has the same content, so it does not matter which of them takes effect last (ARCHIVE1).
    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.repeat(move || self.archive.objects.put(key, bytes.clone())))
    }

    /// A swap that has failed may have taken effect, which only its caller can find out.
    fn swap<'a>(
        &'a self,
        key: &'a str,
        expected: Option<Version>,
        bytes: Vec<u8>,
    ) -> BoxFuture<'a, Result<Option<Version>>> {
        self.archive.objects.swap(key, expected, bytes)
    }

    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(self.repeat(|| self.archive.objects.folders(folder)))
    }

    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.repeat(|| self.archive.objects.remove_folder(folder)))
    }
}
