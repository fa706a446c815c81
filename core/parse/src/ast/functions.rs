//! The syntax tree of functions' definitions.

use super::{Expr, Name, TypeName};
use orrery_types::CastContext;
use orrery_types::catalog::Volatility;
use orrery_types::catalog::{Parallel, ParameterMode};

/// CREATE FUNCTION
#[derive(Clone, Debug)]
pub struct CreateFunction {
    pub name: Name,
    /// OR REPLACE
    pub or_replace: bool,
    /// CREATE PROCEDURE
    pub is_procedure: bool,
    /// Its parameters; those of RETURNS TABLE after the others.
    pub parameters: Vec<Parameter>,
    /// RETURNS, where it names a type.
    pub returns: Option<TypeName>,
    /// RETURNS SETOF, RETURNS TABLE
    pub is_set: bool,
    /// LANGUAGE
    pub language: Option<Name>,
    /// What else it says.
    pub options: FunctionOptions,
    pub body: Option<FunctionBody>,
}

/// A parameter of a function.
#[derive(Clone, Debug)]
pub struct Parameter {
    /// IN, OUT and the like.
    pub mode: ParameterMode,
    pub name: Option<Name>,
    pub ty: TypeName,
    /// DEFAULT: its text and tree.
    pub default: Option<(String, Expr)>,
}

/// Options of a function that count, as far as they were said.
#[derive(Clone, Debug, Default)]
pub struct FunctionOptions {
    /// IMMUTABLE, STABLE, VOLATILE
    pub volatility: Option<Volatility>,
    /// STRICT; `Some(false)`: CALLED ON NULL INPUT.
    pub strict: Option<bool>,
    pub parallel: Option<Parallel>,
    pub cost: Option<f32>,
    pub rows: Option<f32>,
    pub security: super::FunctionSecurity,
    /// SET and RESET, in their order. `search_path` is here only with FROM CURRENT.
    pub settings: Vec<FunctionSetting>,
}

/// What a function does: statements.
#[derive(Clone, Debug)]
pub struct FunctionBody {
    /// Their text.
    pub text: String,
    /// How many characters stand before it in the statement, if it stands there letter by letter.
    pub offset: Option<u32>,
    /// RETURN or BEGIN ATOMIC, not a string.
    pub is_standard: bool,
}

/// A function as ALTER and DROP name it.
#[derive(Clone, Debug)]
pub struct FunctionName {
    pub name: Name,
    /// The types of its arguments, if they are given.
    pub args: Option<Vec<Parameter>>,
    pub kind: RoutineKind,
}

/// ALTER FUNCTION
#[derive(Clone, Debug)]
pub struct AlterFunction {
    pub function: FunctionName,
    pub change: FunctionChange,
}

/// What ALTER FUNCTION changes.
#[derive(Clone, Debug)]
pub enum FunctionChange {
    /// RENAME TO
    Rename(Name),
    /// SET SCHEMA
    SetSchema(Name),
    /// Volatility, strictness.
    Options(FunctionOptions),
}

#[derive(Clone, Debug)]
pub enum FunctionSetting {
    Set(String, String),
    FromCurrent(Name),
    /// `None`: ALL.
    Reset(Option<String>),
}

/// In the name of a type, this separates the table from the column of `table.column%TYPE`.
pub const TYPE_OF_COLUMN: &str = "\0%";

/// The word before a [`FunctionName`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoutineKind {
    Function,
    Procedure,
    Routine,
    Aggregate,
    Operator,
}

impl RoutineKind {
    pub fn word(self) -> &'static str {
        match self {
            RoutineKind::Function => "function",
            RoutineKind::Procedure => "procedure",
            RoutineKind::Routine => "routine",
            RoutineKind::Aggregate => "aggregate",
            RoutineKind::Operator => "operator",
        }
    }
}

/// CREATE AGGREGATE
#[derive(Clone, Debug)]
pub struct CreateAggregate {
    pub name: Name,
    pub or_replace: bool,
    pub parameters: Vec<Parameter>,
    /// SFUNC
    pub transition: Name,
    /// STYPE
    pub state: TypeName,
    /// INITCOND
    pub initial: Option<String>,
    /// FINALFUNC
    pub finish: Option<Name>,
    /// FINALFUNC_EXTRA
    pub finish_takes_arguments: bool,
}

/// CREATE OPERATOR
#[derive(Clone, Debug)]
pub struct CreateOperator {
    pub name: Name,
    pub function: Name,
    /// A prefix operator has one.
    pub operands: Vec<Parameter>,
}

/// Which operators a symbol may mean.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperatorLookup {
    /// The built-in ones, and those that the owner of an operand's type has defined for it.
    OfOperands,
    BuiltIn,
    /// The built-in ones, and those in `search_path`.
    Path,
    /// Those of this schema, or else a built-in one: dumps name an extension's operators with its schema.
    Schema(Box<str>),
}

/// CREATE CAST and DROP CAST.
#[derive(Clone, Debug)]
pub enum CastStatement {
    /// Without a function it says WITH INOUT.
    Create {
        types: CastTypes,
        function: Option<FunctionName>,
        context: CastContext,
    },
    Drop {
        types: CastTypes,
        if_exists: bool,
        cascade: bool,
    },
}

/// `(source AS target)`
#[derive(Clone, Debug)]
pub struct CastTypes {
    pub source: TypeName,
    pub target: TypeName,
}
