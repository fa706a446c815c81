//! The net changes of a query's tables: rows with the number of copies that came or went. A row has only the columns that the query reads, so
//! an update of other columns cancels out.

use super::{OVERHEAD_BYTES, batches, damaged};
use crate::Batch;
use orrery_base::{Result, TreeId};
use orrery_plan::incremental::IncrementalQuery;
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use orrery_types::value_bytes::{read_datum, write_datum};
use orrery_types::{SqlType, encode};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Default)]
pub struct Deltas {
    tables: BTreeMap<TreeId, TableDelta>,
    pub byte_count: usize,
    scratch: Vec<u8>,
}

struct TableDelta {
    /// Of all the table's columns.
    types: Vec<SqlType>,
    weights: BTreeMap<Vec<u8>, i64>,
}

impl Deltas {
    /// The values are those of [`IncrementalQuery::read_columns`].
    pub fn add<'a>(&mut self, table: &Table, values: impl IntoIterator<Item = &'a Datum>, weight: i64) {
        let new_table = || TableDelta { types: encode::types(table), weights: BTreeMap::new() };
        let (weights, row) =
            (&mut self.tables.entry(table.id).or_insert_with(new_table).weights, &mut self.scratch);
        row.clear();
        values.into_iter().for_each(|it| write_datum(row, it));
        let size = 2 * row.len() + 16 * table.columns.len() + OVERHEAD_BYTES;
        match weights.get_mut(row) {
            Some(known) if *known != -weight => *known += weight,
            Some(_) => {
                weights.remove(row);
                self.byte_count -= size;
            }
            None => {
                weights.insert(row.clone(), weight);
                self.byte_count += size;
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.byte_count == 0
    }

    pub(super) fn has_changed(&self, table: TreeId) -> bool {
        self.tables.get(&table).is_some_and(|it| !it.weights.is_empty())
    }

    /// What the plans of the changes read. Unread columns are NULL.
    pub(super) fn working_tables(&self, query: &IncrementalQuery) -> Result<Vec<(usize, Arc<Vec<Batch>>)>> {
        self.tables.iter().map(|(id, it)| Ok((id.0 as usize, it.batches(query.read_columns(*id))?))).collect()
    }
}

impl TableDelta {
    fn batches(&self, ordinals: &[usize]) -> Result<Arc<Vec<Batch>>> {
        let rows = self.weights.iter().map(|(bytes, weight)| {
            let (mut row, mut bytes) = (vec![Datum::Null; self.types.len() + 1], &bytes[..]);
            for &ordinal in ordinals {
                row[ordinal] = read_datum(&mut bytes, self.types[ordinal]).ok_or_else(damaged)?;
            }
            row[self.types.len()] = Datum::Int8(*weight);
            Ok(row)
        });
        batches(rows, &[&self.types[..], &[SqlType::Int8]].concat())
    }
}
