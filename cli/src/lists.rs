//! What `\dt`, `\dv` and the like show: questions to the catalog, with psql's patterns.

/// What is listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum List {
    /// `\l`
    Databases,
    /// `\dn`
    Schemas,
    /// `\dv`
    Views,
    /// `\dm`
    MaterializedViews,
    /// `\ds`
    Sequences,
    /// `\df`
    Functions,
    /// `\dT`
    Types,
    /// `\dD`
    Domains,
    /// `\dx`
    Extensions,
    /// `\du`
    Roles,
    /// `\dp`
    Privileges,
}

/// The schemas that nobody asks for unless they name them.
const SYSTEM: &str = "('pg_catalog', 'information_schema', 'orrery', 'pg_toast')";

/// The columns of `\du`.
const ROLES: &str = "rolname AS name, concat_ws(', ', CASE WHEN rolsuper THEN 'superuser' END, CASE WHEN rolcanlogin THEN 'login' END, \
    CASE WHEN rolcreaterole THEN 'createrole' END, CASE WHEN rolcreatedb THEN 'createdb' END, \
    CASE WHEN NOT rolinherit THEN 'noinherit' END, CASE WHEN rolbypassrls THEN 'bypassrls' END) AS attributes, \
    array_to_string(ARRAY(SELECT pg_get_userbyid(roleid) FROM pg_auth_members WHERE member = r.oid ORDER BY 1), ', ') AS member_of";

/// The columns of `\dp`.
const PRIVILEGES: &str = "n.nspname AS schema, c.relname AS name, pg_get_userbyid(c.relowner) AS owner, \
    array_to_string(c.relacl, ' ') AS privileges, \
    (SELECT string_agg(attname || ': ' || array_to_string(attacl, ' '), ', ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = c.oid) \
    AS columns, (SELECT string_agg(polname::text, ', ' ORDER BY polname) FROM pg_policy WHERE polrelid = c.oid) AS policies";

impl List {
    /// The question whose answer is the list; `pattern` as in psql, `with_comments` for `+`.
    pub fn question(self, pattern: Option<&str>, with_comments: bool) -> String {
        let (columns, comment, from, name, order) = self.parts();
        let mut sql = format!("SELECT /*+ builtin */ {columns}");
        if with_comments {
            sql.push_str(&format!(", {comment} AS comment"));
        }
        sql.push_str(&format!(" FROM {from}"));
        sql.push_str(&condition(
            pattern,
            name,
            !matches!(self, List::Databases | List::Extensions | List::Roles),
        ));
        sql + &format!(" ORDER BY {order}")
    }

    fn parts(self) -> (&'static str, &'static str, &'static str, &'static str, &'static str) {
        let relations = |kind: &'static str| match kind {
            "v" => "pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace AND c.relkind = 'v'",
            "m" => "pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace AND c.relkind = 'm'",
            _ => "pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace AND c.relkind = 'S'",
        };
        let of_class = ("n.nspname AS schema, c.relname AS name", "obj_description(c.oid, 'pg_class')");
        match self {
            List::Databases => (
                "datname AS name, pg_encoding_to_char(encoding) AS encoding, datcollate AS collate",
                "NULL",
                "pg_database",
                "datname",
                "1",
            ),
            List::Schemas => (
                "n.nspname AS name",
                "obj_description(n.oid, 'pg_namespace')",
                "pg_namespace n",
                "n.nspname",
                "1",
            ),
            List::Views => (of_class.0, of_class.1, relations("v"), "c.relname", "1, 2"),
            List::MaterializedViews => (of_class.0, of_class.1, relations("m"), "c.relname", "1, 2"),
            List::Sequences => (of_class.0, of_class.1, relations("S"), "c.relname", "1, 2"),
            List::Functions => (
                "n.nspname AS schema, p.proname AS name, pg_get_function_result(p.oid) AS result, \
                 pg_get_function_arguments(p.oid) AS arguments, \
                 CASE p.prokind WHEN 'p' THEN 'procedure' WHEN 'a' THEN 'aggregate' ELSE 'function' END AS kind",
                "obj_description(p.oid, 'pg_proc')",
                "pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace",
                "p.proname",
                "1, 2, 4",
            ),
            List::Types => (
                "n.nspname AS schema, t.typname AS name, \
                 CASE t.typtype WHEN 'e' THEN 'enum' WHEN 'd' THEN 'domain' WHEN 'c' THEN 'composite' ELSE 'base' END AS kind, \
                 (SELECT string_agg(enumlabel, ', ' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid) AS labels",
                "obj_description(t.oid, 'pg_type')",
                "pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace AND t.typtype IN ('e', 'd', 'c') \
                 AND (t.typrelid = 0 OR (SELECT relkind FROM pg_class WHERE oid = t.typrelid) = 'c')",
                "t.typname",
                "1, 2",
            ),
            List::Domains => (
                "n.nspname AS schema, t.typname AS name, format_type(t.typbasetype, t.typtypmod) AS type, \
                 CASE WHEN t.typnotnull THEN 'not null' ELSE '' END AS nullable, t.typdefault AS default",
                "obj_description(t.oid, 'pg_type')",
                "pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace AND t.typtype = 'd'",
                "t.typname",
                "1, 2",
            ),
            List::Roles => {
                (ROLES, "NULL", "(SELECT * FROM pg_roles WHERE rolname !~ '^pg_') r", "rolname", "1")
            }
            List::Privileges => (
                PRIVILEGES,
                of_class.1,
                "pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace AND c.relkind IN ('r', 'p', 'v', 'm', 'S')",
                "c.relname",
                "1, 2",
            ),
            List::Extensions => {
                ("extname AS name, extversion AS version", "NULL", "pg_extension", "extname", "1")
            }
        }
    }
}

