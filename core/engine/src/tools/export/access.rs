//! Owners, privileges and policies. They come last, so that until then the user who runs the script owns
//! everything and is refused nothing.

use super::roles::settings;
use super::syntax::text_object;
use super::syntax::{list, name, path};
use orrery_sql::bind::print::{self, Style};
use orrery_sql::system::type_text;
use orrery_types::catalog::access::{Access, Acl, DATABASE, Grant, Object, ObjectKind, Privileges, RoleId};
use orrery_types::catalog::{Catalog, Table, is_temporary};
use std::sync::Arc;

pub(super) fn statements(catalog: &Catalog) -> Vec<String> {
    let (access, mut all) = (&catalog.access, Vec::new());
    for object in catalog.objects().filter(|it| access.objects.contains_key(&it.id) && !is_temporary(it.name))
    {
        all.extend(of_object(catalog, &object));
        if let Some(table) = catalog.table_by_id(object.id) {
            all.extend(row_security(catalog, table));
        }
    }
    let database = format!("DATABASE {}", name(catalog.database_name()));
    all.extend(settings(&database, &access.of(DATABASE).settings));
    for role in access.roles.values() {
        let whose = format!("ROLE {}", name(&role.name));
        all.extend(settings(&format!("{whose} IN {database}"), &role.database_settings));
        for default in &role.default_acls {
            let schema = default
                .schema
                .and_then(|id| catalog.object(id))
                .map(|it| format!(" IN SCHEMA {}", name(it.name)));
            let on = format!("{}S", default.kind.word().to_ascii_uppercase());
            let cleared =
                schema.is_none().then(|| format!("REVOKE ALL ON {on} FROM PUBLIC, {}", name(&role.name)));
            let parts =
                cleared.into_iter().chain(default.acl.0.iter().flat_map(|it| grant(access, it, "", &on)));
            all.extend(parts.map(|it| {
                format!("ALTER DEFAULT PRIVILEGES FOR {whose}{} {it}", schema.as_deref().unwrap_or_default())
            }));
        }
    }
    all
}

fn of_object(catalog: &Catalog, object: &Object<'_>) -> Vec<String> {
    let (access, mut all) = (&catalog.access, Vec::new());
    let (security, on, owner) =
        (access.of(object.id), named(catalog, object), name(access.owner_name(object.id)));
    // A column's sequence follows its table.
    let is_linked = catalog.sequences.get(&object.id).is_some_and(|it| it.owner.is_some());
    // The script may be loaded into a database of any name, and a superuser gains nothing by owning it.
    let is_needless = object.id == DATABASE && access.is_superuser(security.owner);
    if security.owner != Access::default().of(object.id).owner && !is_linked && !is_needless {
        all.push(format!("ALTER {on} OWNER TO {owner}"));
    }
    for (is_on, option) in
        [(security.is_invoker, "security_invoker"), (security.is_barrier, "security_barrier")]
    {
        all.extend(is_on.then(|| format!("ALTER VIEW {} SET ({option} = true)", path(catalog, object.name))));
    }
    let granted = |acl: &Acl, table, column: &str| {
        let grants = acl.derivation(security.owner, table).into_iter();
        grants
            .flat_map(|it| as_grantor(catalog, object, it.grantor, grant(access, &it, column, &on)))
            .collect::<Vec<_>>()
    };
    if let Some(acl) = &security.acl {
        all.push(format!("REVOKE ALL ON {on} FROM PUBLIC, {owner}"));
        all.extend(granted(acl, None, ""));
    }
    for (ordinal, column) in catalog.columns_of(object) {
        if let Some(acl) = security.columns.get(&ordinal) {
            all.extend(granted(acl, security.acl.as_ref(), &format!(" ({})", name(column))));
        }
    }
    all
}

/// An object as ALTER and GRANT name it.
fn named(catalog: &Catalog, object: &Object<'_>) -> String {
    let shown = path(catalog, object.name);
    match catalog.functions.get(&object.id) {
        Some(operator) if operator.is_operator() => orrery_sql::system::operator_identity(catalog, operator),
        Some(function) => {
            format!("ROUTINE {shown}({})", list(function.inputs().iter().map(|it| type_text(catalog, it.ty))))
        }
        None if catalog.publications.contains_key(&object.id) => format!("PUBLICATION {}", name(object.name)),
        None if let Some(it) = catalog.text_objects.get(&object.id) => text_object(catalog, it),
        None => format!("{} {shown}", object.kind.word().to_ascii_uppercase()),
    }
}

/// The GRANT statements, each run as its grantor. A grantor who lacks USAGE on the schema gets it
/// temporarily.
fn as_grantor(
    catalog: &Catalog,
    object: &Object<'_>,
    grantor: RoleId,
    statements: Vec<String>,
) -> Vec<String> {
    let access = &catalog.access;
    if grantor == access.of(object.id).owner {
        return statements;
    }
    let role = name(access.name_of(grantor));
    // Its own schema would come before `public`.
    let begin = vec!["SET search_path TO public".to_owned(), format!("SET ROLE {role}")];
    let mut all = [begin, statements, vec!["RESET ROLE".to_owned(), "RESET search_path".to_owned()]].concat();
    let closed =
        object.schema().filter(|id| !access.allows(grantor, *id, ObjectKind::Schema, Privileges::USAGE));
    if let Some(schema) = closed.and_then(|id| catalog.object(id)).map(|it| name(it.name)) {
        all.insert(0, format!("GRANT USAGE ON SCHEMA {schema} TO {role}"));
        all.push(format!("REVOKE USAGE ON SCHEMA {schema} FROM {role}"));
    }
    all
}

fn grantee(access: &Access, role: RoleId) -> String {
    if role == RoleId::PUBLIC { "PUBLIC".to_owned() } else { name(access.name_of(role)) }
}

fn grant(access: &Access, grant: &Grant, column: &str, on: &str) -> Vec<String> {
    let one = |(privileges, option): (Privileges, &str)| {
        let privileges = list(privileges.each().map(|it| format!("{}{column}", it.name())));
        format!("GRANT {privileges} ON {on} TO {}{option}", grantee(access, grant.grantee))
    };
    let parts = [(grant.privileges - grant.options, ""), (grant.options, " WITH GRANT OPTION")];
    parts.into_iter().filter(|it| !it.0.is_empty()).map(one).collect()
}

fn row_security(catalog: &Catalog, table: &Arc<Table>) -> Vec<String> {
    let (security, shown, mut all) = (catalog.access.of(table.id.0), path(catalog, &table.name), Vec::new());
    for (is_on, verb) in [(security.row_security, "ENABLE"), (security.forces_row_security, "FORCE")] {
        all.extend(is_on.then(|| format!("ALTER TABLE {shown} {verb} ROW LEVEL SECURITY")));
    }
    for policy in &security.policies {
        let kind = if policy.is_permissive { "PERMISSIVE" } else { "RESTRICTIVE" };
        let command = policy.command.map_or("ALL", Privileges::name);
        let roles = list(policy.roles.iter().map(|it| grantee(&catalog.access, *it)));
        let mut statement =
            format!("CREATE POLICY {} ON {shown} AS {kind} FOR {command} TO {roles}", name(&policy.name));
        for (clause, text) in [("USING", &policy.using), ("WITH CHECK", &policy.check)] {
            if let Some(text) = text {
                statement += &format!(" {clause} ({})", print::policy(catalog, table, text, Style::Script));
            }
        }
        all.push(statement);
    }
    all
}
