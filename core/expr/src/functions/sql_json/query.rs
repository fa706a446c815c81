//! JSON_EXISTS, JSON_VALUE and JSON_QUERY. They give NULL where ON EMPTY or ON ERROR applies and is not ERROR. If that clause has
//! another value, the binder chooses it by the call's [`Outcome`].

use super::conversion::{Converter, is_json};
use super::{Variants, bad_plan};
use crate::functions::arrays::{special, text_of};
use crate::functions::input_checks::is_bad_input;
use crate::functions::json_build::write_value;
use crate::functions::jsonpath::{DateTime, Evaluator, Item, SessionZone, Stop, array_text};
use crate::functions::jsons::source;
use crate::functions::{Scalar, TypedCall, Value, records};
use orrery_base::{Error, Result, SqlState};
use orrery_types::datum::Datum;
use orrery_types::json::in_place::Part;
use orrery_types::jsonpath::clauses::{QueryKind, Wrapper};
use orrery_types::jsonpath::{self, JsonPath};
use orrery_types::text::{self, FormatSettings};
use orrery_types::{SqlType, json};
use std::sync::Arc;

/// Arguments: the path, the [`Options`], the result's type as [`records::READ`] takes it, the document, and the names and values of
/// PASSING in turn. The immutable variant works under the default settings.
pub static VALUE: Variants = Variants::new(
    "json_query",
    |call| run(call, FormatSettings::default(), |answer| answer.value),
    |call| run(call, call.settings(), |answer| answer.value),
);

/// The [`Outcome`] of [`VALUE`] with the same arguments.
pub static OUTCOME: Variants = Variants::new(
    "json_query outcome",
    |call| run(call, FormatSettings::default(), |answer| answer.outcome.into()),
    |call| run(call, call.settings(), |answer| answer.outcome.into()),
);

/// Raises 42804 with its argument as the message: the value of ON EMPTY or ON ERROR does not fit the result's type.
pub static MISFIT: Scalar = special("raise", |call| {
    call.rows(true, |values| Err(Error::new(SqlState::DATATYPE_MISMATCH, text_of(&values[0])?)))
});

#[derive(Clone, Copy)]
pub enum Outcome {
    Found,
    Empty,
    Failed,
    /// The column belongs to a nested path that has no part in this row of JSON_TABLE.
    Absent,
}

impl From<Outcome> for Datum {
    fn from(outcome: Outcome) -> Datum {
        Datum::Int4(outcome as i32)
    }
}

/// The clauses that matter while a query runs.
#[derive(Clone, Copy)]
pub struct Options {
    pub kind: QueryKind,
    pub wrapper: Wrapper,
    pub omits_quotes: bool,
    /// JSON_VALUE gives `true` and ISO dates as JSON writes them, not as SQL's types do.
    pub keeps_json_spelling: bool,
    pub raises_on_empty: bool,
    pub raises_on_error: bool,
    /// The database's locale gives `like_regex` Unicode's classes.
    pub is_unicode: bool,
}

impl Options {
    pub fn encode(self) -> Datum {
        let flags = [
            self.omits_quotes,
            self.keeps_json_spelling,
            self.raises_on_empty,
            self.raises_on_error,
            self.is_unicode,
        ];
        Vec::from_iter([self.kind as u8, self.wrapper as u8].into_iter().chain(flags.map(u8::from))).into()
    }

    fn decode(encoded: &Datum) -> Result<Options> {
        let Datum::Bytea(bytes) = encoded else { return Err(bad_plan()) };
        let &[kind, wrapper, quotes, spelling, on_empty, on_error, unicode] = &**bytes else {
            return Err(bad_plan());
        };
        Ok(Options {
            kind: QueryKind::ALL[usize::from(kind)],
            wrapper: Wrapper::ALL[usize::from(wrapper)],
            omits_quotes: quotes != 0,
            keeps_json_spelling: spelling != 0,
            raises_on_empty: on_empty != 0,
            raises_on_error: on_error != 0,
            is_unicode: unicode != 0,
        })
    }
}

pub(super) struct Answer {
    pub(super) outcome: Outcome,
    pub(super) value: Datum,
}

/// What paths run with: the variables of PASSING, the settings and the limits.
pub(super) struct Environment<'a> {
    /// A `jsonb` object.
    variables: String,
    datetimes: Vec<(Arc<str>, DateTime)>,
    pub(super) converter: Converter<'a>,
}

impl<'a> Environment<'a> {
    /// `passing` has names and values in turn, and no name twice.
    pub(super) fn new(passing: &[Datum], types: &[SqlType], converter: Converter<'a>) -> Result<Self> {
        let mut object = String::from("{");
        let mut datetimes = Vec::new();
        for (variable, types) in passing.chunks(2).zip(types.chunks(2)) {
            let [Datum::Text(name), value] = variable else { return Err(bad_plan()) };
            if let Some(datetime) = DateTime::from_datum(value, types[1]) {
                datetimes.push((name.clone(), datetime));
                continue;
            }
            if object != "{" {
                object.push(',');
            }
            json::quote(&mut object, name);
            object.push(':');
            write_value(&mut object, value, types[1], converter.settings);
        }
        object.push('}');
        let variables = if passing.is_empty() { object } else { json::normalize(&object)? };
        Ok(Environment { variables, datetimes, converter })
    }

