//! The rules of CREATE RULE. `pg_rewrite`, `pg_rules` and `pg_get_ruledef` are written in SQL over this relation.

use super::{BOOL, CatalogView, NAME, OID, TEXT, oid, oids, relations, text};
use crate::bind::print::{self, Style};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::triggers::Operation;
use orrery_types::datum::Datum;
use orrery_types::names;

/// The number of `pg_rewrite`.
pub(super) const CLASS: i64 = 2618;

pub(super) const VIEWS: &[CatalogView] = &[CatalogView {
    schema: "pg_catalog",
    name: "pg_stored_rules",
    columns: &[
        ("oid", OID),
        ("rulename", NAME),
        ("ev_class", OID),
        ("ev_type", TEXT),
        ("ev_enabled", TEXT),
        ("is_instead", BOOL),
        ("ev_qual", TEXT),
        ("ev_action", TEXT),
        ("schemaname", NAME),
        ("tablename", NAME),
        ("definition", TEXT),
        ("pretty_definition", TEXT),
    ],
    rows,
}];

fn rows(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let rows = catalog.rules().filter_map(|(relation, rule)| {
        let stored = catalog.relation_name(relation).filter(|name| relations::is_seen(catalog, name))?;
        let event = match rule.operation {
            Operation::Update => "2",
            Operation::Insert => "3",
            Operation::Delete | Operation::Truncate => "4",
        };
        Some(vec![
            oid(oids::of(rule.id)),
            text(&rule.name),
            oid(oids::of(relation)),
            text(event),
            text(["O", "R", "A", "D"][rule.firing as usize]),
            rule.is_instead.into(),
            text(print::rule_condition(catalog, rule, Style::Catalog).as_deref().unwrap_or("<>")),
            text(print::rule_actions(catalog, rule, Style::Catalog)),
            text(catalog.schema_name(stored)),
            text(names::last(stored)),
            text(print::rule(catalog, relation, rule, Style::Catalog) + ";"),
            text(print::rule(catalog, relation, rule, Style::Pretty) + ";"),
        ])
    });
    rows.collect()
}
