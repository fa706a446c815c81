//! The roles that the source database uses: owners and grantees, their members, and the groups of all these.

use super::sql::{Sql, identifier, literal, select};
use orrerydb::Result;

const NEEDED: &str = "WITH RECURSIVE db AS (SELECT oid, datdba FROM pg_database WHERE datname = current_database()),
    users (id) AS (
        SELECT * FROM (SELECT refobjid FROM pg_shdepend, db WHERE refclassid = 'pg_authid'::regclass AND dbid = db.oid
            UNION SELECT datdba FROM db UNION SELECT 10) direct
        UNION SELECT member FROM pg_auth_members JOIN users ON roleid = id),
    needed (id) AS (SELECT id FROM users UNION SELECT roleid FROM pg_auth_members JOIN needed ON member = id)";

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
        "{NEEDED} SELECT rolname, rolsuper, rolcanlogin, rolpassword, concat_ws(' ',
            CASE WHEN rolsuper THEN 'SUPERUSER' END, CASE WHEN rolcanlogin THEN 'LOGIN' END, CASE WHEN NOT rolinherit THEN 'NOINHERIT' END,
            CASE WHEN rolcreaterole THEN 'CREATEROLE' END, CASE WHEN rolcreatedb THEN 'CREATEDB' END,
            CASE WHEN rolreplication THEN 'REPLICATION' END, CASE WHEN rolbypassrls THEN 'BYPASSRLS' END,
            'CONNECTION LIMIT ' || rolconnlimit, 'VALID UNTIL ' || quote_literal(rolvaliduntil))
        FROM {} JOIN needed ON id = oid WHERE rolname !~ '^pg_' ORDER BY 1",
        if sees_passwords { "pg_authid" } else { "pg_roles" }
    );
    let role = |[name, is_superuser, can_log_in, verifier, options]: [String; 5]| {
        let password = verifier.starts_with("SCRAM-SHA-256$").then(|| literal(&verifier));
        Role {
            create: format!(
                "CREATE ROLE {} {options} PASSWORD {}",
                identifier(&name),
                password.as_deref().unwrap_or("NULL")
            ),
            name,
            is_superuser: is_superuser == "t",
            lacks_password: can_log_in == "t" && password.is_none(),
        }
    };
    Ok(select(source, &query)?.into_iter().map(role).collect())
}

pub fn memberships(source: &mut dyn Sql) -> Result<Vec<Membership>> {
    let query = format!(
        "{NEEDED} SELECT rolname, format('GRANT %s TO %I%s', roleid::regrole, rolname, CASE WHEN admin_option THEN ' WITH ADMIN OPTION' END)
        FROM pg_auth_members JOIN needed ON id = member JOIN pg_roles r ON r.oid = member WHERE rolname !~ '^pg_' ORDER BY 2"
    );
    Ok(select(source, &query)?.into_iter().map(|[member, grant]| Membership { member, grant }).collect())
}
