//! Connections: one session each, driven on the caller's thread.

use crate::database::Shared;
use crate::row_ref::RowRef;
use crate::rows::Rows;
use crate::runner::{self, Blocking};
use crate::session::{Session, Work};
use crate::small_result::SmallResult;
use crate::stream::{self, Link, RowStream, State as StreamState};
use crate::timestamps;
use crate::types::{Field, StatementDescription, TableDescription, Value, datums, with_datums};
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::Driver;
use orrery_engine::{Admits, RowSet};
use orrery_engine::{Cancel, FastStep, ForText, Prepared, SchemaScript, Tag, Task};
use orrery_types::datum::Datum;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant, SystemTime};

/// A session. `Send`: it may move between threads, one at a time uses it (its methods take `&mut self`).
pub struct Connection {
    pub(crate) link: Link,
    pub(crate) session: Session,
    autocommit: bool,
    /// The newest result of a transaction block.
    open: Weak<Mutex<StreamState>>,
    /// The thread of its last statement; 0 before the first.
    #[cfg(not(target_family = "wasm"))]
    thread: u64,
}

/// How far a statement is; see [`Connection::on_progress`].
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// How long this piece of work has taken: a statement, the next batch of its rows, or all batches so far.
    pub elapsed: Duration,
}

/// Called while statements run.
#[derive(Clone)]
pub(crate) struct Watch {
    pub(crate) every: Duration,
    call: Arc<dyn Fn(Progress) -> bool + Send + Sync>,
}

/// The time that the batches of one result have taken.
#[derive(Default)]
pub(crate) struct FetchTime {
    total: Duration,
    /// The total at the watcher's last call.
    watched: Duration,
}

impl Watch {
    pub(crate) fn run<T>(&self, driver: &dyn Driver, task: Task<T>) -> T {
        let (start, cancel) = (Instant::now(), task.cancel_handle());
        orrery_drivers::run_watched(driver, task, self.every, || self.look(start, &cancel))
    }

    /// Fetches one batch of a result. Batches that each end within the interval add up in `fetch_time`, so they are watched too.
    pub(crate) fn fetch<T>(
        &self,
        fetch_time: &mut FetchTime,
        fetch: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        let start = Instant::now();
        let batch = fetch()?;
        fetch_time.total += start.elapsed();
        if fetch_time.total - fetch_time.watched >= self.every {
            fetch_time.watched = fetch_time.total;
            if !(self.call)(Progress { elapsed: fetch_time.total }) {
                return Err(orrery_base::governor::cancelled());
            }
        }
        Ok(batch)
    }

    /// One call, for work that began at `start`.
    pub(crate) fn look(&self, start: Instant, cancel: &Cancel) {
        if !(self.call)(Progress { elapsed: start.elapsed() }) {
            cancel.cancel();
        }
    }
}

/// Cancels the statement a connection is running, from any thread; the statement answers 57014.
#[derive(Clone)]
pub struct Interrupt(pub(crate) Cancel);

impl Interrupt {
    /// Asks.
    pub fn interrupt(&self) {
        self.0.cancel();
    }
}

/// A parsed statement; bound and planned at its first execution, and again when the schema changes.
#[derive(Clone)]
pub struct Statement(pub(crate) Arc<Prepared>);

impl Statement {
    /// Whether it is a CALL or a DO, which may commit before it fails. No part of the interface.
    #[doc(hidden)]
    pub fn may_commit_midway(&self) -> bool {
        self.0.procedure_tag().is_some()
    }

    /// Whether it is `COPY … TO STDOUT`, which is run by [`Connection::copy_statement_out`].
    pub fn is_copy_out(&self) -> bool {
        self.0.is_copy_out()
    }

    /// Its text.
    pub fn text(&self) -> &str {
        self.0.text()
    }

    /// Whether it is a SELECT.
    pub fn is_query(&self) -> bool {
        self.0.is_query()
    }

    /// The columns of a SELECT as it was last planned; `None` before its first execution.
    pub fn fields(&self) -> Option<Vec<Field>> {
        self.0.fields().map(Field::list)
    }

