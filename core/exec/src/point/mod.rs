//! The short path of point statements: INSERT of one row; SELECT, UPDATE and DELETE of one row by its full primary key; and SELECT of the first
//! or last row in the key's order (the head of a queue), prepared once and run without a plan, and mostly without an array or an allocation that could be reused.
//!
//! [`shape`] recognises the statements, [`write`] changes rows, [`row`] is what a SELECT found.
//!
//! Invariant PNT1: this path does only what surely succeeds at once. Whatever else turns up (a row changed since the snapshot, a
//! conflict, a NULL where none may be, a value that cannot be computed) is handed to the general path
//! ([`PointOutcome::Fallback`]), which then raises the right error. For a page, and for the lock of the row to be changed, the
//! caller may wait and run it again. Nothing has been written at that point.

mod row;
mod shape;
mod write;

use orrery_base::kv::{KeyRange, Lookup, ReadMode, Transaction};
use orrery_base::{Error, PagePtr, Result, SimHooks};
use orrery_expr::eval::single::{OneRow, SessionInputs, Single};
use orrery_plan::Statement;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::codec::{RowLayout, RowView};
use orrery_types::datum::Datum;
use orrery_types::encode;
pub use row::PointRow;
use std::sync::Arc;

/// Where a value comes from.
#[derive(Debug)]
enum Operand {
    Literal(Datum),
    Param(usize),
    /// A parameter that must fit into its column's `varchar(n)` or `numeric(p, s)` as it is.
    Fitting(usize),
    /// A column of the row as it was.
    Column(usize),
    /// Computed from the row as it was.
    Computed(Single),
}

/// A point statement, taken apart once.
#[derive(Debug)]
pub struct PointPlan {
    table: Arc<Table>,
    layout: RowLayout,
    types: Vec<SqlType>,
    /// Values of the primary key's columns, in key order; of the first ones for [`Action::First`].
    key: Vec<Operand>,
    /// What else must be true of the row: conjuncts over the table's columns.
    filter: Vec<Single>,
    action: Action,
    /// Parameters that must fit, with their columns' types.
    fitting: Vec<(usize, SqlType)>,
    /// What must not be false of a new row: conjuncts of CHECK constraints.
    checks: Vec<Single>,
    /// Positions of the indexes whose entries the statement changes.
    indexes: Vec<usize>,
}

#[derive(Debug)]
enum Action {
    /// Ordinals of the output columns.
    Get(Vec<usize>),
    /// Likewise, of the first row in the key's order, or the last, whose key begins with the plan's; that one may be a part of a key.
    First {
        columns: Vec<usize>,
        reverse: bool,
    },
    /// A value for every column.
    Insert(Vec<Operand>),
    /// For every column its new value, if it is assigned.
    Update(Vec<Option<Operand>>),
    Delete,
}

/// What came of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum PointOutcome {
    /// Done, with so many rows (0 or 1) given or changed.
    Done(u64),
    /// A page is not in memory: load it and run again.
    Missing(PagePtr),
    /// Another transaction holds the row to be changed: [`PointPlan::wait_for_row`] and run again.
    Locked,
    /// The general path must run the statement.
    Fallback,
}

/// Buffers that runs reuse.
#[derive(Debug, Default)]
pub struct PointScratch {
    key: Vec<u8>,
    old: Vec<u8>,
    new: Vec<u8>,
    /// Entries of the row as it was, and as it will be, by the plan's indexes.
    entries: [Vec<write::Entry>; 2],
}

/// What a run looks at.
#[derive(Clone, Copy)]
pub struct PointContext<'a> {
    /// The simulator's hooks.
    pub hooks: &'a SimHooks,
    /// The transaction; the caller has begun the statement and holds the table's lock.
    pub txn: &'a dyn Transaction,
    /// `$1…`, of the plan's types.
    pub params: &'a [Datum],
    /// What values may depend on beside them. A SELECT does not look at it.
    pub session_inputs: SessionInputs,
    /// Takes the next row id of a table without a primary key; `None` when none is reserved, which the general path then does.
    pub next_row_id: &'a (dyn Fn(&Table) -> Option<i64> + Sync),
}

impl PointPlan {
    /// Takes a statement apart; `None` when it is no point statement.
    pub fn new(statement: &Statement) -> Option<PointPlan> {
        shape::take_apart(statement)
    }

    /// The table it is about.
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// Whether it changes rows.
    pub fn is_write(&self) -> bool {
        !matches!(self.action, Action::Get(_) | Action::First { .. })
    }

