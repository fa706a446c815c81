//! Keeps a session under `orrery.sandbox` on the general path, which makes the sandbox's checks.

use crate::statement::hooks::{FastAdmission, FastStatement, StatementHooks};

pub(super) struct Sandbox;

impl StatementHooks for Sandbox {
    #[inline]
    fn admit_fast(statement: &mut FastStatement<'_>) -> FastAdmission {
        if statement.settings.sandbox.is_read_only() { FastAdmission::Decline } else { FastAdmission::Run }
    }
}