    /// Whether [`Statement::fields`] are these; copies nothing.
    pub fn has_fields(&self, fields: &[Field]) -> bool {
        self.0.has_fields(|planned| {
            planned.len() == fields.len() && fields.iter().zip(planned).all(|(a, b)| a.is(b))
        })
    }

    /// How many parameters it has.
    pub fn param_count(&self) -> usize {
        self.0.param_count()
    }

    /// The same SELECT over data and schema as they were at a point in time (time travel): what was committed by then, and nothing later. Statements
    /// of one timestamp see one state; they take no lock, and run beside an open transaction without being part of it. Errors:
    /// 42601 for what is no SELECT or has `AS OF SYSTEM TIME` in its text; when it runs, 72000 for a time that the history does
    /// not reach ([`Options::history_seconds`](crate::Options)), 22023 for the future.
    ///
    /// ```
    /// # fn main() -> orrerydb::Result<()> {
    /// # let db = orrerydb::Database::in_memory()?;
    /// # let mut connection = db.connect();
    /// # let a_moment = std::time::Duration::from_millis(2);
    /// connection.run("create table t (id integer primary key, a text); insert into t values (1, 'old')")?;
    /// # std::thread::sleep(a_moment);
    /// let then = std::time::SystemTime::now();
    /// # std::thread::sleep(a_moment);
    /// connection.run("update t set a = 'new'")?;
    /// let now = connection.prepare("select a from t where id = ?")?;
    /// assert_eq!(connection.query_row(&now, &[1.into()], |row| row.text(0).to_owned())?.as_deref(), Some("new"));
    /// let before = now.as_of(then)?;
    /// assert_eq!(connection.query_row(&before, &[1.into()], |row| row.text(0).to_owned())?.as_deref(), Some("old"));
    /// # Ok(())
    /// # }
    /// ```
    pub fn as_of(&self, time: SystemTime) -> Result<Statement> {
        self.0.as_of(timestamps::micros_of(time)?).map(|prepared| Statement(Arc::new(prepared)))
    }
}

/// What a statement gave.
pub enum Outcome<'c> {
    /// Rows.
    Rows(Rows<'c>),
    /// A command tag.
    Done(Tag),
}

/// As [`Outcome`], with rows that own what they need.
pub enum Answer {
    /// Rows.
    Rows(RowStream),
    /// A command tag.
    Done(Tag),
}

