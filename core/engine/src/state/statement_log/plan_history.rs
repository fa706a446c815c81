//! The plan history of one statement, which self-tuning keeps in the statement log. The part that is saved in
//! the file contains no literals.

use crate::state::catalog_view::Viewpoint;
use crate::state::statement_log::plan_guard::Guard;
use crate::state::statement_log::plan_trials::Trials;
use orrery_base::stored;
use orrery_base::time::Micros;
use orrery_learn::times::Window;
use orrery_plan::{Outline, Plan, Statement};
use orrery_sql::bind::BindSettings;
use orrery_types::SqlType;
use std::collections::VecDeque;
use std::sync::Arc;

/// Plans of a statement that are remembered; the least recently used goes.
const PLAN_COUNT_MAX: usize = 6;
/// How many example runs of a statement the advisor plans.
pub(crate) const EXAMPLE_COUNT_MAX: usize = 3;
/// Longer statements get no advice.
pub(crate) const EXAMPLE_BYTES_MAX: usize = 4 << 10;
/// Bytes of a [`PlanRecord`], at most about.
const PLAN_BYTES: usize = 1 << 10;

#[derive(Clone, Default)]
pub(crate) struct PlanHistory {
    /// The latest last.
    pub(crate) plans: Vec<PlanRecord>,
    pub(crate) guard: Guard,
    pub(crate) writes: Option<Writes>,
    /// Replaces the examples after a restart: see [`orrery_parse::generic_text`].
    pub(crate) generic: Option<String>,
    /// The network may have been trained on it.
    pub(crate) is_known_to_model: bool,
    /// A decision, and the plan that it chose, whose time is still to be measured.
    pub(crate) following: Option<(u64, Outline)>,
    /// The latest last.
    pub(crate) examples: VecDeque<Example>,
    /// Rows that it scanned since its operators last counted.
    pub(crate) uncounted_rows: u64,
    /// A text whose estimates were corrected, and its plan until then.
    pub(crate) corrected: Option<(Arc<str>, Outline)>,
    /// When it last ran with another plan than before.
    pub(crate) changed_at: Micros,
    pub(crate) trials: Trials,
}
stored!(PlanHistory { plans, guard, writes, generic, is_known_to_model, following; examples, uncounted_rows, corrected, changed_at, trials });

/// One plan of a statement.
#[derive(Clone)]
pub(crate) struct PlanRecord {
    pub(crate) outline: Outline,
    pub(crate) sketch: String,
    /// In hundredths, when it last ran.
    pub(crate) cost: u64,
    /// The indexes that it reads, by unqualified name.
    pub(crate) indexes: Vec<String>,
    pub(crate) calls: u64,
    pub(crate) times: Window,
    pub(crate) last_seen: Micros,
}
stored!(PlanRecord { outline, sketch, cost, indexes, calls, times, last_seen });

/// What is needed to plan one run of a statement again.
#[derive(Clone)]
pub(crate) struct Example {
    pub(crate) text: Arc<str>,
    pub(crate) param_types: Vec<SqlType>,
    /// The types that the client gave with this text; `None` if it sent another text.
    pub(crate) declared: Option<Vec<SqlType>>,
    pub(crate) from: Viewpoint,
    pub(crate) settings: BindSettings,
}

/// What a statement changes.
#[derive(Clone)]
pub(crate) struct Writes {
    pub(crate) table: u32,
    /// The ordinals of the updated columns; `None` if it inserts or deletes rows.
    pub(crate) columns: Option<Vec<usize>>,
}
stored!(Writes { table, columns });

impl Writes {
    pub(crate) fn of(statement: &Statement) -> Option<Writes> {
        let columns = match statement.main() {
            Statement::Update(update) => {
                Some(update.assignments.iter().chain(&update.generated).map(|it| it.0).collect())
            }
            _ => None,
        };
        Some(Writes { table: statement.main().target()?.id.0, columns })
    }
}

impl PlanHistory {
    pub(crate) const BYTES_MAX: usize =
        PLAN_COUNT_MAX * PLAN_BYTES + (EXAMPLE_COUNT_MAX + 1) * EXAMPLE_BYTES_MAX;

    pub(crate) fn byte_count(&self) -> usize {
        let texts = self.examples.iter().map(|it| &*it.text).chain(self.generic.as_deref());
        self.plans.len() * PLAN_BYTES + texts.map(str::len).sum::<usize>()
    }

    pub(crate) fn plan(&self, outline: &Outline) -> Option<&PlanRecord> {
        self.plans.iter().find(|it| it.outline == *outline)
    }

    /// Makes a plan's record the latest.
    pub(crate) fn ran(&mut self, plan: &Plan, indexes: &[String], now: Micros) -> &mut PlanRecord {
        if self.plans.last().is_some_and(|it| it.outline != plan.reasons.outline) {
            self.changed_at = now;
        }
        match self.plans.iter().position(|it| it.outline == plan.reasons.outline) {
            Some(place) => self.plans[place..].rotate_left(1),
            None => {
                if self.plans.len() >= PLAN_COUNT_MAX {
                    let oldest = self.plans.iter().position(|it| self.guard.state_of(&it.outline).is_none());
                    self.plans.remove(oldest.unwrap_or(0));
                }
                self.plans.push(PlanRecord::of(plan));
            }
        }
        let record = self.plans.last_mut().expect("it was put there");
        // The lookups of foreign keys may get an index while the plan stays the same.
        if record.indexes != indexes {
            (record.indexes, record.times) = (indexes.to_vec(), Window::default());
        }
        (record.calls, record.cost, record.last_seen) = (record.calls + 1, hundredths(plan.cost()), now);
        record
    }
}

impl PlanRecord {
    fn of(plan: &Plan) -> Self {
        let (cost, indexes, calls, times, last_seen) = Default::default();
        PlanRecord {
            outline: plan.reasons.outline.clone(),
            sketch: plan.sketch(),
            cost,
            indexes,
            calls,
            times,
            last_seen,
        }
    }
}

/// Converts a cost to the hundredths that records store.
pub(crate) fn hundredths(cost: f64) -> u64 {
    (100.0 * cost) as u64
}
