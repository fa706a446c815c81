//! The memory that evaluation takes: checks before and after each call, and which expressions make rows much wider.
//!
//! Invariant EVL2: a call's result is at most a small multiple of its arguments, or the function asks the governor before it grows.

use crate::Expr;
use crate::functions::Value;
use crate::functions::effort::Effort;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use orrery_base::{Governor, Result};
use orrery_types::datum::Datum;
use orrery_types::parsing_size::parsing_bytes;
use orrery_types::text_backed::TextBacked;
use orrery_types::{SqlType, allocation};

/// Bytes of one element of a decoded array, or of one node of a parsed JSON document, with its allocation.
pub const ITEM_BYTES: usize = size_of::<Datum>() + 32;
/// A batch of values up to this size needs no care.
const NARROW_BYTES_MAX: usize = 1 << 10;
/// Smaller arguments and results are not looked at.
const CHECKED_BYTES_MIN: usize = 16 << 10;
/// The tree of a longer document may take more memory than the system has to give.
const UNCOUNTED_BYTES_MAX: usize = 1 << 20;

/// Reserves space for more bytes in a text that becomes one value. Errors: 53200, 54000.
pub fn reserve(text: &mut String, more: usize, governor: &Governor) -> Result<()> {
    let length = text.len().saturating_add(more);
    if length < orrery_base::limits::VALUE_BYTES_MAX {
        if more < CHECKED_BYTES_MIN {
            governor.check_growing(length)?
        } else {
            governor.check_value(length)?
        }
    }
    allocation::grow(text, more)
}

/// The offsets and bytes of a column whose values vary in length.
#[inline]
pub fn variable_part(array: &dyn Array) -> Option<(&[i32], &[u8])> {
    match array.data_type() {
        DataType::Utf8 => array.as_string_opt::<i32>().map(|it| (it.value_offsets(), it.value_data())),
        DataType::Binary => array.as_binary_opt::<i32>().map(|it| (it.value_offsets(), it.value_data())),
        _ => None,
    }
}

/// Bytes of a column's values, if they vary in length; otherwise 0.
#[inline]
pub fn variable_bytes(array: &ArrayRef) -> usize {
    variable_part(&**array).map_or(0, |(offsets, _)| (offsets[offsets.len() - 1] - offsets[0]) as usize)
}

/// The longest value of a column whose values vary in length.
pub fn longest(array: &ArrayRef) -> &[u8] {
    let Some((offsets, bytes)) = variable_part(&**array) else { return &[] };
    let ends = offsets.windows(2).max_by_key(|it| it[1] - it[0]);
    ends.map_or(&[], |it| &bytes[it[0] as usize..it[1] as usize])
}

/// Whether the type's values vary in length.
pub fn is_variable(ty: SqlType) -> bool {
    matches!(ty.arrow(), DataType::Utf8 | DataType::Binary)
}

fn is_json(ty: SqlType) -> bool {
    matches!(ty, SqlType::Json | SqlType::Jsonb)
}

/// Whether a value holds many numbers in their normal form, which can be very long for a short text: 1e100000.
fn expands_numbers(ty: SqlType) -> bool {
    match ty.element() {
        Some(element) => element == SqlType::Numeric || expands_numbers(element),
        None => matches!(ty, SqlType::Jsonb | SqlType::TextBacked(TextBacked::JsonPath)),
    }
}

/// Checks that an argument may be taken apart: arrays and JSON documents take many times their bytes then. `read_as` is the type that
/// a cast parses a text as, or else `ty`. Errors: 53200, 57014.
#[inline]
pub(super) fn check_argument(
    value: &Value,
    ty: SqlType,
    read_as: SqlType,
    governor: &Governor,
) -> Result<()> {
    let byte_count = variable_bytes(value.array());
    if byte_count < CHECKED_BYTES_MIN && (ty == read_as || !expands_numbers(read_as)) {
        return Ok(());
    }
    governor.spend(byte_count)?;
    let bytes = longest(value.array());
    if let SqlType::TextBacked(_) = read_as {
        governor.check_value(parsing_bytes(bytes, read_as))?;
    }
    let item_count = match (ty, read_as) {
        // Such elements take no allocation of their own.
        (SqlType::Array(element), _) if !is_variable(element.ty()) => {
            return governor
                .check_value(orrery_types::array::element_count(bytes).saturating_mul(size_of::<Datum>()));
        }
        (SqlType::Array(_), _) => orrery_types::array::element_count(bytes),
        // A normal form has fewer nodes than bytes, and counting them takes longer than most operators.
        (SqlType::Jsonb, _)
            if governor.check_growing(bytes.len().saturating_mul(ITEM_BYTES)).is_ok()
                && bytes.len() <= UNCOUNTED_BYTES_MAX =>
        {
            return Ok(());
        }
        _ if is_json(ty) || is_json(read_as) => orrery_types::json::node_count(bytes),
        _ if ty != read_as && expands_numbers(read_as) => orrery_types::json::quoted_node_count(bytes),
        (_, SqlType::Array(_)) => 2 * bytes.iter().filter(|byte| **byte == b',').count(),
        _ => return Ok(()),
    };
    governor.check_value(item_count.saturating_mul(ITEM_BYTES))
}

