//! Chooses the Arrow types of `numeric` without a precision, and of arrays. A stream has one schema, and a decimal one scale, so the
//! choice needs all values first (FLIGHT4). A column whose values no decimal or list holds exactly is sent as text.

use crate::ipc_out::{field_of, plain_column};
use arrow_array::ArrayRef;
use arrow_schema::{
    DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType, Field as ArrowField, Schema, SchemaRef,
};
use orrery_arrow::{Digits, Lists};
use orrery_base::Result;
use orrery_engine::Field;
use orrery_types::SqlType;
use orrery_types::columns::Batch;
use std::sync::Arc;

/// What a call's header `result-types` asks for.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum ResultTypes {
    #[default]
    Arrow,
    /// Such columns are always text, so their results need not be read ahead.
    Text,
}

/// What has been seen of a result's columns.
pub(crate) struct Survey<'a> {
    fields: &'a [Field],
    /// `None` for a column that keeps the type of [`field_of`].
    columns: Vec<Option<Digits>>,
}

impl<'a> Survey<'a> {
    pub(crate) fn new(fields: &'a [Field], types: ResultTypes) -> Survey<'a> {
        let is_open = |field: &Field| {
            types == ResultTypes::Arrow && matches!(field.ty, SqlType::Numeric | SqlType::Array(_))
        };
        Survey { fields, columns: fields.iter().map(|field| is_open(field).then(Digits::default)).collect() }
    }

    pub(crate) fn needs_rows(&self) -> bool {
        self.columns.iter().any(Option::is_some)
    }

    pub(crate) fn observe(&mut self, batch: &Batch) -> Result<()> {
        for ((seen, field), column) in self.columns.iter_mut().zip(self.fields).zip(&batch.columns) {
            if let Some(digits) = seen
                && !observe(digits, column, field)?
            {
                *seen = None;
            }
        }
        Ok(())
    }

    /// Without rows, as for a statement that has not run, a decimal has the scale 0.
    pub(crate) fn schema(&self) -> SchemaRef {
        let field = |(field, seen): (&Field, &Option<Digits>)| {
            let as_text = field_of(&field.name, field.ty);
            match seen.as_ref().and_then(|digits| exact_type(field.ty, digits)) {
                Some(ty) => as_text.with_data_type(ty),
                None => as_text,
            }
        };
        Arc::new(Schema::new(Vec::from_iter(self.fields.iter().zip(&self.columns).map(field))))
    }
}

/// Returns whether the column can still have an exact type.
fn observe(digits: &mut Digits, column: &ArrayRef, field: &Field) -> Result<bool> {
    let Some(element) = field.ty.element() else { return digits.observe(column).map(|()| true) };
    match Lists::of(column, field.ty)? {
        Some(lists) if element == SqlType::Numeric => digits.observe(&lists.items).map(|()| true),
        // The text of an array can hold what Arrow cannot, such as an infinite date.
        Some(lists) => Ok(plain_column(&lists.items, &field.name, element).is_ok()),
        None => Ok(false),
    }
}

fn exact_type(ty: SqlType, digits: &Digits) -> Option<DataType> {
    let list = |item: ArrowField| DataType::List(Arc::new(item));
    let decimal = || {
        let scale = |precision| digits.scale_within(precision, digits.largest_scale());
        let narrow = scale(DECIMAL128_MAX_PRECISION)
            .map(|scale| DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale));
        narrow.or_else(|| {
            Some(DataType::Decimal256(DECIMAL256_MAX_PRECISION, scale(DECIMAL256_MAX_PRECISION)?))
        })
    };
    match ty.element() {
        None => decimal(),
        Some(SqlType::Numeric) => Some(list(ArrowField::new_list_field(decimal()?, true))),
        Some(element) => Some(list(field_of(ArrowField::LIST_FIELD_DEFAULT_NAME, element))),
    }
}
