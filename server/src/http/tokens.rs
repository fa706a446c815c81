//! Bearer tokens. The configuration has their hashes only.

use super::Visit;
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use orrery_base::{Error, Result, SqlState};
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

    pub(super) fn is_for(&self, database: &str) -> bool {
        self.database.as_ref().is_none_or(|only| only == database)
    }
}

impl Visit {
    /// The token that a request shows. Errors: 28P01.
    pub(super) fn token(&self, headers: &HeaderMap) -> Result<Token> {
        let shown = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.split_once(' '));
        let hash = shown
            .filter(|it| it.0.eq_ignore_ascii_case("bearer"))
            .map(|it| Token::hash(it.1.trim().as_bytes()));
        let known = hash.and_then(|hash| {
            self.server
                .loaded()
                .config
                .tokens
                .iter()
                .find(|it| it.sha256.eq_ignore_ascii_case(&hash))
                .cloned()
        });
        known.inspect(|_| self.place.keep()).ok_or_else(|| {
            self.server.metrics.refused_logins.inc();
            tracing::warn!(peer = %self.peer, "a request without a valid token");
            Error::new(SqlState::INVALID_PASSWORD, "no valid token")
                .with_hint("Send the header `Authorization: Bearer TOKEN`.")
        })
    }
}
