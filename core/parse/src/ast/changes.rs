//! Statements that change or copy rows.

use super::{CommonTable, Expr, IndexKey, Name, Query, SelectItem, Subscript, TableExpr};
use orrery_types::catalog::Column;
use std::sync::Arc;

/// INSERT
#[derive(Clone, Debug)]
pub struct Insert {
    /// WITH before it.
    pub with: Vec<CommonTable>,
    pub table: Name,
    /// AS: what RETURNING may call it.
    pub alias: Option<Name>,
    /// The columns named.
    pub columns: Vec<Name>,
    /// Of each of them which part is meant; empty where all are meant whole.
    pub parts: Vec<Vec<PartStep>>,
    pub source: InsertSource,
    /// OVERRIDING … VALUE
    pub overriding: Overriding,
    /// ON CONFLICT
    pub on_conflict: Option<OnConflict>,
    /// RETURNING
    pub returning: Option<Returning>,
    /// It is the second half of CREATE TABLE AS. Its values are not checked again: an outer join gives NULLs of any domain.
    pub fills_new_table: bool,
}

/// What becomes of values that a statement gives to identity columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overriding {
    /// They are an error where the column is GENERATED ALWAYS.
    Nothing,
    /// OVERRIDING SYSTEM VALUE: they are taken.
    System,
    /// OVERRIDING USER VALUE: the sequence's are taken in their place.
    User,
}

impl Overriding {
    /// Whether a value given to the column does not count.
    pub fn drops(self, column: &Column) -> bool {
        self == Overriding::User && column.identity.is_some()
    }
}

/// ON CONFLICT
#[derive(Clone, Debug)]
pub struct OnConflict {
    /// On which keys.
    pub target: ConflictTarget,
    /// DO UPDATE; otherwise DO NOTHING.
    pub update: Option<ConflictUpdate>,
    /// Where it stands.
    pub at: u32,
}

/// DO UPDATE
#[derive(Clone, Debug)]
pub struct ConflictUpdate {
    /// SET
    pub assignments: Vec<Assignment>,
    /// WHERE
    pub filter: Option<Expr>,
}

/// Which unique keys ON CONFLICT is about.
#[derive(Clone, Debug)]
pub enum ConflictTarget {
    /// All: no target was given.
    All,
    /// Those of exactly these columns and expressions.
    Keys {
        keys: Vec<IndexKey>,
        /// WHERE: indexes of this predicate, too.
        filter: Option<Expr>,
        /// Where the list stands.
        at: u32,
    },
    /// ON CONSTRAINT
    Constraint(Name),
}

/// Where INSERT's rows come from.
#[derive(Clone, Debug)]
pub enum InsertSource {
    /// DEFAULT VALUES
    Defaults,
    /// VALUES, in which `ExprKind::Default` may stand, or a query.
    Query(Box<Query>),
    /// What the query of the materialized view gives that is inserted into.
    Materialized,
}

/// UPDATE
#[derive(Clone, Debug)]
pub struct Update {
    /// WITH before it.
    pub with: Vec<CommonTable>,
    pub table: Name,
    /// ONLY
    pub only: bool,
    /// AS
    pub alias: Option<Name>,
    /// SET
    pub assignments: Vec<Assignment>,
    /// FROM
    pub from: Vec<TableExpr>,
    /// WHERE
    pub filter: Option<Expr>,
    /// RETURNING
    pub returning: Option<Returning>,
}

/// A step from a column to the part of it that is assigned to: `a[1].f` has two.
#[derive(Clone, Debug)]
pub enum PartStep {
    /// `.field`
    Field(Name),
    /// `[1]`, `[1][2]`, `[1:2]`
    Elements(Vec<Subscript>),
}

/// SET column = value; `(a, b) = (1, 2)` is two of them.
#[derive(Clone, Debug)]
pub struct Assignment {
    /// The column.
    pub column: Name,
    /// What of it is meant; no steps: all.
    pub part: Vec<PartStep>,
    /// Its new value, or `ExprKind::Default`.
    pub value: Expr,
}

/// DELETE
#[derive(Clone, Debug)]
pub struct Delete {
    /// WITH before it.
    pub with: Vec<CommonTable>,
    /// From which table.
    pub table: Name,
    /// ONLY
    pub only: bool,
    /// AS
    pub alias: Option<Name>,
    /// USING
    pub using: Vec<TableExpr>,
    /// WHERE
    pub filter: Option<Expr>,
    /// RETURNING
    pub returning: Option<Returning>,
}

/// MERGE
#[derive(Clone, Debug)]
pub struct Merge {
    /// WITH before it.
    pub with: Vec<CommonTable>,
    pub table: Name,
    /// ONLY
    pub only: bool,
    /// AS
    pub alias: Option<Name>,
    /// USING
    pub source: TableExpr,
    /// ON
    pub on: Expr,
    /// WHEN …
    pub clauses: Vec<MergeClause>,
    pub returning: Option<Returning>,
}

/// WHEN [NOT] MATCHED
#[derive(Clone, Debug)]
pub struct MergeClause {
    pub kind: MatchKind,
    /// AND
    pub condition: Option<Expr>,
    /// THEN
    pub action: MergeAction,
    /// Where it stands.
    pub at: u32,
}

/// Which rows of the join a clause of MERGE is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MatchKind {
    Matched,
    NotMatchedByTarget,
    NotMatchedBySource,
}

/// RETURNING
#[derive(Clone, Debug)]
pub struct Returning {
    /// The names of the old row and of the new one.
    pub rows: [RowAlias; 2],
    pub items: Vec<SelectItem>,
}

/// What RETURNING calls the old or the new row.
#[derive(Clone, Debug)]
pub struct RowAlias {
    pub name: Name,
    /// It stands in `WITH (…)`. A default name gives way to anything else that has it.
    pub is_written: bool,
}

impl RowAlias {
    pub const DEFAULTS: [&str; 2] = ["old", "new"];
}

/// What a clause of MERGE does.
#[derive(Clone, Debug)]
pub enum MergeAction {
    /// DO NOTHING
    Nothing,
    /// DELETE
    Delete,
    /// UPDATE SET
    Update(Vec<Assignment>),
    /// INSERT
    Insert {
        /// The columns named.
        columns: Vec<Name>,
        /// OVERRIDING … VALUE
        overriding: Overriding,
        /// VALUES; none: DEFAULT VALUES.
        values: Vec<Expr>,
    },
}

/// COPY table FROM
#[derive(Clone, Debug)]
pub struct Copy {
    pub table: Name,
    /// Which columns; none: all.
    pub columns: Vec<Name>,
    /// A file's name; `None` is STDIN.
    pub file: Option<String>,
    /// Options by name, folded, with their values.
    pub options: Vec<(Name, CopyValue)>,
    /// WHERE: which rows.
    pub filter: Option<Expr>,
}

/// COPY … TO
#[derive(Clone, Debug)]
pub struct CopyTo {
    /// What is copied.
    pub source: CopySource,
    /// A file's name; `None` is STDOUT.
    pub file: Option<String>,
    /// As [`Copy::options`].
    pub options: Vec<(Name, CopyValue)>,
}

/// What COPY … TO reads.
#[derive(Clone, Debug)]
pub enum CopySource {
    /// A table, and which columns; none: all.
    Table(Name, Vec<Name>),
    /// A query, or a change with RETURNING.
    Statement(Arc<super::Statement>),
}

/// The value of a COPY option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyValue {
    /// None given: true.
    None,
    /// A word or number.
    Word(String),
    /// A string.
    String(String),
    /// `*`
    Star,
    /// Columns' names.
    Names(Vec<Name>),
}
