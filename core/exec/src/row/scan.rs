//! Reads a table by its primary key or an index: by lookups where the bounds name whole unique keys, and by range scans otherwise.

use orrery_base::kv::{Flow, KeyRange, PREFETCH_KEY_COUNT_MAX, ReadMode, RowRef, RowSink, ScanStep};
use orrery_base::long_values::ColumnSet;
use orrery_base::{Result, TreeId};
use orrery_plan::{KeyBounds, KeyMatch};
use orrery_types::datum::Datum;
use orrery_types::encode;
use orrery_types::key::KeyReader;

use super::cell::{Cell, Span, fits};
use super::expr::RowExpr;
use super::frame::{Frame, RowScratch, Sink, Slot, Step, Stop};
use super::operator::each;
use super::table::RowCodec;
use crate::key_ranges::{KeyColumn, prefixes_of, ranges_of};

/// The work of descending a tree, and of one step of a range scan.
const LOOKUP_WORK: usize = 3;
const STEP_WORK: usize = 8;
/// A range scan reads at most this many entries ahead.
pub(super) const READ_AHEAD_MAX: usize = 64;

pub(super) struct Scan {
    pub(super) codec: RowCodec,
    pub(super) tree: TreeId,
    pub(super) source: Source,
    pub(super) key_columns: Vec<KeyColumn>,
    pub(super) bounds: KeyBounds<RowExpr>,
    /// The bounds are single values that need no conversion.
    pub(super) is_one_prefix: bool,
    /// Each prefix is the whole key of at most one entry.
    pub(super) is_unique: bool,
    pub(super) reverse: bool,
    /// How many entries it reads first.
    pub(super) read_ahead: usize,
    pub(super) columns: Vec<(usize, Slot)>,
    pub(super) row_key: Option<Slot>,
    pub(super) filter: Option<RowExpr>,
    /// If one of these is NULL, no row passes the filter, so none is read.
    pub(super) strict_params: Vec<RowExpr>,
}

/// Where the columns come from.
pub(super) enum Source {
    Table,
    /// The rows that an index points to.
    Index,
    /// The first key columns of a covering index, with the registers of those that are wanted.
    Entries(Vec<Option<Slot>>),
}

impl Scan {
    pub(super) fn run<'a>(&self, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        for param in &self.strict_params {
            if matches!(param.eval(frame)?, Cell::Null) {
                return Ok(true);
            }
        }
        match self.is_one_prefix {
            true if !self.make_prefix(frame)? => Ok(true),
            true if self.is_unique => self.look_up(frame, sink),
            true => self.read_range(KeyRange::prefix(&frame.scratch.key), frame, sink),
            false => self.read_all(frame, sink),
        }
    }

    /// Makes the prefix the current key, unless no key can have it.
    #[inline]
    fn make_prefix(&self, frame: &mut Frame<'_>) -> Step<bool> {
        // A subquery among the values makes keys of its own.
        let mut key = std::mem::take(&mut frame.scratch.key);
        key.clear();
        let is_possible =
            each(self.bounds.equal.iter().zip(&self.key_columns), |(part, &(ty, descending))| {
                let KeyMatch::Value(value) = part else { return Err(Stop::Fallback) };
                match value.eval(frame)? {
                    Cell::Null => Ok(false),
                    Cell::Word(word) if !fits(word, ty) => Ok(false),
                    cell => {
                        Ok(frame.scratch.arena.push_key(&mut key, cell, ty, descending).map(|()| true)?)
                    }
                }
            })?;
        frame.scratch.key = key;
        Ok(is_possible)
    }

    #[inline(never)]
    fn read_all<'a>(&self, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        let mut stop = Stop::Fallback;
        let bounds: KeyBounds<Datum> =
            self.bounds.try_map(&mut |it| it.datum(frame).map_err(|own| stop = own).ok()).ok_or(stop)?;
        let in_order =
            |count: usize| (0..count).map(move |at| if self.reverse { count - 1 - at } else { at });
        if !self.is_unique {
            let mut ranges = ranges_of(&bounds, &self.key_columns, frame.context.format.zone)?;
            frame.spend(ranges.len())?;
            return each(in_order(ranges.len()), |at| {
                self.read_range(std::mem::replace(&mut ranges[at], KeyRange::all()), frame, sink)
            });
        }
        let keys = prefixes_of(&bounds, &self.key_columns)?;
        frame.spend(keys.len())?;
        prefetch(frame, self.tree, keys.iter().map(Vec::as_slice));
        each(in_order(keys.len()), |at| {
            frame.scratch.key.clone_from(&keys[at]);
            self.look_up(frame, sink)
        })
    }

    #[inline]
    fn look_up<'a>(&self, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        frame.spend(LOOKUP_WORK)?;
        let Some((value, _)) = frame.read(self.tree, ReadMode::Snapshot, self.wanted_columns())? else {
            return Ok(true);
        };
        let key = if self.wants_keys() { frame.keep_key() } else { Span::default() };
        self.push(key, value, frame, sink)
    }

    #[inline(never)]
    fn read_range<'a>(&self, range: KeyRange, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        if crate::entries::splits_a_group(&range) {
            return Err(Stop::Fallback);
        }
        let mut scan = frame.context.txn.scan(self.tree, range, ReadMode::Snapshot, self.reverse)?;
        let (base, mut wanted) = (frame.scratch.entries.len(), self.read_ahead);
        loop {
            let step = frame.step(&mut *scan, wanted, self.wants_keys(), self.wanted_columns())?;
            if let Source::Index = self.source {
                prefetch(
                    frame,
                    self.codec.table.tree,
                    frame.scratch.entries[base..].iter().map(|it| frame.scratch.arena.get(it.1)),
                );
            }
            let wants_more = each(base..frame.scratch.entries.len(), |at| {
                let (key, value) = frame.scratch.entries[at];
                self.push(key, value, frame, sink)
            })?;
            frame.scratch.entries.truncate(base);
            match step {
                ScanStep::More if wants_more => wanted = (4 * wanted).min(READ_AHEAD_MAX),
                ScanStep::Missing(page) if wants_more => return Err(frame.miss(page)),
                _ => return Ok(wants_more),
            }
        }
    }

    /// Of the values in its tree.
    fn wanted_columns(&self) -> ColumnSet {
        if matches!(self.source, Source::Table) { self.codec.read } else { ColumnSet::ALL }
    }

    fn wants_keys(&self) -> bool {
        match &self.source {
            Source::Table => self.row_key.is_some(),
            Source::Index => false,
            Source::Entries(slots) => !slots.is_empty(),
        }
    }

    /// Pushes the row of an entry if it passes the filter.
    fn push<'a>(&self, key: Span, value: Span, frame: &mut Frame<'a>, sink: Sink<'_, 'a>) -> Step<bool> {
        frame.scratch.scanned_rows += 1;
        let (row_key, row) = match &self.source {
            Source::Table => (key, Some(value)),
            Source::Index => {
                frame.spend(LOOKUP_WORK)?;
                frame.set_key(value);
                (
                    value,
                    Some(
                        frame
                            .read(self.codec.table.tree, ReadMode::Snapshot, self.codec.read)?
                            .ok_or(Stop::Fallback)?
                            .0,
                    ),
                )
            }
            Source::Entries(slots) => self.decode_entry(key, slots, frame).map(|()| (value, None))?,
        };
        if let Some(row) = row {
            self.codec.decode(row, self.columns.iter().copied(), frame)?;
        }
        if let Some(slot) = self.row_key {
            frame.set(slot, Cell::Bytes(row_key));
        }
        if frame.passes(&self.filter)? { sink(frame) } else { Ok(true) }
    }

    #[inline(never)]
    fn decode_entry(&self, entry: Span, slots: &[Option<Slot>], frame: &mut Frame<'_>) -> Step {
        frame.set_key(entry);
        let RowScratch { arena, registers, key, .. } = &mut *frame.scratch;
        let mut reader = KeyReader::new(key);
        for (slot, &(ty, descending)) in slots.iter().zip(&self.key_columns) {
            let value = encode::read_key(&mut reader, ty, descending)?;
            if let Some(slot) = slot {
                registers[slot.register] = arena.store(&value, ty)?;
            }
        }
        Ok(())
    }
}

