//! Every query of the `.slt` files gives the same rows as a view, and again from each text that is printed of that view.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::adapter::{Letter, TestSession};
use orrerydb::{Connection, Database};
use sqllogictest::{DB, DBOutput, Record};
use std::path::Path;

/// Queries with these words change what the next run gives, or see the view.
const UNSTABLE: [&str; 15] = [
    "lo_create",
    "lo_open",
    "txid_",
    "nextval",
    "setval",
    "random",
    "now()",
    "clock_",
    "current_time",
    "localtime",
    "pg_",
    "information_schema",
    "orrery.",
    "set_config",
    "regclass",
];

/// A view cannot have these.
const NOT_IN_VIEWS: [&str; 2] = [" returning ", "as of system time"];

/// The only errors with which a query that runs may be refused as a view: the SQLSTATE, and a part of the message.
const REFUSALS: &[(&str, &str)] = &[
    // PostgreSQL refuses these too.
    ("42P16", "has pseudo-type"),
    // Only a statement's own WITH queries are computed once to stay within the limit on relations.
    ("54001", "relations"),
];

fn is_expected_refusal(error: &str) -> bool {
    REFUSALS.iter().any(|(state, words)| error.contains(state) && error.contains(words))
}

/// The rows, sorted, or the error's text.
fn rows(session: &mut TestSession, sql: &str) -> Result<Vec<Vec<String>>, String> {
    match session.run(sql).map_err(|error| format!("{error}\n  in {sql}"))? {
        DBOutput::Rows { mut rows, .. } => {
            rows.sort();
            Ok(rows)
        }
        _ => Ok(Vec::new()),
    }
}

struct Trial {
    session: TestSession,
    /// For texts as they are, with their line ends.
    observer: Connection,
}

impl Trial {
    /// Whether the query could be tried.
    fn query(&mut self, sql: &str, column_count: usize) -> Result<bool, String> {
        let Ok(expected) = rows(&mut self.session, sql) else { return Ok(false) };
        let columns: Vec<String> = (1..=column_count).map(|it| format!("c{it}")).collect();
        let create = format!("create view public.round_trip ({}) as ", columns.join(", "));
        let check = |trial: &mut Trial, text: &str| {
            let _ = trial.session.run("drop view if exists public.round_trip");
            rows(&mut trial.session, &format!("{create}{text}"))?;
            let given = rows(&mut trial.session, "select * from public.round_trip")?;
            (given == expected).then_some(()).ok_or(format!("{given:?} for {expected:?}\n  from {text}"))
        };
        match check(self, sql) {
            Err(error) if is_expected_refusal(&error) => return Ok(false),
            other => other?,
        }
        let Some(texts) = self.texts() else { return Ok(true) };
        texts.iter().try_for_each(|text| check(self, text)).map(|()| true)
    }

    /// `None`: the view is temporary, or not committed.
    fn texts(&mut self) -> Option<[String; 3]> {
        let script = self.observer.describe().unwrap().into_iter().find(|it| it.name == "round_trip")?.view?;
        let sql =
            "select pg_get_viewdef('round_trip'::regclass), pg_get_viewdef('round_trip'::regclass, true)";
        let row = self.observer.query(sql, &[]).unwrap().next()?.unwrap();
        Some([script, row.get(0).unwrap(), row.get(1).unwrap()])
    }
}

/// How many queries were tried.
fn file(path: &Path, failures: &mut Vec<String>) -> usize {
    let (database, temp) = (Database::in_memory().unwrap(), tempfile::tempdir().unwrap());
    let session = TestSession::new(database.connect(), temp.path().to_owned());
    let (mut trial, mut count) = (Trial { session, observer: database.connect() }, 0);
    // A file may change its role, which must still be able to make the view.
    trial.session.run("grant create on schema public to public").unwrap();
    for record in sqllogictest::parse_file::<Letter>(path).unwrap() {
        let (Record::Statement { sql, loc, .. } | Record::Query { sql, loc, .. }) = &record else { continue };
        let lower = sql.to_lowercase();
        let is_query = ["select", "with", "values", "(", "table"].iter().any(|it| lower.starts_with(it));
        let Ok(DBOutput::Rows { types, .. }) = trial.session.run(sql) else { continue };
        if !is_query || types.is_empty() || UNSTABLE.iter().chain(&NOT_IN_VIEWS).any(|it| lower.contains(it))
        {
            continue;
        }
        match trial.query(sql, types.len()) {
            Ok(is_tried) => count += usize::from(is_tried),
            Err(error) => failures.push(format!("{loc}: {error}")),
        }
        let _ = trial.session.run("drop view if exists public.round_trip");
    }
    count
}

/// `count_min` is raised as queries are added, and never lowered.
fn topics(topics: &[&str], count_min: usize) {
    let (mut failures, mut count) = (Vec::new(), 0);
    for topic in topics {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("slt").join(topic);
        let files = std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
        count += files
            .filter(|it| it.extension().is_some_and(|it| it == "slt"))
            .map(|it| file(&it, &mut failures))
            .sum::<usize>();
    }
    assert!(failures.is_empty(), "{} of {count}:\n{}", failures.len(), failures.join("\n"));
    assert!(count >= count_min, "only {count} queries were tried");
}

#[test]
fn clauses() {
    topics(&["select", "joins", "subqueries", "aggregates", "windows"], 1157);
}

#[test]
fn expressions() {
    topics(&["functions", "types"], 1307);
}
