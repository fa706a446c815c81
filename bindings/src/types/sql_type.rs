//! SQL types.

use super::Value;
use orrery_base::Result;
use orrery_types::text_backed;
use orrery_types::vector::VectorKind;
use orrery_types::{Reg, SqlType as EngineType};
use std::fmt;

/// A SQL type with its modifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SqlType {
    /// The type of a bare NULL, or of a parameter whose type is not known yet.
    Unknown,
    /// `boolean`
    Bool,
    /// `smallint`
    Int2,
    /// `integer`
    Int4,
    /// `bigint`
    Int8,
    /// `real`
    Float4,
    /// `double precision`
    Float8,
    /// `numeric`; each value has its own scale.
    Numeric,
    /// `numeric(p, s)` with p ≤ 38.
    Decimal {
        /// Digits in all, 1 to 38.
        precision: u8,
        /// Digits after the point.
        scale: u8,
    },
    /// `text`
    Text,
    /// `varchar(n)`, n in characters.
    Varchar(Option<u32>),
    /// `bytea`
    Bytea,
    /// `date`
    Date,
    /// `timestamp without time zone`
    Timestamp,
    /// `timestamp with time zone`
    Timestamptz,
    /// `interval`
    Interval,
    /// `uuid`
    Uuid,
    /// `time without time zone`
    Time,
    /// `char(n)`, n in characters.
    Char(Option<u32>),
    /// `json`
    Json,
    /// `jsonb`
    Jsonb,
    /// `name`
    Name,
    /// `"char"`
    QuotedChar,
    /// A row of the composite type or table with this id; 0 for an anonymous record.
    Record(u32),
    /// The enum type with this id. Its values are their labels.
    Enum(u32),
    /// `oid`, `regclass` and the other object identifiers.
    Reg(Reg),
    /// Any other type, such as `inet`, `money`, `sparsevec` or a range. Its values are [`Value::Text`].
    TextBacked(TextBacked),
    /// An array of any number of dimensions. `vector` and `halfvec` are arrays of `real` with names of their own.
    Array(Element),
    /// A type whose modifier rounds values when they are stored or cast, such as `timestamp(3)`.
    Fitted(Typmod),
}

impl SqlType {
    /// `anyarray`
    pub const ANY_ARRAY: SqlType = SqlType::from_engine(EngineType::ANY_ARRAY);

    /// Its number in stored bytes, which never changes.
    pub const fn tag(&self) -> u8 {
        self.to_engine().tag()
    }

    /// The array type of this type; `None` for arrays and `Unknown`.
    pub fn array(&self) -> Option<SqlType> {
        self.to_engine().array().map(SqlType::from_engine)
    }

    /// The element type of an array type.
    pub fn element(&self) -> Option<SqlType> {
        if let SqlType::Array(element) = self { Some(element.ty()) } else { None }
    }

    /// Whether it is pgvector's `vector` or `halfvec`.
    pub fn is_dense_vector(&self) -> bool {
        matches!(self, SqlType::Array(Element(EngineType::Vector(..))))
    }

    /// Whether it is `int2vector` or `oidvector`.
    pub fn is_vector(&self) -> bool {
        self.to_engine().is_vector()
    }

    /// Whether its values are ordered by a derived key and not by their bytes.
    pub fn is_keyed(&self) -> bool {
        self.to_engine().is_keyed()
    }

    /// A number that identifies the type with its modifier. Not for arrays.
    pub fn code(&self) -> i64 {
        self.to_engine().code()
    }

    /// PostgreSQL's full name, with the modifier.
    pub fn name(&self) -> String {
        self.to_engine().name()
    }

