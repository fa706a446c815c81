//! The syntax tree of the statements this database knows. Every node says where it stands (`at`: 1-based, in characters
//! of the statement's own text, 0 = nowhere), so that every later error can.
//!
//! The tree holds what the grammar accepts and nothing else: what it has no place for is refused while parsing (L6),
//! so no later stage can overlook a clause. Names are folded already.

mod access;
mod audit;
mod changes;
mod cursors;
mod definitions;
mod exprs;
mod functions;
mod graphs;
mod partitions;
mod publications;
mod rules;
mod server;
mod sql_json;
mod text_objects;
mod triggers;
mod tuning;
mod types;

pub use access::*;
pub use audit::*;
pub use changes::*;
pub use cursors::*;
pub use definitions::*;
pub use exprs::*;
pub use functions::*;
pub use graphs::*;
pub use partitions::*;
pub use publications::*;
pub use rules::{CreateRule, RuleChange};
pub use server::*;
pub use sql_json::*;
pub use text_objects::{TextAction, TextAlteration, TextOptions, TextStatement};
pub use triggers::{CreateTrigger, TriggerChange};
pub use tuning::*;
pub use types::*;

use super::Parsed;
use orrery_base::kv::{Isolation, RowLock, Wait};
use orrery_types::{FrameExclude, FrameMode};
use std::sync::Arc;

/// An identifier, folded to lower case unless it was quoted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    /// The folded text.
    pub text: String,
    /// Where it stands.
    pub at: u32,
}

/// What REINDEX names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reindexed {
    Index,
    Table,
    Schema,
    /// DATABASE, SYSTEM
    Database,
}

