//! The files of a database as long as it is open. Results, key-value handles and connections outlive it in their owners' variables; the
//! files and their lock must not.

use orrery_base::disk::{DiskError, DiskErrorKind, DiskOp, DiskResult};
use orrery_base::task::{IoRequest, SubTask};
use orrery_drivers::{Birth, Driver, FileDriver};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

/// A driver that can be taken away from under its users.
pub(crate) struct FileSlot {
    driver: RwLock<Option<Arc<FileDriver>>>,
    birth: Birth,
    is_closed: AtomicBool,
}

impl FileSlot {
    pub(crate) fn new(driver: FileDriver) -> FileSlot {
        FileSlot {
            driver: RwLock::new(Some(Arc::new(driver))),
            birth: Birth::here(),
            is_closed: false.into(),
        }
    }

    /// For a database whose files another process has.
    pub(crate) fn empty() -> FileSlot {
        FileSlot { driver: RwLock::new(None), birth: Birth::here(), is_closed: false.into() }
    }

    /// Closes the files, once the requests under way are done.
    pub(crate) fn close(&self) {
        let driver = self.driver.write().unwrap_or_else(PoisonError::into_inner).take();
        drop(driver);
        self.is_closed.store(true, Ordering::Release);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    fn driver(&self) -> Option<Arc<FileDriver>> {
        self.driver.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Driver for FileSlot {
    fn perform(&self, op: DiskOp) -> DiskResult {
        match self.driver() {
            Some(driver) => driver.perform(op),
            None => {
                let message = "the database is closed".to_owned();
                Err(DiskError { kind: DiskErrorKind::Other, os_code: None, message })
            }
        }
    }

    fn perform_some(&self, waiting: &mut Vec<IoRequest>) {
        match self.driver() {
            Some(driver) => driver.perform_some(waiting),
            // Whoever waits for one that is dropped hears that it was abandoned.
            None => waiting.clear(),
        }
    }

    fn permissions(&self) -> Option<u32> {
        self.driver()?.permissions()
    }
    fn data_file(&self) -> Option<std::path::PathBuf> {
        self.driver()?.data_file()
    }

    fn is_inherited(&self) -> bool {
        self.birth.is_inherited()
    }

    fn offer(&self, subtask: SubTask) {
        if let Some(driver) = self.driver() {
            driver.offer(subtask);
        }
    }
}
