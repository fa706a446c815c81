//! A session's limits: the governor of each statement, and the memory that the session keeps between statements.

use crate::state::database::DatabaseState;
use crate::state::session::{SessionHandle, SessionState};
use orrery_base::gauge::Gauge;
use orrery_base::governor::{MemoryLimits, out_of_memory};
use orrery_base::time::Micros;
use orrery_base::{Governor, Result};
use orrery_exec::memory::statement_limit_bytes;
use std::sync::Arc;

/// Without a limit for its user, a statement's trees and RETURNING rows may take this much, however small `memory` is.
const HELD_BYTES_MIN: usize = 512 << 20;

impl SessionState {
    pub(crate) fn memory_limits(&self, db: &DatabaseState) -> MemoryLimits {
        let limit = statement_limit_bytes(self.work_memory_bytes(), db.store.memory_bytes());
        match self.user_limit_bytes() {
            Some(user) => MemoryLimits { value_bytes: limit.min(user), held_bytes: user },
            None => MemoryLimits { value_bytes: limit, held_bytes: (limit / 2).max(HELD_BYTES_MIN) },
        }
    }

    pub(crate) fn user_limit_bytes(&self) -> Option<usize> {
        self.quota.as_ref().and_then(|it| it.user_limit_bytes())
    }

    /// Errors: 53200 if the session's user has a limit, and settings of this size exceed it.
    pub(crate) fn check_setting_bytes(&self, bytes: impl FnOnce() -> usize) -> Result<()> {
        if self.user_limit_bytes().is_some_and(|limit| bytes() > limit) {
            return Err(
                out_of_memory().with_detail("The settings of this session would exceed its user's limit.")
            );
        }
        Ok(())
    }

    /// When a statement that begins now times out.
    pub(crate) fn deadline(&self, now: impl FnOnce() -> Micros) -> Option<Micros> {
        let timeout = self.settings.statement_timeout_ms;
        (timeout > 0).then(|| now().saturating_add(timeout.saturating_mul(1000)))
    }

    /// Counts memory that the session keeps beyond a statement: prepared statements and portals. Each session of a user may keep as
    /// much as that user's limit. Errors: 53200.
    pub(crate) fn keep(&self, bytes: usize) -> Result<Option<Kept>> {
        let Some(limit) = self.user_limit_bytes() else { return Ok(None) };
        if self.kept.used().saturating_add(bytes as u64) > limit as u64 {
            let detail = format!(
                "The prepared statements and portals of this session would take more than {} MiB.",
                limit >> 20
            );
            return Err(out_of_memory().with_detail(detail));
        }
        self.kept.change(0, bytes as u64);
        Ok(Some(Kept { gauge: self.kept.clone(), bytes }))
    }
}

impl SessionHandle {
    pub(crate) fn governor(&self, state: &SessionState, deadline: Option<Micros>) -> Governor {
        let clock = self.db.clock.get().cloned();
        Governor::new(self.cancel().clone(), clock, deadline, state.memory_limits(&self.db))
    }

    /// The governor for parsing a text, which happens before the statement's task exists. A short text needs none.
    pub(crate) fn governor_for_parsing(&self, text: &str) -> Option<Governor> {
        if text.len() <= crate::state::server::SHORT_TEXT_BYTES {
            return None;
        }
        self.cancel().reset_unless_armed();
        let now = || self.db.clock.get().map_or(0, |now| now());
        self.slot.with(|state| self.governor(state, state.deadline(now)))
    }
}

/// The governor for binding that precedes a statement and is optional: for the fast path, or to share a plan among texts.
pub(crate) fn governor_for_trial() -> Arc<Governor> {
    Arc::new(Governor::bounded(8 << 20, 4 << 20))
}

/// Memory that a session keeps. Dropping this gives it back.
pub struct Kept {
    gauge: Arc<Gauge>,
    bytes: usize,
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.gauge.change(self.bytes as u64, 0);
    }
}
