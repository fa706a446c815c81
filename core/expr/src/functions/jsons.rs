//! Operators and functions of `json` and `jsonb`. A part of a value is a part of its text: what `->` gives is cut out, not
//! written anew, which for `jsonb` is its normal form again.

use super::arrays::{array_of, int4_of, text_of};
use super::json_build::{array_to_json, build_array, build_object, object_of_texts, to_json};
use super::{Scalar, TypedCall, Value, Volatility, typed_entry as entry};
use orrery_base::{Error, Result, SqlState};
use orrery_types::blanks::TrimBlanks;
use orrery_types::datum::Datum;
use orrery_types::json::in_place::{Offsets, Part};
use orrery_types::json::{self, Node, Value as Json};
use orrery_types::{Element, SqlType};
use std::collections::BTreeSet;

pub(super) const TEXT_ARRAY: SqlType = match Element::new(SqlType::Text) {
    Some(element) => SqlType::Array(element),
    None => SqlType::ANY_ARRAY,
};

pub(super) fn bad(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

/// The text of a json or jsonb.
pub(super) fn source(value: &Datum) -> Result<&str> {
    match value {
        Datum::Text(text) | Datum::Jsonb(text) => Ok(text),
        _ => Err(Error::internal("a json was planned where there is none")),
    }
}

/// A text as a value of the type of `like`.
fn alike(like: &Datum, text: &str) -> Datum {
    match like {
        Datum::Jsonb(_) => Datum::Jsonb(text.into()),
        _ => Datum::Text(text.into()),
    }
}

fn jsonb(node: Node) -> Datum {
    Datum::Jsonb(json::to_text(&node).into())
}

/// A part as its own text, or (`plain`) as plain text, of which null is NULL.
fn part(whole: &Datum, found: Option<&Node>, plain: bool) -> Result<Datum> {
    let text = source(whole)?;
    Ok(match found {
        None => Datum::Null,
        Some(node) if plain => plain_text(text, node),
        Some(node) => alike(whole, &text[node.start..node.end]),
    })
}

/// The same of a part that was found in place.
pub(super) fn datum_of(whole: &Datum, part: Part<'_>, plain: bool) -> Result<Datum> {
    match plain {
        true => Ok(part.plain_text()?.map_or(Datum::Null, |text| Datum::Text((*text).into()))),
        false => Ok(alike(whole, part.text())),
    }
}

/// A json or jsonb whose strings will be read. Errors: 22P02 and 22P05 for an escape in a json that no text can hold.
pub(super) fn readable(value: &Datum) -> Result<Part<'_>> {
    if let Datum::Text(text) = value
        && text.contains("\\u")
    {
        json::parse(text)?;
    }
    source(value).map(Part::new)
}

fn plain_text(text: &str, node: &Node) -> Datum {
    match &node.value {
        Json::Null => Datum::Null,
        Json::String(text) => Datum::Text(text.as_str().into()),
        _ => Datum::Text(text[node.start..node.end].into()),
    }
}

fn member(values: &[Datum], plain: bool) -> Result<Datum> {
    let node = json::parse(source(&values[0])?)?;
    part(&values[0], node.member(text_of(&values[1])?), plain)
}

fn element(values: &[Datum], plain: bool) -> Result<Datum> {
    let node = json::parse(source(&values[0])?)?;
    part(&values[0], node.element(int4_of(&values[1])?.into()), plain)
}

/// The texts of a path; `None` when one is NULL.
fn path_of(value: &Datum) -> Result<Option<Vec<&str>>> {
    let array = array_of(value)?;
    if array.items.iter().any(Datum::is_null) {
        return Ok(None);
    }
    array.items.iter().map(text_of).collect::<Result<Vec<_>>>().map(Some)
}

fn step<'a>(node: &'a Node, name: &str) -> Option<&'a Node> {
    match &node.value {
        Json::Object(_) => node.member(name),
        Json::Array(_) => node.element(name.trim_blanks_start().parse().ok()?),
        _ => None,
    }
}

fn at_path(values: &[Datum], plain: bool) -> Result<Datum> {
    let Some(path) = path_of(&values[1])? else { return Ok(Datum::Null) };
    let node = json::parse(source(&values[0])?)?;
    let found = path.iter().try_fold(&node, |node, name| step(node, name));
    part(&values[0], found, plain)
}

