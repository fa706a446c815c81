//! Types and functions as statements. A function whose body is a string is created without checking it, so it
//! can precede the tables that it reads, whose defaults and checks may call it.

use super::syntax::{self, list, literal, name, path, type_name};
use orrery_sql::bind::print::{self, Style};
use orrery_sql::system::function_definition;
use orrery_types::SqlType;
use orrery_types::catalog::declared::collate_clause;
use orrery_types::catalog::{Catalog, Check, Function, UserType, UserTypeKind};
use orrery_types::text_backed::TextBacked;

pub(super) fn function_statement(catalog: &Catalog, function: &Function) -> String {
    function_definition(catalog, function, Style::Script).trim_end().to_owned()
}

pub(super) fn type_statements(catalog: &Catalog, ty: &UserType) -> Vec<String> {
    type_statement(catalog, ty).into_iter().chain(without_default(catalog, ty)).collect()
}

pub(super) fn domain_check(catalog: &Catalog, check: &Check) -> String {
    let condition = print::domain_check(catalog, &check.expression, Style::Script);
    format!("CONSTRAINT {} CHECK ({condition})", name(&check.name))
}

/// A domain begins with the default of the one under it; this one has none.
fn without_default(catalog: &Catalog, ty: &UserType) -> Option<String> {
    let UserTypeKind::Domain(domain) = &ty.kind else { return None };
    let below = catalog.domains(domain.parent?).pop()?;
    let is_gone = domain.default.is_none() && below.default.is_some();
    is_gone.then(|| format!("ALTER DOMAIN {} DROP DEFAULT", path(catalog, &ty.name)))
}

/// `None` for a type that another statement creates.
fn type_statement(catalog: &Catalog, ty: &UserType) -> Option<String> {
    let shown = path(catalog, &ty.name);
    Some(match &ty.kind {
        UserTypeKind::Backed(TextBacked::Range(span)) => {
            let multirange = type_name(catalog, SqlType::TextBacked(TextBacked::Multirange(*span)));
            let collation = if span.element() == SqlType::Text { ", collation = \"C\"" } else { "" };
            format!(
                "CREATE TYPE {shown} AS RANGE (subtype = {}{collation}, multirange_type_name = {multirange})",
                span.element()
            )
        }
        UserTypeKind::Backed(_) | UserTypeKind::Vector(_) => return None,
        UserTypeKind::Enum(labels) => {
            let labels = labels.iter().map(|label| literal(label));
            format!("CREATE TYPE {shown} AS ENUM ({})", list(labels))
        }
        UserTypeKind::Composite(fields) => {
            let fields = fields.iter().map(|(field, ty, domain)| {
                let domain = domain.and_then(|id| catalog.types.get(&id));
                let ty = domain.map_or_else(
                    || type_name(catalog, *ty),
                    |it| path(catalog, &it.name) + catalog.domain_brackets(*ty, it.id),
                );
                format!("{} {ty}", name(field))
            });
            format!("CREATE TYPE {shown} AS ({})", list(fields))
        }
        UserTypeKind::Domain(domain) => {
            let parent = domain.parent.and_then(|id| catalog.types.get(&id));
            let base = parent.map_or_else(|| type_name(catalog, domain.base), |it| path(catalog, &it.name));
            let mut text = format!("CREATE DOMAIN {shown} AS {base}");
            text.push_str(&collate_clause(domain.collation.as_deref()));
            if let Some(default) = &domain.default {
                text.push_str(&format!(" DEFAULT {}", syntax::default_text(catalog, default)));
            }
            text.push_str(if domain.not_null { " NOT NULL" } else { "" });
            for check in &domain.checks {
                text.push_str(&format!(" {}", domain_check(catalog, check)));
            }
            text
        }
    })
}

/// They come after the rows, which must not fire them.
pub(super) fn trigger_statements(catalog: &Catalog) -> Vec<String> {
    let (mut all, relation) = (Vec::new(), |id| {
        catalog
            .relation_name(id)
            .filter(|it| !orrery_types::catalog::is_temporary(it))
            .map(|it| path(catalog, it))
    });
    for (id, trigger) in catalog.triggers() {
        let Some(on) = relation(id) else { continue };
        all.push(orrery_sql::system::triggers::trigger_definition(catalog, id, trigger, Style::Script));
        let own = (trigger.firing != orrery_types::catalog::triggers::Firing::Origin)
            .then_some((id, trigger.firing));
        all.extend(
            own.iter()
                .chain(&trigger.partition_firings)
                .filter(|(id, _)| catalog.triggers_of(*id).iter().any(|it| it.trigger.id == trigger.id))
                .filter_map(|(id, firing)| {
                    Some(format!(
                        "ALTER TABLE {} {} TRIGGER {}",
                        relation(*id)?,
                        firing.clause(),
                        name(&trigger.name)
                    ))
                }),
        );
        all.extend(
            trigger
                .comment
                .iter()
                .map(|it| format!("COMMENT ON TRIGGER {} ON {on} IS {}", name(&trigger.name), literal(it))),
        );
    }
    all
}

/// Like triggers, rules come after the rows.
pub(super) fn rule_statements(catalog: &Catalog) -> Vec<String> {
    let mut all = Vec::new();
    for (id, rule) in catalog.rules() {
        let Some(stored) =
            catalog.relation_name(id).filter(|stored| !orrery_types::catalog::is_temporary(stored))
        else {
            continue;
        };
        let on = path(catalog, stored);
        all.push(print::rule(catalog, id, rule, Style::Script));
        if rule.firing != orrery_types::catalog::triggers::Firing::Origin {
            all.push(format!("ALTER TABLE {on} {} RULE {}", rule.firing.clause(), name(&rule.name)));
        }
        all.extend(
            rule.comment
                .iter()
                .map(|text| format!("COMMENT ON RULE {} ON {on} IS {}", name(&rule.name), literal(text))),
        );
    }
    all
}
