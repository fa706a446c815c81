//! Starts a statement again on the leader when one of its routines turns out to need it.
//!
//! That is possible until the client has been sent a part of the statement's answer.

use super::Routed;
use super::relay::FirstMessage;
use crate::backend::{Backend, Ends, Step};
use crate::channel::Transport;
use crate::frontend::Message;
use orrery_base::Cause;
use orrery_engine::{Host, Prepared};
use std::sync::Arc;

/// A statement that a Query or Execute message runs on this node.
pub(in crate::backend) struct Tentative {
    prepared: Arc<Prepared>,
    /// This is `None` in the simple protocol.
    bound: Option<BoundPortal>,
}

/// The unnamed portal between its Bind and its Execute. If the transaction moves, the leader binds it again.
pub(super) struct BoundPortal {
    pub prepared: Arc<Prepared>,
    /// The body of the Bind message.
    pub bind: Vec<u8>,
}

impl<T: Transport, H: Host> Backend<T, H> {
    /// Must be called for each request before it is routed.
    pub(in crate::backend) fn forget_replaced_portal(&mut self, request: &Message<'_>) {
        if let Some(forwarding) = &mut self.forwarding
            && matches!(request, Message::Query(_) | Message::Bind(crate::frontend::Bind { portal: [], .. }))
        {
            forwarding.tentative = None;
            forwarding.bound = None;
        }
    }

    /// Returns the tentative statement if the request runs it.
    pub(in crate::backend) fn take_tentative(&mut self, request: &Message<'_>) -> Option<Tentative> {
        if !matches!(request, Message::Query(_) | Message::Execute { portal: [], .. }) {
            return None;
        }
        let forwarding = self.forwarding.as_mut()?;
        let bound = forwarding.bound.take();
        forwarding.tentative.take().map(|prepared| Tentative { prepared, bound })
    }

    /// Takes the unnamed portal that has not run yet, if the leader can bind it again.
    pub(super) fn take_bound_portal(&mut self) -> Option<BoundPortal> {
        self.forwarding().tentative = None;
        let bound = self.forwarding().bound.take();
        bound.filter(|bound| self.portals.contains_key("") && self.is_still_prepared(bound))
    }

    pub(in crate::backend) async fn answer_tentatively(
        &mut self,
        request: Message<'_>,
        (tag, body): (u8, &[u8]),
        tentative: Tentative,
    ) -> Step<Routed> {
        let answer_start = self.channel.output_mark();
        self.served.session.begin_tentative();
        let outcome = self.answer(request).await;
        let needs_leader =
            matches!(&outcome, Err(Ends::Statement(error)) if error.is_caused_by(Cause::NeedsLeader));
        if needs_leader {
            // If the statement cannot start again now, the client's own retry succeeds.
            tentative.prepared.record_need_for_leader();
        }
        let restarts = needs_leader
            && tentative.bound.as_ref().is_none_or(|bound| self.is_still_prepared(bound))
            && self.channel.take_back_output(answer_start);
        let error = match outcome {
            Err(error) if restarts => error,
            outcome => {
                self.served.session.end_tentative();
                return outcome.map(|()| Routed::Here);
            }
        };
        self.served.session.undo_tentative()?;
        // The leader raises the notices again.
        drop(self.served.session.take_notices());
        self.refresh_settings();
        let link = if self.can_move() { self.link().await? } else { None };
        let first =
            FirstMessage { tag, body, answered_bind: tentative.bound.as_ref().map(|bound| &bound.bind[..]) };
        self.move_and_relay(link.ok_or(error)?, first).await
    }

    /// The client may have closed or replaced the statement since its Bind message.
    fn is_still_prepared(&self, BoundPortal { prepared, bind }: &BoundPortal) -> bool {
        let statements = Message::decode(b'B', bind).map(|bind| self.statements_of(&bind));
        statements.is_ok_and(|statements| statements.iter().any(|current| Arc::ptr_eq(current, prepared)))
    }
}
