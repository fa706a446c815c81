//! Qualifies what extensions bring. PostgreSQL, which may read a dump, finds it only in the extension's schema.

use super::Printer;
use orrery_expr::functions::extensions;
use orrery_parse::ast::{Expr, ExprKind};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Ref, UserTypeKind};
use orrery_types::names::quoted;
use orrery_types::text_backed::TextBacked;

impl Printer<'_> {
    pub(super) fn extension_schema(&mut self, function: &str) {
        if let Some(schema) = extensions::of_function(function)
            .and_then(|extension| unsearched_schema(self.catalog, extension.name))
        {
            self.push(&format!("{schema}."));
        }
    }

    /// The symbol, or `OPERATOR(schema.symbol)`.
    pub(super) fn operator(&self, op: &str, operands: &[&Expr]) -> String {
        let implied = self.implied.iter().find(|(operator, left)| {
            orrery_types::names::last(&operator.name) == op
                && operands.first().is_some_and(|first| std::ptr::eq(*first, *left))
        });
        if let Some((operator, _)) = implied {
            return self.users_symbol(operator);
        }
        let is_symbol = self.is_like_postgres() && !op.starts_with(char::is_alphabetic);
        let extension = operands
            .iter()
            .filter(|_| is_symbol)
            .find_map(|it| extensions::of_operator(op, self.implicit_type(it)?));
        // Bit strings are not marked, but only one extension has these.
        extension
            .or((is_symbol && matches!(op, "<~>" | "<%>")).then_some("vector"))
            .and_then(|it| unsearched_schema(self.catalog, it))
            .map_or_else(|| op.to_owned(), |schema| format!("OPERATOR({schema}.{op})"))
    }

    /// Whether an implicit cast only marks an extension's operator. Nothing but a literal is implicitly cast to an extension's type,
    /// to `point` or to `integer[]`.
    pub(super) fn is_operator_mark(&self, expr: &Expr) -> bool {
        matches!(&expr.kind, ExprKind::Coerced { input, .. } if !matches!(input.kind, ExprKind::String(_) | ExprKind::Null))
            && self.implicit_type(expr).is_some_and(|ty| {
                extensions::of_type(ty.element().unwrap_or(ty)).is_some()
                    || ty == SqlType::TextBacked(TextBacked::Point)
                    || ty.element() == Some(SqlType::Int4)
            })
    }

    fn implicit_type(&self, expr: &Expr) -> Option<SqlType> {
        let ExprKind::Coerced { ty, .. } = &expr.kind else { return None };
        let Some(named) = &ty.named else { return Some(ty.ty) };
        let Ref::Object(id) = Ref::of(&named.name.text)? else { return None };
        match self.catalog.types.get(&id)?.kind {
            UserTypeKind::Backed(own) if !named.is_array => Some(SqlType::TextBacked(own)),
            UserTypeKind::Backed(own) => SqlType::TextBacked(own).array(),
            UserTypeKind::Vector(kind) if !named.is_array => Some(kind.ty()),
            _ => None,
        }
    }
}

/// The extension's schema, unless it is in `search_path`.
pub(crate) fn unsearched_schema(catalog: &Catalog, extension: &str) -> Option<String> {
    let schema = catalog.extensions.get(extension)?.schema;
    let path = catalog.searched(catalog.viewer.current, catalog.path.as_ref()).unwrap_or_else(|| vec![None]);
    (!path.contains(&schema))
        .then(|| quoted(schema.and_then(|id| catalog.schemas.get(&id)).map_or("public", String::as_str)))
}
