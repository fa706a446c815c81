//! A value to its binary format.

use super::text_search::{send_hstore, send_query, send_vector};
use super::{EPOCH_DAYS, EPOCH_MICROS, IPV4, IPV6, JSON_VERSION, range_flag, sign};
use crate::system::text_search;
use crate::system::{declared_oid, type_oid};
use orrery_types::catalog::Catalog;
use orrery_types::record::RecordValue;
use orrery_types::text_backed::positions::{PgLsn, Snapshot, Tid};

use orrery_base::{Error, Result, SqlState};
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::encodings::Charset;
use orrery_types::numeric::Numeric;
use orrery_types::text::{self, FormatSettings};
use orrery_types::text_backed::network::Address;
use orrery_types::text_backed::ranges::{self, Range};
use orrery_types::text_backed::{Span, TextBacked, money, timetz, xml};
use orrery_types::{Element, Reg, SqlType};

/// Appends a value after its length, or -1 for NULL. Errors: those of [`send`]; 54000.
pub fn send_field(
    out: &mut Vec<u8>,
    value: &Datum,
    ty: SqlType,
    charset: Charset,
    catalog: Option<&Catalog>,
) -> Result<()> {
    if value.is_null() {
        out.extend((-1_i32).to_be_bytes());
        return Ok(());
    }
    with_length(out, |out| send(out, value, ty, charset, catalog))
}

/// Appends a value's bytes. Without a catalog, fields of rows go as their base types. Errors: 22P05 for a character that the encoding lacks.
pub fn send(
    out: &mut Vec<u8>,
    value: &Datum,
    ty: SqlType,
    charset: Charset,
    catalog: Option<&Catalog>,
) -> Result<()> {
    match (value, ty) {
        (Datum::Null, _) => {}
        (Datum::Bool(value), _) => out.push(u8::from(*value)),
        (Datum::Int2(value), _) => out.extend(value.to_be_bytes()),
        (Datum::Int4(value), _) => out.extend(value.to_be_bytes()),
        (Datum::Int8(value), SqlType::Reg(_)) => out.extend((text::oid(*value)? as u32).to_be_bytes()),
        (Datum::Int8(value) | Datum::Time(value), _) => out.extend(value.to_be_bytes()),
        (Datum::Float4(value), _) => out.extend(value.to_be_bytes()),
        (Datum::Float8(value), _) => out.extend(value.to_be_bytes()),
        (Datum::Numeric(value), _) => numeric(out, value),
        (Datum::Text(text), SqlType::TextBacked(own)) => text_backed(out, text, own, charset, catalog)?,
        (Datum::Text(text), SqlType::QuotedChar) => out.push(text.bytes().next().unwrap_or(0)),
        (Datum::Text(text), _) => out.extend_from_slice(&charset.encode(text)?),
        (Datum::Jsonb(text), _) => {
            out.push(JSON_VERSION);
            out.extend_from_slice(&charset.encode(text)?);
        }
        (Datum::Bytea(bytes), SqlType::Vector(kind, _)) => kind.send(bytes, out),
        (Datum::Bytea(bytes), _) => out.extend_from_slice(bytes),
        (Datum::Uuid(bytes), _) => out.extend(bytes),
        (Datum::Date(days @ (i32::MIN | i32::MAX)), _) => out.extend(days.to_be_bytes()),
        (Datum::Date(days), _) => out.extend((days - EPOCH_DAYS).to_be_bytes()),
        (Datum::Timestamp(micros) | Datum::Timestamptz(micros), _) => {
            let is_infinite = matches!(*micros, i64::MIN | i64::MAX);
            out.extend(if is_infinite { *micros } else { micros - EPOCH_MICROS }.to_be_bytes());
        }
        (Datum::Interval(interval), _) => {
            out.extend(interval.micros.to_be_bytes());
            out.extend(interval.days.to_be_bytes());
            out.extend(interval.months.to_be_bytes());
        }
        (Datum::Array(value), _) => {
            array(out, value, element_of(ty).unwrap_or(value.element), charset, catalog)?
        }
        (Datum::Record(value), _) => record(out, value, ty, charset, catalog)?,
    }
    Ok(())
}

