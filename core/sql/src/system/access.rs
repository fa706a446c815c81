//! Roles, privileges and policies as relations of `pg_catalog`. An `aclitem` is a text here.

use super::{
    BOOL, CatalogView, INT4, NAME, OID, OIDS, TEXT, TEXTS, int4, oid, oids, opt_text, quoted, relations, text,
};
use crate::bind::print::{self, Style};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::CheckOption;
use orrery_types::catalog::access::{
    Acl, Grant, Membership, ObjectKind, Policy, PostgresVersion, Privileges, Role, RoleId, Security,
    StoredSettings,
};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, names};

type Rows = Vec<Vec<Datum>>;

const ROLE_COLUMNS: &[(&str, SqlType)] = &[
    ("oid", OID),
    ("rolname", NAME),
    ("rolsuper", BOOL),
    ("rolinherit", BOOL),
    ("rolcreaterole", BOOL),
    ("rolcreatedb", BOOL),
    ("rolcanlogin", BOOL),
    ("rolreplication", BOOL),
    ("rolbypassrls", BOOL),
    ("rolconnlimit", INT4),
    ("rolpassword", TEXT),
    ("rolvaliduntil", SqlType::Timestamptz),
    ("rolconfig", TEXTS),
];

/// The one relation that only superusers read.
pub const AUTHID: &str = "pg_authid";

pub(super) const VIEWS: &[CatalogView] = &[
    view(AUTHID, ROLE_COLUMNS, |catalog| roles(catalog, |it| opt_text(it.verifier.as_ref()))),
    view("pg_roles", ROLE_COLUMNS, |catalog| roles(catalog, |_| text("********"))),
    view(
        "pg_auth_members",
        &[
            ("roleid", OID),
            ("member", OID),
            ("grantor", OID),
            ("admin_option", BOOL),
            ("inherit_option", BOOL),
            ("set_option", BOOL),
            ("oid", OID),
        ],
        members,
    ),
    view("pg_db_role_setting", &[("setdatabase", OID), ("setrole", OID), ("setconfig", TEXTS)], settings),
    view(
        "pg_default_acl",
        &[
            ("oid", OID),
            ("defaclrole", OID),
            ("defaclnamespace", OID),
            ("defaclobjtype", TEXT),
            ("defaclacl", TEXTS),
        ],
        default_acls,
    ),
    view(
        "pg_policy",
        &[
            ("oid", OID),
            ("polname", NAME),
            ("polrelid", OID),
            ("polcmd", TEXT),
            ("polpermissive", BOOL),
            ("polroles", OIDS),
            ("polqual", TEXT),
            ("polwithcheck", TEXT),
        ],
        policies,
    ),
    // What `information_schema` makes its lists of privileges of.
    view(
        "grants",
        &[
            ("kind", TEXT),
            ("oid", OID),
            ("schema_name", NAME),
            ("object_name", NAME),
            ("column_name", NAME),
            ("grantor", NAME),
            ("grantee", NAME),
            ("privilege_type", TEXT),
            ("is_grantable", TEXT),
        ],
        grants,
    ),
];

const fn view(
    name: &'static str,
    columns: &'static [(&'static str, SqlType)],
    rows: fn(&Catalog) -> Rows,
) -> CatalogView {
    CatalogView { schema: "pg_catalog", name, columns, rows }
}

/// The numbers and names of all roles.
pub(super) fn role_names(catalog: &Catalog) -> impl Iterator<Item = (i64, String)> {
    catalog.access.all_roles().map(|it| (oids::role(it.id), it.name.clone()))
}

/// The number of an object's owner.
pub(super) fn owner(catalog: &Catalog, object: u32) -> Datum {
    oid(oids::role(catalog.access.of(object).owner))
}

/// What was granted on an object; NULL: the default.
pub(super) fn acl(catalog: &Catalog, object: u32) -> Datum {
    items(catalog, catalog.access.of(object).acl.as_ref())
}

/// The list of a table or a view as the session's version has it. `owner` has MAINTAIN without a grant.
pub(super) fn table_items(catalog: &Catalog, acl: Option<&Acl>, owner: Option<RoleId>) -> Datum {
    let Some(stored) = acl else { return Datum::Null };
    let mut shown = stored.clone();
    if catalog.viewer.postgres_version < PostgresVersion::V18 {
        stored
            .0
            .iter()
            .for_each(|grant| shown.remove(Grant::plain(grant.grantee, grant.grantor, Privileges::MAINTAIN)));
    } else if let Some(owner) = owner {
        shown.add(Grant::plain(owner, owner, Privileges::MAINTAIN));
    }
    items(catalog, Some(&shown))
}

