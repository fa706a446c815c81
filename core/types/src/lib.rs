//! SQL types and how each is stored in an Arrow array.

pub mod allocation;
pub mod array;
pub mod blanks;
pub mod builtin_hint;
pub mod byte_search;
pub mod case;
pub mod catalog;
pub mod changes;
pub mod civil;
pub mod codec;
mod column_input;
pub mod columns;
pub mod datum;
pub mod encode;
pub mod encodings;
pub mod json;
pub mod jsonpath;
pub mod kernels;
pub mod key;
pub mod keywords;
mod logical_type;
pub mod names;
pub mod notice;
pub mod numeric;
pub mod parsing_size;
pub mod record;
pub mod regex;
mod row_fields;
pub mod scopes;
pub mod shared_map;
pub mod text;
pub mod text_backed;
pub mod value_bytes;
pub mod value_ref;
pub mod vector;
use crate::datum::{Datum, Interval};
use crate::text_backed::TextBacked;
use crate::vector::VectorKind;
use arrow_schema::{DataType, TimeUnit};
pub use logical_type::{Collation, LogicalType};
use orrery_base::Result;
pub use row_fields::{FieldList, RowFields};
use std::fmt;
use std::num::NonZeroU32;

/// A SQL type with its modifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SqlType {
    /// A literal or parameter whose type is not known yet. Never reaches the executor, but as the type of bare NULLs.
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
    /// `numeric` with a display scale per value.
    Numeric,
    /// `numeric(p, s)` with p ≤ 38: a decimal of 128 bits. The binder also gives it to derived values whose bounds it
    /// can prove.
    Decimal {
        /// Digits in all, 1 to 38.
        precision: u8,
        /// Digits after the point, 0 to precision.
        scale: u8,
    },
    /// `text`
    Text,
    /// `varchar(n)`, n in characters; without a limit it is `Text` with another name.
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
    /// `char(n)`, n in characters, stored padded; without a limit (`bpchar`) as given. Trailing spaces do not count.
    Char(Option<u32>),
    /// `json`: the text as it was given.
    Json,
    /// `jsonb`: the text in its normal form.
    Jsonb,
    /// `name`: a text of at most 63 bytes; longer ones are cut, as identifiers are.
    Name,
    /// `"char"`: a text of at most one ASCII character.
    QuotedChar,
    /// A row value, of the composite type or table with this id; 0: of no type in particular. See [`crate::record`].
    Record(u32),
    /// An enum type, by its id: its values are their labels' texts. Their order is known to the binder alone.
    Enum(u32),
    /// The number of an object of the catalog, `bigint` to everything but the binder, which knows what it is a number of.
    /// No result is of it, users get the name, or the number.
    Reg(Reg),
    /// A type whose values are texts in a normal form.
    TextBacked(TextBacked),
    /// An array of any number of dimensions. Of [`Element::ANY`]: any array, in the signatures of functions.
    Array(Element),
    /// A type with a modifier that counts when a value is given to a column or cast, and nowhere else: no column and no
    /// expression is of it, but of its [`SqlType::layout`].
    Typmod(Typmod),
    /// `vector`, `halfvec` or `sparsevec`, with its dimensions if they are declared. See [`crate::vector`].
    Vector(VectorKind, Option<NonZeroU32>),
}

/// What a number of the catalog is of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reg {
    /// `oid`
    Oid,
    /// `regclass`
    Class,
    /// `regtype`
    Type,
    /// `regnamespace`
    Namespace,
    /// `regproc`
    Proc,
    /// `regprocedure`
    Procedure,
    /// `regrole`
    Role,
    /// `regoperator`
    Operator,
}

impl Reg {
    /// Those that are written as names. Their places are stored.
    pub const NAMED: [Reg; 7] =
        [Reg::Class, Reg::Type, Reg::Namespace, Reg::Proc, Reg::Procedure, Reg::Role, Reg::Operator];
}

