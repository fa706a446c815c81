//! A compiled function: variables, SQL fragments and instructions.
//!
//! The interpreter keeps a *control stack*, with an entry for each running FOR loop and each block that has handlers. Its depth at
//! every instruction is known here, so a jump says how many entries remain.

use crate::Parsed;
use crate::ast::{FetchStep, PartStep, TypeName};
use orrery_base::error::Subject;
use orrery_base::{Error, Result, SqlState};
use orrery_types::notice::Severity;

/// An index into [`Program::variables`].
pub type VariableId = usize;
/// An index into [`Program::sql`].
pub type SqlId = usize;

#[derive(Debug, Default)]
pub struct Program {
    /// The function's parameters come first.
    pub variables: Vec<Variable>,
    pub sql: Vec<Sql>,
    pub code: Vec<Instruction>,
    /// FOUND
    pub found: Option<VariableId>,
    pub conflict: Conflict,
    pub prints_strict_params: bool,
}

#[derive(Debug)]
pub struct Variable {
    pub name: String,
    pub ty: VariableType,
    pub collation: Option<String>,
    pub is_constant: bool,
    pub not_null: bool,
    /// Something may read it.
    pub is_used: bool,
    pub cursor: Option<BoundCursor>,
}

impl Variable {
    pub(super) fn new(name: &str, ty: VariableType) -> Variable {
        Variable {
            name: name.to_owned(),
            ty,
            collation: None,
            is_constant: false,
            not_null: false,
            is_used: false,
            cursor: None,
        }
    }
}

#[derive(Debug)]
pub enum VariableType {
    Parameter(usize),
    /// That of the function's result.
    Result,
    Named(TypeName),
    /// `variable%TYPE`
    Like(Reference),
    /// That of its value: the operand of a CASE.
    OfValue,
    Trigger(TriggerVariable),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TriggerVariable {
    New,
    Old,
    Name,
    When,
    Level,
    Operation,
    TableOid,
    TableName,
    TableSchema,
    ArgumentCount,
    Arguments,
}

pub(super) const TRIGGER_VARIABLES: [(&str, TriggerVariable); 12] = [
    ("new", TriggerVariable::New),
    ("old", TriggerVariable::Old),
    ("tg_name", TriggerVariable::Name),
    ("tg_when", TriggerVariable::When),
    ("tg_level", TriggerVariable::Level),
    ("tg_op", TriggerVariable::Operation),
    ("tg_relid", TriggerVariable::TableOid),
    ("tg_relname", TriggerVariable::TableName),
    ("tg_table_name", TriggerVariable::TableName),
    ("tg_table_schema", TriggerVariable::TableSchema),
    ("tg_nargs", TriggerVariable::ArgumentCount),
    ("tg_argv", TriggerVariable::Arguments),
];

/// `name CURSOR (arguments) FOR query`
#[derive(Clone, Debug)]
pub struct BoundCursor {
    pub arguments: Vec<VariableId>,
    pub query: SqlId,
    pub scroll: Option<bool>,
}

/// A variable, or a field of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    pub variable: VariableId,
    pub field: Option<String>,
}

impl Reference {
    pub fn whole(variable: VariableId) -> Reference {
        Reference { variable, field: None }
    }
}

/// A statement, or an expression as a SELECT.
#[derive(Debug)]
pub struct Sql {
    /// What is not supported fails when it is reached, not when the function is created.
    pub parsed: Result<Parsed>,
    /// The dotted names in it that could mean variables. They are its parameters, in this order.
    pub references: Vec<(Vec<String>, Reference)>,
    /// The value is assigned to this part of the first reference.
    pub part: Vec<PartStep>,
}

#[derive(Debug)]
pub struct Instruction {
    pub op: Op,
    pub line: u32,
    /// How the context of an error names the statement.
    pub kind: &'static str,
}

/// Where a jump goes, and the depth of the control stack there.
#[derive(Clone, Copy, Debug)]
pub struct Label {
    pub address: usize,
    pub depth: usize,
}

