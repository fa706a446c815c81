//! The statements of the audit log.

use super::Name;

/// What AUDIT and NOAUDIT name. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditClass {
    Login = 1,
    Ddl = 2,
    Read = 4,
    Write = 8,
    Other = 16,
}

impl AuditClass {
    pub const ALL: [AuditClass; 5] = [Self::Login, Self::Ddl, Self::Read, Self::Write, Self::Other];

    pub fn name(self) -> &'static str {
        match self {
            Self::Login => "login",
            Self::Ddl => "ddl",
            Self::Read => "read",
            Self::Write => "write",
            Self::Other => "other",
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum AuditCommand {
    /// AUDIT or NOAUDIT. Without tables it is about the whole database.
    Choose { enables: bool, classes: Vec<AuditClass>, tables: Vec<Name> },
    /// AUDIT RETENTION n DAYS
    Retention(i64),
    /// REVERT TRANSACTION n
    Revert(i64),
}

impl AuditCommand {
    pub fn tag(&self) -> &'static str {
        match self {
            Self::Choose { enables: false, .. } => "NOAUDIT",
            Self::Choose { .. } | Self::Retention(_) => "AUDIT",
            Self::Revert(_) => "REVERT TRANSACTION",
        }
    }

    pub fn tables(&self) -> &[Name] {
        if let Self::Choose { tables, .. } = self { tables } else { &[] }
    }
}
