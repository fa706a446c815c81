//! A session on another machine, with the methods of an embedded one.

use super::{Executed, RemoteSession, Servers};
use crate::connection::Answer;
use crate::session::Work;
use crate::stream::{Link, RowStream};
use orrery_base::{Error, Result};
use orrery_engine::{Cancel, Parser, Prepared, Tag};
use orrery_types::SqlType;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::datum::Datum;
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

pub(crate) struct Session {
    pub(crate) id: u64,
    /// `Database::connect` has no way to fail, so every call answers why it did.
    remote: Result<Arc<dyn RemoteSession>>,
    parser: Arc<Parser>,
}

impl Session {
    pub(crate) fn new(servers: &Servers) -> Session {
        Session::over(servers, (servers.open)())
    }

    pub(super) fn over(servers: &Servers, remote: Result<Arc<dyn RemoteSession>>) -> Session {
        static COUNT: AtomicU64 = AtomicU64::new(1);
        Session { id: COUNT.fetch_add(1, Ordering::Relaxed), remote, parser: servers.parser.clone() }
    }

    pub(crate) fn remote(&self) -> Result<&dyn RemoteSession> {
        self.remote.as_deref().map_err(Clone::clone)
    }

    pub(crate) fn prepare(&self, sql: &str) -> Result<Arc<Prepared>> {
        let remote = self.remote()?;
        self.parser.prepare(sql).inspect_err(|_| remote.fail_transaction())
    }

    pub(crate) fn parse(&self, sql: &str) -> Result<Vec<Arc<Prepared>>> {
        let remote = self.remote()?;
        Parser::parse(sql).inspect_err(|_| remote.fail_transaction())
    }

    pub(crate) fn execute(&self, link: &Link, prepared: &Prepared, params: &[Datum]) -> Result<Answer> {
        if prepared.as_of_micros().is_some() {
            return Err(refused("`Statement::as_of`").with_hint("Write AS OF SYSTEM TIME."));
        }
        match self
            .remote()?
            .execute(prepared, params, &link.tick())
            .map_err(|it| it.shifted(prepared.offset_chars()))?
        {
            Executed::Done(tag) => Ok(Answer::Done(tag)),
            Executed::Rows { fields, format, tag, batches, rest } => {
                prepared.record_fields(&fields.as_slice().into());
                Ok(Answer::Rows(match rest {
                    Some(rest) => {
                        RowStream::new(link.clone(), Work::Remote(rest), fields, tag, format, self.id)
                    }
                    None => RowStream::finished(link.clone(), fields, batches.into(), tag, format),
                }))
            }
        }
    }

    pub(crate) fn execute_many(
        &self,
        link: &Link,
        prepared: &Prepared,
        types: &[SqlType],
        params: &Batch,
    ) -> Result<Tag> {
        let row = |row| params.columns.iter().zip(types).map(|(it, ty)| datum_at(&**it, *ty, row)).collect();
        let rows = (0..params.row_count).map(row).collect::<Result<Vec<_>>>()?;
        self.remote()?.execute_many(prepared, &rows, &link.tick())
    }
}

impl Link {
    /// A [`super::Tick`] that calls the connection's watcher when it is due.
    pub(crate) fn tick(&self) -> impl Fn(&Cancel) {
        let start = Instant::now();
        let watched = Cell::new(start);
        move |cancel| {
            if let Some(watch) = self.watch.as_ref().filter(|it| watched.get().elapsed() >= it.every) {
                watch.look(start, cancel);
                watched.set(Instant::now());
            }
        }
    }
}

/// For what PostgreSQL's protocol cannot carry.
pub(crate) fn refused(what: &str) -> Error {
    Error::unsupported(format_args!("{what} over a connection by URL"))
}
