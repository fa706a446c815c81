//! Runs one statement for the simple or the extended protocol, and handles the simple protocol's Query
//! message.

use super::results::Cursor;
use super::{Backend, Ends, Host, Step};
use crate::channel::Transport;
use crate::frontend::Formats;
use crate::output::{RowLayout, Severity, Signal};
use orrery_base::Result;
use orrery_engine::{
    Answer, Described, DirectOutput, Execution, ForText, Prepared, Request, RowSet, Tag, TraceEvent,
};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::encodings::Charset;
use std::sync::Arc;

/// A statement with its values.
pub(super) struct Call<'a> {
    pub(super) prepared: &'a Arc<Prepared>,
    pub(super) params: Vec<Datum>,
    /// Of the extended protocol: what the client was told, and how it wants the rows.
    pub(super) bound: Option<(&'a Arc<Described>, &'a Formats)>,
    /// Nothing follows it in its round.
    pub(super) is_last: bool,
    /// The limit of an Execute message.
    pub(super) row_count_max: Option<u64>,
}

impl<T: Transport, H: Host> Backend<T, H> {
    pub(super) async fn query(&mut self, text: &str) -> Step {
        self.unnamed_statement = None;
        self.portals.remove("");
        if let Some(replication) = &mut self.replication {
            replication.created = None;
            if let Some(command) = super::replication::Command::parse(text)? {
                return Box::pin(self.replicate(command)).await;
            }
        }
        self.served.host.trace(TraceEvent::Text(text));
        let statements =
            self.served.session.off_thread(text.len(), || self.served.session.prepare_script(text))?;
        self.served.host.trace(TraceEvent::Parsed);
        let count = statements.len();
        if count == 0 {
            self.channel.output.signal(Signal::EmptyQuery);
        }
        for (ForText { prepared, params, places }, offset) in statements {
            if count > 1 {
                self.flush_if_full().await?;
                self.check_not_ended()?;
            }
            let begun = self.served.host.now();
            let outcome = self
                .run_whole(Call {
                    prepared: &prepared,
                    params,
                    bound: None,
                    is_last: count == 1,
                    row_count_max: None,
                })
                .await;
            self.served.host.observe(
                &prepared,
                begun,
                &self.settings,
                outcome.as_ref().err().map(Ends::error),
            );
            outcome.map_err(|ends| ends.map(|error| places.restore(error).shifted(offset)))?;
        }
        // The last statement of a Query is complete only when its implicit block has committed.
        if count > 0 && self.served.session.is_in_implicit_block() {
            self.held_completion = self.channel.output.take_completion();
        }
        Ok(())
    }

    async fn run_whole(&mut self, call: Call<'_>) -> Step {
        let prepared = call.prepared;
        self.share_portal(prepared).await?;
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
        let Call { prepared, params, bound, is_last, row_count_max } = call;
        if prepared.ends_block() {
            self.portals.clear();
        } else if !is_last && !prepared.runs_alone() || self.may_fail_after_commit(prepared, bound) {
            self.served.session.begin_implicit_block(self.served.host.now());
        }
        if self.close_portal_by_name(prepared)? {
            return Ok(None);
        }
        self.set_results_aside().await;
        if prepared.is_copy_in() {
            self.served.host.pace(&self.served.session, prepared).await?;
            return Box::pin(self.copy_in(prepared)).await.map(|()| None);
        }
        if prepared.is_copy_out() {
            self.served.host.pace(&self.served.session, prepared).await?;
            return Box::pin(self.copy_out(prepared)).await.map(|()| None);
        }
        let answer = match bound {
            Some(bound) => self.run_described(prepared, params, bound, row_count_max).await,
            None => self.served.execute_here(Request::new(prepared, params)).await,
        };
        if let Ok(Answer::Written(tag)) = answer {
            self.channel.output.command_complete(tag);
            return Ok(None);
        }
        self.send_notices();
        self.refresh_settings();
        match answer?.into_execution() {
            Execution::Done(tag) => {
                self.close_portals_after(prepared);
                self.complete(prepared, &tag);
                Ok(None)
            }
            Execution::Rows(rows) => {
                // It may have ended its own session. If it has committed something, the client must hear that first.
                self.check_not_ended()
                    .or_else(|ends| if prepared.may_write() { Ok(()) } else { Err(ends) })?;
                bound.map_or(Ok(()), |(described, _)| described.check_fields(rows.fields()))?;
                Ok(Some(Box::new(Cursor::new(rows))))
            }
        }
    }

    /// Whether a statement may write, and then return a value that the client's encoding or the binary format cannot hold. It gets an
    /// implicit block, which commits only after its rows are encoded.
    fn may_fail_after_commit(&self, prepared: &Prepared, bound: Option<(&Arc<Described>, &Formats)>) -> bool {
        let is_fallible = |ty: SqlType| {
            matches!(
                ty.element().unwrap_or(ty),
                SqlType::Reg(_) | SqlType::TextBacked(_) | SqlType::Record(_)
            )
        };
        let has_fallible_binary = |(described, formats): (&Arc<Described>, &Formats)| {
            let mut fields = described.description.fields.iter().flatten().enumerate();
            !matches!(formats, Formats::All(0))
                && fields.any(|(index, it)| is_fallible(it.ty) && formats.is_binary(index))
        };
        (self.settings.charset != Charset::Utf8
            || prepared.is_copy_out()
            || bound.is_some_and(has_fallible_binary))
            && prepared.may_write_and_give_rows()
    }

    /// Runs a statement of the extended protocol. The rows of the fast path go straight into the
    /// output buffer.
    async fn run_described(
        &mut self,
        prepared: &Arc<Prepared>,
        params: Vec<Datum>,
        (described, formats): (&Arc<Described>, &Formats),
        row_count_max: Option<u64>,
    ) -> Result<Answer> {
        let fields = described.description.fields.as_deref().unwrap_or_default();
        let layout = RowLayout { fields, formats, settings: self.settings.format };
        let output = &mut self.channel.output;
        let start = output.bytes.len();
        let write_rows = &mut |rows: &RowSet<'_>| {
            // A portal that reaches its limit is suspended.
            let is_whole = rows.fields().is_none()
                || rows.is_point()
                || row_count_max.is_none_or(|it| (rows.row_count() as u64) < it);
            is_whole
                && rows
                    .rows()
                    .all(|row| output.data_row(layout, |index| row.value(index).map(Datum::from)).is_ok())
        };
        let direct = Some(DirectOutput { described, write_rows });
        let answer = self.served.execute_here(Request { direct, ..Request::new(prepared, params) }).await;
        if !matches!(answer, Ok(Answer::Written(_))) {
            output.bytes.truncate(start);
        }
        answer
    }

    /// Sends what routines have raised.
    pub(super) fn send_notices(&mut self) {
        for notice in self.served.session.take_notices() {
            self.channel.output.report(Severity::Notice(notice.severity), &notice.report);
        }
    }

    /// Sends a statement's notices, and CommandComplete.
    pub(super) fn complete(&mut self, prepared: &Prepared, tag: &Tag) {
        self.send_notices();
        for notice in tag.notices().filter(|it| self.settings.sends(it.severity)) {
            self.channel.output.report(Severity::Notice(notice.severity), &notice.report);
        }
        match tag.command {
            // The engine has one kind of change for tables and materialized views.
            "" | "DROP TABLE" => {
                self.channel.output.command_complete(command_of_text(&prepared.normal_text()))
            }
            _ => self.channel.output.command_complete(tag),
        }
    }
}

/// The tag of a definition that had nothing to do, for which the engine has none: its verb and the kind of
/// its object.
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
