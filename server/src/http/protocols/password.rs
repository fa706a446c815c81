//! Passwords in the clear on the HTTP port. Neither `--trust` nor a client certificate replaces one: a browser lends its address and its
//! certificate to any page that it shows.

use crate::auth::Bearer;
use crate::auth::outcome::Attempt;
use crate::auth::protocol::Protocol;
use crate::http::Visit;
use crate::http::statements::Caller;
use crate::rules::Method;
use axum::http::HeaderMap;
use orrery_base::Result;
use orrery_gateway::Login;

impl Visit {
    /// Checks a password, or a token where the rule asks for one. Errors: 28000, 28P01, 53400, 57P03.
    pub(super) async fn check_password(
        &self,
        secret: String,
        (user, database): (&str, &str),
        attempt: &mut Attempt,
    ) -> Result<Bearer> {
        let (server, login) = (
            &self.server,
            Login { user: user.to_owned(), database: database.to_owned(), secret, settings: Vec::new() },
        );
        attempt.name(user, database);
        let (method, grant) = server.check_secret(&login, self.secured.as_ref(), attempt).await?;
        if matches!(method, Method::Trust | Method::Certificate) {
            attempt.method = "password";
            let verified = server
                .in_turn(&self.peer, user, server.verify_password(user, database, &login.secret).await)
                .await;
            verified.map_err(|it| {
                it.with_hint("The HTTP port takes a password even with --trust or a client certificate.")
            })?;
        }
        Ok(Bearer { user: Some(login.user), database: Some(login.database), grant })
    }

    /// Errors: those of [`Visit::check_password`].
    pub(super) async fn caller_by_password(
        &self,
        protocol: Protocol,
        secret: String,
        names: (&str, &str),
        headers: &HeaderMap,
    ) -> Result<Caller> {
        let mut attempt = Attempt::new(&self.peer, protocol, "password");
        let verified = Box::pin(self.check_password(secret, names, &mut attempt)).await;
        Ok(Caller::verified(self, self.conclude(verified, attempt)?, headers))
    }
}
