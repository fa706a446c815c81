//! Opening and closing.

use crate::Key;
#[cfg(unix)]
use crate::attached::Server;
use crate::clock::FixedClock;
use crate::connection::Connection;
use crate::driver::Adapter;
use crate::key_value::{self, KeyValue};
use crate::machine;
#[cfg(not(target_family = "wasm"))]
use crate::simulated::{self, Simulation};
#[cfg(not(target_family = "wasm"))]
use crate::slot::FileSlot;
use crate::stream::OpenResults;
use orrery_base::{Cx, Error, Result, SqlState};
#[cfg(not(target_family = "wasm"))]
use orrery_drivers::{Birth, FileDriver, FileOptions};
use orrery_drivers::{CooperativeDriver, Driver, MemoryDriver};
use orrery_engine::{DatabaseOptions, Task};
use orrery_store::pages::ObjectStore;
use orrery_store::{CheckFinding, CheckSummary, Encryption, StoreOptions, StoreStats};
use orrery_types::catalog::locale::Locale;
#[cfg(unix)]
use orrery_wire::attach::sharing::Request;
use std::path::Path;
use std::str::FromStr;
#[cfg(not(target_family = "wasm"))]
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

pub use orrery_store::Durability;

/// How to open a database. The defaults suit a laptop.
#[derive(Clone, Debug)]
pub struct Options {
    /// When a commit answers. Default: [`Durability::Full`], after its log batch is synced.
    pub durability: Durability,
    /// Bytes of memory there are, from which budgets are derived. Default: the least of what the machine has, what the container (control
    /// group) allows, and the process's limit on address space.
    pub memory_bytes: u64,
    /// Bytes of the buffer pool; `None`: a quarter of `memory_bytes`.
    pub pool_bytes: Option<u64>,
    /// Bytes of changes held in memory before a checkpoint; `None`: a share of `memory_bytes`.
    pub memtable_bytes: Option<u64>,
    /// How long replaced rows are kept, in seconds, for `AS OF SYSTEM TIME`; 0: not at all. Default: an hour.
    pub history_seconds: u64,
    /// Bytes that they may take in the file; `None`: a fifth of it, at least 64 MiB.
    pub history_bytes: Option<u64>,
    /// Make the file when it is absent. Default: true.
    pub create: bool,
    /// Only read: no lock is taken, so another process may have the file open and write to it. What is seen is what was committed
    /// when it was opened; a statement that comes to something the writer has replaced since answers 72000.
    pub read_only: bool,
    /// Seed of all that is drawn; `None`: from the operating system.
    pub seed: Option<u64>,
    /// A clock that stands still, in microseconds since the Unix epoch: `now()` is this, and no timeout passes. For tests and
    /// runs that must come out the same; `None`: the wall clock.
    pub now: Option<u64>,
    /// Whether the database may start threads. Without, housekeeping (checkpoints, syncs by interval) is done by whoever runs a
    /// statement, and a statement that would wait for a lock of another connection answers 55P03 instead. Default: true, but
    /// false on WebAssembly.
    pub threads: bool,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            durability: Durability::Full,
            memory_bytes: machine::memory_bytes(),
            pool_bytes: None,
            memtable_bytes: None,
            history_seconds: HISTORY_SECONDS,
            history_bytes: None,
            create: true,
            read_only: false,
            seed: None,
            now: None,
            threads: !cfg!(target_family = "wasm"),
        }
    }
}

impl Options {
    /// The same for the server, which drives the engine itself. No part of the interface.
    #[doc(hidden)]
    pub fn for_store(&self, entropy: impl FnOnce() -> u64) -> StoreOptions {
        StoreOptions {
            durability: self.durability,
            memory_bytes: self.memory_bytes,
            pool_budget_bytes: self.pool_bytes.unwrap_or(self.memory_bytes / 4),
            is_pool_fixed: self.pool_bytes.is_some(),
            huge_pages: orrery_drivers::HUGE_PAGES,
            memtable_budget_bytes: self.memtable_bytes.unwrap_or(0),
            history_micros: self.history_seconds.saturating_mul(1_000_000),
            read_only: self.read_only,
            history_bytes_max: self.history_bytes.unwrap_or(0),
            seed: self.seed.unwrap_or_else(entropy),
            ..StoreOptions::default()
        }
    }
}

