//! What one actor of `orrery simulate` does: scripts of SQL on an embedded connection, and commands with a URL in their environment.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use orrerydb::{Connection, Parser, SqlType};
use orrerydb_testing::harness::{Ending, Gateway, Problem, Stage, split};

use super::programs::Programs;
use crate::db::from_database;
use crate::error::{Result, ShellError};

/// libpq reads these beside a URL, and they could lead a program to a real server.
const REDIRECTING_VARIABLES: [&str; 2] = ["PGHOSTADDR", "PGSERVICE"];
/// How many offending rows a failed check shows.
const SHOWN_ROW_COUNT: usize = 4;

pub(super) enum Job {
    /// Its statements.
    Sql(Vec<String>),
    Command(String),
}

impl Job {
    /// Takes a text for SQL if it parses, for a file if it names one that is no program, and else for a command.
    pub fn read(text: &str) -> Result<Job> {
        let syntax_error = match Parser::parse(text) {
            Ok(_) => return split(text).map(Job::Sql).map_err(from_database),
            Err(error) => error,
        };
        let path = Path::new(text);
        let is_sql_file = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("sql"))
            && (path.exists() || !text.contains(char::is_whitespace));
        if is_sql_file || path.is_file() && !is_program(path) {
            let script = std::fs::read_to_string(path).map_err(ShellError::io(text))?;
            let statements = split(script.trim_start_matches('\u{feff}')).map_err(|error| {
                ShellError::Usage(format!(
                    "{text}: {error}. For a script with psql's commands or COPY data, give `psql -f FILE`."
                ))
            })?;
            return Ok(Job::Sql(statements));
        }
        let first_word = text.split_whitespace().next().unwrap_or_default();
        let folders = std::env::var_os("PATH").unwrap_or_default();
        let is_command = first_word.contains(['/', '='])
            || first_word == "cd"
            || std::env::split_paths(&folders).any(|folder| is_program(&folder.join(first_word)));
        match is_command {
            true => Ok(Job::Command(text.to_owned())),
            false => Err(ShellError::Usage(format!(
                "{first_word:?} is no file and no program, and as SQL the text fails: {syntax_error}"
            ))),
        }
    }
}

fn is_program(path: &Path) -> bool {
    path.is_file() && rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok()
}

pub(super) struct Actor<'a> {
    pub index: usize,
    pub seed: u64,
    /// The results of its queries are judged.
    pub is_check: bool,
    pub stage: &'a Arc<Stage>,
    pub gateway: &'a Gateway,
    pub programs: &'a Programs,
}

impl Actor<'_> {
    pub fn act(&self, jobs: &[Job]) {
        if !self.stage.enter(self.index) {
            return;
        }
        let ended = jobs.iter().try_for_each(|job| match job {
            Job::Sql(statements) => self.run_sql(statements).map_err(Ending::Failed),
            Job::Command(command) => self.run_command(command),
        });
        self.stage.finish(ended.err().unwrap_or(Ending::Returned));
        self.stage.leave();
    }

    fn run_sql(&self, statements: &[String]) -> std::result::Result<(), Problem> {
        let mut connection = self.stage.database().connect();
        connection.set_autocommit(true);
        for sql in statements {
            let objection = if self.is_check {
                objection(&mut connection, sql)
            } else {
                connection.run(sql).map(|()| None)
            };
            let (message, sqlstate) = match objection {
                Ok(None) => continue,
                Ok(Some(objection)) => (objection, None),
                Err(error) => (error.to_string(), Some(error.code().to_string())),
            };
            return Err(Problem { site: sql.clone(), message, sqlstate });
        }
        Ok(())
    }

    fn run_command(&self, text: &str) -> std::result::Result<(), Ending> {
        let mut command = Command::new("sh");
        command.args(["-c", text]).env("DATABASE_URL", self.gateway.url(self.index));
        command.envs([("PGHOST", "127.0.0.1"), ("PGUSER", "orrery"), ("PGDATABASE", "orrery")]);
        command.envs([("PGSSLMODE", "disable"), ("PGGSSENCMODE", "disable")]);
        command.env("PGPORT", self.gateway.port(self.index).to_string());
        command.env("ORRERY_CLIENT", self.index.to_string()).env("ORRERY_SEED", self.seed.to_string());
        for name in REDIRECTING_VARIABLES {
            command.env_remove(name);
        }
        match self.programs.run(self.index, &mut command) {
            Ok(Some(status)) if status.success() => Ok(()),
            Ok(Some(status)) => {
                let message = format!("{status}\n{}", self.programs.output(self.index)).trim_end().to_owned();
                Err(Ending::Exited(Problem { site: format!("{status} {text}"), message, sqlstate: None }))
            }
            Ok(None) => Err(Ending::Tolerated),
            Err(error) => {
                let message = format!("the command cannot be run: {error}");
                Err(Ending::Failed(Problem { message, ..Problem::default() }))
            }
        }
    }
}

/// Why a check fails, if it does. One boolean column must be true in all rows, of which there must be one. Other rows are violations.
fn objection(connection: &mut Connection, sql: &str) -> orrerydb::Result<Option<String>> {
    let rows = connection.query(sql, &[])?;
    let column_count = rows.fields().len();
    let is_condition = matches!(rows.fields(), [field] if field.ty == SqlType::Bool);
    let mut texts = Vec::new();
    for row in rows {
        let row = row?;
        let cells = (0..column_count).map(|column| Ok(row.text(column)?.unwrap_or("NULL".to_owned())));
        if is_condition && row.get::<Option<bool>>(0)? == Some(true) {
            texts.push(None);
        } else {
            texts.push(Some(format!("({})", cells.collect::<orrerydb::Result<Vec<_>>>()?.join(", "))));
        }
    }
    let offending =
        Vec::from_iter(texts.iter().flatten().take(SHOWN_ROW_COUNT).map(String::as_str)).join(" ");
    Ok(match (is_condition, offending.is_empty()) {
        (true, true) => {
            texts.is_empty().then(|| "the check returned no row, and must return true".to_owned())
        }
        (true, false) => Some(format!("the check returned {offending}, and must return true")),
        (false, true) => None,
        (false, false) => Some(format!(
            "the check returned {offending}, and must return no rows, or one column that is true"
        )),
    })
}
