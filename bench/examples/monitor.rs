//! What the monitor's actions gain: `monitor peak|reads|updates|sorts [READ_MICROS]`.
//!
//! The clock is the process's CPU time, and jumps over the rest of each five minutes. The files are in the system's cache,
//! so `READ_MICROS` (100 by default) is added to the clock for each read of the data file, as a disk would.

#[allow(dead_code, reason = "only the clock is used")]
#[path = "../src/measure.rs"]
mod measure;

use orrery_base::rng::Rng;
use orrerydb::disk::{DiskOp, DiskResult, FileId};
use orrerydb::{Connection, Database, Driver, Durability, FileDriver, Options};
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const STEP_MICROS: u64 = 300_000_000;
const MB: u64 = 1 << 20;
/// A table of 64 MB for the peak and one of 16 MB for the settings. Each is four times its pool, which is a quarter of the memory.
const PEAK_TABLE: Table = Table { row_count: 300_000, body_bytes: 192, memory_bytes: 64 * MB };
const SETTINGS_TABLE: Table = Table { row_count: 40_000, body_bytes: 384, memory_bytes: 16 * MB };
/// The calls of a step: enough updates for three checkpoints.
const CALL_COUNT: u64 = 16_000;
/// It needs about 100 MB, which is more than the default `work_mem`.
const SORT: &str = "SELECT count(*) FROM (SELECT 1 FROM t WHERE id > $1 ORDER BY repeat(body, 3) OFFSET 1) s";
const ROUND_COUNT: u64 = 5;

struct Table {
    row_count: u64,
    body_bytes: u64,
    memory_bytes: u64,
}

struct Machine {
    files: FileDriver,
    read_micros: u64,
    offset: AtomicU64,
}

impl Driver for Machine {
    fn perform(&self, op: DiskOp) -> DiskResult {
        if matches!(op, DiskOp::Read { file: FileId::Data, .. }) {
            self.offset.fetch_add(self.read_micros, Relaxed);
        }
        self.files.perform(op)
    }

    fn now(&self) -> u64 {
        measure::cpu_ns() / 1000 + self.offset.load(Relaxed)
    }

    fn sleep(&self, until: u64) {
        self.offset.fetch_add(until.saturating_sub(self.now()), Relaxed);
    }
}

struct Contender {
    connection: Connection,
    machine: Arc<Machine>,
    rng: Rng,
}

struct Bench {
    folder: std::path::PathBuf,
    read_micros: u64,
}

impl Contender {
    /// Goes to the next multiple of so many steps, and lets the monitor work.
    fn next(&mut self, step_count: u64) -> Result<()> {
        let period = step_count * STEP_MICROS;
        self.machine.offset.fetch_add(period - self.machine.now() % period, Relaxed);
        Ok(self.connection.run("SHOW orrery.tuning").map(drop)?)
    }

    /// The microseconds of so many calls with random keys.
    fn time(&mut self, text: &str, count: u64, keys: std::ops::Range<u64>) -> Result<u64> {
        let (statement, begun) = (self.connection.prepare(text)?, self.machine.now());
        for _ in 0..count {
            self.connection.execute_prepared(&statement, &[(self.rng.range(keys.clone()) as i32).into()])?;
        }
        Ok(self.machine.now() - begun)
    }

    fn work(&mut self, workload: &str) -> Result<u64> {
        let row_count = SETTINGS_TABLE.row_count;
        match workload {
            "reads" => self.time("SELECT body FROM t WHERE id = $1", CALL_COUNT, 0..row_count * 2 / 5),
            "updates" => self.time("UPDATE t SET n = n + 1 WHERE id = $1", CALL_COUNT, 0..row_count),
            _ => self.time(SORT, 1, 0..10),
        }
    }
}

impl Bench {
    fn contender(&self, name: &str, table: &Table, options: Options, settings: &str) -> Result<Contender> {
        let files = FileDriver::open(self.folder.join(name), &Default::default())?;
        let machine = Arc::new(Machine { offset: files.now().into(), files, read_micros: self.read_micros });
        let options = Options { threads: false, durability: Durability::None, history_seconds: 0, ..options };
        let mut connection = Database::with_driver(machine.clone(), &options)?.connect();
        connection.set("orrery.result_cache", "off")?;
        let (row_count, repeat_count) = (table.row_count, table.body_bytes / 32);
        let script = format!(
            "CREATE TABLE t (id int PRIMARY KEY, n int, body text) WITH (layout = row);
             INSERT INTO t SELECT n, 0, repeat(md5(n::text), {repeat_count}) FROM generate_series(0, {row_count}) n;
             CHECKPOINT; ALTER SYSTEM SET orrery.tuning = auto; ALTER SYSTEM SET orrery.tuning_indexes = off; {settings}"
        );
        script.split(';').try_for_each(|it| connection.run(it).map(drop))?;
        Ok(Contender { connection, machine, rng: Rng::new(1) })
    }

