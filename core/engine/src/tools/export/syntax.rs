//! Names, literals, types, options and definitions as SQL writes them.

use orrery_sql::bind::print::{self, Style};
use orrery_sql::system::type_text;
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, CheckOption, Definition, Sequence, ValueType, View};
use orrery_types::names;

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

/// A default, a check, a generated column, an index's key or predicate.
pub(super) fn stored(catalog: &Catalog, definition: &Definition) -> String {
    print::expression(catalog, definition, Style::Script)
}

/// A DEFAULT before other clauses, where the grammar takes operators that are words only in parentheses.
pub(super) fn default_text(catalog: &Catalog, definition: &Definition) -> String {
    print::default(catalog, definition, Style::Script)
}

/// What CREATE SEQUENCE and an identity say.
pub(super) fn sequence_options(sequence: &Sequence) -> String {
    let Sequence { start, increment, min, max, cycle, declared_cache, .. } = sequence;
    let cache = if *declared_cache == 1 { String::new() } else { format!(" CACHE {declared_cache}") };
    let cycle = if *cycle { " CYCLE" } else { "" };
    format!("START WITH {start} INCREMENT BY {increment} MINVALUE {min} MAXVALUE {max}{cache}{cycle}")
}

/// CREATE VIEW
pub(super) fn view(catalog: &Catalog, view: &View) -> String {
    let text = print::view(catalog, view, Style::Script);
    let shown = path(catalog, &view.name);
    let outer = list(view.columns.iter().map(|it| name(&it.name)));
    let columns = if view.columns.is_empty() { String::new() } else { format!(" ({outer})") };
    match view.materialized {
        None => {
            let check = match view.check_option {
                None => "",
                Some(CheckOption::Local) => " WITH LOCAL CHECK OPTION",
                Some(CheckOption::Cascaded) => " WITH CASCADED CHECK OPTION",
            };
            format!("CREATE VIEW {shown}{columns} AS {text}{check}")
        }
        Some(_) => {
            let options =
                catalog.table_by_id(view.id).map(|it| it.declared.options.clause()).unwrap_or_default();
            format!("CREATE MATERIALIZED VIEW {shown}{columns}{options} AS {text} WITH NO DATA")
        }
    }
}

/// A view with the same columns that depends on nothing but their types.
pub(super) fn view_of_nulls(catalog: &Catalog, view: &View) -> String {
    let columns = view
        .columns
        .iter()
        .map(|column| format!("NULL::{} AS {}", type_name(catalog, column.ty), name(&column.name)));
    format!("CREATE VIEW {} AS SELECT {}", path(catalog, &view.name), list(columns))
}

/// Its kind and its name. A built-in one would hide a name without a schema.
pub(super) fn text_object(
    catalog: &Catalog,
    object: &orrery_types::catalog::text_objects::TextObject,
) -> String {
    format!(
        "{} {}",
        object.kind.words().to_ascii_uppercase(),
        orrery_types::catalog::full_name(catalog, &object.name)
    )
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
