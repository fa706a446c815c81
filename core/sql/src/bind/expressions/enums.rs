//! Enums: their labels, and the order that these give.
//!
//! The values of an enum are its labels' texts, which are equal as texts are. Their order is the catalog's, so the binder writes it
//! into the plan: what is compared or sorted is a label's place.

use super::collated_rows::KeyUse;
use crate::bind::binder::Binder;
use crate::bind::expressions::comparable::is_enum;
use crate::bind::expressions::composite::{Shape, read_text, shape_by_id};
use crate::bind::expressions::expr::Located;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{self, CastContext, enums};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::{Catalog, UserType, UserTypeKind};
use orrery_types::datum::Datum;
use orrery_types::record::{Field, RecordValue};
use orrery_types::{Element, Reg, RowFields, SqlType};

/// The order of a row, from those of its fields.
pub(super) fn order_of_row(fields: Vec<Datum>) -> Datum {
    if fields.iter().all(Datum::is_null) {
        return Datum::Null;
    }
    let field = |value: Datum| Field { name: "".into(), ty: value.natural_type(), value };
    Datum::Record(RecordValue { fields: fields.into_iter().map(field).collect() }.into())
}

impl Binder<'_> {
    /// A text as a value of an enum. Errors: 22P02.
    pub(crate) fn coerce_enum(&mut self, expr: Expr, id: u32, context: CastContext, at: u32) -> Result<Expr> {
        let ty = SqlType::Enum(id);
        let (labels, name) = labels(self.catalog, id)?;
        let name = name.to_owned();
        let is_literal = matches!(&expr, Expr::Literal { ty: SqlType::Unknown, .. });
        let text = match expr.ty() {
            SqlType::Unknown => {
                if let Expr::Param { index, .. } = &expr {
                    self.shared.parameters.read.push((*index, ty));
                }
                self.coerce(expr, SqlType::Text, context, at)?
            }
            _ if self.shared.parameters.is_read_as(&expr, ty) => expr,
            from if from.base() == SqlType::Text && context == CastContext::Explicit => expr,
            SqlType::Char(_) | SqlType::TextBacked(orrery_types::text_backed::TextBacked::Citext)
                if context == CastContext::Explicit =>
            {
                self.coerce(expr, SqlType::Text, context, at)?
            }
            from => {
                let message = format!("cannot cast type {} to {name}", from.base_name());
                return Err(Error::new(SqlState::CANNOT_COERCE, message).at(at));
            }
        };
        if let Expr::Literal { value, .. } = &text {
            let known = match (&labels, value) {
                (_, Datum::Null) => true,
                (Expr::Literal { value: Datum::Array(labels), .. }, value) => labels.items.contains(value),
                _ => false,
            };
            return match (known, value) {
                (true, value) => Ok(Expr::Literal { value: value.clone(), ty }),
                (false, Datum::Text(label)) if is_literal => Err(enums::no_label(&name, label).at(at)),
                (false, Datum::Text(label)) => Err(enums::no_label(&name, label)),
                _ => Err(Error::internal("a label that is no text")),
            };
        }
        read_text(self.catalog, text, ty, at)
    }

    /// What sorts and comparisons look at: of enums the labels' places, in arrays and rows, too. Anything else as it is.
    pub(crate) fn ranked(&self, expr: Expr) -> Result<Expr> {
        match self.collation_key(&expr)? {
            Some(key) => Ok(key),
            None => Ok(self.ranked_together(vec![expr])?.remove(0)),
        }
    }

    /// The same of values that are compared with each other, and are no texts.
    pub(super) fn ranked_together(&self, values: Vec<Expr>) -> Result<Vec<Expr>> {
        let languages = self.field_languages(&values, KeyUse::Order)?;
        let with_keys = |ranked| match &languages {
            Some(languages) => languages.key(ranked),
            None => ranked,
        };
        values.into_iter().map(|value| self.with_ranks(value).map(with_keys)).collect()
    }

    fn with_ranks(&self, expr: Expr) -> Result<Expr> {
        let value = self.order_of(&expr)?;
        if value.is_null() || matches!(expr.ty(), SqlType::TextBacked(_)) {
            return Ok(expr);
        }
        let ranks = enums::rank_type(&value).unwrap_or(SqlType::Record(0));
        let ty = if expr.ty().element().is_some() { ranks.array().unwrap_or(ranks) } else { ranks };
        let order = Expr::Literal { ty: value.natural_type(), value };
        Ok(Expr::Call { function: &enums::RANK, args: vec![expr, order], ty, position: 0 })
    }

    /// What the order of a value goes by, as [`enums::RANK`] has it. NULL: by the value itself.
    fn order_of(&self, expr: &Expr) -> Result<Datum> {
        match expr {
            Expr::Call { function, .. } if std::ptr::eq(*function, &enums::RANK) => Ok(Datum::Null),
            _ => order_of_type(self.catalog, expr.ty(), &self.fields_of(expr)),
        }
    }

    /// The argument of an aggregate that its type has none of, as one that there is; with it, what the result goes back to.
    pub(crate) fn as_ordered(&mut self, name: &str, args: &mut [Located]) -> Result<Option<SqlType>> {
        let [(arg, at)] = args else { return Ok(None) };
        let ty = arg.ty();
        let is_money = matches!(ty, SqlType::TextBacked(own) if own.name() == "money");
        *arg = match (name, ty) {
            ("array_agg", SqlType::Reg(Reg::Oid)) if self.has_catalog_types() => {
                return Ok(Some(SqlType::Array(Element::OID)));
            }
            ("min" | "max", _) if let Some(mut keys) = self.collation_keys(std::slice::from_ref(arg))? => {
                *arg = keys.remove(0);
                return Ok(Some(if matches!(ty, SqlType::Char(_)) { ty } else { SqlType::Text }));
            }
            ("min" | "max", ty) if is_enum(ty) => self.ranked(arg.clone())?,

            ("min" | "max" | "sum", _) if is_money => {
                self.coerce(arg.clone(), SqlType::Numeric, CastContext::Explicit, *at)?
            }
            _ => return Ok(None),
        };
        Ok(Some(ty))
    }

    /// See [`Binder::as_ordered`].
    pub(crate) fn ordered_back(&mut self, value: Expr, back: Option<SqlType>, at: u32) -> Result<Expr> {
        match back {
            None => Ok(value),
            Some(SqlType::Text) => Ok(Self::text_of_key(value)),
            Some(ty @ SqlType::Char(_)) => {
                self.coerce(Self::text_of_key(value), ty, CastContext::Explicit, at)
            }
            Some(ty) if is_enum(ty) => {
                let SqlType::Enum(id) = ty.element().unwrap_or(ty) else { return Ok(value) };
                let args = vec![value, labels(self.catalog, id)?.0];
                Ok(Expr::Call { function: &enums::LABEL, args, ty, position: at })
            }
            Some(ty) => self.coerce(value, ty, CastContext::Explicit, at),
        }
    }

    /// A comparison of enums. `None`: it is none.
    pub(crate) fn enum_operator(&mut self, op: &str, args: &[Located], at: u32) -> Result<Option<Expr>> {
        let [(a, at_a), (b, at_b)] = args else { return Ok(None) };
        // A literal beside a row is read first, so that both sides get their keys.
        if let (ty @ SqlType::Record(1..), SqlType::Unknown) | (SqlType::Unknown, ty @ SqlType::Record(1..)) =
            (a.ty(), b.ty())
            && matches!(op, "=" | "<>" | "<" | "<=" | ">" | ">=")
            && self.field_languages([if a.ty() == ty { a } else { b }], KeyUse::Order)?.is_some()
        {
            let read =
                |(side, at): &Located| Ok((self.coerce(side.clone(), ty, CastContext::Implicit, *at)?, *at));
            let sides = args.iter().map(read).collect::<Result<_>>()?;
            return self.built_in_operator(op, sides, at).map(Some);
        }
        if matches!(op, "<" | "<=" | ">" | ">=")
            && (matches!((a.ty(), b.ty()), (SqlType::Record(_), SqlType::Record(_)))
                || a.ty() == b.ty() && self.field_languages([a, b], KeyUse::Order)?.is_some())
        {
            let sides = Vec::from_iter(
                self.ranked_together(vec![a.clone(), b.clone()])?.into_iter().zip([*at_a, *at_b]),
            );
            let is_other = sides.iter().zip(args).any(|(ranked, given)| !ranked.0.same(&given.0));
            return if is_other { self.built_in_operator(op, sides, at).map(Some) } else { Ok(None) };
        }
        if matches!(op, "=" | "<>" | "@>" | "<@" | "&&")
            && b.ty() != SqlType::Unknown
            && let Some(languages) = self.field_languages([a, b], KeyUse::Equality)?
        {
            let sides = vec![(languages.key(a.clone()), *at_a), (languages.key(b.clone()), *at_b)];
            return self.built_in_operator(op, sides, at).map(Some);
        }
        let is_ordered = matches!(op, "<" | "<=" | ">" | ">=");
        let has_keys = |ty: SqlType| matches!(ty.element(), Some(SqlType::TextBacked(own)) if own.is_keyed());
        let ty = match (a.ty(), b.ty()) {
            (ty, SqlType::Unknown) | (SqlType::Unknown, ty) if has_keys(ty) && is_ordered => ty,
            (ty, other) if ty == other && has_keys(ty) && is_ordered => ty,
            (ty, SqlType::Unknown) | (SqlType::Unknown, ty) if is_enum(ty) => ty,
            (ty @ SqlType::Enum(_), other) if ty == other => ty,
            // Arrays are equal as those of texts are.
            (ty, other) if ty == other && is_enum(ty) && is_ordered => ty,
            (ty @ SqlType::Enum(_), _) if self.shared.parameters.is_read_as(b, ty) => ty,
            (_, ty @ SqlType::Enum(_)) if self.shared.parameters.is_read_as(a, ty) => ty,
            _ => return Ok(None),
        };
        if !matches!(op, "=" | "<>" | "<" | "<=" | ">" | ">=") {
            return Ok(None);
        }
        let a = self.coerce(a.clone(), ty, CastContext::Implicit, *at_a)?;
        let b = self.coerce(b.clone(), ty, CastContext::Implicit, *at_b)?;
        if matches!(op, "=" | "<>") {
            let all = functions::scalars(op);
            let function = all.iter().find(|it| it.args == [SqlType::Text, SqlType::Text]);
            let function = function.ok_or_else(|| Error::internal("text has no comparison"))?;
            let call = Expr::Call { function, args: vec![a, b], ty: SqlType::Bool, position: at };
            return Ok(Some(call));
        }
        let sides = vec![(self.ranked(a)?, *at_a), (self.ranked(b)?, *at_b)];
        self.operator(op, sides, at).map(Some)
    }

    /// `enum_first`, `enum_last`, `enum_range` of one argument. `None`: it is another function.
    pub(crate) fn enum_function(&mut self, name: &str, args: &[Located], at: u32) -> Result<Option<Expr>> {
        if !matches!(name, "enum_first" | "enum_last" | "enum_range") {
            return Ok(None);
        }
        let known = args.iter().map(|it| it.0.ty()).find(|ty| matches!(ty, SqlType::Enum(_)));
        if let ("enum_range", [a, b], Some(ty)) = (name, args, known) {
            return self.enum_between(ty, [a, b], at).map(Some);
        }
        let [(arg, _)] = args else {
            return Err(Error::unsupported(format!("{name} of these arguments")).at(at));
        };
        let SqlType::Enum(id) = arg.ty() else {
            return Err(Error::unsupported(format!("{name} of what is no enum")).at(at));
        };
        let Expr::Literal { value: Datum::Array(labels), .. } = labels(self.catalog, id)?.0 else {
            return Err(Error::internal("labels that are no array"));
        };
        let ty = SqlType::Enum(id);
        let value = match name {
            "enum_first" => labels.items.first().cloned().unwrap_or(Datum::Null),
            "enum_last" => labels.items.last().cloned().unwrap_or(Datum::Null),
            _ => {
                let ty = ty.array().ok_or_else(|| Error::internal("enums have arrays"))?;
                let value = Datum::Array(ArrayValue::of(SqlType::Enum(id), labels.items.clone()).into());
                return Ok(Some(Expr::Literal { value, ty }));
            }
        };
        Ok(Some(Expr::Literal { value, ty }))
    }

    /// `enum_range(a, b)`, of literals: the labels between them; NULL: to the end. Errors: 0A000.
    fn enum_between(&mut self, ty: SqlType, sides: [&Located; 2], at: u32) -> Result<Expr> {
        let SqlType::Enum(id) = ty else { return Err(Error::internal("an enum that is none")) };
        let Expr::Literal { value: Datum::Array(labels), .. } = labels(self.catalog, id)?.0 else {
            return Err(Error::internal("labels that are no array"));
        };
        let mut places = [0, labels.items.len()];
        for (place, (side, at_side)) in sides.into_iter().enumerate() {
            match self.coerce(side.clone(), ty, CastContext::Implicit, *at_side)? {
                Expr::Literal { value: Datum::Null, .. } => {}
                Expr::Literal { value, .. } => {
                    let found = labels.items.iter().position(|it| *it == value);
                    places[place] = found.ok_or_else(|| Error::internal("an unknown label"))? + place;
                }
                _ => return Err(Error::unsupported("enum_range of values that are no literals").at(at)),
            }
        }
        let items = labels.items.get(places[0]..places[1]).unwrap_or_default().to_vec();
        let value = Datum::Array(ArrayValue::of(ty, items).into());
        Ok(Expr::Literal { value, ty: ty.array().ok_or_else(|| Error::internal("enums have arrays"))? })
    }
}

