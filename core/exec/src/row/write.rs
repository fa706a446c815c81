//! Inserts, updates, deletes and locks rows, by the rules DML1 to DML5 of [`crate::dml`].

use orrery_base::kv::RowFate;
use orrery_base::kv::{Isolation, ReadMode, RowLock, Wait};
use orrery_base::long_values::{ColumnSet, RowWrite};
use orrery_base::{TreeId, injected_bug};
use orrery_plan::Arbiters;
use orrery_types::catalog::{Index, Table};
use orrery_types::encode;

use super::cell::{Cell, Span};
use super::expr::{Assignment, RowExpr};
use super::foreign::ForeignKeys;
use super::frame::{Frame, RowScratch, Sink, Slot, Step, Stop, UnreturnedValue, require};
use super::operator::RowOp;
use super::table::{RowCodec, entry_key};
use super::triggers::BeforeTriggers;
use crate::entries::{delete_entry, put_entry};

/// The work of writing one row.
const WRITE_WORK: usize = 12;

/// Does something to each row of its input, and passes on those that it did it to.
pub(super) struct Write {
    pub(super) codec: RowCodec,
    pub(super) action: Action,
}

pub(super) enum Action {
    Insert(Change, Option<Box<OnConflict>>),
    /// UPDATE or DELETE.
    Change(Target, Change),
    /// FOR UPDATE and the like.
    Lock(Target, Wait),
}

/// The change of one row: an insert has no old row, and a delete no new one.
pub(super) struct Change {
    pub(super) old: Option<Vec<Slot>>,
    pub(super) new: Option<Vec<Slot>>,
    pub(super) triggers: Option<Box<BeforeTriggers>>,
    /// The assignments, unless triggers have them, and generated columns.
    pub(super) computed: Vec<Assignment>,
    pub(super) checks: Vec<RowExpr>,
    pub(super) assigns_key: bool,
    /// The positions of the indexes whose entries may change.
    pub(super) indexes: Vec<usize>,
    pub(super) foreign_keys: Option<ForeignKeys>,
    pub(super) is_captured: bool,
}

/// A row of the snapshot that is locked.
pub(super) struct Target {
    pub(super) key: Slot,
    pub(super) row: Vec<Slot>,
    /// The columns of `row` that the source does not give.
    pub(super) carried: Vec<usize>,
    pub(super) lock: RowLock,
    /// What a newer version must satisfy, if it can be judged by itself.
    pub(super) recheck: Option<RowExpr>,
}

pub(super) struct OnConflict {
    pub(super) arbiters: Arbiters,
    pub(super) update: Option<ConflictUpdate>,
}

pub(super) struct ConflictUpdate {
    pub(super) lock: RowLock,
    pub(super) filter: Option<RowExpr>,
    pub(super) change: Change,
    /// What RETURNING reads: the inserted or updated row, and `xmax`.
    pub(super) returned: Vec<Slot>,
}

impl Write {
    /// The tree and the mode in which the rows of the input are locked, unless they are new.
    pub(super) fn lock_of_each_row(&self) -> Option<(TreeId, RowLock)> {
        match &self.action {
            Action::Change(target, _) | Action::Lock(target, _) => Some((self.codec.table.tree, target.lock)),
            Action::Insert(..) => None,
        }
    }

