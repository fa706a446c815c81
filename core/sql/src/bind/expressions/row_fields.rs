//! Derives the [`RowFields`] of expressions and columns.

use super::composite::{Shape, shape_by_id};
use super::logical_types::row_fields;
use crate::bind::binder::Binder;
use crate::system::lookups;
use orrery_expr::Expr;
use orrery_expr::functions::{enums, records};
use orrery_plan::logical::ColumnId;
use orrery_types::datum::Datum;
use orrery_types::{LogicalType, RowFields, SqlType};

/// The id of the row type of a row, or of an array of rows. It is 0 for anonymous ones.
pub(super) fn row_type_id(ty: SqlType) -> Option<u32> {
    if let SqlType::Record(id) = ty.element().unwrap_or(ty) { Some(id) } else { None }
}

pub(crate) fn fields_of_shape(shape: Option<&Shape>) -> RowFields {
    shape.map_or(RowFields::Unknown, |shape| {
        RowFields::new(shape.iter().map(|(name, ty)| (name.as_str(), (*ty).into())))
    })
}

impl Binder<'_> {
    pub(crate) fn fields_of(&self, expr: &Expr) -> RowFields {
        let Some(id) = row_type_id(expr.ty()) else { return RowFields::Unknown };
        match expr {
            _ if let Some(referred) = self.referred_type(expr) => referred.fields,
            _ if let Some((callee, _)) = expr.as_routine_call() => {
                fields_of_shape(callee.routine.fields.as_ref())
            }
            Expr::Call { function, args, .. } if std::ptr::eq(*function, &records::ROW) => {
                self.fields_of_new_row(args)
            }
            _ if id != 0 => RowFields::Unknown,
            Expr::Literal { value, .. } => RowFields::of_value(value),
            // These give other rows than they take.
            Expr::Call { function, .. }
                if [&enums::RANK, &lookups::CONVERT]
                    .into_iter()
                    .any(|other| std::ptr::eq(*function, other)) =>
            {
                RowFields::Unknown
            }
            Expr::Subquery { .. } => RowFields::Unknown,
            // All else chooses among the rows that it is given, or puts them into arrays.
            _ => {
                let mut operands = Vec::new();
                expr.children(|operand| operands.extend(self.fields_as_anonymous(operand)));
                operands.into_iter().reduce(RowFields::merged).unwrap_or_default()
            }
        }
    }

    /// `args` are those of [`records::ROW`]: the names, then the values.
    fn fields_of_new_row(&self, args: &[Expr]) -> RowFields {
        let [Expr::Literal { value: Datum::Array(names), .. }, values @ ..] = args else {
            return RowFields::Unknown;
        };
        RowFields::new(names.items.iter().zip(values).map(|(name, value)| {
            let name: &str = if let Datum::Text(name) = name { name } else { "" };
            match value {
                Expr::Literal { value: Datum::Null, ty } => {
                    (name, LogicalType { fields: RowFields::Absent, ..(*ty).into() })
                }
                // The value may have been cast away from its domain, which leaves no trace in it.
                _ => (name, LogicalType { domain: None, ..self.logical_type(value) }),
            }
        }))
    }

    /// The fields that a value keeps when its type becomes `record`. `None` if it holds no rows.
    fn fields_as_anonymous(&self, value: &Expr) -> Option<RowFields> {
        let id = row_type_id(value.ty())?;
        Some(match self.fields_of(value) {
            RowFields::Unknown => row_fields(self.catalog, id).map_or(RowFields::Unknown, RowFields::new),
            own => own,
        })
    }

    /// For a new column that is computed from these values, and has no other rows than theirs.
    pub(crate) fn inherit_type<'e>(
        &mut self,
        id: ColumnId,
        values: impl IntoIterator<Item = &'e Expr> + Clone,
    ) {
        self.inherit_collation(id, values.clone());
        self.inherit_fields(id, values);
    }

    pub(crate) fn inherit_fields<'e>(&mut self, id: ColumnId, values: impl IntoIterator<Item = &'e Expr>) {
        if row_type_id(self.shared.statement.columns[id].ty) == Some(0) {
            let fields = values
                .into_iter()
                .filter_map(|value| self.fields_as_anonymous(value))
                .reduce(RowFields::merged);
            self.shared.statement.columns[id].fields = fields.unwrap_or_default();
        }
    }

    /// The names and types of a row's fields, if they are the same for all of its values.
    pub(crate) fn shape_of(&self, row: &Expr) -> Option<Shape> {
        let SqlType::Record(id) = row.ty() else { return None };
        match self.fields_of(row).known().filter(|list| list.is_uniform) {
            Some(list) => {
                Some(list.fields.iter().map(|(name, field)| (name.to_string(), field.ty)).collect())
            }
            None => shape_by_id(self.catalog, id),
        }
    }
}
