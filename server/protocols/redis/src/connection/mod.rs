//! A connection's loop: it reads requests, gathers pipelined commands into one job, and sends replies and messages.

mod admin;
mod dispatch;
mod jobs;
mod login;
pub(crate) mod moving;
mod subscriptions;

use crate::Bytes;
use crate::fault::{Fault, exceeded};
use crate::hub::{Client, Credentials, Hub};
use crate::limits::{ANONYMOUS_REQUEST_BYTES_MAX, REQUEST_BYTES_MAX};
use crate::reply::Reply;
use crate::request::Decoder;
use crate::sql::Backend;
use crate::transaction::{Call, Watched};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Result};
use orrery_engine::{Host, Kept};
use orrery_gateway::served::IdleTimeout;
use orrery_gateway::{Gateway, Login};
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

/// The first byte of a TLS handshake, with which no command starts.
const TLS_HANDSHAKE: u8 = 0x16;
const SEND_BYTES: usize = 64 << 10;
/// Beyond this, what a connection holds counts against its role's memory.
const UNCOUNTED_BYTES: usize = 1 << 20;
/// About so often, one of all connections wakes to look for expired keys.
const TICK_MICROS: u64 = 100_000;
const TICK_MICROS_MAX: u64 = 5_000_000;

/// Serves the client at `address` until it leaves. `login` names the database, and the role of a client that names none. Errors: why the
/// connection ended, unless by QUIT.
pub async fn serve<G: Gateway>(gateway: G, hub: &Hub, login: Login, address: String) -> Result<()> {
    let mut connection = Connection::new(gateway, hub, login);
    lock(&connection.client.labels).address = address;
    let first = connection.state.decoder.buffer();
    connection.gateway.receive(first).await?;
    if first.first() == Some(&TLS_HANDSHAKE) {
        Box::pin(connection.gateway.start_tls(std::mem::take(first))).await?;
    }
    connection.converse().await
}

struct Connection<'a, G: Gateway> {
    state: State,
    backend: Option<Backend<G::Host>>,
    gateway: G,
    hub: &'a Hub,
    client: Arc<Client>,
    login: Login,
    rng: Rng,
}

#[derive(Default)]
struct State {
    decoder: Decoder,
    output: Vec<u8>,
    credentials: Credentials,
    db: i64,
    is_resp3: bool,
    /// CLIENT REPLY OFF
    is_silent: bool,
    /// CLIENT REPLY SKIP
    skipped_count: u8,
    has_quit: bool,
    /// Pipelined commands that have not run yet.
    pending: Vec<Call>,
    multi: Option<dispatch::Multi>,
    watched: Watched,
    watched_bytes: usize,
    /// Channels, and patterns.
    subscriptions: [BTreeSet<Bytes>; 2],
    memory: Option<Kept>,
    tick: Option<BoxFuture<'static, ()>>,
    /// After a failed sweep, it leaves sweeping to others until then.
    sweeps_from_ms: i64,
    /// When a subscriber's privilege was last checked.
    checked_ms: i64,
}

impl<'a, G: Gateway> Connection<'a, G> {
    fn new(gateway: G, hub: &'a Hub, login: Login) -> Self {
        let mut seed = [0; 8];
        gateway.fill_random(&mut seed);
        let rng = Rng::new(u64::from_le_bytes(seed));
        let client = Arc::new(Client {
            id: hub.last_client_id.fetch_add(1, Ordering::Relaxed) + 1,
            ..Client::default()
        });
        Connection { state: State::default(), backend: None, gateway, hub, client, login, rng }
    }

    async fn converse(&mut self) -> Result<()> {
        loop {
            let answered = self.answer_all().await;
            answered.and(self.send().await)?;
            if self.state.has_quit {
                return Ok(());
            }
            self.wait().await?;
        }
    }

    /// Answers the requests that have arrived whole.
    async fn answer_all(&mut self) -> Result<()> {
        self.check_subscriber().await?;
        while !self.state.has_quit {
            match self.next_request() {
                Ok(Some(words)) => self.dispatch(words).await?,
                Ok(None) => break,
                Err(error) => {
                    self.run_pending().await?;
                    self.reply(Fault::from(error.clone()).into());
                    return Err(error);
                }
            }
            self.send_if_full().await?;
        }
        self.run_pending().await?;
        self.write_messages();
        Ok(())
    }

    fn next_request(&mut self) -> Result<Option<Vec<Bytes>>> {
        let state = &mut self.state;
        let Some(backend) = &self.backend else { return state.decoder.next(ANONYMOUS_REQUEST_BYTES_MAX) };
        let held = state.watched_bytes + state.multi.as_ref().map_or(0, |it| it.byte_count);
        state.memory = None;
        if held + state.decoder.byte_count() > UNCOUNTED_BYTES {
            state.memory = backend.served.session.keep(held + state.decoder.byte_count())?;
        }
        state.decoder.next(REQUEST_BYTES_MAX.saturating_sub(held))
    }

