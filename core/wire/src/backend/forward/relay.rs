//! The follower's side of forwarding. A *round* is what the client sends up to a Query or a Sync. The next one
//! waits for ReadyForQuery, because it may belong on this node again.

use super::{
    CHANGES, REDIRECT, Routed, Upstream, leader_changed, pinned_state_lost, push_message, take_message,
};
use crate::backend::{Backend, Ends, Phase, Step, first};
use crate::channel::{IDLE_BYTES, Transport};
use crate::frontend::{self, Message};
use orrery_base::Result;
use orrery_base::codec::Stored;
use orrery_engine::{BlockImage, Host, Mailbox, Mirrored, MovedTxn, SessionChanges, StatementImage};
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

/// No more is read from the client while this much waits to be sent.
const WAITING_BYTES_MAX: usize = 256 << 10;

/// The connection to the counterpart, with its buffers.
pub(super) struct Link {
    upstream: Box<dyn Upstream>,
    mirrored: Mirrored,
    output: Vec<u8>,
    input: Vec<u8>,
    is_pinned: bool,
    /// See [`MovedTxn::guard`].
    moved: Option<Box<dyn Send + Sync>>,
    /// The counterpart has the client's unnamed statement.
    pub has_unnamed: bool,
}

/// The client's message from which on a round is relayed.
pub(super) struct FirstMessage<'a> {
    pub tag: u8,
    pub body: &'a [u8],
    /// The body of a Bind message that must go before it, and that this node has answered.
    pub answered_bind: Option<&'a [u8]>,
}

#[derive(Default)]
struct Round {
    /// The client's messages, while they can be sent to another leader.
    unanswered: Vec<u8>,
    is_begun: bool,
    /// It does more than prepare statements.
    executes: bool,
    is_answered: bool,
    /// All of it is sent.
    is_whole: bool,
    is_simple: bool,
    is_copying: bool,
    /// The explicit transaction block before it, and whether that has failed.
    block: Option<bool>,
    /// A statement that ends a block was sent in it, or was prepared earlier in the block.
    ends_block: bool,
    /// It follows another round of this relay.
    is_later: bool,
    /// The client has the next BindComplete already.
    skips_bind_complete: bool,
}

enum End {
    Idle,
    Closed,
    Redirected,
    Lost,
}

impl Round {
    fn may_have_committed(&self) -> bool {
        self.executes && (self.block.is_none() || self.ends_block)
    }

    fn sent(&mut self, tag: u8, body: &[u8]) {
        match tag {
            b'Q' | b'F' => (self.is_whole, self.is_simple) = (true, true),
            b'S' => self.is_whole = !self.is_copying,
            b'c' | b'f' if self.is_copying => (self.is_copying, self.is_whole) = (false, self.is_simple),
            // These may be left over from a COPY that failed, and get no answer.
            b'c' | b'd' | b'f' | b'H' if !self.is_begun => return,
            _ => {}
        }
        self.is_begun = true;
        self.executes |= matches!(tag, b'Q' | b'E' | b'F');
        if !self.is_answered {
            push_message(&mut self.unanswered, tag, body);
        }
    }

    fn received(&mut self, tag: u8) {
        match tag {
            b'A' => return,
            b'G' => (self.is_copying, self.is_whole) = (true, false),
            b'E' if self.is_copying => (self.is_copying, self.is_whole) = (false, self.is_simple),
            _ => {}
        }
        (self.is_answered, self.unanswered) = (true, Vec::new());
    }
}

impl<T: Transport, H: Host> Backend<T, H> {
    /// Returns the connection to a counterpart on the current leader: see [`super::Router::connect`].
    pub(super) async fn link(&mut self) -> Step<Option<Link>> {
        if self.served.session.has_leader_state() {
            return Err(Ends::Connection(pinned_state_lost()));
        }
        if let Some(mut link) = self.forwarding().link.take().filter(|it| it.upstream.is_current()) {
            // An idle counterpart says nothing but that it ends.
            let news =
                poll_fn(|it| Poll::Ready(link.upstream.poll_exchange(it, &mut link.output, &mut link.input)));
            if news.await.is_pending() && link.input.is_empty() {
                return Ok(Some(link));
            }
        }
        let (mirrored, output, input) = Default::default();
        let upstream = self.forwarding().router.connect().await?;
        Ok(upstream.map(|upstream| Link {
            upstream,
            mirrored,
            output,
            input,
            is_pinned: false,
            moved: None,
            has_unnamed: false,
        }))
    }

