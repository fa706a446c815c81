//! Snapshots that outlive many checkpoints keep their own pages, and no others.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

use crate::txn_support::sim::{Sim, TREE, small, started};
use orrery_base::disk::FileId;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, Transaction};
use orrery_store::{Store, StoreOptions, TxnOptions};
use std::sync::Arc;

const OPTIONS: TxnOptions = TxnOptions { isolation: Isolation::RepeatableRead, read_only: false };
const ROW_COUNT: u32 = 1000;

fn write_all(sim: &mut Sim, store: &Arc<Store>, round: u8) {
    let txn = store.begin(OPTIONS).unwrap();
    sim.run(move |cx| async move {
        (0..ROW_COUNT).for_each(|key| txn.put(TREE, &key.to_be_bytes(), &[round; 900]).unwrap());
        txn.spill_writes(&cx).await.unwrap();
        txn.commit(&cx).await.unwrap();
    });
}

#[test]
fn the_file_stays_level_and_each_snapshot_keeps_its_rows() {
    // The first round's leaves are adopted. A snapshot from before that checkpoint reads them in the spilled tree.
    for is_before_checkpoint in [true, false] {
        let (mut sim, store) = started(StoreOptions { spill_bytes_min: 1, history_micros: 0, ..small() });
        let mut snapshots = Vec::new();
        let mut lengths = Vec::new();
        for round in 0..40 {
            write_all(&mut sim, &store, round);
            let before = store.begin(OPTIONS).unwrap();
            sim.checkpoint(&store).unwrap();
            if round == 0 || round == 5 {
                snapshots
                    .push((round, if is_before_checkpoint { before } else { store.begin(OPTIONS).unwrap() }));
            }
            lengths.push(sim.0.disk.files[&FileId::Data].cached.len());
        }
        assert!(lengths[39] <= lengths[12] * 5 / 4, "{lengths:?}");
        for (round, txn) in snapshots {
            let rows = sim.run(move |cx| async move {
                kv::rows_of(&cx, &*txn, TREE, KeyRange::all(), ReadMode::Snapshot).await.unwrap()
            });
            assert_eq!(rows.iter().filter(|(_, value)| *value == [round; 900]).count(), ROW_COUNT as usize);
        }
        sim.check(&store);
    }
}
