//! The data file gets shorter while it is open: what is left of large trees moves to its front, and everything stays readable,
//! also after a crash at any time.
#![allow(clippy::unwrap_used, reason = "a test")]

use crate::pages_disk::{MemDisk, VecRun};
use orrery_base::rng::Rng;
use orrery_store::pages::PageStore;
use std::collections::BTreeMap;
use std::sync::Arc;

const ROWS: u64 = 30_000;
/// Every so many rows one is long.
const LONG_EVERY: u64 = 100;

type Changes = BTreeMap<(u32, Vec<u8>), Option<Vec<u8>>>;

fn value(number: u64) -> Vec<u8> {
    let len = if number.is_multiple_of(LONG_EVERY) { 20_000 + number as usize } else { 150 };
    vec![number as u8; len]
}

fn row(number: u64) -> (u32, Vec<u8>) {
    (1000 + (number % 3) as u32, number.to_be_bytes().to_vec())
}

fn merge(disk: &mut MemDisk, store: &Arc<PageStore>, changes: &Changes, round: u64) {
    disk.checkpoint(store, VecRun::from_map(changes, round), &[]).unwrap();
    let sharer = store.clone();
    disk.run(|cx| async move { sharer.shrink(&cx, 0).await }).unwrap();
}

fn check(disk: &mut MemDisk, store: &Arc<PageStore>, left: impl Fn(u64) -> bool) {
    let sharer = store.clone();
    let findings = disk.run(|cx| async move {
        let mut findings = Vec::new();
        sharer.check(&cx, &mut |finding| findings.push(finding)).await.unwrap();
        findings
    });
    assert!(findings.is_empty(), "{findings:#?}");
    let version = store.current();
    for number in (0..ROWS).step_by(50) {
        let (tree, key) = row(number);
        let found = disk.get(store, &version, tree, &key).map(|(value, _)| value);
        assert_eq!(found, left(number).then(|| value(number)), "row {number}");
    }
}

/// Loads, deletes the rows that do not stay, and answers the file's bytes before and some checkpoints later.
fn shrink(disk: &mut MemDisk, stays: impl Fn(u64) -> bool) -> (usize, usize) {
    let store = disk.create();
    let mut changes = Changes::new();
    for from in (0..ROWS).step_by(5000) {
        let rows = (from..from + 5000).map(|number| (row(number), Some(value(number))));
        merge(disk, &store, &rows.collect(), 1 + from);
    }
    let before = disk.data.len();
    changes.extend((0..ROWS).filter(|it| !stays(*it)).map(|number| (row(number), None)));
    merge(disk, &store, &changes, ROWS);
    for round in 1..16u64 {
        let small = Changes::from([((1003, round.to_be_bytes().to_vec()), Some(vec![0; 50]))]);
        merge(disk, &store, &small, ROWS + round);
    }
    check(disk, &store, &stays);
    let (store, _) = disk.open().unwrap();
    check(disk, &store, stays);
    (before, disk.data.len())
}

#[test]
fn the_tail_goes_wherever_the_rest_is() {
    for (what, stays) in [
        ("the first", (|number| number < ROWS / 3) as fn(u64) -> bool),
        ("the last", |number| number >= ROWS / 3 * 2),
        ("stretches", |number| number / 1000 % 3 == 1),
    ] {
        let (before, after) = shrink(&mut MemDisk::new(), stays);
        assert!(after * 5 < before * 3, "{what} third stays: {before} bytes before, {after} after");
    }
}

#[test]
fn on_a_nasty_disk() {
    shrink(&mut MemDisk::nasty(5), |number| number >= ROWS / 2);
}

/// A crash at any request while the tail is moved and cut: what was there is there.
#[test]
fn a_crash_meanwhile_loses_nothing() {
    let stays = |number: u64| number >= ROWS / 3 * 2;
    let mut rng = Rng::new(9);
    let mut cuts = 0;
    for attempt in 0..12 {
        let mut disk = MemDisk::new();
        let store = disk.create();
        let rows = (0..ROWS).map(|number| (row(number), Some(value(number))));
        merge(&mut disk, &store, &rows.collect(), 1);
        let gone = (0..ROWS).filter(|it| !stays(*it)).map(|number| (row(number), None));
        merge(&mut disk, &store, &gone.collect(), 2);
        let before = disk.data.len();
        let limit = disk.op_count + 20 + rng.below(160);
        for round in 3..20 {
            let sharer = store.clone();
            let done = disk.run_limited(&orrery_base::SimHooks::quiet(), limit, |cx| async move {
                crate::pages_disk::checkpoint(&cx, &sharer, VecRun::default(), &[]).await.unwrap();
                sharer.shrink(&cx, 0).await.unwrap();
            });
            if done.is_none() || round == 19 {
                break;
            }
        }
        cuts += u64::from(disk.data.len() < before);
        disk.crash(&mut rng);
        let (store, _) = disk.open().unwrap();
        check(&mut disk, &store, stays);
        assert!(attempt < 11 || cuts > 0, "no attempt got as far as the cut");
    }
}
