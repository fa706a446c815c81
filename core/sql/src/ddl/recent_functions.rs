//! Keeps the functions of PostgreSQL 16 to 18 out of stored definitions while an older member of the cluster could not bind them.

use orrery_base::Result;
use orrery_expr::functions;
use orrery_parse::ast::{Callee, Expr, ExprKind, TableExpr};
use orrery_parse::walk::Node;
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
    let security = catalog.access.of(id);
    let mut all = expressions
        .map(|definition| &*definition)
        .chain(catalog.view_by_id(id).map(|view| &view.query))
        .chain(catalog.materialized.get(&id).map(|view| &view.query))
        .chain(catalog.functions.get(&id).map(|function| &function.body))
        .chain(security.policies.iter().flat_map(|policy| policy.using.iter().chain(&policy.check)))
        .chain(security.triggers.iter().filter_map(|trigger| trigger.condition.as_ref()));
    if all.any(has_recent_call) { Err(refusal) } else { Ok(()) }
}

fn has_recent_call(definition: &Definition) -> bool {
    super::extension_users::has_node(definition, &|node| {
        let (Node::Expr(Expr { kind: ExprKind::Function(call), .. })
        | Node::From(TableExpr::Function { call, .. })) = node
        else {
            return false;
        };
        // `json(x)` has always been a cast.
        let is_sql_json = call.json.is_some() && (call.name.text != "json" || call.callee == Callee::Syntax);
        call.callee != Callee::Any && (is_sql_json || functions::is_recent(&call.name.text, call.args.len()))
    })
}
