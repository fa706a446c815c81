//! The functions and operators of `hstore`. The binder makes `populate_record` and `#=` from `json_populate_record`.

use super::{Availability, Extension, Member};
use crate::functions::arrays::{array_of, text_of};
use crate::functions::extras::{TEXTS, plain, text, text_array, text_set};
use crate::functions::sets::{SetFunction, column, set};
use crate::functions::{ResultType, Scalar, TypedCall, Value, typed_entry};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType::{self, Bool, Json, Jsonb, Text};
use orrery_types::array::{ArrayValue, Dimension, subscript_error};
use orrery_types::catalog::CatalogFormat;
use orrery_types::datum::Datum;
use orrery_types::json::{self, Value as JsonValue};
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::hstore::{self, Pair};

pub(super) static EXTENSION: Extension = Extension {
    availability: Availability::Created(CatalogFormat::V4),
    members: &[Member::Type(TextBacked::Hstore)],
    scalars: &[ENTRIES],
    sets: SETS,
    bound_elsewhere: "populate_record",
    ..Extension::new("hstore", "1.8", "sets of keys and values in one column")
};

pub const HSTORE: SqlType = SqlType::TextBacked(TextBacked::Hstore);

/// `h[key] = value`: the old value, which may be NULL, the key and the value.
pub static ASSIGN: Scalar = typed_entry("hstore assign", &[HSTORE, Text, Text], HSTORE, false, |call| {
    call.rows(false, |values| {
        let old = if values[0].is_null() { Vec::new() } else { pairs(&values[0])? };
        Ok(stored([vec![pair(&values[1], &values[2])?], old].concat()))
    })
});

/// As `json` or `jsonb`. If `is_loose`, what looks like a number or a truth value becomes one.
pub(in crate::functions) fn to_json(value: &Datum, ty: SqlType, is_loose: bool) -> Result<Datum> {
    let is_number = |it: &str| {
        json::parse(it).is_ok_and(|node| matches!(node.value, JsonValue::Number(digits) if digits == it))
    };
    let member = |(key, value): Pair| {
        let value = match value {
            None => JsonValue::Null,
            Some(it) if is_loose && (it == "t" || it == "f") => JsonValue::Bool(it == "t"),
            Some(it) if is_loose && is_number(&it) => JsonValue::Number(it),
            Some(it) => JsonValue::String(it),
        };
        (key, value.into())
    };
    let object = JsonValue::Object(pairs(value)?.into_iter().map(member).collect()).into();
    Ok(if ty == Jsonb {
        Datum::Jsonb(json::normal_text(object)?.into())
    } else {
        text(json::to_text(&object))
    })
}

/// Keys and values in turn, or in two columns. Errors: 2202E, 22004.
pub(in crate::functions) fn from_array(value: &Datum) -> Result<Datum> {
    let array = array_of(value)?;
    match array.dimensions.as_slice() {
        [only] if only.length % 2 == 1 => Err(subscript_error("array must have even number of elements")),
        [_, second] if second.length != 2 => Err(subscript_error("array must have two columns")),
        [_, _, _, ..] => Err(subscript_error("wrong number of array subscripts")),
        _ => array.items.chunks(2).map(|it| pair(&it[0], &it[1])).collect::<Result<_>>().map(stored),
    }
}

fn pairs(value: &Datum) -> Result<Vec<Pair>> {
    hstore::parse(text_of(value)?)
}

fn stored(pairs: Vec<Pair>) -> Datum {
    text(hstore::normal_text(pairs))
}

fn pair(key: &Datum, value: &Datum) -> Result<Pair> {
    if key.is_null() {
        return Err(Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, "null value not allowed for hstore key"));
    }
    Ok((text_of(key)?.to_owned(), text_of(value).ok().map(str::to_owned)))
}

fn find<'a>(pairs: &'a [Pair], key: &str) -> Option<&'a Pair> {
    pairs.binary_search_by(|it| json::key_order(&it.0, key)).ok().map(|place| &pairs[place])
}

fn value_of(pair: &Pair) -> Datum {
    pair.1.as_ref().map_or(Datum::Null, text)
}

