//! pgvector's types. A value is a [`Datum::Bytea`], so only its type says what the bytes mean. All numbers are little-endian:
//!
//! | type | bytes |
//! |---|---|
//! | `vector` | an f32 for each dimension |
//! | `halfvec` | an f16 for each dimension |
//! | `sparsevec` | u32 dimensions, then (u32 index from 0, f32) for each element that is not zero, ascending |
//!
//! Invariant VTY1: a value has at least one dimension, and only finite elements.

mod text;

use crate::SqlType;
use crate::array::ArrayValue;
use crate::datum::Datum;
use half::f16;
use orrery_base::{Error, Result, SqlState};
use std::num::NonZeroU32;

/// The most elements that a value stores.
pub const ELEMENT_COUNT_MAX: usize = 16_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum VectorKind {
    /// `vector`
    Full,
    /// `halfvec`
    Half,
    /// `sparsevec`
    Sparse,
}

/// 22000
pub fn invalid(message: impl Into<String>) -> Error {
    Error::new(SqlState::DATA_EXCEPTION, message.into())
}

/// Errors: 22000.
pub fn expect_dimensions(expected: usize, found: usize) -> Result<()> {
    if expected == found {
        Ok(())
    } else {
        Err(invalid(format!("expected {expected} dimensions, not {found}")))
    }
}

impl VectorKind {
    pub const ALL: [VectorKind; 3] = [VectorKind::Full, VectorKind::Half, VectorKind::Sparse];

