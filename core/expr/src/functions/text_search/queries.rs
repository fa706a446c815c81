//! Matching, ranking, and the operators of `tsquery`.

use super::{Cached, QUERY, VECTOR};
use crate::functions::arrays::{int4_of, text_of};
use crate::functions::extras::{array_type, plain, text};
use crate::functions::jsons::bad;
use crate::functions::{Scalar, TypedCall, Value, kernel, typed_entry};
use orrery_base::{Error, Result, SqlState};
use orrery_text::rank::{DEFAULT_WEIGHTS, Ranking};
use orrery_text::{matching, queries, rewrite};
use orrery_types::SqlType::{self, Bool, Float4, Int4, Text};
use orrery_types::array::{ArrayValue, subscript_error};
use orrery_types::datum::Datum;
use orrery_types::text_backed::tsquery::{self, Node, Operator, Part};
use std::collections::BTreeSet;

const WEIGHTS: SqlType = array_type(Float4);

fn matches(call: &TypedCall<'_>) -> Result<Value> {
    let (vector, mut cached) = (usize::from(call.types[0] == QUERY), Cached::EMPTY);
    kernel::rows(call.args, call.row_count, Bool, |row, out| {
        out.push(&Datum::Bool(match cached.get(row.text(1 - vector)?, tsquery::parse)? {
            Some(query) => matching::matches(row.text(vector)?, query, call.context.governor)?,
            None => false,
        }))
    })
}

/// Errors: 2202E, 22004, 22023.
fn weights(array: &ArrayValue) -> Result<[f32; 4]> {
    if array.dimensions.len() != 1 {
        return Err(subscript_error("array of weight must be one-dimensional"));
    }
    let mut weights = DEFAULT_WEIGHTS;
    for (place, weight) in weights.iter_mut().enumerate() {
        match array.items.get(place) {
            None => return Err(subscript_error("array of weight is too short")),
            Some(Datum::Float4(given)) if *given > 1.0 => return Err(bad("weight out of range")),
            Some(Datum::Float4(given)) if *given >= 0.0 => *weight = *given,
            Some(Datum::Null) => {
                return Err(Error::new(
                    SqlState::NULL_VALUE_NOT_ALLOWED,
                    "array of weight must not contain nulls",
                ));
            }
            Some(_) => {}
        }
    }
    Ok(weights)
}

fn ranks(call: &TypedCall<'_>, method: fn(&Ranking<'_>) -> Result<f32>) -> Result<Value> {
    let (first, mut cached) = (usize::from(call.types[0] == WEIGHTS), Cached::EMPTY);
    kernel::rows(call.args, call.row_count, Float4, |row, out| {
        let weights = if first == 0 { DEFAULT_WEIGHTS } else { weights(&row.array(0)?)? };
        let normalization = if row.arg_count() > first + 2 { row.i32(first + 2)? } else { 0 };
        let (vector, governor) = (row.text(first)?, call.context.governor);
        out.push(&Datum::Float4(match cached.get(row.text(first + 1)?, tsquery::parse)? {
            Some(query) => method(&Ranking { vector, query, weights, normalization, governor })?,
            None => 0.0,
        }))
    })
}

fn by_frequency(call: &TypedCall<'_>) -> Result<Value> {
    ranks(call, |it| it.by_frequency())
}

fn by_cover_density(call: &TypedCall<'_>) -> Result<Value> {
    ranks(call, |it| it.by_cover_density())
}

fn part(value: &Datum) -> Result<Part> {
    tsquery::parse_with(text_of(value)?, &mut Part::term)
}

fn joined(values: &[Datum], operator: Operator) -> Result<Datum> {
    part(&values[0])?.join(operator, part(&values[1])?)?.text().map(text)
}

fn contains(outer: &Datum, inner: &Datum) -> Result<Datum> {
    let trees = [part(outer)?.into_node(), part(inner)?.into_node()];
    let [outer, inner] =
        trees.each_ref().map(|it| BTreeSet::from_iter(it.iter().flat_map(Node::terms).map(|it| &it.lexeme)));
    Ok(Datum::Bool(outer.is_superset(&inner)))
}

fn node_count(values: &[Datum]) -> Result<Datum> {
    Ok(Datum::Int4(part(&values[0])?.into_node().map_or(0, |it| it.nodes().count() as i32)))
}

fn query_tree(values: &[Datum]) -> Result<Datum> {
    let Some(root) = part(&values[0])?.into_node() else { return Ok(text("")) };
    Ok(queries::indexable(&root).map_or_else(|| text("T"), |it| text(it.text())))
}

fn rewritten(call: &TypedCall<'_>) -> Result<Value> {
    kernel::datums(call.args, call.row_count, QUERY, |row| {
        rewrite::rewrite(row.text(0)?, row.text(1)?, row.text(2)?, call.context.governor).map(text)
    })
}

pub(super) static ENTRIES: &[Scalar] = &[
    typed_entry("@@", &[VECTOR, QUERY], Bool, true, matches),
    typed_entry("@@", &[QUERY, VECTOR], Bool, true, matches),
    typed_entry("@@@", &[VECTOR, QUERY], Bool, true, matches),
    typed_entry("@@@", &[QUERY, VECTOR], Bool, true, matches),
    typed_entry("ts_match_vq", &[VECTOR, QUERY], Bool, true, matches),
    typed_entry("ts_rank", &[VECTOR, QUERY], Float4, true, by_frequency),
    typed_entry("ts_rank", &[VECTOR, QUERY, Int4], Float4, true, by_frequency),
    typed_entry("ts_rank", &[WEIGHTS, VECTOR, QUERY], Float4, true, by_frequency),
    typed_entry("ts_rank", &[WEIGHTS, VECTOR, QUERY, Int4], Float4, true, by_frequency),
    typed_entry("ts_rank_cd", &[VECTOR, QUERY], Float4, true, by_cover_density),
    typed_entry("ts_rank_cd", &[VECTOR, QUERY, Int4], Float4, true, by_cover_density),
    typed_entry("ts_rank_cd", &[WEIGHTS, VECTOR, QUERY], Float4, true, by_cover_density),
    typed_entry("ts_rank_cd", &[WEIGHTS, VECTOR, QUERY, Int4], Float4, true, by_cover_density),
    typed_entry("ts_rewrite", &[QUERY, QUERY, QUERY], QUERY, true, rewritten),
    plain!("&&", [QUERY, QUERY] => QUERY, |values| joined(values, Operator::And)),
    plain!("||", [QUERY, QUERY] => QUERY, |values| joined(values, Operator::Or)),
    plain!("<->", [QUERY, QUERY] => QUERY, |values| joined(values, Operator::Phrase(1))),
    plain!("tsquery_and", [QUERY, QUERY] => QUERY, |values| joined(values, Operator::And)),
    plain!("tsquery_or", [QUERY, QUERY] => QUERY, |values| joined(values, Operator::Or)),
    plain!("tsquery_phrase", [QUERY, QUERY] => QUERY, |values| joined(values, Operator::Phrase(1))),
    plain!("tsquery_phrase", [QUERY, QUERY, Int4] => QUERY, |values| {
        joined(values, Operator::phrase(int4_of(&values[2])?.into())?)
    }),
    plain!("!!", [QUERY] => QUERY, |values| part(&values[0])?.negated()?.text().map(text)),
    plain!("@>", [QUERY, QUERY] => Bool, |values| contains(&values[0], &values[1])),
    plain!("<@", [QUERY, QUERY] => Bool, |values| contains(&values[1], &values[0])),
    plain!("numnode", [QUERY] => Int4, node_count),
    plain!("querytree", [QUERY] => Text, query_tree),
];
