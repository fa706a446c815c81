//! The functions that parse a text under a configuration.

use super::{CONFIGURATION, Cached, DICTIONARY, QUERY, VECTOR};
use crate::functions::arrays::text_of;
use crate::functions::extras::{TEXTS, plain, text, text_array};
use crate::functions::jsons::bad;
use crate::functions::kernel::{self, Row};
use crate::functions::sets::{SetCall, SetFunction, column};
use crate::functions::{Scalar, TypedCall, Value, Volatility, typed_entry};
use orrery_base::{Error, Result, SqlState};
use orrery_text::headline::{Options, headline};
use orrery_text::parser::{self, KINDS, Kind};
use orrery_text::queries::{Syntax, to_tsquery};
use orrery_text::vectors::{to_tsvector, write_lexemes};
use orrery_text::{Configuration, Dictionary, Lexized, matching};
use orrery_types::SqlType::{Bool, Int4, Int8, Json, Jsonb, Text};
use orrery_types::datum::Datum;
use orrery_types::json::{self, Node, Value as JsonValue};
use orrery_types::text_backed::tsquery;

/// Whether the binder must put `default_text_search_config` before its arguments.
pub fn uses_default_configuration(function: &Scalar) -> bool {
    WITH_DEFAULT.as_ptr_range().contains(&std::ptr::from_ref(function))
}

fn each_row(
    call: &TypedCall<'_>,
    f: &mut dyn FnMut(&Configuration, &Row<'_>) -> Result<String>,
) -> Result<Value> {
    let mut configuration = Cached::EMPTY;
    kernel::rows(call.args, call.row_count, Text, |row, out| {
        out.push_text(&mut f(configuration.get(row.text(0)?, Configuration::read)?, row)?)
    })
}

fn vector(call: &TypedCall<'_>) -> Result<Value> {
    each_row(call, &mut |configuration, row| {
        to_tsvector(configuration, &[row.text(1)?], 0, call.context.governor)
    })
}

/// `to_tsvector(configuration, text)` for the entries of an automatic index, which must not refuse a long document.
pub static UNLIMITED_VECTOR: Scalar =
    typed_entry("to_tsvector", &[CONFIGURATION, Text], VECTOR, true, |call| {
        each_row(call, &mut |configuration, row| {
            Ok(write_lexemes(configuration, &[row.text(1)?], 0, call.context.governor)?.finish_unlimited())
        })
    });

/// Whether [`UNLIMITED_VECTOR`] can take the place of a function.
pub fn has_unlimited_form(function: &Scalar) -> bool {
    (function.name, function.args) == (UNLIMITED_VECTOR.name, UNLIMITED_VECTOR.args)
}

fn query(call: &TypedCall<'_>, syntax: Syntax) -> Result<Value> {
    each_row(call, &mut |configuration, row| {
        to_tsquery(configuration, row.text(1)?, syntax, call.context.governor)?.text()
    })
}

/// `text @@ tsquery` and `text @@ text`
fn text_matches(call: &TypedCall<'_>) -> Result<Value> {
    let governor = call.context.governor;
    kernel::predicate(call.args, call.row_count, |row| {
        let configuration = Configuration::read(row.text(0)?)?;
        let query = match call.types[2] {
            QUERY => tsquery::parse(row.text(2)?)?,
            _ => to_tsquery(&configuration, row.text(2)?, Syntax::Plain, governor)?.into_node(),
        };
        let vector = to_tsvector(&configuration, &[row.text(1)?], 0, governor)?;
        query.map_or(Ok(false), |query| matching::matches(&vector, &query, governor))
    })
}

/// The parts of a JSON document that can be indexed.
const JSON_PARTS: [&str; 4] = ["key", "string", "numeric", "boolean"];

/// Which of [`JSON_PARTS`] a filter names. Errors: 22023.
fn json_filter(filter: &str) -> Result<[bool; 4]> {
    let flags = match json::parse(filter)?.value {
        JsonValue::Object(_) => return Err(bad("wrong flag type, only arrays and scalars are allowed")),
        JsonValue::Array(items) => items,
        scalar => vec![scalar.into()],
    };
    let mut wanted = [false; 4];
    for flag in flags {
        let JsonValue::String(name) = flag.value else {
            return Err(bad("flag array element is not a string"));
        };
        match JSON_PARTS.iter().position(|it| it.eq_ignore_ascii_case(&name)) {
            Some(place) => wanted[place] = true,
            None if name.eq_ignore_ascii_case("all") => wanted = [true; 4],
            None => return Err(bad(format!("wrong flag in flag array: \"{name}\""))),
        }
    }
    Ok(wanted)
}

fn json_texts<'a>(node: &'a Node, wanted: [bool; 4], out: &mut Vec<&'a str>) {
    let [keys, strings, numbers, booleans] = wanted;
    match &node.value {
        JsonValue::String(text) if strings => out.push(text),
        JsonValue::Number(text) if numbers => out.push(text),
        JsonValue::Bool(value) if booleans => out.push(if *value { "true" } else { "false" }),
        JsonValue::Array(items) => items.iter().for_each(|it| json_texts(it, wanted, out)),
        JsonValue::Object(members) => {
            for (key, value) in members {
                out.extend(keys.then_some(key.as_str()));
                json_texts(value, wanted, out);
            }
        }
        _ => {}
    }
}

