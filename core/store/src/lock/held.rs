//! The locks of one transaction in the order of acquisition, each with the write sequence number at that
//! time. ROLLBACK TO releases a suffix of them, and the end of the transaction releases all.

use super::moves::OwnMoves;
use super::private::{HeldRow, PrivateRows};
use super::session::{HeldAdvisory, SessionLocks};
use super::{LockId, LockTable, Modes, SHARD_COUNT};
use crate::sync::Arc;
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
    /// Lock escalation: the trees whose rows need no locks, and since when, because a table lock keeps all
    /// others out.
    covered: Vec<(TreeId, u32)>,
    /// What those who wait for its row locks must learn if it commits.
    pub(crate) moves: Option<Box<OwnMoves>>,
    /// Ends when all locks are released.
    pub(crate) transition: Option<Box<crate::txn::two_phase::Transition>>,
}

impl HeldLocks {
    /// Whether row locks of this tree are held already, all of them.
    #[inline]
    pub fn covers(&self, tree: TreeId) -> bool {
        self.covered.iter().any(|(covered, _)| *covered == tree)
    }

    /// The table lock just taken covers these trees.
    pub fn cover(&mut self, trees: &[TreeId], sequence: u32) {
        debug_assert!(!self.tables.is_empty(), "a table lock replaces the row locks");
        self.covered.extend(trees.iter().map(|tree| (*tree, sequence)));
    }

    /// How many row locks there are, about.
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
        while let Some(row) = self.rows.pop_if(|it| it.sequence >= sequence) {
            table.reduce(LockId::Row(row.hash), txn, row.before);
        }
        if let Some(private) = &self.private {
            private.rollback_to(sequence, table);
        }
        while let Some(held) = self.tables.pop_if(|it| it.sequence >= sequence) {
            table.reduce(LockId::Table(held.table), txn, held.before);
        }
        self.covered.retain(|(_, since)| *since < sequence);
        if let Some(advisory) = &mut self.advisory {
            advisory.release_from(sequence);
        }
    }

    /// Its row and table locks, with their modes.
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
        for row in self.rows.drain(..) {
            table.reduce(LockId::Row(row.hash), txn, 0);
        }
        if let Some(private) = self.private.take() {
            table.release_private(&private);
        }
        self.covered.clear();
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
