//! PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED. The store keeps the transaction in between.

use super::result::Tag;
use super::{control, privileges};
use crate::state::session::{SessionHandle, StateGuard};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_types::catalog::is_temporary;

/// Ends the block, whatever the outcome. Errors: 0A000 for what lives outside the store; those of deferred constraints and of the store.
pub(super) async fn prepare(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut StateGuard,
    name: &str,
) -> Result<Tag> {
    if state.explicit.as_ref().is_none_or(|it| it.failed) {
        return Ok(control::rollback(state));
    }
    let outcome = hand_over(session, cx, state, name).await;
    // Settings stay as after a commit.
    if let Some(mut block) = state.explicit.take_if(|_| outcome.is_ok()) {
        control::restore(state, block.settings_after(true));
        state.cursors.committed();
    } else {
        control::rollback(state);
    }
    outcome.map(|()| Tag::command("PREPARE TRANSACTION"))
}

async fn hand_over(session: &SessionHandle, cx: &Cx, state: &mut StateGuard, name: &str) -> Result<()> {
    state.settings.check_may_write("prepare a transaction")?;
    control::check_deferred(session, cx, state).await?;
    let catalog = privileges::newest_catalog(session, cx, state).await?;
    let block =
        state.explicit.as_mut().ok_or_else(|| Error::internal("a block ended while it was prepared"))?;
    let (txn, has_changed_schema) = (block.txn(&session.db)?, block.own.changed);
    let obstacles = [
        (has_changed_schema, "a schema change"),
        (
            txn.locked_tables().iter().filter_map(|it| catalog.relation_name(it.0)).any(is_temporary),
            "the use of a temporary object",
        ),
        (state.channels.mark() > 0, "LISTEN, UNLISTEN or NOTIFY"),
        (state.cursors.has_uncommitted_hold(), "a cursor WITH HOLD"),
    ];
    match obstacles.into_iter().find(|it| it.0) {
        Some((_, what)) => Err(Error::unsupported(format!("PREPARE TRANSACTION after {what}"))),
        None => txn.prepare(cx, name, catalog.access.name_of(catalog.viewer.current)).await,
    }
}

/// Errors: 25001 in a block; 25006; 42501 unless the role prepared it or is a superuser; the store's.
pub(super) async fn finish(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut StateGuard,
    name: &str,
    commits: bool,
) -> Result<Tag> {
    let command = if commits { "COMMIT PREPARED" } else { "ROLLBACK PREPARED" };
    if state.explicit.is_some() {
        return Err(Error::new(
            SqlState::ACTIVE_SQL_TRANSACTION,
            format!("{command} cannot run inside a transaction block"),
        ));
    }
    state.settings.check_may_write("finish a prepared transaction")?;
    let catalog = privileges::newest_catalog(session, cx, state).await?;
    let permit =
        |txn: &orrery_store::PreparedTxn| match txn.owner == catalog.access.name_of(catalog.viewer.current) {
            true => Ok(()),
            false => catalog.require_superuser("finish another role's prepared transaction"),
        };
    state.last_commit = Some(session.db.store.finish_prepared(cx, name, commits, permit).await?);
    Ok(Tag::command(command))
}
