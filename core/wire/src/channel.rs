//! A stream of bytes cut into messages, and the buffer of answers (WIRE1, WIRE2).

use crate::output::{Output, Severity};
use crate::violation;
use orrery_base::{Error, Result};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The output buffer is sent when it reaches this size.
const SEND_BYTES: usize = 64 << 10;
/// The size of one read. It stays small for a client that sends little.
const RECEIVE_BYTES: std::ops::RangeInclusive<usize> = 1 << 10..=256 << 10;
/// What a buffer keeps while its connection is idle.
pub(crate) const IDLE_BYTES: usize = 4 << 10;

/// The byte stream to the client. Both methods return 08006 when the client is gone.
pub trait Transport: Send {
    /// Appends at least one byte; the vector's spare capacity says how many are wanted. Dropping the future loses none.
    fn receive(&mut self, into: &mut Vec<u8>) -> impl Future<Output = Result<()>> + Send;

    /// Sends all of the bytes.
    fn send(&mut self, bytes: &[u8]) -> impl Future<Output = Result<()>> + Send;
}

/// A connection's input and output buffers.
pub struct Channel<T> {
    transport: T,
    input: Vec<u8>,
    /// How much of the input was handed out.
    taken: usize,
    flush_count: u64,
    /// A longer message is read without being kept, and ends the connection.
    pub(crate) kept_bytes_max: usize,
    /// How much of such a message has not been read yet.
    refused_bytes: usize,
    pub(crate) output: Output,
    /// A send was begun and not finished: the client may be in the middle of a message.
    pub(crate) is_torn: bool,
    /// Set while it waits for the client, rather than for the database.
    pub(crate) is_waiting: Arc<AtomicBool>,
}

/// A place in a channel's output.
#[derive(Clone, Copy)]
pub(crate) struct OutputMark {
    flush_count: u64,
    len: usize,
}

/// Keeps [`Channel::is_waiting`] set.
struct Waiting<'a>(&'a AtomicBool);

impl Waiting<'_> {
    fn begin(flag: &AtomicBool) -> Waiting<'_> {
        flag.store(true, Ordering::Relaxed);
        Waiting(flag)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

impl<T: Transport> Channel<T> {
    pub fn new(transport: T) -> Self {
        Channel {
            transport,
            input: Vec::new(),
            taken: 0,
            flush_count: 0,
            kept_bytes_max: usize::MAX,
            refused_bytes: 0,
            output: Output::default(),
            is_torn: false,
            is_waiting: Arc::default(),
        }
    }

    pub fn transport(&self) -> &T {
        &self.transport
    }

    pub fn into_transport(self) -> T {
        self.transport
    }

    /// Sends the client a FATAL error, if the stream is still usable.
    pub async fn send_fatal(&mut self, error: &Error) {
        if !self.is_torn {
            self.output.report(Severity::Fatal, error);
            // The connection is ending, so a failed send cannot be reported.
            drop(self.flush().await);
        }
    }

    /// Puts whole messages back, to be read next.
    pub(crate) fn unread(&mut self, bytes: &[u8]) {
        self.input.splice(..std::mem::take(&mut self.taken), bytes.iter().copied());
    }

    /// The type of the next message, if it has begun to arrive.
    pub(crate) fn peek(&self) -> Option<u8> {
        self.input.get(self.taken).copied()
    }

    /// The next message's type; its body goes into `body`. `bytes_max` says how long one of a type may be.
    /// With nothing to send, dropping the future loses nothing. Errors: 08P01, 08006.
    pub(crate) async fn message(
        &mut self,
        body: &mut Vec<u8>,
        bytes_max: fn(u8) -> Option<usize>,
    ) -> Result<u8> {
        if self.refused_bytes > 0 {
            return Err(Box::pin(self.refuse_message()).await?);
        }
        self.fill(1).await?;
        let tag = self.input[self.taken];
        let bytes_max =
            bytes_max(tag).ok_or_else(|| violation(format!("invalid frontend message type {tag}")))?;
        self.frame(1, body, bytes_max).await.map(|()| tag)
    }

    /// Takes `skip` bytes, a length that counts itself, and the body.
    pub(crate) async fn frame(&mut self, skip: usize, body: &mut Vec<u8>, bytes_max: usize) -> Result<()> {
        self.fill(skip + 4).await?;
        let length = self.input[self.taken + skip..].first_chunk().expect("the length has arrived");
        let length = u32::from_be_bytes(*length) as usize;
        if !(4..=bytes_max).contains(&length) {
            let detail = format!("It says {length} bytes; at most {bytes_max} are taken.");
            return Err(violation("invalid message length").with_detail(detail));
        }
        if length > self.kept_bytes_max {
            self.refused_bytes = skip + length;
            return Err(Box::pin(self.refuse_message()).await?);
        }
        self.fill(skip + length).await?;
        body.clear();
        body.extend_from_slice(&self.input[self.taken + skip..][4..length]);
        self.taken += skip + length;
        Ok(())
    }

    /// Reads to the end of the message, because a client hears no error while it is still sending. Returns 53200.
    async fn refuse_message(&mut self) -> Result<Error> {
        while self.refused_bytes > 0 {
            let count = self.refused_bytes.min(*RECEIVE_BYTES.end());
            self.fill(count).await?;
            self.taken += count;
            self.refused_bytes -= count;
        }
        let detail =
            format!("Under this user's memory limit, a message may have {} MiB.", self.kept_bytes_max >> 20);
        Ok(orrery_base::governor::out_of_memory().with_detail(detail))
    }

    /// Waits until `count` unread bytes have arrived.
    async fn fill(&mut self, count: usize) -> Result<()> {
        while self.input.len() - self.taken < count {
            self.flush().await?;
            let wanted = count.max(2 * self.input.len()).clamp(*RECEIVE_BYTES.start(), *RECEIVE_BYTES.end());
            self.input.drain(..std::mem::take(&mut self.taken));
            self.input.reserve(wanted);
            let _waiting = Waiting::begin(&self.is_waiting);
            self.transport.receive(&mut self.input).await?;
        }
        Ok(())
    }

    /// Whether the answers should be sent before more are added.
    pub(crate) fn is_full(&self) -> bool {
        self.output.bytes.len() >= SEND_BYTES
    }

    pub(crate) async fn flush(&mut self) -> Result<()> {
        if !self.output.bytes.is_empty() {
            self.is_torn = true;
            let _waiting = Waiting::begin(&self.is_waiting);
            self.transport.send(&self.output.bytes).await?;
            self.is_torn = false;
            self.flush_count += 1;
            self.output.bytes.clear();
        }
        Ok(())
    }

    pub(crate) fn output_mark(&self) -> OutputMark {
        OutputMark { flush_count: self.flush_count, len: self.output.bytes.len() }
    }

    /// Drops the output since a mark, unless a part of it has been sent. Returns whether it did.
    pub(crate) fn take_back_output(&mut self, mark: OutputMark) -> bool {
        let is_unsent = self.flush_count == mark.flush_count;
        if is_unsent {
            self.output.bytes.truncate(mark.len);
        }
        is_unsent
    }

    /// Frees the memory of large messages, unless more input is waiting.
    pub(crate) fn shrink(&mut self) {
        if self.peek().is_none() {
            self.taken = 0;
            self.input.clear();
            self.input.shrink_to(IDLE_BYTES);
            self.output.shrink();
        }
    }
}