/// A modifier that rounds: `numeric(p, s)` that is no [`SqlType::Decimal`], fewer than six digits of seconds, or an interval's fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Typmod {
    tag: u8,
    precision: u16,
    scale: i16,
}

/// The fields of an interval that its type may name.
pub const INTERVAL_FIELDS: [&str; 6] = ["year", "month", "day", "hour", "minute", "second"];

impl Typmod {
    /// In the tag: the type is an array of such values (format 12).
    const ARRAY: u8 = 0x80;

    /// Whether it is that of an array's elements.
    pub const fn is_array(self) -> bool {
        self.tag & Typmod::ARRAY != 0
    }

    /// The same modifier, of one value.
    pub const fn of_element(self) -> Typmod {
        Typmod { tag: self.tag & !Typmod::ARRAY, ..self }
    }

    const fn of_array(self) -> Typmod {
        Typmod { tag: self.tag | Typmod::ARRAY, ..self }
    }

    /// `numeric(precision, scale)`
    pub const fn numeric(precision: u16, scale: i16) -> Typmod {
        Typmod { tag: SqlType::Numeric.tag(), precision, scale }
    }

    /// `timestamp(digits)` and the like, `digits` below 6. `None` for another type.
    pub const fn seconds(ty: SqlType, digits: u8) -> Option<Typmod> {
        match ty {
            SqlType::Time | SqlType::Timestamp | SqlType::Timestamptz | SqlType::Interval if digits < 6 => {
                Some(Typmod { tag: ty.tag(), precision: digits as u16, scale: 0 })
            }
            _ => None,
        }
    }

    /// `interval FIRST TO LAST (digits)`: the places of its fields in [`INTERVAL_FIELDS`].
    pub const fn interval(first: usize, last: usize, digits: u8) -> Typmod {
        let count = INTERVAL_FIELDS.len();
        let fields = (first * count + last) as i16 + 1;
        Typmod { tag: SqlType::Interval.tag(), precision: digits as u16, scale: fields }
    }

    /// The places of an interval's first and last field, where they are said.
    pub fn interval_fields(self) -> Option<(usize, usize)> {
        let fields = usize::try_from(self.scale).ok()?.checked_sub(1)?;
        let count = INTERVAL_FIELDS.len();
        (self.of_element().tag == SqlType::Interval.tag()).then_some((fields / count, fields % count))
    }

    /// Digits of seconds, if fewer than there are.
    pub fn digits(self) -> Option<u16> {
        Some(self.precision).filter(|digits| *digits < 6)
    }

    /// Its parts as they are stored.
    pub const fn parts(self) -> (u8, u16, i16) {
        (self.tag, self.precision, self.scale)
    }

    /// The other way round; `None` when there is no such modifier.
    pub fn of_parts(tag: u8, precision: u16, scale: i16) -> Option<Typmod> {
        if tag & Typmod::ARRAY != 0 {
            return Typmod::of_parts(tag & !Typmod::ARRAY, precision, scale).map(Typmod::of_array);
        }
        if tag == SqlType::Numeric.tag() {
            let is_one = (1..=1000).contains(&precision) && (-1000..=1000).contains(&scale);
            return is_one.then_some(Typmod::numeric(precision, scale));
        }
        let digits = u8::try_from(precision).ok()?;
        if tag == SqlType::Interval.tag() && scale > 0 {
            let typmod = Typmod { tag, precision, scale };
            return typmod
                .interval_fields()
                .filter(|it| it.0 <= it.1 && it.1 < 6 && digits <= 6)
                .map(|_| typmod);
        }
        Typmod::seconds(SqlType::of_tag(tag)?, digits)
    }

    /// The type without it.
    pub const fn layout(self) -> SqlType {
        match SqlType::of_tag(self.of_element().tag) {
            Some(ty) if self.is_array() => SqlType::Array(Element { tag: ty.tag(), modifier: 0 }),
            Some(ty) => ty,
            None => SqlType::Unknown,
        }
    }

