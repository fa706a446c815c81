//! An issuer that the server trusts, and the cache of its keys. They come from a file, a URL or by OpenID Connect Discovery, and are read again
//! when they are old or none fits a token. Like `archive`, this uses files and sockets directly.

use super::Jwt;
use super::keys::{Algorithm, Key};
use crate::auth::{SECOND, no_valid_token};
use crate::config::invalid;
use crate::platform::Platform;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_cloud::http::{self, Client, Redirects, Route, Url, header};
use orrery_types::scopes::Scopes;
use serde::Deserialize;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The least time between two readings, so that forged tokens cannot make the server flood the issuer.
const READ_PAUSE: Micros = SECOND;
const READ_TIME: Duration = Duration::from_secs(5);
/// How long old keys stay in use while new ones cannot be read.
const OUTAGE_MAX: Micros = 24 * 3600 * SECOND;
const DOCUMENT_BYTES_MAX: usize = 256 << 10;
const REDIRECT_COUNT_MAX: usize = 5;

/// A `[[jwt]]` entry of the configuration. See `docs/operating/tokens.md`.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JwtIssuer {
    pub(super) issuer: String,
    pub(super) audience: Option<String>,
    pub(super) roles: Vec<String>,
    pub(super) role_claim: Option<String>,
    pub(super) database: Option<String>,
    pub(super) database_claim: Option<String>,
    #[serde(default, deserialize_with = "crate::auth::protocol::read_scopes")]
    pub(super) scopes: Scopes,
    key_file: Option<PathBuf>,
    secret_file: Option<PathBuf>,
    jwks_url: Option<String>,
    ca_file: Option<String>,
    algorithms: Option<Vec<Algorithm>>,
    #[serde(default = "seconds::<30>")]
    pub(super) leeway_seconds: u32,
    #[serde(default = "seconds::<300>")]
    refresh_seconds: u32,
}

fn seconds<const COUNT: u32>() -> u32 {
    COUNT
}

pub(crate) struct Issuer {
    pub(super) config: JwtIssuer,
    cache: Mutex<Cache>,
    /// Held by whoever reads the keys: when that was last tried.
    reading: tokio::sync::Mutex<Micros>,
}

#[derive(Clone, Default)]
struct Cache {
    keys: Option<Arc<[Key]>>,
    read_at: Micros,
    /// When the last reading failed, if it did.
    failed_at: Option<Micros>,
    /// The keys are from before a reload, and serve only if no others can be read.
    is_inherited: bool,
}

impl Issuer {
    /// Makes no request, so a server starts while its issuer is down. `earlier` are those from before a reload. Errors: F0000.
    pub(crate) fn new(config: &JwtIssuer, earlier: &[Arc<Issuer>]) -> Result<Issuer> {
        config.check().map_err(|why| invalid(format!("jwt issuer \"{}\": {why}", config.issuer)))?;
        if config.scopes == Scopes::All {
            tracing::warn!(
                issuer = config.issuer,
                "this issuer has no `scopes`, so its tokens can run any SQL of their roles"
            );
        }
        let same = earlier.iter().filter(|issuer| config.fetches_keys_as(&issuer.config));
        let newest = same.map(|issuer| lock(&issuer.cache).clone()).max_by_key(|cache| cache.read_at);
        let cache = newest.map_or_else(Cache::default, |cache| Cache { is_inherited: true, ..cache });
        Ok(Issuer { config: config.clone(), cache: Mutex::new(cache), reading: Default::default() })
    }

    /// Errors: 28P01, 57P03.
    pub(super) async fn check_signature(
        self: &Arc<Self>,
        token: &Jwt<'_>,
        platform: &Arc<dyn Platform>,
    ) -> Result<()> {
        if self.config.algorithms.as_ref().is_some_and(|it| !it.contains(&token.header.alg)) {
            return Err(no_valid_token());
        }
        let (cache, now) = (lock(&self.cache).clone(), platform.now());
        // While the issuer is down, tokens of known keys wait for it only once in each period.
        let age = cache.failed_at.unwrap_or(cache.read_at).abs_diff(now);
        let is_fresh = age < u64::from(self.config.refresh_seconds) * SECOND && !cache.is_inherited;
        if is_fresh && cache.check(token, now).is_ok() {
            return Ok(());
        }
        // A client that hangs up must not end the reading that others wait for.
        let (issuer, own) = (self.clone(), platform.clone());
        platform
            .to_its_end(async move {
                issuer.refresh(&*own).await;
                Ok(())
            })
            .await?;
        let cache = lock(&self.cache).clone();
        cache.check(token, now)
    }

    async fn refresh(&self, platform: &dyn Platform) {
        let mut tried_at = self.reading.lock().await;
        if tried_at.abs_diff(platform.now()) < READ_PAUSE {
            return;
        }
        let read = match platform.blocking(|| self.config.keys_of_file()) {
            Some(read) => Some(read),
            None => platform.within(READ_TIME, self.config.discover()).await,
        };
        *tried_at = platform.now();
        match read.unwrap_or_else(|| Err("it does not answer".to_owned())) {
            Ok(keys) => {
                *lock(&self.cache) = Cache { keys: Some(keys.into()), read_at: *tried_at, ..Cache::default() }
            }
            Err(reason) => {
                tracing::warn!(issuer = self.config.issuer, reason, "could not read an issuer's keys");
                let mut cache = lock(&self.cache);
                (cache.failed_at, cache.is_inherited) = (Some(*tried_at), false);
            }
        }
    }
}

