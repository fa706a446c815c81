//! Casts to and from pgvector's types.

use super::CastContext::{self, Assignment, Explicit, Implicit};
use super::cast::cast_datum;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType::{self, Array, Char, Float4, Float8, Int4, Numeric, Text, Unknown, Vector};
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::text;
use orrery_types::vector::{VectorKind, array_text};

/// Of base types, one of which is a vector.
pub(super) fn context(from: SqlType, to: SqlType) -> Option<CastContext> {
    Some(match (from, to) {
        (Unknown, _) => Implicit,
        (Vector(a, _), Vector(b, _)) if a <= b => Implicit,
        (Vector(..), Vector(..) | Text | Char(_)) => Assignment,
        (Text | Char(_), _) => Explicit,
        (Array(of), _) if matches!(of.ty(), Int4 | Float4 | Float8 | Numeric) => Assignment,
        (Vector(VectorKind::Full, _), Array(of)) if of.ty() == Float4 => Implicit,
        (Vector(VectorKind::Half, _), Array(of)) if of.ty() == Float4 => Assignment,
        _ => return None,
    })
}

/// Casts a vector, which [`cast_datum`] would take for a `bytea`.
pub(super) fn from_vector(value: &[u8], kind: VectorKind, to: SqlType, explicit: bool) -> Result<Datum> {
    match to {
        Vector(to, dimensions) if to == kind => to.fit(value, dimensions),
        Vector(to, dimensions) => to.fit(&kind.convert(value, to)?, dimensions),
        Array(_) => Ok(kind.to_array(value)),
        _ => {
            let mut shown = String::new();
            kind.format_into(&mut shown, value);
            cast_datum(&shown.into(), to, explicit, Default::default())
        }
    }
}

/// A program's value as a vector or an array of vectors. An array's last dimension runs over the elements. Errors: 42804, and those of casts.
pub fn from_parameter(value: &Datum, to: SqlType) -> Result<Datum> {
    let element = to.element().unwrap_or(to);
    match (value, to, element) {
        (Datum::Null, ..) => Ok(Datum::Null),
        // The protocol has decoded it already. Nothing in the value says so, hence the check.
        (Datum::Bytea(value), Vector(kind, dimensions), _) if kind.convert(value, kind)? == **value => {
            kind.fit(value, dimensions)
        }
        // Arrow's nested lists arrive as JSON.
        (Datum::Jsonb(json), Array(_), _) if let Some(written) = array_text(json) => {
            text::parse(&written, to)
        }
        (Datum::Text(written), ..) => text::parse(written, to),
        (Datum::Array(array), Vector(kind, dimensions), _) => {
            kind.fit(&kind.encode_array(array)?, dimensions)
        }
        (Datum::Array(array), _, Vector(kind, modifier)) => {
            let mut dimensions = array.dimensions.clone();
            let items: Result<_> = if array.element.is_numeric() && dimensions.len() > 1 {
                let length = dimensions.pop().map_or(1, |it| it.length.max(1) as usize);
                array.items.chunks(length).map(|it| kind.fit(&kind.encode_numbers(it)?, modifier)).collect()
            } else {
                let item = |item: &Datum| match (item, array.element) {
                    (Datum::Bytea(value), Vector(from, _)) => kind.fit(&from.convert(value, kind)?, modifier),
                    _ => from_parameter(item, element),
                };
                array.items.iter().map(item).collect()
            };
            Ok(Datum::Array(ArrayValue { element: kind.ty(), dimensions, items: items? }.into()))
        }
        _ => Err(not_a_vector(value.natural_type(), to)),
    }
}

/// 42804
fn not_a_vector(from: SqlType, to: SqlType) -> Error {
    Error::new(SqlState::DATATYPE_MISMATCH, format!("cannot cast type {from} to {}", to.base_name()))
        .with_hint("Pass an array of numbers, or a text.")
}
