//! The logical plan: what is asked for, before how. Columns are numbered through the whole statement ([`ColumnId`]), and
//! every node passes its input's columns on; so moving a predicate or a projection never renumbers anything. What the
//! user gets is a list of ids ([`Query::output`]); nobody reads the rest, and the optimizer drops it.

use crate::virtual_table::VirtualTable;
use crate::{Field, JoinKind};
use crate::{Series, SeriesCall};
use orrery_base::kv::{RowLock, Wait};
use orrery_expr::{AggregateCall, Expr, WindowCall};
use orrery_types::catalog::{Bound, Table};
use orrery_types::{Collation, LogicalType, RowFields, SqlType};
use std::sync::Arc;

/// A column of the statement: an index into [`Statement::columns`]. [`Expr::Column`] holds it.
pub type ColumnId = usize;

/// The working table of this number, plus the index of an uncorrelated subquery, has the rows of that subquery.
pub const FIRST_SUBQUERY_ROWS: usize = 3 << 30;

/// What is known of a column.
#[derive(Clone, Debug)]
pub struct ColumnInfo {
    pub ty: SqlType,
    /// For columns of tables: which occurrence of a table in the statement, and which column of it.
    pub origin: Option<(usize, usize)>,
    pub domain: Option<u32>,
    pub collation: Collation,
    pub fields: RowFields,
}

impl ColumnInfo {
    /// One that is no table's.
    pub fn computed(ty: impl Into<LogicalType>) -> ColumnInfo {
        let LogicalType { ty, domain, collation, fields } = ty.into();
        ColumnInfo { ty, origin: None, domain, collation, fields }
    }

    pub fn logical_type(&self) -> LogicalType {
        LogicalType {
            ty: self.ty,
            domain: self.domain,
            collation: self.collation.clone(),
            fields: self.fields.clone(),
        }
    }
}

/// A query and what it gives.
#[derive(Clone, Debug)]
pub struct Query {
    pub root: Logical,
    /// Its output columns, in order; one may stand twice.
    pub output: Vec<ColumnId>,
    /// Their names and types.
    pub fields: Vec<Field>,
}

/// What the binder gives the optimizer beside the queries.
#[derive(Clone, Debug, Default)]
pub struct Statement {
    /// All columns by id.
    pub columns: Vec<ColumnInfo>,
    /// Uncorrelated subqueries; `Expr::Subquery` points here, each to smaller indexes only.
    pub subqueries: Vec<Query>,
    /// Tables by occurrence.
    pub tables: Vec<Arc<Table>>,
    /// Sequences that it names.
    pub sequences: Vec<u32>,
    /// Hidden columns, and the expressions that they hold the values of.
    pub hidden: Vec<(ColumnId, Expr)>,
}

