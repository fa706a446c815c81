//! A sample of recent transactions, with the keys that each has touched. Texts cannot tell whether two statements meant the same tenant.
//!
//! - SAMPLE1: all kept transactions were drawn at one rate, by a hash of their ids (L2). The rate halves whenever the sample is full, down
//!   to a floor; then the oldest make room. A transaction that is not drawn costs a multiplication.
//! - SAMPLE2: the keys stay in memory. No view shows them, and an ERASE forgets them.

use crate::state::database::DatabaseState;
use crate::state::settings::tuning::{Feature, Overrides};
use orrery_base::TreeId;
use orrery_base::kv::{KeyRange, Transaction, prefix_end};
use orrery_base::task::lock;
use orrery_store::{KeyObserver, Txn};
use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

const TRANSACTION_COUNT_MAX: usize = 1024;
/// At least one transaction in 512 is drawn.
const HALVING_COUNT_MAX: u32 = 9;
/// What is recorded of one transaction.
const ACCESS_COUNT_MAX: u32 = 2048;
const TREE_COUNT_MAX: usize = 48;
const KEY_BYTES_MAX: usize = 96;

#[derive(Default)]
pub(crate) struct KeySample {
    halving_count: AtomicU32,
    clear_count: AtomicU32,
    /// The transaction that last asked for advice. Its lookups are not the application's.
    reader: AtomicU64,
    transactions: Mutex<VecDeque<Arc<Footprint>>>,
}

/// What one transaction has touched.
pub(crate) struct Footprint {
    /// It stays in the sample for this many halvings.
    rank: u32,
    pub(crate) trees: Vec<TreeUse>,
    /// It touched more than was recorded.
    pub(crate) is_partial: bool,
}

pub(crate) struct TreeUse {
    pub(crate) tree: TreeId,
    /// The first key, and the last other one, which may be empty. A scan counts by the prefix of its keys.
    pub(crate) examples: [Vec<u8>; 2],
    shared_bytes: usize,
    pub(crate) is_written: bool,
    /// The shortest prefix of a scan that had a bound.
    pub(crate) range_prefix_bytes: Option<usize>,
}

impl TreeUse {
    /// All keys that it has touched begin with this.
    pub(crate) fn prefix(&self) -> &[u8] {
        &self.examples[0][..self.shared_bytes]
    }
}

impl DatabaseState {
    /// Call it before each statement of a user.
    #[inline]
    pub(crate) fn sample_keys(&self, txn: &Txn, tuning: Overrides) {
        // Fibonacci hashing, so that a workload with a period is not always met at the same step.
        let rank = txn.id().0.wrapping_mul(0x9e37_79b9_7f4a_7c15).leading_zeros();
        let sample = &self.statements.keys;
        if rank >= sample.halving_count.load(Relaxed) && self.tuning.switches(tuning).has(Feature::Log) {
            txn.set_observer(|| {
                Box::new(Recorder {
                    sample: sample.clone(),
                    txn: txn.id().0,
                    clear_count: sample.clear_count.load(Relaxed),
                    rank,
                    access_count: 0.into(),
                    trees: Mutex::default(),
                })
            });
        }
    }
}

impl KeySample {
    pub(crate) fn list(&self, reader: &dyn Transaction) -> Vec<Arc<Footprint>> {
        self.reader.store(reader.id().0, Relaxed);
        lock(&self.transactions).iter().cloned().collect()
    }

    pub(crate) fn clear(&self) {
        let mut all = lock(&self.transactions);
        all.clear();
        self.clear_count.fetch_add(1, Relaxed);
        self.halving_count.store(0, Relaxed);
    }

    fn add(&self, footprint: Footprint, clear_count: u32) {
        let mut all = lock(&self.transactions);
        if clear_count == self.clear_count.load(Relaxed) && footprint.rank >= self.halving_count.load(Relaxed)
        {
            all.push_back(Arc::new(footprint));
        }
        while all.len() > TRANSACTION_COUNT_MAX {
            if self.halving_count.load(Relaxed) == HALVING_COUNT_MAX {
                all.pop_front();
            } else {
                let before = self.halving_count.fetch_add(1, Relaxed);
                all.retain(|it| it.rank > before);
            }
        }
    }
}

struct Recorder {
    sample: Arc<KeySample>,
    txn: u64,
    /// At its start. A transaction that overlaps an ERASE is not kept.
    clear_count: u32,
    rank: u32,
    access_count: AtomicU32,
    trees: Mutex<Vec<TreeUse>>,
}

impl Recorder {
    fn is_full(&self) -> bool {
        self.access_count.load(Relaxed) >= ACCESS_COUNT_MAX
    }

    fn record(&self, tree: TreeId, key: &[u8], is_write: bool, is_range: bool) {
        if tree < TreeId::FIRST_USER || self.is_full() {
            return;
        }
        self.access_count.fetch_add(1, Relaxed);
        let (mut trees, key) = (lock(&self.trees), &key[..key.len().min(KEY_BYTES_MAX)]);
        let range_prefix_bytes = is_range.then_some(key.len());
        if let Some(known) = trees.iter_mut().find(|it| it.tree == tree) {
            known.shared_bytes = shared_bytes(known.prefix(), key);
            known.is_written |= is_write;
            known.range_prefix_bytes = known.range_prefix_bytes.into_iter().chain(range_prefix_bytes).min();
            if key != known.examples[0] {
                key.clone_into(&mut known.examples[1]);
            }
        } else if trees.len() < TREE_COUNT_MAX {
            let examples = [key.to_vec(), Vec::new()];
            trees.push(TreeUse {
                tree,
                examples,
                shared_bytes: key.len(),
                is_written: is_write,
                range_prefix_bytes,
            });
        } else {
            self.access_count.store(ACCESS_COUNT_MAX, Relaxed);
        }
    }
}

impl KeyObserver for Recorder {
    fn key(&self, tree: TreeId, key: &[u8], is_write: bool) {
        self.record(tree, key, is_write, false);
    }

    fn range(&self, tree: TreeId, range: &KeyRange, is_write: bool) {
        if !self.is_full() {
            self.record(tree, prefix_of(range), is_write, *range != KeyRange::all());
        }
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        let trees = std::mem::take(&mut *lock(&self.trees));
        if !trees.is_empty() && self.txn != self.sample.reader.load(Relaxed) {
            self.sample
                .add(Footprint { rank: self.rank, trees, is_partial: self.is_full() }, self.clear_count);
        }
    }
}

fn shared_bytes(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// What all keys of a range begin with.
fn prefix_of(range: &KeyRange) -> &[u8] {
    let (Bound::Included(start) | Bound::Excluded(start), Bound::Included(end) | Bound::Excluded(end)) =
        (&range.start, &range.end)
    else {
        return &[];
    };
    let shared = shared_bytes(start, end);
    // The end of a prefix has its last byte raised, after any bytes 0xff were dropped.
    let longer = shared + 1 + start.iter().skip(shared + 1).take_while(|it| **it == 0xff).count();
    start.get(..longer).filter(|it| prefix_end(it) == range.end).unwrap_or(&start[..shared])
}
