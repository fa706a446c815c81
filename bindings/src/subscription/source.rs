//! A subscription of either kind, in this process or in the server that it is attached to. The other languages' bindings build on it.

use super::{Change, Operation};
use crate::connection::{Connection, Interrupt, Statement};
use crate::rows::Row;
use crate::session::{Session, Work};
use crate::stream::Link;
use crate::types::{Field, Value, datums};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::subscription::{self as engine, StreamOptions};
use orrery_types::text::FormatSettings;
#[cfg(unix)]
use orrery_wire::attach::{Call, Source, Values};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// See the module.
pub struct Subscription {
    link: Link,
    work: Work<engine::Subscription>,
    session: Session,
    position: Option<String>,
    #[cfg(unix)]
    subject: Subject,
}

/// What a guest asks of the next owner.
#[cfg(unix)]
enum Subject {
    Table { table: String, snapshot: bool },
    Query { statement: Source, params: Values },
}

/// Some changes of a stream, or one update of a live query: a reset if it is the whole result, then deletes and inserts with their indexes.
pub struct Events {
    /// The columns of their rows.
    pub fields: Arc<[Field]>,
    /// At least one.
    pub changes: Vec<Change>,
}

impl Subscription {
    /// See [`Connection::subscribe`].
    pub fn of_table(
        connection: &Connection,
        table: &str,
        from: Option<&str>,
        snapshot: bool,
    ) -> Result<Subscription> {
        let (link, session) = (connection.link.clone(), fork(connection)?);
        let start = |may_hold_locks| {
            let options = StreamOptions {
                table: table.to_owned(),
                from: from.map(str::to_owned),
                snapshot,
                may_hold_locks,
            };
            match &session {
                Session::Embedded(session) => {
                    link.answer(session.subscribe(options)).map(|it| (it.start.clone(), Work::Embedded(it)))
                }
                #[cfg(unix)]
                Session::Attached(session) => session.subscribe(
                    &link,
                    &Call::Subscribe { options: orrery_base::codec::Stored::to_bytes(&options) },
                ),
                #[cfg(not(target_family = "wasm"))]
                Session::Simulated(_) | Session::Remote(_) => Err(unavailable()),
            }
        };
        let (position, work) = match start(true) {
            // The table must be altered, and outside a block only open results can hold it.
            Err(error)
                if error.code() == SqlState::ACTIVE_SQL_TRANSACTION
                    && connection.transaction_status().is_none() =>
            {
                link.shared.results.let_go(&link, connection.session.id());
                start(false)?
            }
            started => started?,
        };
        Ok(Subscription {
            link,
            work,
            session,
            position,
            #[cfg(unix)]
            subject: Subject::Table { table: table.to_owned(), snapshot },
        })
    }

    /// See [`Connection::live_query`].
    pub fn of_query(
        connection: &Connection,
        statement: &Statement,
        params: &[Value],
    ) -> Result<Subscription> {
        let (link, session, params) = (connection.link.clone(), fork(connection)?, datums(params));
        #[cfg(unix)]
        let subject = Subject::Query { statement: Source::of(&statement.0), params: Values::of(&params) };
        let work = match &session {
            Session::Embedded(session) => Work::Embedded(session.subscribe_to_query(&statement.0, params)),
            #[cfg(unix)]
            Session::Attached(session) => {
                session
                    .subscribe(
                        &link,
                        &Call::LiveQuery { statement: Source::of(&statement.0), params: Values::of(&params) },
                    )?
                    .1
            }
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(_) | Session::Remote(_) => return Err(unavailable()),
        };
        Ok(Subscription {
            link,
            work,
            session,
            position: None,
            #[cfg(unix)]
            subject,
        })
    }

    /// `None` if nothing comes in time.
    pub fn poll(&mut self, timeout: Duration) -> Result<Option<Events>> {
        self.link.shared.check_process()?;
        let (driver, cancel) = (self.link.shared.driver.clone(), self.session.cancel_handle());
        let until = u64::try_from(timeout.as_micros()).ok().and_then(|it| it.checked_add(driver.now()));
        loop {
            let next = self.next(until);
            #[cfg(unix)]
            if next.is_err() && self.follow_owner()? {
                continue;
            }
            if let (Some(mut events), format) = next.inspect_err(|_| cancel.reset())? {
                self.position = events.position.take().or(self.position.take());
                if !events.events.is_empty() {
                    return Ok(Some(Events::new(events, format)));
                } else if events.is_behind {
                    continue;
                }
            }
            if until.is_some_and(|it| driver.now() >= it) {
                return Ok(None);
            }
        }
    }

    /// Where a stream resumes after all that was polled.
    pub fn position(&self) -> Option<&str> {
        self.position.as_deref()
    }

    /// `false` if a poll would find nothing. It costs next to nothing.
    pub fn is_due(&self) -> bool {
        !matches!(&self.work, Work::Embedded(it) if !it.is_due())
    }

