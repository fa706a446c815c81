//! Foreign keys, where they ask for no action: the referenced row exists, and nothing refers to a deleted one (FK1).

use std::sync::Arc;

use orrery_base::TreeId;
use orrery_base::kv::{KeyRange, ReadMode, RowLock, ScanStep};
use orrery_base::long_values::ColumnSet;
use orrery_plan::Relations;
use orrery_types::catalog::{KeyComparison, Table};

use super::cell::{Cell, fits, have_same_form, is_integer};
use super::frame::{Frame, Slot, Step, Stop, require};
use crate::dml::{Event, KeyPath, key_tree, prefix_tree};
use crate::key_ranges::KeyColumn;

pub(super) struct ForeignKeys {
    relations: Arc<Relations>,
    table: Arc<Table>,
    /// The positions of the table's own foreign keys that may change, each with the lookup of its referenced key.
    references: Vec<(usize, Option<Probe>)>,
    /// The referenced columns that may change, each with the search for the rows that refer to them.
    referrers: Vec<(Vec<usize>, Option<Probe>)>,
}

/// How to find a row's values in a tree of another table.
struct Probe {
    tree: TreeId,
    /// For each of the first key columns, the ordinal of its value.
    columns: Vec<(usize, KeyColumn)>,
}

impl ForeignKeys {
    pub(super) fn new(
        relations: &Arc<Relations>,
        table: &Arc<Table>,
        own_keys: &[orrery_types::catalog::ForeignKey],
        referring_keys: &[orrery_plan::Referrer],
        may_change: &dyn Fn(&usize) -> bool,
    ) -> Option<Self> {
        if !relations.tables.contains_key(&table.id.0) {
            return None;
        }
        let (mut references, mut referrers) = (Vec::new(), Vec::new());
        for (position, key) in own_keys.iter().enumerate().filter(|it| it.1.columns.iter().any(may_change)) {
            let probe = relations
                .tables
                .get(&key.target)
                .filter(|_| !key.skips_check && key.comparison == KeyComparison::Exact)
                .and_then(|parent| {
                    Probe::new(
                        (table, &key.columns),
                        (&parent.table, &key.target_columns),
                        key_tree(&parent.table, &key.target_columns).ok()?,
                    )
                });
            references.push((position, probe));
        }
        for referrer in referring_keys.iter().filter(|it| it.key.target_columns.iter().any(may_change)) {
            let key = &referrer.key;
            let probe = relations
                .tables
                .get(&referrer.table)
                .filter(|_| !key.deferrable && key.comparison == KeyComparison::Exact)
                .and_then(|child| {
                    Probe::new(
                        (table, &key.target_columns),
                        (&child.table, &key.columns),
                        prefix_tree(&child.table, &key.columns)?,
                    )
                });
            referrers.push((key.target_columns.clone(), probe));
        }
        Some(ForeignKeys { relations: relations.clone(), table: table.clone(), references, referrers })
    }

    /// Checks a change after it is written.
    pub(super) fn check(&self, old: Option<&[Slot]>, new: Option<&[Slot]>, frame: &mut Frame<'_>) -> Step {
        require(!frame.context.is_replica)?;
        let stay = |columns: &[usize], frame: &Frame<'_>| {
            old.zip(new).is_some_and(|(old, new)| {
                columns.iter().all(|&it| match (frame.get(old[it]), frame.get(new[it])) {
                    (Cell::Bytes(a), Cell::Bytes(b)) => {
                        frame.scratch.arena.get(a) == frame.scratch.arena.get(b)
                    }
                    (a, b) => a == b,
                })
            })
        };
        for (columns, probe) in &self.referrers {
            if let Some(old) = old.filter(|_| !stay(columns, frame)) {
                // A later row of an UPDATE could come to refer to the old key.
                probe.as_ref().filter(|_| new.is_none()).ok_or(Stop::Fallback)?.require_none(old, frame)?;
            }
        }
        for (position, probe) in &self.references {
            if let Some(new) = new.filter(|_| !stay(&self.table.foreign_keys[*position].columns, frame)) {
                self.check_reference(*position, probe.as_ref().ok_or(Stop::Fallback)?, new, frame)?;
            }
        }
        Ok(())
    }

    fn check_reference(&self, position: usize, probe: &Probe, row: &[Slot], frame: &mut Frame<'_>) -> Step {
        let key = &self.table.foreign_keys[position];
        if let Some(deferred) = frame.context.deferred.filter(|_| key.deferrable) {
            let values =
                key.columns.iter().map(|&it| frame.scratch.arena.datum(frame.get(row[it]), row[it].ty));
            let event = Event::Refers {
                table: self.table.id.0,
                key: position,
                values: values.collect::<Result<_, _>>()?,
                chunk: None,
            };
            if deferred.is_deferred(&event.constraint(&self.relations)?) {
                frame.scratch.deferred.push((self.relations.clone(), event));
                return Ok(());
            }
        }
        if !probe.make_key(row, frame)? {
            return require(!key.match_full || key.columns.len() == 1);
        }
        let is_locked = frame.lock_or_assume(probe.tree, RowLock::KeyShare)?;
        require(!is_locked || frame.has_key(probe.tree, ReadMode::Current)?)
    }
}

impl Probe {
    fn new(
        (own, ordinals): (&Table, &[usize]),
        (other, others): (&Table, &[usize]),
        (tree, order): KeyPath,
    ) -> Option<Probe> {
        let column = |&(ordinal, descending): &(usize, bool)| {
            let value = ordinals[others.iter().position(|it| *it == ordinal)?];
            let (from, to) = (own.columns[value].ty, other.columns[ordinal].ty);
            (have_same_form(from, to) || is_integer(from) && is_integer(to))
                .then_some((value, (to, descending)))
        };
        let columns = order[..others.len()].iter().map(column).collect::<Option<_>>()?;
        (!other.is_partitioned()).then_some(Probe { tree, columns })
    }

    /// Makes the row's values the current key, unless one is NULL.
    fn make_key(&self, row: &[Slot], frame: &mut Frame<'_>) -> Step<bool> {
        frame.scratch.key.clear();
        for &(ordinal, (ty, descending)) in &self.columns {
            match frame.get(row[ordinal]) {
                Cell::Null => return Ok(false),
                Cell::Word(word) if !fits(word, ty) => return Err(Stop::Fallback),
                cell => frame.scratch.arena.push_key(&mut frame.scratch.key, cell, ty, descending)?,
            }
        }
        Ok(true)
    }

    fn require_none(&self, row: &[Slot], frame: &mut Frame<'_>) -> Step {
        if !self.make_key(row, frame)? {
            return Ok(());
        }
        require(frame.scratch.key.len() <= crate::entries::PREFIX_BYTES)?;
        let mut scan = frame.context.txn.scan(
            self.tree,
            KeyRange::prefix(&frame.scratch.key),
            ReadMode::Current,
            false,
        )?;
        let before = frame.scratch.entries.len();
        loop {
            let step = frame.step(&mut *scan, 1, false, ColumnSet::NONE)?;
            // A missing page may belong to a version of the tree that only this scan keeps alive.
            require(frame.scratch.entries.len() == before && !matches!(step, ScanStep::Missing(_)))?;
            if step == ScanStep::End {
                return Ok(());
            }
        }
    }
}
