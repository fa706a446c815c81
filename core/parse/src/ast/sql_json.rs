//! The clauses of SQL/JSON. All expressions are arguments of the [`super::FunctionCall`] that has the clauses, and are named by their
//! index here, so whatever walks a tree finds them.

use super::{Name, TypeName};
use orrery_types::jsonpath::clauses::{JsonKind, QueryKind, Wrapper};

#[derive(Clone, Debug)]
pub enum SqlJson {
    /// IS JSON, of the only argument.
    Predicate {
        kind: JsonKind,
        unique_keys: bool,
    },
    Constructor(JsonConstructor),
    Query {
        input: JsonInput,
        query: JsonQuery,
    },
    Table {
        input: JsonInput,
        rows: JsonRows,
        raises_errors: bool,
    },
}

/// `FORMAT JSON [ENCODING UTF8]`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonFormat {
    Unspecified,
    Json,
    Utf8,
}

#[derive(Clone, Copy, Debug)]
pub struct JsonOperand {
    pub index: usize,
    pub format: JsonFormat,
}

/// RETURNING, or the type of a column of JSON_TABLE.
#[derive(Clone, Debug)]
pub struct JsonOutput {
    pub ty: TypeName,
    pub format: JsonFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConstructorKind {
    /// `JSON(…)`
    Parse,
    Scalar,
    Serialize,
    Object,
    Array,
    /// `JSON_ARRAY(SELECT …)`, whose operand is a subquery.
    ArrayOfQuery,
    ObjectAgg,
    ArrayAgg,
}

impl ConstructorKind {
    /// Whether its operands are keys and values in turn.
    pub fn makes_object(self) -> bool {
        matches!(self, Self::Object | Self::ObjectAgg)
    }

    /// These leave NULLs out by default.
    pub fn makes_array(self) -> bool {
        matches!(self, Self::Array | Self::ArrayOfQuery | Self::ArrayAgg)
    }
}

#[derive(Clone, Debug)]
pub struct JsonConstructor {
    pub kind: ConstructorKind,
    pub operands: Vec<JsonOperand>,
    pub absent_on_null: bool,
    pub unique_keys: bool,
    pub returning: Option<JsonOutput>,
}

impl JsonConstructor {
    /// One with the default clauses.
    pub fn new(kind: ConstructorKind, operands: Vec<JsonOperand>) -> Self {
        JsonConstructor {
            kind,
            operands,
            absent_on_null: kind.makes_array(),
            unique_keys: false,
            returning: None,
        }
    }
}

/// What paths run over.
#[derive(Clone, Debug)]
pub struct JsonInput {
    pub document: JsonOperand,
    pub passing: Vec<(Name, JsonOperand)>,
}

/// A query function, or a column of JSON_TABLE.
#[derive(Clone, Debug)]
pub struct JsonQuery {
    /// A column without EXISTS has `Value` here. The binder treats it as `Query` if its type or its clauses call for that.
    pub kind: QueryKind,
    pub path: usize,
    pub returning: Option<JsonOutput>,
    pub wrapper: Option<Wrapper>,
    pub omits_quotes: Option<bool>,
    pub on_empty: Option<JsonBehavior>,
    pub on_error: Option<JsonBehavior>,
}

/// What stands before ON EMPTY or ON ERROR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonBehavior {
    Error,
    Null,
    True,
    False,
    Unknown,
    EmptyArray,
    EmptyObject,
    Default(usize),
}

impl JsonBehavior {
    pub fn keywords(self) -> &'static [&'static str] {
        match self {
            Self::Error => &["ERROR"],
            Self::Null => &["NULL"],
            Self::True => &["TRUE"],
            Self::False => &["FALSE"],
            Self::Unknown => &["UNKNOWN"],
            Self::EmptyArray => &["EMPTY", "ARRAY"],
            Self::EmptyObject => &["EMPTY", "OBJECT"],
            Self::Default(_) => &["DEFAULT"],
        }
    }
}

/// A path of JSON_TABLE that gives rows, with its COLUMNS. In the result, its own columns come before the nested ones.
#[derive(Clone, Debug)]
pub struct JsonRows {
    pub path: usize,
    pub name: Option<Name>,
    pub columns: Vec<JsonColumn>,
    pub nested: Vec<JsonRows>,
}

#[derive(Clone, Debug)]
pub struct JsonColumn {
    pub name: Name,
    /// `None`: FOR ORDINALITY.
    pub query: Option<JsonQuery>,
}

impl SqlJson {
    /// All the types that it names.
    pub fn types_mut(&mut self) -> Vec<&mut TypeName> {
        let mut outputs: Vec<&mut JsonOutput> = Vec::new();
        match self {
            SqlJson::Predicate { .. } => {}
            SqlJson::Constructor(constructor) => outputs.extend(&mut constructor.returning),
            SqlJson::Query { query, .. } => outputs.extend(&mut query.returning),
            SqlJson::Table { rows, .. } => {
                let mut open = vec![rows];
                while let Some(JsonRows { columns, nested, .. }) = open.pop() {
                    outputs.extend(
                        columns.iter_mut().filter_map(|column| column.query.as_mut()?.returning.as_mut()),
                    );
                    open.extend(nested);
                }
            }
        }
        outputs.into_iter().map(|output| &mut output.ty).collect()
    }
}

impl super::FunctionCall {
    /// Whether it is IS JSON.
    pub fn is_json_predicate(&self) -> bool {
        matches!(self.json.as_deref(), Some(SqlJson::Predicate { .. }))
    }
}
