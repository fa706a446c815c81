//! Remote write 1.0: a `WriteRequest` in Protocol Buffers. It is read in place with the codecs of `prost`, so the limits hold before anything is allocated.

use crate::table::{Role, TableRows, series_id};
use crate::{BYTES_MAX, Skipped, at_most, malformed, text};
use orrery_base::{Error, Result};
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::{SqlType, json};
use prost::encoding::{WireType, decode_key, decode_varint};
use std::collections::BTreeMap;

const LABEL_COUNT_MAX: usize = 1000;
/// Each row repeats the labels of its series.
const LABEL_BYTES_MAX: usize = 4 * BYTES_MAX;
/// The NaN by which Prometheus says that a series has ended.
const STALE_MARKER: u64 = 0x7ff0_0000_0000_0002;
const NAME_LABEL: &str = "__name__";

pub(crate) fn parse(
    bytes: &[u8],
    catalog: &Catalog,
    value_count_max: usize,
) -> Result<(Vec<TableRows>, Skipped)> {
    let mut table = TableRows::new(catalog, "prometheus", "name, _series, time", false)?;
    let name_column = table.column(catalog, "name", SqlType::Text, Role::Tag)?;
    let labels_column = table.column(catalog, "labels", SqlType::Jsonb, Role::Tag)?;
    let value_column = table.column(catalog, "value", SqlType::Float8, Role::Field)?;
    let (mut request, mut sample_count, mut label_bytes) = (Message(bytes), 0, 0);
    // Prometheus repeats the labels for each sample.
    let (mut known, mut skipped) = (BTreeMap::new(), Skipped::default());
    while let Some(field) = request.field()? {
        // The other field is metadata, which Prometheus sends unasked.
        let (1, Value::Bytes(bytes)) = field else { continue };
        let start = through_labels(bytes)?;
        at_most(known.len() + usize::from(!known.contains_key(start)), value_count_max, "series")?;
        let series =
            known.entry(start).or_insert_with(|| add_series(&mut table, (name_column, labels_column), start));
        let mut message = Message(bytes);
        while let Some(field) = message.field()? {
            skipped.exemplar_count += usize::from(matches!(field, (3, _)));
            skipped.histogram_count += usize::from(matches!(field, (4, _)));
            let (2, Value::Bytes(bytes)) = field else { continue };
            let (value, millis) = sample(Message(bytes))?;
            sample_count += 1;
            at_most(sample_count, value_count_max, "samples")?;
            let mark = table.mark();
            let added = series.clone().and_then(|(series, row_bytes)| {
                label_bytes += row_bytes;
                at_most(label_bytes, LABEL_BYTES_MAX, "bytes of labels over all samples")?;
                if value != STALE_MARKER {
                    table.add_value(value_column, Datum::Float8(f64::from_bits(value)));
                }
                table.end_point(series, millis.saturating_mul(1000), 0)
            });
            if let Err(error) = added {
                table.roll_back(mark);
                skipped.reject(1, error)?;
            }
        }
    }
    Ok((vec![table], skipped))
}

/// A series' message up to the end of its last label.
fn through_labels(bytes: &[u8]) -> Result<&[u8]> {
    let (mut message, mut end) = (Message(bytes), 0);
    while let Some((number, _)) = message.field()? {
        if number == 1 {
            end = bytes.len() - message.0.len();
        }
    }
    Ok(&bytes[..end])
}

/// Returns its number, and the size of its labels.
fn add_series(
    table: &mut TableRows,
    (name_column, labels_column): (usize, usize),
    bytes: &[u8],
) -> Result<(usize, usize)> {
    let mut labels = labels(Message(bytes))?;
    let id = series_id(&mut labels)?;
    let name = labels.iter().position(|it| it.0 == NAME_LABEL);
    let name = labels.remove(name.ok_or_else(|| malformed("a series has no label __name__"))?).1;
    let object = json_object(&labels);
    let tags = vec![
        (name_column, Datum::Text(name.into())),
        (labels_column, orrery_types::text::parse(&object, SqlType::Jsonb)?),
    ];
    Ok((table.add_series(id, tags), name.len() + object.len()))
}

/// A label with an empty value is the same as none.
fn labels(mut series: Message<'_>) -> Result<Vec<(&str, &str)>> {
    let mut labels = Vec::new();
    while let Some(field) = series.field()? {
        let (1, Value::Bytes(bytes)) = field else { continue };
        let (mut label, mut name, mut value) = (Message(bytes), "", "");
        while let Some(field) = label.field()? {
            match field {
                (1, Value::Bytes(bytes)) => name = text(bytes)?,
                (2, Value::Bytes(bytes)) => value = text(bytes)?,
                _ => {}
            }
        }
        labels.extend((!value.is_empty()).then_some((name, value)));
        // A smaller request would not help, so this is the series' error.
        if labels.len() > LABEL_COUNT_MAX {
            return Err(malformed(format!("a series has more than {LABEL_COUNT_MAX} labels")));
        }
    }
    Ok(labels)
}

/// The bits of its value, and its time.
fn sample(mut sample: Message<'_>) -> Result<(u64, i64)> {
    let (mut value, mut millis) = (0, 0);
    while let Some(field) = sample.field()? {
        match field {
            (1, Value::Fixed64(bits)) => value = bits,
            (2, Value::Varint(number)) => millis = number as i64,
            (1 | 2, _) => return Err(damaged()),
            _ => {}
        }
    }
    Ok((value, millis))
}

fn json_object(labels: &[(&str, &str)]) -> String {
    let mut object = "{".to_owned();
    for (index, (name, value)) in labels.iter().enumerate() {
        object.push_str(if index > 0 { "," } else { "" });
        json::quote(&mut object, name);
        object.push(':');
        json::quote(&mut object, value);
    }
    object + "}"
}

/// The unread part of a message.
struct Message<'a>(&'a [u8]);

enum Value<'a> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'a [u8]),
    Fixed32,
}

impl<'a> Message<'a> {
    /// The next field's number and value.
    fn field(&mut self) -> Result<Option<(u32, Value<'a>)>> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let (number, kind) = decode_key(&mut self.0).map_err(|_| damaged())?;
        let value = match kind {
            WireType::Varint => Value::Varint(self.varint()?),
            WireType::SixtyFourBit => {
                Value::Fixed64(u64::from_le_bytes(self.take(8)?.try_into().expect("eight bytes")))
            }
            WireType::LengthDelimited => Value::Bytes(self.varint().and_then(|length| self.take(length))?),
            WireType::ThirtyTwoBit => self.take(4).map(|_| Value::Fixed32)?,
            WireType::StartGroup | WireType::EndGroup => return Err(damaged()),
        };
        Ok(Some((number, value)))
    }

    fn varint(&mut self) -> Result<u64> {
        decode_varint(&mut self.0).map_err(|_| damaged())
    }

    fn take(&mut self, count: u64) -> Result<&'a [u8]> {
        usize::try_from(count).ok().and_then(|it| self.0.split_off(..it)).ok_or_else(damaged)
    }
}

fn damaged() -> Error {
    malformed("the body is not a WriteRequest in Protocol Buffers")
}
