//! The operators and functions that look into a `jsonb` without building its tree.

use super::arrays::{array_of, int4_of, text_of};
use super::jsons::{TEXT_ARRAY, bad, path_of};
use super::{Scalar, TypedCall, Value, typed_entry as entry};
use orrery_base::{Governor, Result};
use orrery_types::SqlType::{self, Bool, Int4, Jsonb, Text};
use orrery_types::blanks::TrimBlanks;
use orrery_types::columns::ColumnBuilder;
use orrery_types::datum::Datum;
use orrery_types::json::in_place::{Kind, Offsets, Part, spelled};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// More keys of one object are found faster by one walk than by a search for each.
const SEARCHED_KEY_COUNT_MAX: usize = 4;

/// `->` and `->>`.
pub(super) static STEPS: [Scalar; 4] = [
    entry("->", &[Jsonb, Text], Jsonb, true, step),
    entry("->", &[Jsonb, Int4], Jsonb, true, step),
    entry("->>", &[Jsonb, Text], Text, true, step),
    entry("->>", &[Jsonb, Int4], Text, true, step),
];

pub(super) static ENTRIES: &[Scalar] = &[
    entry("#>", &[Jsonb, TEXT_ARRAY], Jsonb, true, at_path),
    entry("#>>", &[Jsonb, TEXT_ARRAY], Text, true, at_path),
    Scalar { variadic: true, ..entry("jsonb_extract_path", &[Jsonb, Text], Jsonb, true, extract_path) },
    Scalar { variadic: true, ..entry("jsonb_extract_path_text", &[Jsonb, Text], Text, true, extract_path) },
    entry("jsonb_typeof", &[Jsonb], Text, true, type_name),
    entry("jsonb_array_length", &[Jsonb], Int4, true, array_length),
    entry("@>", &[Jsonb, Jsonb], Bool, true, |call| containment(call, 0)),
    entry("<@", &[Jsonb, Jsonb], Bool, true, |call| containment(call, 1)),
    entry("?", &[Jsonb, Text], Bool, true, has_key),
    entry("?|", &[Jsonb, TEXT_ARRAY], Bool, true, |call| has_keys(call, |found, _| found > 0)),
    entry("?&", &[Jsonb, TEXT_ARRAY], Bool, true, |call| has_keys(call, |found, wanted| found == wanted)),
];

/// Whether a function is `->` or `->>` of `jsonb`.
pub fn is_step(function: &Scalar) -> bool {
    STEPS.iter().any(|step| std::ptr::eq(step, function))
}

/// The right operand of `->`.
pub enum Step {
    /// It is [`spelled`].
    Key(String),
    Index(i64),
}

impl Step {
    pub fn of(value: &Datum) -> Result<Step> {
        match value {
            Datum::Text(key) => Ok(Step::Key(spelled(key).into_owned())),
            index => int4_of(index).map(|index| Step::Index(index.into())),
        }
    }

    /// The text of the result, which is `jsonb` or `text`.
    pub fn take<'d>(
        &self,
        document: &'d str,
        offsets: Option<&Offsets>,
        result: SqlType,
    ) -> Result<Option<Cow<'d, str>>> {
        let whole = Part::new(document);
        let found = match (self, offsets) {
            // PostgreSQL keeps a jsonb that is one value as an array of one, and `->` shows it.
            (Step::Index(0 | -1), _) if !whole.kind().is_container() => Some(whole),
            (Step::Index(index), Some(offsets)) => offsets.element(document, *index),
            (Step::Index(index), None) => whole.element(*index),
            (Step::Key(key), Some(offsets)) => offsets.member(document, key),
            (Step::Key(key), None) => whole.member(key),
        };
        text_as(found, result)
    }
}

fn text_as(part: Option<Part<'_>>, result: SqlType) -> Result<Option<Cow<'_, str>>> {
    match part {
        Some(part) if result != Jsonb => part.plain_text(),
        _ => Ok(part.map(|part| part.text().into())),
    }
}

fn push(results: &mut ColumnBuilder, text: Option<Cow<'_, str>>) -> Result<()> {
    match text {
        Some(text) => results.push_bytes(text.as_bytes()),
        None => results.push(&Datum::Null),
    }
}

fn step(call: &TypedCall<'_>) -> Result<Value> {
    let mut step = None;
    let mut offsets = None;
    call.strict_rows(&mut |row, results| {
        let document = call.text_at(0, row);
        let step = call.read_once(1, &mut step, || Step::of(&call.datum_at(1, row)?))?;
        if row > 0 && call.is_repeated(0) {
            offsets.get_or_insert_with(|| Offsets::of(document));
        }
        push(results, step.take(document, offsets.as_ref(), call.result)?)
    })
}

/// A name of a path is a key in an object, and an index in an array.
pub(super) fn follow<'d, 'p>(document: &'d str, path: impl IntoIterator<Item = &'p str>) -> Option<Part<'d>> {
    path.into_iter().try_fold(Part::new(document), |part, name| match part.kind() {
        Kind::Array => part.element(name.trim_blanks_start().parse().ok()?),
        _ => part.member(&spelled(name)),
    })
}

fn at_path(call: &TypedCall<'_>) -> Result<Value> {
    let mut path = None;
    call.strict_rows(&mut |row, results| {
        let path = path_of(call.read_once(1, &mut path, || call.datum_at(1, row))?)?;
        push(results, text_as(path.and_then(|path| follow(call.text_at(0, row), path)), call.result)?)
    })
}

fn extract_path(call: &TypedCall<'_>) -> Result<Value> {
    call.strict_rows(&mut |row, results| {
        let path = (1..call.args.len()).map(|arg| call.text_at(arg, row));
        push(results, text_as(follow(call.text_at(0, row), path), call.result)?)
    })
}

fn type_name(call: &TypedCall<'_>) -> Result<Value> {
    call.strict_rows(&mut |row, results| {
        results.push_bytes(Part::new(call.text_at(0, row)).kind().name().as_bytes())
    })
}

fn array_length(call: &TypedCall<'_>) -> Result<Value> {
    call.strict_rows(&mut |row, results| {
        let array = Part::new(call.text_at(0, row));
        match array.kind() {
            Kind::Array => results.push(&Datum::Int4(array.elements().count() as i32)),
            Kind::Object => Err(bad("cannot get array length of a non-array")),
            _ => Err(bad("cannot get array length of a scalar")),
        }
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
                let walked =
                    (place >= SEARCHED_KEY_COUNT_MAX).then(|| members.find(|(own, _)| *own == key)).flatten();
                let Some(own) = walked.map(|(_, own)| own).or_else(|| outer.member(key)) else {
                    return Ok(false);
                };
                governor.spend(if walked.is_some() { 8 } else { outer.distance_to(own) })?;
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
        governor.spend(8 + inner_bytes + std::mem::replace(&mut previous, element).distance_to(element))?;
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
