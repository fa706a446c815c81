//! The memory budget that the operators of one statement share (I7).
//!
//! Invariant BUD1: every byte an operator holds between batches is in a [`Reservation`]; a dropped reservation is given
//! back. The budget is a promise to spill, not a hard wall: an operator that holds little never spills because its
//! neighbours hold much, so the total may pass the budget by a sixteenth an operator, a batch each, and the buffers of
//! temporary files (a sixty-fourth each).
//!
//! Invariant BUD2: what cannot be spilled (a value that grows, the rows of one partition of a window) ends the statement at its limit,
//! never the process.

use super::metrics::Counters;
use orrery_base::gauge::Gauge;
use orrery_base::{Error, Result, SqlState};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// What a statement may hold however small its budget is.
const LIMIT_BYTES_MIN: usize = 16 << 20;
/// Share of the budget below which an operator does not spill.
const UNTOUCHED_SHARE: usize = 16;

/// What a statement with this `work_mem` may hold that cannot spill, in a database with so much memory.
pub fn statement_limit_bytes(budget_bytes: usize, memory_bytes: usize) -> usize {
    memory_bytes.max(budget_bytes.saturating_mul(2)).max(LIMIT_BYTES_MIN)
}

/// A limit on what several statements hold together, whatever their own budgets are. Beyond half of it they spill; what cannot spill
/// ends its statement at all of it.
#[derive(Debug)]
pub struct MemoryQuota {
    limit_bytes: u64,
    held: Arc<Gauge>,
    /// Whose it is, for messages.
    owner: &'static str,
    /// The server's quota, of which a user's is a part.
    parent: Option<Arc<MemoryQuota>>,
}

impl MemoryQuota {
    pub fn new(limit_bytes: u64) -> Self {
        MemoryQuota { limit_bytes, held: Arc::default(), owner: "server", parent: None }
    }

    /// A user's part of a server's quota.
    pub fn part(self: &Arc<Self>, limit_bytes: u64) -> Self {
        MemoryQuota {
            owner: "user",
            parent: Some(self.clone()),
            ..MemoryQuota::new(limit_bytes.min(self.limit_bytes))
        }
    }

    /// This quota, and also that of a database, whose sessions share `held`.
    pub fn in_database(self: &Arc<Self>, limit_bytes: u64, held: Arc<Gauge>) -> Self {
        MemoryQuota { limit_bytes, held, owner: "database", parent: Some(self.clone()) }
    }

    fn least_bytes(&self) -> u64 {
        self.levels().fold(u64::MAX, |least, it| least.min(it.limit_bytes))
    }

    /// The limit, if a user or a database has one.
    pub fn user_limit_bytes(&self) -> Option<usize> {
        self.parent.as_ref().map(|_| usize::try_from(self.least_bytes()).unwrap_or(usize::MAX))
    }

    /// It and those that it is a part of.
    fn levels(&self) -> impl Iterator<Item = &MemoryQuota> {
        std::iter::successors(Some(self), |it| it.parent.as_deref())
    }

    /// The budget of a statement that asks for this one.
    pub fn budget_bytes(&self, wanted_bytes: usize) -> usize {
        (self.least_bytes() / 2).min(wanted_bytes as u64) as usize
    }
}

/// The budget of a statement.
#[derive(Clone, Debug)]
pub struct Memory(Arc<Pool>);

#[derive(Debug)]
struct Pool {
    budget_bytes: usize,
    /// What there is no more than.
    limit_bytes: usize,
    used_bytes: AtomicUsize,
    peak_bytes: AtomicUsize,
    /// Where all statements' are counted together.
    gauge: Option<Arc<Gauge>>,
    quota: Option<Arc<MemoryQuota>>,
}

impl Memory {
    /// So many bytes until operators spill, and so many that what cannot spill may come to; `gauge` counts what is reserved with that of
    /// others.
    pub fn new(
        budget_bytes: usize,
        limit_bytes: usize,
        gauge: Option<Arc<Gauge>>,
        quota: Option<Arc<MemoryQuota>>,
    ) -> Self {
        let limit_bytes = statement_limit_bytes(budget_bytes, limit_bytes);
        let (used_bytes, peak_bytes) = Default::default();
        Memory(Arc::new(Pool { budget_bytes, limit_bytes, used_bytes, peak_bytes, gauge, quota }))
    }

