//! Changes of a table whose rows are stored in several: its partitions, or itself and the tables that inherit from it.
//!
//! The source of such a change gives the columns of the named table, then the number of the table that each row is stored in, then what stands
//! after the row. Each member has the statement's expressions over its own columns, so that its rows are changed as any table's.

use super::{Insert, MergeAction};
use crate::checks::Rule;
use orrery_expr::Expr;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The tables that have the rows of one.
#[derive(Clone, Debug)]
pub struct PartitionedChange {
    /// Types of the named table's columns.
    pub types: Vec<SqlType>,
    /// The tables with rows.
    pub tables: Vec<Member>,
    /// Where new rows belong; `None`: into the first table, and none moves.
    pub router: Option<Router>,
    /// Of a hypertable: itself, in place of the chunks that are made after the plan (HYP1).
    pub later_chunks: Option<Member>,
}

/// One of them.
#[derive(Clone, Debug)]
pub struct Member {
    /// What `tableoid` says of its rows.
    pub number: i64,
    /// For each of its columns the ordinal in the named table; `None`: it has none there.
    pub places: Vec<Option<usize>>,
    /// How rows get into it, with RETURNING; the source is never run.
    pub insert: Insert,
    /// UPDATE: ordinal and new value, over the table's columns and those after the row's key.
    pub assignments: Vec<(usize, Expr)>,
    /// MERGE: its actions; those that insert are over the named table's columns.
    pub actions: Vec<MergeAction>,
}

impl Member {
    pub fn table(&self) -> &Arc<Table> {
        &self.insert.table
    }
}

/// Tells which partition a row belongs to.
#[derive(Clone, Debug)]
pub struct Router {
    /// What the named table asks of its rows, being a partition itself.
    pub checks: Vec<(Rule, Expr)>,
    /// The partitioned tables, the named one first. Their expressions are over the named table's columns.
    pub nodes: Vec<RouterNode>,
    /// Ordinals of the named table's columns that decide, here or above it.
    pub columns: Vec<usize>,
}

/// A partitioned table.
#[derive(Clone, Debug)]
pub struct RouterNode {
    pub table: Arc<Table>,
    pub key: Vec<Expr>,
    /// The key as errors show it.
    pub shown_key: String,
    /// The id of the partition.
    pub partition: Expr,
    /// What that is.
    pub partitions: BTreeMap<i32, Next>,
}

/// Where a row goes from a partitioned table.
#[derive(Clone, Copy, Debug)]
pub enum Next {
    /// Into this member.
    Member(usize),
    /// To this node.
    Node(usize),
}

impl PartitionedChange {
    /// All tables that have a part in it.
    pub fn all_tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        let nodes = self.router.iter().flat_map(|router| router.nodes.iter().map(|node| &node.table));
        self.tables.iter().map(Member::table).chain(nodes)
    }
}
