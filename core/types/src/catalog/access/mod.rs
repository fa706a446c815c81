//! Access control as data: roles, owners, privileges and row security policies.
//!
//! Only what differs from a new database is kept. An object without an entry belongs to the built-in superuser and has PostgreSQL's
//! default privileges, so a database that uses none of this has no rows for it.

mod acl;
mod objects;
mod roles;
pub mod server;
mod withheld;

use super::SearchPath;
use crate::shared_map::SharedMap;
pub use acl::{Acl, Grant, Privileges};
pub use objects::{DATABASE, Object, ObjectKind, PUBLIC_SCHEMA, schema_id};
pub use roles::{
    Attribute, DefaultAcl, Membership, MembershipOptions, Role, RoleId, has_dependents, no_role,
};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
pub use withheld::WithheldColumns;

/// Names of settings, and their values.
pub type StoredSettings = Vec<(String, String)>;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Access {
    /// The roles that users made, and built-in ones that they changed.
    pub roles: SharedMap<RoleId, Arc<Role>>,
    /// By [`Object::id`].
    pub objects: SharedMap<u32, Arc<Security>>,
    /// By their keys, which are their ids as objects.
    pub other_databases: SharedMap<u32, Arc<server::OtherDatabase>>,
    /// Set where a server keeps the roles.
    pub served: Option<Arc<server::Served>>,
    pub withheld: WithheldColumns,
}

/// The settings that only a superuser may change.
pub const SUPERUSER_SETTINGS: [&str; 7] = [
    "deadlock_timeout",
    "log_duration",
    "log_lock_waits",
    "log_min_duration_statement",
    "log_statement",
    "session_replication_role",
    "temp_file_limit",
];

/// The options of CREATE DATABASE and ALTER DATABASE that are about who may connect and copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DatabaseFlags {
    pub connection_limit: Option<u32>,
    /// ALLOW_CONNECTIONS false
    pub refuses_connections: bool,
    pub is_template: bool,
}

/// Who may do what with one object.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Security {
    pub owner: RoleId,
    /// `None`: the default of its kind.
    pub acl: Option<Acl>,
    /// What was granted on single columns, by ordinal.
    pub columns: BTreeMap<usize, Acl>,
    /// ENABLE ROW LEVEL SECURITY
    pub row_security: bool,
    /// FORCE ROW LEVEL SECURITY: for its owner, too.
    pub forces_row_security: bool,
    /// In the order of their names.
    pub policies: Vec<Policy>,
    /// Of a table or a view, by name.
    pub triggers: Vec<super::triggers::Trigger>,
    /// Likewise.
    pub rules: Vec<super::rules::RewriteRule>,
    /// A view with `security_invoker`.
    pub is_invoker: bool,
    /// A view with `security_barrier`.
    pub is_barrier: bool,
    /// A function with SECURITY DEFINER.
    pub is_definer: bool,
    /// A function's `SET search_path`.
    pub path: Option<SearchPath>,
    /// ALTER DATABASE … SET
    pub settings: StoredSettings,
    pub database: DatabaseFlags,
    /// Of a database: the name of its locale, so that other databases can list it.
    pub locale: Option<String>,
}

/// A row security policy.
#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    pub id: u32,
    pub name: String,
    /// The privilege of the one command that it is for; `None`: ALL.
    pub command: Option<Privileges>,
    pub is_permissive: bool,
    pub roles: Vec<RoleId>,
    pub using: Option<super::Definition>,
    pub check: Option<super::Definition>,
    /// Ids of the relations and functions that its conditions name.
    pub depends: Vec<u32>,
}

/// Who looks at a catalog. The default is whoever opened an embedded database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Viewer {
    /// What the database is called, if not [`crate::names::DATABASE_NAME`].
    pub database: Option<Arc<str>>,
    /// The role that a server let in.
    pub login: Option<RoleId>,
    /// `session_user`
    pub session: RoleId,
    /// `current_user`
    pub current: RoleId,
    /// `row_security = off`: a policy that would hide rows is an error.
    pub refuses_policies: bool,
    /// `session_replication_role` is `replica`, which decides the rules that fire.
    pub is_replica: bool,
    /// It reads AS OF SYSTEM TIME.
    pub is_past: bool,
    /// The tables of a transaction's snapshot whose names have come to mean something else or that would lack a column which still
    /// exists, and its sequences and functions that were dropped. Only a new transaction can do without them.
    pub outdated_objects: Vec<u32>,
    /// The views are today's, and the tables those of a transaction's older snapshot.
    pub has_newer_views: bool,
    /// `orrery.tuning_hide_indexes = off`
    pub sees_automatic_indexes: bool,
    /// `default_text_search_config`, if it was set.
    pub text_search: Option<Arc<str>>,
    pub host_functions: HostFunctions,
    pub frames: Frames,
    pub postgres_version: PostgresVersion,
}

