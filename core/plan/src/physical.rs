//! The physical plan: a tree of operators with every column resolved to a position in its input's batches. What the
//! executor runs and EXPLAIN prints.

use crate::KeyBounds;
use crate::Series;
use crate::checks::Rule;
use crate::nodes::splits_batches;
use crate::optimize::ParameterGuard;
use crate::recheck::RowRecheck;
use crate::virtual_table::VirtualTable;
use crate::{Estimates, PartitionedChange, Reasons, Relations};
use orrery_base::TreeId;
use orrery_base::long_values::ColumnSet;
use orrery_expr::{AggregateCall, Expr, WindowCall};
use orrery_types::LogicalType;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// An output column.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    /// Its name as the user sees it.
    pub name: String,
    pub ty: SqlType,
}

/// A whole query plan.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The root.
    pub root: PlanNode,
    /// Those of the root's fields, if the binder made the plan.
    pub output_types: Vec<LogicalType>,
    /// Uncorrelated subqueries, run once each before what uses them; `Expr::Subquery` points here. A subquery's own
    /// expressions point into this same list, to smaller indexes only.
    pub subqueries: Vec<PlanNode>,
    /// Types of `$1…`.
    pub param_types: Vec<SqlType>,
    /// Tables read, with their locks' strength decided by the statement; in name order.
    pub tables: Vec<Arc<Table>>,
    /// Sequences that its functions name, by id.
    pub sequences: Vec<u32>,
    /// How correlated subqueries answer for many rows at once, where they can.
    pub batched: Vec<BatchedSubquery>,
    /// What hash joins tell scans.
    pub runtime_filters: Vec<RuntimeFilter>,
    /// Whether some expression wants few rows at once ([`Expr::rows_at_once`], [`Expr::may_widen`]).
    pub splits_batches: bool,
    /// Whether some function in it changes more than its result ([`Expr::has_effect`]), so that it must run whoever takes the rows.
    pub has_effects: bool,
    /// Whether it uses a sequence, an advisory lock or a notification channel. In a cluster the leader has those.
    pub uses_shared_state: bool,
    pub calls_volatile_routine: bool,
    /// How the planner came to it.
    pub reasons: Reasons,
    /// How the plan depends on the values of parameters.
    pub guards: Vec<ParameterGuard>,
}

/// A hash join tells a scan below its left side which keys the right one has. Nodes go by their numbers: the root's tree in
/// pre-order, then each subquery's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RuntimeFilter {
    pub join: usize,
    /// The other way round: it reads a small left side first, and tells a scan below the right one.
    pub is_reversed: bool,
    /// Which of its keys.
    pub key: usize,
    /// The scan.
    pub scan: usize,
    /// Which of its output columns has that key.
    pub column: usize,
}

/// A correlated scalar subquery's second plan, which answers all the questions of a batch of rows in one run.
#[derive(Clone, Debug)]
pub struct BatchedSubquery {
    /// Which subquery.
    pub subquery: usize,
    /// Where the plan is in [`Plan::subqueries`]. It gives the numbers of questions with their answers; what is missing is the
    /// answer of no row.
    pub plan: usize,
    /// The working table that it reads the questions from: their numbers, then the values of the parameters.
    pub working: usize,
    /// Types of these values.
    pub types: Vec<SqlType>,
}

impl Plan {
    /// A tree by itself, without subqueries and parameters.
    pub fn of(root: PlanNode) -> Plan {
        Plan {
            splits_batches: splits_batches(&root),
            root,
            output_types: Vec::new(),
            subqueries: Vec::new(),
            param_types: Vec::new(),
            tables: Vec::new(),
            sequences: Vec::new(),
            batched: Vec::new(),
            runtime_filters: Vec::new(),
            has_effects: false,
            uses_shared_state: false,
            calls_volatile_routine: false,
            reasons: Reasons::default(),
            guards: Vec::new(),
        }
    }

    /// One without rows.
    pub fn empty() -> Plan {
        let op = Op::Values { rows: Vec::new() };
        Plan::of(PlanNode {
            op,
            fields: Vec::new(),
            row_estimate: 0.0,
            cost_estimate: 0.0,
            estimates: Default::default(),
            parallelism: Parallelism::Serial,
        })
    }

    /// Whether it locks rows: FOR UPDATE and the like.
    pub fn locks_rows(&self) -> bool {
        std::iter::once(&self.root).chain(&self.subqueries).any(crate::nodes::locks_rows)
    }