/// A statement.
#[derive(Debug)]
pub enum Statement {
    Query(Query),
    Insert(Insert),
    Update(Update),
    Delete(Delete),
    /// ERASE FROM, which has neither WITH nor RETURNING.
    Erase(Delete),
    Merge(Merge),
    CreateTable(CreateTable),
    DropTable {
        names: Vec<Name>,
        if_exists: bool,
        cascade: bool,
        materialized: bool,
    },
    CreateView(CreateView),
    DropView {
        names: Vec<Name>,
        if_exists: bool,
        cascade: bool,
    },
    Graph(Box<GraphStatement>),
    Schema(SchemaStatement),
    Access(Arc<AccessStatement>),
    /// AUDIT, NOAUDIT, REVERT TRANSACTION
    Audit(AuditCommand),
    Comment(Comment),
    CreateType(CreateType),
    AlterType(AlterType),
    AlterView(AlterView),
    /// DROP TYPE, DROP DOMAIN
    DropType {
        names: Vec<Name>,
        if_exists: bool,
        domain: bool,
        cascade: bool,
    },
    CreateFunction(Box<CreateFunction>),
    CreateAggregate(Box<CreateAggregate>),
    CreateOperator(Box<CreateOperator>),
    Cast(Box<CastStatement>),
    AlterFunction(AlterFunction),
    /// CALL
    Call(Box<FunctionCall>),
    /// DO
    Do {
        language: Option<Name>,
        body: FunctionBody,
    },
    DropFunction {
        functions: Vec<FunctionName>,
        if_exists: bool,
        cascade: bool,
    },
    CreateSequence(CreateSequence),
    AlterSequence(AlterSequence),
    DropSequence {
        names: Vec<Name>,
        if_exists: bool,
        cascade: bool,
    },
    AlterTable(AlterTable),
    /// ALTER INDEX … ATTACH PARTITION
    AttachIndex {
        name: Name,
        part: Name,
    },
    RenameIndex {
        name: Name,
        if_exists: bool,
        to: Name,
    },
    /// ALTER INDEX … SET (…) or RESET (…)
    IndexOptions {
        name: Name,
        if_exists: bool,
        changes: orrery_types::catalog::options::OptionChanges,
    },
    Extension(ExtensionStatement),
    Text(TextStatement),
    CreateIndex(CreateIndex),
    DropIndex {
        names: Vec<Name>,
        concurrently: bool,
        /// CASCADE: foreign keys that need them go, too.
        cascade: bool,
        if_exists: bool,
    },
    Truncate {
        /// The tables; whether ONLY stands before.
        names: Vec<(Name, bool)>,
        restart_identity: bool,
        cascade: bool,
    },
    Copy(Copy),
    CopyTo(CopyTo),
    Begin(TransactionModes),
    Commit {
        chain: bool,
    },
    Rollback {
        chain: bool,
    },
    Savepoint(Name),
    Release(Name),
    RollbackTo(Name),
    SetTransaction {
        modes: TransactionModes,
        session: bool,
    },
    Set {
        name: Name,
        value: SetValue,
        local: bool,
    },
    /// No names: ALL.
    SetConstraints {
        names: Vec<Name>,
        deferred: bool,
    },
    Reset(Option<Name>),
    Show(Option<Name>),
    Prepare {
        name: Name,
        types: Vec<TypeName>,
        statement: Arc<Parsed>,
    },
    Execute {
        name: Name,
        args: Vec<Expr>,
    },
    /// What is taken and does nothing: the notice that says so.
    Nothing(String),
    Deallocate(Option<Name>),
    Declare(Declare),
    Fetch(Fetch),
    /// CLOSE: all cursors when none is named.
    Close(Option<Name>),
    /// REINDEX: what kind is named, and its name.
    Reindex {
        kind: Reindexed,
        name: Name,
        /// With CONCURRENTLY, and for SYSTEM: users must not be locked out of tables whose indexes cannot be stale.
        spares_sound: bool,
    },
    Explain {
        options: ExplainOptions,
        statement: Arc<Parsed>,
    },
    /// ANALYZE: all tables when none is named; after each the columns that are asked for.
    Analyze(Vec<(Name, Vec<Name>)>),
    /// VACUUM: all tables when none is named.
    Vacuum {
        full: bool,
        /// ANALYZE too.
        analyze: bool,
        tables: Vec<Name>,
    },
    /// CREATE TABLE AS, SELECT INTO
    CreateTableAs(CreateTableAs),
    Refresh {
        name: Name,
        concurrently: bool,
        with_data: bool,
    },
    Checkpoint,
    /// PREPARE TRANSACTION
    PrepareTransaction(String),
    /// COMMIT PREPARED or ROLLBACK PREPARED
    FinishPrepared {
        name: String,
        commits: bool,
    },
    /// TUNE, PIN PLAN and the like
    Tuning(TuningCommand),
    Discard(Discard),
    Channel(ChannelCommand),
    Database(DatabaseCommand),
    ApiKey(ApiKeyCommand),
    /// ALTER SYSTEM SET, RESET
    AlterSystem {
        name: Name,
        value: SetValue,
    },
    /// ALTER SYSTEM MOVE SHARD and the like
    AlterShards(orrery_base::sharding::ShardAction),
    /// LOCK TABLE
    LockTable(LockTable),
    Inert(InertStatement),
    /// `SET orrery.database_locale`. It has the form of a setting so that PostgreSQL can load an export that says it.
    SetLocale(orrery_types::catalog::locale::Locale),
}

/// An isolation level as it was named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

impl Level {
    /// What it means here: nobody reads what is not committed.
    pub fn isolation(self) -> Isolation {
        match self {
            Level::ReadUncommitted | Level::ReadCommitted => Isolation::ReadCommitted,
            Level::RepeatableRead => Isolation::RepeatableRead,
            Level::Serializable => Isolation::Serializable,
        }
    }

    /// PostgreSQL's name of it.
    pub fn name(self) -> &'static str {
        match self {
            Level::ReadUncommitted => "read uncommitted",
            Level::ReadCommitted => "read committed",
            Level::RepeatableRead => "repeatable read",
            Level::Serializable => "serializable",
        }
    }
}

/// What BEGIN and SET TRANSACTION say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionModes {
    /// ISOLATION LEVEL
    pub isolation: Option<Level>,
    /// READ ONLY (true), READ WRITE (false)
    pub read_only: Option<bool>,
    /// DEFERRABLE (true), NOT DEFERRABLE (false): no answer depends on it.
    pub deferrable: Option<bool>,
}

/// The value of SET.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetValue {
    /// TO DEFAULT
    Default,
    /// The values as text.
    Values(Vec<String>),
}

