//! Bearer tokens. The configuration has their hashes only.

use super::Visit;
use crate::auth::outcome::Attempt;
use crate::auth::protocol::Protocol;
use crate::auth::{Bearer, no_valid_token};
use crate::rules::Method;
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use orrery_base::{Error, Result};
use serde::Deserialize;

/// The rights of a client that presents a token's secret.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Token {
    /// The secret's hash, in hexadecimal.
    pub sha256: String,
    /// The role that its statements run as; without one it is for status and metrics.
    pub user: Option<String>,
    /// The only database that it is for.
    pub database: Option<String>,
}

impl Token {
    /// What [`Token::sha256`] is for this secret.
    pub fn hash(secret: &[u8]) -> String {
        ring::digest::digest(&ring::digest::SHA256, secret)
            .as_ref()
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect()
    }
}

/// The credentials of the header `Authorization`, if they have this scheme.
pub(super) fn authorization<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a str> {
    let (shown, credentials) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    shown.eq_ignore_ascii_case(scheme).then(|| credentials.trim())
}

impl Visit {
    /// Verifies the token that a request shows. Errors: 28P01, 57P03.
    pub(super) async fn bearer(&self, protocol: Protocol, token: Option<&str>) -> Result<(Bearer, Attempt)> {
        let mut attempt = Attempt::new(&self.peer, protocol, "token");
        let verified = match token {
            Some(token) => self.server.bearer(token, &mut attempt).await,
            None => Err(no_valid_token().with_hint("Send the header `Authorization: Bearer TOKEN`.")),
        };
        self.conclude(verified, attempt)
    }

    /// Records a refusal, or keeps the connection's place.
    pub(super) fn conclude(&self, verified: Result<Bearer>, attempt: Attempt) -> Result<(Bearer, Attempt)> {
        let bearer = verified.inspect_err(|error| {
            self.server.metrics.refused_logins.inc();
            self.server.record_login(&attempt, Err(error));
        })?;
        self.place.keep();
        Ok((bearer, attempt))
    }

    /// Verifies a token for status and metrics, which tell of all tenants. Errors: also 42501.
    pub(super) async fn operator(&self, headers: &HeaderMap) -> Result<Bearer> {
        let mut caller = super::statements::Caller::new(self, headers).await?;
        if caller.bearer.grant.is_some() && !caller.enter(&Default::default()).await?.served.host.is_superuser
        {
            return Err(Error::denied(
                "this route takes a superuser's token, or one of the server's configuration",
            ));
        }
        Ok(caller.bearer)
    }

    /// See [`crate::Server::method_for`].
    pub(super) fn method_for(&self, user: &str, database: &str) -> Result<Method> {
        self.server.method_for(&self.peer, self.secured.as_ref(), user, database)
    }
}
