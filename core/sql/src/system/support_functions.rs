//! How users' aggregates and operators name their functions: in `pg_aggregate`, in `pg_operator` and in statements.

use super::functions::{number_of, of_system};
use super::{BOOL, CatalogView, OID, TEXT, oid, oids, opt_text, type_text};
use orrery_types::catalog::{Catalog, Function, SupportFunction, UserAggregate, full_name};
use orrery_types::datum::Datum;
use orrery_types::names::{self, quoted};

/// `catalog.sql` adds the built-in aggregates and the other columns.
pub(super) const VIEWS: &[CatalogView] = &[CatalogView {
    schema: "pg_catalog",
    name: "pg_aggregate",
    columns: &[
        ("aggfnoid", OID),
        ("aggtransfn", OID),
        ("aggfinalfn", OID),
        ("aggfinalextra", BOOL),
        ("aggtranstype", OID),
        ("agginitval", TEXT),
    ],
    rows: aggregates,
}];

fn aggregates(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |function: &Function| {
        let it = function.aggregate()?;
        Some(vec![
            oid(oids::of(function.id)),
            oid(number(catalog, &it.transition)),
            oid(it.finish.as_ref().map_or(0, |it| number(catalog, it))),
            Datum::Bool(it.finish_takes_arguments),
            oid(number_of(catalog, it.state)),
            opt_text(it.initial.as_ref()),
        ])
    };
    catalog.functions.values().filter_map(|it| row(it)).collect()
}

pub(super) fn number(catalog: &Catalog, function: &SupportFunction) -> i64 {
    match function {
        SupportFunction::User(id) => oids::of(*id),
        SupportFunction::BuiltIn(name) => {
            let listed = of_system(catalog).find(|it| it.name == *name).map(|it| it.number);
            listed.or_else(|| unlisted(catalog).find(|it| it.1 == name).map(|it| it.0)).unwrap_or(0)
        }
    }
}

/// Functions such as `int4pl` are not in `pg_proc`. Those in use get a number, so that `regproc` can print them for pg_dump.
pub(super) fn unlisted(catalog: &Catalog) -> impl Iterator<Item = (i64, &String)> {
    let used = catalog.functions.values().flat_map(|it| it.support_functions()).filter_map(|it| match it {
        SupportFunction::BuiltIn(name) if orrery_expr::functions::scalars(name).is_empty() => Some(name),
        _ => None,
    });
    (oids::SUPPORT_FUNCTIONS..).zip(std::collections::BTreeSet::from_iter(used))
}

fn name(catalog: &Catalog, function: &SupportFunction) -> String {
    match function {
        SupportFunction::User(id) => full_name(catalog, catalog.name_by_id(*id).unwrap_or_default()),
        SupportFunction::BuiltIn(name) => format!("pg_catalog.{}", quoted(name)),
    }
}

pub(super) fn aggregate_definition(
    catalog: &Catalog,
    function: &Function,
    aggregate: &UserAggregate,
    arguments: &str,
) -> String {
    let mut options = vec![
        format!("SFUNC = {}", name(catalog, &aggregate.transition)),
        format!("STYPE = {}", type_text(catalog, aggregate.state)),
    ];
    options.extend(aggregate.initial.iter().map(|it| format!("INITCOND = '{}'", it.replace('\'', "''"))));
    options.extend(aggregate.finish.iter().map(|it| format!("FINALFUNC = {}", name(catalog, it))));
    options.extend(aggregate.finish_takes_arguments.then(|| "FINALFUNC_EXTRA".to_owned()));
    let arguments = if arguments.is_empty() { "*" } else { arguments };
    format!("CREATE AGGREGATE {}({arguments}) ({})", full_name(catalog, &function.name), options.join(", "))
}

pub(super) fn operator_definition(
    catalog: &Catalog,
    operator: &Function,
    function: &SupportFunction,
) -> String {
    let sides = operator.parameters.iter().rev().zip(["RIGHTARG", "LEFTARG"]).rev();
    let sides = Vec::from_iter(sides.map(|(it, side)| format!("{side} = {}", type_text(catalog, it.ty))));
    format!(
        "CREATE OPERATOR {} (FUNCTION = {}, {})",
        operator_name(catalog, operator),
        name(catalog, function),
        sides.join(", ")
    )
}

/// `schema.symbol`
pub fn operator_name(catalog: &Catalog, operator: &Function) -> String {
    format!("{}.{}", quoted(catalog.schema_name(&operator.name)), names::last(&operator.name))
}

/// As ALTER and COMMENT name an operator.
pub fn operator_identity(catalog: &Catalog, operator: &Function) -> String {
    let types = Vec::from_iter(operator.parameters.iter().map(|it| type_text(catalog, it.ty)));
    format!(
        "OPERATOR {} ({}{})",
        operator_name(catalog, operator),
        if types.len() == 1 { "NONE, " } else { "" },
        types.join(", ")
    )
}
