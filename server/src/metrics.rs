//! Figures for Prometheus: what statements took, counted as they end, and the state of each database when it is asked for.

use crate::server::Server;
use orrery_engine::Prepared;
use orrery_store::{ClusterStatus, StoreStats};
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use std::collections::BTreeSet;

/// Kinds of statements; the first five are their commands.
const KINDS: [&str; 9] = ["select", "insert", "update", "delete", "merge", "copy", "end", "session", "other"];

type Figure = (&'static str, &'static str, fn(&StoreStats) -> u64);

const COUNTERS: [Figure; 7] = [
    ("commits", "Transactions that committed changes", |it| it.commit_count),
    ("log_batches", "Writes to the log", |it| it.batch_count),
    ("log_syncs", "Syncs of the log", |it| it.sync_count),
    ("checkpoints", "Checkpoints", |it| it.checkpoint_count),
    ("cache_hits", "Pages found in memory", |it| it.pool.hit_count),
    ("cache_misses", "Pages read from the disk", |it| it.pool.load_count),
    ("cache_evictions", "Pages evicted from the buffer pool", |it| it.pool.evicted_count),
];

const GAUGES: [Figure; 7] = [
    ("cache_bytes", "Pages in memory", |it| it.pool.used_bytes),
    ("cache_limit_bytes", "What pages may take in memory", |it| it.pool.budget_bytes),
    ("memtable_bytes", "Changes that wait for a checkpoint", |it| it.memtable_bytes),
    ("log_bytes", "Log in use", |it| it.log_bytes),
    ("row_locks", "Row locks held", |it| it.row_lock_count),
    ("lock_waits", "Transactions that wait for a lock", |it| it.lock_wait_count),
    ("snapshots", "Snapshots in use", |it| it.snapshot_count),
];

