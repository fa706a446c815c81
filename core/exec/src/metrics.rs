//! What the operators of a run did, for EXPLAIN ANALYZE and for estimates to learn from. Nodes are numbered in pre-order: the root's tree first, then
//! each subquery's tree. Everything counted here but times is a function of the plan, the data and the budget: it repeats.

pub use crate::stopwatch::NodeTime;
use crate::stopwatch::{Lap, Stopwatch};
use orrery_base::governor::Clock;
use orrery_base::task::lock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

/// Counters of one operator under way.
#[derive(Debug, Default)]
pub struct Counters {
    rows: AtomicU64,
    batches: AtomicU64,
    memory_bytes_peak: AtomicU64,
    spilled_bytes: AtomicU64,
    lookups: AtomicU64,
    looked_up_rows: AtomicU64,
    scanned_rows: AtomicU64,
    range_tombstones: AtomicU64,
    opens: AtomicU64,
    ends: AtomicU64,
    stopwatch: Option<Stopwatch>,
}

impl Counters {
    /// Begins a period of work, if the statement is timed.
    pub(crate) fn start_lap(&self) -> Option<Lap<'_>> {
        self.stopwatch.as_ref().map(Stopwatch::start)
    }

    /// A batch went out.
    pub fn batch(&self, row_count: usize) {
        self.rows.fetch_add(row_count as u64, Ordering::Relaxed);
        self.batches.fetch_add(1, Ordering::Relaxed);
    }

    /// An operator was made for its node.
    pub fn opened(&self) {
        self.opens.fetch_add(1, Ordering::Relaxed);
    }

    /// One has given its last row.
    pub fn ended(&self) {
        self.ends.fetch_add(1, Ordering::Relaxed);
    }

    /// It read so many rows or entries of a tree.
    pub fn scanned(&self, row_count: usize) {
        self.scanned_rows.fetch_add(row_count as u64, Ordering::Relaxed);
    }

    /// The rows of a scan were deleted by so many range tombstones.
    pub fn deleted_ranges(&self, count: usize) {
        self.range_tombstones.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// It holds `bytes` now.
    pub fn memory(&self, bytes: usize) {
        self.memory_bytes_peak.fetch_max(bytes as u64, Ordering::Relaxed);
    }

    /// It looked a key up and found so many rows.
    pub fn looked_up(&self, row_count: usize) {
        self.lookups.fetch_add(1, Ordering::Relaxed);
        self.looked_up_rows.fetch_add(row_count as u64, Ordering::Relaxed);
    }

    /// It wrote `bytes` to a temporary file.
    pub fn spilled(&self, bytes: usize) {
        self.spilled_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

/// The counters of all operators of a statement.
#[derive(Default)]
pub struct Metrics {
    nodes: Mutex<Vec<Arc<Counters>>>,
    skips_subplans: bool,
    clock: Option<Clock>,
}

impl Metrics {
    /// Counters that also time each node by this clock.
    pub fn timed(clock: Clock) -> Metrics {
        Metrics { clock: Some(clock), ..Metrics::default() }
    }

    /// Counters that may miss the runs of correlated subqueries, of the inner sides of dependent joins and of the steps of recursions.
    pub fn without_subplans() -> Metrics {
        Metrics { skips_subplans: true, ..Metrics::default() }
    }

    pub(crate) fn counts_subplans(&self) -> bool {
        !self.skips_subplans
    }

    /// The counters of a node.
    pub fn node(&self, number: usize) -> Arc<Counters> {
        let mut nodes = lock(&self.nodes);
        if nodes.len() <= number {
            let stopwatch = || self.clock.clone().map(Stopwatch::new);
            nodes.resize_with(number + 1, || {
                Arc::new(Counters { stopwatch: stopwatch(), ..Counters::default() })
            });
        }
        nodes[number].clone()
    }

    /// What they say now.
    pub fn read(&self) -> RunMetrics {
        let read = |counters: &Arc<Counters>| NodeMetrics {
            rows: counters.rows.load(Ordering::Relaxed),
            batches: counters.batches.load(Ordering::Relaxed),
            memory_bytes_peak: counters.memory_bytes_peak.load(Ordering::Relaxed),
            spilled_bytes: counters.spilled_bytes.load(Ordering::Relaxed),
            lookups: counters.lookups.load(Ordering::Relaxed),
            looked_up_rows: counters.looked_up_rows.load(Ordering::Relaxed),
            scanned_rows: counters.scanned_rows.load(Ordering::Relaxed),
            range_tombstones: counters.range_tombstones.load(Ordering::Relaxed),
            time: counters.stopwatch.as_ref().map(Stopwatch::read),
            is_complete: counters.ends.load(Ordering::Relaxed)
                >= counters.opens.load(Ordering::Relaxed).max(1),
        };
        RunMetrics { nodes: lock(&self.nodes).iter().map(read).collect() }
    }
}

/// What one operator did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeMetrics {
    /// Rows it gave.
    pub rows: u64,
    /// In how many batches.
    pub batches: u64,
    /// The most it held at once, for operators that hold rows.
    pub memory_bytes_peak: u64,
    /// What it wrote to temporary files.
    pub spilled_bytes: u64,
    /// Keys that an index join looked up.
    pub lookups: u64,
    /// Rows it found by them, before conditions that the key does not say.
    pub looked_up_rows: u64,
    /// Rows or entries that a scan read, before its filter.
    pub scanned_rows: u64,
    /// Range tombstones that deleted the rows of a scan, and their index entries.
    pub range_tombstones: u64,
    /// `None` unless the statement was [timed](Metrics::timed).
    pub time: Option<NodeTime>,
    /// It ran to its end, each time that it began.
    pub is_complete: bool,
}

/// What all operators did, by node number. An operator that was never opened is missing or zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunMetrics {
    /// By node number.
    pub nodes: Vec<NodeMetrics>,
}

impl RunMetrics {
    /// Of one node; zeros for one that never ran.
    pub fn node(&self, number: usize) -> NodeMetrics {
        self.nodes.get(number).copied().unwrap_or_default()
    }
}
