//! Reads all rows of one MVCC snapshot in the order of tree and key, for snapshot transfers, archives and repair
//! responses.

use super::Envelope;
use crate::log::format::Operation;
use crate::options::TxnOptions;
use crate::pages::is_history;
use crate::sharded::{SHARD_TREES, ShardSample};
use crate::store::Store;
use crate::txn::Txn;
use orrery_base::codec::Bytes;
use orrery_base::kv::{Flow, Isolation, KeyRange, ReadMode, RowRef, RowSink, Scan, Transaction};
use orrery_base::{Cx, Result, Timestamp, TreeId};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// The size of the read-ahead buffer.
const AHEAD_BYTES: usize = 256 << 10;

/// Pins its snapshot, and so its pages, until it is dropped.
pub(crate) struct AllRows {
    txn: Arc<Txn>,
    /// The ranges that have not been started.
    pub ranges: VecDeque<(TreeId, KeyRange)>,
    scan: Option<Box<dyn Scan>>,
    ahead: Ahead,
    /// Encoded rows, of which the first `given` bytes were returned.
    encoded: Vec<u8>,
    given: usize,
    /// The trees that are read from the shards.
    sharded: BTreeSet<TreeId>,
    /// Which of their rows are given.
    sample: ShardSample,
}

pub(crate) struct Row {
    pub tree: TreeId,
    pub key: Vec<u8>,
    pub value: Vec<u8>,
}

struct Ahead {
    tree: TreeId,
    rows: VecDeque<Row>,
    byte_count: usize,
}

impl RowSink for Ahead {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            let key = [row.key_prefix, row.key_suffix].concat();
            self.byte_count += key.len() + row.value.len();
            self.rows.push_back(Row { tree: self.tree, key, value: row.value.to_vec() });
        }
        Ok(if self.byte_count >= AHEAD_BYTES { Flow::Full } else { Flow::More })
    }
}

impl Store {
    /// Errors: 57P03 when the store is closed.
    pub(crate) fn begin_reading(&self) -> Result<Arc<Txn>> {
        self.shared().begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: true })
    }
}

impl AllRows {
    /// Reads all replicated trees. The history and the checkpoint metadata are local to each node and are
    /// left out. Errors: 57P03 when the store is closed.
    pub fn of(store: &Arc<Store>) -> Result<AllRows> {
        let mut rows = AllRows::within(store.begin_reading()?, VecDeque::new())?;
        let checkpoint_metadata = store.checkpoint_metadata.get().map(|it| it.tree());
        let trees =
            rows.txn.trees().into_iter().filter(|it| !is_history(*it) && Some(*it) != checkpoint_metadata);
        rows.ranges.extend(trees.map(|tree| (tree, KeyRange::all())));
        Ok(rows)
    }

    /// Reads some ranges in a transaction that has not read anything yet.
    pub fn within(txn: Arc<Txn>, ranges: VecDeque<(TreeId, KeyRange)>) -> Result<AllRows> {
        assert!(txn.options.read_only, "only committed rows are sent to peers");
        txn.begin_statement()?;
        Ok(AllRows {
            txn,
            ranges,
            scan: None,
            encoded: Vec::new(),
            given: 0,
            sharded: BTreeSet::new(),
            sample: ShardSample::All,
            ahead: Ahead { tree: TreeId(0), rows: VecDeque::new(), byte_count: 0 },
        })
    }

    /// Reads the rows as a copy with ordinary tables has them.
    pub async fn with_shards(self, cx: &Cx, sample: ShardSample) -> Result<AllRows> {
        let sharded = BTreeSet::from_iter(self.txn.sharded_trees(cx, ReadMode::Snapshot).await?.into_keys());
        let mut trees = sharded.clone();
        trees.extend(self.ranges.iter().map(|it| it.0).filter(|it| !SHARD_TREES.contains(it)));
        Ok(AllRows {
            ranges: trees.into_iter().map(|it| (it, KeyRange::all())).collect(),
            sharded,
            sample,
            ..self
        })
    }

    pub fn timestamp(&self) -> Timestamp {
        self.txn.snapshot_timestamp()
    }

    /// Returns up to `len` bytes of rows encoded as log operations, or `None` at the end. An operation may be
    /// split between two calls. Errors: XX001, disk errors.
    pub async fn next_bytes(&mut self, cx: &Cx, len: usize) -> Result<Option<Bytes>> {
        assert!((1..=Envelope::BYTES_MAX / 2).contains(&len), "a chunk of rows fits into a message");
        if self.encoded.len() - self.given < len {
            self.encoded.drain(..std::mem::take(&mut self.given));
        }
        while self.encoded.len() < len
            && let Some(row) = self.next_if(cx, |_| true).await?
        {
            Operation::Put { tree: row.tree, key: &row.key, value: &row.value }.append(&mut self.encoded);
        }
        let bytes = self.encoded[self.given..].chunks(len).next();
        self.given += bytes.map_or(0, <[u8]>::len);
        Ok(bytes.map(|it| Bytes(it.into())))
    }

    /// Returns the next row, if there is one and `is_wanted` accepts it. Errors: XX001, disk errors.
    pub async fn next_if(&mut self, cx: &Cx, is_wanted: impl FnOnce(&Row) -> bool) -> Result<Option<Row>> {
        while self.ahead.rows.is_empty() {
            self.ahead.byte_count = 0;
            if let Some(scan) = &mut self.scan {
                if !scan.next_batch(cx, &mut self.ahead).await? {
                    self.scan = None;
                }
                if self.sharded.contains(&self.ahead.tree) {
                    self.ahead.rows.retain(|row| self.sample.has(&row.key));
                }
                continue;
            }
            let Some((tree, range)) = self.ranges.pop_front() else { break };
            self.ahead.tree = tree;
            let scan = if self.sharded.contains(&tree) { Txn::scan } else { Txn::scan_here };
            self.scan = Some(scan(&self.txn, tree, range, ReadMode::Snapshot, false)?);
        }
        Ok(self.ahead.rows.pop_front_if(|it| is_wanted(it)))
    }
}
