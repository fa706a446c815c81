//! The rows of a system relation under one version of the catalog, as columns that all plans of that version share.

use arrow_array::ArrayRef;
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::catalog::ColumnStatistics;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use std::sync::OnceLock;

/// A value is a common one if more than this share of the rows has it.
const COMMON_SHARE_MIN: f64 = 0.02;

/// See the module.
#[derive(Debug)]
pub struct CatalogRows {
    pub name: &'static str,
    pub columns: &'static [(&'static str, SqlType)],
    /// One for each column.
    pub arrays: Vec<ArrayRef>,
    pub row_count: usize,
    statistics: Vec<OnceLock<Option<ColumnStatistics>>>,
}

impl CatalogRows {
    /// Errors: XX000 for a value that is not of its column's type.
    pub fn new(
        name: &'static str,
        columns: &'static [(&'static str, SqlType)],
        rows: &[Vec<Datum>],
    ) -> Result<Self> {
        let array = |ordinal: usize| array_of(rows.iter().map(|row| &row[ordinal]), columns[ordinal].1);
        let arrays = (0..columns.len()).map(array).collect::<Result<_>>()?;
        let statistics = vec![OnceLock::new(); columns.len()];
        Ok(CatalogRows { name, columns, arrays, row_count: rows.len(), statistics })
    }

    /// What ANALYZE would say of a column, counted when a plan first asks.
    pub(crate) fn statistics(&self, ordinal: usize) -> Option<&ColumnStatistics> {
        self.statistics[ordinal].get_or_init(|| self.count(ordinal).ok()).as_ref()
    }

    fn count(&self, ordinal: usize) -> Result<ColumnStatistics> {
        let value = |row| datum_at(&self.arrays[ordinal], self.columns[ordinal].1, row);
        let mut values = (0..self.row_count).map(value).collect::<Result<Vec<_>>>()?;
        values.retain(|value| !value.is_null());
        values.sort_by(Datum::order);
        let share = |count: usize| count as f64 / self.row_count.max(1) as f64;
        let runs = || values.chunk_by(|a, b| a == b);
        let mut common: Vec<_> = runs().filter(|run| share(run.len()) > COMMON_SHARE_MIN).collect();
        common.sort_by_key(|run| std::cmp::Reverse(run.len()));
        Ok(ColumnStatistics {
            null_fraction: share(self.row_count - values.len()),
            distinct_count: runs().count() as f64,
            most_common: common.iter().map(|run| (run[0].clone(), share(run.len()))).collect(),
            ..ColumnStatistics::default()
        })
    }
}
