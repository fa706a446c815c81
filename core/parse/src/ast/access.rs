//! The syntax tree of statements about roles, owners, privileges and policies.

use super::{Expr, FunctionName, Name};
use orrery_types::catalog::SearchPath;
use orrery_types::catalog::access::{Attribute, DatabaseFlags, ObjectKind, Privileges};

/// A statement about who may do what.
#[derive(Clone, Debug)]
pub enum AccessStatement {
    CreateRole(Name, Vec<RoleOption>),
    AlterRole(RoleName, Vec<RoleOption>),
    RenameRole(Name, Name),
    /// ALTER ROLE … MERGE
    MergeRole(Name),
    /// ALTER DATABASE with options.
    AlterDatabase(Name, Vec<DatabaseOption>),
    /// No text parses to this. It changes nothing, and so only brings a file's copies of its server's roles up to date.
    CopyRoles,
    DropRoles {
        names: Vec<RoleName>,
        if_exists: bool,
    },
    /// ALTER ROLE or ALTER DATABASE, with SET or RESET.
    Set(StoredSetting),
    /// GRANT and REVOKE of roles.
    Membership(Vec<RoleName>, Granting),
    /// GRANT and REVOKE of privileges.
    Privileges(Vec<PrivilegeName>, Objects, Granting),
    DefaultPrivileges(DefaultPrivileges),
    /// ALTER … OWNER TO, but for ALTER TABLE.
    Owner {
        tag: &'static str,
        object: Objects,
        if_exists: bool,
        to: RoleName,
    },
    ReassignOwned(Vec<RoleName>, RoleName),
    DropOwned {
        roles: Vec<RoleName>,
        cascade: bool,
    },
    Policy {
        name: Name,
        table: Name,
        change: Box<PolicyChange>,
    },
    /// A trigger is stored and changed as a policy is.
    Trigger {
        name: Name,
        table: Name,
        change: super::TriggerChange,
    },
    Rule {
        name: Name,
        table: Name,
        change: super::RuleChange,
    },
    Publication(super::PublicationStatement),
    /// Owners or privileges of a kind of object that there is none of here.
    Unsupported(String),
}

impl AccessStatement {
    /// PostgreSQL's command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            Self::CreateRole(..) => "CREATE ROLE",
            Self::Set(StoredSetting { role: None, database: Some(_), .. }) | Self::AlterDatabase(..) => {
                "ALTER DATABASE"
            }
            Self::AlterRole(..) | Self::RenameRole(..) | Self::MergeRole(_) | Self::Set(_) => "ALTER ROLE",
            Self::DropRoles { .. } => "DROP ROLE",
            Self::Membership(_, Granting { is_revoke: true, .. }) => "REVOKE ROLE",
            Self::Membership(..) => "GRANT ROLE",
            Self::Privileges(.., Granting { is_revoke: true, .. }) => "REVOKE",
            Self::Privileges(..) => "GRANT",
            Self::DefaultPrivileges(_) => "ALTER DEFAULT PRIVILEGES",
            Self::Owner { tag, .. } => tag,
            Self::ReassignOwned(..) => "REASSIGN OWNED",
            Self::DropOwned { .. } => "DROP OWNED",
            Self::Publication(it) => it.tag(),
            Self::Trigger { change, .. } => change.tag(),
            Self::Rule { change, .. } => change.tag(),
            Self::Policy { change, .. } => match **change {
                PolicyChange::Create { .. } => "CREATE POLICY",
                PolicyChange::Alter(_) | PolicyChange::Rename(_) => "ALTER POLICY",
                PolicyChange::Drop { .. } => "DROP POLICY",
            },
            Self::Unsupported(_) | Self::CopyRoles => "",
        }
    }
}

/// A role as it is written.
#[derive(Clone, Debug)]
pub enum RoleName {
    Named(Name),
    Public,
    CurrentUser,
    SessionUser,
}

/// An option of CREATE ROLE and ALTER ROLE.
#[derive(Clone, Debug)]
pub enum RoleOption {
    Attribute(Attribute, bool),
    ConnectionLimit(i64),
    Password(Option<String>),
    ValidUntil(String),
    /// IN ROLE
    Groups(Vec<RoleName>),
    /// ROLE
    Members(Vec<RoleName>),
    /// ADMIN
    Admins(Vec<RoleName>),
}

