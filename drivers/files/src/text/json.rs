//! Reads JSON: an array of objects, or objects one after another (JSON Lines). Each object is a row, and its keys name the columns.
//!
//! One object at a time is in memory. Numbers keep their digits, and no string but `"NaN"` and `"Infinity"` is taken for a number.

use super::columns::{Column, Target};
use super::error::{ReadError, Result};
use super::infer::{ColumnType, Inference};
use super::options::Reading;
use orrery_base::{Error, SqlState};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::io::{self, BufRead};

/// Whether a text begins as such a file does.
pub fn is_json(sample: &[u8]) -> bool {
    let mut marks = sample.iter().filter(|byte| !byte.is_ascii_whitespace());
    let first: Vec<u8> = marks.by_ref().take(3).copied().collect();
    matches!(first[..], [b'{', b'"', ..] | [b'{', b'}', b'{'] | [b'[', b'{', b'"' | b'}'] | [b'[', b']'])
}

/// The members of an object in their order, each value as it is written.
pub type Object = Vec<(String, String)>;

/// Reads objects.
pub struct Objects<R> {
    input: R,
    name: String,
    line_number: u64,
    object_line: u64,
    place: Place,
    object_bytes_max: usize,
}

/// What was read last, outside of objects.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Top,
    ArrayStart,
    Element,
    Comma,
}

impl<R: BufRead> Objects<R> {
    /// A reader of `input`, which messages call `name`.
    pub fn new(input: R, name: &str, reading: &Reading) -> Self {
        let object_bytes_max = reading.record_bytes_max.unwrap_or(usize::MAX);
        Objects {
            input,
            name: name.to_string(),
            line_number: 1,
            object_line: 1,
            place: Place::Top,
            object_bytes_max,
        }
    }

    /// The line on which the last object began.
    pub fn line(&self) -> u64 {
        self.object_line
    }

    /// The next object, or `None` at the end.
    ///
    /// # Errors
    /// The input fails, or is not JSON of this form; a key is there twice.
    pub fn next_object(&mut self) -> Result<Option<Object>> {
        loop {
            let byte = self.next_byte()?;
            self.object_line = self.line_number;
            self.place = match (byte, self.place) {
                (None, Place::Top) => return Ok(None),
                (None, _) => return Err(self.broken("the array has no end")),
                (Some(byte), place) if byte.is_ascii_whitespace() => place,
                (Some(b'['), Place::Top) => Place::ArrayStart,
                (Some(b']'), Place::ArrayStart | Place::Element) => Place::Top,
                (Some(b','), Place::Element) => Place::Comma,
                (Some(b'{'), Place::Top) => return self.object().map(Some),
                (Some(b'{'), Place::ArrayStart | Place::Comma) => {
                    self.place = Place::Element;
                    return self.object().map(Some);
                }
                (Some(_), Place::Element) => {
                    return Err(self.broken("a comma or the end of the array must follow an object"));
                }
                (Some(_), _) => return Err(self.broken("each row must be an object, as {\"id\": 1}")),
            };
        }
    }

    /// After its opening brace.
    fn object(&mut self) -> Result<Object> {
        let (mut bytes, mut depth, mut key_count) = (vec![b'{'], 1u64, 0);
        let (mut is_in_string, mut is_escaped) = (false, false);
        while depth > 0 {
            let byte = self.next_byte()?.ok_or_else(|| self.broken("an object has no end"))?;
            bytes.push(byte);
            if bytes.len() > self.object_bytes_max {
                let limit = self.object_bytes_max;
                return Err(
                    self.broken(&format!("an object is longer than maximum_object_size, {limit} bytes"))
                );
            }
            match byte {
                _ if is_escaped => is_escaped = false,
                b'"' => is_in_string = !is_in_string,
                b'\n' if is_in_string => return Err(self.broken("a string has no end")),
                _ if is_in_string => is_escaped = byte == b'\\',
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth -= 1,
                b':' if depth == 1 => key_count += 1,
                b'N' | b'y' => quote_non_finite(&mut bytes),
                _ => {}
            }
        }
        let members: BTreeMap<String, &RawValue> =
            serde_json::from_slice(&bytes).map_err(|error| self.broken(&format!("{error} of the object")))?;
        if members.len() != key_count {
            return Err(self.broken("an object has a key twice, and a row can keep only one of the values"));
        }
        let mut members: Vec<_> = members.into_iter().collect();
        // The values point into the text, so their addresses give the file's order.
        members.sort_by_key(|(_, value)| value.get().as_ptr());
        Ok(members.into_iter().map(|(key, value)| (key, value.get().to_string())).collect())
    }

