//! Row values: made, taken apart, tested for NULLs. The binder calls these by their places here; only `row_to_json` has a name.

use super::arrays::{array_of, text_of};
use super::enums::no_label;
use super::{Scalar, TypedCall, Value, Volatility, json_build, typed_entry};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::record::{Field, RecordValue};
use orrery_types::text::{self, FormatSettings};

const RECORD: SqlType = SqlType::Record(0);

/// `ROW(…)`: the names of its fields as an array, then their values.
pub static ROW: Scalar =
    Scalar { variadic: true, ..typed_entry("row", &[SqlType::Unknown], RECORD, false, row) };

/// A field of a row value, by its place from 0.
pub static FIELD: Scalar = typed_entry("field", &[RECORD, SqlType::Int4], SqlType::Unknown, true, field);

/// Whether all fields are NULL, or the row itself.
pub static ALL_NULL: Scalar = typed_entry("row is null", &[RECORD], SqlType::Bool, false, |call| {
    nulls(call, |record| record.is_none_or(|record| record.fields.iter().all(|it| it.value.is_null())))
});

/// Whether no field is NULL, nor the row itself.
pub static NONE_NULL: Scalar = typed_entry("row is not null", &[RECORD], SqlType::Bool, false, |call| {
    nulls(call, |record| record.is_some_and(|record| record.fields.iter().all(|it| !it.value.is_null())))
});

/// A text as a value of a user's type, or an array of texts as an array of one: what is read, and what the type is made of.
///
/// - A type whose texts say all: its [`SqlType::code`].
/// - An enum: its name, then its labels.
/// - An array: a row of one field without a name, what its elements are made of.
/// - A composite type: a row of what its fields are made of.
pub static READ: Scalar = Scalar {
    volatility: Volatility::Stable,
    ..typed_entry("read", &[SqlType::Unknown, SqlType::Unknown], SqlType::Unknown, true, |call| {
        call.rows(true, |values| read(&values[0], &values[1], call.settings()))
    })
};

pub(super) static ENTRIES: &[Scalar] = &[
    typed_entry("row_to_json", &[RECORD], SqlType::Json, true, json_build::row_to_json),
    typed_entry("row_to_json", &[RECORD, SqlType::Bool], SqlType::Json, true, json_build::row_to_json),
];

fn row(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(false, |values| {
        let (Some(Datum::Array(names)), values) = (values.first(), &values[1..]) else {
            return Err(Error::internal("a row without the names of its fields"));
        };
        let mut fields = Vec::with_capacity(values.len());
        for ((name, value), ty) in names.items.iter().zip(values).zip(&call.types[1..]) {
            let Datum::Text(name) = name else {
                return Err(Error::internal("a field without a name"));
            };
            fields.push(Field { name: name.clone(), ty: ty.base(), value: value.clone() });
        }
        let row = Datum::Record(RecordValue { fields }.into());
        if call.types[1..].iter().any(|ty| matches!(ty.element().unwrap_or(*ty), SqlType::Record(_))) {
            call.context.governor.check_growing(quoting(&row).0)?;
        }
        Ok(row)
    })
}

/// How many bytes quoting adds to a value's text at most, and how many quotes and backslashes that text has. Each level of nesting
/// doubles them.
fn quoting(value: &Datum) -> (usize, usize) {
    let add = |sum: (usize, usize), part: &Datum| {
        let (added, specials) = quoting(part);
        let is_quoted = specials > 0 || matches!(part, Datum::Record(_) | Datum::Array(_));
        (
            sum.0.saturating_add(added).saturating_add(specials),
            sum.1.saturating_add(specials.saturating_add(is_quoted.into()).saturating_mul(2)),
        )
    };
    match value {
        Datum::Record(record) => record.fields.iter().map(|it| &it.value).fold((0, 0), add),
        Datum::Array(array) => array.items.iter().fold((0, 0), add),
        Datum::Text(text) | Datum::Jsonb(text) => {
            (0, text.bytes().filter(|it| matches!(it, b'"' | b'\\')).count())
        }
        _ => (0, 0),
    }
}

pub(super) fn read(value: &Datum, of: &Datum, settings: FormatSettings) -> Result<Datum> {
    Ok(match (value, of) {
        (Datum::Null, _) => Datum::Null,
        (Datum::Text(text), Datum::Int8(code)) => text::parse_with(text, SqlType::of_code(*code), settings)?,
        (Datum::Text(label), Datum::Array(labels)) if labels.items[1..].contains(value) => {
            Datum::Text(label.clone())
        }
        (Datum::Text(label), Datum::Array(labels)) => {
            return Err(no_label(text_of(&labels.items[0])?, label));
        }
        (value, Datum::Record(of)) => match of.fields.as_slice() {
            [element] if element.name.is_empty() => {
                let mut array = match value {
                    Datum::Text(text) => ArrayValue::parse(text, SqlType::Text, settings)?,
                    value => (**array_of(value)?).clone(),
                };
                for item in &mut array.items {
                    *item = read(item, &element.value, settings)?;
                }
                array.element = type_of(&element.value);
                Datum::Array(array.into())
            }
            fields => read_row(text_of(value)?, fields, settings)?,
        },
        _ => return Err(Error::internal("no text of a user's type")),
    })
}

fn read_row(text: &str, of: &[Field], settings: FormatSettings) -> Result<Datum> {
    let malformed = |detail: &str| {
        let message = format!("malformed record literal: \"{text}\"");
        Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message).with_detail(detail.to_owned())
    };
    let texts = orrery_types::record::parse(text, of.len()).map_err(malformed)?;
    let field = |(of, text): (&Field, Option<String>)| {
        let text = text.map_or(Datum::Null, |text| Datum::Text(text.into()));
        Ok(Field { name: of.name.clone(), ty: type_of(&of.value), value: read(&text, &of.value, settings)? })
    };
    let fields = of.iter().zip(texts).map(field).collect::<Result<_>>()?;
    Ok(Datum::Record(RecordValue { fields }.into()))
}

/// The type of what is made so, without a modifier.
pub(super) fn type_of(of: &Datum) -> SqlType {
    match of {
        Datum::Int8(code) => SqlType::of_code(*code).base(),
        Datum::Record(of) => match of.fields.as_slice() {
            [element] if element.name.is_empty() => {
                type_of(&element.value).array().unwrap_or(SqlType::Unknown)
            }
            _ => RECORD,
        },
        _ => SqlType::Enum(0),
    }
}

fn field(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| match (&values[0], &values[1]) {
        (Datum::Record(record), Datum::Int4(place)) => {
            let found = usize::try_from(*place).ok().and_then(|place| record.fields.get(place));
            Ok(found.map_or(Datum::Null, |field| field.value.clone()))
        }
        _ => Err(Error::internal("a field of what is no row")),
    })
}

fn nulls(call: &TypedCall<'_>, test: impl Fn(Option<&RecordValue>) -> bool) -> Result<Value> {
    call.rows(false, |values| {
        Ok(Datum::Bool(match &values[0] {
            Datum::Record(record) => test(Some(record)),
            _ => test(None),
        }))
    })
}
