//! The checkpoint metadata: it is in the file as the last checkpoint had it, whole, however it grows and shrinks.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

use crate::txn_support::sim::{small, started};
use orrery_base::TreeId;
use orrery_store::CheckpointMetadata;
use std::sync::{Arc, Mutex};

const TREE: TreeId = TreeId(22);

/// The bytes that are still to be written.
struct Bytes(Mutex<Option<Vec<u8>>>);

impl CheckpointMetadata for Bytes {
    fn tree(&self) -> TreeId {
        TREE
    }
    fn changed_bytes(&self) -> Option<Vec<u8>> {
        self.0.lock().unwrap().clone()
    }
    fn written(&self) {
        *self.0.lock().unwrap() = None;
    }
}

#[test]
fn a_crash_takes_it_back_to_the_last_checkpoint() {
    let (mut sim, mut store) = started(small());
    for (round, len) in (0..).zip([10, 300_000, 1984, 50_000, 0, 7_u32]) {
        let bytes: Vec<u8> = (0..len).map(|at| (at % 251 + round) as u8).collect();
        let checkpoint_metadata = Arc::new(Bytes(Mutex::new(Some(bytes.clone()))));
        store.set_checkpoint_metadata(checkpoint_metadata.clone());
        sim.checkpoint(&store).unwrap();
        assert_eq!(checkpoint_metadata.changed_bytes(), None);
        // A checkpoint for which it has nothing new leaves it as it is.
        sim.put(&store, round.into(), b"row").unwrap();
        sim.checkpoint(&store).unwrap();
        *checkpoint_metadata.0.lock().unwrap() = Some(b"lost".to_vec());
        sim = sim.crash(0);
        store = sim.open(small()).unwrap();
        let reader = store.clone();
        assert!(
            sim.run(|cx| async move { reader.read_checkpoint_metadata(&cx, TREE).await }).unwrap() == bytes,
            "{len}"
        );
        sim.check(&store);
    }
}
