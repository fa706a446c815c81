//! A value from its binary format. The bytes are a client's: what comes out is a value that the type's text input could have made.

use super::send::element_of;
use super::text_search::{receive_hstore, receive_query, receive_vector};
use super::{EPOCH_DAYS, EPOCH_MICROS, IPV4, IPV6, JSON_VERSION, Reader, range_flag, sign};
use crate::system::text_search;
use crate::system::type_of_oid;
use orrery_base::{Error, Result, SqlState};
use orrery_types::array::{ArrayValue, DIMENSION_COUNT_MAX, Dimension};
use orrery_types::catalog::Catalog;
use orrery_types::datum::{Datum, Interval};
use orrery_types::encodings::Charset;
use orrery_types::numeric::{Numeric, SCALE_MAX};
use orrery_types::parsing_size::parsing_bytes;
use orrery_types::record::{Field, RecordValue};
use orrery_types::text_backed::network::{Address, mac_text};
use orrery_types::text_backed::positions::{PgLsn, Snapshot, Tid};
use orrery_types::text_backed::ranges::{self, Bound, Range};
use orrery_types::text_backed::{Span, TextBacked, money, timetz};
use orrery_types::{SqlType, civil, text};
use std::borrow::Cow;

/// Rows and arrays within each other. Their texts double their quotes at each level.
const DEPTH_MAX: usize = 8;

/// Reads a value. Labels of enums and fields of rows are not held against their types: the binder reads those from their texts.
///
/// Errors: 22P03 and 08P01 for bytes that are no such value; 22001, 22003, 22008 for one that does not fit; 22021; 42804 for an array of
/// another type.
pub fn receive(bytes: &[u8], ty: SqlType, charset: Charset, catalog: &Catalog) -> Result<Datum> {
    Receiver { charset, catalog, depth: 0 }.whole(bytes, ty)
}

/// A client's text. Errors: 22021, 22P05.
pub fn receive_text(bytes: &[u8], charset: Charset) -> Result<Cow<'_, str>> {
    match charset {
        Charset::Utf8 => text::from_utf8(bytes).map(Cow::Borrowed),
        other => Ok(Cow::Owned(text::from_utf8(&other.decode(bytes)?)?.to_owned())),
    }
}

#[derive(Clone, Copy)]
struct Receiver<'a> {
    charset: Charset,
    catalog: &'a Catalog,
    depth: usize,
}

pub(super) fn require(holds: bool) -> Result<()> {
    match holds {
        true => Ok(()),
        false => Err(Error::new(SqlState::INVALID_BINARY_REPRESENTATION, "incorrect binary data format")),
    }
}

