//! Assignment to parts of a column: `SET a[1] = …`, `c.f = …`, `j['k'] = …`, and any of them inside another.
//!
//! The column's new value is an expression over the one before: an array with an element put in, a row with one field changed. A
//! column that an INSERT gives in parts begins as NULL, not as its default.

use crate::bind::expressions::composite::{field_domains, shape_by_id};
use crate::bind::expressions::expr::{Located, location};
use crate::bind::expressions::text_backed::shape_part;
use crate::bind::queries::scope::Scope;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::{table_column, target_columns};
use orrery_base::{Cause, Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::extensions::hstore::{self, HSTORE};
use orrery_expr::functions::{CastContext, array_assign, arrays, json_assign, records};
use orrery_parse::ast::{self, ExprKind, Name, PartStep, Subscript};
use orrery_types::SqlType;
use orrery_types::catalog::{Column, Table};
use orrery_types::datum::Datum;
use std::rc::Rc;

/// The columns that an INSERT names, in its order, and which parts of them. `parts` is empty where none is given in parts.
pub(crate) struct Targets<'a> {
    pub(crate) ordinals: Vec<usize>,
    pub(crate) parts: &'a [Vec<PartStep>],
}

impl Targets<'_> {
    /// Which parts of the column are given: the places in the list.
    pub(crate) fn parts_of(&self, ordinal: usize) -> Vec<usize> {
        if self.parts.is_empty() {
            return Vec::new();
        }
        let is_part = |place: &usize| self.parts.get(*place).is_some_and(|part| !part.is_empty());
        (0..self.ordinals.len()).filter(|place| self.ordinals[*place] == ordinal && is_part(place)).collect()
    }
}

fn mismatch(message: String, at: u32) -> Error {
    Error::new(SqlState::DATATYPE_MISMATCH, message).at(at)
}

impl DmlBinder<'_, '_> {
    /// A cell of VALUES for a part of a column. Errors: 0A000 for DEFAULT.
    pub(crate) fn part_value(&mut self, scope: &Rc<Scope>, value: &ast::Expr) -> Result<Located> {
        let at = location(value);
        if matches!(value.kind, ExprKind::Default) {
            return Err(Error::unsupported("DEFAULT for a part of a column").at(at));
        }
        Ok((self.binder.expr(scope, value)?, at))
    }

    /// A column's value out of the parts that an INSERT gives.
    pub(crate) fn made_of_parts(
        &mut self,
        column: &Column,
        targets: &Targets<'_>,
        given: Vec<(usize, Located)>,
    ) -> Result<Expr> {
        let name = Name { text: column.name.clone(), at: 0 };
        let mut value = Expr::Literal { value: Datum::Null, ty: column.ty };
        for (place, part) in given {
            let name = Name { at: part.1, ..name.clone() };
            value = self.with_part(&Rc::default(), &name, value, &targets.parts[place], part)?;
        }
        self.binder.coerce_assignment(value, &column.name, column.assigned(), 0)
    }

    /// `before` with the part that `steps` lead to given a value. Errors: 42804, 42703.
    pub(crate) fn with_part(
        &mut self,
        scope: &Rc<Scope>,
        column: &Name,
        before: Expr,
        steps: &[PartStep],
        value: Located,
    ) -> Result<Expr> {
        match steps {
            [] => {
                let ty = before.ty();
                self.coerce_part(column, ty, value)
            }
            [PartStep::Field(field), rest @ ..] => {
                self.with_field(scope, column, before, (field, rest), value)
            }
            [PartStep::Elements(subscripts), rest @ ..] => match before.ty().layout() {
                HSTORE if rest.is_empty() => {
                    let key = self.binder.in_scope(scope).hstore_key(subscripts, column.at)?;
                    let args = vec![before, key, self.coerce_part(column, SqlType::Text, value)?];
                    Ok(Expr::Call { function: &hstore::ASSIGN, args, ty: HSTORE, position: column.at })
                }
                shape
                    if rest.is_empty()
                        && let Some(ty) = shape_part(shape) =>
                {
                    let part = self.coerce_part(column, ty, value)?;
                    self.binder.in_scope(scope).shape_subscript(before, subscripts, Some(part), column.at)
                }
                SqlType::Jsonb if rest.is_empty() => {
                    self.with_member(scope, column, before, subscripts, value)
                }
                _ => self.with_elements(scope, column, before, (subscripts, rest), value),
            },
        }
    }

    fn with_field(
        &mut self,
        scope: &Rc<Scope>,
        column: &Name,
        before: Expr,
        (field, rest): (&Name, &[PartStep]),
        value: Located,
    ) -> Result<Expr> {
        let refuse = |why: &str| {
            format!("cannot assign to field \"{}\" of column \"{}\" because {why}", field.text, column.text)
        };
        let ty = before.ty();
        let (id, shape) = match ty {
            SqlType::Record(id) => (id, shape_by_id(self.catalog, id)),
            _ => (0, None),
        };
        let Some(shape) = shape else {
            let why = format!("its type {} is not a composite type", ty.base_name());
            return Err(mismatch(refuse(&why), column.at));
        };
        let Some(place) = shape.iter().position(|it| it.0 == field.text) else {
            let message = refuse("there is no such column in its data type");
            return Err(Error::new(SqlState::UNDEFINED_COLUMN, message).at(field.at));
        };
        // A row that was just put together gives its parts.
        let mut values = match before {
            Expr::Call { function, mut args, .. } if std::ptr::eq(function, &records::ROW) => {
                args.split_off(1)
            }
            before => {
                let part = |place| self.binder.field_at(before.clone(), &shape, place, column.at);
                (0..shape.len()).map(part).collect::<Result<Vec<_>>>()?
            }
        };
        let old = std::mem::replace(&mut values[place], Expr::bool(true));
        let old =
            if rest.is_empty() { Expr::Literal { value: Datum::Null, ty: shape[place].1 } } else { old };
        let mut new = self.with_part(scope, column, old, rest, value)?;
        // A changed element is rounded with its whole array.
        if let target @ SqlType::Typmod(_) = shape[place].1
            && !rest.is_empty()
        {
            new = self.coerce_part(column, target, (new, column.at))?;
        }
        if let Some(domain) = field_domains(self.catalog, id).get(place).cloned().flatten() {
            new = self.binder.checked(new, &domain, column.at)?;
        }
        values[place] = new;
        self.binder.make_row(shape.into_iter().map(|it| it.0).collect(), values, id, column.at)
    }

