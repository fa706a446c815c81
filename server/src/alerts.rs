//! Writes the databases' alerts to the log when they begin, become critical or end, and counts them for Prometheus.

use crate::server::Server;
use orrery_engine::Alert;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const PAUSE: Duration = Duration::from_secs(10);

pub(crate) async fn keep_logging(server: Arc<Server>) {
    let mut logged = BTreeMap::<String, Vec<Alert>>::new();
    loop {
        server.platform.sleep(PAUSE).await;
        let mut earlier = std::mem::take(&mut logged);
        for database in server.databases.all() {
            let firing = database.engine.firing_alerts(server.platform.now());
            log_changes(&database.name, &earlier.remove(&database.name).unwrap_or_default(), &firing);
            logged.insert(database.name.clone(), firing);
        }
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
