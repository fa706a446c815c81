//! `json_agg`, `json_object_agg` and their relatives. The binder has made texts of their keys, and JSON of their values.

use super::entry;
use super::gathered::{Rows, gathered};
use crate::functions::sql_json::duplicate_key;
use crate::functions::{Aggregate, json_build};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType::{self, Json, Jsonb, Text};
use orrery_types::datum::Datum;
use orrery_types::{allocation, json};
use std::collections::BTreeSet;

fn append_value(text: &mut String, value: &Datum) -> Result<()> {
    match value {
        Datum::Text(value) | Datum::Jsonb(value) => allocation::append(text, value),
        _ => allocation::append(text, "null"),
    }
}

/// A strict aggregate leaves NULL values out.
fn array(result: SqlType, rows: Rows<'_>, separator: &str, is_strict: bool) -> Result<Datum> {
    let mut text = String::from("[");
    for row in rows {
        let row = row?;
        if is_strict && row[0].is_null() {
            continue;
        }
        if text != "[" {
            text.push_str(separator);
        }
        append_value(&mut text, &row[0])?;
    }
    text.push(']');
    // The parts of jsonb are in their normal form.
    Ok(if result == Jsonb { Datum::Jsonb(text.into()) } else { Datum::Text(text.into()) })
}

fn object(result: SqlType, rows: Rows<'_>, is_unique: bool, is_strict: bool) -> Result<Datum> {
    let mut text = String::from("{ ");
    let mut keys = BTreeSet::new();
    for row in rows {
        let row = row?;
        let [Datum::Text(key), value] = row.as_slice() else {
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "field name must not be null"));
        };
        if is_unique && !keys.insert(key.clone()) {
            return Err(duplicate_key(key));
        }
        if is_strict && value.is_null() {
            continue;
        }
        if text != "{ " {
            text.push_str(", ");
        }
        json::quote(&mut text, key);
        text.push_str(" : ");
        append_value(&mut text, value)?;
    }
    text.push_str(" }");
    json_build::finish(text, result == Jsonb)
}

macro_rules! array {
    ($name:literal, $ty:ident, $separator:literal, strict: $strict:literal) => {
        entry($name, &[$ty], $ty, |args| {
            gathered(args, 1, $ty, |_, result, rows| array(result, rows, $separator, $strict))
        })
    };
}

macro_rules! object {
    ($name:literal, $ty:ident, unique: $unique:literal, strict: $strict:literal) => {
        entry($name, &[Text, $ty], $ty, |args| {
            gathered(args, 2, $ty, |_, result, rows| object(result, rows, $unique, $strict))
        })
    };
}

pub(super) static ENTRIES: [Aggregate; 5] = [
    array!("json_agg", Json, ", ", strict: false),
    // Arrays and rows each stand on a line of their own.
    array!("json_agg array", Json, ", \n ", strict: false),
    array!("jsonb_agg", Jsonb, ", ", strict: false),
    object!("json_object_agg", Json, unique: false, strict: false),
    object!("jsonb_object_agg", Jsonb, unique: false, strict: false),
];

pub(super) static RECENT: [Aggregate; 11] = [
    array!("json_agg_strict", Json, ", ", strict: true),
    array!("json_agg_strict array", Json, ", \n ", strict: true),
    array!("jsonb_agg_strict", Jsonb, ", ", strict: true),
    object!("json_object_agg_strict", Json, unique: false, strict: true),
    object!("json_object_agg_unique", Json, unique: true, strict: false),
    object!("json_object_agg_unique_strict", Json, unique: true, strict: true),
    object!("jsonb_object_agg_strict", Jsonb, unique: false, strict: true),
    object!("jsonb_object_agg_unique", Jsonb, unique: true, strict: false),
    object!("jsonb_object_agg_unique_strict", Jsonb, unique: true, strict: true),
    // These are the two of SQL/JSON with their default clauses. The binder picks among the others by the clauses of a call.
    array!("json_arrayagg", Json, ", ", strict: true),
    object!("json_objectagg", Json, unique: false, strict: false),
];
