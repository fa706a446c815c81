//! START_REPLICATION: changes and keepalives go out, the subscriber's positions come in.

use crate::backend::{Backend, Ends, Host, Step, first};
use crate::channel::Transport;
use crate::frontend::SMALL_BYTES_MAX;
use crate::output::Signal;
use crate::violation;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{ChangeMessage, Lsn, Mailbox, Sender, StreamRequest, protocol_time};
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::pin::pin;
use std::task::Poll;

/// Storing a position is a commit, and subscribers report one after each transaction.
const STORE_PAUSE_MICROS: Micros = 500_000;
/// A silent subscriber is asked for its position after this long, and the session's token is checked as often.
const PING_MICROS: Micros = 10_000_000;

struct Stream {
    /// The last position that the subscriber was told.
    told: Lsn,
    heard_at: Micros,
    pinged_at: Micros,
    admitted_at: Micros,
    cancel_count: u64,
    /// `wal_sender_timeout`
    timeout: Option<Micros>,
}

impl<T: Transport, H: Host> Backend<T, H> {
    pub(super) async fn stream(&mut self, request: StreamRequest) -> Step {
        let mut sender = self.served.host.run(self.served.session.start_replication(request)).await?;
        // A stream never ends by itself, so it must neither keep a turn nor hold back a cluster's handover.
        self.served.release();
        self.channel.output.copy_both_response();
        let (now, cancel_count) = (self.served.host.now(), self.served.session.mailbox().cancel_count());
        let timeout = Some(self.settings.sender_timeout_ms().saturating_mul(1000)).filter(|it| *it > 0);
        let mut stream =
            Stream { told: Lsn(0), heard_at: now, pinged_at: now, admitted_at: now, cancel_count, timeout };
        let (mut stored, mut stored_at) = (sender.confirmed(), now);
        loop {
            let messages;
            (sender, messages) = self.served.host.run(self.served.session.read_slot(sender)).await;
            let flow = self.send_and_listen(&mut stream, &mut sender, messages).await;
            let is_last = !matches!(flow, Ok(ControlFlow::Continue(())));
            if sender.confirmed() > stored
                && (is_last || self.served.host.now().abs_diff(stored_at) >= STORE_PAUSE_MICROS)
            {
                let outcome;
                (sender, outcome) = self.served.host.run(self.served.session.store_slot(sender)).await;
                // A failure, such as a full disk, loses nothing (SLOT2), and the next round tries again.
                (stored, stored_at) =
                    (outcome.map_or(stored, |()| sender.confirmed()), self.served.host.now());
            }
            if flow?.is_break() {
                self.channel.output.signal(Signal::CopyDone);
                self.channel.output.command_complete("COPY 0");
                return Ok(());
            }
        }
    }

    /// Sends what was read, then listens until there is more. It breaks when the subscriber ends the stream.
    async fn send_and_listen(
        &mut self,
        stream: &mut Stream,
        sender: &mut Sender,
        messages: Result<Vec<ChangeMessage>>,
    ) -> Step<ControlFlow<()>> {
        self.check_may_stream(stream).await?;
        let now = self.served.host.now();
        for ChangeMessage { position, bytes, .. } in messages? {
            self.channel.output.copy_parts(&[
                b"w",
                &position.to_key(),
                &position.to_key(),
                &protocol_time(now),
                &bytes,
            ]);
            stream.told = stream.told.max(position);
        }
        let ping_after = stream.timeout.map_or(PING_MICROS, |it| PING_MICROS.min(it / 2));
        let pings = now.abs_diff(stream.heard_at.max(stream.pinged_at)) >= ping_after;
        // A subscriber can confirm the transactions that it did not get only if it hears of their end.
        if pings || sender.position() > stream.told {
            self.keepalive(sender, pings);
            stream.told = stream.told.max(sender.position());
            stream.pinged_at = if pings { now } else { stream.pinged_at };
        }
        self.send_notifications();
        self.listen(stream, sender, STORE_PAUSE_MICROS.min(ping_after / 2)).await.map_err(Ends::Connection)
    }