/// A query with everything that may stand around it.
#[derive(Clone, Debug)]
pub struct Query {
    /// WITH
    pub with: Vec<CommonTable>,
    /// What gives the rows.
    pub body: SetExpr,
    /// ORDER BY
    pub order_by: Vec<OrderItem>,
    /// LIMIT
    pub limit: Option<Expr>,
    /// OFFSET
    pub offset: Option<Expr>,
    /// FETCH … WITH TIES
    pub with_ties: bool,
    /// FOR UPDATE and the like
    pub locks: Vec<Locking>,
    /// Where it stands.
    pub at: u32,
}

impl Query {
    /// One that gives nothing.
    pub fn empty(at: u32) -> Query {
        Query {
            with: Vec::new(),
            body: SetExpr::Values { rows: Vec::new(), at },
            order_by: Vec::new(),
            limit: None,
            offset: None,
            with_ties: false,
            locks: Vec::new(),
            at,
        }
    }
}

/// FOR UPDATE, FOR SHARE, ….
#[derive(Clone, Debug)]
pub struct Locking {
    pub lock: RowLock,
    /// NOWAIT, SKIP LOCKED
    pub wait: Wait,
    /// OF
    pub of: Vec<Name>,
    /// Where it stands.
    pub at: u32,
}

/// One name of WITH.
#[derive(Clone, Debug)]
pub struct CommonTable {
    pub name: Name,
    /// Names of its columns; fewer than it has, or none, keep the rest.
    pub columns: Vec<Name>,
    /// What it stands for; an empty query where it is a change.
    pub query: Arc<Query>,
    /// INSERT, UPDATE or DELETE.
    pub change: Option<Arc<Statement>>,
    /// WITH RECURSIVE: it may name itself.
    pub recursive: bool,
    /// `DISTINCT ON (…)`: a recursive UNION compares only so many leading columns.
    pub key_count: Option<usize>,
    /// Names after it in the list that its text has, though they need it, too.
    pub later: Vec<String>,
}

/// What gives the rows of a query.
#[derive(Clone, Debug)]
pub enum SetExpr {
    /// SELECT
    Select(Box<Select>),
    /// VALUES
    Values {
        rows: Vec<Vec<Expr>>,
        /// Where it stands.
        at: u32,
    },
    /// A query in parentheses.
    Query(Box<Query>),
    /// UNION, INTERSECT, EXCEPT.
    SetOperation {
        kind: SetKind,
        /// ALL
        all: bool,
        /// The first operand.
        left: Box<SetExpr>,
        /// The second operand.
        right: Box<SetExpr>,
        /// Where the operator stands.
        at: u32,
    },
}

/// Set operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetKind {
    Union,
    Intersect,
    Except,
}

/// SELECT without what may follow a set operation.
#[derive(Clone, Debug)]
pub struct Select {
    /// DISTINCT
    pub distinct: bool,
    /// DISTINCT ON
    pub distinct_on: Vec<Expr>,
    /// The output columns; none is allowed.
    pub items: Vec<SelectItem>,
    /// FROM: the comma list.
    pub from: Vec<TableExpr>,
    /// WHERE
    pub filter: Option<Expr>,
    /// GROUP BY
    pub group_by: Vec<GroupItem>,
    /// GROUP BY DISTINCT
    pub group_distinct: bool,
    /// HAVING
    pub having: Option<Expr>,
    /// WINDOW
    pub windows: Vec<(Name, WindowSpec)>,
    /// QUALIFY
    pub qualify: Option<Expr>,
    /// Where it stands.
    pub at: u32,
}

impl Select {
    /// A SELECT without any clause.
    pub fn empty(at: u32) -> Select {
        Select {
            distinct: false,
            distinct_on: Vec::new(),
            items: Vec::new(),
            from: Vec::new(),
            filter: None,
            group_by: Vec::new(),
            group_distinct: false,
            having: None,
            windows: Vec::new(),
            qualify: None,
            at,
        }
    }
}

/// A column that `*` leaves out.
#[derive(Clone, Debug)]
pub struct ExcludedColumn {
    pub table: Option<Name>,
    pub name: Name,
}

/// A statement that gives one row for each column of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inspection {
    Describe,
    Summarize,
}

