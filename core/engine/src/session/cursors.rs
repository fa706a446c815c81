//! Cursors: a query's rows, kept, and a place among them.
//!
//! Invariants:
//! 1. The rows are those of the snapshot DECLARE took: the query runs to its end there. What does not fit into memory lies in a
//!    temporary file.
//! 2. A cursor that is not held lives in the transaction that declared it; ROLLBACK TO closes those that are younger than the
//!    savepoint. A held one is the session's once that transaction committed.

use crate::session::{Session, State};
use crate::statement::bind::{self, Ready};
use crate::statement::params::Params;
use crate::statement::plans::Prepared;
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::run::Running;
use crate::statement::spooled::Passage;
use arrow_array::cast::AsArray;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec::spool::Spool;
use orrery_parse::ast::{self, Declare, ExprKind, Fetch, FetchStep, RowKeys};
use orrery_parse::{Parsed, shift};
use orrery_plan::{Field, Statement};
use orrery_sql::bind::{Bound, KEY_OF};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The cursors of a session.
#[derive(Default)]
pub(crate) struct Cursors {
    open: BTreeMap<String, (Cursor, Declaration)>,
    /// How many were ever declared.
    count: u64,
}

/// What declared a cursor, and when.
pub(crate) type Declaration = Arc<(Declare, u64)>;

struct Cursor {
    fields: Vec<Field>,
    /// Tables' ids, and the columns behind `fields` that hold the keys of their rows.
    keys: Vec<(u32, usize)>,
    rows: Arc<Spool>,
    place: Place,
    /// The keys of the row that it stands on.
    current: Option<RowKeys>,
    hold: bool,
    /// The transaction that declared it has committed.
    kept: bool,
    /// Its number among all that were declared.
    serial: u64,
}

/// Where a cursor stands among its rows.
struct Place {
    row_count: i64,
    /// 0: before the first row; from 1: on a row; `row_count + 1`: behind the last.
    position: i64,
    forward_only: bool,
}

impl Cursors {
    /// How many were declared so far: what [`Cursors::rolled_back_to`] goes back to.
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn declarations(&self) -> Vec<Declaration> {
        self.open.values().map(|it| it.1.clone()).collect()
    }

    /// The columns that FETCH gives. Errors: 34000.
    pub(crate) fn fields(&mut self, name: &str) -> Result<Vec<Field>> {
        self.find(name).map(|cursor| cursor.fields.clone())
    }

    /// The transaction committed.
    pub(crate) fn committed(&mut self) {
        self.open.retain(|_, (cursor, _)| cursor.hold);
        self.open.iter_mut().for_each(|(_, (cursor, _))| cursor.kept = true);
    }

    /// The transaction was undone.
    pub(crate) fn rolled_back(&mut self) {
        self.open.retain(|_, (cursor, _)| cursor.kept);
    }

    /// The transaction went back to a savepoint, when so many had been declared.
    pub(crate) fn rolled_back_to(&mut self, count: u64) {
        self.open.retain(|_, (cursor, _)| cursor.kept || cursor.serial <= count);
    }

    fn find(&mut self, name: &str) -> Result<&mut Cursor> {
        self.open.get_mut(name).map(|it| &mut it.0).ok_or_else(|| {
            Error::new(SqlState::INVALID_CURSOR_NAME, format!("cursor \"{name}\" does not exist"))
        })
    }
}

