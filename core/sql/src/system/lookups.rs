//! What functions of the catalog answer about an object by its number. The binder calls these with what the catalog says in a [`dictionary`].

use super::dictionary;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::arrays::text_of;
use orrery_expr::functions::{Scalar, typed_entry};
use orrery_types::array::ArrayValue;
use orrery_types::blanks::TrimBlanks;
use orrery_types::datum::Datum;
use orrery_types::record::{Field, RecordValue};
use orrery_types::text::oid;
use orrery_types::{Reg, SqlType};

use SqlType::{Bytea, Int4, Int8, Text, Unknown};

/// The number itself, as one of another kind of object.
pub static RETYPE: Scalar = typed_entry("retype", &[Unknown], Unknown, true, |call| Ok(call.args[0].clone()));

/// A number as that of an object. Errors: 22003.
pub static OID: Scalar = typed_entry("oid", &[Int8], Int8, true, |call| {
    call.rows(true, |values| Ok(Datum::Int8(oid(number(&values[0])?)?)))
});

/// The text of a number: the number, the texts by number. NULL for others.
pub static LOOKUP: Scalar = typed_entry("lookup", &[Int8, Bytea], Text, true, |call| {
    call.rows(true, |values| Ok(find(&values[0], &values[1])?.unwrap_or(Datum::Null)))
});

/// The same; the digits of others, and of 0 a dash.
pub static NAME: Scalar = typed_entry("reg name", &[Int8, Bytea], Text, true, |call| {
    call.rows(true, |values| name(&values[0], &values[1]))
});

/// Turns the numbers in an array or a row into names, or the names into numbers. The second argument is NULL for what stays, a row
/// for a row's fields, the dictionary of [`NAME`] for a number, and a row of the further arguments of [`NUMBER`] for a name.
pub static CONVERT: Scalar = typed_entry("reg names", &[], Unknown, true, |call| {
    call.rows(true, |values| convert(&values[0], &values[1]))
});

pub(crate) fn convert(value: &Datum, plan: &Datum) -> Result<Datum> {
    match (value, plan) {
        (Datum::Null, _) | (_, Datum::Null) => Ok(value.clone()),
        (Datum::Array(array), _) => {
            let items = array.items.iter().map(|item| convert(item, plan)).collect::<Result<_>>()?;
            Ok(Datum::Array(
                ArrayValue {
                    element: converted_type(array.element),
                    dimensions: array.dimensions.clone(),
                    items,
                }
                .into(),
            ))
        }
        (Datum::Record(row), Datum::Record(plans)) => {
            let fields = row.fields.iter().zip(&plans.fields).map(|(field, Field { value: plan, .. })| {
                let ty = if plan.is_null() { field.ty } else { converted_type(field.ty) };
                Ok(Field { name: field.name.clone(), ty, value: convert(&field.value, plan)? })
            });
            Ok(Datum::Record(RecordValue { fields: fields.collect::<Result<_>>()? }.into()))
        }
        (_, Datum::Record(arguments)) => {
            number_of(value, &Vec::from_iter(arguments.fields.iter().map(|field| field.value.clone())))
        }
        _ => name(value, plan),
    }
}

pub(crate) fn converted_type(ty: SqlType) -> SqlType {
    match ty.base() {
        Int8 => Text,
        Text => Int8,
        SqlType::Array(element) => converted_type(element.ty()).array().unwrap_or(ty),
        _ => ty,
    }
}

fn name(object: &Datum, names: &Datum) -> Result<Datum> {
    Ok(match (find(object, names)?, number(object)?) {
        (Some(name), _) => name,
        (None, 0) => "-".into(),
        (None, number) => number.to_string().into(),
    })
}

/// `format_type`: the number, the modifier, the names by number.
pub static FORMAT_TYPE: Scalar = typed_entry("format type", &[Int8, Int4, Bytea], Text, false, |call| {
    call.rows(false, |values| {
        if values[0].is_null() {
            return Ok(Datum::Null);
        }
        let modifier = match &values[1] {
            Datum::Int4(modifier) => Some(i64::from(*modifier)),
            _ => None,
        };
        let shown = match (find(&values[0], &values[2])?, number(&values[0])?) {
            (Some(name), number) => super::format_type(number, text_of(&name)?, modifier),
            (None, 0) => "-".to_owned(),
            (None, _) => "???".to_owned(),
        };
        Ok(Datum::Text(shown.into()))
    })
});

/// `pg_get_expr` with `pretty` true. The system relations hold expressions as the text that it gives otherwise.
pub static PRETTY_EXPRESSION: Scalar = typed_entry("pretty expression", &[Text], Text, true, |call| {
    call.rows(true, |values| Ok(Datum::Text(crate::bind::print::pretty(text_of(&values[0])?).into())))
});

