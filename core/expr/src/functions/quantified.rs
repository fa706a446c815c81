//! `op ANY (array)` and `op ALL (array)`.

use super::arrays::special;
use super::kernel::Shape;
use super::{Scalar, TypedCall, Value};
use crate::eval::List;
use crate::eval::sizes::longest;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_buffer::NullBuffer;
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{Error, Result};
use orrery_types::array::ArrayView;
use orrery_types::columns::{self, ColumnBuilder};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, kernels};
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
    // The planner takes `= ANY` for a search among the elements, but boxes and circles are equal by their areas.
    let compares_areas =
        matches!(op, "=" | "<>") && matches!(element, SqlType::TextBacked(kind) if !kind.has_order());
    !compares_areas && operator(op, compared_types(input, element)).is_some()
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
    quantify_rows(call, element, all, &run)
}

/// Where each row has its own array, the elements of many rows are compared at once.
fn quantify_rows(
    call: &TypedCall<'_>,
    element: SqlType,
    all: bool,
    compare: &dyn Fn(Value, Value, usize) -> Result<Value>,
) -> Result<Value> {
    let input = &call.args[0];
    let shape = Shape::of(call.args, call.row_count);
    let null_arrays = call.args[1].array().logical_nulls();
    let input_bytes = longest(input.array()).len().max(1);
    let mut truths: Vec<Option<bool>> = Vec::with_capacity(shape.rows);
    while truths.len() < shape.rows {
        let first_row = truths.len();
        let mut items = ColumnBuilder::new(element, 0);
        let mut rows_of_items = Vec::new();
        for row in first_row..shape.rows {
            if null_arrays.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
                truths.push(None);
                continue;
            }
            let array = ArrayView::new(call.bytes_at(1, row))?;
            // The input is copied for each element, unless all of them belong to one row.
            let item_count = items.len() + array.item_count;
            if row > first_row && item_count > BATCH_ROW_COUNT.min(BATCH_BYTES / input_bytes) {
                break;
            }
            array.items().try_for_each(|item| items.push(&item?))?;
            rows_of_items.resize(item_count, row as u32);
            truths.push(Some(all));
        }
        let inputs = match (input, &rows_of_items[..]) {
            (_, []) => continue,
            (Value::Constant(_), _) => input.clone(),
            (Value::Array(column), [first, .., last]) if first == last => {
                Value::Constant(column.slice(*first as usize, 1))
            }
            (Value::Array(column), _) => Value::Array(kernels::take(column, &rows_of_items.clone().into())?),
        };
        let item_count = items.len();
        call.context.governor.spend(item_count.saturating_mul(input_bytes))?;
        let mut pairs = Truth::new(item_count, all);
        pairs.add(&compare(inputs, Value::Array(items.finish()?), item_count)?.into_array(item_count)?);
        // An element that decides overrules those that are unknown.
        pairs.unknown.set_indices().for_each(|item| truths[rows_of_items[item] as usize] = None);
        pairs.decided.set_indices().for_each(|item| truths[rows_of_items[item] as usize] = Some(!all));
    }
    Ok(shape.value(Arc::new(BooleanArray::from(truths))))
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
