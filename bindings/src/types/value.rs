//! SQL values, owned and borrowed.

use super::SqlType;
use orrery_base::Result;
use orrery_types::array::{self, Dimension};
use orrery_types::datum::{Datum, Interval};
use orrery_types::numeric::Numeric;
use orrery_types::record;
use orrery_types::text::FormatSettings;
use orrery_types::value_ref::ValueRef as DatumRef;
use orrery_types::vector::{exposed, of_exposed};
use std::cmp::Ordering;
use std::sync::Arc;

/// One value. Its column or parameter says its type; `Null` fits every type.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// NULL
    Null,
    /// `boolean`
    Bool(bool),
    /// `smallint`
    Int2(i16),
    /// `integer`
    Int4(i32),
    /// `bigint`
    Int8(i64),
    /// `real`
    Float4(f32),
    /// `double precision`
    Float8(f64),
    /// `numeric`
    Numeric(Numeric),
    /// `text`, `varchar`, `char` (padded), `json`, enums, and every [`SqlType::TextBacked`].
    Text(Arc<str>),
    /// `bytea`
    Bytea(Arc<[u8]>),
    /// `date`: days since 1970-01-01.
    Date(i32),
    /// `timestamp`: µs since 1970-01-01 00:00.
    Timestamp(i64),
    /// `timestamptz`: µs since 1970-01-01 00:00 UTC.
    Timestamptz(i64),
    /// `interval`
    Interval(Interval),
    /// `uuid`
    Uuid([u8; 16]),
    /// `time`: µs of the day.
    Time(i64),
    /// `jsonb`, in its normal form.
    Jsonb(Arc<str>),
    /// An array, a `vector` or a `halfvec`.
    Array(Arc<ArrayValue>),
    /// A row value.
    Record(Arc<RecordValue>),
}

impl Value {
    /// An integer of the smallest type that holds it, as PostgreSQL's clients send one.
    #[inline]
    pub fn integer(value: i64) -> Value {
        Value::from_datum(Datum::integer(value))
    }

    /// A `real[]`, which also fits where a statement wants a `vector`, a `halfvec` or a `sparsevec`.
    pub fn from_floats(elements: &[f32]) -> Value {
        let dimension = Dimension { length: elements.len() as u32, lower: 1 };
        let dimensions = Vec::from_iter((!elements.is_empty()).then_some(dimension));
        Value::Array(Arc::new(ArrayValue {
            element: SqlType::Float4,
            dimensions,
            items: elements.iter().copied().map(Value::Float4).collect(),
        }))
    }

    /// The elements of a `vector`, a `halfvec`, or a `real[]` of one dimension without NULLs.
    pub fn to_floats(&self) -> Option<Vec<f32>> {
        match self {
            Value::Array(array) if array.element == SqlType::Float4 && array.dimensions.len() < 2 => array
                .items
                .iter()
                .map(|it| if let Value::Float4(element) = it { Some(*element) } else { None })
                .collect(),
            _ => None,
        }
    }

    /// Whether it is NULL.
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// The type that the value has by itself; `Unknown` for NULL.
    pub fn natural_type(&self) -> SqlType {
        SqlType::from_engine(self.to_datum().natural_type())
    }

    /// Stricter than `==`: 1.0 and 1.00 are different numerics, and 0 and -0 different floats.
    pub fn identical(&self, other: &Value) -> bool {
        self.to_datum().identical(&other.to_datum())
    }

    /// PostgreSQL's order of two values of one type. NULL sorts last.
    pub fn order(&self, other: &Value) -> Ordering {
        self.to_datum().order(&other.to_datum())
    }

    #[inline]
    pub(crate) fn from_datum(datum: Datum) -> Value {
        match datum {
            Datum::Null => Value::Null,
            Datum::Bool(it) => Value::Bool(it),
            Datum::Int2(it) => Value::Int2(it),
            Datum::Int4(it) => Value::Int4(it),
            Datum::Int8(it) => Value::Int8(it),
            Datum::Float4(it) => Value::Float4(it),
            Datum::Float8(it) => Value::Float8(it),
            Datum::Numeric(it) => Value::Numeric(it),
            Datum::Text(it) => Value::Text(it),
            Datum::Bytea(it) => Value::Bytea(it),
            Datum::Date(it) => Value::Date(it),
            Datum::Timestamp(it) => Value::Timestamp(it),
            Datum::Timestamptz(it) => Value::Timestamptz(it),
            Datum::Interval(it) => Value::Interval(it),
            Datum::Uuid(it) => Value::Uuid(it),
            Datum::Time(it) => Value::Time(it),
            Datum::Jsonb(it) => Value::Jsonb(it),
            Datum::Array(it) => Value::Array(ArrayValue::from_engine(&it)),
            Datum::Record(it) => Value::Record(RecordValue::from_engine(&it)),
        }
    }

