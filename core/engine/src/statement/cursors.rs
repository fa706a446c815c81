//! DECLARE, FETCH, MOVE, CLOSE and WHERE CURRENT OF. The cursors themselves are in [`crate::state::cursors`].

use crate::state::cursors::{Cursor, Declaration, Position, RowRange};
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::session::{SessionHandle, SessionState};
use crate::statement::bind;
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::run::Running;
use crate::statement::spool::SpoolReader;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_parse::ast::{self, Declare, ExprKind, Fetch, FetchStep};
use orrery_parse::{Parsed, shift};
use orrery_plan::{Field, Statement};
use orrery_sql::bind::{Bound, Control, KEY_OF};
use std::sync::Arc;

/// DECLARE: runs the query to its end. Errors: 25P01 outside of a block, 42P03, 53100, and those of the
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
    let context = running.context(&ready.catalog, &plan.param_types, &values)?;
    let (keys, fields): (Vec<_>, Vec<_>) =
        plan.root.fields.iter().cloned().enumerate().partition(|(_, field)| field.name.starts_with(KEY_OF));
    let fields: Vec<Field> = fields.into_iter().map(|it| it.1).collect();
    let table = |name: &str| name.strip_prefix(KEY_OF)?.parse::<u32>().ok();
    let keys = keys.into_iter().filter_map(|(place, field)| Some((table(&field.name)?, place))).collect();
    let rows = Arc::new(running.spooled(plan, &context).await.map_err(shifted)?);
    let cursors = &mut running.state.cursors;
    cursors.count += 1;
    let cursor = Cursor {
        declaration: Arc::new(Declaration { statement: declare.clone(), declared_at: running.cx.now() }),
        fields,
        keys,
        place: Position {
            row_count: rows.row_count() as i64,
            position: 0,
            forward_only: *scroll == Some(false),
        },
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

/// FETCH and MOVE. Errors: 34000, 55000 when the cursor goes forward only.
pub(crate) async fn fetch(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut SessionState,
    fetch: &Fetch,
) -> Result<Execution> {
    let Fetch { name, step, moves } = fetch;
    let format = state.settings.format;
    let cursor = state.cursors.find(&name.text)?;
    let step = match *step {
        FetchStep::Absolute(row) if (0..=cursor.passed_count).contains(&row) && cursor.passed_count > 0 => {
            cursor.place.check_backward().map(|()| *step)?
        }
        FetchStep::Absolute(row @ 1..) => FetchStep::Absolute(row - cursor.passed_count),
        step => step,
    };
    let range = cursor.place.step(step)?;
    cursor.current = cursor.keys_here(cx).await?;
    if *moves {
        return Ok(Execution::Done(Tag::rows("MOVE", range.count)));
    }
    let link = Link::detached(session, format);
    let tag = Tag::rows("FETCH", range.count);
    Ok(Execution::Rows(Rows::of_spool_reader(reader(cursor, &range), cursor.fields.clone(), tag, link)))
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

fn reader(cursor: &Cursor, range: &RowRange) -> SpoolReader {
    let RowRange { first, count, backward } = *range;
    let (spool, row) = (cursor.rows.clone(), (first - 1).max(0) as u64);
    SpoolReader { spool, row, count, backward, column_count: cursor.fields.len(), error: None }
}
