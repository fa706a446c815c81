//! What a migration asks of a database, be it a server or a file.

use super::client::malformed;
use super::is_transient;
use orrerydb::{Connection, Error, Outcome, Result, Value};

/// Both sides must write and read values alike, show all rows, and let long statements finish.
pub const SETTINGS: &str = "SET search_path = ''; SET standard_conforming_strings = on; SET timezone = 'UTC'; SET datestyle = 'ISO';
    SET intervalstyle = 'postgres'; SET extra_float_digits = 3; SET bytea_output = 'hex'; SET row_security = off;
    SET statement_timeout = 0; SET lock_timeout = 0; SET idle_in_transaction_session_timeout = 0;
    SET default_transaction_isolation = 'read committed'; SET default_transaction_read_only = off; SET client_min_messages = error;
    SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('idle_session_timeout', 'transaction_timeout')";

/// NULL is the empty text.
pub type Row = Vec<String>;
pub type NextChunk<'a> = &'a mut dyn FnMut() -> Result<Option<Vec<u8>>>;

/// A statement with its parameters as texts.
#[derive(Default)]
pub struct Call {
    pub sql: String,
    pub params: Vec<Option<String>>,
}

pub trait Sql {
    /// Runs any number of statements.
    fn rows(&mut self, sql: &str) -> Result<Vec<Row>>;

    /// Runs them in one round trip, and returns how many rows each changed. The answers must fit a socket's buffer.
    fn run_batch(&mut self, calls: &[Call]) -> Result<Vec<u64>>;

    fn copy_from(&mut self, sql: &str, next: NextChunk<'_>) -> Result<u64>;

    fn copy_to(&mut self, sql: &str, take: &mut dyn FnMut(&[u8])) -> Result<()>;

    fn run(&mut self, sql: &str) -> Result<()> {
        self.rows(sql).map(drop)
    }

    /// All values of a query with one column.
    fn values(&mut self, sql: &str) -> Result<Vec<String>> {
        Ok(self.rows(sql)?.concat())
    }

    /// The empty text if there is no row.
    fn value(&mut self, sql: &str) -> Result<String> {
        Ok(self.values(sql)?.into_iter().next().unwrap_or_default())
    }

    fn has_relation(&mut self, name: &str) -> Result<bool> {
        Ok(self.value(&format!("SELECT pg_catalog.to_regclass({}) IS NOT NULL", literal(name)))? == "t")
    }
}

/// Runs a statement in the open transaction. If it is refused, this returns why, and the transaction goes on.
pub fn attempt(db: &mut dyn Sql, sql: &str) -> Result<Option<Error>> {
    db.run("SAVEPOINT attempt")?;
    match db.run(sql) {
        Ok(()) => db.run("RELEASE attempt").map(|()| None),
        Err(error) if is_transient(&error) => Err(error),
        Err(error) => db.run("ROLLBACK TO attempt; RELEASE attempt").map(|()| Some(error)),
    }
}

/// The rows of a query with so many columns.
pub fn select<const N: usize>(db: &mut dyn Sql, sql: &str) -> Result<Vec<[String; N]>> {
    db.rows(sql)?.into_iter().map(|it| it.try_into().map_err(|_| malformed())).collect()
}

pub fn number<T: std::str::FromStr>(text: &str) -> Result<T> {
    text.parse().map_err(|_| malformed())
}

pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

pub fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

impl Call {
    /// Adds a parameter, and returns its placeholder.
    pub fn bind(&mut self, value: Option<&str>) -> String {
        self.params.push(value.map(str::to_owned));
        format!("${}", self.params.len())
    }
}

impl Sql for Connection {
    fn rows(&mut self, sql: &str) -> Result<Vec<Row>> {
        let mut all = Vec::new();
        for statement in self.parse(sql)? {
            let Outcome::Rows(rows) = self.execute_statement(&statement, &[])? else { continue };
            for row in rows {
                let row = row?;
                all.push(
                    (0..row.len()).map(|at| Ok(row.text(at)?.unwrap_or_default())).collect::<Result<_>>()?,
                );
            }
        }
        Ok(all)
    }

    fn run_batch(&mut self, calls: &[Call]) -> Result<Vec<u64>> {
        let value = |it: &Option<String>| it.as_deref().map_or(Value::Null, Value::from);
        calls
            .iter()
            .map(|call| self.execute(&call.sql, &Vec::from_iter(call.params.iter().map(value))))
            .collect()
    }

    fn copy_from(&mut self, sql: &str, next: NextChunk<'_>) -> Result<u64> {
        let mut copy = self.copy_in(sql)?;
        while let Some(data) = next()? {
            copy.write(&data)?;
        }
        copy.finish()
    }

    fn copy_to(&mut self, sql: &str, take: &mut dyn FnMut(&[u8])) -> Result<()> {
        let mut copy = self.copy_out(sql)?;
        while let Some(data) = copy.read()? {
            take(&data);
        }
        Ok(())
    }
}
