//! The process that has a shared file open: it admits clients, each on a thread of its own, and leaves without cutting them off.

use super::door::Door;
use super::gate::{Gate, Pass, handed_over};
use super::postgres::{self, Wire};
use super::{SILENCE_MAX, guest_session, is_proof_of, other_user};
use crate::Database;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::PerProcess;
use orrery_drivers::sockets::Socket;
use orrery_engine::WeakSession;
use orrery_engine::{Mailbox, Session};
use orrery_wire::attach::{self, sharing};
use orrery_wire::startup::{self, Opening};
use orrery_wire::{CancelKey, Channel};
use std::collections::BTreeMap;
use std::io::Write;
use std::net::Shutdown;
use std::sync::{Arc, Condvar, Mutex, Once, PoisonError, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

/// How long new transactions wait while an owner tries to leave.
const PAUSE: Duration = Duration::from_secs(1);
/// A process that exits tries so often. New transactions wait for a quarter of each try.
const EXIT_PAUSE_COUNT: usize = 5;
const BREATHER: Duration = Duration::from_millis(50);
/// As a main thread has it, so that statements nest as deeply.
const STACK_BYTES: usize = 8 << 20;

static OWNERS: PerProcess<Mutex<Vec<Weak<Owner>>>> = PerProcess::new();

/// See the module.
pub(crate) struct Owner {
    pub(super) gate: Gate,
    door: Door,
    /// The sessions of its own program.
    own_sessions: Mutex<Vec<WeakSession>>,
    /// The secret of all its sessions' keys. It also tells this owner from the next.
    secret: [u8; 4],
    acceptor: Mutex<Option<JoinHandle<()>>>,
    /// Set before the gate opens.
    database: Mutex<Option<Database>>,
    /// The thread that closes it for a program that has already let go.
    successor_wait: Mutex<Option<JoinHandle<()>>>,
    clients: Mutex<BTreeMap<u32, Client>>,
    client_left: Condvar,
}

struct Client {
    socket: Arc<Socket>,
    mailbox: Arc<Mailbox>,
    kind: ClientKind,
}

#[derive(Clone, Copy, PartialEq)]
enum ClientKind {
    Guest,
    Postgres { is_of_this_process: bool },
}

/// A client that has logged in. Dropping it takes it from the owner's list.
pub(super) struct Admitted<'o> {
    pub(super) owner: &'o Owner,
    pub(super) database: Database,
    pub(super) key: CancelKey,
}

impl Owner {
    /// Answers pings at once, and all else after [`Owner::serve`].
    pub(super) fn listen(door: Door) -> Result<Arc<Owner>> {
        static EXIT_HANDLER: Once = Once::new();
        EXIT_HANDLER.call_once(|| orrery_drivers::at_exit(leave_all));

        let owner = Arc::new(Owner {
            gate: Gate::default(),
            door,
            own_sessions: Mutex::default(),
            secret: (orrery_drivers::entropy() as u32).to_le_bytes(),

            acceptor: Mutex::default(),
            database: Mutex::default(),
            successor_wait: Mutex::default(),
            clients: Mutex::default(),
            client_left: Condvar::new(),
        });
        *lock(&owner.acceptor) = Some(owner.spawn("orrery-listener", Owner::accept_all)?);
        let mut owners = lock(OWNERS.get());
        owners.retain(|known| known.strong_count() > 0);
        owners.push(Arc::downgrade(&owner));
        Ok(owner)
    }

    pub(super) fn open_door(&self) -> Result<std::path::PathBuf> {
        self.door.open()
    }

    /// Ends the session when the program closes the database, though guests may keep the engine running.
    pub(crate) fn adopt(&self, session: &Session) {
        let mut sessions = lock(&self.own_sessions);
        if sessions.len() == sessions.capacity() {
            sessions.retain(|session| !session.is_dropped());
        }
        sessions.push(session.downgrade());
    }

    fn end_own_sessions(&self) {
        self.tell_postgres_clients(true, Mailbox::terminate);
        // Without clients, the database closes at once, and ends them with its own error.
        if !lock(&self.clients).is_empty() {
            lock(&self.own_sessions).iter().for_each(WeakSession::terminate);
        }
    }

    pub(super) fn serve(&self, database: Database) {
        *lock(&self.database) = Some(database);
        self.gate.open();
    }

