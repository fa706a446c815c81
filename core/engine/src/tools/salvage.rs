//! The receiving side of a salvage: a new database imports the rows and commits that could be read from a
//! damaged one, and then rebuilds the indexes that do not match the rows.

use crate::session::database::Database;
use crate::tools::backup::BackupChunk;
use crate::tools::check;
use orrery_base::kv::{self, Flow, Isolation, KeyRange, Lookup, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::task::Task;
use orrery_base::{Cx, Result, TreeId};
use orrery_sql::ddl::load_catalog;
use orrery_store::{
    Durability, FileSalvage, LogSalvage, SalvagedChange, Store, Txn, TxnOptions, salvage_log,
};
use orrery_types::catalog::Table;
use orrery_types::encode;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How many rows one transaction of the repair reads.
const REPAIR_ROW_COUNT: usize = 4096;

/// A damaged database that is being read. Its tasks run on that database's driver.
pub struct Salvage(FileSalvage);

/// The outcome of repairing a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepairedTable {
    pub table: String,
    /// The table's tree, followed by those of its indexes.
    pub trees: Vec<TreeId>,
    pub row_count: u64,
    /// Whether its indexes were rebuilt.
    pub is_repaired: bool,
    /// Rows left out, because another one has their key in a unique index.
    pub duplicate_count: u64,
    /// Rows left out, because they could not be decoded.
    pub undecoded_count: u64,
}

impl Salvage {
    /// Opens the damaged file. Errors: as [`FileSalvage::open`].
    pub fn open(
        hooks: Arc<orrery_base::SimHooks>,
        encryption: Option<orrery_store::Encryption>,
    ) -> Task<Result<Salvage>> {
        Task::new(hooks, |cx| async move { FileSalvage::open(&cx, encryption.as_ref()).await.map(Salvage) })
    }

    /// See [`FileSalvage::set_object_store`].
    pub fn set_object_store(&mut self, store: Option<Arc<dyn orrery_store::pages::ObjectStore>>) {
        self.0.set_object_store(store);
    }

    /// The keys of the damaged file, if it is encrypted.
    pub fn keyring(&self) -> Option<Arc<orrery_cipher::Keyring>> {
        self.0.keyring()
    }

    /// The next rows, and the salvage to go on with; `None` at the end. Errors: the disk's.
    pub fn next(
        mut self,
        hooks: Arc<orrery_base::SimHooks>,
    ) -> Task<Result<(Option<Vec<BackupChunk>>, Salvage)>> {
        Task::new(hooks, |cx| async move {
            let mut chunks: Vec<BackupChunk> = Vec::new();
            let mut is_more = true;
            while is_more
                && chunks.iter().map(BackupChunk::byte_count).sum::<usize>()
                    < crate::tools::backup::CHUNK_BYTES
            {
                let mut take = |tree: TreeId, key: &[u8], value: &[u8]| {
                    if chunks.last().is_none_or(|chunk| chunk.tree() != tree) {
                        chunks.push(BackupChunk::new(tree));
                    }
                    if let Some(chunk) = chunks.last_mut() {
                        chunk.push(key, value);
                    }
                };
                is_more = self.0.next(&cx, &mut take).await?;
            }
            let is_end = !is_more && chunks.is_empty();
            Ok(((!is_end).then_some(chunks), self))
        })
    }

    /// The log, once all rows were read; and what was read of the file. Errors: the disk's.
    pub fn finish(self, hooks: Arc<orrery_base::SimHooks>) -> Task<Result<(FileSalvage, LogSalvage)>> {
        Task::new(hooks, |cx| async move {
            let log = salvage_log(&cx, &self.0).await?;
            Ok((self.0, log))
        })
    }
}

fn begin(store: &Arc<Store>) -> Result<Arc<Txn>> {
    let options = TxnOptions { isolation: Isolation::ReadCommitted, read_only: false };
    let txn = store.begin(options)?;
    // No fsync is needed: the new database is not valid before its final checkpoint.
    txn.set_durability(Durability::None);
    txn.begin_statement()?;
    Ok(txn)
}

