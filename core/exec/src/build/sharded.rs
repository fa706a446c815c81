//! Fills a new sharded tree without a sort and without the transaction's write set, so that no node needs room for all of it.

use super::{CopiedColumns, duplicated, row_at};
use crate::entries::stored_entry;
use crate::methods::{BuildSource, IndexAccess};
use orrery_base::kv::{self, KeyRange, Lookup, ReadMode, Transaction};
use orrery_base::sharding::Sharding;
use orrery_base::{Cx, Result, TreeId, buggify};
use orrery_types::encode;
use orrery_types::text::FormatSettings;

/// So much is sent at once, to all shards together.
const LOAD_BYTES: usize = 2 << 20;
/// What a row takes in memory and in a message, beside its key and its value.
const ROW_OVERHEAD_BYTES: usize = 64;

pub struct LoadedRow {
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// Whether another row could have the same key, which would be an error.
    pub may_repeat: bool,
}

/// Gathers rows, and sends them to the shards of a tree that nobody else uses yet.
pub struct ShardLoader<'a> {
    cx: &'a Cx,
    txn: &'a dyn Transaction,
    sharding: &'a dyn Sharding,
    tree: TreeId,
    rows: Vec<LoadedRow>,
    byte_count: usize,
}

impl<'a> ShardLoader<'a> {
    /// Returns `None` unless the tree is sharded.
    pub fn open(cx: &'a Cx, txn: &'a dyn Transaction, tree: TreeId) -> Option<ShardLoader<'a>> {
        let sharding = txn.sharding().filter(|sharding| sharding.sharded_tree(tree).is_some())?;
        Some(ShardLoader { cx, txn, sharding, tree, rows: Vec::new(), byte_count: 0 })
    }

    /// Returns this or an earlier row if its key is repeated. The tree is of no use then.
    pub async fn add(&mut self, row: LoadedRow) -> Result<Option<LoadedRow>> {
        self.byte_count += row.key.len() + row.value.len() + ROW_OVERHEAD_BYTES;
        self.rows.push(row);
        let is_full =
            self.byte_count >= LOAD_BYTES || buggify!(self.cx.hooks(), "shards: a load sends few rows");
        if is_full { Box::pin(self.flush()).await } else { Ok(None) }
    }

    /// Sends the rows that are left. It answers as [`ShardLoader::add`] does.
    pub async fn flush(&mut self) -> Result<Option<LoadedRow>> {
        let mut rows = std::mem::take(&mut self.rows);
        self.byte_count = 0;
        rows.sort_by(|left, right| left.key.cmp(&right.key));
        if let Some(place) = rows.windows(2).position(|pair| pair[0].key == pair[1].key) {
            return Ok(Some(rows.swap_remove(place)));
        }
        let keys = Vec::from_iter(rows.iter().filter(|row| row.may_repeat).map(|row| &row.key[..]));
        kv::read_ahead_in_shards(self.cx, self.txn, self.tree, &keys, ReadMode::Current).await?;
        for (place, row) in rows.iter().enumerate().filter(|(_, row)| row.may_repeat) {
            let found =
                kv::lookup(self.cx, self.txn, self.tree, &row.key, ReadMode::Current, &mut |_| {}).await?;
            if matches!(found, Lookup::Found { .. }) {
                return Ok(Some(rows.swap_remove(place)));
            }
        }
        let rows = rows.into_iter().map(|row| (row.key, row.value)).collect();
        self.sharding.load_rows(self.cx, self.tree, rows).await.map(|()| None)
    }
}

/// Fills a B-tree index from the rows of `source`. Errors: 23505; those of the index's expressions.
pub async fn load_index(
    at: IndexAccess<'_>,
    mut loader: ShardLoader<'_>,
    source: BuildSource<'_>,
    format: FormatSettings,
) -> Result<()> {
    let IndexAccess { cx, table, index, .. } = at;
    let layout = encode::layout(table);
    let old_rows = encode::OldRows::of(table);
    let wanted = index.columns.iter().map(|column| column.ordinal).chain(source.computed.inputs()).collect();
    let mut scan = source.txn.scan(table.tree, KeyRange::all(), source.mode, false)?;
    let mut has_more = true;
    let mut repeated = None;
    while has_more && repeated.is_none() {
        let mut run = CopiedColumns::new(wanted);
        has_more = scan.next_batch(cx, &mut run).await?;
        let crate::CopiedRows(stored) = run.copied;
        let mut rows =
            stored.iter().map(|(_, value)| old_rows.decode(&layout, value)).collect::<Result<Vec<_>>>()?;
        source.computed.fill(&mut rows, source.governor)?;
        for ((row_key, value), row) in stored.iter().zip(rows) {
            cx.charge(value.len() + 128).await?;
            let entry = at.entry(&row, row_key)?;
            // A partial index has no entry for some rows.
            if !entry.bytes.is_empty() && repeated.is_none() {
                let (key, value) = stored_entry(&entry.bytes, row_key);
                let loaded = LoadedRow {
                    key: key.into_owned(),
                    value: value.into_owned(),
                    may_repeat: entry.is_unique,
                };
                repeated = loader.add(loaded).await?;
            }
        }
    }
    if repeated.is_none() {
        repeated = loader.flush().await?;
    }
    if let Some(entry) = repeated {
        let row = row_at(at, source, crate::entries::row_key_of(&entry.value)?).await?;
        return Err(duplicated(table, index, &row, format));
    }
    match index.unique && !index.is_always_unique() {
        true => refuse_equal_neighbours(at, source, format).await,
        false => Ok(()),
    }
}

/// The entries of a deferrable constraint end in the row's key, so equal values show only when they stand side by side.
async fn refuse_equal_neighbours(
    at: IndexAccess<'_>,
    source: BuildSource<'_>,
    format: FormatSettings,
) -> Result<()> {
    let IndexAccess { cx, txn, table, index } = at;
    let mut scan = txn.scan(index.tree, KeyRange::all(), ReadMode::Current, false)?;
    let mut previous = Vec::new();
    // The values that were last found to have a NULL, and so may be repeated.
    let mut exempt = Vec::new();
    let mut has_more = true;
    while has_more {
        let mut entries = crate::CopiedRows::default();
        has_more = scan.next_batch(cx, &mut entries).await?;
        let crate::CopiedRows(entries) = entries;
        for (entry, row_key) in entries {
            let Some(values) = entry.strip_suffix(&row_key[..]) else { continue };
            if values == previous && values != exempt {
                let row = row_at(at, source, &row_key).await?;
                let nulls_count = index.nulls_equal && index.predicate.is_none();
                if nulls_count || !index.columns.iter().any(|key| row[key.ordinal].is_null()) {
                    return Err(duplicated(table, index, &row, format));
                }
                values.clone_into(&mut exempt);
            }
            values.clone_into(&mut previous);
        }
    }
    Ok(())
}