impl Cache {
    fn check(&self, token: &Jwt<'_>, now: Micros) -> Result<()> {
        match self.keys.as_ref().filter(|_| self.read_at.abs_diff(now) < OUTAGE_MAX) {
            Some(keys) if keys.iter().any(|it| it.has_signed(token)) => Ok(()),
            Some(_) => Err(no_valid_token()),
            None => {
                Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "could not read the keys of the token's issuer"))
            }
        }
    }
}

impl JwtIssuer {
    fn check(&self) -> Result<(), String> {
        let mistakes = [
            // Public keys usually sign the tokens of many applications.
            (
                self.audience.is_none() && self.secret_file.is_none(),
                "give audience, which only an issuer with a secret_file may lack",
            ),
            (self.roles.is_empty(), "roles is empty"),
            (self.roles.len() > 1 && self.role_claim.is_none(), "several roles need a role_claim"),
            (self.key_file.is_some() && self.secret_file.is_some(), "give key_file or secret_file, not both"),
            (self.has_key_file() && self.jwks_url.is_some(), "give a file of keys or jwks_url, not both"),
            (
                self.database.is_some() && self.database_claim.is_some(),
                "give database or database_claim, not both",
            ),
        ];
        if let Some((_, mistake)) = mistakes.into_iter().find(|it| it.0) {
            return Err(mistake.to_owned());
        }
        match self.keys_of_file().transpose()? {
            Some(keys) if keys.is_empty() => Err("its file has no key that can be used".to_owned()),
            Some(_) => Ok(()),
            None => self.client(self.first_url()).map(drop),
        }
    }

    fn has_key_file(&self) -> bool {
        self.key_file.is_some() || self.secret_file.is_some()
    }

    /// Where the search for its keys begins.
    fn first_url(&self) -> &str {
        self.jwks_url.as_ref().unwrap_or(&self.issuer)
    }

    /// Whether both would get their keys from the same place, under the same authorities.
    fn fetches_keys_as(&self, other: &JwtIssuer) -> bool {
        let is_same =
            (&self.issuer, &self.jwks_url, &self.ca_file) == (&other.issuer, &other.jwks_url, &other.ca_file);
        is_same && !self.has_key_file() && !other.has_key_file()
    }

    fn keys_of_file(&self) -> Option<Result<Vec<Key>, String>> {
        let path = self.key_file.as_ref().or(self.secret_file.as_ref())?;
        let parse = if self.key_file.is_some() { Key::public } else { Key::secrets };
        let keys = std::fs::read(path).map_err(|error| error.to_string()).and_then(|it| parse(&it));
        Some(keys.map_err(|why| format!("could not use {}: {why}", path.display())))
    }

    async fn discover(&self) -> Result<Vec<Key>, String> {
        if let Some(url) = &self.jwks_url {
            return Key::public(&self.get(url).await?);
        }
        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let document: Value = serde_json::from_slice(&self.get(&url).await?).unwrap_or_default();
        let keys_url = document["jwks_uri"].as_str().filter(|_| document["issuer"] == self.issuer);
        Key::public(
            &self.get(keys_url.ok_or_else(|| format!("{url} names another issuer, or no jwks_uri"))?).await?,
        )
    }

    async fn get(&self, url: &str) -> Result<Vec<u8>, String> {
        let (client, parsed) = self.client(url)?;
        let request = client.get(parsed).header(header::ACCEPT, "application/json, application/jwk-set+json");
        match http::exchange(request.timeout(READ_TIME), DOCUMENT_BYTES_MAX).await {
            Ok(reply) if reply.status.is_success() => Ok(reply.body),
            Ok(reply) => Err(format!("{url}: {}", reply.status)),
            Err(why) => Err(format!("{url}: {why}")),
        }
    }

    /// Keys travel under TLS, unless the configured URL itself is on loopback without it. A redirect must lead to TLS.
    fn client(&self, url: &str) -> Result<(Client, Url), String> {
        let is_safe = |url: &Url| match url.scheme() {
            "https" => true,
            "http" => http::is_loopback(url) && self.first_url().starts_with("http:"),
            _ => false,
        };
        let parsed = Url::parse(url).ok().filter(is_safe);
        let parsed = parsed.ok_or_else(|| format!("keys are fetched over https only, not from {url}"))?;
        let redirects = Redirects::custom(|attempt| {
            let may_follow =
                attempt.url().scheme() == "https" && attempt.previous().len() <= REDIRECT_COUNT_MAX;
            if may_follow { attempt.follow() } else { attempt.stop() }
        });
        let client = http::client(self.ca_file.as_ref().map(Path::new), Route::to(&parsed), redirects);
        Ok((client.map_err(|error| error.message().to_owned())?, parsed))
    }
}
