//! The statement runner that the bindings, the wire protocol, attached processes and HTTP share. It picks the
//! cheapest path for a statement and drives that path's tasks on a [`TaskRunner`]; the protocol only encodes
//! the result.
//!
//! The functions are generic, and their futures live on the caller's stack, so a point read whose pages are
//! cached creates no task, box or other allocation.

use crate::session::Session;
use crate::state::described::Described;
use crate::state::params::Params;
use crate::state::prepared::Prepared;
use crate::state::settings::Settings;
use crate::statement::point::{self, Clock, PointStep};
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::run;
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Error, Result};
use orrery_exec::Batch;
use orrery_exec::point::PointRow;
use orrery_parse::ast::DatabaseCommand;
use orrery_plan::Field;
use orrery_types::columns::array_of;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// Drives the engine's tasks for one session: on a server's runtime, on the calling thread, or inside another
/// task.
pub trait TaskRunner {
    /// Whether [`TaskRunner::now`] advances between two calls, so that point statements can be timed.
    const HAS_RUNNING_CLOCK: bool = true;

    /// The wall clock.
    fn now(&self) -> Micros;

    /// Drives a task to its result.
    fn run<T: Send>(&mut self, task: Task<T>) -> impl Future<Output = T> + Send;

    /// Drives the commit of an autocommit write on the point path.
    fn commit(&mut self, task: Task<Result<()>>) -> impl Future<Output = Result<()>> + Send {
        self.run(task)
    }

    /// Drives a task that loads one page for the point path.
    fn load_page(&mut self, task: Task<Result<()>>) -> impl Future<Output = Result<()>> + Send {
        self.run(task)
    }
}

/// What a client's session needs from its server, whatever the protocol.
pub trait Host: TaskRunner + Send {
    fn sleep(&self, micros: u64) -> BoxFuture<'static, ()>;

    /// [`Host::sleep`], for use while the host is borrowed.
    fn timer(&self) -> Box<dyn Fn(u64) -> BoxFuture<'static, ()> + Send + Sync> {
        Box::new(|_| Box::pin(std::future::pending()))
    }

    /// Waits for an admission permit. The session keeps it until [`Host::release`], which is called when the
    /// session is idle outside a transaction. `text` is the statement that waits, if it is known. Errors: 53400, 57014.
    fn admit(&mut self, session: &Session, text: &[u8]) -> impl Future<Output = Result<()>> + Send;

    fn release(&mut self);

    /// Creates, drops or renames a database, if the session has the privilege.
    fn manage<'a>(
        &'a mut self,
        session: &'a Session,
        command: &'a DatabaseCommand,
    ) -> BoxFuture<'a, Result<Tag>>;

    /// Reports a finished statement that began at `begun`, for metrics and the slow-statement log.
    fn observe(&mut self, statement: &Prepared, begun: Micros, settings: &Settings, error: Option<&Error>);
}

/// One execution of a statement.
pub struct Request<'a> {
    pub prepared: &'a Arc<Prepared>,
    pub params: Vec<Datum>,
    /// Set if the client already knows the statement's columns, so that a row can go from its page straight
    /// to the client.
    pub direct: Option<DirectOutput<'a>>,
    /// The client asked to cancel the statement before it started.
    pub is_cancelled: bool,
}

impl<'a> Request<'a> {
    /// A request whose result comes back as an [`Execution`].
    pub fn new(prepared: &'a Arc<Prepared>, params: Vec<Datum>) -> Self {
        Request { prepared, params, direct: None, is_cancelled: false }
    }
}

/// Where the row of a described point statement is written.
pub struct DirectOutput<'a> {
    /// What the client was told. The request's parameters have these types.
    pub described: &'a Arc<Described>,
    /// Encodes the row and returns whether it could. Unless the answer is [`Answer::Written`], the caller
    /// must discard the output.
    pub write_row: &'a mut (dyn FnMut(&PointRow<'_>) -> bool + Send),
}

/// The result of a [`Request`].
pub enum Answer {
    /// The point path ran the statement, and its row, if any, went to the [`DirectOutput`].
    Written(Tag),
    Executed(Execution),
}

impl Answer {
    /// The result of a request without a [`DirectOutput`].
    pub fn into_execution(self) -> Execution {
        match self {
            Answer::Written(tag) => Execution::Done(tag),
            Answer::Executed(execution) => execution,
        }
    }
}

impl Session {
    /// Runs a statement for a server's client: CREATE DATABASE and DROP DATABASE on the host, a described
    /// point statement without a task, and anything else as [`Session::execute`] does. Errors: those of the
    /// statement; 0A000 if its columns differ from the described ones. An error fails an open transaction
    /// block.
    pub async fn run(&self, host: &mut impl Host, request: Request<'_>) -> Result<Answer> {
        let Request { prepared, params, direct, is_cancelled } = request;
        if let Some(command) = self.database_command(prepared).inspect_err(|_| self.fail_transaction())? {
            return Ok(Answer::Executed(Execution::Done(host.manage(self, command).await?)));
        }
        let task = match direct {
            Some(mut direct) => match self.run_direct(host, prepared, &params, &mut direct).await? {
                Some(tag) => return Ok(Answer::Written(tag)),
                None => self.execute_described(direct.described, params),
            },
            None => self.execute(prepared, params),
        };
        // Creating the task cleared earlier cancellations.
        if is_cancelled {
            self.handle.cancel().cancel();
        }
        host.run(task).await.map(Answer::Executed)
    }

