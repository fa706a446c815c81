//! Keeps the functions of PostgreSQL 16 to 18 out of stored definitions while an older member of the cluster could not bind them.

use orrery_base::Result;
use orrery_expr::functions;
use orrery_parse::ast::{Callee, Expr, ExprKind, TableExpr};
use orrery_parse::stored;
use orrery_parse::walk::{Node, walk};
use orrery_types::catalog::{Catalog, CatalogFormat, Definition, Function, Table, UserType};

/// Checks the definitions of an object. Errors: 55000.
pub(super) fn check(catalog: &Catalog, id: u32) -> Result<()> {
    let Err(refusal) =
        catalog.format.require(CatalogFormat::V12, "a function of PostgreSQL 16 or later in a definition")
    else {
        return Ok(());
    };
    let mut table = catalog.table_by_id(id).map(|table| Table::clone(table));
    let mut domain = catalog.types.get(&id).map(|ty| UserType::clone(ty));
    let mut function = catalog.functions.get(&id).map(|function| Function::clone(function));
    let expressions = table
        .iter_mut()
        .flat_map(Table::definitions_mut)
        .chain(domain.iter_mut().flat_map(UserType::definitions_mut))
        .chain(function.iter_mut().flat_map(Function::defaults_mut));
    let security = catalog.access.of(id); let mut all = expressions
        .map(|definition| &*definition)
        .chain(catalog.view_by_id(id).map(|view| &view.query))
        .chain(catalog.materialized.get(&id).map(|view| &view.query))
        .chain(catalog.functions.get(&id).map(|function| &function.body))
.chain(security.policies.iter().flat_map(|policy| policy.using.iter().chain(&policy.check)))
.chain(security.triggers.iter().filter_map(|trigger| trigger.condition.as_ref()));
    if all.any(has_recent_call) { Err(refusal) } else { Ok(()) }
}

fn has_recent_call(definition: &Definition) -> bool {
    let mut is_found = false;
    let mut visit = |node: &mut Node<'_>| {
        if let Node::Expr(Expr { kind: ExprKind::Function(call), .. })
        | Node::From(TableExpr::Function { call, .. }) = node
        {
            // `json(x)` has always been a cast.
            let is_sql_json =
                call.json.is_some() && (call.name.text != "json" || call.callee == Callee::Syntax);
            is_found |= call.callee != Callee::Any
                && (is_sql_json || functions::is_recent(&call.name.text, call.args.len()));
        }
    };
    // A definition parses in one of the two ways, or in neither if it is the body of a routine in another language.
    if let Ok(mut tree) = stored::expression(definition) {
        walk(Node::Expr(&mut tree), &mut visit);
    }
    for mut statement in
        stored::statements(definition).iter().flatten().filter_map(|parsed| parsed.statement.copy_of_rows())
    {
        walk(Node::Statement(&mut statement), &mut visit);
    }
    is_found
}