    /// Moves the transaction to the counterpart, and relays from a message on.
    pub(super) async fn move_and_relay(&mut self, link: Link, first: FirstMessage<'_>) -> Step<Routed> {
        let moved = match self.served.session.writes_on_follower() {
            true => Some(self.served.host.run(self.served.session.move_transaction()).await?),
            false => None,
        };
        self.relay(link, moved, first).await.map_err(Ends::Connection)
    }

    /// Errors: why the connection ends.
    async fn relay(
        &mut self,
        mut link: Link,
        moved: Option<MovedTxn>,
        FirstMessage { tag, body, answered_bind }: FirstMessage<'_>,
    ) -> Result<Routed> {
        self.portals.clear();
        self.report_settings().await;
        self.served.release();
        let block = self.served.session.take_whole_block();
        let mut changes = self.served.session.changes(&mut link.mirrored);
        (changes.block, changes.unnamed) =
            (block.clone(), self.unnamed_statement.as_deref().map(StatementImage::of));
        (changes.moved, link.moved) = moved.map(|it| (it.state, it.guard)).unzip();
        if changes != SessionChanges::default() {
            push_message(&mut link.output, CHANGES, &(false, changes).to_bytes());
        }
        let unnamed = self.unnamed_statement.clone();
        let mut round =
            Round { block: block.as_ref().filter(|it| !it.is_implicit).map(|_| false), ..Round::default() };
        if let Some(bind) = answered_bind {
            (round.is_answered, round.skips_bind_complete) = (true, true);
            self.pass_on(&mut link, &mut round, b'B', bind)?;
        }
        self.pass_on(&mut link, &mut round, tag, body)?;
        let end = self.exchange(&mut link, &mut round).await?;
        self.phase = Phase::Idle;
        self.forwarding().end_round();
        self.forwarding().has_forwarded = true;
        self.served.session.show_forwarded(None, None, self.served.host.now());
        let can_repeat = !round.is_later && !round.is_answered && link.moved.is_none();
        match end {
            End::Closed => return Ok(Routed::Closed),
            End::Idle => {
                link.input.shrink_to(IDLE_BYTES);
                link.output.shrink_to(IDLE_BYTES);
                self.forwarding().link = Some(link);
                self.rest().await?;
            }
            _ if link.is_pinned => return Err(pinned_state_lost()),
            // FORWARD1
            _ if can_repeat && (matches!(end, End::Redirected) || !round.may_have_committed()) => {
                block.into_iter().for_each(|it| self.served.session.put_block(it));
                self.unnamed_statement = unnamed;
                self.channel.unread(&round.unanswered);
            }
            End::Redirected | End::Lost => self.report_loss(&round).await?,
        }
        Ok(Routed::Elsewhere)
    }

    fn pass_on(&mut self, link: &mut Link, round: &mut Round, tag: u8, body: &[u8]) -> Result<()> {
        let message = Message::decode(tag, body)?;
        let (statements, text) = match message {
            Message::Query(text) | Message::Parse { text, .. } if !mentions_end_of_block(text) => {
                (Vec::new(), Some(text))
            }
            _ => (self.statements_of(&message), None),
        };
        round.ends_block |= statements.iter().any(|it| it.ends_block());
        if let text @ Some(_) = text.or(statements.first().map(|it| it.text().as_bytes())) {
            self.served.session.show_forwarded(text, round.block, self.served.host.now());
        }
        if matches!(message, Message::Query(_) | Message::Parse { name: [], .. }) {
            (self.unnamed_statement, link.has_unnamed) = (None, tag == b'P');
        }
        round.sent(tag, body);
        push_message(&mut link.output, tag, body);
        Ok(())
    }

