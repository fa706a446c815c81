//! Tests what a `jsonb` is and contains, without building its tree.

use super::arrays::{array_of, text_of};
use super::jsons::TEXT_ARRAY;
use super::{Scalar, TypedCall, Value, typed_entry as entry};
use orrery_base::{Governor, Result};
use orrery_types::SqlType::{Bool, Jsonb, Text};
use orrery_types::datum::Datum;
use orrery_types::json::in_place::{Kind, Part, spelled};
use std::collections::BTreeSet;

/// More keys of one object are found faster by one walk than by a search for each.
const SEARCHED_KEY_COUNT_MAX: usize = 4;

pub(super) static ENTRIES: &[Scalar] = &[
    entry("jsonb_typeof", &[Jsonb], Text, true, type_name),
    entry("@>", &[Jsonb, Jsonb], Bool, true, |call| containment(call, 0)),
    entry("<@", &[Jsonb, Jsonb], Bool, true, |call| containment(call, 1)),
    entry("?", &[Jsonb, Text], Bool, true, has_key),
    entry("?|", &[Jsonb, TEXT_ARRAY], Bool, true, |call| has_keys(call, |found, _| found > 0)),
    entry("?&", &[Jsonb, TEXT_ARRAY], Bool, true, |call| has_keys(call, |found, wanted| found == wanted)),
];

fn type_name(call: &TypedCall<'_>) -> Result<Value> {
    call.strict_rows(&mut |row, results| {
        results.push_bytes(Part::new(call.text_at(0, row)).kind().name().as_bytes())
    })
}

/// `@>`, or `<@` if `outer` is 1.
fn containment(call: &TypedCall<'_>, outer: usize) -> Result<Value> {
    call.strict_rows(&mut |row, results| {
        let wanted = Part::new(call.text_at(1 - outer, row));
        let document = Part::new(call.text_at(outer, row));
        // Only at the top does an array contain a scalar.
        let is_scalar = !wanted.kind().is_container();
        let test = if is_scalar && document.kind() == Kind::Array { an_element_contains } else { contains };
        results.push(&Datum::Bool(test(document, wanted, call.context.governor)?))
    })
}

/// Each element of one array is compared with each of the other, so it counts its work. Errors: 57014.
fn contains(outer: Part<'_>, inner: Part<'_>, governor: &Governor) -> Result<bool> {
    match (outer.kind(), inner.kind()) {
        (Kind::Object, Kind::Object) => {
            let mut members = outer.members();
            for (place, (key, value)) in inner.members().enumerate() {
                // Normal forms have their keys in the same order, so one walk finds any number of them.
                let own = if place >= SEARCHED_KEY_COUNT_MAX
                    && let Some((_, own)) = members.find(|(own, _)| *own == key)
                {
                    own
                } else {
                    let Some(own) = outer.member(key) else { return Ok(false) };
                    governor.spend(outer.distance_to(own))?;
                    own
                };
                if !contains(own, value, governor)? {
                    return Ok(false);
                }
            }
        }
        (Kind::Array, Kind::Array) => {
            for element in inner.elements() {
                if !an_element_contains(outer, element, governor)? {
                    return Ok(false);
                }
            }
        }
        _ => return Ok(outer.is_same_scalar(inner)),
    }
    Ok(true)
}

fn an_element_contains(array: Part<'_>, inner: Part<'_>, governor: &Governor) -> Result<bool> {
    let inner_bytes = inner.text().len();
    let mut previous = array;
    for element in array.elements() {
        governor.spend(8 + inner_bytes + previous.distance_to(element))?;
        previous = element;
        if contains(element, inner, governor)? {
            return Ok(true);
        }
    }
    governor.spend(previous.text().len()).map(|()| false)
}

/// What `?` finds: the keys of an object, the strings of an array, or a string itself.
fn keys_of(document: &str) -> impl Iterator<Item = &str> {
    let whole = Part::new(document);
    whole.members().map(|(key, _)| key).chain(whole.elements().chain([whole]).filter_map(Part::spelling))
}

fn is_key_of(document: &str, spelling: &str) -> bool {
    match Part::new(document) {
        object if object.kind() == Kind::Object => object.member(spelling).is_some(),
        _ => keys_of(document).any(|key| key == spelling),
    }
}

fn has_key(call: &TypedCall<'_>) -> Result<Value> {
    call.strict_rows(&mut |row, results| {
        let wanted = spelled(call.text_at(1, row));
        results.push(&Datum::Bool(is_key_of(call.text_at(0, row), &wanted)))
    })
}

fn has_keys(
    call: &TypedCall<'_>,
    is_enough: fn(found_count: usize, wanted_count: usize) -> bool,
) -> Result<Value> {
    let mut wanted = None;
    call.strict_rows(&mut |row, results| {
        let wanted = call.read_once(1, &mut wanted, || {
            let keys = call.datum_at(1, row)?;
            let keys = array_of(&keys)?.items.iter().filter(|key| !key.is_null());
            keys.map(|key| Ok(spelled(text_of(key)?).into_owned())).collect::<Result<BTreeSet<_>>>()
        })?;
        let document = call.text_at(0, row);
        let found_count = match wanted.len() {
            ..=SEARCHED_KEY_COUNT_MAX => wanted.iter().filter(|key| is_key_of(document, key)).count(),
            _ => BTreeSet::from_iter(keys_of(document).filter(|key| wanted.contains(*key))).len(),
        };
        results.push(&Datum::Bool(is_enough(found_count, wanted.len())))
    })
}
