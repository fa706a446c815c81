//! `orrery.result_cache`: a row for each statement that the cache has seen.

use super::{HIDDEN, ViewRows, int, sees_all_sessions, text, timestamp};
use crate::statement::environment::StatementEnvironment;
use orrery_base::time::Micros;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;

#[derive(Default)]
struct Held {
    count: u64,
    bytes: u64,
    expires: Option<Micros>,
}

pub(super) fn rows(environment: &StatementEnvironment, now: Micros) -> ViewRows {
    let (db, sees_all) = (&environment.db, sees_all_sessions(environment));
    db.results.sweep(now);
    let mut by_statement = BTreeMap::<u64, Held>::new();
    for (id, result) in db.results.collect(|it| Some((it.logged.upgrade()?.id, it.result.clone()?))) {
        let held = by_statement.entry(id).or_default();
        held.count += u64::from(result.is_current());
        held.bytes += result.bytes as u64;
        held.expires = held.expires.max(Some(result.expires));
    }
    let rows = db.statements.list().into_iter().filter_map(|logged| {
        let figures = Some(*logged.admission.figures()).filter(|it| it.misses > 0)?;
        let (held, hits) = (by_statement.remove(&logged.id).unwrap_or_default(), logged.record().hits);
        Some(vec![
            text(if sees_all { &logged.text } else { HIDDEN }),
            if sees_all { int(logged.id) } else { Datum::Null },
            Datum::Bool(logged.admission.is_admitted()),
            int(hits),
            int(figures.misses),
            int(figures.invalidations),
            int(held.count),
            int(held.bytes),
            held.expires.map_or(Datum::Null, timestamp),
        ])
    });
    rows.collect()
}
