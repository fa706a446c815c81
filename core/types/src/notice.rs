//! Messages that a statement sends without failing.

use orrery_base::Error;

/// In the order of `client_min_messages`. INFO is always sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Debug,
    Log,
    Notice,
    Warning,
    Info,
}

impl Severity {
    pub const ALL: [Severity; 5] =
        [Severity::Debug, Severity::Log, Severity::Notice, Severity::Warning, Severity::Info];

    pub fn name(self) -> &'static str {
        ["DEBUG", "LOG", "NOTICE", "WARNING", "INFO"][self as usize]
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    pub severity: Severity,
    /// A notice has the fields of an error.
    pub report: Error,
}
