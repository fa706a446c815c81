//! Finds the stored queries that use an extension's functions written in SQL or its sampling method, and the triggers that call
//! its function. Those have no ids, so the graph of dependencies does not show them.

use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::extensions::{self, system_rows};
use orrery_parse::ast::{Expr, ExprKind, TableExpr};
use orrery_parse::stored;
use orrery_parse::walk::{self, walk};
use orrery_types::catalog::triggers::TriggerFunction;
use orrery_types::catalog::{Catalog, Definition, Node};

/// What must be dropped with an extension. Errors: 2BP01 if there is any, without CASCADE; 42501.
pub(super) fn dropped_with(catalog: &Catalog, extension: &str, cascade: bool) -> Result<Vec<Node>> {
    let users = of(catalog, extension);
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

/// The users of an extension.
pub(super) fn of(catalog: &Catalog, extension: &str) -> Vec<Node> {
    let is_user = |definition: &Definition| {
        definition.is_resolved() && has_node(definition, &|node| is_use(node, extension))
    };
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

fn is_use(node: &walk::Node<'_>, extension: &str) -> bool {
    match node {
        walk::Node::Expr(Expr { kind: ExprKind::Function(call), .. })
        | walk::Node::From(TableExpr::Function { call, .. }) => {
            !crate::system::written_functions(extension, &call.name.text).is_empty()
        }
        walk::Node::From(TableExpr::Sampled { sample, .. }) => {
            extension == system_rows::EXTENSION.name && sample.method.text == system_rows::METHOD
        }
        _ => false,
    }
}
