//! What a test asks for.

use orrery_base::{Error, Result, SqlState};
use serde::{Deserialize, Serialize};

const DEFAULT_SEED_COUNT: u64 = 200;

/// A kind of fault that a test allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Fault {
    /// The power fails during a statement, and the database restarts: 08006, or 08007 for a commit.
    Crash,
    /// The connection breaks before a commit arrives, or before its answer does: 08007.
    UnknownCommit,
    /// A write or a commit fails with 40001 or 40P01.
    Conflict,
    /// The disk is full during a commit: 53100.
    DiskFull,
    /// The database is a cluster of three, whose leader fails during a statement: 08006 or 08007.
    Failover,
}

/// The default isolation level of all connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Level {
    #[default]
    #[serde(rename = "read committed")]
    ReadCommitted,
    #[serde(rename = "repeatable read")]
    RepeatableRead,
    #[serde(rename = "serializable")]
    Serializable,
}

impl Level {
    pub fn name(self) -> &'static str {
        match self {
            Level::ReadCommitted => "READ COMMITTED",
            Level::RepeatableRead => "REPEATABLE READ",
            Level::Serializable => "SERIALIZABLE",
        }
    }
}

impl Fault {
    /// Its name in options and summaries.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Fault::Crash => "crash",
            Fault::UnknownCommit => "unknown_commit",
            Fault::Conflict => "conflict",
            Fault::DiskFull => "disk_full",
            Fault::Failover => "failover",
        }
    }
}

/// What a statement at READ COMMITTED does when a row that it waited for has changed: the setting `orrery.on_changed_row`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OnChangedRow {
    /// PostgreSQL's rule.
    #[default]
    Recheck,
    Restart,
}

/// The manual has a table of them.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Their names.
    pub(crate) clients: Vec<String>,
    /// See [`Options::seed_count`].
    pub(crate) seeds: Option<u64>,
    /// The time budget.
    pub(crate) seconds: Option<f64>,
    pub(crate) seed: Option<u64>,
    pub(crate) faults: Vec<Fault>,
    pub(crate) max_faults: usize,
    pub(crate) max_statements: usize,
    pub(crate) isolation: Level,
    pub(crate) tolerate: Vec<String>,
    pub(crate) check_determinism: bool,
    pub(crate) on_changed_row: OnChangedRow,
    /// The first run only makes the schema, and all others begin with its result.
    pub(crate) migrates: bool,
    /// Set if the harness cannot give the test's code the simulated clock: the warning for a test that this may affect.
    pub(crate) real_clock: Option<String>,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            clients: Vec::new(),
            seeds: None,
            seconds: None,
            seed: None,
            faults: Vec::new(),
            max_faults: 2,
            max_statements: 2000,
            isolation: Level::default(),
            tolerate: Vec::new(),
            check_determinism: true,
            on_changed_row: OnChangedRow::default(),
            migrates: false,
            real_clock: None,
        }
    }
}

impl Options {
    /// Errors: 22023.
    pub fn from_json(text: &str) -> Result<Options> {
        // By way of a value, so that no message has a position in a text that the user never saw.
        let options: Options =
            serde_json::from_str(text).and_then(serde_json::from_value).map_err(invalid)?;
        options.validate().map(|()| options)
    }

    pub(crate) fn validate(&self) -> Result<()> {
        if self.clients.is_empty() || self.seeds == Some(0) {
            return Err(invalid("a test needs at least one client and one seed"));
        }
        if self.seconds.is_some_and(|seconds| seconds <= 0.0 || !seconds.is_finite()) {
            return Err(invalid("the time budget must be more than 0 seconds"));
        }
        if cfg!(target_family = "wasm") && (self.seconds.is_some() || self.migrates) {
            return Err(invalid("WebAssembly has no time budget and no migration"));
        }
        match self.tolerate.iter().find(|it| it.len() != 5) {
            Some(code) => Err(invalid(format_args!("{code:?} is not a SQLSTATE"))),
            None => Ok(()),
        }
    }

    /// With a time budget and no count, only the budget ends the test.
    pub(crate) fn seed_count(&self) -> u64 {
        self.seeds.unwrap_or(if self.seconds.is_some() { u64::MAX } else { DEFAULT_SEED_COUNT })
    }

    /// Whether the simulated database is a cluster.
    pub fn needs_cluster(&self) -> bool {
        self.faults.contains(&Fault::Failover)
    }

    /// The names of all actors: the set-up, the clients, the invariant. Clients of one name are numbered.
    pub fn actors(&self) -> Vec<String> {
        let client =
            |(index, name): (usize, &String)| match self.clients.iter().filter(|it| *it == name).count() {
                1 => name.clone(),
                _ => format!("{name}#{}", index + 1),
            };
        let clients = self.clients.iter().enumerate().map(client);
        ["setup".to_owned()].into_iter().chain(clients).chain(["invariant".to_owned()]).collect()
    }
}

fn invalid(why: impl std::fmt::Display) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid simulation option: {why}"))
}
