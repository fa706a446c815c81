//! Where a connection's statements run: in this process, in the server that it is attached to, on another machine, or in a simulation. All
//! above this file is the same for each.

#[cfg(unix)]
use crate::attached;
use crate::connection::Answer;
use crate::database::{Engine, Shared};
use crate::stream::{Link, RowStream};
#[cfg(not(target_family = "wasm"))]
use crate::{remote, simulated};
use orrery_base::{Error, Result};
use orrery_drivers::with_statement_stack;
use orrery_engine::{
    Cancel, CopyIn, CopyOut, Execution, ForText, Prepared, Rows, SchemaScript, StatementDescription,
    TableDescription, Tag,
};
use orrery_types::SqlType;
use orrery_types::columns::Batch;
use orrery_types::datum::Datum;
#[cfg(unix)]
use orrery_wire::attach::{Call, Columns, Source};
use std::sync::Arc;

/// Its methods are those of [`orrery_engine::Session`], driven to their answers.
pub(crate) enum Session {
    Embedded(orrery_engine::Session),
    #[cfg(unix)]
    Attached(Box<attached::Session>),
    #[cfg(not(target_family = "wasm"))]
    Simulated(Box<simulated::Session>),
    #[cfg(not(target_family = "wasm"))]
    Remote(Box<remote::Session>),
}

impl Session {
    pub(crate) fn new(shared: &Shared) -> Session {
        match &shared.engine {
            Engine::Embedded(engine) => {
                let session = engine.session();
                #[cfg(unix)]
                shared
                    .owner
                    .iter()
                    .filter(|_| !shared.is_inherited())
                    .for_each(|owner| owner.adopt(&session));
                Session::Embedded(session)
            }
            #[cfg(unix)]
            Engine::Attached(server) => {
                Session::Attached(attached::Session::new(server, Default::default()).into())
            }
            #[cfg(not(target_family = "wasm"))]
            Engine::Simulated(simulation) => {
                Session::Simulated(simulated::Session::new(simulation.clone()).into())
            }
            #[cfg(not(target_family = "wasm"))]
            Engine::Remote(servers) => Session::Remote(remote::Session::new(servers).into()),
        }
    }

    /// For the fast path, which only this kind has.
    #[inline]
    pub(crate) fn embedded(&self) -> Option<&orrery_engine::Session> {
        match self {
            Session::Embedded(session) => Some(session),
            #[cfg(not(target_family = "wasm"))]
            _ => None,
        }
    }

    pub(crate) fn id(&self) -> u64 {
        match self {
            Session::Embedded(session) => session.id(),
            #[cfg(unix)]
            Session::Attached(session) => session.id,
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(session) => session.number.into(),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => session.id,
        }
    }

    #[inline]
    pub(crate) fn transaction_status(&self) -> Option<bool> {
        match self {
            Session::Embedded(session) => session.transaction_status(),
            #[cfg(unix)]
            Session::Attached(session) => session.transaction_status(),
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(session) => session.simulation.transaction_status(session.number),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => session.remote().ok()?.transaction_status(),
        }
    }

    /// Says that the calling thread runs its statements from now on.
    #[cfg(not(target_family = "wasm"))]
    #[cold]
    pub(crate) fn move_to_this_thread(&self) {
        let thread = crate::self_wait::thread_on_machine();
        match self {
            Session::Embedded(session) => session.set_thread(thread),
            #[cfg(unix)]
            Session::Attached(session) => session.set_thread(thread),
            Session::Simulated(_) | Session::Remote(_) => {}
        }
    }

    pub(crate) fn cancel_handle(&self) -> Cancel {
        match self {
            Session::Embedded(session) => session.cancel_handle(),
            #[cfg(unix)]
            Session::Attached(session) => session.cancel_handle(),
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(_) => Cancel::default(),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => session.remote().map(|it| it.cancel_handle()).unwrap_or_default(),
        }
    }

    pub(crate) fn prepare(&self, sql: &str) -> Result<Arc<Prepared>> {
        with_statement_stack(|| match self {
            Session::Embedded(session) => session.prepare(sql),
            #[cfg(unix)]
            Session::Attached(session) => session.prepare(sql),
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(session) => session.prepare(sql),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => session.prepare(sql),
        })
    }