/// An item of GROUP BY.
#[derive(Clone, Debug)]
pub enum GroupItem {
    Expr(Expr),
    /// Several that stand or fall together; none: the empty grouping set.
    List(Vec<Expr>),
    /// ROLLUP
    Rollup(Vec<Vec<Expr>>, u32),
    /// CUBE
    Cube(Vec<Vec<Expr>>, u32),
    /// GROUPING SETS
    Sets(Vec<GroupItem>),
    /// ALL, which is the only item then.
    All {
        at: u32,
    },
}

/// What a window function is called over.
#[derive(Clone, Debug)]
pub enum Over {
    /// A window of the WINDOW clause.
    Name(Name),
    /// One of its own.
    Spec(Box<WindowSpec>),
}

/// A window.
#[derive(Clone, Debug)]
pub struct WindowSpec {
    /// The window it refines.
    pub base: Option<Name>,
    /// PARTITION BY
    pub partition_by: Vec<Expr>,
    /// ORDER BY
    pub order_by: Vec<OrderItem>,
    /// The frame.
    pub frame: Option<FrameClause>,
    /// Where it stands.
    pub at: u32,
}

/// ROWS, RANGE, GROUPS.
#[derive(Clone, Debug)]
pub struct FrameClause {
    pub mode: FrameMode,
    /// Where frames begin.
    pub start: FrameEdge,
    /// Where they end.
    pub end: FrameEdge,
    /// EXCLUDE
    pub exclude: FrameExclude,
    /// Where it stands.
    pub at: u32,
}

/// An edge of a frame.
#[derive(Clone, Debug)]
pub enum FrameEdge {
    UnboundedPreceding,
    Preceding(Expr),
    CurrentRow,
    Following(Expr),
    UnboundedFollowing,
}

/// An output column.
#[derive(Clone, Debug)]
pub enum SelectItem {
    /// `*` or `t.*`
    Star {
        /// The table, if named.
        table: Option<Name>,
        /// EXCLUDE
        excluded: Vec<ExcludedColumn>,
        /// Where it stands.
        at: u32,
    },
    Expr {
        expr: Expr,
        /// AS
        alias: Option<Name>,
    },
}

/// An ORDER BY item.
#[derive(Clone, Debug)]
pub struct OrderItem {
    pub expr: Expr,
    /// DESC
    pub descending: bool,
    /// NULLS FIRST or LAST; when not said: last for ASC, first for DESC.
    pub nulls_first: Option<bool>,
    /// USING `~<~` or `~>~`: texts sort by their bytes, whatever their collation.
    pub by_bytes: bool,
}

/// Something in FROM.
#[derive(Clone, Debug)]
pub enum TableExpr {
    /// GRAPH_TABLE
    Graph { query: Box<GraphTable>, alias: Alias },
    /// The rows of DESCRIBE or SUMMARIZE.
    Inspected { inspection: Inspection, query: Box<Query> },
    /// A table or a name of WITH.
    Table {
        name: Name,
        /// AS
        alias: Option<Alias>,
        /// ONLY: without the tables that inherit from it.
        only: bool,
    },
    /// A query.
    Subquery {
        query: Box<Query>,
        /// LATERAL
        lateral: bool,
        /// AS
        alias: Option<Alias>,
        /// Where it stands.
        at: u32,
    },
    /// A function that gives rows.
    Function {
        /// Which, of what.
        call: Box<FunctionCall>,
        /// WITH ORDINALITY
        ordinality: bool,
        /// AS
        alias: Option<Alias>,
        /// The columns' names and types, where the query defines them.
        definitions: Vec<(Name, TypeName)>,
    },
    /// ROWS FROM
    Rows {
        /// Its functions.
        calls: Vec<TableExpr>,
        /// WITH ORDINALITY
        ordinality: bool,
        /// AS
        alias: Option<Alias>,
    },
    /// A table's rows through time.
    Versions {
        name: Name,
        /// FOR SYSTEM_TIME
        time: SystemTime,
        /// AS
        alias: Option<Alias>,
    },
    /// A value with a grammar of its own, in the place of a function that gives one: `coalesce(…)`.
    Value {
        value: Box<Expr>,
        /// WITH ORDINALITY
        ordinality: bool,
        /// AS
        alias: Option<Alias>,
    },
    /// Some of a table's rows.
    Sampled {
        table: Box<TableExpr>,
        /// TABLESAMPLE
        sample: Box<Sample>,
    },
    /// A join in parentheses with a name of its own.
    Aliased {
        inner: Box<TableExpr>,
        /// AS
        alias: Alias,
    },
    /// A join.
    Join {
        /// The first side.
        left: Box<TableExpr>,
        /// The second side.
        right: Box<TableExpr>,
        kind: JoinKind,
        condition: JoinCondition,
        /// Where JOIN stands.
        at: u32,
    },
}

