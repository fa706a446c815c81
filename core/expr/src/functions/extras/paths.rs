//! `jsonb_path_query` and the like, `@?`, `@@`.

use crate::eval::sizes::ITEM_BYTES;
use crate::functions::arrays::text_of;
use crate::functions::jsonpath::{Evaluator, Item, SessionZone, Stop, array_text};
use crate::functions::jsons::source;
use crate::functions::sets::{SetCall, SetFunction, set};
use crate::functions::{ResultType, Scalar, TypedCall, Value, Volatility, typed_entry};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType::{self, Bool, Jsonb};
use orrery_types::datum::Datum;
use orrery_types::json::in_place::{Kind, Part};
use orrery_types::jsonpath::{self, JsonPath};
use orrery_types::text_backed::TextBacked;

const PATH: SqlType = SqlType::TextBacked(TextBacked::JsonPath);

/// The arguments of a call.
#[derive(Clone, Copy)]
struct Search<'a> {
    document: &'a str,
    path: &'a JsonPath,
    variables: Option<&'a str>,
    /// Errors are kept quiet.
    is_silent: bool,
    /// The session's, for the functions that end in `_tz`.
    zone: Option<SessionZone>,
    /// See [`Evaluator::is_unicode`].
    is_unicode: bool,
    governor: &'a Governor,
}

impl<'a> Search<'a> {
    /// What the path finds, and the error that ended it if `silent` applies to that.
    fn run(self, only_whether: bool) -> Result<(Vec<Item<'a>>, Option<Error>)> {
        let variables = Part::new(self.variables.unwrap_or("{}"));
        if variables.kind() != Kind::Object {
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "\"vars\" argument is not an object")
                .with_detail(
                    "Jsonpath parameters should be encoded as key-value pairs of \"vars\" object.",
                ));
        }
        let mut evaluator = Evaluator::new(self.path, self.document, variables, self.zone, self.governor)?;
        evaluator.is_unicode = self.is_unicode;
        match evaluator.all(only_whether) {
            (_, Some(Stop::Hard(error))) => Err(error),
            (found, stop) => Ok((found, stop.map(Stop::error))),
        }
    }

    fn items(self) -> Result<Vec<Item<'a>>> {
        match self.run(false)? {
            (_, Some(error)) if !self.is_silent => Err(error),
            (found, _) => Ok(found),
        }
    }
}

fn exists(search: Search<'_>) -> Result<Datum> {
    let (found, error) = search.run(true)?;
    match error {
        // Lax, the first value found decides, whatever comes after it.
        Some(_) if !search.path.strict && !found.is_empty() => Ok(Datum::Bool(true)),
        Some(_) if search.is_silent => Ok(Datum::Null),
        Some(error) => Err(error),
        None => Ok(Datum::Bool(!found.is_empty())),
    }
}

fn matches(search: Search<'_>) -> Result<Datum> {
    match search.items()?[..] {
        [Item::Bool(value)] => Ok(Datum::Bool(value)),
        [Item::Null] => Ok(Datum::Null),
        _ if search.is_silent => Ok(Datum::Null),
        _ => Err(Error::new(SqlState::SINGLETON_SQL_JSON_ITEM_REQUIRED, "single boolean result is expected")),
    }
}

fn jsonb(item: &Item<'_>) -> Datum {
    Datum::Jsonb(item.text().into())
}

fn query(search: Search<'_>) -> Result<Vec<Datum>> {
    // The same part may be found many times, and each is copied.
    let mut copied_bytes = 0;
    let copy = |item| {
        let value = jsonb(item);
        copied_bytes += ITEM_BYTES + source(&value)?.len();
        search.governor.check_growing(copied_bytes).map(|()| value)
    };
    let items = search.items()?;
    let values = items.iter().map(copy).collect::<Result<_>>()?;
    search.governor.check_value(copied_bytes).map(|()| values)
}

fn array(search: Search<'_>) -> Result<Datum> {
    Ok(Datum::Jsonb(array_text(&search.items()?, search.governor)?.into()))
}

fn first(search: Search<'_>) -> Result<Datum> {
    Ok(search.items()?.first().map_or(Datum::Null, jsonb))
}

