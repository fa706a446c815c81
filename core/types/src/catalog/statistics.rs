//! What ANALYZE found out.

use crate::datum::Datum;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// What ANALYZE found out about a table.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TableStatistics {
    /// Rows when analysed.
    pub row_count: u64,
    /// Bytes of its values when analysed.
    pub byte_count: u64,
    /// By column ordinal.
    pub columns: Vec<ColumnStatistics>,
    /// Of columns that are together at the front of a key.
    pub groups: Vec<ColumnGroup>,
}

/// How many different tuples some columns have.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnGroup {
    /// Their ordinals, ascending.
    pub columns: Vec<usize>,
    /// Distinct tuples without a NULL (estimated).
    pub distinct_count: f64,
}

impl TableStatistics {
    /// Distinct tuples of these columns, in any order; `None`: not counted.
    pub fn distinct_of(&self, columns: &[usize]) -> Option<f64> {
        let is_it = |it: &&ColumnGroup| {
            it.columns.len() == columns.len() && columns.iter().all(|at| it.columns.contains(at))
        };
        self.groups.iter().find(is_it).map(|it| it.distinct_count)
    }
}

/// What ANALYZE found out about a column (PostgreSQL's pg_stats).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ColumnStatistics {
    /// Share of NULLs, 0 to 1.
    pub null_fraction: f64,
    /// Distinct values that are not NULL (estimated).
    pub distinct_count: f64,
    /// Mean bytes of a value.
    pub mean_width_bytes: f64,
    /// Most common values with their share of all rows, most common first.
    pub most_common: Vec<(Datum, f64)>,
    /// Bounds of equally populated buckets over the values that are not in `most_common`, ascending.
    pub histogram: Vec<Datum>,
    /// Correlation of value order and key order, -1 to 1.
    pub correlation: f64,
}

/// How many rows a table has, about: planning goes by it, and whoever runs plans looks whether it still holds. 0: nobody looked.
#[derive(Clone, Debug, Default)]
pub struct LiveRows(Arc<(AtomicU64, AtomicBool)>);

impl LiveRows {
    pub(super) fn get(&self) -> u64 {
        self.0.0.load(Ordering::Relaxed)
    }

    /// Whether they are mostly in column leaves.
    pub fn are_in_columns(&self) -> bool {
        self.0.1.load(Ordering::Relaxed)
    }

    pub fn set_in_columns(&self, are_in_columns: bool) {
        self.0.1.store(are_in_columns, Ordering::Relaxed);
    }

    /// Somebody looked.
    pub fn set(&self, row_count: u64) {
        self.0.0.store(row_count.max(1), Ordering::Relaxed);
    }
}
