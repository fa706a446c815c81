//! The secrets of API keys. One has the names of its database and its key, by which its hash is found, and 256 random bits.

use super::{Bearer, Grant, no_valid_token};
use crate::database::Database;
use crate::http::Token;
use crate::platform::Platform;
use crate::server::Server;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use orrery_base::Result;
use orrery_base::codec::{Bytes, Stored};
use orrery_engine::ApiKey;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;

pub(super) const PREFIX: &str = "orrery_key_";

type Contents = ((String, String), Bytes);

/// The key that a session logged in with.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct KeyInUse {
    pub(crate) name: String,
    pub(crate) sha256: String,
    pub(crate) rate_limit: Option<u64>,
}

/// A secret and its hash.
pub(crate) fn generate(platform: &dyn Platform, database: &str, name: &str) -> (String, String) {
    let contents: Contents = ((database.to_owned(), name.to_owned()), Bytes(platform.random::<32>().into()));
    let secret = format!("{PREFIX}{}", BASE64.encode(contents.to_bytes()));
    let hash = Token::hash(secret.as_bytes());
    (secret, hash)
}

/// Errors: 28P01 unless the database has this key, and it is valid.
pub(crate) async fn look_up(database: &Database, name: &str, sha256: &str) -> Result<ApiKey> {
    let key = database.runner().run(database.engine.api_key(name)).await?;
    key.filter(|it| it.sha256 == sha256).ok_or_else(no_valid_token)
}

impl Server {
    pub(super) async fn verify_api_key(self: &Arc<Self>, secret: &str, sha256: String) -> Result<Bearer> {
        let contents =
            secret.strip_prefix(PREFIX).and_then(|it| Contents::from_bytes(&BASE64.decode(it).ok()?));
        let ((database, name), _) = contents.ok_or_else(no_valid_token)?;
        let found = self.database_for_login(&database).await?.map_err(|_| no_valid_token())?;
        let ApiKey { role, rate_limit, scopes, .. } = look_up(&found, &name, &sha256).await?;
        let claims = json!({ "role": role, "api_key": name }).to_string();
        let grant = Grant {
            claims,
            scopes,
            api_key: Some(KeyInUse { name, sha256, rate_limit }),
            ..Grant::default()
        };
        Ok(Bearer { user: Some(role), database: Some(database), grant: Some(grant) })
    }
}
