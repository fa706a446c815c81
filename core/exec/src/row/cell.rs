//! Values in registers. Their types are known when the plan is compiled, so a cell has none.

use std::cmp::Ordering;

use arrow_array::ArrayRef;
use arrow_buffer::NullBufferBuilder;
use orrery_base::{Error, Result};
use orrery_types::columns::ColumnBuilder;
use orrery_types::datum::Datum;
use orrery_types::key::KeyWriter;
use orrery_types::value_ref::ValueRef;
use orrery_types::{SqlType, columns, encode};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cell {
    /// A register that was not written in this run.
    Unset,
    Null,
    /// A value of a type that [`is_word`].
    Word(i64),
    /// Any other value, encoded as in a row.
    Bytes(Span),
}

/// A part of the arena.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) start: u32,
    pub(super) end: u32,
}

/// The bytes of a run. It only grows until the run ends, so cells stay valid.
#[derive(Clone, Default)]
pub(super) struct Arena(pub(super) Vec<u8>);

impl Span {
    pub(super) fn len(self) -> usize {
        (self.end - self.start) as usize
    }
}

impl Cell {
    pub(super) const TRUE: Cell = Cell::Word(1);
    pub(super) const FALSE: Cell = Cell::Word(0);

    pub(super) fn bool(value: bool) -> Cell {
        Cell::Word(value.into())
    }
}

pub(super) fn is_integer(ty: SqlType) -> bool {
    matches!(ty, SqlType::Int2 | SqlType::Int4 | SqlType::Int8)
}

/// Whether its values are stored and ordered as integers.
pub(super) fn is_word(ty: SqlType) -> bool {
    is_integer(ty)
        || matches!(
            ty,
            SqlType::Bool
                | SqlType::Reg(_)
                | SqlType::Date
                | SqlType::Time
                | SqlType::Timestamp
                | SqlType::Timestamptz
        )
}

/// Whether its values are strings that are ordered by their bytes.
pub(super) fn is_string(ty: SqlType) -> bool {
    matches!(
        ty,
        SqlType::Text
            | SqlType::Varchar(_)
            | SqlType::Name
            | SqlType::QuotedChar
            | SqlType::Bytea
            | SqlType::Enum(_)
    )
}

/// Whether [`Arena::compare`] knows its order.
pub(super) fn is_comparable(ty: SqlType) -> bool {
    is_word(ty)
        || is_string(ty)
        || matches!(
            ty.base(),
            SqlType::Uuid | SqlType::Numeric | SqlType::Float4 | SqlType::Float8 | SqlType::Interval
        )
}

/// Whether a cell of one type is a cell of the other.
pub(super) fn have_same_form(a: SqlType, b: SqlType) -> bool {
    a == b || a.base() == b.base() && a.base() != SqlType::Numeric || is_string(a) && is_string(b)
}

impl Arena {
    #[inline]
    pub(super) fn get(&self, span: Span) -> &[u8] {
        &self.0[span.start as usize..span.end as usize]
    }

    #[inline]
    pub(super) fn push(&mut self, bytes: &[u8]) -> Span {
        let start = self.0.len() as u32;
        self.0.extend_from_slice(bytes);
        Span { start, end: self.0.len() as u32 }
    }

    pub(super) fn concatenate(&mut self, left: Span, right: Span) -> Span {
        let start = self.0.len() as u32;
        for part in [left, right] {
            self.0.extend_from_within(part.start as usize..part.end as usize);
        }
        Span { start, end: self.0.len() as u32 }
    }

    /// A column of these cells, which are about `count`. Errors: XX001, 22021.
    pub(super) fn column(
        &self,
        cells: impl Iterator<Item = Cell>,
        ty: SqlType,
        count: usize,
    ) -> Result<ArrayRef> {
        // A `numeric(p,s)` has the same bytes in a row and in an array.
        if let SqlType::Decimal { .. } = ty {
            let (mut values, mut nulls) = (Vec::with_capacity(count), NullBufferBuilder::new(count));
            for cell in cells {
                let bytes = match cell {
                    Cell::Bytes(span) => self.get(span).try_into().map_err(|_| mistyped())?,
                    Cell::Null => [0; 16],
                    Cell::Unset | Cell::Word(_) => return Err(mistyped()),
                };
                values.push(i128::from_le_bytes(bytes));
                nulls.append(cell != Cell::Null);
            }
            return columns::decimal_array(values, nulls.finish(), ty);
        }
        let mut builder = ColumnBuilder::new(ty, count);
        for cell in cells {
            match self.value(cell, ty)? {
                ValueRef::Text(text) => builder.push_bytes(text.as_bytes())?,
                value => builder.push(&value.into())?,
            }
        }
        builder.finish()
    }

