//! Running one statement for either protocol, and the simple one: Query.

use super::results::Cursor;
use super::{Backend, Ends, Host, Step};
use crate::channel::Transport;
use crate::frontend::Formats;
use crate::output::{RowLayout, Severity, Signal};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Described, Execution, ForText, PointRow, PointStep, Prepared, Tag};
use orrery_types::datum::Datum;
use std::sync::Arc;

/// A statement with its values.
pub(super) struct Call<'a> {
    pub(super) prepared: &'a Arc<Prepared>,
    pub(super) params: Vec<Datum>,
    /// Of the extended protocol: what the client was told, and how it wants the rows.
    pub(super) bound: Option<(&'a Arc<Described>, &'a Formats)>,
    /// Nothing follows it in its round.
    pub(super) is_last: bool,
}

impl<T: Transport, H: Host> Backend<T, H> {
    pub(super) async fn query(&mut self, text: &str) -> Step {
        self.unnamed_statement = None;
        self.portals.remove("");
        let statements = self.session.prepare_script(text)?;
        let count = statements.len();
        if count == 0 {
            self.channel.output.signal(Signal::EmptyQuery);
        }
        for (ForText { prepared, params, places }, offset) in statements {
            let begun = self.host.now();
            let outcome =
                self.run_whole(Call { prepared: &prepared, params, bound: None, is_last: count == 1 }).await;
            self.host.observe(&prepared, begun, &self.settings, outcome.as_ref().err().map(Ends::error));
            outcome.map_err(|ends| ends.map(|error| places.restore(error).shifted(offset)))?;
            self.flush_if_full().await?;
        }
        Ok(())
    }

    async fn run_whole(&mut self, call: Call<'_>) -> Step {
        let prepared = call.prepared;
        let Some(mut cursor) = self.start(call).await? else { return Ok(()) };
        let signature = prepared.signature(cursor.fields());
        self.channel.output.row_description(
            Some(cursor.fields()),
            signature.as_deref(),
            Some(&Formats::TEXT),
        );
        self.send_rows(&mut cursor, &Formats::TEXT, None).await
    }

    /// Runs a statement up to its rows; `None`: it is answered in full.
    pub(super) async fn start(&mut self, call: Call<'_>) -> Step<Option<Box<Cursor>>> {
        let Call { prepared, params, bound, is_last } = call;
        if prepared.ends_block() {
            self.portals.clear();
        } else if !is_last && !prepared.runs_alone() {
            self.session.begin_implicit_block(self.host.now());
        }
        self.set_results_aside().await;
        let task = match bound {
            _ if prepared.is_copy_in() => return Box::pin(self.copy_in(prepared)).await.map(|()| None),
            _ if prepared.is_copy_out() => return Box::pin(self.copy_out(prepared)).await.map(|()| None),
            _ if self.manage(prepared).await? => return Ok(None),
            Some(bound) if self.point(prepared, &params, bound).await? => return Ok(None),
            Some((described, _)) => self.session.execute_described(described, params),
            None => self.session.execute(prepared, params),
        };
        let execution = self.host.run(task).await;
        self.refresh_settings();
        match execution? {
            Execution::Done(tag) => {
                self.complete(prepared, &tag);
                Ok(None)
            }
            Execution::Rows(rows) => {
                // It may have ended its own session.
                self.session.mailbox().end().map_or(Ok(()), Err).map_err(Ends::Connection)?;
                bound.map_or(Ok(()), |(described, _)| described.check_fields(rows.fields()))?;
                Ok(Some(Box::new(Cursor::new(rows))))
            }
        }
    }

    /// Answers a statement about one row by its key, from the page into the buffer; `false`: it must go the general way, which also
    /// raises its errors.
    async fn point(
        &mut self,
        prepared: &Arc<Prepared>,
        params: &[Datum],
        (described, formats): (&Arc<Described>, &Formats),
    ) -> Result<bool> {
        let Some(command) = prepared.command() else { return Ok(false) };
        let fields = described.description.fields.as_deref().unwrap_or_default();
        let layout = RowLayout { fields, formats, settings: self.settings.format };
        let (output, mut is_written) = (&mut self.channel.output, true);
        let start = output.bytes.len();
        let row_count = loop {
            let mut write = |row: &PointRow<'_>| {
                is_written = row.column_count() == fields.len()
                    && output.data_row(layout, |index| row.value(index).map(Datum::from)).is_ok();
            };
            let step = self.session.point(prepared, params, &|| self.host.now(), &mut write);
            match step {
                PointStep::Done(row_count) => break Some(row_count),
                PointStep::Commit(row_count, commit) => {
                    break self.host.run(commit).await.map(|()| Some(row_count))?;
                }
                PointStep::Load(page) => {
                    if self.host.run(page).await.is_err() {
                        break None;
                    }
                }
                PointStep::General => break None,
            }
        };
        let is_as_described = || is_written && self.session.has_point_fields(prepared, fields);
        if row_count.is_none() || prepared.is_query() && !is_as_described() {
            output.bytes.truncate(start);
            return Ok(false);
        }
        output.command_complete(Tag { command, row_count, notice: None });
        Ok(true)
    }

    /// CREATE and DROP DATABASE; `false`: it is another statement. Errors: 25001, and the host's.
    async fn manage(&mut self, prepared: &Prepared) -> Result<bool> {
        let Some(command) = self.session.database_command(prepared)? else { return Ok(false) };
        let tag = self.host.manage(&self.session, command).await?;
        self.complete(prepared, &tag);
        Ok(true)
    }

    /// A statement's notices, and CommandComplete.
    fn complete(&mut self, prepared: &Prepared, tag: &Tag) {
        for notice in tag.notice.iter().flat_map(|notices| notices.lines()) {
            let (severity, code) = match tag.command {
                "BEGIN" => (Severity::Warning, SqlState::ACTIVE_SQL_TRANSACTION),
                "COMMIT" | "ROLLBACK" | "SET" | "SET CONSTRAINTS" => {
                    (Severity::Warning, SqlState::NO_ACTIVE_SQL_TRANSACTION)
                }
                _ => (Severity::Notice, SqlState::SUCCESSFUL_COMPLETION),
            };
            let least = match self.settings.show("client_min_messages").as_deref() {
                Ok("error") => Severity::Error,
                Ok("warning") => Severity::Warning,
                _ => Severity::Notice,
            };
            if severity >= least {
                self.channel.output.report(severity, &Error::new(code, notice));
            }
        }
        match tag.command {
            "" => self.channel.output.command_complete(command_of_text(&prepared.normal_text())),
            _ => self.channel.output.command_complete(tag),
        }
    }
}

/// The tag of a definition that had nothing to do, for which the engine has none: its verb and the kind of its object.
fn command_of_text(text: &str) -> String {
    const QUALIFIERS: [&str; 8] =
        ["OR", "REPLACE", "UNIQUE", "TEMP", "TEMPORARY", "UNLOGGED", "LOCAL", "GLOBAL"];
    let words = text.split_whitespace().map(str::to_ascii_uppercase);
    let words: Vec<String> = words.filter(|word| !QUALIFIERS.contains(&word.as_str())).take(3).collect();
    let count = match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [_, "MATERIALIZED" | "DEFAULT", _] => 3,
        ["CREATE" | "ALTER" | "DROP" | "SECURITY" | "REASSIGN", _, ..] => 2,
        _ => words.len().min(1),
    };
    words[..count].join(" ")
}