impl Database {
    /// Applies a commit from a damaged database's WAL. Errors: those of writing.
    pub fn take_in_commit(&self, changes: Vec<SalvagedChange>) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            let txn = begin(&db.store)?;
            for change in &changes {
                match change {
                    SalvagedChange::Put(tree, key, value) => txn.put(*tree, key, value)?,
                    SalvagedChange::Delete(tree, key) => txn.delete(*tree, key)?,
                    SalvagedChange::DropTree(tree) => txn.drop_tree(*tree)?,
                    SalvagedChange::DeleteRange(range) => txn.delete_range(range.clone())?,
                }
                if txn.needs_spill() {
                    txn.spill_writes(&cx).await?;
                }
            }
            txn.commit(&cx).await.map(drop)
        })
    }

    /// Compares every table's rows with its indexes and rebuilds the indexes that do not match. Errors: XX001
    /// when the catalogue cannot be understood; those of writing.
    pub fn repair(&self) -> Task<Result<Vec<RepairedTable>>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            let catalog = {
                let txn = begin(&db.store)?;
                let catalog = load_catalog(&cx, &*txn).await?;
                // Their records may have lost parts.
                txn.drop_tree(orrery_store::PREPARED_TREE)?;
                txn.commit(&cx).await?;
                catalog
            };
            let mut damaged = Vec::new();
            check::tables(&cx, &db.store, check::Sought::StaleIndexes, &mut damaged).await?;
            let mut tables = Vec::new();
            for table in catalog.tables.values() {
                let name = catalog.shown_name(&table.name);
                let place = |index: &orrery_types::catalog::Index| check::place(table, index);
                let places: BTreeSet<String> = table.indexes.iter().map(place).collect();
                let own = format!("table {}", table.name);
                let is_own =
                    |at: &str| at == own || at.strip_prefix(&own).is_some_and(|it| it.starts_with(','));
                let is_damaged = damaged.iter().any(|it| places.contains(&it.place) || is_own(&it.place));
                let trees =
                    std::iter::once(table.tree).chain(table.indexes.iter().map(|it| it.tree)).collect();
                let mut repair = Repair {
                    store: &db.store,
                    cx: &cx,
                    table,
                    computed: orrery_sql::ddl::virtual_columns(&catalog, table)?,
                    is_damaged,
                    made: RepairedTable {
                        table: name,
                        trees,
                        row_count: 0,
                        is_repaired: is_damaged && !table.indexes.is_empty(),
                        duplicate_count: 0,
                        undecoded_count: 0,
                    },
                };
                repair.run().await?;
                // A row that was lost or left out leaves its long values behind.
                let txn = begin(&db.store)?;
                txn.find_orphaned_parts(&cx, table.tree, &mut |tree, key| txn.delete(tree, key)).await?;
                txn.commit(&cx).await?;
                tables.push(repair.made);
            }
            Ok(tables)
        })
    }
}

struct Repair<'a> {
    store: &'a Arc<Store>,
    cx: &'a Cx,
    table: &'a Table,
    computed: orrery_exec::VirtualColumns,
    is_damaged: bool,
    made: RepairedTable,
}

/// A batch of keys and values.
#[derive(Default)]
struct Rows(Vec<(Vec<u8>, Vec<u8>)>);

impl RowSink for Rows {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            let mut key = Vec::new();
            row.key_into(&mut key);
            self.0.push((key, row.value.to_vec()));
        }
        Ok(if self.0.len() < REPAIR_ROW_COUNT { Flow::More } else { Flow::Full })
    }
}

impl Repair<'_> {
    async fn run(&mut self) -> Result<()> {
        if self.is_damaged {
            let txn = begin(self.store)?;
            for index in &self.table.indexes {
                txn.drop_tree(index.tree)?;
            }
            txn.commit(self.cx).await?;
        }
        let mut from: Option<Vec<u8>> = None;
        loop {
            let txn = begin(self.store)?;
            let mut range = KeyRange::all();
            if let Some(from) = &from {
                range.start = std::ops::Bound::Excluded(from.clone());
            }
            let mut scan = txn.scan(self.table.tree, range, ReadMode::Snapshot, false)?;
            let mut rows = Rows::default();
            scan.next_batch(self.cx, &mut rows).await?;
            drop(scan);
            let Some((last, _)) = rows.0.last() else {
                txn.rollback();
                return Ok(());
            };
            from = Some(last.clone());
            if self.is_damaged {
                self.rows(&txn, &rows.0).await?;
            } else {
                self.made.row_count += rows.0.len() as u64;
            }
            txn.commit(self.cx).await?;
        }
    }

    async fn rows(&mut self, txn: &Arc<Txn>, rows: &[(Vec<u8>, Vec<u8>)]) -> Result<()> {
        let (layout, old) = (encode::layout(self.table), encode::OldRows::of(self.table));
        let mut own: BTreeMap<(TreeId, Vec<u8>), ()> = BTreeMap::new();
        for (key, value) in rows {
            let Ok(row) = old.decode(&layout, value).and_then(|row| self.computed.complete(row)) else {
                txn.delete(self.table.tree, key)?;
                self.made.undecoded_count += 1;
                continue;
            };
            let mut entries = encode::unique_entries(self.table, &row, key)?;
            entries.retain(|(_, entry, _)| !entry.is_empty());
            let mut is_duplicate = false;
            for (tree, entry, _) in entries.iter().filter(|it| it.2) {
                let is_known =
                    own.contains_key(&(*tree, entry.clone())) || has(txn, self.cx, *tree, entry).await?;
                is_duplicate |= is_known;
            }
            if is_duplicate {
                txn.delete(self.table.tree, key)?;
                self.made.duplicate_count += 1;
                continue;
            }
            for index in &self.table.indexes {
                let at =
                    orrery_exec::methods::IndexAccess { cx: self.cx, txn: &**txn, table: self.table, index };
                at.replace(&[], &at.entry(&row, key)?.bytes, key)?;
                at.spill().await?;
            }
            for (tree, entry, _) in entries {
                own.insert((tree, entry), ());
            }
            self.made.row_count += 1;
        }
        Ok(())
    }
}

async fn has(txn: &Arc<Txn>, cx: &Cx, tree: TreeId, key: &[u8]) -> Result<bool> {
    let found = kv::lookup(cx, &**txn, tree, key, ReadMode::Snapshot, &mut |_| ()).await?;
    Ok(matches!(found, Lookup::Found { .. }))
}
