//! Closing: what is written then, and crashes in the middle of it.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

use crate::txn_support::Disk;
use crate::txn_support::sim::{Sim, code, map, small, started};
use orrery_base::disk::FileId;
use orrery_base::rng::Rng;
use orrery_base::{Result, SqlState, Timestamp};
use orrery_store::TxnOptions;

#[test]
fn a_closed_database_takes_no_more_and_opens_again() {
    let (mut sim, store) = started(small());
    sim.put(&store, 1, b"one").unwrap();
    sim.close(&store).unwrap();
    assert_eq!(code(store.begin(TxnOptions::default())), SqlState::CANNOT_CONNECT_NOW);
    for round in 0..3u64 {
        let store = sim.open(small()).unwrap();
        assert_eq!(sim.get(&store, 1), Some(b"one".to_vec()));
        if round == 1 {
            sim.put(&store, 2, b"two").unwrap();
            sim = sim.crash(0);
            let store = sim.open(small()).unwrap();
            assert_eq!(sim.get(&store, 2), Some(b"two".to_vec()));
        }
        sim.close(&store).unwrap_or(());
    }
}

/// Both copies of the newest superblock's generation.
fn rot_newest_superblock(disk: &mut Disk) {
    let data = disk.files.get_mut(&FileId::Data).unwrap();
    let sequence = |at: usize| u64::from_le_bytes(data.durable[at + 32..at + 40].try_into().unwrap());
    let generations = [[0, 524_288], [8_192, 532_480]].into_iter();
    let places = generations.max_by_key(|places| places.map(sequence).into_iter().max());
    for at in places.unwrap() {
        data.durable[at + 100] ^= 1;
        data.cached[at + 100] ^= 1;
    }
}

/// The last checkpoint's superblock says that no log is needed; the power may fail before the other generation says so, and
/// logs may be back. Whatever is written afterwards must not meet them, and either generation must do.
#[test]
fn a_crash_anywhere_in_a_close_loses_nothing() {
    let (mut step_count, mut is_closed) = (0, false);
    while !is_closed {
        step_count += 1;
        let (mut sim, store) = started(small());
        sim.put(&store, 1, b"one").unwrap();
        sim.checkpoint(&store).unwrap();
        for key in 2..30 {
            sim.put(&store, key, &[7; 200]).unwrap();
        }
        let closing = store.clone();
        sim.spawn(move |cx| async move { closing.close(&cx).await.unwrap() });
        is_closed = sim.0.run_steps(step_count);
        for percent in [0, 50, 100] {
            let mut sim = sim.crash(percent);
            let store = sim.open(small()).unwrap();
            assert_eq!(sim.get(&store, 29), Some(vec![7; 200]), "step {step_count}, {percent} %");
            // Closed without a write, so what the crash left of the older generation counts.
            sim.close(&store).unwrap();
            let mut rotten = sim.crash(percent);
            rot_newest_superblock(&mut rotten.0.disk);
            let store = rotten.open(small()).unwrap();
            assert_eq!(rotten.get(&store, 29), Some(vec![7; 200]), "the older one, step {step_count}");

            let store = sim.open(small()).unwrap();
            sim.put(&store, 1, b"uno").unwrap();
            for key in 30..60 {
                sim.put(&store, key, &[8; 200]).unwrap();
            }
            let mut sim = sim.crash(percent);
            let store = sim.open(small()).unwrap();
            let found = [1, 29, 59].map(|key| sim.get(&store, key));
            assert_eq!(found, [Some(b"uno".to_vec()), Some(vec![7; 200]), Some(vec![8; 200])]);
            sim.check(&store);
        }
    }
    assert!(step_count > 10, "{step_count} steps");
}

