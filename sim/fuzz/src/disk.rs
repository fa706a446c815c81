//! A disk in memory with bounds: whoever asks it too often, or for too much space, is found out.

use orrerydb::disk::{DiskError, DiskErrorKind, DiskOp, DiskResult, FileId};
use orrerydb::{Driver, MemoryDriver};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

/// The files of a database.
pub type Files = BTreeMap<FileId, Vec<u8>>;

/// More requests than any piece of work has: the loop behind them has no end.
const REQUEST_COUNT_MAX: u64 = 200_000;
/// Space for each file.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// See the head of the file.
pub struct BoundedDisk {
    inner: MemoryDriver,
    request_count: AtomicU64,
}

impl BoundedDisk {
    /// With these files on it.
    pub fn with(files: &Files) -> BoundedDisk {
        let inner = MemoryDriver::new();
        for (file, bytes) in files {
            inner.set_file(*file, bytes.clone());
        }
        BoundedDisk { inner, request_count: AtomicU64::new(0) }
    }

    /// Counts requests anew: for a new piece of work.
    pub fn begin(&self) {
        self.request_count.store(0, Ordering::Relaxed);
    }

    /// Errors: a finding, where more was asked for than any piece of work needs.
    pub fn judge(&self) -> Result<(), String> {
        match self.request_count.load(Ordering::Relaxed) > REQUEST_COUNT_MAX {
            true => Err(String::from("disk requests without an end")),
            false => Ok(()),
        }
    }

    /// A copy of what is on it.
    pub fn files(&self) -> Files {
        self.inner.files()
    }
}

impl Driver for BoundedDisk {
    fn perform(&self, op: DiskOp) -> DiskResult {
        // No panic: it might come while another one, or an end, is under way, and would hide which input it was.
        if self.request_count.fetch_add(1, Ordering::Relaxed) >= REQUEST_COUNT_MAX {
            return Err(DiskError::new(DiskErrorKind::Other, "too many requests"));
        }
        let end = match &op {
            DiskOp::Write { offset, data, .. } => offset.saturating_add(data.len() as u64),
            DiskOp::Allocate { len, .. } => *len,
            _ => 0,
        };
        if end > FILE_BYTES_MAX {
            return Err(DiskError::new(DiskErrorKind::Full, "the disk is full"));
        }
        match op {
            // Nothing of the machine that this runs on.
            DiskOp::OpenStream { name, .. } => Err(DiskError::new(DiskErrorKind::NotFound, name)),
            op => self.inner.perform(op),
        }
    }
}
