//! What the steps of a plan cost. The planner says what a step does; how much that is, one [`CostModel`] says. Nothing else in the planner
//! knows a price, so that another model can take this one's place.

use orrery_types::SqlType;
use orrery_types::codec::PhysicalType;
use orrery_types::encode::physical_type;
use std::fmt::Debug;

/// What a step does beside what its inputs do. Numbers of rows are estimates.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Step {
    /// Reads a stretch of a tree, and decides by predicates which rows it gives.
    Scan {
        /// How the rows come out of it.
        source: Source,
        /// Entries that are read.
        visited: f64,
        /// Places at which it begins to read.
        descents: f64,
        /// What is compared in each row.
        compared: Operands,
    },
    /// Joins by equal keys with a hash table of the right side.
    HashJoin {
        /// The side whose rows look for others.
        probe: Size,
        /// The side that is kept.
        build: Size,
        /// Pairs of keys.
        keys: usize,
        /// Conditions beside the keys.
        residual: usize,
        /// Rows it gives.
        rows: f64,
    },
    /// Joins sides that come in the order of their keys.
    MergeJoin {
        /// Rows of both sides.
        compared: f64,
        /// Pairs of keys.
        keys: usize,
        /// Conditions beside the keys.
        residual: usize,
        /// Rows it gives.
        rows: f64,
    },
    /// Holds all rows of two sides against each other.
    NestedLoop {
        /// How many pairs there are.
        pairs: f64,
        /// Conditions for each.
        conditions: usize,
        /// Rows it gives.
        rows: f64,
    },
    /// Looks up rows by key, for each row of its input.
    Lookup {
        /// Rows of the input.
        outer: f64,
        /// Rows that are found for one of them.
        found: f64,
        /// By a secondary index: the row is elsewhere.
        by_index: bool,
        /// Where the rows are.
        leaves: Leaves,
        /// Conditions beside the key.
        residual: usize,
        /// Rows it gives.
        rows: f64,
    },
    /// Runs a plan anew for each row of its input.
    Apply {
        /// Rows of the input.
        outer: f64,
        /// What one run costs.
        run: f64,
        /// Rows it gives.
        rows: f64,
    },
    /// Computes expressions or judges by them.
    Evaluate {
        /// Rows of the input.
        rows: f64,
        /// Expressions for each.
        exprs: usize,
    },
    /// Calls functions that take longer than a comparison.
    Call {
        /// Of all calls together, by [`orrery_expr::functions::prices`].
        nanos: f64,
    },
    /// Makes rows, or hands them on one by one.
    Emit { rows: f64 },
    /// Computes over windows of sorted rows.
    Window {
        /// Rows of the input.
        rows: f64,
        /// Functions.
        calls: usize,
    },
    /// Groups rows.
    Aggregate {
        /// What comes in.
        input: Size,
        /// The groups that are kept at once.
        groups: Size,
        /// Group keys and aggregates.
        exprs: usize,
        /// How groups are found.
        grouping: Grouping,
    },
    /// Leaves out rows that are equal to others.
    Distinct {
        /// Rows of the input.
        rows: f64,
        /// Columns that are compared.
        columns: usize,
        /// Rows that are left.
        kept: f64,
    },
    /// Sorts.
    Sort {
        /// What comes in.
        input: Size,
        /// How many are wanted, if not all.
        limit: Option<f64>,
    },
}

/// How rows come out of a tree.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Source {
    /// They are stored there, on so many pages.
    Rows {
        /// Pages read in order.
        pages: f64,
    },
    /// They are stored there, in column leaves.
    Columns,
    /// An index has all that is asked for.
    Entries {
        /// Pages read in order.
        pages: f64,
        /// What is decoded from each key.
        decoded: Operands,
    },
    /// An index says where they are.
    References {
        /// How far neighbours in the index are apart in the table: 0 to 1.
        scattered: f64,
        /// Where the rows are.
        leaves: Leaves,
    },
}

/// The values of one row that a step works on.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Operands {
    /// How many are of a fixed length, as integers are.
    pub fixed: usize,
    /// How many are of a variable length, as texts are.
    pub variable: usize,
}

impl Operands {
    /// So many of a fixed length.
    pub(super) fn fixed(count: usize) -> Self {
        Self { fixed: count, variable: 0 }
    }

    pub(super) fn add(&mut self, ty: SqlType) {
        match physical_type(ty) {
            PhysicalType::Bytes => self.variable += 1,
            _ => self.fixed += 1,
        }
    }

    /// The work on them, where one of a fixed length takes 1.
    fn work(self) -> f64 {
        self.fixed as f64 + self.variable as f64 * VARIABLE_LENGTH_FACTOR
    }
}

/// What single rows are fetched from.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Leaves {
    /// So many pages of whole rows.
    Rows { pages: f64 },
    /// Column leaves, from which each row is put together.
    Columns,
}

