//! Values in parts, against a model: written bit by bit, replaced, removed, given up halfway, read in old snapshots, and found whole or not
//! at all after a crash. No part outlives its value.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

use crate::txn_support::{Disk, Driver, each_seed};
use orrery_base::kv::{Flow, Isolation, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::rng::Rng;
use orrery_base::{Cx, Result, SimHooks, SqlState, TreeId};
use orrery_store::kv::long::LongMap;
use orrery_store::{Store, StoreOptions, Txn, TxnOptions};
use std::collections::BTreeMap;
use std::sync::Arc;

const MAP: LongMap = LongMap { values: TreeId(1000), parts: TreeId(1001), part_bytes: 100 };

type Values = BTreeMap<Vec<u8>, Vec<u8>>;

/// What a transaction does, one after the other.
#[derive(Clone)]
enum Step {
    /// Writes a value in pieces of this size.
    Put(Vec<u8>, Vec<u8>, usize),
    Delete(Vec<u8>),
    /// Begins to write a value, and does not finish.
    GiveUp(Vec<u8>, Vec<u8>),
}

struct Count(usize);

impl RowSink for Count {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.0 += rows.len();
        Ok(Flow::More)
    }
}

fn begin(store: &Arc<Store>) -> Arc<Txn> {
    store.begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: false }).unwrap()
}

async fn run(cx: &Cx, store: &Arc<Store>, steps: Vec<Step>) {
    let txn = begin(store);
    for step in steps {
        match step {
            Step::Put(key, value, piece) => {
                let mut writer = MAP.write(cx, &txn, &key).await.unwrap();
                for piece in value.chunks(piece) {
                    writer.write(cx, piece).await.unwrap();
                }
                assert_eq!(writer.finish(cx).await.unwrap(), value.len() as u64);
                assert_eq!(MAP.get(cx, &txn, &key).await.unwrap(), Some(value), "own writes are seen");
            }
            Step::Delete(key) => drop(MAP.delete(cx, &txn, &key).await.unwrap()),
            Step::GiveUp(key, value) => {
                let before = MAP.get(cx, &txn, &key).await.unwrap();
                let mut writer = MAP.write(cx, &txn, &key).await.unwrap();
                writer.write(cx, &value).await.unwrap();
                drop(writer);
                assert!(
                    MAP.get(cx, &txn, &key).await.unwrap() == before,
                    "what was given up changes nothing"
                );
            }
        }
    }
    txn.commit(cx).await.unwrap();
}

/// Everything there is; and there are just the parts that belong to it.
async fn read(cx: &Cx, txn: &Arc<Txn>, keys: &[Vec<u8>]) -> Values {
    let (mut found, mut part_count) = (Values::new(), 0);
    for key in keys {
        if let Some(value) = MAP.get(cx, txn, key).await.unwrap() {
            let is_whole = value.len() <= MAP.part_bytes && !value.starts_with(&[0xf3, 0x1d]);
            part_count += if is_whole { 0 } else { value.len().div_ceil(MAP.part_bytes) };
            found.insert(key.clone(), value);
        }
    }
    let mut count = Count(0);
    let mut scan = txn.scan(MAP.parts, KeyRange::all(), ReadMode::Snapshot, false).unwrap();
    while scan.next_batch(cx, &mut count).await.unwrap() {}
    assert_eq!(count.0, part_count, "parts without a value, or the other way round");
    found
}

enum Answer {
    Opened(Arc<Store>),
    Read(Values),
    Done,
}