/// The major version of PostgreSQL that a session is told, and whose system catalog it sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PostgresVersion {
    #[default]
    V15,
    V18,
}

impl PostgresVersion {
    pub const ALL: [Self; 2] = [Self::V15, Self::V18];
    /// The numbers of [`PostgresVersion::ALL`].
    pub const NAMES: &[&str] = &["15", "18"];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// The setting `server_version`.
    pub fn server_version(self) -> String {
        format!("{}.0 (Orrery {})", self.name(), env!("CARGO_PKG_VERSION"))
    }
}

/// The signatures of the functions that a session's program has registered.
#[derive(Clone, Debug, Default)]
pub struct HostFunctions(pub Vec<Arc<super::Function>>);

impl PartialEq for HostFunctions {
    fn eq(&self, other: &Self) -> bool {
        self.0.iter().map(Arc::as_ptr).eq(other.0.iter().map(Arc::as_ptr))
    }
}

impl Eq for HostFunctions {}

/// The data frames that a session's program has registered, by name. Each is a `FileScan` of the planner, which this crate cannot name.
#[derive(Clone, Debug, Default)]
pub struct Frames {
    by_name: Option<Arc<BTreeMap<String, Frame>>>,
}

/// See [`Frames`].
pub type Frame = Arc<dyn std::any::Any + Send + Sync>;

impl Frames {
    pub fn is_empty(&self) -> bool {
        self.by_name.is_none()
    }

    pub fn get(&self, name: &str) -> Option<&Frame> {
        self.by_name.as_ref()?.get(name)
    }

    /// Adds, replaces or removes one.
    pub fn set(&mut self, name: &str, frame: Option<Frame>) {
        let mut by_name = self.by_name.as_deref().cloned().unwrap_or_default();
        by_name.remove(name);
        by_name.extend(frame.map(|frame| (name.to_owned(), frame)));
        self.by_name = (!by_name.is_empty()).then(|| Arc::new(by_name));
    }
}

impl PartialEq for Frames {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.by_name.as_ref().map(Arc::as_ptr) == other.by_name.as_ref().map(Arc::as_ptr)
    }
}

impl Eq for Frames {}

impl Security {
    /// That of an object without an entry.
    fn initial(object: u32) -> &'static Security {
        static PLAIN: LazyLock<Security> = LazyLock::new(Security::default);
        static OF_PUBLIC: LazyLock<Security> = LazyLock::new(|| {
            let owner = RoleId::DATABASE_OWNER;
            let mut acl = Acl::initial(ObjectKind::Schema, owner);
            acl.add(Grant::plain(RoleId::PUBLIC, owner, Privileges::USAGE));
            Security { owner, acl: Some(acl), ..Security::default() }
        });
        if object == PUBLIC_SCHEMA { &OF_PUBLIC } else { &PLAIN }
    }

    /// What was granted on the whole object.
    pub fn acl_of(&self, kind: ObjectKind) -> Acl {
        self.acl.clone().unwrap_or_else(|| Acl::initial(kind, self.owner))
    }

    /// The new owner takes the old one's place in all grants.
    pub fn set_owner(&mut self, owner: RoleId) {
        let old = std::mem::replace(&mut self.owner, owner);
        self.acl.iter_mut().chain(self.columns.values_mut()).for_each(|acl| acl.replace(old, owner));
    }

    /// The roles that it names.
    pub fn roles(&self) -> impl Iterator<Item = RoleId> {
        let grants = self.acl.iter().chain(self.columns.values()).flat_map(|it| &it.0);
        let of_policies = self.policies.iter().flat_map(|it| it.roles.iter().copied());
        grants.flat_map(|it| [it.grantee, it.grantor]).chain(of_policies).chain([self.owner])
    }

    /// Whether it names a privilege or a role that releases before format 12 lack.
    pub fn needs_format_12(&self) -> bool {
        self.acl.iter().any(Acl::needs_format_12) || self.roles().any(RoleId::needs_format_12)
    }

    /// That of a database, with other ids for its roles.
    pub fn renumbered(&self, new: impl Fn(RoleId) -> RoleId) -> Security {
        let acl = self.acl.as_ref().map(|old| {
            let mut acl = Acl::default();
            old.0
                .iter()
                .for_each(|it| acl.add(Grant { grantee: new(it.grantee), grantor: new(it.grantor), ..*it }));
            acl
        });
        Security { owner: new(self.owner), acl, ..self.clone() }
    }

    /// Takes away the grants whose grantors have lost the option; whether there were any.
    pub fn drop_abandoned(&mut self) -> bool {
        let mut found = self.acl.as_mut().is_some_and(|acl| acl.drop_abandoned(self.owner, None));
        for column in self.columns.values_mut() {
            found |= column.drop_abandoned(self.owner, self.acl.as_ref());
        }
        self.columns.retain(|_, acl| !acl.0.is_empty());
        found
    }
}