    /// The tables of the rows it locks.
    pub fn locked_tables(&self) -> Vec<TreeId> {
        let of_node = |node: &PlanNode| {
            let Op::LockRows { marks, .. } = &node.op else { return None };
            let members = marks.iter().flat_map(|mark| &mark.members).flat_map(|(_, tables)| tables.values());
            Some(Vec::from_iter(members.chain(marks.iter().map(|mark| &mark.table)).map(|table| table.id)))
        };
        self.gather(&of_node).concat()
    }

    /// The working tables that it reads.
    pub fn working_tables(&self) -> Vec<usize> {
        self.gather(&|node| if let Op::Working { working, .. } = &node.op { Some(*working) } else { None })
    }

    /// What is told of its nodes, inputs after what reads them.
    pub fn gather<T>(&self, tell: &dyn Fn(&PlanNode) -> Option<T>) -> Vec<T> {
        fn add<T>(node: &PlanNode, tell: &dyn Fn(&PlanNode) -> Option<T>, into: &mut Vec<T>) {
            into.extend(tell(node));
            crate::nodes::inputs(node).into_iter().for_each(|input| add(input, tell, into));
        }
        let mut told = Vec::new();
        std::iter::once(&self.root).chain(&self.subqueries).for_each(|node| add(node, tell, &mut told));
        told
    }
}

/// By `tableoid`.
pub type TablesByNumber = Arc<std::collections::BTreeMap<i64, Arc<Table>>>;

/// An operator with what is known of it.
#[derive(Clone, Debug)]
pub struct PlanNode {
    pub op: Op,
    /// Its output columns.
    pub fields: Vec<Field>,
    /// Estimated output rows.
    pub row_estimate: f64,
    /// Estimated cost of producing all of them, inputs included, in PostgreSQL's units (a sequential page read = 1).
    pub cost_estimate: f64,
    /// What else was estimated, and how.
    pub estimates: Estimates,
    pub parallelism: Parallelism,
}

/// How an operator uses several threads. A *pipeline* is a scan and the operators that its rows stream through.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Parallelism {
    #[default]
    Serial,
    /// It is in a pipeline that runs once for each *morsel*, a range of the table's keys.
    Piped,
    /// It is the last operator of such a pipeline. The rows of the morsels are put end to end.
    Gathered,
    /// An aggregate or a sort that works on parts of its input, and combines their results.
    InParts,
    /// An aggregate whose rows are dealt to several tables by the hashes of their groups.
    ByHash,
}

/// A column that has [`ROW_KEY`] below an [`Op::Fetch`], and a table's column above it.
#[derive(Clone, Debug)]
pub struct FetchedColumn {
    pub place: usize,
    pub table: Arc<Table>,
    pub ordinal: usize,
}

