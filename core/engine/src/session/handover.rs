//! What a session needs to go on in the process that takes a shared file over. The session's program keeps that, since the
//! owner may be killed at any time.

use super::Session;
use super::mirror::{Mirrored, SessionChanges};
use crate::state::mailbox::Mailbox;
use crate::state::session::SessionState;
use orrery_base::codec::Stored;
use orrery_base::kv::Transaction;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, Weak};

/// What of a session would be lost with the process that runs it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attachment {
    /// The open block has written or locked, keeps a snapshot, or has other state that a new one would lack.
    pub has_transaction_state: bool,
    /// It has temporary objects, advisory locks or cursors that outlast a transaction.
    pub has_session_state: bool,
}

/// What the program has been sent.
#[derive(Default)]
pub struct SentState {
    mirrored: Mirrored,
    had_session_state: bool,
}

/// The state that the program keeps: settings, prepared statements, `currval`, and the modes of the open block.
#[derive(Default)]
pub struct Portable {
    state: SessionChanges,
}

impl Portable {
    /// Applies what [`Session::portable_changes`] has returned. Errors: 08P01.
    pub fn update(&mut self, changes: &[u8]) -> Result<()> {
        self.state.absorb(decoded(changes)?);
        Ok(())
    }

    /// Forgets the open block, which has ended with its owner.
    pub fn end_block(&mut self) {
        self.state.block = None;
    }

    /// The argument of [`Session::resume`].
    pub fn to_bytes(&self) -> Vec<u8> {
        self.state.to_bytes()
    }
}

impl Session {
    /// Calls `announce` before each routine, by which even a query of a view may write. Its error fails the statement.
    pub fn on_routine(&self, announce: impl Fn() -> Result<()> + Send + Sync + 'static) {
        self.handle.slot.with(|state| state.on_routine = Some(Box::new(announce)));
    }

    pub fn downgrade(&self) -> WeakSession {
        WeakSession { slot: self.handle.slot.downgrade(), mailbox: self.handle.mailbox.clone() }
    }

    /// The changes for [`Portable::update`] since the last call, and what they do not cover. `None` while a statement runs.
    pub fn portable_changes(&self, sent: &mut SentState) -> Option<(Vec<u8>, Attachment)> {
        let (has_block_state, has_temporary_objects) = self.handle.slot.with(|state| {
            let has_block_state = state.explicit.as_ref().is_some_and(|block| {
                // A block that has shown its number, as by `txid_current()`, would get another.
                let numbered = state.numbered_txn.load(Ordering::Relaxed);
                let has_only_read =
                    block.txn.as_ref().is_none_or(|txn| txn.has_only_read() && txn.id().0 != numbered);
                !block.can_move()
                    || !has_only_read
                    || block.has_changed_settings()
                    || block.deferred.has_modes()
                    || state.channels.mark() > 0
            });
            let has_temporary_objects = state.temporary.as_ref().is_some_and(|space| {
                self.handle.db.schema.current_with_epoch().is_none_or(|(_, catalog)| {
                    catalog.objects().any(|object| object.name.starts_with(&**space.prefix()))
                })
            });
            (has_block_state, has_temporary_objects)
        })?;
        let mut changes = self.changes(&mut sent.mirrored);
        changes.block = self.stand_in_block(&sent.mirrored).map(|block| block.without_settings());
        let is_in_block = changes.block.is_some();
        // COMMIT AND CHAIN leaves no moment between two blocks.
        if !is_in_block
            || !has_block_state
                && self.handle.slot.with(|state| state.explicit.iter().all(|block| block.txn.is_none()))?
        {
            sent.had_session_state = has_temporary_objects || self.has_cursors();
        }
        let advisory = self.handle.slot.with(|state| state.advisory.known())?;
        let attachment = Attachment {
            has_transaction_state: has_block_state || is_in_block && self.has_cursors(),
            has_session_state: sent.had_session_state
                || advisory.is_some_and(|locks| locks.holds_any_for_session()),
        };
        Some((changes.to_bytes(), attachment))
    }

    /// Gives a new session the state of [`Portable::to_bytes`]. Errors: 08P01, those of SET.
    pub fn resume(&self, portable: &[u8], sent: &mut SentState) -> Result<()> {
        self.apply_changes(decoded(portable)?, &mut sent.mirrored).map(drop)
    }
}

/// A session of the owner's own program, which the owner must not keep alive.
pub struct WeakSession {
    slot: Weak<Mutex<Option<Box<SessionState>>>>,
    mailbox: Arc<Mailbox>,
}

impl WeakSession {
    pub fn is_dropped(&self) -> bool {
        self.slot.strong_count() == 0
    }

    /// Cancels its statement, or fails its block and releases its locks.
    pub fn terminate(&self) {
        self.mailbox.terminate();
        let Some(slot) = self.slot.upgrade() else { return };
        let mut slot = lock(&slot);
        let Some(state) = slot.as_mut() else { return };
        state.advisory.end();
        if let Some(block) = &mut state.explicit {
            block.fail();
            block.txn.iter().for_each(|txn| txn.rollback());
        }
    }
}

fn decoded(bytes: &[u8]) -> Result<SessionChanges> {
    Stored::from_bytes(bytes)
        .ok_or_else(|| Error::new(SqlState::PROTOCOL_VIOLATION, "invalid state of a session"))
}