impl Connection {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        let session = Session::new(&shared);
        Connection::over(shared, session)
    }

    pub(crate) fn over(shared: Arc<Shared>, session: Session) -> Self {
        Connection {
            link: Link {
                shared,
                watch: None,
                #[cfg(not(target_family = "wasm"))]
                frames: None,
            },
            session,
            autocommit: true,
            open: Weak::new(),
            #[cfg(not(target_family = "wasm"))]
            thread: 0,
        }
    }

    /// Before any statement: what a result of the open block still has to give is read or ended, and a block is begun when
    /// commits are the caller's.
    pub(crate) fn before(&mut self, statement: &Statement) -> Result<()> {
        self.link.shared.check_open().or_else(|error| {
            if statement.0.is_rollback() { self.link.shared.check_process() } else { Err(error) }
        })?;
        #[cfg(not(target_family = "wasm"))]
        if std::mem::replace(&mut self.thread, crate::self_wait::thread_in_process()) != self.thread {
            self.session.move_to_this_thread();
        }
        if statement.0.wants_tables_alone() {
            self.link.shared.results.let_go(&self.link, self.session.id());
        }
        if let Some(open) = self.open.upgrade() {
            self.open = Weak::new();
            let mut open = stream::lock(&open);
            if statement.0.is_rollback() { open.end() } else { open.read_ahead(&self.link) }
        }
        if !self.autocommit && self.transaction_status().is_none() && statement.0.starts_manual_transaction()
        {
            let begin = self.prepare("begin")?;
            self.session.execute(&self.link, &begin.0, Vec::new())?;
        }
        Ok(())
    }

    /// Whether a result of the open block may have rows to give; never waits.
    fn has_open_result(&mut self) -> bool {
        let is_open =
            self.open.upgrade().is_some_and(|state| state.try_lock().map_or(true, |it| it.is_open()));
        if !is_open {
            self.open = Weak::new();
        }
        is_open
    }

    /// Whether each statement outside a transaction block commits by itself: the default. When off, the first statement begins
    /// a block, which `commit` or `rollback` ends.
    pub fn set_autocommit(&mut self, autocommit: bool) {
        self.autocommit = autocommit;
    }

    /// See [`Connection::set_autocommit`].
    pub fn autocommit(&self) -> bool {
        self.autocommit
    }

    /// Calls `watch` about every `every` while a statement runs or waits, on the thread that runs it; `false` cancels the
    /// statement (57014). `None` takes it back.
    ///
    /// ```
    /// # fn main() -> orrerydb::Result<()> {
    /// # let db = orrerydb::Database::in_memory()?;
    /// # let mut connection = db.connect();
    /// use std::{sync::Arc, time::Duration};
    /// connection.on_progress(Duration::from_millis(5), Some(Arc::new(|progress: orrerydb::Progress| {
    ///     progress.elapsed < Duration::from_millis(20)
    /// })));
    /// let error = connection.execute("select count(*) from generate_series(1, 1000000000)", &[]).unwrap_err();
    /// assert_eq!(error.code().as_str(), "57014");
    /// # Ok(())
    /// # }
    /// ```
    pub fn on_progress(
        &mut self,
        every: Duration,
        watch: Option<Arc<dyn Fn(Progress) -> bool + Send + Sync>>,
    ) {
        self.link.watch = watch.map(|call| Watch { every, call });
    }

    /// Changes a setting of the session. Errors: 42704, 22023, 55P02.
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let sql = format!("set {} = '{}'", quote_name(name), value.replace('\'', "''"));
        self.execute(&sql, &[]).map(drop)
    }

    /// A setting's value. Errors: 42704.
    pub fn show(&mut self, name: &str) -> Result<String> {
        let mut rows = self.query(&format!("show {}", quote_name(name)), &[])?;
        let row = rows.next().transpose()?;
        row.map_or_else(|| Ok(String::new()), |row| row.get(0))
    }

    /// Parses one statement, or finds it in the cache. Errors: 42601, 0A000.
    pub fn prepare(&self, sql: &str) -> Result<Statement> {
        self.link.shared.check_process()?;
        self.session.prepare(sql).map(Statement)
    }

    /// Parses a text of any number of statements.
    pub fn parse(&self, sql: &str) -> Result<Vec<Statement>> {
        self.link.shared.check_process()?;
        Ok(self.session.parse(sql)?.into_iter().map(Statement).collect())
    }

    /// Runs a prepared statement.
    pub fn execute_statement(&mut self, statement: &Statement, params: &[Value]) -> Result<Outcome<'_>> {
        match self.answer(statement, params)? {
            Answer::Done(tag) => Ok(Outcome::Done(tag)),
            Answer::Rows(stream) => Ok(Outcome::Rows(Rows::new(stream))),
        }
    }

    /// As [`Connection::execute_statement`], with rows that do not borrow the connection.
    pub fn answer(&mut self, statement: &Statement, params: &[Value]) -> Result<Answer> {
        with_datums(params, |params| self.answer_datums(statement, params))
    }

    fn answer_datums(&mut self, statement: &Statement, params: &[Datum]) -> Result<Answer> {
        self.before(statement)?;
        // Without a task, which takes as long as the row.
        let mut result = None;
        if statement.0.is_query()
            && self
                .run_fast(statement, params, &mut |rows| result = Some(SmallResult::new(statement, rows)))?
                .is_some()
            && let Some(result) = result
        {
            return self.stream_of_result(&result).map(Answer::Rows);
        }
        let answer = self.session.execute(&self.link, &statement.0, params.to_vec())?;
        if let Answer::Rows(stream) = &answer
            && self.transaction_status().is_some()
        {
            self.open = Arc::downgrade(stream.state());
        }
        Ok(answer)
    }

    /// What a statement takes and gives, without running it. Errors: those of its names and types.
    ///
    /// ```
    /// # fn main() -> orrerydb::Result<()> {
    /// # let db = orrerydb::Database::in_memory()?;
    /// # let mut connection = db.connect();
    /// let statement = connection.prepare("select $1 + 0.5 as sum")?;
    /// let description = connection.describe_statement(&statement)?;
    /// assert_eq!(description.parameters.len(), 1);
    /// assert_eq!(description.fields.unwrap()[0].name, "sum");
    /// # Ok(())
    /// # }
    /// ```
    pub fn describe_statement(&self, statement: &Statement) -> Result<StatementDescription> {
        self.link.shared.check_process()?;
        // Reading the catalog moves the block's snapshot, as a statement does.
        if let Some(open) = self.open.upgrade() {
            stream::lock(&open).read_ahead(&self.link);
        }
        self.session.describe_statement(&self.link, &statement.0).map(StatementDescription::from_engine)
    }

    /// Runs one statement and answers how many rows it changed (or gave).
    pub fn execute(&mut self, sql: &str, params: &[Value]) -> Result<u64> {
        if !params.is_empty() {
            let statement = self.prepare(sql)?;
            return self.execute_prepared(&statement, params);
        }
        self.link.shared.check_process()?;
        let ForText { prepared, params, places } = self.session.prepare_text(sql)?;
        self.execute_datums(&Statement(prepared), &params).map_err(|error| places.restore(error))
    }

    /// As [`Connection::execute`], of a prepared statement.
    pub fn execute_prepared(&mut self, statement: &Statement, params: &[Value]) -> Result<u64> {
        with_datums(params, |params| self.execute_datums(statement, params))
    }

    pub(crate) fn execute_datums(&mut self, statement: &Statement, params: &[Datum]) -> Result<u64> {
        self.before(statement)?;
        if let Some(row_count) = self.run_fast(statement, params, &mut |_| {})? {
            return Ok(row_count);
        }
        match self.answer_datums(statement, params)? {
            Answer::Done(tag) => Ok(tag.row_count.unwrap_or(0)),
            Answer::Rows(mut rows) => {
                while rows.next_batch()?.is_some() {}
                Ok(rows.tag().row_count.unwrap_or(0))
            }
        }
    }

    /// Runs one statement that gives rows. Errors: 42601 when it gives none.
    pub fn query(&mut self, sql: &str, params: &[Value]) -> Result<Rows<'_>> {
        if !params.is_empty() {
            let statement = self.prepare(sql)?;
            return self.query_prepared(&statement, params);
        }
        self.link.shared.check_process()?;
        let ForText { prepared, params, places } = self.session.prepare_text(sql)?;
        match self.answer_datums(&Statement(prepared), &params) {
            Ok(Answer::Rows(stream)) => Ok(Rows::new(stream.with_places(places))),
            Ok(Answer::Done(tag)) => Err(no_rows(&tag)),
            Err(error) => Err(places.restore(error)),
        }
    }

    /// As [`Connection::query`], of a prepared statement.
    pub fn query_prepared(&mut self, statement: &Statement, params: &[Value]) -> Result<Rows<'_>> {
        match self.execute_statement(statement, params)? {
            Outcome::Rows(rows) => Ok(rows),
            Outcome::Done(tag) => Err(no_rows(&tag)),
        }
    }

    /// Runs a statement that gives rows and hands its first row, in place, to `read`; `None` when there is no row. The
    /// cheapest way to read one row. Errors: 42601 when the statement gives no rows; 42703 and 42804 when `read` asked a
    /// getter for what is not there ([`RowRef`]).
    pub fn query_row<T>(
        &mut self,
        statement: &Statement,
        params: &[Value],
        read: impl FnOnce(&RowRef<'_>) -> T,
    ) -> Result<Option<T>> {
        self.before(statement)?;
        let (mut read, mut answer) = (Some(read), Ok(None));
        let mut take = |row: RowRef<'_>| {
            if let Some(read) = read.take() {
                let value = read(&row);
                answer = row.finish().map(|()| Some(value));
            }
        };
        if statement.0.is_query()
            && with_datums(params, |params| {
                self.run_fast(statement, params, &mut |rows| {
                    rows.row(0).iter().for_each(|row| take(RowRef::of_result(row)))
                })
            })?
            .is_some()
        {
            return answer;
        }
        if let Some(row) = self.query_prepared(statement, params)?.next().transpose()? {
            take(RowRef::of_values(&row.datums()?));
        }
        answer
    }

    /// Runs a statement that names one row by its key at once, without touching the disk, or does nothing and answers `None`:
    /// then another method must run it. Answers how many rows it gave (handed to `found`, in place) or changed. Never an error.
    pub fn try_point(
        &mut self,
        statement: &Statement,
        params: &[Value],
        found: &mut dyn FnMut(RowRef<'_>),
    ) -> Option<u64> {
        self.try_fast(statement, params, Admits::Points, &mut |rows| {
            rows.row(0).iter().for_each(|row| found(RowRef::of_result(row)))
        })
    }

    /// As [`Connection::try_point`], for any statement that touches few rows.
    pub fn try_small(&mut self, statement: &Statement, params: &[Value]) -> Option<SmallResult> {
        let mut result = None;
        self.try_fast(statement, params, Admits::All, &mut |rows| {
            result = Some(SmallResult::new(statement, rows))
        })
        .and(result)
    }

    /// The remaining rows of what [`Connection::try_small`] gave, as a result like any other.
    pub fn stream_of_result(&self, result: &SmallResult) -> Result<RowStream> {
        result.stream(self.link.clone(), self.session.embedded().map(|it| it.format()).unwrap_or_default())
    }

    fn try_fast(
        &mut self,
        statement: &Statement,
        params: &[Value],
        admits: Admits,
        take: &mut dyn FnMut(&RowSet<'_>),
    ) -> Option<u64> {
        if self.session.embedded().is_none() || self.has_open_result() {
            return None;
        }
        self.before(statement).ok()?;
        // Outside a block a change waits for its commit.
        if !statement.0.is_query() && self.transaction_status().is_none() {
            return None;
        }
        let take = &mut |rows: &RowSet<'_>| {
            take(rows);
            true
        };
        let driver = &*self.link.shared.driver;
        let session = self.session.embedded()?;
        match with_datums(params, |params| {
            orrery_drivers::with_statement_stack(|| {
                session.try_fast(&statement.0, params, &|| driver.now(), admits, take)
            })
        }) {
            FastStep::Done(row_count) => Some(row_count),
            FastStep::General | FastStep::Load(_) | FastStep::Commit(..) => None,
        }
    }

    /// The row that [`Connection::try_point`] found, or that there is none, as a result like any other.
    pub fn stream_of_row(&self, statement: &Statement, values: Option<&[Value]>) -> Result<RowStream> {
        self.stream_of_datums(statement, values.map(datums).as_deref())
    }

    fn stream_of_datums(&self, statement: &Statement, values: Option<&[Datum]>) -> Result<RowStream> {
        let (fields, format) = match self.session.embedded() {
            Some(session) => (session.point_fields(&statement.0), session.format()),
            None => (statement.0.fields(), Default::default()),
        };
        RowStream::of_row(self.link.clone(), fields.unwrap_or_default(), values, format)
    }

    /// Runs a statement on this thread's stack; `None` when it must go the general way. Errors: those of the commit, for a
    /// change outside a block.
    pub(crate) fn run_fast(
        &self,
        statement: &Statement,
        params: &[Datum],
        take: &mut impl FnMut(&RowSet<'_>),
    ) -> Result<Option<u64>> {
        let Some(session) = self.session.embedded() else { return Ok(None) };
        let take = |rows: &RowSet<'_>| {
            take(rows);
            true
        };
        runner::complete(session.run_fast(&mut Blocking(&self.link), &statement.0, params, take))
    }

    /// Runs a text of any number of statements, rows thrown away. Stops at the first error.
    pub fn run(&mut self, sql: &str) -> Result<()> {
        for statement in self.parse(sql)? {
            self.execute_prepared(&statement, &[])?;
        }
        Ok(())
    }

    /// Runs `body` in a transaction: committed when it answers `Ok`, rolled back when it answers `Err`. Not tried again by
    /// itself: an error whose duty is `Retry` is for the caller to run again.
    pub fn transaction<T>(&mut self, body: impl FnOnce(&mut Transaction<'_>) -> Result<T>) -> Result<T> {
        let mut transaction = self.begin()?;
        let answer = body(&mut transaction)?;
        transaction.commit()?;
        Ok(answer)
    }

    /// Begins a transaction; dropping the guard rolls it back.
    pub fn begin(&mut self) -> Result<Transaction<'_>> {
        self.execute("begin", &[])?;
        Ok(Transaction { connection: self, open: true })
    }

    /// Commits the open block; without one, nothing. Errors: 40001, 08007 when nobody knows whether it did, 25P02 when the block
    /// had failed: it is rolled back then.
    pub fn commit(&mut self) -> Result<()> {
        if self.transaction_status().is_none() {
            return Ok(());
        }
        let statement = self.prepare("commit")?;
        match self.answer(&statement, &[])? {
            Answer::Done(tag) if tag.command == "ROLLBACK" => {
                let message = "the transaction had failed: it was rolled back, not committed";
                Err(Error::new(SqlState::IN_FAILED_SQL_TRANSACTION, message))
            }
            _ => Ok(()),
        }
    }

    /// Rolls the open block back; without one, nothing.
    pub fn rollback(&mut self) -> Result<()> {
        if self.transaction_status().is_none() {
            return Ok(());
        }
        let statement = self.prepare("rollback")?;
        self.answer(&statement, &[]).map(drop)
    }

    /// Starts `COPY … FROM STDIN`.
    pub fn copy_in(&mut self, sql: &str) -> Result<CopyIn<'_>> {
        let statement = self.prepare(sql)?;
        self.before(&statement)?;
        let copy = self.session.copy_in(&self.link, &statement.0)?;
        Ok(CopyIn { connection: self, copy: Some(copy) })
    }

    /// Starts `COPY … TO STDOUT`. Errors: those of its query; 42601 when the statement is another.
    pub fn copy_out(&mut self, sql: &str) -> Result<CopyOut<'_>> {
        let statement = self.prepare(sql)?;
        self.copy_statement_out(&statement)
    }

    /// The same for a prepared statement: see [`Statement::is_copy_out`].
    pub fn copy_statement_out(&mut self, statement: &Statement) -> Result<CopyOut<'_>> {
        self.before(statement)?;
        let (tag, copy) = self.session.copy_out(&self.link, &statement.0)?;
        Ok(CopyOut { fetch_time: FetchTime::default(), connection: self, copy: Some(copy), tag })
    }

    /// Describes the tables as this connection sees them now, by name: columns, indexes, constraints, sizes. Reads no rows.
    /// Errors: 25P02 in a failed transaction.
    pub fn describe(&self) -> Result<Vec<TableDescription>> {
        Ok(self.session.describe(&self.link)?.into_iter().map(TableDescription::from_engine).collect())
    }

    /// The statements that make the schema anew in an empty database, as this connection sees it now, and how each table's rows
    /// travel: for exports. Inside a transaction of REPEATABLE READ schema and rows are of one snapshot. Errors: 25P02 in a failed
    /// transaction.
    pub fn schema_script(&self) -> Result<SchemaScript> {
        self.session.schema_script(&self.link)
    }

    /// What cancels a running statement.
    pub fn interrupt_handle(&self) -> Interrupt {
        Interrupt(self.session.cancel_handle())
    }

    /// The same, for the statement this connection runs next: an interrupt between now and its start stops it too, where one
    /// of [`Connection::interrupt_handle`] finds nothing running and is forgotten.
    pub fn interrupt_handle_for_next(&self) -> Interrupt {
        let cancel = self.session.cancel_handle();
        cancel.arm();
        Interrupt(cancel)
    }

    /// Whether a transaction block is open, and whether it has failed: `None`, `Some(false)`, `Some(true)`.
    pub fn transaction_status(&self) -> Option<bool> {
        self.session.transaction_status()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if self.link.shared.is_inherited() {
            // Ending the session takes locks that a thread of the parent may have held when it forked.
            let _kept = std::mem::ManuallyDrop::new(self.session.embedded().cloned());
        }
    }
}

