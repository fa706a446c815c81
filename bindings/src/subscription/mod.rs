//! Change streams and live queries. Each has a session of its own, with the role and settings that its connection had when it began.

mod source;

use crate::connection::{Connection, Interrupt};
use crate::rows::Row;
use crate::types::{Field, Value};
use orrery_base::Result;
pub use source::{Events, KnownSettings, Subscription};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// What a [`Change`] says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Operation {
    /// It has a new row.
    Insert,
    /// It has an old and a new row.
    Update,
    /// It has an old row.
    Delete,
    /// All rows were deleted.
    Truncate,
    /// Rows changed without events: forget them, and read the table anew.
    Reset,
    /// Its new row is a row of a snapshot.
    Read,
    /// The snapshot is complete.
    Ready,
}

impl Operation {
    /// In lower case.
    pub fn name(self) -> &'static str {
        ["insert", "update", "delete", "truncate", "reset", "read", "ready"][self as usize]
    }
}

/// An event of a [`ChangeStream`].
#[derive(Clone)]
#[non_exhaustive]
pub struct Change {
    /// What happened.
    pub operation: Operation,
    /// The row before.
    pub old: Option<Row>,
    /// The row after.
    pub new: Option<Row>,
    /// `None` in a snapshot.
    pub commit_time: Option<SystemTime>,
    /// Where to resume after this event. A snapshot has one only at its end.
    pub position: Option<String>,
    /// See [`Events`].
    #[doc(hidden)]
    pub index: usize,
}

/// The committed changes of a table, in order. As an iterator it waits for each, and ends after an error. `Send`.
pub struct ChangeStream {
    source: Subscription,
    pending: VecDeque<Change>,
    position: Option<String>,
    has_failed: bool,
}

/// The result of a query, and then its differences. As an iterator it waits for each, and ends after an error. `Send`.
pub struct LiveQuery {
    source: Subscription,
    has_failed: bool,
}

/// How the result of a [`LiveQuery`] has changed.
#[derive(Clone)]
#[non_exhaustive]
pub struct LiveUpdate {
    /// The columns.
    pub fields: Arc<[Field]>,
    /// `added` is the whole result.
    pub is_first: bool,
    /// With their indexes in the previous result, ascending.
    pub removed: Vec<(usize, Row)>,
    /// With their indexes in the new result, ascending.
    pub added: Vec<(usize, Row)>,
}

impl Connection {
    /// Follows a table's changes after a position, or from now. If the table does not keep its changes and the role owns it, this sets
    /// `changes = '1d'`. Errors: 42P01, 42501; 55000 or 25001 if it cannot set that; 22023 for an invalid position, 72000 for one that is too old.
    pub fn subscribe(&self, table: &str, from: Option<&str>) -> Result<ChangeStream> {
        Subscription::of_table(self, table, from, false).map(ChangeStream::new)
    }

    /// The same, but the table's rows follow each [`Operation::Reset`], and then the changes since exactly those rows. Without `from`, it
    /// starts with a reset.
    pub fn subscribe_with_snapshot(&self, table: &str, from: Option<&str>) -> Result<ChangeStream> {
        Subscription::of_table(self, table, from, true).map(ChangeStream::new)
    }

    /// Follows a query's result. Errors: 42601; those of the query come in place of its first update.
    pub fn live_query(&self, sql: &str, params: &[Value]) -> Result<LiveQuery> {
        Ok(LiveQuery {
            source: Subscription::of_query(self, &self.prepare(sql)?, params)?,
            has_failed: false,
        })
    }
}

impl ChangeStream {
    fn new(source: Subscription) -> ChangeStream {
        ChangeStream {
            position: source.position().map(str::to_owned),
            source,
            pending: VecDeque::new(),
            has_failed: false,
        }
    }

    /// The next change; `None` if none comes in time. An error loses none. Errors: those of [`Connection::subscribe`]; 57014.
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<Change>> {
        if self.pending.is_empty() {
            self.pending.extend(self.source.poll(timeout)?.into_iter().flat_map(|it| it.changes));
        }
        let change = self.pending.pop_front();
        if self.pending.is_empty() {
            self.position = self.source.position().map(str::to_owned);
        } else if let Some(position) = change.as_ref().and_then(|it| it.position.clone()) {
            self.position = Some(position);
        }
        Ok(change)
    }

    /// Where to resume after the changes taken so far; `None` until the first snapshot is complete.
    pub fn position(&self) -> Option<&str> {
        self.position.as_deref()
    }

    /// Ends a wait from another thread, with 57014.
    pub fn interrupt_handle(&self) -> Interrupt {
        self.source.interrupt_handle()
    }
}

impl Iterator for ChangeStream {
    type Item = Result<Change>;

    fn next(&mut self) -> Option<Result<Change>> {
        (!self.has_failed)
            .then(|| self.next_timeout(Duration::MAX))?
            .inspect_err(|_| self.has_failed = true)
            .transpose()
    }
}

impl LiveQuery {
    /// The next update; `None` if none comes in time. Errors: those of the query; 57014.
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<LiveUpdate>> {
        Ok(self.source.poll(timeout)?.map(|Events { fields, changes }| LiveUpdate {
            fields,
            is_first: changes.first().is_some_and(|it| it.operation == Operation::Reset),
            removed: changes.iter().filter_map(|it| Some((it.index, it.old.clone()?))).collect(),
            added: changes.into_iter().filter_map(|it| Some((it.index, it.new?))).collect(),
        }))
    }

    /// Ends a wait from another thread, with 57014.
    pub fn interrupt_handle(&self) -> Interrupt {
        self.source.interrupt_handle()
    }
}

impl Iterator for LiveQuery {
    type Item = Result<LiveUpdate>;

    fn next(&mut self) -> Option<Result<LiveUpdate>> {
        (!self.has_failed)
            .then(|| self.next_timeout(Duration::MAX))?
            .inspect_err(|_| self.has_failed = true)
            .transpose()
    }
}

impl LiveUpdate {
    /// Turns the previous result into the new one.
    pub fn apply(&self, rows: &mut Vec<Row>) {
        let mut removed = self.removed.iter().map(|it| it.0).peekable();
        let previous = std::mem::take(rows).into_iter().enumerate();
        let mut kept =
            previous.filter(|it| !self.is_first && removed.next_if_eq(&it.0).is_none()).map(|it| it.1);
        for (index, row) in &self.added {
            rows.extend(kept.by_ref().take(index.saturating_sub(rows.len())));
            rows.push(row.clone());
        }
        rows.extend(kept);
    }
}
