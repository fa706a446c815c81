//! Types whose values are texts in a normal form: bit strings, ranges, network addresses, money, times with their zones, paths of
//! SQL/JSON. They are stored in rows and columns as texts do, so nothing below the functions knows of them but by [`TextBacked::key`].
//!
//! Invariant TXB1: equal values have equal keys, and keys are in PostgreSQL's order, the same bytes in every build: files move between them.

pub mod bits;
pub mod boolean_query;
mod coordinates;
pub mod cube;
pub mod geometry;
pub mod hstore;
pub mod ltree;
pub mod money;
pub mod network;
pub mod positions;
pub mod ranges;
pub mod timetz;
pub mod tsquery;
pub mod tsvector;
pub mod xml;

use crate::SqlType;
use crate::text::FormatSettings;
use orrery_base::{Error, Result, SqlState};
use std::borrow::Cow;
use std::str::FromStr;

/// Such a type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TextBacked {
    /// `jsonpath`
    JsonPath,
    /// `bit(n)`; without a length as long as it is.
    Bit(Option<u32>),
    /// `bit varying(n)`
    Varbit(Option<u32>),
    /// `time(n) with time zone`
    Timetz(Option<u32>),
    /// `money`
    Money,
    /// `inet`
    Inet,
    /// `cidr`
    Cidr,
    /// `macaddr`
    Macaddr,
    /// `int4range` and the like.
    Range(Span),
    /// `int4multirange` and the like.
    Multirange(Span),
    /// `tsvector`
    Tsvector,
    /// `tsquery`
    Tsquery,
    /// `regconfig`: the name of a text search configuration.
    Regconfig,
    /// `regdictionary`: the name of a text search dictionary.
    Regdictionary,
    /// `refcursor`: the name of a cursor.
    Refcursor,
    /// `citext`: as it was given; it compares by [`lowercase`].
    Citext,
    /// `hstore`
    Hstore,
    /// `void`: its one value is the empty text.
    Void,
    /// `point`
    Point,
    /// `box`
    Box,
    /// `circle`
    Circle,
    /// `polygon`
    Polygon,
    /// `xml`: as it was given.
    Xml,
    /// `tid`
    Tid,
    /// `pg_lsn`
    PgLsn,
    /// `pg_snapshot`
    PgSnapshot,
    /// `txid_snapshot`
    TxidSnapshot,
    /// `cstring`
    Cstring,
    /// `ltree`: labels with dots between them.
    Ltree,
    /// `lquery`
    Lquery,
    /// `ltxtquery`
    Ltxtquery,
    /// `cube`
    Cube,
    /// `query_int`
    QueryInt,
}

/// What a range is of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Span {
    Int4,
    Int8,
    Numeric,
    Timestamp,
    Timestamptz,
    Date,
    User(UserSpan),
}

/// A user's range type: its id and the [`SqlType::tag`] of its bounds, in the 26 bits that [`TextBacked::code`] has for a modifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UserSpan(u32);

impl UserSpan {
    const TAG_BITS: u32 = 5;

    /// `None`: the id is too large, or no range can have such bounds.
    pub fn new(id: u32, element: SqlType) -> Option<UserSpan> {
        let is_plain =
            !matches!(element, SqlType::Unknown | SqlType::Json | SqlType::Record(_) | SqlType::Vector(..))
                && SqlType::of_tag(element.tag()) == Some(element);
        (is_plain && id < 1 << (26 - Self::TAG_BITS))
            .then(|| UserSpan(id << Self::TAG_BITS | u32::from(element.tag())))
    }

    pub const fn id(self) -> u32 {
        self.0 >> Self::TAG_BITS
    }
}

/// What is known of a type: its names, as a type and an array, and its numbers.
pub struct About {
    pub own: TextBacked,
    /// Its full name.
    pub name: &'static str,
    /// That of its arrays.
    pub array_name: &'static str,
    /// The name that `pg_type` has.
    pub short: &'static str,
    pub oid: i64,
    /// That of its arrays.
    pub array_oid: i64,
    /// The letter of its category.
    pub category: &'static str,
}