/// Options as words: `create=off durability=none seed=7 now=1700000000000000 memory=512MB pool=… memtable=… history=3600
/// history_bytes=…`, split by blanks; bytes may have a unit, as PostgreSQL's settings (`kB`, `MB`, `GB`, `TB`).
/// `durability` is `full`, `none` or `interval` (`interval:MILLISECONDS`); `threads=off`. Errors: 22023.
impl FromStr for Options {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self> {
        let mut options = Options::default();
        for word in text.split_whitespace() {
            let invalid = || {
                Error::new(
                    SqlState::INVALID_PARAMETER_VALUE,
                    format!("\"{word}\" is no option of a database"),
                )
            };
            let (name, value) = word.split_once('=').ok_or_else(invalid)?;
            let number = || value.parse::<u64>().map_err(|_| invalid());
            let bytes = || bytes(value).ok_or_else(invalid);
            match (name, value) {
                ("create", "on" | "off") => options.create = value == "on",
                ("read_only", "on" | "off") => options.read_only = value == "on",
                ("threads", "on" | "off") => options.threads = value == "on",
                ("durability", "full") => options.durability = Durability::Full,
                ("durability", "none") => options.durability = Durability::None,
                ("durability", _) => {
                    let ms = match value.strip_prefix("interval").ok_or_else(invalid)? {
                        "" => INTERVAL_MILLIS,
                        rest => rest.strip_prefix(':').and_then(|ms| ms.parse().ok()).ok_or_else(invalid)?,
                    };
                    options.durability = Durability::Interval { ms };
                }
                ("seed", _) => options.seed = Some(number()?),
                ("now", _) => options.now = Some(number()?),
                ("memory", _) => options.memory_bytes = bytes()?,
                ("pool", _) => options.pool_bytes = Some(bytes()?),
                ("memtable", _) => options.memtable_bytes = Some(bytes()?),
                ("history", _) => options.history_seconds = number()?,
                ("history_bytes", _) => options.history_bytes = Some(bytes()?),
                _ => return Err(invalid()),
            }
        }
        Ok(options)
    }
}

/// How long replaced rows are kept.
const HISTORY_SECONDS: u64 = 3600;
/// Between two syncs under `durability=interval`.
const INTERVAL_MILLIS: u32 = 10;

/// A number of bytes, with a unit or without.
fn bytes(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let shift = match &text[digits.len()..] {
        "" | "B" => 0,
        "kB" => 10,
        "MB" => 20,
        "GB" => 30,
        "TB" => 40,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(1 << shift)
}

/// An open database. Clones share it; the last one dropped closes it as well as it can (use [`Database::close`] to hear of
/// errors).
#[derive(Clone)]
pub struct Database(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) engine: Engine,
    pub(crate) driver: Arc<dyn Driver>,
    housekeeping: Housekeeping,
    pub(crate) is_closed: AtomicBool,
    pub(crate) is_read_only: bool,
    /// Results whose rows are still to be read.
    pub(crate) results: OpenResults,
    /// The files, where the driver is ours.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) files: OnceLock<Arc<FileSlot>>,
    /// Set if it serves other processes, for which the engine may outlive this handle.
    #[cfg(unix)]
    pub(crate) owner: Option<Arc<crate::sharing::Owner>>,
    /// A driver in memory knows nothing of forks, but the housekeeping thread stays in the parent.
    #[cfg(not(target_family = "wasm"))]
    birth: Birth,
}

/// Where statements run.
pub(crate) enum Engine {
    Embedded(orrery_engine::Database),
    #[cfg(unix)]
    Attached(Arc<Server>),
    #[cfg(not(target_family = "wasm"))]
    Simulated(Arc<dyn Simulation>),
    #[cfg(not(target_family = "wasm"))]
    Remote(crate::remote::Servers),
}