    /// Closes the database between its clients' transactions. If that takes long, it returns and a thread goes on waiting.
    pub(crate) fn retire(self: &Arc<Self>) -> Result<()> {
        self.gate.pause();
        self.end_own_sessions();
        if self.gate.close_when_idle(PAUSE) {
            return self.close();
        }
        let waiter = self.spawn("orrery-handover", |owner| {
            while !owner.gate.close_when_idle(Duration::from_secs(3600)) {}
            // The program has moved on. The next owner recovers whatever was not folded.
            drop(owner.close());
        });
        waiter.map(|waiter| *lock(&self.successor_wait) = Some(waiter)).or_else(|_| self.close())
    }

    /// Ends all sessions, closes the database and stops listening.
    pub(super) fn close(&self) -> Result<()> {
        self.dismiss_clients();
        // Newcomers are told to wait for the last checkpoint. No socket may be made once the lock is free.
        if self.door.open().is_err() {
            self.door.stop();
        }
        let database = lock(&self.database).take();
        let closed = database.map_or(Ok(()), Database::close);
        self.door.stop();
        join(&self.acceptor).and(closed)
    }

    fn dismiss_clients(&self) {
        self.gate.close();
        let clients = lock(&self.clients);
        for client in clients.values() {
            client.mailbox.terminate();
            if client.kind == ClientKind::Guest {
                // Its thread wakes and says farewell. This fails only if the guest has left.
                let _ = client.socket.shutdown(Shutdown::Read);
            }
        }
        // A commit under way is answered. A guest that does not read cannot hold the file.
        let (clients, _) = self
            .client_left
            .wait_timeout_while(clients, SILENCE_MAX, |clients| !clients.is_empty())
            .unwrap_or_else(PoisonError::into_inner);
        for client in clients.values() {
            // This fails only if the client has left.
            let _ = client.socket.shutdown(Shutdown::Both);
        }
    }

    /// Gives open transactions some seconds, since the process is about to exit.
    fn leave(&self) {
        self.end_own_sessions();
        for _ in 0..EXIT_PAUSE_COUNT {
            self.gate.pause();
            if self.gate.close_when_idle(PAUSE / 4) || self.gate.close_when_idle(PAUSE * 3 / 4) {
                break;
            }
            self.tell_postgres_clients(false, Mailbox::drain);
        }
        self.dismiss_clients();
        // Nobody is left to hear of a panic.
        drop(join(&self.successor_wait));
    }

    fn tell_postgres_clients(&self, is_of_this_process: bool, tell: fn(&Mailbox)) {
        lock(&self.clients)
            .values()
            .filter(|client| client.kind == ClientKind::Postgres { is_of_this_process })
            .for_each(|client| tell(&client.mailbox));
    }

    fn spawn(
        self: &Arc<Self>,
        name: &str,
        work: impl FnOnce(Arc<Owner>) + Send + 'static,
    ) -> Result<JoinHandle<()>> {
        let owner = self.clone();
        let thread = std::thread::Builder::new()
            .name(name.to_owned())
            .stack_size(STACK_BYTES)
            .spawn(move || work(owner));
        thread
            .map_err(|error| Error::new(SqlState::SYSTEM_ERROR, format!("could not start a thread: {error}")))
    }

    fn accept_all(self: Arc<Self>) {
        let Some(listener) = self.door.wait_until_open() else { return };
        while let Some(accepted) = listener.accept().transpose() {
            let is_served = accepted.is_ok_and(|socket| {
                self.spawn("orrery-guest", |owner| owner.receive(Arc::new(socket))).is_ok()
            });
            if !is_served {
                // The process is out of descriptors or threads. The client tries again, or reports the timeout.
                std::thread::sleep(BREATHER);
            }
        }
    }

    fn receive(&self, socket: Arc<Socket>) {
        if let Err(reason) = self.converse(&socket) {
            // The client may be the one that has ended it.
            let _ = (&**socket).write_all(&sharing::farewell(&reason));
        }
    }

