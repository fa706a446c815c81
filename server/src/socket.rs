//! A client's stream under the protocol, and the check whether the client is still there (`client_connection_check_interval`).

use crate::platform::{Platform, Stream};
use orrery_base::task::{BoxFuture, lock};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Mailbox;
use orrery_wire::Transport;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWrite};

/// How much a check reads ahead to find the end of the stream.
const AHEAD_BYTES_MAX: usize = 64 << 10;

/// The protocol and the [`Watch`] use it from the same task, so its lock is never contended.
#[derive(Clone)]
pub(crate) struct Socket(Arc<Mutex<Input>>);

struct Input {
    stream: Box<dyn Stream>,
    /// What checks have read, and the protocol has not.
    ahead: Vec<u8>,
}

impl Socket {
    pub(crate) fn new(stream: Box<dyn Stream>) -> Socket {
        Socket(Arc::new(Mutex::new(Input { stream, ahead: Vec::new() })))
    }

    /// Panics if it is watched.
    pub(crate) fn into_stream(self) -> Box<dyn Stream> {
        let input = Arc::into_inner(self.0).expect("it is watched only after the login");
        input.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner).stream
    }

    /// Sends to a client that may not read before it has sent all. Errors: 08006; 54000 once `bytes_max` of its input wait.
    pub(crate) async fn send_reading_ahead(&self, bytes: &[u8], bytes_max: usize) -> Result<()> {
        let mut output = self.clone();
        let mut sending = pin!(output.send(bytes));
        poll_fn(|context| match sending.as_mut().poll(context) {
            Poll::Pending
                if !self.has_ended(context, bytes_max) && lock(&self.0).ahead.len() >= bytes_max =>
            {
                Poll::Ready(Err(Error::new(
                    SqlState::PROGRAM_LIMIT_EXCEEDED,
                    "the client does not read its replies",
                )))
            }
            sent => sent,
        })
        .await
    }

    /// Reads up to `bytes_max` ahead.
    fn has_ended(&self, context: &mut Context<'_>, bytes_max: usize) -> bool {
        let Input { stream, ahead } = &mut *lock(&self.0);
        while ahead.len() < bytes_max {
            match pin!(stream.read_buf(ahead)).poll(context) {
                Poll::Ready(Ok(0) | Err(_)) => return true,
                Poll::Ready(Ok(_)) => {}
                Poll::Pending => break,
            }
        }
        false
    }
}

impl Transport for Socket {
    async fn receive(&mut self, into: &mut Vec<u8>) -> Result<()> {
        let reading = poll_fn(|context| {
            let Input { stream, ahead } = &mut *lock(&self.0);
            if ahead.is_empty() {
                return pin!(stream.read_buf(into)).poll(context);
            }
            let ahead = std::mem::take(ahead);
            into.extend_from_slice(&ahead);
            Poll::Ready(Ok(ahead.len()))
        });
        match reading.await.map_err(lost)? {
            0 => Err(lost(io::ErrorKind::UnexpectedEof.into())),
            _ => Ok(()),
        }
    }

    async fn send(&mut self, mut bytes: &[u8]) -> Result<()> {
        let sending = poll_fn(|context| {
            let mut input = lock(&self.0);
            while !bytes.is_empty() {
                match std::task::ready!(Pin::new(&mut input.stream).poll_write(context, bytes))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    count => bytes = &bytes[count..],
                }
            }
            Pin::new(&mut input.stream).poll_flush(context)
        });
        sending.await.map_err(lost)
    }
}

/// Ends a session whose client has gone while its statement runs.
pub(crate) struct Watch {
    socket: Socket,
    mailbox: Arc<Mailbox>,
    /// 0: never.
    interval_ms: u64,
    /// In a mutex only so that its owner is `Sync`.
    timer: Mutex<Option<BoxFuture<'static, ()>>>,
}

impl Watch {
    pub(crate) fn new(socket: Socket, mailbox: Arc<Mailbox>, interval_ms: u64) -> Watch {
        Watch { socket, mailbox, interval_ms, timer: Mutex::default() }
    }

    /// A statement has ended, and left the setting at this value.
    pub(crate) fn restart(&mut self, interval_ms: u64) {
        (self.interval_ms, self.timer) = (interval_ms, Mutex::default());
    }

    /// Checks if it is time, and has the task woken for the next check.
    pub(crate) fn poll(&self, platform: &dyn Platform, context: &mut Context<'_>) {
        if self.interval_ms == 0 {
            return;
        }
        let (mut timer, start) =
            (lock(&self.timer), || platform.sleep(Duration::from_millis(self.interval_ms)));
        while timer.get_or_insert_with(start).as_mut().poll(context).is_ready() {
            *timer = None;
            if self.socket.has_ended(context, AHEAD_BYTES_MAX) {
                return self.mailbox.terminate();
            }
        }
    }
}

pub(crate) fn lost(error: io::Error) -> Error {
    Error::new(SqlState::CONNECTION_FAILURE, format!("connection to client lost: {error}"))
}
