//! The result of a statement: rows, or a command tag.

use crate::state::database::DatabaseState;
use crate::state::result_cache::fill::Fill;
use crate::state::session::{SessionHandle, StateSlot};
use crate::state::statement_log::StatementRun;
use crate::statement::spool::SpoolReader;
use arrow_array::{ArrayRef, StringArray};
use orrery_base::SqlState;
use orrery_base::sim_hooks::SimHooks;
use orrery_base::task::{Cancel, Task};
use orrery_base::{Cx, Result};
use orrery_exec::spool::{Spool, SpoolWriter};
use orrery_exec::{Batch, Query};
use orrery_plan::Field;
use orrery_sql::copy::CopyOut;
use orrery_store::Txn;
use orrery_types::SqlType;
use orrery_types::notice::{Notice, Severity};
use orrery_types::text::FormatSettings;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

/// The outcome of a statement.
#[allow(clippy::large_enum_variant, reason = "a box would cost each query an allocation")]
pub enum Execution {
    /// The statement returns rows, which are computed on demand.
    Rows(Rows),
    /// The statement has finished and returns no rows.
    Done(Tag),
}

impl Execution {
    pub(crate) fn with_fill(mut self, fill: Option<Box<Fill>>) -> Self {
        if let (Execution::Rows(rows), Some(fill)) = (&mut self, fill) {
            rows.fill = Some(fill);
        }
        self
    }
}

/// PostgreSQL's command tag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tag {
    /// `INSERT`, `CREATE TABLE`, …
    pub command: &'static str,
    /// Rows concerned, where the command counts them.
    pub row_count: Option<u64>,
    /// A notice for the user, for example that IF EXISTS found nothing.
    pub notice: Option<String>,
}

impl Tag {
    /// The lines of [`Tag::notice`], each with its severity and code.
    pub fn notices(&self) -> impl Iterator<Item = Notice> {
        self.notice.iter().flat_map(|it| it.lines()).map(|line| {
            let warning = line.strip_prefix(orrery_base::WARNING_PREFIX);
            let (severity, code) = match self.command {
                _ if warning.is_some() => (Severity::Warning, SqlState::WARNING),
                "BEGIN" => (Severity::Warning, SqlState::ACTIVE_SQL_TRANSACTION),
                "COMMIT" | "ROLLBACK" | "SET" | "SET CONSTRAINTS" => {
                    (Severity::Warning, SqlState::NO_ACTIVE_SQL_TRANSACTION)
                }
                _ => (Severity::Notice, SqlState::SUCCESSFUL_COMPLETION),
            };
            Notice { severity, report: orrery_base::Error::new(code, warning.unwrap_or(line)) }
        })
    }

    pub(crate) fn command(command: &'static str) -> Self {
        Tag { command, row_count: None, notice: None }
    }

    pub(crate) fn rows(command: &'static str, row_count: u64) -> Self {
        Tag { command, row_count: Some(row_count), notice: None }
    }
}

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.row_count {
            Some(count) if self.command == "INSERT" => write!(f, "INSERT 0 {count}"),
            Some(count) => write!(f, "{} {count}", self.command),
            None => f.write_str(self.command),
        }
    }
}

/// A streaming result. Dropping it ends the statement.
pub struct Rows {
    fields: Vec<Field>,
    /// The command tag, for example that of `INSERT … RETURNING`.
    tag: Tag,
    source: Option<Source>,
    row_count: u64,
    link: Link,
    /// The encoder, if the rows are the source of COPY … TO STDOUT.
    copy: Option<Box<CopyOut>>,
    /// Keeps the rows for the result cache.
    fill: Option<Box<Fill>>,
}

enum Source {
    Query(Box<Query>),
    Batches(VecDeque<Batch>),
    Spooled(Box<SpoolReader>),
}

/// What a result keeps of the session it came from.
pub(crate) struct Link {
    pub(crate) db: Arc<DatabaseState>,
    pub(crate) cancel: Cancel,
    /// The implicit transaction that ends with the rows, or the explicit one that they keep alive.
    pub(crate) txn: Option<Arc<Txn>>,
    /// The slot through which an error fails the transaction block, and a token that tells the block that a
    /// result is open.
    pub(crate) explicit: Option<(StateSlot, Arc<()>)>,
    pub(crate) deadline: Option<u64>,
    /// The settings for formatting values as text.
    pub(crate) format: FormatSettings,
    /// Where its rows are counted.
    pub(crate) run: Option<Arc<StatementRun>>,
}

