//! Range tombstones: what they cost, when they are refused, and their ways through the log. `spill` and `history` hold them against models.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

use crate::txn_support::sim::{Sim, TREE, code, small, started};
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, TableLock, Transaction};
use orrery_base::{SqlState, Timestamp};
use orrery_store::{Restorer, Store, StoreOptions, Tail, Txn, TxnOptions};
use std::ops::{Bound, Range};
use std::sync::Arc;

const ROW_COUNT: u64 = 5000;
const DROPPED_WHOLE: &str = "merge: a leaf under a range tombstone is dropped whole";

fn filled(options: StoreOptions) -> (Sim, Arc<Store>) {
    let (mut sim, store) = started(options);
    let txn = begin(&store);
    for key in 0..ROW_COUNT {
        txn.put(TREE, &key.to_be_bytes(), &vec![1; if key % 500 == 0 { 9000 } else { 100 }]).unwrap();
    }
    commit(&mut sim, txn);
    sim.checkpoint(&store).unwrap();
    (sim, store)
}

fn begin(store: &Arc<Store>) -> Arc<Txn> {
    store.begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: false }).unwrap()
}

fn commit(sim: &mut Sim, txn: Arc<Txn>) -> Timestamp {
    sim.run(move |cx| async move { txn.commit(&cx).await.unwrap() })
}

fn delete(txn: &Txn, keys: Range<u64>) -> bool {
    let [start, end] = [keys.start, keys.end].map(|it| it.to_be_bytes().to_vec());
    txn.try_delete_ranges(
        TREE,
        &[(TREE, KeyRange { start: Bound::Included(start), end: Bound::Excluded(end) })],
    )
    .unwrap()
}

/// Leaves the first row, the last, and a new one between them.
fn delete_most(store: &Arc<Store>) -> Arc<Txn> {
    let txn = begin(store);
    assert!(delete(&txn, 1..ROW_COUNT - 1));
    txn.put(TREE, &70_u64.to_be_bytes(), b"again").unwrap();
    txn
}

const LEFT: [u64; 3] = [0, 70, ROW_COUNT - 1];

fn keys_of(sim: &mut Sim, txn: Arc<Txn>) -> orrery_base::Result<Vec<u64>> {
    let rows = sim.run(move |cx| async move {
        kv::rows_of(&cx, &*txn, TREE, KeyRange::all(), ReadMode::Snapshot).await
    })?;
    Ok(rows.into_iter().map(|it| u64::from_be_bytes(it.0.try_into().unwrap())).collect())
}

fn keys_at(sim: &mut Sim, store: &Arc<Store>, at: Timestamp) -> orrery_base::Result<Vec<u64>> {
    let store = store.clone();
    let txn = sim.run(move |cx| async move { store.begin_at(&cx, at).await })?;
    keys_of(sim, txn)
}

#[test]
fn leaves_are_dropped_whole_unless_the_history_needs_their_rows() {
    for (is_kept, has_old_versions) in [(true, false), (false, false), (false, true)] {
        let (mut sim, store) = filled(small());
        if has_old_versions {
            sim.put(&store, 2000, b"changed").unwrap();
            sim.checkpoint(&store).unwrap();
        }
        store.scrubber().set_tree_retention((!is_kept).then_some((TREE, 0)).into_iter().collect());
        let before = store.published();
        let after = commit(&mut sim, delete_most(&store));
        let same = store.clone();
        let report = sim.run(move |cx| async move { same.checkpoint(&cx).await.unwrap() });
        assert_eq!((report.entry_count, report.leaf_count), (1, 1));
        if is_kept || has_old_versions {
            assert_eq!(keys_at(&mut sim, &store, before).unwrap(), Vec::from_iter(0..ROW_COUNT));
        } else {
            assert!(
                sim.0.hooks.probe_count(DROPPED_WHOLE) > 50 && report.bytes_written < 100_000,
                "{report:?}"
            );
            assert_eq!(code(keys_at(&mut sim, &store, before)), SqlState::SNAPSHOT_TOO_OLD);
        }
        // The next run takes small older ones in.
        sim.put(&store, 0, b"later").unwrap();
        sim.checkpoint(&store).unwrap();
        assert_eq!(keys_at(&mut sim, &store, after).unwrap(), LEFT);
        sim.check(&store);
    }
}