/// The type that an array's elements travel as.
pub(super) fn element_of(ty: SqlType) -> Option<SqlType> {
    match ty {
        SqlType::Array(Element::OID_VECTOR | Element::OID) => Some(SqlType::Reg(Reg::Oid)),
        _ => ty.element().filter(|it| *it != SqlType::Unknown),
    }
}

fn with_length(out: &mut Vec<u8>, body: impl FnOnce(&mut Vec<u8>) -> Result<()>) -> Result<()> {
    let start = out.len();
    out.extend([0; 4]);
    body(out)?;
    let length = i32::try_from(out.len() - start - 4)
        .map_err(|_| Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "a value is too long to be sent"))?;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

/// How many digits of base 10,000, the power of the first, the sign, the scale; then the digits.
fn numeric(out: &mut Vec<u8>, value: &Numeric) {
    let sign = match value {
        Numeric::NaN => sign::NAN,
        Numeric::PositiveInfinity => sign::INFINITY,
        Numeric::NegativeInfinity => sign::MINUS_INFINITY,
        Numeric::Finite { .. } if value.signum() == Some(-1) => sign::NEGATIVE,
        Numeric::Finite { .. } => sign::POSITIVE,
    };
    let (digits, exponent) = value.key_digits();
    let padding = (-exponent).rem_euclid(4);
    let mut decimals = vec![0; padding as usize];
    decimals.extend(digits.bytes().map(|digit| u16::from(digit - b'0')));
    decimals.resize(decimals.len().next_multiple_of(4), 0);
    let weight = if digits.is_empty() { 0 } else { (exponent + padding) / 4 - 1 };
    let head = [(decimals.len() / 4) as u16, weight as u16, sign, value.scale()];
    let groups = decimals.chunks(4).map(|group| group.iter().fold(0, |sum, digit| sum * 10 + digit));
    out.extend(head.into_iter().chain(groups).flat_map(u16::to_be_bytes));
}

fn array(
    out: &mut Vec<u8>,
    array: &ArrayValue,
    element: SqlType,
    charset: Charset,
    catalog: Option<&Catalog>,
) -> Result<()> {
    let has_nulls = array.items.iter().any(Datum::is_null);
    let head = [array.dimensions.len() as u32, u32::from(has_nulls), type_oid(element) as u32];
    let bounds = array.dimensions.iter().flat_map(|it| [it.length, it.lower as u32]);
    out.extend(head.into_iter().chain(bounds).flat_map(u32::to_be_bytes));
    array.items.iter().try_for_each(|item| send_field(out, item, element, charset, catalog))
}

/// A value knows only the base types of its fields; drivers hold what they get against the declared ones.
fn record(
    out: &mut Vec<u8>,
    record: &RecordValue,
    ty: SqlType,
    charset: Charset,
    catalog: Option<&Catalog>,
) -> Result<()> {
    let declared = match (ty, catalog) {
        (SqlType::Record(id), Some(catalog)) => catalog.row_fields(id),
        _ => Vec::new(),
    };
    let tags = |ty: SqlType| (ty.base().tag(), ty.base().element().map(|it| it.tag()));
    out.extend((record.fields.len() as u32).to_be_bytes());
    for (place, field) in record.fields.iter().enumerate() {
        let (ty, domain) = match (declared.get(place), field.ty) {
            // The type may have been altered since the statement was described.
            (Some((_, ty, domain)), own) if tags(*ty) == tags(own) => (*ty, *domain),
            (_, SqlType::Unknown | SqlType::Enum(0)) => (SqlType::Text, None),
            (_, own) => (own, None),
        };
        out.extend(
            (catalog.map_or_else(|| type_oid(ty), |it| declared_oid(it, ty, domain)) as u32).to_be_bytes(),
        );
        send_field(out, &field.value, ty, charset, catalog)?;
    }
    Ok(())
}