/// `json_extract_path`: the path in arguments of its own.
pub(super) fn extract_path(call: &TypedCall<'_>, plain: bool) -> Result<Value> {
    call.rows(true, |values| {
        let node = json::parse(source(&values[0])?)?;
        let mut found = Some(&node);
        for name in &values[1..] {
            let name = text_of(name)?;
            found = found.and_then(|node| step(node, name));
        }
        part(&values[0], found, plain)
    })
}

fn is_container(node: &Node) -> bool {
    matches!(node.value, Json::Array(_) | Json::Object(_))
}

// ---- Changes.

fn concatenate(values: &[Datum]) -> Result<Datum> {
    let (left, right) = (json::parse(source(&values[0])?)?, json::parse(source(&values[1])?)?);
    let items = |node: Node| match node.value {
        Json::Array(items) => items,
        _ => vec![node],
    };
    let both = match (left, right) {
        (Node { value: Json::Object(mut a), .. }, Node { value: Json::Object(b), .. }) => {
            a.extend(b);
            return json::normal_text(Json::Object(a).into()).map(|text| Datum::Jsonb(text.into()));
        }
        (a, b) => items(a).into_iter().chain(items(b)).collect(),
    };
    Ok(jsonb(Json::Array(both).into()))
}

fn delete_keys(value: &Datum, keys: &[&str]) -> Result<Datum> {
    let mut node = json::parse(source(value)?)?;
    let keys = BTreeSet::from_iter(keys.iter().copied());
    match &mut node.value {
        Json::Object(members) => members.retain(|(key, _)| !keys.contains(key.as_str())),
        Json::Array(items) => {
            items.retain(|item| !matches!(&item.value, Json::String(text) if keys.contains(text.as_str())));
        }
        _ => return Err(bad("cannot delete from scalar")),
    }
    Ok(jsonb(node))
}

fn delete_element(value: &Datum, index: i32) -> Result<Datum> {
    let mut node = json::parse(source(value)?)?;
    match &mut node.value {
        Json::Object(_) => return Err(bad("cannot delete from object using integer index")),
        Json::Array(items) => {
            if let Some(place) = place_of(index, items.len()).filter(|place| *place < items.len()) {
                items.remove(place);
            }
        }
        _ => return Err(bad("cannot delete from scalar")),
    }
    Ok(jsonb(node))
}

/// An index counted from the end when negative; `None` before the beginning.
fn place_of(index: i32, length: usize) -> Option<usize> {
    let index = i64::from(index);
    usize::try_from(if index < 0 { index + length as i64 } else { index }).ok()
}

/// What is done at the end of a path.
#[derive(Clone, Copy, PartialEq)]
enum Change {
    Delete,
    /// Replace; create what is not there, if asked.
    Set {
        create: bool,
    },
    Insert {
        after: bool,
    },
}

fn change_at(node: &mut Node, path: &[&str], depth: usize, change: Change, new: Option<&Node>) -> Result<()> {
    let Some((name, rest)) = path.split_first() else { return Ok(()) };
    let is_last = rest.is_empty();
    match &mut node.value {
        Json::Object(members) => {
            let place = members.iter().position(|(key, _)| key == name);
            match (place, is_last, new) {
                (Some(place), false, _) => {
                    return change_at(&mut members[place].1, rest, depth + 1, change, new);
                }
                (None, false, _) => {}
                (Some(place), true, new) => match (change, new) {
                    (Change::Delete, _) => drop(members.remove(place)),
                    (Change::Set { .. }, Some(new)) => members[place].1 = new.clone(),
                    (Change::Insert { .. }, _) => {
                        return Err(bad("cannot replace existing key")
                            .with_hint("Try using the function jsonb_set to replace key value."));
                    }
                    _ => {}
                },
                (None, true, Some(new)) if change != (Change::Set { create: false }) => {
                    members.push(((*name).to_owned(), new.clone()));
                    members.sort_by(|(a, _), (b, _)| json::key_order(a, b));
                }
                (None, true, _) => {}
            }
            Ok(())
        }
        Json::Array(items) => {
            let index: i32 = name.trim_blanks_start().parse().map_err(|_| {
                let message = format!("path element at position {} is not an integer: \"{name}\"", depth + 1);
                Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
            })?;
            let place = place_of(index, items.len());
            let inside = place.filter(|place| *place < items.len());
            match (inside, is_last) {
                (Some(place), false) => change_at(&mut items[place], rest, depth + 1, change, new),
                (None, false) => Ok(()),
                (inside, true) => {
                    change_element(items, inside, index, change, new);
                    Ok(())
                }
            }
        }
        // Scalars have nothing inside.
        _ => Ok(()),
    }
}

