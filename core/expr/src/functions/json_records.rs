//! `json[b]_to_record[set]`: the objects as rows, and the members of one as the text that a column's type reads. The binder puts
//! them together (`bind/queries/record.rs`).

use super::jsons::{bad, datum_of, readable};
use super::sets::{SetFunction, set};
use super::{ResultType, Scalar, TypedCall, Value};
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::json::in_place::{Kind, Part, spelled, unescaped};
use orrery_types::json::{self, Node, Value as Json};

/// Errors: 22023 if it is of another kind.
fn of_kind<'v>(value: &'v Datum, wanted: Kind, function: &str) -> Result<Part<'v>> {
    let whole = readable(value)?;
    let found = match whole.kind() {
        kind if kind == wanted => return Ok(whole),
        Kind::Array => "an array",
        Kind::Object => "an object",
        _ => "a scalar",
    };
    Err(bad(format!("cannot call {function} on {found}")))
}

/// The object as the one row. NULL is a row of NULLs.
fn record(values: &[Datum], function: &str) -> Result<Vec<Datum>> {
    if !values[0].is_null() {
        of_kind(&values[0], Kind::Object, function)?;
    }
    Ok(vec![values[0].clone()])
}

/// The objects of an array.
fn records(values: &[Datum], function: &str) -> Result<Vec<Datum>> {
    let row = |element: Part<'_>| match element.kind() {
        Kind::Object => datum_of(&values[0], element, false),
        _ => Err(bad(format!("argument of {function} must be an array of objects"))),
    };
    of_kind(&values[0], Kind::Array, function)?.elements().map(row).collect()
}

const JSON: ResultType = ResultType::Fixed(SqlType::Json);
const JSONB: ResultType = ResultType::Fixed(SqlType::Jsonb);

pub(super) static SETS: [SetFunction; 4] = [
    set("json_to_record rows", &[SqlType::Json], JSON, false, |values, _| record(values, "json_to_record")),
    set("jsonb_to_record rows", &[SqlType::Jsonb], JSONB, false, |values, _| {
        record(values, "jsonb_to_record")
    }),
    set("json_to_recordset rows", &[SqlType::Json], JSON, true, |values, _| {
        records(values, "json_to_recordset")
    }),
    set("jsonb_to_recordset rows", &[SqlType::Jsonb], JSONB, true, |values, _| {
        records(values, "jsonb_to_recordset")
    }),
];

/// Whether an object has a member of this name. Errors: 22023 for what is no object.
fn has(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| {
        let object = of_kind(&values[0], Kind::Object, "populate_composite")?;
        Ok(Datum::Bool(find(object, values)?.is_some()))
    })
}

/// The member of `values[0]` that `values[1]` names.
fn find<'v>(object: Part<'v>, values: &[Datum]) -> Result<Option<Part<'v>>> {
    let name = super::arrays::text_of(&values[1])?;
    if let Datum::Jsonb(_) = values[0] {
        return Ok(object.member(&spelled(name)));
    }
    // A json may spell a key in any way, and of equal keys the last one counts.
    object
        .members()
        .try_fold(None, |last, (key, value)| Ok(if unescaped(key)? == name { Some(value) } else { last }))
}

fn member(values: &[Datum], write: impl Fn(Part<'_>) -> Result<Datum>) -> Result<Datum> {
    find(readable(&values[0])?, values)?
        .filter(|found| found.kind() != Kind::Null)
        .map_or(Ok(Datum::Null), write)
}

/// A member as it is; `null` is NULL.
fn field(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| member(values, |found| datum_of(&values[0], found, false)))
}

/// A member that is to be an array, as an array's text: lists become braces, a string is such a text already.
fn array_field(call: &TypedCall<'_>, of_json: bool) -> Result<Value> {
    call.rows(true, |values| {
        member(values, |found| {
            let text = found.text();
            let node = &json::parse(text)?;
            let mut out = String::new();
            match &node.value {
                Json::String(literal) => out.push_str(literal),
                _ => array_text(&mut out, text, node, dimension_count(node), of_json),
            }
            Ok(Datum::Text(out.into()))
        })
    })
}

/// As in PostgreSQL, the first value that is no list says how many dimensions there are. Lists further down are elements.
fn dimension_count(mut node: &Node) -> usize {
    let mut count = 0;
    while let Json::Array(items) = &node.value {
        count += 1;
        let Some(first) = items.first() else { break };
        node = first;
    }
    count
}

fn array_text(out: &mut String, text: &str, node: &Node, dimension_count: usize, of_json: bool) {
    let mut quoted = |item: &str| {
        out.push('"');
        for c in item.chars() {
            if matches!(c, '"' | '\\') {
                out.push('\\');
            }
            out.push(c);
        }
        out.push('"');
    };
    match &node.value {
        Json::Array(items) if dimension_count > 0 => {
            out.push('{');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    out.push(',');
                }
                array_text(out, text, item, dimension_count - 1, of_json);
            }
            out.push('}');
        }
        Json::Null => out.push_str("NULL"),
        Json::String(item) if !of_json => quoted(item),
        _ => quoted(&text[node.start..node.end]),
    }
}

use SqlType::{Json as J, Jsonb as B, Text as T};

const TEXT: ResultType = ResultType::Fixed(T);

pub(super) static ENTRIES: &[Scalar] = &[
    Scalar::of_types("json field", &[J, T], JSON, field),
    Scalar::of_types("json field", &[B, T], JSONB, field),
    Scalar::of_types("json has", &[J, T], ResultType::Fixed(SqlType::Bool), has),
    Scalar::of_types("json has", &[B, T], ResultType::Fixed(SqlType::Bool), has),
    Scalar::of_types("json field array", &[J, T], TEXT, |call| array_field(call, false)),
    Scalar::of_types("json field array", &[B, T], TEXT, |call| array_field(call, false)),
    Scalar::of_types("json field of json", &[J, T], TEXT, |call| array_field(call, true)),
    Scalar::of_types("json field of json", &[B, T], TEXT, |call| array_field(call, true)),
];
