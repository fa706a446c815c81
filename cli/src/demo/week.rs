//! `orrery demo week`: a shop's last seven days on a simulated clock. The script only sends statements. All that is said of decisions and
//! alerts is read from the database's views.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use orrerydb::disk::{DiskOp, DiskResult};
use orrerydb::{Connection, Database, Driver, FileDriver, Options, Outcome};

use super::{program, say, title};
use crate::db::from_database;
use crate::error::Result;

const STEP_MICROS: u64 = 300_000_000;
const HOUR_STEPS: u64 = 12;
const DAY_STEPS: u64 = 24 * HOUR_STEPS;
/// The simulated machine is slow, so that a few statements are a real load: a look at the clock, and a read of the disk.
const LOOK_MICROS: u64 = 10_000;
const READ_MICROS: u64 = 200_000;

const INTRODUCTION: &str = "\
This is a week in the life of a small shop's database, played on a simulated clock.
Customers come from 09:00 to 17:00 UTC, and invoices are checked at night. The machine is slow, and
only a quarter of the data fits in its memory. Nobody looks after the database.

\"Shop\" is what happens to it, \"Orrery\" is what it does by itself, and \"Alert\" is what it asks a person to look at.";

/// The width of a line's time and speaker.
const INDENT: &str = "               ";

const SCHEMA: &str = "
    CREATE TABLE products (id int PRIMARY KEY, code int, about text);
    CREATE TABLE invoices (id int PRIMARY KEY, customer int, body text);
    CREATE TABLE tickets (id smallserial PRIMARY KEY);
    INSERT INTO products SELECT n, n, repeat(md5(n::text), 12) FROM generate_series(1, 5000) n;
    INSERT INTO invoices SELECT n, n % 1000, repeat(md5(n::text), 12) FROM generate_series(1, 5000) n;
    CREATE INDEX by_code ON products (code);
    CHECKPOINT; ANALYZE; ALTER SYSTEM SET orrery.tuning = auto";

/// Real files under a simulated clock.
struct Machine {
    files: FileDriver,
    now: AtomicU64,
}

impl Driver for Machine {
    fn perform(&self, op: DiskOp) -> DiskResult {
        self.now.fetch_add(if matches!(op, DiskOp::Read { .. }) { READ_MICROS } else { 0 }, Relaxed);
        self.files.perform(op)
    }

    fn now(&self) -> u64 {
        self.now.fetch_add(LOOK_MICROS, Relaxed)
    }

    fn sleep(&self, until: u64) {
        self.now.fetch_max(until, Relaxed);
    }
}

struct Shop {
    db: Database,
    connection: Connection,
    colleague: Connection,
    draw_count: u64,
    /// The ids of the newest decision and the newest alert that were shown.
    last_decision: String,
    last_alert: String,
}

/// Makes the database in `folder`.
pub fn run(folder: &Path) -> Result<()> {
    let path = folder.join("shop.orrery");
    let files = FileDriver::open(&path, &Default::default()).map_err(from_database)?;
    // It ends shortly before the present, so that the file's forecasts are current.
    let last = files.now() / STEP_MICROS - 2;
    let first = (last / DAY_STEPS - 7) * DAY_STEPS;
    let machine = Arc::new(Machine { files, now: AtomicU64::new((first - 1) * STEP_MICROS) });
    let options = Options {
        threads: false,
        seed: Some(1),
        memory_bytes: 4 << 20,
        durability: orrerydb::Durability::None,
        ..Options::default()
    };
    let db = Database::with_driver(machine.clone(), &options).map_err(from_database)?;
    let mut shop = Shop {
        connection: db.connect(),
        colleague: db.connect(),
        db,
        draw_count: 0,
        last_decision: "0".into(),
        last_alert: "0".into(),
    };
    // The week is about the buffer pool, which cached results would not read.
    shop.connection.set("orrery.result_cache", "off").map_err(from_database)?;
    SCHEMA.split(';').try_for_each(|it| shop.rows(it).map(drop))?;
    say(format_args!("{INTRODUCTION}"))?;
    for step in 0..last - first {
        machine.sleep((first + step) * STEP_MICROS);
        if step % DAY_STEPS == 0 {
            title(&format!("Day {}", 1 + step / DAY_STEPS))?;
        }
        let (hour, minute) = (step % DAY_STEPS / HOUR_STEPS, 5 * (step % HOUR_STEPS));
        shop.report(hour, minute)?;
        shop.incident(1 + step / DAY_STEPS, hour, minute)?;
        shop.work(hour, minute)?;
    }
    shop.forecast()?;
    shop.gains()?;
    title("See it in the console")?;
    say(format_args!(
        "This command prints an address. Open it in a browser for the week's charts, alerts and decisions.
"
    ))?;
    say(format_args!("  {} console {}", program(), path.display()))?;
    say(format_args!(
        "
The same is there in SQL:
"
    ))?;
    say(format_args!("  {} {} -c 'SELECT at, summary FROM orrery.decisions'", program(), path.display()))?;
    shop.db.close().map_err(from_database)
}

impl Shop {
    fn work(&mut self, hour: u64, minute: u64) -> Result<()> {
        if !(9..17).contains(&hour) {
            let from = self.draw(2200);
            return self
                .rows(&format!("SELECT max(body) FROM invoices WHERE id BETWEEN {from} AND {}", from + 60))
                .map(drop);
        }
        let (count, before) = (60 - 5 * hour.abs_diff(12) + self.draw(6), self.page_reads());
        self.browse(count)?;
        if (hour, minute) == (9, 0) {
            let reads = self.page_reads() - before;
            tell(
                hour,
                minute,
                "Shop",
                &format!(
                    "The first {count} customers arrive. Reads of the disk that they wait for: {reads}."
                ),
            )?;
        }
        self.rows("INSERT INTO tickets SELECT FROM generate_series(1, 20)").map(drop)
    }