    #[inline(never)]
    pub(super) fn run<'a>(&self, input: &RowOp, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        let mut touched = Vec::new();
        input.run(frame, &mut |frame| {
            frame.spend(WRITE_WORK)?;
            let is_done = match &self.action {
                Action::Insert(change, conflict) => {
                    self.insert(change, conflict.as_deref(), &mut touched, frame)?
                }
                Action::Change(target, change) => match self.lock(target, frame)? {
                    Some(row) => self.change(change, row, frame).map(|()| true)?,
                    None => false,
                },
                Action::Lock(target, wait) => self.lock_for_query(target, *wait, frame)?,
            };
            if is_done { sink(frame) } else { Ok(true) }
        })
    }

    /// Locks a row, and returns its key and newest version unless that no longer qualifies (DML2).
    fn lock(&self, target: &Target, frame: &mut Frame<'_>) -> Step<Option<(Span, Span)>> {
        let Cell::Bytes(key) = frame.get(target.key) else { return Err(Stop::Fallback) };
        frame.set_key(key);
        frame.lock_or_wait(self.codec.table.tree, target.lock)?;
        let (row, is_newer) =
            frame.read(self.codec.table.tree, ReadMode::Current, self.codec.read)?.ok_or(Stop::Fallback)?;
        if is_newer && !injected_bug!(frame.context.hooks, SkipRecheckAfterLock) {
            require(is_read_committed(frame) && target.recheck.is_some())?;
            // The newer version may be another row that has taken the key.
            let fate = frame.context.txn.row_fate(self.codec.table.tree, frame.scratch.arena.get(key), 0);
            require(matches!(fate, RowFate::Stayed | RowFate::Untracked))?;
            self.codec.decode(row, target.row.iter().copied().enumerate(), frame)?;
            if !frame.passes(&target.recheck)? {
                return Ok(None);
            }
        } else if !target.carried.is_empty() {
            self.codec.decode(
                row,
                target.carried.iter().map(|&ordinal| (ordinal, target.row[ordinal])),
                frame,
            )?;
        }
        Ok(Some((key, row)))
    }

    fn lock_for_query(&self, target: &Target, wait: Wait, frame: &mut Frame<'_>) -> Step<bool> {
        let table = &self.codec.table;
        if let Cell::Bytes(key) = frame.get(target.key)
            && wait != Wait::Block
            && !frame.context.txn.try_lock(table.tree, frame.scratch.arena.get(key), target.lock)?
        {
            return require(wait == Wait::Skip).map(|()| false);
        }
        let Some((key, row)) = self.lock(target, frame)? else { return Ok(false) };
        self.codec.decode(row, target.row.iter().copied().enumerate(), frame)?;
        // A reference to a unique key waits as if the row were about to go.
        for index in table
            .indexes
            .iter()
            .filter(|it| target.lock == RowLock::Update && crate::lock_rows::is_key(table, it))
        {
            entry_key(index, &target.row, key, frame)?;
            frame.lock(index.tree, RowLock::Update)?;
        }
        Ok(true)
    }

    /// `touched` has the keys of the rows that an upsert has written (UPS3).
    fn insert(
        &self,
        change: &Change,
        conflict: Option<&OnConflict>,
        touched: &mut Vec<Span>,
        frame: &mut Frame<'_>,
    ) -> Step<bool> {
        let (table, row) = (&self.codec.table, change.new.as_deref().unwrap_or_default());
        self.prepare(change, frame)?;
        frame.unreturned = UnreturnedValue::Skip;
        self.codec.primary_key(row, frame)?;
        if table.primary_key.is_empty() {
            let id = frame.next_value(table.row_id_sequence.ok_or(Stop::Fallback)?, true)?;
            encode::row_id_key(id, &mut frame.scratch.key);
        }
        let key = frame.keep_key();
        if let Some(OnConflict { arbiters, update }) = conflict {
            match (self.find_conflict(arbiters, row, key, frame)?, update) {
                (Some((tree, _)), None) => return confirm_conflict(tree, frame).map(|()| false),
                (Some(found), Some(update)) => return self.update_conflict(update, found, touched, frame),
                (None, Some(update)) => {
                    touched.push(key);
                    update.set_returned(row, 0, frame);
                }
                (None, None) => {}
            }
            frame.set_key(key);
        }
        if !table.primary_key.is_empty() {
            claim(table.tree, frame)?;
        }
        self.write(change, (key, Span::default()), frame).map(|()| true)
    }

    /// Finds an arbiter's key that is taken, and leaves it the current key. Returns its tree, and the key of the row that has it.
    fn find_conflict(
        &self,
        arbiters: &Arbiters,
        row: &[Slot],
        key: Span,
        frame: &mut Frame<'_>,
    ) -> Step<Option<(TreeId, Span)>> {
        let table = &self.codec.table;
        if arbiters.has_primary()
            && !table.primary_key.is_empty()
            && frame.has_key(table.tree, ReadMode::Current)?
        {
            return Ok(Some((table.tree, key)));
        }
        for index in table.indexes.iter().filter(|it| it.unique && arbiters.has_index(it.tree)) {
            if entry_key(index, row, key, frame)?
                && let Some((holder, _)) = frame.read(index.tree, ReadMode::Current, ColumnSet::ALL)?
            {
                return Ok(Some((index.tree, holder)));
            }
        }
        Ok(None)
    }

    fn update_conflict(
        &self,
        update: &ConflictUpdate,
        (tree, holder): (TreeId, Span),
        touched: &mut Vec<Span>,
        frame: &mut Frame<'_>,
    ) -> Step<bool> {
        let (table, arena) = (&self.codec.table, &frame.scratch.arena);
        require(touched.iter().all(|it| arena.get(*it) != arena.get(holder)))?;
        require(frame.context.txn.try_lock(table.tree, arena.get(holder), update.lock)?)?;
        if tree != table.tree {
            // The entry may have changed before the row was locked (UPS1).
            let (now, _) = frame.read(tree, ReadMode::Current, ColumnSet::ALL)?.ok_or(Stop::Fallback)?;
            require(frame.scratch.arena.get(now) == frame.scratch.arena.get(holder))?;
            frame.set_key(holder);
        }
        let (row, is_newer) =
            frame.read(table.tree, ReadMode::Current, ColumnSet::ALL)?.ok_or(Stop::Fallback)?;
        require(!is_newer || is_read_committed(frame))?;
        self.codec.decode(row, update.change.old.iter().flatten().copied().enumerate(), frame)?;
        if !frame.passes(&update.filter)? {
            return Ok(false);
        }
        self.change(&update.change, (holder, row), frame)?;
        touched.push(holder);
        update.set_returned(
            update.change.new.as_deref().unwrap_or_default(),
            frame.context.txn.id().0 as i64,
            frame,
        );
        Ok(true)
    }

    /// Updates or deletes a locked row.
    fn change(&self, change: &Change, (key, old): (Span, Span), frame: &mut Frame<'_>) -> Step {
        self.prepare(change, frame)?;
        if let Some(new) = change.new.as_ref().filter(|_| change.assigns_key) {
            self.codec.primary_key(new, frame)?;
            require(frame.scratch.key == frame.scratch.arena.get(key))?;
        }
        self.write(change, (key, old), frame)
    }

    /// Computes, checks and encodes the new row.
    #[inline]
    fn prepare(&self, change: &Change, frame: &mut Frame<'_>) -> Step {
        if let Some(triggers) = &change.triggers {
            triggers.fire(&self.codec.table, change.old.as_deref(), frame)?;
        }
        frame.assign(&change.computed)?;
        for check in &change.checks {
            require(check.eval(frame)? != Cell::FALSE)?;
        }
        change.new.as_ref().map_or(Ok(()), |row| self.codec.encode(row, frame))
    }

    #[inline]
    fn write(&self, change: &Change, (key, old): (Span, Span), frame: &mut Frame<'_>) -> Step {
        let (table, RowScratch { arena, row, .. }) = (&self.codec.table, &*frame.scratch);
        let fields = self.codec.layout.variable_fields();
        let write = match (&change.old, &change.new) {
            (None, _) => RowWrite::Insert { row, fields },
            (Some(_), Some(_)) => RowWrite::Update { row, fields, read: self.codec.read },
            (Some(_), None) => RowWrite::Delete,
        };
        if let Some(page) = frame.context.txn.try_write_row(table.tree, arena.get(key), &write)? {
            return Err(frame.miss(page));
        }
        if change.is_captured {
            let new = if change.new.is_some() { &row[..] } else { &[] };
            orrery_types::changes::Record::of_row(table, arena.get(key), arena.get(old), new)
                .log(frame.context.txn)?;
        }
        for &index in &change.indexes {
            write_entry(table, &table.indexes[index], change, key, frame)?;
        }
        change
            .foreign_keys
            .as_ref()
            .map_or(Ok(()), |it| it.check(change.old.as_deref(), change.new.as_deref(), frame))
    }
}

