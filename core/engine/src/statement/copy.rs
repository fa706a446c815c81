//! COPY FROM a file or the client, and COPY TO a file or the client.

use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::session::{SessionHandle, StateGuard};
use crate::state::statement_log::StatementRun;
use crate::state::transaction::Scope;
use crate::statement::bind;
use crate::statement::copy_files::{Reader, Writer};
use crate::statement::errors::shown_error;
use crate::statement::privileges::redacted;
use crate::statement::result::{Execution, Rows, Tag};
use crate::statement::run::{self, Running};
use orrery_base::kv::{Savepoint, Transaction};
use orrery_base::task::Task;
use orrery_base::{AlignedBuf, Cx, Error, Result, SqlState};
use orrery_exec::ExecContext;
use orrery_plan::external::{has_parquet_name, starts_as_parquet};
use orrery_sql::bind::{Bound, Control, CopyFrom, CopyParquet, CopyTo};
use orrery_sql::copy::{self, CopyData};
use std::sync::Arc;

/// Bytes gathered before they are written to a file.
const WRITE_BYTES: usize = 256 << 10;

/// COPY table FROM 'file'.
pub(crate) async fn from_file(
    running: &mut Running<'_>,
    copy: &CopyFrom,
    ready: &Ready,
) -> Result<Execution> {
    let Some(name) = &copy.file else {
        let message = "COPY FROM STDIN needs a client that sends the data";
        return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint("Use COPY FROM 'file'."));
    };
    let cx = running.cx;
    running.state.settings.sandbox.check_file_access()?;
    let Some(TextFile { mut file, head }) = open_text(running, name, copy.format.parquet.as_ref()).await?
    else {
        let options = copy.format.parquet.as_ref().map(CopyParquet::options).unwrap_or_default();
        return Box::pin(super::copy_parquet::from_files(running, copy, ready, name, options)).await;
    };
    // An empty file is the text of no rows, but also what a failed export to Parquet may leave.
    let notice = (head.is_empty() && copy.format.parquet.is_some())
        .then(|| format!("file \"{name}\" is empty, and so not a Parquet file"));
    let context = running.context(&ready.catalog, &[], &[]).inspect_err(|_| file.close(cx))?;
    let mut into = copy::CopyIn::new(
        copy.clone(),
        context.clone(),
        ready.catalog.clone(),
        running.state.settings.charset,
    );
    let load = async {
        let mut chunk = head;
        while !chunk.is_empty() {
            into.write(cx, &chunk).await?;
            chunk = file.read(cx).await?;
        }
        into.finish(cx).await
    };
    let outcome = running.serve_calls(&context, Box::pin(load)).await;
    file.close(cx);
    Ok(Execution::Done(Tag { notice: notice.or_else(|| into.notices()), ..Tag::rows("COPY", outcome?) }))
}

/// An open file in one of PostgreSQL's formats.
struct TextFile {
    file: Reader,
    /// The bytes that are read already.
    head: AlignedBuf,
}

/// Opens the file of a COPY FROM, or returns `None` if it is for the Parquet reader.
async fn open_text(
    running: &mut Running<'_>,
    name: &str,
    parquet: Option<&CopyParquet>,
) -> Result<Option<TextFile>> {
    let cx = running.cx;
    let text = async {
        let mut file = Reader::open(running, name).await?;
        let head = file.read(cx).await.inspect_err(|_| file.close(cx))?;
        Ok(TextFile { file, head })
    };
    match parquet {
        None => text.await.map(Some),
        Some(CopyParquet::Requested(_)) => Ok(None),
        Some(CopyParquet::ByName) => match text.await {
            Ok(text) if starts_as_parquet(&text.head) => {
                text.file.close(cx);
                Ok(None)
            }
            Ok(text) => Ok(Some(text)),
            // The name may be a pattern. If it is not, the Parquet reader meets the same error and reports it.
            Err(_) => Ok(None),
        },
    }
}

/// The error for a statement that is not the expected kind of COPY.
pub(crate) fn not_a(what: &str) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, format!("the statement is not {what}"))
}

