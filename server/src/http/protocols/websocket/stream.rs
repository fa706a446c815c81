//! The payloads of a WebSocket as a plain stream.

use crate::platform::Stream;
use orrery_neon::websocket::{Close, Decoder, push_close, push_message};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const MESSAGE_BYTES_MAX: usize = 128 << 10;

pub(super) struct WebSocket<S> {
    inner: S,
    decoder: Decoder,
    /// Frames that are not sent yet. Nothing is read or added meanwhile, so pings cannot fill the memory.
    output: Vec<u8>,
    is_closed: bool,
}

impl<S: Stream> WebSocket<S> {
    pub(super) fn new(inner: S) -> Self {
        WebSocket { inner, decoder: Decoder::default(), output: Vec::new(), is_closed: false }
    }

    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.output.is_empty() {
            match ready!(Pin::new(&mut self.inner).poll_write(context, &self.output))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.output = self.output.split_off(count),
            }
        }
        Pin::new(&mut self.inner).poll_flush(context)
    }
}

impl<S: Stream> AsyncRead for WebSocket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, start) = (self.get_mut(), into.filled().len());
        while this.decoder.end().is_none() && into.filled().len() == start {
            ready!(this.poll_send(context))?;
            ready!(Pin::new(&mut this.inner).poll_read(context, into))?;
            if into.filled().len() == start {
                break;
            }
            let count = this.decoder.decode(&mut into.filled_mut()[start..], &mut this.output);
            into.set_filled(start + count);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: Stream> AsyncWrite for WebSocket<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_send(context))?;
        let count = bytes.len().min(MESSAGE_BYTES_MAX);
        push_message(&mut self.output, &bytes[..count]);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_send(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !std::mem::replace(&mut this.is_closed, true) {
            push_close(&mut this.output, this.decoder.end().unwrap_or(Close::Normal));
        }
        ready!(this.poll_send(context))?;
        Pin::new(&mut this.inner).poll_shutdown(context)
    }
}