/// The labels of an enum, and its name.
pub(crate) fn labels(catalog: &Catalog, id: u32) -> Result<(Expr, &str)> {
    match catalog.types.get(&id).map(|it| &**it) {
        Some(UserType { name, kind: UserTypeKind::Enum(labels), .. }) => {
            let ty = SqlType::Text.array().ok_or_else(|| Error::internal("text has no arrays"))?;
            let items = labels.iter().map(|label| Datum::Text(label.as_str().into())).collect();
            let value = Datum::Array(ArrayValue::of(SqlType::Text, items).into());
            Ok((Expr::Literal { value, ty }, name))
        }
        // The fields of a row value do not say which enum they are of.
        _ => Err(Error::unsupported("the order of enums inside of rows")),
    }
}

fn order_of_type(catalog: &Catalog, ty: SqlType, fields: &RowFields) -> Result<Datum> {
    Ok(match ty.element().unwrap_or(ty) {
        SqlType::Enum(id) => match labels(catalog, id)?.0 {
            Expr::Literal { value, .. } => value,
            _ => return Err(Error::internal("labels that are no literal")),
        },
        ty @ SqlType::TextBacked(own) if own.is_keyed() => Datum::Int8(ty.code()),
        SqlType::Record(_) if let Some(list) = fields.known() => {
            let orders = list.fields.iter().map(|(_, field)| order_of_type(catalog, field.ty, &field.fields));
            order_of_row(orders.collect::<Result<_>>()?)
        }
        SqlType::Record(id) => match shape_by_id(catalog, id) {
            Some(shape) => order_of_fields(catalog, &shape)?,
            None if has_enums(catalog) => enums::UNKNOWN_ROW,
            None => Datum::Null,
        },
        _ => Datum::Null,
    })
}

fn order_of_fields(catalog: &Catalog, shape: &Shape) -> Result<Datum> {
    let fields = shape
        .iter()
        .map(|(_, ty)| order_of_type(catalog, *ty, &RowFields::Unknown))
        .collect::<Result<_>>()?;
    Ok(order_of_row(fields))
}

fn has_enums(catalog: &Catalog) -> bool {
    catalog.types.values().any(|it| matches!(it.kind, UserTypeKind::Enum(_)))
}
