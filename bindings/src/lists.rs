//! Arrays and JSON from the lists and maps of languages that say nothing of their elements' type.

use crate::types::{Value, datums};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::array::{ArrayValue, Dimension};
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric;
use orrery_types::vector::{VectorKind, of_exposed};
use std::sync::Arc;

/// The array of these elements, the last subscript varying fastest; `lengths` are those of its dimensions, outermost first. It is an array of
/// their type, of the widest where they are numbers. Texts say no type, so an array of them is its text, which fits any array, as is one of NULLs
/// only. Errors: 42804 for elements that have no type in common, 2202E for inner lists that differ in length.
///
/// ```
/// # fn main() -> orrerydb::Result<()> {
/// # let db = orrerydb::Database::in_memory()?;
/// # let mut connection = db.connect();
/// let list = orrerydb::list_value(&[2], vec![3i16.into(), 70_000.into()])?;
/// let sql = "select sum(n) from generate_series(1, 100000) as s(n) where n = any(?)";
/// let sum: i64 = connection.query(sql, &[list])?.next().expect("a row")?.get(0)?;
/// assert_eq!(sum, 70_003);
/// # Ok(())
/// # }
/// ```
pub fn list_value(lengths: &[usize], items: Vec<Value>) -> Result<Value> {
    let mut items = datums(&items);
    if lengths.iter().product::<usize>() != items.len() {
        let message = "multidimensional arrays must have sub-arrays with matching dimensions";
        return Err(Error::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message));
    }
    let mut common = SqlType::Unknown;
    for item in &items {
        common = wider(common, item.natural_type())?;
    }
    items.iter_mut().for_each(|item| widen(item, common));
    // SQL has no arrays of arrays, so these can only be vectors.
    if common.element().is_some_and(|it| it.is_numeric()) {
        common = VectorKind::Full.ty();
        items = items.into_iter().map(|it| of_exposed(it, common)).collect::<Result<_>>()?;
    }
    let mut array = ArrayValue::of(common, items);
    if !array.items.is_empty() {
        let dimension = |&length: &usize| Dimension { length: length as u32, lower: 1 };
        array.dimensions = lengths.iter().map(dimension).collect();
    }
    if !matches!(common, SqlType::Unknown | SqlType::Text) {
        return Ok(Value::from_datum(Datum::Array(Arc::new(array))));
    }
    array.element = SqlType::Text;
    let mut text = String::new();
    array.format_into(&mut text, Default::default());
    Ok(text.into())
}

/// The `jsonb` value of a JSON text. Errors: 22P02, 22P05.
pub fn json_value(text: &str) -> Result<Value> {
    orrery_types::json::normalize(text).map(|text| Value::Jsonb(text.into()))
}

/// Numbers by what they hold.
const NUMBERS: [SqlType; 5] =
    [SqlType::Int2, SqlType::Int4, SqlType::Int8, SqlType::Numeric, SqlType::Float8];

/// The type of numbers that holds those of both. Errors: 42804.
pub(crate) fn wider(a: SqlType, b: SqlType) -> Result<SqlType> {
    let place = |ty| NUMBERS.iter().position(|it| *it == ty);
    match (a, b) {
        (SqlType::Unknown, other) | (other, SqlType::Unknown) => Ok(other),
        (a, b) if a == b => Ok(a),
        (a, b) => match (place(a), place(b)) {
            (Some(a), Some(b)) => Ok(NUMBERS[a.max(b)]),
            _ => {
                let message = format!("elements of a list are of the types {a} and {b}");
                Err(Error::new(SqlState::DATATYPE_MISMATCH, message))
            }
        },
    }
}

/// Makes a number one of a wider type.
pub(crate) fn widen(item: &mut Datum, ty: SqlType) {
    let integer = match &*item {
        Datum::Int2(value) => i64::from(*value),
        Datum::Int4(value) => i64::from(*value),
        Datum::Int8(value) => *value,
        Datum::Numeric(value) if ty == SqlType::Float8 => {
            *item = Datum::Float8(value.to_f64());
            return;
        }
        _ => return,
    };
    *item = match ty {
        SqlType::Int4 => Datum::Int4(integer as i32),
        SqlType::Int8 => Datum::Int8(integer),
        SqlType::Numeric => Datum::Numeric(Numeric::from_decimal128(integer.into(), 0)),
        SqlType::Float8 => Datum::Float8(integer as f64),
        _ => return,
    };
}
