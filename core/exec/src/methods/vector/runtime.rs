//! What the vector indexes of a database share in memory: the cache, the GPU, the progress of builds, and which indexes need maintenance.

use super::cache::Cache;
use orrery_base::TreeId;
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_vector::Accelerator;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::Waker;

/// From so many added entries on, merging them costs less than scanning them.
pub(super) const PENDING_COUNT_MAX: usize = 128;
/// Recall is measured with so many stored vectors, and so many queries.
pub(super) const SAMPLE_COUNT: usize = 128;
/// Queries change even if the data do not.
const QUERIES_BETWEEN_MEASUREMENTS: usize = 100_000;

/// A session's settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct VectorSettings {
    /// `orrery.vector_recall`
    pub recall: f64,
    /// `hnsw.ef_search` and `ivfflat.probes`, if they were set.
    pub ef_search: Option<usize>,
    pub probes: Option<usize>,
    /// `maintenance_work_mem`, if it was set.
    pub build_bytes: Option<usize>,
}

impl Default for VectorSettings {
    fn default() -> Self {
        VectorSettings { recall: 0.95, ef_search: None, probes: None, build_bytes: None }
    }
}

/// A row of `pg_stat_progress_create_index`.
#[derive(Clone)]
pub struct Progress {
    pub session: u64,
    pub table: TreeId,
    pub phase: &'static str,
    pub done_count: u64,
    pub total_count: u64,
}

#[derive(Default)]
pub struct VectorRuntime {
    /// That of the database.
    memory_bytes: usize,
    pub accelerator: OnceLock<Arc<dyn Accelerator>>,
    pub(super) cache: Mutex<Cache>,
    pub(super) builds: Mutex<BTreeMap<TreeId, Progress>>,
    uses: Mutex<Uses>,
}

#[derive(Default)]
struct Uses {
    indexes: BTreeMap<TreeId, Use>,
    /// The indexes that want maintenance, and whether searches are slowed down meanwhile.
    due: BTreeMap<TreeId, bool>,
    waker: Option<Waker>,
}

#[derive(Default)]
struct Use {
    write_count: usize,
    /// Since the last measurement.
    query_count: usize,
    /// Recent ones, each in the place that its hash gives.
    queries: BTreeMap<u64, Vec<u8>>,
    wants_measurement: bool,
}

impl Uses {
    fn request(&mut self, tree: TreeId, is_urgent: bool) {
        if self.due.get(&tree) < Some(&is_urgent) {
            self.due.insert(tree, is_urgent);
            self.waker.iter().for_each(Waker::wake_by_ref);
        }
    }
}

impl VectorRuntime {
    pub fn new(memory_bytes: usize) -> Self {
        VectorRuntime { memory_bytes, ..Self::default() }
    }

    pub(super) fn cache_bytes(&self) -> usize {
        self.memory_bytes / 4
    }

    /// The memory of one build. A graph is written whole, so more would make its merges too long.
    pub fn build_bytes(&self, settings: VectorSettings) -> usize {
        settings.build_bytes.unwrap_or(usize::MAX).min(self.memory_bytes / 8).clamp(1 << 20, 1 << 30)
    }

    pub fn builds(&self) -> BTreeMap<TreeId, Progress> {
        lock(&self.builds).clone()
    }

    pub fn cached_bytes(&self, tree: TreeId) -> usize {
        lock(&self.cache).bytes_of(tree)
    }

    pub(crate) fn record_write(&self, tree: TreeId) {
        let mut uses = lock(&self.uses);
        let own = uses.indexes.entry(tree).or_default();
        own.write_count += 1;
        if own.write_count.is_multiple_of(PENDING_COUNT_MAX) {
            uses.request(tree, false);
        }
    }

    pub(super) fn record_search(
        &self,
        tree: TreeId,
        query: &[u8],
        is_slowed: bool,
        was_measured_with_queries: bool,
    ) {
        let (place, mut uses) = (hash64(0, query) % SAMPLE_COUNT as u64, lock(&self.uses));
        let own = uses.indexes.entry(tree).or_default();
        query.clone_into(own.queries.entry(place).or_default());
        own.query_count += 1;
        let count_min =
            if was_measured_with_queries { QUERIES_BETWEEN_MEASUREMENTS } else { 2 * SAMPLE_COUNT };
        let is_due =
            !own.wants_measurement && own.query_count >= count_min && own.queries.len() >= SAMPLE_COUNT / 2;
        own.wants_measurement |= is_due;
        if is_slowed || is_due {
            uses.request(tree, true);
        }
    }

    pub(super) fn wants_measurement(&self, tree: TreeId) -> bool {
        lock(&self.uses).indexes.get(&tree).is_some_and(|it| it.wants_measurement)
    }

    /// The queries for a measurement; none if there were too few different ones.
    pub(super) fn take_queries(&self, tree: TreeId) -> Vec<Vec<u8>> {
        let mut uses = lock(&self.uses);
        let Some(own) = uses.indexes.get_mut(&tree).filter(|it| it.queries.len() >= SAMPLE_COUNT / 2) else {
            return Vec::new();
        };
        (own.query_count, own.wants_measurement) = (0, false);
        own.queries.values().cloned().collect()
    }

    /// Asks the background task to look at an index.
    pub fn request_maintenance(&self, tree: TreeId, is_urgent: bool) {
        lock(&self.uses).request(tree, is_urgent);
    }

    /// Whether maintenance is urgent; `None` if no index wants any. The waker is called when that changes.
    pub fn poll_due(&self, waker: &Waker) -> Option<bool> {
        let mut uses = lock(&self.uses);
        uses.waker.get_or_insert_with(|| waker.clone()).clone_from(waker);
        uses.due.values().copied().max()
    }

    pub fn take_due(&self) -> BTreeMap<TreeId, bool> {
        std::mem::take(&mut lock(&self.uses).due)
    }

    /// Forgets indexes that were dropped.
    pub fn retain(&self, exists: impl Fn(TreeId) -> bool) {
        let builds = self.builds();
        lock(&self.cache).retain(|tree| exists(tree) || builds.contains_key(&tree));
        lock(&self.uses).indexes.retain(|tree, _| exists(*tree));
    }
}
