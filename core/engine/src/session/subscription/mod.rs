//! Change streams and live queries, in the one form that the bindings and HTTP deliver (docs/guides/changes.md).
//!
//! A subscription is pulled. Between two calls it holds no lock, no snapshot and no queue, so a slow consumer costs no memory.

mod filter;
mod position;
mod start;
mod stream;

use crate::session::Session;
use crate::session::live::{LiveQuery, LiveUpdate};
use crate::state::prepared::Prepared;
use crate::state::session::SessionHandle;
use orrery_base::codec::Stored;
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState, stored};
use orrery_plan::Field;
use orrery_types::SqlType;
use orrery_types::columns::{Batch, array_of};
use orrery_types::datum::Datum;
use std::sync::Arc;
use stream::ChangeStream;

#[derive(Clone, Default)]
pub struct StreamOptions {
    /// As SQL writes it.
    pub table: String,
    /// The position after which it starts; by default now.
    pub from: Option<String>,
    /// The table's rows follow each reset. Without `from`, the stream starts with one.
    pub snapshot: bool,
    /// The caller may hold a lock that ALTER TABLE would wait for forever.
    pub may_hold_locks: bool,
}
stored!(StreamOptions { table, from, snapshot, may_hold_locks });

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Insert,
    Update,
    Delete,
    Truncate,
    /// What the client knows of the rows is void.
    Reset,
    /// A row of a snapshot.
    Read,
    /// The end of a snapshot.
    Ready,
}
stored!(
    enum Operation {
        Insert,
        Update,
        Delete,
        Truncate,
        Reset,
        Read,
        Ready,
    }
);

impl Operation {
    pub fn name(self) -> &'static str {
        ["insert", "update", "delete", "truncate", "reset", "read", "ready"][self as usize]
    }
}

pub struct Event {
    pub operation: Operation,
    /// An index into [`Events::rows`], as `new` is.
    pub old: Option<usize>,
    pub new: Option<usize>,
    pub commit_time: Option<Micros>,
    /// Where to resume after this event. A snapshot has one only at its end.
    pub position: Option<String>,
    /// In a live query: the place of a deleted row in the previous result, or of an inserted one in the new result.
    pub index: usize,
}
stored!(Event { operation, old, new, commit_time, position, index });

impl Event {
    fn new(operation: Operation) -> Event {
        Event { operation, old: None, new: None, commit_time: None, position: None, index: 0 }
    }
}

/// Some events of a stream, or one update of a live query: a reset if it is the whole result, then deletes, then inserts.
pub struct Events {
    pub fields: Vec<Field>,
    pub rows: Batch,
    /// Empty if a stream has only passed changes that are not the client's.
    pub events: Vec<Event>,
    /// Where to resume after all of them.
    pub position: Option<String>,
    /// Changes that were committed before the call are still unread.
    pub is_behind: bool,
}

impl Events {
    fn without_rows(events: Vec<Event>, position: Option<String>) -> Events {
        Events {
            fields: Vec::new(),
            rows: Batch { columns: Vec::new(), row_count: 0 },
            events,
            position,
            is_behind: true,
        }
    }

    fn of_update(update: LiveUpdate) -> Result<Events> {
        let LiveUpdate { fields, is_first, removed, added, .. } = update;
        let (mut events, mut rows) =
            (Vec::from_iter(is_first.then(|| Event::new(Operation::Reset))), Vec::new());
        for (index, row) in removed.into_iter().filter(|_| !is_first) {
            events.push(Event { old: Some(rows.len()), index, ..Event::new(Operation::Delete) });
            rows.push(row);
        }
        for (index, row) in added {
            events.push(Event { new: Some(rows.len()), index, ..Event::new(Operation::Insert) });
            rows.push(row);
        }
        let rows = batch_of(&rows, &mut fields.iter().map(|it| it.ty))?;
        Ok(Events { fields, rows, events, position: None, is_behind: false })
    }
}

fn batch_of(rows: &[Vec<Datum>], types: &mut dyn Iterator<Item = SqlType>) -> Result<Batch> {
    let columns = types.enumerate().map(|(column, ty)| array_of(rows.iter().map(|row| &row[column]), ty));
    Ok(Batch { columns: columns.collect::<Result<_>>()?, row_count: rows.len() })
}