fn steps(rng: &mut Rng, keys: &[Vec<u8>], state: &mut Values) -> Vec<Step> {
    let mut step = || {
        let key = rng.pick(keys).clone();
        let len = *rng.pick(&[0, 1, 99, 100, 101, 200, 5000, 40_000]);
        let mut value = vec![0; len];
        rng.fill(&mut value);
        if rng.chance(1, 8) {
            // As a stub begins (LONG1).
            value.splice(0..0, [0xf3, 0x1d, 0x9a, 0x62, 0xc7, 0x05, 0xbe, 0x48, 0x91, 0x7c, 0xe0, 0x2b]);
            value.splice(12..12, [0xd6, 0x3f, 0xa4, 0x58]);
        }
        match rng.below(8) {
            0 | 1 => {
                state.remove(&key);
                Step::Delete(key)
            }
            2 => Step::GiveUp(key, value),
            _ => {
                state.insert(key.clone(), value.clone());
                Step::Put(key, value, 1 + rng.below(3000) as usize)
            }
        }
    };
    (0..4).map(|_| step()).collect()
}

#[test]
fn values_in_parts() {
    each_seed(30, |seed| {
        let mut rng = Rng::new(seed);
        let options = StoreOptions {
            pool_budget_bytes: 256 << 10,
            memory_bytes: 64 << 20,
            memtable_budget_bytes: 64 << 10,
            spill_bytes_min: *rng.pick(&[0, 4 << 10]),
            log_segment_first_bytes: 64 << 10,
            log_segment_max_bytes: 256 << 10,
            ..StoreOptions::default()
        };
        let keys: Vec<Vec<u8>> =
            [&b"a"[..], b"a\0\0\0\0", b"a\0\0\0\x01", b"b", b""].map(<[u8]>::to_vec).into();
        let mut driver: Driver<Answer> = Driver::new(Disk::default(), seed, Arc::new(SimHooks::default()));
        let open = |driver: &mut Driver<Answer>| {
            let options = options.clone();
            let opened =
                driver.block_on(|cx| async move { Answer::Opened(Store::open(&cx, options).await.unwrap()) });
            let Answer::Opened(store) = opened else { panic!("it was opened") };
            store
        };
        let mut store = open(&mut driver);
        let mut state = Values::new();
        for _ in 0..30 {
            let before = state.clone();
            let steps = steps(&mut rng, &keys, &mut state);
            let (own, asked) = (store.clone(), keys.clone());
            let crashes = rng.chance(1, 5);
            let task = driver.spawn(move |cx| async move {
                run(&cx, &own, steps).await;
                Answer::Done
            });
            if crashes {
                driver.run_steps(rng.below(60));
            } else {
                driver.run();
            }
            let is_done = driver.answer(task).is_some();
            if crashes {
                let disk = driver.disk.crash(&mut rng, 50);
                driver = Driver::new(disk, rng.below(u64::MAX), Arc::new(SimHooks::default()));
                store = open(&mut driver);
            } else if rng.chance(1, 3) {
                let store = store.clone();
                driver.block_on(|cx| async move {
                    store.checkpoint(&cx).await.unwrap();
                    Answer::Done
                });
            }
            let own = store.clone();
            let found = driver.block_on(|cx| async move {
                let txn = begin(&own);
                Answer::Read(read(&cx, &txn, &asked).await)
            });
            let Answer::Read(found) = found else { panic!("it was read") };
            assert!(
                found == state || (!is_done && found == before),
                "seed {seed}: all of a commit or nothing"
            );
            state = found;
        }
    });
}

#[test]
fn a_key_without_space_for_a_parts_number() {
    let mut driver: Driver<Answer> = Driver::new(Disk::default(), 1, Arc::new(SimHooks::default()));
    driver.block_on(|cx| async move {
        let store = Store::open(&cx, StoreOptions::default()).await.unwrap();
        let txn = begin(&store);
        let key = vec![1; 2048];
        MAP.put(&cx, &txn, &key, b"short").await.unwrap();
        let refused = MAP.put(&cx, &txn, &key, &[7; 101]).await.unwrap_err();
        assert_eq!(refused.code(), SqlState::PROGRAM_LIMIT_EXCEEDED);
        assert_eq!(MAP.get(&cx, &txn, &key).await.unwrap().as_deref(), Some(&b"short"[..]));
        Answer::Done
    });
}
