//! The tail of a plain store's log: what is retained for an archive, and when that is given up.
#![allow(clippy::unwrap_used, reason = "a test")]

use crate::txn_support::sim::{Sim, small, started};
use orrery_store::{Store, StoreOptions, Tail, TailPosition};
use std::sync::Arc;

fn options() -> StoreOptions {
    StoreOptions { is_archived: true, history_micros: 0, ..small() }
}

/// Returns the end of the log, if it continues from the position.
fn follow(sim: &mut Sim, store: &Arc<Store>, mut position: TailPosition) -> Option<TailPosition> {
    let store = store.clone();
    sim.run(move |cx| async move {
        loop {
            match store.tail(&cx, position).await.unwrap() {
                Tail::End => return Some(position),
                Tail::Gone => return None,
                Tail::Block(_, after) => position = after,
            }
        }
    })
}

fn write_and_checkpoint(sim: &mut Sim, store: &Arc<Store>) {
    for key in 0..10 {
        sim.put(store, key, &[7; 4000]).unwrap();
    }
    sim.checkpoint(store).unwrap();
}

#[test]
fn the_log_stays_until_the_archive_has_it() {
    let (mut sim, mut store) = started(options());
    let start = store.archive_base().unwrap().position;
    for round in 0..6 {
        write_and_checkpoint(&mut sim, &store);
        if round % 2 == 0 {
            sim.close(&store).unwrap();
        }
        sim = sim.crash(0);
        store = sim.open(options()).unwrap();
    }
    let end = follow(&mut sim, &store, start).unwrap();
    assert_eq!(end.index, start.index + 60);
    store.retain_log_after(end);
    sim.close(&store).unwrap();
    assert!(sim.0.disk.log_files().is_empty());
    let store = sim.open(options()).unwrap();
    sim.put(&store, 1, b"after a clean close").unwrap();
    assert_eq!(follow(&mut sim, &store, end).map(|it| it.index), Some(end.index + 1));
}

#[test]
fn a_full_disk_costs_the_archive_its_log_and_fails_no_commit() {
    let (mut sim, store) = started(options());
    let start = store.archive_base().unwrap().position;
    (0..4).for_each(|_| write_and_checkpoint(&mut sim, &store));
    let used: usize = sim.0.disk.files.values().map(|it| it.cached.len()).sum();
    sim.0.disk.capacity = Some(used as u64 + 200_000);
    (0..100).for_each(|_| write_and_checkpoint(&mut sim, &store));
    assert_eq!(follow(&mut sim, &store, start), None);
}

#[test]
fn an_old_copy_never_continues_the_archive() {
    let (mut sim, store) = started(options());
    sim.put(&store, 1, b"in both").unwrap();
    let mut other = sim.crash(100);
    sim.put(&store, 1, b"archived").unwrap();
    let (end, copy) = (store.archive_base().unwrap().position, other.open(options()).unwrap());
    for _ in 0..3 {
        assert_eq!(follow(&mut other, &copy, end), None);
        other.put(&copy, 1, b"diverged").unwrap();
    }
}