/// What an operator does.
#[derive(Clone, Debug)]
pub enum Op {
    /// Rows of expressions without columns. No row at all is an empty relation; one row of none is `SELECT 1`'s input.
    Values { rows: Vec<Vec<Expr>> },
    /// All rows of a table in key order, or those within `bounds` on the primary key.
    TableScan {
        table: Arc<Table>,
        /// Ordinals of the columns it gives. The pseudo-ordinal [`ROW_KEY`] gives the row's encoded key (Bytea).
        columns: Vec<usize>,
        /// Bounds on a prefix of the primary key.
        bounds: KeyBounds,
        /// What else the rows must satisfy, over the output columns.
        filter: Option<Expr>,
        /// Backwards.
        reverse: bool,
    },
    /// Rows by a secondary index, in index order.
    IndexScan {
        table: Arc<Table>,
        /// Position in `table.indexes`.
        index: usize,
        /// As in `TableScan`.
        columns: Vec<usize>,
        /// Bounds on a prefix of the index columns.
        bounds: KeyBounds,
        /// As in `TableScan`.
        filter: Option<Expr>,
        /// As in `TableScan`.
        reverse: bool,
        /// All `columns` come from the entry itself: the row is not fetched.
        covering: bool,
    },
    /// A relation of the running database: its rows are made when the statement runs.
    SystemViewScan {
        source: VirtualTable,
        /// Its columns by ordinal.
        columns: Vec<usize>,
    },
    /// Set-returning functions.
    GenerateSeries { series: Series },
    /// Replaces the keys of rows by values of those rows. A NULL stays.
    Fetch { input: Box<PlanNode>, columns: Vec<FetchedColumn> },
    /// Keeps the rows for which `predicate` is true.
    Filter { input: Box<PlanNode>, predicate: Expr },
    /// Computes columns.
    Project { input: Box<PlanNode>, exprs: Vec<Expr> },
    /// For every left row, every right row (materialised once, spilling).
    NestedLoopJoin {
        /// The outer side.
        left: Box<PlanNode>,
        /// The inner side.
        right: Box<PlanNode>,
        /// Which rows it gives.
        kind: JoinKind,
        /// Over left columns then right columns.
        on: Option<Expr>,
    },
    /// Joins by equal keys. Builds a hash table of the right side, probes with the left; spills by partitions. Left order is kept
    /// while nothing spills, but nobody may rely on it.
    EquiJoin {
        /// The probe side.
        left: Box<PlanNode>,
        /// The build side.
        right: Box<PlanNode>,
        /// Over left columns.
        left_keys: Vec<Expr>,
        /// Over right columns; types equal to `left_keys`'. NULL keys match nothing.
        right_keys: Vec<Expr>,
        /// Which rows it gives.
        kind: JoinKind,
        /// What else must hold, over left columns then right columns.
        residual: Option<Expr>,
        /// Both sides come sorted by the keys, and they are merged instead: of each key the right one has one row, or it is a semi
        /// or anti join without `residual`. Left order is kept, but by a left join.
        sorted: bool,
    },
    /// For every outer row, looks the inner rows up by primary key or index. The outer order is kept.
    IndexJoin {
        /// The outer side.
        outer: Box<PlanNode>,
        /// The inner table.
        table: Arc<Table>,
        /// `None`: by primary key; `Some`: position in `table.indexes`.
        index: Option<usize>,
        /// Over outer columns: values for a prefix of the key's columns, of exactly their types. NULL matches nothing.
        keys: Vec<Expr>,
        /// Ordinals of the inner columns it gives.
        columns: Vec<usize>,
        /// Which rows it gives.
        kind: JoinKind,
        /// What else must hold, over outer columns then inner columns.
        residual: Option<Expr>,
    },
    /// For every left row, the rows of `right` run with its parameters set; once for each distinct tuple of those.
    Apply {
        /// The outer side.
        left: Box<PlanNode>,
        /// The inner side.
        right: Box<PlanNode>,
        /// Any but Full.
        kind: JoinKind,
        /// Over left columns then right columns.
        on: Option<Expr>,
        /// The parameters and their values, over left columns.
        args: Vec<(usize, Expr)>,
        /// Left columns that nobody reads after it: NULL there.
        unread: Vec<usize>,
    },
    /// Groups and aggregates. Output: group columns, then aggregates. Without groups: exactly one row.
    Aggregate {
        input: Box<PlanNode>,
        /// Over input columns.
        groups: Vec<Expr>,
        /// Over input columns.
        aggregates: Vec<AggregateCall>,
        /// The input comes sorted by the groups: one group at a time, no hash table.
        sorted: bool,
    },
    /// Adds columns computed over windows. The input comes sorted by partition, then order.
    Window {
        input: Box<PlanNode>,
        /// PARTITION BY: over input columns.
        partition: Vec<Expr>,
        /// ORDER BY: over input columns.
        order: Vec<SortKey>,
        /// What is added.
        calls: Vec<WindowCall>,
        /// The input comes in any order instead, and so does the output.
        is_hashed: bool,
        /// Only this many rows and their peers are wanted, and no call looks beyond them.
        row_limit: Option<u64>,
    },
    /// The rows of `anchor`, then those of `step`, run over the rows that came last until it gives none.
    Recursive {
        /// The first rows.
        anchor: Box<PlanNode>,
        /// The next.
        step: Box<PlanNode>,
        /// Which working table the step reads.
        working: usize,
        /// A row is dropped if an earlier one agrees with it in so many leading columns.
        distinct: Option<usize>,
    },
    /// See [`crate::logical::Logical::With`].
    With { shared: Box<PlanNode>, body: Box<PlanNode>, working: usize },
    /// See [`crate::logical::Logical::Working`].
    Working {
        working: usize,
        /// Which of its columns.
        columns: Vec<usize>,
    },
    /// Sorts (stable), spilling; with `limit`, keeps only the first rows (top-N).
    Sort {
        input: Box<PlanNode>,
        /// By what, over input columns.
        keys: Vec<SortKey>,
        /// Rows wanted, if few: LIMIT + OFFSET.
        limit: Option<u64>,
        /// Incremental sort: the input is sorted by this many keys, so reading stops with the group that reaches `limit`, or when the consumer does.
        /// If it is all of them, that order is approximate, and the peers of the last row are kept.
        presorted: usize,
    },
    /// Locks rows one after the other, as they are asked for, and gives them in their newest version.
    LockRows {
        /// The columns that it gives, those that `row_recheck` pins, and then for each mark, the last first, its key and its table's number.
        input: Box<PlanNode>,
        marks: Vec<crate::logical::RowMark>,
        /// If `is_simple`, the ordinals of the columns that it gives.
        columns: Vec<usize>,
        /// If `is_simple`, what a changed row must satisfy, over the output columns. The row executor uses it.
        recheck: Option<Expr>,
        /// See [`crate::logical::LockRows::is_simple`].
        is_simple: bool,
        /// `None`: a changed row restarts the statement.
        row_recheck: Option<Arc<RowRecheck>>,
    },
    /// LIMIT and OFFSET: bigint expressions without columns. NULL is no limit; negative is 2201W/2201X.
    Limit {
        input: Box<PlanNode>,
        /// LIMIT
        limit: Option<Expr>,
        /// OFFSET
        offset: Option<Expr>,
    },
    /// Drops repeated rows (NULLs equal).
    Distinct { input: Box<PlanNode> },
    /// The rows of all inputs, one after the other.
    Append {
        /// From where, all of the same types.
        inputs: Vec<PlanNode>,
        /// Set if the inputs are partitions, and a parameter selects one.
        pruning: Option<Pruning>,
    },
}