fn change_element(
    items: &mut Vec<Node>,
    inside: Option<usize>,
    index: i32,
    change: Change,
    new: Option<&Node>,
) {
    match (change, inside, new) {
        (Change::Delete, Some(place), _) => drop(items.remove(place)),
        (Change::Set { .. }, Some(place), Some(new)) => items[place] = new.clone(),
        (Change::Insert { after }, Some(place), Some(new)) => {
            items.insert(place + usize::from(after), new.clone());
        }
        (Change::Set { create: true } | Change::Insert { .. }, None, Some(new)) => {
            items.insert(if index < 0 { 0 } else { items.len() }, new.clone());
        }
        _ => {}
    }
}

fn changed(values: &[Datum], change: Change) -> Result<Datum> {
    let path = path_of(&values[1])?;
    let path = path.ok_or_else(|| {
        let position =
            array_of(&values[1]).map_or(0, |array| array.items.iter().position(Datum::is_null).unwrap_or(0));
        Error::new(
            SqlState::NULL_VALUE_NOT_ALLOWED,
            format!("path element at position {} is null", position + 1),
        )
    })?;
    let document = source(&values[0])?;
    // A value that is there is replaced in the text, which stays a normal form if it gets no deeper than one may be.
    if let (Change::Set { .. }, [_, ..], Some(new)) = (change, &path[..], values.get(2))
        && path.len() + source(new)?.matches(['[', '{']).count() <= json::DEPTH_MAX
        && let Some(old) = super::jsonb_lookup::follow(
            Part::new(document),
            &mut Offsets::default(),
            &array_of(&values[1])?.items,
        )
    {
        let start = old.offset_in(document);
        return Ok(Datum::Jsonb(
            [&document[..start], source(new)?, &document[start + old.text().len()..]].concat().into(),
        ));
    }
    let mut node = json::parse(source(&values[0])?)?;
    if !is_container(&node) {
        let verb = if change == Change::Delete { "delete" } else { "set" };
        return Err(bad(format!("cannot {verb} path in scalar")));
    }
    let new = match (change, values.get(2)) {
        (Change::Delete, _) | (_, None) => None,
        (_, Some(new)) => Some(json::parse(source(new)?)?),
    };
    change_at(&mut node, &path, 0, change, new.as_ref())?;
    Ok(jsonb(node))
}

/// `jsonb_set` that says what a NULL does.
fn set_lax(values: &[Datum]) -> Result<Datum> {
    if values[0].is_null() || values[1].is_null() || values.get(3).is_some_and(Datum::is_null) {
        return Ok(Datum::Null);
    }
    let treatment = match values.get(4) {
        None => Some("use_json_null"),
        Some(Datum::Null) => None,
        Some(text) => Some(text_of(text)?),
    };
    let change = Change::Set { create: flag(values, 3, true) };
    if !values[2].is_null() && treatment.is_some() {
        return changed(&values[..3], change);
    }
    match treatment.unwrap_or_default() {
        "use_json_null" => {
            let null = Datum::Jsonb("null".into());
            changed(&[values[0].clone(), values[1].clone(), null], change)
        }
        "delete_key" => changed(&values[..2], Change::Delete),
        "return_target" => Ok(values[0].clone()),
        "raise_exception" => {
            let message = "JSON value must not be null";
            Err(Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, message)
                .with_detail("Exception was raised because null_value_treatment is \"raise_exception\"."))
        }
        _ => {
            let message = "null_value_treatment must be \"delete_key\", \"return_target\", \"use_json_null\", or \"raise_exception\"";
            Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message))
        }
    }
}