/// A name as SQL writes it whatever is in it.
pub(crate) fn quote_name(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// An open transaction. Dropping it rolls back.
pub struct Transaction<'c> {
    connection: &'c mut Connection,
    open: bool,
}

impl Transaction<'_> {
    /// Commits. Errors: as [`Connection::commit`].
    pub fn commit(mut self) -> Result<()> {
        self.open = false;
        self.connection.commit()
    }

    /// Rolls back.
    pub fn rollback(mut self) -> Result<()> {
        self.open = false;
        self.connection.rollback()
    }
}

impl std::ops::Deref for Transaction<'_> {
    type Target = Connection;
    fn deref(&self) -> &Connection {
        self.connection
    }
}

impl std::ops::DerefMut for Transaction<'_> {
    fn deref_mut(&mut self) -> &mut Connection {
        self.connection
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        if self.open {
            // A rollback that cannot run leaves nothing: the session's end drops the transaction.
            drop(self.connection.rollback());
        }
    }
}

/// `COPY … FROM STDIN` under way. Dropping it unfinished undoes it.
pub struct CopyIn<'c> {
    connection: &'c mut Connection,
    copy: Option<Work<orrery_engine::CopyIn>>,
}

impl CopyIn<'_> {
    /// Feeds bytes of the file; cut wherever you like. Errors: 22P04 and those of the rows; the COPY is over then.
    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        let copy = self.copy.take().ok_or_else(copy_is_over)?;
        self.copy = Some(copy.write(&self.connection.link, bytes)?);
        Ok(())
    }

    /// Ends it; answers how many rows were copied. Outside a transaction block this commits.
    pub fn finish(mut self) -> Result<u64> {
        let copy = self.copy.take().ok_or_else(copy_is_over)?;
        let tag = copy.finish(&self.connection.link)?;
        Ok(tag.row_count.unwrap_or(0))
    }
}

