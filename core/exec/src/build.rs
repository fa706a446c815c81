//! Fills a new secondary index from its table's rows.

mod sharded;
mod sorted;

pub use sharded::{LoadedRow, ShardLoader, load_index};

use super::{ExecContext, scan};
use crate::VirtualColumns;
use crate::methods::{BuildSource, IndexAccess, exclusion, method_of};
use orrery_base::kv::{self, Flow, Isolation, KeyRange, Lookup, ReadMode, RowRef, RowSink};
use orrery_base::long_values::ColumnSet;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_types::catalog::{Index, Table};
use orrery_types::datum::Datum;
use orrery_types::encode;
use orrery_types::text::{self, FormatSettings};

/// Rows of one run.
const RUN_ROW_COUNT: usize = 1024;
/// A run also ends when one call brings this many bytes.
const RUN_BYTES: usize = 64 << 10;

/// Rows copied out of a scan, some at a time: key and value.
#[derive(Default)]
pub struct CopiedRows(pub Vec<(Vec<u8>, Vec<u8>)>);

impl RowSink for CopiedRows {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            let mut key = Vec::new();
            row.key_into(&mut key);
            self.0.push((key, row.value.to_vec()));
        }
        let is_long = rows.iter().map(|it| it.value.len()).sum::<usize>() > RUN_BYTES;
        Ok(if is_long || self.0.len() >= RUN_ROW_COUNT { Flow::Full } else { Flow::More })
    }
}

/// [`CopiedRows`] of which only some columns are read.
pub struct CopiedColumns {
    pub copied: CopiedRows,
    wanted: ColumnSet,
}

impl CopiedColumns {
    pub fn new(wanted: ColumnSet) -> Self {
        CopiedColumns { copied: CopiedRows::default(), wanted }
    }
}

impl RowSink for CopiedColumns {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.copied.rows(rows)
    }

    fn wanted_columns(&self) -> ColumnSet {
        self.wanted
    }
}

/// Writes the entries of all rows of the table, the transaction's own rows too. The caller holds a lock that keeps writers
/// out. Suspends.
///
/// Errors: 23505 when rows share a key that must be unique; 54000 for a key that is too long; 40001 above READ COMMITTED
/// when a row changed since the snapshot.
pub async fn build_index(
    cx: &Cx,
    context: &ExecContext,
    table: &Table,
    index: &Index,
    computed: &VirtualColumns,
) -> Result<()> {
    method_of(index).validate(table, index)?;
    let (layout, rows) = (encode::layout(table), encode::OldRows::of(table));
    if context.txn.isolation() != Isolation::ReadCommitted {
        refuse_newer_rows(cx, context, table).await?;
    }

    let (at, method) = (IndexAccess { cx, txn: &*context.txn, table, index }, method_of(index));
    if let Some(build) = method.build(at, BuildSource::new(context, computed)) {
        return build.await;
    }
    if let Some(loader) = ShardLoader::open(cx, at.txn, index.tree) {
        return Box::pin(load_index(at, loader, BuildSource::new(context, computed), context.format)).await;
    }
    if sorted::is_worthwhile(at) {
        return Box::pin(sorted::build(at, context, computed)).await;
    }
    let mut scan = context.txn.scan(table.tree, KeyRange::all(), ReadMode::Current, false)?;
    let wanted = index.columns.iter().map(|column| column.ordinal).chain(computed.inputs()).collect();
    let mut loader = method.loader(context.work_memory_bytes);
    let mut more = true;
    while more {
        let mut run = CopiedColumns::new(wanted);
        more = scan.next_batch(cx, &mut run).await?;
        context.spill_writes(cx).await?;
        let mut decoded =
            run.copied.0.iter().map(|it| rows.decode(&layout, &it.1)).collect::<Result<Vec<_>>>()?;
        computed.fill(&mut decoded, &context.governor)?;
        for ((key, value), row) in run.copied.0.into_iter().zip(decoded) {
            cx.charge(value.len() + 128).await?;
            match &mut loader {
                Some(loader) => loader.add(at, &row, &key).await?,
                None => add_row(at, context, &row, &key).await?,
            }
        }
    }
    match &mut loader {
        Some(loader) => loader.flush(at).await,
        None => Ok(()),
    }
}