/// DECLARE: runs the query to its end. Errors: 25P01 outside of a block, 42P03, 53100, and those of the query.
pub(crate) async fn declare(
    running: &mut Running<'_>,
    declare: &Declare,
    outer: &Prepared,
    params: &Params,
) -> Result<Execution> {
    let Declare { name, scroll, hold, statement } = declare;
    if running.is_implicit && !hold {
        let message = "DECLARE CURSOR can only be used in transaction blocks";
        return Err(Error::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, message));
    }
    if running.state.cursors.open.contains_key(&name.text) {
        let message = format!("cursor \"{}\" already exists", name.text);
        return Err(Error::new(SqlState::DUPLICATE_CURSOR, message));
    }
    if let Some(as_of) = &statement.as_of {
        let refused = Error::unsupported("DECLARE CURSOR with AS OF SYSTEM TIME").at(as_of.at);
        return Err(shift(refused, statement.offset_chars));
    }
    let prepared = Arc::new(outer.inner(statement));
    let shifted = |error| shift(error, statement.offset_chars);
    let ready: Ready =
        bind::prepare_to_run(&running.session.db, running.cx, running.scope, &prepared, params)
            .await
            .map_err(shifted)?;
    let Bound::Dml(Statement::Query(plan)) = &*ready.bound else {
        return Err(Error::unsupported("DECLARE CURSOR of a change in WITH"));
    };
    let context = running.context(&ready.catalog, &plan.param_types, params.values())?;
    let (keys, fields): (Vec<_>, Vec<_>) =
        plan.root.fields.iter().cloned().enumerate().partition(|(_, field)| field.name.starts_with(KEY_OF));
    let fields: Vec<Field> = fields.into_iter().map(|it| it.1).collect();
    let table = |name: &str| name.strip_prefix(KEY_OF)?.parse::<u32>().ok();
    let keys = keys.into_iter().filter_map(|(place, field)| Some((table(&field.name)?, place))).collect();
    let rows = Arc::new(running.spooled(plan, &context).await.map_err(shifted)?);
    let cursors = &mut running.state.cursors;
    cursors.count += 1;
    let cursor = Cursor {
        fields,
        keys,
        place: Place {
            row_count: rows.row_count() as i64,
            position: 0,
            forward_only: *scroll == Some(false),
        },
        rows,
        current: None,
        hold: *hold,
        kept: running.is_implicit,
        serial: cursors.count,
    };
    cursors.open.insert(name.text.clone(), (cursor, Arc::new((declare.clone(), running.cx.now()))));
    Ok(Execution::Done(Tag::command("DECLARE CURSOR")))
}

/// FETCH and MOVE. Errors: 34000, 55000 when the cursor goes forward only.
pub(crate) async fn fetch(session: &Session, cx: &Cx, state: &mut State, fetch: &Fetch) -> Result<Execution> {
    let Fetch { name, step, moves } = fetch;
    let format = state.settings.format;
    let cursor = state.cursors.find(&name.text)?;
    let run = cursor.place.step(*step)?;
    cursor.current = cursor.keys_here(cx).await?;
    if *moves {
        return Ok(Execution::Done(Tag::rows("MOVE", run.count)));
    }
    let link = Link::detached(session, format);
    let tag = Tag::rows("FETCH", run.count);
    Ok(Execution::Rows(Rows::of_passage(cursor.passage(&run), cursor.fields.clone(), tag, link)))
}

/// The statement with the keys of the row that its `WHERE CURRENT OF` is about; `None`: it has none. Errors: 34000, 24000.
pub(crate) fn positioned(state: &mut State, prepared: &Prepared) -> Result<Option<Arc<Prepared>>> {
    let filter = match &*prepared.parsed.statement {
        ast::Statement::Update(update) => &update.filter,
        ast::Statement::Delete(delete) => &delete.filter,
        _ => return Ok(None),
    };
    let Some(ast::Expr { kind: ExprKind::CurrentOf { cursor, keys: None }, at }) = filter else {
        return Ok(None);
    };
    let Some(keys) = state.cursors.find(&cursor.text)?.current.clone() else {
        let message = format!("cursor \"{}\" is not positioned on a row", cursor.text);
        return Err(Error::new(SqlState::INVALID_CURSOR_STATE, message));
    };
    let keys = Some(Arc::new(keys));
    let filter = Some(ast::Expr { kind: ExprKind::CurrentOf { cursor: cursor.clone(), keys }, at: *at });
    let statement = match &*prepared.parsed.statement {
        ast::Statement::Update(update) => ast::Statement::Update(ast::Update { filter, ..update.clone() }),
        ast::Statement::Delete(delete) => ast::Statement::Delete(ast::Delete { filter, ..delete.clone() }),
        _ => return Err(Error::internal("a statement changed its kind")),
    };
    let parsed = Parsed { statement: Arc::new(statement), ..(*prepared.parsed).clone() };
    Ok(Some(Arc::new(Prepared::new(Arc::new(parsed), prepared.declared().to_vec()))))
}