    /// The usual types of keys are converted in line: a point read is short enough for a call to show.
    #[inline(always)]
    pub(crate) fn to_datum(&self) -> Datum {
        match self {
            Value::Int4(it) => Datum::Int4(*it),
            Value::Int8(it) => Datum::Int8(*it),
            Value::Text(it) => Datum::Text(it.clone()),
            other => other.any_to_datum(),
        }
    }

    /// A malformed vector becomes an empty one, which every statement refuses.
    pub(crate) fn to_datum_of(&self, ty: orrery_types::SqlType) -> Datum {
        of_exposed(self.to_datum(), ty).unwrap_or_else(|_| Datum::Bytea([].into()))
    }

    fn any_to_datum(&self) -> Datum {
        match self {
            Value::Null => Datum::Null,
            Value::Bool(it) => Datum::Bool(*it),
            Value::Int2(it) => Datum::Int2(*it),
            Value::Int4(it) => Datum::Int4(*it),
            Value::Int8(it) => Datum::Int8(*it),
            Value::Float4(it) => Datum::Float4(*it),
            Value::Float8(it) => Datum::Float8(*it),
            Value::Numeric(it) => Datum::Numeric(it.clone()),
            Value::Text(it) => Datum::Text(it.clone()),
            Value::Bytea(it) => Datum::Bytea(it.clone()),
            Value::Date(it) => Datum::Date(*it),
            Value::Timestamp(it) => Datum::Timestamp(*it),
            Value::Timestamptz(it) => Datum::Timestamptz(*it),
            Value::Interval(it) => Datum::Interval(*it),
            Value::Uuid(it) => Datum::Uuid(*it),
            Value::Time(it) => Datum::Time(*it),
            Value::Jsonb(it) => Datum::Jsonb(normal_jsonb(it)),
            Value::Array(it) => Datum::Array(it.to_engine()),
            Value::Record(it) => Datum::Record(it.to_engine()),
        }
    }
}

macro_rules! value_from {
    ($($ty:ty => $variant:ident),*) => {$(
        impl From<$ty> for Value {
            fn from(value: $ty) -> Self {
                Value::$variant(value.into())
            }
        }
    )*};
}

value_from!(bool => Bool, i16 => Int2, i32 => Int4, i64 => Int8, f32 => Float4, f64 => Float8);
value_from!(&str => Text, String => Text, &[u8] => Bytea, Vec<u8> => Bytea);

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Value::Null, Into::into)
    }
}

/// The engine's form of parameters.
pub(crate) fn datums(values: &[Value]) -> Vec<Datum> {
    values.iter().map(Value::to_datum).collect()
}

/// As [`datums`], without an allocation for the few parameters that a point statement usually has.
#[inline]
pub(crate) fn with_datums<T>(values: &[Value], body: impl FnOnce(&[Datum]) -> T) -> T {
    let (one, two, three, four, many);
    body(match values {
        [] => &[],
        [a] => {
            one = [a.to_datum()];
            &one
        }
        [a, b] => {
            two = [a.to_datum(), b.to_datum()];
            &two
        }
        [a, b, c] => {
            three = [a.to_datum(), b.to_datum(), c.to_datum()];
            &three
        }
        [a, b, c, d] => {
            four = [a.to_datum(), b.to_datum(), c.to_datum(), d.to_datum()];
            &four
        }
        _ => {
            many = datums(values);
            &many
        }
    })
}

