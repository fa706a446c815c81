//! `op ANY (array)` and `op ALL (array)`.

use super::arrays::special;
use super::{Scalar, TypedCall, Value};
use crate::eval::List;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_buffer::NullBuffer;
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::columns;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// So many elements are compared with a whole column each.
const FEW: usize = 8;

macro_rules! quantifiers {
    ($($op:literal),*) => {
        &[$(
            (special(concat!($op, " any"), |call| quantify(call, $op, false)),
             special(concat!($op, " all"), |call| quantify(call, $op, true))),
        )*]
    };
}

static QUANTIFIED: &[(Scalar, Scalar)] = quantifiers!(
    "=", "<>", "<", "<=", ">", ">=", "~~", "!~~", "~~*", "!~~*", "~", "~*", "!~", "!~*", "@>", "<@", "&&",
    "@@", "%", "<%", "%>"
);

/// `op ANY (array)` or `op ALL (array)` as a function of the input and the array.
pub fn quantified(op: &str, all: bool) -> Option<&'static Scalar> {
    let found = QUANTIFIED.iter().find(|it| it.0.name.strip_suffix(" any") == Some(op))?;
    Some(if all { &found.1 } else { &found.0 })
}

/// Whether those functions can apply an operator to an input and elements of these types.
pub fn can_compare(op: &str, input: SqlType, element: SqlType) -> bool {
    operator(op, compared_types(input, element)).is_some()
}

/// Labels of enums are equal as texts are; their order the binder has made one of numbers.
fn compared_types(input: SqlType, element: SqlType) -> [SqlType; 2] {
    [input, element].map(|ty| if matches!(ty, SqlType::Enum(_)) { SqlType::Text } else { ty.base() })
}

fn operator(op: &str, operands: [SqlType; 2]) -> Option<&'static Scalar> {
    let of_extensions = super::extensions::scalars(op).iter().map(|(_, overload)| *overload);
    let of_text_backed =
        || super::extras::comparison(op).filter(|_| matches!(operands[1], SqlType::TextBacked(_)));
    super::scalars(op)
        .iter()
        .copied()
        .chain(of_extensions)
        .find(|overload| overload.args == operands)
        .or_else(of_text_backed)
}

/// SQL's rules: with ANY, true if true for an element, otherwise NULL if NULL for one, otherwise false; ALL is its mirror.
fn quantify(call: &TypedCall<'_>, op: &'static str, all: bool) -> Result<Value> {
    let element = call.types[1].element().unwrap_or(SqlType::Unknown).base();
    let wanted = compared_types(call.types[0], element);
    let function =
        operator(op, wanted).ok_or_else(|| Error::unsupported(format!("{op} ANY of {}", wanted[1])))?;
    let [input, arrays] = call.args else { return Err(Error::internal("ANY takes two arguments")) };
    let run = |left: Value, right: Value, rows: usize| match function.typed {
        None => (function.eval)(call.context, &[left, right], rows),
        Some(typed) => typed(&TypedCall {
            context: call.context,
            args: &[left, right],
            types: &wanted,
            result: SqlType::Bool,
            row_count: rows,
        }),
    };
    // One array for all rows: each of its elements is compared with the whole column.
    if let (Value::Constant(array), Value::Array(_)) = (arrays, input) {
        let Datum::Array(array) = columns::datum_at(array, call.types[1], 0)? else {
            return Ok(Value::Constant(columns::nulls_of(SqlType::Bool, 1)?));
        };
        // Of many elements each row looks for its own.
        let is_membership = matches!((op, all), ("=", false) | ("<>", true));
        if is_membership && wanted[0] == wanted[1] && !wanted[0].is_keyed() && array.items.len() > FEW {
            let found = List::new(wanted[0], array.items.clone()).test(input, call.row_count)?;
            return if all { negated(&found.into_array(call.row_count)?) } else { Ok(found) };
        }
        let mut truth = Truth::new(call.row_count, all);
        for item in &array.items {
            call.context.governor.spend(256 + call.row_count)?;
            let item = Value::Constant(columns::array_of([item], element)?);
            let value = run(input.clone(), item, call.row_count)?.into_array(call.row_count)?;
            truth.add(&value);
        }
        return Ok(truth.finish());
    }
    call.rows(false, |values| {
        let Datum::Array(array) = &values[1] else { return Ok(Datum::Null) };
        let left = Value::Constant(columns::array_of([&values[0]], call.types[0])?);
        let items = Value::Array(columns::array_of(&array.items, element)?);
        let count = array.items.len();
        if count == 0 {
            return Ok(Datum::Bool(all));
        }
        let found = run(left, items, count)?.into_array(count)?;
        let mut unknown = false;
        for row in 0..count {
            if found.data_type() == &arrow_schema::DataType::Null || found.is_null(row) {
                unknown = true;
            } else if found.as_boolean().value(row) != all {
                return Ok(Datum::Bool(!all));
            }
        }
        Ok(if unknown { Datum::Null } else { Datum::Bool(all) })
    })
}

fn negated(truths: &ArrayRef) -> Result<Value> {
    let truths = truths.as_boolean();
    Ok(Value::Array(Arc::new(BooleanArray::new(!truths.values(), truths.nulls().cloned()))))
}

/// Truth values of many rows, put together element by element.
struct Truth {
    decided: arrow_buffer::BooleanBuffer,
    unknown: arrow_buffer::BooleanBuffer,
    all: bool,
}

impl Truth {
    fn new(rows: usize, all: bool) -> Truth {
        let none = arrow_buffer::BooleanBuffer::new_unset(rows);
        Truth { decided: none.clone(), unknown: none, all }
    }

    fn add(&mut self, value: &arrow_array::ArrayRef) {
        if value.data_type() == &arrow_schema::DataType::Null {
            self.unknown = arrow_buffer::BooleanBuffer::new_set(value.len());
            return;
        }
        let bools = value.as_boolean();
        let mut hits = if self.all { !bools.values() } else { bools.values().clone() };
        if let Some(nulls) = bools.nulls() {
            hits = &hits & nulls.inner();
            self.unknown = &self.unknown | &!nulls.inner();
        }
        self.decided = &self.decided | &hits;
    }

    fn finish(self) -> Value {
        let unknown = &self.unknown & &!&self.decided;
        let values = if self.all { !&self.decided } else { self.decided };
        Value::Array(Arc::new(BooleanArray::new(values, Some(NullBuffer::new(!&unknown)))))
    }
}
