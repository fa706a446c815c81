//! The locks of one transaction in the order of acquisition, each with the write sequence number at that
//! time. ROLLBACK TO releases a suffix of them, and the end of the transaction releases all.

use super::compacted::CompactedLocks;
use super::moves::OwnMoves;
use super::private::{HeldRow, PrivateRows};
use super::session::{HeldAdvisory, SessionLocks};
use super::{LockId, LockTable, Modes, SHARD_COUNT};
use crate::sync::{Arc, lock};
use orrery_base::kv::{AdvisoryKey, AdvisoryMode};
use orrery_base::{TreeId, TxnId, buggify};

/// With this many row locks a transaction tries to keep them to itself.
const PRIVATE_ROW_COUNT_MIN: usize = 64;

#[derive(Clone, Copy)]
struct HeldTable {
    table: TreeId,
    sequence: u32,
    before: Modes,
    modes: Modes,
}

/// See the file's head.
#[derive(Default)]
pub struct HeldLocks {
    /// Those in the shared table, all taken after those in `private`.
    rows: Vec<HeldRow>,
    private: Option<Arc<PrivateRows>>,
    tables: Vec<HeldTable>,
    advisory: Option<Box<HeldAdvisory>>,
    compacted: Option<Arc<CompactedLocks>>,
    /// What those who wait for its row locks must learn if it commits.
    pub(crate) moves: Option<Box<OwnMoves>>,
    /// Ends when all locks are released.
    pub(crate) transition: Option<Box<crate::txn::two_phase::Transition>>,
}

impl HeldLocks {
    /// Whether they are all ACCESS SHARE locks of tables.
    pub fn are_of_reads(&self) -> bool {
        let is_of_read =
            |held: &HeldTable| held.modes & !(1 << orrery_base::kv::TableLock::AccessShare as u8) == 0;
        self.row_count() == 0
            && self.compacted.is_none()
            && !self.has_advisory()
            && self.tables.iter().all(is_of_read)
    }

    pub fn compacted(&self) -> Option<&Arc<CompactedLocks>> {
        self.compacted.as_ref()
    }

    /// Replaces the compacted locks by the same in another form, unless they have changed since they were `old`.
    pub fn replace_compacted(&mut self, table: &LockTable, old: &Arc<CompactedLocks>, new: CompactedLocks) {
        if let Some(own) = self.compacted.as_mut().filter(|own| Arc::ptr_eq(own, old)) {
            *own = Arc::new(new);
            table.publish_compacted(own.owner, Some(own));
        }
    }

    /// Whether it is time for [`HeldLocks::compact`] with so many row locks.
    #[inline]
    pub fn needs_compaction(&self, table: &LockTable, row_count: usize) -> bool {
        table.is_compaction_due(row_count)
            || row_count > 0 && buggify!(table.hooks, "lock: few rows are compacted")
    }

    /// Takes the row locks out of the shared table, and goes on holding them.
    #[cold]
    pub fn compact(&mut self, table: &LockTable, txn: TxnId) {
        let mut rows = self.private.as_ref().map(|private| private.to_vec()).unwrap_or_default();
        rows.extend(&self.rows);
        self.compacted = Some(table.compact(txn, self.compacted.as_deref(), &rows));
        if let Some(private) = self.private.take() {
            self.rows.splice(..0, table.end_private(&private));
        }
        // A lock with a queue stays as well, or each of its waiters would be woken in vain.
        let awaited = lock(&table.contended).awaited();
        for row in self.rows.extract_if(.., |row| !awaited.contains(&LockId::Row(row.hash))) {
            table.reduce(LockId::Row(row.hash), txn, 0);
        }
    }

    /// About how many row locks there are that are not compacted.
    pub fn row_count(&self) -> usize {
        self.rows.len() + self.private.as_ref().map_or(0, |private| private.len())
    }

    /// Takes a row lock that nobody else needs to hear of, and says how many there are then; `None`: ask the lock table.
    #[inline]
    pub fn take_private(&self, hash: u64, mode: u8, sequence: u32, table: &LockTable) -> Option<usize> {
        let limit = table.shard_row_count_max * SHARD_COUNT;
        self.private.as_ref()?.take(HeldRow { hash, sequence, mode, before: 0 }, limit)
    }

