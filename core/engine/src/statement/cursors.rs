//! DECLARE, FETCH, MOVE, CLOSE and WHERE CURRENT OF. The cursors themselves are in [`crate::state::cursors`].

use crate::state::cursors::{Cursor, CursorRows, Declaration, Position, RowRange};
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::session::{SessionHandle, SessionState, StateGuard};
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::run::{self, Running};
use crate::statement::spool::{self, SpoolReader};
use crate::statement::{bind, on_demand, privileges};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec::spool::{Spool, SpoolWriter};
use orrery_parse::ast::{self, Declare, ExprKind, Fetch, FetchStep};
use orrery_parse::{Parsed, shift};
use orrery_plan::{Field, Statement};
use orrery_sql::bind::{Bound, Control, KEY_OF};
use std::sync::Arc;

/// DECLARE. Errors: 25P01 outside of a block, 42P03, 53100, and those of the
/// query.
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
    if *hold {
        running.state.refuse_if_restricted("create a cursor WITH HOLD")?;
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
    let mut ready: Ready =
        bind::prepare_to_run(&running.session.db, running.cx, running.scope, &prepared, params)
            .await
            .map_err(shifted)?;
    let mut values = params.values().to_vec();
    if let Bound::Control(Control::Execute { name, args, .. }) = &*ready.bound {
        let (named, arguments) =
            Box::pin(super::control::prepared_with_arguments(running, name, args, &ready)).await?;
        ready = Box::pin(bind::prepare_to_run(
            &running.session.db,
            running.cx,
            running.scope,
            &named,
            &Params::NONE,
        ))
        .await?;
        values = arguments;
    }
    let Bound::Dml(Statement::Query(plan)) = &*ready.bound else {
        return Err(Error::unsupported("DECLARE CURSOR of a change in WITH"));
    };
    let (keys, fields): (Vec<_>, Vec<_>) =
        plan.root.fields.iter().cloned().enumerate().partition(|(_, field)| field.name.starts_with(KEY_OF));
    let fields: Vec<Field> = fields.into_iter().map(|it| it.1).collect();
    let table = |name: &str| name.strip_prefix(KEY_OF)?.parse::<u32>().ok();
    let keys = keys.into_iter().filter_map(|(place, field)| Some((table(&field.name)?, place))).collect();
    // A follower's transaction may move to the leader, and a paused query cannot go with it.
    let may_move = running.session.db.store.is_following();
    let (row_count, rows) = if !hold && !may_move && running.can_pause(plan) {
        let rest = Arc::default();
        running.pause(plan, &ready, &values, &rest)?;
        (0, CursorRows::First { read: Box::new(spool::writer(running.state, &running.session.db)), rest })
    } else {
        let context = running.context(&ready.catalog, &plan.param_types, &values)?;
        let all = running.spooled(plan, &context).await.map_err(shifted)?;
        (all.row_count() as i64, CursorRows::All(Arc::new(all)))
    };
    let cursors = &mut running.state.cursors;
    cursors.count += 1;
    let cursor = Cursor {
        declaration: Arc::new(Declaration { statement: declare.clone(), declared_at: running.cx.now() }),
        fields,
        keys,
        place: Position { row_count, position: 0, forward_only: *scroll == Some(false) },
        rows,
        passed_count: 0,
        current: None,
        hold: *hold,
        kept: running.is_implicit,
        serial: cursors.count,
    };
    cursors.open.insert(name.text.clone(), cursor);
    Ok(Execution::Done(Tag::command("DECLARE CURSOR")))
}

fn lacks_rows(cursor: &Cursor, step: FetchStep) -> bool {
    matches!(cursor.rows, CursorRows::First { .. }) && cursor.place.needed_for(step) > cursor.place.row_count
}

