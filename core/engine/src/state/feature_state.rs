//! What features keep in a session and in a statement. The paths of a statement pass it to the features' hooks without looking into it.

use crate::state::audit::trail::{SessionAudit, Trail};
use crate::state::transaction::OwnCatalog;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct FeatureState {
    pub(crate) audit: SessionAudit,
}

#[derive(Clone, Default)]
pub(crate) struct StatementFeatures {
    pub(crate) audit_trail: Option<Arc<Trail>>,
}

impl FeatureState {
    pub(crate) fn for_statement(&self) -> StatementFeatures {
        StatementFeatures { audit_trail: self.audit.trail.upgrade() }
    }

    /// What the commit of an autocommit write on the fast path records.
    pub(crate) fn take_for_commit(&mut self) -> OwnCatalog {
        OwnCatalog { author: self.audit.author.take(), ..OwnCatalog::default() }
    }
}