/// From a key and a value, or from an array of each.
fn construct(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(false, |values| {
        let all: Result<Vec<Pair>> = match (&values[0], &values[1]) {
            (Datum::Null, _) => return Ok(Datum::Null),
            (Datum::Array(keys), _) if keys.dimensions.len() > 1 => {
                Err(subscript_error("wrong number of array subscripts"))
            }
            (Datum::Array(keys), Datum::Array(values)) if keys.dimensions != values.dimensions => {
                Err(subscript_error("arrays must have same bounds"))
            }
            (Datum::Array(keys), Datum::Array(values)) => {
                keys.items.iter().zip(&values.items).map(|it| pair(it.0, it.1)).collect()
            }
            (Datum::Array(keys), null) => keys.items.iter().map(|key| pair(key, null)).collect(),
            (key, value) => pair(key, value).map(|it| vec![it]),
        };
        all.map(stored)
    })
}

fn from_record(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| {
        let Datum::Record(record) = &values[0] else {
            return Err(Error::internal("hstore of a row that is none"));
        };
        let all = record.fields.iter().map(|it| {
            let value =
                (!it.value.is_null()).then(|| orrery_types::text::format(&it.value, it.ty, call.settings()));
            (it.name.to_string(), value)
        });
        Ok(stored(all.collect()))
    })
}

fn fetch_many(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| {
        let found = fetch(values)?;
        call.context.governor.check_value(crate::eval::sizes::datum_bytes(&found)).map(|()| found)
    })
}

fn fetch(values: &[Datum]) -> Result<Datum> {
    let all = pairs(&values[0])?;
    // The results share their texts, however often a key is asked for.
    let by_key = std::collections::BTreeMap::from_iter(all.iter().map(|it| (it.0.as_str(), value_of(it))));
    let get = |key: &Datum| text_of(key).ok().and_then(|key| by_key.get(key)).cloned().unwrap_or(Datum::Null);
    let keys = array_of(&values[1])?;
    let (dimensions, items) = (keys.dimensions.clone(), keys.items.iter().map(get).collect());
    Ok(Datum::Array(ArrayValue { element: Text, dimensions, items }.into()))
}

fn fetch_one(values: &[Datum]) -> Result<Datum> {
    Ok(hstore::find(text_of(&values[0])?, text_of(&values[1])?).flatten().map_or(Datum::Null, text))
}

fn has_one(values: &[Datum]) -> Result<Datum> {
    Ok(Datum::Bool(hstore::find(text_of(&values[0])?, text_of(&values[1])?).is_some()))
}

fn has_any(values: &[Datum]) -> Result<Datum> {
    let all = pairs(&values[0])?;
    Ok(Datum::Bool(text_set(&values[1]).iter().any(|key| find(&all, key).is_some())))
}

fn has_all(values: &[Datum]) -> Result<Datum> {
    let all = pairs(&values[0])?;
    Ok(Datum::Bool(text_set(&values[1]).iter().all(|key| find(&all, key).is_some())))
}

fn is_defined(values: &[Datum]) -> Result<Datum> {
    Ok(Datum::Bool(!fetch_one(values)?.is_null()))
}

/// The pairs of `left` that `right` lacks.
fn difference(left: &Datum, right: &Datum) -> Result<Vec<Pair>> {
    let right = pairs(right)?;
    Ok(pairs(left)?.into_iter().filter(|it| find(&right, &it.0) != Some(it)).collect())
}

fn contains(outer: &Datum, inner: &Datum) -> Result<Datum> {
    Ok(Datum::Bool(difference(inner, outer)?.is_empty()))
}

fn by_keys(values: &[Datum], keeps_listed: bool) -> Result<Datum> {
    let listed = text_set(&values[1]);
    Ok(stored(pairs(&values[0])?.into_iter().filter(|it| listed.contains(&*it.0) == keeps_listed).collect()))
}

fn concatenate(values: &[Datum]) -> Result<Datum> {
    Ok(stored([pairs(&values[1])?, pairs(&values[0])?].concat()))
}

