//! The rows of `orrery.statements`. A user who may not read the statements of all roles sees no texts.

use crate::state::statement_log::{LoggedStatement, Record};
use crate::statement::environment::StatementEnvironment;
use crate::statement::system_views::{
    HIDDEN, ViewRows, array, int, milliseconds, sees_all_sessions, text, timestamp,
};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::sync::Arc;

pub(crate) fn rows(environment: &StatementEnvironment) -> ViewRows {
    let sees_all = sees_all_sessions(environment);
    let row = |logged: Arc<LoggedStatement>| {
        let Record { counters: it, times, history, hits, .. } = logged.record().clone();
        let timed = |micros| if it.timed_calls > 0 { milliseconds(micros) } else { Datum::Null };
        let mut indexes: Vec<&String> = history.plans.iter().flat_map(|plan| &plan.indexes).collect();
        indexes.sort();
        indexes.dedup();
        let shown = |value| if sees_all { value } else { Datum::Null };
        vec![
            text(if sees_all { &logged.text } else { HIDDEN }),
            int(it.calls + hits),
            int(it.errors),
            int(it.rows),
            int(it.timed_calls),
            timed(it.micros),
            timed(it.micros_min),
            timed(it.micros_max),
            int(it.spilled_bytes),
            shown(int(logged.id)),
            if it.timed_calls > 0 {
                // A hit of the result cache counts as taking no time.
                let computed_share = it.calls as f64 / (it.calls + hits) as f64;
                Datum::Float8(it.micros as f64 / 1e3 / it.timed_calls as f64 * computed_share)
            } else {
                Datum::Null
            },
            timed(times.percentile(95).unwrap_or(0).clamp(it.micros_min, it.micros_max)),
            int(it.scanned_rows),
            int(it.memory_bytes_max),
            shown(array(SqlType::Int8, history.plans.iter().map(|plan| int(plan.outline.id(logged.id))))),
            shown(array(SqlType::Text, indexes.into_iter().map(text))),
            timestamp(it.first_seen),
            timestamp(it.last_seen),
        ]
    };
    environment.db.statements.list().into_iter().map(row).collect()
}
