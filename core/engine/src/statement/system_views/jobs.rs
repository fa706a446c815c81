//! The rows of `orrery.jobs`.

use crate::statement::environment::StatementEnvironment;
use crate::statement::system_views::{ViewRows, int, opt, sees_all_sessions, text, timestamp};
use orrery_types::datum::Datum;

pub(super) fn rows(environment: &StatementEnvironment) -> ViewRows {
    let catalog = &environment.catalog;
    let mut rows = Vec::new();
    for (job, status) in environment.db.jobs() {
        let relation = job.relation.and_then(|id| catalog.table_by_id(id));
        let is_owner = match relation {
            Some(relation) => catalog.require_owner(relation.id.0).is_ok(),
            None => catalog.access.is_superuser(catalog.viewer.current),
        };
        if !is_owner && !sees_all_sessions(environment) {
            continue;
        }
        let failure = status.last_failure.as_ref();
        rows.push(vec![
            text(job.name),
            opt(relation.map(|relation| catalog.shown_name(&relation.name))),
            status.running_since.map_or(Datum::Null, timestamp),
            int(status.run_count),
            int(status.failure_count),
            int(u64::from(status.failure_streak)),
            status.succeeded_at.map_or(Datum::Null, timestamp),
            failure.map_or(Datum::Null, |failure| timestamp(failure.time)),
            opt(failure.map(|failure| failure.error.code().to_string())),
            // A message may quote a value.
            opt(failure.filter(|_| is_owner).map(|failure| failure.error.message())),
        ]);
    }
    rows
}