/// Partition pruning at run time.
#[derive(Clone, Debug)]
pub struct Pruning {
    /// Computes the id of the only partition that can have rows. It has no columns.
    pub partition: Expr,
    /// For each input, the id that it requires, if any.
    pub ids: Vec<Option<Datum>>,
}

/// The pseudo-ordinal of a row's encoded key.
pub const ROW_KEY: usize = usize::MAX;

/// Which rows a join gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    /// Matches.
    Inner,
    /// Matches, and left rows without one.
    Left,
    /// Matches, and rows of either side without one.
    Full,
    /// Left rows with a match, once; left columns only.
    Semi,
    /// Left rows without a match; left columns only.
    Anti,
}

impl JoinKind {
    /// Whether it gives the right columns too.
    pub fn has_right(self) -> bool {
        matches!(self, JoinKind::Inner | JoinKind::Left | JoinKind::Full)
    }
}

/// A sort key.
#[derive(Clone, Debug)]
pub struct SortKey {
    /// Over input columns.
    pub expr: Expr,
    /// DESC
    pub descending: bool,
    /// NULLS FIRST
    pub nulls_first: bool,
}

/// A statement that changes rows (or only reads them).
#[derive(Clone, Debug)]
pub enum Statement {
    /// SELECT, VALUES, TABLE.
    Query(Arc<Plan>),
    /// INSERT.
    Insert(Insert),
    /// UPDATE.
    Update(Update),
    /// DELETE.
    Delete(Delete),
    /// MERGE.
    Merge(Merge),
    /// Changes in WITH, and what follows them.
    With(Box<super::With>),
}

impl Statement {
    /// The statements that it is made of, in the order in which they run.
    pub fn parts(&self) -> Vec<&Statement> {
        match self {
            Statement::With(with) => {
                let before = with.before.iter().map(|change| &change.statement);
                before.chain([&with.main]).chain(with.after.iter().map(|change| &change.statement)).collect()
            }
            other => vec![other],
        }
    }

    /// The statement after WITH.
    pub fn main(&self) -> &Statement {
        match self {
            Statement::With(with) => &with.main,
            other => other,
        }
    }

    /// What reads the rows.
    pub fn source(&self) -> &Plan {
        match self {
            Statement::Query(plan) => plan,
            Statement::Insert(insert) => &insert.source,
            Statement::Update(update) => &update.source,
            Statement::Delete(delete) => &delete.source,
            Statement::Merge(merge) => &merge.source,
            Statement::With(with) => with.main.source(),
        }
    }

    /// Types of its parameters.
    pub fn param_types(&self) -> &[SqlType] {
        &self.source().param_types
    }

    /// The table that it changes by itself.
    pub fn target(&self) -> Option<&Arc<Table>> {
        match self {
            Statement::Insert(insert) => Some(&insert.table),
            Statement::Update(update) => Some(&update.table),
            Statement::Delete(delete) => Some(&delete.table),
            Statement::Merge(merge) => Some(&merge.table),
            Statement::Query(_) | Statement::With(_) => None,
        }
    }

