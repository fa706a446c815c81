//! The custom plans of a statement whose best plan depends on the values of its parameters.
//!
//! PostgreSQL plans such a statement at each execution. Here a custom plan has guards that say which values it fits, and is kept for them.

use crate::state::prepared::Planned;
use orrery_types::datum::Datum;
use std::sync::{Arc, OnceLock};

/// How many are kept for one statement.
const PLAN_COUNT_MAX: usize = 16;

/// The setting `plan_cache_mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlanCacheMode {
    Auto,
    Generic,
    /// Plan at each execution.
    Custom,
}

/// Plans are only added, so sessions search them without a lock. They go when their generic plan does.
#[derive(Default)]
pub(crate) struct CustomPlans([OnceLock<Box<Planned>>; PLAN_COUNT_MAX]);

impl CustomPlans {
    /// The plan of the values' selectivity classes. Once there is no room for more, the nearest plan that is correct for them.
    pub(crate) fn find(&self, values: &[Datum]) -> Option<&Planned> {
        let mut limit = if self.0[PLAN_COUNT_MAX - 1].get().is_some() { u32::MAX } else { 0 };
        let mut best = None;
        for planned in self.0.iter().map_while(OnceLock::get) {
            match planned.statement()?.source().distance_to(values, limit) {
                Some(0) => return Some(planned),
                Some(distance) => (best, limit) = (Some(&**planned), distance - 1),
                None => {}
            }
        }
        best
    }

    /// The same plans, for a catalog under which their generic one still holds.
    pub(super) fn under(&self, catalog: &Arc<orrery_types::catalog::Catalog>) -> CustomPlans {
        let carried = CustomPlans::default();
        self.0.iter().map_while(OnceLock::get).for_each(|planned| carried.add(&planned.under(catalog)));
        carried
    }

    pub(crate) fn add(&self, planned: &Planned) {
        if let Some(free) = self.0.iter().find(|it| it.get().is_none()) {
            free.get_or_init(|| Box::new(planned.clone()));
        }
    }
}