#[test]
fn a_range_that_changed_since_the_snapshot_is_refused_and_not_locked() {
    let changes: [fn(&Txn); 3] = [
        |txn| txn.put(TREE, &15_u64.to_be_bytes(), b"new").unwrap(),
        |txn| txn.delete(TREE, &15_u64.to_be_bytes()).unwrap(),
        |txn| assert!(delete(txn, 19..30)),
    ];
    for change in changes {
        let (mut sim, store) = filled(small());
        let (late, other) = (begin(&store), begin(&store));
        assert!(other.try_lock_table(TREE, TableLock::RowExclusive).unwrap());
        assert!(!delete(&late, 0..10), "another writer has the table");
        change(&other);
        commit(&mut sim, other);
        let savepoint = late.savepoint();
        assert!(!delete(&late, 10..20) && delete(&late, 0..10));
        assert!(!begin(&store).try_lock_table(TREE, TableLock::RowExclusive).unwrap());
        late.rollback_to(savepoint);
        sim.checkpoint(&store).unwrap();
        assert!(!delete(&late, 10..20));
        assert!(begin(&store).try_lock_table(TREE, TableLock::RowExclusive).unwrap());
    }
}

#[test]
fn spilled_leaves_are_adopted_over_an_older_tombstone_but_not_under_a_newer_one() {
    for (history_micros, is_deleted_again) in [(0, false), (0, true), (1 << 30, false), (1 << 30, true)] {
        let (mut sim, store) = filled(StoreOptions { spill_bytes_min: 1, history_micros, ..small() });
        let txn = begin(&store);
        assert!(delete(&txn, 1..u64::MAX));
        (6000_u64..7000).for_each(|key| txn.put(TREE, &key.to_be_bytes(), &[2; 100]).unwrap());
        let same = store.clone();
        let report = sim.run(move |cx| async move {
            txn.spill_writes(&cx).await.unwrap();
            txn.commit(&cx).await.unwrap();
            let txn = begin(&same);
            assert!(!is_deleted_again || delete(&txn, 6500..8000));
            txn.commit(&cx).await.unwrap();
            same.checkpoint(&cx).await.unwrap()
        });
        assert_eq!(report.adopted_leaf_count == 0, is_deleted_again);
        let left = (0..1).chain(6000..if is_deleted_again { 6500 } else { 7000 });
        assert_eq!(keys_of(&mut sim, begin(&store)).unwrap(), Vec::from_iter(left));
        sim.check(&store);
    }
}

#[test]
fn write_skew_over_a_range_is_refused() {
    let (mut sim, store) = filled(small());
    let [one, other] = [5_u64, 500].map(|key| {
        let txn = store.begin(TxnOptions { isolation: Isolation::Serializable, read_only: false }).unwrap();
        txn.get(TREE, &key.to_be_bytes(), ReadMode::Snapshot, &mut |_| {}).unwrap();
        txn
    });
    assert!(delete(&one, 400..600));
    commit(&mut sim, one);
    assert_eq!(code(other.delete(TREE, &5_u64.to_be_bytes())), SqlState::SERIALIZATION_FAILURE);
}

#[test]
fn a_prepared_one_outlives_a_crash() {
    let (mut sim, store) = filled(small());
    let txn = delete_most(&store);
    sim.run(move |cx| async move { txn.prepare(&cx, "a", "").await.unwrap() });
    let mut sim = sim.crash(0);
    let store = sim.open(small()).unwrap();
    assert_eq!(keys_of(&mut sim, begin(&store)).unwrap().len() as u64, ROW_COUNT);
    let same = store.clone();
    sim.run(move |cx| async move {
        same.recover_prepared(&cx).await.unwrap();
        assert!(!begin(&same).try_lock_table(TREE, TableLock::RowExclusive).unwrap());
        same.finish_prepared(&cx, "a", true, |_| Ok(())).await.unwrap();
    });
    assert_eq!(keys_of(&mut sim, begin(&store)).unwrap(), LEFT);
}

#[test]
fn an_archive_replays_it_and_an_index_build_hears_of_it() {
    let (mut sim, store) = filled(StoreOptions { is_archived: true, ..small() });
    let (mut base, watch) = (store.archive_base().unwrap(), store.watch_keys(TREE));
    assert_eq!(watch.take_until(commit(&mut sim, delete_most(&store))), None);
    let blocks = sim.run(move |cx| async move {
        let mut blocks = Vec::new();
        while let Some(block) = base.next(&cx).await.unwrap() {
            blocks.push(block);
        }
        while let Tail::Block(block, after) = store.tail(&cx, base.position).await.unwrap() {
            blocks.push(block);
            base.position = after;
        }
        blocks
    });
    let (mut sim, copy) = started(small());
    let mut restorer = Restorer::new(copy.clone(), Timestamp::MAX);
    sim.run(move |cx| async move {
        for block in blocks {
            restorer.add(&cx, block).await.unwrap();
        }
    });
    assert_eq!(keys_of(&mut sim, begin(&copy)).unwrap(), LEFT);
}
