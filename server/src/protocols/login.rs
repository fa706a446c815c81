//! A login whose password or token arrives in the clear, under the same rules as one by SCRAM.

use crate::auth::Grant;
use crate::auth::outcome::Attempt;
use crate::auth::protocol::Protocol;
use crate::host::Client;
use crate::login::unauthorized;
use crate::platform::Peer;
use crate::rules::Method;
use crate::server::Server;
use crate::tls::Secured;
use orrery_base::Result;
use orrery_engine::Session;
use orrery_gateway::Login;
use orrery_wire::startup;
use std::sync::Arc;

/// The length of the session's cancellation secret. It is never sent, but must not be guessable.
pub(crate) const SECRET_BYTES: usize = 32;

/// Whether nobody on the network can read what the client sends.
pub(crate) fn is_private(peer: &Peer, secured: Option<&Secured>) -> bool {
    secured.is_some() || !matches!(peer, Peer::Remote(from, _) if !from.ip().to_canonical().is_loopback())
}

impl Server {
    /// See [`orrery_gateway::Gateway::log_in`].
    pub(crate) async fn log_in_with_secret(
        self: &Arc<Self>,
        protocol: Protocol,
        (peer, secured): (&Peer, Option<&Secured>),
        login: Login,
    ) -> Result<(Session, Client)> {
        let mut attempt = Attempt::new(peer, protocol, "");
        attempt.name(&login.user, &login.database);
        let entering = async {
            let (method, grant) = self.check_secret(&login, secured, &mut attempt).await?;
            let Login { user, database, settings, .. } = login;
            let found = self.find_database(&database).await?;
            let login = startup::Login {
                user,
                database,
                settings,
                secret_bytes: SECRET_BYTES,
                is_replication: false,
            };
            let entered =
                self.let_in(found, login, (peer, secured.map(|it| it.encryption.clone())), grant).await?;
            if method == Method::Token {
                entered.1.refuse_if_expired()?;
            }
            Ok(entered)
        };
        let entered = Box::pin(entering).await;
        self.record_login(&attempt, entered.as_ref().map(drop));
        self.metrics.refused_logins.inc_by(entered.is_err().into());
        entered
    }

    /// Errors: 28000, 28P01, 53400, 57P03.
    pub(crate) async fn check_secret(
        self: &Arc<Self>,
        Login { user, database, secret, .. }: &Login,
        secured: Option<&Secured>,
        attempt: &mut Attempt,
    ) -> Result<(Method, Option<Grant>)> {
        let peer = &attempt.peer.clone();
        let method = self.method_for(peer, secured, user, database)?;
        attempt.method = method.name();
        let grant = match method {
            Method::Trust | Method::Certificate => None,
            Method::Peer | Method::Reject => {
                return Err(unauthorized(format!(
                    "no rule lets user \"{user}\" into database \"{database}\" from {peer}"
                )));
            }
            _ if !is_private(peer, secured) => {
                return Err(unauthorized(
                    "a password in the clear needs TLS, unless it comes from loopback".to_owned(),
                ));
            }
            Method::Token => self.check_token_of(user, database, secret, attempt).await?,
            Method::Scram => {
                attempt.method = "password";
                self.in_turn(peer, user, self.verify_password(user, database, secret).await).await?;
                None
            }
        };
        Ok((method, grant))
    }
}
