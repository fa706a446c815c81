//! IS JSON, and the constructors that are more than a cast. They make `json` or `jsonb`, whichever the call's type is.

use super::{Variants, bad_plan, duplicate_key};
use crate::eval::sizes::check_datum;
use crate::functions::arrays::{int4_of, special};
use crate::functions::json_build::{finish, to_json, write_value};
use crate::functions::jsons::{bad, source};
use crate::functions::{Scalar, TypedCall, Value};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::json::in_place::{Kind, Part};
use orrery_types::json::{self, Node};
use orrery_types::jsonpath::clauses::JsonKind;
use std::collections::BTreeSet;

/// Arguments: the text or document, the discriminant of a [`JsonKind`], and whether keys must be unique.
pub static IS_JSON: Scalar = special("is json", is_json);

/// `JSON(text WITH UNIQUE KEYS)`
pub static PARSE_UNIQUE: Scalar = special("json", |call| {
    call.rows(true, |values| check_unique(&values[0], call.context.governor).map(|()| values[0].clone()))
});

pub static SCALAR: Variants = Variants::new("json_scalar", scalar, scalar);

/// Arguments: whether NULLs are left out, then the elements.
pub static ARRAY: Variants = Variants::new("json_array", array, array);

/// Arguments: whether NULLs are left out, whether keys must be unique, then keys and values in turn.
pub static OBJECT: Variants = Variants::new("json_object", object, object);

fn is_json(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| {
        let text = source(&values[0])?;
        let checked = match values {
            [Datum::Jsonb(_), ..] => Ok(()),
            [value, _, Datum::Bool(true)] => check_unique(value, call.context.governor),
            _ => json::check(text),
        };
        if let Err(error) = checked {
            return if error.code().is_of_data() { Ok(Datum::Bool(false)) } else { Err(error) };
        }
        let kind = Part::new(text).kind();
        Ok(Datum::Bool(match JsonKind::ALL[int4_of(&values[1])? as usize] {
            JsonKind::Value => true,
            JsonKind::Scalar => !kind.is_container(),
            JsonKind::Array => kind == Kind::Array,
            JsonKind::Object => kind == Kind::Object,
        }))
    })
}

/// Errors: 22P02, 22030.
fn check_unique(text: &Datum, governor: &Governor) -> Result<()> {
    check_datum(text, SqlType::Json, governor)?;
    check_keys(&json::parse(source(text)?)?)
}

fn check_keys(node: &Node) -> Result<()> {
    match &node.value {
        json::Value::Array(items) => items.iter().try_for_each(check_keys),
        json::Value::Object(members) => {
            let mut keys = BTreeSet::new();
            members.iter().try_for_each(|(key, value)| {
                if keys.insert(key) { check_keys(value) } else { Err(duplicate_key(key)) }
            })
        }
        _ => Ok(()),
    }
}

fn scalar(call: &TypedCall<'_>) -> Result<Value> {
    to_json(call, false)
}

fn array(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(false, |values| {
        let [Datum::Bool(absent_on_null), elements @ ..] = values else { return Err(bad_plan()) };
        let mut text = String::from("[");
        for (value, ty) in elements.iter().zip(&call.types[1..]) {
            if *absent_on_null && value.is_null() {
                continue;
            }
            if text != "[" {
                text.push_str(", ");
            }
            write_value(&mut text, value, *ty, call.settings());
            call.context.governor.check_growing(text.len())?;
        }
        text.push(']');
        finish(text, call.result == SqlType::Jsonb)
    })
}

fn object(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(false, |values| {
        let [Datum::Bool(absent_on_null), Datum::Bool(unique_keys), members @ ..] = values else {
            return Err(bad_plan());
        };
        let mut text = String::from("{");
        let mut keys = BTreeSet::new();
        for (member, types) in members.chunks(2).zip(call.types[2..].chunks(2)) {
            let key = quoted_key(&member[0], types[0], call)?;
            // The key of a member that is left out counts all the same.
            if *unique_keys && !keys.insert(key.clone()) {
                return Err(duplicate_key(&key[1..key.len() - 1]));
            }
            if *absent_on_null && member[1].is_null() {
                continue;
            }
            if text != "{" {
                text.push_str(", ");
            }
            text.extend([key.as_str(), " : "]);
            write_value(&mut text, &member[1], types[1], call.settings());
            call.context.governor.check_growing(text.len())?;
        }
        text.push('}');
        finish(text, call.result == SqlType::Jsonb)
    })
}

fn quoted_key(key: &Datum, ty: SqlType, call: &TypedCall<'_>) -> Result<String> {
    if key.is_null() {
        let code = if call.result == SqlType::Jsonb {
            SqlState::INVALID_PARAMETER_VALUE
        } else {
            SqlState::NULL_VALUE_NOT_ALLOWED
        };
        return Err(Error::new(code, "null value not allowed for object key"));
    }
    let mut text = String::new();
    write_value(&mut text, key, ty, call.settings());
    if matches!(ty, SqlType::Json | SqlType::Jsonb) || text.starts_with(['[', '{']) {
        return Err(bad("key value must be scalar, not array, composite, or json"));
    }
    Ok(if text.starts_with('"') { text } else { format!("\"{text}\"") })
}