impl Receiver<'_> {
    fn whole(self, bytes: &[u8], ty: SqlType) -> Result<Datum> {
        let mut reader = Reader(bytes);
        let value = self.value(&mut reader, ty)?;
        require(reader.0.is_empty()).map(|()| value)
    }

    fn field(self, reader: &mut Reader<'_>, ty: SqlType) -> Result<Datum> {
        require(self.depth < DEPTH_MAX)?;
        let inner = Receiver { depth: self.depth + 1, ..self };
        reader.field()?.map_or(Ok(Datum::Null), |bytes| inner.whole(bytes, ty))
    }

    fn value(self, reader: &mut Reader<'_>, ty: SqlType) -> Result<Datum> {
        Ok(match ty {
            SqlType::Bool => Datum::Bool(reader.u8()? != 0),
            SqlType::Int2 => Datum::Int2(reader.u16()? as i16),
            SqlType::Int4 => Datum::Int4(reader.i32()?),
            SqlType::Int8 => Datum::Int8(reader.i64()?),
            SqlType::Reg(_) => Datum::Int8(reader.u32()?.into()),
            SqlType::Float4 => Datum::Float4(f32::from_be_bytes(reader.array()?)),
            SqlType::Float8 => Datum::Float8(f64::from_be_bytes(reader.array()?)),
            SqlType::Numeric => Datum::Numeric(numeric(reader)?),
            SqlType::Decimal { precision, scale } => {
                Datum::Numeric(numeric(reader)?.with_modifier(precision.into(), scale.into())?)
            }
            SqlType::Bytea => Datum::Bytea(reader.rest().into()),
            SqlType::Vector(kind, dimensions) => {
                kind.fit(&super::vectors::receive(reader, kind)?, dimensions)?
            }
            SqlType::Uuid => Datum::Uuid(reader.array()?),
            SqlType::Date => Datum::Date(date(reader.i32()?)?),
            SqlType::Time => Datum::Time(time(reader.i64()?)?),
            SqlType::Timestamp => Datum::Timestamp(timestamp(reader.i64()?)?),
            SqlType::Timestamptz => Datum::Timestamptz(timestamp(reader.i64()?)?),
            SqlType::Interval => Datum::Interval(Interval {
                micros: reader.i64()?,
                days: reader.i32()?,
                months: reader.i32()?,
            }),
            SqlType::Typmod(typmod) => typmod.fit(&self.value(reader, typmod.layout())?)?,
            SqlType::Jsonb => text::parse(&self.versioned_text(reader)?, ty)?,
            SqlType::QuotedChar => match reader.array()? {
                [0] => Datum::Text("".into()),
                byte => text::parse(text::from_utf8(&byte)?, ty)?,
            },
            SqlType::Enum(_) => Datum::Text(receive_text(reader.rest(), self.charset)?.into()),
            SqlType::Unknown
            | SqlType::Text
            | SqlType::Varchar(_)
            | SqlType::Char(_)
            | SqlType::Name
            | SqlType::Json => text::parse(&receive_text(reader.rest(), self.charset)?, ty)?,
            SqlType::TextBacked(own) => text::parse(&self.text_of(reader, own)?, ty)?,
            SqlType::Array(_) => self.array(reader, element_of(ty).unwrap_or(SqlType::Text))?,
            SqlType::Record(_) => self.record(reader)?,
        })
    }

    fn versioned_text(self, reader: &mut Reader<'_>) -> Result<String> {
        require(reader.u8()? == JSON_VERSION)?;
        receive_text(reader.rest(), self.charset).map(Cow::into_owned)
    }

    fn array(self, reader: &mut Reader<'_>, element: SqlType) -> Result<Datum> {
        let (dimension_count, flags) = (reader.u32()? as usize, reader.u32()?);
        require(dimension_count <= DIMENSION_COUNT_MAX && flags <= 1)?;
        let sent = type_of_oid(self.catalog, reader.u32()?)?;
        if sent.base() != element.base() {
            let message = format!("binary data has array element type {sent} instead of expected {element}");
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message));
        }
        let travels_as = if matches!(sent, SqlType::Reg(_)) { sent } else { element };
        let (mut dimensions, mut count) = (Vec::new(), usize::from(dimension_count > 0));
        for _ in 0..dimension_count {
            let (length, lower) = (reader.i32()?, reader.i32()?);
            require(length >= 0 && lower.checked_add(length).is_some())?;
            count = count.saturating_mul(length as usize);
            dimensions.push(Dimension { length: length as u32, lower });
        }
        if count == 0 {
            dimensions.clear();
        }
        let items = (0..count).map(|_| self.field(reader, travels_as)).collect::<Result<_>>()?;
        Ok(Datum::Array(ArrayValue { element: element.base(), dimensions, items }.into()))
    }

    fn record(self, reader: &mut Reader<'_>) -> Result<Datum> {
        let mut fields = Vec::new();
        for number in 1..=reader.u32()? {
            let ty = type_of_oid(self.catalog, reader.u32()?)?;
            fields.push(Field { name: format!("f{number}").into(), ty, value: self.field(reader, ty)? });
        }
        Ok(Datum::Record(RecordValue { fields }.into()))
    }

    fn text_of(self, reader: &mut Reader<'_>, ty: TextBacked) -> Result<String> {
        Ok(match ty {
            TextBacked::JsonPath | TextBacked::Ltree | TextBacked::Lquery | TextBacked::Ltxtquery => {
                self.versioned_text(reader)?
            }
            TextBacked::Bit(_) | TextBacked::Varbit(_) => {
                let count = reader.u32()? as usize;
                let bytes = reader.bytes(count.div_ceil(8))?;
                (0..count).map(|at| char::from(b'0' + (bytes[at / 8] >> (7 - at % 8) & 1))).collect()
            }
            TextBacked::Timetz(_) => {
                let (micros, west) = (time(reader.i64()?)?, reader.i32()?);
                require(west.unsigned_abs() < 16 * 3600)?;
                timetz::shown(micros, -west)
            }
            TextBacked::Tsvector => receive_vector(reader, self.charset)?,
            TextBacked::Tsquery => receive_query(reader, self.charset)?,
            TextBacked::Hstore => receive_hstore(reader, self.charset)?,
            TextBacked::Citext
            | TextBacked::Refcursor
            | TextBacked::Void
            | TextBacked::Cstring
            | TextBacked::QueryInt
            | TextBacked::Xml => receive_text(reader.rest(), self.charset)?.into_owned(),
            TextBacked::Regconfig | TextBacked::Regdictionary => {
                text_search::find(self.catalog, ty, &reader.u32()?.to_string())?.name
            }
            TextBacked::Point
            | TextBacked::Box
            | TextBacked::Circle
            | TextBacked::Polygon
            | TextBacked::Cube => super::geometry::receive(reader, ty)?,
            TextBacked::Tid => Tid { block: reader.u32()?, offset: reader.u16()? }.to_string(),
            TextBacked::PgLsn => PgLsn(reader.u64()?).to_string(),
            TextBacked::PgSnapshot | TextBacked::TxidSnapshot => {
                let count = reader.u32()?;
                Snapshot {
                    xmin: reader.u64()?,
                    xmax: reader.u64()?,
                    in_progress: (0..count).map(|_| reader.u64()).collect::<Result<_>>()?,
                }
                .to_string()
            }
            TextBacked::Money => money::shown(reader.i64()?),
            TextBacked::Inet | TextBacked::Cidr => {
                let [family, prefix, _is_network, length] = reader.array()?;
                require(matches!((family, length), (IPV4, 4) | (IPV6, 16)) && prefix <= length * 8)?;
                let bits = number(reader.bytes(length.into())?);
                Address { is_six: family == IPV6, bits, prefix }.text(true)
            }
            TextBacked::Macaddr => mac_text(number(reader.bytes(6)?) as u64),
            TextBacked::Range(span) => ranges::text(&self.range(reader, span)?, None),
            TextBacked::Multirange(span) => {
                let count = reader.u32()?;
                let one = |_| self.range(&mut Reader(reader.field()?.unwrap_or_default()), span);
                ranges::text_of_many(&ranges::joined((0..count).map(one).collect::<Result<_>>()?), None)
            }
        })
    }

    fn range(self, reader: &mut Reader<'_>, span: Span) -> Result<Range> {
        let flags = reader.u8()?;
        if flags & range_flag::EMPTY != 0 {
            return Ok(None);
        }
        let mut bound = |side: usize| -> Result<Bound> {
            let is_bounded = flags & range_flag::UNBOUNDED[side] == 0;
            let value = is_bounded.then(|| self.field(reader, span.element())).transpose()?;
            require(value != Some(Datum::Null))?;
            Ok(Bound { value, inclusive: is_bounded && flags & range_flag::INCLUSIVE[side] != 0 })
        };
        ranges::range(bound(0)?, bound(1)?, span)
    }
}