fn flag(values: &[Datum], index: usize, default: bool) -> bool {
    match values.get(index) {
        Some(Datum::Bool(value)) => *value,
        _ => default,
    }
}

fn strip_nulls(node: &mut Node, in_arrays: bool) {
    match &mut node.value {
        Json::Object(members) => {
            members.retain(|(_, value)| value.value != Json::Null);
            members.iter_mut().for_each(|(_, value)| strip_nulls(value, in_arrays));
        }
        Json::Array(items) => {
            items.retain(|item| !in_arrays || item.value != Json::Null);
            items.iter_mut().for_each(|item| strip_nulls(item, in_arrays));
        }
        _ => {}
    }
}

fn without_nulls(values: &[Datum]) -> Result<Datum> {
    let mut node = json::parse(source(&values[0])?)?;
    strip_nulls(&mut node, flag(values, 1, false));
    let mut text = String::new();
    if matches!(values[0], Datum::Jsonb(_)) {
        json::write(&mut text, &node)
    } else {
        write_tight(&mut text, &node)
    }
    Ok(alike(&values[0], &text))
}

/// Without any blank.
fn write_tight(into: &mut String, node: &Node) {
    match &node.value {
        Json::Array(items) => {
            into.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    into.push(',');
                }
                write_tight(into, item);
            }
            into.push(']');
        }
        Json::Object(members) => {
            into.push('{');
            for (index, (key, value)) in members.iter().enumerate() {
                if index > 0 {
                    into.push(',');
                }
                json::quote(into, key);
                into.push(':');
                write_tight(into, value);
            }
            into.push('}');
        }
        _ => json::write(into, node),
    }
}

fn array_length(values: &[Datum]) -> Result<Datum> {
    let node = json::outline(source(&values[0])?)?;
    match &node.value {
        Json::Array(items) => Ok(Datum::Int4(items.len() as i32)),
        Json::Object(_) => Err(bad("cannot get array length of a non-array")),
        _ => Err(bad("cannot get array length of a scalar")),
    }
}

// ---- The catalogue.

/// A strict function of single values.
macro_rules! plain {
    ($name:literal, [$($arg:expr),*] => $result:expr, $body:expr) => {
        entry($name, &[$($arg),*], $result, true, |call| {
            let body: fn(&[Datum]) -> Result<Datum> = $body;
            call.rows(true, body)
        })
    };
}

/// What there is of json and of jsonb alike.
macro_rules! both {
    ($ty:expr, $binary:literal, $strip:literal, $build_array:literal, $build_object:literal, $to:literal, $object:literal) => { [
        plain!($strip, [$ty] => $ty, without_nulls),
        plain!($strip, [$ty, SqlType::Bool] => $ty, without_nulls).recent(),
        Scalar {
            variadic: true,
            volatility: Volatility::Stable,
            ..entry($build_array, &[SqlType::Unknown], $ty, false, |call| build_array(call, $binary))
        },
        entry($build_array, &[], $ty, false, |call| build_array(call, $binary)),
        Scalar {
            variadic: true,
            volatility: Volatility::Stable,
            ..entry($build_object, &[SqlType::Unknown], $ty, false, |call| build_object(call, $binary))
        },
        entry($build_object, &[], $ty, false, |call| build_object(call, $binary)),
        Scalar {
            volatility: Volatility::Stable,
            ..entry($to, &[SqlType::Unknown], $ty, true, |call| to_json(call, $binary))
        },
        plain!($object, [TEXT_ARRAY] => $ty, |values| object_of_texts(values, $binary)),
        plain!($object, [TEXT_ARRAY, TEXT_ARRAY] => $ty, |values| object_of_texts(values, $binary)),
    ] };
}

pub(super) static JSON: [Scalar; 9] = both!(
    SqlType::Json,
    false,
    "json_strip_nulls",
    "json_build_array",
    "json_build_object",
    "to_json",
    "json_object"
);

pub(super) static JSONB: [Scalar; 9] = both!(
    SqlType::Jsonb,
    true,
    "jsonb_strip_nulls",
    "jsonb_build_array",
    "jsonb_build_object",
    "to_jsonb",
    "jsonb_object"
);

use SqlType::{Bool, Int4, Jsonb, Text};