macro_rules! about {
    ($($own:expr, $name:literal, $short:literal, $oid:literal, $array:literal, $category:literal;)*) => {
        /// All of them, without modifiers. The places are their numbers in stored bytes.
        pub static ABOUT: &[About] = &[$(About {
            own: $own,
            name: $name,
            array_name: concat!($name, "[]"),
            short: $short,
            oid: $oid,
            array_oid: $array,
            category: $category,
        }),*];
    };
}

about! {
    TextBacked::JsonPath, "jsonpath", "jsonpath", 4072, 4073, "U";
    TextBacked::Bit(None), "bit", "bit", 1560, 1561, "V";
    TextBacked::Varbit(None), "bit varying", "varbit", 1562, 1563, "V";
    TextBacked::Timetz(None), "time with time zone", "timetz", 1266, 1270, "D";
    TextBacked::Money, "money", "money", 790, 791, "N";
    TextBacked::Inet, "inet", "inet", 869, 1041, "I";
    TextBacked::Cidr, "cidr", "cidr", 650, 651, "I";
    TextBacked::Macaddr, "macaddr", "macaddr", 829, 1040, "U";
    TextBacked::Range(Span::Int4), "int4range", "int4range", 3904, 3905, "R";
    TextBacked::Range(Span::Int8), "int8range", "int8range", 3926, 3927, "R";
    TextBacked::Range(Span::Numeric), "numrange", "numrange", 3906, 3907, "R";
    TextBacked::Range(Span::Timestamp), "tsrange", "tsrange", 3908, 3909, "R";
    TextBacked::Range(Span::Timestamptz), "tstzrange", "tstzrange", 3910, 3911, "R";
    TextBacked::Range(Span::Date), "daterange", "daterange", 3912, 3913, "R";
    TextBacked::Multirange(Span::Int4), "int4multirange", "int4multirange", 4451, 6150, "R";
    TextBacked::Multirange(Span::Int8), "int8multirange", "int8multirange", 4536, 6157, "R";
    TextBacked::Multirange(Span::Numeric), "nummultirange", "nummultirange", 4532, 6151, "R";
    TextBacked::Multirange(Span::Timestamp), "tsmultirange", "tsmultirange", 4533, 6152, "R";
    TextBacked::Multirange(Span::Timestamptz), "tstzmultirange", "tstzmultirange", 4534, 6153, "R";
    TextBacked::Multirange(Span::Date), "datemultirange", "datemultirange", 4535, 6155, "R";
    TextBacked::Tsvector, "tsvector", "tsvector", 3614, 3643, "U";
    TextBacked::Tsquery, "tsquery", "tsquery", 3615, 3645, "U";
    TextBacked::Regconfig, "regconfig", "regconfig", 3734, 3735, "U";
    TextBacked::Regdictionary, "regdictionary", "regdictionary", 3769, 3770, "U";
    TextBacked::Refcursor, "refcursor", "refcursor", 1790, 2201, "U";
    TextBacked::Citext, "citext", "citext", 15001, 15002, "S";
    TextBacked::Hstore, "hstore", "hstore", 15003, 15004, "U";
    TextBacked::Range(Span::User(UserSpan(0))), "range", "range", 0, 0, "R";
    TextBacked::Multirange(Span::User(UserSpan(0))), "multirange", "multirange", 0, 0, "R";
    TextBacked::Void, "void", "void", 2278, 0, "P";
    TextBacked::Point, "point", "point", 600, 1017, "G";
    TextBacked::Box, "box", "box", 603, 1020, "G";
    TextBacked::Circle, "circle", "circle", 718, 719, "G";
    TextBacked::Polygon, "polygon", "polygon", 604, 1027, "G";
    TextBacked::Xml, "xml", "xml", 142, 143, "U";
    TextBacked::Tid, "tid", "tid", 27, 1010, "U";
    TextBacked::PgLsn, "pg_lsn", "pg_lsn", 3220, 3221, "U";
    TextBacked::PgSnapshot, "pg_snapshot", "pg_snapshot", 5038, 5039, "U";
    TextBacked::TxidSnapshot, "txid_snapshot", "txid_snapshot", 2970, 2949, "U";
    TextBacked::Cstring, "cstring", "cstring", 2275, 1263, "P";
    TextBacked::Ltree, "ltree", "ltree", 15021, 15022, "U";
    TextBacked::Lquery, "lquery", "lquery", 15023, 15024, "U";
    TextBacked::Ltxtquery, "ltxtquery", "ltxtquery", 15025, 15026, "U";
    TextBacked::Cube, "cube", "cube", 15027, 15028, "U";
    TextBacked::QueryInt, "query_int", "query_int", 15029, 15030, "U";
}