impl TableExpr {
    /// Where it begins.
    pub fn at(&self) -> u32 {
        match self {
            TableExpr::Table { name, .. } | TableExpr::Versions { name, .. } => name.at,
            TableExpr::Function { call, .. } => call.name.at,
            TableExpr::Value { value, .. } => value.at,
            TableExpr::Rows { calls, .. } => calls.first().map_or(0, TableExpr::at),
            TableExpr::Inspected { query, .. } => query.at,
            TableExpr::Graph { query, .. } => query.graph.at,
            TableExpr::Subquery { at, .. } => *at,
            TableExpr::Join { left, .. } => left.at(),
            TableExpr::Aliased { inner, .. } | TableExpr::Sampled { table: inner, .. } => inner.at(),
        }
    }
}

/// TABLESAMPLE: which rows.
#[derive(Clone, Debug)]
pub struct Sample {
    /// `bernoulli` or `system`.
    pub method: Name,
    /// What the method is told: a percentage.
    pub args: Vec<Expr>,
    /// REPEATABLE
    pub seed: Option<Expr>,
}

/// FOR SYSTEM_TIME: which versions of rows.
#[derive(Clone, Debug, Default)]
pub struct SystemTime {
    /// For ERASE: the id of the table to read. In place of their periods, the versions have [`crate::VERSION_ID`].
    pub erased_table: Option<u32>,
    /// Those that were current at some time between these; `None`: ALL.
    pub ends: Option<Box<(Expr, Expr)>>,
    /// FROM … TO: not those that begin at the second.
    pub is_open: bool,
    /// WITH AUTHORS
    pub has_authors: bool,
}

/// AS name (columns).
#[derive(Clone, Debug)]
pub struct Alias {
    /// The name.
    pub name: Name,
    /// Names of the columns.
    pub columns: Vec<Name>,
}

/// Joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
    Cross,
}

/// What a join is on.
#[derive(Clone, Debug)]
pub enum JoinCondition {
    /// CROSS JOIN
    None,
    /// ON
    On(Expr),
    /// USING, and AS after it
    Using(Vec<Name>, Option<Name>),
    /// NATURAL
    Natural,
    /// USING or NATURAL in a stored definition, and the name by which the merged columns are found.
    Merged(Vec<MergedColumn>, Name),
}

/// A column that a join merges: its name, and the column of each side.
#[derive(Clone, Debug)]
pub struct MergedColumn {
    pub name: Name,
    pub left: Expr,
    pub right: Expr,
}

/// The options of EXPLAIN.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExplainOptions {
    /// ANALYZE: run it too.
    pub analyze: bool,
    /// COSTS: print what was estimated.
    pub costs: bool,
    /// SUMMARY: print how long it took.
    pub summary: bool,
    /// TIMING: with ANALYZE, print how long each node took. Unlike in PostgreSQL it is off by default, because programs written
    /// for release 0.1.0 read the lines without it.
    pub timing: bool,
    /// VERBOSE: print the columns of each node.
    pub verbose: bool,
    /// BUFFERS: print pages read, and written to temporary files.
    pub buffers: bool,
    pub format: ExplainFormat,
    /// WHY: print the plans that lost, and what mattered.
    pub why: bool,
}

/// EXPLAIN's option FORMAT.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExplainFormat {
    #[default]
    Text,
    Json,
    Xml,
    Yaml,
}

/// LOCK TABLE
#[derive(Clone, Debug)]
pub struct LockTable {
    pub names: Vec<(Name, bool)>,
    pub mode: orrery_base::kv::TableLock,
    /// NOWAIT
    pub nowait: bool,
}

/// What of a session DISCARD throws away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discard {
    All,
    Plans,
    Sequences,
    Temporary,
}
