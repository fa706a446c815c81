//! Statistics of a running store: its recent checkpoints and its memory budgets. Each value is a snapshot,
//! and reading it blocks nothing.

use crate::lock::list::LockInfo;
use crate::pages::{CheckpointReport, TreeShape, TreeStats};
use crate::store::Store;
use orrery_base::gauge::Gauge;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, TreeId};
use std::collections::VecDeque;
use std::sync::Mutex;

/// Checkpoints remembered.
const RECORD_COUNT_MAX: usize = 256;

/// Why a checkpoint was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckpointReason {
    /// Somebody asked for it.
    Requested,
    /// The memtable reached its budget.
    Memtable,
    /// A large commit was adopted as a layer of its own.
    Layer,
    /// The log reached its budget.
    Log,
    /// Scans kept merging the memtable into column leaves.
    Scans,
    /// Reads by key kept fetching column leaves, which are converted after it.
    Reads,
    /// Writers waited for space in memory.
    Backpressure,
    /// The disk was full.
    Disk,
    /// The disk was too full even for a delete.
    DiskForDelete,
    /// The database was closed.
    Close,
    /// The simulator triggered it early.
    Early,
}

impl CheckpointReason {
    /// In a word.
    pub fn name(self) -> &'static str {
        match self {
            CheckpointReason::Requested => "requested",
            CheckpointReason::Memtable => "memtable",
            CheckpointReason::Layer => "layer",
            CheckpointReason::Log => "log",
            CheckpointReason::Scans => "scans",
            CheckpointReason::Reads => "reads",
            CheckpointReason::Backpressure => "room",
            CheckpointReason::Disk | CheckpointReason::DiskForDelete => "disk",
            CheckpointReason::Close => "close",
            CheckpointReason::Early => "early",
        }
    }
}

/// A checkpoint that was made, or tried.
#[derive(Clone, Debug)]
pub struct CheckpointRecord {
    /// What it was for.
    pub reason: CheckpointReason,
    /// When it began.
    pub begun: Micros,
    /// When it ended.
    pub ended: Micros,
    /// The batch from which on the log is replayed after it.
    pub log_batch: u64,
    /// What it did, or what went wrong.
    pub outcome: Result<CheckpointReport>,
}

/// Sums over the checkpoints that succeeded since the store was opened.
#[derive(Clone, Copy, Debug, Default)]
pub struct CheckpointTotals {
    /// How many there were.
    pub count: u64,
    /// The time that they took, their fsyncs included.
    pub duration: Micros,
    /// What they wrote to the data file.
    pub bytes_written: u64,
}

#[derive(Default)]
pub(crate) struct CheckpointLog {
    /// The newest checkpoints, oldest first.
    records: Mutex<VecDeque<CheckpointRecord>>,
    totals: Mutex<CheckpointTotals>,
}

impl CheckpointLog {
    pub(crate) fn push(&self, record: CheckpointRecord) {
        if let Ok(report) = &record.outcome {
            let mut totals = lock(&self.totals);
            totals.count += 1;
            totals.duration += record.ended.saturating_sub(record.begun);
            totals.bytes_written += report.bytes_written;
        }
        let mut records = lock(&self.records);
        if records.len() == RECORD_COUNT_MAX {
            records.pop_front();
        }
        records.push_back(record);
    }
}

/// A budget of memory, and what of it is used. `None`: not counted, or no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    /// What it is for.
    pub name: &'static str,
    /// Bytes that it may be.
    pub limit: Option<u64>,
    /// Bytes that it is.
    pub used: Option<u64>,
    /// Bytes that it was at most.
    pub peak: Option<u64>,
    /// Whom the limit is for.
    pub scope: &'static str,
}

/// Counters of memory that is not counted elsewhere.
#[derive(Default)]
pub(crate) struct Gauges {
    pub(crate) write_sets: std::sync::Arc<Gauge>,
    pub(crate) memtables: Gauge,
}

impl Store {
    /// The newest checkpoints, oldest first.
    pub fn checkpoint_records(&self) -> Vec<CheckpointRecord> {
        lock(&self.checkpoint_log.records).iter().cloned().collect()
    }

    /// See [`CheckpointTotals`].
    pub fn checkpoint_totals(&self) -> CheckpointTotals {
        *lock(&self.checkpoint_log.totals)
    }

    /// The store's budgets, and what is used of them now.
    pub fn memory_budgets(&self) -> Vec<MemoryBudget> {
        let pool = self.pages.pool_stats();
        self.gauges.memtables.saw(self.views.current().0.byte_count());
        let (memtables, writes) = (&self.gauges.memtables, &self.gauges.write_sets);
        let (lock_bytes, lock_limit) = self.locks.memory();
        vec![
            MemoryBudget {
                name: "pool",
                limit: Some(pool.budget_bytes),
                used: Some(pool.used_bytes),
                peak: Some(pool.peak_bytes),
                scope: "database",
            },
            MemoryBudget {
                name: "memtables",
                limit: Some(self.memtable_budget()),
                used: Some(memtables.used()),
                peak: Some(memtables.peak()),
                scope: "database",
            },
            MemoryBudget {
                name: "write sets",
                limit: Some(self.write_set_budget() as u64),
                used: Some(writes.used()),
                peak: Some(writes.peak()),
                scope: "transaction",
            },
            MemoryBudget {
                name: "locks",
                limit: Some(lock_limit),
                used: Some(lock_bytes),
                peak: None,
                scope: "database",
            },
        ]
    }

    /// Locks that are held and waited for, part by part from 0 on; `None` after the last.
    pub fn locks(&self, part: u64) -> Option<Vec<LockInfo>> {
        self.locks.list(part)
    }

    /// What a tree's root says of it, as of the last checkpoint. No I/O.
    pub fn tree_stats(&self, tree: TreeId) -> TreeStats {
        let version = self.pages.current();
        let page_bytes =
            tree.with_long_values().map(|tree| self.pages.tree_stats(&version, tree).page_bytes).sum();
        TreeStats { page_bytes, ..self.pages.tree_stats(&version, tree) }
    }

    /// What a tree is made of, as of the last checkpoint; reads all its pages but long values'. Errors: XX001, disk errors, 57014.
    pub async fn tree_shape(&self, cx: &Cx, tree: TreeId) -> Result<TreeShape> {
        let version = self.pages.current();
        let mut shape = self.pages.tree_shape(cx, &version, tree).await?;
        shape.long_value_count += tree.long_values().map_or(0, |parts| version.row_count(parts));
        Ok(shape)
    }

    /// Whether a page has failed its checksum since the store was opened or repaired.
    pub fn has_damaged_page(&self) -> bool {
        self.pages.is_suspect()
    }

    /// The limit of [`Store::set_quota`].
    pub fn quota_bytes(&self) -> Option<u64> {
        self.quota.limit_bytes()
    }
}
