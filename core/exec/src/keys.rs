//! Key columns as bytes: for hashing and equality (join, group, distinct) and, memcomparable, for sorting.
//!
//! Invariant GRP1: two rows have equal bytes exactly if SQL's `IS NOT DISTINCT FROM` holds for each column: -0 = 0,
//! NaN = NaN, numerics whatever their display scale, intervals by their length.
//! Invariant GRP2: in sort form the order of the bytes is ORDER BY's.

mod packed;

use crate::dictionary::plain;
use arrow_array::cast::AsArray;
use arrow_array::types::{
    Date32Type, Decimal128Type, Float64Type, Int16Type, Int32Type, Int64Type, TimestampMicrosecondType,
};
use arrow_array::{Array, ArrayRef};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use arrow_schema::DataType;
use orrery_base::hash::hash64;
use orrery_base::{Error, Result};
use orrery_expr::functions::Value;
use orrery_expr::functions::compare::value_key;
use orrery_expr::functions::kernel::Arg;
use orrery_types::SqlType;
use orrery_types::civil;
use orrery_types::columns;
use orrery_types::key::KeyWriter;
use packed::LONG;
use std::ops::RangeInclusive;

/// The seed of the hash of keys.
const HASH_SEED: u64 = 0x6f72_7265_7279;

/// Evaluates `$body` with the values of an array of integers, dates or times as a slice of their type. `None` for another array.
macro_rules! integers {
    ($array:expr, |$values:ident| $body:expr) => {{
        use $crate::keys::Integers;
        #[allow(clippy::useless_conversion, clippy::unnecessary_cast, reason = "one body for three widths")]
        match Integers::of($array) {
            Some(Integers::I16($values)) => Some($body),
            Some(Integers::I32($values)) => Some($body),
            Some(Integers::I64($values)) => Some($body),
            None => None,
        }
    }};
}
pub(crate) use integers;

pub(crate) enum Integers<'a> {
    I16(&'a [i16]),
    I32(&'a [i32]),
    I64(&'a [i64]),
}

impl Integers<'_> {
    pub(crate) fn of(array: &dyn Array) -> Option<Integers<'_>> {
        Some(match array.data_type() {
            DataType::Int16 => Integers::I16(array.as_primitive::<Int16Type>().values()),
            DataType::Int32 => Integers::I32(array.as_primitive::<Int32Type>().values()),
            DataType::Date32 => Integers::I32(array.as_primitive::<Date32Type>().values()),
            DataType::Int64 => Integers::I64(array.as_primitive::<Int64Type>().values()),
            DataType::Timestamp(..) => {
                Integers::I64(array.as_primitive::<TimestampMicrosecondType>().values())
            }
            _ => return None,
        })
    }
}

/// Two multiplications, each folded so that all bits of the key reach all bits of the hash.
#[inline]
fn hash_packed(key: u128) -> u64 {
    let fold = |value: u64, factor: u64| {
        let product = u128::from(value) * u128::from(factor);
        product as u64 ^ (product >> 64) as u64
    };
    fold(fold(key as u64 ^ HASH_SEED, 0x9e37_79b9_7f4a_7c15) ^ (key >> 64) as u64, 0xd6e8_feb8_6659_fd93)
}

/// How a key column is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// As its Arrow values are.
    Plain,
    /// By numeric value: `Numeric`, or decimals of different scales on the two sides of a join.
    Numeric,
    /// By length.
    Interval,
    /// By the key of the value.
    Keyed(SqlType),
}

fn form_of(ty: SqlType) -> Form {
    match ty {
        SqlType::Numeric => Form::Numeric,
        SqlType::Interval => Form::Interval,
        ty if ty.is_keyed() => Form::Keyed(ty),
        _ => Form::Plain,
    }
}

/// How the keys of an operator are laid out: the same for all batches, and for both sides of a join.
#[derive(Clone, Debug)]
pub struct KeyLayout {
    forms: Vec<Form>,
    /// If keys may be [`packed`]: the bytes of each column, or 0 for a text.
    widths: Option<Vec<usize>>,
}

fn packed_width(ty: SqlType) -> Option<usize> {
    match ty {
        SqlType::Bool => Some(1),
        SqlType::Int2 => Some(2),
        SqlType::Int4 | SqlType::Date => Some(4),
        SqlType::Int8 | SqlType::Reg(_) | SqlType::Timestamp | SqlType::Timestamptz | SqlType::Time => {
            Some(8)
        }
        _ => None,
    }
}

