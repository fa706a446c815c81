//! What the operator sees of the archive: alerts in the log, the status, and metrics.

use super::manifest::{Generation, Manifest};
use super::{Archive, now, time_text};
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const LAG_MICROS_MAX: Micros = 10_000_000;
/// An alert that is raised again is logged again after this time.
const REPEAT_TIME: Duration = Duration::from_secs(60);
/// In place of a database's name, for an alert about the whole archive.
pub(super) const SERVER: &str = "";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Alert {
    Storage,
    SecondWriter,
    Gap,
    Lag,
    Verify,
    Retention,
    Unfenced,
}

/// In the order of [`Alert`].
const KINDS: [&str; 7] = ["storage", "second_writer", "gap", "lag", "verify", "retention", "unfenced"];

pub(super) struct Health {
    /// `starting`, `writing`, `standby` or `refused`.
    state: &'static str,
    started: Micros,
    /// The last manifest that was read or stored.
    stored: Arc<Manifest>,
    /// For each database, a later time than the stored one, up to which nothing was committed.
    unchanged_through: BTreeMap<String, Micros>,
    /// By kind and database: the message, and when it was logged.
    alerts: BTreeMap<(Alert, String), (String, Instant)>,
    raised_counts: [u64; KINDS.len()],
}

impl Health {
    pub fn new() -> Health {
        let (stored, alerts, raised_counts) = Default::default();
        Health {
            state: "starting",
            started: now(),
            stored,
            unchanged_through: BTreeMap::new(),
            alerts,
            raised_counts,
        }
    }

    /// Whether the first attempt to become the writer has no outcome yet.
    pub fn is_starting(&self) -> bool {
        self.state == "starting" && self.alerts.is_empty()
    }

    /// For each database, the time up to which the archive has it.
    fn progress(&self) -> BTreeMap<&String, Micros> {
        let waiting = self.stored.waiting.iter().map(|(name, since)| (name, *since));
        waiting.chain(self.stored.current().map(|(name, it)| (name, self.through(name, it)))).collect()
    }

    fn through(&self, name: &str, newest: &Generation) -> Micros {
        newest.through.max(self.unchanged_through.get(name).copied().unwrap_or(0))
    }
}

impl Archive {
    pub(super) fn raise(&self, alert: Alert, database: &str, message: &str) {
        let (mut health, key) = (lock(&self.health), (alert, database.to_owned()));
        let logged = health.alerts.get(&key).map(|it| it.1);
        health.raised_counts[alert as usize] += u64::from(logged.is_none());
        let logged = logged.filter(|it| it.elapsed() < REPEAT_TIME).unwrap_or_else(|| {
            tracing::error!(alert = KINDS[alert as usize], database = named(database), "archive: {message}");
            Instant::now()
        });
        health.alerts.insert(key, (message.to_owned(), logged));
    }

    pub(super) fn clear(&self, alert: Alert, database: &str) {
        if lock(&self.health).alerts.remove(&(alert, database.to_owned())).is_some() {
            tracing::info!(
                alert = KINDS[alert as usize],
                database = named(database),
                "archive: an alert has ended"
            );
        }
    }

    /// Raises or clears an alert by an outcome.
    pub(super) fn report<T>(&self, alert: Alert, database: &str, outcome: Result<T>) -> Option<T> {
        match &outcome {
            Ok(_) => self.clear(alert, database),
            Err(error) => self.raise(alert, database, error.message()),
        }
        outcome.ok()
    }

    /// Forgets the alerts of a database that this server no longer archives.
    pub(super) fn forget_alerts(&self, database: &str) {
        lock(&self.health).alerts.retain(|key, _| key.1 != database);
    }

    pub(super) fn set_state(&self, state: &'static str) {
        if std::mem::replace(&mut lock(&self.health).state, state) != state {
            tracing::info!(location = %self.settings.location.display(), "archive: {state}");
        }
    }

