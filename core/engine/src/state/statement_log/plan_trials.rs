//! How far the trials of one statement's rival plans have come ([`crate::state::tuning_hooks::TrialTrack`] runs them). None of it is saved:
//! the guard keeps the winner, and after a restart a statement may earn one more search.

use orrery_plan::Outline;
use std::collections::VecDeque;

/// Trials take at most this part of the time that the statement's own runs have taken.
const SHARE_DIVISOR: u64 = 2;
/// After a search, a statement whose plan has changed earns the next one with so many times the calls.
const CALLS_FACTOR: u64 = 16;

#[derive(Clone, Default)]
pub(crate) struct Trials {
    /// What planning and running rivals has taken.
    pub(crate) spent_micros: u64,
    /// What the statement's observed runs have taken without that.
    pub(crate) earned_micros: u64,
    pub(crate) stage: Stage,
    pub(crate) winner: Option<Winner>,
}

#[derive(Clone, Default)]
pub(crate) enum Stage {
    #[default]
    NotBegun,
    Searching(Search),
    /// Also while a session is trying a rival, so that no other does.
    Ended {
        calls: u64,
        outline: Outline,
    },
}

#[derive(Clone, Default)]
pub(crate) struct Search {
    /// Those not tried yet, the most promising first. Each has the time that it is expected to take.
    pub(crate) rivals: VecDeque<(Outline, u64)>,
    pub(crate) tried_count: u64,
    /// The fastest so far, with its time.
    pub(crate) leader: Option<(Outline, u64)>,
}

/// A rival that the guard holds in place of the planner's choice.
#[derive(Clone)]
pub(crate) struct Winner {
    pub(crate) outline: Outline,
    pub(crate) loser: Outline,
    /// A hash of the text and of its tables' definitions, if it has no parameters. For these the times count more than later estimates.
    pub(crate) proven_for: Option<u64>,
}

impl Trials {
    /// Whether a statement that has had so many calls, and runs this plan, may try rivals now.
    pub(crate) fn is_due(&self, calls: u64, outline: &Outline) -> bool {
        let is_open = match &self.stage {
            Stage::NotBegun | Stage::Searching(_) => true,
            Stage::Ended { calls: then, outline: known } => outline != known && calls >= CALLS_FACTOR * then,
        };
        is_open && self.has_time(0)
    }

    /// Whether the budget has room left after so much more.
    pub(crate) fn has_time(&self, micros: u64) -> bool {
        SHARE_DIVISOR * (self.spent_micros + micros) < self.earned_micros
    }
}