/// It runs in the session that made it, which must stay outside a transaction block: see [`Session::fork`].
pub struct Subscription {
    session: Session,
    source: Source,
    /// Where a stream starts, unless it starts with a snapshot.
    pub start: Option<String>,
}

#[derive(Clone)]
enum Source {
    Table(Arc<ChangeStream>),
    Query(Arc<LiveQuery>),
}

impl Subscription {
    /// Whether [`Subscription::next`] has work.
    pub fn is_due(&self) -> bool {
        match &self.source {
            Source::Table(stream) => stream.is_due(),
            Source::Query(query) => query.is_due(),
        }
    }

    /// Waits until it is due, and does none of the work. Returns `false` at `until`. Errors: 57014.
    pub fn wait(&self, until: Option<Micros>) -> Task<Result<bool>> {
        let source = self.source.clone();
        self.task(move |_, cx| async move {
            match source {
                Source::Table(stream) => stream.wait(&cx, until).await,
                Source::Query(query) => query.wait(&cx, until).await,
            }
        })
    }

    /// Returns `None` at `until`. An error or a dropped task loses nothing. Errors: those of the query or of [`Session::subscribe`]; 57014.
    pub fn next(&self, until: Option<Micros>) -> Task<Result<Option<Events>>> {
        let source = self.source.clone();
        self.task(move |session, cx| async move {
            cx.check_cancel()?;
            match source {
                Source::Table(stream) => {
                    stream.next(&session, &cx, until).await.map_err(crate::statement::errors::shown_error)
                }
                Source::Query(query) => query.next_in(&cx, until).await?.map(Events::of_update).transpose(),
            }
        })
    }

    /// Keeps a cancellation that came before it, or a wait could miss it. The caller resets the session's cancel handle.
    fn task<F: Future + Send + 'static>(&self, body: impl FnOnce(SessionHandle, Cx) -> F) -> Task<F::Output> {
        let session = &self.session.handle;
        Task::with_cancel(session.db.hooks.clone(), session.cancel().clone(), |cx| body(session.clone(), cx))
    }
}

impl Session {
    /// Starts a change stream. Errors: 42P01, 42501, 42809; 55000 or 25001 if the table keeps no changes and cannot be made to; 22023 for
    /// an invalid position, 72000 for one that is too old.
    pub fn subscribe(&self, options: StreamOptions) -> Task<Result<Subscription>> {
        self.handle.task(move |handle, cx| async move {
            let (stream, start) =
                start::stream(&handle, &cx, &options).await.map_err(crate::statement::errors::shown_error)?;
            Ok(Subscription { session: Session { handle }, source: Source::Table(stream.into()), start })
        })
    }

    /// [`Session::live_query`] as a subscription.
    pub fn subscribe_to_query(&self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> Subscription {
        Subscription {
            session: self.clone(),
            source: Source::Query(self.live_query(prepared, params).into()),
            start: None,
        }
    }

    /// A new session with this one's role, settings and registered functions. Errors: 55006 while a statement runs.
    pub fn fork(&self) -> Result<Session> {
        let mut state = self.handle.slot.take()?;
        state.mark_succeeded();
        let fork = self.database().session();
        fork.handle.slot.with(|it| {
            (it.settings, it.login) = (state.settings.clone(), state.login.clone());
            (it.host_functions, it.quota) = (state.host_functions.clone(), state.quota.clone());
        });
        Ok(fork)
    }

    /// The settings and the role, for a session elsewhere. Errors: 55006 while a statement runs.
    pub fn save_settings(&self) -> Result<Vec<u8>> {
        let mut state = self.handle.slot.take()?;
        state.mark_succeeded();
        Ok(state.settings.image().to_bytes())
    }

    /// Applies [`Session::save_settings`] without checking privileges, so it is only for who has the database's file. Errors: 08P01, those of SET.
    pub fn restore_settings(&self, saved: &[u8]) -> Result<()> {
        let image = Stored::from_bytes(saved)
            .ok_or_else(|| Error::new(SqlState::PROTOCOL_VIOLATION, "invalid saved settings"))?;
        Arc::make_mut(&mut self.handle.slot.take()?.settings).apply_image(&image)
    }
}
