//! The state of one run: registers, budget, and what must be undone if it stops.

use std::sync::Arc;

use orrery_base::kv::{Lookup, ReadMode, RowLock, Savepoint, Transaction, Wait};
use orrery_base::long_values::ColumnSet;
use orrery_base::sharding::WantedLock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, PagePtr, Result, SimHooks, TreeId, injected_bug};
use orrery_expr::functions::{Randomness, SessionSequences};
use orrery_plan::Relations;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;

use super::RowOutcome;
use super::cell::{Arena, Cell, Span};
use crate::Batch;
use crate::dml::{Deferred, Event};

/// An idle session keeps buffers up to this size.
const KEPT_BYTES_MAX: usize = 128 << 10;

/// What a run needs from the engine.
pub struct RowContext<'a> {
    pub hooks: &'a SimHooks,
    /// The caller has begun the statement and holds its table locks.
    pub txn: &'a dyn Transaction,
    /// `$1…`, of the plan's types.
    pub params: &'a [Datum],
    pub transaction_start: Micros,
    pub statement_start: Micros,
    pub format: &'a FormatSettings,
    pub random: &'a Randomness,
    pub sequences: &'a dyn RowSequences,
    pub session_sequences: &'a SessionSequences,
    /// Where checks wait for the end of a transaction block.
    pub deferred: Option<&'a Deferred>,
    /// Whether `session_replication_role` is `replica`.
    pub is_replica: bool,
    /// Whether the caller handles [`RowOutcome::Locked`].
    pub may_wait: bool,
}

/// The values of sequences that are reserved already.
pub trait RowSequences: Sync {
    /// `None` if no value is left, or if the next one does not follow `previous`.
    fn take(&self, sequence: u32, previous: Option<i64>) -> Option<i64>;
    /// Undoes [`RowSequences::take`], unless another session has taken a value since.
    fn give_back(&self, sequence: u32, value: i64, otherwise: UnreturnedValue);
}

/// What becomes of a value that cannot be given back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnreturnedValue {
    /// The statement's next attempt gets it. That is only right for the first row of an INSERT that reads no table.
    Hold,
    /// It leaves a gap. The next attempt may see or lock rows that others have written meanwhile, and its values must
    /// come after theirs.
    Skip,
}

/// The buffers that a session's runs reuse.
#[derive(Default)]
pub struct RowScratch {
    pub(super) arena: Arena,
    pub(super) registers: Vec<Cell>,
    pub(super) result: Vec<Cell>,
    /// The key that is being built, read or locked.
    pub(super) key: Vec<u8>,
    pub(super) row: Vec<u8>,
    /// A stack of the keys and values that open scans have read.
    pub(super) entries: Vec<(Span, Span)>,
    pub(super) deferred: Vec<(Arc<Relations>, Event)>,
    pub(super) scanned_rows: u64,
    drawn: Vec<Drawn>,
    missing: Option<PagePtr>,
    /// The tree in which the current key was missing.
    missing_tree: Option<TreeId>,
    awaited: Option<(TreeId, RowLock)>,
    /// The locks in other nodes' shards that the run has assumed to be free.
    assumed: Vec<WantedLock>,
}

struct Drawn {
    sequence: u32,
    value: i64,
    is_row_id: bool,
    unreturned: UnreturnedValue,
}

impl RowScratch {
    /// How many rows and index entries the last run read.
    pub fn scanned_rows(&self) -> u64 {
        self.scanned_rows
    }

    /// Takes the lock that the last run found [`RowOutcome::Locked`]. Errors: 40P01, 55P03, 57014.
    pub async fn wait_for_row(&self, cx: &Cx, txn: &dyn Transaction) -> Result<()> {
        let (tree, mode) = self.awaited.ok_or_else(|| Error::internal("no row is awaited"))?;
        txn.lock(cx, tree, &self.key, mode, Wait::Block).await.map(drop)
    }

    /// Whether the last run went on past a lock that it did not have.
    pub fn has_assumed_locks(&self) -> bool {
        !self.assumed.is_empty()
    }

    /// After [`RowOutcome::Assumed`], asks for all those locks at once. Returns whether they were free.
    pub async fn lock_assumed(&mut self, cx: &Cx, txn: &dyn Transaction) -> Result<bool> {
        orrery_base::sharding::lock_at_once(cx, txn, std::mem::take(&mut self.assumed)).await
    }

    /// The row whose value the last run lacked, if it is in this tree.
    pub(super) fn missing_key(&self, tree: TreeId) -> Option<&[u8]> {
        (self.missing_tree == Some(tree)).then_some(&self.key)
    }
}

/// Why a run ends early (ROW1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Fallback,
    OverBudget,
    Missing,
    Locked,
    Assumed,
}

impl From<Error> for Stop {
    #[cold]
    fn from(_: Error) -> Stop {
        Stop::Fallback
    }
}

pub(super) type Step<T = ()> = std::result::Result<T, Stop>;

