//! A hash of what a database holds: the same for the same logical state, wherever and however it was made.

use crate::session::database::Database;
use orrery_base::hash::hash64;
use orrery_base::kv::{Flow, Isolation, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::task::Task;
use orrery_base::{Cx, Result, TreeId};
use orrery_sql::ddl::{STATE_TREES, canonical_state_row, load_catalog};
use orrery_store::{Store, TxnOptions};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Hashes the keys and values, in order, of the catalog, every table, every index and the trees of `others`,
/// in one snapshot. Not file bytes, pages or timestamps; statistics are derived, so they do not count, and
/// neither do trees without rows, so that another kind of object in the catalog changes no hash of a database
/// that has none.
async fn state_hash(cx: &Cx, store: &Arc<Store>, others: &[TreeId]) -> Result<u64> {
    let options = TxnOptions { isolation: Isolation::RepeatableRead, read_only: true };
    let txn = store.begin(options)?;
    txn.begin_statement()?;
    let catalog = load_catalog(cx, &*txn).await?;
    let mut trees = BTreeSet::from_iter(STATE_TREES.iter().chain(others).copied());
    for table in catalog.tables.values() {
        trees.insert(table.tree);
        trees.extend(table.indexes.iter().map(|index| index.tree));
    }
    let mut hasher = Hasher::default();
    for tree in trees {
        hasher.tree = Some(tree);
        hasher.is_state_tree = tree == orrery_types::catalog::trees::STATE;
        let mut scan = txn.scan(tree, KeyRange::all(), ReadMode::Snapshot, false)?;
        while scan.next_batch(cx, &mut hasher).await? {}
    }
    txn.rollback();
    Ok(hasher.state)
}

#[derive(Default)]
struct Hasher {
    state: u64,
    /// The tree's id, until its first row is hashed.
    tree: Option<TreeId>,
    is_state_tree: bool,
    key: Vec<u8>,
}

impl Hasher {
    fn add(&mut self, bytes: &[u8]) {
        // Each part's hash is seeded with the previous one, so different splits give different hashes.
        self.state = hash64(self.state, bytes);
    }
}

impl RowSink for Hasher {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        if let Some(tree) = self.tree.take_if(|_| !rows.is_empty()) {
            self.add(&tree.0.to_be_bytes());
        }
        for row in rows {
            let mut key = std::mem::take(&mut self.key);
            key.clear();
            row.key_into(&mut key);
            let value = if self.is_state_tree {
                canonical_state_row(&key, row.value).map(Cow::Owned)
            } else {
                Some(Cow::Borrowed(row.value))
            };
            if let Some(value) = value {
                self.add(&key);
                self.add(&value);
            }
            self.key = key;
        }
        Ok(Flow::More)
    }
}

impl Database {
    /// Hashes the logical state: the keys and values, in order, of all tables, all indexes and the trees in
    /// `others`. Equal states give equal hashes on every machine and driver. It reads the whole database.
    pub fn state_hash(&self, others: Vec<TreeId>) -> Task<Result<u64>> {
        let store = self.0.store.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move { state_hash(&cx, &store, &others).await })
    }
}
