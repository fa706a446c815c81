//! Nested statements: a function's statements take snapshots of their own, and the statement that called it goes on with the one it had.

use super::{Reading, Txn};

use orrery_base::kv::Isolation;

use orrery_base::sharding::Sharding;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Dropping it resumes the statement.
pub struct SuspendedStatement {
    txn: Arc<Txn>,
    statement_start: u32,
    /// Only READ COMMITTED moves its snapshot.
    reading: Option<Reading>,
}

/// What a statement reads, kept while later statements of its transaction run: its snapshot, and the writes before it.
pub struct PausedStatement {
    txn: Arc<Txn>,
    statement_start: u32,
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
        SuspendedStatement {
            txn: self.clone(),
            statement_start: self.statement_start.load(Ordering::Relaxed),
            reading: self.held_copy(self.reading().as_ref()),
        }
    }

    /// Keeps what the current statement reads, for a cursor.
    pub fn pause_statement(self: &Arc<Self>) -> PausedStatement {
        PausedStatement {
            txn: self.clone(),
            statement_start: self.statement_start.load(Ordering::Relaxed),
            reading: self.held_copy(self.reading().as_ref()),
        }
    }

    fn held_copy(&self, reading: Option<&Reading>) -> Option<Reading> {
        let reading = reading.filter(|_| self.options.isolation == Isolation::ReadCommitted)?;
        self.store.views.hold(reading.timestamp);
        Some(Reading { timestamp: reading.timestamp, view: reading.view.clone(), epoch: reading.epoch })
    }
}

impl PausedStatement {
    /// Makes it the current statement, and returns the one that was.
    pub fn resume(&self) -> SuspendedStatement {
        let current = self.txn.suspend_statement();
        if orrery_base::injected_bug!(self.txn.store.hooks, CursorReadsLaterSnapshot) {
            return current;
        }
        let reading = self.txn.held_copy(self.reading.as_ref());
        drop(SuspendedStatement { txn: self.txn.clone(), statement_start: self.statement_start, reading });
        current
    }
}

impl Drop for PausedStatement {
    fn drop(&mut self) {
        if let Some(reading) = &self.reading {
            self.txn.store.views.release(reading.timestamp);
        }
    }
}

impl Drop for SuspendedStatement {
    fn drop(&mut self) {
        // A later statement ends here, unless none has begun.
        if self.txn.statement_start.load(Ordering::Relaxed) > self.statement_start {
            self.txn.give_back_unclaimed();
        }
        self.txn.statement_start.store(self.statement_start, Ordering::Relaxed);
        let Some(mut other) = self.reading.take() else { return };
        if let Some(current) = self.txn.reading_mut().as_mut() {
            std::mem::swap(current, &mut other);
        }
        self.txn.store.views.release(other.timestamp);
    }
}
