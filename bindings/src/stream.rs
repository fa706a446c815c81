//! Results that own what they need: what [`Rows`](crate::Rows) is made of, and what the other languages' cursors hold.
//!
//! - O1: a result of any size takes the memory of a batch, with one exception: a result of an open transaction block whose
//!   block goes on with another statement is read to its end first, because that statement moves the block's snapshot.
//!   So is one outside of a block whose thread or connection wants to change the definition of a table ([`OpenResults`]).
//! - O2: a result whose transaction was rolled back gives 24000, never rows of another state.

use crate::connection::{FetchTime, Watch};
use crate::database::Shared;
use crate::rows::Row;
use crate::session::Work;
use crate::types::Field;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Places, Tag, Task};
use orrery_types::columns::Batch;
use orrery_types::columns::array_of;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::ThreadId;

/// Rows of a query, fetched as they are asked for, free of the connection's borrow. `Send`. Dropping it ends the query.
///
/// Rows of a query outside a transaction block live in a snapshot of their own. Inside a block, the connection's next
/// statement first reads the rest of the result into memory, and a rollback ends it (24000).
pub struct RowStream {
    link: Link,
    fields: Arc<[Field]>,
    format: FormatSettings,
    state: SharedState,
    batch: Option<Arc<Batch>>,
    next: usize,
}

/// What running a task takes.
#[derive(Clone)]
pub(crate) struct Link {
    pub(crate) shared: Arc<Shared>,
    pub(crate) watch: Option<Watch>,
    /// The connection's frames. A result keeps those that it began with.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) frames: Option<Arc<crate::registered_frames::Frames>>,
}

impl Link {
    /// Drives a task whose errors may need [`Shared::explain`].
    pub(crate) fn answer<T>(&self, task: Task<Result<T>>) -> Result<T> {
        #[cfg(not(target_family = "wasm"))]
        if let Some(engine) = self.shared.embedded() {
            return self.shared.explain(self.drive_unless_stuck(engine, task));
        }
        self.shared.explain(self.drive(task))
    }

    /// As [`Link::drive`], but see [`crate::self_wait`].
    #[cfg(not(target_family = "wasm"))]
    fn drive_unless_stuck<T>(&self, engine: &orrery_engine::Database, task: Task<Result<T>>) -> Result<T> {
        use crate::self_wait::{Detector, INTERVAL, thread_on_machine};
        let cancel = task.cancel_handle();
        let watch = self.watch.as_ref().map(|watch| (watch, std::time::Instant::now()));
        let mut detector = None;
        let outcome = orrery_drivers::run_watched(
            &*self.shared.driver,
            task,
            watch.map_or(INTERVAL, |(watch, _)| watch.every),
            || {
                watch.inspect(|(watch, start)| watch.look(*start, &cancel));
                if detector.get_or_insert_with(|| Detector::new(engine.clone(), thread_on_machine())).look() {
                    cancel.cancel();
                }
            },
        );
        match detector {
            Some(mut detector) => detector.explain(outcome),
            None => outcome,
        }
    }

    /// See [`Watch::fetch`].
    pub(crate) fn fetch<T>(
        &self,
        fetch_time: &mut FetchTime,
        fetch: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        match &self.watch {
            None => fetch(),
            Some(watch) => watch.fetch(fetch_time, fetch),
        }
    }

    pub(crate) fn drive<T>(&self, task: Task<T>) -> T {
        let driver = &*self.shared.driver;
        match &self.watch {
            None => orrery_drivers::run(driver, task),
            Some(watch) => watch.run(driver, task),
        }
    }
}

pub(crate) type SharedState = Arc<Mutex<State>>;

/// The part that the connection may reach.
pub(crate) struct State {
    rows: Option<Work<orrery_engine::Rows>>,
    ahead: VecDeque<Batch>,
    error: Option<Error>,
    tag: Tag,
    /// Where positions of errors are in the statement's text.
    places: Places,
    /// Whose result it is, and the thread that asked for rows last.
    session: u64,
    thread: ThreadId,
    fetch_time: FetchTime,
}

/// The results of a database that may have rows to give. Outside of transaction blocks each has a snapshot of its own, and keeps its
/// tables from being changed as long as there are rows left in it.
#[derive(Default)]
pub(crate) struct OpenResults(Mutex<Vec<Weak<Mutex<State>>>>);

