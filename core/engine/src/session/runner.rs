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
use crate::statement::fast_path::{self, Admits, Clock, FastStep};
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::run;
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Error, Result};
use orrery_exec::row::{RowSet, TakeRows};
use orrery_parse::ast::DatabaseCommand;
use orrery_plan::Field;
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

    /// Drives the commit of an autocommit write on the fast path.
    fn commit(&mut self, task: Task<Result<()>>) -> impl Future<Output = Result<()>> + Send {
        self.run(task)
    }

    /// Drives a task that loads one page for the fast path.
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

    /// Called before each statement, which it may delay or refuse. Errors: 53400 beyond a rate limit; 28P01 once the session's token has ended.
    fn pace(&mut self, _session: &Session, _statement: &Prepared) -> impl Future<Output = Result<()>> + Send {
        std::future::ready(Ok(()))
    }

    /// Creates, drops or renames a database, if the session has the privilege.
    fn manage<'a>(
        &'a mut self,
        session: &'a Session,
        command: &'a DatabaseCommand,
    ) -> BoxFuture<'a, Result<Tag>>;

    /// Reports a finished statement that began at `begun`, for metrics and the slow-statement log.
    fn observe(&mut self, statement: &Prepared, begun: Micros, settings: &Settings, error: Option<&Error>);

    /// Reports what happens between statements, for traces.
    fn trace(&mut self, _event: TraceEvent<'_>) {}
}

/// See [`Host::trace`].
#[derive(Clone, Copy)]
pub enum TraceEvent<'a> {
    /// This text is about to be parsed.
    Text(&'a str),
    Parsed,
    /// The client is sent this error, which may be of parsing, a statement or an implicit commit.
    Failed(&'a Error),
    /// All that the client sent together is answered.
    Answered {
        is_in_transaction: bool,
    },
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

/// Where the fast path writes the rows of a described statement.
pub struct DirectOutput<'a> {
    /// What the client was told. The request's parameters have these types.
    pub described: &'a Arc<Described>,
    /// Encodes the rows and returns whether it could. Unless the answer is [`Answer::Written`], the caller
    /// must discard the output.
    pub write_rows: &'a mut (dyn FnMut(&RowSet<'_>) -> bool + Send),
}

/// The result of a [`Request`].
#[allow(clippy::large_enum_variant, reason = "a box would cost each query an allocation")]
pub enum Answer {
    /// The fast path ran the statement, and its rows went to the [`DirectOutput`].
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
        host.pace(self, prepared).await.inspect_err(|_| self.fail_transaction())?;
        if let Some(command) = self.database_command(prepared).inspect_err(|_| self.fail_transaction())? {
            let done = host.manage(self, command).await;
            crate::statement::audit::record_outside(&self.handle, prepared, done.as_ref().err(), host.now());
            return Ok(Answer::Executed(Execution::Done(done?)));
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

    /// Runs a statement on the fast path, loading pages and committing as needed. `take` receives the result
    /// before the commit, at most once; if it refuses, the run is undone. Returns the row count, or `None` if nothing was done and the
    /// statement needs [`Session::execute`], which also raises its errors. Errors: those of the commit of an
    /// autocommit write.
    #[inline]
    pub async fn run_fast<R: TaskRunner>(
        &self,
        runner: &mut R,
        prepared: &Arc<Prepared>,
        params: &[Datum],
        mut take: impl FnMut(&RowSet<'_>) -> bool,
    ) -> Result<Option<u64>> {
        loop {
            let step = match R::HAS_RUNNING_CLOCK {
                true => self.try_fast(prepared, params, &|| runner.now(), Admits::All, &mut take),
                false => fast_path::attempt(
                    &self.handle,
                    (prepared, params),
                    Clock::Stopped(runner.now()),
                    Admits::All,
                    &mut take,
                ),
            };
            match step {
                FastStep::Done(row_count) => return Ok(Some(row_count)),
                FastStep::Commit(row_count, commit) => {
                    return runner.commit(commit).await.map(|()| Some(row_count));
                }
                FastStep::Load(page) => {
                    // The general path reports what is wrong with the page.
                    if runner.load_page(page).await.is_err() {
                        return Ok(None);
                    }
                }
                FastStep::General => return Ok(None),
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
            match session.fast_as_execution(&cx, &prepared, &params).await? {
                Some(execution) => Ok(execution),
                None => run::statement(&session.handle, &cx, &prepared, Params::One(params)).await,
            }
        })
    }

    /// Makes one attempt at [`Session::run_fast`], without waiting for anything. `now` is called when a transaction begins and around sampled
    /// statements.
    pub fn try_fast(
        &self,
        prepared: &Arc<Prepared>,
        params: &[Datum],
        now: &dyn Fn() -> Micros,
        admits: Admits,
        take: TakeRows<'_>,
    ) -> FastStep {
        fast_path::attempt(&self.handle, (prepared, params), Clock::Running(now), admits, take)
    }

    /// The columns of the row that the fast path has just returned. [`Prepared::fields`] may differ, because
    /// another session may have planned the statement under a newer schema.
    pub fn point_fields(&self, prepared: &Arc<Prepared>) -> Option<Vec<Field>> {
        let state = self.handle.slot.borrow();
        let own = state.and_then(|state| state.plans.fields(prepared).map(<[Field]>::to_vec));
        own.or_else(|| prepared.fields())
    }

    /// Runs a described statement on the fast path. Returns `None` if the general path must run it, also if
    /// its rows could not be written or its columns are not the described ones.
    async fn run_direct(
        &self,
        runner: &mut impl TaskRunner,
        prepared: &Arc<Prepared>,
        params: &[Datum],
        direct: &mut DirectOutput<'_>,
    ) -> Result<Option<Tag>> {
        let Some(command) = prepared.command() else { return Ok(None) };
        let fields = direct.described.description.fields.as_deref();
        let write = |rows: &RowSet<'_>| rows.fields() == fields && (direct.write_rows)(rows);
        Ok(self
            .run_fast(runner, prepared, params, write)
            .await?
            .map(|row_count| Tag::rows(command, row_count)))
    }

    /// Runs a statement on the fast path within a task, and copies its rows into an ordinary result.
    async fn fast_as_execution(
        &self,
        cx: &Cx,
        prepared: &Arc<Prepared>,
        params: &[Datum],
    ) -> Result<Option<Execution>> {
        let Some(command) = prepared.command() else { return Ok(None) };
        let mut result = None;
        let copy = |rows: &RowSet<'_>| {
            rows.batch(0).map(|batch| result = rows.fields().map(|it| (it.to_vec(), batch))).is_ok()
        };
        let Some(row_count) = self.run_fast(&mut WithinTask(cx), prepared, params, copy).await? else {
            return Ok(None);
        };
        let Some((fields, batch)) = result else {
            return Ok(Some(Execution::Done(Tag::rows(command, row_count))));
        };
        // The rows of a query are counted as they are read.
        let tag = Tag::rows(command, if prepared.is_query() { 0 } else { row_count });
        let link = Link::detached(&self.handle, self.format());
        Ok(Some(Execution::Rows(Rows::of_batches(batch.into_iter().collect(), fields, tag, link))))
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
