//! Compares what each role may do on both sides. It asks each side's own `has_…_privilege` functions, so ownership, memberships and
//! PUBLIC all count.

use super::roles::MANAGES_ALL_ROLES;
use super::source::Source;
use super::sql::{Sql, literal, select};
use orrerydb::Result;
use std::collections::{BTreeMap, BTreeSet};

const SHOWN_COUNT_MAX: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    Gain,
    Loss,
    /// Of CONNECT or TEMPORARY. Revoking these is a usual way to stop the source's writers, or to keep clients off the target.
    Admission,
}

pub struct Difference {
    pub change: Change,
    pub text: String,
}

/// One role's privileges, by object.
type Held = BTreeMap<String, BTreeSet<String>>;

/// Compares PUBLIC and these roles on the objects that both sides have. Gains come first.
pub fn compare(
    source: &mut Source<'_>,
    target: &mut dyn Sql,
    roles: &BTreeSet<String>,
) -> Result<Vec<Difference>> {
    let source_roles = superuser_flags(&mut source.client)?;
    let target_roles = superuser_flags(target)?;
    let mut differences = Vec::new();
    for role in std::iter::once("public").chain(roles.iter().map(String::as_str)) {
        let mut report = |change, what: &str| {
            differences.push(Difference { change, text: format!("role \"{role}\" {what}") })
        };
        match (source_roles.get(role), target_roles.get(role)) {
            (None, None) | (Some(true), Some(true)) => {}
            (None, Some(_)) => report(Change::Gain, "exists only in the target"),
            (Some(_), None) => report(Change::Loss, "is missing in the target"),
            (Some(false), Some(true)) => report(Change::Gain, "is a superuser only in the target"),
            (Some(true), Some(false)) => report(Change::Loss, "is a superuser only at the source"),
            (Some(false), Some(false)) => {
                let queries = queries(source, role);
                let in_target = held(target, &queries)?;
                for (object, before) in &held(&mut source.client, &queries)? {
                    let Some(after) = in_target.get(object) else { continue };
                    for privilege in before.symmetric_difference(after) {
                        let (change, verb) = if after.contains(privilege) {
                            (Change::Gain, "gains")
                        } else {
                            (Change::Loss, "loses")
                        };
                        let admits = privilege.starts_with("CONNECT") || privilege.starts_with("TEMPORARY");
                        report(
                            if admits { Change::Admission } else { change },
                            &format!("{verb} {privilege} on {object}"),
                        );
                    }
                }
            }
        }
    }
    differences.sort_by_key(|difference| difference.change);
    Ok(differences)
}

/// One membership can make thousands of differences, so only the first are spelt out.
pub fn describe(differences: &[Difference]) -> Vec<String> {
    let (shown, rest) = differences.split_at(differences.len().min(SHOWN_COUNT_MAX));
    let more = (!rest.is_empty()).then(|| format!("{} more differences in privileges", rest.len()));
    shown.iter().map(|difference| difference.text.clone()).chain(more).collect()
}

fn superuser_flags(db: &mut dyn Sql) -> Result<BTreeMap<String, bool>> {
    let roles = select(db, "SELECT rolname, rolsuper FROM pg_roles UNION ALL SELECT 'public', false")?;
    Ok(roles.into_iter().map(|[name, is_superuser]| (name, is_superuser == "t")).collect())
}

fn held(db: &mut dyn Sql, queries: &str) -> Result<Held> {
    let mut held = Held::new();
    for row in db.rows(queries)? {
        let mut values = row.into_iter().filter(|value| !value.is_empty());
        held.entry(values.next().unwrap_or_default()).or_default().extend(values);
    }
    Ok(held)
}

