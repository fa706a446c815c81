//! Finds what uses an extension's functions, operator classes or sampling method. Those have no ids, so the graph of dependencies
//! does not show their users.

use crate::system::operator_classes;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::extensions::{self, system_rows};
use orrery_parse::ast::{Expr, ExprKind, TableExpr};
use orrery_parse::stored;
use orrery_parse::walk::{self, walk};
use orrery_types::catalog::triggers::TriggerFunction;
use orrery_types::catalog::{Catalog, Definition, Node, Table, UserTypeKind};

/// What must be dropped with an extension. Errors: 2BP01 if there is any, without CASCADE; 42501.
pub(super) fn dropped_with(catalog: &Catalog, extension: &str, cascade: bool) -> Result<Vec<Node>> {
    let users = users(catalog, extension, &|node| needs_extension(node, extension));
    if !cascade && let Some(user) = users.first() {
        let message = format!("cannot drop extension {extension} because other objects depend on it");
        return Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
            .with_detail(format!("{} depends on extension {extension}", catalog.describe_node(user)))
            .with_hint("Use DROP ... CASCADE to drop the dependent objects too."));
    }
    // An extension has no owner, so dropping it gives no right over the objects of others.
    users.iter().try_for_each(|user| catalog.require_owner(user.object()))?;
    Ok(users)
}

/// What goes when an extension's schema does. That includes the callers of functions that would still work, since no dump could name them.
pub(super) fn dropped_with_schema(catalog: &Catalog, extension: &str) -> Vec<Node> {
    let is_use = |node: &walk::Node<'_>| {
        let owner = called_function(node).and_then(extensions::of_function);
        needs_extension(node, extension) || owner.is_some_and(|owner| owner.name == extension)
    };
    let is_user = |definition: &Definition| definition.is_resolved() && has_node(definition, &is_use);
    let mut found = users(catalog, extension, &is_use);
    for table in catalog.tables.values() {
        found.extend(users_in_table(table, extension, &is_user));
    }
    for ty in catalog.types.values() {
        let UserTypeKind::Domain(domain) = &ty.kind else { continue };
        let checks = domain.checks.iter().filter(|check| is_user(&check.expression));
        found.extend(checks.map(|check| Node::Check(ty.id, check.name.clone())));
        found.extend(domain.default.as_ref().is_some_and(is_user).then_some(Node::Object(ty.id)));
    }
    found
}

/// The generated columns, defaults, checks and indexes of a table that use an extension.
fn users_in_table(table: &Table, extension: &str, is_user: &dyn Fn(&Definition) -> bool) -> Vec<Node> {
    let id = table.id.0;
    let mut found = Vec::new();
    for (ordinal, column) in table.visible() {
        found.extend(column.generated.as_ref().is_some_and(is_user).then_some(Node::Column(id, ordinal)));
        found.extend(column.default.as_ref().is_some_and(is_user).then_some(Node::Default(id, ordinal)));
    }
    let checks = table.checks.iter().filter(|check| is_user(&check.expression));
    found.extend(checks.map(|check| Node::Check(id, check.name.clone())));
    for index in &table.indexes {
        // An index keeps its expressions in hidden columns.
        let ordinals = index.columns.iter().map(|key| key.ordinal).chain(index.include.iter().copied());
        let hidden = ordinals.map(|ordinal| &table.columns[ordinal]).filter(|column| column.hidden);
        let mut expressions = hidden.filter_map(|column| column.generated.as_ref());
        let mut classes = index.declared.keys.iter().filter_map(|key| key.class.as_deref());
        if expressions.any(is_user)
            || classes.any(|class| operator_classes::extension_of(class) == Some(extension))
        {
            found.push(Node::Index(id, index.name.clone()));
        }
    }
    found
}

/// The stored queries that have a node for which `is_use` holds, and the triggers that call a function of the extension.
fn users(catalog: &Catalog, extension: &str, is_use: &dyn Fn(&walk::Node<'_>) -> bool) -> Vec<Node> {
    let is_user = |definition: &Definition| definition.is_resolved() && has_node(definition, is_use);
    let views = catalog.views.values().chain(catalog.materialized.values());
    let mut users: Vec<Node> =
        views.filter(|view| is_user(&view.query)).map(|view| Node::Object(view.id)).collect();
    let functions = catalog.functions.values().filter(|function| is_user(&function.body));
    users.extend(functions.map(|function| Node::Object(function.id)));
    let rules = catalog.rules().filter(|(_, rule)| rule.definitions().any(is_user));
    users.extend(rules.map(|(id, rule)| Node::Rule(id, rule.name.clone())));
    for (id, trigger) in catalog.triggers() {
        if let TriggerFunction::BuiltIn(function) = &trigger.function
            && extensions::of_function(function).is_some_and(|found| found.name == extension)
        {
            users.push(Node::Trigger(id, trigger.name.clone()));
        }
    }
    for (id, object) in catalog.access.objects.iter().filter(|(id, _)| catalog.table_by_id(**id).is_some()) {
        let policies =
            object.policies.iter().filter(|policy| policy.using.iter().chain(&policy.check).any(is_user));
        users.extend(policies.map(|policy| Node::Policy(*id, policy.name.clone())));
    }
    users
}

/// Whether any node of a definition's syntax tree passes a test.
pub(super) fn has_node(definition: &Definition, passes: &dyn Fn(&walk::Node<'_>) -> bool) -> bool {
    let mut is_found = false;
    let mut visit = |node: &mut walk::Node<'_>| is_found |= passes(node);
    // A definition parses in one of the two ways, or in neither if it is the body of a routine in another language.
    if let Ok(mut tree) = stored::expression(definition) {
        walk(walk::Node::Expr(&mut tree), &mut visit);
    }
    for mut statement in
        stored::statements(definition).iter().flatten().filter_map(|parsed| parsed.statement.copy_of_rows())
    {
        walk(walk::Node::Statement(&mut statement), &mut visit);
    }
    is_found
}

fn called_function<'tree>(node: &'tree walk::Node<'_>) -> Option<&'tree str> {
    match node {
        walk::Node::Expr(Expr { kind: ExprKind::Function(call), .. })
        | walk::Node::From(TableExpr::Function { call, .. }) => Some(&call.name.text),
        _ => None,
    }
}

/// Whether a node cannot be bound without the extension.
fn needs_extension(node: &walk::Node<'_>, extension: &str) -> bool {
    match node {
        walk::Node::From(TableExpr::Sampled { sample, .. }) => {
            extension == system_rows::EXTENSION.name && sample.method.text == system_rows::METHOD
        }
        _ => called_function(node)
            .is_some_and(|name| !crate::system::written_functions(extension, name).is_empty()),
    }
}