    pub(crate) fn parse(&self, sql: &str) -> Result<Vec<Arc<Prepared>>> {
        with_statement_stack(|| match self {
            Session::Embedded(session) => session.parse(sql),
            #[cfg(unix)]
            Session::Attached(session) => session.parse(sql),
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(session) => session.parse(sql),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => session.parse(sql),
        })
    }

    pub(crate) fn prepare_text(&self, sql: &str) -> Result<ForText> {
        with_statement_stack(|| match self {
            Session::Embedded(session) => session.prepare_text(sql),
            #[cfg(not(target_family = "wasm"))]
            _ => Ok(ForText { prepared: self.prepare(sql)?, params: Vec::new(), places: Default::default() }),
        })
    }

    pub(crate) fn execute(
        &self,
        link: &Link,
        prepared: &Arc<Prepared>,
        params: Vec<Datum>,
    ) -> Result<Answer> {
        match self {
            Session::Embedded(session) => match link.answer(session.execute(prepared, params))? {
                Execution::Done(tag) => Ok(Answer::Done(tag)),
                Execution::Rows(rows) => {
                    let (fields, tag, format) = (rows.fields().to_vec(), rows.tag(), rows.format());
                    Ok(Answer::Rows(RowStream::new(
                        link.clone(),
                        Work::Embedded(rows),
                        fields,
                        tag,
                        format,
                        session.id(),
                    )))
                }
            },
            #[cfg(unix)]
            Session::Attached(session) => session.execute(link, prepared, params),
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(session) => session.execute(link, prepared, params),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => session.execute(link, prepared, &params),
        }
    }

    pub(crate) fn execute_many(
        &self,
        link: &Link,
        prepared: &Arc<Prepared>,
        types: Vec<SqlType>,
        params: Batch,
    ) -> Result<Tag> {
        match self {
            Session::Embedded(session) => match link.answer(session.execute_many(prepared, types, params))? {
                Execution::Done(tag) => Ok(tag),
                Execution::Rows(_) => {
                    Err(Error::internal("a statement over many rows of parameters gave rows"))
                }
            },
            #[cfg(unix)]
            Session::Attached(session) => {
                let params = Columns::of(&params, types)?;
                session.execute_many(link, &Call::ExecuteMany { statement: Source::of(prepared), params })
            }
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(session) => session.execute_many(prepared, &types, &params),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => session.execute_many(link, prepared, &types, &params),
        }
    }

    pub(crate) fn describe_statement(
        &self,
        link: &Link,
        prepared: &Arc<Prepared>,
    ) -> Result<StatementDescription> {
        match self {
            Session::Embedded(session) => link.answer(session.describe_statement(prepared)),
            #[cfg(unix)]
            Session::Attached(session) => {
                session.call(link, &Call::DescribeStatement { statement: Source::of(prepared) })
            }
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(session) => session.describe(prepared),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => session.remote()?.describe(prepared, &link.tick()),
        }
    }

    pub(crate) fn describe(&self, link: &Link) -> Result<Vec<TableDescription>> {
        match self {
            Session::Embedded(session) => link.drive(session.describe()),
            #[cfg(unix)]
            Session::Attached(session) => session.call(link, &Call::DescribeTables),
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(_) => Err(simulated::refused("describing tables")),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(_) => Err(remote::refused("describing tables")),
        }
    }

    pub(crate) fn schema_script(&self, link: &Link) -> Result<SchemaScript> {
        match self {
            Session::Embedded(session) => link.drive(session.schema_script()),
            #[cfg(unix)]
            Session::Attached(session) => session.call(link, &Call::SchemaScript),
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(_) => Err(simulated::refused("exporting the schema")),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(_) => Err(remote::refused("exporting the schema")),
        }
    }

    pub(crate) fn copy_in(&self, link: &Link, prepared: &Arc<Prepared>) -> Result<Work<CopyIn>> {
        match self {
            Session::Embedded(session) => link.answer(session.copy_in(prepared)).map(Work::Embedded),
            #[cfg(unix)]
            Session::Attached(session) => session.copy_in(link, prepared).map(Work::Attached),
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(_) => Err(simulated::refused("COPY")),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => {
                session.remote()?.copy(prepared, true, &link.tick()).map(Work::Remote)
            }
        }
    }