/// An `aclitem[]`.
pub(super) fn items(catalog: &Catalog, acl: Option<&Acl>) -> Datum {
    let name = |role| match catalog.access.name_of(role) {
        plain if plain.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_') => plain.to_owned(),
        other => quoted(other),
    };
    let item = |grant: &Grant| {
        let marked =
            |it: Privileges| [it.letter()].into_iter().chain(grant.options.intersects(it).then_some('*'));
        let letters: String = grant.privileges.each().flat_map(marked).collect();
        text(format!("{}={letters}/{}", name(grant.grantee), name(grant.grantor)))
    };
    acl.map_or(Datum::Null, |acl| {
        Datum::Array(ArrayValue::of(SqlType::Text, acl.0.iter().map(item).collect()).into())
    })
}

/// A view's `reloptions`, a function's `proconfig`.
pub(super) fn options(security: &Security, check: Option<CheckOption>) -> Datum {
    let switches =
        [(security.is_barrier, "security_barrier=true"), (security.is_invoker, "security_invoker=true")];

    let check = check.map(|it| match it {
        CheckOption::Local => "check_option=local",
        CheckOption::Cascaded => "check_option=cascaded",
    });
    texts(switches.iter().filter(|it| it.0).map(|it| it.1).chain(check).map(str::to_owned))
}

/// `proconfig`
pub(super) fn function_settings(security: &Security, others: &[(String, String)]) -> Datum {
    let path = search_path(security).map(|it| format!("search_path={it}"));
    texts(path.into_iter().chain(others.iter().map(|(name, value)| format!("{name}={value}"))))
}

fn search_path(security: &Security) -> Option<String> {
    Some(security.path.as_ref()?.iter().map(|it| quoted(it)).collect::<Vec<_>>().join(", "))
}

/// Whether `information_schema` shows the current user a relation, or a column of it.
pub(super) fn is_shown(catalog: &Catalog, relation: u32, column: Option<usize>) -> bool {
    let (access, user) = (&catalog.access, catalog.viewer.current);
    let wanted = column.map_or(ObjectKind::Table.all(), |_| Privileges::OF_COLUMNS);
    access.owns(user, relation) || access.allows_column(user, relation, column, wanted)
}

/// An array; NULL in place of an empty one.
pub(super) fn texts(all: impl Iterator<Item = String>) -> Datum {
    let items: Vec<Datum> = all.map(text).collect();
    if items.is_empty() { Datum::Null } else { Datum::Array(ArrayValue::of(SqlType::Text, items).into()) }
}

fn config(settings: &StoredSettings) -> Datum {
    texts(settings.iter().map(|(name, value)| format!("{name}={value}")))
}

fn roles(catalog: &Catalog, password: fn(&Role) -> Datum) -> Rows {
    let row = |role: &Role| {
        let mut row = vec![oid(oids::role(role.id)), text(&role.name)];
        row.extend(role.attributes.map(Datum::Bool));
        row.extend([int4(role.connection_limit.map_or(-1, i64::from)), password(role)]);
        row.extend([role.valid_until.map_or(Datum::Null, Datum::Timestamptz), config(&role.settings)]);
        row
    };
    // Version 15 lists the further predefined roles only once something names them.
    let mut named = catalog.used_roles();
    for role in catalog.access.roles.values() {
        named.extend(role.memberships.iter().map(|membership| membership.group).chain([role.id]));
    }
    let lists_all = catalog.viewer.postgres_version >= PostgresVersion::V18;
    catalog
        .access
        .all_roles()
        .filter(|role| lists_all || !role.id.needs_format_12() || named.contains(&role.id))
        .map(row)
        .collect()
}

fn members(catalog: &Catalog) -> Rows {
    let mut rows = Vec::new();
    for member in catalog.access.all_roles() {
        for (place, membership) in member.memberships.iter().enumerate() {
            let options = membership.options;
            // pg_dumpall 15 would write it as a full membership.
            if catalog.viewer.postgres_version < PostgresVersion::V18 && options.is_restricted(member) {
                continue;
            }
            let roles = [membership.group, member.id, shown_grantor(catalog, membership)];
            let mut row = Vec::from(roles.map(|role| oid(oids::role(role))));
            row.extend([options.is_admin, options.inherits(member), !options.refuses_set].map(Datum::Bool));
            row.push(oid(oids::part(member.id.0, place)));
            rows.push(row);
        }
    }
    rows
}

