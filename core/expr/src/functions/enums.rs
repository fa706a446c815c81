//! Enums and domains: labels read, their order, and the constraints of a domain. The binder calls these with what the catalog says
//! as literals.

use super::arrays::{array_of, text_of};
use super::collations::{Ties, key_of};
use super::{Scalar, typed_entry};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::record::{Field, RecordValue};

use SqlType::{Bool, Int4, Text, Unknown};

/// What is compared in place of a value with enums in it. The second argument says by what:
///
/// - An array of labels: a label's place among them, of an array those of its elements.
/// - The [`SqlType::code`] of a text-backed type: the value's key. Inside an array or a row it does not know its own type.
/// - A language tag: the sort key of a text. If the tag is given as bytes, texts that sort alike have one key.
/// - A row of such orders, NULL where a field is as it is: the row with its fields so, of an array each.
/// - [`UNKNOWN_ROW`]: the row as it is, as long as no enum is in it. Errors: 0A000.
pub static RANK: Scalar = typed_entry("enum rank", &[Unknown, Unknown], Int4, true, |call| {
    call.rows(true, |values| rank(&values[0], &values[1]))
});

/// The order of rows whose fields nobody knows beforehand.
pub const UNKNOWN_ROW: Datum = Datum::Bool(false);

/// The label of a place, of each in an array.
pub static LABEL: Scalar = typed_entry("enum label", &[Int4, SqlType::ANY_ARRAY], Unknown, true, |call| {
    call.rows(true, |values| {
        let labels = array_of(&values[1])?;
        let label = |place: &Datum| match place {
            Datum::Int4(place) => Ok(labels.items.get(*place as usize).cloned().unwrap_or(Datum::Null)),
            Datum::Null => Ok(Datum::Null),
            _ => Err(Error::internal("a place that is no number")),
        };
        let Datum::Array(places) = &values[0] else { return label(&values[0]) };
        let items = places.items.iter().map(label).collect::<Result<_>>()?;
        let dimensions = places.dimensions.clone();
        Ok(Datum::Array(ArrayValue { element: labels.element, dimensions, items }.into()))
    })
});

/// A value that has passed a constraint: the value, whether it does, the domain, the constraint's name (NULL: NOT NULL).
pub static CHECKED: Scalar =
    typed_entry("domain check", &[Unknown, Bool, Text, Text], Unknown, false, |call| {
        call.rows(false, |values| match &values[1] {
            Datum::Bool(false) => Err(violated(&values[2], &values[3])),
            _ => Ok(values[0].clone()),
        })
    });

fn rank(value: &Datum, order: &Datum) -> Result<Datum> {
    Ok(match (value, order) {
        (Datum::Null, _) | (_, Datum::Null) => value.clone(),
        (Datum::Array(array), order) => {
            let items = array.items.iter().map(|item| rank(item, order)).collect::<Result<_>>()?;
            let element = rank_type(order).unwrap_or(array.element);
            Datum::Array(ArrayValue { element, dimensions: array.dimensions.clone(), items }.into())
        }
        (Datum::Record(row), Datum::Record(orders)) => {
            let field = |(field, order): (&Field, &Field)| rank_field(field, &order.value);
            let fields = row.fields.iter().zip(&orders.fields).map(field).collect::<Result<_>>()?;
            Datum::Record(RecordValue { fields }.into())
        }
        (Datum::Record(row), Datum::Bool(false)) => {
            let fields = row.fields.iter().map(|field| match field.ty.element().unwrap_or(field.ty) {
                SqlType::Enum(_) => Err(Error::unsupported("the order of enums in rows that have no type")),
                SqlType::Record(_) => rank_field(field, order),
                _ => Ok(field.clone()),
            });
            Datum::Record(RecordValue { fields: fields.collect::<Result<_>>()? }.into())
        }
        (_, Datum::Text(language)) => key_of(value, language, Ties::ByBytes)?,
        (_, Datum::Bytea(language)) => key_of(value, &String::from_utf8_lossy(language), Ties::Equal)?,
        (Datum::Text(text), Datum::Int8(code)) => match SqlType::of_code(*code) {
            SqlType::TextBacked(own) => Datum::Bytea(own.key(text).as_ref().into()),
            _ => value.clone(),
        },
        (label, labels) => {
            let label = text_of(label)?;
            let is_it = |it: &Datum| matches!(it, Datum::Text(text) if **text == *label);
            Datum::Int4(array_of(labels)?.items.iter().position(is_it).unwrap_or(0) as i32)
        }
    })
}

/// The type of a single value's rank; `None` for a row.
pub fn rank_type(order: &Datum) -> Option<SqlType> {
    match order {
        Datum::Array(_) => Some(Int4),
        Datum::Int8(_) => Some(SqlType::Bytea),
        _ => None,
    }
}

/// A `char(n)`, or an array of them, as `text`.
fn without_padding(value: &Datum) -> Datum {
    match value {
        Datum::Text(text) => Datum::Text(text.trim_end_matches(' ').into()),
        Datum::Array(array) => {
            let items = array.items.iter().map(without_padding).collect();
            Datum::Array(ArrayValue { element: Text, dimensions: array.dimensions.clone(), items }.into())
        }
        other => other.clone(),
    }
}

fn rank_field(field: &Field, order: &Datum) -> Result<Field> {
    if !order.is_null() && matches!(field.ty.element().unwrap_or(field.ty), SqlType::Char(_)) {
        let ty = field.ty.element().and(Text.array()).unwrap_or(Text);
        return Ok(Field {
            name: field.name.clone(),
            ty,
            value: rank(&without_padding(&field.value), order)?,
        });
    }
    let ty = match rank_type(order) {
        Some(ty) if field.ty.element().is_some() => ty.array().unwrap_or(ty),
        ty => ty.unwrap_or(field.ty),
    };
    Ok(Field { name: field.name.clone(), ty, value: rank(&field.value, order)? })
}

/// 22P02
pub fn no_label(ty: &str, label: &str) -> Error {
    let message = format!("invalid input value for enum {ty}: \"{label}\"");
    Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
}

/// The error of a domain's check; of NOT NULL if the constraint has no name.
pub fn violated(domain: &Datum, constraint: &Datum) -> Error {
    let name = |value: &Datum| text_of(value).map(str::to_owned).unwrap_or_default();
    if constraint.is_null() {
        let message = format!("domain {} does not allow null values", name(domain));
        return Error::new(SqlState::NOT_NULL_VIOLATION, message);
    }
    let message =
        format!("value for domain {} violates check constraint \"{}\"", name(domain), name(constraint));
    Error::new(SqlState::CHECK_VIOLATION, message)
}