    /// The foreign keys around what it changes by itself.
    pub fn relations(&self) -> Option<&Arc<Relations>> {
        match self {
            Statement::Insert(insert) => insert.relations.as_ref(),
            Statement::Update(update) => update.relations.as_ref(),
            Statement::Delete(delete) => delete.relations.as_ref(),
            Statement::Merge(merge) => merge.relations.as_ref(),
            Statement::Query(_) | Statement::With(_) => None,
        }
    }

    /// The tables that have the rows of what it changes by itself.
    pub fn members(&self) -> Option<&Arc<PartitionedChange>> {
        match self {
            Statement::Insert(insert) => insert.members.as_ref(),
            Statement::Update(update) => update.members.as_ref(),
            Statement::Delete(delete) => delete.members.as_ref(),
            Statement::Merge(merge) => merge.members.as_ref(),
            Statement::Query(_) | Statement::With(_) => None,
        }
    }

    /// RETURNING.
    pub fn returning(&self) -> Option<&Returning> {
        match self {
            Statement::Query(_) => None,
            Statement::Merge(merge) => merge.returning.as_ref(),
            Statement::Insert(insert) => insert.returning.as_ref(),
            Statement::Update(update) => update.returning.as_ref(),
            Statement::Delete(delete) => delete.returning.as_ref(),
            Statement::With(with) => with.main.returning(),
        }
    }

    /// The types of the columns of its result.
    pub fn output_types(&self) -> &[LogicalType] {
        match self.main() {
            Statement::Query(plan) => &plan.output_types,
            change => change.returning().map_or(&[], |returning| &returning.types),
        }
    }
}

/// INSERT: `source` gives one column for each table column in order (defaults, casts and identity already in place;
/// identity values come from [`Expr::Call`] of `nextval`). Checks: NOT NULL (23502), CHECK (23514), unique (23505).
#[derive(Clone, Debug)]
pub struct Insert {
    /// Into which.
    pub table: Arc<Table>,
    pub source: Arc<Plan>,
    /// Generated columns: ordinals and their expressions over the table's columns.
    pub generated: Vec<(usize, Expr)>,
    /// CHECK constraints over the table's columns: name and predicate (NULL passes).
    pub checks: Vec<(Rule, Expr)>,
    /// ON CONFLICT: on which unique keys. `None`: a conflict is 23505.
    pub skip: Option<Arbiters>,
    /// DO UPDATE; otherwise the row is left out.
    pub conflict_update: Option<ConflictUpdate>,
    /// Foreign keys, if there are any.
    pub relations: Option<Arc<Relations>>,
    /// RETURNING over the table's columns. With DO UPDATE, `xmax` and the columns of the old row follow them.
    pub returning: Option<Returning>,
    /// The tables that have the rows, where the named one has not all of them.
    pub members: Option<Arc<PartitionedChange>>,
}

/// ON CONFLICT DO UPDATE: over the columns of the row that is there, then those of the row that was to be inserted.
#[derive(Clone, Debug)]
pub struct ConflictUpdate {
    /// Ordinal and new value.
    pub assignments: Vec<(usize, Expr)>,
    /// WHERE
    pub filter: Option<Expr>,
}

/// The unique keys on which ON CONFLICT looks away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Arbiters {
    /// All of the table.
    All,
    /// Those that the statement's target names.
    Some {
        /// The primary key is one.
        primary: bool,
        /// Trees of the unique indexes.
        indexes: Vec<TreeId>,
    },
}

impl Arbiters {
    /// Whether the primary key is one.
    pub fn has_primary(&self) -> bool {
        matches!(self, Arbiters::All | Arbiters::Some { primary: true, .. })
    }

    /// Whether the unique index with this tree is one.
    pub fn has_index(&self, tree: TreeId) -> bool {
        match self {
            Arbiters::All => true,
            Arbiters::Some { indexes, .. } => indexes.contains(&tree),
        }
    }
}

/// The columns that an UPDATE or DELETE neither reads nor changes, and that may have long values. Its source gives NULL for them.
/// Their short values are taken from the locked row, and their long ones stay where they are.
#[derive(Clone, Debug)]
pub struct CarriedColumns {
    pub ordinals: Vec<usize>,
    /// It has all other columns.
    pub read: ColumnSet,
}

