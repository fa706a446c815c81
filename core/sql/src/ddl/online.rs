//! The parts of an online index build that know the catalog and the rows. The engine runs them in several transactions.
//!
//! The entries go into a tree that no table has yet. A row of the catalog's state names it, so that it can be dropped after a crash.

use orrery_base::kv::{self, KeyRange, ReadMode, RowLock, Transaction, Wait};
use orrery_base::{Cx, Governor, Result, TreeId};
use orrery_exec::methods::{BuildSource, IndexAccess, method_of};
use orrery_exec::{CopiedRows, ExecContext, ShardLoader, VirtualColumns, duplicated, load_index};
use orrery_types::catalog::trees::STATE;
use orrery_types::catalog::{Catalog, CatalogFormat, Index, Table};
use orrery_types::datum::Datum;
use orrery_types::encode::{self, OldRows};

use super::change::Change;
use super::change::DdlHost;
use super::locks::SchemaLocks;
use super::shards::{schemes_of_trees, sharding_of, stored_scheme};
use super::virtual_columns::with_index_columns;
use super::{NewIndex, STATE_KEY};

/// The changed rows of a catch-up are read in groups of so many.
const READ_AHEAD_COUNT: usize = 256;

const UNFINISHED: u8 = 1;
/// With a table's id, a key that is only locked: shared while entries are written, exclusively by [`discard_builds`].
const BUILD_LOCK: u8 = u8::MAX;

/// An index that is being built.
pub struct IndexBuild {
    /// With the index's virtual columns.
    table: Table,
    pub index: Index,
    computed: VirtualColumns,
}

/// Brings the entries from the rows of one snapshot to those of a later one.
#[derive(Clone, Copy)]
pub struct CatchUp<'a> {
    pub cx: &'a Cx,
    /// That of the statement, for its limits.
    pub context: &'a ExecContext,
    /// `None`: there are no entries yet.
    pub from: Option<&'a dyn Transaction>,
    pub to: &'a dyn Transaction,
    /// The rows that may differ; `None`: all.
    pub keys: Option<&'a [Vec<u8>]>,
    pub writer: &'a dyn Transaction,
}

impl IndexBuild {
    /// Returns `None` for an index that must be built under a lock. Its tree is still to be set.
    pub fn new(catalog: &Catalog, table: &Table, new: &NewIndex) -> Result<Option<IndexBuild>> {
        let extended = with_index_columns(catalog, table, &new.hidden)?;
        let keeps_rows = extended.columns[table.columns.len()..].iter().all(|it| it.is_virtual);
        if !keeps_rows
            || new.placeholder.is_some()
            || table.is_partitioned()
            || catalog.format < CatalogFormat::V4
        {
            return Ok(None);
        }
        let index = new.clone().into_index(TreeId(0), catalog.format);
        Ok(Some(IndexBuild {
            computed: super::virtual_columns::virtual_columns_with(catalog, &extended, &index)?,
            index,
            table: extended,
        }))
    }

    /// Whether the statement, bound again, still has the same columns and expressions.
    pub fn is_for(&self, new: &NewIndex) -> bool {
        let own = self.table.columns.iter().rev().take(new.hidden.len());
        self.index.columns == new.columns
            && own.zip(new.hidden.iter().rev()).all(|(a, b)| a.generated == b.generated)
    }

    /// Makes the reserved tree sharded while it is empty, if the index is to be.
    pub async fn shard_tree(&self, cx: &Cx, txn: &dyn Transaction) -> Result<()> {
        let Some(scheme) = stored_scheme(txn, &self.table) else { return Ok(()) };
        let with_index = Table { indexes: vec![self.index.clone()], ..self.table.clone() };
        match schemes_of_trees(&with_index, &scheme).into_iter().find(|(tree, _)| *tree == self.index.tree) {
            Some((tree, scheme)) => sharding_of(txn)?.shard_tree(cx, tree, scheme).await,
            None => Ok(()),
        }
    }

    /// Errors: 23505 if rows of the later snapshot share a unique key; 54000; what the expressions raise.
    pub async fn catch_up(&self, step: &CatchUp<'_>) -> Result<()> {
        let source = BuildSource {
            txn: step.to,
            mode: ReadMode::Snapshot,
            ..BuildSource::new(step.context, &self.computed)
        };
        if step.from.is_none()
            && let Some(build) = method_of(&self.index).build(self.access(step), source)
        {
            return build.await;
        }
        if step.from.is_none()
            && let Some(loader) = ShardLoader::open(step.cx, step.writer, self.index.tree)
        {
            return Box::pin(load_index(self.access(step), loader, source, step.context.format)).await;
        }
        // All old entries go first, since a unique key may have passed from one row to another.
        if let Some(from) = step.from {
            self.pass(step, from, Some(step.to), false).await?;
        }
        self.pass(step, step.to, step.from, true).await
    }

