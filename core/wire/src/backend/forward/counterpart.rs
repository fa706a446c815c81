//! The leader's side of forwarding.

use super::{CHANGES, REDIRECT, push_message};
use crate::backend::{Backend, FATAL_SEND_MICROS, Phase, first};
use crate::channel::Transport;
use crate::{frontend, violation};
use orrery_base::codec::Stored;
use orrery_base::{Result, SqlState, limits};
use orrery_engine::{Host, Mirrored, SessionChanges};
use std::pin::pin;

/// What the follower knows of this session.
#[derive(Default)]
pub(in crate::backend) struct Counterpart {
    mirrored: Mirrored,
    is_pinned: bool,
}

/// Like [`frontend::bytes_max`], for a follower. A client may not send [`CHANGES`], which bypasses privileges.
pub(in crate::backend) fn bytes_max(tag: u8) -> Option<usize> {
    if tag == CHANGES { Some(limits::VALUE_BYTES_MAX) } else { frontend::bytes_max(tag) }
}

impl<T: Transport, H: Host> Backend<T, H> {
    /// Like [`Backend::serve`], for a follower that has authenticated the client.
    pub async fn serve_follower(mut self) -> Result<()> {
        (self.counterpart, self.phase) = (Some(Box::default()), Phase::Idle);
        let Err(error) = self.converse_until_told().await else { return Ok(()) };
        let is_moved = self.served.session.mailbox().is_draining()
            || self.served.session.is_on_follower()
            || error.code() == SqlState::SERIALIZATION_FAILURE;
        drop((self.portals, self.served.session));
        let farewell = async {
            if !is_moved {
                self.channel.send_fatal(&error).await;
            } else if self.phase == Phase::Idle && !self.channel.is_torn {
                push_message(&mut self.channel.output.bytes, REDIRECT, &[]);
                // Closing with unread input would reset the connection, and the follower might miss the message.
                while self.channel.message(&mut Vec::new(), bytes_max).await.is_ok() {}
            }
        };
        first(pin!(farewell), self.served.host.sleep(FATAL_SEND_MICROS)).await;
        Err(error)
    }

    pub(in crate::backend) fn receive_changes(&mut self, body: &[u8]) -> Result<()> {
        let mut counterpart =
            self.counterpart.take().ok_or_else(|| violation("only a node sends a session's state"))?;
        self.apply_changes(body, &mut counterpart.mirrored)?;
        self.counterpart = Some(counterpart);
        Ok(())
    }

    /// Returns whether the session is pinned.
    pub(super) fn apply_changes(&mut self, body: &[u8], mirrored: &mut Mirrored) -> Result<bool> {
        let (is_pinned, changes) =
            Stored::from_bytes(body).ok_or_else(|| violation("a session's state is malformed"))?;
        if let Some(unnamed) = self.served.session.apply_changes(changes, mirrored)? {
            self.unnamed_statement = Some(unnamed);
        }
        self.refresh_settings();
        // The other side has told the client.
        self.reported = Some(self.settings.clone());
        Ok(is_pinned)
    }

    /// In a counterpart, tells the follower what has changed.
    pub(in crate::backend) fn send_changes(&mut self) {
        let Some(counterpart) = &mut self.counterpart else { return };
        let is_pinned = self.served.session.is_pinned_to_leader(counterpart.is_pinned);
        let changes = self.served.session.changes(&mut counterpart.mirrored);
        if std::mem::replace(&mut counterpart.is_pinned, is_pinned) != is_pinned
            || changes != SessionChanges::default()
        {
            push_message(&mut self.channel.output.bytes, CHANGES, &(is_pinned, changes).to_bytes());
        }
    }
}
