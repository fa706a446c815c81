//! A driver's connection: the server's own protocol code, as a task on the simulated machine, behind a pipe in memory.

use super::conversation::Conversation;
use super::gate::Gate;
use crate::host::{Host, Slot};
use orrery_base::task::{Task, lock};
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState};
use orrery_engine::{Database, DatabaseCommand, Prepared, Session, Settings, Tag, TaskRunner};
use orrery_wire::startup::{self, Login, Opening};
use orrery_wire::{Backend, CancelKey, Channel, Transport};
use std::future::{poll_fn, ready};
use std::mem::take;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

pub(super) struct Served {
    pipe: Pipe,
    ended: Slot<()>,
    pub conversation: Conversation,
}

#[derive(Clone, Default)]
struct Pipe {
    state: Arc<Mutex<PipeState>>,
}

#[derive(Default)]
struct PipeState {
    input: Vec<u8>,
    output: Vec<u8>,
    /// Set while the backend waits for input.
    reader: Option<Waker>,
    is_closed: bool,
    /// The injected error that the next write or commit gets.
    conflict: Option<Error>,
    /// Set by the login.
    session: Option<Session>,
}

impl Served {
    /// Starts a backend, which waits for a start-up packet. `defaults` are settings that the packet may override.
    pub fn start(host: &mut Host, gate: Gate, defaults: Vec<(String, String)>) -> Served {
        let database = host.database().expect("each step begins with a database").clone();
        let pipe = Pipe::default();
        let backend_pipe = pipe.clone();
        let ended =
            host.spawn(|cx| serve(SimulatedHost { cx, pipe: backend_pipe, gate }, database, defaults));
        Served { pipe, ended, conversation: Conversation::default() }
    }

    pub fn push(&self, bytes: &[u8], conflict: Option<Error>) {
        let mut state = lock(&self.pipe.state);
        state.input.extend_from_slice(bytes);
        state.conflict = conflict;
        state.reader.take().into_iter().for_each(Waker::wake);
    }

    /// Whether the backend has done all that it can without more input.
    pub fn is_done(&self) -> bool {
        self.has_ended() || lock(&self.pipe.state).reader.is_some()
    }

    pub fn has_ended(&self) -> bool {
        lock(&self.ended).is_some()
    }

    pub fn take_output(&self) -> Vec<u8> {
        take(&mut lock(&self.pipe.state).output)
    }

    pub fn take_session(&self) -> Option<Session> {
        lock(&self.pipe.state).session.take()
    }
}

/// The backend sees its client go, and rolls back.
impl Drop for Served {
    fn drop(&mut self) {
        let mut state = lock(&self.pipe.state);
        state.is_closed = true;
        state.reader.take().into_iter().for_each(Waker::wake);
    }
}

async fn serve(host: SimulatedHost, database: Database, defaults: Vec<(String, String)>) {
    let mut channel = Channel::new(host.pipe.clone());
    let admitted = match startup::opening(&mut channel, false).await {
        Ok(Opening::Login(login)) if !login.is_replication => {
            log_in(&host, &database, &login, defaults).await.map(|session| (session, login.secret_bytes))
        }
        Ok(_) => Err(Error::unsupported("this kind of connection in a simulation")),
        Err(error) => Err(error),
    };
    let (session, secret_bytes) = match admitted {
        Ok(admitted) => admitted,
        Err(error) => return channel.send_fatal(&error).await,
    };
    lock(&host.pipe.state).session = Some(session.clone());
    let key = CancelKey { process: session.id() as u32, secret: vec![0; secret_bytes] };
    // The client has been told why the connection ends, if it is still there.
    drop(Backend::new(channel, session, host).serve(&key).await);
}

/// Needs no password. A user that the test has not created is the superuser, so that any configuration connects.
async fn log_in(
    host: &SimulatedHost,
    database: &Database,
    login: &Login,
    mut settings: Vec<(String, String)>,
) -> Result<Session> {
    let mut session = match host.cx.run(database.credentials(&login.user)).await? {
        Some(credentials) => {
            settings.extend(credentials.settings);
            database.session_as(&login.user)
        }
        None => database.session(),
    };
    settings.extend(login.settings.iter().cloned());
    host.gate.guard(&mut session);
    session.serve(&settings, None).map(|()| session)
}

impl Transport for Pipe {
    fn receive(&mut self, into: &mut Vec<u8>) -> impl Future<Output = Result<()>> + Send {
        poll_fn(move |context| {
            let mut state = lock(&self.state);
            if state.is_closed {
                return Poll::Ready(Err(Error::new(SqlState::CONNECTION_FAILURE, "the client is gone")));
            }
            if state.input.is_empty() {
                state.reader = Some(context.waker().clone());
                return Poll::Pending;
            }
            into.append(&mut state.input);
            Poll::Ready(Ok(()))
        })
    }

    fn send(&mut self, bytes: &[u8]) -> impl Future<Output = Result<()>> + Send {
        let mut state = lock(&self.state);
        if state.output.len() + bytes.len() > super::execute::RESULT_BYTES_MAX {
            return ready(Err(super::execute::too_large()));
        }
        state.output.extend_from_slice(bytes);
        ready(Ok(()))
    }
}

struct SimulatedHost {
    cx: Cx,
    pipe: Pipe,
    gate: Gate,
}

impl TaskRunner for SimulatedHost {
    const HAS_RUNNING_CLOCK: bool = false;

    fn now(&self) -> Micros {
        self.cx.now()
    }

    fn run<T: Send>(&mut self, task: Task<T>) -> impl Future<Output = T> + Send {
        self.cx.run(task)
    }
}

impl orrery_engine::Host for SimulatedHost {
    fn sleep(&self, micros: u64) -> BoxFuture<'static, ()> {
        let cx = self.cx.clone();
        let until = cx.now().saturating_add(micros);
        Box::pin(poll_fn(move |_| {
            if cx.now() >= until {
                return Poll::Ready(());
            }
            cx.wake_no_later_than(until);
            Poll::Pending
        }))
    }

    fn admit(&mut self, _: &Session, _: &[u8]) -> impl Future<Output = Result<()>> + Send {
        ready(Ok(()))
    }

    fn release(&mut self) {}

    async fn pace(&mut self, session: &Session, statement: &Prepared) -> Result<()> {
        self.gate.begin_statement(statement.is_control()).await;
        let can_conflict = statement.may_write() || statement.ends_block();
        let Some(conflict) = lock(&self.pipe.state).conflict.take_if(|_| can_conflict) else { return Ok(()) };
        // A COMMIT that fails still ends its block.
        if statement.ends_block() {
            self.cx.run(session.execute(&session.prepare("ROLLBACK")?, Vec::new())).await?;
        }
        Err(conflict)
    }

    fn manage<'a>(&'a mut self, _: &'a Session, command: &'a DatabaseCommand) -> BoxFuture<'a, Result<Tag>> {
        let refusal = Error::unsupported(format!("{} in a simulation", command.tag()))
            .with_hint("Each run has one database, which answers to any name.");
        Box::pin(ready(Err(refusal)))
    }

    fn observe(&mut self, _: &Prepared, _: Micros, _: &Settings, _: Option<&Error>) {}
}