/// Leaves the statement to the batch executor unless the condition holds.
#[inline]
pub(super) fn require(condition: bool) -> Step {
    if condition { Ok(()) } else { Err(Stop::Fallback) }
}

/// Takes the row that is in the registers, and returns whether it wants another.
pub(super) type Sink<'s, 'a> = &'s mut dyn FnMut(&mut Frame<'a>) -> Step<bool>;

/// A register, and the type of its values.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Slot {
    pub(super) register: usize,
    pub(super) ty: SqlType,
}

/// The limits of a run (ROW2). A unit of work is about one row that a scan reads.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub(super) work: usize,
    pub(super) bytes: usize,
    /// A kernel costs about as much for one row as for a batch, so beyond this many calls the batch executor is the faster.
    pub(super) kernel_calls: usize,
}

pub(super) struct Frame<'a> {
    pub(super) context: &'a RowContext<'a>,
    pub(super) scratch: &'a mut RowScratch,
    pub(super) budget: Budget,
    /// In a step of a recursion: the rows that the last round gave.
    pub(super) working: &'a [Batch],
    /// It applies to the values that are drawn from now on.
    pub(super) unreturned: UnreturnedValue,
}

impl<'a> Frame<'a> {
    #[inline]
    pub(super) fn new(
        context: &'a RowContext<'a>,
        scratch: &'a mut RowScratch,
        register_count: usize,
        budget: Budget,
    ) -> Self {
        scratch.arena.0.clear();
        scratch.result.clear();
        scratch.registers.clear();
        scratch.registers.resize(register_count, Cell::Unset);
        scratch.scanned_rows = 0;
        scratch.assumed.clear();
        Frame { context, scratch, budget, working: &[], unreturned: UnreturnedValue::Skip }
    }

    #[inline]
    pub(super) fn get(&self, slot: Slot) -> Cell {
        self.scratch.registers[slot.register]
    }

    #[inline]
    pub(super) fn set(&mut self, slot: Slot, cell: Cell) {
        self.scratch.registers[slot.register] = cell;
    }

    /// Copies a row out of its registers.
    pub(super) fn save(&mut self, slots: &[Slot], into: &mut Vec<Cell>) -> Step {
        into.extend(slots.iter().map(|it| self.get(*it)));
        self.spend(1 + slots.len() / 16)
    }

    /// Copies the saved row with this number back.
    pub(super) fn restore(&mut self, slots: &[Slot], saved: &[Cell], row: usize) {
        slots.iter().zip(&saved[row * slots.len()..]).for_each(|(slot, cell)| self.set(*slot, *cell));
    }

    #[inline]
    pub(super) fn push_result(&mut self, slots: &[Slot]) -> Step {
        let RowScratch { result, registers, .. } = &mut *self.scratch;
        // A join may repeat a long value, which whoever takes the result copies each time.
        let mut byte_count = 16 * slots.len();
        result.extend(slots.iter().map(|it| registers[it.register]).inspect(|cell| {
            if let Cell::Bytes(span) = cell {
                byte_count += (span.end - span.start) as usize;
            }
        }));
        self.spend_bytes(byte_count)
    }

    #[inline]
    pub(super) fn spend(&mut self, work: usize) -> Step {
        self.budget.work = self.budget.work.checked_sub(work).ok_or(Stop::OverBudget)?;
        if self.scratch.arena.0.len() > self.budget.bytes { Err(Stop::OverBudget) } else { Ok(()) }
    }

    #[inline]
    pub(super) fn spend_kernel_call(&mut self) -> Step {
        self.budget.kernel_calls = self.budget.kernel_calls.checked_sub(1).ok_or(Stop::OverBudget)?;
        Ok(())
    }

    /// Counts the work of copying or comparing bytes.
    #[inline]
    pub(super) fn spend_bytes(&mut self, byte_count: usize) -> Step {
        self.spend(byte_count / 256)
    }

    /// Makes the current key a copy of these bytes.
    #[inline]
    pub(super) fn set_key(&mut self, key: Span) {
        self.scratch.key.clear();
        self.scratch.key.extend_from_slice(self.scratch.arena.get(key));
    }

    /// Copies the current key into the arena.
    #[inline]
    pub(super) fn keep_key(&mut self) -> Span {
        self.scratch.arena.push(&self.scratch.key)
    }

    #[inline]
    pub(super) fn has_key(&mut self, tree: TreeId, mode: ReadMode) -> Step<bool> {
        Ok(self.read(tree, mode, ColumnSet::NONE)?.is_some())
    }