    /// Keeps the row locks private from now on, if they are many and `txn` alone has any.
    #[inline]
    pub fn consider_privacy(&mut self, table: &LockTable, txn: TxnId) {
        let count = self.rows.len();
        let is_early = buggify!(table.hooks, "lock: private from the first row on");
        let is_due = count.is_power_of_two() && (count >= PRIVATE_ROW_COUNT_MIN || is_early);
        if is_due && self.private.is_none() {
            self.private = table.make_private(txn, &mut self.rows);
        }
    }

    /// Records a grant: `before` are the modes held until then.
    #[inline]
    pub fn record(&mut self, id: LockId, mode: u8, before: Modes, sequence: u32) {
        debug_assert!(mode < id.mode_count(), "{id:?} has no mode {mode}");
        match id {
            LockId::Row(hash) => self.rows.push(HeldRow { hash, sequence, mode, before }),
            LockId::Table(table) => {
                self.tables.push(HeldTable { table, sequence, before, modes: before | (1 << mode) });
            }
            LockId::Advisory(_) => debug_assert!(false, "a session holds it: see record_advisory"),
            LockId::Gate(_) => debug_assert!(false, "nobody keeps another's gate"),
        }
    }

    /// Records an advisory lock that the session holds for this transaction.
    pub fn record_advisory(
        &mut self,
        session: &Arc<SessionLocks>,
        key: AdvisoryKey,
        mode: AdvisoryMode,
        sequence: u32,
    ) {
        self.advisory.get_or_insert_default().push(session.clone(), key, mode, sequence);
    }

    /// Whether this table lock is known to be held in just this mode: spares the lock table.
    pub fn has_table_mode(&self, table: TreeId, mode: u8) -> bool {
        self.tables.iter().any(|it| it.table == table && it.modes & (1 << mode) != 0)
    }

    /// Gives back what was taken at `sequence` or later.
    pub fn rollback_to(&mut self, sequence: u32, table: &LockTable, txn: TxnId) {
        self.compacted = self.compacted.take().and_then(|old| table.release_compacted(old, sequence));
        while let Some(row) = self.rows.pop_if(|it| it.sequence >= sequence) {
            table.reduce(LockId::Row(row.hash), txn, row.before);
        }
        if let Some(private) = &self.private {
            private.rollback_to(sequence, table);
        }
        while let Some(held) = self.tables.pop_if(|it| it.sequence >= sequence) {
            table.reduce(LockId::Table(held.table), txn, held.before);
        }

        if let Some(advisory) = &mut self.advisory {
            advisory.release_from(sequence);
        }
    }

    /// Its table locks and the row locks that are not compacted, with their modes.
    pub fn all(&self) -> Vec<(LockId, u8)> {
        let tables = self
            .tables
            .iter()
            .map(|it| (LockId::Table(it.table), (it.modes & !it.before).trailing_zeros() as u8));
        let rows = self.private.iter().flat_map(|it| it.to_vec()).chain(self.rows.iter().copied());
        tables
            .filter(|it| it.1 < it.0.mode_count())
            .chain(rows.map(|it| (LockId::Row(it.hash), it.mode)))
            .collect()
    }

    pub fn has_advisory(&self) -> bool {
        self.advisory.as_ref().is_some_and(|it| !it.is_empty())
    }

    /// Releases all.
    pub fn release_all(&mut self, table: &LockTable, txn: TxnId) {
        if let Some(compacted) = self.compacted.take() {
            table.release_compacted(compacted, 0);
        }
        for row in self.rows.drain(..) {
            table.reduce(LockId::Row(row.hash), txn, 0);
        }
        if let Some(private) = self.private.take() {
            table.end_private(&private).iter().for_each(|row| table.reduce(LockId::Row(row.hash), txn, 0));
        }

        self.moves = None;
        self.transition = None;
        for held in self.tables.drain(..) {
            table.reduce(LockId::Table(held.table), txn, 0);
        }
        if let Some(mut advisory) = self.advisory.take() {
            advisory.release_from(0);
        }
    }
}
