//! Prints CREATE RULE.

use super::{Printer, RowNames, Style, with_expression};
use orrery_base::Result;
use orrery_parse::ast::RowAlias;
use orrery_parse::stored;
use orrery_parse::walk::Node;
use orrery_types::catalog::rules::{RewriteRule, RuleAction};
use orrery_types::catalog::{Catalog, Definition, full_name, visible_name};
use orrery_types::names::quoted;

/// The statement that creates a rule on a relation, without a semicolon.
pub fn rule(catalog: &Catalog, relation: u32, rule: &RewriteRule, style: Style) -> String {
    let stored = catalog.relation_name(relation).unwrap_or_default();
    let on = if style == Style::Pretty { visible_name(catalog, stored) } else { full_name(catalog, stored) };
    let mut text = format!("CREATE RULE {} AS\n    ON {} TO {on}", quoted(&rule.name), rule.operation.name());
    if let Some(condition) = rule_condition(catalog, rule, style) {
        text += &format!("\n   WHERE {condition}");
    }
    text += if rule.is_instead { " DO INSTEAD " } else { " DO " };
    text + &rule_actions(catalog, rule, style)
}

pub fn rule_condition(catalog: &Catalog, rule: &RewriteRule, style: Style) -> Option<String> {
    Some(with_expression(catalog, rule.condition.as_ref()?, style, |printer, tree| {
        printer.taken.extend(RowAlias::DEFAULTS.map(str::to_owned));
        printer.expr(tree, 0);
    }))
}

pub fn rule_actions(catalog: &Catalog, rule: &RewriteRule, style: Style) -> String {
    let actions = Vec::from_iter(rule.actions.iter().map(|action| match action {
        // As elsewhere, a definition that cannot be read shows its stored text.
        RuleAction::Statement(code) => {
            statement(catalog, code, style).unwrap_or_else(|_| code.code().to_owned())
        }
        RuleAction::Notify { channel, payload } if payload.is_empty() => {
            format!("NOTIFY {}", quoted(channel))
        }
        RuleAction::Notify { channel, payload } => {
            format!("NOTIFY {}, '{}'", quoted(channel), payload.replace('\'', "''"))
        }
    }));
    match &actions[..] {
        [] => "NOTHING".to_owned(),
        [one] => one.clone(),
        several => format!("({};\n)", several.join(";\n")),
    }
}

fn statement(catalog: &Catalog, definition: &Definition, style: Style) -> Result<String> {
    let all = stored::annotated_statements(definition)?;
    let mut printer = Printer::new(catalog, style);
    printer.taken.extend(RowAlias::DEFAULTS.map(str::to_owned));
    for parsed in &all {
        if let Some(mut copy) = parsed.statement.copy_of_rows() {
            printer.names_of_rows = RowNames::of(catalog, definition, Node::Statement(&mut copy));
        }
        printer.statement(&parsed.statement);
    }
    Ok(printer.out)
}
