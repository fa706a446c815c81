//! Bulk loads whose leaves a checkpoint takes as they are, against a model: loads into an empty tree, after what is there and into gaps, with long
//! values, rollbacks and changes before the checkpoint; older snapshots, time travel, crashes, and the file's space.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

use crate::txn_support::{Disk, Driver, each_seed};
use orrery_base::kv::{Flow, Isolation, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::rng::Rng;
use orrery_base::{Cx, Result, SimHooks, SqlState, Timestamp, TreeId};
use orrery_store::{Store, StoreOptions, Txn, TxnOptions};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const TREE: TreeId = TreeId(1000);
/// Loads go into places of their own.
const PLACE_COUNT: u64 = 12;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

struct Collect(Rows);

impl RowSink for Collect {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            let mut key = Vec::new();
            row.key_into(&mut key);
            assert!(self.0.insert(key, row.value.to_vec()).is_none(), "each key comes once");
        }
        Ok(Flow::More)
    }
}

async fn rows(cx: &Cx, txn: &Txn) -> Rows {
    let mut sink = Collect(Rows::new());
    let mut scan = txn.scan(TREE, KeyRange::all(), ReadMode::Snapshot, false).unwrap();
    while scan.next_batch(cx, &mut sink).await.unwrap() {}
    sink.0
}

fn begin(store: &Arc<Store>) -> Arc<Txn> {
    let options = TxnOptions { isolation: Isolation::RepeatableRead, read_only: false };
    store.begin(options).unwrap()
}

async fn compare(cx: &Cx, txn: &Txn, expected: &Rows, what: &str) {
    let found = rows(cx, txn).await;
    assert!(found == *expected, "{what}: {} rows, {} expected", found.len(), expected.len());
}

fn key_of(place: u64, number: u64) -> Vec<u8> {
    [&b"a place "[..], &(place as u32).to_be_bytes(), &number.to_be_bytes()].concat()
}

/// Loads a place in key order, the way COPY does.
async fn load(cx: &Cx, store: &Arc<Store>, state: &mut Rows, place: u64, rng: &mut Rng) -> Timestamp {
    let txn = begin(store);
    let count = *rng.pick(&[1, 30, 400, 2000]);
    let (has_long, is_undone) = (rng.chance(1, 4), rng.chance(1, 4));
    for number in 0..count {
        let long = has_long && rng.chance(1, 50);
        let value = vec![number as u8; if long { 10_000 } else { rng.below(60) as usize }];
        txn.put(TREE, &key_of(place, number), &value).unwrap();
        state.insert(key_of(place, number), value);
        if txn.needs_spill() {
            txn.spill_writes(cx).await.unwrap();
        }
        if is_undone && number == count / 2 {
            let savepoint = txn.savepoint();
            for number in number + 1..number + 200 {
                txn.put(TREE, &key_of(place, number), b"undone").unwrap();
                if txn.needs_spill() {
                    txn.spill_writes(cx).await.unwrap();
                }
            }
            txn.rollback_to(savepoint);
        }
    }
    txn.commit(cx).await.unwrap()
}

async fn change_some(cx: &Cx, store: &Arc<Store>, state: &mut Rows, rng: &mut Rng) -> Timestamp {
    let txn = begin(store);
    let keys: Vec<Vec<u8>> = state.keys().cloned().collect();
    for _ in 0..1 + rng.below(5) {
        let Some(key) = keys.get(rng.below(keys.len().max(1) as u64) as usize) else { break };
        if rng.chance(1, 2) {
            txn.delete(TREE, key).unwrap();
            state.remove(key);
        } else {
            txn.put(TREE, key, b"changed").unwrap();
            state.insert(key.clone(), b"changed".to_vec());
        }
    }
    txn.put(TREE, b"a first key", b"").unwrap();
    state.insert(b"a first key".to_vec(), Vec::new());
    txn.commit(cx).await.unwrap()
}

enum Outcome {
    Store(Arc<Store>),
    Done(Rows, u64),
}