/// Each row has an object, and then a column for each privilege: its name, or NULL.
fn queries(source: &Source<'_>, role: &str) -> String {
    let name = literal(role);
    let test = |function: &str, privilege: &str| {
        format!("CASE WHEN {function}({name}, o.oid, '{privilege}') THEN '{privilege}' END")
    };
    let tests = |kind: &str, privileges: &str| {
        let function = format!("has_{kind}_privilege");
        Vec::from_iter(with_grant_options(privileges).map(|privilege| test(&function, &privilege))).join(", ")
    };
    let maintain = if source.major_version >= 17 { " MAINTAIN" } else { "" };
    let of_table =
        tests("table", &format!("SELECT INSERT UPDATE DELETE TRUNCATE REFERENCES TRIGGER{maintain}"));
    let of_column = Vec::from_iter(with_grant_options("SELECT INSERT UPDATE REFERENCES").map(|privilege| {
        format!(
            "CASE WHEN has_column_privilege({name}, o.oid, attnum, '{privilege}') AND NOT has_table_privilege({name}, o.oid, '{privilege}')
            THEN '{privilege} (' || attname || ')' END"
        )
    })).join(", ");
    let of_sequence = tests("sequence", "SELECT UPDATE USAGE");
    let of_function = tests("function", "EXECUTE");
    let of_type = tests("type", "USAGE");
    let of_schema = tests("schema", "USAGE CREATE");
    let of_database = tests("database", "CREATE CONNECT TEMPORARY");
    let schemas = format!(
        "(SELECT oid, nspname FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema' AND {})",
        source.selection.schema_condition()
    );
    let relation = "format('relation %s.%s', nspname, relname)";
    let relations = format!("pg_class o JOIN {schemas} n ON n.oid = relnamespace");
    // An extension's objects are Orrery's own, and belong to no role of the source.
    let is_own = "o.oid NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e')";
    let mut queries = format!(
        "SELECT {relation}, {of_table}, CASE WHEN NOT relrowsecurity THEN 'access without row security' END
            FROM {relations} WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND {is_own};
        SELECT {relation}, {of_column} FROM {relations} JOIN pg_attribute ON attrelid = o.oid
            WHERE attacl IS NOT NULL AND NOT attisdropped AND {is_own};
        SELECT {relation}, {of_sequence} FROM {relations} WHERE relkind = 'S' AND {is_own};
        SELECT format('function %s.%s(%s)', nspname, proname, oidvectortypes(proargtypes)), {of_function}
            FROM pg_proc o JOIN {schemas} n ON n.oid = pronamespace WHERE {is_own}
            AND o.oid NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'i');
        SELECT format('type %s.%s', nspname, typname), {of_type} FROM pg_type o JOIN {schemas} n ON n.oid = typnamespace
            WHERE (typtype IN ('d', 'e', 'r') OR typrelid IN (SELECT oid FROM pg_class WHERE relkind = 'c')) AND {is_own};
        SELECT 'schema ' || nspname, {of_schema} FROM {schemas} o WHERE {is_own};
        SELECT 'the database', {of_database} FROM pg_database o WHERE datname = current_database();
        SELECT 'the database', 'BYPASSRLS' FROM pg_roles WHERE rolname = {name} AND rolbypassrls;
        SELECT 'the server', CASE WHEN rolcreaterole THEN 'CREATEROLE' END, CASE WHEN {MANAGES_ALL_ROLES} THEN 'power over all roles' END
            FROM pg_roles WHERE rolname = {name}"
    );
    if role != "public" {
        let switching = if source.major_version >= 16 { "SET" } else { "MEMBER" };
        let of_role = ["USAGE", switching, "MEMBER WITH ADMIN OPTION"]
            .map(|privilege| test("pg_has_role", privilege))
            .join(", ");
        // What `pg_database_owner` gives shows on the objects.
        queries += &format!(
            "; SELECT 'role ' || rolname, {of_role} FROM pg_roles o WHERE rolname NOT IN ({name}, 'pg_database_owner')"
        );
    }
    queries
}

fn with_grant_options(privileges: &str) -> impl Iterator<Item = String> {
    privileges
        .split(' ')
        .flat_map(|privilege| [privilege.to_owned(), format!("{privilege} WITH GRANT OPTION")])
}
