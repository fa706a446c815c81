//! `POST /api/v1/login`: a password or a refresh token for an access token.

use super::answer::Failure;
use super::{JSON, Visit, request};
use crate::auth::SECOND;
use crate::auth::login_tokens::{ACCESS, LoginToken, REFRESH};
use crate::auth::outcome::Attempt;
use crate::auth::protocol::Protocol;
use crate::login::unauthorized;
use crate::platform::Peer;
use crate::rules::Method;
use axum::extract::Request;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use orrery_base::{Error, Result, SqlState};
use serde::Deserialize;
use serde_json::json;

/// Anybody may send one.
const BODY_BYTES_MAX: usize = 16 << 10;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    user: Option<String>,
    password: Option<String>,
    database: Option<String>,
    refresh_token: Option<String>,
}

pub(super) async fn answer(visit: &Visit, request: Request) -> Result<Response, Failure> {
    let (server, mut attempt) = (&visit.server, Attempt::new(&visit.peer, Protocol::Http, "password"));
    let verified = visit.verify(request::body(server, request, BODY_BYTES_MAX).await?, &mut attempt).await;
    server.record_login(&attempt, verified.as_ref().map(drop));
    server.metrics.refused_logins.inc_by(verified.is_err().into());
    let (refresh, now) = (verified?, server.platform.now());
    let mut access = refresh.clone();
    access.expires =
        refresh.expires.min(now + u64::from(server.loaded().config.access_token_seconds) * SECOND);
    let seconds_left = |token: &LoginToken| token.expires.saturating_sub(now) / SECOND;
    let tokens = json!({
        "token_type": "Bearer",
        "access_token": server.seal_token(ACCESS, &access),
        "expires_in": seconds_left(&access),
        "refresh_token": server.seal_token(REFRESH, &refresh),
        "refresh_expires_in": seconds_left(&refresh),
    });
    Ok(([(CONTENT_TYPE, JSON), (CACHE_CONTROL, "no-store")], format!("{tokens}\n")).into_response())
}

impl Visit {
    async fn verify(&self, body: Body, attempt: &mut Attempt) -> Result<LoginToken> {
        let server = &self.server;
        let token = match body {
            Body { user: Some(user), password: Some(password), database, refresh_token: None } => {
                let database = database.as_ref().unwrap_or(&user);
                attempt.name(&user, database);
                self.require_password_rule(&user, database)?;
                server
                    .in_turn(&self.peer, &user, server.verify_password(&user, database, &password).await)
                    .await?
            }
            Body { user: None, password: None, database: None, refresh_token: Some(text) } => {
                attempt.method = "refresh token";
                let opened = server.open_token(REFRESH, &text).await;
                if opened.is_err() {
                    server.pause_after_bad_token(&self.peer).await;
                }
                let token = opened?;
                attempt.name(&token.user, &token.database);
                self.require_password_rule(&token.user, &token.database).map(|()| token)?
            }
            _ => {
                let message = "invalid request: send user and password, or refresh_token alone";
                return Err(Error::new(SqlState::PROTOCOL_VIOLATION, message));
            }
        };
        let database = server.find_database(&token.database).await?;
        server.role_to_enter(&database, &token.user, crate::login::Admittance::Login).await.map(|_| token)
    }

    /// Errors: 28000.
    fn require_password_rule(&self, user: &str, database: &str) -> Result<()> {
        let is_remote =
            matches!(&self.peer, Peer::Remote(from, _) if !from.ip().to_canonical().is_loopback());
        if is_remote && self.secured.is_none() {
            return Err(unauthorized(
                "a login over HTTP needs TLS, unless it comes from loopback".to_owned(),
            ));
        }
        match self.method_for(user, database)? {
            Method::Scram | Method::Trust | Method::Certificate => Ok(()),
            _ => Err(unauthorized(format!(
                "no rule lets user \"{user}\" into database \"{database}\" with a password"
            ))),
        }
    }
}
