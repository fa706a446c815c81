//! CREATE, ALTER and DROP ROLE, memberships, and the settings of roles and of the database.

use crate::bind::access::Edit;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::scram;
use orrery_parse::ast::{
    AccessStatement, DatabaseOption, Granting, MembershipOption, Name, RoleName, RoleOption, StoredSetting,
};
use orrery_types::catalog::access::{
    Attribute, DATABASE, DatabaseFlags, Membership, MembershipOptions, PostgresVersion, Role, RoleId,
    SUPERUSER_SETTINGS, StoredSettings,
};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, text};
use std::sync::Arc;

impl Edit<'_> {
    /// Errors: 42501, 42710, 42939.
    pub(super) fn create_role(&mut self, name: &Name, options: &[RoleOption]) -> Result<()> {
        if options.iter().any(|it| matches!(it, RoleOption::Attribute(it, true) if is_privileged(*it))) {
            self.catalog.require_superuser("create superusers, replication or bypassrls users")?;
        }
        self.require_createrole("create role")?;
        self.check_new_role(name)?;
        let id = match &self.catalog.access.served {
            // While it is only bound, any id that no role has will do.
            Some(_) if self.random.is_none() => RoleId(u32::MAX),
            Some(served) => served.server.new_key()?,
            None => RoleId(self.new_id()),
        };
        self.access.roles.insert(id, Arc::new(Role::new(id, &name.text)));
        if self.has_limited_createrole() {
            let membership =
                Membership { group: id, grantor: RoleId::BUILT_IN, options: MembershipOptions::ADMIN_ONLY };
            self.set_membership(self.user, id, Some(membership));
        }
        options.iter().try_for_each(|option| self.set_option(id, option))
    }

    /// Errors: 42501, 42704, 42939.
    pub(super) fn alter_role(&mut self, name: &RoleName, options: &[RoleOption]) -> Result<()> {
        let id = self.changeable(name)?;
        let is_special = |it: &RoleOption| matches!(it, RoleOption::Attribute(it, _) if is_privileged(*it));
        if self.access.may(id, Attribute::Replication) || options.iter().any(is_special) {
            self.catalog
                .require_superuser("alter superuser or replication roles, or change such attributes")?;
        }
        if id != self.user || !matches!(options, [RoleOption::Password(_)]) {
            self.require_power_over(id, "alter")?;
        }
        options.iter().try_for_each(|option| self.set_option(id, option))
    }

    /// Errors: 42501, 42704, 42710, 42939; 0A000 for the session's own roles.
    pub(super) fn rename_role(&mut self, name: &Name, to: &Name) -> Result<()> {
        let id = self.changeable(&RoleName::Named(name.clone()))?;
        if let Some(what) = self.use_of(id).or((id == RoleId::BUILT_IN).then_some("the built-in superuser")) {
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, format!("{what} cannot be renamed")));
        }
        self.check_new_role(to)?;
        self.require_power_over(id, "rename")?;
        self.access.update_role(id, |role| role.name.clone_from(&to.text));
        Ok(())
    }

    /// Errors: 42501, 42704, 55006; 2BP01 while it owns something or has privileges.
    pub(super) fn drop_role(&mut self, name: &RoleName, if_exists: bool) -> Result<()> {
        self.require_createrole("drop role")?;
        if !matches!(name, RoleName::Named(_)) {
            return Err(Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                "cannot use special role specifier in DROP ROLE",
            ));
        }
        let id = match self.role(name) {
            Ok(id) => id,
            Err(error) => return self.skip_if(if_exists, error),
        };
        if let Some(what) = self.use_of(id) {
            return Err(Error::new(SqlState::OBJECT_IN_USE, format!("{what} cannot be dropped")));
        }
        self.require_power_over(id, "drop")?;
        self.refuse_dependents(id)?;
        self.access.roles.remove(&id);
        self.access.update_roles(|role| role.memberships.retain(|it| it.group != id));
        Ok(())
    }

    /// Errors: 42501, 42704.
    pub(super) fn merge_role(&mut self, name: &Name) -> Result<()> {
        self.catalog.require_superuser("merge roles")?;
        let id = self.role(&RoleName::Named(name.clone()))?;
        match self.access.warning_about(&name.text) {
            Some(_) => self.merged = Some(id),
            None => self.notices.push(format!("role \"{}\" is local in no database", name.text)),
        }
        Ok(())
    }

    /// Tells whoever changes a role that other roles of its name stay as they are.
    pub(super) fn warn_of_local_roles(&mut self, statement: &AccessStatement) {
        let access = &self.catalog.access;
        let shown = |role: &RoleName| match role {
            RoleName::Named(name) => name.text.clone(),
            other => self.role(other).map_or("", |it| access.name_of(it)).to_owned(),
        };
        let names: Vec<String> = match statement {
            AccessStatement::CreateRole(name, _) | AccessStatement::RenameRole(name, _) => {
                vec![name.text.clone()]
            }
            AccessStatement::AlterRole(role, _)
            | AccessStatement::Set(StoredSetting { role: Some(role), .. }) => {
                vec![shown(role)]
            }
            AccessStatement::DropRoles { names, .. } => names.iter().map(shown).collect(),
            AccessStatement::Membership(groups, it) => groups.iter().chain(&it.grantees).map(shown).collect(),
            _ => return,
        };
        let warnings = names.iter().filter_map(|it| access.warning_about(it));
        self.notices.extend(warnings.map(|it| format!("{}{it}", orrery_base::WARNING_PREFIX)));
    }

    /// Errors: 3D000, 42501, 22023; 55000 while a cluster has older nodes.
    pub(super) fn alter_database(&mut self, name: &Name, options: &[DatabaseOption]) -> Result<()> {
        let id = self.catalog.database_id(&name.text)?;
        self.catalog.require_owner(id)?;
        let mut flags = self.access.of(id).database;
        options.iter().for_each(|it| it.apply(&mut flags));
        if id == DATABASE && flags.refuses_connections {
            let message = "cannot disallow connections for current database";
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        if self.random.is_some() && flags != DatabaseFlags::default() {
            self.catalog.format.require_v4("ALTER DATABASE with options")?;
        }
        self.access.update(id, |it| it.database = flags);
        Ok(())
    }

    /// GRANT and REVOKE of roles. Errors: 42501, 42704; 0LP01 for a circle.
    pub(super) fn memberships(&mut self, groups: &[RoleName], granting: &Granting) -> Result<()> {
        let grantor = granting.granted_by.as_ref().map_or(Ok(self.user), |it| self.role(it))?;
        if grantor != self.user && !granting.is_revoke {
            self.catalog.require_superuser("set grantor")?;
        }
        for group in self.roles(groups)? {
            for member in self.roles(&granting.grantees)? {
                match granting.is_revoke {
                    true => self.leave(member, group, &granting.membership)?,
                    false => self.join(member, group, grantor, &granting.membership)?,
                }
            }
        }
        Ok(())
    }

    /// Errors: 42501, 42704, 3D000. Whether there is such a setting, the engine knows.
    pub(super) fn store_setting(&mut self, setting: &StoredSetting) -> Result<()> {
        let StoredSetting { role, database, name, value } = setting;
        if name.as_deref() == Some(Role::CREATEROLE_NEEDS_ADMIN) {
            return self.store_createrole_rule(setting);
        }
        let database = database.as_ref().map(|it| self.catalog.database_id(&it.text)).transpose()?;
        name.iter().try_for_each(|it| self.catalog.require_setting(it))?;
        // Policies read settings of the program's own, which a role's sessions must not get unasked.
        if name.as_ref().is_some_and(|it| it.contains('.') && !it.starts_with("orrery.")) {
            self.catalog.require_superuser("store a custom parameter")?;
        }
        let keeps_custom = !self.access.is_superuser(self.user);
        let change = |all: &mut StoredSettings| match (name, value) {
            (None, _) => all.retain(|(known, _)| {
                known == Role::CREATEROLE_NEEDS_ADMIN
                    || keeps_custom && (known.contains('.') || SUPERUSER_SETTINGS.contains(&known.as_str()))
            }),
            (Some(name), None) => all.retain(|it| it.0 != *name),
            (Some(name), Some(value)) => match all.iter_mut().find(|it| it.0 == *name) {
                Some(known) => known.1.clone_from(value),
                None => all.push((name.clone(), value.clone())),
            },
        };
        let Some(role) = role else {
            match database {
                Some(database) => self.catalog.require_owner(database)?,
                None => self.catalog.require_superuser("alter settings globally")?,
            }
            self.access.update(database.unwrap_or(DATABASE), |it| change(&mut it.settings));
            return Ok(());
        };
        let id = self.changeable(role)?;
        if id != self.user {
            self.require_power_over(id, "alter")?;
        }
        if let Some((key, other)) = database.and_then(|it| Some((it, self.access.other_databases.get(&it)?)))
        {
            let mut other = other.clone();
            let settings = &mut Arc::make_mut(&mut other).role_settings;
            change(settings.entry(id).or_default());
            settings.retain(|_, it| !it.is_empty());
            self.access.other_databases.insert(key, other);
            return Ok(());
        }
        self.access.update_role(id, |it| {
            change(if database.is_some() { &mut it.database_settings } else { &mut it.settings })
        });
        Ok(())
    }

    /// Errors: 42501, 42704, 22023.
    fn store_createrole_rule(&mut self, setting: &StoredSetting) -> Result<()> {
        let name = Role::CREATEROLE_NEEDS_ADMIN;
        self.catalog.require_superuser(&format!("change {name}"))?;
        let invalid = |why: &str| Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{name} {why}"));
        let StoredSetting { role: Some(role), database: None, value, .. } = setting else {
            return Err(invalid("is set with ALTER ROLE, for all databases"));
        };
        let parse = |value: &str| text::parse_bool(value).ok_or_else(|| invalid("requires a Boolean value"));
        let is_on = value.as_deref().map(parse).transpose()?;
        let id = self.changeable(role)?;
        self.access.update_role(id, |role| role.set_createrole_needs_admin(is_on));
        Ok(())
    }

    fn set_option(&mut self, id: RoleId, option: &RoleOption) -> Result<()> {
        let grantor = self.user;
        match option {
            RoleOption::Attribute(Attribute::Superuser, false) if id == RoleId::BUILT_IN => {
                return Err(Error::denied("the built-in superuser must stay one"));
            }
            RoleOption::Attribute(Attribute::CreateDb, true)
                if self.has_limited_createrole() && !self.access.may(self.user, Attribute::CreateDb) =>
            {
                return Err(Error::denied("only roles with CREATEDB may give that attribute"));
            }
            // A limited role must not get around its limit by way of another role.
            RoleOption::Attribute(Attribute::CreateRole, true)
                if self.has_limited_createrole()
                    || self.catalog.viewer.postgres_version >= PostgresVersion::V18 =>
            {
                self.access.update_role(id, |role| {
                    if !role.has(Attribute::CreateRole) {
                        role.attributes[Attribute::CreateRole as usize] = true;
                        role.set_createrole_needs_admin(Some(true));
                    }
                })
            }
            RoleOption::Attribute(attribute, is_on) => {
                self.access.update_role(id, |it| it.attributes[*attribute as usize] = *is_on)
            }
            RoleOption::ConnectionLimit(limit) if !(-1..=i64::from(i32::MAX)).contains(limit) => {
                return Err(Error::new(
                    SqlState::INVALID_PARAMETER_VALUE,
                    format!("invalid connection limit: {limit}"),
                ));
            }
            RoleOption::ConnectionLimit(limit) => {
                self.access.update_role(id, |it| it.connection_limit = u32::try_from(*limit).ok())
            }
            RoleOption::Password(password) => {
                if password.as_deref() == Some("") {
                    self.notices.push("empty string is not a valid password, clearing password".to_owned());
                }
                let given = password.as_deref().filter(|it| !it.is_empty()).zip(self.random);
                let verifier =
                    given.map(|(password, random)| scram::stored_password(password, random)).transpose()?;
                self.access.update_role(id, |it| it.verifier = verifier);
            }
            RoleOption::ValidUntil(timestamp) => {
                let Datum::Timestamptz(micros) =
                    text::parse_with(timestamp, SqlType::Timestamptz, self.format)?
                else {
                    return Err(Error::internal("a timestamp of another type"));
                };
                self.access.update_role(id, |it| it.valid_until = Some(micros));
            }
            RoleOption::Groups(groups) => {
                for group in self.roles(groups)? {
                    self.join(id, group, grantor, &[])?;
                }
            }
            RoleOption::Members(members) | RoleOption::Admins(members) => {
                let admin =
                    matches!(option, RoleOption::Admins(_)).then_some((MembershipOption::Admin, true));
                for member in self.roles(members)? {
                    self.join(member, id, grantor, admin.as_slice())?;
                }
            }
        }
        Ok(())
    }

    fn join(
        &mut self,
        member: RoleId,
        group: RoleId,
        grantor: RoleId,
        said: &[(MembershipOption, bool)],
    ) -> Result<()> {
        self.require_admin(group)?;
        let role = self.access.role(member).ok_or_else(|| Error::internal("a member that is no role"))?;
        let group_name = self.access.name_of(group);
        let refuse = |message: &str| Err(Error::new(SqlState::INVALID_GRANT_OPERATION, message));
        if [member, group].contains(&RoleId::DATABASE_OWNER) {
            return refuse("role \"pg_database_owner\" cannot have explicit members, nor be a member");
        }
        if self.access.groups(group).contains(&member) {
            return refuse(&format!("role \"{group_name}\" is a member of role \"{}\"", role.name));
        }
        // PostgreSQL records what any superuser grants under one grantor.
        let is_grantor = |other: RoleId| {
            other == grantor || self.access.is_superuser(other) && self.access.is_superuser(grantor)
        };
        let known = self.membership(member, group);
        let new = with_options(MembershipOptions::default(), said);
        let options = match known {
            None => new,
            Some(known) if is_grantor(known.grantor) => with_options(known.options, said),
            // There, the grants of several grantors stand side by side, and the member has what any of them gives.
            Some(Membership { options: old, .. }) => MembershipOptions {
                is_admin: old.is_admin || new.is_admin,
                inherit: if old.inherits(role) { old.inherit } else { new.inherit },
                refuses_set: old.refuses_set && new.refuses_set,
            },
        };
        if known.is_some_and(|known| known.options == options) {
            self.notices.push(format!("role \"{}\" is already a member of role \"{group_name}\"", role.name));
        } else {
            self.set_membership(member, group, Some(Membership { group, grantor, options }));
        }
        Ok(())
    }

    fn leave(&mut self, member: RoleId, group: RoleId, said: &[(MembershipOption, bool)]) -> Result<()> {
        self.require_admin(group)?;
        match self.membership(member, group) {
            // A creator takes back only what it has granted itself, and stays the role's administrator.
            Some(known)
                if member == self.user
                    && known.options.is_admin
                    && said.is_empty()
                    && self.has_limited_createrole() =>
            {
                self.set_membership(
                    member,
                    group,
                    Some(Membership { options: MembershipOptions::ADMIN_ONLY, ..known }),
                )
            }
            Some(known) => self.set_membership(
                member,
                group,
                (!said.is_empty())
                    .then(|| Membership { options: with_options(known.options, said), ..known }),
            ),
            None => {
                let (own, group) = (self.access.name_of(member), self.access.name_of(group));
                self.notices.push(format!("role \"{own}\" is not a member of role \"{group}\""));
            }
        }
        Ok(())
    }

    fn membership(&self, member: RoleId, group: RoleId) -> Option<Membership> {
        self.access.role(member)?.memberships.iter().find(|it| it.group == group).copied()
    }

    fn set_membership(&mut self, member: RoleId, group: RoleId, new: Option<Membership>) {
        self.access.update_role(member, |role| {
            role.memberships.retain(|it| it.group != group);
            role.memberships.extend(new);
        });
    }

    fn require_admin(&self, group: RoleId) -> Result<()> {
        if self.access.is_superuser(group) {
            return self.catalog.require_superuser("alter superusers");
        }
        let is_new = self.catalog.access.role(group).is_none();
        if is_new || self.catalog.access.may_grant(self.user, group) {
            return Ok(());
        }
        Err(Error::denied(format!("must have admin option on role \"{}\"", self.access.name_of(group))))
    }

    fn require_createrole(&self, action: &str) -> Result<()> {
        match self.access.may(self.user, Attribute::CreateRole) {
            true => Ok(()),
            false => Err(Error::denied(format!("permission denied to {action}"))),
        }
    }

    /// See [`Role::CREATEROLE_NEEDS_ADMIN`].
    fn has_limited_createrole(&self) -> bool {
        let access = &self.catalog.access;
        access.may(self.user, Attribute::CreateRole) && !access.manages_all_roles(self.user)
    }

    fn require_power_over(&self, role: RoleId, verb: &str) -> Result<()> {
        match self.access.is_superuser(role) {
            true => self.catalog.require_superuser(&format!("{verb} superusers")),
            false if self.catalog.access.manages(self.user, role) => Ok(()),
            false => Err(Error::denied(format!("permission denied to {verb} role"))),
        }
    }

    /// What a role is to the session, if anything.
    fn use_of(&self, role: RoleId) -> Option<&'static str> {
        let uses = [(self.user, "current user"), (self.catalog.viewer.session, "session user")];
        uses.iter().find(|it| it.0 == role).map(|it| it.1)
    }

    fn changeable(&self, name: &RoleName) -> Result<RoleId> {
        let id = self.role(name)?;
        refuse_reserved(self.access.name_of(id)).map(|()| id)
    }

    fn check_new_role(&self, name: &Name) -> Result<()> {
        refuse_reserved(&name.text)?;
        match self.access.role_named(&name.text) {
            Some(_) => {
                Err(Error::new(SqlState::DUPLICATE_OBJECT, format!("role \"{}\" already exists", name.text)))
            }
            None => Ok(()),
        }
    }
}

fn with_options(mut options: MembershipOptions, said: &[(MembershipOption, bool)]) -> MembershipOptions {
    for &(option, is_on) in said {
        match option {
            MembershipOption::Admin => options.is_admin = is_on,
            MembershipOption::Inherit => options.inherit = Some(is_on),
            MembershipOption::Set => options.refuses_set = !is_on,
        }
    }
    options
}

/// Whether only superusers give and take it.
fn is_privileged(attribute: Attribute) -> bool {
    matches!(attribute, Attribute::Superuser | Attribute::Replication | Attribute::BypassRls)
}

fn refuse_reserved(name: &str) -> Result<()> {
    if !name.starts_with("pg_") {
        return Ok(());
    }
    Err(Error::new(SqlState::RESERVED_NAME, format!("role name \"{name}\" is reserved"))
        .with_detail("Role names starting with \"pg_\" are reserved."))
}