impl Span {
    /// That of ranges of this type.
    pub fn of(element: SqlType) -> Option<Span> {
        ABOUT.iter().find_map(|it| match it.own {
            TextBacked::Range(span) if span.element() == element => Some(span),
            _ => None,
        })
    }

    /// The type of its bounds.
    pub const fn element(self) -> SqlType {
        match self {
            Span::Int4 => SqlType::Int4,
            Span::Int8 => SqlType::Int8,
            Span::Numeric => SqlType::Numeric,
            Span::Timestamp => SqlType::Timestamp,
            Span::Timestamptz => SqlType::Timestamptz,
            Span::Date => SqlType::Date,
            Span::User(span) => match SqlType::of_tag((span.0 % (1 << UserSpan::TAG_BITS)) as u8) {
                Some(ty) => ty,
                None => SqlType::Unknown,
            },
        }
    }

    /// Its place among the built-in ones.
    const fn place(self) -> u32 {
        match self {
            Span::Int4 | Span::User(_) => 0,
            Span::Int8 => 1,
            Span::Numeric => 2,
            Span::Timestamp => 3,
            Span::Timestamptz => 4,
            Span::Date => 5,
        }
    }
}

impl TextBacked {
    /// The type of this name, which may be the short one.
    pub fn named(name: &str) -> Option<TextBacked> {
        built_in().find(|it| it.short == name).map(|it| it.own)
    }

    /// Whether CREATE EXTENSION or CREATE TYPE gives it its name.
    pub const fn is_in_catalog(self) -> bool {
        matches!(
            self,
            TextBacked::Citext
                | TextBacked::Hstore
                | TextBacked::Ltree
                | TextBacked::Lquery
                | TextBacked::Ltxtquery
                | TextBacked::Cube
                | TextBacked::QueryInt
                | TextBacked::Range(Span::User(_))
                | TextBacked::Multirange(Span::User(_))
        )
    }

    /// Whether releases of the file formats 0 to 3 lack it.
    pub const fn needs_format_4(self) -> bool {
        self.code() >= TextBacked::Tsvector.code()
    }

    /// Whether releases before file format 12 lack it.
    pub const fn needs_format_12(self) -> bool {
        self.code() >= TextBacked::Point.code()
    }

    /// Whether a user's type of the same name comes first, because earlier releases left the name free.
    pub const fn yields_to_users(self) -> bool {
        matches!(
            self,
            TextBacked::Tid | TextBacked::PgSnapshot | TextBacked::TxidSnapshot | TextBacked::Cstring
        )
    }

    /// Whether its values can be sorted and grouped. Boxes and circles cannot: their `=` and `<` only compare areas.
    pub const fn has_order(self) -> bool {
        !matches!(
            self,
            TextBacked::JsonPath
                | TextBacked::Point
                | TextBacked::Box
                | TextBacked::Circle
                | TextBacked::Polygon
                | TextBacked::Xml
                | TextBacked::PgSnapshot
                | TextBacked::TxidSnapshot
                | TextBacked::Cstring
                | TextBacked::Lquery
                | TextBacked::Ltxtquery
                | TextBacked::QueryInt
        )
    }

    /// Without its modifier.
    pub const fn base(self) -> TextBacked {
        match self {
            TextBacked::Bit(_) => TextBacked::Bit(None),
            TextBacked::Varbit(_) => TextBacked::Varbit(None),
            TextBacked::Timetz(_) => TextBacked::Timetz(None),
            other => other,
        }
    }

