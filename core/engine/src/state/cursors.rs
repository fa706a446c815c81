//! SQL cursors: the rows of a query and a position among them.
//!
//! - A cursor keeps the rows that it has read, since it may go back. Those that do not fit in memory spill to a temporary file.
//! - A cursor without WITH HOLD ends with its transaction, and ROLLBACK TO closes the cursors declared after
//!   the savepoint. A cursor WITH HOLD belongs to the session once its transaction has committed.

use super::open_query::OpenQuery;
use arrow_array::cast::AsArray;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec::spool::{Spool, SpoolWriter};
use orrery_parse::ast::{Declare, FetchStep, RowKeys};
use orrery_plan::Field;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// The cursors of a session.
#[derive(Default)]
pub(crate) struct Cursors {
    pub(crate) open: BTreeMap<String, Cursor>,
    /// How many cursors the session has declared so far.
    pub(crate) count: u64,
    /// How many it had declared at the savepoint of the latest ROLLBACK TO.
    pub(crate) kept_count: u64,
    /// The queries of cursors and FOR loops that may not have ended.
    pub(crate) queries: Vec<Weak<OpenQuery>>,
}

/// A cursor's DECLARE statement and the time at which it ran.
pub(crate) struct Declaration {
    pub(crate) statement: Declare,
    pub(crate) declared_at: Micros,
}

pub(crate) struct Cursor {
    pub(crate) declaration: Arc<Declaration>,
    pub(crate) fields: Vec<Field>,
    /// For WHERE CURRENT OF: each table's id, and the hidden column after `fields` that holds its row keys.
    pub(crate) keys: Vec<(u32, usize)>,
    pub(crate) rows: CursorRows,
    pub(crate) place: Position,
    /// The rows before `rows`, which it sent while it was a portal.
    pub(crate) passed_count: i64,
    /// The keys of the current row.
    pub(crate) current: Option<RowKeys>,
    pub(crate) hold: bool,
    /// The transaction that declared it has committed.
    pub(crate) kept: bool,
    /// Its position in the order of declaration.
    pub(crate) serial: u64,
}

pub(crate) enum CursorRows {
    All(Arc<Spool>),
    First {
        read: Box<SpoolWriter>,
        rest: Arc<OpenQuery>,
    },
    /// A fetch is under way, or has failed.
    Unusable,
}

/// A cursor's position among its rows.
pub(crate) struct Position {
    /// How many rows have been read. Unless that is all of them, no step may go beyond.
    pub(crate) row_count: i64,
    /// 0 is before the first row, `1..=row_count` is on a row, and `row_count + 1` is after the last.
    pub(crate) position: i64,
    pub(crate) forward_only: bool,
}

/// The rows that one FETCH or MOVE passes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RowRange {
    /// The number of the first row, counted from 1.
    pub(crate) first: i64,
    pub(crate) count: u64,
    /// The rows are returned in descending order, starting at `first`.
    pub(crate) backward: bool,
}

impl Cursors {
    /// Returns a position for [`Cursors::rolled_back_to`].
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn declarations(&self) -> Vec<Arc<Declaration>> {
        self.open.values().map(|it| it.declaration.clone()).collect()
    }

    /// The columns that FETCH gives. Errors: 34000.
    pub(crate) fn fields(&mut self, name: &str) -> Result<Vec<Field>> {
        self.find(name).map(|cursor| cursor.fields.clone())
    }

    pub(crate) fn has_uncommitted_hold(&self) -> bool {
        self.open.values().any(|it| it.hold && !it.kept)
    }

    /// Closes the cursors without WITH HOLD, when the transaction will run no further statement of its client.
    pub(crate) fn close_unheld(&mut self) {
        self.open.retain(|_, cursor| cursor.hold);
    }

    /// Closes the cursors without WITH HOLD after a commit.
    pub(crate) fn committed(&mut self) {
        self.close_unheld();
        self.open.values_mut().for_each(|cursor| cursor.kept = true);
    }

    /// Closes the cursors of a transaction that rolled back.
    pub(crate) fn rolled_back(&mut self) {
        self.open.retain(|_, cursor| cursor.kept);
    }

    /// Closes the cursors declared after a savepoint, at which `count` had been declared.
    pub(crate) fn rolled_back_to(&mut self, count: u64) {
        self.kept_count = count;
        self.open.retain(|_, cursor| cursor.kept || cursor.serial <= count);
    }

    pub(crate) fn find(&mut self, name: &str) -> Result<&mut Cursor> {
        self.open.get_mut(name).ok_or_else(|| {
            Error::new(SqlState::INVALID_CURSOR_NAME, format!("cursor \"{name}\" does not exist"))
        })
    }
}

