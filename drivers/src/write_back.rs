//! Syncs a file while much is written to it, like RocksDB's `bytes_per_sync`. One large sync fills the disk's queue, and commits wait behind it.
//!
//! The kernel reports a failed write-back to one sync only. So a failure of a sync that the store did not ask for is kept, and fails
//! all that it asks for later (I5).

use orrery_base::task::lock;
use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub(crate) struct WriteBack {
    unsynced_bytes: AtomicU64,
    /// Locked during such a sync, so that a concurrent one learns its outcome.
    failure: Mutex<Option<String>>,
}

impl WriteBack {
    /// Call it before a write: the last one is usually followed by a sync anyway.
    pub(crate) fn pace(&self, write_bytes: u64, bytes_per_sync: u64, sync: impl FnOnce() -> io::Result<()>) {
        if self.unsynced_bytes.fetch_add(write_bytes, Ordering::Relaxed) >= bytes_per_sync {
            self.unsynced_bytes.store(write_bytes, Ordering::Relaxed);
            drop(self.sync_unasked(sync));
        }
    }

    pub(crate) fn sync_unasked(&self, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let mut failure = lock(&self.failure);
        sync().inspect_err(|error| *failure = Some(format!("an earlier sync failed: {error}")))
    }

    pub(crate) fn sync(&self, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.unsynced_bytes.store(0, Ordering::Relaxed);
        sync()?;
        lock(&self.failure).clone().map_or(Ok(()), |it| Err(io::Error::other(it)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_syncs_when_enough_is_unsynced() {
        let (file, mut synced_before) = (WriteBack::default(), Vec::new());
        for write in 0..12 {
            file.pace(10, 30, || {
                synced_before.push(write);
                Ok(())
            });
            if write == 7 {
                file.sync(|| Ok(())).unwrap();
            }
        }
        assert_eq!(synced_before, [3, 6, 11]);
    }

    #[test]
    fn a_failure_reaches_every_later_sync() {
        let file = WriteBack::default();
        file.pace(1, 0, || Err(io::Error::other("bad block")));
        file.pace(1, 0, || Ok(()));
        for _ in 0..2 {
            assert_eq!(file.sync(|| Ok(())).unwrap_err().to_string(), "an earlier sync failed: bad block");
        }
    }
}