    /// The value rounded. Errors: 22003, 22008.
    pub fn fit(self, value: &Datum) -> Result<Datum> {
        /// 2000-01-01 in µs since 1970: from there PostgreSQL rounds up and down.
        const EPOCH: i64 = 946_684_800_000_000;
        let unit = 10i64.pow(u32::from(6 - self.precision.min(6)));
        let round = |micros: i64| {
            let half = unit / 2;
            if micros >= 0 { (micros + half) / unit * unit } else { -((half - micros) / unit * unit) }
        };
        let round_timestamp = |micros: i64| -> Result<i64> {
            if micros == i64::MAX || micros == i64::MIN {
                return Ok(micros);
            }
            let since = micros.checked_sub(EPOCH).filter(|since| since.checked_add(unit).is_some());
            let since = since.ok_or_else(crate::civil::timestamp_out_of_range)?;
            Ok(round(since) + EPOCH)
        };
        Ok(match value {
            Datum::Array(array) => {
                let items = array.items.iter().map(|item| self.fit(item)).collect::<Result<_>>()?;
                Datum::Array(crate::array::ArrayValue { items, ..(**array).clone() }.into())
            }
            Datum::Numeric(value) => {
                Datum::Numeric(value.with_modifier(u32::from(self.precision), i32::from(self.scale))?)
            }
            Datum::Time(micros) => Datum::Time(round(*micros)),
            Datum::Timestamp(micros) => Datum::Timestamp(round_timestamp(*micros)?),
            Datum::Timestamptz(micros) => Datum::Timestamptz(round_timestamp(*micros)?),
            Datum::Interval(interval) if interval.is_finite() => {
                let last = self.interval_fields().map_or(5, |it| it.1);
                let interval = &crate::civil::cut_interval(*interval, last);
                let fits = interval.micros.checked_abs().and_then(|micros| micros.checked_add(unit));
                fits.ok_or_else(crate::civil::interval_out_of_range)?;
                Datum::Interval(Interval { micros: round(interval.micros), ..*interval })
            }
            other => other.clone(),
        })
    }

    /// As SQL writes it.
    pub fn name(self) -> String {
        if self.is_array() {
            return format!("{}[]", self.of_element().name());
        }
        let digits = self.precision;
        match self.layout() {
            SqlType::Numeric => format!("numeric({digits},{})", self.scale),
            SqlType::Interval => {
                let fields =
                    self.interval_fields().map_or_else(String::new, |(first, last)| match first == last {
                        true => format!(" {}", INTERVAL_FIELDS[first]),
                        false => format!(" {} to {}", INTERVAL_FIELDS[first], INTERVAL_FIELDS[last]),
                    });
                format!("interval{fields}{}", self.digits().map_or_else(String::new, |it| format!("({it})")))
            }
            other => {
                let (word, rest) = other.base_name().split_once(' ').unwrap_or((other.base_name(), ""));
                format!("{word}({digits}) {rest}")
            }
        }
    }
}

/// The type of an array's elements, with its modifier, in few bytes: a type cannot hold another one of its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Element {
    tag: u8,
    modifier: u32,
}

impl Element {
    /// Stands for any type in the signatures of functions.
    pub const ANY: Element = Element { tag: 0, modifier: 0 };
    /// Of an `int2vector`: an array from 0, written `1 2`. Only columns of the catalog are of it, and what is cast to it.
    pub const INT2_VECTOR: Element = Element { tag: SqlType::Int2.tag(), modifier: 1 };
    /// Likewise of an `oidvector`.
    pub const OID_VECTOR: Element = Element { tag: SqlType::Int8.tag(), modifier: 1 };
    /// Of an `oid[]` in a served statement, which is a `bigint[]` to everything but the protocol. Never stored.
    pub const OID: Element = Element { tag: SqlType::Int8.tag(), modifier: 2 };

    /// Of `regtype[]` and the like, whose values are those of a `bigint[]`.
    pub const fn of_reg(kind: Reg) -> Element {
        Element { modifier: Element::OID.modifier + kind as u32, ..Element::OID }
    }