    /// Waits for input or a message. Errors: 08006, 54000, 57P01, 57P05, 28P01.
    async fn wait(&mut self) -> Result<()> {
        let mut idle = self.backend.as_ref().filter(|_| self.subscription_count() == 0).and_then(
            |Backend { served, .. }| {
                Some(IdleTimeout::start(&served.host, &*served.session.settings()?, false))
            },
        );
        loop {
            self.sweep_if_due().await?;
            self.start_tick();
            let (client, state, gateway) = (&self.client, &mut self.state, &mut self.gateway);
            let has_news = poll_fn(|context| -> Poll<Result<bool>> {
                check_idle(client, context)?;
                if pin!(gateway.receive(state.decoder.buffer())).poll(context)?.is_ready()
                    || !lock(&client.inbox).messages.is_empty()
                {
                    return Poll::Ready(Ok(true));
                }
                idle.iter_mut().try_for_each(|timeout| timeout.check(context))?;
                if has_rung(&mut state.tick, context) { Poll::Ready(Ok(false)) } else { Poll::Pending }
            });
            if has_news.await? {
                return Ok(());
            }
        }
    }

    fn start_tick(&mut self) {
        if let (None, Some(backend)) = (&self.state.tick, &self.backend) {
            let mean = (TICK_MICROS * lock(&self.hub.clients).len().max(1) as u64).min(TICK_MICROS_MAX);
            self.state.tick = Some(backend.served.host.sleep(self.rng.below(2 * mean)));
        }
    }

    fn reply(&mut self, reply: Reply) {
        let state = &mut self.state;
        // Confirmations of subscriptions are messages, which cannot be silenced.
        if !state.is_silent && state.skipped_count == 0 || matches!(reply, Reply::Several(_)) {
            reply.encode(state.is_resp3, &mut state.output);
        }
        state.skipped_count = state.skipped_count.saturating_sub(1);
    }

    fn write_messages(&mut self) {
        self.client
            .take_messages()
            .iter()
            .for_each(|it| it.encode(self.state.is_resp3, &mut self.state.output));
    }

    async fn send_if_full(&mut self) -> Result<()> {
        if self.state.output.len() >= SEND_BYTES { self.send().await } else { Ok(()) }
    }

    async fn send(&mut self) -> Result<()> {
        let (client, output) = (&self.client, &mut self.state.output);
        if output.is_empty() {
            return Ok(());
        }
        let sent = {
            let mut sending = pin!(self.gateway.send(output));
            poll_fn(|context| match sending.as_mut().poll(context) {
                Poll::Pending => {
                    check_alive(client, context).map_or_else(|it| Poll::Ready(Err(it)), |()| Poll::Pending)
                }
                sent => sent,
            })
            .await
        };
        output.clear();
        output.shrink_to(SEND_BYTES / 4);
        sent
    }

    fn backend(&mut self) -> &mut Backend<G::Host> {
        self.backend.as_mut().expect("commands run only after a login")
    }
}

impl<G: Gateway> Drop for Connection<'_, G> {
    fn drop(&mut self) {
        self.unwatch();
        self.unsubscribe_all();
        self.hub.leave(&self.client);
    }
}

/// Has the task woken by all that reaches the client. Errors: why the connection must end now.
fn check_alive(client: &Client, context: &Context<'_>) -> Result<()> {
    let mut inbox = lock(&client.inbox);
    inbox.waker.get_or_insert_with(|| context.waker().clone()).clone_from(context.waker());
    match inbox.mailbox.as_ref().map(|it| it.poll_end(context.waker())) {
        Some(Poll::Ready(error)) => Err(error),
        _ if inbox.has_overflowed => Err(exceeded("the subscriber does not take its messages")),
        _ => Ok(()),
    }
}

/// [`check_alive`] between commands. Watches, subscriptions and blocked commands would miss the writes of another leader.
fn check_idle(client: &Client, context: &Context<'_>) -> Result<()> {
    check_alive(client, context)?;
    let inbox = lock(&client.inbox);
    inbox
        .mailbox
        .as_ref()
        .filter(|mailbox| mailbox.has_news())
        .map_or(Ok(()), |mailbox| Err(mailbox.drain_reason()))
}

/// Polls a timer, and removes it once it has rung.
fn has_rung(timer: &mut Option<BoxFuture<'static, ()>>, context: &mut Context<'_>) -> bool {
    timer.take_if(|it| it.as_mut().poll(context).is_ready()).is_some()
}
