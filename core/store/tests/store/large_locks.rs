//! Transactions with more row locks than the lock table holds.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

use crate::txn_support::sim::{Sim, TREE, code, small, started};
use crate::txn_support::{Disk, Driver, each_seed};
use orrery_base::kv::{Isolation, RowLock, Transaction, Wait};
use orrery_base::rng::Rng;
use orrery_base::{Result, SimHooks, SqlState};
use orrery_store::{Store, StoreOptions, Txn, TxnOptions};
use std::ops::Range;
use std::sync::Arc;

const MODES: [RowLock; 4] = [RowLock::KeyShare, RowLock::Share, RowLock::NoKeyUpdate, RowLock::Update];
/// The lock table of [`tight`] holds 65,536.
const MANY: u64 = 200_000;

fn tight() -> StoreOptions {
    StoreOptions { memory_bytes: 8 << 20, ..small() }
}

fn begin(store: &Arc<Store>) -> Arc<Txn> {
    store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false }).unwrap()
}

/// No two of these keys are neighbours, so each takes an entry.
fn key(row: u64) -> [u8; 8] {
    (row * 17).to_be_bytes()
}

/// Returns how many it got.
fn lock_rows(sim: &mut Sim, txn: &Arc<Txn>, rows: Range<u64>, mode: RowLock) -> u64 {
    let txn = txn.clone();
    sim.run(move |cx| async move {
        let mut count = 0;
        for row in rows {
            count += u64::from(txn.lock(&cx, TREE, &key(row), mode, Wait::Skip).await.unwrap());
            txn.spill_writes(&cx).await.unwrap();
        }
        count
    })
}

fn wait_for(sim: &mut Sim, txn: &Arc<Txn>, row: u64) -> usize {
    let txn = txn.clone();
    let task = sim
        .spawn(move |cx| async move { txn.lock(&cx, TREE, &key(row), RowLock::Update, Wait::Block).await });
    settle(sim);
    task
}

fn settle(sim: &mut Sim) {
    (0..1000).for_each(|_| _ = sim.0.step());
}

#[test]
fn only_those_wait_who_want_the_same_rows() {
    let (mut sim, store) = started(tight());
    let [large, first, second] = [(); 3].map(|()| begin(&store));
    assert_eq!(lock_rows(&mut sim, &first, MANY..MANY + 1, RowLock::Update), 1);
    lock_rows(&mut sim, &large, 0..100, RowLock::NoKeyUpdate);
    let savepoint = large.savepoint();
    assert_eq!(lock_rows(&mut sim, &large, 0..MANY + 1, RowLock::NoKeyUpdate), MANY);
    assert_eq!(lock_rows(&mut sim, &first, MANY - 30_000..MANY + 500, RowLock::Update), 500);
    assert_eq!(lock_rows(&mut sim, &first, 1000..1100, RowLock::KeyShare), 100);

    let for_kept = wait_for(&mut sim, &first, 50);
    let for_undone = wait_for(&mut sim, &second, 150);
    assert_eq!(store.stats().lock_wait_count, 2);
    large.rollback_to(savepoint);
    settle(&mut sim);
    assert!(sim.answer::<Result<bool>>(for_undone).unwrap());
    assert!(sim.0.is_running(for_kept));

    let closing_cycle = wait_for(&mut sim, &large, MANY);
    assert_eq!(code(sim.answer::<Result<bool>>(for_kept)), SqlState::DEADLOCK_DETECTED);
    first.rollback();
    settle(&mut sim);
    assert!(sim.answer::<Result<bool>>(closing_cycle).unwrap());
}

#[test]
fn a_prepared_transaction_keeps_them_over_a_crash() {
    let (mut sim, store) = started(tight());
    let large = begin(&store);
    lock_rows(&mut sim, &large, 0..MANY, RowLock::Update);
    sim.run(move |cx| async move { large.prepare(&cx, "large", "owner").await.unwrap() });
    assert_eq!(lock_rows(&mut sim, &begin(&store), 0..100, RowLock::Share), 0);

    let mut sim = sim.crash(0);
    let store = sim.open(tight()).unwrap();
    let [recovering, finishing] = [(); 2].map(|()| store.clone());
    sim.run(move |cx| async move { recovering.recover_prepared(&cx).await.unwrap() });
    assert_eq!(lock_rows(&mut sim, &begin(&store), 0..MANY + 7, RowLock::Share), 7);
    sim.run(
        move |cx| async move { finishing.finish_prepared(&cx, "large", true, |_| Ok(())).await.unwrap() },
    );
    assert_eq!(lock_rows(&mut sim, &begin(&store), 0..100, RowLock::Share), 100);
    sim.check(&store);
}

/// The simulator's hooks compact and store a few locks at a time.
#[test]
fn grants_equal_those_of_a_plain_list() {
    each_seed(100, |seed| {
        let mut sim = Sim(Driver::new(Disk::default(), seed, SimHooks::simulated(seed, 500, None)));
        let store = sim.open(tight()).unwrap();
        sim.run(move |cx| async move {
            let mut rng = Rng::new(seed);
            let txns = [(); 3].map(|()| begin(&store));
            let mut savepoints = txns.each_ref().map(|txn| vec![(txn.savepoint(), 0)]);
            let mut held: [Vec<(u64, usize)>; 3] = Default::default();
            for _ in 0..600 {
                let who = rng.below(3) as usize;
                if rng.chance(1, 6) {
                    savepoints[who].push((txns[who].savepoint(), held[who].len()));
                } else if rng.chance(1, 25) {
                    let place = rng.below(savepoints[who].len() as u64) as usize;
                    let (savepoint, held_count) = savepoints[who][place];
                    savepoints[who].truncate(place + 1);
                    txns[who].rollback_to(savepoint);
                    held[who].truncate(held_count);
                }
                let row = rng.below(70);
                let mode = rng.below(4) as usize;
                let mut others = (0..3).filter(|&other| other != who).flat_map(|other| &held[other]);
                let is_free =
                    !others.any(|&(other_row, other_mode)| other_row == row && other_mode + mode >= 3);
                let is_granted =
                    txns[who].lock(&cx, TREE, &row.to_be_bytes(), MODES[mode], Wait::Skip).await.unwrap();
                assert_eq!(is_granted, is_free);
                held[who].extend(is_granted.then_some((row, mode)));
                txns[who].spill_writes(&cx).await.unwrap();
            }
        });
    });
}