/// Runs COPY … TO. If `takes` is set, the client reads the data, and the result holds the rows for
/// [`CopyOut`] to encode.
pub(crate) async fn to(
    running: &mut Running<'_>,
    copy: &CopyTo,
    ready: &Ready,
    takes: bool,
) -> Result<Execution> {
    let source = Arc::new(Prepared::new(copy.source.clone(), Vec::new()));
    let charset = running.state.settings.charset;
    // The binary format is that of the columns' own types.
    running.scope.settings.keeps_types = copy.format.binary;
    let none = || Params::NONE;
    let no_rows = || Error::internal("a COPY of what gives no rows");
    let encoder_for = |rows: &Rows| {
        copy::CopyOut::new(copy.format.clone(), rows.fields(), rows.format(), charset, ready.catalog.clone())
    };
    let Some(name) = &copy.file else {
        if !takes {
            let message = "COPY TO STDOUT needs a client that takes the data";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint("Use COPY TO 'file'."));
        }
        // The recursion is one level deep, because the source is a query or DML.
        let Execution::Rows(rows) = Box::pin(running.prepared(&source, none())).await? else {
            return Err(no_rows());
        };
        crate::state::prepared::check_column_count(rows.fields().len())?;
        let out = encoder_for(&rows)?;
        return Ok(Execution::Rows(rows.with_copy(out)));
    };
    if takes {
        return Err(not_a("COPY … TO STDOUT"));
    }
    running.state.settings.sandbox.check_file_access()?;
    // An autocommit statement commits only after the file is written.
    let mut whole = Running { is_implicit: false, ..running.reborrow() };
    let Execution::Rows(mut rows) = Box::pin(whole.prepared(&source, none())).await? else {
        return Err(no_rows());
    };
    let mut out = encoder_for(&rows)?;
    let mut parquet = match &copy.format.parquet {
        Some(parquet) => {
            Some(running.scope.settings.files.files()?.parquet_encoder(rows.fields(), parquet.options())?)
        }
        None => None,
    };
    if source.reads_file(name) {
        let message = format!("cannot write file \"{name}\", because the query reads it");
        return Err(Error::new(SqlState::OBJECT_IN_USE, message));
    }
    let cx = running.cx;
    let spool = super::spool::writer(running.state, &running.session.db);
    let mut file = Writer::open(running, name).await?;
    let outcome = async {
        let mut surveyed = match parquet.as_mut().filter(|encoder| encoder.needs_survey()) {
            Some(encoder) => {
                Some(Box::pin(super::copy_parquet::survey(cx, &mut rows, &mut **encoder, spool)).await?)
            }
            None => None,
        };
        let (mut row_count, mut data) = (0, CopyData::default());
        loop {
            let batch = match &mut surveyed {
                Some(spooled) => {
                    cx.yield_now().await;
                    cx.check_cancel()?;
                    spooled.next(cx).await?
                }
                None => rows.pull(cx).await?,
            };
            row_count += batch.as_ref().map_or(0, |batch| batch.row_count as u64);
            match &mut parquet {
                Some(encoder) => data.bytes.extend(encoder.encode(batch.as_ref())?),
                None => out.write(batch.as_ref(), &mut data)?,
            }
            if data.bytes.len() >= WRITE_BYTES || batch.is_none() && !data.bytes.is_empty() {
                file.write(cx, &std::mem::take(&mut data).bytes).await?;
            }
            if batch.is_none() {
                return Ok::<u64, Error>(row_count);
            }
        }
    }
    .await;
    let row_count = match outcome {
        Ok(row_count) => file.finish(cx).await.map(|()| row_count)?,
        Err(error) => {
            file.abandon(cx).await;
            return Err(error);
        }
    };
    let notice = match parquet {
        Some(encoder) => Some(encoder.notices().join("\n")).filter(|text| !text.is_empty()),
        None => misleading_name(name),
    };
    Ok(Execution::Done(Tag { notice, ..Tag::rows("COPY", row_count) }))
}

/// The notice for a file in one of PostgreSQL's formats whose name promises another.
fn misleading_name(name: &str) -> Option<String> {
    if has_parquet_name(name) {
        return Some(format!(
            "file \"{name}\" was not written as Parquet, because the options choose another format"
        ));
    }
    let (_, extension) = name.rsplit_once('.')?;
    let promise = match extension.to_ascii_lowercase().as_str() {
        "json" | "jsonl" | "ndjson" => "converted to JSON",
        "gz" | "zst" => "compressed",
        "xlsx" => "written as a workbook",
        "arrow" | "feather" => "written as Arrow",
        _ => return None,
    };
    Some(format!("file \"{name}\" was not {promise}: COPY writes the formats text, csv, binary and parquet"))
}