/// WHERE for a pattern; without one what is the user's.
fn condition(pattern: Option<&str>, name: &str, has_schema: bool) -> String {
    let own = if has_schema { format!(" WHERE n.nspname NOT IN {SYSTEM}") } else { String::new() };
    let Some(pattern) = pattern else { return own };
    let (schema, last) = parts(pattern);
    let matches = |what: &str, part: &str| format!("{what} ~ '^({})$'", expression(part).replace('\'', "''"));
    match schema.filter(|_| has_schema) {
        Some(schema) => format!(" WHERE {} AND {}", matches("n.nspname", schema), matches(name, last)),
        None if own.is_empty() => format!(" WHERE {}", matches(name, last)),
        None => format!("{own} AND {}", matches(name, last)),
    }
}

/// Whether a name is a pattern of several.
pub fn is_pattern(name: &str) -> bool {
    !name.contains('"') && name.contains(['*', '?'])
}

/// The relations that a pattern means, as names for `::regclass`.
pub fn relations(pattern: &str) -> String {
    format!(
        "SELECT /*+ builtin */ format('%I.%I', n.nspname, c.relname) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace{} \
         AND c.relkind IN ('r', 'p', 'v', 'm') ORDER BY 1",
        condition(Some(pattern), "c.relname", true)
    )
}

/// `schema.name` at the point outside of quotes.
fn parts(pattern: &str) -> (Option<&str>, &str) {
    let mut is_quoted = false;
    let point = pattern.char_indices().find(|(_, c)| {
        is_quoted ^= *c == '"';
        *c == '.' && !is_quoted
    });
    match point {
        Some((at, _)) => (Some(&pattern[..at]), &pattern[at + 1..]),
        None => (None, pattern),
    }
}

/// psql's pattern as a regular expression: `*` any text, `?` any character, the rest as it stands; folded outside of quotes.
fn expression(pattern: &str) -> String {
    let (mut expression, mut is_quoted) = (String::new(), false);
    for c in pattern.chars() {
        match c {
            '"' => is_quoted = !is_quoted,
            '*' if !is_quoted => expression.push_str(".*"),
            '?' if !is_quoted => expression.push('.'),
            c if c.is_alphanumeric() || c == '_' => {
                expression.extend(if is_quoted { vec![c] } else { c.to_lowercase().collect() })
            }
            c => expression.extend(['\\', c]),
        }
    }
    expression
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_psqls() {
        for (pattern, expected) in
            [("Foo*", "foo.*"), ("\"Foo\"?", "Foo."), ("a$b", "a\\$b"), ("x_1", "x_1"), ("\"a*\"", "a\\*")]
        {
            assert_eq!(expression(pattern), expected);
        }
        assert_eq!(parts("s.t*"), (Some("s"), "t*"));
        assert_eq!(parts("\"a.b\""), (None, "\"a.b\""));
    }
}