impl Position {
    /// Reads the keys of the current row, by table. Returns `None` if the cursor is not on a row.
    pub(crate) async fn keys_here(
        &self,
        cx: &Cx,
        rows: &Spool,
        keys: &[(u32, usize)],
    ) -> Result<Option<RowKeys>> {
        if !(1..=self.row_count).contains(&self.position) {
            return Ok(None);
        }
        let row = rows.rows(cx, self.position as u64 - 1, 1).await?;
        let key = |(table, column): &(u32, usize)| {
            (*table, row.columns[*column].as_binary::<i32>().value(0).to_vec())
        };
        Ok(Some(keys.iter().map(key).collect()))
    }

    /// How many rows must have been read before a step.
    pub(crate) fn needed_for(&self, step: FetchStep) -> i64 {
        match step {
            FetchStep::Forward(count) | FetchStep::Relative(count) => self.position.saturating_add(count),
            FetchStep::Backward(count) => self.position.saturating_sub(count),
            FetchStep::Absolute(..0) => i64::MAX,
            FetchStep::Absolute(row) => row,
        }
    }

    /// Moves the cursor and returns the rows that the step yields.
    pub(crate) fn step(&mut self, step: FetchStep) -> Result<RowRange> {
        let end = self.row_count + 1;
        let (from, wanted) = match step {
            FetchStep::Forward(count) => return self.go(count),
            FetchStep::Backward(count) => return self.go(count.saturating_neg()),
            FetchStep::Absolute(row) if row < 0 => (self.position, end.saturating_add(row).max(0)),
            FetchStep::Absolute(row) => (self.position, row.min(end)),
            FetchStep::Relative(rows) => (self.position, self.position.saturating_add(rows).clamp(0, end)),
        };
        if wanted < from || wanted == from && (1..end).contains(&wanted) {
            self.check_backward()?;
        }
        self.position = wanted;
        let count = u64::from((1..end).contains(&wanted));
        Ok(RowRange { first: wanted, count, backward: false })
    }

    /// Moves `count` rows forward, or backward if it is negative.
    fn go(&mut self, count: i64) -> Result<RowRange> {
        let (from, end) = (self.position, self.row_count + 1);
        if count > 0 {
            let to = from.saturating_add(count).min(end);
            self.position = to;
            let count = to.min(self.row_count) - from;
            return Ok(RowRange { first: from + 1, count: count.max(0) as u64, backward: false });
        }
        if count < 0 {
            self.check_backward()?;
            let to = from.saturating_add(count).max(0);
            self.position = to;
            return Ok(RowRange { first: from - 1, count: (from - to.max(1)).max(0) as u64, backward: true });
        }
        // A count of 0 fetches the current row again.
        let is_on_row = (1..end).contains(&from);
        if is_on_row {
            self.check_backward()?;
        }
        Ok(RowRange { first: from, count: u64::from(is_on_row), backward: false })
    }

    pub(crate) fn check_backward(&self) -> Result<()> {
        if !self.forward_only {
            return Ok(());
        }
        let message = "cursor can only scan forward";
        let hint = "Declare it with SCROLL option to enable backward scan.";
        Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_hint(hint))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_stop_at_the_ends() {
        let mut it = Position { row_count: 3, position: 0, forward_only: false };
        let range = |first, count, backward| RowRange { first, count, backward };
        assert_eq!(it.step(FetchStep::Forward(2)).unwrap(), range(1, 2, false));
        assert_eq!(it.step(FetchStep::Forward(0)).unwrap(), range(2, 1, false));
        assert_eq!(it.step(FetchStep::Forward(i64::MAX)).unwrap(), range(3, 1, false));
        assert_eq!(it.position, 4);
        assert_eq!(it.step(FetchStep::Forward(1)).unwrap().count, 0);
        assert_eq!(it.step(FetchStep::Backward(2)).unwrap(), range(3, 2, true));
        assert_eq!(it.step(FetchStep::Backward(i64::MAX)).unwrap(), range(1, 1, true));
        assert_eq!(it.position, 0);
        assert_eq!(it.step(FetchStep::Absolute(-1)).unwrap(), range(3, 1, false));
        assert_eq!(it.step(FetchStep::Relative(-2)).unwrap(), range(1, 1, false));
        assert_eq!(it.step(FetchStep::Absolute(9)).unwrap().count, 0);
        assert_eq!(it.step(FetchStep::Absolute(-9)).unwrap().count, 0);
        assert_eq!(it.step(FetchStep::Backward(i64::MIN)).unwrap(), range(1, 3, false));
    }

    #[test]
    fn forward_only_never_goes_back() {
        let mut it = Position { row_count: 3, position: 0, forward_only: true };
        it.step(FetchStep::Forward(2)).unwrap();
        for step in [FetchStep::Backward(1), FetchStep::Forward(0), FetchStep::Absolute(1)] {
            let code = it.step(step).unwrap_err().code();
            assert_eq!(code, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE);
        }
        assert_eq!(it.step(FetchStep::Relative(1)).unwrap().first, 3);
    }
}