/// A row that a build has read before, with its virtual columns.
async fn row_at(at: IndexAccess<'_>, source: BuildSource<'_>, key: &[u8]) -> Result<Vec<Datum>> {
    let IndexAccess { cx, table, .. } = at;
    let bytes = kv::value_of(cx, source.txn, table.tree, key, source.mode).await?;
    let bytes = bytes.ok_or_else(|| Error::internal("a row went away during an index build"))?;
    source.computed.complete(encode::OldRows::of(table).decode(&encode::layout(table), &bytes)?)
}

/// Errors: 23505, 23P01.
async fn add_row(at: IndexAccess<'_>, context: &ExecContext, row: &[Datum], key: &[u8]) -> Result<()> {
    let (IndexAccess { cx, table, index, .. }, entry) = (at, at.entry(row, key)?);
    let is_taken = if entry.is_unique {
        matches!(
            scan::find_key(cx, context, index.tree, &entry.bytes, ReadMode::Current).await?,
            Lookup::Found { .. }
        )
    } else {
        // The entries of a deferrable constraint end in the row's key.
        index.unique
            && index.timing.0
            && (index.nulls_equal && index.predicate.is_none()
                || !index.columns.iter().any(|key| row[key.ordinal].is_null()))
            && at
                .first(KeyRange::prefix(&entry.bytes[..entry.bytes.len() - key.len()]), false)
                .await?
                .is_some()
    };
    if is_taken {
        return Err(duplicated(table, index, row, context.format));
    }
    if index.kind.is_exclusion()
        && let Some((error, _)) =
            exclusion::conflict(at, &exclusion::values_of(index, row), exclusion::Checked::Built).await?
    {
        return Err(error);
    }
    at.replace(&[], &entry.bytes, key)
}

/// Errors: 40001 when a row changed since the snapshot of a transaction that keeps one: an index of the newest rows would
/// mislead its own later statements.
pub async fn refuse_newer_rows(cx: &Cx, context: &ExecContext, table: &Table) -> Result<()> {
    for mode in [ReadMode::Snapshot, ReadMode::Current] {
        let mut scan = context.txn.scan(table.tree, KeyRange::all(), mode, false)?;
        let mut more = true;
        while more {
            let mut run = CopiedColumns::new(ColumnSet::NONE);
            more = scan.next_batch(cx, &mut run).await?;
            let keys = Vec::from_iter(run.copied.0.iter().map(|(key, _)| &key[..]));
            kv::read_ahead_in_shards(cx, &*context.txn, table.tree, &keys, ReadMode::Current).await?;
            for (key, _) in run.copied.0 {
                cx.charge(128).await?;
                let newest = scan::find_key(cx, context, table.tree, &key, ReadMode::Current).await?;
                if !matches!(newest, Lookup::Found { newer: false }) {
                    let message = "could not serialize access due to concurrent update";
                    return Err(Error::new(SqlState::SERIALIZATION_FAILURE, message));
                }
            }
        }
    }
    Ok(())
}

/// 23505 for an index that is being built.
pub fn duplicated(table: &Table, index: &Index, row: &[Datum], settings: FormatSettings) -> Error {
    let key = &index.columns[..index.key_column_count()];
    let columns = key.iter().map(|column| &table.columns[column.ordinal]);
    let names: Vec<&str> = columns.map(|column| column.name.as_str()).collect();
    let shown = |ordinal: usize| text::format(&row[ordinal], table.columns[ordinal].ty, settings);
    let values: Vec<String> = key.iter().map(|column| shown(column.ordinal)).collect();
    Error::new(SqlState::UNIQUE_VIOLATION, format!("could not create unique index \"{}\"", index.name))
        .with_detail(format!("Key ({})=({}) is duplicated.", names.join(", "), values.join(", ")))
}
