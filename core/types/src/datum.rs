//! A single SQL value.

use crate::SqlType;
use crate::array::ArrayValue;
use crate::civil::interval_key;
use crate::numeric::Numeric;
use crate::record::RecordValue;
use std::cmp::Ordering;
use std::sync::Arc;

/// One value. Its type is known from where it stands; `Null` fits every type.
#[derive(Clone, Debug, PartialEq)]
pub enum Datum {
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
    /// `numeric`, with or without a modifier.
    Numeric(Numeric),
    /// `text`, `varchar`, `json`, and `char`, padded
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
    Array(Arc<ArrayValue>),
    /// A row value.
    Record(Arc<RecordValue>),
}

/// An interval: three parts that do not convert into one another (PostgreSQL documentation, 8.5.4).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interval {
    /// Months.
    pub months: i32,
    /// Days.
    pub days: i32,
    /// Microseconds.
    pub micros: i64,
}

impl Interval {
    /// `infinity`, as PostgreSQL stores and sends it. With each part at its greatest, it sorts last without a rule of its own.
    pub const INFINITY: Interval = Interval { months: i32::MAX, days: i32::MAX, micros: i64::MAX };
    /// `-infinity`
    pub const NEG_INFINITY: Interval = Interval { months: i32::MIN, days: i32::MIN, micros: i64::MIN };

    /// Whether it is neither of the two infinities.
    pub fn is_finite(self) -> bool {
        self != Interval::INFINITY && self != Interval::NEG_INFINITY
    }
}

impl Datum {
    /// Whether nothing tells the two apart: unlike under `==`, 1.0 and 1.00 are two numerics, and 0 and -0 two floats.
    pub fn identical(&self, other: &Datum) -> bool {
        match (self, other) {
            (Datum::Float4(a), Datum::Float4(b)) => a.to_bits() == b.to_bits(),
            (Datum::Float8(a), Datum::Float8(b)) => a.to_bits() == b.to_bits(),
            (Datum::Numeric(a), Datum::Numeric(b)) => a == b && a.scale() == b.scale(),
            (Datum::Array(a), Datum::Array(b)) => Arc::ptr_eq(a, b) || a.identical(b),
            (Datum::Record(a), Datum::Record(b)) => a.identical(b),
            (a, b) => a == b,
        }
    }

    /// The type a value has by itself; of NULL, `Unknown`.
    pub fn natural_type(&self) -> SqlType {
        match self {
            Datum::Null => SqlType::Unknown,
            Datum::Bool(_) => SqlType::Bool,
            Datum::Int2(_) => SqlType::Int2,
            Datum::Int4(_) => SqlType::Int4,
            Datum::Int8(_) => SqlType::Int8,
            Datum::Float4(_) => SqlType::Float4,
            Datum::Float8(_) => SqlType::Float8,
            Datum::Numeric(_) => SqlType::Numeric,
            Datum::Text(_) => SqlType::Text,
            Datum::Bytea(_) => SqlType::Bytea,
            Datum::Date(_) => SqlType::Date,
            Datum::Timestamp(_) => SqlType::Timestamp,
            Datum::Timestamptz(_) => SqlType::Timestamptz,
            Datum::Interval(_) => SqlType::Interval,
            Datum::Uuid(_) => SqlType::Uuid,
            Datum::Time(_) => SqlType::Time,
            Datum::Jsonb(_) => SqlType::Jsonb,
            Datum::Array(array) => array.element.array().unwrap_or(SqlType::Unknown),
            Datum::Record(_) => SqlType::Record(0),
        }
    }

    /// An integer of no type in particular: of the smallest that holds it, as PostgreSQL's clients send those of languages with one.
    pub fn integer(value: i64) -> Datum {
        match (i16::try_from(value), i32::try_from(value)) {
            (Ok(value), _) => Datum::Int2(value),
            (_, Ok(value)) => Datum::Int4(value),
            _ => Datum::Int8(value),
        }
    }

    /// Whether it is NULL.
    pub fn is_null(&self) -> bool {
        matches!(self, Datum::Null)
    }
}

macro_rules! datum_from {
    ($($ty:ty => $variant:ident),*) => {$(
        impl From<$ty> for Datum {
            fn from(value: $ty) -> Self {
                Datum::$variant(value.into())
            }
        }
    )*};
}

datum_from!(bool => Bool, i16 => Int2, i32 => Int4, i64 => Int8, f32 => Float4, f64 => Float8, &str => Text, String => Text);
datum_from!(&[u8] => Bytea, Vec<u8> => Bytea);

impl<T: Into<Datum>> From<Option<T>> for Datum {
    fn from(value: Option<T>) -> Self {
        value.map_or(Datum::Null, Into::into)
    }
}

impl Datum {
    /// PostgreSQL's order of two values of one type that are not NULL (NULL sorts last here).
    pub fn order(&self, other: &Datum) -> Ordering {
        use Datum::{
            Array, Bool, Bytea, Date, Float4, Float8, Int2, Int4, Int8, Interval, Jsonb, Null, Numeric,
            Record, Text, Time, Timestamp, Timestamptz, Uuid,
        };
        match (self, other) {
            (Null, Null) => Ordering::Equal,
            (Null, _) => Ordering::Greater,
            (_, Null) => Ordering::Less,
            (Bool(a), Bool(b)) => a.cmp(b),
            (Int2(a), Int2(b)) => a.cmp(b),
            (Int4(a), Int4(b)) | (Date(a), Date(b)) => a.cmp(b),
            (Int8(a), Int8(b)) | (Timestamp(a), Timestamp(b)) | (Timestamptz(a), Timestamptz(b)) => a.cmp(b),
            (Float4(a), Float4(b)) => float_order(f64::from(*a), f64::from(*b)),
            (Float8(a), Float8(b)) => float_order(*a, *b),
            (Numeric(a), Numeric(b)) => a.cmp(b),
            (Text(a), Text(b)) => a.as_bytes().cmp(b.as_bytes()),
            (Time(a), Time(b)) => a.cmp(b),
            (Jsonb(a), Jsonb(b)) => crate::json::key(a).cmp(&crate::json::key(b)),
            (Array(a), Array(b)) => a.order(b),
            (Record(a), Record(b)) => a.key().cmp(&b.key()),
            (Bytea(a), Bytea(b)) => a.cmp(b),
            (Interval(a), Interval(b)) => interval_key(*a).cmp(&interval_key(*b)),
            (Uuid(a), Uuid(b)) => a.cmp(b),
            // The binder gives both sides one type.
            _ => Ordering::Equal,
        }
    }
}

/// PostgreSQL's order of floats.
#[inline]
pub fn float_order(left: f64, right: f64) -> Ordering {
    left.partial_cmp(&right).unwrap_or_else(|| left.is_nan().cmp(&right.is_nan()))
}

impl Datum {
    /// [`Datum::order`] for values of this type. A text does not know that it is of a text-backed one.
    pub fn order_as(&self, other: &Datum, ty: SqlType) -> std::cmp::Ordering {
        match (self, other, ty) {
            (Datum::Text(a), Datum::Text(b), SqlType::TextBacked(own)) if own.is_keyed() => {
                own.key(a).cmp(&own.key(b))
            }
            (Datum::Bytea(a), Datum::Bytea(b), SqlType::Vector(kind, _)) => kind.key(a).cmp(&kind.key(b)),
            _ => self.order(other),
        }
    }
}