/// How groups are found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grouping {
    /// There is one.
    Whole,
    /// Rows of a group come together.
    Sorted,
    /// In a hash table.
    Hashed,
}

/// Rows, and how wide they are.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Size {
    pub rows: f64,
    /// Bytes of one.
    pub width: f64,
}

/// What a step costs, in units of a page read in order.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Cost {
    /// Until its first row.
    pub startup: f64,
    /// Until its last one.
    pub total: f64,
}

/// Says what steps cost. The same numbers for the same step, on every platform (L2).
pub trait CostModel: Debug + Send + Sync {
    /// What a step costs beside its inputs.
    fn of(&self, step: Step) -> Cost;
}

/// Prices with PostgreSQL's names and values, but the last: rows are fetched from a tree in memory, mostly.
#[derive(Debug)]
pub struct FixedPrices;

const SEQ_PAGE: f64 = 1.0;
const CPU_TUPLE: f64 = 0.01;
const CPU_INDEX_TUPLE: f64 = 0.005;
const CPU_OPERATOR: f64 = 0.0025;
/// An entry of an index that is read in place of its row, and one value that is decoded from its key.
const COVERING_TUPLE: f64 = 0.02;
const KEY_VALUE: f64 = 0.02;
/// How many times as long as an integer a text takes to compare or to decode.
const VARIABLE_LENGTH_FACTOR: f64 = 3.0;
/// One descent of a tree to one row.
const ROW_FETCH: f64 = 0.5;
/// In a small table it is less: so much, and so much more each time that the table doubles.
const SMALLEST_ROW_FETCH: f64 = 0.1;
const ROW_FETCH_BY_DOUBLING: f64 = 0.032;
/// A row of a scan of column leaves, and a predicate over its codes.
const COLUMN_TUPLE: f64 = 0.002;
const COLUMN_OPERATOR: f64 = 0.0005;
/// Putting one row together from a column leaf.
const ROW_ASSEMBLY: f64 = 0.3;
/// A unit of cost is about so much time on the machine where the functions were measured.
const NANOS_PER_UNIT: f64 = 1500.0;
/// A hash table beyond this size misses the processor's cache. A miss takes so long, though the table prefetches.
const CACHE_BYTES: f64 = 2e6;
const CACHE_MISS_NANOS: f64 = 25.0;
/// Bytes a sort or a hash table may take before it is reckoned to spill.
const WORK_MEMORY_BYTES: f64 = 64e6;
/// Bytes of a page, as far as prices go.
pub(super) const PAGE_BYTES: f64 = 8192.0;

/// Bytes written out and read again.
fn spilled(bytes: f64) -> f64 {
    2.0 * bytes / PAGE_BYTES * SEQ_PAGE
}

/// What one access to a hash table of this size costs in cache misses.
fn cache_misses(table_bytes: f64) -> f64 {
    (1.0 - CACHE_BYTES / table_bytes.max(CACHE_BYTES)) * CACHE_MISS_NANOS / NANOS_PER_UNIT
}

impl Leaves {
    /// What it costs to reach a row that an index names.
    fn descent(self) -> f64 {
        match self {
            Leaves::Rows { pages } => {
                (SMALLEST_ROW_FETCH + log2(pages) * ROW_FETCH_BY_DOUBLING).min(ROW_FETCH)
            }
            Leaves::Columns => ROW_FETCH,
        }
    }

    /// What it costs to have a row in one piece, once it is reached.
    fn assembly(self) -> f64 {
        if self == Leaves::Columns { ROW_ASSEMBLY } else { 0.0 }
    }
}

/// log2 of a row count, by its integer part: the same bits on every platform.
fn log2(rows: f64) -> f64 {
    f64::from((rows.max(2.0) as u64).ilog2()).max(1.0)
}