fn number(bytes: &[u8]) -> u128 {
    bytes.iter().fold(0, |number, &byte| number << 8 | u128::from(byte))
}

fn date(days: i32) -> Result<i32> {
    if matches!(days, i32::MIN | i32::MAX) {
        return Ok(days);
    }
    days.checked_add(EPOCH_DAYS).filter(|&it| civil::is_date(it.into())).ok_or_else(civil::date_out_of_range)
}

fn timestamp(micros: i64) -> Result<i64> {
    if matches!(micros, i64::MIN | i64::MAX) {
        return Ok(micros);
    }
    let since_1970 = micros.checked_add(EPOCH_MICROS).filter(|&it| civil::is_timestamp(it.into()));
    since_1970.ok_or_else(civil::timestamp_out_of_range)
}

fn time(micros: i64) -> Result<i64> {
    match (0..=civil::DAY).contains(&micros) {
        true => Ok(micros),
        false => Err(Error::new(SqlState::DATETIME_FIELD_OVERFLOW, "time out of range")),
    }
}

fn numeric(reader: &mut Reader<'_>) -> Result<Numeric> {
    let (count, weight, sign, scale) = (reader.u16()?, reader.u16()? as i16, reader.u16()?, reader.u16()?);
    let mut digits = match sign {
        sign::NAN => return Ok(Numeric::NaN),
        sign::INFINITY => return Ok(Numeric::PositiveInfinity),
        sign::MINUS_INFINITY => return Ok(Numeric::NegativeInfinity),
        sign::NEGATIVE => String::from("-0"),
        other => require(other == sign::POSITIVE).map(|()| String::from("0"))?,
    };
    require(u32::from(scale) <= SCALE_MAX)?;
    let groups = (0..count).map(|_| reader.u16()).collect::<Result<Vec<_>>>()?;
    require(groups.iter().all(|&group| group < 10_000))?;
    // The decimal digit of this power of ten.
    let digit = |power: i32| {
        let place = usize::try_from(i32::from(weight) - power.div_euclid(4)).ok();
        let group = place.and_then(|place| groups.get(place)).copied().unwrap_or(0);
        char::from(b'0' + (group / 10_u16.pow(power.rem_euclid(4) as u32) % 10) as u8)
    };
    digits.extend((0..4 * (i32::from(weight) + 1)).rev().map(digit));
    digits.push('.');
    digits.extend((-i32::from(scale)..0).rev().map(digit));
    match text::parse(&digits, SqlType::Numeric)? {
        Datum::Numeric(value) => Ok(value),
        _ => Err(Error::internal("a numeric was read as another type")),
    }
}