/// Who does it.
enum Housekeeping {
    Thread(Mutex<Option<JoinHandle<()>>>),
    Cooperative(Arc<CooperativeDriver>),
}

impl Housekeeping {
    fn start(
        task: Task<Result<()>>,
        driver: &Arc<dyn Driver>,
        cooperative: Option<Arc<CooperativeDriver>>,
    ) -> Result<Self> {
        if let Some(cooperative) = cooperative {
            cooperative.adopt(task);
            return Ok(Housekeeping::Cooperative(cooperative));
        }
        let driver = driver.clone();
        // Its errors are the engine's state (poisoned): sessions hear of them.
        let work = move || drop(orrery_drivers::run(&*driver, task));
        let thread = std::thread::Builder::new().name("orrery-housekeeping".into()).spawn(work);
        let thread = thread.map_err(|error| Error::internal(format!("no thread: {error}")))?;
        Ok(Housekeeping::Thread(Mutex::new(Some(thread))))
    }
}

impl Database {
    /// Opens the database at `path`, making it when it is absent; `:memory:` is one that lives as long as this value. Errors:
    /// 55006 when another process has it for itself, XX001 for damage, 58030 and 58P01 from the system.
    ///
    /// On Unix, the processes of one system user share a file (`docs/operating/sharing.md`). Errors: 28000 for another user, 08006 if the
    /// process that owns it is stopped.
    ///
    /// *Preview:* a file that `orrery serve` has open is joined. SQL and backups then go through the server, under its options; all else
    /// answers 0A000. Errors: 28000 for another system user than the server's.
    pub fn open(path: impl AsRef<Path>) -> Result<Database> {
        Database::open_with(path, &Options::default())
    }

    /// As [`Database::open`], with options.
    pub fn open_with(path: impl AsRef<Path>, options: &Options) -> Result<Database> {
        Database::open_with_key(path, options, None)
    }

    /// [`Database::open_with`] and a key. With one, a new database is encrypted, and an existing one must be.
    ///
    /// Errors: 28K01 if a key is needed, 28K02 if it is wrong, 55000 if the database is not encrypted.
    pub fn open_with_key(path: impl AsRef<Path>, options: &Options, key: Option<&Key>) -> Result<Database> {
        let path = path.as_ref();
        if path == Path::new(":memory:") {
            let driver: Arc<dyn Driver> = Arc::new(MemoryDriver::spilling());
            #[cfg(not(target_family = "wasm"))]
            let driver: Arc<dyn Driver> =
                if options.threads { Arc::new(orrery_drivers::ThreadedDriver::new(driver)) } else { driver };
            let database = Database::start_in_memory(driver, options, key);
            #[cfg(not(target_family = "wasm"))]
            let database = database.map(Database::with_external_files);
            return database;
        }
        // Others' statements would change a run that must come out the same.
        #[cfg(unix)]
        if options.threads && !options.read_only && options.seed.is_none() && options.now.is_none() {
            return crate::sharing::open(path, options, key.map(Key::encryption));
        }
        match open_file(path, options, key.map(Key::encryption)) {
            #[cfg(unix)]
            Err(error) if error.code() == SqlState::OBJECT_IN_USE => {
                attach(path, options, key.map(Key::encryption))?.ok_or(error)
            }
            opened => opened,
        }
    }

    /// As [`Database::open_with_key`], but it neither serves other processes nor attaches to one. Errors: 55006 if the file is open.
    pub fn open_exclusive(path: impl AsRef<Path>, options: &Options, key: Option<&Key>) -> Result<Database> {
        let path = path.as_ref();
        if path == Path::new(":memory:") {
            Database::open_with_key(path, options, key)
        } else {
            open_file(path, options, key.map(Key::encryption))
        }
    }