async fn loads(cx: Cx, store: Arc<Store>, mut state: Rows, mut rng: Rng) -> Outcome {
    let (mut past, mut adopted_count) = (Vec::new(), 0);
    for _ in 0..8 {
        let older = (begin(&store), state.clone());
        let before = state.clone();
        let place = rng.below(PLACE_COUNT);
        let at = match state.contains_key(&key_of(place, 0)) {
            false => load(&cx, &store, &mut state, place, &mut rng).await,
            true => change_some(&cx, &store, &mut state, &mut rng).await,
        };
        past.extend([(Timestamp(at.0 - 1), before), (at, state.clone())]);
        if rng.chance(1, 4) {
            let at = change_some(&cx, &store, &mut state, &mut rng).await;
            past.push((at, state.clone()));
        }
        if rng.chance(1, 2) {
            adopted_count += store.checkpoint(&cx).await.unwrap().adopted_leaf_count;
        }
        compare(&cx, &older.0, &older.1, "an older snapshot").await;
        compare(&cx, &begin(&store), &state, "now").await;
        let (at, then) = rng.pick(&past);
        // A checkpoint in parts drops the history.
        match store.begin_at(&cx, *at).await {
            Ok(txn) => compare(&cx, &txn, then, "time travel").await,
            Err(error) => assert_eq!(error.code(), SqlState::SNAPSHOT_TOO_OLD),
        }
    }
    let mut findings = Vec::new();
    store.check(&cx, &mut |finding| findings.push(finding)).await.unwrap();
    assert_eq!(findings, []);
    Outcome::Done(state, adopted_count)
}

fn open(driver: &mut Driver<Outcome>, options: StoreOptions) -> Arc<Store> {
    let opened =
        driver.block_on(move |cx| async move { Outcome::Store(Store::open(&cx, options).await.unwrap()) });
    let Outcome::Store(store) = opened else { panic!("a store") };
    store
}

#[test]
fn leaves_of_loads_are_taken_as_they_are() {
    let adopted_count = AtomicU64::new(0);
    each_seed(12, |seed| {
        let mut rng = Rng::fork(seed, "adopt");
        let options = StoreOptions {
            pool_budget_bytes: 1 << 19,
            memory_bytes: 64 << 20,
            memtable_budget_bytes: 1 << 17,
            spill_bytes_min: *rng.pick(&[2000, 20_000]),
            spill_piece_count_max: *rng.pick(&[0, 3, 1000]),
            ..StoreOptions::default()
        };
        let (mut disk, mut state) = (Disk::default(), Rows::new());
        for round in 0..3 {
            let hooks = SimHooks::simulated(seed * 10 + round, 10, None);
            let mut driver = Driver::new(disk, seed * 31 + round, hooks);
            let store = open(&mut driver, options.clone());
            let (it, then, fork) = (store.clone(), state.clone(), Rng::new(rng.next_u64()));
            let Outcome::Done(after, count) = driver.block_on(move |cx| loads(cx, it, then, fork)) else {
                panic!("loads")
            };
            adopted_count.fetch_add(count, Ordering::Relaxed);
            state = after;
            disk = driver.disk.crash(&mut rng, 50);
        }
        let mut driver = Driver::new(disk, seed, SimHooks::quiet());
        let store = open(&mut driver, options);
        driver.block_on(move |cx| async move {
            compare(&cx, &begin(&store), &state, "after the crash").await;
            Outcome::Done(state, 0)
        });
    });
    let adopted_count = adopted_count.into_inner();
    assert!(adopted_count > 300, "{adopted_count} leaves");
}

/// A load of many times its memory: the checkpoint writes next to nothing.
#[test]
fn a_sorted_load_writes_its_leaves_once() {
    let options = StoreOptions {
        memory_bytes: 64 << 20,
        spill_bytes_min: 200_000,
        log_segment_max_bytes: 1 << 20,
        ..StoreOptions::default()
    };
    let mut driver = Driver::new(Disk::default(), 1, SimHooks::quiet());
    let store = open(&mut driver, options);
    driver.block_on(move |cx| async move {
        let txn = begin(&store);
        for number in 0..20_000_u64 {
            txn.put(TREE, &number.to_be_bytes(), &[7; 100]).unwrap();
            if txn.needs_spill() {
                txn.spill_writes(&cx).await.unwrap();
            }
        }
        txn.commit(&cx).await.unwrap();
        let report = store.checkpoint(&cx).await.unwrap();
        assert_eq!((report.leaf_count, report.entry_count), (0, 20_000));
        assert!(report.adopted_leaf_count > 250, "{report:?}");
        assert!(report.bytes_written < 200_000, "{report:?}");
        assert_eq!(rows(&cx, &begin(&store)).await.len(), 20_000);
        Outcome::Done(Rows::new(), 0)
    });
}