fn json_vector(call: &TypedCall<'_>) -> Result<Value> {
    let mut filter = Cached::EMPTY;
    each_row(call, &mut |configuration, row| {
        let wanted =
            filter.get(if row.arg_count() > 2 { row.text(2)? } else { "\"string\"" }, json_filter)?;
        let (root, mut texts) = (json::parse(row.text(1)?)?, Vec::new());
        json_texts(&root, *wanted, &mut texts);
        to_tsvector(configuration, &texts, 1, call.context.governor)
    })
}

/// Writes a document without blanks, and its strings through `string`.
fn write_json(out: &mut String, node: &Node, string: &dyn Fn(&mut String, &str) -> Result<()>) -> Result<()> {
    let (open, close, members): (_, _, Vec<_>) = match &node.value {
        JsonValue::String(text) => return string(out, text),
        JsonValue::Array(items) => ('[', ']', items.iter().map(|it| (None, it)).collect()),
        JsonValue::Object(members) => ('{', '}', members.iter().map(|it| (Some(&it.0), &it.1)).collect()),
        _ => {
            json::write(out, node);
            return Ok(());
        }
    };
    out.push(open);
    for (place, (key, value)) in members.into_iter().enumerate() {
        out.extend((place > 0).then_some(','));
        if let Some(key) = key {
            json::quote(out, key);
            out.push(':');
        }
        write_json(out, value, string)?;
    }
    out.push(close);
    Ok(())
}

fn headlines(call: &TypedCall<'_>) -> Result<Value> {
    let (mut query, mut options, governor) = (Cached::EMPTY, Cached::EMPTY, call.context.governor);
    each_row(call, &mut |configuration, row| {
        let query = query.get(row.text(2)?, tsquery::parse)?.as_ref();
        let options = options.get(if row.arg_count() > 3 { row.text(3)? } else { "" }, Options::parse)?;
        if call.result == Text {
            return headline(configuration, row.text(1)?, query, options, governor);
        }
        let mut out = String::new();
        write_json(&mut out, &json::parse(row.text(1)?)?, &|out, text| {
            json::quote(out, &headline(configuration, text, query, options, governor)?);
            governor.check_growing(out.len())
        })?;
        if call.result == Jsonb { json::normalize(&out) } else { Ok(out) }
    })
}

fn lexize(values: &[Datum]) -> Result<Datum> {
    Ok(match Dictionary::read(text_of(&values[0])?)?.lexize(text_of(&values[1])?) {
        Lexized::Unknown => Datum::Null,
        Lexized::StopWord => text_array(Vec::new()),
        Lexized::Lexeme(lexeme) => text_array(vec![text(lexeme)]),
        Lexized::Filtered(lexeme) => text_array(vec![text(lexeme)]),
    })
}