    /// Errors: what the client has not been told yet.
    fn converse(&self, socket: &Arc<Socket>) -> Result<()> {
        let mut channel = Channel::new(Wire::new(socket.clone()));
        let peer = socket.peer().ok().filter(|peer| peer.is_same_user).ok_or_else(other_user)?;
        match crate::runner::complete(startup::opening(&mut channel, false))? {
            Opening::Tls => unreachable!("TLS was not offered"),
            Opening::Cancel(key) => {
                self.cancel(socket, &key);
                Ok(())
            }
            Opening::Join(_, option) => {
                let proof = self.check_guest(&option)?;
                let pass = self.gate.enter()?;
                let (admitted, session) =
                    self.admit(&pass, socket, ClientKind::Guest, None, || Ok(proof.to_owned()))?;
                drop(pass);
                guest_session::serve(&admitted, session, socket);
                Ok(())
            }
            Opening::Login(login) => {
                // Such a client cannot move to another owner, so it keeps its pass.
                let pass = self.gate.enter()?;
                let kind = ClientKind::Postgres { is_of_this_process: peer.is_this_process };
                let (admitted, session) = self.admit(&pass, socket, kind, Some(&login.user), || {
                    crate::runner::complete(startup::token(&mut channel))
                })?;
                postgres::serve(&admitted, session, channel, login)
            }
        }
    }

    fn cancel(&self, socket: &Socket, key: &CancelKey) {
        let is_ours = key.secret == self.secret;
        if key.process == sharing::PING && (is_ours || key.secret.is_empty()) {
            // The guest may have got its answer, and left.
            let _ = (&**socket).write_all(b"!");
        } else if let Some(client) = lock(&self.clients).get(&key.process).filter(|_| is_ours) {
            client.mailbox.cancel();
        }
    }

    /// Returns the proof in a guest's start-up option. Errors: 0A000 for another version, 55006 for another file.
    fn check_guest<'o>(&self, option: &'o str) -> Result<&'o str> {
        let version = format!("{} {} ", attach::VERSION, sharing::VERSION);
        let Some((identity, proof)) = option.strip_prefix(&version).and_then(|rest| rest.split_once(' '))
        else {
            let message = format!(
                "process {} has this database open with Orrery {}, which this version cannot attach to",
                std::process::id(),
                env!("CARGO_PKG_VERSION")
            );
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        };
        if identity != self.door.location.identity {
            return Err(Error::new(
                SqlState::OBJECT_IN_USE,
                "the log's folder is in use for another file of this name",
            ));
        }
        Ok(proof)
    }

    /// Errors: 28P01 without the proof that an encrypted file needs.
    fn admit(
        &self,
        _: &Pass<'_>,
        socket: &Arc<Socket>,
        kind: ClientKind,
        role: Option<&str>,
        proof: impl FnOnce() -> Result<String>,
    ) -> Result<(Admitted<'_>, Session)> {
        let database = lock(&self.database).clone().ok_or_else(handed_over)?;
        let engine = database.0.engine("sharing")?;
        if let Some(keyring) = engine.store().keyring()
            && !is_proof_of(&keyring, &proof()?)
        {
            return Err(Error::new(
                SqlState::INVALID_PASSWORD,
                "the database is encrypted, and the client has not proved that it has a key",
            ));
        }
        let mut session = role.map_or_else(|| engine.session(), |role| engine.session_as(role));
        // Such a client cannot say what durability its program has asked for.
        if kind == (ClientKind::Postgres { is_of_this_process: false }) {
            session.set_durability(orrery_store::Durability::Full);
        }
        let key = CancelKey { process: session.id() as u32, secret: self.secret.to_vec() };
        lock(&self.clients)
            .insert(key.process, Client { socket: socket.clone(), mailbox: session.mailbox().clone(), kind });
        Ok((Admitted { owner: self, database, key }, session))
    }
}

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        let shared = &self.database.0;
        if let Some(task) = shared.embedded().and_then(orrery_engine::Database::tidy) {
            orrery_drivers::run(&*shared.driver, task);
        }
        lock(&self.owner.clients).remove(&self.key.process);
        self.owner.client_left.notify_all();
    }
}

fn join(thread: &Mutex<Option<JoinHandle<()>>>) -> Result<()> {
    let thread = lock(thread).take();
    thread
        .map_or(Ok(()), JoinHandle::join)
        .map_err(|_| Error::internal("a thread of the file's owner panicked"))
}

extern "C" fn leave_all() {
    let owners = std::mem::take(&mut *lock(OWNERS.get()));
    owners.iter().filter_map(Weak::upgrade).for_each(|owner| owner.leave());
}
