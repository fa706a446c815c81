//! Self-tuning beside a database without it, and beside one that somebody has tuned by hand.
//!
//! The databases are in memory, have no threads, and tell the time by the process's CPU: each pays for its own rounds and checkpoints,
//! and what else runs on the machine does not look like a slow plan.

mod gain;
mod overhead;
pub mod samples;

use crate::Choice;
use crate::measure::cpu_ns;
use orrery_workload::Schema;
use orrerydb::disk::{DiskOp, DiskResult};
use orrerydb::{Connection, Database, Options};
use orrerydb::{Driver, MemoryDriver};
use std::sync::Arc;

/// Prints the rows that are wanted.
pub fn run(scale: f64, choice: &Choice) {
    for (schema, name) in [(Schema::Shop, "shop"), (Schema::Forum, "forum"), (Schema::Telemetry, "telemetry")]
    {
        if choice.wants(&format!("tuning-{name}")) {
            gain::of_workload(schema, name);
        }
    }
    if choice.wants("tuning-sums") {
        gain::of_tpch(scale);
    }
    if choice.wants("tuning-overhead") {
        overhead::run();
    }
}

struct CpuClock(MemoryDriver);

impl Driver for CpuClock {
    fn perform(&self, op: DiskOp) -> DiskResult {
        self.0.perform(op)
    }
    fn inner(&self) -> Option<&dyn Driver> {
        Some(&self.0)
    }
    fn now(&self) -> u64 {
        1_800_000_000_000_000 + cpu_ns() / 1000
    }
    fn sleep(&self, _until: u64) {}
}

struct Contender {
    connection: Connection,
    database: Database,
}

impl Contender {
    /// `fill` runs with tuning off.
    fn new(mode: &str, fill: impl FnOnce(&mut Connection)) -> Contender {
        Contender::on(Arc::new(CpuClock(MemoryDriver::new())), mode, fill)
    }

    fn on(driver: Arc<dyn Driver>, mode: &str, fill: impl FnOnce(&mut Connection)) -> Contender {
        let options = Options { memory_bytes: 1 << 30, threads: false, ..Options::default() };
        let database = Database::in_memory_with(driver, &options).expect("a database");
        let mut contender = Contender { connection: database.connect(), database };
        contender.run("alter system set orrery.tuning = off");
        contender.run("set orrery.result_cache = off");
        fill(&mut contender.connection);
        contender.run(&format!("checkpoint; analyze; alter system set orrery.tuning = {mode}"));
        contender
    }

    fn run(&mut self, sql: &str) {
        for statement in self.connection.parse(sql).expect("SQL") {
            self.connection
                .execute_prepared(&statement, &[])
                .unwrap_or_else(|error| panic!("{sql}: {error}"));
        }
    }

    /// CPU nanoseconds of a statement, and of the housekeeping that is due after it.
    fn time(&mut self, sql: &str) -> f64 {
        let begun = cpu_ns();
        self.connection.execute(sql, &[]).unwrap_or_else(|error| panic!("{sql}: {error}"));
        self.database.housekeep();
        (cpu_ns() - begun) as f64
    }

    /// The first column of a query.
    fn texts(&mut self, sql: &str) -> Vec<String> {
        let rows = self.connection.query(sql, &[]).expect("a query");
        rows.map(|row| row.and_then(|row| row.text(0)).expect("a row").unwrap_or_default()).collect()
    }
}
