//! The core's own files, compiled a second time: what they name as `crate::…` is what this package has there. Nothing of them is copied.
#![allow(dead_code, missing_docs, unused_imports, reason = "the models use a part of them")]

#[path = "../../../core/store/src/commit/async_mutex.rs"]
pub mod async_mutex;
#[path = "../../../core/store/src/pages/epoch.rs"]
pub mod epoch;
#[path = "../../../core/store/src/lock/mod.rs"]
pub mod lock;
#[path = "../../../core/base/src/task/mod.rs"]
pub mod task;

/// As far as the locks name it.
pub mod store {
    use super::lock::LockTable;
    use crate::sync::atomic::AtomicU64;

    pub struct Store {
        pub next_txn_id: AtomicU64,
        pub locks: LockTable,
    }
}

/// As far as the locks name it.
pub mod mem {
    use orrery_base::TreeId;
    use orrery_base::hash::hash64;

    pub fn key_hash(tree: TreeId, key: &[u8]) -> u64 {
        hash64(u64::from(tree.0), key)
    }
}

/// What held locks name of two-phase commit, which no model uses.
pub(crate) mod txn {
    pub(crate) mod two_phase {
        pub(crate) type Transition = ();
    }
}
