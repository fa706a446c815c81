//! Writes the databases' alerts to the log when they begin, become critical or end, and counts them for Prometheus. It logs failed jobs too.

use crate::server::Server;
use orrery_base::Duty;
use orrery_base::jobs::JobStatus;
use orrery_engine::Alert;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const PAUSE: Duration = Duration::from_secs(10);

/// What the log has said of a database.
#[derive(Default)]
struct Logged {
    firing: Vec<Alert>,
    jobs: BTreeMap<String, JobStatus>,
}

pub(crate) async fn keep_logging(server: Arc<Server>) {
    let mut logged = BTreeMap::<String, Logged>::new();
    loop {
        server.platform.sleep(PAUSE).await;
        let mut earlier = std::mem::take(&mut logged);
        for database in server.databases.all() {
            let firing = database.engine.firing_alerts(server.platform.now());
            let jobs = database.engine.jobs();
            let earlier = earlier.remove(&database.name).unwrap_or_default();
            log_changes(&database.name, &earlier.firing, &firing);
            log_failures(&database.name, &earlier.jobs, &jobs);
            logged.insert(database.name.clone(), Logged { firing, jobs });
        }
    }
}

fn log_failures(database: &str, before: &BTreeMap<String, JobStatus>, now: &BTreeMap<String, JobStatus>) {
    for (job, status) in now {
        let is_new = before.get(job).is_none_or(|earlier| earlier.failure_count != status.failure_count);
        let Some(failure) = status.last_failure.as_ref().filter(|_| is_new) else { continue };
        let error = &failure.error;
        // The messages of a user's own errors may quote values.
        let reason = (!matches!(error.duty(), Duty::User | Duty::Retry)).then(|| error.message());
        tracing::warn!(database, job, code = %error.code(), reason, failures = status.failure_count, "job failed");
    }
}

fn log_changes(database: &str, before: &[Alert], now: &[Alert]) {
    let is_new = |new: &&Alert| !before.iter().any(|it| (it.id, it.is_critical) == (new.id, new.is_critical));
    for alert @ Alert { id, subject, message: detail, advice, .. } in now.iter().filter(is_new) {
        tracing::warn!(
            database,
            id,
            kind = alert.kind.name(),
            severity = alert.severity(),
            subject,
            detail,
            advice,
            "alert"
        );
    }
    for Alert { id, kind, subject, .. } in before.iter().filter(|old| now.iter().all(|it| it.id != old.id)) {
        tracing::info!(database, id, kind = kind.name(), subject, "alert resolved");
    }
}

pub(crate) fn register(registry: &mut Registry, server: &Server, is_shown: impl Fn(&str) -> bool) {
    let counts = Family::<[(&str, String); 3], Gauge>::default();
    for database in server.databases.all().iter().filter(|it| is_shown(&it.name)) {
        for alert in database.engine.firing_alerts(server.platform.now()) {
            let labels = [
                ("database", database.name.as_str()),
                ("kind", alert.kind.name()),
                ("severity", alert.severity()),
            ];
            counts.get_or_create(&labels.map(|(name, value)| (name, value.to_owned()))).inc();
        }
    }
    registry.register("alerts", "The rows of orrery.alerts that fire", counts);
}