impl KeyLayout {
    /// For columns of these types.
    pub fn new(types: &[SqlType]) -> Self {
        let width = |ty: &SqlType| {
            packed_width(*ty)
                .or(matches!(ty, SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_)).then_some(0))
        };
        let widths = types.iter().map(width).collect::<Option<Vec<_>>>().filter(|it| packed::may_fit(it));
        KeyLayout { forms: types.iter().map(|ty| form_of(*ty)).collect(), widths }
    }

    /// For the two sides of a join. Errors: XX000 when a pair of types cannot be compared.
    pub fn of_join(left: &[SqlType], right: &[SqlType]) -> Result<Self> {
        let mut layout = KeyLayout::new(left);
        for ((form, left), right) in layout.forms.iter_mut().zip(left).zip(right) {
            if left.base() != right.base() {
                return Err(Error::internal(format!("a join of {left} with {right}")));
            }
            if left.base() == SqlType::Numeric && left != right {
                *form = Form::Numeric;
            }
        }
        Ok(layout)
    }

    /// Writes the keys of `row_count` rows. A column may be a dictionary array.
    pub fn encode(&self, columns: &[ArrayRef], row_count: usize) -> Result<Keys> {
        let words = match &self.widths {
            Some(widths) => packed::pack(columns, widths, &self.forms, row_count)?,
            None => vec![LONG; row_count],
        };
        let mut store = Store { words, long: Bytes::default() };
        if store.words.iter().fold(0, |all, it| all | it) & LONG != 0 {
            self.write_long(columns, &mut store)?;
        }
        let hash = |word: &u128| match word & LONG {
            0 => hash_packed(*word),
            _ => hash64(HASH_SEED, store.long.row(*word as usize)),
        };
        let hashes = store.words.iter().map(hash).collect();
        let mut nulls: Option<NullBuffer> = None;
        for column in columns {
            nulls = NullBuffer::union(nulls.as_ref(), column.logical_nulls().as_ref());
        }
        Ok(Keys { store, hashes, nulls: nulls.filter(|nulls| nulls.null_count() > 0) })
    }

    fn write_long(&self, columns: &[ArrayRef], store: &mut Store) -> Result<()> {
        let values =
            columns.iter().map(|it| plain(it, None).map(Value::Array)).collect::<Result<Vec<_>>>()?;
        let writers = values.iter().zip(&self.forms).map(|(value, &form)| Column::new(value, form));
        let writers = writers.collect::<Result<Vec<_>>>()?;
        store.long = Bytes::with_capacity(store.words.len(), 16 * store.words.len());
        for (row, word) in store.words.iter_mut().enumerate().filter(|it| *it.1 & LONG != 0) {
            *word = LONG | store.long.ends.len() as u128;
            writers.iter().try_for_each(|it| it.write(row, &mut store.long.data))?;
            store.long.end_row()?;
        }
        Ok(())
    }
}

/// The keys of a batch.
pub struct Keys {
    /// The keys.
    pub store: Store,
    /// Their hashes.
    pub hashes: Vec<u64>,
    /// Where any column is NULL.
    pub nulls: Option<NullBuffer>,
}

impl Keys {
    /// Whether a column of the row's key is NULL.
    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }
}

/// Keys one after the other.
#[derive(Default)]
pub struct Store {
    /// A [`packed`] key, or [`LONG`] and its number among the others.
    words: Vec<u128>,
    long: Bytes,
}

/// Strings of bytes, one after the other.
#[derive(Default)]
pub struct Bytes {
    data: Vec<u8>,
    ends: Vec<u32>,
}

impl Bytes {
    fn with_capacity(rows: usize, bytes: usize) -> Self {
        Bytes { data: Vec::with_capacity(bytes), ends: Vec::with_capacity(rows) }
    }

    fn end_row(&mut self) -> Result<()> {
        let end = u32::try_from(self.data.len()).map_err(|_| Error::internal("keys of more than 4 GB"))?;
        self.ends.push(end);
        Ok(())
    }

    /// Appends a string. Errors: XX000 beyond 4 GB.
    pub fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.data.extend_from_slice(bytes);
        self.end_row()
    }

    /// String number `row`.
    #[inline]
    pub fn row(&self, row: usize) -> &[u8] {
        let start = if row == 0 { 0 } else { self.ends[row - 1] as usize };
        &self.data[start..self.ends[row] as usize]
    }

    /// 16 bytes of a string, from byte `at` on, as a big-endian number, padded with zeros.
    #[inline]
    pub fn word(&self, row: usize, at: usize) -> u128 {
        let len = self.row(row).len().saturating_sub(at);
        let rest = &self.data[self.ends[row] as usize - len..];
        let bytes = rest
            .first_chunk()
            .copied()
            .unwrap_or_else(|| std::array::from_fn(|at| *rest.get(at).unwrap_or(&0)));
        u128::from_be_bytes(bytes) & !u128::MAX.checked_shr(8 * len.min(16) as u32).unwrap_or(0)
    }

    /// Bytes of memory.
    pub fn memory_bytes(&self) -> usize {
        self.data.capacity() + 4 * self.ends.capacity()
    }
}