    /// `only_whether`: it only matters whether there are any.
    pub(super) fn items<'d>(
        &'d self,
        path: &'d JsonPath,
        document: &'d str,
        only_whether: bool,
        is_unicode: bool,
    ) -> Result<Vec<Item<'d>>, Stop> {
        let Converter { settings, governor } = self.converter;
        let mut evaluator = Evaluator::new(
            path,
            document,
            Part::new(&self.variables),
            Some(SessionZone::of(settings)),
            governor,
        )
        .map_err(Stop::Hard)?;
        evaluator.datetimes = &self.datetimes;
        evaluator.is_unicode = is_unicode;
        match evaluator.all(only_whether) {
            // In lax mode the first item decides, whatever comes after it.
            (items, Some(Stop::Soft(_))) if only_whether && !path.strict && !items.is_empty() => Ok(items),
            (_, Some(stop)) => Err(stop),
            (items, None) => Ok(items),
        }
    }
}

pub(super) struct Query {
    path: JsonPath,
    options: Options,
    target: Datum,
}

impl Query {
    pub(super) fn new(path: &Datum, options: &Datum, target: &Datum) -> Result<Query> {
        Ok(Query {
            path: jsonpath::read(text_of(path)?)?,
            options: Options::decode(options)?,
            target: target.clone(),
        })
    }

    pub(super) fn answer(&self, document: &str, environment: &Environment<'_>) -> Result<Answer> {
        let is_test = self.options.kind == QueryKind::Exists;
        let converted = match environment.items(&self.path, document, is_test, self.options.is_unicode) {
            Ok(items) if is_test || !items.is_empty() => self.convert(&items, environment.converter),
            Ok(_) if self.options.raises_on_empty => {
                return Err(Error::new(
                    SqlState::NO_SQL_JSON_ITEM,
                    "no SQL/JSON item found for specified path",
                ));
            }
            Ok(_) => return Ok(Answer { outcome: Outcome::Empty, value: Datum::Null }),
            Err(Stop::Soft(error)) => Err(error),
            Err(Stop::Hard(error)) => return Err(error),
        };
        match converted {
            Ok(value) => Ok(Answer { outcome: Outcome::Found, value }),
            Err(error) if self.options.raises_on_error || !is_bad_input(&error) => Err(error),
            Err(_) => Ok(Answer { outcome: Outcome::Failed, value: Datum::Null }),
        }
    }

    fn convert(&self, items: &[Item<'_>], converter: Converter<'_>) -> Result<Datum> {
        let target = &self.target;
        match (self.options.kind, self.options.wrapper, items) {
            (QueryKind::Exists, ..) => {
                let exists = !items.is_empty();
                match records::type_of(target) {
                    SqlType::Bool => Ok(Datum::Bool(exists)),
                    SqlType::Int4 => Ok(Datum::Int4(exists.into())),
                    _ => converter.text(&exists.to_string(), target),
                }
            }
            (QueryKind::Value, _, [item]) => self.scalar(item, converter),
            (_, Wrapper::Without | Wrapper::Conditional, [item]) => match item {
                Item::String(text) if self.options.omits_quotes => converter.text(text, target),
                Item::DateTime(datetime) if self.options.omits_quotes => {
                    converter.text(&datetime.text(), target)
                }
                _ => converter.json(Part::new(&item.text()), target),
            },
            (_, Wrapper::Without, _) => {
                let message = "JSON path expression must return single item when no wrapper is requested";
                Err(Error::new(SqlState::MORE_THAN_ONE_SQL_JSON_ITEM, message))
            }
            _ => converter.json(Part::new(&array_text(items, converter.governor)?), target),
        }
    }

    fn scalar(&self, item: &Item<'_>, converter: Converter<'_>) -> Result<Datum> {
        let as_sql = |value: Datum| text::format(&value, value.natural_type(), converter.settings);
        let written = match item {
            Item::Array(_) | Item::Object(_) | Item::Pair(_) => {
                let message = "JSON path expression in JSON_VALUE must return single scalar item";
                return Err(Error::new(SqlState::SQL_JSON_SCALAR_REQUIRED, message));
            }
            Item::Null => return Ok(Datum::Null),
            _ if is_json(&self.target) => item.text(),
            Item::String(text) => return converter.text(text, &self.target),
            Item::Bool(value) if !self.options.keeps_json_spelling => as_sql(Datum::Bool(*value)),
            Item::DateTime(datetime) if !self.options.keeps_json_spelling => as_sql(datetime.to_datum()),
            Item::DateTime(datetime) => datetime.text(),
            Item::Bool(_) | Item::Number(_) => item.text(),
        };
        converter.text(&written, &self.target)
    }
}

fn run(call: &TypedCall<'_>, settings: FormatSettings, result: fn(Answer) -> Datum) -> Result<Value> {
    let converter = Converter { settings, governor: call.context.governor };
    let mut query = None;
    call.rows(false, |values| {
        let [path, options, target, document, passing @ ..] = values else { return Err(bad_plan()) };
        if path.is_null() || document.is_null() {
            return Ok(result(Answer { outcome: Outcome::Found, value: Datum::Null }));
        }
        let query = call.read_once(0, &mut query, || Query::new(path, options, target))?;
        let environment = Environment::new(passing, &call.types[4..], converter)?;
        query.answer(source(document)?, &environment).map(result)
    })
}