    pub const fn name(self) -> &'static str {
        ["vector", "halfvec", "sparsevec"][self as usize]
    }

    pub const fn array_name(self) -> &'static str {
        ["vector[]", "halfvec[]", "sparsevec[]"][self as usize]
    }

    /// The OIDs of the type and of its array type.
    pub const fn oids(self) -> (i64, i64) {
        (15_005 + 2 * self as i64, 15_006 + 2 * self as i64)
    }

    /// The type of any number of dimensions.
    pub const fn ty(self) -> SqlType {
        SqlType::Vector(self, None)
    }

    const fn dimensions_max(self) -> i64 {
        if matches!(self, VectorKind::Sparse) { 1_000_000_000 } else { ELEMENT_COUNT_MAX as i64 }
    }

    /// The type with these numbers in parentheses. Errors: 22023.
    pub fn with_modifiers(self, modifiers: &[i64]) -> Result<SqlType> {
        let (name, max) = (self.name(), self.dimensions_max());
        let message = match *modifiers {
            [] => return Ok(self.ty()),
            [..1] => format!("dimensions for type {name} must be at least 1"),
            [count] if count > max => format!("dimensions for type {name} cannot exceed {max}"),
            [count] => return Ok(SqlType::Vector(self, NonZeroU32::new(count as u32))),
            _ => "invalid type modifier".to_owned(),
        };
        Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message))
    }

    #[inline]
    pub fn dimensions(self, value: &[u8]) -> usize {
        match self {
            VectorKind::Full => value.len() / 4,
            VectorKind::Half => value.len() / 2,
            VectorKind::Sparse => value.first_chunk().map_or(0, |it| u32::from_le_bytes(*it) as usize),
        }
    }

    /// The stored elements: a sparse vector's zeros are left out.
    pub fn elements(self, value: &[u8]) -> Vec<f32> {
        match self {
            VectorKind::Full => value.as_chunks().0.iter().map(|it| f32::from_le_bytes(*it)).collect(),
            VectorKind::Half => {
                value.as_chunks().0.iter().map(|it| f16::from_le_bytes(*it).to_f32()).collect()
            }
            VectorKind::Sparse => sparse_entries(value).map(|it| it.1).collect(),
        }
    }

    /// The nearest number that an element can be, or an infinity.
    #[inline]
    pub fn rounded(self, element: f32) -> f32 {
        if self == VectorKind::Half { f16::from_f32(element).to_f32() } else { element }
    }

    /// Checks the operands of a distance or of arithmetic. Errors: 22000.
    #[inline]
    pub fn check_same_dimensions(self, a: &[u8], b: &[u8]) -> Result<()> {
        let (a, b) = (self.dimensions(a), self.dimensions(b));
        if a == b {
            Ok(())
        } else {
            Err(invalid(format!("different {} dimensions {a} and {b}", self.name())))
        }
    }

    /// Errors: 22000, 54000.
    pub fn check_dimensions(self, count: i64) -> Result<()> {
        let (name, max) = (self.name(), self.dimensions_max());
        if count > max {
            let message = format!("{name} cannot have more than {max} dimensions");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        if count < 1 { Err(invalid(format!("{name} must have at least 1 dimension"))) } else { Ok(()) }
    }

    #[inline]
    fn check_element(self, element: f32) -> Result<()> {
        if self.rounded(element).is_finite() { Ok(()) } else { Err(self.bad_element(element)) }
    }

    #[cold]
    fn bad_element(self, element: f32) -> Error {
        if element.is_finite() {
            return self.out_of_range(&crate::text::format(
                &element.into(),
                SqlType::Float4,
                Default::default(),
            ));
        }
        invalid(format!(
            "{} not allowed in {}",
            if element.is_nan() { "NaN" } else { "infinite value" },
            self.name()
        ))
    }

    fn out_of_range(self, written: &str) -> Error {
        let message = format!("\"{written}\" is out of range for type {}", self.name());
        Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message)
    }

    /// The value with one element for each dimension. Errors: 22000, 22003, 54000.
    pub fn encode(self, elements: &[f32]) -> Result<Vec<u8>> {
        self.check_dimensions(elements.len() as i64)?;
        elements.iter().try_for_each(|it| self.check_element(*it))?;
        Ok(match self {
            VectorKind::Full => elements.iter().flat_map(|it| it.to_le_bytes()).collect(),
            VectorKind::Half => elements.iter().flat_map(|it| f16::from_f32(*it).to_le_bytes()).collect(),
            VectorKind::Sparse => encode_sparse(elements.len() as i64, (0..).zip(elements.iter().copied()))?,
        })
    }

    /// The value of an array's numbers. Errors: 22004, and those of [`VectorKind::encode`].
    pub fn encode_numbers(self, items: &[Datum]) -> Result<Vec<u8>> {
        let mut elements = Vec::with_capacity(items.len());
        for item in items {
            elements.push(match item {
                Datum::Float4(it) => *it,
                Datum::Float8(it) => *it as f32,
                Datum::Int2(it) => f32::from(*it),
                Datum::Int4(it) => *it as f32,
                Datum::Int8(it) => *it as f32,
                Datum::Numeric(it) => crate::text::parse_float4(&it.to_string())?,
                Datum::Null => {
                    return Err(Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls"));
                }
                _ => return Err(invalid("unsupported array type")),
            });
        }
        self.encode(&elements)
    }

    /// The same of an array of one dimension.
    pub fn encode_array(self, array: &ArrayValue) -> Result<Vec<u8>> {
        if array.dimensions.len() > 1 {
            Err(invalid("array must be 1-D"))
        } else {
            self.encode_numbers(&array.items)
        }
    }

    /// A dense value as a `real[]`.
    pub fn to_array(self, value: &[u8]) -> Datum {
        let items = self.elements(value).into_iter().map(Datum::Float4).collect();
        Datum::Array(ArrayValue::of(SqlType::Float4, items).into())
    }

    /// A value as one of another kind. It need not hold VTY1, and the result does. Errors: those of [`VectorKind::encode`].
    pub fn convert(self, value: &[u8], to: VectorKind) -> Result<Vec<u8>> {
        if self != VectorKind::Sparse {
            return to.encode(&self.elements(value));
        }
        let count = self.dimensions(value);
        if to == VectorKind::Sparse {
            return encode_sparse(count as i64, sparse_entries(value));
        }
        to.check_dimensions(count as i64)?;
        let mut elements = vec![0.0; count];
        for (index, element) in sparse_entries(value) {
            *elements.get_mut(index as usize).ok_or_else(out_of_bounds)? = element;
        }
        to.encode(&elements)
    }

    /// Checks a value against a type's modifier. Errors: 22000.
    pub fn fit(self, value: &[u8], dimensions: Option<NonZeroU32>) -> Result<Datum> {
        dimensions.map_or(Ok(()), |it| expect_dimensions(it.get() as usize, self.dimensions(value)))?;
        Ok(value.into())
    }

    /// Bytes in the order of the values: element by element, then the shorter first. -0 equals 0.
    pub fn key(self, value: &[u8]) -> Vec<u8> {
        const SIGN: u32 = 1 << 31;
        let ordered = |bits: u32| if bits > SIGN { !bits } else { bits | SIGN }.to_be_bytes();
        match self {
            VectorKind::Full => {
                value.as_chunks().0.iter().flat_map(|it| ordered(u32::from_le_bytes(*it))).collect()
            }
            VectorKind::Half => {
                let wide =
                    value.as_chunks().0.iter().map(|it| ordered(u32::from(u16::from_le_bytes(*it)) << 16));
                wide.flat_map(|it| [it[0], it[1]]).collect()
            }
            VectorKind::Sparse => {
                // The earlier a negative element or the end comes, the smaller the vector; the earlier a positive one, the greater.
                let mut key = Vec::with_capacity(value.len());
                for (index, element) in sparse_entries(value) {
                    key.extend(if element < 0.0 { index } else { !index }.to_be_bytes());
                    key.extend(ordered(element.to_bits()));
                }
                key.extend((self.dimensions(value) as u32).to_be_bytes());
                key
            }
        }
    }

    /// Appends the binary form of PostgreSQL's protocol.
    pub fn send(self, value: &[u8], out: &mut Vec<u8>) {
        let count = self.dimensions(value);
        if self == VectorKind::Sparse {
            out.extend([count as u32, value.len() as u32 / 8, 0].into_iter().flat_map(u32::to_be_bytes));
            out.extend(sparse_entries(value).flat_map(|it| it.0.to_be_bytes()));
            out.extend(sparse_entries(value).flat_map(|it| it.1.to_be_bytes()));
            return;
        }
        out.extend([count as u16, 0].into_iter().flat_map(u16::to_be_bytes));
        if self == VectorKind::Half {
            out.extend(value.as_chunks().0.iter().flat_map(|it| u16::from_le_bytes(*it).to_be_bytes()));
        } else {
            out.extend(value.as_chunks().0.iter().flat_map(|it| u32::from_le_bytes(*it).to_be_bytes()));
        }
    }
}