impl ConflictUpdate {
    fn set_returned(&self, row: &[Slot], xmax: i64, frame: &mut Frame<'_>) {
        for (position, slot) in self.returned.iter().enumerate() {
            frame.set(*slot, row.get(position).map_or(Cell::Word(xmax), |it| frame.get(*it)));
        }
    }
}

fn is_read_committed(frame: &Frame<'_>) -> bool {
    frame.context.txn.isolation() == Isolation::ReadCommitted
}

fn write_entry(table: &Table, index: &Index, change: &Change, row_key: Span, frame: &mut Frame<'_>) -> Step {
    let txn = frame.context.txn;
    let (was_unique, old) = match &change.old {
        Some(row) => (entry_key(index, row, row_key, frame)?, frame.keep_key()),
        None => Default::default(),
    };
    if let Some(row) = &change.new {
        let is_unique = entry_key(index, row, row_key, frame)?;
        if frame.scratch.key == frame.scratch.arena.get(old) {
            return Ok(());
        }
        if change.old.is_some() && crate::dml::is_key(table, index) {
            // The fallback lets go of the weaker lock before it waits (DML5).
            require(txn.try_lock(table.tree, frame.scratch.arena.get(row_key), RowLock::Update)?)?;
        }
        if is_unique {
            claim(index.tree, frame)?;
        }
        put_entry(txn, index.tree, &frame.scratch.key, frame.scratch.arena.get(row_key))?;
    }
    let old = frame.scratch.arena.get(old);
    require(!was_unique || txn.try_lock(index.tree, old, RowLock::Update)?)?;
    if !injected_bug!(frame.context.hooks, IgnoreIndexOnDelete) {
        delete_entry(txn, index.tree, old)?;
    }
    Ok(())
}

/// Locks the current key, and checks that no row has it, neither now nor in a snapshot that the transaction keeps (DML3, DML4).
fn claim(tree: TreeId, frame: &mut Frame<'_>) -> Step {
    if !frame.lock_or_assume(tree, RowLock::Update)? {
        return Ok(());
    }
    let newest = if injected_bug!(frame.context.hooks, SnapshotReadUniqueCheck) {
        ReadMode::Snapshot
    } else {
        ReadMode::Current
    };
    require(!frame.has_key(tree, newest)?)?;
    require(is_read_committed(frame) || !frame.has_key(tree, ReadMode::Snapshot)?)
}

/// DO NOTHING: checks that nobody is removing the current key, and keeps no lock on it.
fn confirm_conflict(tree: TreeId, frame: &mut Frame<'_>) -> Step {
    require(is_read_committed(frame))?;
    let before = frame.context.txn.savepoint();
    frame.lock(tree, RowLock::KeyShare)?;
    require(frame.has_key(tree, ReadMode::Current)?)?;
    frame.context.txn.rollback_to(before);
    Ok(())
}