    /// What is known of it.
    pub fn about(self) -> &'static About {
        &ABOUT[(self.code() >> 26) as usize]
    }

    /// Its name with its modifier.
    pub fn name(self) -> String {
        match self {
            TextBacked::Bit(Some(length)) | TextBacked::Varbit(Some(length)) => {
                format!("{}({length})", self.about().name)
            }
            TextBacked::Timetz(Some(digits)) => format!("time({digits}) with time zone"),
            other => other.about().name.to_owned(),
        }
    }

    /// A number that says which it is, with its modifier: stored.
    pub const fn code(self) -> u32 {
        let (kind, modifier) = match self {
            TextBacked::JsonPath => (0, None),
            TextBacked::Bit(length) => (1, length),
            TextBacked::Varbit(length) => (2, length),
            TextBacked::Timetz(digits) => (3, digits),
            TextBacked::Money => (4, None),
            TextBacked::Inet => (5, None),
            TextBacked::Cidr => (6, None),
            TextBacked::Macaddr => (7, None),
            TextBacked::Range(Span::User(span)) => return 27 << 26 | span.0,
            TextBacked::Multirange(Span::User(span)) => return 28 << 26 | span.0,
            TextBacked::Range(span) => (8 + span.place(), None),
            TextBacked::Multirange(span) => (14 + span.place(), None),
            TextBacked::Tsvector => (20, None),
            TextBacked::Tsquery => (21, None),
            TextBacked::Regconfig => (22, None),
            TextBacked::Regdictionary => (23, None),
            TextBacked::Refcursor => (24, None),
            TextBacked::Citext => (25, None),
            TextBacked::Hstore => (26, None),
            TextBacked::Void => (29, None),
            TextBacked::Point => (30, None),
            TextBacked::Box => (31, None),
            TextBacked::Circle => (32, None),
            TextBacked::Polygon => (33, None),
            TextBacked::Xml => (34, None),
            TextBacked::Tid => (35, None),
            TextBacked::PgLsn => (36, None),
            TextBacked::PgSnapshot => (37, None),
            TextBacked::TxidSnapshot => (38, None),
            TextBacked::Cstring => (39, None),
            TextBacked::Ltree => (40, None),
            TextBacked::Lquery => (41, None),
            TextBacked::Ltxtquery => (42, None),
            TextBacked::Cube => (43, None),
            TextBacked::QueryInt => (44, None),
        };
        kind << 26
            | match modifier {
                Some(length) => length + 1,
                None => 0,
            }
    }

    /// The other way round.
    pub const fn of_code(code: u32) -> Option<TextBacked> {
        let modifier = code & ((1 << 26) - 1);
        let length = if modifier == 0 { None } else { Some(modifier - 1) };
        const SPANS: [Span; 6] =
            [Span::Int4, Span::Int8, Span::Numeric, Span::Timestamp, Span::Timestamptz, Span::Date];
        Some(match code >> 26 {
            0 => TextBacked::JsonPath,
            1 => TextBacked::Bit(length),
            2 => TextBacked::Varbit(length),
            3 => TextBacked::Timetz(length),
            4 => TextBacked::Money,
            5 => TextBacked::Inet,
            6 => TextBacked::Cidr,
            7 => TextBacked::Macaddr,
            kind @ 8..14 => TextBacked::Range(SPANS[kind as usize - 8]),
            kind @ 14..20 => TextBacked::Multirange(SPANS[kind as usize - 14]),
            20 => TextBacked::Tsvector,
            21 => TextBacked::Tsquery,
            22 => TextBacked::Regconfig,
            23 => TextBacked::Regdictionary,
            24 => TextBacked::Refcursor,
            25 => TextBacked::Citext,
            26 => TextBacked::Hstore,
            27 => TextBacked::Range(Span::User(UserSpan(modifier))),
            28 => TextBacked::Multirange(Span::User(UserSpan(modifier))),
            29 => TextBacked::Void,
            30 => TextBacked::Point,
            31 => TextBacked::Box,
            32 => TextBacked::Circle,
            33 => TextBacked::Polygon,
            34 => TextBacked::Xml,
            35 => TextBacked::Tid,
            36 => TextBacked::PgLsn,
            37 => TextBacked::PgSnapshot,
            38 => TextBacked::TxidSnapshot,
            39 => TextBacked::Cstring,
            40 => TextBacked::Ltree,
            41 => TextBacked::Lquery,
            42 => TextBacked::Ltxtquery,
            43 => TextBacked::Cube,
            44 => TextBacked::QueryInt,
            _ => return None,
        })
    }

    /// Whether its texts are not in the order of its values.
    pub const fn is_keyed(self) -> bool {
        self.has_order()
            && !matches!(
                self,
                TextBacked::Bit(_)
                    | TextBacked::Varbit(_)
                    | TextBacked::Macaddr
                    | TextBacked::Regconfig
                    | TextBacked::Regdictionary
                    | TextBacked::Refcursor
                    | TextBacked::Void
                    | TextBacked::Hstore
            )
    }

    /// A text as a value. Errors: 22P02 and the like.
    pub fn parse(self, text: &str, settings: FormatSettings) -> Result<String> {
        match self {
            TextBacked::JsonPath => Ok(crate::jsonpath::write(&crate::jsonpath::read(text)?)),
            TextBacked::Bit(length) => bits::fit(bits::parse(text)?, length, true),
            TextBacked::Varbit(length) => bits::fit(bits::parse(text)?, length, false),
            TextBacked::Timetz(digits) => {
                timetz::parse(text, settings).map(|it| timetz::rounded(&it, digits))
            }
            TextBacked::Money => money::parse(text),
            TextBacked::Inet => network::Address::parse(text, false).map(|it| it.text(false)),
            TextBacked::Cidr => network::Address::parse(text, true).map(|it| it.text(true)),
            TextBacked::Macaddr => network::parse_mac(text),
            TextBacked::Tsvector => tsvector::parse(text),
            TextBacked::Tsquery => tsquery::parse_with(text, &mut tsquery::Part::term)?.text(),
            TextBacked::Regconfig | TextBacked::Regdictionary => Ok(object_name(text)),
            TextBacked::Refcursor | TextBacked::Citext | TextBacked::Cstring => Ok(text.to_owned()),
            TextBacked::Point => normal_text::<geometry::Point>(text),
            TextBacked::Box => normal_text::<geometry::BoundingBox>(text),
            TextBacked::Circle => normal_text::<geometry::Circle>(text),
            TextBacked::Polygon => normal_text::<geometry::Polygon>(text),
            TextBacked::Xml => xml::check(text, xml::Form::Content).map(|()| text.to_owned()),
            TextBacked::Tid => normal_text::<positions::Tid>(text),
            TextBacked::PgLsn => normal_text::<positions::PgLsn>(text),
            TextBacked::PgSnapshot | TextBacked::TxidSnapshot => normal_text::<positions::Snapshot>(text),
            TextBacked::Ltree => ltree::check(text).map(|()| text.to_owned()),
            TextBacked::Lquery => normal_text::<ltree::Lquery>(text),
            TextBacked::Ltxtquery => normal_text::<ltree::Ltxtquery>(text),
            TextBacked::Cube => normal_text::<cube::Cube>(text),
            TextBacked::QueryInt => normal_text::<boolean_query::QueryInt>(text),
            TextBacked::Void => Ok(String::new()),
            TextBacked::Hstore => hstore::parse(text).map(hstore::normal_text),
            TextBacked::Range(span) => ranges::parse(text, span, settings).map(|it| ranges::text(&it, None)),
            TextBacked::Multirange(span) => {
                ranges::parse_many(text, span, settings).map(|it| ranges::text_of_many(&it, None))
            }
        }
    }

    /// A value as users read it.
    pub fn shown(self, value: &str, settings: FormatSettings) -> Cow<'_, str> {
        if self == TextBacked::Xml {
            return xml::shown(value);
        }
        if settings == FormatSettings::default() {
            return Cow::Owned(value.to_owned());
        }
        let plain = FormatSettings::default();
        let shown = match self {
            TextBacked::Point
            | TextBacked::Box
            | TextBacked::Circle
            | TextBacked::Polygon
            | TextBacked::Cube
                if settings.extra_float_digits <= 0 =>
            {
                Ok(coordinates::rounded(value, settings))
            }
            TextBacked::Range(span) => {
                ranges::parse(value, span, plain).map(|it| ranges::text(&it, Some(settings)))
            }
            TextBacked::Multirange(span) => {
                ranges::parse_many(value, span, plain).map(|it| ranges::text_of_many(&it, Some(settings)))
            }
            _ => return Cow::Owned(value.to_owned()),
        };
        Cow::Owned(shown.unwrap_or_else(|_| value.to_owned()))
    }

    /// Bytes in the order of the values (TXB1).
    pub fn key(self, value: &str) -> Cow<'_, [u8]> {
        let key = match self {
            TextBacked::Tid => value.parse().ok().map(|tid: positions::Tid| tid.to_be_bytes().to_vec()),
            TextBacked::PgLsn => value.parse().ok().map(|positions::PgLsn(lsn)| lsn.to_be_bytes().to_vec()),
            TextBacked::Ltree => Some(ltree::key(value)),
            TextBacked::Cube => value.parse().ok().map(|cube: cube::Cube| cube.key()),
            TextBacked::Timetz(_) => timetz::key(value),
            TextBacked::Tsvector => Some(tsvector::key(value)),
            TextBacked::Tsquery => tsquery::key(value),
            TextBacked::Citext => Some(lowercase(value).into_owned().into_bytes()),
            TextBacked::Money => money::cents(value).map(|cents| (cents ^ i64::MIN).to_be_bytes().to_vec()),
            TextBacked::Inet | TextBacked::Cidr => {
                network::Address::parse(value, false).ok().map(|it| it.key())
            }
            TextBacked::Range(span) => ranges::stored(value, span).ok().map(|range| ranges::key(&range)),
            TextBacked::Multirange(span) => ranges::parse_many(value, span, FormatSettings::default())
                .ok()
                .map(|it| ranges::key_of_many(&it)),
            _ => None,
        };
        Cow::Owned(key.unwrap_or_else(|| value.as_bytes().to_vec()))
    }
}

