//! Takes the store's choices between row and column leaves into the decision log.

use super::Tuner;
use super::decisions::Decision;
use crate::state::database::DatabaseState;
use orrery_types::catalog::is_temporary;

/// Every checkpoint may make some, and they must not push the other decisions out of the log.
const DECISION_COUNT_MAX: usize = 100;

impl Tuner {
    pub(super) fn record_layout_decisions(&self, db: &DatabaseState) {
        for made in db.store.pages().take_layout_decisions() {
            let Some(table) = db.layouts.name_of(made.tree, |it| !is_temporary(&it.name)) else { continue };
            let reason = made.cause.reason().to_owned();
            let decision = Decision { reason, ..Decision::new(made.at, &table, made.question) };
            self.state().decisions.add_frequent(decision, DECISION_COUNT_MAX);
        }
    }
}