/// `COPY … TO STDOUT` under way: its text in pieces of whole rows, never all of it in memory. Dropping it ends it.
pub struct CopyOut<'c> {
    fetch_time: FetchTime,
    connection: &'c mut Connection,
    copy: Option<Work<orrery_engine::CopyOut>>,
    tag: Tag,
}

impl CopyOut<'_> {
    /// The next bytes; `None` at the end. Errors: what the query meets; nothing comes after one.
    pub fn read(&mut self) -> Result<Option<Vec<u8>>> {
        let Some(copy) = self.copy.take() else { return Ok(None) };
        let link = &self.connection.link;
        let (bytes, tag, copy) = link.fetch(&mut self.fetch_time, || copy.read(link))?;
        self.tag = tag;
        if bytes.is_some() {
            self.copy = Some(copy);
        }
        Ok(bytes)
    }

    /// The command tag (`COPY 3`), right once all bytes were taken.
    pub fn tag(&self) -> &Tag {
        &self.tag
    }
}

fn no_rows(tag: &Tag) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, format!("{} gives no rows: use execute", tag.command))
}

fn copy_is_over() -> Error {
    Error::new(SqlState::BAD_COPY_FILE_FORMAT, "this COPY ended with an error")
}

#[cfg(test)]
mod tests {
    use crate::Database;
    use orrery_types::datum::Datum;