    fn next_byte(&mut self) -> Result<Option<u8>> {
        let byte = match self.input.fill_buf() {
            Ok(ready) => ready.first().copied(),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(self.broken(&format!("the text is not {error}: say what it is with --encoding")));
            }
            Err(error) => {
                return Err(ReadError::Io(format!("{}, line {}", self.name, self.line_number), error));
            }
        };
        self.input.consume(usize::from(byte.is_some()));
        self.line_number += u64::from(byte == Some(b'\n'));
        Ok(byte)
    }

    /// The text that a column is given for a value; `None` is NULL.
    ///
    /// # Errors
    /// A string holds half of a surrogate pair.
    pub fn cell(&self, value: &str, column: &Column, null: Option<&str>) -> Result<Option<String>> {
        let type_name = column.type_name.to_ascii_lowercase();
        let text = match value.as_bytes().first() {
            Some(b'n') => return Ok(None),
            _ if matches!(type_name.as_str(), "json" | "jsonb") => Ok(value.to_string()),
            Some(b'"') => serde_json::from_str(value),
            Some(b'[') if type_name.ends_with(']') => array_text(value, 1),
            _ => Ok(value.to_string()),
        };
        let text = text.map_err(|error| self.broken(&format!("{error} of {}", column.name)))?;
        Ok((Some(text.as_str()) != null).then_some(text))
    }

    fn broken(&self, what: &str) -> ReadError {
        let message = format!("{}, line {}: {what}", self.name, self.object_line);
        let hint = "The file was read as JSON. --format csv says otherwise.";
        Error::new(SqlState::BAD_COPY_FILE_FORMAT, message).with_hint(hint).into()
    }
}

/// Numbers that JSON lacks. `to_json` writes them as strings.
const NON_FINITE: [&str; 3] = ["NaN", "-Infinity", "Infinity"];

/// Makes a string of such a number at the end of `bytes`: Python writes them bare.
fn quote_non_finite(bytes: &mut Vec<u8>) {
    if let Some(word) = NON_FINITE.iter().find(|word| bytes.ends_with(word.as_bytes())) {
        bytes.insert(bytes.len() - word.len(), b'"');
        bytes.push(b'"');
    }
}

/// No array has more, so a deeper list is an element.
const DIMENSION_COUNT_MAX: usize = 6;

fn array_text(list: &str, dimension: usize) -> serde_json::Result<String> {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    let item = |item: &&RawValue| match item.get().as_bytes().first() {
        Some(b'n') => Ok("NULL".to_string()),
        Some(b'[') if dimension < DIMENSION_COUNT_MAX => array_text(item.get(), dimension + 1),
        Some(b'"') => serde_json::from_str(item.get()).map(|text: String| quoted(&text)),
        _ => Ok(quoted(item.get())),
    };
    let items: Vec<&RawValue> = serde_json::from_str(list)?;
    Ok(format!("{{{}}}", items.iter().map(item).collect::<serde_json::Result<Vec<_>>>()?.join(",")))
}

/// What a first pass over all objects finds.
pub struct Survey {
    /// In the order in which they first come.
    pub keys: Vec<String>,
    /// The place of each in `keys`.
    pub places: BTreeMap<String, usize>,
    kinds: Vec<Kinds>,
}