    /// The other way round.
    pub const fn reg(self) -> Option<Reg> {
        let place = self.modifier.wrapping_sub(Element::of_reg(Reg::NAMED[0]).modifier) as usize;
        if self.tag == Element::OID.tag && place < Reg::NAMED.len() { Some(Reg::NAMED[place]) } else { None }
    }

    fn is_vector(self) -> bool {
        self == Element::INT2_VECTOR || self == Element::OID_VECTOR
    }

    /// For elements of a type; `None` for arrays, which have no arrays.
    pub const fn new(ty: SqlType) -> Option<Element> {
        let (tag, modifier) = match ty {
            SqlType::Unknown | SqlType::Array(_) | SqlType::Typmod(_) => return None,
            SqlType::Decimal { precision, scale } => (8, (precision as u32) << 8 | scale as u32),
            SqlType::Varchar(None) => (10, 0),
            SqlType::Varchar(Some(limit)) => (10, limit + 1),
            SqlType::Char(None) => (18, 0),
            SqlType::Char(Some(limit)) => (18, limit + 1),
            SqlType::Record(id) => (24, id),
            SqlType::Enum(id) => (25, id),
            SqlType::Vector(_, Some(dimensions)) => (ty.tag(), dimensions.get()),
            SqlType::TextBacked(TextBacked::Void) => (SqlType::Text.tag(), 0),
            SqlType::TextBacked(own) => (27, own.code()),
            // `oid[]` is `bigint[]`.
            SqlType::Reg(Reg::Oid) => (4, 0),
            SqlType::Reg(kind) => return Some(Element::of_reg(kind)),
            other => (other.tag(), 0),
        };
        Some(Element { tag, modifier })
    }

    /// The type; `Unknown` of [`Element::ANY`].
    pub const fn ty(self) -> SqlType {
        if let Some(kind) = self.reg() {
            return SqlType::Reg(kind);
        }
        let limit = if self.modifier == 0 { None } else { Some(self.modifier - 1) };
        match self.tag {
            8 => SqlType::Decimal { precision: (self.modifier >> 8) as u8, scale: self.modifier as u8 },
            10 => SqlType::Varchar(limit),
            18 => SqlType::Char(limit),
            24 => SqlType::Record(self.modifier),
            25 => SqlType::Enum(self.modifier),
            27 => match TextBacked::of_code(self.modifier) {
                Some(own) => SqlType::TextBacked(own),
                None => SqlType::Unknown,
            },
            tag => match SqlType::of_tag(tag) {
                Some(SqlType::Vector(kind, _)) => SqlType::Vector(kind, NonZeroU32::new(self.modifier)),
                Some(ty) => ty,
                None => SqlType::Unknown,
            },
        }
    }
}

impl SqlType {
    /// `anyarray` in a signature.
    pub const ANY_ARRAY: SqlType = SqlType::Array(Element::ANY);
    /// The result of a function that returns nothing. No column is of it.
    pub const VOID: SqlType = SqlType::TextBacked(TextBacked::Void);

    /// Its number in stored bytes: never changes.
    pub const fn tag(&self) -> u8 {
        match self {
            SqlType::Unknown => 0,
            SqlType::Bool => 1,
            SqlType::Int2 => 2,
            SqlType::Int4 => 3,
            SqlType::Int8 => 4,
            SqlType::Float4 => 5,
            SqlType::Float8 => 6,
            SqlType::Numeric => 7,
            SqlType::Decimal { .. } => 8,
            SqlType::Text => 9,
            SqlType::Varchar(_) => 10,
            SqlType::Bytea => 11,
            SqlType::Date => 12,
            SqlType::Timestamp => 13,
            SqlType::Timestamptz => 14,
            SqlType::Interval => 15,
            SqlType::Uuid => 16,
            SqlType::Time => 17,
            SqlType::Char(_) => 18,
            SqlType::Json => 19,
            SqlType::Jsonb => 20,
            SqlType::Array(_) => 21,
            SqlType::Name => 22,
            SqlType::Typmod(_) => 23,
            SqlType::Record(_) => 24,
            SqlType::Enum(_) => 25,
            SqlType::QuotedChar => 26,
            SqlType::TextBacked(_) => 27,
            SqlType::Reg(Reg::Oid) => 28,
            SqlType::Vector(kind, _) => 29 + *kind as u8,
            // Their values are numbers. Only the catalog says of what.
            SqlType::Reg(_) => 4,
        }
    }

