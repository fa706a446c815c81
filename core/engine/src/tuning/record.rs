//! What self-tuning keeps of one statement in the log. What goes into the file has no literal of it.

use super::guard::Guard;
use crate::session::view::Viewpoint;
use orrery_base::stored;
use orrery_base::time::Micros;
use orrery_learn::times::Window;
use orrery_plan::{Outline, Plan, Statement};
use orrery_sql::bind::BindSettings;
use orrery_types::SqlType;
use orrery_types::names;
use std::collections::VecDeque;
use std::sync::Arc;

/// Plans of a statement that are remembered; the least recently used goes.
const PLAN_COUNT_MAX: usize = 6;
/// Runs of a statement that the advisor plans.
pub(super) const EXAMPLE_COUNT_MAX: usize = 3;
/// Longer statements get no advice.
pub(super) const EXAMPLE_BYTES_MAX: usize = 4 << 10;
/// Bytes of a [`PlanRecord`], at most about.
const PLAN_BYTES: usize = 1 << 10;

#[derive(Clone, Default)]
pub(crate) struct Tuned {
    /// The latest last.
    pub(super) plans: Vec<PlanRecord>,
    pub(crate) guard: Guard,
    pub(crate) writes: Option<Writes>,
    /// Stands in for the examples after a restart: see [`orrery_parse::generic_text`].
    pub(super) generic: Option<String>,
    /// The network may have been trained on it.
    pub(super) is_known_to_model: bool,
    /// A decision, and the plan that it chose, whose time is still to be measured.
    pub(super) following: Option<(u64, Outline)>,
    /// The latest last.
    pub(super) examples: VecDeque<Example>,
    /// Rows that it scanned since its operators last counted.
    pub(super) uncounted_rows: u64,
    /// A text whose estimates were corrected, and its plan until then.
    pub(super) corrected: Option<(Arc<str>, Outline)>,
}
stored!(Tuned { plans, guard, writes, generic, is_known_to_model, following; examples, uncounted_rows, corrected });

/// One plan of a statement.
#[derive(Clone)]
pub(super) struct PlanRecord {
    pub(super) outline: Outline,
    pub(super) sketch: String,
    /// In hundredths, when it last ran.
    pub(super) cost: u64,
    /// Their own names, without a schema.
    pub(super) indexes: Vec<String>,
    pub(super) calls: u64,
    pub(super) times: Window,
    pub(super) last_seen: Micros,
}
stored!(PlanRecord { outline, sketch, cost, indexes, calls, times, last_seen });

/// A run of a statement, as far as planning it again takes.
#[derive(Clone)]
pub(super) struct Example {
    pub(super) text: Arc<str>,
    pub(super) param_types: Vec<SqlType>,
    pub(super) from: Viewpoint,
    pub(super) settings: BindSettings,
}

/// What a statement changes.
#[derive(Clone)]
pub(crate) struct Writes {
    pub(super) table: u32,
    /// Ordinals; `None`: whole rows.
    pub(super) columns: Option<Vec<usize>>,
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

impl Tuned {
    pub(crate) const BYTES_MAX: usize =
        PLAN_COUNT_MAX * PLAN_BYTES + (EXAMPLE_COUNT_MAX + 1) * EXAMPLE_BYTES_MAX;

    pub(crate) fn byte_count(&self) -> usize {
        let texts = self.examples.iter().map(|it| &*it.text).chain(self.generic.as_deref());
        self.plans.len() * PLAN_BYTES + texts.map(str::len).sum::<usize>()
    }

    pub(super) fn plan(&self, outline: &Outline) -> Option<&PlanRecord> {
        self.plans.iter().find(|it| it.outline == *outline)
    }

    /// Makes a plan's record the latest.
    pub(super) fn ran(&mut self, plan: &Plan, now: Micros) -> &mut PlanRecord {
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
        (record.calls, record.cost, record.last_seen) = (record.calls + 1, hundredths(plan.cost()), now);
        record
    }
}

impl PlanRecord {
    fn of(plan: &Plan) -> Self {
        let indexes = plan
            .indexes()
            .into_iter()
            .map(|(table, place)| names::last(&table.indexes[place].name).to_owned());
        let mut indexes: Vec<String> = indexes.collect();
        indexes.sort();
        indexes.dedup();
        let (cost, calls, times, last_seen) = Default::default();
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

/// A cost as records have it.
pub(super) fn hundredths(cost: f64) -> u64 {
    (100.0 * cost) as u64
}
