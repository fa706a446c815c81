//! OK packets, column definitions, and rows in the text and the binary format.

use crate::dialect::Dialect;
use crate::login::UTF8;
use crate::packet::{Output, put_length, put_string};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Field;
use orrery_types::SqlType;
use orrery_types::civil::{civil_from_days, split_timestamp};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};

pub(crate) const IN_TRANSACTION: u16 = 1;
pub(crate) const AUTOCOMMIT: u16 = 2;
pub(crate) const MORE_RESULTS: u16 = 8;

/// The numbers of MySQL's types.
pub(crate) mod types {
    pub(crate) const OLD_DECIMAL: u8 = 0;
    pub(crate) const TINY: u8 = 1;
    pub(crate) const SHORT: u8 = 2;
    pub(crate) const LONG: u8 = 3;
    pub(crate) const FLOAT: u8 = 4;
    pub(crate) const DOUBLE: u8 = 5;
    pub(crate) const NULL: u8 = 6;
    pub(crate) const TIMESTAMP: u8 = 7;
    pub(crate) const LONG_LONG: u8 = 8;
    pub(crate) const INT24: u8 = 9;
    pub(crate) const DATE: u8 = 10;
    pub(crate) const TIME: u8 = 11;
    pub(crate) const DATETIME: u8 = 12;
    pub(crate) const YEAR: u8 = 13;
    pub(crate) const VARCHAR: u8 = 15;
    pub(crate) const JSON: u8 = 245;
    pub(crate) const DECIMAL: u8 = 246;
    pub(crate) const BLOB: u8 = 252;
    pub(crate) const VAR_STRING: u8 = 253;
    pub(crate) const STRING: u8 = 254;
}

/// The engine has no empty names, and MySQL gives one to `SELECT ''`.
pub(crate) const EMPTY_NAME: &str = "\u{1}";
const BINARY_COLLATION: u8 = 63;
const BINARY_FLAG: u8 = 128;
/// In place of the digits after the point.
const NOT_FIXED: u8 = 31;
const NULL_MARKER: u8 = 0xfb;

impl Output {
    pub(crate) fn ok(&mut self, row_count: u64, insert_id: u64, status: u16, warning_count: u16) {
        self.packet(|out| {
            out.push(0);
            put_length(out, row_count);
            put_length(out, insert_id);
            out.extend(status.to_le_bytes());
            out.extend(warning_count.to_le_bytes());
        });
    }

    pub(crate) fn eof(&mut self, status: u16, warning_count: u16) {
        self.packet(|out| {
            out.push(0xfe);
            out.extend(warning_count.to_le_bytes());
            out.extend(status.to_le_bytes());
        });
    }

    /// What precedes the rows of a result. Errors: 0A000 without columns, since a count of zero reads as an OK packet.
    pub(crate) fn begin_rows(&mut self, fields: &[Field], status: u16) -> Result<()> {
        if fields.is_empty() {
            return Err(Error::unsupported("a result without columns"));
        }
        self.packet(|out| put_length(out, fields.len() as u64));
        self.columns(fields, status);
        Ok(())
    }

    pub(crate) fn columns(&mut self, fields: &[Field], status: u16) {
        for field in fields {
            self.packet(|out| put_column(out, field));
        }
        if !fields.is_empty() {
            self.eof(status, 0);
        }
    }
}

pub(crate) fn put_column(out: &mut Vec<u8>, field: &Field) {
    let (ty, length, decimals): (u8, u32, u8) = match field.ty {
        SqlType::Bool => (types::TINY, 1, 0),
        SqlType::Int2 => (types::SHORT, 6, 0),
        SqlType::Int4 => (types::LONG, 11, 0),
        SqlType::Int8 | SqlType::Reg(_) => (types::LONG_LONG, 20, 0),
        SqlType::Float4 => (types::FLOAT, 12, NOT_FIXED),
        SqlType::Float8 => (types::DOUBLE, 22, NOT_FIXED),
        SqlType::Numeric => (types::DECIMAL, 67, 30),
        SqlType::Decimal { precision, scale } => (types::DECIMAL, u32::from(precision) + 2, scale),
        SqlType::Date => (types::DATE, 10, 0),
        SqlType::Time => (types::TIME, 17, 6),
        SqlType::Timestamp => (types::DATETIME, 26, 6),
        SqlType::Timestamptz => (types::TIMESTAMP, 26, 6),
        SqlType::Json | SqlType::Jsonb => (types::JSON, u32::MAX, 0),
        SqlType::Bytea => (types::BLOB, u32::MAX, 0),
        SqlType::Char(Some(length)) => (types::STRING, length.saturating_mul(4), 0),
        SqlType::Varchar(Some(length)) => (types::VAR_STRING, length.saturating_mul(4), 0),
        _ => (types::VAR_STRING, 4 * 0xffff, 0),
    };
    let is_text = matches!(ty, types::STRING | types::VAR_STRING | types::JSON);
    // The catalog; no schema, table or original table.
    out.extend(b"\x03def\0\0\0");
    put_string(out, if field.name == EMPTY_NAME { b"" } else { field.name.as_bytes() });
    // No original name; the length of what follows.
    out.extend([0, 12, if is_text { UTF8 } else { BINARY_COLLATION }, 0]);
    out.extend(length.to_le_bytes());
    out.extend([ty, if is_text { 0 } else { BINARY_FLAG }, 0, decimals, 0, 0]);
}

