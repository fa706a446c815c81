//! `IN` over a list of constants, with SQL's NULL rules: true if some element equals; else NULL if the input or some
//! element is NULL; else false.

use crate::functions::Value;
use crate::functions::kernel::{Shape, bools, never};
use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, Int64Type};
use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use arrow_schema::DataType;
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::columns;
use orrery_types::datum::Datum;
use orrery_types::text;
use std::cmp::Ordering;
use std::sync::Arc;

/// A list in the order in which it is searched: made once, asked for many rows.
#[derive(Debug)]
pub struct List {
    ty: SqlType,
    items: Items,
    is_empty: bool,
    has_null: bool,
}

/// The elements that are not NULL, ascending.
#[derive(Debug)]
enum Items {
    Int4(Vec<i32>),
    Int8(Vec<i64>),
    Others(Vec<Datum>),
}

impl List {
    /// Of elements that are compared with values of type `ty`.
    pub fn new(ty: SqlType, list: Vec<Datum>) -> List {
        let (is_empty, has_null) = (list.is_empty(), list.iter().any(Datum::is_null));
        let mut items: Vec<Datum> = list.into_iter().filter(|value| !value.is_null()).collect();
        if matches!(ty, SqlType::Char(_)) {
            items = items.iter().map(trim).collect();
        }
        items.sort_by(|a, b| a.order_as(b, ty));
        let items = match ty {
            SqlType::Int4 => Items::Int4(items.iter().filter_map(int4).collect()),
            SqlType::Int8 => Items::Int8(items.iter().filter_map(int8).collect()),
            _ => Items::Others(items),
        };
        List { ty, items, is_empty, has_null }
    }

    /// Whether it was made for values of this type.
    pub fn is_for(&self, ty: SqlType) -> bool {
        self.ty == ty
    }

    /// Whether each value is in it.
    pub fn test(&self, value: &Value, row_count: usize) -> Result<Value> {
        if self.is_empty {
            let rows = if matches!(value, Value::Constant(_)) { 1 } else { row_count };
            let none = Arc::new(BooleanArray::new(BooleanBuffer::new_unset(rows), None));
            return Ok(if rows == row_count { Value::Array(none) } else { Value::Constant(none) });
        }
        let shape = Shape::of(std::slice::from_ref(value), row_count);
        let found = if shape.all_null() { never(&shape) } else { self.search(value.array(), &shape)? };
        Ok(if self.has_null { with_nulls_for_false(found) } else { found })
    }

    fn search(&self, array: &ArrayRef, shape: &Shape) -> Result<Value> {
        let items = match &self.items {
            Items::Int4(items) => {
                let values = array.as_primitive::<Int32Type>().values();
                return Ok(bools(shape, |row| has(items, values[row])));
            }
            Items::Int8(items) => {
                let values = array.as_primitive::<Int64Type>().values();
                return Ok(bools(shape, |row| has(items, values[row])));
            }
            Items::Others(items) => items,
        };
        let is_char = matches!(self.ty, SqlType::Char(_));
        if array.data_type() == &DataType::Utf8 && (is_char || !self.ty.is_keyed()) {
            let values = array.as_string::<i32>();
            let value_of = |row| if is_char { text::unpadded(values.value(row)) } else { values.value(row) };
            return Ok(bools(shape, |row| {
                items.binary_search_by(|item| text_order(item, value_of(row))).is_ok()
            }));
        }
        let mut hits = Vec::with_capacity(shape.rows);
        for row in 0..shape.rows {
            let value = columns::datum_at(array, self.ty, row)?;
            hits.push(
                !value.is_null() && items.binary_search_by(|item| item.order_as(&value, self.ty)).is_ok(),
            );
        }
        Ok(bools(shape, |row| hits[row]))
    }
}

/// A text without the spaces at its end, which do not count in `char`.
fn trim(value: &Datum) -> Datum {
    match value {
        Datum::Text(value) => Datum::Text(text::unpadded(value).into()),
        other => other.clone(),
    }
}

fn has<T: Ord>(sorted: &[T], value: T) -> bool {
    if sorted.len() <= 8 { sorted.contains(&value) } else { sorted.binary_search(&value).is_ok() }
}

fn int4(value: &Datum) -> Option<i32> {
    if let Datum::Int4(value) = value { Some(*value) } else { None }
}

fn int8(value: &Datum) -> Option<i64> {
    if let Datum::Int8(value) = value { Some(*value) } else { None }
}

fn text_order(item: &Datum, value: &str) -> Ordering {
    if let Datum::Text(item) = item { item.as_bytes().cmp(value.as_bytes()) } else { Ordering::Less }
}

fn with_nulls_for_false(value: Value) -> Value {
    let bools = value.array().as_boolean();
    let valid = match bools.nulls() {
        None => bools.values().clone(),
        Some(nulls) => bools.values() & nulls.inner(),
    };
    let array = Arc::new(BooleanArray::new(bools.values().clone(), Some(NullBuffer::new(valid))));
    match value {
        Value::Array(_) => Value::Array(array),
        Value::Constant(_) => Value::Constant(array),
    }
}
