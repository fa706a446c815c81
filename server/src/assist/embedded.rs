//! Runs a model's statements through the Rust API: those of `orrery mcp`, and those of a trial.

use super::{Column, Limits, Sql, Table, confinement};
use orrery_base::Result;
use orrery_base::governor::{cancelled, timed_out};
use orrerydb::{Connection, Outcome, Value};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Asked now and then while work goes on.
pub type IsCancelled = Arc<dyn Fn() -> bool + Send + Sync>;

/// A sandboxed connection whose statements share one deadline and one budget of bytes.
pub struct LimitedConnection {
    connection: Connection,
    limits: Limits,
    deadline: Instant,
    is_cancelled: IsCancelled,
}

impl LimitedConnection {
    pub fn new(
        mut connection: Connection,
        may_write: bool,
        limits: Limits,
        is_cancelled: IsCancelled,
    ) -> Result<Self> {
        for (name, value) in confinement(may_write, limits) {
            connection.set(&name, &value)?;
        }
        // A statement that may write could turn `statement_timeout` off.
        let (deadline, watched) =
            (Instant::now() + Duration::from_secs(limits.seconds.into()), is_cancelled.clone());
        connection.on_progress(
            Duration::from_millis(20),
            Some(Arc::new(move |_| Instant::now() < deadline && !watched())),
        );
        Ok(LimitedConnection { connection, limits, deadline, is_cancelled })
    }

    /// Errors: those of the statements; 25000 for one that would begin or end a transaction. Nothing is committed then.
    pub fn transaction(mut self, statements: &[Sql]) -> Result<Vec<Table>> {
        for sql in statements {
            crate::http::refuse_transaction_control(&*orrery_engine::Parser::default().prepare(&sql.text)?)?;
        }
        self.connection.run("BEGIN")?;
        let tables = statements.iter().map(|it| self.run(it)).collect::<Result<_>>()?;
        self.connection.commit().map(|()| tables)
    }

    pub(super) fn run(&mut self, sql: &Sql) -> Result<Table> {
        let outcome = match (self.is_cancelled)() || Instant::now() >= self.deadline {
            true => Err(cancelled()),
            false => self.read(sql),
        };
        outcome.map_err(|error| if Instant::now() >= self.deadline { timed_out() } else { error })
    }

    fn read(&mut self, sql: &Sql) -> Result<Table> {
        let statement = self.connection.prepare(&sql.text)?;
        let params = Vec::from_iter(sql.params.iter().map(|it| Value::from(it.as_deref())));
        let mut table = Table::default();
        let tag = match self.connection.execute_statement(&statement, &params)? {
            Outcome::Done(tag) => tag,
            Outcome::Rows(mut rows) => {
                table.columns.extend(
                    rows.fields().iter().map(|it| Column { name: it.name.clone(), ty: it.ty.name() }),
                );
                while let Some(row) = rows.next().transpose()? {
                    let cells = (0..row.len()).map(|it| row.text(it)).collect::<Result<Vec<_>>>()?;
                    let byte_count = serde_json::to_vec(&cells).map_or(0, |it| it.len() + 1);
                    if table.rows.len() == self.limits.row_count || byte_count > self.limits.byte_count {
                        table.truncated = true;
                        break;
                    }
                    self.limits.byte_count -= byte_count;
                    table.rows.push(cells);
                }
                rows.tag()
            }
        };
        let row_count = tag.row_count.filter(|_| !(table.truncated && statement.is_query()));
        Ok(Table { command: tag.command.to_owned(), row_count, ..table })
    }
}
