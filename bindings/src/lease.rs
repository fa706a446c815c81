//! One database for all who open the same file in a process.

use crate::Key;
use crate::database::{Database, Durability, Options, Shared};
use crate::slot::FileSlot;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::{PerProcess, served};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

/// A share in a database that other parts of the process may have open, too: see [`Database::open_shared`].
pub struct Lease {
    database: Database,
    lease_count: Arc<AtomicUsize>,
    is_released: AtomicBool,
}

/// A file that is open, or being closed.
struct Entry {
    identity: String,
    options: Options,
    shared: Weak<Shared>,
    /// `None` if other processes may share the file: opening it then waits for whoever is closing it.
    files: Option<Arc<FileSlot>>,
    lease_count: Arc<AtomicUsize>,
}

impl Entry {
    fn is_closed(&self) -> bool {
        self.files.as_ref().map_or_else(|| self.open_database().is_none(), |files| files.is_closed())
    }

    fn open_database(&self) -> Option<Arc<Shared>> {
        self.shared.upgrade().filter(|shared| !shared.is_closed.load(Ordering::Acquire))
    }
}

/// Locked while a database is opened or its last lease closes it, so that nobody meets it halfway.
static OPEN: PerProcess<Mutex<Vec<Entry>>> = PerProcess::new();

impl Database {
    /// As [`Database::open_with`], but a file that this function has opened before, by whatever name, is shared instead of refused. It
    /// keeps the options of the first call, `read_only` being off among them. Errors: also 55006 for a stronger durability, another
    /// seed or another clock than it has.
    pub fn open_shared(path: impl AsRef<Path>, options: &Options) -> Result<Lease> {
        Database::open_shared_with_key(path, options, None)
    }

    /// [`Database::open_shared`] with a key, which is checked even if the file is open already.
    pub fn open_shared_with_key(
        path: impl AsRef<Path>,
        options: &Options,
        key: Option<&Key>,
    ) -> Result<Lease> {
        Database::lease(path.as_ref(), options, key, false)
    }

    /// [`Database::open_shared_with_key`], perhaps as by [`Database::open_exclusive`]. No part of the interface.
    #[doc(hidden)]
    pub fn lease(path: &Path, options: &Options, key: Option<&Key>, is_exclusive: bool) -> Result<Lease> {
        let mut open = lock(OPEN.get());
        let identity = || served::identity(path).ok().filter(|_| path != Path::new(":memory:"));
        // A guest finds its owners by name, so one whose file was moved is of no use to a new caller.
        #[cfg(unix)]
        open.retain(|entry| {
            entry
                .open_database()
                .is_none_or(|shared| shared.owners().is_none_or(|owners| owners.file.exists()))
        });
        let wanted = identity();
        if let Some(entry) = open.iter().find(|it| Some(&it.identity) == wanted.as_ref() && !it.is_closed()) {
            if let Some(shared) = entry.open_database() {
                if is_exclusive && entry.files.is_none() {
                    return Err(Error::new(
                        SqlState::OBJECT_IN_USE,
                        format!(
                            "database {} is open in this process, and shared with others",
                            path.display()
                        ),
                    ));
                }
                check_options(path, &entry.options, options)?;
                let keyring = shared.embedded().and_then(|it| it.store().keyring());
                #[cfg(unix)]
                let keyring = match shared.owners() {
                    Some(owners) if owners.guest.as_ref().is_some_and(|guest| guest.keyring().is_some()) => {
                        owners.keyring()?
                    }
                    _ => keyring,
                };
                let credentials = key.map(|key| {
                    keyring
                        .as_ref()
                        .map_or_else(|| key.credentials(), |it| key.credentials_beside(&it.credentials))
                });
                crate::encryption::files::unlock(
                    keyring.as_ref().map(|it| &**it.bytes()),
                    credentials.as_ref(),
                )?;
                return Ok(Lease::new(Database(shared), entry.lease_count.clone()));
            }
            // Another thread has dropped the last handle, and is closing it.
            while !entry.is_closed() {
                std::thread::sleep(Duration::from_millis(1));
            }
        }
        open.retain(|it| !it.is_closed());
        let open_database = if is_exclusive { Database::open_exclusive } else { Database::open_with_key };
        let lease = Lease::new(open_database(path, options, key)?, Arc::default());
        let is_own = lease.database.0.embedded().is_some();
        #[cfg(unix)]
        let is_own = is_own || lease.database.0.owners().is_some();
        // A reader sees the file as it was when it opened it, which is of no use to a later caller.
        if let Some(identity) = identity().filter(|_| is_own && !options.read_only) {
            let (shared, lease_count) = (Arc::downgrade(&lease.database.0), lease.lease_count.clone());
            open.push(Entry {
                identity,
                options: options.clone(),
                shared,
                files: lease.database.0.files.get().cloned(),
                lease_count,
            });
        }
        Ok(lease)
    }
}

impl Lease {
    fn new(database: Database, lease_count: Arc<AtomicUsize>) -> Lease {
        lease_count.fetch_add(1, Ordering::AcqRel);
        Lease { database, lease_count, is_released: AtomicBool::new(false) }
    }

    /// The only share in a database. No part of the interface.
    #[doc(hidden)]
    pub fn sole(database: Database) -> Lease {
        Lease::new(database, Arc::default())
    }

    /// The database.
    pub fn database(&self) -> &Database {
        &self.database
    }

    /// Gives the share up. The last one closes the database, as [`Database::close`] does.
    pub fn close(&self) -> Result<()> {
        self.database.0.check_process()?;
        let _open = lock(OPEN.get());
        if self.release() { self.database.clone().close() } else { Ok(()) }
    }

    /// Whether it was the last.
    fn release(&self) -> bool {
        !self.is_released.swap(true, Ordering::AcqRel) && self.lease_count.fetch_sub(1, Ordering::AcqRel) == 1
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.release();
    }
}

/// Budgets only bound what is used, so they may differ; what promises something about results may not.
fn check_options(path: &Path, has: &Options, asked: &Options) -> Result<()> {
    let loss_millis = |durability| match durability {
        Durability::Full => 0,
        Durability::Interval { ms } => u64::from(ms),
        Durability::None => u64::MAX,
    };
    let differs = |has: Option<u64>, asked: Option<u64>| asked.is_some() && asked != has;
    let what = if !asked.read_only && loss_millis(asked.durability) < loss_millis(has.durability) {
        "a weaker durability"
    } else if differs(has.seed, asked.seed) || differs(has.now, asked.now) {
        "another seed or clock"
    } else {
        return Ok(());
    };
    let message = format!("database {} is open in this process with {what}", path.display());
    Err(Error::new(SqlState::OBJECT_IN_USE, message)
        .with_hint("Give the same options, or close its connections first."))
}