    /// Opens a database with the options of the shell and of C: those of [`Options`], `gpu=on` and `exclusive=on`. No part of the interface.
    #[doc(hidden)]
    pub fn open_with_words(path: impl AsRef<Path>, words: &str, key: Option<&Key>) -> Result<Database> {
        let (locale, words) = Locale::split_option(words)?;
        let (exclusive, others): (Vec<_>, Vec<_>) =
            words.split_whitespace().partition(|word| matches!(*word, "exclusive=on" | "exclusive=off"));
        let (options, uses_gpu) = Options::parse_with_gpu(&others.join(" "))?;
        let open = if exclusive.last() == Some(&"exclusive=on") {
            Database::open_exclusive
        } else {
            Database::open_with_key
        };
        let database = open(path, &options, key)?;
        if let Some(locale) = locale {
            database.set_initial_locale(&locale.to_string())?;
        }
        if uses_gpu {
            database.use_gpu()?;
        }
        Ok(database)
    }

    /// The program's handle of a database that `owner` serves. Closing it has the owner retire.
    #[cfg(unix)]
    pub(crate) fn kept_by(&self, owner: Arc<crate::sharing::Owner>) -> Result<Database> {
        let mut shared = Shared::without_files(Engine::Embedded(self.0.engine("sharing")?.clone()));
        shared.driver = self.0.driver.clone();
        shared.owner = Some(owner);
        Ok(Database(Arc::new(shared)))
    }

    /// The engine that a guest has taken over, which needs no socket; or else this database.
    pub(crate) fn nearest(&self) -> Arc<Shared> {
        #[cfg(unix)]
        if let Some(server) = self.0.owners()
            && !self.0.is_inherited()
            && let Some(owned) = server.guest.as_ref().and_then(crate::sharing::Guest::owned)
        {
            return owned.0;
        }
        self.0.clone()
    }

    /// Joins the server that has the file open, or else opens it without a lock. No part of the interface.
    #[cfg(not(target_family = "wasm"))]
    #[doc(hidden)]
    pub fn open_beside_writer(path: &Path, options: &Options, key: Option<&Key>) -> Result<Database> {
        let options = Options { create: false, read_only: true, ..options.clone() };
        // Whoever the server refuses may still be able to read the file.
        match attach(path, &options, key.map(Key::encryption)) {
            Ok(Some(joined)) => Ok(joined),
            _ => open_file(path, &options, key.map(Key::encryption)),
        }
    }

    /// As [`Database::with_driver`], over a disk that loses everything with this value: no commit waits for it.
    pub fn in_memory_with(driver: Arc<dyn crate::Driver>, options: &Options) -> Result<Database> {
        Database::in_memory_with_key(driver, options, None)
    }

    /// [`Database::in_memory_with`] and a key: see [`Database::open_with_key`].
    pub fn in_memory_with_key(
        driver: Arc<dyn crate::Driver>,
        options: &Options,
        key: Option<&Key>,
    ) -> Result<Database> {
        Database::start_in_memory(Arc::new(Adapter(driver)), options, key)
    }

    fn start_in_memory(driver: Arc<dyn Driver>, options: &Options, key: Option<&Key>) -> Result<Database> {
        Database::start(
            driver,
            &Options { durability: Durability::None, ..options.clone() },
            true,
            key.map(Key::encryption),
            None,
        )
    }

    /// A database in memory.
    pub fn in_memory() -> Result<Database> {
        Database::open(":memory:")
    }

    /// A database over a driver of your own.
    pub fn with_driver(driver: Arc<dyn crate::Driver>, options: &Options) -> Result<Database> {
        Database::with_driver_and_key(driver, options, None)
    }

    /// [`Database::with_driver`] and a key: see [`Database::open_with_key`].
    pub fn with_driver_and_key(
        driver: Arc<dyn crate::Driver>,
        options: &Options,
        key: Option<&Key>,
    ) -> Result<Database> {
        Database::start(Arc::new(Adapter(driver)), options, false, key.map(Key::encryption), None)
    }

    /// A database whose statements run in a simulation. No part of the interface.
    #[cfg(not(target_family = "wasm"))]
    #[doc(hidden)]
    pub fn simulated(simulation: Arc<dyn Simulation>) -> Database {
        elsewhere(Engine::Simulated(simulation))
    }