/// Encodes the rows of one result.
pub(crate) struct RowWriter {
    is_binary: bool,
    dialect: Dialect,
    format: FormatSettings,
    scratch: String,
}

impl RowWriter {
    pub(crate) fn new(is_binary: bool, dialect: Dialect, session: FormatSettings) -> Self {
        // Clients parse dates, so `DateStyle` must not apply.
        let format = FormatSettings { zone: session.zone, ..FormatSettings::default() };
        RowWriter { is_binary, dialect, format, scratch: String::new() }
    }

    /// Errors: 22008 for a date that MySQL's clients cannot hold. Nothing is written then.
    pub(crate) fn row(
        &mut self,
        output: &mut Output,
        fields: &[Field],
        value: impl Fn(usize) -> Result<Datum>,
    ) -> Result<()> {
        let start = output.position();
        let written = output.packet(|out| {
            // A binary row has a zero, and then a bitmap of NULLs that starts at its third bit.
            let bitmap = out.len() + 1;
            if self.is_binary {
                out.resize(bitmap + (fields.len() + 2).div_ceil(8), 0);
            }
            for (index, field) in fields.iter().enumerate() {
                match value(index)? {
                    Datum::Null if self.is_binary => out[bitmap + (index + 2) / 8] |= 1 << ((index + 2) % 8),
                    Datum::Null => out.push(NULL_MARKER),
                    value => self.value(out, &value, field.ty)?,
                }
            }
            Ok(())
        });
        written.inspect_err(|_| output.rewind(start))
    }

    fn value(&mut self, out: &mut Vec<u8>, value: &Datum, ty: SqlType) -> Result<()> {
        match (value, self.is_binary) {
            (Datum::Text(text), _) if matches!(ty, SqlType::Char(_)) => {
                put_string(out, text::unpadded(text).as_bytes())
            }
            (Datum::Bytea(bytes), _) if ty == SqlType::Bytea => put_string(out, bytes),
            (Datum::Timestamptz(micros), _) => {
                self.value(out, &Datum::Timestamp(self.format.zone.to_local(*micros)?), SqlType::Timestamp)?
            }
            (Datum::Bool(value), false) => out.extend([1, b'0' + u8::from(*value)]),
            (Datum::Bool(value), true) => out.push(u8::from(*value)),
            (Datum::Int2(value), true) => out.extend(value.to_le_bytes()),
            (Datum::Int4(value), true) => out.extend(value.to_le_bytes()),
            (Datum::Int8(value), true) => out.extend(value.to_le_bytes()),
            (Datum::Float4(value), true) => out.extend(value.to_le_bytes()),
            (Datum::Float4(value), false) if self.dialect == Dialect::Mysql => {
                // MySQL prints six digits of a FLOAT.
                let shown = format!("{value:.5e}").parse().unwrap_or(f64::from(*value));
                self.value(out, &Datum::Float8(shown), SqlType::Float8)?
            }
            (Datum::Float8(value), true) => out.extend(value.to_le_bytes()),
            (Datum::Date(days), true) => put_string(out, &date((*days).into())?),
            (Datum::Timestamp(micros), true) => {
                let (days, micros) = split_timestamp(*micros);
                put_string(out, &[&date(days)?[..], &time_of_day(micros)[..]].concat());
            }
            // Not negative, and of no days.
            (Datum::Time(micros), true) => put_string(out, &[&[0; 5][..], &time_of_day(*micros)].concat()),
            _ => {
                match value {
                    Datum::Date(days) => _ = date((*days).into())?,
                    Datum::Timestamp(micros) => _ = date(split_timestamp(*micros).0)?,
                    _ => {}
                }
                self.scratch.clear();
                text::format_into(&mut self.scratch, value, ty, self.format);
                put_string(out, self.scratch.as_bytes());
            }
        }
        Ok(())
    }
}

fn date(days: i64) -> Result<[u8; 4]> {
    let civil = civil_from_days(days);
    if !(1..=9999).contains(&civil.year) {
        let error = Error::new(SqlState::DATETIME_FIELD_OVERFLOW, "MySQL's dates have the years 1 to 9999");
        return Err(error.with_hint("Cast the value to text."));
    }
    Ok([civil.year as u8, (civil.year >> 8) as u8, civil.month as u8, civil.day as u8])
}

/// Whole seconds have no fraction.
fn time_of_day(micros: i64) -> Vec<u8> {
    let (seconds, [a, b, c, d]) = (micros / 1_000_000, ((micros % 1_000_000) as u32).to_le_bytes());
    [(seconds / 3600) as u8, (seconds / 60 % 60) as u8, (seconds % 60) as u8, a, b, c, d]
        [..if micros % 1_000_000 == 0 { 3 } else { 7 }]
        .to_vec()
}
