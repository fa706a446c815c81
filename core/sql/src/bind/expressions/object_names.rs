//! `regclass` and the like inside arrays and rows. Such a value holds numbers, and its text has names.

use super::composite::{Shape, row_of, shape_by_id};
use crate::bind::binder::Binder;
use crate::bind::stored::named_object;
use crate::bind::stored::record::Meaning;
use crate::bind::system::{known_objects, name_lookup};
use crate::system::{self, dictionary, lookups};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{arrays, records};
use orrery_plan::logical::ColumnId;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::{Catalog, Ref};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use orrery_types::{Reg, SqlType};

/// The rows in a type that have such a field, at any depth. A row type counts each time that it is used.
const ROW_COUNT_MAX: usize = 256;

/// Gives what converts the values of one kind.
type Converter = fn(&Catalog, Reg) -> Result<Datum>;

impl Binder<'_> {
    /// See [`lookups::CONVERT`]. The type of an anonymous row says nothing, so the plan follows from how the row is made.
    fn names_plan(&self, value: &Expr) -> Result<Datum> {
        if !holds_anonymous_rows(value.ty()) {
            return plan_of(self.catalog, value.ty(), names, &mut 0);
        }
        match value {
            Expr::Call { function, args, .. } if std::ptr::eq(*function, &records::ROW) => {
                let fields = args[1..].iter().map(|field| Ok((String::new(), self.names_plan(field)?)));
                Ok(plan_of_row(fields.collect::<Result<_>>()?))
            }
            Expr::Call { function, args, .. } if std::ptr::eq(*function, &arrays::CONSTRUCTOR) => {
                self.common_names_plan(args)
            }
            Expr::Column { id, .. }
                if let Some((_, plan)) = self.shared.rows.names.iter().find(|(column, _)| column == id) =>
            {
                Ok(plan.clone())
            }
            _ => plan_of_fields(self.catalog, self.shape_of(value).unwrap_or_default(), names, &mut 0),
        }
    }

    /// Anonymous rows of different kinds may stand side by side, and then no plan fits all.
    fn common_names_plan(&self, values: &[Expr]) -> Result<Datum> {
        let mut plans = values.iter().map(|value| self.names_plan(value)).collect::<Result<Vec<_>>>()?;
        plans.dedup();
        Ok(plans.pop().filter(|_| plans.is_empty()).unwrap_or(Datum::Null))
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
            // ARRAY[…] has one dimension, which begins at 1.
            if has_reference
                && names.dimensions == ArrayValue::of(SqlType::Text, names.items.clone()).dimensions
            {
                recorder.meanings.insert(at, Meaning::Objects(kind, elements));
            }
        });
    }

    /// An error counts, so that showing the value reports it.
    pub(super) fn has_names(&self, value: &Expr) -> bool {
        !self.names_plan(value).is_ok_and(|plan| plan.is_null())
    }

    /// For a column that has these values, or arrays of them.
    pub(crate) fn record_row_names(&mut self, column: ColumnId, values: &[Expr]) {
        if holds_anonymous_rows(self.column_expr(column).ty())
            && let Ok(plan) = self.common_names_plan(values)
            && !plan.is_null()
        {
            self.shared.rows.names.push((column, plan));
        }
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
    pub fn of(catalog: &Catalog, ty: SqlType) -> Result<Option<ObjectNames>> {
        let plan = plan_of(catalog, ty, names, &mut 0)?;
        Ok((!plan.is_null()).then(|| ObjectNames { plan, ty: lookups::converted_type(ty) }))
    }

    /// The value as its type's output function writes it.
    pub fn format(&self, value: &Datum, settings: FormatSettings) -> Result<String> {
        Ok(text::format(&lookups::convert(value, &self.plan)?, self.ty, settings))
    }
}

/// Looks up the names in a value that was read from its text.
pub(super) fn with_numbers(catalog: &Catalog, value: Expr, ty: SqlType) -> Result<Expr> {
    let numbers: Converter = |catalog, kind| {
        let arguments = number_arguments(catalog, kind, false)?.into_iter();
        Ok(row_of(arguments.map(|argument| Ok((String::new(), constant(argument)?))).collect::<Result<_>>()?))
    };
    let plan = plan_of(catalog, ty, numbers, &mut 0)?;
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
fn plan_of(catalog: &Catalog, ty: SqlType, converter: Converter, row_count: &mut usize) -> Result<Datum> {
    match (ty.named_objects(), ty.element().unwrap_or(ty)) {
        (Some(kind), _) => converter(catalog, kind),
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
        .map(|(name, ty)| Ok((name, plan_of(catalog, ty, converter, row_count)?)))
        .collect::<Result<Vec<_>>>()?;
    Ok(plan_of_row(plans))
}

fn plan_of_row(fields: Vec<(String, Datum)>) -> Datum {
    if fields.iter().all(|(_, plan)| plan.is_null()) { Datum::Null } else { row_of(fields) }
}

fn holds_anonymous_rows(ty: SqlType) -> bool {
    ty.element().unwrap_or(ty) == SqlType::Record(0)
}

fn constant(expr: Expr) -> Result<Datum> {
    if let Expr::Literal { value, .. } = expr {
        Ok(value)
    } else {
        Err(Error::internal("a dictionary that is no constant"))
    }
}