impl OpenResults {
    fn add(&self, state: &SharedState) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() == all.capacity() {
            all.retain(|it| it.strong_count() > 0);
        }
        all.push(Arc::downgrade(state));
    }

    /// Before a statement that needs a table for itself: results of its own connection and of its thread are read to their end, as nobody
    /// else could do it while that statement waits. Those of others go on by themselves; if there is but one more batch, it is taken.
    pub(crate) fn let_go(&self, link: &Link, session: u64) {
        let all = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        for result in all.iter().filter_map(Weak::upgrade) {
            // One that is being read right now will come to its end, or to its next batch.
            if let Ok(mut state) = result.try_lock()
                && !state.rows.as_ref().is_some_and(Work::is_held_up)
            {
                let is_ours = state.session == session || state.thread == std::thread::current().id();
                state.read_ahead_by(link, if is_ours { usize::MAX } else { 1 });
                if !state.is_open() {
                    continue;
                }
            }
            self.add(&result);
        }
    }
}

pub(crate) fn lock(state: &SharedState) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl State {
    fn of_tag(tag: Tag) -> State {
        let (ahead, places, thread) = (VecDeque::new(), Places::default(), std::thread::current().id());
        State {
            rows: None,
            ahead,
            error: None,
            tag,
            places,
            session: 0,
            thread,
            fetch_time: FetchTime::default(),
        }
    }

    fn pull(&mut self, link: &Link) -> Result<Option<Batch>> {
        link.shared.check_process()?;
        let Some(rows) = self.rows.take() else { return Ok(None) };
        let fetched = link.fetch(&mut self.fetch_time, || rows.next_batch(link));
        let (batch, tag, rows) = fetched.map_err(|error| self.places.restore(error))?;
        self.tag = tag;
        if batch.is_some() {
            self.rows = Some(rows);
        }
        Ok(batch)
    }

    /// Whether there may be rows that were not fetched.
    pub(crate) fn is_open(&self) -> bool {
        self.rows.is_some()
    }

    /// Reads the rest, so that the transaction may go on (O1).
    pub(crate) fn read_ahead(&mut self, link: &Link) {
        self.read_ahead_by(link, usize::MAX);
    }

    /// Reads until so many batches are ahead.
    fn read_ahead_by(&mut self, link: &Link, batch_count: usize) {
        while self.ahead.len() < batch_count && self.error.is_none() && self.is_open() {
            match self.pull(link) {
                Ok(Some(batch)) => self.ahead.push_back(batch),
                Ok(None) => return,
                Err(error) => {
                    self.error = Some(error);
                    return;
                }
            }
        }
    }

    /// The transaction is about to be rolled back (O2).
    pub(crate) fn end(&mut self) {
        if let Some(rows) = self.rows.take() {
            orrery_drivers::with_statement_stack(|| drop(rows));
            let message = "the transaction of this result was rolled back before it was read to its end";
            self.error = Some(Error::new(SqlState::INVALID_CURSOR_STATE, message));
            self.ahead.clear();
        }
    }
}

impl RowStream {
    /// `session`: whose it is.
    pub(crate) fn new(
        link: Link,
        rows: Work<orrery_engine::Rows>,
        fields: Vec<orrery_engine::Field>,
        tag: Tag,
        format: FormatSettings,
        session: u64,
    ) -> Self {
        let state = State { rows: Some(rows), session, ..State::of_tag(tag) };
        let state = Arc::new(Mutex::new(state));
        link.shared.results.add(&state);
        RowStream { link, fields: Field::list(fields), format, state, batch: None, next: 0 }
    }

    /// Runs the query until its first rows are there. Errors: what it meets until then.
    pub fn begin(&mut self) -> Result<()> {
        let mut state = lock(&self.state);
        if state.ahead.is_empty()
            && let Some(error) = state.error.take()
        {
            return Err(error);
        }
        if state.ahead.is_empty()
            && let Some(batch) = state.pull(&self.link)?
        {
            state.ahead.push_back(batch);
        }
        Ok(())
    }

    /// Reads a result of one batch to its end. Returns the error that the reader is going to meet, if it has come up.
    #[cfg(unix)]
    pub(crate) fn prefetch(&self) -> Option<Error> {
        let mut state = lock(&self.state);
        state.read_ahead_by(&self.link, 2);
        state.error.clone()
    }