fn text_backed(
    out: &mut Vec<u8>,
    text: &str,
    ty: TextBacked,
    charset: Charset,
    catalog: Option<&Catalog>,
) -> Result<()> {
    let damaged = || Error::corrupt(format!("a value of type {} is not in its normal form", ty.name()));
    match ty {
        TextBacked::JsonPath | TextBacked::Ltree | TextBacked::Lquery | TextBacked::Ltxtquery => {
            out.push(JSON_VERSION);
            out.extend_from_slice(&charset.encode(text)?);
        }
        TextBacked::Bit(_) | TextBacked::Varbit(_) => {
            out.extend((text.len() as u32).to_be_bytes());
            let byte = |bits: &[u8]| bits.iter().fold(0, |byte, bit| byte << 1 | bit & 1) << (8 - bits.len());
            out.extend(text.as_bytes().chunks(8).map::<u8, _>(byte));
        }
        TextBacked::Timetz(_) => {
            let (micros, east) = timetz::parts(text).ok_or_else(damaged)?;
            out.extend(micros.to_be_bytes());
            out.extend((-east).to_be_bytes());
        }
        TextBacked::Tsvector => send_vector(out, text, charset)?,
        TextBacked::Tsquery => send_query(out, text, charset)?,
        TextBacked::Hstore => send_hstore(out, text, charset)?,
        TextBacked::Citext
        | TextBacked::Refcursor
        | TextBacked::Void
        | TextBacked::Cstring
        | TextBacked::QueryInt => out.extend_from_slice(&charset.encode(text)?),
        TextBacked::Regconfig | TextBacked::Regdictionary => {
            let number = text_search::find(catalog.unwrap_or(&Catalog::default()), ty, text)?.number;
            out.extend((number as u32).to_be_bytes());
        }
        TextBacked::Point | TextBacked::Box | TextBacked::Circle | TextBacked::Polygon | TextBacked::Cube => {
            super::geometry::send(out, text, ty)?
        }
        TextBacked::Xml => out.extend_from_slice(&charset.encode(&xml::shown(text))?),
        TextBacked::Tid => out.extend(text.parse::<Tid>()?.to_be_bytes()),
        TextBacked::PgLsn => {
            let PgLsn(position) = text.parse()?;
            out.extend(position.to_be_bytes());
        }
        TextBacked::PgSnapshot | TextBacked::TxidSnapshot => {
            let Snapshot { xmin, xmax, in_progress } = text.parse()?;
            out.extend((in_progress.len() as u32).to_be_bytes());
            out.extend([xmin, xmax].into_iter().chain(in_progress).flat_map(u64::to_be_bytes));
        }
        TextBacked::Money => out.extend(money::cents(text).ok_or_else(damaged)?.to_be_bytes()),
        TextBacked::Inet | TextBacked::Cidr => {
            let address = Address::parse(text, false)?;
            let (family, length) = if address.is_six { (IPV6, 16) } else { (IPV4, 4) };
            out.extend([family, address.prefix, u8::from(ty == TextBacked::Cidr), length]);
            out.extend(&address.bits.to_be_bytes()[usize::from(16 - length)..]);
        }
        TextBacked::Macaddr => {
            let number = u64::from_str_radix(&text.replace(':', ""), 16).map_err(|_| damaged())?;
            out.extend(&number.to_be_bytes()[2..]);
        }
        TextBacked::Range(span) => range(out, &ranges::parse(text, span, FormatSettings::default())?, span)?,
        TextBacked::Multirange(span) => {
            let all = ranges::parse_many(text, span, FormatSettings::default())?;
            out.extend((all.len() as u32).to_be_bytes());
            all.iter().try_for_each(|one| with_length(out, |out| range(out, one, span)))?;
        }
    }
    Ok(())
}

fn range(out: &mut Vec<u8>, range: &Range, span: Span) -> Result<()> {
    let Some((lower, upper)) = range else {
        out.push(range_flag::EMPTY);
        return Ok(());
    };
    let flags = [lower, upper].into_iter().enumerate().map(|(side, bound)| match bound.value {
        None => range_flag::UNBOUNDED[side],
        Some(_) if bound.inclusive => range_flag::INCLUSIVE[side],
        Some(_) => 0,
    });
    out.push(flags.sum());
    let mut values = lower.value.iter().chain(&upper.value);
    values.try_for_each(|value| send_field(out, value, span.element(), Charset::Utf8, None))
}
