//! How SQL rows are stored in the store: the physical type of each SQL type, row values, primary keys and index entries.
//!
//! Invariants:
//! - ENC1: a row's value holds all of its columns, key columns too; nothing but covering index scans decodes a key.
//! - ENC2: equal SQL values have equal key bytes, whatever their display (1.1 and 1.10, 24 hours and 1 day, -0 and 0).
//! - ENC3: an index entry's key is its columns, followed, unless the index is unique and no column is NULL (or NULLs are equal in
//!   it), by the row's primary key. Its value is the primary key's bytes. [`entry_key`] alone makes such keys.

use crate::SqlType;
use crate::catalog::{Entries, Index, IndexColumn, Table};
use crate::civil::interval_key;
use crate::codec::{PhysicalType, RowLayout, RowView, RowWriter};
use crate::columns::{self, ColumnBuilder, Values};
use crate::datum::Datum;
use crate::json;
use crate::key::{KeyReader, KeyWriter};
use crate::text;
use crate::value_ref::ValueRef;
use orrery_base::SqlState;
use orrery_base::error::Subject;
use orrery_base::kv::RowRef;
use orrery_base::limits::KEY_BYTES_MAX;
use orrery_base::prefetch::Ahead;
use orrery_base::{Error, Result, TreeId};

/// How a SQL type is stored in a row.
pub fn physical_type(ty: SqlType) -> PhysicalType {
    match ty {
        SqlType::Bool => PhysicalType::Bool,
        SqlType::Int2 => PhysicalType::I16,
        SqlType::Int4 | SqlType::Date => PhysicalType::I32,
        SqlType::Int8 | SqlType::Reg(_) | SqlType::Timestamp | SqlType::Timestamptz | SqlType::Time => {
            PhysicalType::I64
        }
        SqlType::Float4 => PhysicalType::F32,
        SqlType::Float8 => PhysicalType::F64,
        SqlType::Decimal { .. } => PhysicalType::I128,
        SqlType::Uuid | SqlType::Interval => PhysicalType::Fixed16,
        SqlType::Numeric
        | SqlType::Text
        | SqlType::Varchar(_)
        | SqlType::Name
        | SqlType::QuotedChar
        | SqlType::Char(_)
        | SqlType::Json
        | SqlType::Jsonb
        | SqlType::Array(_)
        | SqlType::Record(_)
        | SqlType::Enum(_)
        | SqlType::TextBacked(_)
        | SqlType::Bytea
        | SqlType::Vector(..)
        | SqlType::Unknown => PhysicalType::Bytes,
        SqlType::Typmod(typmod) => physical_type(typmod.layout()),
    }
}

/// What every row begins with. Columns are only ever added at the end (a dropped one stays, hidden), and a change of a type
/// writes all rows anew: so the column count in a row tells which columns it has.
const ROW_VERSION: u16 = 1;

/// Rows that were written before columns were added.
#[derive(Clone, Debug)]
pub struct OldRows {
    types: Vec<SqlType>,
    missing: Vec<Datum>,
}

impl OldRows {
    /// Those of a table.
    pub fn of(table: &Table) -> Self {
        let missing = table.columns.iter().map(|column| column.missing.clone()).collect();
        OldRows { types: types(table), missing }
    }

    /// The row as it would be written now. Errors: XX001 when it never was a row of the table.
    pub fn upgrade(&self, layout: &RowLayout, row: &[u8]) -> Result<Vec<u8>> {
        if row.starts_with(&orrery_base::long_values::HEAD_MARKER) {
            return Err(Error::corrupt("a long value of a row is missing or damaged"));
        }
        let misfit =
            || Error::corrupt(format!("a row of {} bytes does not fit its table's columns", row.len()));
        let count = row.get(2..4).map(|bytes| usize::from(u16::from_le_bytes([bytes[0], bytes[1]])));
        let count = count.filter(|count| *count < self.types.len()).ok_or_else(misfit)?;
        let physical: Vec<_> = self.types[..count].iter().map(|ty| physical_type(*ty)).collect();
        let old = RowLayout::new(ROW_VERSION, &physical);
        if !old.fits(row) {
            return Err(misfit());
        }
        // Fields are copied and not decoded: the placeholder of a long value is no value of its type.
        let view = RowView::new(&old, row)?;
        let mut bytes = Vec::new();
        let mut writer = RowWriter::new(layout, &mut bytes);
        for column in (0..count.min(layout.column_count())).filter(|column| !view.is_null(*column)) {
            match physical[column].width() {
                Some(_) => writer.fixed(column, view.stored(column)?),
                None => writer.bytes(column, view.stored(column)?),
            }
        }
        for column in count..layout.column_count() {
            write_column(&mut writer, column, &self.missing[column], self.types[column])?;
        }
        writer.finish();
        Ok(bytes)
    }