    /// PostgreSQL's name without the modifier.
    pub fn base_name(&self) -> &'static str {
        self.to_engine().base_name()
    }

    /// The type by which functions are resolved: `Decimal` is `Numeric`, `Varchar` and `Name` are `Text`.
    pub fn base(&self) -> SqlType {
        SqlType::from_engine(self.to_engine().base())
    }

    /// The type without its modifier; `varchar` stays `varchar`.
    pub fn base_of_value(&self) -> SqlType {
        SqlType::from_engine(self.to_engine().base_of_value())
    }

    /// The Arrow layout of its columns in a [`Batch`](crate::Batch).
    pub fn arrow(&self) -> arrow_schema::DataType {
        self.to_engine().arrow()
    }

    /// The largest value of an integer type; for any other type, of `bigint`.
    pub fn integer_max(&self) -> i64 {
        self.to_engine().integer_max()
    }

    /// The smallest value of an integer type; for any other type, of `bigint`.
    pub fn integer_min(&self) -> i64 {
        self.to_engine().integer_min()
    }

    /// Whether it is one of the number types.
    pub fn is_numeric(&self) -> bool {
        self.to_engine().is_numeric()
    }

    /// The type with this [`SqlType::tag`]; `None` if there is none, or if it needs a modifier.
    pub const fn of_tag(tag: u8) -> Option<SqlType> {
        match EngineType::of_tag(tag) {
            Some(ty) => Some(SqlType::from_engine(ty)),
            None => None,
        }
    }

    /// The type with this [`SqlType::code`].
    pub fn of_code(code: i64) -> SqlType {
        SqlType::from_engine(EngineType::of_code(code))
    }

    /// The type without a modifier that rounds ([`SqlType::Fitted`]).
    pub const fn layout(self) -> SqlType {
        SqlType::from_engine(self.to_engine().layout())
    }

    #[inline]
    pub(crate) const fn from_engine(ty: EngineType) -> SqlType {
        match ty {
            EngineType::Unknown => SqlType::Unknown,
            EngineType::Bool => SqlType::Bool,
            EngineType::Int2 => SqlType::Int2,
            EngineType::Int4 => SqlType::Int4,
            EngineType::Int8 => SqlType::Int8,
            EngineType::Float4 => SqlType::Float4,
            EngineType::Float8 => SqlType::Float8,
            EngineType::Numeric => SqlType::Numeric,
            EngineType::Text => SqlType::Text,
            EngineType::Bytea => SqlType::Bytea,
            EngineType::Date => SqlType::Date,
            EngineType::Timestamp => SqlType::Timestamp,
            EngineType::Timestamptz => SqlType::Timestamptz,
            EngineType::Interval => SqlType::Interval,
            EngineType::Uuid => SqlType::Uuid,
            EngineType::Time => SqlType::Time,
            EngineType::Json => SqlType::Json,
            EngineType::Jsonb => SqlType::Jsonb,
            EngineType::Name => SqlType::Name,
            EngineType::QuotedChar => SqlType::QuotedChar,
            EngineType::Decimal { precision, scale } => SqlType::Decimal { precision, scale },
            EngineType::Varchar(limit) => SqlType::Varchar(limit),
            EngineType::Char(limit) => SqlType::Char(limit),
            EngineType::Record(id) => SqlType::Record(id),
            EngineType::Enum(id) => SqlType::Enum(id),
            EngineType::Reg(kind) => SqlType::Reg(kind),
            EngineType::TextBacked(_) | EngineType::Vector(VectorKind::Sparse, _) => {
                SqlType::TextBacked(TextBacked(ty))
            }
            EngineType::Array(_) | EngineType::Vector(..) => SqlType::Array(Element(ty)),
            EngineType::Typmod(typmod) => SqlType::Fitted(Typmod(typmod)),
        }
    }

    #[inline]
    pub(crate) const fn to_engine(self) -> EngineType {
        match self {
            SqlType::Unknown => EngineType::Unknown,
            SqlType::Bool => EngineType::Bool,
            SqlType::Int2 => EngineType::Int2,
            SqlType::Int4 => EngineType::Int4,
            SqlType::Int8 => EngineType::Int8,
            SqlType::Float4 => EngineType::Float4,
            SqlType::Float8 => EngineType::Float8,
            SqlType::Numeric => EngineType::Numeric,
            SqlType::Text => EngineType::Text,
            SqlType::Bytea => EngineType::Bytea,
            SqlType::Date => EngineType::Date,
            SqlType::Timestamp => EngineType::Timestamp,
            SqlType::Timestamptz => EngineType::Timestamptz,
            SqlType::Interval => EngineType::Interval,
            SqlType::Uuid => EngineType::Uuid,
            SqlType::Time => EngineType::Time,
            SqlType::Json => EngineType::Json,
            SqlType::Jsonb => EngineType::Jsonb,
            SqlType::Name => EngineType::Name,
            SqlType::QuotedChar => EngineType::QuotedChar,
            SqlType::Decimal { precision, scale } => EngineType::Decimal { precision, scale },
            SqlType::Varchar(limit) => EngineType::Varchar(limit),
            SqlType::Char(limit) => EngineType::Char(limit),
            SqlType::Record(id) => EngineType::Record(id),
            SqlType::Enum(id) => EngineType::Enum(id),
            SqlType::Reg(kind) => EngineType::Reg(kind),
            SqlType::TextBacked(TextBacked(ty)) | SqlType::Array(Element(ty)) => ty,
            SqlType::Fitted(Typmod(typmod)) => EngineType::Typmod(typmod),
        }
    }
}

impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_engine().fmt(f)
    }
}

/// The element type of a [`SqlType::Array`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Element(EngineType);

impl Element {
    /// The type; `Unknown` for [`SqlType::ANY_ARRAY`].
    pub const fn ty(self) -> SqlType {
        if let EngineType::Array(element) = self.0 {
            SqlType::from_engine(element.ty())
        } else {
            SqlType::Float4
        }
    }
}

impl fmt::Debug for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let EngineType::Array(element) = self.0 { element.fmt(f) } else { fmt::Debug::fmt(&self.0, f) }
    }
}

/// Which type a [`SqlType::TextBacked`] is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TextBacked(EngineType);

impl TextBacked {
    /// The type as SQL writes it.
    pub fn name(self) -> String {
        self.0.name()
    }

    /// The type without its modifier.
    pub fn base(self) -> TextBacked {
        TextBacked(self.0.base())
    }
}

/// Released programs can call the methods of the engine's type. For a `sparsevec` those treat values as plain texts.
impl std::ops::Deref for TextBacked {
    type Target = text_backed::TextBacked;

    fn deref(&self) -> &Self::Target {
        if let EngineType::TextBacked(own) = &self.0 { own } else { &text_backed::TextBacked::Refcursor }
    }
}

impl fmt::Debug for TextBacked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let EngineType::TextBacked(own) = self.0 { own.fmt(f) } else { fmt::Debug::fmt(&self.0, f) }
    }
}

/// The type and modifier of a [`SqlType::Fitted`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Typmod(orrery_types::Typmod);

impl Typmod {
    /// The type without the modifier.
    pub const fn layout(self) -> SqlType {
        SqlType::from_engine(self.0.layout())
    }

    /// The type as SQL writes it.
    pub fn name(self) -> String {
        self.0.name()
    }

    /// The digits of fractional seconds, if fewer than six.
    pub fn digits(self) -> Option<u16> {
        self.0.digits()
    }

    /// An interval's first and last field, from 0 (year) to 5 (second), if the type names them.
    pub fn interval_fields(self) -> Option<(usize, usize)> {
        self.0.interval_fields()
    }

    /// The type's tag, precision and scale.
    pub const fn parts(self) -> (u8, u16, i16) {
        self.0.parts()
    }

    /// Rounds a value as the type does. Errors: 22003, 22008.
    pub fn fit(self, value: &Value) -> Result<Value> {
        self.0.fit(&value.to_datum()).map(Value::from_datum)
    }
}

impl fmt::Debug for Typmod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