/// A [`Value`] whose text and bytes are borrowed from a row.
#[derive(Clone, Debug, PartialEq)]
pub enum ValueRef<'a> {
    /// NULL
    Null,
    /// `boolean`
    Bool(bool),
    /// `smallint`
    Int2(i16),
    /// `integer`
    Int4(i32),
    /// `bigint`
    Int8(i64),
    /// `real`
    Float4(f32),
    /// `double precision`
    Float8(f64),
    /// `numeric`
    Numeric(Numeric),
    /// `text`, `varchar`, `char` (padded), `json`, enums, and every [`SqlType::TextBacked`].
    Text(&'a str),
    /// `bytea`
    Bytea(&'a [u8]),
    /// `date`: days since 1970-01-01.
    Date(i32),
    /// `timestamp`: µs since 1970-01-01 00:00.
    Timestamp(i64),
    /// `timestamptz`: µs since 1970-01-01 00:00 UTC.
    Timestamptz(i64),
    /// `interval`
    Interval(Interval),
    /// `uuid`
    Uuid([u8; 16]),
    /// `time`: µs of the day.
    Time(i64),
    /// `jsonb`, in its normal form.
    Jsonb(&'a str),
    /// An array.
    Array(Arc<ArrayValue>),
    /// A row value.
    Record(Arc<RecordValue>),
}

impl<'a> ValueRef<'a> {
    #[inline]
    pub(crate) fn from_engine(value: DatumRef<'a>) -> Self {
        match value {
            DatumRef::Null => ValueRef::Null,
            DatumRef::Bool(it) => ValueRef::Bool(it),
            DatumRef::Int2(it) => ValueRef::Int2(it),
            DatumRef::Int4(it) => ValueRef::Int4(it),
            DatumRef::Int8(it) => ValueRef::Int8(it),
            DatumRef::Float4(it) => ValueRef::Float4(it),
            DatumRef::Float8(it) => ValueRef::Float8(it),
            DatumRef::Numeric(it) => ValueRef::Numeric(it),
            DatumRef::Text(it) => ValueRef::Text(it),
            DatumRef::Bytea(it) => ValueRef::Bytea(it),
            DatumRef::Date(it) => ValueRef::Date(it),
            DatumRef::Timestamp(it) => ValueRef::Timestamp(it),
            DatumRef::Timestamptz(it) => ValueRef::Timestamptz(it),
            DatumRef::Interval(it) => ValueRef::Interval(it),
            DatumRef::Uuid(it) => ValueRef::Uuid(it),
            DatumRef::Time(it) => ValueRef::Time(it),
            DatumRef::Jsonb(it) => ValueRef::Jsonb(it),
            DatumRef::Array(it) => ValueRef::Array(ArrayValue::from_engine(&it)),
            DatumRef::Record(it) => ValueRef::Record(RecordValue::from_engine(&it)),
        }
    }
}

impl<'a> From<&'a Value> for ValueRef<'a> {
    #[inline]
    fn from(value: &'a Value) -> Self {
        match value {
            Value::Null => ValueRef::Null,
            Value::Bool(it) => ValueRef::Bool(*it),
            Value::Int2(it) => ValueRef::Int2(*it),
            Value::Int4(it) => ValueRef::Int4(*it),
            Value::Int8(it) => ValueRef::Int8(*it),
            Value::Float4(it) => ValueRef::Float4(*it),
            Value::Float8(it) => ValueRef::Float8(*it),
            Value::Numeric(it) => ValueRef::Numeric(it.clone()),
            Value::Text(it) => ValueRef::Text(it),
            Value::Bytea(it) => ValueRef::Bytea(it),
            Value::Date(it) => ValueRef::Date(*it),
            Value::Timestamp(it) => ValueRef::Timestamp(*it),
            Value::Timestamptz(it) => ValueRef::Timestamptz(*it),
            Value::Interval(it) => ValueRef::Interval(*it),
            Value::Uuid(it) => ValueRef::Uuid(*it),
            Value::Time(it) => ValueRef::Time(*it),
            Value::Jsonb(it) => ValueRef::Jsonb(it),
            Value::Array(it) => ValueRef::Array(it.clone()),
            Value::Record(it) => ValueRef::Record(it.clone()),
        }
    }
}

impl From<ValueRef<'_>> for Value {
    fn from(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::Null => Value::Null,
            ValueRef::Bool(it) => Value::Bool(it),
            ValueRef::Int2(it) => Value::Int2(it),
            ValueRef::Int4(it) => Value::Int4(it),
            ValueRef::Int8(it) => Value::Int8(it),
            ValueRef::Float4(it) => Value::Float4(it),
            ValueRef::Float8(it) => Value::Float8(it),
            ValueRef::Numeric(it) => Value::Numeric(it),
            ValueRef::Text(it) => Value::Text(it.into()),
            ValueRef::Bytea(it) => Value::Bytea(it.into()),
            ValueRef::Date(it) => Value::Date(it),
            ValueRef::Timestamp(it) => Value::Timestamp(it),
            ValueRef::Timestamptz(it) => Value::Timestamptz(it),
            ValueRef::Interval(it) => Value::Interval(it),
            ValueRef::Uuid(it) => Value::Uuid(it),
            ValueRef::Time(it) => Value::Time(it),
            ValueRef::Jsonb(it) => Value::Jsonb(it.into()),
            ValueRef::Array(it) => Value::Array(it),
            ValueRef::Record(it) => Value::Record(it),
        }
    }
}