    /// Decodes a whole row of the table, old or not. Errors: XX001.
    pub fn decode(&self, layout: &RowLayout, row: &[u8]) -> Result<Vec<Datum>> {
        if layout.fits(row) {
            return decode_row(layout, &self.types, row);
        }
        decode_row(layout, &self.types, &self.upgrade(layout, row)?)
    }
}

/// The layout of a table's rows.
pub fn layout(table: &Table) -> RowLayout {
    // Virtual columns at the end are left out, so that an index changes nothing about the rows.
    let count = table.columns.iter().rposition(|column| !column.is_virtual).map_or(0, |last| last + 1);
    let types: Vec<_> = table.columns[..count].iter().map(|column| physical_type(column.ty)).collect();
    RowLayout::new(ROW_VERSION, &types)
}

/// The types of a table's columns.
pub fn types(table: &Table) -> Vec<SqlType> {
    table.columns.iter().map(|column| column.ty).collect()
}

// ---- Single values.

/// Appends a value to a key.
pub fn push_key(key: &mut Vec<u8>, value: &Datum, ty: SqlType, descending: bool) -> Result<()> {
    let mut writer = KeyWriter::new(key);
    match value {
        Datum::Null => writer.null(descending),
        Datum::Bool(value) => writer.bool(*value, descending),
        Datum::Int2(value) => writer.i16(*value, descending),
        Datum::Int4(value) | Datum::Date(value) => writer.i32(*value, descending),
        Datum::Int8(value) | Datum::Timestamp(value) | Datum::Timestamptz(value) | Datum::Time(value) => {
            writer.i64(*value, descending)
        }
        Datum::Float4(value) => writer.f32(*value, descending),
        Datum::Float8(value) => writer.f64(*value, descending),
        Datum::Numeric(value) if matches!(ty, SqlType::Decimal { .. }) => {
            writer.i128(columns::decimal_of(value, ty)?, descending);
        }
        Datum::Numeric(value) => writer.numeric(value, descending),
        Datum::Text(value) if matches!(ty, SqlType::Char(_)) => {
            writer.bytes(text::unpadded(value).as_bytes(), descending);
        }
        Datum::Text(value) => match ty {
            SqlType::TextBacked(own) if own.is_keyed() => writer.bytes(&own.key(value), descending),
            _ => writer.bytes(value.as_bytes(), descending),
        },
        Datum::Jsonb(value) => writer.bytes(&json::key(value), descending),
        Datum::Array(value) => writer.bytes(&value.key(), descending),
        Datum::Record(value) => writer.bytes(&value.key(), descending),
        Datum::Bytea(value) if let SqlType::Vector(kind, _) = ty => {
            writer.bytes(&kind.key(value), descending)
        }
        Datum::Bytea(value) => writer.bytes(value, descending),
        Datum::Interval(value) => writer.i128(interval_key(*value), descending),
        Datum::Uuid(value) => writer.fixed(value, descending),
    }
    Ok(())
}

/// Writes a column of a row. Variable columns come in column order.
pub fn write_column(writer: &mut RowWriter<'_>, column: usize, value: &Datum, ty: SqlType) -> Result<()> {
    match value {
        Datum::Null => {}
        Datum::Bool(value) => writer.fixed(column, &[u8::from(*value)]),
        Datum::Int2(value) => writer.fixed(column, &value.to_le_bytes()),
        Datum::Int4(value) | Datum::Date(value) => writer.fixed(column, &value.to_le_bytes()),
        Datum::Int8(value) | Datum::Timestamp(value) | Datum::Timestamptz(value) | Datum::Time(value) => {
            writer.fixed(column, &value.to_le_bytes());
        }
        Datum::Float4(value) => writer.fixed(column, &value.to_le_bytes()),
        Datum::Float8(value) => writer.fixed(column, &value.to_le_bytes()),
        Datum::Numeric(value) if matches!(ty, SqlType::Decimal { .. }) => {
            writer.fixed(column, &columns::decimal_of(value, ty)?.to_le_bytes());
        }
        Datum::Numeric(value) => writer.bytes(column, &value.to_wide()),
        Datum::Text(value) | Datum::Jsonb(value) => writer.bytes(column, value.as_bytes()),
        Datum::Array(value) => writer.bytes(column, &value.encode()),
        Datum::Record(value) => writer.bytes(column, &value.encode()),
        Datum::Bytea(value) => writer.bytes(column, value),
        Datum::Interval(value) => writer.fixed(column, &columns::interval_bytes(*value)),
        Datum::Uuid(value) => writer.fixed(column, value),
    }
    Ok(())
}

