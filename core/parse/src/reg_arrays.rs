//! Casts to `regclass[]` and the like. Such an array is a `bigint[]`, which cannot look a name up, so the cast is written out element by element.

use super::ast::{Expr, ExprKind, SelectItem, SetExpr, TableExpr};
use super::lexer::Kind;
use super::parser::{self, Parser};
use super::types::simple;
use orrery_base::{Error, Result};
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
            ExprKind::Param(_) => return each_of(input, kind),
            ExprKind::Cast { ty, .. } if ty.element() == Some(SqlType::Text) => return each_of(input, kind),
            other => return Ok(cast(other, SqlType::Array(Element::of_reg(kind))).kind),
        };
        Ok(ExprKind::Array(items.into_iter().map(|item| cast(item, SqlType::Reg(kind))).collect()))
    }
}

/// The cast of an array of names that is known only when the statement runs.
fn each_of(names: Expr, kind: Reg) -> Result<ExprKind> {
    let text = format!("ARRAY(SELECT n::{} FROM unnest(NULL::text[]) AS n)", SqlType::Reg(kind));
    let mut all = parser::expression(&text, parser::Dialect::Stored)?.kind;
    if let ExprKind::ArrayQuery(query) = &mut all
        && let SetExpr::Select(select) = &mut query.body
        && let [SelectItem::Expr { expr, .. }] = select.items.as_mut_slice()
        && let [TableExpr::Function { call, .. }] = select.from.as_mut_slice()
        && let [Expr { kind: ExprKind::Cast { input, .. }, .. }] = call.args.as_mut_slice()
    {
        expr.at = names.at;
        **input = names;
        return Ok(all);
    }
    Err(Error::internal("the query over an array of names has another shape"))
}