/// What a client is told before the data of a COPY.
#[derive(Clone, Copy, Debug)]
pub struct CopyLayout {
    pub is_binary: bool,
    pub column_count: usize,
}

/// `COPY … TO STDOUT` under way. Dropping it ends it.
pub struct CopyOut {
    rows: Rows,
    out: copy::CopyOut,
    row_count: u64,
    has_ended: bool,
}

impl CopyOut {
    pub(crate) fn of(execution: Execution) -> Result<CopyOut> {
        let Execution::Rows(mut rows) = execution else { return Err(not_a("COPY … TO STDOUT")) };
        let out = rows.take_copy().ok_or_else(|| not_a("COPY … TO STDOUT"))?;
        Ok(CopyOut { rows, out, row_count: 0, has_ended: false })
    }

    pub fn layout(&self) -> CopyLayout {
        CopyLayout { is_binary: self.out.is_binary(), column_count: self.rows.fields().len() }
    }

    /// Returns the next whole rows as bytes, or `None` at the end. Nothing follows an error. Dropping the
    /// task ends the COPY.
    pub fn next(mut self) -> Task<Result<(CopyOut, Option<CopyData>)>> {
        let (hooks, cancel) = self.rows.hooks_and_cancel();
        let deadline = self.rows.deadline();
        let task = Task::with_cancel(hooks, cancel, move |cx| async move {
            let mut data = CopyData::default();
            while data.ends.is_empty() && !self.has_ended {
                let batch = self.rows.pull(&cx).await?;
                self.row_count += batch.as_ref().map_or(0, |batch| batch.row_count as u64);
                self.has_ended = batch.is_none();
                self.out.write(batch.as_ref(), &mut data)?;
            }
            Ok((self, (!data.ends.is_empty()).then_some(data)))
        });
        task.cx().set_deadline(deadline);
        task
    }

    /// The command tag, right once `next` gave `None`.
    pub fn tag(&self) -> Tag {
        Tag::rows("COPY", self.row_count)
    }
}

enum Step<'a> {
    Write(&'a [u8]),
    Flush,
    Finish,
}

/// `COPY table FROM STDIN` under way. Dropping it unfinished undoes it.
pub struct CopyIn {
    session: SessionHandle,
    state: StateGuard,
    scope: Scope,
    start: Savepoint,
    into: Option<copy::CopyIn>,
    context: ExecContext,
    is_implicit: bool,
    layout: CopyLayout,

    /// While it lives, the session shows as active.
    run: Arc<StatementRun>,
}

impl CopyIn {
    pub(crate) async fn begin(session: &SessionHandle, cx: &Cx, prepared: &Arc<Prepared>) -> Result<CopyIn> {
        CopyIn::try_begin(session, cx, prepared)
            .await
            .map_err(|error| shown_error(error).shifted(prepared.offset_chars()))
    }

    async fn try_begin(session: &SessionHandle, cx: &Cx, prepared: &Arc<Prepared>) -> Result<CopyIn> {
        let mut state = session.slot.take()?;
        if state.explicit.as_ref().is_some_and(|explicit| explicit.failed) {
            return Err(run::failed_transaction());
        }
        if let Err(error) = run::refuse_open_rows(&state) {
            state.mark_succeeded();
            return Err(error);
        }
        let is_implicit = state.explicit.is_none();
        let _admitted = super::hooks::ClientStatement::admit(session, cx, prepared, &mut state).await?;
        let run = session.db.statements.begin(prepared, cx.now());
        state.activity.begin(prepared, &run, cx.now());
        let mut scope = run::scope(session, cx, &mut state)?;
        let start = scope.txn.savepoint();
        let ready = bind::prepare_to_run(&session.db, cx, &mut scope, prepared, &Params::NONE).await;
        let ready = ready.inspect_err(|error| scope.end_audit(Err(error)))?;
        let Bound::Control(Control::Copy(copy @ CopyFrom { file: None, .. })) = &*ready.bound else {
            return Err(not_a("COPY … FROM STDIN"));
        };
        let mut running =
            Running { session, cx, state: &mut state, scope: &mut scope, deadline: None, is_implicit };
        running.prepare_for_triggers(&ready.bound);
        let context = running.context(&ready.catalog, &[], &[])?;
        let into = Some(copy::CopyIn::new(
            copy.clone(),
            context.clone(),
            ready.catalog.clone(),
            state.settings.charset,
        ));
        let layout = CopyLayout { is_binary: copy.format.binary, column_count: copy.columns.len() };
        Ok(CopyIn { session: session.clone(), state, scope, start, into, context, is_implicit, layout, run })
    }

