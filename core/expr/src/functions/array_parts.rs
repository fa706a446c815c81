//! The operators and functions that look into an array without decoding it.

use super::arrays::{int4_of, item_key};
use super::{TypedCall, Value};
use orrery_base::Result;
use orrery_types::array::{ArrayValue, ArrayView, Dimension};
use orrery_types::datum::Datum;
use orrery_types::encode::is_invertible;
use std::borrow::Cow;

pub(super) fn element(call: &TypedCall<'_>) -> Result<Value> {
    let mut decoded = None;
    call.strict_rows(&mut |row, results| {
        let bytes = call.bytes_at(0, row);
        let array = ArrayView::new(bytes)?;
        match position(call, &array, row)? {
            None => results.push(&Datum::Null),
            // Without a fixed width, each row would walk through the same elements again.
            Some(position) if row > 0 && call.is_repeated(0) && !array.has_stride() => {
                results.push(&call.read_once(0, &mut decoded, || ArrayValue::decode(bytes))?.items[position])
            }
            Some(position) => results.push(&array.item(position)?),
        }
    })
}

/// Where the element with a row's subscripts is.
fn position(call: &TypedCall<'_>, array: &ArrayView<'_>, row: usize) -> Result<Option<usize>> {
    if call.args.len() - 1 != array.dimensions().len() {
        return Ok(None);
    }
    let mut position = 0;
    for (arg, Dimension { length, lower }) in (1..).zip(array.dimensions()) {
        match u32::try_from(i64::from(int4_of(&call.datum_at(arg, row)?)?) - i64::from(lower)) {
            Ok(place) if place < length => position = position * length as usize + place as usize,
            _ => return Ok(None),
        }
    }
    Ok(Some(position))
}

/// `array_length` and the like.
pub(super) fn of_dimension(call: &TypedCall<'_>, measure: fn(&Dimension) -> i32) -> Result<Value> {
    call.strict_rows(&mut |row, results| {
        let mut dimensions = (1..).zip(ArrayView::new(call.bytes_at(0, row))?.dimensions());
        let wanted = int4_of(&call.datum_at(1, row)?)?;
        let found = dimensions.find(|(number, _)| *number == wanted);
        results.push(&found.map_or(Datum::Null, |(_, dimension)| Datum::Int4(measure(&dimension))))
    })
}

pub(super) fn cardinality(call: &TypedCall<'_>) -> Result<Value> {
    call.strict_rows(&mut |row, results| {
        results.push(&Datum::Int4(ArrayView::new(call.bytes_at(0, row))?.item_count as i32))
    })
}

/// For each element, bytes that are equal where the elements are, or `None` for a NULL. Many of them are sorted.
pub(super) struct Elements<'a> {
    keys: Vec<Option<Cow<'a, [u8]>>>,
}

/// So few are searched faster than they are sorted.
const UNSORTED_COUNT_MAX: usize = 16;

impl Elements<'_> {
    /// NULL is an element of nothing.
    fn has(&self, key: &Option<Cow<'_, [u8]>>) -> bool {
        key.is_some()
            && if self.keys.len() > UNSORTED_COUNT_MAX {
                self.keys.binary_search(key).is_ok()
            } else {
                self.keys.contains(key)
            }
    }

    pub(super) fn contains(&self, inner: &Elements<'_>) -> bool {
        inner.keys.iter().all(|key| self.has(key))
    }

    pub(super) fn overlaps(&self, other: &Elements<'_>) -> bool {
        if self.keys.len() < other.keys.len() {
            other.overlaps(self)
        } else {
            other.keys.iter().any(|key| self.has(key))
        }
    }
}

pub(super) fn compare(call: &TypedCall<'_>, test: fn(&Elements<'_>, &Elements<'_>) -> bool) -> Result<Value> {
    let compares_bytes = call.types[0] == call.types[1]
        && call.types[0].element().is_some_and(|element| is_invertible(element.base()));
    let read = |arg, row| {
        let bytes = call.bytes_at(arg, row);
        let mut keys = if compares_bytes {
            ArrayView::new(bytes)?
                .stored_items()
                .map(|item| Ok(item?.map(Cow::from)))
                .collect::<Result<Vec<_>>>()?
        } else {
            let array = ArrayValue::decode(bytes)?;
            let key = |item: &Datum| {
                (!item.is_null()).then(|| item_key(item, array.element).map(Cow::from)).transpose()
            };
            array.items.iter().map(key).collect::<Result<_>>()?
        };
        if keys.len() > UNSORTED_COUNT_MAX {
            keys.sort_unstable();
        }
        Ok(Elements { keys })
    };
    call.test_pairs(read, test)
}
