//! Writes [compacted row locks](crate::lock::compacted) to the data file, as a spilled tree with one row for each bucket. A crash frees it.

use super::Txn;
use crate::lock::held::HeldLocks;
use crate::lock::run::{LockEntry, StoredLocks};
use crate::mem::Footprint;
use crate::mem::filter::Filter;
use crate::pages::{PageStore, RunCursor, RunEntry, SpilledTrees, TreeGet};
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState, Timestamp, TreeId, buggify, probe};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// No table has this id, so the tree gets neither column leaves nor a tier.
const TREE: TreeId = TreeId(1);
/// On average.
const BUCKET_ENTRY_COUNT: usize = 32;
const ENTRY_BYTES: usize = 15;
/// After so many more locks, storing is tried again.
const RETRY_ROW_COUNT: usize = 1024;

struct SpilledLocks {
    pages: Arc<PageStore>,
    trees: SpilledTrees,
    bucket_count: u64,
    /// Over the blocks. `None` once the transaction's filters have used up their memory.
    filter: Option<Filter>,
}

/// Blocks are hashes, so ranges of equal length have about equally many.
fn bucket_of(block: u64, bucket_count: u64) -> u64 {
    ((u128::from(block) * u128::from(bucket_count)) >> 64) as u64
}

/// The lowest bits of a block are zero.
fn filter_hash(block: u64) -> u64 {
    block >> 4
}

fn encode(entry: LockEntry) -> u128 {
    u128::from(entry.block)
        | u128::from(entry.sequence) << 64
        | u128::from(entry.rows) << 96
        | u128::from(entry.mode) << 112
}

fn decode(bytes: &[u8; ENTRY_BYTES]) -> LockEntry {
    let mut padded = [0; 16];
    padded[..ENTRY_BYTES].copy_from_slice(bytes);
    let bits = u128::from_le_bytes(padded);
    LockEntry {
        block: bits as u64,
        sequence: (bits >> 64) as u32,
        rows: (bits >> 96) as u16,
        mode: (bits >> 112) as u8,
    }
}

impl StoredLocks for SpilledLocks {
    fn bucket_of(&self, block: u64) -> Option<u64> {
        let may_have = self.filter.as_ref().is_none_or(|filter| filter.may_contain(filter_hash(block)));
        may_have.then(|| bucket_of(block, self.bucket_count))
    }

    fn bucket_count(&self) -> u64 {
        self.bucket_count
    }

    fn byte_count(&self) -> usize {
        self.filter.as_ref().map_or(0, Filter::byte_count)
    }

    fn read<'a>(&'a self, cx: &'a Cx, bucket: u64) -> BoxFuture<'a, Result<Vec<LockEntry>>> {
        Box::pin(async move {
            probe!(cx.hooks(), "lock: stored row locks are read");
            let reader = self.pages.reader();
            loop {
                let missing =
                    match self.pages.get(self.trees.version(), &reader.pin(), TREE, &bucket.to_be_bytes())? {
                        TreeGet::Found { value, .. } => {
                            let (entries, []) = value.as_chunks() else {
                                return Err(Error::corrupt("stored row locks are damaged"));
                            };
                            return Ok(entries.iter().map(decode).collect());
                        }
                        TreeGet::Absent => return Ok(Vec::new()),
                        TreeGet::Missing(page) => page,
                    };
                self.pages.load(cx, missing).await?;
            }
        })
    }
}

/// Sorted entries as rows. It stands on a bucket while `value` is not empty.
struct Buckets<'e> {
    rest: &'e [LockEntry],
    bucket_count: u64,
    key: [u8; 8],
    value: Vec<u8>,
}

impl RunCursor for Buckets<'_> {
    fn entry(&self) -> Option<RunEntry<'_>> {
        let entry =
            RunEntry { tree: TREE, key: &self.key, timestamp: Timestamp::ZERO, value: Some(&self.value) };
        (!self.value.is_empty()).then_some(entry)
    }

    fn advance(&mut self) {
        self.value.clear();
        let Some(first) = self.rest.first() else { return };
        let bucket = bucket_of(first.block, self.bucket_count);
        self.key = bucket.to_be_bytes();
        while let [entry, rest @ ..] = self.rest
            && bucket_of(entry.block, self.bucket_count) == bucket
        {
            self.value.extend_from_slice(&encode(*entry).to_le_bytes()[..ENTRY_BYTES]);
            self.rest = rest;
        }
    }
}

impl Txn {
    /// Compacts the row locks if `row_count` of them are many.
    #[inline]
    pub(super) fn consider_compaction(&self, held: &mut HeldLocks, row_count: usize) {
        let table = &self.store.locks;
        if !held.needs_compaction(table, row_count) {
            return;
        }
        // Where nothing can be stored, as on a full disk, further locks fill the shared table, which then refuses more.
        let unstored_bytes = held.compacted().map_or(0, |locks| locks.unstored_bytes());
        if unstored_bytes < 4 * table.compacted_bytes_max() {
            held.compact(table, self.id);
            let is_large =
                held.compacted().is_some_and(|locks| locks.unstored_bytes() >= table.compacted_bytes_max());
            if is_large || buggify!(self.store.hooks, "lock: few rows are stored") {
                self.pressure.has_locks_to_store.store(true, Ordering::Relaxed);
            }
        } else if row_count.is_multiple_of(RETRY_ROW_COUNT) {
            self.pressure.has_locks_to_store.store(true, Ordering::Relaxed);
        }
    }

    /// Moves the compacted locks out of memory. Errors: 58030, the disk's; the locks stay where they are.
    pub(super) async fn store_locks(&self, cx: &Cx) -> Result<()> {
        let old = lock(&self.held).compacted().filter(|locks| locks.unstored_bytes() > 0).cloned();
        let Some(old) = old else { return Ok(()) };
        let filter_bytes_max = self.store.locks.compacted_bytes_max().saturating_sub(old.filter_bytes());
        match old.stored(|entries| self.write_locks(cx, entries, filter_bytes_max)).await {
            Ok(new) => lock(&self.held).replace_compacted(&self.store.locks, &old, new),
            // The transaction may be deleting rows to make room. It tries again as its locks grow.
            Err(error) if error.code() == SqlState::DISK_FULL => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn write_locks(
        &self,
        cx: &Cx,
        entries: Arc<Vec<LockEntry>>,
        filter_bytes_max: usize,
    ) -> Result<Arc<dyn StoredLocks>> {
        debug_assert!(entries.is_sorted(), "buckets are written in key order");
        let footprint = Footprint { bytes: size_of_val(&entries[..]) as u64, ..Footprint::default() };
        self.store.reserve_for_spill(cx, footprint).await?;
        let filter = Some(Filter::with_capacity(entries.len()))
            .filter(|filter| filter.byte_count() <= filter_bytes_max);
        if let Some(filter) = &filter {
            entries.iter().for_each(|entry| filter.insert(filter_hash(entry.block)));
        }
        let bucket_count = entries.len().div_ceil(BUCKET_ENTRY_COUNT) as u64;
        let mut buckets = Buckets { rest: &entries, bucket_count, key: [0; 8], value: Vec::new() };
        buckets.advance();
        let trees = self.store.pages.spill(cx, &mut buckets).await?;
        Ok(Arc::new(SpilledLocks { pages: self.store.pages.clone(), trees, bucket_count, filter }))
    }
}
