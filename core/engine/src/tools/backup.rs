//! Online backup: the contents of one snapshot, tree by tree, in chunks that another database imports.
//!
//! The two databases have different drivers, so the caller alternates between a task of each. The backup
//! blocks no writer and contains no later commit. Keys and values are copied unchanged, including the catalog
//! and indexes, so the copy has the same logical state. Old row versions (the time-travel history) are not
//! copied.

use crate::session::database::Database;
use crate::state::changes::timelines;
use crate::state::database::DatabaseState;
use crate::state::replication::slots;
use orrery_base::kv::{Flow, Isolation, KeyRange, ReadMode, RowRef, RowSink, Scan, Transaction};
use orrery_base::task::Task;
use orrery_base::{Result, TreeId};
use orrery_store::sharded::{FORMER_LAYOUT, SHARD_TREES};
use orrery_store::{Durability, Txn, TxnOptions};
use orrery_types::catalog::trees::SERVER_MARK;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Bytes of rows in a chunk, about.
pub(crate) const CHUNK_BYTES: usize = 1 << 20;

/// A backup in progress. It pins its snapshot's pages until it is dropped.
pub struct BackupSource {
    db: Arc<DatabaseState>,
    txn: Arc<Txn>,
    /// Trees still to be read, the next one last.
    trees: Vec<TreeId>,
    sharded: BTreeSet<TreeId>,
    scan: Option<(TreeId, Box<dyn Scan>)>,
    /// How the sharded trees are laid out, until it has been read.
    layout: Option<BackupChunk>,
}

/// Rows of one tree, in order.
pub struct BackupChunk {
    pub tree: TreeId,
    /// Lengths of each key and value.
    pub lengths: Vec<(u32, u32)>,
    pub bytes: Vec<u8>,
}

impl BackupChunk {
    /// An empty chunk.
    pub(crate) fn new(tree: TreeId) -> Self {
        BackupChunk { tree, lengths: Vec::new(), bytes: Vec::new() }
    }

    /// The tree that the rows belong to.
    pub(crate) fn tree(&self) -> TreeId {
        self.tree
    }

    /// Adds a row.
    pub(crate) fn push(&mut self, key: &[u8], value: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.lengths.push((key.len() as u32, value.len() as u32));
    }

    pub fn row_count(&self) -> usize {
        self.lengths.len()
    }

    /// Bytes of their keys and values.
    pub fn byte_count(&self) -> usize {
        self.bytes.len()
    }
}

impl RowSink for BackupChunk {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            let start = self.bytes.len();
            row.key_into(&mut self.bytes);
            let key_len = self.bytes.len() - start;
            self.bytes.extend_from_slice(row.value);
            self.lengths.push((key_len as u32, row.value.len() as u32));
        }
        Ok(if self.bytes.len() >= CHUNK_BYTES { Flow::Full } else { Flow::More })
    }
}

impl Database {
    /// Begins a copy of what is committed now. Errors: 57P03 when the database is closed.
    pub fn backup_source(&self) -> Task<Result<BackupSource>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            db.store.refuse_while_restoring(&cx).await?;
            db.audit.record_system("backup", cx.now());
            let options = TxnOptions { isolation: Isolation::RepeatableRead, read_only: true };
            let txn = db.store.begin(options)?;
            txn.begin_statement()?;
            let mut trees = txn.trees();
            // A server takes a restored file for a new one, not for the one that it was copied from.
            // No coordinator would finish the copies of prepared transactions.
            trees.retain(|it| *it != SERVER_MARK && *it != orrery_store::PREPARED_TREE);
            // The copy is one plain file.
            trees.retain(|it| !SHARD_TREES.contains(it));
            let sharded = BTreeSet::from_iter(txn.sharded_trees(&cx, ReadMode::Snapshot).await?.into_keys());
            trees.extend(&sharded);
            trees.sort_by(|a, b| b.cmp(a));
            trees.dedup();
            let mut layout = BackupChunk::new(FORMER_LAYOUT);
            txn.layout_rows(&cx).await?.iter().for_each(|(key, value)| layout.push(key, value));
            let layout = Some(layout).filter(|layout| layout.row_count() > 0);
            Ok(BackupSource { db, txn, trees, sharded, scan: None, layout })
        })
    }

    /// Gives a copy a timeline of its own, before it takes any write. `entropy` must differ from copy to copy. Errors: those of a commit.
    pub fn begin_timeline(&self, entropy: u64) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            let txn = db.store.begin(TxnOptions::default())?;
            txn.begin_statement()?;
            let slots = Vec::from_iter(slots::list(&db, &cx, &txn).await?.into_iter().map(|slot| slot.name));
            timelines::fork(&cx, &txn, entropy.max(timelines::FIRST_TIMELINE + 1), &slots).await?;
            txn.commit(&cx).await.map(drop)
        })
    }

    /// Takes a chunk of another database's copy in. Errors: those of writing.
    pub fn take_in(&self, chunk: BackupChunk) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            let options = TxnOptions { isolation: Isolation::ReadCommitted, read_only: false };
            let txn = db.store.begin(options)?;
            // No fsync is needed: the copy is not valid before its final checkpoint.
            txn.set_durability(Durability::None);
            let mut at = 0;
            for (key_len, value_len) in &chunk.lengths {
                let (key_end, end) = (at + *key_len as usize, at + (*key_len + *value_len) as usize);
                txn.put(chunk.tree, &chunk.bytes[at..key_end], &chunk.bytes[key_end..end])?;
                at = end;
            }
            txn.commit(&cx).await.map(drop)
        })
    }
}

impl BackupSource {
    /// Leaves out no tree, for a copy that takes the place of its source. Call it before the first chunk.
    #[must_use]
    pub fn with_all_trees(self) -> BackupSource {
        BackupSource { trees: self.txn.trees().into_iter().rev().collect(), layout: None, ..self }
    }

    /// The next chunk, and the copy to go on with; `None` at its end. Errors: XX001, the disk's.
    pub fn next(mut self) -> Task<Result<Option<(BackupChunk, BackupSource)>>> {
        Task::new(self.db.hooks.clone(), move |cx| async move {
            loop {
                if self.scan.is_none() {
                    let Some(tree) = self.trees.pop() else {
                        if let Some(layout) = self.layout.take() {
                            return Ok(Some((layout, self)));
                        }
                        self.txn.rollback();
                        return Ok(None);
                    };
                    let open = if self.sharded.contains(&tree) { Txn::scan } else { Txn::scan_here };
                    let scan = open(&self.txn, tree, KeyRange::all(), ReadMode::Snapshot, false)?;
                    self.scan = Some((tree, scan));
                }
                let Some((tree, scan)) = &mut self.scan else { continue };
                let mut chunk = BackupChunk { tree: *tree, lengths: Vec::new(), bytes: Vec::new() };
                if !scan.next_batch(&cx, &mut chunk).await? {
                    self.scan = None;
                }
                if chunk.row_count() > 0 {
                    return Ok(Some((chunk, self)));
                }
            }
        })
    }
}
