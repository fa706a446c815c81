//! What belongs to the source database itself: its locale, its owner and the privileges on it.

use super::client::malformed;
use super::source::Source;
use super::sql::{Sql, identifier, literal, select};
use orrerydb::Result;

const CURRENT: &str = "(SELECT * FROM pg_database WHERE datname = current_database()) d";

/// A statement about the database in which it runs. The source, the target and the database of the check differ in their names.
pub struct DatabaseStatement {
    /// The database's name goes between them.
    pub parts: Vec<String>,
}

impl DatabaseStatement {
    pub fn new(before_name: &str, after_name: &str) -> Self {
        DatabaseStatement { parts: vec![before_name.to_owned(), after_name.to_owned()] }
    }

    pub fn run(&self, db: &mut dyn Sql) -> Result<()> {
        let name = identifier(&db.value("SELECT current_database()")?);
        db.run(&self.parts.join(&format!(" {name} ")))
    }
}

/// As `orrery.database_locale` spells it.
pub fn locale(source: &mut dyn Sql) -> Result<String> {
    // Which of these columns exist depends on the version.
    let query = format!(
        "SELECT fields ->> 'datlocprovider', coalesce(fields ->> 'datlocale', fields ->> 'daticulocale'),
            replace(datcollate, 'POSIX', 'C'), replace(datctype, 'POSIX', 'C') FROM {CURRENT}, to_jsonb(d) fields"
    );
    let [provider, locale, collate, ctype] = select(source, &query)?.pop().ok_or_else(malformed)?;
    Ok(match (provider.as_str(), locale.as_str()) {
        ("i", _) => format!("{locale}-x-icu"),
        ("b", "C") => locale,
        ("b", "PG_UNICODE_FAST") => "pg_unicode_fast".to_owned(),
        ("b", _) => "pg_c_utf8".to_owned(),
        _ if collate == ctype => collate,
        _ => format!("LC_COLLATE={collate};LC_CTYPE={ctype}"),
    })
}

/// A note if the source sorts by a language, which a plain index of the target does not.
pub fn unordered_indexes(source: &mut dyn Sql) -> Result<Vec<String>> {
    source.values("SELECT format('indexes on text (%s) will serve equality, but not ORDER BY or ranges: see Indexes in collations.md', count(*))
         FROM pg_index WHERE indexrelid >= 16384 AND 100 = ANY (indcollation) AND 'a'::text < 'B' HAVING count(*) > 0")
}

/// Errors: 55000 if the database has another locale and is not empty.
pub fn set_locale(db: &mut dyn Sql, locale: &str) -> Result<()> {
    db.run(&format!("SET orrery.database_locale TO {}", literal(locale)))
}

pub fn owner(source: &mut dyn Sql) -> Result<String> {
    source.value(&format!("SELECT pg_get_userbyid(datdba) FROM {CURRENT}"))
}

/// The owner, the privileges and the connection limit. Where the source has the defaults, the target keeps what it has.
pub fn access(source: &mut Source<'_>) -> Result<Vec<DatabaseStatement>> {
    let queries = format!(
        "SELECT 'ALTER DATABASE', 'OWNER TO ' || datdba::regrole FROM {CURRENT};
        SELECT 'ALTER DATABASE', 'CONNECTION LIMIT ' || datconnlimit FROM {CURRENT} WHERE datconnlimit > 0;
        SELECT 'REVOKE ALL ON DATABASE', format('FROM PUBLIC, %s', datdba::regrole) FROM {CURRENT} WHERE datacl IS NOT NULL;
        SELECT format('GRANT %s ON DATABASE', privilege_type),
            concat('TO ', coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'), CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END)
        FROM {CURRENT}, aclexplode(datacl)"
    );
    let mut rows = source.client.rows(&queries)?;
    if source.major_version < 15 {
        // These were the defaults, so a dump may leave them out.
        rows.extend(source.client.rows(
            "SELECT 'ALTER SCHEMA public OWNER TO ' || nspowner::regrole FROM pg_namespace WHERE nspname = 'public';
            SELECT 'GRANT CREATE ON SCHEMA public TO PUBLIC' WHERE has_schema_privilege('public', to_regnamespace('public'), 'CREATE')",
        )?);
    }
    Ok(rows.into_iter().map(|parts| DatabaseStatement { parts }).collect())
}