/// About how much memory [`receive`] takes, beside a few copies of the bytes.
pub fn receiving_bytes(sent: &[u8], ty: SqlType) -> usize {
    use TextBacked::{Hstore, Multirange, Tsquery, Tsvector};
    match ty {
        SqlType::Array(element) => element_count(sent)
            .saturating_mul(size_of::<Datum>())
            .saturating_add(receiving_bytes(sent, element.ty())),
        // Their parts may be as short as a length.
        SqlType::TextBacked(Multirange(_) | Hstore | Tsvector | Tsquery) => {
            (sent.len() / size_of::<u32>()).saturating_mul(size_of::<Datum>())
        }
        // The other types that have parts are sent as text.
        _ => parsing_bytes(sent, ty),
    }
}

/// An array's header has the number of dimensions, flags and a type, and then the length and the lower bound of each dimension.
fn element_count(sent: &[u8]) -> usize {
    let mut words = sent.as_chunks().0.iter().map(|word| u32::from_be_bytes(*word) as usize);
    let dimension_count = words.next().unwrap_or(0);
    // Each element has a length of its own, so a header that claims more is malformed, which decoding reports.
    words
        .skip(2)
        .step_by(2)
        .take(dimension_count)
        .fold(1, usize::saturating_mul)
        .min(sent.len() / size_of::<u32>())
}