impl CarriedColumns {
    pub fn none() -> &'static CarriedColumns {
        static NONE: CarriedColumns = CarriedColumns { ordinals: Vec::new(), read: ColumnSet::ALL };
        &NONE
    }
}

/// UPDATE: `source` gives all table columns in order, then [`ROW_KEY`], then what UPDATE … FROM computed, then what `row_recheck` pins.
#[derive(Clone, Debug)]
pub struct Update {
    pub carried: CarriedColumns,
    pub table: Arc<Table>,
    /// The rows to change.
    pub source: Arc<Plan>,
    /// The whole WHERE over the table's columns when the statement is over this one relation without subqueries. The row executor uses it.
    pub recheck: Option<Recheck>,
    /// `None`: a changed row restarts the statement.
    pub row_recheck: Option<Arc<RowRecheck>>,
    /// Ordinal and new value, over the table's columns and those that the source gives after the row's key.
    pub assignments: Vec<(usize, Expr)>,
    /// As in `Insert`.
    pub generated: Vec<(usize, Expr)>,
    /// As in `Insert`.
    pub checks: Vec<(Rule, Expr)>,
    /// As in `Insert`.
    pub relations: Option<Arc<Relations>>,
    /// As in `Insert`, of the new row.
    pub returning: Option<Returning>,
    /// The tables that have the rows, where the named one has not all of them.
    pub members: Option<Arc<PartitionedChange>>,
}

/// DELETE: `source` as in `Update`.
#[derive(Clone, Debug)]
pub struct Delete {
    pub carried: CarriedColumns,
    /// From which.
    pub table: Arc<Table>,
    /// The rows to delete.
    pub source: Arc<Plan>,
    /// As in `Insert`, for the index entries of virtual columns.
    pub generated: Vec<(usize, Expr)>,
    /// As in `Update`.
    pub recheck: Option<Recheck>,
    /// As in `Update`.
    pub row_recheck: Option<Arc<RowRecheck>>,
    /// As in `Insert`.
    pub relations: Option<Arc<Relations>>,
    /// As in `Insert`, of the old row.
    pub returning: Option<Returning>,
    /// The tables that have the rows, where the named one has not all of them.
    pub members: Option<Arc<PartitionedChange>>,
}

/// MERGE: `source` gives all table columns in order (NULL where no row matched), then [`ROW_KEY`], then the number of the action from
/// 1 (0: none), then what the actions read beside the table's columns.
#[derive(Clone, Debug)]
pub struct Merge {
    /// Into which.
    pub table: Arc<Table>,
    pub source: Arc<Plan>,
    /// As in `Update`.
    pub row_recheck: Option<Arc<RowRecheck>>,
    /// What the clauses do.
    pub actions: Vec<MergeAction>,
    /// As in `Insert`.
    pub generated: Vec<(usize, Expr)>,
    /// As in `Insert`.
    pub checks: Vec<(Rule, Expr)>,
    /// As in `Insert`.
    pub relations: Option<Arc<Relations>>,
    /// The tables that have the rows, where the named one has not all of them.
    pub members: Option<Arc<PartitionedChange>>,
    /// Over the row that was written or deleted, and what the source gives after the number of the action.
    pub returning: Option<Returning>,
}

/// What a clause of MERGE does; over the table's columns, then those that the source gives after the action's number.
#[derive(Clone, Debug)]
pub enum MergeAction {
    /// Nothing.
    Nothing,
    /// DELETE.
    Delete,
    /// UPDATE: ordinal and new value.
    Update(Vec<(usize, Expr)>),
    /// INSERT: a value for each column of the table.
    Insert(Vec<Expr>),
}

/// The whole WHERE of a single-relation statement, over the table's columns; `None` is true.
#[derive(Clone, Debug)]
pub struct Recheck(pub Option<Expr>);

/// RETURNING.
#[derive(Clone, Debug)]
pub struct Returning {
    /// Over the table's columns.
    pub exprs: Vec<Expr>,
    /// Its output.
    pub fields: Vec<Field>,
    pub types: Vec<LogicalType>,
}

/// Whether keys of this type can be told.
pub fn is_runtime_filter_key(ty: SqlType) -> bool {
    matches!(
        ty,
        SqlType::Int2
            | SqlType::Int4
            | SqlType::Int8
            | SqlType::Reg(_)
            | SqlType::Date
            | SqlType::Timestamp
            | SqlType::Timestamptz
    )
}
