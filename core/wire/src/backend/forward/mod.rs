//! Forwarding: a cluster's follower passes a transaction to the leader at the first statement that needs it.
//!
//! The leader runs a second session for the client, its *counterpart*. The follower relays the client's
//! messages unchanged until that session is idle again ([`relay`]). Two more message types travel with them:
//! [`CHANGES`] and [`REDIRECT`].
//!
//! A transaction that writes only sharded tables stays on the follower. If it needs the leader later, its writes and locks move with it.
//!
//! - FORWARD1: a message is sent to another leader only if the first cannot have committed it and the client has
//!   seen no answer to it.
//! - FORWARD2: advisory locks, subscriptions, temporary objects and held cursors *pin* a session to its
//!   counterpart. If that is lost the client's connection ends, so the client never believes that it has them.

mod counterpart;
mod relay;
mod tentative;

use super::{Backend, Step};
use crate::channel::Transport;
use crate::frontend::{Message, Target};
use orrery_base::task::BoxFuture;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Host, Need, Prepared, RunKind};
use relay::FirstMessage;
use std::sync::Arc;
use std::task::{Context, Poll};
use tentative::BoundPortal;

pub(super) use counterpart::{Counterpart, bytes_max};

/// In both directions: whether the session is pinned, and its [`orrery_engine::SessionChanges`].
pub(super) const CHANGES: u8 = b'~';
/// From a node that no longer leads: it has run nothing since its last ReadyForQuery, and hangs up.
const REDIRECT: u8 = b'!';

/// What a connection needs from its node.
pub trait Router: Send {
    /// Waits until this node has what the cluster had committed so long ago. Errors: 57P03.
    fn catch_up(&mut self, staleness_ms: u64) -> BoxFuture<'_, Result<()>>;

    fn hears_leader(&self) -> bool;

    /// Starts a counterpart, after an election if need be. Returns `None` if the statement must run here: this
    /// node leads, or the leader runs an earlier release. Errors: 57P03, those of logging in.
    fn connect(&mut self) -> BoxFuture<'_, Result<Option<Box<dyn Upstream>>>>;
}

/// The connection to a counterpart.
pub trait Upstream: Send {
    /// Whether its node still leads.
    fn is_current(&self) -> bool;

    /// Takes bytes from the front of `output`, and appends to `input`. It is ready when either has happened.
    /// Errors: the counterpart is lost.
    fn poll_exchange(
        &mut self,
        context: &mut Context<'_>,
        output: &mut Vec<u8>,
        input: &mut Vec<u8>,
    ) -> Poll<Result<()>>;
}

/// A client's connection to a node.
pub(super) struct Forwarding {
    router: Box<dyn Router>,
    link: Option<relay::Link>,
    /// The open transaction began while the node followed, so it cannot write here.
    began_on_follower: bool,
    /// How far the node has caught up since the last ReadyForQuery, if it has.
    staleness_ms: Option<u64>,
    /// The client does not know yet that its transaction was lost with the leader.
    is_aborted: bool,
    /// The session may have written since the node last caught up for it. It must see that, whatever staleness it accepts.
    has_forwarded: bool,
    /// The statement that the next Query or Execute message runs tentatively.
    tentative: Option<Arc<Prepared>>,
    bound: Option<BoundPortal>,
}

/// What became of a message.
pub(super) enum Routed {
    Here,
    /// It was relayed, perhaps with later ones, or put back into the input.
    Elsewhere,
    /// The connection has ended, and the client knows.
    Closed,
}

impl Forwarding {
    pub(super) fn end_round(&mut self) {
        self.staleness_ms = None;
    }
}

impl<T: Transport, H: Host> Backend<T, H> {
    /// For a client of a cluster's node. While the node follows, [`Host::admit`] need not catch up.
    #[must_use]
    pub fn with_router(self, router: Box<dyn Router>) -> Self {
        let forwarding = Forwarding {
            router,
            link: None,
            began_on_follower: false,
            staleness_ms: None,
            is_aborted: false,
            has_forwarded: false,
            tentative: None,
            bound: None,
        };
        Backend { forwarding: Some(Box::new(forwarding)), ..self }
    }

    fn forwarding(&mut self) -> &mut Forwarding {
        self.forwarding.as_mut().expect("only a connection with a router is routed")
    }

    /// Whether the next message must go through [`Backend::route`].
    pub(super) fn needs_routing(&mut self) -> bool {
        let Some(forwarding) = &mut self.forwarding else { return false };
        let is_on_follower = self.served.session.is_on_follower();
        if self.served.session.transaction_status().is_none() {
            forwarding.began_on_follower = is_on_follower;
        }
        is_on_follower || forwarding.began_on_follower
    }

