//! Credentials other than a password on the wire: tokens of the configuration, API keys, JSON Web Tokens, the tokens of
//! `POST /api/v1/login`, and client certificates. `docs/operating/tokens.md` describes them for users.

pub(crate) mod api_keys;
pub(crate) mod expiry;
pub(crate) mod jwt;
pub(crate) mod login_tokens;
pub(crate) mod outcome;
pub(crate) mod protocol;
pub(crate) mod throttle;

use crate::http::Token;
use crate::server::Server;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::VerifiedToken;
use orrery_types::scopes::Scopes;
use orrery_wire::startup::TOKEN_BYTES_MAX;
use outcome::Attempt;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) const SECOND: Micros = 1_000_000;

/// Whom a valid token stands for.
#[derive(Clone)]
pub(crate) struct Bearer {
    /// `None`: the token is for status and metrics.
    pub(crate) user: Option<String>,
    /// The only database that it is for.
    pub(crate) database: Option<String>,
    /// `None` for a token of the configuration, which is as good as the password.
    pub(crate) grant: Option<Grant>,
}

/// What a session keeps of its token. A follower sends it to the leader.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Grant {
    /// `orrery.claims`
    pub(crate) claims: String,
    pub(crate) expires: Option<Micros>,
    pub(crate) api_key: Option<api_keys::KeyInUse>,
    /// The node that verifies the token checks them.
    #[serde(skip)]
    pub(crate) scopes: Scopes,
    /// The configuration names its role for REST requests. As behind PostgREST, such a role needs no `LOGIN`.
    #[serde(skip)]
    pub(crate) is_assumed_role: bool,
    /// The settings that describe a REST request.
    #[serde(default)]
    pub(crate) request: BTreeMap<String, String>,
}

impl Grant {
    /// It goes by the claims alone, which are all that a follower of release 0.1.0 sends.
    pub(crate) fn for_session(&self) -> Result<VerifiedToken> {
        let claims: BTreeMap<String, Value> = serde_json::from_str(&self.claims)
            .map_err(|error| Error::internal(format!("unreadable claims: {error}")))?;
        let is_jwt = claims.contains_key("iss");
        let identifying: &[&str] = if is_jwt { &["iss", "sub"] } else { &["api_key"] };
        let holder = Vec::from_iter(
            identifying.iter().filter_map(|name| Some(format!("{name}={}", claims.get(*name)?))),
        )
        .join(" ");
        let mut settings = self.request.clone();
        settings.insert("request.jwt.claims".to_owned(), self.claims.clone());
        for (name, value) in &claims {
            // Capitals sort first, so `sub` wins over a claim such as `Sub`.
            let setting = format!("request.jwt.claim.{}", name.to_ascii_lowercase());
            let text = match value {
                // As a setting it is missing, and not the word "null", which all such tokens would share.
                Value::Null => {
                    settings.remove(&setting);
                    continue;
                }
                Value::String(text) => text.clone(),
                other => other.to_string(),
            };
            if text.contains('\0') || name.contains('\0') {
                return Err(no_valid_token().with_detail("A claim contains a NUL character."));
            }
            settings.insert(setting, text);
        }
        Ok(VerifiedToken { claims: self.claims.clone(), is_jwt, holder, settings })
    }
}

impl Bearer {
    pub(crate) fn is_for(&self, database: &str) -> bool {
        self.database.as_ref().is_none_or(|only| only == database)
    }
}

impl Server {
    /// Verifies a token of any kind, and notes its kind in the attempt. Errors: 28P01; 42501 outside its scopes; 57P03 if it cannot be verified now.
    pub(crate) async fn bearer(self: &Arc<Self>, token: &str, attempt: &mut Attempt) -> Result<Bearer> {
        let (loaded, hash) = (self.loaded(), Token::hash(token.as_bytes()));
        let configured = loaded.config.tokens.iter().find(|it| it.sha256.eq_ignore_ascii_case(&hash));
        let verified;
        (attempt.method, verified) = match configured.cloned() {
            Some(Token { user, database, .. }) => ("token", Ok(Bearer { user, database, grant: None })),
            None if token.len() > TOKEN_BYTES_MAX => ("token", Err(no_valid_token())),
            None if token.starts_with(api_keys::PREFIX) => {
                ("api key", self.verify_api_key(token, hash).await)
            }
            None if token.starts_with(login_tokens::ACCESS) => {
                ("access token", self.verify_access_token(token).await)
            }
            None if token.contains('.') => (
                "jwt",
                jwt::verify(&loaded.issuers, token, attempt.protocol.interface(), &self.platform).await,
            ),
            None => ("token", Err(no_valid_token())),
        };
        if verified.as_ref().is_err_and(|it| it.code() == SqlState::INVALID_PASSWORD) {
            self.pause_after_bad_token(&attempt.peer).await;
        }
        let bearer = verified?;
        let interface = attempt.protocol.interface();
        if bearer.grant.as_ref().is_some_and(|grant| !grant.scopes.allow(interface)) {
            return Err(Error::denied(format!("this token lacks the scope \"{}\"", interface.name())));
        }
        Ok(bearer)
    }
}

/// 28P01
pub(crate) fn no_valid_token() -> Error {
    Error::new(SqlState::INVALID_PASSWORD, "no valid token")
}

/// 28P01
pub(crate) fn expired() -> Error {
    no_valid_token().with_detail("It has expired.")
}
