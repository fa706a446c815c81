//! A database's API keys as they are stored: one row for each, by its name, with a hash in place of the secret.

use orrery_base::codec::Stored;
use orrery_base::kv::{self, ReadMode, Transaction};
use orrery_base::system_trees::SystemTree;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, TreeId, stored};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::RoleId;
use orrery_types::scopes::Scopes;

/// The number is part of the file format.
pub(crate) const API_KEYS: TreeId = SystemTree::ApiKeys.id();

/// See the module.
#[derive(Clone)]
pub struct ApiKey {
    /// Of the secret, in hexadecimal.
    pub sha256: String,
    /// A copy of the database under another name must not accept the key.
    pub(crate) database: String,
    /// Both must match: a new role may take the name, and on another server the id.
    pub(crate) role_id: u32,
    pub role: String,
    pub(crate) created: Micros,
    pub(crate) valid_until: Option<i64>,
    /// Statements per second.
    pub rate_limit: Option<u64>,
    pub scopes: Scopes,
}
stored!(ApiKey { sha256, database, role_id, role, created, valid_until, rate_limit; scopes });

impl ApiKey {
    /// Errors: XX001.
    pub(crate) fn decode(bytes: &[u8]) -> Result<ApiKey> {
        let mut key = ApiKey::from_bytes(bytes).ok_or_else(|| Error::corrupt("an API key is damaged"))?;
        if let Some((database, scopes)) = key.database.split_once('\0') {
            key.scopes = Scopes::parse(scopes.split(','))?;
            key.database.truncate(database.len());
        }
        Ok(key)
    }

    /// The scopes follow the database's name after a NUL. A release that cannot enforce them then takes the key for another
    /// database's, and refuses it.
    pub(crate) fn encode(mut self) -> Vec<u8> {
        if let Some(scopes) = self.scopes.names() {
            self.database = format!("{}\0{scopes}", self.database);
        }
        self.to_bytes()
    }

    pub(crate) async fn read(
        cx: &Cx,
        txn: &dyn Transaction,
        name: &str,
        mode: ReadMode,
    ) -> Result<Option<ApiKey>> {
        kv::value_of(cx, txn, API_KEYS, name.as_bytes(), mode)
            .await?
            .as_deref()
            .map(ApiKey::decode)
            .transpose()
    }

    /// Its role, unless that was dropped or renamed.
    pub(crate) fn role_in(&self, catalog: &Catalog) -> Option<RoleId> {
        catalog.access.role(RoleId(self.role_id)).filter(|it| it.name == self.role).map(|it| it.id)
    }

    pub(crate) fn is_valid(&self, catalog: &Catalog, database: Option<&str>, now: Micros) -> bool {
        database == Some(&self.database)
            && self.role_in(catalog).is_some()
            && self.valid_until.is_none_or(|until| i128::from(now) < i128::from(until))
    }
}