struct Kinds {
    strings: Inference,
    others: Option<ColumnType>,
    is_nested: bool,
    has_non_finite: bool,
}

/// A table has no more, and a file that has is keyed by its data.
const KEY_COUNT_MAX: usize = 1600;

impl Survey {
    /// Reads objects to the end, or until `goes_on`, which is called before each, says no.
    ///
    /// # Errors
    /// As [`Objects::next_object`]; more keys than a table has columns.
    pub fn of(
        objects: &mut Objects<impl BufRead>,
        reading: &Reading,
        goes_on: &mut dyn FnMut() -> Result<bool>,
    ) -> Result<Survey> {
        let mut survey = Survey { keys: Vec::new(), places: BTreeMap::new(), kinds: Vec::new() };
        while goes_on()?
            && let Some(object) = objects.next_object()?
        {
            for (key, value) in object {
                let place = *survey.places.entry(key).or_insert_with_key(|key| {
                    survey.keys.push(key.clone());
                    survey.kinds.push(Kinds {
                        strings: Inference::new(1, reading.date_order, false),
                        others: None,
                        is_nested: false,
                        has_non_finite: false,
                    });
                    survey.keys.len() - 1
                });
                survey.kinds[place].observe(objects.line(), &value, reading.null.as_deref());
            }
            if survey.keys.len() > KEY_COUNT_MAX {
                return Err(
                    objects.broken(&format!("the objects have more than {KEY_COUNT_MAX} different keys"))
                );
            }
        }
        Ok(survey)
    }

    /// Whether a key has had no value but null.
    pub fn is_null(&self, place: usize) -> bool {
        let kinds = &self.kinds[place];
        kinds.strings.is_empty(0) && kinds.others.is_none() && !kinds.is_nested && !kinds.has_non_finite
    }

    /// New columns for the keys.
    pub fn target(&self) -> Target {
        let (names, mut notes) = super::columns::names_of(Some(self.keys.clone()), self.keys.len());
        let column = |(name, kinds): (String, &Kinds)| {
            let strings = (!kinds.strings.is_empty(0)).then(|| kinds.strings.types()[0]);
            let of = match (strings, kinds.others) {
                _ if kinds.is_nested => return Column::new(name, "jsonb"),
                (None, Some(of)) if kinds.has_non_finite => of.join(ColumnType::Double),
                _ if kinds.has_non_finite => ColumnType::Text,
                (None, Some(of)) if of != ColumnType::Text => of,
                (
                    Some(
                        of @ (ColumnType::Date
                        | ColumnType::Time
                        | ColumnType::Timestamp
                        | ColumnType::TimestampTz
                        | ColumnType::Uuid),
                    ),
                    None,
                ) => of,
                (_, None) => ColumnType::Text,
                (_, Some(_)) => {
                    notes.push(format!("column {name} is text because its values are of several kinds (--type says another type)"));
                    ColumnType::Text
                }
            };
            Column::new(name, of.sql_name())
        };
        let columns = names.into_iter().zip(&self.kinds).map(column).collect();
        Target { columns, notes }
    }
}

impl Kinds {
    fn observe(&mut self, line: u64, value: &str, null: Option<&str>) {
        match value.as_bytes().first() {
            Some(b'n') => {}
            Some(b'{' | b'[') => self.is_nested = true,
            Some(b'"') if NON_FINITE.contains(&value.trim_matches('"')) => self.has_non_finite = true,
            Some(b'"') => {
                let text: String = serde_json::from_str(value).unwrap_or_default();
                self.strings.observe(line, [Some(text.as_str()).filter(|&text| Some(text) != null)]);
            }
            _ if Some(value) == null => {}
            _ => {
                let of = if value == "-0" { ColumnType::Double } else { ColumnType::of(value) };
                self.others = Some(self.others.map_or(of, |known| known.join(of)));
            }
        }
    }
}