    fn start(
        driver: Arc<dyn Driver>,
        options: &Options,
        in_memory: bool,
        encryption: Option<Encryption>,
        object_store: Option<Arc<dyn ObjectStore>>,
    ) -> Result<Database> {
        let driver: Arc<dyn Driver> = match options.now {
            Some(now) => Arc::new(FixedClock { inner: driver, now }),
            None => driver,
        };
        let cooperative = (!options.threads).then(|| Arc::new(CooperativeDriver::new(driver.clone())));
        let driver: Arc<dyn Driver> = cooperative.clone().map_or(driver, |cooperative| cooperative);
        let store =
            StoreOptions { in_memory, encryption, object_store, ..options.for_store(|| driver.entropy()) };
        let open = orrery_engine::Database::open(driver.hooks(), DatabaseOptions { store, name: None });
        let engine = orrery_drivers::run(&*driver, open)?;
        // A cooperative driver holds the housekeeping task, which holds the engine.
        let clock = Arc::downgrade(&driver);
        engine.set_clock(Arc::new(move || clock.upgrade().map_or(0, |driver| driver.now())));
        // A user's driver may have a clock of its own, which a timer would move.
        #[cfg(not(target_family = "wasm"))]
        if let Some(file) = driver.data_file() {
            engine.set_monitor_host(orrery_engine::MonitorHost {
                resources: Box::new(move || orrery_drivers::resources::read(&file)),
                has_timer: options.threads && options.now.is_none(),
            });
        }
        let housekeeping = Housekeeping::start(engine.housekeeping(), &driver, cooperative)?;
        Ok(Database(Arc::new(Shared {
            engine: Engine::Embedded(engine),
            driver,
            housekeeping,
            is_closed: AtomicBool::new(false),
            is_read_only: options.read_only,
            results: OpenResults::default(),
            #[cfg(not(target_family = "wasm"))]
            files: OnceLock::new(),
            #[cfg(not(target_family = "wasm"))]
            birth: Birth::here(),
            #[cfg(unix)]
            owner: None,
        })))
    }

    /// Gives a new database a locale, such as `C.UTF-8` or `en_US.UTF-8`, which orders its texts and maps their case. A database in which
    /// anything was ever defined keeps the locale that it has. Errors: 22023 for a malformed name.
    ///
    /// ```
    /// let database = orrerydb::Database::in_memory()?;
    /// database.set_initial_locale("C.UTF-8")?;
    /// # Ok::<(), orrerydb::Error>(())
    /// ```
    pub fn set_initial_locale(&self, locale: &str) -> Result<()> {
        let locale = Locale::parse(locale)?;
        let shared = self.nearest();
        shared.check_open()?;
        // A database that another process has open is not new.
        match shared.embedded().filter(|_| !shared.is_read_only) {
            Some(engine) => orrery_drivers::run(&*shared.driver, engine.set_initial_locale(&locale)),
            None => Ok(()),
        }
    }

    /// Does the housekeeping that is due, where there are no threads; answers when it wants the next turn although no statement
    /// runs, in microseconds since the Unix epoch. With threads: nothing, never.
    pub fn housekeep(&self) -> Option<u64> {
        let Housekeeping::Cooperative(cooperative) = &self.0.housekeeping else { return None };
        cooperative.turn();
        cooperative.wake_at()
    }

    /// A new connection: a session of its own.
    pub fn connect(&self) -> Connection {
        Connection::new(self.nearest())
    }

    /// The key-value interface over the same store.
    pub fn key_value(&self) -> KeyValue {
        KeyValue::new(self.nearest())
    }