    /// The next rows, `row_count` at most, without taking them. Errors: what the query meets; taking the rows meets it again.
    pub fn peek(&mut self, row_count: usize) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        let add = |rows: &mut Vec<Row>, batch: Arc<Batch>, first: usize| {
            let wanted = (first..batch.row_count).take(row_count - rows.len());
            rows.extend(wanted.map(|row| Row::new(self.fields.clone(), batch.clone(), row, self.format)));
        };
        if let Some(batch) = &self.batch {
            add(&mut rows, batch.clone(), self.next);
        }
        let (mut state, mut index) = (lock(&self.state), 0);
        while rows.len() < row_count {
            state.read_ahead_by(&self.link, index + 1);
            let Some(batch) = state.ahead.get(index) else {
                return state.error.clone().map_or(Ok(rows), Err);
            };
            add(&mut rows, Arc::new(batch.clone()), 0);
            index += 1;
        }
        Ok(rows)
    }

    /// A result of at most one row, which was read already.
    pub(crate) fn of_row(
        link: Link,
        fields: Vec<orrery_engine::Field>,
        values: Option<&[Datum]>,
        format: FormatSettings,
    ) -> Result<Self> {
        let mut ahead = VecDeque::new();
        if let Some(values) = values {
            let columns = values.iter().zip(&fields).map(|(value, field)| array_of([value], field.ty));
            ahead.push_back(Batch { columns: columns.collect::<Result<_>>()?, row_count: 1 });
        }
        let tag = Tag { command: "SELECT", row_count: Some(ahead.len() as u64), notice: None };
        Ok(RowStream::finished(link, fields, ahead, tag, format))
    }

    /// The rows of a statement that has ended.
    pub(crate) fn finished(
        link: Link,
        fields: Vec<orrery_engine::Field>,
        ahead: VecDeque<Batch>,
        tag: Tag,
        format: FormatSettings,
    ) -> Self {
        let state = Arc::new(Mutex::new(State { ahead, ..State::of_tag(tag) }));
        RowStream { link, fields: Field::list(fields), format, state, batch: None, next: 0 }
    }

    /// It is a text's whose literals became parameters.
    pub(crate) fn with_places(self, places: Places) -> Self {
        lock(&self.state).places = places;
        self
    }

    /// Puts a batch, or the part of it that was not used, back to where it came from.
    pub fn put_back(&mut self, batch: Batch) {
        self.batch = Some(Arc::new(batch));
        self.next = 0;
    }

    pub(crate) fn state(&self) -> &SharedState {
        &self.state
    }

    /// The columns.
    pub fn fields(&self) -> &Arc<[Field]> {
        &self.fields
    }

    /// The command tag (`SELECT 3`), right once all rows were taken.
    pub fn tag(&self) -> Tag {
        lock(&self.state).tag.clone()
    }

    /// The next batch of columns; what is left of a batch whose rows were being read is given first. Errors: what the query
    /// meets; nothing comes after one.
    pub fn next_batch(&mut self) -> Result<Option<Batch>> {
        if let Some(batch) = self.batch.take()
            && self.next < batch.row_count
        {
            let row_count = batch.row_count - self.next;
            let columns = batch.columns.iter().map(|column| column.slice(self.next, row_count)).collect();
            self.next = 0;
            return Ok(Some(Batch { columns, row_count }));
        }
        self.next = 0;
        self.fetch()
    }

    fn fetch(&self) -> Result<Option<Batch>> {
        let mut state = lock(&self.state);
        state.thread = std::thread::current().id();
        if let Some(batch) = state.ahead.pop_front() {
            return Ok(Some(batch));
        }
        match state.error.take() {
            Some(error) => Err(error),
            None => state.pull(&self.link),
        }
    }

    fn next_row(&mut self) -> Result<Option<Row>> {
        loop {
            if let Some(batch) = &self.batch
                && self.next < batch.row_count
            {
                let row = Row::new(self.fields.clone(), batch.clone(), self.next, self.format);
                self.next += 1;
                return Ok(Some(row));
            }
            self.next = 0;
            self.batch = None;
            match self.fetch()? {
                Some(batch) => self.batch = Some(Arc::new(batch)),
                None => return Ok(None),
            }
        }
    }
}

impl Drop for RowStream {
    fn drop(&mut self) {
        if self.link.shared.is_inherited() {
            // The query is the parent's, and so are the locks that ending it would take.
            let _kept = std::mem::ManuallyDrop::new(self.state.clone());
            return;
        }
        // A sort or join that was not read to its end leaves files behind.
        orrery_drivers::with_statement_stack(|| lock(&self.state).rows = None);
        if let Some(task) = self.link.shared.embedded().and_then(orrery_engine::Database::tidy) {
            self.link.drive(task);
        }
    }
}

impl Iterator for RowStream {
    type Item = Result<Row>;
    fn next(&mut self) -> Option<Result<Row>> {
        self.next_row().transpose()
    }
}