impl Link {
    /// For results that read nothing any more.
    pub(crate) fn detached(session: &SessionHandle, format: FormatSettings) -> Link {
        let (db, cancel) = (session.db.clone(), session.cancel().clone());
        Link { db, cancel, txn: None, explicit: None, deadline: None, format, run: None }
    }
}

impl Rows {
    pub(crate) fn of_query(query: Query, fields: Vec<Field>, link: Link) -> Self {
        let source = Some(Source::Query(Box::new(query)));
        Rows { fields, tag: Tag::rows("SELECT", 0), source, row_count: 0, link, copy: None, fill: None }
    }

    pub(crate) fn with_copy(self, copy: CopyOut) -> Self {
        Rows { copy: Some(Box::new(copy)), ..self }
    }

    pub(crate) fn take_copy(&mut self) -> Option<CopyOut> {
        self.copy.take().map(|it| *it)
    }

    pub(crate) fn hooks_and_cancel(&self) -> (Arc<SimHooks>, Cancel) {
        (self.link.db.hooks.clone(), self.link.cancel.clone())
    }

    /// The statement's deadline.
    pub(crate) fn deadline(&self) -> Option<u64> {
        self.link.deadline
    }

    pub(crate) fn of_batches(batches: Vec<Batch>, fields: Vec<Field>, tag: Tag, link: Link) -> Self {
        Rows {
            fields,
            tag,
            source: Some(Source::Batches(batches.into())),
            row_count: 0,
            link,
            copy: None,
            fill: None,
        }
    }

    /// All rows of a SELECT.
    pub(crate) fn of_spool(spool: Spool, fields: Vec<Field>, link: Link) -> Self {
        let tag = Tag::rows("SELECT", 0);
        match spool.batches_in_memory() {
            Some(batches) => Rows::of_batches(batches, fields, tag, link),
            None => Rows::of_spool_reader(SpoolReader::whole(spool, None), fields, tag, link),
        }
    }

    pub(crate) fn of_spool_reader(reader: SpoolReader, fields: Vec<Field>, tag: Tag, link: Link) -> Self {
        Rows {
            fields,
            tag,
            source: Some(Source::Spooled(Box::new(reader))),
            row_count: 0,
            link,
            copy: None,
            fill: None,
        }
    }

    /// One text column.
    pub(crate) fn of_lines(name: &str, lines: Vec<String>, command: &'static str, link: Link) -> Self {
        let row_count = lines.len();
        let column: ArrayRef = Arc::new(StringArray::from(lines));
        let fields = vec![Field { name: name.to_owned(), ty: SqlType::Text }];
        let batch = Batch { columns: vec![column], row_count };
        Rows::of_batches(vec![batch], fields, Tag::command(command), link)
    }

    /// Marks the text columns as JSON.
    pub(crate) fn into_json(mut self) -> Self {
        self.fields.iter_mut().for_each(|field| field.ty = SqlType::Json);
        self
    }

    /// Counts the rows in this statement's statistics.
    pub(crate) fn count_in(&mut self, run: Arc<StatementRun>) {
        run.set_being_read(matches!(self.source, Some(Source::Query(_))));
        self.link.run = Some(run);
    }

    /// The columns.
    pub fn fields(&self) -> &[Field] {
        &self.fields
    }

    /// The settings for formatting values as text, as they were when the statement began.
    pub fn format(&self) -> FormatSettings {
        self.link.format
    }

    /// The command tag; its count is right once `next` gave `None`.
    pub fn tag(&self) -> Tag {
        let mut tag = self.tag.clone();
        if tag.command == "SELECT" {
            tag.row_count = Some(self.row_count);
        }
        tag
    }

    /// How many rows are left of a statement that has run to its end.
    pub(crate) fn buffered_count(&self) -> u64 {
        match &self.source {
            Some(Source::Batches(batches)) => batches.iter().map(|it| it.row_count as u64).sum(),
            Some(Source::Spooled(reader)) => reader.count,
            _ => 0,
        }
    }

    /// Whether this is a finished SELECT with at most one row.
    pub fn is_one_row_at_hand(&self) -> bool {
        let Some(Source::Batches(batches)) = &self.source else { return false };
        self.tag == Tag::rows("SELECT", 0) && batches.len() <= 1 && batches.iter().all(|it| it.row_count == 1)
    }

    /// Resumes after a pause: clears a cancellation that arrived meanwhile and sets a new deadline.
    pub fn resume(&mut self, deadline: Option<u64>) {
        self.link.cancel.reset();
        self.link.deadline = deadline;
    }