/// An option of CREATE DATABASE and ALTER DATABASE.
#[derive(Clone, Copy, Debug)]
pub enum DatabaseOption {
    ConnectionLimit(Option<u32>),
    AllowConnections(bool),
    IsTemplate(bool),
}

impl DatabaseOption {
    pub fn apply(self, flags: &mut DatabaseFlags) {
        match self {
            Self::ConnectionLimit(limit) => flags.connection_limit = limit,
            Self::AllowConnections(allows) => flags.refuses_connections = !allows,
            Self::IsTemplate(is_template) => flags.is_template = is_template,
        }
    }
}

/// A setting for the sessions to come.
#[derive(Clone, Debug)]
pub struct StoredSetting {
    /// `None`: those of all roles.
    pub role: Option<RoleName>,
    pub database: Option<Name>,
    /// `None`: RESET ALL.
    pub name: Option<String>,
    /// `None`: RESET.
    pub value: Option<String>,
}

/// What all kinds of GRANT and REVOKE say.
#[derive(Clone, Debug, Default)]
pub struct Granting {
    pub is_revoke: bool,
    pub grantees: Vec<RoleName>,
    /// WITH GRANT OPTION, or GRANT OPTION FOR.
    pub option: bool,
    /// Of roles: the options after WITH. REVOKE … OPTION FOR makes one false.
    pub membership: Vec<(MembershipOption, bool)>,
    pub granted_by: Option<RoleName>,
    pub cascade: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum MembershipOption {
    Admin,
    Inherit,
    Set,
}

/// A privilege as it is written.
#[derive(Clone, Debug)]
pub struct PrivilegeName {
    /// `None`: ALL.
    pub name: Option<Name>,
    pub columns: Vec<Name>,
}

/// What a statement is about.
#[derive(Clone, Debug)]
pub enum Objects {
    Publication(Name),
    Text(orrery_types::catalog::text_objects::TextKind, Name),
    Named(ObjectKind, Vec<Name>),
    Functions(Vec<FunctionName>),
    /// ALL … IN SCHEMA; `procedure` as [`FunctionName::procedure`].
    InSchemas {
        kind: ObjectKind,
        procedure: Option<bool>,
        schemas: Vec<Name>,
    },
}

/// ALTER DEFAULT PRIVILEGES
#[derive(Clone, Debug)]
pub struct DefaultPrivileges {
    pub roles: Vec<RoleName>,
    pub schemas: Vec<Name>,
    pub privileges: Vec<PrivilegeName>,
    pub kind: ObjectKind,
    pub granting: Granting,
}

/// What becomes of a policy.
#[derive(Clone, Debug)]
pub enum PolicyChange {
    Create { is_permissive: bool, command: Option<Privileges>, clauses: PolicyClauses },
    Alter(PolicyClauses),
    Rename(Name),
    Drop { if_exists: bool },
}

/// TO, USING and WITH CHECK, as far as they were said; conditions as texts and trees.
#[derive(Clone, Debug)]
pub struct PolicyClauses {
    pub roles: Option<Vec<RoleName>>,
    pub using: Option<(String, Expr)>,
    pub check: Option<(String, Expr)>,
}

/// The actions of ALTER TABLE that are about access.
#[derive(Clone, Debug)]
pub enum TableAccess {
    Owner(RoleName),
    RowSecurity(bool),
    ForceRowSecurity(bool),
}

/// `security_invoker` and `security_barrier`, as far as they were said.
#[derive(Clone, Copy, Debug, Default)]
pub struct ViewSecurity {
    pub invoker: Option<bool>,
    pub barrier: Option<bool>,
}

/// SECURITY DEFINER and `SET search_path`, as far as they were said.
#[derive(Clone, Debug, Default)]
pub struct FunctionSecurity {
    pub definer: Option<bool>,
    /// `Some(None)`: RESET.
    pub path: Option<Option<SearchPath>>,
}