/// Encodes a whole row into `into`, which is cleared.
pub fn row(layout: &RowLayout, types: &[SqlType], values: &[Datum], into: &mut Vec<u8>) -> Result<()> {
    let mut writer = RowWriter::new(layout, into);
    for (column, (value, &ty)) in values.iter().zip(types).enumerate().take(layout.column_count()) {
        write_column(&mut writer, column, value, ty)?;
    }
    writer.finish();
    Ok(())
}

/// Decodes a whole row. Errors: XX001.
pub fn decode_row(layout: &RowLayout, types: &[SqlType], bytes: &[u8]) -> Result<Vec<Datum>> {
    let view = RowView::new(layout, bytes)?;
    let value = |(column, &ty): (usize, &SqlType)| {
        if column < layout.column_count() { decode_column(&view, column, ty) } else { Ok(Datum::Null) }
    };
    types.iter().enumerate().map(value).collect()
}

/// Decodes one column of a row. Errors: XX001.
pub fn decode_column(view: &RowView<'_>, column: usize, ty: SqlType) -> Result<Datum> {
    ValueRef::of(view, column, ty).map(Datum::from)
}

/// Text out of a row. Errors: XX001.
pub fn utf8(bytes: &[u8]) -> Result<&str> {
    std::str::from_utf8(bytes).map_err(|_| Error::corrupt("a text in a row is not UTF-8"))
}

/// The key of an index entry: ENC3. The one place that makes such keys, for whoever writes, looks for or checks entries. `push` appends
/// a column's value and says whether it is NULL; `primary_key` are the row's key bytes. Answers whether the key alone must be unique.
/// The key is left empty for a row that has no entry, in a sparse index.
pub fn entry_key(
    index: &Index,
    primary_key: &[u8],
    key: &mut Vec<u8>,
    mut push: impl FnMut(&IndexColumn, &mut Vec<u8>) -> Result<bool>,
) -> Result<bool> {
    key.clear();
    let mut has_null = false;
    let nulls_are_equal = index.nulls_equal && index.entries != Entries::Repeated;
    for (place, column) in index.columns.iter().enumerate() {
        // The last column of a partial index is NULL in the rows that it is not about.
        let (is_null, is_of_key) = (push(column, key)?, place < index.key_column_count());
        if is_null && !is_of_key && index.is_sparse {
            key.clear();
            return Ok(false);
        }
        has_null |= is_null && !(nulls_are_equal && is_of_key);
    }
    let is_unique = index.is_always_unique() && !has_null;
    if !is_unique {
        key.extend_from_slice(primary_key);
    }
    if key.len() > KEY_BYTES_MAX && (index.unique || index.limits_keys) {
        let name = crate::names::last(&index.name);
        let detail =
            format!("the entry of index \"{name}\" has {} bytes; the limit is {KEY_BYTES_MAX}", key.len());
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "key is too long")
            .with_detail(detail)
            .about(Subject::Constraint, name));
    }
    Ok(is_unique)
}

/// [`entry_key`] of a decoded row.
pub fn index_key(
    table: &Table,
    index: &Index,
    row: &[Datum],
    primary_key: &[u8],
    key: &mut Vec<u8>,
) -> Result<bool> {
    entry_key(index, primary_key, key, |column, key| {
        let value = &row[column.ordinal];
        push_key(key, value, table.columns[column.ordinal].ty, column.descending)?;
        Ok(value.is_null())
    })
}

/// A row's entry in each unique index: tree, key (empty: it has none), and whether the key alone must be unique. The value of each is
/// `primary_key`.
pub fn unique_entries(
    table: &Table,
    row: &[Datum],
    primary_key: &[u8],
) -> Result<Vec<(TreeId, Vec<u8>, bool)>> {
    let entry = |index: &Index| {
        let mut key = Vec::new();
        let is_unique = index_key(table, index, row, primary_key, &mut key)?;
        Ok((index.tree, key, is_unique))
    };
    table.indexes.iter().filter(|it| it.unique).map(entry).collect()
}