    #[test]
    fn point_statements_take_the_short_path() {
        let db = Database::in_memory().unwrap();
        let mut connection = db.connect();
        connection.run("create table t (id bigint primary key, a integer)").unwrap();
        // Whoever goes the general way reads the catalog for all.
        connection.run("select * from t").unwrap();
        let insert = connection.prepare("insert into t values ($1, $2)").unwrap();
        let select = connection.prepare("select a from t where id = $1").unwrap();
        let params = [Datum::Int8(1), Datum::Int4(2)];
        let point = |connection: &crate::Connection, statement: &crate::Statement, params: &[Datum]| {
            connection.run_fast(statement, params, &mut |_| {}).unwrap()
        };
        assert_eq!(point(&connection, &insert, &params), Some(1), "outside a block it commits");
        assert_eq!(connection.transaction_status(), None);
        assert_eq!(point(&connection, &insert, &params), None, "a duplicate");
        connection.run("begin").unwrap();
        for sql in ["update t set a = a + 1 where id = $1", "delete from t where id = $1 and a = 3"] {
            let change = connection.prepare(sql).unwrap();
            let mut a = 0;
            let found = connection
                .run_fast(&select, &params[..1], &mut |rows| a = rows.row(0).unwrap().integer(0).unwrap());
            assert_eq!(found.unwrap(), Some(1));
            assert_eq!(point(&connection, &change, &params[..1]), Some(1));
            assert!(a > 0);
        }
        connection.run("commit").unwrap();
        assert_eq!(point(&connection, &select, &params[..1]), Some(0));
        connection.run("insert into t values (5, 5); analyze").unwrap();
        let other = connection.prepare("select a from t where a = $1").unwrap();
        assert_eq!(
            point(&connection, &other, &params[1..]),
            None,
            "its first run checks the sizes of tables"
        );
        connection.execute_datums(&other, &params[1..]).unwrap();
        connection.execute_datums(&other, &params[1..]).unwrap();
        assert_eq!(point(&connection, &other, &params[1..]), Some(0));
    }