#[derive(Debug)]
pub enum Op {
    /// Gives a declared variable its first value.
    Initialize(VariableId, Option<SqlId>),
    Assign(Reference, SqlId),
    /// With a condition, it jumps if the expression's being true equals the flag.
    Jump {
        condition: Option<(SqlId, bool)>,
        to: Label,
    },
    CaseNotFound,
    /// Pushes a loop on the control stack.
    BeginLoop(LoopSource),
    /// Assigns the innermost loop's next value or row, or jumps if there is none.
    Next {
        targets: Vec<Reference>,
        end: Label,
    },
    /// Begins a subtransaction, and pushes it on the control stack.
    BeginProtected(Handlers),
    Return(Option<SqlId>),
    ReturnNext(Option<SqlId>),
    ReturnQuery(Source),
    /// Runs a statement and drops its rows.
    Perform(SqlId),
    /// `cursor` is the variable that WHERE CURRENT OF names.
    Execute {
        source: Source,
        into: Option<Into>,
        cursor: Option<VariableId>,
    },
    /// CALL, and for each argument the variable that it is.
    Call(SqlId, Vec<Option<Reference>>),
    Raise(Box<Raise>),
    RaiseAgain,
    Assert(SqlId, Option<SqlId>),
    GetDiagnostics(Reference, Diagnostic),
    Open {
        cursor: VariableId,
        source: Source,
        scroll: Option<bool>,
    },
    /// MOVE has no targets.
    Fetch {
        cursor: VariableId,
        direction: Direction,
        targets: Vec<Reference>,
    },
    Close(VariableId),
    EndTransaction {
        commits: bool,
        chain: bool,
    },
}

#[derive(Debug)]
pub enum Source {
    Static(SqlId),
    /// `EXECUTE text USING values`
    Dynamic(SqlId, Vec<SqlId>),
}

#[derive(Debug)]
pub enum LoopSource {
    Range {
        from: SqlId,
        to: SqlId,
        step: Option<SqlId>,
        is_reverse: bool,
    },
    Query(Source),
    /// An open cursor, which the loop closes.
    Cursor(VariableId),
    /// The elements of an array, or its slices of so many dimensions.
    Array(SqlId, usize),
}

#[derive(Debug)]
pub struct Into {
    pub targets: Vec<Reference>,
    pub is_strict: bool,
}

#[derive(Debug, Default)]
pub struct Handlers {
    /// The conditions of each (`None`: OTHERS), and its address.
    pub all: Vec<(Vec<Option<SqlState>>, usize)>,
    /// SQLSTATE; the next variable is SQLERRM.
    pub sqlstate: VariableId,
}

#[derive(Debug)]
pub struct Raise {
    /// `None`: EXCEPTION.
    pub severity: Option<Severity>,
    /// A condition's name or code.
    pub condition: Option<String>,
    /// The pieces of the message around its placeholders.
    pub format: Vec<String>,
    pub args: Vec<SqlId>,
    pub options: Vec<(&'static str, ErrorField, SqlId)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorField {
    Code,
    Message,
    Detail,
    Hint,
    Subject(Subject),
}

#[derive(Clone, Copy, Debug)]
pub enum Diagnostic {
    RowCount,
    CallStack,
    /// Of the error that is being handled.
    Stacked(ErrorField),
}

#[derive(Clone, Copy, Debug)]
pub enum Direction {
    Fixed(FetchStep),
    Counted(fn(i64) -> FetchStep, SqlId),
}

/// What a name means that is both a variable's and a column's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Conflict {
    #[default]
    Error,
    UseVariable,
    UseColumn,
}

/// What the binder knows of the variables around a fragment: one for each of its parameters.
#[derive(Clone, Debug, Default)]
pub struct Variables {
    pub all: Vec<VisibleVariable>,
    pub conflict: Conflict,
}

#[derive(Clone, Debug)]
pub struct VisibleVariable {
    pub path: Vec<String>,
    /// Why it cannot be used, if no column has its name either.
    pub error: Option<Error>,
}