    /// Sets the layout of the tables that name none, until the database is closed: `auto`, `row` or `column`.
    ///
    /// # Errors
    /// 22023 for another word; 0A000 through a server.
    pub fn set_default_layout(&self, layout: &str) -> Result<()> {
        #[cfg(unix)]
        if let Some(owners) = self.0.owners() {
            return owners.request(&Request::SetDefaultLayout { layout: layout.to_owned() });
        }
        let unknown =
            || Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("there is no layout \"{layout}\""));
        let layout = orrery_store::pages::Layout::named(layout).ok_or_else(unknown)?;
        self.0.engine("the default layout")?.set_default_layout(layout);
        Ok(())
    }

    /// Folds what is in memory into the file's trees.
    pub fn checkpoint(&self) -> Result<()> {
        self.0.check_process()?;
        match self.0.embedded() {
            Some(engine) => orrery_drivers::run(&*self.0.driver, engine.checkpoint()),
            None => self.connect().run("checkpoint"),
        }
    }

    /// Walks every page and every free unit, decodes every row and looks up its entry in every index. Then it holds the rows
    /// against their constraints. An empty list of findings is a clean bill.
    pub fn check(&self) -> Result<(CheckSummary, Vec<CheckFinding>)> {
        #[cfg(unix)]
        if let Some(owners) = self.0.owners() {
            return owners.check(false);
        }
        orrery_drivers::run(&*self.0.driver, self.0.engine("check")?.check())
    }

    /// Like [`Database::check`], without what a faithful copy would have too: broken constraints, and indexes that wait for REINDEX.
    pub fn check_for_damage(&self) -> Result<(CheckSummary, Vec<CheckFinding>)> {
        #[cfg(unix)]
        if let Some(owners) = self.0.owners() {
            return owners.check(true);
        }
        orrery_drivers::run(&*self.0.driver, self.0.engine("check")?.check_for_damage())
    }

    /// A hash of what the database holds: keys and values in order, of the catalog, all tables, indexes and the key-value pairs.
    /// The same state has the same hash, on any machine and through any language. Reads everything.
    pub fn state_hash(&self) -> Result<u64> {
        #[cfg(unix)]
        if let Some(owners) = self.0.owners() {
            return owners.request(&Request::StateHash);
        }

        orrery_drivers::run(
            &*self.0.driver,
            self.0.engine("the hash of the state")?.state_hash(key_value::TREES.to_vec()),
        )
    }

    /// Counters of the store; all zero where that is in another process.
    pub fn stats(&self) -> StoreStats {
        self.nearest().embedded().map(orrery_engine::Database::stats).unwrap_or_default()
    }

    /// Closes cleanly: a small database is one plain file afterwards, and free for others, whoever still holds connections, results or
    /// key-value handles of it. They get 57P03.
    ///
    /// If other processes are in the middle of transactions, this one serves them until those end, or until it exits.
    pub fn close(self) -> Result<()> {
        self.0.close()
    }
}

impl Shared {
    #[cfg(not(target_family = "wasm"))]
    fn without_files(engine: Engine) -> Shared {
        Shared {
            engine,
            driver: Arc::new(FileSlot::empty()),
            housekeeping: Housekeeping::Thread(Mutex::new(None)),
            is_closed: AtomicBool::new(false),
            is_read_only: false,
            results: OpenResults::default(),
            files: OnceLock::new(),
            birth: Birth::here(),
            #[cfg(unix)]
            owner: None,
        }
    }

    /// The way to the file's owners, if this process has opened it as a guest.
    #[cfg(unix)]
    pub(crate) fn owners(&self) -> Option<&Arc<Server>> {
        match &self.engine {
            Engine::Attached(server) if server.guest.is_some() => Some(server),
            _ => None,
        }
    }

    /// The engine, if it is in this process.
    pub(crate) fn embedded(&self) -> Option<&orrery_engine::Database> {
        match &self.engine {
            Engine::Embedded(engine) => Some(engine),
            #[cfg(not(target_family = "wasm"))]
            _ => None,
        }
    }

    /// The same, for something that needs it here. Errors: 0A000, 55000.
    pub(crate) fn engine(&self, for_what: &str) -> Result<&orrery_engine::Database> {
        self.check_open()?;
        self.embedded().ok_or_else(|| match self.engine {
            #[cfg(not(target_family = "wasm"))]
            Engine::Simulated(_) => simulated::refused(for_what),
            #[cfg(not(target_family = "wasm"))]
            Engine::Remote(_) => crate::remote::refused(for_what),
            _ => not_through_server(for_what),
        })
    }