impl Store {
    /// Whether two rows of two stores of one layout are equal.
    #[inline(always)]
    pub fn equal(&self, row: usize, other: &Store, other_row: usize) -> bool {
        match (self.words[row], other.words[other_row]) {
            (a, b) if a & b & LONG == 0 => a == b,
            (a, b) => self.long.row(a as usize) == other.long.row(b as usize),
        }
    }

    /// Appends a row of another store of the same layout. Errors: XX000 beyond 4 GB.
    #[inline]
    pub fn push(&mut self, other: &Store, row: usize) -> Result<()> {
        let mut word = other.words[row];
        if word & LONG != 0 {
            self.long.push(other.long.row(word as usize))?;
            word = LONG | (self.long.ends.len() - 1) as u128;
        }
        self.words.push(word);
        Ok(())
    }

    #[inline]
    pub fn prefetch(&self, row: usize) {
        orrery_base::prefetch::prefetch_line(self.words.as_ptr().wrapping_add(row).cast());
    }

    /// Bytes of memory.
    pub fn memory_bytes(&self) -> usize {
        16 * self.words.capacity() + self.long.memory_bytes()
    }
}

/// A key column, ready to be written row by row.
struct Column<'a> {
    arg: Arg<'a>,
    nulls: Option<NullBuffer>,
    form: Form,
}

impl<'a> Column<'a> {
    fn new(value: &'a Value, form: Form) -> Result<Self> {
        Ok(Column { arg: Arg::new(value)?, nulls: value.array().logical_nulls(), form })
    }

    /// Appends the value of a row: a tag, then bytes that decode on their own, so that columns cannot run together.
    #[inline]
    fn write(&self, row: usize, into: &mut Vec<u8>) -> Result<()> {
        if self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            into.push(0);
            return Ok(());
        }
        match (&self.arg, self.form) {
            (Arg::Null, _) => into.push(0),
            (arg, Form::Numeric) => KeyWriter::new(into).numeric(&arg.numeric(row)?, false),
            (arg @ (Arg::Text(..) | Arg::Bytes(..)), Form::Keyed(ty)) => {
                with_length(into, &value_key(arg, row, ty)?);
            }
            (Arg::Text(array, _), _) => with_length(into, array.value(row).as_bytes()),
            (Arg::Bytes(array, _), _) => with_length(into, array.value(row)),
            (arg, form) => {
                into.push(1);
                write_ordered(arg, form, row, into)?;
            }
        }
        Ok(())
    }
}

fn with_length(into: &mut Vec<u8>, bytes: &[u8]) {
    into.push(1);
    into.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
    into.extend_from_slice(bytes);
}

/// The bytes of a value of fixed width, in its order.
#[inline]
fn write_ordered(arg: &Arg<'_>, form: Form, row: usize, into: &mut Vec<u8>) -> Result<()> {
    match arg {
        Arg::Bool(values, _) => into.push(u8::from(values.value(row))),
        Arg::I16(values, _) => into.extend_from_slice(&(values[row] ^ i16::MIN).to_be_bytes()),
        Arg::I32(values, _) => into.extend_from_slice(&(values[row] ^ i32::MIN).to_be_bytes()),
        Arg::I64(values, _) => into.extend_from_slice(&(values[row] ^ i64::MIN).to_be_bytes()),
        Arg::F32(values, _) => into.extend_from_slice(&ordered_f64(f64::from(values[row])).to_be_bytes()),
        Arg::F64(values, _) => into.extend_from_slice(&ordered_f64(values[row]).to_be_bytes()),
        Arg::Decimal(values, ..) => into.extend_from_slice(&(values[row] ^ i128::MIN).to_be_bytes()),
        Arg::Fixed16(array, _) if form == Form::Interval => {
            let length = civil::interval_key(columns::interval_from(array.value(row)));
            into.extend_from_slice(&(length ^ i128::MIN).to_be_bytes());
        }
        Arg::Fixed16(array, _) => into.extend_from_slice(array.value(row)),
        Arg::Null | Arg::Text(..) | Arg::Bytes(..) => return Err(Error::internal("a key of variable width")),
    }
    Ok(())
}

/// Bits whose order is the float's: -0 is 0, NaN is one value and the greatest.
#[inline]
fn ordered_f64(value: f64) -> u64 {
    if value.is_nan() {
        return u64::MAX;
    }
    let bits = (value + 0.0).to_bits();
    if bits >> 63 == 0 { bits ^ 1 << 63 } else { !bits }
}

/// How a sort key column is ordered.
#[derive(Clone, Copy, Debug)]
pub struct SortForm {
    pub ty: SqlType,
    /// DESC
    pub descending: bool,
    /// NULLS FIRST
    pub nulls_first: bool,
}

