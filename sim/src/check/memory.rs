//! Bounded memory (I7): the pool and the memtables stay near their budgets, whatever the workload does.

use orrery_store::{Store, StoreOptions};

/// Pages that any pool may hold, however small its budget.
const POOL_PAGES_MIN: u64 = 64;
/// Bytes of memtable that are not worth a word.
const MEMTABLE_SLACK_BYTES: u64 = 64 << 10;

/// Write sets below this are not counted by the store.
const UNCOUNTED_BYTES: u64 = 64 << 10;

/// Checks a running store. `before_bytes`: what its memtable held when it was opened, which the log decides; `committer_count`: who may
/// have been let in just before the memtable was full; `write_set_bytes`: of the largest transaction, at most.
pub fn check(
    (store, options): (&Store, &StoreOptions),
    before_bytes: u64,
    (committer_count, write_set_bytes): (u64, u64),
) -> Result<(), String> {
    let pool = store.pages().pool_stats();
    let budget = options.pool_budget_bytes.max(POOL_PAGES_MIN * options.page_unit_bytes as u64);
    // The pages loaded last stay, whatever they take.
    let allowed = budget.max(pool.recent_bytes);
    if pool.used_bytes > allowed {
        return Err(format!("the pool holds {} bytes, {allowed} are allowed", pool.used_bytes));
    }
    let budgets = store.memory_budgets();
    let find = |name: &str| budgets.iter().find(|budget| budget.name == name);
    let (Some(memtables), Some(writes)) = (find("memtables"), find("write sets")) else {
        return Err("a budget of memory has no name any more".into());
    };
    // Writers wait from four budgets on. In a memtable a small write takes up to twice what it took before.
    let uncounted = write_set_bytes.min(UNCOUNTED_BYTES);
    let on_their_way = 2 * committer_count * writes.peak.unwrap_or(0).max(uncounted) + MEMTABLE_SLACK_BYTES;
    let allowed = before_bytes.max(4 * options.memtable_budget_bytes) + on_their_way;
    let used = memtables.used.unwrap_or(0);
    if used > allowed {
        return Err(format!("the memtables hold {used} bytes, {allowed} are allowed"));
    }
    Ok(())
}