    /// Errors: those of [`Shared::check_process`]; 57P03 once it is closed, though guests may keep its engine running.
    #[inline]
    pub(crate) fn check_open(&self) -> Result<()> {
        self.check_process()?;
        #[cfg(unix)]
        if self.is_closed.load(Ordering::Relaxed) && self.owner.is_some() {
            return Err(crate::attached::closed());
        }
        Ok(())
    }

    /// Errors: 55000 in a process that was forked from the one that opened the database.
    #[inline]
    pub(crate) fn check_process(&self) -> Result<()> {
        if self.is_inherited() { Err(inherited()) } else { Ok(()) }
    }

    #[inline]
    pub(crate) fn is_inherited(&self) -> bool {
        #[cfg(not(target_family = "wasm"))]
        if self.birth.is_inherited() && matches!(self.housekeeping, Housekeeping::Thread(_)) {
            return true;
        }
        self.driver.is_inherited()
    }

    /// Runs something on the caller's thread.
    pub(crate) fn run<T, F>(&self, body: impl FnOnce(Cx) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>> + Send + 'static,
    {
        orrery_drivers::run(
            &*self.driver,
            Task::new(self.engine("the key-value interface")?.hooks().clone(), body),
        )
    }

    fn close(&self) -> Result<()> {
        self.check_process()?;
        if self.is_closed.swap(true, Ordering::AcqRel) {
            return Ok(());
        }
        #[cfg(unix)]
        if let Some(owner) = &self.owner {
            return owner.retire();
        }
        let mut closed = match &self.engine {
            Engine::Embedded(engine) => orrery_drivers::run(&*self.driver, engine.close()),
            #[cfg(unix)]
            Engine::Attached(server) => server.close().map_or(Ok(()), Database::close),
            #[cfg(not(target_family = "wasm"))]
            Engine::Simulated(_) | Engine::Remote(_) => Ok(()),
        };
        if let Housekeeping::Thread(handle) = &self.housekeeping {
            let handle = handle.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take();
            if handle.is_some_and(|handle| handle.join().is_err()) {
                closed = Err(Error::internal("the housekeeping thread panicked"));
            }
        }
        #[cfg(not(target_family = "wasm"))]
        if let Some(files) = self.files.get() {
            files.close();
        }
        closed
    }

    /// What a task answered; a wait that nobody could have ended is told from an interrupt.
    #[inline]
    pub(crate) fn explain<T>(&self, answer: Result<T>) -> Result<T> {
        match &self.housekeeping {
            _ if self.is_read_only => answer.map_err(|error| match error.code() {
                SqlState::DATA_CORRUPTED => replaced(&error),
                _ => error,
            }),
            Housekeeping::Cooperative(cooperative) if cooperative.take_stuck() => {
                answer.map_err(|error| match error.code() {
                    SqlState::QUERY_CANCELED => would_wait(),
                    _ => error,
                })
            }
            _ => answer,
        }
    }
}

/// Of a file that is only read: what it says there may be newer than what was opened.
#[cold]
fn replaced(error: &Error) -> Error {
    let message = "what this snapshot reads was replaced in the file by whoever writes to it";
    Error::new(SqlState::SNAPSHOT_TOO_OLD, message)
        .with_detail(error.message().to_owned())
        .with_hint("Open the database again. If that answers the same, the file is damaged: see check.")
}

#[cold]
fn would_wait() -> Error {
    let message = "the lock is held by another transaction, which cannot go on while this statement waits";
    Error::new(SqlState::LOCK_NOT_AVAILABLE, message)
        .with_hint("End the other transaction first, or run this statement in it.")
}

#[cold]
fn not_through_server(what: &str) -> Error {
    let message = format!("{what} is not available while a server has the database open");
    Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        .with_hint("Only SQL and backups pass through the server. Stop it, or work on a backup.")
}

/// The database of a file that a server has open; `None` when none has. Errors: the server's refusal, 0A000.
#[cfg(unix)]
pub(crate) fn attach(
    path: &Path,
    options: &Options,
    encryption: Option<Encryption>,
) -> Result<Option<Database>> {
    let Some(server) = Server::find(path)? else { return Ok(None) };
    if options.seed.is_some() || options.now.is_some() {
        return Err(not_through_server("a fixed seed or clock"));
    }
    Ok(Some(elsewhere(Engine::Attached(
        server.with_credentials(encryption.map(|it| it.credentials))?.into(),
    ))))
}

/// No server runs on Windows.
#[cfg(windows)]
fn attach(_: &Path, _: &Options, _: Option<Encryption>) -> Result<Option<Database>> {
    Ok(None)
}

/// A database whose files and housekeeping are somebody else's.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn elsewhere(engine: Engine) -> Database {
    Database(Arc::new(Shared::without_files(engine)))
}

