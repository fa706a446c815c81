//! The socket of one session, shared by its connection and its results: one call at a time.
//!
//! - N1: a line that has lost an answer is never used again.
//! - N2: a request to cancel is carried out before the next call is sent, so it cannot hit that one.
//! - N3: a forked child neither reads, writes nor shuts down the parent's socket.

use super::lost;
use crate::connection::Watch;
use crate::database::inherited;
use crate::self_wait::thread_in_process;
use crate::sharing::{self, Liveness, Program};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::Birth;
use orrery_drivers::sockets::{Socket, is_transient};
use orrery_wire::attach::client::{self, Inbox};
use orrery_wire::attach::sharing::{Interjection, Request};
use orrery_wire::attach::{Call, Codec, Polled, write_answer};
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

/// How often a waiting thread looks for an interrupt.
const TICK: Duration = Duration::from_millis(10);
/// A server that recovers its databases answers only after that.
const LOGIN_TIME: Duration = Duration::from_secs(60);
const READ_BYTES: usize = 16 << 10;
/// Bytes for COPY in one call.
const WRITE_BYTES: usize = 4 << 20;

/// Who is at the other end.
pub(crate) enum Peer {
    Server { socket: PathBuf },
    Owner { file: Arc<sharing::Location> },
}

pub(crate) struct Line {
    stream: Socket,
    peer: Peer,
    cancel_request: Vec<u8>,
    program: Arc<Program>,
    /// The files that the owner's COPY has open here.
    streams: orrery_drivers::Streams,
    /// Held for the length of a call.
    inbox: Mutex<Inbox>,
    /// The thread that answers a callback meanwhile; 0: none.
    called_back: AtomicU64,
    /// Whether the owner has run a routine for the last statement.
    pub(super) has_run_routine: AtomicBool,
    block: Mutex<Option<bool>>,
    /// Handles that were dropped, of which the server has not heard yet.
    dropped: Mutex<Vec<u64>>,
    /// Why it has ended.
    end: OnceLock<Error>,
    birth: Birth,
}