/// A closed database's newest superblock has one copy: the next checkpoint must not write there (CKPT2).
#[test]
fn a_crash_in_a_checkpoint_of_a_closed_database_leaves_a_superblock() {
    let (mut sim, store) = started(small());
    sim.put(&store, 1, b"one").unwrap();
    sim.close(&store).unwrap();
    let (closed, mut is_done, mut step_count) = (sim.crash(0).0.disk, false, 0);
    while !is_done {
        step_count += 1;
        let mut sim = Sim::new(closed.clone(), 3);
        let store = sim.open(small()).unwrap();
        sim.spawn(move |cx| async move { store.checkpoint(&cx).await.map(drop) });
        is_done = sim.0.run_steps(step_count);
        for seed in 0..20 {
            let left = sim.0.disk.crash(&mut Rng::new(seed), 50);
            let mut sim = Sim::new(left, seed);
            let store = sim.open(small()).unwrap();
            assert_eq!(sim.get(&store, 1), Some(b"one".to_vec()), "step {step_count}, seed {seed}");
        }
    }
}

/// The first commit of an opening makes a log and a superblock that names it; a large one writes chunks before it is sequenced. The
/// close must leave neither after its own.
#[test]
fn a_close_beside_a_commit_leaves_one_whole_file() {
    for (len, seed) in [3, 2 << 20].into_iter().flat_map(|len| (0..4).map(move |seed| (len, seed))) {
        let (mut step_count, mut is_committed) = (0, false);
        while !is_committed {
            step_count += 1;
            let mut sim = Sim::new(Disk::default(), seed);
            let store = sim.open(small()).unwrap();
            let writer = store.clone();
            let commit =
                sim.spawn(move |cx| async move { writer.put_one(&cx, map(), &1, &vec![7; len]).await });
            is_committed = sim.0.run_steps(step_count);
            sim.close(&store).unwrap();
            sim.0.run();
            let (answer, at) =
                (sim.answer::<Result<Timestamp>>(commit), format!("{len} bytes, step {step_count}"));
            assert!(sim.0.disk.log_files().is_empty(), "{at}");
            let store = sim.open(small()).unwrap_or_else(|error| panic!("{at}: {error}"));
            assert_eq!(sim.get(&store, 1).is_some(), answer.is_ok(), "{at}");
        }
    }
}

/// The first commit may be dropped while it writes the superblock that names the log. The close may fail then, but must keep that log.
#[test]
fn a_close_after_a_dropped_first_commit_leaves_a_file_that_opens() {
    for step_count in 1.. {
        let (mut sim, store) = started(small());
        sim.put(&store, 0, b"old").unwrap();
        sim.close(&store).unwrap();
        let store = sim.open(small()).unwrap();
        let writer = store.clone();
        let commit = sim.spawn(move |cx| async move { writer.put_one(&cx, map(), &1, &vec![7]).await });
        if sim.0.run_steps(step_count) {
            break;
        }
        sim.0.drop_task(commit);
        drop(sim.close(&store));
        let store = sim.open(small()).unwrap_or_else(|error| panic!("step {step_count}: {error}"));
        assert_eq!(sim.get(&store, 0), Some(b"old".to_vec()));
    }
}

/// The engine drops its background work when the store's housekeeping ends.
#[test]
fn a_close_succeeds_beside_a_commit_of_the_background_task() {
    for step_count in 1..100 {
        let (mut sim, store) = started(small());
        sim.close(&store).unwrap();
        let store = sim.open(small()).unwrap();
        let writer = store.clone();
        sim.spawn(move |cx| async move {
            let (value, mut is_done, mut housekeeping) = (vec![7], false, writer.housekeeping(&cx));
            let mut commit = Box::pin(writer.put_one(&cx, map(), &1, &value));
            std::future::poll_fn(|context| {
                let end = housekeeping.as_mut().poll(context);
                is_done = is_done || end.is_ready() || commit.as_mut().poll(context).is_ready();
                end
            })
            .await
        });
        (0..step_count).for_each(|_| _ = sim.0.step());
        let reopened = sim.close(&store).and_then(|()| sim.open(small()));
        assert_eq!(reopened.err().map(|it| it.to_string()), None, "step {step_count}");
    }
}