/// A value as programs see it: a dense vector is a `real[]`, a sparse one its text. Others stay as they are.
#[inline]
pub fn exposed(value: Datum, ty: SqlType) -> Datum {
    match (ty, &value) {
        (SqlType::Vector(VectorKind::Sparse, _), Datum::Bytea(_)) => {
            crate::text::format(&value, ty, Default::default()).into()
        }
        (SqlType::Vector(kind, _), Datum::Bytea(bytes)) => kind.to_array(bytes),
        _ => value,
    }
}

/// The inverse of [`exposed`]. Errors: those of casts.
pub fn of_exposed(value: Datum, ty: SqlType) -> Result<Datum> {
    match (ty, &value) {
        (SqlType::Vector(kind, _), Datum::Text(text)) => kind.parse(text).map(Datum::from),
        (SqlType::Vector(kind, _), Datum::Array(array)) => kind.encode_array(array).map(Datum::from),
        _ => Ok(value),
    }
}

/// A JSON list of lists of numbers as the text of an array of vectors; `None` for other JSON.
pub fn array_text(json: &str) -> Option<String> {
    let items = json.strip_prefix('[')?.strip_suffix(']').filter(|it| !it.contains('"'))?;
    Some(format!("{{{}}}", items.replace('[', "\"[").replace(']', "]\"")))
}

/// The indexes and elements of a `sparsevec`.
pub fn sparse_entries(value: &[u8]) -> impl Iterator<Item = (u32, f32)> {
    let pairs = value.get(4..).unwrap_or_default().as_chunks::<4>().0.as_chunks::<2>().0;
    pairs.iter().map(|[index, element]| (u32::from_le_bytes(*index), f32::from_le_bytes(*element)))
}

/// A `sparsevec` of entries in ascending order. Zeros are left out. Errors: 22000, 54000.
pub fn encode_sparse(dimensions: i64, entries: impl Iterator<Item = (u32, f32)>) -> Result<Vec<u8>> {
    VectorKind::Sparse.check_dimensions(dimensions)?;
    let (mut value, mut last) = ((dimensions as u32).to_le_bytes().to_vec(), None);
    for (place, (index, element)) in entries.filter(|it| it.1 != 0.0).enumerate() {
        check_entry_count(place + 1)?;
        match last.replace(index) {
            _ if i64::from(index) >= dimensions => return Err(out_of_bounds()),
            Some(last) if last > index => {
                return Err(invalid("sparsevec indices must be in ascending order"));
            }
            Some(last) if last == index => {
                return Err(invalid("sparsevec indices must not contain duplicates"));
            }
            _ => VectorKind::Sparse.check_element(element)?,
        }
        value.extend(index.to_le_bytes());
        value.extend(element.to_le_bytes());
    }
    Ok(value)
}

/// Errors: 54000 for more elements than a `sparsevec` stores.
pub fn check_entry_count(count: usize) -> Result<()> {
    if count <= ELEMENT_COUNT_MAX {
        return Ok(());
    }
    let message = format!("sparsevec cannot have more than {ELEMENT_COUNT_MAX} non-zero elements");
    Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message))
}

fn out_of_bounds() -> Error {
    invalid("sparsevec index out of bounds")
}