    /// Forwards a message that needs the leader, and prepares this node for any other. `raw` is its type and body.
    pub(super) async fn route(&mut self, request: &Message<'_>, raw: (u8, &[u8])) -> Step<Routed> {
        let (mailbox, cancel_count) =
            (self.served.session.mailbox().clone(), self.served.session.mailbox().cancel_count());
        let check_cancel = || match mailbox.cancel_count() == cancel_count {
            true => Ok(()),
            false => Err(Error::new(SqlState::QUERY_CANCELED, "canceling statement due to user request")),
        };
        let statements = self.statements_of(request);
        if self.forwarding().is_aborted && !matches!(request, Message::Close(..)) {
            return self.report_abort(statements.first());
        }
        if self.served.session.transaction_status() == Some(true) && statements.len() <= 1 {
            return Ok(Routed::Here);
        }
        let has_written_here = self.served.session.writes_on_follower();
        let can_move = self.can_move();
        let kind = match (request, &statements[..]) {
            (Message::Bind(bind), _) if !bind.portal.is_empty() => RunKind::Portal,
            (Message::FunctionCall(_), _) => RunKind::Final,
            (_, [only]) if only.is_dml() && can_move => RunKind::Tentative,
            _ => RunKind::Final,
        };
        let (tag, body) = raw;
        // A session that accepts old rows goes on reading without a leader.
        let is_cut_off = self.settings.max_staleness_ms > 0 && !self.forwarding().router.hears_leader();
        loop {
            let mut need = self.need_of(request, statements.clone(), kind).await?;
            if need >= Need::PrefersLeader
                && can_move
                && self.admit_to_shards(request, &statements, kind).await?
            {
                need = Need::Replica;
            }
            let writes_here = self.served.session.writes_on_follower();
            let stays = is_cut_off && !writes_here;
            if can_move && (need == Need::Leader || need == Need::PrefersLeader && !stays) {
                if let Some(link) = self.link().await? {
                    check_cancel()?;
                    let bound = self.take_bound_portal();
                    let answered_bind = bound.as_ref().map(|bound| &bound.bind[..]);
                    return self.move_and_relay(link, FirstMessage { tag, body, answered_bind }).await;
                } else if writes_here {
                    return Err(leader_changed().into());
                }
                if !self.served.session.is_on_follower() {
                    self.served
                        .session
                        .take_whole_block()
                        .into_iter()
                        .for_each(|it| self.served.session.put_block(it));
                    self.forwarding().began_on_follower = false;
                }
            } else if need == Need::Leader && !self.forwarding().began_on_follower {
                return Err(leader_changed().into());
            }
            let staleness_ms = if writes_here || self.forwarding().has_forwarded && !stays {
                0
            } else {
                self.settings.max_staleness_ms
            };
            if need == Need::Session || self.forwarding().staleness_ms.is_some_and(|it| it <= staleness_ms) {
                if writes_here && statements.iter().any(|it| it.ends_block()) {
                    // The next transaction of a pipeline must catch up in full.
                    self.forwarding().end_round();
                }
                check_cancel()?;
                if let [prepared] = &statements[..] {
                    self.remember_for_restart(prepared, kind, raw);
                }
                return Ok(Routed::Here);
            }
            // The catalog may be newer afterwards, so the statements are judged again.
            self.forwarding().staleness_ms = Some(staleness_ms);
            match has_written_here && statements.len() == 1 {
                true => self.served.host.run(self.served.session.follow_leader()).await?,
                false => self.forwarding().router.catch_up(staleness_ms).await?,
            }
            self.forwarding().has_forwarded &= stays;
        }
    }

    /// Keeps what the leader would need to take over a statement that stays here for now.
    fn remember_for_restart(&mut self, prepared: &Arc<Prepared>, kind: RunKind, (tag, body): (u8, &[u8])) {
        let forwarding = self.forwarding();
        if kind == RunKind::Tentative && matches!(tag, b'Q' | b'B') && prepared.may_need_restart() {
            forwarding.tentative = Some(prepared.clone());
        }
        if tag == b'B' && kind != RunKind::Portal {
            forwarding.bound = Some(BoundPortal { prepared: prepared.clone(), bind: body.to_vec() });
        }
    }

    /// Whether the open transaction, if there is one, could go on on the leader.
    fn can_move(&mut self) -> bool {
        let has_results = self.portals.keys().any(|name| !name.is_empty());
        self.forwarding().began_on_follower && self.served.session.can_move_whole() && !has_results
    }

