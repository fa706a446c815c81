//! Runs code that another role has chosen inside a session, such as the query of a materialized view during REFRESH.
//!
//! Invariant RUNAS1: that code leaves nothing behind that would steer the session's later statements. Its settings end with it, and it may
//! not leave temporary objects, prepared statements, held cursors or deferred triggers.
//! PostgreSQL calls this a security-restricted operation.

use crate::state::session::SessionState;
use crate::state::settings::Settings;
use orrery_base::{Error, Result};
use orrery_types::catalog::access::RoleId;
use std::sync::Arc;

/// What the session was before [`SessionState::run_as`].
#[must_use]
pub(crate) struct RunAs {
    definer: Option<RoleId>,
    was_restricted: bool,
    deferred_trigger_count: usize,
    settings: Arc<Settings>,
    settings_after_commit: Option<Arc<Settings>>,
}

impl SessionState {
    /// Becomes `owner` until [`RunAs::end`]. If the statement is dropped before, its rollback restores the settings.
    pub(crate) fn run_as(&mut self, owner: RoleId) -> RunAs {
        RunAs {
            definer: self.definer.replace(owner),
            was_restricted: std::mem::replace(&mut self.is_restricted, true),
            deferred_trigger_count: self.deferred_trigger_count(),
            settings: self.settings.clone(),
            settings_after_commit: self.explicit.as_ref().and_then(|block| block.settings_session.clone()),
        }
    }

    fn deferred_trigger_count(&self) -> usize {
        self.explicit.as_ref().map_or(0, |block| block.deferred.trigger_count())
    }

    /// Errors: 42501 (RUNAS1).
    pub(crate) fn refuse_if_restricted(&self, action: &str) -> Result<()> {
        match self.is_restricted {
            true => Err(Error::denied(format!("cannot {action} within security-restricted operation"))),
            false => Ok(()),
        }
    }
}

impl RunAs {
    /// Errors: 42501 if the code has deferred a trigger (RUNAS1). The session is restored even then.
    pub(crate) fn end(self, state: &mut SessionState) -> Result<()> {
        let verdict = match state.deferred_trigger_count() > self.deferred_trigger_count {
            true => state.refuse_if_restricted("fire deferred trigger"),
            false => Ok(()),
        };
        state.definer = self.definer;
        state.is_restricted = self.was_restricted;
        state.settings = self.settings;
        if let Some(block) = &mut state.explicit {
            block.settings_session = self.settings_after_commit;
        }
        verdict
    }
}
