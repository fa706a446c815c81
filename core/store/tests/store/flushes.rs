//! Random keys wait in flushed runs, so that few checkpoints rewrite their tree. A crash loses none of them.

#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

use std::ops::Range;
use std::sync::Arc;

use orrery_base::hash::hash64;
use orrery_base::kv::{self, KeyRange, ReadMode, Transaction};
use orrery_store::{Store, StoreOptions, TxnOptions};

use crate::txn_support::sim::{Answer, Sim, TREE, started};

fn insert(sim: &mut Sim, store: &Arc<Store>, numbers: Range<u32>) {
    let txn = store.begin(TxnOptions::default()).unwrap();
    for number in numbers {
        txn.put(TREE, &hash64(0, &number.to_le_bytes()).to_be_bytes(), &[7; 200]).unwrap();
    }
    sim.run(move |cx| async move { txn.commit(&cx).await.unwrap() });
}

fn row_count(sim: &mut Sim, store: &Arc<Store>) -> usize {
    let txn = store.begin(TxnOptions::default()).unwrap();
    sim.run(move |cx| async move {
        kv::rows_of(&cx, &*txn, TREE, KeyRange::all(), ReadMode::Snapshot).await.unwrap().len()
    })
}

fn options() -> StoreOptions {
    StoreOptions { memtable_budget_bytes: 128 << 10, ..StoreOptions::default() }
}

/// A store whose last checkpoint rewrote many leaves for few changes.
fn flushing() -> (Sim, Arc<Store>) {
    let (mut sim, store) = started(options());
    for numbers in [0..50_000, 50_000..53_000] {
        insert(&mut sim, &store, numbers);
        sim.checkpoint(&store).unwrap();
    }
    (sim, store)
}

#[test]
fn memtables_are_flushed_until_a_checkpoint_pays() {
    let (mut sim, store) = flushing();
    let checkpoint_count = store.checkpoint_count();
    for first in (53_000..60_000).step_by(100) {
        insert(&mut sim, &store, first..first + 100);
    }
    assert_eq!(store.checkpoint_count(), checkpoint_count);
    assert!(store.stats().layer_count > 3);
    assert_eq!(row_count(&mut sim, &store), 60_000);

    let mut sim = sim.crash(0);
    let store = sim.open(options()).unwrap();
    assert!(store.stats().layer_count > 3, "recovery keeps to the budget too");
    sim.checkpoint(&store).unwrap();
    assert_eq!(row_count(&mut sim, &store), 60_000);
    sim.check(&store);
}

#[test]
fn scans_over_many_versions_of_one_row_start_a_checkpoint() {
    let (mut sim, store) = flushing();
    let checkpoint_count = store.checkpoint_count();
    for version in 0..1000 {
        sim.put(&store, 0, &[version as u8; 1500]).unwrap();
    }
    assert_eq!(store.checkpoint_count(), checkpoint_count);
    for _ in 0..15 {
        let txn = store.begin(TxnOptions::default()).unwrap();
        let rows = sim.run(move |cx| async move {
            kv::rows_of(&cx, &*txn, TREE, KeyRange::prefix(&[0; 8]), ReadMode::Snapshot).await.unwrap()
        });
        assert_eq!(rows.len(), 1);
    }
    let keeper = store.clone();
    sim.0.spawn_background(move |cx| async move { Box::new(keeper.housekeeping(&cx).await) as Answer });
    for _ in 0..100 {
        // Housekeeping runs while a commit waits for the disk.
        sim.put(&store, 1, b"").unwrap();
    }
    assert_eq!(store.checkpoint_count(), checkpoint_count + 1);
}