    /// See [`orrery_engine::Session::admit_to_shards`].
    async fn admit_to_shards(
        &mut self,
        request: &Message<'_>,
        statements: &[Arc<Prepared>],
        kind: RunKind,
    ) -> Result<bool> {
        let session = &self.served.session;
        let is_possible =
            session.has_sharded_tables() && session.is_on_follower() && !session.has_leader_state();
        let has_failed = session.transaction_status() == Some(true);
        if !is_possible || has_failed || kind == RunKind::Portal {
            return Ok(false);
        }
        self.served
            .host
            .run(session.admit_to_shards(
                statements.to_vec(),
                kind,
                matches!(request, Message::Query(_) | Message::Bind(_)),
            ))
            .await
    }

    async fn need_of(
        &mut self,
        request: &Message<'_>,
        statements: Vec<Arc<Prepared>>,
        kind: RunKind,
    ) -> Result<Need> {
        let link = self.forwarding().link.as_mut();
        match (request, link) {
            (
                Message::Bind(crate::frontend::Bind { statement: [], .. })
                | Message::Describe(Target::Statement, []),
                Some(link),
            ) if link.has_unnamed => return Ok(Need::Leader),
            (
                Message::Query(_) | Message::Parse { name: [], .. } | Message::Close(Target::Statement, []),
                Some(link),
            ) => link.has_unnamed = false,
            _ => {}
        }
        if statements.is_empty() {
            return Ok(Need::Session);
        }
        self.served.host.run(self.served.session.need(statements, kind)).await
    }

    /// The statements that a message brings or names. If that fails, answering the message reports why.
    fn statements_of(&self, request: &Message<'_>) -> Vec<Arc<Prepared>> {
        let found = || -> Result<_> {
            Ok(match request {
                Message::Query(text) => {
                    let text = self.text(text)?;
                    let script = self
                        .served
                        .session
                        .off_thread(text.len(), || self.served.session.prepare_script(&text))?;
                    script.into_iter().map(|it| it.0.prepared).collect()
                }
                Message::FunctionCall(body) => {
                    vec![self.prepare_function(crate::frontend::FunctionCall::decode(body)?.oid)?]
                }
                Message::Parse { text, .. } => {
                    Vec::from_iter(self.served.session.prepare_unless_blank(&self.text(text)?)?)
                }
                Message::Bind(crate::frontend::Bind { statement: name, .. })
                | Message::Describe(Target::Statement, name) => {
                    Vec::from_iter(self.statement(&self.text(name)?)?.prepared.clone())
                }
                _ => Vec::new(),
            })
        };
        found().unwrap_or_default()
    }

    /// Fails the first statement after the loss of an idle transaction, unless that is ROLLBACK.
    fn report_abort(&mut self, statement: Option<&Arc<Prepared>>) -> Step<Routed> {
        self.forwarding().is_aborted = false;
        match statement {
            Some(it) if it.is_rollback() => return Ok(Routed::Here),
            Some(it) if it.ends_block() => _ = self.served.session.take_block(),
            _ => {}
        }
        Err(leader_changed().into())
    }
}

/// 40001
pub(crate) fn leader_changed() -> Error {
    Error::new(
        SqlState::SERIALIZATION_FAILURE,
        "the transaction was aborted, because the cluster's leader has changed",
    )
    .with_hint("Nothing of it was committed. Run it again.")
}

/// 08007
pub(crate) fn unknown_outcome() -> Error {
    let message = "the outcome of the transaction is unknown: the cluster's leader was lost while it ran";
    Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message)
}

/// 57P01 (FORWARD2)
pub(crate) fn pinned_state_lost() -> Error {
    Error::new(SqlState::ADMIN_SHUTDOWN, "terminating connection because the cluster's leader has changed")
        .with_detail("The session's advisory locks, subscriptions and temporary objects are lost.")
}

fn push_message(onto: &mut Vec<u8>, tag: u8, body: &[u8]) {
    onto.push(tag);
    onto.extend((body.len() as u32 + 4).to_be_bytes());
    onto.extend_from_slice(body);
}

/// Takes the first message's type and body, if all of it is there.
pub fn take_message<'a>(bytes: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (&[tag, a, b, c, d], rest) = bytes.split_first_chunk()?;
    let (body, rest) =
        rest.split_at_checked((u32::from_be_bytes([a, b, c, d]) as usize).saturating_sub(4))?;
    *bytes = rest;
    Some((tag, body))
}
