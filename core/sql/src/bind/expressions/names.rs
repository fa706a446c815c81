//! What an output column is called when nobody names it (PostgreSQL's FigureColname).

use orrery_parse::ast::{Expr, ExprKind, Query, SelectItem, SetExpr};
use orrery_types::SqlType;

/// The name of an output column.
pub(crate) fn output_name(expr: &Expr) -> String {
    figure(expr).map_or_else(|| "?column?".to_owned(), |(name, _)| name)
}

/// What an index calls the column of an expression.
pub(crate) fn index_column(expr: &Expr) -> String {
    figure(expr).map_or_else(|| "expr".to_owned(), |it| it.0)
}

/// A name, and whether it is a strong one (a column's or a function's).
fn figure(expr: &Expr) -> Option<(String, bool)> {
    let weak = |name: &str| Some((name.to_owned(), false));
    let strong = |name: &str| Some((name.to_owned(), true));
    match &expr.kind {
        ExprKind::Column { name, .. } => {
            strong(orrery_types::names::split_written(&name.text).map_or(&name.text, |it| it.1))
        }
        ExprKind::Function(call)
            if matches!(&*call.name.text, "collate" | crate::system::collations::INDEX_KEY) =>
        {
            figure(call.args.first()?)
        }
        ExprKind::Function(call) if call.is_json_predicate() => None,
        ExprKind::Function(function) => {
            strong(function.label.unwrap_or(orrery_types::names::last(&function.name.text)))
        }
        ExprKind::Coalesce(_) => strong("coalesce"),
        ExprKind::NullIf(..) => strong("nullif"),
        ExprKind::Extreme { greatest, .. } => strong(if *greatest { "greatest" } else { "least" }),
        ExprKind::Exists(_) => strong("exists"),
        ExprKind::NamedCast { input, named } => match figure(input) {
            Some((name, true)) => Some((name, true)),
            _ => weak(orrery_types::names::last(&named.name.text)),
        },
        ExprKind::Field { name, .. } => strong(&name.text),
        ExprKind::Row(_) => strong("row"),
        ExprKind::Array(_) | ExprKind::ArrayQuery(_) => strong("array"),
        ExprKind::AllFields(input) | ExprKind::Subscript { input, .. } => figure(input),
        ExprKind::Regclass(_) => weak("regclass"),
        ExprKind::Cast { input, ty } => match figure(input) {
            Some((name, true)) => Some((name, true)),
            _ => weak(type_name(*ty)),
        },
        ExprKind::Case { otherwise, .. } => match otherwise.as_deref().and_then(figure) {
            Some((name, true)) => Some((name, true)),
            _ => weak("case"),
        },
        ExprKind::Subquery(query) => subquery_name(query),
        _ => None,
    }
}

fn subquery_name(query: &Query) -> Option<(String, bool)> {
    let mut body = &query.body;
    while let SetExpr::Query(inner) = body {
        body = &inner.body;
    }
    let select = match body {
        SetExpr::Select(select) => select,
        SetExpr::Values { .. } => return Some(("column1".to_owned(), true)),
        _ => return None,
    };
    match select.items.first()? {
        SelectItem::Star { .. } => None,
        SelectItem::Expr { alias: Some(alias), .. } => Some((alias.text.clone(), true)),
        // Here even the name of a nameless value is a name.
        SelectItem::Expr { expr, alias: None } => Some((output_name(expr), true)),
    }
}

/// The name `pg_type` has for it.
fn type_name(ty: SqlType) -> &'static str {
    match ty {
        SqlType::Unknown => "unknown",
        SqlType::Bool => "bool",
        SqlType::Int2 => "int2",
        SqlType::Int4 => "int4",
        SqlType::Int8 => "int8",
        SqlType::Reg(_) => ty.base_name(),
        SqlType::Float4 => "float4",
        SqlType::Float8 => "float8",
        SqlType::Numeric | SqlType::Decimal { .. } => "numeric",
        SqlType::Text => "text",
        SqlType::Varchar(_) => "varchar",
        SqlType::Name => "name",
        SqlType::QuotedChar => "char",
        SqlType::Bytea => "bytea",
        SqlType::Vector(kind, _) => kind.name(),
        SqlType::Date => "date",
        SqlType::Timestamp => "timestamp",
        SqlType::Timestamptz => "timestamptz",
        SqlType::Interval => "interval",
        SqlType::Uuid => "uuid",
        SqlType::Time => "time",
        SqlType::Char(_) => "bpchar",
        SqlType::Json => "json",
        SqlType::Jsonb => "jsonb",
        // An array is called as its elements.
        SqlType::Array(element) => type_name(element.ty()),
        SqlType::Record(_) => "row",
        SqlType::Enum(_) => "enum",
        SqlType::TextBacked(own) => own.about().short,
        SqlType::Typmod(typmod) => type_name(typmod.layout()),
    }
}
