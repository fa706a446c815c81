//! Converts JSON to the type of RETURNING. A `target` describes that type as it does for [`records::READ`].

use crate::eval::sizes::ITEM_BYTES;
use crate::functions::jsons::bad;
use crate::functions::{arrays, input_checks, records};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::array::DIMENSION_COUNT_MAX;
use orrery_types::datum::Datum;
use orrery_types::json::in_place::{Kind, Part, spelled};
use orrery_types::record::{Field, RecordValue};
use orrery_types::text::FormatSettings;

#[derive(Clone, Copy)]
pub(super) struct Converter<'a> {
    pub(super) settings: FormatSettings,
    pub(super) governor: &'a Governor,
}

pub(super) fn is_json(target: &Datum) -> bool {
    matches!(records::type_of(target), SqlType::Json | SqlType::Jsonb)
}

impl Converter<'_> {
    /// Reads a text by the type's input function.
    pub(super) fn text(self, text: &str, target: &Datum) -> Result<Datum> {
        input_checks::read(text, target, self.settings, self.governor)
    }

    /// Fills an array from an array and a row from an object. Other types read the JSON text, with its quotes.
    pub(super) fn json(self, part: Part<'_>, target: &Datum) -> Result<Datum> {
        let Datum::Record(shape) = target else {
            return if records::type_of(target) == SqlType::Jsonb {
                Ok(Datum::Jsonb(part.text().into()))
            } else {
                self.text(part.text(), target)
            };
        };
        match shape.fields.as_slice() {
            [element] if element.name.is_empty() => {
                // The first element that is no array tells how many dimensions there are.
                let firsts = std::iter::successors(Some(part), |outer| outer.elements().next());
                let depth =
                    firsts.take(DIMENSION_COUNT_MAX + 1).filter(|first| first.kind() == Kind::Array).count();
                self.array(part, &element.value, depth)
            }
            fields => self.row(part, fields),
        }
    }

    fn array(self, part: Part<'_>, target: &Datum, depth: usize) -> Result<Datum> {
        if part.kind() != Kind::Array {
            return Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, "expected JSON array"));
        }
        // An empty object becomes a row with all of its fields.
        let width = if let Datum::Record(shape) = target { shape.fields.len() } else { 1 };
        let mut items = Vec::new();
        for element in part.elements() {
            items.push(if depth > 1 {
                self.array(element, target, depth - 1)?
            } else {
                self.inner(element, target)?
            });
            self.governor.check_growing(items.len().saturating_mul(width * ITEM_BYTES))?;
        }
        Ok(Datum::Array(arrays::build(records::type_of(target), items, depth > 1)?.into()))
    }

    fn row(self, part: Part<'_>, targets: &[Field]) -> Result<Datum> {
        if part.kind() != Kind::Object {
            return Err(bad(format!("cannot convert a JSON {} to a composite type", part.kind().name())));
        }
        self.governor.spend(part.text().len().saturating_mul(targets.len()))?;
        let mut fields = Vec::with_capacity(targets.len());
        for Field { name, value: target, .. } in targets {
            let value =
                part.member(&spelled(name)).map_or(Ok(Datum::Null), |member| self.inner(member, target))?;
            fields.push(Field { name: name.clone(), ty: records::type_of(target), value });
        }
        Ok(Datum::Record(RecordValue { fields }.into()))
    }

    /// In an element or a field, `null` is NULL and a string loses its quotes.
    fn inner(self, part: Part<'_>, target: &Datum) -> Result<Datum> {
        match part.kind() {
            Kind::Null => Ok(Datum::Null),
            Kind::String if !is_json(target) => self.text(&part.plain_text()?.unwrap_or_default(), target),
            _ => self.json(part, target),
        }
    }
}
