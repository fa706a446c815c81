//! The public [`Driver`] trait, the drivers that come with the crate, and the adapter through which the engine uses them.

use crate::disk::{self, DiskOp, DiskResult, FileId};
use orrery_base::SimHooks;
use orrery_base::disk as engine;
use orrery_base::task::{Cancel, IoRequest, SubTask};
use orrery_drivers::{Driver as EngineDriver, Nastiness};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The disk, clock and entropy of a database; see [`Database::with_driver`](crate::Database::with_driver). Only `perform` is required,
/// now and in later releases.
pub trait Driver: Send + Sync {
    /// Performs one request on this thread, and blocks while the disk works.
    fn perform(&self, op: DiskOp) -> DiskResult;

    /// The driver that this one is a layer over. It then performs the engine's requests, and supplies whatever this one does not override.
    fn inner(&self) -> Option<&dyn Driver> {
        None
    }

    /// The Unix mode of the data file, if it has one.
    fn permissions(&self) -> Option<u32> {
        self.inner().and_then(Driver::permissions)
    }

    /// Whether this process was forked from the one that made the driver. The database then refuses all work.
    fn is_inherited(&self) -> bool {
        self.inner().is_some_and(Driver::is_inherited)
    }

    /// The wall clock, in µs since 1970.
    fn now(&self) -> u64 {
        self.inner().map_or_else(orrery_drivers::wall_clock, Driver::now)
    }

    /// A number that nobody can guess, for database ids and seeds.
    fn entropy(&self) -> u64 {
        self.inner().map_or_else(orrery_drivers::entropy, Driver::entropy)
    }

    /// Blocks this thread until [`Driver::now`] reaches `until`, or for less.
    fn sleep(&self, until: u64) {
        match self.inner() {
            Some(inner) => inner.sleep(until),
            None => std::thread::sleep(std::time::Duration::from_micros(until.saturating_sub(self.now()))),
        }
    }

    /// Called after each piece of work, such as a statement or a batch of its rows.
    fn after_task(&self) {
        if let Some(inner) = self.inner() {
            inner.after_task();
        }
    }

    // Programs cannot name the types of the methods below, so only the drivers of this crate override them.

    #[doc(hidden)]
    fn perform_some(&self, waiting: &mut Vec<IoRequest>) {
        if let Some(inner) = self.inner() {
            return inner.perform_some(waiting);
        }
        for request in waiting.drain(..) {
            let (op, completion) = request.split();
            completion.complete(disk::to_engine(self.perform(op.into())));
        }
    }

    #[doc(hidden)]
    fn offer(&self, subtask: SubTask) {
        if let Some(inner) = self.inner() {
            inner.offer(subtask);
        }
    }

    #[doc(hidden)]
    fn hooks(&self) -> Arc<SimHooks> {
        self.inner().map_or_else(SimHooks::quiet, Driver::hooks)
    }

    #[doc(hidden)]
    fn meanwhile(&self, wake_at: Option<u64>, cancel: &Cancel) -> bool {
        self.inner().is_some_and(|inner| inner.meanwhile(wake_at, cancel))
    }
}

/// Forwards the methods that the public trait and the engine's have in common.
macro_rules! forward {
    ($self:ident => $to:expr) => {
        fn permissions(&$self) -> Option<u32> {
            $to.permissions()
        }
        fn is_inherited(&$self) -> bool {
            $to.is_inherited()
        }
        fn now(&$self) -> u64 {
            $to.now()
        }
        fn entropy(&$self) -> u64 {
            $to.entropy()
        }
        fn sleep(&$self, until: u64) {
            $to.sleep(until);
        }
        fn after_task(&$self) {
            $to.after_task();
        }
        fn perform_some(&$self, waiting: &mut Vec<IoRequest>) {
            $to.perform_some(waiting);
        }
        fn offer(&$self, subtask: SubTask) {
            $to.offer(subtask);
        }
        fn hooks(&$self) -> Arc<SimHooks> {
            $to.hooks()
        }
        fn meanwhile(&$self, wake_at: Option<u64>, cancel: &Cancel) -> bool {
            $to.meanwhile(wake_at, cancel)
        }
    };
}

impl<D: Driver + ?Sized> Driver for Arc<D> {
    fn perform(&self, op: DiskOp) -> DiskResult {
        (**self).perform(op)
    }
    forward!(self => (**self));
}

/// A public driver as the engine sees it.
pub(crate) struct Adapter<D>(pub(crate) D);

impl<D: Driver> EngineDriver for Adapter<D> {
    fn perform(&self, op: engine::DiskOp) -> engine::DiskResult {
        disk::to_engine(self.0.perform(op.into()))
    }
    forward!(self => self.0);
}

/// A disk in memory that lives as long as the driver.
#[derive(Default)]
pub struct MemoryDriver(orrery_drivers::MemoryDriver);

impl MemoryDriver {
    /// An empty disk.
    pub fn new() -> Self {
        MemoryDriver::default()
    }

    /// A copy of every file.
    pub fn files(&self) -> BTreeMap<FileId, Vec<u8>> {
        self.0.files().into_iter().map(|(file, bytes)| (file.into(), bytes)).collect()
    }

    /// Replaces a file.
    pub fn set_file(&self, file: FileId, bytes: Vec<u8>) {
        self.0.set_file(file.into(), bytes);
    }
}

impl Driver for MemoryDriver {
    fn perform(&self, op: DiskOp) -> DiskResult {
        disk::from_engine(self.0.perform(op.into()))
    }
    forward!(self => self.0);
}

/// A database file and its log in the file system.
#[cfg(not(target_family = "wasm"))]
pub struct FileDriver(orrery_drivers::FileDriver);

#[cfg(not(target_family = "wasm"))]
impl FileDriver {
    /// Opens and locks the database file at `path`; pass `&Default::default()` as the options. Errors: 55006 when it is open
    /// already, 58P01 when its directory is missing, 58030.
    pub fn open(
        path: impl AsRef<std::path::Path>,
        options: &orrery_drivers::FileOptions,
    ) -> crate::Result<FileDriver> {
        orrery_drivers::FileDriver::open(path, options).map(FileDriver)
    }

    /// The data file's path.
    pub fn path(&self) -> &std::path::Path {
        self.0.path()
    }
}

#[cfg(not(target_family = "wasm"))]
impl Driver for FileDriver {
    fn perform(&self, op: DiskOp) -> DiskResult {
        disk::from_engine(self.0.perform(op.into()))
    }
    forward!(self => self.0);
}

/// Wraps a driver, and suspends, reorders, fails or shortens its requests.
pub struct TestDriver<D>(orrery_drivers::TestDriver<Adapter<D>>);

impl<D: Driver> TestDriver<D> {
    /// Wraps `inner`.
    pub fn new(inner: D, nastiness: Nastiness) -> Self {
        TestDriver(orrery_drivers::TestDriver::new(Adapter(inner), nastiness))
    }

    /// The wrapped driver.
    pub fn inner(&self) -> &D {
        &self.0.inner().0
    }

    /// How many requests were made so far.
    pub fn request_count(&self) -> u64 {
        self.0.request_count()
    }
}

impl<D: Driver> Driver for TestDriver<D> {
    fn perform(&self, op: DiskOp) -> DiskResult {
        disk::from_engine(self.0.perform(op.into()))
    }
    forward!(self => self.0);
}
