//! PostgreSQL's protocol on the owner's socket, for psql and drivers. One thread runs one connection.

use super::owner::Admitted;
use crate::Database;
use crate::database::Engine;
use crate::self_wait;
use orrery_base::task::{BoxFuture, lock};
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::Driver;
use orrery_drivers::sockets::{Bell, Interest, Socket, is_transient};
use orrery_engine::{DatabaseCommand, Host, Prepared, Session, Settings, Tag, Task, TaskRunner};
use orrery_types::names::DATABASE_NAME;
use orrery_wire::startup::Login;
use orrery_wire::{Backend, Channel, Transport};
use std::future::{poll_fn, ready};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

/// How often a long statement looks whether its client is still there.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Where PostgreSQL's clients of this system user reach a file. The user and the database are both `orrery`.
#[derive(Clone)]
#[non_exhaustive]
pub struct PostgresAddress {
    /// The folder of the socket, which clients take as their `host`. The port is 5432.
    pub folder: PathBuf,
    /// Set if the file is encrypted.
    pub password: Option<String>,
}

impl Database {
    /// Makes sure that some process owns the file, and says where it listens. Errors: 0A000 for a database that is not shared.
    pub fn postgres_address(&self) -> Result<PostgresAddress> {
        self.0.check_open()?;
        let (file, keyring) = match &self.0.engine {
            Engine::Embedded(engine) if let Some(owner) = &self.0.owner => {
                (owner.open_door()?, engine.store().keyring())
            }
            Engine::Attached(server) if let Some(guest) = &server.guest => {
                server.connect()?;
                (guest.location.path()?, guest.keyring())
            }
            _ => {
                return Err(Error::unsupported(
                    "listening on a database that is in memory, exclusive, read-only or a server's",
                ));
            }
        };
        Ok(PostgresAddress {
            folder: orrery_drivers::files::log_dir_of(&file),
            password: keyring.as_deref().map(super::proof_of),
        })
    }
}

/// Errors: why the login has failed.
pub(super) fn serve(
    admitted: &Admitted<'_>,
    session: Session,
    channel: Channel<Wire>,
    login: Login,
) -> Result<()> {
    if login.database != DATABASE_NAME {
        let error = Error::new(
            SqlState::INVALID_CATALOG_NAME,
            format!("database \"{}\" does not exist", login.database),
        );
        return Err(error.with_hint(format!("A file has the one database {DATABASE_NAME}.")));
    }
    if login.is_replication {
        return Err(Error::unsupported("replication without orrery serve"));
    }
    let wire = channel.transport().clone();
    let mut host = ThreadHost::new(admitted.database.0.driver.clone(), wire.clone());
    // The system user could open the file, so it needs no role's password.
    let credentials = crate::runner::complete(host.run(session.database().credentials(&login.user)))?;
    let Some(credentials) = credentials.filter(|role| role.can_login && role.can_connect) else {
        return Err(Error::new(
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION,
            format!("role \"{}\" does not exist or is not permitted to log in", login.user),
        ));
    };
    session.serve(&[credentials.settings, login.settings].concat(), None)?;
    crate::runner::complete(host.run(session.authorization()))?;
    // The client has been told why its session has ended.
    wire.block_on(Backend::new(channel, session, host).serve(&admitted.key)).map(drop).map_err(gone)
}

/// A socket, which blocks until [`Wire::block_on`], and what its connection's future waits for.
#[derive(Clone)]
pub(super) struct Wire {
    socket: Arc<Socket>,
    awaited: Arc<Mutex<Awaited>>,
}

#[derive(Default)]
struct Awaited {
    interest: Interest,
    deadline: Option<Instant>,
}

struct BellWaker {
    bell: Bell,
}

impl Wake for BellWaker {
    fn wake(self: Arc<Self>) {
        self.bell.ring();
    }
}

impl Wire {
    pub(super) fn new(socket: Arc<Socket>) -> Wire {
        Wire { socket, awaited: Arc::default() }
    }

