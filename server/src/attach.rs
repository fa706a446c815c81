//! Who may join: a process that opened one of the server's files, and found it in use (see [`orrery_wire::join`]).

use crate::host::Client;
use crate::platform::Peer;
use crate::server::Server;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Session;
use orrery_wire::attach::VERSION;
use orrery_wire::startup::Login;
use std::sync::Arc;

impl Server {
    /// `option`: the value of [`orrery_wire::attach::OPTION`]. Errors: 28000; 55006 when the file is not this server's; 0A000 for another
    /// version; those of [`Server::let_in`].
    pub(crate) async fn let_join(
        self: &Arc<Self>,
        peer: &Peer,
        option: &str,
        login: Login,
    ) -> Result<(Session, Client)> {
        let hint = "Connect with psql or one of PostgreSQL's drivers.";
        if *peer != Peer::Owner {
            let message = "a server has this database open, and only the system user who runs it may join it";
            return Err(Error::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message).with_hint(hint));
        }
        let (version, file) = option.split_once(' ').unwrap_or_default();
        // The link of another directory may lead here: its server had this socket before.
        if self.databases.identity(&login.database).as_deref() != Some(file) {
            return Err(Error::new(SqlState::OBJECT_IN_USE, "the file is not one of this server's"));
        }
        if version != VERSION {
            let message = format!(
                "a server of version {VERSION} has this database open, which version {version} cannot join"
            );
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(hint));
        }
        let database = self.find_database(&login.database).await?;
        self.let_in(database, login, (peer, None), None).await.inspect(|(session, _)| session.attach())
    }
}
