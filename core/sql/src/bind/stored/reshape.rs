//! Rewrites the row constructors and constants of a definition when their composite type gains or loses fields.

use super::print;
use orrery_parse::ast::{Expr, ExprKind, NamedType, Statement};
use orrery_parse::stored;
use orrery_parse::walk::{Node, walk};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::{Catalog, Definition, Ref, UserType, UserTypeKind};
use orrery_types::datum::Datum;
use orrery_types::record::{self, Field, RecordValue};
use orrery_types::text::{self, FormatSettings};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The position that marks a node whose type is known.
const TYPED: u32 = u32::MAX;

pub(crate) struct Reshape<'a> {
    pub(crate) catalog: &'a Catalog,
    /// The type that changes.
    pub(crate) id: u32,
    /// For each of its fields, the place before; `None` for a new one.
    pub(crate) places: &'a [Option<usize>],
    /// The types of its fields after the change.
    pub(crate) types: Vec<SqlType>,
    /// The type and those that contain it, as they were.
    pub(crate) holders: &'a BTreeMap<u32, Arc<UserType>>,
}

impl Reshape<'_> {
    /// `ty`: what an expression is assigned to, or `Unknown`. `None`: it has a row whose type only binding would tell.
    pub(crate) fn definition(&self, definition: &Definition, ty: SqlType) -> Option<Definition> {
        if !definition.is_resolved() {
            return None;
        }
        if let Ok(mut tree) = stored::annotated_expression(definition) {
            self.value(&mut tree, ty)?;
            self.casts(Node::Expr(&mut tree))?;
            return Some(print::stored_expression(self.catalog, &tree));
        }
        let parsed = stored::annotated_statements(definition).ok()?;
        let mut all: Vec<Statement> =
            parsed.iter().map(|it| it.statement.copy_of_rows()).collect::<Option<_>>()?;
        all.iter_mut().try_for_each(|it| self.casts(Node::Statement(it)))?;
        Some(print::stored_statements(self.catalog, &all))
    }

    fn casts(&self, root: Node<'_>) -> Option<()> {
        let mut can_follow = true;
        walk(root, &mut |node| {
            let Node::Expr(expr) = node else { return };
            can_follow &= match &mut expr.kind {
                ExprKind::NamedCast { input, named } => self.cast(input, Some(named)),
                ExprKind::Coerced { input, ty } => self.cast(input, ty.named.as_deref()),
                ExprKind::Cast { input, .. } => self.cast(input, None),
                ExprKind::Row(_) => expr.at == TYPED,
                ExprKind::String(text) => expr.at == TYPED || !text.contains('('),
                _ => true,
            };
        });
        can_follow.then_some(())
    }

    fn cast(&self, input: &mut Expr, to: Option<&NamedType>) -> bool {
        let ty = to.and_then(|it| self.named(it));
        // A column or a call may give a row of another type, which keeps its fields.
        let is_written_out = matches!(
            input.kind,
            ExprKind::Row(_) | ExprKind::String(_) | ExprKind::Array(_) | ExprKind::Null
        );
        (ty.is_none() || is_written_out) && self.value(input, ty.unwrap_or(SqlType::Unknown)).is_some()
    }

    fn named(&self, named: &NamedType) -> Option<SqlType> {
        let Ref::Object(id) = Ref::of(&named.name.text)? else { return None };
        let ty = match &self.holders.get(&id)?.kind {
            UserTypeKind::Domain(domain) => domain.base,
            _ => SqlType::Record(id),
        };
        if named.is_array { ty.array() } else { Some(ty) }
    }

    /// The types of the fields of a holder, or of an array's elements if they are holders.
    fn fields(&self, ty: SqlType) -> Option<Vec<SqlType>> {
        let SqlType::Record(id) = ty.element().unwrap_or(ty) else { return None };
        let UserTypeKind::Composite(fields) = &self.holders.get(&id)?.kind else { return None };
        Some(fields.iter().map(|it| it.1).collect())
    }

    fn value(&self, expr: &mut Expr, ty: SqlType) -> Option<()> {
        expr.at = TYPED;
        let Some(fields) = self.fields(ty) else { return Some(()) };
        match &mut expr.kind {
            ExprKind::String(text) => *text = self.constant(text, ty)?,
            ExprKind::Array(items) => {
                items.iter_mut().try_for_each(|it| self.value(it, ty.element().unwrap_or(ty)))?
            }
            ExprKind::Row(parts) => {
                parts.iter_mut().zip(fields).try_for_each(|(part, ty)| self.value(part, ty))?;
                // A bare NULL in a row would be a text.
                self.rearrange(parts, ty, |place| self.null(place))?;
            }
            _ => {}
        }
        Some(())
    }

    fn null(&self, place: usize) -> Expr {
        let (input, ty) = (Box::new(Expr { kind: ExprKind::Null, at: 0 }), self.types[place].base_of_value());
        let kind = match self.catalog.type_id(ty.element().unwrap_or(ty)) {
            Some(id) => {
                let name = super::rewrite::name(Ref::Object(id).name());
                ExprKind::NamedCast {
                    input,
                    named: Box::new(NamedType {
                        name,
                        is_array: ty.element().is_some(),
                        modifiers: Vec::from_iter(
                            ty.element().unwrap_or(ty).vector().and_then(|it| it.1).map(i64::from),
                        ),
                    }),
                }
            }
            None => ExprKind::Cast { input, ty },
        };
        Expr { kind, at: 0 }
    }

    fn rearrange<T: Clone>(&self, parts: &mut Vec<T>, ty: SqlType, new: impl Fn(usize) -> T) -> Option<()> {
        if ty == SqlType::Record(self.id) {
            let moved = self
                .places
                .iter()
                .enumerate()
                .map(|(place, old)| old.map_or_else(|| Some(new(place)), |it| parts.get(it).cloned()));
            *parts = moved.collect::<Option<_>>()?;
        }
        Some(())
    }

    fn constant(&self, written: &str, ty: SqlType) -> Option<String> {
        let Some(fields) = self.fields(ty) else { return Some(written.to_owned()) };
        let part = |value: &Datum, ty| match value {
            Datum::Text(text) => Some(Datum::Text(self.constant(text, ty)?.into())),
            _ => Some(Datum::Null),
        };
        if let Some(element) = ty.element() {
            let texts = SqlType::Text.array()?;
            let Datum::Array(old) = text::parse(written, texts).ok()? else { return None };
            let items = old.items.iter().map(|it| part(it, element)).collect::<Option<_>>()?;
            let new = ArrayValue { element: old.element, dimensions: old.dimensions.clone(), items };
            return Some(text::format(&Datum::Array(new.into()), texts, FormatSettings::default()));
        }
        let old = record::parse(written, fields.len())
            .ok()?
            .into_iter()
            .map(|it| it.map_or(Datum::Null, |it| Datum::Text(it.into())));
        let mut values = old.zip(fields).map(|(it, ty)| part(&it, ty)).collect::<Option<Vec<_>>>()?;
        self.rearrange(&mut values, ty, |_| Datum::Null)?;
        let fields =
            values.into_iter().map(|value| Field { name: "".into(), ty: SqlType::Text, value }).collect();
        Some(text::format(
            &Datum::Record(RecordValue { fields }.into()),
            SqlType::Record(0),
            FormatSettings::default(),
        ))
    }
}
