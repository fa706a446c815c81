//! Runs one statement under MySQL's rules for where transactions begin and end, and sends its rows.

use super::insert_id::InsertIds;
use super::{Connection, Done};
use crate::errors::syntax;
use crate::results::RowWriter;
use crate::sql::{Command, Translated};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Answer, Execution, Host, Prepared, RowSet, Rows, TaskRunner, TraceEvent};
use orrery_gateway::Gateway;
use orrery_gateway::served::quote_name;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use orrery_types::notice::{Notice, Severity};
use std::sync::Arc;

/// How many warnings of a statement are kept.
const WARNING_COUNT_MAX: usize = 64;

/// What becomes of a statement's rows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sink {
    Text,
    Binary,
    /// They are the ids of an INSERT, which the database has generated or not.
    InsertId {
        is_generated: bool,
    },
}

impl Sink {
    fn takes_ids(self) -> bool {
        matches!(self, Sink::InsertId { .. })
    }
}

impl<G: Gateway> Connection<'_, G> {
    /// `params` are those of a prepared statement.
    pub(super) async fn run(&mut self, command: Command, params: Option<Vec<Datum>>) -> Result<Done> {
        match command {
            Command::Sql(statement) => self.run_with_constants(&statement, params).await,
            Command::Use(database) => Box::pin(self.use_database(database)).await,
            Command::Set(assignments) => Box::pin(self.set(assignments)).await,
            Command::Kill { connection_id, only_query } => {
                Box::pin(self.kill(connection_id, only_query)).await
            }
        }
    }

    /// `parsed` is the statement, if it was parsed before.
    pub(super) async fn run_sql(
        &mut self,
        statement: &Translated,
        parsed: Option<&Arc<Prepared>>,
        params: Option<Vec<Datum>>,
    ) -> Result<Done> {
        if !statement.keeps_warnings {
            self.state.warnings.clear();
        }
        if params.is_none() && statement.parameter_count > 0 {
            return Err(syntax("only a prepared statement can have parameters"));
        }
        self.served.admit(&statement.sql).await?;
        let id_column = match &statement.insert {
            Some(insert) => self.state.id_columns.find(&mut self.served, &insert.table).await?,
            None => None,
        };
        let returning = id_column
            .as_ref()
            .filter(|it| it.is_readable)
            .map(|it| format!("{} RETURNING {}", statement.sql, quote_name(&it.name)));
        let is_generated = statement
            .insert
            .as_ref()
            .zip(id_column.as_ref())
            .is_some_and(|(it, column)| it.generates(&column.name));
        let (sql, sink) = match &returning {
            Some(sql) => (sql, Sink::InsertId { is_generated }),
            None => (&statement.sql, if params.is_some() { Sink::Binary } else { Sink::Text }),
        };
        self.served.host.trace(TraceEvent::Text(sql));
        let (prepared, params) = match (parsed.filter(|_| returning.is_none()), params) {
            (Some(parsed), Some(params)) => (parsed.clone(), params),
            (None, Some(params)) if !params.is_empty() => (self.served.session.prepare(sql)?, params),
            _ => self.served.prepare_text(sql).map(|it| (it.prepared, it.params))?,
        };
        self.served.host.trace(TraceEvent::Parsed);
        let done = self.in_transaction(statement, &prepared, params, sink).await?;
        if let (Some(column), Done::Changed { row_count: 1.., insert_id }) = (id_column, &done)
            && (!column.is_readable || is_generated)
        {
            self.state.last_insert_id = *insert_id;
        }
        Ok(done)
    }

    async fn in_transaction(
        &mut self,
        statement: &Translated,
        prepared: &Arc<Prepared>,
        params: Vec<Datum>,
        sink: Sink,
    ) -> Result<Done> {
        let has_modes = self.state.next_isolation.or(self.state.next_access).is_some();
        // A transaction that is begun for this statement alone.
        let mut is_own = false;
        if statement.commits || prepared.begins_block() {
            self.served.commit().await?;
        } else if !self.served.is_in_transaction() {
            if prepared.ends_block() {
                if statement.chains {
                    Box::pin(self.begin()).await?;
                }
                return Ok(Done::OK);
            }
            if (self.state.is_manual || has_modes)
                && prepared.starts_manual_transaction()
                && !prepared.runs_alone()
            {
                Box::pin(self.begin()).await?;
                is_own = !self.state.is_manual;
            } else if statement.insert.is_none() && may_fail_after_commit(prepared) {
                self.served.session.begin_implicit_block(self.served.host.now());
                is_own = true;
            }
        }
        let begun = self.served.host.now();
        let outcome = self.execute(prepared, params, sink).await;
        self.served.observe(prepared, begun, outcome.as_ref().err());
        match &outcome {
            Ok(_) if is_own => self.served.commit().await?,
            Err(_) if is_own => self.served.roll_back().await?,
            Ok(_) if has_modes && prepared.begins_block() => Box::pin(self.begin()).await?,
            Ok(_) if prepared.ends_block() && !prepared.is_rollback() => {
                self.state.has_set_in_transaction = false
            }
            Ok(_) if prepared.ends_failed_block() => self.restore_settings().await?,
            _ => {}
        }
        let notices = self.served.take_notices();
        self.warn(notices);
        outcome
    }

    /// Gives a new transaction the modes that SET TRANSACTION has asked for.
    pub(super) async fn begin(&mut self) -> Result<()> {
        let verb = if self.served.is_in_transaction() { "SET TRANSACTION" } else { "BEGIN" };
        let isolation =
            self.state.next_isolation.take().map_or_else(String::new, |it| format!(" ISOLATION LEVEL {it}"));
        let sql = format!("{verb}{isolation} {}", self.state.next_access.take().unwrap_or_default());
        self.served.query(sql.trim_end(), Vec::new()).await?;
        self.served.mark_statement()
    }

    /// The rows of the fast path go straight into the output.
    async fn execute(&mut self, prepared: &Arc<Prepared>, params: Vec<Datum>, sink: Sink) -> Result<Done> {
        let status = self.status();
        let output = &mut self.channel.output;
        let (start, mut ids) = (output.position(), InsertIds::default());
        let mut writer = RowWriter::new(sink == Sink::Binary, self.dialect, self.served.session.format());
        let take = |rows: &RowSet<'_>| match rows.fields() {
            None => true,
            Some(_) if sink.takes_ids() => {
                rows.rows().all(|row| row.value(0).map(|it| ids.push(&it.into())).is_ok())
            }
            Some(fields) => {
                output.begin_rows(fields, status).is_ok()
                    && rows.rows().all(|row| {
                        writer.row(output, fields, |index| row.value(index).map(Datum::from)).is_ok()
                    })
            }
        };
        let answer = self.served.execute_direct(prepared, params, take).await;
        if !matches!(answer, Ok(Answer::Written(_))) {
            output.rewind(start);
        }
        match answer? {
            Answer::Written(tag) if output.position() == start => {
                Ok(self.changed(tag.row_count.unwrap_or(0), &ids, sink))
            }
            Answer::Written(_) => Ok(Done::Rows),
            Answer::Executed(Execution::Done(tag)) => {
                self.warn(tag.notices());
                Ok(Done::Changed { row_count: tag.row_count.unwrap_or(0), insert_id: 0 })
            }
            Answer::Executed(Execution::Rows(rows)) => Box::pin(self.send_rows(rows, sink)).await,
        }
    }

    async fn send_rows(&mut self, rows: Rows, sink: Sink) -> Result<Done> {
        let (mut writer, fields) =
            (RowWriter::new(sink == Sink::Binary, self.dialect, rows.format()), rows.fields().to_vec());
        let (status, mut ids, mut row_count) = (self.status(), InsertIds::default(), 0);
        // The columns wait for the first batch, so that an early error is the whole answer.
        let (mut rows, mut next) = self.served.host.run(rows.next_batch()).await?;
        if !sink.takes_ids() {
            self.channel.output.begin_rows(&fields, status)?;
        }
        while let Some(batch) = next {
            for row in 0..batch.row_count {
                let value = |index: usize| datum_at(&*batch.columns[index], fields[index].ty, row);
                match sink {
                    Sink::InsertId { .. } => ids.push(&value(0)?),
                    Sink::Text | Sink::Binary => writer.row(&mut self.channel.output, &fields, value)?,
                }
                row_count += 1;
                if self.channel.output.is_full() {
                    self.flush().await?;
                }
            }
            (rows, next) = self.served.host.run(rows.next_batch()).await?;
        }
        Ok(if sink.takes_ids() { self.changed(row_count, &ids, sink) } else { Done::Rows })
    }

    fn changed(&mut self, row_count: u64, ids: &InsertIds, sink: Sink) -> Done {
        if ids.reported().is_none() && sink == (Sink::InsertId { is_generated: true }) {
            let message = "the generated ids are not consecutive, so the last insert id is 0: use RETURNING";
            self.warn([Notice {
                severity: Severity::Warning,
                report: Error::new(SqlState::WARNING, message),
            }]);
        }
        Done::Changed { row_count, insert_id: ids.reported().unwrap_or(0) }
    }

    fn warn(&mut self, notices: impl IntoIterator<Item = Notice>) {
        let leveled =
            |it: Notice| (if it.severity == Severity::Warning { "Warning" } else { "Note" }, it.report);
        self.state.warnings.extend(notices.into_iter().map(leveled));
        self.state.warnings.truncate(WARNING_COUNT_MAX);
    }
}

/// Whether it may write and then return a value that the protocol cannot hold. It must commit only after its rows are encoded.
fn may_fail_after_commit(prepared: &Prepared) -> bool {
    prepared.is_insert() || prepared.has_returning() || prepared.is_query() && prepared.may_write()
}
