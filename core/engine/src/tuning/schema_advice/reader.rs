//! Reads rows in the statement's snapshot, within the reader's privileges (ADVICE1) and a budget (ADVICE3).

use super::is_examined;
use orrery_base::kv::{self, KeyRange, ReadMode, TableLock, Transaction};
use orrery_base::{Cx, Result};
use orrery_exec::CopiedRows;
use orrery_types::catalog::access::Privileges;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use orrery_types::encode::{self, OldRows};
use std::sync::Arc;

/// The budget of one table.
const ROW_COUNT_MAX: usize = 100_000;
const BYTES_MAX: usize = 32 << 20;
const LOOKUP_COUNT_MAX: usize = 20_000;
/// More tables than this share the budgets of this many.
const FULL_BUDGET_COUNT: usize = 16;
/// The work of a row or a lookup beside its bytes, for [`Cx::charge`].
const ROW_CHARGE: usize = 256;

pub(super) struct Reader<'a> {
    cx: &'a Cx,
    pub(super) catalog: &'a Catalog,
    txn: &'a dyn Transaction,
    table_count: usize,
}

/// How much of a table was read.
#[derive(Clone, Copy, Default)]
pub(super) struct Extent {
    pub(super) row_count: u64,
    /// Of the readable columns.
    pub(super) bytes: u64,
    is_whole: bool,
}

impl std::fmt::Display for Extent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} rows", if self.is_whole { "all" } else { "the first" }, self.row_count)
    }
}

impl<'a> Reader<'a> {
    pub(super) fn new(cx: &'a Cx, catalog: &'a Catalog, txn: &'a dyn Transaction) -> Self {
        let table_count = catalog.tables.values().filter(|it| is_examined(catalog, it)).count();
        Reader { cx, catalog, txn, table_count }
    }

    pub(super) fn may_read(&self, table: &Table, ordinal: usize) -> bool {
        let role = self.catalog.viewer.current;
        self.catalog.require_schema(role, &table.name, Privileges::USAGE).is_ok()
            && self.catalog.access.reveals(role, table.id.0, ordinal)
    }

    pub(super) fn readable(&self, table: &Table) -> Vec<usize> {
        table.visible().map(|it| it.0).filter(|it| self.may_read(table, *it)).collect()
    }

    /// How many keys may be looked up for one table.
    pub(super) fn lookup_count(&self) -> usize {
        self.share(LOOKUP_COUNT_MAX)
    }

    /// Shows `observe` the first rows of each partition, by the ordinals of `table`. All columns but `readable` are NULL.
    pub(super) async fn scan(
        &self,
        table: &Arc<Table>,
        readable: &[usize],
        observe: &mut (dyn FnMut(&[Datum]) -> Result<()> + Send),
    ) -> Result<Extent> {
        let parts = self.parts(table);
        if readable.is_empty() || !self.try_lock(&parts)? {
            return Ok(Extent::default());
        }
        let mut extent = Extent { is_whole: true, ..Extent::default() };
        let mut row = vec![Datum::Null; table.columns.len()];
        for (done, part) in (1..).zip(&parts) {
            let limit = |whole: usize| self.share(whole) as u64 * done / parts.len() as u64;
            let ordinals = part.columns_like(table, readable).unwrap_or_default();
            let (layout, old) = (encode::layout(part), OldRows::of(part));
            let mut scan = self.txn.scan(part.tree, KeyRange::all(), ReadMode::Snapshot, false)?;
            let mut has_more = true;
            while has_more {
                let mut batch = CopiedRows::default();
                has_more = scan.next_batch(self.cx, &mut batch).await?;
                for (_, stored) in batch.0 {
                    if extent.row_count >= limit(ROW_COUNT_MAX) || extent.bytes >= limit(BYTES_MAX) {
                        (extent.is_whole, has_more) = (false, false);
                        break;
                    }
                    self.cx.charge(stored.len() + ROW_CHARGE).await?;
                    let mut values = old.decode(&layout, &stored)?;
                    readable
                        .iter()
                        .zip(&ordinals)
                        .for_each(|(to, from)| std::mem::swap(&mut row[*to], &mut values[*from]));
                    observe(&row)?;
                    extent.row_count += 1;
                    extent.bytes += visible_bytes(table, readable, &row, &stored)? as u64;
                }
            }
        }
        Ok(extent)
    }

    /// How many of these primary keys no row has. `None` if the table is locked.
    pub(super) async fn count_missing(
        &self,
        table: &Arc<Table>,
        mut keys: Vec<&[u8]>,
    ) -> Result<Option<usize>> {
        let parts = self.parts(table);
        if !self.try_lock(&parts)? {
            return Ok(None);
        }
        for part in parts {
            for key in std::mem::take(&mut keys) {
                self.cx.charge(ROW_CHARGE).await?;
                if kv::rows_of(self.cx, self.txn, part.tree, KeyRange::prefix(key), ReadMode::Snapshot)
                    .await?
                    .is_empty()
                {
                    keys.push(key);
                }
            }
        }
        Ok(Some(keys.len()))
    }

    /// The tables that store its rows.
    pub(super) fn parts(&self, table: &Arc<Table>) -> Vec<Arc<Table>> {
        if table.is_partitioned() { self.catalog.leaves(table) } else { vec![table.clone()] }
    }

    fn try_lock(&self, parts: &[Arc<Table>]) -> Result<bool> {
        parts.iter().try_fold(true, |has_all, it| {
            Ok(has_all && self.txn.try_lock_table(it.id, TableLock::AccessShare)?)
        })
    }

    fn share(&self, whole: usize) -> usize {
        whole * FULL_BUDGET_COUNT / self.table_count.max(FULL_BUDGET_COUNT)
    }
}

/// A row's size, without the lengths of values that the reader may not read.
fn visible_bytes(table: &Table, readable: &[usize], row: &[Datum], stored: &[u8]) -> Result<usize> {
    if readable.len() == table.visible().count() {
        return Ok(stored.len());
    }
    let mut bytes = Vec::new();
    readable
        .iter()
        .try_for_each(|it| encode::push_key(&mut bytes, &row[*it], table.columns[*it].ty, false))?;
    Ok(bytes.len())
}