    fn browse(&mut self, count: u64) -> Result<()> {
        for _ in 0..count {
            let text = format!("SELECT about FROM products WHERE code = {}", self.draw(1200));
            self.rows(&text)?;
        }
        Ok(())
    }

    fn incident(&mut self, day: u64, hour: u64, minute: u64) -> Result<()> {
        let what = match (day, hour, minute) {
            (3.., 11, 30) => {
                let before = self.page_reads();
                self.rows(&format!("SELECT max(body) FROM invoices WHERE customer = {day}"))?;
                &format!("The daily report reads the disk {} times", self.page_reads() - before)
            }
            (4, 14, 0) => self.browse(500).map(|()| "A web crawler asks for 500 products at once")?,
            (5, 10, 0) => {
                (0..30).for_each(|_| drop(self.rows("SELECT price FROM products")));
                "A new release of the shop asks for a column that does not exist"
            }
            (6, 12, 0) => {
                rows(&mut self.colleague, "BEGIN")
                    .and_then(|_| rows(&mut self.colleague, "DELETE FROM tickets WHERE id = 1"))
                    .map_err(from_database)?;
                "A colleague begins a transaction, and goes to lunch"
            }
            (6, 13, 0) => rows(&mut self.colleague, "ROLLBACK")
                .map(|_| "The colleague is back")
                .map_err(from_database)?,
            (7, 15, 0) => self
                .rows("DROP INDEX by_code")
                .map(|_| "A migration drops the index that every product page needs")?,
            _ => return Ok(()),
        };
        tell(hour, minute, "Shop", &format!("{what}."))
    }

    fn report(&mut self, hour: u64, minute: u64) -> Result<()> {
        // Without threads, a statement wakes the monitor.
        self.rows("SHOW orrery.tuning")?;
        let new = format!(
            "SELECT id, summary, statement FROM orrery.decisions WHERE kind <> 'trust' AND id > {} ORDER BY id",
            self.last_decision
        );
        for row in self.rows(&new)? {
            let [id, summary, statement] = &row[..] else { unreachable!("the query has three columns") };
            tell(hour, minute, "Orrery", summary)?;
            if !statement.is_empty() {
                say(format_args!("{INDENT}For: {statement}"))?;
            }
            self.last_decision.clone_from(id);
        }
        let new = format!(
            "SELECT id, kind, subject, message, coalesce(statement, advice) FROM orrery.alerts WHERE id > {} ORDER BY id",
            self.last_alert
        );
        for row in self.rows(&new)? {
            let [id, kind, subject, message, advice] = &row[..] else {
                unreachable!("the query has five columns")
            };
            tell(hour, minute, "Alert", &format!("{}: {subject}", headline(kind)))?;
            say(format_args!("{INDENT}Why: {message}.\n{INDENT}What to do: {advice}"))?;
            self.last_alert.clone_from(id);
        }
        Ok(())
    }

    fn gains(&mut self) -> Result<()> {
        title("What self-tuning has gained")?;
        let text = "SELECT statement, round(before_ms::numeric / 1000, 2), round(now_ms::numeric / 1000, 2) FROM orrery.gains";
        for row in self.rows(text)? {
            say(format_args!(
                "{}\n  A call took {} s on this slow machine, and now takes {} s.",
                row[0], row[1], row[2]
            ))?;
        }
        Ok(())
    }

    fn forecast(&mut self) -> Result<()> {
        title("What it expects in the next 24 hours, in statements an hour")?;
        let text = "SELECT to_char(at, 'HH24:MI'), round(3600 * value), round(3600 * error), repeat('█', (40 * value / max(value) OVER ())::int)
            FROM orrery.forecasts WHERE metric = 'statements' ORDER BY at";
        self.rows(text)?
            .iter()
            .try_for_each(|it| say(format_args!("{} {:>5} ± {:<4} {}", it[0], it[1], it[2], it[3])))
    }

    /// Scatters numbers below `bound`, by Fibonacci hashing.
    fn draw(&mut self, bound: u64) -> u64 {
        self.draw_count += 1;
        (self.draw_count.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) % bound
    }

    fn page_reads(&self) -> u64 {
        self.db.stats().pool.load_count
    }

    fn rows(&mut self, text: &str) -> Result<Vec<Vec<String>>> {
        rows(&mut self.connection, text).map_err(from_database)
    }
}

fn tell(hour: u64, minute: u64, speaker: &str, text: &str) -> Result<()> {
    say(format_args!("{hour:02}:{minute:02}  {speaker:<6}  {text}"))
}

/// What an alert of this kind means.
fn headline(kind: &str) -> &str {
    match kind {
        "latency" => "A statement has become slower",
        "load" => "There is unusual load",
        "errors" => "A statement is failing",
        "sequence" => "A sequence will run out",
        "long transaction" => "A transaction was left open",
        other => other,
    }
}

fn rows(connection: &mut Connection, text: &str) -> orrerydb::Result<Vec<Vec<String>>> {
    let statement = connection.prepare(text)?;
    let Outcome::Rows(rows) = connection.execute_statement(&statement, &[])? else {
        return Ok(Vec::new());
    };
    let texts = |row: orrerydb::Row| (0..row.len()).map(|at| Ok(row.text(at)?.unwrap_or_default())).collect();
    rows.map(|row| texts(row?)).collect()
}