/// Runs a cursor's query as far as a FETCH or a MOVE goes. Errors: 34000, and the query's.
pub(super) async fn read_for(running: &mut Running<'_>, fetch: &Fetch) -> Result<()> {
    let cursor = running.state.cursors.find(&fetch.name.text)?;
    if !lacks_rows(cursor, fetch.step) {
        return Ok(());
    }
    let needed = cursor.place.needed_for(fetch.step) as u64;
    let serial = cursor.serial;
    let CursorRows::First { mut read, rest } = std::mem::replace(&mut cursor.rows, CursorRows::Unusable)
    else {
        return Err(on_demand::unusable());
    };
    while read.row_count() < needed
        && let Some(batch) = running.pull(&rest).await?
    {
        read.push(running.cx, batch).await?;
    }
    let row_count = read.row_count();
    let rows = if row_count < needed {
        CursorRows::All(Arc::new(read.finish(running.cx).await?))
    } else {
        CursorRows::First { read, rest }
    };
    // A function in the query may have closed the cursor, and declared another of its name.
    let cursor = running.state.cursors.find(&fetch.name.text)?;
    if cursor.serial != serial {
        return Err(on_demand::unusable());
    }
    cursor.place.row_count = row_count as i64;
    cursor.rows = rows;
    Ok(())
}

/// [`read_for`] as a statement of the client.
async fn read_in_block(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut StateGuard,
    fetch: &Fetch,
) -> Result<()> {
    let mut scope = run::scope(session, cx, state)?;
    let mut running =
        Running { session, cx, state, scope: &mut scope, deadline: cx.deadline(), is_implicit: false };
    read_for(&mut running, fetch).await.map_err(|error| privileges::redacted(&scope.own, error))?;
    if let Some(block) = &mut state.explicit {
        block.own = scope.own;
    }
    Ok(())
}

/// FETCH and MOVE. Errors: 34000, 55000 when the cursor goes forward only.
pub(crate) async fn fetch(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut StateGuard,
    fetch: &Fetch,
) -> Result<Execution> {
    let Fetch { name, step, moves } = fetch;
    if lacks_rows(state.cursors.find(&name.text)?, *step) {
        read_in_block(session, cx, state, fetch).await?;
    }
    let copy = spool::writer(state, &session.db);
    let format = state.settings.format;
    let cursor = state.cursors.find(&name.text)?;
    let step = match *step {
        FetchStep::Absolute(row) if (0..=cursor.passed_count).contains(&row) && cursor.passed_count > 0 => {
            cursor.place.check_backward().map(|()| *step)?
        }
        FetchStep::Absolute(row @ 1..) => FetchStep::Absolute(row - cursor.passed_count),
        step => step,
    };
    let (rows, all) = match &mut cursor.rows {
        CursorRows::All(all) => (&**all, Some(all.clone())),
        CursorRows::First { read, .. } => (read.written(cx).await?, None),
        CursorRows::Unusable => return Err(on_demand::unusable()),
    };
    let range = cursor.place.step(step)?;
    cursor.current = cursor.place.keys_here(cx, rows, &cursor.keys).await?;
    if *moves {
        return Ok(Execution::Done(Tag::rows("MOVE", range.count)));
    }
    let link = Link::detached(session, format);
    let tag = Tag::rows("FETCH", range.count);
    let RowRange { first, count, backward } = range;
    let first_row = (first - 1).max(0) as u64;
    let (spool, row) = match all {
        Some(all) => (all, first_row),
        // The result may be read after the cursor has grown, so it gets its own rows.
        None => {
            let lowest = if backward { first_row - count.saturating_sub(1) } else { first_row };
            (Arc::new(copied(cx, rows, lowest..lowest + count, copy).await?), first_row - lowest)
        }
    };
    let reader = SpoolReader { spool, row, count, backward, column_count: cursor.fields.len(), error: None };
    Ok(Execution::Rows(Rows::of_spool_reader(reader, cursor.fields.clone(), tag, link)))
}

/// Rewrites `WHERE CURRENT OF` to carry the keys of the cursor's current row. Returns `None` if the statement
/// has no such clause. Errors: 34000, 24000.
pub(crate) fn positioned(state: &mut SessionState, prepared: &Prepared) -> Result<Option<Arc<Prepared>>> {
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
pub(crate) fn close(state: &mut SessionState, name: Option<&str>) -> Result<Tag> {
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

async fn copied(
    cx: &Cx,
    rows: &Spool,
    mut range: std::ops::Range<u64>,
    mut copy: SpoolWriter,
) -> Result<Spool> {
    while !range.is_empty() {
        let batch = rows.rows(cx, range.start, range.end - range.start).await?;
        range.start += batch.row_count as u64;
        copy.push(cx, batch).await?;
    }
    copy.finish(cx).await
}