    /// The next batch; `None` at the end. After an error there is nothing more. The task borrows nothing: it
    /// may be dropped, which ends the statement.
    pub fn next_batch(mut self) -> Task<Result<(Rows, Option<Batch>)>> {
        let (hooks, cancel) = (self.link.db.hooks.clone(), self.link.cancel.clone());
        let deadline = self.link.deadline;
        let task = Task::with_cancel(hooks, cancel, move |cx| async move {
            if let Some(run) = &self.link.run {
                run.measure(&cx);
            }
            let batch = self.pull(&cx).await?;
            Ok((self, batch))
        });
        task.cx().set_deadline(deadline);
        task
    }

    /// Whether they still read from their transaction, which runs no other statement meanwhile.
    pub fn is_reading(&self) -> bool {
        matches!(self.source, Some(Source::Query(_)))
    }

    /// Another reader of the remaining rows, which are then still all to come. `None` while they [read](Rows::is_reading).
    pub fn preview(&self) -> Option<Rows> {
        let source = match &self.source {
            Some(Source::Query(_)) => return None,
            Some(Source::Batches(batches)) => Source::Batches(batches.clone()),
            Some(Source::Spooled(reader)) => Source::Spooled(reader.clone()),
            None => Source::Batches(VecDeque::new()),
        };
        let Link { db, cancel, deadline, format, .. } = &self.link;
        let link = Link {
            db: db.clone(),
            cancel: cancel.clone(),
            txn: None,
            explicit: None,
            deadline: *deadline,
            format: *format,
            run: None,
        };
        Some(Rows {
            source: Some(source),
            ..Rows::of_batches(Vec::new(), self.fields.clone(), self.tag.clone(), link)
        })
    }

    /// Implements [`crate::Session::set_aside`].
    pub(crate) fn set_aside(mut self, spool: Result<SpoolWriter>) -> Task<Result<Rows>> {
        let ((hooks, cancel), deadline) = (self.hooks_and_cancel(), self.link.deadline);

        let task = Task::with_cancel(hooks, cancel, move |cx| async move {
            if self.is_reading() {
                self.read_into(&cx, spool?).await?;
            }
            Ok(self)
        });
        task.cx().set_deadline(deadline);
        task
    }

    pub(crate) async fn read_into(&mut self, cx: &Cx, mut spool: SpoolWriter) -> Result<()> {
        if let Some(run) = &self.link.run {
            run.measure(cx);
        }
        let given_count = self.row_count;
        let error = loop {
            match self.pull(cx).await {
                Ok(Some(batch)) => spool.push(cx, batch).await?,
                end => break end.err(),
            }
        };
        (self.link.run, self.link.txn, self.link.explicit) = (None, None, None);
        let reader = SpoolReader::whole(spool.finish(cx).await?, error);
        (self.source, self.row_count) = (Some(Source::Spooled(Box::new(reader))), given_count);
        Ok(())
    }

    /// Like [`Rows::next_batch`], within the caller's task.
    pub(crate) async fn pull(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let batch = match &mut self.source {
            None => None,
            Some(Source::Batches(batches)) => batches.pop_front(),
            Some(Source::Spooled(reader)) => reader.next(cx).await?,
            Some(Source::Query(query)) => match query.next(cx).await {
                Ok(batch) => batch,
                Err(error) => {
                    if let Some(run) = &self.link.run {
                        run.failed();
                    }
                    self.source = None;
                    self.link.db.empty_temp_trash(cx);
                    if let Some((slot, _)) = &self.link.explicit {
                        slot.fail_transaction();
                    }
                    return Err(match &self.link.run {
                        Some(run) => run.placed(error),
                        None => error,
                    });
                }
            },
        };
        if let (Some(fill), Some(run)) = (Fill::push(&mut self.fill, batch.as_ref()), &self.link.run) {
            run.fill.get_or_init(|| fill);
        }
        match &batch {
            Some(batch) => {
                self.row_count += batch.row_count as u64;
                if let Some(run) = &self.link.run {
                    run.rows(batch.row_count as u64);
                }
            }
            None => {
                if let Some(run) = self.link.run.take() {
                    run.set_being_read(false);
                }
                // The end: an implicit transaction that only read has nothing to commit.
                self.source = None;
                self.link.txn = None;
                self.link.explicit = None;
                self.link.db.empty_temp_trash(cx);
            }
        }
        Ok(batch)
    }
}
