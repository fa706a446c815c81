//! `jsonb_path_query` and the like, `@?`, `@@`.

use crate::functions::arrays::text_of;
use crate::functions::jsonpath::{Evaluator, Stop};
use crate::functions::jsons::source;
use crate::functions::sets::{SetFunction, set};
use crate::functions::{ResultType, Scalar, TypedCall, Value, Volatility, typed_entry};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType::{self, Bool, Jsonb};
use orrery_types::civil::Zone;
use orrery_types::datum::Datum;
use orrery_types::json::{self, Node, Value as Json};
use orrery_types::jsonpath;
use orrery_types::text_backed::TextBacked;

const PATH: SqlType = SqlType::TextBacked(TextBacked::JsonPath);

/// What a path runs under.
#[derive(Clone, Copy)]
struct Under<'a> {
    /// The session's, for the functions that end in `_tz`.
    zone: Option<Zone>,
    governor: &'a Governor,
}

/// What a path finds: the value, the path, the variables, and whether errors are kept quiet.
fn found(
    values: &[Datum],
    under: Under<'_>,
    silent: bool,
    only_whether: bool,
) -> Result<(Vec<Node>, Option<Stop>, bool)> {
    let (root, path) = (json::parse(source(&values[0])?)?, jsonpath::read(text_of(&values[1])?)?);
    let variables = match values.get(2) {
        Some(variables) => json::parse(source(variables)?)?,
        None => Json::Object(Vec::new()).into(),
    };
    if !matches!(variables.value, Json::Object(_)) {
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "\"vars\" argument is not an object")
            .with_detail("Jsonpath parameters should be encoded as key-value pairs of \"vars\" object."));
    }
    let silent = silent || matches!(values.get(3), Some(Datum::Bool(true)));
    let (found, stop) =
        Evaluator::new(&path, &root, &variables, under.zone, under.governor).all(only_whether);
    match stop {
        Some(Stop::Hard(error)) => Err(error),
        stop => Ok((found, stop, silent)),
    }
}

fn exists(values: &[Datum], under: Under<'_>, silent: bool) -> Result<Datum> {
    let (found, stop, silent) = found(values, under, silent, true)?;
    let is_strict = text_of(&values[1])?.starts_with("strict");
    match stop {
        // Lax, the first value found decides, whatever comes after it.
        Some(_) if !is_strict && !found.is_empty() => Ok(Datum::Bool(true)),
        Some(_) if silent => Ok(Datum::Null),
        Some(stop) => Err(stop.error()),
        None => Ok(Datum::Bool(!found.is_empty())),
    }
}

fn matches(values: &[Datum], under: Under<'_>, silent: bool) -> Result<Datum> {
    let (found, stop, silent) = found(values, under, silent, false)?;
    if let Some(stop) = stop.filter(|_| !silent) {
        return Err(stop.error());
    }
    match found.as_slice() {
        [Node { value: Json::Bool(value), .. }] => Ok(Datum::Bool(*value)),
        [Node { value: Json::Null, .. }] => Ok(Datum::Null),
        _ if silent => Ok(Datum::Null),
        _ => {
            let message = "single boolean result is expected";
            Err(Error::new(SqlState::SINGLETON_SQL_JSON_ITEM_REQUIRED, message))
        }
    }
}

fn query(values: &[Datum], under: Under<'_>) -> Result<Vec<Datum>> {
    let (found, stop, silent) = found(values, under, false, false)?;
    match stop {
        Some(stop) if !silent => Err(stop.error()),
        _ => Ok(found.iter().map(|node| Datum::Jsonb(json::to_text(node).into())).collect()),
    }
}

fn array(values: &[Datum], under: Under<'_>) -> Result<Datum> {
    let texts = query(values, under)?;
    let texts: Vec<&str> = texts.iter().map(source).collect::<Result<_>>()?;
    Ok(Datum::Jsonb(format!("[{}]", texts.join(", ")).into()))
}

fn first(values: &[Datum], under: Under<'_>) -> Result<Datum> {
    Ok(query(values, under)?.into_iter().next().unwrap_or(Datum::Null))
}

/// One function with and without its last arguments, and with the session's zone.
macro_rules! paths {
    ($($name:literal, $zoned:literal => $result:expr, $body:expr;)*) => { &[$(
        typed_entry($name, &[Jsonb, PATH], $result, true, |call| run(call, None, $body)),
        typed_entry($name, &[Jsonb, PATH, Jsonb], $result, true, |call| run(call, None, $body)),
        typed_entry($name, &[Jsonb, PATH, Jsonb, Bool], $result, true, |call| run(call, None, $body)),
        zoned($zoned, &[Jsonb, PATH], $result, |call| run(call, Some(call.context.zone()), $body)),
        zoned($zoned, &[Jsonb, PATH, Jsonb], $result, |call| run(call, Some(call.context.zone()), $body)),
        zoned($zoned, &[Jsonb, PATH, Jsonb, Bool], $result, |call| run(call, Some(call.context.zone()), $body)),
    )*
        typed_entry("@?", &[Jsonb, PATH], Bool, true, |call| run(call, None, |values, under| exists(values, under, true))),
        typed_entry("@@", &[Jsonb, PATH], Bool, true, |call| run(call, None, |values, under| matches(values, under, true))),
    ] };
}

const fn zoned(
    name: &'static str,
    args: &'static [SqlType],
    result: SqlType,
    typed: fn(&TypedCall<'_>) -> Result<Value>,
) -> Scalar {
    Scalar { volatility: Volatility::Stable, ..typed_entry(name, args, result, true, typed) }
}

fn run(
    call: &TypedCall<'_>,
    zone: Option<Zone>,
    body: fn(&[Datum], Under<'_>) -> Result<Datum>,
) -> Result<Value> {
    call.rows(true, |values| body(values, Under { zone, governor: call.context.governor }))
}

pub(in crate::functions) static ENTRIES: &[Scalar] = paths!(
    "jsonb_path_exists", "jsonb_path_exists_tz" => Bool, |values, under| exists(values, under, false);
    "jsonb_path_match", "jsonb_path_match_tz" => Bool, |values, under| matches(values, under, false);
    "jsonb_path_query_array", "jsonb_path_query_array_tz" => Jsonb, array;
    "jsonb_path_query_first", "jsonb_path_query_first_tz" => Jsonb, first;
);

const fn rows(args: &'static [SqlType]) -> SetFunction {
    set("jsonb_path_query", args, ResultType::Fixed(Jsonb), true, |values, call| {
        query(values, Under { zone: None, governor: call.governor })
    })
}

pub(in crate::functions) static SETS: &[SetFunction] =
    &[rows(&[Jsonb, PATH]), rows(&[Jsonb, PATH, Jsonb]), rows(&[Jsonb, PATH, Jsonb, Bool])];
