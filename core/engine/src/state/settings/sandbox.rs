//! `orrery.sandbox`: confines a session that runs SQL which nobody has reviewed, whatever its role may do.
//!
//! A read-only transaction still writes files, changes settings, takes locks and ends other sessions. The checks
//! here are made where such an effect would happen, so they also hold inside views and routines.

use super::Settings;
use crate::state::database::DatabaseState;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::Statement;
use orrery_plan::external::FileAccess;
use orrery_sql::bind::BindSettings;

const NO_FILES: &str = "cannot read or write a file under orrery.sandbox";

/// Each level refuses all that the one before does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sandbox {
    Off,
    NoFiles,
    Queries,
}

impl Sandbox {
    pub(super) const NAMES: &[&str] = &["off", "no_files", "queries"];

    pub(super) fn name(self) -> &'static str {
        Sandbox::NAMES[self as usize]
    }

    pub(crate) fn is_read_only(self) -> bool {
        self == Sandbox::Queries
    }

    /// Errors: 25006 for a kind of statement that is not known to be without effect.
    #[inline]
    pub(crate) fn check_statement(self, statement: &Statement) -> Result<()> {
        match statement {
            _ if self < Sandbox::Queries => Ok(()),
            Statement::Explain { statement, .. } => self.check_statement(&statement.statement),
            // The read-only transaction refuses changes in WITH, row locks and `nextval`.
            Statement::Query(_)
            | Statement::Show(_)
            | Statement::Declare(_)
            | Statement::Fetch(_)
            | Statement::Close(_)
            | Statement::Begin(_)
            | Statement::Commit { .. }
            | Statement::Rollback { .. } => Ok(()),
            _ => self.check_effect("run this kind of statement"),
        }
    }

    /// Errors: 25006.
    pub(crate) fn check_effect(self, action: &str) -> Result<()> {
        if self < Sandbox::Queries {
            return Ok(());
        }
        let message = format!("cannot {action} in a session that is restricted to queries");
        Err(Error::new(SqlState::READ_ONLY_SQL_TRANSACTION, message))
    }

    /// Errors: 42501.
    pub(crate) fn check_file_access(self) -> Result<()> {
        match self {
            Sandbox::Off => Ok(()),
            _ => Err(Error::denied(NO_FILES)),
        }
    }
}

impl Settings {
    pub const SANDBOX: &str = "orrery.sandbox";

    /// [`Settings::bind_settings`] for a statement that the session runs or describes: no other binding may open files (FILE1).
    pub(crate) fn bind_settings_with_files(&self, db: &DatabaseState) -> BindSettings {
        let files = match self.sandbox {
            Sandbox::Off => db.files.get().map_or(FileAccess::Absent, |it| FileAccess::Open(*it)),
            Sandbox::NoFiles | Sandbox::Queries => FileAccess::Denied(NO_FILES),
        };
        BindSettings { files, ..self.bind_settings() }
    }

    /// Errors: 22023; 42501 for a lower level.
    pub(super) fn set_sandbox(&mut self, name: &str) -> Result<()> {
        let levels = [Sandbox::Off, Sandbox::NoFiles, Sandbox::Queries];
        let level = levels.into_iter().find(|it| it.name().eq_ignore_ascii_case(name)).ok_or_else(|| {
            let message = format!("invalid value for parameter \"{}\": \"{name}\"", Settings::SANDBOX);
            Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
        })?;
        if level < self.sandbox {
            return Err(Error::denied("orrery.sandbox cannot be lowered"));
        }
        self.sandbox = level;
        if level == Sandbox::Queries { self.set_stays_read_only(true) } else { Ok(()) }
    }
}
