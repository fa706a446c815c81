//! The functions that edit a `tsvector` or take it apart.

use super::VECTOR;
use crate::functions::Scalar;
use crate::functions::arrays::{array_of, text_of};
use crate::functions::extras::{TEXTS, array_type, plain, text, text_array, text_set};
use crate::functions::jsons::bad;
use crate::functions::sets::{SetFunction, column};
use orrery_base::{Error, Result, SqlState};
use orrery_text::vectors::{concatenate, edit};
use orrery_types::SqlType::{self, Int2, Int4, Text};
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::text_backed::tsvector::{self, Position, entries, weight_letter};

fn edited(values: &[Datum], keep: &dyn Fn(&str, &mut Vec<Position>) -> bool) -> Result<Datum> {
    edit(text_of(&values[0])?, keep).map(text)
}

/// Errors: 22004.
fn items<'a>(array: &'a Datum, what: &str) -> Result<Vec<&'a str>> {
    let has_null =
        |_| Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, format!("{what} array may not contain nulls"));
    array_of(array)?.items.iter().map(|it| text_of(it).map_err(has_null)).collect()
}

fn weight(letter: &str) -> Result<u8> {
    letter
        .chars()
        .next()
        .and_then(tsvector::weight_of)
        .ok_or_else(|| bad(format!("unrecognized weight: \"{letter}\"")))
}

fn set_weight(values: &[Datum]) -> Result<Datum> {
    let (weight, chosen) = (weight(text_of(&values[1])?)?, values.get(2).map(text_set));
    edited(values, &|lexeme, positions| {
        if chosen.as_ref().is_none_or(|it| it.contains(lexeme)) {
            positions.iter_mut().for_each(|it| it.weight = weight);
        }
        true
    })
}

fn strip(values: &[Datum]) -> Result<Datum> {
    edited(values, &|_, positions| {
        positions.clear();
        true
    })
}

fn delete(values: &[Datum]) -> Result<Datum> {
    let gone = text_set(&values[1]);
    edited(values, &|lexeme, _| !gone.contains(lexeme))
}

fn filter(values: &[Datum]) -> Result<Datum> {
    let kept = items(&values[1], "weight")?
        .into_iter()
        .try_fold(0_u8, |all, it| weight(it).map(|it| all | 1 << it))?;
    edited(values, &|_, positions| {
        positions.retain(|it| kept >> it.weight & 1 == 1);
        !positions.is_empty()
    })
}

fn from_array(values: &[Datum]) -> Result<Datum> {
    let lexemes = items(&values[0], "lexeme")?;
    if lexemes.contains(&"") {
        return Err(Error::new(SqlState::DATA_EXCEPTION, "lexeme array may not contain empty strings"));
    }
    tsvector::normal_text(lexemes.into_iter().map(|it| (it.into(), Vec::new())).collect()).map(text)
}

fn concatenated(values: &[Datum]) -> Result<Datum> {
    concatenate(text_of(&values[0])?, text_of(&values[1])?).map(text)
}

fn lexemes(values: &[Datum]) -> Result<Vec<Datum>> {
    Ok(entries(text_of(&values[0])?).map(|it| text(it.lexeme)).collect())
}

/// An array for each lexeme that has positions.
fn of_positions(values: &[Datum], ty: SqlType, of: fn(Position) -> Datum) -> Result<Vec<Datum>> {
    let all = entries(text_of(&values[0])?).map(|entry| match entry.has_positions() {
        true => Datum::Array(ArrayValue::of(ty, entry.positions().map(of).collect()).into()),
        false => Datum::Null,
    });
    Ok(all.collect())
}

pub(super) static ENTRIES: &[Scalar] = &[
    plain!("||", [VECTOR, VECTOR] => VECTOR, concatenated),
    plain!("tsvector_concat", [VECTOR, VECTOR] => VECTOR, concatenated),
    plain!("length", [VECTOR] => Int4, |values| Ok(Datum::Int4(entries(text_of(&values[0])?).count() as i32))),
    plain!("setweight", [VECTOR, Text] => VECTOR, set_weight),
    plain!("setweight", [VECTOR, Text, TEXTS] => VECTOR, set_weight),
    plain!("strip", [VECTOR] => VECTOR, strip),
    plain!("ts_delete", [VECTOR, Text] => VECTOR, delete),
    plain!("ts_delete", [VECTOR, TEXTS] => VECTOR, delete),
    plain!("ts_filter", [VECTOR, TEXTS] => VECTOR, filter),
    plain!("array_to_tsvector", [TEXTS] => VECTOR, from_array),
    plain!("tsvector_to_array", [VECTOR] => TEXTS, |values| lexemes(values).map(text_array)),
];

/// `unnest` of a vector has other columns than that of an array, so it has a name of its own.
pub(super) static SETS: &[SetFunction] = &[
    column("unnest tsvector", &[VECTOR], "lexeme", Text, |values, _| lexemes(values)),
    column("unnest tsvector", &[VECTOR], "positions", array_type(Int2), |values, _| {
        of_positions(values, Int2, |it| Datum::Int2(it.at as i16))
    }),
    column("unnest tsvector", &[VECTOR], "weights", TEXTS, |values, _| {
        of_positions(values, Text, |it| text(weight_letter(it.weight).to_string()))
    }),
];
