//! `SET j['a'][0] = …`: a `jsonb` with a member put in. Arrays and objects that are missing on the way are made, arrays filled up
//! with nulls; a scalar on the way is an error.

use super::arrays::{special, text_of};
use super::jsons::{bad, source};
use super::{Scalar, TypedCall, Value};
use orrery_base::{Error, Result, SqlState};
use orrery_types::blanks::TrimBlanks;
use orrery_types::datum::Datum;
use orrery_types::json::{self, Node, Value as Json};

/// The most elements that an array grows to by one assignment.
const ELEMENT_COUNT_MAX: usize = 1_000_000;

/// Arguments: the jsonb, the new member, whether the first subscript is a number, and the subscripts as texts.
pub static SET_MEMBER: Scalar = special("jsonb [] =", |call: &TypedCall<'_>| -> Result<Value> {
    call.rows(false, |values| {
        let null =
            || Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, "jsonb subscript in assignment must not be null");
        let path = values[3..].iter().map(|key| if key.is_null() { Err(null()) } else { text_of(key) });
        let path = path.collect::<Result<Vec<_>>>()?;
        let new = match &values[1] {
            Datum::Null => Json::Null.into(),
            new => json::parse(source(new)?)?,
        };
        let mut node = match (&values[0], &values[2]) {
            (Datum::Null, Datum::Bool(true)) => Json::Array(Vec::new()).into(),
            (Datum::Null, _) => Json::Object(Vec::new()).into(),
            (before, _) => json::parse(source(before)?)?,
        };
        put(&mut node, &path, 1, new)?;
        Ok(Datum::Jsonb(json::normal_text(node)?.into()))
    })
});

/// Errors: 22023 for a scalar on the way or a place before the first; 22P02 for a place that is no number.
fn put(node: &mut Node, path: &[&str], depth: usize, new: Node) -> Result<()> {
    let Some((key, rest)) = path.split_first() else {
        *node = new;
        return Ok(());
    };
    match &mut node.value {
        Json::Object(members) => match members.iter_mut().find(|(known, _)| known == key) {
            Some((_, member)) => put(member, rest, depth + 1, new),
            None => {
                members.push(((*key).to_owned(), made(rest, new)?));
                Ok(())
            }
        },
        Json::Array(items) => {
            let Ok(place) = key.trim_blanks_start().parse::<i32>() else {
                let message = format!("path element at position {depth} is not an integer: \"{key}\"");
                return Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message));
            };
            let from_end = if place < 0 { items.len() as i64 } else { 0 };
            let Ok(at) = usize::try_from(i64::from(place) + from_end) else {
                return Err(bad(format!("path element at position {depth} is out of range: {place}")));
            };
            if let Some(item) = items.get_mut(at) {
                return put(item, rest, depth + 1, new);
            }
            check_place(at)?;
            items.resize(at, Json::Null.into());
            items.push(made(rest, new)?);
            Ok(())
        }
        _ => Err(bad("cannot replace existing key")
            .with_detail("The path assumes key is a composite object, but it is a scalar value.")),
    }
}

/// What a path that is not there becomes: a number in it is a place in an array.
fn made(path: &[&str], new: Node) -> Result<Node> {
    let Some((key, rest)) = path.split_first() else { return Ok(new) };
    let inner = made(rest, new)?;
    let Ok(place) = key.trim_blanks_start().parse::<i32>() else {
        return Ok(Json::Object(vec![((*key).to_owned(), inner)]).into());
    };
    let place = usize::try_from(place).unwrap_or(0);
    check_place(place)?;
    let mut items = vec![Json::Null.into(); place];
    items.push(inner);
    Ok(Json::Array(items).into())
}

/// Errors: 54000.
fn check_place(place: usize) -> Result<()> {
    if place < ELEMENT_COUNT_MAX {
        return Ok(());
    }
    let message = format!("number of jsonb array elements exceeds the maximum allowed ({ELEMENT_COUNT_MAX})");
    Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message))
}
