//! Self-tuning, on a clock that the test moves: a statement takes as long as the test says, so nothing here depends on the machine.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod alerts;
mod estimates;
mod forecasts;
mod host;
mod indexes;
mod log;
mod plans;
mod result_cache;
mod retention;
mod schema_advice;
mod shard_advice;
mod summaries;
mod trials;

use orrerydb::disk::{DiskError, DiskErrorKind, DiskOp, DiskResult, FileId};
use orrerydb::{Connection, Database, Options, Outcome, SqlState};
use orrerydb::{Driver, MemoryDriver};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

const DAY_MICROS: u64 = 86_400_000_000;
const HOUR_MICROS: u64 = DAY_MICROS / 24;
/// The monitor's period.
const STEP_MICROS: u64 = HOUR_MICROS / 12;

/// A disk in memory, with a clock that takes a step whenever it is read.
struct Scripted {
    disk: MemoryDriver,
    now: AtomicU64,
    step: AtomicU64,
    write_count: AtomicU64,
    /// Reads of the data file and syncs fail.
    is_broken: AtomicBool,
}

/// It has no `inner`, which would take the requests past `perform`.
impl Driver for Scripted {
    fn perform(&self, op: DiskOp) -> DiskResult {
        self.write_count.fetch_add(matches!(op, DiskOp::Write { .. }).into(), Relaxed);
        if self.is_broken.load(Relaxed)
            && matches!(op, DiskOp::Read { file: FileId::Data, .. } | DiskOp::Sync { .. })
        {
            return Err(DiskError::new(DiskErrorKind::Other, "broken"));
        }
        self.disk.perform(op)
    }
    fn now(&self) -> u64 {
        self.now.fetch_add(self.step.load(Relaxed), Relaxed)
    }
    fn sleep(&self, until: u64) {
        self.now.fetch_max(until, Relaxed);
    }
}

struct Bench {
    connection: Connection,
    db: Database,
    driver: Arc<Scripted>,
    options: Options,
}

impl Bench {
    fn empty() -> Bench {
        Bench::with_options(Options::default())
    }

    fn with_options(options: Options) -> Bench {
        let (now, step, write_count) =
            (AtomicU64::new(20_000 * DAY_MICROS), AtomicU64::new(0), AtomicU64::new(0));
        let driver = Scripted { disk: MemoryDriver::new(), now, step, write_count, is_broken: false.into() };
        Bench::open(Arc::new(driver), options)
    }

    fn open(driver: Arc<Scripted>, options: Options) -> Bench {
        let options = Options { threads: false, seed: Some(1), ..options };
        let db = Database::with_driver(driver.clone(), &options).unwrap();
        let mut connection = db.connect();
        // Most of these tests repeat a statement to have its plan measured.
        connection.set("orrery.result_cache", "off").unwrap();
        Bench { connection, db, driver, options }
    }

    /// `city` decides `country`; one order in two hundred is open.
    fn with_orders() -> Bench {
        let mut bench = Bench::empty();
        bench.run(
            "create table orders (id int primary key, customer int, city int, country int, state text, email text, total int);
             insert into orders select n, n % 1000, n % 50, n % 50 / 2, case when n % 200 = 0 then 'open' else 'done' end,
                 'User' || n || '@example.org', n * 37 % 5000 from generate_series(1, 5000) as s(n);
             checkpoint; analyze",
        );
        bench.wait(1_000_000);
        bench
    }

    fn reopened(self) -> Bench {
        drop(self.connection);
        self.db.close().unwrap();
        Bench::open(self.driver, self.options)
    }

    fn run(&mut self, sql: &str) {
        for statement in self.connection.parse(sql).unwrap() {
            self.connection
                .execute_prepared(&statement, &[])
                .unwrap_or_else(|error| panic!("{sql}: {error:?}"));
        }
    }

    fn code(&mut self, sql: &str) -> SqlState {
        self.connection.run(sql).unwrap_err().code()
    }

    fn lines(&mut self, sql: &str) -> Vec<String> {
        let statement = self.connection.prepare(sql).unwrap();
        let outcome = self.connection.execute_statement(&statement, &[]);
        let Outcome::Rows(rows) = outcome.unwrap_or_else(|error| panic!("{sql}: {error:?}")) else {
            return Vec::new();
        };
        let line = |row: orrerydb::Result<orrerydb::Row>| {
            let row = row.unwrap();
            (0..row.len()).map(|at| row.text(at).unwrap().unwrap_or("-".into())).collect::<Vec<_>>().join("|")
        };
        rows.map(line).collect()
    }

    fn value(&mut self, sql: &str) -> String {
        self.lines(sql).join("\n")
    }

    /// Runs a statement, which takes a few steps of so many microseconds.
    fn timed(&mut self, step: u64, sql: &str) -> Vec<String> {
        self.driver.step.store(step, Relaxed);
        let lines = self.lines(sql);
        self.driver.step.store(0, Relaxed);
        lines
    }

    fn repeat(&mut self, count: usize, step: u64, sql: &str) {
        for number in 0..count {
            self.timed(step, &sql.replace('#', &(number * 7 % 50).to_string()));
        }
    }

    /// Lets time pass, and housekeeping do what is due.
    fn wait(&mut self, micros: u64) {
        self.db.housekeep();
        self.driver.now.fetch_add(micros, Relaxed);
        self.db.housekeep();
    }

    /// Goes on to the next multiple of `period`, where a statement wakes the monitor. Returns the hour of the day.
    fn next(&mut self, period: u64) -> u64 {
        let now = (self.driver.now.load(Relaxed) / period + 1) * period;
        self.driver.now.store(now, Relaxed);
        self.lines("show orrery.tuning");
        self.wait(2_000_000);
        now / HOUR_MICROS % 24
    }

    fn reads_an_index(&mut self, sql: &str) -> bool {
        self.value(&format!("explain {sql}")).contains(" using orders_c")
    }

    fn decisions(&mut self) -> Vec<String> {
        self.lines("select kind, state from orrery.decisions order by id")
    }

    /// Each decision must come out as it did.
    fn replay_all(&mut self) {
        for id in self.lines("select id from orrery.decisions") {
            let rows = self.lines(&format!("replay decision {id}"));
            assert_eq!(rows.iter().filter(|it| it.ends_with("|t|t")).count(), 1, "{rows:?}");
            assert!(rows.iter().all(|it| it.ends_with("|t|t") || it.ends_with("|f|f")), "{rows:?}");
        }
    }
}
