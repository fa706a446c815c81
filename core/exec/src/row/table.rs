//! Moves a table's rows between their stored bytes and registers.

use std::sync::Arc;

use orrery_base::long_values::ColumnSet;
use orrery_types::catalog::{Index, Table};
use orrery_types::codec::{RowLayout, RowView, RowWriter};
use orrery_types::encode::{self, OldRows};

use super::cell::{Cell, Span, is_word};
use super::frame::{Frame, RowScratch, Slot, Step, Stop};

pub(super) struct RowCodec {
    pub(super) table: Arc<Table>,
    pub(super) layout: RowLayout,
    /// Long values of other columns are not fetched.
    pub(super) read: ColumnSet,
}

impl RowCodec {
    pub(super) fn new(table: &Arc<Table>, read: ColumnSet) -> Self {
        RowCodec { table: table.clone(), layout: encode::layout(table), read }
    }

    /// Loads the columns with these ordinals.
    #[inline]
    pub(super) fn decode(
        &self,
        mut row: Span,
        columns: impl Iterator<Item = (usize, Slot)>,
        frame: &mut Frame<'_>,
    ) -> Step {
        if !self.layout.fits(frame.scratch.arena.get(row)) {
            row = self.upgrade(row, frame)?;
        }
        let RowScratch { arena, registers, .. } = &mut *frame.scratch;
        let view = RowView::new(&self.layout, arena.get(row))?;
        for (ordinal, slot) in columns {
            if ordinal >= self.layout.column_count() || view.is_null(ordinal) {
                registers[slot.register] = Cell::Null;
                continue;
            }
            registers[slot.register] = match view.stored(ordinal)? {
                bytes if is_word(slot.ty) => Cell::Word(word_of(bytes)?),
                bytes => {
                    let start = (bytes.as_ptr().addr() - arena.0.as_ptr().addr()) as u32;
                    Cell::Bytes(Span { start, end: start + bytes.len() as u32 })
                }
            };
        }
        Ok(())
    }

    /// A row from before a column was added.
    #[cold]
    fn upgrade(&self, row: Span, frame: &mut Frame<'_>) -> Step<Span> {
        let whole = OldRows::of(&self.table).upgrade(&self.layout, frame.scratch.arena.get(row))?;
        Ok(frame.scratch.arena.push(&whole))
    }

    /// Encodes a whole row into [`RowScratch::row`]. Falls back at a NULL where none may be.
    pub(super) fn encode(&self, row: &[Slot], frame: &mut Frame<'_>) -> Step {
        let RowScratch { arena, registers, row: bytes, .. } = &mut *frame.scratch;
        let mut writer = RowWriter::new(&self.layout, bytes);
        for (ordinal, slot) in row[..self.layout.column_count()].iter().enumerate() {
            match (registers[slot.register], self.layout.place(ordinal).ty.width()) {
                (Cell::Null, _) if !self.table.columns[ordinal].not_null || !self.read.contains(ordinal) => {}
                (Cell::Word(word), Some(8)) => writer.fixed(ordinal, &word.to_le_bytes()),
                (Cell::Word(word), Some(width)) => writer.fixed(ordinal, &word.to_le_bytes()[..width]),
                (Cell::Bytes(span), Some(_)) => writer.fixed(ordinal, arena.get(span)),
                (Cell::Bytes(span), None) => writer.bytes(ordinal, arena.get(span)),
                _ => return Err(Stop::Fallback),
            }
        }
        writer.finish();
        frame.spend_bytes(frame.scratch.row.len())
    }

    /// Makes a row's primary key the current key.
    pub(super) fn primary_key(&self, row: &[Slot], frame: &mut Frame<'_>) -> Step {
        let RowScratch { arena, registers, key, .. } = &mut *frame.scratch;
        key.clear();
        for slot in self.table.primary_key.iter().map(|it| row[*it]) {
            arena.push_key(key, registers[slot.register], slot.ty, false)?;
        }
        Ok(())
    }
}

/// Makes a row's index entry the current key, and returns whether it must be unique.
pub(super) fn entry_key(index: &Index, row: &[Slot], row_key: Span, frame: &mut Frame<'_>) -> Step<bool> {
    let RowScratch { arena, registers, key, .. } = &mut *frame.scratch;
    Ok(encode::entry_key(index, arena.get(row_key), key, |column, key| {
        let Slot { register, ty } = row[column.ordinal];
        arena.push_key(key, registers[register], ty, column.descending)?;
        Ok(registers[register] == Cell::Null)
    })?)
}

#[inline]
fn word_of(bytes: &[u8]) -> Step<i64> {
    Ok(match *bytes {
        [truth] => (truth != 0).into(),
        [a, b] => i16::from_le_bytes([a, b]).into(),
        [a, b, c, d] => i32::from_le_bytes([a, b, c, d]).into(),
        _ => i64::from_le_bytes(bytes.try_into().map_err(|_| Stop::Fallback)?),
    })
}