    /// Ends the current poll, or else the next.
    pub fn interrupt_handle(&self) -> Interrupt {
        Interrupt(self.session.cancel_handle())
    }

    /// Goes on with the next owner if the last has gone, and returns whether it has. A live query begins with a reset there.
    #[cfg(unix)]
    fn follow_owner(&mut self) -> Result<bool> {
        let (Work::Attached(handle), Session::Attached(session)) = (&self.work, &self.session) else {
            return Ok(false);
        };
        if !handle.is_orphaned() {
            return Ok(false);
        }
        let call = match &self.subject {
            Subject::Query { statement, params } => {
                Call::LiveQuery { statement: statement.clone(), params: params.clone() }
            }
            Subject::Table { table, snapshot } => {
                let options = StreamOptions {
                    table: table.clone(),
                    from: self.position.clone(),
                    snapshot: *snapshot,
                    may_hold_locks: false,
                };
                Call::Subscribe { options: orrery_base::codec::Stored::to_bytes(&options) }
            }
        };
        (_, self.work) = session.subscribe(&self.link, &call)?;
        Ok(true)
    }

    fn next(&self, until: Option<u64>) -> Result<(Option<engine::Events>, FormatSettings)> {
        match &self.work {
            Work::Embedded(it) => Ok((
                self.link.answer(it.next(until))?,
                self.session.embedded().map(|it| it.format()).unwrap_or_default(),
            )),
            #[cfg(unix)]
            Work::Attached(handle) => {
                let wait_micros = until.unwrap_or(u64::MAX).saturating_sub(self.link.shared.driver.now());
                let polled = handle.poll(wait_micros, self.link.watch.as_ref())?;
                Ok((polled.events()?, polled.format))
            }
            #[cfg(not(target_family = "wasm"))]
            Work::Remote(_) => Err(unavailable()),
        }
    }
}

impl Events {
    fn new(events: engine::Events, format: FormatSettings) -> Events {
        let (fields, batch): (Arc<[Field]>, _) = (Field::list(events.fields), Arc::new(events.rows));
        let row = |index| Row::new(fields.clone(), batch.clone(), index, format);
        let changes = events.events.into_iter().map(|it| Change {
            operation: match it.operation {
                engine::Operation::Insert => Operation::Insert,
                engine::Operation::Update => Operation::Update,
                engine::Operation::Delete => Operation::Delete,
                engine::Operation::Truncate => Operation::Truncate,
                engine::Operation::Reset => Operation::Reset,
                engine::Operation::Read => Operation::Read,
                engine::Operation::Ready => Operation::Ready,
            },
            old: it.old.map(row),
            new: it.new.map(row),
            commit_time: it.commit_time.map(|it| SystemTime::UNIX_EPOCH + Duration::from_micros(it)),
            position: it.position,
            index: it.index,
        });
        Events { changes: changes.collect(), fields }
    }
}

fn fork(connection: &Connection) -> Result<Session> {
    let link = &connection.link;
    link.shared.check_process()?;
    match &connection.session {
        Session::Embedded(_) if link.shared.is_read_only => {
            Err(Error::unsupported("a subscription to a file that was opened read-only")
                .with_hint("Such a database shows no later commits."))
        }
        Session::Embedded(session) => session.fork().map(Session::Embedded),
        #[cfg(unix)]
        Session::Attached(session) => {
            let saved = session.call(link, &Call::SaveSettings)?;
            let fork = crate::attached::Session::new(&session.server, session.program.fork());
            fork.call::<()>(link, &Call::RestoreSettings { saved })?;
            Ok(Session::Attached(fork.into()))
        }
        #[cfg(not(target_family = "wasm"))]
        Session::Simulated(_) | Session::Remote(_) => Err(unavailable()),
    }
}

#[cfg(not(target_family = "wasm"))]
fn unavailable() -> Error {
    Error::unsupported("a subscription in a simulation or over a connection by URL")
}

/// Carries an embedded connection's role and settings over to the tab that takes a shared database over.
#[derive(Default)]
pub struct KnownSettings(Option<Arc<orrery_engine::Settings>>);

impl KnownSettings {
    /// `None` if they are what the last call returned.
    pub fn save(&mut self, connection: &Connection) -> Option<Vec<u8>> {
        let session = connection.session.embedded()?;
        let current = session.settings()?;
        let is_known = self.0.replace(current.clone()).is_some_and(|it| Arc::ptr_eq(&it, &current));
        if is_known { None } else { session.save_settings().ok() }
    }

    /// Errors: those of SET.
    pub fn restore(connection: &Connection, saved: &[u8]) -> Result<()> {
        connection
            .session
            .embedded()
            .ok_or_else(|| Error::unsupported("restoring the settings of a server's session"))?
            .restore_settings(saved)
    }
}

impl Connection {
    /// Whether its statements run in this process.
    #[doc(hidden)]
    pub fn is_embedded(&self) -> bool {
        self.session.embedded().is_some()
    }
}
