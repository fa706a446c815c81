//! What stands in for the server under the targets of protocols.

use orrery_base::rng::Rng;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Error, Result, SqlState};
use orrery_drivers::{Driver, MemoryDriver};
use orrery_engine::{Database, DatabaseCommand, Host, Prepared, Session, Settings, Tag, Task, TaskRunner};
use orrery_gateway::served::ServedSession;
use orrery_gateway::{Gateway, Login, Moved, Transport};
use std::sync::Arc;

/// Its input arrives in pieces of any size.
pub(crate) struct Pipe<'a> {
    pub(crate) input: &'a [u8],
    pub(crate) output: &'a mut Vec<u8>,
    pub(crate) rng: &'a mut Rng,
}

impl Transport for Pipe<'_> {
    async fn receive(&mut self, into: &mut Vec<u8>) -> Result<()> {
        let count = (*self.rng.pick(&[1, 8, 50, 1000])).min(self.input.len()).max(1);
        into.extend(
            self.input
                .split_off(..count)
                .ok_or_else(|| Error::new(SqlState::CONNECTION_FAILURE, "the end"))?,
        );
        Ok(())
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<()> {
        self.output.extend(bytes);
        Ok(())
    }
}

/// It lets everybody in, and asks the user `u` for a password.
pub(crate) struct Connection<'a> {
    pub(crate) pipe: Pipe<'a>,
    pub(crate) database: &'a Database,
    pub(crate) host: OnTheSpot,
}

impl Transport for Connection<'_> {
    async fn receive(&mut self, into: &mut Vec<u8>) -> Result<()> {
        self.pipe.receive(into).await
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<()> {
        self.pipe.send(bytes).await
    }
}

impl Gateway for Connection<'_> {
    type Host = OnTheSpot;

    fn offers_tls(&self) -> bool {
        false
    }

    async fn start_tls(&mut self, _: Vec<u8>) -> Result<()> {
        Err(Error::unsupported("TLS"))
    }

    fn is_private(&self) -> bool {
        true
    }

    fn needs_secret(&self, user: &str, _: &str) -> bool {
        user == "u"
    }

    async fn log_in(&mut self, login: Login) -> Result<ServedSession<OnTheSpot>> {
        let session = self.database.session();
        session.serve(&login.settings, None).map(|()| ServedSession::new((session, self.host.clone())))
    }

    async fn move_to_leader(&mut self, _: &mut ServedSession<OnTheSpot>, _: Vec<u8>) -> Result<Moved> {
        Ok(Moved::No)
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        self.pipe.rng.clone().fill(bytes);
    }
}

/// Runs tasks at once.
#[derive(Clone)]
pub(crate) struct OnTheSpot {
    pub(crate) disk: Arc<MemoryDriver>,
    /// They ring at once, or never.
    pub(crate) do_timers_ring: bool,
}

impl OnTheSpot {
    pub(crate) fn new(disk: &Arc<MemoryDriver>) -> Self {
        OnTheSpot { disk: disk.clone(), do_timers_ring: false }
    }
}

impl TaskRunner for OnTheSpot {
    fn now(&self) -> Micros {
        self.disk.now()
    }

    async fn run<T: Send>(&mut self, task: Task<T>) -> T {
        self.disk.run(task)
    }
}

impl Host for OnTheSpot {
    fn sleep(&self, _: u64) -> BoxFuture<'static, ()> {
        if self.do_timers_ring { Box::pin(async {}) } else { Box::pin(std::future::pending()) }
    }

    async fn admit(&mut self, _: &Session, _: &[u8]) -> Result<()> {
        Ok(())
    }

    fn release(&mut self) {}

    fn manage<'a>(&'a mut self, _: &'a Session, command: &'a DatabaseCommand) -> BoxFuture<'a, Result<Tag>> {
        Box::pin(async { Err(Error::unsupported(command.tag())) })
    }

    fn observe(&mut self, _: &Prepared, _: Micros, _: &Settings, _: Option<&Error>) {}
}
