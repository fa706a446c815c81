//! Lets a transaction lock any number of rows. Once it has many locks, it takes them out of the shared table and keeps them in sorted
//! [runs](super::run), first in memory and then on the disk. Others search those runs before they ask the shared table.
//!
//! A compacted lock has no queue. Whoever it excludes waits for its owner's *gate*, an ordinary lock that is released when the owner
//! ends or gives compacted locks back, and then asks again. So deadlock detection and timeouts see these waits like any others.
//!
//! - COMPACT1: a run is published, and the count of compactions raised, before its locks leave the shared table.
//! - COMPACT2: a row lock that the shared table grants counts only if the runs were searched after the last compaction before the grant.
//! - COMPACT3: the owner holds a gate for as long as it is published.

use super::private::HeldRow;
use super::run::{self, LockEntry, StoredLocks};
use super::{Attempt, LockId, LockTable, Modes};
use crate::sync::atomic::{AtomicU64, Ordering};
use crate::sync::{Arc, Mutex, lock};
use orrery_base::{Cx, Result, TxnId, injected_bug, probe};

/// The modes of a gate.
pub const GATE_WAITER: u8 = 0;
const GATE_OWNER: u8 = 1;
const SEVERAL_OWNERS: u64 = u64::MAX;

#[derive(Clone)]
enum Entries {
    InMemory(Arc<Vec<LockEntry>>),
    Stored(Arc<dyn StoredLocks>),
}

#[derive(Clone)]
struct Run {
    entries: Entries,
    /// Those of all its entries.
    modes: Modes,
    sequence_min: u32,
    /// Entries from this number on were rolled back.
    sequence_end: u32,
}

impl Run {
    fn new(mut entries: Vec<LockEntry>) -> Run {
        run::normalize(&mut entries);
        entries.shrink_to_fit();
        let sequences = entries.iter().map(|entry| entry.sequence);
        Run {
            modes: entries.iter().fold(0, |modes, entry| modes | 1 << entry.mode),
            sequence_min: sequences.clone().min().unwrap_or(0),
            sequence_end: sequences.max().map_or(0, |last| last + 1),
            entries: Entries::InMemory(Arc::new(entries)),
        }
    }

    fn in_memory(&self) -> Option<&Arc<Vec<LockEntry>>> {
        if let Entries::InMemory(entries) = &self.entries { Some(entries) } else { None }
    }
}

/// The compacted locks of one transaction at one moment.
#[derive(Clone)]
pub struct CompactedLocks {
    pub owner: TxnId,
    pub gate: LockId,
    /// The stored ones come first. Each in memory has less than half the entries of the one before it.
    runs: Vec<Run>,
}

impl CompactedLocks {
    /// The memory of the runs that can still be stored.
    pub fn unstored_bytes(&self) -> usize {
        self.runs.iter().filter_map(Run::in_memory).map(|entries| size_of_val(&entries[..])).sum()
    }

    /// The memory that the stored runs keep.
    pub fn filter_bytes(&self) -> usize {
        self.runs
            .iter()
            .map(|run| if let Entries::Stored(stored) = &run.entries { stored.byte_count() } else { 0 })
            .sum()
    }

    /// Adds a run, into which it merges those in memory for whose number of entries `absorbs` holds.
    fn push(&mut self, mut entries: Vec<LockEntry>, absorbs: fn(usize, usize) -> bool) {
        while let Some(last) =
            self.runs.pop_if(|run| run.in_memory().is_some_and(|old| absorbs(old.len(), entries.len())))
        {
            let old = last.in_memory().into_iter().flat_map(|old| old.iter());
            entries.extend(old.filter(|entry| entry.sequence < last.sequence_end));
        }
        self.runs.push(Run::new(entries));
    }