    fn block_on<T>(&self, future: impl Future<Output = T>) -> io::Result<T> {
        self.socket.set_nonblocking(true)?;
        let ringer = Arc::new(BellWaker { bell: Bell::new()? });
        let waker = Waker::from(ringer.clone());
        let mut future = Box::pin(future);
        loop {
            let serve = || future.as_mut().poll(&mut Context::from_waker(&waker));
            if let Poll::Ready(outcome) = orrery_drivers::with_statement_stack(serve) {
                return Ok(outcome);
            }
            let Awaited { interest, deadline } = std::mem::take(&mut *lock(&self.awaited));
            ringer.bell.wait_with(
                self.socket.as_fd(),
                interest,
                deadline.map(|deadline| deadline.saturating_duration_since(Instant::now())),
            )?;
        }
    }

    /// Reads or writes at least one byte.
    fn transfer(
        &self,
        interest: Interest,
        mut attempt: impl FnMut() -> io::Result<usize>,
    ) -> Poll<Result<usize>> {
        loop {
            return match attempt() {
                Ok(0) => Poll::Ready(Err(gone(io::ErrorKind::UnexpectedEof.into()))),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) if is_transient(&error) => {
                    lock(&self.awaited).interest = interest;
                    Poll::Pending
                }
                outcome => Poll::Ready(outcome.map_err(gone)),
            };
        }
    }
}

impl Transport for Wire {
    fn receive(&mut self, into: &mut Vec<u8>) -> impl Future<Output = Result<()>> + Send {
        poll_fn(move |_| {
            let mut buffer = [0; 16 << 10];
            self.transfer(Interest::Read, || (&**self.socket).read(&mut buffer))
                .map_ok(|count| into.extend_from_slice(&buffer[..count]))
        })
    }

    async fn send(&mut self, mut bytes: &[u8]) -> Result<()> {
        while !bytes.is_empty() {
            let count = poll_fn(|_| self.transfer(Interest::Write, || (&**self.socket).write(bytes))).await?;
            bytes = &bytes[count..];
        }
        Ok(())
    }
}

/// Runs a session's tasks on its connection's thread, without a server's limits.
pub(super) struct ThreadHost {
    driver: Arc<dyn Driver>,
    wire: Wire,
    /// Set for a guest, once it has named its thread.
    pub(super) self_wait: Option<self_wait::Detector>,
}

impl ThreadHost {
    pub(super) fn new(driver: Arc<dyn Driver>, wire: Wire) -> ThreadHost {
        ThreadHost { driver, wire, self_wait: None }
    }
}

impl TaskRunner for ThreadHost {
    fn now(&self) -> Micros {
        self.driver.now()
    }

    fn run<T: Send>(&mut self, task: Task<T>) -> impl Future<Output = T> + Send {
        let cancel = task.cancel_handle();
        ready(orrery_drivers::run_watched(&*self.driver, task, CHECK_INTERVAL, || {
            if self.wire.socket.is_abandoned()
                || self.self_wait.as_mut().is_some_and(self_wait::Detector::look)
            {
                cancel.cancel();
            }
        }))
    }
}

impl Host for ThreadHost {
    fn sleep(&self, micros: u64) -> BoxFuture<'static, ()> {
        let end = Instant::now() + Duration::from_micros(micros);
        let awaited = self.wire.awaited.clone();
        Box::pin(poll_fn(move |_| {
            if Instant::now() >= end {
                return Poll::Ready(());
            }
            let deadline = &mut lock(&awaited).deadline;
            *deadline = Some(deadline.map_or(end, |earlier| earlier.min(end)));
            Poll::Pending
        }))
    }

    fn admit(&mut self, _: &Session, _: &[u8]) -> impl Future<Output = Result<()>> + Send {
        ready(Ok(()))
    }

    fn release(&mut self) {}

    fn manage<'a>(&'a mut self, _: &'a Session, command: &'a DatabaseCommand) -> BoxFuture<'a, Result<Tag>> {
        Box::pin(ready(Err(Error::unsupported(format!("{} without a server", command.tag())))))
    }

    fn observe(&mut self, _: &Prepared, _: Micros, _: &Settings, _: Option<&Error>) {}
}

/// 08006
pub(super) fn gone(error: io::Error) -> Error {
    Error::new(SqlState::CONNECTION_FAILURE, format!("the client has left: {error}"))
}