    /// Each night reads all rows at random. Each day's peak reads a fifth of them, 30 times a second.
    fn peak(&self) -> Result<Vec<(String, u64)>> {
        const READ: &str = "SELECT body FROM t WHERE id = $1";
        const ROW_COUNT: u64 = PEAK_TABLE.row_count;
        let mut all = Vec::new();
        for switch in ["on", "off"] {
            let settings = format!(
                "ALTER SYSTEM SET orrery.tuning_memory = off; ALTER SYSTEM SET orrery.tuning_warm_up = {switch}"
            );
            let options = Options { memory_bytes: PEAK_TABLE.memory_bytes, ..Options::default() };
            all.push((
                format!("warm-up {switch}"),
                self.contender(switch, &PEAK_TABLE, options, &settings)?,
                0,
            ));
        }
        for day in 0..2 + ROUND_COUNT {
            for (_, contender, total) in &mut all {
                contender.next(288)?;
                contender.time(READ, 100_000, 0..ROW_COUNT)?;
                contender.time("UPDATE t SET n = n + 1 WHERE id = $1", 3000, 0..ROW_COUNT)?;
                for step in 1..120 {
                    contender.next(1)?;
                    let (count, keys) = if step < 108 { (100, ROW_COUNT) } else { (9000, ROW_COUNT / 5) };
                    *total += contender.time(READ, count, 0..keys)? * u64::from(step == 108 && day >= 2);
                }
            }
        }
        Ok(all.into_iter().map(|it| (it.0, it.2)).collect())
    }

    /// A database that has tuned itself for three hours, beside fixed divisions of the same memory.
    fn settings(&self, workload: &str) -> Result<Vec<(String, u64)>> {
        // The pool, the memtables and `work_mem`, in MB.
        let (memory_bytes, divisions): (u64, &[[f64; 3]]) = match workload {
            "sorts" => (1024 * MB, &[[256.0, 16.0, 64.0], [160.0, 16.0, 160.0], [64.0, 16.0, 256.0]]),
            _ => (
                SETTINGS_TABLE.memory_bytes,
                &[[5.75, 0.25, 64.0], [5.0, 1.0, 64.0], [4.0, 2.0, 64.0], [2.0, 4.0, 64.0], [1.0, 5.0, 64.0]],
            ),
        };
        let options = Options { memory_bytes, ..Options::default() };
        let mut tuned = self.contender("tuned", &SETTINGS_TABLE, options.clone(), "RESET work_mem")?;
        let mut is_on_trial = false;
        for step in 0.. {
            if step >= 36 && !is_on_trial {
                break;
            }
            tuned.work(workload)?;
            tuned.next(1)?;
            is_on_trial = tuned
                .connection
                .query("SELECT 1 FROM orrery.tuned_settings WHERE state = 'on trial'", &[])?
                .count()
                > 0;
        }
        let values = "SELECT 'tuned: ' || string_agg(name || ' ' || value, ', ') FROM orrery.tuned_settings";
        let name = tuned.connection.query(values, &[])?.next().ok_or("no row")??.text(0)?.unwrap_or_default();
        let mut all = vec![(name, tuned, 0)];
        for [pool, memtables, work] in divisions {
            let name = format!("pool {pool} MB, memtables {memtables} MB, work_mem {work} MB");
            let options = Options {
                pool_bytes: Some((pool * MB as f64) as u64),
                memtable_bytes: Some((memtables * MB as f64) as u64),
                ..options.clone()
            };
            let settings = format!("ALTER SYSTEM SET orrery.tuning_memory = off; SET work_mem = '{work}MB'");
            all.push((name.clone(), self.contender(&name, &SETTINGS_TABLE, options, &settings)?, 0));
        }
        for round in 0..=ROUND_COUNT {
            for (_, contender, total) in &mut all {
                *total += contender.work(workload)? * u64::from(round > 0);
            }
        }
        Ok(all.into_iter().map(|it| (it.0, it.2)).collect())
    }
}

fn main() -> Result<()> {
    let workload =
        std::env::args().nth(1).filter(|it| ["peak", "reads", "updates", "sorts"].contains(&it.as_str()));
    let workload = workload.ok_or("usage: monitor peak|reads|updates|sorts [READ_MICROS]")?;
    let read_micros = std::env::args().nth(2).map_or(Ok(100), |it| it.parse())?;
    let bench = Bench {
        folder: std::env::temp_dir().join(format!("orrery-monitor-{}", std::process::id())),
        read_micros,
    };
    std::fs::create_dir(&bench.folder)?;
    let results = if workload == "peak" { bench.peak() } else { bench.settings(&workload) };
    std::fs::remove_dir_all(&bench.folder)?;
    for (name, micros) in results? {
        writeln!(
            std::io::stdout(),
            "| {workload} | {name} | {:.1} ms |",
            (micros / ROUND_COUNT) as f64 / 1e3
        )?;
    }
    Ok(())
}