/// One function with and without its last arguments, and with the session's zone.
macro_rules! paths {
    ($($name:literal, $zoned:literal => $result:expr, $body:expr;)*) => { [$(
        typed_entry($name, &[Jsonb, PATH], $result, true, |call| run(call, None, UNICODE, $body)),
        typed_entry($name, &[Jsonb, PATH, Jsonb], $result, true, |call| run(call, None, UNICODE, $body)),
        typed_entry($name, &[Jsonb, PATH, Jsonb, Bool], $result, true, |call| run(call, None, UNICODE, $body)),
        zoned($zoned, &[Jsonb, PATH], $result, |call| run_zoned(call, UNICODE, $body)),
        zoned($zoned, &[Jsonb, PATH, Jsonb], $result, |call| run_zoned(call, UNICODE, $body)),
        zoned($zoned, &[Jsonb, PATH, Jsonb, Bool], $result, |call| run_zoned(call, UNICODE, $body)),
    )*
        typed_entry("@?", &[Jsonb, PATH], Bool, true, |call| run(call, None, UNICODE, |search| exists(Search { is_silent: true, ..search }))),
        typed_entry("@@", &[Jsonb, PATH], Bool, true, |call| run(call, None, UNICODE, |search| matches(Search { is_silent: true, ..search }))),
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

fn run_zoned(call: &TypedCall<'_>, is_unicode: bool, body: fn(Search<'_>) -> Result<Datum>) -> Result<Value> {
    run(call, Some(SessionZone::of(call.context.settings())), is_unicode, body)
}

fn run(
    call: &TypedCall<'_>,
    zone: Option<SessionZone>,
    is_unicode: bool,
    body: fn(Search<'_>) -> Result<Datum>,
) -> Result<Value> {
    let mut path = None;
    call.strict_rows(&mut |row, results| {
        results.push(&body(Search {
            document: call.text_at(0, row),
            path: call.read_once(1, &mut path, || jsonpath::read(call.text_at(1, row)))?,
            variables: (call.args.len() > 2).then(|| call.text_at(2, row)),
            is_silent: call.args.len() > 3 && call.datum_at(3, row)? == Datum::Bool(true),
            zone,
            is_unicode,
            governor: call.context.governor,
        })?)
    })
}

pub(in crate::functions) static ENTRIES: &[Scalar] = &entries::<false>();

/// The same functions in a database whose locale has Unicode's classes.
pub(in crate::functions) static UNICODE_ENTRIES: &[Scalar] = &entries::<true>();

const fn entries<const UNICODE: bool>() -> [Scalar; 26] {
    paths!(
        "jsonb_path_exists", "jsonb_path_exists_tz" => Bool, exists;
        "jsonb_path_match", "jsonb_path_match_tz" => Bool, matches;
        "jsonb_path_query_array", "jsonb_path_query_array_tz" => Jsonb, array;
        "jsonb_path_query_first", "jsonb_path_query_first_tz" => Jsonb, first;
    )
}

fn query_rows(
    values: &[Datum],
    call: &SetCall<'_>,
    zone: Option<SessionZone>,
    is_unicode: bool,
) -> Result<Vec<Datum>> {
    query(Search {
        document: source(&values[0])?,
        path: &jsonpath::read(text_of(&values[1])?)?,
        variables: values.get(2).map(source).transpose()?,
        is_silent: values.get(3) == Some(&Datum::Bool(true)),
        zone,
        is_unicode,
        governor: call.governor,
    })
}

const fn rows<const UNICODE: bool>(args: &'static [SqlType]) -> SetFunction {
    set("jsonb_path_query", args, ResultType::Fixed(Jsonb), true, |values, call| {
        query_rows(values, call, None, UNICODE)
    })
}

const fn zoned_rows<const UNICODE: bool>(args: &'static [SqlType]) -> SetFunction {
    let mut function = set("jsonb_path_query_tz", args, ResultType::Fixed(Jsonb), true, |values, call| {
        query_rows(values, call, Some(SessionZone::of(call.settings)), UNICODE)
    });
    function.signature.volatility = Volatility::Stable;
    function
}

pub(in crate::functions) static SETS: &[SetFunction] = &sets::<false>();
pub(in crate::functions) static UNICODE_SETS: &[SetFunction] = &sets::<true>();

const fn sets<const UNICODE: bool>() -> [SetFunction; 6] {
    [
        rows::<UNICODE>(&[Jsonb, PATH]),
        rows::<UNICODE>(&[Jsonb, PATH, Jsonb]),
        rows::<UNICODE>(&[Jsonb, PATH, Jsonb, Bool]),
        zoned_rows::<UNICODE>(&[Jsonb, PATH]),
        zoned_rows::<UNICODE>(&[Jsonb, PATH, Jsonb]),
        zoned_rows::<UNICODE>(&[Jsonb, PATH, Jsonb, Bool]),
    ]
}
