//! The one place through which the outcome of every login passes. Each HTTP request that runs statements is a login.

use crate::auth::protocol::Protocol;
use crate::platform::Peer;
use crate::server::Server;
use orrery_base::{Error, SqlState};
use orrery_engine::AuditedLogin;

/// A login, as far as it is known. A name that is not known is empty.
pub(crate) struct Attempt {
    pub(crate) peer: Peer,
    pub(crate) protocol: Protocol,
    /// A rule's method, or the kind of a token.
    pub(crate) method: &'static str,
    pub(crate) user: String,
    pub(crate) database: String,
}

impl Attempt {
    pub(crate) fn new(peer: &Peer, protocol: Protocol, method: &'static str) -> Attempt {
        Attempt { peer: peer.clone(), protocol, method, user: String::new(), database: String::new() }
    }

    pub(crate) fn name(&mut self, user: &str, database: &str) {
        // They go into logs, and a stranger chooses them.
        let shortened = |name: &str| name.chars().take(256).collect();
        (self.user, self.database) = (shortened(user), shortened(database));
    }
}

impl Server {
    pub(crate) fn record_login(&self, attempt: &Attempt, outcome: Result<(), &Error>) {
        let Attempt { peer, protocol, method, user, database } = attempt;
        let protocol = protocol.name();
        match outcome {
            Ok(()) => tracing::debug!(%peer, protocol, method, user, database, "logged in"),
            // psql hangs up to ask its user for the password.
            Err(error) if error.code() == SqlState::CONNECTION_FAILURE => return,
            Err(error) => {
                let (code, reason, detail) = (error.code(), error.message(), error.detail());
                tracing::warn!(%peer, protocol, method, user, database, %code, reason, detail, "login refused");
            }
        }
        self.audit_login(attempt, outcome.err().map(Error::code));
    }

    /// A refusal opens no database. If its own is not open, one that is never closed as idle records it.
    fn audit_login(
        &self,
        Attempt { peer, protocol, method, user, database }: &Attempt,
        refusal: Option<SqlState>,
    ) {
        let names = [database.as_str(), crate::databases::MAINTENANCE, &self.config.database];
        let Some(log) = names.into_iter().find_map(|it| self.databases.if_open(it)) else { return };
        let address = &if let Peer::Remote(from, _) = peer {
            from.ip().to_canonical().to_string()
        } else {
            "local".to_owned()
        };
        let protocol = protocol.name();
        let detail = &format!("protocol={protocol} method={method} database={database}");
        log.engine.audit_login(&AuditedLogin { user, address, detail, refusal, time: self.platform.now() });
    }
}
