//! What a database's host gives to its monitor, and the alerts that it gets back (`docs/operating/forecasts.md`).

use orrery_base::resources::Resources;
use orrery_base::stored;
use orrery_base::time::Micros;

/// See [`crate::Database::set_monitor_host`].
pub struct MonitorHost {
    /// Reads what the machine has left.
    pub resources: Box<dyn Fn() -> Resources + Send + Sync>,
    /// Whether the background task may wake every five minutes. Otherwise only statements wake the monitor.
    pub has_timer: bool,
}

/// A row of `orrery.alerts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    pub id: u64,
    pub kind: AlertKind,
    pub is_critical: bool,
    /// At most one alert of a kind fires for a subject.
    pub subject: String,
    pub message: String,
    pub advice: String,
    /// SQL that follows the advice.
    pub statement: Option<String>,
    pub since: Micros,
    pub resolved_at: Option<Micros>,
    /// When something is expected to run out.
    pub due_at: Option<Micros>,
}
stored!(Alert { id, kind, is_critical, subject, message, advice, statement, since, resolved_at, due_at });

/// What an alert is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AlertKind {
    Load,
    Latency,
    Errors,
    DiskSpace,
    Sequence,
    IntegerKey,
    Memory,
    Connections,
    Disk,
    Node,
    LongTransaction,
    Replicas,
    /// It is never stored, since the outcomes of jobs are not.
    Job,
}
stored!(
    enum AlertKind {
        Load,
        Latency,
        Errors,
        DiskSpace,
        Sequence,
        IntegerKey,
        Memory,
        Connections,
        Disk,
        Node,
        LongTransaction,
        Replicas,
    }
);

impl AlertKind {
    /// As the view and the metrics show it.
    pub fn name(self) -> &'static str {
        match self {
            AlertKind::Load => "load",
            AlertKind::Latency => "latency",
            AlertKind::Errors => "errors",
            AlertKind::DiskSpace => "disk space",
            AlertKind::Sequence => "sequence",
            AlertKind::IntegerKey => "integer key",
            AlertKind::Memory => "memory",
            AlertKind::Connections => "connections",
            AlertKind::Disk => "disk",
            AlertKind::Node => "node",
            AlertKind::LongTransaction => "long transaction",
            AlertKind::Replicas => "replicas",
            AlertKind::Job => "job",
        }
    }
}

impl Alert {
    /// A warning that is not yet recorded.
    pub(crate) fn new(
        kind: AlertKind,
        subject: impl Into<String>,
        message: impl Into<String>,
        advice: impl Into<String>,
    ) -> Self {
        let (id, is_critical, statement, since, resolved_at, due_at) = Default::default();
        let (subject, message, advice) = (subject.into(), message.into(), advice.into());
        Alert { id, kind, is_critical, subject, message, advice, statement, since, resolved_at, due_at }
    }

    /// `warning` or `critical`.
    pub fn severity(&self) -> &'static str {
        if self.is_critical { "critical" } else { "warning" }
    }
}
