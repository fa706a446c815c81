//! A file run and compared.

use super::expected::{self, Expected};
use super::rules::Needs;
use super::script::{self, Step, Variables};
use orrerydb::{Connection, Database, Error, Outcome};
use std::path::Path;

/// What a file came to.
#[derive(Clone, Debug, Default)]
pub struct Score {
    /// Statements that give a table and are counted.
    pub counted: usize,
    /// Those of them with equal rows.
    pub equal: usize,
    /// Counted statements that give no table: run or refused as expected, of how many.
    pub others: (usize, usize),
    /// What is not equal: line (from 1), statement, what happened.
    pub failures: Vec<(usize, String, String)>,
    /// What is not counted: line, why.
    pub uncounted: Vec<(usize, &'static str)>,
}

/// What came of a statement here.
pub(crate) enum Actual {
    Rows(Vec<Vec<String>>),
    Done,
    Failed(String),
}

/// Runs `test_setup`, if the suite in `dir` has one, and then its file `name` in a fresh database that reports this version of PostgreSQL.
///
/// # Errors
/// A file that cannot be read, a database that cannot be opened, an unknown version.
pub fn file(dir: &Path, name: &str, version: &str) -> Result<Score, String> {
    let database = Database::in_memory().map_err(|error| error.to_string())?;
    let mut connection = database.connect();
    set_suite_options(&mut connection, version)?;
    let mut score = Score::default();
    let mut needs = Needs::default();
    if name != "test_setup" && dir.join("sql/test_setup.sql").exists() {
        run(dir, "test_setup", version, &mut connection, &mut needs, &mut Score::default())?;
    }
    run(dir, name, version, &mut connection, &mut needs, &mut score)?;
    Ok(score)
}

const OPTIONS: [(&str, &str); 3] =
    [("datestyle", "Postgres, MDY"), ("timezone", "PST8PDT"), ("intervalstyle", "postgres_verbose")];

/// The settings that `pg_regress` connects with. What is not built stays as it is, and shows in the score.
pub(crate) fn set_options(connection: &mut Connection) {
    for (setting, value) in OPTIONS {
        let _ = connection.set(setting, value);
    }
}

fn set_suite_options(connection: &mut Connection, version: &str) -> Result<(), String> {
    set_options(connection);
    match connection.set("orrery.postgres_version", version) {
        // A RESET in a failed transaction block has changed nothing.
        Err(error) if connection.transaction_status().is_none() => Err(error.to_string()),
        _ => Ok(()),
    }
}

fn run(
    dir: &Path,
    name: &str,
    version: &str,
    connection: &mut Connection,
    needs: &mut Needs,
    score: &mut Score,
) -> Result<(), String> {
    let read =
        |path: String| std::fs::read_to_string(dir.join(&path)).map_err(|error| format!("{path}: {error}"));
    let (sql, out) = (read(format!("sql/{name}.sql"))?, read(format!("expected/{name}.out"))?);
    let steps = script::steps(&sql);
    let expected = expected::outcomes(&sql, &steps, &out);
    let source = dir.canonicalize().unwrap_or_else(|_| dir.to_owned()).to_string_lossy().into_owned();
    let build = tempfile::tempdir().map_err(|error| error.to_string())?;
    std::fs::create_dir(build.path().join("results")).map_err(|error| error.to_string())?;
    let environment = |name: &str| match name {
        "PG_ABS_SRCDIR" => source.clone(),
        "PG_ABS_BUILDDIR" => build.path().to_string_lossy().into_owned(),
        _ => String::new(),
    };
    let (mut variables, mut null) = (Variables::default(), String::new());
    for (step, expected) in steps.iter().zip(&expected) {
        if step.is_command() {
            if let Some(text) = step.text.strip_prefix("\\pset null ") {
                null = text.trim_matches('\'').to_owned();
            } else if let Some(arguments) = step.text.strip_prefix("\\copy ")
                && arguments.contains("'data/")
            {
                // The suites of extensions load their tables by paths that begin in their directory.
                let sql = format!("COPY {}", arguments.replace("'data/", &format!("'{source}/data/")));
                compare(score, step, &sql, expected, perform(connection, step, &sql, &null));
            } else if !variables.command(&step.text, &environment) {
                score.uncounted.push((step.lines.0 + 1, "a command of psql's"));
            }
            continue;
        }
        let mut sql = variables.fill(&step.text);
        if let Some(mut statements) = variables.statements(&sql) {
            sql = statements.pop().unwrap_or_default();
            for before in statements {
                perform(connection, step, &before, &null);
            }
        }
        let reason = needs.reason(&sql);
        // What is not counted may fail without failing the block it stands in.
        let is_apart = reason.is_some() && !expected.is_error && connection.transaction_status().is_some();
        let is_apart = is_apart && connection.run("savepoint before_uncounted").is_ok();
        let actual = perform(connection, step, &sql, &null);
        if is_apart && matches!(actual, Actual::Failed(_)) {
            let _ = connection.run("rollback to before_uncounted");
        }
        // RESET goes back to what the connection began with.
        if let Some(name) = sql.to_ascii_lowercase().strip_prefix("reset ").map(|name| name.replace(' ', ""))
            && (name == "all" || OPTIONS.iter().any(|(setting, _)| *setting == name))
        {
            set_suite_options(connection, version)?;
        }
        match reason {
            Some(reason) => score.uncounted.push((step.lines.0 + 1, reason)),
            None => compare(score, step, &sql, expected, actual),
        }
    }
    Ok(())
}

fn compare(score: &mut Score, step: &Step, sql: &str, expected: &Expected, actual: Actual) {
    let Some(rows) = &expected.rows else {
        score.others.1 += 1;
        score.others.0 += usize::from(matches!(actual, Actual::Failed(_)) == expected.is_error);
        let what = match (actual, expected.is_error) {
            (Actual::Failed(error), false) => error,
            (Actual::Done | Actual::Rows(_), true) => "an error expected, none given".to_owned(),
            _ => return,
        };
        score.failures.push((step.lines.0 + 1, sql.to_owned(), what));
        return;
    };
    score.counted += 1;
    let what = match actual {
        Actual::Rows(mut actual) => {
            let mut rows = rows.clone();
            // Without ORDER BY any order is right.
            if !is_ordered(sql) {
                rows.sort();
                actual.sort();
            }
            if rows == actual {
                score.equal += 1;
                return;
            }
            difference(&rows, &actual)
        }
        Actual::Done => "no table".to_owned(),
        Actual::Failed(error) => error,
    };
    score.failures.push((step.lines.0 + 1, sql.to_owned(), what));
}

/// Whether the whole has an ORDER BY, not only a part of it in parentheses.
fn is_ordered(sql: &str) -> bool {
    let (mut depth, mut quote, mut outer) = (0, None, String::new());
    for c in sql.chars() {
        match (c, quote) {
            (_, Some(open)) if c == open => quote = None,
            (_, Some(_)) => {}
            ('\'' | '"', None) => quote = Some(c),
            ('(', None) => depth += 1,
            (')', None) => depth -= 1,
            (_, None) if depth == 0 => outer.push(c.to_ascii_lowercase()),
            _ => {}
        }
    }
    outer.contains("order by")
}

fn difference(expected: &[Vec<String>], actual: &[Vec<String>]) -> String {
    let at = expected.iter().zip(actual).position(|(one, other)| one != other);
    let row = at.unwrap_or(expected.len().min(actual.len()));
    format!(
        "{} rows expected, {} given; row {row}: expected {:?}, given {:?}",
        expected.len(),
        actual.len(),
        expected.get(row),
        actual.get(row)
    )
}

fn perform(connection: &mut Connection, step: &Step, sql: &str, null: &str) -> Actual {
    let outcome = match &step.data {
        Some(data) => copy(connection, sql, data).map(|()| Actual::Done),
        None => rows(connection, sql, null),
    };
    outcome.unwrap_or_else(|error| Actual::Failed(format!("{} {}", error.code(), error.message())))
}

fn copy(connection: &mut Connection, sql: &str, data: &[String]) -> Result<(), Error> {
    let mut copy = connection.copy_in(sql)?;
    for line in data {
        copy.write(format!("{line}\n").as_bytes())?;
    }
    copy.finish().map(drop)
}

/// Control characters as psql prints them.
fn printed(text: &str) -> String {
    let shown = |it: char| match it {
        '\n' | '\t' => it.to_string(),
        '\r' => "\\r".to_owned(),
        it if u32::from(it) < 0x20 || it == '\x7f' => format!("\\x{:02x}", u32::from(it)),
        it => it.to_string(),
    };
    text.chars().map(shown).collect()
}

/// Runs a statement; `null` is shown for NULL. Errors: the statement's.
pub(crate) fn rows(connection: &mut Connection, sql: &str, null: &str) -> Result<Actual, Error> {
    let statement = connection.prepare(sql)?;
    if statement.is_copy_out() {
        // What it gives is no table.
        let mut copy = connection.copy_statement_out(&statement)?;
        while copy.read()?.is_some() {}
        return Ok(Actual::Done);
    }
    match connection.execute_statement(&statement, &[])? {
        Outcome::Done(_) => Ok(Actual::Done),
        Outcome::Rows(rows) => {
            let mut all = Vec::new();
            for row in rows {
                let row = row?;
                let value = |column| {
                    let text: Option<String> = row.text(column)?;
                    let lines = text.map_or_else(|| null.to_owned(), |text| printed(&text));
                    // As psql shows it, blanks around each line cut off.
                    Ok(lines.split('\n').map(str::trim).collect::<Vec<_>>().join("\n").trim().to_owned())
                };
                all.push((0..row.len()).map(value).collect::<Result<Vec<_>, Error>>()?);
            }
            Ok(Actual::Rows(all))
        }
    }
}
