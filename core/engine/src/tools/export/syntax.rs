//! Names, literals, types, options and stored texts as SQL writes them.

use orrery_base::Result;
use orrery_sql::bind::qualified_text;
use orrery_sql::system::type_text;
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, CheckOption, Sequence, ValueType, View};
use orrery_types::names::{self, stored_name};

pub(super) use orrery_sql::system::{path, quoted as name};

/// The same without its schema, where another name says that.
pub(super) fn own(stored: &str) -> String {
    name(names::last(stored))
}

/// A string constant.
pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

pub(super) fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().collect::<Vec<_>>().join(", ")
}

/// A type's name; a user's type by its own.
pub(super) fn type_name(catalog: &Catalog, ty: SqlType) -> String {
    type_text(catalog, ValueType::Plain(ty))
}

/// A stored DEFAULT: sequences in it by their names.
pub(super) fn stored(catalog: &Catalog, text: &str) -> String {
    let mut shown = text.to_owned();
    for sequence in catalog.sequences.values().filter(|_| text.contains("'#")) {
        if let Some(it) = &sequence.name {
            shown = shown.replace(&stored_name(sequence.id), &literal(&path(catalog, it)));
        }
    }
    shown
}

/// What CREATE SEQUENCE and an identity say.
pub(super) fn sequence_options(sequence: &Sequence) -> String {
    let Sequence { start, increment, min, max, cycle, declared_cache, .. } = sequence;
    let cache = if *declared_cache == 1 { String::new() } else { format!(" CACHE {declared_cache}") };
    let cycle = if *cycle { " CYCLE" } else { "" };
    format!("START WITH {start} INCREMENT BY {increment} MINVALUE {min} MAXVALUE {max}{cache}{cycle}")
}

/// CREATE VIEW. Errors: what binding its text gives.
pub(super) fn view(catalog: &Catalog, view: &View) -> Result<String> {
    let text = qualified_text(catalog, view)?;
    let shown = path(catalog, &view.name);
    let outer = list(view.columns.iter().map(|it| name(&it.name)));
    let columns = if view.columns.is_empty() { String::new() } else { format!(" ({outer})") };
    Ok(match view.materialized {
        None => {
            let check = match view.check_option {
                None => "",
                Some(CheckOption::Local) => " WITH LOCAL CHECK OPTION",
                Some(CheckOption::Cascaded) => " WITH CASCADED CHECK OPTION",
            };
            format!("CREATE VIEW {shown}{columns} AS {text}{check}")
        }
        Some(_) => format!("CREATE MATERIALIZED VIEW {shown}{columns} AS {text} WITH NO DATA"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_quoted_where_they_must_be() {
        for (text, expected) in [
            ("a_1", "a_1"),
            ("A", "\"A\""),
            ("a b", "\"a b\""),
            ("q\"", "\"q\"\"\""),
            ("select", "\"select\""),
            ("1a", "\"1a\""),
        ] {
            assert_eq!(name(text), expected);
        }
    }
}