#[cfg(not(target_family = "wasm"))]
pub(crate) fn open_file(path: &Path, options: &Options, encryption: Option<Encryption>) -> Result<Database> {
    let files = files(path, options)?;
    let object_store = crate::object_directory_beside(files.path());
    start_on(files, options, encryption, object_store)
}

/// Opens a backup or a salvage that is being written. It keeps all its tables in its file, whatever their tiers.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn open_self_contained(
    path: &Path,
    options: &Options,
    encryption: Option<Encryption>,
) -> Result<Database> {
    start_on(files(path, options)?, options, encryption, None)
}

#[cfg(not(target_family = "wasm"))]
pub(crate) fn start_on(
    files: FileDriver,
    options: &Options,
    encryption: Option<Encryption>,
    object_store: Option<Arc<dyn ObjectStore>>,
) -> Result<Database> {
    let files = Arc::new(FileSlot::new(files));
    let database = Database::start(files.clone(), options, false, encryption, object_store)?;
    database.0.files.get_or_init(|| files);
    Ok(database.with_external_files())
}

/// The driver over a file. Errors: as [`Database::open`], but for damage.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn file_driver(path: &Path, options: &Options) -> Result<Arc<dyn Driver>> {
    Ok(Arc::new(files(path, options)?))
}

#[cfg(not(target_family = "wasm"))]
fn files(path: &Path, options: &Options) -> Result<FileDriver> {
    FileDriver::open(path, &file_options(options))
}

#[cfg(not(target_family = "wasm"))]
pub(crate) fn file_options(options: &Options) -> FileOptions {
    let subtask_thread_count = if options.threads { FileOptions::default().subtask_thread_count } else { 0 };
    let read_only = options.read_only;
    FileOptions { create: options.create && !read_only, subtask_thread_count, read_only }
}

#[cfg(target_family = "wasm")]
fn open_file(path: &Path, _options: &Options, _encryption: Option<Encryption>) -> Result<Database> {
    Err(Error::unsupported(format!("opening {} without a driver for files", path.display())))
}

#[cold]
pub(crate) fn inherited() -> Error {
    let message = "the database belongs to the process that this one was forked from";
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .with_hint("Open the database again after the fork.")
}

impl Drop for Shared {
    fn drop(&mut self) {
        if self.is_inherited() {
            // Threads of the parent may have held locks in here when it forked: nothing is touched, nor freed.
            let _kept = std::mem::ManuallyDrop::new((self.embedded().cloned(), self.driver.clone()));
            // The handle names a thread that is not here; its number may be that of one of the child's.
            let parents = std::mem::replace(&mut self.housekeeping, Housekeeping::Thread(Mutex::new(None)));
            let _kept = std::mem::ManuallyDrop::new(parents);
            return;
        }
        // Connections that were made after a takeover keep that database open by themselves.
        #[cfg(unix)]
        if let Some(owners) = self.owners() {
            drop(owners.close());
        }
        // Nobody is left to hear of an error; recovery takes care of what was not folded.
        drop(self.close());
    }
}