    /// Adds or removes the entries that the rows of `source` have, and those of `other` have not.
    async fn pass(
        &self,
        step: &CatchUp<'_>,
        source: &dyn Transaction,
        other: Option<&dyn Transaction>,
        adds: bool,
    ) -> Result<()> {
        if let Some(keys) = step.keys {
            for keys in keys.chunks(READ_AHEAD_COUNT) {
                self.read_ahead(source, keys.iter());
                let mut rows = Vec::new();
                for key in keys {
                    let row = kv::value_of(step.cx, source, self.table.tree, key, ReadMode::Snapshot).await?;
                    rows.extend(row.map(|row| (key.clone(), row)));
                }
                self.apply(step, &rows, other, adds).await?;
            }
            return Ok(());
        }
        let (mut scan, mut has_more) =
            (source.scan(self.table.tree, KeyRange::all(), ReadMode::Snapshot, false)?, true);
        let (at, mut loader) = (
            self.access(step),
            method_of(&self.index).loader(step.context.work_memory_bytes).filter(|_| other.is_none()),
        );
        while has_more {
            let mut rows = CopiedRows::default();
            has_more = scan.next_batch(step.cx, &mut rows).await?;
            let Some(loader) = &mut loader else {
                self.apply(step, &rows.0, other, adds).await?;
                continue;
            };
            for ((key, bytes), row) in
                rows.0.iter().zip(self.decode(rows.0.iter().map(|it| &it.1), &step.context.governor)?)
            {
                step.cx.charge(bytes.len() + 128).await?;
                loader.add(at, &row, key).await?;
            }
            at.spill().await?;
        }
        match &mut loader {
            Some(loader) => loader.flush(at).await,
            None => Ok(()),
        }
    }

    async fn apply(
        &self,
        step: &CatchUp<'_>,
        rows: &[(Vec<u8>, Vec<u8>)],
        other: Option<&dyn Transaction>,
        adds: bool,
    ) -> Result<()> {
        let (CatchUp { cx, writer, .. }, tree, governor) = (*step, self.index.tree, &step.context.governor);
        let at = self.access(step);
        other.inspect(|other| self.read_ahead(*other, rows.iter().map(|(key, _)| key)));
        let decoded = self.decode(rows.iter().map(|it| &it.1), governor)?;
        if adds && self.index.unique && stored_scheme(writer, &self.table).is_some() {
            let entries = rows.iter().zip(&decoded).map(|((key, _), row)| at.entry(row, key));
            let entries = entries.collect::<Result<Vec<_>>>()?;
            let keys =
                Vec::from_iter(entries.iter().filter(|entry| entry.is_unique).map(|entry| &entry.bytes[..]));
            kv::read_ahead_in_shards(cx, writer, tree, &keys, ReadMode::Current).await?;
        }
        for ((key, bytes), row) in rows.iter().zip(decoded) {
            cx.charge(bytes.len() + 128).await?;
            at.spill().await?;
            let orrery_exec::methods::Entry { bytes: entry, is_unique } = at.entry(&row, key)?;
            if let Some(other) = other
                && let Some(version) =
                    kv::value_of(cx, other, self.table.tree, key, ReadMode::Snapshot).await?
                && (version == *bytes
                    || at.entry(&self.decode([&version].into_iter(), governor)?[0], key)?.bytes == entry)
            {
                continue;
            }
            match adds {
                _ if entry.is_empty() => {}
                false => at.replace(&entry, &[], key)?,
                true if is_unique
                    && kv::value_of(cx, writer, tree, &entry, ReadMode::Current).await?.is_some() =>
                {
                    return Err(duplicated(&self.table, &self.index, &row, Default::default()));
                }
                true => at.replace(&[], &entry, key)?,
            }
        }
        Ok(())
    }

    /// Has the rows of a sharded table come with one round trip.
    fn read_ahead<'k>(&self, txn: &dyn Transaction, keys: impl Iterator<Item = &'k Vec<u8>>) {
        if txn.sharding().is_some_and(|sharding| sharding.sharded_tree(self.table.tree).is_some()) {
            txn.prefetch_keys(self.table.tree, &Vec::from_iter(keys.map(Vec::as_slice)));
        }
    }

    fn decode<'r>(
        &self,
        rows: impl Iterator<Item = &'r Vec<u8>>,
        governor: &Governor,
    ) -> Result<Vec<Vec<Datum>>> {
        let (layout, old) = (encode::layout(&self.table), OldRows::of(&self.table));
        let mut rows = rows.map(|it| old.decode(&layout, it)).collect::<Result<Vec<_>>>()?;
        self.computed.fill(&mut rows, governor).map(|()| rows)
    }

    fn access<'a>(&'a self, step: &CatchUp<'a>) -> IndexAccess<'a> {
        IndexAccess { cx: step.cx, txn: step.writer, table: &self.table, index: &self.index }
    }
}