    /// The type without a modifier of a number; `None` for those that need one, and for no number of ours.
    pub const fn of_tag(tag: u8) -> Option<SqlType> {
        Some(match tag {
            0 => SqlType::Unknown,
            1 => SqlType::Bool,
            2 => SqlType::Int2,
            3 => SqlType::Int4,
            4 => SqlType::Int8,
            5 => SqlType::Float4,
            6 => SqlType::Float8,
            7 => SqlType::Numeric,
            9 => SqlType::Text,
            11 => SqlType::Bytea,
            12 => SqlType::Date,
            13 => SqlType::Timestamp,
            14 => SqlType::Timestamptz,
            15 => SqlType::Interval,
            16 => SqlType::Uuid,
            17 => SqlType::Time,
            19 => SqlType::Json,
            20 => SqlType::Jsonb,
            22 => SqlType::Name,
            24 => SqlType::Record(0),
            25 => SqlType::Enum(0),
            26 => SqlType::QuotedChar,
            28 => SqlType::Reg(Reg::Oid),
            29..=31 => VectorKind::ALL[tag as usize - 29].ty(),
            _ => return None,
        })
    }

    /// The array type of this type. `None`: arrays and NULLs have none.
    pub fn array(&self) -> Option<SqlType> {
        match self {
            SqlType::Typmod(typmod) => (!typmod.is_array()).then(|| SqlType::Typmod(typmod.of_array())),
            other => Element::new(*other).map(SqlType::Array),
        }
    }

    /// The element type of an array type.
    pub fn element(&self) -> Option<SqlType> {
        match self {
            SqlType::Array(element) => Some(element.ty()),
            SqlType::Typmod(typmod) if typmod.is_array() => Some(SqlType::Typmod(typmod.of_element())),
            _ => None,
        }
    }

    /// What its values or their elements name, if it is `regclass` or the like, or an array of that.
    pub fn named_objects(self) -> Option<Reg> {
        match self.element().unwrap_or(self) {
            SqlType::Reg(kind) if kind != Reg::Oid => Some(kind),
            _ => None,
        }
    }

    /// The type with `bigint` in place of `regclass` and the like, as formats before 10 have it.
    #[must_use]
    pub fn as_numbers(self) -> SqlType {
        if self.named_objects().is_some() { self.base() } else { self }
    }

    /// The kind and the declared dimensions of one of pgvector's types.
    pub fn vector(self) -> Option<(VectorKind, Option<u32>)> {
        if let SqlType::Vector(kind, dimensions) = self {
            Some((kind, dimensions.map(NonZeroU32::get)))
        } else {
            None
        }
    }

    /// Whether it is one of pgvector's types, or an array of one.
    pub fn holds_vectors(self) -> bool {
        self.element().unwrap_or(self).vector().is_some()
    }

    /// The `(3)` of `vector(3)` or `vector(3)[]`; otherwise empty.
    pub fn vector_modifier(self) -> String {
        self.element()
            .unwrap_or(self)
            .vector()
            .and_then(|it| it.1)
            .map_or_else(String::new, |it| format!("({it})"))
    }

    /// Whether it is `int2vector` or `oidvector`.
    pub fn is_vector(&self) -> bool {
        matches!(self, SqlType::Array(element) if element.is_vector())
    }

