//! `pg_trgm`: similarities, distances, and the operators that compare a similarity with its threshold.

use super::{Availability, Extension};
use crate::functions::extras::{TEXTS, text, text_array};
use crate::functions::text_search::Cached;
use crate::functions::{Scalar, TypedCall, TypedEval, Value, Volatility, kernel, typed_entry};
use orrery_base::Result;
use orrery_text::trigram;
use orrery_types::SqlType::{Bool, Float4, Text};
use orrery_types::catalog::CatalogFormat;
use orrery_types::datum::Datum;
use orrery_types::text::Similarity::{self, StrictWord, Whole, Word};

pub(super) static EXTENSION: Extension = Extension {
    availability: Availability::Created(CatalogFormat::V4),
    scalars: &[ENTRIES],
    bound_elsewhere: "set_limit",
    ..Extension::new("pg_trgm", "1.6", "similarity of texts by their trigrams")
};

/// The memory for each byte of a text while its trigrams are compared or listed.
const BYTES_PER_BYTE: usize = 64;

/// `wanted`: which argument is searched for in the other.
fn measure(
    call: &TypedCall<'_>,
    kind: Similarity,
    wanted: usize,
    result: &dyn Fn(f32) -> Datum,
) -> Result<Value> {
    // Whole texts are compared symmetrically, so the constant is the one to cut once.
    let wanted = if kind == Whole { usize::from(matches!(call.args[1], Value::Constant(_))) } else { wanted };
    let (mut cached, governor) = (Cached::EMPTY, call.context.governor);
    kernel::rows(call.args, call.row_count, call.result, |row, out| {
        let byte_count = (row.text(0)?.len() + row.text(1)?.len()).saturating_mul(BYTES_PER_BYTE);
        governor.check_value(byte_count)?;
        governor.spend(byte_count / 4)?;
        let trigrams = cached.get(row.text(wanted)?, |it| Ok(trigram::of_text(it)))?;
        out.push(&result(trigram::similarity(trigrams, row.text(1 - wanted)?, kind, governor)?))
    })
}

fn distance(call: &TypedCall<'_>, kind: Similarity, wanted: usize) -> Result<Value> {
    measure(call, kind, wanted, &|it| Datum::Float4(1.0 - it))
}

fn is_similar(call: &TypedCall<'_>, kind: Similarity, wanted: usize) -> Result<Value> {
    let threshold = call.context.format.thresholds.get(kind);
    measure(call, kind, wanted, &|it| Datum::Bool(f64::from(it) >= threshold))
}

fn show(call: &TypedCall<'_>) -> Result<Value> {
    kernel::datums(call.args, call.row_count, TEXTS, |row| {
        call.context.governor.check_value(row.text(0)?.len().saturating_mul(BYTES_PER_BYTE))?;
        Ok(text_array(trigram::of_text(row.text(0)?).iter().map(|it| text(String::from_iter(it))).collect()))
    })
}

fn limit(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |_| Ok(Datum::Float4(call.context.format.thresholds.get(Whole) as f32)))
}

const fn number(name: &'static str, eval: TypedEval) -> Scalar {
    typed_entry(name, &[Text, Text], Float4, true, eval)
}

const fn test(name: &'static str, eval: TypedEval) -> Scalar {
    typed_entry(name, &[Text, Text], Bool, true, eval).changing(Volatility::Stable)
}

static ENTRIES: &[Scalar] = &[
    number("similarity", |call| measure(call, Whole, 0, &Datum::Float4)),
    number("word_similarity", |call| measure(call, Word, 0, &Datum::Float4)),
    number("strict_word_similarity", |call| measure(call, StrictWord, 0, &Datum::Float4)),
    number("<->", |call| distance(call, Whole, 0)),
    number("<<->", |call| distance(call, Word, 0)),
    number("<->>", |call| distance(call, Word, 1)),
    number("<<<->", |call| distance(call, StrictWord, 0)),
    number("<->>>", |call| distance(call, StrictWord, 1)),
    test("%", |call| is_similar(call, Whole, 0)),
    test("<%", |call| is_similar(call, Word, 0)),
    test("%>", |call| is_similar(call, Word, 1)),
    test("<<%", |call| is_similar(call, StrictWord, 0)),
    test("%>>", |call| is_similar(call, StrictWord, 1)),
    typed_entry("show_trgm", &[Text], TEXTS, true, show),
    typed_entry("show_limit", &[], Float4, true, limit).changing(Volatility::Stable),
];
