//! The message loop of a process that is attached to a server (see [`crate::attach`]).

use super::{Backend, Host, Phase};
use crate::attach::{CALL, Calls, Received, write_answer};
use crate::channel::Transport;
use crate::violation;
use orrery_base::Result;

impl<T: Transport, H: Host> Backend<T, H> {
    /// Errors: why the connection ended; the client just hangs up.
    pub(super) async fn answer_calls(&mut self) -> Result<()> {
        let mut calls = Calls::default();
        let mut is_admitted = false;
        let mut block = None;
        loop {
            let mut body = Vec::new();
            if self.next_message(&mut body).await? != CALL {
                return Err(violation("an attached process may send only calls"));
            }
            self.served.session.mailbox().end().map_or(Ok(()), Err)?;
            let received = self.served.session.off_thread(body.len(), || Received::read(&body))?;
            drop(body);
            let answer = async {
                if received.call.begins_statement() && !is_admitted {
                    self.served.admit("").await?;
                    is_admitted = true;
                }
                calls.answer(&self.served.session, &mut self.served.host, received).await
            };
            let answer = answer.await;
            // An answer without an error may be that of a commit, and is sent even so.
            self.served.session.mailbox().end().filter(|_| answer.is_err()).map_or(Ok(()), Err)?;
            self.refresh_settings();
            // A COPY FROM has the session's state until it ends.
            if self.served.session.settings().is_some() {
                block = self.served.session.transaction_status();
            }
            write_answer(&mut self.channel.output.bytes, block, answer)?;
            // An open result holds a snapshot, as a transaction block does.
            self.phase =
                if block.is_none() && calls.holds_nothing() { Phase::Idle } else { Phase::IdleInBlock };
            if self.phase == Phase::Idle {
                self.served.release();
                is_admitted = false;
            }
            self.rest().await?;
        }
    }
}