    /// Errors: XX000 for a value of another type.
    #[inline]
    pub(super) fn store(&mut self, value: &Datum, ty: SqlType) -> Result<Cell> {
        let span = match (value, ty) {
            (Datum::Null, _) => return Ok(Cell::Null),
            (Datum::Bool(value), SqlType::Bool) => return Ok(Cell::bool(*value)),
            (Datum::Int2(value), SqlType::Int2) => return Ok(Cell::Word((*value).into())),
            (Datum::Int4(value), SqlType::Int4) | (Datum::Date(value), SqlType::Date) => {
                return Ok(Cell::Word((*value).into()));
            }
            (Datum::Int8(value), SqlType::Int8 | SqlType::Reg(_))
            | (Datum::Time(value), SqlType::Time)
            | (Datum::Timestamp(value), SqlType::Timestamp)
            | (Datum::Timestamptz(value), SqlType::Timestamptz) => return Ok(Cell::Word(*value)),
            (Datum::Text(value), _) if is_string(ty) => self.push(value.as_bytes()),
            (Datum::Text(value), SqlType::Char(_) | SqlType::Json | SqlType::TextBacked(_))
            | (Datum::Jsonb(value), SqlType::Jsonb) => self.push(value.as_bytes()),
            (Datum::Bytea(value), SqlType::Bytea | SqlType::Vector(..)) => self.push(value),
            (Datum::Float4(value), SqlType::Float4) => self.push(&value.to_le_bytes()),
            (Datum::Float8(value), SqlType::Float8) => self.push(&value.to_le_bytes()),
            (Datum::Numeric(value), SqlType::Decimal { .. }) => {
                self.push(&columns::decimal_of(value, ty)?.to_le_bytes())
            }
            (Datum::Numeric(value), SqlType::Numeric) => self.push(&value.to_wide()),
            (Datum::Interval(value), SqlType::Interval) => self.push(&columns::interval_bytes(*value)),
            (Datum::Uuid(value), SqlType::Uuid) => self.push(value),
            (Datum::Array(value), SqlType::Array(_)) => self.push(&value.encode()),
            (Datum::Record(value), SqlType::Record(_)) => self.push(&value.encode()),
            _ => return Err(mistyped()),
        };
        Ok(Cell::Bytes(span))
    }

    /// Errors: XX001.
    #[inline]
    pub(super) fn value(&self, cell: Cell, ty: SqlType) -> Result<ValueRef<'_>> {
        Ok(match (cell, ty) {
            (Cell::Null, _) => ValueRef::Null,
            (Cell::Bytes(span), _) => return ValueRef::of_bytes(self.get(span), ty),
            (Cell::Word(word), SqlType::Bool) => ValueRef::Bool(word != 0),
            (Cell::Word(word), SqlType::Int2) => ValueRef::Int2(word as i16),
            (Cell::Word(word), SqlType::Int4) => ValueRef::Int4(word as i32),
            (Cell::Word(word), SqlType::Date) => ValueRef::Date(word as i32),
            (Cell::Word(word), SqlType::Int8 | SqlType::Reg(_)) => ValueRef::Int8(word),
            (Cell::Word(word), SqlType::Time) => ValueRef::Time(word),
            (Cell::Word(word), SqlType::Timestamp) => ValueRef::Timestamp(word),
            (Cell::Word(word), SqlType::Timestamptz) => ValueRef::Timestamptz(word),
            _ => return Err(mistyped()),
        })
    }

    pub(super) fn datum(&self, cell: Cell, ty: SqlType) -> Result<Datum> {
        self.value(cell, ty).map(Datum::from)
    }

    /// The order of two values that are [`is_comparable`]; `None` if one is NULL.
    #[inline]
    pub(super) fn compare(&self, cells: [Cell; 2], types: [SqlType; 2]) -> Result<Option<Ordering>> {
        Ok(Some(match cells {
            [Cell::Word(a), Cell::Word(b)] => a.cmp(&b),
            [Cell::Null, _] | [_, Cell::Null] => return Ok(None),
            [Cell::Bytes(a), Cell::Bytes(b)] if is_string(types[0]) => self.get(a).cmp(self.get(b)),
            [a, b] => self.datum(a, types[0])?.order(&self.datum(b, types[1])?),
        }))
    }

    /// [`encode::push_key`] of a cell.
    #[inline]
    pub(super) fn push_key(
        &self,
        key: &mut Vec<u8>,
        cell: Cell,
        ty: SqlType,
        descending: bool,
    ) -> Result<()> {
        match (cell, ty) {
            (Cell::Word(word), SqlType::Int8) => KeyWriter::new(key).i64(word, descending),
            (Cell::Word(word), SqlType::Int4) => KeyWriter::new(key).i32(word as i32, descending),
            (Cell::Bytes(span), _) if is_string(ty) => KeyWriter::new(key).bytes(self.get(span), descending),
            _ => encode::push_key(key, &self.datum(cell, ty)?, ty, descending)?,
        }
        Ok(())
    }
}

/// Whether an integer type has this value.
#[inline]
pub(super) fn fits(word: i64, ty: SqlType) -> bool {
    match ty {
        SqlType::Int2 => i16::try_from(word).is_ok(),
        SqlType::Int4 => i32::try_from(word).is_ok(),
        _ => true,
    }
}

#[cold]
fn mistyped() -> Error {
    Error::internal("a value of another type than its register")
}