/// The number of an object by its name: the name, the type that it becomes, whether NULL comes for others, the numbers by
/// name, the database's name. Errors: 42P01 and the like for others, 42725.
pub static NUMBER: Scalar =
    typed_entry("number of", &[Text, Text, SqlType::Bool, Bytea, Text], Unknown, true, |call| {
        call.rows(true, |values| number_of(&values[0], &values[1..]))
    });

fn number_of(name: &Datum, rest: &[Datum]) -> Result<Datum> {
    let (Datum::Text(name), [Datum::Text(ty), Datum::Bool(is_lax), numbers, database]) = (name, rest) else {
        return Err(Error::internal("a name that is none"));
    };
    if let Ok(number) = name.trim_blanks().parse::<i64>() {
        return Ok(Datum::Int8(number));
    }
    let Some((kind, _, word, code)) = KINDS.iter().find(|it| it.1 == &**ty) else {
        let message = format!("invalid input syntax for type oid: \"{name}\"");
        return Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message));
    };
    let find = |key: &str| {
        let found = dictionary::get(numbers, key.as_bytes()).and_then(<[u8]>::first_chunk);
        Ok(found.copied().map(i64::from_be_bytes))
    };
    match super::named(*kind, name, text_of(database)?, &find)? {
        Some(found) => Ok(Datum::Int8(found)),
        None if **name == *"-" => Ok(Datum::Int8(0)),
        None if *is_lax => Ok(Datum::Null),
        None => Err(Error::new(*code, format!("{word} \"{name}\" does not exist"))),
    }
}

/// The kinds of objects with the types of their numbers, and what errors say of them.
const KINDS: [(Reg, &str, &str, SqlState); 7] = [
    (Reg::Operator, "regoperator", "operator", SqlState::UNDEFINED_FUNCTION),
    (Reg::Class, "regclass", "relation", SqlState::UNDEFINED_TABLE),
    (Reg::Type, "regtype", "type", SqlState::UNDEFINED_OBJECT),
    (Reg::Namespace, "regnamespace", "schema", SqlState::UNDEFINED_SCHEMA),
    (Reg::Proc, "regproc", "function", SqlState::UNDEFINED_FUNCTION),
    (Reg::Procedure, "regprocedure", "function", SqlState::UNDEFINED_FUNCTION),
    (Reg::Role, "regrole", "role", SqlState::UNDEFINED_OBJECT),
];

/// The type of a kind's numbers, what errors call it, and their code.
pub fn kind(kind: Reg) -> (&'static str, &'static str, SqlState) {
    let found = KINDS.iter().find(|it| it.0 == kind);
    found.map_or(("oid", "oid", SqlState::UNDEFINED_OBJECT), |it| (it.1, it.2, it.3))
}

/// The kind whose numbers have the type of this name.
pub fn kind_named(name: &str) -> Option<Reg> {
    KINDS.iter().find(|it| it.1 == name).map(|it| it.0)
}

/// The sequence of a column: the table's name, the column's, the sequences by both, the database's name. NULL for others.
pub static SERIAL: Scalar = typed_entry("sequence of", &[Text, Text, Bytea, Text], Text, true, |call| {
    call.rows(true, |values| {
        let [Datum::Text(table), Datum::Text(column), sequences, database] = values else {
            return Err(Error::internal("a column's name that is none"));
        };
        let table = super::key(Reg::Class, table, text_of(database)?)?;
        let found = text_at(sequences, orrery_types::names::written(&table, column).as_bytes());
        Ok(found.unwrap_or(Datum::Null))
    })
});

/// Whether a function's last argument is a [`dictionary`].
pub fn takes_dictionary(function: &Scalar) -> bool {
    [&LOOKUP, &NAME, &FORMAT_TYPE, &NUMBER, &SERIAL].into_iter().any(|it| std::ptr::eq(it, function))
}

fn text_at(texts: &Datum, key: &[u8]) -> Option<Datum> {
    dictionary::get(texts, key).map(|text| Datum::Text(String::from_utf8_lossy(text).into()))
}

/// A setting's value, which must be there: the value, the name.
pub static SETTING: Scalar = typed_entry("setting", &[Text, Text], Text, false, |call| {
    call.rows(false, |values| match values {
        [Datum::Null, Datum::Text(name)] => Err(super::missing_setting(name)),
        values => Ok(values[0].clone()),
    })
});

fn number(value: &Datum) -> Result<i64> {
    match value {
        Datum::Int8(number) => Ok(*number),
        _ => Err(Error::internal("an object's number that is none")),
    }
}

fn find(object: &Datum, texts: &Datum) -> Result<Option<Datum>> {
    Ok(text_at(texts, &number(object)?.to_be_bytes()))
}