/// Takes the locks for changing these tables' definitions and for committing that. Errors: those of locks.
pub async fn lock_catalog(cx: &Cx, txn: &dyn Transaction, tables: Vec<TreeId>) -> Result<()> {
    SchemaLocks::default().acquire(cx, txn, SchemaLocks::on_tables(tables)).await?;
    txn.lock(cx, STATE, STATE_KEY, RowLock::Update, Wait::Block).await.map(drop)
}

/// Takes an id for a tree, and records it as unfinished. It is safe from [`drop_abandoned`] for as long as `owner` lasts.
pub async fn reserve_tree(
    cx: &Cx,
    context: &ExecContext,
    catalog: &Catalog,
    table: &Table,
    owner: &dyn Transaction,
    host: &DdlHost,
) -> Result<TreeId> {
    let mut change = Change::begin(cx, context, catalog, host).await?;
    let tree = TreeId(change.next_id()?);
    owner.lock(cx, STATE, &owner_lock_key(tree), RowLock::Update, Wait::Block).await?;
    change.txn.put(STATE, &unfinished_key(tree), &table.id.0.to_be_bytes())?;
    change.finish(cx, &mut SchemaLocks::default()).await.map(|_| tree)
}

/// Whether a reserved tree is neither published nor dropped.
pub async fn is_unfinished(cx: &Cx, txn: &dyn Transaction, tree: TreeId) -> Result<bool> {
    Ok(kv::value_of(cx, txn, STATE, &unfinished_key(tree), ReadMode::Current).await?.is_some())
}

/// All trees for which [`is_unfinished`] holds.
pub async fn unfinished_index_trees(cx: &Cx, txn: &dyn Transaction) -> Result<Vec<TreeId>> {
    let rows = kv::rows_of(cx, txn, STATE, KeyRange::prefix(&[UNFINISHED]), ReadMode::Current).await?;
    Ok(rows
        .iter()
        .filter_map(|(key, _)| key[1..].try_into().map(u32::from_be_bytes).map(TreeId).ok())
        .collect())
}

/// Drops the trees of builds that failed or were cut off.
pub async fn drop_abandoned(cx: &Cx, txn: &dyn Transaction) -> Result<()> {
    for tree in unfinished_index_trees(cx, txn).await? {
        let key = unfinished_key(tree);
        if txn.lock(cx, STATE, &owner_lock_key(tree), RowLock::Update, Wait::Skip).await?
            && txn.lock(cx, STATE, &key, RowLock::Update, Wait::Skip).await?
            && is_unfinished(cx, txn, tree).await?
        {
            txn.drop_tree(tree)?;
            txn.delete(STATE, &key)?;
        }
    }
    Ok(())
}

/// Keeps [`discard_builds`] from the table until `writer` ends. It must precede the snapshot whose entries that writes.
pub async fn lock_for_catch_up(cx: &Cx, writer: &dyn Transaction, table: &Table) -> Result<()> {
    writer.lock(cx, STATE, &build_lock_key(table), RowLock::Share, Wait::Block).await.map(drop)
}

/// Drops the unfinished trees of a table, and returns them. Their builds begin again when `txn` has committed.
pub async fn discard_builds(cx: &Cx, txn: &dyn Transaction, table: &Table) -> Result<Vec<TreeId>> {
    txn.lock(cx, STATE, &build_lock_key(table), RowLock::Update, Wait::Block).await?;
    let mut discarded = Vec::new();
    for (key, table_id) in
        kv::rows_of(cx, txn, STATE, KeyRange::prefix(&[UNFINISHED]), ReadMode::Current).await?
    {
        let Ok(tree) = key[1..].try_into().map(u32::from_be_bytes).map(TreeId) else { continue };
        // Release 0.1.0 did not record the table.
        if table_id.is_empty() || table_id == table.id.0.to_be_bytes() {
            txn.lock(cx, STATE, &key, RowLock::Update, Wait::Block).await?;
            txn.drop_tree(tree)?;
            txn.delete(STATE, &key)?;
            discarded.push(tree);
        }
    }
    Ok(discarded)
}

/// A build locks this key while it runs. A key of its own tree would not do, since that tree may move to the shards.
fn owner_lock_key(tree: TreeId) -> Vec<u8> {
    [unfinished_key(tree), vec![0]].concat()
}

fn build_lock_key(table: &Table) -> Vec<u8> {
    [&[BUILD_LOCK][..], &table.id.0.to_be_bytes()].concat()
}

pub(super) fn unfinished_key(tree: TreeId) -> Vec<u8> {
    [&[UNFINISHED][..], &tree.0.to_be_bytes()].concat()
}
