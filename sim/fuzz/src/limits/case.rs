//! A case, and how it is run and judged.

use orrery_base::SqlState;
use orrery_fuzz::memory;
use orrerydb::{Connection, Database, Error, Options, Outcome};

/// The database's `memory`, which is also the limit on one value.
const MEMORY_BYTES: usize = 16 << 20;
/// The allocator fails beyond this, as under `ulimit -v`.
pub const ABORT_BYTES: usize = 2 << 30;

/// What a statement may take at its peak, and how it must end.
#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    /// A long text, whose tree may take 512 MB.
    Text,
    /// A few large values at once, which are copied a few times.
    Values,
    /// Many wide rows. It has no timeout, and must answer.
    Rows,
}

/// Statements that prepare, and the one that is judged last. The texts are long, so they are made when the case runs.
pub struct Case {
    pub name: String,
    pub kind: Kind,
    pub statements: Box<dyn Fn() -> Vec<String>>,
}

impl Case {
    pub fn new(name: String, kind: Kind, statements: impl Fn() -> Vec<String> + 'static) -> Case {
        Case { name, kind, statements: Box::new(statements) }
    }
}

/// Keeps its database as long as the cases change nothing in it.
#[derive(Default)]
pub struct Runner(Option<Connection>);

impl Runner {
    /// `tick` is called whenever there is progress. Errors: a finding.
    pub fn run(&mut self, case: &Case, tick: &dyn Fn()) -> Result<(), String> {
        tick();
        let mut statements = (case.statements)();
        let judged = statements.pop().ok_or("no statement")?;
        let mut connection = self.0.take().unwrap_or_else(connect);
        let timeout = if case.kind == Kind::Rows { 0 } else { 100 };
        connection.run("SET statement_timeout = 0").map_err(shown)?;
        for sql in &statements {
            tick();
            match read(&mut connection, sql, tick) {
                // A definition may meet the limit before its use does.
                Err(error) if case.kind == Kind::Text && is_limit(&error) => break,
                outcome => outcome.map_err(shown)?,
            }
        }
        connection.run(&format!("SET statement_timeout = {timeout}")).map_err(shown)?;
        let mut verdict = judge(case.kind, &mut connection, &judged, tick);
        if verdict == Ok(true) && case.kind == Kind::Text {
            // The timeout may have come before the stage that fails.
            connection.run("SET statement_timeout = 2000").map_err(shown)?;
            verdict = judge(case.kind, &mut connection, &judged, tick);
        }
        if statements.is_empty() && case.kind == Kind::Values {
            self.0 = Some(connection);
        }
        verdict.map(drop)
    }
}

pub fn connect() -> Connection {
    let options = Options { memory_bytes: MEMORY_BYTES as u64, ..Options::default() };
    let mut connection = Database::open_with(":memory:", &options).expect("a database in memory").connect();
    connection
        .run("SET work_mem = '4MB'; CREATE TABLE t (a int PRIMARY KEY, b int, c text)")
        .expect("a table");
    connection.run("INSERT INTO t VALUES (1, 1, 'x')").expect("a row");
    connection
}

/// Returns whether the statement timed out.
fn judge(kind: Kind, connection: &mut Connection, sql: &str, tick: &dyn Fn()) -> Result<bool, String> {
    tick();
    memory::begin();
    let outcome = read(connection, sql, tick);
    let peak_max = if kind == Kind::Text { 1 << 30 } else { 10 * MEMORY_BYTES };
    match outcome {
        _ if memory::peak() > peak_max => Err(format!("{} MiB at the peak", memory::peak() >> 20)),
        Err(error) if kind == Kind::Rows || error.code() == SqlState::INTERNAL_ERROR => Err(shown(error)),
        // A case that is not SQL tests nothing.
        Err(error) if kind == Kind::Text && error.code() == SqlState::SYNTAX_ERROR => Err(shown(error)),
        outcome => Ok(outcome.is_err_and(|it| it.code() == SqlState::QUERY_CANCELED)),
    }
}

fn read(connection: &mut Connection, sql: &str, tick: &dyn Fn()) -> Result<(), Error> {
    for statement in connection.parse(sql)? {
        if let Outcome::Rows(mut rows) = connection.execute_statement(&statement, &[])? {
            while rows.next_batch()?.is_some() {
                tick();
            }
        }
    }
    Ok(())
}

fn is_limit(error: &Error) -> bool {
    [SqlState::STATEMENT_TOO_COMPLEX, SqlState::PROGRAM_LIMIT_EXCEEDED, SqlState::OUT_OF_MEMORY]
        .contains(&error.code())
}

fn shown(error: Error) -> String {
    format!("{} {}", error.code(), error.message().chars().take(200).collect::<String>())
}