    /// The same locks with those in memory stored by `store`, which gets them sorted.
    pub async fn stored<F>(&self, store: impl FnOnce(Arc<Vec<LockEntry>>) -> F) -> Result<CompactedLocks>
    where
        F: Future<Output = Result<Arc<dyn StoredLocks>>>,
    {
        let mut new = self.clone();
        new.push(Vec::new(), |_, _| true);
        let last = new.runs.last_mut().expect("a run was just added");
        last.entries =
            Entries::Stored(store(last.in_memory().expect("a new run is in memory").clone()).await?);
        Ok(new)
    }

    /// Exact for the runs in memory. For the others it goes by their filters.
    fn may_exclude(&self, wanted: LockEntry) -> bool {
        self.runs.iter().filter(|run| run.modes & wanted.conflicts() != 0).any(|run| match &run.entries {
            Entries::InMemory(entries) => wanted.is_excluded_by(entries, run.sequence_end),
            Entries::Stored(stored) => stored.bucket_of(wanted.block).is_some(),
        })
    }

    /// Whether another transaction must wait before it locks a row in this mode. Errors: XX001, the disk's.
    pub async fn excludes(&self, cx: &Cx, hash: u64, mode: u8) -> Result<bool> {
        let wanted = LockEntry::of_row(hash, mode, 0);
        for run in self.runs.iter().rev().filter(|run| run.modes & wanted.conflicts() != 0) {
            let is_excluded = match &run.entries {
                Entries::InMemory(entries) => wanted.is_excluded_by(entries, run.sequence_end),
                Entries::Stored(stored) => match stored.bucket_of(wanted.block) {
                    Some(bucket) => wanted.is_excluded_by(&stored.read(cx, bucket).await?, run.sequence_end),
                    None => false,
                },
            };
            if is_excluded {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Lists the locks a few at a time; `None` after the last. Errors: XX001, the disk's.
    pub async fn next_locks(&self, cx: &Cx, cursor: &mut RunPosition) -> Result<Option<Vec<(LockId, u8)>>> {
        const ENTRY_COUNT: usize = 64;
        while let Some(run) = self.runs.get(cursor.run) {
            let entries = match &run.entries {
                Entries::InMemory(entries) => {
                    entries.chunks(ENTRY_COUNT).nth(cursor.part as usize).map(<[_]>::to_vec)
                }
                Entries::Stored(stored) if cursor.part < stored.bucket_count() => {
                    Some(stored.read(cx, cursor.part).await?)
                }
                Entries::Stored(_) => None,
            };
            cursor.part += 1;
            if let Some(entries) = entries {
                let held = entries.into_iter().filter(|entry| entry.sequence < run.sequence_end);
                return Ok(Some(held.flat_map(LockEntry::locks).collect()));
            }
            *cursor = RunPosition { run: cursor.run + 1, part: 0 };
        }
        Ok(None)
    }
}

#[derive(Default)]
pub struct RunPosition {
    run: usize,
    part: u64,
}

/// The compacted locks of all transactions.
#[derive(Default)]
pub(super) struct Compactions {
    published: Mutex<Vec<Arc<CompactedLocks>>>,
    /// 0, the only owner, or [`SEVERAL_OWNERS`]. It spares most requests the mutex.
    owner: AtomicU64,
    count: AtomicU64,
    gate_count: AtomicU64,
}

/// When the runs were searched (COMPACT2).
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SearchedAt(u64);

impl LockTable {
    /// The other transactions whose compacted locks may exclude a request.
    #[inline]
    pub fn search_compacted(
        &self,
        id: LockId,
        txn: TxnId,
        mode: u8,
    ) -> (SearchedAt, Vec<Arc<CompactedLocks>>) {
        let searched_at = SearchedAt(self.compactions.count.load(Ordering::SeqCst));
        let owner = self.compactions.owner.load(Ordering::SeqCst);
        match id {
            LockId::Row(hash) if owner != 0 && owner != txn.0 => {
                (searched_at, self.rivals(txn, LockEntry::of_row(hash, mode, 0)))
            }
            _ => (searched_at, Vec::new()),
        }
    }

    #[cold]
    fn rivals(&self, txn: TxnId, wanted: LockEntry) -> Vec<Arc<CompactedLocks>> {
        let mut others = lock(&self.compactions.published).clone();
        others.retain(|other| other.owner != txn && other.may_exclude(wanted));
        others
    }

    /// Whether a lock that was just granted must be given back and asked for again (COMPACT2).
    #[inline]
    pub fn must_give_back(&self, id: LockId, txn: TxnId, mode: u8, searched_at: SearchedAt) -> bool {
        if !self.is_outdated(id, searched_at) {
            return false;
        }
        let (_, rivals) = self.search_compacted(id, txn, mode);
        !rivals.is_empty()
    }

    /// Whether a compaction has come since a search.
    #[inline]
    pub fn is_outdated(&self, id: LockId, searched_at: SearchedAt) -> bool {
        matches!(id, LockId::Row(_))
            && SearchedAt(self.compactions.count.load(Ordering::SeqCst)) != searched_at
    }

    /// Adds rows to a transaction's compacted locks. They may leave the shared table afterwards (COMPACT1).
    pub(super) fn compact(
        &self,
        txn: TxnId,
        old: Option<&CompactedLocks>,
        rows: &[HeldRow],
    ) -> Arc<CompactedLocks> {
        probe!(self.hooks, "lock: row locks are compacted");
        let mut new = old.cloned().unwrap_or_else(|| CompactedLocks {
            owner: txn,
            gate: self.new_gate(txn),
            runs: Vec::new(),
        });
        if injected_bug!(self.hooks, CompactionForgetsLocks) {
            new.runs.clear();
        }
        new.push(run::entries_of(rows), |old_count, new_count| old_count <= 2 * new_count);
        let new = Arc::new(new);
        self.publish_compacted(txn, Some(&new));
        self.compactions.count.fetch_add(1, Ordering::SeqCst);
        new
    }

    /// Gives back the compacted locks that were taken at `sequence` or later, and returns the others.
    pub(super) fn release_compacted(
        &self,
        old: Arc<CompactedLocks>,
        sequence: u32,
    ) -> Option<Arc<CompactedLocks>> {
        if sequence > 0 && old.runs.iter().all(|run| run.sequence_end <= sequence) {
            return Some(old);
        }
        let kept = old.runs.iter().filter(|run| run.sequence_min < sequence);
        let runs = Vec::from_iter(
            kept.map(|run| Run { sequence_end: run.sequence_end.min(sequence), ..run.clone() }),
        );
        let new = (!runs.is_empty())
            .then(|| Arc::new(CompactedLocks { owner: old.owner, gate: self.new_gate(old.owner), runs }));
        // Those who wake must find what is left, behind its new gate (COMPACT3).
        self.publish_compacted(old.owner, new.as_ref());
        self.reduce(old.gate, old.owner, 0);
        new
    }

    fn new_gate(&self, owner: TxnId) -> LockId {
        let gate = LockId::Gate(self.compactions.gate_count.fetch_add(1, Ordering::Relaxed));
        let attempt = lock(&self.contended).fat(gate).attempt(gate, owner, GATE_OWNER);
        assert_eq!(attempt, Attempt::Granted(0), "nobody knows a new gate");
        gate
    }

    pub(super) fn publish_compacted(&self, txn: TxnId, locks: Option<&Arc<CompactedLocks>>) {
        let mut published = lock(&self.compactions.published);
        published.retain(|other| other.owner != txn);
        published.extend(locks.cloned());
        let owner = match &published[..] {
            [] => 0,
            [only] => only.owner.0,
            _ => SEVERAL_OWNERS,
        };
        self.compactions.owner.store(owner, Ordering::SeqCst);
    }

    pub(super) fn compacted_bytes(&self) -> usize {
        lock(&self.compactions.published)
            .iter()
            .map(|locks| locks.unstored_bytes() + locks.filter_bytes())
            .sum()
    }
}
