//! The socket of one session, shared by its connection and its results: one call at a time.
//!
//! - N1: a line that has lost an answer is never used again.
//! - N2: a request to cancel is carried out before the next call is sent, so it cannot hit that one.
//! - N3: a forked child neither reads, writes nor shuts down the parent's socket.

use super::lost;
use crate::connection::Watch;
use crate::database::inherited;
use orrery_base::task::{Cancel, lock};
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::Birth;
use orrery_wire::attach::client::{self, Inbox};
use orrery_wire::attach::{Call, Codec, Polled};
use std::io::{self, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

/// How often a waiting thread looks for an interrupt.
const TICK: Duration = Duration::from_millis(10);
/// A server that recovers its databases answers only after that.
const LOGIN_TIME: Duration = Duration::from_secs(60);
const READ_BYTES: usize = 16 << 10;
/// Bytes for COPY in one call.
const WRITE_BYTES: usize = 4 << 20;

pub(super) struct Line {
    stream: UnixStream,
    socket: PathBuf,
    cancel_request: Vec<u8>,
    pub(super) cancel: Cancel,
    /// Held for the length of a call.
    inbox: Mutex<Inbox>,
    block: Mutex<Option<bool>>,
    /// Handles that were dropped, of which the server has not heard yet.
    dropped: Mutex<Vec<u64>>,
    /// Why it has ended.
    end: OnceLock<Error>,
    birth: Birth,
}

impl Line {
    /// Logs in. Errors: 08006, and those of [`Inbox::welcome`].
    pub(super) fn open(socket: PathBuf, startup: &[u8]) -> Result<Line> {
        let stream = UnixStream::connect(&socket).map_err(lost)?;
        stream.set_read_timeout(Some(TICK)).and_then(|()| (&stream).write_all(startup)).map_err(lost)?;
        let (mut inbox, start) = (Inbox::default(), Instant::now());
        let cancel_request = loop {
            receive(&stream, &mut inbox)?;
            match inbox.welcome()? {
                Some(cancel_request) => break cancel_request,
                None if start.elapsed() > LOGIN_TIME => return Err(lost("it does not answer")),
                None => {}
            }
        };
        let (cancel, block, dropped, end) = Default::default();
        Ok(Line {
            stream,
            socket,
            cancel_request,
            cancel,
            inbox: inbox.into(),
            block,
            dropped,
            end,
            birth: Birth::here(),
        })
    }

    /// A block whose line has ended stays open and failed, so that no commit of it seems to succeed.
    pub(super) fn transaction_status(&self) -> Option<bool> {
        lock(&self.block).map(|has_failed| has_failed || self.end.get().is_some())
    }

    pub(super) fn handle(self: &Arc<Self>, number: u64) -> Handle {
        Handle { line: self.clone(), number, is_open: true, block: None }
    }

    /// Errors: the call's; 08006, or the server's reason for ending the session.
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
        if self.birth.is_inherited() {
            return Err(inherited());
        }
        let inbox = self.inbox.lock().map_err(|_| self.end(lost("a panic interrupted a call")))?;
        let outcome = self.exchange(inbox, call, watch, commits);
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
        call: &Call,
        watch: Option<&Watch>,
        commits: impl Fn() -> bool,
    ) -> Result<T> {
        self.end.get().cloned().map_or(Ok(()), Err)?;
        if call.begins_statement() {
            self.cancel.reset();
        }
        if let Err(error) = (&self.stream).write_all(&client::request(call, self.cancel.is_asked())?) {
            // The server may have said why it left.
            let farewell = receive(&self.stream, &mut inbox).and_then(|()| inbox.answer::<()>());
            return Err(self.end(farewell.err().unwrap_or_else(|| lost(error))));
        }
        match self.wait(&mut inbox, watch).map_err(|error| self.end(error)) {
            Ok(answer) => {
                *lock(&self.block) = answer.block;
                answer.outcome
            }
            Err(error) if commits() => {
                let message = "the connection to the server ended, and it is not known whether the transaction committed";
                Err(Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message)
                    .with_detail(error.message()))
            }
            Err(error) => Err(error),
        }
    }

    fn wait<T: Codec>(&self, inbox: &mut Inbox, watch: Option<&Watch>) -> Result<client::Answer<T>> {
        let start = Instant::now();
        let mut watched = start;
        loop {
            receive(&self.stream, inbox)?;
            if let Some(answer) = inbox.answer()? {
                return Ok(answer);
            }
            if let Some(watch) = watch.filter(|watch| watched.elapsed() >= watch.every) {
                watch.look(start, &self.cancel);
                watched = Instant::now();
            }
            // Again at each tick: one may fail, or overtake its statement.
            if self.cancel.is_asked() {
                drop(self.ask_to_cancel());
            }
        }
    }

    fn ask_to_cancel(&self) -> io::Result<u64> {
        let mut stream = UnixStream::connect(&self.socket)?;
        stream.write_all(&self.cancel_request)?;
        // The server hangs up when it is done (N2).
        io::copy(&mut stream, &mut io::sink())
    }

    /// Never waits for another call: that one does it when it is over.
    fn close_dropped(&self) {
        while !lock(&self.dropped).is_empty() {
            let Ok(inbox) = self.inbox.try_lock() else { return };
            let handles = std::mem::take(&mut *lock(&self.dropped));
            // It fails only with the line, and then all is closed.
            drop(self.exchange::<()>(inbox, &Call::Close { handles }, None, || false));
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

/// Takes what comes within a tick.
fn receive(mut stream: &UnixStream, inbox: &mut Inbox) -> Result<()> {
    let mut buffer = [0; READ_BYTES];
    match stream.read(&mut buffer) {
        Ok(0) => return Err(lost("it has gone")),
        Ok(count) => inbox.push(&buffer[..count]),
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
        Err(error) => return Err(lost(error)),
    }
    Ok(())
}

/// A result, COPY or backup under way in the server. Dropping it ends that.
pub(crate) struct Handle {
    line: Arc<Line>,
    number: u64,
    is_open: bool,
    block: Option<Arc<()>>,
}

impl Handle {
    /// It is counted among the results of a transaction block, while it lives.
    pub(super) fn counted_in(mut self, block: Option<Arc<()>>) -> Handle {
        self.block = block;
        self
    }

    /// The next part, unless it is at its end, and what the server says beside it: see [`Call::Next`].
    pub(crate) fn next<T: Codec, U: Codec>(&mut self, watch: Option<&Watch>) -> Result<(Option<T>, U)> {
        let answer: (Option<T>, U) = self.line.call(&Call::Next { handle: self.number }, watch)?;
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
        calls.try_for_each(|call| self.line.call(&call, watch))
    }

    /// Ends a COPY FROM.
    pub(crate) fn finish(mut self, watch: Option<&Watch>) -> Result<orrery_engine::Tag> {
        self.is_open = false;
        self.line.call_that_commits(&Call::Next { handle: self.number }, watch, || self.block.is_none())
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
