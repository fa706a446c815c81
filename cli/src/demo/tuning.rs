//! `orrery demo tuning`: a shop that has no index but its keys gets faster as it runs. All that is said of the database's decisions is
//! read from `orrery.decisions`; the times are this run's.

use std::path::Path;
use std::time::Instant;

use orrery_workload::{Schema, Statements, Workload, copy_line};

use super::plot::Plot;
use super::{program, quiet, rows, say, title};
use crate::db::{self, Session};
use crate::error::{Result, ShellError};

const SCALE: f64 = 0.5;
/// Statements of a step.
const STEP_STATEMENT_COUNT: usize = 100;
/// A step's bar has so many characters at first.
const BAR_LEN: f64 = 40.0;

/// By the statistics, a walk along an index on the price finds ten such items at once. The cheaper half has none, though.
const REPORT: &str = "SELECT * FROM items WHERE price_cents / 100 >= 150 ORDER BY price_cents, id LIMIT 10";
/// Its runs in a step.
const REPORT_RUN_COUNT: usize = 4;

/// The planner expects to meet ten such items soon on its way back from the newest. They are the oldest, though.
const FIRST_SALES: &str = "SELECT i.id, o.status FROM items i JOIN orders o ON o.id = i.order_id
WHERE o.placed_at < (SELECT min(placed_at) + interval '2 days' FROM orders) ORDER BY i.id DESC LIMIT 10";
const FIRST_SALES_RUN_COUNT: usize = 12;

/// A decision that the reader can revert. Those about layouts cannot be reverted, nor can those that were undone.
const FIRST_INDEX_IN_USE: &str = "SELECT id FROM orrery.decisions
WHERE kind = 'create index' AND state IN ('on trial', 'done') ORDER BY id LIMIT 1";

struct Shop {
    session: Box<dyn Session>,
    stream: Statements,
    statement_count: usize,
    has_report: bool,
    /// Milliseconds, by the statements so far: the mean of each step, and each run of the report.
    means: Vec<(f64, f64)>,
    reports: Vec<(f64, f64)>,
    marks: Vec<(f64, String)>,
    /// The newest decision that was shown.
    shown: String,
}

/// Makes the database and the plot in `folder`.
pub fn run(folder: &Path) -> Result<()> {
    let (path, picture) = (folder.join("shop.db").display().to_string(), folder.join("tuning.svg"));
    let mut shop = Shop::open(&path)?;
    title("1. A shop with primary keys only. The database watches, and advises")?;
    shop.steps(3, false)?;
    let advice = "SELECT statement, speedup FROM orrery.advice LIMIT 3";
    say(format_args!("\n{advice};"))?;
    for row in rows(shop.session.as_mut(), advice)? {
        say(format_args!("  {}: {} times as fast", row[0], row[1]))?;
    }
    title("2. It builds what pays, measures, and keeps or drops")?;
    say(format_args!("TUNE; after each step. With orrery.tuning = auto such rounds come by themselves.\n"))?;
    shop.steps(7, true)?;
    title("3. A new report, for which an index looks good and is not")?;
    say(format_args!("{REPORT};\n"))?;
    shop.has_report = true;
    shop.steps(10, true)?;
    title("4. A query that the planner misjudges tries rival plans")?;
    say(format_args!("{FIRST_SALES};\n"))?;
    shop.repeat(FIRST_SALES, FIRST_SALES_RUN_COUNT)?;

    let plot = Plot {
        title: "A shop that tunes itself",
        steps: "statements",
        lines: [
            ("the shop's statements: mean of a hundred", &shop.means),
            ("the report: each run", &shop.reports),
        ],
        marks: &shop.marks,
    };
    std::fs::write(&picture, plot.to_svg()).map_err(ShellError::io(picture.display().to_string()))?;
    let mean = |steps: &[(f64, f64)]| steps.iter().map(|it| it.1).sum::<f64>() / steps.len() as f64;
    let (first, last) = (mean(&shop.means[..3]), mean(&shop.means[shop.means.len() - 3..]));
    title("Next")?;
    say(format_args!(
        "A statement took {first:.2} ms, and takes {last:.2} ms. The plot: {}",
        picture.display()
    ))?;
    let mut suggestions = vec!["SELECT id, summary FROM orrery.decisions".to_owned()];
    if let Some(decision) = rows(shop.session.as_mut(), FIRST_INDEX_IN_USE)?.first() {
        suggestions.extend(["REPLAY", "REVERT"].map(|verb| format!("{verb} DECISION {}", decision[0])));
    }
    for sql in suggestions {
        say(format_args!("  {} {path} -c '{sql}'", program()))?;
    }
    shop.session.close()
}

