//! The access and refresh tokens of `POST /api/v1/login`. Nothing is stored, so any node of a cluster issues and accepts them.
//!
//! A token is encrypted under the server's secret, and holds SCRAM's client key, which is compared with the role's verifier at each
//! use. So a new password ends all tokens, and a stolen backup, which has the secret and the verifiers, is not enough to forge one.

use super::{Bearer, Grant, SECOND, expired, no_valid_token};
use crate::server::Server;
use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD as BASE64};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState, stored};
use orrery_wire::scram::Verifier;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce};
use ring::digest::{SHA256, digest};
use ring::{hkdf, hmac, pbkdf2};
use serde_json::json;
use std::num::NonZeroU32;
use std::sync::Arc;

pub(crate) const ACCESS: &str = "orrery_access_";
pub(crate) const REFRESH: &str = "orrery_refresh_";
const SALT_BYTES: usize = 24;
/// A role can store a verifier of its own making, and here the server does the work.
const ITERATION_COUNT_MAX: u32 = 1_000_000;
/// A role without a password costs as much as one with the default verifier.
const DECOY_ITERATION_COUNT: NonZeroU32 = NonZeroU32::new(4096).expect("it is not zero");

/// What a token holds.
#[derive(Clone)]
pub(crate) struct LoginToken {
    pub(crate) user: String,
    pub(crate) database: String,
    pub(crate) expires: Micros,
    client_key: Bytes,
}
stored!(LoginToken { user, database, expires, client_key });

impl Server {
    /// Checks a password, and returns the contents of a refresh token. Errors: 28P01, 57P03.
    pub(crate) async fn verify_password(
        self: &Arc<Self>,
        user: &str,
        database: &str,
        password: &str,
    ) -> Result<LoginToken> {
        let verifier = self.parsed_verifier(user, database).await?;
        let client_key = self.platform.blocking(|| client_key(password, verifier.as_ref()));
        if !is_key_of(&client_key, verifier) {
            let message = format!("password authentication failed for user \"{user}\"");
            return Err(Error::new(SqlState::INVALID_PASSWORD, message));
        }
        let expires = self.platform.now() + u64::from(self.loaded().config.refresh_token_seconds) * SECOND;
        Ok(LoginToken { user: user.to_owned(), database: database.to_owned(), expires, client_key })
    }

    /// `kind` is [`ACCESS`] or [`REFRESH`].
    pub(crate) fn seal_token(&self, kind: &str, token: &LoginToken) -> String {
        let (salt, mut bytes) = (self.platform.random(), token.to_bytes());
        let (key, nonce) = self.token_key(kind, &salt);
        key.seal_in_place_append_tag(nonce, Aad::empty(), &mut bytes).expect("a token is short");
        format!("{kind}{}", BASE64.encode([&salt[..], &bytes].concat()))
    }

    /// Errors: 28P01, 57P03.
    pub(crate) async fn open_token(self: &Arc<Self>, kind: &str, text: &str) -> Result<LoginToken> {
        let open = || {
            let mut bytes = BASE64.decode(text.strip_prefix(kind)?).ok()?;
            let (salt, sealed) = bytes.split_first_chunk_mut()?;
            let (key, nonce) = self.token_key(kind, salt);
            LoginToken::from_bytes(key.open_in_place(nonce, Aad::empty(), sealed).ok()?)
        };
        let token = open().ok_or_else(no_valid_token)?;
        if token.expires <= self.platform.now() {
            return Err(expired());
        }
        let verifier = self.parsed_verifier(&token.user, &token.database).await?;
        is_key_of(&token.client_key, verifier).then_some(token).ok_or_else(no_valid_token)
    }

    pub(super) async fn verify_access_token(self: &Arc<Self>, text: &str) -> Result<Bearer> {
        let LoginToken { user, database, expires, .. } = self.open_token(ACCESS, text).await?;
        let claims = json!({ "role": user, "exp": expires / SECOND }).to_string();
        let grant = Grant { claims, expires: Some(expires), ..Grant::default() };
        Ok(Bearer { user: Some(user), database: Some(database), grant: Some(grant) })
    }

    /// Each token has a key of its own, so the nonce can be fixed.
    fn token_key(&self, kind: &str, salt: &[u8; SALT_BYTES]) -> (LessSafeKey, Nonce) {
        let (secret, info) =
            (hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(&self.databases.secret()), [kind.as_bytes()]);
        let key = secret.expand(&info, &CHACHA20_POLY1305).expect("a key is short");
        (LessSafeKey::new(key.into()), Nonce::assume_unique_for_key([0; 12]))
    }

    async fn parsed_verifier(self: &Arc<Self>, user: &str, database: &str) -> Result<Option<Verifier>> {
        let found = self.database_for_login(database).await?.ok();
        Ok(self.verifier_of(found, user).await?.as_deref().and_then(Verifier::parse))
    }
}

/// RFC 5802, section 3.
fn client_key(password: &str, verifier: Option<&Verifier>) -> Bytes {
    let password = stringprep::saslprep(password).ok().filter(|it| !it.is_empty()).unwrap_or(password.into());
    let count = verifier.map(|it| it.iteration_count).filter(|it| *it <= ITERATION_COUNT_MAX);
    let count = count.and_then(NonZeroU32::new).unwrap_or(DECOY_ITERATION_COUNT);
    let salt = verifier.and_then(|it| BASE64_STANDARD.decode(&it.salt).ok()).unwrap_or_default();
    let mut salted = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, count, &salt, password.as_bytes(), &mut salted);
    Bytes(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &salted), b"Client Key").as_ref().into())
}

fn is_key_of(client_key: &Bytes, verifier: Option<Verifier>) -> bool {
    verifier.is_some_and(|it| {
        subtle::ConstantTimeEq::ct_eq(digest(&SHA256, &client_key.0).as_ref(), &it.stored_key).into()
    })
}