    /// An INSERT that has taken the id 4, and has stopped after another connection inserted the id 5.
    struct OvertakenInsert {
        own: crate::Connection,
        other: crate::Connection,
        insert: crate::Statement,
        update: crate::Statement,
    }

    impl OvertakenInsert {
        fn new() -> OvertakenInsert {
            let db = Database::in_memory().unwrap();
            let mut own = db.connect();
            let mut other = db.connect();
            own.run("create table t (id bigserial primary key, version bigint)").unwrap();
            let insert = own.prepare("insert into t (version) values (0) returning id").unwrap();
            let update = own.prepare("update t set version = nextval('t_id_seq') where id = 1").unwrap();
            for _ in 1..=3 {
                own.execute_datums(&insert, &[]).unwrap();
            }
            let mut is_overtaken = false;
            // A result that is refused undoes the run.
            let mut overtake = |_: &super::RowSet<'_>| {
                is_overtaken = other.run("insert into t (version) values (1)").is_ok();
                false
            };
            let session = own.session.embedded().unwrap();
            let step = session.try_fast(&insert.0, &[], &|| 0, super::Admits::All, &mut overtake);
            assert!(is_overtaken && matches!(step, super::FastStep::General));
            OvertakenInsert { own, other, insert, update }
        }

        fn has_row(&mut self, condition: &str) -> bool {
            let delete = self.other.prepare(&format!("delete from t where {condition}")).unwrap();
            self.other.execute_datums(&delete, &[]).unwrap() == 1
        }
    }

    #[test]
    fn the_next_attempt_at_an_insert_gets_its_id() {
        let mut overtaken = OvertakenInsert::new();
        overtaken.own.execute_datums(&overtaken.insert, &[]).unwrap();
        assert!(overtaken.has_row("id = 4"));
    }

    #[test]
    fn no_lower_id_is_inserted_after_a_table_lock() {
        for lock in ["lock table t in share mode", "lock table t nowait"] {
            let mut overtaken = OvertakenInsert::new();
            overtaken.other.run(&format!("begin; {lock}; commit")).unwrap();
            overtaken.own.execute_datums(&overtaken.insert, &[]).unwrap();
            assert!(overtaken.has_row("id = 6"), "{lock}");
        }
    }

    #[test]
    fn no_other_statement_gets_the_id_of_an_abandoned_insert() {
        let mut overtaken = OvertakenInsert::new();
        overtaken.own.execute_datums(&overtaken.update, &[]).unwrap();
        assert!(overtaken.has_row("version = 6"));
    }
}
