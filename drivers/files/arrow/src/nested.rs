//! Arrow's structs, maps and nested lists as JSON, or as the text of an array where the column is one.

use crate::incoming::{column_in, sql_type};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use arrow_schema::{DataType, Field};
use orrery_base::Result;
use orrery_types::columns::{ColumnBuilder, datum_at};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, array, json, text};

/// Whether no SQL type but JSON holds every value of this type.
pub fn is_nested(ty: &DataType) -> bool {
    let is_object = |ty: &DataType| matches!(ty, DataType::Struct(_) | DataType::Map(..));
    is_object(ty) || item_of(ty).is_some_and(|item| is_object(item) || item_of(item).is_some())
}

/// The type of a list's elements.
pub fn item_of(ty: &DataType) -> Option<&DataType> {
    match ty {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            Some(item.data_type())
        }
        _ => None,
    }
}

/// The column as `jsonb`, or for any other `ty` as texts of arrays.
pub fn texts(column: &ArrayRef, ty: SqlType) -> Result<ArrayRef> {
    let mut builder = ColumnBuilder::new(ty, column.len());
    for row in 0..column.len() {
        if column.is_null(row) {
            builder.push_null();
            continue;
        }
        let mut text = String::new();
        write(&mut text, column, row, ty == SqlType::Jsonb)?;
        builder.push(&if ty == SqlType::Jsonb {
            Datum::Jsonb(json::normalize(&text)?.into())
        } else {
            Datum::Text(text.into())
        })?;
    }
    builder.finish()
}

fn write(into: &mut String, column: &ArrayRef, row: usize, is_json: bool) -> Result<()> {
    let items = match column.data_type() {
        ty if column.is_null(row) || *ty == DataType::Null => {
            into.push_str("null");
            return Ok(());
        }
        DataType::List(_) => column.as_list::<i32>().value(row),
        DataType::LargeList(_) => column.as_list::<i64>().value(row),
        DataType::FixedSizeList(..) => column.as_fixed_size_list().value(row),
        DataType::Struct(_) | DataType::Map(..) if is_json => return write_object(into, column, row),
        DataType::Struct(_) | DataType::Map(..) => {
            let mut object = String::new();
            return write_object(&mut object, column, row).map(|()| array::quote_into(into, &object));
        }
        _ => return write_scalar(into, column, row, is_json),
    };
    into.push(if is_json { '[' } else { '{' });
    for index in 0..items.len() {
        into.push_str(if index > 0 { "," } else { "" });
        write(into, &items, index, is_json)?;
    }
    into.push(if is_json { ']' } else { '}' });
    Ok(())
}

fn write_object(into: &mut String, column: &ArrayRef, row: usize) -> Result<()> {
    let members: Vec<(String, ArrayRef, usize)> = match column.as_struct_opt() {
        Some(parts) => parts
            .fields()
            .iter()
            .zip(parts.columns())
            .map(|(field, part)| (field.name().clone(), part.clone(), row))
            .collect(),
        None => {
            let pairs = column.as_map().value(row);
            let member = |index| Ok((scalar(pairs.column(0), index)?.1, pairs.column(1).clone(), index));
            (0..pairs.len()).map(member).collect::<Result<_>>()?
        }
    };
    into.push('{');
    for (index, (name, values, row)) in members.iter().enumerate() {
        into.push_str(if index > 0 { "," } else { "" });
        json::quote(into, name);
        into.push(':');
        write(into, values, *row, true)?;
    }
    into.push('}');
    Ok(())
}

/// As `to_json` writes values.
fn write_scalar(into: &mut String, column: &ArrayRef, row: usize, is_json: bool) -> Result<()> {
    let (value, text) = scalar(column, row)?;
    match value {
        Datum::Null => into.push_str("null"),
        _ if !is_json => array::quote_into(into, &text),
        Datum::Bool(value) => into.push_str(if value { "true" } else { "false" }),
        Datum::Int2(_)
        | Datum::Int4(_)
        | Datum::Int8(_)
        | Datum::Float4(_)
        | Datum::Float8(_)
        | Datum::Numeric(_)
            if text.ends_with(|c: char| c.is_ascii_digit()) =>
        {
            into.push_str(&text)
        }
        Datum::Timestamp(_) | Datum::Timestamptz(_) => json::quote(into, &text.replacen(' ', "T", 1)),
        _ => json::quote(into, &text),
    }
    Ok(())
}

fn scalar(column: &ArrayRef, row: usize) -> Result<(Datum, String)> {
    let ty = sql_type(&Field::new("", column.data_type().clone(), true))?;
    let value = datum_at(&*column_in(&column.slice(row, 1), ty)?, ty, 0)?;
    let text = text::format(&value, ty, Default::default());
    Ok((value, text))
}