impl Access {
    /// Whether all is as in a new database.
    pub fn is_empty(&self) -> bool {
        self.roles.is_empty() && self.objects.is_empty()
    }

    /// That of the object with this id.
    pub fn of(&self, object: u32) -> &Security {
        self.objects.get(&object).map_or_else(|| Security::initial(object), |it| &**it)
    }

    /// Changes that of an object.
    pub fn update<T>(&mut self, object: u32, change: impl FnOnce(&mut Security) -> T) -> T {
        let mut security = self.of(object).clone();
        let outcome = change(&mut security);
        if security == *Security::initial(object) {
            self.objects.remove(&object);
        } else {
            self.objects.insert(object, Arc::new(security));
        }
        outcome
    }

    /// Whether a role has the rights of an object's owner.
    pub fn owns(&self, role: RoleId, object: u32) -> bool {
        self.inherits(role, self.of(object).owner)
    }

    /// All grants that count for an object: the stored ones, the owner's options, and what predefined roles have anyway.
    pub fn effective_acl(&self, object: u32, kind: ObjectKind) -> Acl {
        let security = self.of(object);
        let (mut acl, owner) = (security.acl_of(kind), security.owner);
        let writes = Privileges::INSERT | Privileges::UPDATE | Privileges::DELETE;
        let (read, write) = match kind {
            ObjectKind::Schema => (Privileges::USAGE, Privileges::USAGE),
            _ => (Privileges::SELECT & kind.all(), writes & kind.all()),
        };
        let maintain = kind.grantable() & Privileges::MAINTAIN;
        acl.0.push(Grant { options: kind.grantable(), ..Grant::plain(owner, owner, maintain) });
        acl.0.push(Grant::plain(RoleId::MAINTAIN, owner, maintain));
        acl.0.push(Grant::plain(RoleId::READ_ALL_DATA, owner, read));
        acl.0.push(Grant::plain(RoleId::WRITE_ALL_DATA, owner, write));
        acl
    }

    /// Whether a role has one of the privileges on a whole object.
    pub fn allows(&self, role: RoleId, object: u32, kind: ObjectKind, wanted: Privileges) -> bool {
        self.is_superuser(role) || self.effective_acl(object, kind).allows(&self.inherited(role), wanted)
    }

    /// Whether it has one of them on a relation's column; `None`: on any column.
    pub fn allows_column(
        &self,
        role: RoleId,
        relation: u32,
        column: Option<usize>,
        wanted: Privileges,
    ) -> bool {
        let mut own =
            self.of(relation).columns.iter().filter(|it| column.is_none_or(|column| column == *it.0));
        self.allows(role, relation, ObjectKind::Table, wanted)
            || own.any(|(_, acl)| acl.allows(&self.inherited(role), wanted))
    }

    /// Whether policies decide which rows of a table a role sees.
    pub fn has_row_security(&self, role: RoleId, table: u32) -> bool {
        let security = self.of(table);
        security.row_security
            && !self.may(role, Attribute::BypassRls)
            && (security.forces_row_security || !self.owns(role, table))
    }

    /// Whether a role may read a column in all rows.
    pub fn reveals(&self, role: RoleId, table: u32, column: usize) -> bool {
        self.allows_column(role, table, Some(column), Privileges::SELECT)
            && !self.has_row_security(role, table)
            && !self.withheld.contains(table, column)
    }

    /// Whether a role may read a whole table.
    pub fn reveals_all(&self, role: RoleId, table: &super::Table) -> bool {
        self.shown_columns(table).all(|(ordinal, _)| self.reveals(role, table.id.0, ordinal))
    }

    /// All policies, each with its table's id.
    pub fn policies(&self) -> impl Iterator<Item = (u32, &Policy)> {
        self.objects.iter().flat_map(|(id, it)| it.policies.iter().map(|policy| (*id, policy)))
    }
}