    /// Whether nothing tells two equal values apart, so that one may stand for the other. `1.0` and `1.00` are equal, and so are `1 mon`
    /// and `30 days`. Every rewrite that merges or substitutes values must ask this.
    pub fn equals_are_identical(&self) -> bool {
        use SqlType::*;
        match self {
            Bool
            | Int2
            | Int4
            | Int8
            | Decimal { .. }
            | Text
            | Varchar(_)
            | Bytea
            | Date
            | Timestamp
            | Timestamptz
            | Uuid
            | Time
            | Name
            | QuotedChar
            | Enum(_)
            | Reg(_)
            | Json
            | Unknown => true,
            Float4 | Float8 | Numeric | Interval | Jsonb | Record(_) | Vector(..) => false,
            // With a length, all values are padded alike.
            Char(length) => length.is_some(),
            TextBacked(kind) => !kind.is_keyed(),
            Array(element) => element.ty().equals_are_identical(),
            Typmod(typmod) => typmod.layout().equals_are_identical(),
        }
    }

    /// Whether values compare by `value_key`, not by their bytes in an array.
    pub fn is_keyed(&self) -> bool {
        matches!(
            self,
            SqlType::Char(_) | SqlType::Jsonb | SqlType::Array(_) | SqlType::Record(_) | SqlType::Vector(..)
        ) || matches!(self, SqlType::TextBacked(own) if own.is_keyed())
    }

    /// A number that says which type it is, with its modifier. Of no array.
    pub fn code(&self) -> i64 {
        if let SqlType::Typmod(typmod) = self {
            let (tag, precision, scale) = typmod.parts();
            return 1 << 48 | i64::from(tag) << 32 | i64::from(precision) << 16 | i64::from(scale as u16);
        }
        Element::new(*self).map_or(0, |it| i64::from(it.tag) << 32 | i64::from(it.modifier))
    }

    /// The type of such a number.
    pub fn of_code(code: i64) -> SqlType {
        let (tag, modifier) = ((code >> 32) as u8, code as u32);
        if code >> 48 == 0 {
            return Element { tag, modifier }.ty();
        }
        let typmod = Typmod::of_parts(tag, (modifier >> 16) as u16, modifier as i16);
        typmod.map_or(SqlType::Unknown, SqlType::Typmod)
    }

    /// PostgreSQL's full name, with the modifier.
    pub fn name(&self) -> String {
        match self {
            SqlType::Decimal { precision, scale } => format!("numeric({precision},{scale})"),
            SqlType::Varchar(Some(limit)) => format!("character varying({limit})"),
            SqlType::Char(Some(limit)) => format!("character({limit})"),

            SqlType::Array(element) if !element.is_vector() => format!("{}[]", element.ty().name()),
            SqlType::Typmod(typmod) => typmod.name(),
            SqlType::TextBacked(own) => own.name(),
            SqlType::Vector(kind, Some(dimensions)) => format!("{}({dimensions})", kind.name()),
            other => other.base_name().to_owned(),
        }
    }

