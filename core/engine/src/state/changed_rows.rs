//! Counts the rows changed in each table since its last ANALYZE, for automatic ANALYZE and
//! `pg_stat_all_tables`.

use orrery_base::TreeId;
use orrery_base::task::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The number of rows changed in each table since its last ANALYZE.
#[derive(Default)]
pub(crate) struct ChangedRows(Mutex<BTreeMap<TreeId, u64>>);

impl ChangedRows {
    /// Adds to a table's count.
    pub(crate) fn add(&self, table: TreeId, row_count: u64) {
        if row_count > 0 {
            let mut counts = lock(&self.0);
            match counts.get_mut(&table) {
                Some(count) => *count += row_count,
                None => drop(counts.insert(table, row_count)),
            }
        }
    }

    /// Subtracts the changes that an ANALYZE has seen.
    pub(crate) fn subtract(&self, table: TreeId, row_count: u64) {
        if let Some(count) = lock(&self.0).get_mut(&table) {
            *count = count.saturating_sub(row_count);
        }
    }

    pub(crate) fn get(&self, table: TreeId) -> u64 {
        lock(&self.0).get(&table).copied().unwrap_or(0)
    }
}