    /// The most that was reserved at once.
    pub fn peak_bytes(&self) -> usize {
        self.0.peak_bytes.load(Ordering::Relaxed)
    }

    /// What is reserved now.
    pub fn used_bytes(&self) -> usize {
        self.0.used_bytes.load(Ordering::Relaxed)
    }

    /// The whole budget.
    pub fn budget_bytes(&self) -> usize {
        self.0.budget_bytes
    }

    /// An empty reservation.
    pub fn reserve(&self, counters: Option<Arc<Counters>>) -> Reservation {
        Reservation { memory: self.clone(), bytes: 0, counters }
    }
}

/// What one operator holds.
#[derive(Debug)]
pub struct Reservation {
    memory: Memory,
    bytes: usize,
    counters: Option<Arc<Counters>>,
}

impl Reservation {
    /// States what the operator holds now. Answers whether it should spill.
    pub fn set(&mut self, bytes: usize) -> bool {
        let used = &self.memory.0.used_bytes;
        if bytes > self.bytes {
            let more = bytes - self.bytes;
            self.memory
                .0
                .peak_bytes
                .fetch_max(used.fetch_add(more, Ordering::Relaxed) + more, Ordering::Relaxed);
        } else {
            used.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        }
        if let Some(gauge) = self.memory.0.gauge.as_ref().filter(|_| bytes != self.bytes) {
            gauge.change(self.bytes as u64, bytes as u64);
        }
        // The statements of a database share a quarter of its memory, unless one has asked for more.
        let shared_bytes = (self.memory.0.limit_bytes / 4).max(self.memory.0.budget_bytes);
        let mut is_crowded = self.memory.0.gauge.as_ref().is_some_and(|all| all.used() > shared_bytes as u64);
        for quota in self.memory.0.quota.iter().flat_map(|it| it.levels()) {
            quota.held.change(self.bytes as u64, bytes as u64);
            is_crowded |= quota.held.used() > quota.limit_bytes / 2;
        }
        self.bytes = bytes;
        if let Some(counters) = &self.counters {
            counters.memory(bytes);
        }
        let budget = self.memory.0.budget_bytes;
        bytes > budget / UNTOUCHED_SHARE && (is_crowded || used.load(Ordering::Relaxed) > budget)
    }

    /// As [`Reservation::set`], for what cannot be spilled. Errors: 53200 beyond the statement's limit.
    pub fn hold(&mut self, bytes: usize) -> Result<bool> {
        let is_over = self.set(bytes);
        let pool = &self.memory.0;
        if is_over && pool.used_bytes.load(Ordering::Relaxed) > pool.limit_bytes {
            let limit = pool.limit_bytes >> 20;
            return Err(Error::new(SqlState::OUT_OF_MEMORY, "out of memory")
                .with_detail(format!("The statement would hold more than {limit} MiB at once."))
                .with_hint("Raise work_mem, or the memory that the database was opened with."));
        }
        if let Some(quota) =
            pool.quota.iter().flat_map(|it| it.levels()).find(|it| is_over && it.held.used() > it.limit_bytes)
        {
            let owner = quota.owner;
            let limit = quota.limit_bytes >> 20;
            return Err(Error::new(SqlState::OUT_OF_MEMORY, "out of memory").with_detail(format!(
                "The statements of this {owner} would hold more than {limit} MiB at once."
            )));
        }
        Ok(is_over)
    }

    /// What it holds.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spills_over_the_budget_and_gives_back() {
        let memory = Memory::new(1600, 0, None, None);
        let mut big = memory.reserve(None);
        let mut small = memory.reserve(None);
        assert!(!big.set(1600));
        assert!(!small.set(100), "a sixteenth is always free");
        assert!(small.set(101));
        assert!(big.set(1500));
        drop(big);
        assert!(!small.set(1600));
        drop(small);
        assert_eq!(memory.used_bytes(), 0);
    }
}
