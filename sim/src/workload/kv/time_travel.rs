//! Transactions that read old snapshots (time travel): at one time, or all versions of a period.

use super::{Client, Shared, record_error};
use crate::history::{Key, Outcome, Statement, TxnRecord};
use crate::workload::rows;
use orrery_base::kv::{Isolation, KeyRange, Period, RowVersion, Transaction};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, Timestamp, TreeId};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Times of a period that are looked at, at most.
const TIMESTAMP_COUNT_MAX: usize = 8;

/// Reads at a time between the epoch's beginning and now.
pub(super) async fn run(cx: Cx, shared: Arc<Shared>, session: u64, number: u64, mut rng: Rng) {
    let from = lock(&shared.log).history.began_at;
    let to = Timestamp::from_micros(cx.now()).max(from);
    let at = Timestamp(rng.range(from.0..to.0 + 1));
    let txn = match shared.store.begin_at(&cx, at).await {
        Ok(txn) => txn,
        Err(error) => return record_error(&shared, "begin at a time", &error),
    };
    let mut record = TxnRecord::new(number, session, Isolation::RepeatableRead);
    record.statements.push(Statement { snapshot: at, floor: Timestamp::ZERO });
    let record = lock(&shared.log).history.begin(record);
    let mut client = Client { statement: 1, ..Client::new(cx, shared, txn, number, record, rng) };
    let mix = client.shared.mix.clone();
    for _ in 0..client.rng.range(1..5) {
        lock(&client.shared.log).op_count += 1;
        let tree = rows::draw_tree(&mut client.rng, &mix);
        let key = Key(tree, rows::draw_key(&mut client.rng, tree, &mix));
        let read = match client.rng.below(4) {
            0 | 1 => client.point_read(key).await,
            2 => client.range_read(tree, &mix).await,
            _ => client.read_versions(tree, from, at).await,
        };
        if let Err(error) = read {
            record_error(&client.shared, "time travel read", &error);
            break;
        }
    }
    client.roll_back();
}

impl Client {
    /// Reads all versions of a tree's rows from some time on. What they say of a timestamp counts as a read at it: those at which something
    /// began or ended are noted as such, so a version that is missing, or has wrong ends, is found there.
    async fn read_versions(&mut self, tree: TreeId, earliest: Timestamp, to: Timestamp) -> Result<()> {
        let from = Timestamp(self.rng.range(earliest.0.min(to.0)..to.0 + 1));
        let mut reading = self.txn.versions(tree, KeyRange::all(), Period { from, to })?;
        let mut versions: Vec<RowVersion> = vec![];
        loop {
            let batch = reading.next_batch(&self.cx).await?;
            if batch.is_empty() {
                break;
            }
            versions.extend(batch);
            if self.rng.chance(1, 8) {
                self.cx.yield_now().await;
            }
        }
        if !versions.is_sorted_by_key(|it| (&it.key, it.since)) {
            self.fail(format!("versions of {tree} out of order"));
        }
        let ends = versions.iter().flat_map(|it| [it.since, it.until]);
        let mut instants: BTreeSet<Timestamp> = ends.filter(|at| (from..=to).contains(at)).collect();
        instants.extend([from, to]);
        let instants: Vec<Timestamp> = instants.into_iter().collect();
        let (own, session) = (self.record, lock(&self.shared.log).history.txns[self.record].session);
        for _ in 0..instants.len().min(TIMESTAMP_COUNT_MAX) {
            let at = *self.rng.pick(&instants);
            let is_current = |it: &&RowVersion| it.since <= at && at < it.until;
            let found = versions.iter().filter(is_current).map(|it| (it.key.clone(), it.value.clone()));
            let found = found.collect();
            // As if somebody had read there and then.
            let record_count = lock(&self.shared.log).history.txns.len() as u64;
            let number = record_count << 32 | self.number;
            let mut record = TxnRecord::new(number, session, Isolation::RepeatableRead);
            record.statements.push(Statement { snapshot: at, floor: Timestamp::ZERO });
            record.outcome = Outcome::RolledBack;
            self.record = lock(&self.shared.log).history.begin(record);
            self.record_range(tree, KeyRange::all(), found);
            self.record = own;
        }
        Ok(())
    }
}