/// An array of any number of dimensions.
#[derive(Clone, Debug, PartialEq)]
pub struct ArrayValue {
    /// The type of its elements.
    pub element: SqlType,
    /// The `length` and `lower` bound of each dimension, outermost first. An empty array has none.
    pub dimensions: Vec<Dimension>,
    /// The elements; the last subscript varies fastest.
    pub items: Vec<Value>,
}

impl ArrayValue {
    /// Its bytes in an Arrow column.
    pub fn encode(&self) -> Vec<u8> {
        self.to_engine().encode()
    }

    /// Bytes that sort as the array does.
    pub fn key(&self) -> Vec<u8> {
        self.to_engine().key()
    }

    /// See [`Value::order`].
    pub fn order(&self, other: &ArrayValue) -> Ordering {
        self.to_engine().order(&other.to_engine())
    }

    /// See [`Value::identical`].
    pub fn identical(&self, other: &ArrayValue) -> bool {
        self.to_engine().identical(&other.to_engine())
    }

    /// Appends its text, such as `{1,2}`.
    pub fn format_into(&self, into: &mut String, settings: FormatSettings) {
        self.to_engine().format_into(into, settings);
    }

    /// Appends its text as an `int2vector`, such as `1 2`.
    pub fn format_vector(&self, into: &mut String, settings: FormatSettings) {
        self.to_engine().format_vector(into, settings);
    }

    fn from_engine(array: &array::ArrayValue) -> Arc<ArrayValue> {
        let items =
            array.items.iter().map(|it| Value::from_datum(exposed(it.clone(), array.element))).collect();
        Arc::new(ArrayValue {
            element: SqlType::from_engine(array.element),
            dimensions: array.dimensions.clone(),
            items,
        })
    }

    fn to_engine(&self) -> Arc<array::ArrayValue> {
        let (element, dimensions) = (self.element.to_engine(), self.dimensions.clone());
        Arc::new(array::ArrayValue {
            element,
            dimensions,
            items: self.items.iter().map(|it| it.to_datum_of(element)).collect(),
        })
    }
}

/// A row value.
#[derive(Clone, Debug, PartialEq)]
pub struct RecordValue {
    /// Its fields, in order.
    pub fields: Vec<RecordField>,
}

/// A field of a [`RecordValue`].
#[derive(Clone, Debug, PartialEq)]
pub struct RecordField {
    /// Its name.
    pub name: Arc<str>,
    /// Its type, without a modifier.
    pub ty: SqlType,
    /// Its value.
    pub value: Value,
}

impl RecordValue {
    /// Its bytes in an Arrow column.
    pub fn encode(&self) -> Vec<u8> {
        self.to_engine().encode()
    }

    /// Bytes that sort as the row does.
    pub fn key(&self) -> Vec<u8> {
        self.to_engine().key()
    }

    /// See [`Value::order`]. Errors: 42804 for rows of different shapes.
    pub fn order(&self, other: &RecordValue) -> Result<Ordering> {
        self.to_engine().order(&other.to_engine())
    }

    /// See [`Value::identical`].
    pub fn identical(&self, other: &RecordValue) -> bool {
        self.to_engine().identical(&other.to_engine())
    }

    /// Appends its text, such as `(1,a)`.
    pub fn format_into(&self, into: &mut String, settings: FormatSettings) {
        self.to_engine().format_into(into, settings);
    }

    fn from_engine(record: &record::RecordValue) -> Arc<RecordValue> {
        let field = |it: &record::Field| RecordField {
            name: it.name.clone(),
            ty: SqlType::from_engine(it.ty),
            value: Value::from_datum(exposed(it.value.clone(), it.ty)),
        };
        Arc::new(RecordValue { fields: record.fields.iter().map(field).collect() })
    }

    fn to_engine(&self) -> Arc<record::RecordValue> {
        let field = |it: &RecordField| record::Field {
            name: it.name.clone(),
            ty: it.ty.to_engine(),
            value: it.value.to_datum_of(it.ty.to_engine()),
        };
        Arc::new(record::RecordValue { fields: self.fields.iter().map(field).collect() })
    }
}

/// Operators and keys rely on the normal form. A text that is no JSON stays as it is, since this conversion cannot fail.
fn normal_jsonb(text: &Arc<str>) -> Arc<str> {
    orrery_types::json::normalize(text).map_or_else(|_| text.clone(), Arc::from)
}