    /// Reads the current key's value, and whether it was committed after the snapshot.
    #[inline]
    pub(super) fn read(
        &mut self,
        tree: TreeId,
        mode: ReadMode,
        wanted: ColumnSet,
    ) -> Step<Option<(Span, bool)>> {
        let (RowScratch { key, arena, .. }, bytes_max, mut value) =
            (&mut *self.scratch, self.budget.bytes, None);
        let mut take = |bytes: &[u8]| value = (bytes.len() <= bytes_max).then(|| arena.push(bytes));
        match self.context.txn.get_columns(tree, key, mode, wanted, &mut take)? {
            Lookup::Found { newer } => Ok(Some((value.ok_or(Stop::OverBudget)?, newer))),
            Lookup::Absent { .. } => Ok(None),
            Lookup::Missing(page) => {
                let stop = self.miss(page);
                self.scratch.missing_tree = Some(tree);
                Err(stop)
            }
        }
    }

    #[cold]
    pub(super) fn miss(&mut self, page: PagePtr) -> Stop {
        self.scratch.missing = Some(page);
        self.scratch.missing_tree = None;
        Stop::Missing
    }

    /// Locks the current key, or falls back.
    #[inline]
    pub(super) fn lock(&self, tree: TreeId, mode: RowLock) -> Step {
        require(self.context.txn.try_lock(tree, &self.scratch.key, mode)?)
    }

    /// Like [`Frame::lock`], but returns `false` for a lock that only another node can grant. The run then goes on
    /// as if the key were as it should be, only to find the other locks that it needs.
    #[inline]
    pub(super) fn lock_or_assume(&mut self, tree: TreeId, mode: RowLock) -> Step<bool> {
        let RowContext { txn, may_wait, .. } = self.context;
        if txn.try_lock(tree, &self.scratch.key, mode)? {
            return Ok(true);
        }
        require(*may_wait && txn.sharding().is_some_and(|sharding| sharding.sharded_tree(tree).is_some()))?;
        self.scratch.assumed.push(WantedLock { tree, key: self.scratch.key.clone(), mode });
        Ok(false)
    }

    /// A run that has assumed a lock has no result.
    #[inline]
    pub(super) fn require_no_assumption(&self) -> Step {
        if self.scratch.assumed.is_empty() { Ok(()) } else { Err(Stop::Assumed) }
    }

    /// Locks the current key, or has the caller wait for it.
    pub(super) fn lock_or_wait(&mut self, tree: TreeId, mode: RowLock) -> Step {
        if self.context.txn.try_lock(tree, &self.scratch.key, mode)? {
            return Ok(());
        }
        self.scratch.awaited = Some((tree, mode));
        Err(if self.context.may_wait { Stop::Locked } else { Stop::Fallback })
    }

    pub(super) fn next_value(&mut self, sequence: u32, is_row_id: bool) -> Step<i64> {
        // If another session draws in between, the batch executor starts over with consecutive values.
        let previous = self.scratch.drawn.iter().rfind(|it| it.sequence == sequence).filter(|_| !is_row_id);
        let value =
            self.context.sequences.take(sequence, previous.map(|it| it.value)).ok_or(Stop::Fallback)?;
        self.scratch.drawn.push(Drawn { sequence, value, is_row_id, unreturned: self.unreturned });
        Ok(value)
    }

    /// Publishes what a successful run has kept to itself.
    #[inline]
    pub(super) fn finish(mut self) {
        for drawn in self.scratch.drawn.iter().filter(|it| !it.is_row_id) {
            self.context.session_sequences.got(drawn.sequence, drawn.value);
        }
        self.scratch.drawn.clear();
        if let Some(deferred) = self.context.deferred.filter(|_| !self.scratch.deferred.is_empty()) {
            self.scratch.deferred.drain(..).for_each(|(relations, event)| deferred.push(relations, event));
        }
        self.release_memory();
    }

    pub(super) fn undo(mut self, stop: Stop, start: Option<Savepoint>) -> RowOutcome {
        let RowContext { txn, sequences, hooks, .. } = self.context;
        match start.filter(|_| !injected_bug!(hooks, FallbackKeepsWrites)) {
            // Earlier rows stay locked during a wait, so that statements which lock in one order do not deadlock.
            Some(start) if matches!(stop, Stop::Locked | Stop::Assumed) => txn.undo_writes_to(start),
            Some(start) => txn.rollback_to(start),
            None => {}
        }
        for drawn in self.scratch.drawn.drain(..).rev() {
            sequences.give_back(drawn.sequence, drawn.value, drawn.unreturned);
        }
        self.scratch.deferred.clear();
        self.scratch.entries.clear();
        self.release_memory();
        match (stop, self.scratch.missing) {
            (Stop::Missing, Some(page)) => RowOutcome::Missing(page),
            (Stop::Locked, _) => RowOutcome::Locked,
            (Stop::Assumed, _) => RowOutcome::Assumed,
            _ => RowOutcome::Fallback,
        }
    }

    #[inline]
    fn release_memory(&mut self) {
        let RowScratch { arena, row, result, .. } = &mut *self.scratch;
        if arena.0.capacity() + result.capacity() * size_of::<Cell>() > KEPT_BYTES_MAX {
            (*arena, *row, *result) = Default::default();
        }
    }
}