    /// Copies in both directions at once: the counterpart may stop reading until its answers are taken.
    async fn exchange(&mut self, link: &mut Link, round: &mut Round) -> Result<End> {
        let mut body = Vec::new();
        loop {
            let end = self.pass_back(link, round)?;
            self.channel.flush().await?;
            if let Some(end) = end {
                return Ok(end);
            }
            let takes_more = !round.is_whole && link.output.len() < WAITING_BYTES_MAX;
            let (is_idle, mailbox) =
                (!round.is_begun && round.block.is_none(), self.served.session.mailbox());
            let from_client = async {
                if !takes_more {
                    std::future::pending::<()>().await;
                }
                self.channel.message(&mut body, frontend::bytes_max).await.map(Event::Message)
            };
            let from_leader = poll_fn(|context| match is_idle && mailbox.is_draining() {
                true => Poll::Ready(Err(Mailbox::shutdown())),
                false => link
                    .upstream
                    .poll_exchange(context, &mut link.output, &mut link.input)
                    .map(|it| Ok(if it.is_ok() { Event::Progress } else { Event::Lost })),
            });
            let event = first(pin!(from_client), pin!(from_leader)).await?;
            match event {
                Event::Message(b'X') => return Ok(End::Closed),
                Event::Message(tag) => self.pass_on(link, round, tag, &body)?,
                Event::Progress => {}
                Event::Lost => return Ok(End::Lost),
            }
        }
    }

    /// Queues the counterpart's whole messages for the client.
    fn pass_back(&mut self, link: &mut Link, round: &mut Round) -> Result<Option<End>> {
        let (mut rest, mut end) = (&link.input[..], None);
        while end.is_none()
            && let Some((tag, body)) = take_message(&mut rest)
        {
            match tag {
                CHANGES => link.is_pinned = self.apply_changes(body, &mut link.mirrored)?,
                REDIRECT => end = Some(End::Redirected),
                b'2' if std::mem::take(&mut round.skips_bind_complete) => continue,
                b'E' if body.starts_with(b"SFATAL\0") => end = Some(End::Closed),
                b'Z' => {
                    let block = (body != b"I").then_some(body == b"E");
                    self.served.session.show_forwarded(None, block, self.served.host.now());
                    link.moved.take_if(|_| block.is_none());
                    let ends_block = round.ends_block && block.is_some() && !round.is_simple;
                    *round = Round { block, ends_block, is_later: true, ..Round::default() };
                    end = (round.block.is_none() && !link.is_pinned).then_some(End::Idle);
                }
                _ => round.received(tag),
            }
            if !matches!(tag, CHANGES | REDIRECT) {
                push_message(&mut self.channel.output.bytes, tag, body);
            }
        }
        link.input.drain(..link.input.len() - rest.len());
        Ok(end)
    }

    /// Leaves the client in the state that an error of its transaction would have.
    async fn report_loss(&mut self, round: &Round) -> Result<()> {
        // The transaction's SET commands are undone.
        self.reported = None;
        if round.block.is_some() && !round.may_have_committed() {
            self.served.session.put_block(BlockImage::default());
            self.served.session.fail_transaction();
            self.phase = Phase::IdleInBlock;
        }
        if !round.is_begun {
            self.forwarding().is_aborted = round.block.is_some();
            return Ok(());
        }
        self.fail(&match round.may_have_committed() {
            true => super::unknown_outcome(),
            false => leader_changed(),
        })?;
        if round.is_whole || round.is_simple { self.end_round().await } else { Ok(()) }
    }
}

enum Event {
    Message(u8),
    Progress,
    Lost,
}

/// Saves parsing most of the statements that are relayed.
fn mentions_end_of_block(text: &[u8]) -> bool {
    const WORDS: [&[u8]; 5] = [b"commit", b"end", b"rollback", b"abort", b"prepare"];
    text.split(|it| !it.is_ascii_alphabetic())
        .any(|word| WORDS.iter().any(|it| word.eq_ignore_ascii_case(it)))
}
