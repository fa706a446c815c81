//! The choices of SQL/JSON's clauses that both the syntax tree and the functions name.

/// What IS JSON asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonKind {
    Value,
    Scalar,
    Array,
    Object,
}

impl JsonKind {
    /// In the order of their discriminants.
    pub const ALL: [Self; 4] = [Self::Value, Self::Scalar, Self::Array, Self::Object];

    pub fn keyword(self) -> &'static str {
        match self {
            Self::Value => "VALUE",
            Self::Scalar => "SCALAR",
            Self::Array => "ARRAY",
            Self::Object => "OBJECT",
        }
    }
}

/// JSON_EXISTS, JSON_VALUE or JSON_QUERY. A column of JSON_TABLE acts as one of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryKind {
    Exists,
    Value,
    Query,
}

impl QueryKind {
    /// In the order of their discriminants.
    pub const ALL: [Self; 3] = [Self::Exists, Self::Value, Self::Query];
}

/// Whether JSON_QUERY puts its items into an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wrapper {
    Without,
    /// Only if there are several.
    Conditional,
    Unconditional,
}

impl Wrapper {
    /// In the order of their discriminants.
    pub const ALL: [Self; 3] = [Self::Without, Self::Conditional, Self::Unconditional];
}
