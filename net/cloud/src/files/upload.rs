//! Writes an object, in parts if it is large. It appears whole at the end, or not at all.

use super::background::Background;
use crate::Bucket;
use object_store::MultipartUpload;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_files::FileSink;
use std::sync::Arc;
use std::time::Duration;

/// Some services want all parts but the last to be of one size.
const PART_BYTES: usize = 16 << 20;
/// S3's limit.
const PART_COUNT_MAX: usize = 10_000;
/// How long a failed statement waits for the removal of its parts, which then goes on without it.
const ABORT_WAIT_MAX: Duration = Duration::from_secs(1);

pub(super) struct Upload {
    background: Arc<Background>,
    bucket: Bucket,
    key: String,
    governor: Arc<Governor>,
    unsent: Vec<u8>,
    /// Begun with the first full part.
    parts: Option<Arc<tokio::sync::Mutex<Box<dyn MultipartUpload>>>>,
    part_count: usize,
}

impl Upload {
    pub fn new(background: Arc<Background>, bucket: Bucket, key: &str, governor: Arc<Governor>) -> Upload {
        Upload {
            background,
            bucket,
            key: key.to_owned(),
            governor,
            unsent: Vec::new(),
            parts: None,
            part_count: 0,
        }
    }

    fn send_part(&mut self, bytes: Vec<u8>) -> Result<()> {
        self.part_count += 1;
        if self.part_count > PART_COUNT_MAX {
            let message = format!(
                "an object cannot have more than {} GiB",
                (PART_COUNT_MAX * (PART_BYTES >> 20)) >> 10
            );
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let parts = match &self.parts {
            Some(parts) => parts.clone(),
            None => {
                let bucket = self.bucket.clone();
                let key = self.key.clone();
                let begun =
                    self.background.run(async move { bucket.begin_upload(&key).await }, &self.governor)?;
                self.parts.insert(Arc::new(begun.into())).clone()
            }
        };
        let bucket = self.bucket.clone();
        let send = async move {
            parts.lock().await.put_part(bytes.into()).await.map_err(|error| bucket.failed(&error))
        };
        self.background.run(send, &self.governor)
    }
}

impl FileSink for Upload {
    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.unsent.extend_from_slice(bytes);
        while self.unsent.len() > PART_BYTES {
            let rest = self.unsent.split_off(PART_BYTES);
            let part = std::mem::replace(&mut self.unsent, rest);
            self.send_part(part)?;
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> Result<()> {
        let last = std::mem::take(&mut self.unsent);
        let bucket = self.bucket.clone();
        let Some(parts) = self.parts.clone() else {
            let key = self.key.clone();
            return self.background.run(async move { bucket.put(&key, last).await }, &self.governor);
        };
        self.send_part(last)?;
        let complete =
            async move { parts.lock().await.complete().await.map_err(|error| bucket.failed(&error)) };
        self.background.run(complete, &self.governor)?;
        self.parts = None;
        Ok(())
    }
}

impl Drop for Upload {
    /// The parts of an unfinished upload would be stored, and billed, without showing in a listing.
    fn drop(&mut self) {
        let Some(parts) = self.parts.take() else { return };
        let bucket = self.bucket.clone();
        let abort = async move { parts.lock().await.abort().await.map_err(|error| bucket.failed(&error)) };
        // The statement has failed already, and that is the error to tell.
        let wait = async move { Ok(tokio::time::timeout(ABORT_WAIT_MAX, tokio::spawn(abort)).await) };
        drop(self.background.run(wait, &Governor::default()));
    }
}