    /// Runs a statement on the point path, loading pages and committing as needed. `found` receives the row
    /// of a SELECT in place, at most once. Returns the row count, or `None` if nothing was done and the
    /// statement needs [`Session::execute`], which also raises its errors. Errors: those of the commit of an
    /// autocommit write.
    #[inline]
    pub async fn run_point<R: TaskRunner>(
        &self,
        runner: &mut R,
        prepared: &Arc<Prepared>,
        params: &[Datum],
        mut found: impl FnMut(&PointRow<'_>),
    ) -> Result<Option<u64>> {
        loop {
            let step = match R::HAS_RUNNING_CLOCK {
                true => self.point(prepared, params, &|| runner.now(), &mut found),
                false => {
                    point::attempt(&self.handle, prepared, params, Clock::Stopped(runner.now()), &mut found)
                }
            };
            match step {
                PointStep::Done(row_count) => return Ok(Some(row_count)),
                PointStep::Commit(row_count, commit) => {
                    return runner.commit(commit).await.map(|()| Some(row_count));
                }
                PointStep::Load(page) => {
                    // The general path reports what is wrong with the page.
                    if runner.load_page(page).await.is_err() {
                        return Ok(None);
                    }
                }
                PointStep::General => return Ok(None),
            }
        }
    }

    /// Returns a task that runs one statement. Parameters are cast to the types that the statement infers. An
    /// error leaves the database unchanged, and fails an open transaction block (25P02 until ROLLBACK).
    /// Dropping the task cancels the statement, up to the point of no return of its commit.
    pub fn execute(&self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> Task<Result<Execution>> {
        let prepared = prepared.clone();
        self.handle.task(move |handle, cx| async move {
            let session = Session { handle };
            match session.point_as_execution(&cx, &prepared, &params).await? {
                Some(execution) => Ok(execution),
                None => run::statement(&session.handle, &cx, &prepared, Params::One(params)).await,
            }
        })
    }

    /// Makes one attempt to run a point statement on the caller's thread, without waiting for anything.
    /// `found` receives the row of a SELECT in place, at most once. `now` is called when a transaction begins
    /// and around sampled statements.
    pub fn point(
        &self,
        prepared: &Arc<Prepared>,
        params: &[Datum],
        now: &dyn Fn() -> Micros,
        found: &mut dyn FnMut(&PointRow<'_>),
    ) -> PointStep {
        point::attempt(&self.handle, prepared, params, Clock::Running(now), found)
    }

    /// The columns of the row that the point path has just returned. [`Prepared::fields`] may differ, because
    /// another session may have planned the statement under a newer schema.
    pub fn point_fields(&self, prepared: &Arc<Prepared>) -> Option<Vec<Field>> {
        let state = self.handle.slot.borrow();
        let own = state.and_then(|state| state.points.fields(prepared).map(<[Field]>::to_vec));
        own.or_else(|| prepared.fields())
    }

    /// Runs a described statement on the point path. Returns `None` if the general path must run it: a SELECT
    /// is also repeated there if its row could not be written or its columns are not the described ones.
    async fn run_direct(
        &self,
        runner: &mut impl TaskRunner,
        prepared: &Arc<Prepared>,
        params: &[Datum],
        direct: &mut DirectOutput<'_>,
    ) -> Result<Option<Tag>> {
        let Some(command) = prepared.command() else { return Ok(None) };
        let fields = direct.described.description.fields.as_deref().unwrap_or_default();
        let mut is_written = true;
        let write =
            |row: &PointRow<'_>| is_written = row.column_count() == fields.len() && (direct.write_row)(row);
        let Some(row_count) = self.run_point(runner, prepared, params, write).await? else { return Ok(None) };
        let has_fields = || self.handle.slot.with(|state| state.points.fields(prepared) == Some(fields));
        let is_valid = !prepared.is_query() || is_written && has_fields() == Some(true);
        Ok(is_valid.then(|| Tag::rows(command, row_count)))
    }

    /// Runs a statement on the point path within a task, and copies its row into an ordinary result.
    async fn point_as_execution(
        &self,
        cx: &Cx,
        prepared: &Arc<Prepared>,
        params: &[Datum],
    ) -> Result<Option<Execution>> {
        let mut row = None;
        let copy = |found: &PointRow<'_>| row = Some(values_of(found));
        let Some(row_count) = self.run_point(&mut WithinTask(cx), prepared, params, copy).await? else {
            return Ok(None);
        };
        if !prepared.is_query() {
            let command =
                prepared.command().ok_or_else(|| Error::internal("a point statement has no tag"))?;
            return Ok(Some(Execution::Done(Tag::rows(command, row_count))));
        }
        let fields = self.point_fields(prepared).unwrap_or_default();
        let batches = row.transpose()?.map(|row| batch_of_row(&row, &fields)).transpose()?;
        let link = Link::detached(&self.handle, self.format());
        let rows = Rows::of_batches(batches.into_iter().collect(), fields, Tag::rows("SELECT", 0), link);
        Ok(Some(Execution::Rows(rows)))
    }
}

/// Runs tasks as parts of the current task.
struct WithinTask<'a>(&'a Cx);

impl TaskRunner for WithinTask<'_> {
    const HAS_RUNNING_CLOCK: bool = false;

    fn now(&self) -> Micros {
        self.0.now()
    }

    fn run<T: Send>(&mut self, task: Task<T>) -> impl Future<Output = T> + Send {
        self.0.run(task)
    }
}

fn values_of(row: &PointRow<'_>) -> Result<Vec<Datum>> {
    (0..row.column_count()).map(|index| row.value(index).map(Datum::from)).collect()
}

fn batch_of_row(row: &[Datum], fields: &[Field]) -> Result<Batch> {
    let columns = row.iter().zip(fields).map(|(value, field)| array_of([value], field.ty));
    Ok(Batch { columns: columns.collect::<Result<_>>()?, row_count: 1 })
}
