//! Set-returning functions of `json` and `jsonb`: their elements, keys and members.

use super::ResultType;
use super::jsons::{bad, datum_of, readable, source};
use super::sets::{SetFunction, set};
use orrery_base::Result;
use orrery_types::SqlType::{self, Text};
use orrery_types::datum::Datum;
use orrery_types::json::in_place::{Kind, Part, unescaped};

/// Elements as they are need no escape replaced (`plain`: texts do).
fn elements(values: &[Datum], plain: bool, function: &str) -> Result<Vec<Datum>> {
    let array = if plain { readable(&values[0])? } else { Part::new(source(&values[0])?) };
    let binary = matches!(values[0], Datum::Jsonb(_));
    match (array.kind(), binary) {
        (Kind::Array, _) => array.elements().map(|element| datum_of(&values[0], element, plain)).collect(),
        (Kind::Object, true) => Err(bad("cannot extract elements from an object")),
        (_, true) => Err(bad("cannot extract elements from a scalar")),
        (Kind::Object, false) => Err(bad(format!("cannot call {function} on a non-array"))),
        (_, false) => Err(bad(format!("cannot call {function} on a scalar"))),
    }
}

fn object<'v>(values: &'v [Datum], function: &str) -> Result<Part<'v>> {
    let whole = readable(&values[0])?;
    let binary = matches!(values[0], Datum::Jsonb(_));
    match whole.kind() {
        Kind::Object => Ok(whole),
        Kind::Array if !binary => Err(bad(format!("cannot call {function} on an array"))),
        Kind::Array if function.ends_with("keys") => Err(bad(format!("cannot call {function} on an array"))),
        _ if function.ends_with("keys") => Err(bad(format!("cannot call {function} on a scalar"))),
        _ if binary => Err(bad(format!("cannot call {function} on a non-object"))),
        _ => Err(bad("cannot deconstruct a scalar")),
    }
}

fn keys(values: &[Datum], function: &str) -> Result<Vec<Datum>> {
    object(values, function)?.members().map(|(key, _)| Ok(Datum::Text((*unescaped(key)?).into()))).collect()
}

fn member_values(values: &[Datum], plain: bool, function: &str) -> Result<Vec<Datum>> {
    object(values, function)?.members().map(|(_, value)| datum_of(&values[0], value, plain)).collect()
}

macro_rules! sets {
    ($ty:expr, $elements:literal, $elements_text:literal, $keys:literal, $each:literal, $each_text:literal) => {
        [
            SetFunction {
                label: Some("value"),
                ..set($elements, &[$ty], ResultType::Fixed($ty), true, |values, _| {
                    elements(values, false, $elements)
                })
            },
            SetFunction {
                label: Some("value"),
                ..set($elements_text, &[$ty], ResultType::Fixed(Text), true, |values, _| {
                    elements(values, true, $elements_text)
                })
            },
            set($keys, &[$ty], ResultType::Fixed(Text), true, |values, _| keys(values, $keys)),
            SetFunction {
                label: Some("key"),
                ..set($each, &[$ty], ResultType::Fixed(Text), true, |values, _| keys(values, $each))
            },
            SetFunction {
                label: Some("value"),
                ..set($each, &[$ty], ResultType::Fixed($ty), true, |values, _| {
                    member_values(values, false, $each)
                })
            },
            SetFunction {
                label: Some("key"),
                ..set($each_text, &[$ty], ResultType::Fixed(Text), true, |values, _| keys(values, $each_text))
            },
            SetFunction {
                label: Some("value"),
                ..set($each_text, &[$ty], ResultType::Fixed(Text), true, |values, _| {
                    member_values(values, true, $each_text)
                })
            },
        ]
    };
}

pub(super) static JSON_SETS: [SetFunction; 7] = sets!(
    SqlType::Json,
    "json_array_elements",
    "json_array_elements_text",
    "json_object_keys",
    "json_each",
    "json_each_text"
);

pub(super) static JSONB_SETS: [SetFunction; 7] = sets!(
    SqlType::Jsonb,
    "jsonb_array_elements",
    "jsonb_array_elements_text",
    "jsonb_object_keys",
    "jsonb_each",
    "jsonb_each_text"
);
