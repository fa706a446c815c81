//! A table that serves as a queue: rows come at one end and go at the other, now and then one is put where all others are
//! gone, and scans in both directions pass over the gaps. Each must see what its snapshot saw and its transaction wrote.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

use crate::txn_support::{Disk, Driver, each_seed};
use orrery_base::kv::{Flow, Isolation, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::rng::Rng;
use orrery_base::sim_hooks::InjectedBug;
use orrery_base::{Cx, Result, SimHooks, TreeId};
use orrery_store::{Store, StoreOptions, Txn, TxnOptions};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

const TREE: TreeId = TreeId(1000);

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// Takes so many rows.
struct First(Vec<(Vec<u8>, Vec<u8>)>, usize);

impl RowSink for First {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            let mut key = Vec::new();
            row.key_into(&mut key);
            self.0.push((key, row.value.to_vec()));
        }
        Ok(if self.0.len() < self.1 { Flow::More } else { Flow::Full })
    }
}

/// Compares a scan from a key on with the rows that it should see.
async fn check(cx: &Cx, txn: &Txn, rows: &Rows, (from, reverse, count): (u32, bool, usize)) {
    let from = from.to_be_bytes().to_vec();
    let range = match reverse {
        true => KeyRange { start: Bound::Unbounded, end: Bound::Included(from) },
        false => KeyRange { start: Bound::Included(from), end: Bound::Unbounded },
    };
    let mut sink = First(Vec::new(), count);
    let mut scan = txn.scan(TREE, range.clone(), ReadMode::Snapshot, reverse).unwrap();
    while scan.next_batch(cx, &mut sink).await.unwrap() && sink.0.len() < count {}
    let expected = rows.range((range.start, range.end)).map(|(key, value)| (key.clone(), value.clone()));
    let mut expected: Vec<_> = expected.collect();
    if reverse {
        expected.reverse();
    }
    if sink.0.len() >= count {
        expected.truncate(sink.0.len());
    }
    assert_eq!(sink.0, expected);
}

/// A transaction's changes: rows after the last one, the first ones away, perhaps one where all are gone.
fn change(txn: &Txn, rows: &mut Rows, next: &mut u32, rng: &mut Rng) {
    let write = |rows: &mut Rows, key: u32, value: Option<u64>| {
        let (key, value) = (key.to_be_bytes().to_vec(), value.map(|it| it.to_be_bytes().to_vec()));
        match value {
            Some(value) => {
                txn.put(TREE, &key, &value).unwrap();
                rows.insert(key, value);
            }
            None => {
                txn.delete(TREE, &key).unwrap();
                rows.remove(&key);
            }
        }
    };
    for _ in 0..rng.below(12) {
        *next += 1;
        write(rows, *next, Some(rng.next_u64()));
    }
    for _ in 0..rng.below(12) {
        let Some(first) = rows.keys().next() else { break };
        let first = u32::from_be_bytes(first[..].try_into().unwrap());
        write(rows, first, None);
    }
    if rng.chance(1, 6) {
        write(rows, rng.below(u64::from(*next) + 1) as u32, Some(rng.next_u64()));
    }
}

#[allow(clippy::disallowed_methods, reason = "which bug to inject is asked of the environment")]
fn injected() -> Option<InjectedBug> {
    let wanted = std::env::var("TXN_INJECTED_BUG").ok()?;
    InjectedBug::ALL.iter().find(|it| it.1 == wanted).map(|it| it.0)
}

fn hooks(seed: u64) {
    let mut rng = Rng::fork(seed, "queue");
    let hooks = SimHooks::simulated(seed, *rng.pick(&[0, 200]), injected());
    let mut driver = Driver::new(Disk::default(), seed, hooks);
    driver.block_on(move |cx| async move {
        let options = StoreOptions {
            history_micros: *rng.pick(&[0, 3_600_000_000]),
            memtable_budget_bytes: 1 << 20,
            memory_bytes: 64 << 20,
            log_segment_first_bytes: 64 << 10,
            ..StoreOptions::default()
        };
        let store = Store::open(&cx, options).await.unwrap();
        let repeatable = TxnOptions { isolation: Isolation::RepeatableRead, ..TxnOptions::default() };
        let (mut rows, mut next) = (Rows::new(), 0);
        let mut snapshots: Vec<(Arc<Txn>, Rows)> = Vec::new();
        for _ in 0..300 {
            let how = |rng: &mut Rng, next: u32| {
                let (reverse, inside) = (rng.chance(1, 3), rng.below(u64::from(next) + 1) as u32);
                let end = if reverse { u32::MAX } else { 0 };
                let from = if rng.chance(1, 2) { end } else { inside };
                (from, reverse, *rng.pick(&[1, 20, usize::MAX]))
            };
            let txn = store.begin(repeatable).unwrap();
            let mut changed = rows.clone();
            change(&txn, &mut changed, &mut next, &mut rng);
            // What it wrote is seen from its next statement on.
            txn.begin_statement().unwrap();
            check(&cx, &txn, &changed, how(&mut rng, next)).await;
            if rng.chance(5, 6) {
                txn.commit(&cx).await.unwrap();
                rows = changed;
            }
            if rng.chance(1, 4) {
                snapshots.push((store.begin(repeatable).unwrap(), rows.clone()));
            }
            if snapshots.len() > 4 {
                snapshots.swap_remove(rng.below(5) as usize);
            }
            for (txn, rows) in &snapshots {
                check(&cx, txn, rows, how(&mut rng, next)).await;
            }
            if rng.chance(1, 60) {
                store.checkpoint(&cx).await.unwrap();
            }
        }
    });
}

/// However many rows are gone, a scan passes over them in one step, not in ever more.
#[test]
fn a_gap_stays_one() {
    let hooks = SimHooks::simulated(0, 0, None);
    let mut driver = Driver::new(Disk::default(), 0, hooks.clone());
    driver.block_on(move |cx| async move {
        let store =
            Store::open(&cx, StoreOptions { in_memory: true, ..StoreOptions::default() }).await.unwrap();
        let mut rows = Rows::new();
        for next in 0..2000u32 {
            let txn = store.begin(TxnOptions::default()).unwrap();
            check(&cx, &txn, &rows, (0, false, 1)).await;
            let (key, value) = (next.to_be_bytes().to_vec(), vec![1]);
            txn.put(TREE, &key, &value).unwrap();
            rows.insert(key, value);
            if next >= 100 {
                let (first, _) = rows.pop_first().unwrap();
                txn.delete(TREE, &first).unwrap();
            }
            txn.commit(&cx).await.unwrap();
        }
        let passed = hooks.probe_count("scan: a gap was passed over");
        assert!((1000..=2000).contains(&passed), "{passed} gaps in 2000 scans");
    });
}

#[test]
fn scans_pass_over_gaps_and_over_nothing_else() {
    each_seed(60, hooks);
}
