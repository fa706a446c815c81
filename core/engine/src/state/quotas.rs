//! The quotas of a database and the rate limit of a role. They are stored by ALTER DATABASE … SET and ALTER ROLE … SET, but are no
//! settings of a session, which therefore cannot change them. A server enforces them.

use crate::state::api_keys::API_KEYS;
use crate::state::settings::values;
use orrery_base::{Result, TreeId};
use orrery_store::Store;
use orrery_types::catalog::access::{Access, DATABASE, RoleId};
use orrery_types::catalog::trees::{COMMENTS, FUNCTIONS, SCHEMAS, SEQUENCES, TABLES, TYPES, VIEWS};

/// The system trees that count against [`Quotas::bytes`]. Roles and privileges must stay writable in a full database.
pub(crate) const COUNTED_TREES: &[TreeId] =
    &[TABLES, SEQUENCES, VIEWS, TYPES, SCHEMAS, COMMENTS, FUNCTIONS, API_KEYS];

/// What limits one role in one database.
#[derive(Clone, Copy, Default)]
pub struct Quotas {
    pub bytes: Option<u64>,
    pub connections: Option<u64>,
    pub memory_bytes: Option<u64>,
    pub statements_per_second: Option<u64>,
    /// The role's own statements per second.
    pub rate_limit: Option<u64>,
}

impl Quotas {
    pub const BYTES: &str = Store::QUOTA_NAME;
    pub const CONNECTIONS: &str = "orrery.quota_connections";
    pub const MEMORY: &str = "orrery.quota_memory";
    pub const STATEMENTS: &str = "orrery.quota_statements_per_second";
    pub const RATE_LIMIT: &str = "orrery.rate_limit";

    pub(crate) fn is_name(name: &str) -> bool {
        matches!(name, Self::BYTES | Self::CONNECTIONS | Self::MEMORY | Self::STATEMENTS | Self::RATE_LIMIT)
    }

    /// Errors: 22023.
    pub(crate) fn parse(name: &str, value: &str) -> Result<u64> {
        let number = match name {
            Self::BYTES => value.parse().or_else(|_| values::any_bytes(name, value)).ok(),
            Self::MEMORY => Some(values::bytes(name, value)? as u64),
            _ => value.parse().ok(),
        };
        number.filter(|it| *it > 0).ok_or_else(|| values::invalid(name, value))
    }

    /// Only the quota of bytes holds for a superuser, who must be able to look after a busy database.
    pub(crate) fn for_session(access: &Access, role: RoleId) -> Quotas {
        let all = Quotas::of(access, role);
        if access.is_superuser(role) { Quotas { bytes: all.bytes, ..Quotas::default() } } else { all }
    }

    pub(crate) fn of(access: &Access, role: RoleId) -> Quotas {
        let find = |name: &str| {
            let of_role =
                access.role(role).into_iter().flat_map(|it| it.settings.iter().chain(&it.database_settings));
            let (_, value) = access.of(DATABASE).settings.iter().chain(of_role).rfind(|it| it.0 == name)?;
            Quotas::parse(name, value).ok()
        };
        Quotas {
            bytes: find(Self::BYTES),
            connections: find(Self::CONNECTIONS),
            memory_bytes: find(Self::MEMORY),
            statements_per_second: find(Self::STATEMENTS),
            rate_limit: find(Self::RATE_LIMIT),
        }
    }
}

/// What one database's clients did on one server in an hour: a row of `orrery.usage`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub sessions: u64,
    pub statements: u64,
    pub failed: u64,
    pub throttled: u64,
    pub busy_micros: u64,
    /// The largest size of its files that was seen.
    pub disk_bytes: u64,
}
orrery_base::stored!(Usage { sessions, statements, failed, throttled, busy_micros, disk_bytes });

/// The start of an hour, and the usage of databases by their names.
pub type HourOfUsage = (orrery_base::time::Micros, Vec<(String, Usage)>);