/// A node.
#[derive(Clone, Debug)]
pub enum Logical {
    /// Rows of expressions without columns; each row as long as `columns`.
    Values { columns: Vec<ColumnId>, rows: Vec<Vec<Expr>> },
    /// All rows of a table.
    Scan {
        table: Arc<Table>,
        /// Ordinals ([`crate::ROW_KEY`] too) with their ids.
        columns: Vec<(usize, ColumnId)>,
    },
    /// A relation of the running database: its rows are made when the statement runs.
    VirtualScan {
        source: VirtualTable,
        /// All its columns.
        columns: Vec<ColumnId>,
    },
    /// A set-returning function.
    Series { series: Series, columns: Vec<ColumnId> },
    /// The rows for which all of `predicates` are true.
    Filter { input: Box<Logical>, predicates: Vec<Expr> },
    /// Adds computed columns.
    Extend {
        input: Box<Logical>,
        /// What is added.
        exprs: Vec<(ColumnId, Expr)>,
    },
    /// A join.
    Join {
        /// The outer side.
        left: Box<Logical>,
        /// The inner side.
        right: Box<Logical>,
        kind: JoinKind,
        on: Vec<Expr>,
    },
    /// A dependent join: `right` has parameters that stand for values of each left row.
    Apply {
        /// The outer side.
        left: Box<Logical>,
        /// The inner side.
        right: Box<Logical>,
        /// Which rows: [`JoinKind::Inner`] or [`JoinKind::Left`].
        kind: JoinKind,
        on: Vec<Expr>,
        /// The parameters and their values, over the left columns.
        args: Vec<(usize, Expr)>,
    },
    /// Groups; gives its own columns only.
    Aggregate {
        input: Box<Logical>,
        /// Group columns.
        groups: Vec<(ColumnId, Expr)>,
        /// Aggregates.
        aggregates: Vec<(ColumnId, AggregateCall)>,
    },
    /// Adds columns computed over windows.
    Window {
        input: Box<Logical>,
        /// PARTITION BY
        partition: Vec<ColumnId>,
        /// ORDER BY
        order: Vec<LogicalKey>,
        /// What is added.
        calls: Vec<(ColumnId, WindowCall)>,
        /// Only this many rows and their peers are wanted, and no call looks beyond them.
        row_limit: Option<u64>,
    },
    /// The rows of `anchor`, then those of `step` as long as it gives any, each time over the rows before (WITH RECURSIVE).
    Recursive {
        /// The first rows, and which columns of it count.
        anchor: Box<(Logical, Vec<ColumnId>)>,
        /// The next rows, likewise; a [`Logical::Working`] in it gives those before.
        step: Box<(Logical, Vec<ColumnId>)>,
        columns: Vec<ColumnId>,
        /// Which working table it fills.
        working: usize,
        /// UNION: a row is dropped if an earlier one agrees with it in so many leading columns.
        distinct: Option<usize>,
    },
    /// The rows of `body`, in which each [`Logical::Working`] of this number reads `shared`. That runs once, and only as far as it is read.
    With {
        shared: Box<(Logical, Vec<ColumnId>)>,
        body: Box<(Logical, Vec<ColumnId>)>,
        columns: Vec<ColumnId>,
        working: usize,
    },
    /// Rows that are at hand under a number: those of the last step of a recursion, or of a shared WITH query.
    Working { working: usize, columns: Vec<ColumnId> },
    /// Sorts.
    Sort { input: Box<Logical>, keys: Vec<LogicalKey> },
    /// Locks rows, and gives them as they are then.
    LockRows {
        /// The rows, sorted, before they are locked.
        input: Box<Logical>,
        /// Of which table, and how.
        rows: LockRows,
        /// What a row that changed meanwhile must satisfy still, over the new columns.
        recheck: Option<Expr>,
    },
    /// LIMIT, OFFSET; with neither, a [`Logical::barrier`].
    Limit {
        input: Box<Logical>,
        /// LIMIT
        limit: Option<Expr>,
        /// OFFSET
        offset: Option<Expr>,
    },
    /// Drops rows that repeat in `columns`; gives these only.
    Distinct { input: Box<Logical>, columns: Vec<ColumnId> },
    /// All rows of all inputs: the input's listed columns become `columns`.
    Append {
        inputs: Vec<(Logical, Vec<ColumnId>)>,
        columns: Vec<ColumnId>,
        /// The inputs are the partitions of a table.
        partitions: Option<Arc<PartitionedScan>>,
    },
}

/// What is known of the rows of partitions that are read one after the other.
#[derive(Clone, Debug)]
pub struct PartitionedScan {
    /// The partitioned tables.
    pub levels: Vec<PartitionLevel>,
    /// For each input, at which levels it is under which partition, and that partition's bound.
    pub inputs: Vec<Vec<(usize, u32, Bound)>>,
}

/// A partitioned table.
#[derive(Clone, Debug)]
pub struct PartitionLevel {
    /// The call of [`orrery_expr::functions::partitions::PARTITION`] that gives a row's partition, over the columns of the whole.
    pub call: Expr,
}

/// A sort key: a column, never an expression (those are computed before).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogicalKey {
    /// Which column.
    pub column: ColumnId,
    /// DESC
    pub descending: bool,
    /// NULLS FIRST
    pub nulls_first: bool,
}