    /// Runs it once. `found` gets the row of a SELECT, in place.
    ///
    /// Errors: what the transaction and `found` give; nothing else (PNT1).
    pub fn try_run(
        &self,
        at: &PointContext<'_>,
        scratch: &mut PointScratch,
        found: &mut dyn FnMut(&PointRow<'_>) -> Result<()>,
    ) -> Result<PointOutcome> {
        let fits = |&(index, ty): &(usize, SqlType)| {
            at.params.get(index).is_some_and(|value| shape::fits(value, ty))
        };
        if !self.fitting.iter().all(fits) {
            return Ok(PointOutcome::Fallback);
        }
        scratch.key.clear();
        for (operand, &ordinal) in self.key.iter().zip(&self.table.primary_key) {
            let value = constant(operand, at.params)?;
            if value.is_null() {
                // `= NULL` finds nothing; an insert of NULL is the general path's error.
                let is_insert = matches!(self.action, Action::Insert(_));
                return Ok(if is_insert { PointOutcome::Fallback } else { PointOutcome::Done(0) });
            }
            encode::push_key(&mut scratch.key, value, self.types[ordinal], false)?;
        }
        match &self.action {
            Action::Get(columns) => self.get(at, columns, scratch, found),
            Action::First { columns, reverse } => self.first(at, columns, *reverse, scratch, found),
            Action::Insert(values) => self.insert(at, values, scratch),
            Action::Update(values) => self.change(at, Some(values), scratch),
            Action::Delete => self.change(at, None, scratch),
        }
    }

    fn get(
        &self,
        at: &PointContext<'_>,
        columns: &[usize],
        scratch: &PointScratch,
        found: &mut dyn FnMut(&PointRow<'_>) -> Result<()>,
    ) -> Result<PointOutcome> {
        let mut outcome = Ok(PointOutcome::Done(1));
        let mut take = |bytes: &[u8]| outcome = self.show(at, bytes, columns, found);
        match at.txn.get(self.table.tree, &scratch.key, ReadMode::Snapshot, &mut take)? {
            Lookup::Missing(page) => Ok(PointOutcome::Missing(page)),
            Lookup::Absent { .. } => Ok(PointOutcome::Done(0)),
            Lookup::Found { .. } => outcome,
        }
    }

    fn first(
        &self,
        at: &PointContext<'_>,
        columns: &[usize],
        reverse: bool,
        scratch: &PointScratch,
        found: &mut dyn FnMut(&PointRow<'_>) -> Result<()>,
    ) -> Result<PointOutcome> {
        let mut outcome = Ok(PointOutcome::Done(0));
        let mut wants = |bytes: &[u8]| {
            outcome = self.show(at, bytes, columns, found);
            !matches!(outcome, Ok(PointOutcome::Done(0)))
        };
        let range = if scratch.key.is_empty() { KeyRange::all() } else { KeyRange::prefix(&scratch.key) };
        match at.txn.first(self.table.tree, range, reverse, &mut wants)? {
            Some(Lookup::Missing(page)) => Ok(PointOutcome::Missing(page)),
            Some(Lookup::Absent { .. }) => Ok(PointOutcome::Done(0)),
            Some(Lookup::Found { .. }) => outcome,
            None => Ok(PointOutcome::Fallback),
        }
    }

    /// Hands a row on if the condition holds for it.
    #[inline]
    fn show(
        &self,
        at: &PointContext<'_>,
        bytes: &[u8],
        columns: &[usize],
        found: &mut dyn FnMut(&PointRow<'_>) -> Result<()>,
    ) -> Result<PointOutcome> {
        // From before a column was added, or damaged: the general path knows.
        let Ok(view) = RowView::new(&self.layout, bytes) else { return Ok(PointOutcome::Fallback) };
        match self.passes(at, view) {
            None => Ok(PointOutcome::Fallback),
            Some(false) => Ok(PointOutcome::Done(0)),
            Some(true) => {
                found(&PointRow { view, columns, types: &self.types }).map(|()| PointOutcome::Done(1))
            }
        }
    }

    /// What expressions see of a row.
    fn one_row<'a>(&'a self, at: &PointContext<'a>, view: Option<RowView<'a>>) -> OneRow<'a> {
        OneRow { view, types: &self.types, params: at.params, session_inputs: at.session_inputs }
    }

    /// Whether the whole condition holds for a row that has the key; `None`: only the general path can tell.
    #[inline]
    fn passes<'a>(&'a self, at: &PointContext<'a>, view: RowView<'a>) -> Option<bool> {
        for condition in &self.filter {
            if condition.value(&self.one_row(at, Some(view)))? != Datum::Bool(true) {
                return Some(false);
            }
        }
        Some(true)
    }
}

fn constant<'v>(operand: &'v Operand, params: &'v [Datum]) -> Result<&'v Datum> {
    match operand {
        Operand::Literal(value) => Ok(value),
        Operand::Param(index) | Operand::Fitting(index) => {
            params.get(*index).ok_or_else(|| Error::internal("a parameter that was not bound"))
        }
        Operand::Column(_) | Operand::Computed(_) => {
            Err(Error::internal("a computed value where a constant was planned"))
        }
    }
}