/// The key bytes of a row with a declared primary key.
pub fn primary_key(table: &Table, row: &[Datum], key: &mut Vec<u8>) -> Result<()> {
    table
        .primary_key
        .iter()
        .try_for_each(|&ordinal| push_key(key, &row[ordinal], table.columns[ordinal].ty, false))
}

/// The key bytes of a hidden row id.
pub fn row_id_key(id: i64, key: &mut Vec<u8>) {
    KeyWriter::new(key).i64(id, false);
}

// ---- Whole batches.

/// What row values are decoded from.
pub trait RowBytes {
    /// The row's value.
    fn bytes(&self) -> &[u8];
}

impl RowBytes for &[u8] {
    #[inline]
    fn bytes(&self) -> &[u8] {
        self
    }
}

impl RowBytes for RowRef<'_> {
    #[inline]
    fn bytes(&self) -> &[u8] {
        self.value
    }
}

/// Appends one column of many rows to a builder. All rows [`RowLayout::fits`]. On the way memory is asked for what is `ahead`.
pub fn decode_rows<R: RowBytes>(
    layout: &RowLayout,
    column: usize,
    rows: &[R],
    builder: &mut ColumnBuilder,
    ahead: &mut Ahead,
) -> Result<()> {
    if column >= layout.column_count() {
        rows.iter().for_each(|_| builder.push_null());
        return Ok(());
    }
    let (null_at, null_mask) = layout.null_bit(column);
    let at = layout.place(column).at;
    // All rows are looked at: a loop without another way out is the faster one.
    let beside = ahead.part(rows.len());
    let null_bits = rows.iter().enumerate().fold(0, |bits, (item, row)| {
        beside.ask(item);
        bits | row.bytes()[null_at]
    });
    let has_null = null_bits & null_mask != 0;
    let beside = ahead.part(rows.len());
    macro_rules! fixed {
        ($values:expr, $ty:ty, $width:literal) => {
            $values.extend(rows.iter().enumerate().map(|(item, row)| {
                beside.ask(item);
                <$ty>::from_le_bytes(row.bytes()[at..at + $width].try_into().expect("as wide as its type"))
            }))
        };
    }
    match &mut builder.values {
        Values::Bool(values) => values.extend(rows.iter().map(|row| row.bytes()[at] != 0)),
        Values::I16(values) => fixed!(values, i16, 2),
        Values::I32(values) => fixed!(values, i32, 4),
        Values::I64(values) => fixed!(values, i64, 8),
        Values::F32(values) => fixed!(values, f32, 4),
        Values::F64(values) => fixed!(values, f64, 8),
        Values::I128(values) => fixed!(values, i128, 16),
        Values::Fixed16(bytes) => {
            rows.iter().for_each(|row| bytes.extend_from_slice(&row.bytes()[at..at + 16]))
        }
        Values::Bytes(..) if !has_null => {
            return builder.extend_bytes(rows.len(), |row| layout.variable(rows[row].bytes(), at));
        }
        Values::Bytes(..) | Values::Null(_) => {
            for row in rows {
                if row.bytes()[null_at] & null_mask != 0 {
                    builder.push_null();
                } else {
                    builder.push_bytes(layout.variable(row.bytes(), at)?)?;
                }
            }
            return Ok(());
        }
    }
    if !has_null {
        builder.valid.append_n(rows.len(), true);
    } else {
        rows.iter().for_each(|row| builder.valid.append(row.bytes()[null_at] & null_mask == 0));
    }
    Ok(())
}

/// Whether a key column of this type gives the exact value back.
pub fn is_invertible(ty: SqlType) -> bool {
    !ty.is_keyed() && ty.equals_are_identical() && ty != SqlType::Unknown
}