    pub(super) fn stored(&self) -> Arc<Manifest> {
        lock(&self.health).stored.clone()
    }

    pub(super) fn set_stored(&self, manifest: Manifest) {
        lock(&self.health).stored = Arc::new(manifest);
    }

    /// Notes that the stored manifest has all commits of these databases up to these times.
    pub(super) fn set_unchanged_through(&self, times: impl Iterator<Item = (String, Micros)>) {
        let times = times.collect();
        lock(&self.health).unchanged_through = times;
    }

    /// Raises an alert while the archive lags, whatever the cause: a request that hangs reports nothing itself.
    pub(super) async fn watch_lag(self: Arc<Self>) {
        loop {
            tokio::time::sleep(self.settings.interval).await;
            let through = {
                let health = lock(&self.health);
                health.progress().into_values().min().unwrap_or(0).max(health.started)
            };
            match now().saturating_sub(through) > LAG_MICROS_MAX {
                true => self.raise(
                    Alert::Lag,
                    SERVER,
                    &format!("commits since {} are not archived", time_text(through)),
                ),
                false => self.clear(Alert::Lag, SERVER),
            }
        }
    }

    /// The state, the alerts, and the databases that `is_shown` picks.
    pub(crate) fn status(&self, is_shown: &dyn Fn(&str) -> bool) -> Value {
        let health = lock(&self.health);
        let alerts = health.alerts.iter().filter(|((_, name), _)| named(name).is_none_or(is_shown));
        let alerts = alerts.map(|((alert, name), (message, _))| {
            json!({ "kind": KINDS[*alert as usize], "database": named(name), "message": message })
        });
        let databases = health.stored.current().filter(|it| is_shown(it.0)).map(|(name, it)| {
            let (base, through) = (time_text(it.from), time_text(health.through(name, it)));
            json!({ "name": name, "base": base, "through": through, "verified": it.verified.map(time_text) })
        });
        json!({ "state": health.state, "alerts": Vec::from_iter(alerts), "databases": Vec::from_iter(databases) })
    }

    pub(crate) fn register(&self, registry: &mut Registry, is_shown: &dyn Fn(&str) -> bool) {
        type Labelled<M> = Family<[(&'static str, String); 1], M>;
        let (health, registry) = (lock(&self.health), registry.sub_registry_with_prefix("archive"));
        let ([alerts, lags, bases, trials], raised) = <([Labelled<Gauge>; 4], Labelled<Counter>)>::default();
        for (place, kind) in KINDS.into_iter().enumerate() {
            let (label, count) = (
                [("kind", kind.to_owned())],
                health.alerts.keys().filter(|it| it.0 as usize == place).count(),
            );
            alerts.get_or_create(&label).set(count as i64);
            raised.get_or_create(&label).inc_by(health.raised_counts[place]);
        }
        for (name, through) in health.progress().into_iter().filter(|it| is_shown(it.0)) {
            let newest = health.stored.newest(name);
            let (base, trial) = newest.map_or((0, 0), |it| (it.from, it.verified.unwrap_or(0)));
            for (family, micros) in [(&lags, now().saturating_sub(through)), (&bases, base), (&trials, trial)]
            {
                family.get_or_create(&[("database", name.clone())]).set((micros / 1_000_000) as i64);
            }
        }
        let is_writer = ConstGauge::new(i64::from(health.state == "writing"));
        registry.register("is_writer", "Whether this server writes the archive", is_writer);
        registry.register("alerts", "Alerts that hold now", alerts);
        registry.register("raised_alerts", "Alerts that were raised", raised);
        registry.register("lag_seconds", "The age of the newest state that can be restored", lags);
        registry.register("base_timestamp_seconds", "When the newest base was taken", bases);
        registry.register("verified_timestamp_seconds", "When a trial restore last succeeded", trials);
    }
}

fn named(database: &str) -> Option<&str> {
    Some(database).filter(|it| *it != SERVER)
}
