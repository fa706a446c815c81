//! Builds a large ordered index by sorting its entries. In key order they become leaves as they leave the write set, and duplicates stand
//! side by side.

use super::{duplicated, row_at};
use crate::methods::{BuildSource, IndexAccess, method_of};
use crate::query::{Operator, Place};
use crate::scan::unordered::UnorderedScan;
use crate::sort::Sort;
use crate::{Batch, ExecContext, Query, VirtualColumns};
use arrow_array::cast::AsArray;
use orrery_base::kv::{KeyRange, ReadMode};
use orrery_base::{BoxFuture, Cx, Governor, Result, buggify};
use orrery_expr::Expr;
use orrery_plan::{Plan, ROW_KEY, SortKey};
use orrery_types::SqlType;
use orrery_types::catalog::{Index, Table};
use orrery_types::columns::{ColumnBuilder, datum_at};
use orrery_types::datum::Datum;
use std::sync::Arc;

/// Fewer rows are added one by one.
const ROW_COUNT_MIN: u64 = 10_000;

pub(super) fn is_worthwhile(IndexAccess { cx, txn, table, index }: IndexAccess<'_>) -> bool {
    // The entries of a deferrable constraint differ even where its values are equal.
    index.kind.is_ordered()
        && index.unique == index.is_always_unique()
        && (txn.estimated_row_count(table.tree) >= ROW_COUNT_MIN
            || buggify!(cx.hooks(), "index: a small one is built by sorting"))
}

/// Errors: 23505; those of the index's expressions, and of temporary files.
pub(super) async fn build(
    at: IndexAccess<'_>,
    context: &ExecContext,
    computed: &VirtualColumns,
) -> Result<()> {
    let IndexAccess { cx, txn, table, index } = at;
    let runtime = Query::open(Arc::new(Plan::empty()), ExecContext { metrics: None, ..context.clone() })
        .start(cx)
        .await?;
    let mut ordinals = Vec::from_iter(index.columns.iter().map(|column| column.ordinal));
    let has_expressions = ordinals.iter().any(|ordinal| table.columns[*ordinal].is_virtual);
    if has_expressions {
        ordinals.extend(computed.inputs());
        ordinals.sort_unstable();
        ordinals.dedup();
    }
    let scan = txn.scan(table.tree, KeyRange::all(), ReadMode::Current, false)?;
    let entries = Entries {
        scan: UnorderedScan::new(scan, table, [&ordinals[..], &[ROW_KEY]].concat(), runtime.clone()),
        ordinals,
        table: table.clone(),
        index: index.clone(),
        computed: if has_expressions { computed.clone() } else { VirtualColumns::default() },
        governor: context.governor.clone(),
        rows: Vec::new(),
    };
    let by_entry =
        SortKey { expr: Expr::Column { id: 0, ty: SqlType::Bytea }, descending: false, nulls_first: false };
    let place = Place { shared: runtime, counters: None, number: 0 };
    let mut sorted = Sort::new(Box::new(entries), vec![by_entry], None, vec![SqlType::Bytea; 2], place);
    let mut previous = Vec::new();
    while let Some(batch) = sorted.next(cx).await? {
        let [entries, row_keys] =
            [0, 1].map(|column| batch.columns[column].as_binary::<i32>().iter().flatten());
        for (entry, row_key) in entries.zip(row_keys) {
            if entry == previous {
                let row = row_at(at, BuildSource::new(context, computed), row_key).await?;
                return Err(duplicated(table, index, &row, context.format));
            }
            entry.clone_into(&mut previous);
            at.replace(&[], entry, row_key)?;
            context.spill_writes(cx).await?;
        }
    }
    Ok(())
}

/// Gives each row's entry, and the row's key.
struct Entries {
    scan: UnorderedScan,
    /// The columns that the scan gives before the row's key.
    ordinals: Vec<usize>,
    table: Table,
    index: Index,
    computed: VirtualColumns,
    governor: Arc<Governor>,
    /// They are used again for each batch. Their other columns stay NULL.
    rows: Vec<Vec<Datum>>,
}

impl Entries {
    fn of_batch(&mut self, batch: &Batch) -> Result<Batch> {
        self.rows.resize_with(batch.row_count, || vec![Datum::Null; self.table.columns.len()]);
        for (&ordinal, column) in self.ordinals.iter().zip(&batch.columns) {
            for (number, row) in self.rows.iter_mut().enumerate() {
                row[ordinal] = datum_at(column, self.table.columns[ordinal].ty, number)?;
            }
        }
        self.computed.fill(&mut self.rows, &self.governor)?;
        let [mut entries, mut row_keys] =
            [SqlType::Bytea; 2].map(|ty| ColumnBuilder::new(ty, batch.row_count));
        for (row, key) in
            self.rows.iter().zip(batch.columns[self.ordinals.len()].as_binary::<i32>().iter().flatten())
        {
            let entry = method_of(&self.index).entry(&self.table, &self.index, row, key)?;
            // A partial index has no entry for some rows.
            if !entry.bytes.is_empty() {
                entries.push_bytes(&entry.bytes)?;
                row_keys.push_bytes(key)?;
            }
        }
        Ok(Batch { row_count: entries.len(), columns: vec![entries.finish()?, row_keys.finish()?] })
    }
}

impl Operator for Entries {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            while let Some(batch) = self.scan.next(cx).await? {
                cx.charge(128 * batch.row_count).await?;
                let entries = self.of_batch(&batch)?;
                if entries.row_count > 0 {
                    return Ok(Some(entries));
                }
            }
            Ok(None)
        })
    }
}