/// Reads a key column of an invertible type. Errors: XX001.
pub fn read_key(reader: &mut KeyReader<'_>, ty: SqlType, descending: bool) -> Result<Datum> {
    use crate::numeric::Numeric;
    let value = match ty {
        SqlType::Bool => reader.bool(descending)?.map(Datum::Bool),
        SqlType::Int2 => reader.i16(descending)?.map(Datum::Int2),
        SqlType::Int4 => reader.i32(descending)?.map(Datum::Int4),
        SqlType::Date => reader.i32(descending)?.map(Datum::Date),
        SqlType::Int8 | SqlType::Reg(_) => reader.i64(descending)?.map(Datum::Int8),
        SqlType::Timestamp => reader.i64(descending)?.map(Datum::Timestamp),
        SqlType::Timestamptz => reader.i64(descending)?.map(Datum::Timestamptz),
        SqlType::Time => reader.i64(descending)?.map(Datum::Time),
        SqlType::Decimal { scale, .. } => reader
            .i128(descending)?
            .map(|value| Datum::Numeric(Numeric::from_decimal128(value, scale.into()))),
        SqlType::Text
        | SqlType::Varchar(_)
        | SqlType::Name
        | SqlType::QuotedChar
        | SqlType::Json
        | SqlType::TextBacked(_)
        | SqlType::Enum(_) => match reader.bytes(descending)? {
            Some(bytes) => Some(Datum::Text(utf8(&bytes)?.into())),
            None => None,
        },
        SqlType::Bytea => reader.bytes(descending)?.map(|bytes| Datum::Bytea(bytes.into())),
        SqlType::Uuid => reader.fixed::<16>(descending)?.map(Datum::Uuid),
        other => return Err(Error::internal(format!("a key column of {other} is not read back"))),
    };
    Ok(value.unwrap_or(Datum::Null))
}

// ---- Ranges.

/// The key columns of a table's main tree: its primary key, or the hidden row id.
pub fn primary_key_columns(table: &Table) -> Vec<(SqlType, bool)> {
    if table.primary_key.is_empty() {
        return vec![(SqlType::Int8, false)];
    }
    table.primary_key.iter().map(|&ordinal| (table.columns[ordinal].ty, false)).collect()
}

/// The key columns of an index, without the primary key after them.
pub fn index_columns(table: &Table, index: &Index) -> Vec<(SqlType, bool)> {
    index.columns.iter().map(|column| (table.columns[column.ordinal].ty, column.descending)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{Column, LiveRows};

    fn table(missing: &[Datum]) -> Table {
        let columns = missing.iter().enumerate().map(|(at, value)| {
            let ty = if at % 2 == 0 { SqlType::Int4 } else { SqlType::Text };
            Column { missing: value.clone(), ..Column::new("c", ty) }
        });
        Table {
            id: TreeId(1000),
            tree: TreeId(1000),
            name: "t".into(),
            schema_version: 9,
            columns: columns.collect(),
            primary_key: Vec::new(),
            primary_key_name: None,
            row_id_sequence: None,
            indexes: Vec::new(),
            checks: Vec::new(),
            foreign_keys: Vec::new(),
            inheritance: Default::default(),
            statistics: None,
            live_rows: LiveRows::default(),
            declared: Default::default(),
            placeholder_indexes: Vec::new(),
        }
    }

    #[test]
    fn rows_from_before_a_column_was_added() {
        let missing =
            [Datum::Null, Datum::Null, Datum::Int4(7), Datum::Text("late".into()), Datum::Null, Datum::Null];
        let all = table(&missing);
        let values = [Datum::Int4(1), Datum::Text("x".into()), Datum::Int4(3), Datum::Text("y".into())];
        for count in 1..=4 {
            let old = table(&missing[..count]);
            let mut bytes = Vec::new();
            row(&layout(&old), &types(&old), &values[..count], &mut bytes).unwrap();
            let mut expected = values[..count].to_vec();
            expected.extend(missing[count..].iter().cloned());
            let (rows, layout) = (OldRows::of(&all), layout(&all));
            assert_eq!(rows.decode(&layout, &bytes).unwrap(), expected);
            assert!(layout.fits(&rows.upgrade(&layout, &bytes).unwrap()));
            // Damage is found, not read over.
            for len in 0..bytes.len() {
                assert!(rows.decode(&layout, &bytes[..len]).is_err(), "{count} columns cut at {len}");
            }
        }
    }

    #[test]
    fn a_row_of_more_columns_is_damaged() {
        let (more, less) = (table(&[Datum::Null, Datum::Null]), table(&[Datum::Null]));
        let mut bytes = Vec::new();
        row(&layout(&more), &types(&more), &[Datum::Int4(1), Datum::Null], &mut bytes).unwrap();
        assert!(OldRows::of(&less).decode(&layout(&less), &bytes).is_err());
    }
}
