//! Roles, their attributes, and who is a member of which.

use super::{Access, Acl, DATABASE, ObjectKind, StoredSettings};
use crate::names::ROLE_NAME;
use orrery_base::{Error, SqlState, TreeId};
use std::sync::{Arc, LazyLock};

/// A role's id. Users' roles draw theirs where tables do, or from their server, so none comes twice. The constants are part of the file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoleId(pub u32);

impl RoleId {
    /// Every role.
    pub const PUBLIC: Self = Self(0);
    /// What a session is whose role is gone: it may do nothing.
    pub const NOBODY: Self = Self(1);
    /// The superuser that every database has.
    pub const BUILT_IN: Self = Self(10);
    pub const DATABASE_OWNER: Self = Self(11);
    pub const READ_ALL_DATA: Self = Self(12);
    pub const WRITE_ALL_DATA: Self = Self(13);
    pub const READ_ALL_STATS: Self = Self(14);
    pub const MONITOR: Self = Self(15);
    pub const SIGNAL_BACKEND: Self = Self(16);
    pub const MAINTAIN: Self = Self(17);

    /// Whether it is a predefined role that releases before format 12 lack.
    pub fn needs_format_12(self) -> bool {
        self >= Self::MAINTAIN && !self.is_created()
    }

    /// Whether CREATE ROLE made it.
    pub fn is_created(self) -> bool {
        self.0 >= TreeId::FIRST_USER.0
    }
}

impl Default for RoleId {
    fn default() -> Self {
        Self::BUILT_IN
    }
}

/// What a role may be. Members do not inherit it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attribute {
    Superuser,
    Inherit,
    CreateRole,
    CreateDb,
    Login,
    Replication,
    BypassRls,
}

impl Attribute {
    /// All with their keywords, in the order of [`Role::attributes`].
    pub const ALL: [(Attribute, &str); 7] = [
        (Attribute::Superuser, "SUPERUSER"),
        (Attribute::Inherit, "INHERIT"),
        (Attribute::CreateRole, "CREATEROLE"),
        (Attribute::CreateDb, "CREATEDB"),
        (Attribute::Login, "LOGIN"),
        (Attribute::Replication, "REPLICATION"),
        (Attribute::BypassRls, "BYPASSRLS"),
    ];
}

/// A user or a group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Role {
    pub id: RoleId,
    pub name: String,
    /// By [`Attribute`].
    pub attributes: [bool; 7],
    pub connection_limit: Option<u32>,
    /// What a password is checked against; never the password.
    pub verifier: Option<String>,
    /// When the password expires, in microseconds since the Unix epoch.
    pub valid_until: Option<i64>,
    /// The roles that it is a direct member of.
    pub memberships: Vec<Membership>,
    /// ALTER ROLE … SET
    pub settings: StoredSettings,
    /// ALTER ROLE … IN DATABASE … SET
    pub database_settings: StoredSettings,
    /// ALTER DEFAULT PRIVILEGES FOR ROLE
    pub default_acls: Vec<DefaultAcl>,
}

/// That a role is a member of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Membership {
    pub group: RoleId,
    pub grantor: RoleId,
    pub options: MembershipOptions,
}

/// What a member may do. The default is that of a GRANT without options.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct MembershipOptions {
    /// WITH ADMIN OPTION
    pub is_admin: bool,
    /// WITH INHERIT. `None`: the member's attribute INHERIT decides, as in PostgreSQL 15.
    pub inherit: Option<bool>,
    /// WITH SET FALSE
    pub refuses_set: bool,
}

impl MembershipOptions {
    /// The member may grant the role, but neither use its privileges nor become it.
    pub const ADMIN_ONLY: Self = Self { is_admin: true, inherit: Some(false), refuses_set: true };

    /// Whether the member has the group's privileges without SET ROLE.
    pub fn inherits(self, member: &Role) -> bool {
        self.inherit.unwrap_or(member.has(Attribute::Inherit))
    }

    /// Whether a GRANT without INHERIT and SET would give the member more.
    pub fn is_restricted(self, member: &Role) -> bool {
        self.refuses_set || member.has(Attribute::Inherit) && !self.inherits(member)
    }

    pub fn needs_format_12(self) -> bool {
        self.inherit.is_some() || self.refuses_set
    }
}

/// What is granted on the objects that a role will make.
#[derive(Clone, Debug, PartialEq)]
pub struct DefaultAcl {
    /// In this schema, beside what holds everywhere; `None`: everywhere, in place of [`Acl::initial`].
    pub schema: Option<u32>,
    pub kind: ObjectKind,
    pub acl: Acl,
}

impl Role {
    /// The stored setting that gives a role's CREATEROLE the rules of PostgreSQL 16. It belongs to the role, and to no session or
    /// database, because a role can choose those.
    pub const CREATEROLE_NEEDS_ADMIN: &str = "orrery.createrole_needs_admin";