impl Frame<'_> {
    /// Pushes the next entries of a scan on [`RowScratch::entries`].
    pub(super) fn step(
        &mut self,
        scan: &mut dyn orrery_base::kv::Scan,
        wanted: usize,
        copies_keys: bool,
        columns: ColumnSet,
    ) -> Step<ScanStep> {
        let before = self.scratch.entries.len();
        let mut copier = Copier {
            scratch: self.scratch,
            wanted,
            copies_keys,
            columns,
            bytes_max: self.budget.bytes,
            is_too_large: false,
        };
        let step = scan.try_next(&mut copier)?;
        if copier.is_too_large {
            return Err(Stop::OverBudget);
        }
        self.spend(STEP_WORK + self.scratch.entries.len() - before).map(|()| step)
    }
}

fn prefetch<'k>(frame: &Frame<'_>, tree: TreeId, keys: impl Iterator<Item = &'k [u8]>) {
    crate::index::prefetch_keys(frame.context.txn, tree, keys.take(PREFETCH_KEY_COUNT_MAX));
}

/// Copies entries out of their pages, since nothing may call the store while it shows them.
struct Copier<'a> {
    scratch: &'a mut RowScratch,
    wanted: usize,
    copies_keys: bool,
    columns: ColumnSet,
    bytes_max: usize,
    is_too_large: bool,
}

impl RowSink for Copier<'_> {
    fn wanted_columns(&self) -> ColumnSet {
        self.columns
    }

    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        let RowScratch { arena, entries, .. } = self.scratch;
        for row in rows {
            self.is_too_large |=
                arena.0.len() + row.value.len() > self.bytes_max || crate::entries::is_in_group(row);
            if self.is_too_large {
                return Ok(Flow::Full);
            }
            let key = match self.copies_keys {
                true => Span { start: arena.push(row.key_prefix).start, end: arena.push(row.key_suffix).end },
                false => Span::default(),
            };
            entries.push((key, arena.push(row.value)));
        }
        self.wanted = self.wanted.saturating_sub(rows.len());
        Ok(if self.wanted == 0 { Flow::Full } else { Flow::More })
    }

    fn wanted_rows(&self) -> usize {
        self.wanted
    }
}
