//! The relations and functions of the system schemas that are written in SQL: the `.sql` files of this folder.

use orrery_types::catalog::hypertable::EXTENSION;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Where the first two files end in [`TEXT`].
const LARGE_OBJECTS_END: u32 = include_str!("large_objects.sql").len() as u32;
const INSPECTION_END: u32 = LARGE_OBJECTS_END + include_str!("inspection.sql").len() as u32;

const TEXT: &str = concat!(
    include_str!("large_objects.sql"),
    include_str!("inspection.sql"),
    include_str!("catalog.sql"),
    include_str!("monitoring.sql"),
    include_str!("replication.sql"),
    include_str!("text_search.sql"),
    include_str!("extensions.sql"),
    include_str!("tablefunc.sql"),
    include_str!("time_series.sql")
);

/// The least of the ids that they have. Nothing else gets so far.
pub(super) const FIRST: u32 = orrery_types::catalog::Function::FIRST_BUILT_IN_ID;

/// A relation or function that is written in SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// It tells them apart, and from whatever the catalog has.
    pub id: u32,
    /// The statement that would make it.
    pub statement: &'static str,
}

impl Written {
    /// The query of a view; `None`: it is a relation without rows.
    pub fn query(self) -> Option<&'static str> {
        let (head, query) = self.statement.split_once(" AS ")?;
        head.starts_with("CREATE VIEW").then_some(query)
    }
}

/// Whether an id is one of theirs.
pub fn is_written(id: u32) -> bool {
    id >= FIRST
}

/// Whether this is a built-in function that is declared SECURITY DEFINER. Having no owner, it runs as the owner of the table whose OID is
/// its argument.
pub fn runs_as_table_owner(id: u32) -> bool {
    is_definer(id) && !handles_large_objects(id)
}

/// Whether this is the function that creates the storage of large objects.
pub fn runs_as_superuser(id: u32) -> bool {
    handles_large_objects(id) && is_definer(id)
}

/// Whether it is in `large_objects.sql`, whose statements reach relations with a superuser's privileges.
pub fn handles_large_objects(id: u32) -> bool {
    (FIRST..FIRST + LARGE_OBJECTS_END).contains(&id)
}

/// Whether release 0.1 lacked this function. Users may have written their own, which their calls go on meaning.
pub fn yields_to_users(id: u32) -> bool {
    (FIRST..FIRST + INSPECTION_END).contains(&id)
}

fn is_definer(id: u32) -> bool {
    let statement = id.checked_sub(FIRST).and_then(|start| TEXT.get(start as usize..));
    statement.and_then(|text| text.lines().next()).is_some_and(|head| head.contains(" SECURITY DEFINER "))
}

/// All of them by what they are and their names in full: `VIEW pg_catalog.pg_class`.
static BY_NAME: LazyLock<BTreeMap<&'static str, Vec<Written>>> = LazyLock::new(|| {
    let mut by_name: BTreeMap<&'static str, Vec<Written>> = BTreeMap::new();
    for written in all_written() {
        let words = written.statement.strip_prefix("CREATE ").unwrap_or_default();
        let kind = words.find(' ').map_or(0, |end| end + 1);
        let end = words[kind..].find([' ', '(']).map_or(words.len(), |end| kind + end);
        by_name.entry(&words[..end]).or_default().push(written);
    }
    by_name
});

fn found(kind: &str, schema: &str, name: &str) -> &'static [Written] {
    BY_NAME.get(format!("{kind} {schema}.{name}").as_str()).map_or(&[], Vec::as_slice)
}

/// All of them, in the order of their files.
pub fn all_written() -> impl Iterator<Item = Written> {
    let mut begin = 0;
    std::iter::from_fn(move || {
        let rest = &TEXT[begin..];
        let start = begin + rest.find("\nCREATE ")? + 1;
        // A body in dollar quotes may have semicolons at the ends of its lines.
        let mut ends = TEXT[start..].match_indices(";\n").map(|it| start + it.0);
        let end = ends.find(|end| TEXT[start..*end].matches("$$").count().is_multiple_of(2))?;
        begin = end;
        Some(Written { id: FIRST + start as u32, statement: &TEXT[start..end] })
    })
}

/// The relation of this name.
pub fn written_relation(schema: &str, name: &str) -> Option<Written> {
    found("VIEW", schema, name).iter().chain(found("TABLE", schema, name)).next().copied()
}

/// The functions, or the procedures, of this name.
pub fn written_functions(schema: &str, name: &str) -> &'static [Written] {
    match found("FUNCTION", schema, name) {
        [] if schema == EXTENSION => found("PROCEDURE", schema, name),
        functions => functions,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_parse::ast::Statement;

    /// Whoever asks for one relies on it.
    #[test]
    fn every_statement_can_be_read() {
        let mut count = 0;
        for Written { id, statement } in all_written() {
            let parsed =
                orrery_parse::statements(statement).unwrap_or_else(|error| panic!("{error}: {statement}"));
            let [parsed] = parsed.as_slice() else { panic!("{statement}") };
            let name = statement.split([' ', '(']).nth(2).unwrap();
            let (schema, own) = name.split_once('.').unwrap();
            match &*parsed.statement {
                Statement::CreateFunction(_) => assert!(!written_functions(schema, own).is_empty(), "{name}"),
                Statement::CreateView(_) | Statement::CreateTable(_) => {
                    assert_eq!(written_relation(schema, own).unwrap().id, id, "{name}");
                }
                _ => panic!("{statement}"),
            }
            count += 1;
        }
        let expected = TEXT.matches("\nCREATE ").count();
        assert_eq!(count, expected);
    }
}
