//! The roles that the source database uses: owners and grantees, their members, and the groups of all these.

use super::sql::{Sql, identifier, literal, select};
use orrerydb::Result;

/// Defines `db`, the source database, and `needed`, the OIDs of these roles.
pub const NEEDED: &str = "WITH RECURSIVE db AS (SELECT oid, datdba FROM pg_database WHERE datname = current_database()),
    users (id) AS (
        SELECT * FROM (SELECT refobjid FROM pg_shdepend, db WHERE refclassid = 'pg_authid'::regclass
                AND (dbid = db.oid OR classid = 'pg_database'::regclass AND objid = db.oid)
            UNION SELECT setrole FROM pg_db_role_setting, db WHERE setdatabase = db.oid
            UNION SELECT oid FROM pg_roles WHERE rolname IN ('pg_read_all_data', 'pg_write_all_data', 'pg_maintain')
            UNION SELECT datdba FROM db UNION SELECT 10) direct
        UNION SELECT member FROM pg_auth_members JOIN users ON roleid = id),
    needed (id) AS (SELECT id FROM users UNION SELECT roleid FROM pg_auth_members JOIN needed ON member = id)";

/// Whether the CREATEROLE of a row of `pg_roles` reaches all roles, on either side. Since PostgreSQL 16 it needs the ADMIN option.
pub const MANAGES_ALL_ROLES: &str = "rolcreaterole AND CASE WHEN version() LIKE '%Orrery%'
    THEN ('orrery.createrole_needs_admin=on' = ANY (rolconfig)) IS NOT TRUE ELSE current_setting('server_version_num')::int < 160000 END";

pub struct Role {
    pub name: String,
    /// It may hold a password's verifier, so it is neither shown nor stored.
    pub create: String,
    pub is_superuser: bool,
    pub lacks_password: bool,
}

pub struct Membership {
    pub member: String,
    pub grant: String,
}

/// The bootstrap superuser, of OID 10, is always among them: PostgreSQL does not record what depends on it.
pub fn read(source: &mut dyn Sql) -> Result<Vec<Role>> {
    let sees_passwords = source.value("SELECT has_table_privilege('pg_authid', 'SELECT')")? == "t";
    let query = format!(
        "{NEEDED} SELECT rolname, rolsuper, rolcanlogin, rolpassword,
            rolcreaterole AND current_setting('server_version_num')::int >= 160000, concat_ws(' ',
            CASE WHEN rolsuper THEN 'SUPERUSER' END, CASE WHEN rolcanlogin THEN 'LOGIN' END, CASE WHEN NOT rolinherit THEN 'NOINHERIT' END,
            CASE WHEN rolcreaterole THEN 'CREATEROLE' END, CASE WHEN rolcreatedb THEN 'CREATEDB' END,
            CASE WHEN rolreplication THEN 'REPLICATION' END, CASE WHEN rolbypassrls THEN 'BYPASSRLS' END,
            'CONNECTION LIMIT ' || rolconnlimit, 'VALID UNTIL ' || quote_literal(rolvaliduntil))
        FROM {} JOIN needed ON id = oid WHERE rolname !~ '^pg_' ORDER BY 1",
        if sees_passwords { "pg_authid" } else { "pg_roles" }
    );
    let role = |[name, is_superuser, can_log_in, verifier, is_limited, options]: [String; 6]| {
        let password = verifier.starts_with("SCRAM-SHA-256$").then(|| literal(&verifier));
        let options = format!("{options} PASSWORD {}", password.as_deref().unwrap_or("NULL"));
        Role {
            create: create(&name, &options, is_limited == "t"),
            name,
            is_superuser: is_superuser == "t",
            lacks_password: can_log_in == "t" && password.is_none(),
        }
    };
    Ok(select(source, &query)?.into_iter().map(role).collect())
}

pub fn memberships(source: &mut dyn Sql) -> Result<Vec<Membership>> {
    // Since version 16 a membership has options of its own, and a row for each grantor.
    let query = format!(
        "{NEEDED} SELECT pg_get_userbyid(roleid), rolname, rolinherit, bool_or(admin_option),
            bool_or(coalesce((fields -> 'inherit_option')::boolean, rolinherit)), bool_or(coalesce((fields -> 'set_option')::boolean, true))
        FROM pg_auth_members m JOIN needed ON id = member JOIN pg_roles r ON r.oid = member, to_jsonb(m) fields
        WHERE rolname !~ '^pg_' GROUP BY 1, 2, 3 ORDER BY 1, 2"
    );
    Ok(select(source, &query)?.into_iter().map(membership).collect())
}

/// Gives the database of the check the roles that the target has already, as far as they bear on privileges.
pub fn mirror(target: &mut dyn Sql, scratch: &mut dyn Sql) -> Result<()> {
    let built_in = scratch.values("SELECT rolname FROM pg_roles")?;
    let roles = format!("SELECT rolname, concat_ws(' ', CASE WHEN rolsuper THEN 'SUPERUSER' END, CASE WHEN NOT rolinherit THEN 'NOINHERIT' END,
            CASE WHEN rolbypassrls THEN 'BYPASSRLS' END, CASE WHEN rolcreaterole THEN 'CREATEROLE' END), rolcreaterole AND NOT ({MANAGES_ALL_ROLES})
        FROM pg_roles WHERE rolname !~ '^pg_'");
    for [name, options, is_limited] in select(target, &roles)? {
        if !built_in.contains(&name) {
            scratch.run(&create(&name, &options, is_limited == "t"))?;
        }
    }
    // Version 15 does not show restricted memberships.
    target.run("BEGIN; SET LOCAL orrery.postgres_version TO 18")?;
    let query =
        "SELECT pg_get_userbyid(roleid), rolname, rolinherit, admin_option, inherit_option, set_option
        FROM pg_auth_members JOIN pg_roles r ON r.oid = member WHERE rolname !~ '^pg_'";
    select(target, query)?.into_iter().try_for_each(|row| scratch.run(&membership(row).grant))?;
    target.run("COMMIT")
}

fn create(name: &str, options: &str, has_limited_createrole: bool) -> String {
    let name = identifier(name);
    let mut sql = format!("CREATE ROLE {name} {options}");
    if has_limited_createrole {
        sql += &format!("; ALTER ROLE {name} SET orrery.createrole_needs_admin TO on");
    }
    sql
}

fn membership([group, member, member_inherits, is_admin, inherits, can_set]: [String; 6]) -> Membership {
    let mut grant = format!("GRANT {} TO {}", identifier(&group), identifier(&member));
    if inherits != member_inherits || can_set != "t" {
        grant +=
            &format!(" WITH ADMIN {}, INHERIT {}, SET {}", is_admin == "t", inherits == "t", can_set == "t");
    } else if is_admin == "t" {
        grant += " WITH ADMIN OPTION";
    }
    Membership { member, grant }
}
