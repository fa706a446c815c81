//! `regclass` and the like inside arrays and rows. Such a value holds numbers, and its text has names.

use super::composite::{Shape, row_of, shape_by_id};
use crate::bind::binder::Binder;
use crate::bind::stored::named_object;
use crate::bind::stored::record::Meaning;
use crate::bind::system::{known_objects, name_lookup};
use crate::system::{self, dictionary, lookups};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::{Catalog, Ref};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use orrery_types::{LogicalType, Reg, RowFields, SqlType};

/// The rows in a type that have such a field, at any depth. A row type counts each time that it is used.
const ROW_COUNT_MAX: usize = 256;

/// Gives what converts the values of one kind.
type Converter = fn(&Catalog, Reg) -> Result<Datum>;

impl Binder<'_> {
    fn names_plan(&self, value: &Expr) -> Result<Datum> {
        plan_of(self.catalog, value.ty(), &self.fields_of(value), names, &mut 0)
    }

    /// Lets a stored definition keep the objects that a constant array names, whatever they are called later or on another search path.
    pub(in crate::bind) fn record_named_objects(&self, names: &ArrayValue, kind: Reg, at: u32) {
        self.record(at, |recorder| {
            let mut has_reference = false;
            let elements = Vec::from_iter(names.items.iter().map(|item| {
                let Datum::Text(name) = item else { return None };
                let id = match self.names().reg_literal(name, kind, at) {
                    Ok(Expr::Literal { value: Datum::Int8(number), .. }) => {
                        named_object(self.catalog, kind, number)
                    }
                    // An unknown name is reported when the array is read.
                    _ => None,
                };
                has_reference |= id.is_some();
                Some(id.map_or_else(|| name.to_string(), |id| Ref::Object(id).name()))
            }));
            // The dimensions of ARRAY[…] begin at 1.
            if has_reference && names.dimensions.iter().all(|dimension| dimension.lower == 1) {
                let lengths = names.dimensions.iter().map(|dimension| dimension.length as usize).collect();
                recorder.meanings.insert(at, Meaning::Objects { kind, elements, lengths });
            }
        });
    }

    /// An error counts, so that showing the value reports it.
    pub(super) fn has_names(&self, value: &Expr) -> bool {
        !self.names_plan(value).is_ok_and(|plan| plan.is_null())
    }

    /// A row, or an array of rows, with names in place of its objects' numbers. `None`: it has no such field.
    pub(super) fn with_names(&self, rows: &Expr) -> Result<Option<Expr>> {
        let plan = self.names_plan(rows)?;
        Ok((!plan.is_null()).then(|| {
            self.record_catalog_read();
            converted(rows.clone(), plan, rows.ty().base())
        }))
    }
}

fn names(catalog: &Catalog, kind: Reg) -> Result<Datum> {
    name_lookup(kind).map_or(Ok(Datum::Null), |what| constant(known_objects(catalog, what)?))
}

/// Gives the values of one type their objects' names, outside of a query.
pub struct ObjectNames {
    plan: Datum,
    ty: SqlType,
}

impl ObjectNames {
    /// `None` if the type holds no `regclass` or the like. Errors: 54000.
    pub fn of(catalog: &Catalog, ty: impl Into<LogicalType>) -> Result<Option<ObjectNames>> {
        let LogicalType { ty, fields, .. } = ty.into();
        let plan = plan_of(catalog, ty, &fields, names, &mut 0)?;
        Ok((!plan.is_null()).then(|| ObjectNames { plan, ty: lookups::converted_type(ty) }))
    }

    /// The value as its type's output function writes it.
    pub fn format(&self, value: &Datum, settings: FormatSettings) -> Result<String> {
        Ok(text::format(&lookups::convert(value, &self.plan)?, self.ty, settings))
    }
}

/// A value that is not NULL, as its type's output function writes it. Errors: 54000.
pub fn output_text(
    catalog: &Catalog,
    value: &Datum,
    ty: LogicalType,
    settings: FormatSettings,
) -> Result<String> {
    let plain = ty.ty;
    ObjectNames::of(catalog, ty)?
        .map_or_else(|| Ok(text::format(value, plain, settings)), |names| names.format(value, settings))
}

/// Looks up the names in a value that was read from its text.
pub(super) fn with_numbers(catalog: &Catalog, value: Expr, ty: SqlType) -> Result<Expr> {
    let numbers: Converter = |catalog, kind| {
        let arguments = number_arguments(catalog, kind, false)?.into_iter();
        Ok(row_of(arguments.map(|argument| Ok((String::new(), constant(argument)?))).collect::<Result<_>>()?))
    };
    let plan = plan_of(catalog, ty, &RowFields::Unknown, numbers, &mut 0)?;
    Ok(if plan.is_null() { value } else { converted(value, plan, ty) })
}

/// Those of [`lookups::NUMBER`] after the name.
pub(in crate::bind) fn number_arguments(catalog: &Catalog, kind: Reg, is_lax: bool) -> Result<Vec<Expr>> {
    let numbers = catalog.memoized(kind, || {
        dictionary::literal(
            system::known_names(catalog, kind).into_iter().map(|(name, number)| (name, number.to_be_bytes())),
        )
    })?;
    let text = crate::bind::system::text;
    Ok(vec![text(SqlType::Reg(kind).base_name()), Expr::bool(is_lax), numbers, text(catalog.database_name())])
}

fn converted(value: Expr, plan: Datum, ty: SqlType) -> Expr {
    let args = vec![value, Expr::Literal { ty: plan.natural_type(), value: plan }];
    Expr::Call { function: &lookups::CONVERT, args, ty, position: 0 }
}

/// See [`lookups::CONVERT`].
fn plan_of(
    catalog: &Catalog,
    ty: SqlType,
    fields: &RowFields,
    converter: Converter,
    row_count: &mut usize,
) -> Result<Datum> {
    match (ty.named_objects(), ty.element().unwrap_or(ty)) {
        (Some(kind), _) => converter(catalog, kind),
        (None, SqlType::Record(_)) if let Some(list) = fields.known() => {
            let plans = list.fields.iter().map(|(_, field)| {
                Ok((String::new(), plan_of(catalog, field.ty, &field.fields, converter, row_count)?))
            });
            Ok(plan_of_row(plans.collect::<Result<_>>()?))
        }
        (None, SqlType::Record(id)) if catalog.names_objects(ty) => {
            *row_count += 1;
            if *row_count > ROW_COUNT_MAX {
                let message = format!("a type holds more than {ROW_COUNT_MAX} rows with names of objects");
                return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
            }
            plan_of_fields(catalog, shape_by_id(catalog, id).unwrap_or_default(), converter, row_count)
        }
        (None, _) => Ok(Datum::Null),
    }
}

fn plan_of_fields(
    catalog: &Catalog,
    shape: Shape,
    converter: Converter,
    row_count: &mut usize,
) -> Result<Datum> {
    let plans = shape
        .into_iter()
        .map(|(name, ty)| Ok((name, plan_of(catalog, ty, &RowFields::Unknown, converter, row_count)?)))
        .collect::<Result<Vec<_>>>()?;
    Ok(plan_of_row(plans))
}

fn plan_of_row(fields: Vec<(String, Datum)>) -> Datum {
    if fields.iter().all(|(_, plan)| plan.is_null()) { Datum::Null } else { row_of(fields) }
}

fn constant(expr: Expr) -> Result<Datum> {
    if let Expr::Literal { value, .. } = expr {
        Ok(value)
    } else {
        Err(Error::internal("a dictionary that is no constant"))
    }
}