    pub(crate) fn copy_out(&self, link: &Link, prepared: &Arc<Prepared>) -> Result<(Tag, Work<CopyOut>)> {
        match self {
            Session::Embedded(session) => {
                link.answer(session.copy_out(prepared)).map(|copy| (copy.tag(), Work::Embedded(copy)))
            }
            #[cfg(unix)]
            Session::Attached(session) => {
                session.copy_out(link, prepared).map(|(handle, tag)| (tag, Work::Attached(handle)))
            }
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(_) => Err(simulated::refused("COPY")),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => {
                session.remote()?.copy(prepared, false, &link.tick()).map(|it| (it.tag(), Work::Remote(it)))
            }
        }
    }
}

/// A statement under way. Dropping it ends it.
pub(crate) enum Work<T> {
    Embedded(T),
    #[cfg(unix)]
    Attached(attached::Handle),
    #[cfg(not(target_family = "wasm"))]
    Remote(Box<dyn remote::Transfer>),
}

impl Work<Rows> {
    pub(crate) fn next_batch(self, link: &Link) -> Result<(Option<Batch>, Tag, Self)> {
        match self {
            Work::Embedded(rows) => {
                link.answer(rows.next_batch()).map(|(rows, batch)| (batch, rows.tag(), Work::Embedded(rows)))
            }
            #[cfg(unix)]
            Work::Attached(mut handle) => {
                let (columns, tag) = handle.next::<Columns, _>(link.watch.as_ref())?;
                Ok((columns.map(|it| it.batch()).transpose()?, tag, Work::Attached(handle)))
            }
            #[cfg(not(target_family = "wasm"))]
            Work::Remote(mut transfer) => {
                Ok((transfer.next_batch(&link.tick())?, transfer.tag(), Work::Remote(transfer)))
            }
        }
    }

    /// Whether its next batch would wait for another statement of its session.
    pub(crate) fn is_held_up(&self) -> bool {
        match self {
            Work::Embedded(_) => false,
            #[cfg(unix)]
            Work::Attached(handle) => handle.is_busy(),
            #[cfg(not(target_family = "wasm"))]
            Work::Remote(transfer) => transfer.is_held_up(),
        }
    }
}

impl Work<CopyIn> {
    pub(crate) fn write(self, link: &Link, bytes: &[u8]) -> Result<Self> {
        match self {
            Work::Embedded(copy) => link.answer(copy.write(bytes.to_vec())).map(Work::Embedded),
            #[cfg(unix)]
            Work::Attached(handle) => {
                handle.write(bytes, link.watch.as_ref()).map(|()| Work::Attached(handle))
            }
            #[cfg(not(target_family = "wasm"))]
            Work::Remote(mut transfer) => transfer.write(bytes).map(|()| Work::Remote(transfer)),
        }
    }

    pub(crate) fn finish(self, link: &Link) -> Result<Tag> {
        match self {
            Work::Embedded(copy) => link.answer(copy.finish()),
            #[cfg(unix)]
            Work::Attached(handle) => handle.finish(link.watch.as_ref()),
            #[cfg(not(target_family = "wasm"))]
            Work::Remote(mut transfer) => transfer.finish(&link.tick()).map(|()| transfer.tag()),
        }
    }
}

impl Work<CopyOut> {
    pub(crate) fn read(self, link: &Link) -> Result<(Option<Vec<u8>>, Tag, Self)> {
        match self {
            Work::Embedded(copy) => {
                let (copy, data) = link.answer(copy.next())?;
                Ok((data.map(|data| data.bytes), copy.tag(), Work::Embedded(copy)))
            }
            #[cfg(unix)]
            Work::Attached(mut handle) => {
                handle.next(link.watch.as_ref()).map(|(bytes, tag)| (bytes, tag, Work::Attached(handle)))
            }
            #[cfg(not(target_family = "wasm"))]
            Work::Remote(mut transfer) => {
                Ok((transfer.read(&link.tick())?, transfer.tag(), Work::Remote(transfer)))
            }
        }
    }
}