    /// One as CREATE ROLE makes it without options.
    pub fn new(id: RoleId, name: &str) -> Role {
        let attributes = Attribute::ALL.map(|it| it.0 == Attribute::Inherit);
        Role { id, name: name.to_owned(), attributes, ..Role::default() }
    }

    /// The roles that every database has, as they are until they are changed.
    pub fn all_predefined() -> &'static [Role] {
        &*PREDEFINED
    }

    /// One of [`Role::all_predefined`].
    pub fn predefined(id: RoleId) -> Option<&'static Role> {
        PREDEFINED.iter().find(|it| it.id == id)
    }

    /// Without what holds in one database only.
    pub fn of_all_databases(&self) -> Role {
        Role { database_settings: Vec::new(), default_acls: Vec::new(), ..self.clone() }
    }

    /// With other ids for itself and in its memberships.
    pub fn renumbered(mut self, new: impl Fn(RoleId) -> RoleId) -> Role {
        self.id = new(self.id);
        self.memberships.iter_mut().for_each(|it| (it.group, it.grantor) = (new(it.group), new(it.grantor)));
        self
    }

    /// Whether releases before format 12 would misread its row.
    pub fn needs_format_12(&self) -> bool {
        let is_new = |membership: &Membership| {
            membership.group.needs_format_12() || membership.options.needs_format_12()
        };
        self.id.needs_format_12()
            || self.createrole_needs_admin()
            || self.memberships.iter().any(is_new)
            || self.default_acls.iter().any(|default| default.acl.needs_format_12())
    }

    pub fn has(&self, attribute: Attribute) -> bool {
        self.attributes[attribute as usize]
    }

    /// See [`Role::CREATEROLE_NEEDS_ADMIN`].
    pub fn createrole_needs_admin(&self) -> bool {
        self.settings.iter().any(|(name, value)| name == Self::CREATEROLE_NEEDS_ADMIN && value == "on")
    }

    /// `None` removes the setting.
    pub fn set_createrole_needs_admin(&mut self, is_on: Option<bool>) {
        self.settings.retain(|(name, _)| name != Self::CREATEROLE_NEEDS_ADMIN);
        let value = is_on.map(|is_on| if is_on { "on" } else { "off" });
        self.settings.extend(value.map(|value| (Self::CREATEROLE_NEEDS_ADMIN.to_owned(), value.to_owned())));
    }

    /// What ALTER DEFAULT PRIVILEGES has made of [`DefaultAcl::acl`].
    pub fn default_acl(&self, schema: Option<u32>, kind: ObjectKind) -> Acl {
        match self.default_acls.iter().find(|it| (it.schema, it.kind) == (schema, kind)) {
            Some(found) => found.acl.clone(),
            None if schema.is_some() => Acl::default(),
            None => Acl::initial(kind, self.id),
        }
    }
}

static PREDEFINED: LazyLock<[Role; 17]> = LazyLock::new(|| {
    let statistics = Membership {
        group: RoleId::READ_ALL_STATS,
        grantor: RoleId::BUILT_IN,
        options: MembershipOptions::default(),
    };
    [
        Role { attributes: [true; 7], ..Role::new(RoleId::BUILT_IN, ROLE_NAME) },
        Role::new(RoleId::DATABASE_OWNER, "pg_database_owner"),
        Role::new(RoleId::READ_ALL_DATA, "pg_read_all_data"),
        Role::new(RoleId::WRITE_ALL_DATA, "pg_write_all_data"),
        Role::new(RoleId::READ_ALL_STATS, "pg_read_all_stats"),
        Role { memberships: vec![statistics], ..Role::new(RoleId::MONITOR, "pg_monitor") },
        Role::new(RoleId::SIGNAL_BACKEND, "pg_signal_backend"),
        Role::new(RoleId::MAINTAIN, "pg_maintain"),
        // The rest give no rights here. They exist so that dumps can grant them.
        Role::new(RoleId(18), "pg_checkpoint"),
        Role::new(RoleId(19), "pg_create_subscription"),
        Role::new(RoleId(20), "pg_execute_server_program"),
        Role::new(RoleId(21), "pg_read_all_settings"),
        Role::new(RoleId(22), "pg_read_server_files"),
        Role::new(RoleId(23), "pg_signal_autovacuum_worker"),
        Role::new(RoleId(24), "pg_stat_scan_tables"),
        Role::new(RoleId(25), "pg_use_reserved_connections"),
        Role::new(RoleId(26), "pg_write_server_files"),
    ]
});

/// 42704
pub fn no_role(name: &str) -> Error {
    Error::new(SqlState::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"))
}

/// 2BP01, for DROP ROLE.
pub fn has_dependents(name: &str, lines: &[String]) -> Error {
    let message = format!("role \"{name}\" cannot be dropped because some objects depend on it");
    Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).with_detail(lines.join("\n"))
}

