//! The invariants of the commit sequencer, and [`Store::verify`], which checks them with those of the other parts.
//!
//! They hold between any two polls of the store's tasks. The simulator checks them after each step.

use super::queue::{LogState, Sequencer};
use crate::pages::StoreState;
use crate::store::Store;
use orrery_base::Timestamp;
use orrery_base::task::lock;
use std::sync::atomic::Ordering;

impl Store {
    /// Checks the invariants of the commit sequencer, the MVCC views, the lock table and the page store. On a
    /// cluster node it also checks the replica and its Raft node.
    ///
    /// No task of this store may be running meanwhile. The check does no I/O, and takes time proportional to the
    /// number of commits in flight, contended locks, snapshots and log segments.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn verify(&self) {
        self.views.verify();
        self.locks.verify();
        self.pages.verify_state();
        let published = self.views.published();
        let superblock = self.pages.newest_state();
        assert!(
            superblock.next_txn_id <= self.next_txn_id.load(Ordering::Relaxed),
            "a transaction id could be used twice"
        );
        lock(&self.sequencer).verify(published, &superblock);
        if let Some(replica) = self.replica.get() {
            replica.verify();
        }
    }
}

impl Sequencer {
    fn verify(&self, published: Timestamp, superblock: &StoreState) {
        let mut previous = published;
        for item in self.items() {
            assert!(!item.slot.is_settled(), "a commit was answered before it was installed (I1)");
            if let Some(commit) = &item.commit {
                assert!(
                    previous < commit.timestamp,
                    "a queued commit is out of order or already visible (I2)"
                );
                previous = commit.timestamp;
            }
        }
        assert!(previous <= self.last_timestamp, "a timestamp could be assigned twice");
        assert!(superblock.clock_bound <= self.last_timestamp, "the commit clock went back");
        let is_idle = self.pending.is_empty() && self.in_flight.is_none();
        assert!(is_idle || self.poisoned.is_none(), "a poisoned store still writes (I5)");
        match &self.log {
            Some(log) => self.verify_log(log, superblock.log_position.batch_no, is_idle),
            None => assert!(is_idle && self.unsealed.is_empty(), "a store without a log has queued a write"),
        }
    }

    fn verify_log(&self, log: &LogState, replay_from: u64, is_idle: bool) {
        let next_batch = log.end.batch_no;
        assert!(log.synced_through < next_batch, "a batch that was never written counts as durable");
        assert!(
            log.synced_through + 1 == next_batch || !log.unsynced.is_empty(),
            "the next fsync would miss a written batch (I1)"
        );
        assert!(replay_from <= log.synced_through + 1, "the superblock points past the durable log (CKPT1)");
        assert!(replay_from <= self.installed.batch_no, "recovery would skip a batch that is not installed");
        assert!(self.installed.batch_no <= next_batch, "a batch that was never written is installed");
        assert!(
            self.unsealed.values().all(|it| it.batch_no <= next_batch),
            "chunks start after the end of the log"
        );
        assert!(is_idle || !log.is_superblock_clean, "recovery would ignore the batch that is being logged");
        if let Some(batch) = &self.in_flight {
            batch.verify(log);
        }
        log.space.verify();
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::StoreOptions;
    use orrery_base::SimHooks;
    use orrery_base::disk::{DiskError, DiskErrorKind, DiskOp, DiskReply};
    use orrery_base::task::Task;
    use std::sync::Arc;
    use std::task::{Poll, Waker};

    /// Creates a store on a disk that is empty and discards all writes.
    pub(crate) fn empty_store() -> Arc<Store> {
        let open = |cx| async move { Store::open(&cx, StoreOptions::default()).await };
        let mut task = Task::new(SimHooks::simulated(0, 0, None), open);
        let mut file_len = None;
        loop {
            if let Poll::Ready(store) = task.poll(Waker::noop(), 0) {
                return store.unwrap();
            }
            for request in task.take_requests() {
                let (op, completion) = request.split();
                completion.complete(match op {
                    DiskOp::Len { .. } => {
                        file_len.map(DiskReply::Len).ok_or(DiskError::new(DiskErrorKind::NotFound, "no file"))
                    }
                    DiskOp::List => Ok(DiskReply::Files(Vec::new())),
                    DiskOp::Write { data, .. } => Ok(DiskReply::Written(data.len())),
                    DiskOp::Allocate { len, .. } => {
                        file_len = Some(len);
                        Ok(DiskReply::Done)
                    }
                    _ => Ok(DiskReply::Done),
                });
            }
        }
    }

    fn verify_after(corrupt: impl FnOnce(&Store)) {
        let store = empty_store();
        store.verify();
        corrupt(&store);
        store.verify();
    }

    #[test]
    #[should_panic(expected = "a timestamp could be assigned twice")]
    fn publishing_an_unassigned_timestamp_is_caught() {
        verify_after(|store| store.views.publish(Timestamp(1)));
    }

    #[test]
    #[should_panic(expected = "never written counts as durable")]
    fn syncing_beyond_the_log_is_caught() {
        verify_after(|store| lock(&store.sequencer).log.as_mut().unwrap().synced_through += 1);
    }

    #[test]
    #[should_panic(expected = "the next fsync would miss a written batch")]
    fn a_forgotten_unsynced_segment_is_caught() {
        verify_after(|store| lock(&store.sequencer).log.as_mut().unwrap().end.batch_no += 1);
    }
}