    pub fn layout(&self) -> CopyLayout {
        self.layout
    }

    /// Feeds bytes, which may be split anywhere. An error ends the COPY and undoes it.
    pub fn write(mut self, bytes: Vec<u8>) -> Task<Result<CopyIn>> {
        let (hooks, cancel) = (self.session.db.hooks.clone(), self.session.cancel().clone());
        Task::with_cancel(hooks, cancel, move |cx| async move {
            self.step(&cx, Step::Write(&bytes)).await?;
            Ok(self)
        })
    }

    /// Inserts the rows that have arrived, so that a slow sender hears of a bad one. Errors: as [`CopyIn::write`].
    pub fn flush(mut self) -> Task<Result<CopyIn>> {
        let (hooks, cancel) = (self.session.db.hooks.clone(), self.session.cancel().clone());
        Task::with_cancel(hooks, cancel, move |cx| async move {
            self.step(&cx, Step::Flush).await?;
            Ok(self)
        })
    }

    /// Finishes the COPY, and commits it outside a transaction block.
    pub fn finish(mut self) -> Task<Result<Tag>> {
        let (hooks, cancel) = (self.session.db.hooks.clone(), self.session.cancel().clone());
        Task::with_cancel(hooks, cancel, move |cx| async move {
            let count = self.step(&cx, Step::Finish).await?;
            let notice = self.into.take().and_then(|into| into.notices());
            match self.state.explicit.as_mut().filter(|_| !self.is_implicit) {
                Some(explicit) => explicit.own = self.scope.own.clone(),
                None => {
                    let (session, state, scope) = (&self.session, &mut self.state, &mut self.scope);
                    let mut running =
                        Running { session, cx: &cx, state, scope, deadline: None, is_implicit: true };
                    running.autocommit().await.inspect_err(|error| self.scope.end_audit(Err(error)))?;
                }
            }
            self.state.mark_succeeded();
            self.run.rows(count);
            self.scope.end_audit(Ok(Some(count)));
            Ok(Tag { notice, ..Tag::rows("COPY", count) })
        })
    }

    /// Returns the number of rows after the last step.
    async fn step(&mut self, cx: &Cx, step: Step<'_>) -> Result<u64> {
        let into = self.into.as_mut().ok_or_else(|| Error::internal("a COPY was used after its end"))?;
        let work = Box::pin(async {
            match step {
                Step::Write(bytes) => into.write(cx, bytes).await.map(|()| 0),
                Step::Flush => into.flush(cx).await.map(|()| 0),
                Step::Finish => into.finish(cx).await,
            }
        });
        let (session, state, scope) = (&self.session, &mut self.state, &mut self.scope);
        let mut running =
            Running { session, cx, state, scope, deadline: None, is_implicit: self.is_implicit };
        running
            .serve_calls(&self.context, work)
            .await
            .inspect_err(|error| self.scope.end_audit(Err(error)))
            .map_err(|error| self.shown(error))
    }

    fn shown(&self, error: Error) -> Error {
        shown_error(redacted(&self.scope.own, error))
    }

    fn undo(&mut self) {
        if self.state.has_statement_block() {
            self.state.roll_back_block();
        } else if self.state.explicit.is_some() {
            self.scope.txn.rollback_to(self.start);
        } else {
            self.scope.txn.rollback();
        }
    }
}

impl Drop for CopyIn {
    fn drop(&mut self) {
        let has_failed = self.into.take().is_some();
        if has_failed {
            self.run.failed();
            self.undo();
        }
        self.state
            .activity
            .end(self.state.explicit.as_ref().map(|_| has_failed), &self.state.settings.application_name);
    }
}