impl Shop {
    fn open(path: &str) -> Result<Shop> {
        let workload = Workload::new(Schema::Shop, 7, SCALE).expect("the scale is in range");
        // Commits that waited for the disk would hide what plans take.
        let mut session = db::open_as_told(path, &["durability=interval:1000".to_owned()], false)?;
        // It compares plans, so each call must run one.
        session.execute_one("SET orrery.result_cache = off").map_err(db::from_database)?;
        quiet(session.as_mut(), &workload.definitions().join(";"))?;
        for table in workload.tables() {
            let mut lines = workload.rows(table).map(|row| copy_line(&row).into_bytes());
            session.copy_in(&format!("COPY {} FROM stdin", table.name()), &mut || Ok(lines.next()))?;
        }
        quiet(session.as_mut(), "CHECKPOINT; ANALYZE")?;
        let (statement_count, has_report, means, reports, marks) = Default::default();
        let (stream, shown) = (workload.statements(), "0".to_owned());
        Ok(Shop { session, stream, statement_count, has_report, means, reports, marks, shown })
    }

    fn steps(&mut self, count: usize, tunes: bool) -> Result<()> {
        for _ in 0..count {
            let mut total = 0.0;
            for number in 1..=STEP_STATEMENT_COUNT {
                let text = self.stream.next().expect("the stream has no end").text;
                total += self.time(&text)?;
                self.statement_count += 1;
                if self.has_report && number % (STEP_STATEMENT_COUNT / REPORT_RUN_COUNT) == 0 {
                    let millis = self.time(REPORT)?;
                    self.reports.push((self.statement_count as f64, millis));
                }
            }
            let mean = total / STEP_STATEMENT_COUNT as f64;
            self.means.push((self.statement_count as f64, mean));
            let bar = bar(mean / self.means[0].1);
            let report =
                self.reports.last().map_or(String::new(), |it| format!("  (the report: {:.1} ms)", it.1));
            say(format_args!("{:>5} statements {mean:>6.2} ms {bar}{report}", self.statement_count))?;
            if tunes {
                quiet(self.session.as_mut(), "TUNE")?;
            }
            self.explain()?;
        }
        Ok(())
    }

    /// Shows each run of a query, and the decisions that follow it.
    fn repeat(&mut self, query: &str, run_count: usize) -> Result<()> {
        let mut first_millis = None;
        for number in 1..=run_count {
            let millis = self.time(query)?;
            let bar = bar(millis / *first_millis.get_or_insert(millis));
            say(format_args!("  run {number:>2} {millis:>8.2} ms {bar}"))?;
            self.explain()?;
        }
        Ok(())
    }

    /// Milliseconds.
    fn time(&mut self, sql: &str) -> Result<f64> {
        let start = Instant::now();
        quiet(self.session.as_mut(), sql)?;
        Ok(start.elapsed().as_secs_f64() * 1e3)
    }

    /// Tells of the decisions that are new, and marks them in the plot.
    fn explain(&mut self) -> Result<()> {
        let new =
            format!("SELECT id, summary, action FROM orrery.decisions WHERE id > {} ORDER BY id", self.shown);
        let decisions = rows(self.session.as_mut(), &new)?;
        for row in &decisions {
            say(format_args!("      decision {}: {}", row[0], row[1]))?;
            self.shown.clone_from(&row[0]);
        }
        let count = |begin: &str| decisions.iter().filter(|row| row[2].starts_with(begin)).count();
        let mark = match ["go back", "CREATE", "DROP"].map(count) {
            [0, 0, 0] => None,
            [0, 0, dropped] => Some(format!("{dropped} dropped")),
            [0, built, _] => Some(format!("{built} built")),
            _ => Some("guard: back".to_owned()),
        };
        self.marks.extend(mark.map(|it| (self.statement_count as f64, it)));
        Ok(())
    }
}

/// `ratio`: a time divided by the first one.
fn bar(ratio: f64) -> String {
    "█".repeat((BAR_LEN * ratio).clamp(1.0, 1.5 * BAR_LEN) as usize)
}
