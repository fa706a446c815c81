//! One memory budget for all databases and shards: the buffer pool and the memtables that one database alone would get are divided among them, by
//! what each needs. An option or an ALTER SYSTEM that names a size holds for its database, outside this.

use super::Databases;
use orrery_store::{Store, StoreStats};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Between two divisions.
const PAUSE: Duration = Duration::from_millis(250);

/// The name of a store's database, and its volume there.
type Name = (String, u64);
/// Each store's counters at the last division.
type Seen = BTreeMap<Name, StoreStats>;

/// The counters are read once a round, because that takes many locks.
struct Sample {
    name: Name,
    store: Arc<Store>,
    stats: StoreStats,
}

impl Sample {
    fn database(&self) -> &str {
        let (database, _) = &self.name;
        database
    }
}

impl Databases {
    /// Divides the budgets that the words of `options` do not set, again and again.
    pub(crate) async fn divide_memory(&self, options: &str) {
        let is_set = |name| options.split_whitespace().any(|word| word.starts_with(name));
        let mut seen = Seen::new();
        loop {
            let mut all = self.sample_stores();
            // With a size for each database, that is divided only between the database and its shards.
            let share_budget =
                |left: &Sample, right: &Sample| !is_set("memory=") || left.database() == right.database();
            for sharers in
                all.chunk_by_mut(share_budget).filter(|sharers| sharers.len() > 1 || !is_set("memory="))
            {
                if !is_set("pool=") {
                    self.divide_pool(sharers, &seen);
                }
                self.divide_memtables(sharers, &seen);
            }
            seen = all.into_iter().map(|it| (it.name, it.stats)).collect();
            self.platform.sleep(PAUSE).await;
        }
    }

    fn sample_stores(&self) -> Vec<Sample> {
        let mut all = Vec::new();
        for database in self.all() {
            let shards = database.shard_node().into_iter().flat_map(|it| it.stores());
            let stores = shards.chain([(orrery_shard::METADATA, database.engine.store().clone())]);
            all.extend(stores.map(|(volume, store)| Sample {
                name: (database.name.clone(), volume),
                stats: store.stats(),
                store,
            }));
        }
        all
    }

    fn divide_pool(&self, all: &mut [Sample], seen: &Seen) {
        let whole = self.options.for_store(|| 0).pool_budget_bytes;
        let demand = |Sample { name, stats, .. }: &Sample| {
            let (now, then) = (&stats.pool, seen.get(name).map(|it| &it.pool));
            let has_grown =
                then.is_some_and(|it| now.used_bytes > it.used_bytes || now.evicted_count > it.evicted_count);
            if has_grown { u64::MAX } else { now.used_bytes }
        };
        let shares = fair_shares(whole, &Vec::from_iter(all.iter().map(demand)));
        for (Sample { store, stats, .. }, bytes) in all.iter_mut().zip(shares) {
            store.share_pool_budget(bytes);
            // What a smaller budget evicts is no sign of demand.
            if bytes < stats.pool.used_bytes {
                stats.pool = store.stats().pool;
            }
        }
    }

    fn divide_memtables(&self, all: &[Sample], seen: &Seen) {
        let demand = |Sample { name, stats: now, .. }: &Sample| {
            let is_written = seen.get(name).is_some_and(|it| now.commit_count > it.commit_count);
            if is_written { u64::MAX } else { now.memtable_bytes }
        };
        let shares = fair_shares(self.options.memory_bytes / 8, &Vec::from_iter(all.iter().map(demand)));
        all.iter().zip(shares).for_each(|(it, bytes)| it.store.share_memtable_budget(bytes));
    }
}

/// Max-min fair shares of `total`. A quarter of it, and what nobody asks for, is divided equally, so that an idle database can start
/// working before the next division.
fn fair_shares(total: u64, demands: &[u64]) -> Vec<u64> {
    let count = demands.len().max(1) as u64;
    let mut shares = vec![total / 4 / count; demands.len()];
    let mut left = total - shares.iter().sum::<u64>();
    let mut order = Vec::from_iter(0..demands.len());
    order.sort_by_key(|it| demands[*it]);
    for (served_count, place) in order.into_iter().enumerate() {
        let more = demands[place].saturating_sub(shares[place]).min(left / (count - served_count as u64));
        shares[place] += more;
        left -= more;
    }
    shares.iter().map(|it| it + left / count).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_databases_share_what_idle_ones_leave() {
        assert_eq!(fair_shares(1600, &[0, 0, 0, 0]), [400; 4]);
        assert_eq!(fair_shares(1600, &[u64::MAX, 0, 250, 0]), [1150, 100, 250, 100]);
        assert_eq!(fair_shares(1600, &[u64::MAX, 1200, u64::MAX, 0]), [500, 500, 500, 100]);
        assert_eq!(fair_shares(1600, &[]), [0; 0]);
    }
}
