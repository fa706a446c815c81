//! Runs every `.slt` file in a fresh database: one test a file and driver, named `driver::topic/file`.
//!
//! 1. A file goes on after a failing record; the test lists all of them.
//! 2. After the file, `check` must find nothing.
//! 3. Under the nasty drivers only the topics that write run, whose point is the store, and those that wait in unusual places.
//! 4. The groups `row` and `batch` run in memory with that executor forced, and `uninlined` with every SQL function called.
//! 5. The group `reopened` opens the database again after each statement, while no session has state that would be lost.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use libtest_mimic::{Arguments, Failed, Trial};
use orrery_tests::adapter::{self, Letter, TestSession};
use orrery_tests::databases::{ALL, Under};
use orrery_tests::session_use::SessionUse;
use orrerydb::Database;
use sqllogictest::{MakeConnection, Record, Runner};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

const NASTY_TOPICS: [&str; 9] =
    ["constraints", "copy", "ddl", "dml", "joins", "limits", "partitions", "subqueries", "transactions"];

/// How statements are run.
#[derive(Clone, Copy, PartialEq)]
enum Way {
    Planned,
    /// Under this setting.
    Set(&'static str),
    Reopened,
    /// Over column leaves: a checkpoint comes before each query that follows a statement.
    Columns,
}

fn main() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("slt");
    let mut files = Vec::new();
    collect(&root, &mut files);
    files.sort();
    assert!(files.len() > 20, "the corpus is at {}", root.display());
    let mut trials = Vec::new();
    let drivers = ALL.map(|under| (under.name(), under, Way::Planned));
    let ways = [
        ("by_row", Way::Set("orrery.executor = 'row'")),
        ("by_batch", Way::Set("orrery.executor = 'batch'")),
        ("by_column", Way::Columns),
        ("uninlined", Way::Set("orrery.inline_functions = off")),
    ];
    for (group, under, way) in drivers
        .into_iter()
        .chain(ways.map(|(group, way)| (group, Under::Memory, way)))
        .chain([("reopened", Under::File, Way::Reopened)])
    {
        for file in &files {
            let name = file.strip_prefix(&root).expect("it was found there").with_extension("");
            let topic = name.iter().next().and_then(|topic| topic.to_str()).unwrap_or("");
            if group == "uninlined"
                && !std::fs::read_to_string(file).unwrap().to_lowercase().contains("create function")
            {
                continue;
            }
            if matches!(under, Under::Memory | Under::File) || NASTY_TOPICS.contains(&topic) {
                let (file, name) = (file.clone(), format!("{group}::{}", name.display()));
                trials.push(Trial::test(name, move || run(&file, under, way)));
            }
        }
    }
    libtest_mimic::run(&Arguments::from_args(), trials).exit();
}

fn collect(dir: &Path, files: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).expect("the corpus can be read") {
        let path = entry.expect("the corpus can be read").path();
        if path.is_dir() {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "slt") {
            files.push(path);
        }
    }
}

fn runner_on(
    database: Database,
    way: Way,
    temp: PathBuf,
) -> Runner<TestSession, impl MakeConnection<Conn = TestSession>> {
    let mut runner = Runner::new(move || {
        let mut connection = database.connect();
        if let Way::Set(setting) = way {
            connection.run(&format!("SET {setting}")).unwrap();
        }
        std::future::ready(Ok::<_, adapter::StatementError>(TestSession::new(connection, temp.clone())))
    });
    runner.with_validator(adapter::rows_match);
    runner.with_column_validator(adapter::types_match);
    runner
}

fn run(file: &Path, under: Under, way: Way) -> Result<(), Failed> {
    let temp = tempfile::tempdir()?;
    copy_tables(file, temp.path())?;
    let open = || under.open(temp.path()).map_err(|error| format!("open: {error}"));
    let mut database = open()?;
    let records: Vec<Record<Letter>> = sqllogictest::parse_file(file).map_err(|error| error.to_string())?;
    let mut runner = runner_on(database.clone(), way, temp.path().to_owned());
    let mut sessions = SessionUse::of(&records);
    let (mut failures, mut failure_count, mut record_count) = (String::new(), 0, 0);
    let mut has_changes = false;
    if way == Way::Columns {
        database.set_default_layout("column")?;
    }
    for record in records {
        has_changes |= way == Way::Columns && matches!(record, Record::Statement { .. });
        if matches!(record, Record::Query { .. }) && std::mem::take(&mut has_changes) {
            database.checkpoint()?;
        }
        if matches!(record, Record::Halt { .. }) {
            break;
        }
        // Column leaves cost less to scan, so they have other plans.
        if way == Way::Columns && matches!(&record, Record::Query { sql, .. } if sql.starts_with("explain")) {
            continue;
        }
        record_count += usize::from(matches!(record, Record::Statement { .. } | Record::Query { .. }));
        let reopens = way == Way::Reopened && sessions.may_reopen_after(&record);
        if let Err(error) = runner.run(record) {
            failure_count += 1;
            writeln!(failures, "{error}").expect("writing to a string");
        }
        if reopens {
            drop(runner);
            database.close().map_err(|error| format!("close: {error}"))?;
            database = open()?;
            runner = runner_on(database.clone(), way, temp.path().to_owned());
        }
    }
    drop(runner);
    let (_, findings) = database.check().map_err(|error| format!("check: {error}"))?;
    if !findings.is_empty() {
        writeln!(failures, "check found {findings:?}").expect("writing to a string");
    }
    database.close().map_err(|error| format!("close: {error}"))?;
    if failures.is_empty() {
        return Ok(());
    }
    Err(format!("{failure_count} of {record_count} records failed\n{failures}").into())
}

/// COPY reads them from there.
fn copy_tables(file: &Path, temp: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(file.parent().expect("a file is in a directory"))? {
        let path = entry?.path();
        if let (Some(name), true) =
            (path.file_name(), path.extension().is_some_and(|extension| extension == "csv"))
        {
            std::fs::copy(&path, temp.join(name))?;
        }
    }
    Ok(())
}
