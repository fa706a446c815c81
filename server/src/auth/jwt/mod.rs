//! Verifies JSON Web Tokens (RFC 7519) by the rules of RFC 8725. The signatures are `ring`'s.
//!
//! Keys come only from the configuration: `jku`, `jwk` and `x5u` in a header are never read. A token is told why it is refused only if its
//! signature is right.

mod issuer;
mod keys;

use super::{Bearer, Grant, SECOND, expired, no_valid_token};
use crate::platform::Platform;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
pub(crate) use issuer::Issuer;
pub use issuer::JwtIssuer;
use keys::Algorithm;
use orrery_base::Result;
use orrery_base::time::Micros;
use orrery_types::scopes::Interface;
use serde::Deserialize;
use serde_json::Value;
use std::sync::Arc;

#[derive(Deserialize)]
struct Header {
    alg: Algorithm,
    kid: Option<String>,
    /// Extensions that must be understood. None is.
    crit: Option<Value>,
}

/// A token that is not verified yet.
struct Jwt<'a> {
    header: Header,
    claims: Value,
    signed: &'a str,
    signature: Vec<u8>,
}

/// The first entry that accepts the token counts. Errors: 28P01; 57P03 if its issuer's keys cannot be read.
pub(super) async fn verify(
    issuers: &[Arc<Issuer>],
    text: &str,
    interface: Interface,
    platform: &Arc<dyn Platform>,
) -> Result<Bearer> {
    let (token, mut refusal) = (Jwt::parse(text).ok_or_else(no_valid_token)?, no_valid_token());
    let mut out_of_scope = None;
    for issuer in issuers.iter().filter(|it| token.claims["iss"] == it.config.issuer) {
        let signed = issuer.check_signature(&token, platform).await;
        // Several entries may trust one issuer, each for other interfaces.
        match signed.and_then(|()| token.bearer(&issuer.config, platform.now())) {
            Ok(mut bearer) if issuer.config.scopes.allow(interface) => {
                bearer
                    .grant
                    .iter_mut()
                    .for_each(|grant| grant.is_assumed_role = interface == Interface::Rest);
                return Ok(bearer);
            }
            Ok(bearer) => out_of_scope = Some(bearer),
            Err(error) => refusal = error,
        }
    }
    out_of_scope.ok_or(refusal)
}

impl Jwt<'_> {
    fn parse(text: &str) -> Option<Jwt<'_>> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let [header, claims, signature] = [header, claims, signature].map(|it| BASE64.decode(it).ok());
        let header = serde_json::from_slice::<Header>(&header?).ok().filter(|it| it.crit.is_none())?;
        Some(Jwt { header, claims: serde_json::from_slice(&claims?).ok()?, signed, signature: signature? })
    }

    /// Checks the claims.
    fn bearer(&self, config: &JwtIssuer, now: Micros) -> Result<Bearer> {
        let (claims, refused) = (&self.claims, |why: &str| no_valid_token().with_detail(why));
        let time = |name| claims[name].as_f64().map(|seconds| (seconds * SECOND as f64) as Micros);
        let leeway = u64::from(config.leeway_seconds) * SECOND;
        let expires = time("exp").ok_or_else(|| refused("It has no expiry."))?.saturating_add(leeway);
        if expires <= now {
            return Err(expired());
        }
        if claims.get("nbf").is_some() && time("nbf").is_none_or(|it| it > now + leeway) {
            return Err(refused("It is not valid yet."));
        }
        // Amazon Cognito's access tokens have no audience, and name their application instead.
        let is_for_us = match &config.audience {
            Some(audience) => has(claims.get("aud").unwrap_or(&claims["client_id"]), audience),
            None => claims.get("aud").is_none(),
        };
        if !is_for_us {
            return Err(refused("It is for another audience."));
        }
        let role = match &config.role_claim {
            Some(claim) => config.roles.iter().find(|role| self.grants(claim, role)),
            None => config.roles.first(),
        };
        let role = role.ok_or_else(|| refused("It names no role that its issuer may grant."))?;
        let database = match &config.database_claim {
            Some(claim) => {
                Some(self.claim(claim).as_str().ok_or_else(|| refused("It names no database."))?.to_owned())
            }
            None => config.database.clone(),
        };
        let grant = Grant {
            claims: claims.to_string(),
            expires: Some(expires),
            scopes: config.scopes.clone(),
            ..Grant::default()
        };
        Ok(Bearer { user: Some(role.clone()), database, grant: Some(grant) })
    }

    /// The scopes of OAuth are one text with spaces between them (RFC 8693). In any other claim, a space is part of the name.
    fn grants(&self, claim: &str, role: &str) -> bool {
        let scopes =
            self.claim(claim).as_str().filter(|_| ["scope", "scp"].contains(&claim.trim_start_matches('/')));
        has(self.claim(claim), role)
            || scopes.is_some_and(|scopes| scopes.split(' ').any(|scope| scope == role))
    }

    /// By its name, or by a JSON pointer.
    fn claim(&self, name: &str) -> &Value {
        self.claims.pointer(name).unwrap_or(&self.claims[name])
    }
}

/// Whether a claim is this text, or a list with it.
fn has(claim: &Value, text: &str) -> bool {
    claim == text || claim.as_array().is_some_and(|all| all.iter().any(|it| it == text))
}