impl CostModel for FixedPrices {
    fn of(&self, step: Step) -> Cost {
        let all = |total| Cost { startup: 0.0, total };
        match step {
            Step::Scan { source, visited, descents, compared } => {
                let operator = if source == Source::Columns { COLUMN_OPERATOR } else { CPU_OPERATOR };
                let visit = match source {
                    // No less than the one page that a few rows take in a row leaf.
                    Source::Columns => visited * COLUMN_TUPLE + visited.min(1.0) * (SEQ_PAGE + CPU_TUPLE),
                    Source::Rows { pages } => visited * CPU_TUPLE + pages * SEQ_PAGE,
                    Source::Entries { pages, decoded } => {
                        visited * (COVERING_TUPLE + KEY_VALUE * decoded.work()) + pages * SEQ_PAGE
                    }
                    Source::References { scattered, leaves } => {
                        visited * (CPU_INDEX_TUPLE + CPU_TUPLE + leaves.assembly())
                            + visited * leaves.descent() * scattered
                    }
                };
                let startup = ROW_FETCH * descents;
                Cost { startup, total: startup + visit + visited * operator * compared.work() }
            }
            Step::HashJoin { probe, build, keys, residual, rows } => {
                let keys = keys as f64;
                let bytes = build.rows * (build.width + 16.0);
                let access = CPU_OPERATOR * keys + cache_misses(bytes);
                let startup = build.rows * (access + CPU_TUPLE);
                let spill =
                    if bytes > WORK_MEMORY_BYTES { spilled(bytes + probe.rows * probe.width) } else { 0.0 };
                let work = rows * (CPU_TUPLE + CPU_OPERATOR * residual as f64);
                Cost { startup, total: startup + probe.rows * access + work + spill }
            }
            Step::MergeJoin { compared, keys, residual, rows } => {
                all(compared * CPU_OPERATOR * keys as f64
                    + rows * (CPU_TUPLE + CPU_OPERATOR * residual as f64))
            }
            Step::NestedLoop { pairs, conditions, rows } => {
                all(pairs * CPU_OPERATOR * conditions.max(1) as f64 + rows * CPU_TUPLE)
            }
            Step::Lookup { outer, found, by_index, leaves, residual, rows } => {
                let fetch = if by_index { leaves.descent() } else { CPU_TUPLE } + leaves.assembly();
                let each = ROW_FETCH + found * (fetch + CPU_INDEX_TUPLE + CPU_OPERATOR * residual as f64);
                Cost { startup: each, total: outer * each + rows * CPU_TUPLE }
            }
            Step::Apply { outer, run, rows } => all(outer * (run + ROW_FETCH) + rows * CPU_TUPLE),
            Step::Evaluate { rows, exprs } => all(rows * CPU_OPERATOR * exprs as f64),
            Step::Call { nanos } => all(nanos / NANOS_PER_UNIT),
            Step::Emit { rows } => all(rows * CPU_TUPLE),
            Step::Window { rows, calls } => all(rows * (CPU_TUPLE + CPU_OPERATOR * calls as f64)),
            Step::Aggregate { input, groups, exprs, grouping } => {
                let is_hashed = grouping == Grouping::Hashed;
                let bytes = groups.rows * (groups.width + 32.0);
                let spills = grouping != Grouping::Sorted && bytes > WORK_MEMORY_BYTES;
                let spill = if spills { spilled(input.rows * input.width) } else { 0.0 };
                // A hash table costs a little more a row than comparing with the row before.
                let each = CPU_OPERATOR * exprs as f64
                    + if is_hashed { CPU_OPERATOR + cache_misses(bytes) } else { 0.0 };
                let total = input.rows * each + groups.rows * CPU_TUPLE + spill;
                Cost { startup: if grouping == Grouping::Sorted { 0.0 } else { total }, total }
            }
            Step::Distinct { rows, columns, kept } => {
                all(rows * CPU_OPERATOR * (columns + 1) as f64 + kept * CPU_TUPLE)
            }
            Step::Sort { input, limit } => {
                let kept = limit.map_or(input.rows, |limit| limit.min(input.rows));
                let bytes = kept * input.width;
                let spill = if bytes > WORK_MEMORY_BYTES { spilled(bytes) } else { 0.0 };
                let startup = 2.0 * CPU_OPERATOR * input.rows * log2(kept) + spill;
                Cost { startup, total: startup + CPU_OPERATOR * input.rows }
            }
        }
    }
}

/// What a method costs that is switched off: more than any work.
pub(super) fn switched(is_on: bool) -> f64 {
    if is_on { 0.0 } else { 1e10 }
}

/// A cost without the penalties of methods that are switched off.
pub fn without_penalties(cost: f64) -> f64 {
    // A difference of two costs may fall just short of a penalty, and must then count as 0.
    let penalty_count = (cost / switched(false)).round();
    (cost - penalty_count * switched(false)).max(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_does_not_fit_into_memory_costs_more() {
        let cost = |rows| FixedPrices.of(Step::Sort { input: Size { rows, width: 100.0 }, limit: None });
        assert!(cost(1e6).total > 2.0 * cost(5e5).total);
        let top = Step::Sort { input: Size { rows: 1e6, width: 100.0 }, limit: Some(10.0) };
        assert!(FixedPrices.of(top).total < cost(1e6).total / 4.0);
    }

    #[test]
    fn a_row_by_key_is_cheaper_than_a_table() {
        let scan = |source, visited, descents| {
            FixedPrices.of(Step::Scan { source, visited, descents, compared: Operands::fixed(1) }).total
        };
        let whole = scan(Source::Rows { pages: 100.0 }, 1e4, 0.0);
        let by_index = |pages| Source::References { scattered: 1.0, leaves: Leaves::Rows { pages } };
        assert!(scan(by_index(100.0), 1.0, 1.0) < whole);
        assert!(scan(by_index(100.0), 1e4, 1.0) > whole);
        assert!(scan(by_index(1e5), 1e4, 1.0) > 1.5 * scan(by_index(100.0), 1e4, 1.0));
    }
}
