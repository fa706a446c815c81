//! The protocols that have a port of their own. Their crates are in `protocols`; this connects them to the server.

pub(crate) mod flight;
mod gateway;
pub(crate) mod login;
pub(crate) mod redis;

use crate::auth::protocol::Protocol;
use crate::config::{Config, MysqlDialect};
use crate::descriptors::Place;
use crate::platform::{Peer, Stream};
use crate::server::Server;
use orrery_base::task::BoxFuture;
use std::sync::Arc;

/// A protocol and its port.
pub(crate) struct Service {
    pub(crate) protocol: Protocol,
    pub(crate) address: fn(&Config) -> Option<&String>,
    pub(crate) serve: fn(Accepted) -> BoxFuture<'static, ()>,
}

pub(crate) const SERVICES: &[Service] = &[
    redis::SERVICE,
    Service {
        protocol: Protocol::Mysql,
        address: |it| it.mysql.as_ref(),
        serve: |accepted| {
            let dialect = match accepted.server.loaded().config.mysql_dialect {
                Some(MysqlDialect::Mysql) => orrery_mysql::Dialect::Mysql,
                Some(MysqlDialect::Postgres) | None => orrery_mysql::Dialect::Postgres,
            };
            let server = accepted.server.clone();
            Box::pin(async move {
                accepted
                    .serve(|connection| orrery_mysql::serve(connection, dialect, &server.mysql_lockers))
                    .await
            })
        },
    },
    Service {
        protocol: Protocol::Flight,
        address: |it| it.flight.as_ref(),
        serve: |it| Box::pin(flight::serve(it)),
    },
];

/// A new connection.
pub(crate) struct Accepted {
    pub(crate) server: Arc<Server>,
    pub(crate) protocol: Protocol,
    pub(crate) stream: Box<dyn Stream>,
    pub(crate) peer: Peer,
    pub(crate) place: Place,
}

impl Service {
    /// Where it listens, if it is on. A port alone means loopback.
    pub(crate) fn listen_address(&self, config: &Config) -> Option<String> {
        let address = (self.address)(config)?;
        Some(address.parse::<u16>().map_or_else(|_| address.clone(), |port| format!("127.0.0.1:{port}")))
    }
}
