//! PostgreSQL's protocol without a socket or a login, for the npm package's `orrerydb/pglite`.

use crate::Database;
use crate::runner::Blocking;
use crate::session::Session;
use crate::stream::Link;
use orrery_base::task::{BoxFuture, lock};
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{DatabaseCommand, Host, Prepared, Settings, Tag, Task, TaskRunner};
use orrery_wire::{Backend, CancelKey, Channel, Transport};
use std::future::{pending, poll_fn, ready};
use std::mem::take;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

/// A session that takes a client's messages as bytes, and runs them on the calling thread.
pub struct ProtocolSession {
    buffers: Buffers,
    /// `None` once the session has ended.
    backend: Option<Pin<Box<dyn Future<Output = Result<()>>>>>,
}

impl ProtocolSession {
    /// Errors: 0A000 unless the database runs in this process.
    pub fn new(database: &Database) -> Result<ProtocolSession> {
        #[cfg_attr(
            target_family = "wasm",
            expect(irrefutable_let_patterns, reason = "all sessions are embedded there")
        )]
        let Session::Embedded(session) = Session::new(&database.0) else {
            return Err(Error::unsupported("a protocol session on another process's database"));
        };
        session.serve(&[], None)?;
        let link = database.connect().link.clone();
        let buffers = Buffers::default();
        let backend = Backend::new(Channel::new(buffers.clone()), session, InlineHost { link });
        // Nothing can send a cancel request while a statement has the thread.
        let served = async { backend.serve(&CancelKey { process: 0, secret: vec![0; 4] }).await };
        let mut started = ProtocolSession { buffers, backend: Some(Box::pin(served)) };
        started.exchange(&[])?;
        Ok(started)
    }

    /// Returns all that a server would send before it waits for more. Errors: why the session has ended.
    pub fn exchange(&mut self, messages: &[u8]) -> Result<Vec<u8>> {
        let backend = self
            .backend
            .as_mut()
            .ok_or_else(|| Error::new(SqlState::CONNECTION_FAILURE, "the session has ended"))?;
        lock(&self.buffers.input).extend_from_slice(messages);
        let serve = || backend.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        if let Poll::Ready(outcome) = orrery_drivers::with_statement_stack(serve) {
            self.backend = None;
            outcome?;
        }
        Ok(take(&mut lock(&self.buffers.output)))
    }
}

#[derive(Clone, Default)]
struct Buffers {
    input: Arc<Mutex<Vec<u8>>>,
    output: Arc<Mutex<Vec<u8>>>,
}

impl Transport for Buffers {
    fn receive(&mut self, into: &mut Vec<u8>) -> impl Future<Output = Result<()>> + Send {
        poll_fn(move |_| {
            let input = take(&mut *lock(&self.input));
            into.extend_from_slice(&input);
            if input.is_empty() { Poll::Pending } else { Poll::Ready(Ok(())) }
        })
    }

    fn send(&mut self, bytes: &[u8]) -> impl Future<Output = Result<()>> + Send {
        lock(&self.output).extend_from_slice(bytes);
        ready(Ok(()))
    }
}

struct InlineHost {
    link: Link,
}

impl TaskRunner for InlineHost {
    fn now(&self) -> Micros {
        Blocking(&self.link).now()
    }

    fn run<T: Send>(&mut self, task: Task<T>) -> impl Future<Output = T> + Send {
        ready(self.link.drive(task))
    }

    fn commit(&mut self, task: Task<Result<()>>) -> impl Future<Output = Result<()>> + Send {
        ready(self.link.answer(task))
    }
}

impl Host for InlineHost {
    /// The session is never ended for being idle.
    fn sleep(&self, _: u64) -> BoxFuture<'static, ()> {
        Box::pin(pending())
    }

    fn admit(&mut self, _: &orrery_engine::Session, _: &[u8]) -> impl Future<Output = Result<()>> + Send {
        ready(Ok(()))
    }

    fn release(&mut self) {}

    fn manage<'a>(
        &'a mut self,
        _: &'a orrery_engine::Session,
        command: &'a DatabaseCommand,
    ) -> BoxFuture<'a, Result<Tag>> {
        Box::pin(ready(Err(Error::unsupported(format!("{} without a server", command.tag())))))
    }

    fn observe(&mut self, _: &Prepared, _: Micros, _: &Settings, _: Option<&Error>) {}
}