impl Access {
    /// All roles, the predefined ones among them.
    pub fn all_roles(&self) -> impl Iterator<Item = &Role> {
        let unchanged = PREDEFINED.iter().filter(|it| !self.roles.contains_key(&it.id));
        unchanged.chain(self.roles.values().map(|it| &**it))
    }

    pub fn role(&self, id: RoleId) -> Option<&Role> {
        self.roles.get(&id).map(|it| &**it).or_else(|| Role::predefined(id))
    }

    pub fn role_named(&self, name: &str) -> Option<&Role> {
        self.all_roles().find(|it| it.name == name)
    }

    /// A role's name; empty for PUBLIC, and for one that is gone.
    pub fn name_of(&self, id: RoleId) -> &str {
        self.role(id).map_or("", |it| &it.name)
    }

    /// The name of an object's owner.
    pub fn owner_name(&self, object: u32) -> &str {
        self.name_of(self.of(object).owner)
    }

    /// Changes a role, if it is there.
    pub fn update_role(&mut self, id: RoleId, change: impl FnOnce(&mut Role)) {
        let Some(mut role) = self.role(id).cloned() else { return };
        change(&mut role);
        if PREDEFINED.contains(&role) {
            self.roles.remove(&id);
        } else {
            self.roles.insert(id, Arc::new(role));
        }
    }

    /// Changes all roles that are stored.
    pub fn update_roles(&mut self, change: impl Fn(&mut Role)) {
        self.roles.clone().keys().for_each(|id| self.update_role(*id, &change));
    }

    pub fn is_superuser(&self, role: RoleId) -> bool {
        self.may(role, Attribute::Superuser)
    }

    /// Whether a role has an attribute, or is a superuser and needs none.
    pub fn may(&self, role: RoleId, attribute: Attribute) -> bool {
        role == RoleId::BUILT_IN
            || self.role(role).is_some_and(|it| it.has(attribute) || it.has(Attribute::Superuser))
    }

    /// The roles whose privileges a role has without SET ROLE: itself first, PUBLIC last.
    pub fn inherited(&self, role: RoleId) -> Vec<RoleId> {
        let mut all = self.reached(role, MembershipOptions::inherits);
        all.push(RoleId::PUBLIC);
        all
    }

    /// A role, and those that it is a member of, directly or not.
    pub fn groups(&self, role: RoleId) -> Vec<RoleId> {
        self.reached(role, |_, _| true)
    }

    /// A role, and those that its memberships let it become.
    pub fn settable(&self, role: RoleId) -> Vec<RoleId> {
        self.reached(role, |options, _| !options.refuses_set)
    }

    /// Whether a role has the privileges of another.
    pub fn inherits(&self, role: RoleId, group: RoleId) -> bool {
        self.is_superuser(role) || self.inherited(role).contains(&group)
    }

    /// Whether a role may become another.
    pub fn can_set_role(&self, role: RoleId, group: RoleId) -> bool {
        self.is_superuser(role) || self.settable(role).contains(&group)
    }

    /// Whether a role has CREATEROLE over all roles, as in PostgreSQL 15.
    pub fn manages_all_roles(&self, role: RoleId) -> bool {
        self.is_superuser(role)
            || self
                .role(role)
                .is_some_and(|role| role.has(Attribute::CreateRole) && !role.createrole_needs_admin())
    }

    /// Whether a role's CREATEROLE reaches another role. The caller must still protect superusers.
    pub fn manages(&self, role: RoleId, other: RoleId) -> bool {
        self.manages_all_roles(role)
            || self.may(role, Attribute::CreateRole) && self.has_admin_among(&self.groups(role), other)
    }

    /// Whether a role may grant and revoke another. A group's ADMIN option does not pass through a membership WITH INHERIT FALSE.
    pub fn may_grant(&self, role: RoleId, group: RoleId) -> bool {
        self.manages_all_roles(role)
            || self.has_admin_among(&self.reached(role, |options, _| options.inherit != Some(false)), group)
    }

    fn has_admin_among(&self, roles: &[RoleId], group: RoleId) -> bool {
        let mut memberships = roles.iter().filter_map(|id| self.role(*id)).flat_map(|role| &role.memberships);
        memberships.any(|membership| membership.group == group && membership.options.is_admin)
    }

    fn reached(&self, role: RoleId, goes_on: fn(MembershipOptions, &Role) -> bool) -> Vec<RoleId> {
        let (mut all, mut seen, mut next) = (vec![role], std::collections::BTreeSet::new(), 0);
        while let Some(&id) = all.get(next) {
            next += 1;
            let Some(role) = self.role(id) else { continue };
            let owns_database = id == self.of(DATABASE).owner;
            let implied = (owns_database && goes_on(MembershipOptions::default(), role))
                .then_some(RoleId::DATABASE_OWNER);
            let followed = role.memberships.iter().filter(|membership| goes_on(membership.options, role));
            for group in followed.map(|membership| membership.group).chain(implied) {
                if group != all[0] && seen.insert(group) {
                    all.push(group);
                }
            }
        }
        all
    }
}