/// pg_dumpall 18 fails unless a chain of ADMIN options leads from the built-in superuser to each grantor.
fn shown_grantor(catalog: &Catalog, membership: &Membership) -> RoleId {
    let access = &catalog.access;
    let mut held = access.role(membership.grantor).into_iter().flat_map(|grantor| &grantor.memberships);
    let is_admin = !access.is_superuser(membership.grantor)
        && held.any(|own| {
            own.group == membership.group && own.options.is_admin && access.is_superuser(own.grantor)
        });
    if is_admin || catalog.viewer.postgres_version < PostgresVersion::V18 {
        membership.grantor
    } else {
        RoleId::BUILT_IN
    }
}

fn settings(catalog: &Catalog) -> Rows {
    let of_roles = catalog
        .access
        .all_roles()
        .flat_map(|it| [(0, it.id, &it.settings), (oids::DATABASE, it.id, &it.database_settings)]);
    let in_others = catalog.access.other_databases.iter().flat_map(|(id, other)| {
        other.role_settings.iter().map(|(role, settings)| (oids::object(*id), *role, settings))
    });
    let of_databases = catalog
        .databases()
        .map(|(id, _)| (oids::object(id), RoleId::PUBLIC, &catalog.access.of(id).settings));
    let all = of_roles.chain(in_others).chain(of_databases);
    all.filter(|it| !it.2.is_empty()).map(|it| vec![oid(it.0), oid(oids::role(it.1)), config(it.2)]).collect()
}

fn default_acls(catalog: &Catalog) -> Rows {
    let mut rows = Vec::new();
    for role in catalog.access.all_roles() {
        for (place, it) in role.default_acls.iter().enumerate() {
            let numbers =
                [oids::part(role.id.0, place), oids::role(role.id), it.schema.map_or(0, oids::object)];
            let kind = text(["r", "S", "f", "T", "n", "d"][it.kind as usize]);
            let owner = (it.kind == ObjectKind::Table && it.schema.is_none()).then_some(role.id);
            rows.push(
                numbers
                    .into_iter()
                    .map(oid)
                    .chain([kind, table_items(catalog, Some(&it.acl), owner)])
                    .collect(),
            );
        }
    }
    rows
}

fn policies(catalog: &Catalog) -> Rows {
    let row = |(table, policy): (u32, &Policy)| {
        let shown = |it| Some(print::policy(catalog, catalog.table_by_id(table)?, it, Style::Catalog));
        let roles = policy.roles.iter().map(|it| oid(oids::role(*it))).collect();
        vec![
            oid(oids::of(policy.id)),
            text(&policy.name),
            oid(oids::of(table)),
            text(policy.command.map_or('*', Privileges::letter).to_string()),
            Datum::Bool(policy.is_permissive),
            Datum::Array(ArrayValue::of(SqlType::Int8, roles).into()),
            opt_text(policy.using.as_ref().and_then(shown)),
            opt_text(policy.check.as_ref().and_then(shown)),
        ]
    };
    catalog.access.policies().map(row).collect()
}

/// One row for each privilege that the current user has given or got.
fn grants(catalog: &Catalog) -> Rows {
    let (access, mut rows) = (&catalog.access, Vec::new());
    let is_own = |it: &&Grant| {
        [it.grantor, it.grantee].iter().any(|role| access.inherits(catalog.viewer.current, *role))
    };
    for object in catalog.grantable_objects().filter(|it| relations::is_seen(catalog, it.name)) {
        let security = access.of(object.id);
        let whole = security.acl_of(object.kind);
        let columns = catalog.columns_of(&object).into_iter();
        let columns =
            columns.filter_map(|(ordinal, name)| Some((Some(name), security.columns.get(&ordinal)?)));
        for (column, acl) in [(None, &whole)].into_iter().chain(columns) {
            for grant in acl.0.iter().filter(is_own) {
                // The standard does not know MAINTAIN.
                rows.extend((grant.privileges - Privileges::MAINTAIN).each().map(|it| {
                    vec![
                        text(object.word),
                        oid(oids::object(object.id)),
                        text(catalog.schema_name(object.name)),
                        text(names::last(object.name)),
                        opt_text(column),
                        text(access.name_of(grant.grantor)),
                        text(access.role(grant.grantee).map_or("PUBLIC", |it| &it.name)),
                        text(it.name()),
                        super::yes_no(grant.options.intersects(it) || access.owns(grant.grantee, object.id)),
                    ]
                }));
            }
        }
    }
    rows
}
