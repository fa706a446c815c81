//! Takes the store's choices between row and column leaves into the decision log.

use super::Tuner;
use super::decisions::Decision;
use crate::state::database::DatabaseState;
use orrery_learn::decision::Rule;
use orrery_types::catalog::is_temporary;

/// Every checkpoint may make some, and they must not push the other decisions out of the log.
const DECISION_COUNT_MAX: usize = 100;

impl Tuner {
    pub(super) fn record_layout_decisions(&self, db: &DatabaseState) {
        for made in db.store.pages().take_layout_decisions() {
            let Some(table) = db.layouts.name_of(made.tree, |it| !is_temporary(&it.name)) else { continue };
            let decisions = &mut self.state().decisions;
            let earlier = decisions.all.iter().enumerate().filter(|it| it.1.question.rule == Rule::Layout);
            if let Some((oldest, _)) = earlier.rev().nth(DECISION_COUNT_MAX - 1) {
                decisions.all.remove(oldest);
            }
            let reason = made.cause.reason().to_owned();
            decisions.add(Decision { reason, ..Decision::new(made.at, &table, made.question) });
        }
    }
}