/// The types that every database has.
pub fn built_in() -> impl Iterator<Item = &'static About> {
    ABOUT.iter().filter(|it| !it.own.is_in_catalog() && it.own != TextBacked::Void)
}

/// Unicode's lower case, one character for each.
pub fn lowercase(text: &str) -> Cow<'_, str> {
    match text.bytes().any(|it| it.is_ascii_uppercase() || !it.is_ascii()) {
        true if text.is_ascii() => text.to_ascii_lowercase().into(),
        true => text.chars().filter_map(|c| c.to_lowercase().next()).collect(),
        false => text.into(),
    }
}

/// A name with quotes only where it needs them, and without `pg_catalog`.
pub fn object_name(text: &str) -> String {
    let part = |part: &str| match part.strip_prefix('"').and_then(|it| it.strip_suffix('"')) {
        Some(inner) => crate::names::quoted(&inner.replace("\"\"", "\"")),
        None if part.contains('"') => part.to_owned(),
        None => part.to_ascii_lowercase(),
    };
    let name = text.trim().splitn(2, '.').map(part).collect::<Vec<_>>().join(".");
    name.strip_prefix("pg_catalog.").unwrap_or(&name).to_owned()
}

/// What stands between the elements in the text of an array.
pub fn array_delimiter(element: SqlType) -> char {
    if element == SqlType::TextBacked(TextBacked::Box) { ';' } else { ',' }
}

fn normal_text<T: FromStr<Err = Error> + ToString>(text: &str) -> Result<String> {
    Ok(text.parse::<T>()?.to_string())
}

fn invalid_input(type_name: &str, text: &str) -> Error {
    Error::new(
        SqlState::INVALID_TEXT_REPRESENTATION,
        format!("invalid input syntax for type {type_name}: \"{text}\""),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_come_back() {
        for (place, about) in ABOUT.iter().enumerate() {
            assert_eq!(about.own.code() >> 26, place as u32);
            assert_eq!(TextBacked::of_code(about.own.code()), Some(about.own));
        }
        assert_eq!(TextBacked::of_code(TextBacked::Bit(Some(7)).code()), Some(TextBacked::Bit(Some(7))));
        assert_eq!(TextBacked::of_code(u32::MAX), None);
    }
}