type Labelled<M> = Family<[(&'static str, String); 1], M>;

pub(crate) struct Metrics {
    durations: Labelled<Histogram>,
    /// The same by [`KINDS`], so that a statement looks nothing up.
    by_kind: [Histogram; KINDS.len()],
    failed_statements: Counter,
    pub(crate) logins: Counter,
    pub(crate) refused_logins: Counter,
    skipped_points: Labelled<Counter>,
}

impl Default for Metrics {
    fn default() -> Self {
        // From 10 µs to 42 s.
        let durations = Labelled::new_with_constructor(|| Histogram::new(exponential_buckets(1e-5, 4.0, 12)));
        let by_kind = KINDS.map(|kind| durations.get_or_create(&[("kind", kind.to_owned())]).clone());
        let [failed_statements, logins, refused_logins] = Default::default();
        Metrics {
            durations,
            by_kind,
            failed_statements,
            logins,
            refused_logins,
            skipped_points: Labelled::default(),
        }
    }
}

impl Metrics {
    pub(crate) fn count_skipped(&self, skipped: &orrery_ingest::Skipped) {
        for (reason, count) in [
            ("invalid", skipped.invalid_count),
            ("exemplar", skipped.exemplar_count),
            ("native_histogram", skipped.histogram_count),
        ] {
            self.skipped_points.get_or_create(&[("reason", reason.to_owned())]).inc_by(count as u64);
        }
    }

    pub(crate) fn observe(&self, statement: &Prepared, micros: u64, has_failed: bool) {
        let kind = match statement.command() {
            Some(command) => command,
            None if statement.is_copy_in() || statement.is_copy_out() => "copy",
            None if statement.ends_block() => "end",
            None if statement.is_control() => "session",
            None => "other",
        };
        let place = KINDS.iter().position(|it| it.eq_ignore_ascii_case(kind)).unwrap_or(KINDS.len() - 1);
        self.by_kind[place].observe(micros as f64 / 1e6);
        if has_failed {
            self.failed_statements.inc();
        }
    }
}

fn register_cluster(registry: &mut Registry, status: &ClusterStatus) {
    for (name, help, figure) in [
        ("is_leader", "Whether this node leads", u64::from(status.role == "leader")),
        ("has_leader", "Whether it knows a leader", status.leader.is_some().into()),
        ("is_stuck", "Whether its disk refuses", status.is_stuck.into()),
        ("term", "Grows with each election", status.term),
        ("voters", "Members that vote", status.members.iter().filter(|it| it.is_voter).count() as u64),
        ("commit_index", "Entries that it knows to be committed", status.commit_index),
        ("applied_index", "Entries that it has applied", status.applied_index),
    ] {
        registry.register(name, help, ConstGauge::new(figure as i64));
    }
    registry.register(
        "leader_changes",
        "Leaders that it has come to know",
        ConstCounter::new(status.leader_change_count),
    );
    for (name, help) in [
        ("repaired_pages", "Damaged pages that it has replaced"),
        ("mended_pages", "The former name of orrery_cluster_repaired_pages"),
    ] {
        registry.register(name, help, ConstCounter::new(status.repaired_page_count));
    }
    let heard = Labelled::<Gauge>::default();
    for member in &status.members {
        heard.get_or_create(&[("node", member.number.to_string())]).set(member.is_heard.into());
    }
    registry.register("is_heard", "Whether a node answers the leader", heard);
    let lags = Labelled::<Gauge>::default();
    for (number, progress) in
        status.members.iter().filter_map(|member| Some((member.number, member.progress?)))
    {
        lags.get_or_create(&[("node", number.to_string())])
            .set(status.commit_index.saturating_sub(progress.match_index) as i64);
    }
    registry.register(
        "lag_entries",
        "On the leader: committed entries that a node is not known to have",
        lags,
    );
}

/// The text formats of metrics.
#[derive(Clone, Copy)]
pub(crate) enum Exposition {
    OpenMetrics,
    /// Version 0.0.4, which `promtool` and every scraper read.
    Prometheus,
}

/// The server's figures, and those of the databases that `is_shown` picks.
pub(crate) fn exposition(server: &Server, format: Exposition, is_shown: impl Fn(&str) -> bool) -> String {
    let (mut registry, own) = (Registry::with_prefix("orrery"), &server.metrics);
    registry.register(
        "statement_duration_seconds",
        "From a statement's start to its last row",
        own.durations.clone(),
    );
    registry.register(
        "failed_statements",
        "Statements that ended with an error",
        own.failed_statements.clone(),
    );
    registry.register("logins", "Clients that came in", own.logins.clone());
    registry.register("refused_logins", "Clients that did not", own.refused_logins.clone());
    registry.register(
        "ingest_skipped_points",
        "Points and samples that were sent and not stored",
        own.skipped_points.clone(),
    );
    for (name, help, count) in [
        ("connections", "Clients that are in", server.clients.count(|_| true)),
        ("connections_limit", "max_connections", server.config.max_connections),
        ("active_sessions", "Sessions in a statement or a transaction", server.admission.active_count()),
    ] {
        registry.register(name, help, ConstGauge::new(count as i64));
    }
    if let Some(usage) = server.platform.usage() {
        registry.register(
            "resident_memory_bytes",
            "Memory that the process has",
            ConstGauge::new(usage.resident_bytes as i64),
        );
        registry.register(
            "open_descriptors",
            "Open files and sockets",
            ConstGauge::new(usage.descriptor_count as i64),
        );
    }
    if let Some(limit) = server.platform.descriptor_limit() {
        registry.register("descriptors_limit", "The limit on open files", ConstGauge::new(limit as i64));
    }
    server.archive.get().inspect(|it| it.register(&mut registry, &is_shown));
    crate::alerts::register(&mut registry, server, &is_shown);
    register_databases(&mut registry, server, is_shown);
    if let Some(node) = &server.cluster {
        let registry = registry.sub_registry_with_prefix("cluster");
        let diverged_count = node
            .groups()
            .iter()
            .filter(|it| it.has_diverged.load(std::sync::atomic::Ordering::SeqCst))
            .count();
        registry.register(
            "diverged",
            "Databases that have halted because their log is not the leader's",
            ConstGauge::new(diverged_count as i64),
        );
        registry.register(
            "warnings",
            "The warnings that orrery cluster status shows",
            ConstGauge::new(node.warnings().len() as i64),
        );
        node.member().iter().for_each(|it| register_cluster(registry, &it.status()));
    }
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).expect("writing to a string cannot fail");
    match format {
        Exposition::OpenMetrics => text,
        Exposition::Prometheus => with_full_counter_names(&text),
    }
}

fn register_databases(registry: &mut Registry, server: &Server, is_shown: impl Fn(&str) -> bool) {
    let shown = Vec::from_iter(server.databases.all().into_iter().filter(|it| is_shown(&it.name)));
    let label = |name: &str| [("database", name.to_owned())];
    let databases = Vec::from_iter(shown.iter().map(|it| (label(&it.name), it.engine.stats())));
    for (name, help, figure) in COUNTERS {
        let family = Labelled::<Counter>::default();
        for (label, stats) in &databases {
            family.get_or_create(label).inc_by(figure(stats));
        }
        registry.register(name, help, family);
    }
    for (name, help, figure) in GAUGES {
        let family = Labelled::<Gauge>::default();
        for (label, stats) in &databases {
            family.get_or_create(label).set(figure(stats) as i64);
        }
        registry.register(name, help, family);
    }
    let (writable, sizes) = (Labelled::<Gauge>::default(), Labelled::<Gauge>::default());
    for database in &shown {
        writable.get_or_create(&label(&database.name)).set((!database.engine.store().is_poisoned()).into());
        if let Some(bytes) = server.databases.size(&database.name) {
            sizes.get_or_create(&label(&database.name)).set(bytes as i64);
        }
    }
    registry.register("writable", "0 after a failed write or sync, until the server is restarted", writable);
    registry.register("disk_bytes", "The file and its log", sizes);
    let lags = Family::<[(&'static str, String); 2], Gauge>::default();
    for database in &shown {
        for (slot, bytes) in database.engine.slot_lags() {
            lags.get_or_create(&[("database", database.name.to_string()), ("slot", slot)]).set(bytes as i64);
        }
    }
    registry.register("replication_slot_lag_bytes", "Changes that a subscriber has not confirmed", lags);
}

/// The formats differ in one thing here: OpenMetrics describes a counter by its name without `_total`.
fn with_full_counter_names(text: &str) -> String {
    let counters = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"));
    let counters = BTreeSet::from_iter(counters);
    let line = |line: &str| match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
        ["#", kind, name, rest] if counters.contains(name) => format!("# {kind} {name}_total {rest}\n"),
        _ => format!("{line}\n"),
    };
    text.lines().map(line).collect()
}
