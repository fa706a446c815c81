//! Objects by their names: what `regclass` and the like make of texts that are not known before a statement runs.

use super::{SYSTEM_RELATIONS, oids, routines, types};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::ExprKind;
use orrery_types::blanks::TrimBlanks;
use orrery_types::catalog::Catalog;
use orrery_types::names;
use orrery_types::{Reg, SqlType};

/// The number that stands for several functions.
const SEVERAL: i64 = -1;

/// The known names of a kind, as [`key`] has them, ascending, and their numbers.
pub fn known_names(catalog: &Catalog, kind: Reg) -> Vec<(String, i64)> {
    let mut all = Vec::new();
    let mut add = |schema: &str, own: &str, is_visible: bool, number: i64| {
        all.push((names::written(schema, own), number));
        if is_visible {
            all.push((own.to_owned(), number));
        }
    };
    match kind {
        Reg::Oid => {}
        Reg::Class => {
            for (number, stored) in oids::relations(catalog) {
                let is_visible = orrery_types::catalog::is_visible(catalog, stored);
                add(catalog.schema_name(stored), names::last(stored), is_visible, number);
                if catalog.temporary.as_ref().is_some_and(|prefix| stored.starts_with(&**prefix)) {
                    add("pg_temp", names::last(stored), false, number);
                }
            }
            SYSTEM_RELATIONS.iter().for_each(|(number, name)| add("pg_catalog", name, true, *number));
        }
        Reg::Type => {
            for (number, schema, name) in types::short_names(catalog) {
                add(&schema, &name, schema == "pg_catalog" || schema == "public", number);
            }
            all.extend(types::type_names(catalog).into_iter().map(|(number, name)| (name, number)));
        }
        Reg::Namespace => {
            all.extend(super::schemas(catalog).into_iter().map(|(number, name)| (name, number)));
        }
        Reg::Proc | Reg::Procedure => {
            for it in routines::all(catalog) {
                let with_types = format!("{}({})", it.name, it.types);
                // The system's own do not take quite what PostgreSQL's do: their names are enough.
                if kind == Reg::Proc || it.schema == "pg_catalog" {
                    add(&it.schema, &it.name, it.is_visible, it.number);
                }
                if kind == Reg::Procedure {
                    add(&it.schema, &with_types, it.is_visible, it.number);
                }
            }
        }
        Reg::Operator => {
            all.extend(super::operators::signatures(catalog).into_iter().map(|(number, name)| (name, number)))
        }
        Reg::Role => all.extend(super::access::role_names(catalog).map(|(number, name)| (name, number))),
    }
    all.sort();
    // Of several with one name the first counts, but for functions, of which none is meant then.
    let is_function = matches!(kind, Reg::Proc | Reg::Procedure);
    all.dedup_by(|next, kept| {
        let is_same = next.0 == kept.0;
        if is_same && is_function && next.1 != kept.1 {
            kept.1 = SEVERAL;
        }
        is_same
    });
    all
}

/// The object that a text names, by what `find` says of [`known_names`]. `None`: there is none. Errors: 42602; 42725 for one of several
/// functions.
pub fn named(
    kind: Reg,
    text: &str,
    database: &str,
    find: &dyn Fn(&str) -> Result<Option<i64>>,
) -> Result<Option<i64>> {
    // The grammar knows all spellings of the built-in types.
    if kind == Reg::Type
        && let Ok(ExprKind::Cast { input, ty }) =
            orrery_parse::expression(&format!("NULL::{text}")).map(|it| it.kind)
        && !matches!(input.kind, ExprKind::Cast { .. } | ExprKind::NamedCast { .. })
    {
        // It reads `regclass[]` as `bigint[]`, though.
        let listed =
            if ty.element() == Some(SqlType::Int8) { find(&key(kind, text, database)?)? } else { None };
        return Ok(listed.or(Some(types::type_oid(ty))));
    }
    let key = key(kind, text, database)?;
    let found = match (find(&key)?, key.split_once('(')) {
        (None, Some((name, _))) if kind == Reg::Procedure => find(name)?,
        (found, _) => found,
    };
    if found == Some(SEVERAL) {
        let message = format!("more than one function named \"{text}\"");
        return Err(Error::new(SqlState::AMBIGUOUS_FUNCTION, message));
    }
    Ok(found)
}

/// A text as it names an object of a kind. Errors: 42602.
pub fn key(kind: Reg, text: &str, database: &str) -> Result<String> {
    let text = match kind {
        Reg::Type => match orrery_parse::relation_name(text, database) {
            Ok(name) => return Ok(name),
            // `character varying`, `integer[]`
            Err(_) => return Ok(text.trim_blanks().to_ascii_lowercase()),
        },
        Reg::Procedure | Reg::Operator => {
            let Some((name, types)) = text.split_once('(') else {
                return orrery_parse::relation_name(text, database);
            };
            let types = types
                .trim_blanks_end()
                .trim_end_matches(')')
                .split(',')
                .map(str::trim_blanks)
                .filter(|it| !it.is_empty());
            // No routine has so many arguments, so the rest need not be read to find none.
            let types: Vec<String> = types.take(usize::from(u16::MAX)).map(type_key).collect();
            if kind == Reg::Operator {
                return Ok(format!(
                    "{}({})",
                    name.trim_blanks().trim_start_matches("pg_catalog."),
                    types.join(",")
                ));
            }
            return Ok(format!("{}({})", orrery_parse::relation_name(name, database)?, types.join(",")));
        }
        _ => text,
    };
    orrery_parse::relation_name(text, database)
}

/// A type as signatures show it: `int4` is `integer`.
fn type_key(text: &str) -> String {
    match orrery_parse::expression(&format!("NULL::{text}")).map(|it| it.kind) {
        Ok(ExprKind::Cast { ty, .. }) => ty.name(),
        _ if text.eq_ignore_ascii_case("none") => "NONE".to_owned(),
        _ => text.to_owned(),
    }
}