/// Checks that an array or a JSON document may be taken apart. Errors: 53200.
pub fn check_datum(value: &Datum, ty: SqlType, governor: &Governor) -> Result<()> {
    let item_count = match value {
        Datum::Array(array) => {
            return governor.check_value(array.items.len().saturating_mul(size_of::<Datum>()));
        }
        Datum::Text(text) | Datum::Jsonb(text) if is_json(ty) && text.len() >= CHECKED_BYTES_MIN => {
            orrery_types::json::node_count(text.as_bytes())
        }
        _ => 0,
    };
    governor.check_value(item_count.saturating_mul(ITEM_BYTES))
}

/// Counts a call's result. A copy of a stored value passes however long it is, but doubling it again and again does not.
/// Errors: 53200, 57014.
#[inline]
pub(super) fn check_result(result: &Value, args: &[Value], governor: &Governor) -> Result<()> {
    let byte_count = variable_bytes(result.array());
    if let Value::Array(_) = result {
        governor.count_produced(byte_count);
    }
    if byte_count >= CHECKED_BYTES_MIN {
        let given = args.iter().map(|it| longest(it.array()).len()).max().unwrap_or(0);
        governor.check_growing(longest(result.array()).len().saturating_sub(given))?;
    }
    governor.spend(byte_count + 8 * result.array().len())
}

/// Whether a whole batch of copies of this value would be too large.
pub fn is_wide(value: &Datum) -> bool {
    datum_bytes(value) > NARROW_BYTES_MAX
}

/// About how many bytes a value takes in a column.
pub fn datum_bytes(value: &Datum) -> usize {
    match value {
        Datum::Text(text) | Datum::Jsonb(text) => text.len(),
        Datum::Bytea(bytes) => bytes.len(),
        Datum::Array(array) => array.items.iter().map(datum_bytes).sum(),
        Datum::Record(record) => record.fields.iter().map(|it| datum_bytes(&it.value)).sum(),
        _ => 8,
    }
}

impl Expr {
    /// Whether its values, or those of a part of it, may be much wider than the rows that they are computed from. `is_wide_input`
    /// judges parameters and subqueries.
    pub fn may_widen(&self, is_wide_input: &dyn Fn(&Expr) -> bool) -> bool {
        let is_wide_constant = |expr: &Expr| match expr {
            Expr::Literal { value, .. } => is_wide(value),
            Expr::Param { .. } | Expr::Subquery { .. } => is_variable(expr.ty()) && is_wide_input(expr),
            _ => false,
        };
        let widens = |expr: &Expr| match expr {
            Expr::Call { function, .. } if matches!(function.effort(), Effort::Widens) => true,
            Expr::Cast {
                ty: SqlType::Char(Some(n)) | SqlType::TextBacked(TextBacked::Bit(Some(n))), ..
            } => *n as usize > NARROW_BYTES_MAX,
            Expr::Subquery { args, .. } if !args.is_empty() => is_wide_constant(expr),
            _ => false,
        };
        let copies_constant = |expr: &Expr| {
            let mut found = false;
            expr.children(|child| found = found || is_wide_constant(child));
            found && is_variable(expr.ty())
        };
        is_wide_constant(self) || self.any(&mut |it| widens(it) || copies_constant(it))
    }

    /// How many nodes it has, and how deep they nest.
    pub fn size(&self) -> (usize, usize) {
        let (mut count, mut height) = (if let Expr::InList { list, .. } = self { list.len() } else { 0 }, 0);
        self.children(|child| {
            let size = child.size();
            (count, height) = (count + size.0, height.max(size.1));
        });
        (count + 1, height + 1)
    }
}
