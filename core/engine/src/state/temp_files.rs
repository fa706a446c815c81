//! The limits on a session's temporary files: `temp_file_limit` for their bytes, and the server's for their number.

use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};

/// Limits how many temporary files the sessions of a user have open.
pub trait TempFileQuota: Send + Sync {
    /// Counts one more. Errors: 53400.
    fn open(&self) -> Result<()>;

    fn close(&self);
}

/// The temporary files that a session has written to.
#[derive(Default)]
pub(crate) struct TempFiles {
    pub(crate) quota: OnceLock<Arc<dyn TempFileQuota>>,
    sizes: Mutex<Sizes>,
}

#[derive(Default)]
struct Sizes {
    by_file: BTreeMap<u64, u64>,
    total_bytes: u64,
}

impl TempFiles {
    /// Counts bytes that are about to be written. Errors: 53400.
    pub(crate) fn grow(&self, file: u64, bytes: u64, limit_bytes: Option<u64>) -> Result<()> {
        let mut sizes = lock(&self.sizes);
        if let Some(limit) = limit_bytes.filter(|it| sizes.total_bytes + bytes > *it) {
            let message = format!("temporary file size exceeds temp_file_limit ({}kB)", limit >> 10);
            return Err(Error::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, message));
        }
        if let Some(quota) = self.quota.get().filter(|_| !sizes.by_file.contains_key(&file)) {
            quota.open()?;
        }
        *sizes.by_file.entry(file).or_default() += bytes;
        sizes.total_bytes += bytes;
        Ok(())
    }

    pub(crate) fn discard(&self, file: u64) {
        let mut sizes = lock(&self.sizes);
        if let Some(bytes) = sizes.by_file.remove(&file) {
            sizes.total_bytes -= bytes;
            self.quota.get().inspect(|it| it.close());
        }
    }
}