/// Each function with a configuration as its first argument, and without.
macro_rules! configured {
    ($($name:literal, [$($arg:expr),*] => $result:expr, $body:expr;)*) => {
        pub(super) static ENTRIES: &[Scalar] = &[
            $(typed_entry($name, &[CONFIGURATION, $($arg),*], $result, true, $body),)*
            plain!("ts_lexize", [DICTIONARY, Text] => TEXTS, lexize),
        ];

        pub(super) static WITH_DEFAULT: &[Scalar] = &[
            $(typed_entry($name, &[$($arg),*], $result, true, $body).changing(Volatility::Stable),)*
            typed_entry("@@", &[Text, QUERY], Bool, true, text_matches).changing(Volatility::Stable),
            typed_entry("@@", &[Text, Text], Bool, true, text_matches).changing(Volatility::Stable),
            plain!("get_current_ts_config", [] => CONFIGURATION, |values| Ok(values[0].clone()))
                .changing(Volatility::Stable),
        ];
    };
}

configured! {
    "to_tsvector", [Text] => VECTOR, vector;
    "to_tsvector", [Json] => VECTOR, json_vector;
    "to_tsvector", [Jsonb] => VECTOR, json_vector;
    "json_to_tsvector", [Json, Jsonb] => VECTOR, json_vector;
    "jsonb_to_tsvector", [Jsonb, Jsonb] => VECTOR, json_vector;
    "to_tsquery", [Text] => QUERY, |call| query(call, Syntax::Operators);
    "plainto_tsquery", [Text] => QUERY, |call| query(call, Syntax::Plain);
    "phraseto_tsquery", [Text] => QUERY, |call| query(call, Syntax::Phrase);
    "websearch_to_tsquery", [Text] => QUERY, |call| query(call, Syntax::Web);
    "ts_headline", [Text, QUERY] => Text, headlines;
    "ts_headline", [Text, QUERY, Text] => Text, headlines;
    "ts_headline", [Json, QUERY] => Json, headlines;
    "ts_headline", [Json, QUERY, Text] => Json, headlines;
    "ts_headline", [Jsonb, QUERY] => Jsonb, headlines;
    "ts_headline", [Jsonb, QUERY, Text] => Jsonb, headlines;
}

/// There is one parser. Errors: 42704.
fn check_parser(name: &Datum) -> Result<()> {
    match &*orrery_types::text::format(name, name.natural_type(), Default::default()) {
        "default" | "pg_catalog.default" | "3722" => Ok(()),
        name => Err(Error::new(
            SqlState::UNDEFINED_OBJECT,
            format!("text search parser \"{name}\" does not exist"),
        )),
    }
}

fn tokens(values: &[Datum], call: &SetCall<'_>, of: fn(Kind, &str) -> Datum) -> Result<Vec<Datum>> {
    check_parser(&values[0])?;
    let mut all = Vec::new();
    parser::tokens(text_of(&values[1])?, call.governor, &mut |kind, token| {
        all.push(of(kind, token));
        call.governor.check_growing(all.len() * crate::eval::sizes::ITEM_BYTES)
    })?;
    Ok(all)
}

fn kinds(values: &[Datum], of: fn(&(Kind, &str, &str)) -> Datum) -> Result<Vec<Datum>> {
    check_parser(&values[0]).map(|()| KINDS.iter().map(of).collect())
}

/// The parser goes by its name or by its number.
macro_rules! of_parser {
    ($($parser:expr),*) => {
        &[$(
            column("ts_parse", &[$parser, Text], "tokid", Int4, |values, call| {
                tokens(values, call, |kind, _| Datum::Int4(kind as i32))
            }),
            column("ts_parse", &[$parser, Text], "token", Text, |values, call| {
                tokens(values, call, |_, token| text(token))
            }),
            column("ts_token_type", &[$parser], "tokid", Int4, |values, _| kinds(values, |it| Datum::Int4(it.0 as i32))),
            column("ts_token_type", &[$parser], "alias", Text, |values, _| kinds(values, |it| text(it.1))),
            column("ts_token_type", &[$parser], "description", Text, |values, _| kinds(values, |it| text(it.2))),
        )*]
    };
}

pub(super) static SETS: &[SetFunction] = of_parser!(Text, Int8);