    async fn check_may_stream(&mut self, stream: &mut Stream) -> Step {
        let mailbox = self.served.session.mailbox();
        if mailbox.is_draining() || mailbox.take_lost_leader() && self.served.session.is_on_follower() {
            return Err(Ends::Connection(Mailbox::shutdown()));
        }
        self.check_not_cancelled(stream.cancel_count)?;
        if self.served.host.now().abs_diff(stream.admitted_at) < PING_MICROS {
            return Ok(());
        }
        stream.admitted_at = self.served.host.now();
        match self.admit_command().await {
            Err(error) if error.code() != SqlState::CONFIGURATION_LIMIT_EXCEEDED => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Takes the subscriber's messages until there are changes to read, for `micros` at most.
    async fn listen(
        &mut self,
        stream: &mut Stream,
        sender: &mut Sender,
        micros: Micros,
    ) -> Result<ControlFlow<()>> {
        let (mut body, mut timer, begun) =
            (Vec::new(), self.served.host.sleep(micros), self.served.host.now());
        loop {
            self.flush_within(stream.timeout).await?;
            let tag = {
                let mailbox = self.served.session.mailbox();
                let message = async {
                    Some(
                        self.channel
                            .message(&mut body, |tag| b"dcX".contains(&tag).then_some(SMALL_BYTES_MAX))
                            .await,
                    )
                };
                let other = poll_fn(|context| {
                    let is_due = sender.poll_changes(context.waker())
                        || mailbox.has_news()
                        || timer.as_mut().poll(context).is_ready();
                    if is_due { Poll::Ready(None) } else { Poll::Pending }
                });
                first(pin!(message), pin!(other)).await.transpose()?
            };
            let now = self.served.host.now();
            match tag {
                None if stream.timeout.is_some_and(|it| now.saturating_sub(stream.heard_at) >= it) => {
                    return Err(timed_out());
                }
                None => return Ok(ControlFlow::Continue(())),
                Some(b'd') => self.take_feedback(sender, &body)?,
                Some(b'c') => return Ok(ControlFlow::Break(())),
                Some(_) => return Err(Error::new(SqlState::CONNECTION_FAILURE, "the subscriber hung up")),
            }
            stream.heard_at = now;
            if now.abs_diff(begun) >= micros {
                return Ok(ControlFlow::Continue(()));
            }
        }
    }

    fn take_feedback(&mut self, sender: &mut Sender, body: &[u8]) -> Result<()> {
        match body.split_first().map(|(kind, rest)| (kind, rest.as_chunks::<8>())) {
            Some((b'r', (&[written, flushed, applied, _time], &[wants_reply]))) => {
                sender.report(
                    [written, flushed, applied].map(|it| Lsn(u64::from_be_bytes(it))),
                    self.served.host.now(),
                );
                if wants_reply != 0 {
                    self.keepalive(sender, false);
                }
                Ok(())
            }
            // Hot standby feedback concerns physical replication only.
            Some((b'h', _)) => Ok(()),
            _ => Err(violation("invalid message from a subscriber")),
        }
    }

    fn keepalive(&mut self, sender: &Sender, wants_reply: bool) {
        self.channel.output.copy_parts(&[
            b"k",
            &sender.position().to_key(),
            &protocol_time(self.served.host.now()),
            &[wants_reply.into()],
        ]);
    }

    /// A subscriber that is gone must not keep its slot from the next connection.
    async fn flush_within(&mut self, timeout: Option<Micros>) -> Result<()> {
        let Some(timeout) = timeout.filter(|_| !self.channel.output.bytes.is_empty()) else {
            return self.channel.flush().await;
        };
        let timer = self.served.host.sleep(timeout);
        let expired = async {
            timer.await;
            Err(timed_out())
        };
        first(pin!(self.channel.flush()), pin!(expired)).await
    }
}

fn timed_out() -> Error {
    Error::new(SqlState::CONNECTION_EXCEPTION, "terminating connection due to replication timeout")
}