fn all_keys(values: &[Datum]) -> Result<Vec<Datum>> {
    Ok(pairs(&values[0])?.iter().map(|it| text(&it.0)).collect())
}

fn all_values(values: &[Datum]) -> Result<Vec<Datum>> {
    Ok(pairs(&values[0])?.iter().map(value_of).collect())
}

fn to_array(values: &[Datum], is_matrix: bool) -> Result<Datum> {
    let all = pairs(&values[0])?;
    let mut array = ArrayValue::of(Text, all.iter().flat_map(|it| [text(&it.0), value_of(it)]).collect());
    if is_matrix && !all.is_empty() {
        array.dimensions = [all.len() as u32, 2].map(|length| Dimension { length, lower: 1 }).to_vec();
    }
    Ok(Datum::Array(array.into()))
}

/// The constructors, and each other function under all its names.
macro_rules! entries {
    ($($($name:literal)|+, $args:tt => $result:expr, $body:expr;)*) => {
        static ENTRIES: &[Scalar] = &[
            typed_entry("hstore", &[Text, Text], HSTORE, false, construct),
            typed_entry("hstore", &[TEXTS, TEXTS], HSTORE, false, construct),
            typed_entry("hstore", &[SqlType::Record(0)], HSTORE, true, from_record),
            typed_entry("->", &[HSTORE, TEXTS], TEXTS, true, fetch_many),
            $($(plain!($name, $args => $result, $body),)+)*
        ];
    };
}

entries! {
    "hstore", [TEXTS] => HSTORE, |values| from_array(&values[0]);
    "->" | "fetchval", [HSTORE, Text] => Text, fetch_one;
    "?" | "exist" | "isexists", [HSTORE, Text] => Bool, has_one;
    "?|" | "exists_any", [HSTORE, TEXTS] => Bool, has_any;
    "?&" | "exists_all", [HSTORE, TEXTS] => Bool, has_all;
    "defined" | "isdefined", [HSTORE, Text] => Bool, is_defined;
    "@>" | "hs_contains", [HSTORE, HSTORE] => Bool, |values| contains(&values[0], &values[1]);
    "<@" | "hs_contained", [HSTORE, HSTORE] => Bool, |values| contains(&values[1], &values[0]);
    "||" | "hs_concat", [HSTORE, HSTORE] => HSTORE, concatenate;
    "-" | "delete", [HSTORE, Text] => HSTORE, |values| by_keys(values, false);
    "-" | "delete", [HSTORE, TEXTS] => HSTORE, |values| by_keys(values, false);
    "-" | "delete", [HSTORE, HSTORE] => HSTORE, |values| difference(&values[0], &values[1]).map(stored);
    "slice", [HSTORE, TEXTS] => HSTORE, |values| by_keys(values, true);
    "akeys", [HSTORE] => TEXTS, |values| all_keys(values).map(text_array);
    "avals", [HSTORE] => TEXTS, |values| all_values(values).map(text_array);
    "%%" | "hstore_to_array", [HSTORE] => TEXTS, |values| to_array(values, false);
    "%#" | "hstore_to_matrix", [HSTORE] => TEXTS, |values| to_array(values, true);
    "hstore_to_json", [HSTORE] => Json, |values| to_json(&values[0], Json, false);
    "hstore_to_jsonb", [HSTORE] => Jsonb, |values| to_json(&values[0], Jsonb, false);
    "hstore_to_json_loose", [HSTORE] => Json, |values| to_json(&values[0], Json, true);
    "hstore_to_jsonb_loose", [HSTORE] => Jsonb, |values| to_json(&values[0], Jsonb, true);
}

static SETS: &[SetFunction] = &[
    set("skeys", &[HSTORE], ResultType::Fixed(Text), true, |values, _| all_keys(values)),
    set("svals", &[HSTORE], ResultType::Fixed(Text), true, |values, _| all_values(values)),
    column("each", &[HSTORE], "key", Text, |values, _| all_keys(values)),
    column("each", &[HSTORE], "value", Text, |values, _| all_values(values)),
];
