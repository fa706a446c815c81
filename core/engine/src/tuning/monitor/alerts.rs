//! The list of alerts. Each check reports all that is wrong for its kinds, and what it no longer reports is resolved.

use crate::state::database::DatabaseState;
use crate::state::monitoring::{Alert, AlertKind};
use crate::state::settings::tuning::MonitorPart;
use crate::statement::system_views::{ViewRows, int, opt, text, timestamp};
use crate::tuning::Tuner;
use orrery_base::codec::Stored;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_types::datum::Datum;
use std::sync::Arc;

/// The most alerts that one check raises, and the most resolved ones that are kept.
const FIRING_COUNT_MAX: usize = 50;
const RESOLVED_COUNT_MAX: usize = 100;

#[derive(Default)]
pub(super) struct Alerts {
    /// The oldest first.
    all: Vec<Alert>,
    last_id: u64,
}

impl Stored for Alerts {
    fn put(&self, out: &mut Vec<u8>) {
        Vec::from_iter(self.all.iter().filter(|alert| alert.kind != AlertKind::Job).cloned()).put(out);
        self.last_id.put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Alerts> {
        Some(Alerts { all: Stored::take(input)?, last_id: Stored::take(input)? })
    }
}

impl Alerts {
    fn update(&mut self, is_checked: impl Fn(AlertKind) -> bool, mut found: Vec<Alert>, now: Micros) {
        found.sort_by_key(|it| !it.is_critical);
        found.truncate(FIRING_COUNT_MAX);
        for alert in self.all.iter_mut().filter(|it| it.resolved_at.is_none() && is_checked(it.kind)) {
            match found.iter().position(|it| (it.kind, &it.subject) == (alert.kind, &alert.subject)) {
                Some(place) => *alert = Alert { id: alert.id, since: alert.since, ..found.remove(place) },
                // The statement may name a session, whose id another one can get.
                None => (alert.resolved_at, alert.statement) = (Some(now), None),
            }
        }
        for alert in found {
            self.last_id += 1;
            self.all.push(Alert { id: self.last_id, since: now, ..alert });
        }
        let resolved = self.all.iter().filter(|it| it.resolved_at.is_some());
        if let Some(expired) = resolved.rev().nth(RESOLVED_COUNT_MAX).map(|it| it.id) {
            self.all.retain(|it| it.resolved_at.is_none() || it.id > expired);
        }
    }
}

impl Tuner {
    /// Makes `found` the firing alerts of these kinds.
    pub(super) fn update_alerts(&self, kinds: &[AlertKind], found: Vec<Alert>, now: Micros) {
        match self.runs(MonitorPart::Alerts) {
            true => self.monitor().alerts.update(|it| kinds.contains(&it), found, now),
            false => self.monitor().alerts.update(|_| true, Vec::new(), now),
        }
    }

    pub(in crate::tuning) fn firing(&self) -> Vec<Alert> {
        self.monitor().alerts.all.iter().filter(|it| it.resolved_at.is_none()).cloned().collect()
    }

    /// The rows of `orrery.alerts`, checked now. Errors: those of [`Tuner::check_exhaustion`].
    pub(in crate::tuning) async fn alert_rows(&self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<ViewRows> {
        self.check_exhaustion(db, cx).await?;
        self.check_health(db, cx.now());
        let row = |it: &Alert| {
            vec![
                int(it.id),
                text(it.kind.name()),
                text(it.severity()),
                text(if it.resolved_at.is_some() { "resolved" } else { "firing" }),
                text(&it.subject),
                text(&it.message),
                text(&it.advice),
                opt(it.statement.as_ref()),
                timestamp(it.since),
                it.resolved_at.map_or(Datum::Null, timestamp),
                it.due_at.map_or(Datum::Null, timestamp),
            ]
        };
        Ok(self.monitor().alerts.all.iter().map(row).collect())
    }
}
