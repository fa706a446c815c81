//! The result of a run, read in place.

use std::sync::Arc;

use orrery_base::Result;
use orrery_plan::Field;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::value_ref::ValueRef;

use super::cell::{Arena, Cell, is_integer, is_string};

/// All rows that a statement returned, or the count of those that it changed.
#[derive(Clone, Copy)]
pub struct RowSet<'a> {
    pub(super) fields: Option<&'a Arc<[Field]>>,
    pub(super) cells: &'a [Cell],
    pub(super) arena: &'a Arena,
    pub(super) row_count: usize,
    pub(super) is_point: bool,
}

/// A [`RowSet`] that outlives its run.
pub struct OwnedRows {
    fields: Option<Arc<[Field]>>,
    cells: Vec<Cell>,
    arena: Arena,
    row_count: usize,
    is_point: bool,
}

/// One row of a [`RowSet`].
#[derive(Clone, Copy)]
pub struct ResultRow<'a> {
    fields: &'a [Field],
    cells: &'a [Cell],
    arena: &'a Arena,
}

impl<'a> RowSet<'a> {
    /// `None` for a change without RETURNING.
    pub fn fields(&self) -> Option<&'a [Field]> {
        self.fields.map(|it| &**it)
    }

    pub fn row_count(&self) -> usize {
        self.row_count
    }

    /// See [`orrery_plan::Statement::is_point`].
    pub fn is_point(&self) -> bool {
        self.is_point
    }

    #[inline]
    pub fn row(&self, number: usize) -> Option<ResultRow<'a>> {
        let fields = self.fields.filter(|_| number < self.row_count)?;
        Some(ResultRow {
            fields,
            cells: &self.cells[number * fields.len()..][..fields.len()],
            arena: self.arena,
        })
    }

    pub fn rows(self) -> impl Iterator<Item = ResultRow<'a>> {
        (0..).map_while(move |number| self.row(number))
    }

    /// The rows from `first` on, unless there are none. Errors: XX001.
    pub fn batch(&self, first: usize) -> Result<Option<Batch>> {
        let Some(fields) = self.fields().filter(|_| first < self.row_count) else { return Ok(None) };
        let column = |(index, field): (usize, &Field)| {
            let cells = self.cells[first * fields.len() + index..].iter().step_by(fields.len());
            self.arena.column(cells.copied(), field.ty, self.row_count - first)
        };
        Ok(Some(Batch {
            columns: fields.iter().enumerate().map(column).collect::<Result<_>>()?,
            row_count: self.row_count - first,
        }))
    }

    pub fn copied(&self) -> OwnedRows {
        let arena = if self.cells.iter().any(|it| matches!(it, Cell::Bytes(_))) {
            self.arena.clone()
        } else {
            Arena::default()
        };
        OwnedRows {
            fields: self.fields.cloned(),
            cells: self.cells.to_vec(),
            arena,
            row_count: self.row_count,
            is_point: self.is_point,
        }
    }
}

impl OwnedRows {
    /// Copies a result of the batch executor. Errors: XX000 for a type that rows cannot hold.
    pub fn of_batches(fields: &Arc<[Field]>, batches: &[Batch]) -> Result<OwnedRows> {
        let row_count = batches.iter().map(|it| it.row_count).sum::<usize>();
        let (mut cells, mut arena) = (Vec::with_capacity(row_count * fields.len()), Arena::default());
        for batch in batches {
            for row in 0..batch.row_count {
                for (column, field) in batch.columns.iter().zip(&**fields) {
                    cells.push(arena.store(&datum_at(&**column, field.ty, row)?, field.ty)?);
                }
            }
        }
        arena.0.shrink_to_fit();
        Ok(OwnedRows { fields: Some(fields.clone()), cells, arena, row_count, is_point: false })
    }

    #[inline]
    pub fn view(&self) -> RowSet<'_> {
        RowSet {
            fields: self.fields.as_ref(),
            cells: &self.cells,
            arena: &self.arena,
            row_count: self.row_count,
            is_point: self.is_point,
        }
    }
}

impl<'a> ResultRow<'a> {
    #[inline]
    pub fn column_count(&self) -> usize {
        self.cells.len()
    }

    #[inline]
    pub fn ty(&self, index: usize) -> orrery_types::SqlType {
        self.fields[index].ty
    }

    /// A column of an integer type that is not NULL; `None` for others.
    #[inline]
    pub fn integer(&self, index: usize) -> Option<i64> {
        match *self.cells.get(index)? {
            Cell::Word(word) if is_integer(self.fields[index].ty) => Some(word),
            _ => None,
        }
    }

    /// The bytes of a column of text or bytea that is not NULL; `None` for others.
    #[inline]
    pub fn bytes(&self, index: usize) -> Option<&'a [u8]> {
        match *self.cells.get(index)? {
            Cell::Bytes(span) if is_string(self.fields[index].ty) => Some(self.arena.get(span)),
            _ => None,
        }
    }

    /// Errors: XX001.
    #[inline]
    pub fn value(&self, index: usize) -> Result<ValueRef<'a>> {
        self.arena.value(self.cells[index], self.fields[index].ty)
    }
}
