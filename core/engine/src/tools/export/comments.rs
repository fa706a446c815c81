//! COMMENT ON for every comment.

use super::syntax::text_object;
use super::syntax::{literal, name, own, path};
use orrery_types::catalog::{Catalog, Commented, CommentedPart, UserTypeKind, is_temporary};

/// The statements for all but policies, which a script creates later.
pub(super) fn statements(catalog: &Catalog) -> Vec<String> {
    statements_for(catalog, |part| !matches!(part, CommentedPart::Policy(_)))
}

pub(super) fn policy_statements(catalog: &Catalog) -> Vec<String> {
    statements_for(catalog, |part| matches!(part, CommentedPart::Policy(_)))
}

/// The statements, in an order that does not depend on ids.
fn statements_for(catalog: &Catalog, is_wanted: fn(&CommentedPart) -> bool) -> Vec<String> {
    let comments = catalog.comments.iter().filter(|(on, _)| is_wanted(&on.part));
    let mut statements: Vec<String> = comments
        .filter_map(|(on, text)| Some(format!("COMMENT ON {} IS {}", target(catalog, on)?, literal(text))))
        .collect();
    statements.sort();
    statements
}

/// The object of a comment; `None` for a temporary object.
fn target(catalog: &Catalog, on: &Commented) -> Option<String> {
    if let CommentedPart::Function(function) = &on.part {
        return Some(format!("FUNCTION {function}"));
    }
    if let Some(function) = catalog.functions.get(&on.object) {
        if let Some(cast) = function.cast() {
            return Some(orrery_sql::system::cast_identity(catalog, cast));
        }
        if function.is_operator() {
            return Some(orrery_sql::system::operator_identity(catalog, function));
        }
        let kind = if function.is_procedure { "PROCEDURE" } else { "FUNCTION" };
        let signature = catalog.signature(function);
        let types = signature.find('(').map_or("()", |start| &signature[start..]);
        return Some(format!("{kind} {}{types}", path(catalog, &function.name)));
    }
    if let Some(it) = catalog.publications.get(&on.object) {
        return Some(format!("PUBLICATION {}", name(&it.name)));
    }
    if let Some(object) = catalog.text_objects.get(&on.object) {
        return Some(text_object(catalog, object));
    }
    let (kind, owner) = object(catalog, on.object)?;
    let shown = if kind == "SCHEMA" { name(owner) } else { path(catalog, owner) };
    Some(match &on.part {
        CommentedPart::Whole => format!("{kind} {shown}"),
        CommentedPart::Column(ordinal) => {
            format!("COLUMN {shown}.{}", name(column(catalog, on.object, *ordinal)?))
        }
        CommentedPart::Index(index) => format!("INDEX {}", path(catalog, index)),
        CommentedPart::Constraint(constraint) if kind == "DOMAIN" => {
            format!("CONSTRAINT {} ON DOMAIN {shown}", own(constraint))
        }
        CommentedPart::Constraint(constraint) => format!("CONSTRAINT {} ON {shown}", own(constraint)),
        CommentedPart::Policy(id) => {
            let policy = catalog.access.of(on.object).policies.iter().find(|policy| policy.id == *id)?;
            format!("POLICY {} ON {shown}", name(&policy.name))
        }
        CommentedPart::Function(_) => return None,
    })
}

fn object(catalog: &Catalog, id: u32) -> Option<(&'static str, &str)> {
    if id == 0 {
        return Some(("SCHEMA", "public"));
    }
    if let Some(schema) = catalog.schemas.get(&id) {
        return Some(("SCHEMA", schema));
    }
    let found = if let Some(table) = catalog.table_by_id(id) {
        let is_view = catalog.materialized.contains_key(&id);
        (if is_view { "MATERIALIZED VIEW" } else { "TABLE" }, table.name.as_str())
    } else if let Some(view) = catalog.views.values().find(|it| it.id == id) {
        ("VIEW", view.name.as_str())
    } else if let Some(ty) = catalog.types.get(&id) {
        let is_domain = matches!(ty.kind, UserTypeKind::Domain(_));
        (if is_domain { "DOMAIN" } else { "TYPE" }, ty.name.as_str())
    } else {
        ("SEQUENCE", catalog.sequences.get(&id)?.name.as_deref()?)
    };
    (!is_temporary(found.1)).then_some(found)
}

fn column(catalog: &Catalog, id: u32, ordinal: usize) -> Option<&str> {
    if let Some(table) = catalog.table_by_id(id) {
        return table.columns.get(ordinal).map(|it| it.name.as_str());
    }
    if let Some(view) = catalog.views.values().find(|it| it.id == id) {
        return view.columns.get(ordinal).map(|it| it.name.as_str());
    }
    match &catalog.types.get(&id)?.kind {
        UserTypeKind::Composite(fields) => fields.get(ordinal).map(|it| it.0.as_str()),
        UserTypeKind::Enum(_)
        | UserTypeKind::Backed(_)
        | UserTypeKind::Vector(_)
        | UserTypeKind::Domain(_) => None,
    }
}