/// What is sent, to be answered.
enum Message<'m> {
    Call(&'m Call),
    Request(&'m Request),
}

impl Line {
    pub(crate) fn dial(socket: &Path) -> io::Result<Socket> {
        let stream = Socket::connect(socket, sharing::SILENCE_MAX)?;
        stream.set_read_timeout(Some(TICK))?;
        stream.set_write_timeout(Some(TICK)).map(|()| stream)
    }

    /// Logs in on what [`Line::dial`] has given. Errors: those of a call, and of [`Inbox::welcome`].
    pub(crate) fn open(stream: Socket, peer: Peer, startup: &[u8], program: Arc<Program>) -> Result<Line> {
        let mut line = Line {
            stream,
            peer,
            cancel_request: Vec::new(),
            program,
            streams: Default::default(),
            inbox: Mutex::default(),
            called_back: AtomicU64::new(0),
            has_run_routine: AtomicBool::new(false),
            block: Mutex::default(),
            dropped: Mutex::default(),
            end: OnceLock::new(),
            birth: Birth::here(),
        };
        line.send(startup)?;
        line.cancel_request = line.welcome()?;
        Ok(line)
    }

    fn welcome(&self) -> Result<Vec<u8>> {
        let start = Instant::now();
        let mut liveness = self.liveness();
        let mut inbox = lock(&self.inbox);
        loop {
            self.receive(&mut inbox, &mut liveness)?;
            match inbox.welcome()? {
                Some(cancel_request) => return Ok(cancel_request),
                None if liveness.is_none() && start.elapsed() > LOGIN_TIME => {
                    return Err(lost("it does not answer"));
                }
                None => {}
            }
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.end.get().is_some()
    }

    /// Whether `error` is the loss of its owner, after which the call has left no trace.
    pub(super) fn was_cut_off(&self, error: &Error) -> bool {
        matches!(self.peer, Peer::Owner { .. })
            && self.has_ended()
            && matches!(error.code(), SqlState::SERIALIZATION_FAILURE | SqlState::CANNOT_CONNECT_NOW)
    }

    /// A block that was lost with its line stays open and failed, so that no commit of it seems to succeed.
    pub(super) fn transaction_status(&self) -> Option<bool> {
        let is_lost = || matches!(self.peer, Peer::Server { .. }) || self.program.check_portable().is_err();
        lock(&self.block).map(|has_failed| has_failed || self.has_ended() && is_lost())
    }

    /// Its block has ended, or goes on with another line.
    pub(super) fn forget_block(&self) {
        assert!(self.has_ended(), "the owner would still have the block");
        *lock(&self.block) = None;
    }

    /// The error of a call that is not sent again, as the program gets it.
    pub(crate) fn give_up(&self, error: Error) -> Error {
        if self.has_ended() && lock(&self.block).is_some() {
            self.program.fail_block();
        }
        if self.was_cut_off(&error) && error != super::closed() { sharing::cut_off() } else { error }
    }

    pub(super) fn handle(self: &Arc<Self>, number: u64) -> Handle {
        Handle { line: self.clone(), number, is_open: true, block: None, may_have_committed: false }
    }

    /// Errors: the call's; 08006, or the server's reason for ending the session; 40001 if the owner has gone.
    pub(super) fn call<T: Codec>(&self, call: &Call, watch: Option<&Watch>) -> Result<T> {
        self.call_that_commits(call, watch, || false)
    }

    /// The same, but 08007 when the line ends after a call that may have arrived and that `commits`, which is asked only then.
    pub(super) fn call_that_commits<T: Codec>(
        &self,
        call: &Call,
        watch: Option<&Watch>,
        commits: impl Fn() -> bool,
    ) -> Result<T> {
        self.ask(Message::Call(call), watch, commits)
    }

    /// The same for what only an owner takes.
    pub(crate) fn request<T: Codec>(&self, request: &Request, commits: bool) -> Result<T> {
        self.ask(Message::Request(request), None, || commits)
    }

    fn ask<T: Codec>(
        &self,
        message: Message<'_>,
        watch: Option<&Watch>,
        commits: impl Fn() -> bool,
    ) -> Result<T> {
        if self.birth.is_inherited() {
            return Err(inherited());
        }
        if self.called_back.load(Ordering::Relaxed) == thread_in_process() {
            return Err(Error::new(
                SqlState::OBJECT_IN_USE,
                "a function cannot read a result of the connection that calls it",
            ));
        }
        let inbox = self.inbox.lock().map_err(|_| self.end(lost("a panic interrupted a call")))?;
        let outcome = self.exchange(inbox, message, watch, commits);
        self.close_dropped();
        outcome
    }

    /// Hangs up; the server rolls back what is open. Answers the first reason that was given.
    pub(super) fn end(&self, why: Error) -> Error {
        let why = self.end.get_or_init(|| why).clone();
        self.hang_up();
        why
    }

    fn exchange<T: Codec>(
        &self,
        mut inbox: MutexGuard<'_, Inbox>,
        message: Message<'_>,
        watch: Option<&Watch>,
        commits: impl Fn() -> bool,
    ) -> Result<T> {
        self.end.get().cloned().map_or(Ok(()), Err)?;
        let bytes = match message {
            Message::Request(request) => request.to_bytes()?,
            Message::Call(call) => {
                if call.begins_statement() {
                    self.program.cancel.reset();
                    self.has_run_routine.store(false, Ordering::Relaxed);
                }
                client::request(call, self.program.cancel.is_asked())?
            }
        };
        if let Err(error) = self.send(&bytes) {
            // The server may have said why it left.
            let farewell = self.receive(&mut inbox, &mut None).and_then(|()| inbox.answer::<()>());
            return Err(self.end(farewell.err().unwrap_or(error)));
        }
        let had_run_routine = self.has_run_routine.load(Ordering::Relaxed);
        let commits = || {
            commits()
                || !had_run_routine
                    && self.has_run_routine.load(Ordering::Relaxed)
                    && lock(&self.block).is_none()
        };
        match self.wait(&mut inbox, watch) {
            Ok(answer) => {
                *lock(&self.block) = answer.block;
                answer.outcome
            }
            // With this code an owner says that it has not run the call.
            Err(error)
                if matches!(self.peer, Peer::Owner { .. })
                    && error.code() == SqlState::CANNOT_CONNECT_NOW =>
            {
                Err(self.end(error))
            }
            Err(error) if commits() => Err(self.unknown_outcome(&self.end(error))),
            Err(error) => Err(self.end(error)),
        }
    }

    fn unknown_outcome(&self, cause: &Error) -> Error {
        let unknown = |event: &str| {
            Error::new(
                SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
                format!("{event}, and it is not known whether the transaction committed"),
            )
        };
        match self.peer {
            Peer::Server { .. } => unknown("the connection to the server ended").with_detail(cause.message()),
            Peer::Owner { .. } => {
                let event = if self.was_cut_off(cause) {
                    "the process that owned the database has ended"
                } else {
                    cause.message()
                };
                unknown(event).with_hint("Look whether it has, before you run it again.")
            }
        }
    }

    fn wait<T: Codec>(&self, inbox: &mut Inbox, watch: Option<&Watch>) -> Result<client::Answer<T>> {
        let start = Instant::now();
        let mut watched = start;
        let mut liveness = self.liveness();
        let mut state = None;
        loop {
            self.receive(inbox, &mut liveness)?;
            while let Some(interjection) = inbox.interjection()? {
                match interjection {
                    Interjection::State(sent) => state = Some(sent),
                    Interjection::RunsRoutine => self.has_run_routine.store(true, Ordering::Relaxed),
                    Interjection::Callback(callback) => self.call_back(callback)?,
                }
            }
            if let Some(answer) = inbox.answer()? {
                // Without its answer the state would be that after a call which is then sent again.
                return state.map_or(Ok(()), |state| self.program.update(&state)).map(|()| answer);
            }
            if let Some(watch) = watch.filter(|watch| watched.elapsed() >= watch.every) {
                watch.look(start, &self.program.cancel);
                watched = Instant::now();
            }
            // Again at each tick: one may fail, or overtake its statement.
            if self.program.cancel.is_asked() {
                drop(self.ask_to_cancel());
            }
        }
    }

    fn call_back(&self, callback: orrery_wire::attach::sharing::Callback) -> Result<()> {
        self.called_back.store(thread_in_process(), Ordering::Relaxed);
        let answer = self.program.answer(callback, &self.streams);
        self.called_back.store(0, Ordering::Relaxed);
        let mut bytes = Vec::new();
        write_answer(&mut bytes, None, answer)?;
        self.send(&bytes)
    }

    fn ask_to_cancel(&self) -> io::Result<u64> {
        let stream = match &self.peer {
            Peer::Server { socket } => Socket::connect(socket, LOGIN_TIME)?,
            Peer::Owner { file } => {
                Socket::connect(&orrery_drivers::files::socket_of(&file.last_path()), sharing::SILENCE_MAX)?
            }
        };
        (&*stream).write_all(&self.cancel_request)?;
        // The server hangs up when it is done (N2).
        io::copy(&mut &*stream, &mut io::sink())
    }

    fn liveness(&self) -> Option<Liveness<'_>> {
        match &self.peer {
            Peer::Server { .. } => None,
            Peer::Owner { file } => Some(Liveness::new(file, &self.cancel_request)),
        }
    }

    fn send(&self, mut bytes: &[u8]) -> Result<()> {
        let mut liveness = self.liveness();
        while !bytes.is_empty() {
            bytes = &bytes[self.progress((&*self.stream).write(bytes), &mut liveness)?..];
        }
        Ok(())
    }

    /// Takes what comes within a tick.
    fn receive(&self, inbox: &mut Inbox, liveness: &mut Option<Liveness<'_>>) -> Result<()> {
        let mut buffer = [0; READ_BYTES];
        self.progress((&*self.stream).read(&mut buffer), liveness).map(|count| inbox.push(&buffer[..count]))
    }

    /// How many bytes a read or a write has moved; none if its tick has passed.
    fn progress(&self, outcome: io::Result<usize>, liveness: &mut Option<Liveness<'_>>) -> Result<usize> {
        match (outcome, &self.peer) {
            (Ok(count @ 1..), _) => Ok(count),
            (Err(error), _) if is_transient(&error) => {
                liveness.as_mut().map_or(Ok(()), Liveness::check).map(|()| 0)
            }
            (_, Peer::Owner { .. }) => Err(sharing::cut_off()),
            (Ok(_), Peer::Server { .. }) => Err(lost("it has gone")),
            (Err(error), Peer::Server { .. }) => Err(lost(error)),
        }
    }

    /// Never waits for another call: that one does it when it is over.
    fn close_dropped(&self) {
        while !lock(&self.dropped).is_empty() {
            let Ok(inbox) = self.inbox.try_lock() else { return };
            let handles = std::mem::take(&mut *lock(&self.dropped));
            // It fails only with the line, and then all is closed.
            drop(self.exchange::<()>(inbox, Message::Call(&Call::Close { handles }), None, || false));
        }
    }

    /// Closing would not do while a forked child has the socket, too.
    fn hang_up(&self) {
        if !self.birth.is_inherited() {
            drop(self.stream.shutdown(Shutdown::Both));
        }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        self.hang_up();
    }
}

/// A result, COPY or backup under way in the server. Dropping it ends that.
pub(crate) struct Handle {
    line: Arc<Line>,
    number: u64,
    is_open: bool,
    block: Option<Arc<()>>,
    /// These are the rows of a statement that may write outside a block.
    pub(super) may_have_committed: bool,
}

impl Handle {
    /// It is counted among the results of a transaction block, while it lives.
    pub(super) fn counted_in(mut self, block: Option<Arc<()>>) -> Handle {
        self.block = block;
        self
    }

    /// The next part, unless it is at its end, and what the server says beside it: see [`Call::Next`].
    pub(crate) fn next<T: Codec, U: Codec>(&mut self, watch: Option<&Watch>) -> Result<(Option<T>, U)> {
        let answer: (Option<T>, U) =
            self.line.call(&Call::Next { handle: self.number }, watch).map_err(|error| {
                match self.may_have_committed && self.line.has_ended() {
                    true => self.line.unknown_outcome(&error),
                    false => self.line.give_up(error),
                }
            })?;
        self.is_open = answer.0.is_some();
        Ok(answer)
    }

    /// The next events of a subscription.
    pub(crate) fn poll(&self, wait_micros: u64, watch: Option<&Watch>) -> Result<Polled> {
        self.line.call(&Call::Poll { handle: self.number, wait_micros }, watch)
    }

    /// Feeds a COPY FROM.
    pub(crate) fn write(&self, bytes: &[u8], watch: Option<&Watch>) -> Result<()> {
        let mut calls =
            bytes.chunks(WRITE_BYTES).map(|part| Call::Write { handle: self.number, bytes: part.to_vec() });
        calls.try_for_each(|call| self.line.call(&call, watch)).map_err(|error| self.line.give_up(error))
    }

    /// Ends a COPY FROM.
    pub(crate) fn finish(mut self, watch: Option<&Watch>) -> Result<orrery_engine::Tag> {
        self.is_open = false;
        self.line
            .call_that_commits(&Call::Next { handle: self.number }, watch, || self.block.is_none())
            .map_err(|error| self.line.give_up(error))
    }

    /// Whether it has ended with an owner, whose successor could do the same again.
    pub(crate) fn is_orphaned(&self) -> bool {
        matches!(self.line.peer, Peer::Owner { .. }) && self.line.has_ended()
    }

    /// Whether its session is in a call, for whose end it would have to wait.
    pub(crate) fn is_busy(&self) -> bool {
        self.line.inbox.try_lock().is_err()
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        if self.is_open && !self.line.birth.is_inherited() {
            lock(&self.line.dropped).push(self.number);
            self.line.close_dropped();
        }
    }
}