/// CLOSE. Errors: 34000.
pub(crate) fn close(state: &mut State, name: Option<&str>) -> Result<Tag> {
    match name {
        None => {
            state.cursors.open.clear();
            Ok(Tag::command("CLOSE CURSOR ALL"))
        }
        Some(name) => {
            state.cursors.find(name)?;
            state.cursors.open.remove(name);
            Ok(Tag::command("CLOSE CURSOR"))
        }
    }
}

/// Rows that a step passes over.
#[derive(Debug, PartialEq, Eq)]
struct Run {
    /// The first one, from 1.
    first: i64,
    count: u64,
    /// They come in the opposite order, `first` first.
    backward: bool,
}

impl Cursor {
    /// The keys of the row at its place, by table; `None`: there is no row.
    async fn keys_here(&self, cx: &Cx) -> Result<Option<RowKeys>> {
        if !(1..=self.place.row_count).contains(&self.place.position) {
            return Ok(None);
        }
        let row = self.rows.rows(cx, self.place.position as u64 - 1, 1).await?;
        let key = |(table, column): &(u32, usize)| {
            (*table, row.columns[*column].as_binary::<i32>().value(0).to_vec())
        };
        Ok(Some(self.keys.iter().map(key).collect()))
    }

    fn passage(&self, run: &Run) -> Passage {
        let Run { first, count, backward } = *run;
        let (spool, row) = (self.rows.clone(), (first - 1).max(0) as u64);
        Passage { spool, row, count, backward, column_count: self.fields.len(), error: None }
    }
}

impl Place {
    /// Goes there, and says which rows that gives.
    fn step(&mut self, step: FetchStep) -> Result<Run> {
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
        Ok(Run { first: wanted, count, backward: false })
    }

    /// So many rows on, or back.
    fn go(&mut self, count: i64) -> Result<Run> {
        let (from, end) = (self.position, self.row_count + 1);
        if count > 0 {
            let to = from.saturating_add(count).min(end);
            self.position = to;
            let count = to.min(self.row_count) - from;
            return Ok(Run { first: from + 1, count: count.max(0) as u64, backward: false });
        }
        if count < 0 {
            self.check_backward()?;
            let to = from.saturating_add(count).max(0);
            self.position = to;
            return Ok(Run { first: from - 1, count: (from - to.max(1)).max(0) as u64, backward: true });
        }
        // The row it stands on, again.
        let is_on_row = (1..end).contains(&from);
        if is_on_row {
            self.check_backward()?;
        }
        Ok(Run { first: from, count: u64::from(is_on_row), backward: false })
    }

    fn check_backward(&self) -> Result<()> {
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
        let mut it = Place { row_count: 3, position: 0, forward_only: false };
        let run = |first, count, backward| Run { first, count, backward };
        assert_eq!(it.step(FetchStep::Forward(2)).unwrap(), run(1, 2, false));
        assert_eq!(it.step(FetchStep::Forward(0)).unwrap(), run(2, 1, false));
        assert_eq!(it.step(FetchStep::Forward(i64::MAX)).unwrap(), run(3, 1, false));
        assert_eq!(it.position, 4);
        assert_eq!(it.step(FetchStep::Forward(1)).unwrap().count, 0);
        assert_eq!(it.step(FetchStep::Backward(2)).unwrap(), run(3, 2, true));
        assert_eq!(it.step(FetchStep::Backward(i64::MAX)).unwrap(), run(1, 1, true));
        assert_eq!(it.position, 0);
        assert_eq!(it.step(FetchStep::Absolute(-1)).unwrap(), run(3, 1, false));
        assert_eq!(it.step(FetchStep::Relative(-2)).unwrap(), run(1, 1, false));
        assert_eq!(it.step(FetchStep::Absolute(9)).unwrap().count, 0);
        assert_eq!(it.step(FetchStep::Absolute(-9)).unwrap().count, 0);
        assert_eq!(it.step(FetchStep::Backward(i64::MIN)).unwrap(), run(1, 3, false));
    }

    #[test]
    fn forward_only_never_goes_back() {
        let mut it = Place { row_count: 3, position: 0, forward_only: true };
        it.step(FetchStep::Forward(2)).unwrap();
        for step in [FetchStep::Backward(1), FetchStep::Forward(0), FetchStep::Absolute(1)] {
            let code = it.step(step).unwrap_err().code();
            assert_eq!(code, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE);
        }
        assert_eq!(it.step(FetchStep::Relative(1)).unwrap().first, 3);
    }
}