    fn with_elements(
        &mut self,
        scope: &Rc<Scope>,
        column: &Name,
        before: Expr,
        (subscripts, rest): (&[Subscript], &[PartStep]),
        value: Located,
    ) -> Result<Expr> {
        let ty = before.ty().layout();
        let Some(element) = ty.element() else {
            let message =
                format!("cannot subscript type {} because it does not support subscripting", ty.base_name());
            return Err(mismatch(message, column.at));
        };
        let (bounds, given) = self.binder.in_scope(scope).subscript_bounds(subscripts, column.at)?;
        let target = if given.is_some() { ty } else { element };
        let value = if rest.is_empty() {
            self.coerce_part(column, target, value)?
        } else if given.is_some() {
            return Err(Error::unsupported("assignment to a part of a slice").at(column.at));
        } else {
            let mut args = vec![before.clone()];
            args.extend(bounds.iter().cloned());
            let old = Expr::Call { function: &arrays::ELEMENT, args, ty: element, position: column.at };
            self.with_part(scope, column, old, rest, value)?
        };
        let mut args = vec![before, value];
        let function = match given {
            Some(given) => {
                args.extend(crate::bind::expressions::array::slice_shape(given, subscripts));
                &array_assign::SET_SLICE
            }
            None => &array_assign::SET_ELEMENT,
        };
        args.extend(bounds);
        self.binder.fold(Expr::Call { function, args, ty, position: column.at })
    }

    /// `SET j['a'][0] = …`: what is on the way is made where it is missing.
    fn with_member(
        &mut self,
        scope: &Rc<Scope>,
        column: &Name,
        before: Expr,
        subscripts: &[Subscript],
        value: Located,
    ) -> Result<Expr> {
        let value = self.coerce_part(column, SqlType::Jsonb, value)?;
        let mut args = vec![before, value, Expr::bool(false)];
        for (place, Subscript { lower, slice, .. }) in subscripts.iter().enumerate() {
            let Some(key) = lower.as_ref().filter(|_| !slice) else {
                return Err(mismatch("jsonb subscript does not support slices".to_owned(), column.at));
            };
            let at = location(key);
            let key = self.binder.expr(scope, key)?;
            let is_number = matches!(key.ty(), SqlType::Int2 | SqlType::Int4);
            if !is_number && !matches!(key.ty().base(), SqlType::Text | SqlType::Unknown) {
                let message = format!("subscript type {} is not supported", key.ty().base_name());
                return Err(mismatch(message, at)
                    .with_hint("jsonb subscript must be coercible to either integer or text."));
            }
            if place == 0 {
                args[2] = Expr::bool(is_number);
            }
            args.push(self.binder.coerce(key, SqlType::Text, CastContext::Explicit, at)?);
        }
        let function = &json_assign::SET_MEMBER;
        self.binder.fold(Expr::Call { function, args, ty: SqlType::Jsonb, position: column.at })
    }

    fn coerce_part(&mut self, column: &Name, target: SqlType, (value, at): Located) -> Result<Expr> {
        let from = value.ty();
        self.binder.coerce_assignment(value, &column.text, target, at).map_err(|error| {
            if error.code() != SqlState::DATATYPE_MISMATCH {
                return error;
            }
            let message = format!(
                "subscripted assignment to \"{}\" requires type {} but expression is of type {}",
                column.text,
                target.base_name(),
                from.base_name()
            );
            mismatch(message, at).with_hint("You will need to rewrite or cast the expression.")
        })
    }
}

/// The columns that INSERT names. Errors: 42703; 42701 for one that is named twice, unless in parts.
pub(crate) fn insert_columns<'a>(
    table: &Table,
    names: &[Name],
    parts: &'a [Vec<PartStep>],
) -> Result<Targets<'a>> {
    if parts.is_empty() {
        return Ok(Targets { ordinals: target_columns(table, names)?, parts });
    }
    let mut ordinals = Vec::with_capacity(names.len());
    for (name, part) in names.iter().zip(parts) {
        let ordinal = table_column(table, name)?;
        let is_whole = |place: usize| parts[place].is_empty() || part.is_empty();
        if (0..ordinals.len()).any(|place| ordinals[place] == ordinal && is_whole(place)) {
            let message = format!("column \"{}\" specified more than once", name.text);
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message)
                .caused_by(Cause::AssignmentMismatch)
                .at(name.at));
        }
        ordinals.push(ordinal);
    }
    Ok(Targets { ordinals, parts })
}
