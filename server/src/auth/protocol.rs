//! The protocols over which clients log in, and the scope that a token needs for each.

use orrery_types::scopes::{Interface, Scopes};
use serde::{Deserialize, Deserializer};

#[derive(Clone, Copy)]
pub(crate) enum Protocol {
    Postgres,
    Replication,
    Attach,
    Http,
    Rest,
    Neon,
    Websocket,
    Influx,
    Prometheus,
    Redis,
    Mysql,
    Flight,
}

impl Protocol {
    /// As in its flag, the log and the audit log.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Protocol::Postgres => "postgres",
            Protocol::Replication => "replication",
            Protocol::Attach => "attach",
            Protocol::Http => "http",
            Protocol::Rest => "rest",
            Protocol::Neon => "neon",
            Protocol::Websocket => "websocket",
            Protocol::Influx => "influx",
            Protocol::Prometheus => "prometheus",
            Protocol::Redis => "redis",
            Protocol::Mysql => "mysql",
            Protocol::Flight => "flight",
        }
    }

    pub(crate) fn interface(self) -> Interface {
        match self {
            Protocol::Postgres | Protocol::Replication | Protocol::Attach => Interface::Postgres,
            Protocol::Http => Interface::Http,
            Protocol::Rest => Interface::Rest,
            Protocol::Neon | Protocol::Websocket => Interface::Neon,
            Protocol::Influx | Protocol::Prometheus => Interface::Ingest,
            Protocol::Redis => Interface::Redis,
            Protocol::Mysql => Interface::Mysql,
            Protocol::Flight => Interface::Flight,
        }
    }
}

/// Reads the key `scopes` of the configuration.
pub(super) fn read_scopes<'de, D: Deserializer<'de>>(input: D) -> Result<Scopes, D::Error> {
    Scopes::parse(Vec::<String>::deserialize(input)?)
        .map_err(|error| serde::de::Error::custom(error.message()))
}
