//! The path language of SQL/JSON: `$.a[*] ? (@ > 1)`. A path is read into a tree ([`read`]), which has one text in normal form
//! ([`write`]), and run over a value ([`run`]).
//!
//! A path is a list of steps: the first gives a value, each other takes the values of the one before. Predicates are steps, too: as
//! a first step they give their truth.

use crate::regex::{Options, Regex};
use orrery_base::{Error, Result, SqlState};
pub mod clauses;
mod read;
mod write;
pub mod zone_use;

pub use read::read;
pub use write::write;

use crate::numeric::Numeric;

/// A whole path.
#[derive(Clone, Debug, PartialEq)]
pub struct JsonPath {
    /// `strict`: what is not there is an error, and arrays are not taken apart unasked.
    pub strict: bool,
    /// Its steps.
    pub steps: Path,
}

/// Steps, at least one.
pub type Path = Vec<Step>;

/// A step.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// `null`
    Null,
    /// `true`, `false`
    Bool(bool),
    /// A number.
    Number(Numeric),
    /// A string.
    String(String),
    /// `$name`
    Variable(String),
    /// `$`
    Root,
    /// `@`
    Current,
    /// `last`
    Last,
    /// `.name`
    Key(String),
    /// `.*`
    AnyKey,
    /// `[*]`
    AnyElement,
    /// `[1, 2 to 3]`
    Elements(Vec<(Path, Option<Path>)>),
    /// `.**{first to last}`; `None` is the deepest level.
    AnyLevel(Option<u32>, Option<u32>),
    /// `.type()` and the like.
    Method(Method),
    /// `.datetime(template)`
    Datetime(Option<String>),
    /// `.integer()`, `.decimal(6, 2)` and the like, with their arguments.
    Convert(Conversion, Vec<i64>),
    /// `? (predicate)`
    Filter(Path),
    /// Two operands with an operator between them.
    Binary(Operator, Path, Path),
    /// `-x`, `+x`
    Sign(bool, Path),
    /// `!(predicate)`
    Not(Path),
    /// `(predicate) is unknown`
    IsUnknown(Path),
    /// `exists (path)`
    Exists(Path),
    /// `x like_regex "pattern" flag "flags"`
    LikeRegex(Path, String, String),
}

/// Operators of two operands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    LessEqual,
    Greater,
    GreaterEqual,
    StartsWith,
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

impl Operator {
    /// Its text, and how tightly it binds.
    pub fn spelling(self) -> (&'static str, u8) {
        match self {
            Operator::Or => ("||", 0),
            Operator::And => ("&&", 1),
            Operator::Equal => ("==", 2),
            Operator::NotEqual => ("!=", 2),
            Operator::Less => ("<", 2),
            Operator::LessEqual => ("<=", 2),
            Operator::Greater => (">", 2),
            Operator::GreaterEqual => (">=", 2),
            Operator::StartsWith => ("starts with", 2),
            Operator::Add => ("+", 3),
            Operator::Subtract => ("-", 3),
            Operator::Multiply => ("*", 4),
            Operator::Divide => ("/", 4),
            Operator::Remainder => ("%", 4),
        }
    }
}

/// Methods without arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Abs,
    Ceiling,
    Double,
    Floor,
    KeyValue,
    Size,
    Type,
}

impl Method {
    const ALL: [(Method, &'static str); 7] = [
        (Method::Abs, "abs"),
        (Method::Ceiling, "ceiling"),
        (Method::Double, "double"),
        (Method::Floor, "floor"),
        (Method::KeyValue, "keyvalue"),
        (Method::Size, "size"),
        (Method::Type, "type"),
    ];

    /// Its name in a path.
    pub fn name(self) -> &'static str {
        Method::ALL.iter().find(|it| it.0 == self).map_or("", |it| it.1)
    }

    fn named(name: &str) -> Option<Method> {
        Method::ALL.iter().find(|it| it.1 == name).map(|it| it.0)
    }
}

/// The methods that convert an item to another type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conversion {
    Bigint,
    Boolean,
    Decimal,
    Integer,
    Number,
    String,
    Date,
    Time,
    TimeTz,
    Timestamp,
    TimestampTz,
}

impl Conversion {
    const ALL: [(Conversion, &'static str); 11] = [
        (Self::Bigint, "bigint"),
        (Self::Boolean, "boolean"),
        (Self::Decimal, "decimal"),
        (Self::Integer, "integer"),
        (Self::Number, "number"),
        (Self::String, "string"),
        (Self::Date, "date"),
        (Self::Time, "time"),
        (Self::TimeTz, "time_tz"),
        (Self::Timestamp, "timestamp"),
        (Self::TimestampTz, "timestamp_tz"),
    ];

    /// Its name in a path.
    pub fn name(self) -> &'static str {
        Self::ALL.into_iter().find(|(known, _)| *known == self).map_or("", |(_, name)| name)
    }

    /// Whether it gives a date or a time.
    pub fn is_datetime(self) -> bool {
        matches!(self, Self::Date | Self::Time | Self::TimeTz | Self::Timestamp | Self::TimestampTz)
    }

    fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|(_, known)| *known == name).map(|(conversion, _)| conversion)
    }

    fn argument_count_max(self) -> usize {
        match self {
            Self::Decimal => 2,
            Self::Time | Self::TimeTz | Self::Timestamp | Self::TimestampTz => 1,
            _ => 0,
        }
    }
}

/// The expression of `like_regex`. Errors: 2201B, 0A000.
pub fn regex(pattern: &str, flags: &str, is_unicode: bool) -> Result<Regex> {
    let has = |flag: char| flags.contains(flag);
    if has('x') && !has('q') {
        let message = "XQuery \"x\" flag (expanded regular expressions) is not implemented";
        return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let options = Options {
        fold_case: has('i'),
        is_unicode,
        literal: has('q'),
        stops_at_newline: !has('s') && !has('q'),
        anchors_at_newline: has('m') && !has('q'),
        ..Options::default()
    };
    Regex::new(pattern, options)
}
