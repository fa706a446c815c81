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

/// A statement that the next Query or Execute message runs on this node.
pub(in crate::backend) struct Tentative {
    pub prepared: Arc<Prepared>,
    /// The body of its Bind message, in the extended protocol.
    pub bind: Option<Vec<u8>>,
}

impl<T: Transport, H: Host> Backend<T, H> {
    /// Must be called for each request before it is routed.
    pub(in crate::backend) fn forget_replaced_tentative(&mut self, request: &Message<'_>) {
        if let Some(forwarding) = &mut self.forwarding
            && matches!(request, Message::Query(_) | Message::Bind(crate::frontend::Bind { portal: [], .. }))
        {
            forwarding.tentative = None;
        }
    }

    /// Returns the tentative statement if the request runs it.
    pub(in crate::backend) fn take_tentative(&mut self, request: &Message<'_>) -> Option<Tentative> {
        let runs_it = matches!(request, Message::Query(_) | Message::Execute { portal: [], .. });
        self.forwarding.as_mut()?.tentative.take_if(|_| runs_it)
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
        let restarts =
            needs_leader && self.is_still_prepared(&tentative) && self.channel.take_back_output(answer_start);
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
        let first = FirstMessage { tag, body, answered_bind: tentative.bind.as_deref() };
        self.move_and_relay(link.ok_or(error)?, first).await
    }

    /// The client may have closed or replaced the statement since its Bind message.
    fn is_still_prepared(&self, Tentative { prepared, bind }: &Tentative) -> bool {
        let Some(body) = bind else { return true };
        let statements = Message::decode(b'B', body).map(|bind| self.statements_of(&bind));
        statements.is_ok_and(|statements| statements.iter().any(|current| Arc::ptr_eq(current, prepared)))
    }
}
