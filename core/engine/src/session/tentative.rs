//! Runs a statement *tentatively* on a follower.
//!
//! Only running a routine or a trigger shows what it does. If that needs the leader, the statement fails with
//! [`orrery_base::Cause::NeedsLeader`], which no handler catches. It is undone, and starts again on the leader.

use crate::session::Session;
use crate::state::transaction::Marks;
use orrery_base::Result;
use std::sync::Arc;

/// Where a statement began that may start again on the leader. No user can write this name.
const TENTATIVE_SAVEPOINT: &str = "\0tentative";

impl Session {
    /// Keeps an error of the next statement from undoing the earlier ones. [`Session::end_tentative`] or
    /// [`Session::undo_tentative`] must follow.
    pub fn begin_tentative(&self) {
        self.handle.slot.with(|state| {
            state.is_tentative = true;
            let marks = Marks { cursors: state.cursors.count(), channels: state.channels.mark() };
            if let Some(block) = &mut state.explicit {
                block.savepoint(TENTATIVE_SAVEPOINT.to_owned(), &state.settings, marks);
            }
        });
    }

    /// Accepts the statement's outcome. After an error, the caller must fail the transaction.
    pub fn end_tentative(&self) {
        self.handle.slot.with(|state| {
            state.is_tentative = false;
            state.explicit.as_mut().map(|block| block.forget_savepoint(TENTATIVE_SAVEPOINT))
        });
    }

    /// Takes the failed statement back. Errors: 55006 while it runs.
    pub fn undo_tentative(&self) -> Result<()> {
        let mut state = self.handle.slot.take()?;
        state.mark_succeeded();
        state.is_tentative = false;
        let Some(block) = state.explicit.as_mut().filter(|block| block.has_savepoints()) else {
            // The block began with the statement, if there is one.
            state.roll_back_block();
            return Ok(());
        };
        let (settings, marks) = block.rollback_to(TENTATIVE_SAVEPOINT)?;
        block.forget_savepoint(TENTATIVE_SAVEPOINT);
        state.settings = Arc::new(settings);
        state.cursors.rolled_back_to(marks.cursors);
        state.channels.roll_back_to(marks.channels);
        Ok(())
    }
}
