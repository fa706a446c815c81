//! `tablefunc`. Its functions run queries, so they are written in PL/pgSQL (`core/sql/src/system/tablefunc.sql`). Those here let them read
//! a row by the positions of its fields.

use super::Extension;
use crate::functions::extras::{TEXTS, text, text_array};
use crate::functions::{Scalar, TypedCall, Value, Volatility, typed_entry};
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::record::Field;

pub(super) static EXTENSION: Extension = Extension {
    scalars: &[ENTRIES],
    bound_elsewhere: "connectby crosstab crosstab2 crosstab3 crosstab4 normal_rand",
    ..Extension::new("tablefunc", "1.0", "pivot tables, walks through trees and normally distributed numbers")
};

/// What the type of a source column and of a result column must agree in. A row does not tell the remaining types apart.
pub fn type_family(ty: SqlType) -> &'static str {
    match ty.element().unwrap_or(ty) {
        SqlType::Unknown => "text",
        SqlType::TextBacked(_) | SqlType::Enum(_) | SqlType::Record(_) => "other",
        _ => ty.base().base_name(),
    }
}

fn map_fields(call: &TypedCall<'_>, describe: &dyn Fn(&Field) -> Datum) -> Result<Value> {
    call.rows(true, |values| match &values[0] {
        Datum::Record(row) => Ok(text_array(row.fields.iter().map(describe).collect())),
        _ => Err(Error::internal("the fields of a value that is no row")),
    })
}

fn field_texts(call: &TypedCall<'_>) -> Result<Value> {
    map_fields(call, &|field| match &field.value {
        Datum::Null => Datum::Null,
        value => text(orrery_types::text::format(value, field.ty, call.settings())),
    })
}

static ENTRIES: &[Scalar] = &[
    typed_entry("pg_field_texts", &[SqlType::Record(0)], TEXTS, true, field_texts)
        .changing(Volatility::Stable),
    typed_entry("pg_field_types", &[SqlType::Record(0)], TEXTS, true, |call| {
        map_fields(call, &|field| text(type_family(field.ty)))
    }),
];
