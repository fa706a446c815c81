//! A server's roles, as one of its databases sees them.
//!
//! The server has one [`RoleList`]: all roles, and who may do what with each database. A served database's catalog is its stored rows
//! with that list laid over them ([`follow`]), so a change of the list holds everywhere at once, without a lock or a write in the other
//! databases. A statement edits the catalog as it would without a server; the difference becomes the transaction's [`ListChange`]
//! ([`record`]). The file keeps copies of the roles that it uses ([`copies`]).
//!
//! The list names a role by its *key*. A database calls it by an *id*, which is the key unless the file had the role before the server
//! knew the file.

mod copies;
mod follow;
mod list;
mod merge;
mod record;

use super::{Access, Role, RoleId, Security, StoredSettings};
use crate::shared_map::SharedMap;
pub use list::{Ids, ListChange, ListedDatabase, ListedRole, Replaced, RoleList};
use orrery_base::{BoxFuture, Result};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// What a database needs of the server that keeps its roles.
pub trait RoleServer: Send + Sync {
    /// This database's key in the list.
    fn database(&self) -> u32;

    /// The committed list. The pointer stays the same until the list changes.
    fn list(&self) -> Arc<RoleList>;

    /// A key that no role has had. Errors: 54000.
    fn new_key(&self) -> Result<RoleId>;

    /// Waits until [`RoleServer::list`] has every change whose transaction has released its locks.
    fn settled(&self) -> BoxFuture<'_, ()>;
}

/// What a served database's catalog knows of its server.
#[derive(Clone)]
pub struct Served {
    pub server: Arc<dyn RoleServer>,
    /// The list that was laid over the catalog.
    committed: Arc<RoleList>,
    /// What the catalog's transaction has changed in it.
    pub change: ListChange,
    /// Both together.
    list: RoleList,
    ids: Ids,
    /// What the file has.
    pub stored: Copies,
}

/// The rows of a file that are copies from the server's list.
#[derive(Clone, Debug, PartialEq)]
pub struct Copies {
    pub roles: SharedMap<RoleId, Arc<Role>>,
    /// The entry of [`super::DATABASE`].
    pub database: Option<Arc<Security>>,
}

/// Another database of the server. Its owner and privileges are among [`Access::objects`], under its key.
#[derive(Clone, Debug, PartialEq)]
pub struct OtherDatabase {
    pub name: String,
    /// ALTER ROLE … IN DATABASE … SET
    pub role_settings: BTreeMap<RoleId, StoredSettings>,
}

impl fmt::Debug for Served {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Served").field("database", &self.server.database()).finish_non_exhaustive()
    }
}

impl Served {
    /// Whether the server's list is still the one that the catalog has.
    pub fn is_current(&self) -> bool {
        Arc::ptr_eq(&self.committed, &self.server.list())
    }
}

impl Access {
    /// The key of a role; without a server, its id.
    pub fn key_of(&self, id: RoleId) -> RoleId {
        self.served.as_ref().map_or(id, |it| it.ids.key(id))
    }

    /// The other way round.
    pub fn id_of(&self, key: RoleId) -> RoleId {
        self.served.as_ref().map_or(key, |it| it.ids.id(key))
    }

    /// Whether a role may act in another database, given by its key: a local role may not beyond its own.
    pub fn reaches(&self, role: RoleId, database: u32) -> bool {
        let listed = self.served.as_ref().and_then(|it| it.list.roles.get(&it.ids.key(role)));
        listed.is_none_or(|it| it.homes.is_empty() || it.homes.contains(&database))
    }

    /// See [`RoleList::warning`].
    pub fn warning_about(&self, name: &str) -> Option<String> {
        self.served.as_ref()?.list.warning(name)
    }
}