/// Writes the sort keys of `row_count` rows (GRP2).
pub fn encode_sort(columns: &[ArrayRef], forms: &[SortForm], row_count: usize) -> Result<Bytes> {
    let values: Vec<Value> = columns.iter().map(|column| Value::Array(column.clone())).collect();
    let mut writers = Vec::with_capacity(forms.len());
    for (value, form) in values.iter().zip(forms) {
        writers.push((Column::new(value, form_of(form.ty))?, *form));
    }
    let mut bytes = Bytes::with_capacity(row_count, row_count * 12 * forms.len());
    for row in 0..row_count {
        for (column, form) in &writers {
            write_sort(column, form, row, &mut bytes.data)?;
        }
        bytes.end_row()?;
    }
    Ok(bytes)
}

/// The values that the first column of a row may have if the row sorts before `key`. `None` unless the column is stored as integers.
pub fn values_before(form: &SortForm, key: &[u8]) -> Option<RangeInclusive<i128>> {
    let (&1, bytes) = key.split_first()? else { return None };
    let width = match form.ty {
        ty @ SqlType::Decimal { .. } if !is_short_decimal(ty) => 16,
        // The limit may stand for NaN, whose coefficient is greater.
        SqlType::Decimal { .. } if !form.descending && bytes.starts_with(&[0xff]) => return None,
        SqlType::Decimal { .. } => 8,
        ty => packed_width(ty).filter(|it| *it > 1)?,
    };
    let flip = if form.descending { 0xff } else { 0 };
    let ordered = bytes.get(..width)?.iter().fold(0, |all, byte| all << 8 | u128::from(byte ^ flip));
    let limit = ordered.wrapping_sub(1 << (8 * width - 1)) as i128;
    Some(if form.descending { limit..=i128::MAX } else { i128::MIN..=limit })
}

/// The rows that may sort before a key, by their first column alone. `None` if that is not of numbers.
pub fn may_sort_before(column: &ArrayRef, form: &SortForm, key: &[u8]) -> Option<BooleanBuffer> {
    let count = column.len();
    let passes = if let Some(floats) = column.as_primitive_opt::<Float64Type>() {
        let limit = u64::from_be_bytes(*key.strip_prefix(&[1])?.first_chunk()?);
        let flip = if form.descending { u64::MAX } else { 0 };
        BooleanBuffer::collect_bool(count, |row| ordered_f64(floats.value(row)) ^ flip <= limit)
    } else {
        let range = values_before(form, key)?;
        match column.as_primitive_opt::<Decimal128Type>() {
            Some(values) => BooleanBuffer::collect_bool(count, |row| range.contains(&values.value(row))),
            None => integers!(column, |values| BooleanBuffer::collect_bool(count, |row| range
                .contains(&values[row].into())))?,
        }
    };
    Some(match column.nulls() {
        None => passes,
        Some(nulls) if form.nulls_first => &passes | &!nulls.inner(),
        Some(nulls) => &passes & nulls.inner(),
    })
}

/// Whether its coefficients fit 64 bits.
fn is_short_decimal(ty: SqlType) -> bool {
    matches!(ty, SqlType::Decimal { precision: ..=18, .. })
}

fn write_sort(column: &Column<'_>, form: &SortForm, row: usize, into: &mut Vec<u8>) -> Result<()> {
    let is_null =
        column.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) || matches!(column.arg, Arg::Null);
    if is_null {
        into.push(if form.nulls_first { 0 } else { 2 });
        return Ok(());
    }
    into.push(1);
    let start = into.len();
    match &column.arg {
        arg if column.form == Form::Numeric => KeyWriter::new(into).numeric(&arg.numeric(row)?, false),
        arg @ (Arg::Text(..) | Arg::Bytes(..)) if let Form::Keyed(ty) = column.form => {
            escape(&value_key(arg, row, ty)?, into);
        }
        // NaN stays the greatest.
        Arg::Decimal(values, ..) if is_short_decimal(form.ty) => {
            into.extend((i64::try_from(values[row]).unwrap_or(i64::MAX) ^ i64::MIN).to_be_bytes());
        }
        Arg::Text(array, _) => escape(array.value(row).as_bytes(), into),
        Arg::Bytes(array, _) => escape(array.value(row), into),
        arg => write_ordered(arg, column.form, row, into)?,
    }
    if form.descending {
        into[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
    Ok(())
}

/// A string so that it ends before any longer one: `00` is written `00 ff`, the end `00 00`.
fn escape(bytes: &[u8], into: &mut Vec<u8>) {
    let mut rest = bytes;
    while let Some(zero) = rest.iter().position(|&byte| byte == 0) {
        into.extend_from_slice(&rest[..=zero]);
        into.push(0xff);
        rest = &rest[zero + 1..];
    }
    into.extend_from_slice(rest);
    into.extend_from_slice(&[0, 0]);
}