/// Rows to be locked.
#[derive(Clone, Debug)]
pub struct LockRows {
    /// In the order in which they are locked.
    pub marks: Vec<RowMark>,
    /// The columns before.
    pub old: Vec<ColumnId>,
    /// The same columns as they are once the rows are locked.
    pub columns: Vec<ColumnId>,
    /// They are the columns of one table, by ordinal, and the conditions have no subquery.
    pub is_simple: bool,
    pub row_recheck: Option<crate::recheck::RowRecheck>,
}

/// A table whose rows a query locks.
#[derive(Clone, Debug)]
pub struct RowMark {
    pub table: Arc<Table>,
    /// Of a table that others inherit from: the column with the number of the table that has the row, and those tables.
    pub members: Option<(ColumnId, crate::TablesByNumber)>,
    /// The row's key.
    pub key: ColumnId,
    pub lock: RowLock,
    /// What to do where another has a lock.
    pub wait: Wait,
}

impl LockRows {
    /// The columns that it reads to give those at these places, and its recheck over them. The columns of the marks come last.
    pub(crate) fn inputs_for(&self, places: &[usize]) -> (Vec<ColumnId>, Option<crate::recheck::RowRecheck>) {
        let outputs = Vec::from_iter(places.iter().map(|&place| self.old[place]));
        let recheck = self.row_recheck.clone().map(|recheck| recheck.for_outputs(outputs.clone()));
        let mut inputs = recheck.as_ref().map_or(outputs, |recheck| recheck.layout.clone());
        for mark in self.marks.iter().rev() {
            inputs.push(mark.key);
            inputs.extend(mark.members.iter().map(|(table_number, _)| table_number));
        }
        (inputs, recheck)
    }
}

impl Logical {
    pub fn series(call: SeriesCall, column: ColumnId) -> Logical {
        Logical::Series { series: call.into(), columns: vec![column] }
    }

    /// One row without columns.
    pub fn one_row() -> Logical {
        Logical::Values { columns: Vec::new(), rows: vec![Vec::new()] }
    }

    /// The same rows under a security barrier: no condition from above that could leak them meets the rows that it leaves out.
    #[must_use]
    pub fn barrier(self) -> Logical {
        Logical::Limit { input: Box::new(self), limit: None, offset: None }
    }

    pub fn locks_rows(&self) -> bool {
        matches!(self, Logical::LockRows { .. }) || self.inputs().into_iter().any(Logical::locks_rows)
    }

    /// No row at all.
    pub fn no_row(columns: Vec<ColumnId>) -> Logical {
        Logical::Values { columns, rows: Vec::new() }
    }

    /// The columns it gives, in no order that matters.
    pub fn columns(&self) -> Vec<ColumnId> {
        let mut all = Vec::new();
        self.columns_into(&mut all);
        all
    }

    fn columns_into(&self, all: &mut Vec<ColumnId>) {
        match self {
            Logical::Values { columns, .. }
            | Logical::Distinct { columns, .. }
            | Logical::Recursive { columns, .. }
            | Logical::With { columns, .. }
            | Logical::Working { columns, .. }
            | Logical::VirtualScan { columns, .. }
            | Logical::Append { columns, .. } => {
                all.extend(columns);
            }
            Logical::Scan { columns, .. } => all.extend(columns.iter().map(|it| it.1)),
            Logical::LockRows { rows, .. } => all.extend(&rows.columns),
            Logical::Series { columns, .. } => all.extend(columns),
            Logical::Filter { input, .. } | Logical::Sort { input, .. } | Logical::Limit { input, .. } => {
                input.columns_into(all);
            }
            Logical::Extend { input, exprs } => {
                input.columns_into(all);
                all.extend(exprs.iter().map(|it| it.0));
            }
            Logical::Window { input, calls, .. } => {
                input.columns_into(all);
                all.extend(calls.iter().map(|it| it.0));
            }
            Logical::Join { left, right, kind, .. } | Logical::Apply { left, right, kind, .. } => {
                left.columns_into(all);
                if kind.has_right() {
                    right.columns_into(all);
                }
            }
            Logical::Aggregate { groups, aggregates, .. } => {
                all.extend(groups.iter().map(|it| it.0));
                all.extend(aggregates.iter().map(|it| it.0));
            }
        }
    }
}
