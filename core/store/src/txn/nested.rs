//! Nested statements: a function's statements take snapshots of their own, and the statement that called it goes on with the one it had.

use super::{Reading, Txn};

use orrery_base::kv::Isolation;

use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Dropping it resumes the statement.
pub struct SuspendedStatement {
    txn: Arc<Txn>,
    statement_start: u32,
    /// Only READ COMMITTED moves its snapshot.
    reading: Option<Reading>,
}

impl Txn {
    /// A transaction on the same snapshot, for writes that are read and never committed. It takes them on a follower too. Errors: 25000.
    pub fn scratch(&self) -> orrery_base::Result<Arc<Txn>> {
        let scratch = Txn::begin(
            self.store.clone(),
            crate::TxnOptions { isolation: Isolation::RepeatableRead, read_only: false },
        );
        scratch.adopt_snapshot(self).map(|()| scratch)
    }

    pub fn suspend_statement(self: &Arc<Self>) -> SuspendedStatement {
        let reading =
            self.reading().as_ref().filter(|_| self.options.isolation == Isolation::ReadCommitted).map(
                |it| {
                    self.store.views.hold(it.timestamp);
                    Reading { timestamp: it.timestamp, view: it.view.clone(), epoch: it.epoch }
                },
            );
        SuspendedStatement {
            txn: self.clone(),
            statement_start: self.statement_start.load(Ordering::Relaxed),
            reading,
        }
    }
}

impl Drop for SuspendedStatement {
    fn drop(&mut self) {
        self.txn.statement_start.store(self.statement_start, Ordering::Relaxed);
        let Some(mut other) = self.reading.take() else { return };
        if let Some(current) = self.txn.reading_mut().as_mut() {
            std::mem::swap(current, &mut other);
        }
        self.txn.store.views.release(other.timestamp);
    }
}
