//! Qualifies what extensions bring. PostgreSQL, which may read a dump, finds it only in the extension's schema.

use super::Printer;
use crate::bind::stored::annotate::operator_extension;
use orrery_expr::functions;
use orrery_parse::ast::{Expr, ExprKind};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Ref, UserTypeKind};
use orrery_types::names::quoted;

impl Printer<'_> {
    pub(super) fn extension_schema(&mut self, function: &str) {
        let owner =
            functions::extensions::scalars(function).first().filter(|_| functions::is_of_extension(function));
        let owner = owner.map(|(extension, _)| *extension).or_else(|| functions::extension_of(function));
        if let Some(schema) = owner.and_then(|extension| unsearched_schema(self.catalog, extension)) {
            self.push(&format!("{schema}."));
        }
    }

    /// The symbol, or `OPERATOR(schema.symbol)`.
    pub(super) fn operator(&self, op: &str, operands: &[&Expr]) -> String {
        let is_symbol = self.is_like_postgres() && !op.starts_with(char::is_alphabetic);
        let extension = operands
            .iter()
            .filter(|_| is_symbol)
            .find_map(|it| operator_extension(op, self.implicit_type(it)?));
        // Bit strings are not marked, but only one extension has these.
        extension
            .or((is_symbol && matches!(op, "<~>" | "<%>")).then_some("vector"))
            .and_then(|it| unsearched_schema(self.catalog, it))
            .map_or_else(|| op.to_owned(), |schema| format!("OPERATOR({schema}.{op})"))
    }

    /// Whether an implicit cast only marks an extension's operator. Nothing but a literal is implicitly cast to an extension's type.
    pub(super) fn is_operator_mark(&self, expr: &Expr) -> bool {
        matches!(&expr.kind, ExprKind::Coerced { input, .. } if !matches!(input.kind, ExprKind::String(_) | ExprKind::Null))
            && self.implicit_type(expr).is_some_and(|ty| operator_extension("=", ty).is_some())
    }

    fn implicit_type(&self, expr: &Expr) -> Option<SqlType> {
        let ExprKind::Coerced { ty, .. } = &expr.kind else { return None };
        let Some(named) = &ty.named else { return Some(ty.ty) };
        let Ref::Object(id) = Ref::of(&named.name.text)? else { return None };
        match self.catalog.types.get(&id)?.kind {
            UserTypeKind::Backed(own) if !named.is_array => Some(SqlType::TextBacked(own)),
            UserTypeKind::Vector(kind) if !named.is_array => Some(kind.ty()),
            _ => None,
        }
    }
}

/// The extension's schema, unless it is in `search_path`.
pub(crate) fn unsearched_schema(catalog: &Catalog, extension: &str) -> Option<String> {
    let schema = catalog.extensions.get(extension)?.schema;
    let path = catalog.searched(catalog.viewer.current, catalog.path.as_ref())?;
    (!path.contains(&schema))
        .then(|| quoted(schema.and_then(|id| catalog.schemas.get(&id)).map_or("public", String::as_str)))
}