pub(super) static ENTRIES: &[Scalar] = &[
    plain!("->", [SqlType::Json, Text] => SqlType::Json, |values| member(values, false)),
    plain!("->", [SqlType::Json, Int4] => SqlType::Json, |values| element(values, false)),
    plain!("->>", [SqlType::Json, Text] => Text, |values| member(values, true)),
    plain!("->>", [SqlType::Json, Int4] => Text, |values| element(values, true)),
    plain!("#>", [SqlType::Json, TEXT_ARRAY] => SqlType::Json, |values| at_path(values, false)),
    plain!("#>>", [SqlType::Json, TEXT_ARRAY] => Text, |values| at_path(values, true)),
    plain!("json_typeof", [SqlType::Json] => Text, |values| {
        Ok(Datum::Text(json::outline(source(&values[0])?)?.type_name().into()))
    }),
    plain!("json_array_length", [SqlType::Json] => Int4, array_length),
    Scalar {
        variadic: true,
        ..entry("json_extract_path", &[SqlType::Json, Text], SqlType::Json, true, |call| {
            extract_path(call, false)
        })
    },
    Scalar {
        variadic: true,
        ..entry("json_extract_path_text", &[SqlType::Json, Text], Text, true, |call| extract_path(call, true))
    },
    plain!("||", [Jsonb, Jsonb] => Jsonb, concatenate),
    plain!("-", [Jsonb, Text] => Jsonb, |values| delete_keys(&values[0], &[text_of(&values[1])?])),
    plain!("-", [Jsonb, Int4] => Jsonb, |values| delete_element(&values[0], int4_of(&values[1])?)),
    plain!("-", [Jsonb, TEXT_ARRAY] => Jsonb, |values| {
        let keys = array_of(&values[1])?.items.iter().filter(|key| !key.is_null()).map(text_of);
        delete_keys(&values[0], &keys.collect::<Result<Vec<_>>>()?)
    }),
    plain!("#-", [Jsonb, TEXT_ARRAY] => Jsonb, |values| changed(values, Change::Delete)),
    plain!("jsonb_delete_path", [Jsonb, TEXT_ARRAY] => Jsonb, |values| changed(values, Change::Delete)),
    plain!("jsonb_set", [Jsonb, TEXT_ARRAY, Jsonb] => Jsonb, |values| changed(values, Change::Set { create: true })),
    plain!("jsonb_set", [Jsonb, TEXT_ARRAY, Jsonb, Bool] => Jsonb, |values| {
        changed(values, Change::Set { create: flag(values, 3, true) })
    }),
    entry("jsonb_set_lax", &[Jsonb, TEXT_ARRAY, Jsonb], Jsonb, false, |call| call.rows(false, set_lax)),
    entry("jsonb_set_lax", &[Jsonb, TEXT_ARRAY, Jsonb, Bool], Jsonb, false, |call| call.rows(false, set_lax)),
    entry("jsonb_set_lax", &[Jsonb, TEXT_ARRAY, Jsonb, Bool, Text], Jsonb, false, |call| {
        call.rows(false, set_lax)
    }),
    plain!("jsonb_insert", [Jsonb, TEXT_ARRAY, Jsonb] => Jsonb, |values| {
        changed(values, Change::Insert { after: false })
    }),
    plain!("jsonb_insert", [Jsonb, TEXT_ARRAY, Jsonb, Bool] => Jsonb, |values| {
        changed(values, Change::Insert { after: flag(values, 3, false) })
    }),
    entry("jsonb_pretty", &[Jsonb], Text, true, |call| {
        call.rows(true, |values| {
            let (mut text, node) = (String::new(), json::parse(source(&values[0])?)?);
            crate::eval::sizes::reserve(&mut text, json::indentation_bytes(&node, 0), call.context.governor)?;
            json::write_pretty(&mut text, &node, 0);
            Ok(Datum::Text(text.into()))
        })
    }),
    Scalar {
        volatility: Volatility::Stable,
        ..entry("array_to_json", &[SqlType::ANY_ARRAY], SqlType::Json, true, |call| to_json(call, false))
    },
    Scalar {
        volatility: Volatility::Stable,
        ..entry("array_to_json", &[SqlType::ANY_ARRAY, SqlType::Bool], SqlType::Json, true, array_to_json)
    },
];
