//! Casts to `regclass[]` and the like. A constant is cast element by element, so that a definition depends on each object.

use super::ast::{Expr, ExprKind};
use super::lexer::Kind;
use super::parser::Parser;
use super::types::simple;
use orrery_base::Result;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrery_types::{Element, Reg, SqlType};

impl Parser<'_> {
    /// The kind of objects, if the name of such an array type comes next.
    pub(super) fn reg_array(&mut self) -> Result<Option<Reg>> {
        let place = if self.is_word("pg_catalog")? { 2 } else { 0 };
        let word = self.peek_at(place)?;
        if word.kind != Kind::Word || self.peek_at(place + 1)?.kind != Kind::Punct(b'[') {
            return Ok(None);
        }
        Ok(match simple(&self.slice(word).to_ascii_lowercase()) {
            Some(SqlType::Reg(kind)) if kind != Reg::Oid => Some(kind),
            _ => None,
        })
    }

    /// Takes the type's name. Errors: 22P02.
    pub(super) fn reg_array_cast(&mut self, input: Expr, kind: Reg) -> Result<ExprKind> {
        let (ty, at) = (self.type_name()?, input.at);
        let cast = |kind, ty| Expr { kind: ExprKind::Cast { input: Box::new(Expr { kind, at }), ty }, at };
        let items: Vec<ExprKind> = match input.kind {
            ExprKind::String(text) => {
                let names = ArrayValue::parse(&text, SqlType::Text, FormatSettings::default());
                let item = |name: &Datum| match name {
                    Datum::Text(name) => ExprKind::String(name.to_string()),
                    _ => ExprKind::Null,
                };
                match names.map_err(|error| error.at(at))? {
                    names if names.dimensions.len() == 1 => names.items.iter().map(item).collect(),
                    _ => return Ok(cast(ExprKind::String(text), ty).kind),
                }
            }
            ExprKind::Array(items)
                if items.first().is_some_and(|it| !matches!(it.kind, ExprKind::Array(_))) =>
            {
                items.into_iter().map(|it| it.kind).collect()
            }
            other => return Ok(cast(other, SqlType::Array(Element::of_reg(kind))).kind),
        };
        Ok(ExprKind::Array(items.into_iter().map(|item| cast(item, SqlType::Reg(kind))).collect()))
    }
}