    /// PostgreSQL's name without the modifier, as error messages have it.
    pub fn base_name(&self) -> &'static str {
        match self {
            SqlType::Unknown => "unknown",
            SqlType::Bool => "boolean",
            SqlType::Int2 => "smallint",
            SqlType::Int4 => "integer",
            SqlType::Int8 => "bigint",
            SqlType::Float4 => "real",
            SqlType::Float8 => "double precision",
            SqlType::Numeric | SqlType::Decimal { .. } => "numeric",
            SqlType::Text => "text",
            SqlType::Varchar(_) => "character varying",
            SqlType::Bytea => "bytea",
            SqlType::Vector(kind, _) => kind.name(),
            SqlType::Date => "date",
            SqlType::Timestamp => "timestamp without time zone",
            SqlType::Timestamptz => "timestamp with time zone",
            SqlType::Interval => "interval",
            SqlType::Uuid => "uuid",
            SqlType::Time => "time without time zone",
            SqlType::Char(None) => "bpchar",
            SqlType::Char(Some(_)) => "character",
            SqlType::Json => "json",
            SqlType::Jsonb => "jsonb",
            SqlType::Name => "name",
            SqlType::QuotedChar => "\"char\"",
            SqlType::Record(_) => "record",
            SqlType::Enum(_) => "enum",
            SqlType::TextBacked(own) => own.about().name,
            SqlType::Reg(Reg::Oid) => "oid",
            SqlType::Reg(Reg::Class) => "regclass",
            SqlType::Reg(Reg::Type) => "regtype",
            SqlType::Reg(Reg::Namespace) => "regnamespace",
            SqlType::Reg(Reg::Proc) => "regproc",
            SqlType::Reg(Reg::Procedure) => "regprocedure",
            SqlType::Reg(Reg::Role) => "regrole",
            SqlType::Reg(Reg::Operator) => "regoperator",
            SqlType::Typmod(typmod) => typmod.layout().base_name(),
            SqlType::Array(Element::INT2_VECTOR) => "int2vector",
            SqlType::Array(Element::OID_VECTOR) => "oidvector",
            SqlType::Array(element) => match element.ty() {
                SqlType::Unknown => "anyarray",
                SqlType::Bool => "boolean[]",
                SqlType::Int2 => "smallint[]",
                SqlType::Int4 => "integer[]",
                SqlType::Int8 => "bigint[]",
                SqlType::Float4 => "real[]",
                SqlType::Float8 => "double precision[]",
                SqlType::Numeric | SqlType::Decimal { .. } => "numeric[]",
                SqlType::Text => "text[]",
                SqlType::Varchar(_) => "character varying[]",
                SqlType::Bytea => "bytea[]",
                SqlType::Vector(kind, _) => kind.array_name(),
                SqlType::Date => "date[]",
                SqlType::Timestamp => "timestamp without time zone[]",
                SqlType::Timestamptz => "timestamp with time zone[]",
                SqlType::Interval => "interval[]",
                SqlType::Uuid => "uuid[]",
                SqlType::Time => "time without time zone[]",
                SqlType::Char(None) => "bpchar[]",
                SqlType::Char(Some(_)) => "character[]",
                SqlType::Json => "json[]",
                SqlType::Jsonb => "jsonb[]",
                SqlType::Name => "name[]",
                SqlType::QuotedChar => "\"char\"[]",
                SqlType::Record(_) => "record[]",
                SqlType::Enum(_) => "enum[]",
                SqlType::TextBacked(own) => own.about().array_name,
                SqlType::Reg(kind) => [
                    "oid[]",
                    "regclass[]",
                    "regtype[]",
                    "regnamespace[]",
                    "regproc[]",
                    "regprocedure[]",
                    "regrole[]",
                    "regoperator[]",
                ][kind as usize],
                SqlType::Array(_) | SqlType::Typmod(_) => "array of arrays",
            },
        }
    }

    /// The type without its modifier, for function and operator resolution: `Decimal` is `Numeric`, `Varchar` and
    /// `Name` are `Text`.
    pub fn base(&self) -> SqlType {
        match self {
            SqlType::Decimal { .. } => SqlType::Numeric,
            SqlType::Varchar(_) | SqlType::Name | SqlType::QuotedChar => SqlType::Text,
            SqlType::Char(_) => SqlType::Char(None),
            SqlType::Record(_) => SqlType::Record(0),
            SqlType::Reg(_) => SqlType::Int8,
            SqlType::Vector(kind, _) => kind.ty(),
            SqlType::TextBacked(own) => SqlType::TextBacked(own.base()),
            SqlType::Typmod(typmod) => typmod.layout(),
            SqlType::Array(element) => element.ty().base().array().unwrap_or(*self),
            other => *other,
        }
    }

    /// The type without its modifier, which is still itself: `varchar` is not `text` here.
    pub fn base_of_value(&self) -> SqlType {
        match self.layout() {
            SqlType::Decimal { .. } => SqlType::Numeric,
            SqlType::Varchar(_) => SqlType::Varchar(None),
            SqlType::Vector(kind, _) => kind.ty(),
            SqlType::Char(_) => SqlType::Char(None),
            SqlType::TextBacked(own) => SqlType::TextBacked(own.base()),
            SqlType::Array(element) if element != Element::OID => {
                element.ty().base_of_value().array().unwrap_or(*self)
            }
            other => other,
        }
    }

    /// The type that columns and expressions have of it.
    pub const fn layout(self) -> SqlType {
        match self {
            SqlType::Typmod(typmod) => typmod.layout(),
            other => other,
        }
    }

    /// The Arrow layout of its values:
    /// - `Numeric`: `Binary`, each value in the wide form of `crate::numeric`.
    /// - `Uuid`: `FixedSizeBinary(16)`; `Interval`: `FixedSizeBinary(16)` = i64 µs, i32 days, i32 months, little-endian.
    /// - `Date`: days since 1970-01-01, `Timestamp[tz]`: µs since 1970-01-01 UTC; the smallest and the largest value are the
    ///   infinities.
    /// - `Time`: µs of the day, 24:00 included. Arrays: `Binary`, each in the form of [`crate::array`].
    /// - `Unknown`: a Null array.
    pub fn arrow(&self) -> DataType {
        match self {
            SqlType::Unknown => DataType::Null,
            SqlType::Bool => DataType::Boolean,
            SqlType::Int2 => DataType::Int16,
            SqlType::Int4 => DataType::Int32,
            SqlType::Int8 | SqlType::Reg(_) => DataType::Int64,
            SqlType::Float4 => DataType::Float32,
            SqlType::Float8 => DataType::Float64,
            SqlType::Numeric
            | SqlType::Bytea
            | SqlType::Vector(..)
            | SqlType::Array(_)
            | SqlType::Record(_) => DataType::Binary,
            SqlType::Decimal { precision, scale } => DataType::Decimal128(*precision, *scale as i8),
            SqlType::Text
            | SqlType::Varchar(_)
            | SqlType::Name
            | SqlType::QuotedChar
            | SqlType::Char(_)
            | SqlType::Json
            | SqlType::Enum(_)
            | SqlType::TextBacked(_)
            | SqlType::Jsonb => DataType::Utf8,
            SqlType::Time => DataType::Time64(TimeUnit::Microsecond),
            SqlType::Date => DataType::Date32,
            SqlType::Timestamp | SqlType::Timestamptz => DataType::Timestamp(TimeUnit::Microsecond, None),
            SqlType::Interval | SqlType::Uuid => DataType::FixedSizeBinary(16),
            SqlType::Typmod(typmod) => typmod.layout().arrow(),
        }
    }

    /// The largest value of an integer type; of any other, of `bigint`.
    pub fn integer_max(&self) -> i64 {
        match self {
            SqlType::Int2 => i16::MAX.into(),
            SqlType::Int4 => i32::MAX.into(),
            _ => i64::MAX,
        }
    }

    /// The smallest value of an integer type; of any other, of `bigint`.
    pub fn integer_min(&self) -> i64 {
        -1 - self.integer_max()
    }

    /// Whether it is one of the number types.
    pub fn is_numeric(&self) -> bool {
        matches!(
            self.base(),
            SqlType::Int2
                | SqlType::Int4
                | SqlType::Int8
                | SqlType::Float4
                | SqlType::Float8
                | SqlType::Numeric
        )
    }
}

impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())
    }
}

/// When a cast may be applied without being written (PostgreSQL's castcontext).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CastContext {
    /// Anywhere.
    Implicit,
    /// In INSERT and UPDATE.
    Assignment,
    /// Only when written.
    Explicit,
}

/// What the bounds of a frame count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameMode {
    Rows,
    Range,
    Groups,
}

/// Rows left out of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameExclude {
    Nothing,
    CurrentRow,
    Group,
    Ties,
}
